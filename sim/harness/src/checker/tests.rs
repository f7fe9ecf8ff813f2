//! Each invariant has a history that violates only this invariant. One history violates none. Slow
//! responses must not count as violations.

use super::*;
use crate::history::{DriverAtEnd, Operation};
use proto::{OfferId, Slot, WallMs};

fn booking(n: u64) -> BookingId {
    BookingId::generate(Slot(1), WallMs(1), n)
}
fn trip(n: u64) -> TripId {
    TripId::generate(Slot(1), WallMs(1), n)
}
fn driver(n: u64) -> DriverId {
    DriverId::from_raw(n)
}

/// The history and the final state of a test.
#[derive(Default)]
struct Run {
    seen: Vec<Observation>,
    at_end: AtEnd,
}

impl Run {
    fn observe(&mut self, at_ms: u64, operation: Operation) {
        self.seen.push(Observation { at_ms, operation });
    }

    fn accept(&mut self, at_ms: u64, b: u64, t: u64, d: u64) {
        let offer = OfferId::generate(Slot(1), WallMs(1), t);
        let booking = booking(b);
        let trip = trip(t);
        let driver = driver(d);
        self.observe(at_ms, Operation::AcceptAcked { offer, booking, trip, driver });
    }

    fn step(&mut self, sent_ms: u64, acked_ms: u64, t: u64, d: u64, step: Step) {
        let trip = trip(t);
        let driver = driver(d);
        self.observe(sent_ms, Operation::StepRequested { trip, driver, step });
        self.observe(acked_ms, Operation::StepAcked { trip, driver, step });
    }

    /// Adds booking `b`, which driver `d` serves as trip `t` from `from_ms` to `to_ms`.
    fn ride(&mut self, b: u64, t: u64, d: u64, from_ms: u64, to_ms: u64) {
        self.observe(0, Operation::DriverAcked { driver: driver(d) });
        let rider = RiderId::from_raw(b);
        self.observe(
            from_ms,
            Operation::BookingAcked { booking: booking(b), rider, sent_ms: from_ms },
        );
        self.accept(from_ms + 10, b, t, d);
        self.step(from_ms + 20, from_ms + 21, t, d, Step::Arrive);
        self.step(from_ms + 30, from_ms + 31, t, d, Step::Start);
        self.step(to_ms - 10, to_ms, t, d, Step::End);
        self.keep_driver(d, None);
        self.keep_booking(b, BookingStatus::Completed, Some((d, t)));
        let path = vec![
            (TripStatus::DriverAssigned, from_ms + 5),
            (TripStatus::DriverArrived, from_ms + 20),
            (TripStatus::InProgress, from_ms + 30),
            (TripStatus::Completed, to_ms - 5),
        ];
        self.keep_trip(t, b, d, TripStatus::Completed, path);
    }

    fn keep_driver(&mut self, d: u64, on: Option<u64>) {
        let record = DriverAtEnd { city: 1, trip: on.map(trip), booking: None, next: None };
        self.at_end.drivers.insert(driver(d), Read::Is(record));
    }

    fn keep_booking(&mut self, b: u64, status: BookingStatus, with: Option<(u64, u64)>) {
        let has = with.map(|with| driver(with.0));
        let on = with.map(|with| trip(with.1));
        let record = BookingAtEnd {
            status,
            driver: has,
            trip: on,
            changes: 0,
            shared_seats: None,
            is_replaced: false,
        };
        self.at_end.bookings.insert(booking(b), Read::Is(record));
    }

    fn keep_trip(
        &mut self,
        t: u64,
        b: u64,
        d: u64,
        status: TripStatus,
        path: Vec<(TripStatus, u64)>,
    ) {
        let booking = booking(b);
        let driver = driver(d);
        let reassigned = false;
        let record = TripAtEnd {
            booking,
            driver,
            status,
            path,
            reassigned,
            rebooked: false,
            is_next: false,
            seats: 4,
        };
        self.at_end.trips.insert(trip(t), Read::Is(record));
    }

    fn verdict(&self) -> Vec<String> {
        let violations = check(&self.seen, &self.at_end);
        violations
            .iter()
            .map(|violation| format!("{}: {violation}", violation.invariant()))
            .collect()
    }

    /// Checks that there is exactly one violation, and that its text contains all these parts.
    fn is_guilty_of(&self, parts: &[&str]) {
        let verdict = self.verdict();
        assert_eq!(verdict.len(), 1, "{verdict:#?}");
        for part in parts {
            assert!(verdict[0].contains(part), "{} should name {part}", verdict[0]);
        }
    }
}

/// Driver 1 serves bookings 1 and 2, and driver 2 serves booking 3.
fn clean() -> Run {
    let mut run = Run::default();
    run.ride(1, 11, 1, 0, 1000);
    run.ride(2, 12, 1, 1000, 2000);
    run.ride(3, 13, 2, 500, 1500);
    run
}

#[test]
fn a_clean_run_has_no_violation() {
    assert_eq!(clean().verdict(), Vec::<String>::new());
}

#[test]
fn an_empty_history_has_no_violation() {
    assert_eq!(check(&[], &AtEnd::default()), vec![]);
}

#[test]
fn a_booking_that_was_acked_and_is_gone_is_lost() {
    let mut run = Run::default();
    let rider = RiderId::from_raw(1);
    run.observe(1, Operation::BookingAcked { booking: booking(1), rider, sent_ms: 0 });
    run.at_end.bookings.insert(booking(1), Read::Missing("404 BOOKING_NOT_FOUND".into()));
    run.is_guilty_of(&["lost", &booking(1).to_string(), &rider.to_string(), "404"]);
}

#[test]
fn a_driver_who_was_registered_and_is_gone_is_lost() {
    let mut run = Run::default();
    run.observe(1, Operation::DriverAcked { driver: driver(4) });
    run.at_end.drivers.insert(driver(4), Read::Missing("404".into()));
    run.is_guilty_of(&["lost", &driver(4).to_string()]);
}

#[test]
fn an_assignment_that_is_gone_from_the_booking_is_lost() {
    let mut run = clean();
    run.keep_booking(3, BookingStatus::Completed, Some((1, 99)));
    run.is_guilty_of(&[
        "lost",
        &booking(3).to_string(),
        &driver(2).to_string(),
        &trip(13).to_string(),
    ]);
}

#[test]
fn an_assignment_whose_trip_belongs_to_another_is_lost() {
    let mut run = clean();
    let path = vec![
        (TripStatus::DriverAssigned, 505),
        (TripStatus::DriverArrived, 520),
        (TripStatus::InProgress, 530),
        (TripStatus::Completed, 1495),
    ];
    run.keep_trip(13, 3, 7, TripStatus::Completed, path);
    run.is_guilty_of(&["lost", &driver(2).to_string(), &driver(7).to_string()]);
}

#[test]
fn a_step_that_was_acked_and_is_missing_is_lost() {
    let whole = [
        (TripStatus::DriverAssigned, 505),
        (TripStatus::DriverArrived, 520),
        (TripStatus::InProgress, 530),
        (TripStatus::Completed, 1495),
    ];
    for (missing, name) in
        [(TripStatus::DriverArrived, "arrive"), (TripStatus::InProgress, "start")]
    {
        let mut run = clean();
        let path = whole.iter().copied().filter(|(to, _)| *to != missing).collect();
        run.keep_trip(13, 3, 2, TripStatus::Completed, path);
        run.is_guilty_of(&["lost", name, &trip(13).to_string()]);
    }
}

#[test]
fn an_end_that_was_acked_and_is_missing_is_lost_and_its_booking_has_not_ended() {
    let mut run = clean();
    let path = vec![
        (TripStatus::DriverAssigned, 505),
        (TripStatus::DriverArrived, 520),
        (TripStatus::InProgress, 530),
    ];
    run.keep_trip(13, 3, 2, TripStatus::InProgress, path);
    run.keep_booking(3, BookingStatus::Assigned, Some((2, 13)));
    let verdict = run.verdict();
    assert!(verdict.iter().any(|v| v.starts_with("lost: end of trip")), "{verdict:#?}");
    assert!(verdict.iter().any(|v| v.starts_with("not ended: booking")), "{verdict:#?}");
}

#[test]
fn a_cancellation_that_was_acked_and_undone_is_lost() {
    let mut run = clean();
    let rider = RiderId::from_raw(9);
    run.observe(1, Operation::BookingAcked { booking: booking(9), rider, sent_ms: 0 });
    run.observe(50, Operation::CancelRequested { booking: booking(9) });
    run.observe(60, Operation::CancelAcked { booking: booking(9) });
    run.keep_booking(9, BookingStatus::RequestExpired, None);
    run.is_guilty_of(&["lost", &booking(9).to_string(), "cancelled", "RequestExpired"]);
}

#[test]
fn two_trips_of_one_driver_at_once_are_named_by_both_kinds_of_evidence() {
    let mut run = clean();
    // Driver 1 gets booking 4 while trip 11 is not over.
    run.ride(4, 14, 1, 400, 900);
    let verdict = run.verdict();
    assert_eq!(verdict.len(), 2, "{verdict:#?}");
    for v in &verdict {
        for id in [driver(1).to_string(), trip(11).to_string(), trip(14).to_string()] {
            assert!(v.contains(&id), "{v} should name {id}");
        }
    }
    for kind in ["responses", "records"] {
        assert!(verdict.iter().any(|v| v.contains(kind)), "{verdict:#?}");
    }
}

#[test]
fn two_trips_that_show_in_the_records_alone_are_found() {
    let mut run = clean();
    let path = vec![(TripStatus::DriverAssigned, 600), (TripStatus::Cancelled, 800)];
    run.keep_trip(14, 4, 2, TripStatus::Cancelled, path);
    run.is_guilty_of(&["two trips", "records", &driver(2).to_string(), &trip(14).to_string()]);
}

#[test]
fn a_trip_that_never_ends_overlaps_every_later_one() {
    let mut run = Run::default();
    run.accept(10, 1, 11, 1);
    run.accept(900_000, 2, 12, 1);
    let spans = check(&run.seen, &AtEnd::default());
    let two = spans.iter().filter(|v| matches!(v, Violation::TwoTrips { .. })).count();
    assert_eq!(two, 1, "{spans:#?}");
}

#[test]
fn an_end_whose_response_was_slow_is_no_overlap() {
    let mut run = Run::default();
    run.ride(1, 11, 1, 0, 1000);
    // The request to end trip 11 was sent at 990 and got its response at 6000, after retries. The
    // cluster had freed the driver at once, and the driver accepted the next offer in between.
    run.seen.retain(|seen| seen.at_ms != 1000);
    let trip_11 = trip(11);
    let driver_1 = driver(1);
    run.observe(6000, Operation::StepAcked { trip: trip_11, driver: driver_1, step: Step::End });
    run.ride(2, 12, 1, 1000, 9000);
    assert_eq!(run.verdict(), Vec::<String>::new());
}

#[test]
fn stamps_of_two_partitions_may_cross_by_a_moment() {
    let mut run = clean();
    let path = vec![
        (TripStatus::DriverAssigned, 995 - CLOCK_SKEW_TOLERANCE_MS),
        (TripStatus::DriverArrived, 1020),
        (TripStatus::InProgress, 1030),
        (TripStatus::Completed, 1995),
    ];
    run.keep_trip(12, 2, 1, TripStatus::Completed, path);
    assert_eq!(run.verdict(), Vec::<String>::new());
}

#[test]
fn a_booking_with_two_drivers_is_named() {
    let mut run = clean();
    run.accept(600, 3, 15, 5);
    let path = vec![(TripStatus::DriverAssigned, 600), (TripStatus::Completed, 700)];
    run.keep_trip(15, 3, 5, TripStatus::Completed, path);
    let verdict = run.verdict();
    let two: Vec<_> = verdict.iter().filter(|v| v.starts_with("two drivers")).collect();
    assert_eq!(two.len(), 2, "{verdict:#?}");
    for v in two {
        for id in [booking(3).to_string(), driver(2).to_string(), driver(5).to_string()] {
            assert!(v.contains(&id), "{v} should name {id}");
        }
    }
}

#[test]
fn a_booking_reassigned_after_a_cancelled_trip_has_one_driver() {
    let mut run = Run::default();
    run.ride(1, 11, 1, 1000, 2000);
    run.accept(500, 1, 10, 2);
    let path = vec![(TripStatus::DriverAssigned, 500), (TripStatus::Cancelled, 900)];
    run.keep_trip(10, 1, 2, TripStatus::Cancelled, path);
    assert_eq!(run.verdict(), Vec::<String>::new());
}

/// Driver 2 has booking 1 until it changes to driver 1, who is shown an offer of it at 900. Driver
/// 2 then serves booking 2. Driver 2's own accept gets its response at `told_ms`.
fn reassigned(told_ms: u64, until_ms: u64) -> Run {
    let mut run = Run::default();
    run.accept(told_ms, 1, 10, 2);
    let offer = OfferId::generate(Slot(1), WallMs(1), 11);
    run.observe(900, Operation::OfferSeen { offer, booking: booking(1), driver: driver(1) });
    run.ride(1, 11, 1, 1000, 2000);
    run.ride(2, 12, 2, 1010, 3000);
    let path = vec![(TripStatus::DriverAssigned, 505), (TripStatus::Cancelled, until_ms)];
    let booking = booking(1);
    let driver = driver(2);
    let status = TripStatus::Cancelled;
    let record = TripAtEnd {
        booking,
        driver,
        status,
        path,
        reassigned: true,
        rebooked: false,
        is_next: false,
        seats: 4,
    };
    run.at_end.trips.insert(trip(10), Read::Is(record));
    run
}

#[test]
fn a_booking_may_leave_its_driver_in_the_moment_in_which_it_has_a_better_one() {
    assert_eq!(reassigned(500, 1005).verdict(), Vec::<String>::new());
    reassigned(500, 1004).is_guilty_of(&["left alone", &trip(10).to_string()]);
    let mut arrived = reassigned(500, 1005);
    if let Some(Read::Is(record)) = arrived.at_end.trips.get_mut(&trip(10)) {
        record.path.insert(1, (TripStatus::DriverArrived, 600));
    }
    arrived.is_guilty_of(&["left alone", &booking(1).to_string()]);
}

#[test]
fn a_driver_whose_accept_returns_after_an_offer_to_another_may_be_on_the_next_trip() {
    let mut run = reassigned(1200, 1005);
    let offer = OfferId::generate(Slot(1), WallMs(1), 10);
    run.observe(490, Operation::OfferSeen { offer, booking: booking(1), driver: driver(2) });
    assert_eq!(run.verdict(), Vec::<String>::new());
}

#[test]
fn a_driver_who_was_not_left_has_two_trips_all_the_same() {
    let mut run = reassigned(500, 1005);
    if let Some(Read::Is(record)) = run.at_end.trips.get_mut(&trip(10)) {
        record.reassigned = false;
    }
    run.is_guilty_of(&["two trips", &driver(2).to_string(), "responses"]);
}

#[test]
fn a_booking_that_still_waits_has_not_ended() {
    for status in [BookingStatus::Pending, BookingStatus::Assigned] {
        let mut run = Run::default();
        run.keep_booking(1, status, None);
        run.is_guilty_of(&["not ended", &booking(1).to_string()]);
    }
}

#[test]
fn a_rider_who_got_no_response_is_named() {
    let mut run = clean();
    run.observe(7, Operation::BookingUnsettled { rider: RiderId::from_raw(77) });
    run.is_guilty_of(&["no response", &RiderId::from_raw(77).to_string()]);
}

#[test]
fn a_driver_committed_to_a_trip_that_is_over_was_left_behind() {
    let mut run = clean();
    run.keep_driver(2, Some(13));
    run.is_guilty_of(&["left behind", &driver(2).to_string(), &trip(13).to_string()]);
}

#[test]
fn a_driver_bound_to_a_booking_that_is_over_was_left_behind() {
    let mut run = clean();
    let bound =
        |b| Read::Is(DriverAtEnd { city: 1, trip: None, booking: None, next: Some(booking(b)) });
    run.at_end.drivers.insert(driver(2), bound(1));
    run.is_guilty_of(&["left bound", &driver(2).to_string(), &booking(1).to_string()]);
}

/// Returns the violated invariants if one driver has rides with these shared seats at the same
/// time.
fn together(rides: &[Option<u8>]) -> Vec<&'static str> {
    let mut run = Run::default();
    for (n, seats) in (1..).zip(rides) {
        run.ride(n, n, 1, 1_000 * n, 9_000);
        let Some(Read::Is(record)) = run.at_end.bookings.get_mut(&booking(n)) else {
            unreachable!()
        };
        record.shared_seats = *seats;
    }
    let mut found: Vec<_> =
        check(&run.seen, &run.at_end).iter().map(Violation::invariant).collect();
    found.dedup();
    found
}

#[test]
fn riders_who_share_must_fit_into_the_car_and_never_meet_a_private_ride() {
    assert_eq!(together(&[Some(2), Some(1), Some(1)]), [""; 0]);
    assert_eq!(together(&[Some(2), Some(1), Some(2)]), ["overfilled"]);
    assert_eq!(together(&[Some(1), None]), ["two trips at once"]);
    assert_eq!(together(&[None, Some(1)]), ["two trips at once"]);
}

#[test]
fn a_next_ride_may_be_accepted_during_another_trip_but_not_begin() {
    for (arrives_ms, violations) in [(5_500, 0), (3_000, 2)] {
        let mut run = Run::default();
        run.ride(1, 1, 1, 1_000, 5_000);
        run.ride(2, 2, 1, arrives_ms, 9_000);
        run.accept(2_000, 2, 2, 1);
        let Some(Read::Is(record)) = run.at_end.trips.get_mut(&trip(2)) else { unreachable!() };
        (record.is_next, record.path[0].1) = (true, 2_000);
        assert_eq!(run.verdict().len(), violations, "{:#?}", run.verdict());
    }
}

#[test]
fn an_unreadable_record_is_a_violation() {
    let mut run = clean();
    run.at_end.trips.insert(trip(13), Read::NoResponse);
    run.is_guilty_of(&["unreadable", &trip(13).to_string()]);
    let mut run = clean();
    run.at_end.bookings.remove(&booking(3));
    run.is_guilty_of(&["unreadable", &booking(3).to_string()]);
}

#[test]
fn a_booking_may_be_cheaper_than_shown_but_not_dearer() {
    let mut run = clean();
    run.observe(1, Operation::priced(booking(1), 1.5, 1.2));
    run.observe(1, Operation::priced(booking(2), 1.5, 1.5));
    assert_eq!(run.verdict(), Vec::<String>::new());
    run.observe(1, Operation::priced(booking(3), 1.2, 1.3));
    run.is_guilty_of(&["dearer than shown", &booking(3).to_string(), "13000", "12000"]);
}
