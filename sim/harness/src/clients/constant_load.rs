//! A constant load. A fixed number of riders book again as soon as their last booking is over,
//! until the city closes. They poll their bookings as often as needed for the wanted number of
//! requests a second. The number of bookings and trips follows from the rides, and polls make up
//! the rest.

use crate::city::clock::CityClock;
use crate::random::SeededRng;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The wanted load.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConstantLoad {
    /// Number of riders at any time.
    pub riders: usize,
    /// Requests a second of all clients together. Positions on WebSockets do not count.
    pub operations: f64,
}

/// First pause between two polls: five seconds of city time. In wall time it is at least a second,
/// because four thousand riders poll at once.
const POLL_INTERVAL_CITY_MS: u64 = 5_000;
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Longest pause. Each pause is one and a half times as long as the one before.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(6);

/// How often riders poll their bookings.
#[derive(Debug)]
pub(crate) enum PollInterval {
    /// With growing pauses.
    Growing,
    /// With this pause, in milliseconds.
    Paced(AtomicU64),
}

impl PollInterval {
    /// Creates the setting for a city with or without a target for its requests a second.
    pub(crate) fn of(operations: Option<f64>) -> Self {
        operations.map_or(Self::Growing, |_| Self::Paced(AtomicU64::new(1_000)))
    }

    /// Returns the next pause of a rider whose last pause was `last`.
    pub(crate) fn next(
        &self,
        last: Option<Duration>,
        city_clock: &CityClock,
        rng: &mut SeededRng,
    ) -> Duration {
        match self {
            Self::Growing => match last {
                None => city_clock
                    .to_wall_duration(POLL_INTERVAL_CITY_MS)
                    .clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
                Some(last) => last.mul_f64(1.5).min(POLL_INTERVAL_MAX),
            },
            // Random, so that riders who booked at the same time do not always poll at the same
            // time.
            Self::Paced(ms) => {
                Duration::from_millis(ms.load(Ordering::Relaxed)).mul_f64(rng.between(0.7, 1.3))
            }
        }
    }

    /// Returns the pause of a rider who has a driver.
    pub(crate) fn served(&self, last: Duration, riding_poll: Duration) -> Duration {
        match self {
            Self::Growing => riding_poll,
            Self::Paced(_) => last,
        }
    }

    /// Returns the pause after a cancellation, whose result the rider needs soon.
    pub(crate) fn after_cancellation(last: Duration) -> Duration {
        last.min(POLL_INTERVAL_MIN)
    }
}
