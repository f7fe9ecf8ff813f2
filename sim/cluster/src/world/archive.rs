//! The archive database of a region, and its faults. It has one fault at a time, whatever happens
//! to the nodes, and none of them may lose a record.
//!
//! The database holds a segment for `LOCAL_MS` before the nodes evict it. So it may lose the
//! uploads of a shorter time, but no more. If it goes back further, an operator restores the newest
//! copy. That loses the uploads since the fault began, so it too happens within that time.

use crate::random::SeededRng;
use crate::world::clock::TrueClock;
use crate::world::libc_overrides;
use forwarding::random::SeededRandom;
use ledger::replicated::OffloadSettings;
use ledger::{ArchiveCondition, ArchiveContent, MemoryArchive};
use parking_lot::Mutex;
use proto::archive::{
    Adoption, ArchiveDatabase, Call, Marks, Owner, Row, SegmentRef, Series, SeriesStatus, Upload,
    UploadCursor,
};
use proto::units::Clock;
use proto::{NodeId, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How long a segment stays on the nodes after its upload, in milliseconds.
const LOCAL_MS: u64 = 5_000;
/// When the first fault begins. The first evictions follow a few seconds later.
const FIRST_FAULT_AT: Duration = Duration::from_secs(10);
/// The pause after a fault, in milliseconds. The calls that a frozen database has held back are
/// executed within it, so they are in the backup that the next fault takes.
const PAUSE_MS: Range<u64> = 300..1_500;
/// The duration of an outage, in milliseconds. The longer ones outlast the time limit of a read.
const OUTAGE_MS: Range<u64> = 1_500..5_000;
/// The time whose uploads a restore loses, in milliseconds.
const LOST_UPLOADS_MS: Range<u64> = 1_000..LOCAL_MS - 1_000;
/// How long a machine uses a second copy, in milliseconds. That is enough to upload a segment to it
/// and to evict that.
const SPLIT_MS: Range<u64> = LOCAL_MS + 3_000..LOCAL_MS + 4_000;
/// How long replies are lost in a row, and then arrive, in milliseconds.
const BURST_MS: Range<u64> = 1..10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ArchiveFault {
    Down,
    Frozen,
    LosesReplies,
    /// It goes back by less than the local time, and the leaders upload the rest again.
    Rollback,
    /// It goes back to the beginning of any earlier fault, until the newest copy is restored.
    OldCopy,
    /// It is empty, until the newest copy is restored.
    Emptied,
    /// One machine uses a copy for longer than the local time, and that copy is then switched off.
    SecondCopy,
}

impl ArchiveFault {
    pub const ALL: [Self; 7] = [
        Self::Down,
        Self::Frozen,
        Self::LosesReplies,
        Self::Rollback,
        Self::OldCopy,
        Self::Emptied,
        Self::SecondCopy,
    ];

    /// Returns all but [`Self::SecondCopy`].
    fn others() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|fault| *fault != Self::SecondCopy)
    }
}

/// What has happened to the databases of a run. No invariant reads it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveCounts {
    /// Reads that returned rows. Nodes read only up to their watermark, so these had been evicted.
    pub reads: u64,
    pub failed_reads: u64,
    pub faults: BTreeSet<ArchiveFault>,
    /// Restored clusters that have read evicted rows, and then adopted a copy of the database.
    pub rehearsals: u64,
}

#[derive(Debug, Default)]
pub struct SimulatedArchive {
    memory: MemoryArchive,
    /// A wrong clock can shorten the local time by some sweep intervals. That is a small part of
    /// real days, but all of [`LOCAL_MS`]. So if a run sets clocks, the database holds each segment
    /// for that long by the true time.
    uses_true_time: bool,
    /// The copy that an operator is about to restore.
    newest_copy: Mutex<Option<ArchiveContent>>,
    /// The machines that write marks. They begin at feature level 4, which a cluster does not reach
    /// while a fault hides one of its nodes.
    machines: Mutex<BTreeSet<usize>>,
    second_copy: MemoryArchive,
    /// The machine that uses the second copy.
    stray: Mutex<Option<usize>>,
    counts: Arc<Mutex<ArchiveCounts>>,
}

/// The way from one machine to the database.
#[derive(Debug)]
struct Connection {
    archive: Arc<SimulatedArchive>,
    machine: usize,
}

impl SimulatedArchive {
    /// Creates one database for each region. They share their counts.
    pub fn for_regions(regions: usize, uses_true_time: bool) -> Vec<Arc<Self>> {
        let counts = Arc::default();
        let new = |_| {
            let [memory, second_copy] =
                [(); 2].map(|()| MemoryArchive::with_clock(|| TrueClock.wall()));
            Self {
                memory,
                second_copy,
                uses_true_time,
                counts: Arc::clone(&counts),
                ..Self::default()
            }
        };
        (0..regions).map(new).map(Arc::new).collect()
    }

    /// Returns the settings of a node that uses this database.
    pub fn settings(self: Arc<Self>, machine: usize, rng_seed: u64) -> OffloadSettings {
        let rng = Arc::new(SeededRandom::from_seed(rng_seed));
        let database = Arc::new(Connection { archive: self, machine });
        OffloadSettings { database, local_ms: LOCAL_MS, rng }
    }

    pub fn counts(&self) -> ArchiveCounts {
        self.counts.lock().clone()
    }

    pub fn count_rehearsal(&self) {
        self.counts.lock().rehearsals += 1;
    }

    /// Returns the newest content, also while the database shows an older one.
    pub fn content(&self) -> ArchiveContent {
        self.newest_copy.lock().clone().unwrap_or_else(|| self.memory.content())
    }

    /// Returns another database with the same content, and without faults.
    pub fn copy(&self) -> Arc<Self> {
        let copy = Self::default();
        copy.memory.restore(self.content());
        Arc::new(copy)
    }

    /// Causes faults, each kind once before any is repeated. The last one ends at `heal`.
    /// `slowdown` lengthens the pauses between them.
    pub async fn fail_until(self: Arc<Self>, heal: Duration, slowdown: u32, mut rng: SeededRng) {
        sleep_within(FIRST_FAULT_AT.saturating_sub(libc_overrides::now()), heal).await;
        let mut kinds = Vec::from_iter(ArchiveFault::others());
        let mut backups = Vec::new();
        while libc_overrides::now() < heal {
            // A second copy stops all evictions, so it ends a round. The other faults then meet
            // records that only the database has.
            let fault = if kinds.is_empty() {
                kinds.extend(ArchiveFault::others());
                ArchiveFault::SecondCopy
            } else {
                kinds.swap_remove(rng.one_of(0..kinds.len()))
            };
            tracing::info!(?fault, "fault of the archive database begins");
            self.counts.lock().faults.insert(fault);
            let backup = self.memory.content();
            backups.push(backup.clone());
            let (outage, lost) = (rng.ms(OUTAGE_MS), rng.ms(LOST_UPLOADS_MS));
            match fault {
                ArchiveFault::Down => self.stay(ArchiveCondition::Down, outage, heal).await,
                ArchiveFault::Frozen => self.stay(ArchiveCondition::Frozen, outage, heal).await,
                // A leader uploads only after a call that has succeeded. So the reply to an upload
                // can be lost only if other replies arrive.
                ArchiveFault::LosesReplies => {
                    let end = heal.min(libc_overrides::now() + outage);
                    while libc_overrides::now() < end {
                        self.stay(ArchiveCondition::LosesReplies, rng.ms(BURST_MS), end).await;
                        sleep(rng.ms(BURST_MS)).await;
                    }
                }
                ArchiveFault::Rollback => {
                    sleep_within(lost, heal).await;
                    self.memory.restore(backup);
                }
                ArchiveFault::OldCopy => {
                    let old = backups[rng.one_of(0..backups.len())].clone();
                    self.replace(old, lost, heal).await;
                }
                ArchiveFault::Emptied => self.replace(ArchiveContent::default(), lost, heal).await,
                ArchiveFault::SecondCopy => {
                    self.second_copy.restore(backup);
                    let machines = Vec::from_iter(self.machines.lock().iter().copied());
                    *self.stray.lock() = (!machines.is_empty()).then(|| rng.choose(&machines));
                    tracing::info!(stray = ?*self.stray.lock(), "a machine uses the second copy");
                    sleep_within(rng.ms(SPLIT_MS), heal).await;
                    *self.stray.lock() = None;
                }
            }
            tracing::info!(?fault, "fault of the archive database ends");
            sleep_within(rng.ms(PAUSE_MS) * slowdown, heal).await;
        }
    }

    async fn stay(&self, condition: ArchiveCondition, lasts: Duration, end: Duration) {
        self.memory.set_condition(condition);
        sleep_within(lasts, end).await;
        self.memory.set_condition(ArchiveCondition::Healthy);
    }

    /// Has another content for a while, and then the present one again.
    async fn replace(&self, other: ArchiveContent, lasts: Duration, end: Duration) {
        let newest = self.memory.content();
        *self.newest_copy.lock() = Some(newest.clone());
        self.memory.restore(other);
        sleep_within(lasts, end).await;
        self.memory.restore(newest);
        *self.newest_copy.lock() = None;
    }

    fn counted<'a>(&'a self, read: Call<'a, Vec<Row>>) -> Call<'a, Vec<Row>> {
        Box::pin(async move {
            let rows = read.await;
            let mut counts = self.counts.lock();
            counts.reads += u64::from(rows.as_ref().is_ok_and(|rows| !rows.is_empty()));
            counts.failed_reads += u64::from(rows.is_err());
            rows
        })
    }
}

/// Sleeps for `duration`, but not beyond the time `end` of the run.
async fn sleep_within(duration: Duration, end: Duration) {
    sleep(duration.min(end.saturating_sub(libc_overrides::now()))).await;
}

impl Connection {
    fn database(&self) -> &MemoryArchive {
        let SimulatedArchive { memory, second_copy, stray, .. } = &*self.archive;
        if *stray.lock() == Some(self.machine) { second_copy } else { memory }
    }
}

impl ArchiveDatabase for Connection {
    fn status(&self, series: Series, mut stored_until: WallMs) -> Call<'_, SeriesStatus> {
        if self.archive.uses_true_time {
            stored_until = stored_until.min(WallMs(TrueClock.wall().0 - LOCAL_MS));
        }
        self.database().status(series, stored_until)
    }

    fn mark(&self, cluster: u64, node: NodeId, fresh_ms: u64) -> Call<'_, Marks> {
        self.archive.machines.lock().insert(self.machine);
        self.database().mark(cluster, node, fresh_ms)
    }

    fn adopt(&self, cluster: u64, terms: Adoption) -> Call<'_, ()> {
        self.database().adopt(cluster, terms)
    }

    fn reset(&self, series: Series, owner: Owner, watermark: Option<SegmentRef>) -> Call<'_, ()> {
        self.database().reset(series, owner, watermark)
    }

    fn append(&self, series: Series, expected: UploadCursor, mut upload: Upload) -> Call<'_, bool> {
        if self.archive.uses_true_time {
            upload.stored_at = upload.stored_at.max(TrueClock.wall());
        }
        self.database().append(series, expected, upload)
    }

    fn expire(&self, series: Series, owner: Owner, sealed_before: WallMs) -> Call<'_, ()> {
        self.database().expire(series, owner, sealed_before)
    }

    fn get(&self, series: Series, watermark: SegmentRef, keys: Vec<Vec<u8>>) -> Call<'_, Vec<Row>> {
        self.archive.counted(self.database().get(series, watermark, keys))
    }

    fn scan_back(
        &self,
        series: Series,
        watermark: SegmentRef,
        first: Vec<u8>,
        end: Option<Vec<u8>>,
        max: usize,
    ) -> Call<'_, Vec<Row>> {
        self.archive.counted(self.database().scan_back(series, watermark, first, end, max))
    }
}
