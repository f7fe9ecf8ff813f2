//! Waits for a state by polling, so that no test depends on how long a step takes.

use std::cell::RefCell;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::time::{sleep, timeout};

/// Pause between two polls.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout for any event. It is far longer than needed, since the machine does other work.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of characters of a response in the message of a failed wait.
const SEEN_MAX: usize = 1_000;

thread_local! {
    /// What the wait of this thread's test has seen last.
    static LAST_OBSERVED: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Stores what a wait sees. If the wait fails, its message has the last value.
pub fn note_seen(seen: &str) {
    LAST_OBSERVED.set(seen.chars().take(SEEN_MAX).collect());
}

/// Polls until there is a result.
pub async fn eventually<T>(what: &str, attempt: impl AsyncFnMut() -> Option<T>) -> T {
    within(WAIT_TIMEOUT, what, attempt).await
}

/// Polls until a condition is true.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    eventually(what, async || holds().await.then_some(())).await;
}

/// Polls until there is a result, for this time at most.
pub async fn within<T>(
    time: Duration,
    what: &str,
    mut attempt: impl AsyncFnMut() -> Option<T>,
) -> T {
    let polling = async {
        loop {
            if let Some(found) = attempt().await {
                return found;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    note_seen("nothing");
    let found = timeout(time, polling).await;
    found.unwrap_or_else(|_| {
        panic!("not within {time:?}: {what}\nlast seen: {}", LAST_OBSERVED.take())
    })
}

/// Reads a stream until it has told this. Returns all of its text so far.
pub async fn read_stream_until(stream: &mut reqwest::Response, what: &str) -> String {
    let mut told = String::new();
    let reading = async {
        while !told.contains(what) {
            let chunk = stream.chunk().await.unwrap().expect("the stream goes on");
            told.push_str(std::str::from_utf8(&chunk).unwrap());
        }
    };
    assert!(timeout(WAIT_TIMEOUT, reading).await.is_ok(), "not told: {what}");
    told
}

/// Returns the time of the phones. This wall clock never goes back, even if the machine's clock
/// does.
#[expect(clippy::disallowed_methods, reason = "a phone reads its own clock")]
pub fn now_ms() -> u64 {
    static BEGAN: LazyLock<(Instant, Duration)> =
        LazyLock::new(|| (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap()));
    let (instant, wall) = *BEGAN;
    u64::try_from((wall + instant.elapsed()).as_millis()).unwrap()
}
