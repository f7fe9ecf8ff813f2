//! Street hails, and the *street rider*.
//!
//! Every booking needs a rider, but a passenger who hails a car, or calls without a number, has no
//! record. So each city has one built-in rider for all of them, which its first such booking
//! creates. They are strangers to each other, so that rider has no debts, strikes, ratings,
//! contacts or login.
//!
//! A hail is a booking of that rider which a driver makes for their own car. It reaches them as an
//! ordinary offer, so their record still decides between it and any other job.

use proto::record::command::Command;
use proto::record::logins::Person;
use proto::record::payments::Method;
use proto::record::people::party::Party;
use proto::record::{Booking, Key};
use proto::{Code, DriverId};

/// The name of every street rider, for the office.
pub const NAME: &str = "Street customer";
/// Maximum number of open bookings of a street rider. Each adds 17 bytes to their record.
const BOOKINGS_MAX: usize = 2_048;
/// How long a hail waits for its driver's accept, in milliseconds. That covers the election of a
/// leader.
pub const HAIL_TTL_MS: u32 = 15_000;

/// Checks a new booking of a street rider who has `open` others. Only the car can collect its fare.
pub fn admit(booking: &Booking, open: usize) -> Result<(), Code> {
    if !booking.is_hail() && !booking.is_by_dispatcher() {
        return Err(Code::Forbidden);
    }
    if !matches!(booking.method, Method::Cash | Method::External) {
        return Err(Code::BadRequest);
    }
    if open < BOOKINGS_MAX { Ok(()) } else { Err(Code::TooManyBookings) }
}

/// Refuses a hail whose driver already has one among the street rider's `open` bookings.
pub fn check_hail<'a>(new: &Booking, open: impl Iterator<Item = &'a Booking>) -> Result<(), Code> {
    let mut hailed = open.filter_map(hailed_driver);
    let is_busy = hailed_driver(new).is_some_and(|driver| hailed.any(|other| other == driver));
    if is_busy { Err(Code::DriverBusy) } else { Ok(()) }
}

/// Returns the driver who made a booking, if it is a hail.
pub fn hailed_driver(booking: &Booking) -> Option<DriverId> {
    booking.promised_driver().filter(|_| booking.is_hail())
}

/// Refuses a command that treats a street rider as a person. With their phone number or login, for
/// example, one could follow the rides of all these passengers.
pub fn check_command(command: &Command) -> Result<(), Code> {
    let is_personal = matches!(
        command,
        Command::RegisterRider { .. }
            | Command::ChangeRider { .. }
            | Command::BanRider { .. }
            | Command::SetCard { .. }
            | Command::SetAvoided { .. }
            | Command::OpenBalance { .. }
            | Command::FundWallet { .. }
            | Command::ChangeContacts { .. }
            | Command::AddNote { .. }
            | Command::ChangeLogins { .. }
            | Command::Erase { .. }
    );
    let is_refused = is_personal
        && matches!(
            command.subject(),
            Key::Rider(id) | Key::Logins(Person::Party(Party::Rider(id))) if id.is_street()
        );
    if is_refused { Err(Code::Forbidden) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use proto::{RiderId, Scope, Tenant};

    #[test]
    fn each_tenant_has_a_street_rider_in_each_city() {
        for scope in (0..Tenant::COUNT).filter_map(Tenant::new).map(Scope::Tenant) {
            for city in [0, 1, 2, u16::MAX] {
                let id = RiderId::street(scope, city);
                assert!(id.is_street() && scope.owns(id.slot()), "{id}");
                assert_ne!(id, RiderId::street(scope, city ^ 1));
            }
        }
        assert!(!samples::ada().is_street());
    }
}
