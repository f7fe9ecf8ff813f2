//! A driver books a ride for a passenger who has hailed their car. [`domain::rides::street`] has the rules.

use crate::App;
use crate::http::access::access;
use crate::http::endpoint::routes;
use crate::http::extractors::{Id, JsonBody, RequestContext};
use crate::http::problem::Problem;
use crate::http::response::Reply;
use crate::http::{Routes, openapi};
use crate::input::place;
use crate::map::places::address_of;
use crate::rides::bookings;
use crate::rides::validate::ValidBooking;
use api::{Hail, NewHail};
use axum::extract::State;
use axum::http::StatusCode;
use domain::rides::driver::can_accept;
use proto::code::{Code, Refusal};
use proto::record::rides::booking::{BookingDetails, DeskDetails, Need, Terms};
use proto::record::{Driver, Place};
use proto::rpc::{CreateBooking, GetDriver};
use proto::{DriverId, Point, RiderId};

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![hail]
}

access!(hail: DRIVER | GATEWAY, Driver, metered);
/// Books a ride for a passenger who has hailed the car.
///
/// The driver must be online and free, and must have sent a position in their city in the last minute. The ride begins
/// there, has no surge, and is paid in the car.
///
/// Only this driver gets its offer. Accept that without asking them, and start the trip. The booking is cancelled
/// if they decline, or have not accepted after 15 s, for example because they took another ride at the same moment.
#[utoipa::path(
    post,
    path = "/v1/drivers/{id}/hails",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    request_body = NewHail,
    responses((status = 201, description = "The hail", body = Hail), openapi::CreateHail),
)]
pub(crate) async fn hail(
    State(app): State<App>,
    call: RequestContext,
    Id(id): Id<DriverId>,
    sent: JsonBody<NewHail>,
) -> Reply {
    app.cluster_info.check_disk_space()?;
    app.documents.ready()?;
    let idempotency = call.idempotency(&sent);
    let destination =
        sent.value.destination.map(|it| place::place("destination", it)).transpose()?;
    let driver = app.router.send(GetDriver { driver: id }, call.context()).await.value()?;
    app.documents.current().check_serves_city(driver.city)?;
    let scope = app.tenancy.scope_of(id.slot());
    let rider = RiderId::street(scope, driver.city.0);
    let car = app.streams.last_position(id).await.map(|car| car.point);
    let address = car.and_then(|point| address_of(&app, scope, point)).unwrap_or_default();
    // Without a position the hail is refused below, so any place will do.
    let pickup =
        Place { point: car.map_or_else(|| place::point("pickup", 1.0, 1.0), Ok)?, address };
    let mut booking = booking_of(&driver, pickup, destination);

    // A refusal goes to the partition too. The driver may be busy with the very ride that this request repeats.
    let own = terms(&app, (&driver, car), rider, &mut booking).await;
    let terms = own.as_ref().cloned().map_err(|problem| problem.refusal.code);
    let request =
        CreateBooking { rider, details: booking.details, terms, idempotency, replaces: None };
    let served = app.router.book(request, call.context()).await;
    call.respond(StatusCode::CREATED, served, |_, booking| Ok(Hail { booking_id: booking.id }))
        .map_err(|problem| {
            own.err().filter(|own| own.refusal.code == problem.refusal.code).unwrap_or(problem)
        })
}

fn booking_of(driver: &Driver, pickup: Place, destination: Option<Place>) -> ValidBooking {
    let desk =
        DeskDetails { driver: Some(driver.id), hailed: Some(true), ..DeskDetails::default() };
    ValidBooking {
        has_destination: destination.is_some(),
        details: BookingDetails {
            destination: destination
                .unwrap_or(Place { point: pickup.point, address: String::new() }),
            pickup,
            payment_method: String::new(),
            stops: Vec::new(),
            delivery: None,
            desk: Some(Box::new(desk)),
            confirm_rides: None,
        },
        need: Need::seat(driver.vehicle.kind),
        has_class: true,
        quote: None,
        pickup_at: None,
        agreed_minor: None,
        tip_minor: None,
    }
}

/// Returns the terms of a hail, or why the driver cannot take one now.
async fn terms(
    app: &App,
    (driver, car): (&Driver, Option<Point>),
    rider: RiderId,
    booking: &mut ValidBooking,
) -> Result<Terms, Problem> {
    can_accept(driver, app.clock.wall()).map_err(Refusal::from)?;
    if car.is_none() {
        let detail = "the car has no current position; send one, and try again with a new key";
        return Err(Refusal::new(Code::NotAtPlace, detail).into());
    }
    let (mut terms, _) = bookings::terms(app, rider, 0, booking).await?;
    if terms.need.city != driver.city {
        return Err(
            Refusal::new(Code::NotServed, "a driver takes hails only in their own city").into()
        );
    }
    terms.quote.accepted_minor = Some(0); // The driver can't accept a price for the passenger.
    Ok(terms)
}
