//! Positions of drivers, drivers near a point, and supply by area.

use super::place::LatLng;
use super::text;
use crate::people::party::DriverStatus;
use proto::ids::DriverId;
use proto::record::VehicleType;
use proto::units::{Point, WallMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A position measured by a phone. Unknown fields are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Fix {
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: f64,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: f64,
    /// The speed, in kilometres per hour. A value below 0 means unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub speed_kmh: Option<f64>,
    /// The direction of travel, in degrees clockwise from north. A value below 0 means unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heading_deg: Option<f64>,
    /// The radius of uncertainty, in metres. A position with a value below 0 is refused, because
    /// phones mark invalid positions that way.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    pub accuracy_m: Option<f64>,
    /// How long before `ts` the position was measured, in milliseconds. 0 if it is missing or
    /// negative. A parked phone repeats its last position with a growing age, and stays available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix_age_ms: Option<f64>,
    /// The time of this ping by the phone's clock, in milliseconds since 1970.
    #[schema(minimum = 100_000_000_000_u64)]
    #[serde(deserialize_with = "crate::millis::deserialize")]
    pub ts: u64,
}

impl Fix {
    /// Returns a position with its time and no other values.
    pub fn at(point: Point, at: WallMs) -> Self {
        let lat = point.lat();
        let lng = point.lng();
        Self {
            lat,
            lng,
            speed_kmh: None,
            heading_deg: None,
            accuracy_m: None,
            fix_age_ms: None,
            ts: at.0,
        }
    }
}

/// A position of the driver `driver_id`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DriverFix {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The position.
    #[serde(flatten)]
    pub fix: Fix,
}

/// A driver goes online.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GoOnline {
    /// True if the app does it by itself, as after a move to another region. That does not make its
    /// device the source of the driver's positions, because it may lie forgotten at home.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
}

/// The number of positions in a request for each result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FixCounts {
    /// Positions that were stored.
    pub applied: u32,
    /// Positions that were repeated, older than the driver's newest one, or too coarse to replace
    /// it.
    pub stale: u32,
    /// Positions that were not stored: invalid, without room in the index, or sent to a node that
    /// did not respond.
    pub refused: u32,
    /// The error code of a refused position from a tracker app, if it has one: `OTHER_DEVICE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Drivers around a point.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Nearby {
    /// The drivers, nearest first.
    pub drivers: Vec<NearbyDriver>,
    /// Drivers whose trips end in the circle soon, at most 8, the shortest way to the centre first.
    /// Empty without `within_s`.
    pub expected: Vec<ExpectedDriver>,
    /// True if a node did not respond in time, or this node sees too little of the cluster. Drivers
    /// may be missing.
    pub partial: bool,
}

/// A driver at the last known position.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NearbyDriver {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The position.
    #[serde(flatten)]
    pub at: LatLng,
    /// Straight-line distance to the requested point, in metres. A search for a vehicle type adds
    /// the radius of uncertainty, if that is over 100 m.
    pub distance_m: u32,
    /// The driver's status.
    pub status: DriverStatus,
    /// The time of the last ping by the phone's clock, in milliseconds since 1970.
    pub seen_at_ms: u64,
}

/// A driver with a rider aboard, at the place where the trip ends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ExpectedDriver {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The place where the trip ends.
    #[serde(flatten)]
    pub at: LatLng,
    /// Straight-line distance from that place to the requested point, in metres.
    pub distance_m: u32,
    /// Estimated time until the trip ends, in seconds, from the driver's last position.
    pub free_in_s: u64,
}

/// Numbers of drivers and bookings by area and vehicle type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Supply {
    /// The counts, ordered by area.
    pub areas: Vec<AreaSupply>,
    /// True if a node did not respond, or this node sees too little of the cluster. Counts may then
    /// be too low.
    pub partial: bool,
}

/// The counts of one area and vehicle type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AreaSupply {
    /// The H3 cell of resolution 7, in hex.
    pub h3_r7: String,
    /// The vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// Drivers on duty, with a position from the last minute.
    pub active_drivers: u32,
    /// Average age of their last positions, in seconds. `null` without drivers.
    pub avg_last_seen_sec: Option<f64>,
    /// Share of them with an offer or a trip, 0 to 1. `null` without drivers.
    pub busy_ratio: Option<f64>,
    /// Average share of recent offers that they accepted, 0 to 1. `null` without drivers.
    pub acceptance_rate: Option<f64>,
    /// Bookings that began in the area within the last five minutes, counted by the node that owns
    /// the area now.
    pub bookings_5m: u32,
    /// Bookings in the area that wait for a driver now.
    pub waiting_bookings: u32,
    /// Recent bookings for each active driver. `null` without drivers.
    pub pressure: Option<f64>,
}
