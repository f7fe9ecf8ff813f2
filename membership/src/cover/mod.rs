//! Finds the ring keys of a circle, nearest first.
//!
//! The search takes the r6 cells around the circle's centre, with the ring keys that own them. The
//! centres of a key's children show where the key's places are. They are cached, so that a search
//! costs one H3 cell and a few dozen products. Distances are never overestimated. So the result may
//! contain a key without a place in the circle, but never lacks one with a place.

use crate::split::SplitTable;
use h3o::{CellIndex, LatLng, Resolution};
use parking_lot::RwLock;
use proto::units::EARTH_RADIUS_M;
use proto::{NodeId, Point};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The largest radius, in metres. A larger one is reduced to it. It limits the disk to 7 rings, 169
/// r6 cells.
pub const RADIUS_MAX_M: u32 = 25_000;

/// A ring key near a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NearbyKey {
    pub ring_key: u64,
    pub owner: NodeId,
    /// A lower bound of the distance to any place of the key, in metres over the globe. 0 if a
    /// place may be here.
    pub nearest_m: u32,
}

/// The shortest assumed r6 edge, in metres. The mean is 3,725. Of 72,000 cells over the globe, a
/// sixth of them around pentagons, the shortest was 2,771.
const EDGE_MIN_M: f64 = 2_700.0;
/// How far an r8 cell may reach beyond the r6 cell it belongs to, in metres.
const CHILD_OVERHANG_M: f64 = 700.0;
/// Different formulas for the distance to a circle's rim differ by less than one part in this many.
const DISTANCE_TOLERANCE_DIVISOR: f64 = 100.0;
/// Cached rings of r6 cells around a cell, enough for circles up to 10 km.
const CACHED_RINGS: u32 = 3;
/// Maximum number of cached ring keys, each at some 250 bytes. Searches in a city of 40 x 40 km
/// need the surroundings of 45 cells, 1,665 keys if none is split.
const CACHED_KEYS_MAX: usize = 65_536;

/// Returns the largest distance of a place from the centre of the r6, r7 or r8 cell that its r8
/// cell belongs to, in metres. Measured on the same 72,000 cells: 4,220, 1,548 and 585.
fn reach_m(cell: CellIndex) -> f64 {
    if cell.resolution() == Resolution::Eight {
        600.0
    } else if cell.resolution() == Resolution::Seven {
        1_580.0
    } else {
        4_300.0
    }
}

/// The area of a ring key. Its places are within `reach_m` of `at`, and within `part_reach_m` of
/// one of `parts`. Centres are points of the unit sphere.
#[derive(Debug, Clone)]
struct KeyArea {
    key: u64,
    owner: NodeId,
    at: [f64; 3],
    reach_m: f64,
    parts: Box<[[f64; 3]]>,
    part_reach_m: f64,
}

impl KeyArea {
    fn new(cell: CellIndex, owner: NodeId) -> Self {
        let finer = cell.resolution().succ().filter(|finer| *finer <= Resolution::Eight);
        let children: Vec<CellIndex> =
            finer.map_or_else(|| vec![cell], |finer| cell.children(finer).collect());
        Self {
            key: cell.into(),
            owner,
            at: unit_vector(cell.into()),
            reach_m: reach_m(cell),
            part_reach_m: children.first().map_or(0.0, |child| reach_m(*child)),
            parts: children.into_iter().map(|child| unit_vector(child.into())).collect(),
        }
    }

    /// Returns a lower bound of the distance from `from` to the key's places. `None` if all of them
    /// are beyond `touches_m`.
    fn nearest_m(&self, from: [f64; 3], touches_m: f64) -> Option<f64> {
        if chord_m(self.at, from) > touches_m + self.reach_m {
            return None;
        }
        let nearest = self.parts.iter().map(|part| chord_m(*part, from)).fold(f64::MAX, f64::min);
        Some(nearest - self.part_reach_m).filter(|nearest_m| *nearest_m <= touches_m)
    }
}

/// The cached surroundings of cells, valid for one ring and one split table.
#[derive(Debug, Default)]
pub(crate) struct CoverCache(RwLock<CacheEntries>);

#[derive(Debug, Default)]
struct CacheEntries {
    around: BTreeMap<CellIndex, Arc<[KeyArea]>>,
    keys: usize,
}

impl CoverCache {
    /// Returns the ring keys that may contain a place within `radius_m` of `center`, nearest first,
    /// then in order of key. `table` and `owner` must be the same in every call.
    pub(crate) fn keys(
        &self,
        center: Point,
        radius_m: u32,
        table: &SplitTable,
        owner: impl Fn(u64) -> Option<NodeId>,
    ) -> Vec<NearbyKey> {
        let Ok(center) = LatLng::new(center.lat(), center.lng()) else {
            return Vec::new(); // impossible: a Point is on the globe
        };
        let radius_m = radius_m.min(RADIUS_MAX_M);
        let middle = center.to_cell(Resolution::Six);
        let spots = match rings_to_cover(radius_m) {
            0..=CACHED_RINGS => self.cached_key_areas(middle, table, owner),
            wide => key_areas_around(middle, wide, table, owner),
        };
        let from = unit_vector(center);
        let touches_m = f64::from(radius_m) * (1.0 + 1.0 / DISTANCE_TOLERANCE_DIVISOR);
        let near = |spot: &KeyArea| {
            let nearest_m = whole_m(spot.nearest_m(from, touches_m)?);
            Some(NearbyKey { ring_key: spot.key, owner: spot.owner, nearest_m })
        };
        let mut keys: Vec<NearbyKey> = spots.iter().filter_map(near).collect();
        keys.sort_unstable_by_key(|near| (near.nearest_m, near.ring_key));
        keys
    }

    fn cached_key_areas(
        &self,
        middle: CellIndex,
        table: &SplitTable,
        owner: impl Fn(u64) -> Option<NodeId>,
    ) -> Arc<[KeyArea]> {
        let kept = self.0.read();
        if let Some(spots) = kept.around.get(&middle) {
            return Arc::clone(spots);
        }
        drop(kept);
        let spots = key_areas_around(middle, CACHED_RINGS, table, owner);
        let mut kept = self.0.write();
        if kept.keys + spots.len() > CACHED_KEYS_MAX {
            *kept = CacheEntries::default(); // cells in use are cached again at 30 us each
        }
        if kept.around.insert(middle, Arc::clone(&spots)).is_none() {
            kept.keys += spots.len();
        }
        spots
    }
}

fn key_areas_around(
    middle: CellIndex,
    rings: u32,
    table: &SplitTable,
    owner: impl Fn(u64) -> Option<NodeId>,
) -> Arc<[KeyArea]> {
    let disk = middle.grid_disk::<Vec<_>>(rings).into_iter();
    let cells = disk.flat_map(|coarse| table.keys_in(coarse));
    cells.filter_map(|cell| Some(KeyArea::new(cell, owner(cell.into())?))).collect()
}

/// Returns how many rings of r6 cells contain all keys of the circle.
///
/// Take a grid of regular hexagons with edge `e`. `k` rings contain every point within
/// `(1.5 k + 0.5) e` of the middle cell's centre. That is the distance to the notch between two
/// outer cells. The circle's centre is at most `e` from the middle cell's centre, so
/// `radius <= (1.5 k - 0.5) e`. A place may be outside its key's hexagon.
fn rings_to_cover(radius_m: u32) -> u32 {
    let farthest_m =
        f64::from(radius_m) * (1.0 + 1.0 / DISTANCE_TOLERANCE_DIVISOR) + CHILD_OVERHANG_M;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "1 to 7, because the radius is at most RADIUS_MAX_M"
    )]
    let rings = ((farthest_m / EDGE_MIN_M + 0.5) / 1.5).ceil() as u32;
    rings
}

fn unit_vector(at: LatLng) -> [f64; 3] {
    let lat = at.lat_radians();
    let lng = at.lng_radians();
    [lat.cos() * lng.cos(), lat.cos() * lng.sin(), lat.sin()]
}

/// Returns the distance straight through the globe. It is never more than the distance over the
/// globe, and 2 cm less at 25 km.
fn chord_m([ax, ay, az]: [f64; 3], [bx, by, bz]: [f64; 3]) -> f64 {
    let x = ax - bx;
    let y = ay - by;
    let z = az - bz;
    (x * x + y * y + z * z).sqrt() * EARTH_RADIUS_M
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "not negative, and no chord is longer than the earth's diameter"
)]
fn whole_m(metres: f64) -> u32 {
    metres.max(0.0).floor() as u32
}

#[cfg(test)]
mod tests;
