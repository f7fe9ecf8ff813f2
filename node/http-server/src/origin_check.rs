//! Refuses requests that a browser sends for a page of another origin, or that a proxy sends for a
//! client on another machine. Pages of `--public-url` and `--web-origins` are permitted.
//!
//! A browser adds `Origin` to requests that a page sends to another host. Without this check, any
//! page could control a node on the same machine. A page whose own host name points to 127.0.0.1
//! would pass it (DNS rebinding). So a node that trusts the identity headers also checks `Host`.

use crate::web_origin::WebOrigin;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, Version, header};
use std::net::IpAddr;

/// Headers that only proxies add, besides those that [`is_proxy_header`] knows by a part of their
/// name.
const PROXY_HEADERS: [&str; 5] =
    ["forwarded", "via", "x-real-ip", "cf-connecting-ip", "x-envoy-external-address"];

/// Returns true if only proxies add a header, such as `X-Forwarded-Port` or `True-Client-IP`.
fn is_proxy_header(name: &HeaderName) -> bool {
    let name = name.as_str();
    PROXY_HEADERS.contains(&name)
        || name.starts_with("x-forwarded")
        || name.ends_with("-forwarded-for")
        || name.ends_with("-client-ip")
}

/// Checks a request. `permitted` are the origins besides the one in `Host`, which proxies replace.
/// `local_only` is true if the node trusts the identity headers. The error is the reason why it
/// must be refused.
pub fn check(
    request: &Request,
    permitted: &[WebOrigin],
    local_only: bool,
) -> Result<(), &'static str> {
    let target = request.uri().authority().map(Authority::as_str);
    check_origin(request.headers(), target, permitted)?;
    check_host(request.headers(), target, local_only)?;
    check_version(request.version(), local_only)
}

/// Checks a request to a program on this machine that forwards it to nodes without `--auth-keys`.
/// The error is the reason why it must be refused.
pub fn check_local(request: &Parts) -> Result<(), &'static str> {
    let target = request.uri.authority().map(Authority::as_str);
    check_origin(&request.headers, target, &[])?;
    check_host(&request.headers, target, true)?;
    check_version(request.version, true)
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name).map(|value| value.to_str().unwrap_or("?"))
}

/// Returns the host that the client addresses. `target` is the host in the request line, which has
/// precedence over `Host`.
fn host<'a>(headers: &'a HeaderMap, target: Option<&'a str>) -> Option<&'a str> {
    target.or_else(|| text(headers, header::HOST))
}

/// Checks that the page is from this host, or from one of the permitted origins.
fn check_origin(
    headers: &HeaderMap,
    target: Option<&str>,
    permitted: &[WebOrigin],
) -> Result<(), &'static str> {
    let Some(origin) = text(headers, header::ORIGIN) else { return Ok(()) };
    let own = origin.split_once("://").map(|(_, authority)| authority).zip(host(headers, target));
    let is_own = own.is_some_and(|(own, host)| own.eq_ignore_ascii_case(host));
    if is_own || permitted.iter().any(|known| known.as_str() == origin) {
        Ok(())
    } else {
        Err("the page is from another origin, which is neither --public-url nor in --web-origins")
    }
}

/// Checks that a node which trusts the identity headers is addressed from this machine.
fn check_host(
    headers: &HeaderMap,
    target: Option<&str>,
    local_only: bool,
) -> Result<(), &'static str> {
    if !local_only {
        return Ok(());
    }
    if headers.keys().any(is_proxy_header) {
        return Err("a node without --auth-keys refuses requests through a proxy");
    }
    if host(headers, target).is_some_and(|host| !is_local(host)) {
        return Err("a node without --auth-keys accepts only local names in the Host header");
    }
    Ok(())
}

/// Checks the version of the protocol. nginx adds no header by default, but most of its releases
/// then send HTTP/1.0. Clients use newer versions.
fn check_version(version: Version, local_only: bool) -> Result<(), &'static str> {
    if local_only && version < Version::HTTP_11 {
        Err("a node without --auth-keys refuses HTTP/1.0, because proxies use it")
    } else {
        Ok(())
    }
}

/// Returns true if a host is this machine. Names without a dot belong to the local network, and no
/// foreign page has one.
fn is_local(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']);
    match name.parse::<IpAddr>() {
        Ok(address) => address.is_loopback(),
        Err(_) => !name.contains('.') || name.to_ascii_lowercase().ends_with(".localhost"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(list: &[(&'static str, &str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &str)| {
            (HeaderName::from_static(name), value.parse().unwrap())
        };
        list.iter().map(pair).collect()
    }

    #[test]
    fn cross_origin_requests_are_refused() {
        for (origin, host, expected) in [
            ("http://127.0.0.1:8001", "127.0.0.1:8001", true),
            ("https://api.example.com", "API.example.com", true),
            ("http://127.0.0.1:3000", "127.0.0.1:8001", false),
            ("https://evil.example", "api.example.com", false),
            ("null", "api.example.com", false),
            ("", "api.example.com", false),
        ] {
            let headers = headers(&[("origin", origin), ("host", host)]);
            let allowed = check_origin(&headers, None, &[]);
            assert_eq!(allowed.is_ok(), expected, "{origin} asks {host}");
        }
        let permitted: [WebOrigin; 1] = ["https://app.example.com".parse().unwrap()];
        for (origin, expected) in [
            ("https://app.example.com", true),
            ("https://app.example.com:8443", false),
            ("http://app.example.com", false),
            ("https://evil.example", false),
            ("null", false),
        ] {
            let headers = headers(&[("origin", origin), ("host", "api.example.com")]);
            assert_eq!(check_origin(&headers, None, &permitted).is_ok(), expected, "{origin}");
        }
    }

    #[test]
    fn a_node_without_keys_serves_only_its_own_machine() {
        let allowed = |list: &[(&'static str, &str)], local_only| {
            check_host(&headers(list), None, local_only).is_ok()
        };
        for host in
            ["localhost", "localhost:8001", "127.0.0.1:8001", "[::1]:8001", "demo.localhost", "n1"]
        {
            assert!(allowed(&[("host", host)], true), "{host}");
        }
        for host in ["evil.example", "192.0.2.7:8001", "127.0.0.1.evil.example:8001", "?"] {
            assert!(!allowed(&[("host", host)], true), "{host}");
            assert!(allowed(&[("host", host)], false), "{host}");
        }
        assert!(
            check_host(&HeaderMap::new(), Some("evil.example"), true).is_err(),
            "in the request line"
        );
        for name in [
            "forwarded",
            "x-forwarded-for",
            "via",
            "x-real-ip",
            "x-forwarded-port",
            "x-original-forwarded-for",
            "cf-connecting-ip",
            "true-client-ip",
            "x-envoy-external-address",
        ] {
            assert!(!allowed(&[("host", "localhost"), (name, "203.0.113.9")], true), "{name}");
            assert!(allowed(&[("host", "localhost"), (name, "203.0.113.9")], false), "{name}");
        }
        for name in ["x-user-id", "idempotency-key", "x-trace-id", "accept"] {
            assert!(allowed(&[("host", "localhost"), (name, "x")], true), "{name}");
        }
        assert!(check_version(Version::HTTP_10, true).is_err());
        assert!(check_version(Version::HTTP_10, false).is_ok());
        assert!(check_version(Version::HTTP_11, true).is_ok());
    }
}
