//! The queue of a zone: drivers waiting for their turn, in order.

use crate::ids::{DriverId, ZoneId};
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// Maximum number of drivers in one queue: three times what the largest airports let wait. A driver
/// who arrives at a full queue gets no place. A full record takes some 20 KB.
pub const QUEUE_MAX: usize = 1_024;

/// A driver's place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuePlace {
    pub driver: DriverId,
    /// When the driver took the place, by the partition's clock: on arrival, or when moved to the
    /// tail.
    pub since: WallMs,
    /// The value of [`refused`](crate::record::Driver::refused) from which further refusals count.
    /// `None` until the driver's record was read.
    pub refused: Option<u32>,
}

/// The queue of a zone as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queue {
    pub zone: ZoneId,
    /// The places in order, each driver once, at most [`QUEUE_MAX`].
    pub places: Vec<QueuePlace>,
}

impl Queue {
    pub const fn empty(zone: ZoneId) -> Self {
        Self { zone, places: Vec::new() }
    }
    /// Returns a driver's place, counted from 0.
    pub fn position(&self, driver: DriverId) -> Option<usize> {
        self.places.iter().position(|place| place.driver == driver)
    }
}

/// A change of a driver's place in a queue. Repeating it changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueStep {
    /// The driver arrived. They get the last place, unless they have one.
    Arrive(DriverId),
    /// The driver left, is off duty, or has a trip.
    Leave(DriverId),
    /// The driver's total number of refused offers. After `limit` refusals at one place, the driver
    /// moves to the tail, and the count starts again.
    Refused {
        driver: DriverId,
        /// The total from the driver's record.
        refused: u32,
        /// How many refusals move the driver to the tail.
        limit: u16,
    },
}
