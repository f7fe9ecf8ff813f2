//! The way of a private ride: its stops and its destination.

use crate::place::Place;
use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A stop between the pickup and the destination of a trip.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TripStop {
    /// The place.
    #[serde(flatten)]
    pub place: Place,
    /// The status.
    pub status: StopStatus,
}

api_enum! {
    /// The status of a stop on the way.
    #[serde(rename_all = "UPPERCASE")]
    pub enum StopStatus {
        /// The car has not been there.
        Ahead,
        /// The driver has paused there.
        Reached,
        /// The driver has paused at a later stop.
        Skipped,
    }
}

/// The current way of a trip.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Route {
    /// The stops on the way. The first has the number 1.
    pub stops: Vec<TripStop>,
    /// The destination.
    pub destination: Place,
    /// The version of both.
    pub stops_version: u8,
}
