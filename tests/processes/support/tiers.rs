//! How much the tests do.

/// Returns true in `.ci/run --full`, which sets `HANSOM_FULL=1`.
pub(crate) fn is_full() -> bool {
    std::env::var("HANSOM_FULL").is_ok_and(|value| value == "1")
}

/// Returns a count: the least that shows a behaviour, or in a full run one that tries more cases.
pub(crate) fn count_for_tier(least: usize, full: usize) -> usize {
    if is_full() { full } else { least }
}

#[cfg(not(feature = "slow-tests"))]
#[test]
fn the_second_tier_is_skipped() {
    super::skip::print_skipped(
        "the second tier of process tests: `cargo test --features slow-tests` runs it",
    );
}
