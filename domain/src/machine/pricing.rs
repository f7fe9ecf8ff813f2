//! The surge tables of the cities in a partition.

use super::{Effects, Machine};
use crate::pricing::unserved::SNAPSHOT_MINUTES;
use proto::codec;
use proto::record::Key;
use proto::record::command::{Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::pricing::surge::SurgeTable;

impl Machine {
    /// Stores the table of a minute, unless there is one. The table before it stays, because it
    /// applies until that minute begins. All others leave the state. Later ones come from a leader
    /// whose clock was ahead.
    pub(super) fn set_surge(&mut self, surge_table: SurgeTable, effects: &mut Effects) -> Outcome {
        let SurgeTable { city, minute, .. } = surge_table;
        if self.surge_tables.contains_key(&(city, minute)) {
            return Ok(Entity::Nothing);
        }
        let known =
            self.surge_tables.keys_in((city, 0)..=(city, u64::MAX)).map(|(_, minute)| minute);
        let mut old: Vec<u64> = known.collect();
        if let Some(before) = old.iter().rposition(|known| *known < minute) {
            old.remove(before);
        }
        for minute in old {
            let key = Key::SurgeTable(city, minute);
            let left = self.surge_tables.remove(&(city, minute));
            if let Some(left) = left.filter(|_| minute.is_multiple_of(SNAPSHOT_MINUTES)) {
                effects.archive(None, key, codec::encode(&left));
            }
        }
        self.surge_tables.insert((city, minute), surge_table);
        // A message is made from its table, maybe hours later. Only these tables are still there.
        let counted = minute.is_multiple_of(SNAPSHOT_MINUTES).then_some(EventKind::SupplyCounted);
        effects.emit(Key::SurgeTable(city, minute), counted);
        Ok(Entity::Nothing)
    }
}
