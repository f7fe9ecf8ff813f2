//! How much the tests do.

/// Returns true in `.ci/run --full`, which sets `HANSOM_FULL=1`.
pub fn is_full() -> bool {
    std::env::var("HANSOM_FULL").is_ok_and(|value| value == "1")
}

/// Returns a count: the least that shows a behaviour, or in a full run one that tries more cases.
pub fn count_for_tier<T>(least: T, full: T) -> T {
    if is_full() { full } else { least }
}
