//! Carries the messages of gossip: over connections between nodes, or in a test's memory.

use std::net::SocketAddr;
use std::task::{Context, Poll};

/// Exchanges messages with the members of one cluster, and with nobody else.
///
/// A message that cannot be sent is dropped, because the next round repeats its contents. Sending
/// never waits: gossip has one loop, so a slow peer would make this member look dead to all others.
pub trait Transport: Send + Sync + 'static {
    /// Sends the first message of an exchange. A member that receives it always replies.
    fn send(&mut self, to: SocketAddr, message: Vec<u8>);

    /// Replies to the message that was received last.
    fn reply(&mut self, message: Vec<u8>);

    /// Polls for the next message. `None` ends gossip.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>>;
}
