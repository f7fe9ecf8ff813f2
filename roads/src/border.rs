//! Turns the border that a city publishes (GeoJSON, RFC 7946) into the `rings` of its document.

use geo::{
    Area as _, BooleanOps as _, Centroid as _, Contains as _, Coord, LineString, MapCoords as _,
    MultiPolygon, Polygon, Simplify as _,
};
use geojson::{GeoJson, Geometry, GeometryValue, Position};
use proto::units::METRES_PER_DEGREE;
use std::fmt;

/// The corners of a polygon as `(lat, lng)` in degrees. GeoJSON has the opposite order.
pub type Ring = Vec<(f64, f64)>;

/// The tolerance grows by this factor until the corners are few enough.
const TOLERANCE_STEP: f64 = 1.2;

/// A ring that is no wider than this on average is neither an island nor a hole, in metres.
const SLIVER_WIDTH_M: f64 = 5.0;

/// What the document of a city may hold.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub rings: usize,
    /// Of all rings together. At least three for each ring.
    pub corners: usize,
}

/// Why a file is not a valid border.
#[derive(Debug, thiserror::Error)]
pub enum BorderError {
    #[error("it is not GeoJSON: {0}")]
    Syntax(#[from] Box<geojson::Error>),
    #[error("it has no Polygon or MultiPolygon with an area")]
    NoPolygon,
    /// Each place is counted from 1, and polygons within their feature.
    #[error(
        "position {position} of ring {ring} in polygon {polygon} of feature {feature} lacks its longitude or latitude"
    )]
    Position { feature: usize, polygon: usize, ring: usize, position: usize },
    #[error("its coordinates are not degrees; convert it with `ogr2ogr -t_srs EPSG:4326`")]
    Projected,
    #[error("its coordinates seem to be swapped; in GeoJSON, the longitude comes first")]
    Swapped,
}

/// A border that fits into a city's document.
#[derive(Debug)]
pub struct Border {
    pub rings: Vec<Ring>,
    /// The number of corners in the file.
    corners_before: usize,
    /// No point of the border has moved farther than this, in metres.
    tolerance_m: f64,
    /// The areas of the islands and holes that were left out, in square metres.
    left_out_m2: Vec<f64>,
}

/// A map in metres around one place (the equirectangular projection), exact enough for a city.
#[derive(Clone, Copy)]
struct LocalProjection(Coord);

impl LocalProjection {
    fn metres(self, at: Coord) -> Coord {
        let east = (at.x - self.0.x + 540.0) % 360.0 - 180.0;
        Coord { x: east * self.east_m(), y: (at.y - self.0.y) * METRES_PER_DEGREE }
    }

    /// Returns `(lat, lng)` with six decimals, which is 11 cm.
    fn degrees(self, at: Coord) -> (f64, f64) {
        let round = |degrees: f64| (degrees * 1e6).round() / 1e6;
        let lng = (at.x / self.east_m() + self.0.x + 540.0) % 360.0 - 180.0;
        (round(at.y / METRES_PER_DEGREE + self.0.y), round(lng))
    }

    fn east_m(self) -> f64 {
        METRES_PER_DEGREE * self.0.y.to_radians().cos()
    }
}

/// Returns the rings of each polygon of a geometry.
fn rings_by_polygon(geometry: &Geometry) -> Vec<&Vec<Vec<Position>>> {
    match &geometry.value {
        GeometryValue::Polygon { coordinates } => vec![coordinates],
        GeometryValue::MultiPolygon { coordinates } => coordinates.iter().collect(),
        GeometryValue::GeometryCollection { geometries } => {
            geometries.iter().flat_map(rings_by_polygon).collect()
        }
        GeometryValue::Point { .. }
        | GeometryValue::MultiPoint { .. }
        | GeometryValue::LineString { .. }
        | GeometryValue::MultiLineString { .. } => Vec::new(),
    }
}

/// Returns the polygons of a file. The library's own conversion panics at an empty position.
fn polygons(json: GeoJson) -> Result<Vec<Polygon>, BorderError> {
    let geometries = match json {
        GeoJson::Geometry(geometry) => vec![Some(geometry)],
        GeoJson::Feature(feature) => vec![feature.geometry],
        GeoJson::FeatureCollection(all) => all.features.into_iter().map(|it| it.geometry).collect(),
    };
    let mut polygons = Vec::new();
    for (feature, geometry) in (1..).zip(&geometries) {
        for (polygon, rings) in (1..).zip(geometry.iter().flat_map(rings_by_polygon)) {
            let mut lines = Vec::new();
            for (ring, positions) in (1..).zip(rings) {
                let corners = (1..).zip(positions).map(|(position, at)| match *at.as_slice() {
                    [x, y, ..] if x.abs() <= 180.0 && y.abs() <= 90.0 => Ok(Coord { x, y }),
                    [x, y, ..] if x.abs() <= 90.0 && y.abs() <= 180.0 => Err(BorderError::Swapped),
                    [_, _, ..] => Err(BorderError::Projected),
                    _ => Err(BorderError::Position { feature, polygon, ring, position }),
                });
                lines.push(LineString(corners.collect::<Result<_, _>>()?));
            }
            if !lines.is_empty() {
                polygons.push(Polygon::new(lines.remove(0), lines));
            }
        }
    }
    Ok(polygons)
}

fn area_m2(ring: &LineString) -> f64 {
    Polygon::new(ring.clone(), Vec::new()).unsigned_area()
}

/// Returns true for what is left between two districts whose sides do not quite meet.
fn is_sliver(ring: &LineString) -> bool {
    let length_m: f64 = ring.lines().map(|side| side.dx().hypot(side.dy())).sum();
    2.0 * area_m2(ring) <= SLIVER_WIDTH_M * length_m
}

/// Returns the number of corners of closed rings, whose last point repeats the first.
fn corners(rings: &[LineString]) -> usize {
    rings.iter().map(|ring| ring.0.len().saturating_sub(1)).sum()
}

impl Border {
    /// Joins all polygons of a geometry, feature or feature collection. Keeps the largest rings,
    /// and simplifies them by the Ramer-Douglas-Peucker algorithm as little as the limits allow.
    pub fn from_geojson(text: &str, limits: Limits) -> Result<Self, BorderError> {
        assert!(limits.corners >= 3 * limits.rings, "no tolerance would be enough");
        let parts = polygons(text.parse().map_err(Box::new)?)?;
        let first = parts.iter().find_map(|part| part.exterior().0.first());
        let plane = LocalProjection(*first.ok_or(BorderError::NoPolygon)?);
        let parts = parts.iter().map(|part| part.map_coords(|at| plane.metres(at)));
        let whole = parts.fold(MultiPolygon::empty(), |whole, part| whole.union(&part));
        let rings =
            whole.iter().flat_map(|part| [part.exterior()].into_iter().chain(part.interiors()));
        let mut exact: Vec<LineString> = rings.filter(|ring| !is_sliver(ring)).cloned().collect();
        if exact.is_empty() {
            return Err(BorderError::NoPolygon);
        }
        let corners_before = corners(&exact);
        exact.sort_by(|a, b| area_m2(b).total_cmp(&area_m2(a)));
        let left_out_m2 =
            exact.drain(limits.rings.min(exact.len())..).map(|it| area_m2(&it)).collect();

        let mut rings = exact.clone();
        let mut tolerance_m = 0.0;
        while corners(&rings) > limits.corners {
            tolerance_m = f64::max(1.0, tolerance_m * TOLERANCE_STEP);
            // As a polygon, a ring keeps three corners at any tolerance.
            let simple =
                |ring: &LineString| Polygon::new(ring.clone(), Vec::new()).simplify(tolerance_m);
            rings = exact.iter().map(|ring| simple(ring).into_inner().0).collect();
        }
        let open = |ring: &LineString| ring.coords().skip(1).map(|at| plane.degrees(*at)).collect();
        Ok(Self {
            rings: rings.iter().map(open).collect(),
            corners_before,
            tolerance_m,
            left_out_m2,
        })
    }
}

impl fmt::Display for Border {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let corners: usize = self.rings.iter().map(Vec::len).sum();
        let Self { corners_before, tolerance_m, left_out_m2, .. } = self;
        write!(f, "the border keeps {corners} of {corners_before} corners")?;
        write!(f, ", and moves by at most {} m", tolerance_m.ceil())?;
        if !left_out_m2.is_empty() {
            let km2 = left_out_m2.iter().sum::<f64>() / 1e6;
            let count = left_out_m2.len();
            write!(f, "; the smallest islands and holes are left out: {count}, with {km2:.2} km²")?;
        }
        Ok(())
    }
}

/// Says where a city lies and how large it is, so that swapped coordinates are noticed. Returns
/// `None` if it has no area, or more rings or corners than a node accepts.
pub fn describe(rings: &[Ring], limits: Limits) -> Option<String> {
    // Joining the rings takes quadratic time.
    if rings.len() > limits.rings || rings.iter().map(Vec::len).sum::<usize>() > limits.corners {
        return None;
    }
    let coord = |&(lat, lng): &(f64, f64)| Coord { x: lng, y: lat };
    let plane = LocalProjection(coord(rings.first()?.first()?));
    let flat = |ring: &Ring| ring.iter().map(|at| plane.metres(coord(at))).collect();
    let mut parts: Vec<Polygon> =
        rings.iter().map(|it| Polygon::new(flat(it), Vec::new())).collect();
    parts.sort_by(|a, b| b.unsigned_area().total_cmp(&a.unsigned_area()));
    let served = parts.iter().fold(MultiPolygon::empty(), |served, part| {
        if served.contains(part) { served.difference(part) } else { served.union(part) }
    });
    let (lat, lng) = plane.degrees(served.centroid()?.0);
    let km2 = served.unsigned_area() / 1e6;
    Some(format!(
        "the city has {km2:.0} km² around latitude {lat:.3}, longitude {lng:.3}; check the place at \
         https://www.openstreetmap.org/#map=10/{lat:.3}/{lng:.3}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const LIMITS: Limits = Limits { rings: 8, corners: 512 };

    /// A ragged circle with a radius of about 10 km around Berlin, in GeoJSON's order.
    fn outline(corners: u32) -> Vec<[f64; 2]> {
        let corner = |n: u32| {
            let angle = f64::from(n % corners) / f64::from(corners) * std::f64::consts::TAU;
            let radius = 0.09 + 0.002 * (angle * 40.0).sin();
            [13.4 + radius * angle.cos() / 0.6085, 52.52 + radius * angle.sin()]
        };
        (0..=corners).map(corner).collect()
    }

    #[test]
    fn a_published_border_is_simplified_and_keeps_its_place_and_size() {
        let geometry = json!({ "type": "MultiPolygon", "coordinates": [[outline(5_400)]] });
        let feature = json!({ "type": "Feature", "properties": {}, "geometry": geometry });
        let border = Border::from_geojson(&feature.to_string(), LIMITS).unwrap();
        assert!((300..=LIMITS.corners).contains(&border.rings[0].len()), "{border}");
        assert!((1.0..30.0).contains(&border.tolerance_m), "{border}");
        let place = describe(&border.rings, LIMITS).unwrap();
        assert!(place.contains("315 km² around latitude 52.520, longitude 13.400"), "{place}");
    }

    #[test]
    fn districts_are_joined_and_holes_stay() {
        let square = |west: f64, south: f64, side: f64| {
            let (east, north) = (west + side, south + side);
            json!([[west, south], [east, south], [east, north], [west, north], [west, south]])
        };
        let parts = [
            json!([square(0.0, 0.0, 0.1), square(0.02, 0.02, 0.05)]),
            json!([square(0.1, 0.0, 0.1)]),
        ];
        let text = json!({ "type": "MultiPolygon", "coordinates": parts }).to_string();
        let border = Border::from_geojson(&text, LIMITS).unwrap();
        assert_eq!((border.rings.len(), border.tolerance_m), (2, 0.0));
        assert!(describe(&border.rings, LIMITS).unwrap().contains("216 km²"));
    }

    #[test]
    fn rings_that_a_node_refuses_are_not_joined() {
        let triangle: Ring = vec![(0.0, 0.0), (0.0, 0.1), (0.1, 0.0)];
        assert_eq!(describe(&vec![triangle; LIMITS.rings + 1], LIMITS), None);
        let ragged: Ring = outline(5_400).into_iter().map(|[lng, lat]| (lat, lng)).collect();
        assert_eq!(describe(&[ragged], LIMITS), None);
    }

    #[test]
    fn other_files_are_refused_with_the_reason() {
        let why = |json: serde_json::Value| {
            Border::from_geojson(&json.to_string(), LIMITS).unwrap_err().to_string()
        };
        assert!(why(json!({ "type": "Point", "coordinates": [1, 2] })).contains("no Polygon"));
        let metres = [
            [391_000, 5_820_000],
            [392_000, 5_820_000],
            [392_000, 5_821_000],
            [391_000, 5_820_000],
        ];
        assert!(why(json!({ "type": "Polygon", "coordinates": [metres] })).contains("EPSG:4326"));
        for ring in [json!([]), json!([[1, 2]]), json!([[1, 2], [1, 3], [1, 2]])] {
            assert!(why(json!({ "type": "Polygon", "coordinates": [ring] })).contains("an area"));
        }
        assert!(
            why(json!({ "type": "LineString", "coordinates": [[1, 2], []] }))
                .contains("no Polygon")
        );
    }

    #[test]
    fn a_position_without_numbers_is_refused_with_its_place() {
        let ring = json!([[11.4, 48.1], [11.6, 48.1], [], [11.4, 48.2], [11.4, 48.1]]);
        let features = [json!(null), json!({ "type": "Polygon", "coordinates": [ring] })]
            .map(|geometry| json!({ "type": "Feature", "properties": {}, "geometry": geometry }));
        let text = json!({ "type": "FeatureCollection", "features": features }).to_string();
        let why = Border::from_geojson(&text, LIMITS).unwrap_err().to_string();
        assert!(why.starts_with("position 3 of ring 1 in polygon 1 of feature 2"), "{why}");
    }

    #[test]
    fn more_wards_than_rings_keep_their_whole_area() {
        let ward = |n: u32| {
            let [west, east] = [n % 5, n % 5 + 1].map(|x| 11.0 + f64::from(x) / 50.0);
            let [south, north] = [n / 5, n / 5 + 1].map(|y| f64::from(y) / 50.0);
            let ring = [[west, south], [east, south], [east, north], [west, north], [west, south]];
            let geometry = json!({ "type": "Polygon", "coordinates": [ring] });
            json!({ "type": "Feature", "properties": {}, "geometry": geometry })
        };
        let wards: Vec<_> = (0..20).map(ward).collect();
        let text = json!({ "type": "FeatureCollection", "features": wards }).to_string();
        let border = Border::from_geojson(&text, LIMITS).unwrap();
        assert_eq!(border.rings.len(), 1, "{border}");
        assert!(describe(&border.rings, LIMITS).unwrap().contains("99 km²"));
    }

    #[test]
    fn a_gap_between_two_districts_is_no_hole() {
        let west = [[0.0, 0.0], [0.1, 0.0], [0.099_98, 0.05], [0.1, 0.1], [0.0, 0.1], [0.0, 0.0]];
        let east = [[0.1, 0.0], [0.2, 0.0], [0.2, 0.1], [0.1, 0.1], [0.1, 0.0]];
        let overlapping = [[0.0, -0.1], [0.2, -0.1], [0.2, 0.01], [0.0, 0.01], [0.0, -0.1]];
        let cover = overlapping.map(|[x, y]| [x, 0.1 - y]);
        let parts = json!([[west], [east], [overlapping], [cover]]);
        let file = json!({ "type": "MultiPolygon", "coordinates": parts }).to_string();
        assert_eq!(Border::from_geojson(&file, LIMITS).unwrap().rings.len(), 1);
    }
}
