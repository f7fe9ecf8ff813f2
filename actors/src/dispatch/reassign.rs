//! The reassign actor, for a booking whose driver is on the way. It carries out what the core decides
//! about a better driver.
//!
//! It runs while the policy allows a change and the driver has not arrived, and searches once every
//! few seconds. Its state is soft, except for the offer in progress, which the record contains.
//!
//! # Not done
//! * After a change of its partition's leader, a booking is watched only if it had an offer in
//!   progress.
//! * The gain is computed when the better driver is asked, not when they accept.

use super::candidates::Matcher;
use super::offer::Offers;
use super::{Dispatcher, RecoverTrip};
use crate::env::Env;
use crate::infra::Infra;
use crate::retry::RETRY_DELAY;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes};
use domain::matching::dispatch::RankedCandidate;
use domain::matching::reassign::{Effect, Event, ReassignSearch, Start, is_protected};
use domain::policy::Policy;
use domain::rides::booking::{accepted_offer, pending, reassign};
use ledger::Partitions;
use proto::record::command::Command;
use proto::record::rides::itinerary::Company;
use proto::record::{Booking, BookingState, Key, Trip, TripState};
use proto::{BookingId, Code, DriverId, GroupId, TripId};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// Priority of a claim on a better driver, in milliseconds. It is below that of every booking
/// without a driver, however long the ride that counts against it.
const PRIORITY_MS: i64 = -24 * 60 * 60 * 1_000;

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
    driver: DriverId,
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
                    self.running.as_ref().and_then(|it| self.store.applied(Key::Trip(it.trip)));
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
                let booking: Option<Booking> = self.store.applied(Key::Booking(self.id));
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
        let (won, scope) = (accepted_offer(&booking), self.env.scope_of(self.id.slot()));
        let start = Start {
            changes: u16::try_from(reassign::changes(&booking)).unwrap_or(u16::MAX),
            attempt: booking.attempt,
            passed_over: reassign::passed_over(&booking).collect(),
            pending: pending(&booking).next().cloned(),
            driven_ms: won.map_or(0, |offer| clock.wall().since(offer.created_at)),
            is_protected: won.is_none_or(|offer| is_protected(&policy, scope, &booking, offer)),
        };
        let mut effects = Vec::new();
        debug!(%driver, "reassignment search started");
        let search = ReassignSearch::begin(clock.mono(), policy, start, &mut effects);
        self.running = Some(ActiveSearch { booking, driver, trip, search });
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
                Effect::Look => self.search(ctx, running),
                // Always as contended, so that bookings without a driver come first.
                Effect::Claim(candidate) => {
                    let claim = (self.id, candidate);
                    self.offers.spawn_claim(ctx, claim, PRIORITY_MS, true, Event::Claimed);
                }
                Effect::Start(candidate, attempt) => {
                    self.record_offer(ctx, running, candidate, attempt);
                }
                Effect::Hold(offer) => self.offers.spawn_send(ctx, *offer, Event::Held),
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

    fn search(&self, ctx: &Context<Self>, running: &ActiveSearch) {
        let (matcher, booking) = (Arc::clone(&self.matcher), running.booking.clone());
        let driver = running.driver;
        ctx.pipe_to_self(async move {
            Event::Looked(matcher.find_alternative_drivers(driver, &booking).await)
        });
    }

    /// Records the offer before the driver is held.
    fn record_offer(
        &self,
        ctx: &Context<Self>,
        running: &ActiveSearch,
        candidate: RankedCandidate,
        attempt: u16,
    ) {
        let offer = self.offers.create(&running.booking, candidate, attempt);
        let policy = self.env.policy.load().of(&running.booking);
        let max = policy.reassign_max;
        let rest_ms = policy.reassign_rest_ms;
        let command = Command::Reassign { offer: offer.clone(), max, rest_ms };
        self.offers.spawn_record(ctx, offer, command, move |_, ctx, recorded| match recorded {
            Err(code) if code.retryable() => recover_later(ctx), // It may have been recorded.
            recorded => ctx.send(Event::Started(candidate.driver, recorded.ok())),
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

/// Reads the record again after a pause, because the outcome of a command is unknown.
fn recover_later(ctx: &Context<ReassignActor>) {
    ctx.send_after(RETRY_DELAY, Message::Recover);
}

impl Dispatcher {
    /// Starts to watch for a better driver, if the policy allows a change. Called when a trip was
    /// created, and when its driver repeats the accept.
    pub(crate) fn trip_assigned(&self, trip: &Trip) {
        let message = Message::Assigned(trip.id);
        if trip.state != TripState::Assigned {
            return;
        }
        let is_private = trip.spec.company == Company::Alone && trip.pickup_at.is_none();
        let Env { policy, clock, .. } = &*self.env;
        let policy = policy.load();
        // Most drivers are so near that no other can gain enough. Their bookings need no actor.
        let may_gain = trip.spec.pickup_by.since(clock.wall()) >= policy.reassign_gain_ms.into();
        if is_private && trip.after.is_none() && policy.reassign_max > 0 && may_gain {
            self.reassigns.send(trip.booking, message);
        } else {
            self.reassigns.send_if_running(trip.booking, message);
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
    use domain::matching::dispatch::cost::{self, BookingFactors};

    #[test]
    fn a_booking_without_a_driver_comes_first_even_with_a_long_ride() {
        let factors = BookingFactors { ride_ms: 4 * 60 * 60 * 1_000, ..BookingFactors::default() };
        let policy = Policy { ride_weight_pct: 100, ..Policy::default() };
        assert!(cost::priority_ms(&policy, factors) > PRIORITY_MS);
    }

    #[test]
    fn the_end_of_a_trip_releases_nobody_if_another_driver_has_the_booking() {
        let [former, current] = [1, 2].map(TripId::from_raw);
        assert_eq!(driver_kept_event(former, Some(former)), Some(Event::Kept));
        assert_eq!(driver_kept_event(former, Some(current)), None);
        assert_eq!(driver_kept_event(former, None), None, "the booking must be read again");
    }
}
