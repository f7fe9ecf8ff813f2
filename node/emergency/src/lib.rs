//! The emergency service. Any node can accept an SOS call without its peers, even before its Raft
//! store is open. It then informs the dispatch centre, support and the caller's contacts.
//!
//! An incident is a grow-only set of immutable entries (a CRDT), and nodes merge their sets by
//! union. Writes therefore need no quorum, but two nodes can disagree for some seconds. For that
//! reason, decisions about rides must never depend on an incident.
//!
//! * `intake`: what phones send. `alarm`: riders who were asked whether they are safe. `store`:
//!   entries on disk. `table`: their summaries in memory.
//! * `replication`: entries on other nodes. `deliver`: messages and voice tasks. `connectors::sos`:
//!   the adapter for dispatch centres.
//! * `settings`: the configuration table `emergencies`. `views`, `texts`: what people and systems
//!   get.
//! * `tracking`: the link for contacts and dispatch centres.
//! * `records`: what the cluster knows of a caller. `car`: where their car is.
//! * `retention`: when closed incidents are deleted.
//!
//! The endpoints are in `endpoints`.

mod alarm;
mod car;
mod deliver;
pub mod endpoints;
mod intake;
mod lenient;
pub mod metrics;
mod records;
mod replication;
mod retention;
pub mod settings;
mod store;
mod table;
mod texts;
mod tracking;
mod views;

pub use texts::ContactMessage;
pub use tracking::IncidentLink;

use arc_swap::ArcSwap;
use connectors::notifications::links::append_link;
use connectors::notifications::{Channel, Channels, Service};
use deliver::Attempts;
use domain::policy::country::Country;
use domain::seeded_bugs::SeededBugs;
use domain::sos::incident::{self, State};
use forwarding::peer::pool::Pool;
use forwarding::random::SeededRandom;
use futures_util::stream::{self, StreamExt as _};
use ledger::Pair;
use ledger::replicated::{DiskMonitor, Journal, JournalFailed};
use ledger::{Store, StoreError, TaskMonitor, restart_on_panic};
use membership::Membership;
use metrics::SosMetrics;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::quota::Holder;
use proto::random::RandomSource as _;
use proto::record::notifications::Private;
use proto::record::people::party::Party;
use proto::record::sos::incident::{
    Action, Caller, CarFix, DETAIL_MAX, Delivery, DeliveryOutcome, Entry, EntryKind, Incident,
    PHONE, RangeSet, TEXT_MAX, UNVERIFIED, cut,
};
use proto::rpc::Router;
use proto::units::Clock;
use proto::{IncidentId, MonoMs, NodeId, Point, WallMs};
use replication::{Peers, WriteAcks};
use roads::Roads;
use settings::Settings;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use store::{IncidentStore, OnSynced};
use texts::{Context, TextContext};
use tokio::runtime::Handle;
use tokio::sync::{Notify, broadcast};

/// How many changes are buffered for a slow reader of the support team's incident stream.
const CHANGE_BUFFER_SIZE: usize = 256;
/// How long a closed incident is still sent to new subscribers of the incident stream, in
/// milliseconds. A subscriber may have missed the closing while it reconnected, because streams end
/// each minute, and when their node stops.
const RECENTLY_CLOSED_MS: u64 = 300_000;
/// The maximum number of missing entries that a response asks a phone to resend, so that they all
/// fit into the phone's next request.
const MISSING_ENTRIES_MAX: usize = 120;

/// How many writes run concurrently when an agent closes anonymous incidents in bulk. Concurrent
/// writes share an fsync.
const CLOSE_CONCURRENCY: usize = 64;

/// The person who calls for help, as identified by a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SosCaller {
    /// A rider or driver with their own token.
    Person(Party),
    /// A rider or driver whose token was revoked, or a rider whose device was removed. The caller
    /// may be that person, or someone who stole their phone.
    LockedOut(Party),
    /// A rider or driver on whose behalf their tenant's gateway or operator sends the request.
    NamedByTenant(Party),
    /// A person on whose behalf a cluster-wide gateway or operator sends the request. Naming the
    /// person is optional.
    Trusted(Option<Party>),
}

impl SosCaller {
    const fn party(self) -> Option<Party> {
        match self {
            Self::Person(party) | Self::LockedOut(party) | Self::NamedByTenant(party) => {
                Some(party)
            }
            Self::Trusted(party) => party,
        }
    }
}

/// The sender of an incident's entries, for rate limits and quotas.
#[derive(Debug, Clone)]
pub struct Sender {
    /// `None` if the caller is anonymous: the token is missing or invalid, or a tenant's gateway or
    /// operator has named no person.
    pub caller: Option<SosCaller>,
    pub origin: EntryOrigin,
}

/// Where an incident's new entries come from.
#[derive(Debug, Clone)]
pub enum EntryOrigin {
    /// An HTTP request. Quotas identify its sender by IP address (`address`), and by the token's
    /// owner (`token`) if it has a valid token.
    Request { address: Holder, token: Option<Holder> },
    /// An alarm that the cluster raised itself, with the rider's details. It is exempt from all
    /// limits.
    Cluster(Box<Caller>),
}

/// The sort key of the last incident on a page: whether it has priority (it is neither anonymous
/// nor closed), when it was raised, and its id.
pub(crate) type ListCursor = (bool, WallMs, IncidentId);

/// The service's access to the taxi firm's configuration. A node that has started without its peers
/// cannot read that configuration, so each method then returns a default at once.
pub trait Firm: Send + Sync {
    /// Returns the country at a position. Falls back to the country of the firm's first city.
    fn country(&self, at: Option<Point>) -> Country;
    /// Returns the name of the firm's city that contains a position.
    fn city_name(&self, at: Point) -> Option<String>;
    /// Returns the SMS to an emergency contact, in the language of the caller or else of the city.
    fn contact_text(&self, message: &ContactMessage) -> String;
    /// Returns the URL of a tracking link. `None` if the firm has no public address.
    fn link_url(&self, link: IncidentLink) -> Option<String>;
    /// Verifies and decodes the token of a tracking link, and counts the request against the link's
    /// rate limit.
    fn open_link(&self, token: Option<&str>) -> Result<IncidentLink, Refusal>;
}

/// The dependencies of the emergency service.
pub struct SosDeps {
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<SeededRandom>,
    pub metrics: Arc<SosMetrics>,
    pub settings: Settings,
    /// Sends SMS and mails.
    pub channels: Arc<Channels>,
    pub firm: Arc<dyn Firm>,
    /// In a simulation, receives all outgoing messages instead of the real channels.
    pub simulated: Option<Arc<dyn Channel>>,
    pub monitor: TaskMonitor,
    pub seeded_bugs: SeededBugs,
}

/// The emergency service of a node.
pub struct Sos {
    /// This node's id, set once it is known.
    node: OnceLock<NodeId>,
    store: IncidentStore,
    settings: ArcSwap<Settings>,
    /// Set once the node has joined the cluster.
    peers: OnceLock<Peers>,
    /// Set once the node has loaded the road map.
    roads: OnceLock<Arc<Roads>>,
    /// The router through which a caller's records are read. Set once the node serves clients.
    records: OnceLock<Weak<dyn Router>>,
    /// Locates a caller's car. Set once the node has opened its Raft partitions.
    ledger: OnceLock<ledger::Partitions>,
    /// For each incident, when to look up its caller's records next. `None` during a lookup.
    lookups: Mutex<BTreeMap<IncidentId, Option<MonoMs>>>,
    /// Sends SMS and mails.
    channels: Arc<Channels>,
    firm: Arc<dyn Firm>,
    /// In a simulation, receives all outgoing messages, including those to dispatch centres.
    simulated: Option<Arc<dyn Channel>>,
    changes: broadcast::Sender<IncidentId>,
    /// Wakes the task that sends alerts (`deliver::run`).
    wake: Notify,
    attempts: Mutex<Attempts>,
    alarms: Mutex<alarm::OpenAlarms>,
    rng: Arc<SeededRandom>,
    metrics: Arc<SosMetrics>,
    clock: Arc<dyn Clock>,
    seeded_bugs: SeededBugs,
    threads: Handle,
}

impl fmt::Debug for Sos {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sos").field("node", &self.node).finish_non_exhaustive()
    }
}

/// Loads the summaries of all stored incidents, for [`Sos::start`].
pub fn load(store: &impl Store) -> Result<Vec<(IncidentId, Incident)>, StoreError> {
    store::load(store)
}

impl Sos {
    /// Returns the tokio runtime on which this service runs.
    pub const fn threads(&self) -> &Handle {
        &self.threads
    }

    /// Starts the service on the runtime `threads`. `stored` has the incidents that [`load`] read
    /// from disk.
    pub fn start(
        deps: SosDeps,
        threads: &Handle,
        journal: Journal,
        stored: Vec<(IncidentId, Incident)>,
    ) -> Arc<Self> {
        let SosDeps {
            clock,
            rng,
            metrics,
            settings,
            channels,
            firm,
            simulated,
            monitor,
            seeded_bugs,
        } = deps;
        let _threads = threads.enter();
        let source = rng.random();
        let store = IncidentStore::start(
            journal,
            stored,
            source,
            Arc::clone(&clock),
            &monitor,
            seeded_bugs,
        );
        let sos = Arc::new(Self {
            node: OnceLock::new(),
            store,
            settings: ArcSwap::from_pointee(settings),
            peers: OnceLock::new(),
            roads: OnceLock::new(),
            records: OnceLock::new(),
            ledger: OnceLock::new(),
            lookups: Mutex::default(),
            channels,
            firm,
            simulated,
            changes: broadcast::Sender::new(CHANGE_BUFFER_SIZE),
            wake: Notify::new(),
            attempts: Mutex::default(),
            alarms: Mutex::default(),
            rng,
            metrics,
            clock,
            seeded_bugs,
            threads: threads.clone(),
        });
        let service = Arc::downgrade(&sos);
        tokio::spawn(restart_on_panic("emergencies", move || deliver::run(Weak::clone(&service))));
        let service = Arc::downgrade(&sos);
        tokio::spawn(restart_on_panic("old emergencies", move || {
            retention::run(Weak::clone(&service))
        }));
        sos.log_unreachable_staff();
        sos
    }

    /// Returns the id of this node. It is [`NodeId::NONE`] until the node knows it, because the
    /// service starts first.
    pub fn node(&self) -> NodeId {
        self.node.get().copied().unwrap_or(NodeId::NONE)
    }

    pub fn set_node(&self, node: NodeId) {
        let _set_before = self.node.set(node);
    }

    /// Starts replicating incidents with the other nodes.
    pub fn attach_peers(self: &Arc<Self>, membership: &Membership, pool: Arc<Pool>) {
        let peers = Peers::new(self.node(), membership.clone(), pool);
        if self.peers.set(peers).is_ok() {
            let service = Arc::downgrade(self);
            let views = membership.watch();
            let follow = move || Peers::follow(Weak::clone(&service), views.clone());
            self.threads.spawn(restart_on_panic("members for emergencies", follow));
        }
    }

    /// Gives the service the road map, to turn positions into addresses.
    pub fn attach_roads(&self, roads: Arc<Roads>) {
        let _ = self.roads.set(roads); // fails only if already set
    }

    /// Returns the road map, once the node has loaded it.
    pub fn roads(&self) -> Option<Arc<Roads>> {
        self.roads.get().cloned()
    }

    /// Replaces the settings while the service runs.
    pub fn set_settings(&self, settings: Settings) {
        self.settings.store(Arc::new(settings));
        self.wake.notify_one();
        self.log_unreachable_staff();
    }

    /// Logs an error if this node lacks the SMS or mail service to alert a member of the support
    /// team. Otherwise nobody would notice the misconfiguration before the first emergency.
    pub(crate) fn log_unreachable_staff(&self) {
        let settings = self.settings.load();
        let people = settings.unreachable_staff(|service| self.has_channel(service));
        if !people.is_empty() {
            tracing::error!(
                ?people,
                "cannot alert these people in an emergency: [channels] has no SMS or mail service for them"
            );
        }
    }

    /// Returns at most `max` rows of the store after a key, for a backup.
    pub async fn rows_after(&self, after: Vec<u8>, max: usize) -> Result<Vec<Pair>, JournalFailed> {
        self.store.rows_after(after, max).await
    }

    /// Returns the monitor of the disk that stores incidents.
    pub fn disk_monitor(&self) -> &DiskMonitor {
        &self.store.disk_monitor
    }

    /// Waits until the disk that stores incidents fails.
    pub async fn failed(&self) {
        self.store.failed().await;
    }

    /// Writes what is queued, and closes the store.
    pub async fn stop(&self) {
        self.store.stop().await;
    }

    fn peers(&self) -> Option<&Peers> {
        self.peers.get()
    }

    /// Returns the cluster's live nodes, or only this node before it has joined.
    fn live_members(&self) -> Vec<NodeId> {
        self.peers().map_or_else(|| vec![self.node()], Peers::live)
    }

    /// Returns true if this node is set up to send messages through `service`, such as SMS.
    fn has_channel(&self, service: Service) -> bool {
        self.simulated.is_some() || self.channels.has(service)
    }

    /// Announces new entries to the incident streams, and to the task that sends alerts.
    fn notify_changed(&self, entries: &[Entry]) {
        for incident in replication::incidents(entries) {
            let _ = self.changes.send(incident); // fails only without subscribers
        }
        if entries.iter().any(|entry| !matches!(entry.kind, EntryKind::Position(_))) {
            self.wake.notify_one();
        }
    }

    /// Stores incident entries that were replicated from other nodes. Returns how many are new.
    async fn merge(&self, entries: &[Entry], on_synced: OnSynced) -> Result<usize, Refusal> {
        let new = self.store.merge(entries, on_synced).await?;
        if new > 0 {
            self.notify_changed(entries);
        }
        Ok(new)
    }

    /// Appends the entries that `decide` returns to an incident, and replicates them. Succeeds if
    /// at least one node has written them to disk.
    async fn write(
        &self,
        id: IncidentId,
        decide: impl FnOnce(&Incident) -> Result<Vec<EntryKind>, Refusal>,
    ) -> Result<Vec<Entry>, Refusal> {
        self.visible_incident(id)?;
        let copies = WriteAcks::new();
        let entries = self.store.write(id, decide, copies.ack_callback()).await?;
        self.notify_changed(&entries);
        let shared: Arc<[Entry]> = entries.clone().into();
        let members = self.peers().map_or(0, |peers| peers.send(&shared, Some(&copies)));
        match copies.wait(members).await {
            0 => Err(Refusal::new(Code::Retry, "no disk has confirmed it in time; look again")),
            _ => Ok(entries),
        }
    }
}

/// Returns true if an incident belongs to an authenticated caller, and the sender is not
/// authenticated as that person.
fn is_different_caller(incident: &Incident, sender: Option<SosCaller>) -> bool {
    match sender {
        None => incident.verified,
        Some(
            SosCaller::Person(party)
            | SosCaller::LockedOut(party)
            | SosCaller::NamedByTenant(party),
        ) => incident.verified && incident.party != Some(party),
        Some(SosCaller::Trusted(party)) => {
            party.zip(incident.party).is_some_and(|(named, own)| named != own)
        }
    }
}

/// Requests from callers' phones.
impl Sos {
    /// Returns the SOS settings that apps fetch in advance, such as the number to dial.
    pub fn settings(&self) -> api::SosSettings {
        api::SosSettings {
            dial: self.caller_dial(self.firm.country(None)),
            ..self.settings.load().app.clone()
        }
    }

    /// Returns the emergency number that riders and drivers dial in a country.
    pub fn caller_dial(&self, country: Country) -> String {
        self.settings.load().dial.caller.as_deref().unwrap_or(country.emergency_number).to_owned()
    }

    /// Returns the emergency number that support agents call for an incident.
    fn agent_dial(&self, incident: &Incident) -> String {
        let country = self.firm.country(incident::best_fix(incident).map(|fix| fix.value.point));
        self.settings.load().dial.agent.as_deref().unwrap_or(country.emergency_number).to_owned()
    }

    /// Stores an SOS call, or an update to it, from a phone. Returns whether the incident is new,
    /// and the response.
    ///
    /// An incident belongs to its first authenticated caller. Entries from anyone else are stored
    /// separately as unverified, and the response to such a sender omits the caller's location.
    pub(crate) async fn upload(
        &self,
        id: IncidentId,
        body: &[u8],
        sender: Sender,
    ) -> Result<(bool, api::SosReceipt), Refusal> {
        let began_us = self.clock.precise_us();
        let id = self.resolve_incident(id, body, sender.caller);
        let (state, is_other_sender) = {
            let table = self.store.table();
            let known = table.get(id).map(|known| &known.incident);
            (
                known.map(incident::state),
                known.is_some_and(|it| is_different_caller(it, sender.caller)),
            )
        };
        if state.is_none() {
            // Check the limits on new incidents before parsing the body, so that a flood of
            // requests is cheap to refuse.
            self.store.admit(&sender)?;
        }
        let mut entries = intake::entries(id, body, self.clock.wall(), state);
        if is_other_sender {
            entries = entries.into_iter().map(intake::mark_unverified).collect();
        }
        let source = if is_other_sender { UNVERIFIED } else { PHONE };
        let sent =
            entries.iter().filter(|entry| entry.key.source == source).map(|it| it.key.n).max();
        let copies = self.accept_entries(id, entries, sender).await?;
        let took = Duration::from_micros(self.clock.precise_us().saturating_sub(began_us));
        self.metrics.response_seconds.observe(took.as_secs_f64());
        Ok((state.is_none(), self.receipt(id, source, sent, copies)))
    }

    /// Returns the incident that a request is about. Only the original caller can reopen a closed
    /// incident. If someone else presses the SOS button with that id, they get a separate incident,
    /// so that an agent checks it first. The separate incident's id is `id` with all bits inverted.
    fn resolve_incident(
        &self,
        id: IncidentId,
        body: &[u8],
        sender: Option<SosCaller>,
    ) -> IncidentId {
        let own = IncidentId::from_raw(!id.to_raw());
        let has_begun = {
            let table = self.store.table();
            if !table
                .get(id)
                .is_some_and(|it| !it.is_open() && is_different_caller(&it.incident, sender))
            {
                return id;
            }
            table.get(own).is_some()
        };
        let has_tap = || {
            let entries =
                intake::entries(id, body, self.clock.wall(), Some(incident::State::Closed));
            entries.iter().any(|entry| matches!(entry.kind, EntryKind::Raised(_)))
        };
        if has_begun || has_tap() { own } else { id }
    }

    /// Stores entries of a phone, and sends them to the other nodes. Returns how many disks have
    /// them.
    async fn accept_entries(
        &self,
        id: IncidentId,
        entries: Vec<Entry>,
        sender: Sender,
    ) -> Result<u32, Refusal> {
        let copies = WriteAcks::new();
        let entries = self.store.accept(id, entries, sender, copies.ack_callback()).await?;
        self.notify_changed(&entries);
        let members = self.peers().map_or(0, |peers| peers.send(&entries.into(), Some(&copies)));
        Ok(copies.wait(members).await)
    }

    /// Builds the response to a phone's upload, which lists the entries to resend. `source` is
    /// `PHONE` for the incident's own caller, and `UNVERIFIED` for anyone else. `sent` is the
    /// highest entry number in the upload, and `copies` is how many disks have stored it.
    fn receipt(
        &self,
        id: IncidentId,
        source: u64,
        sent: Option<u32>,
        copies: u32,
    ) -> api::SosReceipt {
        let incident = self.summary(id).unwrap_or_default();
        let none = RangeSet::default();
        let known = incident.known.get(&source).unwrap_or(&none);
        let is_own = source == PHONE;
        let last = known
            .last()
            .max(sent)
            .filter(|_| is_own && !store::is_full(&self.store.table(), &incident));
        let missing = last.map(|last| known.missing(last, MISSING_ENTRIES_MAX));
        api::SosReceipt {
            incident_id: id,
            state: views::state(incident::state(&incident)),
            copies,
            missing: missing.unwrap_or_default(),
            address: incident::best_fix(&incident)
                .filter(|_| is_own)
                .map(|fix| self.address(fix.value.point)),
        }
    }

    fn summary(&self, id: IncidentId) -> Option<Incident> {
        self.store.table().get(id).map(|known| known.incident.clone())
    }

    /// Returns an incident, unless its retention period is over.
    fn visible_incident(&self, id: IncidentId) -> Result<Incident, Code> {
        self.summary(id).filter(|incident| !self.is_expired(incident)).ok_or(Code::IncidentNotFound)
    }

    /// Returns the address of a position. Without a road map, the address has only a plus code
    /// (Open Location Code).
    fn address(&self, at: Point) -> api::IncidentAddress {
        let plus_code = proto::plus_code::plus_code(at);
        let found = self.roads.get().and_then(|roads| roads.address(at));
        let (street, between) = found.map(|it| (it.street, it.between)).unzip();
        let town = self.roads.get().and_then(|roads| roads.town(at));
        let town = town.or_else(|| self.firm.city_name(at));
        api::IncidentAddress { street, between: between.unwrap_or_default(), town, plus_code }
    }
}

/// Requests from the support team.
impl Sos {
    /// Returns an incident as it appears in the support team's list.
    fn row(&self, id: IncidentId, incident: &Incident) -> api::Incident {
        let agent_dial = &self.agent_dial(incident);
        views::row(
            id,
            incident,
            &Context { address: &|at| self.address(at), agent_dial, now: self.clock.wall() },
        )
    }

    /// Returns the details of an incident. `events` are all its entries except position updates.
    fn details_view(
        &self,
        id: IncidentId,
        incident: &Incident,
        events: Vec<Entry>,
    ) -> api::IncidentDetails {
        let agent_dial = &self.agent_dial(incident);
        let context =
            Context { address: &|at| self.address(at), agent_dial, now: self.clock.wall() };
        let details = views::details(id, incident, events, &context);
        api::IncidentDetails { link: self.link(id, incident), ..details }
    }

    /// Returns the text of an alert about an incident. `action` determines the audience.
    fn message_text(&self, id: IncidentId, incident: &Incident, action: Action) -> String {
        let agent_dial = &self.agent_dial(incident);
        let context =
            Context { address: &|at| self.address(at), agent_dial, now: self.clock.wall() };
        let facts = TextContext::new(incident, &context);
        let text = match action {
            Action::InformContact => {
                let mut text = self.firm.contact_text(&facts.for_contact());
                if let Some(link) = self.link(id, incident) {
                    append_link(&mut text, &link, connectors::notifications::TEXT_MAX);
                }
                text
            }
            Action::InformCentre
            | Action::InformSupport
            | Action::CheckCaller
            | Action::FindCaller
            | Action::CallCentre
            | Action::CallContacts => {
                let anonymous =
                    incident::is_anonymous(incident).then(|| self.store.table().count_anonymous());
                facts.for_support(id, anonymous.unwrap_or(0).saturating_sub(1))
            }
        };
        cut(&text, connectors::notifications::TEXT_MAX).to_owned()
    }

    /// Returns an incident as it appears in the support team's list. `None` if it is unknown or
    /// expired.
    pub(crate) fn incident(&self, id: IncidentId) -> Option<api::Incident> {
        self.visible_incident(id).ok().map(|incident| self.row(id, &incident))
    }

    /// Returns incidents, the newest first, and the cursor of the next page. Without `state`, lists
    /// all that are not closed. Among incidents that are still open, those with an authenticated
    /// caller come first, because an anonymous sender could fill a page with false alarms.
    pub(crate) fn list(
        &self,
        state: Option<State>,
        after: Option<ListCursor>,
        max: usize,
    ) -> (Vec<api::Incident>, Option<ListCursor>) {
        let mut found: Vec<(Reverse<ListCursor>, Incident)> = Vec::new();
        {
            let table = self.store.table();
            let is_wanted = |known: &table::StoredIncident| match state {
                Some(state) => {
                    incident::state(&known.incident) == state && !self.is_expired(&known.incident)
                }
                None => true,
            };
            let sort_key = |id, incident: &Incident| {
                let is_first = !incident::is_anonymous(incident) && state != Some(State::Closed);
                Reverse((is_first, incident.raised_at.unwrap_or_default(), id))
            };
            let is_closed = state == Some(State::Closed);
            let open = (!is_closed).then(|| table.open()).into_iter().flatten();
            let closed = is_closed.then(|| table.iter()).into_iter().flatten();
            let wanted = open.chain(closed).filter(|(_, known)| is_wanted(known));
            let mut sort_keys: Vec<_> =
                wanted.map(|(id, known)| sort_key(id, &known.incident)).collect();
            sort_keys.retain(|sort_key| after.is_none_or(|after| *sort_key > Reverse(after)));
            sort_keys.sort_unstable();
            for sort_key in sort_keys.into_iter().take(max + 1) {
                let known = table.get(sort_key.0.2);
                found.extend(known.map(|known| (sort_key, known.incident.clone())));
            }
        }
        let has_more = found.len() > max;
        found.truncate(max);
        let next = found.last().filter(|_| has_more).map(|(Reverse(sort_key), _)| *sort_key);
        let rows = found.iter().map(|(Reverse((.., id)), incident)| self.row(*id, incident));
        (rows.collect(), next)
    }

    /// Returns the incidents that were closed within the last `RECENTLY_CLOSED_MS`.
    pub(crate) fn recently_closed(&self) -> Vec<api::Incident> {
        let now = self.clock.wall();
        let is_wanted = |known: &table::StoredIncident| {
            !known.is_open() && now.since(known.incident.closed.at) < RECENTLY_CLOSED_MS
        };
        let found: Vec<(IncidentId, Incident)> = {
            let table = self.store.table();
            let wanted = table.iter().filter(|(_, known)| is_wanted(known));
            wanted.map(|(id, known)| (id, known.incident.clone())).collect()
        };
        found.iter().map(|(id, incident)| self.row(*id, incident)).collect()
    }

    /// Returns all that support sees of an incident.
    pub(crate) async fn details(&self, id: IncidentId) -> Result<api::IncidentDetails, Refusal> {
        let events = self.store.events(id).await?;
        let incident = self.visible_incident(id)?;
        Ok(self.details_view(id, &incident, events))
    }

    /// Returns a page of the caller's positions from entry number `first`, and the number at which
    /// the next page begins.
    pub(crate) async fn trail(
        &self,
        id: IncidentId,
        first: u32,
        max: usize,
    ) -> Result<(Vec<api::IncidentPoint>, Option<u32>), Refusal> {
        self.visible_incident(id)?;
        let (entries, next) = self.store.trail(id, first, max).await?;
        Ok((entries.iter().filter_map(views::point).collect(), next))
    }

    /// Returns the last positions of an incident's car, the oldest first.
    pub(crate) async fn car_trail(&self, id: IncidentId) -> Result<Vec<CarFix>, Refusal> {
        let incident = self.visible_incident(id)?;
        let driver = incident::car::last_fix(&incident).map(|fix| fix.driver);
        let mut trail = self.store.car_trail(id).await?;
        trail.retain(|fix| {
            Some(fix.driver) == driver && incident::car::is_current(&incident, fix.taps)
        });
        Ok(trail)
    }

    /// Subscribes to changes. The receiver gets the id of each incident that changes.
    pub(crate) fn watch(&self) -> broadcast::Receiver<IncidentId> {
        self.changes.subscribe()
    }

    /// Records a support agent's action, such as closing the incident, and returns the updated
    /// incident.
    async fn record_decision(
        &self,
        id: IncidentId,
        decide: impl FnOnce(&Incident) -> Result<Vec<EntryKind>, Refusal>,
    ) -> Result<api::Incident, Refusal> {
        self.write(id, decide).await?;
        self.incident(id).ok_or_else(|| Code::IncidentNotFound.into())
    }

    /// Records that a support agent has taken over an incident.
    pub(crate) async fn acknowledge(
        &self,
        id: IncidentId,
        agent: &str,
    ) -> Result<api::Incident, Refusal> {
        let agent = agent.to_owned();
        let decide = |incident: &Incident| {
            Ok(vec![EntryKind::Acknowledged { agent, taps: incident::taps(incident) }])
        };
        self.record_decision(id, decide).await
    }

    pub(crate) async fn add_note(
        &self,
        id: IncidentId,
        agent: &str,
        text: &str,
    ) -> Result<api::IncidentNote, Refusal> {
        let text = cut(text, TEXT_MAX).to_owned();
        let note = EntryKind::Note { agent: Some(agent.to_owned()), text: Private(text.clone()) };
        let entries = self.write(id, |_| Ok(vec![note])).await?;
        let at_ms = entries.first().map_or(0, |entry| entry.at.0);
        Ok(api::IncidentNote { at_ms, agent: Some(agent.to_owned()), text, is_cut: false })
    }

    /// Records that an agent has done a task, such as phoning the caller. Does nothing if the task
    /// is no longer pending.
    pub(crate) async fn finish_task(
        &self,
        id: IncidentId,
        agent: &str,
        task: u8,
    ) -> Result<api::Incident, Refusal> {
        let node = self.node();
        let detail = agent.to_owned();
        let decide = |incident: &Incident| {
            let tasks = incident::tasks(incident);
            let waiting = tasks.iter().find(|(action, _)| action.task() == Some(task));
            let done = waiting.map(|(action, progress)| Delivery {
                node,
                action: *action,
                recipient: String::new(),
                turn: progress.turn,
                outcome: DeliveryOutcome::Confirmed,
                detail,
            });
            Ok(done.map(EntryKind::Delivery).into_iter().collect())
        };
        self.record_decision(id, decide).await
    }

    /// Closes the anonymous incidents that have waited for a support agent for at least
    /// `older_than_ms`, by this node's clock. Returns how many were closed.
    pub(crate) async fn close_anonymous(
        &self,
        agent: &str,
        reason: &str,
        older_than_ms: u64,
    ) -> u32 {
        let should_close =
            |it: &Incident| incident::is_anonymous(it) && incident::state(it) == State::Open;
        let now = self.clock.mono();
        let to_close: Vec<IncidentId> = {
            let table = self.store.table();
            let old = table
                .open()
                .filter(|(_, known)| known.local_times.ages(now).open_ms >= older_than_ms);
            old.filter(|(_, known)| should_close(&known.incident)).map(|(id, _)| id).collect()
        };
        let close = |id| {
            self.write(id, |incident| {
                let agent = agent.to_owned();
                let reason = cut(reason, DETAIL_MAX).to_owned();
                let closed = EntryKind::Closed { agent, reason, taps: incident::taps(incident) };
                // Check again, because the caller may have authenticated meanwhile.
                should_close(incident)
                    .then(|| vec![closed])
                    .ok_or_else(|| Code::IncidentRaisedAgain.into())
            })
        };
        let results = stream::iter(to_close).map(close).buffer_unordered(CLOSE_CONCURRENCY);
        results.fold(0, async |closed, result| closed + u32::from(result.is_ok())).await
    }

    /// Closes an incident unless the caller has pressed the SOS button again. `taps` is the number
    /// of presses that the agent has seen.
    pub(crate) async fn close(
        &self,
        id: IncidentId,
        agent: &str,
        taps: u32,
        reason: &str,
    ) -> Result<api::Incident, Refusal> {
        let agent = agent.to_owned();
        let reason = cut(reason, DETAIL_MAX).to_owned();
        let ignores_taps =
            self.seeded_bugs.has(domain::seeded_bugs::SeededBug::SosCloseIgnoresTaps);
        let decide = |incident: &Incident| {
            let known = incident::taps(incident);
            if taps < known && !ignores_taps {
                return Err(Code::IncidentRaisedAgain.into());
            }
            if taps > known {
                let detail = "this node does not know all taps yet; nothing was changed";
                return Err(Refusal::new(Code::Retry, detail));
            }
            let taps = if ignores_taps { known } else { taps };
            Ok(vec![EntryKind::Closed { agent, reason, taps }])
        };
        self.record_decision(id, decide).await
    }
}
