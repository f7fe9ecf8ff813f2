//! The actor of a booking whose driver is on the way. It carries out what the core decides about a
//! better driver, or about a replacement if the booking gets a request to yield its driver.
//!
//! It runs while the policy allows a change and the driver has not arrived, and searches once every
//! few seconds. If the booking only gets a request to yield, it searches once. Its state is soft,
//! except for the offer in progress, which the record contains.
//!
//! # Not done
//! * After a change of its partition's leader, a booking is watched only if it had an offer in
//!   progress.
//! * The gain is computed when the better driver is asked, not when they accept.

use crate::matching::search::NearbyQuery;
use crate::positions::locate::Directory;
use crate::rides::trip;
use crate::{REDRIVE_MAX_MS, Runtime, RuntimeDeps};
use domain::geo::distance_m;
use domain::matching::dispatch::{CANDIDATES_MAX, Prospect, Ranked, WIDEST_M, cost};
use domain::matching::reassign::{CheckResult, Effect, Event, ReassignSearch, Start, is_protected};
use domain::policy::Policy;
use domain::rides::booking::{accepted, pending, reassign};
use proto::code::Refusal;
use proto::record::command::{Command, OfferFate};
use proto::record::positions::cell::Seek;
use proto::record::rides::itinerary::Company;
use proto::record::{Booking, BookingState, Key, Offer, Trip, TripState};
use proto::rpc::{LastPosition, OfferNews};
use proto::{BookingId, Code, DriverId, MonoMs, OfferId, Point, TripId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::time::Duration;
use tracing::debug;

/// Maximum number of drivers to consider: those next to the pickup, some of whom were asked before.
const NEAR_MAX: u16 = 16;
/// Priority of a claim on a better driver, in milliseconds. It is below that of every booking
/// without a driver, however long the ride that counts against it.
const PRIORITY_MS: i64 = -24 * 60 * 60 * 1_000;

pub(super) enum Message {
    /// Read the record and continue from it.
    Recover,
    /// The booking now has this trip, or still has it.
    Assigned(TripId),
    /// A trip of the booking is no longer on its way to the pickup.
    Moved(TripId),
    /// This driver of the booking could reach a stranded booking in time.
    Yield(DriverId),
    /// An event for the core.
    Happened(Event),
    /// The driver's actor reports that an offer ended.
    News(OfferId, OfferNews),
    /// The timer fired.
    Due,
}

pub(super) struct ReassignActor {
    runtime: Runtime,
    id: BookingId,
}

/// The watched booking. `None` before the record was read.
pub(super) type State = Option<Running>;

pub(super) struct Running {
    /// The booking when the watch began.
    booking: Booking,
    driver: DriverId,
    trip: TripId,
    watch: ReassignSearch,
}

impl Actor for ReassignActor {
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
            Message::Recover => self.recover(&myself, state, None).await,
            Message::Assigned(trip) => {
                let left = state.as_ref().map(|running| running.trip).filter(|left| *left != trip);
                if let Some(left) = left {
                    self.runtime.0.counters.reassignments.add(1);
                    // The old trip's driver must be released. If this message is lost, the scan for
                    // open work finds the trip.
                    self.runtime.tell_trip(left, trip::Message::Recover);
                }
                if left.is_some() || state.is_none() {
                    self.recover(&myself, state, None).await;
                }
            }
            // The end of an earlier trip does not affect the current one.
            Message::Moved(trip) if state.as_ref().is_some_and(|it| it.trip == trip) => {
                let booking: Option<Booking> = self.runtime.applied(Key::Booking(self.id));
                match kept(trip, booking.and_then(|booking| booking.trip)) {
                    Some(event) => self.step(&myself, state, event).await,
                    None => self.recover(&myself, state, None).await,
                }
            }
            Message::Moved(_) => {}
            Message::Yield(driver) if state.is_none() => {
                self.recover(&myself, state, Some(driver)).await;
            }
            Message::Yield(driver) if state.as_ref().is_some_and(|it| it.driver == driver) => {
                self.step(&myself, state, Event::Yield).await;
            }
            Message::Yield(_) => {} // the booking has another driver by now
            Message::Happened(event) => self.step(&myself, state, event).await,
            Message::News(offer, news) => self.step(&myself, state, Event::News(offer, news)).await,
            Message::Due => self.step(&myself, state, Event::Tick).await,
        }
        Ok(())
    }
}

impl ReassignActor {
    /// Starts from the booking's record. `yields` is the driver that the booking is requested to
    /// yield.
    async fn recover(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        yields: Option<DriverId>,
    ) {
        *state = None;
        let booking = match self.runtime.booking(self.id).await {
            Ok(booking) => booking,
            Err(refusal) if refusal.code.retryable() && refusal.code != Code::NotOwner => {
                return later(myself);
            }
            Err(_) => return self.runtime.0.bookings.watches.retire(self.id, myself),
        };
        let BookingState::Assigned { driver, trip, .. } = booking.state else {
            return self.runtime.0.bookings.watches.retire(self.id, myself);
        };
        let RuntimeDeps { clock, policy, .. } = self.runtime.deps();
        let policy = Policy::clone(&policy.load().of(&booking));
        let (won, scope) = (accepted(&booking), self.runtime.scope_of(self.id.slot()));
        let start = Start {
            changes: u16::try_from(reassign::changes(&booking)).unwrap_or(u16::MAX),
            attempt: booking.attempt,
            passed_over: reassign::passed_over(&booking).collect(),
            pending: pending(&booking).next().cloned(),
            yields: yields == Some(driver),
            driven_ms: won.map_or(0, |offer| clock.wall().since(offer.created_at)),
            is_protected: won.is_none_or(|offer| is_protected(&policy, scope, &booking, offer)),
        };
        let mut effects = Vec::new();
        let watch = ReassignSearch::begin(clock.mono(), policy, start, &mut effects);
        *state = Some(Running { booking, driver, trip, watch });
        self.act(myself, state, effects).await;
    }

    async fn step(&self, myself: &ActorRef<Message>, state: &mut State, event: Event) {
        let Some(running) = state else { return };
        let mut effects = Vec::new();
        running.watch.step(self.runtime.deps().clock.mono(), event, &mut effects);
        self.act(myself, state, effects).await;
    }

    /// Performs effects in order. Requests to other actors run in tasks.
    async fn act(&self, myself: &ActorRef<Message>, state: &mut State, effects: Vec<Effect>) {
        for effect in effects {
            let Some(running) = state else { return };
            match effect {
                Effect::Look { yields } => self.look(myself, running, yields),
                Effect::Claim(candidate) => self.claim(myself, candidate),
                Effect::Start(candidate, attempt) => {
                    self.start(myself, running, candidate, attempt);
                }
                Effect::Hold(offer) => self.hold(myself, *offer),
                Effect::EndOffer(offer, fate) => self.end_offer(myself, offer, fate).await,
                // If the release is lost, the offer timer of the driver's actor frees the driver.
                Effect::Release(driver, offer) => self.runtime.release_in_task(driver, offer),
                Effect::WakeAt(at) => self.wake_at(myself, at),
                Effect::Finish => {
                    *state = None;
                    self.runtime.0.bookings.watches.retire(self.id, myself);
                }
            }
        }
    }

    fn wake_at(&self, myself: &ActorRef<Message>, at: MonoMs) {
        let wait_ms = at.since(self.runtime.deps().clock.mono());
        myself.send_after(Duration::from_millis(wait_ms), || Message::Due);
    }

    fn look(&self, myself: &ActorRef<Message>, running: &Running, yields: bool) {
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let driver = running.driver;
        let trip = running.trip;
        let booking = running.booking.clone();
        tokio::spawn(async move {
            let seen = runtime.who_else((driver, trip), &booking, yields).await;
            let _actor_gone = myself.cast(Message::Happened(Event::Looked(seen)));
        });
    }

    /// Claims a driver as contended, so that bookings without a driver come first.
    fn claim(&self, myself: &ActorRef<Message>, candidate: Ranked) {
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let booking = self.id;
        tokio::spawn(async move {
            let response = runtime.claim(booking, candidate, PRIORITY_MS, true).await;
            let claimed = Event::Claimed(candidate.driver, response);
            let _actor_gone = myself.cast(Message::Happened(claimed));
        });
    }

    /// Records the offer before the driver is held.
    fn start(
        &self,
        myself: &ActorRef<Message>,
        running: &Running,
        candidate: Ranked,
        attempt: u16,
    ) {
        let offer = self.runtime.new_offer(&running.booking, candidate, attempt);
        let policy = self.runtime.deps().policy.load().of(&running.booking);
        let max = policy.changes_max();
        let rest_ms = policy.reassign_rest_ms;
        let command = Command::Reassign { offer: offer.clone(), max, rest_ms };
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let id = self.id;
        tokio::spawn(async move {
            let here = || myself.get_status() <= ractor::ActorStatus::Running;
            let started = runtime.record(&offer, None, command, here).await;
            let driver = offer.driver;
            let started = match started {
                Ok(_) => Event::Started(driver, Some(offer)),
                Err(refusal) => {
                    debug!(booking = %id, %refusal, "failed to start an offer to a better driver");
                    if refusal.code.retryable() {
                        return later(&myself); // it may have been recorded
                    }
                    Event::Started(driver, None)
                }
            };
            let _actor_gone = myself.cast(Message::Happened(started));
        });
    }

    fn hold(&self, myself: &ActorRef<Message>, offer: Offer) {
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        tokio::spawn(async move {
            let here = || myself.get_status() <= ractor::ActorStatus::Running;
            let response = runtime.put(&offer, here).await;
            let _actor_gone = myself.cast(Message::Happened(Event::Held(offer.id, response)));
        });
    }

    async fn end_offer(&self, myself: &ActorRef<Message>, offer: OfferId, fate: OfferFate) {
        let command = Command::OfferEnd { booking: self.id, offer, fate };
        let ended: Result<Booking, Refusal> = self.runtime.propose::<Booking>(None, command).await;
        if let Err(refusal) = ended {
            debug!(booking = %self.id, %offer, %refusal, "failed to end an offer");
            later(myself);
        }
    }
}

/// Returns the event for the core after a trip has moved, if its booking keeps the driver.
///
/// `current` is the booking's trip now. If it is another one, the driver who was asked has the
/// booking, and a release would free them during their trip. That happens if the actor was not told
/// of the change, because the outcome of `Assign` was unknown at first.
fn kept(moved: TripId, current: Option<TripId>) -> Option<Event> {
    (current == Some(moved)).then_some(Event::Kept)
}

/// Reads the record again after a pause, because the outcome of a command is unknown.
fn later(myself: &ActorRef<Message>) {
    myself.send_after(Duration::from_millis(REDRIVE_MAX_MS), || Message::Recover);
}

impl Runtime {
    /// Starts to watch for a better driver, if the policy allows a change. Called when a trip was
    /// created, and when its driver repeats the accept.
    pub(crate) fn watch_trip(&self, trip: &Trip) {
        let message = Message::Assigned(trip.id);
        if trip.state != TripState::Assigned {
            return;
        }
        let is_private = trip.spec.company == Company::Alone && trip.pickup_at.is_none();
        let RuntimeDeps { policy, clock, .. } = self.deps();
        let policy = policy.load();
        // Most drivers are so near that no other can gain enough. Their bookings need no actor.
        let may_gain = trip.spec.pickup_by.since(clock.wall()) >= policy.reassign_gain_ms.into();
        if is_private && trip.after.is_none() && policy.reassign_max > 0 && may_gain {
            self.tell_watch(trip.booking, message);
        } else {
            self.0.bookings.watches.send_if_running(trip.booking, message);
        }
    }

    /// Continues the offer that an assigned booking has in progress.
    pub(super) fn watch_booking(&self, booking: &Booking) {
        let assigned = matches!(booking.state, BookingState::Assigned { .. });
        if assigned && pending(booking).next().is_some() {
            self.tell_watch(booking.id, Message::Recover);
        }
    }

    /// Reports that a trip has moved. From the arrival at the pickup on, its booking keeps the
    /// driver.
    pub(crate) fn unwatch(&self, trip: &Trip) {
        if trip.state != TripState::Assigned {
            self.0.bookings.watches.send_if_running(trip.booking, Message::Moved(trip.id));
        }
    }

    /// Requests that a booking yield its driver. Nothing happens if it has another driver by now.
    pub(crate) fn yield_driver(&self, booking: BookingId, driver: DriverId) {
        if self.deps().policy.load().yield_ms > 0 {
            self.tell_watch(booking, Message::Yield(driver));
        }
    }

    fn tell_watch(&self, id: BookingId, message: Message) {
        self.0
            .bookings
            .watches
            .tell(id, message, || (ReassignActor { runtime: self.clone(), id }, ()));
    }

    /// Returns how long a booking's driver still takes, and which free drivers are nearer to the
    /// pickup. If the booking gets a request to yield, the free drivers may be as far away as any
    /// search goes. The trip is then read first, because an actor that only got the request has not
    /// received whether the driver has arrived.
    async fn who_else(
        &self,
        (driver, trip): (DriverId, TripId),
        booking: &Booking,
        yields: bool,
    ) -> Option<CheckResult> {
        if yields && self.trip(trip).await.ok()?.state != TripState::Assigned {
            return None;
        }
        let RuntimeDeps { policy, eta, clock, .. } = self.deps();
        let policy = policy.load().of(booking);
        let pickup = booking.pickup.point;
        let LastPosition { point, .. } = self.seen_at(driver).await?;
        let eta = eta.of(booking.need.city);
        let left_ms = eta.to_one(&policy, &[point], pickup)[0];
        let scope = self.scope_of(booking.id.slot());
        let wanted = NearbyQuery {
            center: pickup,
            radius_m: if yields { WIDEST_M } else { distance_m(pickup, point).clamp(1, WIDEST_M) },
            need: Some(booking.need),
            seek: Seek::Free,
            max: if yields { CANDIDATES_MAX } else { NEAR_MAX },
            fresh_ms: None,
            within_ms: 0,
            scope,
        };
        let mut near = self.nearby_at_owners(wanted).await.candidates;
        // Drivers in a queue zone are offered in queue order.
        near.retain(|car| policy.queue_zones.at(scope, car.point).is_none());
        let places: Vec<Point> = near.iter().map(|car| car.point).collect();
        let etas_ms = eta.to_one(&policy, &places, pickup);
        let now = clock.wall();
        let near = near.into_iter().zip(etas_ms);
        let near = near.map(|(car, eta_ms)| Prospect::free(car, eta_ms, now)).collect();
        let age_ms = u32::try_from(now.since(booking.opened_at)).unwrap_or(u32::MAX);
        Some(CheckResult { left_ms, within_ms: cost::within_ms(&policy, age_ms), near })
    }

    pub(super) async fn seen_at(&self, driver: DriverId) -> Option<LastPosition> {
        let RuntimeDeps { partitions, membership, router, .. } = self.deps();
        let router = &**router;
        let context = self.background();
        Directory { partitions, membership, router, context }.locate([driver]).await.remove(&driver)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::matching::dispatch::cost::BookingFactors;
    use proto::record::positions::cell::Crowd;

    #[test]
    fn a_booking_without_a_driver_comes_first_even_with_a_long_ride() {
        let factors = BookingFactors {
            age_ms: 0,
            crowd: Crowd::default(),
            attempt: 1,
            ride_ms: 4 * 60 * 60 * 1_000,
            origin: domain::matching::dispatch::Origin::default(),
            stranded: false,
            nearest_free_ms: None,
        };
        let policy = Policy { ride_weight_pct: 100, ..Policy::default() };
        assert!(cost::priority_ms(&policy, factors, 0) > PRIORITY_MS);
    }

    #[test]
    fn the_end_of_a_trip_releases_nobody_if_another_driver_has_the_booking() {
        let [former, current] = [1, 2].map(TripId::from_raw);
        assert_eq!(kept(former, Some(former)), Some(Event::Kept));
        assert_eq!(kept(former, Some(current)), None);
        assert_eq!(kept(former, None), None, "the booking must be read again");
    }
}
