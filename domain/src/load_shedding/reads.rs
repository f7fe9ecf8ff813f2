//! The adaptive concurrency limit for reads that can wait: polls, routes, tiles and searches for
//! places.
//!
//! It limits the reads in progress, and not their rate. So it needs no estimate of what a read
//! costs, and a client that sends one request after the other is not refused on a slow machine.

use super::OVERLOAD_LAG_US;
use proto::MonoMs;

/// The limit never falls below this many reads in progress.
const LIMIT_MIN: u64 = 16;
/// The limit is removed when it has grown to this.
const LIMIT_MAX: u64 = 1_024;
/// In each step without overload, the limit grows by itself divided by this. It doubles in about a
/// second.
const GROWTH_DIVISOR: u64 = 16;
/// One read in this many milliseconds is admitted whatever the limit. A hundred a second do not
/// overload a node. If it lags with so few, its machine is busy with something else, and refusing
/// them would not help.
const ALLOWANCE_INTERVAL_MS: u64 = 10;
/// For how long that allowance is saved, in milliseconds: a burst of 1,000 reads.
const ALLOWANCE_BURST_MS: u64 = 10_000;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ReadLimit {
    /// `None` if there is no limit.
    limit: Option<u64>,
    in_progress: u64,
    /// The most reads in progress during the current window.
    peak: u64,
    /// When the allowance will be complete again (generic cell rate algorithm).
    replenished_at: MonoMs,
}

impl ReadLimit {
    pub(super) const fn is_active(&self) -> bool {
        self.limit.is_some()
    }

    pub(super) fn is_at_minimum(&self) -> bool {
        self.limit == Some(LIMIT_MIN)
    }

    pub(super) fn try_begin(&mut self, now: MonoMs) -> bool {
        let replenished_at = self.replenished_at.max(now).plus_ms(ALLOWANCE_INTERVAL_MS);
        if replenished_at.since(now) <= ALLOWANCE_BURST_MS {
            self.replenished_at = replenished_at;
        } else if self.limit.is_some_and(|limit| self.in_progress >= limit) {
            return false;
        }
        self.in_progress += 1;
        self.peak = self.peak.max(self.in_progress);
        true
    }

    pub(super) const fn end(&mut self) {
        self.in_progress = self.in_progress.saturating_sub(1);
    }

    /// Ends a window of `steps` steps, given its mean lag and that of the window before. One slow
    /// window changes nothing, because the machine may have paused. After two at twice the
    /// acceptable lag, half as many reads are admitted.
    pub(super) fn adapt(&mut self, lag_us: u64, previous_lag_us: u64, steps: u64) {
        let peak = std::mem::replace(&mut self.peak, self.in_progress);
        let lasting_lag_us = lag_us.min(previous_lag_us);
        if lasting_lag_us > OVERLOAD_LAG_US {
            let used = peak.min(self.limit.unwrap_or(LIMIT_MAX));
            self.limit = Some((used * OVERLOAD_LAG_US / lasting_lag_us).max(LIMIT_MIN));
        } else if lag_us <= OVERLOAD_LAG_US {
            let grown = self.limit.map(|limit| limit + limit * steps / GROWTH_DIVISOR);
            self.limit = grown.filter(|limit| *limit < LIMIT_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::load_shedding::Overload;
    use proto::MonoMs;

    /// A node that works in rounds. Each serves the reads that arrived during the one before, at
    /// 0.5 ms each.
    #[derive(Default)]
    struct Node {
        now: MonoMs,
        overload: Overload,
        lag_ms: u64,
    }

    impl Node {
        /// Runs for 20 s, while other programs delay each round by `stolen_ms`. Returns the numbers
        /// of served and refused reads, and whether new bookings were limited.
        fn serve(&mut self, reads_per_s: u64, stolen_ms: u64) -> (u64, u64, bool) {
            let until = self.now.plus_ms(20_000);
            let (mut served, mut refused, mut limited_bookings) = (0, 0, false);
            while self.now < until {
                let round_ms = self.lag_ms.max(20);
                self.now = self.now.plus_ms(round_ms);
                let arrived = reads_per_s * round_ms / 1_000;
                let admitted =
                    (0..arrived).filter(|_| self.overload.try_begin_read(self.now)).count() as u64;
                (0..admitted).for_each(|_| self.overload.end_read());
                self.lag_ms = admitted / 2 + stolen_ms;
                self.overload.record_lag(self.now, self.lag_ms * 1_000);
                served += admitted;
                refused += arrived - admitted;
                limited_bookings |= self.overload.limits_bookings();
            }
            (served, refused, limited_bookings)
        }
    }

    #[test]
    fn at_twice_the_capacity_the_surplus_reads_are_refused_and_no_booking() {
        let mut node = Node::default();
        assert_eq!(node.serve(1_800, 0), (36_000, 0, false));
        node.serve(4_000, 0);
        node.serve(4_000, 0);
        let (served, _, limited_bookings) = node.serve(4_000, 0);
        assert!(served > 36_000 && !limited_bookings, "{served}");
        node.serve(1_800, 0);
        assert!(!node.overload.limits_reads());
    }

    #[test]
    fn a_lightly_loaded_node_refuses_no_read_however_long_it_waits_for_a_core() {
        for stolen_ms in [30, 300, 3_000] {
            let mut node = Node::default();
            for _ in 0..5 {
                assert_eq!(node.serve(100, stolen_ms).1, 0, "{stolen_ms} ms");
            }
        }
    }
}
