//! The summaries of all incidents in memory, with what this node has seen by its own clock. An
//! incident takes about 1 KB.

use domain::sos::incident::escalation::{Ages, open_for_ms};
use domain::sos::incident::{self, State};
use proto::quota::Holder;
use proto::record::people::party::Party;
use proto::record::sos::incident::{Entry, EntryKind, Incident, PHONE};
use proto::slot::frozen_hash;
use proto::{IncidentId, MonoMs};
use std::collections::{BTreeMap, BTreeSet};

/// One hash for each last byte of incident ids. Nodes compare them.
pub(crate) const BUCKETS: usize = 256;

/// The times of an incident on this node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalTimes {
    /// When it was not closed any more.
    open_at: MonoMs,
    /// How long it was open before, in milliseconds: on other nodes, or until this one restarted.
    open_before_ms: u64,
    /// When it was verified.
    verified_at: Option<MonoMs>,
    /// When its phone was last heard.
    last_contact_at: MonoMs,
    /// See [`Ages::car_lookup_ms`].
    car_lookup_at: MonoMs,
    /// True if its phone has sent a tap of this round to this node.
    pub accepted: bool,
}

impl LocalTimes {
    /// Returns how long the state has lasted.
    pub(crate) fn ages(&self, now: MonoMs) -> Ages {
        Ages {
            open_ms: now.since(self.open_at).saturating_add(self.open_before_ms),
            verified_ms: self.verified_at.map(|at| now.since(at)),
            silent_ms: now.since(self.last_contact_at),
            car_lookup_ms: now.since(self.car_lookup_at),
        }
    }
}

/// An incident as this node knows it.
#[derive(Debug, Clone)]
pub(crate) struct StoredIncident {
    pub incident: Incident,
    pub local_times: LocalTimes,
    /// Whose quota it uses, if it is anonymous and began at this node. It is never stored or sent.
    holder: Option<Holder>,
}

impl StoredIncident {
    /// Returns an incident that begins now on this node, as after a restart.
    fn new(incident: Incident, now: MonoMs) -> Self {
        let verified_at = incident.verified.then_some(now);
        let open_before_ms = open_for_ms(&incident);
        let local_times = LocalTimes {
            open_at: now,
            open_before_ms,
            verified_at,
            last_contact_at: now,
            car_lookup_at: now,
            accepted: false,
        };
        Self { incident, local_times, holder: None }
    }

    /// Continues from the last reminder or update, if another node has sent it later.
    fn catch_up(&mut self, now: MonoMs) {
        let ahead_ms =
            open_for_ms(&self.incident).saturating_sub(self.local_times.ages(now).open_ms);
        self.local_times.open_before_ms = self.local_times.open_before_ms.saturating_add(ahead_ms);
    }

    pub(crate) fn is_open(&self) -> bool {
        incident::state(&self.incident) != State::Closed
    }
}

/// All incidents.
#[derive(Debug)]
pub(crate) struct Table {
    incidents: BTreeMap<IncidentId, StoredIncident>,
    /// Those that are not closed. The table has the closed ones of two years, but support and
    /// `deliver` look at the others several times a second.
    open: BTreeSet<IncidentId>,
    hashes: [u64; BUCKETS],
}

/// Returns an incident's contribution to the hash of its bucket.
fn incident_hash(id: IncidentId, hash: u64) -> u64 {
    frozen_hash(&[&id.to_raw().to_be_bytes()[..], &hash.to_be_bytes()].concat())
}

fn bucket(id: IncidentId) -> usize {
    usize::from(id.to_raw().to_le_bytes()[0])
}

impl Table {
    /// Makes the table of the stored summaries.
    pub(crate) fn new(stored: Vec<(IncidentId, Incident)>, now: MonoMs) -> Self {
        let mut hashes = [0; BUCKETS];
        for (id, incident) in &stored {
            hashes[bucket(*id)] ^= incident_hash(*id, incident.hash);
        }
        let known =
            stored.into_iter().map(|(id, incident)| (id, StoredIncident::new(incident, now)));
        let incidents: BTreeMap<IncidentId, StoredIncident> = known.collect();
        let open = incidents.iter().filter(|(_, known)| known.is_open()).map(|(id, _)| *id);
        Self { open: open.collect(), incidents, hashes }
    }

    pub(crate) fn get(&self, id: IncidentId) -> Option<&StoredIncident> {
        self.incidents.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (IncidentId, &StoredIncident)> {
        self.incidents.iter().map(|(id, known)| (*id, known))
    }

    /// Returns the incidents that are not closed.
    pub(crate) fn open(&self) -> impl Iterator<Item = (IncidentId, &StoredIncident)> {
        self.open.iter().filter_map(move |id| Some((*id, self.incidents.get(id)?)))
    }

    pub(crate) const fn hashes(&self) -> &[u64; BUCKETS] {
        &self.hashes
    }

    /// Returns at most `max` incidents that another node may lack, or have with other entries. They
    /// are sorted by bucket. Once the other node has a bucket, the next ones get their turn. So no
    /// bucket may have more than `max`.
    pub(crate) fn differing(&self, hashes: &[u64], max: usize) -> Vec<(IncidentId, u64)> {
        let differs: Vec<bool> = (0..BUCKETS)
            .map(|bucket| hashes.get(bucket).is_none_or(|hash| *hash != self.hashes[bucket]))
            .collect();
        if !differs.contains(&true) {
            return Vec::new(); // most comparisons end here, whatever the number of incidents
        }
        let all = self.iter().filter(|(id, _)| differs[bucket(*id)]);
        let mut all: Vec<_> = all.map(|(id, known)| (id, known.incident.hash)).collect();
        all.sort_by_key(|(id, _)| bucket(*id));
        all.truncate(max);
        all
    }

    /// Adds an entry. Returns false if it is known. `from_phone` is true if the phone has sent it
    /// to this node.
    pub(crate) fn add(&mut self, entry: &Entry, from_phone: bool, now: MonoMs) -> bool {
        let id = entry.key.incident;
        let is_new = !self.incidents.contains_key(&id);
        let known = self
            .incidents
            .entry(id)
            .or_insert_with(|| StoredIncident::new(Incident::default(), now));
        let before = if is_new { 0 } else { incident_hash(id, known.incident.hash) };
        let was_open = known.is_open();
        if !incident::add(&mut known.incident, entry) {
            return false;
        }
        self.hashes[bucket(id)] ^= before ^ incident_hash(id, known.incident.hash);
        if !was_open && known.is_open() {
            known.local_times = StoredIncident::new(Incident::default(), now).local_times;
        }
        if known.is_open() {
            self.open.insert(id)
        } else {
            self.open.remove(&id)
        };
        if !matches!(entry.kind, EntryKind::Position(_)) {
            known.catch_up(now);
        }
        if known.incident.verified {
            known.local_times.verified_at.get_or_insert(now);
        }
        if entry.key.source == PHONE {
            known.local_times.last_contact_at = now;
        }
        if matches!(entry.kind, EntryKind::Car(_)) {
            known.local_times.car_lookup_at = now;
        }
        known.local_times.accepted |= from_phone && matches!(entry.kind, EntryKind::Raised(_));
        true
    }

    /// Records that this node begins to locate the car of an incident.
    pub(crate) fn record_car_lookup(&mut self, id: IncidentId, now: MonoMs) {
        if let Some(known) = self.incidents.get_mut(&id) {
            known.local_times.car_lookup_at = now;
        }
    }

    /// Replaces a summary by the outline of the same incident. Its hash stays.
    pub(crate) fn replace_with_outline(&mut self, id: IncidentId, outline: Incident) {
        if let Some(known) = self.incidents.get_mut(&id) {
            known.incident = outline;
        }
    }

    pub(crate) fn remove(&mut self, id: IncidentId) {
        if let Some(known) = self.incidents.remove(&id) {
            self.open.remove(&id);
            self.hashes[bucket(id)] ^= incident_hash(id, known.incident.hash);
        }
    }

    /// Returns the caller of each open incident that has a proven one.
    pub(crate) fn open_callers(&self) -> impl Iterator<Item = Party> {
        self.open().filter_map(|(_, known)| known.incident.party)
    }

    /// Returns how many open incidents are anonymous.
    pub(crate) fn count_anonymous(&self) -> usize {
        self.open().filter(|(_, known)| incident::is_anonymous(&known.incident)).count()
    }

    /// Records who has begun an incident at this node.
    pub(crate) fn charge_quota(&mut self, id: IncidentId, holder: Holder) {
        if let Some(known) = self.incidents.get_mut(&id) {
            known.holder = Some(holder);
        }
    }

    /// Returns the holder of each open anonymous incident that began at this node since its start.
    pub(crate) fn anonymous_holders(&self) -> impl Iterator<Item = Holder> {
        let anonymous = self.open().filter(|(_, known)| incident::is_anonymous(&known.incident));
        anonymous.filter_map(|(_, known)| known.holder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::sos::incident::escalation::{Recipients, due};
    use proto::record::sos::incident::{
        Action, Delivery, DeliveryOutcome, DeliverySequence, EntryKey,
    };
    use proto::{NodeId, WallMs};

    fn entry(incident: u128, source: u64, n: u32, kind: EntryKind) -> Entry {
        let key = EntryKey { incident: IncidentId::from_raw(incident), source, n };
        Entry { key, at: WallMs(1), kind }
    }

    #[test]
    fn equal_sets_have_equal_hashes_and_others_name_what_differs() {
        let tap = || EntryKind::Raised(Box::default());
        let all =
            [entry(1, PHONE, 0, tap()), entry(1, PHONE, 1, EntryKind::Safe), entry(2, 7, 0, tap())];
        let table = |entries: &[Entry]| {
            let mut table = Table::new(Vec::new(), MonoMs(0));
            entries.iter().for_each(|entry| assert!(table.add(entry, true, MonoMs(5))));
            table
        };
        let one = table(&all);
        let mut turned = all.clone();
        turned.reverse();
        assert_eq!(one.hashes(), table(&turned).hashes());
        assert_eq!(one.differing(one.hashes(), 9), []);
        let less = table(&all[1..]);
        let differing = one.differing(less.hashes(), 9);
        assert_eq!(differing.len(), 1);
        assert_eq!(differing[0].0, IncidentId::from_raw(1));
        assert_eq!(one.differing(&[], 1).len(), 1);
        // The hashes of a restarted node come from its summaries.
        let stored = one.iter().map(|(id, known)| (id, known.incident.clone())).collect();
        assert_eq!(Table::new(stored, MonoMs(0)).hashes(), one.hashes());
    }

    #[test]
    fn a_new_node_gets_all_incidents_although_a_response_names_only_some() {
        let tap = |incident| entry(incident, PHONE, 0, EntryKind::Raised(Box::default()));
        let mut full = Table::new(Vec::new(), MonoMs(0));
        for incident in 0..1_000 {
            full.add(&tap(incident), true, MonoMs(0));
        }
        let mut new = Table::new(Vec::new(), MonoMs(0));
        for _ in 0..1_000 {
            for (id, _) in full.differing(new.hashes(), 10) {
                new.add(&tap(id.to_raw()), false, MonoMs(0));
            }
        }
        assert_eq!(new.iter().count(), 1_000);
        assert_eq!(new.hashes(), full.hashes());
    }

    #[test]
    fn a_tap_after_the_closing_begins_anew() {
        let mut table = Table::new(Vec::new(), MonoMs(0));
        let id = IncidentId::from_raw(1);
        let tap = |n| entry(1, PHONE, n, EntryKind::Raised(Box::default()));
        let closed = EntryKind::Closed { agent: String::new(), reason: String::new(), taps: 1 };
        assert!(table.add(&tap(0), true, MonoMs(10)) && !table.add(&tap(0), true, MonoMs(11)));
        assert!(table.add(
            &entry(1, 7, 0, EntryKind::Identified { party: None }),
            false,
            MonoMs(20)
        ));
        assert_eq!(table.count_anonymous(), 0);
        let ages = |table: &Table| table.get(id).unwrap().local_times.ages(MonoMs(100));
        assert_eq!((ages(&table).open_ms, ages(&table).verified_ms), (90, Some(80)));
        assert!(table.add(&entry(1, 7, 1, closed), false, MonoMs(30)));
        assert!(!table.get(id).unwrap().is_open());
        assert!(table.add(&tap(1), false, MonoMs(60)));
        assert_eq!((ages(&table).open_ms, ages(&table).verified_ms), (40, Some(40)));
        assert!(!table.get(id).unwrap().local_times.accepted, "another node has accepted this tap");
    }

    #[test]
    fn the_open_incidents_are_known_without_a_look_at_the_closed_ones() {
        let tap = |incident, n| entry(incident, PHONE, n, EntryKind::Raised(Box::default()));
        let closed = EntryKind::Closed { agent: String::new(), reason: String::new(), taps: 1 };
        let open = |table: &Table| table.open().map(|(id, _)| id.to_raw()).collect::<Vec<_>>();
        let mut table = Table::new(Vec::new(), MonoMs(0));
        for incident in 1..=3 {
            assert!(table.add(&tap(incident, 0), true, MonoMs(0)));
        }
        assert!(table.add(&entry(2, 7, 0, closed), false, MonoMs(0)));
        assert_eq!(open(&table), [1, 3]);
        let stored = table.iter().map(|(id, known)| (id, known.incident.clone())).collect();
        assert_eq!(open(&Table::new(stored, MonoMs(0))), [1, 3], "after a restart");
        assert!(table.add(&tap(2, 1), false, MonoMs(0)));
        assert_eq!(open(&table), [1, 2, 3], "a tap after the closing");
        table.remove(IncidentId::from_raw(3));
        assert_eq!((open(&table), table.count_anonymous()), (vec![1, 2], 2));
    }

    #[test]
    fn support_gets_the_next_reminder_a_minute_after_a_restart_of_all_nodes() {
        let recipients =
            Recipients { tiers: vec![vec!["night".to_owned()]], ..Recipients::default() };
        let reminder = |table: &Table, now| {
            let known = table.get(IncidentId::from_raw(1)).unwrap();
            let all = due(&known.incident, &recipients, known.local_times.ages(MonoMs(now)));
            all.into_iter().find(|due| due.action == Action::InformSupport).map(|due| due.turn)
        };
        let sent = |turn| {
            let action = Action::InformSupport;
            let recipient = "night".to_owned();
            let outcome = DeliveryOutcome::Sent;
            let detail = String::new();
            let node = NodeId(1);
            EntryKind::Delivery(Delivery { node, action, recipient, turn, outcome, detail })
        };
        let half_an_hour = 1_800_000;
        let tap = entry(1, PHONE, 0, EntryKind::Raised(Box::default()));
        let mut table = Table::new(Vec::new(), MonoMs(0));
        assert!(table.add(&tap, true, MonoMs(0)));
        let last = reminder(&table, half_an_hour).unwrap();
        let last = entry(1, 7, 0, sent(last));
        assert!(table.add(&last, false, MonoMs(half_an_hour)));
        assert_eq!(reminder(&table, half_an_hour), None);

        let stored = table.iter().map(|(id, known)| (id, known.incident.clone())).collect();
        let restarted = Table::new(stored, MonoMs(0));
        // This node had lost its disk, and gets the entries from another one.
        let mut empty = Table::new(Vec::new(), MonoMs(0));
        assert!(empty.add(&tap, false, MonoMs(0)) && empty.add(&last, false, MonoMs(0)));
        for table in [restarted, empty] {
            assert_eq!(reminder(&table, 59_999), None);
            assert_eq!(reminder(&table, 60_000), Some(DeliverySequence { round: 0, number: 34 }));
        }
    }
}
