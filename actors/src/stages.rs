//! The stages of a dispatch: how long each part takes, for histograms and traces. The actors report
//! them, and `node` implements the trait. No core knows of it.

use proto::code::Refusal;
use proto::{BookingId, DriverId, NodeId};

/// A part of a dispatch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DispatchPart {
    /// The whole search, from the creation of the booking until it has a driver or ends. It
    /// contains all other parts.
    Dispatch,
    /// From the request until the booking is committed.
    Create,
    /// From the question to the cells until the candidates have their driving times.
    Search {
        /// The booking's age at the beginning. It distinguishes the searches of a booking.
        age_ms: u32,
    },
    /// The response of one owner of cells, as a part of the search with this age.
    Owner {
        /// As in [`Self::Search`].
        age_ms: u32,
        /// The owner.
        node: NodeId,
    },
    /// The work of that owner, without the way to it.
    Cells {
        /// As in [`Self::Search`].
        age_ms: u32,
        /// The owner.
        node: NodeId,
    },
    /// The estimates of driving times, as a part of the search with this age.
    Estimate {
        /// As in [`Self::Search`].
        age_ms: u32,
    },
    /// From the request to the driver's leader until its response to the claim.
    Claim(DriverId),
    /// From the proposal of the offer until it is committed.
    Record(DriverId),
    /// From the request to the driver's leader until the driver's record has the offer.
    Hold(DriverId),
    /// From sending the offer until it was written to the driver's socket.
    Push(DriverId),
}

/// A part of a dispatch that has ended. Times are microseconds since 1970, by this node's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stage {
    pub booking: BookingId,
    pub part: DispatchPart,
    pub began_us: u64,
    pub ended_us: u64,
    /// `OK`, another result in capitals, or the code of a refusal.
    pub outcome: &'static str,
}

/// Receives the stages of dispatches. No method waits.
pub trait Stages: Send + Sync + 'static {
    /// Receives a stage that has ended.
    fn ended(&self, stage: Stage);
    /// Receives how long the cluster took from when it had the booking and a free driver, until the
    /// first offer was written to the driver's socket.
    fn decided(&self, took_ms: u64);
    /// Receives how long a booking waited for its driver.
    fn assigned(&self, took_ms: u64);
}

/// Returns `OK` or the code of the refusal.
pub(crate) fn outcome<T>(result: &Result<T, Refusal>) -> &'static str {
    match result {
        Ok(_) => "OK",
        Err(refusal) => refusal.code.as_str(),
    }
}
