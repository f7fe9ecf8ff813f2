//! Reads the table of short forms in addresses, such as `N` for "North" and `Rd` for "Road".

use std::collections::BTreeMap;

const TABLE: &str = include_str!("abbreviations.txt");

/// Returns the rows of a part of the table. Each has a word, and then its abbreviations.
fn rows(table: &'static str) -> impl Iterator<Item = &'static str> {
    table.lines().filter(|line| line.starts_with(|first: char| first.is_ascii_lowercase()))
}

/// Returns the words of the rows below a heading such as `[compass]`.
fn section(heading: &str) -> impl Iterator<Item = &'static str> {
    let below = TABLE.split_once(heading).unwrap_or_default().1;
    rows(below.split_once('[').map_or(below, |(own, _)| own)).flat_map(|row| row.split(' '))
}

/// Returns the other ways to write a word. For `st`, these include "saint" and "street".
pub(super) fn synonyms(word: &str) -> Vec<&'static str> {
    let own = rows(TABLE).filter(|row| row.split(' ').any(|form| form == word));
    own.flat_map(|row| row.split(' ')).filter(|form| *form != word).collect()
}

/// Returns the usual abbreviation of a word, if it has one.
pub(crate) fn abbreviate(word: &str) -> Option<&'static str> {
    rows(TABLE).find_map(|row| row.strip_prefix(word)?.strip_prefix(' ')?.split(' ').next())
}

/// Returns one short form for each word. All rows that share an abbreviation have the same one,
/// because `av` does not say whether it is "avenue" or "avenida".
pub(super) fn short_forms() -> BTreeMap<&'static str, &'static str> {
    let mut all = BTreeMap::new();
    for row in rows(TABLE) {
        let shared = row.split(' ').find_map(|form| all.get(form).copied());
        let short = shared.or(row.split(' ').nth(1)).unwrap_or(row);
        all.extend(row.split(' ').map(|form| (form, short)));
    }
    all
}

/// Returns the points of the compass in all their forms.
pub(crate) fn compass_words() -> Vec<&'static str> {
    section("[compass]").collect()
}

/// Returns true if a word only says that a number follows.
pub(super) fn is_number_word(word: &str) -> bool {
    section("[number]").any(|known| known == word)
}

/// Splits a text into the address of a building, and the part of it that only the driver needs. For
/// example, `4 Mill Road, Apt 2` becomes `4 Mill Road` and `Apt 2`.
pub(super) fn split_unit(text: &str) -> (String, Option<String>) {
    let text = text.replace('#', " # ").replace(',', ", ");
    // Each part keeps its comma, so that `2nd floor, 21201` names no floor 21201.
    let mut parts: Vec<&str> = text.split_whitespace().collect();
    let is_designator = |part: &str| {
        let word = part.trim_end_matches('.');
        word == "#" || section("[unit]").any(|known| known.eq_ignore_ascii_case(word))
    };
    let is_label = |part: &str| {
        let part = part.trim_end_matches(',');
        part.contains(|sign: char| sign.is_ascii_digit()) || part.len() == 1 && part != "#"
    };
    let Some(last) = parts.windows(2).position(|it| is_designator(it[0]) && is_label(it[1])) else {
        return (text, None);
    };
    // `Apt #2` has two designators.
    let first = last - usize::from(last > 0 && is_designator(parts[last - 1]));
    let unit: Vec<&str> = parts.drain(first..last + 2).collect();
    // Without a number beside it, `Mill Road #4` names the house, and `Unit 7` may be a place.
    if !parts.concat().contains(|sign: char| sign.is_ascii_digit()) {
        return (text, None);
    }
    (parts.join(" "), Some(unit.join(" ").trim_end_matches(',').replace("# ", "#")))
}
