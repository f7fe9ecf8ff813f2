//! The addresses of the nodes for clients. A node index is a position in the cluster that one node
//! has. When another node replaces it, that node takes over the node index with its own addresses.
//! Clients then find the new node there, as behind a load balancer.

use api::client::Seeds;
use parking_lot::RwLock;
use std::net::SocketAddr;
use std::sync::Arc;

/// The addresses of all node indexes. Clones are cheap, and share all changes.
#[derive(Debug, Clone)]
pub struct NodeAddresses(Arc<RwLock<Vec<SocketAddr>>>);

impl NodeAddresses {
    /// Creates the list, with one address for each node index.
    pub fn new(addresses: Vec<SocketAddr>) -> Self {
        Self(Arc::new(RwLock::new(addresses)))
    }

    /// The number of node indexes.
    pub fn node_count(&self) -> usize {
        self.0.read().len()
    }

    /// The address of a node index.
    pub fn at(&self, node_index: usize) -> SocketAddr {
        self.0.read()[node_index]
    }

    /// The node index of an address. `None` if no node index has it.
    pub fn index_of(&self, address: &str) -> Option<usize> {
        let addresses = self.0.read();
        addresses.iter().position(|known| known.to_string() == address)
    }

    /// Replaces all addresses.
    pub fn set(&self, addresses: Vec<SocketAddr>) {
        *self.0.write() = addresses;
    }

    pub fn all(&self) -> Vec<SocketAddr> {
        self.0.read().clone()
    }

    /// Changes the address of a node index, because another node has it now.
    pub fn set_address(&self, node_index: usize, to: SocketAddr) {
        self.0.write()[node_index] = to;
    }
}

/// The address of one node index, for clients that use only this node.
#[derive(Debug)]
pub struct OneAddress(pub NodeAddresses, pub usize);

impl Seeds for OneAddress {
    fn addresses(&self) -> Vec<String> {
        vec![self.0.at(self.1).to_string()]
    }
}

impl Seeds for NodeAddresses {
    fn addresses(&self) -> Vec<String> {
        let addresses = self.0.read();
        addresses.iter().map(SocketAddr::to_string).collect()
    }
}
