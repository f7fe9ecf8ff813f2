use super::*;
use proptest::prelude::*;
use proto::record::pricing::fare::Extra;
use proto::record::rides::trail::{Meter, TrailPoint};
use proto::record::rides::trip::Ending;

fn tariff() -> Tariff {
    Tariff {
        currency: "EUR".parse::<Currency>().unwrap(),
        base_minor: 250,
        per_km_minor: 120,
        per_minute_minor: 30,
        per_paused_minute_minor: 50,
        minimum_minor: 600,
        tax_bp: 700,
        platform_bp: 2_000,
        driver_minute_minor: 0,
        cancel_free_ms: 120_000,
        cancel_fee_minor: 400,
        ..samples::quote().tariff
    }
}

#[test]
fn the_golden_table() {
    // distance mm, moving ms, paused ms, surge bp, tax bp =>
    // distance, time, paused, surge, to the minimum, subtotal, tax, total, platform
    let rows = [
        ((0, 0, 0, 10_000, 700), [0, 0, 0, 0, 350, 600, 42, 642, 120]),
        ((8_500_000, 1_200_000, 0, 10_000, 700), [1_020, 600, 0, 0, 0, 1_870, 131, 2_001, 374]),
        (
            (8_500_000, 1_200_000, 90_000, 10_000, 700),
            [1_020, 600, 75, 0, 0, 1_945, 136, 2_081, 389],
        ),
        ((8_500_000, 1_200_000, 0, 12_000, 700), [1_020, 600, 0, 374, 0, 2_244, 157, 2_401, 449]),
        ((8_500_000, 1_200_000, 0, 12_345, 0), [1_020, 600, 0, 439, 0, 2_309, 0, 2_309, 462]),
        // Half a cent is rounded up: 4.166.. km are 500, 4.1625 km are 499.5.
        ((4_162_500, 0, 0, 10_000, 0), [500, 0, 0, 0, 0, 750, 0, 750, 150]),
        ((4_162_499, 0, 0, 10_000, 0), [499, 0, 0, 0, 0, 749, 0, 749, 150]),
        // Surge counts towards the minimum. A surge below 1 does not lower it.
        ((1_000_000, 60_000, 0, 13_000, 700), [120, 30, 0, 120, 80, 600, 42, 642, 120]),
        ((1_000_000, 60_000, 0, 9_000, 700), [120, 30, 0, 0, 200, 600, 42, 642, 120]),
    ];
    for ((distance_mm, moving_ms, paused_ms, surge_bp, tax_bp), lines) in rows {
        let tariff = Tariff { tax_bp, ..tariff() };
        let fare = fare(&tariff, surge_bp, distance_mm, moving_ms, paused_ms);
        let got = [
            fare.distance_minor,
            fare.time_minor,
            fare.paused_minor,
            fare.surge_minor,
            fare.minimum_minor,
            fare.subtotal_minor,
            fare.tax_minor,
            fare.total_minor,
            fare.platform_minor,
        ];
        assert_eq!(got, lines, "{distance_mm} mm, {moving_ms} ms, {paused_ms} ms, {surge_bp}");
    }
}

#[test]
fn the_least_pay_of_drivers_comes_from_the_platforms_share() {
    // least pay a minute, paused ms => subtotal, platform, driver. The ride takes 20 minutes.
    let rows = [
        ((0, 0), [1_870, 374, 1_496]),
        ((74, 0), [1_870, 374, 1_496]), // 1,480 are less than the driver gets anyway
        ((80, 0), [1_870, 270, 1_600]),
        ((80, 90_000), [1_945, 345, 1_600]), // pauses do not count
        ((94, 0), [1_870, 0, 1_870]),        // 1,880 are more than the rider pays
    ];
    for ((driver_minute_minor, paused_ms), lines) in rows {
        let tariff = Tariff { driver_minute_minor, ..tariff() };
        let fare = fare(&tariff, ONE_BP, 8_500_000, 1_200_000, paused_ms);
        let driver_minor = fare.subtotal_minor - fare.platform_minor;
        let got = [fare.subtotal_minor, fare.platform_minor, driver_minor];
        assert_eq!(got, lines, "{driver_minute_minor} a minute, {paused_ms} ms");
    }
}

#[test]
fn with_three_decimals_the_last_digit_of_each_line_is_0() {
    let tariff = Tariff { currency: "KWD".parse().unwrap(), ..tariff() };
    let fare = fare(&tariff, 12_345, 8_504_000, 1_234_000, 90_000);
    let lines = [
        fare.distance_minor,
        fare.time_minor,
        fare.paused_minor,
        fare.surge_minor,
        fare.subtotal_minor,
        fare.tax_minor,
        fare.total_minor,
    ];
    assert_eq!(lines, [1_020, 620, 80, 460, 2_430, 170, 2_600]);
}

#[test]
fn with_three_decimals_the_last_digit_of_each_fixed_price_is_0() {
    let odd = Tariff { base_minor: 254, minimum_minor: 605, cancel_fee_minor: 399, ..tariff() };
    assert_eq!(chargeable(odd), odd, "cents need no rounding");
    let dinars = Tariff { currency: "KWD".parse().unwrap(), ..odd };
    let round = Tariff { base_minor: 250, minimum_minor: 610, cancel_fee_minor: 400, ..dinars };
    assert_eq!(chargeable(dinars), round);
    let most = Tariff { base_minor: u32::MAX, ..dinars };
    assert_eq!(chargeable(most).base_minor, u32::MAX - 5);
}

#[test]
fn a_quote_is_the_fare_of_its_estimate() {
    let quoted = quote(tariff(), 12_000, 8_500, 1_200);
    assert_eq!((quoted.total_minor, quoted.surge_bp), (2_401, 12_000));
}

#[test]
fn a_trail_is_billed_unless_it_is_contradicted_or_impossible() {
    use Doubt::{Contradicted, TooFast, TooLong};
    use Measure::{Quote, Trail};
    // The quote has 8 km. Within reach, uploaded, live, in kilometres => billed, by, doubt
    let rows = [
        ((50, None, None), (8, Quote, None)),
        ((50, None, Some(1)), (1, Trail, None)),
        ((50, Some(1), None), (1, Trail, None)),
        ((50, Some(10), Some(0)), (10, Trail, None)),
        ((50, Some(6), Some(9)), (9, Trail, None)),
        ((50, Some(12), Some(11)), (12, Trail, None)),
        ((50, Some(12), None), (12, Trail, None)),
        ((50, Some(12), Some(0)), (8, Quote, Some(Contradicted))),
        ((50, Some(12), Some(8)), (8, Quote, Some(Contradicted))),
        ((50, None, Some(20)), (20, Trail, Some(TooLong))),
        ((50, Some(45), Some(45)), (29, Trail, Some(TooLong))),
        ((50, Some(51), Some(51)), (8, Quote, Some(TooFast))),
        ((2, None, None), (2, Quote, Some(TooFast))),
        ((0, None, None), (0, Quote, Some(TooFast))),
    ];
    for ((reach, upload, live), (billed, measure, doubt)) in rows {
        let evidence = DistanceEvidence {
            quoted_mm: 8 * KM_MM,
            estimated_mm: 8 * KM_MM,
            reach_mm: reach * KM_MM,
            upload_mm: upload.map(|km| km * KM_MM),
            live_mm: live.map(|km| km * KM_MM),
        };
        assert_eq!(
            billed_distance(evidence),
            BilledDistance { distance_mm: billed * KM_MM, measure, doubt },
            "{evidence:?}"
        );
    }
}

proptest! {
    #[test]
    fn the_lines_add_up_and_nobody_keeps_more_than_there_is(
        prices in prop::array::uniform5(0..1_000_000_u32),
        bps in (0..30_000_u32, 0..=20_000_u32, 0..50_000_u32),
        distance_mm in 0..10_000_000_000_u64,
        times in (0..100_000_000_u64, 0..100_000_000_u64),
    ) {
        let [base, km, minute, paused, minimum] = prices;
        let (tax_bp, platform_bp, surge_bp) = bps;
        let tariff = Tariff {
            base_minor: base,
            per_km_minor: km,
            per_minute_minor: minute,
            per_paused_minute_minor: paused,
            minimum_minor: minimum,
            tax_bp,
            platform_bp,
            ..tariff()
        };
        let it = fare(&tariff, surge_bp, distance_mm, times.0, times.1);
        let lines = it.base_minor + it.distance_minor + it.time_minor + it.paused_minor
            + it.surge_minor + it.minimum_minor;
        prop_assert_eq!(lines, it.subtotal_minor);
        prop_assert_eq!(it.subtotal_minor + it.tax_minor, it.total_minor);
        prop_assert!(it.platform_minor <= it.subtotal_minor);
        prop_assert!(it.subtotal_minor >= u64::from(minimum));
    }
}

/// Returns a private trip that has ended after an honest drive of its quoted way. It took as long as quoted.
fn completed_trip(quote: Quote, ending: Ending, waited_ms: Option<u32>) -> Trip {
    let step = |sequence, to, at_ms| Transition {
        age_ms: None,
        staff: None,
        sequence,
        from: None,
        to,
        by: Initiator::Driver,
        reason: None,
        at: WallMs(at_ms),
        region: proto::RegionId::FIRST,
    };
    let end_ms = u64::from(quoted(&quote).duration_s) * 1_000;
    let settled_mm = u64::from(quoted(&quote).distance_m) * 1_000;
    let trip = samples::trip(&samples::nth_offer(1));
    let settled_at = WallMs(end_ms);
    let last =
        TrailPoint { point: trip.dropoff().unwrap().point, recorded_at: settled_at, accuracy_m: 5 };
    Trip {
        state: TripState::Completed,
        transitions: vec![step(1, TripState::InProgress, 0), step(2, TripState::Completed, end_ms)],
        meter: Meter { settled_mm, settled_at, anchor: Some(last), taken: 9, ..Meter::default() },
        quote,
        ending: Some(ending),
        waited_ms: waited_ms.unwrap_or(0),
        ..trip
    }
}

#[test]
fn positions_that_are_rejected_as_jumps_count_as_missing() {
    // A car drives 111 m every 10 s. For some time, its positions jump by a degree.
    // That time in seconds, top speed => billed metres, their source, doubt
    let rows = [
        ((10..1_200, 150), (13_000, Measure::Quote, Some(Doubt::Unmeasured))),
        ((10..1_200, 0), (13_000, Measure::Quote, None)),
        ((100..1_100, 150), (13_000, Measure::Quote, Some(Doubt::Unmeasured))),
        ((500..1_200, 150), (13_000, Measure::Quote, Some(Doubt::Unmeasured))),
        ((1_110..1_200, 150), (12_231, Measure::Trail, None)),
    ];
    for ((jumps_s, top_speed_kmh), expected) in rows {
        let honest =
            completed_trip(quote(tariff(), ONE_BP, 13_000, 1_200), Ending::default(), None);
        let mut trip = Trip { meter: Meter::default(), top_speed_kmh, ..honest };
        for s in (0..1_200_u32).step_by(10) {
            let lng = if jumps_s.contains(&s) { f64::from(s / 10) } else { 0.0 };
            let point = Point::from_degrees(f64::from(s) * 1e-4, lng).unwrap();
            let recorded_at = WallMs(u64::from(s) * 1_000 + 1);
            let position = TrailPoint { point, recorded_at, accuracy_m: 5 };
            meter::add_live(&mut trip.live, position, top_speed_kmh);
        }
        let Some(Bill::Ride { distance_m, measure, doubt, .. }) = bill(&trip) else {
            panic!("{trip:?}")
        };
        assert_eq!((distance_m, measure, doubt), expected, "{jumps_s:?} s");
    }
}

#[test]
fn a_late_end_does_not_hide_that_the_car_is_far_from_the_destination() {
    // The last position is 1,112 m away, and from the time at which the end arrives.
    for (age_ms, doubt) in [(6_000, Some(Doubt::TooShort)), (120_000, None)] {
        let fixed = quote(Tariff { fixed_minor: 2_500, ..tariff() }, ONE_BP, 8_500, 1_200);
        let mut trip = completed_trip(fixed, Ending::default(), None);
        let last = trip.meter.anchor.as_mut().unwrap();
        last.point = Point::from_degrees(last.point.lat() + 0.01, last.point.lng()).unwrap();
        trip.transitions[1].age_ms = Some(age_ms);
        assert_eq!(bill(&trip).unwrap().doubt(), doubt, "{age_ms} ms");
    }
}

#[test]
fn tax_is_taken_out_of_prices_that_include_it() {
    let included =
        fare(&Tariff { tax_included: true, ..tariff() }, ONE_BP, 8_500_000, 1_200_000, 0);
    assert_eq!(
        (included.total_minor, included.tax_minor, included.subtotal_minor),
        (1_870, 122, 1_748)
    );
    let fixed =
        quoted_fare(&quote(Tariff { fixed_minor: 2_500, ..tariff() }, 20_000, 8_500, 1_200));
    assert_eq!((fixed.total_minor, fixed.tax_minor, fixed.platform_minor), (2_500, 164, 467));
}

#[test]
fn a_taximeter_is_believed_as_far_as_the_measured_ride_agrees() {
    // The ride costs 2,001 by the tariff. Reading => billed, doubt
    let rows = [
        (None, (2_001, None)),
        (Some(2_400), (2_400, None)),
        (Some(3_100), (3_100, Some(Doubt::Taximeter))),
        (Some(4_100), (2_001, Some(Doubt::Taximeter))),
        (Some(900), (900, Some(Doubt::Taximeter))),
    ];
    for (meter_minor, expected) in rows {
        let quote = quote(Tariff { taximeter: true, ..tariff() }, ONE_BP, 8_500, 1_200);
        let bill = bill(&completed_trip(quote, Ending { meter_minor, ..Ending::default() }, None))
            .unwrap();
        assert_eq!((bill.total_minor(), bill.doubt()), expected, "{meter_minor:?}");
    }
}

proptest! {
    #[test]
    fn every_kind_of_bill_adds_up(
        currency in "EUR|JPY|KWD",
        (tax_bp, platform_bp, surge_bp) in (0..=ONE_BP, 0..=ONE_BP, ONE_BP..25_000),
        (tax_included, taximeter) in any::<(bool, bool)>(),
        tens in prop::array::uniform5(prop::option::of(1..1_000_u32)),
        waited_ms in prop::option::of(1..1_800_000_u32),
        (distance_m, duration_s) in (1_000..20_000_u32, 900..3_000_u32),
    ) {
        let [fixed, agreed_minor, meter_minor, toll, tip_minor] = tens.map(|it| it.map(|n| n * 10));
        let (currency, fixed_minor) = (currency.parse().unwrap(), fixed.unwrap_or(0));
        let prices =
            Tariff { currency, tax_bp, platform_bp, tax_included, taximeter, fixed_minor, ..tariff() };
        let plain = quote(chargeable(prices), surge_bp, distance_m, duration_s);
        let extras = toll.map(|minor| Extra { name: "Toll".into(), minor }).into_iter().collect();
        let ending = Ending { extras, meter_minor, ..Ending::default() };
        let trip = completed_trip(with_total(Quote { agreed_minor, tip_minor, ..plain }), ending, waited_ms);
        let Some(Bill::Ride { fare: it, .. }) = bill(&trip) else { panic!("{trip:?}") };

        let added_minor = u64::from(toll.unwrap_or(0) + tip_minor.unwrap_or(0));
        let tax_on_top = if it.tax_included { 0 } else { it.tax_minor };
        prop_assert_eq!(it.lines_minor() + tax_on_top + added_minor, it.total_minor);
        prop_assert_eq!(it.driver_minor() + it.platform_minor + it.tax_minor, it.total_minor);
        prop_assert!(it.driver_minor() >= added_minor, "extras and tip go wholly to the driver");
        prop_assert!(it.total_minor.is_multiple_of(rounding_step(currency).into()), "it can be charged");
        if let Some(price) = agreed_minor.or(fixed) {
            prop_assert_eq!(it.total_minor, u64::from(price) + it.waiting_minor + added_minor);
        }
    }
}
