//! The report for a terminal.

use super::super::fault_record::FaultStats;
use super::ChaosReport;
use crate::chaos::notifications::NotificationStats;
use crate::report::{EventStats, IncidentStats, PaymentStats, PhoneBackupStats};
use crate::stats::Distribution;
use comfy_table::{ContentArrangement, Table, presets};
use std::fmt::Write as _;

/// Width of the tables: enough for every row. A log file has no width of its own.
const WIDTH: u16 = 130;
/// How many violations are printed. The JSON has all of them.
const VIOLATIONS_SHOWN_MAX: usize = 12;

/// The figures of the run, for the terminal and the page.
#[expect(clippy::too_many_lines, reason = "a table of all rows")]
pub(super) fn rows(report: &ChaosReport) -> Vec<[String; 2]> {
    let ChaosReport { setup, figures, city, .. } = report;
    let row = |name: &str, value: String| [name.to_owned(), value];
    let s = |ms: f64| ms / 1000.0;
    let spread = |spread: &Distribution| {
        let Distribution { n, p50, p99, max, .. } = spread;
        if *n == 0 {
            return "none".to_owned();
        }
        format!("p50 {:.2} s, p99 {:.2} s, max {:.2} s ({n} partitions)", s(*p50), s(*p99), s(*max))
    };
    let located = |of: &super::LocationStats| {
        let share = |n: usize| n as f64 * 100.0 / of.looks.max(1) as f64;
        format!(
            "{:.2} % accepted, {:.2} % of searches served, {:.2} % found their car ({} checks)",
            share(of.wrote),
            share(of.read),
            share(of.found),
            of.looks
        )
    };
    let NotificationStats { pushes, sms, failed, pending } = figures.notifications;
    let after = figures.notification_after_ms;
    let states: Vec<String> =
        city.service.by_state.iter().map(|(state, n)| format!("{state} {n}")).collect();
    let mut rows = vec![
        row(
            "run",
            format!(
                "{} nodes, {} partitions, links by {}, seed {}, {} build; {} for {:.1} min",
                setup.nodes,
                setup.partitions,
                setup.net,
                setup.seed,
                setup.build,
                if setup.kinds.is_empty() { "no faults" } else { "faults" },
                figures.wall_s / 60.0
            ),
        ),
        row("machine", setup.machine.line()),
        row(
            "requests",
            format!(
                "{} begun, {} got a final response: {:.0} a second",
                figures.requested, figures.settled, figures.settled_per_s
            ),
        ),
        row("faults", format!("{}; violations {}", figures.faults, report.violations.len())),
        row(
            "settled within 8 tries and 5 s",
            format!(
                "{:.4} % ({} of {} were not), while every partition had a majority",
                figures.success_pct,
                figures.late,
                figures.requested - figures.requested_apart
            ),
        ),
        row(
            "counted apart",
            format!(
                "{} of {} were not, while there was no majority",
                figures.late_apart, figures.requested_apart
            ),
        ),
        row(
            "available",
            format!("{:.3} % of seconds without a late request", figures.available_pct),
        ),
        row("SIGKILL to first acked write", spread(&figures.takeover_ms)),
        row("pause or isolation to first acked write", spread(&figures.takeover_other_ms)),
        row("many killed: restart to first acked write", spread(&figures.restart_ms)),
        row(
            "end of a fault to all replicas caught up",
            format!(
                "p50 {:.1} s, p99 {:.1} s, max {:.1} s",
                s(figures.whole_ms.p50),
                s(figures.whole_ms.p99),
                s(figures.whole_ms.max)
            ),
        ),
        row("positions", located(&figures.located)),
        row("positions during cuts", located(&figures.located_in_cuts)),
        row("bookings by final state", states.join(", ")),
        row(
            "notifications delivered",
            format!(
                "{pushes} pushes, {sms} SMS; the services failed {failed} times, and did not respond \
                 {pending} times"
            ),
        ),
        row(
            "event to the request for its notification",
            format!("p50 {:.0} ms, p99 {:.0} ms, max {:.0} ms", after.p50, after.p99, after.max),
        ),
        row(
            "scheduling delay of this machine",
            format!("p99 {:.0} ms, max {:.0} ms", figures.stall_ms.p99, figures.stall_ms.max),
        ),
    ];
    rows.extend(report.figures.arrivals.rows());
    rows.extend(report.figures.availability.rows());
    rows.extend(city.liveness.map(|coverage| coverage.row()));
    rows.extend(city.payments.iter().flat_map(PaymentStats::rows));
    rows.extend(city.incidents.iter().flat_map(IncidentStats::rows));
    rows.extend(city.events.iter().flat_map(EventStats::rows));
    rows.extend(city.phones.iter().flat_map(PhoneBackupStats::rows));
    if !setup.left_out.is_empty() {
        let names: Vec<&str> = setup.left_out.iter().map(|kind| kind.as_str()).collect();
        rows.push(row("not permitted here", names.join(", ")));
    }
    if let Some(seeded) = &setup.seeded {
        rows.push(row("seeded bug", seeded.clone()));
    }
    rows
}

/// Returns the cells of one kind of fault. [`FAULT_COLUMNS`] has the headers.
pub(super) fn fault_cells(of: &FaultStats) -> [String; 8] {
    let s = |ms: f64| format!("{:.2}", ms / 1000.0);
    let takeover = |ms: f64| if of.takeover_ms.n == 0 { String::new() } else { s(ms) };
    let whole = |ms: f64| if of.whole_ms.n == 0 { String::new() } else { s(ms) };
    [
        of.times.to_string(),
        of.hit_leader.to_string(),
        takeover(of.takeover_ms.p50),
        takeover(of.takeover_ms.p99),
        takeover(of.takeover_ms.max),
        whole(of.whole_ms.p50),
        of.repeated.to_string(),
        of.late.to_string(),
    ]
}

/// The headers of the columns after the kind.
pub(super) const FAULT_COLUMNS: [&str; 8] = [
    "times",
    "met a leader",
    "takeover p50, s",
    "p99",
    "max",
    "caught up p50, s",
    "retries",
    "late",
];

impl ChaosReport {
    /// Returns the report as text.
    pub(in super::super) fn table(&self) -> String {
        let mut text = plain(rows(self));
        let lines = self.by_kind.iter().map(|(kind, of)| {
            std::iter::once(kind.to_string()).chain(fault_cells(of)).collect::<Vec<_>>()
        });
        let mut kinds = Table::new();
        kinds.load_style(presets::UTF8_FULL_CONDENSED);
        kinds.set_content_arrangement(ContentArrangement::Dynamic).set_width(WIDTH);
        kinds.set_header(std::iter::once("fault").chain(FAULT_COLUMNS));
        kinds.add_rows(lines);
        // Writing to a string cannot fail.
        let _infallible = writeln!(text, "{kinds}");
        for violations in self.violations.iter().take(VIOLATIONS_SHOWN_MAX) {
            let _infallible =
                writeln!(text, "VIOLATED {}: {}", violations.invariant, violations.what);
        }
        if self.violations.len() > VIOLATIONS_SHOWN_MAX {
            let more = self.violations.len() - VIOLATIONS_SHOWN_MAX;
            let _infallible = writeln!(text, "... and {more} more; report.json has all");
        }
        let why =
            if self.why.is_empty() { String::new() } else { format!(": {}", self.why.join("; ")) };
        let _infallible = writeln!(text, "{}{why}", self.verdict.as_str());
        text
    }
}

fn plain(rows: Vec<[String; 2]>) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(WIDTH);
    table.add_rows(rows);
    format!("{table}\n")
}
