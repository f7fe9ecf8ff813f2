//! The incidents of this node: all entries on disk, and their summaries in memory too. So a start
//! reads only the summaries, and the number of positions does not slow it down.
//!
//! | row | key | value |
//! |---|---|---|
//! | position of the phone or the car | `p`, key of the entry | time and content |
//! | other entry | `e`, key of the entry | time and content |
//! | summary | `s`, incident | [`Incident`] |
//!
//! `expiry` deletes what was closed long ago. `limits`: how much phones may store.

mod expiry;
mod limits;

pub(crate) use limits::is_full;

use super::table::{StoredIncident, Table};
use super::{EntryOrigin, Sender, SosCaller, is_different_caller};
use domain::seeded_bugs::{SeededBug, SeededBugs};
use domain::sos::incident::{self, retention};
use ledger::replicated::{DiskMonitor, Journal, JournalFailed};
use ledger::{Batch, Pair, Store, StoreError, TaskMonitor};
use parking_lot::{Mutex, MutexGuard};
use proto::IncidentId;
use proto::code::{Code, Refusal};
use proto::codec::{self, CodecError};
use proto::record::sos::incident::{
    CarFix, Entry, EntryKey, EntryKind, Incident, PHONE, RangeSet, UNVERIFIED,
};
use proto::units::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

const POSITION_PREFIX: u8 = b'p';
const EVENT_PREFIX: u8 = b'e';
const SUMMARY_PREFIX: u8 = b's';

/// Writes that wait for the disk: ten for each incident of the load target.
const QUEUE_MAX: usize = 1_024;
/// How long a request waits while the write queue is full.
const ENQUEUE_TIMEOUT: Duration = Duration::from_millis(200);
/// Rows in one read.
const ROWS_PER_PAGE: usize = 1_000;
/// Maximum number of bytes of entries in one response to another node.
const FETCH_BYTES_MAX: usize = 512 << 10;
/// Maximum number of incidents in the response to a comparison.
const DIFFERING_INCIDENTS_MAX: usize = 10_000;

/// A node writes the car's positions and the updates to centres under a second source, from this
/// range. There are thousands of them, which must not use up the room for an agent's decisions.
/// Peers fetch the highest sources first, so they also get those decisions first.
const PERIODIC_SOURCES: Range<u64> = UNVERIFIED + 1..1 << 48;

/// Called with true once entries are on disk, or with false if the disk has failed.
pub(crate) type OnSynced = Box<dyn FnOnce(bool) + Send>;

struct Write {
    batch: Batch,
    on_synced: OnSynced,
}

/// The hash and the entry numbers of an incident, for anti-entropy with another node.
#[derive(Debug, Default)]
pub(crate) struct IncidentDigest {
    pub hash: u64,
    pub known: BTreeMap<u64, RangeSet>,
}

pub(crate) struct IncidentStore {
    table: Mutex<Table>,
    queue: mpsc::Sender<Write>,
    journal: Journal,
    pub(crate) disk_monitor: Arc<DiskMonitor>,
    /// The source of the entries of this node, drawn at each start.
    source: u64,
    clock: Arc<dyn Clock>,
    seeded_bugs: SeededBugs,
}

impl std::fmt::Debug for IncidentStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IncidentStore").field("source", &self.source).finish_non_exhaustive()
    }
}

fn summary_key(id: IncidentId) -> Vec<u8> {
    [&[SUMMARY_PREFIX][..], &id.to_raw().to_be_bytes()].concat()
}

fn entry_key(kind: u8, key: EntryKey) -> Vec<u8> {
    [&[kind][..], &key.to_bytes()].concat()
}

fn row(entry: &Entry) -> Pair {
    let is_position = matches!(entry.kind, EntryKind::Position(_) | EntryKind::Car(_));
    let kind = if is_position { POSITION_PREFIX } else { EVENT_PREFIX };
    (entry_key(kind, entry.key), codec::encode(&(entry.at, &entry.kind)))
}

fn decode(key: EntryKey, value: &[u8]) -> Result<Entry, CodecError> {
    let (at, kind) = codec::decode(value)?;
    Ok(Entry { key, at, kind })
}

/// Reads a row. Damage costs one entry, which other nodes may have. An entry of a newer build stays
/// on disk.
fn entry(row: &Pair) -> Option<Entry> {
    let key = EntryKey::from_bytes(row.0.get(1..)?)?;
    let unread = |error: &CodecError| {
        tracing::warn!(incident = %key.incident, %error, "failed to decode stored emergency incident entry");
    };
    decode(key, &row.1).inspect_err(unread).ok()
}

/// Reads all summaries. One that this build cannot read is made again from the entries, because a
/// newer build may have written it. On disk it stays until the incident changes.
pub(crate) fn load(store: &impl Store) -> Result<Vec<(IncidentId, Incident)>, StoreError> {
    let mut found = Vec::new();
    let mut after = Vec::new();
    let mut incidents = 0;
    let mut skipped = 0;
    loop {
        let rows = store.scan(&[SUMMARY_PREFIX], &after, ROWS_PER_PAGE)?;
        let Some((last, _)) = rows.last() else { break };
        after.clone_from(last);
        for (key, value) in rows {
            let damaged = || StoreError::Corrupt { what: "an incident", key: key.clone() };
            let id = key.get(1..).and_then(|id| id.try_into().ok()).map(u128::from_be_bytes);
            let id = IncidentId::from_raw(id.ok_or_else(damaged)?);
            let incident = match codec::decode(&value) {
                Ok(incident) => incident,
                Err(_) => {
                    incidents += 1;
                    summarize(store, id, &mut skipped)?
                }
            };
            found.push((id, incident));
        }
    }
    if incidents > 0 {
        tracing::warn!(
            incidents_rebuilt = incidents,
            entries_skipped = skipped,
            "rebuilt unreadable emergency incident summaries, skipping unreadable entries; a \
             newer version may have written them"
        );
    }
    Ok(found)
}

/// Makes the summary of an incident from its entries. Counts those that this build cannot read.
fn summarize(
    store: &impl Store,
    id: IncidentId,
    skipped: &mut usize,
) -> Result<Incident, StoreError> {
    let mut incident = Incident::default();
    for kind in [EVENT_PREFIX, POSITION_PREFIX] {
        let prefix = [&[kind][..], &id.to_raw().to_be_bytes()].concat();
        let mut after = Vec::new();
        loop {
            let rows = store.scan(&prefix, &after, ROWS_PER_PAGE)?;
            let Some((last, _)) = rows.last() else { break };
            after.clone_from(last);
            for (key, value) in &rows {
                let key = key.get(1..).and_then(EntryKey::from_bytes);
                match key.and_then(|key| decode(key, value).ok()) {
                    Some(entry) => {
                        incident::add(&mut incident, &entry);
                    }
                    None => *skipped += 1,
                }
            }
        }
    }
    Ok(incident)
}

/// Hands the writes to the disk in the order in which the summaries have changed.
async fn write_in_order(journal: Journal, mut queue: mpsc::Receiver<Write>) {
    while let Some(Write { batch, on_synced }) = queue.recv().await {
        let done = |result: Result<(), JournalFailed>| on_synced(result.is_ok());
        journal.write(batch, Box::new(done)).await;
    }
}

fn unreadable(_: JournalFailed) -> Refusal {
    Refusal::new(Code::Retry, "the disk of this node has failed; use another node")
}

impl IncidentStore {
    /// Starts the store with what is on its disk. Runs its tasks on the caller's runtime.
    pub(crate) fn start(
        journal: Journal,
        stored: Vec<(IncidentId, Incident)>,
        source: u64,
        clock: Arc<dyn Clock>,
        monitor: &TaskMonitor,
        seeded_bugs: SeededBugs,
    ) -> Self {
        let (queue, writes) = mpsc::channel(QUEUE_MAX);
        let writing = write_in_order(journal.clone(), writes);
        tokio::spawn(monitor.must_not_panic("store of emergencies", writing));
        let disk_monitor = Arc::new(DiskMonitor::default());
        tokio::spawn(monitor.must_not_panic("disk monitor for emergencies", {
            let disk_monitor = Arc::clone(&disk_monitor);
            let journal = journal.clone();
            let clock = Arc::clone(&clock);
            async move { disk_monitor.run("incidents", &journal, &*clock).await }
        }));
        let table = Mutex::new(Table::new(stored, clock.mono()));
        let source = source | PERIODIC_SOURCES.end;
        Self { table, queue, journal, disk_monitor, source, clock, seeded_bugs }
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }

    /// Waits for a place in the queue. What follows needs no further wait, so that a caller who
    /// disconnects cannot interrupt it.
    async fn reserve_queue_slot(&self) -> Result<mpsc::Permit<'_, Write>, Refusal> {
        match timeout(ENQUEUE_TIMEOUT, self.queue.reserve()).await {
            Ok(Ok(place)) => Ok(place),
            Ok(Err(_)) => Err(unreadable(JournalFailed)),
            Err(_) => Err(Refusal::new(Code::Overloaded, "the disk of this node is too slow")),
        }
    }

    /// Changes the summaries, and queues the rows of the entries that are new. Returns how many.
    fn commit(
        &self,
        table: &mut Table,
        place: mpsc::Permit<'_, Write>,
        entries: &[Entry],
        from_phone: bool,
        on_synced: OnSynced,
    ) -> usize {
        let now = self.clock.mono();
        let mut batch = Batch::default();
        let mut changed = BTreeSet::new();
        let mut new = 0;
        for entry in entries {
            if table.add(entry, from_phone, now) {
                let (key, value) = row(entry);
                batch.put(key, value);
                changed.insert(entry.key.incident);
                new += 1;
            }
        }
        for id in changed {
            if let Some(known) = table.get(id) {
                batch.put(summary_key(id), codec::encode(&known.incident));
            }
        }
        // Without new rows, the sync still proves that the known ones are on disk.
        if self.seeded_bugs.has(SeededBug::SosAckBeforeSync) {
            on_synced(true);
            place.send(Write { batch, on_synced: Box::new(|_| {}) });
        } else {
            place.send(Write { batch, on_synced });
        }
        new
    }

    /// Adds entries of other nodes. Known ones are ignored. Returns how many are new.
    pub(crate) async fn merge(
        &self,
        entries: &[Entry],
        on_synced: OnSynced,
    ) -> Result<usize, Refusal> {
        let place = self.reserve_queue_slot().await?;
        Ok(self.commit(&mut self.table(), place, entries, false, on_synced))
    }

    /// Refuses a sender who may begin no further incident.
    pub(crate) fn admit(&self, sender: &Sender) -> Result<(), Refusal> {
        limits::admit(&self.table(), sender, self.seeded_bugs).map(drop)
    }

    /// Adds entries that a phone has sent to this node, and drops those without room. Returns the
    /// added entries, with one about the caller if that is new. Refuses a new incident if too many
    /// are open.
    pub(crate) async fn accept(
        &self,
        id: IncidentId,
        mut entries: Vec<Entry>,
        sender: Sender,
        on_synced: OnSynced,
    ) -> Result<Vec<Entry>, Refusal> {
        let place = self.reserve_queue_slot().await?;
        let mut table = self.table();
        let known = table.get(id).map(|known| &known.incident);
        let holder = if limits::opens_incident(known, &entries) {
            limits::admit(&table, &sender, self.seeded_bugs)?
        } else {
            None
        };
        let identified =
            sender.caller.filter(|it| limits::may_identify(&table, known, &entries, *it));
        entries = limits::fit_request(&table, known, entries, identified.is_some());
        let mut own = Vec::new();
        if matches!(sender.caller, Some(SosCaller::LockedOut(_)))
            && known.is_none_or(|it| {
                it.revoked_token_at.is_none() && !is_different_caller(it, sender.caller)
            })
        {
            own.push(EntryKind::TokenRevoked);
        }
        if let Some(caller) = identified {
            own.push(EntryKind::Identified { party: caller.party() });
        }
        if let EntryOrigin::Cluster(caller) = sender.origin
            && known.is_none_or(|incident| incident.records.is_none())
        {
            own.push(EntryKind::Records { taps: 1, caller });
        }
        entries.extend(self.local_entries(id, known, own));
        self.commit(&mut table, place, &entries, true, on_synced);
        if let Some(holder) = holder {
            table.charge_quota(id, holder);
        }
        Ok(entries)
    }

    /// Gives new entries of this node their source, number and time.
    fn local_entries(
        &self,
        id: IncidentId,
        known: Option<&Incident>,
        kinds: Vec<EntryKind>,
    ) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        for kind in kinds {
            let source = self.source_of(&kind);
            let stored = known.and_then(|incident| incident.known.get(&source)?.last());
            let added = entries.iter().rfind(|it| it.key.source == source).map(|it| it.key.n);
            let n = added.or(stored).map_or(0, |last| last + 1);
            let key = EntryKey { incident: id, source, n };
            entries.push(Entry { key, at: self.clock.wall(), kind });
        }
        entries
    }

    fn source_of(&self, kind: &EntryKind) -> u64 {
        let is_periodic = matches!(kind, EntryKind::Car(_))
            || matches!(kind, EntryKind::Delivery(delivery) if delivery.is_update());
        if is_periodic {
            (self.source % PERIODIC_SOURCES.end).max(PERIODIC_SOURCES.start)
        } else {
            self.source
        }
    }

    /// Adds entries of this node to an incident. `decide` gets its summary and returns them, or
    /// refuses.
    pub(crate) async fn write(
        &self,
        id: IncidentId,
        decide: impl FnOnce(&Incident) -> Result<Vec<EntryKind>, Refusal>,
        on_synced: OnSynced,
    ) -> Result<Vec<Entry>, Refusal> {
        let place = self.reserve_queue_slot().await?;
        let mut table = self.table();
        let Some(StoredIncident { incident, .. }) = table.get(id) else {
            return Err(Code::IncidentNotFound.into());
        };
        let mut entries = self.local_entries(id, Some(incident), decide(incident)?);
        if entries.iter().any(|entry| entry.key.n >= limits::node_entries_max(entry.key.source)) {
            let detail = "this node has too many entries of the incident; use another node";
            return Err(Refusal::new(Code::RateLimited, detail));
        }
        // Retention counts from the closing. A starting node serves emergencies before it has
        // checked its clock, which may be years behind. It must not date a closing before the
        // incident.
        if let Some(raised_at) = incident.raised_at.filter(|_| self.clock.doubt().is_some()) {
            for entry in entries.iter_mut().filter(|it| matches!(it.kind, EntryKind::Closed { .. }))
            {
                entry.at = entry.at.max(raised_at);
            }
        }
        self.commit(&mut table, place, &entries, false, on_synced);
        Ok(entries)
    }

    /// Returns the hash and the numbers of an incident. Both are empty if it is not known.
    pub(crate) fn digest(&self, id: IncidentId) -> IncidentDigest {
        let table = self.table();
        let Some(StoredIncident { incident, .. }) = table.get(id) else {
            return IncidentDigest::default();
        };
        IncidentDigest { hash: incident.hash, known: incident.known.clone() }
    }

    /// Returns the incidents in which another node differs.
    pub(crate) fn differing(&self, hashes: &[u64]) -> Vec<(IncidentId, u64)> {
        let now = self.clock.wall();
        let table = self.table();
        let mut all = table.differing(hashes, DIFFERING_INCIDENTS_MAX);
        // Each node forgets incidents at its own moment. They must not come back meanwhile.
        let stays = |known: &StoredIncident| !retention::is_forgotten(&known.incident, now);
        all.retain(|(id, _)| table.get(*id).is_none_or(stays));
        all
    }

    /// Returns rows of one kind, from number `first` on.
    async fn rows(&self, kind: u8, first: EntryKey, max: usize) -> Result<Vec<Entry>, Refusal> {
        let prefix = entry_key(kind, first);
        let prefix = prefix[..prefix.len() - size_of::<u32>()].to_vec();
        let before = first.n.checked_sub(1).map(|n| entry_key(kind, EntryKey { n, ..first }));
        let rows = self.journal.scan(prefix, before.unwrap_or_default(), max).await;
        Ok(rows.map_err(unreadable)?.iter().filter_map(entry).collect())
    }

    /// Returns entries that another node lacks, until there are enough for one response.
    pub(crate) async fn missing_entries(
        &self,
        id: IncidentId,
        theirs: &BTreeMap<u64, RangeSet>,
    ) -> Result<Vec<Entry>, Refusal> {
        if self.has_only_outline(id) {
            return self.missing_outline_entries(id, theirs).await;
        }
        let none = RangeSet::default();
        let mut found = Vec::new();
        let mut bytes = 0;
        // The entries of nodes come first. Otherwise a closed incident seems to be open until the
        // last position has arrived.
        for (source, ours) in self.digest(id).known.into_iter().rev() {
            for (first, last) in ours.without(theirs.get(&source).unwrap_or(&none)) {
                for kind in [EVENT_PREFIX, POSITION_PREFIX] {
                    let mut next = Some(first);
                    while let Some(n) = next {
                        let key = EntryKey { incident: id, source, n };
                        let max = ROWS_PER_PAGE.min((last - n) as usize + 1);
                        let rows = self.rows(kind, key, max).await?;
                        let within = |entry: &&Entry| entry.key.n <= last;
                        next = match rows.last().filter(within) {
                            Some(row) if row.key.n < last => Some(row.key.n + 1),
                            Some(_) | None => None,
                        };
                        for entry in rows.into_iter().filter(|entry| entry.key.n <= last) {
                            bytes += row(&entry).1.len() + size_of::<EntryKey>();
                            if bytes > FETCH_BYTES_MAX || found.len() == ROWS_PER_PAGE {
                                return Ok(found);
                            }
                            found.push(entry);
                        }
                    }
                }
            }
        }
        Ok(found)
    }

    /// Returns all entries of an incident but positions, in the order of their keys.
    pub(crate) async fn events(&self, id: IncidentId) -> Result<Vec<Entry>, Refusal> {
        let mut found = Vec::new();
        for source in self.digest(id).known.into_keys() {
            let mut next = EntryKey { incident: id, source, n: 0 };
            loop {
                let rows = self.rows(EVENT_PREFIX, next, ROWS_PER_PAGE).await?;
                let is_last = rows.len() < ROWS_PER_PAGE;
                next.n = rows.last().map_or(u32::MAX, |row| row.key.n.saturating_add(1));
                found.extend(rows);
                if is_last {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Returns at most `max` positions of an incident from a number on, also those of taps, and the
    /// number of the next one.
    pub(crate) async fn trail(
        &self,
        id: IncidentId,
        first: u32,
        max: usize,
    ) -> Result<(Vec<Entry>, Option<u32>), Refusal> {
        let key = EntryKey { incident: id, source: PHONE, n: first };
        let mut points = self.rows(POSITION_PREFIX, key, max + 1).await?;
        let mut events = self.rows(EVENT_PREFIX, key, ROWS_PER_PAGE).await?;
        // Taps behind the last row that was read come with the next page.
        if let Some(last) =
            events.last().filter(|_| events.len() == ROWS_PER_PAGE).map(|last| last.key.n)
        {
            points.retain(|point| point.key.n <= last);
        }
        events.retain(
            |entry| matches!(&entry.kind, EntryKind::Raised(raised) if raised.fix.is_some()),
        );
        points.extend(events);
        points.sort_unstable_by_key(|entry| entry.key.n);
        let next = points.get(max).map(|entry| entry.key.n);
        points.truncate(max);
        Ok((points, next))
    }

    /// Returns the last 1,000 positions of an incident's car, the oldest first.
    pub(crate) async fn car_trail(&self, id: IncidentId) -> Result<Vec<CarFix>, Refusal> {
        let mut fixes = BTreeSet::new();
        for (&source, numbers) in self.digest(id).known.range(PERIODIC_SOURCES) {
            let last_page = (0..=numbers.last().unwrap_or(0)).rev().take(ROWS_PER_PAGE);
            let first = EntryKey { incident: id, source, n: last_page.last().unwrap_or(0) };
            for entry in self.rows(POSITION_PREFIX, first, ROWS_PER_PAGE).await? {
                if let EntryKind::Car(fix) = entry.kind {
                    fixes.insert(fix);
                }
            }
        }
        let excess = fixes.len().saturating_sub(ROWS_PER_PAGE);
        Ok(fixes.into_iter().skip(excess).collect())
    }

    /// Returns at most `max` rows after a key, for a backup.
    pub(crate) async fn rows_after(
        &self,
        after: Vec<u8>,
        max: usize,
    ) -> Result<Vec<Pair>, JournalFailed> {
        // A short page ends the backup, so the probe's row must not take a place in it.
        let rows = self.journal.scan(Vec::new(), after, max.saturating_add(1)).await?;
        Ok(rows.into_iter().filter(|(key, _)| key != DiskMonitor::PROBE_KEY).take(max).collect())
    }

    /// Returns once the disk has failed.
    pub(crate) async fn failed(&self) {
        self.journal.failed().await;
    }

    /// Writes what is queued, and closes the store.
    pub(crate) async fn stop(&self) {
        let (told, written) = oneshot::channel();
        let on_synced: OnSynced = Box::new(move |_| {
            let _ = told.send(()); // `stop` was dropped
        });
        if self.queue.send(Write { batch: Batch::default(), on_synced }).await.is_ok() {
            let _ = written.await; // the disk has failed, so there is nothing to wait for
        }
        self.journal.stop().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use ledger::MemoryDisk;
    use proto::WallMs;
    use proto::quota::Holder;

    pub(super) const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

    /// Starts the store of a node on some day.
    pub(super) fn start(disk: &MemoryDisk, source: u64, day: u64) -> IncidentStore {
        let store = disk.open();
        let stored = load(&store).unwrap();
        let journal =
            Journal::on_task(store, Duration::ZERO, ledger::replicated::SeededBugs::default());
        let clock = Arc::new(SystemClock::starting_at(WallMs(day * DAY_MS)));
        let monitor = TaskMonitor::default();
        IncidentStore::start(journal, stored, source, clock, &monitor, SeededBugs::default())
    }

    /// Returns a phone on this machine.
    pub(super) fn sender(caller: Option<SosCaller>) -> Sender {
        Sender {
            caller,
            origin: EntryOrigin::Request { address: Holder::stranger(b"localhost"), token: None },
        }
    }

    pub(super) fn ignore_sync() -> OnSynced {
        Box::new(|_| {})
    }

    #[tokio::test]
    async fn a_long_car_trail_neither_blocks_the_closing_nor_delays_its_replication() {
        let id = IncidentId::from_raw(1);
        let key = EntryKey { incident: id, source: PHONE, n: 0 };
        let tap = Entry { key, at: WallMs(1), kind: EntryKind::Raised(Box::default()) };
        let store = start(&MemoryDisk::default(), 7, 0);
        store.accept(id, vec![tap], sender(None), ignore_sync()).await.unwrap();
        let fix = |at: u32| CarFix {
            taps: 1,
            measured_at: WallMs(at.into()),
            driver: proto::DriverId::from_raw(1),
            point: proto::Point::from_e7(1, 1).unwrap(),
            accuracy_m: 0,
            on_trip: true,
        };
        let trail = (0..12_000).map(fix).map(EntryKind::Car).collect();
        store.write(id, |_| Ok(trail), ignore_sync()).await.unwrap();
        let closed = EntryKind::Closed { agent: String::new(), reason: String::new(), taps: 1 };
        store.write(id, |_| Ok(vec![closed.clone()]), ignore_sync()).await.unwrap();
        store.flush().await.unwrap();

        assert_eq!(store.missing_entries(id, &BTreeMap::new()).await.unwrap()[0].kind, closed);
        assert!(store.car_trail(id).await.unwrap().into_iter().eq((11_000..12_000).map(fix)));
        store.archive_expired(0).await.unwrap();
        assert_eq!(store.car_trail(id).await.unwrap(), []);
        assert_eq!(store.table().get(id).unwrap().incident.car, None);
    }

    /// An operator has gone back to this build, after a newer one has written about an emergency.
    #[tokio::test]
    async fn an_incident_of_a_newer_build_is_open_and_its_unknown_entries_stay_on_disk() {
        let id = IncidentId::from_raw(1);
        let key = |n| EntryKey { incident: id, source: PHONE, n };
        let entry = |n, kind| Entry { key: key(n), at: WallMs(1), kind };
        let known = [entry(0, EntryKind::Raised(Box::default())), entry(1, EntryKind::Safe)];
        let disk = MemoryDisk::default();
        let here = start(&disk, 7, 0);
        here.accept(id, known.to_vec(), sender(None), ignore_sync()).await.unwrap();
        here.stop().await;

        let mut store = disk.open();
        let mut summary = store.get(&summary_key(id)).unwrap().unwrap();
        summary.push(0); // a further field
        let unknown = vec![codec::VERSION, 0, 200]; // the time 0, and the kind 200
        let mut batch = Batch::default();
        batch.put(summary_key(id), summary.clone());
        batch.put(entry_key(EVENT_PREFIX, key(2)), unknown.clone());
        store.write(batch).unwrap();
        store.sync().unwrap();

        let here = start(&disk, 8, 0);
        assert!(here.table().get(id).unwrap().is_open());
        // The phone sends the other entry again.
        assert_eq!(here.digest(id).known[&PHONE], (0..2).collect::<RangeSet>());
        assert_eq!(here.events(id).await.unwrap(), known);
        here.stop().await;
        let store = disk.open();
        assert_eq!(store.get(&summary_key(id)).unwrap(), Some(summary));
        assert_eq!(store.get(&entry_key(EVENT_PREFIX, key(2))).unwrap(), Some(unknown));
    }
}
