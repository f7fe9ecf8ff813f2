//! Random numbers from a seed. Each client has its own generator, made from the run's seed and the
//! client's name. So an additional rider does not change the actions of a driver.

use api::client::Key;
use proto::slot::frozen_hash;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::time::Duration;

/// The random generator of one client.
#[derive(Debug)]
pub struct SeededRng(ChaCha8Rng);

impl SeededRng {
    /// Creates the generator of `who` in the run with this seed.
    pub fn of(seed: u64, who: &str) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed ^ frozen_hash(who.as_bytes())))
    }

    /// Creates an independent generator, for a parallel task of the same client.
    pub fn fork(&mut self) -> Self {
        Self(ChaCha8Rng::seed_from_u64(self.0.random()))
    }

    /// Returns a random number of `0..n`, or 0 if `n` is 0.
    pub fn below(&mut self, n: usize) -> usize {
        if n < 2 { 0 } else { self.0.random_range(0..n) }
    }

    /// Returns a random number of `0..n`, but not `last` if there is another.
    pub fn other_than(&mut self, n: usize, last: Option<usize>) -> usize {
        match last {
            Some(last) if n > 1 && last < n => (last + 1 + self.below(n - 1)) % n,
            Some(_) | None => self.below(n),
        }
    }

    /// Returns a random number between two bounds, uniformly distributed.
    pub fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.0.random::<f64>()
    }

    /// Returns true with probability `p`.
    pub fn chance(&mut self, p: f64) -> bool {
        self.0.random::<f64>() < p
    }

    /// Returns a random duration of this range, in milliseconds.
    pub fn ms(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.0.random_range(range))
    }

    /// Returns a unique idempotency key.
    pub fn key(&mut self) -> Key {
        Key(self.0.random())
    }

    /// Returns `n` different numbers of `0..len` in ascending order, or all if there are fewer.
    pub fn sample(&mut self, len: usize, n: usize) -> Vec<usize> {
        let mut chosen = rand::seq::index::sample(&mut self.0, len, n.min(len)).into_vec();
        chosen.sort_unstable();
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sequence_of_a_seed_and_name_is_stable() {
        let mut rng = SeededRng::of(1, "driver 7");
        assert_eq!((rng.below(1000), rng.below(1000)), (69, 619));
        assert_ne!(SeededRng::of(1, "driver 7").key(), SeededRng::of(1, "driver 8").key());
        assert_ne!(SeededRng::of(1, "driver 7").key(), SeededRng::of(2, "driver 7").key());
    }

    #[test]
    fn other_than_avoids_the_last_choice_if_possible() {
        let mut rng = SeededRng::of(1, "x");
        for _ in 0..100 {
            assert_ne!(rng.other_than(3, Some(1)), 1);
        }
        assert_eq!(rng.other_than(1, Some(0)), 0);
    }

    #[test]
    fn a_sample_has_no_element_twice() {
        let chosen = SeededRng::of(1, "x").sample(100, 40);
        assert_eq!(chosen.len(), 40);
        assert!(chosen.windows(2).all(|pair| pair[0] < pair[1]));
        assert_eq!(SeededRng::of(1, "x").sample(3, 10), vec![0, 1, 2]);
    }
}
