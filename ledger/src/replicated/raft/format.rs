//! The bytes of votes, log entries, members and Raft messages, on disk and between nodes.
//!
//! Data outlives the release that wrote it, and two releases run side by side during an upgrade. So
//! an update of the Raft library must not change a byte. The library is built without its feature
//! `serde`, and each of its types has a counterpart here. If the library adds a field or a variant,
//! the conversion no longer compiles. These types evolve by the rules of [`proto::codec`].

use crate::replicated::raft::types::{self as lib, Types};
use crate::replicated::state::StampedCommand;
use openraft::{EntryPayload, raft};
use proto::NodeId;
use proto::codec::{self, CodecError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A type of the Raft library that is stored or sent.
pub(crate) trait Format {
    /// Its counterpart, which decides the bytes.
    type Own: Serialize + DeserializeOwned;

    fn to_own(&self) -> Self::Own;
    fn from_own(own: Self::Own) -> Self;
}

/// Encodes a value of the Raft library.
pub(crate) fn encode<T: Format>(value: &T) -> Vec<u8> {
    codec::encode(&value.to_own())
}

/// Decodes a value of the Raft library. It must use all of `bytes`.
pub(crate) fn decode<T: Format>(bytes: &[u8]) -> Result<T, CodecError> {
    codec::decode(bytes).map(T::from_own)
}

impl<T: Format> Format for Option<T> {
    type Own = Option<T::Own>;

    fn to_own(&self) -> Self::Own {
        self.as_ref().map(T::to_own)
    }
    fn from_own(own: Self::Own) -> Self {
        own.map(T::from_own)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LogId {
    term: u64,
    index: u64,
}

impl Format for lib::LogId {
    type Own = LogId;

    fn to_own(&self) -> LogId {
        let Self { leader_id, index } = *self;
        LogId { term: leader_id.term, index }
    }
    fn from_own(LogId { term, index }: LogId) -> Self {
        Self::new_term_index(term, index)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Vote {
    candidate: Candidate,
    /// True once a quorum has granted the vote.
    committed: bool,
}

#[derive(Serialize, Deserialize)]
struct Candidate {
    term: u64,
    /// No release writes `None`.
    node: Option<u64>,
}

impl Format for lib::Vote {
    type Own = Vote;

    fn to_own(&self) -> Vote {
        let Self { leader_id, committed } = *self;
        let candidate = Candidate { term: leader_id.term, node: Some(leader_id.voted_for) };
        Vote { candidate, committed }
    }
    fn from_own(Vote { candidate: Candidate { term, node }, committed }: Vote) -> Self {
        Self { committed, ..Self::new(term, node.unwrap_or(NodeId::NONE.0)) }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Membership {
    /// One set of voters, or two while they change (joint consensus).
    voters: Vec<BTreeSet<u64>>,
    /// Voters and learners.
    nodes: BTreeMap<u64, Node>,
}

/// A group stores nothing about a member. Addresses come from gossip.
#[derive(Serialize, Deserialize)]
struct Node {}

impl Format for lib::Membership {
    type Own = Membership;

    fn to_own(&self) -> Membership {
        let nodes = self.nodes().map(|(id, _)| (*id, Node {})).collect();
        Membership { voters: self.get_joint_config().clone(), nodes }
    }
    fn from_own(Membership { voters, nodes }: Membership) -> Self {
        Self::new_with_defaults(voters, nodes.into_keys())
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    id: LogId,
    payload: Payload,
}

#[derive(Serialize, Deserialize)]
enum Payload {
    /// The first entry of a new leader.
    Blank,
    Command(StampedCommand),
    Membership(Membership),
}

impl Format for lib::Entry {
    type Own = Entry;

    fn to_own(&self) -> Entry {
        let Self { log_id, payload } = self;
        let payload = match payload {
            EntryPayload::Blank => Payload::Blank,
            // The clone shares the bytes of the command.
            EntryPayload::Normal(stamped) => Payload::Command(stamped.clone()),
            EntryPayload::Membership(members) => Payload::Membership(members.to_own()),
        };
        Entry { id: log_id.to_own(), payload }
    }
    fn from_own(Entry { id, payload }: Entry) -> Self {
        let payload = match payload {
            Payload::Blank => EntryPayload::Blank,
            Payload::Command(stamped) => EntryPayload::Normal(stamped),
            Payload::Membership(members) => EntryPayload::Membership(Format::from_own(members)),
        };
        Self { log_id: Format::from_own(id), payload }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotMeta {
    last: Option<LogId>,
    members: Members,
    /// Always empty.
    name: String,
}

/// The members of a group, and the entry that set them.
#[derive(Serialize, Deserialize)]
struct Members {
    since: Option<LogId>,
    membership: Membership,
}

impl Format for lib::SnapshotMeta {
    type Own = SnapshotMeta;

    fn to_own(&self) -> SnapshotMeta {
        let Self { last_log_id, last_membership: stored } = self;
        let members =
            Members { since: stored.log_id().to_own(), membership: stored.membership().to_own() };
        SnapshotMeta { last: last_log_id.to_own(), members, name: String::new() }
    }
    fn from_own(SnapshotMeta { last, members, name: _ }: SnapshotMeta) -> Self {
        let Members { since, membership } = members;
        Self {
            last_log_id: Format::from_own(last),
            last_membership: lib::Members::new(
                Format::from_own(since),
                Format::from_own(membership),
            ),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct AppendRequest {
    vote: Vote,
    previous: Option<LogId>,
    entries: Vec<Entry>,
    committed: Option<LogId>,
}

impl Format for raft::AppendEntriesRequest<Types> {
    type Own = AppendRequest;

    fn to_own(&self) -> AppendRequest {
        let Self { vote, prev_log_id, entries, leader_commit } = self;
        AppendRequest {
            vote: vote.to_own(),
            previous: prev_log_id.to_own(),
            entries: entries.iter().map(Format::to_own).collect(),
            committed: leader_commit.to_own(),
        }
    }
    fn from_own(AppendRequest { vote, previous, entries, committed }: AppendRequest) -> Self {
        Self {
            vote: Format::from_own(vote),
            prev_log_id: Format::from_own(previous),
            entries: entries.into_iter().map(Format::from_own).collect(),
            leader_commit: Format::from_own(committed),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AppendResponse {
    /// The follower's log matches up to this entry.
    Accepted(Option<LogId>),
    /// The follower lacks the entry `previous`. `hint` describes its log, to shorten the leader's
    /// search.
    Conflict {
        previous: LogId,
        hint: Option<Vec<LogId>>,
    },
    HigherVote(Vote),
}

impl Format for raft::AppendResult<Types> {
    type Own = AppendResponse;

    fn to_own(&self) -> AppendResponse {
        match self {
            Ok(last) => AppendResponse::Accepted(last.to_own()),
            Err(raft::AppendError::Conflict { log_id, hint }) => AppendResponse::Conflict {
                previous: log_id.to_own(),
                hint: hint.as_ref().map(|it| it.log_ids.iter().map(Format::to_own).collect()),
            },
            Err(raft::AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote.to_own()),
        }
    }
    fn from_own(own: AppendResponse) -> Self {
        match own {
            AppendResponse::Accepted(last) => Ok(Format::from_own(last)),
            AppendResponse::Conflict { previous, hint } => {
                let hint = hint.map(|ids| ids.into_iter().map(Format::from_own).collect());
                let hint = hint.map(raft::ConflictHint::new);
                Err(raft::AppendError::Conflict { log_id: Format::from_own(previous), hint })
            }
            AppendResponse::HigherVote(vote) => {
                Err(raft::AppendError::HigherVote(Format::from_own(vote)))
            }
        }
    }
}

/// A request for a vote or a pre-vote.
#[derive(Serialize, Deserialize)]
pub(crate) struct VoteRequest {
    vote: Vote,
    last: Option<LogId>,
    /// The vote of the leader that has handed the group to the candidate.
    handed_over_by: Option<Vote>,
}

impl Format for raft::VoteRequest<Types> {
    type Own = VoteRequest;

    fn to_own(&self) -> VoteRequest {
        let Self { vote, last_log_id, leadership_transfer_from } = self;
        VoteRequest {
            vote: vote.to_own(),
            last: last_log_id.to_own(),
            handed_over_by: leadership_transfer_from.to_own(),
        }
    }
    fn from_own(VoteRequest { vote, last, handed_over_by }: VoteRequest) -> Self {
        Self {
            vote: Format::from_own(vote),
            last_log_id: Format::from_own(last),
            leadership_transfer_from: Format::from_own(handed_over_by),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteResponse {
    vote: Vote,
    granted: bool,
    last: Option<LogId>,
}

impl Format for raft::VoteResponse<Types> {
    type Own = VoteResponse;

    fn to_own(&self) -> VoteResponse {
        let Self { vote, vote_granted, last_log_id } = self;
        VoteResponse { vote: vote.to_own(), granted: *vote_granted, last: last_log_id.to_own() }
    }
    fn from_own(VoteResponse { vote, granted, last }: VoteResponse) -> Self {
        Self {
            vote: Format::from_own(vote),
            vote_granted: granted,
            last_log_id: Format::from_own(last),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct HandOverRequest {
    from: Vote,
    to: u64,
    last: Option<LogId>,
}

impl Format for raft::TransferLeaderRequest<Types> {
    type Own = HandOverRequest;

    fn to_own(&self) -> HandOverRequest {
        let last = self.last_log_id().map(Format::to_own);
        HandOverRequest { from: self.from_leader().to_own(), to: *self.to_node_id(), last }
    }
    fn from_own(HandOverRequest { from, to, last }: HandOverRequest) -> Self {
        Self::new(Format::from_own(from), to, Format::from_own(last))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum HandOverRefusal {
    VoteChanged { expected: Vote, actual: Vote },
    LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
}

impl Format for raft::TransferLeaderResponse<Types> {
    type Own = Result<(), HandOverRefusal>;

    fn to_own(&self) -> Self::Own {
        self.as_ref().copied().map_err(|error| match error {
            raft::TransferLeaderError::VoteChanged { expected, actual } => {
                let expected = expected.to_own();
                let actual = actual.to_own();
                HandOverRefusal::VoteChanged { expected, actual }
            }
            raft::TransferLeaderError::LogNotFlushed { expected, actual } => {
                let expected = expected.to_own();
                let actual = actual.to_own();
                HandOverRefusal::LogNotFlushed { expected, actual }
            }
        })
    }
    fn from_own(own: Self::Own) -> Self {
        own.map_err(|refusal| match refusal {
            HandOverRefusal::VoteChanged { expected, actual } => {
                let expected = Format::from_own(expected);
                let actual = Format::from_own(actual);
                raft::TransferLeaderError::VoteChanged { expected, actual }
            }
            HandOverRefusal::LogNotFlushed { expected, actual } => {
                let expected = Format::from_own(expected);
                let actual = Format::from_own(actual);
                raft::TransferLeaderError::LogNotFlushed { expected, actual }
            }
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotResponse {
    vote: Vote,
}

impl Format for raft::SnapshotResponse<Types> {
    type Own = SnapshotResponse;

    fn to_own(&self) -> SnapshotResponse {
        let Self { vote } = self;
        SnapshotResponse { vote: vote.to_own() }
    }
    fn from_own(SnapshotResponse { vote }: SnapshotResponse) -> Self {
        Self { vote: Format::from_own(vote) }
    }
}

#[cfg(test)]
mod tests;
