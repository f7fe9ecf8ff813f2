//! Randomness: the generator behind every id. It is named by its algorithm, so that a seed gives
//! the same numbers in later versions.

use parking_lot::Mutex;
use proto::cipher::Secret;
use proto::random::RandomSource;
use rand::rngs::{ChaCha8Rng, SysError, SysRng};
use rand::{Rng, SeedableRng, TryRng as _};

/// A ChaCha8 generator behind a lock. Each number takes about ten nanoseconds.
#[derive(Debug)]
pub struct SeededRandom(Mutex<ChaCha8Rng>, SecretSource);

/// Where secrets come from. The state of a generator reveals all that it has produced before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SecretSource {
    FromSystem,
    /// A simulation must replay them.
    FromSeed,
}

impl SeededRandom {
    /// Returns a generator that the operating system has seeded.
    pub fn from_os() -> Result<Self, SysError> {
        ChaCha8Rng::try_from_rng(&mut SysRng)
            .map(|rng| Self(Mutex::new(rng), SecretSource::FromSystem))
    }
    /// Returns a generator with a given seed, for simulations and tests.
    pub fn from_seed(seed: u64) -> Self {
        Self(Mutex::new(ChaCha8Rng::seed_from_u64(seed)), SecretSource::FromSeed)
    }
    /// Returns a new generator, seeded by this one.
    pub fn fork(&self) -> ChaCha8Rng {
        let mut seed = [0; 32];
        self.fill(&mut seed);
        ChaCha8Rng::from_seed(seed)
    }
    /// Fills `bytes` with random bits.
    pub fn fill(&self, bytes: &mut [u8]) {
        self.0.lock().fill_bytes(bytes);
    }
    /// Fills `bytes` with a secret. Outside simulations it comes from the operating system, so that
    /// a later copy of this process's memory does not reveal it.
    pub fn fill_secret(&self, bytes: &mut [u8]) {
        if self.1 == SecretSource::FromSeed || SysRng.try_fill_bytes(bytes).is_err() {
            self.fill(bytes);
        }
    }
    /// Returns 128 random bits.
    pub fn random_u128(&self) -> u128 {
        u128::from(self.random()) << 64 | u128::from(self.random())
    }
}

impl RandomSource for SeededRandom {
    fn random(&self) -> u64 {
        self.0.lock().next_u64()
    }

    fn secret(&self) -> Secret {
        let mut secret = Secret([0; 32]);
        self.fill_secret(&mut secret.0);
        secret
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_the_same_numbers_again() {
        let draw = |seed| {
            let rng = SeededRandom::from_seed(seed);
            [rng.random(), rng.random()]
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
        assert!(SeededRandom::from_os().is_ok());
    }
}
