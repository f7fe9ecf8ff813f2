//! Named areas: queue zones, and those that only rules of the policy name. All arithmetic uses
//! integers, so that every node gets the same result for a point.

use crate::geo::{distance_m, surrounds};
use proto::{Point, Scope, Tenant, ZoneId};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Maximum number of zones in a cluster. With [`CORNERS_MAX`] corners each, all of them take some
/// 45 KB as JSON. A policy may take 64.
pub const ZONES_MAX: usize = 32;
/// Maximum number of corners of a zone. See [`ZONES_MAX`].
pub const CORNERS_MAX: usize = 32;
/// Maximum length of a name, in bytes.
pub const NAME_MAX: usize = 64;
/// Maximum distance of a corner from the zone's middle, in metres. The widest airports have 5 km.
pub const RADIUS_MAX_M: u32 = 6_000;
/// Maximum grace time, in milliseconds: an hour.
pub const GRACE_MAX_MS: u32 = 3_600_000;

/// A queue zone, as an operator defines it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueZone {
    /// The name. It identifies the queue.
    pub name: String,
    /// The corners in order, 3 to [`CORNERS_MAX`]. The last one is joined to the first. If the ring
    /// crosses itself, the parts that it surrounds twice are outside.
    pub ring: Vec<Point>,
    /// How long a driver that has left or sends no pings keeps their place, in milliseconds.
    #[serde(default = "grace_ms")]
    pub grace_ms: u32,
    /// Number of offers that a driver may decline or let expire before they move to the tail. With
    /// 1, the first one moves them.
    #[serde(default = "refusals")]
    pub refusals: u16,
    /// Whether drivers queue here. A zone without a queue may have any size.
    #[serde(default = "has_queue")]
    pub queue: bool,
    /// The number of the tenant whose drivers queue here, and who alone sees the zone. In a cluster
    /// with tenants, a zone without one is for the rules of all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<u8>,
}

/// Returns the default grace time, in milliseconds. It is enough for a round around the block or a
/// phone without signal, and less than a trip takes.
pub const fn grace_ms() -> u32 {
    180_000
}

const fn has_queue() -> bool {
    true
}

/// Returns the default number of refusals.
pub const fn refusals() -> u16 {
    1
}

impl QueueZone {
    /// Returns the id under which the queue is stored.
    pub fn id(&self) -> ZoneId {
        ZoneId::of_name_in(self.scope(), &self.name)
    }

    /// Returns whose drivers queue here.
    pub fn scope(&self) -> Scope {
        self.tenant.and_then(Tenant::new).map_or(Scope::All, Scope::Tenant)
    }

    /// Returns what is invalid, if anything.
    fn problem(&self) -> Option<String> {
        let Self { name, ring, grace_ms, refusals, queue, .. } = self;
        let wrong = |what: &str| Some(format!("`{name}` {what}"));
        if !(1..=NAME_MAX).contains(&name.len()) || name.chars().any(char::is_control) {
            return Some(format!(
                "a zone needs a name of 1 to {NAME_MAX} bytes without control characters"
            ));
        }
        if !(3..=CORNERS_MAX).contains(&ring.len()) {
            return wrong(&format!("must have 3 to {CORNERS_MAX} corners"));
        }
        let on_globe = |point: &Point| {
            let (lat_e7, lng_e7) = point.to_e7();
            Point::from_e7(lat_e7, lng_e7).is_ok()
        };
        if !ring.iter().all(on_globe) {
            return wrong("has a corner that is not on the globe");
        }
        let Bounds { middle, radius_m, .. } = Bounds::of(ring);
        if *queue && radius_m > RADIUS_MAX_M {
            return wrong(&format!(
                "reaches {radius_m} m from its middle {middle:?}; {RADIUS_MAX_M} m are allowed, \
                 and the 180th meridian may not run through it"
            ));
        }
        if *grace_ms > GRACE_MAX_MS || *refusals == 0 {
            return wrong(&format!(
                "must have a grace of at most {GRACE_MAX_MS} ms, and refusals of at least 1"
            ));
        }
        None
    }

    /// Returns true if a point is in the zone.
    pub fn surrounds(&self, point: Point) -> bool {
        surrounds([self.ring.as_slice()], point)
    }
}

/// The smallest rectangle around a ring, and a circle around both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Bounds {
    south_west: (i32, i32),
    north_east: (i32, i32),
    middle: Point,
    radius_m: u32,
}

impl Bounds {
    fn of(ring: &[Point]) -> Self {
        let mut low = (i32::MAX, i32::MAX);
        let mut high = (i32::MIN, i32::MIN);
        for (lat, lng) in ring.iter().map(|corner| corner.to_e7()) {
            low = (low.0.min(lat), low.1.min(lng));
            high = (high.0.max(lat), high.1.max(lng));
        }
        // The midpoint of two 32-bit integers fits into 32 bits.
        let between = |a: i32, b: i32| i32::midpoint(a, b);
        let middle = Point::from_e7(between(low.0, high.0), between(low.1, high.1));
        let middle = middle.unwrap_or_else(|_| nowhere());
        let radius_m = ring.iter().map(|corner| distance_m(middle, *corner)).max();
        Self { south_west: low, north_east: high, middle, radius_m: radius_m.unwrap_or(0) }
    }

    fn holds(&self, point: Point) -> bool {
        let (lat, lng) = point.to_e7();
        let Self { south_west: (south, west), north_east: (north, east), .. } = *self;
        (south..=north).contains(&lat) && (west..=east).contains(&lng)
    }
}

/// Returns the middle of a ring without corners. No checked policy has one.
fn nowhere() -> Point {
    Point::from_e7(0, 0).expect("on the globe")
}

/// The current zones. Cheap to clone.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<QueueZone>", into = "Vec<QueueZone>")]
pub struct QueueZones {
    zones: Arc<Vec<(QueueZone, Bounds)>>,
    /// True if the zones come from a policy. A node that has just started has no zones until it
    /// receives the policy. An empty list from then must not remove waiting drivers from their
    /// queues.
    is_loaded: bool,
}

/// Two lists of the same zones are equal, even if only one comes from a policy.
impl PartialEq for QueueZones {
    fn eq(&self, other: &Self) -> bool {
        self.zones == other.zones
    }
}

impl Eq for QueueZones {}

impl From<Vec<QueueZone>> for QueueZones {
    fn from(zones: Vec<QueueZone>) -> Self {
        let framed = zones.into_iter().map(|zone| {
            let frame = Bounds::of(&zone.ring);
            (zone, frame)
        });
        Self { zones: Arc::new(framed.collect()), is_loaded: true }
    }
}

impl From<QueueZones> for Vec<QueueZone> {
    fn from(zones: QueueZones) -> Self {
        zones.iter().cloned().collect()
    }
}

impl QueueZones {
    /// Returns true if the policy has been received and contains no zone of this id.
    pub fn is_none(&self, id: ZoneId) -> bool {
        self.is_loaded && self.get(id).is_none()
    }

    /// Returns all zones, in the order of the policy.
    pub fn iter(&self) -> impl Iterator<Item = &QueueZone> {
        self.zones.iter().map(|(zone, _)| zone)
    }

    /// Returns the zones of a scope, and those of no tenant.
    #[must_use]
    pub fn seen_by(&self, scope: Scope) -> Self {
        let seen = self.iter().filter(|zone| zone.tenant.is_none() || scope.covers(zone.scope()));
        seen.cloned().collect::<Vec<_>>().into()
    }

    /// Returns the zones that have a queue.
    pub fn queues(&self) -> impl Iterator<Item = &QueueZone> {
        self.iter().filter(|zone| zone.queue)
    }

    /// Returns true if two points are in the same zones.
    pub fn are_together(&self, one: Point, other: Point) -> bool {
        self.iter().all(|zone| zone.surrounds(one) == zone.surrounds(other))
    }

    pub fn get(&self, id: ZoneId) -> Option<&QueueZone> {
        self.queues().find(|zone| zone.id() == id)
    }

    /// Returns the queue zone of a tenant that contains a point. If several overlap there, it is
    /// the first in the list.
    pub fn at(&self, scope: Scope, point: Point) -> Option<&QueueZone> {
        let around = self.zones.iter().filter(|(zone, frame)| zone.queue && frame.holds(point));
        around.map(|(zone, _)| zone).find(|zone| zone.scope() == scope && zone.surrounds(point))
    }

    /// Returns the middle of a zone, and the distance of its farthest corner in metres.
    pub fn circle(&self, id: ZoneId) -> Option<(Point, u32)> {
        let (_, frame) = self.zones.iter().find(|(zone, _)| zone.id() == id)?;
        Some((frame.middle, frame.radius_m))
    }

    /// Returns the queue zones of a tenant that a circle may touch, nearest first. The distance is
    /// that of the circle around the zone, and 0 inside of it.
    pub fn near(&self, scope: Scope, center: Point, radius_m: u32) -> Vec<&QueueZone> {
        let mut near: Vec<(u32, &QueueZone)> = Vec::new();
        for (zone, frame) in self.zones.iter() {
            let away_m = distance_m(center, frame.middle).saturating_sub(frame.radius_m);
            if zone.queue && zone.scope() == scope && away_m <= radius_m {
                near.push((away_m, zone));
            }
        }
        near.sort_by_key(|(away_m, _)| *away_m);
        near.into_iter().map(|(_, zone)| zone).collect()
    }

    /// Returns what is invalid, if anything.
    pub fn problem(&self) -> Option<String> {
        if self.zones.len() > ZONES_MAX {
            return Some(format!("must be at most {ZONES_MAX} zones"));
        }
        let twice = |zone: &QueueZone| self.iter().filter(|it| it.name == zone.name).count() > 1;
        if let Some(zone) = self.iter().find(|zone| twice(zone)) {
            return Some(format!("name `{}` twice", zone.name));
        }
        self.iter().find_map(QueueZone::problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at(lat_e7: i32, lng_e7: i32) -> Point {
        Point::from_e7(lat_e7, lng_e7).unwrap()
    }

    fn zone(name: &str, ring: &[(i32, i32)]) -> QueueZone {
        let ring = ring.iter().map(|(lat, lng)| at(*lat, *lng)).collect();
        QueueZone {
            name: name.into(),
            ring,
            tenant: None,
            grace_ms: grace_ms(),
            refusals: refusals(),
            queue: true,
        }
    }

    /// An L-shaped zone, some 110 m wide. Its upper right quarter is outside.
    const ELL: [(i32, i32); 6] =
        [(0, 0), (0, 10_000), (5_000, 10_000), (5_000, 5_000), (10_000, 5_000), (10_000, 0)];

    #[test]
    fn a_point_is_in_one_of_two_zones_with_a_common_side_and_in_none_of_a_dent() {
        let west = zone("west", &ELL);
        let east = zone("east", &[(0, 10_000), (0, 20_000), (5_000, 20_000), (5_000, 10_000)]);
        let zones = QueueZones::from(vec![west, east]);
        let name = |lat, lng| zones.at(Scope::All, at(lat, lng)).map(|zone| zone.name.as_str());
        assert_eq!(name(2_500, 2_500), Some("west"));
        assert_eq!(name(7_500, 2_500), Some("west"));
        assert_eq!(name(7_500, 7_500), None, "the dent");
        assert_eq!(name(2_500, 15_000), Some("east"));
        let side: Vec<_> = (1..5_000).map(|lat| name(lat, 10_000)).collect();
        assert!(side.iter().all(Option::is_some), "a point lies in neither");
        assert_eq!(name(-1, 2_500), None);
    }

    #[test]
    fn what_cannot_be_meant_is_refused_by_name() {
        let ell = || zone("lot", &ELL);
        let wrong = |zones: Vec<QueueZone>| QueueZones::from(zones).problem().unwrap_or_default();
        assert_eq!(wrong(vec![ell()]), "");
        for (zones, says) in [
            (vec![ell(), ell()], "name `lot` twice"),
            (vec![zone("", &ELL)], "needs a name"),
            (vec![zone("lot", &ELL[..2])], "3 to 32 corners"),
            (vec![zone("lot", &[(0, 0), (0, 9_000_000), (9_000, 0)])], "reaches"),
            (vec![zone("lot", &[(0, 1_799_999_999), (0, -1_799_999_999), (9, 0)])], "180th"),
            (vec![QueueZone { refusals: 0, ..ell() }], "refusals"),
            (vec![QueueZone { grace_ms: GRACE_MAX_MS + 1, ..ell() }], "grace"),
        ] {
            assert!(wrong(zones).contains(says), "{says}");
        }
        let many = (0..33).map(|n| zone(&n.to_string(), &ELL)).collect();
        assert!(wrong(many).contains("at most 32"));
    }

    #[test]
    fn the_wide_zone_of_a_place_is_nearer_than_small_ones_beside_it() {
        // 5 km wide, with its middle 2.8 km from the place. The small one begins after 500 m.
        let wide = zone("wide", &[(0, 0), (0, 450_000), (450_000, 450_000), (450_000, 0)]);
        let small = zone("small", &[(45_000, 90_000), (45_000, 91_000), (46_000, 91_000)]);
        let zones = QueueZones::from(vec![small, wide]);
        let near = zones.near(Scope::All, at(45_000, 45_000), 10_000).into_iter();
        assert_eq!(near.map(|zone| zone.name.as_str()).collect::<Vec<_>>(), ["wide", "small"]);
    }

    #[test]
    fn a_zone_is_gone_only_if_it_was_removed() {
        let lot = zone("lot", &ELL);
        let unheard = QueueZones::default();
        assert!(unheard.get(lot.id()).is_none() && !unheard.is_none(lot.id()));
        let none = QueueZones::from(Vec::new());
        assert!(none.is_none(lot.id()) && none == unheard);
        assert!(!QueueZones::from(vec![lot.clone()]).is_none(lot.id()));
    }

    #[test]
    fn a_policy_is_read_whatever_its_zones_are_and_checked_afterwards() {
        let point = Point::from_e7(0, 0).unwrap();
        assert_eq!(QueueZones::from(vec![zone("none", &[])]).at(Scope::All, point), None);
    }

    proptest! {
        /// The rays of the code go east, and these go north. For points off the outline both must
        /// agree.
        #[test]
        fn inside_does_not_depend_on_where_one_looks(
            ring in prop::collection::vec((-50i32..50, -50i32..50), 3..8),
            lat in -100i32..100,
            lng in -100i32..100,
        ) {
            // Corners have even coordinates, and the point has odd ones.
            let even = ring.iter().map(|(a, b)| (a * 4, b * 4)).collect::<Vec<_>>();
            let point = (lat * 4 + 1, lng * 4 + 2);
            let zone = zone("any", &even);
            let on_outline = (0..even.len()).any(|n| {
                let (a, b) = even[n];
                let (c, d) = even[(n + 1) % even.len()];
                (c - a) * (point.1 - b) == (d - b) * (point.0 - a)
            });
            prop_assume!(!on_outline);
            let north = (0..even.len()).filter(|n| {
                let (a, b) = even[*n];
                let (c, d) = even[(n + 1) % even.len()];
                let spans = (b > point.1) != (d > point.1);
                let at = f64::from(a) + f64::from(c - a) * f64::from(point.1 - b) / f64::from(d - b);
                spans && at > f64::from(point.0)
            });
            prop_assert_eq!(zone.surrounds(at(point.0, point.1)), north.count() % 2 == 1);
        }
    }
}
