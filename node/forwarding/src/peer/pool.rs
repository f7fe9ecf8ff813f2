//! The dialling side: connections to peers. A peer is dialled when it is first called, and again
//! after a failure for as long as calls arrive.
//!
//! A peer has one connection per [`Lane`], so that large or frequent frames never delay urgent
//! ones. A task of its own keeps each connection (`link`). During the first dial, callers wait for
//! its result. After a failure, calls are refused at once until the task has a connection again; it
//! retries with growing pauses. `Pool::redial` ends a pause when the peer is known to be back.

mod lane;
mod link;
mod liveness;

pub use lane::{IN_FLIGHT_MAX, Lane};

use crate::net::Net;
use crate::peer::handshake::Identity;
use crate::random::SeededRandom;
use link::{Connector, Link, keep_connected, unreachable};
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::envelope::{Envelope, ResponseEnvelope, Subject, decode_response};
use proto::rpc::{HealthCheck, Rpc};
use proto::units::Clock;
use proto::{NodeId, codec};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;

/// A broken link without calls for this long is removed.
const IDLE_LINK_TTL_MS: u64 = 60_000;

/// The time limit of a health check on [`Lane::Calls`], as a multiple of Raft's.
const CALLS_TIMEOUT_FACTOR: u32 = 5;

/// The connections to all peers.
#[derive(Debug)]
pub struct Pool {
    dialler: Arc<Connector>,
    links: Mutex<BTreeMap<LinkKey, Arc<Link>>>,
    /// The threads for the connections of [`Lane::Calls`]. The others stay with their first caller.
    worker_runtime: Handle,
}

/// The node, address and purpose of a link. A node that returns at another address gets a new link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LinkKey {
    node: NodeId,
    at: SocketAddr,
    lane: Lane,
}

impl Pool {
    /// Creates a pool without connections. Those for calls will run on the current runtime.
    pub fn new(
        net: Arc<dyn Net>,
        me: Arc<Identity>,
        rng: Arc<SeededRandom>,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        let dialler = Arc::new(Connector { net, me, rng, clock });
        Arc::new(Self { dialler, links: Mutex::default(), worker_runtime: Handle::current() })
    }

    /// Sends an envelope to a peer and waits for its reply, until the envelope's deadline at most.
    /// After a refusal, the request has no effect, unless the code is RETRY: then it may still take
    /// effect.
    pub async fn call(
        self: &Arc<Self>,
        to: NodeId,
        at: SocketAddr,
        envelope: Envelope,
    ) -> Result<ResponseEnvelope, Refusal> {
        self.call_on(Lane::Calls, to, at, envelope).await
    }

    /// Does what [`Self::call`] does, on the connection of a lane.
    pub(crate) async fn call_on(
        self: &Arc<Self>,
        lane: Lane,
        to: NodeId,
        at: SocketAddr,
        envelope: Envelope,
    ) -> Result<ResponseEnvelope, Refusal> {
        let within = Duration::from_millis(envelope.deadline_ms.into());
        let link = self.link(LinkKey { node: to, at, lane });
        let called = tokio::time::timeout(within, link.call(&self.dialler, to, envelope)).await;
        called.unwrap_or_else(|_| Err(unreachable(to, "did not respond in time")))
    }

    /// Sends a request of this node on the connection of a lane, and returns the typed response.
    /// The peer does not forward the request.
    pub async fn request<A: Rpc>(
        self: &Arc<Self>,
        lane: Lane,
        to: NodeId,
        at: SocketAddr,
        request: A,
        deadline_ms: u32,
    ) -> Result<A::Response, Refusal> {
        let subject = Subject::Node(self.dialler.me.node);
        let route = request.route();
        let payload = codec::encode(&request.wrap()).into();
        let sealed = Envelope::seal(route, subject, self.new_trace(), deadline_ms, payload)?;
        let envelope = Envelope { hops: 1, ..sealed };
        let response = self.call_on(lane, to, at, envelope).await?.open()?;
        decode_response(&response)
    }

    /// Returns true if a peer responds on the lane for consensus within `timeout_ms`, and makes
    /// progress on the lane for calls.
    pub(crate) async fn check_health(
        self: &Arc<Self>,
        node: NodeId,
        at: SocketAddr,
        timeout_ms: u32,
    ) -> bool {
        let check =
            |lane, timeout_ms| self.request(lane, node, at, HealthCheck { node }, timeout_ms);
        // A full lane is a sign of load. Moving cells would only add to it.
        let is_reachable = check(Lane::Consensus, timeout_ms)
            .await
            .err()
            .is_none_or(|refusal| refusal.code == Code::Overloaded);
        let calls = self.link(LinkKey { node, at, lane: Lane::Calls });
        calls.liveness.lock().record_network_check(is_reachable, self.dialler.clock.mono());
        if !is_reachable {
            return false;
        }
        // This counts like any other call, and makes sure that there is one.
        let _counted = check(Lane::Calls, CALLS_TIMEOUT_FACTOR * timeout_ms).await;
        calls.liveness.lock().end_round(self.dialler.clock.mono())
    }

    pub(crate) fn new_trace(&self) -> u128 {
        self.dialler.rng.random_u128()
    }

    /// Returns true if the last dial of a peer has failed, so that calls to it fail at once.
    pub(crate) fn is_down(&self, node: NodeId, at: SocketAddr) -> bool {
        let address = LinkKey { node, at, lane: Lane::Calls };
        self.links.lock().get(&address).is_some_and(|link| link.is_down())
    }

    /// Dials the broken links of a node now, because it has just started or is live again. Callers
    /// wait for that dial.
    pub(crate) fn redial(&self, node: NodeId) {
        self.links.lock().iter().filter(|(address, _)| address.node == node).for_each(
            |(_, link)| {
                link.wake();
            },
        );
    }

    /// Removes all peers and cuts all connections.
    pub fn close(&self) {
        self.links.lock().clear();
    }

    /// Returns the number of connected links, and of all links.
    pub fn counts(&self) -> (usize, usize) {
        let links = self.links.lock();
        (links.values().filter(|link| link.is_up()).count(), links.len())
    }

    fn link(self: &Arc<Self>, address: LinkKey) -> Arc<Link> {
        let now = self.dialler.clock.mono();
        let mut links = self.links.lock();
        let link = links.entry(address).or_insert_with(|| {
            let dialler = Arc::clone(&self.dialler);
            let pool = Arc::downgrade(self);
            let _entered = (address.lane == Lane::Calls).then(|| self.worker_runtime.enter());
            Arc::new(Link::spawn(address.lane, now, move |end| {
                keep_connected(Arc::clone(&dialler), address, end, Weak::clone(&pool))
            }))
        });
        link.mark_used(now);
        Arc::clone(link)
    }

    /// Removes a link if it had no calls for a while. Returns true if it is gone.
    fn remove_if_idle(&self, address: LinkKey) -> bool {
        let now = self.dialler.clock.mono();
        let mut links = self.links.lock();
        let unasked = links
            .get(&address)
            .is_none_or(|link| now.since(link.last_used_at()) > IDLE_LINK_TTL_MS);
        if unasked {
            links.remove(&address);
        }
        unasked
    }
}
