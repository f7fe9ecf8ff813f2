//! Wires the actors of a node to their dependencies, and starts the background tasks.

use crate::counters::Counters;
use crate::deps::{
    Alarms, ArchiveLostAt, CityPredicate, Explanations, FeatureLevel, Fencing, Notifications,
    RecoveredAt, Sockets, Vault,
};
use crate::dispatch::Dispatcher;
use crate::dispatch::candidates::Matcher;
use crate::driver::Drivers;
use crate::env::Env;
use crate::eta::Estimator;
use crate::infra::Infra;
use crate::load_shedding::{LoadShedder, ReadPermit};
use crate::outbox::Outbox;
use crate::payments::Payments;
use crate::peers::Peers;
use crate::queue::Queues;
use crate::requests::Handlers;
use crate::requests::admission::Admission;
use crate::requests::follow::Followers;
use crate::requests::phone_backup::PhoneBackups;
use crate::requests::reports::Reports;
use crate::retry::RETRY_DELAY;
use crate::stages::Stages;
use crate::store::Store;
use crate::supervisor::{ActorStats, FailPoints, PanicInjector, Supervisor};
use crate::supply::Cells;
use crate::supply::search::Searcher;
use crate::tasks::reconciler::Reconciler;
use crate::tasks::surge::SurgeUpdater;
use crate::tasks::travel_times::TravelTimeSync;
use crate::trip::Trips;
use arc_swap::ArcSwap;
use domain::payments::provider::Provider;
use domain::policy::rulebook::Rulebook;
use domain::seeded_bugs::SeededBugs;
use ledger::{BoxFuture, Pace, Partitions, TaskMonitor};
use membership::Membership;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::random::RandomSource;
use proto::record::admin::map::NodeStats;
use proto::rpc::{ActorRequest, Context, Router};
use proto::units::Clock;
use proto::{NodeId, RegionId};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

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
    /// Says how riders and drivers can be notified.
    pub notifications: Arc<dyn Notifications>,
    /// The emergency service of this node. Nothing is read from it.
    pub alarms: Arc<dyn Alarms>,
    /// The payment services.
    pub provider: Arc<dyn Provider>,
    /// Seals copies of trips for drivers' phones.
    pub vault: Arc<dyn Vault>,
    /// Measures the stages of dispatches.
    pub stages: Arc<dyn Stages>,
    pub clock: Arc<dyn Clock>,
    pub eta: Arc<Estimator>,
    pub rng: Arc<dyn RandomSource>,
    /// The current policy, which an operator may change at any time. A decision that is made at
    /// once reads it only once. A search keeps the policy that it began with.
    pub policy: Arc<ArcSwap<Rulebook>>,
    /// The features that an operator has turned off, such as `surge`.
    pub off: Arc<ArcSwap<BTreeSet<String>>>,
    /// Number of members that keep each cell, including its owner.
    pub cell_replicas: usize,
    /// The longest round trip to a healthy node, in milliseconds. Time limits for the owners of
    /// cells follow from it.
    pub round_trip_max_ms: u32,
    /// Threads without long queues, even while the actors are overloaded.
    pub control_runtime: Handle,
    /// The time that the threads let work collect on purpose. It is no sign of overload.
    pub pace: Pace,
    /// Gets the tasks that end although the node needs them.
    pub monitor: TaskMonitor,
    /// Returns true if the drivers of a city may be in another region.
    pub may_have_left: CityPredicate,
    /// Returns when the cluster was last restored from a backup, or recovered with losses.
    pub recovered_at: RecoveredAt,
    pub archive_lost_at: ArchiveLostAt,
    pub level: FeatureLevel,
    /// Returns true if this region serves a city.
    pub serves: CityPredicate,
    /// Checks commands about rides from before an outage of this region.
    pub fencing: Arc<dyn Fencing>,
    /// Returns the figures of this node that the actors do not have, for the live map.
    pub figures: Arc<dyn Fn() -> NodeStats + Send + Sync>,
    /// Seeded bugs. None are set outside tests.
    pub seeded_bugs: SeededBugs,
    /// Makes actors panic. `None` outside tests.
    pub panic_injector: Option<PanicInjector>,
}

/// Numbers that rise and fall, for the metrics page.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Gauges {
    /// Number of drivers in the queues that this node manages.
    pub queued_drivers: u64,
    /// Mean time that ready work waited for a thread, in microseconds.
    pub lag_us: u64,
    /// How long the oldest payment of this node has no result, in milliseconds.
    pub payment_open_ms: u64,
    /// The age of the oldest trip under way that this node leads, in milliseconds.
    pub trip_open_ms: u64,
}

/// The actors of one node. Cheap to clone.
#[derive(Clone)]
pub struct Runtime {
    admission: Arc<Admission>,
    pub(crate) handlers: Arc<Handlers>,
    matcher: Arc<Matcher>,
    supervisor: Arc<Supervisor>,
    tasks: Arc<Mutex<JoinSet<()>>>,
}

impl Runtime {
    /// Starts the runtime. It serves requests at once, and recovers open work whenever this node
    /// becomes the leader of a partition.
    pub fn start(deps: RuntimeDeps) -> Self {
        let infra = build_infra(&deps);
        let (cells, lookups) = Cells::new(&infra, deps.cell_replicas);
        let (handlers, matcher) = build_services(&deps, &infra, cells.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(deps.monitor.must_run("availability", cells.look_up_availability(lookups)));
        spawn_periodic_tasks(&mut tasks, &infra, &handlers);
        let probe =
            handlers.shedder.clone().measure_lag(Handle::current(), deps.pace, deps.membership);
        tasks.spawn_on(deps.monitor.must_run("overload", probe), &deps.control_runtime);
        Self {
            admission: Admission::new(&handlers),
            handlers,
            matcher,
            supervisor: infra.supervisor,
            tasks: Arc::new(Mutex::new(tasks)),
        }
    }

    /// Serves a request that this node owns. Returns `OVERLOADED` at once if too many are in
    /// flight, or if the request is a new booking that this node does not admit.
    ///
    /// A request that has started runs to its end even if the caller disconnects, so no state
    /// change is left half done. A request that is still queued is dropped with its caller.
    pub fn serve(
        &self,
        request: ActorRequest,
        context: Context,
    ) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        // Without the box, the caller's crate would compile all actors again.
        Box::pin(self.admission.serve(request, context))
    }

    /// Stops all tasks and actors. No durable state depends on them.
    pub fn stop(&self) {
        self.tasks.lock().abort_all();
        self.supervisor.stop_all();
    }

    pub fn cells(&self) -> &Cells {
        &self.handlers.cells
    }

    pub fn searcher(&self) -> &Searcher {
        &self.handlers.searcher
    }

    pub fn matcher(&self) -> &Matcher {
        &self.matcher
    }

    pub fn counters(&self) -> &Counters {
        &self.handlers.env.counters
    }

    pub fn actor_stats(&self) -> Vec<ActorStats> {
        self.supervisor.stats()
    }

    pub fn gauges(&self) -> Gauges {
        let Handlers { env, queues, shedder, payments, trips, .. } = &*self.handlers;
        let lag_us = shedder.overload().mean_us();
        Gauges {
            queued_drivers: queues.queued_driver_count(),
            lag_us,
            payment_open_ms: payments.oldest_open_ms(env.clock.wall()),
            trip_open_ms: trips.oldest_ms(env.clock.wall()),
        }
    }

    /// Admits a client's read that can wait. Fails at once with `OVERLOADED` and a retry delay if
    /// this node is overloaded, and has enough such reads in progress.
    pub async fn admit_read(&self) -> Result<ReadPermit, Refusal> {
        self.handlers.shedder.admit_read().await
    }

    /// Returns true while this node is so overloaded that riders should get fewer positions.
    pub fn sheds_positions(&self) -> bool {
        self.handlers.shedder.overload().sheds_positions()
    }

    /// Returns how long a refused client should wait before a request that is not urgent, in
    /// milliseconds. The value is small while this node keeps up.
    pub fn retry_after_ms(&self) -> u32 {
        self.handlers.shedder.overload().retry_after_ms()
    }
}

fn build_infra(deps: &RuntimeDeps) -> Infra {
    let env = Arc::new(Env {
        node: deps.node,
        region: deps.region,
        clock: deps.clock.clone(),
        rng: deps.rng.clone(),
        eta: deps.eta.clone(),
        policy: deps.policy.clone(),
        off: deps.off.clone(),
        recovered_at: deps.recovered_at.clone(),
        archive_lost_at: deps.archive_lost_at.clone(),
        level: deps.level.clone(),
        stages: deps.stages.clone(),
        seeded_bugs: deps.seeded_bugs,
        counters: Counters::default(),
        pace: deps.pace.clone(),
    });
    let store = Arc::new(Store {
        env: env.clone(),
        partitions: deps.partitions.clone(),
        notifications: deps.notifications.clone(),
        fencing: deps.fencing.clone(),
        fail_points: FailPoints::default(),
    });
    let peers = Arc::new(Peers {
        env: env.clone(),
        router: deps.router.clone(),
        membership: deps.membership.clone(),
        partitions: deps.partitions.clone(),
        threads: Handle::current(),
        unsent: Mutex::default(),
    });
    let supervisor = Supervisor::start(deps.clock.clone(), deps.panic_injector.clone());
    Infra { env, store, peers, supervisor }
}

/// Builds the services, each from those before it.
fn build_services(
    deps: &RuntimeDeps,
    infra: &Infra,
    cells: Arc<Cells>,
) -> (Arc<Handlers>, Arc<Matcher>) {
    let RuntimeDeps { provider, explanations, serves, alarms, .. } = deps.clone();
    let shedder = Arc::new(LoadShedder {
        env: infra.env.clone(),
        store: infra.store.clone(),
        overload: Mutex::default(),
    });
    let searcher = Searcher::new(infra, &cells, deps.round_trip_max_ms);
    let matcher = Matcher::new(infra, &searcher, &shedder);
    let drivers = Drivers::new(infra, &cells.topology, deps.may_have_left.clone());
    let payments = Payments::new(infra, provider);
    let dispatcher = Dispatcher::new(infra, &matcher, explanations, serves);
    let trips = Trips::new(infra, dispatcher.clone(), alarms);
    let backups = Arc::new(PhoneBackups {
        phones: Default::default(),
        vault: deps.vault.clone(),
        env: infra.env.clone(),
        store: infra.store.clone(),
        peers: infra.peers.clone(),
        drivers: drivers.clone(),
    });
    let handlers = Handlers {
        env: infra.env.clone(),
        store: infra.store.clone(),
        peers: infra.peers.clone(),
        queues: Queues::new(infra, &searcher),
        tracker: drivers.tracker.clone(),
        followers: Followers::new(infra, &drivers.tracker),
        reports: Reports { store: infra.store.clone() },
        scans: Default::default(),
        sockets: deps.sockets.clone(),
        figures: deps.figures.clone(),
        shedder,
        cells,
        searcher,
        dispatcher,
        trips,
        drivers,
        payments,
        backups,
    };
    (Arc::new(handlers), matcher)
}

fn spawn_periodic_tasks(tasks: &mut JoinSet<()>, infra: &Infra, handlers: &Handlers) {
    let Handlers { cells, dispatcher, drivers, trips, queues, payments, backups, .. } = handlers;
    let (store, peers) = (infra.store.clone(), infra.peers.clone());
    let reconciler = Arc::new(Reconciler {
        terms: Mutex::default(),
        leadership: infra.store.partitions.ledger().leadership(),
        env: infra.env.clone(),
        store: infra.store.clone(),
        supervisor: infra.supervisor.clone(),
        dispatcher: dispatcher.clone(),
        drivers: drivers.clone(),
        trips: trips.clone(),
        queues: queues.clone(),
        payments: payments.clone(),
        outbox: Arc::new(Outbox { store, peers, sending: Mutex::default() }),
        backups: backups.clone(),
    });
    let surge = Arc::new(SurgeUpdater {
        env: infra.env.clone(),
        store: infra.store.clone(),
        peers: infra.peers.clone(),
    });
    let travel_times = Arc::new(TravelTimeSync {
        env: infra.env.clone(),
        peers: infra.peers.clone(),
        samples: trips.samples.clone(),
    });
    let env = &infra.env;
    tasks.spawn(restart_on_panic(env, "wakes", &reconciler, Reconciler::follow_log));
    tasks.spawn(restart_on_panic(env, "takeovers", &reconciler, Reconciler::follow_leadership));
    tasks.spawn(restart_on_panic(env, "leaders", cells, Cells::follow_leaders));
    tasks.spawn(restart_on_panic(env, "live positions", trips, Trips::record_positions));
    tasks.spawn(restart_on_panic(env, "pickups", trips, Trips::watch_pickups));
    tasks.spawn(restart_on_panic(env, "safety checks", trips, Trips::check_rides));
    tasks.spawn(restart_on_panic(env, "owners of cells", cells, Cells::follow_ring));
    tasks.spawn(restart_on_panic(env, "demand posts", dispatcher, Dispatcher::follow_ring));
    tasks.spawn(restart_on_panic(env, "queue zones", queues, Queues::run_queues));
    tasks.spawn(restart_on_panic(env, "surge", &surge, SurgeUpdater::run));
    tasks.spawn(restart_on_panic(env, "travel times", &travel_times, TravelTimeSync::run));
    tasks.spawn(restart_on_panic(env, "silent drivers", drivers, Drivers::end_silent_duties));
}

/// Runs the loop of a service, and starts it again after a panic.
fn restart_on_panic<S, F>(
    env: &Arc<Env>,
    name: &'static str,
    service: &Arc<S>,
    run: fn(Arc<S>) -> F,
) -> impl Future<Output = ()> + use<S, F>
where
    S: Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let env = Arc::clone(env);
    let service = Arc::clone(service);
    async move {
        while env.catch_panic(name, run(Arc::clone(&service))).await.is_none() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
