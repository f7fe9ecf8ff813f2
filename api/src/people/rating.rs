//! Ratings of trips.

use crate::text;
use proto::ids::TripId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A rating of the other party of a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRating {
    /// 1 star is the worst, and 5 stars are the best.
    #[schema(minimum = 1, maximum = 5)]
    pub stars: u8,
}

/// A stored rating.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TripRating {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The stars, 1 to 5.
    #[schema(minimum = 1, maximum = 5)]
    pub stars: u8,
}
