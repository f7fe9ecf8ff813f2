//! The payment service, as the payment actors need it. `node` implements [`Provider`] over HTTPS,
//! and the simulation in memory.
//!
//! A service must have *payment intents*: objects that create at most one charge each, however
//! often they are confirmed.

use proto::record::payments::{Card, Failure, RefundState, Returned};
use proto::record::pricing::fare::Currency;
use proto::rpc::Challenge;
use proto::{PaymentId, RiderId, WallMs};
use std::pin::Pin;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The payment services of the cluster, by name.
pub trait Provider: Send + Sync + 'static {
    /// Creates the payment intent of a payment. This charges nothing.
    fn create(&self, new: NewIntent) -> BoxFuture<'_, Result<Intent, ProviderError>>;
    /// Returns the newest intent that was created for the same payment and customer, with any key.
    fn find(&self, new: NewIntent) -> BoxFuture<'_, Result<Option<Intent>, ProviderError>>;
    /// Sets the card of an intent. This clears the last decline, and charges nothing.
    fn set_card(
        &self,
        intent: IntentRef,
        card: Card,
    ) -> BoxFuture<'_, Result<Intent, ProviderError>>;
    /// Charges the card of an intent, unless the intent has succeeded before.
    fn confirm(
        &self,
        intent: IntentRef,
        payer: Payer,
    ) -> BoxFuture<'_, Result<Intent, ProviderError>>;
    /// Returns the state of an intent.
    fn look_up(&self, intent: IntentRef) -> BoxFuture<'_, Result<Intent, ProviderError>>;
    /// Cancels an intent, so that it can't succeed any more. Returns its state, which is another
    /// one if it can't be cancelled.
    fn cancel(&self, intent: IntentRef) -> BoxFuture<'_, Result<Intent, ProviderError>>;
    /// Refunds a part of a charge.
    fn refund(&self, new: NewRefund) -> BoxFuture<'_, Result<RefundState, ProviderError>>;
    /// Returns the state of a refund. `None` if there is no refund with this number.
    fn look_up_refund(
        &self,
        intent: IntentRef,
        payment: PaymentId,
        number: u16,
    ) -> BoxFuture<'_, Result<Option<RefundState>, ProviderError>>;
    /// Returns the sums of the refunds and disputes of an intent's charge.
    fn returned(&self, intent: IntentRef) -> BoxFuture<'_, Result<Returned, ProviderError>>;
    /// Returns the payment for which an intent was created. `None` if the cluster did not create
    /// it.
    fn payment_of(
        &self,
        intent: IntentRef,
    ) -> BoxFuture<'_, Result<Option<PaymentId>, ProviderError>>;
    /// Lets the app of a rider give a card to the first provider. `card` is the saved one.
    fn start_setup(
        &self,
        rider: RiderId,
        card: Option<Card>,
    ) -> BoxFuture<'_, Result<Setup, ProviderError>>;
    /// Lets a rider save a card on a page of the provider, which then sends the browser to
    /// `return_url`.
    fn start_checkout(
        &self,
        rider: RiderId,
        card: Option<Card>,
        return_url: String,
    ) -> BoxFuture<'_, Result<Checkout, ProviderError>>;
    /// Returns the card that a setup has saved. `None` if it has saved none yet, or belongs to
    /// another rider.
    fn finish_setup(
        &self,
        rider: RiderId,
        setup: String,
    ) -> BoxFuture<'_, Result<Option<Card>, ProviderError>>;
    /// Returns a card that the first provider has saved for a customer, through another system.
    /// `None` if it has no such card, or not for that customer.
    fn find_card(
        &self,
        rider: RiderId,
        customer: String,
        method: String,
    ) -> BoxFuture<'_, Result<Option<Card>, ProviderError>>;
    /// Returns a page of the charges or refunds of a time.
    fn statement(
        &self,
        wanted: StatementQuery,
    ) -> BoxFuture<'_, Result<StatementPage, ProviderError>>;
}

/// A payment intent at one of the providers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntentRef {
    /// The name of the provider.
    pub provider: String,
    /// The provider's reference.
    pub intent: String,
}

/// A new payment intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewIntent {
    /// The payment. The provider returns it with the intent, in events and statements.
    pub payment: PaymentId,
    pub key: String,
    pub minor: u64,
    pub currency: Currency,
    /// The card to charge. It also names the provider.
    pub card: Card,
}

/// A payment intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Intent {
    /// The provider's reference.
    pub reference: String,
    pub state: IntentState,
    /// The amount. `None` if the provider no longer knows the intent.
    pub minor: Option<u64>,
}

/// The state of a payment intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IntentState {
    /// It has a card and was not confirmed with it yet.
    Ready,
    /// The last confirmation was declined. The intent needs a card again.
    Declined(Failure),
    /// The payer must authenticate.
    Authenticating(Challenge),
    /// The provider works on it.
    Processing,
    /// The card was charged.
    Succeeded,
    Cancelled,
}

/// Whether the payer uses the app at this moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payer {
    /// They do, and can authenticate. With a `return_url` they do so on the bank's page, which then
    /// sends their browser there.
    Present { return_url: Option<String> },
    /// They may have closed it. A card that needs authentication is declined.
    Absent,
}

/// A new refund.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewRefund {
    /// The intent whose charge is refunded.
    pub intent: IntentRef,
    pub payment: PaymentId,
    /// The number of the refund, from 1.
    pub number: u16,
    pub key: String,
    pub minor: u64,
    pub currency: Currency,
}

/// What an app needs to let the provider save a card.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    /// The provider's reference of the setup.
    pub reference: String,
    /// The secret for the provider's SDK.
    pub client_secret: String,
    /// The provider's public key.
    pub publishable_key: String,
}

/// A page of the provider on which a rider saves a card.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkout {
    /// The provider's reference, which [`Provider::finish_setup`] takes.
    pub reference: String,
    /// The address of the page.
    pub url: String,
}

/// Which charges or refunds a statement has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatementQuery {
    /// The name of the provider.
    pub provider: String,
    /// Charges or refunds.
    pub of: StatementKind,
    /// The beginning of the time.
    pub from: WallMs,
    /// The end of the time.
    pub to: WallMs,
    /// The `next` of the previous page.
    pub after: Option<String>,
}

/// What a statement lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementKind {
    Charges,
    Refunds,
    /// Refunds that have failed, maybe after they had succeeded.
    FailedRefunds,
    /// Disputes, whatever their result.
    Disputes,
}

/// A page of a statement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatementPage {
    /// The charges or refunds.
    pub lines: Vec<StatementLine>,
    /// Where the next page begins. `None` on the last one.
    pub next: Option<String>,
}

/// A charge, refund or dispute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatementLine {
    /// The payment. `None` if the cluster did not create it.
    pub payment: Option<PaymentId>,
    /// The provider's reference of the payment intent.
    pub intent: String,
    pub minor: u64,
    /// The currency, as three capital letters.
    pub currency: String,
}

/// Why a request to a provider failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The provider refused the request. It changed nothing, and would be refused again.
    #[error("the provider refused the request: {0}")]
    Refused(String),
    /// The amount is below the least that the provider charges.
    #[error("the provider does not charge so small an amount")]
    TooSmall,
    /// The provider responded that it failed (status 5xx), or that the account has a problem. It
    /// may return the same response for the same idempotency key, and may still execute a request
    /// that has failed.
    #[error("the provider failed: {0}")]
    Failed(String),
    /// No response came in time. The request may still take effect.
    #[error("the provider did not respond: {0}")]
    Lost(String),
    /// The provider has too many requests (status 429). This one had no effect, and a later one can
    /// succeed.
    #[error("the provider has too many requests: {0}")]
    Limited(String),
    /// The request was not sent, or cannot be served now: the circuit breaker is open, or the API
    /// key is wrong.
    #[error("the provider cannot be used: {0}")]
    Unavailable(String),
    /// The settings of this node have no such provider.
    #[error("the table [[payments]] lacks this provider; put it back, if need be as closed")]
    Missing,
}
