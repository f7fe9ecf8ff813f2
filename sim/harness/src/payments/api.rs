//! Stripe's requests and objects: which path does what, and the JSON of each object.

use super::account::{
    Account, Charge, Customer, Dispute, DisputeStatus, Intent, IntentStatus, NewIntent, Refund,
    SavedCard, SetupIntent, SetupStatus,
};
use super::bank;
use super::card::TestCard;
use super::checkout;
use super::form::Form;
use super::refusal::Refusal;
use proto::units::WallMs;
use serde_json::{Value, json};

/// A request to the provider.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// `GET` or `POST`.
    pub method: String,
    /// The path, without the query.
    pub path: String,
    /// The parameters, form-encoded: the query of a `GET`, the body of a `POST`.
    pub form: String,
    /// The header `Idempotency-Key`.
    pub idempotency_key: Option<String>,
    /// The secret key from the header `Authorization`. Apps have none.
    pub api_key: Option<String>,
}

/// The result of a request: the JSON, and the type of the event that reports it.
type ApiResult = (Value, Option<&'static str>);

/// Parameters without an effect here.
const IGNORED_CUSTOMER_PARAMS: &[&str] =
    &["name", "description", "email", "phone", "preferred_locales"];
const IGNORED_SETUP_PARAMS: &[&str] =
    &["payment_method_types", "automatic_payment_methods", "usage", "description", "expand"];
const IGNORED_INTENT_PARAMS: &[&str] = &[
    "payment_method_types",
    "automatic_payment_methods",
    "capture_method",
    "confirmation_method",
    "description",
    "expand",
    "statement_descriptor_suffix",
];
const IGNORED_CONFIRM_PARAMS: &[&str] = &["use_stripe_sdk", "mandate_data", "expand"];
const IGNORED_APP_PARAMS: &[&str] = &["key", "use_stripe_sdk", "payment_method_data", "expand"];
const IGNORED_REFUND_PARAMS: &[&str] = &["reason", "expand"];

/// Number of objects in a list, by default and at most.
const DEFAULT_PAGE_SIZE: u64 = 10;
const PAGE_MAX: u64 = 100;

/// Executes a request.
#[expect(clippy::too_many_lines, reason = "a table of all routes")]
pub(super) fn execute(
    account: &mut Account,
    request: &Request,
    now: WallMs,
) -> Result<ApiResult, Refusal> {
    let mut form = Form::parse(&request.form);
    let path = request.path.strip_prefix("/v1/").unwrap_or_default();
    let path: Vec<&str> = path.split('/').collect();
    match (request.method.as_str(), &path[..]) {
        ("POST", ["customers"]) => {
            let metadata = form.object("metadata");
            form.end(IGNORED_CUSTOMER_PARAMS)?;
            Ok((customer_json(account.create_customer(metadata, now)?), None))
        }
        ("POST", ["setup_intents"]) => {
            let metadata = form.object("metadata");
            let customer = form.text("customer");
            form.end(IGNORED_SETUP_PARAMS)?;
            Ok((setup_json(account.create_setup(customer, metadata, now)?), None))
        }
        ("GET", ["setup_intents", id]) => {
            let setup = account.setup(id)?;
            let mut body = setup_json(setup);
            let expanded = ["expand[]", "expand[0]"].into_iter().filter_map(|it| form.text(it));
            if let (true, Some(card)) = (expanded.count() > 0, &setup.card) {
                body["payment_method"] = card_json(account.card(card)?);
            }
            Ok((body, None))
        }
        ("POST", ["setup_intents", id, "confirm"]) => {
            let secret = form.text("client_secret").unwrap_or_default();
            let card = test_card(&mut form)?;
            form.end(IGNORED_APP_PARAMS)?;
            Ok((setup_json(account.save_card(id, &secret, card, now)?), None))
        }
        ("POST", ["checkout", "sessions"]) => Ok((checkout::create(account, form, now)?, None)),
        ("GET", ["checkout", "sessions", id]) => Ok((checkout::read(account, id)?, None)),
        ("GET", ["payment_methods", id]) => Ok((card_json(account.card(id)?), None)),
        ("POST", ["payment_intents"]) => {
            let new = new_intent(&mut form)?;
            form.end(IGNORED_INTENT_PARAMS)?;
            Ok((intent_json(account.create_intent(new, now)?), None))
        }
        ("GET", ["payment_intents"]) => {
            let page = ListParams::of(&mut form)?;
            let customer = form.text("customer");
            form.end(&["expand"])?;
            let of_them = |it: &&Intent| customer.is_none() || customer == it.customer;
            let intents = account.intents().filter(of_them);
            let intents = intents.map(|it| (&*it.id, it.created, intent_json(it)));
            Ok((page.list(&request.path, intents), None))
        }
        ("GET", ["payment_intents", id]) => Ok((intent_json(account.intent(id)?), None)),
        ("POST", ["payment_intents", id]) => {
            let card = form.text("payment_method");
            let metadata = form.object("metadata");
            form.end(IGNORED_INTENT_PARAMS)?;
            Ok((intent_json(account.update_intent(id, card, metadata)?), None))
        }
        ("POST", ["payment_intents", id, "confirm"]) => {
            let off_session = form.text("off_session").is_some_and(|text| text == "true");
            let card = form.text("payment_method");
            let return_url = form.text("return_url");
            form.end(IGNORED_CONFIRM_PARAMS)?;
            if card.is_some() {
                account.update_intent(id, card, Default::default())?;
            }
            let intent = account.confirm(id, off_session, return_url, now)?;
            let event = match intent.status {
                IntentStatus::Succeeded => "payment_intent.succeeded",
                IntentStatus::RequiresPaymentMethod
                | IntentStatus::RequiresConfirmation
                | IntentStatus::RequiresAction
                | IntentStatus::Canceled => "payment_intent.requires_action",
            };
            Ok((intent_json(intent), Some(event)))
        }
        ("POST", ["payment_intents", id, "authenticate" | "_authenticate"]) => {
            let secret = form.text("client_secret").unwrap_or_default();
            let success = form.text("success").is_none_or(|text| text == "true");
            form.end(IGNORED_APP_PARAMS)?;
            let intent = account.authenticate(id, &secret, success, now)?;
            Ok((intent_json(intent), Some("payment_intent.succeeded")))
        }
        ("POST", ["payment_intents", id, "cancel"]) => {
            form.end(&["cancellation_reason", "expand"])?;
            Ok((intent_json(account.cancel(id)?), Some("payment_intent.canceled")))
        }
        ("GET", ["charges"]) => {
            let page = ListParams::of(&mut form)?;
            form.end(&["expand"])?;
            let charges = account.charges();
            let charges = charges.map(|(it, of)| (&*it.id, it.at, charge_json(it, of)));
            Ok((page.list(&request.path, charges), None))
        }
        ("POST", ["refunds"]) => {
            let missing = Refusal::Invalid { name: "payment_intent", why: "it is missing" };
            let intent = form.text("payment_intent").ok_or(missing)?;
            let amount = form.number("amount")?;
            let metadata = form.object("metadata");
            form.end(IGNORED_REFUND_PARAMS)?;
            let refund = account.refund(&intent, amount, metadata, now)?;
            Ok((refund_json(refund), Some("refund.created")))
        }
        ("GET", ["refunds"]) => {
            let page = ListParams::of(&mut form)?;
            let intent = form.text("payment_intent");
            form.end(&["expand"])?;
            let of_it = |refund: &&Refund| intent.as_ref().is_none_or(|it| *it == refund.intent);
            let refunds = account.refunds().filter(of_it);
            let refunds = refunds.map(|it| (&*it.id, it.created, refund_json(it)));
            Ok((page.list(&request.path, refunds), None))
        }
        ("GET", ["refunds", id]) => Ok((refund_json(account.refunded(id)?), None)),
        ("GET", ["disputes"]) => {
            let page = ListParams::of(&mut form)?;
            let intent = form.text("payment_intent");
            let is_expanded = form.text("expand[]").is_some();
            form.end(&["expand"])?;
            let of_it = |dispute: &&Dispute| intent.as_ref().is_none_or(|it| *it == dispute.intent);
            let disputes = account.disputes().filter(of_it);
            let disputes =
                disputes.map(|it| (&*it.id, it.created, dispute_json(account, it, is_expanded)));
            Ok((page.list(&request.path, disputes), None))
        }
        ("POST", ["disputes", id, rest @ ..]) => {
            let evidence = form.text("evidence[uncategorized_text]");
            let is_won = rest.is_empty() && evidence.as_deref() == Some("winning_evidence");
            let status = if is_won { DisputeStatus::Won } else { DisputeStatus::Lost };
            let dispute = account.end_dispute(id, status)?;
            Ok((dispute_json(account, &dispute, false), Some("charge.dispute.closed")))
        }
        (method, _) => {
            let path = request.path.clone();
            Err(Refusal::NoPath { method: method.to_owned(), path })
        }
    }
}

/// Whether an app may send this request, which it does with the publishable key and a secret.
pub(super) fn is_for_apps(request: &Request) -> bool {
    request.method == "POST"
        && (request.path.starts_with("/v1/setup_intents/") && request.path.ends_with("/confirm")
            || request.path.ends_with("authenticate"))
}

/// Returns the card that an app sends: its digits, or the name of a test card.
fn test_card(form: &mut Form) -> Result<Option<TestCard>, Refusal> {
    let digits = form.text("payment_method_data[card][number]");
    let name = form.text("payment_method");
    let unknown = Refusal::Invalid { name: "payment_method", why: "not a test card" };
    match (digits, name) {
        (Some(digits), _) => TestCard::of(&digits).ok_or(unknown).map(Some),
        (None, Some(name)) => TestCard::named(&name).ok_or(unknown).map(Some),
        (None, None) => Ok(None),
    }
}

/// Returns the body of a refusal. Those about a payment intent contain it.
pub(super) fn refusal_json(account: &Account, refusal: &Refusal) -> Value {
    let mut error = refusal.body();
    if let Refusal::Declined { intent: Some(id), .. } | Refusal::State { intent: id, .. } = refusal
        && let Ok(intent) = account.intent(id)
    {
        error["payment_intent"] = intent_json(intent);
    }
    json!({ "error": error })
}

fn new_intent(form: &mut Form) -> Result<NewIntent, Refusal> {
    let missing = |name| Refusal::Invalid { name, why: "it is missing" };
    Ok(NewIntent {
        amount: form.number("amount")?.ok_or(missing("amount"))?,
        currency: form.text("currency").ok_or(missing("currency"))?,
        customer: form.text("customer"),
        card: form.text("payment_method"),
        metadata: form.object("metadata"),
    })
}

/// The wanted part of a list. Times are in seconds since 1970.
struct ListParams {
    limit: u64,
    starting_after: Option<String>,
    from_s: u64,
    to_s: u64,
}

impl ListParams {
    fn of(form: &mut Form) -> Result<Self, Refusal> {
        let limit = form.number("limit")?.unwrap_or(DEFAULT_PAGE_SIZE);
        if !(1..=PAGE_MAX).contains(&limit) {
            return Err(Refusal::Invalid { name: "limit", why: "not 1 to 100" });
        }
        let starting_after = form.text("starting_after");
        let from_s = form.number("created[gte]")?.unwrap_or(0);
        let to_s = form.number("created[lt]")?.unwrap_or(u64::MAX);
        Ok(Self { limit, starting_after, from_s, to_s })
    }

    /// Returns the objects of this page. They come newest first, each with its id and its time.
    fn list<'a>(self, url: &str, objects: impl Iterator<Item = (&'a str, WallMs, Value)>) -> Value {
        let Self { limit, starting_after, from_s, to_s } = self;
        let wanted = |(id, created, _): &(&str, WallMs, Value)| {
            (from_s..to_s).contains(&seconds(*created))
                && starting_after.as_ref().is_none_or(|after| *id < after.as_str())
        };
        let mut rest = objects.filter(wanted).map(|(_, _, object)| object);
        let mut data = Vec::new();
        while (data.len() as u64) < limit
            && let Some(object) = rest.next()
        {
            data.push(object);
        }
        json!({ "object": "list", "url": url, "has_more": rest.next().is_some(), "data": data })
    }
}

/// Returns a time as the API has it.
pub(super) const fn seconds(at: WallMs) -> u64 {
    at.0 / 1_000
}

fn customer_json(customer: &Customer) -> Value {
    let Customer { id, metadata, created } = customer;
    json!({
        "id": id, "object": "customer", "metadata": metadata, "created": seconds(*created),
        "livemode": false,
    })
}

fn card_json(saved: &SavedCard) -> Value {
    let SavedCard { id, customer, card, created } = saved;
    json!({
        "id": id, "object": "payment_method", "type": "card", "customer": customer,
        "card": { "brand": "visa", "last4": card.last4(), "exp_month": 12, "exp_year": 2040 },
        "created": seconds(*created), "livemode": false, "metadata": {},
    })
}

fn next_action(required: bool) -> Value {
    if required { json!({ "type": "use_stripe_sdk", "use_stripe_sdk": {} }) } else { Value::Null }
}

fn setup_json(setup: &SetupIntent) -> Value {
    let SetupIntent { id, secret, customer, card, status, metadata, created } = setup;
    let name = match status {
        SetupStatus::RequiresPaymentMethod => "requires_payment_method",
        SetupStatus::RequiresAction => "requires_action",
        SetupStatus::Succeeded => "succeeded",
    };
    json!({
        "id": id, "object": "setup_intent", "client_secret": secret, "customer": customer,
        "payment_method": card, "status": name, "usage": "off_session", "metadata": metadata,
        "next_action": next_action(*status == SetupStatus::RequiresAction),
        "created": seconds(*created), "livemode": false,
    })
}

pub(super) fn intent_json(intent: &Intent) -> Value {
    let Intent { id, secret, amount, currency, customer, card, status, metadata, .. } = intent;
    let charge = intent.charge.as_ref();
    let error = intent.declined.map(|why| {
        let (code, decline_code) = why.codes();
        json!({ "type": "card_error", "code": code, "decline_code": decline_code })
    });
    let action = match (*status == IntentStatus::RequiresAction, &intent.return_url) {
        (true, Some(return_url)) => bank::redirect(intent, return_url),
        (required, _) => next_action(required),
    };
    json!({
        "id": id, "object": "payment_intent", "client_secret": secret, "amount": amount,
        "amount_received": charge.map_or(0, |_| *amount), "currency": currency,
        "customer": customer, "payment_method": card, "status": status.as_str(),
        "last_payment_error": error, "latest_charge": charge.map(|charge| &charge.id),
        "next_action": action,
        "metadata": metadata, "created": seconds(intent.created), "livemode": false,
    })
}

fn charge_json(charge: &Charge, intent: &Intent) -> Value {
    let Intent { id, amount, currency, customer, refunded, metadata, .. } = intent;
    json!({
        "id": charge.id, "object": "charge", "payment_intent": id, "amount": amount,
        "amount_refunded": refunded, "currency": currency, "customer": customer,
        "status": "succeeded", "metadata": metadata, "created": seconds(charge.at),
        "livemode": false,
    })
}

fn refund_json(refund: &Refund) -> Value {
    let Refund { id, intent, amount, currency, metadata, created, has_failed } = refund;
    let status = if *has_failed { "failed" } else { "succeeded" };
    json!({
        "id": id, "object": "refund", "payment_intent": intent, "amount": amount,
        "currency": currency, "status": status, "metadata": metadata,
        "created": seconds(*created),
    })
}

/// A dispute does not have the metadata of its payment intent, unless the request expands that.
pub(super) fn dispute_json(account: &Account, dispute: &Dispute, is_expanded: bool) -> Value {
    let Dispute { id, intent, status, created } = dispute;
    let charged = account.intent(intent).map(intent_json).unwrap_or_default();
    let status = match status {
        DisputeStatus::NeedsResponse => "needs_response",
        DisputeStatus::Lost => "lost",
        DisputeStatus::Won => "won",
    };
    json!({
        "id": id, "object": "dispute", "amount": charged["amount"], "currency": charged["currency"],
        "status": status, "metadata": {}, "created": seconds(*created),
        "payment_intent": if is_expanded { charged } else { json!(intent) },
    })
}
