//! A network address as an operator writes it: an IP address or a host name, with a port.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

/// The longest host name, in bytes (RFC 1035).
const HOST_LEN_MAX: usize = 253;

/// `10.20.0.11:7101`, `[fd00::11]:7101` or `hansom-1.example.net:7101`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Address {
    Ip(SocketAddr),
    /// The host is in lower case. It is resolved each time it is needed, because it may move.
    Name {
        host: String,
        port: u16,
    },
}

/// The text is not an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not <host>:<port>, as in hansom-1.example.net:7101 or 10.20.0.11:7101")]
pub struct BadAddress(String);

impl Address {
    pub const fn port(&self) -> u16 {
        match self {
            Self::Ip(at) => at.port(),
            Self::Name { port, .. } => *port,
        }
    }

    /// Returns the address if it needs no name lookup.
    pub const fn ip(&self) -> Option<SocketAddr> {
        match self {
            Self::Ip(at) => Some(*at),
            Self::Name { .. } => None,
        }
    }

    /// Returns true if only this machine can reach it, as far as is known without a name lookup.
    pub fn is_loopback(&self) -> bool {
        match self {
            Self::Ip(at) => at.ip().is_loopback(),
            Self::Name { host, .. } => host == "localhost",
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(at: SocketAddr) -> Self {
        Self::Ip(at)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(at) => at.fmt(f),
            Self::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

impl FromStr for Address {
    type Err = BadAddress;
    fn from_str(text: &str) -> Result<Self, BadAddress> {
        if let Ok(at) = text.parse() {
            return Ok(Self::Ip(at));
        }
        let bad = || BadAddress(text.to_owned());
        let (host, port) = text.rsplit_once(':').ok_or_else(bad)?;
        // DNS has no underscores in host names, but the names of containers do.
        let is_label = |label: &str| {
            !label.is_empty()
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        let labels = host.strip_suffix('.').unwrap_or(host);
        // The resolver would read a mistyped `10.20.11` as the address 10.20.0.11.
        let is_number = labels.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        if host.len() > HOST_LEN_MAX || is_number || !labels.split('.').all(is_label) {
            return Err(bad());
        }
        Ok(Self::Name { host: host.to_ascii_lowercase(), port: port.parse().map_err(|_| bad())? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_are_read() {
        for (text, shown, is_loopback) in [
            ("127.0.0.1:7101", "127.0.0.1:7101", true),
            ("[fd00::11]:7101", "[fd00::11]:7101", false),
            ("LocalHost:7101", "localhost:7101", true),
            ("hansom-0.hansom.city.svc.:80", "hansom-0.hansom.city.svc.:80", false),
            ("city_node_1:7101", "city_node_1:7101", false),
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!((address.to_string().as_str(), address.is_loopback()), (shown, is_loopback));
        }
    }

    #[test]
    fn what_is_no_address_is_refused() {
        let long = format!("{}:1", "a".repeat(HOST_LEN_MAX + 1));
        let bad = ["", "a", ":1", "a:", "a:65536", "a..b:1", "a b:1", "http://a:1", "1=a:1"];
        for text in bad.into_iter().chain(["10.20.11:1", "10.0.0.256:1", "fd00::11:1", &long]) {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
