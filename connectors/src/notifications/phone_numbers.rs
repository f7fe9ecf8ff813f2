//! Turns a phone number as people write it into the number that an SMS service needs (E.164).
//!
//! Each country has its own prefixes for national and international calls, and people add or omit
//! the country code as they like. So this module lists the readings of a text, and takes the one
//! that fits a numbering plan best. The plans are those of libphonenumber, from the crate
//! `phonenumber`. Its function `parse` is not used: in version 0.3.10 it removes the home country's
//! prefix from foreign numbers, so that `+49 151...` loses its 1 in the United States.

use phonenumber::Metadata;
use phonenumber::metadata::{DATABASE, Descriptor};
use proto::digits::to_ascii;
use std::fmt;

/// The region of the plans that belong to no country: satellite and international networks.
const NO_COUNTRY: &str = "001";

/// A phone number in its international form. It has no `Debug`, so that it enters no log.
#[derive(Clone, PartialEq, Eq)]
pub struct InternationalNumber {
    /// The country calling code, such as 351.
    pub code: u16,
    /// The digits after it.
    national: String,
}

impl fmt::Display for InternationalNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{}{}", self.code, self.national)
    }
}

/// How well a reading fits the plans of its country, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NumberingPlanMatch {
    None,
    /// It has the length of a number there. The range may be newer than the plans.
    Length,
    FixedLine,
    Mobile,
}

/// Returns the plans of the countries with a calling code, the main one first.
fn plans(code: u16) -> Vec<&'static Metadata> {
    DATABASE.by_code(&code).unwrap_or_default()
}

/// Returns true if some country or network has this calling code.
pub fn is_calling_code(code: u16) -> bool {
    !plans(code).is_empty()
}

/// Returns the calling code of a country such as `PT`.
pub fn calling_code_of(country: &str) -> Option<u16> {
    DATABASE.by_id(country).map(Metadata::country_code)
}

impl InternationalNumber {
    /// Returns the digits after the calling code.
    pub fn national(&self) -> &str {
        &self.national
    }

    /// Reads a number. `home` is the calling code of numbers that have none. `None` if the text is
    /// no phone number, or needs a home that is not known.
    pub fn parse(text: &str, home: Option<u16>) -> Option<Self> {
        // The zero in `+44 (0)20` is dialled within the country only.
        let text = text.replace("(0)", "").replace('\u{ff0b}', "+");
        // Emergency contacts come as a phone stores them, also with invisible marks.
        let is_between = |c: char| " -./()".contains(c) || !(c.is_ascii() || c.is_alphanumeric());
        let plain: String = text.chars().map(to_ascii).filter(|c| !is_between(*c)).collect();
        let (has_plus, digits) = plain.strip_prefix('+').map_or((false, &*plain), |it| (true, it));
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let abroad = if has_plus { Some(digits) } else { after_exit_code(digits, home) };
        let mut readings = abroad.and_then(Self::split).map(Self::readings).unwrap_or_default();
        if let Some(code) = home.filter(|_| !has_plus) {
            readings.extend(Self { code, national: digits.to_owned() }.readings());
            let with_code = Self::split(digits).filter(|number| number.code == code);
            readings.extend(with_code.into_iter().flat_map(Self::readings));
        }
        // Of equally good readings, the first one wins.
        let best = readings.into_iter().rev().max_by_key(Self::fit);
        let as_written = || abroad.filter(|it| (8..=15).contains(&it.len())).and_then(Self::split);
        best.filter(|number| number.fit() > NumberingPlanMatch::None).or_else(as_written)
    }

    /// Splits digits after their calling code. No code is the beginning of another.
    fn split(digits: &str) -> Option<Self> {
        (1..=3).find_map(|length| {
            let (code, national) = digits.split_at_checked(length)?;
            let code = code.parse().ok().filter(|code| is_calling_code(*code))?;
            (!digits.starts_with('0')).then(|| Self { code, national: national.to_owned() })
        })
    }

    /// Returns the number without the prefix of national calls, if it may have one, and as it is.
    fn readings(self) -> Vec<Self> {
        let plan = plans(self.code).first().copied();
        let plain = plan.and_then(|plan| self.national.strip_prefix(plan.national_prefix()?));
        // Some countries dial the code of a carrier after the prefix.
        let with_carrier = plan.and_then(|plan| {
            let prefix = plan.national_prefix_for_parsing()?;
            let found = prefix.captures(&self.national)?;
            let whole = found.get(0).filter(|whole| whole.start() == 0)?;
            // In Argentina, the 15 of a mobile number moves to the front as a 9.
            let has_groups = found.len() > 1 && found.get(found.len() - 1).is_some();
            Some(match plan.national_prefix_transform_rule().filter(|_| has_groups) {
                Some(rule) => prefix.replace(&self.national, rule).into_owned(),
                None => self.national[whole.end()..].to_owned(),
            })
        });
        let code = self.code;
        let stripped = with_carrier.into_iter().chain(plain.map(str::to_owned));
        stripped.map(|national| Self { code, national }).chain([self]).collect()
    }

    fn has_length(&self, kind: &Descriptor) -> bool {
        kind.possible_length().iter().any(|length| usize::from(*length) == self.national.len())
    }

    fn is(&self, kind: Option<&Descriptor>) -> bool {
        kind.is_some_and(|kind| self.has_length(kind) && kind.is_match(&self.national))
    }

    fn fit(&self) -> NumberingPlanMatch {
        let fit = |plan: &Metadata| {
            let kinds = plan.descriptors();
            let mut usual = kinds.mobile().into_iter().chain(kinds.fixed_line());
            if self.is(kinds.mobile()) {
                NumberingPlanMatch::Mobile
            } else if self.is(kinds.fixed_line()) {
                NumberingPlanMatch::FixedLine
            } else if usual.any(|kind| self.has_length(kind)) {
                NumberingPlanMatch::Length
            } else {
                NumberingPlanMatch::None
            }
        };
        plans(self.code).into_iter().map(fit).max().unwrap_or(NumberingPlanMatch::None)
    }

    /// Returns true if the number belongs to a satellite or international network, such as +882.
    /// SMS to these cost much, and their owners get a share.
    pub fn has_no_country(&self) -> bool {
        plans(self.code).iter().all(|plan| plan.id() == NO_COUNTRY)
    }

    /// Returns false if the plans know it as a landline, or know no number of its length.
    pub fn may_be_mobile(&self) -> bool {
        matches!(self.fit(), NumberingPlanMatch::Mobile | NumberingPlanMatch::Length)
    }

    /// Returns true if it is a premium-rate number.
    pub fn is_premium(&self) -> bool {
        let is_premium = |plan: &&Metadata| self.is(plan.descriptors().premium_rate());
        self.fit() < NumberingPlanMatch::FixedLine && plans(self.code).iter().any(is_premium)
    }
}

/// Returns the digits after the prefix of international calls: that of the home country, or 00.
fn after_exit_code(digits: &str, home: Option<u16>) -> Option<&str> {
    let plan = home.and_then(|code| plans(code).first().copied());
    let own = plan.and_then(|plan| plan.international_prefix()?.find(digits));
    let own = own.filter(|prefix| prefix.start() == 0).map(|prefix| &digits[prefix.end()..]);
    own.or_else(|| digits.strip_prefix("00"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, home: Option<u16>) -> Option<String> {
        InternationalNumber::parse(text, home).map(|number| number.to_string())
    }

    #[test]
    fn a_number_reaches_its_phone_as_people_of_a_country_write_it() {
        for (home, written, right) in [
            (1, "1 (202) 555-0143", "+12025550143"),
            (1, "(202) 555-0143", "+12025550143"),
            (1, "011 44 7700 900123", "+447700900123"),
            (1, "+49 151 07500030", "+4915107500030"),
            (91, "919876543211", "+919876543211"),
            (91, "098765 43211", "+919876543211"),
            (91, "९१९८७ ६५४३२", "+919198765432"),
            (44, "+44 07700 900124", "+447700900124"),
            (44, "+44 (0)7700 900124", "+447700900124"),
            (44, "07700 900124", "+447700900124"),
            (36, "06 20 555 0123", "+36205550123"),
            (7, "8 701 555 01 23", "+77015550123"),
            (7, "8 812 555 01 23", "+78125550123"),
            (39, "06 5555 0123", "+390655550123"),
            (49, "4915123456789", "+4915123456789"),
            (54, "011 15 2345 6789", "+5491123456789"),
            (351, "00351 912 345 678", "+351912345678"),
            (351, "\u{202a}\u{ff0b}351\u{a0}912\u{2011}345678\u{202c}", "+351912345678"),
        ] {
            assert_eq!(read(written, Some(home)).as_deref(), Some(right), "{written}");
        }
        for (text, home) in
            [("912 345 678", None), ("112", Some(49)), ("call me", Some(1)), ("+", None)]
        {
            assert_eq!(read(text, home), None, "{text}");
        }
    }

    #[test]
    fn the_example_of_each_country_is_read_at_home_and_abroad() {
        let mut countries = 0;
        for plan in DATABASE.iter().filter(|plan| plan.id() != NO_COUNTRY) {
            let Some(example) = plan.descriptors().mobile().and_then(Descriptor::example) else {
                continue;
            };
            let code = plan.country_code();
            let right = format!("+{code}{example}");
            let national = format!("{}{example}", plan.national_prefix().unwrap_or_default());
            for (written, home) in [(&right, 1), (&right, 7), (&right, code), (&national, code)] {
                let id = plan.id();
                assert_eq!(read(written, Some(home)).as_ref(), Some(&right), "{id}: {written}");
            }
            countries += 1;
        }
        assert!(countries > 200, "{countries}");
    }

    #[test]
    fn numbers_that_earn_their_owner_money_are_known() {
        let number = |text| InternationalNumber::parse(text, None).unwrap();
        assert!(
            number("+882 34 1234567").has_no_country() && number("+1 900 234 5678").is_premium()
        );
        assert!(!number("+351912345678").has_no_country() && !number("+351912345678").is_premium());
    }
}
