//! A busy leader sends entries at once only to the follower that a commit needs.

use super::cluster::Cluster;
use crate::Pace;
use proto::units::Clock as _;
use proto::{GroupId, NodeId, WallMs};
use samples::clock::TokioClock;
use std::time::Duration;
use tokio::time::sleep;

const GROUP: GroupId = GroupId(1);

/// Returns a busy cluster with CPU to spare, and the follower that the group's leader needs.
async fn busy_cluster() -> (Cluster, NodeId) {
    let mut cluster = Cluster::of(3).await;
    cluster.pace = Pace::with_max_ms(Pace::DEFAULT_MAX_MS);
    cluster.pace.set_open_sockets(1_000);
    cluster.pace.record_cpu_wait(0, 10_000_000);
    for node in [1, 2, 3].map(NodeId) {
        cluster.until_whole().await;
        cluster.crash(node, 0).await;
        cluster.start(node).await.unwrap();
    }
    cluster.until_whole().await;
    // Leaders return to their preferred nodes, and the failed frames of the restarts fade.
    sleep(Duration::from_secs(120)).await;
    commit_times_ms(&cluster, 400).await;
    let leader = cluster.leader(GROUP).unwrap();
    (cluster, NodeId(leader.0 % 3 + 1))
}

/// Commits commands 3 ms apart, and returns how long each has taken.
async fn commit_times_ms(cluster: &Cluster, count: usize) -> Vec<u64> {
    let clock = TokioClock::starting_at(WallMs(0));
    let mut times = Vec::new();
    for number in 0..count {
        sleep(Duration::from_millis(3)).await;
        let began = clock.mono();
        cluster.set(GROUP, &format!("k={number}")).await;
        times.push(clock.mono().since(began));
    }
    times
}

#[tokio::test(start_paused = true)]
async fn the_spare_gets_all_entries_in_few_frames_and_delays_no_commit() {
    let (cluster, _) = busy_cluster().await;
    let leader = &cluster.up[&cluster.leader(GROUP).unwrap()];
    let frames_before = leader.counts().frames;
    let times = commit_times_ms(&cluster, 200).await;
    let frames = leader.counts().frames - frames_before;
    assert!(times.iter().all(|ms| *ms <= 10), "{times:?}");
    assert!((200..300).contains(&frames), "{frames} frames, where two followers would need 400");
    sleep(Duration::from_secs(1)).await;
    cluster.check_equal();
}

#[tokio::test(start_paused = true)]
async fn the_spare_commits_within_two_long_rounds_and_then_replaces_a_dead_follower() {
    let (mut cluster, needed) = busy_cluster().await;
    cluster.crash(needed, 0).await;
    let times = commit_times_ms(&cluster, 40).await;
    assert!(times.iter().all(|ms| *ms <= 90), "{times:?}");
    assert!(times[20..].iter().all(|ms| *ms <= 10), "{times:?}");
}
