//! The last known addresses of other nodes, and the task that dials nodes which start again.
//!
//! Gossip may consider a node dead that can still be reached, and a replica must be called in any
//! case. The order is: the live address, the last known address, the address from before the last
//! restart.

use super::pool::Pool;
use membership::View;
use parking_lot::Mutex;
use proto::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum number of nodes that are remembered, about 50 bytes each. A replaced node gets a new id,
/// so this is one replacement per day for ten years. A node beyond this limit can be reached only
/// while it is live.
const KNOWN_NODES_MAX: usize = 4_096;

/// The addresses of nodes.
#[derive(Debug)]
pub struct Addresses {
    views: watch::Receiver<Arc<View>>,
    known: Mutex<BTreeMap<NodeId, SocketAddr>>,
}

impl Addresses {
    /// Starts with the addresses from before the restart. [`Self::follow`] adds those of members.
    pub fn new(
        views: watch::Receiver<Arc<View>>,
        stored: BTreeMap<NodeId, SocketAddr>,
    ) -> Arc<Self> {
        Arc::new(Self { views, known: Mutex::new(stored) })
    }

    /// Returns the address of a node: the current one, or else the last known one.
    pub fn of(&self, node: NodeId) -> Option<SocketAddr> {
        let live = self.views.borrow().member(node).map(|member| member.peer);
        live.or_else(|| self.known.lock().get(&node).copied())
    }

    /// Remembers the address of each member. Makes the pool dial a node at once when it has started
    /// again or is live again. Runs until the membership ends.
    pub async fn follow(self: Arc<Self>, pool: Arc<Pool>) {
        let mut views = self.views.clone();
        let mut live: BTreeMap<NodeId, u64> = BTreeMap::new();
        loop {
            let view = Arc::clone(&views.borrow_and_update());
            for member in view.members() {
                self.remember(member.id, member.peer);
                if live.get(&member.id) != Some(&member.generation) {
                    pool.redial(member.id);
                }
            }
            live = view.members().iter().map(|member| (member.id, member.generation)).collect();
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    fn remember(&self, node: NodeId, at: SocketAddr) {
        let mut known = self.known.lock();
        if known.len() < KNOWN_NODES_MAX || known.contains_key(&node) {
            known.insert(node, at);
        }
    }
}
