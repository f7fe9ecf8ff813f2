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
mod refund;
mod reports;
pub(crate) mod totals;

use super::registry::{Registry, Reply, response_of};
use super::{IN_FLIGHT_MAX, Runtime, RuntimeDeps};
use collect::Progress;
use domain::payments::provider::ProviderError;
use futures_util::future::join_all;
use ledger::BoxFuture;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::record::command::Idempotency;
use proto::record::payments::PaymentState;
use proto::record::{Payment, Refunds, Trip};
use proto::rpc::{GetBills, GetPayments, PaymentReply};
use proto::slot::frozen_hash;
use proto::{PaymentId, RiderId, TripId, WallMs};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::task::AbortHandle;
use tokio::time::timeout;

/// Maximum number of actors, besides those that requests start. While a provider is down, their
/// number grows. The payments beyond it wait in the state, and a later scan finds them. An actor
/// takes some kilobytes.
const ACTORS_MAX: u64 = 16_384;
/// Maximum number of calls to providers at once. At one second each, that is 20 times the rides of
/// a partition in a large city.
const CALLS_MAX: usize = 512;
/// Maximum number of callers that wait for an actor at once: a quarter of the requests in progress.
/// Requests about rides can use the rest, however slow a provider is.
const CALLERS_MAX: usize = IN_FLIGHT_MAX / 4;
/// A caller gets a response after this time, even if the provider has not responded yet.
const RESPONSE_WITHIN: Duration = Duration::from_secs(8);
/// A caller whose request is queued behind others of the same payment gives up after this time.
const GIVE_UP_AFTER: Duration = Duration::from_secs(9);
/// Maximum number of payments or bills in one response.
const PAGE_MAX: usize = 50;

/// The actors of the payments whose partitions this node leads.
pub(crate) struct Payments {
    actors: Registry<PaymentId, Message>,
    /// When the current attempts of the payments without a result began.
    open: Mutex<BTreeMap<PaymentId, WallMs>>,
    calls: Semaphore,
    callers: Semaphore,
}

impl Payments {
    pub(crate) fn new() -> Self {
        Self {
            actors: Registry::default(),
            open: Mutex::default(),
            calls: Semaphore::new(CALLS_MAX),
            callers: Semaphore::new(CALLERS_MAX),
        }
    }

    /// Takes a place for a caller that waits for an actor. Refuses the caller if too many wait.
    fn enter(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        self.callers.try_acquire().map_err(|_| Code::Overloaded.into())
    }

    /// Notes a payment without a result. A rider may pay days after the ride, so only the current
    /// attempt counts.
    fn note_open(&self, payment: &Payment) {
        self.open.lock().insert(payment.id, payment.tried_at);
    }

    /// Returns true if the payment's actor is running, or if no more actors may start.
    pub(crate) fn is_attended(&self, payment: PaymentId) -> bool {
        self.actors.has(payment) || self.actors.len() >= ACTORS_MAX
    }

    /// Returns how long the oldest payment has no result, in milliseconds; 0 if there is none.
    pub(crate) fn open_ms(&self, now: WallMs) -> u64 {
        self.open.lock().values().min().map_or(0, |tried_at| now.since(*tried_at))
    }

    /// Stops the actors of some payments.
    pub(crate) fn stop_those(&self, which: impl Fn(&PaymentId) -> bool) {
        self.actors.stop_those(&which);
        self.open.lock().retain(|payment, _| !which(payment));
    }

    /// Stops all actors.
    pub(crate) fn stop(&self) {
        self.stop_those(|_| true);
    }

    /// Waits for a call to a provider, of which there are only so many at once.
    async fn call<T>(
        &self,
        call: BoxFuture<'_, Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let _place = self.calls.acquire().await; // the semaphore is never closed
        call.await
    }
}

pub(crate) enum Message {
    /// Read the records and continue what is under way.
    Work,
    /// Charge the card again after a failure.
    Pay { rider: RiderId, idempotency: Option<Idempotency>, reply: Reply<PaymentReply> },
    /// Query the provider for the state. With `audit`, also for the refunds and disputes.
    LookUp { audit: bool, reply: Reply<PaymentReply> },
    /// Cancel the intent and give up the amount.
    WriteOff { idempotency: Option<Idempotency>, reply: Reply<PaymentReply> },
    /// Refund an amount, or all that is left.
    Refund { minor: Option<u64>, idempotency: Option<Idempotency>, reply: Reply<Refunds> },
}

impl Message {
    /// Returns true if the caller has given up.
    fn is_abandoned(&self) -> bool {
        match self {
            Self::Work => false,
            Self::Pay { reply, .. } | Self::LookUp { reply, .. } | Self::WriteOff { reply, .. } => {
                reply.is_closed()
            }
            Self::Refund { reply, .. } => reply.is_closed(),
        }
    }
}

struct PaymentActor {
    runtime: Runtime,
    id: PaymentId,
}

#[derive(Default)]
struct State {
    /// The timer of the message to continue. `None` if no such message is on its way.
    timer: Option<AbortHandle>,
    /// Number of calls in a row that brought no result.
    looks: u32,
    /// Whether the log says that the settings lack the payment's provider.
    is_reported: bool,
    /// The last request with an idempotency key.
    request: String,
    /// How often the provider has responded to it with status 5xx. Each needs a new key for the
    /// next try.
    failures: u16,
}

/// The pause before the next look at the provider, in milliseconds. `None` if nothing is under way.
type Pause = Option<u64>;

/// Returns a time from half of a pause to all of it, different for each payment. A new leader
/// starts thousands of actors at once, and a provider refuses most calls of one moment.
fn spread(payment: PaymentId, looks: u32, pause_ms: u64) -> u64 {
    let look = [&payment.to_raw().to_be_bytes()[..], &looks.to_be_bytes()].concat();
    pause_ms / 2 + frozen_hash(&look) % (pause_ms / 2 + 1)
}

impl Actor for PaymentActor {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<State, ActorProcessingErr> {
        Ok(State::default())
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        if message.is_abandoned() {
            if state.timer.is_none() {
                self.retire(&myself);
            }
            return Ok(());
        }
        // Each message looks at the provider, so the last look decides when the next one is due.
        // After a lost response, that is sooner than while the payer authenticates.
        if let Some(timer) = state.timer.take() {
            timer.abort();
        }
        let pause = match message {
            Message::Work => self.work(state).await,
            Message::Pay { rider, idempotency, reply } => {
                self.respond(reply, Box::pin(self.pay(state, rider, idempotency))).await
            }
            Message::LookUp { audit, reply } => {
                let work = async {
                    let progress = self.look_up(state).await?;
                    if audit {
                        self.audit(&progress.payment).await?;
                    }
                    Ok(progress)
                };
                self.respond(reply, work).await
            }
            Message::WriteOff { idempotency, reply } => {
                self.respond(reply, Box::pin(self.write_off(state, idempotency))).await
            }
            Message::Refund { minor, idempotency, reply } => {
                self.respond_to_refund(state, minor, idempotency, reply).await
            }
        };
        match pause {
            Some(pause_ms) => {
                let pause_ms = spread(self.id, state.looks, pause_ms);
                let timer = myself.send_after(Duration::from_millis(pause_ms), || Message::Work);
                state.timer = Some(timer.abort_handle());
            }
            None => self.retire(&myself),
        }
        Ok(())
    }
}

impl PaymentActor {
    /// Ends this actor. If something is under way all the same, the next scan for open work finds
    /// it.
    fn retire(&self, myself: &ActorRef<Message>) {
        let payments = &self.runtime.0.payments;
        payments.open.lock().remove(&self.id);
        payments.actors.retire(self.id, myself);
    }

    /// Continues the charge or the refund that is under way.
    async fn work(&self, state: &mut State) -> Pause {
        let payment = self.runtime.payment(self.id).await.ok()?;
        match payment.state {
            PaymentState::Processing => self.collect(state, payment).await.ok()?.pause,
            PaymentState::Paid => {
                let refunds = self.runtime.refunds(self.id).await.ok()??;
                self.continue_refund(state, &payment, refunds).await.ok()?.1
            }
            PaymentState::Failed(_) | PaymentState::WrittenOff => None,
        }
    }

    /// Sends the result of some work to a caller. If the work takes long, the caller gets the
    /// payment as it is, and the work continues.
    async fn respond(
        &self,
        reply: Reply<PaymentReply>,
        work: impl Future<Output = Result<Progress, Refusal>>,
    ) -> Pause {
        let mut work = pin!(work);
        let Ok(done) = timeout(RESPONSE_WITHIN, &mut work).await else {
            let payment = self.runtime.payment(self.id).await;
            let _caller_gone = reply.send(match payment {
                Ok(payment) => self.runtime.with_refunds(payment, None).await,
                Err(refusal) => Err(refusal),
            });
            return work.await.ok()?.pause;
        };
        let (response, pause) = match done {
            Ok(Progress { payment, client_secret, pause }) => {
                (self.runtime.with_refunds(payment, client_secret).await, pause)
            }
            Err(refusal) => (Err(refusal), None),
        };
        let _caller_gone = reply.send(response);
        pause
    }
}

impl Runtime {
    /// Charges the card of a payment or continues its refund, unless its actor does so already.
    pub(crate) fn work_on_payment(&self, id: PaymentId) {
        if !self.0.payments.is_attended(id) {
            self.tell_payment(id, Message::Work);
        }
    }

    fn tell_payment(&self, id: PaymentId, message: Message) {
        self.0
            .payments
            .actors
            .tell(id, message, || (PaymentActor { runtime: self.clone(), id }, ()));
    }

    /// Sends a message with a reply channel, and waits for the reply. Refuses the caller if too
    /// many wait already.
    pub(crate) async fn call_payment<T>(
        &self,
        id: PaymentId,
        message: impl FnOnce(Reply<T>) -> Message,
    ) -> Result<T, Refusal> {
        let _place = self.0.payments.enter()?;
        // A payment that does not exist needs no actor.
        self.payment(id).await?;
        let (reply, response) = oneshot::channel();
        self.tell_payment(id, message(reply));
        let response = timeout(GIVE_UP_AFTER, response_of("the payment's actor", response)).await;
        let response = response.unwrap_or_else(|_| {
            let detail = "other requests for this payment take long, so the result is unknown; \
                          send the request again to see it";
            Err(Refusal::new(Code::Retry, detail))
        });
        // A part of the work may be done.
        response.map_err(Refusal::after_effect)
    }

    /// Returns some payments of a rider, without those that do not exist.
    pub(crate) async fn payments(
        &self,
        request: GetPayments,
    ) -> Result<Vec<PaymentReply>, Refusal> {
        if request.payments.len() > PAGE_MAX {
            return Err(Code::TooLarge.into());
        }
        let read = request.payments.into_iter().map(|id| async move {
            match self.payment(id).await {
                Ok(payment) => self.with_refunds(payment, None).await.map(Some),
                Err(refusal) if refusal.code == Code::PaymentNotFound => Ok(None),
                Err(refusal) => Err(refusal),
            }
        });
        let found: Result<Vec<_>, Refusal> = join_all(read).await.into_iter().collect();
        Ok(found?.into_iter().flatten().collect())
    }

    /// Returns what a rider pays for some of their trips, without those that have no bill.
    pub(crate) async fn bills(&self, request: GetBills) -> Result<Vec<(TripId, u64)>, Refusal> {
        if request.trips.len() > PAGE_MAX {
            return Err(Code::TooLarge.into());
        }
        let read = request.trips.into_iter().map(|id| self.trip(id));
        let trips: Result<Vec<Trip>, Refusal> = join_all(read).await.into_iter().collect();
        let total = |trip: Trip| trip.bill.map(|bill| (trip.id, bill.total_minor()));
        Ok(trips?.into_iter().filter_map(total).collect())
    }

    /// Adds the refunds to a payment. Only a paid one can have any.
    async fn with_refunds(
        &self,
        payment: Payment,
        client_secret: Option<String>,
    ) -> Result<PaymentReply, Refusal> {
        let refunds = match payment.state {
            PaymentState::Paid => self.refunds(payment.id).await?,
            PaymentState::Processing | PaymentState::Failed(_) | PaymentState::WrittenOff => None,
        };
        Ok(PaymentReply { payment, refunds, client_secret })
    }

    /// Returns how long the oldest payment has no result, in milliseconds.
    pub(crate) fn payment_open_ms(&self) -> u64 {
        let RuntimeDeps { clock, .. } = self.deps();
        self.0.payments.open_ms(clock.wall())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_that_wait_for_a_provider_leave_places_to_rides() {
        let payments = Payments::new();
        let entered = (0..IN_FLIGHT_MAX).map_while(|_| payments.enter().ok());
        let waiting: Vec<_> = entered.collect();
        assert!((1..=IN_FLIGHT_MAX / 2).contains(&waiting.len()), "{} wait", waiting.len());
        let refused = payments.enter().map(drop).map_err(|refusal| refusal.code);
        assert_eq!(refused, Err(Code::Overloaded));
        drop(waiting);
        assert!(payments.enter().is_ok());
    }

    #[test]
    fn a_rider_who_pays_a_day_late_does_not_look_like_a_payment_that_waits_for_a_day() {
        let payments = Payments::new();
        let next_day = WallMs(24 * 60 * 60 * 1_000);
        payments.note_open(&Payment {
            id: PaymentId::from_raw(1),
            payer: RiderId::from_raw(1),
            payee: proto::DriverId::from_raw(1),
            total_minor: 500,
            currency: "EUR".parse().unwrap(),
            card: None,
            intent: None,
            attempt: 2,
            state: PaymentState::Processing,
            opened_at: WallMs(0),
            tried_at: next_day,
            settled_at: None,
            booking: samples::booking_id(1),
            city: samples::terms().need.city,
            class: samples::terms().need.kind,
            method: proto::record::payments::Method::Card,
        });
        assert_eq!(payments.open_ms(next_day.plus_ms(2_000)), 2_000);
    }

    /// After an hour without the provider, 16,000 payments wait. With a look every 10 s, most calls
    /// were refused for ever, because the provider serves a hundred a second.
    #[test]
    fn payments_that_wait_for_long_call_a_provider_rarely_and_not_together() {
        let mut state = State::default();
        let pauses: Vec<u64> = (0..50).map(|_| state.next_pause()).collect();
        assert_eq!(pauses[..5], [1_000, 2_000, 4_000, 10_000, 10_000]);
        let short: u64 = pauses.iter().filter(|pause| **pause <= 10_000).sum();
        assert_eq!((short, pauses[49]), (307_000, 120_000), "the first five minutes");

        let mut seconds = BTreeMap::new();
        for n in 0..16_000 {
            let pause_ms = spread(PaymentId::from_raw(n), 40, 120_000);
            *seconds.entry(pause_ms / 1_000).or_insert(0) += 1;
        }
        assert_eq!(seconds.first_key_value().map(|(second, _)| *second), Some(60));
        assert!(seconds.len() <= 61 && seconds.values().all(|calls| *calls < 400), "{seconds:?}");
    }

    /// A request without a response may still take effect. With another key, the provider would
    /// refund a second time.
    #[test]
    fn only_a_response_that_the_provider_has_failed_leads_to_another_key() {
        let mut state = State::default();
        assert_eq!(state.key("refund 1"), "refund 1");
        let mut key_after = |error: fn(String) -> ProviderError| {
            let _failed = state.keyed::<()>(Err(error(String::new())));
            state.key("refund 1")
        };
        assert_eq!(key_after(ProviderError::Lost), "refund 1");
        assert_eq!(key_after(ProviderError::Limited), "refund 1");
        assert_eq!(key_after(ProviderError::Failed), "refund 1-2");
        assert_eq!(key_after(ProviderError::Lost), "refund 1-2");
        assert_eq!(state.key("refund 2"), "refund 2");
    }

    #[test]
    fn a_request_is_dropped_if_its_caller_has_given_up() {
        let (reply, response) = oneshot::channel();
        let request = Message::LookUp { audit: false, reply };
        assert!(!request.is_abandoned() && !Message::Work.is_abandoned());
        drop(response);
        assert!(request.is_abandoned());
    }
}
