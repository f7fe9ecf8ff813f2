//! Errors as clients see them: problem+json (RFC 9457) with a stable code. A handler returns a
//! [`Problem`]. The guard around every request writes the body, so that each error carries the
//! trace id.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use forwarding::router::Refused;
use proto::code::Refusal;
use proto::{Code, NodeId, RegionId};

/// An error that will be sent to a client.
#[derive(Debug, Clone)]
pub struct Problem {
    /// The code and its details.
    pub refusal: Refusal,
    /// The node that refused the request, and the number of forwards. `None` if this node refused
    /// it before routing.
    pub served: Option<(NodeId, u8)>,
    /// A new quote, if the price has changed.
    pub quote: Option<Box<api::RideQuote>>,
    /// The current stops of a trip, if they have changed.
    pub route: Option<Box<api::Route>>,
    /// What a wallet lacks, or the price that a request has not accepted, in minor units.
    pub amount_minor: Option<u64>,
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        Self { refusal, served: None, quote: None, route: None, amount_minor: None }
    }
}

impl From<Refused> for Problem {
    fn from(Refused { refusal, by, hops }: Refused) -> Self {
        Self { served: Some((by, hops)), ..refusal.into() }
    }
}

impl Problem {
    /// The request is malformed. `field` names the wrong part.
    pub fn bad_request(field: &str, what: impl std::fmt::Display) -> Self {
        Refusal::bad_request(field, what).into()
    }
    /// A coordinate is outside the valid range.
    pub fn coordinate_out_of_range(field: &str) -> Self {
        let sentence = proto::units::OutOfRange;
        Self::invalid_place(field, sentence)
    }
    /// A coordinate is not a usable place.
    pub fn invalid_place(field: &str, why: impl std::fmt::Display) -> Self {
        Refusal::new(Code::BadCoordinate, format!("{field}: {why}")).into()
    }
}

#[expect(clippy::too_many_lines, reason = "a table of all codes")]
pub const fn status(code: Code) -> StatusCode {
    match code {
        Code::NotOwner | Code::Retry | Code::NotReady => StatusCode::SERVICE_UNAVAILABLE,
        Code::Overloaded | Code::RateLimited => StatusCode::TOO_MANY_REQUESTS,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::BadPeer => StatusCode::BAD_GATEWAY,
        Code::BadRequest
        | Code::BadCoordinate
        | Code::InvalidOtp
        | Code::BadSignature
        | Code::InvalidAgreedPrice
        | Code::InvalidTip
        | Code::ProofRequired
        | Code::InvalidMeterReading
        | Code::SettlementTooLarge
        | Code::InvalidExtras => StatusCode::BAD_REQUEST,
        Code::PaymentDue | Code::BillsWaiting | Code::CardMissing | Code::WalletTooLow => {
            StatusCode::PAYMENT_REQUIRED
        }
        Code::WrongRegion => StatusCode::MISDIRECTED_REQUEST,
        Code::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::UnsupportedEncoding => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        Code::KeyReused
        | Code::TripCancelled
        | Code::NotServed
        | Code::CityClosed
        | Code::AmountNotRound
        | Code::UpdateRequired
        | Code::RideTooLong
        | Code::CannotCancelInProgress => StatusCode::UNPROCESSABLE_ENTITY,
        Code::NoSuchMethod => StatusCode::METHOD_NOT_ALLOWED,
        Code::NoSuchPath
        | Code::DriverNotFound
        | Code::RiderNotFound
        | Code::BookingNotFound
        | Code::OfferNotFound
        | Code::TripNotFound
        | Code::NodeNotFound
        | Code::NoActiveTrip
        | Code::ZoneNotFound
        | Code::DocumentNotFound
        | Code::NotQueued
        | Code::PaymentNotFound
        | Code::ProviderNotFound
        | Code::IncidentNotFound
        | Code::SinkNotFound
        | Code::HoldNotFound
        | Code::SplitNotFound
        | Code::DriverNotSeen => StatusCode::NOT_FOUND,
        Code::KycRequired
        | Code::RiderBanned
        | Code::DriverBanned
        | Code::OtpTriesExceeded
        | Code::UnauthorizedDriver
        | Code::Unauthorized
        | Code::Forbidden => StatusCode::FORBIDDEN,
        Code::OfferTaken | Code::RefundTooLate | Code::BackupExpired => StatusCode::GONE,
        Code::RecordChanged => StatusCode::PRECONDITION_FAILED,
        Code::NameTaken
        | Code::TooFewNodes
        | Code::TooManyRevocations
        | Code::NodeInUse
        | Code::PolicyChanged
        | Code::DriverBusy
        | Code::DriverOffline
        | Code::RiderBusy
        | Code::BookingAssigned
        | Code::BookingEnded
        | Code::OfferExpired
        | Code::OfferAlreadyAccepted
        | Code::TripAlreadyStarted
        | Code::TripNotStarted
        | Code::TripAlreadyEnded
        | Code::TripAlreadyCompleted
        | Code::TripAlreadyPaused
        | Code::TripNotPaused
        | Code::PriceChanged
        | Code::PriceNotAccepted
        | Code::SponsorExpired
        | Code::RatingClosed
        | Code::DriverUnsuitable
        | Code::CardNotReady
        | Code::PaymentSettled
        | Code::BillDecided
        | Code::TipClosed
        | Code::RaiseClosed
        | Code::AwaitsRegion
        | Code::NameMismatch
        | Code::CardDigitsRequired
        | Code::RefundTooLarge
        | Code::RefundProcessing
        | Code::IncidentRaisedAgain
        | Code::CashNotDue
        | Code::PayoutTooLarge
        | Code::SplitClosed
        | Code::TooManyBookings
        | Code::BookingScheduled
        | Code::StopsChanged
        | Code::StopsFixed
        | Code::EarlierTripOpen
        | Code::WaitLonger
        | Code::NotAtPlace
        | Code::OtherDevice
        | Code::ErasureBlocked
        | Code::TripNotOver => StatusCode::CONFLICT,
    }
}

impl Problem {
    /// Raises the retry delay to at least `ms` milliseconds. Problems without a retry delay stay as
    /// they are.
    pub(crate) fn with_min_retry_delay(&mut self, ms: u32) {
        if let Some(after_ms) = &mut self.refusal.retry_after_ms {
            *after_ms = ms.max(*after_ms);
        }
    }

    /// Returns the body. Its title is the meaning of the code unless there is a translation.
    pub fn body(&self, trace: u128, title: Option<String>) -> api::Problem {
        let Refusal { code, detail, owner, region, retry_after_ms } = &self.refusal;
        let meaning = code.meaning().trim();
        api::Problem {
            kind: format!("urn:hansom:{}", code.as_str().to_ascii_lowercase().replace('_', "-")),
            title: title.unwrap_or_else(|| meaning.to_owned()),
            status: status(*code).as_u16(),
            code: code.as_str().to_owned(),
            detail: if detail.is_empty() { meaning.to_owned() } else { detail.clone() },
            retryable: code.retryable(),
            retry_after_ms: *retry_after_ms,
            owner: owner.map(|owner| owner.to_string()),
            region: region.map(RegionId::get),
            quote: self.quote.as_deref().cloned(),
            route: self.route.as_deref().cloned(),
            missing_minor: self.amount_minor.filter(|_| *code == Code::WalletTooLow),
            price_minor: self.amount_minor.filter(|_| *code == Code::PriceNotAccepted),
            trace_id: crate::problem::format_trace_id(trace),
        }
    }

    /// Writes the response that replaces `empty`, with its body and headers.
    pub fn write(&self, empty: &Response, trace: u128, title: Option<String>) -> Response {
        let Refusal { code, retry_after_ms, .. } = &self.refusal;
        let status = status(*code);
        let mut response = (status, axum::Json(self.body(trace, title))).into_response();
        let json = HeaderValue::from_static("application/problem+json");
        response.headers_mut().insert(header::CONTENT_TYPE, json);
        if status == StatusCode::UNAUTHORIZED {
            let scheme = HeaderValue::from_static("Bearer");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
        }
        if *code == Code::UnsupportedEncoding {
            let identity = HeaderValue::from_static("identity");
            response.headers_mut().insert(header::ACCEPT_ENCODING, identity);
        }
        if matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS) {
            // `Retry-After` has whole seconds only. `retry_after_ms` in the body is exact.
            let seconds = retry_after_ms.unwrap_or(0).div_ceil(1_000).max(1);
            response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
        }
        if let Some(allowed) = empty.headers().get(header::ALLOW) {
            response.headers_mut().insert(header::ALLOW, allowed.clone());
        }
        response
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = status(self.refusal.code).into_response();
        response.extensions_mut().insert(self);
        response
    }
}

/// Returns the refusal of every link that is forged, revoked or ended, so that none tells which.
pub fn invalid_link() -> Refusal {
    Refusal::new(Code::NoSuchPath, "this link is not valid, or has ended")
}

/// Writes a trace id as headers and logs show it.
pub(crate) fn format_trace_id(trace: u128) -> String {
    format!("{trace:032x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refusal_has_an_error_status_and_retryable_ones_a_retry_status() {
        for code in Code::ALL {
            let status = status(*code);
            assert!(status.is_client_error() || status.is_server_error(), "{code}");
            let retry =
                [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS].contains(&status);
            assert_eq!(code.retryable(), retry, "{code}");
        }
    }
}
