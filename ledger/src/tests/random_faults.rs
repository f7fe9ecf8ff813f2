//! Power cuts at random points, lost disks, and seeded bugs that the checks must find. Clients
//! count upwards under one key per group and archive a record of each number. An acknowledged
//! number counts as lost if it is missing, if a smaller one is in its place, or if the history
//! lacks it.

use super::cluster::{Cluster, Switchboard, groups};
use super::history::{LITTLE, all, expected};
use super::toy::Toy;
use crate::Ledger;
use crate::replicated::{SeededBug, SeededBugs};
use parking_lot::Mutex;
use proto::machine::{Applied, Level, StateMachine};
use proto::slot::frozen_hash;
use proto::{GroupId, NodeId, WallMs};
use samples::tiers::count_for_tier;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The highest number acknowledged in each group.
type Acked = Arc<Mutex<BTreeMap<GroupId, u64>>>;

/// Counts upwards in a group for ever.
async fn count_up(board: Switchboard, group: GroupId, acked: Acked) {
    for n in 1..u64::MAX {
        'this: loop {
            for ledger in board.up() {
                if ledger.propose(group, format!("+n={n}").into()).await.is_ok() {
                    acked.lock().insert(group, n);
                    break 'this;
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Random numbers from a seed.
pub(super) struct TestRng {
    pub(super) seed: u64,
    pub(super) thrown: u64,
}

impl TestRng {
    pub(super) fn below(&mut self, n: u64) -> u64 {
        self.thrown += 1;
        frozen_hash(&[self.seed.to_le_bytes(), self.thrown.to_le_bytes()].concat()) % n
    }
}

/// Reads the current number of a group.
async fn counted(cluster: &Cluster, group: GroupId) -> u64 {
    cluster.get(group, "n").await.map_or(0, |n| n.parse().unwrap())
}

/// Cuts the power of all nodes `cuts` times, then loses one disk after another. Returns what was
/// lost or differs.
async fn power_cuts(seed: u64, cuts: u64, seeded_bugs: SeededBugs) -> Result<(), String> {
    let mut rng = TestRng { seed, thrown: 0 };
    let mut cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
    cluster.retention(LITTLE).await;
    cluster.until_led().await;
    let acked = Acked::default();
    let counters: Vec<_> = groups()
        .map(|group| tokio::spawn(count_up(cluster.board.clone(), group, Arc::clone(&acked))))
        .collect();
    for _ in 0..cuts {
        tokio::time::sleep(Duration::from_millis(rng.below(900))).await;
        let all: Vec<NodeId> = cluster.up.keys().copied().collect();
        // All nodes at once. Each disk keeps its synced writes and a random number of later ones.
        for node in &all {
            let kept = usize::try_from(rng.below(3)).unwrap();
            cluster.disks[node].log.crash(kept);
            cluster.disks[node].snapshots.crash(kept);
        }
        for node in &all {
            cluster.crash(*node, 0).await;
        }
        for node in all {
            cluster.start(node).await.map_err(|error| format!("{node} does not open: {error}"))?;
        }
        cluster.until_led().await;
        // The first value that a leader returns after its restart must not be older than the
        // acknowledged one.
        for group in groups() {
            let known = acked.lock().get(&group).copied().unwrap_or(0);
            let read = counted(&cluster, group).await;
            if read < known {
                return Err(format!(
                    "{group}: {known} was acknowledged, {read} is read after a cut"
                ));
            }
        }
    }
    counters.into_iter().for_each(|counter| counter.abort());
    // Each disk is replaced in turn, by a node with a new id.
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        cluster.crash(NodeId(old), 0).await;
        cluster.wipe(NodeId(old));
        cluster.start(NodeId(new)).await.unwrap();
        cluster.until_whole().await;
    }
    let acked = acked.lock().clone();
    for (group, n) in acked {
        let read = counted(&cluster, group).await;
        if read < n {
            return Err(format!("{group}: {n} was acknowledged, {read} is there"));
        }
        let pages = all(&cluster, group, 100).await;
        if !pages.ends_with(&expected(n)) {
            return Err(format!("{group}: of {n} records {} are there", pages.len()));
        }
    }
    cluster.unequal().map_or(Ok(()), Err)
}

pub(super) fn simulated<T>(run: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(run)
}

#[test]
fn no_power_cut_loses_anything_acknowledged() {
    // Set `POWER_CUTS=1000` for the long search.
    let cuts: u64 =
        std::env::var("POWER_CUTS").map_or(count_for_tier(20, 60), |text| text.parse().unwrap());
    for seed in 1..=cuts / 20 {
        assert_eq!(simulated(power_cuts(seed, 20, SeededBugs::default())), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_response_before_the_sync_is_caught() {
    let seeded_bugs = SeededBugs(Some(SeededBug::AckBeforeSync));
    // Either a loss, or a panic because the cluster cannot agree on what is on its disks.
    let goes_well = |seed| {
        let run = move || simulated(power_cuts(seed, 20, seeded_bugs));
        matches!(std::panic::catch_unwind(run), Ok(Ok(())))
    };
    assert!((1..=5).any(|seed| !goes_well(seed)));
}

#[test]
fn a_log_purged_above_its_snapshots_is_caught() {
    let seeded_bugs = SeededBugs(Some(SeededBug::PurgeAboveSnapshot));
    let caught = simulated(async {
        let mut cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
        cluster.until_led().await;
        // The first purge follows the second snapshot, which is due after at most 8,192 entries.
        for n in 0..9_000u64 {
            cluster.set(GroupId(1), &format!("n={n}")).await;
        }
        let purged = |c: &Cluster| c.up[&NodeId(1)].replicas()[1].entries < 8_000;
        cluster.until("the log was purged", purged).await;
        cluster.crash(NodeId(1), 0).await;
        cluster.start(NodeId(1)).await
    });
    let why = caught.expect_err("a node opened without its state").to_string();
    assert!(why.contains("snapshot"), "{why}");
}

#[test]
fn a_response_before_the_quorum_is_caught() {
    let seeded_bugs = SeededBugs(Some(SeededBug::AckBeforeQuorum));
    let (acked, read) = simulated(async {
        let cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
        cluster.until_led().await;
        let group = GroupId(1);
        let all: Vec<NodeId> = cluster.up.keys().copied().collect();
        let alone = cluster.leader(group).unwrap();
        cluster.board.isolate(&[alone], &all);
        let acked = cluster.up[&alone].propose(group, b"n=7".to_vec()).await.is_ok();
        let others = |c: &Cluster| {
            c.up.iter()
                .any(|(node, l)| *node != alone && l.leadership().borrow().contains_key(&group))
        };
        cluster.until("another leads", others).await;
        cluster.board.heal();
        cluster.until_led().await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        (acked, counted(&cluster, group).await)
    });
    assert_eq!((acked, read), (true, 0), "acknowledged, but lost");
}

#[test]
fn a_vote_that_is_not_written_is_caught() {
    let kept = |seeded_bugs| {
        simulated(async move {
            let mut cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
            cluster.until_whole().await;
            let term = |c: &Cluster| c.up[&NodeId(1)].replicas()[1].term;
            let before = term(&cluster);
            // No other node can send it the vote again, because it is alone when it restarts.
            for node in [2, 3, 1] {
                cluster.crash(NodeId(node), 0).await;
            }
            cluster.start(NodeId(1)).await.unwrap();
            tokio::time::sleep(Duration::from_millis(100)).await;
            before <= term(&cluster)
        })
    };
    assert!(kept(SeededBugs::default()), "a vote survives a power cut");
    assert!(!kept(SeededBugs(Some(SeededBug::VoteNotWritten))), "the test notices a lost vote");
}

#[test]
fn an_id_used_again_after_a_wipe_is_caught() {
    // A write reaches two of three nodes. One of them loses its disk and returns under its old id,
    // and the other crashes. If the returned node and the third were accepted, they would outvote
    // the only copy.
    let left = |seeded_bugs| {
        simulated(async move {
            let mut cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
            cluster.until_whole().await;
            let group = GroupId(1);
            let leader = cluster.leader(group).unwrap();
            let all: Vec<NodeId> = cluster.up.keys().copied().collect();
            let late = *all.iter().find(|node| **node != leader).unwrap();
            let wiped = *all.iter().find(|node| ![leader, late].contains(node)).unwrap();
            cluster.board.isolate(&[late], &all);
            cluster.set(group, "n=7").await;
            cluster.crash(leader, 0).await;
            cluster.crash(wiped, 0).await;
            cluster.wipe(wiped);
            // As the leader of another group it would see a log go back, and stop.
            cluster.crash(late, 0).await;
            cluster.start(late).await.unwrap();
            cluster.board.heal();
            // Without a leader, nobody can give it a new id.
            let admitted = cluster.admit(wiped, crate::DiskId(99));
            if let Ok(id) = tokio::time::timeout(Duration::from_secs(5), admitted).await {
                cluster.start(id.unwrap()).await.unwrap();
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
            let led = cluster.leader(group).is_some();
            let lost = led && counted(&cluster, group).await < 7;
            (led, lost)
        })
    };
    assert_eq!(
        left(SeededBugs::default()),
        (false, false),
        "a node with a blank disk does not vote"
    );
    assert_eq!(
        left(SeededBugs(Some(SeededBug::WipedIsKnown))),
        (true, true),
        "its vote would lose it"
    );
}

/// A state machine that returns keys in the order of a hash map, which differs between replicas.
#[derive(Default)]
struct Hashed {
    #[expect(clippy::disallowed_types, reason = "the bug that this test must find")]
    map: std::collections::HashMap<Vec<u8>, u64>,
    order: Vec<u8>,
}

impl StateMachine for Hashed {
    fn apply(&mut self, _: WallMs, _: Level, command: &[u8]) -> Applied {
        *self.map.entry(command.to_vec()).or_default() += 1;
        self.order = self.map.keys().flatten().copied().collect();
        Applied { outcome: Vec::new(), changed: vec![b"order".to_vec()], ..Applied::default() }
    }
    fn read(&self, _: &[u8]) -> Option<Vec<u8>> {
        Some(self.order.clone())
    }
    fn restore(&mut self, _: &[u8], value: &[u8]) -> Result<(), proto::codec::CodecError> {
        self.order = value.to_vec();
        Ok(())
    }
    fn scan(&self, _: Option<&[u8]>, _: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        Vec::new()
    }
    fn open_work(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }
}

#[test]
fn a_machine_in_hash_order_is_caught() {
    let unequal = simulated(async {
        let boxed = |_| Box::new(Hashed::default()) as Box<dyn StateMachine>;
        let cluster = Cluster::with(3, SeededBugs::default(), boxed).await;
        cluster.until_led().await;
        for n in 0..20 {
            cluster.set(GroupId(1), &n.to_string()).await;
        }
        cluster.until_whole().await;
        cluster.unequal()
    });
    assert!(unequal.is_some(), "different replicas were not noticed");
}
