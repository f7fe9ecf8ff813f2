//! Load shedding of new bookings for overloaded nodes. When a node refuses one, this node refuses
//! further ones for it, for a moment. Otherwise each refusal would load two nodes, and wait for
//! both of them.

use super::{NodeRouter, Owner, Served};
use actors::deps::Context;
use actors::has_responded;
use proto::code::{Code, Refusal};
use proto::envelope::Route;
use proto::record::Booking;
use proto::rpc::CreateBooking;
use proto::{MonoMs, NodeId, RiderId};
use std::collections::BTreeMap;

/// How long a refusal holds for other bookings, in milliseconds. Permits that become free meanwhile
/// stay unused, so it is short against the half second for which a booking holds one. A
/// refusal that took longer to arrive holds for as long, because permits are then held longer too.
const REFUSAL_TTL_MS: u64 = 50;
/// Maximum number of nodes whose refusals are stored, at some 150 bytes each. Bookings for further
/// nodes are sent to them.
const TRACKED_NODES_MAX: usize = 256;

/// The nodes that have just refused a new booking because they are overloaded.
#[derive(Debug, Default)]
pub(super) struct OverloadedNodes(BTreeMap<NodeId, (MonoMs, Refusal)>);

impl OverloadedNodes {
    fn record_refusal(&mut self, sent_at: MonoMs, now: MonoMs, node: NodeId, refusal: &Refusal) {
        self.0.retain(|_, (until, _)| now < *until);
        if self.0.len() < TRACKED_NODES_MAX || self.0.contains_key(&node) {
            let until = now.plus_ms(now.since(sent_at).max(REFUSAL_TTL_MS));
            let detail =
                format!("{node} is overloaded; this request created no booking; retry later");
            self.0.insert(node, (until, Refusal { detail, ..refusal.clone() }));
        }
    }

    /// Returns the refusal that holds for new bookings of a node. `None` if they may be sent there.
    fn cached_refusal(&self, now: MonoMs, node: NodeId) -> Option<Refusal> {
        let (until, refusal) = self.0.get(&node)?;
        (now < *until).then(|| refusal.clone())
    }
}

impl NodeRouter {
    /// Refuses a new booking if the leader of the rider's partition has just refused another one
    /// because of overload. A repeat of an admitted booking is not refused; `key` is its
    /// idempotency key.
    pub fn admit_booking(&self, rider: RiderId, key: Option<u64>) -> Result<(), Refusal> {
        let Some(leader) = self.leader_of(rider) else { return Ok(()) };
        let refusal = self.overloaded.lock().cached_refusal(self.clock.mono(), leader);
        match refusal.filter(|_| self.is_new(rider, key)) {
            Some(refusal) => {
                self.count_refusal(&refusal);
                Err(refusal)
            }
            None => Ok(()),
        }
    }

    /// Sends a new booking to the leader of the rider's partition.
    pub async fn book(&self, request: CreateBooking, context: Context) -> Served<Booking> {
        let sent_at = self.clock.mono();
        let served = self.send(request, context).await;
        if let Err(refusal) = &served.result
            && refusal.code == Code::Overloaded
        {
            // A node that has too many calls to the owner names the owner.
            let node = refusal.owner.unwrap_or(served.by);
            self.overloaded.lock().record_refusal(sent_at, self.clock.mono(), node, refusal);
        }
        served
    }

    fn leader_of(&self, rider: RiderId) -> Option<NodeId> {
        match self.owner(Route::Slot(rider.slot())) {
            Owner::Me => Some(self.me),
            Owner::Other { id, .. } => Some(id),
            Owner::NoLeader | Owner::Unknown => None,
        }
    }

    /// Returns true if this node's replica shows that a request is no repeat. Without a replica,
    /// only the leader knows. A replica is up to 150 ms behind. A repeat that comes earlier is
    /// refused once more, and its next try gets the booking.
    fn is_new(&self, rider: RiderId, key: Option<u64>) -> bool {
        let Some(key) = key else { return true };
        let Some(partitions) = self.partitions.get() else { return false };
        partitions.replicas(rider.slot()).contains(&self.me)
            && has_responded(partitions, rider, key) == Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);

    fn overloaded(retry_after_ms: u32) -> Refusal {
        let retry_after_ms = Some(retry_after_ms);
        Refusal { retry_after_ms, ..Refusal::new(Code::Overloaded, "this node is overloaded") }
    }

    #[test]
    fn a_refusal_holds_for_one_node_and_for_a_moment() {
        let mut nodes = OverloadedNodes::default();
        nodes.record_refusal(MonoMs(1_000), MonoMs(1_000), ONE, &overloaded(200));
        let held = nodes.cached_refusal(MonoMs(999 + REFUSAL_TTL_MS), ONE).unwrap();
        assert_eq!((held.code, held.retry_after_ms), (Code::Overloaded, Some(200)));
        assert!(held.detail.starts_with("n1 is overloaded"), "{held}");
        assert_eq!(nodes.cached_refusal(MonoMs(1_000 + REFUSAL_TTL_MS), ONE), None);
        assert_eq!(nodes.cached_refusal(MonoMs(1_000), TWO), None);
        nodes.record_refusal(MonoMs(1_000), MonoMs(1_400), TWO, &overloaded(200));
        assert!(nodes.cached_refusal(MonoMs(1_799), TWO).is_some(), "a slow refusal holds longer");
    }

    #[test]
    fn refusals_of_more_nodes_than_there_is_room_for_are_not_stored() {
        let mut nodes = OverloadedNodes::default();
        for node in 0..=TRACKED_NODES_MAX as u64 {
            nodes.record_refusal(MonoMs(0), MonoMs(0), NodeId(node), &overloaded(300));
        }
        let last = NodeId(TRACKED_NODES_MAX as u64);
        assert_eq!(
            (nodes.0.len(), nodes.cached_refusal(MonoMs(1), last)),
            (TRACKED_NODES_MAX, None)
        );
        nodes.record_refusal(MonoMs(300), MonoMs(300), last, &overloaded(300));
        assert_eq!(nodes.0.len(), 1, "refusals that no longer hold are removed");
    }
}
