//! The page on which a cardholder confirms a charge to their bank (3-D Secure).

use super::account::Intent;
use serde_json::{Value, json};

/// Where the page is served.
pub(super) const PATH: &str = "/bank";
/// The page. It authenticates as an app does.
pub(super) const PAGE: &str = include_str!("bank.html");

/// Returns the `next_action` that leads to the page. Its `url` is a path, because the emulator does
/// not know its own address.
pub(super) fn redirect(intent: &Intent, return_url: &str) -> Value {
    let fragment = form_urlencoded::Serializer::new(String::new())
        .append_pair("intent", &intent.id)
        .append_pair("secret", &intent.secret)
        .append_pair("return_url", return_url)
        .finish();
    json!({
        "type": "redirect_to_url",
        "redirect_to_url": { "url": format!("{PATH}#{fragment}"), "return_url": return_url },
    })
}
