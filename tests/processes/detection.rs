//! Measures how long the other nodes need to detect a SIGKILL. The bound here is loose, so that a
//! loaded machine does not fail the test. The figure in the documents is from a quiet machine:
//! `HANSOM_KILLS=10 cargo test --release --features slow-tests --test processes -- --nocapture
//! sigkill`

use crate::support::nodes::{Cluster, now};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const NODES: u64 = 5;
const KILLS: usize = 3;
/// Interval at which each survivor is polled for its members.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Longest time until a kill is detected.
const DETECTION_DEADLINE: Duration = Duration::from_secs(10);

#[tokio::test]
async fn a_sigkill_is_seen_by_all_others() {
    let kills = std::env::var("HANSOM_KILLS").map_or(KILLS, |kills| kills.parse().unwrap());
    let mut cluster = Cluster::start_alone(NODES, &[]).await;
    let mut took: Vec<Duration> = Vec::new();
    for victim in (1..=NODES).cycle().take(kills) {
        cluster.kill(victim);
        let killed = now();
        let survivors = cluster.running();
        let cluster_ref = &cluster;
        let watches = survivors.iter().map(|node| async move {
            let dropped = async {
                while cluster_ref.members(*node).await.is_none_or(|seen| seen.contains(&victim)) {
                    sleep(POLL_INTERVAL).await;
                }
            };
            timeout(DETECTION_DEADLINE, dropped).await.unwrap_or_else(|_| {
                panic!("node {node} has not detected within {DETECTION_DEADLINE:?} that node {victim} is dead")
            });
            now() - killed
        });
        let seen = futures_util::future::join_all(watches).await;
        took.push(seen.into_iter().max().unwrap());
        cluster.restart(victim).await;
    }
    took.sort();
    let median = took[took.len() / 2];
    println!(
        "detection by all {} others: median {median:.0?} of {kills}, all {took:.0?}",
        NODES - 1
    );
}
