//! The place search: finds streets, addresses and named places by the beginnings of their words.
//!
//! The index is the sorted list of the words of all names, in which those with the same beginning
//! are neighbours. The typed words propose candidates, and `query` ranks them. No word excludes a
//! place: one that does not fit lowers its rank, and is reported with the result. An abbreviation
//! counts as the whole word, both in the text and in the map.

pub(crate) mod abbreviations;
mod corners;
mod entries;
pub(crate) mod localities;
mod postcodes;
mod query;
mod spellings;
pub(crate) mod street_keys;
mod words;

pub use words::unmatched_words;
pub(crate) use words::unpadded;

use crate::feature::{Feature, Geometry, Kind};
use crate::geometry::{metres, number, whole};
use entries::Entry;
use localities::Localities;
use postcodes::{Postcode, Postcodes, is_house_number};
use proto::Point;
use query::{Match, Query};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use words::{QueryText, WORDS_MAX, announces_number, as_typed, is_number, is_typo, words};

/// Streets with the same name within this distance are one street, in metres.
const SAME_STREET_RADIUS_M: f64 = 1_000.0;
/// Places with the same name within this distance are one place, in metres. A chain has a shop in
/// each quarter.
const SAME_PLACE_RADIUS_M: f64 = 150.0;
/// A house can be this far from another part of its street, in metres.
const HOUSE_RADIUS_M: f64 = 3_000.0;
/// A street that reaches farther than this from its pin is approximate, in metres.
const EXACT_RADIUS_M: f64 = 500.0;
/// Maximum number of ways to place the spaces of a text that are tried.
const TOKENIZATIONS_MAX: usize = 6;
/// Maximum number of candidates of a reading, times its words: 1,500 for a text of four words.
const COMPARISONS_MAX: usize = 6_000;
/// Maximum number of matches of which the caller is asked whether it serves them.
const FILTER_CALLS_MAX: usize = 2_000;

/// What a result is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FoundKind {
    /// A place that the firm has named. These come first.
    Firm,
    /// A landmark of the map, such as a station, a hotel or a district.
    Place,
    /// Any other named place of the map, such as a shop.
    Business,
    /// A house.
    Address,
    /// A street, or the corner of two.
    Street,
}

/// What a named place is. It tells a station from the town or the bus stop of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Category {
    Airport,
    RailwayStation,
    BusStation,
    BusStop,
    FerryTerminal,
    Hospital,
    Hotel,
    Park,
    /// A town, a village or a district.
    Locality,
    Postcode,
}

impl Category {
    /// The first alias of a named place is the value of the tag that has classified it.
    fn of(Feature { kind, aliases, .. }: &Feature) -> Option<Self> {
        Some(match (*kind, aliases.split(';').next()) {
            (Kind::Airport | Kind::Terminal, _) => Self::Airport,
            (Kind::Station, Some("bus_station")) => Self::BusStation,
            (Kind::Station, Some("ferry_terminal")) => Self::FerryTerminal,
            (Kind::Station, _) => Self::RailwayStation,
            (Kind::Business, Some("bus_stop")) => Self::BusStop,
            (Kind::Hospital, _) => Self::Hospital,
            (Kind::Hotel, _) => Self::Hotel,
            (Kind::Garden, _) => Self::Park,
            (kind, _) => return kind.is_locality().then_some(Self::Locality),
        })
    }
}

/// Where a country writes the house number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AddressOrder {
    /// "4 Quay Street"
    NumberFirst,
    /// "Quay Street 4"
    #[default]
    NumberLast,
}

impl AddressOrder {
    /// Returns the line of an address. Either part may be empty.
    fn line(self, street: &str, number: &str) -> String {
        let line = match self {
            Self::NumberFirst => format!("{number} {street}"),
            Self::NumberLast => format!("{street} {number}"),
        };
        line.trim().to_owned()
    }
}

/// For whom a search is made.
#[derive(Clone, Copy)]
pub struct SearchOptions<'a> {
    /// Of equally good results, those near this place come first.
    pub near: Point,
    /// Maximum number of results.
    pub most: usize,
    /// Returns false for a place that is of no use, such as one outside the city.
    pub serves: &'a dyn Fn(Point) -> bool,
    pub order: AddressOrder,
}

impl std::fmt::Debug for SearchOptions<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SearchOptions").finish_non_exhaustive()
    }
}

/// A result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    pub kind: FoundKind,
    pub category: Option<Category>,
    /// Such as "Hotel Aurora" or "Quay Street 4".
    pub name: String,
    /// The street and number of a named place, and the district or town. May be empty.
    pub detail: String,
    pub at: Point,
    /// True if `at` is a guess: for a long street, a district or a postcode, if words are
    /// unmatched, or if the map lacks the typed house number. In the last case, `name` has the
    /// number, and `at` is the house with the nearest number, or else the middle of the street.
    pub approximate: bool,
    /// The words that do not fit, as they were typed. A person must confirm such a result.
    pub unmatched: Vec<String>,
}

impl Found {
    /// Returns an exact result.
    pub const fn new(kind: FoundKind, name: String, detail: String, at: Point) -> Self {
        Self { kind, category: None, name, detail, at, approximate: false, unmatched: Vec::new() }
    }

    /// Returns the result for a house or a named place, at its entrance.
    pub(crate) fn of(feature: &Feature, order: AddressOrder) -> Option<Self> {
        let Feature { kind, name, street, number, line, .. } = feature;
        let at = *line.last().filter(|_| kind.form() == Geometry::Point && !name.is_empty())?;
        if *kind == Kind::Address {
            return Some(Self::new(
                FoundKind::Address,
                order.line(street, name),
                String::new(),
                at,
            ));
        }
        let kind = if *kind == Kind::Business { FoundKind::Business } else { FoundKind::Place };
        let found = Self::new(kind, name.clone(), order.line(street, number), at);
        let category = Category::of(feature);
        // Maps have only the centre of a locality, and hardly any is as small as a pickup.
        Some(Self { category, approximate: category == Some(Category::Locality), ..found })
    }
}

/// An index of places.
#[derive(Debug, Default)]
pub struct Gazetteer {
    entries: Vec<Entry>,
    /// The words of all names in ascending order, each with the numbers of its entries.
    words: Vec<(String, Vec<u32>)>,
    localities: Localities,
    postcodes: Postcodes,
}

/// A house or a street, and what else a caller may say about it.
pub(crate) struct KnownAddress<'a> {
    pub(crate) found: Found,
    pub(crate) street: &'a str,
    /// Empty for a street.
    pub(crate) number: &'a str,
    pub(crate) town: Option<&'a str>,
    pub(crate) postcode: Option<&'a str>,
    pub(crate) aliases: &'a [Vec<String>],
    /// The streets that meet it, and where.
    pub(crate) junctions: Vec<(&'a str, Point)>,
}

impl Gazetteer {
    /// Makes an index of places, each with its other names, which are separated by semicolons.
    pub fn new<'a>(places: impl IntoIterator<Item = (Found, &'a str)>) -> Self {
        let entries = places.into_iter().map(|(found, aliases)| Entry::new(found, aliases));
        Self::of(entries.collect(), Localities::default())
    }

    pub(crate) fn of_map(features: &[Feature]) -> Self {
        let localities = Localities::from_features(features);
        let (entries, postcodes) = entries::of_map(features, &localities);
        Self { postcodes, ..Self::of(entries, localities) }
    }

    fn of(entries: Vec<Entry>, localities: Localities) -> Self {
        let mut holders: BTreeMap<String, Vec<u32>> = BTreeMap::new();
        for (at, entry) in entries.iter().enumerate() {
            for word in entry.names.iter().flatten() {
                holders.entry(word.clone()).or_default().push(number(at));
            }
        }
        Self {
            entries,
            words: holders.into_iter().collect(),
            localities,
            postcodes: Postcodes::default(),
        }
    }

    /// Returns all named places and streets of the index.
    pub fn places(&self) -> impl Iterator<Item = &Found> {
        self.entries.iter().map(|entry| &entry.found)
    }

    /// Returns all streets and houses, to measure the search with.
    pub(crate) fn samples(&self) -> impl Iterator<Item = KnownAddress<'_>> {
        self.entries.iter().filter(|it| it.found.kind == FoundKind::Street).flat_map(move |entry| {
            let houses = entry.houses.iter().map(|it| {
                let name = AddressOrder::default().line(&entry.found.name, &it.number);
                (entry.result_named(FoundKind::Address, name, it.at), it.number.as_str())
            });
            houses.chain([(entry.found.clone(), "")]).map(move |(found, number)| KnownAddress {
                found,
                street: &entry.found.name,
                number,
                town: entry.area.town.map(|it| self.localities.all[it].name.as_str()),
                postcode: entry
                    .address_words
                    .iter()
                    .map(String::as_str)
                    .find(|it| query::is_postcode(it)),
                aliases: &entry.names[1..],
                junctions: (entry.junctions.iter().filter(|_| number.is_empty()))
                    .map(|(street, at)| (self.entries[*street as usize].found.name.as_str(), *at))
                    .collect(),
            })
        })
    }

    /// Returns each postcode with one of its places and that place's house number, which may be
    /// empty, to measure the search with.
    pub(crate) fn postcode_samples(&self) -> impl Iterator<Item = (&str, Point, &str)> {
        self.postcodes.0.values().flat_map(|postcode| {
            postcode.members.iter().map(|(at, house)| {
                let number = house.map_or("", |(street, house)| {
                    &self.entries[street as usize].houses[house as usize].number
                });
                (postcode.name.as_str(), *at, number)
            })
        })
    }

    /// Adds the district or town to a result.
    pub(crate) fn with_locality(&self, found: Found) -> Found {
        let area = self.localities.area_at(found.at, "");
        Found { detail: self.localities.append_area(&found.name, &found.detail, area), ..found }
    }

    /// Returns the best places of these indexes. The firm's places come first, then those with more
    /// whole words, then landmarks and streets, then the nearer ones. Two streets give their
    /// corner. A postcode gives its area, or with a number its house.
    ///
    /// If nothing fits all words, each may have one typo, and words may remain unmatched. A part of
    /// a building, such as `Apt 4`, is not searched for, and is appended to the name of each
    /// result.
    pub fn search(indexes: &[&Self], text: &str, options: SearchOptions<'_>) -> Vec<Found> {
        let (text, unit) = abbreviations::split_unit(text);
        let mut typed = words(&text);
        let unread = typed.split_off(typed.len().min(WORDS_MAX));
        let mut results = Self::search_words(indexes, &text, typed, options);
        if unread.is_empty() {
            Self::add_corners(indexes, &text, options, &mut results);
        }
        for found in &mut results {
            found.name.extend(unit.iter().flat_map(|unit| [", ", unit]));
            found.approximate |= !unread.is_empty();
            found.unmatched.extend_from_slice(&unread);
            found.unmatched = as_typed(&text, &found.unmatched);
        }
        results
    }

    /// Takes a postcode out of the words, because its parts would pass for a house number and the
    /// beginning of a street.
    fn search_words(
        indexes: &[&Self],
        text: &str,
        typed: Vec<String>,
        options: SearchOptions<'_>,
    ) -> Vec<Found> {
        let by_name = |typed| {
            best_results(&Self::matches(indexes, &Self::readings(indexes, typed), options), options)
        };
        let found = indexes.iter().find_map(|index| Some((*index, index.postcodes.find(&typed)?)));
        let Some((index, (run, postcode))) = found else { return by_name(typed) };
        let (before, mut after) = (&typed[..run.start], &typed[run.end..]);
        // The map may have only the first part of what was typed, as `NP20` of `NP20 4AB`.
        let mut unmatched = Vec::new();
        if after.first().is_some_and(|next| index.postcodes.may_go_on(postcode, next)) {
            let tail;
            (tail, after) = after.split_at(
                after.iter().take(2).take_while(|it| it.len() <= 2 || is_number(it)).count(),
            );
            unmatched = tail.to_vec();
        }
        // Letters from abroad put the country in front, as in `FI-00100`.
        let is_country = matches!(before, [code] if code.len() <= 2 && !is_number(code));
        let before = if is_country && text.contains(&format!("-{}", typed[run.start])) {
            &[]
        } else {
            before
        };
        let rest = [before, after].concat();
        let area = index.localities.area_at(postcode.centre(), "");
        let is_own_town = |word: &String| {
            area.local
                .iter()
                .chain(&area.town)
                .any(|it| index.localities.all[*it].named.contains(word))
        };
        let telling = (0..rest.len()).filter(|at| !announces_number(&rest, *at));
        let number: Vec<String> =
            telling.map(|at| rest[at].clone()).filter(|word| !is_own_town(word)).collect();
        // Some maps have more in a house's number, as in `23, Bayside Mall`.
        let is_mapped = || {
            entries::houses_with(postcode, &index.entries)
                .any(|(_, house)| house.has_number(&number))
        };
        if is_house_number(&number) || is_number(&number[0]) && is_mapped() {
            let mut results =
                entries::results_for_postcode(postcode, &index.entries, &number, options);
            results.retain(|found| (options.serves)(found.at));
            results.truncate(options.most);
            let complete = |found: Found| {
                let found =
                    if found.kind == FoundKind::Place { index.with_locality(found) } else { found };
                let approximate = found.approximate || !unmatched.is_empty();
                Found { approximate, unmatched: unmatched.clone(), ..found }
            };
            return results.into_iter().map(complete).collect();
        }
        // A single number may also be that of a house, so each street decides what it is.
        if run.len() == 1 {
            return by_name(typed);
        }
        let options = SearchOptions { near: postcode.centre(), ..options };
        let readings = Self::readings(indexes, rest);
        let matches = Self::matches(indexes, &readings, options);
        let mut results = best_results(&matches, options);
        for found in results.iter_mut().filter(|found| !postcode.may_contain(found.at)) {
            found.unmatched.push(postcode.name.clone());
            found.approximate = true;
        }
        // A number and a postcode name one house. A mere beginning or a typo of a name elsewhere,
        // as in `at 18 NP19 0AS`, must not overrule them.
        let is_weak = !matches.first().is_some_and(Match::is_exact)
            && !results.first().is_some_and(|found| postcode.has_member(found.at));
        if is_weak && let Some(house) = index.house_among(&number, postcode, options) {
            results.insert(0, house);
            results.truncate(options.most);
        }
        results
    }

    /// Returns the house of a postcode that has the only number among some words. The other words
    /// are unmatched.
    fn house_among(
        &self,
        typed: &[String],
        postcode: &Postcode,
        options: SearchOptions<'_>,
    ) -> Option<Found> {
        let (number, unmatched): (Vec<_>, Vec<_>) =
            typed.iter().cloned().partition(|it| is_number(it));
        let first =
            entries::results_for_postcode(postcode, &self.entries, &number, options).remove(0);
        let is_house = first.kind == FoundKind::Address && (options.serves)(first.at);
        is_house.then_some(Found { approximate: true, unmatched, ..first })
    }

    /// Adds the corners that a text may name. One that is typed in whole words precedes all but the
    /// firm's places, and a name that is the whole text, such as "Rua de Jesus e Sousa".
    fn add_corners(
        indexes: &[&Self],
        text: &str,
        options: SearchOptions<'_>,
        results: &mut Vec<Found>,
    ) {
        let mut corners = Vec::new();
        for sides in corners::splits(text) {
            if sides.iter().any(|side| side.len() > WORDS_MAX) {
                continue;
            }
            let [first, second] = sides.map(|side| Self::readings(indexes, side));
            let first = Self::matches(indexes, &first, options);
            if first.iter().any(Match::is_whole_street) {
                let second = Self::matches(indexes, &second, options);
                corners.extend(corners::join(&first, &second, options.near));
            }
        }
        corners.retain(|corner| (options.serves)(corner.found.at));
        if !corners.is_empty() {
            results.retain(|found| found.unmatched.is_empty());
        }
        let is_whole_text =
            |it: &Found| it.unmatched.is_empty() && words(&it.name).len() == words(text).len();
        let better =
            results.iter().take_while(|it| it.kind == FoundKind::Firm || is_whole_text(it)).count();
        for (at, corner) in (better..).zip(corners::best(corners, options.most)) {
            results.insert(if corner.is_exact() { at } else { results.len() }, corner.found);
        }
        results.truncate(options.most);
    }

    /// Returns true if a word, or another form of it, is a whole word of some name.
    fn is_known(indexes: &[&Self], word: &str) -> bool {
        let has = |word: &str| indexes.iter().any(|it| it.entries_with(word).is_some());
        has(word) || abbreviations::synonyms(word).into_iter().any(has)
    }

    /// Returns the ways to place the spaces of a text. There is none for an empty one.
    fn readings(indexes: &[&Self], typed: Vec<String>) -> Vec<Vec<String>> {
        let is_whole = |word: &str| indexes.iter().any(|it| it.entries_with(word).is_some());
        let begins =
            |word: &str| indexes.iter().any(|it| it.words_with_prefix(word).next().is_some());
        if typed.is_empty() { Vec::new() } else { tokenizations(typed, &is_whole, &begins) }
    }

    /// Returns the entries that fit some reading of a text, the best first.
    fn matches<'a>(
        indexes: &[&'a Self],
        readings: &'a [Vec<String>],
        SearchOptions { near, serves, .. }: SearchOptions<'_>,
    ) -> Vec<Match<'a>> {
        let localities = indexes.iter().map(|it| &it.localities).max_by_key(|it| it.all.len());
        let Some(localities) = localities else { return Vec::new() };
        let mut matches = Vec::new();
        for with_typos in [false, true] {
            matches.clear();
            for words in readings {
                let typed = QueryText::new(words, with_typos, |it| Self::is_known(indexes, it));
                let mut query = Query::new(typed, near, localities);
                for index in indexes {
                    for entry in index.candidates(&query.typed, near) {
                        query.add_matches(&index.entries[entry as usize], &mut matches);
                    }
                }
            }
            matches.sort_by_key(|it| it.rank);
            matches.truncate(FILTER_CALLS_MAX);
            if matches.iter().any(|it| it.rank.cost == 0 && serves(it.at)) {
                break;
            }
        }
        matches
    }

    /// Returns the numbers of the entries that have this whole word.
    fn entries_with(&self, word: &str) -> Option<&[u32]> {
        self.words_with_prefix(word).next().filter(|it| it.0 == word).map(|it| it.1.as_slice())
    }

    /// Returns the words that `typed` begins, in ascending order.
    fn words_with_prefix(&self, typed: &str) -> impl Iterator<Item = &(String, Vec<u32>)> {
        let first = self.words.partition_point(|(word, _)| word.as_str() < typed);
        self.words[first..].iter().take_while(move |(word, _)| word.starts_with(typed))
    }

    /// Returns the entries with one of the typed words. If they are too many, it keeps those with
    /// the rarer words, and then the nearer ones. A word weighs by its inverse document frequency.
    fn candidates(&self, typed: &QueryText<'_>, near: Point) -> Vec<u32> {
        let mut weights = vec![0; self.entries.len()];
        for (word, synonyms) in typed.words.iter().zip(&typed.synonyms) {
            let others = if typed.with_typos { &self.words[..] } else { &[] };
            let fitting =
                self.words_with_prefix(word).chain(others.iter().filter(|it| is_typo(&it.0, word)));
            let mut holders: Vec<u32> = fitting.flat_map(|it| &it.1).copied().collect();
            holders.extend(synonyms.iter().filter_map(|it| self.entries_with(it)).flatten());
            holders.sort_unstable();
            holders.dedup();
            for entry in &holders {
                weights[*entry as usize] += 1 + (self.entries.len() / holders.len()).ilog2();
            }
        }
        let mut all: Vec<u32> =
            (0..number(weights.len())).filter(|it| weights[*it as usize] > 0).collect();
        let most = COMPARISONS_MAX / typed.words.len();
        if all.len() > most {
            let apart_m = |it: u32| whole(metres(near, self.entries[it as usize].found.at));
            all.sort_by_cached_key(|it| (Reverse(weights[*it as usize]), apart_m(*it)));
            all.truncate(most);
        }
        all
    }
}

/// Returns the typed words, and the same with spaces removed or added where that gives words of the
/// index. Nobody hears on the telephone whether it is "Millroad" or "Mill Road".
fn tokenizations(
    typed: Vec<String>,
    is_known: &dyn Fn(&str) -> bool,
    begins: &dyn Fn(&str) -> bool,
) -> Vec<Vec<String>> {
    let mut all = vec![typed];
    for next in 0..TOKENIZATIONS_MAX {
        let Some(words) = all.get(next).cloned() else { break };
        for (at, word) in
            words.iter().enumerate().filter(|(_, word)| word.is_ascii() && !is_number(word))
        {
            let joined =
                words.get(at + 1).map(|next| format!("{word}{next}")).filter(|it| begins(it));
            let halves = (2..word.len().saturating_sub(1)).rev().map(|cut| word.split_at(cut));
            let split = halves.filter(|(a, b)| is_known(a) && is_known(b));
            let split = split.map(|(a, b)| (vec![a.to_owned(), b.to_owned()], 1));
            for (new, replaced) in joined.map(|it| (vec![it], 2)).into_iter().chain(split) {
                let reading = [&words[..at], &new, &words[at + replaced..]].concat();
                if all.len() < TOKENIZATIONS_MAX
                    && reading.len() <= WORDS_MAX
                    && !all.contains(&reading)
                {
                    all.push(reading);
                }
            }
        }
    }
    all
}

/// Returns true if two matches of the same name would be the same place.
fn is_same_place(one: &Match<'_>, other: &Match<'_>) -> bool {
    let is_street = one.entry.found.kind == FoundKind::Street;
    let within_m = match one.gap() {
        _ if !is_street || one.entry.area.town != other.entry.area.town => SAME_PLACE_RADIUS_M,
        Some(_) => HOUSE_RADIUS_M,
        None => SAME_STREET_RADIUS_M,
    };
    metres(one.at, other.at) < within_m
}

/// Returns the results of sorted matches: each place once, and none that fits much worse than the
/// first.
fn best_results(matches: &[Match<'_>], options: SearchOptions<'_>) -> Vec<Found> {
    let SearchOptions { most, serves, order, .. } = options;
    let mut results: Vec<(&Match<'_>, Found)> = Vec::new();
    let mut cost_max = None;
    for one in matches.iter().filter(|it| serves(it.at)) {
        if results.len() == most || cost_max.is_some_and(|max| one.rank.cost > max) {
            break;
        }
        // Another part of the street may have the missing number, or a nearer one. It may have been
        // renamed.
        let parts = matches.iter().take_while(|_| one.gap().is_some()).filter(|it| {
            it.gap() < one.gap()
                && it.has_number_of(one)
                && it.entry.names.contains(&one.entry.names[0])
                && is_same_place(one, it)
                && serves(it.at)
        });
        // Only the house itself is worth another name, or a word that does not fit.
        let parts = parts.filter(|it| {
            it.gap().is_none()
                || (it.rank.cost <= one.rank.cost && it.entry.names[0] == one.entry.names[0])
        });
        let chosen = parts.min_by_key(|it| it.gap()).unwrap_or(one);
        let found = chosen.to_result(order);
        cost_max.get_or_insert(one.rank.cost + u32::from(!found.unmatched.is_empty()));
        if !results.iter().any(|(it, earlier)| {
            // A station is often at the centre of the district whose name it has.
            let is_area = |it: &Found| it.category == Some(Category::Locality);
            is_same_place(chosen, it)
                && is_area(earlier) == is_area(&found)
                && words(&earlier.name) == words(&found.name)
        }) {
            results.push((chosen, found));
        }
    }
    results.into_iter().map(|(_, found)| found).collect()
}
