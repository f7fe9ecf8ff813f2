//! One replica's state: the state machine, and a copy of all its values as bytes. With the copy, a
//! snapshot is written in the background, and one number compares two replicas.
//!
//! A ride changes its booking, trip and driver many times within seconds. So the copy is not
//! updated for each command, but when it is needed (write-back). What it contains then does not
//! depend on when that was, so replicas need not do it at the same moments. The machine then gets
//! the copy too, and can drop the records that it rarely needs.

pub(crate) mod archive;
mod change_feed;
pub(super) mod segment_files;
pub(super) mod snapshot;
pub(super) mod snapshot_files;
pub(super) mod sweep;
pub(super) mod timeline;
pub(super) mod values;
pub(super) mod watermark;

use super::settings::Retention;
use crate::contract::{Committed, Cursor, LoggedEvent};
use crate::packed_map::PackedMap;
use crate::replicated::state::snapshot::{SnapshotError, StateSnapshot};
use crate::replicated::state::sweep::Sweep;
use crate::replicated::state::values::{
    EventPosition, Segment, SegmentId, SnapshotItem, Track, digest,
};
use crate::replicated::state::watermark::OffloadOp;
use crate::store::scan_back_to;
use change_feed::ChangeFeed;
use proto::WallMs;
use proto::machine::{Applied, Class, Level, RecentChanges, StateMachine};
use proto::time::LogTime;
use proto::units::Correction;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

/// Maximum number of changes that wait for a write-back. It then takes about 10 ms, in which the
/// thread for consensus does nothing else.
const PENDING_CHANGES_MAX: usize = 8_192;

/// No group appends so many entries in a second. A recovery sets the offset of event positions to
/// the Unix time in seconds times this. So no position is used twice, however many entries were
/// lost.
const ENTRIES_PER_S_MAX: u64 = 1 << 20;

pub(crate) struct State {
    machine: Box<dyn StateMachine>,
    /// Its values and their digest lack the changes in `changed`.
    snapshot: StateSnapshot,
    /// The keys whose values have changed since the last write-back. Some are repeated.
    changed: Vec<Vec<u8>>,
    retention: Retention,
    differs: bool,
    feed: ChangeFeed,
}

/// The result of a command, and what the subscribers of its node need.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Executed {
    pub(crate) committed: Committed,
    pub(crate) wakes: Vec<Vec<u8>>,
    pub(crate) has_events: bool,
}

/// What a key leads to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    Value(Vec<u8>),
    /// An archived record, as it is stored; see [`State::open`].
    Record(Vec<u8>),
    /// The segment on disk that has the record.
    InSegment(SegmentId),
}

/// Where the events after a cursor are.
pub(crate) enum EventsLocation {
    /// In memory.
    Here(Vec<LoggedEvent>),
    /// In a segment. The bytes are there if the segment may not be on disk yet.
    Sealed(SegmentId, Segment, Option<Vec<u8>>),
}

impl State {
    pub(crate) fn new(machine: Box<dyn StateMachine>, retention: Retention) -> Self {
        Self {
            machine,
            snapshot: StateSnapshot::default(),
            changed: Vec::new(),
            retention,
            differs: false,
            feed: ChangeFeed::default(),
        }
    }

    /// Applies a command that this node has proposed. Equal commands at equal indexes give equal
    /// states on every replica.
    pub(crate) fn apply(&mut self, index: u64, stamped: &StampedCommand) -> Executed {
        self.execute(index, stamped, true)
    }

    /// Applies a command whose outcome no proposer waits for.
    pub(crate) fn replay(&mut self, index: u64, stamped: &StampedCommand) {
        self.execute(index, stamped, false);
    }

    fn execute(&mut self, index: u64, stamped: &StampedCommand, wants_outcome: bool) -> Executed {
        // The digest serves as jitter, so that not all groups write back at the same moment.
        let jitter =
            usize::from(self.snapshot.progress.digest.to_le_bytes()[0]) * PENDING_CHANGES_MAX / 512;
        if self.changed.len() + jitter >= PENDING_CHANGES_MAX {
            self.write_back();
        }
        let StateSnapshot { events, archive, progress, .. } = &mut self.snapshot;
        let (at, correction) = progress.timeline.advance(progress.at, stamped);
        if let Some(correction) = correction {
            self.changed.extend(self.machine.correct(correction));
        }
        let level = stamped.level.max(progress.level);
        if progress.swept.created_at == WallMs(0) {
            (progress.swept.created_at, progress.swept.at) = (at, stamped.at);
        }
        if stamped.system_op == Some(SystemOp::Recovery) {
            let by_clock = (at.0 / 1_000).saturating_mul(ENTRIES_PER_S_MAX);
            progress.offset = by_clock.max(progress.offset.saturating_add(ENTRIES_PER_S_MAX));
        }
        let position = index.saturating_add(progress.offset);
        let time = LogTime { position, at, trusted: progress.timeline.trusted.min(at) };
        let applied = match &stamped.system_op {
            Some(SystemOp::Sweep(Sweep { keep, .. })) => {
                let trusted =
                    progress.swept.advance_trusted_time(stamped.at, *keep, self.retention);
                let rides_from = progress.swept.limit(Class::Ride);
                self.machine.sweep(LogTime { trusted, ..time }, level, rides_from)
            }
            Some(SystemOp::Offload(op)) => {
                archive.apply(op);
                Applied::default()
            }
            Some(SystemOp::Recovery) if stamped.command.is_empty() => Applied::default(),
            Some(SystemOp::Recovery) | None => {
                self.machine.execute(time, level, &stamped.command, wants_outcome)
            }
        };
        self.changed.extend(applied.changed);
        if correction.is_some() {
            self.feed.restart_at(position);
        }
        self.feed.append(position, applied.topics);
        let has_events = !applied.events.is_empty();
        for (n, event) in (0u32..).zip(applied.events) {
            // The copy frees the encoder's buffer, which is several times as large as most events.
            events.insert_mut((position, n), (at, event.as_slice().to_vec()));
        }
        let upto = (position, u32::MAX);
        // A clock that is behind must not make records old.
        let archived_at = at.max(progress.swept.trusted);
        for (key, value) in applied.archived {
            archive.add_record(self.machine.class(&key), key, value, archived_at);
            archive.seal_if_full(self.retention.segment_bytes, upto, archived_at);
        }
        let is_new_second = at.0 / 1_000 > progress.at.0 / 1_000;
        (progress.index, progress.at, progress.level) = (index, at, level);
        if is_new_second
            && !stamped.is_in_doubt
            && !progress.timeline.has_returned_within(self.retention.ms)
        {
            self.expire(at);
        }
        self.seal_events();
        if let Some(SystemOp::Sweep(Sweep { keep, fingerprint })) = stamped.system_op {
            let StateSnapshot { archive, progress, .. } = &mut self.snapshot;
            progress.swept.sweep(archive, keep, stamped.at, archived_at, upto, self.retention);
            let own = self.snapshot.progress.swept.fingerprint;
            self.differs = own.0 == fingerprint.0 && own != fingerprint;
            self.snapshot.progress.swept.fingerprint = self.current().fingerprint();
        }
        let committed = Committed { index: position, at, outcome: applied.outcome };
        Executed { committed, wakes: applied.wakes, has_events }
    }

    /// Returns the retention class that a record with this key has.
    pub(crate) fn retention_class(&self, key: &[u8]) -> Class {
        self.machine.class(key)
    }

    /// Returns true if a record with this key may have been evicted.
    pub(crate) fn may_be_offloaded(&self, key: &[u8]) -> bool {
        let watermark = self.snapshot.archive.watermark(self.machine.class(key));
        watermark.is_some_and(|watermark| {
            self.machine.key_time(key).is_some_and(|at| watermark.key_times.overlaps(at, at))
        })
    }

    /// Returns true if this replica had another state than its leader at the sweep before the last
    /// one.
    pub(crate) const fn has_diverged(&self) -> bool {
        self.differs
    }

    /// Copies the values that have changed from the state machine.
    fn write_back(&mut self) {
        if !self.changed.is_empty() {
            self.write_back_prefix(&[]);
            self.machine.share_values(Arc::new(self.snapshot.values.clone()));
        }
    }

    /// Updates the copies of the values whose keys begin with `prefix`.
    fn write_back_prefix(&mut self, prefix: &[u8]) {
        let StateSnapshot { values, progress, .. } = &mut self.snapshot;
        let mut keys: Vec<_> = self.changed.extract_if(.., |key| key.starts_with(prefix)).collect();
        keys.sort_unstable();
        keys.dedup();
        for key in keys {
            let new = self.machine.read(&key);
            let old = values.set(&key, new.as_deref());
            let [new, old] = [new, old].map(|value| value.map_or(0, |value| digest(&key, &value)));
            progress.digest = progress.digest.wrapping_sub(old).wrapping_add(new);
        }
    }

    /// Drops events and records of the class "day" that are too old. Only the replicated state
    /// decides that, so replicas agree on it.
    fn expire(&mut self, now: WallMs) {
        let Retention { ms, wanted_ms, wanted_bytes, .. } = self.retention;
        let wanted = self.machine.events_wanted();
        let StateSnapshot { events, archive, progress, .. } = &mut self.snapshot;
        let oldest = WallMs(now.0.saturating_sub(ms));
        let oldest_wanted = if progress.timeline.has_returned_within(wanted_ms) {
            WallMs(0)
        } else {
            WallMs(now.0.saturating_sub(wanted_ms))
        };
        let is_over = |place: EventPosition, at: WallMs| {
            let is_wanted = wanted.is_some_and(|wanted| place > wanted) && at >= oldest_wanted;
            at < oldest && !is_wanted
        };
        archive.expire(Track::Records(Class::Day), now, |segment, _| segment.at < oldest);
        let lost = archive.expire(Track::Events, now, |segment, bytes| {
            let surplus = segment.at < oldest && bytes > wanted_bytes;
            surplus || is_over(segment.upto, segment.at)
        });
        progress.lost_upto = lost.unwrap_or(progress.lost_upto);
        // An event with a date in the future is at least as old as the next one, as in
        // `Archive::expire`.
        while let Some(place) = events.first().map(|(place, _)| *place)
            && let Some(at) = events.values().map(|(at, _)| *at).find(|at| *at <= now)
            && is_over(place, at)
        {
            events.remove_mut(&place);
            progress.lost_upto = place;
        }
    }

    /// Moves surplus events into segments.
    fn seal_events(&mut self) {
        let Retention { events_max, segment_bytes, .. } = self.retention;
        let StateSnapshot { events, archive, .. } = &mut self.snapshot;
        while events.size() > events_max {
            let mut items = Vec::new();
            let mut bytes = 0;
            for (position, (at, event)) in events.iter().take(events_max / 2 + 1) {
                let item = SnapshotItem::event(*position, *at, event);
                bytes += item.size();
                items.push(item);
                if bytes >= segment_bytes {
                    break;
                }
            }
            for item in &items {
                if let SnapshotItem::Event(index, n, ..) = item {
                    events.remove_mut(&(*index, *n));
                }
            }
            archive.seal_events(&items);
        }
    }

    /// Returns a value, or a record that the index does not have yet.
    pub(crate) fn read(&self, key: &[u8]) -> Option<Lookup> {
        let record = || self.snapshot.archive.get(key).map(<[u8]>::to_vec).map(Lookup::Record);
        self.machine.read(key).map(Lookup::Value).or_else(record)
    }

    /// Returns the value of an archived record. `None` if it can no longer be read.
    pub(crate) fn open(&self, key: &[u8], record: Vec<u8>) -> Option<Vec<u8>> {
        self.machine.open(key, record)
    }

    /// Returns the last `max` values, and as many records that the index does not have yet. Their
    /// keys begin with `prefix` and are less than `before`.
    pub(crate) fn scan_back(
        &mut self,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> BTreeMap<Vec<u8>, Lookup> {
        let to = scan_back_to(prefix, before);
        let last = |values: &PackedMap, found: fn(Vec<u8>) -> Lookup| -> Vec<(Vec<u8>, Lookup)> {
            let pairs = values.iter_back(to.as_ref().map(Vec::as_slice));
            let pairs = pairs.take_while(|(key, _)| *key >= prefix).take(max);
            pairs.map(|(key, value)| (key.to_vec(), found(value.to_vec()))).collect()
        };
        // A whole write-back would encode every trip that has moved, for each page that a rider
        // reads.
        self.write_back_prefix(prefix);
        let StateSnapshot { values, archive, .. } = &self.snapshot;
        // Values come last, because they replace a record with the same key.
        let records = archive.records().flat_map(|records| last(records, Lookup::Record));
        records.chain(last(values, Lookup::Value)).collect()
    }

    pub(crate) fn changes(&self, after: u64) -> RecentChanges {
        self.feed.after(after)
    }

    pub(crate) fn check_invariants(&self) {
        self.machine.check_invariants();
    }

    /// Writes back first, so that the visits of a command are not counted long after it.
    pub(crate) fn visits(&mut self) -> u64 {
        self.write_back();
        self.machine.visits()
    }

    pub(crate) fn machine(&self) -> &dyn Any {
        &*self.machine
    }

    pub(crate) fn open_work(&self) -> Vec<Vec<u8>> {
        self.machine.open_work()
    }

    pub(crate) fn events(&self, after: Cursor, max: usize) -> EventsLocation {
        let StateSnapshot { events, archive, .. } = &self.snapshot;
        if let Some((id, segment)) = archive.events_after(after) {
            let bytes = archive.unsaved_segment(id).map(|sealed| sealed.to_bytes());
            return EventsLocation::Sealed(id, segment, bytes);
        }
        let from = (Bound::Excluded((after.index, after.n)), Bound::Unbounded);
        let event = |(place, logged): (&EventPosition, &(WallMs, Vec<u8>))| LoggedEvent {
            cursor: Cursor { index: place.0, n: place.1 },
            at: logged.0,
            event: logged.1.clone(),
        };
        EventsLocation::Here(events.range(from).take(max).map(event).collect())
    }

    /// Returns the position up to which events after a cursor were dropped. `None` if none was.
    pub(crate) fn lost_after(&self, after: Cursor) -> Option<Cursor> {
        let (index, n) = self.snapshot.progress.lost_upto;
        Some(Cursor { index, n }).filter(|lost| *lost > after)
    }

    /// Returns a position before all events of a time and later. At most the events in memory and
    /// those of one segment lie between it and the time.
    pub(crate) fn event_before(&self, at: WallMs) -> Cursor {
        let StateSnapshot { archive, progress, .. } = &self.snapshot;
        let last = archive.events_before(at).last().map(|segment| segment.upto);
        let (index, n) = last.unwrap_or(progress.lost_upto);
        Cursor { index, n }
    }

    /// Returns the size of the segments that only a reader of events still wants.
    pub(crate) fn wanted_bytes(&self) -> u64 {
        let StateSnapshot { archive, progress, .. } = &self.snapshot;
        let oldest = WallMs(progress.at.0.saturating_sub(self.retention.ms));
        archive.events_before(oldest).map(|segment| segment.bytes).sum()
    }

    /// Returns the current state, without a copy.
    pub(crate) fn current(&mut self) -> &StateSnapshot {
        self.write_back();
        &self.snapshot
    }

    /// Returns the state without a write-back. Its values and their digest may be out of date.
    pub(crate) const fn without_write_back(&self) -> &StateSnapshot {
        &self.snapshot
    }

    pub(crate) fn snapshot(&mut self) -> StateSnapshot {
        self.current().clone()
    }

    /// Marks a segment as written to disk and its records as indexed.
    pub(crate) fn mark_saved(&mut self, id: SegmentId) {
        self.snapshot.archive.mark_saved(id);
    }

    /// Creates the state of a snapshot, in an empty `machine`. This decodes every value, which
    /// takes seconds for a large partition.
    pub(crate) fn restore(
        mut machine: Box<dyn StateMachine>,
        retention: Retention,
        snapshot: StateSnapshot,
    ) -> Result<Self, SnapshotError> {
        machine.restore_all(Arc::new(snapshot.values.clone()))?;
        let mut feed = ChangeFeed::default();
        feed.restart_at(snapshot.progress.index.saturating_add(snapshot.progress.offset));
        Ok(Self { snapshot, feed, ..Self::new(machine, retention) })
    }
}

/// A command as stored in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StampedCommand {
    /// The proposer's agreed clock.
    pub(crate) at: WallMs,
    /// The last step of that clock, if the group may not have made it yet.
    pub(crate) step: Option<Box<Correction>>,
    /// Nothing grows old by a time that is in doubt.
    pub(crate) is_in_doubt: bool,
    /// The cluster's feature level, as the proposer last received it. `apply` never lowers it.
    pub(crate) level: Level,
    pub(crate) command: bytes::Bytes,
    pub(crate) system_op: Option<SystemOp>,
}

/// An operation of the ledger itself, which a log entry carries beside or instead of a command for
/// the state machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SystemOp {
    /// Archives and deletes old data. The entry has no command.
    Sweep(Sweep),
    /// The group continues after entries may have been lost. The entry need not have a command.
    Recovery,
    /// A step of tiered storage. The entry has no command.
    Offload(Box<OffloadOp>),
}

impl fmt::Display for StampedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes at {}, level {}", self.command.len(), self.at.0, self.level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::settings::HistoryRetention;
    use crate::replicated::state::archive;
    use crate::replicated::state::snapshot::SnapshotAssembler;
    use crate::tests::toy::Toy;
    use proto::machine::Level;

    const SOME: Retention = Retention {
        ms: 1_000_000,
        wanted_ms: 3_000_000,
        wanted_bytes: 1 << 20,
        events_max: 50,
        segment_bytes: 400,
        snapshot_entries: 1_024,
        sweep_ms: 10_000,
    };

    fn stamped(at: u64, level: u16, command: &str) -> StampedCommand {
        let command = bytes::Bytes::copy_from_slice(command.as_bytes());
        StampedCommand {
            at: WallMs(at),
            step: None,
            is_in_doubt: false,
            level: Level(level),
            command,
            system_op: None,
        }
    }

    /// Each command sets a value and archives a record.
    fn state(commands: u64) -> State {
        let mut state = State::new(Box::new(Toy::default()), SOME);
        for n in 1..=commands {
            state.apply(n, &stamped(n * 10, 1, &format!("+k{}={n}", n % 40)));
        }
        state
    }

    /// Returns all events of a state, also those that a node would read from disk.
    fn all_events(state: &State) -> Vec<LoggedEvent> {
        let mut all: Vec<LoggedEvent> = Vec::new();
        loop {
            let after = all.last().map(|event| event.cursor).unwrap_or_default();
            let next = match state.events(after, 7) {
                EventsLocation::Here(events) => events,
                EventsLocation::Sealed(_, segment, bytes) => {
                    let bytes = bytes.expect("the segment is still in memory");
                    assert!(segment.matches_content(&bytes));
                    archive::events(&bytes, after).unwrap()
                }
            };
            if next.is_empty() {
                return all;
            }
            all.extend(next);
        }
    }

    #[test]
    fn a_snapshot_is_reassembled_from_its_items() {
        let mut whole = state(200);
        let snapshot = state(200).snapshot();
        let mut assembly = SnapshotAssembler::new(snapshot.header()).unwrap();
        let chunks: Vec<_> = snapshot.chunks(200).collect();
        assert!(chunks.len() > 5, "{} chunks", chunks.len());
        chunks.into_iter().for_each(|chunk| assembly.add(chunk));
        let machine = Box::new(Toy::default());
        let mut again = State::restore(machine, SOME, assembly.finish().unwrap()).unwrap();
        assert_eq!(again.snapshot().fingerprint(), whole.snapshot().fingerprint());
        assert_eq!(again.snapshot().header(), whole.snapshot().header());
        assert_eq!(again.read(b"k7"), whole.read(b"k7"));
        let next = stamped(0, 1, "+k7=1");
        assert_eq!(again.apply(201, &next), whole.apply(201, &next));
        assert_eq!(again.snapshot().header(), whole.snapshot().header());
    }

    #[test]
    fn a_snapshot_is_continued_after_any_of_its_items() {
        let mut state = state(100);
        state.apply(101, &stamped(2_000, 1, "+k=t1"));
        let snapshot = state.snapshot();
        let all: Vec<SnapshotItem> = snapshot.chunks(usize::MAX).flatten().collect();
        for (n, item) in all.iter().enumerate() {
            let rest: Vec<SnapshotItem> =
                snapshot.chunks_after(&item.position(), 99).flatten().collect();
            assert_eq!(rest, all[n + 1..]);
        }
    }

    fn sweep(state: &mut State, at: u64, confirmed: u64, fingerprint: (u64, u64)) {
        let keep = HistoryRetention {
            trails_ms: 2 * SOME.ms,
            rides_ms: 3 * SOME.ms,
            confirmed: WallMs(confirmed),
        };
        let system_op = Some(SystemOp::Sweep(Sweep { keep, fingerprint }));
        state.apply(
            state.without_write_back().progress.index + 1,
            &StampedCommand { system_op, ..stamped(at, 1, "") },
        );
    }

    #[test]
    fn a_clock_that_jumps_deletes_two_intervals_of_history_until_an_operator_confirms_it() {
        let mut state = state(0);
        for n in 1..=1_000 {
            state.apply(n, &stamped(n * 1_000, 1, &format!("+k={n}")));
        }
        let left = |state: &mut State| state.scan_back(b"past/", None, 2_000).len();
        let years = 100_000 * SOME.ms;
        sweep(&mut state, years, 0, (0, 0));
        assert!(left(&mut state) >= 980);
        sweep(&mut state, years + 1, years, (0, 0));
        assert!(left(&mut state) < 30, "only those stay that the first sweep has sealed");
    }

    #[test]
    fn a_replica_with_another_state_than_its_leader_notices_it_at_a_sweep() {
        let (mut leader, mut same, mut other) = (state(9), state(9), state(8));
        other.apply(9, &stamped(90, 1, "+k9=wrong"));
        for at in [1_000, 2_000] {
            let fingerprint = leader.without_write_back().progress.swept.fingerprint;
            for state in [&mut leader, &mut same, &mut other] {
                sweep(state, at, 0, fingerprint);
            }
        }
        assert_eq!(
            [leader.has_diverged(), same.has_diverged(), other.has_diverged()],
            [false, false, true]
        );
    }

    #[test]
    fn a_snapshot_with_a_missing_item_is_refused() {
        let snapshot = state(100).snapshot();
        for missing in 0..snapshot.chunks(100).count() {
            let mut assembly = SnapshotAssembler::new(snapshot.header()).unwrap();
            for (n, chunk) in snapshot.chunks(100).enumerate() {
                if n != missing {
                    assembly.add(chunk);
                }
            }
            assert!(assembly.finish().is_err(), "without chunk {missing}");
        }
    }

    #[test]
    fn time_rises_unless_a_clock_is_corrected() {
        let mut state = state(0);
        let times: Vec<u64> = [500, 400, 400, 90_000, 900, 900]
            .iter()
            .zip(1..)
            .map(|(at, index)| state.apply(index, &stamped(*at, 1, "k=v")).committed.at.0)
            .collect();
        assert_eq!(times, [500, 501, 502, 90_000, 900, 901]);
    }

    #[test]
    fn a_corrected_jump_neither_drops_events_nor_keeps_them_for_longer() {
        let now = 100 * SOME.ms;
        for (wrong, is_in_doubt) in [(2 * now, true), (1, false)] {
            let mut state = state(0);
            for n in 1..=300 {
                let entry = match n {
                    101..=200 => {
                        StampedCommand { is_in_doubt, ..stamped(wrong + n * 50, 1, "a=b") }
                    }
                    _ => stamped(now + n * 50, 1, "a=b"),
                };
                assert_eq!(state.apply(n, &entry).committed.at, entry.at);
            }
            assert_eq!(all_events(&state).len(), 300);
            state.apply(301, &stamped(now + 2 * SOME.ms, 1, "a=b"));
            assert_eq!(all_events(&state).len(), 1);
        }
    }

    #[test]
    fn the_step_that_ends_a_doubt_does_not_age_what_was_written_in_it() {
        let (mut state, to) = (state(0), 100 * SOME.ms);
        state.apply(1, &StampedCommand { is_in_doubt: true, ..stamped(1_000, 1, "a=b") });
        let step = Correction { since: WallMs(0), from: WallMs(2_000), to: WallMs(to) };
        state.apply(2, &StampedCommand { step: Some(Box::new(step)), ..stamped(to + 5, 1, "a=b") });
        assert_eq!(state.without_write_back().progress.timeline.last_correction, Some(step));
        assert_eq!(all_events(&state).len(), 2);
    }

    #[test]
    fn events_beyond_the_count_are_put_away_and_beyond_the_time_dropped() {
        let mut state = state(300);
        assert!(state.snapshot().events.size() <= 50);
        let events = all_events(&state);
        assert_eq!(events.len(), 300);
        assert!(events.windows(2).all(|pair| pair[0].cursor < pair[1].cursor));
        let late = 2_000 + SOME.ms;
        state.apply(301, &stamped(late, 1, "a=b"));
        let left = all_events(&state);
        assert!(left.len() < 140, "{} events, where 101 are young enough", left.len());
        let old = left.iter().filter(|event| event.at.0 < late - SOME.ms).count();
        assert!(old < 30, "{old} old ones share their segment with young ones");
        assert_eq!(left.last().unwrap().at.0, late);
    }

    #[test]
    fn wanted_events_stay_for_longer_unless_they_are_too_many() {
        let state_with = |wanted_bytes| {
            let mut state = state(300);
            state.retention.wanted_bytes = wanted_bytes;
            state.apply(301, &stamped(3_010, 1, "wanted=100"));
            state.apply(302, &stamped(SOME.ms + 9_000, 1, "a=b"));
            state
        };
        let mut state = state_with(1 << 20);
        let left = all_events(&state);
        assert!((80..=101).contains(&left[0].cursor.index), "from {:?}", left[0].cursor);
        assert_eq!(left.last().unwrap().cursor.index, 302);
        let lost = state.lost_after(Cursor::default()).unwrap();
        assert_eq!(lost.index + 1, left[0].cursor.index);
        assert_eq!(state.lost_after(lost), None);
        assert!(state.wanted_bytes() > 0);
        let before = state.event_before(WallMs(2_000));
        assert!((150..200).contains(&before.index), "{before:?}");

        state.apply(303, &stamped(SOME.wanted_ms + 9_000, 1, "a=c"));
        let left: Vec<u64> = all_events(&state).iter().map(|event| event.cursor.index).collect();
        assert_eq!(left, [302, 303]);
        assert_eq!(state.lost_after(Cursor::default()), Some(Cursor { index: 301, n: 0 }));

        let few = all_events(&state_with(500));
        assert!((200..300).contains(&few[0].cursor.index), "from {:?}", few[0].cursor);
    }

    #[test]
    fn temporary_records_are_dropped_after_a_while_and_the_others_stay() {
        let mut state = state(0);
        for n in 1..=200 {
            let kind = if n % 4 == 0 { "" } else { "t" };
            state.apply(n, &stamped(n * 10, 1, &format!("+k={kind}{n}")));
        }
        let left = |state: &mut State| {
            let page = state.scan_back(b"past/", None, 500);
            let temporary =
                page.keys().filter(|key| state.machine.class(key) == Class::Day).count();
            (page.len() - temporary, temporary)
        };
        assert_eq!(left(&mut state), (50, 150));
        state.apply(201, &stamped(SOME.ms + 3_000, 1, "a=b"));
        let (lasting, temporary) = left(&mut state);
        assert_eq!(lasting, 50);
        assert!(temporary < 30, "{temporary} are left, where only some are in no segment yet");
    }

    #[test]
    fn records_are_found_and_paged_whether_sealed_or_not() {
        let mut state = state(120);
        assert!(state.snapshot().archive().len() > 3);
        let page = state.scan_back(b"past/", None, 500);
        assert_eq!(page.len(), 120);
        assert_eq!(state.read(b"past/00000003"), Some(Lookup::Record(b"3".into())));
        let before: Vec<u8> = b"past/00000100".to_vec();
        let page = state.scan_back(b"past/", Some(&before), 2);
        // Each map returns its own last two. The caller cuts the result.
        let last: Vec<_> = page.into_keys().rev().take(2).collect();
        assert_eq!(last, [b"past/00000099", b"past/00000098"]);
    }

    #[test]
    fn replicas_agree_whenever_they_write_back() {
        let (mut eager, mut lazy) = (state(0), state(0));
        for n in 1..=500 {
            let command = stamped(n * 10, 1, &format!("k{}={n}", n % 7));
            eager.apply(n, &command);
            eager.write_back();
            lazy.replay(n, &command);
            assert_eq!(lazy.scan_back(b"k5", None, 9), eager.scan_back(b"k5", None, 9));
        }
        assert_eq!(lazy.read(b"k3"), Some(Lookup::Value(b"500".into())));
        assert_eq!(lazy.snapshot().header(), eager.snapshot().header());
    }
}
