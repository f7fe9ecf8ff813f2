//! Classes of characters in texts from people, and their normalisation.

/// Returns true for the hyphens, dashes and minus signs of all keyboards.
pub(crate) fn is_dash(c: char) -> bool {
    matches!(c, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe63}' | '\u{ff0d}')
}

/// Returns true for marks that turn the direction of the text after them. With one in the name of
/// their driver, riders would read the number plate in a notification backwards.
fn is_bidi_control(c: char) -> bool {
    matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns true for invisible marks that address books and web pages put around numbers.
pub(crate) fn is_invisible(c: char) -> bool {
    is_bidi_control(c)
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{2065}' | '\u{feff}')
}

/// Removes invisible marks, and the white space at both ends. The zero-width joiner and non-joiner
/// stay, because Persian, Indic scripts and emoji are spelled with them.
pub(crate) fn trim(text: &str) -> String {
    let stays = |c: &char| !is_invisible(*c) || matches!(c, '\u{200c}' | '\u{200d}');
    text.chars().filter(stays).collect::<String>().trim().to_owned()
}

/// Works like [`trim`], and replaces each run of white space or control characters by one space.
pub(crate) fn to_one_line(text: &str) -> String {
    trim(text).replace(char::is_control, " ").split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Works like [`to_one_line`], and converts digits, dashes and plus signs to ASCII.
pub(crate) fn to_ascii_number(text: &str) -> String {
    let plain = |c: char| match c {
        c if is_dash(c) => '-',
        '\u{ff0b}' => '+',
        c => proto::digits::to_ascii(c),
    };
    to_one_line(&text.chars().filter(|c| !is_invisible(*c)).map(plain).collect::<String>())
}
