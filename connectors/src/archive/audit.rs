//! Notices records that somebody has deleted from the database.
//!
//! A read cannot tell a deleted row from one that never existed, because nodes remember nothing
//! about evicted records. So a leader counts the rows of its series, period by period, and compares
//! them with the column `records` of their segments. The pause after a count grows with its
//! duration, so a small database is checked twice a minute, and a large one carries little load.

use super::transaction::Counted;
use proto::MonoMs;
use proto::archive::{Owner, SegmentRef};
use std::collections::BTreeMap;

/// After this time, the further periods of a series wait for its next turn, in milliseconds.
pub(super) const TURN_MS: u64 = 500;
/// The pause after a turn, as a multiple of its duration. All series of 64 partitions then keep
/// one process of the server busy for an eighth of the time.
const PAUSE_FACTOR: u64 = 1_000;
/// The same while rows are missing, when a repair should be noticed soon.
const PAUSE_FACTOR_AFTER_LOSS: u64 = 10;

/// What this node has found out about one series.
#[derive(Debug, Default)]
pub(super) struct Audit {
    due_at: MonoMs,
    next_period: u64,
    /// The periods that lack rows, each with the first such segment.
    incomplete: BTreeMap<u64, u64>,
    /// The owner that is accepting a loss, and the period with which it goes on.
    accepting: Option<(Owner, u64)>,
}

impl Audit {
    /// Returns the period from which to count, if a turn is due. No other turn then begins for a
    /// while, also if this one is cancelled.
    pub(super) fn begin_turn(&mut self, now: MonoMs) -> Option<u64> {
        if now < self.due_at {
            return None;
        }
        self.pause(now, TURN_MS);
        Some(self.incomplete.keys().next().copied().unwrap_or(self.next_period))
    }

    /// Notes that the count of a period begins. If it never ends, the next turn goes on after it.
    pub(super) const fn begin_count(&mut self, period: u64) {
        self.next_period = period + 1;
    }

    /// Returns the period from which an owner has yet to accept missing rows.
    pub(super) fn next_to_accept(&self, owner: Owner) -> u64 {
        self.accepting.filter(|(known, _)| *known == owner).map_or(0, |(_, period)| period)
    }

    /// Notes that an owner begins to accept the missing rows of a period. If that never ends, the
    /// next attempt goes on after it.
    pub(super) const fn begin_accepting(&mut self, owner: Owner, period: u64) {
        self.accepting = Some((owner, period + 1));
    }

    /// Takes the count of the first period from `from` on, which is `None` if there is none.
    pub(super) fn record(&mut self, from: u64, counted: Option<Counted>) {
        let last = counted.map_or(u64::MAX, |it| it.period);
        self.incomplete.retain(|period, _| !(from..=last).contains(period));
        if let Some(Counted { period, first_incomplete: Some(number) }) = counted {
            self.incomplete.insert(period, number);
        }
        self.next_period = counted.map_or(0, |it| it.period + 1);
    }

    pub(super) fn pause(&mut self, now: MonoMs, took_ms: u64) {
        let factor = if self.has_loss() { PAUSE_FACTOR_AFTER_LOSS } else { PAUSE_FACTOR };
        self.due_at = now.plus_ms(took_ms * factor);
    }

    pub(super) fn has_loss(&self) -> bool {
        !self.incomplete.is_empty()
    }

    /// Returns true if a segment up to this one lacks rows.
    pub(super) fn has_loss_until(&self, watermark: SegmentRef) -> bool {
        self.incomplete.values().any(|number| *number <= watermark.number)
    }

    pub(super) fn incomplete_periods(&self) -> Vec<u64> {
        self.incomplete.keys().copied().collect()
    }

    /// Makes the next turn due at once.
    pub(super) fn hurry(&mut self) {
        self.due_at = MonoMs::default();
    }
}
