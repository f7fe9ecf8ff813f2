//! Keeps bookings from the drivers whom their riders [avoid](crate::people::avoided).

use super::{Effects, Machine};
use crate::people::avoided;
use crate::rides::booking;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::{BookingId, Code, DriverId, OfferId, WallMs};

impl Machine {
    /// Returns the drivers whom the rider of a booking never gets.
    pub fn avoided_drivers(&self, booking: BookingId) -> Vec<DriverId> {
        let rider = self.bookings.get(&booking).and_then(|it| self.riders.get(&it.rider));
        rider.map(|rider| avoided::drivers(&rider).collect()).unwrap_or_default()
    }

    pub(super) fn check_not_avoided(&self, offer: &Offer) -> Result<(), Code> {
        if self.avoided_drivers(offer.booking).contains(&offer.driver) {
            return Err(Code::DriverUnsuitable);
        }
        Ok(())
    }

    /// Ends a pending offer whose driver has been avoided since it was made. Only refusing its
    /// acceptance would be unsafe: the entry may be removed, and a repeat of the acceptance would
    /// then assign a driver who has been released.
    pub(super) fn end_avoided_offer(
        &mut self,
        at: WallMs,
        id: BookingId,
        offer: OfferId,
        effects: &mut Effects,
    ) -> Result<(), Code> {
        let is_avoided = |it: &Offer| it.id == offer && self.check_not_avoided(it).is_err();
        if self.bookings.get(&id).is_some_and(|it| booking::pending(it).any(is_avoided)) {
            self.update_booking(at, id, effects, |booking, events| {
                booking::offer_end(booking, offer, OfferEndCause::NotHeld, events)
            })?;
        }
        Ok(())
    }
}
