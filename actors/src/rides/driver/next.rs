//! A driver who is banned or not verified may finish the trips that they are on, but not begin a next ride.

use super::{DriverActor, State};
use domain::rides::driver::is_unfit;
use proto::record::command::TripStep;
use proto::rpc::OperatorStep;

impl DriverActor {
    /// Has the next ride of such a driver replaced. The driver's record is open work while it has a next
    /// ride, so each scan sends this again.
    pub(super) fn leave_next_if_unfit(&self, state: &State) {
        let now = self.runtime.deps().clock.wall();
        let Some(driver) = state.driver.as_ref().filter(|it| is_unfit(it, now)) else { return };
        for trip in
            driver.jobs.iter().filter(|job| driver.is_next(job)).filter_map(|job| job.trip())
        {
            let runtime = self.runtime.clone();
            tokio::spawn(async move {
                let request =
                    OperatorStep { trip, step: TripStep::Replace, staff: None, idempotency: None };
                let _next_scan = runtime.deps().router.request(request, runtime.background()).await;
            });
        }
    }
}
