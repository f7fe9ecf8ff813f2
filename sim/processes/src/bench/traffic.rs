//! Cars in a city, as cheap as possible: a ping takes two additions, two comparisons and 32 bytes.
//! So the result measures the nodes and not the cars.

use h3o::{CellIndex, LatLng, Resolution};
use proto::record::positions::cell::Ping;
use proto::record::positions::pings;
use proto::units::METRES_PER_DEGREE;
use proto::{DriverId, Point, WallMs};
use sim_harness::random::SeededRng;

/// The area of the cars.
pub(super) const CITY: &str = "New York, 40 x 40 km around Times Square";
/// Times Square, in degrees.
const CENTER: (f64, f64) = (40.758, -73.985_5);
/// Half the side of the city, in metres.
const CITY_HALF_M: f64 = 20_000.0;
/// Half the side of a square that lies within an H3 cell of resolution 7, in metres. The largest
/// circle inside such a cell has a radius of 1.2 km or a little less.
const HOT_HALF_M: f64 = 750.0;
/// How far a car moves between two pings, in metres.
pub(super) const STEP_M: f64 = 40.0;
/// How far the phones' clocks are behind, in milliseconds. After a stall, a connection sends
/// several rounds within a millisecond, and each round needs a later time. A node would correct
/// times in its future to the present, and then take all rounds but the first for repeats.
const CLOCK_LAG_MS: u64 = 1_000;
/// Number of cars, and steps of each, that are simulated to estimate how many pings change the
/// cell.
const SAMPLED_CARS: usize = 2_000;
const STEPS: usize = 10;

/// A rectangle of the map, in 1e-7 degrees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Area {
    south: i32,
    north: i32,
    west: i32,
    east: i32,
}

#[expect(clippy::cast_possible_truncation, reason = "degrees on the globe fit")]
const fn e7(degrees: f64) -> i32 {
    (degrees * 1e7) as i32
}

impl Area {
    fn around(lat: f64, lng: f64, half_m: f64) -> Self {
        let up = half_m / METRES_PER_DEGREE;
        let right = half_m / METRES_PER_DEGREE / lat.to_radians().cos();
        Self {
            south: e7(lat - up),
            north: e7(lat + up),
            west: e7(lng - right),
            east: e7(lng + right),
        }
    }

    /// The whole city.
    pub(super) fn city() -> Self {
        Self::around(CENTER.0, CENTER.1, CITY_HALF_M)
    }

    /// A part of the city that lies within one cell of resolution 7.
    pub(super) fn hot() -> Self {
        let middle = LatLng::new(CENTER.0, CENTER.1).map(|at| at.to_cell(Resolution::Seven));
        let middle = middle.map_or(CENTER, |cell| {
            let at = LatLng::from(cell);
            (at.lat(), at.lng())
        });
        Self::around(middle.0, middle.1, HOT_HALF_M)
    }

    /// Returns a random place in the area.
    pub(super) fn random_point(&self, rng: &mut SeededRng) -> (i32, i32) {
        let between = |low: i32, high: i32, rng: &mut SeededRng| {
            e7(rng.between(f64::from(low), f64::from(high)) / 1e7)
        };
        (between(self.south, self.north, rng), between(self.west, self.east, rng))
    }
}

/// A driver and their car.
#[derive(Debug, Clone, Copy)]
pub(super) struct Car {
    pub(super) driver: DriverId,
    lat: i32,
    lng: i32,
    step_lat: i32,
    step_lng: i32,
    hot: bool,
}

impl Car {
    /// The last reported position.
    pub(super) fn point(&self) -> Point {
        // Both areas are on the globe, so the default is never used.
        Point::from_e7(self.lat, self.lng).unwrap_or_else(|_| fallback_point())
    }

    /// Moves straight on, and turns back at the border.
    fn drive(&mut self, area: &Area) {
        self.lat += self.step_lat;
        if !(area.south..=area.north).contains(&self.lat) {
            self.step_lat = -self.step_lat;
            self.lat += 2 * self.step_lat;
        }
        self.lng += self.step_lng;
        if !(area.west..=area.east).contains(&self.lng) {
            self.step_lng = -self.step_lng;
            self.lng += 2 * self.step_lng;
        }
    }

    fn cell(&self) -> Option<CellIndex> {
        let point = self.point();
        let at = LatLng::new(point.lat(), point.lng()).ok()?;
        Some(at.to_cell(Resolution::Eight))
    }
}

fn fallback_point() -> Point {
    Point::from_e7(0, 0).expect("the origin is on the globe")
}

/// The cars whose pings use one connection, in turn.
#[derive(Debug, Clone)]
pub(super) struct CarGroup {
    cars: Vec<Car>,
    areas: [Area; 2],
    next: usize,
    /// The time of the phones' clocks. It advances with every round, so that each ping is newer.
    at: WallMs,
    moves: bool,
}

impl CarGroup {
    /// Creates randomly placed cars, in as many flocks as there are connections. `hot_pct` percent
    /// of the cars stay in one cell of resolution 7.
    pub(super) fn spread(
        drivers: &[DriverId],
        car_groups: usize,
        hot_pct: u8,
        seed: u64,
    ) -> Vec<Self> {
        let mut rng = SeededRng::of(seed, "cars");
        let areas = [Area::city(), Area::hot()];
        let mut all =
            vec![Self { cars: Vec::new(), areas, next: 0, at: WallMs(0), moves: true }; car_groups];
        for (driver, number) in drivers.iter().zip(0usize..) {
            let hot = rng.chance(f64::from(hot_pct) / 100.0);
            let (lat, lng) = areas[usize::from(hot)].random_point(&mut rng);
            let way = rng.between(0.0, std::f64::consts::TAU);
            let step = STEP_M / METRES_PER_DEGREE;
            let narrow = CENTER.0.to_radians().cos();
            let step_lat = e7(step * way.cos());
            let step_lng = e7(step * way.sin() / narrow);
            let car = Car { driver: *driver, lat, lng, step_lat, step_lng, hot };
            all[number % car_groups].cars.push(car);
        }
        all
    }

    /// Makes all cars stand still.
    pub(super) fn parked(mut self) -> Self {
        self.moves = false;
        self
    }
    /// Makes all cars move again.
    pub(super) fn moving(mut self) -> Self {
        self.moves = true;
        self
    }

    pub(super) fn cars(&self) -> &[Car] {
        &self.cars
    }

    /// Appends the pings of the next `count` cars.
    pub(super) fn put(&mut self, count: usize, now: WallMs, to: &mut Vec<u8>) {
        for _ in 0..count {
            if self.next == 0 {
                self.at = WallMs(now.0.saturating_sub(CLOCK_LAG_MS)).max(self.at.plus_ms(1));
            }
            let Some(car) = self.cars.get_mut(self.next) else { return };
            if self.moves {
                car.drive(&self.areas[usize::from(car.hot)]);
            }
            let ping = Ping {
                driver: car.driver,
                point: car.point(),
                heading_deg: 90,
                speed_cms: 1_000,
                accuracy_m: 5,
                at: self.at,
                fix_age_ms: 0,
                from_tracker: false,
            };
            pings::put(&ping, to);
            self.next += 1;
            if self.next == self.cars.len() {
                self.next = 0;
            }
        }
    }

    /// Moves the next car, for protocols that do not use frames. Returns its last position, the
    /// car, and the time of the new position.
    pub(super) fn next_car(&mut self, now: WallMs) -> Option<(Point, Car, WallMs)> {
        let at = self.next;
        let before = self.cars.get(at)?.point();
        self.put(1, now, &mut Vec::new());
        Some((before, self.cars[at], self.at))
    }

    /// The time of the phones' clocks.
    pub(super) const fn at(&self) -> WallMs {
        self.at
    }
    /// Advances the phones' clocks to at least this time, because other flocks may have sent pings
    /// for the same drivers.
    pub(super) fn advance_clock_to(mut self, at: WallMs) -> Self {
        self.at = self.at.max(at);
        self
    }

    /// The percentage of pings that change the driver's cell of resolution 8.
    pub(super) fn cell_changes_pct(&self) -> f64 {
        let mut changed = 0u64;
        let mut steps = 0u64;
        for car in self.cars.iter().take(SAMPLED_CARS) {
            let mut car = *car;
            let mut cell = car.cell();
            for _ in 0..STEPS {
                car.drive(&self.areas[usize::from(car.hot)]);
                let now = car.cell();
                changed += u64::from(now != cell);
                steps += 1;
                cell = now;
            }
        }
        100.0 * changed as f64 / steps.max(1) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::positions::pings::PING_BYTES;

    fn drivers(count: u64) -> Vec<DriverId> {
        (0..count).map(DriverId::from_raw).collect()
    }

    #[test]
    fn every_ping_is_newer_and_forty_metres_on() {
        let mut car_groups = CarGroup::spread(&drivers(20), 2, 0, 1);
        assert_eq!(
            car_groups.iter().map(|car_group| car_group.cars.len()).collect::<Vec<_>>(),
            [10, 10]
        );
        let car_group = &mut car_groups[0];
        let mut first = Vec::new();
        let mut second = Vec::new();
        car_group.put(10, WallMs(2_000), &mut first);
        car_group.put(10, WallMs(2_000), &mut second);
        assert_eq!(first.len(), 10 * PING_BYTES);
        for (before, after) in pings::each(&first).zip(pings::each(&second)) {
            let before = before.unwrap();
            let after = after.unwrap();
            assert_eq!((before.driver, before.at.0, after.at.0), (after.driver, 1_000, 1_001));
            let at = |point: Point| LatLng::new(point.lat(), point.lng()).unwrap();
            let gone = at(before.point).distance_m(at(after.point));
            assert!((gone - STEP_M).abs() < 0.5, "{gone}");
        }
    }

    #[test]
    fn a_burst_of_rounds_has_no_time_in_the_future() {
        let mut car_group = CarGroup::spread(&drivers(10), 1, 0, 1).remove(0);
        let now = WallMs(1_700_000_000_000);
        car_group.put(10 * 500, now, &mut Vec::new());
        assert!(car_group.at() <= now);
    }

    #[test]
    fn cars_stay_in_the_city_and_change_cells_as_often_as_they_should() {
        let mut car_group = CarGroup::spread(&drivers(500), 1, 50, 1).remove(0);
        let mut bytes = Vec::new();
        for round in 0..400 {
            bytes.clear();
            car_group.put(500, WallMs(round), &mut bytes);
        }
        let [city, hot] = car_group.areas;
        let middle = LatLng::new(CENTER.0, CENTER.1).unwrap().to_cell(Resolution::Seven);
        for car in &car_group.cars {
            let area = if car.hot { hot } else { city };
            assert!((area.south..=area.north).contains(&car.lat), "{car:?}");
            assert!((area.west..=area.east).contains(&car.lng), "{car:?}");
            if car.hot {
                assert_eq!(car.cell().unwrap().parent(Resolution::Seven), Some(middle));
            }
        }
        let hot = car_group.cars.iter().filter(|car| car.hot).count();
        assert!((200..300).contains(&hot), "half of them: {hot}");
        let changes = car_group.cell_changes_pct();
        assert!((4.0..8.0).contains(&changes), "{changes}");
    }

    #[test]
    fn a_parked_driver_reports_the_same_position() {
        let mut car_group = CarGroup::spread(&drivers(3), 1, 0, 1).remove(0).parked();
        let before: Vec<Point> = car_group.cars.iter().map(Car::point).collect();
        car_group.put(6, WallMs(5), &mut Vec::new());
        assert_eq!(car_group.cars.iter().map(Car::point).collect::<Vec<_>>(), before);
        let (from, car, at) =
            car_group.advance_clock_to(WallMs(9)).moving().next_car(WallMs(5)).unwrap();
        assert!(from == before[0] && car.point() != from && at == WallMs(10));
    }
}
