//! The reasons for refusing a request. A code is part of the public interface: numbers and names
//! are appended, never reused. `node` maps each code to an HTTP status.

use crate::ids::RegionId;
use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! codes {
    ($($(#[doc = $doc:literal])* $name:ident = $number:literal, $text:literal, $retry:ident;)*) => {
        /// Why a request was refused. A refusal changed nothing, with two exceptions:
        /// * A wrong start code ([`Code::InvalidOtp`]) uses up one try.
        /// * After [`Code::Retry`], the request may still take effect. Repeating it with the same
        ///   idempotency key is safe.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[repr(u16)]
        pub enum Code { $($(#[doc = $doc])* $name = $number,)* }

        impl Code {
            /// All codes, in order.
            pub const ALL: &[Code] = &[$(Code::$name,)*];
            /// The stable name, as clients see it.
            pub const fn as_str(self) -> &'static str {
                match self { $(Code::$name => $text,)* }
            }
            /// Returns true if the same request may succeed after a pause, unchanged and with the
            /// same idempotency key.
            pub const fn retryable(self) -> bool {
                match self { $(Code::$name => codes!(@$retry),)* }
            }
            /// What the code means, in one sentence. Clients receive it.
            pub const fn meaning(self) -> &'static str {
                match self { $(Code::$name => concat!($($doc),*),)* }
            }
        }
    };
    (@retry) => { true };
    (@final) => { false };
}

codes! {
    // 1xxx: the cluster. The caller repeats the request, maybe to another node.
    /// The receiver does not own this key; its view of the cluster differs from the sender's.
    NotOwner = 1001, "NOT_OWNER", retry;
    /// The owner was unreachable or did not respond in time; the request may have taken effect.
    Retry = 1002, "RETRY", retry;
    /// The node is overloaded or a queue is full; the request was not executed.
    Overloaded = 1003, "OVERLOADED", retry;
    /// This node has not joined enough of the cluster to serve requests.
    NotReady = 1004, "NOT_READY", retry;
    /// The peer runs another version, belongs to another cluster, or sent a wrong checksum.
    BadPeer = 1005, "BAD_PEER", final;
    // 2xxx: the request itself. The caller must correct it first.
    /// The request is malformed.
    BadRequest = 2001, "BAD_REQUEST", final;
    /// A coordinate is not on the globe, or is 0,0, which clients without a position send.
    BadCoordinate = 2002, "BAD_COORDINATE", final;
    /// The body or frame is larger than this endpoint accepts.
    TooLarge = 2003, "TOO_LARGE", final;
    /// The idempotency key was used before with another body.
    KeyReused = 2004, "IDEMPOTENCY_KEY_REUSED", final;
    /// The path does not exist.
    NoSuchPath = 2005, "NO_SUCH_PATH", final;
    /// The path exists, but does not support this method.
    NoSuchMethod = 2006, "NO_SUCH_METHOD", final;
    // 3xxx: parties.
    /// No driver has this id.
    DriverNotFound = 3001, "DRIVER_NOT_FOUND", final;
    /// No rider has this id.
    RiderNotFound = 3002, "RIDER_NOT_FOUND", final;
    /// The id belongs to another external id. Register with a longer external id.
    NameTaken = 3003, "NAME_TAKEN", final;
    /// The driver's identity has not been verified; `PUT /v1/drivers/{id}/kyc` does that.
    KycRequired = 3004, "KYC_REQUIRED", final;
    /// The driver is committed to another offer or trip.
    DriverBusy = 3005, "DRIVER_BUSY", final;
    /// The driver is off duty.
    DriverOffline = 3006, "DRIVER_OFFLINE", final;
    /// The rider already has an active booking.
    RiderBusy = 3007, "RIDER_HAS_ACTIVE_BOOKING", final;
    // 4xxx: bookings and offers.
    /// No booking has this id.
    BookingNotFound = 4001, "BOOKING_NOT_FOUND", final;
    /// The booking already has a driver.
    BookingAssigned = 4002, "BOOKING_ALREADY_ASSIGNED", final;
    /// The booking has ended.
    BookingEnded = 4003, "BOOKING_ENDED", final;
    /// No such offer was made to this driver.
    OfferNotFound = 4004, "OFFER_NOT_FOUND", final;
    /// The offer expired or was declined.
    OfferExpired = 4005, "OFFER_EXPIRED", final;
    /// The booking was filled or cancelled before this answer arrived.
    OfferTaken = 4006, "OFFER_TAKEN", final;
    /// The offer was already accepted, by a request with another idempotency key.
    OfferAlreadyAccepted = 4007, "OFFER_ALREADY_ACCEPTED", final;
    // 5xxx: trips.
    /// No trip has this id.
    TripNotFound = 5001, "TRIP_NOT_FOUND", final;
    /// The party has no active trip.
    NoActiveTrip = 5002, "NO_ACTIVE_TRIP", final;
    /// The trip belongs to another driver.
    UnauthorizedDriver = 5003, "UNAUTHORIZED_DRIVER", final;
    /// The trip or booking belongs to another party.
    Unauthorized = 5004, "UNAUTHORIZED", final;
    /// The trip has already started.
    TripAlreadyStarted = 5005, "TRIP_ALREADY_STARTED", final;
    /// The trip has not started.
    TripNotStarted = 5006, "TRIP_NOT_STARTED", final;
    /// The trip has already ended.
    TripAlreadyEnded = 5007, "TRIP_ALREADY_ENDED", final;
    /// The trip is completed and can't be cancelled.
    TripAlreadyCompleted = 5008, "TRIP_ALREADY_COMPLETED", final;
    /// The trip is cancelled.
    TripCancelled = 5009, "TRIP_CANCELLED", final;
    /// The trip is in progress; it can be ended, but not cancelled.
    CannotCancelInProgress = 5010, "CANNOT_CANCEL_IN_PROGRESS", final;
    /// The trip is already paused.
    TripAlreadyPaused = 5011, "TRIP_ALREADY_PAUSED", final;
    /// The trip is not paused.
    TripNotPaused = 5012, "TRIP_NOT_PAUSED", final;
    // Codes are stored by their position in this list, so new codes go at its end.
    /// No node has this id.
    NodeNotFound = 2007, "NODE_NOT_FOUND", final;
    /// Too few nodes would be left to hold every replica.
    TooFewNodes = 2008, "TOO_FEW_NODES", final;
    /// The request has no token that this cluster accepts.
    Unauthenticated = 2009, "UNAUTHENTICATED", final;
    /// The token does not permit this request, or not for this party.
    Forbidden = 2010, "FORBIDDEN", final;
    /// The caller sends too many requests; this one was not executed.
    RateLimited = 1006, "RATE_LIMITED", retry;
    /// The rider is temporarily banned.
    RiderBanned = 3008, "RIDER_BANNED", final;
    /// The driver is temporarily banned.
    DriverBanned = 3009, "DRIVER_BANNED", final;
    /// The code that starts the trip is missing or wrong.
    InvalidOtp = 5013, "INVALID_OTP", final;
    /// Too many wrong codes were entered; only an operator can start this trip now.
    OtpTriesExceeded = 5014, "OTP_TRIES_EXCEEDED", final;
    /// The trip is not over, so there is nothing to charge yet.
    TripNotOver = 5015, "TRIP_NOT_OVER", final;
    /// No position of the driver was received within the last minute.
    DriverNotSeen = 3010, "DRIVER_NOT_SEEN", final;
    /// The policy or document has changed since the caller read it.
    PolicyChanged = 2011, "POLICY_CHANGED", final;
    /// No queue zone has this id.
    ZoneNotFound = 2012, "ZONE_NOT_FOUND", final;
    /// The driver is in no queue.
    NotQueued = 3011, "NOT_QUEUED", final;
    /// This node does not support the encoding of the body; send the body unencoded.
    UnsupportedEncoding = 2013, "UNSUPPORTED_ENCODING", final;
    /// The price has changed; the response contains a new quote to book with.
    PriceChanged = 4008, "PRICE_CHANGED", final;
    /// No city serves rides from this pickup to this destination.
    NotServed = 4009, "NOT_SERVED", final;
    /// The ride is longer than the city allows.
    RideTooLong = 4010, "RIDE_TOO_LONG", final;
    /// The trip is not the rider's last one, or this party has rated it already.
    RatingClosed = 5016, "RATING_CLOSED", final;
    /// City, vehicle, seats or capabilities of the driver do not fit the booking.
    DriverUnsuitable = 3012, "DRIVER_UNSUITABLE", final;
    /// No document has this name.
    DocumentNotFound = 2014, "DOCUMENT_NOT_FOUND", final;
    // 6xxx: payments.
    /// An earlier ride is not paid; pay for it before the next booking.
    PaymentDue = 6001, "PAYMENT_DUE", final;
    /// The rider has no saved card.
    CardMissing = 6002, "CARD_MISSING", final;
    /// The provider has not saved a card for this rider with this setup.
    CardNotReady = 6003, "CARD_NOT_READY", final;
    /// No payment has this id.
    PaymentNotFound = 6004, "PAYMENT_NOT_FOUND", final;
    /// The payment is paid or written off.
    PaymentSettled = 6005, "PAYMENT_SETTLED", final;
    /// The refund is more than what was paid and not refunded yet.
    RefundTooLarge = 6006, "REFUND_TOO_LARGE", final;
    /// Another refund of this payment is under way.
    RefundProcessing = 6007, "REFUND_PROCESSING", final;
    /// The payment can't be refunded: it is older than 120 days, or than a write-off of its wallet.
    RefundTooLate = 6008, "REFUND_TOO_LATE", final;
    /// The signature of the event does not match, or is older than 5 minutes.
    BadSignature = 6009, "BAD_SIGNATURE", final;
    /// This cluster has no such payment provider.
    ProviderNotFound = 6010, "PROVIDER_NOT_FOUND", final;
    // 7xxx: emergencies.
    /// This node knows no incident with this id.
    IncidentNotFound = 7001, "INCIDENT_NOT_FOUND", final;
    /// The caller has pressed the button again; look at the incident before you close it.
    IncidentRaisedAgain = 7002, "INCIDENT_RAISED_AGAIN", final;
    /// No partition has sent events to a sink with this name.
    SinkNotFound = 2015, "SINK_NOT_FOUND", final;
    /// Another region serves this city or has this record. Send the request there.
    WrongRegion = 2016, "WRONG_REGION", final;
    /// The driver has no cash to collect for this trip, or has reported it already.
    CashNotDue = 6011, "CASH_NOT_DUE", final;
    /// The node runs, or some partition still needs its vote.
    NodeInUse = 2017, "NODE_IN_USE", final;
    /// The payout is more than the driver's balance; held earnings do not count.
    PayoutTooLarge = 6013, "PAYOUT_TOO_LARGE", final;
    /// No earnings of this trip are held for this driver; they may have been released already.
    HoldNotFound = 6014, "HOLD_NOT_FOUND", final;
    /// In a currency with three decimals, the amount must be a multiple of 10 minor units.
    AmountNotRound = 6015, "AMOUNT_NOT_ROUND", final;
    /// An operator has closed the city for new bookings for now.
    CityClosed = 4011, "CITY_CLOSED", final;
    /// The rider has ten rides for later already (fifty if a dispatcher books), or fifty open
    /// deliveries.
    TooManyBookings = 4012, "TOO_MANY_BOOKINGS", final;
    /// The stops of the trip have changed since they were read; the response has the current ones.
    StopsChanged = 5017, "STOPS_CHANGED", final;
    /// The stops of this trip cannot be changed: it is shared or a delivery, or had too many
    /// changes.
    StopsFixed = 5018, "STOPS_FIXED", final;
    /// The driver must end their earlier trip first.
    EarlierTripOpen = 5019, "EARLIER_TRIP_OPEN", final;
    /// The driver, or the rider who wants another car, has not waited long enough.
    WaitLonger = 5020, "WAIT_LONGER", final;
    /// The last position of the car is not at the place of this step, or there is none.
    NotAtPlace = 5021, "NOT_AT_PLACE", final;
    /// The booking is for later, and its search has not begun.
    BookingScheduled = 4013, "BOOKING_SCHEDULED", final;
    /// The person has an open ride, a debt, a refund under way or a balance, or is on duty.
    ErasureBlocked = 3013, "ERASURE_BLOCKED", final;
    /// The nodes no longer keep this backup's data; begin a new backup.
    BackupExpired = 2018, "BACKUP_EXPIRED", final;
    /// This version of the app may not launch, book or go online; update it.
    UpdateRequired = 2030, "UPDATE_REQUIRED", final;
    /// Too many revocations are in force; rotate the key of the tokens instead.
    TooManyRevocations = 2031, "TOO_MANY_REVOCATIONS", final;
    /// The wallet has too little, beside what is set aside for open bookings.
    WalletTooLow = 6016, "WALLET_TOO_LOW", final;
    /// The fare is unpaid, refunded or split already, its time is over, or the rider has too many
    /// splits.
    SplitClosed = 6017, "SPLIT_CLOSED", final;
    /// The trip has no split that names this rider.
    SplitNotFound = 6018, "SPLIT_NOT_FOUND", final;
    /// Too many of the rider's bills wait; pay one of them, or book in cash.
    BillsWaiting = 6019, "BILLS_WAITING", final;
    /// The bill no longer waits, because its payer, the office or its deadline has decided first;
    /// read the payment again.
    BillDecided = 6020, "BILL_DECIDED", final;
    /// The ride was not completed in the last 24 hours, or has its tip already.
    TipClosed = 6021, "TIP_CLOSED", final;
    /// The number has a rider whom this name does not identify; try the name that the firm knows,
    /// or send `is_new`.
    NameMismatch = 3014, "NAME_MISMATCH", final;
    /// The rider has a saved card, and `card_last4` is missing or wrong.
    CardDigitsRequired = 3015, "CARD_DIGITS_REQUIRED", final;
    /// The agreed price is above ten times the usual price, or too precise for its currency.
    InvalidAgreedPrice = 4014, "INVALID_AGREED_PRICE", final;
    /// The tip is above the price of the ride, or too precise for its currency.
    InvalidTip = 4015, "INVALID_TIP", final;
    /// This delivery needs its proof: `otp` for `CODE`, or `reference` for `REFERENCE`.
    ProofRequired = 5022, "PROOF_REQUIRED", final;
    /// The reading is above ten times the expected price, or too precise for its currency.
    InvalidMeterReading = 5023, "INVALID_METER_READING", final;
    /// The settlement is more than the amount due.
    SettlementTooLarge = 6022, "SETTLEMENT_TOO_LARGE", final;
    /// Another device of this driver is in the car. Go online on this one to use it instead.
    OtherDevice = 3016, "OTHER_DEVICE", final;
    // Needs feature level 4.
    /// The bill can't be raised: it is unpaid, older than 120 days, or was raised three times.
    RaiseClosed = 6023, "RAISE_CLOSED", final;
    // Needs feature level 4.
    /// Another region has the wallet, or may have billed this ride too, and has not responded yet.
    AwaitsRegion = 6024, "AWAITS_REGION", final;
    // Needs feature level 4.
    /// `extras_minor` is more than the bill has in extras, or more than the change of the amount.
    InvalidExtras = 6025, "INVALID_EXTRAS", final;
    // Needs feature level 4.
    /// The fee or the price is above the one that the request accepts. Nothing has changed.
    PriceNotAccepted = 6030, "PRICE_NOT_ACCEPTED", final;
    // Needs feature level 4.
    /// The record no longer has the version in `If-Match`. Nothing has changed.
    RecordChanged = 2032, "RECORD_CHANGED", final;
    // Needs feature level 4.
    /// The sponsored quote was used, has expired, or is for another ride. Nothing was booked.
    SponsorExpired = 6031, "SPONSOR_EXPIRED", final;
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A refusal as sent to the caller: the code, and details that help to continue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(from = "ReceivedRefusal")]
#[error("{code}: {detail}")]
pub struct Refusal {
    /// The reason.
    pub code: Code,
    /// A sentence for people about this particular request; may be empty.
    pub detail: String,
    /// The probable owner of the key.
    pub owner: Option<crate::NodeId>,
    /// The region that serves the request, with [`Code::WrongRegion`].
    pub region: Option<RegionId>,
    /// How long to wait before repeating the request, in milliseconds. `None` if repeating does not
    /// help.
    pub retry_after_ms: Option<u32>,
}

/// The retry delay of a retryable refusal when no better value is known, in milliseconds.
pub const RETRY_AFTER_MS: u32 = 200;

impl Refusal {
    /// Creates a refusal with a sentence for people.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        let retry_after_ms = code.retryable().then_some(RETRY_AFTER_MS);
        Self { code, detail: detail.into(), owner: None, region: None, retry_after_ms }
    }

    /// Refuses a malformed request. `field` names the wrong part.
    pub fn bad_request(field: &str, what: impl fmt::Display) -> Self {
        Self::new(Code::BadRequest, format!("{field}: {what}"))
    }

    /// Returns the refusal for a caller whose request has had a part of its effect. `OVERLOADED`
    /// would say that nothing was executed, so it becomes `RETRY`.
    pub fn after_effect(self) -> Self {
        if self.code == Code::Overloaded { Self { code: Code::Retry, ..self } } else { self }
    }
}

/// A refusal as received. A newer build may send a code that this one does not know. If that made
/// the reply unreadable, the connection would end, with all other calls on it.
#[derive(Deserialize)]
#[cfg_attr(test, derive(Serialize))]
struct ReceivedRefusal {
    /// The position in [`Code::ALL`].
    code: u32,
    detail: String,
    owner: Option<crate::NodeId>,
    region: Option<RegionId>,
    retry_after_ms: Option<u32>,
}

impl From<ReceivedRefusal> for Refusal {
    fn from(received: ReceivedRefusal) -> Self {
        let ReceivedRefusal { code, detail, owner, region, retry_after_ms } = received;
        let known = usize::try_from(code).ok().and_then(|position| Code::ALL.get(position));
        let unknown = if retry_after_ms.is_some() { Code::Retry } else { Code::BadPeer };
        Self { code: known.copied().unwrap_or(unknown), detail, owner, region, retry_after_ms }
    }
}

impl From<Code> for Refusal {
    fn from(code: Code) -> Self {
        Self::new(code, code.meaning().trim())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use std::collections::BTreeSet;

    #[test]
    fn numbers_and_names_are_unique() {
        let numbers: BTreeSet<u16> = Code::ALL.iter().map(|c| *c as u16).collect();
        let names: BTreeSet<&str> = Code::ALL.iter().map(|c| c.as_str()).collect();
        assert_eq!((numbers.len(), names.len()), (Code::ALL.len(), Code::ALL.len()));
    }

    #[test]
    fn only_the_cluster_is_worth_a_retry() {
        for code in Code::ALL {
            let cluster = (1000..2000).contains(&(*code as u16)) && *code != Code::BadPeer;
            assert_eq!(code.retryable(), cluster, "{code}");
        }
    }

    #[test]
    fn a_request_that_had_an_effect_is_not_refused_as_if_it_had_none() {
        let full = Refusal::new(Code::Overloaded, "the queue is full").after_effect();
        assert_eq!((full.code, full.retry_after_ms), (Code::Retry, Some(RETRY_AFTER_MS)));
        for code in Code::ALL.iter().filter(|code| **code != Code::Overloaded) {
            assert_eq!(Refusal::from(*code).after_effect(), Refusal::from(*code));
        }
    }

    #[test]
    fn a_refusal_of_a_newer_build_is_read_although_its_code_is_unknown() {
        let received = |code: u32, retry_after_ms: Option<u32>| {
            let detail = "why".to_owned();
            let sent = ReceivedRefusal { code, detail, owner: None, region: None, retry_after_ms };
            codec::decode::<Refusal>(&codec::encode(&sent)).unwrap().code
        };
        assert_eq!(received(u32::MAX, None), Code::BadPeer);
        assert_eq!(received(u32::MAX, Some(200)), Code::Retry);
        for (position, code) in (0..).zip(Code::ALL) {
            assert_eq!(received(position, None), *code);
        }
    }
}
