//! Which endpoints each staff role may call. The table denies by default, so a new endpoint
//! is closed to all roles until it gets a row. Emergencies are not in it: `sos::endpoints` admits support
//! and dispatchers.

use crate::auth::StaffRole;
use axum::http::Method;

const DISPATCHER: u8 = 1;
const SUPPORT: u8 = 2;
const ACCOUNTANT: u8 = 4;

/// Method, route, and a bit mask of the allowed roles.
const PERMISSIONS: &[(&str, &str, u8)] = &[
    // What the console needs to open. The documents have the names and time zones of cities.
    ("GET", "/v1/cluster", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/documents", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/documents/{name}", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/live", DISPATCHER | SUPPORT),
    ("GET", "/v1/zones", DISPATCHER | SUPPORT),
    // Finding and reading people and rides.
    ("POST", "/v1/search", DISPATCHER | SUPPORT),
    ("POST", "/v1/places/search", DISPATCHER | SUPPORT),
    ("GET", "/v1/riders/{id}", DISPATCHER | SUPPORT),
    ("GET", "/v1/riders/{id}/bookings", DISPATCHER | SUPPORT),
    ("GET", "/v1/riders/{id}/can_book", DISPATCHER | SUPPORT),
    ("GET", "/v1/riders/{id}/contact", SUPPORT),
    ("GET", "/v1/riders/{id}/totals", SUPPORT),
    ("GET", "/v1/drivers", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/drivers/{id}", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/drivers/{id}/bookings", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/drivers/{id}/can_accept_bookings", DISPATCHER | SUPPORT),
    ("GET", "/v1/drivers/{id}/meta", DISPATCHER | SUPPORT),
    ("GET", "/v1/drivers/{id}/offers", DISPATCHER | SUPPORT),
    ("GET", "/v1/drivers/{id}/itinerary", DISPATCHER | SUPPORT),
    ("GET", "/v1/drivers/{id}/queue", DISPATCHER | SUPPORT),
    ("GET", "/v1/drivers/{id}/contact", SUPPORT),
    ("GET", "/v1/drivers/{id}/totals", SUPPORT | ACCOUNTANT),
    ("GET", "/v1/bookings", DISPATCHER | SUPPORT),
    ("GET", "/v1/bookings/{id}", DISPATCHER | SUPPORT),
    ("GET", "/v1/bookings/{id}/route", DISPATCHER | SUPPORT),
    ("GET", "/v1/bookings/{id}/explain", DISPATCHER | SUPPORT),
    ("GET", "/v1/bookings/{id}/stream", DISPATCHER | SUPPORT),
    ("GET", "/v1/trips", DISPATCHER | SUPPORT),
    ("GET", "/v1/trips/{id}", DISPATCHER | SUPPORT),
    ("GET", "/v1/trips/active", DISPATCHER),
    ("GET", "/v1/trips/{id}/trail", DISPATCHER | SUPPORT),
    ("GET", "/v1/trips/{id}/receipt", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/pricing/calculate-fare", DISPATCHER | SUPPORT),
    ("GET", "/v1/policy", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/policies/cancellation-fee", DISPATCHER | SUPPORT),
    // Taking a call, and getting its ride going.
    ("POST", "/v1/riders", DISPATCHER),
    ("PATCH", "/v1/riders/{id}", DISPATCHER | SUPPORT),
    ("POST", "/v1/quotes", DISPATCHER),
    ("POST", "/v1/bookings", DISPATCHER),
    ("PATCH", "/v1/bookings/{id}", DISPATCHER),
    ("POST", "/v1/bookings/{id}/search-again", DISPATCHER),
    ("GET", "/v1/trips/{id}/extras", DISPATCHER),
    ("GET", "/v1/vehicles", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("PUT", "/v1/trips/{id}/stops", DISPATCHER),
    ("GET", "/v1/nearby", DISPATCHER),
    ("GET", "/v1/supply", DISPATCHER),
    ("GET", "/v1/zones/{id}/queue", DISPATCHER),
    ("POST", "/v1/bookings/{id}/offers", DISPATCHER),
    ("POST", "/v1/drivers/{id}/offline", DISPATCHER),
    // Rides whose driver can't go on.
    ("POST", "/v1/bookings/{id}/cancel", DISPATCHER | SUPPORT),
    ("POST", "/v1/trips/{id}/cancel", DISPATCHER | SUPPORT),
    ("POST", "/v1/trips/{id}/start", DISPATCHER),
    ("POST", "/v1/trips/{id}/end", DISPATCHER),
    ("POST", "/v1/trips/{id}/cash", DISPATCHER),
    ("POST", "/v1/trips/{id}/no-show", DISPATCHER),
    ("POST", "/v1/trips/{id}/undeliverable", DISPATCHER),
    // Sign-in and tracking links. Dispatchers invite, and support changes phone numbers. A role that
    // did both could sign in as any person.
    ("POST", "/v1/invitations", DISPATCHER),
    ("GET", "/v1/logins/{person}", DISPATCHER | SUPPORT),
    ("DELETE", "/v1/logins/{person}", SUPPORT),
    ("POST", "/v1/revocations", SUPPORT),
    ("POST", "/v1/bookings/{id}/link", DISPATCHER | SUPPORT),
    ("DELETE", "/v1/bookings/{id}/link", DISPATCHER | SUPPORT),
    // Complaints.
    ("PUT", "/v1/riders/{id}/ban", SUPPORT),
    ("DELETE", "/v1/riders/{id}/ban", SUPPORT),
    ("PUT", "/v1/drivers/{id}/ban", SUPPORT),
    ("DELETE", "/v1/drivers/{id}/ban", SUPPORT),
    ("POST", "/v1/payments/{id}/refunds", SUPPORT),
    ("POST", "/v1/payments/{id}/write-off", SUPPORT | ACCOUNTANT),
    // Money. Support may only release and withhold, which the handler of adjustments checks.
    ("GET", "/v1/payments", SUPPORT | ACCOUNTANT),
    ("GET", "/v1/payments/{id}", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("POST", "/v1/payments/{id}/look-up", SUPPORT | ACCOUNTANT),
    ("GET", "/v1/holds", SUPPORT | ACCOUNTANT),
    ("GET", "/v1/drivers/{id}/adjustments", SUPPORT | ACCOUNTANT),
    ("POST", "/v1/drivers/{id}/adjustments", SUPPORT | ACCOUNTANT),
    ("GET", "/v1/riders/{id}/wallet", SUPPORT | ACCOUNTANT),
    ("POST", "/v1/riders/{id}/wallet", ACCOUNTANT),
    ("GET", "/v1/trips/{id}/split", SUPPORT | ACCOUNTANT),
    ("GET", "/v1/books", ACCOUNTANT),
    ("GET", "/v1/daybook", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/daybook/totals", DISPATCHER | SUPPORT | ACCOUNTANT),
    ("GET", "/v1/drivers/{id}/statement", SUPPORT | ACCOUNTANT),
];

/// Returns true if a role may call an endpoint. `route` is its template, as in the table.
pub(crate) fn is_allowed(role: StaffRole, method: &Method, route: &str) -> bool {
    let bit = match role {
        StaffRole::Dispatcher => DISPATCHER,
        StaffRole::Support => SUPPORT,
        StaffRole::Accountant => ACCOUNTANT,
    };
    PERMISSIONS
        .iter()
        .any(|(verb, path, roles)| roles & bit != 0 && *path == route && *verb == method)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_is_an_endpoint() {
        let document = include_str!("../../../api/fixtures/openapi.json");
        let document: serde_json::Value = serde_json::from_str(document).unwrap();
        let is_missing = |(verb, path, _): &&(&str, &str, u8)| {
            document["paths"][path][verb.to_lowercase()].is_null()
        };
        assert_eq!(
            PERMISSIONS.iter().filter(is_missing).collect::<Vec<_>>(),
            Vec::<&(&str, &str, u8)>::new()
        );
    }
}
