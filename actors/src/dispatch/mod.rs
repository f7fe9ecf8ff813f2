//! The dispatch actor finds a driver for one booking. The state machine [`Dispatch`] decides, and
//! the actor does the I/O. Assignments and cancellations bypass the actor and go directly to the
//! ledger. The actor is then woken, finds that the booking is *resolved* (assigned, cancelled or
//! expired), and stops.

mod advice;
mod cancel;
pub(crate) mod candidates;
mod explain;
mod manual_offer;
mod offer;
mod reassign;
mod release;
mod waiting_cars;

pub(crate) use reassign::is_abandoned;

use crate::deps::{CityPredicate, Explanations};
use crate::env::Env;
use crate::infra::Infra;
use crate::load_shedding::{BookingPermit, LoadShedder};
use crate::peers::Peers;
use crate::retry::BACKOFF;
use crate::stages::DispatchPart;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, OnRepair, ReplySender};
use crate::supply::search::SearchPurpose;
use candidates::{BookingSearch, Matcher};
use domain::matching::dispatch::{
    AskedDrivers, Dispatch, DispatchOptions, Effect, Event, InitialState, Prospect, RankedCandidate,
};
use domain::matching::reassign::Event as ReassignEvent;
use domain::rides::booking;
use domain::rides::booking::{promise, schedule};
use domain::seeded_bugs::SeededBug;
use futures_util::future::join;
use ledger::Partitions;
use membership::View;
use offer::{Delivery, Offers, SentOffers};
use proto::backoff::Backoff;
use proto::code::Refusal;
use proto::record::command::Command;
use proto::record::matching::explain::Explanation;
use proto::record::positions::cell::Candidate;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Attempt, Booking, BookingState, Key};
use proto::rpc::{CreateBooking, HoldResponse, OfferFailure, Withdraw};
use proto::{BookingId, GroupId, MonoMs, OfferId, Point};
use reassign::ReassignActor;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::debug;
use waiting_cars::WaitingCars;

/// How long to wait until the drivers of a booking's ended offers are released. It covers one try,
/// which times out after a second, and part of a retry. If a cancellation exceeds this limit, the
/// client gets `RETRY`.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long a new booking may count against the node's limit on new bookings, which it does by
/// holding a permit. No timer enforces this: the actor checks it at each event.
const PERMIT_TIMEOUT_MS: u64 = 2_000;

pub(crate) enum Message {
    /// The booking has just been created, and counts against the node's limit on new bookings.
    Admitted(BookingPermit),
    /// An event for the state machine.
    Event(Event),
    /// Return how the delivery of an operator's offer goes. `None` if the search has ended.
    Delivery(OfferId, ReplySender<Option<Delivery>>),
    /// A driver has become free.
    DriverFreed(Candidate),
    /// A timer has fired. Contains the time for which it was set.
    Timer(MonoMs),
    /// Mark the booking as expired, because no driver was found. Also sent to retry after a failed
    /// commit.
    Expire,
    /// Reply with the search attempts so far, one for each radius, so that the caller can store
    /// them in the booking's record.
    Attempts(oneshot::Sender<Vec<Attempt>>),
    /// Return the details of the search: which drivers were considered, and with what result.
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
    /// The permit that counts this booking against the node's limit on new bookings, and when the
    /// permit expires.
    permit: Option<(BookingPermit, MonoMs)>,
    offers: Offers,
    env: Arc<Env>,
    store: Arc<Store>,
    peers: Arc<Peers>,
    matcher: Arc<Matcher>,
    explanations: Arc<dyn Explanations>,
}

struct ActiveSearch {
    /// A snapshot of the booking from when the dispatch began. The actor reads only fields that
    /// never change.
    booking: Booking,
    dispatch: Dispatch,
    /// The term in which this node leads the booking's partition.
    term: u64,
    /// When the earliest pending timer fires. It prevents duplicate timers for one deadline.
    due_at: Option<MonoMs>,
    expire_backoff: Backoff,
    sent: SentOffers,
    /// `Unassigned` until the booking gets a driver.
    end: SearchEnd,
}

/// Whether a booking has a driver when its search ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SearchEnd {
    Assigned,
    Unassigned,
}

impl Actor for DispatchActor {
    type Key = BookingId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Dispatch;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            // Both messages may come before the wake of their command, or after it.
            Message::Admitted(permit) => {
                self.reconcile(ctx).await;
                if self.running.as_ref().is_some_and(|it| !it.dispatch.is_idle()) {
                    self.permit = Some((permit, self.env.clock.mono().plus_ms(PERMIT_TIMEOUT_MS)));
                }
            }
            Message::Delivery(offer, reply) => {
                self.reconcile(ctx).await;
                let delivery = self.running.as_ref().and_then(|it| it.sent.delivery(offer));
                let _caller_gone = reply.send(Ok(delivery));
            }
            Message::Event(event) => self.step(ctx, event).await,
            Message::DriverFreed(candidate) => self.car_became_free(ctx, candidate).await,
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

    async fn reconcile(&mut self, ctx: &Context<Self>) -> bool {
        match (&self.running, self.store.read_live::<Booking>(Key::Booking(self.id))) {
            (None, Some(booking)) if booking.state.is_searching() => self.begin(ctx, booking).await,
            // Without its record, a search cannot tell which driver has won, and releases nobody.
            (None, _) | (_, None) => {
                self.running = None;
                ctx.stop_when_drained();
                return false;
            }
            (Some(running), Some(booking)) if booking.state.is_searching() => {
                let missing = running.sent.missing(&booking);
                if missing.is_empty() {
                    return false;
                }
                for offer in missing {
                    self.step(ctx, Event::OfferFound(offer)).await;
                }
            }
            (Some(_), Some(booking)) => self.resolve(ctx, booking).await,
        }
        true
    }

    /// If the actor stops in mid-search, for example after a change of leader, saves which drivers
    /// it has considered, so that the search can still be explained later.
    fn stopped(&mut self) {
        if let Some(running) = &self.running {
            self.save_explanation(running);
        }
    }

    fn booking(&self, _: Option<&Message>) -> Option<BookingId> {
        Some(self.id)
    }

    fn partition(id: BookingId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl DispatchActor {
    /// Ends the search, and releases the drivers of all offers but the one that has won.
    async fn resolve(&mut self, ctx: &Context<Self>, booking: Booking) {
        // The trip may have ended or changed its driver since, so the booking's state cannot tell.
        let mut offers = booking.offers.iter().map(|(offer, _)| offer.id);
        let winner = offers.find(|offer| booking::trip_of_offer(&booking, *offer).is_some());
        if winner.is_some()
            && let Some(running) = &mut self.running
        {
            running.end = SearchEnd::Assigned;
            let Env { stages, clock, counters, .. } = &*self.env;
            counters.assignments.add(1);
            stages.assigned(clock.wall().since(running.booking.opened_at));
        }
        if booking.state == BookingState::Expired {
            // A hold that timed out may have been stored. A cancellation releases those itself.
            let offers = self.offers.clone();
            ctx.spawn(async move {
                let _late = timeout(RELEASE_TIMEOUT, offers.release_all(&booking)).await;
            });
        }
        self.step(ctx, Event::BookingResolved(winner)).await;
    }

    async fn begin(&mut self, ctx: &Context<Self>, booking: Booking) {
        // A driver with an offer of the booking that this one replaces must be free for this one.
        let replaced = booking.replaces.filter(|_| booking.attempt == 0);
        let replaced = replaced.and_then(|id| self.store.read_live::<Booking>(Key::Booking(id)));
        if let Some(replaced) = replaced.filter(|it| it.trip.is_none()) {
            let _late = timeout(RELEASE_TIMEOUT, self.offers.release_all(&replaced)).await;
        }
        let now = self.env.clock.mono();
        // Choose the clock for the booking's age, which decides when it expires. A scheduled ride
        // must survive a false jump of the wall clock, so it uses `trusted()`, which ignores
        // unconfirmed jumps. Other bookings follow the jump: if it is real, their riders have left.
        let wall = if booking.schedule.is_some() {
            self.env.clock.trusted()
        } else {
            self.env.clock.wall()
        };
        let age_ms = wall.since(booking.opened_at);
        let base_policy = self.env.policy.load().of(&booking);
        let zone =
            base_policy.queue_zones.at(self.env.scope_of(self.id.slot()), booking.pickup.point);
        let mut asked = AskedDrivers::of(&booking);
        asked.exclude(&self.store.avoided_drivers(self.id));
        let start = InitialState {
            age_ms,
            ride_ms: booking.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000),
            attempt: booking.attempt,
            asked,
            pending: booking::pending(&booking).cloned().collect(),
            options: DispatchOptions {
                is_replacement: booking.replaces.is_some(),
                is_scheduled: schedule::is_booked_ahead(&booking),
                must_poll: booking.requirements.sharing != SharingMode::Private || zone.is_some(),
                late_after_ms: schedule::late_after_ms(&base_policy, &booking),
                promise: promise::of(&base_policy, &booking),
            },
        };
        let mut effects = Vec::new();
        let mut policy = schedule::policy_of(&base_policy, &booking);
        policy.pickup_cap_ms = self.env.eta.of(booking.requirements.city).pickup_cap_ms(&policy);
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
            expire_backoff: BACKOFF,
            sent: SentOffers::default(),
            end: SearchEnd::Unassigned,
        });
        self.perform_effects(ctx, effects).await;
    }

    async fn car_became_free(&mut self, ctx: &Context<Self>, car: Candidate) {
        let Some(ActiveSearch { booking, .. }) = &self.running else { return };
        let Env { eta, policy, clock, .. } = &*self.env;
        if policy.load().queue_zones.at(self.env.scope_of(booking.id.slot()), car.point).is_some() {
            return; // In a queue zone, such as a taxi rank, drivers get offers in order of arrival.
        }
        let eta = eta.of(booking.requirements.city);
        let eta_ms = eta.to_one(&policy.load(), &[car], booking.pickup.point)[0];
        let prospect = Prospect::free(car, eta_ms, clock.wall()).with_inaccuracy(&policy.load());
        self.step(ctx, Event::DriverFreed(prospect)).await;
    }

    async fn step(&mut self, ctx: &Context<Self>, event: Event) {
        let Some(running) = &mut self.running else { return };
        let mut effects = Vec::new();
        let now = self.env.clock.mono();
        let is_offer_delivered = matches!(event, Event::HoldCompleted(_, Some(HoldResponse::Held)));
        let has_timed_out = matches!(&event, Event::SearchCompleted(found) if found.partial)
            || matches!(event, Event::ClaimCompleted(_, None) | Event::HoldCompleted(_, None));
        if matches!(event, Event::OfferRecorded(_, None)) {
            // The rider may avoid this driver since the search began.
            running.dispatch.exclude(&self.store.avoided_drivers(self.id));
        }
        running.dispatch.step(now, event, &mut effects);
        // Permits limit how many new bookings this node works on. A booking that only waits for a
        // free car causes no work, so it returns its permit. But it keeps the permit if it waits
        // because a request has timed out while this node is overloaded. On a healthy node, a
        // timeout is the peer's fault, and must not block new bookings.
        let is_delayed = has_timed_out && self.matcher.shedder.overload().is_far_behind();
        let waits_for_car = running.dispatch.is_idle() && !is_delayed;
        self.permit.take_if(|(_, until)| is_offer_delivered || waits_for_car || now >= *until);
        self.perform_effects(ctx, effects).await;
    }

    /// Performs the I/O that the state machine has asked for, in order. Requests to other actors
    /// run in background tasks.
    async fn perform_effects(&mut self, ctx: &Context<Self>, effects: Vec<Effect>) {
        for effect in effects {
            let Some(running) = &self.running else { return };
            match effect {
                Effect::Search { radius_m } => self.search(ctx, running, radius_m),
                Effect::Locate(driver) => {
                    let offers = self.offers.clone();
                    let booking = running.booking.clone();
                    let now = self.env.clock.wall();
                    ctx.pipe_to_self(async move {
                        Event::DriverLocated(offers.check_driver(&booking, driver, now).await.ok())
                    });
                }
                Effect::Claim { candidate, priority_ms, contended } => {
                    if let Some(busy) = self.offers.busy_since_search(&candidate) {
                        ctx.send(busy);
                    } else {
                        self.offers.spawn_claim(
                            ctx,
                            self.id,
                            candidate,
                            priority_ms,
                            contended,
                            Event::ClaimCompleted,
                        );
                    }
                }
                Effect::RecordOffer { candidate, attempt } => {
                    self.record_offer(ctx, running, candidate, attempt);
                }
                Effect::Hold(offer) => {
                    let Some(ActiveSearch { sent, .. }) = &mut self.running else { return };
                    self.offers.spawn_send(ctx, sent, *offer, Event::HoldCompleted);
                }
                Effect::EndOffer(offer, cause) => {
                    self.offers.record_end(ctx, self.id, offer, cause).await;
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
                    let outcome = match running.end {
                        SearchEnd::Assigned => "ASSIGNED",
                        SearchEnd::Unassigned => "ENDED",
                    };
                    let began_us = running.booking.opened_at.0.saturating_mul(1_000);
                    self.env.stage_ended(self.id, DispatchPart::Dispatch, began_us, outcome);
                    debug!(outcome, "dispatch finished");
                    let circle = Circle {
                        center: running.booking.pickup.point,
                        radius_m: running.dispatch.radius_m(),
                    };
                    withdraw(&self.peers, self.id, circle, running.end);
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
        let requirements = self.offers.requirements_of(&running.booking);
        let now = self.env.clock.mono();
        let demand = running.dispatch.demand(now, self.id, pickup, requirements);
        let age_ms = demand.age_ms;
        if !self.matcher.shedder.may_search(age_ms) {
            ctx.send(Event::SearchDeferred);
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
                requirements,
                pickup,
                dropoff,
                wait_max_ms,
                SearchPurpose::Booking,
            );
            let (mut found, shared) = join(alone, sharing).await;
            // Add the cars that could share this ride. Skip those that would arrive before a
            // scheduled pickup, because their other riders cannot wait. Skip all of them if the
            // candidates come from a queue of drivers, which no car may jump.
            let may_join = |car: &Prospect| car.eta_ms >= early_ms && !found.queued;
            found.candidates.extend(shared.into_iter().filter(may_join));
            debug!(candidates = found.candidates.len(), found.partial, "search completed");
            Event::SearchCompleted(found)
        });
    }

    /// Commits a new offer to the booking's record, in a background task. The driver gets the offer
    /// only after that commit.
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
        self.offers.spawn_record(ctx, offer, command, Event::OfferRecorded);
    }

    /// Marks the booking as expired because no driver was found, and retries until the search has
    /// ended. If a driver has accepted first, the booking stays assigned.
    async fn expire(&mut self, ctx: &Context<Self>) {
        let Some(running) = &self.running else { return };
        let command = Command::ExpireBooking { booking: self.id, attempts: self.attempts(running) };
        if let Err(refusal) = self.store.commit(None, command).await
            && let Some(running) = &mut self.running
        {
            debug!(error = %refusal, "failed to expire a booking, retrying");
            ctx.send_after(running.expire_backoff.next_delay(), Message::Expire);
        }
    }
}

#[derive(Clone, Copy)]
struct Circle {
    center: Point,
    radius_m: u32,
}

impl Circle {
    /// Returns a circle that just covers a point.
    const fn at(center: Point) -> Self {
        Self { center, radius_m: 1 }
    }
}

/// Removes a booking from the demand boards (the lists of waiting bookings) of all cells in a
/// circle. If a message is lost, the booking's entry on that board expires by itself.
fn withdraw(peers: &Arc<Peers>, booking: BookingId, circle: Circle, end: SearchEnd) {
    let Circle { center: pickup, radius_m } = circle;
    let found = end == SearchEnd::Assigned;
    for node in peers.membership.view().owners_within(pickup, radius_m).into_keys() {
        peers.send_one_way(Withdraw { node, booking, pickup, radius_m, found });
    }
}

/// The entry point to this node's dispatch actors, which find a booking's driver, and its reassign
/// actors, which look for a better driver afterwards.
pub(crate) struct Dispatcher {
    pub(crate) actors: Arc<Mailboxes<DispatchActor>>,
    pub(crate) reassigns: Arc<Mailboxes<ReassignActor>>,
    offers: Offers,
    env: Arc<Env>,
    store: Arc<Store>,
    explanations: Arc<dyn Explanations>,
    shedder: Arc<LoadShedder>,
    serves: CityPredicate,
    pub(crate) waiting_cars: WaitingCars,
}

impl Dispatcher {
    pub(crate) fn new(
        infra: &Infra,
        matcher: &Arc<Matcher>,
        explanations: Arc<dyn Explanations>,
        serves: CityPredicate,
    ) -> Arc<Self> {
        let reassigns = ReassignActor::mailboxes(infra, matcher.clone());
        let actors = infra.mailboxes({
            let matcher = matcher.clone();
            let explanations = explanations.clone();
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
            waiting_cars: WaitingCars::default(),
        })
    }

    /// Creates a booking.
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
        // A repeated request gets the first response, whose booking has another id.
        if booking.id == id && booking.state.is_searching() && replaces.is_none() {
            self.env.stage_ended(id, DispatchPart::Create, received_us, "OK");
            self.actors.send(id, Message::Admitted(self.shedder.booking_permit()));
        }
        Ok(booking)
    }

    /// Wakes the actors of a booking. It needs a dispatch actor while it searches, and a reassign
    /// actor while it has a driver and an offer to another one.
    pub(crate) fn wake(&self, id: BookingId, on_repair: &OnRepair) {
        let booking = self.store.read_live::<Booking>(Key::Booking(id));
        let is_searching = booking.as_ref().is_some_and(|it| it.state.is_searching());
        self.actors.wake(id, on_repair, || is_searching);
        let has_offer = booking.is_some_and(|it| booking::pending(&it).next().is_some());
        self.reassigns.wake(id, on_repair, || has_offer && !is_searching);
    }

    /// Tells the booking's dispatch actor, or else its reassign actor, that an offer has ended.
    pub(crate) fn offer_ended(&self, id: BookingId, offer: OfferId, reason: OfferFailure) {
        if !self.actors.send_if_running(id, Event::OfferEnded(offer, reason).into()) {
            self.reassigns.send_if_running(id, ReassignEvent::OfferEnded(offer, reason));
        }
    }

    /// Tells a waiting booking that a driver has become free. If the booking no longer searches,
    /// the car's map cell has an outdated entry on its waiting list, and is told to remove it.
    pub(crate) fn driver_freed(&self, booking: BookingId, car: Candidate) {
        if !self.actors.send_if_running(booking, Message::DriverFreed(car)) {
            withdraw(&self.offers.peers, booking, Circle::at(car.point), SearchEnd::Unassigned);
        }
    }

    /// Whenever map cells move to other nodes, makes the waiting bookings register with the new
    /// owners.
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

    /// Opens a booking that is now due. The booking was either scheduled or transferred between
    /// regions. After a failure, the next resync tries again.
    pub(crate) fn open_scheduled(&self, id: BookingId) {
        let Some(booking) = self.store.read_local::<Booking>(Key::Booking(id)) else { return };
        let is_served = (self.serves)(booking.requirements.city);
        let store = Arc::clone(&self.store);
        self.env.spawn("open scheduled booking", async move {
            let command = Command::OpenBooking { booking: id, is_served };
            if let Err(refusal) = store.commit(None, command).await {
                debug!(booking = %id, error = %refusal, "failed to start a scheduled booking");
            }
        });
    }
}
