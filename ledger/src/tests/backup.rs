//! A backup is the state of all groups at one moment, and a cluster continues from it.

use super::cluster::{Disks, GROUPS};
use super::history::{GROUP, all, cluster, expected};
use crate::replicated::backup::{CutError, Image, ObjectId, Restore, RestoreError};
use crate::replicated::bootstrap::ClusterId;
use crate::replicated::{Recovery, SeededBug, SeededBugs};
use crate::{Cursor, DiskId, Ledger, Replicated};
use proto::{GroupId, NodeId, WallMs};
use std::collections::BTreeMap;
use std::time::Duration;

type Objects = BTreeMap<String, Vec<u8>>;

pub(super) async fn pull(ledger: &Replicated, mut ids: Vec<ObjectId>) -> Objects {
    let mut objects = Objects::new();
    while let Some(id) = ids.pop() {
        let object = ledger.object(&id).await.unwrap().unwrap();
        objects.insert(id.name(), object.bytes.into());
        ids.extend(object.more);
    }
    objects
}

fn image(objects: &Objects, group: u16) -> Image {
    let is_own =
        |name: &str| name.starts_with("states/") && name.contains(&format!("/{group:04}/"));
    let chunks = objects.iter().filter(|(name, _)| is_own(name));
    Image::assemble(chunks.map(|(_, bytes)| bytes.clone()).collect()).unwrap()
}

pub(super) fn restore(objects: &Objects) -> Result<Disks, RestoreError> {
    let disks = Disks::default();
    let recovery = Recovery { at: WallMs(9_000_000), replaces: ClusterId(1), restored_at: None };
    let mut restore = Restore::begin(
        disks.snapshots.open(),
        DiskId(77),
        ClusterId(7),
        recovery,
        &image(objects, 0),
        vec![],
    )?;
    for group in 1..=GROUPS {
        restore.add_image(&image(objects, group), vec![b"restored=yes".into()])?;
    }
    for (_, segment) in objects.iter().filter(|(name, _)| name.starts_with("segments/")) {
        restore.add_segment(segment)?;
    }
    restore.finish(&mut disks.log.open(), "test".to_owned())?;
    Ok(disks)
}

/// A client sets a counter in one group, and then in another. Returns how many cuts have the second
/// one ahead.
async fn impossible_cuts(seeded_bugs: SeededBugs) -> usize {
    let cluster = cluster(seeded_bugs).await;
    let near = cluster.leader(GROUP).unwrap();
    let second = (2..=GROUPS).map(GroupId).find(|it| cluster.leader(*it) != Some(near)).unwrap();
    cluster.board.delay(near, cluster.leader(second).unwrap(), Duration::from_millis(40));
    let client = async {
        for n in 0..u64::MAX {
            cluster.set(GROUP, &format!("n={n:06}")).await;
            cluster.set(second, &format!("n={n:06}")).await;
        }
    };
    let cuts = async {
        let mut impossible = 0;
        for id in 0..10 {
            // The client commits without a pause, so each virtual millisecond costs real time.
            tokio::time::sleep(Duration::from_millis(33)).await;
            let ledger = &cluster.up[&near];
            let objects = pull(ledger, ledger.cut(id).await.unwrap().roots).await;
            let counter =
                |GroupId(group)| image(&objects, group).live().get(b"n").map(<[u8]>::to_vec);
            impossible += usize::from(counter(second) > counter(GROUP));
        }
        impossible
    };
    tokio::select! {
        () = client => unreachable!("it never ends"),
        impossible = cuts => impossible,
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_never_has_an_effect_without_its_cause() {
    assert_eq!(impossible_cuts(SeededBugs::default()).await, 0);
    assert!(impossible_cuts(SeededBugs(Some(SeededBug::CutInOneRound))).await > 0);
}

#[tokio::test(start_paused = true)]
async fn a_cut_whose_holds_end_before_its_second_round_is_refused_and_delays_nobody_for_long() {
    let cluster = cluster(SeededBugs::default()).await;
    let near = cluster.leader(GROUP).unwrap();
    let far =
        (2..=GROUPS).filter_map(|it| cluster.leader(GroupId(it))).find(|it| *it != near).unwrap();
    cluster.board.delay(near, far, Duration::from_millis(280));
    let client = async {
        loop {
            let set = cluster.up[&near].propose(GROUP, "n=1".into());
            tokio::time::timeout(Duration::from_millis(270), set).await.unwrap().unwrap();
        }
    };
    tokio::select! {
        () = client => {}
        cut = cluster.up[&near].cut(1) => assert_eq!(cut.err(), Some(CutError::Changed(GROUP))),
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_cluster_has_its_history_grows_again_and_uses_no_position_twice() {
    let mut cluster = cluster(SeededBugs::default()).await;
    for n in 1..=1_500 {
        cluster.set(GROUP, &format!("+n={n}")).await;
    }
    let ledger = cluster.up[&NodeId(2)].clone();
    let roots = ledger.cut(1).await.unwrap().roots;
    let lost = cluster.set(GROUP, "+n=1501").await.index;
    let mut objects = pull(&ledger, roots.clone()).await;
    tokio::time::sleep(Duration::from_secs(11 * 60)).await;
    assert!(ledger.object(&roots[1]).await.unwrap().is_none(), "the images are dropped");
    for node in [1, 2, 3].map(NodeId) {
        cluster.crash(node, 0).await;
        cluster.wipe(node);
    }

    cluster.disks.insert(NodeId(1), restore(&objects).unwrap());
    cluster.start(NodeId(1)).await.unwrap();
    assert_eq!(cluster.get(GROUP, "restored").await.as_deref(), Some("yes"));
    let next = cluster.set(GROUP, "a=new").await.index;
    let events =
        cluster.up[&NodeId(1)].events(GROUP, Cursor { index: lost, n: 0 }, 9).await.unwrap();
    assert_eq!(events.last().map(|it| (it.cursor.index, &it.event[..])), Some((next, &b"new"[..])));
    for node in [4, 5] {
        cluster.start(NodeId(node)).await.unwrap();
    }
    cluster.until_whole().await;
    cluster.check_equal();
    cluster.crash(NodeId(1), 0).await;
    assert_eq!(all(&cluster, GROUP, 200).await, expected(1_500));

    objects.pop_first();
    assert!(matches!(restore(&objects), Err(RestoreError::Damaged(_))), "a segment is missing");
}
