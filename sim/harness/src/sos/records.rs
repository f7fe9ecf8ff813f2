//! What nodes and the dispatch centre have about emergencies at the end of a run, and when nodes
//! served: the evidence for the invariants of [`crate::checker::incidents`].

use crate::history::Read;
use api::{IncidentDetails, IncidentState};
use proto::IncidentId;
use std::collections::{BTreeMap, BTreeSet};

/// An incident, as one node shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncidentAtEnd {
    pub state: IncidentState,
    /// The number of taps.
    pub taps: u32,
    /// The numbers of all entries with a position.
    pub trail: BTreeSet<u32>,
    /// Number of notes, deliveries and decisions. Updates to centres do not count, because they go
    /// on while the nodes are read.
    pub others: usize,
}

impl IncidentAtEnd {
    /// Joins the details of an incident and the numbers of its trail.
    pub fn new(details: &IncidentDetails, trail: BTreeSet<u32>) -> Self {
        let IncidentDetails { incident, notes, deliveries, decisions, .. } = details;
        let deliveries = deliveries.iter().filter(|delivery| delivery.update.is_none());
        let others = notes.len() + deliveries.count() + decisions.len();
        Self { state: incident.state, taps: incident.taps, trail, others }
    }
}

/// An emergency that the dispatch centre has taken over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReceivedAlarm {
    pub incident: IncidentId,
    /// The number of taps that support had closed before.
    pub round: u32,
    /// When the centre got it, in milliseconds of the run.
    pub at_ms: u64,
}

/// When clients reached each node, in milliseconds of the run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeReachability(BTreeMap<usize, Vec<(u64, u64)>>);

impl NodeReachability {
    /// Records that a node served without a break between these times. The calls for one node must
    /// be in order of time.
    pub fn record_uptime(&mut self, node_index: usize, from_ms: u64, to_ms: u64) {
        let times = self.0.entry(node_index).or_default();
        match times.last_mut() {
            Some((_, end)) if *end >= from_ms => *end = to_ms.max(*end),
            Some(_) | None => times.push((from_ms, to_ms)),
        }
    }

    /// Returns the first time at which a node with an index below `nodes` had served for `for_ms`
    /// without a break, since `since_ms` or later. `None` if none had.
    pub fn first_after(&self, nodes: usize, since_ms: u64, for_ms: u64) -> Option<u64> {
        let times = self.0.range(..nodes).flat_map(|(_, times)| times);
        let ends = times.filter_map(|(from_ms, to_ms)| {
            let end_ms = since_ms.max(*from_ms).saturating_add(for_ms);
            (end_ms <= *to_ms).then_some(end_ms)
        });
        ends.min()
    }
}

/// All records about emergencies at the end.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IncidentsAtEnd {
    /// The incidents that each node shows, by its name.
    pub nodes: BTreeMap<String, Read<BTreeMap<IncidentId, IncidentAtEnd>>>,
    /// What the dispatch centre has taken over.
    pub alarms: Vec<ReceivedAlarm>,
    /// When clients reached the nodes.
    pub reach: NodeReachability,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unbroken_time_of_one_node_counts() {
        let mut reach = NodeReachability::default();
        for (node_index, from_ms, to_ms) in
            [(0, 0, 100), (0, 100, 200), (0, 500, 900), (1, 150, 450)]
        {
            reach.record_uptime(node_index, from_ms, to_ms);
        }
        assert_eq!(reach.first_after(2, 0, 150), Some(150));
        assert_eq!(reach.first_after(2, 100, 150), Some(300), "by the other node");
        assert_eq!(reach.first_after(2, 100, 350), Some(850));
        assert_eq!(reach.first_after(2, 100, 500), None);
    }
}
