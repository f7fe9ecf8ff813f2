//! Shows this node's cells on the live map, and reads their positions for sinks. A cell is locked
//! for some 20 µs at a time, and other tasks get a turn after some 100 µs.

use super::Cells;
use super::cell::Cell;
use super::replicas::Topology;
use domain::admin::map::{KEY_REACH_E7, PARENT_REACH_E7, Selection, may_touch, touches};
use domain::geo::cell_of;
use h3o::{CellIndex, Resolution};
use membership::View;
use proto::record::admin::map::{
    BOOKINGS_MAX, MapArea, MapBooking, MapBox, MapCar, MapCars, MapCell, MapPlace, MapQuery,
    MapView, NodeStats,
};
use proto::rpc::LastPosition;
use proto::{MonoMs, Scope};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// How many slots of an index are read while the cell is locked.
const SLOTS_PER_LOCK: usize = 4_096;
/// How many slots are read before other tasks get a turn.
const SLOTS_PER_YIELD: usize = 4 * SLOTS_PER_LOCK;
/// What a look at a cell costs besides its cars, in slots.
const CELL_OVERHEAD_SLOTS: usize = 64;
/// Maximum number of H3 cells and of places in a response.
const AREAS_PER_RESPONSE_MAX: usize = 1_024;

impl Cells {
    /// Returns what this node shows of the cells that it owns. The nodes with copies show nothing.
    pub(crate) async fn map_view(
        &self,
        scope: Scope,
        query: MapQuery,
        figures: impl FnOnce() -> NodeStats,
    ) -> MapView {
        let (cells, mut reader) = self.owned_cells(scope);
        let mut shown = MapView::default();
        if let Some(area) = query.area {
            if let Some(highest) = area.cars {
                (shown.cars, shown.cars_in_box) = reader.cars(&cells, &area.within, highest).await;
            }
            if area.bookings {
                (shown.bookings, shown.more_bookings) = reader.bookings(&cells, &area.within).await;
            }
            shown.cells = reader.areas(&cells, &area).await;
        }
        if query.extent {
            shown.places = reader.places(&cells).await;
        }
        shown.figures = query.figures.then(|| {
            let cars: usize = cells.iter().map(|cell| cell.state.lock().supply.len()).sum();
            NodeStats { cars: u32::try_from(cars).unwrap_or(u32::MAX), ..figures() }
        });
        shown
    }

    /// Calls `take` with the position of each driver on duty whose last ping arrived in a period,
    /// in the cells that this node owns. No cell is locked during a call.
    pub async fn each_position(
        &self,
        scope: Scope,
        period: Range<MonoMs>,
        mut take: impl FnMut(LastPosition),
    ) {
        let (cells, mut reader) = self.owned_cells(scope);
        for cell in cells {
            let slots = cell.state.lock().supply.slots();
            for from in (0..slots).step_by(SLOTS_PER_LOCK) {
                let some = from..slots.min(from + SLOTS_PER_LOCK);
                let found: Vec<_> =
                    cell.state.lock().supply.heard_in(some.clone(), period.clone()).collect();
                found.into_iter().filter(|it| scope.owns(it.driver.slot())).for_each(&mut take);
                reader.spend(CELL_OVERHEAD_SLOTS + some.len()).await;
            }
        }
    }

    /// Returns the cells that this node owns, without its copies, and a reader for them.
    fn owned_cells(&self, scope: Scope) -> (Vec<Arc<Cell>>, CellReader<'_>) {
        let view = self.peers.membership.view();
        let me = self.env.node;
        let cells = self.table.select(|key| view.cell_owner(key) == Some(me));
        let now = self.env.clock.mono();
        let fresh_ms = self.env.policy.load().fresh_ms.into();
        (cells, CellReader { topology: &self.topology, scope, view, now, fresh_ms, read: 0 })
    }
}

/// Reads cells, and gives other tasks a turn in between.
struct CellReader<'a> {
    topology: &'a Topology,
    scope: Scope,
    view: Arc<View>,
    now: MonoMs,
    fresh_ms: u64,
    /// Slots that were read since the last turn of other tasks.
    read: usize,
}

impl CellReader<'_> {
    async fn spend(&mut self, slots: usize) {
        self.read += slots;
        if self.read >= SLOTS_PER_YIELD {
            self.read = 0;
            tokio::task::yield_now().await;
        }
    }

    /// Calls `take` with each car of a cell that is in the box.
    async fn each_car(
        &mut self,
        cell: &Cell,
        within: Option<&MapBox>,
        mut take: impl FnMut(MapCar),
    ) {
        let mut from = 0;
        loop {
            let to = from + SLOTS_PER_LOCK;
            let slots = {
                let state = cell.state.lock();
                let cars = state.supply.on_duty(from..to, within, self.now, self.fresh_ms);
                cars.filter(|car| self.scope.owns(car.driver.slot())).for_each(&mut take);
                state.supply.slots()
            };
            self.spend(slots.min(to).saturating_sub(from)).await;
            if slots <= to {
                return;
            }
            from = to;
        }
    }

    /// Returns the cars in a box with the lowest ranks, and the number of all.
    async fn cars(
        &mut self,
        cells: &[Arc<Cell>],
        within: &MapBox,
        highest_rank: u64,
    ) -> (MapCars, u32) {
        let mut selection = Selection::up_to(highest_rank);
        for cell in cells_near(cells, within, KEY_REACH_E7) {
            self.each_car(cell, Some(within), |car| selection.add(car)).await;
        }
        let (cars, total) = selection.finish();
        (MapCars::of(&cars), total)
    }

    /// Returns the bookings whose riders wait in a cell, and in the box if there is one. Other
    /// bookings are on the cell's board because their circle touches it.
    async fn waiting_bookings(&mut self, cell: &Cell, within: Option<&MapBox>) -> Vec<MapBooking> {
        let posted: Vec<MapBooking> = {
            let state = cell.state.lock();
            let posted = state.markets(self.scope).flat_map(|it| it.board.waiting(self.now));
            let posted = posted.map(|it| MapBooking { booking: it.booking, pickup: it.pickup });
            posted.filter(|it| within.is_none_or(|within| within.holds(it.pickup))).collect()
        };
        self.spend(CELL_OVERHEAD_SLOTS + posted.len()).await;
        let here = |it: &MapBooking| self.topology.ring_key(&self.view, it.pickup) == cell.ring_key;
        posted.into_iter().filter(here).collect()
    }

    /// Returns the oldest waiting bookings in a box, and whether there are more.
    async fn bookings(&mut self, cells: &[Arc<Cell>], within: &MapBox) -> (Vec<MapBooking>, bool) {
        let mut bookings = Vec::new();
        let mut more = false;
        for cell in cells_near(cells, within, KEY_REACH_E7) {
            bookings.extend(self.waiting_bookings(cell, Some(within)).await);
            if bookings.len() > 2 * BOOKINGS_MAX {
                more |= keep_oldest(&mut bookings);
            }
        }
        more |= keep_oldest(&mut bookings);
        (bookings, more)
    }

    /// Returns supply and demand by the H3 cells that touch the box, the busiest first.
    async fn areas(&mut self, cells: &[Arc<Cell>], area: &MapArea) -> Vec<MapCell> {
        let Some(resolution) = area.cells.and_then(|it| Resolution::try_from(it).ok()) else {
            return Vec::new();
        };
        let within = &area.within;
        let mut sums = TotalsByCell { resolution, within, cells: BTreeMap::new() };
        for cell in cells_near(cells, within, PARENT_REACH_E7) {
            for booking in self.waiting_bookings(cell, None).await {
                sums.add(cell_of(booking.pickup), |sum| sum.waiting += 1);
            }
            let state = cell.state.lock();
            for area in state.supply.areas_of(self.scope).iter() {
                for counts in &area.by_kind {
                    sums.add(area.cell, |sum| {
                        sum.free += counts.drivers.saturating_sub(counts.busy)
                    });
                }
            }
            for ((area, _), recent) in
                state.markets(self.scope).flat_map(|it| it.pressure.counts(self.now))
            {
                sums.add(area, |sum| sum.recent += recent);
            }
        }
        let busy = |cell: &MapCell| cell.free + cell.waiting + cell.recent;
        let mut sums: Vec<MapCell> = sums.cells.into_values().flatten().collect();
        sums.retain(|cell| busy(cell) > 0);
        sums.sort_by_key(|cell| Reverse(busy(cell)));
        sums.truncate(AREAS_PER_RESPONSE_MAX);
        sums
    }

    /// Returns where the cars and waiting bookings of each cell are, the fullest cells first.
    async fn places(&mut self, cells: &[Arc<Cell>]) -> Vec<MapPlace> {
        let mut places = Vec::new();
        for cell in cells {
            let mut place: Option<MapPlace> = None;
            let mut add = |point| {
                let alone = MapBox { south_west: point, north_east: point };
                let empty = MapPlace { within: alone, count: 0 };
                let MapPlace { within, count } = place.unwrap_or(empty);
                place = Some(MapPlace { within: within.with(point), count: count + 1 });
            };
            self.each_car(cell, None, |car| add(car.point)).await;
            self.waiting_bookings(cell, None)
                .await
                .into_iter()
                .for_each(|booking| add(booking.pickup));
            places.extend(place);
        }
        places.sort_by_key(|place| Reverse(place.count));
        places.truncate(AREAS_PER_RESPONSE_MAX);
        places
    }
}

/// Supply and demand by H3 cell. `None` for cells that do not touch the box.
struct TotalsByCell<'a> {
    resolution: Resolution,
    within: &'a MapBox,
    cells: BTreeMap<CellIndex, Option<MapCell>>,
}

impl TotalsByCell<'_> {
    /// Changes the sums of the cell that contains this one.
    fn add(&mut self, cell: CellIndex, change: impl FnOnce(&mut MapCell)) {
        let parent = cell.parent(self.resolution).unwrap_or(cell);
        let sum = self.cells.entry(parent).or_insert_with(|| {
            let empty = MapCell { cell: parent.into(), free: 0, waiting: 0, recent: 0 };
            touches(parent, self.within).then_some(empty)
        });
        if let Some(sum) = sum {
            change(sum);
        }
    }
}

/// Returns the cells that may have something within `reach_e7` of the box.
fn cells_near<'a>(cells: &'a [Arc<Cell>], within: &MapBox, reach_e7: i64) -> Vec<&'a Cell> {
    let touches = |cell: &&Cell| {
        CellIndex::try_from(cell.ring_key).is_ok_and(|key| may_touch(key, within, reach_e7))
    };
    cells.iter().map(|cell| &**cell).filter(touches).collect()
}

/// Sorts bookings by age and keeps the first [`BOOKINGS_MAX`]. Returns true if there were more.
fn keep_oldest(bookings: &mut Vec<MapBooking>) -> bool {
    bookings.sort_unstable_by_key(|it| (it.booking.created_at(), it.booking));
    let more = bookings.len() > BOOKINGS_MAX;
    bookings.truncate(BOOKINGS_MAX);
    more
}
