//! Finds the street that a place is on. This is the nearest street, found with an R*-tree (crate
//! `rstar`) over all straight pieces of all streets. A place that is exactly a junction is only on
//! the streets of that junction, not on a bridge above it.
//!
//! The places of a ride are only on streets where a car can stop. A car can be on any street.

use crate::geometry::{Plane, length_m, metres, share_along, whole};
use crate::network::{EDGE_UNITS, EdgeId, Network, Stopping};
use proto::Point;
use proto::record::positions::cell::{CarPosition, Course};
use rstar::RTree;
use rstar::primitives::{GeomWithData, Line};

/// Streets that are at most this much farther away than the nearest one count as equally near, in
/// metres. A place at a junction is then on all of its streets.
const SNAP_TIE_DISTANCE_M: f32 = 1.0;
/// A car is on a street where it cannot stop only within this distance, in metres: half the width
/// of a motorway, and the error of a phone's position.
const NO_STOPPING_RADIUS_M: f32 = 25.0;
/// A car that seems to be in a tunnel may also be on a street within this distance, in metres.
const ABOVE_TUNNEL_RADIUS_M: u32 = 50;
/// The least and the greatest distance at which a moving car may be on a street, in metres. Between
/// them, it is twice the accuracy of the position.
const COURSE_RADIUS_M: (u16, u16) = (15, 30);
/// The cosine of the widest angle between a car's heading and its street, which is 60 degrees.
const COURSE_COSINE_MIN: f32 = 0.5;
/// Maximum number of streets that a place can be on.
const SNAPPED_STREETS_MAX: usize = 8;

/// A place is too far from any street.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SnapError {
    /// The nearest street is farther away than the limit.
    #[error("{place:?} is {metres} m from the nearest road, more than {limit_m} m")]
    TooFar {
        /// The requested place.
        place: Point,
        /// Distance to the nearest street, in metres.
        metres: u32,
        /// Largest allowed distance, in metres.
        limit_m: u32,
    },
}

/// A place on an edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OnEdge {
    pub(crate) edge: EdgeId,
    /// Position along the edge, in 65,536ths of its length.
    pub(crate) at: u32,
}

/// A place matched to the streets near it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snap {
    /// All edges that the place is on: both directions of a street, and all streets of a junction.
    pub(crate) on: Vec<OnEdge>,
    /// Distance from the place to the road, in metres.
    pub off_m: u32,
}

type Piece = GeomWithData<Line<[f32; 2]>, (u32, u32)>;

/// Finds the streets of a city by place.
#[derive(Debug)]
pub(crate) struct Index {
    plane: Plane,
    tree: RTree<Piece>,
    /// Both ends of every street, sorted: the place, the street, and the position along it.
    ends: Vec<(Point, u32, u32)>,
    /// For each street, its edge along its line and its edge against it.
    edges: Vec<[Option<EdgeId>; 2]>,
    pub(crate) limit_m: u32,
}

impl Index {
    pub(crate) fn new(network: &Network, limit_m: u32) -> Self {
        let middle = network.line[network.line.len() / 2];
        let plane = Plane::around(middle);
        let mut pieces = Vec::with_capacity(network.line.len());
        for street in 0..network.streets() {
            let line = network.line_of(street);
            for (piece, pair) in (0..).zip(line.windows(2)) {
                let ends = Line::new(plane.project(pair[0]), plane.project(pair[1]));
                pieces.push(GeomWithData::new(ends, (street, piece)));
            }
        }
        let mut ends: Vec<_> = (0..network.streets())
            .flat_map(|street| {
                let line = network.line_of(street);
                [(line[0], street, 0), (line[line.len() - 1], street, EDGE_UNITS)]
            })
            .collect();
        ends.sort_unstable();
        let mut edges = vec![[None; 2]; network.streets() as usize];
        for edge in 0..network.edge_count() {
            let (street, back) = network.street_of(edge);
            edges[street as usize][usize::from(back)] = Some(edge);
        }
        Self { plane, tree: RTree::bulk_load(pieces), ends, edges, limit_m }
    }

    /// Returns the edges where a car stops for a place.
    pub(crate) fn snap(&self, network: &Network, place: Point) -> Result<Snap, SnapError> {
        self.snap_to(network, place, |street, _| network.may_stop(street))
    }

    /// Returns the edges that a car may be on.
    pub(crate) fn snap_car(&self, network: &Network, car: CarPosition) -> Result<Snap, SnapError> {
        let along = car.course.and_then(|course| self.snap_along(network, car.point, course));
        along.map_or_else(|| self.snap_nearest(network, car.point), Ok)
    }

    /// Returns the edges of the near streets that can be driven in the direction of a moving car.
    ///
    /// An error of a few metres can put a car on the other carriageway, from which its way is
    /// kilometres longer or shorter. A two-way street keeps both directions, because a car can
    /// turn.
    fn snap_along(&self, network: &Network, car: Point, course: Course) -> Option<Snap> {
        let radius_m =
            course.accuracy_m.saturating_mul(2).clamp(COURSE_RADIUS_M.0, COURSE_RADIUS_M.1);
        let (east, north) = f32::from(course.heading_deg).to_radians().sin_cos();
        let here = self.plane.project(car);
        let pieces = self.tree.nearest_neighbor_iter_with_distance_2(here);
        let near = pieces.take_while(|(_, square)| *square <= f32::from(radius_m).powi(2));
        let mut streets = Vec::new();
        let mut on = Vec::new();
        let mut off_m = None;
        for (piece, square) in near {
            let (street, at) = piece.data;
            let Line { from, to } = piece.geom();
            let x = to[0] - from[0];
            let y = to[1] - from[1];
            let cosine = x.mul_add(east, y * north) / x.hypot(y);
            let [forward, backward] = self.edges[street as usize];
            let is_along = forward.is_some() && cosine >= COURSE_COSINE_MIN
                || backward.is_some() && cosine <= -COURSE_COSINE_MIN;
            if is_along && !streets.contains(&street) && streets.len() < SNAPPED_STREETS_MAX {
                streets.push(street);
                off_m.get_or_insert_with(|| whole(f64::from(square.sqrt())));
                let at = position_along_street(network, street, at, here, piece.geom());
                self.add(network, street, at, &mut on);
            }
        }
        Some(Snap { on, off_m: off_m? })
    }

    /// Returns the edges of the nearest street that a car may be on, and of one above it.
    fn snap_nearest(&self, network: &Network, car: Point) -> Result<Snap, SnapError> {
        let is_possible = |street, off_m| off_m <= NO_STOPPING_RADIUS_M || network.may_stop(street);
        let is_below = |street: u32| network.stopping[street as usize] == Stopping::Underground;
        let mut snap = self.snap_to(network, car, is_possible)?;
        if snap.on.iter().all(|on| is_below(network.street_of(on.edge).0))
            && let Ok(above) =
                self.snap_to(network, car, |it, off_m| !is_below(it) && is_possible(it, off_m))
            && above.off_m <= ABOVE_TUNNEL_RADIUS_M
        {
            snap.on.extend(above.on);
        }
        Ok(snap)
    }

    /// Returns the edges of the nearest streets that are wanted at their distance in metres.
    fn snap_to(
        &self,
        network: &Network,
        place: Point,
        is_wanted: impl Fn(u32, f32) -> bool,
    ) -> Result<Snap, SnapError> {
        let mut on = Vec::new();
        if self.streets_ending_at(place).any(|(street, _)| is_wanted(street, 0.0)) {
            for (street, at) in self.streets_ending_at(place) {
                self.add(network, street, at, &mut on);
            }
            return Ok(Snap { on, off_m: 0 });
        }
        let here = self.plane.project(place);
        let mut streets: Vec<u32> = Vec::new();
        let mut nearest_m = None;
        for (piece, square) in self.tree.nearest_neighbor_iter_with_distance_2(here) {
            let off_m = square.sqrt();
            let (street, at) = piece.data;
            if !is_wanted(street, off_m) {
                continue;
            }
            let first_m = *nearest_m.get_or_insert(off_m);
            if off_m > first_m + SNAP_TIE_DISTANCE_M || streets.len() == SNAPPED_STREETS_MAX {
                break;
            }
            if !streets.contains(&street) {
                streets.push(street);
                self.add(
                    network,
                    street,
                    position_along_street(network, street, at, here, piece.geom()),
                    &mut on,
                );
            }
        }
        let metres = whole(f64::from(nearest_m.unwrap_or(f32::MAX)));
        if on.is_empty() || metres > self.limit_m {
            return Err(SnapError::TooFar { place, metres, limit_m: self.limit_m });
        }
        Ok(Snap { on, off_m: metres })
    }

    /// Returns the streets that have an end at a place, and the position of that end on them.
    pub(crate) fn streets_ending_at(&self, place: Point) -> impl Iterator<Item = (u32, u32)> {
        let from = self.ends.partition_point(|(end, ..)| *end < place);
        let here = self.ends[from..].iter().take_while(move |(end, ..)| *end == place);
        here.map(|(_, street, at)| (*street, *at))
    }

    /// Returns the nearest wanted street, if one is within a distance.
    pub(crate) fn nearest(
        &self,
        place: Point,
        within_m: f32,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Option<u32> {
        let pieces = self.tree.nearest_neighbor_iter_with_distance_2(self.plane.project(place));
        let near = pieces.take_while(|(_, square)| *square <= within_m * within_m);
        near.map(|(piece, _)| piece.data.0).find(|street| is_wanted(*street))
    }

    fn add(&self, network: &Network, street: u32, at: u32, on: &mut Vec<OnEdge>) {
        debug_assert!(network.streets() > street);
        for (edge, at) in self.edges[street as usize].into_iter().zip([at, EDGE_UNITS - at]) {
            on.extend(edge.map(|edge| OnEdge { edge, at }));
        }
    }
}

/// Returns the position along the street of the point of `piece` that is nearest to `here`, in
/// 65,536ths of the street's length.
fn position_along_street(
    network: &Network,
    street: u32,
    piece: u32,
    here: [f32; 2],
    ends: &Line<[f32; 2]>,
) -> u32 {
    let line = network.line_of(street);
    let piece = piece as usize;
    let total = length_m(line);
    if total == 0.0 {
        return 0;
    }
    let before = length_m(&line[..=piece]);
    let within = share_along(here, ends.from, ends.to) * metres(line[piece], line[piece + 1]);
    whole((before + within) / total * f64::from(EDGE_UNITS)).min(EDGE_UNITS)
}
