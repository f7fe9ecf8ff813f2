//! The positions that a phone records during a trip.

use super::trip::TripStatus;
use crate::place::LatLng;
use proto::units::{Point, WallMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The positions that a phone recorded since its last upload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TrailUpload {
    /// In any order. Positions may be sent again.
    #[schema(min_items = 1, max_items = 1000)]
    pub locations: Vec<RecordedPosition>,
    /// The phone's time at the upload, in milliseconds since 1970. If it is wrong, the node
    /// corrects the times of the positions by the difference.
    #[serde(default, deserialize_with = "crate::millis::maybe")]
    pub sent_at_ms: Option<u64>,
}

/// A position that was recorded during a trip. Unknown fields are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RecordedPosition {
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: f64,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: f64,
    /// The radius of uncertainty, in metres. Positions above 100 m do not count for the distance.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    pub accuracy_m: Option<f64>,
    /// The speed, in kilometres per hour. A value below 0 means unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub speed_kmh: Option<f64>,
    /// The direction of travel, in degrees clockwise from north. A value below 0 means unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bearing: Option<f64>,
    /// When the position was measured by the phone's clock, in milliseconds since 1970. In its
    /// place, you may send `recorded_at` with an RFC 3339 time.
    #[schema(minimum = 100_000_000_000_u64)]
    #[serde(alias = "recorded_at", deserialize_with = "crate::millis::or_rfc3339")]
    pub recorded_at_ms: u64,
}

impl RecordedPosition {
    /// Returns a position with its time and no other values.
    pub fn at(point: Point, at: WallMs) -> Self {
        Self {
            lat: point.lat(),
            lng: point.lng(),
            accuracy_m: None,
            speed_kmh: None,
            bearing: None,
            recorded_at_ms: at.0,
        }
    }
}

/// The result of an upload of positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TrailReceived {
    /// The positions that are durable and count for the trip. Positions from before its start do
    /// not count. None count if the trip ended before the upload.
    pub processed: usize,
    /// The trip's status.
    pub trip_status: TripStatus,
}

/// A part of a trip's trail.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Trail {
    /// In order of time. A position that the phone sent twice is here twice.
    pub points: Vec<TrailPoint>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

/// A position of a trail.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TrailPoint {
    /// The position.
    #[serde(flatten)]
    pub at: LatLng,
    /// The radius of uncertainty, in metres.
    pub accuracy_m: u16,
    /// When the position was measured, in milliseconds since 1970.
    pub recorded_at_ms: u64,
}
