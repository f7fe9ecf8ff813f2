//! Classes of characters in texts from people, and their normalisation.

/// Returns true for the hyphens, dashes and minus signs of all keyboards.
pub(crate) fn is_dash(c: char) -> bool {
    matches!(c, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe63}' | '\u{ff0d}')
}

/// Returns true for marks that turn the direction of the text after them. With one in the name of
/// their driver, riders would read the number plate in a notification backwards.
fn is_bidi_control(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns true for invisible marks that address books and web pages put around numbers.
pub(crate) fn is_invisible(c: char) -> bool {
    is_bidi_control(c)
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{2065}' | '\u{feff}')
}

/// Returns true for all that Unicode says to ignore: the property `Default_Ignorable_Code_Point` of
/// `DerivedCoreProperties.txt`. Names keep some of these, because emoji and several scripts are
/// spelled with variation selectors. In a number, none has a meaning.
pub(crate) fn is_ignorable(c: char) -> bool {
    is_invisible(c)
        || matches!(
            u32::from(c),
            0x34f | 0x115f | 0x1160 | 0x17b4 | 0x17b5 | 0x180b..=0x180f | 0x206a..=0x206f | 0x3164
                | 0xfe00..=0xfe0f | 0xffa0 | 0xfff0..=0xfff8 | 0x1_bca0..=0x1_bca3
                | 0x1_d173..=0x1_d17a | 0xe_0000..=0xe_0fff
        )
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
    to_one_line(&text.chars().filter(|c| !is_ignorable(*c)).map(plain).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_loses_each_ignorable_character_and_a_name_keeps_its_emoji() {
        for mark in ['\u{fe0d}', '\u{fe0f}', '\u{61c}', '\u{180e}', '\u{202d}', '\u{e0100}'] {
            assert_eq!(to_ascii_number(&format!("{mark}+1{mark}-410 555")), "+1-410 555");
        }
        assert_eq!(trim("Ada \u{2764}\u{fe0f}"), "Ada \u{2764}\u{fe0f}");
    }
}
