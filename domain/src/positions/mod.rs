//! The cells of one ring key: positions of cars, and bookings that wait there. A ring key is the r6
//! or r7 parent of some r8 cells.
//!
//! All of it is soft state. A new owner has it again after one ping period. Only the driver's own
//! record decides which booking gets the driver, so outdated cells cause no wrong assignment.
//!
//! * [`index`]: the supply. Drivers by r8 cell, each with their status and the version of the
//!   record that it comes from. So a search returns only drivers that can be offered a booking.
//! * [`board`]: the demand. Bookings that wait, and the ones to wake when a car becomes free.
//! * [`demand`]: recent bookings by area. [`recent`]: riders and drivers of the last five minutes.

use proto::record::matching::explain::Filter;
use proto::record::rides::booking::Need;
use proto::record::rides::driver::DriverAvailability;
use proto::record::rides::itinerary::Company;

pub mod board;
pub mod demand;
pub mod index;
pub mod quality;
pub mod recent;
pub mod validate;

/// Returns true if a driver with this availability can serve `need`, busy or not. The driver works
/// in the city of the booking, and their vehicle has one of the accepted types.
pub fn meets(availability: &DriverAvailability, need: &Need) -> bool {
    unmet_requirement(availability, need).is_none()
}

/// Returns what a driver with this availability lacks for `need`, if anything.
pub fn unmet_requirement(availability: &DriverAvailability, need: &Need) -> Option<Filter> {
    let room = match need.company {
        Company::Alone | Company::Riders => availability.seats,
        Company::Goods => availability.boxes,
    };
    if availability.city != need.city {
        Some(Filter::City)
    } else if availability.kind != need.kind && !need.also.contains(availability.kind) {
        Some(Filter::Vehicle)
    } else if !availability.capabilities.cover(need.capabilities) {
        Some(Filter::Capability)
    } else if room < need.seats {
        Some(Filter::Seats)
    } else {
        None
    }
}

/// Returns how many of a driver's capabilities a booking does not need. A vehicle of another type
/// than the requested one counts as one more. So it stays free for its own riders if it can.
pub fn spare_capabilities(availability: &DriverAvailability, need: &Need) -> u8 {
    let spare = (availability.capabilities.0 & !need.capabilities.0).count_ones();
    u8::try_from(spare + u32::from(availability.kind != need.kind)).unwrap_or(u8::MAX)
}
