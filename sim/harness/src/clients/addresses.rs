//! The addresses of the nodes for clients. A seat is a position in the cluster that one node has.
//! When another node replaces it, that node takes over the seat with its own addresses. Clients
//! then find the new node there, as behind a load balancer.

use api::client::Seeds;
use parking_lot::RwLock;
use std::net::SocketAddr;
use std::sync::Arc;

/// The addresses of all seats. Clones are cheap, and share all changes.
#[derive(Debug, Clone)]
pub struct NodeAddresses(Arc<RwLock<Vec<SocketAddr>>>);

impl NodeAddresses {
    /// Creates the list, with one address for each seat.
    pub fn new(addresses: Vec<SocketAddr>) -> Self {
        Self(Arc::new(RwLock::new(addresses)))
    }

    /// The number of seats.
    pub fn seats(&self) -> usize {
        self.0.read().len()
    }

    /// The address of a seat.
    pub fn at(&self, seat: usize) -> SocketAddr {
        self.0.read()[seat]
    }

    /// The seat of an address. `None` if no seat has it.
    pub fn seat_of(&self, address: &str) -> Option<usize> {
        let doors = self.0.read();
        doors.iter().position(|door| door.to_string() == address)
    }

    /// Changes the address of a seat, because another node has it now.
    pub fn moved(&self, seat: usize, to: SocketAddr) {
        self.0.write()[seat] = to;
    }
}

/// The address of one seat, for clients that use only this node.
#[derive(Debug)]
pub(crate) struct Door(pub(crate) NodeAddresses, pub(crate) usize);

impl Seeds for Door {
    fn addresses(&self) -> Vec<String> {
        vec![self.0.at(self.1).to_string()]
    }
}

impl Seeds for NodeAddresses {
    fn addresses(&self) -> Vec<String> {
        let doors = self.0.read();
        doors.iter().map(SocketAddr::to_string).collect()
    }
}
