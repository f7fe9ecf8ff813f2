//! Stored data, and the data that nodes send each other. A record is plain data, and only the cores
//! in `actors` change it. The committed fixtures under `proto/fixtures` fail when its bytes change.
//! [`crate::codec`] says how a record gains a field.

pub mod ask;
pub mod attempt;
pub mod backup;
pub mod booking;
pub mod cell;
pub mod command;
pub mod contact;
pub mod driver;
pub mod event;
pub mod explain;
pub mod fare;
pub mod incident;
pub mod key;
pub mod list;
pub mod map;
pub mod market;
pub mod party;
pub mod payment;
pub mod people;
pub mod pings;
pub mod queue;
pub mod rider;
pub mod safety;
pub mod sink;
pub mod trail;
pub mod trip;
pub mod vehicle;

pub use attempt::{Attempt, AttemptError, AttemptStatus};
pub use booking::{Booking, BookingState, Offer, OfferState};
pub use driver::{Commitment, Driver, DriverAvailability, DriverStatus, Duty};
pub use key::Key;
pub use party::{Ban, Phone, Profile};
pub use payment::{Payment, Refunds};
pub use queue::Queue;
pub use rider::Rider;
pub use trip::{Trip, TripState};
pub use vehicle::{Vehicle, VehicleType};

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
    /// The position.
    pub point: Point,
    /// The address, as the client sent it; may be empty.
    pub address: String,
}

/// The party that caused a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// The rider of the booking.
    Rider,
    /// The driver of the trip.
    Driver,
    /// The system itself.
    System,
}
