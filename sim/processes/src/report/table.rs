//! The table at the end of a run. It is readable in a log, and every row is a figure with its unit.

use super::{
    BillStats, EventStats, IncidentStats, NodeStats, PaymentStats, PhoneBackupStats,
    RegionLossStats, Report, RunSettings, ServiceStats, TrafficStats,
};
use crate::stats::Distribution;
use comfy_table::{ContentArrangement, Table, presets};
use sim_harness::checker::Violation;
use std::collections::BTreeMap;
use std::fmt::Write;

/// How many violations of each invariant are printed. The JSON has all of them.
const SHOWN_PER_INVARIANT: usize = 6;
/// Width of the table: enough for every row. A log file has no width of its own.
const WIDTH: u16 = 110;

impl Report {
    /// Returns the report as text.
    pub fn table(&self) -> String {
        let mut table = Table::new();
        table
            .load_style(presets::UTF8_BORDERS_ONLY)
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(WIDTH);
        for [name, value] in self.rows() {
            table.add_row([name, value]);
        }
        format!("{table}\n{}", self.violation_lines())
    }

    /// Returns the first violations of each invariant, a line each.
    pub(super) fn violation_lines(&self) -> String {
        let mut text = String::new();
        let mut shown = 0;
        for (invariant, violations) in self.by_invariant() {
            for violation in violations.iter().take(SHOWN_PER_INVARIANT) {
                // Writing to a string cannot fail.
                let _infallible = writeln!(text, "VIOLATION {invariant}: {violation}");
                shown += 1;
            }
        }
        if self.violations.len() > shown {
            let more = self.violations.len() - shown;
            let _infallible = writeln!(text, "... and {more} more; --json has all");
        }
        text
    }

    fn by_invariant(&self) -> BTreeMap<&'static str, Vec<&Violation>> {
        let mut by_invariant: BTreeMap<&str, Vec<&Violation>> = BTreeMap::new();
        for violation in &self.violations {
            by_invariant.entry(violation.invariant()).or_default().push(violation);
        }
        by_invariant
    }

    /// Returns the rows of the table: a name and a value each.
    pub(crate) fn rows(&self) -> Vec<[String; 2]> {
        let mut rows = Vec::new();
        let mut row = |name: &str, value: String| rows.push([name.to_owned(), value]);
        self.run_rows(&mut row);
        for [name, value] in self.regions.iter().flat_map(RegionLossStats::rows) {
            row(&name, value);
        }
        self.service.rows(&mut row);
        if let Some([name, value]) = self.liveness.map(|coverage| coverage.row()) {
            row(&name, value);
        }
        for [name, value] in self.payments.iter().flat_map(PaymentStats::rows) {
            row(&name, value);
        }
        for [name, value] in self.incidents.iter().flat_map(IncidentStats::rows) {
            row(&name, value);
        }
        for [name, value] in self.events.iter().flat_map(EventStats::rows) {
            row(&name, value);
        }
        for [name, value] in self.phones.iter().flat_map(PhoneBackupStats::rows) {
            row(&name, value);
        }
        if let Some(BillStats { compared, within, measured }) = self.bills {
            let within = within as f64 * 100.0 / compared.max(1) as f64;
            let value = format!("{within:.1} % of {compared}; {measured} with a measured distance");
            row("bills within the shown price range", value);
        }
        self.nodes.rows(&mut row);
        self.traffic.rows(&mut row);
        for reference in &self.references {
            row(
                &format!("reference: {}, {} cars", reference.policy, reference.fleet),
                format!(
                    "{:.1} % served; wait mean {:.1} s, p95 {:.1} s",
                    reference.served_share * 100.0,
                    reference.wait_mean_s,
                    reference.wait_p95_s
                ),
            );
        }
        if let Some(opened) = self.page_opened {
            let opened = if opened { "open in a browser, which needs CPU" } else { "not opened" };
            row("page", opened.into());
        }
        row("verdict", self.verdict());
        rows
    }

    fn run_rows(&self, row: &mut impl FnMut(&str, String)) {
        let RunSettings {
            city,
            seed,
            speed,
            nodes,
            fleet,
            requests,
            ping_period_ms,
            assumption,
            split_cells,
            seeded,
        } = &self.run;
        row("city", format!("{city}: {requests} requests, {fleet} cars, seed {seed}"));
        let wall_s = self.ended.wall_ms as f64 / 1000.0;
        let ping_s = *ping_period_ms as f64 / 1000.0;
        row(
            "run",
            format!(
                "{nodes} nodes, {wall_s:.1} s at speed {speed}, a ping every {ping_s:.2} s, {} cells split",
                split_cells.len()
            ),
        );
        row(
            "nodes' assumption for driving times",
            format!(
                "{:.2} m/s, detour {:.2}",
                f64::from(assumption.speed_cms) / 100.0,
                f64::from(assumption.detour_pct) / 100.0
            ),
        );
        let open_s = self.ended.open_ms.max(1) as f64 / 1000.0;
        row(
            "load while bookings were taken",
            format!(
                "{:.0} requests/s and {:.0} pings/s over {open_s:.0} s",
                self.ended.operations as f64 / open_s,
                self.ended.pings as f64 / open_s
            ),
        );
        self.harm.rows(row);
        if let Some(fault) = seeded {
            row("seeded bug", fault.clone());
        }
    }

    /// Returns whether the run is green, and the reasons if it is not.
    pub(crate) fn verdict(&self) -> String {
        if self.green {
            let first = match self.regions {
                Some(_) => "the trips on phones were restored",
                None => "no acked record is missing",
            };
            return format!(
                "GREEN: {first}, no car was double-booked, no booking had two drivers, and all \
                 bookings ended"
            );
        }
        let mut why = Vec::new();
        if !self.violations.is_empty() {
            let invariants = self.by_invariant();
            let invariants = invariants
                .iter()
                .map(|(invariant, violations)| format!("{invariant} {}", violations.len()));
            let invariants = invariants.collect::<Vec<_>>().join(", ");
            why.push(format!("{} violations ({invariants})", self.violations.len()));
        }
        if self.ended.stuck_riders > 0 {
            why.push(format!(
                "{} riders still waited when the run was stopped",
                self.ended.stuck_riders
            ));
        }
        why.extend(self.void.clone());
        why.extend(self.shortfall());
        why.extend(self.harm.problems());
        format!("RED: {}", why.join("; "))
    }
}

impl ServiceStats {
    fn rows(&self, row: &mut impl FnMut(&str, String)) {
        let states: Vec<String> =
            self.by_state.iter().map(|(state, n)| format!("{state} {n}")).collect();
        row("bookings by final state", states.join(", "));
        row(
            "served",
            format!(
                "{:.2} % of requests; car arrived within the maximum wait for {:.2} %",
                self.served_share * 100.0,
                self.in_time_share * 100.0
            ),
        );
        let Distribution { n: _, mean: _, p50, p95, p99, max } = self.decision_ms;
        row(
            "decision, POST to first offer received",
            format!(
                "p50 {p50:.0} ms, p95 {p95:.0} ms, p99 {p99:.0} ms, max {max:.0} ms; \
                 {} never offered, each counted as 60 s",
                self.never_offered
            ),
        );
        self.decisions.rows(row);
        let Distribution { n, mean, p50, p95, .. } = self.wait_s;
        row(
            "wait, POST to car at pickup",
            format!(
                "mean {mean:.1} s, median {p50:.1} s, p95 {p95:.1} s of city time; \
                 {n} cars arrived; {:.1} s if unserved riders count with their maximum wait",
                self.penalised_s
            ),
        );
    }
}

impl NodeStats {
    fn rows(&self, row: &mut impl FnMut(&str, String)) {
        let count = |n: Option<f64>| n.map_or("not counted".into(), |n| format!("{n:.0}"));
        let share = self.refused_per_assignment();
        let share = share.map_or("not counted".into(), |share| format!("{share:.3}"));
        row(
            "refused Holds per assignment",
            format!("{share} ({} of {})", count(self.holds_refused), count(self.assignments)),
        );
        row(
            "claims lost, busy; searches cut short",
            format!(
                "{}, {}; {}",
                count(self.claims_lost),
                count(self.claims_busy),
                count(self.searches_partial)
            ),
        );
        row("forwards between nodes", count(self.forwards));
    }
}

impl TrafficStats {
    fn rows(&self, row: &mut impl FnMut(&str, String)) {
        let hops = |[none, one, two, more]: [u64; 4]| {
            let beyond = if more > 0 { format!(", MORE {more}") } else { String::new() };
            format!("none {none}, one {one}, two {two}{beyond}")
        };
        row("requests by forwards, ring at rest", hops(self.hops_stable));
        row("requests by forwards, ring changing", hops(self.hops_changing));
        let outcomes: Vec<String> =
            self.outcomes.iter().map(|(outcome, n)| format!("{outcome}: {n}")).collect();
        row("tries by outcome", outcomes.join(", "));
        let list = |shares: &[f64]| {
            let shares: Vec<String> =
                (1..).zip(shares).map(|(n, share)| format!("n{n} {share:.1}")).collect();
            shares.join(", ")
        };
        row("requests taken by node, %", list(&self.taken_pct));
        let served: Vec<String> =
            self.served_pct.iter().map(|(node, share)| format!("{node} {share:.1}")).collect();
        row("requests served by owner, %", served.join(", "));
        row("pings taken by node, %", list(&self.pings_pct));
        row("pings sent; sockets reopened", format!("{}; {}", self.pings, self.sockets_lost));
        row("largest delay of a booking behind plan", format!("{} ms", self.late_ms));
    }
}
