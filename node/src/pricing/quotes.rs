//! Prices before booking, and free cars as riders may see them.

use crate::App;
use crate::http::openapi;
use crate::input::ride::RideOptions;
use crate::input::{place, ride};
use crate::pricing::sponsors;
use actors::NearbyQuery;
use api::input::{Check, Reference};
use api::{Car, Cars, NewQuote, Quotes, RideQuote, RouteLine};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::geo::{Drive, distance_m};
use domain::matching::dispatch::Outlook;
use domain::policy::RideOrder;
use domain::policy::rulebook::Rulebook;
use domain::pricing::{fare, sponsor};
use domain::rides::terms::{Journey, QUOTE_TTL_MS, Ride, RideOption, RideRequest, SealedQuote};
use domain::seeded_bugs::SeededBug;
use futures_util::future::join_all;
use h3o::{CellIndex, LatLng, Resolution};
use http_server::access;
use http_server::extractors::{JsonBody, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::positions::cell::{Candidate, StatusFilter};
use proto::record::pricing::fare::{ONE_BP, Quote};
use proto::record::pricing::sponsor::Sponsor;
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{CityId, Rider, VehicleType};
use proto::rpc::GetRider;
use proto::slot::frozen_hash;
use proto::{Point, RiderId};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;
use utoipa::IntoParams;

/// How long the search for the nearest cars may take: two rounds with an owner that does not
/// respond. The prices do not wait for it.
const CAR_SEARCH_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of free cars of each type that riders see.
const CARS_MAX: u16 = 8;
/// How far the cells of these cars may be away, in metres.
const CARS_RADIUS_M: u32 = 3_000;

access!(quote: RIDER | GATEWAY | DISPATCHER, Filtered, metered, unaudited, any_device);
/// Returns the prices of a ride with each vehicle class that its city offers, and that has enough
/// seats.
///
/// Send the `quote` of the selected ride with the booking. The bill then keeps its prices.
#[utoipa::path(
    post,
    path = "/v1/quotes",
    tag = "bookings",
    params(openapi::RiderHeader),
    request_body = NewQuote,
    responses((status = 200, description = "The prices", body = Quotes), openapi::Quote),
)]
pub(crate) async fn quote(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewQuote>,
) -> Reply {
    app.documents.ready()?;
    http_server::guard::check_not_behind(&app.http)?;
    let rider = call.only_rider();
    let NewQuote {
        pickup,
        destination,
        seats,
        capabilities,
        share,
        stops,
        pickup_at,
        delivery,
        by_staff,
        with_route,
        sponsor,
        sponsor_key,
    } = sent.value;
    let sponsor = sponsor_with_key(&app, &call, sponsor, sponsor_key).await?;
    let from = place::place("pickup", pickup)?.point;
    let to = place::place("destination", destination)?.point;
    let stops: Vec<Point> = place::stops(stops)?.iter().map(|stop| stop.point).collect();
    let boxes = delivery.map(|delivery| delivery.boxes);
    let extras = RideOptions {
        share,
        has_stops: !stops.is_empty(),
        is_scheduled: pickup_at.is_some(),
        boxes,
    };
    let requirements =
        extras.add_to(ride::requirements(VehicleType::SEDAN, seats, &capabilities)?)?;
    let request = RideRequest {
        scope: call.scope(),
        tier: tier(&app, &call, rider).await?,
        requirements,
        pickup: from,
        stops,
        destination: Some(to),
        pickup_at: pickup_at.as_deref(),
        by_dispatcher: by_staff,
    };
    let ride = Ride::plan(request, app.documents.current(), app.clock.wall())?;
    let city = ride.city();
    let drive = estimate_drive(&app, &ride.book, city, &ride.journey);
    ride.check_length(drive).map_err(Refusal::from)?;
    let priced = price_options(&app, &ride, drive, CAR_SEARCH_TIMEOUT).await;
    let currency = priced.last().map_or(ride.book.tariff, |it| it.quote.tariff).currency;
    let view = |PricedOption { option, quote, outlook }| RideQuote {
        pickup_s: outlook.pickup_s(),
        all_busy: outlook == Outlook::AllBusy,
        ..quote_view(&app, rider, &ride, &option, &quote, sponsor)
    };
    let mut rides: Vec<RideQuote> = priced.into_iter().map(view).collect();
    if pickup_at.is_none() && rides.iter().all(|ride| ride.pickup_s.is_none()) {
        app.driver_search.count_unserved(city, from, ride.requested_at);
    }
    match ride.order() {
        RideOrder::Cheapest => rides.sort_by_key(|ride| ride.expected_minor),
        RideOrder::Soonest => rides.sort_by_key(|ride| ride.pickup_s.unwrap_or(u32::MAX)),
    }
    Ok(Json(Quotes {
        city_id: city.0,
        currency: currency.to_string(),
        decimals: currency.decimals(),
        distance_m: drive.road_m,
        duration_s: drive.seconds(),
        guessed: drive.is_guess,
        pickup_at_ms: ride.journey.pickup_at.map(|at| at.0),
        time_zone: time_zone(&ride.book, city),
        rides,
        route: with_route.then(|| route_line(&app, &ride.journey)),
    })
    .into_response())
}

/// Returns the sponsor of the quotes of one request, and the key of their voucher.
async fn sponsor_with_key(
    app: &App,
    call: &RequestContext,
    sponsor: Option<api::Sponsor>,
    key: Option<Reference>,
) -> Result<Option<(Sponsor, u64)>, Problem> {
    let Some(sponsor) = sponsor else { return Ok(None) };
    let key = key.check("sponsor_key")?;
    let key = key.map_or_else(|| app.rng.random(), |key| frozen_hash(key.as_bytes()));
    Ok(Some((sponsors::check(app, call, call.rider()?, sponsor).await?, key)))
}

fn route_line(app: &App, journey: &Journey) -> RouteLine {
    let places: Vec<Point> = [journey.pickup].into_iter().chain(journey.waypoints()).collect();
    let (line, on_roads) = roads::line_through(app.roads.as_deref(), None, &places);
    RouteLine { line: line.into_iter().map(Into::into).collect(), on_roads }
}

/// Returns the sum of the legs of a journey, in the traffic at the time of its pickup.
pub(crate) fn estimate_drive(app: &App, book: &Rulebook, city: CityId, journey: &Journey) -> Drive {
    let eta = app.eta.at(city, journey.pickup_at);
    let mut from = journey.pickup;
    let mut sum = Drive::default();
    for to in journey.waypoints() {
        let leg = eta.drive(book, from, to);
        sum.ms += leg.ms;
        sum.road_m = sum.road_m.saturating_add(leg.road_m);
        sum.is_guess |= leg.is_guess;
        from = to;
    }
    sum
}

/// Returns the name of a city's time zone, such as `Asia/Kolkata`.
pub(crate) fn time_zone(book: &Rulebook, city: CityId) -> Option<String> {
    book.cities().time_zone(city).iana_name().map(str::to_owned)
}

/// Returns the tier of a rider. It is 0 for an unknown rider, and if no rule depends on the tier.
pub(crate) async fn tier(
    app: &App,
    call: &RequestContext,
    rider: Option<RiderId>,
) -> Result<u8, Refusal> {
    let matters = app.documents.current().policy.load().reads_tiers();
    let Some(rider) = rider.filter(|_| matters) else { return Ok(0) };
    tier_of(app.router.send(GetRider { rider }, call.context()).await.result)
}

/// Returns the tier in a record. It is 0 if there is none.
pub(crate) fn tier_of(record: Result<Rider, Refusal>) -> Result<u8, Refusal> {
    match record {
        Ok(rider) => Ok(rider.tier),
        Err(refusal) if refusal.code == Code::RiderNotFound => Ok(0),
        Err(refusal) => Err(refusal),
    }
}

/// Returns the current surge multiplier of a ride, in basis points. The surge table may take a
/// moment to read.
pub(crate) async fn surge_bp(app: &App, ride: &Ride, option: &RideOption) -> u32 {
    let RideOption { policy, requirements, has_surge, .. } = option;
    let is_off =
        app.documents.current().is_off("surge") && !app.seeded_bugs.has(SeededBug::SurgeAfterOff);
    app.surge_tables.surge_bp(policy, requirements, ride.journey.pickup, is_off || !has_surge).await
}

/// A ride in one class, with its current price.
pub(crate) struct PricedOption {
    pub(crate) option: RideOption,
    pub(crate) quote: Quote,
    /// What a booking would find now. No car for a ride for later, and if the search has timed out.
    pub(crate) outlook: Outlook,
}

/// Prices a ride in each class, and searches for the nearest car of each for at most
/// `search_timeout`.
pub(crate) async fn price_options(
    app: &App,
    ride: &Ride,
    drive: Drive,
    search_timeout: Duration,
) -> Vec<PricedOption> {
    let Journey { pickup, destination, pickup_at, .. } = ride.journey;
    let price = |option: RideOption| async move {
        let soonest = async {
            let search =
                app.driver_search.outlook(&option.policy, option.requirements, pickup, destination);
            if pickup_at.is_some() { None } else { timeout(search_timeout, search).await.ok() }
        };
        let (surge_bp, outlook) = tokio::join!(surge_bp(app, ride, &option), soonest);
        let outlook = outlook.unwrap_or_default();
        PricedOption { quote: option.quote(Some(drive), surge_bp), option, outlook }
    };
    join_all(ride.options().map(price)).await
}

/// Shows a price, with the sealed quote that books it.
pub(crate) fn quote_view(
    app: &App,
    rider: Option<RiderId>,
    ride: &Ride,
    option: &RideOption,
    quote: &Quote,
    sponsor: Option<(Sponsor, u64)>,
) -> RideQuote {
    let range = option.price_range_minor(quote);
    let quote = &Quote { sponsor: sponsor.map(|(sponsor, _)| sponsor), ..*quote };
    let rest_minor = |price_minor| sponsor::rest_minor(quote, price_minor);
    RideQuote {
        vehicle_type: option.requirements.kind,
        seats: option.seats,
        fixed: range.is_none(),
        taximeter: fare::has_taximeter(quote),
        expected_minor: rest_minor(quote.total_minor),
        low_minor: rest_minor(range.as_ref().map_or(quote.total_minor, |range| *range.start())),
        high_minor: rest_minor(range.as_ref().map_or(quote.total_minor, |range| *range.end())),
        sponsor_minor: sponsor.map(|_| sponsor::share_minor(quote, quote.total_minor)),
        surge: f64::from(quote.surge_bp) / f64::from(ONE_BP),
        pickup_s: None,
        all_busy: false,
        wait_max_s: option.policy.rider_wait_ms.max(option.policy.booking_ttl_ms) / 1_000,
        payment_methods: option.policy.payment_methods.iter().map(|it| it.name().into()).collect(),
        quote: app
            .quotes
            .seal(&SealedQuote { sponsor, ..SealedQuote::new(rider, ride, option, quote) }),
        valid_s: u32::try_from(QUOTE_TTL_MS / 1_000).unwrap_or(u32::MAX),
    }
}

/// Returns the cells of free cars around a point.
async fn free_car_cells(app: &App, requirements: Requirements, center: Point) -> Vec<CellIndex> {
    let query = NearbyQuery {
        center,
        radius_m: CARS_RADIUS_M,
        requirements: Some(requirements),
        seek: StatusFilter::FreeBlurred,
        max: CARS_MAX,
        fresh_ms: None,
        within_ms: 0,
        scope: app.documents.current().policy.load().cities().scope(requirements.city),
    };
    match timeout(CAR_SEARCH_TIMEOUT, app.driver_search.nearby(query)).await {
        Ok(Ok(found)) => cells_of(&found.candidates),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

/// Returns the H3 cell of each car. It has resolution 9 and 0.1 km².
fn cells_of(cars: &[Candidate]) -> Vec<CellIndex> {
    let places = cars.iter().filter_map(|car| LatLng::new(car.point.lat(), car.point.lng()).ok());
    places.map(|at| at.to_cell(Resolution::Nine)).collect()
}

/// The place whose surroundings to show.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CarsQuery {
    #[param(minimum = -90, maximum = 90)]
    pub(crate) lat: f64,
    #[param(minimum = -180, maximum = 180)]
    pub(crate) lng: f64,
    /// True for only the cars that take parcels.
    #[serde(default)]
    pub(crate) parcels: bool,
}

access!(cars: RIDER | DRIVER | GATEWAY, Filtered, any_device);
/// Returns free cars around a point, for the map of riders.
///
/// Each car is shown at a place within 200 m of its position, and without its id. The place stays
/// the same for a minute.
#[utoipa::path(
    get,
    path = "/v1/cars",
    tag = "riders",
    params(CarsQuery),
    responses((status = 200, description = "Nearest first", body = Cars), openapi::Cars),
)]
pub(crate) async fn cars(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(here): QueryParams<CarsQuery>,
) -> Reply {
    let center = place::point("lat, lng", here.lat, here.lng)?;
    let city = app.documents.current().policy.load().cities().at(call.scope(), center);
    let city = city.ok_or_else(|| Problem::from(Refusal::from(Code::NotServed)))?;
    // This moves an idle app to the region that has the cars, and its rides for later.
    app.documents.current().check_serves_city(city)?;
    Ok(Json(Cars { cars: cars_near(&app, city, center, here.parcels).await }).into_response())
}

/// Returns free cars around a point as riders may see them, nearest first.
pub(crate) async fn cars_near(
    app: &App,
    city: CityId,
    center: Point,
    for_parcels: bool,
) -> Vec<Car> {
    let sharing = if for_parcels { SharingMode::Goods } else { SharingMode::Private };
    let minute = app.clock.wall().0 / 60_000;
    let kinds = app.documents.current().classes(city).into_iter().map(|class| class.name);
    let search = kinds.clone().map(|kind| {
        free_car_cells(app, Requirements { city, sharing, ..Requirements::seat(kind) }, center)
    });
    let found = join_all(search).await;
    let mut cars: Vec<(u32, Car)> = Vec::new();
    for (vehicle_type, found) in kinds.zip(found) {
        for point in blurred_positions(&found, minute) {
            cars.push((distance_m(center, point), Car { vehicle_type, at: point.into() }));
        }
    }
    cars.sort_by_key(|(away_m, _)| *away_m);
    cars.into_iter().map(|(_, car)| car).collect()
}

/// Returns a place for each car in its cell. Only the cell, the car's number in it and the minute
/// decide the place. So repeated requests reveal the cell, never the position.
fn blurred_positions(cars: &[CellIndex], minute: u64) -> Vec<Point> {
    let mut by_cell: BTreeMap<CellIndex, u8> = BTreeMap::new();
    for cell in cars {
        *by_cell.entry(*cell).or_default() += 1;
    }
    let mut places = Vec::new();
    for (cell, count) in by_cell {
        // The cells two steps smaller: some 49, each 50 m wide.
        let parts = cell.children_count(Resolution::Eleven);
        for number in 0..count {
            let seed = [&u64::from(cell).to_be_bytes()[..], &minute.to_be_bytes(), &[number]];
            let pick = frozen_hash(&seed.concat()) % parts.max(1);
            let at = LatLng::from(cell.child_at(pick, Resolution::Eleven).unwrap_or(cell));
            places.extend(Point::from_degrees(at.lat(), at.lng()).ok());
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    use proto::record::DriverStatus;
    use proto::{DriverId, WallMs};

    fn car(id: u64, lat: f64) -> Candidate {
        Candidate {
            driver: DriverId::from_raw(id),
            point: Point::from_degrees(lat, -73.98).unwrap(),
            at: WallMs(0),
            distance_m: 0,
            inaccuracy_m: 0,
            status: DriverStatus::Free,
            version: 1,
            spare: 0,
            rating_gap: 0,
            idle_since: WallMs(0),
            has_missed_offer: false,
            course: None,
        }
    }

    #[test]
    fn a_shown_car_is_near_its_place_and_does_not_follow_it() {
        let here = car(1, 40.75).point;
        let all = |cars: &[Candidate], minute| blurred_positions(&cells_of(cars), minute);
        let shown = |lat, minute| all(&[car(1, lat)], minute);
        let place = shown(40.75, 7);
        assert!(distance_m(place[0], here) < 400, "{place:?}");
        assert_eq!(shown(40.750_05, 7), place, "the car moves within its cell");
        let minutes: std::collections::BTreeSet<String> =
            (0..20).map(|minute| format!("{:?}", shown(40.75, minute))).collect();
        assert!(minutes.len() > 10, "the place changes each minute");
        assert_eq!(all(&[car(1, 40.75), car(2, 40.75)], 7).len(), 2);
    }
}
