//! The split cells, as stored in group 0. The ledger treats a cell as a number.

use crate::replicated::cluster::rejected::ChangeRejected;
use membership::split::SPLITS_MAX;
use serde::{Deserialize, Serialize};

/// A cell whose children are owned separately, and the load that caused it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitCell {
    /// The H3 cell.
    pub cell: u64,
    /// Load when it was split, in weight per second; 0 if it was configured.
    pub load: u64,
    /// The most that one ring key should carry at that time, in weight per second; 0 if it was
    /// configured.
    pub limit: u64,
}

/// The split cells that group 0 stores.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Splits {
    /// Counts the changes. At 0 the configured cells apply.
    pub version: u64,
    pub cells: Vec<SplitCell>,
}

impl Splits {
    /// Replaces the cells if `expected` is the current version.
    pub(in crate::replicated) fn set(
        &mut self,
        expected: u64,
        cells: Vec<SplitCell>,
    ) -> Result<(), ChangeRejected> {
        if self.version != expected {
            return Err(ChangeRejected::Stale { version: self.version });
        }
        if cells.len() > SPLITS_MAX {
            return Err(ChangeRejected::TooManySplits);
        }
        *self = Self { version: expected + 1, cells };
        Ok(())
    }
}
