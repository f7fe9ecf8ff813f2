//! What may be lost with a region, and what must be in the next one.
//!
//! Each observation before the clients moved comes from the lost region, and each later one from
//! the next. A trip may be missing there if it was over, or if no phone had a copy. A booking may
//! be missing if it had no such trip. What remains of the history must obey all other invariants,
//! as if there had been one region.

use super::Violation;
use super::phones::PhoneInvariant;
use crate::history::{AtEnd, Observation, Operation, PhoneObservation, Read, Step, TripAtEnd};
use api::TripStatus;
use proto::{RiderId, TripId};
use std::collections::{BTreeMap, BTreeSet};

/// The share of the stored trips that must be restored, in basis points.
const RESTORED_MIN_BP: usize = 9_999;

/// The trips of a lost region.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LostRegion {
    /// The trips that were under way, by what drivers knew.
    pub under_way: BTreeSet<TripId>,
    /// Trips under way of which a phone had a copy.
    pub stored: BTreeSet<TripId>,
    /// How many steps were confirmed to a driver, and not on their phone. A response lacks its copy
    /// only if the region could not read the trip in time.
    pub steps_not_stored: usize,
    /// Stored trips that the next region has, with all steps of the copy.
    pub restored: BTreeSet<TripId>,
    /// The trips that the next region has, although phones knew that they were over.
    pub came_back: BTreeSet<TripId>,
    /// The riders who booked in both regions.
    pub booked_again: BTreeSet<RiderId>,
    /// The history without what may be lost.
    pub kept: Vec<Observation>,
}

/// The newest copy of a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NewestCopy {
    over: bool,
    step: u32,
}

/// What was known about trips in the lost region.
#[derive(Debug, Default)]
struct KnownTrips {
    trips: BTreeSet<TripId>,
    ended: BTreeSet<TripId>,
    copies: BTreeMap<TripId, NewestCopy>,
    riders: BTreeSet<RiderId>,
}

impl KnownTrips {
    fn of(observations: &[Observation]) -> Self {
        let mut known = Self::default();
        for Observation { operation, .. } in observations {
            match operation {
                Operation::BookingAcked { rider, .. } => {
                    known.riders.insert(*rider);
                }
                Operation::AcceptAcked { trip, .. } => {
                    known.trips.insert(*trip);
                }
                Operation::StepAcked { trip, step, .. } => {
                    known.trips.insert(*trip);
                    if *step == Step::End {
                        known.ended.insert(*trip);
                    }
                }
                Operation::Phone(PhoneObservation::Stored { trip, step, over, .. }) => {
                    known.trips.insert(*trip);
                    let copy = NewestCopy { over: *over, step: *step };
                    let newest = known.copies.entry(*trip).or_insert(copy);
                    *newest = copy.max(*newest);
                }
                Operation::DriverAcked { .. }
                | Operation::BookingUnsettled { .. }
                | Operation::CancelRequested { .. }
                | Operation::CancelAcked { .. }
                | Operation::OfferSeen { .. }
                | Operation::StepRequested { .. }
                | Operation::Shown(_)
                | Operation::Refused { .. }
                | Operation::Unsettled { .. }
                | Operation::Priced { .. }
                | Operation::Dispatch(_)
                | Operation::Payment(_)
                | Operation::Incident(_)
                | Operation::Phone(PhoneObservation::Moved { .. }) => {}
            }
        }
        known
    }
}

/// Returns the observations in the lost region, and those after the move to the next one.
pub fn split_at_move(observations: &[Observation]) -> (&[Observation], &[Observation]) {
    let moved = observations.iter().position(Observation::is_move);
    observations.split_at(moved.unwrap_or(observations.len()))
}

impl LostRegion {
    /// Compares a run in which clients moved to another region with the records there.
    pub fn of(observations: &[Observation], at_end: &AtEnd) -> Self {
        let (before, after) = split_at_move(observations);
        let known = KnownTrips::of(before);
        let is_over = |trip: &TripId| {
            known.ended.contains(trip) || known.copies.get(trip).is_some_and(|copy| copy.over)
        };
        let steps = before.iter().filter_map(|one| one.operation.confirmed_step());
        let is_stored = |(trip, step): &(TripId, u32)| {
            known.copies.get(trip).is_some_and(|copy| copy.over || copy.step >= *step)
        };
        let steps_not_stored = steps.filter(|it| !is_stored(it)).count();
        let mut lost = Self { steps_not_stored, ..Self::default() };
        for trip in &known.trips {
            let record = at_end.trips.get(trip).and_then(Read::is);
            let copy = known.copies.get(trip);
            if copy.is_some_and(|copy| copy.over) && record.is_some() {
                lost.came_back.insert(*trip);
            }
            if is_over(trip) {
                continue;
            }
            lost.under_way.insert(*trip);
            let Some(copy) = copy else { continue };
            lost.stored.insert(*trip);
            if record.and_then(restored_steps).is_some_and(|steps| steps >= copy.step as usize) {
                lost.restored.insert(*trip);
            }
        }
        lost.booked_again =
            KnownTrips::of(after).riders.intersection(&known.riders).copied().collect();
        let kept = before.iter().filter(|one| must_be_kept(&one.operation, at_end));
        lost.kept = kept.chain(after).cloned().collect();
        lost
    }

    /// Returns the violations of the loss. [`super::check`] finds all others in the kept history.
    pub fn check(&self) -> Vec<Violation> {
        let mut found = Vec::new();
        if self.restored.len() * 10_000 < self.stored.len() * RESTORED_MIN_BP {
            let missing = self.stored.difference(&self.restored);
            found.extend(missing.map(|trip| {
                let what = format!("trip {trip} was on a phone, but the next region lacks it");
                PhoneInvariant::Restored.violation(what)
            }));
        }
        found.extend(self.came_back.iter().map(|trip| {
            let what = format!("trip {trip} was over on a phone, but the next region has it");
            PhoneInvariant::Over.violation(what)
        }));
        found
    }
}

/// Whether a trip was not cancelled. A restored trip is cancelled if its rider has another one.
fn is_alive(record: &TripAtEnd) -> bool {
    record.status != TripStatus::Cancelled
}

/// Returns how many steps of a trip the next region has, or `None` if the ride did not go on. After
/// an outage, that region may rightly cancel a trip to give its waiting rider another car.
fn restored_steps(record: &TripAtEnd) -> Option<usize> {
    let goes_on = is_alive(record) || record.reassigned || record.rebooked;
    let steps = record.path.iter().filter(|(status, _)| *status != TripStatus::Cancelled);
    goes_on.then(|| steps.count())
}

/// Whether an observation in the lost region must agree with the records of the next one.
fn must_be_kept(what: &Operation, at_end: &AtEnd) -> bool {
    let trip = |trip: &TripId| at_end.trips.get(trip).and_then(Read::is).is_some_and(is_alive);
    match what {
        Operation::BookingAcked { booking, .. }
        | Operation::CancelRequested { booking }
        | Operation::CancelAcked { booking } => {
            at_end.bookings.get(booking).and_then(Read::is).is_some()
        }
        Operation::AcceptAcked { trip: id, .. }
        | Operation::StepRequested { trip: id, .. }
        | Operation::StepAcked { trip: id, .. }
        | Operation::Phone(PhoneObservation::Stored { trip: id, .. }) => trip(id),
        // The next region may lack the last steps until the driver repeats them.
        Operation::Shown(_) => false,
        Operation::DriverAcked { .. }
        | Operation::BookingUnsettled { .. }
        | Operation::OfferSeen { .. }
        | Operation::Refused { .. }
        | Operation::Unsettled { .. }
        | Operation::Priced { .. }
        | Operation::Dispatch(_)
        | Operation::Payment(_)
        | Operation::Incident(_)
        | Operation::Phone(PhoneObservation::Moved { .. }) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::check;
    use crate::history::{BookingAtEnd, DriverAtEnd};
    use api::BookingStatus;
    use proto::{BookingId, DriverId, OfferId, Slot, WallMs};

    fn booking(n: u64) -> BookingId {
        BookingId::generate(Slot(1), WallMs(1), n)
    }
    fn trip(n: u64) -> TripId {
        TripId::generate(Slot(1), WallMs(1), n)
    }

    /// Four rides: one is over, one is under way without a copy, and two are under way on phones.
    /// The next region has the last two.
    struct Run {
        seen: Vec<Observation>,
        at_end: AtEnd,
    }

    impl Run {
        fn observe(&mut self, operation: Operation) {
            let at_ms = self.seen.len() as u64 * 10;
            self.seen.push(Observation { at_ms, operation });
        }

        fn begin(&mut self, n: u64) {
            let driver = DriverId::from_raw(n);
            let rider = RiderId::from_raw(n);
            self.observe(Operation::DriverAcked { driver });
            self.observe(Operation::BookingAcked { booking: booking(n), rider, sent_ms: 0 });
            let offer = OfferId::generate(Slot(1), WallMs(1), n);
            self.observe(Operation::AcceptAcked {
                offer,
                booking: booking(n),
                trip: trip(n),
                driver,
            });
            let record = DriverAtEnd { city: 1, trip: None, booking: None, next: None };
            self.at_end.drivers.insert(driver, Read::Is(record));
            self.at_end.bookings.insert(booking(n), Read::Missing("421".into()));
            self.at_end.trips.insert(trip(n), Read::Missing("421".into()));
        }

        fn step(&mut self, n: u64, step: Step) {
            let trip = trip(n);
            let driver = DriverId::from_raw(n);
            self.observe(Operation::StepRequested { trip, driver, step });
            self.observe(Operation::StepAcked { trip, driver, step });
        }

        fn store(&mut self, n: u64, step: u32, over: bool) {
            let trip = trip(n);
            let driver = DriverId::from_raw(n);
            let stored =
                PhoneObservation::Stored { trip, driver, step, over, bytes: 800, readable: false };
            self.observe(Operation::Phone(stored));
        }

        /// The next region has the trip, with this many steps.
        fn keep(&mut self, n: u64, steps: usize) {
            let driver = DriverId::from_raw(n);
            let all = [
                TripStatus::DriverAssigned,
                TripStatus::DriverArrived,
                TripStatus::InProgress,
                TripStatus::Completed,
            ];
            let path: Vec<_> = all.into_iter().zip([1, 2, 3, 4]).take(steps).collect();
            let status = path[steps - 1].0;
            let record = TripAtEnd {
                booking: booking(n),
                driver,
                status,
                path,
                reassigned: false,
                rebooked: false,
                is_next: false,
                seats: 4,
            };
            self.at_end.trips.insert(trip(n), Read::Is(record));
            let booked = BookingAtEnd {
                status: BookingStatus::Completed,
                driver: Some(driver),
                trip: Some(trip(n)),
                changes: 0,
                shared_seats: None,
                is_replaced: false,
            };
            self.at_end.bookings.insert(booking(n), Read::Is(booked));
        }

        fn new() -> Self {
            let mut run = Self { seen: Vec::new(), at_end: AtEnd::default() };
            for n in 1..=4 {
                run.begin(n);
            }
            run.step(1, Step::Arrive);
            run.step(1, Step::Start);
            run.step(1, Step::End);
            run.store(1, 4, true);
            run.store(3, 1, false);
            run.step(3, Step::Arrive);
            run.store(3, 2, false);
            run.store(4, 1, false);
            // This step is not on the phone, so the driver repeats it.
            run.step(4, Step::Arrive);
            run.observe(Operation::Phone(PhoneObservation::Moved { region: 2 }));
            let rider = RiderId::from_raw(2);
            run.observe(Operation::BookingAcked { booking: booking(5), rider, sent_ms: 0 });
            run.keep(3, 4);
            run.keep(4, 4);
            run.keep(5, 4);
            run
        }

        fn violations(&self) -> Vec<&'static str> {
            let lost = LostRegion::of(&self.seen, &self.at_end);
            let mut found = lost.check();
            found.extend(check(&lost.kept, &self.at_end));
            found.iter().map(Violation::invariant).collect()
        }
    }

    #[test]
    fn what_was_over_or_on_no_phone_may_be_lost() {
        let run = Run::new();
        assert_eq!(run.violations(), Vec::<&str>::new());
        let lost = LostRegion::of(&run.seen, &run.at_end);
        assert_eq!(lost.under_way, BTreeSet::from([trip(2), trip(3), trip(4)]));
        assert_eq!(lost.stored, BTreeSet::from([trip(3), trip(4)]));
        assert_eq!(lost.restored, lost.stored);
        assert_eq!(lost.steps_not_stored, 2, "the acceptance of 2, and the arrival of 4");
        assert_eq!(lost.booked_again, BTreeSet::from([RiderId::from_raw(2)]));
    }

    #[test]
    fn a_trip_on_a_phone_must_be_in_the_next_region() {
        let mut run = Run::new();
        run.at_end.trips.insert(trip(3), Read::Missing("421".into()));
        run.at_end.bookings.insert(booking(3), Read::Missing("421".into()));
        assert_eq!(run.violations(), ["not restored"]);
    }

    #[test]
    fn a_restored_trip_may_be_cancelled_only_to_replace_a_driver_who_has_not_arrived() {
        // The copy of trip 3 has the arrival, and that of trip 4 does not.
        for (n, reason, is_restored) in [
            (4, "reassigned", true),
            (4, "rebooked", true),
            (4, "refused", false),
            (3, "reassigned", false),
        ] {
            let (reassigned, rebooked) = (reason == "reassigned", reason == "rebooked");
            let mut run = Run::new();
            let status = TripStatus::Cancelled;
            let path = vec![(TripStatus::DriverAssigned, 1), (status, 2)];
            let record = run.at_end.trips[&trip(n)].is().unwrap().clone();
            let cancelled =
                TripAtEnd { status, path, reassigned, rebooked, is_next: true, ..record };
            run.at_end.trips.insert(trip(n), Read::Is(cancelled));
            let lost = LostRegion::of(&run.seen, &run.at_end);
            assert_eq!(lost.restored.contains(&trip(n)), is_restored, "trip {n}, {reason}");
        }
    }

    #[test]
    fn a_trip_that_was_over_must_not_come_back() {
        let mut run = Run::new();
        run.keep(1, 4);
        assert_eq!(run.violations(), ["came back"]);
    }

    #[test]
    fn a_restored_trip_has_all_steps_of_its_copy() {
        let mut run = Run::new();
        run.keep(3, 1);
        let violations = run.violations();
        assert!(violations.contains(&"behind the phone"), "{violations:?}");
        assert!(violations.contains(&"not restored"), "{violations:?}");
    }
}
