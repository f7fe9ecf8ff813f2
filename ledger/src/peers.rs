//! How the replicas of a group exchange frames of bytes. The ledger names nodes. The implementation
//! of [`Peers`] has their addresses and opens the connections.

use crate::contract::BoxFuture;
use proto::NodeId;

/// The largest frame, in bytes. The connection's own message limit is higher.
pub const FRAME_BYTES_MAX: usize = 768 << 10;

/// The connection for a frame. A snapshot must not delay a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Votes, heartbeats and log entries: small and urgent.
    Consensus,
    /// Parts of snapshots: large and not urgent.
    Snapshots,
}

/// The peer did not reply. It may or may not have received the frame.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{to} cannot be reached: {why}")]
pub struct Unreachable {
    /// The node that was called.
    pub to: NodeId,
    /// What went wrong.
    pub why: String,
}

/// Sends frames to the ledgers of other nodes. A call waits at most a second or two. The ledger has
/// shorter time limits of its own, and drops the future when they pass.
pub trait Peers: Send + Sync + 'static {
    /// Sends one frame of at most [`FRAME_BYTES_MAX`] bytes and returns the reply.
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        frame: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, Unreachable>>;
}

/// Handles the frames that peers send.
pub trait Receive: Send + Sync + 'static {
    /// Returns the reply to a frame. A malformed frame or an unknown sender also gets a reply.
    fn receive(&self, frame: Vec<u8>) -> BoxFuture<'_, Vec<u8>>;
}
