//! Finds where drivers were last seen. A driver's partition stores the cell, and the cell's
//! replicas store the position.

use crate::ITEMS_PER_REQUEST_MAX;
use futures_util::future::join_all;
use ledger::Partitions;
use membership::Membership;
use proto::rpc::{Context, GetDriverCells, GetLastKnown, GetPositions, LastPosition, Router, Rpc};
use proto::{DriverId, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// The most drivers of one [`DriverLocator::last_known`]. The desk shows 500 jobs.
pub(crate) const LAST_KNOWN_MAX: usize = 1_024;
/// How long [`DriverLocator::last_known`] waits for a node. It asks all of them, so any frozen node
/// delays it, and the first lookup of an emergency has only 200 ms in all.
const LAST_KNOWN_TIMEOUT: Duration = Duration::from_millis(100);

/// What is needed to find drivers.
pub struct DriverLocator<'a> {
    /// Contains the leader of each driver's partition.
    pub partitions: &'a Partitions,
    /// Contains the owner of each cell.
    pub membership: &'a Membership,
    /// Sends the requests to both.
    pub router: &'a dyn Router,
    /// The context of the requests. Each step may take as long as its deadline.
    pub context: Context,
}

impl DriverLocator<'_> {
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
        let mut sought: Vec<(DriverId, u64)> = seen.into_iter().flatten().collect();
        let mut positions = BTreeMap::new();
        // The owners first, and then the next nodes of the ring for those that did not respond.
        for rank in 0..2 {
            let mut by_node: BTreeMap<NodeId, Vec<(DriverId, u64)>> = BTreeMap::new();
            for (driver, ring_key) in sought.drain(..) {
                if let Some(node) = view.cell_owners(ring_key, rank + 1).get(rank) {
                    by_node.entry(*node).or_default().push((driver, ring_key));
                }
            }
            let requests = batches(by_node).map(|(node, sought)| async move {
                self.request(GetPositions { node, sought: sought.clone() }).await.ok_or(sought)
            });
            for response in join_all(requests).await {
                match response {
                    Ok(found) => positions.extend(found.into_iter().map(|fix| (fix.driver, fix))),
                    Err(unanswered) => sought.extend(unanswered),
                }
            }
        }
        positions
    }

    /// Returns where drivers were last whom [`Self::locate`] omits, however long ago that was. It
    /// asks every node, so it is only for staff and emergencies. A node of the previous release
    /// refuses, and so counts as knowing none, like one that responds late.
    pub async fn last_known(&self, drivers: Vec<DriverId>) -> BTreeMap<DriverId, LastPosition> {
        if drivers.is_empty() {
            return BTreeMap::new();
        }
        let view = self.membership.view();
        let nodes = view.members().iter().map(|member| member.id);
        let requests = nodes.map(|node| {
            let request = GetLastKnown { node, drivers: drivers.clone() };
            timeout(LAST_KNOWN_TIMEOUT, self.request(request))
        });
        let responses = join_all(requests).await.into_iter().filter_map(|it| it.ok().flatten());
        let mut found = Vec::from_iter(responses.flatten());
        // Of the positions of one driver, the map keeps the last.
        found.sort_by_key(|position| position.pinged_at);
        found.into_iter().map(|position| (position.driver, position)).collect()
    }

    async fn request<A: Rpc>(&self, request: A) -> Option<A::Response> {
        // The caller retries soon, and then perhaps another node.
        self.router.request(request, self.context).await.ok()
    }
}

/// Splits the items for each node into batches that fit a request.
fn batches<T: Clone>(by_node: BTreeMap<NodeId, Vec<T>>) -> impl Iterator<Item = (NodeId, Vec<T>)> {
    by_node.into_iter().flat_map(|(node, all)| {
        let batches: Vec<Vec<T>> = all.chunks(ITEMS_PER_REQUEST_MAX).map(<[T]>::to_vec).collect();
        batches.into_iter().map(move |batch| (node, batch))
    })
}
