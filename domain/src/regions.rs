//! The merge of two regions' copies of a person, a state-based CRDT.
//!
//! [`join`] is commutative, associative and idempotent, so regions agree once each has seen the
//! changes of the others, in any order and with any repeats.
//!
//! 1. The copy with the later erasure wins as a whole. So an erasure wins over every registration
//!    that did not know of it, whatever the clocks say.
//! 2. Otherwise each part is a last-writer-wins register. Equal stamps are decided by the parts'
//!    bytes.
//! 3. For logins, the generation counts before the stamp. So no concurrent change undoes a
//!    lock-out.

use crate::people::erasure::has_expired;
use crate::rides::driver;
use proto::record::events::event::EventKind;
use proto::record::logins::{Generation, Logins, Person};
use proto::record::notifications::Contacts;
use proto::record::people::party::Party;
use proto::record::regions::{Part, PersonCopy};
use proto::record::rides::rider::Avoided;
use proto::record::{Driver, Profile, Rider};
use proto::{Code, WallMs, codec};
use std::cmp::{Ordering, max_by_key};
use std::iter::zip;

fn details(
    external_id: Option<String>,
    name: String,
    profile: &Profile,
    avoided: Option<Vec<Avoided>>,
) -> Part {
    let Profile { phone, pin, locale, quiet_ride, account: _, daily_allowance_minor: _, licence } =
        profile.clone();
    Part::Details { external_id, name, phone, pin, locale, quiet_ride, licence, avoided }
}

/// Returns the parts that are in a rider's record.
pub fn rider_parts(rider: &Rider) -> [Part; 4] {
    [
        details(
            rider.external_id.clone(),
            rider.name.clone(),
            &rider.profile,
            rider.avoided.clone(),
        ),
        Part::Standing {
            account: rider.profile.account,
            daily_allowance_minor: rider.profile.daily_allowance_minor,
            tier: rider.tier,
        },
        Part::Card(rider.card.clone()),
        Part::Ban(rider.ban.clone()),
    ]
}

/// Returns the parts that are in a driver's record.
pub fn driver_parts(driver: &Driver) -> [Part; 4] {
    [
        details(driver.external_id.clone(), driver.name.clone(), &driver.profile, None),
        Part::Vehicle(driver.city, driver.vehicle.clone()),
        Part::Kyc(driver.kyc.clone()),
        Part::Ban(driver.ban.clone()),
    ]
}

/// Returns the parts that say how a rider or driver is reached.
pub fn contact_parts(contacts: Option<&Contacts>) -> [Part; 2] {
    let Contacts { contact, devices } = contacts.cloned().unwrap_or_default();
    [Part::Contact(contact), Part::Devices(devices)]
}

/// Returns the last part of each person, and the only one of a member of staff.
pub fn login_part(logins: Option<&Logins>) -> Part {
    let devices = logins.map(|logins| logins.devices.clone()).unwrap_or_default();
    let generation = logins.map(|logins| logins.generation).unwrap_or_default();
    Part::Logins { generation, devices }
}

/// Removes from a copy what the previous release cannot read.
pub fn for_previous_level(copy: &mut PersonCopy) {
    if let Some((_, Part::Details { avoided, .. })) = copy.parts.first_mut() {
        *avoided = None;
    }
}

/// Returns the generation of a part with logins, and 0 for all other parts.
const fn generation_of(part: &Part) -> Generation {
    if let Part::Logins { generation, .. } = part { *generation } else { Generation(0) }
}

/// Returns true if a copy has the parts of its kind of person, in their order.
pub fn is_complete(copy: &PersonCopy) -> bool {
    use Part::{Ban, Card, Contact, Details, Devices, Kyc, Logins, Standing, Vehicle};
    let parts: Vec<&Part> = copy.parts.iter().map(|(_, part)| part).collect();
    match (copy.person, &parts[..]) {
        (Person::Staff(_), [Logins { .. }]) => copy.erasure.is_none(),
        (Person::Party(_), []) => copy.erasure.is_some(),
        (
            Person::Party(party),
            [Details { .. }, a, b, Ban(_), Contact(_), Devices(_), Logins { .. }],
        ) => {
            matches!(
                (party, a, b),
                (Party::Rider(_), Standing { .. }, Card(_))
                    | (Party::Driver(_), Vehicle(..), Kyc(_))
            )
        }
        _ => false,
    }
}

/// Returns true if a copy has nothing but an expired tombstone. Regions delete those at different
/// moments, so one must count as absent. Otherwise it would erase a later registration.
pub fn is_forgotten(copy: &PersonCopy, now: WallMs) -> bool {
    copy.parts.is_empty() && copy.erasure.is_none_or(|erasure| has_expired(erasure, now))
}

/// Merges two whole copies of one person. If both regions have registered them, `ours` keeps its
/// home.
pub fn join(ours: PersonCopy, theirs: PersonCopy) -> PersonCopy {
    match ours.erasure.cmp(&theirs.erasure) {
        Ordering::Greater => ours,
        Ordering::Less => theirs,
        Ordering::Equal if theirs.parts.is_empty() => ours,
        Ordering::Equal if ours.parts.is_empty() => theirs,
        Ordering::Equal => {
            let rank =
                |(stamp, part): &(WallMs, Part)| (generation_of(part), *stamp, codec::encode(part));
            let later = |(ours, theirs)| max_by_key(ours, theirs, rank);
            PersonCopy { parts: zip(ours.parts, theirs.parts).map(later).collect(), ..ours }
        }
    }
}

/// Returns true if `theirs` has something that `ours` lacks.
pub fn has_updates(ours: Option<&PersonCopy>, theirs: &PersonCopy, now: WallMs) -> bool {
    let ours = ours.filter(|ours| !is_forgotten(ours, now));
    !is_forgotten(theirs, now)
        && ours.is_none_or(|ours| join(ours.clone(), theirs.clone()) != *ours)
}

/// Sets a part that is in a rider's record.
pub fn set_in_rider(rider: &mut Rider, part: Part) {
    match part {
        Part::Details { external_id, name, phone, pin, locale, quiet_ride, licence, avoided } => {
            (rider.external_id, rider.name, rider.avoided) = (external_id, name, avoided);
            rider.profile = Profile { phone, pin, locale, quiet_ride, licence, ..rider.profile };
        }
        Part::Standing { account, daily_allowance_minor, tier } => {
            (rider.profile.account, rider.tier) = (account, tier);
            rider.profile.daily_allowance_minor = daily_allowance_minor;
        }
        Part::Card(card) => rider.card = card,
        Part::Ban(ban) => rider.ban = ban,
        Part::Vehicle(..)
        | Part::Kyc(_)
        | Part::Contact(_)
        | Part::Devices(_)
        | Part::Logins { .. } => {}
    }
}

/// Sets a part that is in a driver's record. A driver who may no longer work goes off duty.
///
/// # Errors
/// `DRIVER_BUSY` for the vehicle of a driver who has an offer or a trip.
pub fn set_in_driver(
    driver: &mut Driver,
    part: Part,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    match part {
        Part::Details { external_id, name, phone, pin, locale, quiet_ride, licence, .. } => {
            (driver.external_id, driver.name) = (external_id, name);
            driver.profile = Profile { phone, pin, locale, quiet_ride, licence, ..driver.profile };
        }
        Part::Vehicle(..) if !driver.jobs.is_empty() => return Err(Code::DriverBusy),
        Part::Vehicle(city, vehicle) => {
            (driver.city, driver.vehicle) = (city, vehicle);
            driver::emit_availability(driver, events);
        }
        Part::Kyc(kyc) => driver::set_kyc(driver, kyc, now, events),
        Part::Ban(ban) => driver::ban(driver, ban, now, events),
        Part::Standing { .. }
        | Part::Card(_)
        | Part::Contact(_)
        | Part::Devices(_)
        | Part::Logins { .. } => {}
    }
    Ok(())
}

/// Sets a part that says how a rider or driver is reached.
pub fn set_in_contacts(contacts: &mut Contacts, part: Part) {
    if let Part::Contact(contact) = part {
        contacts.contact = contact;
    } else if let Part::Devices(devices) = part {
        contacts.devices = devices;
    }
}
