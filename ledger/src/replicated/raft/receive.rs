//! Responds to messages of other replicas, and collects the snapshots that they send.

use crate::replicated::lag::Lags;
use crate::replicated::messages::{Kind, Part, RaftRequest};
use crate::replicated::raft::fork::ForkDetector;
use crate::replicated::raft::format::{self, Format};
use crate::replicated::raft::log::GroupLog;
use crate::replicated::raft::replica::Replica;
use crate::replicated::raft::types::{Snapshot, SnapshotMeta, Types, Vote};
use crate::replicated::state::snapshot::SnapshotAssembler;
use crate::replicated::state::values::segment_references;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use openraft::entry::RaftEntry as _;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use parking_lot::Mutex;
use proto::{GroupId, NodeId, codec};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::timeout;

const INCOMING_SNAPSHOTS_MAX: usize = 8;
/// How long the last part of a snapshot waits for the installation. The connection gives up on a
/// reply after 5 s.
const INSTALL_WAIT: Duration = Duration::from_secs(4);

/// Passes a Raft message to a replica. Returns the encoded reply, and true if the replica accepted
/// its leader or granted a vote. `lags` gets the leader's commit index.
pub(crate) async fn respond(
    replica: &Replica,
    log: &GroupLog,
    lags: &Mutex<Lags>,
    forks: &ForkDetector,
    request: &RaftRequest,
) -> Result<(Bytes, bool), String> {
    fn encode_response<T: Format, E: std::fmt::Display>(
        response: Result<T, E>,
    ) -> Result<Bytes, String> {
        response.map(|response| format::encode(&response).into()).map_err(|error| error.to_string())
    }
    fn decode_request<T: Format>(request: &RaftRequest) -> Result<T, String> {
        format::decode(&request.bytes).map_err(|error| error.to_string())
    }
    // The Raft library responds to nothing until an installation ends. Its silence would hold back
    // the responses of all other groups in the frame.
    if replica.store().is_installing() {
        return Err("the replica is installing a snapshot".into());
    }
    let raft = &replica.raft;
    // The last log entry of the leader that this message could create. A node that is handed a
    // group waits until its log has that entry.
    let leads_from = match request.kind {
        Kind::Append => None,
        Kind::Vote | Kind::PreVote => {
            Some(decode_request::<VoteRequest<Types>>(request)?.last_log_id)
        }
        Kind::HandOver => {
            Some(decode_request::<TransferLeaderRequest<Types>>(request)?.last_log_id().copied())
        }
    };
    if leads_from.is_some_and(|last| log.removed_log_was_longer(last.as_ref())) {
        return Err("a replica removed from this node had a longer log".into());
    }
    match request.kind {
        Kind::Append => {
            let append: AppendEntriesRequest<Types> = decode_request(request)?;
            let ids =
                append.prev_log_id.into_iter().chain(append.entries.iter().map(|it| it.log_id()));
            forks.check(replica, log, append.vote, ids)?;
            // A new leader knows its group's commit index only once an entry of its term is
            // committed.
            let term = append.vote.leader_id.term;
            let commit = append.leader_commit.filter(|id| id.committed_leader_id().term == term);
            let response = raft.append_entries(append).await;
            let heard = !matches!(response, Ok(Err(AppendError::HigherVote(_))) | Err(_));
            if let Some(commit) = commit.filter(|_| heard) {
                lags.lock().record_leader_commit(commit.index);
            }
            Ok((encode_response(response)?, heard))
        }
        Kind::Vote => {
            let response = raft.vote(decode_request(request)?).await;
            let given = matches!(&response, Ok(response) if response.vote_granted);
            if given {
                forks.note_vote();
            }
            Ok((encode_response(response)?, given))
        }
        Kind::PreVote => {
            Ok((encode_response(raft.pre_vote(decode_request(request)?).await)?, false))
        }
        Kind::HandOver => Ok((
            encode_response(raft.handle_transfer_leader(decode_request(request)?).await)?,
            false,
        )),
    }
}

/// Snapshots that are being received, one per group.
#[derive(Default)]
pub(crate) struct IncomingSnapshots {
    arriving: Mutex<BTreeMap<GroupId, IncomingSnapshot>>,
    begun: AtomicU64,
    /// The last complete snapshot of each group.
    installing: Mutex<BTreeMap<GroupId, (TransferId, Installation)>>,
}

/// The sender, and its number for the transfer.
type TransferId = (NodeId, u64);

/// Yields the encoded response of the Raft library, to each request that waits for it.
type Installation = Shared<BoxFuture<'static, Result<Bytes, String>>>;

impl IncomingSnapshots {
    /// Drops the unfinished snapshot of a group whose replica is removed.
    pub(crate) fn forget(&self, group: GroupId) {
        self.arriving.lock().remove(&group);
        self.installing.lock().remove(&group);
    }

    /// Stores a part of a snapshot. The last part installs the snapshot. A large one takes longer
    /// than a request may, so the reply is empty until it is done, and the sender repeats the part.
    pub(crate) async fn receive_part(
        &self,
        from: NodeId,
        replica: &Replica,
        log: &GroupLog,
        forks: &ForkDetector,
        part: Part,
    ) -> Result<Bytes, String> {
        let group = replica.group;
        let text = |error: &dyn std::fmt::Display| error.to_string();
        match part {
            Part::Begin { transfer, vote, meta, header } => {
                let assembly = SnapshotAssembler::new(header).map_err(|error| text(&error))?;
                let vote = format::decode(&vote).map_err(|error| text(&error))?;
                let meta: SnapshotMeta = format::decode(&meta).map_err(|error| text(&error))?;
                forks.check(replica, log, vote, meta.last_log_id.into_iter())?;
                let order = self.begun.fetch_add(1, Ordering::Relaxed);
                let arrival =
                    IncomingSnapshot { order, from, transfer, next: 0, vote, meta, assembly };
                let mut arrivals = self.arriving.lock();
                // The newest transfer of a group replaces one that was interrupted.
                arrivals.insert(group, arrival);
                let oldest = arrivals.iter().min_by_key(|(_, one)| one.order).map(|(at, _)| *at);
                if arrivals.len() > INCOMING_SNAPSHOTS_MAX
                    && let Some(oldest) = oldest
                {
                    arrivals.remove(&oldest);
                }
                Ok(Bytes::new())
            }
            Part::Segment { transfer, id, bytes } => {
                let segment = {
                    let arrivals = self.arriving.lock();
                    let known = arrivals.get(&group);
                    let known = known.filter(|it| (it.from, it.transfer) == (from, transfer));
                    let known = known.ok_or("no such transfer")?;
                    *known.assembly.archive().segments().get(&id).ok_or("no such segment")?
                };
                let segments = replica.store().segments();
                let saved = segments.save((group, id), segment, bytes.into()).await;
                saved.map(|()| Bytes::new()).map_err(|error| text(&error))
            }
            Part::Items { transfer, number, items } => {
                let missing = replica
                    .store()
                    .segments()
                    .files
                    .missing_segments(group, &segment_references(&items));
                let mut arrivals = self.arriving.lock();
                let known = arrivals.get_mut(&group).filter(|known| {
                    (known.from, known.transfer, known.next) == (from, transfer, number)
                });
                let known = known.ok_or("no such transfer")?;
                known.next += 1;
                known.assembly.add(items);
                Ok(codec::encode(&missing).into())
            }
            Part::End { transfer } => {
                let installation = self.installation(replica, (from, transfer))?;
                timeout(INSTALL_WAIT, installation).await.unwrap_or(Ok(Bytes::new()))
            }
        }
    }

    /// Returns the installation of a transfer's snapshot. The first call creates it.
    fn installation(&self, replica: &Replica, id: TransferId) -> Result<Installation, String> {
        let group = replica.group;
        let mut installing = self.installing.lock();
        // A restarted sender reuses its numbers, so a new arrival replaces an installation.
        let arrival = self
            .arriving
            .lock()
            .extract_if(group..=group, |_, it| (it.from, it.transfer) == id)
            .next();
        if let Some((_, IncomingSnapshot { vote, meta, assembly, .. })) = arrival {
            let snapshot = assembly.finish().map_err(|error| error.to_string())?;
            let raft = replica.raft.clone();
            let install = async move {
                let response = raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await;
                response.map(|it| format::encode(&it).into()).map_err(|error| error.to_string())
            };
            installing.insert(group, (id, install.boxed().shared()));
        }
        let known = installing.get(&group).filter(|(known, _)| *known == id);
        Ok(known.ok_or("no such transfer")?.1.clone())
    }
}

pub(in crate::replicated::raft) struct IncomingSnapshot {
    /// Numbers the transfers in the order of their start.
    order: u64,
    from: NodeId,
    transfer: u64,
    next: u32,
    vote: Vote,
    meta: SnapshotMeta,
    assembly: SnapshotAssembler,
}
