//! Places on the map.

use crate::input::Line;
use proto::units::{OutOfRange, Point};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A position in degrees.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LatLng {
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: f64,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: f64,
}

impl LatLng {
    /// Returns the position in the units of the cluster. Fails if it is not on the globe.
    pub fn point(self) -> Result<Point, OutOfRange> {
        Point::from_degrees(self.lat, self.lng)
    }
}

impl From<Point> for LatLng {
    fn from(point: Point) -> Self {
        Self { lat: point.lat(), lng: point.lng() }
    }
}

/// A position and its address.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Place {
    /// The position.
    #[serde(flatten)]
    pub at: LatLng,
    /// The address; may be empty.
    pub address: String,
    /// True if the position is only a guess. Warn the driver, and navigate by the address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub approximate: bool,
    /// True for the destination of a ride that has none. Its position is that of the pickup, and
    /// the estimated fare is only the lowest possible one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unknown: bool,
}

/// The place of a new booking.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NewPlace {
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: f64,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: f64,
    /// The address, for people.
    pub address: Option<Line>,
    /// True if the position is only a guess. Copy it from the search's result, and leave it out
    /// once a person has moved the pin. A step at such a place never gets `NOT_AT_PLACE`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub approximate: bool,
}

impl From<Place> for NewPlace {
    fn from(Place { at, address, approximate, .. }: Place) -> Self {
        Self { lat: at.lat, lng: at.lng, address: Some(address.into()), approximate }
    }
}

impl From<Point> for NewPlace {
    fn from(point: Point) -> Self {
        Self { lat: point.lat(), lng: point.lng(), address: None, approximate: false }
    }
}

/// A position and its time.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LastPosition {
    /// The position.
    #[serde(flatten)]
    pub at: LatLng,
    /// When the position was measured, in milliseconds since 1970.
    pub at_ms: u64,
    /// The radius of uncertainty, in metres; 0 if it is unknown.
    #[serde(default)]
    pub accuracy_m: u16,
}
