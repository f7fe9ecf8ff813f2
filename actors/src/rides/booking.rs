//! The booking actor: carries out what the dispatch core decides for one booking that searches for
//! a driver. Changes of the booking itself (assign, cancel) go directly to the ledger. The actor
//! only receives that the booking is settled, and then stops.

mod advice;
mod cancel;
mod candidates;
mod chosen;
mod explain;
mod offer;
mod reassign;
mod release;
mod yield_request;

use crate::positions::replicas::ReadPreference;
use crate::registry::Registry;
use crate::stages::Part;
use crate::{REDRIVE_FIRST_MS, REDRIVE_MAX_MS, Runtime, RuntimeDeps};
use candidates::BookingSearch;
use domain::matching::advice::CallLimiter;
use domain::matching::dispatch::{
    AskedDrivers, Dispatch, Effect, Event, Origin, Prospect, Ranked, Start,
};
use domain::rides::booking::{self, schedule};
use domain::seeded_bugs::SeededBug;
use futures_util::future::join;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::command::Command;
use proto::record::matching::explain::Explanation;
use proto::record::positions::cell::{Candidate, Demand};
use proto::record::{Attempt, Booking, BookingState, Key, Offer};
use proto::rpc::{HoldResponse, OfferNews, Withdraw};
use proto::{BookingId, Code, DriverId, MonoMs, OfferId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{debug, warn};

/// Time limit for releasing the drivers of ended offers: one release with its timeout of a second,
/// and a part of another. A cancel that takes longer returns `RETRY`.
const SETTLE_WITHIN: Duration = Duration::from_millis(1_500);

/// The actors of the bookings on this node.
#[derive(Default)]
pub(crate) struct Bookings {
    /// Actors that search for a driver.
    actors: Registry<BookingId, Message>,
    /// Actors that search for a better driver.
    watches: Registry<BookingId, reassign::Message>,
    advice_calls: Mutex<CallLimiter>,
}

impl Bookings {
    /// Returns the number of dispatches in progress.
    pub(crate) fn len(&self) -> u64 {
        self.actors.len()
    }

    /// Returns true if a booking has an actor of any kind.
    pub(crate) fn has(&self, id: BookingId) -> bool {
        self.actors.has(id) || self.watches.has(id)
    }

    /// Reports that a booking has the driver of this offer. Its search ends.
    pub(crate) fn assigned(&self, id: BookingId, offer: OfferId) {
        self.actors.send_if_running(id, Message::Settled(Some(offer)));
    }

    /// Reports that an offer ended, to the actor that made it.
    pub(crate) fn offer_ended(&self, id: BookingId, offer: OfferId, news: OfferNews) {
        if !self.actors.send_if_running(id, Message::News(offer, news)) {
            self.watches.send_if_running(id, reassign::Message::News(offer, news));
        }
    }

    /// Reports to a waiting booking that a driver has become free.
    pub(crate) fn wake(&self, id: BookingId, car: Candidate) {
        self.actors.send_if_running(id, Message::Wake(car));
    }

    /// Stops all actors of some bookings.
    pub(crate) fn stop_those(&self, which: impl Fn(&BookingId) -> bool) {
        self.actors.stop_those(&which);
        self.watches.stop_those(&which);
    }

    /// Stops all actors.
    pub(crate) fn stop(&self) {
        self.stop_those(|_| true);
    }
}

/// Receives the response of a driver's actor to an offer. `None` after a timeout.
type HoldReply = oneshot::Sender<Option<HoldResponse>>;

enum Message {
    /// The booking has just been created.
    Begin(Box<Booking>),
    /// Read the record and continue from it. This node has just become the leader of the partition,
    /// or the booking must search again.
    Recover,
    /// An event for the dispatch core.
    Happened(Event),
    /// The driver's actor reports that an offer ended.
    News(OfferId, OfferNews),
    /// An operator has offered the booking to a driver of their choice. The offer is recorded.
    Chosen(Box<Offer>, HoldReply),
    /// A driver has become free.
    Wake(Candidate),
    /// The booking is settled. Contains the offer that won it, or `None` if it was cancelled or
    /// expired.
    Settled(Option<OfferId>),
    /// The timer for this time fired.
    Due(MonoMs),
    /// Record that no driver was found, or try that again.
    Expire,
    /// Return the attempts so far, for the booking's record.
    Attempts(oneshot::Sender<Vec<Attempt>>),
    /// Return the full explanation.
    Explain(oneshot::Sender<Explanation>),
}

struct BookingActor {
    runtime: Runtime,
    id: BookingId,
}

/// The dispatch in progress. `None` before it begins and after it ends.
type State = Option<Running>;

struct Running {
    /// The booking when the dispatch began. The fields that are read never change.
    booking: Booking,
    dispatch: Dispatch,
    /// The term in which this node leads the booking's partition.
    term: u64,
    /// The earliest timer that is set, so that each deadline sets only one.
    due_at: Option<MonoMs>,
    expire_pause_ms: u64,
    /// The operator's offer that is being sent, and who waits for the response to it.
    chosen: Option<(OfferId, HoldReply)>,
    /// The end is recorded, and the message about it is in the mailbox.
    settled: bool,
    /// The booking got a driver.
    found: bool,
}

impl Actor for BookingActor {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<State, ActorProcessingErr> {
        Ok(None)
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Begin(booking) if state.is_none() => {
                self.begin(&myself, state, *booking).await
            }
            Message::Recover if state.is_none() => match self.runtime.booking(self.id).await {
                Ok(booking) if booking.state.is_searching() => {
                    self.begin(&myself, state, booking).await;
                }
                Ok(booking) => {
                    // A booking with a driver may have an offer to a better one in progress.
                    self.runtime.watch_booking(&booking);
                    self.runtime.0.bookings.actors.retire(self.id, &myself);
                }
                Err(refusal) if refusal.code == Code::NotOwner => {
                    // The current leader of the partition recovers the booking.
                    self.runtime.0.bookings.actors.retire(self.id, &myself);
                }
                Err(refusal) if refusal.code.retryable() => {
                    let pause = Duration::from_millis(REDRIVE_MAX_MS);
                    myself.send_after(pause, || Message::Recover);
                }
                Err(refusal) => {
                    warn!(booking = %self.id, %refusal, "failed to recover a booking");
                    self.runtime.0.bookings.actors.retire(self.id, &myself);
                }
            },
            Message::Begin(_) | Message::Recover => {}
            Message::Happened(event) => self.step(&myself, state, event).await,
            Message::News(offer, news) => self.step(&myself, state, Event::News(offer, news)).await,
            Message::Chosen(offer, reply) => {
                if let Some(running) = state {
                    running.chosen = Some((offer.id, reply));
                }
                self.step(&myself, state, Event::Chosen(*offer)).await;
            }
            Message::Wake(candidate) => self.woken(&myself, state, candidate).await,
            Message::Settled(won) => {
                if won.is_some()
                    && let Some(running) = state
                {
                    running.found = true;
                    self.runtime.0.counters.assignments.add(1);
                    self.runtime.overload().assigned();
                    let RuntimeDeps { stages, clock, .. } = self.runtime.deps();
                    stages.assigned(clock.wall().since(running.booking.opened_at));
                }
                self.step(&myself, state, Event::Settled(won)).await;
            }
            Message::Due(at) => {
                if let Some(running) = state
                    && running.due_at == Some(at)
                {
                    running.due_at = None;
                }
                self.step(&myself, state, Event::Tick).await;
            }
            Message::Expire => self.expire(&myself, state).await,
            Message::Attempts(reply) => {
                if let Some(running) = state {
                    let _caller_gone = reply.send(self.attempts(running));
                }
            }
            Message::Explain(reply) => {
                if let Some(running) = state {
                    let _caller_gone = reply.send(self.explanation(running, true));
                }
            }
        }
        Ok(())
    }

    /// Saves the explanation, because an actor may be stopped when another node becomes leader.
    async fn post_stop(
        &self,
        _: ActorRef<Message>,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(running) = state.take() {
            self.save_explanation(&running);
        }
        Ok(())
    }
}

impl BookingActor {
    async fn begin(&self, myself: &ActorRef<Message>, state: &mut State, booking: Booking) {
        let deps = self.runtime.deps();
        let now = deps.clock.mono();
        // A ride for later does not expire by a time that is in doubt. Any other rider may have left long ago.
        let wall =
            if booking.schedule.is_some() { deps.clock.trusted() } else { deps.clock.wall() };
        let age_ms = wall.since(booking.opened_at);
        let usual = deps.policy.load().of(&booking);
        let start = Start {
            age_ms,
            ride_ms: u64::from(booking.quote.duration_s) * 1_000,
            attempt: booking.attempt,
            asked: AskedDrivers::of(&booking),
            pending: booking::pending(&booking).cloned().collect(),
            origin: Origin {
                is_replacement: booking.replaces.is_some(),
                is_scheduled: schedule::is_booked_ahead(&booking),
                late_after_ms: schedule::late_after_ms(&usual, &booking),
            },
        };
        let mut effects = Vec::new();
        let mut policy = schedule::policy_of(&usual, &booking);
        if deps.seeded_bugs.has(SeededBug::ShortPickupCap) {
            policy.pickup_cap_ms = policy.crowded_cap_ms;
        }
        let dispatch = Dispatch::begin(now, policy, start, &mut effects);
        let partitions = &deps.partitions;
        let led = partitions.ledger().leadership();
        let term = led.borrow().get(&partitions.group(self.id.slot())).map_or(0, |term| term.0);
        *state = Some(Running {
            booking,
            dispatch,
            term,
            due_at: None,
            expire_pause_ms: REDRIVE_FIRST_MS,
            chosen: None,
            settled: false,
            found: false,
        });
        self.act(myself, state, effects).await;
    }

    async fn woken(&self, myself: &ActorRef<Message>, state: &mut State, car: Candidate) {
        let Some(Running { booking, .. }) = state else { return };
        let RuntimeDeps { eta, policy, clock, .. } = self.runtime.deps();
        if policy
            .load()
            .queue_zones
            .at(self.runtime.scope_of(booking.id.slot()), car.point)
            .is_some()
        {
            return; // Drivers in a queue zone are offered in queue order.
        }
        let eta = eta.of(booking.need.city);
        let eta_ms = eta.to_one(&policy.load(), &[car.point], booking.pickup.point)[0];
        let prospect = Prospect::free(car, eta_ms, clock.wall());
        self.step(myself, state, Event::Woken(prospect)).await;
    }

    async fn step(&self, myself: &ActorRef<Message>, state: &mut State, event: Event) {
        let Some(running) = state else { return };
        let mut effects = Vec::new();
        running.dispatch.step(self.runtime.deps().clock.mono(), event, &mut effects);
        self.act(myself, state, effects).await;
    }

    /// Performs effects in order. Requests to other actors run in tasks.
    async fn act(&self, myself: &ActorRef<Message>, state: &mut State, effects: Vec<Effect>) {
        for effect in effects {
            let Some(running) = state else { return };
            match effect {
                Effect::Search { radius_m } => self.search(myself, running, radius_m),
                Effect::Claim { candidate, priority_ms, contended } => {
                    self.claim(myself, candidate, priority_ms, contended);
                }
                Effect::Start { candidate, attempt } => {
                    self.start(myself, running, candidate, attempt);
                }
                Effect::Hold(offer) => {
                    let chosen = running.chosen.take_if(|(id, _)| *id == offer.id);
                    self.hold(myself, *offer, chosen.map(|(_, reply)| reply));
                }
                Effect::EndOffer(offer, fate) => {
                    let command = Command::OfferEnd { booking: self.id, offer, fate };
                    let ended = self.runtime.propose::<Booking>(None, command).await;
                    if let Err(refusal) = ended {
                        debug!(booking = %self.id, %offer, %refusal, "failed to end an offer");
                    }
                }
                // If the release is lost, the offer timer of the driver's actor frees the driver.
                Effect::Release(driver, offer) => self.runtime.release_in_task(driver, offer),
                Effect::RequestYield { within_ms, but_not } => {
                    self.request_yield(myself, running, within_ms, but_not);
                }
                Effect::Advise { chosen } => self.runtime.call_idle_car(&running.booking, chosen),
                Effect::Expire => self.expire(myself, state).await,
                Effect::WakeAt(at) => self.wake_at(myself, running, at),
                Effect::Finish => {
                    let outcome = if running.found { "ASSIGNED" } else { "ENDED" };
                    let began_us = running.booking.opened_at.0.saturating_mul(1_000);
                    self.runtime.stage_ended(self.id, Part::Dispatch, began_us, outcome);
                    self.withdraw(running);
                    self.save_explanation(running);
                    *state = None;
                    self.runtime.0.bookings.actors.retire(self.id, myself);
                }
            }
        }
    }

    fn wake_at(&self, myself: &ActorRef<Message>, running: &mut Running, at: MonoMs) {
        if running.due_at.is_none_or(|due_at| at < due_at) {
            running.due_at = Some(at);
            let wait_ms = at.since(self.runtime.deps().clock.mono());
            myself.send_after(Duration::from_millis(wait_ms), move || Message::Due(at));
        }
    }

    fn search(&self, myself: &ActorRef<Message>, running: &Running, radius_m: u32) {
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let pickup = running.booking.pickup.point;
        let need = runtime.need(&running.booking);
        let now = runtime.deps().clock.mono();
        let age_ms = running.dispatch.age_ms(now);
        let priority_ms = running.dispatch.priority_ms(now, 0);
        if !runtime.may_search(age_ms) {
            let _own_mailbox = myself.cast(Message::Happened(Event::Deferred));
            return;
        }
        let dropoff = running.booking.destination.point;
        let wait_max_ms = running.dispatch.wait_max_ms(now);
        let early_ms =
            running.booking.pickup_at().map_or(0, |at| at.since(runtime.deps().clock.wall()));
        let post_m = running.dispatch.radius_m();
        let search = BookingSearch {
            demand: Demand {
                booking: self.id,
                pickup,
                need,
                age_ms,
                radius_m: post_m,
                priority_ms,
            },
            radius_m,
            passed_over: running.dispatch.passed_over(now),
            is_late: running.dispatch.is_late(now),
        };
        let policy = runtime.deps().policy.load().of(&running.booking);
        tokio::spawn(async move {
            let alone = runtime.candidates(&policy, search);
            let sharing = runtime.cars_to_share(
                &policy,
                need,
                (pickup, dropoff),
                wait_max_ms,
                ReadPreference::Owner,
            );
            let (mut found, shared) = join(alone, sharing).await;
            // A car with other jobs cannot wait for the time of a pickup, and has no place in a queue.
            let may_join = |car: &Prospect| car.eta_ms >= early_ms && !found.queued;
            found.candidates.extend(shared.into_iter().filter(may_join));
            let _actor_gone = myself.cast(Message::Happened(Event::Found(found)));
        });
    }

    fn request_yield(
        &self,
        myself: &ActorRef<Message>,
        running: &Running,
        within_ms: u64,
        but_not: BTreeSet<DriverId>,
    ) {
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let booking = running.booking.clone();
        tokio::spawn(async move {
            let requested = runtime.request_yield(&booking, within_ms, &but_not).await;
            let _actor_gone = myself.cast(Message::Happened(Event::YieldRequested(requested)));
        });
    }

    fn claim(
        &self,
        myself: &ActorRef<Message>,
        candidate: Ranked,
        priority_ms: i64,
        contended: bool,
    ) {
        if let Some(taken) = self.runtime.taken_since(&candidate) {
            let _own_mailbox = myself.cast(Message::Happened(taken));
            return;
        }
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let booking = self.id;
        tokio::spawn(async move {
            let response = runtime.claim(booking, candidate, priority_ms, contended).await;
            let _actor_gone =
                myself.cast(Message::Happened(Event::Claimed(candidate.driver, response)));
        });
    }

    /// Records the offer before the driver is held. If the booking rejects the offer, the driver is
    /// not asked.
    fn start(
        &self,
        myself: &ActorRef<Message>,
        running: &Running,
        candidate: Ranked,
        attempt: u16,
    ) {
        let offer = self.runtime.new_offer(&running.booking, candidate, attempt);
        let command =
            Command::OfferStart { offer: offer.clone(), attempts: self.attempts(running) };
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let id = self.id;
        tokio::spawn(async move {
            let driver = offer.driver;
            let here = || myself.get_status() <= ractor::ActorStatus::Running;
            let started = runtime.record(&offer, None, command, here).await;
            if let Err(refusal) = &started {
                debug!(booking = %id, %refusal, "failed to start an offer");
            }
            let ended = |refusal: &Refusal| {
                matches!(refusal.code, Code::BookingEnded | Code::BookingAssigned)
            };
            if started.as_ref().is_err_and(ended) {
                // The actor normally receives a message when its booking is settled. This covers a
                // lost message: for a settled booking, `Expire` only reads how it was settled.
                let _actor_gone = myself.cast(Message::Expire);
            }
            let offer = match started {
                Ok(_) => Some(offer),
                // The record has an earlier offer to this driver. It was committed after this node
                // had given up on it, so nobody has sent it.
                Err(refusal) if refusal.code == Code::OfferExpired => {
                    runtime.pending_offer(id, driver)
                }
                Err(_) => None,
            };
            let _actor_gone = myself.cast(Message::Happened(Event::Started(driver, offer)));
        });
    }

    /// Sends an offer to its driver.
    fn hold(&self, myself: &ActorRef<Message>, offer: Offer, reply: Option<HoldReply>) {
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        tokio::spawn(async move {
            let here = || myself.get_status() <= ractor::ActorStatus::Running;
            let response = runtime.put(&offer, here).await;
            if let Some(reply) = reply {
                let _caller_gone = reply.send(response);
            }
            let _actor_gone = myself.cast(Message::Happened(Event::Held(offer.id, response)));
        });
    }

    /// Records that no driver was found, and retries until that succeeds. If a driver accepted
    /// first, the result contains that offer. In both cases the booking is settled.
    async fn expire(&self, myself: &ActorRef<Message>, state: &mut State) {
        let Some(running) = state.as_mut().filter(|running| !running.settled) else { return };
        let attempts = self.attempts(running);
        let command = Command::ExpireBooking { booking: self.id, attempts };
        match self.runtime.propose::<Booking>(None, command).await {
            Ok(booking) => {
                let won = match booking.state {
                    BookingState::Assigned { offer, .. } => Some(offer),
                    BookingState::Scheduled
                    | BookingState::Open
                    | BookingState::Offering
                    | BookingState::Cancelled { .. }
                    | BookingState::Expired
                    | BookingState::Completed
                    | BookingState::Paid => None,
                };
                running.settled = true;
                let _own_mailbox = myself.cast(Message::Settled(won));
                if won.is_none() {
                    // An offer may be in progress whose recording was never confirmed to this
                    // actor.
                    let runtime = self.runtime.clone();
                    tokio::spawn(async move {
                        let _late = timeout(SETTLE_WITHIN, runtime.release_offers(&booking)).await;
                    });
                }
            }
            Err(refusal) => {
                debug!(booking = %self.id, %refusal, "failed to expire a booking, retrying");
                let pause = Duration::from_millis(running.expire_pause_ms);
                running.expire_pause_ms = (running.expire_pause_ms * 2).min(REDRIVE_MAX_MS);
                myself.send_after(pause, || Message::Expire);
            }
        }
    }

    /// Removes the booking from the demand boards. Entries that the message does not reach expire.
    fn withdraw(&self, running: &Running) {
        let booking = self.id;
        let pickup = running.booking.pickup.point;
        let radius_m = running.dispatch.radius_m();
        let found = running.found;
        let view = self.runtime.deps().membership.view();
        for node in view.owners_within(pickup, radius_m).into_keys() {
            self.runtime.send_once(Withdraw { node, booking, pickup, radius_m, found });
        }
    }
}

impl Runtime {
    /// Starts the search for a driver of a new booking.
    pub(crate) fn dispatch(&self, booking: Booking) {
        self.tell_booking(booking.id, Message::Begin(Box::new(booking)));
    }

    /// Attends to a booking for later that is due, and starts its search if it opens. After a failure, the
    /// next scan for open work tries again.
    pub(crate) fn open_booking(&self, id: BookingId) {
        let Some(booking) = self.applied::<Booking>(Key::Booking(id)) else { return };
        let is_served = (self.deps().serves)(booking.need.city);
        let runtime = self.clone();
        tokio::spawn(async move {
            let command = Command::OpenBooking { booking: id, is_served };
            match runtime.propose::<Booking>(None, command).await {
                Ok(booking) if booking.state.is_searching() => runtime.recover_booking(id),
                Ok(_) => {}
                Err(refusal) => debug!(booking = %id, %refusal, "failed to open a booking"),
            }
        });
    }

    /// Continues the search from the state in the booking's record.
    pub(crate) fn recover_booking(&self, id: BookingId) {
        self.tell_booking(id, Message::Recover);
    }

    fn tell_booking(&self, id: BookingId, message: Message) {
        self.0
            .bookings
            .actors
            .tell(id, message, || (BookingActor { runtime: self.clone(), id }, ()));
    }
}
