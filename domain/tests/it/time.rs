//! A partition whose time is in doubt, or is corrected.

use domain::machine::{Machine, system};
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, TripStep};
use proto::record::rides::booking::{Schedule, Terms};
use proto::record::rides::trail::{LivePosition, TrailPoint};
use proto::record::rides::trip::Ending;
use proto::record::{Key, Trip};
use proto::time::LogTime;
use proto::units::Correction;
use proto::{Point, WallMs, codec};
use samples::{ada, booking_id, create_booking, dee, step_trip, trip_id};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const TODAY: WallMs = WallMs(2 * DAY_MS);

fn apply(machine: &mut Machine, at: WallMs, commands: impl IntoIterator<Item = Command>) {
    for command in commands {
        machine.apply(at, Level::KNOWN, &system(command));
        machine.check_invariants();
    }
}

/// Returns a ride whose first half has a clock that began at this time.
fn ride_from(mut base: WallMs) -> Trip {
    let (machine, trip, offer) = (&mut Machine::default(), trip_id(1), samples::nth_offer(1));
    apply(machine, base, samples::register(ada(), dee()));
    let book = create_booking(offer.booking, ada(), samples::terms());
    let start = step_trip(trip, dee(), TripStep::Start { pin: None });
    apply(
        machine,
        base,
        [book, samples::start_offer(&offer), samples::assign(&offer, trip), start],
    );
    let (lat, lng) = samples::point().to_e7();
    for second in 1..=90_u16 {
        let since_ms = u64::from(second) * 1_000;
        let point = Point::from_e7(lat + i32::from(second) * 2_000, lng).unwrap();
        let at = base.plus_ms(since_ms);
        let fix = TrailPoint { point, recorded_at: at, accuracy_m: 0 };
        let seen = vec![(trip, LivePosition { fix, pinged_at: at })];
        apply(machine, at, [Command::Sighted { seen }]);
        if second == 45 {
            machine.correct(Correction { since: base, from: at, to: TODAY.plus_ms(since_ms) });
            base = TODAY;
        }
    }
    apply(
        machine,
        base.plus_ms(91_000),
        [step_trip(trip, dee(), TripStep::End(Ending::default()))],
    );
    codec::decode(&machine.read(&Key::Trip(trip).to_bytes()).unwrap()).unwrap()
}

#[test]
fn a_ride_across_a_correction_has_the_bill_and_dates_of_any_other() {
    let right = ride_from(TODAY);
    assert!(right.bill.is_some() && right.live.settled_mm > 1_900_000, "{right:?}");
    for wrong in [WallMs(DAY_MS), TODAY.plus_ms(30_000), WallMs(365 * DAY_MS)].map(ride_from) {
        assert_eq!((wrong.bill, &wrong.live), (right.bill, &right.live));
        assert_eq!(wrong.transitions, right.transitions);
    }
}

#[test]
fn a_booking_for_later_is_not_due_by_a_time_in_doubt() {
    let (machine, booking) = (&mut Machine::default(), booking_id(1));
    let pickup_at = TODAY.plus_ms(DAY_MS);
    let schedule = Some(Schedule { pickup_at, due_at: Some(pickup_at) });
    apply(machine, TODAY, samples::register(ada(), dee()));
    apply(machine, TODAY, [create_booking(booking, ada(), Terms { schedule, ..samples::terms() })]);
    let open = system(Command::OpenBooking { booking, is_served: true });
    let at = pickup_at.plus_ms(DAY_MS);
    for (trusted, events) in [(TODAY, 0), (at, 1)] {
        let applied = machine.execute(LogTime { trusted, ..at.into() }, Level::KNOWN, &open, true);
        assert_eq!(applied.events.len(), events);
    }
}

#[test]
fn the_change_feed_has_the_order_of_the_log() {
    let machine = &mut Machine::default();
    for (position, command) in (1..).zip(samples::register(ada(), dee())) {
        let time = LogTime { position, ..WallMs((9 - position) * DAY_MS).into() };
        machine.execute(time, Level::KNOWN, &system(command), true);
    }
    let positions = machine.scan(None, usize::MAX).into_iter().filter_map(|(key, _)| {
        let Ok(Key::Change(position, _)) = Key::from_bytes(&key) else { return None };
        Some(position)
    });
    assert_eq!(positions.collect::<Vec<_>>(), [1, 2]);
}
