//! Sends the drivers' cells to a partition's new leader. It does not have them, so the drivers are
//! missing on maps. The cells send them at once, and not only when they next verify the drivers.

use crate::Runtime;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Interval between checks for new leaders. An election takes about a second, and a driver should
/// be visible again 2 s after the old leader failed.
const EVERY: Duration = Duration::from_millis(100);

impl Runtime {
    /// Makes the cells query new leaders about their drivers, until the runtime stops.
    pub(crate) async fn follow_leaders(self) {
        let mut known: BTreeMap<GroupId, NodeId> = BTreeMap::new();
        loop {
            tokio::time::sleep(EVERY).await;
            let partitions = &self.deps().partitions;
            let leader = |group| Some((group, partitions.ledger().leader(group)?));
            let changed: BTreeSet<GroupId> = partitions
                .groups()
                .filter_map(leader)
                .filter(|(group, leader)| known.insert(*group, *leader) != Some(*leader))
                .map(|(group, _)| group)
                .collect();
            if !changed.is_empty() {
                let of_changed = |slot| changed.contains(&partitions.group(slot));
                self.0.cells.registry.query_about(&self, of_changed);
            }
        }
    }
}
