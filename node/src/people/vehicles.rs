//! The vehicle classes and capabilities that apps offer.

use crate::App;
use crate::http::openapi;
use api::Vehicles;
use axum::extract::State;
use axum::response::IntoResponse;
use http_server::access;
use http_server::extractors::{QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::Scope;
use proto::record::CityId;
use serde::Deserialize;
use utoipa::IntoParams;

/// The city whose classes to list.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CityQuery {
    /// Without it, the list has all classes, also retired ones. A tenant gets those of its cities.
    city_id: Option<u16>,
}

access!(vehicles: RIDER | DRIVER | GATEWAY | STAFF, Filtered, unaudited, any_device);
/// Lists the vehicle classes and capabilities, with their labels.
///
/// Operators change them in the document `vehicles`.
#[utoipa::path(
    get,
    path = "/v1/vehicles",
    tag = "riders",
    params(CityQuery),
    responses((status = 200, description = "The classes and capabilities", body = Vehicles), openapi::Operations),
)]
pub(crate) async fn vehicles(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(CityQuery { city_id }): QueryParams<CityQuery>,
) -> Reply {
    app.documents.ready()?;
    let current = app.documents.current();
    let mut vehicles = current.vehicles().0.clone();
    if let Some(city) = city_id {
        if !current.policy.load().cities().has(call.scope(), CityId(city)) {
            return Err(Problem::bad_request(
                "city_id",
                format!("there is no document city.{city}"),
            ));
        }
        vehicles.classes = current.classes(CityId(city));
    } else if call.scope() != Scope::All {
        let cities = current.cities();
        let own = cities.ids(call.scope());
        vehicles.classes.retain(|class| own.iter().any(|city| cities.offers(*city, class.name)));
    }
    Ok(Json(vehicles).into_response())
}
