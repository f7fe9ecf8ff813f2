//! Limits how many tests run at once. Most clusters wait most of the time, so two tests run side by
//! side. A test that measures time has the machine to itself.

use parking_lot::{Condvar, Mutex};

/// Number of clusters that may run at once.
const PLACES: usize = 2;

static TAKEN: Mutex<usize> = Mutex::new(0);
static LEFT: Condvar = Condvar::new();

/// Places of a test, which are given back when this is dropped.
#[derive(Debug)]
pub(crate) struct Turn(usize);

impl Turn {
    /// Waits for a place beside another test.
    pub(crate) fn beside() -> Self {
        Self::take(1)
    }

    /// Waits until no other test runs.
    pub(crate) fn alone() -> Self {
        Self::take(PLACES)
    }

    /// Needs no place, for a second small cluster of a test that has one. If both took places, two
    /// such tests could wait for each other for ever.
    pub(crate) const fn shared() -> Self {
        Self(0)
    }

    fn take(places: usize) -> Self {
        let mut taken = TAKEN.lock();
        LEFT.wait_while(&mut taken, |taken| *taken + places > PLACES);
        *taken += places;
        Self(places)
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *TAKEN.lock() -= self.0;
        LEFT.notify_all();
    }
}
