//! Distances, driving times and H3 cells. Floats are used inside only. Results are whole metres,
//! whole seconds or a cell.
//!
//! Computing the cell of a point takes some 400 ns, most of the time of a ping. A car that pings
//! every few seconds is nearly always in the same cell as before. So [`CellShape`] is checked
//! first: inside 0.98 of the cell's outline, the cell is certain. Outside that, H3 computes it.

use h3o::{CellIndex, LatLng, Resolution};
use proto::Point;
use proto::units::EARTH_RADIUS_M;

/// The widest search that a client may ask for, in metres: somewhat more than a booking's widest
/// circle. It covers 15 rings of r8 cells, 721 cells in some 25 ring keys, so one search stays a
/// few messages.
pub const SEARCH_RADIUS_MAX_M: u32 = 10_000;

/// The resolution of the cells in which drivers are matched. An r8 edge is about 460 m.
pub const MATCH_RESOLUTION: Resolution = Resolution::Eight;

/// The share of a cell around its centre that is certainly inside. The rest covers the error of the
/// flat map over half a cell: 0.1 % at 85 degrees of latitude, and less everywhere else.
const INNER_RADIUS_SHARE: f64 = 0.98;

/// Maximum number of corners of a cell: a pentagon that straddles faces of H3's icosahedron.
const CORNERS_MAX: usize = 10;

/// Beyond this latitude, meridians converge too fast for a flat distance, and H3 computes each
/// cell.
const FLAT_LAT_MAX_DEG: f64 = 85.0;

/// An upper bound of the distance by which [`blur_position`] moves a point, in metres.
pub const BLUR_MAX_M: u32 = 250;

/// Returns a car's position as strangers may know it: the centre of its H3 cell of resolution 9,
/// which is up to 200 m away.
pub fn blur_position(point: Point) -> Point {
    LatLng::new(point.lat(), point.lng())
        .map_or(point, |at| center_of(at.to_cell(Resolution::Nine)))
}

/// Returns the straight distance between two points on the globe, in metres, rounded.
pub fn distance_m(a: Point, b: Point) -> u32 {
    let lat_a = a.lat().to_radians();
    let lat_b = b.lat().to_radians();
    let half_lat = ((lat_b - lat_a) / 2.0).sin();
    let half_lng = ((b.lng() - a.lng()).to_radians() / 2.0).sin();
    let chord_sq = half_lat * half_lat + lat_a.cos() * lat_b.cos() * half_lng * half_lng;
    whole_m(2.0 * EARTH_RADIUS_M * chord_sq.sqrt().min(1.0).asin())
}

/// Returns the distance if it is at most `radius_m`. The latitudes alone exclude most far points,
/// without trigonometry.
pub fn distance_within(a: Point, b: Point, radius_m: u32) -> Option<u32> {
    let north_south_m = (a.lat() - b.lat()).abs().to_radians() * EARTH_RADIUS_M;
    if north_south_m > f64::from(radius_m) + 1.0 {
        return None; // the metre covers rounding
    }
    Some(distance_m(a, b)).filter(|distance_m| *distance_m <= radius_m)
}

/// The surroundings of a point, to measure many distances from it without trigonometry. A flat map
/// excludes far points. Its longitudes are scaled by the cosine of the point's own latitude.
#[derive(Debug, Clone, Copy)]
pub struct FlatProjection {
    center: Point,
    lng_scale: f64,
    sin_lat: f64,
    /// True if the map is accurate enough at this latitude.
    flat: bool,
}

/// Maximum error of the flat map, in percent. At 70 degrees and a distance of 25 km it is 0.6 %.
const FLAT_ERROR_MAX_PCT: f64 = 1.0;
/// Beyond this latitude [`FlatProjection`] excludes no point.
const MAP_LAT_MAX_DEG: f64 = 70.0;
/// Up to this difference of latitude and of longitude, three terms of a series replace a sine or an
/// arcsine. It is 55 km of latitude, and the fourth term is less than a nanometre.
const SERIES_MAX_DEG: f64 = 0.5;

impl FlatProjection {
    /// Returns the map around a point.
    pub fn around(center: Point) -> Self {
        let flat = center.lat().abs() <= MAP_LAT_MAX_DEG;
        let (sin_lat, lng_scale) = center.lat().to_radians().sin_cos();
        Self { center, lng_scale, sin_lat, flat }
    }

    /// Returns the same as [`distance_m`] from the centre. Searches in a shortage of cars spent a
    /// quarter of their time in its trigonometry.
    #[inline]
    pub fn distance_m(&self, to: Point) -> u32 {
        let north = to.lat() - self.center.lat();
        let east = to.lng() - self.center.lng();
        if north.abs().max(east.abs()) > SERIES_MAX_DEG {
            return distance_m(self.center, to);
        }
        let sin = |x: f64| x * (1.0 + x * x * (x * x * (1.0 / 120.0) - 1.0 / 6.0));
        let asin = |x: f64| x * (1.0 + x * x * (x * x * (3.0 / 40.0) + 1.0 / 6.0));
        let half_lat = sin(north.to_radians() / 2.0);
        let half_lng = sin(east.to_radians() / 2.0);
        // The cosine of the sum of two angles: the centre's latitude, and the difference.
        let cos_north = 1.0 - 2.0 * half_lat * half_lat;
        let cos_lat = self.lng_scale * cos_north - self.sin_lat * sin(north.to_radians());
        let chord_sq = half_lat * half_lat + self.lng_scale * cos_lat * half_lng * half_lng;
        whole_m(2.0 * EARTH_RADIUS_M * asin(chord_sq.sqrt()))
    }

    /// Returns the distance from the centre if it is at most `radius_m`.
    #[inline]
    pub fn distance_within(&self, to: Point, radius_m: u32) -> Option<u32> {
        Some(self.distance_m(to)).filter(|distance_m| *distance_m <= radius_m)
    }

    /// Returns how far a point is north and east of the centre on the flat map, in metres. It is
    /// good enough to rank places of one city.
    pub fn offset_m(&self, to: Point) -> [f64; 2] {
        let north = to.lat() - self.center.lat();
        let east = to.lng() - self.center.lng();
        let east = if east.abs() > 180.0 { east - 360.0_f64.copysign(east) } else { east };
        [north, east * self.lng_scale].map(|degrees| degrees.to_radians() * EARTH_RADIUS_M)
    }

    /// Returns a lower bound of the distance to `to`, in metres, if `to` is within 25 km. 0 if the
    /// map is not accurate enough here.
    fn at_least_m(&self, to: Point) -> f64 {
        let north = to.lat() - self.center.lat();
        let east = to.lng() - self.center.lng();
        let east = if east.abs() > 180.0 { 360.0 - east.abs() } else { east } * self.lng_scale;
        if !self.flat {
            return 0.0;
        }
        let degrees = (north * north + east * east).sqrt();
        degrees.to_radians() * EARTH_RADIUS_M * (1.0 - FLAT_ERROR_MAX_PCT / 100.0)
    }

    /// Returns true if `to` is certainly farther than `radius_m`, which is at most 25,000. If
    /// false, the distance must be computed.
    pub fn surely_beyond(&self, to: Point, radius_m: u32) -> bool {
        self.at_least_m(to) > f64::from(radius_m) + 1.0 // the metre covers rounding
    }
}

/// Returns how long a drive of `distance_m` in a straight line takes, in milliseconds, rounded up.
/// `detour_pct` is the length of the road in percent of the straight line. At speed 0 the result is
/// `u64::MAX`.
pub fn eta_ms(distance_m: u32, speed_cms: u32, detour_pct: u32) -> u64 {
    // Metres times percent give centimetres of road.
    let road_cm = u64::from(distance_m) * u64::from(detour_pct);
    match speed_cms {
        0 => u64::MAX,
        _ => road_cm.saturating_mul(1_000).div_ceil(u64::from(speed_cms)),
    }
}

/// An estimated drive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Drive {
    /// The duration, in milliseconds.
    pub ms: u64,
    /// The length of the road, in metres.
    pub road_m: u32,
    /// True if it follows from a straight line, and not from roads.
    pub is_guess: bool,
}

impl Drive {
    /// Returns the duration in seconds, rounded up.
    pub fn seconds(&self) -> u32 {
        u32::try_from(self.ms.div_ceil(1_000)).unwrap_or(u32::MAX)
    }
}

/// Estimates a drive from the straight distance, a detour in percent and a constant speed.
pub fn straight_drive(from: Point, to: Point, speed_cms: u32, detour_pct: u32) -> Drive {
    let straight_m = distance_m(from, to);
    let road_m = u64::from(straight_m) * u64::from(detour_pct) / 100;
    let ms = eta_ms(straight_m, speed_cms, detour_pct);
    Drive { ms, road_m: u32::try_from(road_m).unwrap_or(u32::MAX), is_guess: true }
}

/// Returns true if a point lies inside these rings of corners. The last corner of a ring is joined
/// to the first, and a ring inside another is a hole. If two areas share a side, a point on it lies
/// in exactly one of them.
///
/// The point is inside if a ray from it to the east crosses the outlines an odd number of times.
/// The arithmetic uses integers, so that every node gets the same result.
pub fn surrounds<'a>(rings: impl IntoIterator<Item = &'a [Point]>, point: Point) -> bool {
    let wide = |point: Point| {
        let (lat_e7, lng_e7) = point.to_e7();
        (i128::from(lat_e7), i128::from(lng_e7))
    };
    let (lat, lng) = wide(point);
    let crosses = |(a, b): (Point, Point)| {
        let (lat_a, lng_a) = wide(a);
        let (lat_b, lng_b) = wide(b);
        if (lat_a > lat) == (lat_b > lat) {
            return false;
        }
        // Compares the side's longitude at this latitude with the point's, without a division.
        let side = (lng_b - lng_a) * (lat - lat_a);
        let here = (lng - lng_a) * (lat_b - lat_a);
        if lat_b > lat_a { here < side } else { here > side }
    };
    let crossed = |ring: &[Point]| {
        let nexts = ring.iter().cycle().skip(1).copied();
        ring.iter().copied().zip(nexts).filter(|side| crosses(*side)).count()
    };
    rings.into_iter().map(crossed).sum::<usize>() % 2 == 1
}

/// Returns the cell that contains `point`, at [`MATCH_RESOLUTION`].
pub fn cell_of(point: Point) -> CellIndex {
    LatLng::new(point.lat(), point.lng())
        .expect("the coordinates of a point are finite")
        .to_cell(MATCH_RESOLUTION)
}

/// Returns the centre of a cell.
pub fn center_of(cell: CellIndex) -> Point {
    let center = LatLng::from(cell);
    Point::from_degrees(center.lat(), center.lng()).expect("the centre of a cell is on the globe")
}

/// The shape of a cell, stored so that most checks need no H3.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CellShape {
    center: Point,
    /// Metres east per metre-equivalent of longitude: the cosine of the centre's latitude.
    lng_scale: f64,
    /// Square of the certain circle's radius, in degrees of latitude.
    certain_deg_sq: f64,
    /// The lines of the edges. A point (north, east) from the centre, in degrees of latitude, lies
    /// on an edge if its product with the entry is 1. Entries of missing edges are 0.
    edges: [(f64, f64); CORNERS_MAX],
    /// Upper bound of the distance from the centre to a point of the cell, in degrees of latitude,
    /// squared.
    reach_deg_sq: f64,
    /// Upper bound of the distance from the centre to a point of the cell, in metres.
    reach_m: u32,
}

impl CellShape {
    /// Returns the shape of `cell`, from H3's own boundary.
    pub fn of(cell: CellIndex) -> Self {
        let center = LatLng::from(cell);
        let boundary = cell.boundary();
        let mut inner_rad = f64::INFINITY;
        let mut outer_rad = 0.0_f64;
        for (corner, next) in boundary.iter().zip(boundary.iter().cycle().skip(1)) {
            inner_rad = inner_rad.min(angle_to_arc(center, *corner, *next));
            outer_rad = outer_rad.max(center.distance_rads(*corner));
        }
        let flat = center.lat().abs() <= FLAT_LAT_MAX_DEG;
        let certain_deg = if flat { inner_rad.to_degrees() * INNER_RADIUS_SHARE } else { 0.0 };
        let reach_deg = if flat { outer_rad.to_degrees() * 1.01 } else { 0.0 };
        let lng_scale = center.lat_radians().cos();
        let mut edges = [(0.0, 0.0); CORNERS_MAX];
        let corner = |at: &LatLng| {
            let east = (at.lng() - center.lng() + 540.0).rem_euclid(360.0) - 180.0;
            (at.lat() - center.lat(), east * lng_scale)
        };
        let corners = boundary.iter().zip(boundary.iter().cycle().skip(1));
        for (edge, (from, to)) in edges.iter_mut().zip(corners) {
            *edge = line_through(corner(from), corner(to));
        }
        Self {
            center: center_of(cell),
            lng_scale,
            certain_deg_sq: certain_deg * certain_deg,
            edges,
            reach_deg_sq: reach_deg * reach_deg,
            // One percent and one metre more, for rounding and for edges that H3 bends.
            reach_m: whole_m(outer_rad * EARTH_RADIUS_M * 1.01) + 1,
        }
    }

    /// Returns true if `point` is certainly in the cell. If false, H3 must compute the cell. For a
    /// point across the antimeridian from the cell's centre, the result is always false.
    pub fn certainly_contains(&self, point: Point) -> bool {
        let north = point.lat() - self.center.lat();
        let east = (point.lng() - self.center.lng()) * self.lng_scale;
        let off_deg_sq = north * north + east * east;
        if off_deg_sq < self.certain_deg_sq {
            return true;
        }
        // Where the outline has a dent, the edge lines exclude more than necessary.
        off_deg_sq < self.reach_deg_sq
            && self
                .edges
                .iter()
                .all(|(to_north, to_east)| north * to_north + east * to_east < INNER_RADIUS_SHARE)
    }

    /// Returns a lower bound of the distance from the map's centre to the cell, in metres. 0 if the
    /// centre is inside.
    pub fn nearest_on(&self, flat: &FlatProjection) -> u32 {
        if !flat.flat {
            // One more, since both this distance and the point's are rounded.
            return distance_m(flat.center, self.center).saturating_sub(self.reach_m + 1);
        }
        whole_m(flat.at_least_m(self.center)).saturating_sub(self.reach_m + 1)
    }
}

/// Returns the line through two points, in the form of [`CellShape::edges`].
fn line_through(a: (f64, f64), b: (f64, f64)) -> (f64, f64) {
    let (a_north, a_east) = a;
    let (b_north, b_east) = b;
    let area = a_north * b_east - a_east * b_north;
    ((b_east - a_east) / area, (a_north - b_north) / area)
}

/// Returns the angle between `from` and the great circle through `a` and `b`, in radians.
fn angle_to_arc(from: LatLng, a: LatLng, b: LatLng) -> f64 {
    let [fx, fy, fz] = unit_vector(from);
    let [ax, ay, az] = unit_vector(a);
    let [bx, by, bz] = unit_vector(b);
    let normal = [ay * bz - az * by, az * bx - ax * bz, ax * by - ay * bx];
    let [nx, ny, nz] = normal;
    let length = (nx * nx + ny * ny + nz * nz).sqrt();
    ((fx * nx + fy * ny + fz * nz) / length).abs().min(1.0).asin()
}

fn unit_vector(at: LatLng) -> [f64; 3] {
    let lat = at.lat_radians();
    let lng = at.lng_radians();
    [lat.cos() * lng.cos(), lat.cos() * lng.sin(), lat.sin()]
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "no distance is below zero or above half the earth's girth, 20,015,109 m"
)]
fn whole_m(metres: f64) -> u32 {
    // `round` is a call of the C library on most processors.
    (metres + 0.5) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::units::METRES_PER_DEGREE;
    use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};
    use std::collections::BTreeSet;

    fn at(lat: f64, lng: f64) -> Point {
        Point::from_degrees(lat, lng).unwrap()
    }

    /// Both hemispheres, the equator, the antimeridian, the far north, a pole, a pentagon (in the
    /// Atlantic) and cells that straddle two faces of H3's icosahedron.
    const PLACES: &[(&str, f64, f64)] = &[
        ("manhattan", 40.7580, -73.9855),
        ("bengaluru", 12.9716, 77.5946),
        ("quito", -0.1807, -78.4678),
        ("sydney", -33.8688, 151.2093),
        ("ushuaia", -54.8019, -68.3030),
        ("tromso", 69.6492, 18.9553),
        ("longyearbyen", 78.2232, 15.6267),
        ("taveuni", -16.8000, 179.9999),
        ("north pole", 89.9990, 10.0),
        ("flat limit", 84.9990, 40.0),
    ];

    fn places() -> Vec<(String, f64, f64)> {
        let mut places: Vec<_> =
            PLACES.iter().map(|(name, lat, lng)| ((*name).to_owned(), *lat, *lng)).collect();
        let pentagon = CellIndex::base_cells().find(|cell| cell.is_pentagon()).unwrap();
        let pentagon = LatLng::from(pentagon.center_child(MATCH_RESOLUTION).unwrap());
        places.push(("pentagon".to_owned(), pentagon.lat(), pentagon.lng()));
        // Follow the meridian of London from the equator. It crosses from face to face.
        let straddling = (0..90_000).find_map(|step| {
            let ll = LatLng::new(f64::from(step) * 0.001, -0.1276).unwrap();
            let cell = ll.to_cell(MATCH_RESOLUTION);
            (cell.icosahedron_faces().len() > 1).then(|| LatLng::from(cell))
        });
        let face_edge = straddling.expect("a cell on the edge of a face");
        places.push(("face edge".to_owned(), face_edge.lat(), face_edge.lng()));
        places
    }

    /// Returns a random point within `spread_m` of a place in each direction. Wraps at the
    /// antimeridian.
    fn near(rng: &mut ChaCha8Rng, lat: f64, lng: f64, spread_m: f64) -> Point {
        let degrees = spread_m / METRES_PER_DEGREE;
        let lat_near = (lat + rng.random_range(-degrees..degrees)).clamp(-90.0, 90.0);
        let lng_near = lng + rng.random_range(-degrees..degrees) / lat.to_radians().cos();
        at(lat_near, (lng_near + 540.0).rem_euclid(360.0) - 180.0)
    }

    #[test]
    fn known_distances_are_met() {
        let times_square = at(40.7580, -73.9855);
        let jfk = at(40.6413, -73.7781);
        assert_eq!(distance_m(times_square, jfk), 21_773);
        assert_eq!(distance_m(at(0.0, 0.0), at(0.0, 1.0)), 111_195);
        assert_eq!(distance_m(at(0.0, 179.9999), at(0.0, -179.9999)), 22);
        assert_eq!(distance_m(at(90.0, 0.0), at(-90.0, 0.0)), 20_015_109);
        assert_eq!(distance_m(jfk, jfk), 0);
    }

    #[test]
    fn an_eta_rounds_up_and_never_overflows() {
        let seconds = |ms| Drive { ms, ..Drive::default() }.seconds();
        assert_eq!([0, 1, 1_000, 1_001, u64::MAX].map(seconds), [0, 1, 1, 2, u32::MAX]);
        assert_eq!(eta_ms(0, 600, 130), 0);
        assert_eq!(eta_ms(6, 600, 100), 1_000);
        assert_eq!(eta_ms(1_000, 600, 130), 216_667);
        assert_eq!(eta_ms(1, 0, 100), u64::MAX);
    }

    #[test]
    fn the_certain_outline_never_names_the_wrong_cell() {
        let mut rng = ChaCha8Rng::seed_from_u64(8);
        let mut checked = 0_u32;
        let mut certain = 0_u32;
        let mut faces = BTreeSet::new();
        for (name, lat, lng) in places() {
            for _ in 0..2_500 {
                let home = near(&mut rng, lat, lng, 1_500.0);
                let cell = cell_of(home);
                let shape = CellShape::of(cell);
                faces.insert(cell.icosahedron_faces().len());
                // Random points of the area, and points close to a corner or an edge of the cell.
                let boundary = cell.boundary();
                let corner = boundary[rng.random_range(0..boundary.len())];
                let other = boundary[rng.random_range(0..boundary.len())];
                let middle =
                    ((corner.lat() + other.lat()) / 2.0, (corner.lng() + other.lng()) / 2.0);
                let points = [
                    near(&mut rng, lat, lng, 1_500.0),
                    near(&mut rng, home.lat(), home.lng(), 60.0),
                    near(&mut rng, corner.lat(), corner.lng(), 25.0),
                    near(&mut rng, middle.0, middle.1, 25.0),
                ];
                for point in points {
                    checked += 1;
                    if shape.certainly_contains(point) {
                        certain += 1;
                        assert_eq!(cell_of(point), cell, "{name}: {point:?}");
                    }
                }
            }
        }
        assert!(checked >= 100_000 && certain > checked / 8, "{certain} of {checked} were certain");
        assert!(faces.len() > 1, "no cell straddled two faces");
    }

    #[test]
    fn the_certain_outline_spares_most_of_the_work() {
        let mut rng = ChaCha8Rng::seed_from_u64(9);
        for (name, lat, lng) in &PLACES[..8] {
            let inside = (0..1_000)
                .map(|_| near(&mut rng, *lat, *lng, 1_500.0))
                .filter(|point| CellShape::of(cell_of(*point)).certainly_contains(*point))
                .count();
            assert!(inside > 850, "{name}: {inside} of 1000");
        }
    }

    #[test]
    fn no_point_of_a_cell_is_nearer_than_it_says() {
        let mut rng = ChaCha8Rng::seed_from_u64(10);
        for (name, lat, lng) in places() {
            for _ in 0..500 {
                let point = near(&mut rng, lat, lng, 3_000.0);
                let from = near(&mut rng, lat, lng, 3_000.0);
                let flat = FlatProjection::around(from);
                let nearest_m = CellShape::of(cell_of(point)).nearest_on(&flat);
                let true_m = distance_m(from, point);
                assert!(nearest_m <= true_m, "{name}: {from:?} to {point:?}");
                assert!(!flat.surely_beyond(point, true_m), "{name}: {from:?} to {point:?}");
            }
        }
    }

    #[test]
    fn the_series_give_the_same_metres_as_trigonometry() {
        let mut rng = ChaCha8Rng::seed_from_u64(11);
        for (name, lat, lng) in places() {
            for spread_m in [10.0, 5_000.0, 40_000.0].repeat(2_000) {
                let from = near(&mut rng, lat, lng, spread_m);
                let to = near(&mut rng, lat, lng, spread_m);
                let series_m = FlatProjection::around(from).distance_m(to);
                assert_eq!(series_m, distance_m(from, to), "{name}: {from:?} to {to:?}");
            }
        }
    }

    proptest! {
        #[test]
        fn distances_are_those_of_h3_and_symmetric(
            a in (-90.0..90.0, -180.0..180.0), b in (-90.0..90.0, -180.0..180.0)
        ) {
            let theirs = LatLng::new(a.0, a.1).unwrap().distance_m(LatLng::new(b.0, b.1).unwrap());
            let a = at(a.0, a.1);
            let b = at(b.0, b.1);
            prop_assert!((f64::from(distance_m(a, b)) - theirs).abs() <= 2.0);
            prop_assert_eq!(distance_m(a, b), distance_m(b, a));
        }

        #[test]
        fn what_is_surely_beyond_is_beyond(
            lat in -89.9..89.9, lng in -180.0..180.0, north in -0.22..0.22, east in -0.22..0.22,
        ) {
            let lng_to: f64 = lng + east / f64::to_radians(lat).cos().max(0.01);
            let lng_to = (lng_to + 540.0).rem_euclid(360.0) - 180.0;
            let lat_to: f64 = lat + north;
            let a = at(lat, lng);
            let b = at(lat_to.clamp(-90.0, 90.0), lng_to);
            let true_m = distance_m(a, b);
            prop_assume!(true_m <= 25_000);
            prop_assert!(!FlatProjection::around(a).surely_beyond(b, true_m));
            if lat.abs() < 60.0 {
                prop_assert!(FlatProjection::around(a).surely_beyond(b, true_m * 97 / 100 - true_m.min(2)) || true_m < 200);
            }
        }

        #[test]
        fn a_bounded_distance_is_the_distance_or_nothing(
            lat in -89.0..89.0, lng in -180.0..179.9, north in -0.1..0.1, east in 0.0..0.1,
            radius_m in 0..20_000_u32
        ) {
            let a = at(lat, lng);
            let b = at(lat + north, lng + east);
            let expected = Some(distance_m(a, b)).filter(|distance_m| *distance_m <= radius_m);
            prop_assert_eq!(distance_within(a, b, radius_m), expected);
        }
    }
}
