//! The frozen bytes of Raft's values. See [`samples::frozen`].

use super::{Format, decode, encode};
use crate::replicated::raft::types::{
    Entry, LogId, Members, Membership, RaftEntry, SnapshotMeta, Types, Vote,
};
use crate::replicated::state::StampedCommand;
use openraft::raft::{
    AppendEntriesRequest, AppendError, ConflictHint, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use proto::WallMs;
use proto::machine::Level;
use samples::frozen::{check_as, named};
use std::fmt::Debug;

fn check<T: Format + Debug, const N: usize>(file: &str, values: [(&str, T); N]) {
    check_as(&format!("ledger/raft_{file}.hex"), named(values), encode, decode);
}

fn id(index: u64) -> LogId {
    LogId::new_term_index(3, index)
}

/// Node 4 replaces node 3, and node 5 is a learner.
fn joint() -> Membership {
    Membership::new_with_defaults(vec![[1, 2, 3].into(), [1, 2, 4].into()], [5])
}

fn command() -> Entry {
    let command = b"command"[..].into();
    let stamped = StampedCommand {
        at: WallMs(1_700_000_000_000),
        step: None,
        is_in_doubt: false,
        level: Level(1),
        command,
        system_op: None,
    };
    Entry::new_normal(id(300), stamped)
}

#[test]
fn the_log_keeps_its_bytes() {
    check("log_id", [("LogId", id(300))]);
    check("vote", [("Requested", Vote::new(4, 2)), ("Committed", Vote::new_committed(4, 2))]);
    let members = Entry::new_membership(id(301), joint());
    let blank = Entry::new_blank(id(299));
    check("entry", [("Blank", blank), ("Command", command()), ("Membership", members)]);
    let last_membership = Members::new(Some(id(301)), joint());
    let meta = SnapshotMeta { last_log_id: Some(id(400)), last_membership };
    check("snapshot_meta", [("Empty", SnapshotMeta::default()), ("Joint", meta)]);
}

#[test]
fn raft_messages_keep_their_bytes() {
    let (vote, higher) = (Vote::new_committed(3, 1), Vote::new(4, 2));
    let (last, earlier) = (Some(id(299)), Some(id(298)));

    let append = |prev_log_id, entries, leader_commit| AppendEntriesRequest::<Types> {
        vote,
        prev_log_id,
        entries,
        leader_commit,
    };
    let probe = append(None, Vec::new(), None);
    check("append", [("Probe", probe), ("Entries", append(last, vec![command()], earlier))]);
    let hint = Some(ConflictHint::<Types>::new(vec![id(1), id(298)]));
    let responses = [
        ("Accepted", Ok(last)),
        ("Conflict", Err(AppendError::Conflict { log_id: id(299), hint })),
        ("HigherVote", Err(AppendError::HigherVote(higher))),
    ];
    check("append_response", responses);

    let election = VoteRequest::<Types>::new(higher, None);
    let handed =
        VoteRequest { vote: higher, last_log_id: last, leadership_transfer_from: Some(vote) };
    check("vote_request", [("Election", election), ("HandedOver", handed)]);
    let granted = VoteResponse::<Types>::new(higher, None, true);
    let refused = VoteResponse::new(vote, last, false);
    check("vote_response", [("Granted", granted), ("Refused", refused)]);

    check("hand_over", [("Request", TransferLeaderRequest::<Types>::new(vote, 2, last))]);
    let changed = TransferLeaderError::VoteChanged { expected: vote, actual: higher };
    let behind = TransferLeaderError::LogNotFlushed { expected: last, actual: earlier };
    let done: TransferLeaderResponse<Types> = Ok(());
    let responses = [("Done", done), ("VoteChanged", Err(changed)), ("LogNotFlushed", Err(behind))];
    check("hand_over_response", responses);

    check("snapshot_response", [("Response", SnapshotResponse::<Types>::new(vote))]);
}
