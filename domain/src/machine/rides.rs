//! Commands that change several entities at once, such as a booking and its rider, or a trip and
//! its booking. Each is one log entry, so the change is atomic.

use super::{Effects, Machine};
use crate::people::profile;
use crate::pricing::collect::{self, Action};
use crate::pricing::{fare, sponsor, unseen};
use crate::replay::Rules;
use crate::rides::booking::promise;
use crate::rides::booking::{self, desk, schedule, transfer};
use crate::rides::trip::{self, Stamp, waiting};
use crate::rides::{history, rider, street};
use crate::seeded_bugs::SeededBug;
use proto::record::Reason;
use proto::record::command::{
    BookingChanges, CarLocation, Entity, Outcome, RiderChanges, TripRules, TripStep,
};
use proto::record::events::event::EventKind;
use proto::record::payments::{Method, PaymentTerms};
use proto::record::people::party::Party;
use proto::record::rides::booking::BookingDraft;
use proto::record::rides::trail::{LivePosition, TrailPiece};
use proto::record::rides::trip::{DriverCard, RiderCard};
use proto::record::sos::safety::Sign;
use proto::record::{
    Attempt, Booking, BookingState, Initiator, Key, Profile, Rider, Trip, TripState,
};
use proto::{BookingId, Code, DriverId, OfferId, RegionId, RiderId, TripId, WallMs, codec};
use std::cmp::Reverse;

/// The fields of [`proto::record::command::Command::CancelBooking`].
pub(super) struct CancelBooking {
    pub(super) booking: BookingId,
    pub(super) by: Initiator,
    pub(super) reason: Option<Reason>,
    pub(super) attempts: Vec<Attempt>,
    pub(super) car: CarLocation,
    pub(super) region: RegionId,
    pub(super) staff: Option<String>,
    pub(super) max_fee_minor: Option<u64>,
}

/// The fields of [`proto::record::command::Command::Assign`].
pub(super) struct Assign {
    pub(super) booking: BookingId,
    pub(super) offer: OfferId,
    pub(super) driver: DriverId,
    pub(super) trip: TripId,
    pub(super) card: DriverCard,
    pub(super) after: Option<TripId>,
    pub(super) rules: TripRules,
}

/// The fields of [`proto::record::command::Command::StepTrip`].
pub(super) struct StepTrip {
    pub(super) trip: TripId,
    pub(super) step: TripStep,
    pub(super) by: Initiator,
    pub(super) driver: Option<DriverId>,
    pub(super) rider: Option<RiderId>,
    pub(super) rebook: Option<BookingId>,
    pub(super) car: CarLocation,
    pub(super) region: RegionId,
    pub(super) staff: Option<String>,
    pub(super) max_fee_minor: Option<u64>,
}

impl Machine {
    pub(super) fn create_booking(
        &mut self,
        at: WallMs,
        id: BookingId,
        rider_id: RiderId,
        draft: Result<Box<BookingDraft>, Code>,
        effects: &mut Effects,
    ) -> Outcome {
        if let Some(booking) = self.bookings.get(&id) {
            // This is a retry, maybe a very late one. It must not restart a booking that has ended.
            return Ok(Entity::Booking(Box::new(booking.clone())));
        }
        let mut rider = self.rider_or_street(rider_id)?;
        let BookingDraft { details, terms } = *draft?;
        let (payment, voucher) = (terms.payment, terms.voucher);
        let confirm_rides = details.confirm_rides;
        let mut booking =
            Booking { card: rider.card.clone(), ..Booking::new(id, rider_id, details, terms, at) };
        schedule::wait_or_open(&mut booking, at);
        street::check_hail(&booking, rider.bookings().filter_map(|id| self.bookings.get(&id)))?;
        rider::check_admission(
            &rider,
            &booking,
            &self.waiting_bookings(rider_id, effects.rules),
            at,
        )?;
        rider::check_money(&rider, &booking, payment, at)?;
        if let Some(voucher) = voucher {
            sponsor::redeem(&mut rider, voucher, at)?;
        }
        rider::add_unchecked(&mut rider, &booking);
        self.store_rider(rider, effects);
        self.add_booking(booking.clone(), effects);
        if booking.is_by_dispatcher() && booking.schedule.is_some() {
            self.emit_confirmation(&booking, confirm_rides, effects);
        }
        Ok(Entity::Booking(Box::new(booking)))
    }

    /// Cancels a booking before the pickup, and creates a new booking in its place. All checks come
    /// first, so a refusal changes nothing. The outcome is the new booking.
    pub(super) fn replace_booking(
        &mut self,
        at: WallMs,
        id: BookingId,
        replacement: BookingId,
        draft: Result<Box<BookingDraft>, Code>,
        effects: &mut Effects,
    ) -> Outcome {
        let rider = self.bookings.get(&id).ok_or(Code::BookingNotFound)?.rider;
        let later = self.waiting_bookings(rider, effects.rules);
        let old = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        if old.state.is_over() {
            return Err(Code::BookingEnded);
        }
        if old.is_hail() {
            return Err(Code::BookingAssigned);
        }
        let trip = old.trip.and_then(|id| self.trips.edit(&id));
        if let Some(trip) = &trip {
            trip::next_state(trip.state, &TripStep::Cancel { reason: None })?;
        }
        let rider = self.riders.edit(&old.rider).ok_or(Code::RiderNotFound)?;
        let BookingDraft { details, terms } = *draft?;
        let is_by_staff = details.origin.is_call();
        // It would spare the rider the fee for a cancellation.
        if !is_by_staff && trip.is_some() {
            return Err(Code::BookingAssigned);
        }
        let (payment, voucher) = (terms.payment, terms.voucher);
        let confirm_rides = details.confirm_rides;
        let mut next = Booking::new(replacement, rider.id, details, terms, at);
        next.card.clone_from(&rider.card);
        desk::inherit(&mut next, old);
        // Nobody here can check a wallet of another region.
        if is_by_staff {
            keep_wallet(&mut next, old, effects.rules);
        }
        let redirected = desk::redirection(old.passenger(), &next);
        schedule::wait_or_open(&mut next, at);
        let mut without_old = rider.clone();
        rider::finish(&mut without_old, id);
        rider::check_admission(&without_old, &next, &later, at)?;
        // The old booking's payment method was already accepted, so staff need not find a new one.
        // A rider could turn a short ride into one that their wallet does not cover.
        if next.method != old.method || !is_by_staff {
            let with_inherited_tip = PaymentTerms { reserve_minor: next.reserve_minor, ..payment };
            rider::check_money(&without_old, &next, with_inherited_tip, at)?;
        }
        if let Some(voucher) = voucher {
            sponsor::redeem(rider, voucher, at)?;
        }

        // Set this before the old booking ends, so that reports do not count it as a cancellation.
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
        // A rider could have any text sent to any number, as the address for their passenger.
        if is_by_staff {
            self.emit_confirmation(&next, confirm_rides, effects);
            effects.emit(Key::Rider(next.rider), redirected);
        }
        Ok(Entity::Booking(Box::new(next)))
    }

    /// Cancels a booking. If a driver is already assigned, this also cancels the trip, which may
    /// cost a fee.
    pub(super) fn cancel_booking(
        &mut self,
        at: WallMs,
        command: CancelBooking,
        effects: &mut Effects,
    ) -> Outcome {
        let CancelBooking { booking: id, by, reason, attempts, car, region, staff, max_fee_minor } =
            command;
        let booking = self.bookings.get(&id).ok_or(Code::BookingNotFound)?;
        let BookingState::Assigned { trip, .. } = booking.state else {
            return self.update_booking(at, id, effects, |booking, events| {
                booking::cancel(booking, by, reason, &attempts, events)
            });
        };
        let rider = (by == Initiator::Rider).then_some(booking.rider);
        let step = TripStep::Cancel { reason };
        let driver = None;
        let rebook = None;
        let command =
            StepTrip { trip, step, by, driver, rider, rebook, car, region, staff, max_fee_minor };
        self.step_trip(at, command, effects)?;
        Ok(Entity::Booking(Box::new(self.bookings[&id].clone())))
    }

    /// Emits a single confirmation for a series of rides that a dispatcher has booked during one
    /// phone call. The series is the rider's newest bookings on the same route as `booking`, up to
    /// `rides` of them.
    fn emit_confirmation(&self, booking: &Booking, rides: u8, effects: &mut Effects) {
        let Some(rider) = self.riders.get(&booking.rider).filter(|_| rides > 0) else {
            return;
        };
        let open = rider.bookings().filter_map(|id| self.bookings.get(&id));
        let mut same_route: Vec<&Booking> = open
            .filter(|it| it.pickup == booking.pickup && it.destination == booking.destination)
            .collect();
        same_route.sort_by_key(|it| Reverse(it.created_at));
        same_route.truncate(rides.into());
        let count = u8::try_from(same_route.len()).ok().filter(|count| *count > 1);
        let series = count.zip(same_route.iter().filter_map(|it| it.pickup_at()).min());
        let confirmed = EventKind::BookingConfirmed { booking: booking.id, series };
        effects.emit(Key::Rider(rider.id), [confirmed]);
    }

    /// Returns a copy of a rider's record. Street hails are booked under a placeholder rider for
    /// each city, which is created here on first use.
    pub(super) fn rider_or_street(&mut self, id: RiderId) -> Result<Rider, Code> {
        let new = || rider::new_rider(id, None, street::NAME.into(), Profile::default());
        // `edit` keeps the record decoded, so `store_rider` need not decode it for the index again.
        self.riders
            .edit(&id)
            .cloned()
            .or_else(|| id.is_street().then(new))
            .ok_or(Code::RiderNotFound)
    }

    /// Stores a rider's record, and emits `Registered` if the rider is new.
    pub(super) fn store_rider(&mut self, rider: Rider, effects: &mut Effects) {
        if !self.riders.contains_key(&rider.id) {
            effects.emit(Key::Rider(rider.id), [EventKind::Registered]);
        }
        self.riders.insert(rider.id, rider);
    }

    /// Returns the bookings of a rider whose search has not begun, as [`rider::check_admission`]
    /// needs them.
    fn waiting_bookings(&self, rider: RiderId, rules: Rules) -> Vec<BookingId> {
        if !rules.keeps_room_for_rides_now {
            return Vec::new();
        }
        let waiting = self.bookings_of(rider).filter(|it| it.state == BookingState::Scheduled);
        waiting.map(|it| it.id).collect()
    }

    /// Returns a rider's active ride, unless a dispatcher has booked it.
    pub(super) fn self_booked_ride(&self, rider: RiderId) -> Option<&Booking> {
        let active = self.riders.get(&rider)?.active?;
        self.bookings.get(&active).filter(|booking| !booking.is_by_dispatcher())
    }

    /// Handles the timer of a booking that is scheduled or is moving between regions. If the search
    /// for a driver begins, the same log entry updates the rider's record.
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
        let own = self.self_booked_ride(rider.id);
        let admission = if is_served && transfer::leaving_to(booking).is_none() {
            rider::can_open(&rider, booking, own, at)
        } else {
            Err(Code::WrongRegion)
        };
        let rules = effects.rules;
        let card = rider.card.clone();
        let was_scheduled = booking.state == BookingState::Scheduled;
        let outcome = self.update_booking(at, id, effects, |booking, events| {
            if was_scheduled {
                booking.card = card;
            }
            schedule::process_due(booking, admission, at, rules, events);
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

    /// Assigns the driver to the booking and creates the trip, in one log entry. If the booking had
    /// another driver, that driver's trip ends in the same entry.
    pub(super) fn assign(&mut self, at: WallMs, command: Assign, effects: &mut Effects) -> Outcome {
        let Assign { booking: id, offer, driver, trip: new_id, card, after, mut rules } = command;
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
            booking::Decision::Assigned { trip: trip_id, former_trip } => {
                booking::touch(booking, at);
                if seeded_bugs.has(SeededBug::HashOrder) {
                    sort_offers_in_hash_order(booking);
                }
                effects.emit(Key::Booking(id), events);
                if let Some(trip) = former_trip.and_then(|id| self.trips.edit(&id)) {
                    let mut events = Vec::new();
                    trip::cancel_as_reassigned(
                        trip,
                        Stamp { at, region: trip_id.region() },
                        &mut events,
                    );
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
                let mut trip = trip::create(booking, trip_id, parties, at, &mut events)
                    .ok_or(Code::OfferNotFound)?;
                if let Some(former) = former_trip {
                    self.note_reassigned(at, former, effects.rules);
                }
                self.note_assignment(&mut trip, at, effects.rules);
                track_unseen(&mut trip, effects.rules);
                self.trips.insert(trip_id, trip.clone());
                effects.emit(Key::Trip(trip_id), events);
                Ok(Entity::Trip(Box::new(trip)))
            }
        }
    }

    /// Refuses a rider's cancellation that costs more than they were shown.
    fn check_fee(
        &self,
        id: TripId,
        rider: RiderId,
        max_minor: u64,
        car: CarLocation,
        stamp: Stamp,
    ) -> Result<(), Code> {
        // The step itself refuses a stranger, who must not learn the fee.
        let Some(trip) = self.trips.get(&id).filter(|it| it.rider == rider) else { return Ok(()) };
        let booking = self.bookings.get(&trip.booking).ok_or(Code::BookingNotFound)?;
        let fee_minor = trip::cancellation_fee(trip.clone(), booking, car, stamp)?;
        if fee_minor > max_minor { Err(Code::PriceNotAccepted) } else { Ok(()) }
    }

    /// Applies a step, such as the start or a cancellation, to a trip, and updates its booking and
    /// rider. If the driver has cancelled, the same log entry also creates a replacement booking.
    pub(super) fn step_trip(
        &mut self,
        at: WallMs,
        command: StepTrip,
        effects: &mut Effects,
    ) -> Outcome {
        let StepTrip {
            trip: id,
            step,
            by,
            driver,
            rider,
            rebook,
            car,
            region,
            staff,
            max_fee_minor,
        } = command;
        if let Some((rider, max_minor)) = rider.zip(max_fee_minor) {
            self.check_fee(id, rider, max_minor, car, Stamp { at, region })?;
        }
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        let mut events = Vec::new();
        let is_rerouted = matches!(step, TripStep::Reroute(_));
        // A new route has a new price, which only the rider can accept. So if staff change the
        // route, even in the rider's name, record the step as the system's.
        let by = if is_rerouted && staff.is_some() { Initiator::System } else { by };
        let is_clear = car.is_clear || self.seeded_bugs.has(SeededBug::NextStartsEarly);
        let report = car.report.filter(|_| !self.seeded_bugs.has(SeededBug::StepAgeIgnored));
        let initiator =
            trip::StepInitiator { by, driver, rider, car: CarLocation { is_clear, report, ..car } };
        let stamp = Stamp { at, region };
        if trip.state == TripState::Cancelled
            && (by, driver) == (Initiator::Driver, Some(trip.driver))
            && let Some(outcome) = self.take_late_step(id, &step, initiator, stamp, effects)
        {
            return outcome;
        }
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        let proven_ms = waiting::at_guessed_pin_ms(trip, initiator, at);
        trip::step(trip, &step, initiator, stamp, &mut events)?;
        if let Some(proven_ms) = proven_ms.filter(|_| effects.rules.caps_unproven_wait) {
            waiting::limit_to_proven(trip, proven_ms);
        }
        if let Some(transition) = trip.transitions.last_mut().filter(|_| !events.is_empty()) {
            transition.staff = staff;
        }
        let ended = !events.is_empty() && trip.state.is_over();
        let booking = self.bookings.get(&trip.booking).filter(|_| ended);
        if booking.is_some_and(|booking| fare::is_rider_excused(trip, booking)) {
            trip.bill = None;
        }
        effects.emit(Key::Trip(id), events);
        let is_payment_report = matches!(step, TripStep::Cash { .. } | TripStep::Terminal { .. });
        let action = if ended && trip.state == TripState::Cancelled {
            self.decide_fee(at, id, effects.rules)
        } else if ended {
            self.decide_collection(at, id)
        } else if step == (TripStep::Cash { paid: false }) && effects.rules.checks_unpaid_cash {
            self.check_unpaid_cash(at, id)
        } else {
            is_payment_report.then_some(Action::ChargeNow)
        };
        let trip = self.trips[&id].clone();
        if let Some(action) = action {
            self.open_payment(at, &trip, action, effects);
        }
        if ended {
            self.open_sponsors_payment(at, &trip, collect::state_of_share(&trip), effects);
        }
        let has_pending = |booking: &Booking| booking::pending(booking).next().is_some();
        if !ended && !is_rerouted && !self.bookings.get(&trip.booking).is_some_and(has_pending) {
            return Ok(Entity::Trip(Box::new(trip)));
        }
        let wants_car = by != Initiator::Rider || step == TripStep::AnotherCar;
        let rebook = rebook.filter(|_| wants_car && trip.state == TripState::Cancelled);
        if rebook.is_some() {
            self.note_lost_car(&trip, effects.rules);
        }
        let (mut next, rules) = (None, effects.rules);
        self.update_booking(at, trip.booking, effects, |booking, events| {
            booking::sync_with_trip(booking, &trip, events);
            booking::copy_route(booking, &trip);
            next = rebook.and_then(|id| booking::replace(booking, id, trip.driver, at, events));
            next.iter_mut().for_each(|next| keep_wallet(next, booking, rules));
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

    /// Returns a rider's trips that have ended, but whose driver is not free yet. The daybook may
    /// still lack their rows.
    pub fn unreleased_trips(&self, rider: RiderId) -> Vec<(BookingId, TripId)> {
        let is_unreleased = |trip: &&Trip| trip.rider == rider && trip.state.is_over();
        self.trips.values().filter(is_unreleased).map(|trip| (trip.booking, trip.id)).collect()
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
            profile::change_rider(rider, changes, at);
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
        let mut rider_events = Vec::new();
        let changed = self.update_booking(at, id, effects, |booking, _| match by {
            Some(rider) if rider != booking.rider => Err(Code::Unauthorized),
            Some(_) | None => desk::change(booking, changes, at, &mut rider_events),
        })?;
        if let Some(booking) = self.bookings.get(&id) {
            effects.emit(Key::Rider(booking.rider), rider_events);
        }
        if let Some(booking) = self.bookings.get(&id)
            && let Some(trip) = booking.trip.and_then(|id| self.trips.edit(&id))
        {
            trip.rider_card = desk::card(booking, self.riders.get(&booking.rider).as_deref());
            trip.quote = booking.quote;
        }
        Ok(changed)
    }

    /// Records whether an SMS has reached a caller or passenger. A rider who booked by phone gets
    /// the PIN that starts the trip by SMS. If the SMS fails, as on a landline, the trip may start
    /// without the PIN.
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

    /// Takes a scheduled booking from its preassigned driver, as if that driver had declined it.
    pub(super) fn end_promise(&mut self, id: BookingId, driver: DriverId) -> Outcome {
        let booking = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        if booking.state == BookingState::Scheduled && promise::holder(booking) == Some(driver) {
            booking.passed_over.push(driver);
        }
        Ok(Entity::Nothing)
    }

    /// Restarts the search for a driver, by replacing an unassigned booking with a new one. The
    /// outcome is the new booking.
    pub(super) fn search_again(
        &mut self,
        at: WallMs,
        id: BookingId,
        replacement: BookingId,
        attempts: &[Attempt],
        effects: &mut Effects,
    ) -> Outcome {
        let mut old = self.bookings.get(&id).ok_or(Code::BookingNotFound)?.clone();
        let has_expired = old.state == BookingState::Expired;
        let mut events = Vec::new();
        let mut next = desk::search_again(&mut old, replacement, attempts, at, &mut events)?;
        keep_wallet(&mut next, &old, effects.rules);
        let later = self.waiting_bookings(next.rider, effects.rules);
        // A missing rider means that the booking came from the archive, which loads no rider. It is
        // then too late to search again.
        let rider = self.riders.edit(&next.rider).ok_or(Code::BookingEnded)?;
        if has_expired {
            // Check the rider anew: since the booking expired, they may have booked again or have
            // been banned.
            if rider.active.is_some() && rider::is_exclusive(rider, &old) {
                return Err(Code::RiderBusy);
            }
            rider::check_admission(rider, &next, &later, at)?;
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

    /// Tells the rider's app to ask whether the rider is safe, unless the trip is over.
    pub(super) fn ask_rider(&self, id: TripId, sign: Sign, effects: &mut Effects) -> Outcome {
        let trip = self.trips.get(&id).ok_or(Code::TripNotFound)?;
        if !trip.state.is_over() {
            effects.emit(Key::Trip(id), [EventKind::SafetyCheck { sign }]);
        }
        Ok(Entity::Trip(Box::new(trip.clone())))
    }

    /// Adds GPS points that drivers' phones have uploaded to each trip's trail and distance. Points
    /// are silently skipped unless their trip is under way, so the proposer must read the trip to
    /// learn the result.
    pub(super) fn trail_batch(
        &mut self,
        at: WallMs,
        pieces: Vec<(TripId, DriverId, TrailPiece)>,
        effects: &mut Effects,
    ) -> Outcome {
        for (id, driver, piece) in pieces {
            let Some(trip) = self.trips.edit_quietly(&id) else { continue };
            let rider = trip.rider;
            track_unseen(trip, effects.rules);
            let new = trip::add_trail(trip, driver, &piece, at);
            if !new.is_empty() {
                let since = self.trail_since(id).unwrap_or(at);
                let newest = self.trails.edit_or_default((id, since));
                let [skip, count] =
                    [newest.len(), new.len()].map(|len| u32::try_from(len).unwrap_or(u32::MAX));
                *newest = TrailPiece::pack(&[newest.points(), new].concat());
                let extended = EventKind::TrailExtended { skip, count };
                effects.emit(Key::TripTrail(id, since), [extended]);
                // Archive a full piece, unless it began in this batch. Pieces are keyed by their
                // start time, so the next piece could then get the same key.
                if since != at && newest.len() >= history::TRAIL_POINTS {
                    self.archive_trail(id, rider, effects);
                }
            }
        }
        Ok(Entity::Nothing)
    }

    /// A trip's recorded positions are archived in pieces. Returns the start time of the current
    /// piece, which is part of the piece's key.
    pub(super) fn trail_since(&self, trip: TripId) -> Option<WallMs> {
        let mut keys = self.trails.keys_in((trip, WallMs(0))..=(trip, WallMs(u64::MAX)));
        keys.next().map(|(_, since)| since)
    }

    /// Moves a trip's recorded positions from the state to the archive.
    pub(super) fn archive_trail(&mut self, trip: TripId, rider: RiderId, effects: &mut Effects) {
        if let Some(since) = self.trail_since(trip)
            && let Some(piece) = self.trails.remove(&(trip, since))
        {
            let key = Key::TripTrail(trip, since);
            effects.archive(Party::Rider(rider), key, codec::encode(&piece));
        }
    }

    pub(super) fn add_live_position(
        &mut self,
        at: WallMs,
        seen: Vec<(TripId, LivePosition)>,
        rules: Rules,
    ) -> Outcome {
        for (id, position) in seen {
            if let Some(trip) = self.trips.edit_quietly(&id) {
                track_unseen(trip, rules);
                trip::add_live_position(trip, position, at);
            }
        }
        Ok(Entity::Nothing)
    }
}

/// Prepares the meters of a new trip. One from an earlier release or from a phone gets that with
/// its next position.
fn track_unseen(trip: &mut Trip, rules: Rules) {
    if rules.fills_in_by_road && !trip.state.is_over() {
        unseen::track(trip);
    }
}

/// Lets the wallet that was to pay a booking also pay its replacement.
fn keep_wallet(next: &mut Booking, old: &Booking, rules: Rules) {
    if rules.shares_bills_across_regions && [next.method, old.method] == [Method::Wallet; 2] {
        next.wallet_in = Some(old.wallet_region()).filter(|region| *region != next.id.region());
        if next.wallet_in.is_some() {
            next.reserve_minor = 0;
        }
    }
}

/// The bug that [`SeededBug::HashOrder`] injects.
#[expect(clippy::disallowed_types, reason = "the bug needs a random order")]
fn sort_offers_in_hash_order(booking: &mut Booking) {
    use std::hash::BuildHasher;
    let state = std::hash::RandomState::new();
    booking.offers.sort_by_key(|(offer, _)| state.hash_one(offer.id));
}
