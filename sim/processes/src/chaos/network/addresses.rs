//! The addresses of nodes in their own networks.

use std::net::{IpAddr, Ipv4Addr};

/// Number of addresses for each value of the third byte. The last byte is at least 1.
pub(super) const HOSTS_PER_SUBNET: usize = 200;

/// The address of this process.
pub(super) const HUB_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 255, 254);

pub(super) const TUNNEL_PORT: u16 = 4789;

/// The port at the hub and on the loopback of each node that leads to a service of this process.
pub(super) const LOCAL_PORT: u16 = 8401;

/// The address of a node.
pub(super) fn address(id: usize) -> Ipv4Addr {
    let [_, _, _, _, _, _, _, high] = (id / HOSTS_PER_SUBNET).to_be_bytes();
    let [_, _, _, _, _, _, _, low] = (id % HOSTS_PER_SUBNET + 1).to_be_bytes();
    Ipv4Addr::new(10, 77, high, low)
}

/// The node that has an address.
pub(super) fn node_at(address: IpAddr) -> Option<usize> {
    let IpAddr::V4(address) = address else { return None };
    let [10, 77, high, low] = address.octets() else { return None };
    let place = usize::from(low).checked_sub(1)?;
    (address != HUB_ADDRESS).then_some(usize::from(high) * HOSTS_PER_SUBNET + place)
}
