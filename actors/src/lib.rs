//! The ractor actors around the pure cores, and the runtime that spawns them on demand.
//!
//! An actor receives a message, calls its core, stores the result in the ledger, and only then
//! acts. Actors decide nothing: every guard is in `apply`, and every choice is in a core.
//!
//! | actor | key | state | spawned by | stops when |
//! |---|---|---|---|---|
//! | driver | driver id | claims, the offer timer, accepts in progress | first message | idle for a while |
//! | booking | booking id | the dispatch | creation, takeover | the booking is settled |
//! | watch (`rides/booking/reassign.rs`) | booking id | the search for a better driver, or for a replacement | assignment, takeover, a yield request | the driver has arrived or nearly has |
//! | trip | trip id | the release in progress; where a waiting car was | first step, takeover | the driver is released, or it is idle |
//! | trail | partition | points of its trips for the next batch | first point | idle |
//! | cell | ring key | positions, the demand board | first ping or search | empty for a while, or moved to other nodes |
//! | payment | payment id | none | the end of a trip, a request, takeover | its result is known |
//! | queue | zone id | the drivers in a queue zone | leadership, checked twice a second | another node leads, or the zone was removed |
//!
//! Surge tables need no actor: the task in `pricing.rs` computes them once a minute.
//!
//! **Ordering.** Messages from one sender to one actor arrive in order. An actor handles one
//! message at a time. Work that takes a network round trip runs in a task, and its result comes
//! back as a message.
//!
//! **Admission** is limited before a request reaches a mailbox ([`IN_FLIGHT_MAX`]), because
//! ractor's mailboxes are unbounded.
//!
//! **A crash** of an actor loses soft state only. The next message spawns the actor again from the
//! ledger.

mod backup;
pub mod counters;
pub mod deps;
mod load_shedding;
pub mod matching;
mod notifications;
mod one_way;
mod payments;
pub(crate) mod people;
pub mod positions;
mod pricing;
mod registry;
mod requests;
mod retry;
pub(crate) mod rides;
pub(crate) mod sos;
pub mod stages;
mod store;
mod turns;

use crate::matching::{eta, queue};
use crate::people::search;
use crate::rides::{booking, driver, follow, trip};
pub use matching::search::{NearbyQuery, NearbyResult};
pub use positions::pings_by_cell::{CellPings, PingsByCell};
pub use store::{has_responded, refusal};

use arc_swap::ArcSwap;
use counters::Counters;
use deps::{Alarms, Context, Explanations, Notifications, RandomSource, Router, Sockets, Vault};
use domain::load_shedding::Overload;
use domain::payments::provider::Provider;
use domain::policy::rulebook::Rulebook;
use domain::seeded_bugs::SeededBugs;
use futures_util::FutureExt;
use futures_util::stream::{self, StreamExt};
use ledger::{Leadership, Pace, Partitions, TaskMonitor, restarted};
use membership::Membership;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::envelope::Subject;
use proto::record::admin::map::NodeFigures;
use proto::record::{CityId, Key, Trip};
use proto::rpc::ActorRequest;
use proto::units::Clock;
use proto::{BookingId, GroupId, NodeId, OfferId, RegionId, Scope, Slot, TripId, WallMs};
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tracing::{info, warn};

/// Maximum number of pings or ids in one request. The sender must split what is more.
const BATCH_MAX: usize = 8_192;
/// Maximum number of requests served at once. Each takes at most one mailbox place and a few
/// kilobytes. Beyond this limit the node returns `OVERLOADED` within microseconds, instead of
/// serving every request slowly.
pub const IN_FLIGHT_MAX: usize = 4_096;
/// Timeout of a request that an actor makes for itself, in milliseconds.
const BACKGROUND_MS: u32 = 1_000;
/// The first pause between retries of a step that must complete, in milliseconds.
const REDRIVE_FIRST_MS: u64 = 50;
/// The longest pause between such retries, in milliseconds.
const REDRIVE_MAX_MS: u64 = 1_000;
/// Interval between scans for open work without an actor.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// Pause before the open work of a partition is read again after a failed read.
const TAKE_OVER_AGAIN: Duration = Duration::from_millis(200);
/// Number of partitions that are taken over at once. Each waits for a quorum, which takes a quarter
/// of a second on a busy machine, and the death of a node brings dozens of partitions.
const TAKE_OVERS_MAX: usize = 16;

/// What the runtime gets from outside: settings, and handles to the other parts of the node.
#[derive(Clone)]
pub struct RuntimeDeps {
    pub node: NodeId,
    /// The region of this cluster.
    pub region: RegionId,
    /// The live members, and the owner of each cell.
    pub membership: Membership,
    /// Durable state, and the leader of each partition.
    pub partitions: Partitions,
    /// Sends requests to their owners, including this node.
    pub router: Arc<dyn Router>,
    /// The client sockets of this node.
    pub sockets: Arc<dyn Sockets>,
    /// Stores explanations of how bookings were dispatched.
    pub explanations: Arc<dyn Explanations>,
    /// Notifies riders and drivers of what was committed.
    pub notifications: Arc<dyn Notifications>,
    /// The emergency service of this node. Nothing is read from it.
    pub alarms: Arc<dyn Alarms>,
    /// The payment services.
    pub provider: Arc<dyn Provider>,
    /// Seals copies of trips for drivers' phones.
    pub vault: Arc<dyn Vault>,
    /// Measures the stages of dispatches.
    pub stages: Arc<dyn stages::Stages>,
    pub clock: Arc<dyn Clock>,
    pub eta: Arc<eta::Estimator>,
    pub rng: Arc<dyn RandomSource>,
    /// The current policy, which an operator may change at any time. A decision that is made at
    /// once reads it only once. A search keeps the policy that it began with.
    pub policy: Arc<ArcSwap<Rulebook>>,
    /// The features that an operator has turned off, such as `surge`.
    pub off: Arc<ArcSwap<BTreeSet<String>>>,
    /// Number of members that keep each cell, including its owner.
    pub cell_replicas: usize,
    /// The longest round trip to a healthy node, in milliseconds. Time limits for the owners of cells follow from it.
    pub round_trip_max_ms: u32,
    /// Threads without long queues, even while the actors are overloaded.
    pub control_runtime: Handle,
    /// The time that the threads let work collect on purpose. It is no sign of overload.
    pub pace: Pace,
    /// Gets the tasks that end although the node needs them.
    pub monitor: TaskMonitor,
    /// Returns true if the drivers of a city may be in another region.
    pub may_have_left: Arc<dyn Fn(CityId) -> bool + Send + Sync>,
    /// Returns when the cluster was last restored from a backup, or recovered with losses.
    pub recovered_at: Arc<dyn Fn() -> Option<WallMs> + Send + Sync>,
    /// Returns true if this region serves a city.
    pub serves: Arc<dyn Fn(CityId) -> bool + Send + Sync>,
    /// Returns the figures of this node that the actors do not have, for the live map.
    pub figures: Arc<dyn Fn() -> NodeFigures + Send + Sync>,
    /// Seeded bugs. None are set outside tests.
    pub seeded_bugs: SeededBugs,
}

impl RuntimeDeps {
    /// Creates the id of a booking that is made now.
    fn booking_id(&self, slot: Slot) -> BookingId {
        BookingId::generate(slot, self.clock.wall(), self.rng.random()).made_in(self.region)
    }
    /// Creates the id of a trip that begins now.
    fn trip_id(&self, slot: Slot) -> TripId {
        TripId::generate(slot, self.clock.wall(), self.rng.random()).made_in(self.region)
    }
    /// Creates the id of an offer.
    fn offer_id(&self, slot: Slot, at: WallMs) -> OfferId {
        OfferId::generate(slot, at, self.rng.random()).made_in(self.region)
    }
}

/// Numbers that rise and fall, for the metrics page.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Gauges {
    /// Number of driver actors.
    pub driver_actors: u64,
    /// Number of dispatches in progress.
    pub booking_actors: u64,
    /// Number of trip actors. A trip has one only while it has work to do.
    pub trip_actors: u64,
    /// Number of cells on this node.
    pub cell_actors: u64,
    /// Number of drivers in the queues that this node manages.
    pub queued_drivers: u64,
    /// Mean time that ready work waited for a thread, in microseconds.
    pub lag_us: u64,
    /// How long the oldest payment of this node has no result, in milliseconds.
    pub payment_open_ms: u64,
    /// The age of the oldest trip under way that this node leads, in milliseconds.
    pub trip_open_ms: u64,
}

/// The partitions that this node leads, with their terms.
#[derive(Default)]
struct Led {
    /// As of the last look. The node serves requests about a partition as soon as it leads it, so
    /// these partitions may have actors.
    seen: Leadership,
    /// The partitions whose open work was recovered.
    recovered: Leadership,
}

impl Led {
    /// Stores the current leadership. Before that, `stop` gets the partitions whose former term has
    /// ended since the last look. If it panics, the next look has them again.
    fn look(&mut self, now: &Leadership, stop: impl FnOnce(&BTreeSet<GroupId>)) {
        let lost = self.seen.iter().filter(|(group, term)| now.get(group) != Some(*term));
        let lost: BTreeSet<GroupId> = lost.map(|(group, _)| *group).collect();
        if !lost.is_empty() {
            stop(&lost);
        }
        self.recovered.retain(|group, _| !lost.contains(group));
        self.seen.clone_from(now);
    }
}

/// What the actors and requests of this node share. The fields of a folder's struct are visible in
/// that folder only. Other modules call the struct's methods.
struct Inner {
    deps: RuntimeDeps,
    backups: backup::Backups,
    bookings: booking::Bookings,
    cells: positions::Cells,
    drivers: driver::Drivers,
    payments: payments::Payments,
    queues: queue::Queues,
    samples: matching::travel_times::Samples,
    scans: search::Scans,
    searches: matching::search::Searches,
    tails: follow::Tails,
    trips: trip::Trips,
    admission: Arc<Semaphore>,
    turns: turns::Turns,
    unsent: one_way::Unsent,
    overload: Mutex<Overload>,
    counters: Counters,
    /// Survives a panic of [`Runtime::follow_leadership`], as the actors do.
    led: Mutex<Led>,
    /// Runs the actors and the requests.
    threads: Handle,
    /// Tasks that run beside the actors. [`Runtime::stop`] ends them.
    tasks: Mutex<JoinSet<()>>,
}

/// The runtime of one node's actors. Cheap to clone.
#[derive(Clone)]
pub struct Runtime(Arc<Inner>);

impl Runtime {
    /// Starts the runtime. It serves requests at once, and recovers open work whenever this node
    /// becomes the leader of a partition.
    pub fn start(deps: RuntimeDeps) -> Self {
        let (cells, questions) = positions::Cells::new();
        let runtime = Self(Arc::new(Inner {
            deps,
            backups: backup::Backups::default(),
            bookings: booking::Bookings::default(),
            cells,
            drivers: driver::Drivers::new(),
            payments: payments::Payments::new(),
            queues: queue::Queues::default(),
            samples: matching::travel_times::Samples::default(),
            scans: search::Scans::default(),
            searches: matching::search::Searches::default(),
            tails: follow::Tails::default(),
            trips: trip::Trips::new(),
            admission: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
            turns: turns::Turns::default(),
            unsent: one_way::Unsent::default(),
            overload: Mutex::default(),
            counters: Counters::default(),
            led: Mutex::default(),
            threads: Handle::current(),
            tasks: Mutex::new(JoinSet::new()),
        }));
        let verifying = runtime.clone().verify(questions);
        runtime.0.tasks.lock().spawn(runtime.deps().monitor.must_run("availability", verifying));
        runtime.keep("takeovers", Self::follow_leadership);
        runtime.keep("leaders", Self::follow_leaders);
        runtime.keep("open work", Self::sweep);
        runtime.keep("live positions", Self::follow_cars);
        runtime.keep("safety checks", Self::check_rides);
        runtime.keep("owners of cells", Self::follow_ring);
        runtime.keep("queue zones", Self::run_queues);
        runtime.keep("surge", Self::run_surge);
        runtime.keep("travel times", Self::exchange_travel_times);
        runtime.keep("silent drivers", Self::end_silent_duties);
        let measuring = runtime.deps().monitor.must_run("overload", runtime.clone().measure_lag());
        runtime.0.tasks.lock().spawn_on(measuring, &runtime.deps().control_runtime);
        runtime
    }

    /// Runs a task beside the actors until the runtime stops.
    fn keep<F>(&self, name: &'static str, task: impl Fn(Self) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let runtime = self.clone();
        self.0.tasks.lock().spawn(restarted(name, move || task(runtime.clone())));
    }

    /// Serves a request that this node owns. Returns `OVERLOADED` at once if too many are in
    /// flight, or if the request is a new booking that this node does not admit.
    ///
    /// A request that has started runs to its end even if the caller disconnects, so no state
    /// change is left half done. A request that is still queued is dropped with its caller.
    pub async fn serve(&self, request: ActorRequest, context: Context) -> Result<Vec<u8>, Refusal> {
        if let ActorRequest::CreateBooking(rpc) = &request {
            // A refusal must not wait for a thread, behind the work that overloads the node.
            self.may_book(rpc)?;
        }
        let Ok(place) = Arc::clone(&self.0.admission).try_acquire_owned() else {
            self.0.counters.overloaded.add(1);
            return Err(Code::Overloaded.into());
        };
        if requests::needs_no_task(&request) && !self.overload().is_far_behind() {
            let serving = Box::pin(requests::serve(self, request, 0));
            let served = AssertUnwindSafe(serving).catch_unwind().await;
            return served.unwrap_or_else(|_| Err(Refusal::new(Code::Retry, "the request failed")));
        }
        let (response, responded) = oneshot::channel();
        let runtime = self.clone();
        let came_at = runtime.deps().clock.mono();
        let came_us = runtime.stage_begins();
        self.0.turns.add(Box::pin(async move {
            let waited_ms = runtime.deps().clock.mono().since(came_at);
            if response.is_closed() || waited_ms > u64::from(context.deadline_ms) {
                runtime.0.counters.stale.add(1);
                let detail =
                    "the deadline passed while the request was queued; it was not executed";
                let _caller_gone = response.send(Err(Refusal::new(Code::Retry, detail)));
                return;
            }
            let _caller_gone = response.send(requests::serve(&runtime, request, came_us).await);
            drop(place);
        }));
        let runtime = self.clone();
        self.0.threads.spawn(async move {
            let newest_first = runtime.overload().is_far_behind();
            if let Some(job) = runtime.0.turns.next(newest_first) {
                job.await;
            }
        });
        registry::response_of("the request's task", responded).await
    }

    /// Returns the counters.
    pub fn counters(&self) -> &Counters {
        &self.0.counters
    }

    /// Returns the numbers of actors and of queued drivers, and the lag.
    pub fn gauges(&self) -> Gauges {
        let Inner { drivers, bookings, trips, cells, queues, .. } = &*self.0;
        Gauges {
            driver_actors: drivers.len(),
            booking_actors: bookings.len(),
            trip_actors: trips.len(),
            cell_actors: cells.len(),
            queued_drivers: queues.drivers(),
            lag_us: self.overload().mean_us(),
            payment_open_ms: self.payment_open_ms(),
            trip_open_ms: trips.oldest_ms(self.deps().clock.wall()),
        }
    }

    /// Returns how long a refused client should wait before a request that is not urgent, in
    /// milliseconds. The value is small while this node keeps up.
    pub fn back_in_ms(&self) -> u32 {
        self.overload().back_in_ms()
    }

    /// Stops every actor. No durable state depends on them.
    pub fn stop(&self) {
        self.0.tasks.lock().abort_all();
        self.0.drivers.stop();
        self.0.bookings.stop();
        self.0.trips.stop();
        self.0.cells.stop();
        self.0.queues.stop();
        self.0.payments.stop();
    }

    /// Returns true while no card may be charged or refunded, as after a restore.
    fn are_payments_off(&self) -> bool {
        self.deps().off.load().contains("payments")
    }

    /// Returns the tenant of a slot, or [`Scope::All`] in a cluster without tenants.
    pub(crate) fn scope_of(&self, slot: Slot) -> Scope {
        self.deps().policy.load().scope_of(slot)
    }

    fn deps(&self) -> &RuntimeDeps {
        &self.0.deps
    }

    /// Returns the context of a request that an actor makes for itself.
    fn background(&self) -> Context {
        let RuntimeDeps { node, rng, .. } = self.deps();
        let trace = u128::from(rng.random()) << 64 | u128::from(rng.random());
        Context {
            trace,
            subject: Subject::Node(*node),
            deadline_ms: BACKGROUND_MS,
            scope: Scope::All,
        }
    }

    /// Makes all cells check their owner when the ring or the split table changes.
    async fn follow_ring(self) {
        let mut views = self.deps().membership.watch();
        let mut known = None;
        loop {
            views.mark_unchanged();
            let view = self.placement().view;
            let versions = Some((view.ring_version(), view.split_version()));
            if known != versions {
                self.0.cells.check_owners();
            }
            known = versions;
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    /// Recovers the open work of every partition that this node starts to lead. Until then, nobody
    /// searches drivers for the bookings of the partition.
    async fn follow_leadership(self) {
        let runtime = &self;
        let mut leadership = self.deps().partitions.ledger().leadership();
        loop {
            let now = leadership.borrow_and_update().clone();
            self.0.led.lock().look(&now, |lost| self.stop_lost_groups(lost));
            let recovered = self.0.led.lock().recovered.clone();
            let gained = now.iter().filter(|(group, term)| recovered.get(group) != Some(term));
            let gained: Vec<_> = gained.map(|(group, term)| (*group, *term)).collect();
            let mut takeovers = stream::iter(gained)
                .map(|(group, term)| async move {
                    runtime.take_over(group).await.then_some((group, term))
                })
                .buffer_unordered(TAKE_OVERS_MAX);
            while let Some(taken) = takeovers.next().await {
                self.0.led.lock().recovered.extend(taken);
            }
            let all = self.0.led.lock().recovered.len() == now.len();
            let changed = leadership.changed();
            let changed = match all {
                true => Ok(changed.await),
                false => tokio::time::timeout(TAKE_OVER_AGAIN, changed).await,
            };
            if matches!(changed, Ok(Err(_))) {
                return;
            }
        }
    }

    /// Stops the actors of partitions that this node no longer leads, or leads in a new term. Their
    /// state belongs to a term that has ended.
    fn stop_lost_groups(&self, lost: &BTreeSet<GroupId>) {
        let deps = self.deps();
        let of = |slot| lost.contains(&deps.partitions.group(slot));
        self.0.drivers.stop_those(|driver| of(driver.slot()));
        self.0.backups.forget_those(|driver| of(driver.slot()));
        self.0.bookings.stop_those(|booking| of(booking.slot()));
        self.0.trips.stop_those(|trip| of(trip.slot()));
        self.0.trips.stop_trails(|group| lost.contains(group));
        self.0.queues.stop_those(|zone| of(zone.slot()));
        self.0.payments.stop_those(|payment| of(payment.slot()));
    }

    /// Recovers the open work of a partition. Returns false if it could not be read.
    async fn take_over(&self, group: GroupId) -> bool {
        let open = match self.deps().partitions.ledger().open_work(group).await {
            Ok(open) => open,
            Err(error) => {
                warn!(%group, %error, "failed to read open work, retrying");
                return false;
            }
        };
        let count = open.len();
        open.iter().for_each(|key| self.recover(group, key));
        tokio::spawn(self.clone().expect_positions(group));
        if count > 0 {
            info!(%group, count, "recovered open work");
        }
        true
    }

    fn recover(&self, group: GroupId, key: &[u8]) {
        let clock = &self.deps().clock;
        match Key::from_bytes(key) {
            Ok(Key::Booking(id)) => self.recover_booking(id),
            Ok(Key::Due(at, id)) if clock.doubt().is_none() && at <= clock.wall() => {
                self.open_booking(id)
            }
            Ok(Key::Driver(id)) => self.tell_driver(id, driver::Message::Recover),
            Ok(Key::Trip(id)) => self.tell_trip(id, trip::Message::Recover),
            Ok(Key::Queue(id)) => self.tell_queue(id, queue::Message::Look),
            Ok(Key::Rider(id)) => self.send_outbox(id),
            Ok(Key::Payment(id) | Key::Refunds(id)) => self.work_on_payment(id),
            Ok(_) => {}
            Err(error) => warn!(%group, %error, "open work has an invalid key"),
        }
    }

    /// Scans every few seconds for open work without an actor. A command may be committed long
    /// after its proposer gave up on it, and then no actor received a message.
    async fn sweep(self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let ledger = self.deps().partitions.ledger();
            let led: Vec<GroupId> = ledger.leadership().borrow().keys().copied().collect();
            for group in led {
                let Ok(open) = ledger.open_work(group).await else { continue };
                let left = open.iter().filter(|key| !self.is_attended(key));
                left.for_each(|key| self.recover(group, key));
            }
        }
    }

    /// Returns true if an entity needs no message to continue its open work.
    fn is_attended(&self, key: &[u8]) -> bool {
        match Key::from_bytes(key) {
            Ok(Key::Booking(id)) => self.0.bookings.has(id),
            // A driver's actor checks by itself whether work is missing, so it always gets the
            // message. It runs while there is work.
            Ok(Key::Driver(_)) => false,
            // Each scan sends again what the rider's outbox still has, and opens the bookings that are
            // due.
            Ok(Key::Rider(_) | Key::Due(..)) => false,
            // A trip in progress needs no actor. A trip that has ended needs one until its driver
            // is released.
            Ok(Key::Trip(id)) => {
                let due = || self.applied(Key::Trip(id)).is_none_or(|trip: Trip| trip.release_due);
                self.0.trips.has(id) || self.0.trips.is_under_way(id) && !due()
            }
            Ok(Key::Queue(id)) => self.0.queues.has(id),
            Ok(Key::Payment(id) | Key::Refunds(id)) => self.0.payments.is_attended(id),
            Ok(_) | Err(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Term;
    use std::panic::catch_unwind;

    const GROUP: GroupId = GroupId(1);

    fn leads(term: u64) -> Leadership {
        Leadership::from([(GROUP, Term(term))])
    }

    /// Returns the partitions whose actors are stopped.
    fn stopped(led: &mut Led, now: &Leadership) -> BTreeSet<GroupId> {
        let mut stopped = BTreeSet::new();
        led.look(now, |lost| stopped.clone_from(lost));
        stopped
    }

    #[test]
    fn the_actors_of_a_short_lead_are_stopped_although_its_open_work_was_never_read() {
        let mut led = Led::default();
        assert_eq!(stopped(&mut led, &leads(5)), BTreeSet::new());
        assert_eq!(stopped(&mut led, &Leadership::new()), BTreeSet::from([GROUP]));
        assert_eq!(stopped(&mut led, &leads(7)), BTreeSet::new());
        led.recovered = leads(7);
        assert_eq!(stopped(&mut led, &leads(7)), BTreeSet::new());
        let lost = stopped(&mut led, &leads(8));
        assert_eq!(lost, BTreeSet::from([GROUP]), "its term has ended");
        assert!(led.recovered.is_empty(), "the open work must be read again");
    }

    #[test]
    fn a_lost_partition_is_not_forgotten_if_stopping_its_actors_panics() {
        let mut led = Led::default();
        led.look(&leads(5), |_| {});
        let stopping = AssertUnwindSafe(|| led.look(&leads(6), |_| panic!("for this test")));
        assert!(catch_unwind(stopping).is_err());
        assert_eq!(stopped(&mut led, &leads(6)), BTreeSet::from([GROUP]));
    }
}
