//! The cursors of the sinks of a partition.

use super::Machine;
use crate::events;
use proto::Slot;
use proto::record::command::{Entity, Outcome};
use proto::record::events::sink::{CursorMove, Cursors};

impl Machine {
    pub(super) fn move_cursors(&mut self, slot: Slot, moves: Vec<CursorMove>) -> Outcome {
        self.update_cursors(slot, |cursors| {
            moves.into_iter().for_each(|step| events::step(cursors, step));
        })
    }

    pub(super) fn remove_cursor(&mut self, slot: Slot, sink: &str) -> Outcome {
        self.update_cursors(slot, |cursors| drop(cursors.sinks.remove(sink)))
    }

    /// Changes the cursors of a partition. A partition without cursors has no record of them.
    fn update_cursors(&mut self, slot: Slot, change: impl FnOnce(&mut Cursors)) -> Outcome {
        let mut cursors = self.cursors.remove(&slot).unwrap_or_default();
        change(&mut cursors);
        if !cursors.sinks.is_empty() {
            self.cursors.insert(slot, cursors.clone());
        }
        Ok(Entity::Cursors(Box::new(cursors)))
    }
}
