//! Load shedding of new bookings. When an overloaded leader refuses a booking, this node briefly
//! caches the refusal, and rejects further bookings for that leader without forwarding them.
//! Otherwise each refusal would cost work on both nodes.

use actors::has_responded;
use forwarding::router::{NodeRouter, Owner, Served};
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::envelope::Route;
use proto::record::Booking;
use proto::rpc::{Context, CreateBooking};
use proto::units::Clock;
use proto::{MonoMs, NodeId, RiderId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The minimum time for which a refusal is cached, in milliseconds. It is far below the half second
/// for which a new booking can occupy a leader, so that freed capacity is soon used again. A
/// refusal that took longer to arrive is cached for its round-trip time, because a slow leader also
/// frees capacity slowly.
const REFUSAL_TTL_MS: u64 = 50;
/// The maximum time for which a refusal is cached, in milliseconds. Slow refusals are cached for
/// longer, but a very slow one may be due to a failover rather than to lasting overload.
const REFUSAL_TTL_MAX_MS: u64 = 500;
/// Maximum number of nodes whose refusals are stored, at some 150 bytes each. Bookings for any
/// further nodes are always forwarded.
const TRACKED_NODES_MAX: usize = 256;

/// The nodes that have just refused a new booking because they are overloaded.
#[derive(Debug, Default)]
struct OverloadedNodes(BTreeMap<NodeId, (MonoMs, Refusal)>);

impl OverloadedNodes {
    fn record_refusal(&mut self, sent_at: MonoMs, now: MonoMs, node: NodeId, refusal: &Refusal) {
        self.0.retain(|_, (until, _)| now < *until);
        if self.0.len() < TRACKED_NODES_MAX || self.0.contains_key(&node) {
            let until = now.plus_ms(now.since(sent_at).clamp(REFUSAL_TTL_MS, REFUSAL_TTL_MAX_MS));
            let detail =
                format!("{node} is overloaded; this request created no booking; retry later");
            self.0.insert(node, (until, Refusal { detail, ..refusal.clone() }));
        }
    }

    /// Returns a node's last refusal, unless it has expired.
    fn cached_refusal(&self, now: MonoMs, node: NodeId) -> Option<Refusal> {
        let (until, refusal) = self.0.get(&node)?;
        (now < *until).then(|| refusal.clone())
    }
}

/// Sends each new booking to the leader of its rider's partition, and remembers which leaders are
/// overloaded.
pub(crate) struct BookingAdmission {
    me: NodeId,
    router: Arc<NodeRouter>,
    clock: Arc<dyn Clock>,
    overloaded: Mutex<OverloadedNodes>,
}

impl BookingAdmission {
    pub(crate) fn new(me: NodeId, router: Arc<NodeRouter>, clock: Arc<dyn Clock>) -> Self {
        Self { me, router, clock, overloaded: Mutex::default() }
    }

    /// Refuses a new booking if the leader of the rider's partition has just refused another one
    /// because of overload. A retry of an admitted booking passes, and is recognized by its
    /// idempotency key, `key`.
    pub(crate) fn admit(&self, rider: RiderId, key: Option<u64>) -> Result<(), Refusal> {
        let Some(leader) = self.leader_of(rider) else { return Ok(()) };
        let refusal = self.overloaded.lock().cached_refusal(self.clock.mono(), leader);
        match refusal.filter(|_| self.is_first_attempt(rider, key)) {
            Some(refusal) => {
                self.router.count_refusal(&refusal);
                Err(refusal)
            }
            None => Ok(()),
        }
    }

    /// Sends a new booking to the leader of the rider's partition.
    pub(crate) async fn book(&self, request: CreateBooking, context: Context) -> Served<Booking> {
        let sent_at = self.clock.mono();
        let served = self.router.send(request, context).await;
        if let Err(refusal) = &served.result
            && refusal.code == Code::Overloaded
        {
            // Find out which node is overloaded. Usually it is the one that refused. But a node
            // that refuses because it has too many calls in flight to the leader names that leader
            // in `owner`.
            let node = refusal.owner.unwrap_or(served.by);
            self.overloaded.lock().record_refusal(sent_at, self.clock.mono(), node, refusal);
        }
        served
    }

    fn leader_of(&self, rider: RiderId) -> Option<NodeId> {
        match self.router.owner(Route::Slot(rider.slot())) {
            Owner::Me => Some(self.me),
            Owner::Other { id, .. } => Some(id),
            Owner::NoLeader | Owner::Unknown => None,
        }
    }

    /// Returns true if this node's replica shows that the idempotency key is new. A node without a
    /// replica cannot tell, and returns false. A replica is up to 150 ms behind, so a very early
    /// retry can be mistaken for a new request and refused. The next retry then gets the booking.
    fn is_first_attempt(&self, rider: RiderId, key: Option<u64>) -> bool {
        let Some(key) = key else { return true };
        let Some(partitions) = self.router.partitions() else { return false };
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
    fn a_refusal_is_cached_per_node_until_it_expires() {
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
    fn the_refusal_cache_is_bounded() {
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
