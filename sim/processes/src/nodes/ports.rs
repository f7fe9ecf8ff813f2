//! Finds free ports for nodes that are killed and restarted. Port 0 does not work: the system then
//! assigns a port from the range of outgoing connections. While a node is down, any client's
//! connection could take that port. Even a connection to the port itself could, because on loopback
//! it may connect to itself.

use rand::TryRng;
use rand::rngs::SysRng;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// Below the range of outgoing connections on Linux (from 32768), and above the ports of process
/// tests.
const FIRST_PORT: u32 = 22_000;
const PORT_COUNT: u32 = 10_000;
/// Maximum number of ports that are tried. With half of the range taken, all tries fail once in
/// 10^30 cases.
const TRIES_MAX: usize = 100;

/// Returns a loopback address that was free a moment ago, and is not among `taken`.
pub(crate) fn free(taken: &[SocketAddr]) -> std::io::Result<SocketAddr> {
    let mut last = std::io::Error::from(std::io::ErrorKind::AddrInUse);
    for _ in 0..TRIES_MAX {
        // Not from the run's seed: two runs with the same seed must not choose the same port.
        let random = SysRng.try_next_u32().map_err(std::io::Error::other)?;
        let Ok(port) = u16::try_from(FIRST_PORT + random % PORT_COUNT) else { continue };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        if taken.contains(&address) {
            continue;
        }
        match TcpListener::bind(address) {
            Ok(_) => return Ok(address),
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_differ_and_can_be_bound() {
        let one = free(&[]).unwrap();
        let two = free(&[one]).unwrap();
        assert_ne!(one, two);
        assert!(one.port() < 32_768);
        TcpListener::bind(one).unwrap();
    }
}
