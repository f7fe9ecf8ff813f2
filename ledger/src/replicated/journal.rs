//! The node's one write-ahead log. The votes and entries of all groups go through one queue to one
//! writer. The writer takes all queued writes, stores them in one batch and syncs once. Only then
//! does it report them as durable, in order. Nothing is reordered, so a vote is never durable
//! before an entry that was queued ahead of it.
//!
//! While the node's threads have a [`Pace`], the writer waits for a part of it after the first
//! write. So all writes of one burst share a sync (group commit), which ends before the next burst.

use super::seeded_bugs::{SeededBug, SeededBugs};
use crate::pace::Pace;
use crate::store::{Batch, Pair, Store, StoreError};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep;

/// Waiting writes. Each is one append of one group, so this is 85 for each of 12 groups. While the
/// queue is full, a group that writes has to wait, without delaying other groups.
const QUEUED_WRITES_MAX: usize = 1_024;
/// Writes in one batch.
const WRITES_PER_BATCH_MAX: usize = 1_024;
/// The writer waits for further writes for the pace divided by this.
const LINGER_DIVISOR: u32 = 4;

/// Called once a write is durable, or has failed for good.
pub(crate) type WriteCallback = Box<dyn FnOnce(Result<(), JournalFailed>) + Send>;

/// The log could not be written. There is no retry, because the content of the disk is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the write-ahead log has failed and accepts no more writes")]
pub struct JournalFailed;

/// A write that is in the journal's queue.
pub(crate) struct PendingWrite(oneshot::Receiver<Result<(), JournalFailed>>);

impl PendingWrite {
    /// Returns once the write is durable.
    pub(crate) async fn durable(self) -> Result<(), JournalFailed> {
        self.0.await.unwrap_or(Err(JournalFailed))
    }
}

enum WriterJob {
    /// Without `done` the write is lazy: it causes no sync, and reaches the disk with the next one.
    Write {
        batch: Batch,
        done: Option<WriteCallback>,
    },
    /// Acknowledged after everything queued before it is written.
    Read(Read),
    /// Makes the writer follow a pace from now on.
    Pace(Pace),
    Stop(oneshot::Sender<()>),
}

impl WriterJob {
    /// Drops a job that no writer will take. A write learns that it has failed.
    fn fail(self) {
        if let Self::Write { done: Some(done), .. } = self {
            done(Err(JournalFailed));
        }
    }
}

/// Reads the store. An error stops the journal.
type Read = Box<dyn FnOnce(&dyn Store) -> Result<(), StoreError> + Send>;

/// Counters for metrics and benchmarks.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) writes: AtomicU64,
    pub(crate) syncs: AtomicU64,
    /// The [`Store::writes`] at the last sync. 0 before the first sync of this run.
    pub(crate) durable: AtomicU64,
}

/// The queue to the writer of a store. Clones share the same log. The ledger has one for its
/// write-ahead log, and other parts of a node can have one for a store of their own.
#[derive(Clone)]
pub struct Journal {
    queue: mpsc::Sender<WriterJob>,
    failed: watch::Receiver<bool>,
    counts: Arc<Counts>,
}

/// Reports that the log has failed, also if the writer panics. The database panics over some
/// damage, and when one of its own threads has panicked.
struct FailureGuard(watch::Sender<bool>);

impl Drop for FailureGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.send_replace(true);
        }
    }
}

struct Writer<S> {
    store: S,
    failed: FailureGuard,
    counts: Arc<Counts>,
    /// Added to each sync: the duration of a simulated sync, or the delay of a slow disk in a
    /// benchmark.
    sync_delay: Duration,
    seeded_bugs: SeededBugs,
}

impl Journal {
    /// Writes on a separate thread, so that a sync does not block other tasks.
    pub fn on_thread<S: Store>(
        name: &str,
        store: S,
        sync_takes: Duration,
    ) -> std::io::Result<Self> {
        let (journal, writer, jobs) = Self::new(store, sync_takes, SeededBugs::default());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        std::thread::Builder::new()
            .name(name.into())
            .spawn(move || runtime.block_on(writer.run(jobs)))?;
        Ok(journal)
    }

    /// Writes on a task of the current runtime, for simulations.
    pub fn on_task<S: Store>(store: S, sync_takes: Duration, seeded_bugs: SeededBugs) -> Self {
        let (journal, writer, jobs) = Self::new(store, sync_takes, seeded_bugs);
        tokio::spawn(writer.run(jobs));
        journal
    }

    fn new<S: Store>(
        store: S,
        sync_takes: Duration,
        seeded_bugs: SeededBugs,
    ) -> (Self, Writer<S>, mpsc::Receiver<WriterJob>) {
        let (queue, jobs) = mpsc::channel(QUEUED_WRITES_MAX);
        let (sender, failed) = watch::channel(false);
        let counts = Arc::new(Counts::default());
        let failure = FailureGuard(sender);
        let writer = Writer {
            store,
            failed: failure,
            counts: Arc::clone(&counts),
            sync_delay: sync_takes,
            seeded_bugs,
        };
        (Self { queue, failed, counts }, writer, jobs)
    }

    /// Returns a queue that hands its jobs to the writer only when the current runtime has no other
    /// task to run. The groups append one after the other, so the writer would otherwise sync for
    /// the first of them alone.
    pub(crate) fn with_batched_handover(self) -> Self {
        let (queue, mut jobs) = mpsc::channel::<WriterJob>(QUEUED_WRITES_MAX);
        let writer = self.queue;
        tokio::spawn(async move {
            while let Some(first) = jobs.recv().await {
                tokio::task::yield_now().await;
                let mut next = Some(first);
                while let Some(job) = next {
                    writer.send(job).await.unwrap_or_else(|unsent| unsent.0.fail());
                    next = jobs.try_recv().ok();
                }
            }
        });
        Self { queue, ..self }
    }

    /// Makes the writer wait for further writes while there is a pace.
    pub(crate) async fn set_pace(&self, pace: Pace) -> Result<(), JournalFailed> {
        self.queue.send(WriterJob::Pace(pace)).await.map_err(|_| JournalFailed)
    }

    /// Queues a write and returns. Calls `done` once the write is durable or has failed.
    pub async fn write(&self, batch: Batch, done: WriteCallback) {
        let job = WriterJob::Write { batch, done: Some(done) };
        self.queue.send(job).await.unwrap_or_else(|unsent| unsent.0.fail());
    }

    /// Queues a lazy write and returns.
    pub(crate) async fn write_lazily(&self, batch: Batch) -> Result<(), JournalFailed> {
        self.queue.send(WriterJob::Write { batch, done: None }).await.map_err(|_| JournalFailed)
    }

    /// Writes a batch and returns once it is durable.
    pub async fn write_through(&self, batch: Batch) -> Result<(), JournalFailed> {
        self.start_write(batch).await.durable().await
    }

    /// Queues a write, and returns without waiting for its sync.
    pub(crate) async fn start_write(&self, batch: Batch) -> PendingWrite {
        let (told, written) = oneshot::channel();
        let done = move |result| {
            let _ = told.send(result); // the caller may be gone
        };
        self.write(batch, Box::new(done)).await;
        PendingWrite(written)
    }

    /// Writes one value and returns once it is durable.
    pub(crate) async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<(), JournalFailed> {
        let mut batch = Batch::default();
        batch.put(key, value);
        self.write_through(batch).await
    }

    /// Runs a function on the writer's thread, after all writes queued before. If it fails, the
    /// journal has failed.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, JournalFailed> {
        let (found, result) = oneshot::channel();
        // The caller may be gone.
        let job =
            WriterJob::Read(Box::new(|store| read(store).map(|value| drop(found.send(value)))));
        self.queue.send(job).await.map_err(|_| JournalFailed)?;
        result.await.map_err(|_| JournalFailed)
    }

    /// Reads a value, after all writes queued before.
    pub async fn get(&self, key: Vec<u8>) -> Result<Option<Vec<u8>>, JournalFailed> {
        self.read(move |store| store.get(&key)).await
    }

    /// Reads pairs as [`Store::scan`] does, after all writes queued before.
    pub async fn scan(
        &self,
        prefix: Vec<u8>,
        after: Vec<u8>,
        max: usize,
    ) -> Result<Vec<Pair>, JournalFailed> {
        self.read(move |store| store.scan(&prefix, &after, max)).await
    }

    /// Returns once the log has failed. Never returns if the log is stopped without a failure.
    pub async fn failed(&self) {
        let mut failed = self.failed.clone();
        if failed.wait_for(|failed| *failed).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Accepts no more writes, finishes those in the queue, and closes the store.
    pub async fn stop(&self) {
        let (told, stopped) = oneshot::channel();
        if self.queue.send(WriterJob::Stop(told)).await.is_ok() {
            let _ = stopped.await; // an error means that it has already stopped
        }
    }

    pub(crate) fn counts(&self) -> &Counts {
        &self.counts
    }
}

impl<S: Store> Writer<S> {
    async fn run(mut self, mut jobs: mpsc::Receiver<WriterJob>) {
        let mut round = Vec::with_capacity(WRITES_PER_BATCH_MAX);
        let mut stops = Vec::new();
        let mut pace = Pace::default();
        let mut maintenance = pin!(sleep(Duration::ZERO));
        let mut is_maintained = true;
        loop {
            let is_due = tokio::select! {
                biased;
                () = &mut maintenance, if is_maintained => true,
                received = jobs.recv_many(&mut round, WRITES_PER_BATCH_MAX) => match received {
                    0 => break,
                    _ => false,
                },
            };
            let linger = pace.interval() / LINGER_DIVISOR;
            // The timer would round a shorter wait up to a millisecond.
            if linger >= Duration::from_millis(1) && !is_due {
                sleep(linger).await;
                let room = WRITES_PER_BATCH_MAX - round.len();
                round.extend(std::iter::from_fn(|| jobs.try_recv().ok()).take(room));
            }
            let mut batch = Batch::default();
            let mut waiting = Vec::new();
            let mut reads = Vec::new();
            for job in round.drain(..) {
                match job {
                    WriterJob::Write { batch: one, done } => {
                        batch.append(one);
                        waiting.extend(done);
                    }
                    WriterJob::Read(read) => reads.push(read),
                    WriterJob::Pace(new) => pace = new,
                    WriterJob::Stop(told) => {
                        jobs.close(); // queued jobs are still handled
                        stops.push(told);
                    }
                }
            }
            if self.seeded_bugs.has(SeededBug::VoteOvertakes) {
                let (votes, others) = split_off_votes(batch);
                batch = others;
                if !votes.is_empty() && self.commit(votes, waiting.len()).await.is_ok() {
                    waiting.drain(..).for_each(|done| done(Ok(())));
                }
            }
            if self.seeded_bugs.has(SeededBug::AckBeforeSync) {
                waiting.drain(..).for_each(|done| done(Ok(())));
            }
            let mut written = self.commit(batch, waiting.len()).await;
            for read in reads {
                if written.is_ok() {
                    written = read(&self.store);
                }
            }
            if is_due && written.is_ok() {
                written = self.store.maintain().map(|pause| {
                    is_maintained = pause.is_some();
                    maintenance.set(sleep(pause.unwrap_or_default()));
                });
            }
            if let Err(error) = &written {
                let error: &dyn std::error::Error = error;
                tracing::error!(error, "failed to write to the write-ahead log, stopping the node");
                self.failed.0.send_replace(true);
                jobs.close();
            }
            for done in waiting {
                done(written.as_ref().copied().map_err(|_| JournalFailed));
            }
            if written.is_err() {
                while let Ok(job) = jobs.try_recv() {
                    if let WriterJob::Stop(told) = job { stops.push(told) } else { job.fail() }
                }
                break;
            }
        }
        drop(self.store); // so that the caller of `stop` can open it again
        for told in stops {
            let _ = told.send(());
        }
    }

    async fn commit(&mut self, batch: Batch, waiting: usize) -> Result<(), StoreError> {
        if !batch.is_empty() {
            self.store.write(batch)?;
        }
        if waiting == 0 {
            return Ok(());
        }
        sync(&mut self.store, self.sync_delay).await?;
        self.counts.writes.fetch_add(waiting as u64, Ordering::Relaxed);
        self.counts.syncs.fetch_add(1, Ordering::Relaxed);
        self.counts.durable.store(self.store.writes(), Ordering::SeqCst);
        Ok(())
    }
}

/// Syncs a store, after `takes` or as long as a simulated disk needs.
pub(super) async fn sync(store: &mut dyn Store, takes: Duration) -> Result<(), StoreError> {
    let mut waited = Duration::ZERO;
    loop {
        let longer = takes.saturating_sub(waited).max(store.remaining_sync_delay(waited));
        if longer.is_zero() {
            return store.sync();
        }
        sleep(longer).await;
        waited += longer;
    }
}

/// The bug of [`SeededBug::VoteOvertakes`]: splits a batch into its votes and everything else.
fn split_off_votes(batch: Batch) -> (Batch, Batch) {
    let mut votes = Batch::default();
    let mut others = Batch::default();
    for (key, value) in batch.into_changes() {
        let into = if key.starts_with(b"v") { &mut votes } else { &mut others };
        match value {
            Some(value) => into.put(key, value),
            None => into.delete(key),
        }
    }
    (votes, others)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryDisk;
    use parking_lot::Mutex;

    fn put(key: &str) -> Batch {
        let mut batch = Batch::default();
        batch.put(key.into(), key.into());
        batch
    }

    #[tokio::test]
    async fn what_is_said_to_be_durable_is_and_in_order() {
        let disk = MemoryDisk::default();
        let journal = Journal::on_task(disk.open(), Duration::ZERO, SeededBugs::default());
        let order = Arc::new(Mutex::new(Vec::new()));
        for n in 0..100 {
            let order = Arc::clone(&order);
            let disk = disk.clone();
            let done = move |result: Result<(), JournalFailed>| {
                assert_eq!(result, Ok(()));
                order.lock().push(n);
                if n == 99 {
                    disk.crash(0); // loses all writes that are not synced
                }
            };
            journal.write(put(&n.to_string()), Box::new(done)).await;
        }
        journal.stop().await;
        assert_eq!(*order.lock(), (0..100).collect::<Vec<_>>());
        assert_eq!(disk.open().scan(b"", b"", 200).unwrap().len(), 100);
        assert!(disk.syncs() < 100, "one sync for many writes");
    }

    #[tokio::test]
    async fn a_disk_that_fails_fails_everyone_after_it() {
        let disk = MemoryDisk::default();
        let journal = Journal::on_task(disk.open(), Duration::ZERO, SeededBugs::default());
        journal.write_through(put("a")).await.unwrap();
        disk.crash(0);
        assert_eq!(journal.write_through(put("b")).await, Err(JournalFailed));
        assert_eq!(journal.write_through(put("c")).await, Err(JournalFailed));
        journal.failed().await;
    }

    #[tokio::test]
    async fn writes_of_tasks_that_wake_each_other_share_a_sync() {
        let disk = MemoryDisk::default();
        let journal = Journal::on_task(disk.open(), Duration::ZERO, SeededBugs::default());
        let journal = journal.with_batched_handover();
        let queue = journal.clone();
        let one_after_the_other = tokio::spawn(async move {
            let mut writes = Vec::new();
            for key in ["a", "b", "c"] {
                let queue = queue.clone();
                writes.push(tokio::spawn(async move { queue.start_write(put(key)).await }).await);
            }
            writes
        });
        for write in one_after_the_other.await.unwrap() {
            assert_eq!(write.unwrap().durable().await, Ok(()));
        }
        assert_eq!(disk.syncs(), 1);
        journal.stop().await;
        assert_eq!(journal.write_through(put("d")).await, Err(JournalFailed));
    }

    /// A store whose database panics at the first write.
    struct Panicking;

    impl Store for Panicking {
        fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            Ok(None)
        }
        fn scan(&self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<Pair>, StoreError> {
            Ok(Vec::new())
        }
        fn write(&mut self, _: Batch) -> Result<(), StoreError> {
            panic!("lock is poisoned")
        }
        fn sync(&mut self) -> Result<(), StoreError> {
            Ok(())
        }
        fn writes(&self) -> u64 {
            0
        }
        fn reader(&self) -> crate::StoreReader {
            Arc::new(|_| Ok(None))
        }
    }

    #[tokio::test]
    async fn a_database_that_panics_has_failed() {
        let journal = Journal::on_thread("panicking", Panicking, Duration::ZERO).unwrap();
        assert_eq!(journal.write_through(put("a")).await, Err(JournalFailed));
        let failed = tokio::time::timeout(Duration::from_secs(10), journal.failed()).await;
        assert_eq!(failed, Ok(()), "nobody would stop this node");
    }

    #[tokio::test]
    async fn reads_see_all_writes_before_them() {
        let disk = MemoryDisk::default();
        let journal = Journal::on_task(disk.open(), Duration::ZERO, SeededBugs::default());
        for key in ["a1", "a2", "a3", "b1"] {
            journal.write_lazily(put(key)).await.unwrap();
        }
        let keys = async |after: &str, max| {
            let pairs = journal.scan(b"a".to_vec(), after.into(), max).await.unwrap();
            pairs.into_iter().map(|(key, _)| String::from_utf8(key).unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(keys("", 9).await, ["a1", "a2", "a3"]);
        assert_eq!(keys("a1", 1).await, ["a2"]);
        assert_eq!(journal.get(b"b1".to_vec()).await.unwrap(), Some(b"b1".to_vec()));
        journal.stop().await;
        assert!(journal.scan(Vec::new(), Vec::new(), 1).await.is_err());
    }

    #[tokio::test]
    async fn a_lazy_write_costs_no_sync() {
        let disk = MemoryDisk::default();
        let journal = Journal::on_task(disk.open(), Duration::ZERO, SeededBugs::default());
        journal.write_lazily(put("a")).await.unwrap();
        journal.write_lazily(put("b")).await.unwrap();
        journal.stop().await;
        assert_eq!(disk.syncs(), 0);
    }
}
