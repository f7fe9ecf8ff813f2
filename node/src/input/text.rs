//! Checks of texts from people and from maps. Foreign digits, line breaks and long texts are
//! normalised. A text is refused only if the node may not store it.

use crate::http::problem::Problem;
use crate::input::characters::{is_bidi_control, is_dash, is_invisible};
use crate::input::language::Language;
use crate::input::{card_numbers, links};
use proto::digits::to_ascii;
use proto::record::Phone;
use proto::record::people::party::Pin;

/// The longest name of a rider or driver, in characters.
const NAME_LEN_MAX: usize = 128;
/// The longest address, reason or plate, in characters.
const TEXT_LEN_MAX: usize = 256;
/// The longest phone number, in bytes.
const PHONE_LEN_MAX: usize = 32;

/// Checks a name.
pub(crate) fn name(text: String) -> Result<String, Problem> {
    let text: String = text.chars().filter(|c| !is_bidi_control(*c)).collect();
    if !(1..=NAME_LEN_MAX).contains(&text.chars().count()) {
        return Err(Problem::bad_request(
            "name",
            format!("must have 1 to {NAME_LEN_MAX} characters"),
        ));
    }
    if text.chars().any(char::is_control) {
        return Err(Problem::bad_request("name", "must not contain control characters"));
    }
    if card_numbers::contains_card_number(&text) {
        return Err(card_number_error("name"));
    }
    if links::contains_link(&text) {
        return Err(Problem::bad_request("name", "must not contain a link"));
    }
    Ok(text)
}

/// Checks an external id. It is never normalised, because the id of the person is its hash.
/// Invisible characters and spaces at its ends are refused, because two keys that look equal would
/// be two people.
pub(crate) fn external_id(given: Option<String>) -> Result<Option<String>, Problem> {
    let Some(text) = given else { return Ok(None) };
    let unseen = |c: char| c.is_control() || is_invisible(c);
    let is_visible = text.trim() == text && !text.chars().any(unseen);
    if !(1..=NAME_LEN_MAX).contains(&text.chars().count()) || !is_visible {
        let what = format!("must have 1 to {NAME_LEN_MAX} characters, all of them visible");
        return Err(Problem::bad_request("external_id", what));
    }
    if ["rdr_", "drv_"].iter().any(|prefix| text.starts_with(prefix)) {
        return Err(Problem::bad_request("external_id", "begins like an id of the cluster"));
    }
    Ok(Some(text))
}

/// Normalises the locale of a phone to the tag of a language (RFC 5646).
pub(crate) fn locale(given: Option<String>) -> Result<Option<String>, Problem> {
    let Some(text) = given else { return Ok(None) };
    let wrong = || Problem::bad_request("locale", "must be the tag of a language, such as pt-BR");
    Ok(Some(Language::parse(&text).ok_or_else(wrong)?.to_string()))
}

/// Normalises an address, reason or plate to one line of at most [`TEXT_LEN_MAX`] characters. A missing
/// text becomes empty. Numbers of payment cards are refused, because the cluster may not store them
/// (PCI DSS).
pub(crate) fn line(field: &str, given: Option<String>) -> Result<String, Problem> {
    line_with_limit(TEXT_LEN_MAX, field, given)
}

/// Normalises a text to one line with a given maximum length, in characters.
pub(crate) fn line_with_limit(
    max: usize,
    field: &str,
    given: Option<String>,
) -> Result<String, Problem> {
    let text = given.unwrap_or_default();
    let shown = text.chars().filter(|c| !is_bidi_control(*c));
    let spaced: String = shown.map(|c| if c.is_control() { ' ' } else { c }).collect();
    let words: Vec<&str> = spaced.split_whitespace().collect();
    let line: String = words.join(" ").chars().take(max).collect();
    // The check covers the whole text, because the cut may hide the last digits.
    if card_numbers::contains_card_number(&spaced) {
        return Err(card_number_error(field));
    }
    Ok(line)
}

fn card_number_error(field: &str) -> Problem {
    Problem::bad_request(
        field,
        "contains the number of a payment card, which may not be stored here",
    )
}

/// Normalises a phone number. It may contain digits, spaces and the characters `+-().`. Numbers of
/// payment cards are refused.
pub(crate) fn phone(given: Option<String>) -> Result<Option<Phone>, Problem> {
    let Some(given) = given else { return Ok(None) };
    let plain = |c: char| match to_ascii(c) {
        c if c.is_whitespace() => ' ',
        c if is_dash(c) => '-',
        '\u{ff0b}' => '+',
        c => c,
    };
    let number: String = given.chars().filter(|c| !is_invisible(*c)).map(plain).collect();
    let number = number.trim();
    let fits = |c: char| c.is_ascii_digit() || "+-() .".contains(c);
    if number.is_empty() || number.len() > PHONE_LEN_MAX || !number.chars().all(fits) {
        let what = format!("must be 1 to {PHONE_LEN_MAX} digits, spaces and +-().");
        return Err(Problem::bad_request("phone", what));
    }
    // The prefix of a call abroad begins with 0, and no card's number does.
    if !number.starts_with('0') && card_numbers::contains_card_number(number) {
        return Err(card_number_error("phone"));
    }
    Ok(Some(Phone(number.to_owned())))
}

/// Reads the four digits of a start code.
pub(crate) fn pin(text: &str) -> Result<Pin, proto::record::people::party::ParsePinError> {
    text.trim().chars().map(to_ascii).collect::<String>().parse()
}

/// Normalises a reason. A missing one becomes empty.
pub(crate) fn reason(given: Option<String>) -> Result<String, Problem> {
    line("reason", given)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_becomes_one_line_of_bounded_length() {
        let line = |text: &str| line("address", Some(text.to_owned())).unwrap();
        assert_eq!(line("12 Example Road\r\nSampletown"), "12 Example Road Sampletown");
        assert_eq!(line("\t 5\u{85}Sample Way \n"), "5 Sample Way");
        assert_eq!(line("\u{202b}5 Sample Way"), "5 Sample Way");
        let devanagari = "नमूना मार्ग ".repeat(9).trim().to_owned();
        assert!(devanagari.chars().count() > 100 && devanagari.len() > 256);
        assert_eq!(line(&devanagari), devanagari);
        assert_eq!(line(&"ж".repeat(300)), "ж".repeat(256));
        assert_eq!(super::line("reason", None).unwrap(), "");
    }

    #[test]
    fn digits_of_other_scripts_are_the_same_digits() {
        for text in ["0042", "٠٠٤٢", "۰۰۴۲", "००४२", "００４２", " 0042 "] {
            assert_eq!(pin(text), Ok(Pin(42)), "{text}");
        }
        let number = |text: &str| phone(Some(text.to_owned())).unwrap().unwrap().0;
        assert_eq!(number("+१ ५५५ ०१०"), "+1 555 010");
        // The forms that address books write: direction marks, and spaces and dashes that do not
        // break lines.
        assert_eq!(number("\u{202a}+1\u{a0}555\u{2011}0100\u{202c}"), "+1 555-0100");
        for bad in ["", " ", "call me", &"1".repeat(33), "4111 1111 1111 1111", "378282246310005"] {
            assert!(phone(Some(bad.to_owned())).is_err(), "{bad:?}");
        }
        // One in ten phone numbers passes the check of card numbers.
        for long in ["+378282246310005", "4222222222222"] {
            assert_eq!(number(long), long);
        }
    }

    #[test]
    fn a_name_is_counted_in_characters_and_has_one_line() {
        assert!(name("न".repeat(128)).is_ok());
        assert_eq!(name("Dee\u{202e}".to_owned()).unwrap(), "Dee");
        for bad in ["", "\u{202e}", &"n".repeat(129), "two\nlines", "https://evil.example"]
            .map(str::to_owned)
        {
            assert!(name(bad.clone()).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn external_ids_that_look_equal_are_equal() {
        let is_taken = |text: &str| external_id(Some(text.to_owned())).is_ok();
        assert!(is_taken("auth0|5f7c8e") && is_taken("ada b"));
        for other in ["", "ada ", "\u{a0}ada", "a\u{200b}da", "ada\n", "rdr_ada"] {
            assert!(!is_taken(other), "{other:?}");
        }
    }

    #[test]
    fn numbers_of_payment_cards_are_refused() {
        let refused = |text: &str| line("reason", Some(text.to_owned())).is_err();
        assert!(refused("paid with 4111.1111.1111.1111") && !refused("Tel. +49 151 07500030"));
        let far = format!("{} 4111111111111111", "x".repeat(250));
        assert!(refused(&far), "a card number after the cut");
        assert!(name("VISA 4012888888881881".to_owned()).is_err());
    }
}
