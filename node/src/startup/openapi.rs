//! The introduction of the OpenAPI document, and tests of the whole document.

use crate::events::topics::Webhooks;
use crate::rides::states::StateTablesModifier;
use api::{
    AppMessage, DriverMessage, DriverPosition, LiveBookings, LiveCars, LiveCells, LiveExtent,
    LiveJobs, LiveNodes,
};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::{Modify, OpenApi};

/// The introduction of the document.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Hansom",
        description = "Dispatch for rides and deliveries. Every node serves every request.\n\n\
            **Retries.** Send each change with an `Idempotency-Key` of your own. If the response \
            has status 429 or 503, or is missing, wait `retry_after_ms` and send the same request \
            with the same key again, to any node. The cluster applies it once and returns the \
            first response again. It keeps that response for 24 hours, or until the rider or \
            driver has used 64 more keys. The same key with another body is refused.\n\n\
            **Errors** are `application/problem+json` (RFC 9457). Their `code` never changes its \
            meaning.\n\n\
            **Authentication.** Send `Authorization: Bearer <JWT>` with these claims: `aud` (the \
            name of the cluster), `role` (`rider`, `driver`, `gateway`, `dispatcher`, `support`, `accountant`, `operator`, `backup` or \
            `service`), `sub` (the id or `external_id` of the rider or driver) and `exp`. An operator \
            can choose other claims for the tokens of your login. Riders and drivers reach only \
            their own records. Gateways and operators act for others: \
            `X-User-ID` names a rider, and `X-Driver-ID` a driver. Such a request may do \
            only what that party may. A node without keys, for development, needs no \
            token and trusts these headers from every client.\n\n\
            **Tracing.** `X-Trace-ID` (32 hex digits) is the trace id of a request. A node chooses \
            one if the header is missing. Its log has the id as `trace_id` for changes by staff and \
            for failed requests, and at the level `debug` for all requests on all nodes.\n\n\
            **Units.** Times in fields such as `created_at_ms`, `banned_until_ms` and `since_ms` are \
            in milliseconds since 1970 (UTC). Amounts in `_minor` fields are in the smallest unit of \
            the currency, such as cents.\n\n\
            **Drivers' apps** open a WebSocket at `GET /v1/drivers/{id}/stream`. They send \
            positions, and receive offers and changes of their trip.\n\n\
            **Riders' apps** read server-sent events from `GET /v1/bookings/{id}/stream` until \
            the booking has ended. After a lost connection, they send the `id` of the last event \
            to any node. The stream then continues without gaps or repeats. It ends with the ride. If \
            the trip's `payment_status` is `PROCESSING` then, read `GET /v1/payments/{id}` every few \
            seconds for the result."
    ),
    components(schemas(api::Problem)),
    modifiers(&Bearer, &StateTablesModifier, &Webhooks),
    security(("bearer" = [])),
    tags(
        (name = "riders", description = "Riders and their bookings."),
        (name = "drivers", description = "Drivers, their availability and their positions."),
        (name = "bookings", description = "Requests for a ride, until a driver is assigned."),
        (name = "offers", description = "Bookings that were offered to a driver."),
        (name = "trips", description = "Rides with an assigned driver."),
        (name = "payments", description = "Saved cards, payments, refunds and accounts."),
        (name = "emergencies", description = "The emergency button, and what support does."),
        (name = "map", description = "Tiles for maps, and the search for places."),
        (name = "zones", description = "Airports and other places where drivers wait in a queue."),
        (name = "events", description = "Messages for other systems, and who receives them."),
        (name = "sign-in", description = "Invitations, and the tokens of devices."),
        (name = "apps", description = "What apps show first, feature flags, and texts."),
        (name = "cluster", description = "Nodes, partitions and settings, for operators."),
        (name = "regions", description = "Clusters that can take over each other's cities."),
    )
)]
pub(crate) struct Api;

/// Adds the bearer token as a security scheme.
struct Bearer;

impl Modify for Bearer {
    fn modify(&self, api: &mut utoipa::openapi::OpenApi) {
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).bearer_format("JWT").build();
        let components = api.components.get_or_insert_with(Default::default);
        components.add_security_scheme("bearer", SecurityScheme::Http(bearer));
    }
}

/// The messages of the streams, for the API document. No endpoint names them.
#[derive(OpenApi)]
#[openapi(components(schemas(
    AppMessage,
    DriverMessage,
    DriverPosition,
    api::CarApproach,
    LiveBookings,
    LiveJobs,
    LiveCars,
    LiveCells,
    LiveExtent,
    LiveNodes,
)))]
pub(crate) struct Messages;

#[cfg(test)]
mod tests {
    use domain::notifications::Message;

    #[test]
    fn the_document_names_each_push() {
        const NO_PUSHES: [&str; 10] = [
            "raise_receipt",
            "receipt",
            "bill",
            "cash_receipt",
            "fee",
            "refund",
            "emergency",
            "delivery_code",
            "invitation",
            "sign_up",
        ];
        let document = crate::http::openapi::committed_document();
        let told = ["riders", "drivers"].map(|people| {
            let path = format!("/v1/{people}/{{id}}/devices/{{device}}");
            document["paths"][path]["put"]["description"].as_str().unwrap().to_owned()
        });
        for name in Message::ALL.map(Message::name) {
            let is_named = told.iter().any(|text| text.contains(&format!("`{name}`")));
            assert!(is_named || NO_PUSHES.contains(&name) || name.starts_with("sms_"), "{name}");
        }
    }

    #[test]
    fn a_reader_of_a_ride_can_name_the_party_to_act_for() {
        let document = crate::http::openapi::committed_document();
        let either = ["X-User-ID", "X-Driver-ID"];
        for (path, headers) in [
            ("/v1/bookings/{id}", &either[..]),
            ("/v1/trips/{id}", &either[..]),
            ("/v1/trips/{id}/trail", &either[..]),
            ("/v1/trips/{id}/receipt", &either[..]),
            ("/v1/riders/{id}/bookings", &either[..1]),
            ("/v1/drivers/{id}/bookings", &either[1..]),
        ] {
            let parameters = document["paths"][path]["get"]["parameters"].as_array().unwrap();
            for header in headers {
                assert!(parameters.iter().any(|it| it["name"] == *header), "{path} lacks {header}");
            }
        }
    }
}
