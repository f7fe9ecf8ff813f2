//! Randomness of the simulation itself. Each user has a generator of their own, made from the seed
//! and their name.

use proto::slot::frozen_hash;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::time::Duration;

/// A random generator.
#[derive(Debug)]
pub struct SeededRng(ChaCha8Rng);

impl SeededRng {
    /// Creates the generator of `who` in the run with this seed.
    pub fn of(seed: u64, who: &str) -> Self {
        Self(ChaCha8Rng::seed_from_u64(frozen_hash(format!("{seed} {who}").as_bytes())))
    }
    /// Returns a random number of this range.
    pub fn one_of(&mut self, range: Range<usize>) -> usize {
        self.0.random_range(range)
    }
    /// Returns a random element. Panics if there is none.
    pub fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.one_of(0..all.len())]
    }
    /// Returns 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.random()
    }
    /// Returns a random duration of this range, in milliseconds.
    pub fn ms(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.0.random_range(range))
    }
    /// Returns true with this probability, in percent.
    pub fn percent(&mut self, of_hundred: u32) -> bool {
        self.0.random_range(0..100) < of_hundred
    }
}
