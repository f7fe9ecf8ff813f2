//! Executes the faults of a plan, each at its time, or once the cluster is in the state that it
//! waits for. Ends each fault, and finally repairs everything. `aim` finds the nodes to hit,
//! `watch` compares replicas, and `stalls` looks for work that does not go on.

mod aim;
mod stalls;
mod watch;

use crate::clients::{City, DrainCommand};
use crate::invariants::Violation;
use crate::invariants::covered::FaultRecord;
use crate::invariants::equal::ReplicaComparer;
use crate::invariants::monotonic::VersionWatcher;
use crate::invariants::progress::{Progress, Watched};
use crate::plan::fault::{CutShape, Fault, Kind, NodeSelector, Outage};
use crate::plan::feature::Feature;
use crate::plan::schedule::{PARTITIONS, Schedule, ScheduledFault};
use crate::world::hosts::{name, names};
use crate::world::links::{self, CITY, LATENCY, Links};
use crate::world::nodes::Cluster;
use proto::{DriverId, GroupId};
use sim_harness::checker::liveness::availability::FaultPeriod;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// A fault that had to wait longer than this is skipped.
const TIMEOUT: Duration = Duration::from_secs(8);
/// Interval at which waiting faults are tried, replicas are compared, and partitions are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval at which each replica checks the invariants of its state machine.
const INVARIANTS_INTERVAL: Duration = Duration::from_millis(500);
/// Interval at which a flapping link changes.
const FLAP_INTERVAL: Duration = Duration::from_millis(200);

/// How long a clone that is cut off stays so: longer than its start waits for other nodes.
const CLONE_CUT_OFF: Duration = Duration::from_millis(1_500);

/// How long after its clients have left a lost region returns.
const RETURN_DELAY: Duration = Duration::from_secs(3);

/// A fault that has begun and not ended.
#[derive(Debug)]
struct ActiveFault {
    fault: usize,
    began: Duration,
    until: Duration,
    what: Fault,
    victims: Vec<usize>,
    /// For a flapping link: whether it is cut now, and since when.
    flapped: (bool, Duration),
}

/// The state of a run's faults.
pub struct FaultInjector {
    plan: Rc<Schedule>,
    links: Links,
    next: usize,
    waiting: BTreeSet<usize>,
    active: Vec<ActiveFault>,
    happened: BTreeMap<usize, FaultRecord>,
    /// Nodes that still ran when their failed disk was repaired, each with its fault and that time.
    /// They may have seen a sync fail, and may still stop.
    stopping: BTreeMap<usize, (usize, Duration)>,
    /// When a lost region returns, and its machines.
    returning: Option<(Duration, Vec<usize>)>,
    /// When the clone of a fault that is cut off gets its links.
    connecting: Option<(Duration, usize)>,
    last_poll: Duration,
    last_invariants_check: Duration,
    /// When a fault last began or ended.
    last_change: Duration,
    healed: bool,
    equality: ReplicaComparer,
    versions: VersionWatcher,
    progress: Progress,
    last_progress_check: Duration,
    /// How many checks of the progress have found each partition without a healthy majority.
    samples_without_majority: BTreeMap<GroupId, u64>,
    /// The drivers who have registered so far.
    drivers: Vec<DriverId>,
    periods: Vec<FaultPeriod>,
    restarts: usize,
    forgotten: usize,
}

/// The results of a simulation run.
#[derive(Debug, Default)]
pub struct InjectionReport {
    /// The result of each fault.
    pub faults: Vec<FaultRecord>,
    /// When which nodes were unhealthy.
    pub periods: Vec<FaultPeriod>,
    /// Replicas that differ.
    pub violations: Vec<Violation>,
    /// The unfinished work whose progress was checked, by kind.
    pub watched: BTreeMap<String, Watched>,
    /// How often two replicas were compared.
    pub compared: u64,
    /// How often a machine was restarted.
    pub restarts: usize,
    /// Unsynced writes that crashes lost.
    pub forgotten: usize,
}

/// Everything that a fault can change.
struct FaultTargets<'a, 'b> {
    sim: &'a mut turmoil::Sim<'b>,
    cluster: &'a Cluster,
    city: &'a City,
    now: Duration,
}

impl FaultInjector {
    /// Creates the state for a plan of which nothing has happened yet.
    pub fn new(plan: Rc<Schedule>) -> Self {
        Self {
            plan,
            links: Links::default(),
            next: 0,
            waiting: BTreeSet::new(),
            active: Vec::new(),
            happened: BTreeMap::new(),
            stopping: BTreeMap::new(),
            returning: None,
            connecting: None,
            last_poll: Duration::ZERO,
            last_invariants_check: Duration::ZERO,
            last_change: Duration::ZERO,
            healed: false,
            equality: ReplicaComparer::default(),
            versions: VersionWatcher::default(),
            progress: Progress::default(),
            last_progress_check: Duration::ZERO,
            samples_without_majority: BTreeMap::new(),
            drivers: Vec::new(),
            periods: Vec::new(),
            restarts: 0,
            forgotten: 0,
        }
    }

    /// Whether no fault is active or waiting, and none will begin.
    pub fn is_over(&self) -> bool {
        self.active.is_empty() && self.waiting.is_empty() && self.next == self.plan.faults.len()
    }

    /// Begins and ends all faults that are due. Must be called after every step of the simulation.
    pub fn step(&mut self, sim: &mut turmoil::Sim<'_>, cluster: &Cluster, city: &City) {
        let now = sim.elapsed();
        let targets = &mut FaultTargets { sim, cluster, city, now };
        let faults = &self.plan.faults;
        while !self.healed && self.next < faults.len() && faults[self.next].at <= now {
            self.waiting.insert(self.next);
            self.next += 1;
        }
        for at in 0..self.active.len() {
            self.flap(targets, at);
        }
        let over: Vec<usize> =
            (0..self.active.len()).rev().filter(|at| self.active[*at].until <= now).collect();
        for at in over {
            let active = self.active.swap_remove(at);
            self.end(targets, active);
        }
        if let Some((_, machines)) = self.returning.take_if(|(at, _)| *at <= now) {
            tracing::info!(target: "sim_cluster::fault", "the lost region returns");
            for index in &machines {
                if city.regions.outage.get() == Some(Outage::Unreachable) {
                    targets.sim.repair(name(*index), CITY);
                } else {
                    cluster.restart(targets.sim, *index);
                }
            }
            city.regions.returned.replace(machines);
        }
        if let Some((_, fault)) = self.connecting.take_if(|(at, _)| *at <= now) {
            self.links.repair(fault);
            self.links.apply(targets.sim, cluster.size());
        }
        let is_poll_due = now >= self.last_poll + POLL_INTERVAL;
        for fault in self.waiting.clone() {
            let ScheduledFault { at, fault: what, .. } = self.plan.faults[fault];
            let polls_each_step = matches!(what.kind(), Kind::CrashInSync | Kind::CrashUnsynced)
                || self.plan.has(Feature::Emergencies) && what.kind() == Kind::PowerLoss;
            if !is_poll_due && !polls_each_step {
                continue;
            }
            // A run in two regions proves nothing without its loss.
            let timeout = TIMEOUT * (1 + u32::from(what.kind() == Kind::RegionLoss));
            match self.begin(targets, fault) {
                Ok(()) => drop(self.waiting.remove(&fault)),
                Err(why) if now > at + timeout => self.skip(fault, why),
                Err(_) => {}
            }
        }
        if is_poll_due {
            self.last_poll = now;
            self.restart_late_stoppers(targets);
            self.look(targets);
        }
        if now >= self.last_invariants_check + INVARIANTS_INTERVAL * self.plan.slowdown() {
            self.last_invariants_check = now;
            cluster.check_invariants();
        }
        if now >= self.plan.heal && !self.healed {
            self.heal(targets);
        }
    }

    fn skip(&mut self, fault: usize, note: String) {
        self.waiting.remove(&fault);
        let what = self.plan.faults[fault].fault;
        let aimed = matches!(what.target_node(), Some(NodeSelector::Leader(_)));
        let kind = what.kind();
        let whom = String::new();
        tracing::info!(
            target: "sim_cluster::fault", fault_index = fault, fault = ?what, detail = note,
            "fault skipped"
        );
        self.happened.insert(fault, FaultRecord { kind, at_ms: None, whom, led: 0, aimed, note });
    }

    /// Begins a fault. The error says why it must wait.
    fn begin(&mut self, targets: &mut FaultTargets<'_, '_>, fault: usize) -> Result<(), String> {
        let ScheduledFault { lasts, fault: what, .. } = self.plan.faults[fault];
        let now = targets.now;
        let cluster = targets.cluster;
        if let Fault::Crash(_, loss) = what
            && !cluster.running().into_iter().any(|index| cluster.is_at(index, loss.disk_state))
        {
            return Err(format!("no disk reached this state: {:?}", loss.disk_state));
        }
        // Only disks have the entries of that phone then.
        if self.plan.has(Feature::Emergencies)
            && matches!(what, Fault::PowerLoss(_))
            && !targets.city.emergencies.has_phone_just_broken()
        {
            return Err("no phone of a caller has just broken".into());
        }
        let replicas = cluster.replicas();
        let mut victims = self.victims(targets, &replicas, what)?;
        if victims.is_empty() && what != Fault::Join {
            return Err("no running node to hit".into());
        }
        let led: BTreeSet<u16> = victims.iter().flat_map(|index| replicas.led_by(*index)).collect();
        self.check_preconditions(targets, &replicas, what, &victims)?;
        let mut note = String::new();
        match what {
            Fault::Crash(_, loss) | Fault::PowerLoss(loss) | Fault::MajorityLoss(loss) => {
                let lost =
                    victims.iter().map(|index| cluster.crash(targets.sim, *index, loss.kept));
                let lost: usize = lost.sum();
                self.forgotten += lost;
                note = format!("{lost} unsynced writes lost");
            }
            Fault::Pause(_) => {
                self.links.hold(fault, victims[0]);
                cluster.with_disks(victims[0], |disk| disk.set_stalled(true));
            }
            Fault::Cut(shape) => {
                let middle = victims[0];
                self.links.cut(fault, links::pairs(shape, middle, &cluster.surviving_machines()));
            }
            Fault::SlowLink(_, ms) => self.set_latency(targets, victims[0], Some((ms, ms))),
            Fault::JitteryLink(_, least, most) => {
                self.set_latency(targets, victims[0], Some((least, most)))
            }
            Fault::LossyLink(_, ms) => {
                self.set_latency(targets, victims[0], Some((1, ms.max(1))));
            }
            Fault::MtuBlackHole(_) => cluster.black_holes.set(victims[0], true),
            Fault::SlowDisk(_, ms) => {
                cluster.with_disks(victims[0], |disk| disk.slow_down(Duration::from_millis(ms)));
            }
            Fault::HungDisk(_) => cluster.with_disks(victims[0], |disk| disk.set_stalled(true)),
            Fault::FailingDisk(_) => cluster.with_disks(victims[0], |disk| disk.fail(true)),
            Fault::ClockJump(_, ms) => cluster.set_clock(victims[0], ms),
            Fault::ClockAtStart(_, ms) => victims.extend(self.power_cycle(targets, victims[0], ms)),
            Fault::Join => victims = vec![Self::join(targets)],
            Fault::Drain(_) => {
                let order = DrainCommand { fault, node: victims[0], drain: true };
                targets.city.drain_commands.borrow_mut().push_back(order);
            }
            Fault::Wipe(_) => {
                cluster.lose(targets.sim, victims[0]);
                targets.city.emergencies.note_lost_disk();
                targets.city.lines.set_known(victims[0], false);
            }
            Fault::Blank(_) => {
                cluster.wipe_disks(targets.sim, victims[0]);
                targets.city.emergencies.note_lost_disk();
                targets.city.lines.set_known(victims[0], false);
            }
            Fault::Clone { is_cut_off, .. } => {
                victims.push(self.boot_clone(targets, fault, victims[0], is_cut_off));
            }
            Fault::RegionLoss(outage) => victims = self.fail_region(targets, outage),
        }
        let whom = names(victims.iter().copied());
        tracing::info!(
            target: "sim_cluster::fault",
            fault_index = fault,
            fault = ?what, nodes = whom, groups_led = ?led, detail = note,
            "fault begins"
        );
        let kind = what.kind();
        let led_now = led.len();
        let aimed = matches!(what.target_node(), Some(NodeSelector::Leader(_)));
        let at_ms = u64::try_from(now.as_millis()).ok();
        self.happened.insert(fault, FaultRecord { kind, at_ms, whom, led: led_now, aimed, note });
        if deposes_leaders(what) {
            let led: Vec<u16> = led.into_iter().collect();
            let clean = self.active.is_empty();
            targets.city.takeovers.borrow_mut().begin(now, fault, kind, &led, clean);
        }
        let until = now + lasts;
        let flapped = (true, now);
        if what != Fault::Join {
            self.active.push(ActiveFault { fault, began: now, until, what, victims, flapped });
        }
        self.apply_network_changes(targets, fault);
        Ok(())
    }

    /// Starts a copy of a machine, and returns its index.
    fn boot_clone(
        &mut self,
        targets: &mut FaultTargets<'_, '_>,
        fault: usize,
        original: usize,
        is_cut_off: bool,
    ) -> usize {
        let clone = targets.cluster.add_clone(targets.sim, original);
        if is_cut_off {
            let others = targets.cluster.surviving_machines().into_iter();
            self.links.cut(fault, others.flat_map(|it| [(clone, it), (it, clone)]).collect());
            self.connecting = Some((targets.now + CLONE_CUT_OFF, fault));
        }
        clone
    }

    /// Ends all other faults, and takes the region in use from its clients. Returns its machines.
    fn fail_region(&mut self, targets: &mut FaultTargets<'_, '_>, outage: Outage) -> Vec<usize> {
        while let Some(active) = self.active.pop() {
            self.end(targets, active);
        }
        // One of those faults may have replaced a lost machine just now.
        let machines = targets.cluster.surviving_machines();
        for index in &machines {
            match outage {
                Outage::Destroyed => targets.cluster.lose(targets.sim, *index),
                Outage::PowerCut => self.forgotten += targets.cluster.crash(targets.sim, *index, 0),
                Outage::Unreachable => targets.sim.partition(name(*index), CITY),
            }
        }
        targets.city.regions.outage.set(Some(outage));
        machines
    }

    /// Restarts all machines but one, which it returns. `victim` starts with a wrong clock.
    fn power_cycle(
        &mut self,
        targets: &mut FaultTargets<'_, '_>,
        victim: usize,
        offset_ms: i64,
    ) -> Option<usize> {
        let mut machines = targets.cluster.on();
        for index in &machines {
            self.forgotten += targets.cluster.crash(targets.sim, *index, 0);
        }
        targets.cluster.set_clock(victim, offset_ms);
        let off = machines.iter().rposition(|index| *index != victim).map(|at| machines.remove(at));
        self.restart(targets, &machines);
        off
    }

    fn join(targets: &mut FaultTargets<'_, '_>) -> usize {
        let index = targets.cluster.add(targets.sim);
        targets.city.lines.set_known(index, true);
        index
    }

    fn set_latency(&self, targets: &FaultTargets<'_, '_>, node: usize, ms: Option<(u64, u64)>) {
        let healthy = LATENCY;
        let (least, most) = ms.map_or(healthy, |(least, most)| {
            (Duration::from_millis(least), Duration::from_millis(most))
        });
        for other in (0..targets.cluster.size()).filter(|other| *other != node) {
            let a = name(node);
            let b = name(other);
            targets.sim.set_link_latency(a.as_str(), b.as_str(), least);
            targets.sim.set_link_max_message_latency(a.as_str(), b.as_str(), most);
        }
    }

    fn flap(&mut self, targets: &mut FaultTargets<'_, '_>, at: usize) {
        let now = targets.now;
        let ActiveFault {
            fault,
            what: Fault::Cut(shape @ CutShape::Flap(_)),
            ref victims,
            flapped,
            ..
        } = self.active[at]
        else {
            return;
        };
        if now < flapped.1 + FLAP_INTERVAL {
            return;
        }
        if flapped.0 {
            self.links.repair(fault);
        } else {
            self.links
                .cut(fault, links::pairs(shape, victims[0], &targets.cluster.surviving_machines()));
        }
        self.active[at].flapped = (!flapped.0, now);
        self.links.apply(targets.sim, targets.cluster.size());
    }

    fn end(&mut self, targets: &mut FaultTargets<'_, '_>, active: ActiveFault) {
        let ActiveFault { fault, what, victims, began, .. } = active;
        let cluster = targets.cluster;
        tracing::info!(
            target: "sim_cluster::fault", fault_index = fault, fault = ?what,
            "fault ends"
        );
        match what {
            Fault::Crash(..) | Fault::PowerLoss(_) | Fault::MajorityLoss(_) => {
                self.restart(targets, &victims);
            }
            Fault::Blank(_) => {
                self.restart(targets, &victims);
                targets.city.lines.set_known(victims[0], true);
            }
            Fault::Pause(_) | Fault::HungDisk(_) => {
                cluster.with_disks(victims[0], |disk| disk.set_stalled(false))
            }
            Fault::SlowLink(..) | Fault::JitteryLink(..) | Fault::LossyLink(..) => {
                self.set_latency(targets, victims[0], None);
            }
            Fault::MtuBlackHole(_) => cluster.black_holes.set(victims[0], false),
            Fault::SlowDisk(..) => {
                cluster.with_disks(victims[0], |disk| disk.slow_down(Duration::ZERO));
            }
            Fault::FailingDisk(_) => {
                let stopped = cluster.has_ended(targets.sim, victims[0]);
                cluster.with_disks(victims[0], |disk| disk.fail(false));
                self.check_failing(targets, victims[0], stopped, began);
                if stopped {
                    self.restart(targets, &victims);
                } else {
                    self.stopping.insert(victims[0], (fault, targets.now));
                }
                self.append_note(
                    fault,
                    if stopped { "it stopped itself" } else { "it did not stop" },
                );
            }
            Fault::ClockJump(..) => cluster.set_clock(victims[0], 0),
            Fault::ClockAtStart(..) => {
                cluster.set_clock(victims[0], 0);
                self.restart(targets, &victims);
            }
            Fault::Drain(_) => {
                let replicas = cluster.replicas();
                let groups = (1..=PARTITIONS).map(GroupId);
                let votes = groups.filter(|g| replicas.voters(*g).contains(&victims[0])).count();
                let drain_results = targets.city.drain_results.borrow().get(&fault).cloned();
                self.append_note(
                    fault,
                    &format!("{drain_results:?}, then voter in {votes} partitions"),
                );
                if cluster.surviving_machines().contains(&victims[0]) {
                    let order = DrainCommand { fault, node: victims[0], drain: false };
                    targets.city.drain_commands.borrow_mut().push_back(order);
                }
            }
            Fault::Wipe(_) => {
                let index = Self::join(targets);
                self.append_note(fault, &format!("replaced by {}", name(index)));
            }
            Fault::Clone { .. } => self.remove_clone(targets, fault, victims[1], began),
            Fault::RegionLoss(outage) => {
                let returns = outage != Outage::Destroyed;
                self.returning = returns.then_some((targets.now + RETURN_DELAY, victims));
                cluster.leave_region();
                self.equality.forget();
                targets.city.move_on();
            }
            Fault::Cut(_) | Fault::Join => {}
        }
        self.links.repair(fault);
        self.apply_network_changes(targets, fault);
    }

    fn restart(&mut self, targets: &mut FaultTargets<'_, '_>, victims: &[usize]) {
        for index in victims {
            if !targets.cluster.on().contains(index)
                || targets.cluster.has_ended(targets.sim, *index)
            {
                self.stopping.remove(index);
                targets.cluster.restart(targets.sim, *index);
                self.restarts += 1;
            }
        }
    }

    /// Restarts nodes that stopped themselves shortly after their failed disk was repaired. A node
    /// that stops later has another reason, and stays down.
    fn restart_late_stoppers(&mut self, targets: &mut FaultTargets<'_, '_>) {
        self.stopping.retain(|_, (_, repaired)| targets.now <= *repaired + watch::STOP_TIMEOUT);
        for (victim, (fault, _)) in self.stopping.clone() {
            if targets.cluster.has_ended(targets.sim, victim) {
                self.restart(targets, &[victim]);
                self.append_note(fault, "the node stopped itself after the disk was repaired");
            }
        }
    }

    fn append_note(&mut self, fault: usize, note: &str) {
        self.happened.entry(fault).and_modify(|happened| {
            let comma = if happened.note.is_empty() { "" } else { ", " };
            happened.note = format!("{}{comma}{note}", happened.note);
        });
    }

    /// Applies the changes of this fault to the network, and records the time.
    fn apply_network_changes(&mut self, targets: &mut FaultTargets<'_, '_>, fault: usize) {
        self.last_change = targets.now;
        targets.cluster.commands.set_fault_active(!self.active.is_empty());
        self.links.apply(targets.sim, targets.cluster.size());
        targets.city.service.borrow_mut().record_fault_change();
        targets.city.takeovers.borrow_mut().mark_disturbed(fault);
        *targets.city.split.borrow_mut() = self.split(targets);
    }

    /// Ends all faults, and restarts all machines that are not lost.
    fn heal(&mut self, targets: &mut FaultTargets<'_, '_>) {
        self.healed = true;
        tracing::info!(target: "sim_cluster::fault", "all faults end");
        self.next = self.plan.faults.len();
        for fault in self.waiting.clone() {
            self.skip(fault, "all faults ended before".into());
        }
        while let Some(active) = self.active.pop() {
            self.end(targets, active);
        }
        let kept = targets.cluster.surviving_machines();
        self.restart(targets, &kept);
        targets.city.close();
    }

    pub fn into_report(self) -> InjectionReport {
        InjectionReport {
            faults: self.happened.into_values().collect(),
            violations: self.equality.violations(),
            watched: self.progress.watched(),
            compared: self.equality.compared(),
            periods: self.periods,
            restarts: self.restarts,
            forgotten: self.forgotten,
        }
    }
}

/// Whether the nodes that a fault hits can no longer lead.
const fn deposes_leaders(what: Fault) -> bool {
    matches!(
        what,
        Fault::Crash(..)
            | Fault::PowerLoss(_)
            | Fault::MajorityLoss(_)
            | Fault::Pause(_)
            | Fault::Cut(
                CutShape::Isolate(_) | CutShape::Halves(_) | CutShape::Mute(_) | CutShape::Deaf(_)
            )
            | Fault::FailingDisk(_)
            | Fault::Wipe(_)
    )
}
