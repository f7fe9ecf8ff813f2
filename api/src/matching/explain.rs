//! The explanation of how a booking got its driver.

use crate::rides::booking::Attempt;
use crate::schema::api_enum;
use crate::text;
use proto::ids::{BookingId, DriverId, NodeId, OfferId};
use proto::record::matching::explain::Filter;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a booking got its driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Explanation {
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The trace of its dispatch: 32 hex digits. A collector has it only if it was sampled.
    #[serde(default)]
    pub trace_id: String,
    /// The search attempts in the booking's record. They exist as long as the record.
    pub dispatch_attempts: Vec<Attempt>,
    /// The details from the nodes that searched, oldest first.
    pub told: Vec<SearchLog>,
    /// The nodes that searched, and whose details are missing.
    pub gone: Vec<MissingLog>,
}

/// A node that searched, and whose details are missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MissingLog {
    /// The node.
    #[serde(with = "text")]
    pub node: NodeId,
    /// The Raft term in which it searched.
    pub term: u64,
    /// Why they are missing.
    pub why: String,
}

/// What one node stored about the searches of one Raft term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SearchLog {
    /// The node.
    #[serde(with = "text")]
    pub node: NodeId,
    /// The term.
    pub term: u64,
    /// True if the node still searches for a driver.
    pub under_way: bool,
    /// Older searches that the node no longer stores.
    pub searches_forgotten: u32,
    /// Oldest first, at most 24.
    pub searches: Vec<Search>,
}

/// One search for candidates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Search {
    /// The radius step, from 1.
    pub attempt_number: u16,
    /// The search radius, in metres.
    pub search_radius_m: u32,
    /// The age of the booking, in milliseconds.
    pub age_ms: u32,
    /// Other bookings that waited in the same area.
    pub waiting: u32,
    /// True if a node did not respond in time.
    pub partial: bool,
    /// The nodes that were searched.
    pub asked: Vec<SearchedNode>,
    /// Best first. Drivers who became free later are at the end.
    pub considered: Vec<ConsideredDriver>,
    /// Nearest first, at most 32.
    pub dropped: Vec<DroppedDriver>,
    /// True if more than 32 drivers were left out.
    pub more_dropped: bool,
}

/// A node that was searched for candidates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SearchedNode {
    /// The node.
    #[serde(with = "text")]
    pub node: NodeId,
    /// The ring keys of its cells inside the radius.
    pub cells: Vec<String>,
    /// Forwards until the request reached the node. 0 for the searching node itself.
    pub hops: u8,
    /// The number of candidates that it returned. `null` if it did not respond in time.
    pub candidates: Option<u16>,
}

/// A driver to whom the booking could be offered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConsideredDriver {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// Position in the search, from 1. The best candidate has 1.
    pub rank: u16,
    /// Straight-line distance to the pickup, in metres.
    pub distance_m: u32,
    /// Estimated driving time to the pickup, in seconds.
    pub eta_sec: u32,
    /// The cost by which candidates are ordered, in milliseconds. The lowest is the best.
    pub cost_ms: i64,
    /// True if the driver became free after the search.
    pub woken: bool,
    /// The result of reserving the driver: `NOT_ASKED` (not needed), `ASKED` (no response yet),
    /// `GRANTED`, `LOST` (another booking had a better claim), `BUSY` or `SILENT` (no response).
    pub claim: ClaimResult,
    /// The booking that got the driver, or that the driver was busy with, if it is known.
    #[serde(default, with = "text::maybe")]
    pub other_booking_id: Option<BookingId>,
    /// The offer that the driver got.
    #[serde(default, with = "text::maybe")]
    pub offer_id: Option<OfferId>,
}

api_enum! {
    /// The result of reserving a driver for a booking.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum ClaimResult {
        /// The driver was not needed.
        NotAsked,
        /// There is no response yet.
        Asked,
        /// The driver was reserved.
        Granted,
        /// Another booking had a better claim.
        Lost,
        /// The driver was busy.
        Busy,
        /// There was no response.
        Silent,
    }
}

/// A driver in reach to whom the booking could not be offered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DroppedDriver {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The first reason that applied: `UNKNOWN` (state not loaded yet), `OFFLINE`, `BUSY`, `STALE`
    /// (last position too old), `VEHICLE`, `CAPABILITY`, `SEATS`, `TOO_FAR`, `OFFERED_BEFORE`,
    /// `SILENT` (the driver's node did not respond), `PICKUP_CAP` (too long to the pickup) or
    /// `QUEUE` (the order of a queue zone).
    #[schema(value_type = Filter)]
    pub filter: String,
    /// Straight-line distance to the pickup, in metres.
    pub distance_m: u32,
}
