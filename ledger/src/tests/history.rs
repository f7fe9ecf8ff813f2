//! Archived history is still there on every replica and after every crash.

use super::cluster::{Cluster, groups};
use super::toy::{Toy, past};
use crate::replicated::{Retention, SeededBug, SeededBugs};
use crate::{Cursor, Ledger, LoggedEvent};
use proto::{GroupId, NodeId};
use std::time::Duration;

/// So small that a few dozen records fill a segment.
pub(super) const LITTLE: Retention = Retention {
    ms: 24 * 60 * 60 * 1000,
    wanted_ms: 72 * 60 * 60 * 1000,
    wanted_bytes: 1 << 20,
    events_max: 20,
    segment_bytes: 300,
    snapshot_entries: 1_024,
    sweep_ms: 60 * 60 * 1000,
};

pub(super) const GROUP: GroupId = GroupId(1);

pub(super) async fn cluster(seeded_bugs: SeededBugs) -> Cluster {
    let mut cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
    cluster.retention(LITTLE).await;
    cluster.until_whole().await;
    cluster
}

/// Reads the keys of all records of a group page by page, newest first.
pub(super) async fn all(cluster: &Cluster, group: GroupId, page: usize) -> Vec<Vec<u8>> {
    let mut keys: Vec<Vec<u8>> = Vec::new();
    loop {
        let next = cluster.page(group, b"past/", keys.last().cloned(), page).await;
        assert!(next.len() <= page);
        if next.is_empty() {
            return keys;
        }
        keys.extend(next.into_iter().map(|(key, _)| key));
    }
}

pub(super) fn expected(records: u64) -> Vec<Vec<u8>> {
    (1..=records).rev().map(|n| past(&n.to_string())).collect()
}

#[tokio::test(start_paused = true)]
async fn records_are_read_and_paged_through_snapshots_and_restarts() {
    let mut cluster = cluster(SeededBugs::default()).await;
    // Enough for a snapshot: some records are on disk, some in a sealed segment in memory, some in
    // none.
    for n in 1..=2_500u64 {
        cluster.set(GROUP, &format!("+n={n}")).await;
    }
    let saved = |c: &Cluster| c.up[&NodeId(1)].replicas()[1].snapshot.is_some();
    cluster.until("there is a snapshot", saved).await;
    assert_eq!(all(&cluster, GROUP, 97).await, expected(2_500));
    for node in [1, 2, 3] {
        cluster.crash(NodeId(node), 0).await;
    }
    for node in [1, 2, 3] {
        cluster.start(NodeId(node)).await.unwrap();
    }
    cluster.until_whole().await;
    assert_eq!(all(&cluster, GROUP, 500).await, expected(2_500));
    for n in [1, 700, 1_500, 2_500] {
        let key = String::from_utf8(past(&n.to_string())).unwrap();
        assert_eq!(cluster.get(GROUP, &key).await, Some(n.to_string()));
    }
    cluster.check_equal();
}

#[tokio::test(start_paused = true)]
async fn live_records_are_complete_in_order_and_without_the_archive() {
    let cluster = cluster(SeededBugs::default()).await;
    for n in 0..300u64 {
        cluster.set(GROUP, &format!("+k{:02}={n}", n % 30)).await;
    }
    cluster.set(GROUP, "k07=").await;
    let leader = cluster.leader(GROUP).unwrap();
    let live = cluster.up[&leader].live(GROUP).await.unwrap();
    // A later command does not change what was returned.
    cluster.set(GROUP, "k08=").await;
    let keys: Vec<String> = live
        .starting_at(b"k05".to_vec())
        .map(|(key, _)| String::from_utf8(key.to_vec()).unwrap())
        .collect();
    let expected: Vec<String> = (5..30).filter(|n| *n != 7).map(|n| format!("k{n:02}")).collect();
    assert_eq!(keys, expected);
    assert_eq!(live.get(b"k29"), Some(&b"299"[..]));
    assert_eq!(live.get(b"k07"), None);
}

#[tokio::test(start_paused = true)]
async fn one_disk_after_another_is_replaced_and_no_page_is_lost() {
    let mut cluster = cluster(SeededBugs::default()).await;
    for n in 1..=1_800u64 {
        for group in groups() {
            cluster.set(group, &format!("+n={n}")).await;
        }
    }
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        cluster.crash(NodeId(old), 0).await;
        cluster.wipe(NodeId(old));
        cluster.start(NodeId(new)).await.unwrap();
        cluster.until_whole().await;
    }
    for group in groups() {
        assert_eq!(all(&cluster, group, 200).await, expected(1_800), "{group}");
    }
    cluster.check_equal();
}

/// The header of a snapshot has no place for so many segments, because it must fit a frame.
#[tokio::test(start_paused = true)]
async fn a_partition_with_a_long_history_gets_a_replica_on_a_blank_disk() {
    let mut cluster = Cluster::of(3).await;
    // Each event has a segment of its own.
    cluster.retention(Retention { events_max: 1, ..LITTLE }).await;
    cluster.until_whole().await;
    let events = ["e"; 1_000].join(",");
    for n in 0..5 {
        cluster.set(GROUP, &format!("k{n}={events}")).await;
    }
    let status = |c: &Cluster, node: u64| {
        let all = c.up[&NodeId(node)].replicas();
        all.into_iter().find(|replica| replica.group == GROUP)
    };
    // The first snapshots are written by then. The log is purged after two more.
    tokio::time::sleep(Duration::from_secs(30)).await;
    for command in ["a=1", "a=2"] {
        let applied = cluster.set(GROUP, command).await.index;
        cluster.until_whole().await;
        for ledger in cluster.up.values() {
            assert!(ledger.take_snapshot(GROUP).await.unwrap() >= applied);
        }
    }
    let is_short = |c: &Cluster| (1..=3).all(|node| status(c, node).unwrap().entries < 5);
    cluster.until("the log is purged", is_short).await;
    assert!(status(&cluster, 2).unwrap().segments > 4_096);

    cluster.crash(NodeId(1), 0).await;
    cluster.wipe(NodeId(1));
    cluster.start(NodeId(4)).await.unwrap();
    // Each segment takes some milliseconds.
    tokio::time::sleep(Duration::from_secs(30)).await;
    cluster.until_whole().await;
    cluster.check_equal();
    let [new, old] = [4, 2].map(|node| status(&cluster, node).unwrap());
    assert_eq!(new.segments, old.segments);
    let first = cluster.up[&NodeId(4)].events(GROUP, Cursor::default(), 1).await.unwrap();
    assert_eq!(first[0].event, b"e");
}

#[tokio::test(start_paused = true)]
async fn segments_that_were_never_written_are_caught() {
    let mut cluster = cluster(SeededBugs(Some(SeededBug::SegmentNotWritten))).await;
    for n in 1..=1_500u64 {
        cluster.set(GROUP, &format!("+n={n}")).await;
    }
    let saved = |c: &Cluster| c.up[&NodeId(1)].replicas()[1].snapshot.is_some();
    cluster.until("there is a snapshot", saved).await;
    cluster.crash(NodeId(1), 0).await;
    cluster.start(NodeId(1)).await.unwrap();
    assert!(
        cluster.up[&NodeId(1)].health().damaged_segments > 0,
        "the missing history is not noticed"
    );
}

/// Each replica deletes them by itself, once its snapshots no longer refer to them.
#[tokio::test(start_paused = true)]
async fn temporary_records_leave_after_their_time_and_all_others_stay() {
    let mut cluster = Cluster::of(3).await;
    cluster.retention(Retention { ms: 60_000, ..LITTLE }).await;
    cluster.until_whole().await;
    for n in 1..=3_000u64 {
        if n == 1_501 {
            tokio::time::sleep(Duration::from_secs(61)).await;
        }
        let kind = if n % 2 == 0 { "t" } else { "" };
        cluster.set(GROUP, &format!("+n={kind}{n}")).await;
    }
    // A restart builds the index again, from what the snapshots refer to.
    for restarts in [false, true] {
        for node in [1, 2, 3].map(NodeId).into_iter().filter(|_| restarts) {
            cluster.crash(node, 0).await;
            cluster.start(node).await.unwrap();
            cluster.until_whole().await;
        }
        let keys = all(&cluster, GROUP, 500).await;
        let temporary = keys.iter().filter(|key| key["past/".len()..].contains(&b't')).count();
        assert_eq!(keys.len() - temporary, 1_500);
        // Some old ones share a segment with young ones.
        assert!((750..800).contains(&temporary), "{temporary} are left");
    }
    cluster.check_equal();
}

#[tokio::test(start_paused = true)]
async fn a_day_of_events_is_read_by_cursor_wherever_it_is() {
    let mut cluster = cluster(SeededBugs::default()).await;
    for n in 1..=2_200u64 {
        cluster.set(GROUP, &format!("n={n},{n}b")).await;
    }
    cluster.crash(NodeId(2), 0).await;
    cluster.start(NodeId(2)).await.unwrap();
    cluster.until_whole().await;
    // Every replica must return them.
    for ledger in cluster.up.values() {
        let mut events: Vec<LoggedEvent> = Vec::new();
        loop {
            let after = events.last().map(|event| event.cursor).unwrap_or_default();
            let next = ledger.events(GROUP, after, 100).await.unwrap();
            if next.is_empty() {
                break;
            }
            events.extend(next);
        }
        assert_eq!(events.len(), 4_400);
        assert!(events.windows(2).all(|pair| pair[0].cursor < pair[1].cursor));
        assert_eq!(events[4_399].event, b"2200b");
        let late = Cursor { n: 1, ..events[4_399].cursor };
        assert_eq!(ledger.events(GROUP, late, 9).await, Ok(vec![]));
    }
}

#[tokio::test(start_paused = true)]
async fn segments_leave_the_memory_without_a_snapshot_and_are_written_once() {
    let mut cluster = cluster(SeededBugs::default()).await;
    let node = NodeId(2);
    for n in 1..=500u64 {
        cluster.set(GROUP, &format!("+n={n},a,b")).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    let before = cluster.up[&node].replicas().remove(1);
    let on_disk = cluster.disks[&node].snapshots.rows();
    let saved = on_disk.iter().filter(|(key, _)| key.starts_with(b"h\x00\x01")).count();
    assert!(before.segments > 100, "{} segments", before.segments);
    assert_eq!((before.snapshot, saved), (None, before.segments));

    // The node restarts without a leader, and without its index.
    for node in [1, 2, 3] {
        cluster.crash(NodeId(node), 0).await;
    }
    let syncs = cluster.disks[&node].snapshots.syncs();
    cluster.start(node).await.unwrap();
    let after = cluster.up[&node].replicas().remove(1);
    assert_eq!(after.segments, before.segments, "the log is replayed before an election");
    assert_eq!(cluster.disks[&node].snapshots.syncs(), syncs);
    assert_eq!(cluster.up[&node].read_stale(GROUP, &past("7,a,b")), Ok(Some(b"7,a,b".into())));
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_takes_long_to_install_is_sent_once() {
    let mut cluster = Cluster::of(3).await;
    for command in ["a=1", "a=2"] {
        cluster.set(GROUP, command).await;
        cluster.until_whole().await;
        for ledger in cluster.up.values() {
            ledger.take_snapshot(GROUP).await.unwrap();
        }
    }
    cluster.crash(NodeId(1), 0).await;
    cluster.wipe(NodeId(1));
    cluster.until_led().await;
    let new = NodeId(4);
    cluster.start(new).await.unwrap();
    // A chunk and the manifest take longer together than a part of a snapshot may.
    cluster.disks[&new].snapshots.slow_down(Duration::from_secs(7));
    let syncs = cluster.disks[&new].snapshots.syncs();
    // With new entries, a second transfer would have a newer snapshot, and be installed too.
    for n in 0..60 {
        cluster.set(GROUP, &format!("a={n}")).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    cluster.until_whole().await;
    assert_eq!(cluster.disks[&new].snapshots.syncs() - syncs, 2);
}
