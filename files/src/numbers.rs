//! Reads numbers with a decimal point or comma, and with their digits in groups.

/// These stand between groups of digits, and never before decimals.
const GROUP_MARKS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NumberError {
    Invalid,
    /// Its one mark may stand before decimals or thousands, as in `1,234`.
    Ambiguous,
}

/// Returns a number as Rust parses it, such as `-1234.5` for `-1.234,50`. An ambiguous one is read
/// only if its mark is the `decimal_mark` of its table.
pub(crate) fn plain(text: &str, decimal_mark: Option<char>) -> Result<String, NumberError> {
    let (sign, text) = match text.strip_prefix(['-', '−']) {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (text, exponent) = text.split_at(text.find(['e', 'E']).unwrap_or(text.len()));
    let mark = last_mark(text);
    let (whole, decimals) = mark.and_then(|it| text.split_once(it)).unwrap_or((text, ""));
    let groups: Vec<&str> =
        whole.split(|it| it == '.' || it == ',' || GROUP_MARKS.contains(&it)).collect();
    let is_valid = (groups.len() == 1 || is_grouped(&groups))
        && groups.iter().chain([&decimals]).all(|it| it.bytes().all(|byte| byte.is_ascii_digit()))
        && whole.len() + decimals.len() > 0
        && (exponent.is_empty() || exponent[1..].parse::<i16>().is_ok());
    if !is_valid {
        return Err(NumberError::Invalid);
    }
    if mark != decimal_mark && exponent.is_empty() && is_grouped(&[whole, decimals]) {
        return Err(NumberError::Ambiguous);
    }
    let whole = if whole.is_empty() { "0".to_owned() } else { groups.concat() };
    // Without its zeros, `2.00` is a whole number too.
    let decimals = decimals.trim_end_matches('0');
    let point = if decimals.is_empty() { "" } else { "." };
    Ok(format!("{sign}{whole}{point}{decimals}{exponent}"))
}

/// Returns the last point or comma, unless it is repeated as in `1,234,567`.
fn last_mark(text: &str) -> Option<char> {
    let mark = text.chars().rfind(|it| matches!(it, '.' | ','))?;
    (text.matches(mark).count() == 1).then_some(mark)
}

/// Returns true for groups of thousands, and for India's, as in `12,34,567`.
fn is_grouped(groups: &[&str]) -> bool {
    let [first, middle @ .., last] = groups else { return false };
    (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && last.len() == 3
        && [2, 3].iter().any(|length| middle.iter().all(|it| it.len() == *length))
}

/// Returns the decimal mark of a table. It is the one that goes with its separator, unless some
/// `cells` clearly have the other one, and none has that one.
pub(crate) fn decimal_mark<'a>(cells: impl Iterator<Item = &'a str>, separator: u8) -> char {
    let (usual, other) = if separator == b';' { (',', '.') } else { ('.', ',') };
    let seen: Vec<char> =
        cells.filter(|it| plain(it, None).is_ok()).filter_map(last_mark).collect();
    if seen.contains(&other) && !seen.contains(&usual) { other } else { usual }
}
