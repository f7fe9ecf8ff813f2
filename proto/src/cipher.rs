//! Encrypts stored values: rows on disk, objects of backups, archived records and copies on phones.
//!
//! A sealed value is `salt (24 bytes) | ciphertext | tag (16 bytes)`. The cipher is
//! ChaCha20-Poly1305 (RFC 8439). Each value has a key of its own, HKDF-SHA256 (RFC 5869) of its
//! salt and the secret, so nobody has to count nonces. What the value is for, such as the key of
//! its row, is associated data. So a value cannot be moved to another place.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::hmac::{self, HMAC_SHA256};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The length of a salt, in bytes.
pub const SALT_LEN: usize = 24;
const TAG_LEN: usize = 16;

/// 256 random bits. They are never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret(pub [u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}

impl Secret {
    /// Appends a sealed message to `head`, and returns both. The salt must be random.
    pub fn seal(&self, head: &[u8], salt: [u8; SALT_LEN], about: &[u8], message: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(head.len() + SALT_LEN + message.len() + TAG_LEN);
        [head, &salt, message].iter().for_each(|part| sealed.extend_from_slice(part));
        let text = &mut sealed[head.len() + SALT_LEN..];
        let tag = self.cipher(&salt).seal_in_place_separate_tag(nonce(), Aad::from(about), text);
        sealed.extend_from_slice(tag.expect("a message is shorter than 256 GiB").as_ref());
        sealed
    }

    /// Seals a message without randomness, so that all replicas get the same bytes. The salt is a
    /// MAC of the message, as the synthetic IV of RFC 5297 is. It reveals only which messages are
    /// equal.
    pub fn seal_deterministically(&self, about: &[u8], message: &[u8]) -> Vec<u8> {
        let secret = Salt::new(HKDF_SHA256, &[]).extract(&self.0);
        let key = secret.expand(&[b"salt"], HMAC_SHA256).expect("32 bytes are within HKDF's 8,160");
        let mut mac = hmac::Context::with_key(&hmac::Key::from(key));
        [&(about.len() as u64).to_be_bytes(), about, message].iter().for_each(|it| mac.update(it));
        let salt = *mac.sign().as_ref().first_chunk().expect("the MAC has 32 bytes");
        self.seal(&[], salt, about, message)
    }

    /// Opens a sealed message, without its head. `None` if it was changed, is about something else,
    /// or was sealed with another secret.
    pub fn open(&self, about: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (salt, text) = sealed.split_first_chunk()?;
        let mut message = text.to_vec();
        let opened = self.cipher(salt).open_in_place(nonce(), Aad::from(about), &mut message);
        let length = opened.ok()?.len();
        message.truncate(length);
        Some(message)
    }

    /// Returns a secret for one purpose, which reveals nothing about this one or the purpose.
    #[must_use]
    pub fn derive(&self, purpose: &[u8]) -> Self {
        let secret = Salt::new(HKDF_SHA256, b"derive").extract(&self.0);
        let mut derived = [0; 32];
        let filled = secret.expand(&[purpose], HKDF_SHA256).and_then(|key| key.fill(&mut derived));
        filled.expect("32 bytes are within HKDF's 8,160");
        Self(derived)
    }

    /// Returns a number that tells secrets apart, and reveals nothing about them.
    pub fn fingerprint(&self) -> u32 {
        let salt = self.seal_deterministically(b"fingerprint", &[]);
        u32::from_be_bytes(*salt.first_chunk().expect("a salt has 24 bytes"))
    }

    fn cipher(&self, salt: &[u8; SALT_LEN]) -> LessSafeKey {
        let secret = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let key = secret.expand(&[b"value"], &CHACHA20_POLY1305);
        LessSafeKey::new(UnboundKey::from(key.expect("32 bytes are within HKDF's 8,160")))
    }
}

/// Returns the nonce of all values. Each has its own key.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_opens_only_unchanged_with_its_secret_and_in_its_place() {
        let (secret, other) = (Secret([1; 32]), Secret([2; 32]));
        let sealed = secret.seal_deterministically(b"row", b"Ada");
        assert_eq!(secret.open(b"row", &sealed).as_deref(), Some(&b"Ada"[..]));
        assert_eq!((other.open(b"row", &sealed), secret.open(b"rows", &sealed)), (None, None));
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(secret.open(b"row", &changed), None, "byte {at}");
        }
    }

    #[test]
    fn only_equal_messages_in_equal_places_share_a_salt() {
        let salt = |about: &[u8], message: &[u8]| {
            Secret([1; 32]).seal_deterministically(about, message)[..SALT_LEN].to_vec()
        };
        assert_eq!(salt(b"a", b"bc"), salt(b"a", b"bc"));
        assert_ne!(salt(b"a", b"bc"), salt(b"ab", b"c"));
        assert_ne!(salt(b"a", b"bc"), salt(b"a", b"bd"));
    }
}
