//! The evidence for [`crate::checker::bills`].

use proto::TripId;
use std::ops::RangeInclusive;

/// What a driver did, by their own clock, and what the response to the end of the trip said.
#[derive(Debug, Clone)]
pub struct HonestRide {
    pub trip: TripId,
    pub driven_m: u32,
    /// From the request to start until its response, in milliseconds since 1970.
    pub started: RangeInclusive<u64>,
    /// The same for the end.
    pub ended: RangeInclusive<u64>,
    pub billed_m: u32,
    pub billed_ms: u64,
    /// The date of the bill, in milliseconds since 1970.
    pub billed_at_ms: u64,
}
