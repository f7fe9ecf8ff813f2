//! Limits how many clusters run at once, because nodes that get no CPU time fail for no reason. A
//! test that measures time has the machine to itself.
//!
//! Such a test does not hold back the others while it waits. So if there are enough test threads,
//! as in `.ci/test-runner`, all of them run at the end, and the machine is drained only once.

use parking_lot::{Condvar, Mutex};
use std::num::NonZeroUsize;
use std::sync::LazyLock;

/// Number of clusters that may run at once: `HANSOM_TEST_CLUSTERS`, or else two per core, because
/// their nodes mostly wait.
static PERMITS: LazyLock<usize> = LazyLock::new(|| match std::env::var("HANSOM_TEST_CLUSTERS") {
    Ok(text) => text.parse::<NonZeroUsize>().expect("HANSOM_TEST_CLUSTERS is above 0").get(),
    Err(_) => 2 * std::thread::available_parallelism().map_or(1, NonZeroUsize::get),
});

static PERMITS_TAKEN: Mutex<usize> = Mutex::new(0);
static PERMIT_RELEASED: Condvar = Condvar::new();

/// Places of a test, which are given back when this is dropped.
#[derive(Debug)]
pub(crate) struct ClusterPermit(usize);

impl ClusterPermit {
    /// Waits for a place beside other tests.
    pub(crate) fn acquire() -> Self {
        Self::take(1)
    }

    /// Waits until no other test runs.
    pub(crate) fn acquire_exclusive() -> Self {
        Self::take(*PERMITS)
    }

    /// Needs no place, for a second small cluster of a test that has one. If both took places, two
    /// such tests could wait for each other for ever.
    pub(crate) const fn shared() -> Self {
        Self(0)
    }

    fn take(places: usize) -> Self {
        let mut taken = PERMITS_TAKEN.lock();
        PERMIT_RELEASED.wait_while(&mut taken, |taken| *taken + places > *PERMITS);
        *taken += places;
        Self(places)
    }
}

impl Drop for ClusterPermit {
    fn drop(&mut self) {
        *PERMITS_TAKEN.lock() -= self.0;
        PERMIT_RELEASED.notify_all();
    }
}
