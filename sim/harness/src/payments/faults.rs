//! The faults of the provider: what they are, and what happens to the next request.

use crate::random::SeededRng;
use proto::units::WallMs;
use std::ops::Range;

/// How long a slow response takes. No client waits for it.
pub(super) const SLOW_MS: u64 = 20_000;
/// How long an outage lasts, and the time from the end of one to the next.
const OUTAGE_MS: u64 = 30_000;
const BETWEEN_OUTAGES_MS: Range<f64> = 60_000.0..180_000.0;
/// When the first outage begins, after the faults have begun.
const FIRST_OUTAGE_MS: Range<f64> = 20_000.0..60_000.0;

/// The faults that may happen. Probabilities are those of one request of a node. By default there
/// is none.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Faults {
    /// Probability that a request is lost before it has an effect.
    pub request_lost: f64,
    /// Probability that a response is lost after the request had its effect.
    pub response_lost: f64,
    /// Probability of a 500. In half of these cases, the request had its effect.
    pub error: f64,
    /// Probability that a proxy responds with a web page and status 404, 408, 502 or 504. In half
    /// of these cases, the request had its effect.
    pub proxy: f64,
    /// Probability that a response takes 20 s.
    pub slow: f64,
    /// Share of lost requests and responses after which the connection stays open without a
    /// response. After the others, it closes at once.
    pub silent: f64,
    /// Whether webhooks are lost, repeated, up to 60 s late, reordered or badly signed.
    pub webhooks: bool,
    /// Whether idempotency keys are forgotten after 30 s.
    pub forgets_keys: bool,
    /// Whether there are times of 30 s without any response, or with status 429 only.
    pub outages: bool,
}

impl Faults {
    /// Every tenth response is lost.
    pub const LOST_RESPONSES: Self = Self {
        request_lost: 0.0,
        response_lost: 0.1,
        error: 0.0,
        proxy: 0.0,
        slow: 0.0,
        silent: 0.0,
        webhooks: false,
        forgets_keys: false,
        outages: false,
    };

    pub const ALL: Self = Self {
        request_lost: 0.04,
        response_lost: 0.06,
        error: 0.05,
        proxy: 0.04,
        slow: 0.01,
        silent: 0.2,
        webhooks: true,
        forgets_keys: true,
        outages: true,
    };
}

/// What happens to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestFault {
    /// It is executed and gets a response.
    NoFault,
    /// It has no effect and no response.
    RequestLost { silent: bool },
    /// It is executed, and gets no response.
    ResponseLost { silent: bool },
    /// It gets a 500.
    Error { executed: bool },
    /// A proxy responds in the provider's place.
    Proxy { status: u16, executed: bool },
    /// It is executed, and gets its response after 20 s.
    Slow,
    /// It is refused with a 429.
    TooMany,
}

/// A time in which the provider does not work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Outage {
    from: WallMs,
    /// Whether requests are refused. Otherwise they get no response.
    refuses: bool,
}

/// Draws the fate of each request from a seed.
#[derive(Debug)]
pub struct FaultGenerator {
    faults: Faults,
    rng: SeededRng,
    outage: Option<Outage>,
}

impl FaultGenerator {
    pub fn new(rng: SeededRng) -> Self {
        Self { faults: Faults::default(), rng, outage: None }
    }

    pub(super) const fn faults(&self) -> &Faults {
        &self.faults
    }

    pub(super) const fn rng(&mut self) -> &mut SeededRng {
        &mut self.rng
    }

    /// Changes the faults from now on.
    pub fn set(&mut self, faults: Faults, now: WallMs) {
        self.faults = faults;
        self.outage = faults.outages.then(|| self.next_outage(now, FIRST_OUTAGE_MS));
    }

    fn next_outage(&mut self, after: WallMs, within_ms: Range<f64>) -> Outage {
        let pause_ms = self.rng.between(within_ms.start, within_ms.end);
        let from = after.plus_ms(crate::rounding::saturating_round(pause_ms));
        Outage { from, refuses: self.rng.chance(0.5) }
    }

    pub fn next(&mut self, now: WallMs) -> RequestFault {
        while let Some(Outage { from, refuses }) = self.outage
            && now >= from
        {
            let to = from.plus_ms(OUTAGE_MS);
            if now < to {
                return if refuses {
                    RequestFault::TooMany
                } else {
                    RequestFault::RequestLost { silent: true }
                };
            }
            self.outage = Some(self.next_outage(to, BETWEEN_OUTAGES_MS));
        }
        let Faults { request_lost, response_lost, error, proxy, slow, silent, .. } = self.faults;
        let mut drawn = self.rng.between(0.0, 1.0);
        let mut is = |probability: f64| {
            drawn -= probability;
            drawn < 0.0
        };
        if is(request_lost) {
            RequestFault::RequestLost { silent: self.rng.chance(silent) }
        } else if is(response_lost) {
            RequestFault::ResponseLost { silent: self.rng.chance(silent) }
        } else if is(error) {
            RequestFault::Error { executed: self.rng.chance(0.5) }
        } else if is(proxy) {
            let statuses = if self.rng.chance(0.5) { [404, 408] } else { [502, 504] };
            let status = statuses[usize::from(self.rng.chance(0.5))];
            RequestFault::Proxy { status, executed: self.rng.chance(0.5) }
        } else if is(slow) {
            RequestFault::Slow
        } else {
            RequestFault::NoFault
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault_generator(faults: Faults) -> FaultGenerator {
        let mut fault_generator = FaultGenerator::new(SeededRng::of(1, "provider"));
        fault_generator.set(faults, WallMs(0));
        fault_generator
    }

    #[test]
    fn without_faults_every_request_is_fine() {
        let mut fault_generator = fault_generator(Faults::default());
        assert!(
            (0..1_000).all(|n| fault_generator.next(WallMs(n * 1_000)) == RequestFault::NoFault)
        );
    }

    #[test]
    fn faults_are_as_frequent_as_set() {
        let mut fault_generator = fault_generator(Faults::LOST_RESPONSES);
        let drawn: Vec<RequestFault> =
            (0..2_000).map(|n| fault_generator.next(WallMs(n))).collect();
        let lost = drawn
            .iter()
            .filter(|fate| **fate == RequestFault::ResponseLost { silent: false })
            .count();
        assert!((150..250).contains(&lost), "{lost}");
        assert!(
            drawn.iter().all(|fate| matches!(
                fate,
                RequestFault::NoFault | RequestFault::ResponseLost { .. }
            ))
        );
    }

    #[test]
    fn outages_last_half_a_minute_and_come_again() {
        let mut fault_generator = fault_generator(Faults { outages: true, ..Faults::default() });
        let down: Vec<u64> = (0..3_600)
            .filter(|s| fault_generator.next(WallMs(s * 1_000)) != RequestFault::NoFault)
            .collect();
        let begins = down.iter().filter(|s| !down.contains(&(**s - 1))).count();
        assert!((15..40).contains(&begins), "{begins}");
        // The last one may end after the hour.
        let seconds = 30 * (begins - 1)..=30 * begins;
        assert!(seconds.contains(&down.len()), "{} in {begins}", down.len());
        assert!(down[0] >= 20, "{down:?}");
    }
}
