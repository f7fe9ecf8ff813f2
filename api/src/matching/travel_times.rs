//! What a city has learned about its traffic.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The learned factors of a city. An estimate is multiplied by the factor of its hour, and by the
/// mean factor of the cells at its two ends. The product stays between 0.25 and 6.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TravelTimes {
    /// The number of the city.
    pub city_id: u16,
    /// False while an operator has turned `learned-eta` off. The city still learns.
    pub in_use: bool,
    /// Whether the factors correct the times of a road file, or else those of straight lines.
    pub by_road: bool,
    /// The median of driving time over estimate, of the last 200 trips. It is the factor of the
    /// hours that are not listed. Missing before 20 trips, and then no factor applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub factor: Option<f64>,
    /// The number of trips behind `factor`, at most 200.
    pub trips: u32,
    /// The hours of the week that have had trips, in their order.
    pub hours: Vec<HourFactor>,
    /// The cells in which trips began or ended. Others have the factor 1.
    pub cells: Vec<CellFactor>,
}

/// The factor of an hour of the week, in the city's time zone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HourFactor {
    /// The day, from 1 for Monday to 7 for Sunday.
    pub day: u8,
    /// The hour of that day, from 0 to 23.
    pub hour: u8,
    /// The factor. It includes that of the city.
    pub factor: f64,
    /// The number of trips behind it. It is halved at 200, so that old trips fade.
    pub trips: u32,
}

/// The factor of an area.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CellFactor {
    /// The H3 cell of resolution 7, in hexadecimal.
    pub h3_r7: String,
    /// How much slower it is than the rest of the city, from 0.5 to 2.
    pub factor: f64,
    /// The number of trips behind it. It is halved at 200, so that old trips fade.
    pub trips: u32,
}
