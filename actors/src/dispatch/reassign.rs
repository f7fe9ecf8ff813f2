//! The reassign actor, for a booking whose driver is on the way. It carries out what the core
//! decides about a better driver.
//!
//! It runs until the car reaches the pickup. Most drivers are near and punctual, so their bookings
//! never get this actor: the resync starts it only when they are overdue. Its state is soft, except
//! for the offer in progress, which the record contains.
//!
//! # Not done
//! * With a new leader of its partition, a driver who has stalled gets their whole patience again.
//! * The gain is computed when the better driver is asked, not when they accept.

use super::Dispatcher;
use super::candidates::Matcher;
use super::offer::{Offers, SentOffers};
use crate::env::Env;
use crate::infra::Infra;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, OnRepair};
use domain::matching::dispatch::cost::BookingFactors;
use domain::matching::dispatch::{DispatchOptions, RankedCandidate};
use domain::matching::reassign::{
    Effect, Event, InitialState, ReassignSearch, grace_ms, may_gain, may_replace, window_ms,
};
use domain::policy::Policy;
use domain::rides::booking::{accepted_offer, pending, reassign, schedule};
use ledger::Partitions;
use proto::record::command::Command;
use proto::record::{Booking, Key, Trip};
use proto::{BookingId, GroupId, TripId};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

pub(crate) struct ReassignActor {
    id: BookingId,
    /// `None` until the record was read.
    running: Option<ActiveSearch>,
    offers: Offers,
    env: Arc<Env>,
    store: Arc<Store>,
    matcher: Arc<Matcher>,
}

struct ActiveSearch {
    /// The booking when the watch began.
    booking: Booking,
    trip: TripId,
    search: ReassignSearch,
    sent: SentOffers,
}

impl Actor for ReassignActor {
    type Key = BookingId;
    type Message = Event;
    const KIND: ActorKind = ActorKind::Reassign;

    async fn handle(&mut self, ctx: &Context<Self>, event: Event) {
        let Some(running) = &mut self.running else { return };
        let mut effects = Vec::new();
        running.search.step(self.env.clock.mono(), event, &mut effects);
        self.perform_effects(ctx, effects).await;
    }

    async fn reconcile(&mut self, ctx: &Context<Self>) -> bool {
        // A trip also moves on when the driver who was asked takes the booking, and `Kept` would
        // release that driver. So the booking is read second, and must still name the trip.
        let trip = self.running.as_ref().and_then(|it| self.store.read_live(Key::Trip(it.trip)));
        let has_moved_on = trip.is_none_or(|trip: Trip| !reassign::is_on_the_way(&trip));
        let Some(booking) = self.store.read_live::<Booking>(Key::Booking(self.id)) else {
            self.running = None;
            ctx.stop_when_drained();
            return false;
        };
        let Some(running) = self.running.as_ref().filter(|it| booking.trip == Some(it.trip)) else {
            let is_reassigned = self.running.take().is_some();
            if is_reassigned {
                self.env.counters.reassignments.add(1);
                debug!("booking reassigned to a better driver");
            }
            let has_offer = pending(&booking).next().is_some();
            let trip = booking.trip.and_then(|id| self.store.read_live::<Trip>(Key::Trip(id)));
            match trip.filter(|trip| has_offer || needs_watch(&self.store, trip)) {
                Some(trip) => self.begin(ctx, booking, &trip).await,
                None => ctx.stop_when_drained(),
            }
            return is_reassigned || has_offer;
        };
        let missing = running.sent.missing(&booking).pop().map(Event::OfferFound);
        let Some(event) = has_moved_on.then_some(Event::Kept).or(missing) else { return false };
        self.handle(ctx, event).await;
        true
    }

    fn booking(&self, _: Option<&Event>) -> Option<BookingId> {
        Some(self.id)
    }

    fn partition(id: BookingId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl ReassignActor {
    pub(super) fn mailboxes(infra: &Infra, matcher: Arc<Matcher>) -> Arc<Mailboxes<Self>> {
        infra.mailboxes(move |infra, id| Self {
            id,
            running: None,
            offers: Offers::new(infra),
            env: infra.env.clone(),
            store: infra.store.clone(),
            matcher: matcher.clone(),
        })
    }

    /// Begins to watch the booking's current trip.
    async fn begin(&mut self, ctx: &Context<Self>, booking: Booking, trip: &Trip) {
        let Env { clock, policy, .. } = &*self.env;
        let policy = Policy::clone(&policy.load().of(&booking));
        let now = clock.wall();
        let won = accepted_offer(&booking);
        // The driver of a ride for later has accepted with time to spare, so there is no gain.
        let is_for_now = booking.pickup_at().is_none();
        // One who is overdue already is judged by their progress.
        let on_time = won.filter(|offer| is_for_now && now < offer.spec.pickup_by);
        let driven_ms = on_time.map_or(u64::MAX, |offer| now.since(offer.created_at));
        let is_scheduled = schedule::is_booked_ahead(&booking);
        let start = InitialState {
            may_replace: may_replace(&policy, self.env.scope_of(self.id.slot()), &booking),
            changes: u16::try_from(reassign::changes(&booking)).unwrap_or(u16::MAX),
            attempt: booking.attempt,
            passed_over: reassign::passed_over(&booking)
                .chain(self.store.avoided_drivers(self.id))
                .collect(),
            pending: pending(&booking).next().cloned(),
            window_ms: window_ms(&policy, driven_ms),
            is_next: trip.after.is_some() && is_for_now,
            due_in_ms: won.map_or(0, |offer| offer.spec.pickup_by.since(now)),
            grace_ms: grace_ms(&policy, &booking),
            factors: BookingFactors {
                age_ms: u32::try_from(now.since(booking.opened_at)).unwrap_or(u32::MAX),
                ride_ms: booking.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000),
                options: DispatchOptions { is_scheduled, ..DispatchOptions::default() },
                ..BookingFactors::default()
            },
        };
        let mut effects = Vec::new();
        debug!(driver = %trip.driver, "reassignment search started");
        let search = ReassignSearch::begin(clock.mono(), policy, start, &mut effects);
        self.running =
            Some(ActiveSearch { booking, trip: trip.id, search, sent: SentOffers::default() });
        self.perform_effects(ctx, effects).await;
    }

    /// Performs effects in order. Requests to other actors run in tasks.
    async fn perform_effects(&mut self, ctx: &Context<Self>, effects: Vec<Effect>) {
        for effect in effects {
            let Some(running) = &self.running else { return };
            match effect {
                Effect::Locate => self.locate_driver(ctx, running),
                Effect::Search { radius_m } => {
                    let matcher = Arc::clone(&self.matcher);
                    let booking = running.booking.clone();
                    ctx.pipe_to_self(async move {
                        Event::SearchCompleted(
                            matcher.find_alternative_drivers(&booking, radius_m).await,
                        )
                    });
                }
                // Always as contended, so that bookings without a driver can come first.
                Effect::Claim { candidate, priority_ms } => {
                    let contended = true;
                    self.offers.spawn_claim(
                        ctx,
                        self.id,
                        candidate,
                        priority_ms,
                        contended,
                        Event::ClaimCompleted,
                    );
                }
                Effect::RecordOffer { candidate, attempt, changes_max } => {
                    self.record_offer(ctx, running, candidate, attempt, changes_max);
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
                Effect::WakeAt(at) => {
                    let delay = Duration::from_millis(at.since(self.env.clock.mono()));
                    ctx.send_after(delay, Event::Tick);
                }
                Effect::Finish => {
                    debug!("reassignment search finished");
                    self.running = None;
                    ctx.stop_when_drained();
                }
            }
        }
    }

    fn locate_driver(&self, ctx: &Context<Self>, running: &ActiveSearch) {
        let Some(trip) = self.store.read_live::<Trip>(Key::Trip(running.trip)) else { return };
        if is_abandoned(&self.env, &trip) {
            ctx.send(Event::Kept);
            return;
        }
        let matcher = Arc::clone(&self.matcher);
        let booking = running.booking.clone();
        ctx.pipe_to_self(async move {
            Event::DriverLocated(matcher.locate_driver(&booking, &trip).await)
        });
    }

    /// Records the offer before the driver is held.
    fn record_offer(
        &self,
        ctx: &Context<Self>,
        running: &ActiveSearch,
        candidate: RankedCandidate,
        attempt: u16,
        max: u16,
    ) {
        let offer = self.offers.create(&running.booking, candidate, attempt);
        let rest_ms = self.env.policy.load().of(&running.booking).reassign_rest_ms;
        let command = Command::Reassign { offer: offer.clone(), max, rest_ms };
        self.offers.spawn_record(ctx, offer, command, Event::OfferRecorded);
    }
}

/// Returns true if the rider of an assigned trip may have left long ago, so that another car would
/// drive in vain. A trip from a restored backup may even have been driven.
pub(crate) fn is_abandoned(env: &Env, trip: &Trip) -> bool {
    env.clock.wall().since(trip.spec.pickup_by) > env.policy.load().desk_ttl_ms.into()
        || (env.recovered_at)().is_some_and(|at| trip.id.created_at() < at)
}

/// Returns true if the driver of a trip is on the way, and could be replaced now.
fn needs_watch(store: &Store, trip: &Trip) -> bool {
    let env = &*store.env;
    let (book, now) = (env.policy.load(), env.clock.wall());
    let due_in_ms = trip.spec.pickup_by.since(now);
    // Most drivers are so near that no other can gain enough.
    let may_gain = trip.after.is_some() || may_gain(&book, due_in_ms);
    let may_replace = |booking: Booking| {
        may_replace(&book.of(&booking), env.scope_of(booking.id.slot()), &booking)
    };
    // A driver next door is overdue as soon as they have read the offer.
    let has_had_time = now.since(trip.id.created_at()) >= book.reassign_rest_ms.into();
    let is_overdue = due_in_ms == 0 && has_had_time;
    reassign::is_on_the_way(trip)
        && (is_overdue || may_gain && trip.pickup_at.is_none())
        && !is_abandoned(env, trip)
        && store.read_live(Key::Booking(trip.booking)).is_some_and(may_replace)
}

impl Dispatcher {
    /// Wakes the reassign actor of a trip's booking.
    pub(crate) fn wake_reassign(&self, trip: &Trip, on_repair: &OnRepair) {
        self.reassigns.wake(trip.booking, on_repair, || needs_watch(&self.store, trip));
    }
}
