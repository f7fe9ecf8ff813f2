//! The payment services of the cluster: their settings, and the calls to them. Secrets exist only
//! in the configuration and in memory.
//!
//! * [`domain::payments::provider`]: the trait of the actors, with its values.
//! * `settings`: the table. `breaker`: when a service that fails is called. `stripe`: the requests.
//!   `signature`: the proof that an event comes from the service.

mod breaker;
mod settings;
mod signature;
mod stripe;

pub use settings::{BadSettings, ProviderEntry};

use arc_swap::ArcSwap;
use breaker::CircuitBreaker;
use domain::payments::provider::{
    Checkout, Intent, IntentRef, NewIntent, NewRefund, Payer, Provider, ProviderError, Setup,
    StatementPage, StatementQuery,
};
use domain::policy::tenants::Tenants;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use proto::record::payments::{Card, RefundState, Returned};
use proto::units::Clock;
use proto::{PaymentId, RiderId, Scope, Slot, WallMs};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use stripe::Stripe;
pub use stripe::classify;

/// The payment services of the configuration.
pub struct Providers {
    /// In the order of the table. New cards use the first one of the rider's tenant.
    services: ArcSwap<Vec<Stripe>>,
    /// By name of the service.
    breakers: Mutex<BTreeMap<String, CircuitBreaker>>,
    /// Empty until the node has documents.
    tenants: OnceLock<Arc<ArcSwap<Tenants>>>,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Providers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Providers").finish_non_exhaustive()
    }
}

impl Providers {
    /// Returns a list without services.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            services: ArcSwap::default(),
            breakers: Mutex::default(),
            tenants: OnceLock::new(),
            clock,
        }
    }

    /// Lets services name the tenants of the cluster. Only the first call counts.
    pub fn attach_tenants(&self, tenants: Arc<ArcSwap<Tenants>>) {
        self.tenants.get_or_init(|| tenants);
    }

    /// Returns true if a service takes the money of the rider or payment with this slot. No tenant
    /// falls back to a service of the platform, because another firm would get its fares.
    fn is_for(&self, service: &Stripe, slot: Slot) -> bool {
        let tenants = self.tenants.get().map(|tenants| tenants.load_full()).unwrap_or_default();
        let tenant = service.settings.tenant.as_deref();
        tenant.map_or(Some(Scope::All), |name| tenants.named(name)) == Some(tenants.scope_of(slot))
    }

    /// Returns true if a payment may be charged at the service with this name.
    pub fn serves(&self, name: &str, payment: PaymentId) -> bool {
        let all = self.services.load();
        all.iter().any(|it| it.settings.name == name && self.is_for(it, payment.slot()))
    }

    /// Checks the table, if there is one. Its services are used once the result is called.
    pub fn prepare(
        &self,
        table: Option<Vec<ProviderEntry>>,
    ) -> Result<impl FnOnce() + use<'_>, BadSettings> {
        let all = table.map(settings::check).transpose()?.unwrap_or_default();
        let services: reqwest::Result<Vec<Stripe>> = all.into_iter().map(Stripe::new).collect();
        let services = services.map_err(BadSettings::Client)?;
        Ok(move || self.services.store(Arc::new(services)))
    }

    /// Returns the names of the services whose accounts are not closed.
    pub fn names(&self) -> Vec<String> {
        let all = self.services.load();
        let open = all.iter().filter(|service| !service.settings.closed);
        open.map(|service| service.settings.name.clone()).collect()
    }

    /// Returns true if an event of a service has a valid signature. `None` if there is no such
    /// service.
    pub fn verifies(&self, name: &str, header: &str, body: &[u8]) -> Option<bool> {
        let all = self.services.load();
        let service = all.iter().find(|service| service.settings.name == name)?;
        let now = self.clock.wall();
        let by = |secret| signature::is_valid(header, body, secret, now);
        Some(service.settings.webhook_secrets.iter().any(by))
    }

    /// Returns the payment intent of a charge, refund or dispute at the service with this name.
    /// `None` if there is no such object, or if `kind` is another type.
    pub async fn intent_of(
        &self,
        name: &str,
        kind: &str,
        id: &str,
    ) -> Result<Option<String>, ProviderError> {
        let read = |stripe: Stripe| async move { stripe.intent_of(kind, id).await };
        self.call(ProviderSelector::Named(name), read).await
    }

    /// Returns true if calls to a service are stopped, because it fails.
    pub fn is_stopped(&self) -> bool {
        self.breakers.lock().values().any(CircuitBreaker::is_open)
    }

    /// Calls a service, unless its circuit breaker is open.
    async fn call<T, F>(
        &self,
        meant: ProviderSelector<'_>,
        request: impl FnOnce(Stripe) -> F,
    ) -> Result<T, ProviderError>
    where
        F: Future<Output = Result<T, ProviderError>>,
    {
        let is_meant = |service: &&Stripe| match meant {
            ProviderSelector::Named(name) => service.settings.name == name,
            ProviderSelector::Charging(name, slot) => {
                service.settings.name == name && self.is_for(service, slot)
            }
            ProviderSelector::First(slot) => !service.settings.closed && self.is_for(service, slot),
        };
        let name = match meant {
            ProviderSelector::Named(name) | ProviderSelector::Charging(name, _) => Some(name),
            ProviderSelector::First(_) => None,
        };
        let service = self.services.load().iter().find(is_meant).cloned();
        let known = service.as_ref().map(|service| service.settings.name.clone());
        let name = known.or_else(|| name.map(str::to_owned)).ok_or(ProviderError::Missing)?;
        let now = self.clock.mono();
        let is_admitted = self.breakers.lock().entry(name.clone()).or_default().admits(now);
        let result = match service {
            Some(service) if is_admitted => request(service).await,
            Some(_) => {
                let why = "it has failed, and the next call is in some seconds";
                return Err(ProviderError::Unavailable(why.into()));
            }
            // Cards were saved with it, so this is a failure. Each caller gets the reason, because
            // only an operator can help.
            None => Err(ProviderError::Missing),
        };
        let failed = match &result {
            // A service that has too many requests serves the others. If calls stopped, payments
            // that wait since its last failure would never be done.
            Ok(_)
            | Err(
                ProviderError::Refused(_) | ProviderError::TooSmall | ProviderError::Limited(_),
            ) => None,
            Err(
                error @ (ProviderError::Failed(_)
                | ProviderError::Lost(_)
                | ProviderError::Unavailable(_)
                | ProviderError::Missing),
            ) => Some(error),
        };
        let now = self.clock.mono();
        let opened = self
            .breakers
            .lock()
            .entry(name.clone())
            .or_default()
            .record_result(now, failed.is_none());
        if let Some(error) = failed.filter(|_| opened) {
            tracing::error!(provider = name, %error, "payment provider keeps failing, circuit breaker opened");
        }
        result
    }
}

/// The service that a call is for.
#[derive(Clone, Copy)]
enum ProviderSelector<'a> {
    Named(&'a str),
    /// The service with this name, if it belongs to the tenant of the payment with this slot.
    Charging(&'a str, Slot),
    /// The first one that is not closed, of the tenant of the rider with this slot.
    First(Slot),
}

type ProviderFuture<'a, T> = BoxFuture<'a, Result<T, ProviderError>>;

impl Provider for Providers {
    fn create(&self, new: NewIntent) -> ProviderFuture<'_, Intent> {
        Box::pin(async move {
            let name = new.card.provider.clone();
            let meant = ProviderSelector::Charging(&name, new.payment.slot());
            self.call(meant, |stripe| async move { stripe.create(&new).await }).await
        })
    }

    fn find(&self, new: NewIntent) -> ProviderFuture<'_, Option<Intent>> {
        Box::pin(async move {
            let name = new.card.provider.clone();
            self.call(
                ProviderSelector::Named(&name),
                |stripe| async move { stripe.find(&new).await },
            )
            .await
        })
    }

    fn set_card(&self, intent: IntentRef, card: Card) -> ProviderFuture<'_, Intent> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let set = |stripe: Stripe| async move { stripe.set_card(&intent, &card).await };
            self.call(ProviderSelector::Named(&provider), set).await
        })
    }

    fn confirm(&self, intent: IntentRef, payer: Payer) -> ProviderFuture<'_, Intent> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let confirm = |stripe: Stripe| async move { stripe.confirm(&intent, payer).await };
            self.call(ProviderSelector::Named(&provider), confirm).await
        })
    }

    fn look_up(&self, intent: IntentRef) -> ProviderFuture<'_, Intent> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let look = |stripe: Stripe| async move { stripe.look_up(&intent).await };
            self.call(ProviderSelector::Named(&provider), look).await
        })
    }

    fn cancel(&self, intent: IntentRef) -> ProviderFuture<'_, Intent> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let cancel = |stripe: Stripe| async move { stripe.cancel(&intent).await };
            self.call(ProviderSelector::Named(&provider), cancel).await
        })
    }

    fn refund(&self, new: NewRefund) -> ProviderFuture<'_, RefundState> {
        Box::pin(async move {
            let name = new.intent.provider.clone();
            self.call(
                ProviderSelector::Named(&name),
                |stripe| async move { stripe.refund(&new).await },
            )
            .await
        })
    }

    fn look_up_refund(
        &self,
        intent: IntentRef,
        payment: PaymentId,
        number: u16,
    ) -> ProviderFuture<'_, Option<RefundState>> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let look = |stripe: Stripe| async move {
                stripe.look_up_refund(&intent, payment, number).await
            };
            self.call(ProviderSelector::Named(&provider), look).await
        })
    }

    fn returned(&self, intent: IntentRef) -> ProviderFuture<'_, Returned> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let read = |stripe: Stripe| async move { stripe.returned(&intent).await };
            self.call(ProviderSelector::Named(&provider), read).await
        })
    }

    fn payment_of(&self, intent: IntentRef) -> ProviderFuture<'_, Option<PaymentId>> {
        Box::pin(async move {
            let IntentRef { provider, intent } = intent;
            let read = |stripe: Stripe| async move { stripe.payment_of(&intent).await };
            self.call(ProviderSelector::Named(&provider), read).await
        })
    }

    fn start_setup(&self, rider: RiderId, card: Option<Card>) -> ProviderFuture<'_, Setup> {
        Box::pin(async move {
            let start = |stripe: Stripe| async move {
                let own = card.filter(|card| card.provider == stripe.settings.name);
                stripe.start_setup(rider, own.map(|card| card.customer)).await
            };
            self.call(ProviderSelector::First(rider.slot()), start).await
        })
    }

    fn start_checkout(
        &self,
        rider: RiderId,
        card: Option<Card>,
        return_url: String,
    ) -> ProviderFuture<'_, Checkout> {
        Box::pin(async move {
            let start = |stripe: Stripe| async move {
                let own = card.filter(|card| card.provider == stripe.settings.name);
                stripe.start_checkout(rider, own.map(|card| card.customer), return_url).await
            };
            self.call(ProviderSelector::First(rider.slot()), start).await
        })
    }

    fn finish_setup(&self, rider: RiderId, setup: String) -> ProviderFuture<'_, Option<Card>> {
        Box::pin(async move {
            let finish = |stripe: Stripe| async move { stripe.finish_setup(rider, &setup).await };
            self.call(ProviderSelector::First(rider.slot()), finish).await
        })
    }

    fn find_card(
        &self,
        rider: RiderId,
        customer: String,
        method: String,
    ) -> ProviderFuture<'_, Option<Card>> {
        Box::pin(async move {
            let find = |stripe: Stripe| async move { stripe.find_card(customer, &method).await };
            self.call(ProviderSelector::First(rider.slot()), find).await
        })
    }

    fn statement(&self, wanted: StatementQuery) -> ProviderFuture<'_, StatementPage> {
        Box::pin(async move {
            let name = wanted.provider.clone();
            self.call(ProviderSelector::Named(&name), |stripe| async move {
                stripe.statement(&wanted).await
            })
            .await
        })
    }
}

/// Converts a time to the seconds of the services, rounded down.
fn seconds(at: WallMs) -> u64 {
    at.0 / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::units::ManualClock;

    /// Returns the settings of a service that does not run.
    async fn service(name: &str, closed: bool) -> String {
        // The port of a listener that is closed again.
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        format!(
            r#"{{"name":"{name}","url":"http://{address}","api_key":"sk_test_1",
                "publishable_key":"p","closed":{closed}}}"#
        )
    }

    fn set(providers: &Providers, text: &str) -> Result<(), BadSettings> {
        providers.prepare(serde_json::from_str(text).unwrap()).map(|take| take())
    }

    fn open(text: String) -> Providers {
        let providers = Providers::new(Arc::new(ManualClock::default()));
        set(&providers, &text).unwrap();
        providers
    }

    #[tokio::test]
    async fn a_provider_that_fails_five_times_gets_no_more_calls() {
        let providers = open(format!("[{}]", service("stripe", false).await));
        assert_eq!(providers.names(), ["stripe"]);
        let look_up = async || {
            let intent = IntentRef { provider: "stripe".to_owned(), intent: "pi_1".to_owned() };
            providers.look_up(intent).await.unwrap_err().to_string()
        };
        for _ in 0..5 {
            assert!(!providers.is_stopped());
            assert!(!look_up().await.contains("next call"));
        }
        assert!(providers.is_stopped());
        assert!(look_up().await.contains("next call"));

        assert!(set(&providers, "[]").is_err());
        assert_eq!(providers.names(), ["stripe"], "the old settings stay");

        // Without its settings, nothing is called, so each caller gets the reason.
        set(&providers, &format!("[{}]", service("other", false).await)).unwrap();
        assert!(look_up().await.contains("lacks this provider"));
        assert!(providers.is_stopped(), "an alert tells of it");
    }

    /// After a failure, thousands of payments call the provider. It serves some and refuses the
    /// others with 429. If that stopped all calls, hardly any payment would be done.
    #[tokio::test]
    async fn a_provider_with_too_many_requests_gets_more_calls() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let busy = || std::future::ready(axum::http::StatusCode::TOO_MANY_REQUESTS);
        let router = axum::Router::new().fallback(busy);
        tokio::spawn(async move { axum::serve(listener, router).await });
        let text = format!(
            r#"[{{"name":"stripe","url":"{url}","api_key":"sk_test_1","publishable_key":"p"}}]"#
        );
        let providers = open(text);
        for _ in 0..6 {
            let intent = IntentRef { provider: "stripe".to_owned(), intent: "pi_1".to_owned() };
            let refused = providers.look_up(intent).await;
            assert!(matches!(refused, Err(ProviderError::Limited(_))), "{refused:?}");
        }
        assert!(!providers.is_stopped());
    }

    #[tokio::test]
    async fn new_cards_use_the_first_service_that_is_not_closed() {
        let old = service("old", true).await;
        let new = service("new", false).await;
        let providers = open(format!("[{old},{new}]"));
        assert_eq!(providers.names(), ["new"]);
        // The old one would refuse it.
        let failed = providers.start_setup(RiderId::of_name("ada"), None).await;
        assert!(matches!(failed, Err(ProviderError::Unavailable(_))), "{failed:?}");
    }
}
