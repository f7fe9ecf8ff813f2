//! Compares typed words with those of the map. Words are folded to lower-case ASCII, so `sao joao`
//! finds "São João". Han characters are not folded, because many have the same Latin reading: both
//! 駅 (station) and 医 (medicine) would be `yi`. Each is a word of its own.

use super::abbreviations::{is_number_word, synonyms};
use super::spellings::suffix;

/// Maximum number of words of a text or a name that are compared, so that a [`WordSet`] has a bit
/// for each.
pub(super) const WORDS_MAX: usize = 24;
/// Maximum number of characters of a text that are read.
const TEXT_CHARS_MAX: usize = 200;
/// Shorter words must have no typo, because nearly every word would fit.
const TYPO_LEN_MIN: usize = 3;
/// Shorter words fit many others by chance, as a beginning or with a typo.
pub(super) const LONG_WORD_LEN_MIN: usize = 5;
/// These signs do not end a word. The Arabic letter ع is transliterated as the second.
const APOSTROPHES: [char; 2] = ['\'', '`'];

/// Some words of a text, as a bit for each position.
pub(super) type WordSet = u32;

pub(super) fn word_positions(set: WordSet) -> impl Iterator<Item = usize> {
    (0..(WordSet::BITS - set.leading_zeros()) as usize).filter(move |at| set & (1 << at) != 0)
}

/// Returns the folded words of a text. Digits are words of their own, so `12a` equals `12 A`.
pub(super) fn words(text: &str) -> Vec<String> {
    let text: String = text.chars().take(TEXT_CHARS_MAX).collect();
    let mut words = Vec::new();
    for part in text.split_inclusive(is_han) {
        let (others, han) = part.split_at(part.trim_end_matches(is_han).len());
        words.extend(transliterated_words(others));
        words.extend((!han.is_empty()).then(|| han.to_owned()));
    }
    words
}

/// Returns true for the CJK ideographs of Unicode, and their mark of repetition.
const fn is_han(sign: char) -> bool {
    matches!(sign, '々' | '\u{3400}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}')
}

/// Returns folded words as they were typed in `text`, such as خلف for `khlf`.
pub(super) fn as_typed(text: &str, folded: &[String]) -> Vec<String> {
    let text: String = text.chars().take(TEXT_CHARS_MAX).collect();
    let is_separator = |sign: char| {
        sign.is_whitespace()
            || sign.is_numeric()
            || is_han(sign)
            || sign.is_ascii_punctuation() && !APOSTROPHES.contains(&sign)
    };
    let original = |word: &String| {
        let find = |fits: &dyn Fn(&String) -> bool| {
            text.split(is_separator).find(|part| words(part).iter().any(fits))
        };
        // The search may have joined two typed words.
        let part = find(&|own| own == word)
            .or_else(|| find(&|own| word.starts_with(own.as_str())).filter(|it| !it.is_ascii()));
        part.unwrap_or(word).to_owned()
    };
    let mut typed: Vec<String> = folded.iter().map(original).collect();
    // One typed word can fold to several.
    typed.dedup();
    typed
}

fn transliterated_words(text: &str) -> Vec<String> {
    // Portuguese writes "number" as `n.º`, which is one word.
    let text = text.replace(".º", "º");
    let folded = deunicode::deunicode(&text).to_ascii_lowercase().replace(APOSTROPHES, "");
    let class = |byte: &u8| (byte.is_ascii_digit(), byte.is_ascii_alphabetic());
    let runs = folded.as_bytes().chunk_by(|a, b| class(a) == class(b));
    let words = runs.filter(|run| run[0].is_ascii_alphanumeric());
    words.map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

pub(super) fn is_number(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_digit())
}

/// Returns true if words begin with an English ordinal in digits, such as `3 rd`.
fn is_ordinal(words: &[String]) -> bool {
    matches!(words, [digits, ending, ..] if digits.parse().is_ok_and(|number| suffix(number) == ending))
}

/// Returns true if the word at a position only announces a number, as the first of `no 18` does.
pub(super) fn announces_number(words: &[String], at: usize) -> bool {
    words.get(at + 1).is_some_and(|next| is_number(next)) && is_number_word(&words[at])
}

/// Removes the zeros before a number, as in `0007`. Words keep them, because postcodes need them.
pub(crate) fn unpadded(mut word: &str) -> &str {
    while let Some(rest) = word.strip_prefix('0').filter(|rest| is_number(rest)) {
        word = rest;
    }
    word
}

/// Returns true if `typed` begins `word` after one letter is removed, added or replaced, or two are
/// swapped.
fn begins_with_typo(word: &[u8], typed: &[u8]) -> bool {
    let same = word.iter().zip(typed).take_while(|(a, b)| a == b).count();
    match (&word[same..], &typed[same..]) {
        (_, [] | [_]) => true,
        ([], _) => false,
        (word @ [first, after @ ..], typed @ [a, b, rest @ ..]) => {
            word.starts_with(&typed[1..])
                || after.starts_with(typed)
                || after.starts_with(&typed[1..])
                || (first == b && after.first() == Some(a) && after[1..].starts_with(rest))
        }
    }
}

/// Returns true if `typed` may be a mistyped beginning of `word`. Numbers and Han characters have
/// no typos.
pub(super) fn is_typo(word: &str, typed: &str) -> bool {
    typed.len() >= TYPO_LEN_MIN
        && !is_number(typed)
        && typed.is_ascii()
        && begins_with_typo(word.as_bytes(), typed.as_bytes())
}

/// Returns the words of a text that begin no word of `facts`. It checks a result of another
/// geocoder.
pub fn unmatched_words(text: &str, facts: &[String]) -> Vec<String> {
    let known: Vec<String> = facts.iter().flat_map(|fact| words(fact)).collect();
    let mut typed = words(text);
    typed.retain(|typed| {
        let synonyms = synonyms(typed);
        let is_whole = |word: &str| word == typed || synonyms.contains(&word);
        !known.iter().any(|word| is_whole(word) || (!is_number(typed) && word.starts_with(typed)))
    });
    as_typed(text, &typed)
}

/// A text as it is compared.
pub(super) struct QueryText<'a> {
    /// From one to [`WORDS_MAX`].
    pub(super) words: &'a [String],
    /// The other forms of each word, such as "road" for `rd`.
    pub(super) synonyms: Vec<Vec<&'static str>>,
    /// Those that are whole words of some name. They probably mean what they say.
    pub(super) known: WordSet,
    pub(super) with_typos: bool,
}

/// The typed words that fit something.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct WordMatches {
    pub(super) whole: WordSet,
    pub(super) prefix: WordSet,
    pub(super) mistyped: WordSet,
}

impl WordMatches {
    pub(super) const fn all(self) -> WordSet {
        self.whole | self.prefix | self.mistyped
    }

    /// Returns the better fit of each word.
    pub(super) const fn or(self, other: Self) -> Self {
        let whole = self.whole | other.whole;
        let begun = (self.prefix | other.prefix) & !whole;
        Self { whole, prefix: begun, mistyped: (self.mistyped | other.mistyped) & !whole & !begun }
    }
}

impl<'a> QueryText<'a> {
    pub(super) fn new(
        words: &'a [String],
        with_typos: bool,
        is_known: impl Fn(&str) -> bool,
    ) -> Self {
        let synonyms = words.iter().map(|word| synonyms(word)).collect();
        let text = Self { words, synonyms, known: 0, with_typos };
        Self { known: text.words_where(is_known), ..text }
    }

    /// Returns true if a word of the map is another form of the typed word at this position.
    fn is_synonym(&self, word: &str, at: usize) -> bool {
        self.synonyms[at].contains(&word)
    }

    pub(super) const fn all(&self) -> WordSet {
        (1 << self.words.len()) - 1
    }

    pub(super) fn words_where(&self, test: impl Fn(&str) -> bool) -> WordSet {
        word_positions(self.all()).filter(|at| test(&self.words[*at])).map(|at| 1 << at).sum()
    }

    /// Gives typed words a word of the name each, the best fits first. A number fits only as a
    /// whole.
    pub(super) fn fit_name(&self, name: &[String]) -> WordMatches {
        let mut free: WordSet = (1 << name.len().min(WORDS_MAX)) - 1;
        let mut left = self.all();
        let mut places = [None; WORDS_MAX];
        let mut assign = |test: &dyn Fn(&str, usize) -> bool| {
            let before = left;
            for at in word_positions(before) {
                if let Some(own) = word_positions(free).find(|own| test(&name[*own], at)) {
                    free &= !(1 << own);
                    left &= !(1 << at);
                    places[at] = Some(own);
                }
            }
            before ^ left
        };
        let typed = |at: usize| self.words[at].as_str();
        let mut fit = WordMatches {
            whole: assign(&|word, at| word == typed(at))
                | assign(&|word, at| self.is_synonym(word, at)),
            prefix: assign(&|word, at| word.starts_with(typed(at)) && !is_number(typed(at))),
            mistyped: if self.with_typos {
                assign(&|word, at| is_typo(word, typed(at)))
            } else {
                0
            },
        };
        // In `3/10 Mill Street`, 3 and "Street" are too far apart to mean "3rd Street".
        if fit.all().count_ones() > 1 {
            for (at, own) in places.into_iter().enumerate() {
                let Some(own) = own.filter(|own| is_ordinal(&name[*own..])) else { continue };
                let follows = places[..at].last().copied().flatten().is_some_and(|it| it < own);
                let precedes = places.get(at + 1).copied().flatten().is_some_and(|it| it > own);
                if !follows && !precedes {
                    fit.whole &= !(1 << at);
                }
            }
        }
        fit
    }

    /// Compares with further words about a place. This is stricter, so that Newton is not
    /// Newtonmore.
    pub(super) fn fit_extra_words(&self, words: &[String]) -> WordMatches {
        if words.is_empty() {
            return WordMatches::default();
        }
        let any = |test: fn(&str, &str) -> bool| {
            self.words_where(|typed| words.iter().any(|word| test(word, typed)))
        };
        let is_close = |word: &str, typed: &str| {
            typed.len() >= LONG_WORD_LEN_MIN
                && word.len() <= typed.len() + 1
                && is_typo(word, typed)
        };
        // A single letter is more often a part of the house number than the "East" of a district.
        let is_short_form = |at: &usize| {
            self.words[*at].len() > 1 && words.iter().any(|word| self.is_synonym(word, *at))
        };
        let short: WordSet =
            word_positions(self.all()).filter(is_short_form).map(|at| 1 << at).sum();
        WordMatches::default().or(WordMatches {
            whole: any(|word, typed| word == typed) | short,
            prefix: any(|word, typed| word.starts_with(typed) && !is_number(typed)) & !self.known,
            mistyped: if self.with_typos { any(is_close) & !self.known } else { 0 },
        })
    }
}
