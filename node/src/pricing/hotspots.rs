//! Demand of a city: hotspots for drivers, and the surge tables over time.

use crate::App;
use crate::http::openapi;
use crate::input::place::point;
use api::{CitySurge, Hotspot, Hotspots, SurgeArea, text};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::geo::{center_of, distance_m};
use domain::pricing::surge::{self, MINUTE_MS};
use h3o::CellIndex;
use http_server::access;
use http_server::extractors::{Id, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::pricing::fare::ONE_BP;
use proto::record::pricing::surge::{SurgeRow, SurgeTable};
use proto::record::rides::booking::Requirements;
use proto::record::{CityId, VehicleType};
use proto::rpc::GetSurgeTables;
use serde::Deserialize;
use utoipa::IntoParams;

/// Hotspots are shown for this long after riders and cars were counted, in milliseconds.
const HOTSPOT_TTL_MS: u64 = 120_000;
/// The highest value of `km`.
const RADIUS_MAX_KM: u32 = 100;
/// Number of tables in a response.
const TABLES_PER_PAGE: u16 = 8;

/// The place whose city to show.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct HotspotsQuery {
    #[param(minimum = -90, maximum = 90)]
    lat: f64,
    #[param(minimum = -180, maximum = 180)]
    lng: f64,
    /// The distance within which areas are returned, in kilometres. The whole city by default.
    #[param(minimum = 1, maximum = 100)]
    km: Option<u32>,
    /// The vehicle type that riders request.
    #[serde(deserialize_with = "text::deserialize")]
    vehicle_type: VehicleType,
}

access!(hotspots: DRIVER | GATEWAY, Filtered);
/// Returns the areas where riders will probably find no car.
///
/// For drivers, operators and gateways. The areas change once a minute.
#[utoipa::path(
    get,
    path = "/v1/hotspots",
    tag = "drivers",
    params(HotspotsQuery),
    responses((status = 200, description = "The areas", body = Hotspots), openapi::Hotspots),
)]
pub(crate) async fn hotspots(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(here): QueryParams<HotspotsQuery>,
) -> Reply {
    let HotspotsQuery { lat, lng, km, vehicle_type: kind } = here;
    app.documents.current().vehicles().check_known("vehicle_type", Some(kind))?;
    let center = point("lat, lng", lat, lng)?;
    if km.is_some_and(|km| !(1..=RADIUS_MAX_KM).contains(&km)) {
        return Err(Problem::bad_request("km", format!("must be 1 to {RADIUS_MAX_KM}")));
    }
    let book = app.documents.current().policy.load_full();
    let city =
        book.cities().at(call.scope(), center).ok_or_else(|| Refusal::from(Code::NotServed))?;
    let now = app.clock.wall();
    let table = app.surge_tables.newest(city).await;
    let table = table.filter(|table| now.since(surge::counted_at(table)) <= HOTSPOT_TTL_MS);
    let is_near = |area: u64| {
        let area = CellIndex::try_from(area).ok();
        area.is_some_and(|area| {
            km.is_none_or(|km| distance_m(center, center_of(area)) <= km * 1_000)
        })
    };
    let found = table.as_ref().map(|table| surge::hotspots(table, kind, is_near));
    let is_off = app.documents.current().is_off("surge");
    let requirements = Requirements { city, ..Requirements::seat(kind) };
    let mut hotspots = Vec::new();
    for surge::Hotspot { area, score_bp } in found.unwrap_or_default() {
        let Ok(cell) = CellIndex::try_from(area) else { continue };
        let at = center_of(cell);
        let policy = book.for_subject(&book.subject(&requirements, at, 0, now));
        let surge_bp = app.surge_tables.surge_bp(&policy, &requirements, at, is_off).await;
        hotspots.push(Hotspot {
            h3_r7: format!("{area:x}"),
            at: at.into(),
            score: from_basis_points(score_bp),
            surge: from_basis_points(surge_bp),
        });
    }
    let counted_at_ms = table.map(|table| surge::counted_at(&table).0);
    Ok(Json(Hotspots { city_id: city.0, counted_at_ms, hotspots }).into_response())
}

/// The requested time.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SurgeHistoryQuery {
    /// Only return tables of minutes that began before this time, in milliseconds since 1970. Send
    /// the `at_ms` of the last table to get the next ones.
    before: Option<u64>,
}

access!(city_surge: GATEWAY, Filtered);
/// Returns the surge tables of a city, newest first.
///
/// For operators and gateways. There is a table for each of the last two minutes, and for every
/// fifth minute before. A city without riders and cars gets no tables.
#[utoipa::path(
    get,
    path = "/v1/cities/{id}/market",
    operation_id = "city_market",
    tag = "drivers",
    params(("id" = u16, Path, description = "The number of the city"), SurgeHistoryQuery),
    responses((status = 200, description = "The tables", body = CitySurge), openapi::ReadDocument),
)]
pub(crate) async fn city_surge(
    State(app): State<App>,
    call: RequestContext,
    Id(city): Id<u16>,
    QueryParams(SurgeHistoryQuery { before }): QueryParams<SurgeHistoryQuery>,
) -> Reply {
    let city = CityId(city);
    if !app.documents.current().policy.load().cities().ids(call.scope()).contains(&city) {
        let detail = format!("there is no document city.{}", city.0);
        return Err(Refusal::new(Code::DocumentNotFound, detail).into());
    }
    // The table of the next minute may exist already.
    let before = before.map_or(app.clock.wall().0 / MINUTE_MS + 1, |ms| ms.div_ceil(MINUTE_MS));
    let request = GetSurgeTables { city, before: Some(before), max: TABLES_PER_PAGE, recent: None };
    let served = app.router.send(request, call.context().unscoped()).await;
    call.respond(StatusCode::OK, served, |_, tables| {
        Ok(CitySurge { tables: tables.iter().map(table_view).collect() })
    })
}

/// Converts a table for the API, and for the topic `supply.snapshot`.
pub(crate) fn table_view(table: &SurgeTable) -> api::SurgeTable {
    let area = |row: &SurgeRow| {
        let SurgeRow { kind, area, requested, found, free, surge_bp, .. } = *row;
        SurgeArea {
            h3_r7: format!("{area:x}"),
            vehicle_type: kind,
            asked: requested,
            found,
            free,
            score: from_basis_points(surge::score_bp(table, kind, area)),
            surge: from_basis_points(surge_bp),
        }
    };
    let at_ms = table.minute.saturating_mul(MINUTE_MS);
    let unserved = table.unserved.iter().flatten();
    let quotes_without_car = unserved.map(|(area, count)| (format!("{area:x}"), *count)).collect();
    api::SurgeTable { at_ms, areas: table.rows.iter().map(area).collect(), quotes_without_car }
}

/// Converts basis points to a number.
fn from_basis_points(bp: u32) -> f64 {
    f64::from(bp) / f64::from(ONE_BP)
}
