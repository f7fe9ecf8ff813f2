//! The reassign actor, for a booking whose driver is on the way. It carries out what the core
//! decides about a better driver.
//!
//! It runs until the driver arrives. Most drivers are near and punctual, so their bookings never
//! get this actor: the scan for open work starts it only when they are overdue. Its state is soft,
//! except for the offer in progress, which the record contains.
//!
//! # Not done
//! * With a new leader of its partition, a driver who has stalled gets their whole patience again.
//! * The gain is computed when the better driver is asked, not when they accept.

use super::candidates::Matcher;
use super::offer::Offers;
use super::{Dispatcher, RecoverTrip};
use crate::env::Env;
use crate::infra::Infra;
use crate::retry::RETRY_DELAY;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes};
use domain::matching::dispatch::cost::BookingFactors;
use domain::matching::dispatch::{DispatchOptions, RankedCandidate};
use domain::matching::reassign::{
    Effect, Event, InitialState, ReassignSearch, grace_ms, may_gain, may_replace, window_ms,
};
use domain::policy::Policy;
use domain::rides::booking::{accepted_offer, pending, reassign, schedule};
use ledger::Partitions;
use proto::record::command::Command;
use proto::record::{Booking, BookingState, Key, Trip, TripState};
use proto::{BookingId, Code, GroupId, TripId};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

pub(crate) enum Message {
    /// Read the record and continue from it.
    Recover,
    /// The previous actor failed, so this one may have missed [`Message::TripAdvanced`].
    Restarted,
    /// The booking now has this trip, or still has it.
    Assigned(TripId),
    /// A trip of the booking is no longer on its way to the pickup.
    TripAdvanced(TripId),
    /// An event for the core.
    Event(Event),
}

impl From<Event> for Message {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

pub(crate) struct ReassignActor {
    id: BookingId,
    /// `None` until the record was read.
    running: Option<ActiveSearch>,
    offers: Offers,
    env: Arc<Env>,
    store: Arc<Store>,
    matcher: Arc<Matcher>,
    recover_trip: RecoverTrip,
}

struct ActiveSearch {
    /// The booking when the watch began.
    booking: Booking,
    trip: TripId,
    search: ReassignSearch,
}

impl Actor for ReassignActor {
    type Key = BookingId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Reassign;
    const ON_RESTART: Option<Message> = Some(Message::Restarted);

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Recover => self.recover(ctx).await,
            Message::Restarted => {
                self.recover(ctx).await;
                let trip =
                    self.running.as_ref().and_then(|it| self.store.read_local(Key::Trip(it.trip)));
                if let Some(trip) = trip.filter(|trip: &Trip| trip.state != TripState::Assigned) {
                    ctx.send(Message::TripAdvanced(trip.id));
                }
            }
            Message::Assigned(trip) => {
                let former = self
                    .running
                    .as_ref()
                    .map(|running| running.trip)
                    .filter(|former| *former != trip);
                if let Some(former) = former {
                    self.env.counters.reassignments.add(1);
                    // The old trip's driver must be released. If this message is lost, the scan for
                    // open work finds the trip.
                    (self.recover_trip)(former);
                    debug!(%trip, "booking reassigned to a better driver");
                }
                if former.is_some() || self.running.is_none() {
                    self.recover(ctx).await;
                }
            }
            // The end of an earlier trip does not affect the current one.
            Message::TripAdvanced(trip)
                if self.running.as_ref().is_some_and(|it| it.trip == trip) =>
            {
                let booking: Option<Booking> = self.store.read_local(Key::Booking(self.id));
                match driver_kept_event(trip, booking.and_then(|booking| booking.trip)) {
                    Some(event) => self.step(ctx, event).await,
                    None => self.recover(ctx).await,
                }
            }
            Message::TripAdvanced(_) => {}
            Message::Event(event) => self.step(ctx, event).await,
        }
    }

    fn booking(&self, _: &Message) -> Option<BookingId> {
        Some(self.id)
    }

    fn partition(id: BookingId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl ReassignActor {
    pub(super) fn mailboxes(
        infra: &Infra,
        matcher: Arc<Matcher>,
        recover_trip: RecoverTrip,
    ) -> Arc<Mailboxes<Self>> {
        infra.mailboxes(move |infra, id| Self {
            id,
            running: None,
            offers: Offers::new(infra),
            env: infra.env.clone(),
            store: infra.store.clone(),
            matcher: matcher.clone(),
            recover_trip: recover_trip.clone(),
        })
    }

    /// Starts from the booking's record.
    async fn recover(&mut self, ctx: &Context<Self>) {
        self.running = None;
        let booking = match self.store.booking(self.id).await {
            Ok(booking) => booking,
            Err(refusal) if refusal.code.retryable() && refusal.code != Code::NotOwner => {
                return recover_later(ctx);
            }
            Err(_) => return ctx.stop_when_drained(),
        };
        let BookingState::Assigned { driver, trip, .. } = booking.state else {
            return ctx.stop_when_drained();
        };
        let Env { clock, policy, .. } = &*self.env;
        let policy = Policy::clone(&policy.load().of(&booking));
        let now = clock.wall();
        let won = accepted_offer(&booking);
        // The driver of a ride for later has accepted with time to spare, so there is no gain.
        let is_for_now = booking.pickup_at().is_none();
        // One who is overdue already is judged by their progress.
        let on_time = won.filter(|offer| is_for_now && now < offer.spec.pickup_by);
        let driven_ms = on_time.map_or(u64::MAX, |offer| now.since(offer.created_at));
        let is_next =
            self.store.read_local(Key::Trip(trip)).is_some_and(|it: Trip| it.after.is_some());
        let is_scheduled = schedule::is_booked_ahead(&booking);
        let start = InitialState {
            may_replace: may_replace(&policy, self.env.scope_of(self.id.slot()), &booking),
            changes: u16::try_from(reassign::changes(&booking)).unwrap_or(u16::MAX),
            attempt: booking.attempt,
            passed_over: reassign::passed_over(&booking).collect(),
            pending: pending(&booking).next().cloned(),
            window_ms: window_ms(&policy, driven_ms),
            is_next: is_next && is_for_now,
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
        debug!(%driver, "reassignment search started");
        let search = ReassignSearch::begin(clock.mono(), policy, start, &mut effects);
        self.running = Some(ActiveSearch { booking, trip, search });
        self.perform_effects(ctx, effects).await;
    }

    async fn step(&mut self, ctx: &Context<Self>, event: Event) {
        let Some(running) = &mut self.running else { return };
        let mut effects = Vec::new();
        running.search.step(self.env.clock.mono(), event, &mut effects);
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
                Effect::Hold(offer) => self.offers.spawn_send(ctx, *offer, Event::HoldCompleted),
                Effect::EndOffer(offer, cause) => {
                    if !self.offers.record_end(self.id, offer, cause).await {
                        recover_later(ctx);
                    }
                }
                Effect::Release(driver, offer) => {
                    ctx.spawn(self.offers.clone().try_release(driver, offer))
                }
                Effect::WakeAt(at) => {
                    let delay = Duration::from_millis(at.since(self.env.clock.mono()));
                    ctx.send_after(delay, Event::Tick.into());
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
        let trip = self.store.read_local::<Trip>(Key::Trip(running.trip));
        let Some(trip) = trip.filter(|trip| trip.state == TripState::Assigned) else {
            // This actor has missed the message, and would otherwise watch for ever.
            ctx.send(Message::TripAdvanced(running.trip));
            return;
        };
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
        let (id, store) = (self.id, Arc::clone(&self.store));
        let has_pending_offer = move || {
            store.read_local(Key::Booking(id)).is_some_and(|it| pending(&it).next().is_some())
        };
        self.offers.spawn_record(ctx, offer, command, move |_, ctx, recorded| match recorded {
            Err(code) if code.retryable() => recover_later(ctx), // It may have been recorded.
            // An earlier offer was committed after this actor had given up on it. That offer is
            // unsent, and blocks all others until it ends.
            Err(Code::OfferExpired) if has_pending_offer() => ctx.send(Message::Recover),
            recorded => ctx.send(Event::OfferRecorded(candidate.driver, recorded.ok())),
        });
    }
}

/// Returns the event for the core after a trip has moved, if its booking keeps the driver.
///
/// `current` is the booking's trip now. If it is another one, the driver who was asked has the
/// booking, and a release would free them during their trip. That happens if the actor was not told
/// of the change, because the outcome of `Assign` was unknown at first.
fn driver_kept_event(moved: TripId, current: Option<TripId>) -> Option<Event> {
    (current == Some(moved)).then_some(Event::Kept)
}

/// Returns true if the rider of an assigned trip may have left long ago, so that another car would
/// drive in vain. A trip from a restored backup may even have been driven.
fn is_abandoned(env: &Env, trip: &Trip) -> bool {
    env.clock.wall().since(trip.spec.pickup_by) > env.policy.load().desk_ttl_ms.into()
        || (env.recovered_at)().is_some_and(|at| trip.id.created_at() < at)
}

/// Reads the record again after a pause, because the outcome of a command is unknown.
fn recover_later(ctx: &Context<ReassignActor>) {
    ctx.send_after(RETRY_DELAY, Message::Recover);
}

impl Dispatcher {
    /// Watches that the driver of a trip comes, if they could be replaced now. Called when the trip
    /// was created, when its driver repeats the accept, and by each scan for open work.
    pub(crate) fn watch_pickup(&self, trip: &Trip) {
        let message = || Message::Assigned(trip.id);
        if trip.state != TripState::Assigned
            || self.reassigns.send_if_running(trip.booking, message())
        {
            return;
        }
        let Env { policy, clock, .. } = &*self.env;
        let book = policy.load();
        let due_in_ms = trip.spec.pickup_by.since(clock.wall());
        // Most drivers are so near that no other can gain enough.
        let may_gain = trip.after.is_some() || may_gain(&book, due_in_ms);
        let may_replace = |booking: Booking| {
            may_replace(&book.of(&booking), self.env.scope_of(booking.id.slot()), &booking)
        };
        // A driver next door is overdue as soon as they have read the offer.
        let has_had_time = clock.wall().since(trip.id.created_at()) >= book.reassign_rest_ms.into();
        let is_overdue = due_in_ms == 0 && has_had_time;
        if (is_overdue || may_gain && trip.pickup_at.is_none())
            && !is_abandoned(&self.env, trip)
            && self.store.read_local(Key::Booking(trip.booking)).is_some_and(may_replace)
        {
            self.reassigns.send(trip.booking, message());
        }
    }

    /// Reports that a trip has moved. From the arrival at the pickup on, its booking keeps the
    /// driver.
    pub(crate) fn trip_advanced(&self, trip: &Trip) {
        if trip.state != TripState::Assigned {
            self.reassigns.send_if_running(trip.booking, Message::TripAdvanced(trip.id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_trip_releases_nobody_if_another_driver_has_the_booking() {
        let [former, current] = [1, 2].map(TripId::from_raw);
        assert_eq!(driver_kept_event(former, Some(former)), Some(Event::Kept));
        assert_eq!(driver_kept_event(former, Some(current)), None);
        assert_eq!(driver_kept_event(former, None), None, "the booking must be read again");
    }
}
