//! The steps of a refund. The record says which refund is under way, so a new leader looks for that
//! one before it repeats the request.

use super::collect::{Progress, StepError, intent_of};
use super::{NextPoll, Processor, RESPONSE_TIMEOUT, RetryState};
use crate::supervisor::ReplySender;
use domain::payments::payment::{
    may_have_archived_refunds, no_refunds, reconcile_refunds, settle_refund,
};
use domain::payments::provider::{NewRefund, ProviderError};
use domain::seeded_bugs::SeededBug;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{PaymentState, RefundState};
use proto::record::{Key, Payment, Refunds};
use proto::rpc::RefundPayment;
use std::pin::pin;
use tokio::time::timeout;
use tracing::{debug, error, warn};

impl Processor {
    /// Refunds an amount, and sends the result to the caller. If the provider takes long, the
    /// caller gets the refund under way.
    pub(super) async fn respond_to_refund(
        &self,
        state: &mut RetryState,
        request: RefundPayment,
        reply: ReplySender<Refunds>,
    ) -> NextPoll {
        let (payment, started) = match self.start_refund(request).await {
            Ok(started) => started,
            Err(refusal) => {
                let _caller_gone = reply.send(Err(refusal));
                return None;
            }
        };
        let mut work = pin!(self.continue_refund(state, &payment, started));
        let Ok(done) = timeout(RESPONSE_TIMEOUT, &mut work).await else {
            let _caller_gone = reply.send(Ok(started));
            return work.await.ok()?.1;
        };
        let (response, next_poll) = match done {
            Ok((refunds, next_poll)) => (Ok(refunds), next_poll),
            Err(refusal) => (Err(refusal), None),
        };
        let _caller_gone = reply.send(response);
        next_poll
    }

    /// Commits that a refund is under way. A repeated request gets the state of its first refund,
    /// also after later ones.
    async fn start_refund(&self, request: RefundPayment) -> Result<(Payment, Refunds), Refusal> {
        let RefundPayment { minor, extras_minor, idempotency, .. } = request;
        let payment = self.store.payment(self.id).await?;
        let is_refundable = payment.state == PaymentState::Paid
            && !may_have_archived_refunds(&payment, self.env.clock.wall());
        if is_refundable && let Some(command) = self.breakdown_command(&payment, None).await? {
            self.store.propose::<Refunds>(None, command).await?;
        }
        let command =
            Command::StartRefund { payment: Box::new(payment.clone()), minor, extras_minor };
        let started = self.store.propose::<Refunds>(idempotency, command).await?;
        let last = self.store.refunds(&payment).await?.unwrap_or(started);
        let own = if last.number == started.number {
            last
        } else if payment.card.is_none() {
            started
        } else {
            self.earlier_refund(&payment, started).await?
        };
        Ok((payment, own))
    }

    /// Returns the result of a refund that a later one has followed. The record has only the last
    /// one, so the provider is queried. Nothing is refunded here.
    async fn earlier_refund(
        &self,
        payment: &Payment,
        started: Refunds,
    ) -> Result<Refunds, Refusal> {
        let intent = intent_of(payment).ok_or(Refusal::from(Code::PaymentNotFound))?;
        let number = started.number;
        let known = self.call(|provider| provider.look_up_refund(intent, self.id, number)).await;
        let known = known.map_err(|error| Refusal::from(StepError::Provider(error)))?;
        let mut own = started;
        // A later refund starts only after the result of this one. So a refund that the provider
        // does not have was refused.
        settle_refund(&mut own, number, known == Some(RefundState::Refunded));
        Ok(own)
    }

    /// Compares what has gone back to the payer of a paid payment with the provider's records, and
    /// takes over its sums. A refund can fail days after it has succeeded, people can refund in the
    /// provider's console, and the payer's bank can take the money back.
    pub(super) async fn audit(&self, payment: &Payment) -> Result<(), Refusal> {
        let intent = intent_of(payment).filter(|_| payment.state == PaymentState::Paid);
        let Some(intent) = intent else { return Ok(()) };
        let mut known = self.store.refunds(payment).await?.unwrap_or_else(|| no_refunds(payment));
        let returned = match self.call(|provider| provider.returned(intent)).await {
            Ok(returned) => returned,
            // The account is closed, so nothing changes there any more.
            Err(ProviderError::Refused(_)) => return Ok(()),
            Err(error) => return Err(StepError::Provider(error).into()),
        };
        if reconcile_refunds(known, &known, returned) == known {
            return Ok(());
        }
        if self.may_have_lost_refunds(payment) {
            error!(
                payment = %self.id, provider_totals = ?returned,
                "refunds and disputes differ from the provider, but their record may have been \
                 lost with the archive database; the accounts are not corrected"
            );
            return Ok(());
        }
        warn!(
            payment = %self.id, provider_totals = ?returned,
            "correcting refunds and disputes to match the provider"
        );
        if let Some(command) = self.breakdown_command(payment, Some(known)).await? {
            known.breakdown = self.store.propose::<Refunds>(None, command).await?.breakdown;
        }
        let command = Command::CorrectRefunds { known, returned };
        self.store.propose::<Refunds>(None, command).await.map(drop)
    }

    /// Returns true if the newest record of a payment's refunds may be among those whose loss an
    /// operator has accepted. The accounts still have its sums, so a correction would count them
    /// twice.
    fn may_have_lost_refunds(&self, payment: &Payment) -> bool {
        (self.env.archive_lost_at)().is_some_and(|at| may_have_archived_refunds(payment, at))
            && self.store.read_local::<Refunds>(Key::Refunds(self.id)).is_none()
    }

    /// Continues a refund under way, as far as that is possible now.
    pub(super) async fn continue_refund(
        &self,
        state: &mut RetryState,
        payment: &Payment,
        refunds: Refunds,
    ) -> Result<(Refunds, NextPoll), Refusal> {
        if refunds.state != RefundState::Processing {
            return Ok((refunds, None));
        }
        let decided = match self.refund(payment, &refunds).await {
            Ok(decided) => decided,
            Err(StepError::Ledger(refusal)) => return Err(refusal),
            Err(StepError::Provider(error)) => match state.on_error(payment, error) {
                Ok(delay_ms) => return Ok((refunds, Some(delay_ms))),
                Err(why) => {
                    error!(payment = %self.id, error = why, "refund rejected by provider");
                    RefundState::Refused
                }
            },
        };
        let refunded = match decided {
            RefundState::Processing => return Ok((refunds, Some(state.next_delay_ms()))),
            RefundState::Refunded => true,
            RefundState::Refused => false,
        };
        let Refunds { number, .. } = refunds;
        if refunded {
            debug!(refund_number = number, "payment provider accepted a refund");
        } else {
            debug!(refund_number = number, "payment provider declined a refund");
        }
        let command = Command::SettleRefund { payment: self.id, number, refunded };
        Ok((self.store.propose::<Refunds>(None, command).await?, None))
    }

    /// Gives up a refund on the word of staff, who have seen that the provider will not make it.
    pub(super) async fn abandon_refund(&self, number: u16) -> Result<Progress, Refusal> {
        let payment = self.store.payment(self.id).await?;
        let refunds = self.store.refunds(&payment).await?;
        let is_open =
            refunds.is_some_and(|it| (it.number, it.state) == (number, RefundState::Processing));
        if let Some(intent) = intent_of(&payment).filter(|_| is_open) {
            let known =
                self.call(|provider| provider.look_up_refund(intent, self.id, number)).await;
            let refunded = match known.map_err(StepError::Provider)? {
                Some(RefundState::Processing) => return Err(Code::RefundProcessing.into()),
                Some(RefundState::Refunded) => true,
                Some(RefundState::Refused) | None => false,
            };
            let command = Command::SettleRefund { payment: self.id, number, refunded };
            self.store.propose::<Refunds>(None, command).await?;
        }
        Ok(Progress::done(payment))
    }

    async fn refund(&self, payment: &Payment, refunds: &Refunds) -> Result<RefundState, StepError> {
        let intent = intent_of(payment).ok_or(Refusal::from(Code::PaymentNotFound))?;
        let Refunds { number, minor, currency, .. } = *refunds;
        // The key never changes, because the provider may still complete a refund to which it has
        // responded with 500. It replays that response until it forgets the key, after a day.
        let mut key = format!("{}-refund-{number}", self.id);
        if self.env.seeded_bugs.has(SeededBug::RefundWithoutLookUp) {
            key = format!("{key}-{}", self.env.rng.random());
        } else {
            let of = intent.clone();
            let known = self.call(|provider| provider.look_up_refund(of, self.id, number)).await?;
            if let Some(known) = known {
                return Ok(known);
            }
        }
        self.ensure_payments_enabled()?;
        let new = NewRefund { intent, payment: self.id, number, key, minor, currency };
        Ok(self.call(|provider| provider.refund(new)).await?)
    }
}
