//! The login of a simulation whose nodes check tokens.

use crate::world::libc_overrides::EPOCH;
use http_server::auth::{Claims, Role};
use jsonwebtoken::{Algorithm, EncodingKey, Header};

/// The file for `--auth-keys`.
pub const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/world/auth_keys.json");
/// The secret in that file.
const SECRET: &[u8] = b"known to all who read this file!";

/// Returns a token that is valid for the first hour of a run.
pub fn token(role: Role, subject: &str) -> String {
    let (aud, sub) = ("hansom".to_owned(), Some(subject.to_owned()));
    let claims = Claims {
        aud,
        roles: vec![role],
        sub,
        tenant: None,
        iat: EPOCH.as_secs_f64(),
        exp: EPOCH.as_secs() + 3_600,
        nbf: None,
    };
    let header = Header { kid: Some("one".to_owned()), ..Header::new(Algorithm::HS256) };
    let key = EncodingKey::from_secret(SECRET).expect("the secret is not empty");
    jsonwebtoken::encode(&header, &claims, &key).expect("a valid key")
}
