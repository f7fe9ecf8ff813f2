//! Admission control. It bounds the requests in flight, because ractor's mailboxes are unbounded.
//!
//! While the node keeps up, the oldest request is first.
//! While it is overloaded, the newest one is: the caller of the oldest has probably given up, and
//! an offer that is served last expires before its driver sees it. Source: B. Maurer, "Fail at
//! Scale", ACM Queue 2015, adaptive LIFO.

use super::Handlers;
use crate::IN_FLIGHT_MAX;
use crate::env::Env;
use crate::load_shedding::LoadShedder;
use crate::supervisor::response_of;
use futures_util::FutureExt;
use ledger::BoxFuture;
use ledger::spans;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::rpc::{ActorRequest, Context};
use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};

/// A queued request: the future that serves it.
type Job = BoxFuture<'static, ()>;

/// The queued requests. [`IN_FLIGHT_MAX`] limits their number.
#[derive(Default)]
struct RequestQueue(Mutex<VecDeque<Job>>);

impl RequestQueue {
    /// Adds a request. The caller must also start a task that serves the [`next`](Self::next) one.
    fn add(&self, job: Job) {
        self.0.lock().push_back(job);
    }

    /// Returns the request to serve next.
    fn next(&self, newest_first: bool) -> Option<Job> {
        let mut waiting = self.0.lock();
        if newest_first { waiting.pop_back() } else { waiting.pop_front() }
    }
}

pub(crate) struct Admission {
    permits: Arc<Semaphore>,
    queue: RequestQueue,
    threads: Handle,
    env: Arc<Env>,
    shedder: Arc<LoadShedder>,
    handlers: Arc<Handlers>,
}

impl Admission {
    pub(crate) fn new(handlers: &Arc<Handlers>) -> Arc<Self> {
        Arc::new(Self {
            permits: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
            queue: RequestQueue::default(),
            threads: Handle::current(),
            env: handlers.env.clone(),
            shedder: handlers.shedder.clone(),
            handlers: handlers.clone(),
        })
    }

    pub(crate) async fn serve(
        self: &Arc<Self>,
        request: ActorRequest,
        context: Context,
    ) -> Result<Vec<u8>, Refusal> {
        // A refusal must not wait for a thread, behind the work that overloads the node.
        let booking_permit = if let ActorRequest::CreateBooking(rpc) = &request {
            Some(self.shedder.admit_booking(rpc)?)
        } else {
            None
        };
        let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else {
            self.env.counters.overloaded.add(1);
            return Err(Code::Overloaded.into());
        };
        if is_notification(&request)
            || is_frequent_read(&request) && !self.shedder.overload().is_far_behind()
        {
            let serving = Box::pin(self.handlers.serve(request, 0));
            let served = AssertUnwindSafe(serving).catch_unwind().await;
            return served.unwrap_or_else(|_| {
                self.env.report_panic("request");
                Err(Refusal::new(Code::Retry, "the request failed"))
            });
        }
        let (response, responded) = oneshot::channel();
        let this = Arc::clone(self);
        let received_at = this.env.clock.mono();
        let received_us = this.env.stage_begins();
        self.queue.add(Box::pin(spans::within(spans::current(), async move {
            let waited_ms = this.env.clock.mono().since(received_at);
            if response.is_closed() || waited_ms > u64::from(context.deadline_ms) {
                this.env.counters.stale.add(1);
                let detail =
                    "the deadline passed while the request was queued; it was not executed";
                let _caller_gone = response.send(Err(Refusal::new(Code::Retry, detail)));
                return;
            }
            let _caller_gone = response.send(this.handlers.serve(request, received_us).await);
            drop((permit, booking_permit));
        })));
        let this = Arc::clone(self);
        self.threads.spawn(async move {
            let newest_first = this.shedder.overload().is_far_behind();
            if let Some(job) = this.queue.next(newest_first) {
                this.env.catch_panic("request", job).await;
            }
        });
        response_of("request", responded).await
    }
}

/// Returns true for the frequent requests that only read, and so may end with their caller.
const fn is_frequent_read(request: &ActorRequest) -> bool {
    matches!(
        request,
        ActorRequest::GetBooking(_)
            | ActorRequest::GetTrip(_)
            | ActorRequest::GetRide(_)
            | ActorRequest::GetRider(_)
            | ActorRequest::GetDriver(_)
            | ActorRequest::Follow(_)
            | ActorRequest::GetChanges(_)
            | ActorRequest::Search(_)
            | ActorRequest::GetAvailability(_)
            | ActorRequest::SearchSharing(_)
    )
}

/// Returns true for the requests that only update memory, and never wait. Even an overloaded node
/// serves them at once. A task for each would cost more than its work, and dropping one causes more
/// work: a booking whose withdrawal is lost is woken for every car that becomes free.
const fn is_notification(request: &ActorRequest) -> bool {
    matches!(
        request,
        ActorRequest::Pings(_)
            | ActorRequest::CopyPositions(_)
            | ActorRequest::UpdateAvailability(_)
            | ActorRequest::UpdateCopy(_)
            | ActorRequest::SetProgress(_)
            | ActorRequest::TellBooking(_)
            | ActorRequest::Wake(_)
            | ActorRequest::Withdraw(_)
            | ActorRequest::Moved(_)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[tokio::test]
    async fn an_overloaded_node_serves_the_newest_first_and_forgets_none() {
        let served = Arc::new(Mutex::new(Vec::new()));
        let queue = RequestQueue::default();
        for number in 0..4 {
            let served = Arc::clone(&served);
            queue.add(Box::pin(async move { served.lock().push(number) }));
        }
        for newest_first in [false, true, true, false] {
            queue.next(newest_first).unwrap().await;
        }
        assert_eq!(*served.lock(), [0, 3, 2, 1]);
        assert!(queue.next(true).is_none());
    }
}
