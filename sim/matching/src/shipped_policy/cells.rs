//! The cells of the city as one node would have them: the index of each ring key, and the demand
//! board.

use domain::geo::{self, FlatProjection};
use domain::matching::dispatch::WIDEST_RADIUS_M;
use domain::policy::Policy;
use domain::positions::board::{Board, WAITING_MAX, WOKEN_BOOKINGS_MAX};
use domain::positions::demand::{DemandCounts, NEW_BOOKING_MS, Rivals};
use domain::positions::index::{self, AvailabilityChange, ENDING_RIDES_MAX, Query, Supply};
use h3o::{CellIndex, Resolution};
use proto::record::people::vehicle::Capabilities;
use proto::record::positions::cell::{
    Candidate, Competition, Demand, Ending, Ping, Sharing, SharingQuery,
};
use proto::record::rides::driver::{DriverAvailability, DriverStatus, NextStop};
use proto::record::rides::itinerary::Itinerary;
use proto::record::{CityId, VehicleType};
use proto::{BookingId, DriverId, MonoMs, Point, WallMs};
use std::collections::BTreeMap;

/// How long the availability of a driver is valid, in milliseconds. It is longer than any run, so
/// it is never looked up again.
const AVAILABILITY_TTL_MS: u64 = 1 << 40;

/// Upper bound of the distance from the middle of an r6 cell to a place in its r8 cells, in metres.
const KEY_REACH_M: u32 = 5_000;

/// When a free driver began to wait, and when they last got advice.
pub(super) type IdleTimes = (WallMs, Option<WallMs>);

/// What a driver still has to do. The default is that of a free driver.
#[derive(Default)]
struct RemainingWork {
    /// Where the current ride ends, if it is the driver's last.
    ends: Option<Point>,
    itinerary: Option<Itinerary>,
}

/// The drivers of one ring key. Free and busy ones are apart, so that a search in a shortage does
/// not spend its time on thousands of busy cars.
struct Area {
    /// The surroundings of the middle of the cell.
    around: FlatProjection,
    free: Supply,
    busy: Supply,
    bookings: DemandCounts,
}

impl Area {
    /// Returns the area of a ring key, which contains a place.
    fn new(key: u64, place: Point) -> Self {
        let center = CellIndex::try_from(key).map_or(place, geo::center_of);
        Self {
            around: FlatProjection::around(center),
            free: Supply::new(AVAILABILITY_TTL_MS),
            busy: Supply::new(AVAILABILITY_TTL_MS),
            bookings: DemandCounts::default(),
        }
    }

    /// Returns true if something in the area may be within `radius_m` of a place.
    fn is_near(&self, place: Point, radius_m: u32) -> bool {
        self.around.distance_m(place) <= radius_m.saturating_add(KEY_REACH_M)
    }
}

/// The areas of all ring keys, and one demand board.
pub(in crate::shipped_policy) struct Cells {
    areas: BTreeMap<u64, Area>,
    board: Board,
    /// The ring key where each driver was seen last.
    seen: BTreeMap<DriverId, u64>,
    pings: u64,
    /// The ring keys of the junctions.
    keys: BTreeMap<Point, u64>,
    /// Nodes that died, each with the time until which the cells of its ring keys do not respond.
    silent: Vec<(usize, u64)>,
}

/// Returns the ring key of a place if no cell is split: the parent cell of resolution 6.
fn ring_key(place: Point) -> u64 {
    let cell = geo::cell_of(place);
    cell.parent(Resolution::Six).map_or(0, |key: CellIndex| key.into())
}

impl Cells {
    pub(in crate::shipped_policy) fn new(junctions: &[Point]) -> Self {
        let keys: BTreeMap<Point, u64> =
            junctions.iter().map(|place| (*place, ring_key(*place))).collect();
        let areas = keys.iter().map(|(place, key)| (*key, Area::new(*key, *place))).collect();
        let board = Board::new();
        let seen = BTreeMap::new();
        let pings = 0;
        let silent = Vec::new();
        Self { areas, board, seen, pings, keys, silent }
    }

    /// Adds a free driver at a place. Returns the waiting bookings to wake, each with this driver.
    pub(in crate::shipped_policy) fn add_free_driver(
        &mut self,
        driver: DriverId,
        point: Point,
        rest: IdleTimes,
        policy: &Policy,
        now: MonoMs,
    ) -> Vec<(BookingId, Candidate)> {
        let (restood, availability) = self.place_free(driver, point, rest, now);
        let AvailabilityChange::Freed(car) = restood else { return Vec::new() };
        let eta_ms = |metres| geo::eta_ms(metres, policy.speed_cms, policy.detour_pct);
        self.board.wake(&car, &availability, eta_ms, WOKEN_BOOKINGS_MAX, now)
    }

    /// Puts a free driver at a place, and wakes no booking.
    pub(super) fn place_free(
        &mut self,
        driver: DriverId,
        point: Point,
        rest: IdleTimes,
        now: MonoMs,
    ) -> (AvailabilityChange, DriverAvailability) {
        self.remove_driver(driver);
        self.update_driver(driver, point, DriverStatus::Free, RemainingWork::default(), rest, now)
    }

    /// Moves a driver with riders to a place on their way. `ends` is the end of the ride if it is
    /// their last one.
    pub(in crate::shipped_policy) fn move_busy_driver(
        &mut self,
        driver: DriverId,
        point: Point,
        ends: Option<Point>,
        itinerary: Option<Itinerary>,
        now: MonoMs,
    ) {
        if self.seen.get(&driver).is_some_and(|key| *key != self.key(point)) {
            self.remove_driver(driver);
        }
        self.update_driver(
            driver,
            point,
            DriverStatus::Accepted,
            RemainingWork { ends, itinerary },
            (WallMs(0), None),
            now,
        );
    }

    fn key(&self, point: Point) -> u64 {
        self.keys.get(&point).copied().unwrap_or_else(|| ring_key(point))
    }

    /// Handles a ping of a driver and the driver's availability.
    fn update_driver(
        &mut self,
        driver: DriverId,
        point: Point,
        status: DriverStatus,
        work: RemainingWork,
        idle_times: IdleTimes,
        now: MonoMs,
    ) -> (AvailabilityChange, DriverAvailability) {
        let RemainingWork { ends, itinerary } = work;
        let (idle_since, advised_at) = idle_times;
        self.pings += 1;
        let key = self.key(point);
        let area = self.areas.entry(key).or_insert_with(|| Area::new(key, point));
        let supply = if status == DriverStatus::Free { &mut area.free } else { &mut area.busy };
        self.seen.insert(driver, key);
        let heading_deg = 0;
        let speed_cms = 0;
        let accuracy_m = 5;
        let at = WallMs(self.pings);
        supply.ping(
            &Ping {
                driver,
                point,
                heading_deg,
                speed_cms,
                accuracy_m,
                at,
                fix_age_ms: 0,
                from_tracker: false,
            },
            now,
        );
        let availability = DriverAvailability {
            driver,
            status,
            city: CityId(1),
            kind: VehicleType::SEDAN,
            capabilities: Capabilities::default(),
            seats: 4,
            boxes: 0,
            itinerary: itinerary.map(Box::new),
            version: self.pings,
            accepts_pct: 100,
            rating_gap: 0,
            idle_since,
            has_missed_offer: false,
            advised_at,
            next_stop: ends.map(|at| NextStop::Dropoff { at, counts: true }),
        };
        (supply.update_availability(&availability, now), availability)
    }

    /// Removes a driver from the index.
    pub(in crate::shipped_policy) fn remove_driver(&mut self, driver: DriverId) {
        if let Some(key) = self.seen.remove(&driver)
            && let Some(area) = self.areas.get_mut(&key)
        {
            area.free.forget(driver, None);
            area.busy.forget(driver, None);
        }
    }

    /// Returns the free drivers nearby, nearest first, and whether some cell did not respond.
    pub(super) fn near(&mut self, query: &Query, now: MonoMs) -> (Vec<Candidate>, bool) {
        let (areas, partial) = self.responding(query.center, query.radius_m, now);
        let mut found = Vec::from_iter(areas.into_iter().flat_map(|it| it.free.search(query, now)));
        // The stable sort merges the sorted responses.
        found.sort_by_key(|candidate| (candidate.distance_m, candidate.driver));
        found.truncate(query.max.into());
        (found, partial)
    }

    /// Returns the drivers whose rides end nearby soon, shortest way first.
    pub(super) fn ending(&mut self, query: &Query, now: MonoMs) -> Vec<Ending> {
        let (areas, _) = self.responding(query.center, query.radius_m, now);
        let found = areas.into_iter().flat_map(|it| it.busy.find(query, now, false).ending);
        let mut ending = Vec::from_iter(found);
        ending.sort_by_key(|it| (it.way_m(), it.car.driver));
        ending.truncate(ENDING_RIDES_MAX);
        ending
    }

    /// Returns the best cars that a booking could share.
    pub(in crate::shipped_policy) fn sharing(
        &mut self,
        query: &SharingQuery,
        now: MonoMs,
    ) -> Vec<Sharing> {
        let (areas, _) = self.responding(query.pickup, query.radius_m, now);
        let mut cars = areas.into_iter().flat_map(|it| it.busy.sharing(query, now)).collect();
        index::best_first(&mut cars);
        cars
    }

    /// Returns the areas in a circle whose owners respond, and whether some do not.
    fn responding(&mut self, center: Point, radius_m: u32, now: MonoMs) -> (Vec<&mut Area>, bool) {
        self.silent.retain(|(_, until_ms)| now.0 < *until_ms);
        let mut areas = Vec::new();
        let mut partial = false;
        for (number, area) in self.areas.values_mut().enumerate() {
            let node = number % crate::shipped_policy::NODES;
            if !area.is_near(center, radius_m) {
                continue;
            }
            if self.silent.iter().any(|(silent, _)| *silent == node) {
                partial = true;
            } else {
                areas.push(area);
            }
        }
        (areas, partial)
    }

    /// Adds a booking to the demand board, and counts the others.
    pub(super) fn post_demand(&mut self, demand: Demand, now: MonoMs) -> Competition {
        let Demand { booking, pickup, radius_m, requirements, .. } = demand;
        let waiting = self.board.waiting_near(
            pickup,
            radius_m,
            requirements,
            Some(booking),
            WAITING_MAX,
            now,
        );
        let key = self.key(pickup);
        if self.board.post(demand, now)
            && demand.age_ms < NEW_BOOKING_MS
            && let Some(area) = self.areas.get_mut(&key)
            && let Some(cell) = geo::cell_of(pickup).parent(Resolution::Seven)
        {
            area.bookings.count(cell, requirements.kind, now);
        }
        if radius_m < WIDEST_RADIUS_M {
            return Competition { waiting, recent: 0 };
        }
        let rivals = Rivals::around(pickup, radius_m, requirements.kind);
        let near = self.areas.values().filter(|it| it.is_near(pickup, radius_m));
        let recent = near.map(|it| it.bookings.count_rivals(&rivals, now)).sum();
        Competition { waiting, recent }
    }

    /// Removes a booking that has ended its search from the demand board.
    pub(super) fn withdraw(&mut self, booking: BookingId) {
        self.board.withdraw(booking);
    }

    /// Stops the cells of a dead node from responding until `until_ms`.
    pub(in crate::shipped_policy) fn make_unresponsive(&mut self, node: usize, until_ms: u64) {
        self.silent.push((node, until_ms));
    }
}
