//! Commands that restore a trip from the copy on its driver's phone, or end a trip that another
//! region has ended. First `Readmit` reserves the driver, and then `Restore` decides, in the
//! rider's partition, whether the trip goes on.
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
//! A ride for later may have been adopted from a copy that is older than its trip. That trip then
//! also replaces an expiry here, and a later trip whose rider is not aboard yet.
//!
//! A customer may have many deliveries at once, so their other bookings go on when a delivery is
//! restored.
//!
//! A trip that cannot be restored is stored as cancelled. That makes the leader release its driver,
//! and prevents a later retry from succeeding. Commands cannot read the archive, so the leader must
//! look for the trip there before it proposes `Restore`.

use super::{Effects, Machine};
use crate::payments::payment;
use crate::people::erasure;
use crate::phone_backup::{self, Winner};
use crate::replay::region_change;
use crate::rides::booking::{self, reassign, restore, transfer};
use crate::rides::trip::{self, Stamp, pickup};
use crate::rides::{driver, rider};
use crate::seeded_bugs::SeededBug;
use proto::record::Reason;
use proto::record::command::{Command, Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::payments::Collection;
use proto::record::people::party::Party;
use proto::record::phone_backup::RideCopy;
use proto::record::rides::trip::Ended;
use proto::record::{Booking, Driver, Initiator, Key, Offer, Trip, TripState};
use proto::{BookingId, Code, RegionId, TripId, WallMs};

/// Returns true if a trip that began here gives up its bill for that of another region. Its driver
/// has reported the cash only there, so this region has posted nothing, and would wait for ever.
fn yields_bill(trip: &Trip, theirs: Ended) -> bool {
    let is_reported = theirs.earned.is_some_and(|it| it.collection != Collection::CASH_DUE);
    payment::awaits_cash(trip)
        && trip.id.region() == trip.region
        && theirs.state == TripState::Completed
        && is_reported
}

impl Machine {
    /// Reserves a driver for a trip that is being restored from their phone.
    pub(super) fn reserve_for_restored_trip(
        &mut self,
        at: WallMs,
        copy: Driver,
        offer: &Offer,
        trip: TripId,
        after: Option<TripId>,
        effects: &mut Effects,
    ) -> Outcome {
        let id = copy.id;
        if offer.driver != id {
            return Err(Code::BadRequest);
        }
        if self.was_erased_after(Party::Driver(id), offer.created_at) {
            return Err(Code::UnauthorizedDriver);
        }
        // A refused command must change nothing. Inserting first is safe, because the reservation
        // below always succeeds for a new driver.
        if !self.drivers.contains_key(&id) {
            self.drivers.insert(id, phone_backup::driver_copy(copy));
            effects.emit(Key::Driver(id), [EventKind::Registered]);
        }
        self.update_driver(at, id, effects, |driver, events| {
            driver::reserve_for_restored_trip(driver, offer, trip, after, events)
        })
    }

    /// Restores a trip from a phone's copy. If the trip is already under way here, merges the two
    /// versions.
    pub(super) fn restore_ride(
        &mut self,
        at: WallMs,
        copy: RideCopy,
        region: RegionId,
        effects: &mut Effects,
    ) -> Outcome {
        let mut copy = phone_backup::ride_copy(copy.rider, copy.booking, copy.trip);
        if !effects.rules.keeps_ride_whole_across_regions {
            region_change::strip_copy(&mut copy);
        }
        if !phone_backup::is_consistent(&copy) {
            return Err(Code::BadRequest);
        }
        let RideCopy { rider, mut booking, mut trip } = copy;
        trip.region = region;
        if let Some(known) = self.trips.get(&trip.id) {
            if known.state.is_over() && !self.seeded_bugs.has(SeededBug::RestoreRevives) {
                return Ok(Entity::Trip(Box::new(known.clone())));
            }
            return self.merge_trip(at, booking, trip, effects);
        }
        let predates_adoption =
            effects.rules.copies_rides_for_later && self.predates_adoption(&booking, region);
        self.forget_transferred(booking.id, predates_adoption, effects);
        let stamp = Stamp { at, region };
        if self.was_erased_after(Party::Rider(rider.id), booking.created_at) {
            erasure::anonymise_booking(&mut booking);
            erasure::anonymise_trip(&mut trip);
            return self.store_as_cancelled(stamp, booking, trip, effects);
        }
        let is_outdated = self.is_outdated(at, &booking, &trip, predates_adoption);
        if !self.riders.contains_key(&rider.id) {
            self.store_rider(rider, effects);
        }
        if is_outdated {
            return self.store_as_cancelled(stamp, booking, trip, effects);
        }
        if self.adopt_payment(at, &mut booking, region, effects) {
            (trip.collection, trip.quote) = (booking.method.collection(), booking.quote);
        }
        self.store_restored_trip(stamp, booking, trip, effects)
    }

    /// Merges the phone's version into a trip that is under way here. `copy` is the phone's version
    /// of the booking.
    fn merge_trip(
        &mut self,
        at: WallMs,
        copy: Booking,
        theirs: Trip,
        effects: &mut Effects,
    ) -> Outcome {
        let seeded_bugs = self.seeded_bugs;
        let ours = self.trips.edit(&theirs.id).ok_or(Code::TripNotFound)?;
        let from = ours.state;
        let bug_prefers_phone = seeded_bugs.has(SeededBug::PhoneWins)
            || (seeded_bugs.has(SeededBug::RestoreRevives) && from.is_over());
        if phone_backup::join(ours, &theirs) == Winner::Ours && !bug_prefers_phone {
            return Ok(Entity::Trip(Box::new(ours.clone())));
        }
        let to = theirs.state;
        let by = theirs.transitions.last().map_or(Initiator::System, |last| last.by);
        phone_backup::adopt(ours, theirs);
        let trip = ours.clone();
        let moved = EventKind::TripMoved { from: Some(from), to, by };
        effects.emit(Key::Trip(trip.id), (from != to).then_some(moved));
        self.update_booking(at, trip.booking, effects, |booking, events| {
            booking::sync_with_trip(booking, &trip, events);
            booking::copy_route(booking, &trip);
            let taken_by = booking.desk.take().and_then(|desk| desk.taken_by);
            booking.desk = copy.desk;
            if taken_by.is_some() {
                booking.desk.get_or_insert_default().taken_by = taken_by;
            }
            // Revoking a booking's tracking links raises their generation. Keep the higher one, so
            // that a link that either region has revoked stays revoked.
            booking.link_generation = booking.link_generation.max(copy.link_generation);
            Ok(())
        })?;
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Returns true if this region has adopted a booking without knowing of the trip in `copy`, nor
    /// of any other trip from before.
    fn predates_adoption(&self, copy: &Booking, here: RegionId) -> bool {
        self.bookings.get(&copy.id).is_some_and(|known| {
            transfer::version(copy) < transfer::version(known)
                && reassign::trips(known).all(|trip| trip.region() == here)
        })
    }

    /// Returns true if it is too late to restore a trip: it is too old, its booking has ended, or a
    /// later trip has superseded it.
    fn is_outdated(
        &self,
        at: WallMs,
        copy: &Booking,
        trip: &Trip,
        predates_adoption: bool,
    ) -> bool {
        let rider = self.riders.get(&trip.rider);
        let current = self.self_booked_ride(trip.rider).and_then(|booking| booking.trip);
        let booking_of = |trip| self.bookings.get(&self.trips.get(&trip)?.booking);
        let last = rider.as_ref().and_then(|rider| rider.last_trip).map(|last| last.trip);
        let last = last.filter(|last| !booking_of(*last).is_some_and(Booking::is_by_dispatcher));
        let known = self.bookings.get(&trip.booking);
        // A rider may have several rides of some kinds at once, such as deliveries. So only a later
        // trip of the same booking supersedes such a ride.
        let allows_concurrent_rides = rider.is_some_and(|rider| !rider::is_exclusive(&rider, copy));
        let others = if allows_concurrent_rides {
            [known.and_then(|booking| booking.trip), None]
        } else {
            [current, last]
        };
        let yields = |other: &TripId| {
            let other = self.trips.get(other).filter(|other| other.booking == copy.id);
            predates_adoption && other.is_some_and(pickup::is_before_start)
        };
        let others = others.into_iter().flatten().filter(|other| !yields(other));
        known.is_some_and(|booking| booking.state.is_over())
            || phone_backup::is_outdated(trip.id, others, at)
    }

    /// Handles a trip that cannot be restored: stores it as cancelled, so that its driver is
    /// released.
    fn store_as_cancelled(
        &mut self,
        stamp: Stamp,
        copy: Booking,
        mut trip: Trip,
        effects: &mut Effects,
    ) -> Outcome {
        // Discard this transition's event. The trip is new here, so `add_trip` emits its first
        // event.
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
                booking::sync_with_trip(booking, &trip, events);
            } else {
                restore::add_former(booking, &copy, trip.id);
            }
            Ok(())
        })?;
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Stores a restored trip as under way. If the rider has booked again or got another driver
    /// meanwhile, that booking or trip is cancelled.
    fn store_restored_trip(
        &mut self,
        stamp: Stamp,
        mut copy: Booking,
        trip: Trip,
        effects: &mut Effects,
    ) -> Outcome {
        let id = copy.id;
        let rider = self.riders.get(&trip.rider).filter(|rider| rider::is_exclusive(rider, &copy));
        let active = rider.and_then(|rider| self.self_booked_ride(rider.id)).map(|own| own.id);
        if self.bookings.contains_key(&id) {
            self.reassign_to_restored_trip(stamp, &copy, &trip, effects)?;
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

    /// Assigns a booking to the driver of a restored trip, and cancels the booking's current trip.
    fn reassign_to_restored_trip(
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
            trip::cancel_as_reassigned(former, stamp, &mut events);
            effects.emit(Key::Trip(former.id), events);
        }
        Ok(())
    }

    /// Cancels a booking and its trip on behalf of the system. Nothing is charged.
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
            booking::sync_with_trip(booking, &trip, events);
            Ok(())
        })
    }

    /// Ends the local copy of a trip that another region has ended. There is no bill, because the
    /// other region has charged the rider.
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
            if effects.rules.shares_bills_across_regions && yields_bill(trip, ended) {
                trip.bill = None;
                if let Some(last) = trip.transitions.last_mut() {
                    (last.reason, last.region) = (Some(Reason::Settled), region);
                }
            }
            return Ok(Entity::Trip(Box::new(trip.clone())));
        }
        let mut events = Vec::new();
        trip::close(trip, state, Reason::Settled, Stamp { at, region }, &mut events);
        effects.emit(Key::Trip(id), events);
        let trip = trip.clone();
        self.update_booking(at, trip.booking, effects, |booking, events| {
            booking::sync_with_trip(booking, &trip, events);
            Ok(())
        })?;
        Ok(Entity::Trip(Box::new(trip)))
    }

    /// Applies a `Readmit` or `Restore` to an empty partition, and returns the outcome without
    /// storing anything. Failover drills use this instead of the log, so that they store no
    /// personal data.
    pub fn dry_run(at: WallMs, command: Command) -> Outcome {
        Self::default().command(at, command, &mut Effects::default())
    }
}
