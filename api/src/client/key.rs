//! The idempotency key of a change.

use proto::ids::IdError;
use proto::slot::frozen_hash;
use sha2::{Digest, Sha256};
use std::fmt;
use std::str::FromStr;

/// The idempotency key of a call. The cluster executes each key once and repeats its first
/// response. The client also derives the call's random numbers from the key, so the key alone
/// determines how the call was tried.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub u128);

impl Key {
    /// Returns the key of a client's `n`-th call. Keys appear in errors and logs, and a repeated
    /// key gets the stored response. So the hash is cryptographic: one key does not reveal the
    /// others.
    pub(super) fn derive(secret: u128, n: u64) -> Self {
        let hash = Sha256::digest([&secret.to_be_bytes()[..], &n.to_be_bytes()].concat());
        Self(u128::from_be_bytes(std::array::from_fn(|at| hash[at])))
    }

    /// Returns the call's `n`-th random number.
    pub(super) fn random(self, n: u32) -> u64 {
        frozen_hash(&[&self.0.to_be_bytes()[..], &n.to_be_bytes()].concat())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Key {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        if text.len() != 32 {
            return Err(IdError::Length { want: 32, got: text.len() });
        }
        u128::from_str_radix(text, 16).map(Self).map_err(|_| IdError::Digit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_survives_being_written_down() {
        let key = Key(0x0123_4567_89ab_cdef);
        assert_eq!(key.to_string(), "00000000000000000123456789abcdef");
        assert_eq!(key.to_string().parse(), Ok(key));
        assert_eq!("0123".parse::<Key>(), Err(IdError::Length { want: 32, got: 4 }));
        assert_ne!(key.random(1), key.random(2));
    }
}
