//! Requests whose senders need neither a response nor their effect, such as a driver's new
//! availability. A ride causes about seven. They are collected while the thread has other work, and
//! then travel as one message to each node.

use super::Runtime;
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::envelope::Route;
use proto::rpc::{ActorRequest, OneWay, Request, Rpc};
use proto::{NodeId, codec};
use std::collections::BTreeMap;

/// A message takes no further request once it has this many bytes. A frame takes 1 MiB.
const MESSAGE_BYTES: usize = 64 << 10;

/// Maximum number of requests that wait, at some 200 bytes each. Further ones are lost, as they may be
/// in the network.
const UNSENT_MAX: usize = 65_536;

/// The requests that wait for the next message. A task is about to send them unless there are none.
#[derive(Default)]
pub(super) struct Unsent(Mutex<Vec<Request>>);

impl Runtime {
    /// Sends a request soon, once. The caller must not depend on its effect.
    pub(super) fn send_once<A: Rpc>(&self, request: A) {
        let mut unsent = self.0.unsent.0.lock();
        if unsent.len() < UNSENT_MAX {
            unsent.push(request.wrap());
        }
        if unsent.len() == 1 {
            self.0.threads.spawn(self.clone().send_one_way());
        }
    }

    async fn send_one_way(self) {
        tokio::task::yield_now().await;
        let deps = self.deps();
        let unsent = std::mem::take(&mut *self.0.unsent.0.lock());
        let mut by_node: BTreeMap<NodeId, (Vec<_>, usize)> = BTreeMap::new();
        let mut messages = Vec::new();
        for request in unsent {
            let Some(node) = self.owner(request.route()).filter(|node| *node != deps.node) else {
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
        let context = self.background();
        let _lost = join_all(messages.into_iter().map(|it| deps.router.send(it, context))).await;
    }

    fn owner(&self, route: Route) -> Option<NodeId> {
        match route {
            Route::Slot(slot) => self.deps().partitions.leader(slot),
            Route::Cell(ring_key) => self.deps().membership.view().cell_owner(ring_key),
            Route::Node(node) => Some(node),
        }
    }

    /// Serves the requests of another node's message. One whose owner has changed is forwarded.
    pub(super) async fn take_one_way(&self, batch: OneWay) -> Result<(), Refusal> {
        let context = self.background();
        let requests = batch.requests.iter().map(|bytes| codec::decode::<Request>(bytes));
        let requests: Result<Vec<_>, _> = requests.collect();
        let requests = requests.map_err(|error| Refusal::new(Code::BadPeer, error.to_string()))?;
        if requests.iter().any(|it| matches!(it, Request::Actors(ActorRequest::OneWay(_)))) {
            return Err(Refusal::new(Code::BadPeer, "one-way batches must not be nested"));
        }
        let _lost =
            join_all(requests.into_iter().map(|it| self.deps().router.send(it, context))).await;
        Ok(())
    }
}
