//! The bill of a [late ride](late_ride), and what it undoes: the fee for the cancellation, and the
//! search for another car.

use super::{Effects, Machine};
use crate::payments::payment;
use crate::pricing::collect::Action;
use crate::rides::booking::transfer;
use crate::rides::trip::{self, Stamp, StepInitiator, late_ride, pickup};
use proto::record::command::{Entity, Outcome, TripStep};
use proto::record::payments::{CashReceiver, Collection, Earning, EarningKind, PaymentState, Wait};
use proto::record::pricing::fare::ReviewReason;
use proto::record::{Booking, Payment, Reason, Trip, TripState};
use proto::{BookingId, Code, PaymentId, TripId, WallMs};

impl Machine {
    /// Keeps the trip of a cancelled booking in the state, if its driver may yet report a ride.
    pub(super) fn expect_late_ride(&mut self, booking: &Booking) {
        let may_be_driven =
            |it: &&Trip| pickup::was_taken_from_driver(it) && pickup::may_have_rider(it);
        if let Some(id) =
            booking.trip.filter(|id| self.trips.get(id).filter(may_be_driven).is_some())
            && let Some(trip) = self.trips.edit(&id)
        {
            pickup::edit_notes(trip, |notes| notes.may_be_driven = Some(true));
        }
    }

    /// Takes a driver's step of a cancelled trip. `None` if it has nothing to do with a late ride.
    pub(super) fn take_late_step(
        &mut self,
        id: TripId,
        step: &TripStep,
        initiator: StepInitiator,
        stamp: Stamp,
        effects: &mut Effects,
    ) -> Option<Outcome> {
        let (trip, report) = (self.trips.get(&id)?, initiator.car.report);
        if effects.rules.bills_late_rides {
            let ride = late_ride::resume(trip, step, report, stamp)?;
            let taken = self.step_late_ride(ride, step, initiator, stamp, effects);
            return Some(taken.map(|()| Entity::Trip(Box::new(self.trips[&id].clone()))));
        }
        if effects.rules.notes_unbilled_rides && late_ride::is_late_report(trip, step, report) {
            self.note_unbilled_ride(stamp.at, id);
        }
        None
    }

    fn step_late_ride(
        &mut self,
        mut ride: Trip,
        step: &TripStep,
        initiator: StepInitiator,
        stamp: Stamp,
        effects: &mut Effects,
    ) -> Result<(), Code> {
        let (id, booking) = (ride.id, ride.booking);
        let method = self.bookings.get(&booking).ok_or(Code::BookingNotFound)?.method;
        let trip = self.trips.edit(&id).ok_or(Code::TripNotFound)?;
        let is_new = trip.late_ride.is_none();
        if is_new {
            // The fee may have changed how the trip is paid.
            ride.collection = method.collection();
        }
        let was_over = ride.state.is_over();
        trip::next_state(ride.state, step).or(Err(Code::TripCancelled))?;
        if let Err(refusal) = trip::step(&mut ride, step, initiator, stamp, &mut Vec::new()) {
            // A wrong delivery code counts.
            trip.handover = ride.handover;
            return Err(refusal);
        }
        ride.review = ride.bill.map(|_| ReviewReason::LateRide);
        late_ride::store(trip, ride.clone());
        if is_new {
            self.note_unbilled_ride(stamp.at, id);
            self.stop_replacement(stamp.at, booking, |_| false, effects);
        }
        if was_over {
            self.report_late_cash(stamp.at, &ride, effects);
        } else if ride.state == TripState::Completed {
            self.bill_late_ride(stamp.at, &ride, effects);
        }
        Ok(())
    }

    /// Cancels a trip that has had no step for a day. If it had started, the office gets its bill.
    pub(super) fn abandon_trip(&mut self, at: WallMs, id: TripId, effects: &mut Effects) {
        let Some(trip) = self.trips.get(&id) else { return };
        let stamp = Stamp { at, region: trip.booking.region() };
        let ride = late_ride::of_abandoned(trip, stamp).filter(|_| effects.rules.bills_late_rides);
        if !trip.state.is_over() {
            let _has_ended = self.end_booking(stamp, trip.booking, Reason::Abandoned, effects);
        }
        if let Some((mut ride, trip)) = ride.zip(self.trips.edit(&id)) {
            ride.review = Some(ReviewReason::Unproven);
            late_ride::store(trip, ride.clone());
            self.note_unbilled_ride(at, id);
            self.bill_late_ride(at, &ride, effects);
        }
    }

    /// Opens the payments of a late ride that has ended. The office decides about a sponsor's
    /// share.
    fn bill_late_ride(&mut self, at: WallMs, ride: &Trip, effects: &mut Effects) {
        self.open_late_payment(at, ride, effects);
        self.open_sponsors_payment(at, ride, PaymentState::Waiting(Wait::Office), effects);
    }

    /// Opens the payment of a late ride that has ended, unless others collect its fare.
    fn open_late_payment(&mut self, at: WallMs, ride: &Trip, effects: &mut Effects) -> Option<()> {
        let id = PaymentId::of_late_ride(ride.id);
        let (booking, rider) = (self.bookings.get(&ride.booking)?, self.riders.get(&ride.rider)?);
        if !self.payments.contains_key(&id) {
            payment::check_unpaid_limit(&rider).ok()?;
        }
        let collection = match ride.collection {
            // The driver is free already, so nothing makes them report the cash.
            Collection::CASH_DUE => Collection::NOT_PAID,
            // A wallet in another region pays only the bill of a trip.
            Collection::Wallet if booking.wallet_region() != ride.region => Collection::Card,
            other @ (Collection::Card
            | Collection::Wallet
            | Collection::InCar { .. }
            | Collection::Account
            | Collection::Promotion
            | Collection::External) => other,
        };
        let card = booking.card.as_ref().or(rider.card.as_ref());
        let billed = Trip { collection, ..ride.clone() };
        let opened = payment::open(&billed, booking, card, Action::ReferToOffice, at)?;
        let payment = Payment { id, breakdown: Some(ride.bill?.breakdown()), ..opened };
        self.bookings.edit(&ride.booking)?.unbilled_ride = None;
        self.share_bill(&billed, &payment);
        self.store_payment(&payment, Some(CashReceiver::Office), effects);
        Some(())
    }

    /// Applies a driver's report about the fare of a late ride. Cash in their hand needs no
    /// confirmation, because it only makes them owe tax and commission.
    fn report_late_cash(&mut self, at: WallMs, ride: &Trip, effects: &mut Effects) {
        let id = PaymentId::of_late_ride(ride.id);
        let Some(payment) = self.payments.get(&id) else { return };
        let is_undecided = payment.state == PaymentState::Waiting(Wait::Office);
        if ride.collection == Collection::CASH_PAID && payment.state != PaymentState::Processing {
            let _has_an_intent = self.record_cash(at, id, None, CashReceiver::Driver, effects);
        } else if is_undecided {
            self.open_late_payment(at, ride, effects);
        }
    }

    /// Undoes the cancellation's effects, because the late ride of a payment was paid.
    pub(super) fn confirm_late_ride(&mut self, at: WallMs, paid: &Payment, effects: &mut Effects) {
        // A driver's word about cash must not take a second car from the rider.
        if paid.is_cash_kept != Some(true) {
            self.stop_replacement(at, paid.booking, pickup::is_before_start, effects);
        }
        // The fee may be in the archive, so only the outbox can find out whether there is one.
        let fee = Earning {
            payment: PaymentId::of(paid.id.trip()),
            minor: 0,
            is_collected: false,
            kind: Some(EarningKind::FeeReturned),
            ..paid.earning()
        };
        self.riders.edit(&paid.payer).into_iter().for_each(|payer| payer.earnings.push(fee));
    }

    /// Cancels what has taken the place of a lost car, free of charge: a search, or a trip for
    /// which `stops_trip` is true.
    fn stop_replacement(
        &mut self,
        at: WallMs,
        first: BookingId,
        stops_trip: fn(&Trip) -> bool,
        effects: &mut Effects,
    ) {
        let next = |booking: &&Booking| self.bookings.get(&booking.replaced_by?);
        let Some(last) = std::iter::successors(self.bookings.get(&first), next).last() else {
            return;
        };
        let trip = last.trip.and_then(|id| self.trips.get(&id));
        if trip.map_or(last.state.is_searching(), stops_trip)
            && transfer::leaving_to(last).is_none()
        {
            let stamp = Stamp { at, region: trip.map_or(last.id.region(), |it| it.region) };
            let _was_open = self.end_booking(stamp, last.id, Reason::InEarlierCar, effects);
        }
    }
}
