//! Commands about trips that drivers' phones bring back, and about trips that another region has
//! ended. The driver is bound first, then the rider's partition decides.
//!
//! | `Restore`: the trip is | the rider | effect |
//! |---|---|---|
//! | over | | none |
//! | under way | | the version with more steps wins |
//! | unknown | is unknown or free | the trip is under way |
//! | unknown | searches, or is on an earlier trip | that is cancelled; the trip is under way |
//! | unknown | is or was on a later trip | the trip is stored as cancelled |
//! | unknown and too old | | the trip is stored as cancelled |
//! | unknown | was erased since | the trip is stored as cancelled, without their data |
//!
//! A delivery cancels nothing else of its sender.
//!
//! A refused trip is stored, so that it stays refused when the rider is free, and so that the
//! leader releases its driver. The leader must look for the trip in the archive first, which a
//! command can't read.

use super::{Effects, Machine};
use crate::people::erasure;
use crate::phone_backup::{self, Winner};
use crate::rides::booking::{self, restore};
use crate::rides::trip::{self, Stamp};
use crate::rides::{driver, rider};
use crate::seeded_bugs::SeededBug;
use proto::record::Reason;
use proto::record::command::{Command, Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::people::party::Party;
use proto::record::phone_backup::RideCopy;
use proto::record::rides::trip::Ended;
use proto::record::{Booking, Driver, Initiator, Key, Offer, Trip, TripState};
use proto::{BookingId, Code, RegionId, TripId, WallMs};

impl Machine {
    /// Binds a driver to a trip that their phone has brought back.
    pub(super) fn readmit(
        &mut self,
        at: WallMs,
        copy: Driver,
        offer: &Offer,
        trip: (TripId, Option<TripId>),
        effects: &mut Effects,
    ) -> Outcome {
        let id = copy.id;
        if offer.driver != id {
            return Err(Code::BadRequest);
        }
        if self.was_erased_after(Party::Driver(id), offer.created_at) {
            return Err(Code::UnauthorizedDriver);
        }
        // Nothing below refuses a new driver, because they have no offers.
        if !self.drivers.contains_key(&id) {
            self.drivers.insert(id, phone_backup::driver_copy(copy));
            effects.emit(Key::Driver(id), [EventKind::Registered]);
        }
        self.update_driver(at, id, effects, |driver, events| {
            driver::readmit(driver, offer, trip, events)
        })
    }

    /// Takes back a trip, or joins both versions.
    pub(super) fn restore_ride(
        &mut self,
        at: WallMs,
        copy: RideCopy,
        region: RegionId,
        effects: &mut Effects,
    ) -> Outcome {
        let copy = phone_backup::ride_copy(copy.rider, copy.booking, copy.trip);
        if !phone_backup::is_consistent(&copy) {
            return Err(Code::BadRequest);
        }
        let RideCopy { rider, mut booking, mut trip } = copy;
        trip.region = region;
        if let Some(known) = self.trips.get(&trip.id) {
            if known.state.is_over() && !self.seeded_bugs.has(SeededBug::RestoreRevives) {
                return Ok(Entity::Trip(Box::new(known.clone())));
            }
            return self.join_trip(at, booking, trip, effects);
        }
        self.forget_transferred(booking.id, effects);
        let stamp = Stamp { at, region };
        if self.was_erased_after(Party::Rider(rider.id), booking.created_at) {
            erasure::anonymise_booking(&mut booking);
            erasure::anonymise_trip(&mut trip);
            return self.refuse(stamp, booking, trip, effects);
        }
        let is_refused = self.is_refused(at, &booking, &trip);
        if !self.riders.contains_key(&rider.id) {
            self.store_rider(rider, effects);
        }
        if is_refused {
            return self.refuse(stamp, booking, trip, effects);
        }
        if self.choose_local_method(at, &mut booking, effects) {
            (trip.collection, trip.quote) = (booking.method.collection(), booking.quote);
        }
        self.store_restored_trip(stamp, booking, trip, effects)
    }

    /// Joins a trip under way with the version of a phone. `copy` is the booking that came with it.
    fn join_trip(
        &mut self,
        at: WallMs,
        copy: Booking,
        theirs: Trip,
        effects: &mut Effects,
    ) -> Outcome {
        let seeded_bugs = self.seeded_bugs;
        let ours = self.trips.edit(&theirs.id).ok_or(Code::TripNotFound)?;
        let from = ours.state;
        let seeded = seeded_bugs.has(SeededBug::PhoneWins)
            || (seeded_bugs.has(SeededBug::RestoreRevives) && from.is_over());
        if phone_backup::join(ours, &theirs) == Winner::Ours && !seeded {
            return Ok(Entity::Trip(Box::new(ours.clone())));
        }
        let to = theirs.state;
        let by = theirs.transitions.last().map_or(Initiator::System, |last| last.by);
        phone_backup::adopt(ours, theirs);
        let trip = ours.clone();
        let moved = EventKind::TripMoved { from: Some(from), to, by };
        effects.emit(Key::Trip(trip.id), (from != to).then_some(moved));
        self.update_booking(at, trip.booking, effects, |booking, events| {
            booking::follow(booking, &trip, events);
            booking::follow_route(booking, &trip);
            booking.desk = copy.desk;
            // A link that either region has revoked stays revoked.
            booking.link_generation = booking.link_generation.max(copy.link_generation);
            Ok(())
        })?;
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Returns true if the rider of an unknown trip can't go on with it.
    fn is_refused(&self, at: WallMs, copy: &Booking, trip: &Trip) -> bool {
        let rider = self.riders.get(&trip.rider);
        let current = self.own_ride(trip.rider).and_then(|booking| booking.trip);
        let booking_of = |trip| self.bookings.get(&self.trips.get(&trip)?.booking);
        let last = rider.as_ref().and_then(|rider| rider.last_trip).map(|last| last.trip);
        let last = last.filter(|last| !booking_of(*last).is_some_and(Booking::is_by_dispatcher));
        let known = self.bookings.get(&trip.booking);
        // If the rider may have many such trips at once, only a later one of the same booking counts.
        let has_many = rider.is_some_and(|rider| !rider::is_exclusive(&rider, copy));
        let others = match has_many {
            true => [known.and_then(|booking| booking.trip), None],
            false => [current, last],
        };
        known.is_some_and(|booking| booking.state.is_over())
            || phone_backup::is_outdated(trip.id, others.into_iter().flatten(), at)
    }

    /// Stores a trip as cancelled that its rider can't go on with.
    fn refuse(
        &mut self,
        stamp: Stamp,
        copy: Booking,
        mut trip: Trip,
        effects: &mut Effects,
    ) -> Outcome {
        // The event is that of a trip which was not known before.
        trip::close(&mut trip, TripState::Cancelled, Reason::Outdated, stamp, &mut Vec::new());
        if self.seeded_bugs.has(SeededBug::RefusalNotStored) {
            return Ok(Entity::Trip(Box::new(trip)));
        }
        let is_new = !self.bookings.contains_key(&copy.id);
        if is_new {
            self.add_booking(copy.clone(), effects);
        }
        self.add_trip(trip.clone(), effects);
        self.update_booking(stamp.at, copy.id, effects, |booking, events| {
            if is_new {
                booking::follow(booking, &trip, events);
            } else {
                restore::add_former(booking, &copy, trip.id);
            }
            Ok(())
        })?;
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Stores a trip under way. Its rider leaves what they have instead.
    fn store_restored_trip(
        &mut self,
        stamp: Stamp,
        mut copy: Booking,
        trip: Trip,
        effects: &mut Effects,
    ) -> Outcome {
        let id = copy.id;
        let rider = self.riders.get(&trip.rider).filter(|rider| rider::is_exclusive(rider, &copy));
        let active = rider.and_then(|rider| self.own_ride(rider.id)).map(|own| own.id);
        if self.bookings.contains_key(&id) {
            self.change_driver(stamp, &copy, &trip, effects)?;
        } else {
            if let Some(other) = active {
                self.end_booking(stamp, other, Reason::Restored, effects)?;
            }
            booking::touch(&mut copy, stamp.at);
            self.add_booking(copy.clone(), effects);
        }
        if let Some(rider) = self.riders.edit(&trip.rider) {
            rider::add_unchecked(rider, &copy);
        }
        self.add_trip(trip.clone(), effects);
        Ok(Entity::Trip(Box::new(trip)))
    }

    fn add_trip(&mut self, trip: Trip, effects: &mut Effects) {
        let moved = EventKind::TripMoved { from: None, to: trip.state, by: Initiator::System };
        effects.emit(Key::Trip(trip.id), [moved]);
        self.trips.insert(trip.id, trip);
    }

    /// Gives a booking to the driver of a later trip. Its present trip ends.
    fn change_driver(
        &mut self,
        stamp: Stamp,
        copy: &Booking,
        trip: &Trip,
        effects: &mut Effects,
    ) -> Result<(), Code> {
        let mut former = None;
        self.update_booking(stamp.at, copy.id, effects, |booking, events| {
            former = restore::take_over(booking, copy, trip, events)?;
            Ok(())
        })?;
        if let Some(former) = former.and_then(|id| self.trips.edit(&id)) {
            let mut events = Vec::new();
            trip::leave(former, stamp, &mut events);
            effects.emit(Key::Trip(former.id), events);
        }
        Ok(())
    }

    /// Cancels a booking in the name of the system, with its trip. Nothing is charged.
    pub(super) fn end_booking(
        &mut self,
        stamp: Stamp,
        id: BookingId,
        reason: Reason,
        effects: &mut Effects,
    ) -> Outcome {
        let trip = self.bookings.get(&id).and_then(|booking| booking.trip);
        let Some(trip) = trip.and_then(|id| self.trips.edit(&id)) else {
            return self.update_booking(stamp.at, id, effects, |booking, events| {
                booking::cancel(booking, Initiator::System, Some(reason), &[], events)
            });
        };
        let mut events = Vec::new();
        trip::close(trip, TripState::Cancelled, reason, stamp, &mut events);
        effects.emit(Key::Trip(trip.id), events);
        let trip = trip.clone();
        self.update_booking(stamp.at, id, effects, |booking, events| {
            booking::follow(booking, &trip, events);
            Ok(())
        })
    }

    /// Ends a trip as another region has ended it. That region has charged it.
    pub(super) fn settle_trip(
        &mut self,
        at: WallMs,
        ended: Ended,
        region: RegionId,
        effects: &mut Effects,
    ) -> Outcome {
        let Ended { trip: id, state, .. } = ended;
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        if !state.is_over() {
            return Err(Code::BadRequest);
        }
        if trip.state.is_over() {
            return Ok(Entity::Trip(Box::new(trip.clone())));
        }
        let mut events = Vec::new();
        trip::close(trip, state, Reason::Settled, Stamp { at, region }, &mut events);
        effects.emit(Key::Trip(id), events);
        let trip = trip.clone();
        self.update_booking(at, trip.booking, effects, |booking, events| {
            booking::follow(booking, &trip, events);
            Ok(())
        })?;
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Applies a `Readmit` or `Restore` to an empty partition, and forgets the result. A drill does this outside the
    /// log, so that no personal data is stored.
    pub fn dry_run(at: WallMs, command: Command) -> Outcome {
        Self::default().command(at, command, &mut Effects::default())
    }
}
