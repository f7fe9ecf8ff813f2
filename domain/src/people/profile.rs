//! Changes of the details of riders and drivers.

use crate::rides::driver;
use proto::record::command::{DriverChanges, RiderChanges};
use proto::record::events::event::EventKind;
use proto::record::{Driver, Initiator, Phone, Profile, Rider, Vehicle};
use proto::{Code, WallMs};

/// Returns true if two phone numbers differ at most in their separators, or if both are missing.
pub fn is_same_phone(one: Option<&Phone>, other: Option<&Phone>) -> bool {
    // A trunk prefix that is written as "(0)" is not dialled.
    let dialled = |phone: &Phone| phone.0.replace("(0)", "").replace([' ', '-', '.', '(', ')'], "");
    one.map(dialled) == other.map(dialled)
}

/// Returns true if the profile has a phone number, and a change replaces or deletes it.
pub fn replaces_phone(new: Option<&Option<Phone>>, profile: &Profile) -> bool {
    let old = profile.phone.as_ref();
    old.is_some() && new.is_some_and(|new| !is_same_phone(new.as_ref(), old))
}

/// Changes the named details of a rider.
pub fn change_rider(rider: &mut Rider, changes: RiderChanges) {
    let RiderChanges { name, phone, pin, locale, quiet_ride, tier, account, daily_allowance_minor } =
        changes;
    let Rider { profile, .. } = rider;
    profile.phone = phone.unwrap_or(profile.phone.take());
    profile.pin = pin.unwrap_or(profile.pin);
    profile.locale = locale.unwrap_or(profile.locale.take());
    profile.quiet_ride = quiet_ride.unwrap_or(profile.quiet_ride);
    profile.account = account.unwrap_or(profile.account);
    profile.daily_allowance_minor = daily_allowance_minor.unwrap_or(profile.daily_allowance_minor);
    rider.name = name.unwrap_or_else(|| std::mem::take(&mut rider.name));
    rider.tier = tier.unwrap_or(rider.tier);
}

/// Changes the named details of a driver.
///
/// An offer and a trip show the vehicle to the rider, so vehicle and city stay as they are until
/// both have ended. A driver who changes their name, or the vehicle's type, seats, capabilities or plate, has
/// to be verified again, because the verification covers them.
pub fn change_driver(
    driver: &mut Driver,
    changes: DriverChanges,
    by: Initiator,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let DriverChanges { name, phone, locale, vehicle, city } = changes;
    // Dispatchers choose a car by its call sign, so a driver must not take a colleague's.
    let vehicle = vehicle.map(|new| match by {
        Initiator::Driver => Vehicle { call_sign: driver.vehicle.call_sign.clone(), ..new },
        Initiator::Rider | Initiator::System => new,
    });
    let vehicle = vehicle.filter(|vehicle| *vehicle != driver.vehicle);
    let city = city.filter(|city| *city != driver.city);
    if (vehicle.is_some() || city.is_some()) && !driver.jobs.is_empty() {
        return Err(Code::DriverBusy);
    }
    let Driver { profile, .. } = driver;
    profile.phone = phone.unwrap_or(profile.phone.take());
    profile.locale = locale.unwrap_or(profile.locale.take());
    let mut is_as_verified = name.as_ref().is_none_or(|name| *name == driver.name);
    driver.name = name.unwrap_or_else(|| std::mem::take(&mut driver.name));
    let matters = vehicle.is_some() || city.is_some();
    driver.city = city.unwrap_or(driver.city);
    if let Some(new) = vehicle {
        let old = std::mem::replace(&mut driver.vehicle, new);
        let new = &driver.vehicle;
        is_as_verified &= old.kind == new.kind
            && old.seats == new.seats
            && old.capabilities == new.capabilities
            && old.plate == new.plate;
    }
    if by == Initiator::Driver && !is_as_verified {
        driver::set_kyc(driver, None, now, events);
    }
    if matters {
        driver::emit_availability(driver, events);
    }
    Ok(())
}
