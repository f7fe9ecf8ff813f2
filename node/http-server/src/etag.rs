//! Responses that clients keep. An `ETag` names the version of a response, and a client that has
//! this version gets 304 without a body.

use super::response::{Reply, Sendable};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use proto::slot::frozen_hash;

/// Returns the value as JSON, or 304 if the client has it.
pub fn conditional_json<V: Sendable>(headers: &HeaderMap, value: &V) -> Reply {
    // Every type of the API can be written as JSON.
    let body = serde_json::to_vec(value).unwrap_or_default();
    let tag = format!("\"{:016x}\"", frozen_hash(&body));
    let is_known = matches_if_none_match(headers, &tag);
    // The tag is weak, because it also names the compressed response.
    let tag = [
        (header::ETAG, format!("W/{tag}")),
        (header::CACHE_CONTROL, "private, no-cache".to_owned()),
    ];
    if is_known {
        return Ok((StatusCode::NOT_MODIFIED, tag).into_response());
    }
    Ok((tag, [(header::CONTENT_TYPE, "application/json")], body).into_response())
}

/// Returns true if `If-None-Match` names this tag. The comparison is weak, and ignores `W/`.
fn matches_if_none_match(headers: &HeaderMap, tag: &str) -> bool {
    let lists = headers.get_all(header::IF_NONE_MATCH).iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(str::trim).any(|known| {
        let known = known.strip_prefix("W/").unwrap_or(known);
        known == "*" || known == tag
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn a_client_that_has_the_response_gets_304() {
        let request = |known: &str| {
            let known = HeaderValue::from_str(known).unwrap();
            let headers = HeaderMap::from_iter([(header::IF_NONE_MATCH, known)]);
            conditional_json(&headers, &api::Empty {}).unwrap()
        };
        let first = request("\"other\"");
        assert_eq!(first.status(), StatusCode::OK);
        assert_eq!(first.headers()[header::CONTENT_TYPE], "application/json");
        let tag = first.headers()[header::ETAG].to_str().unwrap();
        for known in
            [tag.to_owned(), tag.replace("W/", ""), format!("\"other\", {tag}"), "*".into()]
        {
            let response = request(&known);
            assert_eq!(response.status(), StatusCode::NOT_MODIFIED, "{known}");
            assert_eq!(response.headers()[header::ETAG], tag);
        }
    }
}
