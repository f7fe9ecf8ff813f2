//! Runs work that grows with the size of a state, such as restoring a snapshot. It must stay off
//! the thread for consensus, because a pause there causes elections and makes the node look dead.

use parking_lot::Mutex;
use std::panic::resume_unwind;

/// Partitions that a starting node loads at once. It does not depend on the number of cores, so
/// that a simulation replays on any machine.
pub(crate) const PARALLEL_LOADS_MAX: usize = 8;

/// Where long work runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workers {
    Threads,
    /// On the caller's thread, because a deterministic simulation has no other.
    Inline,
}

impl Workers {
    /// Runs `work`, and passes its panic on. Dropping the future does not cancel it.
    pub(crate) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if self == Self::Inline {
            return work();
        }
        match tokio::task::spawn_blocking(work).await.map_err(|error| error.try_into_panic()) {
            Ok(result) => result,
            Err(Ok(panic)) => resume_unwind(panic),
            // The runtime is shutting down, and drops the caller next.
            Err(Err(_cancelled)) => std::future::pending().await,
        }
    }

    /// Maps items in parallel, and blocks until all are done. The results are in any order.
    pub(crate) fn map<I: Send, T: Send>(
        self,
        items: impl Iterator<Item = I> + Send,
        work: impl Fn(I) -> T + Sync,
    ) -> Vec<T> {
        if self == Self::Inline {
            return items.map(work).collect();
        }
        let queue = Mutex::new(items);
        let drain = || std::iter::from_fn(|| queue.lock().next()).map(&work).collect::<Vec<_>>();
        std::thread::scope(|scope| {
            let threads = [(); PARALLEL_LOADS_MAX].map(|()| scope.spawn(drain));
            let results = threads.into_iter().map(|thread| thread.join());
            results.flat_map(|result| result.unwrap_or_else(|panic| resume_unwind(panic))).collect()
        })
    }
}
