//! Tells a busy peer from a broken one, on [`Lane::Calls`](super::Lane::Calls).
//!
//! Calls wait behind all other work on both nodes, so under overload any one of them may be late.
//! If that counted as a fault, the busiest node would lose its cells and overload the next one. So
//! a peer is judged by all of its responses over several seconds. The network is judged by the lane
//! for consensus, which has its own thread.

use proto::MonoMs;

/// For how long a peer that can be reached may leave calls unanswered, in milliseconds.
pub(super) const BUSY_TIMEOUT_MS: u64 = 5_000;
/// A peer makes progress while it responds to at least one in this many calls.
const CALLS_PER_RESPONSE_MAX: u64 = 10;
/// For how long a passed check vouches for the network, in milliseconds: two rounds of checks.
const CHECK_VALIDITY_MS: u64 = 2_500;

/// What a link knows about its peer. It outlasts reconnects.
#[derive(Debug, Default)]
pub(super) struct Liveness {
    /// The calls and the responses in the current round of health checks.
    pub(super) calls: u64,
    pub(super) responses: u64,
    round_began_at: Option<MonoMs>,
    /// The time of the rounds without progress, less that of the others. A peer that runs for only
    /// a moment now and then does not clear it.
    stuck_ms: u64,
    /// The first and the last check in a row that the lane for consensus has passed.
    reachable: Option<(MonoMs, MonoMs)>,
}

impl Liveness {
    pub(super) fn record_network_check(&mut self, has_passed: bool, now: MonoMs) {
        let since = self.reachable_since(now).unwrap_or(now);
        self.reachable = has_passed.then_some((since, now));
    }

    /// Returns since when the network to the peer has worked without a break.
    pub(super) fn reachable_since(&self, now: MonoMs) -> Option<MonoMs> {
        let (first, last) = self.reachable?;
        (now.since(last) <= CHECK_VALIDITY_MS).then_some(first)
    }

    /// Ends a round of health checks. Returns false if the peer has made no progress for too long.
    pub(super) fn end_round(&mut self, now: MonoMs) -> bool {
        let calls = std::mem::take(&mut self.calls);
        let responses = std::mem::take(&mut self.responses);
        let began_at = self.round_began_at.replace(now).unwrap_or(now);
        // No rounds end while the peer cannot be reached.
        let round_ms = now.since(began_at).min(CHECK_VALIDITY_MS);
        self.stuck_ms = if calls <= responses * CALLS_PER_RESPONSE_MAX {
            self.stuck_ms.saturating_sub(round_ms)
        } else {
            (self.stuck_ms + round_ms).min(BUSY_TIMEOUT_MS)
        };
        self.stuck_ms < BUSY_TIMEOUT_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_fails_only_if_it_misses_nearly_all_calls_for_five_seconds() {
        let fails_at_s = |responses_at_s: fn(u64) -> u64| {
            let mut liveness = Liveness::default();
            (0..60).find(|second| {
                liveness.calls = 100;
                liveness.responses = responses_at_s(*second);
                !liveness.end_round(MonoMs(second * 1_000))
            })
        };
        assert_eq!(fails_at_s(|_| 0), Some(5));
        assert_eq!(fails_at_s(|_| 5), Some(5));
        assert_eq!(fails_at_s(|_| 30), None);
        assert_eq!(fails_at_s(|second| if second % 2 == 0 { 100 } else { 0 }), None);
        assert_eq!(fails_at_s(|second| if second % 4 == 0 { 100 } else { 0 }), Some(7));
    }

    #[test]
    fn a_failed_or_missing_check_is_a_break_in_the_network() {
        let mut liveness = Liveness::default();
        for (at, has_passed, since) in [
            (0, true, Some(0)),
            (500, true, Some(0)),
            (1_000, false, None),
            (1_500, true, Some(1_500)),
            (9_000, true, Some(9_000)),
        ] {
            liveness.record_network_check(has_passed, MonoMs(at));
            assert_eq!(liveness.reachable_since(MonoMs(at)), since.map(MonoMs));
        }
    }
}
