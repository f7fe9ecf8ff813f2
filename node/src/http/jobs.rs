//! Which endpoints each job in the office may call. The table denies by default, so a new endpoint
//! is closed to all jobs until it gets a row. Emergencies are not in it: `sos::endpoints` admits support
//! and dispatchers.

use crate::auth::Job;
use axum::http::Method;

const D: u8 = 1;
const S: u8 = 2;
const A: u8 = 4;

/// Method, route and jobs: **D**ispatcher, **S**upport and **A**ccountant.
const TABLE: &[(&str, &str, u8)] = &[
    // What the console needs to open. The documents have the names and time zones of cities.
    ("GET", "/v1/cluster", D | S | A),
    ("GET", "/v1/documents", D | S | A),
    ("GET", "/v1/documents/{name}", D | S | A),
    ("GET", "/v1/live", D | S),
    ("GET", "/v1/zones", D | S),
    // Finding and reading people and rides.
    ("POST", "/v1/search", D | S),
    ("POST", "/v1/places/search", D | S),
    ("GET", "/v1/riders/{id}", D | S),
    ("GET", "/v1/riders/{id}/bookings", D | S),
    ("GET", "/v1/riders/{id}/can_book", D | S),
    ("GET", "/v1/riders/{id}/contact", S),
    ("GET", "/v1/riders/{id}/totals", S),
    ("GET", "/v1/drivers", D | S | A),
    ("GET", "/v1/drivers/{id}", D | S | A),
    ("GET", "/v1/drivers/{id}/bookings", D | S | A),
    ("GET", "/v1/drivers/{id}/can_accept_bookings", D | S),
    ("GET", "/v1/drivers/{id}/meta", D | S),
    ("GET", "/v1/drivers/{id}/offers", D | S),
    ("GET", "/v1/drivers/{id}/itinerary", D | S),
    ("GET", "/v1/drivers/{id}/queue", D | S),
    ("GET", "/v1/drivers/{id}/contact", S),
    ("GET", "/v1/drivers/{id}/totals", S | A),
    ("GET", "/v1/bookings", D | S),
    ("GET", "/v1/bookings/{id}", D | S),
    ("GET", "/v1/bookings/{id}/route", D | S),
    ("GET", "/v1/bookings/{id}/explain", D | S),
    ("GET", "/v1/bookings/{id}/stream", D | S),
    ("GET", "/v1/trips", D | S),
    ("GET", "/v1/trips/{id}", D | S),
    ("GET", "/v1/trips/active", D),
    ("GET", "/v1/trips/{id}/trail", D | S),
    ("GET", "/v1/trips/{id}/receipt", D | S | A),
    ("GET", "/v1/pricing/calculate-fare", D | S),
    ("GET", "/v1/policy", D | S | A),
    ("GET", "/v1/policies/cancellation-fee", D | S),
    // Taking a call, and getting its ride going.
    ("POST", "/v1/riders", D),
    ("PATCH", "/v1/riders/{id}", D | S),
    ("POST", "/v1/quotes", D),
    ("POST", "/v1/bookings", D),
    ("PATCH", "/v1/bookings/{id}", D),
    ("POST", "/v1/bookings/{id}/search-again", D),
    ("GET", "/v1/trips/{id}/extras", D),
    ("GET", "/v1/vehicles", D | S | A),
    ("PUT", "/v1/trips/{id}/stops", D),
    ("GET", "/v1/nearby", D),
    ("GET", "/v1/supply", D),
    ("GET", "/v1/zones/{id}/queue", D),
    ("POST", "/v1/bookings/{id}/offers", D),
    ("POST", "/v1/drivers/{id}/offline", D),
    // Rides whose driver can't go on.
    ("POST", "/v1/bookings/{id}/cancel", D | S),
    ("POST", "/v1/trips/{id}/cancel", D | S),
    ("POST", "/v1/trips/{id}/start", D),
    ("POST", "/v1/trips/{id}/end", D),
    ("POST", "/v1/trips/{id}/cash", D),
    ("POST", "/v1/trips/{id}/no-show", D),
    ("POST", "/v1/trips/{id}/undeliverable", D),
    // Sign-in and tracking links. Dispatchers invite, and support changes phone numbers. A role that
    // did both could sign in as any person.
    ("POST", "/v1/invitations", D),
    ("GET", "/v1/logins/{person}", D | S),
    ("DELETE", "/v1/logins/{person}", S),
    ("POST", "/v1/revocations", S),
    ("POST", "/v1/bookings/{id}/link", D | S),
    ("DELETE", "/v1/bookings/{id}/link", D | S),
    // Complaints.
    ("PUT", "/v1/riders/{id}/ban", S),
    ("DELETE", "/v1/riders/{id}/ban", S),
    ("PUT", "/v1/drivers/{id}/ban", S),
    ("DELETE", "/v1/drivers/{id}/ban", S),
    ("POST", "/v1/payments/{id}/refunds", S),
    ("POST", "/v1/payments/{id}/write-off", S | A),
    // Money. Support may only release and withhold, which the handler of adjustments checks.
    ("GET", "/v1/payments", S | A),
    ("GET", "/v1/payments/{id}", D | S | A),
    ("POST", "/v1/payments/{id}/look-up", S | A),
    ("GET", "/v1/holds", S | A),
    ("GET", "/v1/drivers/{id}/adjustments", S | A),
    ("POST", "/v1/drivers/{id}/adjustments", S | A),
    ("GET", "/v1/riders/{id}/wallet", S | A),
    ("POST", "/v1/riders/{id}/wallet", A),
    ("GET", "/v1/trips/{id}/split", S | A),
    ("GET", "/v1/books", A),
    ("GET", "/v1/daybook", D | S | A),
    ("GET", "/v1/daybook/totals", D | S | A),
    ("GET", "/v1/drivers/{id}/statement", S | A),
];

/// Returns true if a job needs an endpoint. `route` is its template, as in the table.
pub(crate) fn needs(job: Job, method: &Method, route: &str) -> bool {
    let bit = match job {
        Job::Dispatcher => D,
        Job::Support => S,
        Job::Accountant => A,
    };
    TABLE.iter().any(|(verb, path, jobs)| jobs & bit != 0 && *path == route && *verb == method)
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
            TABLE.iter().filter(is_missing).collect::<Vec<_>>(),
            Vec::<&(&str, &str, u8)>::new()
        );
    }
}
