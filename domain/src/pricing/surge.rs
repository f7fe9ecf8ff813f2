//! Surge and hotspots of a city. Once a minute, the counts of riders and cars per r7 cell and the
//! last table give the next table.
//!
//! Surge follows a feedback rule. While riders outnumber the cars for them, the level of an area
//! rises, else it falls. So the rule needs no estimate of how riders react to a price. Missing
//! counts never raise a price.
//!
//! Riders are shown the level after two steps. First, it is lowered until it exceeds no area nearby
//! by more than 0.3 for each cell between them. Then it is rounded to tenths, and moves only by a
//! tenth or more.
//!
//! All arithmetic uses integers, so that every replica gets the same table.

use h3o::CellIndex;
use proto::WallMs;
use proto::record::pricing::fare::ONE_BP;
use proto::record::pricing::surge::{ROWS_MAX, SurgeRow, SurgeTable};
use proto::record::{CityId, VehicleType};
use proto::rpc::AreaCount;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The highest surge that a policy may set, in basis points.
pub const SURGE_MAX_BP: u32 = 25_000;
/// How long a table applies after its minute, in minutes. Then there is no surge.
pub const VALID_MINUTES: u64 = 3;
/// A minute, in milliseconds.
pub const MINUTE_MS: u64 = 60_000;
/// The time in each minute at which riders and cars are counted for the next one, in milliseconds.
pub const COUNT_AT_MS: u64 = 45_000;
/// How long the owner of a cell must have counted until its counts are complete, in milliseconds.
pub const WARM_UP_MS: u64 = 300_000;
/// Maximum number of hotspots of one response.
pub const HOTSPOTS_MAX: usize = 10;

/// A tenth, in basis points: the unit of a shown surge, and the fall in a minute without counts.
const TENTH_BP: u32 = 1_000;
/// The largest change of a level in a minute, in basis points.
const STEP_MAX_BP: u32 = 2_000;
/// The most by which a level exceeds that of a neighbour, in basis points.
const SLOPE_BP: u32 = 3_000;
/// Number of rings of cells after which the slope has no effect.
const SLOPE_RINGS_MAX: u32 = (SURGE_MAX_BP - ONE_BP) / SLOPE_BP;
/// Surge up to this value is not shown to riders, in basis points.
const DISPLAY_THRESHOLD_BP: u32 = 10_200;
/// Number of neighbours of a cell. A pentagon has one less, which counts as an empty one.
const NEIGHBOURS: u64 = 6;
/// The unit of smoothed counts: so many make one rider or car.
const SMOOTHING_SCALE: u64 = 2 * NEIGHBOURS;

/// Riders and cars of one vehicle type in an area. The values are sums, so the counts of several
/// nodes can be added.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// Riders who booked here in the last five minutes, each once.
    pub requested: u32,
    /// Number of these riders who got a driver.
    pub found: u32,
    /// Free drivers, and drivers who went off duty here in the last five minutes.
    pub free: u32,
}

/// What the owners of a city's cells have counted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Census {
    /// The counts by vehicle type and r7 cell. A missing pair has no riders and no cars.
    pub counts: BTreeMap<(VehicleType, u64), Count>,
    /// The r7 cells with an owner who did not respond, or has counted for less than [`WARM_UP_MS`].
    pub incomplete: BTreeSet<u64>,
}

impl Census {
    /// Adds what a node has counted in an area.
    pub fn add(&mut self, count: &AreaCount) {
        let AreaCount { area, kind, drivers, busy, requested, found, left, is_new, .. } = *count;
        let sum = self.counts.entry((kind, area)).or_default();
        sum.requested = sum.requested.saturating_add(requested);
        sum.found = sum.found.saturating_add(found);
        let free = drivers.saturating_sub(busy).saturating_add(left);
        sum.free = sum.free.saturating_add(free);
        if is_new {
            self.incomplete.insert(area);
        }
    }
}

/// The lowest and the highest surge that the policy allows, in basis points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The lowest surge.
    pub min_bp: u32,
    /// The highest surge.
    pub max_bp: u32,
}

impl Limits {
    /// The limits while surge is off.
    pub const OFF: Self = Self { min_bp: ONE_BP, max_bp: ONE_BP };

    fn apply(self, bp: u32) -> u32 {
        bp.min(self.max_bp).max(self.min_bp)
    }
}

/// An area where riders will probably find no car.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hotspot {
    /// The r7 cell.
    pub area: u64,
    /// The estimated share of riders who find no car in the next ten minutes, in basis points.
    pub score_bp: u32,
}

/// The counts of an area, smoothed: the mean of its own count and its neighbours' mean, in units of
/// a twelfth.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Smoothed {
    /// Riders who booked.
    pub requested: u64,
    /// Riders who got a driver.
    pub found: u64,
    pub free: u64,
}

/// Returns the table of a minute. `last` is the table before it. If that one no longer applies, all
/// levels start again.
pub fn next(
    last: Option<&SurgeTable>,
    city: CityId,
    minute: u64,
    census: &Census,
    limits: impl Fn(VehicleType, u64) -> Limits,
) -> SurgeTable {
    let last = last.filter(|last| applies(last, minute));
    let known = last.into_iter().flat_map(|last| &last.rows).map(|row| (row.kind, row.area));
    let keys: BTreeSet<(VehicleType, u64)> = census.counts.keys().copied().chain(known).collect();
    let row = |(kind, area)| {
        let Count { requested, found, free } =
            census.counts.get(&(kind, area)).copied().unwrap_or_default();
        // A new row continues from what riders were shown.
        let surge_bp = last.map_or(ONE_BP, |last| shown_bp(last, kind, area));
        let level_bp =
            last.and_then(|last| last.row(kind, area)).map_or(surge_bp, |it| it.level_bp);
        SurgeRow { kind, area, requested, found, free, level_bp, surge_bp }
    };
    let mut surge_table =
        SurgeTable { city, minute, rows: keys.into_iter().map(row).collect(), unserved: None };
    let levels = surge_table.rows.iter().map(|row| {
        let level_bp =
            level_bp(row, smooth_counts(&surge_table, row.kind, row.area), &census.incomplete);
        limits(row.kind, row.area).apply(level_bp)
    });
    let levels: Vec<u32> = levels.collect();
    for (row, level_bp) in surge_table.rows.iter_mut().zip(levels) {
        row.level_bp = level_bp;
    }
    surge_table.rows.retain(|row| {
        let Limits { min_bp, .. } = limits(row.kind, row.area);
        row.level_bp > min_bp || row.requested > 0 || row.found > 0 || row.free > 0
    });
    if surge_table.rows.len() > ROWS_MAX {
        surge_table.rows.sort_by_key(|row| Reverse(row.requested));
        surge_table.rows.truncate(ROWS_MAX);
        surge_table.rows.sort_by_key(|row| (row.kind, row.area));
    }
    let surges = surge_table.rows.iter().map(|row| {
        let limits = limits(row.kind, row.area);
        limits.apply(rounded_bp(row.surge_bp, limits.apply(sloped_bp(&surge_table, row))))
    });
    let surges: Vec<u32> = surges.collect();
    for (row, surge_bp) in surge_table.rows.iter_mut().zip(surges) {
        row.surge_bp = surge_bp;
    }
    surge_table
}

/// Returns the surge for a pickup in an area, in basis points. `surge_table` is the newest known
/// table, and `limits` are those of the booking.
pub fn surge_bp(
    surge_table: Option<&SurgeTable>,
    minute: u64,
    kind: VehicleType,
    area: u64,
    limits: Limits,
) -> u32 {
    let surge_table = surge_table.filter(|surge_table| applies(surge_table, minute));
    limits.apply(surge_table.map_or(ONE_BP, |surge_table| shown_bp(surge_table, kind, area)))
}

/// Returns the areas with the highest scores among those that `within` selects, the highest first,
/// at most [`HOTSPOTS_MAX`].
pub fn hotspots(
    surge_table: &SurgeTable,
    kind: VehicleType,
    within: impl Fn(u64) -> bool,
) -> Vec<Hotspot> {
    let rows = surge_table.rows.iter().filter(|row| row.kind == kind && within(row.area));
    let scored =
        rows.map(|row| Hotspot { area: row.area, score_bp: score_bp(surge_table, kind, row.area) });
    let mut hotspots: Vec<Hotspot> = scored.filter(|it| it.score_bp > 0).collect();
    hotspots.sort_by_key(|it| (Reverse(it.score_bp), it.area));
    hotspots.truncate(HOTSPOTS_MAX);
    hotspots
}

/// Returns the estimated share of riders in an area who find no car in the next ten minutes, in
/// basis points.
pub fn score_bp(surge_table: &SurgeTable, kind: VehicleType, area: u64) -> u32 {
    let Smoothed { requested, free, .. } = smooth_counts(surge_table, kind, area);
    // Ten minutes bring twice the riders of five.
    let left_over = (2 * requested).saturating_sub(free);
    share_bp(left_over, 2 * requested + 5 * SMOOTHING_SCALE)
}

/// Returns when the riders and cars of a table were counted, at the earliest.
pub const fn counted_at(surge_table: &SurgeTable) -> WallMs {
    let begins_ms = surge_table.minute.saturating_mul(MINUTE_MS);
    WallMs(begins_ms.saturating_sub(MINUTE_MS - COUNT_AT_MS))
}

/// Returns the smoothed counts of an area.
pub fn smooth_counts(surge_table: &SurgeTable, kind: VehicleType, area: u64) -> Smoothed {
    let mut sum = Smoothed::default();
    for (near, rings) in around(area, 1) {
        let Some(row) = surge_table.row(kind, near) else { continue };
        let weight = if rings == 0 { NEIGHBOURS } else { 1 };
        sum.requested += weight * u64::from(row.requested);
        sum.found += weight * u64::from(row.found);
        sum.free += weight * u64::from(row.free);
    }
    sum
}

fn applies(surge_table: &SurgeTable, minute: u64) -> bool {
    minute.saturating_sub(surge_table.minute) <= VALID_MINUTES
}

/// Returns the cells up to some rings around an area, each with its distance in rings.
fn around(area: u64, rings: u32) -> Vec<(u64, u32)> {
    let Ok(cell) = CellIndex::try_from(area) else { return vec![(area, 0)] };
    let cells: Vec<(CellIndex, u32)> = cell.grid_disk_distances(rings);
    cells.into_iter().map(|(cell, rings)| (cell.into(), rings)).collect()
}

/// Returns what riders in an area are shown while the table applies, in basis points. An area
/// without a row has nobody. Its surge follows from the areas nearby, so riders gain little from
/// moving their pickup there.
fn shown_bp(surge_table: &SurgeTable, kind: VehicleType, area: u64) -> u32 {
    if let Some(row) = surge_table.row(kind, area) {
        return row.surge_bp;
    }
    let near = around(area, SLOPE_RINGS_MAX).into_iter().filter_map(|(near, rings)| {
        Some(surge_table.row(kind, near)?.surge_bp.saturating_sub(SLOPE_BP * rings))
    });
    near.max().map_or(ONE_BP, |surge_bp| surge_bp.max(ONE_BP))
}

/// Returns the next level of an area, in basis points and without limits. The level falls if the
/// counts of the area are incomplete. It does not rise if those of a neighbour are.
fn level_bp(row: &SurgeRow, counts: Smoothed, incomplete: &BTreeSet<u64>) -> u32 {
    if incomplete.contains(&row.area) {
        return row.level_bp.saturating_sub(TENTH_BP);
    }
    let ratio_bp = ratio_bp(counts);
    let change = u64::from(row.level_bp) * 3 * u64::from(ratio_bp.abs_diff(ONE_BP));
    let change_bp = whole(change / (10 * u64::from(ONE_BP))).min(STEP_MAX_BP);
    if ratio_bp < ONE_BP {
        return row.level_bp.saturating_sub(change_bp);
    }
    let may_rise =
        incomplete.is_empty() || !around(row.area, 1).iter().any(|(it, _)| incomplete.contains(it));
    if may_rise { row.level_bp.saturating_add(change_bp) } else { row.level_bp }
}

/// Returns the riders for each car, in basis points: `(1.1 requested + 3) / (found + free + 3.5)`,
/// limited to 0.5 to 2. The constants let the level of a quiet area fall. So two riders and no car
/// at night do not raise a price.
fn ratio_bp(counts: Smoothed) -> u32 {
    let Smoothed { requested, found, free } = counts;
    let riders = 11 * requested + 30 * SMOOTHING_SCALE;
    let cars = 10 * (found + free) + 35 * SMOOTHING_SCALE;
    share_bp(riders, cars).clamp(ONE_BP / 2, 2 * ONE_BP)
}

/// Returns the level of an area, lowered to the slope from the areas around it, in basis points.
fn sloped_bp(surge_table: &SurgeTable, row: &SurgeRow) -> u32 {
    if row.level_bp <= ONE_BP + SLOPE_BP {
        return row.level_bp; // no other level is below one
    }
    let near = around(row.area, SLOPE_RINGS_MAX).into_iter().filter_map(|(near, rings)| {
        Some(surge_table.row(row.kind, near)?.level_bp.saturating_add(SLOPE_BP * rings))
    });
    near.min().unwrap_or(row.level_bp)
}

/// Returns a level in tenths. The shown surge stays if the level is less than a tenth away from it.
fn rounded_bp(shown_bp: u32, level_bp: u32) -> u32 {
    match level_bp {
        0..=DISPLAY_THRESHOLD_BP => ONE_BP,
        _ if level_bp.abs_diff(shown_bp) < TENTH_BP => shown_bp,
        _ => (level_bp + TENTH_BP / 2) / TENTH_BP * TENTH_BP,
    }
}

/// Returns `part / of` in basis points. `of` is not zero.
fn share_bp(part: u64, of: u64) -> u32 {
    whole(part.saturating_mul(ONE_BP.into()) / of)
}

fn whole(bp: u64) -> u32 {
    u32::try_from(bp).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::geo::cell_of;
    use h3o::Resolution;
    use proptest::prelude::*;
    use proto::Point;

    const KIND: VehicleType = VehicleType::SEDAN;
    const OPEN: Limits = Limits { min_bp: ONE_BP, max_bp: SURGE_MAX_BP };
    const CITY: CityId = CityId(1);

    /// Returns the r7 cells up to three rings around Times Square, the middle one first.
    fn areas() -> Vec<u64> {
        let middle = cell_of(Point::from_degrees(40.758, -73.9855).unwrap());
        let middle = middle.parent(Resolution::Seven).unwrap();
        around(middle.into(), 3).into_iter().map(|(area, _)| area).collect()
    }

    fn count(requested: u32, found: u32, free: u32) -> Count {
        Count { requested, found, free }
    }

    /// Returns counts of areas in the order of [`areas`].
    fn census(counts: &[Count]) -> Census {
        let counts = areas().into_iter().zip(counts).map(|(area, it)| ((KIND, area), *it));
        Census { counts: counts.collect(), ..Census::default() }
    }

    /// Returns the tables of so many minutes with the same counts.
    fn tables(census: &Census, minutes: u64) -> Vec<SurgeTable> {
        let mut tables: Vec<SurgeTable> = Vec::new();
        for minute in 0..minutes {
            tables.push(next(tables.last(), CITY, minute, census, |_, _| OPEN));
        }
        tables
    }

    fn middle(surge_table: &SurgeTable) -> SurgeRow {
        *surge_table.row(KIND, areas()[0]).unwrap()
    }

    #[test]
    fn surge_rises_where_riders_find_no_car_and_falls_when_cars_are_there() {
        let short = census(&[count(100, 60, 0); 37]);
        let ratio_bp = ratio_bp(smooth_counts(&tables(&short, 1)[0], KIND, areas()[0]));
        assert_eq!(ratio_bp, 17_795, "(110 + 3) / (60 + 3.5)");
        let tables = tables(&short, 10);
        let levels: Vec<u32> = tables.iter().map(|it| middle(it).level_bp).collect();
        assert_eq!(levels[..3], [12_000, 14_000, 16_000], "at most 0.2 a minute");
        assert_eq!(levels[9], SURGE_MAX_BP);
        let enough = census(&[count(100, 90, 60); 37]);
        let after = next(tables.last(), CITY, 10, &enough, |_, _| OPEN);
        // (110 + 3) / (150 + 3.5) is 0.7361, and 2.5 * 0.3 * 0.2639 is 0.198.
        assert_eq!((middle(&after).level_bp, middle(&after).surge_bp), (23_021, 23_000));
    }

    #[test]
    fn a_quiet_area_has_no_surge_and_loses_the_one_that_it_had() {
        let quiet = census(&[count(1, 1, 0); 37]);
        assert_eq!(middle(tables(&quiet, 600).last().unwrap()).surge_bp, ONE_BP);
        let busy = tables(&census(&[count(100, 50, 0); 37]), 10);
        let mut last = busy.last().unwrap().clone();
        for minute in 10..40 {
            last = next(Some(&last), CITY, minute, &Census::default(), |_, _| OPEN);
        }
        assert_eq!(last.rows, [], "after half an hour without riders and cars");
    }

    #[test]
    fn without_counts_a_level_falls_and_beside_them_it_does_not_rise() {
        let mut short = census(&[count(100, 60, 0); 37]);
        let last = tables(&short, 3).pop().unwrap();
        short.incomplete.insert(areas()[0]);
        let after = next(Some(&last), CITY, 3, &short, |_, _| OPEN);
        let levels = |surge_table: &SurgeTable| {
            [0, 1, 7].map(|at| surge_table.row(KIND, areas()[at]).unwrap().level_bp)
        };
        assert_eq!((levels(&last), levels(&after)), ([16_000; 3], [15_000, 16_000, 18_000]));
    }

    #[test]
    fn old_tables_and_limits_of_one_show_no_surge() {
        let short = census(&[count(100, 60, 0); 37]);
        let last = tables(&short, 3).pop().unwrap();
        let at = |minute, limits| surge_bp(Some(&last), minute, KIND, areas()[0], limits);
        assert_eq!([2, 5, 6].map(|minute| at(minute, OPEN)), [16_000, 16_000, ONE_BP]);
        assert_eq!((at(2, Limits::OFF), surge_bp(None, 2, KIND, 0, OPEN)), (ONE_BP, ONE_BP));
        let late = next(Some(&last), CITY, 6, &short, |_, _| OPEN);
        assert_eq!(middle(&late).level_bp, 12_000, "the levels start again");
        let off = next(Some(&last), CITY, 3, &short, |_, _| Limits::OFF);
        assert!(off.rows.iter().all(|row| (row.level_bp, row.surge_bp) == (ONE_BP, ONE_BP)));
    }

    #[test]
    fn the_shown_surge_moves_by_a_tenth_or_not_at_all() {
        let steps = [(10_000, 10_999), (10_000, 11_000), (11_000, 10_201), (11_000, 10_200)];
        let shown = steps.map(|(shown_bp, level_bp)| rounded_bp(shown_bp, level_bp));
        assert_eq!(shown, [10_000, 11_000, 11_000, 10_000]);
        assert_eq!([rounded_bp(12_000, 14_499), rounded_bp(12_000, 14_500)], [14_000, 15_000]);
    }

    #[test]
    fn a_full_table_leaves_out_the_areas_with_the_fewest_riders() {
        let mut areas = around(areas()[0], 40);
        areas.sort_unstable_by_key(|(area, _)| *area);
        let rows = areas.iter().map(|(area, rings)| ((KIND, *area), count(100 - rings, 0, 0)));
        let census = Census { counts: rows.collect(), ..Census::default() };
        assert_eq!(census.counts.len(), 4_921);
        let surge_table = next(None, CITY, 0, &census, |_, _| OPEN);
        assert_eq!(surge_table.rows.len(), ROWS_MAX);
        assert!(surge_table.rows.is_sorted_by_key(|row| (row.kind, row.area)));
        assert!(
            surge_table.rows.iter().all(|row| row.requested >= 63),
            "36 rings have 3,997 cells"
        );
        assert!(proto::codec::encode(&surge_table).len() < 90_000);
    }

    #[test]
    fn hotspots_are_where_riders_will_find_no_car() {
        let mut counts = vec![count(10, 10, 200); 37];
        counts[0] = count(90, 30, 0);
        let surge_table = next(None, CITY, 0, &census(&counts), |_, _| OPEN);
        let all = hotspots(&surge_table, KIND, |_| true);
        // Requested 45 + 5 and free 100 in the middle: nobody is left over.
        assert_eq!(all, []);
        counts[0] = count(300, 30, 0);
        let surge_table = next(None, CITY, 0, &census(&counts), |_, _| OPEN);
        // Requested 155, free 100: 210 of 310 riders, and 5 more in the divisor.
        let hotspot = Hotspot { area: areas()[0], score_bp: 6_666 };
        assert_eq!(hotspots(&surge_table, KIND, |_| true), [hotspot]);
        assert_eq!(hotspots(&surge_table, KIND, |area| area != areas()[0]), []);
        assert_eq!(hotspots(&surge_table, VehicleType::SUV, |_| true), []);
    }

    #[test]
    fn the_counts_of_several_nodes_add_up() {
        let area = areas()[0];
        let count = AreaCount {
            area,
            kind: KIND,
            drivers: 9,
            busy: 4,
            requested: 3,
            found: 2,
            left: 1,
            ..AreaCount::default()
        };
        let mut census = Census::default();
        census.add(&count);
        assert_eq!(census.incomplete, BTreeSet::new());
        // The other node has only just become an owner.
        census.add(&AreaCount { is_new: true, ..count });
        let sum = Count { requested: 6, found: 4, free: 12 };
        assert_eq!(census.counts, BTreeMap::from([((KIND, area), sum)]));
        assert_eq!(census.incomplete, BTreeSet::from([area]));
    }

    #[test]
    fn a_table_was_counted_before_its_minute() {
        let surge_table = SurgeTable { city: CITY, minute: 7, rows: Vec::new(), unserved: None };
        assert_eq!(counted_at(&surge_table), WallMs(405_000));
    }

    fn some_counts() -> impl Strategy<Value = Vec<Count>> {
        let count =
            (0_u32..200, 0_u32..=100, 0_u32..100).prop_map(|(requested, found_pct, free)| Count {
                requested,
                found: requested * found_pct / 100,
                free,
            });
        let count = prop_oneof![1 => Just(Count::default()), 3 => count];
        prop::collection::vec(count, 37)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn more_riders_never_lower_the_ratio_and_more_cars_never_raise_it(
            counts in some_counts(), at in 0_usize..37, more in 1_u32..50
        ) {
            let ratios = |counts: &[Count]| -> Vec<u32> {
                let rows = areas().into_iter().zip(counts).map(|(area, it)| {
                    let Count { requested, found, free } = *it;
                    SurgeRow { kind: KIND, area, requested, found, free, level_bp: 0, surge_bp: 0 }
                });
                let mut surge_table = SurgeTable { city: CITY, minute: 0, rows: rows.collect(), unserved: None,};
                surge_table.rows.sort_by_key(|row| row.area);
                areas().into_iter().map(|area| ratio_bp(smooth_counts(&surge_table, KIND, area))).collect()
            };
            let before = ratios(&counts);
            let mut riders = counts.clone();
            riders[at].requested += more;
            prop_assert!(ratios(&riders).iter().zip(&before).all(|(new, old)| new >= old));
            let mut cars = counts;
            cars[at].free += more;
            prop_assert!(ratios(&cars).iter().zip(&before).all(|(new, old)| new <= old));
        }

        #[test]
        fn neighbours_differ_by_four_tenths_at_most(
            minutes in prop::collection::vec(some_counts(), 1..12)
        ) {
            let mut last: Option<SurgeTable> = None;
            for (minute, counts) in (0..).zip(minutes) {
                last = Some(next(last.as_ref(), CITY, minute, &census(&counts), |_, _| OPEN));
            }
            let surge_table = last.unwrap();
            // Riders may also set their pickup where nobody is.
            let areas = around(areas()[0], 9).into_iter().map(|(area, _)| area);
            let shown: BTreeMap<u64, u32> =
                areas.map(|area| (area, shown_bp(&surge_table, KIND, area))).collect();
            for (area, surge_bp) in &shown {
                for neighbour in around(*area, 1).iter().filter_map(|(it, _)| shown.get(it)) {
                    let apart_bp = surge_bp.abs_diff(*neighbour);
                    prop_assert!(apart_bp <= 4_000, "{area:x}: {surge_bp} beside {neighbour}");
                }
            }
        }

        #[test]
        fn missing_counts_never_raise_a_level(
            before in some_counts(),
            now in some_counts(),
            missing in prop::collection::btree_set(0_usize..37, 1..20),
        ) {
            let last = next(None, CITY, 0, &census(&before), |_, _| OPEN);
            let incomplete: BTreeSet<u64> = missing.into_iter().map(|at| areas()[at]).collect();
            let now = Census { incomplete: incomplete.clone(), ..census(&now) };
            let after = next(Some(&last), CITY, 1, &now, |_, _| OPEN);
            let near = incomplete.into_iter().flat_map(|area| around(area, 1));
            for row in near.filter_map(|(area, _)| after.row(KIND, area)) {
                let known = last.row(KIND, row.area).map(|row| row.level_bp);
                let level_bp = known.unwrap_or_else(|| shown_bp(&last, KIND, row.area));
                prop_assert!(row.level_bp <= level_bp, "{row:?} after {level_bp}");
            }
        }
    }
}
