//! When a wrong clock is corrected, all that measures a duration moves with the time. For example,
//! a ride that started a minute ago "tomorrow" has then started a minute ago today, and its meter
//! goes on.
//!
//! What has ended keeps its dates. So do times that a person has chosen, such as that of a pickup.

use super::Machine;
use proto::record::Trip;
use proto::record::payments::{PaymentState, Wait};
use proto::record::rides::trail::Meter;
use proto::units::Correction;

impl Machine {
    pub(super) fn correct_times(&mut self, correction: Correction) {
        for trip in self.trips.edit_where(|trip| !trip.state.is_over()) {
            correct_trip(trip, correction);
        }
        for booking in self.bookings.edit_where(|booking| !booking.state.is_over()) {
            correction.apply(&mut booking.created_at);
            correction.apply(&mut booking.opened_at);
        }
        for driver in self.drivers.edit_where(|_| true) {
            correction.apply(&mut driver.idle_since);
        }
        for payment in self.payments.edit_where(|_| true) {
            let opened_at = payment.tried_at;
            correction.apply(&mut payment.tried_at);
            if let PaymentState::Waiting(Wait::Notice { charge_at }) = &mut payment.state {
                *charge_at = payment.tried_at.plus_ms(charge_at.since(opened_at));
            }
        }
        self.responses.correct_times(correction);
    }
}

fn correct_trip(trip: &mut Trip, correction: Correction) {
    for step in &mut trip.transitions {
        // The deadlines count from the assignment.
        if correction.apply(&mut step.at) && step.from.is_none() && trip.pickup_at.is_none() {
            correction.apply(&mut trip.spec.pickup_by);
            correction.apply(&mut trip.spec.dropoff_by);
        }
    }
    for meter in [&mut trip.meter, &mut trip.live] {
        if let Some(unseen) = &mut meter.unseen {
            unseen.excursion = None;
            for at in unseen.gaps.iter_mut().flat_map(|it| [&mut it.since, &mut it.until]) {
                correction.apply(at);
            }
        }
        let Meter { anchor, pending, previous, stop, waiting, heard_at, blackout, .. } = meter;
        let points = [anchor, pending, previous, stop].into_iter().flatten().chain(&mut *waiting);
        let silence = blackout.iter_mut().flat_map(|it| [&mut it.since, &mut it.until]);
        for at in points.map(|point| &mut point.recorded_at).chain(heard_at).chain(silence) {
            correction.apply(at);
        }
        waiting.sort_by_key(|point| point.recorded_at);
        waiting.dedup_by_key(|point| point.recorded_at);
    }
}
