//! Tests that all crates get their randomness and time from the seed.

use sim_cluster::world::libc_overrides::begin;
use std::time::Duration;

/// Returns what crates see on a fresh thread: two hash keys, a draw from the operating system's
/// generator, and both clocks.
#[expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the test checks that these are replaced"
)]
fn sample(seed: Option<u64>) -> String {
    use rand::TryRng;
    use std::hash::BuildHasher;
    if let Some(seed) = seed {
        begin(seed);
    }
    let keys = [0; 2].map(|_| std::hash::RandomState::new().hash_one(0));
    let drawn = rand::rngs::SysRng.try_next_u64().expect("the operating system has a generator");
    let wall = std::time::SystemTime::UNIX_EPOCH.elapsed().expect("after 1970");
    let first = std::time::Instant::now();
    std::thread::sleep(Duration::from_millis(2));
    let stopped = first.elapsed() == Duration::ZERO;
    format!("{keys:?} {drawn} {} {stopped}", wall.as_millis())
}

#[test]
fn the_seed_determines_randomness_and_time_in_every_crate() {
    let sample =
        |seed| std::thread::spawn(move || sample(seed)).join().expect("the thread ends well");
    assert_eq!(sample(Some(1)), sample(Some(1)));
    assert_ne!(sample(Some(1)), sample(Some(2)));
    assert!(sample(Some(1)).ends_with("1700000000000 true"), "{}", sample(Some(1)));
    assert_ne!(sample(None), sample(None), "outside simulations, randomness is real");
    assert!(sample(None).ends_with("false"), "outside simulations, time passes");
}
