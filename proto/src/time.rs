//! The time of day can be wrong, and can go back when it is corrected. [`LogTime`] keeps it
//! apart from the order of commands. `docs/explanation/time.md` has the rules.

use crate::units::WallMs;

/// Clocks that differ by at most this agree, and a larger change of one is a jump, in milliseconds.
/// With NTP, machines differ by less than 100 ms.
pub const CLOCK_SKEW_TOLERANCE_MS: u64 = 5_000;

/// When a log entry is applied, in each of three meanings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogTime {
    /// The order: it grows with each entry of a partition, also across a restore.
    pub position: u64,
    /// The time of day. It grows with each entry, except at a
    /// [`Correction`](crate::units::Correction).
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
