//! The keys of a JWK set (RFC 7517) that can verify tokens.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::{
    AlgorithmParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse,
};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header};
use proto::slot::frozen_hash;
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Identifies one key of the set, by a hash of its id and its numbers. It becomes invalid when the
/// key is removed or changed. Issuers renew the certificate beside a key, which changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyFingerprint(u64);

/// Why keys can't be used.
#[derive(Debug, thiserror::Error)]
pub enum KeySetError {
    /// The file can't be read.
    #[error("cannot read {path}: {source}")]
    File { path: PathBuf, source: std::io::Error },
    /// The URL does not return a document.
    #[error("cannot read {url}: {why}")]
    Url { url: String, why: String },
    /// The document is not a JWK set.
    #[error("{from} is not a JWK set: {source}")]
    Syntax {
        /// The file or the URL.
        from: String,
        source: serde_json::Error,
    },
    /// A key can't be used.
    #[error("{from}: key {kid:?}: {why}")]
    Key {
        /// The file or the URL.
        from: String,
        kid: String,
        why: String,
    },
}

/// Where a key comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyOrigin {
    /// A file on this machine, which may contain secrets.
    File,
    /// A URL, which anyone may read.
    Url,
}

/// A key that verifies tokens.
pub(super) struct Key {
    pub(super) kid: String,
    pub(super) origin: KeyOrigin,
    pub(super) algorithm: Algorithm,
    pub(super) key: DecodingKey,
    /// The same key for signing, if it is a shared secret.
    pub(super) signing_key: Option<EncodingKey>,
    pub(super) fingerprint: KeyFingerprint,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

/// Reads all keys of a file with a JWK set, including unsupported ones.
pub fn read_keys(path: &Path) -> Result<Vec<Value>, KeySetError> {
    let text = std::fs::File::open(path)
        .and_then(files::read_text)
        .map_err(|source| KeySetError::File { path: path.to_owned(), source })?;
    parse(text.as_bytes(), &path.display().to_string())
}

/// Returns all keys of a JWK set, including unsupported ones. `from` is for errors.
pub(super) fn parse(bytes: &[u8], from: &str) -> Result<Vec<Value>, KeySetError> {
    let set: KeySet = serde_json::from_slice(bytes)
        .map_err(|source| KeySetError::Syntax { from: from.to_owned(), source })?;
    Ok(set.keys)
}

/// Returns the usable keys. If there is none, returns what is wrong with the first one.
pub(super) fn usable_keys(
    values: &[Value],
    origin: KeyOrigin,
    from: &str,
) -> Result<Vec<Key>, KeySetError> {
    let mut keys: Vec<Key> = Vec::new();
    let mut skipped = None;
    for (at, value) in values.iter().enumerate() {
        let kid = value["kid"].as_str().map_or_else(|| format!("number {}", at + 1), str::to_owned);
        let bad = |why: String| KeySetError::Key { from: from.to_owned(), kid: kid.clone(), why };
        match read_key(value, origin) {
            Ok(key) => {
                // Keys of different types may have the same id (RFC 7517, section 4.5).
                let same = |known: &Key| known.kid == key.kid && known.algorithm == key.algorithm;
                if keys.iter().any(same) {
                    return Err(bad("is in the set twice".to_owned()));
                }
                keys.push(key);
            }
            Err(why) => {
                tracing::warn!(key_source = from, kid, error = why, "skipped unusable token key");
                skipped.get_or_insert_with(|| bad(why));
            }
        }
    }
    if keys.is_empty() {
        Err(skipped.unwrap_or_else(|| KeySetError::Key {
            from: from.to_owned(),
            kid: String::new(),
            why: "the set is empty".into(),
        }))
    } else {
        Ok(keys)
    }
}

/// Parses one key, if it can verify tokens.
fn read_key(value: &Value, origin: KeyOrigin) -> Result<Key, String> {
    let jwk: Jwk = serde_json::from_value(value.clone()).map_err(|error| error.to_string())?;
    let Some(kid) = jwk.common.key_id.clone() else {
        return Err("has no `kid`".to_owned());
    };
    let mut operations = jwk.common.key_operations.iter().flatten();
    if jwk.common.public_key_use == Some(PublicKeyUse::Encryption)
        || operations.any(is_encryption_op)
    {
        return Err("is for encryption".to_owned());
    }
    let algorithm = algorithm(&jwk)?;
    if algorithm == Algorithm::HS256 && origin == KeyOrigin::Url {
        return Err("is a shared secret, and everyone who reads the URL could sign".to_owned());
    }
    let numbers =
        serde_json::to_string(&(&kid, &jwk.algorithm)).map_err(|error| error.to_string())?;
    let fingerprint = KeyFingerprint(frozen_hash(numbers.as_bytes()));
    let key = DecodingKey::from_jwk(&jwk).map_err(|error| error.to_string())?;
    let secret = value["k"].as_str().filter(|_| algorithm == Algorithm::HS256);
    let secret = secret.and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
    let signing_key = secret.and_then(|secret| EncodingKey::from_secret(&secret).ok());
    Ok(Key { kid, origin, algorithm, key, signing_key, fingerprint })
}

/// Returns true if a key for this operation is not for signatures (RFC 7517, section 4.3).
const fn is_encryption_op(operation: &KeyOperations) -> bool {
    match operation {
        KeyOperations::Encrypt
        | KeyOperations::Decrypt
        | KeyOperations::WrapKey
        | KeyOperations::UnwrapKey
        | KeyOperations::DeriveKey
        | KeyOperations::DeriveBits => true,
        KeyOperations::Sign | KeyOperations::Verify | KeyOperations::Other(_) => false,
    }
}

/// Returns the key that a token's header names. An issuer with only one key need not name it
/// (OpenID Connect Core 1.0, section 10.1).
pub(super) fn find_by_kid<'a>(keys: &'a [Key], header: &Header) -> Option<&'a Key> {
    let Some(kid) = &header.kid else {
        return keys.first().filter(|_| keys.len() == 1);
    };
    let with_id = || keys.iter().filter(|key| key.kid == *kid);
    with_id().find(|key| key.algorithm == header.alg).or_else(|| with_id().next())
}

/// Returns the algorithm of a key. Each key is valid for one algorithm only, whatever the token's
/// header contains.
fn algorithm(jwk: &Jwk) -> Result<Algorithm, &'static str> {
    match (&jwk.algorithm, jwk.common.key_algorithm) {
        // 32 bytes have 43 characters in base64url.
        (AlgorithmParameters::OctetKey(key), Some(KeyAlgorithm::HS256) | None) => {
            if key.value.len() >= 43 {
                Ok(Algorithm::HS256)
            } else {
                Err("a shared secret needs 32 bytes or more")
            }
        }
        (AlgorithmParameters::OctetKeyPair(_), Some(KeyAlgorithm::EdDSA) | None) => {
            Ok(Algorithm::EdDSA)
        }
        (AlgorithmParameters::RSA(_), Some(KeyAlgorithm::RS256) | None) => Ok(Algorithm::RS256),
        (AlgorithmParameters::EllipticCurve(key), Some(KeyAlgorithm::ES256) | None)
            if key.curve == EllipticCurve::P256 =>
        {
            Ok(Algorithm::ES256)
        }
        _ => Err("only HS256, EdDSA, RS256 and ES256 keys are supported"),
    }
}
