//! Retention. About once an hour, the leader of each group appends a [`Sweep`] to the log. So
//! history expires also in a group without commands, and all replicas delete the same.
//!
//! All clocks of a cluster may jump years ahead together, and nothing deleted comes back. So the
//! age limit of a class advances by at most two intervals in one sweep, unless an operator confirms
//! more. So does the time that the state machine gets.

use crate::replicated::settings::{HistoryRetention, Retention};
use crate::replicated::state::archive::Archive;
use crate::replicated::state::values::{EventPosition, Track};
use proto::WallMs;
use proto::machine::Class;
use serde::{Deserialize, Serialize};

/// The content of a log entry that lets history expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sweep {
    pub(crate) keep: HistoryRetention,
    /// The leader's fingerprint at the sweep before. Each replica compares its own with it.
    pub(crate) fingerprint: (u64, u64),
}

/// What a group remembers of its sweeps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SweepState {
    /// The time of the group's first command. Nothing is older.
    pub(crate) created_at: WallMs,
    /// The leader's clock at the last sweep, or at the first command.
    pub(crate) at: WallMs,
    /// The time by which the state machine last removed what is old. It follows the clock slowly,
    /// and never back.
    pub(crate) trusted: WallMs,
    /// Trails and rides from before these times are deleted.
    pub(crate) limits: [WallMs; 2],
    /// This replica's fingerprint at the last sweep.
    pub(crate) fingerprint: (u64, u64),
}

impl SweepState {
    /// Returns for how long history has been kept beyond its time at the last sweep, because a
    /// limit could not advance faster. In milliseconds.
    pub(crate) fn overdue_ms(&self, keep: HistoryRetention) -> u64 {
        let limits = self.limits.iter().zip(keep.classes());
        let overdue =
            limits.map(|(limit, (_, ms))| self.at.since(self.created_at.max(*limit).plus_ms(ms)));
        overdue.max().unwrap_or(0)
    }

    /// Returns the latest value to which a time may advance in one sweep.
    fn advance_limit(&self, from: WallMs, keep: HistoryRetention, retention: Retention) -> WallMs {
        self.created_at.max(from).plus_ms(2 * retention.sweep_ms).max(keep.confirmed)
    }

    /// Advances the time for the sweep of the state machine, and returns it. `now` is the leader's
    /// clock.
    pub(super) fn advance_trusted_time(
        &mut self,
        now: WallMs,
        keep: HistoryRetention,
        retention: Retention,
    ) -> WallMs {
        self.trusted = self.advance_limit(self.trusted, keep, retention).min(now).max(self.trusted);
        self.trusted.min(now)
    }

    /// Seals the records that have waited for long, and deletes the segments that are too old.
    /// `now` is the leader's clock. `at` is the date of new segments, which is later if that clock
    /// is behind.
    pub(super) fn sweep(
        &mut self,
        archive: &mut Archive,
        keep: HistoryRetention,
        now: WallMs,
        at: WallMs,
        upto: EventPosition,
        retention: Retention,
    ) {
        self.at = now;
        archive.seal_if_old(Class::Day, at, upto, at);
        for (n, (class, ms)) in keep.classes().into_iter().enumerate() {
            archive.seal_if_old(class, WallMs(at.0.saturating_sub(retention.ms)), upto, at);
            let limit = self.advance_limit(self.limits[n], keep, retention);
            self.limits[n] = limit.min(WallMs(now.0.saturating_sub(ms)));
            archive.expire(Track::Records(class), at, |segment, _| segment.at < self.limits[n]);
            archive.expire_watermark(class, self.limits[n]);
        }
    }

    /// Returns the time before which the segments of trails, or else of rides, are deleted.
    pub(crate) fn limit(&self, class: Class) -> WallMs {
        self.limits[usize::from(class != Class::Trail)]
    }
}

impl HistoryRetention {
    /// Returns the classes that sweeps delete, each with its time in milliseconds.
    const fn classes(self) -> [(Class, u64); 2] {
        [(Class::Trail, self.trails_ms), (Class::Ride, self.rides_ms)]
    }
}
