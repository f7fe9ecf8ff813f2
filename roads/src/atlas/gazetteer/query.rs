//! Ranks an entry for a text. Each typed word is a word of one name, a part of the house number, a
//! further word of the address, or unmatched.

use super::abbreviations::compass_words;
use super::entries::{Entry, House};
use super::localities::{Area, Localities};
use super::words::{
    LONG_WORD_LEN_MIN, QueryText, WordMatches, WordSet, announces_number, is_number, word_positions,
};
use super::{AddressOrder, Found, FoundKind};
use crate::geometry::{metres, whole};
use proto::Point;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The cost of an unmatched word. A typo costs 1.
const UNMATCHED_COST: u32 = 2;
/// The cost of an incomplete name beside unmatched words. It outweighs one word that fits by
/// chance, as "The Crown" does in `mill road 4 at the back`.
const INCOMPLETE_COST: u32 = 3;
/// Beside unmatched words, a name must fit a word with this many bytes, or be complete. One Han
/// character is enough.
const DISTINCTIVE_LEN_MIN: usize = 3;
/// A postcode begins with at least this many digits.
const POSTCODE_DIGITS_MIN: usize = 4;
/// A house across the street counts as this many numbers farther away.
const OPPOSITE_SIDE_PENALTY: u32 = 4;
/// A house within this many numbers shows that its street may well have a missing one.
const NEIGHBOUR_GAP_MAX: u32 = 20;

/// The order of results. The lowest comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// Of typos and unmatched words.
    pub(super) cost: u32,
    is_foreign: bool,
    pub(super) prefix_matches: u32,
    /// Whether a typed letter was taken for a part of a house number that the map lacks.
    has_guessed_letter: bool,
    /// Whether the name has words that were not typed, or is an alias of a place, such as its kind.
    pub(super) is_longer: bool,
    /// One street's name can be the former name of another.
    pub(super) is_alias: bool,
    /// Whether its own town was not typed.
    is_elsewhere: bool,
    lacks_number: bool,
    /// Whether the street also lacks the neighbours of that number.
    lacks_neighbours: bool,
    /// As 14 B is for `14`.
    has_longer_number: bool,
    /// A city has thousands of shops, and some are always nearer than the station.
    is_business: bool,
    distance_m: u32,
}

/// What a street has for a typed house number.
#[derive(Clone, Copy, Default)]
struct HouseNumberMatch<'a> {
    fit: WordMatches,
    house: Option<&'a House>,
    /// If the street lacks the number, how far that of `house` is from it.
    gap: Option<u32>,
}

/// An entry that fits.
#[derive(Clone, Copy)]
pub(super) struct Match<'a> {
    pub(super) rank: Rank,
    pub(super) entry: &'a Entry,
    pub(super) at: Point,
    typed: &'a [String],
    number: HouseNumberMatch<'a>,
    unmatched: WordSet,
}

impl Match<'_> {
    pub(super) const fn gap(&self) -> Option<u32> {
        self.number.gap
    }

    /// Returns true if both take the same word for a whole house number.
    pub(super) const fn has_number_of(&self, other: &Self) -> bool {
        self.number.fit.whole & other.number.fit.whole != 0
    }

    /// Returns true if each typed word fits as a whole word.
    pub(super) const fn is_exact(&self) -> bool {
        self.rank.cost == 0 && self.rank.prefix_matches == 0
    }

    /// Returns true if the text names this street, and no house in it.
    pub(super) fn is_whole_street(&self) -> bool {
        self.entry.street_id.is_some() && self.number.fit.all() == 0 && self.unmatched == 0
    }

    pub(super) fn to_result(self, order: AddressOrder) -> Found {
        let Self { entry, at, number, .. } = self;
        let words = |set| word_positions(set).map(|at| self.typed[at].clone()).collect::<Vec<_>>();
        let house = |kind, number: &str| {
            entry.result_named(kind, order.line(&entry.found.name, number), at)
        };
        let found = match (number.gap, number.house) {
            (Some(_), _) => {
                house(FoundKind::Street, &words(number.fit.whole).join(" ").to_ascii_uppercase())
            }
            (None, Some(mapped)) => house(FoundKind::Address, &mapped.number),
            (None, None) => entry.result(order),
        };
        let approximate = found.approximate || number.gap.is_some() || self.unmatched != 0;
        Found { approximate, unmatched: words(self.unmatched), ..found }
    }
}

pub(super) fn is_postcode(word: &str) -> bool {
    word.len() >= POSTCODE_DIGITS_MIN && is_number(word)
}

/// Returns how far the number of a house, or its range of numbers, is from a wanted one.
fn gap(house: &House, wanted: &str) -> Option<u32> {
    let wanted: u32 = wanted.parse().ok()?;
    let first: u32 = house.words[0].parse().ok()?;
    let last = house.number.split_once('-').and_then(|it| it.1.parse().ok()).unwrap_or(first);
    let apart = wanted.abs_diff(wanted.clamp(first.min(last), first.max(last)));
    Some(apart.saturating_add(wanted.abs_diff(first) % 2 * OPPOSITE_SIDE_PENALTY))
}

pub(super) struct Query<'a> {
    pub(super) typed: QueryText<'a>,
    near: Point,
    localities: &'a Localities,
    /// The localities whose names were typed, with those words. The nearest comes first.
    named: Vec<(WordSet, usize)>,
    /// The fits of the localities that were compared so far.
    compared: BTreeMap<usize, WordMatches>,
    numbers: WordSet,
    distinctive: WordSet,
    long: WordSet,
    /// Words such as the first of `no 18`. They need not fit, and begin no name.
    fillers: WordSet,
    /// The words of one letter.
    letters: WordSet,
    /// All forms of the points of the compass, and the typed words that are among them.
    compass: (Vec<&'static str>, WordSet),
}

impl<'a> Query<'a> {
    pub(super) fn new(typed: QueryText<'a>, near: Point, localities: &'a Localities) -> Self {
        let mut named = Vec::new();
        for (number, locality) in localities.all.iter().enumerate() {
            if locality.named.iter().all(|word| typed.words.contains(word)) {
                named.push((typed.fit_extra_words(&locality.named).whole, number));
            }
        }
        named.sort_by_key(|(_, it)| whole(metres(near, localities.all[*it].at)));
        let numbers = typed.words_where(is_number);
        let long = typed.words_where(|word| word.len() >= LONG_WORD_LEN_MIN) & !numbers;
        let letters = typed.words_where(|word| word.len() == 1) & !numbers;
        let telling = typed.words_where(|word| word.len() >= DISTINCTIVE_LEN_MIN) & !numbers;
        let fillers = word_positions(typed.all()).filter(|at| announces_number(typed.words, *at));
        let fillers = fillers.map(|at| 1 << at).sum();
        let compass = compass_words();
        let typed_compass = typed.words_where(|word| compass.contains(&word));
        Self {
            typed,
            near,
            localities,
            named,
            compared: BTreeMap::new(),
            numbers,
            distinctive: telling,
            long,
            fillers,
            letters,
            compass: (compass, typed_compass),
        }
    }

    /// Returns the typed points of the compass that name another half of a street, as `s` does for
    /// "North Mill Road". Such a word is neither the letter of a house nor the beginning of
    /// "Street".
    fn contradictions(&self, name: &[String], fitting: WordSet) -> WordSet {
        let (compass, typed) = &self.compass;
        let others = typed & !fitting;
        let own = || name.iter().filter(|word| compass.contains(&word.as_str())).count();
        if others != 0 && own() > (typed & fitting).count_ones() as usize { others } else { 0 }
    }

    /// Returns the word that is the code of a state, as in `Baltimore, MD 21231`. Maps hardly have
    /// those, so it is any last word of two letters after the town or before the postcode.
    fn state_code(&self, name: WordSet, address: WordSet) -> WordSet {
        let Some(at) = word_positions(self.typed.all() & !self.numbers).last() else { return 0 };
        let word = &self.typed.words[at];
        let follows_town = (address & !name & !self.numbers) << 1;
        // Without a town before it, `ct` is more likely "Court" than Connecticut.
        let is_abbreviation = !self.typed.synonyms[at].is_empty();
        let precedes_postcode = if is_abbreviation { 0 } else { (address & self.numbers) >> 1 };
        if word.len() == 2 { (follows_town | precedes_postcode) & (1 << at) } else { 0 }
    }

    /// Returns the fit of all words that say where an entry is.
    fn fit_address(&mut self, entry: &Entry, area: Area) -> WordMatches {
        let Self { typed, localities, compared, .. } = self;
        let fit = |it: usize| {
            *compared.entry(it).or_insert_with(|| typed.fit_extra_words(&localities.all[it].words))
        };
        area.local
            .into_iter()
            .chain(area.town)
            .map(fit)
            .fold(typed.fit_extra_words(&entry.address_words), WordMatches::or)
    }

    /// Adds the matches of an entry: one for each name and house that fits.
    pub(super) fn add_matches(&mut self, entry: &'a Entry, matches: &mut Vec<Match<'a>>) {
        let Found { kind, at, .. } = entry.found;
        let area =
            if kind == FoundKind::Firm { self.localities.area_at(at, "") } else { entry.area };
        let address = self.fit_address(entry, area);
        // `10 bis mill road` does not mean the bistro in that house.
        let is_by_number = kind != FoundKind::Street && address.whole & self.numbers != 0;
        let loose = if is_by_number { self.long } else { WordSet::MAX } & !self.fillers;
        let fits = entry.names.iter().map(|name| self.typed.fit_name(name));
        let fits: Vec<WordMatches> = fits
            .map(|it| WordMatches {
                prefix: it.prefix & loose,
                mistyped: it.mistyped & loose,
                ..it
            })
            .collect();
        // The names of a place may be mixed, as in `hotel aurora`. A street's alias could swallow a
        // house number.
        let mixed = fits
            .iter()
            .filter(|_| kind != FoundKind::Street)
            .copied()
            .fold(address, WordMatches::or);
        for (nth, (name, own)) in entry.names.iter().zip(fits).enumerate() {
            let is_incomplete = (own.all().count_ones() as usize) < name.len();
            let rest = self.typed.all() & !own.all();
            let distinct = own.all() & !address.all() & !self.fillers;
            // `mill road ashford` does not mean the Ashford Bakery in that street.
            if own.all() & !self.fillers == 0
                || (is_incomplete && rest != 0 && distinct & !self.numbers == 0)
            {
                continue;
            }
            // An alias such as "Mill Road" must not hide that the street is "North Mill Road".
            let opposite = match kind {
                FoundKind::Street => {
                    self.contradictions(&entry.names[0], own.whole) & !address.whole
                }
                FoundKind::Firm | FoundKind::Place | FoundKind::Business | FoundKind::Address => 0,
            };
            let optional = self.fillers | self.state_code(own.all(), address.whole);
            for number in self.match_house_numbers(entry, own.all() | opposite, address.whole) {
                let fit = own.or(number.fit).or(mixed);
                let left = self.typed.all() & !fit.all() & !optional | opposite;
                let is_weak = left != 0 && (is_incomplete || own.whole == 0);
                // `r7` does not mean a house in each street that begins with R.
                let is_initial =
                    number.gap.is_some() && is_incomplete && own.all() & !self.letters == 0;
                if is_initial || (is_weak && distinct & self.distinctive == 0) {
                    continue;
                }
                let at = number.house.map_or(at, |house| house.at);
                // Borders are guessed, so a place near a typed locality may well be in it.
                let meant = self.named.iter().find(|(words, _)| words & left != 0);
                let from = meant.map_or(self.near, |(_, it)| self.localities.all[*it].at);
                let rank = Rank {
                    cost: fit.mistyped.count_ones()
                        + left.count_ones() * UNMATCHED_COST
                        + u32::from(left != 0 && is_incomplete) * INCOMPLETE_COST,
                    is_foreign: kind != FoundKind::Firm,
                    prefix_matches: fit.prefix.count_ones(),
                    has_guessed_letter: number.gap.is_some()
                        && number.fit.whole & self.letters != 0,
                    is_elsewhere: !self
                        .named
                        .iter()
                        .any(|(words, it)| words & rest != 0 && area.town == Some(*it)),
                    is_longer: is_incomplete
                        || (nth >= entry.spelling_count && kind != FoundKind::Street),
                    is_alias: nth > 0 && kind == FoundKind::Street,
                    lacks_number: number.gap.is_some(),
                    lacks_neighbours: number.gap.is_some_and(|gap| gap > NEIGHBOUR_GAP_MAX),
                    has_longer_number: number.gap.is_none()
                        && number.house.is_some_and(|it| {
                            it.words.len() > number.fit.all().count_ones() as usize
                        }),
                    is_business: kind == FoundKind::Business,
                    distance_m: whole(metres(from, at)),
                };
                // `mill` may be a typo for "Hill", but not without a look if the map has both.
                let unmatched = left | (fit.mistyped & self.typed.known);
                matches.push(Match { rank, entry, at, typed: self.typed.words, number, unmatched });
            }
        }
    }

    /// Returns the houses that fit the typed number, and the nearest one if none has it. Without a
    /// number, the only result has no house. `name` and `address` are the words that these fit.
    fn match_house_numbers(
        &self,
        entry: &'a Entry,
        name: WordSet,
        address: WordSet,
    ) -> Vec<HouseNumberMatch<'a>> {
        let typed = self.typed.words;
        let common = |house: &House, from: usize| house.common_words(&typed[from..]);
        let postcodes = address & self.typed.words_where(is_postcode);
        let free = self.numbers & !name & !postcodes & !((postcodes << 1) & address);
        // In `flat 2, 10 mill road`, the number beside the name counts, unless there is a house
        // 2-10.
        let first = word_positions(free)
            .filter(|_| entry.found.kind == FoundKind::Street)
            .min_by_key(|at| {
                let longest =
                    entry.houses.iter().map(|house| common(house, *at)).fold(1, usize::max);
                (Reverse(longest), word_positions(name).map(|word| word.abs_diff(*at)).min())
            });
        let Some(first) = first else { return vec![HouseNumberMatch::default()] };
        let least = 1 + usize::from(self.letters & !name & (2 << first) != 0);
        let run = |count: usize| WordMatches {
            whole: ((1 << count) - 1) << first,
            ..WordMatches::default()
        };
        let fitting = entry.houses.iter().filter_map(|house| {
            let is_begun = first + 1 == typed.len() && house.words[0].starts_with(&typed[first]);
            let fit = match common(house, first) {
                count if count >= least => run(count),
                _ if is_begun => WordMatches { prefix: 1 << first, ..WordMatches::default() },
                _ => return None,
            };
            Some(HouseNumberMatch { fit, house: Some(house), gap: None })
        });
        let mut numbers: Vec<HouseNumberMatch<'a>> = fitting.collect();
        if numbers.iter().all(|it| it.fit.whole == 0) {
            let gaps =
                entry.houses.iter().filter_map(|house| Some((gap(house, &typed[first])?, house)));
            let (gap, house) = gaps.min_by_key(|(gap, house)| (*gap, house.words.len())).unzip();
            numbers.push(HouseNumberMatch { fit: run(least), house, gap: gap.or(Some(u32::MAX)) });
        }
        numbers
    }
}
