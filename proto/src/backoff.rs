//! Exponential backoff and jitter: how long to wait before a retry.
//!
//! This module reads no clock and draws no random number, so that simulations replay from a seed.

use std::time::Duration;

/// Delays that double up to a maximum, such as 50, 100, 200, 300, 300, ... ms.
///
/// A caller that counts its failures uses [`delay_ms`](Self::delay_ms). Any other takes one delay
/// after another with [`next_delay`](Self::next_delay), or iterates. The delays never end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backoff {
    first_ms: u64,
    max_ms: u64,
}

impl Backoff {
    /// Creates a backoff that begins with `first_ms`. No delay exceeds `max_ms`, not even the
    /// first.
    pub const fn new(first_ms: u64, max_ms: u64) -> Self {
        Self { first_ms, max_ms }
    }

    /// Returns the delay after so many earlier ones, in milliseconds. 0 gives the first delay.
    pub fn delay_ms(&self, earlier: u32) -> u64 {
        self.first_ms.saturating_mul(2_u64.saturating_pow(earlier)).min(self.max_ms)
    }

    /// Removes and returns the first delay.
    pub fn next_delay(&mut self) -> Duration {
        let delay = Duration::from_millis(self.delay_ms(0));
        self.first_ms = self.delay_ms(1);
        delay
    }
}

impl Iterator for Backoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(self.next_delay())
    }
}

/// Returns between half and all of `delay_ms` ("equal jitter"), so that callers that failed
/// together do not retry together. `random` is any uniformly distributed number.
///
/// If `at_least_ms` is more than half of the delay, the range moves up to begin there. Pass the
/// pause that a server has asked for, or 0.
pub fn jitter_ms(delay_ms: u64, at_least_ms: u64, random: u64) -> u64 {
    let half = delay_ms / 2;
    at_least_ms.max(half).saturating_add(random % (half + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_longest() {
        let backoff = Backoff::new(50, 300);
        assert_eq!([0, 1, 2, 3, 4].map(|n| backoff.delay_ms(n)), [50, 100, 200, 300, 300]);
        let delays = backoff.take(5).map(|delay| delay.as_millis());
        assert_eq!(delays.collect::<Vec<_>>(), [50, 100, 200, 300, 300]);
    }

    #[test]
    fn no_delay_overflows_or_exceeds_the_maximum() {
        for earlier in [63, 64, u32::MAX] {
            assert_eq!(Backoff::new(50, 300).delay_ms(earlier), 300);
            assert_eq!(Backoff::new(0, 300).delay_ms(earlier), 0);
        }
        assert_eq!(Backoff::new(500, 300).next_delay(), Duration::from_millis(300));
    }

    #[test]
    fn jitter_spans_half_of_the_delay_and_respects_the_minimum() {
        let randoms = [0, 50, 51];
        assert_eq!(randoms.map(|random| jitter_ms(100, 0, random)), [50, 100, 50]);
        assert_eq!(randoms.map(|random| jitter_ms(100, 200, random)), [200, 250, 200]);
        assert_eq!(jitter_ms(0, 0, 7), 0);
        assert_eq!(jitter_ms(100, u64::MAX, 7), u64::MAX);
    }
}
