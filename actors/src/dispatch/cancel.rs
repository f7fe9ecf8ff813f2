//! A rider or an operator cancels a booking.
//!
//! A cancel is acknowledged only when two conditions hold. Every offer that was open at the cancel
//! is released, and the pushes to the drivers' phones have been written. After that no phone shows
//! an offer of the booking.

use super::{Dispatcher, Message, RELEASE_TIMEOUT};
use crate::penalties::penalise_rider;
use proto::BookingId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::{Attempt, Booking, BookingState, Initiator};
use proto::rpc::{CancelBooking, SearchAgain};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout for a booking's actor to return its attempts. The actor may be committing a command, and
/// a cancel does not wait long for that.
const ATTEMPTS_TIMEOUT: Duration = Duration::from_millis(100);

impl Dispatcher {
    /// Cancels a booking for its rider or an operator. If the booking has a driver, the trip must
    /// be cancelled instead.
    pub(crate) async fn cancel(&self, request: CancelBooking) -> Result<Booking, Refusal> {
        let CancelBooking { booking: id, rider, reason, idempotency } = request;
        let booking = self.store.booking(id).await?;
        if rider.is_some_and(|rider| rider != booking.rider) {
            return Err(Code::Unauthorized.into());
        }
        let by = if rider.is_some() { Initiator::Rider } else { Initiator::System };
        let attempts = match booking.state.is_searching() {
            true => self.current_attempts(id).await,
            false => Vec::new(),
        };
        let command = Command::CancelBooking { booking: id, by, reason, attempts };
        let cancelled = self.store.propose::<Booking>(idempotency, command).await?;
        self.stop_search(id);
        if by == Initiator::Rider {
            penalise_rider(&self.env, &self.store, id);
        }
        match timeout(RELEASE_TIMEOUT, self.offers.release_all(&cancelled)).await {
            Ok(()) => Ok(cancelled),
            Err(_) => {
                let detail = "cancelled, but drivers may still see its offers; retry to confirm";
                Err(Refusal::new(Code::Retry, detail))
            }
        }
    }

    /// Replaces a booking that has found no driver, and returns the new one.
    pub(crate) async fn search_again(&self, request: SearchAgain) -> Result<Booking, Refusal> {
        let SearchAgain { booking, idempotency } = request;
        let attempts = self.current_attempts(booking).await;
        let replacement = self.env.booking_id(booking.slot());
        let command = Command::SearchAgain { booking, replacement, attempts };
        let next = self.store.propose::<Booking>(idempotency, command).await?;
        // First, so that a driver with an offer of the old booking is free for the new one.
        self.clean_up_cancelled(booking).await;
        self.recover(next.id);
        Ok(next)
    }

    /// Stops the search and the trip of a booking, if a trip that came back from a phone, an edit or a new
    /// search has cancelled it. Nothing depends on it: a lost message only delays the release of drivers.
    pub(crate) async fn clean_up_cancelled(&self, id: BookingId) {
        let Ok(booking) = self.store.booking(id).await else { return };
        if !matches!(booking.state, BookingState::Cancelled { .. }) {
            return;
        }
        self.stop_search(id);
        if let Some(trip) = booking.trip {
            (self.recover_trip)(trip);
        }
        let _late = timeout(RELEASE_TIMEOUT, self.offers.release_all(&booking)).await;
    }

    /// Returns the attempts so far, if the booking's actor runs here and responds in time.
    pub(super) async fn current_attempts(&self, booking: BookingId) -> Vec<Attempt> {
        let (reply, response) = oneshot::channel();
        self.actors.send_if_running(booking, Message::Attempts(reply));
        timeout(ATTEMPTS_TIMEOUT, response).await.ok().and_then(Result::ok).unwrap_or_default()
    }
}
