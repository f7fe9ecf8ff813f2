//! After the loss of a region, the rides on drivers' phones go on in the next one, and those that
//! had ended stay ended. The checker's invariants of a lost region assume that no request is in
//! progress at the loss, and that riders wait for their drivers. In a simulation run, some trips
//! must be left out.

use proto::{BookingId, RegionId, TripId};
use sim_harness::checker::lost_region::LostRegion;
use sim_harness::checker::{self, Evidence, Violation};
use sim_harness::history::{AtEnd, Observation, Operation, PhoneObservation, Step};
use std::collections::{BTreeMap, BTreeSet};

/// Compares a run in which clients moved to another region with the records there. Returns the
/// violations, and the number of trips that went on there.
pub fn check(observations: &[Observation], at_end: &AtEnd) -> (Vec<Violation>, usize) {
    let mut lost = LostRegion::of(observations, at_end);
    let certain = must_go_on(observations);
    lost.stored.retain(|trip| certain.contains(trip));
    lost.restored.retain(|trip| certain.contains(trip));
    let mut found = checker::check(&lost.kept, at_end);
    found.retain(|one| !may_overlap(one));
    found.extend(lost.check());
    (found, lost.restored.len())
}

/// Whether a driver has a trip whose rider is not aboard yet. Such a trip cannot end while no
/// region serves, so it goes on in the next one.
pub fn has_trip_before_pickup(observations: &[Observation]) -> bool {
    let mut trips = must_go_on(observations);
    for Observation { operation, .. } in observations {
        if let Operation::StepRequested { trip, step: Step::Start, .. } = operation {
            trips.remove(trip);
        }
    }
    !trips.is_empty()
}

/// Returns the trips that must go on in the next region if a phone has a copy.
///
/// Others may be over: because their driver had sent a request to end them, or a client one to
/// cancel them later. Or their rider did not know the booking, and has booked again.
fn must_go_on(observations: &[Observation]) -> BTreeSet<TripId> {
    let moved = |one: &Observation| {
        matches!(one.operation, Operation::Phone(PhoneObservation::Moved { .. }))
    };
    let mut known: BTreeSet<BookingId> = BTreeSet::new();
    let mut trips: BTreeMap<TripId, BookingId> = BTreeMap::new();
    for Observation { operation, .. } in observations.iter().take_while(|one| !moved(one)) {
        if let Operation::BookingAcked { booking, .. } = operation {
            known.insert(*booking);
        }
        if let Operation::AcceptAcked { booking, trip, .. } = operation {
            trips.insert(*trip, *booking);
        }
        if let Operation::StepRequested { trip, step: Step::End, .. } = operation {
            trips.remove(trip);
        }
    }
    for Observation { operation, .. } in observations {
        if let Operation::CancelRequested { booking } = operation {
            known.remove(booking);
        }
    }
    trips.retain(|_, booking| known.contains(booking));
    trips.into_keys().collect()
}

/// Whether two trips of a driver may overlap in the records at the end. A trip that had ended in
/// the first region may end again in the next one, after other trips of the same driver.
fn may_overlap(found: &Violation) -> bool {
    if let Violation::TwoTrips { first, second, evidence: Evidence::Records, .. } = found {
        [first, second].iter().any(|trip| trip.region() == RegionId::FIRST)
    } else {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{DriverId, OfferId, RiderId, Slot, WallMs};

    fn booking(n: u64) -> BookingId {
        BookingId::generate(Slot(1), WallMs(1), n)
    }
    fn trip(n: u64) -> TripId {
        TripId::generate(Slot(1), WallMs(1), n)
    }

    #[test]
    fn a_trip_must_go_on_unless_it_may_be_over_or_its_rider_may_have_booked_again() {
        let driver = DriverId::from_raw(1);
        let offer = OfferId::generate(Slot(1), WallMs(1), 1);
        let rider = RiderId::from_raw(1);
        let acked = |n| Operation::BookingAcked { booking: booking(n), rider, sent_ms: 0 };
        let accepted =
            |n| Operation::AcceptAcked { offer, booking: booking(n), trip: trip(n), driver };
        let end = |n| Operation::StepRequested { trip: trip(n), driver, step: Step::End };
        let history = [
            acked(1),
            accepted(1),
            acked(2),
            accepted(2),
            end(2),
            accepted(3),
            acked(4),
            accepted(4),
            Operation::Phone(PhoneObservation::Moved { region: 2 }),
            end(1),
            Operation::CancelRequested { booking: booking(4) },
            acked(5),
            accepted(5),
        ];
        let seen: Vec<Observation> =
            history.into_iter().map(|operation| Observation { at_ms: 0, operation }).collect();
        assert_eq!(must_go_on(&seen), BTreeSet::from([trip(1)]));
    }

    #[test]
    fn records_of_the_next_region_show_overlaps_of_its_own_trips() {
        let two = RegionId::new(2).unwrap();
        let found = |second: TripId| Violation::TwoTrips {
            driver: DriverId::from_raw(1),
            first: trip(1).made_in(two),
            second,
            from_ms: 0,
            evidence: Evidence::Records,
        };
        assert!(may_overlap(&found(trip(2))));
        assert!(!may_overlap(&found(trip(2).made_in(two))));
    }
}
