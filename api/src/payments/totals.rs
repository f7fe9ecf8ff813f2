//! Totals by day, of riders and drivers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The totals of the last days.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DayTotals {
    /// The days, oldest first. The last one is today.
    pub days: Vec<DayTotal>,
}

/// The totals of one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DayTotal {
    /// The date, such as `2026-12-20`.
    pub date: String,
    /// One total for each currency. Empty without rides.
    pub totals: Vec<CurrencyTotal>,
}

/// The rides of a day in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CurrencyTotal {
    /// The currency (ISO 4217).
    pub currency: String,
    /// Number of rides that ended on that day. Cancellations with a fee count too.
    pub rides: u32,
    /// What the rider owed for them, or the driver earned with them, in minor units. It includes
    /// the tips and raises that were collected afterwards, and a bill that the office has reduced
    /// counts with its reduced amount.
    pub total_minor: u64,
    /// What the rider has got back of that amount. It is 0 for drivers.
    #[serde(default)]
    pub refunded_minor: u64,
}
