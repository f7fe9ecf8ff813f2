//! Bookings with several trips that phones bring back. That happens if the booking had changed to a
//! better driver, and the phone of the first one had not received it before the region was lost.
//!
//! The booking goes on with the latest trip. Like every former trip, the others stay in its list of
//! offers.

use super::{Decision, assign};
use proto::record::Trip;
use proto::record::events::event::EventKind;
use proto::record::rides::booking::{Booking, OFFERS_MAX, OfferState};
use proto::{Code, TripId};

/// Gives a booking to the driver of a restored trip. `copy` is the booking that came with it.
/// Returns the booking's former trip, which ends.
pub fn take_over(
    booking: &mut Booking,
    copy: &Booking,
    trip: &Trip,
    events: &mut Vec<EventKind>,
) -> Result<Option<TripId>, Code> {
    add_offers(booking, copy, OfferState::Pending);
    match assign(booking, trip.offer, trip.driver, trip.id, events)? {
        Decision::Assigned { former_trip, .. } => {
            (booking.method, booking.quote) = (copy.method, copy.quote);
            Ok(former_trip)
        }
        Decision::AlreadyAssigned(_) => Ok(None),
    }
}

/// Notes a restored trip that the booking does not go on with. `copy` is the booking that came with
/// it.
pub fn add_former(booking: &mut Booking, copy: &Booking, trip: TripId) {
    add_offers(booking, copy, OfferState::Reassigned { trip });
}

/// Adds the offers of a copy. If the list is full, an offer that came to nothing makes room.
fn add_offers(booking: &mut Booking, copy: &Booking, state: OfferState) {
    for (offer, _) in &copy.offers {
        booking.offers.retain(|(known, _)| known.id != offer.id);
        if booking.offers.len() >= OFFERS_MAX
            && let Some(place) =
                booking.offers.iter().position(|(_, state)| ended_without_trip(*state))
        {
            booking.offers.remove(place);
        }
        booking.attempt = booking.attempt.max(offer.attempt);
        booking.offers.push((offer.clone(), state));
    }
}

fn ended_without_trip(state: OfferState) -> bool {
    match state {
        OfferState::Declined | OfferState::Expired | OfferState::Cancelled => true,
        OfferState::Pending | OfferState::Accepted | OfferState::Reassigned { .. } => false,
    }
}
