//! Shows operators what a city has learned about its traffic, and lets them delete it.

use crate::App;
use crate::http::openapi;
use actors::eta::LEARNED_ETA_SWITCH;
use api::{CellFactor, HourFactor};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::matching::travel_times::{cell_factor, factor, hour_factor};
use http_server::access;
use http_server::extractors::{Id, RequestContext};
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::CityId;
use proto::record::command::Command;
use proto::record::matching::travel_times::{Ratios, TravelTimesId};
use proto::rpc::{GetTravelTimes, Submit};

access!(travel_times: GATEWAY, Filtered);
/// Returns the factors by which a city corrects its estimates of driving times.
///
/// For operators and gateways. The factors are learned from finished trips, and change every five
/// minutes.
#[utoipa::path(
    get,
    path = "/v1/cities/{id}/travel-times",
    tag = "drivers",
    params(("id" = u16, Path, description = "The number of the city")),
    responses((status = 200, description = "The factors", body = api::TravelTimes), openapi::ReadDocument),
)]
pub(crate) async fn travel_times(
    State(app): State<App>,
    call: RequestContext,
    Id(city): Id<u16>,
) -> Reply {
    let id = table_of(&app, &call, CityId(city))?;
    let table = app.router.send(GetTravelTimes { id }, call.context().unscoped()).await.value()?;
    let factor = |log| (factor(log) * 1_000.0).round() / 1_000.0;
    let hour = |(hour, ratios): (&u8, &Ratios)| HourFactor {
        day: hour / 24 + 1,
        hour: hour % 24,
        factor: factor(hour_factor(&table, *hour)),
        trips: ratios.count.into(),
    };
    let cell = |(cell, ratios): (&u64, &Ratios)| CellFactor {
        h3_r7: format!("{cell:x}"),
        factor: factor(cell_factor(&table, *cell)),
        trips: ratios.count.into(),
    };
    let shown = api::TravelTimes {
        city_id: city,
        in_use: !app.documents.current().is_off(LEARNED_ETA_SWITCH),
        by_road: id.by_road,
        factor: table.city.map(factor),
        trips: u32::try_from(table.recent.len()).unwrap_or(u32::MAX),
        hours: table.hours.iter().map(hour).collect(),
        cells: table.cells.iter().map(cell).collect(),
    };
    Ok(Json(shown).into_response())
}

access!(forget_travel_times: OPERATOR, Filtered);
/// Deletes the learned factors of a city.
///
/// For operators. Do this after a change of the speeds that the factors correct, such as
/// `--roads-time-pct` or the policy's `speed_cms`. All nodes follow within five minutes.
#[utoipa::path(
    delete,
    path = "/v1/cities/{id}/travel-times",
    tag = "drivers",
    params(("id" = u16, Path, description = "The number of the city")),
    responses((status = 204, description = "The city learns anew"), openapi::ReadDocument),
)]
pub(crate) async fn forget_travel_times(
    State(app): State<App>,
    call: RequestContext,
    Id(city): Id<u16>,
) -> Reply {
    let command = Box::new(Command::ForgetTravelTimes { id: table_of(&app, &call, CityId(city))? });
    app.router
        .send(Submit { command, idempotency: None }, call.context().unscoped())
        .await
        .value()?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the current table of a city, if it is the caller's.
fn table_of(app: &App, call: &RequestContext, city: CityId) -> Result<TravelTimesId, Refusal> {
    if !app.documents.current().policy.load().cities().ids(call.scope()).contains(&city) {
        let detail = format!("there is no document city.{}", city.0);
        return Err(Refusal::new(Code::DocumentNotFound, detail));
    }
    Ok(app.eta.id(city))
}
