//! The value of `--web-origins`: where web apps come from that may use the API.

use reqwest::Url;
use std::fmt;
use std::str::FromStr;

/// The origin of a web page: scheme, host and port, in the form in which browsers send it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WebOrigin(String);

/// A text is not the origin of a web page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be scheme, host and port, as in https://app.example.com; no path and no wildcard")]
pub struct BadOrigin;

impl WebOrigin {
    /// Returns the origin as browsers send it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for WebOrigin {
    type Err = BadOrigin;

    /// Apps in a native wrapper such as Capacitor have schemes of their own, so any scheme is
    /// possible.
    fn from_str(text: &str) -> Result<Self, BadOrigin> {
        let url = Url::parse(text.trim()).map_err(|_| BadOrigin)?;
        let host = url.host_str().filter(|host| !host.is_empty() && !host.contains('*'));
        let host = host.ok_or(BadOrigin)?;
        // The URL has no default port, no upper case, and only ASCII characters.
        let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
        let origin = format!("{}://{host}{port}", url.scheme());
        match url.as_str().strip_prefix(&origin) {
            Some("" | "/") => Ok(Self(origin)),
            Some(_) | None => Err(BadOrigin),
        }
    }
}

impl fmt::Display for WebOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_written_as_browsers_send_it() {
        for (text, origin) in [
            ("https://app.example.com", "https://app.example.com"),
            ("HTTPS://App.Example.com:443/", "https://app.example.com"),
            (" http://localhost:5173", "http://localhost:5173"),
            ("http://[::1]:3000", "http://[::1]:3000"),
            ("https://bücher.example", "https://xn--bcher-kva.example"),
            ("capacitor://localhost", "capacitor://localhost"),
        ] {
            assert_eq!(text.parse::<WebOrigin>().unwrap().as_str(), origin, "{text}");
        }
        for text in [
            "",
            "*",
            "null",
            "app.example.com",
            "localhost:5173",
            "https://",
            "https://*.example.com",
            "https://app.example.com/console",
            "https://app.example.com?a=b",
            "https://app.example.com#a",
            "https://ada@app.example.com",
            "file:///home/ada/app.html",
        ] {
            assert_eq!(text.parse::<WebOrigin>(), Err(BadOrigin), "{text}");
        }
    }
}
