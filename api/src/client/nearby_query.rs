//! The parameters of a search for nearby drivers.

use proto::record::VehicleType;
use proto::units::Point;
use std::fmt::Write as _;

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

    pub(super) fn query(&self) -> String {
        let mut query = format!("lat={:.7}&lng={:.7}", self.center.lat(), self.center.lng());
        // Writing to a string cannot fail.
        if let Some(radius_m) = self.radius_m {
            let _infallible = write!(query, "&radius_m={radius_m}");
        }
        if let Some(limit) = self.limit {
            let _infallible = write!(query, "&limit={limit}");
        }
        if let Some(within_s) = self.within_s {
            let _infallible = write!(query, "&within_s={within_s}");
        }
        if let Some(kind) = self.vehicle_type {
            let _infallible = write!(query, "&vehicle_type={kind}");
        }
        query
    }
}
