//! Executes the faults of both fault schedules. Faults that take nodes away occur one after the
//! other. The next one waits until every partition has all its replicas, and these have caught up.
//! Faults that only slow nodes down overlap with them. So a partition only lacks a majority if that
//! is the purpose of the fault.

mod clocks;
mod disks;
mod links;
mod nodes;

use super::fault::{Fault, FaultSchedule, Kind};
use super::fault_record::FaultRecord;
use super::locate::LocationProber;
use super::network::Network;
use crate::chaos::cpu_limit::SmallDisk;
use crate::demo::Failure;
use crate::nodes::injector::FaultInjector;
use crate::nodes::partitions::Partitions;
use crate::nodes::process::ClusterError;
use crate::nodes::takeover::Probes;
use crate::report::progress::Printer;
use parking_lot::Mutex;
use sim_harness::checker::liveness::availability::FaultPeriod;
use sim_harness::clients::client::Client;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::random::SeededRng;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// How long the load runs before the first fault.
const WARM_UP: Duration = Duration::from_secs(5);
/// How long partitions may lack a replica after a fault. The second limit is for faults after which
/// disks are copied.
const REPLICATION_TIMEOUT_MS: u64 = 60_000;
const REBUILD_TIMEOUT_MS: u64 = 180_000;
/// How long a node may take until it is ready.
const READY_TIMEOUT_MS: u64 = 30_000;
/// A run is stopped if this many faults in a row left partitions without a replica. More faults
/// would prove nothing.
const UNRECOVERED_FAULTS_MAX: usize = 3;
/// How often to check for nodes that ended by themselves, and the pause before they are restarted.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(200);
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// No node index.
const NO_NODE: usize = usize::MAX;

/// Injects the faults of a chaos run, and records their effects.
pub(super) struct FaultRunner<'a> {
    pub(super) injector: &'a FaultInjector,
    pub(super) client: &'a Client,
    pub(super) counters: &'a ClientCounters,
    pub(super) printer: &'a Printer,
    pub(super) probes: &'a Probes,
    pub(super) locator: &'a LocationProber,
    pub(super) network: &'a Network,
    pub(super) disk: Option<&'a SmallDisk>,
    pub(super) board: &'a RunState,
}

/// The current state of a run.
#[derive(Debug)]
pub(super) struct RunState {
    clock: Arc<dyn proto::units::Clock>,
    began: proto::units::MonoMs,
    ends_ms: u64,
    records: Mutex<Vec<FaultRecord>>,
    periods: Mutex<Vec<FaultPeriod>>,
    /// The kinds of the active faults.
    now: Mutex<Vec<Kind>>,
    /// Nodes that ended by themselves.
    unexpected_exits: Mutex<Vec<String>>,
    /// The node index whose node is allowed to end by itself.
    exit_allowed: AtomicUsize,
    /// The nodes with a damaged disk. They may end whenever they notice it, and are started again.
    damaged: Mutex<Vec<String>>,
    unrecovered: AtomicUsize,
}

impl RunState {
    /// Starts the clock of a run whose faults last for this long.
    pub(super) fn new(clock: Arc<dyn proto::units::Clock>, lasts: Duration) -> Self {
        let began = clock.mono();
        Self {
            clock,
            began,
            ends_ms: crate::demo::millis(lasts),
            records: Mutex::default(),
            periods: Mutex::default(),
            now: Mutex::default(),
            unexpected_exits: Mutex::default(),
            exit_allowed: AtomicUsize::new(NO_NODE),
            damaged: Mutex::default(),
            unrecovered: AtomicUsize::new(0),
        }
    }

    /// Returns the time since the run began, in milliseconds.
    pub(super) fn ms(&self) -> u64 {
        self.clock.mono().since(self.began)
    }

    /// Returns when the run began.
    pub(super) const fn began(&self) -> proto::units::MonoMs {
        self.began
    }

    /// Returns when faults stop, in milliseconds of the run.
    pub(super) const fn ends_ms(&self) -> u64 {
        self.ends_ms
    }

    /// Returns the number of faults that occurred.
    pub(super) fn faults(&self) -> usize {
        self.records.lock().iter().filter(|record| record.skipped.is_none()).count()
    }

    /// Returns the names of the active faults.
    pub(super) fn active_faults(&self) -> String {
        let now: Vec<&str> = self.now.lock().iter().map(|kind| kind.as_str()).collect();
        if now.is_empty() { "nothing".into() } else { now.join(" + ") }
    }

    /// Returns all faults so far.
    pub(super) fn records(&self) -> Vec<FaultRecord> {
        self.records.lock().clone()
    }

    /// Returns when faults were active, in milliseconds of the run. Each includes the time until
    /// all replicas had caught up.
    pub(super) fn times(&self) -> Vec<std::ops::RangeInclusive<u64>> {
        let records = self.records.lock();
        let done = records.iter().filter(|record| record.skipped.is_none());
        done.map(|record| record.at_ms..=record.healed_ms + record.whole_after_ms.unwrap_or(0))
            .collect()
    }

    /// Returns the faults for the liveness invariant. `began_ms` is the history's time at which the
    /// run began.
    pub(super) fn periods(&self, began_ms: u64) -> Vec<FaultPeriod> {
        let shift = |it: &FaultPeriod| FaultPeriod {
            period: began_ms + it.period.start..began_ms + it.period.end,
            ..it.clone()
        };
        self.periods.lock().iter().map(shift).collect()
    }

    /// Returns the nodes that ended by themselves.
    pub(super) fn unexpected_exits(&self) -> Vec<String> {
        self.unexpected_exits.lock().clone()
    }

    fn is_over(&self) -> bool {
        self.ms() >= self.ends_ms
    }

    /// Whether the run was stopped because the cluster did not recover.
    pub(super) fn cannot_recover(&self) -> bool {
        self.unrecovered.load(Ordering::Relaxed) >= UNRECOVERED_FAULTS_MAX
    }
}

impl FaultRunner<'_> {
    /// Executes faults of these kinds until the time is over and each kind has occurred. All faults
    /// have ended when this returns. Without kinds, it only waits.
    pub(super) async fn run(&self, kinds: &[Kind], seed: u64) -> Result<(), Failure> {
        let schedule = |beside, name| FaultSchedule::new(kinds, beside, SeededRng::of(seed, name));
        let both = async {
            tokio::time::sleep(WARM_UP).await;
            if kinds.is_empty() {
                let left_ms = self.board.ends_ms().saturating_sub(self.board.ms());
                tokio::time::sleep(Duration::from_millis(left_ms)).await;
            }
            tokio::try_join!(
                self.run_schedule(schedule(false, "chaos")),
                self.run_schedule(schedule(true, "chaos beside"))
            )?;
            // A degraded node returns some seconds after its fault.
            let wrong = self.all_ready().await;
            if let Some(last) = self.board.records.lock().last_mut() {
                last.wrong.extend(wrong);
            }
            Ok(())
        };
        tokio::select! {
            done = both => done,
            failed = self.restart_exited_nodes() => failed.map(|never| match never {}),
        }
    }

    async fn run_schedule(&self, mut schedule: FaultSchedule) -> Result<(), Failure> {
        let mut seen = schedule.has_drawn_all_kinds();
        while let Some(fault) = schedule.draw() {
            tokio::time::sleep(fault.after).await;
            if self.board.is_over() && seen || self.board.cannot_recover() {
                break;
            }
            seen = schedule.has_drawn_all_kinds();
            let kind = fault.kind;
            self.board.now.lock().push(kind);
            let record = self.inject_and_record(fault).await;
            let mut now = self.board.now.lock();
            if let Some(at) = now.iter().position(|other| *other == kind) {
                now.remove(at);
            }
            drop(now);
            let record = record?;
            self.print_record(&record);
            self.board.records.lock().push(record);
        }
        Ok(())
    }

    async fn inject_and_record(&self, fault: Fault) -> Result<FaultRecord, Failure> {
        let kind = fault.kind;
        let beside = fault.beside;
        // Other faults choose their victim, but only one node has a disk that can be filled.
        let partitions = match self.disk.filter(|_| kind == Kind::FullDisk && fault.at_leader) {
            Some(disk) => self.wait_until_leads(disk.node_index).await,
            None => self.injector.partitions(self.client).await,
        };
        let addresses = self.injector.addresses().all();
        let [requested, repeated, late] = self.request_totals(kind.loses_quorum());
        let mut record = FaultRecord {
            kind,
            nodes: Vec::new(),
            node_indexes: Vec::new(),
            what: String::new(),
            at_ms: self.board.ms(),
            healed_ms: 0,
            whole_after_ms: None,
            led: 0,
            takeover: Vec::new(),
            requested: 0,
            repeated: 0,
            late: 0,
            beside,
            wrong: Vec::new(),
            skipped: None,
        };
        if kind.loses_quorum() {
            self.counters.set_quorum_lost(true);
        }
        let done = self.inject(fault, &partitions, &mut record).await;
        if record.healed_ms == 0 {
            record.healed_ms = self.board.ms();
        }
        if done.is_ok() && record.skipped.is_none() && !beside {
            self.converge(&mut record).await;
        }
        if kind.loses_quorum() {
            self.counters.set_quorum_lost(false);
        }
        done?;
        let [requested_now, repeated_now, late_now] = self.request_totals(kind.loses_quorum());
        record.requested = requested_now - requested;
        record.repeated = repeated_now - repeated;
        record.late = late_now - late;
        if record.skipped.is_none() {
            self.board.periods.lock().push(fault_period(&record, &partitions, &addresses));
        }
        Ok(record)
    }

    async fn inject(
        &self,
        fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        match fault.kind {
            Kind::Kill | Kind::KillMajority | Kind::KillAll | Kind::Wipe => {
                self.crash(fault, partitions, record).await
            }
            Kind::Pause => {
                self.pause(fault, partitions, record).await;
                Ok(())
            }
            Kind::JoinDrain => self.join_drain(fault, partitions, record).await,
            Kind::FlipBit | Kind::SetBack => self.damage(fault, partitions, record).await,
            Kind::FullDisk => self.full_disk(fault, partitions, record).await,
            Kind::Starve => {
                self.throttle_cpu(fault, partitions, record).await;
                Ok(())
            }
            Kind::Slow => {
                self.inject_slow_links(fault, partitions, record).await;
                Ok(())
            }
            Kind::ClockJump | Kind::ClockAtStart => {
                self.wrong_clock(fault, partitions, record).await
            }
            Kind::GrayDelay => {
                self.delay(fault, partitions, record).await;
                Ok(())
            }
            Kind::Isolate
            | Kind::Split
            | Kind::OneWay
            | Kind::Bridge
            | Kind::Ring
            | Kind::Flap
            | Kind::GrayOneWay
            | Kind::GrayLink => {
                self.cut(fault, partitions, record).await;
                Ok(())
            }
        }
    }

    fn request_totals(&self, loses_quorum: bool) -> [u64; 3] {
        let ClientCounters { requested, retries, no_response, late, late_apart, .. } =
            self.counters;
        let late = if loses_quorum { late_apart } else { late };
        [requested.get(), retries.get() + no_response.get(), late.get()]
    }

    /// Waits until all replicas have caught up.
    async fn converge(&self, record: &mut FaultRecord) {
        let copied =
            matches!(record.kind, Kind::Wipe | Kind::JoinDrain | Kind::FlipBit | Kind::SetBack);
        let within_ms = if copied { REBUILD_TIMEOUT_MS } else { REPLICATION_TIMEOUT_MS };
        let (lacking, _) = self.injector.wait_replicated(self.client, within_ms).await;
        match lacking.first() {
            None => {
                record.whole_after_ms = Some(self.board.ms().saturating_sub(record.healed_ms));
                self.board.unrecovered.store(0, Ordering::Relaxed);
            }
            Some(first) => {
                let s = within_ms / 1000;
                let more = lacking.len();
                record
                    .wrong
                    .push(format!("{more} partitions lacked replicas {s} s after it: {first}"));
                self.board.unrecovered.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Chooses the node index that a fault hits: the one that leads the most partitions, or a
    /// random one.
    fn choose_victim(&self, partitions: &Partitions, fault: &mut Fault) -> usize {
        let node_indexes = 0..self.injector.node_count();
        let cluster = self.injector.cluster();
        let any = fault.rng.below(node_indexes.end);
        if !fault.at_leader {
            return any;
        }
        node_indexes
            .max_by_key(|node_index| partitions.led_by(&cluster.name(*node_index)).len())
            .unwrap_or(any)
    }

    /// Records the nodes that a fault hits. Returns the partitions that they led.
    fn record_victims(
        &self,
        node_indexes: &[usize],
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Vec<u16> {
        let cluster = self.injector.cluster();
        record.node_indexes = node_indexes.to_vec();
        record.nodes = node_indexes.iter().map(|node_index| cluster.name(*node_index)).collect();
        let mut led: Vec<u16> =
            record.nodes.iter().flat_map(|node| partitions.led_by(node)).collect();
        led.sort_unstable();
        record.led = led.len();
        led
    }

    fn others(&self, than: &[usize]) -> Vec<usize> {
        (0..self.injector.node_count()).filter(|node_index| !than.contains(node_index)).collect()
    }

    fn print_record(&self, record: &FaultRecord) {
        let FaultRecord { kind, nodes, what, at_ms, led, .. } = record;
        let s = |ms: u64| ms as f64 / 1000.0;
        if let Some(why) = &record.skipped {
            return self
                .printer
                .print_status(&format!("{:7.1} s {kind}: skipped, {why}", s(*at_ms)));
        }
        let slowest = record.slowest_ms();
        let takeover = slowest.map(|ms| format!(", led {led}, slowest takeover {ms} ms"));
        let whole = record.whole_after_ms.map(|ms| format!(", caught up {ms} ms later"));
        let late = if record.late > 0 { format!(", LATE {}", record.late) } else { String::new() };
        let wrong: String = record.wrong.iter().map(|wrong| format!(", WRONG: {wrong}")).collect();
        self.printer.print_status(&format!(
            "{:7.1} s {kind} {} {what}: {:.1} s{}{}{late}{wrong}",
            s(*at_ms),
            nodes.join(" "),
            s(record.healed_ms.saturating_sub(*at_ms)),
            takeover.unwrap_or_default(),
            whole.unwrap_or_default(),
        ));
    }

    /// Records and restarts nodes that ended by themselves.
    async fn restart_exited_nodes(&self) -> Result<!, Failure> {
        loop {
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
            let ended = self.injector.cluster().reap();
            let mut again = Vec::new();
            for (name, status) in ended {
                let node_indexes = 0..self.injector.node_count();
                let node_index = node_indexes
                    .into_iter()
                    .find(|node_index| self.injector.cluster().name(*node_index) == name);
                if node_index.is_some_and(|node_index| {
                    node_index == self.board.exit_allowed.load(Ordering::Relaxed)
                }) {
                    continue;
                }
                let at_s = self.board.ms() as f64 / 1000.0;
                let unexpected_exits =
                    format!("{name} exited unexpectedly ({status}) at {at_s:.1} s");
                self.printer.print_status(&unexpected_exits);
                if !self.board.damaged.lock().contains(&name) {
                    self.board.unexpected_exits.lock().push(unexpected_exits);
                }
                again.extend(node_index);
            }
            if !again.is_empty() {
                tokio::time::sleep(RESTART_DELAY).await;
            }
            for node_index in again {
                let spawned: Result<(), ClusterError> = self.injector.cluster().spawn(node_index);
                spawned?;
            }
        }
    }
}

/// Describes a fault for the liveness invariant. Partitions and addresses are those from before it.
fn fault_period(
    record: &FaultRecord,
    partitions: &Partitions,
    addresses: &[SocketAddr],
) -> FaultPeriod {
    let FaultRecord { kind, nodes, node_indexes, what, .. } = record;
    let is_majority = |reached: usize| 2 * reached > addresses.len();
    let stay_healthy = record.beside
        || matches!(kind, Kind::GrayLink | Kind::JoinDrain | Kind::ClockJump)
        || *kind == Kind::Bridge && is_majority(nodes.len() + 1)
        || *kind == Kind::Ring && is_majority(3);
    // Restarted nodes are no majority until they have opened their stores.
    let starting_ms = record.whole_after_ms.filter(|_| kind.loses_quorum()).unwrap_or(0);
    FaultPeriod {
        period: record.at_ms..record.healed_ms + starting_ms,
        what: format!("{kind} {} {what}", nodes.join(" ")),
        unhealthy: node_indexes
            .iter()
            .filter(|_| !stay_healthy)
            .map(|index| addresses[*index])
            .collect(),
        has_majority: stay_healthy
            || !kind.loses_quorum() && partitions.have_majority_without(nodes),
    }
}
