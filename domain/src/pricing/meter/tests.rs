use super::*;
use proptest::prelude::*;

fn setup() -> Setup {
    Setup {
        pickup: at(40.75, -73.98, 0).point,
        is_pickup_approximate: false,
        started_at: WallMs(0),
        top_speed_kmh: 150,
    }
}

fn at(lat: f64, lng: f64, ms: u64) -> TrailPoint {
    let point = Point::from_degrees(lat, lng).unwrap();
    TrailPoint { point, recorded_at: WallMs(ms), accuracy_m: 5 }
}

/// Returns the points of a car that drives north-east for `n` seconds, some 14 m in each.
fn drive(n: u32) -> Vec<TrailPoint> {
    (0..n)
        .map(|s| {
            let way = f64::from(s) * 1e-4;
            at(40.75 + way, -73.98 + way, 1_000 + 1_000 * u64::from(s))
        })
        .collect()
}

fn measured(points: &[TrailPoint]) -> (u64, Meter) {
    let mut meter = Meter::default();
    for point in points {
        add(&mut meter, *point, setup());
    }
    flush(&mut meter, None, setup());
    (so_far(&meter, setup()), meter)
}

/// Returns the distance of ordered points on the great circle, in floats.
fn great_circle_m(points: &[TrailPoint]) -> f64 {
    points.windows(2).map(|two| f64::from(crate::geo::distance_m(two[0].point, two[1].point))).sum()
}

#[test]
fn a_straight_drive_is_as_long_as_on_the_globe() {
    let points = drive(600);
    let (mm, meter) = measured(&points);
    let oracle_m = great_circle_m(&[points[0], points[599]]);
    #[expect(clippy::cast_precision_loss, reason = "the distances in tests are small")]
    let off = (mm as f64 / 1_000.0 / oracle_m - 1.0).abs();
    assert!(off < 0.001, "{mm} mm, {oracle_m} m");
    assert_eq!((meter.taken, meter.repeated, meter.late, meter.doubted), (600, 0, 0, 0));
}

#[test]
fn a_car_that_waits_does_not_move() {
    let wander = |s: u32| {
        let north = if s.is_multiple_of(2) { 0.000_05 } else { 0.0 }; // 5.6 m to and fro
        at(40.75 + north, -73.98, 1_000 * u64::from(s + 1))
    };
    let points: Vec<_> = (0..300).map(wander).collect();
    assert_eq!(measured(&points).0, 0);
}

#[test]
fn positions_drift_no_farther_than_their_accuracy() {
    // 20 m to each side for six minutes, from a phone that reports an accuracy of 25 m.
    let drift = |s: u32| {
        let (north, east) = [(0.000_18, 0.0), (0.0, 0.000_23), (-0.000_18, 0.0), (0.0, -0.000_23)]
            [s as usize * 7 / 3 % 4];
        let point = at(40.75 + north, -73.98 + east, 1_000 * u64::from(s + 1));
        TrailPoint { accuracy_m: 25, ..point }
    };
    let points: Vec<_> = (0..360).map(drift).collect();
    assert_eq!(measured(&points).0, 0);
}

#[test]
fn live_positions_measure_the_same_way() {
    let mut live = Meter::default();
    let points = drive(600);
    for &fix in points.iter().step_by(2).chain([&points[7]]) {
        add_live(&mut live, LivePosition { fix, pinged_at: fix.recorded_at }, setup());
    }
    let whole = measured(&points).0;
    assert!(so_far(&live, setup()).abs_diff(whole) < 20_000, "{live:?} {whole}");
}

#[test]
fn a_jump_is_doubted_and_the_way_goes_on() {
    let mut points = drive(100);
    points[50] = at(41.0, -73.98, points[50].recorded_at.0); // 28 km away for a second
    points[60].accuracy_m = 500;
    let (mm, meter) = measured(&points);
    let whole = measured(&drive(100)).0;
    assert!(mm.abs_diff(whole) < 1_000, "{mm} {whole}");
    assert_eq!(meter.doubted, 2);
}

#[test]
fn a_stale_first_fix_is_left_behind_and_costs_nothing() {
    let mut points = drive(100);
    points[0] = at(40.9, -73.98, points[0].recorded_at.0); // the position of an hour ago
    let (mm, meter) = measured(&points);
    let whole = measured(&drive(100)).0;
    assert!(mm <= whole && whole - mm < 100_000, "{mm} {whole}");
    assert_eq!(meter.doubted, 1);
}

#[test]
fn a_long_wait_does_not_make_a_jump_believable() {
    let mut points: Vec<_> = (0..600).map(|s| at(40.75, -73.98, 1_000 * (s + 1))).collect();
    points.push(at(40.88, -73.98, 601_000)); // 14 km away, a second later
    points.extend((602..620).map(|s| at(40.75, -73.98, 1_000 * s)));
    assert_eq!(measured(&points).0, 0);
}

#[test]
fn over_the_antimeridian_the_short_way_counts() {
    let step = distance_mm(
        Point::from_degrees(0.0, 179.9999).unwrap(),
        Point::from_degrees(0.0, -179.9999).unwrap(),
    );
    assert_eq!(step, 22_239);
}

#[test]
fn what_comes_after_its_time_was_settled_is_late() {
    let mut meter = Meter::default();
    for point in drive(u32::try_from(REORDER_BUFFER_MAX).unwrap() + 10) {
        add(&mut meter, point, setup());
    }
    add(&mut meter, at(40.75, -73.98, 1_500), setup());
    assert_eq!((meter.late, meter.waiting.len()), (1, REORDER_BUFFER_MAX));
}

proptest! {
    /// Repeated points do not change the distance, nor does their order within the waiting points.
    #[test]
    fn order_and_repeats_do_not_matter(
        n in 2..200_u32,
        swaps in prop::collection::vec((0..200_usize, 1..40_usize), 0..200),
        twice in prop::collection::vec(0..200_usize, 0..20),
    ) {
        let sorted = drive(n);
        let mut sent = sorted.clone();
        // Each swap moves points by a bounded distance, and no point moves twice.
        let mut moved = vec![false; sent.len()];
        for (a, by) in swaps {
            let (a, b) = (a % sent.len(), (a + by) % sent.len());
            if a.abs_diff(b) < 30 && !moved[a] && !moved[b] {
                sent.swap(a, b);
                (moved[a], moved[b]) = (true, true);
            }
        }
        for index in twice {
            let index = index % sent.len();
            sent.insert(index, sent[index]);
        }
        prop_assert_eq!(measured(&sent).0, measured(&sorted).0);
    }

    #[test]
    fn one_impossible_fix_changes_a_straight_route_by_under_3_percent(
        index in 0..100_usize,
        degrees in prop_oneof![0.001..0.02_f64, 0.02..5.0_f64],
        bearing in 0.0..std::f64::consts::TAU,
    ) {
        let mut points = drive(100);
        let TrailPoint { point, recorded_at, .. } = points[index];
        let (north, east) = (degrees * bearing.cos(), 1.4 * degrees * bearing.sin());
        points[index] = at(point.lat() + north, point.lng() + east, recorded_at.0);
        let (mm, whole) = (measured(&points).0, measured(&drive(100)).0);
        prop_assert!(mm.abs_diff(whole) * 100 < whole * 3, "{mm} {whole}");
    }

    /// The phone repeats its last position, or one that it had cached long before.
    #[test]
    fn a_run_of_repeats_changes_a_straight_route_by_under_3_percent(
        from in 1..99_usize,
        length in 1..99_usize,
        age in prop_oneof![Just(1), 8..99_usize],
    ) {
        let mut points = drive(100);
        let old = points[from.checked_sub(age).unwrap_or(from - 1)].point;
        points[from..99].iter_mut().take(length).for_each(|fix| fix.point = old);
        let (mm, whole) = (measured(&points).0, measured(&drive(100)).0);
        prop_assert!(mm.abs_diff(whole) * 100 < whole * 3, "{mm} {whole}");
    }

    /// Compares a step in integers with the great circle.
    #[test]
    fn a_step_is_as_long_as_on_the_globe(
        lat in -70.0..70.0_f64, lng in -179.0..179.0_f64,
        north in -0.009..0.009_f64, east in -0.009..0.009_f64,
    ) {
        let a = at(lat, lng, 0).point;
        let b = at(lat + north, lng + east, 0).point;
        let oracle_m = f64::from(crate::geo::distance_m(a, b));
        #[expect(clippy::cast_precision_loss, reason = "a kilometre in millimetres")]
        let mine_m = distance_mm(a, b) as f64 / 1_000.0;
        prop_assert!((mine_m - oracle_m).abs() <= 0.6 + oracle_m * 1e-4, "{mine_m} {oracle_m}");
    }
}
