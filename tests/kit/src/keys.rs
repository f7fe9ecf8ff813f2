//! A key for nodes, and the tokens that it signs.

use crate::examples::merged;
use crate::wait::now_ms;
use jsonwebtoken::{EncodingKey, Header};
use serde_json::{Value, json};
use std::path::Path;
use tempfile::NamedTempFile;

/// A file with one key, as `hansom token new-key` writes it, for `--auth-keys` or `--seal-keys`.
pub struct Keys(NamedTempFile);

impl Default for Keys {
    fn default() -> Self {
        let file = NamedTempFile::new().unwrap();
        // The bytes 0 to 31.
        let secret = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8";
        let key = json!({ "kty": "oct", "alg": "HS256", "kid": "one", "k": secret });
        std::fs::write(&file, json!({ "keys": [key] }).to_string()).unwrap();
        Self(file)
    }
}

impl Keys {
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Returns a token with claims such as `role` and `sub`. Without `exp`, it lasts for an hour.
    pub fn sign(&self, claims: Value) -> String {
        let claims = merged(json!({ "aud": "hansom", "exp": now_ms() / 1_000 + 3_600 }), claims);
        let key = EncodingKey::from_secret(&Vec::from_iter(0..32)).unwrap();
        jsonwebtoken::encode(&Header::default(), &claims, &key).unwrap()
    }
}
