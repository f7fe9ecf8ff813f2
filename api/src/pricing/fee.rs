//! The fee of a cancellation.

use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a cancellation costs the rider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CancellationFee {
    /// The fee, tax included, in minor units of the currency.
    pub fee_minor: u64,
    /// The currency.
    pub currency: String,
    /// The reason.
    pub reason: CancellationFeeReason,
}

api_enum! {
    /// Why a cancellation has a fee, or none.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum CancellationFeeReason {
        /// The rider cancels after the free time.
        Late,
        /// The rider cancels within the free time.
        InTime,
        /// Only riders pay a fee.
        NotByRider,
        /// The driver is over five minutes late for the pickup, or can't start the trip.
        DriverLate,
    }
}
