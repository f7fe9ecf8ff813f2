//! The state of one cell, which its actor shares with pings and searches.

use super::DRIVERS_PER_TICK_MAX;
use super::availability_lookup::AvailabilityLookup;
use super::ownership::Ownership;
use domain::geo;
use domain::policy::Policy;
use domain::positions::board::{Board, WAITING_MAX, WOKEN_BOOKINGS_MAX};
use domain::positions::demand::{DemandCounts, NEW_BOOKING_MS, Rivals};
use domain::positions::index::{AreaCounts, AvailabilityChange, Hits, PingOutcome, Query, Supply};
use domain::positions::recent::{RecentRiders, Rider};
use h3o::{CellIndex, Resolution};
use parking_lot::Mutex;
use proto::record::VehicleType;
use proto::record::positions::cell::{
    Candidate, Demand, Ping, PingCounts, PingResult, Sharing, SharingQuery,
};
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::{AreaCount, LastPosition};
use proto::{BookingId, DriverId, MonoMs, Point, Scope, Slot, Tenancy};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum age of a driver's availability before the cell requests it again, in milliseconds.
/// Changes are sent at once. This limits how long a cell may use a wrong availability after a lost
/// update. 300,000 drivers cause 28,000 requests a second for each replica, and each reads and
/// decodes a record.
const AVAILABILITY_TTL_MS: u64 = 15_000;

/// The supply and the demand board of one ring key, behind a lock. The lock is held for
/// microseconds. A batch of 4,096 pings that all lie in this cell holds it for two milliseconds.
pub(crate) struct Cell {
    pub(crate) ring_key: u64,
    tenancy: Tenancy,
    pub(super) state: Mutex<State>,
}

pub(super) struct State {
    pub(super) supply: Supply,
    /// The demand of each tenant. A cluster without tenants has one, under [`Scope::All`].
    pub(super) markets: BTreeMap<Scope, Market>,

    pub(super) ownership: Ownership,
    /// True once the cell was removed from the table, because it was empty for long or has
    /// another owner.
    pub(super) closed: bool,
}

/// The bookings of one tenant. Those of another compete for none of its cars, and cannot fill its
/// board.
#[derive(Default)]
pub(super) struct Market {
    pub(super) board: Board,
    pub(super) pressure: DemandCounts,
    pub(super) riders: RecentRiders,
}

impl State {
    /// Returns the markets in a scope.
    pub(super) fn markets(&self, scope: Scope) -> impl Iterator<Item = &Market> {
        self.markets.iter().filter(move |(of, _)| scope.covers(**of)).map(|(_, market)| market)
    }

    /// Returns true if the cell has no content and may be removed.
    pub(super) fn is_empty(&self, now: MonoMs) -> bool {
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
pub(super) struct CellClosed;

/// Stores a driver's availability: [`Supply::update_availability`] or [`Supply::apply_stale`].
pub(super) type ApplyAvailability =
    fn(&mut Supply, &DriverAvailability, MonoMs) -> AvailabilityChange;

impl Cell {
    /// Creates an empty cell. `owner_since` is since when this node owns it, if it does.
    pub(super) fn new(ring_key: u64, tenancy: Tenancy, owner_since: MonoMs) -> Arc<Self> {
        let supply = Supply::new(AVAILABILITY_TTL_MS);
        let markets = BTreeMap::new();

        let ownership = Ownership::since(owner_since);

        let state = State { supply, markets, ownership, closed: false };
        Arc::new(Self { ring_key, tenancy, state: Mutex::new(state) })
    }

    /// Returns the market of the booking or driver with this slot.
    pub(super) fn market<'a>(&self, state: &'a mut State, slot: Slot) -> &'a mut Market {
        state.markets.entry(self.tenancy.scope_of(slot)).or_default()
    }

    /// Requests the availability of those drivers whose last confirmation is too old. A cell that
    /// this node no longer keeps must not claim the drivers that it has handed over. If the request
    /// queue is full, the cell checks the driver again soon.
    pub(super) fn request_stale_availability(
        &self,
        lookup: &AvailabilityLookup,
        state: &mut State,
        now: MonoMs,
    ) {
        let requested = if state.ownership.is_kept() { DRIVERS_PER_TICK_MAX } else { 0 };
        for sighting in state.supply.drivers_to_verify(now, requested) {
            lookup.request(self.ring_key, sighting);
        }
    }

    /// Requests at once the availability of the drivers whose slots match.
    pub(super) fn refresh_availability(
        &self,
        lookup: &AvailabilityLookup,
        now: MonoMs,
        matches: impl Fn(Slot) -> bool,
    ) {
        let mut state = self.state.lock();
        state.supply.mark_for_refresh(now, |driver| matches(driver.slot()));
        self.request_stale_availability(lookup, &mut state, now);
    }

    /// Applies the pings with the indices `items`, and stores the result of each in `results`.
    /// Requests the availability of drivers for whom the cell has none.
    pub(super) fn apply(
        &self,
        lookup: &AvailabilityLookup,
        now: MonoMs,
        pings: &[Ping],
        items: &[u32],
        results: &mut [PingResult],
    ) -> Result<PingCounts, CellClosed> {
        let mut state = self.state.lock();
        if state.closed {
            return Err(CellClosed);
        }
        let mut counts = PingCounts::default();
        let mut any_refreshed = false;
        state.supply.ping_all(pings, items, now, |item, outcome| {
            let result = match outcome {
                PingOutcome::Applied { needs_availability, .. } => {
                    if needs_availability {
                        lookup.request(self.ring_key, pings[item as usize].sighting());
                    }
                    PingResult::Applied
                }
                PingOutcome::Stale { refreshed } => {
                    any_refreshed |= refreshed;
                    PingResult::Stale
                }
                PingOutcome::Full => PingResult::Refused,
            };
            results[item as usize] = result;
            counts.count(result);
        });
        if counts.applied > 0 || any_refreshed {
            state.ownership.mark_as_replica();
        }
        Ok(counts)
    }

    /// Returns the drivers near a place, and puts a demand on the board if one is given.
    pub(crate) fn search(&self, query: &Query, post: Option<Demand>, now: MonoMs) -> Hits {
        let mut state = self.state.lock();
        let Some(demand) = post else { return state.supply.find(query, now, false) };
        let Demand { booking, pickup, requirements, age_ms, .. } = demand;
        let Market { board, pressure, riders } = self.market(&mut state, booking.slot());
        let is_new = board.post(demand, now);
        if let Some(area) = self.area_of(pickup) {
            riders.record_booking(&demand, area, now);
            if is_new && age_ms < NEW_BOOKING_MS {
                pressure.count(area, requirements.kind, now);
            }
        }
        state.supply.search_detailed(query, now)
    }

    /// Returns the best cars that a booking could share.
    pub(crate) fn shareable_cars(&self, query: &SharingQuery, now: MonoMs) -> Vec<Sharing> {
        self.state.lock().supply.sharing(query, now)
    }

    /// Returns how many bookings on this board wait within a circle, apart from `except`.
    pub(crate) fn waiting_near(
        &self,
        scope: Scope,
        center: Point,
        radius_m: u32,
        requirements: Requirements,
        except: Option<BookingId>,
        now: MonoMs,
    ) -> u32 {
        let count = |it: &Market| {
            it.board.waiting_near(center, radius_m, requirements, except, WAITING_MAX, now)
        };
        self.state.lock().markets(scope).map(count).sum()
    }

    /// Returns this cell's part of [`DemandCounts::count_rivals`].
    pub(crate) fn recent_rivals(&self, scope: Scope, rivals: &Rivals, now: MonoMs) -> u32 {
        let count = |it: &Market| it.pressure.count_rivals(rivals, now);
        self.state.lock().markets(scope).map(count).sum()
    }

    /// Returns the r7 cell of a place, or `None` if the place does not belong to this ring key.
    fn area_of(&self, place: Point) -> Option<CellIndex> {
        let key = CellIndex::try_from(self.ring_key).ok()?;
        let cell = geo::cell_of(place);
        let is_here = cell.parent(key.resolution()) == Some(key);
        is_here.then(|| cell.parent(Resolution::Seven)).flatten()
    }

    /// Calls `emit` with the counts of a scope by r7 cell and vehicle type. Counts for the same
    /// pair add up.
    pub(super) fn count_areas(
        &self,
        scope: Scope,
        now: MonoMs,
        mut emit: impl FnMut(CellIndex, VehicleType, AreaCount),
    ) {
        let state = self.state.lock();
        let none = AreaCount { is_new: state.ownership.is_new(now), ..AreaCount::default() };
        for area in state.supply.areas_of(scope).iter() {
            for (kind, counts) in state.supply.kinds().iter().copied().zip(&area.by_kind) {
                let AreaCounts { drivers, busy, accepts_pct, .. } = *counts;
                let silent_ms = counts.silent_ms(now) * u64::from(drivers);
                emit(area.cell, kind, AreaCount { drivers, busy, accepts_pct, silent_ms, ..none });
            }
        }
        for (area, kind) in state.supply.left(scope, now) {
            emit(area, kind, AreaCount { left: 1, ..none });
        }
        for Market { board, pressure, riders } in state.markets(scope) {
            for ((area, kind), bookings_5m) in pressure.counts(now) {
                emit(area, kind, AreaCount { bookings_5m, ..none });
            }
            for Rider { area, kind, found, .. } in riders.values(now) {
                emit(*area, *kind, AreaCount { requested: 1, found: u32::from(*found), ..none });
            }
            // A booking is on the boards of its whole circle. It is counted only where its rider
            // waits.
            for Demand { pickup, requirements, .. } in board.waiting(now) {
                if let Some(area) = self.area_of(*pickup) {
                    emit(area, requirements.kind, AreaCount { waiting: 1, ..none });
                }
            }
        }
    }

    /// Stores a driver's availability. If the driver has become free, returns the waiting bookings
    /// to wake, each with the driver as seen from its pickup.
    ///
    /// A driver whose phone is silent wakes none, as searches do not return them either. Such a
    /// driver lets each offer expire, and would then wake the next booking.
    pub(super) fn update_availability(
        &self,
        availability: &DriverAvailability,
        apply: ApplyAvailability,
        policy: &Policy,
        now: MonoMs,
    ) -> Vec<(BookingId, Candidate)> {
        let mut state = self.state.lock();
        let AvailabilityChange::Freed(car) = apply(&mut state.supply, availability, now) else {
            return Vec::new();
        };
        if !state.supply.is_fresh(car.driver, now, policy.fresh_ms.into()) {
            return Vec::new();
        }
        self.bookings_to_wake(&mut state, &car, availability, policy, now)
    }

    /// Returns the bookings to wake for each free driver whose phone is back after a silence.
    pub(super) fn take_returned(
        &self,
        policy: &Policy,
        now: MonoMs,
    ) -> Vec<Vec<(BookingId, Candidate)>> {
        let mut state = self.state.lock();
        let returned = state.supply.take_returned().into_iter();
        returned
            .map(|(car, it)| self.bookings_to_wake(&mut state, &car, &it, policy, now))
            .collect()
    }

    fn bookings_to_wake(
        &self,
        state: &mut State,
        car: &Candidate,
        availability: &DriverAvailability,
        policy: &Policy,
        now: MonoMs,
    ) -> Vec<(BookingId, Candidate)> {
        let eta_ms = |distance_m| geo::eta_ms(distance_m, policy.speed_cms, policy.detour_pct);
        let board = &self.market(state, car.driver.slot()).board;
        board.wake(car, availability, eta_ms, WOKEN_BOOKINGS_MAX, now)
    }

    /// Returns the last known positions of those drivers who are in this cell.
    pub(crate) fn positions(&self, drivers: &[DriverId]) -> Vec<LastPosition> {
        let state = self.state.lock();
        drivers.iter().filter_map(|driver| state.supply.fix(*driver)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::WallMs;
    use proto::record::CityId;
    use proto::record::people::vehicle::Capabilities;
    use proto::record::rides::driver::DriverStatus;

    #[test]
    fn a_driver_whose_phone_is_silent_wakes_no_booking() {
        let driver = DriverId::from_raw(7);
        let kind = VehicleType::SEDAN;
        let point = Point::from_degrees(40.758, -73.9855).unwrap();
        let demand = samples::demand(BookingId::generate(Slot(1), WallMs(1), 1), point);
        let availability = |status, version| DriverAvailability {
            driver,
            status,
            city: CityId(1),
            kind,
            capabilities: Capabilities(0),
            seats: 4,
            version,
            accepts_pct: 100,
            rating_gap: 0,
            idle_since: WallMs(0),
            has_missed_offer: false,
            next_stop: None,
            advised_at: None,
            boxes: 0,
            itinerary: None,
        };
        let policy = Policy::default();
        // The driver lets an offer expire, so many milliseconds after the last position.
        let woken = |silent_ms| {
            let cell = Cell::new(0, Tenancy::Single, MonoMs(0));
            let at = WallMs(1);
            let ping = Ping {
                driver,
                point,
                heading_deg: 0,
                speed_cms: 0,
                accuracy_m: 5,
                at,
                fix_age_ms: 0,
                from_tracker: false,
            };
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
