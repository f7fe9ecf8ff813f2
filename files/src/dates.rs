//! Reads dates and times of day, as texts and as the serial numbers of spreadsheets.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};
use jiff::fmt::strtime;
use jiff::tz::Offset;
use std::ops::Range;

/// No country writes the month first with points, so only slashes and hyphens are ambiguous.
const DATE_FORMATS: [&str; 13] = [
    "%Y-%m-%d",
    "%Y/%m/%d",
    "%Y.%m.%d",
    "%d.%m.%Y",
    "%d/%m/%Y",
    "%m/%d/%Y",
    "%d-%m-%Y",
    "%m-%d-%Y",
    "%d-%b-%Y",
    "%d %b %Y",
    "%d %B %Y",
    "%b %d, %Y",
    "%B %d, %Y",
];
const TIME_FORMATS: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"];
const OFFSET_FORMATS: [&str; 3] = ["%:z", "%z", "%:::z"];
/// An earlier year has been cut to two digits, which could also be a day.
const YEAR_MIN: i16 = 1000;
/// Spreadsheets count days from here.
const SERIAL_EPOCH: Date = date(1899, 12, 30);
/// The serial numbers from 1927 to 2173. Others are more likely a year or a count.
const SERIAL_DAYS: Range<f64> = 10_000.0..100_000.0;

/// What a cell says about a time.
#[derive(Debug)]
pub(crate) struct Moment {
    pub(crate) date: Date,
    pub(crate) time: Option<Time>,
    pub(crate) offset: Option<Offset>,
}

impl Moment {
    /// Reads a serial number such as `46085.5`, to the nearest second.
    pub(crate) fn from_serial(days: f64) -> Option<Self> {
        if !SERIAL_DAYS.contains(&days) {
            return None;
        }
        let since = SignedDuration::from_secs_f64((days * 86_400.0).round());
        let at = DateTime::from(SERIAL_EPOCH) + since;
        Some(Self { date: at.date(), time: Some(at.time()), offset: None })
    }

    /// Reads a date, which a time and its offset may follow. An error continues a sentence that
    /// begins with the text.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let Some((before, _)) = text.split_once(':') else {
            return Ok(Self { date: parse_date(text)?, time: None, offset: None });
        };
        let (date, time) =
            text.split_at(before.trim_end_matches(|it: char| it.is_ascii_digit()).len());
        let date = parse_date(date.trim_end_matches([' ', 'T', ',']))?;
        // Some systems put a narrow space before AM and PM.
        let time = time.replace(char::is_whitespace, " ");
        let (time, zone) = time.split_at(time.find(['+', '-', 'Z', 'U']).unwrap_or(time.len()));
        let time = TIME_FORMATS.iter().find_map(|format| Time::strptime(format, time.trim()).ok());
        let time = time.ok_or("has no time of day like 16:30 or 16:30:05")?;
        let offset = match zone {
            "" => None,
            "Z" | "UTC" => Some(Offset::UTC),
            _ => {
                let parse = |format| strtime::parse(format, zone).ok()?.offset();
                Some(OFFSET_FORMATS.iter().find_map(parse).ok_or("has no offset like +01:00")?)
            }
        };
        Ok(Self { date, time: Some(time), offset })
    }
}

fn parse_date(text: &str) -> Result<Date, String> {
    let mut dates = DATE_FORMATS.iter().filter_map(|format| Date::strptime(format, text).ok());
    let first = dates.find(|it| it.year() >= YEAR_MIN);
    let first = first.ok_or("is not a date like 2026-03-14, with four digits for the year")?;
    match dates.find(|it| it.year() >= YEAR_MIN && *it != first) {
        Some(second) => Err(format!("can mean {first} or {second}; write dates in that form")),
        None => Ok(first),
    }
}
