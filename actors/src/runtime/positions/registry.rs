//! The cells of this node. The first ping or search of a ring key creates its cell, and later ones
//! find it.

use super::{Cell, Message, Shell, State};
use crate::runtime::Runtime;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use proto::{MonoMs, Slot};
use ractor::{ActorRef, ActorRuntime, ActorStatus};
use std::collections::BTreeMap;
use std::sync::Arc;
use tracing::error;

/// Maximum number of cells on one node, enough for a country. Invented places can't create more.
const CELLS_MAX: usize = 8_192;

/// The cells by ring key, each with its shell.
#[derive(Default)]
pub(super) struct CellRegistry {
    living: RwLock<BTreeMap<u64, Living>>,
    /// When the loads were last read.
    load_taken: parking_lot::Mutex<Option<MonoMs>>,
}

struct Living {
    cell: Arc<Cell>,
    shell: ActorRef<Message>,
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

    /// Sends a message to the shell of a ring key. Returns false if none is running.
    pub(super) fn send_if_running(&self, ring_key: u64, message: Message) -> bool {
        let told = self.read().get(&ring_key).map(|living| living.shell.cast(message).is_ok());
        if told == Some(false) {
            self.bury();
        }
        told == Some(true)
    }

    /// Sends to all shells that the ring or the split table has changed.
    pub(super) fn reowned(&self) {
        let all_live =
            self.read().values().all(|living| living.shell.cast(Message::Reowned).is_ok());
        if !all_live {
            self.bury();
        }
    }

    /// Requests at once the availability of the drivers in this node's cells whose slots match
    /// `which`.
    pub(super) fn ask_about(&self, runtime: &Runtime, which: impl Fn(Slot) -> bool) {
        let now = runtime.world().clock.mono();
        for cell in self.those(|_| true) {
            let mut state = cell.state.lock();
            state.supply.ask_about(now, |driver| which(driver.slot()));
            cell.verify(runtime, &mut state, now);
        }
    }

    /// Removes cells whose shell has stopped, because no shell maintains them. The next ping
    /// creates a new cell.
    fn bury(&self) {
        self.write().retain(|_, Living { cell, shell }| {
            let lives = shell.get_status() <= ActorStatus::Running;
            cell.state.lock().left |= !lives;
            lives
        });
    }

    /// Removes a cell if `really` still returns true for it. The shell still handles the messages
    /// in its mailbox.
    pub(super) fn retire_if(
        &self,
        cell: &Arc<Cell>,
        shell: &ActorRef<Message>,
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
        // An error means that the shell has already stopped.
        let _stopped = shell.drain();
    }

    pub(super) fn len(&self) -> u64 {
        self.read().len() as u64
    }

    /// Stops all shells.
    pub(super) fn stop(&self) {
        for (_, Living { cell, shell }) in std::mem::take(&mut *self.write()) {
            cell.state.lock().left = true;
            shell.stop(None);
        }
    }
}

impl Runtime {
    /// Returns the cell of a ring key, and creates it if there is none. Returns `None` if the node
    /// already has [`CELLS_MAX`] cells.
    pub(crate) fn cell(&self, ring_key: u64) -> Option<Arc<Cell>> {
        if let Some(cell) = self.0.cells.registry.find(ring_key) {
            return Some(cell);
        }
        let mut living = self.0.cells.registry.write();
        if let Some(Living { cell, .. }) = living.get(&ring_key) {
            return Some(Arc::clone(cell));
        }
        if living.len() >= CELLS_MAX {
            return None;
        }
        let now = self.world().clock.mono();
        let owner_since = self.0.cells.ring_since(&self.world().membership.view(), now);
        let cell = Cell::new(ring_key, now, owner_since);
        let shell = Shell { runtime: self.clone(), cell: Arc::clone(&cell) };
        match ActorRuntime::spawn_instant(None, shell, ()) {
            Ok((shell, _join)) => {
                living.insert(ring_key, Living { cell: Arc::clone(&cell), shell });
            }
            // This happens only while the runtime shuts down, and then no caller needs the cell.
            Err(error) => error!(%error, "failed to spawn a shell"),
        }
        Some(cell)
    }

    /// Returns the load per second of each r8 cell that this node owns, since the last call. A ping
    /// counts one, and a search that covered the cell counts
    /// [`SEARCH_LOAD`](crate::positions::index::SEARCH_LOAD). The first call returns nothing.
    pub fn loads(&self) -> Vec<(u64, u64)> {
        let now = self.world().clock.mono();
        let last = {
            let taken = &self.0.cells.registry.load_taken;
            taken.lock().replace(now)
        };
        let passed_ms = last.map_or(0, |last| now.since(last));
        let view = self.world().membership.view();
        let owned = |key| view.cell_owner(key) == Some(self.world().node);
        let cells = self.0.cells.registry.those(owned);
        let loads = cells.iter().flat_map(|cell| cell.state.lock().supply.take_load());
        let rate = |load: u64| load.saturating_mul(1_000).checked_div(passed_ms);
        loads.filter_map(|(cell, load)| Some((u64::from(cell), rate(load)?))).collect()
    }
}
