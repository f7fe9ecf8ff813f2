//! Converts bookings and offers to JSON.

pub(crate) mod dispatch;
mod trip;

use crate::people::views::{initiator, names};
pub(crate) use dispatch::{attempts, search_log};
pub(crate) use trip::{past_trip, receipt, trail, trip, trip_at, trip_for, trip_paid, trip_status};

use crate::auth::Identity;
use axum::http::StatusCode;
use proto::record::admin::list::BookingPhase;
use proto::record::pricing::fare::ONE_BP;
use proto::record::rides::driver::Commitment;
use proto::record::{Booking, BookingState, Driver, Offer, OfferState, Place};
use proto::rpc::AcceptReply;
use serde::Serialize;
use utoipa::ToSchema;

pub(crate) fn place(place: Place) -> api::Place {
    api::Place { at: place.point.into(), address: place.address }
}

/// Shows an open offer that the driver's leader has sent, without its fare. The driver's record
/// decides whether an answer is in time.
pub(crate) fn offer(offer: &Offer) -> api::Offer {
    api::Offer {
        offer_id: offer.id,
        booking_id: offer.booking,
        driver_id: offer.driver,
        attempt: offer.attempt,
        rank: offer.rank,
        pickup: offer.pickup.into(),
        destination: offer.destination.into(),
        distance_m: offer.distance_m,
        eta_sec: offer.eta_s,
        estimated_fare_minor: None,
        currency: None,
        estimated_driver_minor: None,
        ride_distance_m: None,
        ride_duration_sec: None,
        payment_method: None,
        pickup_address: None,
        destination_address: None,
        created_at_ms: offer.created_at.0,
        expires_in_ms: offer.ttl_ms.into(),
        shown_ms: offer.shown_ms,
    }
}

/// The reply to an accepted offer: the trip, or the next ride.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Accepted {
    Trip(Box<api::Trip>),
    Next(api::NextRide),
}

/// Returns the reply to an accepted offer, with its status: 201 for a trip, 202 for a next ride.
pub(crate) fn accepted(accepted: AcceptReply) -> (StatusCode, Accepted) {
    match accepted {
        AcceptReply::Trip(of) => (StatusCode::CREATED, Accepted::Trip(Box::new(trip(*of)))),
        AcceptReply::Next { offer: offer_id, booking: booking_id } => {
            let status = api::NextRideStatus::Promised;
            let next = api::NextRide { offer_id, booking_id, status };
            (StatusCode::ACCEPTED, Accepted::Next(next))
        }
    }
}

/// Lists the offers that a driver can answer, without their fares.
pub(crate) fn offers(driver: &Driver) -> api::Offers {
    let held = driver.commitments().filter_map(|commitment| match commitment {
        Commitment::Offered { offer: held } => Some(offer(held)),
        Commitment::Accepted { .. } => None,
    });
    api::Offers { offers: held.collect() }
}

/// A booking. A driver with an open offer for it gets that offer instead.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub(crate) enum BookingOrOffer {
    Booking(Box<api::Booking>),
    Offer(Box<api::Offer>),
}

pub(crate) const fn booking_status(phase: BookingPhase) -> api::BookingStatus {
    match phase {
        BookingPhase::Searching => api::BookingStatus::Pending,
        BookingPhase::Promised => api::BookingStatus::Promised,
        BookingPhase::Assigned => api::BookingStatus::Assigned,
        BookingPhase::Completed => api::BookingStatus::Completed,
        BookingPhase::Paid => api::BookingStatus::Paid,
        BookingPhase::Cancelled => api::BookingStatus::Cancelled,
        BookingPhase::Expired => api::BookingStatus::RequestExpired,
    }
}

/// Shows a booking as its rider may see it.
pub(crate) fn booking(booking: Booking) -> api::Booking {
    booking_for(Identity::Rider(booking.rider), booking)
}

/// Shows a booking without the ids of drivers that `asker` may not see.
pub(crate) fn booking_for(caller: Identity, booking: Booking) -> api::Booking {
    let status = booking_status(BookingPhase::from(&booking.state));
    let mut cancelled_by = None;
    let mut cancellation_reason = None;
    if let BookingState::Cancelled { by, reason } = &booking.state {
        cancelled_by = Some(initiator(*by));
        cancellation_reason = Some(reason.clone()).filter(|reason| !reason.is_empty());
    }
    let has = |state: &OfferState| matches!(state, OfferState::Accepted | OfferState::Promised);
    let won = booking.offers.iter().find(|(_, state)| has(state));
    api::Booking {
        booking_id: booking.id,
        rider_id: booking.rider,
        status,
        attempt: booking.attempt,
        vehicle_type: booking.need.kind,
        seats: booking.need.seats,
        capabilities: names(booking.need.capabilities),
        driver_id: won.map(|(offer, _)| offer.driver),
        trip_id: booking.trip,
        dispatch_attempts: attempts(&booking),
        offers: dispatch::offers(&booking, caller),
        cancelled_by,
        cancellation_reason,
        payment_method: booking.payment_method,
        estimated_fare_minor: booking.quote.total_minor,
        total_minor: None,
        estimated_distance_m: booking.quote.distance_m,
        estimated_duration_sec: booking.quote.duration_s,
        currency: booking.quote.tariff.currency.to_string(),
        surge_multiplier: f64::from(booking.quote.surge_bp) / f64::from(ONE_BP),
        city_id: booking.need.city.0,
        replaces: booking.replaces,
        replaced_by: booking.replaced_by,
        created_at_ms: booking.created_at.0,
        updated_at_ms: booking.updated_at.0,
        pickup: place(booking.pickup),
        destination: place(booking.destination),
    }
}
