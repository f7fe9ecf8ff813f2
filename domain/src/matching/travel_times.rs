//! Learns how much longer drives take than their plain estimates. Each trip gives a ratio of the two,
//! and each level below explains only what the level above it has left, so no delay counts twice.
//!
//! | level | value |
//! |---|---|
//! | city | the median of the last 200 ratios. No factor applies before 20 trips |
//! | hour of the week | the mean of its ratios, shrunk towards the city's median |
//! | r7 cell | the mean of what the hour has left, shrunk towards 1 |
//!
//! An estimate is multiplied by the factor of its hour, and by the mean factor of the cells at its
//! two ends. Shrinking means that a mean begins with ten imaginary trips. The cells are fitted by
//! backfitting (Buja, Hastie and Tibshirani, *Linear Smoothers and Additive Models*, 1989).
//!
//! Drivers can lie. A minority can't move a median beyond the honest values, and the other levels
//! take a ratio only within half and twice that median (winsorizing).
//!
//! # Not done
//! * All vehicle classes share the factors, and public holidays count as ordinary days.

use crate::geo::cell_of;
use crate::pricing::measure::{self, End};
use h3o::Resolution;
use proto::Point;
use proto::record::matching::travel_times::{Ratios, Sample, TravelTimes};
use proto::record::pricing::fare::ONE_BP;
use proto::record::rides::itinerary::Company;
use proto::record::rides::trip::Route;
use proto::record::{Initiator, Trip};

/// The hours of a week.
pub const HOURS_PER_WEEK: u8 = 168;
/// The bounds of a ratio, and of the product of all factors. The upper one leaves room for the rush
/// hour on a map that is three times too fast.
const RATIO_BP: (u32, u32) = (2_500, 60_000);
/// The bounds of a cell's factor.
const CELL_BP: (u32, u32) = (5_000, 20_000);
/// Minimum number of trips whose median is used.
const MEDIAN_TRIPS_MIN: usize = 20;
/// Number of recent trips in the median. A sum is halved when it reaches this count. So old trips
/// fade.
const MEDIAN_TRIPS_MAX: u32 = 200;
/// The number of imaginary trips with which a mean begins.
const PRIOR_TRIPS: u32 = 10;
/// Maximum number of cells of a city. They cover 20,000 square kilometres, and take some 70 KB.
const CELLS_PER_CITY_MAX: usize = 4_096;
/// A shorter ride says more about getting in and out than about the traffic, in milliseconds.
const RIDE_MIN_MS: u64 = 120_000;

/// Returns the driving time of a trip in milliseconds, if the trip may be learned from. That is an unmarked private
/// ride without stops, long gaps or a large detour, which its driver has ended at its destination.
pub fn driving_ms(trip: &Trip) -> Option<u64> {
    let ride = measure::measure(trip, End::of(trip)?);
    let is_direct = trip.spec.company == Company::Alone
        && trip.route == Route::default()
        && ride.paused_ms == 0
        && ride.distance_mm <= u64::from(trip.quote.estimate?.distance_m) * 1_500;
    let is_seen = ride.has_arrived && 2 * ride.gaps_ms <= ride.moving_ms;
    let is_credible = trip.review.is_none()
        && trip.transitions.last()?.by == Initiator::Driver
        && (is_seen || trip.top_speed_kmh == 0);
    (is_direct && is_credible && ride.moving_ms >= RIDE_MIN_MS).then_some(ride.moving_ms)
}

/// Returns the r7 cell of a place.
pub fn area_of(place: Point) -> u64 {
    cell_of(place).parent(Resolution::Seven).map_or(0, u64::from)
}

/// Returns the sample of a drive that took `took_ms`, and whose plain estimate is `plain_ms`.
pub fn sample(hour: u8, ends: [Point; 2], plain_ms: u64, took_ms: u64) -> Sample {
    let ratio_bp = took_ms.saturating_mul(ONE_BP.into()) / plain_ms.max(1);
    Sample { hour, cells: ends.map(area_of), ratio_bp: clamp_bp(ratio_bp, RATIO_BP) }
}

/// Adds a sample to a table.
pub fn learn(table: &mut TravelTimes, Sample { hour, cells, ratio_bp }: Sample) {
    let ratio_bp = clamp_bp(ratio_bp.into(), RATIO_BP);
    if table.recent_bp.len() >= MEDIAN_TRIPS_MAX as usize {
        table.recent_bp.pop_front();
    }
    table.recent_bp.push_back(ratio_bp);
    if table.recent_bp.len() < MEDIAN_TRIPS_MIN {
        return;
    }
    let mut recent_bp = Vec::from(table.recent_bp.clone());
    let city_bp = *recent_bp.select_nth_unstable(table.recent_bp.len() / 2).1;
    table.city_bp = Some(city_bp);

    let ratio_bp = ratio_bp.clamp(city_bp / 2, city_bp * 2);
    add(table.hours.entry(hour % HOURS_PER_WEEK).or_default(), ratio_bp);
    let expected_bp = u64::from(factor_bp(table, hour, cells));
    let ends = if cells[0] == cells[1] { &cells[..1] } else { &cells[..] };
    for cell in ends {
        // This factor of the cell would have made the estimate right.
        let right_bp = u64::from(cell_bp(table, *cell)) * u64::from(ratio_bp) / expected_bp;
        if table.cells.len() < CELLS_PER_CITY_MAX || table.cells.contains_key(cell) {
            add(table.cells.entry(*cell).or_default(), clamp_bp(right_bp, RATIO_BP));
        }
    }
}

/// Returns the factor of an hour of the week, in basis points. It includes that of the city.
pub fn hour_bp(table: &TravelTimes, hour: u8) -> u32 {
    shrunk_bp(table.hours.get(&hour), table.city_bp.unwrap_or(ONE_BP))
}

/// Returns the factor of an r7 cell, in basis points.
pub fn cell_bp(table: &TravelTimes, cell: u64) -> u32 {
    clamp_bp(shrunk_bp(table.cells.get(&cell), ONE_BP).into(), CELL_BP)
}

fn factor_bp(table: &TravelTimes, hour: u8, [from, to]: [u64; 2]) -> u32 {
    let cells_bp = cell_bp(table, from).midpoint(cell_bp(table, to));
    clamp_bp(u64::from(hour_bp(table, hour)) * u64::from(cells_bp) / u64::from(ONE_BP), RATIO_BP)
}

/// Returns the learned estimate of a drive between two r7 cells, in milliseconds.
pub fn corrected_ms(table: &TravelTimes, hour: u8, cells: [u64; 2], plain_ms: u64) -> u64 {
    plain_ms.saturating_mul(factor_bp(table, hour, cells).into()) / u64::from(ONE_BP)
}

fn shrunk_bp(ratios: Option<&Ratios>, prior_bp: u32) -> u32 {
    let Ratios { count, sum_bp } = ratios.copied().unwrap_or_default();
    (sum_bp + PRIOR_TRIPS * prior_bp) / (count + PRIOR_TRIPS)
}

fn add(ratios: &mut Ratios, ratio_bp: u32) {
    *ratios = Ratios { count: ratios.count + 1, sum_bp: ratios.sum_bp + ratio_bp };
    if ratios.count == MEDIAN_TRIPS_MAX {
        *ratios = Ratios { count: ratios.count / 2, sum_bp: ratios.sum_bp / 2 };
    }
}

fn clamp_bp(value_bp: u64, (min_bp, max_bp): (u32, u32)) -> u32 {
    u32::try_from(value_bp).unwrap_or(max_bp).clamp(min_bp, max_bp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proto::slot::frozen_hash;

    /// Returns the table after these trips, each with its hour, cells and ratio.
    fn taught(trips: impl IntoIterator<Item = (u8, [u64; 2], u32)>) -> TravelTimes {
        let mut table = TravelTimes::default();
        for (hour, cells, ratio_bp) in trips {
            learn(&mut table, Sample { hour, cells, ratio_bp });
        }
        table
    }

    #[test]
    fn a_few_trips_change_nothing() {
        let table = taught([(8, [1, 2], 60_000); MEDIAN_TRIPS_MIN - 1]);
        assert_eq!(corrected_ms(&table, 8, [1, 2], 123_456), 123_456);
    }

    #[test]
    fn a_delay_counts_once_and_only_where_it_happens() {
        // Hour 8 is 1.5 times as slow as hour 3, and cell 9 is 1.4 times as slow as the others.
        let truth_bp = |hour, cells: [u64; 2]| {
            let cells_pct: u32 = cells.iter().map(|cell| if *cell == 9 { 70 } else { 50 }).sum();
            cells_pct * if hour == 8 { 300 } else { 200 }
        };
        let ride = |n: u64| (if n % 7 < 3 { 8 } else { 3 }, [n % 10, n / 10 % 10]);
        let table = taught((0..2_000).map(ride).map(|(at, ends)| (at, ends, truth_bp(at, ends))));
        for (hour, cells) in (0..700).map(ride) {
            let (learned_bp, truth_bp) = (factor_bp(&table, hour, cells), truth_bp(hour, cells));
            assert!(learned_bp.abs_diff(truth_bp) < truth_bp / 12, "{learned_bp} for {truth_bp}");
        }
    }

    #[test]
    fn one_liar_among_ten_drivers_moves_an_estimate_by_a_tenth() {
        let table = taught((0..2_000).map(|n| (8, [1, 2], [60_000, 10_000][(n % 10).min(1)])));
        assert!(factor_bp(&table, 8, [1, 2]) <= 11_200, "{}", factor_bp(&table, 8, [1, 2]));
    }

    #[test]
    fn a_liar_who_has_an_hour_and_a_cell_alone_can_double_them_at_most() {
        let trip = |n: usize| [(3, [7, 7], 60_000), (8, [1, 2], 10_000)][(n % 10).min(1)];
        let table = taught((0..20_000).map(trip));
        assert!(factor_bp(&table, 3, [7, 7]) <= 20_200, "{}", factor_bp(&table, 3, [7, 7]));
        assert_eq!(factor_bp(&table, 8, [1, 2]), 10_000);
    }

    /// The trips take between 20 % less and 20 % more than is usual. They fall into one hour and cell,
    /// or into many.
    #[test]
    fn a_map_that_is_three_times_too_fast_is_within_15_pct_after_200_trips() {
        let mut random = (0_u64..).map(|n| frozen_hash(&n.to_be_bytes()));
        let mut below = |max: u8| u8::try_from(random.next().unwrap() % u64::from(max)).unwrap();
        for (hours, cells) in
            [(1, 1), (1, 50), (10, 5), (24, 20), (HOURS_PER_WEEK, 1), (HOURS_PER_WEEK, 50)]
        {
            let trip = |_| {
                let ends = [below(cells), below(cells)].map(u64::from);
                (below(hours), ends, 24_000 + 100 * u32::from(below(121)))
            };
            let table = taught((0..200).map(trip));
            for (hour, cell) in (0..HOURS_PER_WEEK).zip((0..=cells).cycle()) {
                let learned_bp = factor_bp(&table, hour, [cell.into(), 0]);
                assert!((25_500..=34_500).contains(&learned_bp), "{hours}, {cells}: {learned_bp}");
            }
        }
    }

    proptest! {
        #[test]
        fn no_samples_take_a_factor_beyond_its_bounds(
            trips in vec((any::<u8>(), [0..3_u64, 0..3_u64], any::<u32>()), 0..300),
        ) {
            let table = taught(trips);
            prop_assert!(table.hours.len() <= HOURS_PER_WEEK.into());
            prop_assert!((250..=6_000).contains(&corrected_ms(&table, 0, [0, 1], 1_000)));
        }
    }
}
