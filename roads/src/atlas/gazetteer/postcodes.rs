//! Finds a postcode in a text, and its area or one of its houses.
//!
//! Formats differ between countries, so a postcode is whatever the map's own addresses have. It is
//! compared without spaces and signs: `NP10 9BL` equals `np109bl`, and `4050-123` is `4050 123`.

use super::words::{is_number, words};
use crate::geometry::{bounding_box, interpolate, metres, whole};
use proto::Point;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Maximum number of words of a postcode. Canada's `K1A 0B1` has six.
const POSTCODE_WORDS_MAX: usize = 6;
/// Shorter values are mistakes of the map, such as a house number in the wrong tag.
const POSTCODE_LEN_MIN: usize = 4;
/// A shorter number after a postcode is that of a house.
const EXTENSION_LEN_MIN: usize = 3;
/// A place within this distance of an address with a postcode may have it too, in metres.
const NEIGHBOUR_RADIUS_M: f64 = 1_000.0;

/// A house, by the numbers of its street's entry and of the house there.
pub(super) type HouseId = (u32, u32);

#[derive(Debug, Default)]
pub(super) struct Postcode {
    /// As the map first writes it.
    pub(super) name: String,
    /// The most words into which the map splits it.
    word_count: usize,
    /// Its houses, and its other points.
    pub(super) members: Vec<(Point, Option<HouseId>)>,
    /// The entries of the streets of its members.
    pub(super) streets: BTreeSet<u32>,
}

/// The postcodes of a map, by their joined words.
#[derive(Debug, Default)]
pub(super) struct Postcodes(pub(super) BTreeMap<String, Postcode>);

impl Postcodes {
    /// Adds a place. `names` are its postcodes, separated by semicolons.
    pub(super) fn add(&mut self, names: &str, at: Point, street: Option<u32>, house: Option<u32>) {
        for name in names.split(';').map(str::trim) {
            let words = words(name);
            let key = words.concat();
            if key.len() >= POSTCODE_LEN_MIN && words.iter().any(|word| is_number(word)) {
                let new = || Postcode { name: name.to_owned(), ..Postcode::default() };
                let postcode = self.0.entry(key).or_insert_with(new);
                postcode.word_count = postcode.word_count.max(words.len());
                postcode.members.push((at, street.zip(house)));
                postcode.streets.extend(street);
            }
        }
    }

    /// Returns true if the word after a postcode may be a further part of it: the map has longer
    /// ones that begin like it, or both are long numbers, as in the United States' `21201-1234`.
    pub(super) fn may_go_on(&self, postcode: &Postcode, word: &str) -> bool {
        let key = words(&postcode.name).concat();
        let has_longer =
            self.0.range(key.clone()..).nth(1).is_some_and(|it| it.0.starts_with(&key));
        let is_extension = postcode.word_count == 1 && word.len() >= EXTENSION_LEN_MIN;
        is_number(word) && (has_longer || is_extension)
    }

    /// Returns the longest run of words that is a postcode, and of those the last. Within a longer
    /// text, it may have no more spaces than in the map, or `2120 1st Street` would contain 21201.
    pub(super) fn find(&self, typed: &[String]) -> Option<(Range<usize>, &Postcode)> {
        let runs = |len: usize| (len..=typed.len()).rev().map(move |end| end - len..end);
        (1..=POSTCODE_WORDS_MAX).rev().flat_map(runs).find_map(|run| {
            let postcode = self.0.get(&typed[run.clone()].concat())?;
            (run.len() <= postcode.word_count || run.len() == typed.len())
                .then_some((run, postcode))
        })
    }
}

/// Returns true for no words, and for a house number such as `12`, `12 a` or `12-14`.
pub(super) fn is_house_number(typed: &[String]) -> bool {
    typed.first().is_none_or(|first| is_number(first))
        && typed.iter().all(|word| is_number(word) || word.len() == 1)
}

impl Postcode {
    /// Returns the member that is nearest to the middle of the area.
    pub(super) fn centre(&self) -> Point {
        let points = || self.members.iter().map(|(at, _)| at);
        let [a, b] = bounding_box(points()).expect("a postcode has a member");
        let middle = interpolate(a, b, 0.5);
        *points().min_by_key(|at| whole(metres(**at, middle))).unwrap_or(&middle)
    }

    pub(super) fn has_member(&self, place: Point) -> bool {
        self.members.iter().any(|(at, _)| *at == place)
    }

    /// Returns true if a place may have this postcode.
    pub(super) fn may_contain(&self, place: Point) -> bool {
        self.members.iter().any(|(at, _)| metres(*at, place) <= NEIGHBOUR_RADIUS_M)
    }
}
