//! The OpenAPI document. `/v1/openapi.json` is generated from the handlers and their types, and
//! `/docs` shows it in a browser. The table `endpoints!` below lists the error codes of each
//! endpoint. A test reaches every row of it.

pub(crate) mod examples;
pub(crate) mod formats;

use super::problem;
use axum::http::StatusCode;
use proto::{Code, DriverId, RiderId};
use std::collections::BTreeMap;
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::extensions::Extensions;
use utoipa::openapi::{Ref, RefOr, Response, ResponseBuilder};
use utoipa::{IntoParams, IntoResponses};

/// The header of every change.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "the fields only describe the header, `call` reads it")]
pub(crate) struct IdempotencyHeader {
    /// A key that the client chooses, the same for every retry of a request. `X-Idempotency-Key`
    /// has the same effect.
    #[param(rename = "Idempotency-Key", min_length = 1, max_length = 255)]
    key: Option<String>,
}

/// The header with which a driver's phone asks for its copy of the trip.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub(crate) struct BackupHeader {
    /// With `true`, the response to a driver has `backup`: the sealed copy with which another region can continue
    /// the trip. Store it before you show the step as confirmed.
    #[param(rename = "X-Backup")]
    backup: Option<bool>,
}

/// The header that names the rider.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub(crate) struct RiderHeader {
    /// The rider to act for. A rider's own token needs no header.
    #[param(rename = "X-User-ID")]
    rider: Option<RiderId>,
}

/// The header that names the driver.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub(crate) struct DriverHeader {
    /// The driver to act for. A driver's own token needs no header.
    #[param(rename = "X-Driver-ID")]
    driver: Option<DriverId>,
}

/// The headers that name a rider or a driver.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub(crate) struct PartyHeaders {
    /// The rider to act for. A rider's own token needs no header.
    #[param(rename = "X-User-ID")]
    rider: Option<RiderId>,
    /// The driver to act for. A driver's own token needs no header.
    #[param(rename = "X-Driver-ID")]
    driver: Option<DriverId>,
}

/// The codes that every endpoint may return.
const COMMON_CODES: [Code; 10] = [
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
fn error_responses(own: &[Code]) -> BTreeMap<String, RefOr<Response>> {
    let mut by_status: BTreeMap<StatusCode, Vec<Code>> = BTreeMap::new();
    for code in own.iter().chain(&COMMON_CODES) {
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
pub(crate) struct EvaluateFlags;

impl IntoResponses for EvaluateFlags {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let mut responses = error_responses(&[]);
        responses.remove(StatusCode::BAD_REQUEST.as_str());
        responses
    }
}

macro_rules! endpoints {
    ($($name:ident: $($code:ident)*;)*) => {
        $(
            pub(crate) struct $name;
            impl IntoResponses for $name {
                fn responses() -> BTreeMap<String, RefOr<Response>> {
                    error_responses(&[$(Code::$code),*])
                }
            }
        )*
    };
}

endpoints! {
    RegisterRider: KeyReused;
    ReadRider: RiderNotFound;
    ChangeRider: RiderNotFound TooManyRevocations KeyReused;
    ChangeDriver: DriverNotFound TooManyRevocations DriverBusy KeyReused;
    ChangeRiderContacts: RiderNotFound KeyReused;
    ChangeDriverContacts: DriverNotFound KeyReused;
    Quote: BadCoordinate NotServed CityClosed RideTooLong WrongRegion;
    Cars: BadCoordinate NotServed WrongRegion;
    Launch: UpdateRequired BadCoordinate WrongRegion;
    Hotspots: BadCoordinate NotServed;
    RiderBookings: RiderNotFound;
    SetUpCard: RiderNotFound CardNotReady ProviderNotFound;
    UseCard: RiderNotFound CardNotReady ProviderNotFound KeyReused;
    RemoveCard: RiderNotFound KeyReused;
    ReadPayment: PaymentNotFound WrongRegion;
    Pay: PaymentNotFound Unauthorized PaymentSettled CardMissing KeyReused WrongRegion;
    RefundPayment: PaymentNotFound RefundTooLarge RefundProcessing RefundTooLate AmountNotRound KeyReused WrongRegion;
    ObjectToBill: PaymentNotFound BillDecided KeyReused WrongRegion;
    SettleBill: PaymentNotFound BillDecided AmountNotRound KeyReused WrongRegion;
    AddTip: TripNotFound Unauthorized TipClosed AmountNotRound CardMissing WalletTooLow KeyReused WrongRegion;
    RecordCashPayment: PaymentNotFound PaymentSettled KeyReused WrongRegion;
    WriteOffPayment: PaymentNotFound PaymentSettled KeyReused WrongRegion;
    AdjustBalance: DriverNotFound PayoutTooLarge HoldNotFound KeyReused;
    ChangeWallet: RiderNotFound WalletTooLow KeyReused;
    SplitFare: TripNotFound Unauthorized SplitClosed KeyReused WrongRegion;
    ReadSplit: TripNotFound SplitNotFound WrongRegion;
    PayShare: TripNotFound SplitNotFound SplitClosed RiderNotFound WalletTooLow WrongRegion;
    TakeSms: ;
    CreateTrackerKey: ;
    TakeTrackerPosition: ;
    CancellationFee: TripNotFound CannotCancelInProgress TripAlreadyCompleted TripCancelled;
    ProviderEvent: BadSignature ProviderNotFound;
    RegisterDriver: KeyReused;
    ReadDriver: DriverNotFound;
    DriverBookings: DriverNotFound;
    GoOnline: UpdateRequired DriverNotFound DriverBanned KycRequired KeyReused WrongRegion;
    CreateHail: BadCoordinate DriverNotFound DriverBusy DriverOffline DriverBanned KycRequired NotAtPlace NotServed CityClosed RideTooLong KeyReused WrongRegion;
    GoOffline: DriverNotFound DriverBusy KeyReused;
    Offers: DriverNotFound;
    BackUp: UnauthorizedDriver DriverBusy WrongRegion;
    Stream: DriverNotFound WrongRegion;
    Locate: BadCoordinate;
    Nearby: BadCoordinate;
    Supply: BadCoordinate;
    Book: UpdateRequired BadCoordinate NotServed CityClosed RideTooLong PriceChanged RiderNotFound RiderBanned RiderBusy TooManyBookings PaymentDue BillsWaiting CardMissing WalletTooLow KeyReused WrongRegion;
    ReadBooking: BookingNotFound WrongRegion;
    Explain: BookingNotFound WrongRegion;
    FollowBooking: BookingNotFound WrongRegion;
    OfferBooking: BookingNotFound BookingScheduled BookingAssigned BookingEnded DriverNotFound DriverNotSeen DriverUnsuitable DriverBusy DriverOffline DriverBanned KycRequired KeyReused WrongRegion;
    ChangeBooking: BookingNotFound Unauthorized BookingEnded KeyReused WrongRegion;
    ReplaceBooking: BookingNotFound BookingAssigned BookingEnded CannotCancelInProgress UpdateRequired BadCoordinate NotServed CityClosed RideTooLong PriceChanged RiderBanned TooManyBookings PaymentDue BillsWaiting CardMissing WalletTooLow KeyReused WrongRegion;
    SearchAgain: BookingNotFound BookingScheduled BookingAssigned BookingEnded RiderBusy KeyReused WrongRegion;
    CancelBooking: BookingNotFound Unauthorized CannotCancelInProgress BookingEnded KeyReused WrongRegion;
    Decline: DriverNotFound OfferNotFound OfferExpired OfferTaken OfferAlreadyAccepted KeyReused;
    Accept: DriverNotFound OfferNotFound OfferExpired OfferTaken OfferAlreadyAccepted DriverBusy KeyReused;
    ReadTrip: TripNotFound WrongRegion;
    ActiveTrip: DriverNotFound RiderNotFound NoActiveTrip;
    Arrive: TripNotFound UnauthorizedDriver EarlierTripOpen TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Start: BadCoordinate TripNotFound UnauthorizedDriver EarlierTripOpen InvalidOtp OtpTriesExceeded TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Pause: TripNotFound UnauthorizedDriver StopsChanged NotAtPlace TripNotStarted TripAlreadyPaused TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Resume: TripNotFound UnauthorizedDriver TripNotStarted TripNotPaused TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    End: BadCoordinate TripNotFound UnauthorizedDriver InvalidOtp OtpTriesExceeded TripNotStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    NoShow: TripNotFound UnauthorizedDriver WaitLonger NotAtPlace TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Undeliverable: TripNotFound UnauthorizedDriver WaitLonger NotAtPlace StopsFixed TripNotStarted TripNotPaused TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    Reroute: BadCoordinate NotServed RideTooLong TripNotFound Unauthorized UnauthorizedDriver StopsChanged StopsFixed TripAlreadyEnded TripCancelled KeyReused WrongRegion;
    ReportCash: TripNotFound UnauthorizedDriver CashNotDue AmountNotRound KeyReused WrongRegion;
    CancelTrip: BadCoordinate TripNotFound UnauthorizedDriver Unauthorized CannotCancelInProgress TripAlreadyCompleted TripCancelled KeyReused WrongRegion;
    AnswerSafetyCheck: TripNotFound Unauthorized WrongRegion;
    RateTrip: TripNotFound Unauthorized UnauthorizedDriver RatingClosed KeyReused WrongRegion;
    Trail: BadCoordinate TripNotFound UnauthorizedDriver WrongRegion;
    ReadTrail: TripNotFound WrongRegion;
    Receipt: TripNotFound TripNotOver WrongRegion;
    Meta: DriverNotFound DriverNotSeen;
    EraseRider: RiderNotFound ErasureBlocked;
    EraseDriver: DriverNotFound ErasureBlocked;
    BackupObject: BackupExpired;
    BanRider: RiderNotFound KeyReused;
    BanDriver: DriverNotFound KeyReused;
    Operations: ;
    Drain: NodeNotFound TooFewNodes;
    Activate: NodeNotFound;
    RemoveNode: NodeNotFound NodeInUse;
    SetPolicy: PolicyChanged;
    PolicyAt: BadCoordinate NotServed;
    ReadDocument: DocumentNotFound;
    SetDocument: TooManyRevocations DocumentNotFound PolicyChanged;
    SetZones: BadCoordinate PolicyChanged;
    ReadQueue: ZoneNotFound;
    OwnPlace: NotQueued;
    Logins: RiderNotFound DriverNotFound;
    RemoveLogins: RiderNotFound DriverNotFound TooManyRevocations;
    Revoke: TooManyRevocations;
    RevokeLinks: BookingNotFound BookingEnded WrongRegion;
    Track: NoSuchPath WrongRegion;
    ReadLinkedBill: NoSuchPath WrongRegion;
    PayLinkedBill: NoSuchPath PaymentSettled CardMissing WrongRegion;
    ObjectToLinkedBill: NoSuchPath BillDecided WrongRegion;
    ReadIncident: IncidentNotFound;
    CloseIncident: IncidentNotFound IncidentRaisedAgain;
    Events: ;
    EventSchema: NoSuchPath;
    Sinks: SinkNotFound;
    Regions: DocumentNotFound;
}

/// Returns `api/fixtures/openapi.json`, which `node/tests/it/openapi.rs` keeps equal to the generated
/// document. A unit test that generated the document would compile every handler a second time.
#[cfg(test)]
pub(crate) fn committed_document() -> serde_json::Value {
    serde_json::from_str(include_str!("../../../api/fixtures/openapi.json")).unwrap()
}
