//! The order in which requests are served. While the node keeps up, the oldest request is first.
//! While it is overloaded, the newest one is: the caller of the oldest has probably given up, and
//! an offer that is served last expires before its driver sees it. Source: B. Maurer, "Fail at
//! Scale", ACM Queue 2015, adaptive LIFO.

use ledger::BoxFuture;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// A queued request: the future that serves it.
type Job = BoxFuture<'static, ()>;

/// The queued requests. [`super::IN_FLIGHT_MAX`] limits their number.
#[derive(Default)]
pub(crate) struct Turns(Mutex<VecDeque<Job>>);

impl Turns {
    /// Adds a request. The caller must also start a task that serves the [`next`](Self::next) one.
    pub(crate) fn add(&self, job: Job) {
        self.0.lock().push_back(job);
    }

    /// Returns the request to serve next.
    pub(crate) fn next(&self, newest_first: bool) -> Option<Job> {
        let mut waiting = self.0.lock();
        if newest_first { waiting.pop_back() } else { waiting.pop_front() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[tokio::test]
    async fn an_overloaded_node_serves_the_newest_first_and_forgets_none() {
        let served = Arc::new(Mutex::new(Vec::new()));
        let turns = Turns::default();
        for number in 0..4 {
            let served = Arc::clone(&served);
            turns.add(Box::pin(async move { served.lock().push(number) }));
        }
        for newest_first in [false, true, true, false] {
            turns.next(newest_first).unwrap().await;
        }
        assert_eq!(*served.lock(), [0, 3, 2, 1]);
        assert!(turns.next(true).is_none());
    }
}
