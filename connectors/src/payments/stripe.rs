//! The requests to Stripe, and to services with the same API. Bodies are forms, and responses are
//! JSON.
//!
//! | status | means |
//! |---|---|
//! | 402 | the card was declined; the response has the payment intent |
//! | 401, 403 | the service can't be used now |
//! | 429 | the service has too many requests, and has not executed this one |
//! | 409 | a request with the same idempotency key is under way |
//! | 400 with the type `idempotency_error` | the same key had other parameters |
//! | other 4xx about the card, the customer or the amount | the request is refused for good |
//! | other 4xx with an error of the service | the account has a problem, such as a pause |
//! | 408, and other 4xx | a proxy has responded; the service may have executed the request |
//! | 5xx with an error of the service | it has failed, and repeats this response for the same idempotency key |
//! | other 5xx | a proxy has given up; the service may still be executing the request |

use super::seconds;
use super::settings::Settings;
use crate::http_client::{self, NoResponse, Response, ResponseClass, ServiceClient};
use api::{UrlPath, url_path};
use domain::payments::provider::{
    Checkout, Intent, IntentState, NewIntent, NewRefund, Payer, ProviderError, Setup,
    StatementKind, StatementLine, StatementPage, StatementQuery,
};
use proto::record::payments::{Card, Failure, RefundState, Returned, is_reference};
use proto::rpc::Challenge;
use proto::{PaymentId, RiderId};
use reqwest::{Client, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// How long a request waits for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest response, in bytes. A page of a statement has less than 1 MB.
const RESPONSE_MAX: usize = 4 << 20;
/// The longest time for which a `Retry-After` header can pause our requests.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// How many characters of Stripe's error message are logged.
const REASON_MAX: usize = 200;
/// The version of Stripe's API that our structs match. Each request names it, or Stripe would use
/// the account's default version.
const API_VERSION: &str = "2024-06-20";
/// Each error of the service has one of these types (<https://docs.stripe.com/api/errors>).
const ERROR_TYPES: [&str; 4] =
    ["api_error", "card_error", "idempotency_error", "invalid_request_error"];
/// Number of objects in a page, the most that Stripe allows.
const PAGE_SIZE: &str = "100";
/// The parameters that belong to one payment, and the beginnings of the error codes about them
/// (<https://docs.stripe.com/error-codes>). Any other error would hit each payment.
const OWN_PARAMETERS: [&str; 6] =
    ["amount", "charge", "customer", "payment_intent", "payment_method", "return_url"];
const OWN_CODES: [&str; 9] = [
    "amount_too_",
    "charge_",
    "customer_",
    "invalid_charge_amount",
    "payment_intent_",
    "payment_method_",
    "refund_disputed_payment",
    "resource_missing",
    "setup_intent_",
];
/// These codes begin like those, but mean that the account has not enabled something.
const ACCOUNT_CODES: [&str; 2] = ["charge_exceeds_source_limit", "payment_method_unactivated"];
/// The statuses of a dispute whose amount is in the merchant's account: they have won, or it is
/// only an inquiry (<https://docs.stripe.com/api/disputes/object>). Any other status counts, also
/// one that is newer than this list.
const UNWITHDRAWN_STATUSES: [&str; 5] =
    ["won", "prevented", "warning_needs_response", "warning_under_review", "warning_closed"];
/// Stripe counts these currencies in hundredths, although they no longer have a minor unit.
const CURRENCIES_IN_HUNDREDTHS: [&str; 2] = ["ISK", "UGX"];

/// A client for Stripe, or for a service with the same API.
#[derive(Debug, Clone)]
pub(super) struct Stripe {
    pub(super) settings: Settings,
    client: Client,
    caller: ServiceClient,
}

/// Why a request failed.
struct StripeError {
    error: ProviderError,
    /// The HTTP status, if Stripe itself has definitely refused the request.
    status: Option<StatusCode>,
    /// The payment intent in the response.
    intent: Option<Box<IntentBody>>,
    /// True if an earlier request had the same idempotency key and other parameters.
    key_reused: bool,
    /// True if an object that the request names does not exist.
    is_missing: bool,
}

impl From<ProviderError> for StripeError {
    fn from(error: ProviderError) -> Self {
        Self { error, status: None, intent: None, key_reused: false, is_missing: false }
    }
}

impl From<StripeError> for ProviderError {
    fn from(error: StripeError) -> Self {
        error.error
    }
}

#[derive(Deserialize)]
struct IntentBody {
    id: String,
    status: String,
    amount: u64,
    currency: Option<String>,
    client_secret: Option<String>,
    next_action: Option<NextActionBody>,
    last_payment_error: Option<ErrorBody>,
    #[serde(default)]
    metadata: Metadata,
}

#[derive(Deserialize)]
struct NextActionBody {
    redirect_to_url: Option<RedirectBody>,
}

#[derive(Deserialize)]
struct RedirectBody {
    url: Option<String>,
}

#[derive(Default, Deserialize)]
struct ErrorBody {
    #[serde(rename = "type")]
    kind: Option<String>,
    code: Option<String>,
    payment_intent: Option<Box<IntentBody>>,
}

#[derive(Default, Deserialize)]
struct ErrorResponse {
    error: ErrorBody,
}

/// The ids that we attach to Stripe's objects.
#[derive(Default, Deserialize)]
struct Metadata {
    payment: Option<String>,
    refund: Option<String>,
    rider: Option<String>,
}

#[derive(Deserialize)]
struct CustomerBody {
    id: String,
}

#[derive(Deserialize)]
struct SetupBody {
    id: String,
    status: String,
    customer: Option<String>,
    client_secret: String,
    #[serde(default)]
    metadata: Metadata,
}

/// A session of Stripe Checkout (<https://docs.stripe.com/api/checkout/sessions/object>).
#[derive(Deserialize)]
struct SessionBody {
    id: String,
    /// `None` once the session has ended.
    url: Option<String>,
    setup_intent: Option<String>,
}

/// A setup intent whose `payment_method` is a whole object instead of an id, as requested with
/// `expand[]`.
#[derive(Deserialize)]
struct ExpandedSetupBody {
    payment_method: MethodBody,
}

#[derive(Deserialize)]
struct MethodBody {
    id: String,
    card: CardBody,
}

#[derive(Deserialize)]
struct CardBody {
    brand: String,
    last4: String,
}

/// A movement of money: a charge, a refund or a dispute.
#[derive(Deserialize)]
struct MovementBody {
    id: String,
    status: Option<String>,
    amount: u64,
    currency: String,
    payment_intent: Option<ExpandableIntent>,
    #[serde(default)]
    metadata: Metadata,
}

impl MovementBody {
    fn is_any_of(&self, statuses: &[&str]) -> bool {
        self.status.as_deref().is_some_and(|status| statuses.contains(&status))
    }

    fn has_succeeded(&self) -> bool {
        self.is_any_of(&["succeeded"])
    }

    fn is_withdrawn(&self) -> bool {
        !self.is_any_of(&UNWITHDRAWN_STATUSES)
    }
}

/// The payment intent of a charge, refund or dispute. Stripe sends its id, or the whole object if
/// we ask with `expand[]`.
#[derive(Deserialize)]
#[serde(untagged)]
enum ExpandableIntent {
    Id(String),
    Object {
        id: String,
        #[serde(default)]
        metadata: Metadata,
    },
}

#[derive(Deserialize)]
struct ListBody<T> {
    data: Vec<T>,
    has_more: bool,
}

fn unreadable() -> ProviderError {
    ProviderError::Lost("its response is not readable".to_owned())
}

/// Returns true if a response is an error from Stripe itself, and not from a proxy.
fn is_stripe_error(response: &Response) -> bool {
    response.json["error"]["type"].as_str().is_some_and(|kind| ERROR_TYPES.contains(&kind))
}

/// Returns true if a refusal is about one payment, and not about the merchant's account.
fn is_about_payment(response: &Response) -> bool {
    let text = |name: &str| response.json["error"][name].as_str().unwrap_or_default();
    let code = text("code");
    let is_own = matches!(response.status, 402 | 404)
        || matches!(text("type"), "card_error" | "idempotency_error")
        || OWN_PARAMETERS.contains(&text("param"))
        || OWN_CODES.iter().any(|own| code.starts_with(own));
    is_own && !ACCOUNT_CODES.contains(&code)
}

/// Classifies a response, which may come from Stripe or from a proxy.
///
/// # Errors
/// Fails for any response but a success, as the table in the module's documentation describes.
pub fn classify(response: &Response) -> Result<(), ProviderError> {
    let error = &response.json["error"];
    let reason = error["message"].as_str().or(error["code"].as_str()).unwrap_or_default();
    let reason: String = reason.chars().take(REASON_MAX).collect();
    let why = format!("status {}: {reason}", response.status);
    Err(match (response.verdict(is_stripe_error), response.status) {
        (ResponseClass::Success, _) => return Ok(()),
        (ResponseClass::NotExecuted, _) => ProviderError::Limited(why),
        (ResponseClass::Refused | ResponseClass::Unknown, 401 | 403) => {
            ProviderError::Unavailable(why)
        }
        (ResponseClass::Refused, _) if error["code"] == "amount_too_small" => {
            ProviderError::TooSmall
        }
        (ResponseClass::Refused, _) if is_about_payment(response) => ProviderError::Refused(why),
        (ResponseClass::Refused, _) => ProviderError::Failed(why),
        (ResponseClass::Unknown, 500..) if is_stripe_error(response) => ProviderError::Failed(why),
        (ResponseClass::Unknown, _) => ProviderError::Lost(why),
    })
}

/// Validates an id from Stripe before it becomes a part of records and URLs.
fn validate_id(text: String) -> Result<String, ProviderError> {
    if is_reference(&text) { Ok(text) } else { Err(unreadable()) }
}

/// Converts an amount to the unit in which Stripe counts it.
fn to_stripe(minor: u64, currency: &str) -> u64 {
    if CURRENCIES_IN_HUNDREDTHS.contains(&currency) { minor.saturating_mul(100) } else { minor }
}

fn from_stripe(amount: u64, currency: &str) -> u64 {
    if CURRENCIES_IN_HUNDREDTHS.contains(&currency) { amount / 100 } else { amount }
}

/// Parses a URL to which the payer's browser will be sent. `None` unless it is `http` or `https`.
fn page_url(settings: &Settings, url: &str) -> Option<String> {
    // The Stripe emulator returns only a path, so resolve it against the base URL.
    let url = settings.url.join(url).ok()?;
    matches!(url.scheme(), "http" | "https").then(|| url.into())
}

/// Converts Stripe's payment intent to our [`Intent`].
fn parse_intent(settings: &Settings, body: IntentBody) -> Result<Intent, ProviderError> {
    let minor = body.currency.map(|it| from_stripe(body.amount, &it.to_ascii_uppercase()));
    let IntentBody { id, status, client_secret, next_action, last_payment_error, .. } = body;
    let state = match status.as_str() {
        "requires_confirmation" => IntentState::Ready,
        "requires_payment_method" => IntentState::Declined(decline_reason(last_payment_error)),
        "requires_action" => IntentState::Authenticating(Challenge {
            client_secret: client_secret.ok_or_else(unreadable)?,
            redirect_url: next_action.and_then(|it| page_url(settings, &it.redirect_to_url?.url?)),
        }),
        "processing" => IntentState::Processing,
        "succeeded" => IntentState::Succeeded,
        "canceled" => IntentState::Cancelled,
        _ => return Err(unreadable()),
    };
    Ok(Intent { reference: validate_id(id)?, state, minor })
}

fn decline_reason(error: Option<ErrorBody>) -> Failure {
    match error.and_then(|error| error.code).as_deref() {
        Some("authentication_required" | "payment_intent_authentication_failure") => {
            Failure::AuthenticationRequired
        }
        Some(_) | None => Failure::CardDeclined,
    }
}

fn refund_state(status: Option<&str>) -> RefundState {
    match status {
        Some("succeeded") => RefundState::Refunded,
        Some("failed" | "canceled") => RefundState::Refused,
        Some(_) | None => RefundState::Processing,
    }
}

/// Returns true if Stripe refuses changes to a payment intent in this state.
const fn is_immutable(state: &IntentState) -> bool {
    matches!(state, IntentState::Succeeded | IntentState::Processing | IntentState::Cancelled)
}

impl Stripe {
    /// Creates the client of a service.
    pub(super) fn new(settings: Settings) -> reqwest::Result<Self> {
        let client = http_client::builder(&settings.url, RESPONSE_TIMEOUT).build()?;
        Ok(Self { settings, client, caller: ServiceClient::new(RESPONSE_MAX, RETRY_AFTER_MAX) })
    }

    fn url(&self, path: &UrlPath) -> String {
        format!("{}/v1/{path}", self.settings.url.as_str().trim_end_matches('/'))
    }

    fn get(&self, path: impl Into<UrlPath>, query: &[(&str, String)]) -> RequestBuilder {
        self.client.get(self.url(&path.into())).query(query)
    }

    fn post(&self, path: impl Into<UrlPath>, form: &[(&str, String)]) -> RequestBuilder {
        self.client.post(self.url(&path.into())).form(form)
    }

    /// Sends a request and reads its response.
    async fn send<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, StripeError> {
        if self.settings.closed {
            let error = ProviderError::Refused("the account is closed".to_owned());
            return Err(StripeError { status: Some(StatusCode::NOT_FOUND), ..error.into() });
        }
        let request = request.header("Stripe-Version", API_VERSION);
        let response = self.caller.call(request.bearer_auth(&self.settings.api_key.0)).await;
        let response = response.map_err(|error| match error {
            NoResponse::Paused => ProviderError::Limited(error.to_string()),
            NoResponse::NotSent(why) => ProviderError::Unavailable(why),
            NoResponse::Lost(why) => ProviderError::Lost(why),
        })?;
        let Err(error) = classify(&response) else {
            return Ok(T::deserialize(&response.json).map_err(|_| unreadable())?);
        };
        let ErrorResponse { error: body } =
            ErrorResponse::deserialize(&response.json).unwrap_or_default();
        let is_refused = response.verdict(is_stripe_error) == ResponseClass::Refused;
        let status = StatusCode::from_u16(response.status).ok().filter(|_| is_refused);
        let key_reused = body.kind.as_deref() == Some("idempotency_error");
        let is_missing = body.code.as_deref() == Some("resource_missing");
        Err(StripeError { error, status, intent: body.payment_intent, key_reused, is_missing })
    }

    /// Sends a request that changes a payment intent, and returns the intent. Stripe's error may
    /// include the intent too. If the intent's state explains the error (for example, it has
    /// already succeeded), the intent is returned as a success.
    async fn update_intent(
        &self,
        request: RequestBuilder,
        explains_error: impl Fn(&IntentState) -> bool,
    ) -> Result<Intent, StripeError> {
        match self.send(request).await {
            Ok(body) => Ok(parse_intent(&self.settings, body)?),
            Err(StripeError { intent: Some(body), error, status, key_reused, is_missing }) => {
                let intent = parse_intent(&self.settings, *body)?;
                let refused = StripeError { error, status, intent: None, key_reused, is_missing };
                if explains_error(&intent.state) { Ok(intent) } else { Err(refused) }
            }
            Err(error) => Err(error),
        }
    }

    pub(super) async fn create(&self, new: &NewIntent) -> Result<Intent, ProviderError> {
        let currency = new.currency.to_string();
        let form = [
            ("amount", to_stripe(new.minor, &currency).to_string()),
            ("currency", currency.to_ascii_lowercase()),
            ("customer", new.card.customer.clone()),
            ("payment_method", new.card.method.clone()),
            ("payment_method_types[]", "card".to_owned()),
            ("metadata[payment]", new.payment.to_string()),
        ];
        let request = self.post("payment_intents", &form).header("Idempotency-Key", &new.key);
        match self.send(request).await {
            Ok(body) => parse_intent(&self.settings, body),
            // Stripe has seen this key with other parameters, because another region has already
            // billed the trip with a different amount. Return that region's intent, since a second
            // one could charge the rider again. The caller cancels it if it is unpaid.
            Err(StripeError { key_reused: true, error, .. }) => self.find(new).await?.ok_or(error),
            Err(error) => Err(error.into()),
        }
    }

    /// Searches the customer's last 100 payment intents for the newest one that belongs to
    /// `new.payment`.
    pub(super) async fn find(&self, new: &NewIntent) -> Result<Option<Intent>, ProviderError> {
        let query = [("customer", new.card.customer.clone()), ("limit", PAGE_SIZE.to_owned())];
        let all: ListBody<IntentBody> = self.send(self.get("payment_intents", &query)).await?;
        let name = Some(new.payment.to_string());
        let found = all.data.into_iter().find(|intent| intent.metadata.payment == name);
        if let Some(IntentBody { amount, .. }) = &found {
            tracing::warn!(
                payment = %new.payment,
                stripe_amount = amount,
                "Stripe already has this payment (region failover or restore)"
            );
        }
        found.map(|body| parse_intent(&self.settings, body)).transpose()
    }

    pub(super) async fn set_card(&self, id: &str, card: &Card) -> Result<Intent, ProviderError> {
        let form = [("payment_method", card.method.clone())];
        let request = self.post(url_path!("payment_intents/{}", id), &form);
        Ok(self.update_intent(request, is_immutable).await?)
    }

    pub(super) async fn confirm(&self, id: &str, payer: Payer) -> Result<Intent, ProviderError> {
        let form = match payer {
            Payer::Present { return_url } => return_url.map(|url| ("return_url", url)),
            Payer::Absent => self.settings.off_session.then(|| ("off_session", "true".to_owned())),
        };
        let request = self.post(url_path!("payment_intents/{}/confirm", id), form.as_slice());
        match self.update_intent(request, |state| *state != IntentState::Ready).await {
            Ok(intent) => Ok(intent),
            // The card was declined. Some Stripe-compatible services omit the intent from that
            // error, so fetch it.
            Err(StripeError { status: Some(StatusCode::PAYMENT_REQUIRED), .. }) => {
                self.look_up(id).await
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn look_up(&self, id: &str) -> Result<Intent, ProviderError> {
        if self.settings.closed {
            return Ok(Intent {
                reference: id.to_owned(),
                state: IntentState::Cancelled,
                minor: None,
            });
        }
        let body = self.send(self.get(url_path!("payment_intents/{}", id), &[])).await?;
        parse_intent(&self.settings, body)
    }

    pub(super) async fn cancel(&self, id: &str) -> Result<Intent, ProviderError> {
        let request = self.post(url_path!("payment_intents/{}/cancel", id), &[]);
        match self.update_intent(request, is_immutable).await {
            Ok(intent) => Ok(intent),
            // Treat an intent that Stripe does not know as cancelled, since it cannot be charged.
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => {
                Ok(Intent { reference: id.to_owned(), state: IntentState::Cancelled, minor: None })
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn refund(&self, new: &NewRefund) -> Result<RefundState, ProviderError> {
        let form = [
            ("payment_intent", new.intent.intent.clone()),
            ("amount", to_stripe(new.minor, &new.currency.to_string()).to_string()),
            ("metadata[payment]", new.payment.to_string()),
            ("metadata[refund]", new.number.to_string()),
        ];
        let request = self.post("refunds", &form).header("Idempotency-Key", &new.key);
        let refund: MovementBody = self.send(request).await?;
        Ok(refund_state(refund.status.as_deref()))
    }

    pub(super) async fn look_up_refund(
        &self,
        id: &str,
        payment: PaymentId,
        number: u16,
    ) -> Result<Option<RefundState>, ProviderError> {
        let query = [("payment_intent", id.to_owned()), ("limit", PAGE_SIZE.to_owned())];
        // One page is enough: Stripe lists the newest refunds first, and we are looking for a
        // recent refund.
        let refunds: ListBody<MovementBody> = self.send(self.get("refunds", &query)).await?;
        let names = (Some(payment.to_string()), Some(number.to_string()));
        let own = refunds.data.into_iter().find(|refund| {
            let Metadata { payment, refund, .. } = &refund.metadata;
            (payment, refund) == (&names.0, &names.1)
        });
        Ok(own.map(|refund| refund_state(refund.status.as_deref())))
    }

    pub(super) async fn returned(&self, id: &str) -> Result<Returned, ProviderError> {
        let refunded_minor = self.sum("refunds", id, MovementBody::has_succeeded).await?;
        let disputed_minor = match self.sum("disputes", id, MovementBody::is_withdrawn).await {
            // Some Stripe-compatible services have no endpoint for disputes, so count none.
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => 0,
            sum => sum?,
        };
        Ok(Returned { refunded_minor, disputed_minor })
    }

    /// Sums a payment intent's refunds or disputes, as `list` selects.
    async fn sum(
        &self,
        list: &'static str,
        id: &str,
        counts: fn(&MovementBody) -> bool,
    ) -> Result<u64, StripeError> {
        let query = [("payment_intent", id.to_owned()), ("limit", PAGE_SIZE.to_owned())];
        let all: ListBody<MovementBody> = self.send(self.get(list, &query)).await?;
        if all.has_more {
            return Err(
                ProviderError::Refused(format!("it has more than {PAGE_SIZE} {list}")).into()
            );
        }
        let counted = all.data.into_iter().filter(counts);
        Ok(counted.map(|movement| statement_line(movement).minor).fold(0, u64::saturating_add))
    }

    pub(super) async fn payment_of(&self, id: &str) -> Result<Option<PaymentId>, ProviderError> {
        match self.send::<IntentBody>(self.get(url_path!("payment_intents/{}", id), &[])).await {
            Ok(intent) => Ok(intent.metadata.payment.and_then(|payment| payment.parse().ok())),
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the payment intent of the object that a thin event names by its type and id.
    pub(super) async fn intent_of(
        &self,
        kind: &str,
        id: &str,
    ) -> Result<Option<String>, ProviderError> {
        let path = match kind {
            "payment_intent" => return Ok(Some(id.to_owned())),
            "charge" => url_path!("charges/{}", id),
            "refund" => url_path!("refunds/{}", id),
            "dispute" => url_path!("disputes/{}", id),
            _ => return Ok(None),
        };
        match self.send::<MovementBody>(self.get(path, &[])).await {
            Ok(movement) => Ok(Some(statement_line(movement).intent).filter(|it| is_reference(it))),
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Posts a form with the rider's Stripe customer id. Creates a Stripe customer if the id is
    /// missing or unknown to Stripe, as after the change from test keys to live keys.
    async fn post_for_customer<T: DeserializeOwned>(
        &self,
        path: &'static str,
        rider: RiderId,
        known: Option<String>,
        form: &[(&str, String)],
    ) -> Result<T, ProviderError> {
        let post =
            |customer| self.send(self.post(path, &[&[("customer", customer)], form].concat()));
        if let Some(customer) = known {
            match post(customer).await {
                Err(StripeError { is_missing: true, .. }) => {}
                response => return Ok(response?),
            }
        }
        // Send no idempotency key: after a 500, Stripe would replay that error for the same key for
        // a day. A retry may thus create a duplicate customer, which is harmless.
        let request = self.post("customers", &[("metadata[rider]", rider.to_string())]);
        let new: CustomerBody = self.send(request).await?;
        Ok(post(validate_id(new.id)?).await?)
    }

    /// Creates a Stripe Checkout page on which the rider can save a card. The browser
    /// comes back to `return_url`, also if the rider gives up.
    pub(super) async fn start_checkout(
        &self,
        rider: RiderId,
        customer: Option<String>,
        return_url: String,
    ) -> Result<Checkout, ProviderError> {
        let form = [
            ("mode", "setup".to_owned()),
            ("payment_method_types[]", "card".to_owned()),
            ("setup_intent_data[metadata][rider]", rider.to_string()),
            ("success_url", return_url.clone()),
            ("cancel_url", return_url),
        ];
        let session: SessionBody =
            self.post_for_customer("checkout/sessions", rider, customer, &form).await?;
        let url =
            session.url.and_then(|url| page_url(&self.settings, &url)).ok_or_else(unreadable)?;
        Ok(Checkout { reference: validate_id(session.id)?, url })
    }

    /// Resolves `reference`, which names a setup intent or a Checkout session, to the setup
    /// intent's id. `None` if the reference is invalid, or leads to no setup intent.
    async fn setup_intent(&self, reference: &str) -> Result<Option<String>, ProviderError> {
        if !is_reference(reference) {
            return Ok(None);
        }
        if !reference.starts_with("cs_") {
            return Ok(Some(reference.to_owned()));
        }
        let request = self.get(url_path!("checkout/sessions/{}", reference), &[]);
        match self.send::<SessionBody>(request).await {
            Ok(session) => Ok(session.setup_intent.filter(|id| is_reference(id))),
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Creates a setup intent, with which an app saves a card through Stripe's SDK.
    pub(super) async fn start_setup(
        &self,
        rider: RiderId,
        customer: Option<String>,
    ) -> Result<Setup, ProviderError> {
        let form = [
            ("usage", "off_session".to_owned()),
            ("payment_method_types[]", "card".to_owned()),
            ("metadata[rider]", rider.to_string()),
        ];
        let setup: SetupBody =
            self.post_for_customer("setup_intents", rider, customer, &form).await?;
        Ok(Setup {
            reference: validate_id(setup.id)?,
            client_secret: setup.client_secret,
            publishable_key: self.settings.publishable_key.clone(),
        })
    }

    /// Returns the card that a setup intent has saved. `None` if the setup has not succeeded, or
    /// belongs to another rider.
    pub(super) async fn finish_setup(
        &self,
        rider: RiderId,
        setup: &str,
    ) -> Result<Option<Card>, ProviderError> {
        let Some(setup) = self.setup_intent(setup).await? else { return Ok(None) };
        let query = [("expand[]", "payment_method".to_owned())];
        let request = self.get(url_path!("setup_intents/{}", setup), &query);
        let body: serde_json::Value = match self.send(request).await {
            Ok(body) => body,
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let known = SetupBody::deserialize(&body).map_err(|_| unreadable())?;
        let is_own_setup = known.metadata.rider == Some(rider.to_string());
        if !is_own_setup || known.status != "succeeded" {
            return Ok(None);
        }
        let ExpandedSetupBody { payment_method } =
            ExpandedSetupBody::deserialize(&body).map_err(|_| unreadable())?;
        Ok(Some(Card {
            provider: self.settings.name.clone(),
            customer: validate_id(known.customer.ok_or_else(unreadable)?)?,
            method: validate_id(payment_method.id)?,
            brand: payment_method.card.brand,
            last4: payment_method.card.last4,
        }))
    }

    pub(super) async fn find_card(
        &self,
        customer: String,
        method: &str,
    ) -> Result<Option<Card>, ProviderError> {
        let request = self.get(url_path!("payment_methods/{}", method), &[]);
        let body: serde_json::Value = match self.send(request).await {
            Ok(body) => body,
            Err(StripeError { status: Some(StatusCode::NOT_FOUND), .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        if body["customer"] != *customer || body["card"].is_null() {
            return Ok(None);
        }
        let MethodBody { id, card } = MethodBody::deserialize(&body).map_err(|_| unreadable())?;
        Ok(Some(Card {
            provider: self.settings.name.clone(),
            customer: validate_id(customer)?,
            method: validate_id(id)?,
            brand: card.brand,
            last4: card.last4,
        }))
    }

    pub(super) async fn statement(
        &self,
        wanted: &StatementQuery,
    ) -> Result<StatementPage, ProviderError> {
        let mut query = vec![
            ("created[gte]", seconds(wanted.from).to_string()),
            ("created[lt]", seconds(wanted.to).to_string()),
            ("limit", PAGE_SIZE.to_owned()),
        ];
        query.extend(wanted.after.iter().map(|after| ("starting_after", after.clone())));
        query.push(("expand[]", "data.payment_intent".to_owned()));
        // List charges rather than payment intents. Stripe filters by creation time, and an intent
        // can be days older than its charge.
        let (list, counts): (_, fn(&MovementBody) -> bool) = match wanted.of {
            StatementKind::Charges => ("charges", MovementBody::has_succeeded),
            StatementKind::Refunds => ("refunds", MovementBody::has_succeeded),
            StatementKind::FailedRefunds => ("refunds", |it| it.is_any_of(&["failed", "canceled"])),
            StatementKind::Disputes => {
                ("disputes", |it| it.is_withdrawn() || it.is_any_of(&["won"]))
            }
        };
        let page: ListBody<MovementBody> = self.send(self.get(list, &query)).await?;
        let next = page.data.last().filter(|_| page.has_more).map(|last| last.id.clone());
        let lines = page.data.into_iter().filter(counts).map(statement_line).collect();
        Ok(StatementPage { lines, next })
    }
}

fn statement_line(movement: MovementBody) -> StatementLine {
    let MovementBody { amount, currency, payment_intent, metadata, .. } = movement;
    let (intent, charged) = match payment_intent {
        Some(ExpandableIntent::Object { id, metadata }) => (id, metadata),
        Some(ExpandableIntent::Id(id)) => (id, Metadata::default()),
        None => Default::default(),
    };
    // A refund made in Stripe's dashboard lacks our metadata, so take the payment id from its
    // payment intent.
    let named = if metadata.payment.is_some() { metadata } else { charged };
    let payment = named.payment.and_then(|payment| payment.parse().ok());
    let currency = currency.to_ascii_uppercase();
    StatementLine { payment, intent, minor: from_stripe(amount, &currency), currency }
}

#[cfg(test)]
mod tests;
