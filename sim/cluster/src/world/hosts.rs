//! The names and addresses of the simulated machines.

use std::net::SocketAddr;

/// The most machines of a run, with those that join.
pub const MACHINES_MAX: usize = 24;
/// The port on which nodes call each other.
pub const PEER_PORT: u16 = 7101;

/// The address that turmoil gives a host. Hosts get addresses in order of lookup.
pub(crate) fn ip(index: usize) -> String {
    format!("192.168.0.{}", index + 1)
}

/// The address of a node's HTTP API.
pub fn http(index: usize) -> SocketAddr {
    format!("{}:8001", ip(index)).parse().expect("an address")
}

/// The address of a node's listener for emergencies: the default one.
pub fn sos(index: usize) -> SocketAddr {
    format!("{}:9001", ip(index)).parse().expect("an address")
}

/// The name of a host. The node on it often has the same id, but gets that from its cluster.
pub fn name(index: usize) -> String {
    format!("n{}", index + 1)
}

/// The names of machines, for reports.
pub fn names(machines: impl IntoIterator<Item = usize>) -> String {
    let names: Vec<String> = machines.into_iter().map(name).collect();
    names.join(" ")
}
