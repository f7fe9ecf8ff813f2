//! Cells: the supply and the demand board of each ring key on this node, and their actors.
//!
//! Pings and searches come up to a million times a second, so they bypass the mailbox. They lock
//! the cell and call the core directly, and a ping is acknowledged after that. A message would cost
//! more than its content: a bare call to a ractor actor takes some 500 ns, and a whole ping takes
//! 300 to 700.
//!
//! The actor does what is rare, takes time or must be ordered. It removes old entries, requests the
//! availability of drivers from their partitions, and wakes bookings when a driver becomes free. It
//! also hands the cell over when the ring assigns it to another node.

mod areas;
mod availability_lookup;
mod handover;
mod leader_changes;
mod loads;
pub mod locate;
mod map;
pub(crate) mod pings_by_cell;
mod registry;
pub(crate) mod replicas;
mod ring_key_cache;

use super::Runtime;
use availability_lookup::{AvailabilityLookup, Question};
use domain::geo;
use domain::policy::Policy;
use domain::positions::board::{Board, WAITING_MAX, WAKE_MAX};
use domain::positions::crowd::CrowdCounter;
use domain::positions::demand::DemandCounts;
use domain::positions::index::{
    self, AreaCounts, AvailabilityChange, Hits, PingOutcome, Query, Supply,
};
use domain::positions::recent::{RecentRiders, Rider};
use h3o::{CellIndex, Resolution};
use handover::Whose;
use parking_lot::Mutex;
use proto::record::VehicleType;
use proto::record::positions::cell::{Candidate, Crowd, Demand, Ping, PingCounts, PingFate};
use proto::record::positions::cell::{Sharing, SharingQuery};
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::{AreaCount, LastPosition, Wake};
use proto::slot::frozen_hash;
use proto::{BookingId, DriverId, MonoMs, NodeId, Point, Scope, Slot, Tenancy, WallMs};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use registry::CellRegistry;
use replicas::Placement;
use ring_key_cache::RingKeyCache;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Interval at which a cell removes old entries, verifies drivers and checks whether it is still
/// needed, in milliseconds.
const TICK_MS: u64 = 500;
/// Maximum age of a driver's availability before the cell requests it again, in milliseconds.
/// Changes are sent at once. This limits how long a cell may use a wrong availability after a lost
/// update. 300,000 drivers cause 28,000 requests a second for each replica, and each reads and
/// decodes a record.
const VERIFY_MS: u64 = 15_000;
/// Drivers without a ping for this long are removed, in milliseconds. It is far above any freshness
/// that searches use, so that drivers do not disappear and reappear.
const EXPIRE_MS: u64 = 60_000;
/// Maximum number of drivers removed or verified in one tick. 512 ids with their availability fill
/// a frame of some 20 KB.
const SWEEP_MAX: usize = 512;
/// Number of ticks without any entry after which the cell is removed: a minute.
const EMPTY_TICKS: u32 = 120;

/// A booking is counted when it is first posted, which is less than this many milliseconds after
/// its creation. An older booking is posted again because its entry had expired.
const NEW_MS: u32 = 1_000;

/// Upper bound of the distance from the centre of a ring key to any of its places, in metres.
const CELL_RADIUS_MAX_M: u32 = 4_300;

/// The cells of this node, and what they share.
pub(crate) struct Cells {
    registry: CellRegistry,
    ring_keys: RingKeyCache,
    lookup: AvailabilityLookup,
    /// `None` until its first use.
    placement: Mutex<Option<Placement>>,
}

impl Cells {
    /// Returns no cells yet, and what [`Runtime::verify`] receives from them.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Question>) {
        let (lookup, questions) = AvailabilityLookup::new();
        let registry = CellRegistry::default();
        let ring_keys = RingKeyCache::new();
        (Self { registry, ring_keys, lookup, placement: Mutex::default() }, questions)
    }

    /// Returns the number of cells.
    pub(crate) fn len(&self) -> u64 {
        self.registry.len()
    }

    /// Returns the cell of a ring key, or `None` if there is none.
    pub(crate) fn find(&self, ring_key: u64) -> Option<Arc<Cell>> {
        self.registry.find(ring_key)
    }

    /// Returns the cells with these ring keys, nearest first, each with a lower bound of its distance in metres.
    pub(crate) fn by_distance(
        &self,
        from: Point,
        which: impl Fn(u64) -> bool,
    ) -> Vec<(u32, Arc<Cell>)> {
        let measure = |cell: Arc<Cell>| {
            let center = geo::center_of(CellIndex::try_from(cell.ring_key).ok()?);
            Some((geo::distance_m(from, center).saturating_sub(CELL_RADIUS_MAX_M), cell))
        };
        let mut cells: Vec<_> =
            self.registry.those(which).into_iter().filter_map(measure).collect();
        cells.sort_by_key(|(nearest_m, _)| *nearest_m);
        cells
    }

    /// Removes a booking from the demand board of a ring key. `found` is true if it got a driver.
    pub(crate) fn withdraw(&self, ring_key: u64, booking: BookingId, found: bool) {
        self.registry.send_if_running(ring_key, Message::Withdraw(booking, found));
    }

    /// Sends a driver's new availability to the cell that last saw them.
    pub(crate) fn update_availability(&self, ring_key: u64, availability: DriverAvailability) {
        self.registry.send_if_running(ring_key, Message::Restand(vec![availability]));
    }

    /// Removes a driver who was seen in another cell at this time.
    pub(crate) fn forget(&self, ring_key: u64, driver: DriverId, at: WallMs) {
        self.registry.send_if_running(ring_key, Message::Forget(driver, Some(at)));
    }

    /// Makes all cells check their owner, because the ring or the split table has changed.
    pub(crate) fn check_owners(&self) {
        self.registry.reowned();
    }

    /// Stops all actors.
    pub(crate) fn stop(&self) {
        self.registry.stop();
    }
}

/// Messages to the actor of a cell.
enum Message {
    /// The booking no longer waits. True if it got a driver.
    Withdraw(BookingId, bool),
    Restand(Vec<DriverAvailability>),
    /// Availability from replicas that do not lead, so it may be stale.
    StaleAvailability(Vec<DriverAvailability>),
    Forget(DriverId, Option<WallMs>),
    /// The ring or the split table has changed.
    Reowned,
    Tick,
}

/// The supply and the demand board of one ring key, behind a lock. The lock is held for
/// microseconds. A batch of 4,096 pings that all lie in this cell holds it for two milliseconds.
pub(crate) struct Cell {
    pub(crate) ring_key: u64,
    tenancy: Tenancy,
    state: Mutex<State>,
}

struct State {
    supply: Supply,
    /// The demand of each tenant. A cluster without tenants has one, under [`Scope::All`].
    markets: BTreeMap<Scope, Market>,
    empty_ticks: u32,
    whose: Whose,
    /// True once the cell was removed from [`CellRegistry`], because it was empty for long or has
    /// another owner.
    left: bool,
}

/// The bookings of one tenant. Those of another compete for none of its cars, and cannot fill its board.
#[derive(Default)]
struct Market {
    board: Board,
    pressure: DemandCounts,
    riders: RecentRiders,
    crowd: CrowdCounter,
}

impl State {
    /// Returns the markets in a scope.
    fn markets(&self, scope: Scope) -> impl Iterator<Item = &Market> {
        self.markets.iter().filter(move |(of, _)| scope.covers(**of)).map(|(_, market)| market)
    }

    /// Returns true if the cell has no content and may be removed.
    fn is_empty(&self, now: MonoMs) -> bool {
        let is_idle = |market: &Market| {
            market.board.is_empty()
                && market.pressure.counts(now).next().is_none()
                && market.riders.values(now).next().is_none()
        };
        self.supply.is_empty()
            && self.markets.values().all(is_idle)
            && self.supply.left(Scope::All, now).next().is_none()
    }
}

/// The error of a cell that was removed. Its key may have a new cell.
struct Left;

/// Stores a driver's availability: [`Supply::restand`] or [`Supply::hearsay`].
type Take = fn(&mut Supply, &DriverAvailability, MonoMs) -> AvailabilityChange;

impl Cell {
    /// Creates an empty cell. `owner_since` is since when this node owns it, if it does.
    fn new(ring_key: u64, tenancy: Tenancy, owner_since: MonoMs) -> Arc<Self> {
        let supply = Supply::new(VERIFY_MS);
        let markets = BTreeMap::new();
        let empty_ticks = 0;
        let whose = Whose::since(owner_since);
        let left = false;
        let state = State { supply, markets, empty_ticks, whose, left };
        Arc::new(Self { ring_key, tenancy, state: Mutex::new(state) })
    }

    /// Returns the market of the booking or driver with this slot.
    fn market<'a>(&self, state: &'a mut State, slot: Slot) -> &'a mut Market {
        state.markets.entry(self.tenancy.scope_of(slot)).or_default()
    }

    /// Requests the availability of those drivers whose last confirmation is too old. A cell that
    /// this node no longer keeps must not claim the drivers that it has handed over. If the request
    /// queue is full, the cell checks the driver again soon.
    fn verify(&self, runtime: &Runtime, state: &mut State, now: MonoMs) {
        let requested = if state.whose.is_kept() { SWEEP_MAX } else { 0 };
        for (driver, at) in state.supply.unverified(now, requested) {
            runtime.0.cells.lookup.request(driver, self.ring_key, at);
        }
    }

    /// Applies the pings with the indices `items`, and stores the result of each in `fates`.
    /// Requests the availability of drivers for whom the cell has none.
    fn apply(
        &self,
        runtime: &Runtime,
        pings: &[Ping],
        items: &[u32],
        fates: &mut [PingFate],
    ) -> Result<PingCounts, Left> {
        let now = runtime.deps().clock.mono();
        let mut state = self.state.lock();
        if state.left {
            return Err(Left);
        }
        let mut counts = PingCounts::default();
        let mut any_heard = false;
        state.supply.ping_all(pings, items, now, |item, outcome| {
            let fate = match outcome {
                PingOutcome::Applied { request, .. } => {
                    if request {
                        let Ping { driver, at, .. } = pings[item as usize];
                        runtime.0.cells.lookup.request(driver, self.ring_key, at);
                    }
                    PingFate::Applied
                }
                PingOutcome::Stale { heard } => {
                    any_heard |= heard;
                    PingFate::Stale
                }
                PingOutcome::Full => PingFate::Refused,
            };
            fates[item as usize] = fate;
            counts.count(fate);
        });
        if counts.applied > 0 || any_heard {
            state.whose.taken_for_replica();
        }
        Ok(counts)
    }

    /// Returns the drivers near a place, and puts a demand on the board if one is given.
    pub(crate) fn search(&self, query: &Query, post: Option<Demand>, now: MonoMs) -> Hits {
        let mut state = self.state.lock();
        let Some(demand) = post else { return state.supply.find(query, now, false) };
        let Demand { booking, pickup, need, age_ms, .. } = demand;
        let Market { board, pressure, riders, .. } = self.market(&mut state, booking.slot());
        if board.post(demand, now)
            && let Some(area) = self.area_of(pickup)
        {
            riders.requested(&demand, area, now);
            if age_ms < NEW_MS {
                pressure.count(area, need.kind, now);
            }
        }
        state.supply.search_and_tell(query, now)
    }

    /// Returns the best cars that a booking could share.
    pub(crate) fn sharing(&self, query: &SharingQuery, now: MonoMs) -> Vec<Sharing> {
        self.state.lock().supply.sharing(query, now)
    }

    /// Returns how many other bookings on this board wait within the circle of a demand.
    pub(crate) fn waiting_near(&self, demand: &Demand, now: MonoMs) -> u32 {
        let Demand { booking, pickup, radius_m, .. } = *demand;
        let mut state = self.state.lock();
        let board = &self.market(&mut state, booking.slot()).board;
        board.waiting_near(pickup, radius_m, booking, WAITING_MAX, now)
    }

    /// Returns how many other bookings than that of a demand were made here within `within_ms`, and
    /// how many of them wait.
    pub(crate) fn crowd(&self, demand: &Demand, within_ms: u64, now: MonoMs) -> Crowd {
        let mut state = self.state.lock();
        let Market { board, riders, crowd, .. } = self.market(&mut state, demand.booking.slot());
        crowd.others(demand, within_ms, riders, board, now)
    }

    /// Returns the r7 cell of a place, or `None` if the place does not belong to this ring key.
    fn area_of(&self, place: Point) -> Option<CellIndex> {
        let key = CellIndex::try_from(self.ring_key).ok()?;
        let cell = geo::cell_of(place);
        let is_here = cell.parent(key.resolution()) == Some(key);
        is_here.then(|| cell.parent(Resolution::Seven)).flatten()
    }

    /// Calls `show` with the counts of a scope by r7 cell and vehicle type. Counts for the same pair
    /// add up.
    fn count_areas(
        &self,
        scope: Scope,
        now: MonoMs,
        mut show: impl FnMut(CellIndex, VehicleType, AreaCount),
    ) {
        let state = self.state.lock();
        let none = AreaCount { is_new: state.whose.is_new(now), ..AreaCount::default() };
        for area in state.supply.areas_of(scope).iter() {
            for (kind, counts) in state.supply.kinds().iter().copied().zip(&area.by_kind) {
                let AreaCounts { drivers, busy, accepts_pct, .. } = *counts;
                let silent_ms = counts.silent_ms(now) * u64::from(drivers);
                show(area.cell, kind, AreaCount { drivers, busy, accepts_pct, silent_ms, ..none });
            }
        }
        for (area, kind) in state.supply.left(scope, now) {
            show(area, kind, AreaCount { left: 1, ..none });
        }
        for Market { board, pressure, riders, .. } in state.markets(scope) {
            for ((area, kind), bookings_5m) in pressure.counts(now) {
                show(area, kind, AreaCount { bookings_5m, ..none });
            }
            for Rider { area, kind, found, .. } in riders.values(now) {
                show(*area, *kind, AreaCount { requested: 1, found: u32::from(*found), ..none });
            }
            // A booking is on the boards of its whole circle. It is counted only where its rider waits.
            for Demand { pickup, need, .. } in board.waiting(now) {
                if let Some(area) = self.area_of(*pickup) {
                    show(area, need.kind, AreaCount { waiting: 1, ..none });
                }
            }
        }
    }

    /// Stores a driver's availability. If the driver has become free, returns the waiting bookings
    /// to wake, each with the driver as seen from its pickup.
    ///
    /// A driver whose phone is silent wakes none, as searches do not return them either. Such a
    /// driver lets each offer expire, and would then wake the next booking.
    fn update_availability(
        &self,
        availability: &DriverAvailability,
        take: Take,
        policy: &Policy,
        now: MonoMs,
    ) -> Vec<(BookingId, Candidate)> {
        let mut state = self.state.lock();
        let AvailabilityChange::Freed(car) = take(&mut state.supply, availability, now) else {
            return Vec::new();
        };
        let is_silent = |fix: index::Fix| now.since(fix.seen) > u64::from(policy.fresh_ms);
        if state.supply.fix(car.driver).is_none_or(is_silent) {
            return Vec::new();
        }
        let eta_ms = |distance_m| geo::eta_ms(distance_m, policy.speed_cms, policy.detour_pct);
        let board = &self.market(&mut state, car.driver.slot()).board;
        board.wake(&car, availability, eta_ms, WAKE_MAX, now)
    }

    /// Returns the last known positions of those drivers who are in this cell.
    pub(crate) fn positions(&self, drivers: &[DriverId]) -> Vec<LastPosition> {
        let state = self.state.lock();
        let fix = |driver: &DriverId| {
            let index::Fix { point, at, accuracy_m, .. } = state.supply.fix(*driver)?;
            Some(LastPosition { driver: *driver, point, at, accuracy_m })
        };
        drivers.iter().filter_map(fix).collect()
    }
}

struct CellActor {
    runtime: Runtime,
    cell: Arc<Cell>,
}

impl Actor for CellActor {
    type Msg = Message;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Message>, (): ()) -> Result<(), ActorProcessingErr> {
        // Hundreds of cells may be created at the same moment. The phase spreads their ticks.
        let phase_ms = frozen_hash(&self.cell.ring_key.to_be_bytes()) % TICK_MS;
        myself.send_after(Duration::from_millis(TICK_MS + phase_ms), || Message::Tick);
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Withdraw(booking, found) => {
                let mut state = self.cell.state.lock();
                let market = self.cell.market(&mut state, booking.slot());
                market.board.withdraw(booking);
                if found {
                    market.riders.found(booking);
                }
            }
            Message::Restand(availabilities) => {
                availabilities.iter().for_each(|availability| {
                    self.update_availability(availability, Supply::update_availability)
                });
            }
            Message::StaleAvailability(availabilities) => {
                availabilities.iter().for_each(|availability| {
                    self.update_availability(availability, Supply::hearsay)
                });
            }
            Message::Forget(driver, at) => {
                self.cell.state.lock().supply.forget(driver, at);
            }
            Message::Reowned => self.look_at_ring(&myself),
            Message::Tick => self.tick(&myself),
        }
        Ok(())
    }
}

impl CellActor {
    fn update_availability(&self, availability: &DriverAvailability, take: Take) {
        let deps = self.runtime.deps();
        let now = deps.clock.mono();
        let mut by_node: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (booking, candidate) in
            self.cell.update_availability(availability, take, &deps.policy.load(), now)
        {
            if let Some(node) = deps.partitions.leader(booking.slot()) {
                by_node.entry(node).or_default().push((booking, candidate));
            }
        }
        for (node, woken) in by_node {
            // A booking that misses this message searches again within a second.
            self.runtime.send_once(Wake { node, woken });
        }
    }

    fn tick(&self, myself: &ActorRef<Message>) {
        let now = self.runtime.deps().clock.mono();
        let mut state = self.cell.state.lock();
        state.supply.expire(now, EXPIRE_MS, SWEEP_MAX);
        for market in state.markets.values_mut() {
            market.board.expire(now);
            market.riders.expire(now);
        }
        self.cell.verify(&self.runtime, &mut state, now);
        let empty = state.is_empty(now);
        state.empty_ticks = if empty { state.empty_ticks + 1 } else { 0 };
        let leaves = state.empty_ticks >= EMPTY_TICKS;
        drop(state);
        self.look_at_ring(myself);
        if leaves {
            let registry = &self.runtime.0.cells.registry;
            registry.retire_if(&self.cell, myself, |state| state.is_empty(now));
        }
        myself.send_after(Duration::from_millis(TICK_MS), || Message::Tick);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::CityId;
    use proto::record::people::vehicle::Capabilities;
    use proto::record::rides::booking::Need;
    use proto::record::rides::driver::DriverStatus;

    #[test]
    fn a_driver_whose_phone_is_silent_wakes_no_booking() {
        let driver = DriverId::from_raw(7);
        let kind = VehicleType::SEDAN;
        let point = Point::from_degrees(40.758, -73.9855).unwrap();
        let demand = Demand {
            booking: BookingId::generate(Slot(1), WallMs(1), 1),
            pickup: point,
            need: Need::seat(kind),
            age_ms: 0,
            radius_m: 1_000,
            priority_ms: 0,
        };
        let availability = |status, version| DriverAvailability {
            driver,
            status,
            city: CityId(1),
            kind,
            capabilities: Capabilities(0),
            seats_free: 4,
            version,
            accepts_pct: 100,
            rating_gap: 0,
            idle_since: WallMs(0),
            next_stop: None,
            advised_at: None,
            boxes_free: 0,
            itinerary: None,
        };
        let policy = Policy::default();
        // The driver lets an offer expire, so many milliseconds after the last position.
        let woken = |silent_ms| {
            let cell = Cell::new(0, Tenancy::Single, MonoMs(0));
            let at = WallMs(1);
            let ping = Ping { driver, point, heading_deg: 0, speed_cms: 0, accuracy_m: 5, at };
            cell.state.lock().supply.ping(&ping, MonoMs(0));
            let offered = availability(DriverStatus::Offered, 1);
            assert!(
                cell.update_availability(&offered, Supply::update_availability, &policy, MonoMs(0))
                    .is_empty()
            );
            let now = MonoMs(silent_ms);
            cell.market(&mut cell.state.lock(), demand.booking.slot()).board.post(demand, now);
            let free = availability(DriverStatus::Free, 2);
            cell.update_availability(&free, Supply::update_availability, &policy, now).len()
        };
        let fresh_ms = u64::from(policy.fresh_ms);
        assert_eq!([woken(fresh_ms), woken(fresh_ms + 1)], [1, 0]);
    }
}
