//! Reads the border of a city or a zone for the console, as `hansom documents set --border` does.

use crate::http::openapi;
use api::{FittedBorder, LatLng};
use axum::response::IntoResponse;
use domain::policy::{city, zone};
use http_server::access;
use http_server::extractors::{FileBody, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use roads::border::{Border, Limits, Ring};
use serde::Deserialize;
use tokio::task::spawn_blocking;
use utoipa::IntoParams;

/// What the border is for.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BorderQuery {
    /// True for a zone, which has one ring and fewer corners than a city.
    #[serde(default)]
    zone: bool,
}

fn fit(bytes: &[u8], limits: Limits) -> Result<FittedBorder, Problem> {
    let text = files::read_text(bytes).map_err(|error| Problem::bad_request("file", error))?;
    let border =
        Border::from_geojson(&text, limits).map_err(|error| Problem::bad_request("file", error))?;
    let corners = |ring: &Ring| ring.iter().map(|&(lat, lng)| LatLng { lat, lng }).collect();
    Ok(FittedBorder {
        rings: border.rings.iter().map(corners).collect(),
        summary: border.to_string(),
    })
}

access!(fit_border: OPERATOR, Shared, takes_file, unaudited);
/// Turns a GeoJSON file into the border of a city or a zone.
///
/// Its polygons are joined, and simplified as far as the document needs. The file may have 20 MB.
/// Nothing is stored.
#[utoipa::path(
    post,
    path = "/v1/borders",
    tag = "cluster",
    params(BorderQuery),
    request_body(content = String, content_type = "application/geo+json"),
    responses((status = 200, description = "The border", body = FittedBorder), openapi::Operations),
)]
pub(crate) async fn fit_border(
    call: RequestContext,
    QueryParams(query): QueryParams<BorderQuery>,
    FileBody(bytes): FileBody,
) -> Reply {
    let limits = if query.zone {
        Limits { rings: 1, corners: zone::CORNERS_MAX }
    } else {
        Limits { rings: city::RINGS_MAX, corners: city::CORNERS_MAX }
    };
    let border =
        spawn_blocking(move || fit(&bytes, limits)).await.or(Err(Refusal::from(Code::Retry)))?;
    Ok(Json(call.reader().show_to_operator(border?)?).into_response())
}
