//! The steps of the start, in order.

use super::{
    Node, NodeDeps, PriorityThreads, Storage, join, last_members, outdated_peers, set_aside,
};
use crate::App;
use crate::admin::cluster::ClusterInfo;
use crate::admin::cluster::archive::ArchiveMonitor;
use crate::admin::cluster::disk_reserve::DiskReserve;
use crate::admin::console::Site;
use crate::events::{LocationPublisher, Outbox};
use crate::firm::NodeFirm;
use crate::map::tiles::Tiles;
use crate::matching::explanations::ExplanationStore;
use crate::positions::pings::Ingest;
use crate::positions::{edge, splits};
use crate::pricing::surge::SurgeTables;
use crate::rides::sessions::SocketRegistry;
use crate::rides::sessions::refresh::SessionRefresher;
use crate::rides::streams::{self, Streams};
use crate::startup::emergency::{Emergency, EmergencyDeps};
pub(crate) use crate::startup::error::StartError;
use crate::startup::join::Joined;
use crate::startup::listeners::{address, bind};
use crate::startup::parts::{Listeners, METRICS_CONNECTIONS_MAX, NodeParts, quote_keys};
use crate::startup::reload::{ReloadSignal, Reloadable};
use crate::startup::stores::{next_incarnation, open_explanations, open_stores};
use crate::startup::{metrics, routes, starting};
use domain::payments::provider::Provider;
use emergency::endpoints::SosApp;
use emergency::{Sos, SosDeps};
use forwarding::net::Net;
use forwarding::peer::discovery::Discovery;
use forwarding::random::SeededRandom;
use http_server::auth::{KeyReader, Verifier};
use http_server::server::ClientListener;
use http_server::tls::Tls;
use ledger::{Ledger, StorageKeys, TaskMonitor, restart_on_panic};
use proto::units::Clock;
use roads::Roads;
use services::config::Config;
use services::documents::Documents;
use services::links::Links;
use services::notifications::{Notifier, NotifierDeps, Reachability, Receipts};
use services::regions::{RegionDeps, RegionService, RegionTransport};
use services::telemetry::metrics::Metrics;
use services::telemetry::traces::Traces;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// The time after which a start is unusually long, and between two messages about it.
const SLOW_START_LOG_INTERVAL: Duration = Duration::from_secs(30);

/// Starts a node. `hangups` are the SIGHUPs of its process, if it has one to itself.
pub(super) async fn start(
    config: Config,
    environment: NodeDeps,
    hangups: Option<ReloadSignal>,
) -> Result<Node, StartError> {
    let NodeDeps { net, clock, rng, mut storage, threads, channel, sinks, .. } = environment;
    let NodeDeps { provider, panic_injector, region_transport, archive, monitor, .. } = environment;
    let overrides = Overrides { provider, panic_injector, region_transport };
    let config = Arc::new(config);
    let data_dir = matches!(storage, Storage::Directory).then(|| config.data_dir.clone());
    let metrics = Arc::new(Metrics::default());
    let (reloadable, sos_settings) = Reloadable::open(&config, &clock, &rng, &metrics, sinks)?;
    let storage_keys = reloadable.storage_keys.clone();
    let (start, new_log) = next_incarnation(&config, &storage, &storage_keys, &rng).await?;
    let seal_keys = Arc::clone(&reloadable.seal_keys);
    let fallback = quote_keys(&config, &rng);
    let links = Links::new(Arc::clone(&config), seal_keys, fallback, Arc::clone(&rng), &clock);
    let firm = Arc::new(NodeFirm {
        links: Arc::new(links),
        verifier: reloadable.verifier.clone(),
        documents: OnceLock::new(),
    });
    let sos_deps = SosDeps {
        clock: Arc::clone(&clock),
        rng: Arc::clone(&rng),
        metrics: Arc::clone(&metrics.sos),
        settings: sos_settings,
        channels: Arc::clone(&reloadable.channels),
        firm: Arc::<NodeFirm>::clone(&firm),
        simulated: channel,
        seeded_bugs: config.seeded_bugs,
        monitor: monitor.clone(),
    };
    let emergency_deps = EmergencyDeps {
        sos: sos_deps,
        firm: &firm,
        net: Arc::clone(&net),
        verifier: reloadable.verifier.clone(),
        tls: reloadable.tls.clone(),
    };
    let emergency = Emergency::start(
        &config,
        &mut storage,
        start,
        storage_keys.clone(),
        &threads,
        emergency_deps,
    )
    .await?;
    let common =
        CommonDeps { config, clock, rng, metrics, threads, monitor, storage_keys, data_dir, firm };
    let files = LoadedFiles::open(&common.config, reloadable, &emergency.sos).await?;
    let CommonDeps { config, clock, rng, metrics, threads, monitor, storage_keys, .. } = &common;
    let stores = open_stores(config, storage, start.disk, new_log, storage_keys).await?;
    let explanations = open_explanations(config, &stores, clock)?;

    let (mut listeners, http, edge) =
        bind_listeners(&*net, config, files.reloadable.tls.clone()).await?;
    common.firm.links.set_address(http);
    let discovery =
        Discovery::new(config.discovery(), Arc::clone(&net), Arc::clone(clock), Arc::clone(rng));
    if set_aside::last_set_aside_at(&config.data_dir).is_some() {
        last_members::read(&config.data_dir).into_iter().for_each(|at| discovery.record_member(at));
    }
    let deps = join::JoinDeps {
        net,
        clock: Arc::clone(clock),
        rng: Arc::clone(rng),
        stores,
        start,
        discovery: Arc::clone(&discovery),
        http,
        fingerprints: files.reloadable.fingerprints.clone(),
        metrics: Arc::clone(metrics),
        sos: Arc::clone(&emergency.sos),
        monitor: monitor.clone(),
    };
    let meanwhile = starting::endpoints(emergency.app.clone(), Arc::clone(&discovery));
    let joined = tokio::select! {
        biased;
        joined = join::join(threads, config, deps) => joined?,
        never = Box::pin(listeners.clients.serve_temporarily(meanwhile)) => match never {},
    };
    if let Some(archive) = archive.or_else(|| files.reloadable.offload_settings(rng)) {
        joined.ledger.start_offloading(archive);
    }
    let peer = joined.peer;
    let app = emergency.app.clone();
    let (parts, mut tasks) =
        assemble(common, &files, joined, discovery, app, explanations, overrides)?;
    files.reloadable.verifier.iter().for_each(|verifier| attach_documents(verifier, &parts));
    let failures = parts.watch_failures(&mut tasks);
    parts.spawn_tasks(&files, &mut tasks);
    parts.open_listeners(listeners, files.reloadable.verifier.clone(), &mut tasks);
    if hangups.is_some() || files.reloadable.tls.is_some() {
        let sos = Arc::clone(&emergency.sos);
        let reloading = files.reloadable.watch_for_reloads(hangups, sos, parts.membership.clone());
        tasks.spawn(parts.monitor.must_run("reload of files", reloading));
    }
    let node = Node { http, edge, peer, emergency, tasks, failures, parts };
    log_serving(&node, start.generation);
    Ok(node)
}

/// Lets the check of tokens follow the tenants, the staff and the revocations.
fn attach_documents(verifier: &Verifier, parts: &NodeParts) {
    let current = parts.documents.current();
    verifier.attach_tenants(Arc::clone(&current.tenants));
    verifier.attach_staff(Arc::clone(&current.staff));
    verifier.attach_revoked(Arc::clone(&current.revoked));
}

/// What all parts of a node use.
struct CommonDeps {
    config: Arc<Config>,
    clock: Arc<dyn Clock>,
    rng: Arc<SeededRandom>,
    metrics: Arc<Metrics>,
    threads: PriorityThreads,
    monitor: TaskMonitor,
    storage_keys: StorageKeys,
    /// `None` on a simulated disk.
    data_dir: Option<PathBuf>,
    firm: Arc<NodeFirm>,
}

/// What a simulation replaces or adds; see [`NodeDeps`].
struct Overrides {
    provider: Option<Arc<dyn Provider>>,
    panic_injector: Option<actors::PanicInjector>,
    region_transport: Option<Arc<dyn RegionTransport>>,
}

/// What the files in the configuration contain.
struct LoadedFiles {
    reloadable: Reloadable,
    key_reader: Option<KeyReader>,
    roads: Option<Arc<Roads>>,
}

impl LoadedFiles {
    /// Reads what takes long, and what the emergency service has not needed for its start.
    async fn open(config: &Config, reloadable: Reloadable, sos: &Sos) -> Result<Self, StartError> {
        let key_reader = match &reloadable.verifier {
            Some(verifier) => KeyReader::open(verifier, &config.data_dir).await?,
            None => None,
        };
        let roads = crate::matching::eta::open_roads(config)?;
        if let Some(roads) = &roads {
            sos.attach_roads(Arc::clone(roads));
        }
        Ok(Self { reloadable, key_reader, roads })
    }
}

/// Binds the ports for clients, gateways and monitoring. Also returns the first two addresses.
async fn bind_listeners(
    net: &dyn Net,
    config: &Config,
    tls: Option<Arc<Tls>>,
) -> Result<(Listeners, SocketAddr, Option<SocketAddr>), StartError> {
    let clients = bind(net, config.http, "clients").await?;
    let http = address(&*clients, config.http);
    let clients = ClientListener::new(clients, config.limits.connections_max(), tls.clone());
    let gateways = match config.edge {
        Some(at) => Some(bind(net, at, "edge gateways").await?),
        None => None,
    };
    let edge = config.edge.zip(gateways.as_deref()).map(|(at, listener)| address(listener, at));
    let scrapers = match config.metrics {
        Some(at) => Some(bind(net, at, "metrics").await?),
        None => None,
    };
    Ok((Listeners { clients, gateways, scrapers, tls }, http, edge))
}

/// Creates the parts that need the ledger. Returns them with the tasks that run so far.
fn assemble(
    CommonDeps { config, clock, rng, metrics, threads, monitor, storage_keys, data_dir, firm }: CommonDeps,
    LoadedFiles {
        reloadable: Reloadable { channels, providers, sinks, seal_keys, .. }, roads, ..
    }: &LoadedFiles,
    Joined { membership, pool, router, ledger, mut tasks, .. }: Joined,
    discovery: Arc<Discovery>,
    emergencies: SosApp,
    explanations: Arc<ExplanationStore>,
    Overrides { provider, panic_injector, region_transport }: Overrides,
) -> Result<(Arc<NodeParts>, JoinSet<()>), StartError> {
    let documents =
        Documents::new(ledger.clone(), config.policy.clone(), config.region, config.tenancy);
    let traces = config.collector.clone().map(|collector| {
        let off = Arc::clone(&documents.current().disabled_features);
        Traces::new(
            collector,
            ledger.member().node,
            config.cluster.as_str(),
            off,
            Arc::clone(&clock),
            rng.clone(),
            metrics.spans_lost.clone(),
        )
    });
    let traces = traces.transpose().map_err(StartError::Collector)?;
    let off = Arc::clone(&documents.current().disabled_features);
    let notifications = Reachability::new(Arc::clone(channels), off);
    let notifier = Arc::new(Notifier::new(NotifierDeps {
        reachability: Arc::clone(&notifications),
        ledger: ledger.clone(),
        router: Arc::clone(&router),
        documents: documents.clone(),
        channels: Arc::clone(channels),
        links: Arc::clone(&firm.links),
        clock: Arc::clone(&clock),
        metrics: Arc::clone(&metrics),
    }));
    let _set_before = firm.documents.set(documents.clone());
    providers.attach_tenants(Arc::clone(&documents.current().tenants));
    if config.settings.may_have_table("channels") {
        let notifier = Arc::clone(&notifier);
        let receipts = move |tenant| Receipts::target(Arc::clone(&notifier), tenant);
        sinks.attach_receipts(Box::new(receipts), Arc::clone(channels));
    }
    let outbox = {
        let sinks = Arc::clone(sinks);
        let clock = Arc::clone(&clock);
        let metrics = Arc::clone(&metrics);
        let tenants = Arc::clone(&documents.current().tenants);
        Arc::new(Outbox::new(sinks, tenants, ledger.clone(), clock, metrics, config.seeded_bugs))
    };
    let regions = RegionService::new(RegionDeps {
        config: Arc::clone(&config),
        documents: documents.clone(),
        ledger: ledger.clone(),
        membership: membership.clone(),
        router: Arc::clone(&router),
        seal_keys: Arc::clone(seal_keys),
        transport: region_transport,
        clock: Arc::clone(&clock),
        rng: Arc::clone(&rng),
        metrics: Arc::clone(&metrics),
    });
    let notify = notifier.run(ledger::Ledger::applied_commands(&ledger), config.seeded_bugs);
    tasks.spawn(monitor.must_run("notifications", notify));
    let eta = crate::matching::eta::estimator(roads.clone(), &clock, documents.current());
    let parts = Arc::new(NodeParts {
        archive_monitor: Arc::new(ArchiveMonitor::new(ledger.clone(), Arc::clone(&clock))),
        config,
        clock,
        rng,
        membership,
        pool,
        router,
        documents,
        eta,
        roads: roads.clone(),
        emergencies,
        links: Arc::clone(&firm.links),
        ledger,
        discovery,
        sockets: Arc::new(SocketRegistry::new(threads.pace.clone())),
        explanations,
        metrics,
        channels: Arc::clone(channels),
        providers: Arc::clone(providers),
        provider: provider.unwrap_or_else(|| Arc::clone(providers) as Arc<dyn Provider>),
        seal_keys: Arc::clone(seal_keys),
        notifications,
        outbox,
        traces,
        regions,
        threads,
        monitor,
        storage_keys,
        data_dir,
        panic_injector,
        runtime: Arc::default(),
    });
    Ok((parts, tasks))
}

fn log_serving(Node { http, edge, peer, emergency, parts, .. }: &Node, generation: u64) {
    let config = &parts.config;
    let member = parts.ledger.member();
    let scheme = if config.tls.is_some() { "https" } else { "http" };
    tracing::info!(
        node = %member.node,
        generation,
        %http,
        sos = %emergency.at,
        edge = edge.map(tracing::field::display),
        %peer,
        cluster = config.cluster,
        cluster_id = %member.cluster_id,
        console = format!("{scheme}://{http}/console/"),
        "serving"
    );
    if config.key_is_public {
        tracing::warn!("no cluster key: every process on this machine can act as one of its nodes");
    }
    for missing in config.missing_settings() {
        tracing::warn!("this node runs without {missing}");
    }
    if config.auth_keys.is_none() {
        tracing::warn!(
            %http,
            "authentication is off: any client can act as any user; set --auth-keys"
        );
    }
}

/// Runs the task of a part of the node until the node stops. Starts it again after a panic.
fn spawn_restarting<T, F>(
    tasks: &mut JoinSet<()>,
    name: &'static str,
    part: &T,
    task: impl Fn(T) -> F + Send + 'static,
) where
    T: Clone + Send + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let part = part.clone();
    tasks.spawn(restart_on_panic(name, move || task(part.clone())));
}

/// Logs why this node does not get ready after its start.
async fn log_slow_start(facts: ClusterInfo) {
    loop {
        tokio::time::sleep(SLOW_START_LOG_INTERVAL).await;
        let Err(reason) = facts.ready() else { return };
        tracing::warn!(%reason, "this node is not ready");
    }
}

impl NodeParts {
    /// Returns the failures that end the node after its start.
    fn watch_failures(&self, tasks: &mut JoinSet<()>) -> mpsc::Receiver<StartError> {
        let ledger = self.ledger.clone();
        let (failure, failures) = mpsc::channel(1);
        let lost_incidents = failure.clone();
        let lost_task = failure.clone();
        let (views, floor, outdated) = (self.membership.watch(), ledger.clone(), failure.clone());
        tasks.spawn(async move {
            if let Err(error) = outdated_peers::check(views, || floor.check_floor().is_err()).await
            {
                let _ = outdated.send(error).await;
            }
        });
        let sos = Arc::clone(&self.emergencies.sos);
        tasks.spawn(async move {
            sos.failed().await;
            let _ = lost_incidents.send(StartError::Incidents).await; // the node stops already
        });
        tasks.spawn(async move {
            let _ = failure.send(ledger.wait_for_failure().await.into()).await;
        });
        let watching = self.monitor.clone();
        tasks.spawn(async move {
            let task = watching.failed().await;
            tracing::error!(task, "critical task exited; shutting down");
            let _ = lost_task.send(StartError::Task(task)).await;
        });
        failures
    }

    /// Starts the actors and the background tasks.
    fn spawn_tasks(self: &Arc<Self>, files: &LoadedFiles, tasks: &mut JoinSet<()>) {
        let Self { monitor, regions, .. } = &**self;
        let membership = self.membership.clone();
        tasks.spawn(monitor.must_run("gossip", async move { membership.failed().await }));
        tasks.spawn(monitor.must_not_panic("start of actors", Arc::clone(self).start_actors()));
        tasks.spawn(log_slow_start(self.cluster_info()));
        let cells = (self.ledger.clone(), self.membership.clone());
        spawn_restarting(tasks, "split cells", &cells, |(ledger, members)| {
            splits::apply_split_updates(ledger, members)
        });
        spawn_restarting(tasks, "documents", &self.documents, Documents::follow);
        spawn_restarting(tasks, "archive monitor", &self.archive_monitor, ArchiveMonitor::run);
        spawn_restarting(tasks, "other regions", regions, RegionService::poll_regions);
        spawn_restarting(tasks, "copies for other regions", regions, RegionService::replicate);
        spawn_restarting(tasks, "transfers of bookings", regions, RegionService::transfer_bookings);
        spawn_restarting(tasks, "shared bills", regions, RegionService::finish_shared_bills);
        spawn_restarting(tasks, "drills", regions, RegionService::conduct_drills);
        spawn_restarting(
            tasks,
            "own part of drills",
            regions,
            RegionService::participate_in_drills,
        );
        spawn_restarting(
            tasks,
            "rides of moved cities",
            regions,
            RegionService::reconcile_moved_trips,
        );
        if let Some(adaptive) = self.config.adaptive {
            let balance = move |parts: Arc<Self>| parts.balancer(adaptive).run();
            spawn_restarting(tasks, "balancer of cells", self, balance);
        }
        if let Some(dir) = &self.data_dir {
            let deleting = set_aside::delete_when_replicated(dir.clone(), self.ledger.clone());
            tasks.spawn(monitor.must_not_panic("directories that were set aside", deleting));
            let storing =
                last_members::store(dir.clone(), self.membership.clone(), self.ledger.clone());
            tasks.spawn(monitor.must_not_panic("addresses of the members", storing));
        }
        spawn_restarting(tasks, "explanations", &self.explanations, ExplanationStore::run);
        if let Some(traces) = &self.traces {
            self.router.set_span_sink(traces.clone());
            spawn_restarting(tasks, "spans", traces, Traces::run);
        }
        if files.reloadable.sinks.is_used() || self.config.settings.may_have_table("sinks") {
            spawn_restarting(tasks, "events for sinks", &self.outbox, Outbox::run);
            let publisher = LocationPublisher {
                sinks: Arc::clone(&files.reloadable.sinks),
                runtime: Arc::clone(&self.runtime),
                partitions: self.ledger.partitions(),
                tenants: Arc::clone(&self.documents.current().tenants),
                clock: Arc::clone(&self.clock),
                metrics: Arc::clone(&self.metrics),
            };
            spawn_restarting(tasks, "positions for sinks", &publisher, LocationPublisher::run);
        }
        if let Some(reader) = &files.key_reader {
            spawn_restarting(tasks, "token keys", reader, KeyReader::run);
        }
    }

    fn edge_deps(&self, app: &App) -> edge::EdgeDeps {
        let cluster_info = self.cluster_info();
        edge::EdgeDeps {
            node: app.node,
            clock: Arc::clone(&self.clock),
            is_connected: Box::new(move || cluster_info.check_connected().is_ok()),
            documents: self.documents.clone(),
            driver_search: self.driver_search(),
            pings: Arc::clone(&app.pings),
            metrics: Arc::clone(&self.metrics),
            http: Arc::clone(&app.http),
            idle_timeout_ms: self.config.limits.edge_idle_ms,
        }
    }

    /// Starts to accept clients, edge gateways and monitoring.
    pub(crate) fn open_listeners(
        self: &Arc<Self>,
        Listeners { clients, gateways, scrapers, tls }: Listeners,
        verifier: Option<Arc<Verifier>>,
        tasks: &mut JoinSet<()>,
    ) {
        let pings = Ingest::new(
            Arc::clone(&self.clock),
            Arc::clone(&self.router),
            &self.membership,
            Arc::clone(&self.runtime),
            Arc::clone(&self.metrics),
            self.monitor.clone(),
        );
        let refresher = SessionRefresher {
            sockets: Arc::clone(&self.sockets),
            router: Arc::clone(&self.router),
            membership: self.membership.clone(),
        };
        spawn_restarting(tasks, "sessions", &refresher, SessionRefresher::run);
        let streams = Streams::new(streams::StreamDeps {
            router: Arc::clone(&self.router),
            membership: self.membership.clone(),
            policy: Arc::clone(&self.documents.current().policy),
            eta: Arc::clone(&self.eta),
            node: self.ledger.member().node,
            applied: self.ledger.applied(),
            runtime: Arc::clone(&self.runtime),
            metrics: Arc::clone(&self.metrics),
            ping_interval_ms: self.config.ping_interval_ms,
            connections_max: self.config.limits.connections_max(),
        });
        spawn_restarting(tasks, "streams", &streams, Streams::run);
        let node_parts = Arc::clone(self);
        let open = Arc::clone(&streams);
        let keys = verifier.clone();
        let roads = self.roads.clone();
        let app = App::new(crate::AppState {
            node: self.ledger.member().node,
            cluster_info: self.cluster_info(),
            disk_reserve: DiskReserve::new(self.data_dir.clone()),
            documents: self.documents.clone(),
            eta: Arc::clone(&self.eta),
            roads: self.roads.clone(),
            tiles: Tiles::new(&self.config, &self.clock, move || roads.clone()),
            geocoder: self.config.map.geocoder.clone(),
            live: self.live_map(),
            quotes: self.quote_seal(),
            booking_admission: self.booking_admission(),
            driver_search: self.driver_search(),
            links: Arc::clone(&self.links),
            surge_tables: SurgeTables::new(Arc::clone(&self.router), Arc::clone(&self.clock)),
            router: Arc::clone(&self.router),
            membership: self.membership.clone(),
            pings,
            sockets: Arc::clone(&self.sockets),
            streams,
            clock: Arc::clone(&self.clock),
            rng: Arc::clone(&self.rng) as Arc<dyn proto::random::RandomSource>,
            metrics: Arc::clone(&self.metrics),
            sos: Arc::clone(&self.emergencies.sos),
            regions: Arc::clone(&self.regions),
            seal_keys: Arc::clone(&self.seal_keys),
            channels: Arc::clone(&self.channels),
            providers: Arc::clone(&self.providers),
            provider: Arc::clone(&self.provider),
            storage_keys: self.storage_keys.clone(),
            metrics_address: self.config.metrics,
            refresh_metrics: Box::new(move || {
                metrics::refresh(&node_parts);
                let (riders, drivers) = open.counts();
                metrics::set_stream_counts(&node_parts.metrics, riders, drivers);
                metrics::set_token_keys_age(&node_parts.metrics, keys.as_deref());
            }),
            tenancy: self.config.tenancy,
            http: Arc::new(self.http_state(verifier)),
            seeded_bugs: self.config.seeded_bugs,
        });
        self.emergencies.http.get_or_init(|| Arc::downgrade(&app.http));
        spawn_restarting(tasks, "disk reserve", &app, |app| async move {
            app.disk_reserve.run(|| app.live.cluster_state()).await;
        });
        if let Some(scrapers) = scrapers {
            let listener = ClientListener::new(scrapers, METRICS_CONNECTIONS_MAX, None);
            let serving = listener.serve(routes::metrics_only(app.clone()));
            tasks.spawn(self.monitor.must_run("listener for monitoring", serving));
        }
        if let Some(gateways) = gateways {
            let serving = edge::listen(gateways, tls, Arc::new(self.edge_deps(&app)));
            tasks.spawn(self.monitor.must_run("listener for gateways", serving));
        }
        let emergencies = self.emergencies.clone();
        let site = Site::new(&self.config);
        let serving =
            clients.serve(routes::endpoints(app, emergencies, site, &self.config.web_origins));
        tasks.spawn(self.monitor.must_run("listener for clients", serving));
    }
}
