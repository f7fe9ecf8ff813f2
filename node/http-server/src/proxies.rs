//! Finds the address of a client behind trusted proxies.

use axum::http::{Extensions, HeaderMap};
use forwarding::net::connections::{ClientAddress, ConnectionPermit};
use ipnet::IpNet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// Returns the source of a request, by its connection and its headers.
pub fn client_address(
    request: &Extensions,
    headers: &HeaderMap,
    proxies: &[IpNet],
) -> ClientAddress {
    let peer =
        request.get::<Arc<ConnectionPermit>>().map_or(Ipv4Addr::UNSPECIFIED.into(), |it| it.peer);
    let forwarded = headers.get_all("x-forwarded-for").iter();
    behind_proxies(peer, forwarded.filter_map(|list| list.to_str().ok()), proxies)
}

/// Returns the source of a request that came from `peer`. `forwarded` are the values of its
/// `X-Forwarded-For` headers. Each proxy appends the address that it saw, and a client can
/// write anything before that. So the list counts from its end, as long as it names trusted
/// proxies.
fn behind_proxies<'a>(
    peer: IpAddr,
    forwarded: impl DoubleEndedIterator<Item = &'a str>,
    proxies: &[IpNet],
) -> ClientAddress {
    let mut hops = forwarded.flat_map(|list| list.split(',')).rev().map(str::trim);
    let mut address = peer.to_canonical();
    while proxies.iter().any(|proxy| proxy.contains(&address))
        && let Some(hop) = hops.next().and_then(hop_address)
    {
        address = hop.to_canonical();
    }
    address.into()
}

/// Reads an address in `X-Forwarded-For`. Some proxies add the port.
fn hop_address(text: &str) -> Option<IpAddr> {
    text.parse().ok().or_else(|| text.parse().ok().map(|at: std::net::SocketAddr| at.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trusted_proxy_says_where_a_request_comes_from() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let proxies = ["10.0.0.0/8".parse().unwrap()];
        for (peer, forwarded, source) in [
            ("192.0.2.1", "198.51.100.7", "192.0.2.1"),
            ("10.0.0.1", "198.51.100.7", "198.51.100.7"),
            ("10.0.0.1", "203.0.113.9, 198.51.100.7:4711, 10.0.0.2", "198.51.100.7"),
            ("::ffff:10.0.0.1", "2001:db8::1", "2001:db8::2"),
            ("10.0.0.1", "unknown", "10.0.0.1"),
        ] {
            let found = behind_proxies(ip(peer), [forwarded].into_iter(), &proxies);
            assert_eq!(found, ip(source).into(), "{peer} {forwarded}");
        }
    }
}
