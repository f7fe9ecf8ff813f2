//! How a client proves to a NATS server who it is.

use crate::secret::Secret;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::Ed25519KeyPair;
use serde_json::{Map, Value, json};

/// The alphabet of base32 (RFC 4648).
const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// The lines around the parts of a credentials file.
const JWT: &str = "-----BEGIN NATS USER JWT-----";
const SEED: &str = "-----BEGIN USER NKEY SEED-----";

/// The content of a credentials file.
pub enum Credentials {
    /// The server needs none.
    None,
    /// A name and a password.
    User {
        name: String,
        password: Secret,
    },
    Token(Secret),
    /// A file of `nsc`: a token that is only valid with a signature.
    Signed {
        jwt: Secret,
        key: Box<Ed25519KeyPair>,
    },
}

/// Why a credentials file is not usable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be a .creds file, or a line with USER:PASSWORD or a token")]
pub struct BadCredentials;

impl Credentials {
    /// Parses the content of a file.
    pub fn parse(text: &str) -> Result<Self, BadCredentials> {
        let text = text.trim();
        if text.contains(JWT) {
            let part = |begin: &str| {
                let (_, rest) = text.split_once(begin)?;
                rest.lines().map(str::trim).find(|line| !line.is_empty())
            };
            let jwt = part(JWT).map(Secret::new).ok_or(BadCredentials)?;
            let key = part(SEED).and_then(key).map(Box::new).ok_or(BadCredentials)?;
            return Ok(Self::Signed { jwt, key });
        }
        match text.split_once(':') {
            _ if text.is_empty() || text.contains(char::is_whitespace) => Err(BadCredentials),
            Some((name, password)) => {
                Ok(Self::User { name: name.to_owned(), password: Secret::new(password) })
            }
            None => Ok(Self::Token(Secret::new(text))),
        }
    }

    /// Returns the fields of CONNECT that prove the identity. `nonce` comes from the server.
    pub(super) fn fields(&self, nonce: &str) -> Map<String, Value> {
        let fields = match self {
            Self::None => json!({}),
            Self::User { name, password } => json!({ "user": name, "pass": password.0 }),
            Self::Token(token) => json!({ "auth_token": token.0 }),
            Self::Signed { jwt, key } => {
                let signature = URL_SAFE_NO_PAD.encode(key.sign(nonce.as_bytes()));
                json!({ "jwt": jwt.0, "sig": signature })
            }
        };
        fields.as_object().cloned().unwrap_or_default()
    }
}

/// Reads a seed: two bytes that say what it is for, 32 bytes, and two bytes of checksum.
fn key(seed: &str) -> Option<Ed25519KeyPair> {
    let bytes = base32(seed)?;
    let seed = bytes.get(2..34).filter(|_| bytes.len() == 36)?;
    Ed25519KeyPair::from_seed_unchecked(seed).ok()
}

fn base32(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut bits = 0;
    let mut value = 0_u16;
    for byte in text.bytes() {
        let digit = DIGITS.iter().position(|digit| *digit == byte)?;
        value = value << 5 | u16::try_from(digit).ok()?;
        bits += 5;
        if bits >= 8 {
            bits -= 8;
            bytes.push(u8::try_from(value >> bits & 0xff).ok()?);
            value &= (1 << bits) - 1;
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::signature::KeyPair as _;

    /// A pair from the documentation of `nk`.
    const A_SEED: &str = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY";
    const ITS_KEY: &str = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4";

    #[test]
    fn a_seed_gives_the_key_that_the_server_knows() {
        let key = key(A_SEED).unwrap();
        let known = base32(ITS_KEY).unwrap();
        assert_eq!(key.public_key().as_ref(), &known[1..33]);
        assert!(super::key(&A_SEED[..57]).is_none());
        assert!(super::key(&A_SEED.replace('A', "1")).is_none());
    }

    #[test]
    fn a_file_has_a_user_a_token_or_signed_credentials() {
        let fields = |text: &str| Credentials::parse(text).map(|it| Value::Object(it.fields("x")));
        assert_eq!(fields("ada:a:b\n"), Ok(json!({ "user": "ada", "pass": "a:b" })));
        assert_eq!(fields("s3cret"), Ok(json!({ "auth_token": "s3cret" })));
        let file = format!(
            "{JWT}\neyJ0.e30.x\n------END NATS USER JWT------\n\n\
             {SEED}\n{A_SEED}\n------END USER NKEY SEED------\n"
        );
        let signed = fields(&file).unwrap();
        assert_eq!(signed["jwt"], "eyJ0.e30.x");
        assert_eq!(signed["sig"].as_str().unwrap().len(), 86);
        for wrong in ["", "two words", JWT, &file.replace("SU", "S1")] {
            assert_eq!(fields(wrong), Err(BadCredentials), "{wrong}");
        }
    }
}
