//! The trip actor commits a trip's state changes (*steps*) in order. Once the trip is over, it
//! frees the driver, and retries until that succeeds.

mod live_positions;
mod pickups;
mod progress;
mod safety;
pub(crate) mod samples;
mod steps;
mod trail;
mod watch;

use crate::IN_FLIGHT_MAX;
use crate::deps::Alarms;
use crate::dispatch::Dispatcher;
use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::retry::{BACKOFF, retry};
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, OnRepair, ReplySender};
use domain::payments::payment;
use domain::people::strikes;
use domain::seeded_bugs::SeededBug;
use ledger::Partitions;
use live_positions::ActiveTrips;
use parking_lot::Mutex;
use pickups::Pickups;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::itinerary::Progress;
use proto::record::{Key, Trip, TripState};
use proto::rpc::{LastPosition, ReleaseDriver, Request, Rpc};
use proto::{BookingId, GroupId, TripId, WallMs};
use safety::Checks;
use samples::Samples;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tracing::debug;
use trail::TrailActor;
use watch::Watch;

/// How long a trip's actor may be idle before it stops.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) enum Message {
    Step {
        command: Box<Command>,
        idempotency: Option<Idempotency>,
        reply: ReplySender<Trip>,
    },
    /// Check whether the driver's earlier ride delays this trip too long, or whether a waiting
    /// driver is still at the pickup.
    Check,
    /// The position of the car that should be waiting at the pickup, and the time of the lookup.
    CarLocated(WallMs, Option<LastPosition>),
    IdleCheck,
}

pub(crate) struct TripActor {
    id: TripId,
    /// True once a task is releasing the driver.
    releasing: bool,
    was_active: bool,
    watch: Watch,
    env: Arc<Env>,
    store: Arc<Store>,
    peers: Arc<Peers>,
    samples: Arc<Samples>,
    dispatcher: Arc<Dispatcher>,
}

impl Actor for TripActor {
    type Key = TripId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Trip;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Step { mut command, idempotency, reply } => {
                if let Command::StepTrip { car, .. } = &mut *command {
                    car.away_at = self.watch.unseen_at(&*self.env.clock);
                }
                self.was_active = true;
                let _caller_gone = reply.send(self.store.propose(idempotency, *command).await);
            }
            Message::Check => self.check(ctx),
            Message::CarLocated(at, seen) => self.check_car(at, seen),
            Message::IdleCheck => {
                let was_active = std::mem::take(&mut self.was_active);
                if !was_active && !self.releasing && !self.watch.is_active() {
                    ctx.stop_or_send(Message::IdleCheck);
                } else {
                    ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
                }
            }
        }
    }

    async fn reconcile(&mut self, ctx: &Context<Self>) -> bool {
        let trip = self.store.read_live::<Trip>(Key::Trip(self.id));
        if let Some(trip) = &trip {
            debug!(state = ?trip.state, "trip updated");
        }
        match trip {
            Some(trip) if trip.release_due || !trip.state.is_over() => {
                let before = (self.releasing, self.watch.is_active());
                self.schedule_check(ctx, &trip);
                self.release_if_due(ctx, &trip);
                before < (self.releasing, self.watch.is_active())
            }
            finished => {
                if let Some(trip) = finished.filter(|_| self.releasing) {
                    debug!(driver = %trip.driver, "driver released");
                    assert!(!self.env.seeded_bugs.has(SeededBug::TripActorPanics));
                    self.samples.add_trip(&self.store, &trip);
                }
                self.releasing = false;
                ctx.stop_when_drained();
                false
            }
        }
    }

    fn started(&self, ctx: &Context<Self>) {
        ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
    }

    fn stopped(&mut self) {
        self.dispatcher.waiting_cars.remove(self.id);
    }

    fn booking(&self, _: Option<&Message>) -> Option<BookingId> {
        self.store.read_local(Key::Trip(self.id)).map(|trip: Trip| trip.booking)
    }

    fn partition(id: TripId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl TripActor {
    /// If the trip is over, repeats `ReleaseDriver` until the driver's actor has committed the
    /// release, and then records that. If this actor stops, the trip's next actor continues.
    fn release_if_due(&mut self, ctx: &Context<Self>, trip: &Trip) {
        let Some(request) = release_request(trip).filter(|_| !self.releasing) else { return };
        self.releasing = true;
        let (id, store, peers) = (self.id, Arc::clone(&self.store), Arc::clone(&self.peers));
        let actor = ctx.clone();
        ctx.spawn(async move {
            let release = || peers.send(request.clone());
            let is_erased = |refusal: &Refusal| refusal.code == Code::DriverNotFound;
            let should_retry = |refusal: &Refusal| !is_erased(refusal) && actor.is_running();
            let released = retry(BACKOFF, release, should_retry).await;
            if released.as_ref().err().is_none_or(is_erased) {
                let record = || store.commit(None, Command::Released { trip: id });
                let _stopped = retry(BACKOFF, record, |_| actor.is_running()).await;
            }
        });
    }
}

/// Returns the request that frees the driver after a trip. `None` if no release is due, or if the
/// driver must first report whether the rider paid in cash.
pub(crate) fn release_request(trip: &Trip) -> Option<Request> {
    if !trip.release_due || payment::awaits_cash(trip) {
        return None;
    }
    let driver = trip.driver;
    let offer = trip.offer;
    let ended = domain::rides::trip::ended(trip);
    let with_strike = strikes::is_for_driver(&trip.transitions, strikes::has_not_waited(trip));
    Some(ReleaseDriver { driver, offer, ended: Some(ended), with_strike }.wrap())
}

/// The trips of the partitions that this node leads.
pub(crate) struct Trips {
    pub(crate) actors: Arc<Mailboxes<TripActor>>,
    trails: Arc<Mailboxes<TrailActor>>,
    /// Limits concurrent uploads of trips' GPS points. Each upload waits up to a second for a
    /// batched commit, so many of them could crowd out other requests.
    trail_permits: Semaphore,
    checks: Checks,
    live: ActiveTrips,
    pickups: Pickups,
    /// The progress that was last sent to each driver's partition.
    reported: Mutex<BTreeMap<TripId, Progress>>,
    pub(crate) samples: Arc<Samples>,
    env: Arc<Env>,
    store: Arc<Store>,
    peers: Arc<Peers>,
    dispatcher: Arc<Dispatcher>,
    alarms: Arc<dyn Alarms>,
}

impl Trips {
    pub(crate) fn new(
        infra: &Infra,
        dispatcher: Arc<Dispatcher>,
        alarms: Arc<dyn Alarms>,
    ) -> Arc<Self> {
        let samples = Arc::<Samples>::default();
        let actors = infra.mailboxes({
            let samples = samples.clone();
            let dispatcher = dispatcher.clone();
            move |infra, id| TripActor {
                id,
                releasing: false,
                was_active: false,
                watch: Watch::default(),
                env: infra.env.clone(),
                store: infra.store.clone(),
                peers: infra.peers.clone(),
                samples: samples.clone(),
                dispatcher: dispatcher.clone(),
            }
        });
        Arc::new(Self {
            actors,
            trails: infra.mailboxes(|infra, _| TrailActor::new(infra)),
            trail_permits: Semaphore::new(IN_FLIGHT_MAX / 4),
            checks: Checks::default(),
            live: ActiveTrips::default(),
            pickups: Pickups::default(),
            reported: Mutex::default(),
            samples,
            env: infra.env.clone(),
            store: infra.store.clone(),
            peers: infra.peers.clone(),
            dispatcher,
            alarms,
        })
    }

    /// Wakes a trip's actor. It is needed to watch a wait or to release the driver, so a trip under
    /// way has none. Such a trip is only listed for its live positions, and its progress is sent.
    pub(crate) fn wake(&self, trip: &Trip, mut on_repair: &OnRepair) {
        if self.live.update(trip) {
            on_repair.iter().for_each(|report| report());
        }
        self.pickups.update(trip);
        self.report_progress(trip);
        if self.env.seeded_bugs.has(SeededBug::CancelBypassesActor)
            && trip.state == TripState::Cancelled
        {
            if trip.release_due && self.actors.contains(trip.id) {
                return;
            }
            on_repair = &None; // Only the checks of progress may find this bug.
        }
        let needs_actor =
            || release_request(trip).is_some() || watch::next_check_ms(&self.store, trip).is_some();
        self.actors.wake(trip.id, on_repair, needs_actor);
    }

    /// Returns the age of the oldest trip under way, in milliseconds. 0 if there is none.
    pub(crate) fn oldest_ms(&self, now: WallMs) -> u64 {
        self.live.under_way().keys().map(|trip| now.since(trip.created_at())).max().unwrap_or(0)
    }

    /// Drops the in-memory state of the matching trips, after their partition has got another
    /// leader.
    pub(crate) fn remove_where(&self, matches: impl Fn(&TripId) -> bool) {
        self.live.remove_where(|trip| matches(&trip));
        self.reported.lock().retain(|trip, _| !matches(trip));
        self.pickups.remove_where(&matches);
        self.checks.remove_where(matches);
    }
}
