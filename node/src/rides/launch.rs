//! The first screen of riders' apps in one request, and its city alone.
//!
//! All parts are found at the same time. Each has a deadline, so a partition without a leader
//! delays the response only a little, and hides only the parts that need it.

use crate::city_views::{country, seller, zone_name};
use crate::documents::flags;
use crate::http::app_version::AppVersion;
use crate::http::openapi;
use crate::input::place;
use crate::pricing::quotes::{CarsQuery, PricedOption, cars_near, price_options, tier_of};
use crate::rides::views;
use crate::{App, people};
use api::{City, Launch, LaunchFlags, RideType, TripToRate};
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use domain::geo::{Drive, distance_m};
use domain::matching::dispatch::Outlook;
use domain::policy::RideOrder;
use domain::policy::rulebook::Rulebook;
use domain::policy::rules::RuleInput;
use domain::rides::rider;
use domain::rides::terms::{Ride, RideRequest};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use http_server::access;
use http_server::extractors::{QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::reader::Reader;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::VehicleType;
use proto::record::people::party::Party;
use proto::record::people::party::is_banned;
use proto::record::pricing::fare::ONE_BP;
use proto::record::rides::booking::Requirements;
use proto::record::rides::rider::LastTrip;
use proto::record::{CityId, Place, Rider};
use proto::rpc::{Context, GetBooking, GetRider, RiderBookings};
use proto::{Point, RiderId};
use serde::Deserialize;
use services::regions::RideId;
use std::time::Duration;
use tokio::time::timeout;
use utoipa::IntoParams;

/// The time for reading a record, in milliseconds.
const READ_TIMEOUT_MS: u32 = 250;
/// The time for a part, which may read two records. The whole response takes 400 ms at most.
const SECTION_TIMEOUT: Duration = Duration::from_millis(350);
/// The time for finding the nearest car of a ride type. It ends before the time of its part, so a
/// node that does not respond costs only the pickup time, and not the prices beside it.
const CAR_SEARCH_TIMEOUT: Duration = SECTION_TIMEOUT.saturating_sub(Duration::from_millis(75));
/// The number of earlier bookings whose places are shown.
const RECENT_BOOKINGS: u16 = 10;
/// How far such a place may be away, in metres.
const RECENT_PLACES_RADIUS_M: u32 = 5_000;
/// Places that are nearer to each other than this are shown once, in metres.
const SAME_PLACE_M: u32 = 100;

/// The rider's record. Several parts wait for it.
type Record<'a> = Shared<BoxFuture<'a, Result<Rider, Refusal>>>;

access!(launch: RIDER | GATEWAY, Filtered);
/// Returns what an app shows first: city, ride types, cars, places, flags, and the rider's state.
///
/// Each part is either `ok` or a `problem`. The response takes at most 400 ms.
#[utoipa::path(
    get,
    path = "/v1/launch",
    tag = "apps",
    params(CarsQuery, openapi::RiderHeader),
    responses((status = 200, description = "The parts", body = Launch), openapi::Launch),
)]
pub(crate) async fn launch(
    State(app): State<App>,
    call: RequestContext,
    headers: HeaderMap,
    version: AppVersion,
    QueryParams(here): QueryParams<CarsQuery>,
) -> Reply {
    let id = call.rider()?;
    let here = place::point("lat, lng", here.lat, here.lng)?;
    let now = app.clock.wall();
    let book = app.documents.current().policy.load_full();
    let city = book.cities().at(book.scope_of(id.slot()), here);
    let context = call.context().within_ms(READ_TIMEOUT_MS);
    let record = async { app.router.send(GetRider { rider: id }, context).await.result };
    let record: Record<'_> = record.boxed().shared();
    let (rider, current, places, rides, cars) = tokio::join!(
        with_timeout(record.clone()),
        with_timeout(active_booking(&app, call.reader(), record.clone(), context)),
        with_timeout(recent_places(&app, record.clone(), id, context, here)),
        with_timeout(ride_types(&app, &book, record.clone(), city, here)),
        with_timeout(cars(&app, city, here)),
    );

    // An app that restarts during a ride finds it here.
    if rider.as_ref().is_ok_and(|rider| rider.active.is_none()) {
        version.check(&app, city)?;
        city.map_or(Ok(()), |city| app.documents.current().check_serves_city(city))?;
    }
    if let Some(booking) = rider.as_ref().ok().and_then(|rider| rider.active) {
        Box::pin(app.regions.check_read(RideId::Booking(booking))).await?;
    }
    let languages = headers.get(header::ACCEPT_LANGUAGE);
    let error_view = |refusal: Refusal| {
        let title = app.http.host.error_title(languages, refusal.code);
        Box::new(Problem::from(refusal).body(context.trace, title))
    };
    let known = rider.as_ref();
    // Without the record, flags are those of a rider without a tier.
    let tier = known.map_or(0, |rider| rider.tier);
    let subject = RuleInput { tier, pickup: Some(here), ..book.subject_at(city, now) };
    let payment = book.for_subject(&subject).default_payment();
    let can_book = known.map(|rider| {
        people::views::eligibility(
            call.reader(),
            rider::can_book(rider, payment, now),
            rider.ban.as_ref(),
        )
    });
    let city = city.map(|city| city_view(&app, &book, city)).ok_or(Refusal::from(Code::NotServed));
    let launch = Launch {
        city: city.map(Box::new).map_err(error_view).into(),
        can_book: can_book.map_err(|refusal| error_view(refusal.clone())).into(),
        current: current.map_err(error_view).into(),
        to_rate: known.map(trip_to_rate).map_err(|refusal| error_view(refusal.clone())).into(),
        rides: rides.map_err(error_view).into(),
        cars: cars.map_err(error_view).into(),
        places: places.map_err(error_view).into(),
        flags: LaunchFlags::Ok(flags::evaluate_all(book.flags(), &subject, Some(id.to_raw()))),
    };
    Ok(Json(call.reader().show_to_owner(Party::Rider(id), launch)?).into_response())
}

/// Limits the time for a part.
fn with_timeout<'a, T: 'a>(
    part: impl Future<Output = Result<T, Refusal>> + Send + 'a,
) -> BoxFuture<'a, Result<T, Refusal>> {
    Box::pin(async move {
        let late = |_| Err(Refusal::new(Code::Retry, "this part was not ready in time"));
        timeout(SECTION_TIMEOUT, part).await.unwrap_or_else(late)
    })
}

/// The city to return.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CityQuery {
    /// As in a driver or a booking. Without it, the firm's first city is returned.
    city_id: Option<u16>,
}

access!(read_city: RIDER | DRIVER | GATEWAY | STAFF, Filtered, unaudited, any_device);
/// Returns a city with its time zone and country, and the name and phone number of its firm.
#[utoipa::path(
    get,
    path = "/v1/city",
    tag = "apps",
    params(CityQuery),
    responses((status = 200, description = "The city", body = City), openapi::Operations),
)]
pub(crate) async fn read_city(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(CityQuery { city_id }): QueryParams<CityQuery>,
) -> Reply {
    app.documents.ready()?;
    let book = app.documents.current().policy.load_full();
    let city = city_id.map(CityId).or_else(|| book.cities().ids(call.scope()).first().copied());
    let city = city.filter(|city| book.cities().has(call.scope(), *city));
    let city =
        city.ok_or_else(|| Problem::bad_request("city_id", "must be a city of your firm"))?;
    Ok(Json(city_view(&app, &book, city)).into_response())
}

fn city_view(app: &App, book: &Rulebook, id: CityId) -> City {
    let about = book.cities().about(id);
    let currency = about.and_then(|about| about.currency).unwrap_or(book.tariff.currency);
    let has_document = about.is_some_and(|about| about.currency.is_some());
    City {
        city_id: id.0,
        name: about.map_or_else(String::new, |about| about.name.to_owned()),
        currency: currency.to_string(),
        decimals: currency.decimals(),
        languages: about.map_or_else(Vec::new, |about| about.languages.to_vec()),
        time_zone: has_document.then(|| zone_name(&book.cities().time_zone(id))),
        seller: book.cities().seller(id).map(seller),
        country: country(book.cities(), id),
        emergency_number: app.sos.caller_dial(book.cities().country(id)),
    }
}

fn trip_to_rate(rider: &Rider) -> Option<TripToRate> {
    let LastTrip { trip, driver, rated_by_rider, .. } = rider.last_trip?;
    (!rated_by_rider).then_some(TripToRate { trip_id: trip, driver_id: driver })
}

/// Returns the rider's booking that has not ended yet.
async fn active_booking(
    app: &App,
    reader: Reader,
    record: Record<'_>,
    context: Context,
) -> Result<Option<Box<api::Booking>>, Refusal> {
    let Some(booking) = record.await?.active else { return Ok(None) };
    let booking = app.router.send(GetBooking { booking }, context).await.result?;
    Ok(Some(Box::new(views::booking(reader, booking)?)))
}

/// Returns the places of the rider's last bookings near this point.
async fn recent_places(
    app: &App,
    record: Record<'_>,
    rider: RiderId,
    context: Context,
    here: Point,
) -> Result<Vec<api::Place>, Refusal> {
    let record = record.await?;
    if is_banned(record.ban.as_ref(), app.clock.wall()) {
        let why = "a banned party sees only receipts of past rides";
        return Err(Refusal::new(Code::Forbidden, why));
    }
    // An app that restarts during a ride does not wait for the archive database.
    let recent = record.active.is_some().then_some(true);
    let request = RiderBookings { rider, before: None, max: RECENT_BOOKINGS, recent };
    let found = app.router.send(request, context).await;
    let ends = found
        .result?
        .into_iter()
        .filter(|booking| record.history_start.as_ref().is_none_or(|it| it.shows(booking.id)))
        .flat_map(|booking| booking.destination.into_iter().chain([booking.pickup]));
    Ok(distinct_places_near(here, ends).into_iter().map(views::place).collect())
}

/// Returns the places near a point in their order, each once.
fn distinct_places_near(here: Point, all: impl Iterator<Item = Place>) -> Vec<Place> {
    let mut places: Vec<Place> = Vec::new();
    for place in all.filter(|place| distance_m(here, place.point) <= RECENT_PLACES_RADIUS_M) {
        let is_same = |known: &Place| distance_m(known.point, place.point) <= SAME_PLACE_M;
        if !places.iter().any(is_same) {
            places.push(place);
        }
    }
    places
}

/// Returns the ride types in the order of the policy.
async fn ride_types(
    app: &App,
    book: &Rulebook,
    record: Record<'_>,
    city: Option<CityId>,
    here: Point,
) -> Result<Vec<RideType>, Refusal> {
    let city = city.ok_or(Code::NotServed)?;
    // Without rules for tiers, the prices do not wait for the rider's record.
    let tier = if book.reads_tiers() { tier_of(record.await)? } else { 0 };
    let request = RideRequest {
        scope: book.cities().scope(city),
        tier,
        requirements: Requirements::seat(VehicleType::SEDAN),
        pickup: here,
        stops: Vec::new(),
        destination: None,
        pickup_at: None,
        by_dispatcher: false,
    };
    let ride = Ride::plan(request, app.documents.current(), app.clock.wall())?;
    // The price of no distance is the lowest price.
    let priced = price_options(app, &ride, Drive::default(), CAR_SEARCH_TIMEOUT).await;
    let mut rides: Vec<RideType> = priced.iter().map(ride_type).collect();
    match ride.order() {
        RideOrder::Cheapest => rides.sort_by_key(|ride| ride.from_minor),
        RideOrder::Soonest => rides.sort_by_key(|ride| ride.pickup_s.unwrap_or(u32::MAX)),
    }
    Ok(rides)
}

fn ride_type(PricedOption { option, quote, outlook }: &PricedOption) -> RideType {
    RideType {
        vehicle_type: option.requirements.kind,
        seats: option.seats,
        from_minor: quote.total_minor,
        surge: f64::from(quote.surge_bp) / f64::from(ONE_BP),
        pickup_s: outlook.pickup_s(),
        all_busy: *outlook == Outlook::AllBusy,
    }
}

async fn cars(app: &App, city: Option<CityId>, here: Point) -> Result<Vec<api::Car>, Refusal> {
    Ok(cars_near(app, city.ok_or(Code::NotServed)?, here, false).await)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::Profile;
    use proto::{DriverId, TripId, WallMs};

    #[test]
    fn places_are_near_and_shown_once() {
        let here = Point::from_degrees(40.75, -73.98).unwrap();
        let at = |lat: f64, address: &str| Place {
            point: Point::from_degrees(lat, -73.98).unwrap(),
            address: address.to_owned(),
            is_approximate: false,
        };
        let all =
            [at(40.76, "home"), at(40.80, "6 km away"), at(40.7605, "door"), at(40.74, "work")];
        let shown = distinct_places_near(here, all.into_iter());
        let names: Vec<&str> = shown.iter().map(|place| place.address.as_str()).collect();
        assert_eq!(names, ["home", "work"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_part_has_a_deadline() {
        let silent = with_timeout(std::future::pending::<Result<(), Refusal>>()).await;
        assert_eq!(silent.map_err(|refusal| refusal.code), Err(Code::Retry));
    }

    #[test]
    fn a_trip_is_to_rate_until_its_rider_has_rated_it() {
        let id = RiderId::from_raw(7);
        let mut rider = rider::new_rider(id, None, "ada".to_owned(), Profile::default());
        assert_eq!(trip_to_rate(&rider), None);
        let trip = TripId::generate(id.slot(), WallMs(1), 1);
        let driver = DriverId::from_raw(8);
        for rated_by_rider in [false, true] {
            let last = LastTrip { trip, driver, rated_by_rider, rated_by_driver: true };
            rider.last_trip = Some(last);
            assert_eq!(trip_to_rate(&rider).is_some(), !rated_by_rider);
        }
    }
}
