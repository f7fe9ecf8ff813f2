//! Makes the entries of the index from a map. A street has one in each locality that it passes. Its houses
//! there belong to that entry, so they share all its names and postcodes.

use super::localities::{Area, Localities};
use super::words::words;
use super::{Found, FoundKind, SAME_STREET_RADIUS_M};
use crate::feature::{Feature, Geometry, Kind};
use crate::geometry::{interpolate, length_m, metres, whole};
use proto::Point;
use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct House {
    /// As the map has it, such as `14 B` or `14-20`.
    pub(super) number: String,
    pub(super) words: Vec<String>,
    pub(super) at: Point,
}

/// A named place, or a part of a street.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) found: Found,
    /// The words of its name, then those of each alias.
    pub(super) names: Vec<Vec<String>>,
    /// The other words of its address.
    pub(super) address_words: Vec<String>,
    pub(super) area: Area,
    pub(super) houses: Vec<House>,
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
        let mut names = vec![words(&found.name)];
        add_new(&mut names, aliases.split(';').map(words).filter(|it| !it.is_empty()));
        let further = words(&found.detail);
        Self {
            found,
            names,
            address_words: further,
            area: Area::default(),
            houses: Vec::new(),
            reach_m: 0.0,
        }
    }

    fn street(name: &str, aliases: &str, at: Point, area: Area) -> Self {
        let found = Found::new(FoundKind::Street, name.to_owned(), String::new(), at);
        Self { area, ..Self::new(found, aliases) }
    }

    fn add_postal(&mut self, feature: &Feature) {
        add_new(
            &mut self.address_words,
            words(&feature.town).into_iter().chain(words(&feature.postal)),
        );
    }

    /// Returns the result for a number of this street.
    pub(super) fn result_for_number(&self, kind: FoundKind, number: &str, at: Point) -> Found {
        Found::new(kind, format!("{} {number}", self.found.name), self.found.detail.clone(), at)
    }
}

/// The entries of streets, and their numbers by each of their names.
#[derive(Default)]
struct Streets {
    entries: Vec<Entry>,
    by_name: BTreeMap<Vec<String>, Vec<usize>>,
}

impl Streets {
    /// Adds a part of a street, or only its names if the street has an entry there. Returns the entry.
    fn add(&mut self, part: Entry) -> usize {
        let same = self.near(&part.names[0], part.found.at).into_iter().find(|it| {
            self.entries[*it].area == part.area && self.entries[*it].names[0] == part.names[0]
        });
        let number = same.unwrap_or(self.entries.len());
        for name in &part.names {
            add_new(self.by_name.entry(name.clone()).or_default(), [number]);
        }
        match same {
            Some(same) => add_new(&mut self.entries[same].names, part.names),
            None => self.entries.push(part),
        }
        number
    }

    /// Returns the entries with a name that pass near a place: the nearest first, and aliases last.
    fn near(&self, name: &[String], at: Point) -> Vec<usize> {
        let apart_m = |it: &usize| metres(self.entries[*it].found.at, at);
        let mut near = self.by_name.get(name).cloned().unwrap_or_default();
        near.retain(|it| apart_m(it) <= SAME_STREET_RADIUS_M + self.entries[*it].reach_m);
        near.sort_by_key(|it| (self.entries[*it].names[0] != name, whole(apart_m(it))));
        near
    }

    /// Adds a house. If its street is not drawn in its area, the house stands for the street.
    fn add_house(&mut self, house: &Feature, at: Point, area: Area) {
        let mut part = Entry::street(&house.street, "", at, area);
        if let Some(&street) = self.near(&part.names[0], at).first() {
            part.found.name.clone_from(&self.entries[street].found.name);
            part.names.clone_from(&self.entries[street].names);
        }
        let street = self.add(part);
        let street = &mut self.entries[street];
        street.add_postal(house);
        let numbers = house.name.split(';').map(str::trim);
        let houses = numbers.map(|it| House { number: it.to_owned(), words: words(it), at });
        street.houses.extend(houses.filter(|it| !it.words.is_empty()));
    }
}

/// Cuts a street where it enters another locality.
fn split_by_locality(street: &Feature, localities: &Localities) -> Vec<Entry> {
    let Feature { name, aliases, line, .. } = street;
    let areas: Vec<Area> = line.iter().map(|at| localities.area_at(*at, "")).collect();
    let mut rest = line.as_slice();
    let part = |same: &[Area]| {
        let line;
        (line, rest) = rest.split_at(same.len());
        let middle = interpolate(line[(line.len() - 1) / 2], line[line.len() / 2], 0.5);
        Entry { reach_m: length_m(line) / 2.0, ..Entry::street(name, aliases, middle, same[0]) }
    };
    areas.chunk_by(|a, b| a == b).map(part).collect()
}

pub(super) fn of_map(features: &[Feature], localities: &Localities) -> Vec<Entry> {
    let mut drawn = Vec::new();
    for way in features.iter().filter(|it| it.kind.is_way() && !it.name.is_empty()) {
        drawn.extend(
            split_by_locality(way, localities).into_iter().map(|part| (way.kind.form(), part)),
        );
    }
    // A street is where its longest part for cars is.
    drawn.sort_by_key(|(form, part)| (*form != Geometry::Street, Reverse(whole(part.reach_m))));
    let mut streets = Streets::default();
    for (_, part) in drawn {
        streets.add(part);
    }
    let mut entries = Vec::new();
    for feature in features {
        let Some(found) = Found::of(feature) else { continue };
        let area = localities.area_at(found.at, &feature.town);
        if feature.kind == Kind::Address {
            streets.add_house(feature, found.at, area);
        } else {
            let area = Area { local: area.local.filter(|_| !feature.kind.is_locality()), ..area };
            let mut place = Entry { area, ..Entry::new(found, &feature.aliases) };
            place.add_postal(feature);
            entries.push(place);
        }
    }
    entries.extend(streets.entries);
    for Entry { found, area, .. } in &mut entries {
        found.detail = localities.append_area(&found.detail, *area);
    }
    entries
}
