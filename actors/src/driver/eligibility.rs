//! Bans a driver who has too many strikes. A driver who is banned or not verified may finish their
//! current trips, but not begin a next ride.

use super::DriverActor;
use crate::penalties::ban_for_strikes;
use crate::supervisor::Context;
use domain::rides::driver::is_ineligible;
use proto::record::command::TripStep;
use proto::record::people::party::Party;
use proto::rpc::OperatorStep;
use std::sync::Arc;
use tracing::debug;

impl DriverActor {
    /// Has the next ride of an ineligible driver replaced. The driver's record is open work while
    /// it has a next ride, so each resync sends this again.
    pub(super) fn drop_next_ride_if_ineligible(&self, ctx: &Context<Self>) {
        let now = self.env.clock.wall();
        let Some(driver) = self.record.as_ref().filter(|it| is_ineligible(it, now)) else { return };
        for trip in
            driver.jobs.iter().filter(|job| driver.is_next(job)).filter_map(|job| job.trip())
        {
            let peers = Arc::clone(&self.peers);
            ctx.spawn(async move {
                let request =
                    OperatorStep { trip, step: TripStep::Replace, staff: None, idempotency: None };
                let _next_resync = peers.request(request).await;
            });
        }
    }

    /// Bans the driver if they have more strikes than `before`, and too many.
    pub(super) async fn penalise(&mut self, ctx: &Context<Self>, before: u8) {
        let Some(driver) = self.record.as_ref().filter(|it| it.strikes > before) else { return };
        let party = Party::Driver(self.id);
        let Some(command) = ban_for_strikes(&self.env, party, driver.city, driver.strikes) else {
            return;
        };
        if let Err(refusal) = self.change(ctx, command, None).await {
            debug!(driver = %self.id, error = %refusal, "failed to ban a driver for strikes");
        }
    }
}
