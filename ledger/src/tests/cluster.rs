//! Several replicated ledgers in one process, on disks that lose unsynced writes and a network that
//! can be cut.

use super::toy::Toy;
use crate::peers::{FRAME_BYTES_MAX, Lane, Peers, Receive, Unreachable};
use crate::replicated::AgreedClock;
use crate::replicated::bootstrap::{
    self, EmptyNode, InitialSet, Layout, MemberRecord, SeedStatus, Step,
};
use crate::replicated::{
    CLUSTER_GROUP, ChangeRejected, Join, NodeMetadata, OpenReplicatedError, Parts, Retention,
    SeededBugs, Settings, TooOld,
};
use crate::store::{DiskId, Pair};
use crate::{BoxFuture, Committed, Ledger, MemoryDisk, MemoryIndex, Reach, Refused, Replicated};
use parking_lot::Mutex;
use proto::machine::{Level, StateMachine};
use proto::units::Clock;
use proto::{GroupId, NodeId, WallMs};
use samples::clock::TokioClock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(super) const GROUPS: u16 = 4;
pub(super) const MTU_BYTES: usize = 1_400;
const LAYOUT: Layout = Layout { partitions: GROUPS, replicas: 3, tenancy: proto::Tenancy::Single };

#[derive(Default)]
struct Board {
    up: BTreeMap<NodeId, Replicated>,
    /// Pairs of sender and receiver that cannot communicate.
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Pairs of sender and receiver whose requests take longer.
    delays: BTreeMap<(NodeId, NodeId), Duration>,
    /// Nodes that all others consider dead.
    unseen: BTreeSet<NodeId>,
    /// The node whose links lose requests above [`MTU_BYTES`].
    behind_small_mtu: Option<NodeId>,
}

/// The network between all nodes.
#[derive(Clone, Default)]
pub(super) struct Switchboard(Arc<Mutex<Board>>);

struct Line {
    me: NodeId,
    board: Switchboard,
}

impl Switchboard {
    /// Separates some nodes from all others, in both directions.
    pub(super) fn isolate(&self, some: &[NodeId], of: &[NodeId]) {
        let mut board = self.0.lock();
        for a in of {
            for b in of {
                if some.contains(a) != some.contains(b) {
                    board.cut.insert((*a, *b));
                }
            }
        }
    }
    pub(super) fn delay(&self, from: NodeId, to: NodeId, by: Duration) {
        self.0.lock().delays.insert((from, to), by);
    }
    pub(super) fn drop_large_frames_of(&self, node: Option<NodeId>) {
        self.0.lock().behind_small_mtu = node;
    }
    pub(super) fn heal(&self) {
        self.0.lock().cut.clear();
    }
    pub(super) fn lose_sight_of(&self, node: NodeId) {
        self.0.lock().unseen.insert(node);
    }
    /// Returns the nodes that are alive, from the point of view of `me`.
    fn living(&self, me: NodeId) -> BTreeSet<NodeId> {
        let board = self.0.lock();
        board
            .up
            .keys()
            .copied()
            .filter(|node| *node == me || !board.unseen.contains(node))
            .collect()
    }
    /// Returns the running nodes, also those that are cut off.
    pub(super) fn up(&self) -> Vec<Replicated> {
        self.0.lock().up.values().cloned().collect()
    }
}

impl Peers for Line {
    fn call(
        &self,
        to: NodeId,
        _: Lane,
        frame: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, Unreachable>> {
        Box::pin(async move {
            let delay = self.board.0.lock().delays.get(&(self.me, to)).copied();
            tokio::time::sleep(delay.unwrap_or(Duration::from_micros(300))).await;
            let there = {
                let board = self.board.0.lock();
                let is_narrow = board.behind_small_mtu.is_some_and(|it| it == self.me || it == to);
                let cut =
                    board.cut.contains(&(self.me, to)) || is_narrow && frame.len() > MTU_BYTES;
                board.up.get(&to).filter(|_| !cut).cloned()
            };
            let unreachable = || Unreachable { to, why: "cut off".into() };
            let there = there.ok_or_else(unreachable)?;
            let sent = frame.len();
            let response = there.receive(frame).await;
            assert!(sent.max(response.len()) <= FRAME_BYTES_MAX, "a node would refuse this frame");
            tokio::time::sleep(Duration::from_micros(300)).await;
            // The network may have been cut in the meantime.
            let back = !self.board.0.lock().cut.contains(&(to, self.me));
            back.then_some(response).ok_or_else(unreachable)
        })
    }
}

/// A node's two disks.
#[derive(Clone, Default)]
pub(super) struct Disks {
    pub(super) log: MemoryDisk,
    pub(super) snapshots: MemoryDisk,
}

/// The nodes, running and stopped.
pub(super) struct Cluster {
    pub(super) board: Switchboard,
    pub(super) disks: BTreeMap<NodeId, Disks>,
    pub(super) up: BTreeMap<NodeId, Replicated>,
    initial: BTreeSet<NodeId>,
    clock: TokioClock,
    /// The clocks of the nodes. They survive a crash.
    clocks: BTreeMap<NodeId, Arc<TokioClock>>,
    starts: u64,
    seeded_bugs: SeededBugs,
    retention: Retention,
    build: Build,
    /// The feature level and state machine of nodes that run another build.
    pub(super) builds: BTreeMap<NodeId, Build>,
    /// The indexes of nodes that keep theirs when they restart.
    pub(super) index_store: BTreeMap<NodeId, Arc<MemoryIndex>>,
    /// The zones of nodes that have one.
    pub(super) zones: BTreeMap<NodeId, String>,
    /// The pace of the nodes that start from now on.
    pub(super) pace: crate::Pace,
}

type Build = (Level, fn(GroupId) -> Box<dyn StateMachine>);

impl Cluster {
    pub(super) async fn of(nodes: u64) -> Self {
        Self::with(nodes, SeededBugs::default(), Toy::boxed).await
    }

    /// Starts a cluster with a seeded bug or another state machine.
    pub(super) async fn with(
        nodes: u64,
        seeded_bugs: SeededBugs,
        machine: fn(GroupId) -> Box<dyn StateMachine>,
    ) -> Self {
        Self::with_build(nodes, seeded_bugs, (Level::KNOWN, machine)).await
    }

    pub(super) async fn with_build(nodes: u64, seeded_bugs: SeededBugs, build: Build) -> Self {
        let initial: BTreeSet<NodeId> = (1..=nodes).map(NodeId).collect();
        let mut cluster = Self {
            board: Switchboard::default(),
            disks: BTreeMap::new(),
            up: BTreeMap::new(),
            clock: TokioClock::starting_at(WallMs(1_000_000)),
            clocks: BTreeMap::new(),
            starts: 0,
            seeded_bugs,
            retention: Retention::default(),
            build,
            builds: BTreeMap::new(),
            index_store: BTreeMap::new(),
            zones: BTreeMap::new(),
            pace: crate::Pace::default(),
            initial,
        };
        cluster.bootstrap().await;
        cluster
    }

    /// Restarts the cluster on blank disks with another retention.
    pub(super) async fn retention(&mut self, retention: Retention) {
        self.retention = retention;
        for node in self.initial.clone() {
            self.crash(node, 0).await;
            self.wipe(node);
        }
        // A frame of the old nodes would tell the new ones that their disks have gone back.
        tokio::time::sleep(Duration::from_secs(10)).await;
        self.bootstrap().await;
    }

    /// Starts the initial nodes on blank disks. The id of each disk is that of its node.
    async fn bootstrap(&mut self) {
        let disks = self.initial.iter().map(|node| DiskId(node.0.into())).collect();
        let set = InitialSet { disks, layout: LAYOUT };
        for disk in &set.disks {
            let record = set.member_record_for(*disk).unwrap();
            let node = record.node;
            self.enroll(*disk, record).await;
            self.start(node).await.expect("starts");
        }
    }

    async fn enroll(&mut self, disk: DiskId, record: MemberRecord) {
        let mut log = self.disks.entry(record.node).or_default().log.open();
        let metadata =
            NodeMetadata { disk, stored: None, member: Some(("test".to_owned(), record)) };
        metadata.save(&mut log).await.unwrap();
    }

    /// Lets a blank disk on the machine of `node` find its place, as `forwarding::peer::discovery`
    /// does. The seeds are the machines of the initial nodes, and all running nodes call it.
    pub(super) async fn admit(&mut self, node: NodeId, disk: DiskId) -> Result<NodeId, TooOld> {
        let address = |node: &NodeId| format!("{node}:7101").parse().unwrap();
        let seeds = self.initial.iter().map(address).collect();
        let me = EmptyNode { disk, seeds, layout: LAYOUT, stored: None, objection: None };
        let status = |at: &NodeId| match self.up.get(at).map(|ledger| ledger.member().clone()) {
            Some(MemberRecord { cluster_id, initial, .. }) => {
                (address(at), Ok(SeedStatus::Member { cluster_id, initial }))
            }
            None if *at == node => (address(at), Ok(SeedStatus::Empty(me.clone()))),
            None => (address(at), Err("is down".to_owned())),
        };
        let seeds: Vec<_> = self.initial.iter().map(status).collect();
        let callers: Vec<_> = self.up.keys().map(status).collect();
        let record = match bootstrap::next_step(&me, &seeds, &callers, self.seeded_bugs) {
            Step::Start(record) => record,
            Step::Join(..) => {
                let (knows, _) = *self.builds.get(&node).unwrap_or(&self.build);
                let join = Join { disk, zone: String::new(), level: knows };
                let admit = async |at: &Replicated| match at.admit(join.clone()).await? {
                    Ok(record) => Ok(Ok(record)),
                    Err(ChangeRejected::TooOld { agreed }) => Ok(Err(TooOld { agreed, knows })),
                    Err(_) => Err(Refused::Unknown),
                };
                self.request("a join", admit).await?
            }
            step @ (Step::Wait(_) | Step::Store(_)) => panic!("{step:?}"),
        };
        let id = record.node;
        self.enroll(disk, record).await;
        Ok(id)
    }

    /// Starts a node on its disks. A node without disks joins, and must get this id.
    pub(super) async fn start(&mut self, node: NodeId) -> Result<(), OpenReplicatedError> {
        if !self.disks.contains_key(&node) {
            assert_eq!(self.admit(node, DiskId(node.0.into())).await?, node);
        }
        let ledger = self.open(node, self.disks[&node].clone()).await?;
        self.board.0.lock().up.insert(node, ledger.clone());
        self.up.insert(node, ledger);
        Ok(())
    }

    /// Starts a node on any disks. It can call the others, but nobody calls it.
    pub(super) async fn open(
        &mut self,
        node: NodeId,
        disks: Disks,
    ) -> Result<Replicated, OpenReplicatedError> {
        self.starts += 1;
        let mut settings = Settings { grace_ms: 3_000, ..Settings::default() };
        settings.zone = self.zones.get(&node).cloned().unwrap_or_default();
        settings.seeded_bugs = self.seeded_bugs;
        settings.retention = self.retention;
        settings.pace = self.pace.clone();
        let build = self.builds.get(&node).copied();
        let (level, machine) = build.unwrap_or(self.build);
        settings.level = level;
        settings.seed = self.starts;
        let board = self.board.clone();
        let right = || Arc::new(self.clock.fork());
        let clock = Arc::clone(self.clocks.entry(node).or_insert_with(right));
        let parts = Parts {
            log: disks.log.open(),
            snapshots: disks.snapshots.open(),
            index_store: self.index_store.get(&node).cloned().unwrap_or_default(),
            simulated: Some(Duration::from_millis(1)),
            clock: Arc::new(AgreedClock::new(clock)),
            peers: Arc::new(Line { me: node, board: board.clone() }),
            live_nodes: Arc::new(move || board.living(node)),
            new_machine: Arc::new(machine),
        };
        Replicated::open(settings, parts).await
    }

    /// Crashes a machine. Of the writes that were not synced, the first `kept` survive.
    pub(super) async fn crash(&mut self, node: NodeId, kept: usize) {
        self.disks[&node].log.crash(kept);
        self.disks[&node].snapshots.crash(kept);
        self.board.0.lock().up.remove(&node);
        self.up.remove(&node).expect("it was up").stop().await;
    }

    /// Sets the wall clock of a node that has been started this far ahead.
    pub(super) fn set_clock(&self, node: NodeId, ahead_ms: u64) {
        self.clocks[&node].set_wall_ahead_ms(ahead_ms);
    }

    /// Removes a node's disks.
    pub(super) fn wipe(&mut self, node: NodeId) {
        self.disks.remove(&node);
    }

    pub(super) fn leader(&self, group: GroupId) -> Option<NodeId> {
        let leads = |ledger: &Replicated| ledger.leadership().borrow().contains_key(&group);
        self.up.iter().find(|(_, ledger)| leads(ledger)).map(|(node, _)| *node)
    }

    /// Waits until a condition holds. Returns how long that took, in milliseconds.
    pub(super) async fn until(&self, what: &str, mut holds: impl FnMut(&Self) -> bool) -> u64 {
        let begun = self.clock.mono();
        for _ in 0..3_000 {
            if holds(self) {
                return self.clock.mono().since(begun);
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let all: Vec<_> = self.up.values().map(Replicated::replicas).collect();
        panic!("not within 30 s: {what}; {all:#?}");
    }

    pub(super) async fn until_led(&self) -> u64 {
        self.until("every group has a leader", |cluster| {
            (0..=GROUPS).all(|group| cluster.leader(GroupId(group)).is_some())
        })
        .await
    }

    /// Calls one node after another until one does not refuse.
    pub(super) async fn request<T>(
        &self,
        what: &str,
        request: impl AsyncFn(&Replicated) -> Result<T, Refused>,
    ) -> T {
        for _ in 0..200 {
            for ledger in self.up.values() {
                if let Ok(response) = request(ledger).await {
                    return response;
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("all nodes refuse {what}");
    }

    /// Proposes a command until a node commits it.
    pub(super) async fn set(&self, group: GroupId, command: &str) -> Committed {
        self.request(command, async |node: &Replicated| node.propose(group, command.into()).await)
            .await
    }

    /// Reads a value from the leader.
    pub(super) async fn get(&self, group: GroupId, key: &str) -> Option<String> {
        let read = self.request(key, async |node: &Replicated| node.read(group, key.into()).await);
        read.await.map(|bytes| String::from_utf8(bytes).unwrap())
    }

    /// Reads a page from the leader.
    pub(super) async fn page(
        &self,
        group: GroupId,
        prefix: &[u8],
        before: Option<Vec<u8>>,
        max: usize,
    ) -> Vec<Pair> {
        self.request("a page", async |node: &Replicated| {
            node.page(group, prefix.into(), before.clone(), max, Reach::ALL).await
        })
        .await
    }

    /// Returns true if every group has its planned voters, and all have applied the same entries.
    pub(super) fn is_whole(&self) -> bool {
        let known = self
            .up
            .values()
            .map(|ledger| ledger.watch_cluster_info().borrow().cluster.version)
            .max();
        let all: Vec<_> = self.up.iter().map(|(node, l)| (*node, l.replicas())).collect();
        (0..=GROUPS).map(GroupId).all(|group| {
            let replicas: BTreeMap<NodeId, _> = all
                .iter()
                .filter_map(|(node, all)| Some((*node, all.iter().find(|r| r.group == group)?)))
                .collect();
            let Some(leader) = self.leader(group) else { return false };
            let plan =
                self.up[&leader].watch_cluster_info().borrow().cluster.placement[&group].clone();
            let voters = &replicas[&leader].voters;
            let of_leader = self.up[&leader].watch_cluster_info().borrow().clone();
            of_leader.caught_up
                && of_leader.cluster.version == known.unwrap()
                // In the middle of a change of voters, the old ones are needed too.
                && replicas[&leader].quorums.len() == 1
                && *voters == plan.iter().copied().collect::<BTreeSet<_>>()
                && plan.iter().all(|node| {
                    replicas
                        .get(node)
                        .is_some_and(|replica| replica.applied == replicas[&leader].applied)
                })
        })
    }

    pub(super) async fn until_whole(&self) -> u64 {
        self.until("every group is whole", Self::is_whole).await
    }

    /// Checks that replicas with equal applied index have equal state.
    pub(super) fn check_equal(&self) {
        assert_eq!(self.unequal(), None);
    }

    /// Returns two replicas with equal applied index and different state, if there are any.
    pub(super) fn unequal(&self) -> Option<String> {
        let mut seen: BTreeMap<(GroupId, u64), ((u64, u64), NodeId)> = BTreeMap::new();
        for (node, ledger) in &self.up {
            for replica in ledger.replicas() {
                let at = (replica.group, replica.applied);
                let first = seen.entry(at).or_insert((replica.fingerprint, *node));
                if first.0 != replica.fingerprint {
                    return Some(format!("{at:?} differs on {} and {node}", first.1));
                }
            }
        }
        None
    }
}

pub(super) fn groups() -> impl Iterator<Item = GroupId> {
    (1..=GROUPS).map(GroupId)
}

#[tokio::test(start_paused = true)]
async fn three_nodes_found_a_cluster_and_agree() {
    let cluster = Cluster::of(3).await;
    cluster.until_led().await;
    for group in groups() {
        cluster.set(group, "a=1").await;
        assert_eq!(cluster.get(group, "a").await.as_deref(), Some("1"));
    }
    cluster.until_whole().await;
    cluster.check_equal();
    let known = cluster.up[&NodeId(1)].watch_cluster_info();
    assert_eq!(known.borrow().cluster.nodes.len(), 3);
    assert_eq!(known.borrow().cluster.placement[&CLUSTER_GROUP].len(), 3);
}

#[tokio::test(start_paused = true)]
async fn all_groups_start_whenever_an_initial_node_dies() {
    let late = NodeId(3);
    for after_ms in 0..25 {
        let mut cluster = Cluster::of(3).await;
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
        cluster.crash(late, 0).await;
        cluster.until_led().await;
        for group in groups() {
            cluster.set(group, "a=1").await;
        }
        cluster.start(late).await.unwrap();
        cluster.until_whole().await;
        cluster.check_equal();
        for node in [1, 2, 3] {
            cluster.crash(NodeId(node), 0).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_dies_and_another_goes_on_with_everything_acknowledged() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for round in 0..6u64 {
        let group = GroupId(1 + u16::try_from(round).unwrap() % GROUPS);
        cluster.set(group, &format!("r{round}=yes")).await;
        let dead = cluster.leader(group).unwrap();
        cluster.crash(dead, usize::try_from(round).unwrap()).await;
        let took = cluster.until("another leads", |c| c.leader(group).is_some()).await;
        assert!(took < 2_000, "{took} ms");
        let takeovers = cluster.up[&cluster.leader(group).unwrap()].takeovers(9);
        let gap_ms = takeovers.iter().find(|it| it.group == group).map(|it| it.gap_ms);
        assert!(gap_ms.is_some_and(|gap_ms| (1..2_000).contains(&gap_ms)), "{gap_ms:?}");
        assert_eq!(cluster.get(group, &format!("r{round}")).await.as_deref(), Some("yes"));
        cluster.set(group, &format!("s{round}=yes")).await;
        cluster.start(dead).await.unwrap();
        cluster.until_whole().await;
        cluster.check_equal();
    }
    // Each group's leadership returned to the preferred node, and the gap was measured.
    let gaps = |c: &Cluster| c.up.values().flat_map(Replicated::take_gaps).collect::<Vec<_>>();
    let mut seen = Vec::new();
    cluster
        .until("leadership has gone back", |cluster| {
            seen.extend(gaps(cluster));
            !seen.is_empty()
        })
        .await;
    assert!(seen.iter().all(|gap_ms| *gap_ms < 300), "{seen:?}");
    for round in 0..6u64 {
        let group = GroupId(1 + u16::try_from(round).unwrap() % GROUPS);
        assert_eq!(cluster.get(group, &format!("s{round}")).await.as_deref(), Some("yes"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_minority_refuses_in_time_and_acknowledges_nothing() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let group = GroupId(1);
    let all: Vec<NodeId> = cluster.up.keys().copied().collect();
    let alone = cluster.leader(group).unwrap();
    cluster.board.isolate(&[alone], &all);
    let begun = cluster.clock.mono();
    let refused = cluster.up[&alone].propose(group, b"lost=1".to_vec()).await;
    assert!(matches!(refused, Err(Refused::Unknown | Refused::NotLeader { .. })), "{refused:?}");
    assert!(cluster.clock.mono().since(begun) <= 1_500);
    let read = cluster.up[&alone].read(group, b"lost".to_vec()).await;
    assert!(read.is_err(), "a read without a quorum: {read:?}");
    cluster
        .until("the isolated leader stops leading", |c| {
            !c.up[&alone].leadership().borrow().contains_key(&group)
        })
        .await;
    cluster.set(group, "kept=1").await;
    cluster.board.heal();
    cluster.until_whole().await;
    cluster.check_equal();
    assert_eq!(cluster.get(group, "kept").await.as_deref(), Some("1"));
}

#[tokio::test(start_paused = true)]
async fn a_node_without_its_disk_is_replaced_under_a_new_id() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for group in groups() {
        for n in 0..20 {
            cluster.set(group, &format!("k{n}={n}")).await;
        }
    }
    let wiped = NodeId(2);
    cluster.crash(wiped, 0).await;
    cluster.wipe(wiped);
    assert_eq!(cluster.admit(wiped, DiskId(99)).await, Ok(NodeId(4)));
    cluster.start(NodeId(4)).await.unwrap();
    cluster.until_whole().await;
    let known = cluster.up[&NodeId(1)].watch_cluster_info();
    assert!(known.borrow().cluster.placement.values().all(|nodes| !nodes.contains(&wiped)));
    cluster.check_equal();
    // Now the first node too, so that every group has at most one original replica left.
    cluster.crash(NodeId(1), 0).await;
    cluster.start(NodeId(5)).await.unwrap();
    cluster.until_whole().await;
    for group in groups() {
        for n in 0..20 {
            assert_eq!(cluster.get(group, &format!("k{n}")).await, Some(n.to_string()));
        }
    }
    cluster.check_equal();
}

#[tokio::test(start_paused = true)]
async fn a_cluster_of_one_grows_into_its_replicas_and_survives_its_first_disk() {
    let mut cluster = Cluster::of(1).await;
    for group in groups() {
        cluster.set(group, "a=1").await;
    }
    for (node, voters) in [(2, 2), (3, 3)] {
        cluster.start(NodeId(node)).await.unwrap();
        cluster.until_whole().await;
        let mut led = cluster.up.values().flat_map(Replicated::replicas).filter(|own| own.leads);
        assert!(led.all(|own| own.voters.len() == voters));
    }
    cluster.crash(NodeId(1), 0).await;
    for group in groups() {
        assert_eq!(cluster.get(group, "a").await.as_deref(), Some("1"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_resigns_before_it_stops_causes_no_election() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let node = cluster.leader(GroupId(1)).unwrap();
    let resigned = tokio::time::timeout(Duration::from_secs(1), cluster.up[&node].resign()).await;
    resigned.expect("in time");
    cluster.crash(node, 0).await;
    assert!(cluster.until_led().await < 100);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(cluster.up.values().all(|ledger| ledger.takeovers(9).is_empty()));
    // Of the two that are left, neither could lead without the other. So there is no need to wait.
    let next = cluster.up.values().next().unwrap().resign();
    tokio::time::timeout(Duration::from_millis(100), next).await.expect("at once");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_lost_its_quorum_for_a_while_serves_again() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let group = GroupId(1);
    let leader = cluster.leader(group).unwrap();
    let all: Vec<NodeId> = cluster.up.keys().copied().collect();
    // Every node is isolated, so no other can be elected.
    for node in &all {
        cluster.board.isolate(&[*node], &all);
    }
    cluster.until("the leader steps back", |c| c.leader(group).is_none()).await;
    cluster.board.heal();
    cluster.until_led().await;
    cluster.set(group, "a=1").await;
    assert!(cluster.up[&leader].replicas().iter().any(|replica| replica.group == group));
}

/// Lets an initial node lose power while it stores the first entries of its groups. `kept` is 1 if
/// they reach the disk.
async fn crash_at_first_start(cluster: &mut Cluster, node: NodeId, kept: usize) {
    let record = cluster.up[&node].member().clone();
    cluster.crash(node, 0).await;
    cluster.wipe(node);
    cluster.enroll(DiskId(node.0.into()), record).await;
    let log = cluster.disks[&node].log.clone();
    log.set_stalled(true);
    assert!(tokio::time::timeout(Duration::from_millis(1), cluster.start(node)).await.is_err());
    assert_eq!(log.unsynced_writes(), 1, "all first entries are in one batch");
    log.crash(kept);
    log.set_stalled(false);
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_the_first_start_is_harmless_even_if_the_groups_have_moved_since() {
    for (kept, is_replaced) in [(0, false), (1, false), (0, true), (1, true)] {
        // The last node has only just started, so no other has heard of its disk.
        let (mut cluster, late) = (Cluster::of(3).await, NodeId(3));
        cluster.board.isolate(&[late], &[1, 2, 3].map(NodeId));
        crash_at_first_start(&mut cluster, late, kept).await;
        cluster.board.heal();
        for group in groups() {
            cluster.set(group, "a=1").await;
        }
        if is_replaced {
            cluster.start(NodeId(4)).await.unwrap();
            cluster.until_whole().await;
        }
        cluster.start(late).await.unwrap();
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.until_whole().await;
        for group in groups() {
            assert_eq!(cluster.get(group, "a").await.as_deref(), Some("1"));
        }
        cluster.check_equal();
    }
}

#[tokio::test(start_paused = true)]
async fn an_initial_node_that_comes_back_late_does_not_begin_again_what_has_moved() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for group in groups() {
        cluster.set(group, "a=1").await;
    }
    // Two new nodes replace two initial nodes that are down. Then only the old two start again.
    for (old, new) in [(1, 4), (2, 5)] {
        cluster.crash(NodeId(old), 0).await;
        cluster.start(NodeId(new)).await.unwrap();
        cluster.until_whole().await;
    }
    for node in [3, 4, 5] {
        cluster.crash(NodeId(node), 0).await;
    }
    cluster.start(NodeId(1)).await.unwrap();
    cluster.start(NodeId(2)).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(groups().all(|group| cluster.leader(group).is_none()), "two are no majority of five");
    for node in [3, 4, 5] {
        cluster.start(NodeId(node)).await.unwrap();
    }
    cluster.until_whole().await;
    for group in groups() {
        assert_eq!(cluster.get(group, "a").await.as_deref(), Some("1"));
    }
    cluster.check_equal();
}
