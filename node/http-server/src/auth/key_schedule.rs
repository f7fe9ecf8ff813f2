//! When the keys are read from their URL. This is a value without clock and socket.

use proto::MonoMs;

/// The interval between two reads.
const REFRESH_INTERVAL_MS: u64 = 600_000;
/// The interval after a failure.
const RETRY_DELAY_MS: u64 = 60_000;
/// The shortest interval between two reads for tokens with unknown keys. Anyone can send such a
/// token.
const UNKNOWN_KEY_COOLDOWN_MS: u64 = 60_000;

/// Decides when the keys are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KeySchedule {
    /// When the next read starts. It stays in the past until that read ends.
    next: MonoMs,
    /// From when on an unknown key may start a read.
    cooldown_until: MonoMs,
}

impl KeySchedule {
    /// Plans the first read for `now`.
    pub(super) const fn new(now: MonoMs) -> Self {
        Self { next: now, cooldown_until: now }
    }

    /// Returns the milliseconds until the next read; 0 if it is due.
    pub(super) const fn wait_ms(&self, now: MonoMs) -> u64 {
        self.next.since(now)
    }

    /// Plans a read for `now`.
    pub(super) fn read_now(&mut self, now: MonoMs) {
        self.next = self.next.min(now);
    }

    /// Decides whether a token with an unknown key should wait for a read. Returns true if a read
    /// is due or in progress, or if this token starts one.
    pub(super) fn read_for_unknown_key(&mut self, now: MonoMs) -> bool {
        if self.wait_ms(now) == 0 {
            return true;
        }
        if now < self.cooldown_until {
            return false;
        }
        self.cooldown_until = now.plus_ms(UNKNOWN_KEY_COOLDOWN_MS);
        self.next = now;
        true
    }

    /// Plans the next read after one that has ended.
    pub(super) const fn on_read_finished(&mut self, now: MonoMs, succeeded: bool) {
        self.next = now.plus_ms(if succeeded { REFRESH_INTERVAL_MS } else { RETRY_DELAY_MS });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const START: MonoMs = MonoMs(5_000);

    fn after(ms: u64) -> MonoMs {
        START.plus_ms(ms)
    }

    #[test]
    fn keys_are_read_every_ten_minutes_and_a_minute_after_a_failure() {
        let mut schedule = KeySchedule::new(START);
        assert_eq!(schedule.wait_ms(START), 0);
        schedule.on_read_finished(after(100), true);
        assert_eq!(schedule.wait_ms(after(100)), 600_000);
        assert_eq!(schedule.wait_ms(after(600_099)), 1);
        assert_eq!(schedule.wait_ms(after(600_100)), 0);
        schedule.on_read_finished(after(610_000), false);
        assert_eq!(schedule.wait_ms(after(610_000)), 60_000);
    }

    #[test]
    fn an_unknown_key_starts_a_read_at_most_once_a_minute() {
        let mut schedule = KeySchedule::new(START);
        assert!(schedule.read_for_unknown_key(START), "it waits for the first read");
        schedule.on_read_finished(after(100), true);
        assert!(schedule.read_for_unknown_key(after(200)), "it starts a read");
        assert_eq!(schedule.wait_ms(after(200)), 0);
        assert!(schedule.read_for_unknown_key(after(300)), "it waits for that read");
        schedule.on_read_finished(after(400), true);
        assert!(!schedule.read_for_unknown_key(after(60_199)));
        assert_eq!(schedule.wait_ms(after(400)), 600_000);
        assert!(schedule.read_for_unknown_key(after(60_200)));
    }

    #[test]
    fn an_operator_starts_a_read_at_any_time() {
        let mut schedule = KeySchedule::new(START);
        schedule.on_read_finished(after(100), true);
        schedule.read_now(after(200));
        assert_eq!(schedule.wait_ms(after(200)), 0);
        schedule.read_now(after(300));
        schedule.on_read_finished(after(400), true);
        assert_eq!(schedule.wait_ms(after(400)), 600_000);
    }

    proptest! {
        /// Whatever tokens come, the reads within any ten minutes are few, and none is skipped.
        #[test]
        fn tokens_cause_few_reads(steps in prop::collection::vec((1_u64..30_000, any::<bool>()), 1..400)) {
            let mut schedule = KeySchedule::new(START);
            let mut now = START;
            let mut reads = 0_u64;
            for (ms, succeeded) in steps {
                now = now.plus_ms(ms);
                schedule.read_for_unknown_key(now);
                if schedule.wait_ms(now) == 0 {
                    reads += 1;
                    schedule.on_read_finished(now, succeeded);
                }
                prop_assert!(schedule.wait_ms(now) <= REFRESH_INTERVAL_MS);
            }
            // One a minute for unknown keys, one a minute after failures, and the first.
            prop_assert!(reads <= 2 * (now.since(START) / 60_000 + 1) + 1, "{reads} reads");
        }
    }
}
