//! Which endpoints the token of a tenant may call. An endpoint is about one record, or filtered, or
//! public, or else for the platform only. So a new endpoint is closed to tenants until it is
//! declared here. The role of the token limits it further.

use crate::router::scope::check_visible;
use axum::RequestExt as _;
use axum::extract::{MatchedPath, RawPathParams, Request};
use axum::http::Method;
use proto::code::{Code, Refusal};
use proto::record::Key;
use proto::{OfferId, Scope};

/// Checks the id of a record. A text that is no id passes, because its handler says what is wrong.
type CheckId = fn(Scope, &str) -> Result<(), Refusal>;

/// The beginnings of the routes that are about one record.
const RECORD_ROUTES: &[(&str, CheckId)] = &[
    ("/v1/riders/{id}", |scope, id| {
        id.parse().map_or(Ok(()), |id| check_visible(scope, Key::Rider(id)))
    }),
    ("/v1/drivers/{id}", |scope, id| {
        id.parse().map_or(Ok(()), |id| check_visible(scope, Key::Driver(id)))
    }),
    ("/v1/trips/{id}", |scope, id| {
        id.parse().map_or(Ok(()), |id| check_visible(scope, Key::Trip(id)))
    }),
    ("/v1/zones/{id}", |scope, id| {
        id.parse().map_or(Ok(()), |id| check_visible(scope, Key::Queue(id)))
    }),
    ("/v1/bookings/{id}", |scope, id| {
        id.parse().map_or(Ok(()), |id| check_visible(scope, Key::Booking(id)))
    }),
    ("/v1/payments/{id}", |scope, id| {
        id.parse().map_or(Ok(()), |id| check_visible(scope, Key::Payment(id)))
    }),
    ("/v1/offers/{id}", |scope, id| match id.parse().map(OfferId::slot) {
        Ok(slot) if !scope.owns(slot) => Err(Code::OfferNotFound.into()),
        Ok(_) | Err(_) => Ok(()),
    }),
];

/// The endpoints whose handlers filter by `RequestContext::scope`.
const FILTERED_ROUTES: &[(&str, &str)] = &[
    // People and rides.
    ("POST", "/v1/riders"),
    ("POST", "/v1/drivers"),
    ("PUT", "/v1/drivers/location"),
    ("POST", "/v1/bookings"),
    ("POST", "/v1/trips/accept"),
    ("GET", "/v1/trips/active"),
    ("POST", "/v1/invitations"),
    ("GET", "/v1/logins/{person}"),
    ("DELETE", "/v1/logins/{person}"),
    // Lists, reports and streams.
    ("GET", "/v1/bookings"),
    ("GET", "/v1/drivers"),
    ("GET", "/v1/trips"),
    ("GET", "/v1/payments"),
    ("GET", "/v1/holds"),
    ("POST", "/v1/search"),
    ("GET", "/v1/books"),
    ("GET", "/v1/daybook"),
    ("GET", "/v1/daybook/totals"),
    ("GET", "/v1/events"),
    ("GET", "/v1/live"),
    ("GET", "/v1/cluster"),
    // Cities, their prices and their cars.
    ("GET", "/v1/documents"),
    ("GET", "/v1/documents/{name}"),
    ("PUT", "/v1/documents/{name}"),
    ("GET", "/v1/documents/{name}/history"),
    ("POST", "/v1/quotes"),
    ("GET", "/v1/launch"),
    ("GET", "/v1/cars"),
    ("GET", "/v1/nearby"),
    ("GET", "/v1/supply"),
    ("GET", "/v1/hotspots"),
    ("GET", "/v1/cities/{id}/market"),
    ("GET", "/v1/cities/{id}/travel-times"),
    ("DELETE", "/v1/cities/{id}/travel-times"),
    ("GET", "/v1/zones"),
    ("GET", "/v1/policy/at"),
    ("GET", "/v1/pricing/calculate-fare"),
    ("GET", "/v1/policies/cancellation-fee"),
    ("GET", "/v1/vehicles"),
    ("POST", "/v1/places/search"),
    ("POST", "/ofrep/v1/evaluate/flags"),
    ("POST", "/ofrep/v1/evaluate/flags/{key}"),
];

/// The endpoints that show only what all tenants share.
const SHARED_ROUTES: &[(&str, &str)] = &[
    ("GET", "/v1/policy"),
    ("GET", "/v1/texts/{locale}"),
    ("GET", "/v1/map"),
    ("GET", "/v1/map/{z}/{x}/{y}"),
    ("GET", "/v1/events/schemas/{topic}"),
];

/// Refuses a tenant an endpoint of the platform, and another tenant's id in the path. The router
/// checks again, but stale reads, positions and streams do not pass it.
pub(super) async fn admit(scope: Scope, request: &mut Request) -> Result<(), Refusal> {
    if scope == Scope::All {
        return Ok(());
    }
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let Some((_, check)) = RECORD_ROUTES.iter().find(|(first, _)| route.starts_with(first)) else {
        let method = if request.method() == Method::HEAD { &Method::GET } else { request.method() };
        let mut declared = FILTERED_ROUTES.iter().chain(SHARED_ROUTES);
        return match declared.any(|(verb, path)| *path == route && *verb == method) {
            true => Ok(()),
            false => Err(platform_only()),
        };
    };
    // These are percent-decoded, as the handler gets them.
    let parameters = request.extract_parts::<RawPathParams>().await;
    let parameters =
        parameters.map_err(|error| Refusal::new(Code::BadRequest, error.body_text()))?;
    parameters.iter().filter(|(name, _)| *name == "id").try_for_each(|(_, id)| check(scope, id))
}

/// Returns the refusal of what no tenant may do.
pub(crate) fn platform_only() -> Refusal {
    Refusal::new(Code::Forbidden, "only the platform may do this; the token is that of a tenant")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_is_an_endpoint() {
        let document = include_str!("../../../api/fixtures/openapi.json");
        let document: serde_json::Value = serde_json::from_str(document).unwrap();
        for (verb, path) in FILTERED_ROUTES.iter().chain(SHARED_ROUTES) {
            assert!(document["paths"][path][verb.to_lowercase()].is_object(), "{verb} {path}");
        }
    }
}
