//! The headers that protect every response, on every listener. A route opts out of one by setting
//! its own value, as map tiles do for `Cache-Control`.

use axum::http::{HeaderValue, header};
use axum::response::Response;

/// Adds each header that the response lacks. By default no cache may keep a response, and a browser
/// runs nothing in it.
pub(super) fn add_defaults(mut response: Response) -> Response {
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}
