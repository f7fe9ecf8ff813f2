//! Honest rides whose phone loses its network or its GPS. The bill is for the way that the
//! passenger rode.

use domain::machine::{Machine, system};
use domain::pricing::fare;
use domain::seeded_bugs::SeededBugs;
use proptest::prelude::*;
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, StepReport, TripStep};
use proto::record::pricing::fare::{Bill, ONE_BP, ReviewReason, Tariff};
use proto::record::rides::booking::Terms;
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trail::{LivePosition, TrailPiece, TrailPoint};
use proto::record::rides::trip::{Ending, StopState};
use proto::record::{Key, Place, Trip};
use proto::units::METRES_PER_DEGREE;
use proto::{Point, WallMs, codec};
use samples::{ada, dee, trip_id};
use std::ops::Range;

/// When the driver presses "start", in seconds after they have accepted. All times are such
/// seconds.
const START_S: u32 = 60;

/// A car that drives north and east in turns, and after the end back the same way.
#[derive(Debug, Clone)]
struct Ride {
    /// The time on each street.
    streets_s: Vec<u32>,
    speed_m_per_s: u32,
    /// The quoted distance and time, in percent of the true ones.
    quoted_pct: u32,
    no_network: Range<u32>,
    no_gps: Range<u32>,
    /// Whether the app also records and sends positions while its `end` waits.
    is_careless: bool,
    sharing: SharingMode,
    /// When the driver reports a booked stop. They resume 10 s later.
    stop_s: Option<u32>,
}

#[derive(Debug, PartialEq, Eq)]
struct Billed {
    distance_m: u32,
    duration_s: u64,
    assumed_m: u32,
    review: Option<ReviewReason>,
}

fn time(second: u32) -> WallMs {
    WallMs(1_000 * u64::from(second + 1))
}

impl Ride {
    /// 1,600 m around a corner, from second 60 to 220.
    fn plain() -> Self {
        let streets_s = vec![80, 80];
        Self {
            streets_s,
            speed_m_per_s: 10,
            quoted_pct: 110,
            no_network: 0..0,
            no_gps: 0..0,
            is_careless: false,
            sharing: SharingMode::Private,
            stop_s: None,
        }
    }

    fn duration_s(&self) -> u32 {
        self.streets_s.iter().sum()
    }

    fn distance_m(&self) -> u32 {
        self.duration_s() * self.speed_m_per_s
    }

    fn quoted(&self, value: u32) -> u32 {
        value * self.quoted_pct / 100
    }

    fn place(&self, second: u32) -> Point {
        let mut left_s =
            self.duration_s().saturating_sub(second.abs_diff(START_S + self.duration_s()));
        let mut degrees = [0.0; 2];
        for (street, street_s) in self.streets_s.iter().enumerate() {
            degrees[street % 2] +=
                f64::from(left_s.min(*street_s) * self.speed_m_per_s) / METRES_PER_DEGREE;
            left_s = left_s.saturating_sub(*street_s);
        }
        Point::from_degrees(degrees[0], degrees[1]).unwrap()
    }

    fn assignment(&self) -> Vec<Command> {
        let mut offer = samples::nth_offer(1);
        offer.spec.sharing = self.sharing;
        let tariff = Tariff { minimum_minor: 0, ..samples::quote().tariff };
        let quote = fare::quote(
            tariff,
            ONE_BP,
            self.quoted(self.distance_m()),
            self.quoted(self.duration_s()),
        );
        let mut book =
            samples::create_booking(offer.booking, ada(), Terms { quote, ..samples::terms() });
        if let Command::CreateBooking { draft: Ok(draft), .. } = &mut book {
            let details = &mut draft.details;
            let stop = |second| Place {
                point: self.place(second),
                address: String::new(),
                is_approximate: false,
            };
            details.stops.extend(self.stop_s.map(stop));
            details.pickup.point = self.place(START_S);
            details.destination = Some(stop(START_S + self.duration_s()));
        }
        let mut assign = samples::assign(&offer, trip_id(1));
        if let Command::Assign { rules, .. } = &mut assign {
            rules.top_speed_kmh = 150;
        }
        [samples::register(ada(), dee()), [book, samples::start_offer(&offer), assign]].concat()
    }

    /// Plays the ride second by second. The phone records every other one, and sends what waits
    /// when it can.
    fn play(&self, seeded_bugs: SeededBugs) -> Trip {
        let mut machine = Machine::with_seeded_bugs(seeded_bugs);
        let mut apply =
            |second, command| drop(machine.apply(time(second), Level::KNOWN, &system(command)));
        self.assignment().into_iter().for_each(|command| apply(0, command));
        let (trip, end_s) = (trip_id(1), START_S + self.duration_s());
        let arrival =
            |second| if self.no_network.contains(&second) { self.no_network.end } else { second };
        let fix = |second| (!self.no_gps.contains(&second)).then(|| self.place(second));
        let step = |step, pressed_s, point, seen_at| {
            let mut command = samples::step_trip(trip, dee(), step);
            if let Command::StepTrip { car, .. } = &mut command {
                car.report =
                    Some(StepReport { age_ms: 1_000 * (arrival(pressed_s) - pressed_s), point });
                car.seen_at = seen_at;
                car.at = fix(arrival(pressed_s));
            }
            command
        };
        let (mut trail, mut seen_at) = (Vec::new(), None);
        let mut presses = vec![(START_S, TripStep::Start { pin: None })];
        if let Some(stop_s) = self.stop_s {
            presses.push((stop_s, TripStep::Reach { stop: 1, version: None }));
            presses.push((stop_s + 10, TripStep::Resume));
        }
        for second in 1..=arrival(end_s) {
            for (pressed_s, pressed) in presses.iter().filter(|(at_s, _)| arrival(*at_s) == second)
            {
                apply(second, step(pressed.clone(), *pressed_s, fix(*pressed_s), seen_at));
            }
            let records = second % 2 == 1 && (second < end_s || self.is_careless);
            let Some(point) = fix(second).filter(|_| records) else { continue };
            let position = TrailPoint { point, recorded_at: time(second), accuracy_m: 3 };
            trail.push(position);
            if arrival(second) == second {
                seen_at = Some(time(second));
                let seen = LivePosition { fix: position, pinged_at: time(second) };
                apply(second, Command::Sighted { seen: vec![(trip, seen)] });
            }
        }
        apply(
            arrival(end_s),
            Command::TrailBatch { pieces: vec![(trip, dee(), TrailPiece::pack(&trail))] },
        );
        let end = TripStep::End(Ending { dropoff: fix(end_s), ..Ending::default() });
        apply(arrival(end_s), step(end, end_s, None, None));

        codec::decode(&machine.read(&Key::Trip(trip).to_bytes()).unwrap()).unwrap()
    }

    fn bill(&self, seeded_bugs: SeededBugs) -> Billed {
        let trip = self.play(seeded_bugs);
        let Some(Bill::Ride { distance_m, assumed_m, moving_ms, .. }) = trip.bill else {
            panic!("{trip:?}")
        };
        Billed { distance_m, duration_s: moving_ms / 1_000, assumed_m, review: trip.review }
    }
}

prop_compose! {
    /// Rides with GPS, whose network fails at any time for up to 20 minutes.
    fn any_ride()(
        streets_s in prop::collection::vec(40..120_u32, 2..6),
        speed_m_per_s in 6..25_u32,
        quoted_pct in 50..130_u32,
        (from_s, for_s) in (prop_oneof![0..START_S, 0..600_u32], prop_oneof![0..60_u32, 0..1_200_u32]),
        is_careless in any::<bool>(),
    ) -> Ride {
        // The meter can take back only the positions in its reorder buffer.
        let is_careless = is_careless && for_s < 250;
        Ride { streets_s, speed_m_per_s, quoted_pct, no_network: from_s..from_s + for_s, is_careless, ..Ride::plain() }
    }
}

fn check_billed_as_driven(ride: &Ride, seeded_bugs: SeededBugs) -> Result<(), TestCaseError> {
    let billed = ride.bill(seeded_bugs);
    prop_assert!(
        billed.distance_m.abs_diff(ride.distance_m()) * 100 <= ride.distance_m() * 3,
        "{billed:?}"
    );
    prop_assert!(billed.duration_s.abs_diff(ride.duration_s().into()) <= 1, "{billed:?}");
    prop_assert_eq!((billed.assumed_m, billed.review), (0, None));
    Ok(())
}

proptest! {
    #[test]
    fn an_honest_ride_without_a_network_is_billed_within_3_percent_of_its_way(ride in any_ride()) {
        check_billed_as_driven(&ride, SeededBugs::default())?;
    }

    #[test]
    fn a_complete_trail_measures_the_same_under_any_quote(ride in any_ride(), quoted_pct in 1..1_000_u32) {
        let [one, other] = [ride.clone(), Ride { quoted_pct, ..ride }].map(|it| it.bill(SeededBugs::default()));
        prop_assert_eq!((one.distance_m, one.duration_s), (other.distance_m, other.duration_s));
    }

    /// The cluster can only guess the way in a gap from the quote, so that must be about right.
    #[test]
    fn a_ride_whose_phone_is_mostly_silent_is_billed_by_the_quote(
        ride in any_ride(),
        quoted_pct in 101..130_u32,
        unknown_pct in 55..=100_u32,
        before_pct in 0..=100_u32,
    ) {
        let unknown_s = ride.duration_s() * unknown_pct / 100;
        let from_s = START_S + (ride.duration_s() - unknown_s) * before_pct / 100;
        let ride = Ride { no_gps: from_s..from_s + unknown_s + 1, quoted_pct, is_careless: false, ..ride };
        prop_assert_eq!(ride.bill(SeededBugs::default()).distance_m, ride.quoted(ride.distance_m()));
    }
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn the_property_finds_the_seeded_bug_that_ignores_the_age_of_a_step() {
    let bug = SeededBugs::named("step-age-ignored").unwrap();
    let config = ProptestConfig {
        failure_persistence: None,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    };
    let mut runner = proptest::test_runner::TestRunner::new(config);
    assert!(runner.run(&any_ride(), |ride| check_billed_as_driven(&ride, bug)).is_err());
}

#[test]
fn neither_a_late_end_nor_a_late_start_changes_the_bill() {
    let online = Ride::plain().bill(SeededBugs::default());
    // The car is back at the pickup, has driven 900 m, or has done both when the network returns.
    for no_network in [219..381, 59..150, 1..381] {
        let ride = Ride { no_network, is_careless: true, ..Ride::plain() };
        assert_eq!(ride.bill(SeededBugs::default()), online, "{ride:?}");
    }
}

#[test]
fn a_page_that_is_hidden_until_the_destination_is_not_billed_by_the_straight_line() {
    let billed = Ride { no_gps: 65..218, ..Ride::plain() }.bill(SeededBugs::default());
    assert_eq!((billed.distance_m, billed.review), (1_760, None));
}

#[test]
fn a_short_ride_keeps_its_first_and_last_stretch() {
    let ride = Ride { streets_s: vec![21], speed_m_per_s: 21, ..Ride::plain() };
    assert_eq!(ride.bill(SeededBugs::default()).distance_m, 441);
}

#[test]
fn a_stop_without_a_network_counts_from_its_press_although_the_car_has_left() {
    for no_network in [0..0, 99..200, 105..200, 1..381] {
        let ride = Ride { no_network, stop_s: Some(100), ..Ride::plain() };
        let trip = ride.play(SeededBugs::default());
        let Some(Bill::Ride { moving_ms, paused_ms, .. }) = trip.bill else { panic!("{trip:?}") };
        assert_eq!(
            (trip.route.stops[0].1, moving_ms, paused_ms, trip.review),
            (StopState::Reached, 150_000, 10_000, None),
            "{ride:?}"
        );
    }
}

#[test]
fn a_shared_ride_without_a_network_costs_its_quote_although_the_car_drives_on() {
    for no_network in [219..381, 59..150, 1..381] {
        let ride =
            Ride { no_network, sharing: SharingMode::Riders, is_careless: true, ..Ride::plain() };
        let Trip { bill, quote, review, .. } = ride.play(SeededBugs::default());
        assert_eq!((bill.unwrap().total_minor(), review), (quote.total_minor, None), "{ride:?}");
    }
}
