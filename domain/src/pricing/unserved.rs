//! Counts the quotes that showed no car. Their riders leave without a booking, so no other number
//! has them. Each node counts in memory, and every fifth surge table stores the sums.

use crate::geo::cell_of;
use crate::pricing::surge::{COUNT_AT_MS, MINUTE_MS};
use h3o::Resolution;
use proto::record::CityId;
use proto::record::pricing::surge::ROWS_MAX;
use proto::{Point, WallMs};
use std::collections::BTreeMap;

/// Every so many minutes, a surge table is archived, and is sent as an event.
pub const SNAPSHOT_MINUTES: u64 = 5;

/// The counts by the minute of their table, city and r7 cell.
#[derive(Debug, Default)]
pub struct UnservedQuotes(BTreeMap<(u64, CityId), BTreeMap<u64, u32>>);

impl UnservedQuotes {
    /// Counts a quote for the next snapshot that has not been collected yet.
    pub fn add(&mut self, city: CityId, pickup: Point, now: WallMs) {
        let collected_minute = (now.0 + MINUTE_MS - COUNT_AT_MS) / MINUTE_MS;
        let minute = (collected_minute + 1).next_multiple_of(SNAPSHOT_MINUTES);
        // The last snapshot stays, because its leader may have to ask again.
        self.0.retain(|(known, _), _| known.abs_diff(minute) <= SNAPSHOT_MINUTES);
        let area = cell_of(pickup).parent(Resolution::Seven).map_or(0, u64::from);
        add_count(self.0.entry((minute, city)).or_default(), area, 1);
    }

    /// Returns the counts for the table of a minute.
    pub fn of(&self, city: CityId, minute: u64) -> BTreeMap<u64, u32> {
        self.0.get(&(minute, city)).cloned().unwrap_or_default()
    }
}

/// Adds to the count of an area. At most [`ROWS_MAX`] areas are counted.
pub fn add_count(counts: &mut BTreeMap<u64, u32>, area: u64, count: u32) {
    if counts.len() < ROWS_MAX || counts.contains_key(&area) {
        let sum = counts.entry(area).or_default();
        *sum = sum.saturating_add(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_quote_counts_in_the_first_snapshot_that_is_collected_after_it() {
        let (city, pickup) = (CityId(1), Point::from_degrees(41.15, -8.61).unwrap());
        let collected_at = 4 * MINUTE_MS + COUNT_AT_MS;
        let mut quotes = UnservedQuotes::default();
        for at in [0, collected_at - 1, collected_at] {
            quotes.add(city, pickup, WallMs(at));
        }
        let sum = |minute| quotes.of(city, minute).values().sum::<u32>();
        assert_eq!([5, 10].map(sum), [2, 1]);
    }
}
