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
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::DriverAvailability;
use proto::record::rides::itinerary::SharingMode;

pub mod board;
pub mod demand;
pub mod index;
pub mod quality;
pub mod recent;
pub mod validate;

/// Returns true if a driver with this availability can serve `requirements`, busy or not. The
/// driver works in the city of the booking, and their vehicle has one of the accepted types.
pub fn meets(availability: &DriverAvailability, requirements: &Requirements) -> bool {
    unmet_requirement(availability, requirements).is_none()
}

/// Returns what a driver with this availability lacks for `requirements`, if anything.
pub fn unmet_requirement(
    availability: &DriverAvailability,
    requirements: &Requirements,
) -> Option<Filter> {
    let room = match requirements.sharing {
        SharingMode::Private | SharingMode::Riders => availability.seats,
        SharingMode::Goods => availability.boxes,
    };
    if availability.city != requirements.city {
        Some(Filter::City)
    } else if availability.kind != requirements.kind
        && !requirements.also.contains(availability.kind)
    {
        Some(Filter::Vehicle)
    } else if !availability.capabilities.cover(requirements.capabilities) {
        Some(Filter::Capability)
    } else if room < requirements.seats {
        Some(Filter::Seats)
    } else {
        None
    }
}

/// Returns how many of a driver's capabilities a booking does not need. A vehicle of another type
/// than the requested one counts as one more. So it stays free for its own riders if it can.
pub fn spare_capabilities(availability: &DriverAvailability, requirements: &Requirements) -> u8 {
    let spare = (availability.capabilities.0 & !requirements.capabilities.0).count_ones();
    u8::try_from(spare + u32::from(availability.kind != requirements.kind)).unwrap_or(u8::MAX)
}
