//! A booking can be preassigned to a driver, which the API calls a *promise*. Only that driver gets
//! the offer, until they decline it or the booking is late. Then the usual search begins. The
//! promise is stored only with the booking, so it does not reserve the driver.

use crate::policy::Policy;
use crate::positions::unmet_requirement;
use proto::DriverId;
use proto::record::matching::explain::Filter;
use proto::record::rides::booking::Requirements;
use proto::record::{Booking, Driver, OfferState};

/// The driver whom a search asks before it looks for others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Preassignment {
    pub driver: DriverId,
    /// The booking's age at which others are asked too. With `None` they never are, and a refusal
    /// ends the booking.
    pub until_ms: Option<u32>,
}

/// Returns the promise with which a booking's search begins.
pub fn of(usual: &Policy, booking: &Booking) -> Option<Preassignment> {
    let driver = booking.promised_driver()?;
    // A search that begins at or after the time of the pickup still gives the driver the usual
    // time.
    let lead_ms = booking.pickup_at().map(|at| at.since(booking.opened_at)).filter(|ms| *ms > 0);
    let lead_ms = lead_ms.and_then(|ms| u32::try_from(ms).ok()).unwrap_or(u32::MAX);
    Some(Preassignment {
        driver,
        until_ms: (!booking.is_hail()).then_some(lead_ms.min(usual.booking_ttl_ms)),
    })
}

/// Returns true if the promised driver has declined the booking, has cancelled its trip, or has
/// lost their verification.
pub fn is_refused(booking: &Booking) -> bool {
    booking.promised_driver().is_some_and(|driver| {
        let mut own = booking.offers.iter().filter(|(offer, _)| offer.driver == driver);
        booking.passed_over.contains(&driver) || own.any(|(_, it)| *it == OfferState::Declined)
    })
}

/// Returns the driver to whom a booking is promised, unless the promise has ended.
pub fn holder(booking: &Booking) -> Option<DriverId> {
    booking.promised_driver().filter(|_| !is_refused(booking))
}

/// Returns why a driver could not serve a booking even with an empty car.
pub fn why_unfit(driver: &Driver, requirements: &Requirements) -> Option<Filter> {
    unmet_requirement(&driver.availability(), requirements)
}
