//! Commands that move a booking between regions, by the rules of [`transfer`].

use super::{Effects, Machine};
use crate::replay::region_change;
use crate::rides::booking::transfer;
use crate::rides::rider;
use proto::record::command::{Command, Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::people::party::Party;
use proto::record::{Booking, BookingState};
use proto::{BookingId, Code, RegionId, WallMs};
use std::mem::take;

impl Machine {
    /// Refuses a client's change of a booking that is leaving, because the other region may have it
    /// already. The next try is sent there.
    pub(super) fn check_not_leaving(&self, command: &Command) -> Result<(), Code> {
        let (Command::CancelBooking { booking, .. }
        | Command::ChangeBooking { booking, .. }
        | Command::ReplaceBooking { booking, .. }
        | Command::RevokeLinks { booking }) = command
        else {
            return Ok(());
        };
        self.bookings
            .get(booking)
            .and_then(transfer::leaving_to)
            .map_or(Ok(()), |_| Err(Code::Retry))
    }

    pub(super) fn begin_transfer(
        &mut self,
        at: WallMs,
        id: BookingId,
        to: RegionId,
        epoch: u64,
        effects: &mut Effects,
    ) -> Outcome {
        let rules = effects.rules;
        let outcome = self.update_booking(at, id, effects, |booking, _| {
            let begins = transfer::can_leave(booking) && transfer::leaving_to(booking).is_none();
            if begins && !rules.keeps_ride_whole_across_regions {
                region_change::strip_booking(booking);
            }
            transfer::begin(booking, to, epoch, at);
            Ok(())
        })?;
        if self.bookings.get(&id).and_then(transfer::leaving_to).is_some() {
            self.list_with_rider(id);
        }
        Ok(outcome)
    }

    /// Stores a booking from another region. The proposer must look for it in the archive first.
    pub(super) fn adopt_booking(
        &mut self,
        at: WallMs,
        mut booking: Booking,
        effects: &mut Effects,
    ) -> Outcome {
        let id = booking.id;
        let here = transfer::leaving_to(&booking).filter(|_| booking.offers.is_empty());
        let here = here.ok_or(Code::BadRequest)?;
        let known = self.bookings.get(&id);
        if known.is_some_and(|known| !transfer::supersedes(&booking, known))
            || self.was_erased_after(Party::Rider(booking.rider), booking.created_at)
        {
            return Ok(Entity::Nothing);
        }
        let is_known = known.is_some();
        let mut rider = self.rider_or_street(booking.rider)?;
        rider::finish(&mut rider, id);
        transfer::adopt(&mut booking);
        self.store_rider(rider, effects);
        self.adopt_payment(at, &mut booking, here, effects);
        if is_known {
            self.update_booking(at, id, effects, |known, events| {
                // Sinks may not have read the events of these offers yet.
                let offers = take(&mut known.offers);
                let attempts = take(&mut known.attempts);
                *known = Booking { attempt: known.attempt, offers, attempts, ..booking };
                events.push(EventKind::BookingCreated);
                Ok(())
            })?;
        } else {
            self.add_booking(booking, effects);
        }
        self.list_with_rider(id);
        Ok(Entity::Nothing)
    }

    /// Removes the record of a booking that another region has served meanwhile, because a phone
    /// brings back its trip. If this region has adopted it after that trip began, it may have
    /// expired here in error.
    pub(super) fn forget_transferred(
        &mut self,
        id: BookingId,
        predates_adoption: bool,
        effects: &mut Effects,
    ) {
        let Some(known) = self.bookings.get(&id).filter(|known| known.transfer.is_some()) else {
            return;
        };
        if known.state == BookingState::Scheduled
            || transfer::left_to(known).is_some()
            || known.state == BookingState::Expired && predates_adoption
        {
            self.riders.edit(&known.rider).into_iter().for_each(|it| rider::finish(it, id));
            self.remove_booking(id, effects);
        }
    }

    /// Puts a scheduled booking into its rider's record. If it was their active ride, the next one
    /// takes its place.
    fn list_with_rider(&mut self, id: BookingId) {
        if let Some(booking) = self.bookings.get(&id)
            && let Some(rider) = self.riders.edit(&booking.rider)
        {
            rider::add_unchecked(rider, booking);
            rider::promote(rider, |id| self.bookings.get(id));
        }
    }
}
