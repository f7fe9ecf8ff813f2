//! Converts bookings and offers to JSON.

pub(crate) mod dispatch;
mod privacy;
mod trip;

use crate::http::versions;
use crate::people::views::{initiator, names};
pub(crate) use dispatch::{attempts, search_log};
use http_server::reader::{DataKind, Reader, Relation};
pub(crate) use privacy::are_places_hidden;
use proto::DriverId;
use proto::code::Refusal;
use proto::record::Reason;
use proto::record::people::party::Party;
pub(crate) use trip::{
    TripDetails, first_payment, past_trip, receipt, route, trail, trail_point, trip, trip_status,
    trip_with,
};

use crate::App;
use crate::pricing::quotes;
use crate::regions::redirect::check_booking_region;
use proto::record::admin::list::BookingPhase;
use proto::record::pricing::fare::ONE_BP;
use proto::record::rides::booking::{Passenger, UnbilledRide};
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Booking, BookingState, CityId, Driver, Offer, OfferState, Phone, Place};
use serde::Serialize;
use utoipa::ToSchema;

pub(crate) fn place(place: Place) -> api::Place {
    let Place { point, address, is_approximate } = place;
    api::Place { at: point.into(), address, approximate: is_approximate, unknown: false }
}

/// Shows the destination of a ride. The field is required, so a ride without one shows its pickup
/// as `unknown`.
pub(crate) fn destination(destination: Option<Place>, pickup: &Place) -> api::Place {
    let unknown = api::Place {
        at: pickup.point.into(),
        address: String::new(),
        approximate: false,
        unknown: true,
    };
    destination.map_or(unknown, place)
}

/// Shows a reason. The text is empty if there is none.
pub(crate) fn reason_text(reason: Option<&Reason>) -> String {
    reason.map(Reason::to_string).unwrap_or_default()
}

/// Shows an open offer that the driver's leader has sent, without its fare. The driver's record
/// decides whether an answer is in time.
pub(crate) fn offer(reader: Reader, offer: &Offer) -> Result<api::Offer, Refusal> {
    reader.require_owner(DataKind::Dispatch, Party::Driver(offer.driver))?;
    Ok(api::Offer {
        offer_id: offer.id,
        booking_id: offer.booking,
        driver_id: offer.driver,
        attempt: offer.attempt,
        rank: offer.rank.unwrap_or(0),
        pickup: offer.pickup.into(),
        destination: offer.destination.unwrap_or(offer.pickup).into(),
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
        pickup_approximate: false,
        destination_approximate: false,
        created_at_ms: offer.created_at.0,
        expires_in_ms: offer.ttl_ms.into(),
        shown_ms: offer.shown_ms,
        share: offer.spec.sharing == SharingMode::Riders,
        boxes: (offer.spec.sharing == SharingMode::Goods).then_some(offer.spec.load),
        stops: Vec::new(),
        pickup_at_ms: None,
        adds_sec: None,
        no_destination: offer.destination.is_none(),
        itinerary: None,
    })
}

/// Lists the offers that a driver can answer, without their fares.
pub(crate) fn offers(reader: Reader, driver: &Driver) -> Result<api::Offers, Refusal> {
    Ok(api::Offers {
        offers: driver.offered().map(|it| offer(reader, it)).transpose()?.into_iter().collect(),
    })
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

pub(crate) fn unbilled_ride(
    UnbilledRide { trip, car, reported_at }: UnbilledRide,
) -> api::UnbilledRide {
    api::UnbilledRide { trip_id: trip, car, reported_at_ms: reported_at.0 }
}

/// Returns the assigned driver.
pub(crate) fn driver_of(booking: &Booking) -> Option<DriverId> {
    let won = booking.offers.iter().find(|(_, state)| *state == OfferState::Accepted);
    won.map(|(offer, _)| offer.driver)
}

/// Returns the offer of a booking that the reader can still answer. It is all that they may see of
/// the booking.
pub(crate) fn open_offer(reader: Reader, booking: &Booking) -> Option<Offer> {
    let mut open = booking.offers.iter().filter(|(_, state)| *state == OfferState::Pending);
    open.rfind(|(offer, _)| reader.is_driver(offer.driver)).map(|(offer, _)| offer.clone())
}

/// Shows a booking to its rider, its assigned driver or the office. Only the rider gets the code of
/// a delivery.
pub(crate) fn booking(reader: Reader, booking: Booking) -> Result<api::Booking, Refusal> {
    let driver_id = driver_of(&booking);
    let relation = reader.relation(DataKind::Dispatch, booking.rider, driver_id)?;
    check_booking_region(&booking)?;
    let version = (relation != Relation::Driver).then(|| domain::versions::of_booking(&booking));
    let booking = privacy::redact_booking(relation, booking, reader.now());
    let phase = BookingPhase::from(&booking.state);
    // A search that is moving to another region goes on in a moment.
    let is_moving = phase == BookingPhase::Scheduled && booking.schedule.is_none();
    let status = if is_moving { api::BookingStatus::Pending } else { booking_status(phase) };
    let mut cancelled_by = None;
    let mut cancellation_reason = None;
    if let BookingState::Cancelled { by, reason } = &booking.state {
        cancelled_by = Some(initiator(*by));
        cancellation_reason = reason.as_ref().map(ToString::to_string);
    }
    let delivery = booking
        .delivery
        .as_deref()
        .map(|goods| trip::delivery(relation, goods, booking.requirements.seats));
    let desk = booking.desk.as_deref().cloned().unwrap_or_default();
    Ok(api::Booking {
        version: version.map(versions::text),
        passenger: desk.passenger.map(|Passenger { name, phone }| api::Passenger {
            name,
            phone: phone.map(|Phone(number)| number),
        }),
        note: desk.note,
        reference: desk.reference,
        by_staff: booking.origin.is_call() && relation != Relation::Driver,
        call_sign: booking.preassigned.as_ref().and_then(|driver| driver.call_sign.clone()),
        lead_ms: desk.lead_ms,
        price_author: (desk.price_author.filter(|_| reader.is_staff()))
            .map(|it| api::PriceAuthor { staff: it.staff, at_ms: it.at.0 }),
        agreed_minor: booking.quote.agreed_minor,
        tip_minor: booking.quote.tip_minor,
        sponsor: booking.quote.sponsor.map(crate::pricing::sponsors::view),
        booking_id: booking.id,
        rider_id: booking.rider,
        status,
        attempt: booking.attempt,
        vehicle_type: booking.requirements.kind,
        seats: booking.requirements.seats,
        capabilities: names(booking.requirements.capabilities),
        driver_id,
        trip_id: booking.trip,
        share: booking.requirements.sharing == SharingMode::Riders,
        stops: booking.stops.iter().cloned().map(place).collect(),
        pickup_at_ms: booking.pickup_at().map(|at| at.0),
        time_zone: None,
        delivery,
        dispatch_attempts: attempts(&booking),
        offers: dispatch::offers(reader, &booking),
        cancelled_by,
        cancellation_reason,
        payment_method: booking.shown_method().name().to_owned(),
        estimated_fare_minor: booking.quote.total_minor,
        total_minor: None,
        estimated_distance_m: booking.quote.estimate.map_or(0, |it| it.distance_m),
        estimated_duration_sec: booking.quote.estimate.map_or(0, |it| it.duration_s),
        currency: booking.quote.tariff.currency.to_string(),
        surge_multiplier: f64::from(booking.quote.surge_bp) / f64::from(ONE_BP),
        city_id: booking.requirements.city.0,
        replaces: booking.replaces,
        replaced_by: booking.replaced_by,
        unbilled_ride: booking
            .unbilled_ride
            .filter(|_| reader.is_staff())
            .map(|it| unbilled_ride(*it)),
        created_at_ms: booking.created_at.0,
        updated_at_ms: booking.updated_at.0,
        destination: destination(booking.destination, &booking.pickup),
        pickup: place(booking.pickup),
    })
}
