//! Writes the rows of the daybook. The log entry that causes a row also writes it, so a row costs
//! no entry of its own, and no crash can separate the two.

use super::{Effects, Machine};
use crate::payments::daybook;
use crate::rides::booking::transfer;
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::daybook::Row;
use proto::record::{Booking, Key, Trip};
use proto::{BookingId, Code, TripId, WallMs, codec};

impl Effects {
    pub(super) fn append_daybook_row(&mut self, at: WallMs, row: &Row) {
        self.archive(
            None,
            Key::Daybook(at, row.ride.booking, self.time.position),
            codec::encode(row),
        );
    }
}

impl Machine {
    /// Returns a booking with its last trip, if its row [is final](daybook::is_final).
    pub(super) fn final_ride(&self, id: BookingId) -> Option<(&Booking, Option<&Trip>)> {
        // A booking that has left gets its row in the other region.
        let booking = self.bookings.get(&id).filter(|it| transfer::left_to(it).is_none())?;
        let trip = booking.trip.and_then(|id| self.trips.get(&id));
        daybook::is_final(booking, trip).then_some((booking, trip))
    }

    /// Writes the row of a booking if it is final now. The caller has seen that it was not before.
    pub(super) fn append_ride_row(&self, at: WallMs, id: BookingId, effects: &mut Effects) {
        if self.seeded_bugs.has(SeededBug::DaybookDropsRow) && id.to_raw().is_multiple_of(4) {
            return;
        }
        if let Some((booking, trip)) = self.final_ride(id) {
            let mut row = daybook::booking_row(booking, trip);
            if effects.rules.stores_licensing_in_rows {
                row.licensing = Some(Box::new(daybook::licensing(booking, trip)));
            }
            if effects.rules.lists_all_money && trip.is_some_and(daybook::is_cancelled_by_driver) {
                row.is_cancelled_by_driver = Some(true);
            }
            effects.append_daybook_row(at, &row);
        }
    }

    /// Notes that the driver of a trip is free. For a booking with a driver, that is its last
    /// change.
    pub(super) fn released(&mut self, at: WallMs, id: TripId, effects: &mut Effects) -> Outcome {
        let booking = self.trips.get(&id).ok_or(Code::TripNotFound)?.booking;
        let was_final = self.final_ride(booking).is_some();
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        trip.release_due = false;
        let trip = trip.clone();
        if !was_final {
            self.append_ride_row(at, booking, effects);
        }
        Ok(Entity::Trip(Box::new(trip)))
    }
}
