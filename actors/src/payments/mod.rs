//! The payment actors: one for each payment whose card is being charged, and for each refund under
//! way. An actor calls the provider, and stores each result before it takes the next step.
//!
//! A charge has these steps. Only the fourth one moves money.
//!
//! 1. The entry that ends the trip opens the payment.
//! 2. The actor creates a payment intent with the card.
//! 3. It commits the reference of the intent. If the payment has one already, that one counts.
//! 4. It confirms the committed intent, and the provider charges the card.
//! 5. It commits the result.
//!
//! After a lost response or a change of the leader, the next actor looks up the committed intent.
//! An intent succeeds at most once, so even an actor of a former leader does no harm.

mod collect;
pub(crate) mod fee;
mod refund;

use crate::IN_FLIGHT_MAX;
use crate::env::Env;
use crate::infra::Infra;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, OnRepair, ReplySender};
use collect::Progress;
use domain::payments::payment::deadline;
use domain::payments::provider::Provider;
use ledger::Partitions;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::quota::{FairPool, Holder, Permit};
use proto::record::command::{Command, Idempotency};
use proto::record::payments::{CashReceiver, PaymentState, RefundState};
use proto::record::{Key, Payment, Refunds, Trip};
use proto::rpc::{
    Challenge, GetBills, GetPayments, PayAgain, PaymentReply, RefundPayment, SettleBill,
};
use proto::slot::frozen_hash;
use proto::{BookingId, GroupId, PaymentId, TripId, WallMs};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

/// Maximum number of actors, besides those that requests start. While a provider is down, their
/// number grows. The payments beyond it wait in the state, and a later resync finds them. An actor
/// takes some kilobytes.
const PAYMENT_ACTORS_MAX: usize = 16_384;
/// Maximum number of calls to providers at once. At one second each, that is 20 times the rides of
/// a partition in a large city.
const PROVIDER_CALLS_MAX: usize = 512;
/// The longest pause before an actor asks again for one of these calls, in milliseconds.
const CALL_RETRY_MS: u64 = 1_000;
/// Maximum number of callers that wait for an actor at once: a quarter of the requests in progress.
/// Requests about rides can use the rest, however slow a provider is.
const WAITING_CALLERS_MAX: usize = IN_FLIGHT_MAX / 4;
/// A caller gets a response after this time, even if the provider has not responded yet.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);
/// A caller whose request is queued behind others of the same payment gives up after this time.
const CALLER_TIMEOUT: Duration = Duration::from_secs(9);
/// Maximum number of payments or bills in one response.
const PAGE_SIZE_MAX: usize = 50;

pub(crate) enum Message {
    /// Read the records and continue what is under way.
    Resume,
    /// Pay a waiting bill, or charge the card again after a failure.
    Pay { request: PayAgain, reply: ReplySender<PaymentReply> },
    /// Query the provider for the state. With `audit`, also for the refunds and disputes.
    LookUp { audit: bool, reply: ReplySender<PaymentReply> },
    /// Cancel the intent and give up the amount.
    WriteOff { idempotency: Option<Idempotency>, reply: ReplySender<PaymentReply> },
    /// Cancel the intent and mark the amount as paid in cash.
    RecordCash {
        receiver: Option<CashReceiver>,
        idempotency: Option<Idempotency>,
        reply: ReplySender<PaymentReply>,
    },
    /// Store the office's decision about a waiting or failed bill.
    Settle { request: SettleBill, reply: ReplySender<PaymentReply> },
    /// Refund an amount, or all that is left.
    Refund { request: RefundPayment, reply: ReplySender<Refunds> },
    /// Give up the refund with this number, unless the provider has it.
    Abandon { number: u16, reply: ReplySender<PaymentReply> },
}

impl Message {
    /// Returns true if the caller has given up.
    fn is_abandoned(&self) -> bool {
        match self {
            Self::Resume => false,
            Self::Pay { reply, .. }
            | Self::LookUp { reply, .. }
            | Self::WriteOff { reply, .. }
            | Self::Settle { reply, .. }
            | Self::Abandon { reply, .. }
            | Self::RecordCash { reply, .. } => reply.is_closed(),
            Self::Refund { reply, .. } => reply.is_closed(),
        }
    }
}

pub(crate) struct PaymentActor {
    /// The timer of the next [`Message::Resume`], if one is set.
    timer: Option<AbortHandle>,
    retries: RetryState,
    processor: Processor,
}

/// Takes the steps of one payment: calls to the provider, and commits of their results.
struct Processor {
    id: PaymentId,
    env: Arc<Env>,
    store: Arc<Store>,
    provider: Arc<dyn Provider>,
    in_flight: Arc<InFlight>,
}

#[derive(Default)]
struct RetryState {
    /// Number of calls in a row that brought no result.
    polls: u32,
    /// Whether the log says that the settings lack the payment's provider.
    is_reported: bool,
    /// The last request for an intent.
    request: String,
    /// How often the provider has responded to it with status 5xx. Each needs a new key for the
    /// next try.
    failures: u16,
    /// The return URL of the payer's last request. It is not stored: if a new leader confirms the
    /// intent without it, the payer's next request begins another attempt.
    return_url: Option<String>,
}

/// The delay before the next poll of the provider, in milliseconds. `None` if nothing is under way.
type NextPoll = Option<u64>;

/// Returns a time from half of a delay to all of it, different for each payment. A new leader
/// starts thousands of actors at once, and a provider refuses most calls of one moment.
fn with_jitter(payment: PaymentId, polls: u32, delay_ms: u64) -> u64 {
    let seed = [&payment.to_raw().to_be_bytes()[..], &polls.to_be_bytes()].concat();
    delay_ms / 2 + frozen_hash(&seed) % (delay_ms / 2 + 1)
}

impl Actor for PaymentActor {
    type Key = PaymentId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Payment;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        if message.is_abandoned() {
            if self.timer.is_none() {
                self.poll_later_or_stop(ctx, None);
            }
            return;
        }
        // Each message polls the provider, so the last poll decides when the next one is due.
        // After a lost response, that is sooner than while the payer authenticates.
        if let Some(timer) = self.timer.take() {
            timer.abort();
        }
        let Self { processor, retries: state, .. } = self;
        let next_poll = match message {
            Message::Resume => processor.resume(state).await,
            Message::Pay { request, reply } => {
                processor.respond(reply, Box::pin(processor.pay(state, request))).await
            }
            Message::LookUp { audit, reply } => {
                let work = async {
                    let progress = processor.look_up(state).await?;
                    if audit {
                        processor.audit(&progress.payment).await?;
                    }
                    Ok(progress)
                };
                Box::pin(processor.respond(reply, work)).await
            }
            Message::WriteOff { idempotency, reply } => {
                processor.respond(reply, Box::pin(processor.write_off(state, idempotency))).await
            }
            Message::RecordCash { receiver, idempotency, reply } => {
                let work = processor.record_cash(state, receiver, idempotency);
                processor.respond(reply, Box::pin(work)).await
            }
            Message::Abandon { number, reply } => {
                processor.respond(reply, Box::pin(processor.abandon_refund(number))).await
            }
            Message::Settle { request, reply } => {
                // The response may come before the charge, but not before the decision.
                let settled = Box::pin(processor.settle_bill(state, request)).await;
                let work = async {
                    settled?;
                    processor.look_up(state).await
                };
                processor.respond(reply, Box::pin(work)).await
            }
            Message::Refund { request, reply } => {
                Box::pin(processor.respond_to_refund(state, request, reply)).await
            }
        };
        self.poll_later_or_stop(ctx, next_poll);
    }

    /// An actor with a timer ignores wakes. Its own commits would else cut its backoff short.
    async fn reconcile(&mut self, ctx: &Context<Self>) -> bool {
        if self.timer.is_some() {
            return false;
        }
        let has_work = needs_actor(&self.processor.store, self.processor.id);
        if has_work {
            self.handle(ctx, Message::Resume).await;
        } else {
            self.poll_later_or_stop(ctx, None);
        }
        has_work
    }

    fn booking(&self, _: Option<&Message>) -> Option<BookingId> {
        let Processor { id, store, .. } = &self.processor;
        store.read_local(Key::Payment(*id)).map(|payment: Payment| payment.booking)
    }

    fn partition(id: PaymentId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl PaymentActor {
    /// Sets the timer for the next poll. If a step has failed and so names no delay, the record
    /// says whether the actor backs off or stops.
    fn poll_later_or_stop(&mut self, ctx: &Context<Self>, next_poll: NextPoll) {
        let Processor { id, store, in_flight, .. } = &self.processor;
        let retries = &mut self.retries;
        match next_poll.or_else(|| needs_actor(store, *id).then(|| retries.next_delay_ms())) {
            Some(delay_ms) => {
                let delay = Duration::from_millis(with_jitter(*id, retries.polls, delay_ms));
                self.timer = Some(ctx.send_after(delay, Message::Resume));
            }
            None => {
                in_flight.open.lock().remove(id);
                ctx.stop_if_idle();
            }
        }
    }
}

/// Returns true if a charge or a refund is under way, or the payment's deadline has passed.
fn needs_actor(store: &Store, id: PaymentId) -> bool {
    match store.read_live::<Payment>(Key::Payment(id)) {
        Some(payment) if payment.state == PaymentState::Processing => true,
        Some(payment) => deadline(&payment).is_some_and(|at| store.env.has_passed(at)),
        None => store
            .read_live(Key::Refunds(id))
            .is_some_and(|refunds: Refunds| refunds.state == RefundState::Processing),
    }
}

impl Processor {
    /// Returns the command that gives a payment from before feature level 4 its breakdown. That
    /// comes from its trip, which a command may no longer be able to read.
    async fn breakdown_command(
        &self,
        payment: &Payment,
        refunds: Option<Refunds>,
    ) -> Result<Option<Command>, Refusal> {
        let known = payment.breakdown.or_else(|| refunds?.breakdown);
        if known.is_some() || !self.id.is_bill() || (self.env.level)() < Level::FOURTH {
            return Ok(None);
        }
        // The trip of an erased rider is gone, and with it the knowledge of its tax.
        let trip = self.store.read_one::<Trip>(Key::Trip(self.id.trip())).await?;
        Ok(trip.and_then(|trip| trip.bill).map(|bill| Command::SetBreakdown {
            payment: Box::new(payment.clone()),
            billed: bill.breakdown(),
            refunds: refunds.map(Box::new),
        }))
    }

    /// Reads the payment for a settlement or a write-off.
    async fn payment_to_reduce(&self) -> Result<Payment, Refusal> {
        let payment = self.store.payment(self.id).await?;
        if !payment.state.is_settled()
            && let Some(command) = self.breakdown_command(&payment, None).await?
        {
            return self.store.propose_payment(self.id, None, command).await;
        }
        Ok(payment)
    }

    /// Continues the charge or the refund that is under way, or acts on a deadline.
    async fn resume(&self, state: &mut RetryState) -> NextPoll {
        let payment = self.store.payment(self.id).await.ok()?;
        match payment.state {
            PaymentState::Processing => self.collect(state, payment).await.ok()?.next_poll,
            PaymentState::Paid => {
                let refunds = self.store.refunds(&payment).await.ok()??;
                self.continue_refund(state, &payment, refunds).await.ok()?.1
            }
            PaymentState::Failed(_) | PaymentState::Waiting(_) => {
                Box::pin(self.expire(state, payment)).await.ok()?.next_poll
            }
            PaymentState::WrittenOff | PaymentState::AwaitsRegion => None,
        }
    }

    /// Sends the result of some work to a caller. If the work takes long, the caller gets the
    /// payment as it is, and the work continues.
    async fn respond(
        &self,
        reply: ReplySender<PaymentReply>,
        work: impl Future<Output = Result<Progress, Refusal>>,
    ) -> NextPoll {
        let mut work = pin!(work);
        let Ok(done) = timeout(RESPONSE_TIMEOUT, &mut work).await else {
            let payment = self.store.payment(self.id).await;
            let _caller_gone = reply.send(match payment {
                Ok(payment) => with_refunds(&self.store, payment, None).await,
                Err(refusal) => Err(refusal),
            });
            return work.await.ok()?.next_poll;
        };
        let (response, next_poll) = match done {
            Ok(Progress { payment, challenge, next_poll }) => {
                (with_refunds(&self.store, payment, challenge).await, next_poll)
            }
            Err(refusal) => (Err(refusal), None),
        };
        let _caller_gone = reply.send(response);
        next_poll
    }
}

/// Adds the refunds to a payment. Only a paid one can have any.
async fn with_refunds(
    store: &Store,
    payment: Payment,
    challenge: Option<Challenge>,
) -> Result<PaymentReply, Refusal> {
    let refunds = match payment.state {
        PaymentState::Paid => store.refunds(&payment).await?,
        PaymentState::Processing
        | PaymentState::Failed(_)
        | PaymentState::WrittenOff
        | PaymentState::AwaitsRegion
        | PaymentState::Waiting(_) => None,
    };
    Ok(PaymentReply { payment, refunds, challenge })
}

/// Tracks and limits the work in progress of all payment actors.
pub(crate) struct InFlight {
    /// When the current attempt of each payment without a result began.
    open: Mutex<BTreeMap<PaymentId, WallMs>>,
    calls: FairPool,
    callers: FairPool,
}

impl InFlight {
    fn new() -> Self {
        Self {
            open: Mutex::default(),
            calls: FairPool::new(PROVIDER_CALLS_MAX),
            callers: FairPool::new(WAITING_CALLERS_MAX),
        }
    }

    /// Acquires a permit for a caller that waits for an actor. Refuses the caller if too many wait.
    fn admit_caller(&self, payment: PaymentId) -> Result<Permit, Refusal> {
        let permit = self.callers.try_acquire(Holder::of_slot(payment.slot()));
        permit.ok_or_else(|| Code::Overloaded.into())
    }

    /// Waits for the permit to call a provider. If the provider of one tenant hangs, the payments
    /// of the others do not wait for it.
    async fn admit_call(&self, payment: PaymentId) -> Permit {
        loop {
            if let Some(permit) = self.calls.try_acquire(Holder::of_slot(payment.slot())) {
                return permit;
            }
            sleep(Duration::from_millis(with_jitter(payment, 0, CALL_RETRY_MS))).await;
        }
    }

    /// Notes a payment without a result. A rider may pay days after the ride, so only the current
    /// attempt counts.
    fn track(&self, payment: &Payment) {
        self.open.lock().insert(payment.id, payment.tried_at);
    }

    fn open_ms(&self, now: WallMs) -> u64 {
        self.open.lock().values().min().map_or(0, |tried_at| now.since(*tried_at))
    }

    pub(crate) fn remove_where(&self, matches: impl Fn(&PaymentId) -> bool) {
        self.open.lock().retain(|payment, _| !matches(payment));
    }
}

/// The payments of the partitions that this node leads.
pub(crate) struct Payments {
    pub(crate) actors: Arc<Mailboxes<PaymentActor>>,
    pub(crate) in_flight: Arc<InFlight>,
    store: Arc<Store>,
}

impl Payments {
    pub(crate) fn new(infra: &Infra, provider: Arc<dyn Provider>) -> Arc<Self> {
        let in_flight = Arc::new(InFlight::new());
        let actors = infra.mailboxes({
            let in_flight = in_flight.clone();
            move |infra, id| PaymentActor {
                timer: None,
                retries: RetryState::default(),
                processor: Processor {
                    id,
                    env: infra.env.clone(),
                    store: infra.store.clone(),
                    provider: provider.clone(),
                    in_flight: in_flight.clone(),
                },
            }
        });
        Arc::new(Self { actors, in_flight, store: infra.store.clone() })
    }

    /// Returns how long the oldest payment has no result, in milliseconds; 0 if there is none.
    pub(crate) fn oldest_open_ms(&self, now: WallMs) -> u64 {
        // An actor that panics while it stops has no successor that would remove its entry.
        self.in_flight.remove_where(|id| !self.actors.contains(*id));
        self.in_flight.open_ms(now)
    }

    pub(crate) fn wake(&self, id: PaymentId, on_repair: &OnRepair) {
        let has_room = self.actors.running() < PAYMENT_ACTORS_MAX;
        self.actors.wake(id, on_repair, || has_room && needs_actor(&self.store, id));
    }

    /// Sends a message with a reply channel, and waits for the reply. Refuses the caller if too
    /// many wait already.
    pub(crate) async fn request<T>(
        &self,
        id: PaymentId,
        message: impl FnOnce(ReplySender<T>) -> Message,
    ) -> Result<T, Refusal> {
        let _permit = self.in_flight.admit_caller(id)?;
        // A payment that does not exist needs no actor.
        self.store.payment(id).await?;

        let response = timeout(CALLER_TIMEOUT, self.actors.call(id, message)).await;
        let response = response.unwrap_or_else(|_| {
            let detail = "other requests for this payment take long, so the result is unknown; \
                          send the request again to see it";
            Err(Refusal::new(Code::Retry, detail))
        });
        // A part of the work may be done.
        response.map_err(Refusal::after_effect)
    }

    /// Returns some payments of a partition, without those that do not exist.
    pub(crate) async fn list(&self, request: GetPayments) -> Result<Vec<PaymentReply>, Refusal> {
        if request.payments.len() > PAGE_SIZE_MAX {
            return Err(Code::TooLarge.into());
        }
        let keys: Vec<Key> = request.payments.into_iter().map(Key::Payment).collect();
        self.store.barrier(request.slot).await?;
        let records = self.store.read_many(request.slot, keys.clone()).await?;
        let mut payments = Vec::new();
        for key in keys {
            payments.extend(records.get::<Payment>(key)?);
        }
        let refunds = self.store.read_refunds(request.slot, &payments).await?;
        let found = payments.into_iter().zip(refunds);
        Ok(found
            .map(|(payment, refunds)| PaymentReply { payment, refunds, challenge: None })
            .collect())
    }

    /// Returns what a rider pays for some of their trips, without those that have no bill.
    pub(crate) async fn bills(&self, request: GetBills) -> Result<Vec<(TripId, u64)>, Refusal> {
        if request.trips.len() > PAGE_SIZE_MAX {
            return Err(Code::TooLarge.into());
        }
        let mut keys = Vec::new();
        for &id in &request.trips {
            keys.extend([Key::Trip(id), Key::Payment(PaymentId::of(id))]);
        }
        self.store.barrier(request.slot).await?;
        let records = self.store.read_many(request.slot, keys).await?;
        let mut bills = Vec::new();
        for id in request.trips {
            let trip = records.get::<Trip>(Key::Trip(id))?;
            let Some(bill) = trip.and_then(|trip| trip.bill) else { continue };
            // The office may have reduced the bill.
            let payment = records.get::<Payment>(Key::Payment(PaymentId::of(id)))?;
            bills.push((id, payment.map_or(bill.total_minor(), |payment| payment.total_minor)));
        }
        Ok(bills)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::payments::provider::ProviderError;
    use tokio::sync::oneshot;

    #[test]
    fn callers_that_wait_for_a_provider_leave_places_to_rides() {
        let payments = InFlight::new();
        let entered =
            (0..IN_FLIGHT_MAX).map_while(|_| payments.admit_caller(PaymentId::from_raw(1)).ok());
        let waiting: Vec<_> = entered.collect();
        assert!((1..=IN_FLIGHT_MAX / 2).contains(&waiting.len()), "{} wait", waiting.len());
        let refused =
            payments.admit_caller(PaymentId::from_raw(1)).map(drop).map_err(|refusal| refusal.code);
        assert_eq!(refused, Err(Code::Overloaded));
        drop(waiting);
        assert!(payments.admit_caller(PaymentId::from_raw(1)).is_ok());
    }

    #[test]
    fn a_rider_who_pays_a_day_late_does_not_look_like_a_payment_that_waits_for_a_day() {
        let payments = InFlight::new();
        let next_day = WallMs(24 * 60 * 60 * 1_000);
        payments.track(&Payment { attempt: 2, tried_at: next_day, ..samples::payment() });
        assert_eq!(payments.open_ms(next_day.plus_ms(2_000)), 2_000);
    }

    /// After an hour without the provider, 16,000 payments wait. With a poll every 10 s, most calls
    /// were refused for ever, because the provider serves a hundred a second.
    #[test]
    fn payments_that_wait_for_long_call_a_provider_rarely_and_not_together() {
        let mut state = RetryState::default();
        let pauses: Vec<u64> = (0..50).map(|_| state.next_delay_ms()).collect();
        assert_eq!(pauses[..5], [1_000, 2_000, 4_000, 10_000, 10_000]);
        let short: u64 = pauses.iter().filter(|next_poll| **next_poll <= 10_000).sum();
        assert_eq!((short, pauses[49]), (307_000, 120_000), "the first five minutes");

        let mut seconds = BTreeMap::new();
        for n in 0..16_000 {
            let delay_ms = with_jitter(PaymentId::from_raw(n), 40, 120_000);
            *seconds.entry(delay_ms / 1_000).or_insert(0) += 1;
        }
        assert_eq!(seconds.first_key_value().map(|(second, _)| *second), Some(60));
        assert!(seconds.len() <= 61 && seconds.values().all(|calls| *calls < 400), "{seconds:?}");
    }

    /// A request without a response may still take effect. With another key, the provider would
    /// create a second intent.
    #[test]
    fn only_a_response_that_the_provider_has_failed_leads_to_another_key() {
        let mut state = RetryState::default();
        assert_eq!(state.key("intent 1"), "intent 1");
        let mut key_after = |error: fn(String) -> ProviderError| {
            let _failed = state.record_result::<()>(Err(error(String::new())));
            state.key("intent 1")
        };
        assert_eq!(key_after(ProviderError::Lost), "intent 1");
        assert_eq!(key_after(ProviderError::Limited), "intent 1");
        assert_eq!(key_after(ProviderError::Failed), "intent 1-2");
        assert_eq!(key_after(ProviderError::Lost), "intent 1-2");
        assert_eq!(state.key("intent 2"), "intent 2");
    }

    #[test]
    fn a_request_is_dropped_if_its_caller_has_given_up() {
        let (reply, response) = oneshot::channel();
        let request = Message::LookUp { audit: false, reply };
        assert!(!request.is_abandoned() && !Message::Resume.is_abandoned());
        drop(response);
        assert!(request.is_abandoned());
    }
}
