//! The retry policy: exponential backoff with jitter. Calculates how long a call is retried, and
//! the pauses between its tries.

use proto::backoff::{Backoff, jitter_ms};

/// How often and how long a call is tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Maximum number of tries.
    pub tries: u32,
    /// The total time of all tries and the pauses between them, in milliseconds.
    pub timeout_ms: u64,
    /// The time of one try, in milliseconds. It exceeds the limit of a node (two seconds), so that
    /// the node's RETRY arrives first.
    pub attempt_timeout_ms: u64,
}

impl Default for RetryPolicy {
    /// A failed leader is replaced in about a second. The pauses of eight tries add up to between
    /// two and five seconds.
    fn default() -> Self {
        Self { tries: 8, timeout_ms: 5_000, attempt_timeout_ms: 2_500 }
    }
}

/// The longest pause, unless a response asks for more.
const BACKOFF_MAX_MS: u64 = 1_000;

/// Returns the pause after `failed` failed tries. `base_ms` doubles with each try. Half of the
/// pause is random (jitter), so that clients that failed together do not return together. The pause
/// is never shorter than the response asked for.
pub(super) fn backoff_ms(
    failed: u32,
    base_ms: u64,
    retry_after_ms: Option<u64>,
    random: u64,
) -> u64 {
    let delay_ms = Backoff::new(base_ms, BACKOFF_MAX_MS).delay_ms(failed.saturating_sub(1));
    jitter_ms(delay_ms, retry_after_ms.unwrap_or(0), random)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_second_and_half_of_each_is_jitter() {
        let bounds = |failed| {
            let pauses = (0..2_000).map(|random| backoff_ms(failed, 100, None, random));
            (pauses.clone().min(), pauses.max())
        };
        assert_eq!(bounds(1), (Some(50), Some(100)));
        assert_eq!(bounds(2), (Some(100), Some(200)));
        assert_eq!(bounds(4), (Some(400), Some(800)));
        for failed in [5, 8, 100, u32::MAX] {
            assert_eq!(bounds(failed), (Some(500), Some(1_000)), "{failed}");
        }
    }

    #[test]
    fn no_retry_comes_before_the_pause_that_the_response_asked_for() {
        for random in 0..200 {
            let pause = backoff_ms(1, 100, Some(200), random);
            assert!((200..=250).contains(&pause), "{pause}");
        }
        assert_eq!(backoff_ms(1, 100, Some(u64::MAX), 7), u64::MAX);
        assert_eq!(backoff_ms(8, 100, Some(200), 0), 500, "the doubled pause is longer");
    }

    #[test]
    fn eight_tries_fit_into_five_seconds_when_each_response_names_the_usual_pause() {
        let all: u64 = (1..8).map(|failed| backoff_ms(failed, 100, Some(200), 499)).sum();
        assert!(all < RetryPolicy::default().timeout_ms, "{all}");
    }
}
