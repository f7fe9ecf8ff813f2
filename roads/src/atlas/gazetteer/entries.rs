//! Makes the entries of the index from a map. A street has one in each locality that it passes. Its
//! houses there belong to that entry, so they share all its names and postcodes.

use super::localities::{Area, Localities};
use super::postcodes::{Postcode, Postcodes};
use super::spellings::spellings;
use super::street_keys::StreetKeys;
use super::words::{is_number, unpadded, words};
use super::{
    AddressOrder, Category, EXACT_RADIUS_M, Found, FoundKind, SAME_STREET_RADIUS_M, SearchOptions,
};
use crate::feature::{Feature, Geometry, Kind};
use crate::geometry::{interpolate, length_m, metres, number, whole};
use proto::Point;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct House {
    /// As the map has it, such as `14 B` or `14-20`.
    pub(super) number: String,
    pub(super) words: Vec<String>,
    pub(super) at: Point,
}

impl House {
    /// Returns how many words of its number begin `typed`.
    pub(super) fn common_words(&self, typed: &[String]) -> usize {
        self.words.iter().zip(typed).take_while(|(a, b)| unpadded(a) == unpadded(b)).count()
    }

    pub(super) fn has_number(&self, typed: &[String]) -> bool {
        self.words.len() == typed.len() && self.common_words(typed) == typed.len()
    }
}

/// A named place, or a part of a street.
#[derive(Debug)]
pub(super) struct Entry {
    /// The `detail` of a place on the map has only its locality.
    pub(super) found: Found,
    /// The street and the house number of a named place. Either may be empty.
    address: (String, String),
    /// The words of its name, then those of each alias.
    pub(super) names: Vec<Vec<String>>,
    /// How many of the first `names` are spellings of its own name.
    pub(super) spelling_count: usize,
    /// The other words of its address.
    pub(super) address_words: Vec<String>,
    pub(super) area: Area,
    pub(super) houses: Vec<House>,
    /// For a street, its position among the entries of the index.
    pub(super) street_id: Option<u32>,
    /// The streets with other names that meet it, by their `street_id`, and where.
    pub(super) junctions: Vec<(u32, Point)>,
    /// Half the length of a street, in metres.
    reach_m: f64,
}

fn add_new<T: PartialEq>(all: &mut Vec<T>, more: impl IntoIterator<Item = T>) {
    for one in more {
        if !all.contains(&one) {
            all.push(one);
        }
    }
}

impl Entry {
    pub(super) fn new(found: Found, aliases: &str) -> Self {
        let mut names = spellings(words(&found.name));
        let spelling_count = names.len();
        add_new(
            &mut names,
            aliases.split(';').map(words).filter(|it| !it.is_empty()).flat_map(spellings),
        );
        let further = words(&found.detail);
        Self {
            found,
            address: Default::default(),
            spelling_count,
            names,
            address_words: further,
            area: Area::default(),
            houses: Vec::new(),
            street_id: None,
            junctions: Vec::new(),
            reach_m: 0.0,
        }
    }

    fn street(name: &str, aliases: &str, at: Point, area: Area) -> Self {
        let found = Found::new(FoundKind::Street, name.to_owned(), String::new(), at);
        Self { area, ..Self::new(found, aliases) }
    }

    fn add_postal(&mut self, feature: &Feature) {
        let (postcode, further) = feature.postal_parts();
        // The parts of `NP10 9BL` would let each other postcode of the town pass for an address.
        let postcode = Some(words(postcode)).filter(|it| it.iter().all(|word| is_number(word)));
        let all = [words(&feature.town), postcode.unwrap_or_default(), words(further)];
        add_new(&mut self.address_words, all.concat());
    }

    /// Makes a street approximate if one of its points is far from its pin.
    fn reach(&mut self, points: &[Point]) {
        let Found { at, approximate, .. } = &mut self.found;
        *approximate = *approximate || points.iter().any(|it| metres(*at, *it) > EXACT_RADIUS_M);
    }

    /// Returns the result for the place or street itself.
    pub(super) fn result(&self, order: AddressOrder) -> Found {
        let mut lines =
            vec![order.line(&self.address.0, &self.address.1), self.found.detail.clone()];
        lines.retain(|line| !line.is_empty());
        Found { detail: lines.join(", "), ..self.found.clone() }
    }

    /// Returns the result for a house of this street.
    pub(super) fn result_named(&self, kind: FoundKind, name: String, at: Point) -> Found {
        Found::new(kind, name, self.found.detail.clone(), at)
    }
}

/// The entries of streets, and their numbers by the key of each of their names.
#[derive(Default)]
struct Streets {
    entries: Vec<Entry>,
    keys: StreetKeys,
    by_key: BTreeMap<String, Vec<usize>>,
}

impl Streets {
    /// Adds a part of a street, or only its names if the street has an entry there. Returns the
    /// entry.
    fn add(&mut self, part: Entry) -> usize {
        let same = self.near(&part.names[0], part.found.at).into_iter().find(|it| {
            self.entries[*it].area == part.area && self.entries[*it].names[0] == part.names[0]
        });
        let index = same.unwrap_or(self.entries.len());
        for name in &part.names {
            add_new(self.by_key.entry(self.keys.of_words(name)).or_default(), [index]);
        }
        match same {
            Some(same) => add_new(&mut self.entries[same].names, part.names),
            None => self.entries.push(Entry { street_id: Some(number(index)), ..part }),
        }
        index
    }

    /// Stores where streets meet. `points` has each point of each street, with the street's entry.
    fn add_junctions(&mut self, mut points: Vec<(Point, usize)>) {
        points.sort_unstable_by_key(|(at, street)| (at.to_e7(), *street));
        points.dedup();
        for meeting in points.chunk_by(|a, b| a.0 == b.0) {
            for (at, street) in meeting {
                for (_, other) in meeting {
                    if self.entries[*street].names[0] != self.entries[*other].names[0] {
                        self.entries[*street].junctions.push((number(*other), *at));
                    }
                }
            }
        }
    }

    /// Returns the entries with a name that pass near a place: the nearest first, and aliases and
    /// other spellings last.
    fn near(&self, name: &[String], at: Point) -> Vec<usize> {
        let apart_m = |it: &usize| metres(self.entries[*it].found.at, at);
        let mut near = self.by_key.get(&self.keys.of_words(name)).cloned().unwrap_or_default();
        near.retain(|it| apart_m(it) <= SAME_STREET_RADIUS_M + self.entries[*it].reach_m);
        near.sort_by_key(|it| (self.entries[*it].names[0] != name, whole(apart_m(it))));
        near
    }

    /// Adds an address without a house number to its postcode, and to its street if that is known.
    fn add_postcode(&mut self, address: &Feature, postcodes: &mut Postcodes) {
        let at = address.line[0];
        let street = self.near(&words(&address.street), at).first().copied();
        postcodes.add(address.postal_parts().0, at, street.map(number), None);
        if let Some(street) = street {
            self.entries[street].add_postal(address);
        }
    }

    /// Adds a house. If its street is not drawn in its area, the house stands for the street.
    fn add_house(&mut self, house: &Feature, at: Point, area: Area, postcodes: &mut Postcodes) {
        let mut part = Entry::street(&house.street, "", at, area);
        if let Some(&street) = self.near(&part.names[0], at).first() {
            part.found.name.clone_from(&self.entries[street].found.name);
            part.names.clone_from(&self.entries[street].names);
        }
        let id = self.add(part);
        let street = &mut self.entries[id];
        street.add_postal(house);
        street.reach(&[at]);
        let numbers = house.name.split(';').map(str::trim);
        let houses = numbers.map(|it| House { number: it.to_owned(), words: words(it), at });
        for new in houses.filter(|it| !it.words.is_empty()) {
            postcodes.add(
                house.postal_parts().0,
                at,
                Some(number(id)),
                Some(number(street.houses.len())),
            );
            street.houses.push(new);
        }
    }
}

/// Cuts a street where it enters another locality. Returns each part with its points.
fn split_by_locality<'a>(
    street: &'a Feature,
    localities: &Localities,
) -> Vec<(Entry, &'a [Point])> {
    let Feature { name, aliases, line, .. } = street;
    let areas: Vec<Area> = line.iter().map(|at| localities.area_at(*at, "")).collect();
    let mut rest = line.as_slice();
    let part = |same: &[Area]| {
        let line;
        (line, rest) = rest.split_at(same.len());
        let middle = interpolate(line[(line.len() - 1) / 2], line[line.len() / 2], 0.5);
        let reach_m = length_m(line) / 2.0;
        (Entry { reach_m, ..Entry::street(name, aliases, middle, same[0]) }, line)
    };
    areas.chunk_by(|a, b| a == b).map(part).collect()
}

pub(super) fn of_map(features: &[Feature], localities: &Localities) -> (Vec<Entry>, Postcodes) {
    let mut drawn = Vec::new();
    for way in features.iter().filter(|it| it.kind.is_way() && !it.name.is_empty()) {
        drawn.extend(split_by_locality(way, localities).into_iter().map(|part| (way, part)));
    }
    // A street is where its longest part for cars is.
    drawn.sort_by_key(|(way, (part, _))| {
        (way.kind.form() != Geometry::Street, Reverse(whole(part.reach_m)))
    });
    let mut streets = Streets::default();
    let mut points = Vec::new();
    for (way, (part, line)) in drawn {
        let (form, street) = (way.kind.form(), streets.add(part));
        streets.entries[street].reach(&way.line);
        points.extend(line.iter().filter(|_| form == Geometry::Street).map(|at| (*at, street)));
    }
    streets.add_junctions(points);
    let (mut places, mut postcodes) = (Vec::new(), Postcodes::default());
    for feature in features {
        if feature.kind == Kind::Address && feature.name.is_empty() {
            streets.add_postcode(feature, &mut postcodes);
        }
        let Some(found) = Found::of(feature, AddressOrder::default()) else { continue };
        let area = localities.area_at(found.at, &feature.town);
        if feature.kind == Kind::Address {
            streets.add_house(feature, found.at, area, &mut postcodes);
        } else {
            postcodes.add(feature.postal_parts().0, found.at, None, None);
            let is_station = found.category == Some(Category::RailwayStation);
            let more = if is_station { ";train station;railway station" } else { "" };
            let aliases = format!("{}{more}", feature.aliases);
            let area = Area { local: area.local.filter(|_| !feature.kind.is_locality()), ..area };
            let address = (feature.street.clone(), feature.number.clone());
            let mut place = Entry { area, address, ..Entry::new(found, &aliases) };
            place.add_postal(feature);
            places.push(place);
        }
    }
    // Streets come first, so that each stays at its `street_id`.
    let mut entries = streets.entries;
    entries.extend(places);
    for Entry { found, area, .. } in &mut entries {
        found.detail = localities.append_area(&found.name, "", *area);
    }
    (entries, postcodes)
}

/// Returns the houses that have a postcode, each with its street.
pub(super) fn houses_with<'a>(
    postcode: &'a Postcode,
    entries: &'a [Entry],
) -> impl Iterator<Item = (&'a Entry, &'a House)> {
    postcode.members.iter().filter_map(|(_, house)| {
        let (street, house) = (*house)?;
        let street = &entries[street as usize];
        Some((street, &street.houses[house as usize]))
    })
}

/// Returns the results for a postcode and a house number, which may be empty. If that names
/// one house, it is the only result. Otherwise the area comes first, as a guessed pin, because
/// people take a first result without a look.
pub(super) fn results_for_postcode(
    postcode: &Postcode,
    entries: &[Entry],
    number: &[String],
    SearchOptions { near, order, .. }: SearchOptions<'_>,
) -> Vec<Found> {
    let houses = houses_with(postcode, entries);
    let fitting = houses.filter(|(_, house)| house.has_number(number));
    let mut results: Vec<Found> = fitting
        .map(|(street, house)| {
            let name = order.line(&street.found.name, &house.number);
            street.result_named(FoundKind::Address, name, house.at)
        })
        .collect();
    if results.len() == 1 {
        return results;
    }
    results.sort_by_key(|house| whole(metres(near, house.at)));
    let streets = postcode.streets.iter().map(|it| entries[*it as usize].found.name.as_str());
    let streets = BTreeSet::from_iter(streets);
    let street = streets.first().filter(|_| streets.len() == 1).copied().unwrap_or_default();
    let line = order.line(street, &number.join(" ").to_ascii_uppercase());
    let name =
        if line.is_empty() { postcode.name.clone() } else { format!("{line}, {}", postcode.name) };
    let area = Found::new(FoundKind::Place, name, String::new(), postcode.centre());
    results.insert(0, Found { category: Some(Category::Postcode), approximate: true, ..area });
    results
}
