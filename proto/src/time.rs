//! The time of day can be wrong, and can go back when it is corrected. These types keep it
//! apart from the order of commands. `docs/explanation/time.md` has the rules.

use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// Clocks that differ by at most this agree, and a larger change of one is a jump, in milliseconds. With
/// NTP, machines differ by less than 100 ms.
pub const CLOCK_SKEW_TOLERANCE_MS: u64 = 5_000;

/// When a log entry is applied, in each of three meanings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogTime {
    /// The order: it grows with each entry of a partition, also across a restore.
    pub position: u64,
    /// The time of day. It grows with each entry, except at a [`Correction`].
    pub at: WallMs,
    /// The time by which records grow old. It is `at`, but stands still while that is in doubt.
    pub trusted: WallMs,
}

impl From<WallMs> for LogTime {
    /// Returns the time of an entry in a log whose clocks were always right.
    fn from(at: WallMs) -> Self {
        Self { position: at.0, at, trusted: at }
    }
}

/// A step of a partition's time between two entries, during which no real time has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    /// All times from this one on are known to come from the wrong clock.
    pub since: WallMs,
    pub from: WallMs,
    pub to: WallMs,
}

impl Correction {
    /// Moves the time of a past event along with the step, so that it keeps its age. Returns true if it
    /// has moved. At a step back, a time before `since` stays if it is still in the past, because the clock
    /// may have been right then.
    pub fn apply(self, at: &mut WallMs) -> bool {
        let moves = self.to > self.from || *at > self.to || *at >= self.since;
        if moves {
            *at = WallMs(at.plus_ms(self.to.0).since(self.from));
        }
        moves
    }
}
