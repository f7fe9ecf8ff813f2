//! Prices before booking, and free cars as riders may see them.

use crate::App;
use crate::http::access::access;
use crate::http::extractors::{JsonBody, QueryParams, RequestContext};
use crate::http::openapi;
use crate::http::problem::Problem;
use crate::http::response::{Json, Reply};
use crate::input::ride::RideOptions;
use crate::input::{place, ride};
use crate::pricing::seal::{QUOTE_TTL_MS, RidePlan, SealedQuote};
use actors::NearbyQuery;
use api::{Car, Cars, NewQuote, Quotes, RideQuote};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::geo::{Drive, distance_m};
use domain::policy::rulebook::Rulebook;
use domain::policy::rules::RuleInput;
use domain::policy::{Policy, RideOrder};
use domain::pricing::fare;
use domain::rides::booking::schedule::AHEAD_MIN_MS;
use domain::seeded_bugs::SeededBug;
use futures_util::future::join_all;
use h3o::{CellIndex, LatLng, Resolution};
use proto::code::{Code, Refusal};
use proto::record::payments::PaymentTerms;
use proto::record::positions::cell::{Candidate, StatusFilter};
use proto::record::pricing::fare::{ONE_BP, Quote, Tariff};
use proto::record::rides::booking::{Need, Terms};
use proto::record::rides::itinerary::Company;
use proto::record::{CityId, Rider, VehicleType};
use proto::rpc::GetRider;
use proto::slot::frozen_hash;
use proto::{Point, RiderId, Scope, WallMs};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use utoipa::IntoParams;

/// How long the search for the nearest cars may take: two rounds with an owner that does not respond. The prices do
/// not wait for it.
const CAR_SEARCH_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of free cars of each type that riders see.
const CARS_MAX: u16 = 8;
/// How far the cells of these cars may be away, in metres.
const CARS_RADIUS_M: u32 = 3_000;

access!(quote: RIDER | GATEWAY | DISPATCHER, Filtered, metered, unaudited);
/// Returns the prices of a ride with each vehicle class that its city offers, and that has enough seats.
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
    } = sent.value;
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
    let need = extras.add_to(ride::need(VehicleType::SEDAN, seats, &capabilities)?)?;
    let book = app.documents.current().policy.load_full();
    let way = RidePlan { stops, ..RidePlan::direct(from, to) };
    let PlannedRide { need, way, drive } =
        plan_ride(&app, &book, call.scope(), need, way, pickup_at.as_deref(), by_staff)?;
    let city = need.city;
    let tier = tier(&app, &call, rider).await?;
    let now = app.clock.wall();
    let mut requested = Vec::new();
    for class in app.documents.current().classes(city) {
        let need = Need { kind: class.name, ..need };
        let policy = policy_of(&book, &need, &way, tier, now);
        let also = policy.also_vehicles;
        if check_seats(&app, &policy, &need).is_ok() {
            requested.push((Need { also, ..need }, policy));
        }
    }
    let search = requested.iter().map(|(need, policy)| {
        price_and_pickup_eta(&app, &book, policy, *need, (&way, drive), CAR_SEARCH_TIMEOUT)
    });
    let found = join_all(search).await;
    let mut currency = book.tariff.currency;
    let mut rides = Vec::new();
    for ((_, policy), (terms, pickup_s)) in requested.into_iter().zip(found) {
        currency = terms.quote.tariff.currency;
        let sealed = to_sealed_quote(rider, &terms, &way, now);
        rides.push(RideQuote { pickup_s, ..quote_view(&app, &policy, &terms, &sealed) });
    }
    // The order is that of all rides from here, so rules for single vehicle types do not matter.
    let here = RuleInput { tier, pickup: Some(from), ..book.subject_at(Some(city), now) };
    match book.for_subject(&here).ride_order {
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
        pickup_at_ms: way.pickup_at.map(|at| at.0),
        time_zone: time_zone(&book, city),
        rides,
    })
    .into_response())
}

/// Returns a quote for a booking with these terms, which a rider needs after `PRICE_CHANGED`.
pub(crate) fn new_quote(
    app: &App,
    rider: RiderId,
    terms: &Terms,
    way: &RidePlan,
) -> Box<RideQuote> {
    let now = app.clock.wall();
    let book = app.documents.current().policy.load_full();
    let policy = policy_of(&book, &terms.need, way, terms.tier, now);
    let sealed = to_sealed_quote(Some(rider), terms, way, now);
    Box::new(quote_view(app, &policy, terms, &sealed))
}

/// A ride that its city takes.
pub(crate) struct PlannedRide {
    /// With the city.
    pub(crate) need: Need,
    /// With the time of the pickup.
    pub(crate) way: RidePlan,
    /// All legs together.
    pub(crate) drive: Drive,
}

/// Finds the city of a ride, checks that it takes the ride, and reads `pickup_at` in its time zone.
pub(crate) fn plan_ride(
    app: &App,
    book: &Rulebook,
    scope: Scope,
    need: Need,
    way: RidePlan,
    pickup_at: Option<&str>,
    by_dispatcher: bool,
) -> Result<PlannedRide, Problem> {
    let city = serving_city(book, scope, &way, by_dispatcher)?;
    check_city_open(app, city)?;
    if need.company == Company::Riders && app.documents.current().is_off("sharing") {
        return Err(
            Refusal::new(Code::NotServed, "shared rides are off now; book a private one").into()
        );
    }
    let read = |text| {
        ride::pickup_at(
            text,
            &book.cities().time_zone(city),
            &need,
            app.clock.wall(),
            by_dispatcher,
        )
    };
    let way = RidePlan { pickup_at: pickup_at.map(read).transpose()?, ..way };
    let drive = estimate_drive(app, book, city, &way);
    book.cities().allows(city, drive.road_m, by_dispatcher).map_err(Refusal::from)?;
    Ok(PlannedRide { need: Need { city, ..need }, way, drive })
}

/// Returns the city of a ride. Each stop must be a possible destination.
pub(crate) fn serving_city(
    book: &Rulebook,
    scope: Scope,
    way: &RidePlan,
    by_dispatcher: bool,
) -> Result<CityId, Refusal> {
    if let Some(city) = book.cities().fetching(scope, way.pickup, way.destination) {
        let detail =
            "only staff can book or change a ride that begins outside the city; call the office";
        return if by_dispatcher { Ok(city) } else { Err(Refusal::new(Code::NotServed, detail)) };
    }
    for stop in &way.stops {
        book.cities().serving(scope, way.pickup, *stop)?;
    }
    Ok(book.cities().serving(scope, way.pickup, way.destination)?)
}

/// Returns the sum of the legs of a way, in the traffic at the time of its pickup.
pub(crate) fn estimate_drive(app: &App, book: &Rulebook, city: CityId, way: &RidePlan) -> Drive {
    let eta = app.eta.at(city, way.pickup_at);
    let (mut from, mut sum) = (way.pickup, Drive::default());
    for to in way.waypoints() {
        let leg = eta.drive(book, from, to);
        sum.ms += leg.ms;
        sum.road_m = sum.road_m.saturating_add(leg.road_m);
        sum.is_guess |= leg.is_guess;
        from = to;
    }
    sum
}

/// Returns the policy that prices a ride: that of the time of its pickup.
pub(crate) fn policy_of(
    book: &Rulebook,
    need: &Need,
    way: &RidePlan,
    tier: u8,
    now: WallMs,
) -> Arc<Policy> {
    book.for_subject(&subject_of(book, need, way, tier, now))
}

/// Returns what the rules of the policy and of flags test, for a ride that is booked now.
pub(crate) fn subject_of(
    book: &Rulebook,
    need: &Need,
    way: &RidePlan,
    tier: u8,
    now: WallMs,
) -> RuleInput {
    let known = book.subject(need, way.pickup, tier, way.pickup_at.unwrap_or(now));
    RuleInput { destination: Some(way.destination), ..known }
}

/// Returns the name of a city's time zone, such as `Asia/Kolkata`.
pub(crate) fn time_zone(book: &Rulebook, city: CityId) -> Option<String> {
    book.cities().time_zone(city).iana_name().map(str::to_owned)
}

/// Refuses a city while an operator has closed it, or while another region serves it.
pub(crate) fn check_city_open(app: &App, city: CityId) -> Result<(), Refusal> {
    app.documents.current().check_serves_city(city)?;
    if app.documents.current().is_off(&format!("bookings.{}", city.0)) {
        return Err(Refusal::new(
            Code::CityClosed,
            "the city takes no new bookings now; try later",
        ));
    }
    Ok(())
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

/// Returns the prices of a policy, in the currency of a city.
pub(crate) fn tariff(book: &Rulebook, policy: &Policy, city: CityId) -> Tariff {
    let currency = book.cities().about(city).and_then(|about| about.currency);
    let currency = currency.unwrap_or(policy.tariff.currency);
    fare::chargeable(Tariff { currency, ..policy.tariff })
}

/// Returns the current price of a ride from this pickup. The other terms have their defaults. The
/// surge table may take a moment to read.
pub(crate) async fn price(
    app: &App,
    book: &Rulebook,
    policy: &Policy,
    need: Need,
    (way, drive): (&RidePlan, Drive),
) -> Terms {
    let mut tariff = tariff(book, policy, need.city);
    // The rule of a fixed price knows pickup and destination only, and a stop can be anywhere.
    if !way.stops.is_empty() {
        tariff = fare::charges::without_fixed_price(tariff);
    }
    tariff.taximeter &= need.company == Company::Alone;
    let has_no_surge = tariff.fixed_minor > 0 || tariff.taximeter;
    let is_off =
        app.documents.current().is_off("surge") && !app.seeded_bugs.has(SeededBug::SurgeAfterOff);
    // Hot food may name any time, which must not be a way around surge.
    let is_later = way.pickup_at.is_some_and(|at| {
        need.company != Company::Goods || at.since(app.clock.wall()) >= AHEAD_MIN_MS
    });
    let surge_bp = app
        .surge_tables
        .surge_bp(policy, &need, way.pickup, is_off || is_later || has_no_surge)
        .await;
    // Nobody can join a rider who takes all seats, as on a motorcycle.
    let shares = need.company == Company::Riders && need.seats < seats_of(app, policy, need.kind);
    let discount_bp = if shares { policy.share_discount_bp } else { 0 };
    let quote = fare::quote(tariff, surge_bp, drive.road_m, drive.seconds());
    let quote =
        if discount_bp > 0 { fare::with_total(Quote { discount_bp, ..quote }) } else { quote };
    Terms {
        need,
        quote,
        tier: 0,
        payment: PaymentTerms::default(),
        schedule: None,
        variants: [].into(),
    }
}

/// Returns the current price of a ride, and the time until a car can be at the pickup, in seconds.
/// That time is `None` if no car is found within `search_timeout`.
pub(crate) async fn price_and_pickup_eta(
    app: &App,
    book: &Rulebook,
    policy: &Policy,
    need: Need,
    (way, drive): (&RidePlan, Drive),
    search_timeout: Duration,
) -> (Terms, Option<u32>) {
    let soonest = async {
        let search = app.router.pickup_s(policy, need, (way.pickup, way.destination));
        if way.pickup_at.is_some() { None } else { timeout(search_timeout, search).await.ok()? }
    };
    tokio::join!(price(app, book, policy, need, (way, drive)), soonest)
}

fn to_sealed_quote(
    rider: Option<RiderId>,
    terms: &Terms,
    way: &RidePlan,
    now: WallMs,
) -> SealedQuote {
    let Quote { tariff, surge_bp, discount_bp, .. } = terms.quote;
    let until = now.plus_ms(QUOTE_TTL_MS);
    SealedQuote { rider, need: terms.need, way: way.clone(), tariff, surge_bp, discount_bp, until }
}

/// Returns by how much a way and a time that differ from the estimate may change the price. `None` if the
/// price is fixed.
pub(crate) fn range_minor(policy: &Policy, need: &Need, quote: &Quote) -> Option<u64> {
    let Tariff { per_km_minor, per_minute_minor, .. } = quote.tariff;
    let is_fixed = need.company != Company::Alone
        || quote.set_price_minor().is_some()
        || per_km_minor == 0 && per_minute_minor == 0;
    (!is_fixed).then(|| quote.total_minor * u64::from(policy.quote_range_pct) / 100)
}

fn quote_view(app: &App, policy: &Policy, terms: &Terms, sealed: &SealedQuote) -> RideQuote {
    let Terms { need, quote, .. } = terms;
    let range = range_minor(policy, need, quote);
    let part = range.unwrap_or(0);
    let least = fare::quoted_fare(&Quote { distance_m: 0, duration_s: 0, ..*quote }).total_minor;
    RideQuote {
        vehicle_type: need.kind,
        seats: seats_of(app, policy, need.kind),
        fixed: range.is_none(),
        taximeter: fare::charges::has_taximeter(quote),
        expected_minor: quote.total_minor,
        low_minor: least.max(quote.total_minor - part),
        high_minor: quote.total_minor + part,
        surge: f64::from(quote.surge_bp) / f64::from(ONE_BP),
        pickup_s: None,
        payment_methods: policy.payment_methods.clone(),
        quote: app.quotes.seal(sealed),
        valid_s: u32::try_from(QUOTE_TTL_MS / 1_000).unwrap_or(u32::MAX),
    }
}

/// Refuses a ride that needs more seats than its class has.
pub(crate) fn check_seats(app: &App, policy: &Policy, need: &Need) -> Result<(), Problem> {
    match need.company {
        Company::Goods => Ok(()),
        Company::Alone | Company::Riders => ride::check_seats_fit_class(
            "seats",
            need.seats,
            need.kind,
            seats_of(app, policy, need.kind),
        ),
    }
}

/// Returns the seats of a class: what apps show, and the most that a rider can book.
pub(crate) fn seats_of(app: &App, policy: &Policy, kind: VehicleType) -> u8 {
    let catalog = app.documents.current().vehicles();
    catalog.class(kind).and_then(|class| class.seats).unwrap_or(policy.seats)
}

/// Returns the cells of free cars around a point.
async fn free_car_cells(app: &App, need: Need, center: Point) -> Vec<CellIndex> {
    let query = NearbyQuery {
        center,
        radius_m: CARS_RADIUS_M,
        need: Some(need),
        seek: StatusFilter::FreeBlurred,
        max: CARS_MAX,
        fresh_ms: None,
        within_ms: 0,
        scope: app.documents.current().policy.load().cities().scope(need.city),
    };
    match timeout(CAR_SEARCH_TIMEOUT, app.router.nearby(query)).await {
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
}

access!(cars: RIDER | DRIVER | GATEWAY, Filtered);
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
    Ok(Json(Cars { cars: cars_near(&app, city, center).await }).into_response())
}

/// Returns free cars around a point as riders may see them, nearest first.
pub(crate) async fn cars_near(app: &App, city: CityId, center: Point) -> Vec<Car> {
    let minute = app.clock.wall().0 / 60_000;
    let kinds = app.documents.current().classes(city).into_iter().map(|class| class.name);
    let search =
        kinds.clone().map(|kind| free_car_cells(app, Need { city, ..Need::seat(kind) }, center));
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
        let parts: Vec<CellIndex> = cell.children(Resolution::Eleven).collect();
        for number in 0..count {
            let seed = [&u64::from(cell).to_be_bytes()[..], &minute.to_be_bytes(), &[number]];
            let pick = frozen_hash(&seed.concat()) % parts.len().max(1) as u64;
            let part = usize::try_from(pick).ok().and_then(|pick| parts.get(pick));
            let at = LatLng::from(part.copied().unwrap_or(cell));
            places.extend(Point::from_degrees(at.lat(), at.lng()).ok());
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::policy::city::Cities;
    use proto::DriverId;
    use proto::record::DriverStatus;
    use serde_json::json;
    use std::sync::Arc;

    fn car(id: u64, lat: f64) -> Candidate {
        Candidate {
            driver: DriverId::from_raw(id),
            point: Point::from_degrees(lat, -73.98).unwrap(),
            at: WallMs(0),
            distance_m: 0,
            status: DriverStatus::Free,
            version: 1,
            spare: 0,
            rating_gap: 0,
            idle_since: WallMs(0),
        }
    }

    #[test]
    fn fixed_prices_are_rounded_for_the_currency_of_the_city() {
        let kuwait = json!({
            "name": "Kuwait", "rings": [[[29.0, 47.0], [29.0, 48.0], [30.0, 48.0]]],
            "currency": "KWD", "languages": ["ar"], "time_zone": "Asia/Kuwait",
        });
        let mut cities = Cities::default();
        cities.set(CityId(7), serde_json::from_value(kuwait).unwrap()).unwrap();
        let prices = Tariff { cancel_fee_minor: 404, ..Policy::default().tariff };
        let policy = Policy { tariff: prices, ..Policy::default() };
        let book = Rulebook::new(policy.clone(), &[], Arc::new(cities)).unwrap();
        let fee = |city| tariff(&book, &policy, CityId(city)).cancel_fee_minor;
        assert_eq!((fee(7), fee(8)), (400, 404));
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
