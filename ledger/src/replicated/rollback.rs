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
//! # Not done
//!
//! Only a node that remembers can tell. Nodes store what they know about once a second. If all
//! disks go back to the same moment, nobody notices: use `hansom backup` for that.

use super::journal::Journal;
use parking_lot::Mutex;
use proto::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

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

/// One node's part of the protocol.
pub(crate) struct RollbackDetector {
    run: u32,
    /// The writes on this disk at the start.
    writes_at_start: u64,
    journal: Journal,
    others: Mutex<PeerSyncCounts>,
    /// The node that knew more of this disk than the disk itself.
    witness: watch::Sender<Option<NodeId>>,
}

impl RollbackDetector {
    pub(crate) fn new(run: u32, began: u64, journal: Journal, others: PeerSyncCounts) -> Self {
        Self {
            run,
            writes_at_start: began,
            journal,
            others: Mutex::new(others),
            witness: watch::Sender::new(None),
        }
    }

    fn synced(&self) -> SyncCount {
        SyncCount { run: self.run, writes: self.journal.counts().durable.load(Ordering::SeqCst) }
    }

    /// Returns the stamp of a message to a node.
    pub(crate) fn stamp_for(&self, to: NodeId) -> Stamp {
        let receiver = self.others.lock().get(&to).copied().unwrap_or_default();
        Stamp { sender: self.synced(), sender_began: self.writes_at_start, receiver }
    }

    /// Takes the stamp of a message. Returns false if this node must ignore the message, because
    /// its disk has gone back.
    pub(crate) fn check(&self, from: NodeId, stamp: Stamp) -> bool {
        let Stamp { sender, sender_began, receiver } = stamp;
        let of_this_run = if receiver.run == self.run { self.synced().writes } else { 0 };
        if receiver.writes > self.writes_at_start.max(of_this_run) {
            self.witness.send_replace(Some(from));
        }
        let mut others = self.others.lock();
        let known = others.entry(from).or_default();
        // A run that began behind what is known is an old one, or one on a disk that went back.
        if sender.run == known.run || sender_began >= known.writes {
            *known = SyncCount { run: sender.run, writes: sender.writes.max(known.writes) };
        }
        self.witness.borrow().is_none()
    }

    /// Returns what is known of the nodes for which `is_listed` is true, and forgets the others.
    pub(crate) fn peer_sync_counts(&self, is_listed: impl Fn(NodeId) -> bool) -> PeerSyncCounts {
        let mut others = self.others.lock();
        others.retain(|node, _| is_listed(*node));
        others.clone()
    }

    /// Waits until this disk turns out to have gone back, and returns the node that knew.
    pub(crate) async fn wait_for_rollback(&self) -> NodeId {
        let mut witness = self.witness.subscribe();
        let found = witness.wait_for(Option::is_some).await;
        found.ok().and_then(|node| *node).unwrap_or(NodeId::NONE) // `self` keeps the channel open
    }
}
