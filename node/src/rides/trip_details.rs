//! Trips during and after the ride: the active trip, its positions, its trail and its receipt.

use crate::App;
use crate::http::openapi;
use crate::http::stale::{self, Freshness};
use crate::payments::charges;
use crate::people::eligibility;
use crate::regions::redirect;
use crate::rides::car::Approach;
use crate::rides::itinerary::{self, DriverTrips};
use crate::rides::validate::{ValidPositions, trail_upload};
use crate::rides::views::{self, TripDetails, trip_status};
use axum::extract::State;
use axum::http::StatusCode;
use domain::payments::payment::awaits_cash;
use domain::pricing::{measure, meter};
use domain::rides::history;
use domain::rides::trip::late_ride;
use forwarding::router::Served;
use http_server::extractors::{Id, JsonBody, QueryParams, RequestContext};
use http_server::paging::PageQuery;
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::Reply;
use http_server::{access, devices};
use proto::code::Refusal;
use proto::record::people::party::Party;
use proto::record::rides::trail::{TrailPiece, TrailPoint};
use proto::record::{BookingState, Key, Offer, OfferState, Trip};
use proto::rpc::{AddTrail, GetBooking, GetDriver, GetRide, GetRider, GetTrip, ReadTrail};
use proto::{Code, DriverId, OfferId, TripId, WallMs};
use services::regions::RideId;

macro_rules! locate {
    ($($name:ident $method:ident $doc:literal;)*) => {
        $(#[doc = $doc]
        ///
        /// Upload the positions recorded since the last reply, the oldest first, also after an hour
        /// without a connection. Up to 128 positions may be out of order, and repeated ones count
        /// once. The reply comes within about two seconds, when the positions are durable. The
        /// newest position also updates the driver's place on the map.
        #[utoipa::path(
            $method,
            path = "/v1/trips/{id}/location",
            tag = "trips",
            params(("id" = TripId, Path), openapi::DriverHeader),
            request_body = api::TrailUpload,
            responses((status = 202, description = "The result", body = api::TrailReceived), openapi::Trail),
        )]
        pub(crate) async fn $name(
            State(app): State<App>,
            call: RequestContext,
            Id(trip): Id<TripId>,
            sent: JsonBody<api::TrailUpload>,
        ) -> Reply {
            add_trail(&app, &call, trip, &sent.value).await
        })*
    };
}

access!(locate: DRIVER | GATEWAY, Trip, any_device);
access!(relocate: DRIVER | GATEWAY, Trip, any_device);
locate! {
    locate post "Uploads positions that were recorded during a trip.";
    relocate patch "Does the same as `POST`.";
}

async fn add_trail(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    sent: &api::TrailUpload,
) -> Reply {
    let driver = call.driver()?;
    let ValidPositions { points, current } = trail_upload(sent, driver, app.clock.wall())?;
    devices::check_in_car(&app.http, call).await?;
    let request = AddTrail { trip, driver, piece: TrailPiece::pack(&points) };
    let context = call.context().within_ms(TRAIL_TIMEOUT_MS);
    let served = app.router.send(request, context).await;
    if let Some(current) = current
        && matches!(&served.result, Ok(trip) if !trip.state.is_over())
    {
        app.pings.apply_without_waiting(current);
    }
    call.respond(StatusCode::ACCEPTED, served, |_, trip: Trip| {
        let late = late_ride::as_driven(&trip);
        let ride = late.as_ref().unwrap_or(&trip);
        let started_at = if ride.state.is_over() { None } else { measure::started_at(ride) };
        let now = app.clock.wall();
        let counted = |point: &&TrailPoint| {
            started_at.is_some_and(|at| meter::is_within_trip(point.recorded_at, at, now))
        };
        let processed = points.iter().filter(counted).count();
        Ok(api::TrailReceived { processed, trip_status: trip_status(trip.state) })
    })
}

/// Timeout of an upload, in milliseconds. Its positions wait up to a second for others.
const TRAIL_TIMEOUT_MS: u32 = 2_500;

/// Maximum number of pieces in a page. With a thousand points each, they fit into a frame.
const TRAIL_PAGE_SIZE_MAX: u16 = 20;

access!(trail: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Trip);
/// Returns the trail of a trip, the latest uploads first.
#[utoipa::path(
    get,
    path = "/v1/trips/{id}/trail",
    tag = "trips",
    params(("id" = TripId, Path), PageQuery, openapi::PartyHeaders),
    responses((status = 200, description = "A page", body = api::Trail), openapi::ReadTrail),
)]
pub(crate) async fn trail(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Reply {
    let before = page.cursor::<u64>()?.map(WallMs);
    let max = page.limit()?.min(TRAIL_PAGE_SIZE_MAX);
    let read = app.router.send(GetTrip { trip }, call.context()).await.and_then(|trip| {
        call.reader().relation(DataKind::Dispatch, trip.rider, Some(trip.driver))?;
        Ok(trip)
    });
    let record = read.value()?;
    if record.state.is_over() {
        eligibility::check_not_banned(&app, &call).await?;
    }
    let request = ReadTrail { trip, before, max };
    let served = app.router.send(request, call.context()).await;
    call.respond(StatusCode::OK, served, |reader, pieces: Vec<_>| {
        views::trail(reader, &record, &pieces, max)
    })
}

access!(receipt: RIDER | DRIVER | GATEWAY | STAFF, Trip);
/// Returns the receipt of a trip that has ended.
#[utoipa::path(
    get,
    path = "/v1/trips/{id}/receipt",
    tag = "trips",
    params(("id" = TripId, Path), openapi::PartyHeaders),
    responses((status = 200, description = "The receipt", body = api::Receipt), openapi::Receipt),
)]
pub(crate) async fn receipt(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
) -> Reply {
    let served = app.router.send(GetTrip { trip }, call.context()).await;
    let related = match &served.result {
        // The leader has just been confirmed for the trip, which is in the same partition.
        Ok(trip) => {
            let request = GetRide { booking: trip.booking, linearizable: false };
            let ride = app.router.send(request, call.context()).await.result;
            let payments = charges::of_trip(&app, call.context(), trip).await;
            ride.and_then(|(booking, _)| Ok((booking, payments?)))
        }
        Err(refusal) => Err(refusal.clone()),
    };
    call.respond(StatusCode::OK, served, |reader, trip| {
        call.reader().relation(DataKind::Accounts, trip.rider, Some(trip.driver))?;
        redirect::check_receipt_region(&app, &trip)?;
        let (booking, payments) = related?;
        payments.iter().try_for_each(|it| redirect::check_billed_here(&app, &it.payment))?;
        views::receipt(reader, trip, &booking, &payments, &app.documents)
    })
}

access!(trip: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Trip, unmetered);
/// Returns a trip.
///
/// Trips of any age can be read. Until the trip ends, the reply has the driver's position and the
/// estimated driving time from there to the pickup or the destination.
#[utoipa::path(
    get,
    path = "/v1/trips/{id}",
    tag = "trips",
    params(("id" = TripId, Path), Freshness, openapi::PartyHeaders),
    responses((status = 200, description = "The trip", body = api::Trip), openapi::ReadTrip),
)]
pub(crate) async fn trip(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    QueryParams(freshness): QueryParams<Freshness>,
) -> Reply {
    let key = Key::Trip(trip);
    let request = GetTrip { trip };
    let may = |trip: &Trip| {
        call.reader().relation(DataKind::Dispatch, trip.rider, Some(trip.driver)).map(drop)
    };
    // Only its owner adds the driver to an archived trip.
    let freshness = freshness.require_fresh_if(|| {
        app.cluster_info.read_local(key).is_some_and(|trip| history::lacks_driver(&trip))
    });
    let (served, old) = stale::find(&app, &call, freshness, key, request, may).await;
    if served.result.as_ref().is_ok_and(|trip| trip.state.is_over()) {
        eligibility::check_not_banned(&app, &call).await?;
    }
    let statuses = async {
        let trip = served.result.as_ref().ok();
        let payment = charges::status_of(&app, call.context(), trip).await?;
        Ok::<_, Refusal>((payment, charges::late_status_of(&app, call.context(), trip).await?))
    };
    let statuses = statuses.await;
    // A stale reply must not need the leader, and may lag behind the payment.
    let (payment, late_payment) = if old { statuses.unwrap_or_default() } else { statuses? };
    let approach = car_approach(&app, &call, &served).await;
    let details = TripDetails { approach, payment, late_payment };
    stale::with_stale_header(&call, served, old, |reader, trip| {
        views::trip_with(reader, trip, &details)
    })
}

async fn car_approach(app: &App, call: &RequestContext, served: &Served<Trip>) -> Approach {
    match &served.result {
        Ok(trip) => itinerary::approach(app, call.context(), trip).await,
        Err(_) => Approach::default(),
    }
}

access!(active: RIDER | DRIVER | GATEWAY | DISPATCHER, Filtered, unmetered);
/// Returns the trip that a rider or driver is on.
///
/// A driver is on it until they have reported the cash. Of several trips, it is that of the first
/// stop in their itinerary. A delivery is not the active trip of its sender.
#[utoipa::path(
    get,
    path = "/v1/trips/active",
    tag = "trips",
    params(openapi::PartyHeaders),
    responses((status = 200, description = "The trip", body = api::Trip), openapi::ActiveTrip),
)]
pub(crate) async fn active(State(app): State<App>, call: RequestContext) -> Reply {
    let served = match call.party()? {
        Party::Driver(driver) => {
            let trip = accepted_trip(&app, &call, driver).await?;
            app.router.send(GetTrip { trip }, call.context()).await
        }
        Party::Rider(rider) => {
            let rider = app.router.send(GetRider { rider }, call.context()).await;
            let booking = rider.and_then(|rider| or_no_active_trip(rider.active)).value()?;
            let ride = app.router.send(GetRide { booking, linearizable: true }, call.context());
            ride.await.and_then(|(_, trip)| or_no_active_trip(trip))
        }
    };
    let is_active = |trip: &Trip| !trip.state.is_over() || awaits_cash(trip);
    let served = served.and_then(|trip| or_no_active_trip(Some(trip).filter(is_active)));
    if let Ok(trip) = &served.result {
        Box::pin(app.regions.check_read(RideId::Trip(trip.id))).await?;
    }
    let details = TripDetails {
        approach: car_approach(&app, &call, &served).await,
        ..TripDetails::default()
    };
    call.respond(StatusCode::OK, served, |reader, trip| views::trip_with(reader, trip, &details))
}

/// Returns the trip of the offer that a driver has accepted. Their record names the trip a moment
/// later than the booking does.
async fn accepted_trip(
    app: &App,
    call: &RequestContext,
    driver: DriverId,
) -> Result<TripId, Problem> {
    let driver = app.router.send(GetDriver { driver }, call.context()).await.value()?;
    if driver.accepted().count() > 1 {
        return Ok(or_no_active_trip(
            DriverTrips::of(app, call.context(), driver).await?.next_trip(),
        )?);
    }
    let job = or_no_active_trip(driver.accepted().next())?;
    let Offer { id, booking, .. } = job.offer.clone();
    let trip = job.trip();
    if let Some(trip) = trip {
        return Ok(trip);
    }
    let booking = app.router.send(GetBooking { booking }, call.context()).await;
    let decided = booking.and_then(|booking| {
        let made = booking.offers.iter().find(|(offer, _)| offer.id == id);
        assigned_trip(&booking.state, id, made.map(|(_, state)| *state))
    });
    Ok(decided.value()?)
}

/// Returns the trip that a booking has made of an accepted offer. Refused with `RETRY` while the
/// booking has not decided.
fn assigned_trip(
    booking: &BookingState,
    accepted: OfferId,
    made: Option<OfferState>,
) -> Result<TripId, Refusal> {
    if let BookingState::Assigned { offer, trip, .. } = booking
        && *offer == accepted
    {
        return Ok(*trip);
    }
    let is_open = made == Some(OfferState::Pending);
    Err(if is_open {
        Refusal::new(Code::Retry, "the booking has not confirmed the driver yet")
    } else {
        Code::NoActiveTrip.into()
    })
}

/// Refuses a missing part of an active trip with `NO_ACTIVE_TRIP`.
fn or_no_active_trip<T>(part: Option<T>) -> Result<T, Refusal> {
    part.ok_or(Code::NoActiveTrip.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::Slot;

    #[test]
    fn an_accepted_offer_is_a_trip_as_soon_as_its_booking_says_so() {
        let offer = |n| OfferId::generate(Slot(7), WallMs(1), n);
        let trip = TripId::generate(Slot(7), WallMs(1), 1);
        let assigned =
            |offer| BookingState::Assigned { offer, driver: DriverId::from_raw(1), trip };
        for (booking, made, result) in [
            (BookingState::Offering, Some(OfferState::Pending), Err(Code::Retry)),
            (assigned(offer(1)), Some(OfferState::Accepted), Ok(trip)),
            (assigned(offer(2)), Some(OfferState::Cancelled), Err(Code::NoActiveTrip)),
            (BookingState::Open, None, Err(Code::NoActiveTrip)),
        ] {
            let found = assigned_trip(&booking, offer(1), made).map_err(|refusal| refusal.code);
            assert_eq!(found, result, "{booking:?}");
        }
    }
}
