//! The types of the Raft library, with the parameters that this ledger gives them.

use crate::contract::Committed;
use crate::replicated::state::StampedCommand;
use openraft::EmptyNode;
#[cfg(test)]
pub(crate) use openraft::entry::RaftEntry;
use openraft::impls::leader_id_std;
use openraft_rt::deterministic_rng::DeterministicRng;
use openraft_rt_tokio::TokioRuntime;

/// The result of an applied entry. `None` for entries that are not commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EntryResult(pub(crate) Option<Committed>);

openraft::declare_raft_types!(
    /// The Raft types. There is one leader per term. Randomness comes from a seed, so that a
    /// simulation can replay an election.
    pub(crate) Types:
        D = StampedCommand,
        R = EntryResult,
        NodeId = u64,
        Node = EmptyNode,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = DeterministicRng<TokioRuntime>,
);

pub(crate) type LogId = openraft::alias::LogIdOf<Types>;
pub(crate) type Vote = openraft::alias::VoteOf<Types>;
pub(crate) type Entry = openraft::alias::EntryOf<Types>;
pub(crate) type Membership = openraft::Membership<u64, EmptyNode>;
pub(crate) type Members = openraft::alias::StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<Types>;
#[cfg(test)]
pub(crate) type Append = openraft::raft::AppendEntriesRequest<Types>;
#[cfg(test)]
pub(crate) type Ballot = openraft::raft::VoteRequest<Types>;
pub(crate) type Snapshot =
    openraft::alias::SnapshotOf<Types, crate::replicated::state::snapshot::StateSnapshot>;
