//! New values for the details of riders, drivers and bookings.

use crate::record::CityId;
use crate::record::people::party::{Phone, Pin};
use crate::record::people::vehicle::Vehicle;
use crate::record::rides::booking::Passenger;
use serde::{Deserialize, Serialize};

/// New values for the details of a rider. `None` keeps a value, and `Some(None)` removes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RiderChanges {
    pub name: Option<String>,
    pub phone: Option<Option<Phone>>,
    /// The code of four digits.
    pub pin: Option<Option<Pin>>,
    pub locale: Option<Option<String>>,
    /// Whether the rider wants a ride without conversation.
    pub quiet_ride: Option<bool>,
    /// The tier, 0 to 9.
    pub tier: Option<u8>,
    /// Whether the rider has an account.
    pub account: Option<bool>,
    pub daily_allowance_minor: Option<Option<u32>>,
    /// The calling code that the SMS service gives to numbers without one, such as 351. Adding this
    /// code to a number does not make it another number.
    pub calling_code: Option<u16>,
    /// `Some(true)` hides the rides that have ended from the rider. Needs feature level 4.
    pub hides_history: Option<bool>,
}

/// New values for the details of a driver. `None` keeps a value, and `Some(None)` removes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverChanges {
    pub name: Option<String>,
    pub phone: Option<Option<Phone>>,
    pub locale: Option<Option<String>>,
    pub vehicle: Option<Vehicle>,
    pub city: Option<CityId>,
    /// As in [`RiderChanges`].
    pub calling_code: Option<u16>,
    pub licence: Option<Option<String>>,
}

/// New values for a booking. `None` keeps a value, and `Some(None)` removes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookingChanges {
    pub passenger: Option<Option<Passenger>>,
    pub note: Option<Option<String>>,
    pub reference: Option<Option<String>>,
    pub agreed_minor: Option<Option<u32>>,
    pub tip_minor: Option<Option<u32>>,
    /// The subject of the member of staff who makes the change, in their own name or for the rider.
    pub staff: Option<String>,
}
