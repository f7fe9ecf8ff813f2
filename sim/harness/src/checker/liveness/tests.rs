use super::arrivals::ArrivalStats;
use super::availability::Availability;
use super::*;
use crate::history::dispatch::EndedOffer;
use crate::history::{DriverAtEnd, Read};
use DispatchObservation::{
    Arrived, MachineOverloaded, OfferPending, Parked, Reporting, Stalled, Unavailable, WaitEnded,
};
use proto::units::METRES_PER_DEGREE;
use proto::{OfferId, RiderId, Slot, WallMs};

fn driver() -> DriverId {
    DriverId::from_raw(1)
}

fn node(number: u16) -> SocketAddr {
    ([127, 0, 0, 1], number).into()
}

fn booking(number: u64) -> BookingId {
    BookingId::generate(Slot(1), WallMs(1), number)
}

fn offer(number: u64) -> OfferId {
    OfferId::generate(Slot(1), WallMs(1), number)
}

/// The place that is so many minutes of driving from the pickup.
fn minutes_away(minutes: f64) -> Point {
    Point::from_degrees(minutes * 300.0 / METRES_PER_DEGREE, 0.0).unwrap()
}

/// One car that is parked from the start, and a booking from second 100 on.
struct Town {
    seen: Vec<Observation>,
    car_city: u16,
}

impl Town {
    fn with_car(minutes: f64) -> Self {
        Self { seen: Vec::new(), car_city: 1 }
            .at(0, Parked { driver: driver(), at: minutes_away(minutes) })
            .at(0, Reporting { driver: driver(), is_on: true, node: Some(node(1)) })
    }

    /// A town whose booking has no offer for six seconds, with a car ten minutes away.
    fn unserved() -> Self {
        Self::with_car(10.0).waits(1, 100_000..106_000, &[])
    }

    fn at(mut self, at_ms: u64, seen: DispatchObservation) -> Self {
        self.seen.push(Observation { at_ms, operation: Operation::Dispatch(seen) });
        self
    }

    fn polls(self, number: u64, took: Range<u64>, offers: &[EndedOffer]) -> Self {
        let search = Searching {
            booking: booking(number),
            city: 1,
            pickup: minutes_away(0.0),
            sent_ms: took.start,
            offers: offers.to_vec(),
        };
        self.at(took.end, DispatchObservation::Searching(search))
    }

    fn waits(self, number: u64, Range { start, end }: Range<u64>, offers: &[EndedOffer]) -> Self {
        self.polls(number, start..start, offers).polls(number, end..end, offers)
    }

    fn observes(mut self, at_ms: u64, operation: Operation) -> Self {
        self.seen.push(Observation { at_ms, operation });
        self
    }

    /// Lets the driver see an offer of another booking.
    fn offered(mut self, at_ms: u64) -> Self {
        let operation =
            Operation::OfferSeen { offer: offer(at_ms), booking: booking(0), driver: driver() };
        self.seen.push(Observation { at_ms, operation });
        self
    }

    fn finish(&mut self) -> (AtEnd, Limits) {
        self.seen.sort_by_key(|one| one.at_ms);
        let record = DriverAtEnd { city: self.car_city, trip: None, booking: None, next: None };
        let at_end = AtEnd { drivers: [(driver(), Read::Is(record))].into(), ..AtEnd::default() };
        let limits = Limits {
            within_ms: OFFER_WITHIN_MS,
            routes: Routes::straight(5.0, 1.0),
            reach_ms: 1_200_000,
            idle_ms: 20_000,
            wait_ms: 900_000,
            speed: 1.0,
            offer_ttl_ms: 15_000,
            backoff_ms: 10_000,
            offers_per_minute_max: 2,
        };
        (at_end, limits)
    }

    /// Checks a booking from second 100 on, whose rider gets no further response until `end_ms`.
    fn during(
        self,
        fault: FaultPeriod,
        end_ms: u64,
        is_offered: bool,
    ) -> (Availability, Vec<Violation>) {
        let mut town = self
            .polls(1, 100_000..102_000, &[])
            .at(end_ms, WaitEnded { booking: booking(1), is_offered });
        let (at_end, limits) = town.finish();
        availability::check(&town.seen, &at_end, &limits, &[fault])
    }

    fn check(mut self, fault: Option<Range<u64>>) -> (Coverage, Vec<Violation>) {
        let (at_end, limits) = self.finish();
        let excluded = overloads(&self.seen).into_iter().chain(fault.map(with_recovery));
        check(&self.seen, &at_end, &limits, excluded)
    }

    fn breaks_invariant(self) -> bool {
        !self.check(None).1.is_empty()
    }
}

#[test]
fn a_booking_without_an_offer_is_named_with_the_free_car() {
    let (booking, driver) = (booking(1), driver());
    let violation = Violation::NotOffered { booking, driver, from_ms: 100_000, to_ms: 106_000 };
    let coverage = Coverage { checked: 1, excluded: 0, late: 1 };
    assert_eq!(Town::unserved().check(None), (coverage, vec![violation]));
}

#[test]
fn a_booking_with_an_offer_in_time_counts_as_checked() {
    for end in [100_000, 103_999] {
        let checked = Town::with_car(10.0).waits(1, 100_000..end, &[]).check(None);
        assert_eq!(checked, (Coverage { checked: 1, excluded: 0, late: 0 }, vec![]));
    }
}

#[test]
fn each_offer_starts_the_time_again() {
    let other = [EndedOffer { offer: offer(1), driver: DriverId::from_raw(2), is_final: true }];
    let town = || Town::with_car(10.0).waits(1, 100_000..103_000, &[]);
    assert!(!town().waits(1, 104_000..107_000, &other).breaks_invariant());
    assert!(town().waits(1, 104_000..108_000, &other).breaks_invariant());
}

#[test]
fn a_car_out_of_reach_or_of_another_city_does_not_count() {
    let far = Town::with_car(21.0).waits(1, 100_000..106_000, &[]);
    for town in [far, Town { car_city: 2, ..Town::unserved() }] {
        assert_eq!(town.check(None), (Coverage::default(), vec![]));
    }
}

#[test]
fn a_car_must_be_idle_all_the_time() {
    let leaves = |at_ms| Town::unserved().at(at_ms, Unavailable { driver: driver() });
    assert!(!leaves(103_000).breaks_invariant());
    assert!(leaves(104_000).breaks_invariant());
    let returns = |at_ms| leaves(1).at(at_ms, Parked { driver: driver(), at: minutes_away(1.0) });
    assert!(!returns(83_000).breaks_invariant());
    assert!(returns(82_000).breaks_invariant());
    assert!(!Town::unserved().offered(103_000).breaks_invariant());
    assert!(Town::unserved().offered(60_000).breaks_invariant());
    assert!(
        !Town::unserved().offered(40_000).offered(60_000).breaks_invariant(),
        "the driver rests"
    );
}

#[test]
fn a_phone_must_report_but_may_reconnect() {
    let back_at = |at_ms| {
        let reporting = |is_on| Reporting { driver: driver(), is_on, node: None };
        Town::unserved().at(102_000, reporting(false)).at(at_ms, reporting(true))
    };
    assert!(back_at(102_300).breaks_invariant());
    assert!(!back_at(104_000).breaks_invariant());
}

#[test]
fn a_driver_who_missed_the_offer_counts_after_the_backoff_and_one_who_declined_never() {
    let breaks_invariant = |is_final, count, waits_ms: u64| {
        let ended = |number| EndedOffer { offer: offer(number), driver: driver(), is_final };
        let offers: Vec<_> = (0..count).map(ended).collect();
        Town::with_car(1.0).waits(1, 100_000..100_000 + waits_ms, &offers).breaks_invariant()
    };
    // Nothing wakes a booking when a backoff ends. After a minute, its next search may be 20 s
    // later.
    for (missed, backoff_ms) in [(1, 10_000), (2, 20_000), (4, 100_000), (9, 140_000)] {
        assert!(!breaks_invariant(false, missed, backoff_ms + 3_999), "{missed}");
        assert!(breaks_invariant(false, missed, backoff_ms + 4_000), "{missed}");
    }
    assert!(!breaks_invariant(true, 1, 9_000_000));
}

#[test]
fn a_car_counts_only_while_it_would_arrive_within_the_riders_wait() {
    // Ten minutes count as 12.5, which leaves 150 of the 900 s.
    let waits = |period| Town::with_car(10.0).polls(1, 100_000..100_000, &[]).waits(1, period, &[]);
    let freed = |at_ms: u64| {
        let parked = Parked { driver: driver(), at: minutes_away(10.0) };
        waits(100_000..300_000).at(1, Unavailable { driver: driver() }).at(at_ms - 20_000, parked)
    };
    assert!(freed(245_000).breaks_invariant() && !freed(247_000).breaks_invariant());
}

#[test]
fn only_a_car_that_wakes_no_booking_may_wait_for_the_backoff_of_the_search() {
    let town = |end_ms| Town::with_car(1.0).waits(1, 100_000..end_ms, &[]);
    let reporting = |is_on| Reporting { driver: driver(), is_on, node: Some(node(1)) };
    let leaves_tunnel = |end_ms| town(end_ms).at(1, reporting(false)).at(300_000, reporting(true));
    assert!(
        !leaves_tunnel(323_000).breaks_invariant() && leaves_tunnel(324_000).breaks_invariant()
    );
    let parked = Parked { driver: driver(), at: minutes_away(1.0) };
    assert!(
        town(304_000)
            .at(1, Unavailable { driver: driver() })
            .at(280_000, parked)
            .breaks_invariant()
    );
}

#[test]
fn faults_and_their_recovery_are_excluded_and_counted() {
    let excluded = (Coverage { checked: 0, excluded: 1, late: 1 }, vec![]);
    assert_eq!(Town::unserved().check(Some(80_000..88_000)), excluded);
    assert_eq!(Town::unserved().check(Some(103_000..u64::MAX)), excluded);
    assert_eq!(Town::unserved().check(Some(80_000..87_000)).1.len(), 1);
}

#[test]
fn a_slow_machine_violates_nothing() {
    let overloaded = |since_ms, at_ms| Town::unserved().at(at_ms, MachineOverloaded { since_ms });
    let stalls = |since_ms, at_ms| overloaded(since_ms, at_ms).at(at_ms, Stalled { since_ms });
    assert!(!stalls(103_000, 103_200).breaks_invariant());
    assert!(stalls(95_000, 95_200).breaks_invariant(), "a short stall loses no message");
    assert!(!stalls(95_000, 96_000).breaks_invariant());
    assert!(!overloaded(103_100, 103_350).polls(2, 103_000..103_200, &[]).breaks_invariant());
    let waiting = |count| {
        (2..=count).fold(Town::unserved(), |town, number| town.waits(number, 100_000..106_000, &[]))
    };
    assert!(waiting(100).breaks_invariant());
    assert!(!waiting(101).breaks_invariant(), "load shedding may defer searches");
}

#[test]
fn a_slow_node_on_an_idle_machine_has_no_excuse() {
    let stalled = || Town::unserved().at(104_000, Stalled { since_ms: 103_000 });
    assert!(stalled().breaks_invariant());
    assert!(stalled().at(103_000, MachineOverloaded { since_ms: 102_000 }).breaks_invariant());
    assert!(Town::unserved().polls(2, 103_000..103_200, &[]).breaks_invariant());
}

/// A fault of one node that begins just after the booking.
fn fault_of(number: u16) -> FaultPeriod {
    let what = format!("slow n{number}");
    FaultPeriod {
        period: 100_100..140_000,
        what,
        unhealthy: vec![node(number)],
        has_majority: true,
    }
}

#[test]
fn during_a_fault_of_a_minority_an_offer_is_due_15_s_after_the_request() {
    let counted = Availability { during_faults: 1, ..Availability::default() };
    let offered_at = |at_ms| Town::with_car(1.0).during(fault_of(2), at_ms, true);
    assert_eq!(offered_at(114_999), (Availability { in_time: 1, ..counted }, vec![]));
    let (counts, found) = offered_at(115_000);
    assert_eq!(counts, Availability { late: 1, ..counted });
    for part in [&booking(1).to_string(), &driver().to_string(), "127.0.0.1:1", "slow n2"] {
        assert!(found[0].to_string().contains(part), "{found:?}");
    }
}

#[test]
fn each_excluded_booking_is_counted_with_its_reason() {
    let none = Availability::default();
    let outage = || FaultPeriod { has_majority: false, ..fault_of(2) };
    for (minutes, fault, end_ms, counts) in [
        (1.0, outage(), 150_000, Availability { no_majority: 1, ..none }),
        (21.0, fault_of(2), 120_000, Availability { no_car: 1, ..none }),
        (1.0, fault_of(1), 120_000, Availability { car_left: 1, ..none }),
        (1.0, fault_of(2), 105_000, Availability { ended_early: 1, ..none }),
    ] {
        assert_eq!(Town::with_car(minutes).during(fault, end_ms, false), (counts, vec![]));
    }
    assert_eq!(
        Town::with_car(1.0).during(outage(), 155_000, false).1.len(),
        1,
        "the majority is back"
    );
}

#[test]
fn each_silent_car_may_delay_a_rider_by_one_offer() {
    let undelivered_until = |sent_ms| {
        let silent = DriverId::from_raw(2);
        Town::with_car(5.0)
            .at(0, Reporting { driver: silent, is_on: true, node: None })
            .at(99_000, Reporting { driver: silent, is_on: false, node: None })
            .polls(1, 100_000..100_000, &[])
            .at(sent_ms, OfferPending { booking: booking(1), drivers: vec![silent; 2], sent_ms })
    };
    assert!(!undelivered_until(118_999).breaks_invariant());
    assert!(undelivered_until(119_000).breaks_invariant());
}

#[test]
fn availability_counts_the_riders_who_arrive_during_an_outage() {
    const OUTAGE_MS: Range<u64> = 60_000..90_000;
    let mut town = Town::with_car(1.0);
    for second in 0..120 {
        let rider = RiderId::from_raw(second);
        let booking = booking(second);
        let sent_ms = second * 1_000;
        let at_ms = if OUTAGE_MS.contains(&sent_ms) { OUTAGE_MS.end } else { sent_ms };
        town = town
            .at(sent_ms, Arrived { rider: Some(rider), planned_ms: sent_ms })
            .observes(at_ms, Operation::BookingAcked { booking, rider, sent_ms })
            .observes(
                at_ms,
                Operation::OfferSeen { offer: offer(second), booking, driver: driver() },
            );
    }
    town.finish();
    let stats = ArrivalStats::of(&town.seen);
    assert_eq!(stats, ArrivalStats { total: 120, offered: 104, late: 16, ..Default::default() });
    assert!(stats.percent() <= 90.0);
}

#[test]
fn a_car_keeps_its_offer_for_a_late_answer_after_an_outage() {
    let violations = |has_majority, end_ms| {
        let fault = FaultPeriod { period: 65_000..99_000, has_majority, ..fault_of(2) };
        Town::with_car(1.0).offered(60_000).during(fault, end_ms, false).1.len()
    };
    assert_eq!(violations(true, 130_000), 1);
    assert_eq!((violations(false, 130_000), violations(false, 140_000)), (0, 1));
}

#[test]
fn availability_leaves_out_only_riders_who_cancel_before_the_limit() {
    let cancels_at = |at_ms| {
        let rider = RiderId::from_raw(1);
        let town = Town::with_car(1.0)
            .at(0, Arrived { rider: None, planned_ms: 0 })
            .at(0, Arrived { rider: Some(RiderId::from_raw(2)), planned_ms: 0 })
            .at(5_000, Arrived { rider: Some(rider), planned_ms: 0 })
            .observes(5_000, Operation::BookingAcked { booking: booking(1), rider, sent_ms: 5_000 })
            .observes(at_ms, Operation::CancelRequested { booking: booking(1) });
        ArrivalStats::of(&town.seen)
    };
    let others = ArrivalStats { total: 3, not_booked: 2, ..Default::default() };
    assert_eq!(cancels_at(14_999), ArrivalStats { cancelled: 1, ..others });
    assert_eq!(cancels_at(15_000), ArrivalStats { late: 1, ..others });
}
