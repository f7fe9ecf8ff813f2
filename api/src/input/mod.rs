//! Text that a person types, with one type for each kind.
//!
//! Keyboards and address books add things that nobody meant: a space after a suggested word,
//! direction marks around a phone number, digits of another script. Each type holds the text as it
//! was sent, and hands it out only in its normal form. So a handler cannot forget the check.
//!
//! A client makes a value with `"Ada ".into()`, and a node reads `Ada` with [`Check::check`]. An
//! emergency is never refused, so its texts have a method `normalize` instead, which cannot fail.
//! `Debug` and errors never show the text, because it is personal data.

mod card_numbers;
mod characters;

use card_numbers::{contains_card_number, cut_and_mask};
use characters::{is_invisible, to_ascii_number, to_one_line, trim};
use email_address::EmailAddress;
use proto::code::{Code, Refusal};
use proto::record::people::party::{Phone, Pin};
use proto::record::sos::incident::{DETAIL_MAX, TEXT_MAX, cut};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::RangeInclusive;
use utoipa::openapi::extensions::ExtensionsBuilder;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};

/// How much of a text is checked, in bytes. The longest kind has 500 characters of four bytes,
/// which leaves seven eighths for white space and invisible marks. So a text that is longer still
/// is refused or cut by its kind's rule, at the cost of its beginning.
const CHECKED_BYTES_MAX: usize = 16 << 10;

/// Text from a request, which must be checked before it is used.
pub trait Check {
    /// The normal form.
    type Checked;

    /// Returns the normal form, or `BAD_REQUEST` with a detail that begins with `field`.
    fn check(self, field: &str) -> Result<Self::Checked, Refusal>;
}

impl<T: Check> Check for Option<T> {
    type Checked = Option<T::Checked>;
    fn check(self, field: &str) -> Result<Self::Checked, Refusal> {
        self.map(|text| text.check(field)).transpose()
    }
}

/// Defines kinds of text: `Kind(length, pattern for the API document) => rule -> normal form;`.
macro_rules! text_kinds {
    ($(
        $(#[$doc:meta])+
        $name:ident($length:expr $(, $pattern:expr)?) $(=> $rule:ident -> $checked:ty)?;
    )+) => {$(
        $(#[$doc])+
        #[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub(crate) String);

        impl $name {
            const LENGTH: Length = $length;
        }
        impl<T: Into<String>> From<T> for $name {
            fn from(text: T) -> Self {
                Self(text.into())
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("***")
            }
        }
        impl utoipa::PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                string_schema(stringify!($name), &Self::LENGTH)$(.pattern(Some($pattern)))?.into()
            }
        }
        impl utoipa::ToSchema for $name {
            // The prefix keeps the name apart from those of the API's objects.
            fn name() -> std::borrow::Cow<'static, str> {
                concat!("Input", stringify!($name)).into()
            }
        }
        $(impl Check for $name {
            type Checked = $checked;
            fn check(self, field: &str) -> Result<$checked, Refusal> {
                $rule(cut(&self.0, CHECKED_BYTES_MAX), &Self::LENGTH)
                    .map_err(|why| Refusal::new(Code::BadRequest, format!("{field}: {why}")))
            }
        })?
    )+};
}

/// The allowed number of characters.
type Length = RangeInclusive<usize>;

const NO_CONTROL_CHARACTERS: &str = "^[^\\x00-\\x1f\\x7f-\\x9f]*$";

text_kinds! {
    /// The name of a person, of 1 to 128 characters. Links and card numbers are refused.
    Name(1..=128, NO_CONTROL_CHARACTERS) => check_name -> String;
    /// The operator's key for a person, of 1 to 128 visible characters. It is never changed,
    /// because the person's id is its hash.
    ExternalId(1..=128, NO_CONTROL_CHARACTERS) => check_external_id -> String;
    /// A phone number: 1 to 32 digits of any script, spaces and `+-().`.
    PhoneNumber(1..=32, "^[0-9+() .-]{1,32}$") => check_phone -> Phone;
    /// A mail address of at most 254 bytes (RFC 5321), without a name beside it.
    Mail(1..=254) => check_mail -> String;
    /// Four digits of any script, such as those that start a ride or prove a delivery.
    PinCode(4..=4, "^[0-9]{4}$") => check_pin -> Pin;
    /// An address, a reason or a detail of a car. It is cut after 256 characters.
    Line(0..=256) => truncate_line -> String;
    /// A note for a driver. It becomes one line, and is cut after 280 characters.
    Note(0..=280) => truncate_line -> String;
    /// A rider's reference for an invoice, or the number of a licence, of at most 40 characters.
    Reference(0..=40) => check_line -> String;
    /// The reference that proves a handover, of 1 to 200 characters.
    ProofReference(1..=200) => check_line -> String;
    /// The number on the slip of a card terminal, of 1 to 24 characters. Card numbers are refused.
    SlipNumber(1..=24) => check_line -> String;
    /// The short name of a car. It has at most 8 characters, to fit beside the car on a map.
    CallSign(0..=8) => check_line -> String;
    /// Why a document is changed, in at most 500 characters.
    ChangeReason(0..=500) => check_line -> String;
    /// The name of a zone, of 1 to 64 characters.
    ZoneName(1..=64) => check_trimmed -> String;
    /// What staff search for, in 2 to 256 characters. Whole names such as Li have two.
    SearchQuery(2..=256) => check_trimmed -> String;
    /// The words of a search for a place, in at most 100 characters.
    PlaceQuery(0..=100) => check_trimmed -> String;
    /// A note in an emergency. It may have several lines.
    SosNote(0..=TEXT_MAX);
    /// A name, a plate or another detail in an emergency.
    SosDetail(0..=DETAIL_MAX);
    /// A phone number in an emergency.
    SosPhone(0..=DETAIL_MAX);
}

impl Note {
    /// Returns true if [`Check::check`] drops the end of the text.
    pub fn is_too_long(&self) -> bool {
        let line = to_one_line(cut(&self.0, CHECKED_BYTES_MAX));
        line.chars().nth(*Self::LENGTH.end()).is_some()
    }
}

impl SosNote {
    /// Returns true if [`Self::normalize`] drops the end of the text.
    pub fn is_too_long(&self) -> bool {
        trim(&self.0).len() > TEXT_MAX
    }

    /// Returns at most 1,024 bytes, with card numbers masked.
    pub fn normalize(&self) -> String {
        cut_and_mask(&trim(&self.0), TEXT_MAX)
    }
}

impl SosDetail {
    /// Returns one line of at most 200 bytes, with card numbers masked.
    pub fn normalize(&self) -> String {
        cut_and_mask(&to_one_line(&self.0), DETAIL_MAX)
    }
}

impl SosPhone {
    /// Returns one line of at most 200 bytes, with ASCII digits. Nothing is masked: a long number
    /// with a dialling prefix can look like a card's, and support must be able to call it.
    pub fn normalize(&self) -> Phone {
        Phone(cut(&to_ascii_number(&self.0), DETAIL_MAX).to_owned())
    }
}

/// `x-text-kind` lets a test find the fields of requests that are a bare `String`.
fn string_schema(kind: &str, length: &Length) -> ObjectBuilder {
    let min = Some(*length.start()).filter(|min| *min > 0);
    ObjectBuilder::new()
        .schema_type(Type::String)
        .min_length(min)
        .max_length(Some(*length.end()))
        .extensions(Some(ExtensionsBuilder::new().add("x-text-kind", kind).build()))
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

fn check_length(text: String, length: &Length) -> Result<String, String> {
    match (length.start(), length.end()) {
        _ if length.contains(&text.chars().count()) => Ok(text),
        (0, max) => Err(format!("must have at most {max} characters")),
        (min, max) => Err(format!("must have {min} to {max} characters")),
    }
}

/// Returns as much of a text as `length` allows, unless a card number begins there. The cluster may
/// not store those (PCI DSS).
fn refuse_card_number(text: &str, length: &Length) -> Result<String, String> {
    let kept: String = text.chars().take(*length.end()).collect();
    let why = "contains the number of a payment card, which may not be stored here";
    require(!contains_card_number(text, kept.len()), why).map(|()| kept)
}

fn check_trimmed(text: &str, length: &Length) -> Result<String, String> {
    check_length(trim(text), length)
}

/// For texts that would be useless if they were cut.
fn check_line(text: &str, length: &Length) -> Result<String, String> {
    refuse_card_number(&check_length(to_one_line(text), length)?, length)
}

fn truncate_line(text: &str, length: &Length) -> Result<String, String> {
    refuse_card_number(&to_one_line(text), length)
}

fn check_name(text: &str, length: &Length) -> Result<String, String> {
    require(!trim(text).contains(char::is_control), "must not contain control characters")?;
    let name = check_line(text, length)?;
    let visible = name.replace(is_invisible, "").to_ascii_lowercase();
    require(!visible.trim().is_empty(), "must have a visible character")?;
    // A name travels in SMS from the operator, where a link would let a stranger phish. Names such
    // as `R.Kumar` look like a host too, so the sender of the SMS defangs those.
    require(!visible.contains("://") && !visible.contains("www."), "must not contain a link")?;
    Ok(name)
}

/// Two keys that look equal would be two people, so all characters must be visible.
fn check_external_id(text: &str, length: &Length) -> Result<String, String> {
    let is_visible =
        text.trim() == text && !text.contains(|c: char| is_invisible(c) || c.is_control());
    require(is_visible, "must have only visible characters, and no space at its ends")?;
    let is_id = text.starts_with("rdr_") || text.starts_with("drv_");
    require(!is_id, "begins like an id of the cluster")?;
    check_length(text.to_owned(), length)
}

fn check_phone(text: &str, length: &Length) -> Result<Phone, String> {
    let number = to_ascii_number(text);
    let fits = |c: char| c.is_ascii_digit() || "+-() .".contains(c);
    if !length.contains(&number.len()) || !number.chars().all(fits) {
        return Err(format!("must be 1 to {} digits, spaces and +-().", length.end()));
    }
    // The prefix of a call abroad begins with 0, and no card's number does.
    Ok(Phone(if number.starts_with('0') { number } else { refuse_card_number(&number, length)? }))
}

fn check_mail(text: &str, length: &Length) -> Result<String, String> {
    let mail = trim(text);
    // The parser also accepts a name beside the address.
    let is_plain = |address: EmailAddress| address.email() == mail;
    let is_valid = length.contains(&mail.len()) && mail.parse().is_ok_and(is_plain);
    require(is_valid, "must be a mail address, as in ada@example.com").map(|()| mail)
}

fn check_pin(text: &str, _: &Length) -> Result<Pin, String> {
    to_ascii_number(text).parse::<Pin>().map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_becomes_one_line_of_bounded_length() {
        let line = |text: &str| Line::from(text).check("address").unwrap();
        assert_eq!(line("12 Example Road\r\nSampletown"), "12 Example Road Sampletown");
        assert_eq!(line("\t 5\u{85}Sample Way \n"), "5 Sample Way");
        assert_eq!(line("\u{202b}5 Sample Way"), "5 Sample Way");
        let devanagari = "नमूना मार्ग ".repeat(9).trim().to_owned();
        assert!(devanagari.chars().count() > 100 && devanagari.len() > 256);
        assert_eq!(line(&devanagari), devanagari);
        assert_eq!(line(&"ж".repeat(300)), "ж".repeat(256));
    }

    #[test]
    fn digits_of_other_scripts_are_the_same_digits() {
        for text in ["0042", "٠٠٤٢", "۰۰۴۲", "००४२", "００４２", " 0042 "] {
            assert_eq!(PinCode::from(text).check("pin").unwrap(), Pin(42), "{text}");
        }
        let number = |text: &str| PhoneNumber::from(text).check("phone").unwrap().0;
        assert_eq!(number("+१ ५५५ ०१०"), "+1 555 010");
        // The forms that address books write: direction marks, and spaces and dashes that do not
        // break lines.
        assert_eq!(number("\u{202a}+1\u{a0}555\u{2011}0100\u{202c}"), "+1 555-0100");
        for bad in ["", " ", "call me", &"1".repeat(33), "4111 1111 1111 1111", "378282246310005"] {
            assert!(PhoneNumber::from(bad).check("phone").is_err(), "{bad:?}");
        }
        // One in ten phone numbers passes the check of card numbers.
        for long in ["+378282246310005", "4222222222222"] {
            assert_eq!(number(long), long);
        }
    }

    #[test]
    fn a_name_is_counted_in_characters_and_has_one_line() {
        let name = |text: &str| Name::from(text).check("name");
        for same in [&*"न".repeat(128), "K.S.Rao", "علی\u{200c}رضا"] {
            assert_eq!(name(same).unwrap(), same);
        }
        assert_eq!(name("\u{feff}Dee\u{a0} Day \u{202e}\n").unwrap(), "Dee Day");
        for bad in ["", " ", "\u{202e}", "\u{200d}", &"n".repeat(129), "two\nlines"] {
            assert!(name(bad).is_err(), "{bad:?}");
        }
        assert!(name("https://evil.example").is_err() && name("WWW\u{200d}.evil.example").is_err());
    }

    #[test]
    fn a_mail_address_has_no_name_beside_it() {
        let mail = |text: &str| Mail::from(text).check("mail");
        assert_eq!(mail("ada+rides@mail.example.com ").unwrap(), "ada+rides@mail.example.com");
        let long = format!("{}@{}.com", "a".repeat(60), "b.".repeat(100));
        for bad in ["", "ada", "ada@", "Ada <ada@example.com>", "a@example.com\r\nBcc: b@b", &long]
        {
            assert!(!mail(bad).unwrap_err().detail.contains("Bcc"), "{bad}");
        }
    }

    #[test]
    fn an_emergency_keeps_what_other_requests_refuse() {
        let odd = "Ada\u{202e}\n4111111111111111 ";
        assert_eq!(SosNote::from(odd).normalize(), "Ada\n************1111");
        assert_eq!(SosDetail::from(odd).normalize(), "Ada ************1111");
        assert_eq!(SosPhone::from("mum ٠٠٤٢").normalize().0, "mum 0042");
    }

    #[test]
    fn external_ids_that_look_equal_are_equal() {
        let is_taken = |text: &str| ExternalId::from(text).check("external_id").is_ok();
        assert!(is_taken("auth0|5f7c8e") && is_taken("ada b"));
        for other in ["", "ada ", "\u{a0}ada", "a\u{200b}da", "ada\n", "rdr_ada"] {
            assert!(!is_taken(other), "{other:?}");
        }
    }

    #[test]
    fn numbers_of_payment_cards_are_refused() {
        let refused = |text: &str| Line::from(text).check("reason").is_err();
        assert!(refused("paid with 4111.1111.1111.1111") && !refused("Tel. +49 151 07500030"));
        let far = format!("{} 4111111111111111", "x".repeat(250));
        assert!(refused(&far), "a card number across the cut");
        assert!(Name::from("VISA 4012888888881881").check("name").is_err());
    }

    #[test]
    fn what_is_cut_off_is_not_checked() {
        let digits = "1 ".repeat(1_000);
        let line = Line::from(format!("{digits}card 4111111111111111")).check("address");
        assert_eq!(line.unwrap(), digits[..256]);

        let padded = format!("Ada{}\0Day", " ".repeat(CHECKED_BYTES_MAX));
        assert_eq!(Line::from(padded).check("address").unwrap(), "Ada");
        let name = Name::from(format!("{}\0", "𠮷".repeat(CHECKED_BYTES_MAX))).check("name");
        assert_eq!(name.unwrap_err().detail, "name: must have 1 to 128 characters");
    }
}
