//! The time of day of a group. It follows the clocks of its leaders, also backwards.

use super::StampedCommand;
use proto::WallMs;
use proto::time::CLOCK_SKEW_TOLERANCE_MS;
use proto::units::Correction;
use serde::{Deserialize, Serialize};

/// A larger step back is a correction, in milliseconds. Two leaders that agree with a third node
/// can differ by this.
const SKEW_MAX_MS: u64 = 2 * CLOCK_SKEW_TOLERANCE_MS;
/// An idle group has an entry once an hour, so a return of its time can look this much longer, in
/// milliseconds.
const IDLE_MAX_MS: u64 = 2 * 60 * 60 * 1_000;

/// Returns true if an entry with this time can be from the period that a step of the leader's clock
/// has ended.
pub(crate) fn may_precede_correction(at: WallMs, step: &Correction) -> bool {
    (step.since..=step.from.plus_ms(SKEW_MAX_MS)).contains(&at)
}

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
    /// Returns the time of an entry, from its leader's clock and the time of the entry before it.
    /// Small differences between clocks do not show, so times rise from one correction to the next.
    pub(super) fn advance(
        &mut self,
        last: WallMs,
        entry: &StampedCommand,
    ) -> (WallMs, Option<Correction>) {
        let correction = self.correction(last, entry);
        let at = if correction.is_some() { entry.at } else { entry.at.max(last.plus_ms(1)) };
        (self.clock, self.last_correction) = (entry.at, correction.or(self.last_correction));
        if !entry.is_in_doubt {
            self.trusted = at;
        }
        (at, correction)
    }

    /// Every step back is a correction. A step ahead looks like a downtime, unless it ends a doubt
    /// or undoes a step back.
    fn correction(&self, last: WallMs, entry: &StampedCommand) -> Option<Correction> {
        let step = entry.step.as_deref().filter(|step| may_precede_correction(last, step));
        let ends_doubt = |step: &&Correction| {
            self.trusted != last && step.to.since(step.from) > SKEW_MAX_MS && entry.at >= step.to
        };
        let returns = self.last_correction.is_some_and(|Correction { from, to, .. }| {
            let least_ms = from.since(to).saturating_sub(SKEW_MAX_MS).max(SKEW_MAX_MS);
            let most_ms = from.since(to).saturating_add(IDLE_MAX_MS);
            to < from && last < from && (least_ms..most_ms).contains(&entry.at.since(last))
        });
        let goes_back = self.clock.since(entry.at) > SKEW_MAX_MS;
        let observed =
            Correction { since: step.map_or(last, |step| step.since), from: last, to: entry.at };
        step.filter(ends_doubt).copied().or((returns || goes_back).then_some(observed))
    }

    /// Returns true if the time has returned from the past in the last `ms`. Events of that past
    /// only seem old.
    pub(super) fn has_returned_within(&self, ms: u64) -> bool {
        self.last_correction.is_some_and(|it| it.from < it.to && self.clock.since(it.to) < ms)
    }
}
