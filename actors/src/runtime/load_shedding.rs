//! The signal for load shedding. Measures whether this node is overloaded: how long a ready task
//! waits for a thread, behind all that was ready before it.

use super::Runtime;
use crate::load_shedding::{Overload, Work};
use crate::matching::dispatch::REBID_MS;
use parking_lot::MutexGuard;
use proto::code::{Code, RETRY_AFTER_MS, Refusal};
use proto::rpc::CreateBooking;
use std::sync::Arc;
use std::time::Duration;

/// Interval between measurements.
const LOOK_EVERY: Duration = Duration::from_millis(25);

impl Runtime {
    /// Measures until the runtime stops. It must run on threads that are not overloaded themselves.
    pub(crate) async fn measure_lag(self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let clock = Arc::clone(&self.deps().clock);
            let sent_us = clock.precise_us();
            let Ok(served_us) = self.0.threads.spawn(async move { clock.precise_us() }).await
            else {
                return;
            };
            let now = self.deps().clock.mono();
            self.overload().waited(now, served_us.saturating_sub(sent_us));
        }
    }

    /// Returns true if a booking of this age may search now. A new one always may.
    pub(crate) fn may_search(&self, age_ms: u32) -> bool {
        let now = self.deps().clock.mono();
        let may = u64::from(age_ms) < REBID_MS || self.overload().admits(now, Work::Again);
        if !may {
            self.0.counters.searches_deferred.add(1);
        }
        may
    }

    /// Returns an error if this node accepts no new bookings at the moment. The error says when to
    /// retry. A repeated request gets its first response, because its booking was admitted before.
    pub(crate) fn may_book(&self, request: &CreateBooking) -> Result<(), Refusal> {
        let now = self.deps().clock.mono();
        // A repetition must not take the place of a new booking.
        let is_repeated =
            request.idempotency.is_some_and(|it| self.has_responded(request.rider, it));
        if is_repeated || self.overload().admits(now, Work::New) {
            return Ok(());
        }
        self.0.counters.overloaded.add(1);
        let detail = "this node is overloaded; this request created no booking; retry later";
        let retry_after_ms = Some(self.back_in_ms().max(RETRY_AFTER_MS));
        Err(Refusal { retry_after_ms, ..Refusal::new(Code::Overloaded, detail) })
    }

    pub(crate) fn overload(&self) -> MutexGuard<'_, Overload> {
        self.0.overload.lock()
    }
}
