//! The days that a report is about, in the time zone of a city.

use domain::payments::totals::{DAYS_MAX, Days, date_at, midnight};
use http_server::problem::Problem;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use proto::WallMs;

/// The first and the last day, as a client has named them.
#[derive(Debug, Clone, Copy)]
pub(super) struct DateRange {
    from: Option<Date>,
    to: Option<Date>,
}

fn invalid_date(name: &'static str) -> Problem {
    Problem::bad_request(name, "must be a date from 1971 to 9998, such as 2026-12-20")
}

fn date(name: &'static str, text: Option<&str>) -> Result<Option<Date>, Problem> {
    let is_usual = |date: &Date| (1971..=9998).contains(&date.year());
    let read =
        |text| Date::strptime("%F", text).ok().filter(is_usual).ok_or_else(|| invalid_date(name));
    text.map(read).transpose()
}

impl DateRange {
    /// Reads the parameters `from` and `to`.
    pub(super) fn parse(from: Option<&str>, to: Option<&str>) -> Result<Self, Problem> {
        match (date("from", from)?, date("to", to)?) {
            (Some(from), Some(to)) if to < from => {
                Err(Problem::bad_request("to", "is before `from`"))
            }
            (from, to) => Ok(Self { from, to }),
        }
    }

    /// Returns the days, at most [`DAYS_MAX`]. One date alone means that day, and none means today.
    pub(super) fn days(self, zone: &TimeZone, now: WallMs) -> Result<Days, Problem> {
        let first = self.from.or(self.to).or_else(|| date_at(now, zone));
        let first = first.ok_or_else(|| invalid_date("from"))?;
        let count = u16::try_from((self.to.unwrap_or(first) - first).get_days() + 1).ok();
        let too_many =
            || Problem::bad_request("to", format!("a report has at most {DAYS_MAX} days"));
        let count = count.filter(|count| *count <= DAYS_MAX).ok_or_else(too_many)?;
        Days::starting(first, count, zone).ok_or_else(|| invalid_date("from"))
    }

    /// Returns when the first day begins and the last one ends. A missing date sets no limit.
    pub(super) fn bounds(self, zone: &TimeZone) -> (WallMs, WallMs) {
        let since = self.from.and_then(|date| midnight(date, zone));
        let until = self.to.and_then(|date| midnight(date.tomorrow().ok()?, zone));
        (since.unwrap_or_default(), until.unwrap_or(WallMs(u64::MAX)))
    }
}
