//! The key of a run, and the tokens of its phones (JWT with HS256, RFC 7519).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::json;
use sha2::Sha256;

/// The nodes listen only on loopback, and know only invented people.
const SECRET: &[u8] = b"the secret of the tokens in hansom bench city";
const LIFETIME_S: u64 = 12 * 3_600;

/// Returns the contents of the file for `--auth-keys`.
pub(super) fn key_set() -> String {
    let secret = URL_SAFE_NO_PAD.encode(SECRET);
    json!({ "keys": [{ "kty": "oct", "alg": "HS256", "kid": "bench", "k": secret }] }).to_string()
}

pub(super) fn mint(role: &str, subject: &str, now_ms: u64) -> String {
    let now_s = now_ms / 1_000;
    let header = json!({ "typ": "JWT", "alg": "HS256", "kid": "bench" });
    let claims = json!({
        "aud": "hansom", "role": role, "sub": subject, "iat": now_s, "exp": now_s + LIFETIME_S,
    });
    let text = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let mut mac = Hmac::<Sha256>::new_from_slice(SECRET).expect("a key may have any length");
    mac.update(text.as_bytes());
    format!("{text}.{}", URL_SAFE_NO_PAD.encode(mac.finalize().into_bytes()))
}
