//! Sponsors, who pay a share of a ride.

use crate::text;
use proto::ids::RiderId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Who pays a share of a ride, and how much. The fare and the driver's pay stay as they are. Tips
/// and cancellation fees are the rider's alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Sponsor {
    /// The rider with an `account` that gets the invoice. Without it, the firm pays the share.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub account_id: Option<RiderId>,
    /// The share of the price and the extras, in percent; 100 by default.
    #[serde(default = "whole")]
    #[schema(minimum = 1, maximum = 100)]
    pub share_pct: u8,
    /// The most that the sponsor pays, in minor units. Riders can change their destination, so set
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_minor: Option<u64>,
}

const fn whole() -> u8 {
    100
}
