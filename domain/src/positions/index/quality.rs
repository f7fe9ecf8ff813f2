//! Age and accuracy of a position in two bytes. An entry of the index has no room for more.

use proto::record::positions::cell::Ping;

/// Number of bits for the time.
const AGE_BITS: u32 = 12;
const AGE_MASK: u16 = (1 << AGE_BITS) - 1;
/// This time marks the position of a tracker app. So any next ping replaces it, which is right because
/// such an app sends one position at a time, seconds apart.
const FROM_TRACKER: u16 = AGE_MASK;
/// The longest time, in milliseconds. Only whether it is below [`super::REORDER_WINDOW_MS`] matters.
const AGE_MAX_MS: u16 = FROM_TRACKER - 1;
/// Step of the accuracy in metres. It has four bits.
const STEP_M: u16 = 8;
/// The largest number of steps: 120 m. A position this inaccurate never counts for a distance.
const ACCURACY_STEPS_MAX: u16 = 15;

/// The time from a position to its driver's last ping, and the position's accuracy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Quality(u16);

impl Quality {
    /// Returns the quality of a position that arrives now.
    pub(super) fn of(ping: &Ping) -> Self {
        let age = if ping.from_tracker { FROM_TRACKER } else { 0 };
        Self(ping.accuracy_m.div_ceil(STEP_M).min(ACCURACY_STEPS_MAX) << AGE_BITS | age)
    }

    pub(super) const fn is_from_tracker(self) -> bool {
        self.0 & AGE_MASK == FROM_TRACKER
    }

    /// Returns the quality with a new time, when a ping confirms the position after so many
    /// milliseconds.
    pub(super) fn with_age(self, ms: u64) -> Self {
        let held = u16::try_from(ms).unwrap_or(AGE_MAX_MS).min(AGE_MAX_MS);
        Self(self.0 & !AGE_MASK | held)
    }

    pub(super) fn age_ms(self) -> u64 {
        u64::from(self.0 & AGE_MASK)
    }

    /// Returns the accuracy in metres, rounded up to a step. 0 if the phone does not report it.
    pub(super) fn accuracy_m(self) -> u16 {
        (self.0 >> AGE_BITS) * STEP_M
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::positions::index::REORDER_WINDOW_MS;
    use proto::{DriverId, Point, WallMs};

    #[test]
    fn both_numbers_keep_what_is_required_of_them() {
        assert!(REORDER_WINDOW_MS <= AGE_MAX_MS.into());
        let point = Point::from_degrees(40.75, -73.98).unwrap();
        for (accuracy_m, kept_m) in [(0, 0), (1, 8), (8, 8), (25, 32), (120, 120), (u16::MAX, 120)]
        {
            let driver = DriverId::from_raw(1);
            let at = WallMs(1);
            let ping = Ping {
                driver,
                point,
                heading_deg: 0,
                speed_cms: 0,
                accuracy_m,
                at,
                from_tracker: false,
            };
            for (ms, kept_ms) in [(0, 0), (2_999, 2_999), (4_095, 4_094), (70_000, 4_094)] {
                let quality = Quality::of(&ping).with_age(9).with_age(ms);
                assert_eq!((quality.accuracy_m(), quality.age_ms()), (kept_m, kept_ms));
            }
        }
    }
}
