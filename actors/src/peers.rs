//! The actors' client for requests to other actors, on this node or another.
//!
//! A *one-way* request needs no response and may be lost, such as a driver's new availability. A
//! ride causes about seven. They are batched into one message for each node, while the thread has
//! other work, and on a busy node until the next round.

use crate::env::Env;
use crate::locate::DriverLocator;
use futures_util::future::join_all;
use ledger::{BoxFuture, Partitions};
use membership::Membership;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::envelope::{Route, Subject};
use proto::record::Trip;
use proto::rpc::{ActorRequest, Context, GetTrip, LastPosition, OneWay, Request, Router, Rpc};
use proto::{DriverId, NodeId, Scope, codec};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::runtime::Handle;

/// A message takes no further request once it has this many bytes. A frame takes 1 MiB.
const MESSAGE_BYTES: usize = 64 << 10;

/// Maximum number of requests that wait, at some 200 bytes each. Further ones are lost, as they may
/// be in the network.
const QUEUED_ONE_WAY_MAX: usize = 65_536;

/// Timeout of a request that an actor makes for itself, in milliseconds.
const REQUEST_TIMEOUT_MS: u32 = 1_000;

pub(crate) struct Peers {
    pub(crate) env: Arc<Env>,
    pub(crate) router: Arc<dyn Router>,
    pub(crate) membership: Membership,
    pub(crate) partitions: Partitions,
    pub(crate) threads: Handle,
    /// The next batch of one-way requests. Unless it is empty, a task is about to send it.
    pub(crate) unsent: Mutex<Vec<Request>>,
}

impl Peers {
    /// Returns the context of a request that an actor makes for itself.
    pub(crate) fn context(&self) -> Context {
        let Env { node, rng, .. } = &*self.env;
        let trace = u128::from(rng.random()) << 64 | u128::from(rng.random());
        Context {
            trace,
            subject: Subject::Node(*node),
            deadline_ms: REQUEST_TIMEOUT_MS,
            scope: Scope::All,
        }
    }

    /// Sends a request to its owner, with the default timeout.
    pub(crate) fn request<R: Rpc>(
        &self,
        request: R,
    ) -> impl Future<Output = Result<R::Response, Refusal>> {
        self.request_within(request, REQUEST_TIMEOUT_MS)
    }

    pub(crate) fn request_within<R: Rpc>(
        &self,
        request: R,
        timeout_ms: u32,
    ) -> impl Future<Output = Result<R::Response, Refusal>> {
        self.router.request(request, self.context().within_ms(timeout_ms))
    }

    /// Sends a request without decoding its response.
    pub(crate) fn send(&self, request: Request) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        self.router.send(request, self.context())
    }

    /// Returns where drivers were last seen.
    pub(crate) async fn locate(
        &self,
        drivers: impl IntoIterator<Item = DriverId>,
    ) -> BTreeMap<DriverId, LastPosition> {
        let Self { partitions, membership, router, .. } = self;
        DriverLocator { partitions, membership, router: &**router, context: self.context() }
            .locate(drivers)
            .await
    }

    pub(crate) async fn last_position(&self, driver: DriverId) -> Option<LastPosition> {
        self.locate([driver]).await.remove(&driver)
    }

    /// Returns true if the trip that this one follows has ended. The read is safe, because an ended
    /// trip never begins again. A trip that was lost with its region counts as over.
    pub(crate) async fn has_earlier_trip_ended(&self, trip: &Trip) -> Result<bool, Refusal> {
        let Some(earlier) = trip.after else { return Ok(true) };
        match self.request(GetTrip { trip: earlier }).await {
            Ok(earlier) => Ok(earlier.state.is_over()),
            Err(refusal) if refusal.code == Code::TripNotFound => Ok(true),
            Err(refusal) => Err(refusal),
        }
    }

    /// Sends a request soon, once. The caller must not depend on its effect.
    pub(crate) fn send_one_way<A: Rpc>(self: &Arc<Self>, request: A) {
        let mut unsent = self.unsent.lock();
        if unsent.len() < QUEUED_ONE_WAY_MAX {
            unsent.push(request.wrap());
        }
        if unsent.len() == 1 {
            let flush = self.clone().flush_one_way();
            self.threads.spawn(self.env.catch_panic("one-way requests", flush));
        }
    }

    async fn flush_one_way(self: Arc<Self>) {
        self.env.pace.next_round(&*self.env.clock).await;
        tokio::task::yield_now().await;
        let unsent = std::mem::take(&mut *self.unsent.lock());
        let mut by_node: BTreeMap<NodeId, (Vec<_>, usize)> = BTreeMap::new();
        let mut messages = Vec::new();
        for request in unsent {
            let Some(node) = self.owner(request.route()).filter(|node| *node != self.env.node)
            else {
                messages.push(request);
                continue;
            };
            let encoded = codec::encode(&request);
            let (requests, bytes) = by_node.entry(node).or_default();
            if *bytes >= MESSAGE_BYTES {
                messages.push(OneWay { node, requests: std::mem::take(requests) }.wrap());
                *bytes = 0;
            }
            *bytes += encoded.len();
            requests.push(encoded.into());
        }
        let rest =
            by_node.into_iter().map(|(node, (requests, _))| OneWay { node, requests }.wrap());
        messages.extend(rest);
        let context = self.context();
        let _lost = join_all(messages.into_iter().map(|it| self.router.send(it, context))).await;
    }

    fn owner(&self, route: Route) -> Option<NodeId> {
        match route {
            Route::Slot(slot) => self.partitions.leader(slot),
            Route::Cell(ring_key) => self.membership.view().cell_owner(ring_key),
            Route::Node(node) => Some(node),
        }
    }

    /// Serves the requests of another node's message. One whose owner has changed is forwarded.
    pub(crate) async fn serve_one_way(&self, batch: OneWay) -> Result<(), Refusal> {
        let context = self.context();
        let requests = batch.requests.iter().map(|bytes| codec::decode::<Request>(bytes));
        let requests: Result<Vec<_>, _> = requests.collect();
        let requests = requests.map_err(|error| Refusal::new(Code::BadPeer, error.to_string()))?;
        if requests.iter().any(|it| matches!(it, Request::Actors(ActorRequest::OneWay(_)))) {
            return Err(Refusal::new(Code::BadPeer, "one-way batches must not be nested"));
        }
        let _lost = join_all(requests.into_iter().map(|it| self.router.send(it, context))).await;
        Ok(())
    }
}
