//! Replays recorded rides. `HANSOM_RECORDED_RIDES` names a file with one [`Recorded`] ride on each
//! line, and `docs/results/bills.md` makes that file from the taxis of Porto. Without it, one
//! invented ride is replayed. `HANSOM_RECORDED_ROADS` names the road file of their city.

use super::world::{Booked, By, Collected, Price, World, booked};
use domain::matching::travel_times::Basis;
use proto::Point;
use proto::machine::Level;
use proto::record::command::Command;
use proto::record::rides::trail::TrailPiece;
use proto::slot::frozen_hash;
use proto::units::METRES_PER_DEGREE;
use roads::{Roads, Settings};
use serde::Deserialize;
use std::rc::Rc;

/// The time between two positions.
const INTERVAL_S: u32 = 15;

#[derive(Deserialize)]
struct Recorded {
    id: String,
    #[serde(skip)]
    quoted_m: u32,
    /// At the speed limits.
    #[serde(skip)]
    quoted_s: u32,
    /// Longitude and latitude, in degrees.
    trail: Vec<[f64; 2]>,
}

/// Returns the rides, each quoted from its first to its last position, and the roads.
fn read_rides() -> (Vec<Recorded>, Option<Rc<Roads>>) {
    let Some(path) = std::env::var_os("HANSOM_RECORDED_RIDES") else {
        let trail = (0..=12).map(|n| [-8.61, 41.15 + 0.001_5 * f64::from(n)]).collect();
        return (vec![Recorded { id: "1".into(), quoted_m: 2_000, quoted_s: 120, trail }], None);
    };
    let roads = std::env::var_os("HANSOM_RECORDED_ROADS").expect("the rides need their roads");
    let roads = Roads::open(roads.as_ref(), &Settings::default()).unwrap();
    let quoted = |line| {
        let ride: Recorded = serde_json::from_str(line).unwrap();
        let ends = [ride.trail[0], ride.trail[ride.trail.len() - 1]];
        let [from, to] = ends.map(|[lng, lat]| Point::from_degrees(lat, lng).unwrap());
        let route = roads.route(from, to).unwrap();
        let quoted_s = (route.duration_ms() / 1_000).try_into().unwrap();
        Recorded { quoted_m: route.whole_m(), quoted_s, ..ride }
    };
    let file = std::fs::read_to_string(path).unwrap();
    (file.lines().map(quoted).collect(), Some(Rc::new(roads)))
}

/// Plays a ride by card. Returns how its bill is collected, the bill in percent of its quote, and a
/// line about it.
fn replay(ride: &Recorded, by: By) -> (Collected, u64, String) {
    let Recorded { id, quoted_m, quoted_s, trail } = ride;
    let trail: Vec<_> =
        trail.iter().map(|[lng, lat]| Point::from_degrees(*lat, *lng).unwrap()).collect();
    let ends = [trail[0], trail[trail.len() - 1]];
    let duration_s = Basis::SpeedLimits.initial_ms(u64::from(*quoted_s) * 1_000) / 1_000;
    let booking = Booked {
        ends,
        duration_s: duration_s.try_into().unwrap(),
        ..booked(by, Price::Metered, *quoted_m)
    };
    let mut world = World::driven(booking, 0);
    for point in &trail[1..] {
        world.skip(INTERVAL_S);
        world.locate(*point);
    }
    let (collected, trip) = (world.end(), world.trip());
    let line = format!(
        "{id}: {collected:?}, {:?}; quoted {} for {quoted_m} m; billed {} m; took {} min",
        trip.review,
        trip.quote.total_minor,
        world.billed_m(),
        world.now_ms / 60_000
    );
    (collected, trip.bill.unwrap().total_minor() * 100 / trip.quote.total_minor, line)
}

#[test]
fn nine_in_ten_recorded_rides_are_charged_at_once_and_at_most_three_need_the_office() {
    let (rides, _) = read_rides();
    for by in [By::Rider, By::Desk] {
        let mut replayed = Vec::from_iter(rides.iter().map(|ride| replay(ride, by)));
        replayed.sort_by_key(|(_, pct, _)| *pct);
        println!("{by:?}: the median bill is {} % of its quote", replayed[rides.len() / 2].1);
        let waiting: Vec<_> =
            replayed.iter().filter(|(it, ..)| !matches!(it, Collected::AtOnce(_))).collect();
        println!("{by:?}: {} of {} bills wait", waiting.len(), rides.len());
        waiting.iter().for_each(|(.., line)| println!("  {line}"));
        let by_office = waiting.iter().filter(|(it, ..)| matches!(it, Collected::ByOffice(_)));
        assert!(10 * waiting.len() <= rides.len() && by_office.count() <= 3);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    None,
    StartTwoMinutesLate,
    StartAtTheEnd,
    /// The same two with an app that records no trail before the Start, unlike our page.
    LateWithoutTrail,
    AtTheEndWithoutTrail,
    HiddenForTwoMinutes,
    HiddenThroughout,
    OffByAKilometre,
}

/// Plays a ride with a position every three seconds, after a minute at its pickup. A trouble of
/// some minutes begins at a time that follows from the id. Returns the distance and the bill.
fn disturb(ride: &Recorded, trouble: Trouble, mut world: World) -> (u32, Collected) {
    const STEP_S: u32 = 3;
    let Recorded { id, quoted_m, quoted_s, trail } = ride;
    let total_s = INTERVAL_S * u32::try_from(trail.len() - 1).unwrap();
    let place = |s: u32| {
        let (n, part) =
            ((s / INTERVAL_S) as usize, f64::from(s % INTERVAL_S) / f64::from(INTERVAL_S));
        let [from, to] = [trail[n], trail[(n + 1).min(trail.len() - 1)]];
        [1, 0].map(|axis| from[axis] + part * (to[axis] - from[axis]))
    };
    let point = |[lat, lng]: [f64; 2]| Point::from_degrees(lat, lng).unwrap();
    let during = |length_s: u32| {
        let room_s = u64::from(total_s.saturating_sub(length_s + 2 * STEP_S).max(1));
        let from_s = STEP_S + u32::try_from(frozen_hash(id.as_bytes()) % room_s).unwrap();
        from_s..from_s + length_s
    };
    let duration_s = Basis::SpeedLimits.initial_ms(u64::from(*quoted_s) * 1_000) / 1_000;
    let booking = Booked {
        ends: [0, total_s].map(place).map(point),
        duration_s: duration_s.try_into().unwrap(),
        ..booked(By::Rider, Price::Metered, *quoted_m)
    };
    world.book(booking).unwrap();
    world.wait(60);
    let start_s = match trouble {
        Trouble::StartTwoMinutesLate | Trouble::LateWithoutTrail => total_s.min(120),
        Trouble::StartAtTheEnd | Trouble::AtTheEndWithoutTrail => total_s,
        Trouble::None
        | Trouble::HiddenForTwoMinutes
        | Trouble::HiddenThroughout
        | Trouble::OffByAKilometre => 0,
    };
    let mut recorded = Vec::new();
    for s in (0..=total_s).step_by(STEP_S as usize) {
        let [lat, lng] = place(s);
        let is_off = trouble == Trouble::OffByAKilometre && during(40).contains(&s);
        let is_hidden = trouble == Trouble::HiddenThroughout
            || trouble == Trouble::HiddenForTwoMinutes && during(120).contains(&s);
        world.skip(if s > 0 { STEP_S } else { 0 });
        if !is_hidden || s == total_s {
            world
                .locate(point([lat + if is_off { 1_000.0 / METRES_PER_DEGREE } else { 0.0 }, lng]));
        }
        if s == start_s {
            world.start();
        }
        recorded.extend(world.fix);
    }
    if matches!(trouble, Trouble::StartTwoMinutesLate | Trouble::StartAtTheEnd) {
        let pieces = vec![(world.trip().id, samples::dee(), TrailPiece::pack(&recorded))];
        world.apply(Command::TrailBatch { pieces }).unwrap();
    }
    let collected = world.end();
    (world.billed_m(), collected)
}

#[test]
fn a_disturbed_ride_is_billed_about_as_an_undisturbed_one() {
    let (rides, roads) = read_rides();
    let play = |trouble, level| {
        Vec::from_iter(rides.iter().map(|ride| {
            let mut world = World::new(Default::default());
            (world.level, world.roads) = (level, roads.clone());
            disturb(ride, trouble, world)
        }))
    };
    let [old, new] = [Some(Level::THIRD), None].map(|level| play(Trouble::None, level));
    let total = |it: Collected| {
        let (Collected::AtOnce(minor) | Collected::AfterNotice(minor) | Collected::ByOffice(minor)) =
            it;
        minor
    };
    let moved =
        old.iter().zip(&new).map(|(a, b)| total(a.1).abs_diff(total(b.1)) * 1_000 / total(a.1));
    let moved_permille = moved.max().unwrap();
    let at_once = new.iter().filter(|(_, it)| matches!(it, Collected::AtOnce(_))).count();
    println!("undisturbed: {at_once} at once; a bill has moved by at most {moved_permille} ‰");
    let mut missed = Vec::new();
    for (trouble, median_max, tail_max) in [
        (Trouble::StartTwoMinutesLate, 30, 150),
        (Trouble::StartAtTheEnd, 100, u32::MAX),
        (Trouble::LateWithoutTrail, 30, 150),
        // The road is all that is known of these rides, and taxis seldom take the fastest one.
        (Trouble::AtTheEndWithoutTrail, 120, u32::MAX),
        (Trouble::HiddenForTwoMinutes, 30, 150),
        (Trouble::HiddenThroughout, 100, u32::MAX),
        (Trouble::OffByAKilometre, 30, 150),
    ] {
        let [before, now] = [(Some(Level::THIRD), &old), (None, &new)].map(|(level, calm)| {
            let pairs = play(trouble, level).into_iter().zip(calm);
            let mut errors =
                Vec::from_iter(pairs.map(|(a, b)| a.0.abs_diff(b.0) * 1_000 / b.0.max(1)));
            errors.sort_unstable();
            [errors[errors.len() / 2], errors[(9 * errors.len()).div_ceil(10) - 1]]
        });
        println!("{trouble:?}: median and 90th percentile are {now:?} ‰, and were {before:?}");
        missed.extend((now[0] > median_max || now[1] > tail_max).then_some(trouble));
    }
    assert!(
        missed.is_empty() && moved_permille <= 30 && 150 * at_once >= 143 * rides.len(),
        "{missed:?}"
    );
}
