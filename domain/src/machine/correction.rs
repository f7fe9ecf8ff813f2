//! When a wrong clock is corrected, all that measures a duration moves with the time. For example, a ride that
//! started a minute ago "tomorrow" has then started a minute ago today, and its meter goes on.
//!
//! What has ended keeps its dates. So do times that a person has chosen, such as that of a pickup.

use super::Machine;
use proto::record::Trip;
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
            correction.apply(&mut payment.tried_at);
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
    for Meter { anchor, settled_at, waiting, outliers: astray, .. } in
        [&mut trip.meter, &mut trip.live]
    {
        if anchor.is_some() {
            correction.apply(settled_at);
        }
        for point in anchor.iter_mut().chain(&mut *waiting).chain(astray) {
            correction.apply(&mut point.recorded_at);
        }
        waiting.sort_by_key(|point| point.recorded_at);
        waiting.dedup_by_key(|point| point.recorded_at);
    }
}
