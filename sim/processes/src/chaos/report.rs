//! The results of a run, as values. These are the JSON, and the source of the page (`html`) and the
//! table.

pub(super) mod html;
pub(super) mod table;
mod timeline;

use super::fault::Kind;
use super::fault_record::{FaultRecord, FaultStats};
use super::invariants::Violation;
use super::locate::{LocationStats, Probe};
use super::notifications::{DeliveryLog, NotificationStats};
use crate::chaos::counter_series::SecondStats;
use crate::chaos::invariants;
use crate::machine::Machine;
use crate::report::Report;
use crate::stats::Distribution;
use serde::Serialize;
use sim_harness::checker::liveness::arrivals::ArrivalStats;
use sim_harness::checker::liveness::availability::Availability;
use sim_harness::clients::counters::ClientCounters;
use std::collections::BTreeMap;

/// The settings of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Setup {
    /// The command that repeats the run.
    pub command: String,
    pub machine: Machine,
    /// `release`, or `debug` for a build with few optimisations.
    pub build: &'static str,
    /// How links were cut.
    pub net: &'static str,
    /// Number of node processes.
    pub nodes: usize,
    /// Number of partitions.
    pub partitions: u16,
    /// Wanted number of requests a second.
    pub rate: f64,
    /// The seed of all random choices.
    pub seed: u64,
    /// Duration of the faults, in minutes.
    pub minutes: f64,
    /// The chosen kinds of faults.
    pub kinds: Vec<Kind>,
    /// The kinds that are not permitted here.
    pub left_out: Vec<Kind>,
    /// The seeded bug.
    pub seeded: Option<String>,
}

/// The overall result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    /// No invariant was violated, and the run is valid.
    Green,
    /// An invariant was violated.
    Red,
    /// No invariant was violated, but too little was tested.
    Invalid,
}

impl Verdict {
    /// The name for reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Green => "GREEN",
            Self::Red => "RED",
            Self::Invalid => "INVALID",
        }
    }
}

/// The figures of the whole run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RunStats {
    /// From the first request to the end of the last fault, in seconds.
    pub wall_s: f64,
    /// Number of faults.
    pub faults: usize,
    /// How many of all riders got an offer in time.
    pub arrivals: ArrivalStats,
    /// The bookings to which the liveness invariant for faults applied.
    pub availability: Availability,
    /// Requests begun.
    pub requested: u64,
    /// Requests that got a final response.
    pub settled: u64,
    /// Requests with a final response each second, during the faults.
    pub settled_per_s: f64,
    /// Requests without a final response after eight tries or five seconds. Leaves out those that
    /// overlap with a time without a majority.
    pub late: u64,
    /// Share of the other requests, in percent.
    pub success_pct: f64,
    /// Requests that overlap with a time without a majority.
    pub requested_apart: u64,
    /// Late requests among these.
    pub late_apart: u64,
    /// Share of the seconds without a late request, in percent. Leaves out times without a
    /// majority.
    pub available_pct: f64,
    /// Time from SIGKILL to the first acknowledged write, over all partitions that the killed nodes
    /// led.
    pub takeover_ms: Distribution,
    /// Takeover times after paused and isolated nodes.
    pub takeover_other_ms: Distribution,
    /// After many nodes were killed at once: from the last restart to the first acknowledged write,
    /// over all partitions.
    pub restart_ms: Distribution,
    /// Time from the end of a fault until all replicas had caught up. Leaves out faults after which
    /// a disk is copied.
    pub whole_ms: Distribution,
    /// How much too late ready tasks ran on this machine.
    pub stall_ms: Distribution,
    /// How locations were served during the whole run.
    pub located: LocationStats,
    /// How locations were served during cuts.
    pub located_in_cuts: LocationStats,
    /// The pushes and SMS.
    pub notifications: NotificationStats,
    /// Time from an event to the first request for its push or SMS, in milliseconds.
    pub notification_after_ms: Distribution,
    /// If no invariant is violated: an upper bound for the probability that one fault violates an
    /// invariant, in percent, at 95 % confidence (rule of three).
    pub bound_pct: f64,
}

/// The results of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ChaosReport {
    /// The overall result.
    pub verdict: Verdict,
    /// Why an invariant is violated, or why the run is invalid.
    pub why: Vec<String>,
    /// The settings of the run.
    pub setup: Setup,
    /// The figures of the whole run.
    pub figures: RunStats,
    /// The figures of each kind of fault.
    pub by_kind: BTreeMap<Kind, FaultStats>,
    pub violations: Vec<Violation>,
    /// The first late requests, with all their tries.
    pub late_calls: Vec<String>,
    pub faults: Vec<FaultRecord>,
    /// The readings of each second.
    pub seconds: Vec<SecondStats>,
    /// The report of the riders and drivers.
    pub city: Report,
}

/// Everything that a report is computed from.
pub(super) struct ChaosReportInputs<'a> {
    pub(super) setup: Setup,
    pub(super) records: Vec<FaultRecord>,
    pub(super) seconds: Vec<SecondStats>,
    pub(super) looks: Vec<Probe>,
    pub(super) stall_ms: Distribution,
    /// When the last fault had ended, in milliseconds of the run.
    pub(super) ended_ms: u64,
    /// Requests begun until then, and those with a final response.
    pub(super) requested: u64,
    pub(super) settled: u64,
    pub(super) counters: &'a ClientCounters,
    pub(super) unexpected_exits: Vec<String>,
    pub(super) panics: Vec<String>,
    pub(super) unrecovered: bool,
    pub(super) arrivals: ArrivalStats,
    pub(super) availability: Availability,
    /// Violations that the run has found by itself.
    pub(super) found: Vec<Violation>,
    /// What the services for push and SMS have delivered.
    pub(super) journal: DeliveryLog,
    /// Time from events to the requests for their notifications.
    pub(super) notification_after_ms: Distribution,
    pub(super) city: Report,
}

impl ChaosReport {
    /// Computes the figures and the verdict.
    pub(super) fn of(sources: ChaosReportInputs<'_>) -> Self {
        let ChaosReportInputs { setup, records, seconds, looks, counters, city, .. } = sources;
        let done = || records.iter().filter(|record| record.skipped.is_none());
        let mut by_kind: BTreeMap<Kind, FaultStats> = BTreeMap::new();
        for kind in &setup.kinds {
            by_kind.insert(*kind, FaultStats::of(done().filter(|one| one.kind == *kind)));
        }
        let mut violations: Vec<Violation> = Vec::new();
        let checked = city.violations.iter();
        violations.extend(checked.map(|one| Violation::new(one.invariant(), one.to_string())));
        violations
            .extend(city.harm.problems().into_iter().map(|what| Violation::new("converges", what)));
        if city.ended.stuck_riders > 0 {
            let what = format!("{} riders still waited at the end", city.ended.stuck_riders);
            violations.push(Violation::new("not ended", what));
        }
        violations.extend(sources.found);
        violations.extend(invariants::check_recovery(&records));
        violations.extend(invariants::check_responses(&counters.outcomes()));
        violations.extend(invariants::check_no_duplicate_notifications(&sources.journal));
        violations.extend(invariants::check_locations(&records, &looks, setup.nodes));
        violations.extend(
            sources.unexpected_exits.into_iter().map(|what| Violation::new("stands", what)),
        );
        violations.extend(sources.panics.into_iter().map(|what| Violation::new("no panic", what)));
        let mut void = invariants::invalid_run_reasons(
            &setup.kinds,
            &by_kind,
            sources.requested,
            sources.settled,
            sources.unrecovered,
        );
        void.extend(city.void.clone());
        // Faults leave few bookings for the limit of 4 s, but that of 15 s applies during them.
        let checked = if setup.kinds.is_empty() {
            city.liveness.map_or(0, |liveness| liveness.checked)
        } else {
            sources.availability.in_time + sources.availability.late
        };
        if checked == 0 {
            void.push("no booking was checked for a timely offer".into());
        }
        let notifications = sources.journal.figures;
        if notifications.pushes == 0 || notifications.sms == 0 {
            void.push("no push or no SMS was delivered".into());
        }
        let (verdict, why) = match (violations.len(), void.is_empty()) {
            (0, true) => (Verdict::Green, Vec::new()),
            (0, false) => (Verdict::Invalid, void),
            (n, _) => (Verdict::Red, [vec![format!("{n} violations")], void].concat()),
        };
        let spread = |kinds: &[Kind]| takeovers(done(), kinds);
        let apart = counters.requested_apart.get().min(sources.requested);
        let late = counters.late.get();
        let faults = done().count();
        let wall_s = sources.ended_ms as f64 / 1000.0;
        let whole = done().filter(|one| !matches!(one.kind, Kind::Wipe | Kind::JoinDrain));
        let whole = whole.filter_map(|one| Some(one.whole_after_ms? as f64)).collect();
        let figures = RunStats {
            wall_s,
            faults,
            arrivals: sources.arrivals,
            availability: sources.availability,
            requested: sources.requested,
            settled: sources.settled,
            settled_per_s: sources.settled as f64 / wall_s.max(1.0),
            late,
            success_pct: 100.0 - percent(late, sources.requested - apart),
            requested_apart: apart,
            late_apart: counters.late_apart.get(),
            available_pct: available_pct(&seconds),
            takeover_ms: spread(&[Kind::Kill]),
            takeover_other_ms: spread(&[Kind::Pause, Kind::Isolate]),
            restart_ms: spread(&[Kind::KillMajority, Kind::KillAll]),
            whole_ms: Distribution::of(whole),
            stall_ms: sources.stall_ms,
            located: LocationStats::of(looks.iter()),
            located_in_cuts: invariants::served_in_cuts(&records, &looks),
            notifications,
            notification_after_ms: sources.notification_after_ms,
            bound_pct: 300.0 / faults.max(1) as f64,
        };
        let late_calls = counters.late_calls();
        Self {
            verdict,
            why,
            setup,
            figures,
            by_kind,
            violations,
            late_calls,
            faults: records,
            seconds,
            city,
        }
    }
}

/// The takeover times of these kinds.
fn takeovers<'a>(records: impl Iterator<Item = &'a FaultRecord>, kinds: &[Kind]) -> Distribution {
    let of_kinds = records.filter(|record| kinds.contains(&record.kind));
    let times = of_kinds.flat_map(|record| &record.takeover);
    Distribution::of(times.filter_map(|first| Some(first.after_ms? as f64)).collect())
}

fn percent(part: u64, of: u64) -> f64 {
    part as f64 * 100.0 / of.max(1) as f64
}

fn available_pct(seconds: &[SecondStats]) -> f64 {
    let checked = seconds.iter().filter(|second| !second.apart);
    let mut all = 0;
    let mut good = 0;
    for second in checked {
        all += 1;
        good += u64::from(second.late == 0);
    }
    percent(good, all)
}
