//! Opens the ports of a node.

use crate::startup::error::StartError;
use forwarding::net::Listener;
use std::net::SocketAddr;

pub(super) async fn bind(
    net: &dyn forwarding::net::Net,
    at: SocketAddr,
    purpose: &'static str,
) -> Result<Box<dyn Listener>, StartError> {
    net.bind(at).await.map_err(|source| StartError::Bind { at, purpose, source })
}

/// Returns the address of a listener, with the actual port if any port was requested. The IP
/// address stays the configured one, because a simulated network may only know an unspecified one.
pub(super) fn address(listener: &dyn Listener, requested: SocketAddr) -> SocketAddr {
    let port = listener.local_addr().map_or(requested.port(), |bound| bound.port());
    SocketAddr::new(requested.ip(), port)
}
