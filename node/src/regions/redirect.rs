//! Requests that another region serves. They are refused with `WRONG_REGION` and that region.

use crate::App;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use domain::rides::booking::transfer;
use http_server::extractors::REQUEST_TIMEOUT_MS;
use http_server::problem::Problem;
use proto::code::{Code, Refusal};
use proto::record::Reason;
use proto::record::{Booking, CityId, Payment, Trip};
use proto::rpc::{Context, GetBooking, GetDriver};
use proto::{BookingId, DriverId, PaymentId, RegionId, TripId};
use services::documents::regions::wrong_region;
use services::regions::RideId;

/// Serves a request, and names another region in three cases: that region made the request's
/// booking, trip or payment, which is unknown here; the booking has moved there; or the request
/// reads a stale copy of a trip that goes on there.
pub(crate) async fn serve(State(app): State<App>, request: Request, next: Next) -> Response {
    let documents = &app.documents;
    let router = &app.router;
    let table = documents.current().regions();
    if !table.is_set() {
        return next.run(request).await;
    }
    let made_in = origin_region(request.uri().path());
    let ride = RideId::in_path(request.uri().path());
    let is_read = request.method().is_safe();
    let mut response = next.run(request).await;
    // The handler runs first, so that only those who may read a ride cause calls to other regions.
    if let Some(ride) = ride.filter(|_| is_read && response.status().is_success())
        && let Err(refusal) = Box::pin(app.regions.check_read(ride)).await
    {
        return Problem::from(refusal).into_response();
    }
    let own = documents.current().region();
    let maker = made_in.filter(|region| table.others(own).any(|(other, _)| other == *region));
    if let Some(region) = maker
        && let Some(problem) = response.extensions_mut().get_mut::<Problem>()
        && matches!(
            problem.refusal.code,
            Code::BookingNotFound | Code::TripNotFound | Code::PaymentNotFound
        )
    {
        let detail = format!("region {region} made this id, and this region does not know it");
        problem.refusal = wrong_region(region, detail);
    }
    if let Some(RideId::Booking(booking)) = ride
        && let Some(problem) = response.extensions_mut().get_mut::<Problem>()
        && problem.refusal.code == Code::BookingEnded
        && let context = router.internal_context(REQUEST_TIMEOUT_MS)
        && let Ok(booking) = Box::pin(router.send(GetBooking { booking }, context)).await.result
        && let Err(moved) = check_booking_region(&booking)
    {
        problem.refusal = moved;
    }
    response
}

/// Refuses a booking that has followed its city to another region.
pub(crate) fn check_booking_region(booking: &Booking) -> Result<(), Refusal> {
    transfer::left_to(booking).map_or(Ok(()), |region| {
        Err(wrong_region(
            region,
            format!("this booking has moved to region {region}; nothing was changed here"),
        ))
    })
}

/// Returns the region that made the booking, trip or payment in a path.
fn origin_region(path: &str) -> Option<RegionId> {
    path.split('/').find_map(|part| {
        let booking = part.parse::<BookingId>().map(BookingId::region);
        let trip = booking.or_else(|_| part.parse::<TripId>().map(TripId::region));
        trip.or_else(|_| part.parse::<PaymentId>().map(PaymentId::region)).ok()
    })
}

/// Refuses a driver whose city another region serves, unless they have a trip that goes on here.
/// `city` is what the caller knows of the driver. So the record is read only once, unless another
/// region serves the city.
pub(crate) async fn check_driver_region(
    app: &App,
    context: Context,
    driver: DriverId,
    city: &mut Option<CityId>,
) -> Result<(), Refusal> {
    let current = app.documents.current();
    let is_served = |city: CityId| current.check_serves_city(city).is_ok();
    if !current.regions().is_set() || city.is_some_and(is_served) {
        return Ok(());
    }
    app.regions.check_not_standing_down()?;
    match app.router.send(GetDriver { driver }, context).await.result {
        Ok(record) => {
            *city = Some(record.city);
            for trip in record.trips() {
                match app.regions.check_read(RideId::Trip(trip)).await {
                    Err(refusal) if refusal.code == Code::WrongRegion => return Err(refusal),
                    Ok(()) | Err(_) => {}
                }
            }
            if record.jobs.is_empty() { current.check_serves_city(record.city) } else { Ok(()) }
        }
        // The request itself will tell what is wrong.
        Err(_) => Ok(()),
    }
}

/// Refuses the receipt of a trip that another region has ended. That one has charged it, and this
/// one has no amounts.
pub(crate) fn check_receipt_region(app: &App, trip: &Trip) -> Result<(), Refusal> {
    let last = trip.transitions.last().filter(|last| last.reason == Some(Reason::Settled));
    refer_to_bill(app, last.map(|last| last.region))
}

/// Refuses a payment that was reversed, because another region has billed the same ride.
pub(crate) fn check_billed_here(app: &App, payment: &Payment) -> Result<(), Refusal> {
    refer_to_bill(app, payment.billed_in)
}

fn refer_to_bill(app: &App, billed_in: Option<RegionId>) -> Result<(), Refusal> {
    let Some(billed_in) = billed_in else { return Ok(()) };
    let current = app.documents.current();
    let table = current.regions();
    let other = table.others(current.region()).find(|(other, _)| *other == billed_in);
    other.map_or(Ok(()), |(region, _)| {
        let detail = format!("region {region} has ended this trip, and has its receipt");
        Err(wrong_region(region, detail))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{Slot, WallMs};

    #[test]
    fn a_path_names_the_region_that_made_its_booking_trip_or_payment() {
        let two = RegionId::new(2).unwrap();
        let booking = BookingId::generate(Slot(7), WallMs(1), 1).made_in(two);
        let trip = TripId::generate(Slot(7), WallMs(1), 1);
        assert_eq!(origin_region(&format!("/v1/bookings/{booking}/stream")), Some(two));
        assert_eq!(origin_region(&format!("/v1/trips/{trip}")), Some(RegionId::FIRST));
        let payment = PaymentId::of(trip.made_in(two));
        assert_eq!(origin_region(&format!("/v1/payments/{payment}/pay")), Some(two));
        assert_eq!(origin_region("/v1/trips/active"), None);
    }
}
