//! Events of payment services (webhooks). An event can be late, repeated or lost, so it only starts
//! a look-up.

use crate::App;
use crate::http::openapi;
use crate::payments::charges::PROVIDER_TIMEOUT_MS;
use api::Empty;
use axum::extract::{Request, State};
use axum::response::IntoResponse;
use domain::payments::provider::IntentRef;
use http_server::access;
use http_server::extractors::{Id, read_body};
use http_server::request_trace::Trace;
use http_server::response::{Json, Reply};
use proto::Scope;
use proto::code::{Code, Refusal};
use proto::envelope::Subject;
use proto::record::payments::is_reference;
use proto::rpc::{Context, LookUpPayment};
use serde_json::Value;

/// How the types of events begin that are about money going back to a payer.
const REVERSAL_EVENT_PREFIXES: [&str; 3] = ["refund.", "charge.refund", "charge.dispute."];

access!(event: signed);
/// Takes an event of a payment service.
///
/// For the payment service, as in Stripe's webhooks. It signs each event with a secret, and needs
/// no token. Snapshot events and thin events both work. `name` is that of the service in the table
/// `payments`.
#[utoipa::path(
    post,
    path = "/v1/providers/{name}/events",
    operation_id = "take_provider_event",
    tag = "payments",
    security(()),
    params(
        ("name" = String, Path),
        ("Stripe-Signature" = Option<String>, Header, description = "`t=SECONDS,v1=HMAC-SHA256`"),
    ),
    responses((status = 200, description = "The event was taken", body = Empty), openapi::ProviderEvent),
)]
pub(crate) async fn event(State(app): State<App>, Id(name): Id<String>, request: Request) -> Reply {
    let trace = request.extensions().get().map_or(0, |Trace(trace)| *trace);
    let signature = request.headers().get("stripe-signature").cloned();
    let signature = signature.as_ref().and_then(|value| value.to_str().ok()).unwrap_or_default();
    let body = read_body(request, &app.http).await?;
    match app.providers.verifies(&name, signature, &body) {
        Some(true) => {}
        Some(false) => return Err(Refusal::from(Code::BadSignature).into()),
        None => return Err(Refusal::from(Code::ProviderNotFound).into()),
    }
    let event: Value = serde_json::from_slice(&body).unwrap_or_default();
    let text = |pointer| event.pointer(pointer).and_then(Value::as_str);
    let kind = text("/type").unwrap_or_default();
    let kind = kind.strip_prefix("v1.").unwrap_or(kind);
    let audit = REVERSAL_EVENT_PREFIXES.iter().any(|prefix| kind.starts_with(prefix));
    let unknown = |error| Refusal::new(Code::Retry, format!("{error}; send the event again"));
    let mut payment = text("/data/object/metadata/payment").and_then(|id| id.parse().ok());
    // A dispute, and a refund from the service's own console, name only the payment intent.
    let intent = text("/data/object/payment_intent").filter(|it| audit && is_reference(it));
    let mut intent = intent.map(str::to_owned);
    // A thin event has only the id of its object.
    let related = text("/related_object/id").filter(|id| is_reference(id));
    if let Some((kind, id)) = text("/related_object/type").zip(related) {
        intent = app.providers.intent_of(&name, kind, id).await.map_err(unknown)?;
    }
    if let Some(intent) = intent.filter(|_| payment.is_none()) {
        let intent = IntentRef { provider: name.clone(), intent };
        payment = app.provider.payment_of(intent).await.map_err(unknown)?;
    }
    // Other objects of the same account concern nobody here. A tenant can sign any event, so it
    // must not be able to name another's payment.
    if let Some(payment) = payment.filter(|payment| app.providers.serves(&name, *payment)) {
        let deadline_ms = PROVIDER_TIMEOUT_MS;
        let context =
            Context { trace, subject: Subject::Anonymous, deadline_ms, scope: Scope::All };
        match app.router.send(LookUpPayment { payment, audit }, context).await.result {
            Err(refusal) if refusal.code != Code::PaymentNotFound => return Err(refusal.into()),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(Json(Empty {}).into_response())
}
