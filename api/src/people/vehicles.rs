//! The vehicle classes and capabilities of a firm.

use crate::text;
use proto::record::VehicleType;
use proto::schema::Capability;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The classes and capabilities that riders can choose. The document `vehicles` has the same form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Vehicles {
    /// The classes, in the order in which apps show them.
    pub classes: Vec<VehicleClass>,
    /// The capabilities.
    #[serde(default)]
    pub capabilities: Vec<LabelledCapability>,
}

/// A class of vehicles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct VehicleClass {
    /// The `vehicle_type` of requests and records. It never changes.
    #[serde(with = "text")]
    pub name: VehicleType,
    /// What people read.
    #[schema(min_length = 1, max_length = 40)]
    pub label: String,
    /// Seats for riders: the most that a booking or a vehicle of this class can have. Without it,
    /// the policy's `seats` limits bookings.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 64)]
    pub seats: Option<u8>,
    /// True if the class takes no new bookings and cars.
    #[serde(default)]
    pub retired: bool,
}

/// A capability of a vehicle or its driver, with what people read for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LabelledCapability {
    /// The name in requests and records. `custom_1` to `custom_8` mean what their label says.
    #[schema(value_type = Capability)]
    pub name: String,
    /// What people read.
    #[schema(min_length = 1, max_length = 40)]
    pub label: String,
}
