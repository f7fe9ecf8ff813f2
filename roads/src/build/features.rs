//! Reads what the map shows from an OpenStreetMap file. It takes three passes, because each finds
//! what the one before refers to: relations, their ways, and the nodes of those.
//!
//! Extracts cut ways at their border. A line then ends there, and an area that lacks a node is
//! dropped.

use super::entrances;
use super::survey::LatestVersions;
use crate::atlas::gazetteer::street_keys::{StreetKeys, number_key};
use crate::atlas::gazetteer::unpadded;
use crate::feature::{Feature, Geometry, Kind, POINTS_MAX};
use crate::geometry::{bounding_box, metres};
use crate::input::SourceError;
use crate::network::Network;
use crate::source::features::{features, merge_aliases, postal, set_street};
use crate::source::{self, Element, Format, MemberKind};
use indicatif::ProgressBar;
use proto::Point;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// How often the file is read.
pub(super) const FILE_PASSES: u64 = 3;
/// Equal addresses within this distance are one house, in metres.
const SAME_HOUSE_RADIUS_M: f64 = 300.0;

/// A street or place within this distance makes a [`Kind::OtherPlace`] of its name needless, in
/// metres.
const NAMESAKE_RADIUS_M: f64 = 250.0;

type Line = Vec<Point>;

/// A relation that ties houses to their street, in place of `addr:street`.
struct StreetRelation {
    name: Option<String>,
    ways: Vec<i64>,
    members: Vec<(MemberKind, i64)>,
}

/// Returns the features of a file, as [`merge`] takes them.
pub(super) fn read(
    path: &Path,
    format: Format,
    network: &Network,
    bar: &ProgressBar,
) -> Result<Vec<Feature>, SourceError> {
    let found = |features: Vec<Feature>| Some(features).filter(|features| !features.is_empty());
    let mut relations = LatestVersions::new();
    let mut streets = LatestVersions::new();
    source::read(path, format, bar, &mut |element| {
        let Element::Relation { id, version, members, tags } = element else { return };
        let is_street = matches!(tags.get("type"), Some("associatedStreet" | "street"));
        let street = || StreetRelation {
            name: tags.get("name").map(str::to_owned),
            ways: members.iter().filter(|it| it.role == "street").map(|it| it.id).collect(),
            members: members.iter().map(|it| (it.kind, it.id)).collect(),
        };
        streets.add(id, version, is_street.then(street));
        let ways = members.iter().filter(|member| member.kind == MemberKind::Way);
        let ways: Vec<(i64, bool)> = ways.map(|way| (way.id, way.role == "inner")).collect();
        let meant = found(features(&tags)).filter(|_| tags.get("type") == Some("multipolygon"));
        relations.add(id, version, meant.map(|meant| (meant, ways)));
    })?;
    let mut relations: BTreeMap<_, _> = relations.into_parts().collect();
    let members: BTreeSet<i64> =
        relations.values().flat_map(|(_, ways)| ways).map(|(id, _)| *id).collect();

    let mut ways = LatestVersions::new();
    source::read(path, format, bar, &mut |element| {
        let Element::Way { id, version, refs, tags } = element else { return };
        let mut meant = features(&tags);
        // An open way is no place: one railway can have a thousand pieces with its name.
        meant.retain(|it| it.kind != Kind::OtherPlace || refs.first() == refs.last());
        let is_used = !refs.is_empty() && (!meant.is_empty() || members.contains(&id));
        ways.add(id, version, is_used.then(|| (meant, refs.to_vec())));
    })?;
    let mut ways: BTreeMap<i64, (Vec<Feature>, Vec<i64>)> = ways.into_parts().collect();
    let mut ids: Vec<i64> = ways.values().flat_map(|(_, refs)| refs).copied().collect();
    ids.sort_unstable();
    ids.dedup();

    let mut nodes: Vec<Option<(u32, Point)>> = vec![None; ids.len()];
    let mut points = LatestVersions::new();
    let mut doors = BTreeSet::new();
    source::read(path, format, bar, &mut |element| {
        let Element::Node { id, version, at, tags } = element else { return };
        if let Ok(index) = ids.binary_search(&id) {
            nodes[index] = nodes[index].max(Some((version, at)));
        }
        doors.extend((tags.get("entrance") == Some("main")).then_some(at));
        points.add(id, version, found(features(&tags)).map(|meant| (meant, at)));
    })?;
    let mut points: BTreeMap<_, _> = points.into_parts().collect();
    for (_, street) in streets.into_parts() {
        let mut parts = street.ways.iter().filter_map(|id| ways.get(id)?.0.first());
        let of_ways = parts.find(|it| !it.name.is_empty()).map(|it| it.name.clone());
        let Some(name) = of_ways.or(street.name) else { continue };
        for (kind, id) in &street.members {
            let meant = match kind {
                MemberKind::Node => points.get_mut(id).map(|it| &mut it.0),
                MemberKind::Way => ways.get_mut(id).map(|it| &mut it.0),
                MemberKind::Relation => relations.get_mut(id).map(|it| &mut it.0),
            };
            if let Some(meant) = meant {
                set_street(meant, &name);
            }
        }
    }
    let pieces = |refs: &[i64]| -> Vec<Line> {
        let at = |id: &i64| Some(nodes[ids.binary_search(id).ok()?]?.1);
        let line: Vec<Option<Point>> = refs.iter().map(at).collect();
        let pieces = line.split(Option::is_none).filter(|piece| piece.len() > 1);
        pieces.map(|piece| piece.iter().flatten().copied().collect()).collect()
    };

    let mut all = Vec::new();
    for (meant, at) in points.into_values() {
        all.extend(meant.iter().flat_map(|meant| with_geometry(meant, &[vec![at]], &[])));
    }
    for (meant, members) in relations.values() {
        let rings = |inner: bool| {
            let members = members.iter().filter(|(_, is_inner)| *is_inner == inner);
            let lines =
                members.filter_map(|(id, _)| ways.get(id)).flat_map(|(_, refs)| pieces(refs));
            join_lines(lines.collect(), true)
        };
        let outer = rings(false);
        let inner = rings(true);
        all.extend(meant.iter().flat_map(|meant| with_geometry(meant, &outer, &inner)));
    }
    for (meant, refs) in ways.values() {
        let lines = pieces(refs);
        all.extend(meant.iter().flat_map(|meant| with_geometry(meant, &lines, &[])));
    }
    entrances::locate(&mut all, &doors, network);
    all.retain(|it| it.kind != Kind::Terminal || !it.name.is_empty());
    all.retain(|it| {
        it.kind != Kind::Address || !it.street.is_empty() || !it.postal_parts().0.is_empty()
    });
    Ok(all)
}

/// Makes one feature of those that are the same thing. Of two equal houses, the first stays.
pub(super) fn merge(features: Vec<Feature>) -> Vec<Feature> {
    join_segments(without_namesakes(features))
}

/// Makes each [`Kind::OtherPlace`] a business, unless a street or place nearby has its name. A stop
/// on each side of a junction would otherwise make a booking by SMS ambiguous.
fn without_namesakes(features: Vec<Feature>) -> Vec<Feature> {
    let (others, mut kept): (Vec<_>, Vec<_>) =
        features.into_iter().partition(|it| it.kind == Kind::OtherPlace);
    let fold = |name: &str| name.to_lowercase().replace([' ', '.', '-'], "");
    let mut points_by_name: BTreeMap<String, Line> = BTreeMap::new();
    for Feature { name, line, .. } in kept.iter().filter(|it| !it.name.is_empty()) {
        points_by_name.entry(fold(name)).or_default().extend(line);
    }
    for place in others {
        let namesakes = points_by_name.entry(fold(&place.name)).or_default();
        if namesakes.iter().all(|at| metres(*at, place.line[0]) > NAMESAKE_RADIUS_M) {
            namesakes.extend(&place.line);
            kept.push(Feature { kind: Kind::Business, ..place });
        }
    }
    kept
}

/// Returns the streets of a network that was built from tables. Their speeds stand in for their
/// classes.
pub(super) fn of_network(network: &Network) -> Vec<Feature> {
    let mut kinds = vec![Kind::Street; network.streets() as usize];
    for edge in 0..network.edge_count() {
        let street = network.street_of(edge).0 as usize;
        // A centimetre a millisecond is 36 km/h.
        if network.length_cm[street] >= network.edge_ms[edge as usize] {
            kinds[street] = Kind::MainStreet;
        }
    }
    let feature = |(street, kind)| Feature::nameless(kind, network.line_of(street).to_vec());
    (0..).zip(kinds).map(feature).collect()
}

/// Gives a feature the lines of its element. `inner` are the holes of an area. A named point gets
/// its whole outline, from which [`entrances::locate`] chooses.
fn with_geometry(meant: &Feature, outer: &[Line], inner: &[Line]) -> Vec<Feature> {
    let is_ring = |line: &&Line| line.len() > 3 && line.first() == line.last();
    let lines: Vec<Line> = match meant.kind.form() {
        Geometry::Point => Vec::from_iter((!outer.is_empty()).then(|| outer.concat())),
        Geometry::Line | Geometry::Street => {
            outer.iter().filter(|line| line.len() > 1).cloned().collect()
        }
        Geometry::Area => {
            let rings = || outer.iter().filter(is_ring);
            // A hole whose area was dropped would be drawn as an area itself.
            let is_within = |hole: &&Line| {
                rings().any(|ring| bounding_box(ring.iter().chain(*hole)) == bounding_box(ring))
            };
            let holes = inner.iter().filter(is_ring).filter(is_within);
            let holes = holes.map(|hole| with_winding(hole, false));
            rings().map(|ring| with_winding(ring, true)).chain(holes).collect()
        }
    };
    lines.into_iter().map(|line| Feature { line, ..meant.clone() }).collect()
}

/// Returns a ring that runs clockwise, or the other way (by the shoelace formula).
fn with_winding(ring: &[Point], clockwise: bool) -> Line {
    let term = |pair: &[Point]| (pair[1].lng() - pair[0].lng()) * (pair[1].lat() + pair[0].lat());
    let is_clockwise = ring.windows(2).map(term).sum::<f64>() > 0.0;
    if is_clockwise == clockwise { ring.to_vec() } else { ring.iter().rev().copied().collect() }
}

/// Joins the pieces of each named street, so that there is room for its name, and those of the
/// coast. Also drops repeated addresses: every shop in a house has one.
fn join_segments(features: Vec<Feature>) -> Vec<Feature> {
    let mut all: Vec<Feature> = Vec::new();
    let mut groups: BTreeMap<(Kind, String), Vec<Feature>> = BTreeMap::new();
    let mut addresses: BTreeMap<(String, String), Vec<usize>> = BTreeMap::new();
    let keys = StreetKeys::default();
    for mut feature in features {
        if feature.kind == Kind::Address {
            // A number without its street names no house, but its postcode still counts.
            feature.name =
                if feature.street.is_empty() { "" } else { unpadded(&feature.name) }.to_owned();
        }
        let Feature { kind, name, street, line, .. } = &feature;
        if *kind == Kind::Coast || (kind.form() == Geometry::Street && !name.is_empty()) {
            groups.entry((*kind, name.clone())).or_default().push(feature);
            continue;
        }
        if *kind == Kind::Address {
            let label = if name.is_empty() { feature.postal_parts().0 } else { name };
            let same = addresses.entry((keys.of_name(street), number_key(label))).or_default();
            if let Some(&first) =
                same.iter().find(|it| metres(all[**it].line[0], line[0]) < SAME_HOUSE_RADIUS_M)
            {
                let known = &mut all[first];
                let (old, new) = (known.postal_parts(), feature.postal_parts());
                let [postcode, suburb] = [(old.0, new.0), (old.1, new.1)]
                    .map(|(old, new)| if old.is_empty() { new } else { old });
                known.postal = postal(postcode, suburb);
                if known.town.is_empty() {
                    known.town = feature.town;
                }
                continue;
            }
            same.push(all.len());
        }
        all.push(feature);
    }
    for ((kind, name), pieces) in groups {
        for line in
            join_lines(pieces.iter().map(|it| it.line.clone()).collect(), kind != Kind::Coast)
        {
            // A street of the same name elsewhere has its own aliases.
            let points: BTreeSet<&Point> = line.iter().collect();
            let own =
                pieces.iter().filter(|it| !it.aliases.is_empty() && points.contains(&it.line[0]));
            let aliases = merge_aliases(&name, own.map(|it| it.aliases.as_str()));
            all.push(Feature { name: name.clone(), aliases, ..Feature::nameless(kind, line) });
        }
    }
    for feature in all.iter_mut().filter(|feature| feature.line.len() > POINTS_MAX) {
        let step = feature.line.len().div_ceil(POINTS_MAX - 1);
        let thinned = feature.line.iter().step_by(step).chain(feature.line.last());
        feature.line = thinned.copied().collect();
    }
    all
}

/// Joins lines where one ends and another begins. With `may_turn`, a line may be reversed for that.
fn join_lines(mut lines: Vec<Line>, may_turn: bool) -> Vec<Line> {
    let mut ends: BTreeMap<Point, Vec<usize>> = BTreeMap::new();
    for (number, line) in lines.iter().enumerate() {
        for end in [line[0], line[line.len() - 1]] {
            ends.entry(end).or_default().push(number);
        }
    }
    let mut chains = Vec::new();
    for first in 0..lines.len() {
        let mut chain = std::mem::take(&mut lines[first]);
        // The chain grows at its end, is reversed to grow at its start, and is reversed again.
        for is_reversed in [false, true] {
            while let Some(&end) = chain.last().filter(|end| **end != chain[0]) {
                let fits = |number: &&usize| {
                    let begins = lines[**number].first() == Some(&end);
                    !lines[**number].is_empty() && (may_turn || begins != is_reversed)
                };
                let Some(&next) = ends[&end].iter().find(fits) else { break };
                let mut next = std::mem::take(&mut lines[next]);
                if next[0] != end {
                    next.reverse();
                }
                chain.extend(&next[1..]);
            }
            chain.reverse();
        }
        chains.extend(Some(chain).filter(|chain| !chain.is_empty()));
    }
    chains
}
