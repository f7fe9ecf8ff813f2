//! The normal form of a street's name, in which the houses of any source find their street.

use super::abbreviations::short_forms;
use super::spellings::{suffix, words_to_digits};
use super::words::{unpadded, words};
use std::collections::BTreeMap;

/// Gives "West 26th Street", "W 26 ST" and "West Twenty-Sixth St." the same key.
#[derive(Debug)]
pub(crate) struct StreetKeys {
    short_forms: BTreeMap<&'static str, &'static str>,
}

impl Default for StreetKeys {
    fn default() -> Self {
        Self { short_forms: short_forms() }
    }
}

impl StreetKeys {
    pub(crate) fn of_name(&self, name: &str) -> String {
        self.of_words(&words(name))
    }

    pub(super) fn of_words(&self, mut name: &[String]) -> String {
        let mut key: Vec<String> = Vec::new();
        while let [word, after @ ..] = name {
            if let Some((ordinal, rest)) = words_to_digits(name) {
                key.push(ordinal[0].clone());
                name = rest;
                continue;
            }
            let word = self.short_forms.get(word.as_str()).copied().unwrap_or(unpadded(word));
            // The `st` of `21 st` may be a suffix or "Street", so both are left out.
            if key.last().and_then(|last| last.parse().ok()).map(suffix) != Some(word) {
                key.push(word.to_owned());
            }
            name = after;
        }
        key.join(" ")
    }
}

/// Returns the normal form of a house number, so that `012-A` is `12 a`.
pub(crate) fn number_key(number: &str) -> String {
    words(number).iter().map(|word| unpadded(word)).collect::<Vec<_>>().join(" ")
}
