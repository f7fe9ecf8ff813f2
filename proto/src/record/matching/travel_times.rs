//! What a city has learned from its trips: how much longer drives take than their plain estimates,
//! which come from the road file or the straight line. No value here names a person or a ride.

use crate::record::CityId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Names a table. Roads and straight lines have different errors, so a city has a table for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TravelTimesId {
    pub city: CityId,
    /// Whether the plain estimates come from a road file.
    pub by_road: bool,
}

/// The natural logarithm of a factor, in units of 1/10,000: 0 changes nothing, and 6,931 doubles.
/// Factors multiply by adding these, so replicas need no floats, and a mean is a geometric one.
pub type LogFactor = i32;

/// The learned factors of a city.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TravelTimes {
    /// The ratios of the last trips, oldest first.
    pub recent: VecDeque<LogFactor>,
    /// The median of `recent`. `None` while there are too few, and then no factor applies.
    pub city: Option<LogFactor>,
    /// The ratios by hour of the week.
    pub hours: BTreeMap<u8, Ratios>,
    /// What the hours leave unexplained, by r7 cell.
    pub cells: BTreeMap<u64, Ratios>,
}

/// The sum of some ratios.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ratios {
    pub count: u16,
    pub sum: LogFactor,
}

/// What one trip tells about the traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// The hour of its start in the city's time zone, from 0 (Monday, 00:00) to 167.
    pub hour: u8,
    /// The r7 cells of its pickup and its destination.
    pub cells: [u64; 2],
    /// Its driving time over the estimate that the factors multiply.
    pub ratio: LogFactor,
}
