//! The OpenAPI document. `/v1/openapi.json` is generated from the handlers and their types, and
//! `/docs` shows it in a browser. The table `endpoints!` below lists the error codes of each
//! endpoint, except those of the emergency service, which has its own. A test reaches every row of
//! it.

pub(crate) mod examples;
pub(crate) mod formats;

pub(crate) use http_server::openapi::{
    BackupHeader, DriverHeader, IdempotencyHeader, Operations, PartyHeaders,
    RequiredIdempotencyHeader, RiderHeader, VersionHeader,
};

use axum::http::StatusCode;
use http_server::endpoints;
use http_server::openapi::{Responses, error_responses};
use utoipa::IntoResponses;

/// The errors of the endpoints for feature flags. Invalid requests get the error of their protocol.
pub(crate) struct EvaluateFlags;

impl IntoResponses for EvaluateFlags {
    fn responses() -> Responses {
        let mut responses = error_responses(&[]);
        responses.remove(StatusCode::BAD_REQUEST.as_str());
        responses
    }
}

endpoints! {
    RegisterRider: KeyReused;
    ReadRider: RiderNotFound;
    ChangeRider: RiderNotFound TooManyRevocations RecordChanged KeyReused;
    ChangeDriver: DriverNotFound TooManyRevocations DriverBusy RecordChanged KeyReused;
    AvoidDriver: RiderNotFound KeyReused;
    AvoidRider: TripNotFound;
    ChangeRiderContacts: RiderNotFound KeyReused;
    ChangeDriverContacts: DriverNotFound KeyReused;
    Quote: BadCoordinate NotServed CityClosed RideTooLong;
    Cars: BadCoordinate NotServed;
    Launch: UpdateRequired BadCoordinate;
    Hotspots: BadCoordinate NotServed;
    RiderBookings: RiderNotFound;
    SetUpCard: RiderNotFound CardNotReady ProviderNotFound;
    UseCard: RiderNotFound CardNotReady ProviderNotFound KeyReused;
    RemoveCard: RiderNotFound KeyReused;
    ReadPayment: PaymentNotFound;
    Pay: PaymentNotFound Unauthorized PaymentSettled CardMissing WalletTooLow KeyReused;
    RefundPayment: PaymentNotFound RefundTooLarge RefundProcessing RefundTooLate AmountNotRound InvalidExtras AwaitsRegion KeyReused;
    AbandonRefund: PaymentNotFound RefundProcessing;
    ObjectToBill: PaymentNotFound BillDecided KeyReused;
    SettleBill: PaymentNotFound BillDecided SettlementTooLarge AmountNotRound InvalidExtras KeyReused;
    RaiseBill: PaymentNotFound RaiseClosed AmountNotRound InvalidExtras AwaitsRegion KeyReused;
    AddTip: TripNotFound Unauthorized TipClosed AmountNotRound CardMissing WalletTooLow KeyReused;
    RecordCashPayment: PaymentNotFound PaymentSettled AwaitsRegion KeyReused;
    WriteOffPayment: PaymentNotFound PaymentSettled AwaitsRegion KeyReused;
    AdjustBalance: DriverNotFound PayoutTooLarge HoldNotFound RecordChanged KeyReused;
    ChangeWallet: RiderNotFound WalletTooLow KeyReused;
    SplitFare: TripNotFound Unauthorized SplitClosed KeyReused;
    ReadSplit: TripNotFound SplitNotFound;
    PayShare: TripNotFound SplitNotFound SplitClosed RiderNotFound WalletTooLow;
    TakeSms: ;
    CreateTrackerKey: ;
    TakeTrackerPosition: ;
    CancellationFee: TripNotFound CannotCancelInProgress TripAlreadyCompleted TripCancelled;
    ProviderEvent: BadSignature ProviderNotFound;
    RegisterDriver: KeyReused;
    ReadDriver: DriverNotFound;
    DriverBookings: DriverNotFound;
    GoOnline: UpdateRequired DriverNotFound DriverBanned KycRequired KeyReused;
    CreateHail: BadCoordinate DriverNotFound DriverBusy DriverOffline DriverBanned KycRequired NotAtPlace NotServed CityClosed RideTooLong KeyReused;
    GoOffline: DriverNotFound DriverBusy KeyReused;
    Offers: DriverNotFound;
    BackUp: UnauthorizedDriver DriverBusy;
    Stream: DriverNotFound;
    Locate: BadCoordinate OtherDevice;
    Nearby: BadCoordinate;
    Supply: BadCoordinate;
    Book: UpdateRequired BadCoordinate NotServed CityClosed RideTooLong PriceChanged SponsorExpired RiderNotFound RiderBanned RiderBusy TooManyBookings PaymentDue BillsWaiting CardMissing WalletTooLow KeyReused;
    ReadBooking: BookingNotFound;
    Explain: BookingNotFound;
    FollowBooking: BookingNotFound;
    OfferBooking: BookingNotFound BookingScheduled BookingAssigned BookingEnded DriverNotFound DriverNotSeen DriverUnsuitable DriverBusy DriverOffline DriverBanned KycRequired KeyReused;
    ChangeBooking: BookingNotFound Unauthorized BookingEnded InvalidAgreedPrice InvalidTip RecordChanged KeyReused;
    ReplaceBooking: BookingNotFound Unauthorized BookingAssigned BookingEnded CannotCancelInProgress UpdateRequired BadCoordinate NotServed CityClosed RideTooLong PriceChanged SponsorExpired RiderBanned TooManyBookings PaymentDue BillsWaiting CardMissing WalletTooLow RecordChanged KeyReused;
    SearchAgain: BookingNotFound BookingScheduled BookingAssigned BookingEnded RiderBusy KeyReused;
    CancelBooking: BookingNotFound PriceNotAccepted Unauthorized CannotCancelInProgress BookingEnded KeyReused;
    Decline: DriverNotFound OfferNotFound OfferExpired OfferTaken OfferAlreadyAccepted KeyReused;
    Accept: DriverNotFound OfferNotFound OfferExpired OfferTaken OfferAlreadyAccepted DriverBusy KeyReused;
    ReadTrip: TripNotFound;
    ActiveTrip: DriverNotFound RiderNotFound NoActiveTrip;
    Arrive: TripNotFound UnauthorizedDriver EarlierTripOpen TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused;
    Start: BadCoordinate TripNotFound UnauthorizedDriver EarlierTripOpen InvalidOtp OtpTriesExceeded TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused;
    Pause: TripNotFound UnauthorizedDriver StopsChanged NotAtPlace TripNotStarted TripAlreadyPaused TripAlreadyEnded TripCancelled KeyReused;
    Resume: TripNotFound UnauthorizedDriver TripNotStarted TripNotPaused TripAlreadyEnded TripCancelled KeyReused;
    End: BadCoordinate TripNotFound UnauthorizedDriver ProofRequired InvalidMeterReading InvalidOtp OtpTriesExceeded TripNotStarted TripAlreadyEnded TripCancelled KeyReused;
    NoShow: TripNotFound UnauthorizedDriver WaitLonger NotAtPlace TripAlreadyStarted TripAlreadyEnded TripCancelled KeyReused;
    Undeliverable: TripNotFound UnauthorizedDriver WaitLonger NotAtPlace StopsFixed TripNotStarted TripNotPaused TripAlreadyEnded TripCancelled KeyReused;
    Reroute: BadCoordinate NotServed RideTooLong TripNotFound Unauthorized UnauthorizedDriver StopsChanged StopsFixed PriceNotAccepted TripAlreadyEnded TripCancelled KeyReused;
    ReportCash: TripNotFound UnauthorizedDriver CashNotDue AmountNotRound KeyReused;
    CancelTrip: BadCoordinate TripNotFound UnauthorizedDriver Unauthorized PriceNotAccepted CannotCancelInProgress TripAlreadyCompleted TripCancelled KeyReused;
    AnswerSafetyCheck: TripNotFound Unauthorized;
    RateTrip: TripNotFound Unauthorized UnauthorizedDriver RatingClosed KeyReused;
    AnotherCar: TripNotFound Unauthorized WaitLonger CannotCancelInProgress TripAlreadyCompleted TripCancelled KeyReused;
    Trail: BadCoordinate TripNotFound UnauthorizedDriver OtherDevice;
    ReadTrail: TripNotFound;
    Receipt: TripNotFound TripNotOver;
    Meta: DriverNotFound DriverNotSeen;
    EraseRider: RiderNotFound ErasureBlocked;
    EraseDriver: DriverNotFound ErasureBlocked;
    BackupObject: BackupExpired;
    BanRider: RiderNotFound KeyReused;
    BanDriver: DriverNotFound KeyReused;
    Drain: NodeNotFound TooFewNodes;
    Activate: NodeNotFound;
    RemoveNode: NodeNotFound NodeInUse;
    AdoptArchive: NoSuchPath;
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
    RedeemSignUp: NameMismatch CardDigitsRequired;
    RevokeLinks: BookingNotFound BookingEnded;
    Track: NoSuchPath;
    ReadLinkedBill: NoSuchPath;
    PayLinkedBill: NoSuchPath PaymentSettled CardMissing CardNotReady;
    CheckOutLinkedBill: NoSuchPath;
    ObjectToLinkedBill: NoSuchPath BillDecided;
    Events: ;
    EventSchema: NoSuchPath;
    Sinks: SinkNotFound;
    Regions: DocumentNotFound;
}

/// Returns `api/fixtures/openapi.json`, which `node/tests/it/openapi.rs` keeps equal to the
/// generated document. A unit test that generated the document would compile every handler a second
/// time.
#[cfg(test)]
pub(crate) fn committed_document() -> serde_json::Value {
    serde_json::from_str(include_str!("../../../api/fixtures/openapi.json")).unwrap()
}
