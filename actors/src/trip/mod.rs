//! The trip actor commits a trip's state changes (*steps*) in order. Once the trip is over, it
//! frees the driver, and retries until that succeeds.

mod live_positions;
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
use crate::outbox::Outbox;
use crate::payments::Payments;
use crate::peers::Peers;
use crate::retry::{BACKOFF, RETRY_DELAY, retry};
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, ReplySender};
use domain::payments::payment;
use domain::people::strikes;
use domain::seeded_bugs::SeededBug;
use ledger::Partitions;
use live_positions::ActiveTrips;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::{Key, Trip, TripState};
use proto::rpc::{LastPosition, ReleaseDriver, Request, Rpc};
use proto::{BookingId, GroupId, PaymentId, TripId, WallMs};
use safety::Checks;
use samples::Samples;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tracing::{debug, warn};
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
    /// Reload the trip and do its pending work. Sent when this node becomes the partition's leader,
    /// or when the outcome of a command is unknown.
    Recover,
    /// The driver has been released.
    Released,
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
    live: Arc<ActiveTrips>,
    samples: Arc<Samples>,
    outbox: Arc<Outbox>,
    payments: Arc<Payments>,
    dispatcher: Arc<Dispatcher>,
}

impl Actor for TripActor {
    type Key = TripId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Trip;
    const ON_RESTART: Option<Message> = Some(Message::Recover);

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Step { mut command, idempotency, reply } => {
                if let Command::StepTrip { car, .. } = &mut *command {
                    car.away_at = self.watch.unseen_at(&*self.env.clock);
                }
                self.was_active = true;
                let stepped = self.store.propose::<Trip>(idempotency, *command).await;
                match &stepped {
                    Ok(trip) => self.follow_up(ctx, trip),
                    // The command may have been committed despite the error.
                    Err(refusal) if refusal.code.retryable() => {
                        ctx.send_after(RETRY_DELAY, Message::Recover);
                    }
                    // The step requires a longer wait at the pickup. But a wait counts only while
                    // this actor checks the car's position, and those checks are not running, for
                    // example after a change of leader. `Recover` starts them.
                    Err(refusal) if refusal.code == Code::WaitLonger && !self.watch.is_active() => {
                        ctx.send(Message::Recover);
                    }
                    Err(_) => {}
                }
                let _caller_gone = reply.send(stepped);
            }
            Message::Recover => match self.store.trip(self.id).await {
                Ok(trip) => self.follow_up(ctx, &trip),
                Err(refusal) if refusal.code == Code::NotOwner => {
                    ctx.stop_when_drained();
                }
                Err(refusal) => {
                    warn!(trip = %self.id, error = %refusal, "failed to recover a trip, retrying");
                    ctx.send_after(RETRY_DELAY, Message::Recover);
                }
            },
            Message::Released => {
                let command = Command::Released { trip: self.id };
                match self.store.propose::<Trip>(None, command).await {
                    Ok(trip) => {
                        debug!(driver = %trip.driver, "driver released");
                        assert!(!self.env.seeded_bugs.has(SeededBug::TripActorPanics));
                        self.samples.add_trip(&self.store, &trip);
                        if payment::is_charged(&trip) {
                            self.outbox.flush(trip.rider);
                        }
                        ctx.stop_when_drained();
                    }
                    Err(_) => {
                        ctx.send_after(RETRY_DELAY, Message::Released);
                    }
                }
            }
            Message::Check => self.check(ctx),
            Message::CarLocated(at, seen) => self.check_car(at, seen),
            Message::IdleCheck => {
                if self.releasing || self.watch.is_active() || self.was_active {
                    self.was_active = false;
                    ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
                } else {
                    ctx.stop_when_drained();
                }
            }
        }
    }

    fn started(&self, ctx: &Context<Self>) {
        ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
    }

    fn stopped(&mut self) {
        self.dispatcher.waiting_cars.remove(self.id);
    }

    fn booking(&self, _: &Message) -> Option<BookingId> {
        self.store.read_local(Key::Trip(self.id)).map(|trip: Trip| trip.booking)
    }

    fn partition(id: TripId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl TripActor {
    /// Starts the work that a trip's new state requires, such as releasing the driver and
    /// collecting the payment.
    fn follow_up(&mut self, ctx: &Context<Self>, trip: &Trip) {
        // `trip` may be stale, because a repeated request gets the stored first response. So read
        // the current record.
        match self.store.read_local::<Trip>(Key::Trip(self.id)) {
            Some(newest) => {
                debug!(state = ?newest.state, "trip updated");
                self.live.update(&newest);
                self.schedule_check(ctx, &newest);
            }
            None => self.live.remove_where(|trip| trip == self.id),
        }
        self.release_if_due(ctx, trip);
        self.report_progress(ctx, trip);
        self.dispatcher.trip_advanced(trip);
        if trip.release_due && payment::is_charged(trip) {
            self.payments.resume(PaymentId::of(trip.id));
        }
        if let Some(booking) = trip.replaced_by {
            // Start the search of the replacement booking. If this node fails first, the next
            // leader finds that booking and starts it.
            self.dispatcher.recover(booking);
        }
    }

    /// If the trip is over, repeats `ReleaseDriver` until the driver's actor has committed the
    /// release.
    fn release_if_due(&mut self, ctx: &Context<Self>, trip: &Trip) {
        let Some(request) = release_request(trip).filter(|_| !self.releasing) else { return };
        self.releasing = true;
        let peers = Arc::clone(&self.peers);
        let actor = ctx.clone();
        ctx.spawn(async move {
            let release = || peers.send(request.clone());
            let is_erased = |refusal: &Refusal| refusal.code == Code::DriverNotFound;
            // If this actor stops, the trip's next actor continues the release.
            let should_retry = |refusal: &Refusal| !is_erased(refusal) && actor.is_running();
            let released = retry(BACKOFF, release, should_retry).await;
            if released.as_ref().err().is_none_or(is_erased) {
                actor.send(Message::Released);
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
    live: Arc<ActiveTrips>,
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
        payments: Arc<Payments>,
        outbox: Arc<Outbox>,
        alarms: Arc<dyn Alarms>,
    ) -> Arc<Self> {
        let live = Arc::<ActiveTrips>::default();
        let samples = Arc::<Samples>::default();
        let actors = infra.mailboxes({
            let live = live.clone();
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
                live: live.clone(),
                samples: samples.clone(),
                outbox: outbox.clone(),
                payments: payments.clone(),
                dispatcher: dispatcher.clone(),
            }
        });
        Arc::new(Self {
            actors,
            trails: infra.mailboxes(|infra, _| TrailActor::new(infra)),
            trail_permits: Semaphore::new(IN_FLIGHT_MAX / 4),
            checks: Checks::default(),
            live,
            samples,
            env: infra.env.clone(),
            store: infra.store.clone(),
            peers: infra.peers.clone(),
            dispatcher,
            alarms,
        })
    }

    /// Starts any missing actors for an unfinished trip. A trip in progress needs no actor, but an
    /// ended trip needs one until its driver is released.
    pub(crate) fn recover(&self, id: TripId) {
        let needs_actor = match self.store.read_local::<Trip>(Key::Trip(id)) {
            Some(trip) if trip.state == TripState::Assigned => {
                self.dispatcher.watch_pickup(&trip);
                trip.after.is_some() && !self.actors.contains(id)
            }
            Some(trip) => trip.release_due || !self.live.has(id),
            None => true,
        };
        if needs_actor {
            self.actors.send(id, Message::Recover);
        }
    }

    /// Returns true if recovery can skip a trip, because its running actor has done all pending
    /// work.
    ///
    /// That an actor runs is not enough. It may not know the trip's state, because a cancellation
    /// bypasses the actor, and a step can be committed after the actor has given up on it.
    pub(crate) fn is_attended(&self, id: TripId) -> bool {
        let has_work = |trip: Trip| match trip.state {
            // The search for a better driver may need recovery.
            TripState::Assigned => true,
            TripState::Arrived => false,
            TripState::InProgress | TripState::Paused => !self.live.has(id),
            TripState::Completed | TripState::Cancelled => release_request(&trip).is_some(),
        };
        self.actors.contains(id) && !self.store.read_local(Key::Trip(id)).is_some_and(has_work)
    }

    /// Returns the age of the oldest trip under way, in milliseconds. 0 if there is none.
    pub(crate) fn oldest_ms(&self, now: WallMs) -> u64 {
        self.live.under_way().keys().map(|trip| now.since(trip.created_at())).max().unwrap_or(0)
    }

    /// Drops the in-memory state of the matching trips, after their partition has got another
    /// leader.
    pub(crate) fn remove_where(&self, matches: impl Fn(&TripId) -> bool) {
        self.live.remove_where(|trip| matches(&trip));
        self.checks.remove_where(matches);
    }
}
