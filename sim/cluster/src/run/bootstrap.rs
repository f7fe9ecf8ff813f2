//! Simulation runs that start a cluster from a seed list, while machines crash, links are cut and
//! seeds lose their disks. All machines have the same command line and the default waiting time.
//! Up to two of them are not among the seeds, and can only join.
//!
//! The steps of a bootstrap take milliseconds, so random times would rarely hit one. Therefore a
//! fault may also begin whenever a disk has stored something new about its cluster.
//!
//! The invariants are checked against what is durable on the disks:
//!
//! * [`ONE_CLUSTER`]: no second cluster arises while a disk of the first is on a seed, or while a
//!   running member of the first reaches a seed.
//! * [`ONE_DISK`]: no node id is given to two disks.
//! * [`ALL_JOIN`]: if at most one disk was lost, all machines are members of a working cluster soon
//!   after the last fault.

use crate::invariants::Violation;
use crate::invariants::covered::FaultRecord;
use crate::plan::fault::Kind;
use crate::plan::schedule::PARTITIONS;
use crate::random::SeededRng;
use crate::run::{Job, Outcome};
use crate::world::hosts::{name, names};
use crate::world::libc_overrides;
use crate::world::nodes::{Cluster, ClusterSpec};
use ledger::DiskId;
use ledger::replicated::NodeMetadata;
use ledger::replicated::bootstrap::{ClusterId, MemberRecord};
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use turmoil::Sim;

pub const ONE_CLUSTER: &str = "one seed list, one cluster";
pub const ONE_DISK: &str = "one node id, one disk";
pub const ALL_JOIN: &str = "all machines join";

/// When the last fault begins at the latest.
const FAULTS_UNTIL: Duration = Duration::from_secs(16);
/// How long the cluster may take to form after all faults have ended.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(12);
/// A member that has reached a seed for this long has called it: the seeds' waiting time.
const SEED_WAIT: Duration = Duration::from_secs(3);
/// How often a step on some disk is followed by a fault at once, in percent.
const FAULT_AFTER_STEP_PCT: u32 = 25;

/// The end of a fault.
#[derive(Debug, Clone, Copy)]
enum Repair {
    Restart(usize),
    Repair(usize, usize),
}

struct Simulation<'a> {
    sim: Sim<'a>,
    cluster: Rc<Cluster>,
    rng: SeededRng,
    /// The first machines are the seeds.
    seeds: usize,
    /// Disks that may still be lost, and those that were.
    wipes: (usize, usize),
    repairs: Vec<(Duration, Repair)>,
    /// Until when each link was cut last. The lower index comes first.
    cut_until: BTreeMap<(usize, usize), Duration>,
    /// Since when each machine runs as a member.
    member_since: BTreeMap<usize, Duration>,
    last_metadata: Vec<Option<NodeMetadata>>,
    /// The disks of each cluster that ever had a member, by node id.
    clusters: BTreeMap<ClusterId, BTreeMap<NodeId, DiskId>>,
    outcome: Outcome,
}

/// Runs the faults of a job's seed, and checks the invariants.
pub(crate) fn simulate(job: &Job, mut sim: Sim<'_>) -> Outcome {
    let mut rng = SeededRng::of(job.seed, "bootstrap");
    let seeds = [3, 3, 3, 5][rng.one_of(0..4)];
    let plan = ClusterSpec {
        seed: job.seed,
        initial_nodes: seeds,
        partitions: PARTITIONS,
        regions: 1,
        seeds_wait: true,
        sync_takes: rng.ms(1..40),
        request_takes: Duration::ZERO,
        flags: job.seeded_bug.iter().map(|name| format!("--seeded-bug={name}")).collect(),
        provider: None,
        centre: None,
        sink: None,
        archives: Vec::new(),
        actor_panics: None,
        unknown_outcomes: None,
    };
    let cluster = Cluster::start(&mut sim, plan);
    for _ in 0..rng.one_of(0..3) {
        cluster.add_with_first_seeds(&mut sim);
    }
    let mut run = Simulation {
        last_metadata: vec![None; cluster.size()],
        wipes: ([1, 1, 3, 12][rng.one_of(0..4)], 0),
        outcome: Outcome { seed: job.seed, initial_nodes: seeds, ..Outcome::default() },
        repairs: Vec::new(),
        cut_until: BTreeMap::new(),
        member_since: BTreeMap::new(),
        clusters: BTreeMap::new(),
        sim,
        cluster,
        rng,
        seeds,
    };
    run.until_calm();
    run.until_formed();
    for (machine, error) in run.cluster.exit_errors() {
        run.report_violations(ALL_JOIN, format!("{} exited unexpectedly: {error}", name(machine)));
    }
    let took_ms = u64::try_from(run.sim.elapsed().as_millis()).unwrap_or(u64::MAX);
    Outcome { took_ms, ..run.outcome }
}

impl Simulation<'_> {
    fn report_violations(&mut self, invariant: &str, what: String) {
        self.outcome.violations.push(Violation::new(invariant, what));
    }

    /// Starts the machines in a random order, and causes faults. Returns when all have ended.
    fn until_calm(&mut self) {
        for machine in 0..self.cluster.size() {
            self.cluster.crash(&mut self.sim, machine, 0);
            self.repairs.push((self.rng.ms(0..2_000), Repair::Restart(machine)));
        }
        let mut next = self.rng.ms(2_000..8_000);
        while self.sim.elapsed() < FAULTS_UNTIL || !self.repairs.is_empty() {
            let changed = self.step();
            let now = self.sim.elapsed();
            if now >= FAULTS_UNTIL {
                continue;
            }
            if let Some(machine) = changed.filter(|_| self.rng.percent(FAULT_AFTER_STEP_PCT)) {
                self.inject_fault(machine);
            } else if now >= next {
                next = now + self.rng.ms(500..6_000);
                let machine = self.rng.one_of(0..self.cluster.size());
                self.inject_fault(machine);
            }
        }
    }

    fn until_formed(&mut self) {
        let end = self.sim.elapsed() + BOOTSTRAP_TIMEOUT;
        while self.sim.elapsed() < end {
            (0..100).for_each(|_| _ = self.step());
            if self.is_formed() {
                return;
            }
        }
        if self.wipes.1 <= 1 {
            let members = names(self.cluster.running());
            self.report_violations(
                ALL_JOIN,
                format!("members are: {members}; some partition may lack a leader"),
            );
        }
    }

    fn is_formed(&self) -> bool {
        let replicas = self.cluster.replicas();
        self.cluster.running().len() == self.cluster.size()
            && (0..=PARTITIONS).all(|group| replicas.leader(GroupId(group)).is_some())
    }

    /// Advances by a millisecond. Returns a machine whose disk has stored a step of the bootstrap.
    fn step(&mut self) -> Option<usize> {
        libc_overrides::set_now(self.sim.elapsed());
        self.sim.step().unwrap_or_else(|error| panic!("{error}"));
        let now = self.sim.elapsed();
        for (_, repair) in self.repairs.extract_if(.., |(at, _)| *at <= now) {
            match repair {
                Repair::Restart(machine) => self.cluster.restart(&mut self.sim, machine),
                Repair::Repair(a, b) => self.sim.repair(name(a), name(b)),
            }
        }
        let running = self.cluster.running();
        self.member_since.retain(|machine, _| running.contains(machine));
        running.into_iter().for_each(|machine| _ = self.member_since.entry(machine).or_insert(now));
        let mut changed = None;
        for machine in 0..self.cluster.size() {
            let metadata = self.cluster.metadata(machine);
            if metadata == self.last_metadata[machine] {
                continue;
            }
            self.last_metadata[machine].clone_from(&metadata);
            let Some(NodeMetadata { disk, stored, member }) = metadata else { continue };
            if let Some((_, record)) = &member {
                self.check_member(machine, disk, record);
            }
            if stored.is_some() || member.is_some() {
                changed = Some(machine);
            }
        }
        changed
    }

    /// Begins a fault that hits this machine, or also others.
    fn inject_fault(&mut self, machine: usize) {
        let now = self.sim.elapsed();
        let (kind, victims) = match self.rng.one_of(0..10) {
            0..3 => (Kind::Crash, vec![machine]),
            3..6 => (Kind::Isolate, vec![machine]),
            6..8 => (Kind::Blank, vec![machine]),
            8 => (Kind::Blank, (0..self.seeds).filter(|seed| *seed != machine).collect()),
            _ => (Kind::Blank, (0..self.seeds).collect()),
        };
        let kind =
            if kind == Kind::Blank && victims.len() > self.wipes.0 { Kind::Crash } else { kind };
        for &victim in &victims {
            if kind == Kind::Isolate {
                self.cut(victim);
                continue;
            }
            if kind == Kind::Blank {
                self.cluster.wipe_disks(&mut self.sim, victim);
                self.wipes = (self.wipes.0 - 1, self.wipes.1 + 1);
            } else {
                self.cluster.crash(&mut self.sim, victim, self.rng.one_of(0..2));
            }
            self.repairs.retain(|(_, it)| !matches!(it, Repair::Restart(down) if *down == victim));
            self.repairs.push((now + self.rng.ms(1..2_500), Repair::Restart(victim)));
            self.outcome.restarts += 1;
        }
        // The one seed that has kept its disk is often away when the emptied ones return.
        if victims.len() == self.seeds - 1 && self.rng.percent(50) {
            self.cut(machine);
        }
        let whom = names(victims);
        tracing::info!(target: "sim_cluster", %kind, nodes = whom, "fault begins");
        let at_ms = u64::try_from(now.as_millis()).ok();
        let note = String::new();
        self.outcome.faults.push(FaultRecord { kind, at_ms, whom, led: 0, aimed: false, note });
    }

    /// Cuts most links of a machine for some seconds.
    fn cut(&mut self, machine: usize) {
        let now = self.sim.elapsed();
        let until = now + self.rng.ms(200..9_000);
        for other in (0..self.cluster.size()).filter(|other| *other != machine) {
            let link = (machine.min(other), machine.max(other));
            if self.rng.percent(85) && self.cut_until.get(&link).is_none_or(|end| *end < now) {
                self.sim.partition(name(machine), name(other));
                self.cut_until.insert(link, until);
                self.repairs.push((until, Repair::Repair(machine, other)));
            }
        }
    }

    /// Checks the invariants when a disk has become a member.
    fn check_member(&mut self, machine: usize, disk: DiskId, record: &MemberRecord) {
        let MemberRecord { cluster_id, node, initial, .. } = record;
        if !self.clusters.contains_key(cluster_id) {
            let reasons =
                self.clusters.keys().filter_map(|old| self.survivor(*old, &initial.disks));
            for reason in reasons.collect::<Vec<_>>() {
                self.report_violations(
                    ONE_CLUSTER,
                    format!("{} began {cluster_id}, {reason}", name(machine)),
                );
            }
            self.clusters
                .insert(*cluster_id, (1..).map(NodeId).zip(initial.disks.clone()).collect());
        }
        let before = self.clusters.entry(*cluster_id).or_default().insert(*node, disk);
        if before.is_some_and(|before| before != disk) {
            self.report_violations(
                ONE_DISK,
                format!("{} took the id {node} with a new disk", name(machine)),
            );
        }
    }

    /// Says what is left of an older cluster that should have prevented a new one from these disks.
    fn survivor(&self, old: ClusterId, new: &[DiskId]) -> Option<String> {
        let disks: BTreeSet<DiskId> = self.clusters[&old].values().copied().collect();
        let is_old = |machine: usize| {
            let Some(metadata) = &self.last_metadata[machine] else { return false };
            // A seed may join the old cluster just after it has agreed to the new one, if a link
            // was repaired at that moment. The old cluster could not have prevented the new one
            // then.
            let came_late = metadata.stored.as_ref().is_some_and(|set| set.disks == new)
                && metadata
                    .member
                    .as_ref()
                    .is_some_and(|(_, it)| !it.initial.disks.contains(&metadata.disk));
            disks.contains(&metadata.disk) && !came_late
        };
        if let Some(seed) = (0..self.seeds).find(|seed| is_old(*seed)) {
            return Some(format!("although the seed {} has a disk of {old}", name(seed)));
        }
        let since = self.sim.elapsed().saturating_sub(SEED_WAIT);
        let members =
            self.member_since.iter().filter(|(it, began)| **began <= since && is_old(**it));
        let links = members.flat_map(|(member, _)| (0..self.seeds).map(|seed| (seed, *member)));
        let mut reached = links.filter(|link| {
            self.cluster.is_on_since(link.0, since)
                && self.cut_until.get(link).is_none_or(|end| *end <= since)
        });
        reached.next().map(|(seed, member)| {
            format!("although {} of {old} reaches the seed {}", name(member), name(seed))
        })
    }
}
