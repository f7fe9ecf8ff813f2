//! Leaders skip every second heartbeat, unless it is needed.

use super::cluster::Cluster;
use crate::Ledger;
use crate::replicated::Timers;
use proto::GroupId;
use std::time::Duration;
use tokio::time::sleep;

fn beat() -> Duration {
    Duration::from_millis(Timers::default().heartbeat_ms)
}

#[tokio::test(start_paused = true)]
async fn idle_leaders_send_a_frame_to_each_follower_at_every_second_beat() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    sleep(Duration::from_secs(10)).await;
    let frames = || cluster.up.values().map(|node| node.counts().frames).sum::<u64>();
    let before = frames();
    sleep(100 * beat()).await;
    // Each of three nodes calls two others 50 times, and compares its clock with theirs 4 times.
    let sent = frames() - before;
    assert!(sent <= 3 * 2 * 55, "{sent}");
}

#[tokio::test(start_paused = true)]
async fn followers_of_a_quiet_node_apply_a_commit_within_one_beat() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let group = GroupId(1);
    // The commands are committed at different times between the beats.
    for round in 0..10 {
        sleep(4 * beat() + beat() / 5).await;
        cluster.set(group, &format!("k={round}")).await;
        sleep(beat() + beat() / 5).await;
        for node in cluster.up.values() {
            assert_eq!(node.read_stale(group, b"k"), Ok(Some(round.to_string().into_bytes())));
        }
    }
}
