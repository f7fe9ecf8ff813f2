//! A rate limiter with a separate budget for each key: the generic cell rate algorithm of the crate
//! `governor`, by the node's clock. Each node counts for itself.
//!
//! For a budget that several clients share, use [`crate::quota::FairRate`].

use crate::code::{Code, Refusal};
use crate::units::Clock;
use governor::clock::{Clock as _, Reference};
use governor::middleware::NoOpMiddleware;
use governor::nanos::Nanos;
use governor::state::keyed::HashMapStateStore;
use governor::{Quota, RateLimiter};
use std::hash::Hash;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// After this many checks, the limiter forgets keys that have their whole budget again.
const CHECKS_PER_CLEANUP: u64 = 16_384;

/// The node's clock, for the rate limiter.
#[derive(Clone)]
struct LimiterClock(Arc<dyn Clock>);

/// A time of that clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LimiterInstant(Nanos);

impl std::ops::Add<Nanos> for LimiterInstant {
    type Output = Self;
    fn add(self, more: Nanos) -> Self {
        Self(self.0 + more)
    }
}

impl Reference for LimiterInstant {
    fn duration_since(&self, earlier: Self) -> Nanos {
        self.0.duration_since(earlier.0)
    }
    fn saturating_sub(&self, less: Nanos) -> Self {
        Self(self.0.saturating_sub(less))
    }
}

impl governor::clock::Clock for LimiterClock {
    type Instant = LimiterInstant;
    fn now(&self) -> LimiterInstant {
        LimiterInstant(Nanos::new(self.0.mono().0.saturating_mul(1_000_000)))
    }
}

/// A rate limiter with a separate count for each key.
pub struct Limiter<K: Hash + Eq + Clone> {
    limiter: RateLimiter<K, HashMapStateStore<K>, LimiterClock, NoOpMiddleware<LimiterInstant>>,
    clock: LimiterClock,
    checks: AtomicU64,
}

impl<K: Hash + Eq + Clone> std::fmt::Debug for Limiter<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Limiter").finish_non_exhaustive()
    }
}

impl<K: Hash + Eq + Clone> Limiter<K> {
    /// Allows each key this quota.
    pub fn new(quota: Quota, clock: &Arc<dyn Clock>) -> Self {
        let clock = LimiterClock(Arc::clone(clock));
        let limiter = RateLimiter::new(quota, HashMapStateStore::default(), clock.clone());
        Self { limiter, clock, checks: AtomicU64::new(0) }
    }

    /// Counts `count` at once, or nothing. The refusal is `RATE_LIMITED` with this detail, and has
    /// the time until the next try.
    pub fn admit(&self, who: &K, count: NonZeroU32, detail: &str) -> Result<(), Refusal> {
        if self.checks.fetch_add(1, Ordering::Relaxed) % CHECKS_PER_CLEANUP
            == CHECKS_PER_CLEANUP - 1
        {
            self.limiter.retain_recent();
        }
        let retry_after_ms = match self.limiter.check_key_n(who, count) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(early)) => {
                let wait = early.wait_time_from(self.clock.now()).as_millis();
                Some(u32::try_from(wait).unwrap_or(u32::MAX).max(1))
            }
            Err(_) => None, // the count is above the burst limit, so no later time is right either
        };
        let refusal = Refusal::new(Code::RateLimited, detail);
        Err(Refusal { retry_after_ms: retry_after_ms.or(refusal.retry_after_ms), ..refusal })
    }

    /// Counts one.
    pub fn admit_one(&self, who: &K, detail: &str) -> Result<(), Refusal> {
        self.admit(who, NonZeroU32::MIN, detail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::units::ManualClock;

    #[test]
    fn a_key_that_is_not_seen_for_a_while_leaves_no_entry() {
        let clock = Arc::new(ManualClock::default());
        let limiter = Limiter::new(Quota::per_minute(NonZeroU32::MIN), &(clock.clone() as _));
        for key in 1..CHECKS_PER_CLEANUP {
            assert_eq!(limiter.admit_one(&key, ""), Ok(()));
        }
        assert_eq!(limiter.limiter.len() as u64, CHECKS_PER_CLEANUP - 1);
        clock.set_ms(180_000);
        assert_eq!(limiter.admit_one(&0, ""), Ok(()));
        assert_eq!(limiter.limiter.len(), 1);
    }
}
