//! The Raft library's network. Messages of many groups to one peer share a frame. A snapshot is
//! sent in parts on a separate connection.

use crate::pace::Pace;
use crate::peers::{FRAME_BYTES_MAX, Lane, Peers};
use crate::replicated::disk_monitor::DiskMonitor;
use crate::replicated::messages::{Body, Frame, Kind, LedgerResponse, Part, RaftRequest};
use crate::replicated::raft::format::{self, Format};
use crate::replicated::raft::types::{Entry, Snapshot, Types, Vote};
use crate::replicated::rollback::{RollbackDetector, Stamp};
use crate::replicated::seeded_bugs::{SeededBug, SeededBugs};
use crate::replicated::spares::Spares;
use crate::replicated::state::archive::Archive;
use crate::replicated::state::segment_files::{PROGRESS_INTERVAL_SEGMENTS, Segments};
use crate::replicated::state::snapshot::StateSnapshot;
use crate::replicated::state::values::SegmentId;
use crate::store::DiskId;
use crate::task_monitor::TaskMonitor;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, EntryPayload, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use proto::units::Clock;
use proto::{GroupId, NodeId, codec};
use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot};

/// Messages that wait for a frame to one peer: a few per group.
const QUEUED_MESSAGES_MAX: usize = 1_024;
/// Frames in flight to one peer, for each of the two priorities. With few frames in flight, later
/// messages share the next frame. With only one, a lost frame would block all messages until its
/// time limit.
const FRAMES_IN_FLIGHT_MAX: usize = 4;
/// Bytes of messages in a frame. The rest of [`FRAME_BYTES_MAX`] is for headers.
const MESSAGES_BYTES: usize = FRAME_BYTES_MAX / 2;
/// Maximum number of encoded entries in one append, in bytes, unless a single entry is larger.
const APPEND_BYTES: usize = MESSAGES_BYTES / 2;
/// The largest command, in bytes. An entry must fit in a frame.
pub(crate) const COMMAND_BYTES_MAX: usize = APPEND_BYTES;
/// An append with this many entries is a batch already.
const LONG_APPEND_ENTRIES: usize = 64;
/// Time limit for the reply to a frame.
const FRAME_TIMEOUT: Duration = Duration::from_millis(1_000);
/// Time limit for the reply to a part of a snapshot.
const SNAPSHOT_PART_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a sender asks whether its snapshot is installed. Each request waits 4 s for that, so
/// this allows ten minutes.
const INSTALL_POLLS_MAX: usize = 150;
/// Approximate size of a snapshot part, in bytes.
const SNAPSHOT_PART_BYTES: usize = 128 << 10;
/// Snapshots that are sent at once, and received at once.
const SNAPSHOT_CONCURRENCY: usize = 2;

type RpcResult<T> = Result<T, RPCError<Types>>;

/// Sends frames to all peers.
pub(crate) struct PeerSender {
    me: NodeId,
    disk: DiskId,
    pub(crate) rollback: RollbackDetector,
    pub(crate) disk_monitor: DiskMonitor,
    pub(crate) spares: Spares,
    pace: Pace,
    clock: Arc<dyn Clock>,
    peers: Arc<dyn Peers>,
    queues: Mutex<BTreeMap<(NodeId, bool), mpsc::Sender<OutgoingMessage>>>,
    snapshots: Semaphore,
    transfers: AtomicU64,
    frames: AtomicU64,
    monitor: TaskMonitor,
}

/// A Raft message and the channel for its reply.
struct OutgoingMessage {
    request: RaftRequest,
    response: oneshot::Sender<Result<Bytes, String>>,
}

impl PeerSender {
    pub(crate) fn new(
        me: NodeId,
        disk: DiskId,
        rollback: RollbackDetector,
        peers: Arc<dyn Peers>,
        pace: Pace,
        clock: Arc<dyn Clock>,
        monitor: TaskMonitor,
    ) -> Arc<Self> {
        Arc::new(Self {
            me,
            disk,
            rollback,
            disk_monitor: DiskMonitor::default(),
            spares: Spares::default(),
            pace,
            clock,
            peers,
            queues: Mutex::default(),
            snapshots: Semaphore::new(SNAPSHOT_CONCURRENCY),
            transfers: AtomicU64::new(0),
            frames: AtomicU64::new(0),
            monitor,
        })
    }

    pub(crate) fn frames_sent(&self) -> u64 {
        self.frames.load(Ordering::Relaxed)
    }

    fn queue_for(self: &Arc<Self>, to: NodeId, urgent: bool) -> mpsc::Sender<OutgoingMessage> {
        let mut queues = self.queues.lock();
        let queue = queues.entry((to, urgent)).or_insert_with(|| {
            let (queue, queued) = mpsc::channel(QUEUED_MESSAGES_MAX);
            let sending = Arc::clone(self).send_frames(to, urgent, queued);
            tokio::spawn(self.monitor.must_not_panic("messages to replicas", sending));
            queue
        });
        queue.clone()
    }

    /// Sends a Raft message to a peer's replica and returns the reply.
    async fn send(
        self: &Arc<Self>,
        to: NodeId,
        urgent: bool,
        request: RaftRequest,
    ) -> Result<Bytes, String> {
        let (response, responded) = oneshot::channel();
        let queued = OutgoingMessage { request, response };
        self.queue_for(to, urgent)
            .try_send(queued)
            .map_err(|_| "the send queue is full".to_owned())?;
        responded.await.unwrap_or_else(|_| Err("the request was dropped".to_owned()))
    }

    /// Packs queued messages into frames until all senders are gone.
    async fn send_frames(
        self: Arc<Self>,
        to: NodeId,
        urgent: bool,
        mut queue: mpsc::Receiver<OutgoingMessage>,
    ) {
        let out = Arc::new(Semaphore::new(FRAMES_IN_FLIGHT_MAX));
        while let Some(first) = queue.recv().await {
            let Ok(room) = Arc::clone(&out).acquire_owned().await else { return };
            // The groups send their heartbeats at the same time. Let the other groups add theirs to
            // this frame.
            tokio::task::yield_now().await;
            let mut requests = Vec::new();
            let mut waiting = Vec::new();
            let mut bytes = 0;
            let mut next = Some(first);
            while let Some(OutgoingMessage { request: one, response }) = next {
                bytes += one.bytes.len();
                requests.push(one);
                waiting.push(response);
                next = if bytes < MESSAGES_BYTES { queue.try_recv().ok() } else { None };
            }
            let sender = Arc::clone(&self);
            tokio::spawn(async move {
                let sent_at = sender.clock.mono();
                let reply = sender
                    .call(to, Lane::Consensus, FRAME_TIMEOUT, Body::RaftRequest(requests))
                    .await;
                if !urgent {
                    let took = Duration::from_millis(sender.clock.mono().since(sent_at));
                    let took = if reply.is_ok() { took } else { FRAME_TIMEOUT };
                    sender.spares.record_round_trip(to, took);
                }
                let responses = match reply {
                    Ok(LedgerResponse::Responses(responses))
                        if responses.len() == waiting.len() =>
                    {
                        responses
                    }
                    Ok(other) => vec![Err(format!("unexpected reply {other:?}")); waiting.len()],
                    Err(why) => vec![Err(why); waiting.len()],
                };
                for (waiting, response) in waiting.into_iter().zip(responses) {
                    let _ = waiting.send(response); // the caller may be gone
                }
                drop(room);
            });
        }
    }

    /// Returns true for a Raft message while the disk is stalled. Such a message is neither sent
    /// nor served.
    pub(crate) fn is_withdrawn(&self, body: &Body) -> bool {
        matches!(body, Body::RaftRequest(_) | Body::Snapshot(..)) && self.disk_monitor.is_stalled()
    }

    /// Sends one frame and returns the reply.
    pub(crate) async fn call(
        &self,
        to: NodeId,
        lane: Lane,
        within: Duration,
        body: Body,
    ) -> Result<LedgerResponse, String> {
        if self.is_withdrawn(&body) {
            return Err("the disk of this node is stalled".to_owned());
        }
        self.frames.fetch_add(1, Ordering::Relaxed);
        let stamp = self.rollback.stamp_for(to);
        let frame = codec::encode(&Frame { from: self.me, disk: self.disk, stamp, body });
        let response = tokio::time::timeout(within, self.peers.call(to, lane, frame)).await;
        let response = response.map_err(|_| format!("{to} did not reply in time"))?;
        let response = response.map_err(|error| error.to_string())?;
        let (stamp, reply): (Stamp, LedgerResponse) =
            codec::decode(&response).map_err(|error| format!("reply of {to}: {error}"))?;
        self.rollback.check(to, stamp).map(|()| reply).map_err(|error| error.to_string())
    }
}

/// Creates the network clients of a group.
pub(crate) struct RaftClientFactory {
    pub(crate) group: GroupId,
    pub(crate) sender: Arc<PeerSender>,
    pub(crate) segments: Segments,
    pub(crate) seeded_bugs: SeededBugs,
}

impl RaftNetworkFactory<Types> for RaftClientFactory {
    type Network = Client;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Client {
        let sender = Arc::clone(&self.sender);
        let segments = self.segments.clone();
        let group = self.group;
        let to = NodeId(target);
        let seeded_bugs = self.seeded_bugs;
        Client { group, to, sender, segments, urgent: false, seeded_bugs }
    }

    /// Heartbeats have their own queue, so that they do not wait behind entries.
    async fn new_heartbeat_client(&mut self, target: u64, node: &EmptyNode) -> Client {
        Client { urgent: true, ..self.new_client(target, node).await }
    }
}

/// Sends the messages of one group to one peer.
pub(crate) struct Client {
    group: GroupId,
    to: NodeId,
    sender: Arc<PeerSender>,
    segments: Segments,
    urgent: bool,
    seeded_bugs: SeededBugs,
}

impl Client {
    async fn request<Q: Format, A: Format>(
        &self,
        kind: Kind,
        question: &Q,
        option: &RPCOption,
    ) -> RpcResult<A> {
        let urgent = self.urgent || kind != Kind::Append;
        let request =
            RaftRequest { group: self.group, kind, bytes: format::encode(question).into() };
        let within = option.soft_ttl();
        let replied =
            tokio::time::timeout(within, self.sender.send(self.to, urgent, request)).await;
        let Ok(response) = replied else {
            let action = match kind {
                Kind::Append => RPCTypes::AppendEntries,
                Kind::Vote | Kind::PreVote => RPCTypes::Vote,
                Kind::HandOver => RPCTypes::TransferLeader,
            };
            let id = self.sender.me.0;
            let target = self.to.0;
            return Err(Timeout { action, id, target, timeout: within }.into());
        };
        let unreachable = |why: String| RPCError::Unreachable(Unreachable::from_string(why));
        let bytes = response.map_err(unreachable)?;
        format::decode(&bytes).map_err(|error| unreachable(error.to_string()))
    }

    async fn send_part(&self, part: Part) -> Result<Bytes, StreamingError<Types>> {
        let body = Body::Snapshot(self.group, part);
        let reply = self.sender.call(self.to, Lane::Snapshots, SNAPSHOT_PART_TIMEOUT, body).await;
        let response = match reply {
            Ok(LedgerResponse::Snapshot(response)) => response,
            Ok(other) => Err(format!("unexpected reply {other:?}")),
            Err(why) => Err(why),
        };
        response.map_err(unreachable_error)
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: &Snapshot,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let _turn = self.sender.snapshots.acquire().await;
        let transfer = self.sender.transfers.fetch_add(1, Ordering::Relaxed);
        let vote = format::encode(&vote).into();
        let meta = format::encode(&snapshot.meta).into();
        let header = snapshot.snapshot.header();
        let archive = snapshot.snapshot.archive();
        self.send_part(Part::Begin { transfer, vote, meta, header }).await?;
        for (number, items) in (0..).zip(snapshot.snapshot.chunks(SNAPSHOT_PART_BYTES)) {
            let missing = self.send_part(Part::Items { transfer, number, items }).await?;
            self.send_segments(transfer, archive, &missing).await?;
        }
        for _ in 0..INSTALL_POLLS_MAX {
            let response = self.send_part(Part::End { transfer }).await?;
            if !response.is_empty() {
                return format::decode(&response).map_err(|it| unreachable_error(it.to_string()));
            }
        }
        Err(unreachable_error(format!("{} did not install the snapshot in time", self.to)))
    }

    /// Sends the segments that are missing, by the reply to the part that refers to them. The peer
    /// keeps them if the transfer is interrupted.
    async fn send_segments(
        &self,
        transfer: u64,
        archive: &Archive,
        missing: &[u8],
    ) -> Result<(), StreamingError<Types>> {
        let missing = codec::decode::<Vec<SegmentId>>(missing);
        let missing = missing.map_err(|error| unreachable_error(error.to_string()))?;
        for (sent, id) in (1..).zip(missing) {
            let segment = archive
                .segments()
                .get(&id)
                .ok_or_else(|| unreachable_error(format!("no {id:?}")))?;
            let bytes = match archive.unsaved_segment(id) {
                Some(sealed) => Ok(sealed.to_bytes()),
                None => self.segments.load((self.group, id), *segment).await,
            };
            let bytes = bytes.map_err(|error| unreachable_error(error.to_string()))?.into();
            self.send_part(Part::Segment { transfer, id, bytes }).await?;
            if sent % PROGRESS_INTERVAL_SEGMENTS == 0 {
                // A long history takes several parts. They list its segments in order.
                let done = archive.segments().range(..=id).count();
                let total = archive.segments().size();
                tracing::info!(group = %self.group, member = %self.to, done, total, "copying archive segments");
            }
        }
        Ok(())
    }
}

impl RaftNetworkV2<Types> for Client {
    type SnapshotData = StateSnapshot;

    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        truncate_to_frame(&mut rpc);
        // The bug begins after the first commit. Otherwise no follower would learn of its group.
        if self.seeded_bugs.has(SeededBug::AckBeforeQuorum) && rpc.leader_commit.is_some() {
            let bytes = format::encode(&rpc).into();
            let request = RaftRequest { group: self.group, kind: Kind::Append, bytes };
            let sender = Arc::clone(&self.sender);
            let to = self.to;
            let urgent = self.urgent;
            tokio::spawn(async move { sender.send(to, urgent, request).await });
            return Ok(Ok(rpc.last_log_id()));
        }
        // A follower that catches up gets long appends, and waiting would only slow it down.
        if (1..LONG_APPEND_ENTRIES).contains(&rpc.entries.len())
            && self.sender.spares.contains(self.group, self.to)
        {
            self.sender.pace.next_long_round(&*self.sender.clock).await;
        }
        self.request(Kind::Append, &rpc, &option).await
    }

    /// After each commit, the library sends an append without entries, only to announce the commit.
    /// These would be half of all messages, so they are left out. The next append or heartbeat has
    /// the commit index too. No reply is invented for them: the library matches replies by their
    /// log position. The first request of a stream is always sent, because it may be a probe or a
    /// heartbeat.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let mut is_first = true;
        let needed = input.filter(move |append| {
            ready(std::mem::take(&mut is_first) || !append.entries.is_empty())
        });
        stream_append_sequential(self, needed, option)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.request(Kind::Vote, &rpc, &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.request(Kind::PreVote, &rpc, &option).await
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        self.request(Kind::HandOver, &rpc, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, &snapshot) => sent,
        }
    }
}

/// Returns the error of a transfer that the Raft library repeats after a pause.
fn unreachable_error(why: String) -> StreamingError<Types> {
    StreamingError::Unreachable(Unreachable::from_string(why))
}

/// Cuts an append to what fits in a frame, but at least one entry. The response tells the library
/// how far the follower got.
fn truncate_to_frame(rpc: &mut AppendEntriesRequest<Types>) {
    let mut bytes = 0;
    let fits = |entry: &&Entry| {
        bytes += match &entry.payload {
            EntryPayload::Normal(stamped) => stamped.command.len() + 64,
            EntryPayload::Blank => 64,
            EntryPayload::Membership(_) => 4_096,
        };
        bytes <= APPEND_BYTES
    };
    let keep = rpc.entries.iter().take_while(fits).count().max(1);
    rpc.entries.truncate(keep);
}
