//! The drivers whom a rider never gets, by the wish of either.
//!
//! The list is in the rider's record, so it is in the partition of their bookings. Each offer and
//! assignment is checked against it when it is applied, whenever the ride was booked. The other
//! party is not told, so each side has entries and a limit of its own.

use proto::record::Rider;
use proto::record::rides::rider::Avoided;
use proto::{Code, DriverId};

/// Maximum number of entries by a rider's own wish, and of those by the wishes of drivers.
pub const AVOIDED_MAX: usize = 20;

/// Returns the drivers whom a rider never gets.
pub fn drivers(rider: &Rider) -> impl Iterator<Item = DriverId> {
    rider.avoided.iter().flatten().map(|entry| entry.driver)
}

/// Returns the drivers whom a rider avoids by their own wish.
pub fn by_rider(rider: &Rider) -> impl Iterator<Item = DriverId> {
    rider.avoided.iter().flatten().filter(|it| !it.is_drivers_wish).map(|it| it.driver)
}

/// Adds or removes an entry. A repeat changes nothing.
///
/// # Errors
/// `BAD_REQUEST` if the side of the entry has [`AVOIDED_MAX`] others.
pub(crate) fn set(rider: &mut Rider, entry: Avoided, is_avoided: bool) -> Result<(), Code> {
    let mut all = rider.avoided.clone().unwrap_or_default();
    if !is_avoided {
        all.retain(|it| *it != entry);
    } else if !all.contains(&entry) {
        let same_side = all.iter().filter(|it| it.is_drivers_wish == entry.is_drivers_wish);
        if same_side.count() >= AVOIDED_MAX {
            return Err(Code::BadRequest);
        }
        all.push(entry);
    }
    rider.avoided = (!all.is_empty()).then_some(all);
    Ok(())
}
