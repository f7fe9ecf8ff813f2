//! The result of a fault.

use super::fault::Kind;
use crate::nodes::takeover::FirstSuccess;
use crate::stats::Distribution;
use serde::Serialize;

/// A fault that occurred, or was skipped. Times are milliseconds of the run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct FaultRecord {
    pub kind: Kind,
    /// The names of the nodes that it hit.
    pub nodes: Vec<String>,
    /// The node indexes of these nodes, for the timeline.
    pub node_indexes: Vec<usize>,
    /// Details of the fault.
    pub what: String,
    /// When it began.
    pub at_ms: u64,
    /// When it ended: nodes were restarted or resumed, or links were repaired.
    pub healed_ms: u64,
    /// Time from the end until all replicas of all partitions had caught up. `None` if that took
    /// too long, or was not measured.
    pub whole_after_ms: Option<u64>,
    /// Number of partitions that these nodes led when it began.
    pub led: usize,
    /// Time from the beginning to the first acknowledged write, for each partition that these nodes
    /// led. If many nodes were killed at once: from the last restart, for all partitions.
    pub takeover: Vec<FirstSuccess>,
    /// Requests that clients began during the fault.
    pub requested: u64,
    /// Retries during the fault.
    pub repeated: u64,
    /// Requests during the fault without a final response after eight tries or five seconds.
    pub late: u64,
    /// Whether it overlapped with other faults.
    pub beside: bool,
    /// Other problems.
    pub wrong: Vec<String>,
    /// Why it was skipped. Then the other figures mean nothing.
    pub skipped: Option<String>,
}

impl FaultRecord {
    /// Whether it hit the leader of some partition.
    pub const fn hit_leader(&self) -> bool {
        self.led > 0
    }

    /// The longest takeover, if there was one.
    pub fn slowest_ms(&self) -> Option<u64> {
        self.takeover.iter().filter_map(|first| first.after_ms).max()
    }
}

/// The figures of one kind of fault.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct FaultStats {
    /// How often it occurred.
    pub times: usize,
    /// How often it hit a leader.
    pub hit_leader: usize,
    /// Takeover times, over all partitions.
    pub takeover_ms: Distribution,
    /// Partitions that did not respond within half a minute.
    pub never: usize,
    /// Time from the end until all replicas had caught up.
    pub whole_ms: Distribution,
    /// Requests begun during these faults.
    pub requested: u64,
    /// Retries during these faults.
    pub repeated: u64,
    /// Late requests during these faults.
    pub late: u64,
}

impl FaultStats {
    /// Computes the figures of these records.
    pub(super) fn of<'a>(records: impl Iterator<Item = &'a FaultRecord>) -> Self {
        let mut of = Self::default();
        let mut takeover = Vec::new();
        let mut whole = Vec::new();
        for record in records {
            of.times += 1;
            of.hit_leader += usize::from(record.hit_leader());
            for first in &record.takeover {
                match first.after_ms {
                    Some(ms) => takeover.push(ms as f64),
                    None => of.never += 1,
                }
            }
            whole.extend(record.whole_after_ms.map(|ms| ms as f64));
            of.requested += record.requested;
            of.repeated += record.repeated;
            of.late += record.late;
        }
        (of.takeover_ms, of.whole_ms) = (Distribution::of(takeover), Distribution::of(whole));
        of
    }
}
