//! Commands that change several entities at once, such as a booking and its rider, or a trip and
//! its booking. Each is one log entry, so no reader sees a part of the change.

use super::{Effects, Machine};
use crate::people::profile;
use crate::pricing::collect::Action;
use crate::pricing::fare;
use crate::rides::booking::promise;
use crate::rides::booking::{self, desk, schedule, transfer};
use crate::rides::trip::{self, Stamp};
use crate::rides::{history, rider, street};
use crate::seeded_bugs::SeededBug;
use proto::record::Reason;
use proto::record::command::{
    BookingChanges, CarLocation, Command, Entity, Outcome, RiderChanges, TripStep,
};
use proto::record::events::event::EventKind;
use proto::record::payments::PaymentTerms;
use proto::record::people::party::Party;
use proto::record::rides::booking::BookingDraft;
use proto::record::rides::trail::{LivePosition, TrailPiece};
use proto::record::rides::trip::RiderCard;
use proto::record::sos::safety::Sign;
use proto::record::{Attempt, Booking, BookingState, Initiator, Key, Profile, Rider, TripState};
use proto::{BookingId, Code, DriverId, RiderId, TripId, WallMs, codec};
use std::cmp::Reverse;

impl Machine {
    pub(super) fn create_booking(
        &mut self,
        at: WallMs,
        command: Command,
        effects: &mut Effects,
    ) -> Outcome {
        let Command::CreateBooking { booking: id, rider: rider_id, draft } = command else {
            return Err(Code::BadRequest);
        };
        if let Some(booking) = self.bookings.get(&id) {
            // The same command again, maybe long after. An ended booking must not start again.
            return Ok(Entity::Booking(Box::new(booking.clone())));
        }
        let mut rider = self.rider_or_street(rider_id)?;
        let BookingDraft { details, terms } = *draft?;
        let (payment, confirm_rides) = (terms.payment, details.confirm_rides);
        let mut booking =
            Booking { card: rider.card.clone(), ..Booking::new(id, rider_id, details, terms, at) };
        schedule::wait_or_open(&mut booking, at);
        street::check_hail(&booking, rider.bookings().filter_map(|id| self.bookings.get(&id)))?;
        rider::check_admission(&rider, &booking, at)?;
        rider::check_money(&rider, &booking, payment, at)?;
        rider::add_unchecked(&mut rider, &booking);
        self.store_rider(rider, effects);
        self.add_booking(booking.clone(), effects);
        if booking.is_by_dispatcher() && booking.schedule.is_some() {
            self.confirm(&booking, confirm_rides, effects);
        }
        Ok(Entity::Booking(Box::new(booking)))
    }

    /// Cancels a booking whose passenger is not aboard, and creates another one in its place. All checks come
    /// before the first change. The outcome is the new booking.
    pub(super) fn replace_booking(
        &mut self,
        at: WallMs,
        command: Command,
        effects: &mut Effects,
    ) -> Outcome {
        let Command::ReplaceBooking { booking: id, replacement, draft } = command else {
            return Err(Code::BadRequest);
        };
        let old = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        if old.state.is_over() {
            return Err(Code::BookingEnded);
        }
        if old.is_hail() {
            return Err(Code::BookingAssigned);
        }
        let trip = old.trip.and_then(|id| self.trips.edit(&id));
        if let Some(trip) = &trip {
            trip::next(trip.state, &TripStep::Cancel { reason: None })?;
        }
        let rider = self.riders.edit(&old.rider).ok_or(Code::RiderNotFound)?;
        let BookingDraft { details, terms } = *draft?;
        let (payment, confirm_rides) = (terms.payment, details.confirm_rides);
        let mut next = Booking::new(replacement, rider.id, details, terms, at);
        next.card.clone_from(&rider.card);
        desk::inherit(&mut next, old);
        let redirected = desk::redirection(old.passenger(), &next);
        schedule::wait_or_open(&mut next, at);
        let mut without_old = rider.clone();
        rider::finish(&mut without_old, id);
        rider::check_admission(&without_old, &next, at)?;
        // The ride was confirmed with its payment method, so only another method is checked.
        if next.method != old.method {
            let with_inherited_tip = PaymentTerms { reserve_minor: next.reserve_minor, ..payment };
            rider::check_money(&without_old, &next, with_inherited_tip, at)?;
        }

        // Before the old booking ends, so that its row in the daybook is no cancellation.
        old.replaced_by = Some(replacement);
        if let Some(trip) = trip {
            trip.replaced_by = Some(replacement);
        }
        self.end_booking(Stamp { at, region: replacement.region() }, id, Reason::Edited, effects)?;
        effects.emit(Key::Booking(id), [EventKind::BookingReplaced { by: replacement }]);
        self.update_rider(next.rider, |rider| {
            rider::add_unchecked(rider, &next);
            Ok(())
        })?;
        self.add_booking(next.clone(), effects);
        self.confirm(&next, confirm_rides, effects);
        effects.emit(Key::Rider(next.rider), redirected);
        Ok(Entity::Booking(Box::new(next)))
    }

    /// Cancels a booking. If it has a driver, this is a step of its trip, which may cost a fee.
    pub(super) fn cancel_booking(
        &mut self,
        at: WallMs,
        command: Command,
        effects: &mut Effects,
    ) -> Outcome {
        let Command::CancelBooking { booking: id, by, reason, attempts, car, region, staff } =
            command
        else {
            return Err(Code::BadRequest);
        };
        let booking = self.bookings.get(&id).ok_or(Code::BookingNotFound)?;
        let BookingState::Assigned { trip, .. } = booking.state else {
            return self.update_booking(at, id, effects, |booking, events| {
                booking::cancel(booking, by, reason, &attempts, events)
            });
        };
        let rider = (by == Initiator::Rider).then_some(booking.rider);
        let (step, driver, rebook) = (TripStep::Cancel { reason }, None, None);
        let car = CarLocation { at: car, ..CarLocation::default() };
        let step = Command::StepTrip { trip, step, by, driver, rider, rebook, car, region, staff };
        self.step_trip(at, step, effects)?;
        Ok(Entity::Booking(Box::new(self.bookings[&id].clone())))
    }

    /// Emits the confirmation of a rider's newest `rides` bookings with the places of this one.
    fn confirm(&self, booking: &Booking, rides: u8, effects: &mut Effects) {
        let Some(rider) = self.riders.get(&booking.rider).filter(|_| rides > 0) else {
            return;
        };
        let open = rider.bookings().filter_map(|id| self.bookings.get(&id));
        let mut alike: Vec<&Booking> = open
            .filter(|it| it.pickup == booking.pickup && it.destination == booking.destination)
            .collect();
        alike.sort_by_key(|it| Reverse(it.created_at));
        alike.truncate(rides.into());
        let count = u8::try_from(alike.len()).ok().filter(|count| *count > 1);
        let series = count.zip(alike.iter().filter_map(|it| it.pickup_at()).min());
        let confirmed = EventKind::BookingConfirmed { booking: booking.id, series };
        effects.emit(Key::Rider(rider.id), [confirmed]);
    }

    /// Returns a copy of a rider's record. A street rider has no record before their first booking, and gets a new one.
    pub(super) fn rider_or_street(&self, id: RiderId) -> Result<Rider, Code> {
        let new = || rider::new_rider(id, None, street::NAME.into(), Profile::default());
        self.riders.cloned(&id).or_else(|| id.is_street().then(new)).ok_or(Code::RiderNotFound)
    }

    /// Replaces a rider's record, or registers them.
    pub(super) fn store_rider(&mut self, rider: Rider, effects: &mut Effects) {
        if !self.riders.contains_key(&rider.id) {
            effects.emit(Key::Rider(rider.id), [EventKind::Registered]);
        }
        self.riders.insert(rider.id, rider);
    }

    /// Returns a rider's active ride, unless a dispatcher has booked it.
    pub(super) fn own_ride(&self, rider: RiderId) -> Option<&Booking> {
        let active = self.riders.get(&rider)?.active?;
        self.bookings.get(&active).filter(|booking| !booking.is_by_dispatcher())
    }

    /// Attends to a scheduled or moved booking. If it opens, its rider's record changes in the same entry.
    pub(super) fn open_booking(
        &mut self,
        at: WallMs,
        id: BookingId,
        is_served: bool,
        effects: &mut Effects,
    ) -> Outcome {
        let booking = self.bookings.get(&id).ok_or(Code::BookingNotFound)?;
        if schedule::due(booking).is_none_or(|due_at| effects.time.trusted < due_at) {
            return Ok(Entity::Booking(Box::new(booking.clone())));
        }
        let rider = self.riders.get(&booking.rider).ok_or(Code::RiderNotFound)?;
        let own = self.own_ride(rider.id);
        let admission = if is_served && transfer::leaving_to(booking).is_none() {
            rider::can_open(&rider, booking, own, at)
        } else {
            Err(Code::WrongRegion)
        };
        let level = effects.level;
        let (card, was_scheduled) = (rider.card.clone(), booking.state == BookingState::Scheduled);
        let outcome = self.update_booking(at, id, effects, |booking, events| {
            if was_scheduled {
                booking.card = card;
            }
            schedule::process_due(booking, admission, at, level, events);
            Ok(())
        })?;
        if let Some(booking) =
            self.bookings.get(&id).filter(|it| was_scheduled && it.state.is_searching())
            && let Some(rider) = self.riders.edit(&booking.rider)
        {
            rider::add_unchecked(rider, booking);
        }
        Ok(outcome)
    }

    pub(super) fn add_booking(&mut self, booking: Booking, effects: &mut Effects) {
        effects.emit(Key::Booking(booking.id), [EventKind::BookingCreated]);
        effects.touch_derived(Key::RiderBooking(booking.rider, booking.id));
        self.bookings.insert(booking.id, booking);
    }

    pub(super) fn remove_booking(
        &mut self,
        id: BookingId,
        effects: &mut Effects,
    ) -> Option<Booking> {
        let booking = self.bookings.remove(&id)?;
        effects.touch_derived(Key::RiderBooking(booking.rider, id));
        Some(booking)
    }

    /// Assigns the driver to the booking and creates the trip, in one entry. If the booking had
    /// another driver, that driver's trip ends in the same entry.
    pub(super) fn assign(
        &mut self,
        at: WallMs,
        command: Command,
        effects: &mut Effects,
    ) -> Outcome {
        let Command::Assign { booking: id, offer, driver, trip: new_id, card, after, mut rules } =
            command
        else {
            return Err(Code::BadRequest);
        };
        let seeded_bugs = self.seeded_bugs;
        if seeded_bugs.has(SeededBug::NoTopSpeed) {
            rules.top_speed_kmh = 0;
        }
        let booking = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        let mut events = Vec::new();
        match booking::assign(booking, offer, driver, new_id, &mut events)? {
            booking::Decision::AlreadyAssigned(_)
                if seeded_bugs.has(SeededBug::AssignAgainRefused) =>
            {
                Err(Code::OfferTaken)
            }
            booking::Decision::AlreadyAssigned(trip) => {
                let trip = self.trips.get(&trip).ok_or(Code::TripNotFound)?;
                Ok(Entity::Trip(Box::new(trip.clone())))
            }
            booking::Decision::Created(trip_id, left) => {
                booking::touch(booking, at);
                if seeded_bugs.has(SeededBug::HashOrder) {
                    in_hash_order(booking);
                }
                effects.emit(Key::Booking(id), events);
                if let Some(trip) = left.and_then(|id| self.trips.edit(&id)) {
                    let mut events = Vec::new();
                    trip::leave(trip, Stamp { at, region: trip_id.region() }, &mut events);
                    effects.emit(Key::Trip(trip.id), events);
                }
                let mut events = Vec::new();
                let rider = self.riders.get(&booking.rider);
                let parties = trip::Parties {
                    rider: desk::card(booking, rider.as_deref()),
                    pin: rider.and_then(|rider| rider.profile.pin),
                    driver: card,
                    after,
                    rules,
                };
                let trip = trip::create(booking, trip_id, parties, at, &mut events)
                    .ok_or(Code::OfferNotFound)?;
                self.trips.insert(trip_id, trip.clone());
                effects.emit(Key::Trip(trip_id), events);
                Ok(Entity::Trip(Box::new(trip)))
            }
        }
    }

    /// Moves a trip, and updates its booking and rider in the same entry. If the driver cancelled,
    /// a new booking replaces this one in the same entry.
    pub(super) fn step_trip(
        &mut self,
        at: WallMs,
        command: Command,
        effects: &mut Effects,
    ) -> Outcome {
        let Command::StepTrip { trip: id, step, by, driver, rider, rebook, car, region, staff } =
            command
        else {
            return Err(Code::BadRequest);
        };
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        let mut events = Vec::new();
        let is_rerouted = matches!(step, TripStep::Reroute(_));
        // A new way has a new price, which staff can't accept in the rider's name.
        let by = if is_rerouted && staff.is_some() { Initiator::System } else { by };
        let is_clear = car.is_clear || self.seeded_bugs.has(SeededBug::NextStartsEarly);
        let report = car.report.filter(|_| !self.seeded_bugs.has(SeededBug::StepAgeIgnored));
        let mover =
            trip::StepInitiator { by, driver, rider, car: CarLocation { is_clear, report, ..car } };
        trip::step(trip, &step, mover, Stamp { at, region }, &mut events)?;
        if let Some(made) = trip.transitions.last_mut().filter(|_| !events.is_empty()) {
            made.staff = staff;
        }
        let ended = !events.is_empty() && trip.state.is_over();
        let booking = self.bookings.get(&trip.booking).filter(|_| ended);
        if booking.is_some_and(|booking| fare::was_driver_late(trip, booking)) {
            trip.bill = None; // no fee for a driver who does not come
        }
        effects.emit(Key::Trip(id), events);
        let is_reported = matches!(step, TripStep::Cash { .. } | TripStep::Terminal { .. });
        let action = match ended {
            true => self.decide_collection(at, id),
            false => is_reported.then_some(Action::ChargeNow),
        };
        let trip = self.trips[&id].clone();
        if let Some(action) = action {
            self.open_payment(at, &trip, action, effects);
        }
        let has_pending = |booking: &Booking| booking::pending(booking).next().is_some();
        if !ended && !is_rerouted && !self.bookings.get(&trip.booking).is_some_and(has_pending) {
            return Ok(Entity::Trip(Box::new(trip)));
        }
        let rebook =
            rebook.filter(|_| by != Initiator::Rider && trip.state == TripState::Cancelled);
        let mut next = None;
        self.update_booking(at, trip.booking, effects, |booking, events| {
            booking::follow(booking, &trip, events);
            booking::follow_route(booking, &trip);
            next = rebook.and_then(|id| booking::replace(booking, id, trip.driver, at, events));
            Ok(())
        })?;
        let Some(next) = next else { return Ok(Entity::Trip(Box::new(trip))) };
        if let Some(rider) = self.riders.edit(&next.rider) {
            rider::add_unchecked(rider, &next);
        }
        let replaced_by = Some(next.id);
        self.add_booking(next, effects);
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        trip.replaced_by = replaced_by;
        Ok(Entity::Trip(Box::new(trip.clone())))
    }

    /// Changes the details of a rider. The drivers of their current trips get the new phone number,
    /// and learn whether the rider now wants a quiet ride.
    pub(super) fn change_rider(
        &mut self,
        at: WallMs,
        id: RiderId,
        changes: RiderChanges,
        effects: &mut Effects,
    ) -> Outcome {
        let (replaces_phone, adds_phone) = match (self.riders.get(&id), &changes.phone) {
            (Some(rider), Some(new)) => {
                let old = rider.profile.phone.as_ref();
                (
                    profile::replaces_phone(old, new.as_ref(), changes.calling_code),
                    old.is_none() && new.is_some(),
                )
            }
            _ => (false, false),
        };
        if replaces_phone {
            self.revoke_old_phone(at, Party::Rider(id), effects)?;
        }
        let changed = self.update_rider(id, |rider| {
            profile::change_rider(rider, changes);
            Ok(())
        })?;
        if replaces_phone || adds_phone {
            self.note_phone_change(at, id);
        }
        let Some(rider) = self.riders.get(&id) else { return Ok(changed) };
        for booking in rider.bookings().filter_map(|id| self.bookings.get(&id)) {
            let Some(trip) = booking.trip.and_then(|id| self.trips.edit(&id)) else { continue };
            let name = trip.rider_card.name.clone();
            trip.rider_card = RiderCard { name, ..desk::card(booking, Some(&rider)) };
        }
        Ok(changed)
    }

    /// Changes a booking and its trip.
    pub(super) fn change_booking(
        &mut self,
        at: WallMs,
        id: BookingId,
        by: Option<RiderId>,
        changes: BookingChanges,
        effects: &mut Effects,
    ) -> Outcome {
        let mut news = Vec::new();
        let changed = self.update_booking(at, id, effects, |booking, _| match by {
            Some(rider) if rider != booking.rider => Err(Code::Unauthorized),
            Some(_) | None => desk::change(booking, changes, at, &mut news),
        })?;
        if let Some(booking) = self.bookings.get(&id) {
            effects.emit(Key::Rider(booking.rider), news);
        }
        if let Some(booking) = self.bookings.get(&id)
            && let Some(trip) = booking.trip.and_then(|id| self.trips.edit(&id))
        {
            trip.rider_card = desk::card(booking, self.riders.get(&booking.rider).as_deref());
            trip.quote = booking.quote;
        }
        Ok(changed)
    }

    /// Records whether an SMS has reached a caller or passenger. A caller who gets none, such as one on a landline,
    /// cannot know the start code, so their trip needs none.
    pub(super) fn set_sms_failed(&mut self, id: BookingId, has_failed: bool) -> Outcome {
        let booking = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        booking.sms_failed = has_failed;
        if has_failed
            && booking.origin.is_call()
            && let Some(trip) = booking.trip.and_then(|id| self.trips.edit(&id))
            && matches!(trip.state, TripState::Assigned | TripState::Arrived)
        {
            trip.code = None;
        }
        Ok(Entity::Nothing)
    }

    /// Ends the promise of a ride for later, as if its driver had refused it.
    pub(super) fn end_promise(&mut self, id: BookingId, driver: DriverId) -> Outcome {
        let booking = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        if booking.state == BookingState::Scheduled && promise::holder(booking) == Some(driver) {
            booking.passed_over.push(driver);
        }
        Ok(Entity::Nothing)
    }

    /// Replaces a booking that has no driver. The outcome is the new booking.
    pub(super) fn search_again(
        &mut self,
        at: WallMs,
        (id, replacement): (BookingId, BookingId),
        attempts: &[Attempt],
        effects: &mut Effects,
    ) -> Outcome {
        let mut old = self.bookings.get(&id).ok_or(Code::BookingNotFound)?.clone();
        let has_expired = old.state == BookingState::Expired;
        let mut events = Vec::new();
        let next = desk::search_again(&mut old, replacement, attempts, at, &mut events)?;
        // A booking in the archive comes here without its rider.
        let rider = self.riders.edit(&next.rider).ok_or(Code::BookingEnded)?;
        if has_expired {
            // The rider may have booked the same ride again, or have been banned.
            if rider.active.is_some() && rider::is_exclusive(rider, &old) {
                return Err(Code::RiderBusy);
            }
            rider::check_admission(rider, &next, at)?;
        }
        rider::finish(rider, id);
        rider::add_unchecked(rider, &next);
        self.update_booking(at, id, effects, |booking, emitted| {
            (*booking, *emitted) = (old, events);
            Ok(())
        })?;
        self.add_booking(next.clone(), effects);
        Ok(Entity::Booking(Box::new(next)))
    }

    /// Tells the rider's app that it must ask them, unless the ride is over.
    pub(super) fn ask_rider(&self, id: TripId, sign: Sign, effects: &mut Effects) -> Outcome {
        let trip = self.trips.get(&id).ok_or(Code::TripNotFound)?;
        if !trip.state.is_over() {
            effects.emit(Key::Trip(id), [EventKind::SafetyCheck { sign }]);
        }
        Ok(Entity::Trip(Box::new(trip.clone())))
    }

    /// Adds recorded positions to the distance of trips. A piece that belongs to no trip under way
    /// is skipped. Its sender reads the trip afterwards and finds the reason there.
    pub(super) fn trail_batch(
        &mut self,
        at: WallMs,
        pieces: Vec<(TripId, DriverId, TrailPiece)>,
        effects: &mut Effects,
    ) -> Outcome {
        for (id, driver, piece) in pieces {
            let Some(trip) = self.trips.edit_quietly(&id) else { continue };
            let (rider, new) = (trip.rider, trip::trail(trip, driver, &piece, at));
            if !new.is_empty() {
                let since = self.trail_since(id).unwrap_or(at);
                let newest = self.trails.edit_or_default((id, since));
                let [skip, count] =
                    [newest.len(), new.len()].map(|len| u32::try_from(len).unwrap_or(u32::MAX));
                *newest = TrailPiece::pack(&[newest.points(), new].concat());
                let extended = EventKind::TrailExtended { skip, count };
                effects.emit(Key::TripTrail(id, since), [extended]);
                // A second piece of this trip in the batch would get the same key.
                if since != at && newest.len() >= history::TRAIL_POINTS {
                    self.archive_trail(id, rider, effects);
                }
            }
        }
        Ok(Entity::Nothing)
    }

    /// Returns when the first of a trail's newest points arrived. That time is part of their key.
    pub(super) fn trail_since(&self, trip: TripId) -> Option<WallMs> {
        let mut keys = self.trails.keys_in((trip, WallMs(0))..=(trip, WallMs(u64::MAX)));
        keys.next().map(|(_, since)| since)
    }

    /// Moves the newest points of a trail to the archive.
    pub(super) fn archive_trail(&mut self, trip: TripId, rider: RiderId, effects: &mut Effects) {
        if let Some(since) = self.trail_since(trip)
            && let Some(piece) = self.trails.remove(&(trip, since))
        {
            let key = Key::TripTrail(trip, since);
            effects.archive(Party::Rider(rider), (key, codec::encode(&piece)));
        }
    }

    pub(super) fn add_live_position(
        &mut self,
        at: WallMs,
        seen: Vec<(TripId, LivePosition)>,
    ) -> Outcome {
        for (id, position) in seen {
            if let Some(trip) = self.trips.edit_quietly(&id) {
                trip::add_live_position(trip, position, at);
            }
        }
        Ok(Entity::Nothing)
    }
}

/// The bug that [`SeededBug::HashOrder`] injects.
#[expect(clippy::disallowed_types, reason = "the bug needs a random order")]
fn in_hash_order(booking: &mut Booking) {
    use std::hash::BuildHasher;
    let state = std::hash::RandomState::new();
    booking.offers.sort_by_key(|(offer, _)| state.hash_one(offer.id));
}
