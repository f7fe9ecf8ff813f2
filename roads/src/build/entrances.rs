//! Finds where rides to a named area end. The middle of an airfield or a park is far from any
//! street.

use crate::feature::{Feature, Geometry, Kind};
use crate::geometry::{bounding_box, interpolate, metres, whole};
use crate::network::Network;
use crate::routing::index::Index;
use crate::source::features::merge_aliases;
use proto::Point;
use std::collections::BTreeSet;

/// The middle of an area will do if a car can stop within this distance, in metres.
const WALK_DISTANCE_MAX_M: u32 = 100;
/// An airport that is drawn as a point has the terminals within this distance, in metres.
const TERMINAL_RADIUS_M: f64 = 2_500.0;

/// Replaces the outline of each named point by its middle and its entrance. `doors` are the main
/// entrances of the map. An airport takes the entrance of its largest terminal, and its names also
/// find the others.
pub(super) fn locate(features: &mut [Feature], doors: &BTreeSet<Point>, network: &Network) {
    let index = Index::new(network, u32::MAX);
    let off_m = |at: &Point| index.snap(network, *at).map_or(u32::MAX, |snap| snap.off_m);
    let mut airports = Vec::new();
    let mut terminals = Vec::new();
    for (number, Feature { kind, line, .. }) in features.iter_mut().enumerate() {
        let Some([a, b]) = bounding_box(&*line).filter(|_| kind.form() == Geometry::Point) else {
            continue;
        };
        let middle = if a == b { a } else { interpolate(a, b, 0.5) };
        let door = line.iter().copied().filter(|at| doors.contains(at)).min_by_key(off_m);
        let entrance = door.or_else(|| {
            let is_far = a != b && !kind.is_locality() && off_m(&middle) > WALK_DISTANCE_MAX_M;
            is_far.then(|| line.iter().copied().chain([middle]).min_by_key(off_m))?
        });
        *line = [middle].into_iter().chain(entrance).collect();
        if *kind == Kind::Airport {
            airports.push((
                number,
                middle,
                if a == b { TERMINAL_RADIUS_M } else { metres(a, middle) },
            ));
        } else if *kind == Kind::Terminal {
            terminals.push((whole(metres(a, b)), number, entrance.unwrap_or(middle)));
        }
    }
    terminals.sort_unstable();
    for (_, terminal, entrance) in terminals {
        let around =
            airports.iter().filter(|(_, middle, reach_m)| metres(*middle, entrance) <= *reach_m);
        let Some(&(airport, middle, _)) = around.min_by_key(|it| whole(metres(it.1, entrance)))
        else {
            continue;
        };
        features[airport].line = vec![middle, entrance];
        let own = &features[terminal];
        let airport = &features[airport];
        features[terminal].aliases =
            merge_aliases(&own.name, [&*own.aliases, &*airport.name, &*airport.aliases]);
    }
}
