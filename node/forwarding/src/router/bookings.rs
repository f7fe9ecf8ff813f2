//! Load shedding of new bookings for overloaded nodes. When a node refuses one, this node refuses
//! further ones for it, for a moment. Otherwise each refusal would load two nodes, and wait for
//! both of them.

use super::{NodeRouter, Owner, Served};
use actors::deps::Context;
use actors::has_responded;
use domain::load_shedding::BURST_MS;
use proto::code::{Code, RETRY_AFTER_MS, Refusal};
use proto::envelope::Route;
use proto::record::Booking;
use proto::rpc::CreateBooking;
use proto::{MonoMs, NodeId, RiderId};
use std::collections::BTreeMap;

/// How long a refusal holds for other bookings at most, in milliseconds. The overloaded node saves
/// its unused admissions for twice this time, so it still admits as many bookings as it can serve.
const REFUSAL_TTL_MAX_MS: u64 = BURST_MS / 2;
/// Maximum number of nodes whose refusals are stored, at some 150 bytes each. Bookings for further
/// nodes are sent to them.
const TRACKED_NODES_MAX: usize = 256;

/// The nodes that have just refused a new booking because they are overloaded.
#[derive(Debug, Default)]
pub(super) struct OverloadedNodes(BTreeMap<NodeId, (MonoMs, Refusal)>);

impl OverloadedNodes {
    /// Stores the refusal of a node. It holds for the retry delay that the node requested, at most
    /// for [`REFUSAL_TTL_MAX_MS`].
    fn record_refusal(&mut self, now: MonoMs, node: NodeId, refusal: &Refusal) {
        self.0.retain(|_, (until, _)| now < *until);
        if self.0.len() < TRACKED_NODES_MAX || self.0.contains_key(&node) {
            let retry_delay_ms = refusal.retry_after_ms.unwrap_or(RETRY_AFTER_MS);
            let until = now.plus_ms(u64::from(retry_delay_ms).min(REFUSAL_TTL_MAX_MS));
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
        let served = self.send(request, context).await;
        if let Err(refusal) = &served.result
            && refusal.code == Code::Overloaded
        {
            // A node that has too many calls to the owner names the owner.
            let node = refusal.owner.unwrap_or(served.by);
            self.overloaded.lock().record_refusal(self.clock.mono(), node, refusal);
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
    use domain::load_shedding::{Overload, Work};

    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);

    fn overloaded(retry_after_ms: u32) -> Refusal {
        let retry_after_ms = Some(retry_after_ms);
        Refusal { retry_after_ms, ..Refusal::new(Code::Overloaded, "this node is overloaded") }
    }

    #[test]
    fn a_refusal_holds_for_one_node_and_no_longer_than_it_says() {
        let mut nodes = OverloadedNodes::default();
        nodes.record_refusal(MonoMs(1_000), ONE, &overloaded(200));
        let held = nodes.cached_refusal(MonoMs(1_199), ONE).unwrap();
        assert_eq!((held.code, held.retry_after_ms), (Code::Overloaded, Some(200)));
        assert!(held.detail.starts_with("n1 is overloaded"), "{held}");
        assert_eq!(nodes.cached_refusal(MonoMs(1_200), ONE), None);
        assert_eq!(nodes.cached_refusal(MonoMs(1_000), TWO), None);
        nodes.record_refusal(MonoMs(2_000), ONE, &overloaded(3_000));
        let until = MonoMs(2_000).plus_ms(REFUSAL_TTL_MAX_MS);
        assert_eq!(nodes.cached_refusal(MonoMs(2_400), ONE).unwrap().retry_after_ms, Some(3_000));
        assert_eq!(nodes.cached_refusal(until, ONE), None);
    }

    #[test]
    fn refusals_of_more_nodes_than_there_is_room_for_are_not_stored() {
        let mut nodes = OverloadedNodes::default();
        for node in 0..=TRACKED_NODES_MAX as u64 {
            nodes.record_refusal(MonoMs(0), NodeId(node), &overloaded(300));
        }
        let last = NodeId(TRACKED_NODES_MAX as u64);
        assert_eq!(
            (nodes.0.len(), nodes.cached_refusal(MonoMs(1), last)),
            (TRACKED_NODES_MAX, None)
        );
        nodes.record_refusal(MonoMs(300), last, &overloaded(300));
        assert_eq!(nodes.0.len(), 1, "refusals that no longer hold are removed");
    }

    /// A node assigns 40 drivers a second, and three nodes get 333 bookings a second for it. It
    /// is just far behind, so it admits nearly 90 % of what it assigns, as without the others' refusals.
    #[test]
    fn an_overloaded_node_admits_as_many_although_others_refuse_bookings_for_it() {
        for retry_after_ms in [200, 1_000, 3_000] {
            let mut node = Overload::default();
            let mut others = [(); 3].map(|()| OverloadedNodes::default());
            let mut measured_at = 0;
            let mut admitted = 0;
            let mut sent = 0;
            for at in 0..70_000 {
                let now = MonoMs(at);
                let counts = u64::from(at >= 30_000);
                let wait_ms = if at < 10_000 { 0 } else { 51 };
                if at % 25 == 0 {
                    node.record_assignment();
                }
                if at >= measured_at + 25 + wait_ms {
                    node.record_lag(now, wait_ms * 1_000);
                    measured_at = at;
                }
                let other = &mut others[usize::try_from(at / 3 % 3).unwrap()];
                if at % 3 == 0 && other.cached_refusal(now, ONE).is_none() {
                    sent += counts;
                    if node.admits(now, Work::NewBooking) {
                        admitted += counts;
                    } else {
                        other.record_refusal(now, ONE, &overloaded(retry_after_ms));
                    }
                }
            }
            assert!((1_360..=1_520).contains(&admitted), "{admitted} of 1600 assigned");
            assert!(sent < 2_200, "{sent} of 13333 bookings were sent to the node");
        }
    }
}
