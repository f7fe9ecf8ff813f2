//! Stripe Checkout in setup mode: a page on which a rider saves a card. A session stores nothing of
//! its own. Its id is `cs_` and the id of its setup intent, and the page's address has the rest.

use super::account::{Account, SetupIntent, SetupStatus};
use super::form::Form;
use super::refusal::Refusal;
use proto::units::WallMs;
use serde_json::{Value, json};

/// Where the page is served.
pub(super) const PATH: &str = "/checkout";
/// The page. It confirms the setup intent as an app does.
pub(super) const PAGE: &str = include_str!("checkout.html");

/// Creates a session. Its `url` is a path, because the emulator does not know its own address.
pub(super) fn create(account: &mut Account, mut form: Form, now: WallMs) -> Result<Value, Refusal> {
    if form.text("mode").as_deref() != Some("setup") {
        return Err(Refusal::Invalid { name: "mode", why: "only setup is emulated" });
    }
    let missing = Refusal::Invalid { name: "success_url", why: "it is missing" };
    let success_url = form.text("success_url").ok_or(missing)?;
    let cancel_url = form.text("cancel_url").unwrap_or_default();
    let customer = form.text("customer");
    let metadata = form.object("setup_intent_data[metadata]");
    form.end(&["payment_method_types", "currency", "locale"])?;
    let setup = account.create_setup(customer, metadata, now)?;
    let fragment = form_urlencoded::Serializer::new(String::new())
        .append_pair("setup", &setup.id)
        .append_pair("secret", &setup.secret)
        .append_pair("success_url", &success_url)
        .append_pair("cancel_url", &cancel_url)
        .finish();
    let mut session = session_json(setup);
    session["url"] = json!(format!("{PATH}#{fragment}"));
    Ok(session)
}

/// Returns a session, without its `url`.
pub(super) fn read(account: &Account, id: &str) -> Result<Value, Refusal> {
    let setup = id.strip_prefix("cs_").ok_or_else(|| Refusal::Unknown { id: id.to_owned() })?;
    account.setup(setup).map(session_json)
}

fn session_json(setup: &SetupIntent) -> Value {
    let status = if setup.status == SetupStatus::Succeeded { "complete" } else { "open" };
    json!({
        "id": format!("cs_{}", setup.id), "object": "checkout.session", "mode": "setup",
        "customer": setup.customer, "setup_intent": setup.id, "status": status, "url": null,
        "livemode": false,
    })
}
