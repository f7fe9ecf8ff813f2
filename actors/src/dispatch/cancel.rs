//! A rider or an operator cancels a booking.
//!
//! A cancel is acknowledged only when two conditions hold. Every offer that was open at the cancel
//! is released, and the pushes to the drivers' phones have been written. After that no phone shows
//! an offer of the booking.

use super::{Dispatcher, Message, RELEASE_TIMEOUT};
use crate::penalties::penalise_rider;
use domain::rides::trip::pickup;
use proto::BookingId;
use proto::code::{Code, Refusal};
use proto::record::command::{CarLocation, Command};
use proto::record::{Attempt, Booking, Initiator, Key, Trip};
use proto::rpc::{CancelBooking, SearchAgain};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout for a booking's actor to return its attempts. The actor may be committing a command, and
/// a cancel does not wait long for that.
const ATTEMPTS_TIMEOUT: Duration = Duration::from_millis(100);

impl Dispatcher {
    /// Cancels a booking for its rider or an operator, with its trip if it has one.
    pub(crate) async fn cancel(&self, request: CancelBooking) -> Result<Booking, Refusal> {
        let CancelBooking { booking: id, rider, reason, staff, idempotency, max_fee_minor } =
            request;
        let booking = self.store.booking(id).await?;
        if rider.is_some_and(|rider| rider != booking.rider) {
            return Err(Code::Unauthorized.into());
        }
        let attempts =
            if booking.state.is_searching() { self.current_attempts(id).await } else { Vec::new() };
        let trip = booking.trip.and_then(|id| self.store.read_local::<Trip>(Key::Trip(id)));
        let CarLocation { at: car, is_silent, .. } = match trip {
            Some(trip) => self.locate_for_cancellation(&trip).await,
            None => CarLocation::default(),
        };
        let region = self.env.region;
        let by = if rider.is_some() { Initiator::Rider } else { Initiator::System };
        let command = Command::CancelBooking {
            booking: id,
            by,
            reason,
            attempts,
            car,
            region,
            staff,
            is_silent,
            max_fee_minor,
        };
        let cancelled: Booking = self.store.propose(idempotency, command).await?;
        if rider.is_some() {
            penalise_rider(&self.env, &self.store, id);
        }
        if cancelled.trip.is_some() {
            // The search ended with the assignment. The trip's actor releases the driver.
            return Ok(cancelled);
        }
        match timeout(RELEASE_TIMEOUT, self.offers.release_all(&cancelled)).await {
            Ok(()) => Ok(cancelled),
            Err(_) => {
                let detail = "cancelled, but drivers may still see its offers; retry to confirm";
                Err(Refusal::new(Code::Retry, detail))
            }
        }
    }

    /// Looks up the car of a trip, because the fee for a cancellation depends on it.
    pub(crate) async fn locate_for_cancellation(&self, trip: &Trip) -> CarLocation {
        if !pickup::is_before_start(trip) {
            return CarLocation::default();
        }
        let seen = self.offers.peers.last_position(trip.driver).await;
        CarLocation {
            at: seen.map(|seen| self.waiting_cars.position(trip, seen)),
            is_silent: Some(seen.is_none()),
            ..CarLocation::default()
        }
    }

    /// Replaces a booking that has found no driver, and returns the new one.
    pub(crate) async fn search_again(&self, request: SearchAgain) -> Result<Booking, Refusal> {
        let SearchAgain { booking, idempotency } = request;
        let attempts = self.current_attempts(booking).await;
        let replacement = self.env.booking_id(booking.slot());
        let command = Command::SearchAgain { booking, replacement, attempts };
        self.store.propose(idempotency, command).await
    }

    /// Returns the attempts so far, if the booking's actor runs here and responds in time.
    pub(super) async fn current_attempts(&self, booking: BookingId) -> Vec<Attempt> {
        let (reply, response) = oneshot::channel();
        self.actors.send_if_running(booking, Message::Attempts(reply));
        timeout(ATTEMPTS_TIMEOUT, response).await.ok().and_then(Result::ok).unwrap_or_default()
    }
}
