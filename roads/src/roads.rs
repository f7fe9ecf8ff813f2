//! The streets of a city as a node uses them. They give driving times, from one place to many and
//! from many to one, and the line of a drive.

use crate::address::{Address, address};
use crate::atlas::gazetteer::localities::Localities;
use crate::atlas::gazetteer::{AddressOrder, Found, FoundKind, Gazetteer};
use crate::atlas::{Atlas, Tile, ZOOM_MAX};
use crate::build::{BuildError, network_of};
use crate::feature::{Feature, Geometry, Kind};
use crate::file::{self, FileError};
use crate::geometry::{bounding_box, metres};
use crate::map::Map;
use crate::network::{EDGE_UNITS, EdgeId, Network};
use crate::routing::hierarchy::{Direction, Hierarchy, Times};
use crate::routing::index::{Index, Snap, SnapError};
use crate::routing::oracle::{self, IncomingTurns};
use crate::routing::query::{Endpoint, Streets};
use crate::routing::route::{Leg, Route};
use proto::Point;
use proto::record::admin::map::MapBox;
use proto::record::positions::cell::CarPosition;
use std::path::Path;
use std::sync::OnceLock;

/// Default distance from any street beyond which a place is refused, in metres.
pub const OFF_ROAD_MAX_M: u32 = 500;

/// A position is named after a house or a place within this distance, in metres.
const NAMING_RADIUS_M: f64 = 40.0;

/// Settings for a file of streets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Places that are farther than this from any street are refused, in metres.
    pub off_road_max_m: u32,
    /// Driving times in percent of those in the file. A map has speed limits but no traffic.
    /// `hansom roads eval` fits the percentage to recorded trips.
    pub time_pct: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self { off_road_max_m: OFF_ROAD_MAX_M, time_pct: 100 }
    }
}

/// A city's streets, for shared use. All times are in milliseconds.
#[derive(Debug)]
pub struct Roads {
    network: Network,
    index: Index,
    hierarchy: Hierarchy,
    extra_states: Vec<(EdgeId, u32)>,
    times: Times,
    bounds: MapBox,
    /// Made for the first tile.
    atlas: OnceLock<Atlas>,
    /// Made for the first search.
    gazetteer: OnceLock<Gazetteer>,
    /// The gazetteer has these too, but an emergency must not wait until it is built.
    localities: OnceLock<Localities>,
}

/// Data for Dijkstra's algorithm.
#[derive(Debug)]
pub(crate) struct DijkstraData {
    backward: IncomingTurns,
    weights: Vec<u32>,
}

impl Roads {
    /// Opens a file of `hansom roads build`.
    pub fn open(path: &Path, settings: &Settings) -> Result<Self, FileError> {
        Ok(Self::new(file::load(path)?, settings))
    }

    /// Makes streets from a map. They take the times of its roads, and turns cost nothing.
    pub fn of_map(map: &Map, settings: &Settings) -> Result<Self, BuildError> {
        Ok(Self::new(network_of(map)?, settings))
    }

    /// Writes a file in which all drives are `times` times as fast as here. The file is for nodes
    /// of a simulated city whose clock runs faster than theirs. Returns its size in bytes.
    pub fn save_faster(&self, path: &Path, times: f64) -> Result<u64, FileError> {
        let mut network = self.network.clone();
        network.scale_times(1.0 / times);
        // Simulated cars meet no traffic.
        network.is_at_speed_limits = false;
        file::save(&network, path)
    }

    pub(crate) fn new(mut network: Network, settings: &Settings) -> Self {
        network.scale_times(f64::from(settings.time_pct) / 100.0);
        network.is_at_speed_limits &= settings.time_pct == 100;
        let hierarchy = Hierarchy::of(&network);
        let times = hierarchy.customize(&network.turn_weights(&network.edge_ms));
        let [south_west, north_east] = bounding_box(&network.line).unwrap_or([network.line[0]; 2]);
        Self {
            index: Index::new(&network, settings.off_road_max_m),
            extra_states: network.extra_states(),
            times,
            bounds: MapBox { south_west, north_east },
            atlas: OnceLock::new(),
            gazetteer: OnceLock::new(),
            localities: OnceLock::new(),
            hierarchy,
            network,
        }
    }

    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// Returns true if the times are those of a map's speed limits, and so know no traffic.
    pub const fn is_at_speed_limits(&self) -> bool {
        self.network.is_at_speed_limits
    }

    /// Returns the name of the source.
    pub fn source(&self) -> &str {
        &self.network.source
    }

    /// Returns the smallest box around the streets.
    pub const fn bounds(&self) -> MapBox {
        self.bounds
    }

    /// Returns what a map usually has and this one lacks, such as `house numbers`.
    pub fn missing_map_data(&self) -> Vec<&'static str> {
        let has = |test: fn(&Feature) -> bool| self.network.features.iter().any(test);
        let parts = [
            ("street names", has(|it| it.kind.form() == Geometry::Street && !it.name.is_empty())),
            ("water", has(|it| matches!(it.kind, Kind::Water | Kind::Coast))),
            ("parks", has(|it| it.kind == Kind::Park)),
            ("house numbers", has(|it| it.kind == Kind::Address && !it.name.is_empty())),
            (
                "named places",
                has(|it| it.kind.form() == Geometry::Point && it.kind != Kind::Address),
            ),
        ];
        parts.into_iter().filter(|(_, has)| !has).map(|(part, _)| part).collect()
    }

    fn atlas(&self) -> &Atlas {
        self.atlas.get_or_init(|| Atlas::from_features(&self.network.features))
    }

    /// Returns a tile of the map; `None` if `zoom` is above [`ZOOM_MAX`], or `x` or `y` is not
    /// below 2^`zoom`. The first call takes longer, because it makes the index.
    pub fn tile(&self, zoom: u8, x: u32, y: u32) -> Option<Tile<'_>> {
        let exists = zoom <= ZOOM_MAX && x.max(y) < 1 << zoom;
        exists.then(|| self.atlas().tile(&self.network.features, zoom, x, y))
    }

    /// Returns the index of the map's places. The first call makes it.
    pub fn gazetteer(&self) -> &Gazetteer {
        self.gazetteer.get_or_init(|| Gazetteer::of_map(&self.network.features))
    }

    /// Names a position after the nearest house or landmark, or else after its street.
    pub fn name_of(&self, at: Point, order: AddressOrder) -> Option<Found> {
        let near = self.atlas().near(at, NAMING_RADIUS_M).map(|it| &self.network.features[it]);
        // The name of a kiosk or a district does not help a driver.
        let is_door = |it: &&Feature| {
            matches!(it.kind, Kind::Address | Kind::Hotel | Kind::Station | Kind::Hospital)
        };
        let apart_m = |found: &Found| metres(found.at, at);
        let doors = near.filter(is_door).filter_map(|it| Found::of(it, order));
        let doors = doors.filter(|found| apart_m(found) <= NAMING_RADIUS_M);
        let found = doors.min_by(|a, b| apart_m(a).total_cmp(&apart_m(b))).or_else(|| {
            let street = address(&self.network, &self.index, at, true)?.street;
            Some(Found::new(FoundKind::Street, street, String::new(), at))
        })?;
        Some(self.gazetteer().with_locality(found))
    }

    /// Returns the town or village of a place.
    pub fn town(&self, at: Point) -> Option<String> {
        let localities =
            self.localities.get_or_init(|| Localities::from_features(&self.network.features));
        localities.town(at).map(str::to_owned)
    }

    /// Returns the street of a place and the next cross streets. `None` if no street near it has a
    /// name.
    pub fn address(&self, place: Point) -> Option<Address> {
        address(&self.network, &self.index, place, false)
    }

    /// Returns the streets that a car may be on. These include motorways, bridges and tunnels.
    /// For a car with a course, they are the near streets that lead in its direction.
    pub fn snap_car(&self, car: impl Into<CarPosition>) -> Result<Snap, SnapError> {
        self.index.snap_car(&self.network, car.into())
    }

    /// Returns the streets where a car stops for a pickup, a stop or a destination.
    pub fn snap(&self, place: Point) -> Result<Snap, SnapError> {
        self.index.snap(&self.network, place)
    }

    /// Returns the driving time in milliseconds.
    pub fn eta_ms(&self, from: Point, to: Point) -> Result<u64, SnapError> {
        Ok(self.one_to_many(&self.snap(from)?, &[self.snap(to)?])[0])
    }

    /// Returns the driving times from one place to many, in the order of `to`.
    pub fn one_to_many(&self, from: &Snap, to: &[Snap]) -> Vec<u64> {
        self.times_by_hierarchy(Direction::Out, from, to)
    }

    /// Returns the driving times from many places to one, in the order of `from`.
    pub fn many_to_one(&self, from: &[Snap], to: &Snap) -> Vec<u64> {
        self.times_by_hierarchy(Direction::Into, to, from)
    }

    fn streets(&self) -> Streets<'_> {
        Streets {
            network: &self.network,
            extra_states: &self.extra_states,
            edge_ms: &self.network.edge_ms,
        }
    }

    fn times_by_hierarchy(&self, direction: Direction, one: &Snap, many: &[Snap]) -> Vec<u64> {
        self.streets().times(direction, one, many, &|sources, targets| {
            self.hierarchy.times(&self.times, direction, sources, targets)
        })
    }

    /// Computes driving times with Dijkstra's algorithm, as a slow reference to check fast queries.
    pub(crate) fn times_by_dijkstra(
        &self,
        oracle: &DijkstraData,
        direction: Direction,
        one: &Snap,
        many: &[Snap],
    ) -> Vec<u64> {
        let DijkstraData { backward, weights } = oracle;
        self.streets().times(direction, one, many, &|sources, targets| {
            oracle::times(&self.network, backward, weights, direction, sources, targets)
        })
    }

    pub(crate) fn dijkstra_data(&self) -> DijkstraData {
        let weights = self.network.turn_weights(&self.network.edge_ms);
        DijkstraData { backward: IncomingTurns::new(&self.network), weights }
    }

    /// Returns the fastest drive, street by street. It begins and ends on the road. If a place is
    /// off the road, the drive uses the nearest point where a car can stop.
    pub fn route(&self, from: Point, to: Point) -> Result<Route, SnapError> {
        Ok(self.route_between(&self.snap(from)?, &self.snap(to)?))
    }

    /// Returns the fastest drive from the position of a car.
    pub fn route_of_car(&self, car: Point, to: Point) -> Result<Route, SnapError> {
        Ok(self.route_between(&self.snap_car(car)?, &self.snap(to)?))
    }

    /// Returns the fastest drive between two positions of a car.
    pub fn route_between_cars(&self, from: Point, to: Point) -> Result<Route, SnapError> {
        Ok(self.route_between(&self.snap_car(from)?, &self.snap_car(to)?))
    }

    pub(crate) fn route_between(&self, from: &Snap, to: &Snap) -> Route {
        Route::from_legs(&self.network, &self.fastest_legs(from, to))
    }

    /// Returns the points of the fastest drive. That is cheaper than a [`Route`], which has a time
    /// for each.
    pub fn line_between(&self, from: &Snap, to: &Snap) -> Vec<Point> {
        let mut line = Vec::new();
        for Leg { edge, from, to, .. } in self.fastest_legs(from, to) {
            let (street, is_backward) = self.network.street_of(edge);
            match (from, to, is_backward) {
                (0, EDGE_UNITS, false) => line.extend(self.network.line_of(street)),
                (0, EDGE_UNITS, true) => line.extend(self.network.line_of(street).iter().rev()),
                _ => line.extend(self.network.edge_polyline(edge, from, to)),
            }
        }
        line.dedup();
        line
    }

    /// Returns the parts of edges that the fastest drive follows. If there is no way, the drive
    /// does not move.
    fn fastest_legs(&self, from: &Snap, to: &Snap) -> Vec<Leg> {
        let streets = self.streets();
        let starts = streets.departures(from);
        let goals = streets.arrivals(to);
        let costs = |ends: &[Endpoint]| ends.iter().map(Endpoint::head_start).collect::<Vec<_>>();
        let nearest = |ends: &[Endpoint], state: u32| {
            ends.iter().filter(|end| end.state == state).min_by_key(|end| end.ms).copied()
        };
        let direct = streets.same_edge_drive(from, to);
        let path = self.hierarchy.path(&self.times, &costs(&starts), &costs(&goals));
        let path = path.filter(|(ms, _)| direct.is_none_or(|(.., direct_ms)| *ms < direct_ms));
        let path = path.and_then(|(_, states)| {
            Some((nearest(&starts, *states.first()?)?, nearest(&goals, *states.last()?)?, states))
        });
        let Some((start, goal, states)) = path else {
            let (on, at) = direct.map_or((from.on[0], from.on[0].at), |(a, b, _)| (a, b.at));
            return vec![Leg { edge: on.edge, from: on.at, to: at, turn_ms: 0 }];
        };
        let mut legs =
            vec![Leg { edge: start.on.edge, from: start.on.at, to: EDGE_UNITS, turn_ms: 0 }];
        let mut before = start.on.edge; // a drive begins in the state of the edge's own number
        for state in states {
            let turn_ms = self.network.turn_between(before, state);
            legs.push(Leg {
                edge: self.network.edge_of[state as usize],
                from: 0,
                to: EDGE_UNITS,
                turn_ms,
            });
            before = state;
        }
        if let Some(last) = legs.last_mut() {
            last.to = goal.on.at;
        }
        legs
    }
}

/// Returns the fastest way from a car through stops, in their order, and whether all of it follows
/// streets. A leg without streets is a straight line.
pub fn line_through(
    roads: Option<&Roads>,
    car: Option<CarPosition>,
    stops: &[Point],
) -> (Vec<Point>, bool) {
    let places = [car.map(|car| car.point).as_slice(), stops].concat();
    let mut points = Vec::from_iter(places.first().copied());
    let mut on_roads = true;
    for leg in places.windows(2) {
        let car = car.filter(|car| car.point == leg[0]);
        let line = roads.and_then(|roads| {
            let from = car.map_or_else(|| roads.snap(leg[0]), |car| roads.snap_car(car));
            Some(roads.line_between(&from.ok()?, &roads.snap(leg[1]).ok()?))
        });
        on_roads &= line.is_some();
        points.extend(line.unwrap_or_default());
        points.push(leg[1]);
    }
    points.dedup();
    (points, on_roads)
}
