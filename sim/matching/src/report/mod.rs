//! The report of a comparison: tables on stdout, or in files.

mod surge;

use crate::city::SkippedRows;
use crate::compare::{Role, Row, Table};
use crate::random_draws::PATIENCE_MS;
use crate::score::{Difference, Score, TIE_SHARE};
use crate::shipped_policy::PolicyChanges;
use comfy_table::presets::ASCII_MARKDOWN;
use serde::Serialize;
use std::cmp::Ordering::{Equal, Greater, Less};
use std::fmt::Write as _;
use std::path::Path;

/// The whole report.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// Name of the city.
    pub city: String,
    /// Number of riders.
    pub requests: usize,
    /// What the files contain, but the city leaves out.
    pub left_out: SkippedRows,
    /// Number of draws of fleet and randomness, the same for every policy.
    pub seeds: u64,
    /// How long riders wait, in seconds. `None` if each has a hidden patience.
    pub patience_s: Option<u64>,
    pub policy_changes: PolicyChanges,
    /// The command that repeats the comparison.
    pub command: String,
    /// One table for each fleet and set of disturbances.
    pub tables: Vec<Table>,
}

impl Report {
    /// Writes the page and the figures.
    pub fn write(&self, directory: &Path) -> std::io::Result<()> {
        std::fs::create_dir_all(directory)?;
        std::fs::write(directory.join("report.md"), self.markdown())?;
        let figures = serde_json::to_string_pretty(self).unwrap_or_default();
        std::fs::write(directory.join("report.json"), figures)
    }

    /// Returns the page as Markdown.
    pub fn markdown(&self) -> String {
        let Self { city, requests, left_out, seeds, patience_s, policy_changes, command, .. } =
            self;
        let mut out = format!(
            "# {city}\n\n{requests} riders with {}, {seeds} paired seeds.{left_out}\n\n\
             `{command}`\n\n{policy_changes}\n",
            patience_text(*patience_s)
        );
        for table in &self.tables {
            self.write_section(table, &mut out);
        }
        out
    }

    fn write_section(&self, table: &Table, out: &mut String) {
        // Writing to a string cannot fail.
        let _infallible = writeln!(out, "\n## {} cars, {}\n", table.cars, table.world);
        let mut grid = comfy_table::Table::new();
        grid.load_style(ASCII_MARKDOWN).set_header([
            "policy",
            "served %",
            "vs batch, points",
            "vs batch 2 s",
            "wait mean s",
            "median",
            "p95",
            "penalised s",
            "vs batch",
            "vs batch 2 s",
            "empty km a trip",
            "empty %",
            "idle %",
            "Gini",
            "swaps",
            "decision us p50/p95",
            "paid km",
            "longest tenth served %",
        ]);
        for row in &table.rows {
            let Row { policy, mean, share, .. } = row;
            let Score { wait_mean_s, wait_p50_s, wait_p95_s, deadhead_km, swaps, gini, .. } = mean;
            let against = |than: Role| {
                let known = row.penalised.get(&than).zip(table.row(than));
                known.map_or_else(String::new, |(difference, other)| {
                    let pct = difference.mean * 100.0 / other.mean.penalised_s;
                    format!("{} ({pct:+.1} %)", points(difference, 1.0))
                })
            };
            let served = |than| share.get(&than).map_or_else(String::new, |it| points(it, 100.0));
            grid.add_row([
                policy.clone(),
                format!("{:.2}", mean.share * 100.0),
                served(Role::Batch),
                served(Role::QuickBatch),
                format!("{wait_mean_s:.1}"),
                format!("{wait_p50_s:.1}"),
                format!("{wait_p95_s:.1}"),
                format!("{:.1}", mean.penalised_s),
                against(Role::Batch),
                against(Role::QuickBatch),
                format!("{deadhead_km:.3}"),
                format!("{:.2}", mean.deadhead_share * 100.0),
                format!("{:.1}", mean.idle_share * 100.0),
                format!("{gini:.3}"),
                format!("{swaps:.3}"),
                format!("{:.0}/{:.0}", mean.decision_p50_us, mean.decision_p95_us),
                format!("{:.0}", mean.paid_km),
                format!("{:.1}", mean.longest_share * 100.0),
            ]);
        }
        let _infallible = writeln!(out, "{grid}\n");
        if let Some(ours) = table.row(Role::Ours) {
            write_comparison(table, ours, out);
        }
        if table.row(Role::Sharing).is_some() {
            write_sharing(table, out);
        }
        if let Some(Row { mean, .. }) = table.row(Role::Scheduling) {
            let [served, on_time, others] =
                [mean.scheduled_share, mean.on_time_share, mean.private_share].map(|it| it * 100.0);
            let _infallible = writeln!(
                out,
                "\nOf the bookings for later, {served:.2} % are served, and {on_time:.1} % within a minute of their \
                 time. Of the other riders, {others:.2} % are served.\n"
            );
        }
        if let Some(Row { mean, .. }) = table.row(Role::Calling) {
            let (served, wait_s) = (mean.callers_share * 100.0, mean.callers_wait_s);
            let _infallible = writeln!(
                out,
                "\nOf the callers, {served:.2} % are served. They wait for {wait_s:.0} s on average, if a caller \
                 without a car counts with an hour.\n"
            );
        }
        if table.row(Role::Advising).is_some() {
            write_advice(table, out);
        }
        surge::write_section(&table.rows, out);
    }
}

/// Describes the riders' patience.
pub(crate) fn patience_text(patience_s: Option<u64>) -> String {
    let [least, most] = <[u64; 2]>::from(PATIENCE_MS).map(|ms| ms / 60_000);
    patience_s.map_or_else(
        || format!("a hidden patience of {least} to {most} minutes"),
        |seconds| format!("a patience of {seconds} s"),
    )
}

/// Writes how ours compares with each policy that it is compared with.
fn write_comparison(table: &Table, ours: &Row, out: &mut String) {
    for than in [Role::Batch, Role::QuickBatch, Role::Lookahead, Role::Plain] {
        let Some(other) = table.row(than) else { continue };
        let (share, wait) = (&ours.share[&than], &ours.penalised[&than]);
        let _infallible = writeln!(
            out,
            "* ours against {}: {}. Riders served {} points, penalised wait {:+.1} %.",
            other.policy,
            verdict(share, wait),
            points(share, 100.0),
            wait.mean * 100.0 / other.mean.penalised_s,
        );
    }
}

/// Writes what sharing gains, and what it costs the riders.
fn write_sharing(table: &Table, out: &mut String) {
    let mut grid = comfy_table::Table::new();
    grid.load_style(ASCII_MARKDOWN).set_header([
        "policy",
        "served %",
        "private rides served %",
        "with company %",
        "delay at drop-off s",
        "driving min",
        "driving min a ride",
        "late stops %",
        "drop-offs 2 min late %",
    ]);
    let rows = table.rows.iter().filter(|row| matches!(row.role, Role::Ours | Role::Sharing));
    for Row { policy, mean, .. } in rows {
        grid.add_row([
            policy.clone(),
            format!("{:.2}", mean.share * 100.0),
            format!("{:.2}", mean.private_share * 100.0),
            format!("{:.1}", mean.company_share * 100.0),
            format!("{:.0}", mean.delay_s),
            format!("{:.0}", mean.driving_min),
            format!("{:.2}", mean.driving_min / mean.served.max(1.0)),
            format!("{:.2}", mean.late_share * 100.0),
            format!("{:.2}", mean.very_late_share * 100.0),
        ]);
    }
    let _infallible = writeln!(
        out,
        "\nShared rides. The delay at the drop-off is the wait plus the detour. A stop is late after the \
         deadline of its offer.\n\n{grid}\n"
    );
}

/// Writes what advice gains, and what it costs the drivers.
fn write_advice(table: &Table, out: &mut String) {
    let mut grid = comfy_table::Table::new();
    grid.load_style(ASCII_MARKDOWN).set_header([
        "policy",
        "served %",
        "wait mean s",
        "driving min a ride",
        "rides of followers %",
    ]);
    let rows = table.rows.iter().filter(|row| matches!(row.role, Role::Ours | Role::Advising));
    for Row { policy, mean, .. } in rows {
        grid.add_row([
            policy.clone(),
            format!("{:.2}", mean.share * 100.0),
            format!("{:.1}", mean.wait_mean_s),
            format!("{:.2}", mean.driving_min / mean.served.max(1.0)),
            format!("{:.1}", mean.followers_share * 100.0),
        ]);
    }
    let _infallible =
        writeln!(out, "\nAdvice to idle drivers. Driving includes the advised ways.\n\n{grid}\n");
}

/// Says which policy is better, from the differences of ours to another one. Riders served count
/// first, and the penalised wait only if they are a tie.
fn verdict(share: &Difference, penalised: &Difference) -> &'static str {
    match (share.sign(TIE_SHARE), penalised.sign(0.0)) {
        (Greater, Greater) => "ours serves more riders, but they wait longer",
        (Greater, _) => "ours is better, because it serves more riders",
        (Less, _) => "ours is WORSE, because it serves fewer riders",
        (Equal, Less) => "ours is better, because as many riders wait less",
        (Equal, Greater) => "ours is WORSE, because as many riders wait longer",
        (Equal, Equal) => "a tie",
    }
}

fn points(difference: &Difference, times: f64) -> String {
    let mean = difference.mean * times;
    match difference.half {
        Some(half) => format!("{mean:+.2} +- {:.2}", half * times),
        None => format!("{mean:+.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shorter_wait_does_not_make_up_for_fewer_riders() {
        let by = |mean, half| Difference { mean, half: Some(half) };
        let shorter = by(-9.0, 1.0);
        assert!(verdict(&by(-0.002, 0.001), &shorter).contains("WORSE"));
        assert!(verdict(&by(-0.002, 0.003), &shorter).contains("as many riders wait less"));
        assert_eq!(verdict(&by(0.0, 0.0), &by(1.0, 2.0)), "a tie");
        let one_seed = Difference { mean: -0.28, half: None };
        assert!(verdict(&one_seed, &shorter).contains("WORSE"));
    }
}
