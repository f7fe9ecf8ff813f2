//! Bans the driver whose message has led to a strike too many.

use super::{DriverActor, State};
use proto::record::people::party::Party;
use tracing::debug;

/// Returns the driver's strikes.
pub(super) fn strikes(state: &State) -> u8 {
    state.driver.as_ref().map_or(0, |driver| driver.strikes)
}

impl DriverActor {
    /// Bans the driver if they have more strikes than `before`, and too many.
    pub(super) async fn penalise(&self, state: &mut State, before: u8) {
        let Some(driver) = state.driver.as_ref().filter(|it| it.strikes > before) else { return };
        let party = Party::Driver(self.id);
        let Some(command) = self.runtime.penalty(party, driver.city, driver.strikes) else {
            return;
        };
        if let Err(refusal) = self.change(state, command, None).await {
            debug!(driver = %self.id, %refusal, "failed to ban a driver for strikes");
        }
        self.leave_next_if_unfit(state);
    }
}
