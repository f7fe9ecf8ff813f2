//! Reads an OpenStreetMap file: the streets that cars may use, their nodes, and the turn
//! restrictions. It takes two passes: first ways and relations, then the nodes of the streets.

use super::rules::{IgnoreReason, Rule, Via, parse_restriction};
use crate::geometry::number;
use crate::input::SourceError;
use crate::report::Read;
use crate::source::access;
use crate::source::access::{CarAccess, NodeFlags, Vehicle};
use crate::source::{self, Element, Format, Tags};
use indicatif::ProgressBar;
use proto::Point;
use std::collections::BTreeMap;
use std::path::Path;

/// The longest name that is kept, in bytes.
const NAME_BYTES_MAX: usize = 200;

/// A street as drawn in the source.
#[derive(Debug)]
pub(crate) struct Way {
    pub(crate) id: i64,
    /// Indexes into [`SourceStreets::nodes`], in the order of the way.
    pub(crate) nodes: Vec<u32>,
    pub(crate) drive: CarAccess,
    /// The number of its name in [`SourceStreets::names`], from 1; 0 if it has none.
    pub(crate) name: u32,
}

/// A node of a street.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Node {
    /// Its place. `None` if the file lacks it, since extracts cut streets at their border.
    pub(crate) at: Option<Point>,
    pub(crate) mark: NodeFlags,
    /// The version of the node that these are from.
    version: u32,
}

/// The parts of a file that are of use, in its order. A file may have an element twice. Then the
/// newer version counts. Without versions the first one with tags counts, because Overpass may
/// write an element a second time without its tags.
pub(super) struct LatestVersions<T> {
    parts: Vec<(i64, u32, Option<T>)>,
    known: BTreeMap<i64, usize>,
}

impl<T> LatestVersions<T> {
    pub(super) const fn new() -> Self {
        Self { parts: Vec::new(), known: BTreeMap::new() }
    }

    /// Adds a version of an element; `None` if this version is of no use.
    pub(super) fn add(&mut self, id: i64, version: u32, part: Option<T>) {
        if let Some(place) = self.known.get(&id) {
            let known = &mut self.parts[*place];
            if version > known.1 {
                *known = (id, version, part);
            }
        } else if part.is_some() {
            self.known.insert(id, self.parts.len());
            self.parts.push((id, version, part));
        }
    }

    pub(super) fn into_parts(self) -> impl Iterator<Item = (i64, T)> {
        self.parts.into_iter().filter_map(|(id, _, part)| Some((id, part?)))
    }
}

/// Returns the name of a way, or its number.
fn name(tags: &Tags<'_>) -> Option<String> {
    let name = tags.get_first_of(&["name", "ref"])?;
    Some(name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned())
}

/// The streets of a file.
#[derive(Debug)]
pub(crate) struct SourceStreets {
    pub(crate) ways: Vec<Way>,
    /// The ids of `nodes`, in ascending order.
    pub(crate) ids: Vec<i64>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) rules: Vec<Rule>,
    /// The names of the ways, in ascending order.
    pub(crate) names: Vec<String>,
}

impl SourceStreets {
    /// Reads a file in two passes. The bar counts the bytes on disk in each.
    pub(crate) fn read(
        path: &Path,
        format: Format,
        vehicle: Vehicle,
        bar: &ProgressBar,
        read: &mut Read,
    ) -> Result<Self, SourceError> {
        let mut ways = LatestVersions::new();
        let mut relations = LatestVersions::new();
        source::read(path, format, bar, &mut |element| match element {
            Element::Node { .. } => read.nodes += 1,
            Element::Way { id, version, refs, tags } => {
                read.ways += 1;
                // Overpass can also write a way without its nodes.
                let way = access::way_access(&tags, vehicle).filter(|_| !refs.is_empty());
                let way = way.map(|way| way.map(|drive| (refs.to_vec(), drive, name(&tags))));
                ways.add(id, version, way);
            }
            Element::Relation { id, version, members, tags } => {
                relations.add(id, version, parse_restriction(&tags, members, vehicle));
            }
        })?;
        let mut drawn: Vec<(i64, Vec<i64>, CarAccess, Option<String>)> = Vec::new();
        for (id, way) in ways.into_parts() {
            match way {
                Ok((refs, drive, name)) => drawn.push((id, refs, drive, name)),
                Err(why) => *read.closed.entry(why).or_default() += 1,
            }
        }
        let mut rules = Vec::new();
        for (_, found) in relations.into_parts() {
            read.restrictions.read += 1;
            match found {
                Ok(rule) => rules.push(rule),
                Err(IgnoreReason::OtherVehicles) => read.restrictions.other_vehicles += 1,
                Err(IgnoreReason::AtTimes) => read.restrictions.at_times += 1,
                Err(IgnoreReason::Malformed) => read.restrictions.malformed += 1,
            }
        }
        let mut ids: Vec<i64> = drawn.iter().flat_map(|(_, refs, ..)| refs).copied().collect();
        ids.sort_unstable();
        ids.dedup();
        let mut names: Vec<String> = drawn.iter().filter_map(|(.., name)| name.clone()).collect();
        names.sort_unstable();
        names.dedup();
        let mut nodes = vec![Node::default(); ids.len()];
        source::read(path, format, bar, &mut |element| {
            if let Element::Node { id, version, at, tags } = element
                && let Ok(index) = ids.binary_search(&id)
            {
                let known = &mut nodes[index];
                if version > known.version {
                    *known = Node { version, ..Node::default() };
                }
                if version == known.version {
                    let NodeFlags { blocked, gated, signal } = access::node_flags(&tags, vehicle);
                    known.at = Some(at);
                    known.mark.blocked |= blocked;
                    known.mark.gated |= gated;
                    known.mark.signal |= signal;
                }
            }
        })?;
        read.streets = drawn.len() as u64;
        let index = |id: &i64| number(ids.binary_search(id).expect("`ids` has every ref"));
        let ways = drawn.into_iter().map(|(id, refs, drive, name)| {
            let mut nodes: Vec<u32> = refs.iter().map(index).collect();
            nodes.dedup();
            let name = name.and_then(|name| names.binary_search(&name).ok());
            Way { id, nodes, drive, name: name.map_or(0, |name| number(name) + 1) }
        });
        Ok(Self { ways: ways.collect(), ids, nodes, rules, names })
    }

    /// Returns the index of a node by its id.
    pub(crate) fn node_index(&self, id: i64) -> Option<u32> {
        self.ids.binary_search(&id).ok().map(number)
    }

    /// Returns for each node whether a rule names it as its junction.
    pub(crate) fn via_nodes(&self) -> Vec<bool> {
        let mut held = vec![false; self.nodes.len()];
        for rule in &self.rules {
            if let Via::Node(id) = rule.via
                && let Some(node) = self.node_index(id)
            {
                held[node as usize] = true;
            }
        }
        held
    }
}
