//! Cuts the features of the map into tiles, and finds those near a place.
//!
//! Tiles are numbered as on other web maps
//! (<https://wiki.openstreetmap.org/wiki/Slippy_map_tilenames>). Each zoom has an R*-tree of the
//! features that it is the first to show, so a tile of a whole city never looks at its houses.

pub(crate) mod gazetteer;

use crate::feature::{Feature, Geometry, Kind};
use crate::geometry::bounding_box;
use geo::{Coord, LineString, Simplify};
use proto::Point;
use rstar::primitives::{GeomWithData, Rectangle};
use rstar::{AABB, RTree};
use std::f64::consts::PI;

/// The highest zoom. Its tiles have all features, with a precision of 15 cm or better.
pub const ZOOM_MAX: u8 = 16;
/// The side of a tile in its own coordinates. It is meant for some 512 pixels.
const TILE_EXTENT: f64 = 4_096.0;
/// How far a tile reaches into its neighbours, so that wide lines have no gaps at its border.
const TILE_MARGIN: f64 = 128.0;
/// How far a simplified line may be from the real one: a quarter of a pixel.
const SIMPLIFICATION_TOLERANCE: f64 = 2.0;
/// Smaller areas are left to higher zooms.
const AREA_SIDE_MIN: f64 = 24.0;
/// The width of the band that maps draw along a coast, in metres.
const COAST_BAND_M: f64 = 400.0;
/// A tile takes no further shape after this many numbers, which are 1 MB of JSON. The details of
/// higher zooms come last.
const TILE_COORDINATES_MAX: usize = 200_000;
const EQUATOR_M: f64 = 40_075_017.0;

/// A square of the map.
#[derive(Debug, Clone, PartialEq)]
pub struct Tile<'a> {
    /// The length of a side, in metres.
    pub side_m: f64,
    pub shapes: Vec<ClippedFeature<'a>>,
}

/// The part of a feature that is in a tile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClippedFeature<'a> {
    /// What it is, such as `WATER` or `MAIN_STREET`.
    pub kind: &'static str,
    /// May be empty.
    pub name: &'a str,
    /// `[x1, y1, x2, y2, ...]`, where the tile is 0 to 4,096 from its north-western corner.
    pub line: Vec<i32>,
}

type Entry = GeomWithData<Rectangle<[f64; 2]>, usize>;

/// The numbers of the features by their lowest zoom and their place.
#[derive(Debug)]
pub(crate) struct Atlas(Vec<RTree<Entry>>);

/// Returns a point in Web Mercator, where the world is a square with sides of 1.
fn to_web_mercator(point: Point) -> [f64; 2] {
    let north = point.lat().clamp(-85.0, 85.0).to_radians().tan().asinh();
    [(point.lng() + 180.0) / 360.0, 0.5 - north / (2.0 * PI)]
}

/// Returns the metres that a side of the world has at the height `y` of the map.
fn world_m(y: f64) -> f64 {
    EQUATOR_M / (PI * (1.0 - 2.0 * y)).cosh()
}

impl Atlas {
    pub(crate) fn from_features(features: &[Feature]) -> Self {
        let mut zooms: Vec<Vec<Entry>> = vec![Vec::new(); usize::from(ZOOM_MAX) + 1];
        for (number, Feature { kind, line, .. }) in features.iter().enumerate() {
            let Some(box_corners) = bounding_box(line) else { continue };
            let [[left, bottom], [right, top]] = box_corners.map(to_web_mercator);
            let side = (right - left).max(bottom - top);
            let is_seen = |zoom: &u8| {
                kind.form() != Geometry::Area
                    || side * TILE_EXTENT * f64::from(1 << zoom) >= AREA_SIDE_MIN
            };
            let zoom = (kind.zoom_min()..ZOOM_MAX).find(is_seen).unwrap_or(ZOOM_MAX);
            let more = if *kind == Kind::Coast { COAST_BAND_M / world_m(top) } else { 0.0 };
            let around =
                Rectangle::from_corners([left - more, top - more], [right + more, bottom + more]);
            zooms[usize::from(zoom)].push(GeomWithData::new(around, number));
        }
        Self(zooms.into_iter().map(RTree::bulk_load).collect())
    }

    /// Returns the features up to a zoom whose boxes touch a square around `[x, y]`.
    fn features_around(
        &self,
        zoom: u8,
        [x, y]: [f64; 2],
        reach: f64,
    ) -> impl Iterator<Item = usize> {
        let square = AABB::from_corners([x - reach, y - reach], [x + reach, y + reach]);
        let trees = self.0.iter().take(usize::from(zoom) + 1);
        trees.flat_map(move |tree| tree.locate_in_envelope_intersecting(square)).map(|it| it.data)
    }

    /// Returns the numbers of the features that may be within `reach_m` of a place.
    pub(crate) fn near(&self, place: Point, reach_m: f64) -> impl Iterator<Item = usize> {
        let at = to_web_mercator(place);
        self.features_around(ZOOM_MAX, at, reach_m / world_m(at[1]))
    }

    /// Returns a tile. `zoom` is at most [`ZOOM_MAX`].
    pub(crate) fn tile<'a>(&self, features: &'a [Feature], zoom: u8, x: u32, y: u32) -> Tile<'a> {
        let count = f64::from(1 << zoom);
        let left = f64::from(x);
        let top = f64::from(y);
        let middle = [(left + 0.5) / count, (top + 0.5) / count];
        let side_m = world_m(middle[1]) / count;
        let local = |point: &Point| {
            let [x, y] = to_web_mercator(*point);
            Coord { x: (x * count - left) * TILE_EXTENT, y: (y * count - top) * TILE_EXTENT }
        };
        let mut shapes = Vec::new();
        let mut numbers = 0;
        for number in self.features_around(zoom, middle, (0.5 + TILE_MARGIN / TILE_EXTENT) / count)
        {
            let Feature { kind, name, line, .. } = &features[number];
            // The names of squares and paths are only for the search.
            let name =
                if matches!(kind.form(), Geometry::Area | Geometry::Line) { "" } else { name };
            let line: Vec<Coord> = line.iter().map(local).collect();
            let band = if *kind == Kind::Coast { COAST_BAND_M / side_m * TILE_EXTENT } else { 0.0 };
            let parts = match kind.form() {
                Geometry::Point => vec![vec![line[0]]],
                Geometry::Area => vec![clip_ring(line)],
                Geometry::Line | Geometry::Street => parts_touching_tile(&line, TILE_MARGIN + band),
            };
            for part in parts.into_iter().filter(|part| !part.is_empty()) {
                let line = simplify_line(part);
                // A line that is shorter than a unit would look like a point.
                if line.len() > 2 || kind.form() == Geometry::Point {
                    numbers += line.len();
                    shapes.push(ClippedFeature { kind: kind.name(), name, line });
                }
            }
            if numbers > TILE_COORDINATES_MAX {
                break;
            }
        }
        Tile { side_m, shapes }
    }
}

/// Returns how far a point is outside each of the four sides of the tile with a margin; below 0 if
/// inside.
fn distances_outside(Coord { x, y }: Coord, margin: f64) -> [f64; 4] {
    [-x, -y, x - TILE_EXTENT, y - TILE_EXTENT].map(|distance| distance - margin)
}

/// Cuts a ring to the tile, one side after the other (Sutherland and Hodgman, 1974).
fn clip_ring(mut ring: Vec<Coord>) -> Vec<Coord> {
    for side in 0..4 {
        let mut inside = Vec::new();
        for (&from, &to) in ring.iter().zip(ring.iter().cycle().skip(1)) {
            let a = distances_outside(from, TILE_MARGIN)[side];
            let b = distances_outside(to, TILE_MARGIN)[side];
            if a <= 0.0 {
                inside.push(from);
            }
            if (a <= 0.0) != (b <= 0.0) {
                inside.push(from + (to - from) * (a / (a - b)));
            }
        }
        ring = inside;
    }
    ring
}

/// Returns the parts of a line that may touch the tile. Their first and last segments are not cut.
fn parts_touching_tile(line: &[Coord], margin: f64) -> Vec<Vec<Coord>> {
    let may_touch = |from: &Coord, to: &Coord| {
        let sides =
            distances_outside(*from, margin).into_iter().zip(distances_outside(*to, margin));
        sides.into_iter().all(|(a, b)| a <= 0.0 || b <= 0.0)
    };
    line.chunk_by(may_touch).filter(|part| part.len() > 1).map(<[Coord]>::to_vec).collect()
}

/// Simplifies a line (Ramer, Douglas and Peucker), and returns it in whole units.
#[expect(clippy::cast_possible_truncation, reason = "the world has 2^28 units at the highest zoom")]
fn simplify_line(line: Vec<Coord>) -> Vec<i32> {
    let line =
        if line.len() > 2 { LineString(line).simplify(SIMPLIFICATION_TOLERANCE).0 } else { line };
    let mut points: Vec<[i32; 2]> =
        line.iter().map(|at| [at.x.round() as i32, at.y.round() as i32]).collect();
    points.dedup();
    points.into_flattened()
}
