//! The trip actor: applies a trip's steps in order, and releases the driver once the trip is over,
//! with retries until that succeeds.

mod live_positions;
mod trail;
mod watch;

use crate::registry::{Registry, Reply, response_of};
use crate::sos::Checks;
use crate::{IN_FLIGHT_MAX, REDRIVE_FIRST_MS, REDRIVE_MAX_MS, Runtime, RuntimeDeps};
use domain::payments::payment;
use domain::people::strikes;
use domain::policy::StartRule;
use domain::rides::trip::{Mover, Stamp, is_no_show};
use live_positions::Live;
use proto::code::{Code, Refusal};
use proto::record::command::{CodeRule, Command, Idempotency, TripRules, TripStep, Whereabouts};
use proto::record::people::party::{PINS, Pin};
use proto::record::rides::itinerary::Company;
use proto::record::rides::trip::Ended;
use proto::record::{Booking, Initiator, Key, Trip, TripState};
use proto::rpc::{GetTrip, ReleaseDriver, Request, Rpc};
use proto::{BookingId, GroupId, PaymentId, Point, TripId, WallMs};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tracing::warn;
use watch::Watch;

/// An actor without steps stops after this many milliseconds.
const IDLE_MS: u64 = 10_000;

/// The actors of the trips whose partitions this node leads, and the trips under way.
pub(crate) struct Trips {
    actors: Registry<TripId, Message>,
    trails: Registry<GroupId, trail::Message>,
    pub(crate) live: Live,
    pub(crate) checks: Checks,
    /// Limits the trail uploads in progress. Each waits up to a second for its batch, and must not
    /// take the places of other requests.
    trail_places: Semaphore,
}

impl Trips {
    pub(crate) fn new() -> Self {
        Self {
            actors: Registry::default(),
            trails: Registry::default(),
            live: Live::default(),
            checks: Checks::default(),
            trail_places: Semaphore::new(IN_FLIGHT_MAX / 4),
        }
    }

    /// Returns the number of trip actors.
    pub(crate) fn len(&self) -> u64 {
        self.actors.len()
    }

    /// Returns the age of the oldest trip under way, in milliseconds. 0 if there is none.
    pub(crate) fn oldest_ms(&self, now: WallMs) -> u64 {
        self.live.under_way().keys().map(|trip| now.since(trip.created_at())).max().unwrap_or(0)
    }

    /// Returns true if the trip's actor is running.
    pub(crate) fn has(&self, trip: TripId) -> bool {
        self.actors.has(trip)
    }

    /// Returns true if this node records the way of a trip.
    pub(crate) fn is_under_way(&self, trip: TripId) -> bool {
        self.live.has(trip)
    }

    /// Stops the actors of some trips, and no longer records the ways of these trips.
    pub(crate) fn stop_those(&self, which: impl Fn(&TripId) -> bool) {
        self.actors.stop_those(&which);
        self.live.forget_those(|trip| which(&trip));
        self.checks.forget_those(which);
    }

    /// Stops the trail actors of some partitions.
    pub(crate) fn stop_trails(&self, which: impl Fn(&GroupId) -> bool) {
        self.trails.stop_those(which);
    }

    /// Stops all actors.
    pub(crate) fn stop(&self) {
        self.actors.stop();
        self.trails.stop();
    }
}

pub(crate) enum Message {
    Step {
        command: Box<Command>,
        idempotency: Option<Idempotency>,
        reply: Reply<Trip>,
    },
    /// Read the record and do the pending work. This node has just become the leader of the
    /// partition, or the outcome of a step is unknown.
    Recover,
    /// The driver has been released.
    Released,
    /// Check a trip that waits for its driver, or whose driver waits.
    Look,
    /// The waiting car was elsewhere at this time, or was not found.
    Away(WallMs),
    Idle,
}

struct TripActor {
    runtime: Runtime,
    id: TripId,
}

#[derive(Default)]
struct State {
    releasing: bool,
    stepped_since_idle: bool,
    watch: Watch,
}

impl Actor for TripActor {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        (): (),
    ) -> Result<State, ActorProcessingErr> {
        myself.send_after(Duration::from_millis(IDLE_MS), || Message::Idle);
        Ok(State::default())
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Step { mut command, idempotency, reply } => {
                if let Command::StepTrip { car, .. } = &mut *command {
                    car.away_at = state.watch.unseen_at(&*self.runtime.deps().clock);
                }
                state.stepped_since_idle = true;
                let stepped = self.runtime.propose::<Trip>(idempotency, *command).await;
                match &stepped {
                    Ok(trip) => self.follow_up(&myself, state, trip),
                    // The step may have been committed all the same.
                    Err(refusal) if refusal.code.retryable() => {
                        let pause = Duration::from_millis(REDRIVE_MAX_MS);
                        myself.send_after(pause, || Message::Recover);
                    }
                    // A new leader begins to watch the car now.
                    Err(refusal) if refusal.code == Code::WaitLonger && !state.watch.is_on() => {
                        let _own_mailbox = myself.cast(Message::Recover);
                    }
                    Err(_) => {}
                }
                let _caller_gone = reply.send(stepped);
            }
            Message::Recover => match self.runtime.trip(self.id).await {
                Ok(trip) => self.follow_up(&myself, state, &trip),
                Err(refusal) if refusal.code == Code::NotOwner => {
                    self.runtime.0.trips.actors.retire(self.id, &myself);
                }
                Err(refusal) => {
                    warn!(trip = %self.id, %refusal, "failed to recover a trip, retrying");
                    let pause = Duration::from_millis(REDRIVE_MAX_MS);
                    myself.send_after(pause, || Message::Recover);
                }
            },
            Message::Released => {
                let command = Command::Released { trip: self.id };
                match self.runtime.propose::<Trip>(None, command).await {
                    Ok(trip) => {
                        self.runtime.learn_from(&trip);
                        if payment::is_charged(&trip) {
                            self.runtime.send_outbox(trip.rider);
                        }
                        self.runtime.0.trips.actors.retire(self.id, &myself);
                    }
                    Err(_) => {
                        let pause = Duration::from_millis(REDRIVE_MAX_MS);
                        myself.send_after(pause, || Message::Released);
                    }
                }
            }
            Message::Look => self.look(&myself, &mut state.watch),
            Message::Away(at) => state.watch.away_at = Some(at),
            Message::Idle => {
                if state.releasing || state.watch.is_on() || state.stepped_since_idle {
                    state.stepped_since_idle = false;
                    myself.send_after(Duration::from_millis(IDLE_MS), || Message::Idle);
                } else {
                    self.runtime.0.trips.actors.retire(self.id, &myself);
                }
            }
        }
        Ok(())
    }
}

impl TripActor {
    /// Starts what follows from the new state of a trip.
    fn follow_up(&self, myself: &ActorRef<Message>, state: &mut State, trip: &Trip) {
        // A repeated step gets its first response, and the trip may have ended since.
        let live = &self.runtime.0.trips.live;
        match self.runtime.applied::<Trip>(Key::Trip(self.id)) {
            Some(newest) => {
                live.note(&newest);
                self.watch(myself, &mut state.watch, &newest);
            }
            None => live.forget_those(|trip| trip == self.id),
        }
        self.release_if_due(myself, state, trip);
        self.runtime.tell_progress(trip);
        self.runtime.unwatch(trip);
        if trip.release_due && payment::is_charged(trip) {
            self.runtime.work_on_payment(PaymentId::of(trip.id));
        }
        if let Some(booking) = trip.replaced_by {
            // If this node fails before that, the next leader finds the open booking.
            self.runtime.recover_booking(booking);
        }
    }

    /// Sends the release to the driver's actor until the actor has stored that the driver is free.
    fn release_if_due(&self, myself: &ActorRef<Message>, state: &mut State, trip: &Trip) {
        let Some(request) = release_request(trip).filter(|_| !state.releasing) else { return };
        state.releasing = true;
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        tokio::spawn(async move {
            let mut pause_ms = REDRIVE_FIRST_MS;
            while let Err(refusal) =
                runtime.deps().router.send(request.clone(), runtime.background()).await
            {
                if refusal.code == Code::DriverNotFound {
                    break; // There is no driver to release.
                }
                if myself.get_status() > ractor::ActorStatus::Running {
                    return; // The next leader of the partition continues the release.
                }
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                pause_ms = (pause_ms * 2).min(REDRIVE_MAX_MS);
            }
            let _actor_gone = myself.cast(Message::Released);
        });
    }
}

/// Returns the request that frees the driver of a trip that is over. `None` if they are free, or if
/// they must first report the cash.
pub(crate) fn release_request(trip: &Trip) -> Option<Request> {
    if !trip.release_due || payment::awaits_cash(trip) {
        return None;
    }
    let driver = trip.driver;
    let offer = trip.offer;
    let earned = domain::rides::trip::earned(trip);
    let ended = Ended { trip: trip.id, state: trip.state, earned };
    let with_strike = strikes::is_for_driver(&trip.transitions, strikes::has_not_waited(trip));
    Some(ReleaseDriver { driver, offer, ended: Some(ended), with_strike }.wrap())
}

impl Runtime {
    pub(crate) fn tell_trip(&self, id: TripId, message: Message) {
        self.0.trips.actors.tell(id, message, || (TripActor { runtime: self.clone(), id }, ()));
    }

    /// Returns the settings that the trip of a booking keeps. This node leads the partition of the booking,
    /// so its replica has the record.
    pub(crate) fn trip_rules(&self, booking: BookingId) -> TripRules {
        let RuntimeDeps { policy, rng, .. } = self.deps();
        let digits = || Pin(u16::try_from(rng.random() % u64::from(PINS)).unwrap_or_default());
        let book = policy.load();
        let booking: Option<Booking> = self.applied(Key::Booking(booking));
        let own = booking.as_ref().map(|booking| book.of(booking));
        let policy = own.as_deref().unwrap_or(&book);
        let code = match policy.start_code {
            StartRule::None => CodeRule::None,
            StartRule::PerTrip => CodeRule::Trip(digits()),
            StartRule::Pin => CodeRule::RiderOr(digits()),
        };
        let is_shared = booking.is_some_and(|booking| booking.need.company == Company::Riders);
        let no_show_ms = if is_shared { policy.no_show_shared_ms } else { policy.no_show_ms };
        TripRules { code, top_speed_kmh: policy.top_speed_kmh, no_show_ms }
    }

    /// Returns where the car of a trip is. `None` if the driver was not seen lately, or is believed anyway.
    async fn car_of(&self, trip: &Trip) -> Option<Point> {
        let driver = Some(trip.driver).filter(|_| trip.top_speed_kmh > 0)?;
        self.find_cars([driver]).await.get(&driver).map(|seen| seen.point)
    }

    /// Returns true if the trip that this one follows has ended. The read is safe, because an ended trip
    /// never begins again. A trip that was lost with its region counts as over.
    async fn is_clear(&self, trip: &Trip) -> Result<bool, Refusal> {
        let Some(earlier) = trip.after else { return Ok(true) };
        match self.deps().router.request(GetTrip { trip: earlier }, self.background()).await {
            Ok(earlier) => Ok(earlier.state.is_over()),
            Err(refusal) if refusal.code == Code::TripNotFound => Ok(true),
            Err(refusal) => Err(refusal),
        }
    }

    /// Looks up what a step needs from other nodes. The steps of a plain ride need nothing.
    async fn whereabouts(&self, id: TripId, step: &TripStep) -> Result<Whereabouts, Refusal> {
        let unknown = Whereabouts::default();
        let begins = matches!(step, TripStep::Arrive | TripStep::Start { .. });
        let cancels = matches!(step, TripStep::Cancel { .. });
        let has_place =
            matches!(step, TripStep::Reach { .. } | TripStep::NoShow | TripStep::Undeliverable);
        if !begins && !cancels && !has_place {
            return Ok(unknown);
        }
        // A new leader may not have applied the trip yet.
        let trip: Trip = match self.applied(Key::Trip(id)) {
            Some(trip) => trip,
            None => self.trip(id).await?,
        };
        let is_clear =
            begins && (trip.state != TripState::Assigned || self.is_clear(&trip).await?);
        let may_charge = matches!(step, TripStep::Start { .. })
            && domain::rides::trip::waiting::is_past_free_time(&trip, self.deps().clock.wall());
        let needs_car = has_place || may_charge || cancels && trip.state == TripState::Arrived;
        let at = if needs_car { self.car_of(&trip).await } else { None };
        Ok(Whereabouts { at, is_clear, ..unknown })
    }

    /// Starts the actor of a new trip that follows another, so that it does not wait for ever.
    pub(crate) fn watch_next_ride(&self, trip: &Trip) {
        if trip.after.is_some() {
            self.tell_trip(trip.id, Message::Recover);
        }
    }

    /// Returns what it would cost the rider to cancel a trip now, in minor units.
    pub(crate) async fn cancellation_fee(&self, id: TripId) -> Result<u64, Refusal> {
        let trip = self.trip(id).await?;
        let booking = self.booking(trip.booking).await?;
        let car = if trip.state == TripState::Arrived { self.car_of(&trip).await } else { None };
        let stamp = Stamp { at: self.deps().clock.wall(), region: self.deps().region };
        Ok(domain::rides::trip::cancellation_fee(trip, &booking, car, stamp)?)
    }

    /// Applies a step to a trip.
    pub(crate) async fn step_trip(
        &self,
        trip: TripId,
        step: TripStep,
        mover: Mover,
        staff: Option<String>,
        idempotency: Option<Idempotency>,
    ) -> Result<Trip, Refusal> {
        let deps = self.deps();
        let region = deps.region;
        let Mover { by, driver, rider, .. } = mover;
        let cancels = matches!(step, TripStep::Cancel { .. });
        let car = Box::pin(self.whereabouts(trip, &step)).await?;
        let calls_off = cancels && by == Initiator::Driver || step == TripStep::Replace;
        let rebook = calls_off.then(|| deps.booking_id(trip.slot()));
        let command = Box::new(Command::StepTrip {
            trip,
            step,
            by,
            driver,
            rider,
            rebook,
            car,
            region,
            staff,
        });
        let (reply, response) = oneshot::channel();
        self.tell_trip(trip, Message::Step { command, idempotency, reply });
        let trip = response_of("the trip's actor", response).await?;
        if cancels && by == Initiator::Rider || is_no_show(&trip) {
            self.penalise_rider(trip.booking);
        }
        Ok(trip)
    }
}
