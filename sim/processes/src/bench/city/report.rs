//! The figures of `hansom bench city`.

use super::tally::Share;
use crate::bench::output::table;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One measured period.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) what: String,
    pub(super) seconds: usize,
    pub(super) holds: bool,
    pub(super) sheds_positions: bool,
    /// The share of the cars that were on their way to a pickup.
    pub(super) approaching_pct: f64,
    pub(super) offers: Share,
    pub(super) positions: Share,
    pub(super) requests: Share,
    /// CPU time of each node, in milliseconds a second.
    pub(super) cpu_ms: Vec<f64>,
    /// Resident memory of each node at the end.
    pub(super) memory_mib: Vec<f64>,
    pub(super) client_cpu_ms: f64,
    /// The shares of all cores that were idle, and that the hypervisor gave to other machines.
    pub(super) idle_pct: f64,
    pub(super) stolen_pct: f64,
    pub(super) reads_per_s: f64,
    pub(super) refusals_per_s: f64,
    pub(super) refusal_p50_ms: f64,
    pub(super) refusal_p99_ms: f64,
    /// The second from which the fleet held until the end.
    pub(super) holds_from_s: Option<usize>,
    pub(super) errors: BTreeMap<String, u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::bench) struct Report {
    /// The most drivers that held, or 0.
    pub(super) largest_fleet: usize,
    /// The memory that a rider without a ride adds to the node that grew most.
    pub(super) idle_rider_bytes: Option<f64>,
    /// The empty cluster.
    pub(super) rest: Row,
    pub(super) rows: Vec<Row>,
}

const COLUMNS: [&str; 10] = [
    "load",
    "holds",
    "offers in 1 s",
    "fresh positions",
    "requests in 2 s",
    "nodes' CPU, ms/s",
    "nodes' MiB",
    "clients' CPU, ms/s",
    "reads/s",
    "refusals/s",
];

/// Returns the most that one node needs above its figure at rest.
pub(super) fn largest_increase(nodes: &[f64], at_rest: &[f64]) -> f64 {
    nodes.iter().zip(at_rest).map(|(now, rest)| now - rest).fold(0.0, f64::max)
}

impl Row {
    fn cells(&self, rest: &Self) -> [String; 10] {
        let share = |share: Share| match share.all {
            0 => "-".to_owned(),
            all => format!("{:.1} % of {all}", share.pct()),
        };
        let cost = |nodes: &[f64], at_rest| {
            format!("{:.0} (+{:.0})", nodes.iter().sum::<f64>(), largest_increase(nodes, at_rest))
        };
        [
            self.what.clone(),
            match self.holds_from_s {
                _ if self.sheds_positions => "no, sheds positions".to_owned(),
                Some(second) if !self.holds => format!("after {second} s"),
                Some(_) | None => if self.holds { "yes" } else { "no" }.to_owned(),
            },
            share(self.offers),
            share(self.positions),
            share(self.requests),
            cost(&self.cpu_ms, &rest.cpu_ms),
            cost(&self.memory_mib, &rest.memory_mib),
            format!("{:.0}", self.client_cpu_ms),
            format!("{:.0}", self.reads_per_s),
            format!("{:.0} (p99 {:.0} ms)", self.refusals_per_s, self.refusal_p99_ms),
        ]
    }

    /// Returns the figures as a line of progress.
    pub(super) fn line(&self, rest: &Self) -> String {
        let cells = COLUMNS.iter().zip(self.cells(rest));
        let cells: String = cells.map(|(name, cell)| format!("{name}: {cell}; ")).collect();
        let Self { idle_pct, stolen_pct, approaching_pct, errors, .. } = self;
        format!(
            "{cells}{approaching_pct:.0} % of the cars approach; \
             {idle_pct:.0} % idle, {stolen_pct:.0} % stolen; errors: {errors:?}"
        )
    }
}

impl Report {
    pub(in crate::bench) fn table(&self) -> String {
        let rows = [&self.rest].into_iter().chain(&self.rows).map(|row| row.cells(&self.rest));
        let rider = |bytes| format!("\nA rider without a ride adds {bytes:.0} bytes to a node.");
        format!(
            "{}\nCPU and memory are sums. In brackets: the busiest node, less its cost at rest.\n\
             The largest fleet that held has {} drivers.{}",
            table(COLUMNS, rows),
            self.largest_fleet,
            self.idle_rider_bytes.map(rider).unwrap_or_default(),
        )
    }
}
