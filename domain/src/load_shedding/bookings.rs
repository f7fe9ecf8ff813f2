//! The adaptive concurrency limit for new bookings.
//!
//! A booking holds a permit until its first offer is out, or until it begins to wait for a car.
//! That takes the claim window and about a dozen waits in task queues, on several nodes. So when
//! any of those nodes slows down, fewer bookings are admitted at once (Little's law), without an
//! estimate of the capacity. A shortage of cars holds no permits.
//!
//! The limit itself follows the lag slowly. Most of a ride's cost comes seconds after its
//! admission, so a fast controller would oscillate.
//!
//! The lag needs seconds to show a sudden burst. So a calm node has a ceiling too, at a multiple of
//! its usual number of bookings in progress. Like TCP's slow start (RFC 5681), the ceiling grows
//! exponentially while it is reached and the node keeps up.

use super::TokenBucket;
use proto::MonoMs;

/// The limit grows below this mean lag and shrinks above it, in microseconds.
const TARGET_LAG_US: u64 = 40_000;
/// How fast the limit grows without any lag, in percent per second. It shrinks as fast at twice the
/// target, and faster beyond that.
const GAIN_PCT: u64 = 10;
/// The fastest that the limit shrinks, in percent per second.
const DECREASE_MAX_PCT: u64 = 50;
/// The limit is removed when the node has neither refused a booking nor been far behind for this
/// long, in milliseconds. All refused riders have retried by then.
const REMOVAL_DELAY_MS: u64 = 10_000;
/// If the lag falls below a tenth of the target this soon, the limit came from a pause of the
/// machine. It is removed at once, because regrowing it would refuse riders on a calm node.
const FALSE_ALARM_MS: u64 = 1_000;
/// Bookings that are admitted whatever the limit, in thousandths per second. Five a second take a
/// tenth of a core, so they are not what overloads a node.
const ALLOWANCE_RATE: u64 = 5_000;
const ALLOWANCE_BURST_MS: u64 = 1_000;
/// The allowance may exceed the limit by this many bookings in progress. It reaches that only if
/// bookings take seconds. Their calls then miss deadlines, and more would prolong the overload.
const ALLOWANCE_PERMITS_MAX: u64 = 6;
/// One permit. The limit has fractions, because it changes by about a percent in each window.
const PERMIT: u64 = 10_000;
const PERMITS_MIN: u64 = 4;
/// The lowest ceiling of a calm node. It suffices for about 150 bookings a second.
const CEILING_PERMITS_MIN: u64 = 64;
/// The ceiling as a multiple of the usual number of bookings in progress.
const CEILING_FACTOR: u64 = 4;
/// The time constant of that moving average, in milliseconds. With the factor above, a ceiling that
/// is reached doubles in about 2.5 s.
const USUAL_TIME_CONSTANT_MS: u64 = 10_000;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BookingLimit {
    /// `None` on a calm node.
    limit: Option<ActiveLimit>,
    in_progress: u64,
    /// The exponential moving average of `in_progress` while the node keeps up, in fractions of a
    /// [`PERMIT`].
    usual: u64,
    allowance: TokenBucket,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ActiveLimit {
    /// In fractions of a [`PERMIT`].
    permits: u64,
    /// How long there has been a limit.
    age_ms: u64,
    /// How long it has not been needed.
    idle_ms: u64,
}

impl BookingLimit {
    /// Returns how long there has been a limit, in milliseconds. `None` if there is none.
    pub(super) fn age_ms(&self) -> Option<u64> {
        self.limit.as_ref().map(|limit| limit.age_ms)
    }

    /// Returns true if the next booking may be refused.
    pub(super) fn is_active(&self) -> bool {
        self.limit.is_some() || !self.is_below_ceiling()
    }

    fn is_below_ceiling(&self) -> bool {
        self.in_progress < CEILING_PERMITS_MIN.max(CEILING_FACTOR * self.usual / PERMIT)
    }

    pub(super) fn admits(&mut self, now: MonoMs) -> bool {
        let Some(limit) = &mut self.limit else { return self.is_below_ceiling() };
        let has_allowance = self.in_progress < limit.permits / PERMIT + ALLOWANCE_PERMITS_MAX
            && self.allowance.admits(now, ALLOWANCE_RATE, ALLOWANCE_BURST_MS);
        let is_admitted = has_allowance || self.in_progress < limit.permits / PERMIT;
        if !is_admitted {
            limit.idle_ms = 0;
        }
        is_admitted
    }

    pub(super) const fn begin(&mut self) {
        self.in_progress += 1;
    }

    pub(super) const fn end(&mut self) {
        self.in_progress = self.in_progress.saturating_sub(1);
    }

    /// Ends a window of `window_ms` with this mean lag. The limit begins when the node first
    /// `stays_behind`, at half of the bookings in progress, because those are already too many.
    pub(super) fn adapt(&mut self, lag_us: u64, stays_behind: bool, window_ms: u64) {
        let window_ms = window_ms.min(1_000);
        if lag_us <= TARGET_LAG_US {
            let kept = self.usual * (USUAL_TIME_CONSTANT_MS - window_ms);
            self.usual = (kept + self.in_progress * PERMIT * window_ms) / USUAL_TIME_CONSTANT_MS;
        }
        if stays_behind {
            let first =
                ActiveLimit { permits: self.in_progress * PERMIT / 2, age_ms: 0, idle_ms: 0 };
            self.limit.get_or_insert(first).idle_ms = 0;
        }
        let Some(limit) = &mut self.limit else { return };
        let error_pct = lag_us.abs_diff(TARGET_LAG_US).saturating_mul(100) / TARGET_LAG_US;
        let per_second =
            limit.permits * (GAIN_PCT * error_pct).min(100 * DECREASE_MAX_PCT) / 10_000;
        let change = per_second * window_ms / 1_000;
        if lag_us > TARGET_LAG_US {
            limit.permits -= change;
        } else if limit.permits <= 2 * (self.in_progress + PERMITS_MIN) * PERMIT {
            // A limit that grew while it is unused would not stop the next overload.
            limit.permits += change;
        }
        limit.permits = limit.permits.max(PERMITS_MIN * PERMIT);
        let is_false_alarm = limit.age_ms <= FALSE_ALARM_MS && lag_us < TARGET_LAG_US / 10;
        limit.age_ms += window_ms;
        limit.idle_ms += window_ms;
        self.limit.take_if(|limit| is_false_alarm || limit.idle_ms >= REMOVAL_DELAY_MS);
    }
}
