//! Stores explanations of the bookings that this node dispatched: for a day, in a separate index of
//! limited size. They are written beside the dispatch, in one batch a second. If too many wait,
//! an explanation is dropped and counted, because no ride may wait for its explanation.

use actors::deps::Explanations;
use futures_util::future::BoxFuture;
use ledger::{CappedStore, IndexStore, StoreError};
use parking_lot::Mutex;
use proto::record::matching::explain::Explanation;
use proto::units::Clock;
use proto::{BookingId, codec};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The most stored data, in bytes of values: 20,000 bookings of 3 KB. Until sled has cleaned up,
/// its files are up to three times as large.
const STORED_BYTES_MAX: u64 = 64 << 20;
/// How long explanations are stored, in milliseconds.
const AGE_MAX_MS: u64 = 24 * 60 * 60 * 1_000;
/// The cache of the index in memory, in bytes. It is small, because most explanations are never
/// read.
pub(crate) const CACHE_BYTES: u64 = 2 << 20;
/// Maximum number of explanations that wait to be written. At 3 KB each, they take 6 MB.
const QUEUED_WRITES_MAX: usize = 2_048;
/// The time between two writes.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct ExplanationStore {
    index: CappedStore,
    clock: Arc<dyn Clock>,
    /// The encoded explanations that are not written yet, by their keys.
    pending: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
    dropped: AtomicU64,
}

impl ExplanationStore {
    /// Opens the store in `index_store`, which must not be used for anything else.
    pub(crate) fn open(
        index_store: Box<dyn IndexStore>,
        clock: Arc<dyn Clock>,
    ) -> Result<Arc<Self>, StoreError> {
        let index = CappedStore::open(index_store, STORED_BYTES_MAX, AGE_MAX_MS)?;
        let pending = Mutex::default();
        let dropped = AtomicU64::new(0);
        Ok(Arc::new(Self { index, clock, pending, dropped }))
    }

    /// Writes the waiting explanations, for as long as the node runs.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(WRITE_INTERVAL).await;
            self.write();
        }
    }

    /// Writes to sled's memory. A thread of sled writes the file.
    fn write(&self) {
        let waiting = std::mem::take(&mut *self.pending.lock());
        if !waiting.is_empty()
            && let Err(error) = self.index.put(&waiting, self.clock.trusted().0)
        {
            tracing::warn!(
                explanations = waiting.len(), %error,
                "failed to store dispatch explanations; dropping them"
            );
        }
    }

    /// Returns how many explanations found the queue full.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// Writes what waits, and closes the files.
    pub(crate) fn close(&self) {
        self.write();
        self.index.close();
    }
}

fn key(booking: BookingId, term: u64) -> Vec<u8> {
    [&booking.to_raw().to_be_bytes()[..], &term.to_be_bytes()].concat()
}

impl Explanations for ExplanationStore {
    fn save(&self, booking: BookingId, explanation: Explanation) {
        let mut waiting = self.pending.lock();
        if waiting.len() < QUEUED_WRITES_MAX {
            waiting.insert(key(booking, explanation.term), codec::encode(&explanation));
        } else {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn load(&self, booking: BookingId) -> BoxFuture<'_, Vec<Explanation>> {
        Box::pin(async move {
            self.write();
            let prefix = booking.to_raw().to_be_bytes();
            let told = self.index.with_prefix(&prefix, self.clock.trusted().0);
            let told = told.unwrap_or_else(|error| {
                tracing::warn!(%booking, %error, "failed to read dispatch explanations");
                Vec::new()
            });
            // Explanations of another build may have another format, and are skipped.
            told.iter().rev().filter_map(|explanation| codec::decode(explanation).ok()).collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use ledger::MemoryIndex;
    use proto::{NodeId, Slot, WallMs};

    fn explanation(term: u64) -> Explanation {
        Explanation { node: NodeId(1), term, searches: Vec::new(), forgotten: 0, under_way: false }
    }

    #[tokio::test]
    async fn an_explanation_is_kept_for_each_term_and_dropped_where_too_many_wait() {
        let clock = Arc::new(SystemClock::new());
        let book = ExplanationStore::open(Box::new(MemoryIndex::default()), clock).unwrap();
        let booking = |n| BookingId::generate(Slot(1), WallMs(1), n);
        for term in [3, 4] {
            book.save(booking(1), explanation(term));
        }
        for n in 0..QUEUED_WRITES_MAX as u64 {
            book.save(booking(2 + n), explanation(1));
        }
        assert_eq!(book.dropped(), 2);
        assert_eq!(book.load(booking(1)).await, [explanation(3), explanation(4)]);
    }
}
