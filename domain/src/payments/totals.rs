//! Sums of rides by day: what a rider paid, or a driver earned.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use proto::WallMs;
use proto::record::payments::DayTotal;
use proto::record::pricing::fare::Currency;
use std::collections::BTreeMap;

/// Maximum number of days in one response.
pub const DAYS_MAX: u16 = 31;

/// Consecutive days, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Days {
    /// The dates, as in `2026-12-20`.
    pub dates: Vec<String>,
    /// When each day begins, and when the last one ends.
    pub bounds: Vec<WallMs>,
}

impl Days {
    /// Returns today and the days before it, `count` in all. `None` if there is no such time zone.
    pub fn last(count: u16, time_zone: &str, now: WallMs) -> Option<Self> {
        let zone = TimeZone::get(time_zone).ok()?;
        let first = date_at(now, &zone)?.checked_sub((i64::from(count) - 1).days()).ok()?;
        Self::starting(first, count, &zone)
    }

    /// Returns a day and those after it, `count` in all. `None` if one is before 1970 or
    /// after 9999.
    pub fn starting(mut date: Date, count: u16, zone: &TimeZone) -> Option<Self> {
        let mut days = Self { dates: Vec::new(), bounds: vec![midnight(date, zone)?] };
        for _ in 0..count {
            days.dates.push(date.to_string());
            date = date.tomorrow().ok()?;
            days.bounds.push(midnight(date, zone)?);
        }
        Some(days)
    }

    /// Returns the date of a time. `None` if that is none of these days.
    pub fn date(&self, at: WallMs) -> Option<&str> {
        let begun = self.bounds.partition_point(|bound| *bound <= at);
        self.dates.get(begun.checked_sub(1)?).map(String::as_str)
    }
}

/// Returns the date of a time in a time zone. `None` after 9999.
pub fn date_at(at: WallMs, zone: &TimeZone) -> Option<Date> {
    let at = Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
    Some(zone.to_datetime(at).date())
}

/// Returns when a day begins in a time zone. `None` before 1970.
pub fn midnight(date: Date, zone: &TimeZone) -> Option<WallMs> {
    let at = date.to_zoned_datetime(zone.clone()).ok()?.timestamp().as_millisecond();
    u64::try_from(at).ok().map(WallMs)
}

/// The number and the sum of rides, by day and currency.
#[derive(Debug, Default)]
pub struct Totals(BTreeMap<(u16, Currency), DayTotal>);

impl Totals {
    /// Adds the amount and the refunds of a ride that ended at `at`, if that is one of the days.
    /// `bounds` are as in [`Days`].
    pub fn add(
        &mut self,
        bounds: &[WallMs],
        at: WallMs,
        currency: Currency,
        minor: u64,
        refunded_minor: u64,
    ) {
        let begun = bounds.partition_point(|bound| *bound <= at);
        if (1..bounds.len()).contains(&begun)
            && let Ok(day) = u16::try_from(begun - 1)
        {
            let empty = DayTotal { day, currency, rides: 0, minor: 0, refunded_minor: 0 };
            let total = self.0.entry((day, currency)).or_insert(empty);
            total.rides += 1;
            total.minor = total.minor.saturating_add(minor);
            total.refunded_minor = total.refunded_minor.saturating_add(refunded_minor);
        }
    }

    /// Returns a row for each day and currency with a ride, oldest first.
    pub fn rows(self) -> Vec<DayTotal> {
        self.0.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-03-29T10:00Z, the day on which clocks in Berlin go forward.
    const NOW: WallMs = WallMs(1_774_778_400_000);
    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn a_day_begins_at_midnight_in_its_time_zone() {
        let days = Days::last(2, "Europe/Berlin", NOW).unwrap();
        assert_eq!(days.dates, ["2026-03-28", "2026-03-29"]);
        let [first, second, end] = days.bounds[..] else { panic!("{days:?}") };
        assert_eq!((second.since(first), end.since(second)), (24 * HOUR_MS, 23 * HOUR_MS));
        assert_eq!(Days::last(2, "Europe/Nowhere", NOW), None);
    }

    #[test]
    fn a_ride_belongs_to_the_day_on_which_it_ended() {
        let bounds = [10, 20, 30].map(WallMs);
        let euro: Currency = "EUR".parse().unwrap();
        let mut totals = Totals::default();
        for at in [9, 10, 19, 20, 29, 30] {
            totals.add(&bounds, WallMs(at), euro, at, 0);
        }
        let rows: Vec<_> =
            totals.rows().iter().map(|row| (row.day, row.rides, row.minor)).collect();
        assert_eq!(rows, [(0, 2, 29), (1, 2, 49)]);
    }
}
