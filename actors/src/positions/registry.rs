//! The cells of this node. The first ping or search of a ring key creates its cell, and later ones
//! find it.

use super::{Cell, CellActor, Message, State};
use crate::Runtime;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use proto::{MonoMs, Slot};
use ractor::{ActorRef, ActorRuntime, ActorStatus};
use std::collections::BTreeMap;
use std::sync::Arc;
use tracing::error;

/// Maximum number of cells on one node, times `cell_replicas`: enough for a country.
/// Invented places can't create more.
const CELLS_MAX: usize = 8_192;

/// The cells by ring key, each with its actor.
#[derive(Default)]
pub(super) struct CellRegistry {
    living: RwLock<BTreeMap<u64, Living>>,
    /// When the loads were last read.
    load_taken: parking_lot::Mutex<Option<MonoMs>>,
}

struct Living {
    cell: Arc<Cell>,
    actor: ActorRef<Message>,
}

impl CellRegistry {
    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<u64, Living>> {
        self.living.read()
    }

    fn write(&self) -> RwLockWriteGuard<'_, BTreeMap<u64, Living>> {
        self.living.write()
    }

    /// Returns the cell of a ring key, or `None` if there is none.
    pub(super) fn find(&self, ring_key: u64) -> Option<Arc<Cell>> {
        self.read().get(&ring_key).map(|living| Arc::clone(&living.cell))
    }

    /// Returns the cells with these ring keys.
    pub(super) fn those(&self, which: impl Fn(u64) -> bool) -> Vec<Arc<Cell>> {
        let living = self.read();
        let those = living.iter().filter(|(key, _)| which(**key));
        those.map(|(_, living)| Arc::clone(&living.cell)).collect()
    }

    /// Sends a message to the actor of a ring key. Returns false if none is running.
    pub(super) fn send_if_running(&self, ring_key: u64, message: Message) -> bool {
        let told = self.read().get(&ring_key).map(|living| living.actor.cast(message).is_ok());
        if told == Some(false) {
            self.bury();
        }
        told == Some(true)
    }

    /// Sends to all actors that the ring or the split table has changed.
    pub(super) fn reowned(&self) {
        let all_live =
            self.read().values().all(|living| living.actor.cast(Message::Reowned).is_ok());
        if !all_live {
            self.bury();
        }
    }

    /// Requests at once the availability of the drivers in this node's cells whose slots match
    /// `which`.
    pub(super) fn query_about(&self, runtime: &Runtime, which: impl Fn(Slot) -> bool) {
        let now = runtime.deps().clock.mono();
        for cell in self.those(|_| true) {
            let mut state = cell.state.lock();
            state.supply.query_about(now, |driver| which(driver.slot()));
            cell.verify(runtime, &mut state, now);
        }
    }

    /// Removes cells whose actor has stopped, because no actor maintains them. The next ping
    /// creates a new cell.
    fn bury(&self) {
        self.write().retain(|_, Living { cell, actor }| {
            let lives = actor.get_status() <= ActorStatus::Running;
            cell.state.lock().left |= !lives;
            lives
        });
    }

    /// Removes a cell if `really` still returns true for it. The actor still handles the messages
    /// in its mailbox.
    pub(super) fn retire_if(
        &self,
        cell: &Arc<Cell>,
        actor: &ActorRef<Message>,
        really: impl FnOnce(&State) -> bool,
    ) {
        let mut living = self.write();
        let mut state = cell.state.lock();
        if !really(&state) {
            return;
        }
        state.left = true;
        if living.get(&cell.ring_key).is_some_and(|known| Arc::ptr_eq(&known.cell, cell)) {
            living.remove(&cell.ring_key);
        }
        drop((living, state));
        // An error means that the actor has already stopped.
        let _stopped = actor.drain();
    }

    pub(super) fn len(&self) -> u64 {
        self.read().len() as u64
    }

    /// Stops all actors.
    pub(super) fn stop(&self) {
        for (_, Living { cell, actor }) in std::mem::take(&mut *self.write()) {
            cell.state.lock().left = true;
            actor.stop(None);
        }
    }
}

impl Runtime {
    /// Returns the cell of a ring key, and creates it if there is none. Returns `None` if the node
    /// has no room ([`CELLS_MAX`]).
    pub(crate) fn cell(&self, ring_key: u64) -> Option<Arc<Cell>> {
        if let Some(cell) = self.0.cells.registry.find(ring_key) {
            return Some(cell);
        }
        let mut living = self.0.cells.registry.write();
        if let Some(Living { cell, .. }) = living.get(&ring_key) {
            return Some(Arc::clone(cell));
        }
        if living.len() >= CELLS_MAX * self.deps().cell_replicas {
            return None;
        }
        let tenancy = self.deps().policy.load().cities().tenancy();
        let cell = Cell::new(ring_key, tenancy, self.placement().since);
        let actor = CellActor { runtime: self.clone(), cell: Arc::clone(&cell) };
        match ActorRuntime::spawn_instant(None, actor, ()) {
            Ok((actor, _join)) => {
                living.insert(ring_key, Living { cell: Arc::clone(&cell), actor });
            }
            // This happens only while the runtime shuts down, and then no caller needs the cell.
            Err(error) => error!(%error, "failed to spawn an actor"),
        }
        Some(cell)
    }

    /// Returns the load per second of each r8 cell that this node owns, since the last call. A ping
    /// counts one, and a search that covered the cell counts
    /// [`SEARCH_LOAD`](domain::positions::index::SEARCH_LOAD). The first call returns nothing.
    pub fn loads(&self) -> Vec<(u64, u64)> {
        let now = self.deps().clock.mono();
        let last = {
            let taken = &self.0.cells.registry.load_taken;
            taken.lock().replace(now)
        };
        let passed_ms = last.map_or(0, |last| now.since(last));
        let view = self.deps().membership.view();
        let owned = |key| view.cell_owner(key) == Some(self.deps().node);
        let mut loads = Vec::new();
        for cell in self.0.cells.registry.those(|_| true) {
            // A copy is reset too. Otherwise it would report the load of hours when it becomes the owner.
            let load = cell.state.lock().supply.take_load();
            if owned(cell.ring_key) {
                loads.extend(load);
            }
        }
        let rate = |load: u64| load.saturating_mul(1_000).checked_div(passed_ms);
        loads.into_iter().filter_map(|(cell, load)| Some((u64::from(cell), rate(load)?))).collect()
    }
}
