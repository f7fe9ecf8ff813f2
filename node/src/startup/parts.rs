//! The parts of a node that the steps of the start hand on.

use crate::admin::cluster::ClusterInfo;
use crate::admin::cluster::archive::ArchiveMonitor;
use crate::admin::cluster::stats::node_stats;
use crate::admin::live::LiveMap;
use crate::driver_search::DriverSearch;
use crate::events::{EventServer, Feed, Outbox};
use crate::host::NodeHost;
use crate::matching::explanations::ExplanationStore;
use crate::positions::splits::Balancer;
use crate::pricing::seal::QuoteSeal;
use crate::rides::admission::BookingAdmission;
use crate::rides::sessions::SocketRegistry;
use crate::startup::threads::PriorityThreads;
use actors::{Runtime, RuntimeDeps};
use connectors::notifications::Channels;
use connectors::payments::Providers;
use domain::payments::provider::Provider;
use domain::seeded_bugs::SeededBug;
use emergency::endpoints::SosApp;
use forwarding::net::Listener;
use forwarding::peer::discovery::Discovery;
use forwarding::peer::pool::Pool;
use forwarding::random::SeededRandom;
use forwarding::router::{NodeRouter, Service};
use futures_util::future::BoxFuture;
use http_server::auth::Verifier;
use http_server::device_cache::DeviceCache;
use http_server::rate_limits::RateLimits;
use http_server::server::ClientListener;
use http_server::state::HttpState;
use http_server::tenant_limits::TenantLimits;
use http_server::tls::Tls;
use ledger::{Partitions, Replicated, StorageKeys, TaskMonitor};
use membership::seal::Purpose;
use membership::{ClusterKey, KeyRing, Membership};
use proto::code::Refusal;
use proto::quota::FairPool;
use proto::rpc::{ActorRequest, Context};
use proto::units::Clock;
use roads::Roads;
use services::config::{AdaptiveSplitting, Config, Limits};
use services::documents::Documents;
use services::links::Links;
use services::notifications::Reachability;
use services::regions::{RegionServer, RegionService};
use services::seal_keys::SealKeys;
use services::telemetry::metrics::Metrics;
use services::telemetry::stages::DispatchStages;
use services::telemetry::traces::Traces;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How often the start checks whether all partitions have leaders, before clients are served.
pub(crate) const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Maximum number of checks: 2 s in all, twice the time of an election. If a partition has no
/// majority, a starting node must still serve the others.
pub(crate) const LEADER_POLLS_MAX: u32 = 80;

/// Maximum number of connections of monitoring at once.
pub(crate) const METRICS_CONNECTIONS_MAX: usize = 16;

/// The share of the hash ring that a node takes. It is equal for all nodes.
pub(crate) const RING_WEIGHT: u32 = 1;

/// Lets the router pass requests to the actors. Neither crate knows the other.
struct ActorService(Runtime);

impl Service<ActorRequest> for ActorService {
    fn serve(
        &self,
        request: ActorRequest,
        context: Context,
    ) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        self.0.serve(request, context)
    }
}

/// The parts of the node that the later steps share.
pub(super) struct NodeParts {
    pub(super) config: Arc<Config>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) rng: Arc<SeededRandom>,
    pub(super) membership: Membership,
    pub(super) pool: Arc<Pool>,
    pub(super) router: Arc<NodeRouter>,
    pub(super) sockets: Arc<SocketRegistry>,
    pub(super) explanations: Arc<ExplanationStore>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) traces: Option<Arc<Traces>>,
    pub(super) ledger: Replicated,
    pub(super) discovery: Arc<Discovery>,
    pub(super) documents: Documents,
    pub(super) eta: Arc<actors::eta::Estimator>,
    pub(super) channels: Arc<Channels>,
    /// The services in the table `payments`.
    pub(super) providers: Arc<Providers>,
    /// The payment service in use: those services, unless a simulation has its own.
    pub(super) provider: Arc<dyn Provider>,
    /// The keys in the file of `--seal-keys`.
    pub(super) seal_keys: Arc<SealKeys>,
    /// Says which notifications this node can send.
    pub(super) notifications: Arc<Reachability>,
    /// Sends events to other systems.
    pub(super) outbox: Arc<Outbox>,
    pub(super) archive_monitor: Arc<ArchiveMonitor>,
    pub(super) roads: Option<Arc<Roads>>,
    /// The endpoints of the emergency service.
    pub(super) emergencies: SosApp,
    pub(super) links: Arc<Links>,
    /// This region and its neighbours.
    pub(super) regions: Arc<RegionService>,
    pub(super) threads: PriorityThreads,
    pub(super) monitor: TaskMonitor,
    pub(super) panic_injector: Option<actors::PanicInjector>,
    pub(super) storage_keys: StorageKeys,
    /// `None` on a simulated disk.
    pub(super) data_dir: Option<PathBuf>,
    /// Set once the node has started its actors.
    pub(super) runtime: Arc<OnceLock<Runtime>>,
}

impl NodeParts {
    /// Starts the actors, once the partitions have leaders.
    pub(crate) async fn start_actors(self: Arc<Self>) {
        let partitions = self.ledger.partitions();
        self.router.set_partitions(partitions.clone());
        self.emergencies.sos.attach_ledger(partitions.clone());
        // The first decisions must already follow the current documents.
        tokio::join!(self.wait_for_leaders(&partitions), self.documents.wait_until_current());
        // Another region may have taken the cities while this node was down.
        self.regions.poll_at_start().await;
        let ledger = self.ledger.clone();
        let metrics = Arc::clone(&self.metrics);
        let config = Arc::clone(&self.config);
        let discovery = Arc::clone(&self.discovery);
        let feed = Feed::new(partitions.clone());
        let documents = self.documents.clone();
        let clock = Arc::clone(&self.clock);
        let runtime = Runtime::start(RuntimeDeps {
            node: self.ledger.member().node,
            region: self.config.region,
            partitions,
            membership: self.membership.clone(),
            router: Arc::clone(&self.router) as Arc<dyn proto::rpc::Router>,
            sockets: Arc::clone(&self.sockets) as Arc<dyn actors::deps::Sockets>,
            explanations: Arc::clone(&self.explanations) as Arc<dyn actors::deps::Explanations>,
            notifications: Arc::clone(&self.notifications) as Arc<dyn actors::deps::Notifications>,
            alarms: Arc::clone(&self.emergencies.sos) as Arc<dyn actors::deps::Alarms>,
            provider: Arc::clone(&self.provider),
            vault: Arc::clone(&self.seal_keys) as Arc<dyn actors::deps::Vault>,
            stages: Arc::new(DispatchStages::new(Arc::clone(&self.metrics), self.traces.clone())),
            clock: Arc::clone(&self.clock),
            eta: Arc::clone(&self.eta),
            rng: Arc::clone(&self.rng) as Arc<dyn proto::random::RandomSource>,
            policy: Arc::clone(&self.documents.current().policy),
            off: Arc::clone(&self.documents.current().disabled_features),
            cell_replicas: if self.config.seeded_bugs.has(SeededBug::RingTrustsGossip) {
                1
            } else {
                usize::from(self.config.cell_replicas)
            },
            round_trip_max_ms: self.config.timers.response_timeout_ms(),
            control_runtime: self.threads.handle(),
            pace: self.threads.pace.clone(),
            monitor: self.monitor.clone(),
            serves: Arc::new({
                let documents = documents.clone();
                move |city| documents.current().check_serves_city(city).is_ok()
            }),
            fencing: Arc::clone(&self.regions) as Arc<dyn actors::deps::Fencing>,
            may_have_left: Arc::new(move |city| {
                documents.current().drivers_may_be_elsewhere(city, clock.wall())
            }),
            recovered_at: Arc::new({
                let known = self.ledger.watch_cluster_info();
                move || known.borrow().cluster.recovery.map(|recovery| recovery.at)
            }),
            archive_lost_at: Arc::new({
                let ledger = self.ledger.clone();
                move || Some(ledger.document(services::documents::ARCHIVE_LOSS).ok()??.at)
            }),
            level: Arc::new({
                let cluster = self.ledger.watch_cluster_info();
                move || cluster.borrow().cluster.level
            }),
            figures: Arc::new({
                let outbox = Arc::clone(&self.outbox);
                let sos = Arc::clone(&self.emergencies.sos);
                let archive = Arc::clone(&self.archive_monitor);
                move || node_stats(&ledger, &discovery, &metrics, &config, &outbox, &sos, &archive)
            }),
            seeded_bugs: self.config.seeded_bugs,
            panic_injector: self.panic_injector.clone(),
        });
        // The node takes its share of the ring last. Positions that arrive before would be refused,
        // while the current owners of their cells still accept them.
        self.membership.set_weight(RING_WEIGHT).await;
        let clock = Arc::clone(&self.clock);
        let services = self.router.services();
        services.events.attach(Arc::new(EventServer::new(feed, clock, self.outbox.progresses())));
        services.regions.attach(Arc::new(RegionServer::new(Arc::clone(&self.regions))));
        let _ = self.runtime.set(runtime.clone());
        services.actors.attach(Arc::new(ActorService(runtime)));
    }

    /// Waits until every partition has a leader, but only for a limited time: the partitions with a
    /// leader can be served.
    async fn wait_for_leaders(&self, partitions: &Partitions) {
        for _ in 0..LEADER_POLLS_MAX {
            let led = |group| partitions.ledger().leader(group).is_some();
            if partitions.groups().all(led) {
                return;
            }
            tokio::time::sleep(LEADER_POLL_INTERVAL).await;
        }
        tracing::warn!("some partitions have no leader yet, serving the others");
    }

    /// Returns the task that splits and merges cells by their load.
    pub(crate) fn balancer(&self, adaptive: AdaptiveSplitting) -> Balancer {
        Balancer {
            ledger: self.ledger.clone(),
            router: Arc::clone(&self.router),
            membership: self.membership.clone(),
            adaptive,
            pinned: self.config.splits.clone(),
        }
    }

    pub(super) fn booking_admission(&self) -> BookingAdmission {
        BookingAdmission::new(
            self.ledger.member().node,
            Arc::clone(&self.router),
            Arc::clone(&self.clock),
        )
    }

    pub(super) fn driver_search(&self) -> DriverSearch {
        DriverSearch { router: Arc::clone(&self.router), runtime: Arc::clone(&self.runtime) }
    }

    pub(super) fn live_map(&self) -> Arc<LiveMap> {
        let runtime = Arc::clone(&self.runtime);
        let lag_ms = move || {
            let lag_us = runtime.get().map_or(0, |runtime| runtime.gauges().lag_us);
            u32::try_from(lag_us / 1_000).unwrap_or(u32::MAX)
        };
        let clock = Arc::clone(&self.clock);
        let policy = Arc::clone(&self.documents.current().policy);
        LiveMap::new(self.cluster_info(), policy, clock, Box::new(lag_ms), self.config.seeded_bugs)
    }

    /// Returns the seal of the prices that clients hold.
    pub(super) fn quote_seal(&self) -> QuoteSeal {
        let keys = quote_keys(&self.config, &self.rng);
        QuoteSeal::new(&self.config.cluster, keys, Arc::clone(&self.rng))
    }

    /// Returns the state of the HTTP middleware.
    pub(super) fn http_state(&self, verifier: Option<Arc<Verifier>>) -> HttpState {
        let Self { config, clock, .. } = self;
        let Limits { rate_per_subject, backups_per_minute, in_flight_max, .. } = config.limits;
        HttpState {
            node: self.ledger.member().node,
            clock: Arc::clone(clock),
            rng: Arc::<SeededRandom>::clone(&self.rng),
            verifier,
            tenancy: config.tenancy,
            local_only: config.is_local_only(),
            permitted_origins: config.permitted_origins(),
            proxies: config.trusted_proxies.clone(),
            body_max_bytes: config.limits.http_body_max_bytes,
            rate_limits: RateLimits::new(rate_per_subject, backups_per_minute, Arc::clone(clock)),
            tenant_limits: TenantLimits::new(Arc::clone(clock), in_flight_max),
            devices: DeviceCache::default(),
            car_devices: DeviceCache::default(),
            in_flight: FairPool::new(in_flight_max),
            runtime: Arc::clone(&self.runtime),
            audit: Arc::clone(&self.emergencies.audit),
            router: Arc::clone(&self.router),
            host: Box::new(NodeHost {
                cluster_info: self.cluster_info(),
                documents: self.documents.clone(),
                regions: Arc::clone(&self.regions),
                metrics: Arc::clone(&self.metrics),
                traces: self.traces.clone(),
                clock: Arc::clone(clock),
            }),
        }
    }

    /// Returns what this node knows of its cluster.
    pub(super) fn cluster_info(&self) -> ClusterInfo {
        ClusterInfo {
            cluster: self.config.cluster.clone(),
            membership: self.membership.clone(),
            router: Arc::clone(&self.router),
            ledger: self.ledger.clone(),
            discovery: Arc::clone(&self.discovery),
        }
    }
}

/// Returns the keys that seal quotes, and tracking links if there are no seal keys. Without a
/// cluster key, they would follow from a public secret, and riders could write their own prices. So
/// a node that has real clients draws one, and what it seals holds at this node until it stops.
pub(super) fn quote_keys(config: &Config, rng: &SeededRandom) -> KeyRing {
    let own = (config.key_is_public && config.auth_keys.is_some()).then(|| {
        let mut bytes = [0; 32];
        rng.fill_secret(&mut bytes);
        let secret = bytes.map(|byte| format!("{byte:02x}")).concat();
        ClusterKey::derive(&config.cluster, &secret, Purpose::Quote).expect("64 digits are enough")
    });
    own.map_or_else(|| config.keys.quote.clone(), KeyRing::from)
}

pub(crate) struct Listeners {
    pub(crate) clients: ClientListener,
    pub(crate) gateways: Option<Box<dyn Listener>>,
    pub(crate) scrapers: Option<Box<dyn Listener>>,
    pub(crate) tls: Option<Arc<Tls>>,
}
