//! The time of day of a group. It follows the clocks of its leaders, also backwards.

use proto::WallMs;
use proto::time::{Correction, TOLERANCE_MS};
use serde::{Deserialize, Serialize};

/// A larger step back is a correction, in milliseconds. Two leaders that agree with a third node can differ by this.
const SKEW_MAX_MS: u64 = 2 * TOLERANCE_MS;

/// What a group remembers of its leaders' clocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timeline {
    /// The leader's clock at the last entry.
    pub(crate) clock: WallMs,
    /// The time of the last entry that was not in doubt.
    pub(crate) trusted: WallMs,
    pub(crate) last_correction: Option<Correction>,
}

impl Timeline {
    /// Returns the time of an entry, from its leader's clock and the time of the entry before it. Small differences
    /// between clocks do not show, so times rise from one correction to the next.
    pub(super) fn advance(&mut self, last: WallMs, clock: WallMs) -> (WallMs, Option<Correction>) {
        // A step ahead looks like a downtime, unless it undoes a step back.
        let returns = self.last_correction.is_some_and(|Correction { from, to }| {
            let least_ms = from.since(to).saturating_sub(SKEW_MAX_MS).max(SKEW_MAX_MS);
            to < from && last < from && clock.since(last) >= least_ms
        });
        let is_correction = returns || self.clock.since(clock) > SKEW_MAX_MS;
        let correction = is_correction.then_some(Correction { from: last, to: clock });
        (self.clock, self.last_correction) = (clock, correction.or(self.last_correction));
        (if is_correction { clock } else { clock.max(last.plus_ms(1)) }, correction)
    }

    /// Returns true if the time has returned from the past in the last `ms`. Events of that past only seem old.
    pub(super) fn has_returned_within(&self, ms: u64) -> bool {
        self.last_correction.is_some_and(|it| it.from < it.to && self.clock.since(it.to) < ms)
    }
}
