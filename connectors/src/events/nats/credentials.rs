//! How a client proves to a NATS server who it is.

use crate::secret::Secret;
use async_nats::{Auth, AuthError};
use nkeys::KeyPair;

/// The lines before the parts of a credentials file.
const JWT: &str = "-----BEGIN NATS USER JWT-----";
const SEED: &str = "-----BEGIN USER NKEY SEED-----";

/// The content of a credentials file.
#[derive(Clone)]
pub enum Credentials {
    /// The server needs none.
    None,
    User {
        name: String,
        password: Secret,
    },
    Token(Secret),
    /// A file of `nsc`: a token that is only valid with a signature.
    Signed {
        jwt: Secret,
        key: Box<KeyPair>,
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
                let (_, rest) = text.split_once(begin).ok_or(BadCredentials)?;
                rest.lines().map(str::trim).find(|line| !line.is_empty()).ok_or(BadCredentials)
            };
            let key = KeyPair::from_seed(part(SEED)?).map_err(|_| BadCredentials)?;
            return Ok(Self::Signed { jwt: Secret::new(part(JWT)?), key: Box::new(key) });
        }
        match text.split_once(':') {
            _ if text.is_empty() || text.contains(char::is_whitespace) => Err(BadCredentials),
            Some((name, password)) => {
                Ok(Self::User { name: name.to_owned(), password: Secret::new(password) })
            }
            None => Ok(Self::Token(Secret::new(text))),
        }
    }

    /// Returns the proof for one handshake. `nonce` comes from the server.
    pub(super) fn authenticate(&self, nonce: &[u8]) -> Result<Auth, AuthError> {
        let mut auth = Auth::new();
        match self.clone() {
            Self::None => {}
            Self::User { name, password } => {
                (auth.username, auth.password) = (Some(name), Some(password.0));
            }
            Self::Token(token) => auth.token = Some(token.0),
            Self::Signed { jwt, key } => {
                auth.jwt = Some(jwt.0);
                auth.signature = Some(key.sign(nonce).map_err(AuthError::new)?);
            }
        }
        Ok(auth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pair from the documentation of `nk`.
    const A_SEED: &str = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY";
    const ITS_KEY: &str = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4";

    #[test]
    fn a_file_has_a_user_a_token_or_signed_credentials() {
        let auth = |text: &str| Credentials::parse(text).unwrap().authenticate(b"x").unwrap();
        let user = auth("ada:a:b\n");
        assert_eq!((user.username.unwrap(), user.password.unwrap()), ("ada".into(), "a:b".into()));
        assert_eq!(auth("s3cret").token.unwrap(), "s3cret");
        let file = format!(
            "{JWT}\neyJ0.e30.x\n------END NATS USER JWT------\n\n\
             {SEED}\n{A_SEED}\n------END USER NKEY SEED------\n"
        );
        let signed = auth(&file);
        assert_eq!(signed.jwt.unwrap(), "eyJ0.e30.x");
        let known = KeyPair::from_public_key(ITS_KEY).unwrap();
        known.verify(b"x", &signed.signature.unwrap()).unwrap();
        for wrong in ["", "two words", JWT, &file.replace("SU", "S1"), &file.replace("VY", "V")] {
            assert_eq!(Credentials::parse(wrong).err(), Some(BadCredentials), "{wrong}");
        }
    }
}
