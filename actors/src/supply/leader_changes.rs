//! Sends the drivers' cells to a partition's new leader. It does not have them, so the drivers are
//! missing on maps. The cells send them at once, and not only when they next verify the drivers.

use super::Cells;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Interval between checks for new leaders. An election takes about a second, and a driver should
/// be visible again 2 s after the old leader failed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Cells {
    /// Makes the cells query new leaders about their drivers, until the runtime stops.
    pub(crate) async fn follow_leaders(self: Arc<Self>) {
        let mut known: BTreeMap<GroupId, NodeId> = BTreeMap::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let partitions = &self.peers.partitions;
            let leader = |group| Some((group, partitions.ledger().leader(group)?));
            let changed: BTreeSet<GroupId> = partitions
                .groups()
                .filter_map(leader)
                .filter(|(group, leader)| known.insert(*group, *leader) != Some(*leader))
                .map(|(group, _)| group)
                .collect();
            if !changed.is_empty() {
                let of_changed = |slot| changed.contains(&partitions.group(slot));
                let now = self.env.clock.mono();
                for cell in self.table.select(|_| true) {
                    cell.refresh_availability(&self.lookup, now, of_changed);
                }
            }
        }
    }
}
