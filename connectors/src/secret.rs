//! Secrets, which never appear in logs.

use std::path::PathBuf;

/// A password, token or key, as given. It is never printed.
#[derive(Clone, PartialEq, Eq, serde::Deserialize)]
#[serde(transparent)]
pub struct Secret(pub String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Splits credentials of the form `USER:PASSWORD`.
    pub fn user_and_password(&self) -> Result<(String, Self), String> {
        let line = self.0.split_once(':');
        let (user, password) = line.ok_or("credentials must have a line with USER:PASSWORD")?;
        Ok((user.to_owned(), Self::new(password)))
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("hidden")
    }
}

/// A file with a secret, and the secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretFile {
    pub path: PathBuf,
    pub secret: Secret,
}

/// Reads a secret from a file, without the line break at its end.
pub fn secret_file(path: &str) -> Result<SecretFile, String> {
    let text = std::fs::File::open(path)
        .and_then(files::read_text)
        .map_err(|error| format!("cannot read it: {error}"))?;
    match text.trim() {
        "" => Err("it is empty".to_owned()),
        text => Ok(SecretFile { path: path.into(), secret: Secret::new(text) }),
    }
}
