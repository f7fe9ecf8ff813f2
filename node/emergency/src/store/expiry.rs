//! Deletes the details of incidents that were closed long ago, and hands on their outlines. The
//! core has the rules.

use super::{
    EVENT_PREFIX, IncidentStore, OnSynced, POSITION_PREFIX, ROWS_PER_PAGE, Write, entry, row,
    summary_key, unreadable,
};
use domain::sos::incident::retention;
use ledger::Batch;
use ledger::replicated::JournalFailed;
use proto::code::{Code, Refusal};
use proto::record::sos::incident::{Entry, EntryKey, Incident, RangeSet};
use proto::{IncidentId, WallMs, codec};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

impl IncidentStore {
    /// Deletes all details of incidents that were closed `keep_ms` ago, and later the rest. Deletes
    /// nothing while the time is in doubt.
    pub(crate) async fn archive_expired(&self, keep_ms: u64) -> Result<(), Refusal> {
        if self.clock.doubt().is_some() {
            return Ok(());
        }
        let now = self.clock.wall();
        let is_due = |incident: &Incident| {
            retention::is_past_retention(incident, now, keep_ms) && !retention::is_outline(incident)
                || retention::is_forgotten(incident, now)
        };
        let due: Vec<IncidentId> = {
            let table = self.table();
            let due = table.iter().filter(|(_, known)| is_due(&known.incident));
            due.map(|(id, _)| id).collect()
        };
        for id in due {
            self.expire(id, now, keep_ms).await?;
        }
        Ok(())
    }

    /// Deletes the rows of an incident, then its summary or the details in it. If the node stops
    /// before the end, it begins again at its next start.
    async fn expire(&self, id: IncidentId, now: WallMs, keep_ms: u64) -> Result<(), Refusal> {
        let Some(incident) = self.summary(id) else { return Ok(()) };
        let is_forgotten = retention::is_forgotten(&incident, now);
        self.flush().await?;
        for kind in [POSITION_PREFIX, EVENT_PREFIX] {
            self.delete_rows(id, kind, &incident.known, is_forgotten).await?;
        }
        let place = self.reserve_queue_slot().await?;
        let mut table = self.table();
        // A tap may have opened it again. Other new entries leave next time.
        let is_same = |current: &&Incident| {
            current.known == incident.known && retention::is_past_retention(current, now, keep_ms)
        };
        let current = table.get(id).map(|known| &known.incident);
        let Some(current) = current.filter(is_same) else { return Ok(()) };
        let mut batch = Batch::default();
        if is_forgotten {
            batch.delete(summary_key(id));
            table.remove(id);
        } else {
            let outline = retention::outline(current);
            batch.put(summary_key(id), codec::encode(&outline));
            table.replace_with_outline(id, outline);
        }
        place.send(Write { batch, on_synced: Box::new(|_| {}) });
        Ok(())
    }

    /// Deletes the rows of one kind, or their details if the incident is not `forgotten`. What came
    /// after the numbers in `known` stays. What this build cannot read has no number there, and
    /// leaves.
    async fn delete_rows(
        &self,
        id: IncidentId,
        kind: u8,
        known: &BTreeMap<u64, RangeSet>,
        forgotten: bool,
    ) -> Result<(), Refusal> {
        let prefix = [&[kind][..], &id.to_raw().to_be_bytes()].concat();
        let mut after = Vec::new();
        loop {
            let rows = self
                .journal
                .scan(prefix.clone(), after, ROWS_PER_PAGE)
                .await
                .map_err(unreadable)?;
            let Some((last, _)) = rows.last() else { return Ok(()) };
            after = last.clone();
            let mut batch = Batch::default();
            for pair in rows {
                let entry = entry(&pair);
                let is_new = |Entry { key, .. }: &Entry| {
                    known.get(&key.source).is_none_or(|numbers| !numbers.contains(key.n))
                };
                if entry.as_ref().is_some_and(is_new) {
                    continue;
                }
                let rest = entry.filter(|_| !forgotten);
                match rest.as_ref().and_then(retention::without_details) {
                    Some(rest) => {
                        let (key, value) = row(&rest);
                        batch.put(key, value);
                    }
                    None => batch.delete(pair.0),
                }
            }
            self.journal.write_through(batch).await.map_err(unreadable)?;
        }
    }

    /// Waits until the disk has all rows of the summaries in memory.
    pub(super) async fn flush(&self) -> Result<(), Refusal> {
        let (told, written) = oneshot::channel();
        let on_synced: OnSynced = Box::new(move |_| {
            let _ = told.send(()); // the service has ended
        });
        self.reserve_queue_slot().await?.send(Write { batch: Batch::default(), on_synced });
        written.await.map_err(|_| unreadable(JournalFailed))
    }

    fn summary(&self, id: IncidentId) -> Option<Incident> {
        self.table().get(id).map(|known| known.incident.clone())
    }

    /// Returns true if the details of an incident were deleted.
    pub(super) fn has_only_outline(&self, id: IncidentId) -> bool {
        self.table().get(id).is_some_and(|known| retention::is_outline(&known.incident))
    }

    /// Returns entries that another node lacks of an incident without details.
    pub(super) async fn missing_outline_entries(
        &self,
        id: IncidentId,
        theirs: &BTreeMap<u64, RangeSet>,
    ) -> Result<Vec<Entry>, Refusal> {
        let rest = self.events(id).await?;
        let mut rest: BTreeMap<EntryKey, Entry> =
            rest.into_iter().map(|entry| (entry.key, entry)).collect();
        let known = self.summary(id).ok_or(Code::IncidentNotFound)?.known;
        let none = RangeSet::default();
        let mut found = Vec::new();
        for (source, ours) in known.into_iter().rev() {
            for (first, last) in ours.without(theirs.get(&source).unwrap_or(&none)) {
                for n in first..=last {
                    if found.len() == ROWS_PER_PAGE {
                        return Ok(found);
                    }
                    let key = EntryKey { incident: id, source, n };
                    found.push(rest.remove(&key).unwrap_or_else(|| retention::deleted(key)));
                }
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{DAY_MS, ignore_sync, sender, start};
    use super::*;
    use ledger::replicated::AgreedClock;
    use ledger::{MemoryDisk, Store as _};
    use proto::Point;
    use proto::record::sos::incident::{EntryKind, Fix, PHONE};
    use std::sync::Arc;

    const KEEP_MS: u64 = 90 * DAY_MS;

    #[tokio::test]
    async fn a_closing_at_a_node_that_starts_a_year_behind_keeps_the_incident() {
        let (id, today) = (IncidentId::from_raw(1), WallMs(400 * DAY_MS));
        let mut store = start(&MemoryDisk::default(), 7, 35);
        store.clock = Arc::new(AgreedClock::new(Arc::clone(&store.clock)));
        let key = EntryKey { incident: id, source: PHONE, n: 0 };
        let tap = Entry { key, at: today, kind: EntryKind::Raised(Box::default()) };
        store.accept(id, vec![tap], sender(None), ignore_sync()).await.unwrap();
        let closed = EntryKind::Closed { agent: "eve".to_owned(), reason: String::new(), taps: 1 };
        store.write(id, |_| Ok(vec![closed]), ignore_sync()).await.unwrap();
        assert_eq!(store.summary(id).unwrap().closed.at, today);
    }

    #[tokio::test]
    async fn deleted_details_do_not_come_back_from_a_node_that_was_away() {
        let id = IncidentId::from_raw(1);
        let fix = Fix { point: Point::from_degrees(1.0, 2.0).unwrap(), accuracy_m: 5, age_ms: 0 };
        let entry = |(n, kind)| Entry {
            key: EntryKey { incident: id, source: PHONE, n },
            at: WallMs(1),
            kind,
        };
        let tap = (0, EntryKind::Raised(Box::default()));
        let positions = (1..6).map(|n| (n, EntryKind::Position(fix)));
        let entries: Vec<Entry> = [tap].into_iter().chain(positions).map(entry).collect();
        let disks = [MemoryDisk::default(), MemoryDisk::default()];
        let here = start(&disks[0], 7, 0);
        let away = start(&disks[1], 8, 0);
        here.accept(id, entries.clone(), sender(None), ignore_sync()).await.unwrap();
        away.accept(id, entries[..3].to_vec(), sender(None), ignore_sync()).await.unwrap();
        // The other node stops before the closing.
        away.stop().await;
        let closed =
            EntryKind::Closed { agent: "eve".to_owned(), reason: "safe".to_owned(), taps: 1 };
        here.write(id, |_| Ok(vec![closed]), ignore_sync()).await.unwrap();
        here.archive_expired(KEEP_MS).await.unwrap();
        assert!(!here.has_only_outline(id), "it was closed today");
        here.stop().await;

        let here = start(&disks[0], 9, 91);
        here.archive_expired(KEEP_MS).await.unwrap();
        assert!(here.has_only_outline(id));
        here.stop().await;
        let rows = disks[0].open().scan(b"", b"", 99).unwrap();
        let kinds: Vec<u8> = rows.iter().map(|(key, _)| key[0]).collect();
        assert_eq!(kinds, b"ees", "a tap, a closing, and the summary");
        assert!(rows.iter().all(|(_, value)| !value.windows(3).any(|part| part == b"eve")));

        let here = start(&disks[0], 10, 92);
        let away = start(&disks[1], 11, 92);
        assert!(away.table().get(id).unwrap().is_open());
        assert_eq!(here.differing(away.table().hashes()).len(), 1);
        let missing = here.missing_entries(id, &away.digest(id).known).await.unwrap();
        assert_eq!(
            away.merge(&missing, ignore_sync()).await.unwrap(),
            4,
            "the closing, 3 positions"
        );
        assert!(!away.table().get(id).unwrap().is_open());
        away.archive_expired(KEEP_MS).await.unwrap();
        assert!(away.has_only_outline(id));
        assert_eq!(here.differing(away.table().hashes()), []);
        assert_eq!(away.missing_entries(id, &here.digest(id).known).await.unwrap(), []);
        here.stop().await;
        away.stop().await;

        let here = start(&disks[0], 12, 731);
        let away = start(&disks[1], 13, 731);
        here.archive_expired(KEEP_MS).await.unwrap();
        assert!(here.table().get(id).is_none());
        assert_eq!(away.differing(here.table().hashes()), [], "forgotten, though still stored");
        here.stop().await;
        assert_eq!(disks[0].open().scan(b"", b"", 99).unwrap(), []);
    }
}
