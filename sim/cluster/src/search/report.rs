//! Figures of many runs: faults, completed work, and violations.

use super::coverage::CoverageReport;
use super::new_table;
use crate::invariants::covered::{self, Checks};
use crate::invariants::progress::Watched;
use crate::invariants::recovered::{self, Served};
use crate::plan::fault::Kind;
use crate::run::{Outcome, replay};
use crate::world::actor_panics::PanicCounts;
use serde::Serialize;
use sim_harness::checker::liveness::Coverage;
use sim_harness::checker::liveness::availability::Availability;
use sim_harness::payments::WaitingBillStats;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// How many seeds with violations are printed in detail.
const SEEDS_SHOWN_MAX: usize = 5;
/// How many violations of one seed are printed.
const VIOLATIONS_SHOWN_MAX: usize = 4;
/// With fewer runs or faults, the rule of three gives no useful bound.
const BOUND_SAMPLES_MIN: usize = 10;

/// The distribution of durations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Percentiles {
    /// Number of values.
    pub count: usize,
    /// Median, in milliseconds.
    pub p50_ms: u64,
    /// 99th percentile, in milliseconds.
    pub p99_ms: u64,
    /// Maximum, in milliseconds.
    pub max_ms: u64,
}

impl Percentiles {
    fn of(mut all: Vec<u64>) -> Self {
        all.sort_unstable();
        let at = |percent: usize| all.get((all.len() * percent).div_ceil(100).max(1) - 1).copied();
        Self {
            count: all.len(),
            p50_ms: at(50).unwrap_or(0),
            p99_ms: at(99).unwrap_or(0),
            max_ms: all.last().copied().unwrap_or(0),
        }
    }
}

/// Figures of one kind of fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct FaultStats {
    /// How often it happened.
    pub happened: usize,
    /// How often it was skipped, because the state that it waited for did not occur.
    pub skipped: usize,
    /// How often it hit a leader.
    pub hit_leader: usize,
    /// Duration of takeovers after it that no other fault disturbed.
    pub takeover: Percentiles,
}

/// Figures of a search.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SearchReport {
    /// Number of runs.
    pub seeds: usize,
    /// Invalid runs by seed, with the reasons.
    pub invalid: BTreeMap<u64, Vec<String>>,
    /// Runs in which an invariant was violated, by seed, with the evidence.
    pub violations: BTreeMap<u64, Vec<String>>,
    /// How often each invariant was violated.
    pub invariants: BTreeMap<String, usize>,
    /// Simulated time, in seconds.
    pub simulated_s: u64,
    /// Time of one core, in seconds.
    pub wall_s: u64,
    /// Number of runs by number of initial nodes.
    pub initial_nodes: BTreeMap<usize, usize>,
    pub faults: BTreeMap<Kind, FaultStats>,
    /// Total number of faults.
    pub happened: usize,
    /// Injected panics by actor kind. They are not part of `happened`.
    pub actor_panics: BTreeMap<String, PanicCounts>,
    /// Hidden outcomes by the name of the command. They are not part of `happened` either.
    pub unknown_outcomes: BTreeMap<String, u64>,
    /// The unfinished work whose progress was checked, by kind.
    pub watched: BTreeMap<String, Watched>,
    /// Kinds that never hit a leader.
    pub uncovered: Vec<Kind>,
    /// Number of machine restarts.
    pub restarts: usize,
    /// Unsynced writes that crashes lost.
    pub forgotten: usize,
    /// Number of requests that succeeded.
    pub ok: u64,
    /// Number of requests that were finally refused.
    pub rejected: u64,
    /// Number of retries.
    pub retry: u64,
    /// Number of requests that never got a final response.
    pub unsettled: u64,
    pub bookings: usize,
    /// Number of bookings that ended in a ride.
    pub carried: usize,
    /// Bookings that the liveness invariant covered.
    pub liveness: Coverage,
    /// How many bookings got an offer in time.
    pub availability: Availability,
    /// What operators have checked.
    pub checks: Checks,
    pub waiting_bills: WaitingBillStats,
    /// How often two replicas were compared.
    pub compared: u64,
    /// Duration of takeovers that no other fault disturbed, over all kinds.
    pub takeover: Percentiles,
    /// Duration of the other takeovers.
    pub disturbed: Percentiles,
    /// The riders who arrived after the last fault of a rush hour.
    pub served: Served,
    /// What is wrong with the search as a whole, and not with one of its runs.
    pub failures: Vec<String>,
    pub coverage: CoverageReport,
    /// Time from the end of all faults to rest.
    pub rest: Percentiles,
    /// If no invariant was violated: an upper bound for the share of faults that violate one, at 95
    /// % confidence (the rule of three). `None` if one was, or with too few faults.
    pub bound_per_fault: Option<f64>,
    /// The same bound for seeds.
    pub bound_per_seed: Option<f64>,
}

impl SearchReport {
    /// Computes the figures of these runs.
    pub fn of(outcomes: &[Outcome]) -> Self {
        let mut figures = Self::default();
        let mut faults = Vec::new();
        let mut clean = Vec::new();
        let mut disturbed = Vec::new();
        let mut rest = Vec::new();
        let mut by_kind: BTreeMap<Kind, Vec<u64>> = BTreeMap::new();
        for outcome in outcomes {
            figures.add(outcome);
            faults.extend(outcome.faults.iter().cloned());
            rest.extend(outcome.rested_ms);
            for takeover in &outcome.takeovers {
                if takeover.clean {
                    clean.push(takeover.took_ms);
                    by_kind.entry(takeover.kind).or_default().push(takeover.took_ms);
                } else {
                    disturbed.push(takeover.took_ms);
                }
            }
        }
        for (kind, took) in by_kind {
            figures.faults.entry(kind).or_default().takeover = Percentiles::of(took);
        }
        let rush_hours: Vec<_> = outcomes.iter().filter_map(|it| it.recovery.as_ref()).collect();
        figures.served = Served::total(&rush_hours);
        figures.failures.extend(recovered::check_search(&rush_hours).map(|it| it.to_string()));
        figures.failures.extend(covered::check_search(figures.invalid.len(), figures.seeds));
        figures.coverage = CoverageReport::of(outcomes);
        figures.uncovered = covered::uncovered(&faults);
        (figures.takeover, figures.disturbed) =
            (Percentiles::of(clean), Percentiles::of(disturbed));
        figures.rest = Percentiles::of(rest);
        figures.simulated_s /= 1_000;
        figures.wall_s /= 1_000;
        #[expect(clippy::cast_precision_loss, reason = "a probability of six digits")]
        let bound = |n: usize| (n >= BOUND_SAMPLES_MIN).then(|| 3.0 / n as f64);
        if figures.violations.is_empty() {
            figures.bound_per_fault = bound(figures.happened);
            figures.bound_per_seed = bound(figures.seeds - figures.invalid.len());
        }
        figures
    }

    fn add(&mut self, outcome: &Outcome) {
        let Outcome { seed, done, .. } = outcome;
        self.seeds += 1;
        *self.initial_nodes.entry(outcome.initial_nodes).or_default() += 1;
        if outcome.is_bad() {
            let violations = outcome.violations.iter().map(ToString::to_string).collect();
            self.violations.insert(*seed, violations);
            for violations in &outcome.violations {
                *self.invariants.entry(violations.invariant.clone()).or_default() += 1;
            }
        } else if !outcome.invalid.is_empty() {
            self.invalid.insert(*seed, outcome.invalid.clone());
        }
        for fault in &outcome.faults {
            let of = self.faults.entry(fault.kind).or_default();
            let happened = usize::from(fault.at_ms.is_some());
            of.happened += happened;
            of.skipped += 1 - happened;
            of.hit_leader += usize::from(fault.led > 0);
            self.happened += happened;
        }
        for (kind, counts) in &outcome.actor_panics {
            let total = self.actor_panics.entry(kind.clone()).or_default();
            total.before_message += counts.before_message;
            total.after_commit += counts.after_commit;
        }
        for (command, count) in &outcome.unknown_outcomes {
            *self.unknown_outcomes.entry(command.clone()).or_default() += count;
        }
        for (kind, watched) in &outcome.watched {
            let total = self.watched.entry(kind.clone()).or_default();
            total.count += watched.count;
            total.longest_ms = total.longest_ms.max(watched.longest_ms);
        }
        self.simulated_s += outcome.took_ms;
        self.wall_s += outcome.wall_ms;
        self.restarts += outcome.restarts;
        self.forgotten += outcome.forgotten;
        self.ok += done.ok;
        self.rejected += done.rejected;
        self.retry += done.retry;
        self.unsettled += done.unsettled;
        self.bookings += done.bookings;
        self.carried += done.carried;
        self.liveness += done.liveness;
        self.availability += outcome.availability;
        self.checks += done.checks;
        self.waiting_bills += done.waiting_bills;
        self.compared += outcome.compared;
    }

    /// Returns the table as text, with the first violations and the commands that replay them.
    pub fn table(&self, flags: &str) -> String {
        let mut table = new_table();
        for [name, value] in self.fault_rows().into_iter().chain(self.result_rows()) {
            table.add_row([name, value]);
        }
        let mut text = format!("{table}\n");
        for (seed, violations) in self.violations.iter().take(SEEDS_SHOWN_MAX) {
            let again = replay(*seed);
            let _infallible = writeln!(text, "\nseed {seed}, replay with: {again}{flags}");
            for what in violations.iter().take(VIOLATIONS_SHOWN_MAX) {
                let _infallible = writeln!(text, "  {what}");
            }
            if violations.len() > VIOLATIONS_SHOWN_MAX {
                let _infallible =
                    writeln!(text, "  ... and {} more", violations.len() - VIOLATIONS_SHOWN_MAX);
            }
        }
        if self.violations.len() > SEEDS_SHOWN_MAX {
            let rest: Vec<String> =
                self.violations.keys().skip(SEEDS_SHOWN_MAX).map(u64::to_string).collect();
            let _infallible = writeln!(text, "\nalso violated in seeds {}", rest.join(" "));
        }
        for (seed, why) in &self.invalid {
            let _infallible = writeln!(text, "seed {seed} is invalid: {}", why.join("; "));
        }
        text
    }

    fn fault_rows(&self) -> Vec<[String; 2]> {
        let mut rows = Vec::new();
        let mut row = |name: &str, value: String| rows.push([name.to_owned(), value]);
        let sizes: Vec<String> = self
            .initial_nodes
            .iter()
            .map(|(nodes, runs)| format!("{runs} of {nodes} nodes"))
            .collect();
        row(
            "seeds",
            format!("{} ({}), {} invalid", self.seeds, sizes.join(", "), self.invalid.len()),
        );
        row("time", format!("{} s simulated, {} s of one core", self.simulated_s, self.wall_s));
        row(
            "faults",
            format!(
                "{}, {} restarts, {} unsynced writes lost",
                self.happened, self.restarts, self.forgotten
            ),
        );
        for (kind, of) in &self.faults {
            let FaultStats { happened, skipped, hit_leader, takeover } = of;
            let took = if takeover.count == 0 {
                String::new()
            } else {
                format!("; takeovers {}", text(*takeover))
            };
            let value =
                format!("{happened}, hit a leader {hit_leader} times, {skipped} skipped{took}");
            row(&format!("  {kind}"), value);
        }
        if !self.uncovered.is_empty() {
            let kinds: Vec<String> = self.uncovered.iter().map(ToString::to_string).collect();
            row("never hit a leader", kinds.join(", "));
        }
        for (kind, PanicCounts { before_message, after_commit }) in &self.actor_panics {
            let value = format!("{before_message} before a message, {after_commit} after a commit");
            row(&format!("panics of {kind} actors"), value);
        }
        if !self.unknown_outcomes.is_empty() {
            let counts = self.unknown_outcomes.iter().map(|(command, n)| format!("{n} {command}"));
            row("unknown outcomes", counts.collect::<Vec<_>>().join(", "));
        }
        rows
    }

    fn result_rows(&self) -> Vec<[String; 2]> {
        let mut rows = Vec::new();
        let mut row = |name: &str, value: String| rows.push([name.to_owned(), value]);
        row(
            "requests",
            format!(
                "{} ok, {} rejected; {} retries; {} without a final response",
                self.ok, self.rejected, self.retry, self.unsettled
            ),
        );
        row("bookings", format!("{}, {} completed", self.bookings, self.carried));
        if self.availability != Availability::default() {
            for [name, value] in self.availability.rows() {
                row(&name, value);
            }
        }
        if self.liveness != Coverage::default() {
            let [name, value] = self.liveness.row();
            row(&name, value);
        }
        for (kind, Watched { count, longest_ms }) in &self.watched {
            row(&format!("progress of {kind}"), format!("{count} watched, max {longest_ms} ms"));
        }
        if self.waiting_bills != WaitingBillStats::default() {
            let [name, value] = self.waiting_bills.row();
            row(&name, value);
        }
        if self.checks != Checks::default() {
            let Checks { listed, parked, ratings, slopes, avoided } = self.checks;
            let value = format!(
                "{listed} entries of lists, {parked} views of parked cars, {ratings} ratings, \
                 {slopes} lines of surge, {avoided} offers past an avoided driver"
            );
            row("operators checked", value);
        }
        if let Served { riders: riders @ 1.., after_faults, in_control } = self.served {
            let value =
                format!("{after_faults} of {riders} riders; at most {in_control} without faults");
            row("served after the last fault", value);
        }
        row("replicas compared", format!("{} times", self.compared));
        row("takeover, undisturbed", text(self.takeover));
        row("takeover, with other faults or without a majority", text(self.disturbed));
        row("time to rest after the last fault", text(self.rest));
        for (invariant, count) in &self.invariants {
            row(&format!("VIOLATED {invariant}"), format!("{count} times"));
        }
        for failure in &self.failures {
            row("FAILED", failure.clone());
        }
        let verdict = match (self.bound_per_fault, self.bound_per_seed) {
            _ if !self.failures.is_empty() => "the search as a whole has failed".into(),
            (Some(fault), Some(seed)) => format!(
                "no violation: at 95 % confidence fewer than {:.3} % of faults, {:.2} % of such runs, cause one",
                fault * 100.0,
                seed * 100.0
            ),
            _ if !self.violations.is_empty() => {
                format!("violations in {} of {} runs", self.violations.len(), self.seeds)
            }
            _ if self.seeds > self.invalid.len() => {
                "no violation, but too few runs for a bound".into()
            }
            _ => "no valid run".into(),
        };
        row("verdict", verdict);
        rows
    }
}

fn text(spread: Percentiles) -> String {
    let Percentiles { count, p50_ms, p99_ms, max_ms } = spread;
    format!("{count}: p50 {p50_ms} ms, p99 {p99_ms} ms, max {max_ms} ms")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::Violation;

    #[test]
    fn a_bound_is_stated_only_where_nothing_was_found() {
        let good = Outcome { seed: 1, ..Outcome::default() };
        let bad =
            Outcome { seed: 2, violations: vec![Violation::new("x", "y")], ..Outcome::default() };
        let figures = SearchReport::of(&vec![good.clone(); 300]);
        assert_eq!(figures.bound_per_seed, Some(0.01));
        let figures = SearchReport::of(&[good, bad]);
        assert_eq!((figures.bound_per_seed, figures.violations.len()), (None, 1));
        assert!(figures.table("").contains("cargo sim --seed 2"), "{}", figures.table(""));
    }

    #[test]
    fn percentiles_use_the_nearest_rank() {
        assert_eq!(Percentiles::of(vec![]), Percentiles::default());
        let spread = Percentiles::of((1..=100).rev().collect());
        assert_eq!(spread, Percentiles { count: 100, p50_ms: 50, p99_ms: 99, max_ms: 100 });
    }
}
