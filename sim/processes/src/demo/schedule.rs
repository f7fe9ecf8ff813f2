//! The demo's fixed schedule of faults. By default, one node is killed and restarted on the same
//! disk. Later one loses its disk for good, and a new node replaces it. With `--kills`, nodes are
//! killed one after the other, and the time until their partitions serve again is measured. With
//! `--kill-all`, all nodes are killed at once at the end.
//!
//! All times are wall time at any speed, because a restart does not get faster with the city.

use super::Failure;
use super::page::timeline::{FaultKind, Timeline};
use crate::nodes::injector::FaultInjector;
use crate::nodes::injector::crash::{Crash, CrashEvent, CrashOutcome};
use crate::nodes::takeover::Probes;
use crate::report::faults::{DiskLoss, FaultReport, Kill, KillAll, Kills, failover_times};
use crate::report::progress::Printer;
use crate::scheduler_delay::SchedulerDelay;
use proto::units::MonoMs;
use sim_harness::clients::client::Client;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::random::SeededRng;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// How long a killed node stays down by default.
pub(super) const DOWNTIME: Duration = Duration::from_secs(5);
/// The longest time that a node stays down with `--kills`.
const DOWNTIME_MAX_MS: f64 = 10_000.0;
/// After a restarted node is ready and all nodes see it, older requests may still be under way. The
/// ring counts as changing for this time.
const SETTLE_DELAY: Duration = Duration::from_secs(1);
/// How long a constant load runs before the first of many kills, and after the last action.
const WARM_UP: Duration = Duration::from_secs(8);
const COOL_DOWN: Duration = Duration::from_secs(3);
/// How long partitions may lack a replica after an action. If it takes longer, no further action
/// follows.
const REPLICATION_TIMEOUT_MS: u64 = 60_000;
/// Minimum number of nodes with which one can lose its disk. With fewer, the only other copy of a
/// partition would be no majority.
pub(super) const WIPE_NODES_MIN: usize = 3;

/// The planned faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PlannedFaults {
    /// Kill a node.
    pub(crate) kill: bool,
    /// Delete a node's disk.
    pub(crate) wipe: bool,
    /// Kill this many nodes one after the other, instead of the two actions above.
    pub(crate) kills: u32,
    /// Kill all nodes at once at the end.
    pub(crate) kill_all: bool,
}

impl PlannedFaults {
    /// Whether anything is done to the nodes.
    pub(super) fn is_any(self) -> bool {
        self != Self::default()
    }

    /// Whether each partition needs a registered rider. After a single kill, the riders of the city
    /// are enough, though a few partitions may have none.
    pub(super) const fn probes_all_partitions(self) -> bool {
        self.kills > 0 || self.kill_all
    }
}

/// Injects the planned faults, and reports their steps on stderr and on the page.
pub(super) struct ScheduleRunner<'a> {
    pub(super) injector: &'a FaultInjector,
    pub(super) client: &'a Client,
    pub(super) counters: &'a ClientCounters,
    pub(super) printer: &'a Printer,
    pub(super) timeline: &'a Timeline,
    /// `None` if no fault is planned.
    pub(super) probes: Option<&'a Probes>,
    /// From the first planned request to the last.
    pub(super) demand: Duration,
    pub(super) began: MonoMs,
    pub(super) rng: SeededRng,
    /// For the requests after a kill, so that they do not change which node is next.
    pub(super) request_rng: SeededRng,
}

impl ScheduleRunner<'_> {
    pub(super) async fn run(
        mut self,
        planned_faults: PlannedFaults,
    ) -> Result<FaultReport, Failure> {
        let mut faults = FaultReport::default();
        let Some(probes) = self.probes else { return Ok(faults) };
        if planned_faults.kills > 0 {
            self.kill_repeatedly(planned_faults.kills, probes, &mut faults).await?;
        }
        if planned_faults.kill {
            self.sleep_until(self.demand / if planned_faults.wipe { 3 } else { 2 }).await;
            faults.kill = Some(self.kill_one(DOWNTIME, probes).await?);
            self.injector.wait_for_full_membership(self.client).await;
            self.mark_stable().await;
        }
        if planned_faults.wipe {
            self.sleep_until(self.demand * 2 / 3).await;
            faults.undone = self.reason_to_stop("no disk was deleted").await;
            if faults.undone.is_none() {
                faults.disk = Some(self.wipe_one(probes).await?);
                self.mark_stable().await;
            }
        }
        if planned_faults.kill_all && faults.undone.is_none() {
            faults.all = Some(self.kill_all(probes).await?);
            self.mark_stable().await;
        }
        if planned_faults.kills > 0 {
            tokio::time::sleep(COOL_DOWN).await;
        }
        Ok(faults)
    }

    async fn sleep_until(&self, at: Duration) {
        let elapsed = Duration::from_millis(self.injector.clock.mono().since(self.began));
        tokio::time::sleep(at.saturating_sub(elapsed)).await;
    }

    async fn mark_stable(&self) {
        tokio::time::sleep(SETTLE_DELAY).await;
        self.counters.set_stable(true);
    }

    /// Returns a message if a partition stays under-replicated. A further fault could cost it its
    /// majority.
    async fn reason_to_stop(&self, effect: &str) -> Option<String> {
        let (lacking, _) = self.injector.wait_replicated(self.client, REPLICATION_TIMEOUT_MS).await;
        Some(format!("{effect}: partitions lacked replicas for a minute: {}", lacking.first()?))
    }

    /// Injects a crash. Also returns the time until every partition had all its replicas again, or
    /// `None` if that took too long.
    pub(super) async fn inject(
        &mut self,
        crash: Crash,
        probes: &Probes,
    ) -> Result<(CrashOutcome, Option<u64>), Failure> {
        let Self { injector, client, printer, timeline, .. } = *self;
        let name = |node_index: usize| injector.cluster().name(node_index);
        let report = |kind, node_index, text: &str| {
            printer.print_status(text);
            timeline.fault(kind, &name(node_index), text);
        };
        let victims: Vec<String> = crash.node_indexes().iter().copied().map(name).collect();
        let partitions = injector.partitions(client).await;
        let led: Vec<u16> = victims.iter().flat_map(|node| partitions.led_by(node)).collect();
        let loses_disk = matches!(crash, Crash::DiskLoss { .. });
        let unserved =
            AtomicUsize::new(probes.groups().iter().filter(|group| led.contains(group)).count());
        let on_event = |event| {
            let (kind, node_index, text) = match event {
                CrashEvent::Killed(index) if loses_disk => {
                    (FaultKind::DiskLost, index, "lost its disk".into())
                }
                CrashEvent::Killed(index) => (FaultKind::Killed, index, "was killed".into()),
                CrashEvent::Started(index) if loses_disk => {
                    (FaultKind::Replaced, index, format!("was started in place of {}", victims[0]))
                }
                CrashEvent::Started(index) => {
                    (FaultKind::Restarted, index, "is started again on its disk".into())
                }
                CrashEvent::Ready { node_index, after_ms } => {
                    (FaultKind::Ready, node_index, format!("is ready after {after_ms} ms"))
                }
                CrashEvent::Failover(first) => {
                    let leader =
                        victims.iter().find(|node| partitions.led_by(node).contains(&first.group));
                    timeline.failover(leader.map_or("", String::as_str), &first);
                    if let Some(gap_ms) = first.after_ms
                        && unserved.fetch_sub(1, Ordering::Relaxed) == 1
                    {
                        timeline.recovered(gap_ms);
                    }
                    return;
                }
            };
            report(kind, node_index, &format!("{} {text}", name(node_index)));
        };
        self.counters.set_stable(false);
        let rng = self.request_rng.fork();
        let mut outcome =
            Box::pin(injector.crash(&crash, &led, client, probes, rng, &on_event)).await?;
        if let Some(error) = outcome.not_ready.pop() {
            return Err(error.into());
        }
        let (lacking, _) = injector.wait_replicated(client, REPLICATION_TIMEOUT_MS).await;
        let after_ms = lacking.is_empty().then(|| injector.clock.mono().since(outcome.killed_at));
        if let (Some(ms), Some(last)) = (after_ms, crash.node_indexes().last()) {
            let text = format!("all partitions have all replicas again after {ms} ms");
            report(FaultKind::CaughtUp, *last, &text);
        }
        Ok((outcome, after_ms))
    }

    async fn kill_one(&mut self, downtime: Duration, probes: &Probes) -> Result<Kill, Failure> {
        let node_index = self.rng.below(self.injector.node_count());
        let (outcome, whole_after_ms) =
            self.inject(Crash::Restart { node_index, downtime }, probes).await?;
        let CrashOutcome { killed_at, started_at, ready_after_ms, failovers: led, .. } = outcome;
        let node = self.injector.cluster().name(node_index);
        let (at_ms, away_ms) = (killed_at.since(self.began), started_at.since(killed_at));
        Ok(Kill { node, at_ms, away_ms, ready_after_ms, whole_after_ms, led })
    }

    async fn wipe_one(&mut self, probes: &Probes) -> Result<DiskLoss, Failure> {
        let node_index = self.rng.below(self.injector.node_count());
        let node = self.injector.cluster().name(node_index);
        let (outcome, whole_after_ms) = self.inject(Crash::DiskLoss { node_index }, probes).await?;
        let CrashOutcome { killed_at, ready_after_ms, failovers: led, .. } = outcome;
        let successor = self.injector.cluster().name(node_index);
        let at_ms = killed_at.since(self.began);
        Ok(DiskLoss { node, successor, at_ms, ready_after_ms, whole_after_ms, led })
    }

    async fn kill_all(&mut self, probes: &Probes) -> Result<KillAll, Failure> {
        let node_indexes = (0..self.injector.node_count()).collect();
        let outage = Crash::Outage { node_indexes, downtime: Duration::ZERO };
        let (outcome, whole_after_ms) = self.inject(outage, probes).await?;
        let (serving_ms, never) = failover_times(&outcome.failovers);
        self.printer.print_status(&format!(
            "all partitions served {} ms after the last start",
            serving_ms.max
        ));
        let (at_ms, ready_after_ms) = (outcome.killed_at.since(self.began), outcome.ready_after_ms);
        Ok(KillAll { at_ms, ready_after_ms, serving_ms, never, whole_after_ms })
    }

    /// Kills nodes one after the other, each only when all partitions have all their replicas.
    async fn kill_repeatedly(
        &mut self,
        wanted: u32,
        probes: &Probes,
        faults: &mut FaultReport,
    ) -> Result<(), Failure> {
        tokio::time::sleep(WARM_UP).await;
        let stall = SchedulerDelay::watch(Arc::clone(&self.injector.clock));
        let (requested, late) = (self.counters.requested.get(), self.counters.late.get());
        let mut each = Vec::new();
        for done in 0..wanted {
            faults.undone = self.reason_to_stop(&format!("only {done} of {wanted} kills")).await;
            if faults.undone.is_some() {
                break;
            }
            let downtime = Duration::from_secs_f64(self.rng.between(0.0, DOWNTIME_MAX_MS) / 1000.0);
            let kill = self.kill_one(downtime, probes).await?;
            let (node, count, slowest) =
                (&kill.node, kill.led.len(), failover_times(&kill.led).0.max);
            self.printer.print_status(&format!(
                "{node} led {count} partitions; slowest failover {slowest} ms"
            ));
            each.push(kill);
        }
        let mut kills = Kills::of(wanted, each, stall.snapshot());
        kills.requested = self.counters.requested.get() - requested;
        kills.late = self.counters.late.get() - late;
        kills.late_calls = self.counters.late_calls();
        faults.kills = Some(kills);
        self.counters.set_stable(true);
        Ok(())
    }
}
