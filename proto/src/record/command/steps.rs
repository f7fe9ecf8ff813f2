//! Steps of trips and offers, as commands name them.

use crate::record::people::party::Pin;
use crate::record::pricing::fare::Quote;
use crate::record::rides::delivery::Proof;
use crate::record::rides::trip::Ending;
use crate::record::{Place, Reason};
use crate::units::{Point, WallMs};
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
    Cancel { reason: Option<Reason> },
    /// The driver reports after the end whether the rider has paid in cash.
    Cash {
        /// Whether the driver got the whole fare.
        paid: bool,
    },
    /// A pause at one of the stops on the way. Earlier stops that are ahead count as skipped.
    Reach {
        /// The number of the stop, from 1.
        stop: u8,
        /// The version of the stops that the driver saw, if their app names it.
        version: Option<u8>,
    },
    /// Replaces the remaining stops and the destination.
    Reroute(Box<NewRoute>),
    /// The driver gives up waiting for the rider.
    NoShow,
    /// Nobody takes the goods, so they go back to the sender.
    Undeliverable,
    /// Ends a delivery with its proof.
    HandOver(Ending, Proof),
    /// Cancels a next ride whose driver cannot come, so that another booking replaces it. Only the
    /// cluster takes this step.
    Replace,
    /// In place of `Cash`, the driver reports that the rider has paid at the firm's card terminal.
    Terminal {
        /// The number of the terminal's slip.
        slip: String,
        /// What the rider has added at the terminal, in minor units.
        tip_minor: u32,
    },
    /// The rider or staff give up on the driver before the start, so that another booking replaces
    /// this one.
    AnotherCar,
}

/// The new way of a trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRoute {
    /// The version of the stops that the rider saw.
    pub version: u8,
    /// The stops that are ahead from now on.
    pub stops: Vec<Place>,
    pub destination: Place,
    /// The estimate for the whole ride, with the tariff of a booking to the new destination.
    pub quote: Quote,
}

/// What the leader of a trip knows of its car, for steps that need it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarLocation {
    /// The last position. `None` if there is none, or if the step needs none.
    pub at: Option<Point>,
    /// When the car was last found elsewhere, or not at all, although its driver said that they
    /// waited.
    pub away_at: Option<WallMs>,
    /// Whether the trip that this one follows is over. Another partition has that trip.
    pub is_clear: bool,
    /// The phone's time of the last ping.
    pub seen_at: Option<WallMs>,
    /// What the driver's phone says about the step. Unlike the other fields, it can be a lie.
    pub report: Option<StepReport>,
    /// Whether the car has sent no position for a minute. Only steps that cancel the trip have it.
    pub is_silent: Option<bool>,
    /// When the car last stood at the pickup. Only a Start has it. Needs feature level 4.
    pub stay: Option<Stay>,
}

/// A time in which a car was at its pickup at each lookup. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stay {
    pub since: WallMs,
    pub until: WallMs,
}

/// When and where a driver took a step, according to their phone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepReport {
    /// The time from the press of the button to the request, in milliseconds.
    pub age_ms: u32,
    /// Where the car was at the press. Only a start has it.
    pub point: Option<Point>,
}

/// The settings of the policy that a trip keeps from its assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TripRules {
    /// Which code starts the trip.
    pub code: CodeRule,
    /// The highest mean speed of the ride, in km/h; 0 for no limit.
    pub top_speed_kmh: u32,
    /// How long the driver waits before they may give up, in milliseconds.
    pub no_show_ms: u32,
}

/// Why a booking ended an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferEndCause {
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
