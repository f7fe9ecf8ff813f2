//! Moves the old records of the groups that this node leads to the archive database. For each
//! series, it uploads the segments after the database's cursor, evicts those that the database has
//! held for long enough, and lets old ones expire there.
//!
//! The ledger stores no upload position, so a database that has gone back simply gets the rest
//! again. A deposed leader needs no fence, because it can only send the same committed bytes.

use crate::replicated::Replicated;
use crate::replicated::offload::{
    OffloadProblem, OffloadSettings, SeriesProgress, WRITE_TIMEOUT, within,
};
use crate::replicated::raft::state_machine_store::StateMachineStore;
use crate::replicated::seeded_bugs::SeededBug;
use crate::replicated::state::SystemOp;
use crate::replicated::state::archive::{self, Archive};
use crate::replicated::state::values::{Segment, SegmentId, SnapshotItem, Track};
use crate::replicated::state::watermark::{DataKey, OffloadOp, Watermark};
use crate::store::Pair;
use crate::{Refused, restart_on_panic};
use bytes::Bytes;
use proto::WallMs;
use proto::archive::{Adoption, ArchiveError, Owner, SegmentRef, Series, Upload, UploadCursor};
use std::time::Duration;

/// The pause between two passes over all series.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A series without new segments is compared with the database this often, in milliseconds. That
/// reveals an outage, an adoption, or a database that has gone back.
const CHECK_INTERVAL_MS: u64 = 30_000;
/// A series that has a problem or waits for marks is tried again after this time, in milliseconds.
const RETRY_INTERVAL_MS: u64 = 3_000;
/// The segments that one series uploads before the others have their turn: 16 MiB.
const UPLOADS_PER_TURN_MAX: usize = 64;

/// Why the turn of a series has ended early.
enum Interrupted {
    Problem(OffloadProblem),
    /// The leadership, the cursor or the segments have changed. The next turn sees how.
    Raced,
}

impl From<OffloadProblem> for Interrupted {
    fn from(problem: OffloadProblem) -> Self {
        Self::Problem(problem)
    }
}

impl From<ArchiveError> for Interrupted {
    fn from(error: ArchiveError) -> Self {
        Self::Problem(error.into())
    }
}

impl From<Refused> for Interrupted {
    fn from(_: Refused) -> Self {
        Self::Raced
    }
}

impl Replicated {
    /// Begins to move old records to a database, and to read them there. Only the first call has an
    /// effect. The uploads run on the caller's runtime, which should not be that of consensus.
    pub fn start_offloading(&self, settings: OffloadSettings) {
        if self.0.offload.settings.set(settings.clone()).is_ok() {
            let (ledger, marked) = (self.clone(), settings.clone());
            let run = move || ledger.clone().run_marks(marked.clone());
            self.0.tasks().spawn(restart_on_panic("marks", run));
            let ledger = self.clone();
            let run = move || ledger.clone().run_uploads(settings.clone());
            self.0.tasks().spawn(restart_on_panic("uploads", run));
        }
    }

    async fn run_uploads(self, settings: OffloadSettings) {
        let mut reported = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let led = self.led_series();
            self.0.offload.progress.lock().retain(|series, _| led.contains(series));
            let mut due: Vec<_> = led.into_iter().filter_map(|it| self.due(it)).collect();
            // A series that always fails must not keep the others from their turns.
            due.sort_by_key(|(series, known)| (known.as_ref().map(|it| it.checked_at), *series));
            let mut turns = due.into_iter();
            while let Some((series, known)) = turns.next() {
                if let Err(problem) = self.take_turn(&settings, series, known).await {
                    // The series that were never checked belong to the backlog too.
                    let failed = SeriesProgress { problem: Some(problem), ..Default::default() };
                    let mut progress = self.0.offload.progress.lock();
                    for (series, _) in turns.by_ref() {
                        progress.entry(series).or_insert_with(|| failed.clone());
                    }
                }
            }
            let progress = self.0.offload.progress.lock();
            let problem = progress.values().filter_map(|it| it.problem.clone()).max();
            match &problem {
                same if *same == reported => {}
                Some(reason) => tracing::warn!(%reason, "archive uploads are paused, retrying"),
                None => tracing::info!("archive uploads have resumed"),
            }
            reported = problem;
        }
    }

    /// Returns a series with what is known about it, if it needs a turn.
    fn due(&self, series: Series) -> Option<(Series, Option<SeriesProgress>)> {
        let Some(known) = self.0.offload.progress.lock().get(&series).cloned() else {
            return Some((series, None));
        };
        let here = self.find_replica(series.group)?;
        let store = here.replica.store();
        let waited_ms = self.0.clock.mono().since(known.checked_at);
        let is_due = match known.problem {
            Some(_) => waited_ms >= RETRY_INTERVAL_MS,
            None => {
                waited_ms >= if known.awaits_marks { RETRY_INTERVAL_MS } else { CHECK_INTERVAL_MS }
                    || store.swept().at != known.swept_at
                    || store.archive().segments_after(series.class, known.uploaded).next().is_some()
            }
        };
        is_due.then_some((series, Some(known)))
    }

    /// Does the work of a series, and records the result. Fails if the database does, because each
    /// further series would wait for it again.
    async fn take_turn(
        &self,
        settings: &OffloadSettings,
        series: Series,
        known: Option<SeriesProgress>,
    ) -> Result<(), OffloadProblem> {
        let Some(here) = self.find_replica(series.group) else { return Ok(()) };
        let store = here.replica.store();
        let turn = Turn { ledger: self, settings, series, store };
        let mut progress = known.unwrap_or_default();
        let problem = match turn.run(&mut progress).await {
            Ok(()) => None,
            Err(Interrupted::Problem(problem)) => Some(problem),
            Err(Interrupted::Raced) => return Ok(()),
        };
        (progress.checked_at, progress.problem) = (self.0.clock.mono(), problem.clone());
        self.0.offload.progress.lock().insert(series, progress);
        problem.filter(|it| matches!(it, OffloadProblem::Failed(_))).map_or(Ok(()), Err)
    }
}

/// One turn of a series.
struct Turn<'a> {
    ledger: &'a Replicated,
    settings: &'a OffloadSettings,
    series: Series,
    store: &'a StateMachineStore,
}

impl Turn<'_> {
    async fn run(&self, progress: &mut SeriesProgress) -> Result<(), Interrupted> {
        let Self { ledger, series, .. } = *self;
        let database = &self.settings.database;
        let swept = self.store.swept();
        // The trusted time follows the clock slowly, so a clock that jumps ahead evicts nothing.
        let held_since = WallMs(swept.trusted.0.saturating_sub(self.settings.local_ms));
        let mut status = within(WRITE_TIMEOUT, database.status(series, held_since)).await?;
        ledger.check_floor().map_err(|_| OffloadProblem::AwaitsUpgrade)?;
        let cluster = ledger.0.member.cluster_id.0;
        if status.owner.is_none() && !ledger.has_evicted() {
            within(WRITE_TIMEOUT, database.adopt(cluster, Adoption::IfUnowned)).await?;
            status = within(WRITE_TIMEOUT, database.status(series, held_since)).await?;
        }
        // Until the cursor is known to be good, all local segments count as the backlog.
        progress.uploaded = 0;
        let owner = status.owner.ok_or(OffloadProblem::RecordsMissing)?;
        if owner.cluster != cluster {
            return Err(OffloadProblem::OtherOwner.into());
        }
        let Some(mut cursor) = status.cursor.filter(|cursor| cursor.owner == owner) else {
            return self.reset_cursor(owner).await;
        };

        // After this barrier, the replica has every segment that an earlier leader has uploaded.
        ledger.confirmed_leader_replica(series.group).await?;
        let archive = self.store.archive();
        let key = archive.data_key().ok_or(OffloadProblem::RecordsMissing)?;
        if !archive.continues(series.class, cursor.last) {
            return Err(OffloadProblem::RecordsMissing.into());
        }
        progress.uploaded = cursor.last.map_or(0, |last| last.number);
        if ledger.0.settings.seeded_bugs.has(SeededBug::EvictBeforeUpload)
            && status.held.is_some()
            && let Some((id, segment)) =
                archive.segments_after(series.class, progress.uploaded).next()
        {
            return self.evict(&archive, key.segment_ref(id.number, segment), held_since).await;
        }
        let due = status.held.filter(|held| archive.has_segment(series.class, *held));
        progress.awaits_marks =
            due.is_some() && !ledger.shares_database(self.settings, series.group).await?;
        if let Some(held) = due.filter(|_| !progress.awaits_marks) {
            // The connection may have moved to another server since the first status. Either that
            // one or this one comes from the server that has the marks.
            let again = within(WRITE_TIMEOUT, database.status(series, held_since)).await?;
            if (again.owner, again.held) != (Some(owner), Some(held)) {
                return Err(Interrupted::Raced);
            }
            self.evict(&archive, held, held_since).await?;
        }
        if progress.swept_at != swept.at {
            let limit = swept.limit(series.class);
            within(WRITE_TIMEOUT, database.expire(series, owner, limit)).await?;
            progress.swept_at = swept.at;
        }
        let pending = archive.segments_after(series.class, progress.uploaded);
        for (id, segment) in pending.take(UPLOADS_PER_TURN_MAX) {
            cursor = self.upload(&archive, key, cursor, (*id, *segment)).await?;
            progress.uploaded = id.number;
        }
        Ok(())
    }

    /// Takes the cursor over after an adoption, and moves it to the watermark.
    async fn reset_cursor(&self, owner: Owner) -> Result<(), Interrupted> {
        // Even if the group has a key, this entry is needed: it follows any eviction that is still
        // in the log, so the watermark below is final.
        self.propose(OffloadOp::SetKey(DataKey(self.settings.rng.secret()))).await?;
        let watermark = self.store.archive().watermark(self.series.class).map(|it| it.segment);
        within(WRITE_TIMEOUT, self.settings.database.reset(self.series, owner, watermark)).await?;
        Err(Interrupted::Raced)
    }

    /// Appends a segment, and returns the new cursor.
    async fn upload(
        &self,
        archive: &Archive,
        key: &DataKey,
        cursor: UploadCursor,
        (id, segment): (SegmentId, Segment),
    ) -> Result<UploadCursor, Interrupted> {
        let reference = key.segment_ref(id.number, &segment);
        let key = key.clone();
        let seal = move |records: Vec<Pair>| {
            let seal = |(name, value): Pair| {
                let sealed = key.seal(&name, &value);
                (name, sealed)
            };
            records.into_iter().map(seal).collect()
        };
        let rows = self.with_records(archive, (id, segment), seal).await?;
        // A clock that is behind must not shorten the local days.
        let stored_at = self.ledger.0.clock.wall().max(self.store.swept().trusted);
        let upload = Upload { segment: reference, stored_at, rows };
        let append = self.settings.database.append(self.series, cursor, upload);
        if !within(WRITE_TIMEOUT, append).await? {
            return Err(Interrupted::Raced);
        }
        Ok(UploadCursor { last: Some(reference), ..cursor })
    }

    /// Moves the watermark to a local segment.
    async fn evict(
        &self,
        archive: &Archive,
        held: SegmentRef,
        held_since: WallMs,
    ) -> Result<(), Interrupted> {
        let Series { group, class } = self.series;
        let mut key_times =
            archive.watermark(class).map(|it| it.key_times.clone()).unwrap_or_default();
        // Only a wrong clock gives a key a later time, so the past stays one range.
        key_times.insert(WallMs(0), held_since);
        let segments = archive.segments_after(class, 0);
        for (id, segment) in segments.take_while(|(id, _)| id.number <= held.number) {
            let machine = (self.ledger.0.deps.new_machine)(group);
            let add_times = move |records: Vec<Pair>| {
                for (key, _) in records {
                    let at = machine.key_time(&key)?;
                    key_times.insert(at, at);
                }
                Some(key_times)
            };
            let timeless =
                || OffloadProblem::Failed(format!("a key in {id} of {group} has no time"));
            let added = self.with_records(archive, (*id, *segment), add_times).await?;
            key_times = added.ok_or_else(timeless)?;
        }
        self.propose(OffloadOp::Evict(class, Watermark { segment: held, key_times })).await
    }

    /// Reads a segment, and passes its records to `work` on another thread.
    async fn with_records<T: Send + 'static>(
        &self,
        archive: &Archive,
        (id, segment): (SegmentId, Segment),
        work: impl FnOnce(Vec<Pair>) -> T + Send + 'static,
    ) -> Result<T, Interrupted> {
        debug_assert_eq!(id.track, Track::Records(self.series.class));
        let group = self.series.group;
        let unreadable = || {
            if !self.store.archive().segments().contains_key(&id) {
                return Interrupted::Raced;
            }
            OffloadProblem::Failed(format!("the segment {id} of {group} is damaged")).into()
        };
        let bytes = match archive.unsaved_segment(id) {
            Some(sealed) => sealed.to_bytes(),
            None => {
                self.store.segments().load((group, id), segment).await.map_err(|_| unreadable())?
            }
        };
        let decoded = self.ledger.0.deps.workers.run(move || {
            let record = |item| {
                let SnapshotItem::Record(_, key, value) = item else { return None };
                Some((key, value))
            };
            let items = archive::decode_items(&bytes).ok()?;
            Some(work(items.into_iter().filter_map(record).collect()))
        });
        decoded.await.ok_or_else(unreadable)
    }

    async fn propose(&self, op: OffloadOp) -> Result<(), Interrupted> {
        let op = SystemOp::Offload(Box::new(op));
        self.ledger.append(self.series.group, Bytes::new(), Some(op)).await?;
        Ok(())
    }
}
