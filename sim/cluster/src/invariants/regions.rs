//! After the loss of a region, the rides on drivers' phones go on in the next one, and those that
//! had ended stay ended. The checker's invariants of a lost region assume that no request is in
//! progress at the loss, and that riders wait for their drivers. In a simulation run, some trips
//! must be left out.

use proto::{BookingId, RegionId, TripId};
use sim_harness::checker::lost_region::{LostRegion, split_at_move};
use sim_harness::checker::payments::{self, PaymentInvariant};
use sim_harness::checker::phones::PhoneInvariant;
use sim_harness::checker::{self, Evidence, Violation};
use sim_harness::history::{AtEnd, Observation, Operation, Read, Step, TripAtEnd};
use sim_harness::payments::records::PaymentsAtEnd;
use std::collections::{BTreeMap, BTreeSet};

/// Compares a run in which clients moved to another region with the records there. Returns the
/// violations, and the number of trips that went on there. `left_behind` has the lost region's own
/// records of the trips that did not.
pub fn check(
    observations: &[Observation],
    at_end: &AtEnd,
    left_behind: &BTreeMap<TripId, TripAtEnd>,
) -> (Vec<Violation>, usize) {
    let mut lost = LostRegion::of(observations, at_end);
    let mut certain = must_go_on(observations);
    // Until the lost region reads its fence, it can replace a driver who seems silent. That ends
    // their trip, which must then stay ended. A fenced region replaces nobody.
    certain.retain(|trip| !left_behind.get(trip).is_some_and(|it| it.rebooked || it.reassigned));
    let is_there = |trip: &TripId| at_end.trips.get(trip).and_then(Read::is).is_some();
    let all_are_lost = !lost.under_way.iter().any(is_there);
    lost.stored.retain(|trip| certain.contains(trip));
    lost.restored.retain(|trip| certain.contains(trip));
    let mut found = checker::check(&lost.kept, at_end);
    found.retain(|one| !may_overlap(one));
    found.extend(lost.check());
    // A single trip may lack its copy, but if all do, the backup on the phones does not work.
    if all_are_lost && let Some(trip) = lost.under_way.intersection(&certain).next() {
        let what = format!("trip {trip} was under way, and no trip went on in the next region");
        found.push(PhoneInvariant::Restored.violation(what));
    }
    (found, lost.restored.len())
}

/// Checks the payments of a run in which clients moved to another region.
///
/// The next region obeys all invariants of payments. The accountant reads the books of the first
/// one. It may charge only once, and only for a ride that ended there: a region that
/// returns must not charge a fee for a trip that has gone on elsewhere.
pub fn check_payments(observations: &[Observation], at_end: &PaymentsAtEnd) -> Vec<Violation> {
    let (before, after) = split_at_move(observations);
    let mut may_be_billed = BTreeSet::new();
    for Observation { operation, .. } in before {
        if let Operation::StepRequested { trip, step: Step::End, .. } = operation {
            may_be_billed.insert(*trip);
        }
    }
    let is_foreign = |one: &&Observation| {
        let Operation::Payment(what) = &one.operation else { return false };
        what.payment().is_some_and(|id| at_end.is_foreign(id))
    };
    let own: Vec<_> = after.iter().filter(|one| !is_foreign(one)).cloned().collect();
    let mut found = payments::check_payments(&own, at_end);
    let mut charged = BTreeSet::new();
    for (payment, line) in at_end.foreign_charges.iter().filter_map(|it| Some((it.payment?, it))) {
        if !charged.insert(payment) {
            let what = format!("{payment} was charged again by {}", line.intent);
            found.push(Violation::Payment { rule: PaymentInvariant::Once, what });
        }
        if !may_be_billed.contains(&payment.trip()) {
            let what = format!("the lost region charged {payment}, whose trip did not end there");
            found.push(Violation::Payment { rule: PaymentInvariant::Owed, what });
        }
    }
    found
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
/// cancel them later. Or their rider did not know the booking, and has booked again. A cancellation
/// excuses no trip whose Start or End was confirmed after the move.
fn must_go_on(observations: &[Observation]) -> BTreeSet<TripId> {
    let mut known: BTreeSet<BookingId> = BTreeSet::new();
    let mut trips: BTreeMap<TripId, BookingId> = BTreeMap::new();
    for Observation { operation, .. } in split_at_move(observations).0 {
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
    let (mut cancelled, mut driven) = (BTreeSet::new(), BTreeSet::new());
    for Observation { operation, .. } in observations {
        if let Operation::CancelRequested { booking } = operation {
            cancelled.insert(*booking);
        }
    }
    for Observation { operation, .. } in split_at_move(observations).1 {
        if let Operation::StepAcked { trip, step: Step::Start | Step::End, .. } = operation {
            driven.insert(*trip);
        }
    }
    trips.retain(|trip, booking| {
        known.contains(booking) && (!cancelled.contains(booking) || driven.contains(trip))
    });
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
    use proto::{DriverId, OfferId, PaymentId, RiderId, Slot, WallMs};
    use sim_harness::history::PhoneObservation;
    use sim_harness::money::Money;
    use sim_harness::payments::records::ChargeLine;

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
    fn a_region_whose_trips_are_all_lost_violates_the_invariant_although_no_phone_had_a_copy() {
        let (driver, rider) = (DriverId::from_raw(1), RiderId::from_raw(1));
        let offer = OfferId::generate(Slot(1), WallMs(1), 1);
        let seen = [
            Operation::BookingAcked { booking: booking(1), rider, sent_ms: 0 },
            Operation::AcceptAcked { offer, booking: booking(1), trip: trip(1), driver },
            Operation::Phone(PhoneObservation::Moved { region: 2 }),
        ];
        let seen = seen.map(|operation| Observation { at_ms: 0, operation });
        let (found, _) = check(&seen, &AtEnd::default(), &BTreeMap::new());
        assert_eq!(Vec::from_iter(found.iter().map(Violation::invariant)), ["not restored"]);
    }

    #[test]
    fn a_trip_that_the_lost_region_cancelled_may_be_missing_only_if_its_driver_was_replaced() {
        let (driver, rider) = (DriverId::from_raw(1), RiderId::from_raw(1));
        let offer = OfferId::generate(Slot(1), WallMs(1), 1);
        let (booking, trip) = (booking(1), trip(1));
        let stored = PhoneObservation::Stored {
            trip,
            driver,
            step: 1,
            over: false,
            bytes: 9,
            readable: false,
        };
        let seen = [
            Operation::BookingAcked { booking, rider, sent_ms: 0 },
            Operation::Phone(stored),
            Operation::AcceptAcked { offer, booking, trip, driver },
            Operation::Phone(PhoneObservation::Moved { region: 2 }),
        ];
        let seen = seen.map(|operation| Observation { at_ms: 0, operation });
        let is_excused = |rebooked, reassigned| {
            let cancelled = TripAtEnd {
                booking,
                driver,
                status: api::TripStatus::Cancelled,
                path: Vec::new(),
                reassigned,
                rebooked,
                is_next: false,
                seats: 4,
            };
            check(&seen, &AtEnd::default(), &BTreeMap::from([(trip, cancelled)])).0.is_empty()
        };
        assert!(is_excused(true, false) && is_excused(false, true));
        assert!(!is_excused(false, false));
    }

    #[test]
    fn the_lost_region_charges_once_and_only_for_trips_that_ended_there() {
        let driver = DriverId::from_raw(1);
        let end = |n| Operation::StepRequested { trip: trip(n), driver, step: Step::End };
        let seen = [end(1), Operation::Phone(PhoneObservation::Moved { region: 2 }), end(3)];
        let seen = seen.map(|operation| Observation { at_ms: 0, operation });
        let verdict = |charged: &[u64]| {
            let charge = |n: &u64| ChargeLine {
                payment: Some(PaymentId::of(trip(*n))),
                intent: String::new(),
                money: Money { minor: 1, currency: "EUR".into() },
                at_ms: 0,
                was_declined: false,
                was_disturbed: false,
            };
            let at_end = PaymentsAtEnd {
                foreign_charges: charged.iter().map(charge).collect(),
                accounts: Some(api::Accounts { partitions: Vec::new(), partial: false }),
                ..PaymentsAtEnd::default()
            };
            let found = check_payments(&seen, &at_end);
            Vec::from_iter(found.iter().map(Violation::invariant))
        };
        assert_eq!(verdict(&[1]), Vec::<&str>::new());
        assert_eq!(verdict(&[1, 1, 3]), ["charged once", "charged what is owed"]);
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
