//! Decides which cells to split, and which to merge again, from the load of each cell.
//!
//! A ring key is split if its load exceeds its part of a node's share, the heaviest first, down to
//! r8. A cell is merged after it has carried less than half of that for several rounds. Both
//! conditions keep the table unchanged while the load is. The calculation uses only integers and no
//! clock: the caller passes the load of each round.

use super::{SPLITS_MAX, SplitTable};
use h3o::{CellIndex, Resolution};
use std::collections::BTreeMap;

/// The load of each r8 cell, as weight per second.
pub type Loads = BTreeMap<CellIndex, u64>;

/// The limits for splits and merges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// A key with a load up to this is never split, in weight per second.
    pub floor: u64,
    /// The limit of a key is the share of one node divided by this. At 8, a node has at least that
    /// many keys, so that their loads average out. More parts mean more actors and wider searches.
    pub parts: u64,
    /// For how many rounds in a row a cell must carry less than half of the limit before it is
    /// merged.
    pub merge_after_rounds: u32,
    /// Maximum number of splits and merges in one round. Each gives some drivers a new owner.
    pub changes_max: usize,
}

impl Default for Rules {
    /// For a round every 5 s, so a merge takes 40 s of low load.
    fn default() -> Self {
        Self { floor: 10_000, parts: 8, merge_after_rounds: 8, changes_max: 16 }
    }
}

/// A cell to split or merge, and the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    /// The cell, r6 or r7.
    pub cell: CellIndex,
    /// True to split the cell, false to merge it.
    pub split: bool,
    /// The load of the cell, in weight per second.
    pub load: u64,
    /// The limit of a key, in weight per second.
    pub limit: u64,
}

/// The input of one round.
#[derive(Debug, Clone, Copy)]
pub struct Round<'a> {
    /// The load of the cells.
    pub loads: &'a Loads,
    /// True if every member has reported its load. If not, cells may carry more than is known, and
    /// nothing is merged.
    pub complete: bool,
    /// The number of members that share the keys.
    pub members: usize,
}

/// What is remembered from round to round.
#[derive(Debug, Clone)]
pub struct Planner {
    rules: Rules,
    /// Cells that an operator has split. They are never merged.
    pinned: SplitTable,
    /// The smoothed load of each cell, in which each round counts half as much as the next one.
    smoothed_loads: Loads,
    /// For how many rounds a split cell has had a low load.
    low_load_rounds: BTreeMap<CellIndex, u32>,
}

impl Planner {
    /// Creates a planner. The cells of `pinned` are never merged.
    pub const fn new(rules: Rules, pinned: SplitTable) -> Self {
        Self { rules, pinned, smoothed_loads: Loads::new(), low_load_rounds: BTreeMap::new() }
    }

    /// Forgets all loads, after a time without rounds.
    pub fn forget(&mut self) {
        self.smoothed_loads.clear();
        self.low_load_rounds.clear();
    }

    /// Returns the next table and the steps to it, in order. `None` if the table should not change.
    pub fn round(
        &mut self,
        table: &SplitTable,
        seen: Round<'_>,
    ) -> Option<(SplitTable, Vec<Step>)> {
        self.smooth_loads(seen);
        let total = self.smoothed_loads.values().sum::<u64>();
        let keys = (seen.members.max(1) as u64).saturating_mul(self.rules.parts.max(1));
        let limit = (total / keys).max(self.rules.floor);
        let mut next = table.clone();
        let mut steps = Vec::new();
        while steps.len() < self.rules.changes_max
            && let Some(step) = self.hottest_splittable_key(&next, limit)
            && let Ok(split) = SplitTable::new(next.cells().chain([step.cell]))
        {
            next = split;
            steps.push(step);
        }
        self.count_low_load_rounds(table, limit, seen.complete);
        while steps.len() < self.rules.changes_max
            && let Some(step) = self.merge_candidate(&next, limit)
            && let Ok(merged) = SplitTable::new(next.cells().filter(|cell| *cell != step.cell))
        {
            self.low_load_rounds.remove(&step.cell);
            next = merged;
            steps.push(step);
        }
        (!steps.is_empty()).then_some((next, steps))
    }

    fn smooth_loads(&mut self, Round { loads, complete, .. }: Round<'_>) {
        for cell in loads.keys() {
            self.smoothed_loads.entry(*cell).or_default();
        }
        self.smoothed_loads.retain(|cell, smooth| {
            let now = loads.get(cell).copied().unwrap_or(0);
            let mean = smooth.midpoint(now);
            *smooth = if complete { mean } else { mean.max(*smooth) };
            *smooth > 0
        });
    }

    /// Returns the key with the highest load above the limit that can be split; of equal ones the
    /// first.
    fn hottest_splittable_key(&self, table: &SplitTable, limit: u64) -> Option<Step> {
        if table.len() >= SPLITS_MAX {
            return None;
        }
        let mut carried = Loads::new();
        for (cell, load) in &self.smoothed_loads {
            *carried.entry(table.key_cell(*cell)).or_default() += load;
        }
        carried
            .into_iter()
            .filter(|(key, load)| *load > limit && key.resolution() < Resolution::Eight)
            .rev()
            .max_by_key(|(_, load)| *load)
            .map(|(cell, load)| Step { cell, split: true, load, limit })
    }

    fn count_low_load_rounds(&mut self, table: &SplitTable, limit: u64, complete: bool) {
        self.low_load_rounds.retain(|cell, _| table.splits(*cell));
        if complete {
            for cell in table.cells().filter(|cell| !self.pinned.splits(*cell)) {
                let is_calm = self.total_load(cell) < limit.div_ceil(2);
                let rounds = self.low_load_rounds.entry(cell).or_default();
                *rounds = if is_calm { rounds.saturating_add(1) } else { 0 };
            }
        }
    }

    /// Returns a cell that has had a low load for long enough, and has no split children.
    fn merge_candidate(&self, table: &SplitTable, limit: u64) -> Option<Step> {
        let long = self
            .low_load_rounds
            .iter()
            .filter(|(_, rounds)| **rounds >= self.rules.merge_after_rounds);
        let whole = |cell: &CellIndex| {
            !cell.children(Resolution::Seven).any(|part| part != *cell && table.splits(part))
        };
        let cell = long.map(|(cell, _)| *cell).find(whole)?;
        Some(Step { cell, split: false, load: self.total_load(cell), limit })
    }

    /// Returns the load of a whole cell, whether it is split or not.
    fn total_load(&self, cell: CellIndex) -> u64 {
        let inside = cell.children(Resolution::Eight);
        inside.filter_map(|fine| self.smoothed_loads.get(&fine)).sum()
    }
}

#[cfg(test)]
mod tests;
