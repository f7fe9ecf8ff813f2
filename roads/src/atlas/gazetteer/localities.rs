//! Says in which town, village or district a place is. Extracts cut their borders, and many have
//! none. So the postal address decides, or else the nearest centre.

use super::words::words;
use crate::feature::{Feature, Kind};
use crate::geometry::Plane;
use proto::Point;
use rstar::RTree;
use rstar::primitives::GeomWithData;

/// A place is named after a centre within this distance, in metres.
const LOCALITY_RADIUS_M: f32 = 3_000.0;
/// A place can belong to a town within this distance, in metres.
const TOWN_RADIUS_M: f32 = 15_000.0;

/// A town, a village or a district.
#[derive(Debug)]
pub(super) struct Locality {
    kind: Kind,
    pub(super) name: String,
    pub(super) at: Point,
    /// The words of `name`.
    pub(super) named: Vec<String>,
    /// The words of all its names.
    pub(super) words: Vec<String>,
}

/// The numbers of the localities that a place is in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Area {
    /// The smallest one, which results show.
    pub(super) local: Option<usize>,
    /// The town or village.
    pub(super) town: Option<usize>,
}

#[derive(Debug, Default)]
pub(crate) struct Localities {
    pub(super) all: Vec<Locality>,
    /// `None` if there are no localities.
    plane: Option<Plane>,
    centres: RTree<GeomWithData<[f32; 2], usize>>,
}

impl Localities {
    pub(crate) fn from_features(features: &[Feature]) -> Self {
        let locality = |Feature { kind, name, aliases, line, .. }: &Feature| {
            let mut all: Vec<String> =
                aliases.split(';').chain([name.as_str()]).flat_map(words).collect();
            all.sort_unstable();
            all.dedup();
            Locality {
                kind: *kind,
                name: name.clone(),
                at: line[0],
                named: words(name),
                words: all,
            }
        };
        let all: Vec<Locality> =
            features.iter().filter(|it| it.kind.is_locality()).map(locality).collect();
        let plane = all.first().map(|first| Plane::around(first.at));
        let centres = all
            .iter()
            .enumerate()
            .filter_map(|(number, it)| Some(GeomWithData::new(plane?.project(it.at), number)));
        Self { centres: RTree::bulk_load(centres.collect()), plane, all }
    }

    /// Returns the area of a place. `postal` is the town of its address, or empty.
    pub(super) fn area_at(&self, at: Point, postal: &str) -> Area {
        let nearest = |within_m: f32, is_wanted: &dyn Fn(&Locality) -> bool| {
            let centres =
                self.centres.nearest_neighbor_iter_with_distance_2(self.plane?.project(at));
            let near = centres.take_while(|(_, square)| *square <= within_m * within_m);
            near.map(|(centre, _)| centre.data).find(|it| is_wanted(&self.all[*it]))
        };
        let is_postal = |it: &Locality| it.kind != Kind::District && it.name == postal;
        let stated = if postal.is_empty() { None } else { nearest(TOWN_RADIUS_M, &is_postal) };
        // A village can have the postal address of a town, but not that of another village.
        let is_possible = |it: &Locality| {
            stated.is_none_or(|town| is_postal(it) || it.kind > self.all[town].kind)
        };
        let local = nearest(LOCALITY_RADIUS_M, &is_possible).or(stated);
        let town = local.filter(|it| self.all[*it].kind != Kind::District).or(stated);
        Area { local, town: town.or_else(|| nearest(TOWN_RADIUS_M, &|it| it.kind == Kind::Town)) }
    }

    /// Returns the name of the town or village of a place.
    pub(crate) fn town(&self, at: Point) -> Option<&str> {
        Some(&self.all[self.area_at(at, "").town?].name)
    }

    /// Returns a line of an address with the name of an area at its end, unless the place itself
    /// has that name.
    pub(super) fn append_area(&self, place: &str, line: &str, area: Area) -> String {
        match area.local.map(|it| &self.all[it].name).filter(|name| *name != place) {
            Some(name) if line.is_empty() => name.clone(),
            Some(name) => format!("{line}, {name}"),
            None => line.to_owned(),
        }
    }
}
