//! What a partition notes about pickups. [`pickup`] has the rules.

use super::{Effects, Machine};
use crate::replay::Rules;
use crate::rides::booking;
use crate::rides::trip::pickup;
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::events::event::OfferCloseReason;
use proto::record::rides::booking::UnbilledRide;
use proto::record::rides::trip::PickupObservation;
use proto::record::{Booking, Key, Trip, TripState};
use proto::{Code, TripId, WallMs};

impl Machine {
    pub(super) fn remembers_lost_cars(&self, rules: Rules) -> bool {
        rules.remembers_lost_cars && !self.seeded_bugs.has(SeededBug::SosForgetsLostCars)
    }

    fn waives_fees(&self, rules: Rules) -> bool {
        rules.waives_fee_after_lost_car && !self.seeded_bugs.has(SeededBug::AboardPaysNoShow)
    }

    /// Stores an observation. If the car has reached the pickup, an offer to another driver ends.
    pub(super) fn note_pickup(
        &mut self,
        at: WallMs,
        id: TripId,
        observation: PickupObservation,
        effects: &mut Effects,
    ) -> Outcome {
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        let mut events = Vec::new();
        pickup::note(trip, observation, at, effects.rules, &mut events);
        effects.emit(Key::Trip(id), events);
        let trip = trip.clone();
        let has_pending = |booking: &Booking| booking::pending(booking).next().is_some();
        if observation == PickupObservation::CarStood
            && trip.state == TripState::Assigned
            && self.bookings.get(&trip.booking).is_some_and(has_pending)
        {
            self.update_booking(at, trip.booking, effects, |booking, events| {
                booking::end_offers(booking, OfferCloseReason::Assigned, events);
                Ok(())
            })?;
        }
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Marks the booking of a trip that has just been cancelled, and gets another car, if the rider
    /// may be in the lost one.
    pub(super) fn note_lost_car(&mut self, trip: &Trip, rules: Rules) {
        if self.waives_fees(rules)
            && pickup::may_have_rider(trip)
            && let Some(booking) = self.bookings.edit(&trip.booking)
        {
            booking.follows_lost_car = Some(true);
        }
    }

    /// Notes that a booking has changed its driver, and has cancelled this trip for that.
    pub(super) fn note_reassigned(&mut self, at: WallMs, id: TripId, rules: Rules) {
        let Some(trip) = self.trips.edit(&id).filter(|_| rules.notes_pickups) else { return };
        let has_stalled = at >= trip.spec.pickup_by;
        pickup::edit_notes(trip, |notes| notes.was_silent = has_stalled);
        let trip = trip.clone();
        self.note_lost_car(&trip, rules);
        if self.remembers_lost_cars(rules)
            && let Some(rider) = self.riders.edit(&trip.rider)
        {
            pickup::remember_lost(rider, &trip, at);
        }
    }

    /// Gives a new trip the notes that follow from its booking and its offer.
    pub(super) fn note_assignment(&self, trip: &mut Trip, at: WallMs, rules: Rules) {
        let Some(booking) = self.bookings.get(&trip.booking) else { return };
        let follows_lost_car = booking.follows_lost_car == Some(true);
        // A driver next door can leave with the rider before the leader's first lookup. But after a
        // lost car, this guess would make an emergency follow the wrong one.
        let is_there = booking::accepted_offer(booking)
            .is_some_and(|offer| offer.distance_m <= pickup::AT_PICKUP_M)
            && trip.after.is_none()
            && trip.pickup_at.is_none()
            && !follows_lost_car;
        if rules.notes_pickups {
            pickup::edit_notes(trip, |notes| {
                notes.stood_at = is_there.then_some(at);
                notes.follows_lost_car = follows_lost_car;
            });
        }
    }

    /// Marks the booking of a cancelled trip whose driver has driven it all the same.
    pub(super) fn note_unbilled_ride(&mut self, at: WallMs, id: TripId) {
        let Some(trip) = self.trips.get(&id) else { return };
        let Some(booking) = self.bookings.edit(&trip.booking) else { return };
        let vehicle = &trip.driver_card.vehicle;
        let car = vehicle.call_sign.clone().unwrap_or_else(|| vehicle.plate.clone());
        let ride = UnbilledRide { trip: id, car, reported_at: at };
        booking.unbilled_ride.get_or_insert_with(|| Box::new(ride));
    }
}
