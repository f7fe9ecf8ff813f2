//! The cells of this node by ring key: the direct path of pings and searches. Each cell has an
//! actor, and only that actor removes it.

use super::cell::{Cell, State};
use super::replicas::Topology;
use domain::geo;
use h3o::CellIndex;
use parking_lot::RwLock;
use proto::Point;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Upper bound of the distance from the centre of a ring key to any of its places, in metres.
const CELL_RADIUS_MAX_M: u32 = 4_300;

#[derive(Default)]
pub(super) struct CellTable(RwLock<BTreeMap<u64, Arc<Cell>>>);

impl CellTable {
    pub(super) fn get(&self, ring_key: u64) -> Option<Arc<Cell>> {
        self.0.read().get(&ring_key).cloned()
    }

    /// Returns the cells whose ring keys match.
    pub(super) fn select(&self, matches: impl Fn(u64) -> bool) -> Vec<Arc<Cell>> {
        self.0
            .read()
            .iter()
            .filter(|(key, _)| matches(**key))
            .map(|(_, cell)| Arc::clone(cell))
            .collect()
    }

    /// Returns the cells with these ring keys, nearest first, each with a lower bound of its
    /// distance in metres.
    pub(super) fn by_distance(
        &self,
        from: Point,
        matches: impl Fn(u64) -> bool,
    ) -> Vec<(u32, Arc<Cell>)> {
        let measure = |cell: Arc<Cell>| {
            let center = geo::center_of(CellIndex::try_from(cell.ring_key).ok()?);
            Some((geo::distance_m(from, center).saturating_sub(CELL_RADIUS_MAX_M), cell))
        };
        let mut cells: Vec<_> = self.select(matches).into_iter().filter_map(measure).collect();
        cells.sort_by_key(|(nearest_m, _)| *nearest_m);
        cells
    }

    pub(super) fn get_or_insert(&self, ring_key: u64, topology: &Topology) -> Arc<Cell> {
        let tenancy = topology.env.policy.load().cities().tenancy();
        let empty = || {
            let placement = topology.placement();
            let counted_since = placement.lost_at(ring_key).unwrap_or(placement.since);
            Cell::new(ring_key, tenancy, counted_since)
        };
        Arc::clone(self.0.write().entry(ring_key).or_insert_with(empty))
    }

    /// Closes and removes a cell if `condition` holds, and returns whether it did. No ping gets in
    /// between.
    pub(super) fn remove_if(
        &self,
        cell: &Arc<Cell>,
        condition: impl FnOnce(&State) -> bool,
    ) -> bool {
        let mut cells = self.0.write();
        let mut state = cell.state.lock();
        if !condition(&state) {
            return false;
        }
        state.closed = true;
        if cells.get(&cell.ring_key).is_some_and(|current| Arc::ptr_eq(current, cell)) {
            cells.remove(&cell.ring_key);
        }
        true
    }
}
