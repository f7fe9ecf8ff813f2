//! Finds where drivers were last seen. A driver's partition stores the cell, and the cell's owner
//! stores the position.

use crate::runtime::BATCH_MAX;
use crate::runtime::deps::{Context, Router};
use futures_util::future::join_all;
use ledger::Partitions;
use membership::Membership;
use proto::rpc::{GetDriverCells, GetPositions, LastPosition, Rpc};
use proto::{DriverId, NodeId};
use std::collections::BTreeMap;

/// What is needed to find drivers.
pub struct Directory<'a> {
    /// Contains the leader of each driver's partition.
    pub partitions: &'a Partitions,
    /// Contains the owner of each cell.
    pub membership: &'a Membership,
    /// Sends the requests to both.
    pub router: &'a dyn Router,
    /// The context of the requests. Each of the two may take as long as its deadline.
    pub context: Context,
}

impl Directory<'_> {
    /// Returns the last known positions of drivers. For both steps, each node gets one message for
    /// up to 8,192 drivers. The result omits drivers without a ping in the last minute, and drivers
    /// whose nodes do not respond.
    pub async fn locate(
        &self,
        drivers: impl IntoIterator<Item = DriverId>,
    ) -> BTreeMap<DriverId, LastPosition> {
        let mut by_leader: BTreeMap<NodeId, Vec<DriverId>> = BTreeMap::new();
        for driver in drivers {
            if let Some(leader) = self.partitions.leader(driver.slot()) {
                by_leader.entry(leader).or_default().push(driver);
            }
        }
        let requests = batches(by_leader).map(|(node, drivers)| async move {
            let keys = self.request(GetDriverCells { node, drivers: drivers.clone() }).await;
            let keys = keys.into_iter().flatten();
            drivers.into_iter().zip(keys).filter_map(|(driver, key)| Some((driver, key?))).collect()
        });
        let seen: Vec<Vec<(DriverId, u64)>> = join_all(requests).await;

        let view = self.membership.view();
        let mut by_owner: BTreeMap<NodeId, Vec<(DriverId, u64)>> = BTreeMap::new();
        for (driver, ring_key) in seen.into_iter().flatten() {
            if let Some(owner) = view.cell_owner(ring_key) {
                by_owner.entry(owner).or_default().push((driver, ring_key));
            }
        }
        let requests =
            batches(by_owner).map(|(node, sought)| self.request(GetPositions { node, sought }));
        let positions = join_all(requests).await.into_iter().flatten().flatten();
        positions.map(|fix| (fix.driver, fix)).collect()
    }

    async fn request<A: Rpc>(&self, request: A) -> Option<A::Response> {
        // The caller retries soon, and then perhaps another node.
        self.router.request(request, self.context).await.ok()
    }
}

/// Splits the items for each node into batches that fit a request.
fn batches<T: Clone>(by_node: BTreeMap<NodeId, Vec<T>>) -> impl Iterator<Item = (NodeId, Vec<T>)> {
    by_node.into_iter().flat_map(|(node, all)| {
        let batches: Vec<Vec<T>> = all.chunks(BATCH_MAX).map(<[T]>::to_vec).collect();
        batches.into_iter().map(move |batch| (node, batch))
    })
}
