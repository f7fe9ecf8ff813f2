//! The retry budget: calculates how many retries a client may send.
//!
//! Retries help while few calls fail. When most fail, the nodes are overloaded, and each retry
//! makes that worse. So the budget is a share of the calls of the last seconds, plus a few retries
//! that are always allowed. A retry that gets a final response does not count. With a share of 50
//! %, a client wastes at most half as many tries as it has calls, however long an outage lasts.
//! Source: "Handling Overload" in "Site Reliability Engineering", O'Reilly 2016, per-client retry
//! budgets.
//!
//! An outage of all nodes can use up the share of ten seconds at once. The retries that are allowed
//! in each second then find the end of the outage. Each of them that gets a response allows
//! another.

use proto::units::MonoMs;

/// Retries for each hundred calls.
const RETRY_RATIO_PCT: u64 = 50;
/// Retries per second that are always allowed. A phone with a single call needs its eight tries.
const MIN_RETRIES_PER_SECOND: u64 = 10;
/// How many seconds are counted. A failed leader is replaced in about one second. Ten seconds cover
/// the retries of all calls during that gap.
const WINDOW_SECONDS: usize = 10;

/// The counts of one second.
#[derive(Debug, Clone, Copy, Default)]
struct Second {
    /// The number of the second since the clock began.
    number: u64,
    calls: u64,
    retries: u64,
    /// The retries that got a final response.
    settled: u64,
}

/// Counts the calls and retries of the last ten seconds.
#[derive(Debug, Default)]
pub(super) struct RetryBudget {
    seconds: [Second; WINDOW_SECONDS],
}

impl RetryBudget {
    /// Counts a new call.
    pub(super) fn call(&mut self, now: MonoMs) {
        self.second(now).calls += 1;
    }

    /// Returns true if a retry may be sent now, and counts it.
    pub(super) fn retry(&mut self, now: MonoMs) -> bool {
        let oldest = (now.0 / 1_000).saturating_sub(WINDOW_SECONDS as u64 - 1);
        let recent = self.seconds.iter().filter(|second| second.number >= oldest);
        let (calls, retries, settled) = recent.fold((0, 0, 0), |(calls, retries, settled), it| {
            (calls + it.calls, retries + it.retries, settled + it.settled)
        });
        let allowed = calls * RETRY_RATIO_PCT / 100
            + MIN_RETRIES_PER_SECOND * WINDOW_SECONDS as u64
            + settled;
        let second = self.second(now);
        let may = retries < allowed || second.retries < MIN_RETRIES_PER_SECOND + second.settled;
        if may {
            second.retries += 1;
        }
        may
    }

    /// Counts a retry that got a final response.
    pub(super) fn settled(&mut self, now: MonoMs) {
        self.second(now).settled += 1;
    }

    fn second(&mut self, now: MonoMs) -> &mut Second {
        let number = now.0 / 1_000;
        let second = &mut self.seconds[usize::try_from(number).unwrap_or(0) % WINDOW_SECONDS];
        if second.number != number {
            *second = Second { number, ..Second::default() };
        }
        second
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of `wanted` retries may be sent at this time.
    fn allowed(budget: &mut RetryBudget, at_ms: u64, wanted: usize) -> usize {
        (0..wanted).filter(|_| budget.retry(MonoMs(at_ms))).count()
    }

    #[test]
    fn a_phone_with_one_call_has_all_its_tries() {
        let mut budget = RetryBudget::default();
        budget.call(MonoMs(5));
        assert_eq!(allowed(&mut budget, 5, 8), 8);
    }

    #[test]
    fn retries_are_half_of_the_calls_and_a_hundred_in_ten_seconds() {
        let mut budget = RetryBudget::default();
        (0..1_000).for_each(|n| budget.call(MonoMs(n)));
        assert_eq!(allowed(&mut budget, 1_000, 10_000), 600);
        assert_eq!(allowed(&mut budget, 1_999, 10), 0, "all of it was within ten seconds");
        // The calls leave the window first, then the retries.
        assert_eq!(allowed(&mut budget, 10_000, 1_000), 10);
        assert_eq!(allowed(&mut budget, 11_000, 1_000), 90);
    }

    /// After an outage of all nodes, many calls wait for a retry.
    #[test]
    fn the_end_of_an_outage_is_found_within_a_second_and_frees_all_retries() {
        let mut budget = RetryBudget::default();
        assert_eq!(allowed(&mut budget, 1_000, 1_000), 100);
        assert_eq!(allowed(&mut budget, 2_000, 1_000), 10);
        assert_eq!(allowed(&mut budget, 2_999, 1_000), 0);
        assert_eq!(allowed(&mut budget, 3_000, 1_000), 10);
        for _ in 0..500 {
            budget.settled(MonoMs(3_100));
            assert_eq!(allowed(&mut budget, 3_100, 1_000), 1);
        }
    }

    #[test]
    fn a_client_that_was_idle_for_long_begins_anew() {
        let mut budget = RetryBudget::default();
        assert_eq!(allowed(&mut budget, 500, 1_000), 100);
        assert_eq!(allowed(&mut budget, 3_600_500, 1_000), 100);
    }
}
