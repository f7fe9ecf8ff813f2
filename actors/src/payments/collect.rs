//! Charges a card at most once. The actor creates a *payment intent* at the provider, commits the
//! intent's id, and only then confirms the intent. An intent can succeed only once, so any later
//! leader can safely confirm it again.

use super::{NextPoll, Processor, RetryState};
use domain::payments::payment::{can_share_intent, check_settlement, deadline};
use domain::payments::provider::{
    Intent, IntentRef, IntentState, NewIntent, Payer, Provider, ProviderError,
};
use domain::pricing::limit::Limit;
use domain::seeded_bugs::SeededBug;
use ledger::BoxFuture;
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::Payment;
use proto::record::command::{Command, Idempotency};
use proto::record::payments::{Card, CashReceiver, Charge, Failure, PaymentState};
use proto::rpc::{Challenge, PayAgain, SettleBill};
use tracing::{debug, error, warn};

/// The first delays between polls of the provider for a pending payment, in milliseconds.
const FIRST_POLL_DELAYS_MS: [u64; 3] = [1_000, 2_000, 4_000];
/// The delay between polls after [`FIRST_POLL_DELAYS_MS`].
const POLL_INTERVAL_MS: u64 = 10_000;
/// The delay between polls after the first [`FAST_POLLS`]. A long outage of the provider leaves
/// thousands of open payments, and their polls must fit the provider's rate limit. Stripe serves a
/// hundred requests a second, and each charge needs two.
const SLOW_POLL_INTERVAL_MS: u64 = 120_000;
/// Number of polls before polling slows down. They take five minutes.
const FAST_POLLS: u32 = 33;
/// The delay between polls while the payer authenticates with their bank. It can be long, because
/// the app and the provider also trigger a poll.
const AUTHENTICATION_POLL_MS: u64 = 5 * 60 * 1_000;
/// How long the payer has to authenticate with their bank before the payment attempt fails.
const AUTHENTICATION_TIMEOUT_MS: u64 = 15 * 60 * 1_000;
/// A payment without an intent looks for one if it is older than this, in milliseconds. Its region
/// may have been down, and another one may have charged the card with another idempotency key.
const UNRECORDED_AFTER_MS: u64 = 60_000;

/// The result of one processing step: the payment's state, and what it waits for.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) payment: Payment,
    /// What the payer needs to authenticate with their bank, if the bank asks for that.
    pub(super) challenge: Option<Challenge>,
    pub(super) next_poll: NextPoll,
}

impl Progress {
    pub(super) const fn done(payment: Payment) -> Self {
        Self { payment, challenge: None, next_poll: None }
    }
}

/// Why a step in processing a payment has failed.
#[derive(Debug)]
pub(super) enum StepError {
    /// The ledger did not store or read a record.
    Ledger(Refusal),
    /// The provider did not do what was requested.
    Provider(ProviderError),
}

impl From<Refusal> for StepError {
    fn from(refusal: Refusal) -> Self {
        Self::Ledger(refusal)
    }
}

impl From<ProviderError> for StepError {
    fn from(error: ProviderError) -> Self {
        Self::Provider(error)
    }
}

impl From<StepError> for Refusal {
    fn from(error: StepError) -> Self {
        match error {
            StepError::Ledger(refusal) => refusal,
            StepError::Provider(error) => {
                let detail = format!("{error}; send the request again to see the result");
                Self::new(Code::Retry, detail)
            }
        }
    }
}

/// Returns a reference to the provider's payment intent, if its id is stored in the payment.
pub(super) fn intent_of(payment: &Payment) -> Option<IntentRef> {
    let provider = payment.card.as_ref()?.provider.clone();
    Some(IntentRef { provider, intent: payment.intent.clone()? })
}

/// Returns true if an intent is unpaid, and would charge another amount than `minor`.
fn is_outdated(intent: &Intent, minor: u64) -> bool {
    match intent.state {
        IntentState::Ready | IntentState::Declined(_) | IntentState::Authenticating(_) => {
            intent.minor.is_some_and(|own| own != minor)
        }
        IntentState::Processing | IntentState::Succeeded | IntentState::Cancelled => false,
    }
}

impl RetryState {
    /// Counts one more poll of the provider, and returns the delay before the next poll.
    pub(super) fn next_delay_ms(&mut self) -> u64 {
        let next_poll = usize::try_from(self.polls).ok().and_then(|n| FIRST_POLL_DELAYS_MS.get(n));
        let later = if self.polls < FAST_POLLS { POLL_INTERVAL_MS } else { SLOW_POLL_INTERVAL_MS };
        self.polls = self.polls.saturating_add(1);
        next_poll.copied().unwrap_or(later)
    }

    /// Returns the idempotency key for the creation of an intent. A provider may replay a stored
    /// failure for the same key, so the key changes after one. That is safe, because a second
    /// intent is never confirmed. After a lost response, the key stays.
    pub(super) fn key(&mut self, request: &str) -> String {
        if self.request != request {
            request.clone_into(&mut self.request);
            self.failures = 0;
        }
        match self.failures {
            0 => request.to_owned(),
            failures => format!("{request}-{}", u32::from(failures) + 1),
        }
    }

    /// Passes `result` through. If the provider has failed, counts that, so that the next try gets
    /// a new idempotency key.
    pub(super) const fn record_result<T>(
        &mut self,
        result: Result<T, ProviderError>,
    ) -> Result<T, ProviderError> {
        if let Err(ProviderError::Failed(_)) = result {
            self.failures = self.failures.saturating_add(1);
        }
        result
    }

    /// Decides whether to retry after an error from the provider. Returns the delay in
    /// milliseconds, or `Err` with the reason if the error is permanent. An unconfigured provider
    /// is logged once, because only an operator can fix that.
    pub(super) fn on_error(
        &mut self,
        payment: &Payment,
        error: ProviderError,
    ) -> Result<u64, String> {
        match error {
            ProviderError::Refused(why) => return Err(why),
            ProviderError::TooSmall => return Err(error.to_string()),
            ProviderError::Missing if !self.is_reported => {
                self.is_reported = true;
                let provider = payment.card.as_ref().map(|card| card.provider.as_str());
                error!(payment = %payment.id, provider, %error, "payment blocked: provider is not configured");
            }
            ProviderError::Failed(_)
            | ProviderError::Lost(_)
            | ProviderError::Limited(_)
            | ProviderError::Unavailable(_)
            | ProviderError::Missing => {}
        }
        Ok(self.next_delay_ms())
    }
}

impl Processor {
    /// Tries to charge the card for a pending payment. If there is no final result yet, returns
    /// when to poll again.
    pub(super) async fn collect(
        &self,
        state: &mut RetryState,
        payment: Payment,
    ) -> Result<Progress, Refusal> {
        self.in_flight.track(&payment);
        let attempt = payment.attempt;
        let error = match self.charge(state, payment.clone()).await {
            Ok(progress) => return Ok(progress),
            Err(StepError::Ledger(refusal)) => return Err(refusal),
            Err(StepError::Provider(error)) => error,
        };
        if error == ProviderError::TooSmall && payment.intent.is_none() {
            // Write the amount off. No card can be charged so little, so the rider could not clear
            // it if it became a debt.
            let minor = payment.total_minor;
            warn!(
                payment = %self.id, amount_minor = minor,
                "wrote off payment: below the provider's minimum"
            );
            let command = Command::WriteOff { payment: self.id, intent: None };
            return self.store.propose_payment(self.id, None, command).await.map(Progress::done);
        }
        debug!(payment = %self.id, %error, "payment provider call failed");
        match state.on_error(&payment, error) {
            Ok(delay_ms) => Ok(Progress { payment, challenge: None, next_poll: Some(delay_ms) }),
            Err(why) => {
                error!(payment = %self.id, error = why, "payment rejected by provider");
                let why = Failure::ProviderRefused;
                self.record_charge(Charge::Failed { attempt, why }).await.map(Progress::done)
            }
        }
    }

    async fn charge(
        &self,
        state: &mut RetryState,
        payment: Payment,
    ) -> Result<Progress, StepError> {
        let attempt = payment.attempt;
        let Some(card) = payment.card.clone() else {
            let why = Failure::CardMissing;
            return Ok(Progress::done(self.record_charge(Charge::Failed { attempt, why }).await?));
        };
        let (payment, mut intent) = self.ensure_intent(state, payment, card).await?;
        if intent.state == IntentState::Ready
            && let Some(committed) = intent_of(&payment)
        {
            // The first attempt for a bill is automatic. The payer starts all others in the app,
            // and so is present to authenticate.
            let return_url = state.return_url.clone();
            let is_automatic = attempt == 1 && !self.id.is_tip();
            let payer = if is_automatic { Payer::Absent } else { Payer::Present { return_url } };
            self.ensure_payments_enabled()?;
            intent = self.call(|provider| provider.confirm(committed, payer)).await?;
        }
        let result = match intent.state {
            IntentState::Succeeded => self.paid(&payment, intent.minor),
            IntentState::Declined(why) => Charge::Failed { attempt, why },
            IntentState::Authenticating(challenge) => {
                let now = self.env.clock.wall();
                // The response to a tip has no challenge. Its failure makes the app pay again.
                let is_shown = attempt > 1 || !self.id.is_tip();
                if is_shown && now.since(payment.tried_at) <= AUTHENTICATION_TIMEOUT_MS {
                    let challenge = Some(challenge);
                    let next_poll = Some(AUTHENTICATION_POLL_MS);
                    return Ok(Progress { payment, challenge, next_poll });
                }
                Charge::Failed { attempt, why: Failure::AuthenticationRequired }
            }
            IntentState::Ready | IntentState::Processing | IntentState::Cancelled => {
                let next_poll = Some(state.next_delay_ms());
                return Ok(Progress { payment, challenge: None, next_poll });
            }
        };
        Ok(Progress::done(self.record_charge(result).await?))
    }

    /// Returns the payment and its payment intent at the provider. If the intent is missing or
    /// cancelled, first creates a new intent and commits its id.
    async fn ensure_intent(
        &self,
        state: &mut RetryState,
        payment: Payment,
        card: Card,
    ) -> Result<(Payment, Intent), StepError> {
        let mut replaces = None;
        if let Some(committed) = intent_of(&payment) {
            let intent = self.call(|provider| provider.look_up(committed)).await?;
            if intent.state != IntentState::Cancelled {
                return Ok((payment, intent));
            }
            replaces = Some(intent.reference);
        }
        let Payment { total_minor: minor, currency, attempt, .. } = payment;
        // An intent that follows another needs a new idempotency key, or the provider would return
        // that one again.
        let former = replaces.as_ref().or(payment.fee_intent.as_ref());
        let after = former.map(|old| format!("-after-{old}")).unwrap_or_default();
        let mut key = state.key(&format!("{}-{attempt}{after}", self.id));
        let confirms_early = self.env.seeded_bugs.has(SeededBug::ConfirmBeforeCommit);
        if confirms_early {
            key = format!("{key}-{}", self.env.rng.random());
        }
        let new = NewIntent { payment: self.id, key, minor, currency, card: card.clone() };
        let created = match self.find_unrecorded_intent(&payment, &new).await? {
            Some(found) => found,
            None => {
                self.ensure_payments_enabled()?;
                state.record_result(self.call(|provider| provider.create(new)).await)?
            }
        };
        let created = self.cancel_if_outdated(created, &card, minor).await?;
        let reference = created.reference.clone();
        if confirms_early {
            let early = IntentRef { provider: card.provider, intent: reference.clone() };
            self.call(|provider| provider.confirm(early, Payer::Absent)).await?;
        }
        let payment = self.id;
        let command = Command::SetIntent { payment, intent: reference.clone(), replaces };
        let payment = self.store.propose_payment(payment, None, command).await?;
        match intent_of(&payment) {
            // Another leader has committed its intent first. Use that intent, and never confirm
            // ours.
            Some(committed) if committed.intent != reference => {
                let intent = self.call(|provider| provider.look_up(committed)).await?;
                Ok((payment, intent))
            }
            Some(_) | None => Ok((payment, created)),
        }
    }

    /// Asks the provider whether this payment has an intent that the ledger does not know. Creating
    /// a second intent could charge the rider twice.
    ///
    /// Such an intent can exist if the cluster was restored from a backup, or if the ride also
    /// ended in another region. Idempotency keys are not enough: each attempt has its own key, and
    /// the provider forgets a key after a day.
    async fn find_unrecorded_intent(
        &self,
        payment: &Payment,
        new: &NewIntent,
    ) -> Result<Option<Intent>, ProviderError> {
        // A restore from backup can have lost the intent only if the trip is older than the
        // restore. A creation time in the future is wrong, so assume that such a trip is older too.
        let created_at = self.id.created_at();
        let is_restored = (self.env.recovered_at)()
            .is_some_and(|at| created_at <= at || self.env.clock.wall() < created_at);
        let is_late = self.env.clock.wall().since(payment.opened_at) > UNRECORDED_AFTER_MS;
        let is_own = payment.review.is_none() && self.id.region() == self.env.region;
        if is_own && !is_restored && !is_late {
            return Ok(None);
        }
        let found = self.call(|provider| provider.find(new.clone())).await?;
        let found = found.filter(|intent| Some(&intent.reference) != payment.fee_intent.as_ref());
        Ok(found.filter(|intent| intent.state != IntentState::Cancelled))
    }

    /// Cancels an unpaid intent that is not for `minor`, and returns it as it then is. A lost
    /// region may have created it for its own bill. The next poll replaces it like any cancelled
    /// intent.
    async fn cancel_if_outdated(
        &self,
        intent: Intent,
        card: &Card,
        minor: u64,
    ) -> Result<Intent, ProviderError> {
        if !is_outdated(&intent, minor) {
            return Ok(intent);
        }
        let outdated = IntentRef { provider: card.provider.clone(), intent: intent.reference };
        let after_cancel = self.call(|provider| provider.cancel(outdated)).await?;
        if is_outdated(&after_cancel, minor) {
            let why = "an intent for another amount was not cancelled";
            return Err(ProviderError::Failed(why.to_owned()));
        }
        Ok(after_cancel)
    }

    /// Fails while an operator has switched payments off. The payment or refund then waits.
    pub(super) fn ensure_payments_enabled(&self) -> Result<(), ProviderError> {
        if self.env.are_payments_off() {
            Err(ProviderError::Unavailable("payments are off".to_owned()))
        } else {
            Ok(())
        }
    }

    /// Returns the result of a charge that has succeeded. An intent that the ledger did not create
    /// can have another amount.
    fn paid(&self, payment: &Payment, charged_minor: Option<u64>) -> Charge {
        let can_change = self.id.is_bill() && (self.env.level)() >= Level::FOURTH;
        let other = charged_minor.filter(|minor| *minor != payment.total_minor && can_change);
        let Some(minor) = other else { return Charge::Paid };
        warn!(
            payment = %self.id, amount_minor = payment.total_minor, charged_minor = minor,
            "card was charged another amount by a lost region or before a restore; correcting the bill"
        );
        Charge::PaidOther { minor }
    }

    async fn record_charge(&self, result: Charge) -> Result<Payment, Refusal> {
        let command = Command::RecordCharge { payment: self.id, result };
        let payment = self.store.propose_payment(self.id, None, command).await?;
        debug!(state = ?payment.state, "payment state changed");
        Ok(payment)
    }

    /// Calls the provider, within the limit on concurrent calls.
    pub(super) async fn call<'a, T>(
        &'a self,
        call: impl FnOnce(&'a dyn Provider) -> BoxFuture<'a, Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let response = call(&*self.provider);
        let _permit = self.in_flight.admit_call(self.id).await;
        response.await
    }

    /// Queries the provider for the state of the payment or its refund, and stores it.
    pub(super) async fn look_up(&self, state: &mut RetryState) -> Result<Progress, Refusal> {
        let payment = self.store.payment(self.id).await?;
        match payment.state {
            PaymentState::Processing => self.collect(state, payment).await,
            PaymentState::Failed(_) => Ok(self.look_up_failed(payment).await?),
            PaymentState::Paid => {
                let Some(refunds) = self.store.refunds(&payment).await? else {
                    return Ok(Progress::done(payment));
                };
                let (_, next_poll) = self.continue_refund(state, &payment, refunds).await?;
                Ok(Progress { payment, challenge: None, next_poll })
            }
            PaymentState::WrittenOff | PaymentState::Waiting(_) | PaymentState::AwaitsRegion => {
                Ok(Progress::done(payment))
            }
        }
    }

    /// Checks whether a failed payment has succeeded after all, because the payer may authenticate
    /// with their bank late.
    async fn look_up_failed(&self, payment: Payment) -> Result<Progress, StepError> {
        let Some(committed) = intent_of(&payment) else { return Ok(Progress::done(payment)) };
        let intent = self.call(|provider| provider.look_up(committed)).await?;
        match intent.state {
            IntentState::Succeeded => {
                Ok(Progress::done(self.record_charge(self.paid(&payment, intent.minor)).await?))
            }
            IntentState::Ready
            | IntentState::Declined(_)
            | IntentState::Authenticating(_)
            | IntentState::Processing
            | IntentState::Cancelled => Ok(Progress::done(payment)),
        }
    }

    /// At the payer's request, pays a bill that awaits approval, or retries a failed payment. If an
    /// attempt is already under way, reports its state instead.
    pub(super) async fn pay(
        &self,
        state: &mut RetryState,
        request: PayAgain,
    ) -> Result<Progress, Refusal> {
        let PayAgain { rider, idempotency, return_url, card, .. } = request;
        let payment = self.store.payment(self.id).await?;
        // A rider must not accept a bill in their sponsor's name.
        if payment.payer != rider || payment.id.is_sponsors() {
            return Err(Code::Unauthorized.into());
        }
        state.return_url = return_url;
        if let Some(idempotency) = idempotency
            && let Some(first) = self.store.previous_response(rider, idempotency).await?
        {
            // This is a repeated request, so it must not begin another attempt.
            first?;
            return self.look_up(state).await;
        }
        if payment.state.is_settled() {
            return Err(Code::PaymentSettled.into());
        }
        if payment.state == PaymentState::AwaitsRegion {
            return Ok(Progress::done(payment));
        }
        let readiness = if matches!(payment.state, PaymentState::Waiting(_)) {
            Ok(RetryReadiness::Ready { cancelled: None })
        } else {
            let saved = self.store.rider(rider).await?.card;
            let card = card.as_deref().cloned().or(saved).ok_or(Code::CardMissing)?;
            self.prepare_retry(state, &payment, card).await
        };
        match readiness {
            Ok(RetryReadiness::Ready { cancelled }) => {
                let command = Command::PayAgain { payment: self.id, cancelled, card };
                self.commit_and_collect(state, idempotency, command).await
            }
            Ok(RetryReadiness::UnderWay) => self.look_up(state).await,
            Err(StepError::Provider(ProviderError::Refused(why))) => {
                error!(payment = %self.id, error = why, "payment retry rejected by provider");
                Ok(Progress::done(payment))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Lets staff set the final amount of a bill that awaits approval or has failed. Any payment
    /// intent for the old amount is cancelled first.
    pub(super) async fn settle_bill(
        &self,
        state: &mut RetryState,
        request: SettleBill,
    ) -> Result<(), Refusal> {
        let SettleBill { minor, idempotency, extras_minor, .. } = request;
        let payment = self.payment_to_reduce().await?;
        if let Some(idempotency) = idempotency
            && let Some(first) = self.store.previous_response(payment.payer, idempotency).await?
        {
            return Ok(first.map(drop)?);
        }
        check_settlement(&payment, minor).map_err(|code| {
            if code == Code::SettlementTooLarge {
                Limit::new(payment.currency, payment.total_minor).refusal(code, "amount_minor")
            } else {
                code.into()
            }
        })?;
        self.cancel_intent(state, &payment).await?;
        let intent = payment.intent;
        let command = Command::SettleBill { payment: self.id, minor, intent, extras_minor };
        self.store.propose::<Payment>(idempotency, command).await?;
        Ok(())
    }

    /// If a payment's deadline has passed, charges a bill that was awaiting approval, or writes off
    /// a failed tip or a raise that has lapsed.
    pub(super) async fn expire(
        &self,
        state: &mut RetryState,
        payment: Payment,
    ) -> Result<Progress, Refusal> {
        if deadline(&payment).is_none_or(|at| self.env.clock.trusted() < at) {
            Ok(Progress::done(payment))
        } else if !self.id.is_bill() {
            self.write_off(state, None).await
        } else {
            self.commit_and_collect(state, None, Command::ChargeAfterNotice { payment: self.id })
                .await
        }
    }

    /// Commits a decision to pay, which the payer has made or a deadline has triggered. Then
    /// charges the card if necessary.
    async fn commit_and_collect(
        &self,
        state: &mut RetryState,
        idempotency: Option<Idempotency>,
        decision: Command,
    ) -> Result<Progress, Refusal> {
        let payment = self.store.propose_payment(self.id, idempotency, decision).await?;
        if payment.state == PaymentState::Processing {
            self.collect(state, payment).await
        } else {
            Ok(Progress::done(payment))
        }
    }

    /// Checks whether the payment can be tried again, and puts the rider's saved card on the
    /// payment intent. That clears the intent's old decline, which a later poll could mistake for a
    /// new one. If the intent cannot be used with that card, cancels the intent.
    async fn prepare_retry(
        &self,
        state: &RetryState,
        payment: &Payment,
        saved: Card,
    ) -> Result<RetryReadiness, StepError> {
        let is_under_way = payment.state == PaymentState::Processing;
        let Some(committed) = intent_of(payment) else {
            return Ok(if is_under_way {
                RetryReadiness::UnderWay
            } else {
                RetryReadiness::Ready { cancelled: None }
            });
        };
        let intent = self.call(|provider| provider.look_up(committed.clone())).await?;
        match intent.state {
            IntentState::Succeeded | IntentState::Processing => {
                return Ok(RetryReadiness::UnderWay);
            }
            IntentState::Ready if is_under_way => return Ok(RetryReadiness::UnderWay),
            // The payer is already authenticating with this card, so let that attempt continue.
            // Start anew only if they need a redirect to the bank's page, and the attempt has no
            // URL for it.
            IntentState::Authenticating(Challenge { redirect_url, .. })
                if is_under_way
                    && payment.card.as_ref() == Some(&saved)
                    && (redirect_url.is_some() || state.return_url.is_none()) =>
            {
                return Ok(RetryReadiness::UnderWay);
            }
            IntentState::Cancelled => {
                return Ok(RetryReadiness::Ready { cancelled: Some(committed.intent) });
            }
            IntentState::Ready | IntentState::Declined(_) | IntentState::Authenticating(_) => {}
        }
        if payment.card.as_ref().is_some_and(|card| can_share_intent(card, &saved)) {
            self.call(|provider| provider.set_card(committed, saved)).await?;
            return Ok(RetryReadiness::Ready { cancelled: None });
        }
        let after_cancel = self.call(|provider| provider.cancel(committed)).await?;
        match after_cancel.state {
            IntentState::Cancelled => {
                Ok(RetryReadiness::Ready { cancelled: Some(after_cancel.reference) })
            }
            IntentState::Ready
            | IntentState::Declined(_)
            | IntentState::Authenticating(_)
            | IntentState::Processing
            | IntentState::Succeeded => Ok(RetryReadiness::UnderWay),
        }
    }

    /// Cancels the intent, so that the card can't be charged any more, and gives up the amount.
    pub(super) async fn write_off(
        &self,
        state: &mut RetryState,
        idempotency: Option<Idempotency>,
    ) -> Result<Progress, Refusal> {
        let payment = self.payment_to_reduce().await?;
        match payment.state {
            PaymentState::Paid => return Err(Code::PaymentSettled.into()),
            PaymentState::AwaitsRegion => return Err(Code::AwaitsRegion.into()),
            PaymentState::WrittenOff => return Ok(Progress::done(payment)),
            PaymentState::Processing | PaymentState::Failed(_) | PaymentState::Waiting(_) => {}
        }
        self.cancel_intent(state, &payment).await?;
        let command = Command::WriteOff { payment: self.id, intent: payment.intent };
        let payment = self.store.propose_payment(self.id, idempotency, command).await?;
        Ok(Progress::done(payment))
    }

    /// Cancels the intent, so that the rider cannot pay twice, and marks the amount as paid in
    /// cash.
    pub(super) async fn record_cash(
        &self,
        state: &mut RetryState,
        receiver: Option<CashReceiver>,
        idempotency: Option<Idempotency>,
    ) -> Result<Progress, Refusal> {
        let mut payment = self.store.payment(self.id).await?;
        if !payment.state.is_settled() {
            self.cancel_intent(state, &payment).await?;
            let command =
                Command::RecordCash { payment: self.id, intent: payment.intent, receiver };
            payment = self.store.propose_payment(self.id, idempotency, command).await?;
        }
        // A repeat succeeds, but not a request that another payment has overtaken.
        if payment.cash_receiver() != Some(receiver.unwrap_or_default()) {
            return Err(Code::PaymentSettled.into());
        }
        Ok(Progress::done(payment))
    }

    /// Cancels the payment intent, so that the card can no longer be charged. Fails if the charge
    /// has already succeeded or is in progress.
    async fn cancel_intent(
        &self,
        state: &mut RetryState,
        payment: &Payment,
    ) -> Result<(), Refusal> {
        let Some(committed) = intent_of(payment) else { return Ok(()) };
        let after_cancel = self.call(|provider| provider.cancel(committed)).await;
        let after_cancel =
            after_cancel.map_err(|error| Refusal::from(StepError::Provider(error)))?;
        if after_cancel.state == IntentState::Cancelled {
            return Ok(());
        }
        if self.look_up(state).await?.payment.state == PaymentState::Paid {
            return Err(Code::PaymentSettled.into());
        }
        Err(Refusal::new(Code::Retry, "the provider is charging the card; nothing was changed"))
    }
}

/// Whether a new attempt to charge the card can begin.
enum RetryReadiness {
    /// The next attempt can begin. `cancelled` is the id of the previous intent, if that was
    /// cancelled.
    Ready { cancelled: Option<String> },
    /// The last attempt is still under way, or has succeeded.
    UnderWay,
}
