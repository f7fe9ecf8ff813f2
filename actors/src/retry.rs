//! Retry with backoff: repeats a refused call after a delay.

use proto::backoff::Backoff;
use std::time::Duration;
use tokio::time::sleep;

/// The first delay of an exponential backoff, in milliseconds.
pub(crate) const BACKOFF_MIN_MS: u64 = 50;
/// The longest delay between retries of a step that must complete, in milliseconds.
const BACKOFF_MAX_MS: u64 = 1_000;
/// The delays between retries of a step that must complete.
pub(crate) const BACKOFF: Backoff = Backoff::new(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
/// The delay before an actor repeats a failed read or proposal.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(BACKOFF_MAX_MS);

/// Repeats `call` until it succeeds, `should_retry` returns false for its error, or no delay is
/// left. Returns the last result. The maximum number of calls is that of the delays plus one.
pub(crate) async fn retry<T, E, F>(
    delays: impl IntoIterator<Item = Duration>,
    call: impl Fn() -> F,
    should_retry: impl Fn(&E) -> bool,
) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    for delay in delays {
        match call().await {
            Err(error) if should_retry(&error) => sleep(delay).await,
            result => return result,
        }
    }
    call().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::ready;
    use tokio::time::timeout;

    /// Makes a call that succeeds at try `succeeds_at`, with delays of 1, 2 and 4 s. Returns the
    /// number of the last try.
    async fn tries(succeeds_at: u32, should_retry: impl Fn(&u32) -> bool) -> Result<u32, u32> {
        let tries = Cell::new(0);
        let call = || {
            tries.set(tries.get() + 1);
            ready(if tries.get() < succeeds_at { Err(tries.get()) } else { Ok(tries.get()) })
        };
        retry([1, 2, 4].map(Duration::from_secs), call, should_retry).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_repeated_until_it_succeeds_but_not_for_ever() {
        assert_eq!(tries(1, |_| false).await, Ok(1));
        assert_eq!(tries(3, |_| true).await, Ok(3));
        assert_eq!(tries(u32::MAX, |_| true).await, Err(4), "no delay is left");
        assert_eq!(tries(u32::MAX, |tried| *tried < 2).await, Err(2), "the caller gives up");
    }

    #[tokio::test(start_paused = true)]
    async fn each_delay_is_between_two_calls() {
        let within = |ms| timeout(Duration::from_millis(ms), tries(u32::MAX, |_| true));
        assert!(within(6_900).await.is_err());
        assert_eq!(within(7_100).await, Ok(Err(4)), "there is no delay after the last call");
    }
}
