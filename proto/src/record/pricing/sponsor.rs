//! A sponsor pays a share of a ride: a company for its employee, or the firm itself as a promotion.

use crate::ids::RiderId;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// Who pays how much of a ride. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sponsor {
    /// The account that gets the invoice. `None` if the firm pays.
    pub account: Option<RiderId>,
    /// The share of the price and the extras, from 1 to 100.
    pub share_pct: u8,
    pub max_minor: Option<u64>,
}

/// The right to book one sponsored ride. Of all vouchers with the same key, a rider can use only
/// one. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voucher {
    pub key: u64,
    /// When it expires.
    pub until: WallMs,
}
