//! Changes of the details of riders and drivers.

use crate::rides::driver;
use proto::record::command::{DriverChanges, RiderChanges};
use proto::record::events::event::EventKind;
use proto::record::rides::rider::HistoryStart;
use proto::record::{Driver, Initiator, Phone, Rider, Vehicle};
use proto::{Code, WallMs};

/// Returns a number without its separators. A trunk prefix that is written as "(0)" is not dialled.
fn dialled(phone: &Phone) -> String {
    phone.0.replace("(0)", "").replace([' ', '-', '.', '(', ')'], "")
}

/// Returns true if two phone numbers differ at most in their separators, or if both are missing.
pub fn is_same_phone(one: Option<&Phone>, other: Option<&Phone>) -> bool {
    one.map(dialled) == other.map(dialled)
}

/// Returns true if `international` is `national` with its calling code, as `+44 20…` is for `020…`.
///
/// SMS to the national number went to the country `home`, so another code corrects a wrong
/// recipient. Without a `home`, no SMS could be sent to that number, and any code fits.
fn is_with_calling_code(international: &Phone, national: &Phone, home: Option<u16>) -> bool {
    let international = dialled(international);
    let national = dialled(national);
    let Some(digits) = international.strip_prefix('+').or_else(|| international.strip_prefix("00"))
    else {
        return false;
    };
    let is_code = |code: &str| match home {
        Some(home) => code == home.to_string(),
        None => (1..=3).contains(&code.len()),
    };
    let forms = [national.as_str(), national.trim_start_matches('0')];
    let is_at_home = home.is_none_or(|home| digits.starts_with(&home.to_string()));
    digits == national && is_at_home
        || forms.iter().any(|form| digits.strip_suffix(form).is_some_and(is_code))
}

/// Returns true if `new` deletes a phone number, or replaces it with one that reaches another
/// phone. `home` is the calling code that the SMS service gives to numbers without one.
pub fn replaces_phone(old: Option<&Phone>, new: Option<&Phone>, home: Option<u16>) -> bool {
    let Some(old) = old else { return false };
    new.is_none_or(|new| {
        dialled(new) != dialled(old)
            && !is_with_calling_code(new, old, home)
            && !(home.is_some() && is_with_calling_code(old, new, home))
    })
}

/// Changes the named details of a rider.
pub fn change_rider(rider: &mut Rider, changes: RiderChanges, now: WallMs) {
    let RiderChanges {
        name,
        phone,
        pin,
        locale,
        quiet_ride,
        tier,
        account,
        daily_allowance_minor,
        calling_code: _,
        hides_history,
    } = changes;
    if hides_history == Some(true) {
        let mut open = Vec::from_iter(rider.bookings());
        open.sort_unstable_by(|a, b| b.cmp(a));
        // The request for a rating would name the last trip.
        rider.last_trip.iter_mut().for_each(|last| last.rated_by_rider = true);
        rider.history_start = Some(Box::new(HistoryStart { at: now, open }));
    }
    let profile = &mut rider.profile;
    profile.phone = phone.unwrap_or(profile.phone.take());
    profile.pin = pin.unwrap_or(profile.pin);
    profile.locale = locale.unwrap_or(profile.locale.take());
    profile.quiet_ride = quiet_ride.unwrap_or(profile.quiet_ride);
    profile.account = account.unwrap_or(profile.account);
    profile.daily_allowance_minor = daily_allowance_minor.unwrap_or(profile.daily_allowance_minor);
    rider.name = name.unwrap_or_else(|| std::mem::take(&mut rider.name));
    rider.tier = tier.unwrap_or(rider.tier);
}

/// How many former licence numbers a driver keeps. A licence is renewed every few years.
const FORMER_LICENCES_MAX: usize = 16;

/// Remembers a licence number that a driver has had until now, unless they still have it.
pub fn keep_former_licence(driver: &mut Driver, before: Option<String>, now: WallMs) {
    if let Some(number) = before.filter(|it| driver.profile.licence.as_ref() != Some(it)) {
        let former = driver.former_licences.get_or_insert_default();
        former.drain(..former.len().saturating_sub(FORMER_LICENCES_MAX - 1));
        former.push((now, number));
    }
}

/// Changes the named details of a driver.
///
/// An offer and a trip show the vehicle to the rider, so vehicle and city stay as they are until
/// both have ended. A driver who changes their name, or the vehicle's type, seats, capabilities or
/// plate, has to be verified again, because the verification covers them.
pub fn change_driver(
    driver: &mut Driver,
    changes: DriverChanges,
    by: Initiator,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let DriverChanges { name, phone, locale, vehicle, city, calling_code: _, licence } = changes;
    // Dispatchers choose a car by its call sign, so a driver must not take a colleague's. The
    // licence of their car is the office's to record, and ends with another plate.
    let vehicle = vehicle.map(|new| match by {
        Initiator::Driver => Vehicle {
            call_sign: driver.vehicle.call_sign.clone(),
            licence: driver.vehicle.licence.clone().filter(|_| new.plate == driver.vehicle.plate),
            ..new
        },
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
    profile.licence = licence.unwrap_or(profile.licence.take());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_the_calling_code_keeps_a_number_unless_its_sms_went_to_another_country() {
        for (old, new, home, is_replaced) in [
            ("(410) 555-0123", "+1 410 555 0123", Some(1), false),
            ("1 410 555 0123", "+1 410 555 0123", Some(1), false),
            ("+1 410 555 0123", "410.555.0123", Some(1), false),
            ("07700 900123", "0044 7700 900123", Some(44), false),
            ("07700 900123", "+44 (0)7700 900123", None, false),
            ("912 345 678", "+34 912 345 678", Some(351), true),
            ("+351 912 345 678", "+34 912 345 678", None, true),
            ("555 0123", "+1 410 555 0123", None, true),
            ("410 555 0123", "+1 410 555 0124", Some(1), true),
        ] {
            let [from, to] = [old, new].map(|text| Phone(text.to_owned()));
            assert_eq!(replaces_phone(Some(&from), Some(&to), home), is_replaced, "{old}, {new}");
        }
    }
}
