//! The OpenAPI document. `/v1/openapi.json` is generated from the handlers and their types, and
//! `/docs` shows it in a browser. The table `endpoints!` below lists the error codes of each
//! endpoint. A test reaches every row of it.

mod events;
pub(super) mod formats;
mod states;

pub(crate) use events::topics;
pub(in crate::http) use events::{EventTypes, event_schema};

use super::problem;
use axum::http::StatusCode;
use events::Webhooks;
use proto::{Code, DriverId, RiderId};
use states::States;
use std::collections::BTreeMap;
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::extensions::Extensions;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{Ref, RefOr, Response, ResponseBuilder};
use utoipa::{IntoParams, IntoResponses, Modify, OpenApi};

/// The introduction of the document.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Hansom",
        description = "Dispatch for rides and deliveries. Every node answers every request.\n\n\
            **Retries.** Send each change with an `Idempotency-Key` of your own. If the answer \
            has status 429 or 503, or is missing, wait `retry_after_ms` and send the same request \
            with the same key again, to any node. The cluster applies it once and returns the \
            first answer again. It keeps that answer for 24 hours, or until the rider or driver \
            has used 64 more keys. The same key with another body is refused.\n\n\
            **Errors** are `application/problem+json` (RFC 9457). Their `code` never changes its \
            meaning.\n\n\
            **Authentication.** Send `Authorization: Bearer <JWT>` with these claims: `aud` (the \
            name of the cluster), `role` (`rider`, `driver`, `gateway`, `dispatcher`, `support`, `accountant`, `operator` or \
            `service`), `sub` (the id or `external_id` of the rider or driver) and `exp`. An operator \
            can choose other claims for the tokens of your login. Riders and drivers reach only \
            their own records. Gateways and operators act for others: \
            `X-User-ID` names a rider, and `X-Driver-ID` a driver. They then read and change \
            only the records that this party may. A node without keys, for development, needs no \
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
    components(schemas(proto::api::Problem)),
    modifiers(&Bearer, &States, &Webhooks),
    security(("bearer" = [])),
    tags(
        (name = "riders", description = "Riders and their bookings."),
        (name = "drivers", description = "Drivers, their availability and their positions."),
        (name = "bookings", description = "Requests for a ride, until a driver is assigned."),
        (name = "offers", description = "Bookings that were offered to a driver."),
        (name = "trips", description = "Rides with an assigned driver."),
        (name = "payments", description = "Saved cards, payments, refunds and accounts."),
        (name = "emergencies", description = "The emergency button, and what support does."),
        (name = "zones", description = "Airports and other places where drivers wait in a queue."),
        (name = "events", description = "Messages for other systems, and who receives them."),
        (name = "apps", description = "What apps show first, feature flags, and texts."),
        (name = "cluster", description = "Nodes, partitions and settings, for operators."),
        (name = "regions", description = "Clusters that can take over each other's cities."),
    )
)]
pub(super) struct Api;

/// Adds the bearer token as a security scheme.
struct Bearer;

impl Modify for Bearer {
    fn modify(&self, api: &mut utoipa::openapi::OpenApi) {
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).bearer_format("JWT").build();
        let components = api.components.get_or_insert_with(Default::default);
        components.add_security_scheme("bearer", SecurityScheme::Http(bearer));
    }
}

/// The header of every change.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "the fields only describe the header, `call` reads it")]
pub(super) struct Keyed {
    /// A key that the client chooses, the same for every retry of a request. `X-Idempotency-Key`
    /// has the same effect.
    #[param(rename = "Idempotency-Key", min_length = 1, max_length = 255)]
    key: Option<String>,
}

/// The header that names the rider.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `Keyed`")]
pub(super) struct ByRider {
    /// The rider to act for. A rider's own token needs no header.
    #[param(rename = "X-User-ID")]
    rider: Option<RiderId>,
}

/// The header that names the driver.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `Keyed`")]
pub(super) struct ByDriver {
    /// The driver to act for. A driver's own token needs no header.
    #[param(rename = "X-Driver-ID")]
    driver: Option<DriverId>,
}

/// The headers that name a rider or a driver.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `Keyed`")]
pub(super) struct ByEither {
    /// The rider to act for. A rider's own token needs no header.
    #[param(rename = "X-User-ID")]
    rider: Option<RiderId>,
    /// The driver to act for. A driver's own token needs no header.
    #[param(rename = "X-Driver-ID")]
    driver: Option<DriverId>,
}

/// The codes that every endpoint may return.
const EVERYWHERE: [Code; 10] = [
    Code::BadRequest,
    Code::Unauthenticated,
    Code::Forbidden,
    Code::RateLimited,
    Code::TooLarge,
    Code::UnsupportedEncoding,
    Code::Overloaded,
    Code::Retry,
    Code::NotOwner,
    Code::NotReady,
];

/// Returns the error responses of an endpoint by status: its own codes and those of every endpoint.
fn refusals(own: &[Code]) -> BTreeMap<String, RefOr<Response>> {
    let mut by_status: BTreeMap<StatusCode, Vec<Code>> = BTreeMap::new();
    for code in own.iter().chain(&EVERYWHERE) {
        by_status.entry(problem::status(*code)).or_default().push(*code);
    }
    let response = |(status, codes): (StatusCode, Vec<Code>)| {
        let means = |code: &Code| format!("* `{code}`: {}", code.meaning().trim());
        let body = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem")));
        let response = ResponseBuilder::new()
            .description(codes.iter().map(means).collect::<Vec<_>>().join("\n"))
            .content("application/problem+json", body.build())
            .extensions(Some(Extensions::builder().add("x-codes", names(&codes)).build()));
        (status.as_str().to_owned(), RefOr::T(response.build()))
    };
    by_status.into_iter().map(response).collect()
}

fn names(codes: &[Code]) -> Vec<&'static str> {
    codes.iter().map(|code| code.as_str()).collect()
}

/// The errors of the endpoints for feature flags. Invalid requests get the error of their protocol.
pub(super) struct EvaluateFlags;

impl IntoResponses for EvaluateFlags {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let mut responses = refusals(&[]);
        responses.remove(StatusCode::BAD_REQUEST.as_str());
        responses
    }
}

macro_rules! endpoints {
    ($($name:ident: $($code:ident)*;)*) => {
        $(
            pub(super) struct $name;
            impl IntoResponses for $name {
                fn responses() -> BTreeMap<String, RefOr<Response>> {
                    refusals(&[$(Code::$code),*])
                }
            }
        )*
    };
}

endpoints! {
    RegisterRider: KeyReused;
    ReadRider: RiderNotFound;
    ChangeRider: RiderNotFound KeyReused;
    ChangeDriver: DriverNotFound DriverBusy KeyReused;
    ChangeRiderContacts: RiderNotFound KeyReused;
    ChangeDriverContacts: DriverNotFound KeyReused;
    Quote: BadCoordinate NotServed CityClosed RideTooLong WrongRegion;
    Cars: BadCoordinate NotServed;
    Launch: BadCoordinate;
    Hotspots: BadCoordinate NotServed;
    RiderBookings: RiderNotFound;
    SetUpCard: RiderNotFound CardNotReady ProviderNotFound;
    UseCard: RiderNotFound CardNotReady ProviderNotFound KeyReused;
    RemoveCard: RiderNotFound KeyReused;
    ReadPayment: PaymentNotFound WrongRegion;
    Pay: PaymentNotFound Unauthorized PaymentSettled CardMissing KeyReused WrongRegion;
    RefundPayment: PaymentNotFound RefundTooLarge RefundProcessing RefundTooLate AmountNotRound PaidInCash KeyReused WrongRegion;
    WriteOffPayment: PaymentNotFound PaymentSettled KeyReused WrongRegion;
    AdjustBalance: DriverNotFound PayoutTooLarge HoldNotFound KeyReused;
    CancellationFee: TripNotFound CannotCancelInProgress TripAlreadyCompleted TripCancelled;
    ProviderEvent: BadSignature ProviderNotFound;
    RegisterDriver: KeyReused;
    ReadDriver: DriverNotFound;
    DriverBookings: DriverNotFound;
    GoOnline: DriverNotFound DriverBanned KycRequired KeyReused WrongRegion;
    GoOffline: DriverNotFound DriverBusy KeyReused;
    Offers: DriverNotFound;
    BackUp: UnauthorizedDriver DriverBusy WrongRegion;
    Stream: DriverNotFound WrongRegion;
    Locate: BadCoordinate;
    Nearby: BadCoordinate;
    Supply: BadCoordinate;
    Book: BadCoordinate NotServed CityClosed RideTooLong PriceChanged RiderNotFound RiderBanned RiderBusy PaymentDue CardMissing KeyReused WrongRegion;
    ReadBooking: BookingNotFound WrongRegion;
    Explain: BookingNotFound WrongRegion;
    FollowBooking: BookingNotFound WrongRegion;
    OfferBooking: BookingNotFound BookingAssigned BookingEnded DriverNotFound DriverNotSeen DriverUnsuitable DriverBusy DriverOffline DriverBanned KycRequired OfferExpired KeyReused WrongRegion;
    CancelBooking: BookingNotFound Unauthorized CannotCancelInProgress BookingEnded KeyReused WrongRegion;
    Decline: DriverNotFound OfferNotFound OfferExpired OfferTaken OfferAlreadyAccepted KeyReused;
    Accept: DriverNotFound OfferNotFound OfferExpired OfferTaken OfferAlreadyAccepted DriverBusy KeyReused;
    ReadTrip: TripNotFound WrongRegion;
    ActiveTrip: DriverNotFound RiderNotFound NoActiveTrip;
    Arrive: TripNotFound UnauthorizedDriver TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Start: BadCoordinate TripNotFound UnauthorizedDriver InvalidOtp OtpTriesExceeded TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Pause: TripNotFound UnauthorizedDriver TripNotStarted TripAlreadyPaused TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Resume: TripNotFound UnauthorizedDriver TripNotStarted TripNotPaused TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    End: BadCoordinate TripNotFound UnauthorizedDriver TripNotStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    ReportCash: TripNotFound UnauthorizedDriver CashNotDue KeyReused WrongRegion;
    CancelTrip: BadCoordinate TripNotFound UnauthorizedDriver Unauthorized CannotCancelInProgress TripAlreadyCompleted TripCancelled KeyReused WrongRegion;
    AnswerSafetyCheck: TripNotFound Unauthorized WrongRegion;
    RateTrip: TripNotFound Unauthorized UnauthorizedDriver RatingClosed KeyReused WrongRegion;
    Trail: BadCoordinate TripNotFound UnauthorizedDriver WrongRegion;
    ReadTrail: TripNotFound WrongRegion;
    Receipt: TripNotFound TripNotOver WrongRegion;
    Meta: DriverNotFound DriverNotSeen;
    BanRider: RiderNotFound KeyReused;
    BanDriver: DriverNotFound KeyReused;
    Operations: ;
    Drain: NodeNotFound TooFewNodes;
    Activate: NodeNotFound;
    RemoveNode: NodeNotFound NodeInUse;
    SetPolicy: PolicyChanged;
    PolicyAt: BadCoordinate NotServed;
    ReadDocument: DocumentNotFound;
    SetDocument: DocumentNotFound PolicyChanged;
    SetZones: BadCoordinate PolicyChanged;
    ReadQueue: ZoneNotFound;
    OwnPlace: NotQueued;
    ReadIncident: IncidentNotFound;
    CloseIncident: IncidentNotFound IncidentRaisedAgain;
    Events: ;
    EventSchema: NoSuchPath;
    Sinks: SinkNotFound;
    Regions: DocumentNotFound;
}

#[cfg(test)]
mod tests {
    use actors::notice::Message;
    use std::path::Path;

    /// Compares the document with the committed one, so that no field changes unnoticed: servers
    /// and clients share their types, and would change together.
    #[test]
    fn the_document_is_the_frozen_one() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/fixtures/openapi.json");
        let document = serde_json::to_value(crate::http::document()).unwrap();
        let document = format!("{document:#}\n");
        if std::env::var_os("UPDATE_FIXTURES").is_some() {
            std::fs::write(&path, &document).unwrap();
        }
        let frozen = std::fs::read_to_string(&path).unwrap();
        let differs = (1..).zip(document.lines().zip(frozen.lines())).find(|(_, (a, b))| a != b);
        assert_eq!(differs, None, "UPDATE_FIXTURES=1 writes the new document");
        assert!(document == frozen, "one document is longer; UPDATE_FIXTURES=1 writes the new one");
    }

    #[test]
    fn the_document_names_each_push() {
        const NO_PUSHES: [&str; 6] =
            ["receipt", "bill", "cash_receipt", "fee", "refund", "emergency"];
        let document = serde_json::to_value(crate::http::document()).unwrap();
        let told = ["riders", "drivers"].map(|people| {
            let path = format!("/v1/{people}/{{id}}/devices/{{device}}");
            document["paths"][path]["put"]["description"].as_str().unwrap().to_owned()
        });
        for name in Message::ALL.map(Message::name) {
            let is_named = told.iter().any(|text| text.contains(&format!("`{name}`")));
            assert!(is_named || NO_PUSHES.contains(&name), "{name}");
        }
    }

    #[test]
    fn a_reader_of_a_ride_can_name_the_party_to_act_for() {
        let document = serde_json::to_value(crate::http::document()).unwrap();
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
