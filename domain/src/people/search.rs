//! Recognises the riders and drivers for whom an operator searches, by phone number, number plate
//! or name.

use proto::Scope;
use proto::codec::{self, CodecError};
use proto::digits;
use proto::record::people::party::Party;
use proto::record::people::search::{FoundPeople, FoundPerson, MatchedField, SearchText};
use proto::record::{Driver, Key, Phone, Profile, Rider};
use proto::slot::frozen_hash;
use std::ops::RangeInclusive;

/// Minimum number of digits of a phone number that are searched for.
const DIGITS_MIN: usize = 4;
/// Minimum number of letters that are searched for as the beginning of a name.
const PREFIX_MIN: usize = 4;
/// A number with this many digits has all that a caller in the same city needs. A shorter one is
/// the end of a number.
const NUMBER_MIN: usize = 7;
/// A search finds the numbers that have the same last digits, this many. People write what stands
/// before them in several ways, so its caller must check which of them is the same number.
const MATCHING_SUFFIX_DIGITS: usize = 9;
/// After this many records, a scan checks whether it may go on. That is about once a millisecond.
const RECORDS_PER_CHECK: usize = 1_024;

/// The last [`MATCHING_SUFFIX_DIGITS`] digits of a phone number, as the key of an index.
///
/// They are reversed, so that all numbers with the same ending form a range. The key is in base 11,
/// with 1 to 10 for the digits and 0 after the end of a short number. 11⁹ fits into 32 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PhoneSuffix(u32);

impl PhoneSuffix {
    pub(crate) fn of(profile: &Profile) -> Option<Self> {
        Some(Self::padded(&number(&profile.phone.as_ref()?.0), 0))
    }

    /// Returns the key of some digits. `padding` fills the places that they leave.
    fn padded(digits: &[char], padding: u32) -> Self {
        let places = digits.iter().rev().filter_map(|digit| Some(digit.to_digit(10)? + 1));
        let places = places.chain(std::iter::repeat(padding)).take(MATCHING_SUFFIX_DIGITS);
        Self(places.fold(0, |key, place| key * 11 + place))
    }
}

/// The text of a search, prepared for many comparisons. It has no `Debug`, because the text may be
/// a phone number.
pub struct PersonMatcher {
    /// The digits of a phone number. Empty if the text is none.
    digits: Vec<char>,
    plate: String,
    name: String,
    scope: Scope,
}

impl PersonMatcher {
    /// Prepares a text.
    pub fn new(SearchText(text): &SearchText) -> Self {
        let is_number = !text.chars().any(char::is_alphabetic);
        let digits = if is_number { number(text) } else { Vec::new() };
        Self { digits, plate: plate(text), name: name(text), scope: Scope::All }
    }

    /// Restricts scans to the people of a scope.
    #[must_use]
    pub fn within(self, scope: Scope) -> Self {
        Self { scope, ..self }
    }

    /// Returns true if the text has no letters, and enough digits for the end of a phone number.
    /// The indexes serve such a text, so it is not searched for in names.
    pub const fn is_number(&self) -> bool {
        self.digits.len() >= DIGITS_MIN
    }

    pub(crate) const fn scope(&self) -> Scope {
        self.scope
    }

    pub(crate) fn plate_hash(&self) -> Option<u64> {
        plate_hash(&self.plate)
    }

    /// Returns the keys of exactly those numbers that [`Self::is_phone`] accepts.
    pub(crate) fn phone_suffixes(&self) -> Vec<RangeInclusive<PhoneSuffix>> {
        if !self.is_number() {
            return Vec::new();
        }
        let digits = &self.digits;
        // A complete number may be stored without the codes that the text has before it.
        let shorter = (NUMBER_MIN..digits.len().min(MATCHING_SUFFIX_DIGITS))
            .map(|len| PhoneSuffix::padded(&digits[digits.len() - len..], 0))
            .map(|suffix| suffix..=suffix);
        shorter.chain([PhoneSuffix::padded(digits, 0)..=PhoneSuffix::padded(digits, 10)]).collect()
    }

    /// Returns what of a rider matches.
    pub fn rider(&self, rider: &Rider) -> Option<MatchedField> {
        if self.is_phone(rider.profile.phone.as_ref()) {
            return Some(MatchedField::Phone);
        }
        self.is_name(&rider.name).then_some(MatchedField::Name)
    }

    /// Returns what of a driver matches.
    pub fn driver(&self, driver: &Driver) -> Option<MatchedField> {
        if self.is_phone(driver.profile.phone.as_ref()) {
            return Some(MatchedField::Phone);
        }
        if !self.plate.is_empty() && plate(&driver.vehicle.plate) == self.plate {
            return Some(MatchedField::Plate);
        }
        self.is_name(&driver.name).then_some(MatchedField::Name)
    }

    /// Adds the riders and drivers who match. `records` are keys and values of a partition, in
    /// order. Returns false if `goes_on` has ended the scan before its end.
    pub fn scan<'a>(
        &self,
        records: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        goes_on: impl Fn() -> bool,
        found: &mut FoundPeople,
    ) -> Result<bool, CodecError> {
        for (read, (key, value)) in records.enumerate() {
            if read.is_multiple_of(RECORDS_PER_CHECK) && !goes_on() {
                return Ok(false);
            }
            let key = Key::from_bytes(key)?;
            let is_person = matches!(key, Key::Rider(_) | Key::Driver(_));
            let person = if is_person && !self.scope.owns(key.slot()) {
                None
            } else if let Key::Rider(id) = key {
                let rider: Rider = codec::decode(value)?;
                self.rider(&rider).map(|matched| (matched, rider.name, Party::Rider(id)))
            } else if let Key::Driver(id) = key {
                let driver: Driver = codec::decode(value)?;
                self.driver(&driver).map(|matched| (matched, driver.name, Party::Driver(id)))
            } else {
                break; // keys are ordered by kind, and riders and drivers come first
            };
            if let Some((matched, name, person)) = person {
                found.add(FoundPerson { matched, name, person });
            }
        }
        Ok(true)
    }

    /// Returns true if a number ends with the digits. If both are complete, country code and area
    /// code may be written in another way.
    fn is_phone(&self, phone: Option<&Phone>) -> bool {
        let Some(Phone(phone)) = phone.filter(|_| self.is_number()) else {
            return false;
        };
        let number = number(phone);
        let pairs = self.digits.iter().rev().zip(number.iter().rev());
        let equal = pairs.take_while(|(a, b)| a == b).count();
        let is_complete = self.digits.len() >= NUMBER_MIN && number.len() >= NUMBER_MIN;
        let needed = if is_complete {
            self.digits.len().min(number.len()).min(MATCHING_SUFFIX_DIGITS)
        } else {
            self.digits.len()
        };
        equal >= needed
    }

    /// Returns true if a name, or the rest of it from any of its words on, begins with the text.
    /// A short text must be a whole word: `Ana` finds no `Anastasia`.
    fn is_name(&self, of_person: &str) -> bool {
        let text = name(of_person);
        let is_enough = |after: &str| {
            self.name.len() >= PREFIX_MIN || !after.starts_with(char::is_alphanumeric)
        };
        let begins = |rest: &str| rest.strip_prefix(&self.name).is_some_and(is_enough);
        let mut gaps = text.match_indices(|c: char| !c.is_alphanumeric());
        !self.name.is_empty()
            && (begins(&text) || gaps.any(|(at, gap)| begins(&text[at + gap.len()..])))
    }
}

/// Returns the digits of a phone number. A complete number loses the zeros at its beginning, which
/// stand for a country code or replace it.
pub(super) fn number(text: &str) -> Vec<char> {
    let digits = text.chars().map(digits::to_ascii).filter(char::is_ascii_digit);
    let digits: Vec<char> = digits.collect();
    let zeros = digits.iter().take_while(|digit| **digit == '0').count();
    if digits.len() < NUMBER_MIN { digits } else { digits[zeros..].to_vec() }
}

/// Returns true if two phone numbers are equal but for codes that only one of them has.
pub fn is_one_the_end_of_the_other(one: &str, other: &str) -> bool {
    let (one, other) = (number(one), number(other));
    let is_complete = one.len().min(other.len()) >= NUMBER_MIN;
    one == other || is_complete && (one.ends_with(&other) || other.ends_with(&one))
}

/// Returns letters and digits of a number plate.
fn plate(text: &str) -> String {
    let signs = text.chars().map(digits::to_ascii).filter(|c| c.is_alphanumeric());
    signs.flat_map(char::to_lowercase).collect()
}

/// Returns the key of a number plate in an index. `None` if it has no letters or digits.
pub(crate) fn plate_hash(text: &str) -> Option<u64> {
    Some(plate(text)).filter(|it| !it.is_empty()).map(|it| frozen_hash(it.as_bytes()))
}

/// Returns a name in lower-case Latin letters without accents, with one space between its words. So
/// `Jose` finds `José`, and `ivan` finds `Иван`.
pub(crate) fn name(text: &str) -> String {
    let folded = deunicode::deunicode_with_tofu_cow(text, "");
    let words: Vec<&str> = folded.split_whitespace().collect();
    words.join(" ").to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::record::Vehicle;
    use proto::{BookingId, DriverId, RiderId};
    use std::cell::Cell;

    fn matcher(text: &str) -> PersonMatcher {
        PersonMatcher::new(&SearchText(text.to_owned()))
    }

    fn profile(phone: &str) -> Profile {
        let phone = Some(Phone(phone.to_owned())).filter(|Phone(number)| !number.is_empty());
        Profile { phone, ..Profile::default() }
    }

    fn rider(id: u64, name: &str, phone: &str) -> Rider {
        Rider { profile: profile(phone), ..samples::rider(RiderId::from_raw(id), name) }
    }

    fn driver(id: u64, name: &str, phone: &str, plate: &str) -> Driver {
        let vehicle = Vehicle { plate: plate.to_owned(), ..samples::vehicle() };
        Driver { vehicle, profile: profile(phone), ..samples::driver(DriverId::from_raw(id), name) }
    }

    #[test]
    fn a_phone_number_is_found_by_its_last_digits_however_its_codes_are_written() {
        for (text, phone, fits) in [
            ("0142", "+49 30 555 0142", true),
            ("555-0142", "+49 30 555 0142", true),
            ("+49 (0)30 555 0142", "+49 30 555 0142", true),
            ("030 555 0142", "+49 30 555 0142", true),
            ("0049 30 555 0142", "030/5550142", true),
            ("+91 98450 12345", "09845012345", true),
            ("९८४५० १२३४५", "+91 98450 12345", true),
            ("+45 12 34 56 78", "12345678", true),
            ("0142", "+49 30 555 1142", false),
            ("5550142", "5550143", false),
            ("142", "+49 30 555 0142", false),
            ("+49 30 555 0142", "0142", false),
            ("+49 30 555 0142", "+49 40 555 0142", false),
            ("+49 30 555 0142", "", false),
            ("flat 0142", "+49 30 555 0142", false),
            ("0000000", "0000000", false),
        ] {
            let found = matcher(text).rider(&rider(1, "ada", phone));
            assert_eq!(found, fits.then_some(MatchedField::Phone), "{text} finds {phone}");
        }
    }

    #[test]
    fn numbers_that_differ_in_their_first_digit_are_not_one() {
        for (one, other, is_one) in [
            ("+1 410 555 0142", "410-555-0142", true),
            ("040 555 0142", "+358 40 555 0142", true),
            ("610 555 0142", "410 555 0142", false),
            ("0142", "410 555 0142", false),
        ] {
            assert_eq!(is_one_the_end_of_the_other(one, other), is_one, "{one} {other}");
        }
    }

    proptest! {
        #[test]
        fn the_index_has_exactly_the_numbers_that_match(
            codes in ["[09]{0,4}", "[09]{0,4}"],
            ending in "[019]{1,9}",
        ) {
            let [text, phone] = codes.map(|code| code + &ending);
            let (matcher, profile) = (matcher(&text), profile(&phone));
            let suffix = PhoneSuffix::of(&profile).unwrap();
            let is_found = matcher.phone_suffixes().iter().any(|range| range.contains(&suffix));
            prop_assert_eq!(is_found, matcher.is_phone(profile.phone.as_ref()));
        }
    }

    #[test]
    fn a_plate_is_found_without_its_spaces_dashes_and_case() {
        for (text, plate, fits) in [
            ("ka01ab1234", "KA 01 AB 1234", true),
            ("B-MW 1234", "b mw 1234", true),
            ("1234 أ ب", "١٢٣٤أب", true),
            ("KA 01 AB 123", "KA 01 AB 1234", false),
            ("----", "", false),
        ] {
            let found = matcher(text).driver(&driver(1, "dee", "", plate));
            assert_eq!(found, fits.then_some(MatchedField::Plate), "{text} finds {plate}");
        }
    }

    #[test]
    fn a_name_is_found_by_the_beginning_of_any_of_its_words() {
        for (text, name, fits) in [
            ("love", "Ada King Lovelace", true),
            ("ADA  K", "Ada King  Lovelace", true),
            ("king love", "Ada King Lovelace", true),
            ("brien", "Conan O'Brien", true),
            ("ÉLOD", "Élodie", true),
            ("lace", "Ada Lovelace", false),
            ("ada love", "Ada King Lovelace", false),
            ("    ", "Ada Lovelace", false),
        ] {
            let found = matcher(text).rider(&rider(1, name, ""));
            assert_eq!(found, fits.then_some(MatchedField::Name), "{text:?} finds {name}");
        }
    }

    #[test]
    fn a_scan_reads_riders_and_drivers_only_and_stops_when_its_time_is_over() {
        let people = (0..2_000).map(|id| {
            let rider = rider(id, if id == 1_500 { "Ada Lovelace" } else { "Bob" }, "+1 555 0100");
            (Key::Rider(rider.id).to_bytes(), codec::encode(&rider))
        });
        let dee = driver(7, "Dee Lovett", "", "");
        let dee = (Key::Driver(dee.id).to_bytes(), codec::encode(&dee));
        let other = (Key::Booking(BookingId::from_raw(1)).to_bytes(), b"not a person".to_vec());
        let records: Vec<(Vec<u8>, Vec<u8>)> = people.chain([dee, other]).collect();
        let records = || records.iter().map(|(key, value)| (key.as_slice(), value.as_slice()));

        let mut found = FoundPeople::default();
        assert_eq!(matcher("love").scan(records(), || true, &mut found), Ok(true));
        let person = |name: &str, person| {
            let name = name.to_owned();
            FoundPerson { matched: MatchedField::Name, name, person }
        };
        let ada = person("Ada Lovelace", Party::Rider(RiderId::from_raw(1_500)));
        let dee = person("Dee Lovett", Party::Driver(DriverId::from_raw(7)));
        assert_eq!(found.people, [ada, dee]);

        let checks = Cell::new(0);
        let once = || checks.replace(checks.get() + 1) == 0;
        let mut found = FoundPeople::default();
        assert_eq!(matcher("love").scan(records(), once, &mut found), Ok(false));
        assert!(found.people.is_empty(), "the first thousand have other names");
    }

    #[test]
    fn a_name_is_found_without_its_accents_and_a_short_one_as_a_whole() {
        let finds =
            |text: &str, name| PersonMatcher::new(&SearchText(text.to_owned())).is_name(name);
        for (text, name) in [
            ("Jose", "José Álvarez"),
            ("alvarez", "José Álvarez"),
            ("ipek", "İpek Yılmaz"),
            ("YILMAZ", "İpek Yılmaz"),
            ("Müller", "Eva Mu\u{308}ller"),
            ("strasse", "Uwe Straße"),
            ("Ана", "Ана Петрова"),
            ("Ana", "Ana Costa"),
        ] {
            assert!(finds(text, name), "{text}");
        }
        assert!(!finds("Ana", "Anastasia Costa") && finds("Anas", "Anastasia Costa"));
    }
}
