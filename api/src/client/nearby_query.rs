//! The parameters of a search for nearby drivers.

use crate::UrlPath;
use proto::record::VehicleType;
use proto::units::Point;

/// The parameters of a search for nearby drivers.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct NearbyQuery {
    /// The centre of the circle.
    pub center: Point,
    /// The radius in metres. `None` for two kilometres.
    pub radius_m: Option<u32>,
    /// Maximum number of drivers to return. `None` for twenty.
    pub limit: Option<u16>,
    /// Only return vehicles that can replace this type.
    pub vehicle_type: Option<VehicleType>,
    /// Also return drivers whose rides end there within this time, in seconds; 600 at most.
    pub within_s: Option<u32>,
}

impl NearbyQuery {
    /// Searches for all drivers around this point.
    pub const fn point(center: Point) -> Self {
        Self { center, radius_m: None, limit: None, vehicle_type: None, within_s: None }
    }

    pub(super) fn path(&self) -> UrlPath {
        UrlPath::from("/v1/nearby")
            .query("lat", Some(format!("{:.7}", self.center.lat())))
            .query("lng", Some(format!("{:.7}", self.center.lng())))
            .query("radius_m", self.radius_m)
            .query("limit", self.limit)
            .query("within_s", self.within_s)
            .query("vehicle_type", self.vehicle_type)
    }
}
