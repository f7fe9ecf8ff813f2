//! Explains why a booking got its driver: all drivers considered, and the result for each. No
//! decision depends on this data. It is stored for at most a day, and is lost with the disk of the
//! node that searched.

use crate::ids::{BookingId, DriverId, NodeId, OfferId};
use serde::{Deserialize, Serialize};

/// Maximum number of searches that one node stores for a booking. The oldest are dropped first.
pub const SEARCHES_MAX: usize = 24;
/// Maximum number of eligible drivers stored for one search: the largest fan-out.
pub const CONSIDERED_MAX: usize = 64;
/// Maximum number of ineligible drivers stored for one search.
pub const DROPPED_MAX: usize = 32;

/// Why a driver was ineligible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Filter {
    /// The driver's partition has not yet sent their availability.
    Unknown,
    /// The driver is off duty.
    Offline,
    /// The driver has an offer or a trip.
    Busy,
    /// The driver's last position is too old.
    Stale,
    /// The vehicle is of another type.
    Vehicle,
    /// The vehicle or driver lacks a required capability.
    Capability,
    /// The vehicle has too few seats.
    Seats,
    /// The driver is outside the search radius.
    TooFar,
    /// The driver has declined or cancelled this booking, has its offer now, or has just missed it.
    OfferedBefore,
    /// The driver's node did not respond to a claim.
    Silent,
    /// The driver would take too long to reach the pickup.
    PickupCap,
    /// A queue zone decides: the driver waits in a zone without the pickup, or it is another
    /// driver's turn.
    Queue,
    /// The driver works in another city.
    City,
}

impl Filter {
    /// Returns the end of a sentence that tells a dispatcher how the firm can allow such a car.
    pub fn hint(self) -> &'static str {
        if self == Self::Vehicle {
            "; an operator can let its class take other rides, in the standard tariff (also_vehicles)"
        } else {
            ""
        }
    }

    pub const ALL: [Self; 13] = [
        Self::Unknown,
        Self::Offline,
        Self::Busy,
        Self::Stale,
        Self::Vehicle,
        Self::Capability,
        Self::Seats,
        Self::TooFar,
        Self::OfferedBefore,
        Self::Silent,
        Self::PickupCap,
        Self::Queue,
        Self::City,
    ];

    /// The name that clients see.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "UNKNOWN",
            Self::Offline => "OFFLINE",
            Self::Busy => "BUSY",
            Self::Stale => "STALE",
            Self::Vehicle => "VEHICLE",
            Self::Capability => "CAPABILITY",
            Self::Seats => "SEATS",
            Self::TooFar => "TOO_FAR",
            Self::OfferedBefore => "OFFERED_BEFORE",
            Self::Silent => "SILENT",
            Self::PickupCap => "PICKUP_CAP",
            Self::Queue => "QUEUE",
            Self::City => "CITY",
        }
    }
}

/// A driver who was seen but could not be offered the booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    pub driver: DriverId,
    /// The first filter that applies.
    pub filter: Filter,
    /// The straight-line distance to the pickup, in metres.
    pub distance_m: u32,
}

/// A node that owns cells within the radius and was searched.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchedNode {
    pub node: NodeId,
    /// The cells that were searched, as ring keys.
    pub ring_keys: Vec<u64>,
    /// The number of forwards to the node: 0 for the searching node itself.
    pub hops: u8,
    /// How many candidates it returned. `None` if it did not respond in time.
    pub found: Option<u16>,
}

/// What happened to an eligible driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CandidateOutcome {
    /// No claim was sent, because the driver was not needed.
    NotAsked,
    /// A claim was sent; its response is outstanding.
    Asked,
    /// The driver was reserved for the booking.
    Granted,
    /// Another booking's claim was better. Contains that booking, if known.
    Lost(Option<BookingId>),
    /// The driver was not free. Contains the booking that they were busy with, if known.
    Busy(Option<BookingId>),
    /// The driver's actor did not respond.
    Silent,
}

/// A driver who could be offered the booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsideredCandidate {
    pub driver: DriverId,
    /// The driver's rank in the search, from 1. `None` for a promised driver.
    pub rank: Option<u16>,
    /// The straight-line distance to the pickup, in metres.
    pub distance_m: u32,
    /// The estimated time to the pickup, in seconds.
    pub eta_s: u32,
    /// The cost that the matcher sorted by, in milliseconds; less is better.
    pub cost_ms: i64,
    /// Whether the driver became free after the search and was reported by a demand board.
    pub woken: bool,
    /// What happened to the driver.
    pub fate: CandidateOutcome,
    /// The offer that the driver received.
    pub offer: Option<OfferId>,
}

/// One search.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchRecord {
    /// The attempt that the search belongs to.
    pub attempt: u16,
    pub radius_m: u32,
    /// The age of the booking when the search returned, in milliseconds.
    pub age_ms: u32,
    /// The number of other bookings that waited in the area.
    pub waiting: u32,
    /// Whether some owner did not respond in time.
    pub partial: bool,
    /// The nodes that were searched.
    pub queried_nodes: Vec<SearchedNode>,
    /// Eligible drivers, best first, at most [`CONSIDERED_MAX`].
    pub considered: Vec<ConsideredCandidate>,
    /// Ineligible drivers, nearest first, at most [`DROPPED_MAX`].
    pub dropped: Vec<Dropped>,
    /// Whether more drivers were ineligible than `dropped` lists.
    pub more_dropped: bool,
}

/// What one node recorded about its search for a booking's driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    pub node: NodeId,
    /// The term in which the node led the booking's partition.
    pub term: u64,
    /// The node's searches, oldest first, at most [`SEARCHES_MAX`].
    pub searches: Vec<SearchRecord>,
    /// How many older searches were dropped.
    pub forgotten: u32,
    /// Whether the search is still running.
    pub under_way: bool,
}
