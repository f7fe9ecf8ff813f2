//! Converts bookings and offers to JSON.

pub(crate) mod dispatch;
mod trip;

use crate::people::views::{initiator, names};
pub(crate) use dispatch::{attempts, search_log};
pub(crate) use trip::{
    Approach, first_payment, past_trip, receipt, route, trail, trail_point, trip, trip_for,
    trip_status, with_approach, with_payment_status,
};

use crate::App;
use crate::auth::Identity;
use crate::pricing::quotes;
use proto::record::admin::list::BookingPhase;
use proto::record::pricing::fare::ONE_BP;
use proto::record::rides::booking::{DeskDetails, Passenger};
use proto::record::rides::itinerary::Company;
use proto::record::{Booking, BookingState, CityId, Driver, Offer, OfferState, Phone, Place};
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
        share: offer.spec.company == Company::Riders,
        boxes: (offer.spec.company == Company::Goods).then_some(offer.spec.load),
        stops: Vec::new(),
        pickup_at_ms: None,
        adds_sec: None,
        itinerary: None,
    }
}

/// Lists the offers that a driver can answer, without their fares.
pub(crate) fn offers(driver: &Driver) -> api::Offers {
    api::Offers { offers: driver.offered().map(offer).into_iter().collect() }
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
        BookingPhase::Scheduled => api::BookingStatus::Scheduled,
        BookingPhase::Assigned => api::BookingStatus::Assigned,
        BookingPhase::Completed => api::BookingStatus::Completed,
        BookingPhase::Paid => api::BookingStatus::Paid,
        BookingPhase::Cancelled => api::BookingStatus::Cancelled,
        BookingPhase::Expired => api::BookingStatus::RequestExpired,
    }
}

/// Adds the time zone to a booking for later.
pub(crate) fn with_time_zone(app: &App, booking: api::Booking) -> api::Booking {
    let zone =
        |_| quotes::time_zone(&app.documents.current().policy.load(), CityId(booking.city_id));
    api::Booking { time_zone: booking.pickup_at_ms.and_then(zone), ..booking }
}

/// Shows a booking as its rider may see it.
pub(crate) fn booking(booking: Booking) -> api::Booking {
    booking_for(Identity::Rider(booking.rider), booking)
}

/// Shows a booking without the ids of drivers that `caller` may not see.
pub(crate) fn booking_for(caller: Identity, booking: Booking) -> api::Booking {
    let status = booking_status(BookingPhase::from(&booking.state));
    let mut cancelled_by = None;
    let mut cancellation_reason = None;
    if let BookingState::Cancelled { by, reason } = &booking.state {
        cancelled_by = Some(initiator(*by));
        cancellation_reason = Some(reason.clone()).filter(|reason| !reason.is_empty());
    }
    let won = booking.offers.iter().find(|(_, state)| *state == OfferState::Accepted);
    let delivery = booking.delivery.as_deref().map(|goods| {
        let mut shown = trip::delivery(goods, booking.need.seats);
        shown.code =
            trip::delivery_code(goods).filter(|_| caller == Identity::Rider(booking.rider));
        // The driver finds the number in the trip, for as long as they need it.
        shown.recipient.phone.take_if(|_| matches!(caller, Identity::Driver(_)));
        shown
    });
    let desk = booking.desk.as_deref().cloned().unwrap_or_default();
    // The driver finds passenger and note in the trip, for as long as they need them.
    let desk = if matches!(caller, Identity::Driver(_)) { DeskDetails::default() } else { desk };
    api::Booking {
        passenger: desk.passenger.map(|Passenger { name, phone }| api::Passenger {
            name,
            phone: phone.map(|Phone(number)| number),
        }),
        note: desk.note,
        reference: desk.reference,
        by_staff: desk.by_staff,
        agreed_minor: booking.quote.agreed_minor,
        tip_minor: booking.quote.tip_minor,
        booking_id: booking.id,
        rider_id: booking.rider,
        status,
        attempt: booking.attempt,
        vehicle_type: booking.need.kind,
        seats: booking.need.seats,
        capabilities: names(booking.need.capabilities),
        driver_id: won.map(|(offer, _)| offer.driver),
        trip_id: booking.trip,
        share: booking.need.company == Company::Riders,
        stops: booking.stops.iter().cloned().map(place).collect(),
        pickup_at_ms: booking.pickup_at().map(|at| at.0),
        time_zone: None,
        delivery,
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
