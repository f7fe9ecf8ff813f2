//! Tests of `tests/kit` itself.

use futures_util::FutureExt as _;
use std::panic::AssertUnwindSafe;
use testkit::{POLL_INTERVAL, note_seen, within};

#[tokio::test]
async fn a_wait_that_fails_shows_what_it_has_seen_last() {
    let attempt = async || {
        note_seen("a car");
        None::<()>
    };
    let failed =
        AssertUnwindSafe(within(POLL_INTERVAL, "a bus comes", attempt)).catch_unwind().await;
    let message = failed.unwrap_err().downcast::<String>().unwrap();
    assert!(message.ends_with("last seen: a car"), "{message}");
}
