//! Supply and demand by area, as counted by this node's cells.

use super::Cells;
use super::cell::Cell;
use crate::ITEMS_PER_REQUEST_MAX;
use h3o::{CellIndex, Resolution};
use proto::code::{Code, Refusal};
use proto::record::VehicleType;
use proto::record::pricing::surge::ROWS_MAX;
use proto::rpc::{AreaCount, AreaSet};
use proto::{MonoMs, Scope};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Cells {
    /// Returns what this node's cells count of a scope in some areas. Several ring keys, and so
    /// several nodes, may share an area. Their counts add up.
    pub(crate) fn areas(&self, scope: Scope, of: AreaSet) -> Result<Vec<AreaCount>, Refusal> {
        let view = self.peers.membership.view();
        let now = self.env.clock.mono();
        // The owner of a cell counts it, not the nodes with copies.
        let owned = |key: u64| view.cell_owner(key) == Some(self.env.node);
        match of {
            AreaSet::Cells(areas) if areas.len() > ITEMS_PER_REQUEST_MAX => {
                Err(Code::TooLarge.into())
            }
            AreaSet::Cells(areas) => {
                let areas: BTreeSet<CellIndex> =
                    areas.into_iter().filter_map(|area| CellIndex::try_from(area).ok()).collect();
                let inside = areas.iter().flat_map(|area| area.children(Resolution::Eight));
                let ring_keys: BTreeSet<u64> = inside.map(|cell| view.ring_key(cell)).collect();
                let ring_keys = ring_keys.into_iter().filter(|key| owned(*key));
                let cells = ring_keys.filter_map(|key| self.table.get(key)).collect();
                Ok(sum_by_area(cells, scope, now, |area| areas.contains(&area)))
            }
            AreaSet::City(city) => {
                let policy = self.env.policy.load_full();
                let cells = self.table.select(owned);
                let mut counts =
                    sum_by_area(cells, scope, now, |area| policy.cities().has_area(city, area));
                counts.retain(|it| it.is_new || it.drivers > 0 || it.requested > 0 || it.left > 0);
                if counts.len() > ROWS_MAX {
                    counts.sort_by_key(|it| Reverse(it.requested));
                    counts.truncate(ROWS_MAX);
                }
                Ok(counts)
            }
        }
    }
}

/// Adds up the counts of some cells, by area and vehicle type.
fn sum_by_area(
    cells: Vec<Arc<Cell>>,
    scope: Scope,
    now: MonoMs,
    wanted: impl Fn(CellIndex) -> bool,
) -> Vec<AreaCount> {
    let mut sums: BTreeMap<(CellIndex, VehicleType), AreaCount> = BTreeMap::new();
    for cell in cells {
        // A cell shows each of its areas many times.
        let mut known: BTreeMap<CellIndex, bool> = BTreeMap::new();
        cell.count_areas(scope, now, |area, kind, count| {
            if *known.entry(area).or_insert_with(|| wanted(area)) {
                let empty = AreaCount { area: area.into(), kind, ..AreaCount::default() };
                sums.entry((area, kind)).or_insert(empty).add(&count);
            }
        });
    }
    sums.into_values().collect()
}
