//! The surge table of a city: riders, cars and surge by r7 cell and vehicle type.

use crate::record::{CityId, VehicleType};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of rows of a table. A full table takes some 80 KB.
pub const ROWS_MAX: usize = 4_096;

/// The surge table of a city in one minute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurgeTable {
    pub city: CityId,
    /// The minute in which the table applies, in minutes since 1970-01-01 UTC.
    pub minute: u64,
    /// The rows in order of vehicle type and area, each pair once, at most [`ROWS_MAX`].
    pub rows: Vec<SurgeRow>,
    /// The quotes of the last five minutes that showed no car, by r7 cell. Only every fifth table
    /// has them, and no price depends on them. Needs feature level 4.
    pub unserved: Option<BTreeMap<u64, u32>>,
}

/// Riders and cars of one vehicle type in an area, and the surge there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurgeRow {
    pub kind: VehicleType,
    /// The r7 cell.
    pub area: u64,
    /// Riders who booked here in the last five minutes, each once.
    pub requested: u32,
    /// Number of these riders who got a driver.
    pub found: u32,
    /// Free drivers, and drivers who went off duty here in the last five minutes.
    pub free: u32,
    /// The level that the next table continues from, in basis points.
    pub level_bp: u32,
    /// The surge that riders are shown, in basis points.
    pub surge_bp: u32,
}

impl SurgeTable {
    /// Returns the row of an area. `None` if the table has no such row.
    pub fn row(&self, kind: VehicleType, area: u64) -> Option<&SurgeRow> {
        let found = self.rows.binary_search_by_key(&(kind, area), |row| (row.kind, row.area));
        self.rows.get(found.ok()?)
    }
}
