//! The load of this node's cells, for the planner of the split cells.

use super::Cells;
use std::cmp::Reverse;

/// Maximum number of cells in one response: some 80 KiB, 6,000 km2.
const REPORTED_CELLS_MAX: usize = 8_192;

impl Cells {
    /// Returns the load per second of each r8 cell that this node owns, since the last call. A ping
    /// counts one, and a search that covered the cell counts
    /// [`SEARCH_LOAD`](domain::positions::index::SEARCH_LOAD). The first call returns nothing.
    fn loads(&self) -> Vec<(u64, u64)> {
        let now = self.env.clock.mono();
        let last = self.loads_read_at.lock().replace(now);
        let passed_ms = last.map_or(0, |last| now.since(last));
        let view = self.peers.membership.view();
        let owned = |key| view.cell_owner(key) == Some(self.env.node);
        let mut loads = Vec::new();
        for cell in self.table.select(|_| true) {
            // A copy is reset too. Otherwise it would report the load of hours when it becomes the
            // owner.
            let load = cell.state.lock().supply.take_load();
            if owned(cell.ring_key) {
                loads.extend(load);
            }
        }
        let rate = |load: u64| load.saturating_mul(1_000).checked_div(passed_ms);
        loads.into_iter().filter_map(|(cell, load)| Some((u64::from(cell), rate(load)?))).collect()
    }

    /// Returns the r8 cells with the highest load on this node, with their load per second.
    pub(crate) fn busiest(&self) -> Vec<(u64, u64)> {
        busiest(self.loads(), REPORTED_CELLS_MAX)
    }
}

fn busiest(mut loads: Vec<(u64, u64)>, max: usize) -> Vec<(u64, u64)> {
    loads.retain(|(_, load)| *load > 0);
    if loads.len() > max {
        loads.select_nth_unstable_by_key(max, |(cell, load)| (Reverse(*load), *cell));
        loads.truncate(max);
    }
    loads
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_cells_are_reported_and_no_idle_ones() {
        let loads: Vec<(u64, u64)> = (0..100).map(|cell| (cell, cell % 50)).collect();
        let mut reported = busiest(loads.clone(), 4);
        reported.sort_unstable();
        assert_eq!(reported, [(48, 48), (49, 49), (98, 48), (99, 49)]);
        assert_eq!(busiest(loads, 1_000).len(), 98);
    }
}
