//! Groups incoming pings by ring key, so that a cell is locked once for all of its pings in a
//! batch.

use super::Cells;
use super::cell::{Cell, CellClosed};
use crate::ITEMS_PER_REQUEST_MAX;
use membership::View;
use proto::code::{Code, Refusal};
use proto::record::positions::cell::{Ping, PingCounts, PingResult, PingResults};
use proto::record::positions::pings::{BadPing, PingBatch};
use proto::{MonoMs, NodeId};
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// Maximum number of ring keys that are kept from batch to batch. A gateway's city has some fifty.
/// Beyond this number, the groups are built again.
const CACHED_RING_KEYS_MAX: usize = 512;
/// Number of pings whose tiles are prefetched together.
const PREFETCH_BATCH: usize = 16;

/// Pings grouped by ring key. If it is kept from batch to batch, it allocates nothing.
#[derive(Default)]
pub struct PingsByCell {
    of_key: FxHashMap<u64, u32>,
    groups: Vec<CellPings>,
    touched: Vec<u32>,
    /// The versions of the ring and the split table that the owners come from.
    versions: (u64, u64),
}

/// The pings of one ring key.
pub struct CellPings {
    ring_key: u64,
    replicas: Vec<NodeId>,
    /// The cell, once it was needed.
    cell: Option<Arc<Cell>>,
    items: Vec<u32>,
}

impl PingsByCell {
    /// Groups a batch, and removes the pings of the batch before.
    pub fn sort(&mut self, cells: &Cells, pings: &[Ping]) {
        let view = cells.peers.membership.view();
        let versions = (view.ring_version(), view.split_version());
        if self.versions != versions || self.groups.len() > CACHED_RING_KEYS_MAX {
            *self = Self { versions, ..Self::default() };
        }
        for at in self.touched.drain(..) {
            self.groups[at as usize].items.clear();
        }
        for (item, ping) in (0..).zip(pings) {
            // Prefetching lets the waits for memory overlap, as in `positions::index::batch`.
            if item % PREFETCH_BATCH == 0 {
                let some = pings.iter().skip(item).take(PREFETCH_BATCH);
                some.for_each(|ping| cells.topology.prefetch(&view, ping.point));
            }
            let ring_key = cells.topology.ring_key(&view, ping.point);
            let at = *self.of_key.entry(ring_key).or_insert_with(|| {
                self.groups.push(CellPings::new(cells, &view, ring_key));
                u32::try_from(self.groups.len() - 1).unwrap_or(u32::MAX)
            });
            let group = &mut self.groups[at as usize];
            if group.items.is_empty() {
                self.touched.push(at);
            }
            group.items.push(u32::try_from(item).unwrap_or(u32::MAX));
        }
    }

    /// Returns the groups of the last batch.
    pub fn touched(&mut self) -> impl Iterator<Item = &mut CellPings> {
        self.groups.iter_mut().filter(|group| !group.items.is_empty())
    }
}

impl CellPings {
    fn new(cells: &Cells, view: &View, ring_key: u64) -> Self {
        let replicas = cells.topology.replicas_of(view, ring_key);
        Self { ring_key, replicas, cell: None, items: Vec::new() }
    }

    /// Returns the group of a batch that has only this ping.
    pub fn of_one(cells: &Cells, ping: &Ping) -> Self {
        let view = cells.peers.membership.view();
        Self {
            items: vec![0],
            ..Self::new(cells, &view, cells.topology.ring_key(&view, ping.point))
        }
    }

    /// Returns the replicas of the key in this node's ring, the owner first. There is at least one.
    pub fn replicas(&self) -> &[NodeId] {
        &self.replicas
    }

    /// Returns the indices of these pings in the batch.
    pub fn items(&self) -> &[u32] {
        &self.items
    }

    /// Applies the pings to this node's cell, even if it is no replica: the sender's ring may
    /// be newer. If it is older, the cell hands the pings over at its next check of the ring.
    pub fn apply(&mut self, cells: &Cells, pings: &[Ping], results: &mut [PingResult]) {
        // The cell may be removed between the lookup and the lock. The second round creates a new
        // one.
        for _ in 0..2 {
            if self.cell.is_none() {
                self.cell = cells.get_or_create(self.ring_key);
            }
            let Some(cell) = &self.cell else { return };
            match cell.apply(&cells.lookup, cells.env.clock.mono(), pings, &self.items, results) {
                Ok(PingCounts { applied, stale, .. }) => {
                    // Only the owner counts a ping, so that the sum over all nodes has it once.
                    if self.replicas.first() == Some(&cells.env.node) {
                        cells.env.counters.pings_applied.add(applied.into());
                        cells.env.counters.pings_stale.add(stale.into());
                    }
                    return;
                }
                Err(CellClosed) => self.cell = None,
            }
        }
    }
}

impl Cells {
    /// Applies pings of cells of which this node is a replica in the sender's ring.
    pub(crate) fn apply_pings(&self, batch: &PingBatch) -> Result<PingResults, Refusal> {
        let pings = decode(batch)?;
        let mut results = vec![PingResult::Refused; pings.len()];
        let mut groups = PingsByCell::default();
        groups.sort(self, &pings);
        for group in groups.touched() {
            group.apply(self, &pings, &mut results);
        }
        Ok(PingResults::of(&results))
    }

    /// Applies the positions of a hand-over, each as if it had arrived `silent_ms` ago. Otherwise
    /// each change of the ring would make a dead phone look alive again.
    pub(crate) fn apply_copies(&self, batch: &PingBatch, silent_ms: &[u64]) -> Result<(), Refusal> {
        let view = self.peers.membership.view();
        let now = self.env.clock.mono();
        for (ping, silent_ms) in decode(batch)?.into_iter().zip(silent_ms) {
            // On a node that has just started, no position can be older than the process.
            let heard_at = MonoMs(now.0.saturating_sub(*silent_ms));
            let ring_key = self.topology.ring_key(&view, ping.point);
            if let Some(cell) = self.get_or_create(ring_key) {
                // If the cell has just closed, the second round of the hand-over repeats the
                // position.
                let _closed =
                    cell.apply(&self.lookup, heard_at, &[ping], &[0], &mut [PingResult::Refused]);
            }
        }
        Ok(())
    }
}

fn decode(batch: &PingBatch) -> Result<Vec<Ping>, Refusal> {
    if batch.len() > ITEMS_PER_REQUEST_MAX {
        return Err(Code::TooLarge.into());
    }
    let read = batch.iter().collect::<Result<Vec<Ping>, BadPing>>();
    read.map_err(|error| Refusal::new(Code::BadPeer, error.to_string()))
}
