//! A rider changes the stops or the destination of their trip.

use crate::App;
use crate::http::access::access;
use crate::http::extractors::{Id, JsonBody, RequestContext};
use crate::http::openapi;
use crate::http::response::Reply;
use crate::input::place;
use crate::pricing::quotes;
use crate::rides::trips::{ForDriver, respond};
use axum::extract::State;
use domain::policy::rules::RuleInput;
use domain::pricing::fare::{self, repricing};
use domain::rides::terms::{self, Journey};
use proto::code::Refusal;
use proto::record::command::{NewRoute, TripStep};
use proto::record::pricing::fare::{Estimate, Quote};
use proto::record::rides::trip::StopState;
use proto::record::{Booking, Trip};
use proto::rpc::{GetBooking, GetTrip, OperatorStep, RiderStep};
use proto::{Code, Point, TripId};

access!(reroute: RIDER | GATEWAY | DISPATCHER, Trip);
/// Replaces the remaining stops and the destination of a private ride.
///
/// The rider or an operator can do this ten times, until the trip ends. The surge stays, and the estimate is
/// made again. The tariff stays too, unless a booking to the new destination would have another one, such as a fixed
/// price. The driver gets a `trip` message with the reason `STOPS_CHANGED`, and the new itinerary.
///
/// If the driver has reached a stop meanwhile, or the stops were changed from another phone, the response is
/// `STOPS_CHANGED`. It has the current ones as `route`.
#[utoipa::path(
    put,
    path = "/v1/trips/{id}/stops",
    tag = "trips",
    params(("id" = TripId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = api::NewRoute,
    responses((status = 200, description = "The trip", body = api::Trip), openapi::Reroute),
)]
pub(crate) async fn reroute(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<api::NewRoute>,
) -> Reply {
    let rider = call.rider_or_staff()?;
    let idempotency = call.idempotency(&sent);
    let api::NewRoute { stops, destination, stops_version: version } = sent.value;
    let (stops, destination) = (place::stops(stops)?, place::place("destination", destination)?);
    let before = app.router.send(GetTrip { trip }, call.context()).await.value()?;
    // The errors of the estimate would tell a stranger where the trip begins.
    if rider.is_some_and(|rider| rider != before.rider) {
        return Err(Refusal::from(Code::Unauthorized).into());
    }
    let ahead = stops.iter().map(|stop| stop.point).collect();
    let ahead = Journey { stops: ahead, ..Journey::direct(before.pickup.point, destination.point) };
    let booking =
        app.router.send(GetBooking { booking: before.booking }, call.context()).await.value()?;
    let quote = estimate(&app, (&booking, &before), ahead, rider.is_none()).await?;
    let step = TripStep::Reroute(Box::new(NewRoute { version, stops, destination, quote }));
    let served = match rider {
        Some(rider) => {
            app.router
                .send(
                    RiderStep { trip, rider, step, staff: call.staff(), idempotency },
                    call.context(),
                )
                .await
        }
        None => {
            app.router
                .send(OperatorStep { trip, step, staff: call.staff(), idempotency }, call.context())
                .await
        }
    };
    respond(&app, &call, trip, served, ForDriver::default()).await
}

/// Returns the quote of a whole trip whose way goes on as `ahead` does. The bill has bounds that follow from the quote,
/// so a change never forgets the way that was driven.
async fn estimate(
    app: &App,
    (booking, trip): (&Booking, &Trip),
    ahead: Journey,
    by_dispatcher: bool,
) -> Result<Quote, Refusal> {
    let book = app.documents.current().policy.load_full();
    let city = terms::serving_city(&book, book.scope_of(trip.id.slot()), &ahead, by_dispatcher)?;
    let car = match fare::started_at(trip) {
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
    let (driven_m, driven_s) = fare::distance_and_time_so_far(trip, app.clock.wall());
    let distance_m = behind.road_m.max(driven_m).saturating_add(ahead.road_m);
    let duration_s = behind.seconds().max(driven_s).saturating_add(ahead.seconds());
    book.cities().allows(city, distance_m, by_dispatcher)?;

    let tariff_to = |destination| {
        let at = trip.pickup_at.unwrap_or(booking.created_at);
        let subject = book.subject(&booking.need, direct.pickup, booking.tier, at);
        let policy = book.for_subject(&RuleInput { destination, ..subject });
        terms::tariff(&book, &policy, booking.need.city)
    };
    let direct_m = quotes::estimate_drive(app, &book, city, &direct).road_m;
    let is_direct = !has_stops && repricing::is_direct(distance_m, direct_m);
    let current = [trip.destination_point(), direct.destination].map(tariff_to);
    let tariff = repricing::changed_tariff(trip.quote.tariff, current, is_direct);
    let estimate = Some(Estimate { distance_m, duration_s });
    Ok(fare::with_total(Quote { tariff, estimate, ..trip.quote }))
}
