//! Stored data, and the data that nodes send each other. A record is plain data, and only the cores
//! in `actors` change it. The committed fixtures under `proto/fixtures` fail when its bytes change.
//! [`crate::codec`] says how a record gains a field.

pub mod admin;
pub mod brought;
pub mod command;
pub mod daybook;
pub mod events;
pub mod key;
pub mod logins;
pub mod matching;
pub mod notifications;
pub mod payments;
pub mod people;
pub mod phone_backup;
pub mod positions;
pub mod pricing;
pub mod reason;
pub mod regions;
pub mod rides;
pub mod sos;
pub mod wallet;

pub use key::Key;
pub use matching::queue::Queue;
pub use payments::{Payment, Refunds};
pub use people::party::{Ban, Phone, Profile};
pub use people::vehicle::{Vehicle, VehicleType};
pub use reason::{BanReason, Reason};
pub use rides::attempt::{Attempt, AttemptError, AttemptStatus};
pub use rides::booking::{Booking, BookingState, Offer, OfferState};
pub use rides::driver::{Driver, DriverAvailability, DriverStatus, Duty, Job, JobState};
pub use rides::rider::Rider;
pub use rides::trip::{Trip, TripState};

use crate::slot::Slot;
use crate::units::Point;
use serde::{Deserialize, Serialize};

/// A city. Policy, prices and aggregates are per city.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CityId(pub u16);

impl CityId {
    /// Returns the slot of the city's surge tables.
    pub fn slot(self) -> Slot {
        Slot::of(&self.0.to_be_bytes())
    }
}

/// A point and its address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    pub point: Point,
    /// The address, as the client sent it; may be empty.
    pub address: String,
    /// True if the search for places has only guessed the position. The door may be far from it.
    pub is_approximate: bool,
}

/// The party that caused a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Initiator {
    /// The rider of the booking.
    Rider,
    /// The driver of the trip.
    Driver,
    System,
}
