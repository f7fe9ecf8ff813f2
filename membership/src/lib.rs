//! Gossip, the hash ring and the view of the live members: which nodes are alive, and which node
//! owns a cell.
//!
//! # What a node gets from it
//!
//! [`Membership::start`] joins the cluster. After that, [`Membership::view`] always returns one
//! immutable [`View`]: the live members, the ring over them, and whether this node may serve
//! requests. A request takes one view and uses it until the end. There are two kinds of ownership,
//! with different guarantees:
//!
//! | | soft state: cells | durable state: partitions |
//! |---|---|---|
//! | owner | [`View::cell_owner`]: the ring over *live* members | its group's leader; `ledger` agrees on the replicas |
//! | when a member dies | its cells pass to others within a second | a replica takes over, see `ledger` |
//! | two members may disagree | yes, for a gossip round or as long as a network is split | about the leader, for a moment; only one can commit |
//!
//! # The protocol
//!
//! Every 100 ms a member exchanges digests with three others. With them go heartbeat counters and
//! small properties: addresses, zone, weight, version, split table version (chitchat's
//! scuttlebutt reconciliation). There are no pings. A member is silent when no digest has had a
//! higher counter of it for eight times the mean interval. It is removed from the view when the
//! silence has lasted two ticks. Measured: after a crash of one of five members, all others have
//! removed it after 0.50 to 0.79 s, median 0.67 s. A goodbye ([`Membership::stop`]) takes 0.1 s.
//!
//! * **Identity.** A [`NodeId`](proto::NodeId) belongs to a disk. Its generation, which is
//!   [persisted](generation) and rises, identifies one start of the node. Gossip never takes back a
//!   generation that it has seen die. For some 100 ms after a restart it shows both, and the higher
//!   one counts.
//! * **Members.** A process is a member if the [`Transport`] delivers its messages. In a node, that
//!   is `forwarding::peer::gossip`, whose connections need the cluster's key and id. So a node
//!   starts gossip only once it knows its cluster and its id, which `forwarding::peer::discovery`
//!   finds out. A node that has just started owns no cells until it can serve them
//!   ([`Membership::set_weight`]).
//! * **After a pause** (SIGSTOP, a stalled machine) a process sees all other members as silent,
//!   although the silence was its own. It detects the pause from its clock and removes no member
//!   for a second. The two ticks before a removal alone hide most of it. Without both, the process
//!   loses its view every time.
//!
//! # Consistency
//!
//! Nothing here is decided by consensus. Views converge within some 0.3 s of a join and 0.8 s of a
//! death, if the network delivers messages. Until then two members may both act as the owner of a
//! cell, or neither. That is harmless, because cells only nominate drivers and the partition
//! decides. Two things *are* the same everywhere, without any message. One is the ring of a given
//! set of members ([`Ring::version`] shows whether two sets are equal). The other is the ring key
//! of a cell under a given [`SplitTable`].
//!
//! # Use in a simulation
//!
//! Everything outside is passed to `start` as three values: the configuration, a [`Transport`], and
//! a [`Clock`](proto::units::Clock), which only measures ticks. Timers are tokio's, so a simulation
//! that controls tokio's time controls this too. chitchat chooses its gossip peers with the
//! process's own randomness. A simulation that must be replayable has to seed that at a lower
//! level.
//!
//! # Not done
//!
//! * The caller must agree on the split table. Members with different tables refuse each other's
//!   forwards for the cells concerned. A difference of 5 s is logged, and nothing repairs it.
//! * Load is not gossiped, and the ring does not follow it. A weight changes when a node begins to
//!   serve.

pub mod address;
pub mod config;
pub mod cover;
pub mod generation;
mod gossip;
pub mod links;
pub mod member;
pub mod membership;
mod properties;
pub mod ready;
pub mod ring;
mod roster;
pub mod seal;
pub mod split;
pub mod transport;
pub mod view;

pub use address::{Address, BadAddress};
pub use config::{Config, ConfigError};
pub use cover::NearbyKey;
pub use generation::{GenerationError, next_generation};
pub use gossip::GOSSIP_INTERVAL;
pub use member::{Fingerprints, Member};
pub use membership::{Membership, MembershipError};
pub use ready::NotReady;
pub use ring::Ring;
pub use seal::{ClusterKey, KeyRing, Purpose, Seal};
pub use split::{SplitError, SplitTable};
pub use transport::Transport;
pub use view::{Parts, View};

// Only its features are needed; see the root manifest.
use num_traits as _;
