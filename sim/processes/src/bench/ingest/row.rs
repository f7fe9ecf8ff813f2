//! The figures of the ingest benchmark, and their output.

use super::super::load::ResourceUsage;
use super::super::output::table;
use super::super::series::{Sample, latencies_ms};
use super::super::verify::Verification;
use crate::stats::Distribution;
use serde::{Deserialize, Serialize};
use std::fmt::Write as _;

/// One measurement.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Row {
    /// The server and its work.
    pub what: String,
    pub drivers: usize,
    /// Pings in a frame, batch or request.
    pub batch: usize,
    /// Pings applied a second. Stale, refused and lost pings do not count.
    pub per_s: f64,
    /// Median time until a frame got a response, in milliseconds.
    pub p50_ms: f64,
    /// The 99th percentile of the response time, in milliseconds.
    pub p99_ms: f64,
    /// CPU time of this process for each applied ping, in microseconds.
    pub cpu_us_client: f64,
    /// CPU time of the servers for each applied ping, in microseconds.
    pub cpu_us_server: f64,
    /// The sum of both.
    pub cpu_us: f64,
    /// Pings applied for each CPU second of the servers.
    pub per_server_cpu_s: f64,
    /// Memory of the servers at the start of the measurement, in MiB.
    pub rss_mib_start: f64,
    /// Memory of the servers at its end, in MiB.
    pub rss_mib_end: f64,
    /// Pings that were not newer than the known position.
    pub stale: u64,
    /// Pings that were refused.
    pub refused: u64,
    /// Pings whose owner did not respond.
    pub lost: u64,
    /// Percentage of pings that changed the driver's cell of resolution 8.
    pub changes_pct: f64,
    /// Share of the pings that each node applied, in percent.
    pub node_shares_pct: Vec<f64>,
    /// The result of searching for every driver. `None` if it was not requested.
    pub verified: Option<Verification>,
}

/// A comparison of the nodes with another server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Ratio {
    /// What is compared.
    pub what: String,
    /// The nodes' result divided by the other one.
    pub times: f64,
}

impl Ratio {
    pub(super) fn of(what: String, ours: f64, theirs: f64) -> Self {
        Self { what, times: if theirs > 0.0 { ours / theirs } else { 0.0 } }
    }
}

/// The results of a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Report {
    /// The area of the cars.
    pub city: String,
    pub nodes: u8,
    /// Number of connections.
    pub connections: u16,
    /// Frames in flight on each connection.
    pub window: u16,
    /// Number of drivers that were registered and online before.
    pub registered: usize,
    /// How long the registration took, in seconds.
    pub registering_s: f64,
    /// The measurements.
    pub rows: Vec<Row>,
    /// The comparisons.
    pub ratios: Vec<Ratio>,
    /// What could not be measured, and why.
    pub notes: Vec<String>,
}

/// The CPU time and memory of a row.
#[derive(Debug, Clone, Copy)]
pub(super) struct Costs(ResourceUsage);

impl Costs {
    pub(super) const fn of(span: ResourceUsage) -> Self {
        Self(span)
    }
}

const MIB: f64 = 1_048_576.0;

impl Row {
    /// Computes the figures that every row has.
    pub(super) fn of(
        what: String,
        batch: usize,
        drivers: usize,
        samples: &[Sample],
        Costs(span): Costs,
    ) -> Self {
        let applied: u64 = samples.iter().map(|sample| u64::from(sample.count)).sum();
        let each = |cpu_us: u64| cpu_us as f64 / applied.max(1) as f64;
        let Distribution { p50, p99, .. } = latencies_ms(samples);
        let client = each(span.client_cpu_us);
        let server = each(span.server_cpu_us);
        Self {
            what,
            drivers,
            batch,
            per_s: applied as f64 * 1e6 / span.elapsed_us.max(1) as f64,
            p50_ms: p50,
            p99_ms: p99,
            cpu_us_client: client,
            cpu_us_server: server,
            cpu_us: client + server,
            per_server_cpu_s: applied as f64 * 1e6 / span.server_cpu_us.max(1) as f64,
            rss_mib_start: span.rss_start as f64 / MIB,
            rss_mib_end: span.rss_end as f64 / MIB,
            ..Self::default()
        }
    }

    fn line(&self) -> [String; 10] {
        [
            self.what.clone(),
            format!("{:.0}", self.per_s),
            format!("{:.2}", self.p50_ms),
            format!("{:.2}", self.p99_ms),
            format!("{:.2}", self.cpu_us_client),
            format!("{:.2}", self.cpu_us_server),
            format!("{:.2}", self.cpu_us),
            format!("{:.0}", self.per_server_cpu_s),
            format!("{:.0} -> {:.0}", self.rss_mib_start, self.rss_mib_end),
            format!("{}, {}, {}", self.stale, self.refused, self.lost),
        ]
    }
}

/// Converts parts to percentages of their sum.
pub(super) fn shares(parts: &[f64]) -> Vec<f64> {
    let sum: f64 = parts.iter().sum();
    parts.iter().map(|part| if sum > 0.0 { 100.0 * part / sum } else { 0.0 }).collect()
}

impl Report {
    /// Returns the report as text.
    pub fn table(&self) -> String {
        let header = [
            "",
            "applied/s",
            "p50 ms",
            "p99 ms",
            "CPU us client",
            "server",
            "sum",
            "per server CPU s",
            "server MiB",
            "stale, refused, lost",
        ];
        let Self { city, nodes, connections, window, registered, registering_s, .. } = self;
        // Writing to a string cannot fail.
        let mut text = format!(
            "{city}; {nodes} node(s), {connections} connections, {window} frames in flight; \
             {registered} drivers registered and on duty in {registering_s:.1} s\n{}\n",
            table(header, self.rows.iter().map(Row::line))
        );
        for row in self.rows.iter().filter(|row| row.changes_pct > 0.0) {
            let shares: Vec<String> =
                row.node_shares_pct.iter().map(|share| format!("{share:.1}")).collect();
            let _infallible = write!(
                text,
                "{}: {:.1} % of the pings change their r8 cell; applied by node, %: {}",
                row.what,
                row.changes_pct,
                shares.join(" ")
            );
            if let Some(Verification { drivers, misplaced }) = row.verified {
                let _infallible =
                    write!(text, "; {drivers} drivers searched for, {misplaced} misplaced");
            }
            text.push('\n');
        }
        for Ratio { what, times } in &self.ratios {
            let _infallible = writeln!(text, "{times:.2} x {what}");
        }
        self.notes.iter().for_each(|note| {
            let _infallible = writeln!(text, "{note}");
        });
        text.trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_counts_what_was_applied() {
        let span = ResourceUsage {
            elapsed_us: 2_000_000,
            client_cpu_us: 200,
            server_cpu_us: 400,
            rss_start: 1 << 20,
            rss_end: 3 << 20,
        };
        let sample = |took_us, count| Sample { at_ms: 0, took_us, count };
        let samples = [sample(1_000, 60), sample(3_000, 40)];
        let row = Row::of("x".into(), 64, 5, &samples, Costs::of(span));
        assert_eq!((row.per_s, row.p50_ms, row.p99_ms), (50.0, 1.0, 3.0));
        assert_eq!((row.cpu_us_client, row.cpu_us_server, row.cpu_us), (2.0, 4.0, 6.0));
        assert_eq!((row.per_server_cpu_s, row.rss_mib_end), (250_000.0, 3.0));
        assert_eq!(shares(&[1.0, 3.0]), [25.0, 75.0]);
        assert_eq!(shares(&[0.0]), [0.0]);
    }

    #[test]
    fn the_table_has_every_row_ratio_and_note() {
        let verified = Some(Verification { drivers: 9, misplaced: 1 });
        let row = Row { what: "a row".into(), changes_pct: 5.0, verified, ..Row::default() };
        let report = Report {
            city: "a city".into(),
            nodes: 1,
            connections: 8,
            window: 32,
            registered: 9,
            registering_s: 0.5,
            rows: vec![row],
            ratios: vec![Ratio::of("something".into(), 9.0, 2.0)],
            notes: vec!["a note".into()],
        };
        let text = report.table();
        for part in ["a city", "a row", "9 drivers searched for, 1 misplaced", "4.50 x", "a note"] {
            assert!(text.contains(part), "{part} is not in {text}");
        }
        assert_eq!(Ratio::of(String::new(), 1.0, 0.0).times, 0.0);
    }
}
