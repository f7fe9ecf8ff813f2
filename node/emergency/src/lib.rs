//! The emergency service. Any node accepts an emergency alone, also before its ledger is open. It
//! then informs the dispatch centre, support and the caller's contacts.
//!
//! An incident is a grow-only set of immutable entries (a CRDT), and nodes merge their sets by
//! union. So it needs no quorum, and no ride decision may read it: two nodes can know different
//! entries for some seconds.
//!
//! * `intake`: what phones send. `alarm`: riders who were asked whether they are safe. `store`:
//!   entries on disk. `table`: their summaries in memory.
//! * `replication`: entries on other nodes. `deliver`: messages and voice tasks. `connectors::sos`:
//!   the adapter for dispatch centres.
//! * `settings`: the table `emergencies`. `views`, `texts`: what people and systems get.
//! * `tracking`: the link for contacts and dispatch centres.
//! * `records`: what the cluster knows of a caller. `car`: where their car is.
//! * `retention`: when closed incidents leave.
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

use actors::deps::{RandomSource as _, Router};
use arc_swap::ArcSwap;
use connectors::notifications::links::append_link;
use connectors::notifications::{Channel, Channels, Service};
use deliver::Attempts;
use domain::policy::country::Country;
use domain::quota::Holder;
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
use proto::record::notifications::Private;
use proto::record::people::party::Party;
use proto::record::sos::incident::{
    Action, Caller, CarFix, DETAIL_MAX, Delivery, DeliveryOutcome, Entry, EntryKind, Incident,
    PHONE, RangeSet, TEXT_MAX, UNVERIFIED, cut,
};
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

/// Changes that may wait for a slow reader of the stream for support.
const CHANGE_BUFFER_SIZE: usize = 256;
/// A stream begins with what was closed in this time, in milliseconds. Its reader may have missed
/// the closing, because streams end each minute, and with their node.
const RECENTLY_CLOSED_MS: u64 = 300_000;
/// Maximum number of numbers of missing entries in a response to a phone, as many as its next
/// request has.
const MISSING_ENTRIES_MAX: usize = 120;

/// How many anonymous incidents are closed at the same time. They share the syncs of the disk.
const CLOSE_CONCURRENCY: usize = 64;

/// A caller whom a valid token proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SosCaller {
    /// A rider or driver with their own token.
    Person(Party),
    /// The same, but the token was revoked. It may be the owner, or the thief of their phone.
    LockedOut(Party),
    /// A rider or driver whom the gateway or an operator of their tenant has named.
    NamedByTenant(Party),
    /// A caller behind a gateway or an operator of the whole cluster, who need not name them.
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

/// Who sends entries, as the limits see them.
#[derive(Debug, Clone)]
pub struct Sender {
    /// `None` without a valid token, and if the token of a tenant names nobody.
    pub caller: Option<SosCaller>,
    pub origin: Origin,
}

/// Where entries come from.
#[derive(Debug, Clone)]
pub enum Origin {
    /// A request from this address, with the holder of its valid token.
    Request { address: Holder, token: Option<Holder> },
    /// An alarm of the cluster itself, with the records of its rider. No limit refuses it.
    Cluster(Box<Caller>),
}

/// The sort key of the last incident on a page: whether it is listed before anonymous ones, when it
/// was raised, and its id.
pub(crate) type ListCursor = (bool, WallMs, IncidentId);

/// What the service asks of the firm's configuration. A node that has started alone cannot read that
/// configuration, so each method then responds with defaults, and none waits.
pub trait Firm: Send + Sync {
    /// Returns the country of a place, or else of the first city.
    fn country(&self, at: Option<Point>) -> Country;
    /// Returns the SMS to an emergency contact, in the language of the caller or else of the city.
    fn contact_text(&self, message: &ContactMessage) -> String;
    /// Returns the URL of a tracking link. `None` if the firm has no public address.
    fn link_url(&self, link: IncidentLink) -> Option<String>;
    /// Opens the token of a tracking link, and counts the request against the link's rate limit.
    fn open_link(&self, token: Option<&str>) -> Result<IncidentLink, Refusal>;
}

/// What the service needs.
pub struct SosDeps {
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<SeededRandom>,
    pub metrics: Arc<SosMetrics>,
    pub settings: Settings,
    /// Sends SMS and mails.
    pub channels: Arc<Channels>,
    pub firm: Arc<dyn Firm>,
    /// Takes all messages in a simulation.
    pub simulated: Option<Arc<dyn Channel>>,
    pub monitor: TaskMonitor,
    pub seeded_bugs: SeededBugs,
}

/// The emergency service of a node.
pub struct Sos {
    /// Set once the node has read or got its id.
    node: OnceLock<NodeId>,
    store: IncidentStore,
    settings: ArcSwap<Settings>,
    /// Set once the node has its place in the cluster.
    peers: OnceLock<Peers>,
    /// Set once the node has loaded the streets.
    roads: OnceLock<Arc<Roads>>,
    /// The way to the partitions. Set once the node serves clients.
    records: OnceLock<Weak<dyn Router>>,
    /// Set once the ledger is open.
    ledger: OnceLock<car::LedgerView>,
    /// When this node reads the records of an incident next. `None` while it reads them.
    lookups: Mutex<BTreeMap<IncidentId, Option<MonoMs>>>,
    /// Sends SMS and mails.
    channels: Arc<Channels>,
    firm: Arc<dyn Firm>,
    /// Takes all messages in a simulation, also those to dispatch centres.
    simulated: Option<Arc<dyn Channel>>,
    changes: broadcast::Sender<IncidentId>,
    /// Wakes `deliver`.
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

/// Reads the summaries of a store, to start the service with them.
pub fn load(store: &impl Store) -> Result<Vec<(IncidentId, Incident)>, StoreError> {
    store::load(store)
}

impl Sos {
    /// Returns the threads of this service.
    pub const fn threads(&self) -> &Handle {
        &self.threads
    }

    /// Starts the service on its threads, with the incidents of its store.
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

    /// Connects the service to those of the other nodes.
    pub fn attach_peers(self: &Arc<Self>, membership: &Membership, pool: Arc<Pool>) {
        let peers = Peers::new(self.node(), membership.clone(), pool);
        if self.peers.set(peers).is_ok() {
            let service = Arc::downgrade(self);
            let views = membership.watch();
            let follow = move || Peers::follow(Weak::clone(&service), views.clone());
            self.threads.spawn(restart_on_panic("members for emergencies", follow));
        }
    }

    /// Gives the service the streets, for addresses.
    pub fn attach_roads(&self, roads: Arc<Roads>) {
        let _ = self.roads.set(roads); // it has them already
    }

    /// Returns the streets, once the node has read them.
    pub fn roads(&self) -> Option<Arc<Roads>> {
        self.roads.get().cloned()
    }

    /// Uses other settings from now on.
    pub fn set_settings(&self, settings: Settings) {
        self.settings.store(Arc::new(settings));
        self.wake.notify_one();
        self.log_unreachable_staff();
    }

    /// Logs the people of the support team whom this node cannot inform. Otherwise the first
    /// emergency would show it.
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

    /// Returns once the disk of the incidents has failed.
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

    /// Returns the live members. A node that knows no others is alone.
    fn live_members(&self) -> Vec<NodeId> {
        self.peers().map_or_else(|| vec![self.node()], Peers::live)
    }

    /// Returns true if the node can send messages by this service.
    fn has_channel(&self, service: Service) -> bool {
        self.simulated.is_some() || self.channels.has(service)
    }

    /// Tells streams and `deliver` about changes.
    fn notify_changed(&self, entries: &[Entry]) {
        for incident in replication::incidents(entries) {
            let _ = self.changes.send(incident); // nobody follows
        }
        if entries.iter().any(|entry| !matches!(entry.kind, EntryKind::Position(_))) {
            self.wake.notify_one();
        }
    }

    /// Adds entries of other nodes. Returns how many are new.
    async fn merge(&self, entries: &[Entry], held: OnSynced) -> Result<usize, Refusal> {
        let new = self.store.merge(entries, held).await?;
        if new > 0 {
            self.notify_changed(entries);
        }
        Ok(new)
    }

    /// Adds entries of this node to an incident, and sends them to the others. Returns once a disk
    /// has them.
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

/// Returns true if an incident has a proven caller, and a sender has not proven to be them.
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

/// Requests of phones.
impl Sos {
    /// Returns what apps need before an emergency.
    pub fn settings(&self) -> api::SosSettings {
        api::SosSettings {
            dial: self.caller_dial(self.firm.country(None)),
            ..self.settings.load().app.clone()
        }
    }

    /// Returns the number that riders and drivers dial in a country.
    pub fn caller_dial(&self, country: Country) -> String {
        self.settings.load().dial.caller.as_deref().unwrap_or(country.emergency_number).to_owned()
    }

    /// Returns the number that agents call for an incident.
    fn agent_dial(&self, incident: &Incident) -> String {
        let country = self.firm.country(incident::best_fix(incident).map(|fix| fix.value.point));
        self.settings.load().dial.agent.as_deref().unwrap_or(country.emergency_number).to_owned()
    }

    /// Accepts a request of a phone. Returns the response, and whether the incident is new.
    ///
    /// Once a token has named the caller, the incident is theirs. Entries of other senders are kept
    /// apart and replace nothing, and these senders do not learn where the caller is.
    pub(crate) async fn upload(
        &self,
        id: IncidentId,
        body: &[u8],
        sender: Sender,
    ) -> Result<(bool, api::SosReceipt), Refusal> {
        let began_us = self.clock.precise_us();
        let id = self.resolve_incident(id, body, sender.caller);
        let (state, is_other) = {
            let table = self.store.table();
            let known = table.get(id).map(|known| &known.incident);
            (
                known.map(incident::state),
                known.is_some_and(|it| is_different_caller(it, sender.caller)),
            )
        };
        if state.is_none() {
            // A flood is refused before its bodies are parsed.
            self.store.admit(&sender)?;
        }
        let mut entries = intake::entries(id, body, self.clock.wall(), state);
        if is_other {
            entries = entries.into_iter().map(intake::mark_unverified).collect();
        }
        let source = if is_other { UNVERIFIED } else { PHONE };
        let sent =
            entries.iter().filter(|entry| entry.key.source == source).map(|it| it.key.n).max();
        let held = self.accept_entries(id, entries, sender).await?;
        let took = Duration::from_micros(self.clock.precise_us().saturating_sub(began_us));
        self.metrics.response_seconds.observe(took.as_secs_f64());
        Ok((state.is_none(), self.receipt(id, (source, sent), held)))
    }

    /// Returns the incident that a request is about. A closed incident is opened again only by its
    /// caller. The tap of another sender begins one of its own, whose id has all bits inverted, so
    /// that an agent checks it first.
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

    /// Returns the response to a phone. `sent` is the highest number in its request, of this
    /// source.
    fn receipt(
        &self,
        id: IncidentId,
        (source, sent): (u64, Option<u32>),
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

    /// Returns an incident that people may still see.
    fn visible_incident(&self, id: IncidentId) -> Result<Incident, Code> {
        self.summary(id).filter(|incident| !self.is_expired(incident)).ok_or(Code::IncidentNotFound)
    }

    /// Returns the address of a place. Without streets, it is the plus code.
    fn address(&self, at: Point) -> api::IncidentAddress {
        let plus_code = proto::plus_code::plus_code(at);
        let found = self.roads.get().and_then(|roads| roads.address(at));
        let (street, between) = found.map(|it| (it.street, it.between)).unzip();
        api::IncidentAddress { street, between: between.unwrap_or_default(), plus_code }
    }
}

/// Requests of support.
impl Sos {
    /// Returns the row of an incident.
    fn row(&self, id: IncidentId, incident: &Incident) -> api::Incident {
        let agent_dial = &self.agent_dial(incident);
        views::row(
            id,
            incident,
            &Context { address: &|at| self.address(at), agent_dial, now: self.clock.wall() },
        )
    }

    /// Returns the details of an incident. `events` are its entries without positions.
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

    /// Returns the text of a message.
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

    /// Returns the row of an incident that has changed. `None` if it is not known.
    pub(crate) fn incident(&self, id: IncidentId) -> Option<api::Incident> {
        self.visible_incident(id).ok().map(|incident| self.row(id, &incident))
    }

    /// Returns incidents, the newest first, and the place of the next page. Without `state`, they
    /// are those that are not closed. Until they are closed, those of callers with a valid token
    /// come before all others, because a stranger can fill a page with emergencies.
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
            let place = |id, incident: &Incident| {
                let is_first = !incident::is_anonymous(incident) && state != Some(State::Closed);
                Reverse((is_first, incident.raised_at.unwrap_or_default(), id))
            };
            let is_closed = state == Some(State::Closed);
            let open = (!is_closed).then(|| table.open()).into_iter().flatten();
            let closed = is_closed.then(|| table.iter()).into_iter().flatten();
            let wanted = open.chain(closed).filter(|(_, known)| is_wanted(known));
            let mut places: Vec<_> = wanted.map(|(id, known)| place(id, &known.incident)).collect();
            places.retain(|place| after.is_none_or(|after| *place > Reverse(after)));
            places.sort_unstable();
            for place in places.into_iter().take(max + 1) {
                let known = table.get(place.0.2);
                found.extend(known.map(|known| (place, known.incident.clone())));
            }
        }
        let has_more = found.len() > max;
        found.truncate(max);
        let next = found.last().filter(|_| has_more).map(|(Reverse(place), _)| *place);
        let rows = found.iter().map(|(Reverse((.., id)), incident)| self.row(*id, incident));
        (rows.collect(), next)
    }

    /// Returns the incidents that were closed a moment ago.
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

    /// Returns positions of an incident from a number on, and the number of the next page.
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

    /// Returns the changes of all incidents from now on.
    pub(crate) fn watch(&self) -> broadcast::Receiver<IncidentId> {
        self.changes.subscribe()
    }

    /// Adds a decision of an agent, and returns the row after it.
    async fn record_decision(
        &self,
        id: IncidentId,
        decide: impl FnOnce(&Incident) -> Result<Vec<EntryKind>, Refusal>,
    ) -> Result<api::Incident, Refusal> {
        self.write(id, decide).await?;
        self.incident(id).ok_or_else(|| Code::IncidentNotFound.into())
    }

    /// Takes over an incident.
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

    /// Adds a text of an agent.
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
        Ok(api::IncidentNote { at_ms, agent: Some(agent.to_owned()), text })
    }

    /// Marks a voice task as done. A task that does not wait any more stays as it is.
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

    /// Closes the anonymous incidents that nobody has taken over, and that this node has known for
    /// `older_than_ms`. Returns how many.
    pub(crate) async fn close_anonymous(
        &self,
        agent: &str,
        reason: &str,
        older_than_ms: u64,
    ) -> u32 {
        let is_meant =
            |it: &Incident| incident::is_anonymous(it) && incident::state(it) == State::Open;
        let now = self.clock.mono();
        let meant: Vec<IncidentId> = {
            let table = self.store.table();
            let old = table
                .open()
                .filter(|(_, known)| known.local_times.ages(now).open_ms >= older_than_ms);
            old.filter(|(_, known)| is_meant(&known.incident)).map(|(id, _)| id).collect()
        };
        let close = |id| {
            self.write(id, |incident| {
                let (agent, reason) = (agent.to_owned(), cut(reason, DETAIL_MAX).to_owned());
                let closed = EntryKind::Closed { agent, reason, taps: incident::taps(incident) };
                // A token may have come meanwhile.
                is_meant(incident)
                    .then(|| vec![closed])
                    .ok_or_else(|| Code::IncidentRaisedAgain.into())
            })
        };
        let results = stream::iter(meant).map(close).buffer_unordered(CLOSE_CONCURRENCY);
        results.fold(0, async |closed, result| closed + u32::from(result.is_ok())).await
    }

    /// Closes an incident if the agent has seen all of its taps.
    pub(crate) async fn close(
        &self,
        id: IncidentId,
        agent: &str,
        taps: u32,
        reason: &str,
    ) -> Result<api::Incident, Refusal> {
        let agent = agent.to_owned();
        let reason = cut(reason, DETAIL_MAX).to_owned();
        let is_blind = self.seeded_bugs.has(domain::seeded_bugs::SeededBug::SosCloseIgnoresTaps);
        let decide = |incident: &Incident| {
            let known = incident::taps(incident);
            if taps < known && !is_blind {
                return Err(Code::IncidentRaisedAgain.into());
            }
            if taps > known {
                let detail = "this node does not know all taps yet; nothing was changed";
                return Err(Refusal::new(Code::Retry, detail));
            }
            let taps = if is_blind { known } else { taps };
            Ok(vec![EntryKind::Closed { agent, reason, taps }])
        };
        self.record_decision(id, decide).await
    }
}
