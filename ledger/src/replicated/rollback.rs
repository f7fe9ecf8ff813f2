//! Detects a disk that went back in time, such as that of a restored virtual machine. Its node has
//! forgotten votes and entries that it had acknowledged, so it must never take part in Raft again.
//!
//! The store of the log counts its writes. Each frame and each reply says how many of them the
//! sender has synced, and how many the receiver had synced when the sender last heard of it. A node
//! that is told a higher number than it has had, goes out of service before it acts on the message.
//!
//! The count rises again after such a start. So each start is a *run* with a random id, and what
//! others know of earlier runs is compared with the count at the start.
//!
//! A clone of a machine remembers things that never happened here, so it would accuse healthy
//! nodes. A witness therefore counts only if its run continues the one that is known: it began with
//! at least the known writes, the known run has fallen silent, and it brings no accusation that the
//! known run did not have. Any other run is *stale*. Its messages are ignored, but it gets our
//! stamp, from which it learns of its own rollback.
//!
//! A clone that has run with other clones takes the real nodes for stale in turn. So a node also
//! stops if it trusts nobody, and a majority stays stale. It keeps its disk, because it has no
//! proof.
//!
//! # Not done
//!
//! Only a node that remembers can tell. Nodes store what they know about once a second. If all
//! disks go back to the same moment, nobody notices: use `hansom backup` for that.
//!
//! A clone that has written more than its original is believed by a node that has not heard the
//! original since its own start. If the clone has run with other clones, it can accuse that node.

use super::journal::Journal;
use parking_lot::Mutex;
use proto::units::Clock;
use proto::{MonoMs, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

/// How long a run must be silent before another one may replace it, in milliseconds. That is three
/// heartbeats of a healthy group, and less than gossip needs to notice a crash.
const RUN_SILENCE_MS: u64 = 500;
/// How long a majority must stay stale before this node stops, in milliseconds. Nodes whose disks
/// have really gone back stop much sooner, when they get its stamp.
const STALE_MAJORITY_MS: u64 = 3_000;

/// The number of writes that a node has synced, and the run in which it said so.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SyncCount {
    pub(super) run: u32,
    pub(super) writes: u64,
}

/// What is known of each other node.
pub(crate) type PeerSyncCounts = BTreeMap<NodeId, SyncCount>;

/// The part of a message that reveals a rollback.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(super) sender: SyncCount,
    /// The writes on the sender's disk at its start.
    pub(super) sender_began: u64,
    pub(super) receiver: SyncCount,
}

/// Why a message must be ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Untrusted {
    #[error("this disk has gone back in time")]
    OwnDisk,
    #[error("the peer runs on an old copy of its disk, or beside another process with its id")]
    StalePeer,
}

/// What is known of another node.
#[derive(Debug, Clone, Copy, Default)]
struct Peer {
    known: SyncCount,
    /// When the known run was last heard. `None` if it was not since this node's start.
    heard_at: Option<MonoMs>,
    /// When a stale run was first and last heard.
    stale: Option<(MonoMs, MonoMs)>,
}

impl Peer {
    fn stays_stale(&self) -> bool {
        self.stale.is_some_and(|(first, last)| last.since(first) >= STALE_MAJORITY_MS)
    }
}

/// One node's part of the protocol.
pub(crate) struct RollbackDetector {
    run: u32,
    /// The writes on this disk at the start.
    writes_at_start: u64,
    journal: Journal,
    clock: Arc<dyn Clock>,
    others: Mutex<BTreeMap<NodeId, Peer>>,
    /// The node that knew more of this disk than the disk itself.
    witness: watch::Sender<Option<NodeId>>,
    is_majority_stale: watch::Sender<bool>,
}

impl RollbackDetector {
    pub(crate) fn new(
        run: u32,
        began: u64,
        journal: Journal,
        clock: Arc<dyn Clock>,
        others: PeerSyncCounts,
    ) -> Self {
        let others =
            others.into_iter().map(|(node, known)| (node, Peer { known, ..Peer::default() }));
        Self {
            run,
            writes_at_start: began,
            journal,
            clock,
            others: Mutex::new(others.collect()),
            witness: watch::Sender::new(None),
            is_majority_stale: watch::Sender::new(false),
        }
    }

    fn synced(&self) -> SyncCount {
        SyncCount { run: self.run, writes: self.journal.counts().durable.load(Ordering::SeqCst) }
    }

    /// Returns the stamp of a message to a node.
    pub(crate) fn stamp_for(&self, to: NodeId) -> Stamp {
        let receiver = self.others.lock().get(&to).map(|it| it.known).unwrap_or_default();
        Stamp { sender: self.synced(), sender_began: self.writes_at_start, receiver }
    }

    /// Takes the stamp of a message. Fails if this node must ignore the message.
    pub(crate) fn check(&self, from: NodeId, stamp: Stamp) -> Result<(), Untrusted> {
        let Stamp { sender, sender_began, receiver } = stamp;
        let now = self.clock.mono();
        let of_this_run = if receiver.run == self.run { self.synced().writes } else { 0 };
        let is_accusation = receiver.writes > self.writes_at_start.max(of_this_run);
        let mut others = self.others.lock();
        let Peer { known, heard_at, stale } = others.entry(from).or_default();
        let contradicts_known_run =
            heard_at.is_some_and(|at| is_accusation || now.since(at) < RUN_SILENCE_MS);
        if sender.run != known.run && (sender_began < known.writes || contradicts_known_run) {
            stale.get_or_insert((now, now)).1 = now;
            let stale_count = others.values().filter(|it| it.stays_stale()).count();
            if 2 * stale_count > others.len() + 1 && others.values().all(|it| it.heard_at.is_none())
            {
                self.is_majority_stale.send_replace(true);
            }
            return Err(Untrusted::StalePeer);
        }
        *known = SyncCount { run: sender.run, writes: sender.writes.max(known.writes) };
        *heard_at = Some(now);
        if is_accusation {
            self.witness.send_replace(Some(from));
        }
        self.witness.borrow().map_or(Ok(()), |_| Err(Untrusted::OwnDisk))
    }

    /// Returns what is known of the nodes for which `is_listed` is true, and forgets the others.
    pub(crate) fn peer_sync_counts(&self, is_listed: impl Fn(NodeId) -> bool) -> PeerSyncCounts {
        let mut others = self.others.lock();
        others.retain(|node, _| is_listed(*node));
        others.iter().map(|(node, peer)| (*node, peer.known)).collect()
    }

    /// Waits until this node trusts nobody, and a majority stays stale.
    pub(crate) async fn wait_for_stale_majority(&self) {
        drop(self.is_majority_stale.subscribe().wait_for(|it| *it).await);
    }

    /// Waits until this disk turns out to have gone back, and returns the node that knew.
    pub(crate) async fn wait_for_rollback(&self) -> NodeId {
        let mut witness = self.witness.subscribe();
        let found = witness.wait_for(Option::is_some).await;
        found.ok().and_then(|node| *node).unwrap_or(NodeId::NONE) // `self` keeps the channel open
    }
}
