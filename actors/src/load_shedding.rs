//! The signal for load shedding. Measures whether this node is overloaded: how long a ready task
//! waits behind all that was ready before it, on the threads of the actors and then on that of
//! consensus. Each step of a ride passes both.

use crate::env::Env;
use crate::store::{Store, has_responded};
use domain::load_shedding::{Overload, Work};
use domain::matching::dispatch::SEARCH_BACKOFF_MS;
use ledger::Pace;
use membership::Membership;
use parking_lot::{Mutex, MutexGuard};
use proto::code::{Code, RETRY_AFTER_MS, Refusal};
use proto::record::command::Idempotency;
use proto::rpc::CreateBooking;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Handle;

/// Interval between measurements.
const PROBE_INTERVAL: Duration = Duration::from_millis(25);
/// With a shorter mean wait than this, in microseconds, a quarter of the measurements are enough.
const LOW_LAG_US: u64 = 2_000;
/// The shortest retry delay for a refused read, in milliseconds. A refusal costs CPU too.
const READ_RETRY_AFTER_MS: u32 = 1_000;

/// Counts a read that can wait as in progress, until it is dropped.
pub struct ReadPermit(Arc<LoadShedder>);

impl Drop for ReadPermit {
    fn drop(&mut self) {
        self.0.overload().end_read();
    }
}

/// Counts a new booking as in progress, until it is dropped.
pub(crate) struct BookingPermit(Arc<LoadShedder>);

impl Drop for BookingPermit {
    fn drop(&mut self) {
        self.0.overload().end_booking();
    }
}

pub(crate) struct LoadShedder {
    pub(crate) env: Arc<Env>,
    pub(crate) store: Arc<Store>,
    pub(crate) overload: Mutex<Overload>,
}

impl LoadShedder {
    /// Measures until the runtime stops. It must run on the thread for consensus.
    pub(crate) async fn measure_lag(
        self: Arc<Self>,
        threads: Handle,
        pace: Pace,
        membership: Membership,
    ) {
        let clock = &self.env.clock;
        loop {
            let is_calm = self.overload().mean_us() < LOW_LAG_US;
            tokio::time::sleep(if is_calm { 4 * PROBE_INTERVAL } else { PROBE_INTERVAL }).await;
            let sent_us = clock.precise_us();
            if threads.spawn(requeue()).await.is_err() {
                return;
            }
            requeue().await;
            // Each of the two threads may have slept, on average for half of its pace.
            let slept = (pace.interval() + pace.interval_for_clients()) / 2;
            let pace_us = u64::try_from(slept.as_micros()).unwrap_or(0);
            let waited_us = clock.precise_us().saturating_sub(sent_us).saturating_sub(pace_us);
            let view = membership.view();
            // A node with stuck workers never withdraws its request, but it loses its weight.
            let peers = view.members().iter().filter(|it| it.id != view.me() && it.weight > 0);
            let mut overload = self.overload();
            overload.set_overloaded_peers(
                peers.filter(|it| it.is_overloaded).count(),
                view.members().len(),
            );
            overload.record_lag(clock.mono(), waited_us);
            membership.set_overloaded(overload.needs_backpressure());
        }
    }

    /// Returns true if a booking of this age may search now. A new one always may.
    pub(crate) fn may_search(&self, age_ms: u32) -> bool {
        let now = self.env.clock.mono();
        let may = u64::from(age_ms) < SEARCH_BACKOFF_MS
            || self.overload().admits(now, Work::RepeatedSearch);
        if !may {
            self.env.counters.searches_deferred.add(1);
        }
        may
    }

    /// Returns an error if this node accepts no new bookings at the moment. The error says when to
    /// retry. A repeated request gets its first response, because its booking was admitted before.
    pub(crate) fn admit_booking(
        self: &Arc<Self>,
        request: &CreateBooking,
    ) -> Result<BookingPermit, Refusal> {
        let now = self.env.clock.mono();
        let is_repeated = |requested: Idempotency| {
            has_responded(&self.store.partitions, request.rider, requested.key) == Ok(true)
        };
        // A repetition must not take the place of a new booking.
        let is_limited = self.overload().limits_bookings();
        if !is_limited
            || request.idempotency.is_some_and(is_repeated)
            || self.overload().admits(now, Work::NewBooking)
        {
            return Ok(self.booking_permit());
        }
        self.env.counters.overloaded.add(1);
        let detail = "this node is overloaded; this request created no booking; retry later";
        let retry_after_ms = Some(self.overload().retry_after_ms().max(RETRY_AFTER_MS));
        Err(Refusal { retry_after_ms, ..Refusal::new(Code::Overloaded, detail) })
    }

    /// Returns a permit whatever the limit, for a booking that is admitted already.
    pub(crate) fn booking_permit(self: &Arc<Self>) -> BookingPermit {
        self.overload().begin_booking();
        BookingPermit(Arc::clone(self))
    }

    pub(crate) async fn admit_read(self: &Arc<Self>) -> Result<ReadPermit, Refusal> {
        if !self.overload().try_begin_read(self.env.clock.mono()) {
            self.env.counters.reads_shed.add(1);
            let detail = "this node is overloaded, and serves rides before reads; retry later";
            let retry_after_ms = Some(self.overload().retry_after_ms().max(READ_RETRY_AFTER_MS));
            return Err(Refusal { retry_after_ms, ..Refusal::new(Code::Overloaded, detail) });
        }
        let permit = ReadPermit(Arc::clone(self));
        if self.overload().limits_reads() {
            // Other work goes first. Without this, reads that never wait would never count as
            // concurrent.
            tokio::task::yield_now().await;
        }
        Ok(permit)
    }

    pub(crate) fn overload(&self) -> MutexGuard<'_, Overload> {
        self.overload.lock()
    }
}

/// Puts the current task at the back of its worker's run queue, as tokio does with a task that
/// wakes itself. A newly spawned task would skip that queue through the LIFO slot, and `yield_now`
/// would also wait for the next poll of the I/O driver.
async fn requeue() {
    let mut has_queued = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_queued, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn the_probe_waits_behind_all_ready_tasks() {
        let probe = tokio::spawn(async {
            let finished = Arc::new(AtomicUsize::new(0));
            for _ in 0..100 {
                let finished = Arc::clone(&finished);
                tokio::spawn(async move { finished.fetch_add(1, Ordering::Relaxed) });
            }
            requeue().await;
            finished.load(Ordering::Relaxed)
        });
        assert_eq!(probe.await.unwrap(), 100);
    }
}
