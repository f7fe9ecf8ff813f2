//! The dispatch actor finds a driver for one booking. The state machine [`Dispatch`] decides, and
//! the actor does the I/O. Assignments and cancellations bypass the actor and go directly to the
//! ledger. The actor is then told that the booking is *resolved* (assigned, cancelled or expired),
//! and stops.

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
use crate::retry::{BACKOFF, RETRY_DELAY};
use crate::stages::DispatchPart;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes};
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
use offer::Offers;
use proto::backoff::Backoff;
use proto::code::Refusal;
use proto::record::command::Command;
use proto::record::matching::explain::Explanation;
use proto::record::positions::cell::Candidate;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Attempt, Booking, BookingState, Key, Offer};
use proto::rpc::{CreateBooking, HoldResponse, OfferFailure, Withdraw};
use proto::{BookingId, Code, GroupId, MonoMs, OfferId, Point, TripId};
use reassign::ReassignActor;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{debug, warn};
use waiting_cars::WaitingCars;

/// How long to wait until the drivers of a booking's ended offers are released. It covers one try,
/// which times out after a second, and part of a retry. If a cancellation exceeds this limit, the
/// client gets `RETRY`.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long a new booking may count against the node's limit on new bookings, which it does by
/// holding a permit. No timer enforces this: the actor checks it at each event.
const PERMIT_TIMEOUT_MS: u64 = 2_000;

/// The channel that tells an operator whether their offer has reserved the driver. It carries
/// `None` if the driver's actor did not respond.
type HoldReplySender = oneshot::Sender<Option<HoldResponse>>;

pub(crate) enum Message {
    /// The booking has just been created.
    Begin(Box<Booking>, BookingPermit),
    /// Resume the search from the booking's stored record. Sent when this node becomes the
    /// partition's leader, or when the booking must search again.
    Recover,
    /// An event for the state machine.
    Event(Event),
    /// An operator has offered the booking to a driver of their choice. The offer is recorded.
    ManualOffer(Box<Offer>, HoldReplySender),
    /// A driver has become free.
    Wake(Candidate),
    /// The booking no longer needs a driver. Contains the winning offer, or `None` if the booking
    /// was cancelled or has expired.
    BookingResolved(Option<OfferId>),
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
    reassigns: Arc<Mailboxes<ReassignActor>>,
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
    /// An operator's manual offer that is about to be sent, and the channel on which the operator
    /// awaits the result.
    manual: Option<(OfferId, HoldReplySender)>,
    /// True once the end of the search is committed, and `BookingResolved` is in the mailbox.
    is_resolved: bool,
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
                self.step(ctx, Event::ManualOffer(*offer)).await;
            }
            Message::Wake(candidate) => self.car_became_free(ctx, candidate).await,
            Message::BookingResolved(winner) => {
                if winner.is_some()
                    && let Some(running) = &mut self.running
                {
                    running.end = SearchEnd::Assigned;
                    self.env.counters.assignments.add(1);
                    let Env { stages, clock, .. } = &*self.env;
                    stages.assigned(clock.wall().since(running.booking.opened_at));
                }
                self.step(ctx, Event::BookingResolved(winner)).await;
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

    /// If the actor stops in mid-search, for example after a change of leader, saves which drivers
    /// it has considered, so that the search can still be explained later.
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
    /// Reads the booking from the ledger, and resumes its search if it still needs a driver.
    async fn recover(&mut self, ctx: &Context<Self>) {
        match self.store.booking(self.id).await {
            Ok(booking) if booking.state.is_searching() => {
                self.begin(ctx, booking).await;
            }
            Ok(booking) => {
                // An assigned booking may have a pending offer to a better driver. The reassign
                // actor handles that offer.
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
        let start = InitialState {
            age_ms,
            ride_ms: booking.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000),
            attempt: booking.attempt,
            asked: AskedDrivers::of(&booking),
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
            manual: None,
            is_resolved: false,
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
                    let manual = self
                        .running
                        .as_mut()
                        .and_then(|it| it.manual.take_if(|(id, _)| *id == offer.id));
                    self.offers.spawn_send(ctx, *offer, |offer, response| {
                        let _caller_gone = manual.map(|(_, reply)| reply.send(response));
                        Event::HoldCompleted(offer, response)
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
        let id = self.id;
        let driver = candidate.driver;
        self.offers.spawn_record(ctx, offer, command, move |offers, ctx, recorded| {
            if matches!(recorded, Err(Code::BookingEnded | Code::BookingAssigned)) {
                // The booking needs no driver any more, but `BookingResolved` may have been lost.
                // Send `Expire`, which leaves such a booking unchanged, and ends the search.
                ctx.send(Message::Expire);
            }
            let offer = match recorded {
                // This error can mean that the booking already has an offer to this driver, from a
                // proposal that timed out but was committed. That offer is unsent, so use it.
                Err(Code::OfferExpired) => offers.pending_offer_to(id, driver),
                recorded => recorded.ok(),
            };
            ctx.send(Event::OfferRecorded(driver, offer));
        });
    }

    /// Marks the booking as expired because no driver was found, and retries until the command is
    /// committed. If a driver has accepted first, the booking stays assigned. Either way, the
    /// search ends.
    async fn expire(&mut self, ctx: &Context<Self>) {
        let Some(running) = self.running.as_ref().filter(|running| !running.is_resolved) else {
            return;
        };
        let attempts = self.attempts(running);
        let command = Command::ExpireBooking { booking: self.id, attempts };
        let expired = self.store.propose::<Booking>(None, command).await;
        let Some(running) = &mut self.running else { return };
        match expired {
            Ok(booking) => {
                let winner = match booking.state {
                    BookingState::Assigned { offer, .. } => Some(offer),
                    BookingState::Scheduled
                    | BookingState::Open
                    | BookingState::Offering
                    | BookingState::Cancelled { .. }
                    | BookingState::Expired
                    | BookingState::Completed
                    | BookingState::Paid => None,
                };
                running.is_resolved = true;
                ctx.send(Message::BookingResolved(winner));
                if winner.is_none() {
                    // An offer may have been committed without this actor learning of it, so
                    // release the drivers of all offers in the record.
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

/// Tells a trip's actor to reload the trip and do any pending work. A callback avoids a dependency
/// cycle with the module `trip`.
pub(crate) type RecoverTrip = Arc<dyn Fn(TripId) + Send + Sync>;

/// The entry point to this node's dispatch actors, which find a booking's driver, and its reassign
/// actors, which look for a better driver afterwards.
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
            let matcher = matcher.clone();
            let explanations = explanations.clone();
            let reassigns = reassigns.clone();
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
            // Clean up before the new search starts, so that a driver with an offer of the old
            // booking is free for the new one.
            Box::pin(self.clean_up_cancelled(old)).await;
        }
        if !booking.state.is_searching() {
            // A scheduled booking gets its actor only when it is due.
        } else if booking.id == id && replaces.is_none() {
            // The booking has the id generated above, so this request created it and `booking` is
            // up to date. A repeated request gets the first response, which may be stale.
            self.env.stage_ended(booking.id, DispatchPart::Create, received_us, "OK");
            self.actors
                .send(id, Message::Begin(Box::new(booking.clone()), self.shedder.booking_permit()));
        } else if !self.has_actor(booking.id) {
            // Start from the stored record, because `booking` may be stale. Either this is a
            // repeated request, whose first try may have timed out before it started the search, or
            // this is a replacement booking, which may have changed during the clean-up.
            self.recover(booking.id);
        }
        Ok(booking)
    }

    /// Returns true if a booking has a dispatch actor or a reassign actor.
    pub(crate) fn has_actor(&self, id: BookingId) -> bool {
        self.actors.contains(id) || self.reassigns.contains(id)
    }

    /// Ends a booking's search, because the driver who accepted `offer` has been assigned.
    pub(crate) fn booking_assigned(&self, id: BookingId, offer: OfferId) {
        self.actors.send_if_running(id, Message::BookingResolved(Some(offer)));
    }

    /// Tells a booking's dispatch actor that a driver is no longer needed.
    pub(crate) fn stop_search(&self, id: BookingId) {
        self.actors.send_if_running(id, Message::BookingResolved(None));
    }

    /// Tells the booking's dispatch actor, or else its reassign actor, that an offer has ended.
    pub(crate) fn offer_ended(&self, id: BookingId, offer: OfferId, reason: OfferFailure) {
        if !self.actors.send_if_running(id, Event::OfferEnded(offer, reason).into()) {
            self.reassigns.send_if_running(id, ReassignEvent::OfferEnded(offer, reason).into());
        }
    }

    /// Tells a waiting booking that a driver has become free. If the booking no longer searches,
    /// the car's map cell has an outdated entry on its waiting list, and is told to remove it.
    pub(crate) fn wake(&self, booking: BookingId, car: Candidate) {
        if !self.actors.send_if_running(booking, Message::Wake(car)) {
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

    /// Opens a booking that is now due, and starts its search. The booking was either scheduled or
    /// transferred between regions. After a failure, the next recovery scan tries again.
    pub(crate) fn open_scheduled(self: &Arc<Self>, id: BookingId) {
        let Some(booking) = self.store.read_local::<Booking>(Key::Booking(id)) else { return };
        let is_served = (self.serves)(booking.requirements.city);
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
