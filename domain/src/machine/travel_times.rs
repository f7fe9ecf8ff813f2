//! The learned travel times of the cities in a partition.

use super::{Effects, Machine};
use crate::matching::travel_times::learn;
use proto::record::Key;
use proto::record::command::{Entity, Outcome};
use proto::record::matching::travel_times::{Sample, TravelTimesId};

impl Machine {
    pub(super) fn learn_travel_times(
        &mut self,
        id: TravelTimesId,
        samples: Vec<Sample>,
        effects: &mut Effects,
    ) -> Outcome {
        let table = self.travel_times.entry(id).or_default();
        samples.into_iter().for_each(|sample| learn(table, sample));
        effects.changed(Key::TravelTimes(id), Vec::new());
        Ok(Entity::Nothing)
    }

    pub(super) fn forget_travel_times(
        &mut self,
        id: TravelTimesId,
        effects: &mut Effects,
    ) -> Outcome {
        self.travel_times.remove(&id);
        effects.changed(Key::TravelTimes(id), Vec::new());
        Ok(Entity::Nothing)
    }
}
