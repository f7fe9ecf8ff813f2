//! The circuit breaker of a payment service. A service that fails gets one call every few seconds,
//! so that its failure costs no time and its recovery causes no flood of calls.

use proto::MonoMs;

/// After this many failures in a row, calls stop.
const FAILURE_THRESHOLD: u32 = 5;
/// The interval between the calls that are still made, in milliseconds.
const PROBE_INTERVAL_MS: u64 = 5_000;

/// Decides which calls are made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct CircuitBreaker {
    failures: u32,
    next: MonoMs,
}

impl CircuitBreaker {
    /// Returns true if a call can be made now.
    pub(super) fn admits(&mut self, now: MonoMs) -> bool {
        if !self.is_open() {
            return true;
        }
        let is_due = now >= self.next;
        if is_due {
            self.next = now.plus_ms(PROBE_INTERVAL_MS);
        }
        is_due
    }

    /// Notes the result of a call. Returns true if calls stop from now on.
    pub(super) fn record_result(&mut self, now: MonoMs, succeeded: bool) -> bool {
        if succeeded {
            self.failures = 0;
            return false;
        }
        self.failures = self.failures.saturating_add(1);
        let opens = self.failures == FAILURE_THRESHOLD;
        if opens {
            self.next = now.plus_ms(PROBE_INTERVAL_MS);
        }
        opens
    }

    /// Returns true if most calls are stopped.
    pub(super) const fn is_open(&self) -> bool {
        self.failures >= FAILURE_THRESHOLD
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_fails_gets_one_call_every_five_seconds_until_one_succeeds() {
        let mut breaker = CircuitBreaker::default();
        for failure in 1..=5 {
            assert!(breaker.admits(MonoMs(0)));
            assert_eq!(breaker.record_result(MonoMs(0), false), failure == 5);
        }
        assert!(breaker.is_open() && !breaker.admits(MonoMs(4_999)));
        assert!(breaker.admits(MonoMs(5_000)) && !breaker.admits(MonoMs(5_001)));
        assert!(!breaker.record_result(MonoMs(5_100), false), "it is open already");
        assert!(breaker.admits(MonoMs(10_000)));
        assert!(!breaker.record_result(MonoMs(10_100), true));
        assert!(!breaker.is_open() && breaker.admits(MonoMs(10_101)));
    }

    #[test]
    fn single_failures_stop_nothing() {
        let mut breaker = CircuitBreaker::default();
        for _ in 0..20 {
            breaker.record_result(MonoMs(0), false);
            breaker.record_result(MonoMs(0), true);
        }
        assert!(!breaker.is_open());
    }
}
