//! Chooses the node for a request. It stores the known nodes, the nodes to avoid for a moment, and
//! which node served each slot last.

use crate::Addresses;
use crate::client::observer::NoResponse;
use parking_lot::Mutex;
use proto::ids::NodeId;
use proto::slot::Slot;
use proto::units::MonoMs;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Semaphore;

/// Maximum number of concurrent requests to one node: an eighth of what a node accepts by default.
/// While the nodes keep up, no request waits here. When they do not, this bounds the connections.
/// The same number is kept open when idle, because overloaded nodes have no time to open new ones.
pub(super) const IN_FLIGHT_PER_NODE: usize = 512;
/// How long a node is avoided after it refused a connection, if there are others. Then one request
/// tests it, and the others avoid it for this time again, or until it responds.
const EJECTION_MS: u64 = 1_000;
/// How often the client requests the list of members: after a failure, and otherwise.
const REFRESH_AFTER_FAILURE_MS: u64 = 1_000;
const REFRESH_INTERVAL_MS: u64 = 30_000;

/// The addresses of some nodes: a fixed list, or one that follows a directory.
pub trait Seeds: Send + Sync + fmt::Debug {
    /// Returns each address as `host:port`, or that of a proxy with TLS as `https://host`. Called
    /// before every try, so it should return at once.
    fn addresses(&self) -> Vec<String>;
}

impl Seeds for Vec<String> {
    fn addresses(&self) -> Vec<String> {
        self.clone()
    }
}

/// How a node is chosen for a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Routing {
    /// Chooses the node that served the same rider or driver last, or another one if that fails or
    /// there is none. The seeds are the first nodes. The cluster provides the other members, each
    /// with its address for clients (`--http-advertised`). If a seed is a proxy with TLS, only the
    /// seeds are used, because the nodes behind it would get the token unencrypted.
    LastOwner,
    /// Chooses a random seed each time, but not the last one. This proves that every node responds.
    AnySeed,
}

/// A node and its address.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) address: String,
    /// One permit for each concurrent request.
    pub(super) permits: Semaphore,
    /// 0 if the node has responded since it last refused a connection.
    ejected_until: AtomicU64,
}

impl Node {
    fn new(address: &str) -> Self {
        let room = Semaphore::new(IN_FLIGHT_PER_NODE);
        Self { address: address.to_owned(), permits: room, ejected_until: AtomicU64::new(0) }
    }

    fn is_ejected(&self, now: MonoMs) -> bool {
        self.ejected_until.load(Ordering::Relaxed) > now.0
    }

    fn eject(&self, now: MonoMs) {
        self.ejected_until.store(now.plus_ms(EJECTION_MS).0, Ordering::Relaxed);
    }

    /// Returns the node for a request. If that request is a test, the others avoid the node.
    fn chosen(self: &Arc<Self>, now: MonoMs) -> Arc<Self> {
        if self.ejected_until.load(Ordering::Relaxed) > 0 {
            self.eject(now);
        }
        Arc::clone(self)
    }

    /// Notes that the node has responded.
    pub(super) fn responded(&self) {
        self.ejected_until.store(0, Ordering::Relaxed);
    }
}

/// The stored data about the cluster.
#[derive(Debug)]
pub(super) struct NodeSelector {
    seeds: Box<dyn Seeds>,
    routing: Routing,
    known: Mutex<KnownNodes>,
}

#[derive(Debug, Default)]
struct KnownNodes {
    /// The members, from the last response of a node that is ready.
    members: BTreeMap<NodeId, String>,
    /// The nodes by address. Contains only current seeds and members.
    nodes: BTreeMap<String, Arc<Node>>,
    /// Which node served a slot last. At most 65,536 entries, a megabyte.
    last_owners: BTreeMap<Slot, NodeId>,
    is_refreshing: bool,
    /// When the list of members was last requested.
    refreshed_at: Option<MonoMs>,
}

impl NodeSelector {
    pub(super) fn new(seeds: Box<dyn Seeds>, routing: Routing) -> Self {
        Self { seeds, routing, known: Mutex::default() }
    }

    /// Returns the node for a request of this slot: the one that served it last, else a random one.
    /// The random choice excludes the last node and nodes that just refused a connection, if there
    /// are others. `None` if no node is known.
    pub(super) fn choose(
        &self,
        slot: Option<Slot>,
        last: Option<&str>,
        random: u64,
        now: MonoMs,
    ) -> Option<Arc<Node>> {
        let mut known = self.known.lock();
        if let Some(straight) = slot.and_then(|slot| known.last_owner_address(slot))
            && Some(straight) != last
            && let Some(node) = known.nodes.get(straight)
            && !node.is_ejected(now)
        {
            return Some(node.chosen(now));
        }
        let mut all = self.seeds.addresses();
        for member in known.members.values() {
            if !all.contains(member) {
                all.push(member.clone());
            }
        }
        known.set_addresses(&all);
        let nodes: Vec<&Arc<Node>> = all.iter().filter_map(|a| known.nodes.get(a)).collect();
        let rank = |node: &Node| (Some(node.address.as_str()) == last, node.is_ejected(now));
        let best = nodes.iter().map(|node| rank(node)).min()?;
        let equal: Vec<&Arc<Node>> = nodes.into_iter().filter(|node| rank(node) == best).collect();
        let index = usize::try_from(random % equal.len() as u64).unwrap_or(0);
        equal.get(index).map(|node| node.chosen(now))
    }

    /// Stores which node settled a request of this slot.
    pub(super) fn settled(&self, slot: Option<Slot>, by: Option<NodeId>) {
        if self.routing == Routing::LastOwner
            && let (Some(slot), Some(by)) = (slot, by)
        {
            self.known.lock().last_owners.insert(slot, by);
        }
    }

    /// Records that a node did not settle a request of this slot. The next request goes to another
    /// node.
    pub(super) fn failed(
        &self,
        slot: Option<Slot>,
        node: &Node,
        why: Option<NoResponse>,
        now: MonoMs,
    ) {
        let mut known = self.known.lock();
        if let Some(slot) = slot
            && known.last_owner_address(slot) == Some(&node.address)
        {
            known.last_owners.remove(&slot);
        }
        if why == Some(NoResponse::NoConnection) {
            node.eject(now);
            let KnownNodes { members, last_owners: served, .. } = &mut *known;
            served.retain(|_, by| members.get(by) != Some(&node.address));
        }
    }

    /// Returns true if the caller must now request the list of members. It must then call
    /// [`Self::finish_refresh`].
    pub(super) fn begin_refresh(&self, failed: bool, now: MonoMs) -> bool {
        let mut known = self.known.lock();
        let pause_ms = if failed { REFRESH_AFTER_FAILURE_MS } else { REFRESH_INTERVAL_MS };
        let due = known.refreshed_at.is_none_or(|at| now.since(at) >= pause_ms);
        let proxy = || self.seeds.addresses().iter().any(|seed| seed.starts_with("https://"));
        let learns = self.routing == Routing::LastOwner && due && !known.is_refreshing && !proxy();
        if learns {
            (known.is_refreshing, known.refreshed_at) = (true, Some(now));
        }
        learns
    }

    /// Stores the list of members, if the request succeeded. Nodes that are not ready are ignored,
    /// because their view is incomplete.
    pub(super) fn finish_refresh(&self, cluster: Option<Addresses>) {
        let mut known = self.known.lock();
        known.is_refreshing = false;
        if let Some(cluster) = cluster.filter(|cluster| cluster.ready) {
            let members = cluster.members.into_iter();
            known.members = members.map(|member| (member.node, member.http)).collect();
        }
    }
}

impl KnownNodes {
    /// Returns the address of the node that served a slot last.
    fn last_owner_address(&self, slot: Slot) -> Option<&str> {
        self.members.get(self.last_owners.get(&slot)?).map(String::as_str)
    }

    /// Keeps exactly these addresses.
    fn set_addresses(&mut self, all: &[String]) {
        if all.iter().any(|address| !self.nodes.contains_key(address)) {
            self.nodes.retain(|address, _| all.contains(address));
            for address in all {
                let node = || Arc::new(Node::new(address));
                self.nodes.entry(address.clone()).or_insert_with(node);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selector(seeds: &[&str]) -> NodeSelector {
        let seeds: Vec<String> = seeds.iter().map(|seed| (*seed).to_owned()).collect();
        NodeSelector::new(Box::new(seeds), Routing::LastOwner)
    }

    /// A machine that was replaced stays a seed until the gateway is configured again.
    #[test]
    fn a_dead_seed_costs_one_request_a_second_and_the_others_share_its_load() {
        let selector = selector(&["a", "b", "c"]);
        let choose = |random, at_ms| selector.choose(None, None, random, MonoMs(at_ms)).unwrap();
        let shares = |at_ms| {
            let chosen: Vec<Arc<Node>> = (0..600).map(|random| choose(random, at_ms)).collect();
            ["a", "b", "c"].map(|name| chosen.iter().filter(|node| node.address == name).count())
        };
        let dead = choose(0, 0);
        assert_eq!((dead.address.as_str(), shares(0)), ("a", [200; 3]));
        selector.failed(None, &dead, Some(NoResponse::NoConnection), MonoMs(0));
        assert_eq!(shares(999), [0, 300, 300]);
        assert_eq!([shares(1_000)[0], shares(1_999)[0], shares(2_000)[0]], [1, 0, 1]);
        dead.responded();
        assert_eq!(shares(2_000), [200; 3]);
    }

    #[test]
    fn the_nodes_behind_a_proxy_with_tls_get_no_token() {
        assert!(selector(&["10.0.0.1:8001"]).begin_refresh(false, MonoMs(0)));
        assert!(!selector(&["https://api.example.com"]).begin_refresh(true, MonoMs(0)));
    }
}
