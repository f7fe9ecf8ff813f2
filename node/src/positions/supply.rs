//! Supply and demand by area, for pricing and operators.

use crate::App;
use crate::http::openapi;
use crate::input::place::point;
use api::{AreaSupply, Supply};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::geo::cell_of;
use futures_util::future::join_all;
use h3o::{CellIndex, Resolution};
use http_server::access;
use http_server::extractors::{QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use membership::View;
use proto::NodeId;
use proto::record::VehicleType;
use proto::rpc::{AreaCount, AreaSet, Areas};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use utoipa::IntoParams;

/// Maximum number of rings around the central area: 91 areas, about 470 square kilometres.
const H3_RINGS_MAX: u32 = 5;
/// The default number of rings.
const DEFAULT_RINGS: u32 = 1;
/// Timeout for the counts of one node, in milliseconds.
const COUNT_TIMEOUT_MS: u32 = 200;

/// The requested place.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct SupplyQuery {
    #[param(minimum = -90, maximum = 90)]
    lat: f64,
    #[param(minimum = -180, maximum = 180)]
    lng: f64,
    /// Rings of areas around the area of the point; 1 by default.
    #[param(minimum = 0, maximum = 5)]
    rings: Option<u32>,
}

access!(supply: GATEWAY | DISPATCHER, Filtered, unaudited);
/// Returns the numbers of drivers and bookings by area and vehicle type.
///
/// For operators and gateways. Each change updates the counts. Areas without drivers and bookings
/// are left out.
#[utoipa::path(
    get,
    path = "/v1/supply",
    tag = "drivers",
    params(SupplyQuery),
    responses((status = 200, description = "Ordered by area", body = Supply), openapi::Supply),
)]
pub(crate) async fn supply(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(here): QueryParams<SupplyQuery>,
) -> Reply {
    let center = point("lat, lng", here.lat, here.lng)?;
    let rings = here.rings.unwrap_or(DEFAULT_RINGS);
    if rings > H3_RINGS_MAX {
        return Err(Problem::bad_request("rings", format!("must be 0 to {H3_RINGS_MAX}")));
    }
    let middle = cell_of(center).parent(Resolution::Seven);
    let areas: Vec<CellIndex> = middle.map(|area| area.grid_disk(rings)).unwrap_or_default();
    let owners = areas_by_owner(&app.membership.view(), &areas);
    let requests = owners.into_iter().map(|(node, areas)| {
        let areas = areas.into_iter().map(u64::from).collect();
        let request = Areas { node, of: AreaSet::Cells(areas), scope: call.scope() };
        app.router.send(request, call.context().unscoped().within_ms(COUNT_TIMEOUT_MS))
    });
    let mut sums: BTreeMap<(u64, VehicleType), AreaCount> = BTreeMap::new();
    let mut partial = app.cluster_info.check_connected().is_err();
    for response in join_all(requests).await {
        let Ok(counts) = response.result else {
            partial = true;
            continue;
        };
        for count in counts {
            let AreaCount { area, kind, .. } = count;
            let empty = AreaCount { area, kind, ..AreaCount::default() };
            sums.entry((area, kind)).or_insert(empty).add(&count);
        }
    }
    let some = sums.values().filter(|count| count.drivers + count.bookings_5m + count.waiting > 0);
    let areas = some.map(area_supply).collect();
    Ok(Json(Supply { areas, partial }).into_response())
}

/// Returns the nodes that own cells in these areas, with their areas.
fn areas_by_owner(view: &View, areas: &[CellIndex]) -> BTreeMap<NodeId, BTreeSet<CellIndex>> {
    let mut owners: BTreeMap<NodeId, BTreeSet<CellIndex>> = BTreeMap::new();
    for area in areas {
        for cell in area.children(Resolution::Eight) {
            if let Some(owner) = view.cell_owner(view.ring_key(cell)) {
                owners.entry(owner).or_default().insert(*area);
            }
        }
    }
    owners
}

fn area_supply(count: &AreaCount) -> AreaSupply {
    let AreaCount { area, drivers, busy, accepts_pct, silent_ms, bookings_5m, waiting, .. } =
        *count;
    let each = |sum: f64| (drivers > 0).then(|| sum / f64::from(drivers));
    // The sums of a city are far below 2^53, up to which `f64` is exact.
    let whole = |sum: u64| sum as f64;
    AreaSupply {
        h3_r7: format!("{area:x}"),
        vehicle_type: count.kind,
        active_drivers: drivers,
        avg_last_seen_sec: each(whole(silent_ms) / 1_000.0),
        busy_ratio: each(f64::from(busy)),
        acceptance_rate: each(whole(accepts_pct) / 100.0),
        bookings_5m,
        waiting_bookings: waiting,
        pressure: each(f64::from(bookings_5m)),
    }
}
