//! Paths of HTTP requests, whose meaning no foreign text can change.

use std::fmt::{self, Display, Write as _};

/// Makes a [`UrlPath`] from a template and one segment for each `{}`. With the id `a#`,
/// `url_path!("/v1/riders/{}/ban", id)` is `/v1/riders/a%23/ban`.
#[macro_export]
macro_rules! url_path {
    ($template:literal $(, $segment:expr)+ $(,)?) => {
        // With `concat!`, a template cannot capture a variable, which would not be encoded.
        $crate::UrlPath::from_encoded(format!(
            concat!($template) $(, $crate::UrlPath::encode_segment(&$segment))+
        ))
    };
}

/// A percent-encoded path with its query (RFC 3986). Make it from a string literal, or with
/// [`url_path!`](crate::url_path!).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UrlPath(String);

impl UrlPath {
    /// Returns this path with one more segment. It must not have a query yet.
    #[must_use]
    pub fn join(&self, segment: &str) -> Self {
        Self(format!("{self}/{}", Self::encode_segment(&segment)))
    }

    /// Appends a parameter to the query, unless its value is `None`.
    #[must_use]
    pub fn query(self, name: &'static str, value: Option<impl Display>) -> Self {
        let Some(value) = value else { return self };
        let separator = if self.0.contains('?') { '&' } else { '?' };
        Self(format!("{self}{separator}{name}={}", encode(&value.to_string())))
    }

    /// Returns the encoded text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Takes a path that is already encoded, unchecked. Never pass one with foreign text.
    pub const fn from_encoded(path: String) -> Self {
        Self(path)
    }

    #[doc(hidden)]
    pub fn encode_segment(segment: &impl Display) -> String {
        match segment.to_string().as_str() {
            // URL parsers and proxies resolve these, also as `%2E`. In quotes they stay one
            // segment, which the server refuses like any unknown id.
            dots @ ("" | "." | "..") => format!("%22{dots}%22"),
            text => encode(text),
        }
    }
}

impl From<&'static str> for UrlPath {
    fn from(literal: &'static str) -> Self {
        Self(literal.to_owned())
    }
}

impl From<&Self> for UrlPath {
    fn from(path: &Self) -> Self {
        path.clone()
    }
}

impl Display for UrlPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Percent-encodes all but the unreserved characters.
fn encode(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            // Writing to a string cannot fail.
            let _infallible = write!(encoded, "%{byte:02X}");
        }
        encoded
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn foreign_text_stays_one_segment_or_one_parameter() {
        for (id, encoded) in [("a#", "a%23"), ("a/b?", "a%2Fb%3F"), ("..", "%22..%22")] {
            assert_eq!(url_path!("/riders/{}/ban", id).as_str(), format!("/riders/{encoded}/ban"));
        }
        let path = url_path!("/{}", 1).join("%2E").query("a", Some("&b=ü")).query("c", None::<u8>);
        assert_eq!(path.query("d", Some(2)).as_str(), "/1/%252E?a=%26b%3D%C3%BC&d=2");
    }
}
