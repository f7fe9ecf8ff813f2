//! The conventions of each country: units, clock, dates, addresses and the emergency number. They
//! are rows of `countries.txt`, so a new country needs no code.

use jiff::civil::DateTime;
use proto::record::pricing::fare::DistanceUnit;

const TABLE: &str = include_str!("countries.txt");

/// How a country writes things, and which number it calls for help.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Country {
    /// Two capital letters (ISO 3166-1). Empty for [`Self::UNKNOWN`].
    pub code: &'static str,
    pub distance_unit: DistanceUnit,
    /// True if 17:30 is written as 5:30 PM.
    pub has_12_hour_clock: bool,
    /// The order and the separator of a date in digits, such as `m/d/y`.
    pub date_pattern: &'static str,
    /// True for "4 Mill Road", and false for "Mill Road 4".
    pub is_house_number_first: bool,
    pub emergency_number: &'static str,
}

impl Country {
    /// The conventions of a city that names no country.
    pub const UNKNOWN: Self = Self {
        code: "",
        distance_unit: DistanceUnit::Km,
        has_12_hour_clock: false,
        date_pattern: "y-m-d",
        is_house_number_first: false,
        emergency_number: "112",
    };

    /// Returns the country with this code, such as `PT`. `None` if the table lacks it.
    pub fn of(code: &str) -> Option<Self> {
        Self::from_row(rows().find(|row| row.split(' ').next() == Some(code))?)
    }

    /// Returns all countries in the table.
    pub fn all() -> impl Iterator<Item = Self> {
        rows().filter_map(Self::from_row)
    }

    fn from_row(row: &'static str) -> Option<Self> {
        let cells: [&str; 6] = row.split(' ').collect::<Vec<_>>().try_into().ok()?;
        let [code, distance, clock, date_pattern, house, emergency_number] = cells;
        let either =
            |cell: &str, no: &str, yes: &str| (cell == no || cell == yes).then(|| cell == yes);
        let has_miles = either(distance, "km", "mi")?;
        Some(Self {
            code,
            distance_unit: if has_miles { DistanceUnit::Mi } else { DistanceUnit::Km },
            has_12_hour_clock: either(clock, "24", "12")?,
            date_pattern,
            is_house_number_first: either(house, "last", "first")?,
            emergency_number,
        })
    }

    /// Returns a date in digits, such as `01/31/2030`. It needs no words, so it suits each
    /// language.
    pub fn date(self, at: DateTime) -> String {
        let format = self.date_pattern.replace('d', "%d").replace('m', "%m").replace('y', "%Y");
        at.strftime(&format).to_string()
    }

    /// Returns a time of day, such as `5:30 PM` or `17:30`.
    pub fn time(self, at: DateTime) -> String {
        at.strftime(if self.has_12_hour_clock { "%-I:%M %p" } else { "%H:%M" }).to_string()
    }

    /// Returns a distance to a tenth of the unit, such as `5.3 mi`.
    pub fn distance(self, metres: u32) -> String {
        let unit = self.distance_unit;
        let tenths = (u64::from(metres) * 10_000 + unit.millimetres() / 2) / unit.millimetres();
        format!("{}.{} {}", tenths / 10, tenths % 10, unit.symbol())
    }
}

fn rows() -> impl Iterator<Item = &'static str> {
    TABLE.lines().filter(|line| !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_table_is_valid() {
        for row in rows() {
            let country = Country::from_row(row).unwrap_or_else(|| panic!("{row}"));
            let mut parts: Vec<&str> = country.date_pattern.split(['/', '.', '-']).collect();
            parts.sort_unstable();
            assert_eq!(parts, ["d", "m", "y"], "{row}");
            assert!(country.emergency_number.bytes().all(|byte| byte.is_ascii_digit()), "{row}");
            assert_eq!(Country::of(country.code), Some(country), "{row} is there twice");
        }
        assert_eq!([Country::of("UK"), Country::of("us"), Country::of("#")], [None; 3]);
    }

    #[test]
    fn each_country_has_its_own_forms() {
        let at = jiff::civil::date(2030, 1, 5).at(17, 30, 0, 0);
        for (code, expected) in [
            ("US", "01/05/2030 5:30 PM, 5.3 mi, 911"),
            ("GB", "05/01/2030 17:30, 5.3 mi, 999"),
            ("PT", "05/01/2030 17:30, 8.5 km, 112"),
            ("", "2030-01-05 17:30, 8.5 km, 112"),
        ] {
            let country = Country::of(code).unwrap_or(Country::UNKNOWN);
            let (date, time, way) = (country.date(at), country.time(at), country.distance(8_549));
            assert_eq!(format!("{date} {time}, {way}, {}", country.emergency_number), expected);
        }
    }
}
