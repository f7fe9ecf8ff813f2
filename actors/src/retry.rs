//! Retry with backoff: repeats a refused call after a pause.

use super::REDRIVE_FIRST_MS;
use std::iter::successors;
use std::time::Duration;
use tokio::time::sleep;

/// Returns pauses without end. The first is [`REDRIVE_FIRST_MS`], and they double up to `max_ms`.
pub(crate) fn doubling(max_ms: u64) -> impl Iterator<Item = Duration> {
    let pauses_ms = successors(Some(REDRIVE_FIRST_MS), move |ms| Some((ms * 2).min(max_ms)));
    pauses_ms.map(Duration::from_millis)
}

/// Repeats `call` until it succeeds, `again` returns false for its error, or no pause is left.
/// Returns the last result. The maximum number of calls is that of the pauses plus one.
pub(crate) async fn retry<T, E, F>(
    pauses: impl IntoIterator<Item = Duration>,
    call: impl Fn() -> F,
    again: impl Fn(&E) -> bool,
) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    for pause in pauses {
        match call().await {
            Err(error) if again(&error) => sleep(pause).await,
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

    /// Makes a call that succeeds at try `succeeds_at`, with pauses of 1, 2 and 4 s. Returns the
    /// number of the last try.
    async fn tries(succeeds_at: u32, again: impl Fn(&u32) -> bool) -> Result<u32, u32> {
        let tries = Cell::new(0);
        let call = || {
            tries.set(tries.get() + 1);
            ready(if tries.get() < succeeds_at { Err(tries.get()) } else { Ok(tries.get()) })
        };
        retry([1, 2, 4].map(Duration::from_secs), call, again).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_repeated_until_it_succeeds_but_not_for_ever() {
        assert_eq!(tries(1, |_| false).await, Ok(1));
        assert_eq!(tries(3, |_| true).await, Ok(3));
        assert_eq!(tries(u32::MAX, |_| true).await, Err(4), "no pause is left");
        assert_eq!(tries(u32::MAX, |tried| *tried < 2).await, Err(2), "the caller gives up");
    }

    #[tokio::test(start_paused = true)]
    async fn each_pause_is_between_two_calls() {
        let within = |ms| timeout(Duration::from_millis(ms), tries(u32::MAX, |_| true));
        assert!(within(6_900).await.is_err());
        assert_eq!(within(7_100).await, Ok(Err(4)), "there is no pause after the last call");
    }

    #[test]
    fn pauses_double_up_to_the_longest() {
        let pauses = doubling(300).take(5).map(|pause| pause.as_millis());
        assert_eq!(pauses.collect::<Vec<_>>(), [50, 100, 200, 300, 300]);
    }
}
