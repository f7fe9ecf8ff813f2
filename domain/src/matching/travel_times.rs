//! Learns how much longer drives take than their plain estimates. Each trip gives a ratio of the
//! two, and each level below explains only what the level above it has left, so no delay counts
//! twice.
//!
//! | level | value |
//! |---|---|
//! | city | the median of the last 200 ratios. No factor applies before 20 trips |
//! | hour of the week | the geometric mean of its ratios, shrunk towards the city's median |
//! | r7 cell | the geometric mean of what the hour has left, shrunk towards 1 |
//!
//! An estimate is multiplied by the factor of its hour, and by the mean factor of the cells at its
//! two ends. Shrinking means that a mean begins with ten imaginary trips. The cells are fitted by
//! backfitting (Buja, Hastie and Tibshirani, *Linear Smoothers and Additive Models*, 1989).
//!
//! Times from speed limits are also [bent](Basis::SpeedLimits) before the factors apply, and begin
//! with the factor of a typical city.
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
use proto::record::matching::travel_times::{LogFactor, Ratios, Sample, TravelTimes};
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trip::Route;
use proto::record::{Initiator, Trip};

pub const HOURS_PER_WEEK: u8 = 168;
/// A [`LogFactor`] counts so many units for a logarithm of 1.
const LOG_UNITS: f64 = 10_000.0;
/// The factor 2.
const DOUBLE: LogFactor = 6_931;
/// The bounds of a ratio, and of the product of all factors: 0.25 and 6. The upper one leaves room
/// for the rush hour on a map that is three times too fast.
const RATIO_MIN: LogFactor = -2 * DOUBLE;
const RATIO_MAX: LogFactor = 17_917;
/// The factor 1.7, by which a typical city is slower than its speed limits on a ride of median
/// length.
const TYPICAL_CITY: LogFactor = 5_306;
/// The time of that ride at the speed limits, in milliseconds.
const MEDIAN_RIDE_MS: u64 = 300_000;
/// Minimum number of trips whose median is used.
const MEDIAN_TRIPS_MIN: usize = 20;
/// Number of recent trips in the median. A sum is halved when it reaches this count. So old trips
/// fade.
const MEDIAN_TRIPS_MAX: u16 = 200;
/// The number of imaginary trips with which a mean begins.
const PRIOR_TRIPS: i32 = 10;
/// Maximum number of cells of a city. They cover 20,000 square kilometres, and take some 70 KB.
const CELLS_PER_CITY_MAX: usize = 4_096;
/// A shorter ride says more about getting in and out than about the traffic, in milliseconds.
const RIDE_MIN_MS: u64 = 120_000;

/// Returns the driving time of a trip in milliseconds, if the trip may be learned from. That is an
/// unmarked private ride without stops, long gaps or a large detour, which its driver has ended at
/// its destination.
pub fn driving_ms(trip: &Trip) -> Option<u64> {
    let ride = measure::measure(trip, End::of(trip)?);
    let is_direct = trip.spec.sharing == SharingMode::Private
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

/// What a plain estimate is based on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Basis {
    /// The speed limits of a map. Junctions and kerbs delay a short ride much more than a long one,
    /// so real times grow with the map's time to the power of 0.75. No estimate is below the map's
    /// time.
    SpeedLimits,
    /// Speeds that an operator has chosen or measured. Real times are proportional to the estimate.
    MeanSpeeds,
}

impl Basis {
    /// Returns the time that the factors multiply, in milliseconds.
    fn base_ms(self, plain_ms: u64) -> u64 {
        match self {
            // This is plain^0.75 * median^0.25, which leaves the median ride as it is.
            Self::SpeedLimits => {
                plain_ms.saturating_mul(plain_ms.saturating_mul(MEDIAN_RIDE_MS).isqrt()).isqrt()
            }
            Self::MeanSpeeds => plain_ms,
        }
    }

    fn scaled_ms(self, plain_ms: u64, by: LogFactor) -> u64 {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_precision_loss,
            clippy::cast_sign_loss,
            reason = "no drive takes 2^52 ms"
        )]
        let ms = (self.base_ms(plain_ms) as f64 * factor(by)).round() as u64;
        if self == Self::SpeedLimits { ms.max(plain_ms) } else { ms }
    }

    /// Returns the estimate of a city that has learned nothing yet, in milliseconds.
    pub fn initial_ms(self, plain_ms: u64) -> u64 {
        if self == Self::SpeedLimits { self.scaled_ms(plain_ms, TYPICAL_CITY) } else { plain_ms }
    }

    /// Returns the learned estimate of a drive between two r7 cells, in milliseconds.
    pub fn corrected_ms(
        self,
        table: &TravelTimes,
        hour: u8,
        cells: [u64; 2],
        plain_ms: u64,
    ) -> u64 {
        match table.city {
            Some(_) => self.scaled_ms(plain_ms, drive_factor(table, hour, cells)),
            None => self.initial_ms(plain_ms),
        }
    }

    /// Returns the sample of a drive that took `took_ms`, and whose plain estimate is `plain_ms`.
    pub fn sample(self, hour: u8, ends: [Point; 2], plain_ms: u64, took_ms: u64) -> Sample {
        #[expect(clippy::cast_precision_loss, reason = "no drive takes 2^52 ms")]
        let ratio = took_ms as f64 / self.base_ms(plain_ms).max(1) as f64;
        Sample { hour, cells: ends.map(area_of), ratio: log_of(ratio).clamp(RATIO_MIN, RATIO_MAX) }
    }
}

/// Converts a stored logarithm to its factor.
pub fn factor(log: LogFactor) -> f64 {
    (f64::from(log) / LOG_UNITS).exp()
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn log_of(factor: f64) -> LogFactor {
    (factor.ln() * LOG_UNITS).round() as LogFactor
}

pub fn learn(table: &mut TravelTimes, Sample { hour, cells, ratio }: Sample) {
    let ratio = ratio.clamp(RATIO_MIN, RATIO_MAX);
    if table.recent.len() >= MEDIAN_TRIPS_MAX.into() {
        table.recent.pop_front();
    }
    table.recent.push_back(ratio);
    if table.recent.len() < MEDIAN_TRIPS_MIN {
        return;
    }
    let city = *Vec::from(table.recent.clone()).select_nth_unstable(table.recent.len() / 2).1;
    table.city = Some(city);

    let ratio = ratio.clamp(city - DOUBLE, city + DOUBLE);
    add(table.hours.entry(hour % HOURS_PER_WEEK).or_default(), ratio);
    let unexplained = ratio - drive_factor(table, hour, cells);
    let ends = if cells[0] == cells[1] { &cells[..1] } else { &cells[..] };
    for cell in ends {
        // This factor of the cell would have made the estimate right.
        let right = cell_factor(table, *cell) + unexplained;
        if table.cells.len() < CELLS_PER_CITY_MAX || table.cells.contains_key(cell) {
            add(table.cells.entry(*cell).or_default(), right);
        }
    }
}

/// Returns the factor of an hour of the week. It includes that of the city.
pub fn hour_factor(table: &TravelTimes, hour: u8) -> LogFactor {
    shrunk(table.hours.get(&hour), table.city.unwrap_or(0))
}

/// Returns the factor of an r7 cell, from a half to 2.
pub fn cell_factor(table: &TravelTimes, cell: u64) -> LogFactor {
    shrunk(table.cells.get(&cell), 0).clamp(-DOUBLE, DOUBLE)
}

fn drive_factor(table: &TravelTimes, hour: u8, end_cells: [u64; 2]) -> LogFactor {
    let [from, to] = end_cells;
    let cells = cell_factor(table, from).midpoint(cell_factor(table, to));
    (hour_factor(table, hour) + cells).clamp(RATIO_MIN, RATIO_MAX)
}

fn shrunk(ratios: Option<&Ratios>, prior: LogFactor) -> LogFactor {
    let Ratios { count, sum } = ratios.copied().unwrap_or_default();
    (sum + PRIOR_TRIPS * prior) / (i32::from(count) + PRIOR_TRIPS)
}

fn add(ratios: &mut Ratios, ratio: LogFactor) {
    *ratios = Ratios { count: ratios.count + 1, sum: ratios.sum + ratio };
    if ratios.count == MEDIAN_TRIPS_MAX {
        *ratios = Ratios { count: ratios.count / 2, sum: ratios.sum / 2 };
    }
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
            learn(&mut table, Sample { hour, cells, ratio: log_of(f64::from(ratio_bp) / 1e4) });
        }
        table
    }

    fn factor_bp(table: &TravelTimes, hour: u8, cells: [u64; 2]) -> u32 {
        Basis::MeanSpeeds.corrected_ms(table, hour, cells, 10_000).try_into().unwrap()
    }

    #[test]
    fn a_new_city_begins_as_a_typical_one_but_never_beats_its_speed_limits() {
        let minutes = |basis: Basis| [1, 5, 20, 90].map(|it| basis.initial_ms(it * 60_000) / 6_000);
        assert_eq!(minutes(Basis::SpeedLimits), [25, 84, 240, 900], "in tenths");
        assert_eq!(minutes(Basis::MeanSpeeds), [10, 50, 200, 900]);
    }

    /// Real times are twice the map's for a median ride, grow with its power of 0.75, and scatter
    /// by a factor of 1.5.
    #[test]
    fn neither_short_nor_long_rides_are_estimated_with_a_bias() {
        let (place, mut table) = (samples::point(), TravelTimes::default());
        let rides = [(60_000, 179_000), (300_000, 600_000), (1_500_000, 2_006_000)];
        for (plain_ms, usual_ms) in rides.into_iter().cycle().take(300) {
            for took_ms in [usual_ms * 2 / 3, usual_ms, usual_ms * 3 / 2] {
                learn(&mut table, Basis::SpeedLimits.sample(8, [place; 2], plain_ms, took_ms));
            }
        }
        for (plain_ms, usual_ms) in rides {
            let ms = Basis::SpeedLimits.corrected_ms(&table, 8, [area_of(place); 2], plain_ms);
            assert!(ms.abs_diff(usual_ms) < usual_ms / 50, "{ms} for {usual_ms}");
        }
    }

    #[test]
    fn a_few_trips_change_nothing() {
        let table = taught([(8, [1, 2], 60_000); MEDIAN_TRIPS_MIN - 1]);
        assert_eq!(factor_bp(&table, 8, [1, 2]), 10_000);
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

    /// The trips take between 20 % less and 20 % more than is usual. They fall into one hour and
    /// cell, or into many.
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
            prop_assert!((2_500..=60_000).contains(&factor_bp(&table, 0, [0, 1])));
        }
    }
}
