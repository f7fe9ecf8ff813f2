//! Why a member's view cannot be trusted. Whether it sees enough members is the node's decision,
//! because only the ledger knows which nodes the cluster has.

/// Why a node may not serve requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// Another process with the same id has this generation, which is not lower than its own.
    #[error("another process runs under its id as generation {generation}")]
    Superseded { generation: u64 },
    /// Gossip has ended, by a stop or a fault, so the view is no longer updated.
    #[error("gossip has ended")]
    GossipEnded,
}
