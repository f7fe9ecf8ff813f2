//! Hedged requests (Dean and Barroso, "The tail at scale", 2013). A request that an owner has not
//! responded to is sent to its replica as well, once it has taken longer than 19 in 20 do. At most
//! one request in twenty is repeated.
//!
//! If an owner fails, its replicas replace it without this limit, as long as most of them respond.
//! If they fail too, the cluster is overloaded, and the limit applies.

/// The estimate before anything was measured, in microseconds.
const INITIAL_DELAY_US: u64 = 5_000;
/// The bounds of the estimate, in microseconds. A response faster than the lower one is not worth a
/// second request.
const DELAY_MIN_US: u64 = 500;
const DELAY_MAX_US: u64 = 30_000;
/// Number of requests that earn the budget for one hedged request.
const REQUESTS_PER_HEDGE: u32 = 20;
/// Maximum number of hedged requests in a burst.
const BURST_MAX: u32 = 10;
/// After this many failures of replicas, less their responses, failed owners use the budget too.
const REPLICA_FAILURES_MAX: u32 = 10;

/// The response time of requests, and the budget for second requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hedge {
    /// Estimate of the 95th percentile of the response time, in microseconds.
    p95_us: u64,
    /// Number of requests that count for the next second requests.
    earned: u32,
    /// Rises with each response of replicas, and falls with each failure.
    trust: u32,
}

impl Default for Hedge {
    fn default() -> Self {
        Self { p95_us: INITIAL_DELAY_US, earned: 0, trust: REPLICA_FAILURES_MAX }
    }
}

impl Hedge {
    /// Counts a request. Returns how long to wait before sending it to a second owner, in
    /// microseconds.
    pub fn begin_request(&mut self) -> u64 {
        self.earned = (self.earned + 1).min(REQUESTS_PER_HEDGE * BURST_MAX);
        self.p95_us
    }

    /// Counts the response time of a request, in microseconds. For a response that was not awaited,
    /// it is the time until then. The estimate rises by 19 parts for each time above it, and falls
    /// by one for each below. So it settles where one in twenty is above.
    pub fn record_latency(&mut self, took_us: u64) {
        let part = (self.p95_us / 400).max(1);
        let next = if took_us > self.p95_us { self.p95_us + 19 * part } else { self.p95_us - part };
        self.p95_us = next.clamp(DELAY_MIN_US, DELAY_MAX_US);
    }

    /// Returns true if a second request may be sent, and takes it from the budget.
    pub fn try_spend_budget(&mut self) -> bool {
        let may = self.earned >= REQUESTS_PER_HEDGE;
        if may {
            self.earned -= REQUESTS_PER_HEDGE;
        }
        may
    }

    /// Returns true if replicas may be queried in place of a failed owner. Takes it from the budget
    /// only if most replicas have failed too.
    pub fn replace_owner(&mut self) -> bool {
        self.trust > 0 || self.try_spend_budget()
    }

    /// Counts a request to replicas, and whether they responded.
    pub fn replicas_responded(&mut self, responded: bool) {
        self.trust = if responded {
            (self.trust + 1).min(REPLICA_FAILURES_MAX)
        } else {
            self.trust.saturating_sub(1)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};

    #[test]
    fn the_estimate_finds_where_one_in_twenty_is_above() {
        let mut rng = ChaCha8Rng::seed_from_u64(4);
        let mut hedge = Hedge::default();
        let mut above = 0;
        for round in 0..40_000 {
            let took_us = rng.random_range(1_000..11_000);
            let wait_us = hedge.begin_request();
            above += u32::from(round >= 20_000 && took_us > wait_us);
            hedge.record_latency(took_us);
        }
        assert!((600..1_500).contains(&above), "{above} of 20,000 were above, 1,000 should be");
    }

    #[test]
    fn with_one_slow_response_in_thirty_the_tail_is_cut_for_a_twentieth_more_requests() {
        let mut rng = ChaCha8Rng::seed_from_u64(5);
        let mut hedge = Hedge::default();
        let mut respond = || match rng.random_range(0..30) {
            0 => 50_000,
            _ => rng.random_range(800..1_500_u64),
        };
        let mut plain = Vec::new();
        let mut hedged = Vec::new();
        let mut second = 0;
        for _ in 0..20_000 {
            let took_us = respond();
            let wait_us = hedge.begin_request();
            plain.push(took_us);
            let took_us = if took_us > wait_us && hedge.try_spend_budget() {
                second += 1;
                took_us.min(wait_us + respond())
            } else {
                took_us
            };
            hedged.push(took_us);
            hedge.record_latency(took_us);
        }
        let p99 = |mut all: Vec<u64>| {
            all.sort_unstable();
            all[all.len() * 99 / 100]
        };
        let plain = p99(plain);
        let hedged = p99(hedged);
        assert!(hedged * 2 <= plain, "p99 {plain} -> {hedged} us");
        assert!(second <= 1_000, "{second} second requests for 20,000");
    }

    #[test]
    fn replicas_replace_a_failed_owner_unless_they_fail_too() {
        let mut hedge = Hedge::default();
        // Each owner fails. Returns for how many of 1,000 requests the replicas are queried.
        let mut replaced = |replicas_response: bool| {
            let mut count = 0;
            for _ in 0..1_000 {
                hedge.begin_request();
                if hedge.replace_owner() {
                    count += 1;
                    hedge.replicas_responded(replicas_response);
                }
            }
            count
        };
        assert_eq!(replaced(true), 1_000, "one node is down");
        let overloaded = replaced(false);
        assert!((50..=70).contains(&overloaded), "{overloaded} in an overloaded cluster");
        let recovered = replaced(true);
        assert!(recovered >= 980, "{recovered} after the overload");
    }

    #[test]
    fn the_estimate_stays_within_bounds() {
        let mut hedge = Hedge::default();
        (0..10_000).for_each(|_| hedge.record_latency(0));
        assert_eq!(hedge.begin_request(), DELAY_MIN_US);
        (0..10_000).for_each(|_| hedge.record_latency(u64::MAX));
        assert_eq!(hedge.begin_request(), DELAY_MAX_US);
        assert_eq!(
            (0..1_000).filter(|_| hedge.try_spend_budget()).count(),
            0,
            "two requests are too few"
        );
    }
}
