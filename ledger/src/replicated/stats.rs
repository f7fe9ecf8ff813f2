//! What operators see often: the progress of each replica, and the groups that this node took over
//! after a failure.

use super::Replicated;
use crate::contract::Term;
use crate::replicated::state::archive::Extent;
use crate::replicated::state::values::Track;
use parking_lot::Mutex;
use proto::machine::Class;
use proto::record::admin::health::GroupHealth;
use proto::record::admin::map::DiskFault;
use proto::{GroupId, MonoMs, NodeId, WallMs};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

/// How many takeovers are remembered.
const RECENT_TAKEOVERS_MAX: usize = 256;
/// Gaps kept until they are read.
const LEADERLESS_GAPS_MAX: usize = 1_024;
/// A leader that was heard later than this after it handed over has stayed, in milliseconds.
const HANDOVER_GRACE_MS: u64 = 1_000;

/// The progress of a replica on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaProgress {
    pub group: GroupId,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The term in which this node leads the group. `None` if it does not.
    pub leader_term: Option<Term>,
    /// The time since the last contact with a leader, in milliseconds.
    pub leaderless_ms: u64,
    /// `None` if this node does not lead the group.
    pub health: Option<GroupHealth>,
}

/// The state of the history on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// The segments that are damaged, and not replaced yet.
    pub damaged_segments: usize,
    /// The groups whose replica had another state than its leader at the last comparison.
    pub differing: Vec<GroupId>,
    /// For how long history has been kept beyond its time, in milliseconds; see
    /// [`HistoryRetention::confirmed`](super::HistoryRetention::confirmed).
    pub overdue_ms: u64,
    /// The history of all replicas by its kind: `events`, or the name of a retention class.
    pub extents: BTreeMap<&'static str, Extent>,
}

/// A group that this node took over after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Takeover {
    pub group: GroupId,
    /// When this node had its first entry confirmed.
    pub at: WallMs,
    /// The time from the last heartbeat of the old leader until then, in milliseconds.
    pub gap_ms: u64,
}

/// The last signs of the leader that a replica follows. The times are in milliseconds, and 0 means
/// none.
#[derive(Debug, Default)]
pub(super) struct OldLeader {
    node: AtomicU64,
    heard_at: AtomicU64,
    handed_over_at: AtomicU64,
}

impl OldLeader {
    /// Records which node the replica follows.
    pub(super) fn set_leader(&self, node: NodeId) {
        if self.node.swap(node.0, Ordering::Relaxed) != node.0 {
            self.handed_over_at.store(0, Ordering::Relaxed); // to this node
        }
    }

    /// Records a heartbeat or an entry.
    pub(super) fn record_contact(&self, now: MonoMs) {
        self.heard_at.store(now.0, Ordering::Relaxed);
    }

    /// Records that the leader hands the group over, perhaps to another replica.
    pub(super) fn record_handover(&self, now: MonoMs) {
        self.handed_over_at.store(now.0, Ordering::Relaxed);
    }

    /// Forgets the old leader, because this replica has replaced it. Returns how long the group had
    /// no leader. `None` if there was none, or if it handed over.
    fn take_leaderless_gap(&self, now: MonoMs) -> Option<u64> {
        let heard = self.heard_at.swap(0, Ordering::Relaxed);
        let handed_over = self.handed_over_at.swap(0, Ordering::Relaxed);
        let planned = handed_over > 0 && heard < handed_over + HANDOVER_GRACE_MS;
        (heard > 0 && !planned).then(|| now.since(MonoMs(heard)))
    }
}

/// The takeovers of one node.
#[derive(Default)]
pub(super) struct Takeovers(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    /// Oldest first.
    last: VecDeque<Takeover>,
    /// In milliseconds, oldest first.
    gaps: VecDeque<u64>,
}

impl Takeovers {
    fn add(&self, takeover: Takeover) {
        let Inner { last, gaps } = &mut *self.0.lock();
        if last.len() == RECENT_TAKEOVERS_MAX {
            last.pop_front();
        }
        if gaps.len() == LEADERLESS_GAPS_MAX {
            gaps.pop_front();
        }
        last.push_back(takeover);
        gaps.push_back(takeover.gap_ms);
    }
}

impl Replicated {
    /// Called when a quorum has confirmed that this node leads a group.
    pub(super) fn record_takeover(&self, group: GroupId, old: &OldLeader) {
        let at = self.0.clock.wall();
        if let Some(gap_ms) = old.take_leaderless_gap(self.0.clock.mono()) {
            tracing::info!(%group, gap_ms, "became Raft leader after the previous leader failed");
            self.0.takeovers.add(Takeover { group, at, gap_ms });
        }
    }

    /// Returns the last groups that this node took over after a failure, newest first, at most
    /// `max`. They are forgotten when the node stops.
    pub fn takeovers(&self, max: usize) -> Vec<Takeover> {
        self.0.takeovers.0.lock().last.iter().rev().take(max).copied().collect()
    }

    /// Returns the gaps of the takeovers since the last call, in milliseconds.
    pub fn take_takeover_gaps(&self) -> Vec<u64> {
        self.0.takeovers.0.lock().gaps.drain(..).collect()
    }

    /// Returns the size of the events that a group on this node keeps beyond the usual time,
    /// because a reader still wants them. This is the largest size of all groups, in bytes.
    pub fn wanted_bytes(&self) -> u64 {
        let replicas = self.local_replicas().into_iter();
        replicas.map(|here| here.replica.store().wanted_bytes()).max().unwrap_or(0)
    }

    /// Returns how long a write to the write-ahead log takes to become durable, in milliseconds. It
    /// keeps growing while the disk hangs.
    pub fn write_latency_ms(&self) -> u64 {
        self.0.sender.disk_monitor.latency_ms()
    }

    /// Returns what is wrong with the disk. It is slow if a follower on it would miss Raft's time
    /// limit for a response.
    pub fn disk_fault(&self) -> Option<DiskFault> {
        self.0.sender.disk_monitor.fault(self.0.settings.timers.response_timeout_ms().into())
    }

    /// Returns the state of the history on this node.
    pub fn health(&self) -> Health {
        let damaged_segments = self.0.deps.segments.files.damaged_segments().len();
        let mut health = Health { damaged_segments, ..Health::default() };
        let keep = *self.0.keep.lock();
        for here in self.local_replicas() {
            let state = &here.replica.store().lock().state;
            health.differing.extend(state.has_diverged().then_some(here.replica.group));
            let overdue_ms =
                keep.map_or(0, |keep| state.without_write_back().progress.swept.overdue_ms(keep));
            health.overdue_ms = health.overdue_ms.max(overdue_ms);
            for track in Class::ALL.map(Track::Records).into_iter().chain([Track::Events]) {
                let Extent { bytes, oldest } = state.without_write_back().archive().extent(track);
                let sum = health.extents.entry(track.as_str()).or_default();
                sum.bytes += bytes;
                sum.oldest = sum.oldest.into_iter().chain(oldest).min();
            }
        }
        health
    }

    /// Returns the progress of each replica on this node, by group. Costs less than
    /// [`Self::replicas`].
    pub fn progress(&self) -> Vec<ReplicaProgress> {
        let leads = self.0.leadership.borrow().clone();
        let now = self.0.clock.mono();
        let replicas = self.local_replicas().into_iter();
        let progress = replicas.map(|here| {
            let group = here.replica.group;
            let led_in = leads.get(&group).copied();
            let unled_ms = now.since(MonoMs(here.led_at.load(Ordering::Relaxed)));
            let health = led_in.map(|_| self.group_health(&here));
            let applied = here.replica.store().applied_index_and_len().0;
            ReplicaProgress { group, applied, leader_term: led_in, leaderless_ms: unled_ms, health }
        });
        progress.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_that_failed_leaves_a_gap() {
        let old = OldLeader::default();
        assert_eq!(old.take_leaderless_gap(MonoMs(5)), None, "there was no leader before");
        old.set_leader(NodeId(1));
        old.record_contact(MonoMs(10));
        old.record_contact(MonoMs(20));
        assert_eq!(old.take_leaderless_gap(MonoMs(900)), Some(880));
        assert_eq!(old.take_leaderless_gap(MonoMs(950)), None, "this replica led before");
        old.record_contact(MonoMs(1_000));
        old.record_handover(MonoMs(1_001));
        old.record_contact(MonoMs(1_002));
        assert_eq!(old.take_leaderless_gap(MonoMs(1_020)), None, "it handed over");
        // The leader could not hand over and died later.
        old.set_leader(NodeId(1));
        old.record_handover(MonoMs(2_000));
        old.record_contact(MonoMs(4_000));
        assert_eq!(old.take_leaderless_gap(MonoMs(5_000)), Some(1_000));
        // The leader handed over to another replica, which died at once.
        old.record_handover(MonoMs(6_000));
        old.set_leader(NodeId(2));
        old.record_contact(MonoMs(6_100));
        assert_eq!(old.take_leaderless_gap(MonoMs(6_600)), Some(500));
    }

    #[test]
    fn the_last_takeovers_are_remembered_and_each_gap_is_read_once() {
        let takeovers = Takeovers::default();
        for gap_ms in 0..2_000 {
            takeovers.add(Takeover { group: GroupId(1), at: WallMs(gap_ms), gap_ms });
        }
        let inner = takeovers.0.lock();
        let first = |known: Option<&Takeover>| known.map(|it| it.gap_ms);
        assert_eq!(
            (inner.last.len(), first(inner.last.front())),
            (RECENT_TAKEOVERS_MAX, Some(1_744))
        );
        assert_eq!((inner.gaps.len(), inner.gaps.back()), (LEADERLESS_GAPS_MAX, Some(&1_999)));
    }
}
