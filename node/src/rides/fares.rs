//! Adds details from other records: the ride of an offer, and the costs of past rides.

use crate::App;
use api::Offer;
use proto::TripId;
use proto::code::Refusal;
use proto::record::pricing::fare::{Estimate, Quote};
use proto::record::{Booking, Key, Place};
use proto::rpc::{Context, GetBills, GetBooking};
use std::collections::BTreeMap;

/// How long an offer waits for another node, in milliseconds: half of the time that a push to a
/// driver's phone has.
pub(crate) const OFFER_DETAILS_TIMEOUT_MS: u32 = 250;

/// Adds to an offer what its driver decides by: money, length and addresses of the ride.
pub(crate) fn set_ride_details(offer: &mut Offer, booking: &Booking) {
    let Quote { tariff, estimate, total_minor, .. } = booking.quote;
    let fare = domain::pricing::fare::quoted_fare(&booking.quote);
    if let Some(Estimate { distance_m, duration_s }) = estimate {
        offer.estimated_fare_minor = Some(total_minor);
        offer.estimated_driver_minor = Some(fare.driver_minor());
        (offer.ride_distance_m, offer.ride_duration_sec) = (Some(distance_m), Some(duration_s));
    }
    offer.currency = Some(tariff.currency.to_string());
    offer.payment_method = Some(booking.shown_method().name().to_owned());
    offer.pickup_address = address(&booking.pickup);
    offer.destination_address = booking.destination.as_ref().and_then(address);
    offer.pickup_approximate = booking.pickup.is_approximate;
    offer.destination_approximate =
        booking.destination.as_ref().is_some_and(|it| it.is_approximate);
    offer.stops = booking.stops.iter().map(|stop| stop.point.into()).collect();
    offer.pickup_at_ms = booking.pickup_at().map(|at| at.0);
}

fn address(place: &Place) -> Option<String> {
    Some(place.address.clone()).filter(|address| !address.is_empty())
}

/// Reads the booking of an offer, and adds its ride details. The offer stays as it is if the
/// booking can't be read in time.
pub(crate) async fn fetch_ride_details(app: &App, context: Context, offer: &mut Offer) {
    let id = offer.booking_id;
    // These fields change only during a trip, so an old copy of the booking has the right ones.
    let mut booking = app.cluster_info.read_local::<Booking>(Key::Booking(id));
    if booking.is_none() {
        let context = context.within_ms(OFFER_DETAILS_TIMEOUT_MS);
        booking = app.router.send(GetBooking { booking: id }, context).await.result.ok();
    }
    if let Some(booking) = booking {
        set_ride_details(offer, &booking);
    }
}

/// Returns what a rider pays for the trips of their ended bookings, in minor units of the bookings'
/// currencies.
pub(crate) async fn totals(
    app: &App,
    context: Context,
    bookings: &[Booking],
) -> Result<BTreeMap<TripId, u64>, Refusal> {
    let ended = bookings.iter().filter(|booking| booking.state.is_over());
    let trips: Vec<TripId> = ended.filter_map(|booking| booking.trip).collect();
    let Some(first) = trips.first() else { return Ok(BTreeMap::new()) };
    let request = GetBills { slot: first.slot(), trips };
    Ok(app.router.send(request, context).await.result?.into_iter().collect())
}
