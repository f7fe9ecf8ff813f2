//! The rider, the driver or staff change the stops or the destination of a trip.

use crate::App;
use crate::http::openapi;
use crate::input::place;
use crate::pricing::quotes;
use crate::rides::trips::{DriverFields, driver_or_staff_step, respond};
use axum::extract::State;
use domain::policy::rules::RuleInput;
use domain::pricing::{measure, repricing};
use domain::rides::terms::{self, Journey};
use domain::rides::trip::route;
use http_server::access;
use http_server::access::STAFF;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::Refusal;
use proto::record::command::{NewRoute, TripStep};
use proto::record::people::party::Party;
use proto::record::pricing::fare::{Estimate, Quote};
use proto::record::rides::trip::StopState;
use proto::record::{Booking, Trip, TripState};
use proto::rpc::{GetBooking, GetTrip, RiderStep};
use proto::{Code, Point, TripId};

access!(reroute: RIDER | DRIVER | GATEWAY | DISPATCHER, Trip);
/// Replaces the remaining stops and the destination of a private ride.
///
/// The rider, the driver and staff can do this ten times in all, until the trip ends. Only staff
/// can if the price was agreed. The driver gets a `trip` message with the reason `STOPS_CHANGED`,
/// and the new itinerary.
///
/// The change is priced as a new booking would be, with the old surge. Once the car has driven half
/// of the quoted distance, the rates stay, and a fixed price becomes the minimum. Only the rider's
/// own change moves the quote with which the bill is compared before it is charged. So show them
/// the new price first, with `max_fare_minor`.
///
/// If the driver has reached a stop meanwhile, or the stops were changed from another phone, the
/// response is `STOPS_CHANGED`. It has the current ones as `route`.
#[utoipa::path(
    put,
    path = "/v1/trips/{id}/stops",
    tag = "trips",
    params(("id" = TripId, Path), openapi::PartyHeaders, openapi::IdempotencyHeader, openapi::BackupHeader),
    request_body = api::NewRoute,
    responses((status = 200, description = "The trip", body = api::Trip), openapi::Reroute),
)]
pub(crate) async fn reroute(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<api::NewRoute>,
) -> Reply {
    let party = if call.has_role(STAFF) { None } else { Some(call.party()?) };
    let idempotency = call.idempotency(&sent);
    let api::NewRoute { stops, destination, stops_version: version, max_fare_minor } = sent.value;
    let stops = place::stops(stops)?;
    let destination = place::place("destination", destination)?;
    let before = app.router.send(GetTrip { trip }, call.context()).await.value()?;
    // The errors of the estimate would tell a stranger where the trip begins.
    check_party(&before, party)?;
    let ahead = stops.iter().map(|stop| stop.point).collect();
    let ahead = Journey { stops: ahead, ..Journey::direct(before.pickup.point, destination.point) };
    let booking =
        app.router.send(GetBooking { booking: before.booking }, call.context()).await.value()?;
    let quote = estimate(&app, &booking, &before, ahead, party.is_none()).await?;
    let new = NewRoute { version, stops, destination, quote };
    // The step itself refuses a change that is not possible, or repeats its first response.
    if let Some(max_minor) = max_fare_minor.filter(|_| !before.state.is_over())
        && let Ok(price_minor) = route::price_after(before, &new, app.clock.wall())
        && price_minor > max_minor
    {
        let refused = Problem::from(Refusal::from(Code::PriceNotAccepted));
        return Err(Problem { amount_minor: Some(price_minor), ..refused });
    }
    let step = TripStep::Reroute(Box::new(new));
    let Some(Party::Rider(rider)) = party else {
        return driver_or_staff_step(&app, &call, trip, step, None, idempotency).await;
    };
    let request =
        RiderStep { trip, rider, step, staff: call.staff(), idempotency, max_fee_minor: None };
    let served = app.router.send(request, call.context()).await;
    respond(&app, &call, trip, served, DriverFields::default()).await
}

/// Refuses a rider or driver who has no part in a trip.
fn check_party(trip: &Trip, party: Option<Party>) -> Result<(), Refusal> {
    match party {
        Some(Party::Rider(rider)) if rider != trip.rider => Err(Code::Unauthorized.into()),
        Some(Party::Driver(driver)) if driver != trip.driver => {
            Err(Code::UnauthorizedDriver.into())
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the quote of a whole trip whose way goes on as `ahead` does. The bill is compared with
/// the quote, so a change never forgets the way that was driven.
async fn estimate(
    app: &App,
    booking: &Booking,
    trip: &Trip,
    ahead: Journey,
    by_dispatcher: bool,
) -> Result<Quote, Refusal> {
    let book = app.documents.current().policy.load_full();
    let city = terms::serving_city(&book, book.scope_of(trip.id.slot()), &ahead, by_dispatcher)?;
    let car = match measure::started_at(trip) {
        Some(_) => app.streams.last_position(trip.driver).await,
        None => None,
    };
    let stops: Vec<Point> =
        trip.route.stops_in_state(StopState::Reached).map(|stop| stop.point).collect();
    let direct = Journey { pickup_at: trip.pickup_at, stops: Vec::new(), ..ahead };
    let has_stops = !stops.is_empty() || !ahead.stops.is_empty();
    let here = car.map(|car| car.point).or(stops.last().copied()).unwrap_or(ahead.pickup);
    let behind = quotes::estimate_drive(
        app,
        &book,
        city,
        &Journey { stops, ..Journey::direct(ahead.pickup, here) },
    );
    let ahead = quotes::estimate_drive(app, &book, city, &Journey { pickup: here, ..ahead });
    let now = app.clock.wall();
    let driven_ms = measure::time_in(trip, TripState::InProgress, now);
    let driven_s = u32::try_from(driven_ms / 1_000).unwrap_or(u32::MAX);
    let known_m = behind.road_m.max(measure::driven_m(trip)).saturating_add(ahead.road_m);
    let distance_m = known_m.max(measure::progress_m(trip, now));
    let duration_s = behind.seconds().max(driven_s).saturating_add(ahead.seconds());
    book.cities().allows(city, distance_m, by_dispatcher)?;

    let tariff_to = |destination| {
        let at = trip.pickup_at.unwrap_or(booking.created_at);
        let subject = book.subject(&booking.requirements, direct.pickup, booking.tier, at);
        let policy = book.for_subject(&RuleInput { destination, ..subject });
        terms::tariff(&book, &policy, booking.requirements.city)
    };
    let direct_m = quotes::estimate_drive(app, &book, city, &direct).road_m;
    let is_direct = !has_stops && repricing::is_direct(distance_m, direct_m);
    let current = [trip.destination_point(), direct.destination].map(tariff_to);
    let estimate = Some(Estimate { distance_m, duration_s });
    Ok(repricing::with_new_tariff(Quote { estimate, ..trip.quote }, current, is_direct))
}
