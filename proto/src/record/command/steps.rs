//! Steps of trips and offers, as commands name them.

use crate::record::people::party::Pin;
use crate::record::rides::trip::Ending;
use serde::{Deserialize, Serialize};

/// One step of a trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TripStep {
    /// The driver is at the pickup.
    Arrive,
    /// The rider is on board.
    Start {
        /// The code that the rider gave the driver.
        pin: Option<Pin>,
    },
    /// A stop on the way.
    Pause,
    /// The trip continues after a stop.
    Resume,
    /// The trip is over.
    End(Ending),
    /// The trip is cancelled.
    Cancel {
        /// The reason, in the client's words.
        reason: String,
    },
    /// The driver reports after the end whether the rider has paid in cash.
    Cash {
        /// Whether the driver got the whole fare.
        paid: bool,
    },
}

/// Why a booking ended an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferFate {
    /// The driver declined.
    Declined,
    /// The offer's time ran out.
    Expired,
    /// The driver was busy and never saw the offer.
    NotHeld,
}

/// Which code starts a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CodeRule {
    /// No code is needed.
    None,
    Trip(Pin),
    /// The rider's own code, or this one if the rider has none.
    RiderOr(Pin),
}
