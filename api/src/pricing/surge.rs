//! Demand of a city: hotspots, and the surge tables over time.

use crate::place::LatLng;
use crate::text;
use proto::record::VehicleType;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Areas of a city where riders will probably find no car.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Hotspots {
    /// The city.
    pub city_id: u16,
    /// When riders and cars were counted, in milliseconds since 1970. `null` if there are no counts
    /// from the last two minutes.
    pub counted_at_ms: Option<u64>,
    /// The areas, the highest score first, at most ten.
    pub hotspots: Vec<Hotspot>,
}

/// An area where riders will probably find no car.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Hotspot {
    /// The H3 cell of resolution 7, in hex.
    pub h3_r7: String,
    /// The centre of the area.
    #[serde(flatten)]
    pub at: LatLng,
    /// The estimated share of riders who find no car there in the next ten minutes, 0 to 1.
    pub score: f64,
    /// The factor on the prices of new bookings in the area.
    pub surge: f64,
}

/// Surge tables of a city, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CitySurge {
    /// The tables, at most eight.
    pub tables: Vec<SurgeTable>,
}

/// Riders, cars and surge of a city in one minute.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SurgeTable {
    /// The beginning of the minute, in milliseconds since 1970. Riders and cars were counted up to
    /// 15 s earlier.
    pub at_ms: u64,
    /// The areas with riders, cars or surge, ordered by vehicle type.
    pub areas: Vec<SurgeArea>,
    /// The quotes for now that showed no car in the last five minutes, by the H3 cell of resolution
    /// 7 in hex. Only the table of every fifth minute has them. Absent if there were none.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub quotes_without_car: std::collections::BTreeMap<String, u32>,
}

/// Riders, cars and surge of an area and vehicle type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SurgeArea {
    /// The H3 cell of resolution 7, in hex.
    pub h3_r7: String,
    /// The vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// Riders who booked there in the last five minutes, each once.
    pub asked: u32,
    /// Number of these riders who got a driver.
    pub found: u32,
    /// Free drivers, and drivers who went off duty there in the last five minutes.
    pub free: u32,
    /// The estimated share of riders who find no car there in the next ten minutes, 0 to 1.
    pub score: f64,
    /// The factor on prices. Rules of the policy can set other limits for some bookings.
    pub surge: f64,
}
