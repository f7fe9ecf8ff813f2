//! Errors.

use crate::pricing::quote::RideQuote;
use crate::route::Route;
use proto::code::Code;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The body of every error response.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// A URN for the kind of problem, such as `urn:hansom:rider-not-found`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The meaning of `code`.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// The error code. Its meaning never changes.
    #[schema(value_type = Code)]
    pub code: String,
    /// What was wrong with this request.
    pub detail: String,
    /// True if the same request with the same idempotency key may succeed later.
    pub retryable: bool,
    /// How long to wait before the next try, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u32>,
    /// The node that probably owns the requested record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The region that serves the request, with `WRONG_REGION`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<u16>,
    /// A new quote, if the price has changed. Show it to the rider, and book with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quote: Option<RideQuote>,
    /// The current stops of the trip, with `STOPS_CHANGED`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route: Option<Route>,
    /// What the wallet lacks, with `WALLET_TOO_LOW`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_minor: Option<u64>,
    /// The price of a new route, with `PRICE_NOT_ACCEPTED`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub price_minor: Option<u64>,
    /// The trace id of the request: 32 hex digits, also in `X-Trace-ID`.
    pub trace_id: String,
}
