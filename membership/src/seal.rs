//! The keys that are derived from the cluster's secret, and the sealing of values that clients
//! hold, such as quotes.
//!
//! A sealed value is `version 1 | nonce 12 | ciphertext | tag 16`, with ChaCha20-Poly1305 (RFC
//! 8439). The layout version and the cluster's name are associated data. The key is
//! HKDF-SHA256 (RFC 5869) of the secret: salt = the cluster's name, info = `hansom/` and the
//! purpose and `/1`. HKDF does not slow guessing down, so the secret must be random, not a
//! password. [`SECRET_LEN_MIN`] only prevents accidents.
//!
//! The nonce is random. After 2^32 values with one key, the probability that two ever shared a
//! nonce is 2^-33. At 100 quotes a second, that takes 500 days. Change the secret
//! yearly.

use hkdf::Hkdf;
use rand::Rng;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use sha2::Sha256;
use std::fmt;
use tokio::sync::watch;

/// The shortest secret, in bytes.
pub const SECRET_LEN_MIN: usize = 16;
/// Bytes that sealing adds to a value.
pub const OVERHEAD: usize = 1 + NONCE_LEN + 16;

const FORMAT_VERSION: u8 = 1;
const NONCE_LEN: usize = 12;

/// The use of a key. Keys for different purposes reveal nothing about each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Proving possession of the secret to a peer, when a connection is opened.
    Hello,
    /// Sealing prices that clients hold.
    Quote,
    /// Sealing copies of trips that drivers' phones store.
    Backup,
}

impl Purpose {
    const fn hkdf_info(self) -> &'static [u8] {
        match self {
            Self::Hello => b"hansom/hello/1",
            Self::Quote => b"hansom/quote/1",
            Self::Backup => b"hansom/backup/1",
        }
    }
}

/// The secret has fewer than [`SECRET_LEN_MIN`] bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the cluster secret must have at least {SECRET_LEN_MIN} bytes")]
pub struct SecretTooShort;

/// A 256-bit key. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterKey([u8; 32]);

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey(hidden)")
    }
}

impl ClusterKey {
    /// Derives the key of a cluster for a purpose.
    pub fn derive(cluster: &str, secret: &str, purpose: Purpose) -> Result<Self, SecretTooShort> {
        if secret.len() < SECRET_LEN_MIN {
            return Err(SecretTooShort);
        }
        let mut key = [0; 32];
        Hkdf::<Sha256>::new(Some(cluster.as_bytes()), secret.as_bytes())
            .expand(purpose.hkdf_info(), &mut key)
            .expect("32 bytes are within HKDF's 8,160");
        Ok(Self(key))
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(
            UnboundKey::new(&CHACHA20_POLY1305, &self.0).expect("the key has 32 bytes"),
        )
    }

    pub const fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

/// The keys of a cluster for one purpose. The first one seals, and every one opens. They can change
/// while they are in use, and clones share them.
#[derive(Debug, Clone)]
pub struct KeyRing(watch::Sender<Vec<ClusterKey>>);

impl From<ClusterKey> for KeyRing {
    fn from(key: ClusterKey) -> Self {
        Self(watch::Sender::new(vec![key]))
    }
}

impl KeyRing {
    /// Derives a key from each secret. There must be at least one.
    pub fn derive(
        cluster: &str,
        secrets: &[String],
        purpose: Purpose,
    ) -> Result<Self, SecretTooShort> {
        let keys = secrets.iter().map(|secret| ClusterKey::derive(cluster, secret, purpose));
        let keys: Vec<ClusterKey> = keys.collect::<Result<_, _>>()?;
        if keys.is_empty() { Err(SecretTooShort) } else { Ok(Self(watch::Sender::new(keys))) }
    }

    /// Returns the key that seals.
    pub fn first(&self) -> ClusterKey {
        self.0.borrow()[0].clone()
    }

    pub fn all(&self) -> Vec<ClusterKey> {
        self.0.borrow().clone()
    }

    /// Uses the keys of another ring from now on.
    pub fn replace_by(&self, other: &Self) {
        self.0.send_replace(other.all());
    }

    /// Waits until a key no longer seals.
    pub async fn superseded(&self, key: &ClusterKey) {
        let _never_closed = self.0.subscribe().wait_for(|keys| keys[0] != *key).await.is_ok();
    }

    /// Waits until a key no longer opens.
    pub async fn removed(&self, key: &ClusterKey) {
        let _never_closed = self.0.subscribe().wait_for(|keys| !keys.contains(key)).await.is_ok();
    }
}

/// Seals and opens the values of one cluster.
pub struct Seal {
    keys: KeyRing,
    associated: Vec<u8>,
}

impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seal(hidden)")
    }
}

impl Seal {
    /// Creates the seal of a cluster with one key.
    pub fn new(cluster: &str, key: &ClusterKey) -> Self {
        Self::with_keys(cluster, key.clone().into())
    }

    /// Creates the seal of a cluster with keys that may rotate.
    pub fn with_keys(cluster: &str, keys: KeyRing) -> Self {
        let mut associated = vec![FORMAT_VERSION];
        associated.extend_from_slice(cluster.as_bytes());
        Self { keys, associated }
    }

    /// Seals a message with a nonce from `rng`.
    pub fn seal(&self, rng: &mut dyn Rng, message: &[u8]) -> Vec<u8> {
        let mut nonce = [0; NONCE_LEN];
        rng.fill_bytes(&mut nonce);
        let mut value = Vec::with_capacity(message.len() + OVERHEAD);
        value.push(FORMAT_VERSION);
        value.extend_from_slice(&nonce);
        value.extend_from_slice(message);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let text = &mut value[1 + NONCE_LEN..];
        let tag = self
            .keys
            .first()
            .cipher()
            .seal_in_place_separate_tag(nonce, Aad::from(&self.associated), text)
            .expect("a message is shorter than 256 GiB");
        value.extend_from_slice(tag.as_ref());
        value
    }

    /// Opens a value. `None` if it was not sealed for this cluster with one of its keys.
    pub fn open(&self, value: &[u8]) -> Option<Vec<u8>> {
        let (layout, rest) = value.split_first()?;
        let (nonce, sealed) = rest.split_first_chunk::<NONCE_LEN>()?;
        if *layout != FORMAT_VERSION {
            return None;
        }
        // A value does not name its key. There are several only during a rotation.
        self.keys.0.borrow().iter().find_map(|key| {
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let mut message = sealed.to_vec();
            let opened =
                key.cipher().open_in_place(nonce, Aad::from(&self.associated), &mut message);
            let size = opened.ok()?.len();
            message.truncate(size);
            Some(message)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand::rngs::ChaCha20Rng;

    const SECRET: &str = "a secret of sixteen bytes or more";

    fn seal(cluster: &str, secret: &str) -> Seal {
        Seal::new(cluster, &ClusterKey::derive(cluster, secret, Purpose::Quote).unwrap())
    }

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn keys_are_frozen_and_differ_by_cluster_secret_and_purpose() {
        let key = |cluster, secret, purpose| ClusterKey::derive(cluster, secret, purpose).unwrap();
        let quote = key("hansom", SECRET, Purpose::Quote);
        assert_eq!(
            hex(quote.bytes()),
            "be13d6ff01d13ee66dd75c53baea18b5dc15d7d4793178b7be806fb074f9930f"
        );
        assert_eq!(
            hex(key("hansom", SECRET, Purpose::Hello).bytes()),
            "2ba71d369ac04c0ea910e32ecf178de5608b76f7a402fde653aeb4a2d9a7fde0"
        );
        assert_ne!(quote, key("handsome", SECRET, Purpose::Quote));
        assert_ne!(quote, key("hansom", "another secret of that length", Purpose::Quote));
    }

    #[test]
    fn a_short_secret_is_refused() {
        assert_eq!(
            ClusterKey::derive("hansom", "fifteen letters", Purpose::Quote),
            Err(SecretTooShort)
        );
    }

    #[test]
    fn a_key_is_never_printed() {
        let key = ClusterKey::derive("hansom", SECRET, Purpose::Quote).unwrap();
        assert_eq!(format!("{key:?}"), "ClusterKey(hidden)");
    }

    #[test]
    fn the_layout_is_frozen() {
        let value = seal("hansom", SECRET).seal(&mut ChaCha20Rng::seed_from_u64(1), b"hello");
        assert_eq!(
            hex(&value),
            "019a3744504560639ec670b7a1f6e90b38415587293baa78ae8fec33743bd95512cf"
        );
    }

    #[test]
    fn another_cluster_another_secret_and_another_layout_do_not_open() {
        let ours = seal("hansom", SECRET);
        let mut value = ours.seal(&mut ChaCha20Rng::seed_from_u64(1), b"hello");
        assert_eq!(ours.open(&value).as_deref(), Some(&b"hello"[..]));
        assert_eq!(seal("handsome", SECRET).open(&value), None);
        assert_eq!(seal("hansom", "another secret of that length").open(&value), None);
        value[0] = 2;
        assert_eq!(ours.open(&value), None);
    }

    #[test]
    fn the_first_key_seals_and_every_key_opens() {
        let ring = |secrets: &[&str]| {
            let secrets: Vec<String> = secrets.iter().map(|it| format!("{it}: {SECRET}")).collect();
            KeyRing::derive("hansom", &secrets, Purpose::Quote).unwrap()
        };
        let keys = ring(&["old"]);
        let ours = Seal::with_keys("hansom", keys.clone());
        let seal = || ours.seal(&mut ChaCha20Rng::seed_from_u64(1), b"hello");
        let by_old = seal();
        keys.replace_by(&ring(&["new", "old"]));
        let by_new = seal();
        assert!(ours.open(&by_old).is_some() && ours.open(&by_new).is_some());
        keys.replace_by(&ring(&["new"]));
        assert!(ours.open(&by_old).is_none() && ours.open(&by_new).is_some());
        assert!(KeyRing::derive("hansom", &[], Purpose::Quote).is_err());
    }

    #[test]
    fn the_clusters_name_is_sealed_in_even_under_one_key() {
        let key = ClusterKey::derive("hansom", SECRET, Purpose::Quote).unwrap();
        let value = Seal::new("hansom", &key).seal(&mut ChaCha20Rng::seed_from_u64(1), b"hello");
        assert_eq!(Seal::new("handsome", &key).open(&value), None);
    }

    proptest! {
        #[test]
        fn what_is_sealed_opens_and_what_is_bent_does_not(
            message in proptest::collection::vec(any::<u8>(), 0..2_000),
            seed: u64,
            place: prop::sample::Index,
            bend in 1u8..,
        ) {
            let seal = seal("hansom", SECRET);
            let mut value = seal.seal(&mut ChaCha20Rng::seed_from_u64(seed), &message);
            prop_assert_eq!(value.len(), message.len() + OVERHEAD);
            prop_assert_eq!(seal.open(&value), Some(message));
            let place = place.index(value.len());
            prop_assert_eq!(seal.open(&value[..place]), None);
            value[place] ^= bend;
            prop_assert_eq!(seal.open(&value), None);
        }

        #[test]
        fn noise_never_opens(noise in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert_eq!(seal("hansom", SECRET).open(&noise), None);
        }
    }

    #[test]
    fn fuzz_sealed_values() {
        let seal = seal("hansom", SECRET);
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let sealed = seal.seal(&mut rng, b"quote");
        proptest!(|(value in fuzz::corrupted(vec![sealed.clone()]))| {
            let opened = seal.open(&value);
            prop_assert_eq!(opened.is_some(), value == sealed, "only the sealed value opens");
        });
    }
}
