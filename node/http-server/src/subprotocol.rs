//! The token of a WebSocket from a browser. A page cannot add headers to a WebSocket. So it offers
//! two subprotocols: `hansom`, and `hansom.token.` with the token behind it. The node responds with
//! `hansom`, because browsers otherwise close the socket. Kubernetes does the same.

use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::http::{HeaderMap, HeaderValue};

/// The subprotocol that the node returns.
pub const NAME: &str = "hansom";
/// The beginning of the subprotocol that contains the token.
const TOKEN_PREFIX: &str = "hansom.token.";

/// Removes the token from the offered subprotocols and returns it. Nothing that shows the headers
/// later can then show the token.
pub(crate) fn take_token(headers: &mut HeaderMap) -> Option<String> {
    let lists = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    let names = lists.filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(','));
    let names: Vec<String> = names.map(|name| name.trim().to_owned()).collect();
    let token = names.iter().find_map(|name| name.strip_prefix(TOKEN_PREFIX))?.to_owned();
    headers.remove(SEC_WEBSOCKET_PROTOCOL);
    if names.iter().any(|name| name == NAME) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(NAME));
    }
    Some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_leaves_the_headers() {
        for (offered, token, left) in [
            (vec!["hansom, hansom.token.a.b.c"], Some("a.b.c"), Some("hansom")),
            (vec!["hansom", "hansom.token.a.b.c"], Some("a.b.c"), Some("hansom")),
            (vec!["hansom.token.a.b.c"], Some("a.b.c"), None),
            (vec!["hansom"], None, Some("hansom")),
            (vec!["graphql-ws"], None, Some("graphql-ws")),
            (vec![], None, None),
        ] {
            let mut headers = HeaderMap::new();
            for list in &offered {
                headers.append(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(list));
            }
            assert_eq!(take_token(&mut headers).as_deref(), token, "{offered:?}");
            let rest = headers.get(SEC_WEBSOCKET_PROTOCOL).map(|value| value.to_str().unwrap());
            assert_eq!(rest, left, "{offered:?}");
        }
    }
}
