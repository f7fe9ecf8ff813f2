//! All metrics of the process, each declared once. Names are `hansom_<noun>`, and then the unit or
//! `_total`. Labels come from closed sets (codes, request names, route templates), never from ids.
//!
//! `docs/monitoring/metrics.md` lists all of them, and a test compares it. `apps` counts requests
//! by version of the app, and `process` has the metrics that every program has. `phone_backup` has
//! those of the copies of trips on phones. Forwarding and the emergency service declare their own.

pub mod apps;
pub mod archive;
pub mod phone_backup;
pub mod process;
pub mod regions;
pub mod replication;
pub mod storage;

use actors::counters::{CounterRow, Counters};
use apps::AppRequests;
use archive::ArchiveMetrics;
use emergency::metrics::SosMetrics;
use forwarding::metrics::{ForwardingMetrics, LATENCY_BUCKETS_S, OutcomeLabels};
use phone_backup::BackupMetrics;
use process::ProcessMetrics;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry};
use proto::record::positions::cell::PingCounts;
use regions::RegionMetrics;
use replication::ReplicationMetrics;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::StorageMetrics;

/// The buckets of the time that riders wait for a driver's acceptance, in seconds. Bookings expire
/// after 15 minutes by default.
const ACCEPTANCE_BUCKETS_S: [f64; 13] =
    [1.0, 2.5, 5.0, 7.5, 10.0, 15.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 900.0];

/// The buckets of the time without a leader after a failure, in seconds. It is usually about one,
/// and an alert fires above three.
const TAKEOVER_BUCKETS_S: [f64; 9] = [0.25, 0.5, 0.75, 1.0, 1.5, 2.0, 3.0, 5.0, 10.0];

/// The labels of an HTTP request and its response.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct HttpLabels {
    /// The method, or `other`.
    pub method: &'static str,
    /// The route template, or `none`.
    pub path: String,
    /// The status.
    pub status: u16,
}

/// The label of a route.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct PathLabels {
    /// The route template, or `none`.
    pub path: String,
}

/// The label of the result of a ping.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct PingResultLabels {
    /// `applied`, `stale` or `refused` by the owner, or `lost` with a failed request.
    pub fate: &'static str,
}

/// The label of a setting, such as `auth_keys`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct SettingLabels {
    pub setting: String,
}

/// The label of a kind.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct KindLabels {
    /// The kind.
    pub kind: &'static str,
}

/// The label of a store in the data directory.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct StoreLabels {
    /// `log` for the write-ahead log, or `incidents` for emergencies.
    pub store: &'static str,
}

/// The labels of a notification to a rider or driver.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct NotificationLabels {
    /// The service, or `none` if the notification was lost before it had a recipient.
    pub channel: &'static str,
    /// `sent`, `failed`, `late` if it was no longer valid, or `dropped` if too many were under way.
    /// An SMS that was `sent` also counts as `undelivered` if the service reports that later.
    pub outcome: &'static str,
}

/// The label of a sink.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct SinkLabel {
    /// The name in the table `sinks`.
    pub sink: String,
}

/// The labels of messages to a sink.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct SinkLabels {
    /// The name in the table `sinks`.
    pub sink: String,
    /// `acknowledged`, `failed`, `dead_letter` or `lost`. For positions, `published` or `dropped`.
    pub outcome: &'static str,
}

/// The label of a stage of a dispatch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct StageLabels {
    /// `create`, `search`, `claim`, `record`, `hold` or `push`.
    pub stage: &'static str,
}

/// All metrics.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    /// What every program reports about its process.
    pub process: ProcessMetrics,
    /// The drills with other regions.
    pub regions: RegionMetrics,
    /// Requests by version of the app.
    pub apps: AppRequests,
    /// The emergency service.
    pub sos: Arc<SosMetrics>,
    /// The copies of trips on phones.
    pub backup: BackupMetrics,
    /// History, damage, encryption and backups.
    pub storage: StorageMetrics,
    pub archive: ArchiveMetrics,
    pub replication: ReplicationMetrics,
    /// The durations of the stages of dispatches.
    pub stage_seconds: Family<StageLabels, Histogram>,
    /// From when the cluster has a booking and a free driver, until the first offer was written to
    /// the driver's socket.
    pub decision_seconds: Histogram,
    /// From the creation of a booking until it has a driver.
    pub acceptance_seconds: Histogram,
    /// Spans that did not reach the collector.
    pub spans_lost: Counter,
    /// Free space on the disk of the data directory, for this user.
    pub disk_free_bytes: Gauge,
    /// Size of that disk.
    pub disk_size_bytes: Gauge,
    /// Partitions of the cluster, including group 0. 0 until they are known.
    pub partitions: Gauge,
    /// HTTP requests by method, route and status.
    pub http_requests: Family<HttpLabels, Counter>,
    /// The sum of `http_requests`, for the live map.
    pub requests: AtomicU64,
    /// The durations of HTTP requests, by route.
    pub http_seconds: Family<PathLabels, Histogram>,
    /// Requests and frames between nodes.
    pub forwarding: Arc<ForwardingMetrics>,
    /// Pings by result.
    pub pings: Family<PingResultLabels, Counter>,
    /// Frames of edge gateways: served `pings` and `near`, and those that were `refused`.
    pub edge_frames: Family<KindLabels, Counter>,
    /// Connections to the port for edge gateways, by outcome: accepted (`OK`), refused with a code,
    /// disconnected before HELLO (`GONE`), or dropped for a newer connection because HELLO was late
    /// (`GAVE_WAY`).
    pub edge_hellos: Family<OutcomeLabels, Counter>,
    /// Open connections of authenticated edge gateways.
    pub edge_connections: Gauge,
    /// Split cells, whose children have their own owners.
    pub split_cells: Gauge,
    /// Explanations that were dropped because their queue was full.
    pub explanations_dropped: Counter,
    /// Pushes that found no socket or a full queue.
    pub pushes_dropped: Counter,
    /// Notifications to riders and drivers.
    pub notifications: Family<NotificationLabels, Counter>,
    /// Writes to the write-ahead log, and its syncs.
    pub journal_writes: Counter,
    /// See `journal_writes`.
    pub journal_syncs: Counter,
    pub journal_latency_seconds: Family<StoreLabels, Gauge<f64, AtomicU64>>,
    /// Commands committed by the partitions that this node leads.
    pub ledger_commands: Counter,
    /// Linearizable reads of those partitions.
    pub ledger_reads: Counter,
    /// Partitions that this node leads, including group 0.
    pub partitions_led: Gauge,
    /// How long a partition had no leader when this node returned its leadership.
    pub leadership_return_seconds: Histogram,
    /// How long a partition had no leader before this node took it over after a failure.
    pub takeover_seconds: Histogram,
    /// Open WebSockets.
    pub sockets: Gauge,
    /// Streams of riders and of drivers.
    pub streams: Family<KindLabels, Gauge>,
    /// Peers with a live connection.
    pub peers_connected: Gauge,
    /// Live members, including this one.
    pub members_live: Gauge,
    pub foreign_nodes: Gauge,
    /// 1 for each setting in which live nodes differ.
    pub settings_differ: Family<SettingLabels, Gauge>,
    pub losses: Gauge,
    /// 1 if new clients should use this node, as `/readyz` reports.
    pub ready: Gauge,
    /// How far the wall clock is ahead of the other nodes, in seconds; negative if it is behind.
    pub clock_offset_seconds: Gauge<f64, AtomicU64>,
    /// 1 while the time is in doubt.
    pub time_in_doubt: Gauge,
    /// Drivers in the queues of queue zones that this node leads.
    pub queued_drivers: Gauge,
    /// How long ready work waits on this node.
    pub lag_seconds: Gauge<f64, AtomicU64>,
    pub positions_shed: Counter,
    pub pace_seconds: Gauge<f64, AtomicU64>,
    /// How long ago the keys of clients' tokens were read from their URL, in seconds; 0 if they
    /// have none.
    pub token_keys_age_seconds: Gauge,
    /// When the certificate for clients expires, in seconds since 1970; 0 without TLS.
    pub certificate_expiry_seconds: Gauge,
    /// 1 while a file has errors, so that its previous values are in use.
    pub reload_failed: Gauge,
    /// How long the oldest payment has no result, in seconds; 0 if all have one.
    pub payments_open_seconds: Gauge,
    /// The age of the oldest trip under way, in seconds; 0 if there is none.
    pub trips_open_seconds: Gauge,
    /// 1 if calls to a payment service are stopped, because it fails.
    pub provider_breaker: Gauge,
    /// How long the oldest event has waited that a sink lacks.
    pub sink_lag_seconds: Family<SinkLabel, Gauge<f64, AtomicU64>>,
    /// Messages to sinks by result. `failed` counts deliveries, and `lost` counts gaps.
    pub sink_messages: Family<SinkLabels, Counter>,
    /// Messages of the topic `driver.location` by result.
    pub sink_positions: Family<SinkLabels, Counter>,
    /// Events that a partition keeps longer than a day, because a sink lacks them.
    pub events_held_bytes: Gauge,
    /// Actors by kind.
    pub actors: Family<KindLabels, Gauge>,
    /// Panics of actors, copied from their supervisor.
    pub actor_failures: Family<KindLabels, Counter>,
    /// The counters of the actor runtime, by name. The runtime counts by itself, so its values are
    /// copied here. Their table is in `actors/src/counters.rs`.
    pub runtime: BTreeMap<&'static str, Counter>,
}

/// Registers a metric, and returns it.
fn add<M: Metric + Clone>(r: &mut Registry, name: &str, help: &str, metric: M) -> M {
    r.register(name, help, metric.clone());
    metric
}

/// Creates and registers a metric.
fn new<M: Metric + Clone + Default>(r: &mut Registry, name: &str, help: &str) -> M {
    add(r, name, help, M::default())
}

impl Default for Metrics {
    /// Creates all metrics in the order of their text. The encoder appends `_total` to counters.
    #[expect(clippy::too_many_lines, reason = "a table of all metrics")]
    fn default() -> Self {
        let seconds = || Histogram::new(LATENCY_BUCKETS_S);
        let by_label = seconds as fn() -> Histogram;
        let mut registry = Registry::default();
        let process = ProcessMetrics::default();
        process.register(&mut registry);
        let r = registry.sub_registry_with_prefix("hansom");
        let regions = RegionMetrics::default();
        regions.register(r);
        let apps = AppRequests::default();
        apps.register(r);
        let sos = Arc::<SosMetrics>::default();
        sos.register(r);
        let forwarding = Arc::<ForwardingMetrics>::default();
        forwarding.register(r);
        let backup = BackupMetrics::default();
        backup.register(r);
        Self {
            process,
            regions,
            apps,
            sos,
            backup,
            storage: StorageMetrics::register(r),
            archive: ArchiveMetrics::register(r),
            replication: ReplicationMetrics::register(r),
            trips_open_seconds: new(r, "trips_open_seconds", "Age of the oldest trip under way"),
            stage_seconds: add(
                r,
                "dispatch_stage_seconds",
                "Durations of the stages of dispatches",
                Family::new_with_constructor(by_label),
            ),
            decision_seconds: add(
                r,
                "dispatch_decision_seconds",
                "From a booking and a free driver to the first offer on the phone",
                seconds(),
            ),
            acceptance_seconds: add(
                r,
                "dispatch_acceptance_seconds",
                "From the creation of a booking until it has a driver",
                Histogram::new(ACCEPTANCE_BUCKETS_S),
            ),
            spans_lost: new(r, "spans_lost", "Spans that did not reach the collector"),
            disk_free_bytes: new(r, "disk_free_bytes", "Free space for the data directory"),
            disk_size_bytes: new(r, "disk_size_bytes", "Size of the disk of the data directory"),
            partitions: new(r, "partitions", "Partitions of the cluster, including group 0"),
            http_requests: new(r, "http_requests", "HTTP requests"),
            requests: AtomicU64::default(),
            http_seconds: add(
                r,
                "http_request_duration_seconds",
                "Time to respond",
                Family::new_with_constructor(by_label),
            ),
            forwarding,
            pings: new(r, "pings", "Pings by result"),
            edge_frames: new(r, "edge_frames", "Frames of edge gateways by kind"),
            edge_hellos: new(r, "edge_hellos", "Connections of edge gateways by outcome"),
            edge_connections: new(r, "edge_connections", "Open connections of edge gateways"),
            split_cells: new(r, "split_cells", "Cells whose children have their own owners"),
            explanations_dropped: new(r, "stories_dropped", "Explanations dropped by a full queue"),
            pushes_dropped: new(r, "pushes_dropped", "Pushes without socket or room"),
            notifications: new(r, "notices", "Notifications to riders and drivers"),
            journal_writes: new(r, "journal_writes", "Appends and votes made durable"),
            journal_syncs: new(r, "journal_syncs", "Syncs of the write-ahead log"),
            journal_latency_seconds: new(
                r,
                "journal_latency_seconds",
                "Time until a write to the store `log` or `incidents` is durable; it keeps growing while the disk hangs",
            ),
            ledger_commands: new(r, "ledger_commands", "Commands committed by partitions led here"),
            ledger_reads: new(r, "ledger_reads", "Linearizable reads of partitions led here"),
            partitions_led: new(r, "partitions_led", "Partitions led, including group 0"),
            leadership_return_seconds: add(
                r,
                "leadership_return_seconds",
                "From handing over to the next leader",
                seconds(),
            ),
            takeover_seconds: add(
                r,
                "takeover_seconds",
                "From the old leader's last sign to the new leader",
                Histogram::new(TAKEOVER_BUCKETS_S),
            ),
            sockets: new(r, "sockets_open", "Open WebSockets"),
            streams: new(r, "streams_open", "Open streams by kind of client"),
            peers_connected: new(
                r,
                "peers_connected",
                "Live peers whose link passes its health checks",
            ),
            members_live: new(r, "members_live", "Live members"),
            settings_differ: new(
                r,
                "settings_differ",
                "1 for each key or setting in which live nodes differ",
            ),
            losses: new(
                r,
                "losses",
                "Possible losses of confirmed writes that no operator has acknowledged",
            ),
            foreign_nodes: new(
                r,
                "foreign_nodes",
                "Nodes of other clusters that call this node, or are among its seeds",
            ),
            ready: new(
                r,
                "ready_bool",
                "1 if new clients should use this node, as /readyz reports",
            ),
            time_in_doubt: new(r, "time_in_doubt_bool", "1 while the time is in doubt"),
            clock_offset_seconds: new(
                r,
                "clock_offset_seconds",
                "How far the clock is ahead of the other nodes",
            ),
            actors: new(r, "actors", "Running actors by kind"),
            actor_failures: new(r, "actor_failures", "Panics of actors, by kind"),
            sink_lag_seconds: new(
                r,
                "sink_lag_seconds",
                "Age of the oldest event that a sink lacks",
            ),
            sink_messages: new(r, "sink_messages", "Messages to sinks by result"),
            sink_positions: new(r, "sink_positions", "Positions for sinks, published or dropped"),
            events_held_bytes: new(r, "events_held_bytes", "Events kept over a day for a sink"),
            queued_drivers: new(r, "queued_drivers", "Drivers in the queues kept here"),
            lag_seconds: new(r, "lag_seconds", "Mean time that ready work waits"),
            positions_shed: new(
                r,
                "positions_shed",
                "Lookups of riders' cars that were skipped because of overload",
            ),
            pace_seconds: new(r, "pace_seconds", "Time that threads sleep while CPU is short"),
            token_keys_age_seconds: new(
                r,
                "token_keys_age_seconds",
                "Since the token keys were read from their URL",
            ),
            certificate_expiry_seconds: new(
                r,
                "certificate_expiry_seconds",
                "When the certificate expires, since 1970; 0 without TLS",
            ),
            reload_failed: new(
                r,
                "reload_failed",
                "1 if a changed file has errors and is not used",
            ),
            payments_open_seconds: new(
                r,
                "payments_open_seconds",
                "Age of the oldest payment without a result",
            ),
            provider_breaker: new(r, "provider_breaker_bool", "1 if a payment service fails"),
            runtime: Counters::default()
                .rows()
                .into_iter()
                .map(|CounterRow { name, help, .. }| (name, new(r, name, help)))
                .collect(),
            registry,
        }
    }
}

impl Metrics {
    /// Counts the response to a batch of pings.
    pub fn count_pings(&self, counts: PingCounts) {
        let PingCounts { applied, stale, refused, lost } = counts;
        let fates = [("applied", applied), ("stale", stale), ("refused", refused), ("lost", lost)];
        for (fate, n) in fates {
            self.ping(fate, u64::from(n));
        }
    }
    /// Counts `n` pings with the same result.
    pub fn ping(&self, fate: &'static str, n: u64) {
        if n > 0 {
            self.pings.get_or_create(&PingResultLabels { fate }).inc_by(n);
        }
    }
    /// Counts a notification. See [`NotificationLabels`].
    pub fn notification(&self, channel: &'static str, outcome: &'static str) {
        self.notifications.get_or_create(&NotificationLabels { channel, outcome }).inc();
    }
    /// Copies the current values of the actor runtime's counters.
    pub fn set_counters(&self, counters: &Counters) {
        for CounterRow { name, value, .. } in counters.rows() {
            if let Some(counter) = self.runtime.get(name) {
                counter.inner().store(value, Ordering::Relaxed);
            }
        }
    }
    /// Returns all metrics in the text format of Prometheus.
    pub fn text(&self) -> String {
        let mut text = String::new();
        match prometheus_client::encoding::text::encode(&mut text, &self.registry) {
            Ok(()) => text,
            Err(error) => format!("# not encoded: {error}\n"),
        }
    }
}

#[cfg(test)]
mod tests;
