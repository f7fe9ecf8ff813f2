//! The streets of the city, for maps.

use crate::App;
use crate::admin::live::streets;
use crate::http::extractors::{QueryParams, RequestContext};
use crate::http::openapi;
use crate::http::response::Reply;
use crate::input::area::map_box;
use api::Streets;
use axum::Json;
use axum::extract::State;
use axum::response::IntoResponse;
use proto::code::{Code, Refusal};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use utoipa::IntoParams;

/// The part of the map.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct Area {
    /// The south, west, north and east of the map in degrees, separated by commas.
    #[serde(rename = "box")]
    #[param(example = "40.70,-74.02,40.80,-73.93")]
    within: String,
}

/// Returns the streets of a part of the map, the fastest first.
///
/// There are at most 20,000. Streets that would be smaller than a pixel are left out. The list is
/// empty if the node has no streets (`--roads`).
#[utoipa::path(
    get,
    path = "/v1/streets",
    tag = "cluster",
    params(Area),
    responses((status = 200, description = "Streets", body = Streets), openapi::Operations),
)]
pub(crate) async fn streets(
    State(app): State<App>,
    _call: RequestContext,
    QueryParams(area): QueryParams<Area>,
) -> Reply {
    let within = map_box(&area.within)?;
    let Some(roads) = app.roads.clone() else {
        return Ok(Json(Streets::default()).into_response());
    };
    // 20,000 streets take some milliseconds.
    let drawn = spawn_blocking(move || Json(streets::streets(&roads, &within)).into_response());
    let stopped = |_| Refusal::new(Code::Retry, "the streets were not drawn, try again");
    Ok(drawn.await.map_err(stopped)?)
}
