//! Queue zones, in which drivers get offers in queue order.

use crate::input::ZoneName;
use crate::place::LatLng;
use crate::text;
use proto::ids::{DriverId, ZoneId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A queue zone, as an operator sets it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewZone {
    /// The name of the zone. Its queue belongs to this name.
    pub name: ZoneName,
    /// The corners, in order along the border. With a queue, each is at most 6 km from the centre.
    #[schema(min_items = 3, max_items = 32)]
    pub ring: Vec<LatLng>,
    /// How long drivers keep their place after they leave the zone, in seconds; 180 by default.
    #[serde(default = "grace_s")]
    #[schema(maximum = 3_600)]
    pub grace_s: u32,
    /// The number of declined or expired offers after which a driver moves to the end of the queue;
    /// 1 by default.
    #[serde(default = "refusals")]
    #[schema(minimum = 1)]
    pub refusals: u16,
    /// True if drivers queue here, which is the default. A zone without a queue is for the
    /// conditions `from` and `to` of rules, such as a fixed price to the airport, and may have any
    /// size.
    #[serde(default = "has_queue")]
    pub queue: bool,
    /// The name of the tenant whose drivers queue here. In a cluster with tenants, a zone with a
    /// queue must have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

fn has_queue() -> bool {
    true
}

fn grace_s() -> u32 {
    180
}

fn refusals() -> u16 {
    1
}

/// All queue zones, as an operator sets them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewZones {
    /// The version of the policy that the request changes. It is refused if the policy has changed
    /// since.
    pub version: u64,
    /// The new zones. Existing zones that are not in the list are removed.
    #[schema(max_items = 32)]
    pub zones: Vec<NewZone>,
}

/// A queue zone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Zone {
    /// The id, which follows from the name.
    #[serde(with = "text")]
    pub zone_id: ZoneId,
    /// The name.
    pub name: String,
    /// The corners, in order along the border.
    pub ring: Vec<LatLng>,
    /// How long drivers keep their place after they leave the zone, in seconds.
    pub grace_s: u32,
    /// The number of declined or expired offers after which a driver moves to the end of the queue.
    pub refusals: u16,
    /// True if drivers queue here, which is the default. A zone without a queue is for the
    /// conditions `from` and `to` of rules, such as a fixed price to the airport, and may have any
    /// size.
    #[serde(default = "has_queue")]
    pub queue: bool,
    /// The name of its tenant, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

/// All queue zones, and the version of the policy to which they belong.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Zones {
    /// The version of the policy.
    pub version: u64,
    /// The zones.
    pub zones: Vec<Zone>,
}

/// The queue of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Queue {
    /// The zone.
    #[serde(with = "text")]
    pub zone_id: ZoneId,
    /// The drivers in queue order.
    pub drivers: Vec<QueuedDriver>,
}

/// A driver in a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QueuedDriver {
    /// Position in the queue, from 1.
    pub place: usize,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// When the driver got this place: on arrival, or by moving to the end of the queue.
    pub since_ms: u64,
    /// Time since then, in seconds.
    pub waited_s: u64,
}

/// A driver's place in a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QueuePlace {
    /// The zone.
    #[serde(with = "text")]
    pub zone_id: ZoneId,
    /// The name of the zone.
    pub zone: String,
    /// Position in the queue, from 1.
    pub place: usize,
    /// The number of drivers in the queue.
    pub of: usize,
    /// When the driver got this place: on arrival, or by moving to the end of the queue.
    pub since_ms: u64,
}
