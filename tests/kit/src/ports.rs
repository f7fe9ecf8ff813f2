//! Ports on 127.0.0.1 for nodes whose address must be known before they start, and must stay free
//! while they are down. Port 0 would give one that any outgoing connection can take.
//!
//! Several test programs may run at once. Each reserves blocks of ports, by listening on the first
//! port of the block until it exits.

use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;

/// Below the ports of the nodes that `hansom demo` and `hansom bench` start, and below the
/// ephemeral ports of Linux (from 32768) and macOS (from 49152).
const PORTS: Range<u16> = 10_000..22_000;
const BLOCK: u16 = 200;

/// The blocks of this process, each with the ports that it has not given out.
static BLOCKS: Mutex<Vec<(TcpListener, Range<u16>)>> = Mutex::new(Vec::new());

/// Returns a loopback address that is free, and that no other test gets.
pub fn free_address() -> SocketAddr {
    let address = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let is_free = |at: &SocketAddr| TcpListener::bind(at).is_ok();
    let reserve = |first| Some((TcpListener::bind(address(first)).ok()?, first + 1..first + BLOCK));
    let mut blocks = BLOCKS.lock();
    loop {
        if let Some(free) =
            blocks.iter_mut().flat_map(|(_, ports)| ports).map(address).find(is_free)
        {
            return free;
        }
        blocks.push(PORTS.step_by(BLOCK.into()).find_map(reserve).expect("a free block of ports"));
    }
}
