//! The dispatch actor: carries out what the dispatch core decides for one booking that searches for
//! a driver. Changes of the booking itself (assign, cancel) go directly to the ledger. The actor
//! only receives that the booking is settled, and then stops.

mod advice;
mod cancel;
pub(crate) mod candidates;
mod explain;
mod manual_offer;
mod offer;
mod reassign;
mod release;
mod waiting_cars;

use crate::deps::{CityPredicate, Explanations};
use crate::env::Env;
use crate::infra::Infra;
use crate::load_shedding::{BookingPermit, LoadShedder};
use crate::peers::Peers;
use crate::retry::{BACKOFF_MAX_MS, Backoff, RETRY_DELAY};
use crate::stages::DispatchPart;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes};
use crate::supply::search::SearchPurpose;
use candidates::{BookingSearch, Matcher};
use domain::matching::dispatch::{
    AskedDrivers, Dispatch, Effect, Event, Origin, Prospect, RankedCandidate, Start,
};
use domain::matching::reassign::Event as ReassignEvent;
use domain::rides::booking;
use domain::rides::booking::{promise, schedule};
use domain::seeded_bugs::SeededBug;
use futures_util::future::join;
use ledger::Partitions;
use membership::View;
use offer::Offers;
use proto::code::Refusal;
use proto::record::command::Command;
use proto::record::matching::explain::Explanation;
use proto::record::positions::cell::Candidate;
use proto::record::rides::itinerary::Company;
use proto::record::{Attempt, Booking, BookingState, Key, Offer};
use proto::rpc::{CreateBooking, HoldResponse, OfferNews, Withdraw};
use proto::{BookingId, Code, GroupId, MonoMs, OfferId, Point, TripId};
use reassign::ReassignActor;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{debug, warn};
use waiting_cars::WaitingCars;

/// Time limit for releasing the drivers of ended offers: one release with its timeout of a second,
/// and a part of another. A cancel that takes longer returns `RETRY`.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// After this time, a booking gives up its permit at its next event.
const PERMIT_TIMEOUT_MS: u64 = 2_000;

/// Receives the response of a driver's actor to an offer. `None` after a timeout.
type HoldReply = oneshot::Sender<Option<HoldResponse>>;

pub(crate) enum Message {
    /// The booking has just been created.
    Begin(Box<Booking>, BookingPermit),
    /// Read the record and continue from it. This node has just become the leader of the partition,
    /// or the booking must search again.
    Recover,
    /// An event for the dispatch core.
    Event(Event),
    /// An operator has offered the booking to a driver of their choice. The offer is recorded.
    ManualOffer(Box<Offer>, HoldReply),
    /// A driver has become free.
    Wake(Candidate),
    /// The booking is settled. Contains the offer that won it, or `None` if it was cancelled or
    /// expired.
    Settled(Option<OfferId>),
    /// The timer for this time fired.
    Timer(MonoMs),
    /// Record that no driver was found, or try that again.
    Expire,
    /// Return the attempts so far, for the booking's record.
    Attempts(oneshot::Sender<Vec<Attempt>>),
    /// Return the full explanation.
    Explain(oneshot::Sender<Explanation>),
}

impl From<Event> for Message {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

pub(crate) struct DispatchActor {
    id: BookingId,
    /// `None` before the dispatch begins and after it ends.
    running: Option<ActiveSearch>,
    /// Counts a new booking against the node's limit, with the time at which it expires.
    permit: Option<(BookingPermit, MonoMs)>,
    offers: Offers,
    env: Arc<Env>,
    store: Arc<Store>,
    peers: Arc<Peers>,
    matcher: Arc<Matcher>,
    explanations: Arc<dyn Explanations>,
    reassigns: Arc<Mailboxes<ReassignActor>>,
}

struct ActiveSearch {
    /// The booking when the dispatch began. The fields that are read never change.
    booking: Booking,
    dispatch: Dispatch,
    /// The term in which this node leads the booking's partition.
    term: u64,
    /// The earliest timer that is set, so that each deadline sets only one.
    due_at: Option<MonoMs>,
    expire_backoff: Backoff,
    /// The operator's offer that is being sent, and who waits for the response to it.
    manual: Option<(OfferId, HoldReply)>,
    /// The end is recorded, and the message about it is in the mailbox.
    settled: bool,
    /// The booking got a driver.
    found: bool,
}

impl Actor for DispatchActor {
    type Key = BookingId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Dispatch;
    const ON_RESTART: Option<Message> = Some(Message::Recover);

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Begin(booking, permit) if self.running.is_none() => {
                self.permit = Some((permit, self.env.clock.mono().plus_ms(PERMIT_TIMEOUT_MS)));
                self.begin(ctx, *booking).await;
            }
            Message::Recover if self.running.is_none() => self.recover(ctx).await,
            Message::Begin(..) | Message::Recover => {}
            Message::Event(event) => self.step(ctx, event).await,
            Message::ManualOffer(offer, reply) => {
                if let Some(running) = &mut self.running {
                    running.manual = Some((offer.id, reply));
                }
                self.step(ctx, Event::Chosen(*offer)).await;
            }
            Message::Wake(candidate) => self.car_became_free(ctx, candidate).await,
            Message::Settled(won) => {
                if won.is_some()
                    && let Some(running) = &mut self.running
                {
                    running.found = true;
                    self.env.counters.assignments.add(1);
                    let Env { stages, clock, .. } = &*self.env;
                    stages.assigned(clock.wall().since(running.booking.opened_at));
                }
                self.step(ctx, Event::Settled(won)).await;
            }
            Message::Timer(at) => {
                if let Some(running) = &mut self.running
                    && running.due_at == Some(at)
                {
                    running.due_at = None;
                }
                self.step(ctx, Event::Tick).await;
            }
            Message::Expire => self.expire(ctx).await,
            Message::Attempts(reply) => {
                if let Some(running) = &self.running {
                    let _caller_gone = reply.send(self.attempts(running));
                }
            }
            Message::Explain(reply) => {
                if let Some(running) = &self.running {
                    let _caller_gone = reply.send(self.explanation(running, true));
                }
            }
        }
    }

    /// Saves the explanation of an unfinished search, for example when another node becomes leader.
    fn stopped(&mut self) {
        if let Some(running) = &self.running {
            self.save_explanation(running);
        }
    }

    fn booking(&self, _: &Message) -> Option<BookingId> {
        Some(self.id)
    }

    fn partition(id: BookingId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl DispatchActor {
    /// Continues from the booking's record.
    async fn recover(&mut self, ctx: &Context<Self>) {
        match self.store.booking(self.id).await {
            Ok(booking) if booking.state.is_searching() => {
                self.begin(ctx, booking).await;
            }
            Ok(booking) => {
                // A booking with a driver may have an offer to a better one in progress.
                let is_assigned = matches!(booking.state, BookingState::Assigned { .. });
                if is_assigned && booking::pending(&booking).next().is_some() {
                    self.reassigns.send(self.id, reassign::Message::Recover);
                }
                ctx.stop_when_drained();
            }
            Err(refusal) if refusal.code == Code::NotOwner => {
                // The current leader of the partition recovers the booking.
                ctx.stop_when_drained();
            }
            Err(refusal) if refusal.code.retryable() => {
                ctx.send_after(RETRY_DELAY, Message::Recover);
            }
            Err(refusal) => {
                warn!(
                    booking = %self.id, error = %refusal,
                    "failed to recover a booking; its dispatch stops"
                );
                ctx.stop_when_drained();
            }
        }
    }

    async fn begin(&mut self, ctx: &Context<Self>, booking: Booking) {
        let now = self.env.clock.mono();
        // A ride for later does not expire by a time that is in doubt. Any other rider may have left long ago.
        let wall = if booking.schedule.is_some() {
            self.env.clock.trusted()
        } else {
            self.env.clock.wall()
        };
        let age_ms = wall.since(booking.opened_at);
        let usual = self.env.policy.load().of(&booking);
        let zone = usual.queue_zones.at(self.env.scope_of(self.id.slot()), booking.pickup.point);
        let start = Start {
            age_ms,
            ride_ms: booking.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000),
            attempt: booking.attempt,
            asked: AskedDrivers::of(&booking),
            pending: booking::pending(&booking).cloned().collect(),
            origin: Origin {
                is_replacement: booking.replaces.is_some(),
                is_scheduled: schedule::is_booked_ahead(&booking),
                must_poll: booking.need.company != Company::Alone || zone.is_some(),
                late_after_ms: schedule::late_after_ms(&usual, &booking),
                promise: promise::of(&usual, &booking),
            },
        };
        let mut effects = Vec::new();
        let mut policy = schedule::policy_of(&usual, &booking);
        policy.pickup_cap_ms = self.env.eta.of(booking.need.city).pickup_cap_ms(&policy);
        if self.env.seeded_bugs.has(SeededBug::ShortPickupCap) {
            policy.pickup_cap_ms /= 4;
        }
        debug!(age_ms, "dispatch started");
        let dispatch = Dispatch::begin(now, policy, start, &mut effects);
        let partitions = &self.store.partitions;
        let leadership = partitions.ledger().leadership();
        let term =
            leadership.borrow().get(&partitions.group(self.id.slot())).map_or(0, |term| term.0);
        self.running = Some(ActiveSearch {
            booking,
            dispatch,
            term,
            due_at: None,
            expire_backoff: Backoff::up_to(BACKOFF_MAX_MS),
            manual: None,
            settled: false,
            found: false,
        });
        self.perform_effects(ctx, effects).await;
    }

    async fn car_became_free(&mut self, ctx: &Context<Self>, car: Candidate) {
        let Some(ActiveSearch { booking, .. }) = &self.running else { return };
        let Env { eta, policy, clock, .. } = &*self.env;
        if policy.load().queue_zones.at(self.env.scope_of(booking.id.slot()), car.point).is_some() {
            return; // Drivers in a queue zone are offered in queue order.
        }
        let eta = eta.of(booking.need.city);
        let eta_ms = eta.to_one(&policy.load(), &[car], booking.pickup.point)[0];
        let prospect = Prospect::free(car, eta_ms, clock.wall()).with_inaccuracy(&policy.load());
        self.step(ctx, Event::Woken(prospect)).await;
    }

    async fn step(&mut self, ctx: &Context<Self>, event: Event) {
        let Some(running) = &mut self.running else { return };
        let mut effects = Vec::new();
        let now = self.env.clock.mono();
        let is_offer_out = matches!(event, Event::Held(_, Some(HoldResponse::Held)));
        let has_timed_out = matches!(&event, Event::Found(found) if found.partial)
            || matches!(event, Event::Claimed(_, None) | Event::Held(_, None));
        running.dispatch.step(now, event, &mut effects);
        // On a node that is far behind, a timeout is a sign of overload, and not of a shortage of cars.
        // On a calm node it points to a silent peer, which must not use up the permits.
        let is_delayed = has_timed_out && self.matcher.shedder.overload().is_far_behind();
        let waits_for_car = running.dispatch.is_idle() && !is_delayed;
        self.permit.take_if(|(_, until)| is_offer_out || waits_for_car || now >= *until);
        self.perform_effects(ctx, effects).await;
    }

    /// Performs effects in order. Requests to other actors run in tasks.
    async fn perform_effects(&mut self, ctx: &Context<Self>, effects: Vec<Effect>) {
        for effect in effects {
            let Some(running) = &self.running else { return };
            match effect {
                Effect::Search { radius_m } => self.search(ctx, running, radius_m),
                Effect::Locate(driver) => {
                    let (offers, booking) = (self.offers.clone(), running.booking.clone());
                    let now = self.env.clock.wall();
                    ctx.pipe_to_self(async move {
                        Event::Located(offers.check_driver(&booking, driver, now).await.ok())
                    });
                }
                Effect::Claim { candidate, priority_ms, contended } => {
                    if let Some(taken) = self.offers.taken_since(&candidate) {
                        ctx.send(taken);
                    } else {
                        let claim = (self.id, candidate);
                        self.offers.spawn_claim(ctx, claim, priority_ms, contended, Event::Claimed);
                    }
                }
                Effect::Start { candidate, attempt } => {
                    self.record_offer(ctx, running, candidate, attempt);
                }
                Effect::Hold(offer) => {
                    let manual = self
                        .running
                        .as_mut()
                        .and_then(|it| it.manual.take_if(|(id, _)| *id == offer.id));
                    self.offers.spawn_send(ctx, *offer, |offer, response| {
                        let _caller_gone = manual.map(|(_, reply)| reply.send(response));
                        Event::Held(offer, response)
                    });
                }
                Effect::EndOffer(offer, cause) => {
                    self.offers.record_end(self.id, offer, cause).await;
                }
                Effect::Release(driver, offer) => {
                    ctx.spawn(self.offers.clone().try_release(driver, offer))
                }
                Effect::Advise { chosen } => {
                    self.matcher.advise_idle_driver(ctx, &running.booking, chosen)
                }
                Effect::Expire => self.expire(ctx).await,
                Effect::WakeAt(at) => self.wake_at(ctx, at),
                Effect::Finish => {
                    let outcome = if running.found { "ASSIGNED" } else { "ENDED" };
                    let began_us = running.booking.opened_at.0.saturating_mul(1_000);
                    self.env.stage_ended(self.id, DispatchPart::Dispatch, began_us, outcome);
                    debug!(outcome, "dispatch finished");
                    let circle = (running.booking.pickup.point, running.dispatch.radius_m());
                    withdraw(&self.peers, self.id, circle, running.found);
                    self.save_explanation(running);
                    self.running = None;
                    ctx.stop_when_drained();
                }
            }
        }
    }

    fn wake_at(&mut self, ctx: &Context<Self>, at: MonoMs) {
        if let Some(running) = &mut self.running
            && running.due_at.is_none_or(|due_at| at < due_at)
        {
            running.due_at = Some(at);
            let wait_ms = at.since(self.env.clock.mono());
            ctx.send_after(Duration::from_millis(wait_ms), Message::Timer(at));
        }
    }

    fn search(&self, ctx: &Context<Self>, running: &ActiveSearch, radius_m: u32) {
        let pickup = running.booking.pickup.point;
        let need = self.offers.requirements_of(&running.booking);
        let now = self.env.clock.mono();
        let demand = running.dispatch.demand(now, self.id, pickup, need);
        let age_ms = demand.age_ms;
        if !self.matcher.shedder.may_search(age_ms) {
            ctx.send(Event::Deferred);
            return;
        }
        let dropoff = running.booking.destination_point();
        let early_ms = running.booking.pickup_at().map_or(0, |at| at.since(self.env.clock.wall()));
        let search = BookingSearch {
            demand,
            radius_m,
            passed_over: running.dispatch.passed_over(now),
            is_late: running.dispatch.is_late(now),
        };
        let policy = self.env.policy.load().of(&running.booking);
        debug!(radius_m, age_ms, "searching for drivers");
        let wait_max_ms = demand.reach_ms.min(policy.pickup_cap_ms.into());
        let matcher = Arc::clone(&self.matcher);
        ctx.pipe_to_self(async move {
            let alone = matcher.candidates(&policy, search);
            let sharing = matcher.searcher.cars_to_share(
                &policy,
                need,
                (pickup, dropoff),
                wait_max_ms,
                SearchPurpose::Booking,
            );
            let (mut found, shared) = join(alone, sharing).await;
            // A car with other jobs cannot wait for the time of a pickup, and has no place in a queue.
            let may_join = |car: &Prospect| car.eta_ms >= early_ms && !found.queued;
            found.candidates.extend(shared.into_iter().filter(may_join));
            debug!(candidates = found.candidates.len(), found.partial, "search completed");
            Event::Found(found)
        });
    }

    /// Records the offer before the driver is held. If the booking rejects the offer, the driver is
    /// not asked.
    fn record_offer(
        &self,
        ctx: &Context<Self>,
        running: &ActiveSearch,
        candidate: RankedCandidate,
        attempt: u16,
    ) {
        let offer = self.offers.create(&running.booking, candidate, attempt);
        let command =
            Command::OfferStart { offer: offer.clone(), attempts: self.attempts(running) };
        let (id, driver) = (self.id, candidate.driver);
        self.offers.spawn_record(ctx, offer, command, move |offers, ctx, recorded| {
            if matches!(recorded, Err(Code::BookingEnded | Code::BookingAssigned)) {
                // The actor normally receives a message when its booking is settled. This covers a
                // lost message: for a settled booking, `Expire` only reads how it was settled.
                ctx.send(Message::Expire);
            }
            let offer = match recorded {
                // The record has an earlier offer to this driver. It was committed after this node
                // had given up on it, so nobody has sent it.
                Err(Code::OfferExpired) => offers.pending_offer_to(id, driver),
                recorded => recorded.ok(),
            };
            ctx.send(Event::Started(driver, offer));
        });
    }

    /// Records that no driver was found, and retries until that succeeds. If a driver accepted
    /// first, the result contains that offer. In both cases the booking is settled.
    async fn expire(&mut self, ctx: &Context<Self>) {
        let Some(running) = self.running.as_ref().filter(|running| !running.settled) else {
            return;
        };
        let attempts = self.attempts(running);
        let command = Command::ExpireBooking { booking: self.id, attempts };
        let expired = self.store.propose::<Booking>(None, command).await;
        let Some(running) = &mut self.running else { return };
        match expired {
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
                ctx.send(Message::Settled(won));
                if won.is_none() {
                    // An offer may be in progress whose recording was never confirmed to this
                    // actor.
                    let offers = self.offers.clone();
                    ctx.spawn(async move {
                        let _late = timeout(RELEASE_TIMEOUT, offers.release_all(&booking)).await;
                    });
                }
            }
            Err(refusal) => {
                debug!(error = %refusal, "failed to expire a booking, retrying");
                ctx.send_after(running.expire_backoff.next_delay(), Message::Expire);
            }
        }
    }
}

/// Removes a booking from the demand boards of a circle. Posts that the message does not reach expire.
fn withdraw(peers: &Arc<Peers>, booking: BookingId, (pickup, radius_m): (Point, u32), found: bool) {
    for node in peers.membership.view().owners_within(pickup, radius_m).into_keys() {
        peers.send_one_way(Withdraw { node, booking, pickup, radius_m, found });
    }
}

/// Makes a trip's actor read its record. It is a callback because `trip` depends on this module.
pub(crate) type RecoverTrip = Arc<dyn Fn(TripId) + Send + Sync>;

/// The entry point to the dispatch and reassign actors of this node.
pub(crate) struct Dispatcher {
    actors: Arc<Mailboxes<DispatchActor>>,
    reassigns: Arc<Mailboxes<ReassignActor>>,
    offers: Offers,
    env: Arc<Env>,
    store: Arc<Store>,
    explanations: Arc<dyn Explanations>,
    shedder: Arc<LoadShedder>,
    serves: CityPredicate,
    recover_trip: RecoverTrip,
    pub(crate) waiting_cars: WaitingCars,
}

impl Dispatcher {
    pub(crate) fn new(
        infra: &Infra,
        matcher: &Arc<Matcher>,
        explanations: Arc<dyn Explanations>,
        serves: CityPredicate,
        recover_trip: RecoverTrip,
    ) -> Arc<Self> {
        let reassigns = ReassignActor::mailboxes(infra, matcher.clone(), recover_trip.clone());
        let actors = infra.mailboxes({
            let (matcher, explanations, reassigns) =
                (matcher.clone(), explanations.clone(), reassigns.clone());
            move |infra, id| DispatchActor {
                id,
                running: None,
                permit: None,
                offers: Offers::new(infra),
                env: infra.env.clone(),
                store: infra.store.clone(),
                peers: infra.peers.clone(),
                matcher: matcher.clone(),
                explanations: explanations.clone(),
                reassigns: reassigns.clone(),
            }
        });
        Arc::new(Self {
            actors,
            reassigns,
            offers: Offers::new(infra),
            env: infra.env.clone(),
            store: infra.store.clone(),
            explanations,
            shedder: matcher.shedder.clone(),
            serves,
            recover_trip,
            waiting_cars: WaitingCars::default(),
        })
    }

    /// Creates a booking, and starts its search for a driver.
    pub(crate) async fn create(
        &self,
        rpc: CreateBooking,
        received_us: u64,
    ) -> Result<Booking, Refusal> {
        let id = self.env.booking_id(rpc.rider.slot());
        let CreateBooking { rider, draft, idempotency, replaces } = rpc;
        let command = match replaces {
            Some(booking) => Command::ReplaceBooking { booking, replacement: id, draft },
            None => Command::CreateBooking { booking: id, rider, draft },
        };
        let booking: Booking = self.store.propose(idempotency, command).await?;
        if let Some(old) = replaces {
            // First, so that a driver with an offer of the old booking is free for the new one.
            Box::pin(self.clean_up_cancelled(old)).await;
        }
        if !booking.state.is_searching() {
            // A booking for later has no actor until it is due.
        } else if booking.id == id && replaces.is_none() {
            // This command has created the booking. A repeat returns an old snapshot.
            self.env.stage_ended(booking.id, DispatchPart::Create, received_us, "OK");
            self.actors
                .send(id, Message::Begin(Box::new(booking.clone()), self.shedder.booking_permit()));
        } else if !self.has_actor(booking.id) {
            // The first command may have been committed after this node gave up on it. Then
            // nothing searches for a driver yet. A replacement may have changed during the clean-up.
            self.recover(booking.id);
        }
        Ok(booking)
    }

    /// Returns true if a booking has an actor of any kind.
    pub(crate) fn has_actor(&self, id: BookingId) -> bool {
        self.actors.contains(id) || self.reassigns.contains(id)
    }

    /// Reports that a booking has the driver of this offer. Its search ends.
    pub(crate) fn booking_assigned(&self, id: BookingId, offer: OfferId) {
        self.actors.send_if_running(id, Message::Settled(Some(offer)));
    }

    /// Reports that a booking needs no driver any more.
    pub(crate) fn stop_search(&self, id: BookingId) {
        self.actors.send_if_running(id, Message::Settled(None));
    }

    /// Reports that an offer ended, to the actor that made it.
    pub(crate) fn offer_ended(&self, id: BookingId, offer: OfferId, news: OfferNews) {
        if !self.actors.send_if_running(id, Event::News(offer, news).into()) {
            self.reassigns.send_if_running(id, ReassignEvent::News(offer, news).into());
        }
    }

    /// Reports to a waiting booking that a driver has become free. If it waits no longer, the board has
    /// missed its withdrawal, and gets another.
    pub(crate) fn wake(&self, booking: BookingId, car: Candidate) {
        if !self.actors.send_if_running(booking, Message::Wake(car)) {
            withdraw(&self.offers.peers, booking, (car.point, 1), false);
        }
    }

    /// Makes waiting bookings post themselves again when cells get new owners.
    pub(crate) async fn follow_ring(self: Arc<Self>) {
        let mut views = self.offers.peers.membership.watch();
        let versions = |view: &View| (view.ring_version(), view.split_version());
        let mut known = versions(&self.offers.peers.membership.view());
        while views.changed().await.is_ok() {
            let current = versions(&self.offers.peers.membership.view());
            if std::mem::replace(&mut known, current) != current {
                self.actors.broadcast(|| Event::RingChanged.into());
            }
        }
    }

    /// Attends to a scheduled or moved booking that is due, and starts its search if it opens. After a failure, the
    /// next scan for open work tries again.
    pub(crate) fn open_scheduled(self: &Arc<Self>, id: BookingId) {
        let Some(booking) = self.store.applied::<Booking>(Key::Booking(id)) else { return };
        let is_served = (self.serves)(booking.need.city);
        let this = Arc::clone(self);
        self.env.spawn("open scheduled booking", async move {
            let command = Command::OpenBooking { booking: id, is_served };
            match this.store.propose::<Booking>(None, command).await {
                Ok(booking) if booking.state.is_searching() => this.recover(id),
                Ok(_) => {}
                Err(refusal) => {
                    debug!(booking = %id, error = %refusal, "failed to start a scheduled booking")
                }
            }
        });
    }

    /// Continues the search from the state in the booking's record.
    pub(crate) fn recover(&self, id: BookingId) {
        self.actors.send(id, Message::Recover);
    }
}
