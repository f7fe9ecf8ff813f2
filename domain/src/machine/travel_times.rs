//! The learned travel times of the cities in a partition.

use super::Machine;
use crate::matching::travel_times::learn;
use proto::record::command::{Entity, Outcome};
use proto::record::matching::travel_times::{Sample, TravelTimesId};

impl Machine {
    pub(super) fn learn_travel_times(
        &mut self,
        id: TravelTimesId,
        samples: Vec<Sample>,
    ) -> Outcome {
        let table = self.travel_times.edit_or_default(id);
        samples.into_iter().for_each(|sample| learn(table, sample));
        Ok(Entity::Nothing)
    }

    pub(super) fn forget_travel_times(&mut self, id: TravelTimesId) -> Outcome {
        self.travel_times.remove(&id);
        Ok(Entity::Nothing)
    }
}
