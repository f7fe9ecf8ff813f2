//! The report of a build: what it read, kept and dropped, as a value and as a table.

use crate::source::access::ClosureReason;
use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;
use std::collections::BTreeMap;

/// What a build read from the source.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Read {
    /// Nodes of an OpenStreetMap file, junctions of a table.
    pub nodes: u64,
    /// Ways of an OpenStreetMap file, rows of a table of roads.
    pub ways: u64,
    /// Ways that cars may use.
    pub streets: u64,
    /// Ways that look like streets but were left out, by reason.
    pub closed: BTreeMap<ClosureReason, u64>,
    /// Nodes of streets that no car can pass.
    pub barriers: u64,
    /// Nodes of streets with a traffic light.
    pub signals: u64,
    /// Turn restrictions.
    pub restrictions: Restrictions,
}

/// Number of turn restrictions, by what the build did with them.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Restrictions {
    /// Relations that are tagged as restrictions.
    pub read: u64,
    /// Restrictions that forbid an otherwise possible turn.
    pub effective: u64,
    /// Effective restrictions that lead through ways instead of one node.
    pub through_ways: u64,
    /// Restrictions of turns that one-way streets or barriers already prevent.
    pub already_impossible: u64,
    /// Restrictions between ways that cars do not use, or that the file lacks.
    pub not_streets: u64,
    /// Restrictions for other vehicles, or with an exception for cars.
    pub other_vehicles: u64,
    /// Restrictions at certain hours only.
    pub at_times: u64,
    /// Restrictions that do not determine a turn.
    pub ambiguous: u64,
    /// Restrictions with wrong members or a wrong value.
    pub malformed: u64,
}

/// The rows of a table of addresses, by what the build did with them.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Addresses {
    /// Houses on the map, including those that it already had.
    pub on_map: u64,
    /// Those of them that lack a number or a street, and count for their postcode.
    pub postcode_only: u64,
    /// Those of them whose street the map does not draw. Each stands for its street.
    pub without_street: u64,
    /// The most frequent of those streets, each with its number of rows.
    pub unknown_streets: Vec<(String, u64)>,
    /// Houses that are far from all its streets.
    pub outside: u64,
    /// Rows that cannot be read, or have neither a whole address nor a postcode.
    pub bad_rows: u64,
    /// What is wrong with the first of those, each with its line.
    pub errors: Vec<String>,
}

/// The result of a build.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Report {
    /// What was read from the source.
    pub read: Read,
    /// Streets between junctions.
    pub streets: u64,
    /// Streets in one direction.
    pub edges: u64,
    /// Edges that were dropped, since they cannot be reached from everywhere or cannot be left
    /// again.
    pub edges_dropped: u64,
    /// Length of all edges in kilometres. Each direction of a street counts.
    pub edge_km: u64,
    /// Length of the dropped edges in kilometres.
    pub edge_km_dropped: u64,
    /// Nodes of the graph: one for each edge, and one more for each restriction that the edge is in
    /// the middle of.
    pub states: u64,
    /// Turns from one state to another.
    pub turns: u64,
    /// Arcs of the contraction hierarchy.
    pub shortcuts: u64,
    /// Areas, lines, houses and named places for the map and the place search.
    pub features: u64,
    /// `None` without a table of addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addresses: Option<Addresses>,
    pub file_bytes: u64,
    /// Duration of the build, in milliseconds.
    pub took_ms: u64,
    /// Peak memory of the process in kB, as reported by Linux (VmHWM).
    pub peak_kb: Option<u64>,
}

/// A table of two columns: names to the left, figures to the right.
pub(crate) fn two_column_table(rows: &[(String, String)]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    for (name, figure) in rows {
        table.add_row([name, figure]);
    }
    if let Some(column) = table.column_mut(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

impl Report {
    /// Returns the report as a table for people.
    pub fn table(&self) -> Table {
        let Read { nodes, ways, streets, closed, barriers, signals, restrictions: r } = &self.read;
        let mut rows: Vec<(String, String)> = Vec::new();
        let mut row = |name: &str, figure: u64| rows.push((name.to_owned(), figure.to_string()));
        row("nodes read", *nodes);
        row("ways read", *ways);
        row("  streets for cars", *streets);
        for (why, count) in closed {
            let why = match why {
                ClosureReason::NotForCars => "  dropped: paths, tracks, areas, under construction",
                ClosureReason::Ferry => "  dropped: ferries",
                ClosureReason::NoAccess => "  dropped: private or closed to cars",
                ClosureReason::Reversible => "  dropped: direction changes with the hour",
            };
            row(why, *count);
        }
        row("barriers on streets", *barriers);
        row("traffic lights on streets", *signals);
        row("turn restrictions read", r.read);
        row("  effective", r.effective);
        row("    of these through ways", r.through_ways);
        row("  already impossible (one-ways, barriers)", r.already_impossible);
        row("  between ways that are no streets here", r.not_streets);
        row("  for other vehicles", r.other_vehicles);
        row("  at certain hours only", r.at_times);
        row("  ambiguous", r.ambiguous);
        row("  malformed", r.malformed);
        row("streets between junctions", self.streets);
        row("edges (a street in one direction)", self.edges);
        row("  dropped: not reached from everywhere", self.edges_dropped);
        row("kilometres of edges", self.edge_km);
        row("  dropped", self.edge_km_dropped);
        row("states (edges, and edges amid a restriction)", self.states);
        row("turns", self.turns);
        row("arcs of the hierarchy", self.shortcuts);
        if let Some(Addresses {
            on_map, postcode_only, without_street, outside, bad_rows, ..
        }) = self.addresses
        {
            row("addresses of the table", on_map);
            row("  only a postcode: no number or street", postcode_only);
            row("  in a street that the map lacks", without_street);
            row("  skipped: outside the map", outside);
            row("  skipped: bad rows", bad_rows);
        }
        row("features of the map", self.features);
        row("file, kB", self.file_bytes.div_ceil(1_000));
        row("took, ms", self.took_ms);
        if let Some(peak_kb) = self.peak_kb {
            row("peak memory (VmHWM), MB", peak_kb.div_ceil(1_000));
        }
        two_column_table(&rows)
    }
}
