//! Reads and writes the cells of a row.

use api::{Cells, RowProblem};
use http_server::problem::Problem;
use jiff::Timestamp;
use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use proto::WallMs;
use proto::record::pricing::fare::{Currency, signed_money};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::str::FromStr;

/// The largest opening balance, in minor units.
const BALANCE_MAX_MINOR: u64 = 1_000_000_000_000;

/// What the firm owes a person. No amount is 0.
pub(super) type Balances = BTreeMap<Currency, i64>;

/// The cells of a row that is being read.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a>(pub(super) &'a Cells);

impl<'a> Reading<'a> {
    pub(super) fn text(self, column: &str) -> Option<&'a str> {
        self.0.get(column).map(|text| text.trim()).filter(|text| !text.is_empty())
    }

    /// Returns a cell as the type of a field in a request.
    pub(super) fn field<T: From<&'a str>>(self, column: &str) -> Option<T> {
        self.text(column).map(T::from)
    }

    /// `what` completes "is not".
    pub(super) fn parse<T: FromStr>(self, column: &str, what: &str) -> Result<Option<T>, Problem> {
        let wrong = |text| Problem::bad_request(column, format!("'{text}' is not {what}"));
        self.text(column).map(|text| text.parse().map_err(|_| wrong(text))).transpose()
    }

    pub(super) fn count<T: FromStr>(self, column: &str) -> Result<Option<T>, Problem> {
        self.parse(column, "a whole number in the range of this column")
    }

    pub(super) fn flag(self, column: &str) -> Result<bool, Problem> {
        Ok(self.parse(column, "true or false")?.unwrap_or(false))
    }

    /// Reads the end of a period. A date includes that day, also if a spreadsheet has added 00:00.
    pub(super) fn end(self, column: &str, zone: &TimeZone) -> Result<Option<WallMs>, Problem> {
        let Some(text) = self.text(column) else { return Ok(None) };
        let local = || {
            let time: DateTime = text.parse()?;
            zone.to_timestamp(if time.time() == Time::midnight() { time.tomorrow()? } else { time })
        };
        let at = text.parse::<Timestamp>().or_else(|_| local()).ok();
        let at = at.and_then(|at| u64::try_from(at.as_millisecond()).ok());
        let wrong = || Problem::bad_request(column, format!("'{text}' is not a date after 1970"));
        at.map(|ms| Some(WallMs(ms))).ok_or_else(wrong)
    }

    /// Reads amounts such as `-12.50`, `12.50 EUR` or `12.50 EUR | 300 JPY`.
    pub(super) fn balances(self, usual: Option<Currency>) -> Result<Balances, Problem> {
        let mut balances = Balances::new();
        for text in self.text("balance").into_iter().flat_map(|all| all.split('|')) {
            let wrong = |why: &str| Problem::bad_request("balance", format!("'{text}' {why}"));
            let (amount, currency) = match text.trim().split_once(' ') {
                Some((amount, code)) => (amount, code.to_uppercase().parse().ok()),
                None => (text.trim(), usual),
            };
            let currency = currency.ok_or_else(|| wrong("needs its currency, as in 12.50 EUR"))?;
            let minor = minor(amount, currency);
            let minor = minor.ok_or_else(|| wrong(&format!("is not an amount in {currency}")))?;
            if balances.insert(currency, minor).is_some() {
                return Err(wrong("repeats its currency"));
            }
        }
        balances.retain(|_, minor| *minor != 0);
        Ok(balances)
    }
}

/// Converts an amount with a decimal point. `None` if it has more decimals than its currency.
fn minor(amount: &str, currency: Currency) -> Option<i64> {
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, ""));
    let (fraction, decimals) = (fraction.trim_end_matches('0'), usize::from(currency.decimals()));
    let minor: i64 = format!("{whole}{fraction:0<decimals$}").parse().ok()?;
    let is_plain = fraction.len() <= decimals && whole.ends_with(|it: char| it.is_ascii_digit());
    (is_plain && minor.unsigned_abs() <= BALANCE_MAX_MINOR).then_some(minor)
}

/// Writes what [`Reading::balances`] reads.
pub(super) fn balances_text(balances: &Balances) -> String {
    let text = |(currency, minor): (&Currency, &i64)| {
        format!("{} {currency}", signed_money(*minor, currency.decimals()))
    };
    Vec::from_iter(balances.iter().filter(|(_, minor)| **minor != 0).map(text)).join(" | ")
}

/// Returns a row without its missing and empty cells.
pub(super) fn row<'a>(cells: impl IntoIterator<Item = (&'a str, Option<String>)>) -> Cells {
    let filled = |(name, text): (&str, Option<String>)| {
        Some((name.to_owned(), text.filter(|text| !text.is_empty())?))
    };
    cells.into_iter().filter_map(filled).collect()
}

/// Returns the hash by which a row names its record. An id shows it, so it cannot be inverted.
pub(super) fn hash(parts: &[&str]) -> u64 {
    let hash = Sha256::digest(parts.join("\0"));
    hash.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
}

/// Describes the refusal of a row. Its detail begins with a field of the API, which is in the
/// column of the same name, or of a name that [`column_of`] knows.
pub(super) fn problem(line: u64, refused: &Problem) -> RowProblem {
    let detail = &refused.refusal.detail;
    let named = detail.split_once(": ").filter(|(field, _)| !field.contains(' '));
    let meaning = || refused.refusal.code.meaning().trim().to_owned();
    match named {
        Some((field, why)) => {
            RowProblem { line, column: Some(column_of(field)), problem: why.to_owned() }
        }
        None if detail.is_empty() => RowProblem { line, column: None, problem: meaning() },
        None => RowProblem { line, column: None, problem: detail.clone() },
    }
}

fn column_of(field: &str) -> String {
    match field {
        "mail" => "email".to_owned(),
        "card" => "card_payment_method".to_owned(),
        "vehicle.type" | "vehicle.licence_number" => field.replace('.', "_"),
        _ => field.trim_start_matches("vehicle.").replace('.', "_"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_last_day_is_included_however_it_is_written() {
        for text in ["2031-05-31", "2031-05-31T00:00:00", "2031-06-01T00:00:00Z"] {
            let cells = row([("until", Some(text.to_owned()))]);
            let end = Reading(&cells).end("until", &TimeZone::UTC).ok().flatten();
            assert_eq!(end.map(api::rfc3339).as_deref(), Some("2031-06-01T00:00:00.000Z"));
        }
    }

    #[test]
    fn a_balance_is_exact_or_refused() {
        let read = |text: &str| {
            let cells = row([("balance", Some(text.to_owned()))]);
            Reading(&cells).balances("EUR".parse().ok()).ok().map(|it| balances_text(&it))
        };
        for (text, exact) in
            [("-0.5", "-0.50 EUR"), ("0", ""), ("300.00 jpy | 7", "7.00 EUR | 300 JPY")]
        {
            assert_eq!(read(text).as_deref(), Some(exact));
        }
        for text in ["1.234", "12,50 EUR", "€5", "-", "1.5 JPY", "1 | 2", "1e3", "99999999999999"]
        {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
