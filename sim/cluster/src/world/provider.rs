//! The payment provider of a simulation: the emulator behind the trait that the nodes call, without
//! sockets. All nodes share one. It has the faults of a real provider until it is calmed.

use crate::world::libc_overrides;
use connectors::http_client::Response;
use domain::payments::provider::{
    Checkout, Intent, IntentRef, IntentState, NewIntent, NewRefund, Payer, Provider, ProviderError,
    Setup, StatementPage, StatementQuery,
};
use ledger::BoxFuture;
use parking_lot::Mutex;
use proto::record::payments::{Card, Failure, RefundState, Returned};
use proto::rpc::Challenge;
use proto::{PaymentId, RiderId, WallMs};
use serde_json::Value;
use sim_harness::clients::payments::PaymentProvider;
use sim_harness::payments::records::Statement;
use sim_harness::payments::{
    Decline, Emulator, Faults, HttpOutcome, IntentStatus, PROVIDER, Request, SetupStatus, TestCard,
};
use std::time::Duration;
use tokio::time::sleep;

/// How long a node waits for a response, as with a real provider.
const RESPONSE_TIMEOUT_MS: u64 = 10_000;
/// How long a response takes without a fault.
const RESPONSE_MS: u64 = 100;

/// The provider.
#[derive(Debug)]
pub struct SimulatedProvider(Mutex<Emulator>);

fn now() -> WallMs {
    let now = libc_overrides::EPOCH + libc_overrides::now();
    WallMs(u64::try_from(now.as_millis()).unwrap_or(u64::MAX))
}

type ProviderResult<T> = Result<T, ProviderError>;

impl PaymentProvider for SimulatedProvider {
    fn post(&self, path: &str, form: String) {
        self.tap(path.to_owned(), form);
    }
    fn statement(&self, _: u64) -> Statement {
        self.statement()
    }
}

impl SimulatedProvider {
    /// Creates the provider of a run. It has all faults but long outages.
    pub fn new(seed: u64) -> Self {
        let mut emulator = Emulator::new(seed, WallMs(0));
        emulator.set_response_ms(RESPONSE_MS);
        emulator.set_faults(Faults { outages: false, ..Faults::ALL }, WallMs(0));
        Self(Mutex::new(emulator))
    }

    pub fn end_faults(&self) {
        self.0.lock().end_faults(now());
    }

    /// Returns the charges and refunds so far, with times in milliseconds of the run.
    pub fn statement(&self) -> Statement {
        let began = u64::try_from(libc_overrides::EPOCH.as_millis()).unwrap_or(u64::MAX);
        self.0.lock().advance(now());
        Statement::of(self.0.lock().account(), |at| at.0.saturating_sub(began), |_| true)
    }

    /// Whether some request for this payment has met a fault.
    pub fn was_disturbed(&self, payment: PaymentId) -> bool {
        self.0.lock().was_disturbed(&payment.to_string())
    }

    /// Handles a request of an app.
    pub fn tap(&self, path: String, form: String) {
        let request = Request { method: "POST".into(), path, form, ..Request::default() };
        self.0.lock().handle(&request, now());
    }

    /// Saves a card, as a rider's app does.
    pub fn save_card(&self, setup: &str, secret: &str, card: TestCard) {
        let path = format!("/v1/setup_intents/{setup}/confirm");
        let number = card.number();
        let form = format!("client_secret={secret}&payment_method_data[card][number]={number}");
        self.tap(path.clone(), form);
        if card == TestCard::Authenticated {
            self.tap(path, format!("client_secret={secret}"));
        }
    }

    /// Sends a request of a node. Returns status and body.
    async fn send(
        &self,
        method: &str,
        path: &str,
        form: String,
        key: Option<String>,
    ) -> ProviderResult<(u16, Value)> {
        let reply = {
            let mut emulator = self.0.lock();
            let request = Request {
                method: method.to_owned(),
                path: format!("/v1/{path}"),
                form,
                idempotency_key: key,
                api_key: Some(emulator.keys().secret.clone()),
            };
            emulator.handle(&request, now()).reply
        };
        let lost = |after_ms| async move {
            sleep(Duration::from_millis(after_ms)).await;
            Err(ProviderError::Lost("no response".into()))
        };
        match reply {
            HttpOutcome::Closed => lost(RESPONSE_MS).await,
            HttpOutcome::Silence => lost(RESPONSE_TIMEOUT_MS).await,
            HttpOutcome::Response { after_ms, .. } if after_ms > RESPONSE_TIMEOUT_MS => {
                lost(RESPONSE_TIMEOUT_MS).await
            }
            HttpOutcome::Response { status, body, after_ms, .. } => {
                sleep(Duration::from_millis(after_ms)).await;
                // The code that nodes ship decides what the response means.
                let response = Response::new(status, body.as_bytes());
                match connectors::payments::classify(&response) {
                    Ok(()) | Err(ProviderError::Refused(_)) => Ok((status, response.json)),
                    Err(error) => Err(error),
                }
            }
        }
    }

    /// The same for a request that must succeed.
    async fn request_expecting_success(
        &self,
        path: &str,
        form: String,
        key: Option<String>,
    ) -> ProviderResult<Value> {
        match self.send("POST", path, form, key).await? {
            (200, body) => Ok(body),
            (_, body) => Err(ProviderError::Refused(body.to_string())),
        }
    }

    /// Sends a request about an intent. Returns its state, also if it does not allow the request.
    async fn request_intent(
        &self,
        method: &str,
        intent: IntentRef,
        what: &str,
        form: String,
    ) -> ProviderResult<Intent> {
        let IntentRef { intent, .. } = intent;
        let path = format!("payment_intents/{intent}{what}");
        let (status, body) = self.send(method, &path, form, None).await?;
        match status {
            404 => Err(ProviderError::Refused(body.to_string())),
            _ => self.intent(&intent),
        }
    }

    fn intent(&self, id: &str) -> ProviderResult<Intent> {
        let emulator = self.0.lock();
        let known = emulator.account().intent(id);
        let known = known.map_err(|unknown| ProviderError::Refused(unknown.to_string()))?;
        let state = match known.status {
            IntentStatus::RequiresConfirmation => IntentState::Ready,
            IntentStatus::RequiresPaymentMethod => IntentState::Declined(match known.declined {
                Some(Decline::AuthenticationRequired | Decline::AuthenticationFailed) => {
                    Failure::AuthenticationRequired
                }
                Some(Decline::Generic | Decline::InsufficientFunds) | None => Failure::CardDeclined,
            }),
            IntentStatus::RequiresAction => IntentState::Authenticating(Challenge {
                client_secret: known.secret.clone(),
                redirect_url: None,
            }),
            IntentStatus::Succeeded => IntentState::Succeeded,
            IntentStatus::Canceled => IntentState::Cancelled,
        };
        Ok(Intent { reference: id.to_owned(), state, minor: Some(known.amount) })
    }
}

fn text(value: &Value, name: &str) -> String {
    value[name].as_str().unwrap_or_default().to_owned()
}

impl Provider for SimulatedProvider {
    fn create(&self, new: NewIntent) -> BoxFuture<'_, ProviderResult<Intent>> {
        Box::pin(async move {
            let NewIntent { payment, key, minor, currency, card } = new;
            let Card { customer, method, .. } = card;
            let form = format!(
                "amount={minor}&currency={currency}&customer={customer}&payment_method={method}\
                 &metadata[payment]={payment}"
            );
            let created =
                self.request_expecting_success("payment_intents", form, Some(key)).await?;
            self.intent(&text(&created, "id"))
        })
    }

    fn find(&self, new: NewIntent) -> BoxFuture<'_, ProviderResult<Option<Intent>>> {
        Box::pin(async move {
            let form = format!("customer={}&limit=100", new.card.customer);
            // A read needs no key. This one tells the emulator which payment a fault disturbs.
            let key = Some(new.payment.to_string());
            let (_, intents) = self.send("GET", "payment_intents", form, key).await?;
            let mut all = intents["data"].as_array().into_iter().flatten();
            let found =
                all.find(|it| it["metadata"]["payment"] == new.payment.to_string().as_str());
            found.map(|found| self.intent(&text(found, "id"))).transpose()
        })
    }

    fn set_card(&self, intent: IntentRef, card: Card) -> BoxFuture<'_, ProviderResult<Intent>> {
        let form = format!("payment_method={}", card.method);
        Box::pin(self.request_intent("POST", intent, "", form))
    }

    fn confirm(&self, intent: IntentRef, payer: Payer) -> BoxFuture<'_, ProviderResult<Intent>> {
        let form = format!("off_session={}", payer == Payer::Absent);
        Box::pin(self.request_intent("POST", intent, "/confirm", form))
    }

    fn look_up(&self, intent: IntentRef) -> BoxFuture<'_, ProviderResult<Intent>> {
        Box::pin(self.request_intent("GET", intent, "", String::new()))
    }

    fn cancel(&self, intent: IntentRef) -> BoxFuture<'_, ProviderResult<Intent>> {
        Box::pin(self.request_intent("POST", intent, "/cancel", String::new()))
    }

    fn refund(&self, new: NewRefund) -> BoxFuture<'_, ProviderResult<RefundState>> {
        Box::pin(async move {
            let NewRefund { intent, payment, number, key, minor, .. } = new;
            let form = format!(
                "payment_intent={}&amount={minor}&metadata[payment]={payment}\
                 &metadata[refund]={number}",
                intent.intent
            );
            self.request_expecting_success("refunds", form, Some(key)).await?;
            Ok(RefundState::Refunded)
        })
    }

    fn look_up_refund(
        &self,
        intent: IntentRef,
        _payment: PaymentId,
        number: u16,
    ) -> BoxFuture<'_, ProviderResult<Option<RefundState>>> {
        Box::pin(async move {
            let form = format!("payment_intent={}&limit=100", intent.intent);
            let (_, refunds) = self.send("GET", "refunds", form, None).await?;
            let number = number.to_string();
            let mut made = refunds["data"].as_array().into_iter().flatten();
            let known = made.find(|refund| refund["metadata"]["refund"] == number.as_str());
            let has_failed = known.map(|refund| refund["status"] == "failed");
            Ok(has_failed.map(|it| if it { RefundState::Refused } else { RefundState::Refunded }))
        })
    }

    fn returned(&self, intent: IntentRef) -> BoxFuture<'_, ProviderResult<Returned>> {
        Box::pin(async move {
            let sum = async |list, left_out: &str| -> ProviderResult<u64> {
                let form = format!("payment_intent={}&limit=100", intent.intent);
                let (_, all) = self.send("GET", list, form, None).await?;
                let all = all["data"].as_array().into_iter().flatten();
                Ok(all
                    .filter(|it| it["status"] != left_out)
                    .filter_map(|it| it["amount"].as_u64())
                    .sum())
            };
            let refunded_minor = sum("refunds", "failed").await?;
            Ok(Returned { refunded_minor, disputed_minor: sum("disputes", "won").await? })
        })
    }

    /// Only webhooks need it, and a simulation has none.
    fn payment_of(&self, _intent: IntentRef) -> BoxFuture<'_, ProviderResult<Option<PaymentId>>> {
        Box::pin(async { Ok(None) })
    }

    fn start_setup(
        &self,
        rider: RiderId,
        card: Option<Card>,
    ) -> BoxFuture<'_, ProviderResult<Setup>> {
        Box::pin(async move {
            let of_rider = format!("metadata[rider]={rider}");
            let customer = match card {
                Some(card) => card.customer,
                None => text(
                    &self.request_expecting_success("customers", of_rider.clone(), None).await?,
                    "id",
                ),
            };
            let form = format!("customer={customer}&{of_rider}");
            let setup = self.request_expecting_success("setup_intents", form, None).await?;
            Ok(Setup {
                reference: text(&setup, "id"),
                client_secret: text(&setup, "client_secret"),
                publishable_key: self.0.lock().keys().publishable.clone(),
            })
        })
    }

    fn start_checkout(
        &self,
        _: RiderId,
        _: Option<Card>,
        _: String,
    ) -> BoxFuture<'_, ProviderResult<Checkout>> {
        Box::pin(async { Err(ProviderError::Refused("simulated riders have apps".to_owned())) })
    }

    fn finish_setup(
        &self,
        rider: RiderId,
        setup: String,
    ) -> BoxFuture<'_, ProviderResult<Option<Card>>> {
        Box::pin(async move {
            self.send("GET", &format!("setup_intents/{setup}"), String::new(), None).await?;
            let emulator = self.0.lock();
            let Ok(setup) = emulator.account().setup(&setup) else { return Ok(None) };
            let theirs = setup.metadata.get("rider") == Some(&rider.to_string());
            let method = setup.card.as_ref();
            let method = method.filter(|_| theirs && setup.status == SetupStatus::Succeeded);
            let saved = method.and_then(|method| emulator.account().card(method).ok());
            Ok(saved.map(|saved| Card {
                provider: PROVIDER.to_owned(),
                customer: saved.customer.clone().unwrap_or_default(),
                method: saved.id.clone(),
                brand: "visa".to_owned(),
                last4: saved.card.last4().to_owned(),
            }))
        })
    }

    /// Simulated riders save their cards themselves.
    fn find_card(
        &self,
        _: RiderId,
        _: String,
        _: String,
    ) -> BoxFuture<'_, ProviderResult<Option<Card>>> {
        Box::pin(async { Ok(None) })
    }

    /// Only `hansom payments reconcile` reads statements, and it does not run in a simulation.
    fn statement(&self, _wanted: StatementQuery) -> BoxFuture<'_, ProviderResult<StatementPage>> {
        Box::pin(async { Ok(StatementPage::default()) })
    }
}
