use super::*;
use proptest::prelude::*;
use proto::record::pricing::fare::{Currency, Extra};

fn tariff() -> Tariff {
    Tariff {
        currency: "EUR".parse::<Currency>().unwrap(),
        base_minor: 250,
        per_distance_minor: 120,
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
fn a_price_per_mile_is_exact_for_whole_miles() {
    let distance_unit = proto::record::pricing::fare::DistanceUnit::Mi;
    for per_distance_minor in 1..=999 {
        let tariff = Tariff { per_distance_minor, distance_unit, ..tariff() };
        let ten_miles = fare(&tariff, ONE_BP, 16_093_440, 0, 0);
        assert_eq!(ten_miles.distance_minor, 10 * u64::from(per_distance_minor));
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
    let odd = Tariff { daily_allowance_minor: Some(6_000), ..odd };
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
fn the_default_allowance_follows_the_prices_and_not_a_fixed_one() {
    let allowance = |tariff| daily_allowance_minor(&tariff);
    assert_eq!(allowance(Tariff { fixed_minor: 15_000, ..tariff() }), 6_000);
    assert_eq!(allowance(Tariff { minimum_minor: 0, ..tariff() }), 5_650);
    assert_eq!(allowance(Tariff { minimum_minor: 25_000, ..tariff() }), 250_000);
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
            per_distance_minor: km,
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

proptest! {
    #[test]
    fn every_kind_of_bill_adds_up(
        currency in "EUR|JPY|KWD",
        (tax_bp, platform_bp, surge_bp) in (0..=ONE_BP, 0..=ONE_BP, ONE_BP..25_000),
        (tax_included, taximeter) in any::<(bool, bool)>(),
        tens in prop::array::uniform5(prop::option::of(1..1_000_u32)),
        waited_ms in prop_oneof![Just(0), 1..1_800_000_u32],
        (distance_m, duration_s) in (1_000..20_000_u32, 900..3_000_u32),
    ) {
        let [fixed, agreed_minor, meter_minor, toll, tip_minor] = tens.map(|it| it.map(|n| n * 10));
        let (currency, fixed_minor) = (currency.parse().unwrap(), fixed.unwrap_or(0));
        let prices =
            Tariff { currency, tax_bp, platform_bp, tax_included, taximeter, fixed_minor, ..tariff() };
        let plain = quote(chargeable(prices), surge_bp, distance_m, duration_s);
        let extras = toll.map(|minor| Extra { name: "Toll".into(), minor }).into_iter().collect();
        let ending = Ending { extras, meter_minor, ..Ending::default() };
        let quote = with_total(Quote { agreed_minor, tip_minor, ..plain });
        let trip = Trip { quote, waited_ms, ..samples::trip(&samples::nth_offer(1)) };
        let [distance_mm, moving_ms] = [distance_m, duration_s].map(|it| u64::from(it) * 1_000);
        let ride = Measurement { distance_mm, moving_ms, ..Measurement::default() };
        let Bill::Ride { fare: it, .. } = price(&trip, &ending, ride) else { panic!("{trip:?}") };

        let added_minor = u64::from(toll.unwrap_or(0)) + it.price_minor().min(tip_minor.unwrap_or(0).into());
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

#[test]
fn a_price_is_rounded_once_with_its_tax_but_never_to_zero() {
    for (base_minor, step, tax_included, expected) in [
        (3_415, 100, true, (3_400, 162, -15)),
        (3_450, 100, true, (3_500, 167, 50)),
        (3_252, 100, false, (3_400, 162, -14)),
        (3_353_569, 10_000, true, (3_350_000, 159_524, -3_569)),
        (20, 100, true, (100, 5, 80)),
        (0, 100, true, (0, 0, 0)),
    ] {
        let tariff = Tariff {
            base_minor,
            minimum_minor: 0,
            tax_bp: 500,
            tax_included,
            round_to_minor: Some(step),
            ..tariff()
        };
        let it = fare(&tariff, ONE_BP, 0, 0, 0);
        assert_eq!((it.total_minor, it.tax_minor, it.rounding_minor()), expected, "{base_minor}");
    }
}

#[test]
fn beside_a_set_price_only_the_waiting_is_rounded() {
    let tariff = Tariff { round_to_minor: Some(100), ..tariff() };
    for (waiting_minor, total_minor) in [(0, 3_415), (49, 3_415), (150, 3_615)] {
        let lines = Fare { waiting_minor, ..fare_from_total(&tariff, 3_415, 0) };
        assert_eq!(with_totals(&tariff, lines, Some(3_415), 0).total_minor, total_minor);
    }
    // A delivery of 34.50 is quoted 35.00, and costs twice that if it is returned.
    let returned =
        Fare { base_minor: 6_900, waiting_minor: 10, tax_included: true, ..Fare::default() };
    assert_eq!(with_totals(&tariff, returned, Some(7_000), 0).total_minor, 7_000);
    let with_stop = without_fixed_price(Tariff { fixed_minor: 3_440, ..tariff });
    assert_eq!(fare(&with_stop, ONE_BP, 0, 0, 0).total_minor, 3_500);
    let dinars = Tariff { currency: "KWD".parse().unwrap(), round_to_minor: Some(25), ..tariff };
    assert_eq!(chargeable(dinars).round_to_minor, Some(50), "a card cannot be charged 25 fils");
}
