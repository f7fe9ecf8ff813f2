//! Idempotency keys of clients, and the responses that are stored for them.

use super::Outcome;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// The bit of a hashed key that marks it as sent by a driver.
pub const DRIVER_KEY_BIT: u64 = 1 << 63;

/// Returns true if a driver sent the hashed key.
pub const fn is_driver_key(key: u64) -> bool {
    key & DRIVER_KEY_BIT != 0
}

/// A client's idempotency key and the digest of the request that it was sent with. Both are frozen
/// hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    /// The hash of the key.
    pub key: u64,
    /// The hash of method, path and body.
    pub body: u64,
    /// The version of its record that an edit has seen. It comes with a key, because the repeat of
    /// an edit would find the version that it has made itself. Needs feature level 4.
    pub version: Option<u64>,
}

/// The first response to an idempotency key, as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredResponse {
    /// The digest of the request that the key was sent with.
    pub body: u64,
    /// When the key got its first response.
    pub at: WallMs,
    /// The position of that command in the log.
    pub position: u64,
    pub outcome: Outcome,
}
