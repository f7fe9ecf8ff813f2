//! Regions: clusters that can take over each other's cities. They share no nodes and no storage.
//! The document `regions` says who serves which city, and `documents::regions` has its
//! rules.
//!
//! * `store`: changes of the documents `regions` and `drill`. `poll`: cities that an operator has
//!   moved in other regions. `probe`: whether another region is down.
//! * `fencing`: what this region may do with its rides after another one has replaced it.
//!   `reconciliation`: ends the trips that have ended elsewhere, or that nobody drives.
//!   [`recovery`]: takes the rides for later out of a lost region's backup.
//! * `replication`: sends people to other regions, and fetches their documents. `merging`: the
//!   other side.
//! * `transfers`: sends bookings without a driver after their city, or cancels them if stale.
//!   `dormant_rides`: copies rides for later, and adopts those of a lost region.
//! * `bills`: finishes the bills whose trip began, or whose wallet is, in another region.
//! * `drill`: the hourly proof that another region could go on. `phones`, `server`: what drivers'
//!   phones send for it. `rehearsal`: the response to the drill of another region.
//! * `neighbours`: requests to the nodes of other regions. `sealed`: their content.

mod bills;
mod dormant_rides;
mod drill;
mod fencing;
mod merging;
mod neighbours;
mod phones;
mod poll;
mod probe;
mod reconciliation;
pub mod recovery;
mod rehearsal;
mod replication;
mod sealed;
mod server;
mod store;
mod transfers;

pub use fencing::RideId;
pub use neighbours::RegionTransport;
pub use server::RegionServer;

use crate::config::Config;
use crate::documents::Documents;
use crate::documents::drill::LastDrill;
use crate::documents::regions::RegionTable;
use crate::seal_keys::SealKeys;
use crate::telemetry::metrics::Metrics;
use actors::deps::Vault as _;
use api::{RegionHealth, RegionWallets, Regions, RegionsFile};
use domain::seeded_bugs::SeededBugs;
use forwarding::random::SeededRandom;
use forwarding::router::NodeRouter;
use futures_util::future::join;
use ledger::replicated::CLUSTER_GROUP;
use ledger::{Ledger as _, Replicated};
use membership::Membership;
use neighbours::{HttpTransport, RegionClient};
use parking_lot::Mutex;
use phones::PhoneCopies;
use poll::{PollResult, SHORT_POLL_TIMEOUT};
use probe::health_of;
use proto::code::{Code, Refusal};
use proto::record::CityId;
use proto::record::command::Command;
use proto::rpc::{Context, DrillCounts, Submit};
use proto::units::Clock;
use proto::{BookingId, RegionId, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::RegionStore;
use tokio::sync::Semaphore;

/// The author of changes that no operator has made.
const SYSTEM_AUTHOR: &str = "hansom";
/// How long another node may take to respond, in milliseconds.
const RESPONSE_TIMEOUT_MS: u32 = 3_000;
/// Maximum number of requests of other regions at once. Each tries the restoration of up to 64
/// trips.
const IN_FLIGHT_MAX: usize = 16;
/// Maximum number of people of other regions that a node merges at once: 16 full requests.
const CONCURRENT_MERGES_MAX: usize = 16 * sealed::PEOPLE_PER_REQUEST_MAX;

/// What a [`RegionService`] needs of its node.
pub struct RegionDeps {
    pub config: Arc<Config>,
    pub documents: Documents,
    pub ledger: Replicated,
    pub membership: Membership,
    pub router: Arc<NodeRouter>,
    pub seal_keys: Arc<SealKeys>,
    /// `None` for real HTTP connections.
    pub transport: Option<Arc<dyn RegionTransport>>,
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<SeededRandom>,
    pub metrics: Arc<Metrics>,
}

/// This region and its neighbours.
pub struct RegionService {
    region: RegionId,
    store: RegionStore,
    ledger: Replicated,
    membership: Membership,
    router: Arc<NodeRouter>,
    /// Opens the copies of trips on drivers' phones, and what other regions send.
    seal_keys: Arc<SealKeys>,
    neighbours: RegionClient,
    clock: Arc<dyn Clock>,
    rng: Arc<SeededRandom>,
    metrics: Arc<Metrics>,
    /// The result of the last poll of each remote region.
    last_poll: Mutex<BTreeMap<RegionId, PollResult>>,
    /// What drivers' phones have sent in the last drill.
    phone_copies: Mutex<PhoneCopies>,
    /// What this node has counted in the last round.
    drill_counts: Mutex<Option<(WallMs, DrillCounts)>>,
    /// The bookings that the last scan failed to transfer, after a minute of such failures.
    stuck_bookings: Mutex<BTreeSet<BookingId>>,
    request_permits: Semaphore,
    merge_permits: Semaphore,
    seeded_bugs: SeededBugs,
}

impl RegionService {
    pub fn new(deps: RegionDeps) -> Arc<Self> {
        let RegionDeps {
            config,
            documents,
            ledger,
            membership,
            router,
            seal_keys,
            transport,
            clock,
            rng,
            metrics,
        } = deps;
        let transport =
            transport.unwrap_or_else(|| Arc::new(HttpTransport::new(config.authorities.clone())));
        Arc::new(Self {
            region: config.region,
            store: RegionStore::new(documents),
            ledger,
            membership,
            router,
            seal_keys,
            neighbours: RegionClient::new(transport, Arc::clone(&rng), Arc::clone(&metrics)),
            clock,
            rng,
            metrics,
            last_poll: Mutex::default(),
            phone_copies: Mutex::default(),
            drill_counts: Mutex::default(),
            stuck_bookings: Mutex::default(),
            seeded_bugs: config.seeded_bugs,
            request_permits: Semaphore::new(IN_FLIGHT_MAX),
            merge_permits: Semaphore::new(CONCURRENT_MERGES_MAX),
        })
    }

    /// Returns the regions, and which of them serves each city.
    pub fn view(&self) -> Regions {
        self.view_of(&self.store.table(), &self.store.drill())
    }

    fn view_of(&self, table: &RegionTable, drill: &LastDrill) -> Regions {
        Regions { drill: drill.view(), ..table.view(self.region) }
    }

    pub async fn set_file(&self, file: RegionsFile, by: &str) -> Result<Regions, Refusal> {
        let set = |table: &mut RegionTable| {
            table.set_file(file.clone());
            Ok(())
        };
        let table = self.store.change(by, "regions file", set).await?;
        Ok(self.view_of(&table, &self.store.drill()))
    }

    /// Lets this region serve a city, and fences those of the city's other regions that are down.
    /// With `fence_all`, it also fences those that respond. The regions that respond at once are
    /// read before, so that this decision is newer than theirs.
    pub async fn take_over_city(
        &self,
        city: u16,
        fence_all: bool,
        by: &str,
    ) -> Result<Regions, Refusal> {
        let others = self.store.table().fallback_regions(self.region, CityId(city));
        let (probes, _) =
            join(self.probe_all(&others), self.read_regions(SHORT_POLL_TIMEOUT)).await;
        let is_down = |region: &RegionId| probes[region].health == RegionHealth::Down;
        let down: Vec<RegionId> = others.iter().copied().filter(is_down).collect();
        // Without seal keys no ride can change regions, so none becomes stale.
        let can_fence = self.seal_keys.has_keys();
        let wanted = if fence_all { &others } else { &down };
        let fenced = if can_fence { &wanted[..] } else { &[] };
        let known = self.store.table().view(self.region);
        let now = self.clock.wall();
        let take = |table: &mut RegionTable| {
            table.merge(&known);
            table.take_over_city(self.region, city, fenced, now)?;
            Ok(())
        };
        let table = self.store.change(by, &format!("take city {city}"), take).await?;
        let wallets = probes.iter().flat_map(|(region, probe)| {
            let balances = probe.wallets.iter().filter(|(_, minor)| **minor > 0);
            balances.map(|(currency, minor)| RegionWallets {
                region: region.get(),
                currency: currency.to_string(),
                balance_minor: *minor,
            })
        });
        Ok(Regions {
            silent: down.into_iter().map(RegionId::get).collect(),
            health: health_of(&probes),
            wallets: wallets.collect(),
            ..self.view_of(&table, &self.store.drill())
        })
    }

    fn other_regions(&self) -> Vec<RegionId> {
        self.store.table().others(self.region).map(|(region, _)| region).collect()
    }

    /// Starts a drill. Copies are requested from phones for so long. With `load`, it loads the
    /// other region's log.
    pub async fn start_drill(
        &self,
        ms: Option<u32>,
        load: bool,
        by: &str,
    ) -> Result<Regions, Refusal> {
        if self.store.table().others(self.region).next().is_none() {
            let detail = "no other region is known; nothing was started; set the regions file first \
                          (hansom region set FILE)";
            return Err(Refusal::new(Code::DocumentNotFound, detail));
        }
        if !self.seal_keys.has_keys() {
            let detail =
                "this node has no --seal-keys, so phones store no trips; nothing was started";
            return Err(Refusal::new(Code::BadRequest, detail));
        }
        let now = self.clock.wall();
        let start = |drill: &mut LastDrill| {
            drill.start(now, ms.unwrap_or(drill::COPY_COLLECTION_MS), load);
            Ok(())
        };
        let begun = self.store.change(by, "drill", start).await?;
        Ok(self.view_of(&self.store.table(), &begun))
    }

    /// Returns true if this node leads group 0.
    fn leads_group_zero(&self) -> bool {
        self.ledger.leadership().borrow().contains_key(&CLUSTER_GROUP)
    }

    /// Commits a command in the partition of its subject.
    async fn submit(&self, command: Command) -> Result<(), Refusal> {
        let request = Submit { command: Box::new(command), idempotency: None };
        self.router.send(request, self.context()).await.result.map(drop)
    }

    /// Returns the context of a request that no client causes.
    fn context(&self) -> Context {
        self.router.internal_context(RESPONSE_TIMEOUT_MS)
    }
}
