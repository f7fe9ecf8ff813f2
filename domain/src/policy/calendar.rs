//! The conditions of rules on the time in a city: its hours, and its dates.

use jiff::civil::{Date, DateTime};

/// Days of the week and a span of the day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hours {
    /// A bit for each day, Monday first.
    days: u8,
    from: u16,
    to: u16,
}

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const DAY_MINUTES: u16 = 24 * 60;

impl Hours {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let wrong = || {
            format!("hours: `{text}` must be like `mon-fri 17:00-20:00` or `sat,sun 00:00-24:00`")
        };
        let (days, span) = text.split_once(' ').unwrap_or(("mon-sun", text));
        let day = |name: &str| DAYS.iter().position(|day| *day == name).ok_or_else(wrong);
        let mut bits = 0;
        for part in days.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let last = day(last)?;
            let mut next = day(first)?;
            bits |= 1 << next;
            while next != last {
                next = (next + 1) % DAYS.len();
                bits |= 1 << next;
            }
        }
        let minute = |text: &str| {
            let (hour, minute) = text.split_once(':')?;
            let hour: u16 = hour.parse().ok()?;
            let minute: u16 = minute.parse().ok()?;
            let at = hour.checked_mul(60)?.checked_add(minute)?;
            (minute < 60 && at <= DAY_MINUTES).then_some(at)
        };
        let (from, to) = span.split_once('-').ok_or_else(wrong)?;
        let from = minute(from).ok_or_else(wrong)?;
        let to = minute(to).ok_or_else(wrong)?;
        if from == to { Err(wrong()) } else { Ok(Self { days: bits, from, to }) }
    }

    /// Returns the day whose span contains a time. A span over midnight belongs to the day on which
    /// it begins.
    pub(super) fn day_of(self, at: DateTime) -> Option<Date> {
        let minute =
            u16::from(at.hour().unsigned_abs()) * 60 + u16::from(at.minute().unsigned_abs());
        let day = if minute >= self.from && (minute < self.to || self.to < self.from) {
            at.date()
        } else if self.to < self.from && minute < self.to {
            at.date().yesterday().ok()?
        } else {
            return None;
        };
        (self.days & (1 << day.weekday().to_monday_zero_offset()) != 0).then_some(day)
    }
}

/// A date of one year, or of every year.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Day {
    date: Date,
    is_yearly: bool,
}

impl Day {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let is_yearly = text.len() == "12-24".len();
        // 2000 had a 29 February.
        let whole = if is_yearly { format!("2000-{text}") } else { text.to_owned() };
        let date = whole.parse().ok().filter(|date: &Date| date.to_string() == whole);
        date.map(|date| Self { date, is_yearly }).ok_or_else(|| {
            format!("dates: `{text}` must be like `2027-03-28`, or `12-24` for every year")
        })
    }

    pub(super) fn is(self, date: Date) -> bool {
        let is_year = self.is_yearly || self.date.year() == date.year();
        is_year && (self.date.month(), self.date.day()) == (date.month(), date.day())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::civil::date;

    /// Returns whether hours contain an hour of a day of the week, from 0 for Monday.
    fn contain(hours: &str, day: i8, hour: i8) -> bool {
        Hours::parse(hours).unwrap().day_of(date(2027, 3, 1 + day).at(hour, 0, 0, 0)).is_some()
    }

    #[test]
    fn hours_are_read_as_operators_write_them() {
        let evening = |day, hour| contain("mon-fri 17:00-20:00", day, hour);
        assert!(evening(0, 17) && evening(4, 19) && !evening(0, 20) && !evening(5, 18));
        let night = |day, hour| contain("fri,sat 22:00-04:00", day, hour);
        assert!(night(4, 23) && night(5, 3) && night(6, 3) && !night(4, 3) && !night(0, 3));
        assert!(contain("sun-mon 00:00-24:00", 0, 12) && contain("06:00-07:00", 3, 6));
        for wrong in
            ["", "mon", "mon 5-6", "abc 05:00-06:00", "05:00-05:00", "05:60-07:00", "05:00-25:00"]
        {
            assert!(Hours::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_date_without_a_year_comes_every_year() {
        let is = |text, year| Day::parse(text).unwrap().is(date(year, 12, 24));
        assert!(is("12-24", 2027) && is("12-24", 2028) && is("2027-12-24", 2027));
        assert!(!is("2027-12-24", 2028) && !is("12-25", 2027) && !is("02-29", 2028));
        for wrong in ["", "24-12", "24.12.", "2027-02-29", "20271224", "2027-12-24T10:00"] {
            assert!(Day::parse(wrong).is_err(), "{wrong}");
        }
    }
}
