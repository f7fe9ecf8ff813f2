//! The value of `--auth-keys`: a file, a URL, or both.

use reqwest::Url;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;

/// Where the keys of clients' tokens come from. At least one of the two is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySources {
    /// The file with a JWK set. It may contain shared secrets.
    pub file: Option<PathBuf>,
    /// The URL at which an issuer publishes its keys.
    pub url: Option<Url>,
}

/// Why a text does not name sources of keys.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeySourcesError {
    /// Nothing is named.
    #[error("name a file, a URL, or both with a comma between them")]
    None,
    /// Two sources of one kind are named.
    #[error("at most one file and one URL are possible")]
    Duplicate,
    /// The URL has a syntax error.
    #[error("`{0}` is not a URL: {1}")]
    Syntax(String, String),
    /// The URL has no TLS, so an attacker on the network could replace the keys.
    #[error("the URL must begin with https://; http:// is possible on this machine only")]
    Insecure,
    /// The URL contains a name or a password, which `--print-config` and the log would show.
    #[error("the URL must not contain a name or a password")]
    HasCredentials,
}

impl FromStr for KeySources {
    type Err = KeySourcesError;

    fn from_str(text: &str) -> Result<Self, KeySourcesError> {
        let mut sources = Self { file: None, url: None };
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let taken = if item.contains("://") {
                sources.url.replace(url(item)?).is_some()
            } else {
                sources.file.replace(item.into()).is_some()
            };
            if taken {
                return Err(KeySourcesError::Duplicate);
            }
        }
        match sources {
            Self { file: None, url: None } => Err(KeySourcesError::None),
            some => Ok(some),
        }
    }
}

impl fmt::Display for KeySources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = self.file.as_ref().map(|path| path.display().to_string());
        let url = self.url.as_ref().map(Url::to_string);
        f.write_str(&file.into_iter().chain(url).collect::<Vec<_>>().join(","))
    }
}

fn url(text: &str) -> Result<Url, KeySourcesError> {
    let url = Url::parse(text)
        .map_err(|error| KeySourcesError::Syntax(text.to_owned(), error.to_string()))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(KeySourcesError::HasCredentials);
    }
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    let is_here = host == "localhost" || address.is_ok_and(|address| address.is_loopback());
    match url.scheme() {
        "https" => Ok(url),
        "http" if is_here => Ok(url),
        _ => Err(KeySourcesError::Insecure),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_and_a_url_are_told_apart() {
        let issuer = "https://city.eu.auth0.com/.well-known/jwks.json";
        for (text, file, url) in [
            ("keys.json", Some("keys.json"), None),
            (issuer, None, Some(issuer)),
            ("http://127.0.0.1:9/k", None, Some("http://127.0.0.1:9/k")),
            ("http://[::1]:9/k", None, Some("http://[::1]:9/k")),
            ("http://localhost/k", None, Some("http://localhost/k")),
            (&format!("{issuer}, /etc/keys.json"), Some("/etc/keys.json"), Some(issuer)),
        ] {
            let sources: KeySources = text.parse().unwrap();
            assert_eq!(sources.file.as_deref().and_then(|file| file.to_str()), file, "{text}");
            assert_eq!(sources.url.as_ref().map(Url::as_str), url, "{text}");
            assert_eq!(sources.to_string().parse(), Ok(sources), "{text}");
        }
    }

    #[test]
    fn urls_whose_response_others_could_replace_are_refused() {
        for (text, why) in [
            ("", KeySourcesError::None),
            ("a.json,b.json", KeySourcesError::Duplicate),
            ("https://a/,https://b/", KeySourcesError::Duplicate),
            ("http://example.com/keys", KeySourcesError::Insecure),
            ("http://127.0.0.1.example.com/keys", KeySourcesError::Insecure),
            ("http://localhost.example.com/keys", KeySourcesError::Insecure),
            ("file:///etc/keys.json", KeySourcesError::Insecure),
            ("https://me:secret@example.com/keys", KeySourcesError::HasCredentials),
        ] {
            assert_eq!(text.parse::<KeySources>(), Err(why), "{text}");
        }
        assert!(matches!("https://".parse::<KeySources>(), Err(KeySourcesError::Syntax(..))));
    }
}
