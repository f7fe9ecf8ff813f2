//! Maps slots to partitions, and partitions to their nodes.

use crate::contract::Ledger;
use proto::slot::SlotMap;
use proto::{GroupId, NodeId, Slot};
use std::sync::Arc;

/// The partitions of a cluster. Cheap to clone.
#[derive(Clone)]
pub struct Partitions {
    slots: SlotMap,
    ledger: Arc<dyn Ledger>,
}

impl std::fmt::Debug for Partitions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partitions").field("slots", &self.slots).finish_non_exhaustive()
    }
}

impl Partitions {
    /// Creates the partitions of a slot map, stored in `ledger`.
    pub fn new(slots: SlotMap, ledger: Arc<dyn Ledger>) -> Self {
        Self { slots, ledger }
    }
    /// Returns the ledger that stores them.
    pub fn ledger(&self) -> &dyn Ledger {
        &*self.ledger
    }
    /// Returns the partition of a slot.
    pub fn group(&self, slot: Slot) -> GroupId {
        self.slots.group(slot)
    }
    /// Returns the first slot of a partition.
    pub fn first_slot(&self, group: GroupId) -> Slot {
        self.slots.first(group)
    }
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        self.slots.groups()
    }
    /// Updates the cached leader of a slot's partition. `None` clears it.
    pub fn update_leader_hint(&self, slot: Slot, leader: Option<NodeId>) {
        self.ledger.update_leader_hint(self.group(slot), leader);
    }
    /// Returns the nodes that should have a replica of a slot's partition.
    pub fn replicas(&self, slot: Slot) -> Vec<NodeId> {
        self.ledger.replicas(self.group(slot))
    }
    /// Returns the probable leader of a slot's partition, or `None` during an election.
    pub fn leader(&self, slot: Slot) -> Option<NodeId> {
        self.ledger.leader(self.group(slot))
    }
}
