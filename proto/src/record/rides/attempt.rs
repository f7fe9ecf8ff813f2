//! Dispatch attempts of a booking, one row for each search radius. The rows are part of commands
//! that change the booking anyway, so they need no log entry of their own. Results since the last
//! such command are lost if the process stops.

use crate::ids::NodeId;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// Maximum number of rows of one booking: three radii, and a few changes of the leader.
pub const ATTEMPTS_MAX: usize = 8;

/// The status of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttemptStatus {
    /// The search for drivers is running; no offer was made.
    Searching,
    /// At least one driver received an offer.
    OffersSent,
    /// The attempt ended without a driver.
    Expired { why: AttemptError },
    /// The booking was cancelled during the attempt.
    Cancelled,
    /// The attempt found the driver.
    Assigned,
}

/// Why an attempt found no driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttemptError {
    /// No driver got an offer, because none was free and near enough.
    NobodyFound,
    /// Drivers got offers, but none accepted.
    NobodyAccepted,
    /// Another node became leader of the booking's partition and started a row of its own.
    LeaderChanged,
}

/// One attempt, by one leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The radius step, from 1. A repeated number is the same step under another leader.
    pub number: u16,
    /// The search radius, in metres.
    pub radius_m: u32,
    /// The largest number of candidates that one search of this attempt returned.
    pub candidates_found: u16,
    /// When the attempt began, by the clock of the leader.
    pub started_at: WallMs,
    /// When the attempt ended. `None` while it is running.
    pub ended_at: Option<WallMs>,
    /// The leader of the booking's partition. It stores the full explanation for a day.
    pub node: NodeId,
    /// The term in which the node led the booking's partition.
    pub term: u64,
    pub status: AttemptStatus,
}

impl Attempt {
    /// Returns why the attempt found no driver. `None` if it found one, was cancelled, or is still
    /// running.
    pub const fn error(&self) -> Option<AttemptError> {
        if let AttemptStatus::Expired { why } = self.status { Some(why) } else { None }
    }

    /// Returns true if both rows describe the same attempt.
    pub fn is(&self, other: &Self) -> bool {
        (self.number, self.node, self.term) == (other.number, other.node, other.term)
    }
}
