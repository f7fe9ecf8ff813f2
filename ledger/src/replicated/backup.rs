//! Online backups. A backup is a state that a power cut of all nodes could have left, so everything
//! above the ledger survives it without a rule of its own. Snapshots from different moments would
//! not do: they can credit a driver for a trip that is still under way, and then credit them again.
//!
//! # The cut
//!
//! It needs no clock and no log entry. One node sends two rounds of requests to the leaders of all
//! groups.
//!
//! 1. Each leader holds new proposals back, and lets those in flight apply. It keeps an *image* of
//!    its state, which takes constant time, and replies with the index of the last command.
//! 2. After all have replied, each has a quorum confirm that it still leads, replies with that
//!    index again, and lets the proposals go on.
//!
//! If no index has changed, all images were the committed state at one moment between the rounds.
//! If one has, the cut is repeated. Holding only makes success likely; the comparison gives the
//! safety.
//!
//! # The objects
//!
//! An image is read as objects of at most some 500 KB: chunks of its snapshot, and its segments.
//! Each object names further ones, so a reader starts from [`Cut::roots`] and needs no knowledge of
//! their content. A segment has the same name in every backup, and need not be read twice.
//! [`Restore`] takes the objects back.

mod restore;

pub use super::images::{Object, ObjectId};
pub use restore::{Image, Restore, RestoreError};

use crate::contract::Refused;
use crate::peers::Lane;
use crate::replicated::cluster::Change;
use crate::replicated::images::Part;
use crate::replicated::messages::{Body, LedgerResponse};
use crate::replicated::shared::LocalReplica;
use crate::replicated::state::snapshot::Header;
use crate::replicated::state::values::{Position, SegmentId, SnapshotItem, segment_references};
use crate::replicated::{CLUSTER_GROUP, Replicated, SeededBug};
use bytes::Bytes;
use futures_util::future::join_all;
use proto::{GroupId, MonoMs, NodeId, WallMs, codec};
use serde::{Deserialize, Serialize};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

/// A leader holds proposals back for at most this long, in milliseconds.
const HOLD_TIMEOUT_MS: u64 = 250;
/// How often a waiting proposal, or a leader that waits for proposals in flight, looks again.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const CUT_ATTEMPTS_MAX: usize = 5;
/// The pause between two tries, in which the waiting proposals pass.
const RETRY_DELAY: Duration = Duration::from_millis(2 * HOLD_TIMEOUT_MS);
/// Approximate size of a chunk, in bytes. The ids of the segments that it lists must fit the frame
/// too.
const CHUNK_BYTES: usize = 192 << 10;

/// The images of all groups at one moment.
#[derive(Debug, Clone)]
pub struct Cut {
    /// Every command that was acknowledged before this time is in the images.
    pub at: WallMs,
    /// The first object of each group.
    pub roots: Vec<ObjectId>,
}

/// Why there is no cut. Nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CutError {
    #[error("{0} has no leader that responds")]
    NoLeader(GroupId),
    #[error("{0} changed during each of {CUT_ATTEMPTS_MAX} tries; the cluster may be overloaded")]
    Changed(GroupId),
}

/// What the bytes of an object are.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Content {
    /// The first chunk of a group has the header.
    Chunk(GroupId, Option<Box<Header>>, Vec<SnapshotItem>),
    Segment(GroupId, SegmentId, Bytes),
}

impl Replicated {
    /// Has the leaders of all groups keep images of one moment. Works on every node. `id` must be
    /// random.
    pub async fn cut(&self, id: u64) -> Result<Cut, CutError> {
        let mut cut = self.try_cut(id).await;
        for _ in 1..CUT_ATTEMPTS_MAX {
            if cut.is_err() {
                sleep(RETRY_DELAY).await;
                cut = self.try_cut(id).await;
            }
        }
        cut
    }

    async fn try_cut(&self, cut: u64) -> Result<Cut, CutError> {
        let at = self.0.clock.wall();
        let slots = self.0.member.cluster.slots();
        let groups = std::iter::once(CLUSTER_GROUP).chain(slots.groups());
        // Nothing is held unless every group has a leader.
        let find = async |group| {
            let found = self.find_leader(group).await;
            found.map(|(node, _)| (group, node)).ok_or(CutError::NoLeader(group))
        };
        let leaders = join_all(groups.map(find)).await;
        let leaders = leaders.into_iter().collect::<Result<Vec<_>, _>>()?;
        let round = async |body: &(dyn Fn(GroupId) -> Body + Sync)| {
            let replies =
                leaders.iter().map(|(group, node)| self.last_command(*group, *node, body(*group)));
            join_all(replies).await.into_iter().collect::<Result<Vec<u64>, _>>()
        };
        let first = round(&|group| Body::Hold(cut, group)).await;
        let second = round(&Body::Release).await;
        let mut indexes = leaders.iter().zip(first?.into_iter().zip(second?));
        if let Some(((group, _), _)) = indexes.find(|(_, (first, second))| first != second)
            && !self.0.settings.seeded_bugs.has(SeededBug::CutInOneRound)
        {
            return Err(CutError::Changed(*group));
        }
        let part = || Part::Chunk(0, Position::Start);
        let roots =
            leaders.into_iter().map(|(group, node)| ObjectId { cut, node, group, part: part() });
        Ok(Cut { at, roots: roots.collect() })
    }

    async fn last_command(
        &self,
        group: GroupId,
        node: NodeId,
        body: Body,
    ) -> Result<u64, CutError> {
        match self.request(node, Lane::Consensus, body).await {
            Ok(LedgerResponse::LastCommand(index)) => Ok(index),
            Ok(_) | Err(_) => Err(CutError::NoLeader(group)),
        }
    }

    /// Waits until a proposal may be appended. Further cuts do not prolong the wait.
    pub(super) async fn wait_while_held(&self, here: &LocalReplica) {
        let until = here.held_until.load(Ordering::Relaxed);
        while until > 0
            && here.held_until.load(Ordering::Relaxed) == until
            && self.0.clock.mono() < MonoMs(until)
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The first round at the leader of a group. Returns the index of the image's last command.
    pub(super) async fn hold_group(&self, cut: u64, group: GroupId) -> Result<u64, Refused> {
        let here = self.leader_replica(group)?;
        let store = here.replica.store();
        if !self.0.settings.seeded_bugs.has(SeededBug::CutInOneRound) {
            let until = self.0.clock.mono().plus_ms(HOLD_TIMEOUT_MS);
            here.held_until.store(until.0, Ordering::Relaxed);
            // The first pause lets proposals reach the log that have just passed the hold.
            sleep(POLL_INTERVAL).await;
            while store.applied_index_and_len().0 < here.log.last() && self.0.clock.mono() < until {
                sleep(POLL_INTERVAL).await;
            }
        }
        let image = store.lock().state.snapshot();
        let index = image.progress.index;
        self.0.deps.images.insert(cut, group, image, self.0.clock.mono());
        Ok(index)
    }

    /// The second round at the leader of a group. Returns the index of its last committed command.
    pub(super) async fn release_group(&self, group: GroupId) -> Result<u64, Refused> {
        let here = self.local_replica(group)?;
        let confirmed = self.confirmed_leader_replica(group).await;
        let index = here.replica.store().lock().state.without_write_back().progress.index;
        here.held_until.store(0, Ordering::Relaxed);
        confirmed.map(|_| index)
    }

    /// Returns an object of a cut. Works on every node. `None` if the image is gone: it was not
    /// read for ten minutes, or its node has restarted.
    pub async fn object(&self, id: &ObjectId) -> Result<Option<Object>, Refused> {
        match self.request(id.node, Lane::Snapshots, Body::GetObject(id.clone())).await {
            Ok(LedgerResponse::Object(object)) => Ok(object),
            Ok(_) | Err(_) => Err(Refused::Unknown),
        }
    }

    pub(super) async fn local_object(&self, id: &ObjectId) -> Result<Option<Object>, Refused> {
        let ObjectId { cut, node, group, ref part } = *id;
        let Some(image) = self.0.deps.images.get(cut, group, self.0.clock.mono()) else {
            return Ok(None);
        };
        let mut more = Vec::new();
        let content = match part {
            Part::Chunk(number, after) => {
                let items = image.chunks_after(after, CHUNK_BYTES).next().unwrap_or_default();
                let last = items.last().map(SnapshotItem::position);
                let next = last.filter(|last| image.chunks_after(last, 1).next().is_some());
                more.extend(next.map(|last| Part::Chunk(number.saturating_add(1), last)));
                more.extend(
                    segment_references(&items)
                        .iter()
                        .map(|(id, segment)| Part::Segment(*id, *segment)),
                );
                Content::Chunk(group, (*number == 0).then(|| Box::new(image.header())), items)
            }
            Part::Segment(id, segment) if image.archive().segments().get(id) == Some(segment) => {
                let bytes = match image.archive().unsaved_segment(*id) {
                    Some(sealed) => sealed.to_bytes(),
                    None => {
                        let loaded = self.0.deps.segments.load((group, *id), *segment).await;
                        loaded?
                    }
                };
                Content::Segment(group, *id, bytes.into())
            }
            Part::Segment(..) => return Ok(None),
        };
        let more = more.into_iter().map(|part| ObjectId { cut, node, group, part }).collect();
        Ok(Some(Object { bytes: codec::encode(&content).into(), more }))
    }

    /// Records in group 0 that a backup of the state at this time is complete. Works on every node.
    pub async fn backed_up(&self, at: WallMs) -> Result<(), Refused> {
        self.submit_change(Change::BackedUp(at.min(self.0.clock.wall()))).await.map(drop)
    }
}
