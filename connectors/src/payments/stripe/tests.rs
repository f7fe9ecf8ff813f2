use super::*;
use crate::secret::Secret;
use axum::extract::Request;
use domain::payments::provider::IntentRef;
use parking_lot::Mutex;
use proto::{Slot, TripId, WallMs};
use reqwest::Url;
use samples::card;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;

/// A service that gives the responses of a test, and notes the requests.
struct Service {
    stripe: Stripe,
    responses: Arc<Mutex<VecDeque<(u16, Value)>>>,
    received: Arc<Mutex<Vec<String>>>,
}

/// Returns the parameters of a form in readable letters.
fn readable(form: &str) -> String {
    let url = Url::parse(&format!("http://form/?{form}")).unwrap();
    url.query_pairs().map(|(name, value)| format!(" {name}={value}")).collect()
}

impl Service {
    async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let settings = Settings {
            tenant: None,
            name: "stripe".to_owned(),
            url: format!("http://{}", listener.local_addr().unwrap()).parse().unwrap(),
            api_key: Secret::new("sk_test_1"),
            publishable_key: "pk_test_1".to_owned(),
            webhook_secrets: Vec::new(),
            off_session: true,
            closed: false,
        };
        let responses: Arc<Mutex<VecDeque<(u16, Value)>>> = Arc::default();
        let received: Arc<Mutex<Vec<String>>> = Arc::default();
        let next = Arc::clone(&responses);
        let noted = Arc::clone(&received);
        let respond = async move |request: Request| {
            let (parts, body) = request.into_parts();
            let body = axum::body::to_bytes(body, 1 << 16).await.unwrap();
            let header = |name: &str| parts.headers.get(name).map(|it| it.to_str().unwrap());
            assert_eq!(header("authorization"), Some("Bearer sk_test_1"));
            assert_eq!(header("stripe-version"), Some(API_VERSION));
            let form = [parts.uri.query().unwrap_or_default(), str::from_utf8(&body).unwrap()];
            let key = header("idempotency-key").map(|key| format!(" key={key}"));
            let method = &parts.method;
            let path = parts.uri.path();
            let form: String = form.map(readable).concat();
            let line = format!("{method} {path}{}{form}", key.unwrap_or_default());
            noted.lock().push(line);
            let (status, response) = next.lock().pop_front().unwrap();
            (StatusCode::from_u16(status).unwrap(), response.to_string())
        };
        let router = axum::Router::new().fallback(respond);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { stripe: Stripe::new(settings).unwrap(), responses, received }
    }

    /// Sets the next responses.
    fn responds_with(&self, responses: impl IntoIterator<Item = (u16, Value)>) {
        self.responses.lock().extend(responses);
    }

    /// Returns the requests since the last call. All responses must have been used.
    fn received(&self) -> Vec<String> {
        assert_eq!(self.responses.lock().len(), 0, "some responses were not requested");
        std::mem::take(&mut *self.received.lock())
    }
}

fn intent_in(status: &str) -> Value {
    json!({
        "id": "pi_1", "object": "payment_intent", "status": status, "amount": 1186,
        "currency": "eur", "client_secret": "pi_1_secret_2", "last_payment_error": null,
        "metadata": {},
    })
}

fn declined(code: &str) -> Value {
    let mut intent = intent_in("requires_payment_method");
    intent["last_payment_error"] = json!({ "type": "card_error", "code": code });
    json!({ "error": { "type": "card_error", "code": code, "payment_intent": intent } })
}

fn not_found() -> (u16, Value) {
    (404, json!({ "error": { "type": "invalid_request_error", "code": "resource_missing" } }))
}

fn payment() -> PaymentId {
    PaymentId::of(TripId::generate(Slot(1), WallMs(1), 7))
}

fn new_intent(currency: &str) -> NewIntent {
    NewIntent {
        payment: payment(),
        key: "a-1".to_owned(),
        minor: 1_186,
        currency: currency.parse().unwrap(),
        card: card(),
    }
}

#[tokio::test]
async fn an_intent_is_created_with_a_key_and_confirmed() {
    let service = Service::start().await;
    service
        .responds_with([(200, intent_in("requires_confirmation")), (200, intent_in("succeeded"))]);
    let created = service.stripe.create(&new_intent("EUR")).await.unwrap();
    assert_eq!((created.reference.as_str(), created.state), ("pi_1", IntentState::Ready));
    let charged = service.stripe.confirm("pi_1", Payer::Absent).await.unwrap();
    assert_eq!(charged.state, IntentState::Succeeded);
    let create = format!(
        "POST /v1/payment_intents key=a-1 amount=1186 currency=eur customer=cus_1 \
         payment_method=pm_1 payment_method_types[]=card metadata[payment]={}",
        payment()
    );
    assert_eq!(
        service.received(),
        [create, "POST /v1/payment_intents/pi_1/confirm off_session=true".to_owned()]
    );
}

#[tokio::test]
async fn a_payer_with_a_return_url_gets_the_banks_page_if_that_is_a_web_page() {
    let service = Service::start().await;
    for (url, is_passed_on) in [("https://bank.example/3ds", true), ("javascript:pay()", false)] {
        let mut waiting = intent_in("requires_action");
        waiting["next_action"] = json!({ "redirect_to_url": { "url": url } });
        service.responds_with([(200, waiting)]);
        let payer = Payer::Present { return_url: Some("https://taxi.example/".to_owned()) };
        let intent = service.stripe.confirm("pi_1", payer).await.unwrap();
        let redirect_url = is_passed_on.then(|| url.to_owned());
        let challenge = Challenge { client_secret: "pi_1_secret_2".to_owned(), redirect_url };
        assert_eq!(intent.state, IntentState::Authenticating(challenge));
        let confirm = "POST /v1/payment_intents/pi_1/confirm return_url=https://taxi.example/";
        assert_eq!(service.received(), [confirm]);
    }
}

#[tokio::test]
async fn a_payment_that_another_region_has_charged_is_not_charged_again() {
    let service = Service::start().await;
    let reused = || (400, json!({ "error": { "type": "idempotency_error", "message": "no" } }));
    let mut charged = intent_in("succeeded");
    charged["metadata"]["payment"] = payment().to_string().into();
    let list = |data: Vec<Value>| (200, json!({ "has_more": false, "data": data }));
    let other = intent_in("requires_confirmation");
    service.responds_with([reused(), list(vec![other, charged]), reused(), list(Vec::new())]);
    let found = service.stripe.create(&new_intent("EUR")).await.unwrap();
    assert_eq!((found.reference.as_str(), found.state), ("pi_1", IntentState::Succeeded));
    let refused = ProviderError::Refused("status 400: no".to_owned());
    assert_eq!(service.stripe.create(&new_intent("EUR")).await, Err(refused));
    assert_eq!(service.received()[1], "GET /v1/payment_intents customer=cus_1 limit=100");
}

#[tokio::test]
async fn the_state_of_an_intent_is_known_after_a_refusal() {
    let service = Service::start().await;
    let stripe = &service.stripe;
    let refused = |status| {
        let error = json!({ "type": "invalid_request_error", "code": "payment_intent_unexpected_state", "message": "no" });
        let mut body = json!({ "error": error });
        body["error"]["payment_intent"] = intent_in(status);
        (400, body)
    };
    service.responds_with([
        (402, declined("card_declined")),
        (402, declined("authentication_required")),
        (402, json!({ "error": { "type": "card_error", "code": "card_declined" } })),
        (200, intent_in("requires_payment_method")),
        refused("succeeded"),
        refused("requires_confirmation"),
        (200, intent_in("requires_action")),
    ]);
    let mut states = Vec::new();
    for payer in std::iter::repeat_n(Payer::Absent, 5).chain([Payer::Present { return_url: None }])
    {
        states.push(stripe.confirm("pi_1", payer).await.map(|intent| intent.state));
    }
    let client_secret = "pi_1_secret_2".to_owned();
    assert_eq!(
        states,
        [
            Ok(IntentState::Declined(Failure::CardDeclined)),
            Ok(IntentState::Declined(Failure::AuthenticationRequired)),
            Ok(IntentState::Declined(Failure::CardDeclined)),
            Ok(IntentState::Succeeded),
            Err(ProviderError::Refused("status 400: no".to_owned())),
            Ok(IntentState::Authenticating(Challenge { client_secret, redirect_url: None })),
        ]
    );
    assert_eq!(service.received()[6], "POST /v1/payment_intents/pi_1/confirm");

    service.responds_with([refused("succeeded"), not_found(), refused("requires_action")]);
    assert_eq!(stripe.cancel("pi_1").await.unwrap().state, IntentState::Succeeded);
    assert_eq!(stripe.cancel("pi_1").await.unwrap().state, IntentState::Cancelled);
    assert!(matches!(stripe.set_card("pi_1", &card()).await, Err(ProviderError::Refused(_))));
}

#[tokio::test]
async fn an_error_says_whether_the_request_can_take_effect() {
    let service = Service::start().await;
    let error = json!({ "error": { "type": "invalid_request_error", "param": "amount", "message": "why" } });
    let why = |status: u16| format!("status {status}: why");
    for (status, expected) in [
        (400, ProviderError::Refused(why(400))),
        (401, ProviderError::Unavailable(why(401))),
        (408, ProviderError::Lost(why(408))),
        (409, ProviderError::Lost(why(409))),
        (429, ProviderError::Limited(why(429))),
        (500, ProviderError::Failed(why(500))),
        (200, unreadable()),
    ] {
        service.responds_with([(status, error.clone())]);
        assert_eq!(service.stripe.look_up("pi_1").await, Err(expected));
    }
    // The port of a listener that is closed again.
    let closed = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let url = format!("http://{closed}").parse().unwrap();
    let nobody = Stripe::new(Settings { url, ..service.stripe.settings.clone() }).unwrap();
    assert!(matches!(nobody.look_up("pi_1").await, Err(ProviderError::Unavailable(_))));
}

#[tokio::test]
async fn an_error_of_the_account_fails_no_payment() {
    let service = Service::start().await;
    for (code, is_final) in [
        (Value::Null, false),
        (json!("account_invalid"), false),
        (json!("testmode_charges_only"), false),
        (json!("payment_method_unactivated"), false),
        (json!("amount_too_large"), true),
        (json!("resource_missing"), true),
    ] {
        let error =
            json!({ "type": "invalid_request_error", "code": code, "message": "No charges now" });
        service.responds_with([(400, json!({ "error": error }))]);
        let error = service.stripe.create(&new_intent("EUR")).await.unwrap_err();
        assert_eq!(matches!(error, ProviderError::Refused(_)), is_final, "{code}: {error:?}");
    }
}

#[tokio::test]
async fn a_dispute_counts_unless_it_is_won_or_only_an_inquiry() {
    let service = Service::start().await;
    let list = |data: Value| (200, json!({ "has_more": false, "data": data }));
    for (status, minor) in [("lost", 642), ("in_appeal", 642), ("won", 0), ("warning_closed", 0)] {
        let dispute = json!({ "id": "dp_1", "status": status, "amount": 642, "currency": "eur", "payment_intent": "pi_1" });
        service.responds_with([list(json!([])), list(json!([dispute]))]);
        assert_eq!(
            service.stripe.returned("pi_1").await.unwrap().disputed_minor,
            minor,
            "{status}"
        );
    }
}

#[tokio::test]
async fn the_object_of_a_thin_event_leads_to_its_intent() {
    let service = Service::start().await;
    let refund = json!({ "id": "re_1", "status": "failed", "amount": 1, "currency": "eur", "payment_intent": "pi_1" });
    service.responds_with([(200, refund)]);
    for (kind, id, intent) in [
        ("refund", "re_1", Some("pi_1")),
        ("payment_intent", "pi_2", Some("pi_2")),
        ("payout", "po_1", None),
    ] {
        assert_eq!(service.stripe.intent_of(kind, id).await.unwrap().as_deref(), intent);
    }
    assert_eq!(service.received(), ["GET /v1/refunds/re_1"]);
}

#[tokio::test]
async fn a_refusal_of_a_proxy_decides_nothing() {
    let service = Service::start().await;
    let stripe = &service.stripe;
    let pages = [json!("<html>"), json!({}), json!({ "error": { "message": "no route" } })];
    for response in
        [400, 402, 404, 408, 413].into_iter().flat_map(|it| pages.clone().map(|page| (it, page)))
    {
        service.responds_with(std::iter::repeat_n(response.clone(), 5));
        let intent = IntentRef { provider: "stripe".to_owned(), intent: "pi_1".to_owned() };
        let currency = "EUR".parse().unwrap();
        let key = "key".to_owned();
        let refund = NewRefund { intent, payment: payment(), number: 1, key, minor: 200, currency };
        for outcome in [
            stripe.refund(&refund).await.map(drop),
            stripe.create(&new_intent("EUR")).await.map(drop),
            stripe.confirm("pi_1", Payer::Absent).await.map(drop),
            stripe.cancel("pi_1").await.map(drop),
            stripe.finish_setup(RiderId::of_name("ada"), "seti_1").await.map(drop),
        ] {
            assert!(matches!(outcome, Err(ProviderError::Lost(_))), "{response:?}: {outcome:?}");
        }
    }
}

#[tokio::test]
async fn a_closed_account_ends_all_payments_and_refunds_without_a_request() {
    let service = Service::start().await;
    let settings = Settings { closed: true, ..service.stripe.settings.clone() };
    let closed = Stripe::new(settings).unwrap();
    for intent in [closed.look_up("pi_1").await, closed.cancel("pi_1").await] {
        assert_eq!(intent.unwrap().state, IntentState::Cancelled);
    }
    let refused = [
        closed.create(&new_intent("EUR")).await.map(drop),
        closed.look_up_refund("pi_1", payment(), 1).await.map(drop),
    ];
    for result in refused {
        assert!(matches!(result, Err(ProviderError::Refused(_))), "{result:?}");
    }
    assert_eq!(service.received(), Vec::<String>::new());
}

#[tokio::test]
async fn a_refund_is_found_by_its_number() {
    let service = Service::start().await;
    let refund = |number: &str, status: &str| {
        json!({
            "id": format!("re_{number}"), "status": status, "amount": 100, "currency": "eur",
            "payment_intent": "pi_1",
            "metadata": { "payment": payment().to_string(), "refund": number },
        })
    };
    let list =
        json!({ "has_more": false, "data": [refund("2", "failed"), refund("1", "succeeded")] });
    service.responds_with([(200, list.clone()), (200, list), (200, refund("3", "pending"))]);
    let number = |number| service.stripe.look_up_refund("pi_1", payment(), number);
    assert_eq!(number(2).await, Ok(Some(RefundState::Refused)));
    assert_eq!(number(3).await, Ok(None));
    let new = NewRefund {
        intent: IntentRef { provider: "stripe".to_owned(), intent: "pi_1".to_owned() },
        payment: payment(),
        number: 3,
        key: "a-refund-3".to_owned(),
        minor: 5,
        currency: "ISK".parse().unwrap(),
    };
    assert_eq!(service.stripe.refund(&new).await, Ok(RefundState::Processing));
    let payment = payment();
    let refunded = format!(
        "POST /v1/refunds key=a-refund-3 payment_intent=pi_1 amount=500 \
         metadata[payment]={payment} metadata[refund]=3"
    );
    assert_eq!(service.received()[2], refunded, "five crowns are 500 at Stripe");
}

#[tokio::test]
async fn a_rider_uses_only_a_card_that_they_have_saved() {
    let service = Service::start().await;
    let ada = RiderId::of_name("ada");
    let setup = |status: &str| {
        json!({
            "id": "seti_1", "status": status, "customer": "cus_1", "client_secret": "seti_1_secret",
            "metadata": { "rider": ada.to_string() },
            "payment_method": { "id": "pm_1", "card": { "brand": "visa", "last4": "4242" } },
        })
    };
    service
        .responds_with([(200, json!({ "id": "cus_1" })), (200, setup("requires_payment_method"))]);
    let started = service.stripe.start_setup(ada, None).await.unwrap();
    assert_eq!(
        (started.reference.as_str(), started.publishable_key.as_str()),
        ("seti_1", "pk_test_1")
    );
    let customer = format!("POST /v1/customers metadata[rider]={ada}");
    let start = format!(
        "POST /v1/setup_intents customer=cus_1 usage=off_session payment_method_types[]=card \
         metadata[rider]={ada}"
    );
    assert_eq!(service.received(), [customer.clone(), start.clone()]);

    // The live account does not know a customer of the test account.
    let (_, missing) = not_found();
    service.responds_with([
        (400, missing),
        (200, json!({ "id": "cus_1" })),
        (200, setup("requires_payment_method")),
    ]);
    service.stripe.start_setup(ada, Some("cus_test".to_owned())).await.unwrap();
    assert_eq!(service.received(), [start.replace("cus_1", "cus_test"), customer, start]);

    service.responds_with([
        (200, setup("requires_payment_method")),
        (200, setup("succeeded")),
        (200, setup("succeeded")),
        not_found(),
    ]);
    let stripe = &service.stripe;
    assert_eq!(stripe.finish_setup(ada, "seti_1").await, Ok(None));
    assert_eq!(stripe.finish_setup(ada, "seti_1").await, Ok(Some(card())));
    assert_eq!(stripe.finish_setup(RiderId::of_name("bob"), "seti_1").await, Ok(None));
    assert_eq!(stripe.finish_setup(ada, "seti_2").await, Ok(None));
    assert_eq!(stripe.finish_setup(ada, "../refunds").await, Ok(None));
    let requested = service.received();
    assert_eq!(requested.len(), 4, "no request for a text that is no reference");
    assert_eq!(requested[0], "GET /v1/setup_intents/seti_1 expand[]=payment_method");
}

#[tokio::test]
async fn a_statement_has_only_what_succeeded() {
    let service = Service::start().await;
    let charge = |status: &str| {
        json!({
            "id": format!("ch_{status}"), "status": status, "amount": 500, "currency": "isk",
            "payment_intent": { "id": "pi_1", "metadata": {} },
            "metadata": { "payment": payment().to_string() },
        })
    };
    let data = [charge("succeeded"), charge("failed")];
    service.responds_with([(200, json!({ "has_more": true, "data": data }))]);
    let query = StatementQuery {
        provider: "stripe".to_owned(),
        of: StatementKind::Charges,
        from: WallMs(1_000),
        to: WallMs(2_000),
        after: Some("ch_9".to_owned()),
    };
    let line = StatementLine {
        payment: Some(payment()),
        intent: "pi_1".to_owned(),
        minor: 5,
        currency: "ISK".to_owned(),
    };
    let page = StatementPage { lines: vec![line], next: Some("ch_failed".to_owned()) };
    assert_eq!(service.stripe.statement(&query).await, Ok(page));
    // The list of payment intents goes by their creation, which can be days before the charge.
    let requested = "GET /v1/charges created[gte]=1 created[lt]=2 limit=100 starting_after=ch_9 \
                 expand[]=data.payment_intent";
    assert_eq!(service.received(), [requested]);
}

#[tokio::test]
async fn a_refund_that_was_made_at_the_service_belongs_to_its_payment() {
    let service = Service::start().await;
    let refund = json!({
        "id": "re_1", "status": "succeeded", "amount": 100, "currency": "eur", "metadata": {},
        "payment_intent": { "id": "pi_1", "metadata": { "payment": payment().to_string() } },
    });
    service.responds_with([(200, json!({ "has_more": false, "data": [refund] }))]);
    let query = StatementQuery {
        provider: "stripe".to_owned(),
        of: StatementKind::Refunds,
        from: WallMs(1_000),
        to: WallMs(2_000),
        after: None,
    };
    let line = StatementLine {
        payment: Some(payment()),
        intent: "pi_1".to_owned(),
        minor: 100,
        currency: "EUR".to_owned(),
    };
    assert_eq!(
        service.stripe.statement(&query).await,
        Ok(StatementPage { lines: vec![line], next: None })
    );
    let requested =
        "GET /v1/refunds created[gte]=1 created[lt]=2 limit=100 expand[]=data.payment_intent";
    assert_eq!(service.received(), [requested]);
}

#[tokio::test]
async fn a_card_is_saved_on_the_page_of_the_service() {
    let service = Service::start().await;
    let ada = RiderId::of_name("ada");
    let page = "https://checkout.stripe.com/c/pay/cs_1#fid";
    let back = "https://taxi.example/ride/";
    service.responds_with([(200, json!({ "id": "cs_1", "url": page, "setup_intent": null }))]);
    let started = service.stripe.start_checkout(ada, Some("cus_1".into()), back.into()).await;
    assert_eq!(started.unwrap(), Checkout { reference: "cs_1".into(), url: page.into() });
    let create = format!(
        "POST /v1/checkout/sessions customer=cus_1 mode=setup payment_method_types[]=card \
         setup_intent_data[metadata][rider]={ada} success_url={back} cancel_url={back}"
    );
    assert_eq!(service.received(), [create]);

    let session = json!({ "id": "cs_1", "url": null, "setup_intent": "seti_1" });
    let setup = json!({
        "id": "seti_1", "status": "succeeded", "customer": "cus_1", "client_secret": "s",
        "metadata": { "rider": ada.to_string() },
        "payment_method": { "id": "pm_1", "card": { "brand": "visa", "last4": "4242" } },
    });
    for (rider, is_saved) in [(ada, true), (RiderId::of_name("ben"), false)] {
        service.responds_with([(200, session.clone()), (200, setup.clone())]);
        let card = service.stripe.finish_setup(rider, "cs_1").await.unwrap();
        assert_eq!(card.is_some(), is_saved);
    }
    service.responds_with([not_found()]);
    assert_eq!(service.stripe.finish_setup(ada, "cs_2").await.unwrap(), None);
}
