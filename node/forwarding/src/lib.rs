//! Request routing, modelled on Uber's library ringpop: any node accepts a request, finds its
//! owner, and then has to **handle or forward** it.
//!
//! | ringpop | here |
//! |---|---|
//! | `lookup(key)` | [`router::NodeRouter::owner`] |
//! | `handleOrProxy`, `HandleOrForward` | [`router::NodeRouter::send`]. The decision is the pure function [`router::decide`]. |
//! | TChannel | [`peer`], on tarpc |
//! | SWIM and the hash ring | the crate [`membership`], on chitchat |
//!
//! ringpop has one kind of owner, the node that the hash ring gives for a key. During a network
//! partition, two nodes can own a key. That is harmless for the positions in an H3 cell, so cells
//! work the same way here. Two owners of a driver's record could give the driver two rides, so the
//! owner of a record is the Raft leader of its partition.
//!
//! The sender's view may be outdated. The receiver therefore looks the owner up again, and may
//! forward the request once more. After two hops the request is refused, and the client retries.
//!
//! [`clock`], [`random`] and [`net`] are a node's only sources of time, randomness and sockets, so
//! that the deterministic simulation can replace them.

pub mod clock;
pub mod metrics;
pub mod net;
pub mod peer;
pub mod random;
pub mod router;

pub use ledger::spans;
