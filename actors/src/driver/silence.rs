//! Takes drivers off duty whose phones send no positions.
//!
//! Each cell reports its drivers every 15 s, and forgets a driver a minute after the last position.
//! So a driver whom no cell has reported for two minutes has sent no position for about three. A
//! new leader waits for two minutes before it takes drivers off duty.
//!
//! That is a strike, unless the driver may work in another region.

use super::Drivers;
use super::tracker::LocalAvailability;
use crate::retry::{RETRY_DELAY, retry};
use futures_util::future::join_all;
use proto::record::command::Command;
use proto::record::{Driver, DriverStatus, Duty, Key};
use proto::{DriverId, GroupId, MonoMs, codec};
use std::iter::repeat;
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// How long a driver on duty may be without a report by a cell, in milliseconds.
const SILENCE_TIMEOUT_MS: u64 = 120_000;
/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of drivers who are taken off duty in one check. The others follow in the next.
const OFF_DUTY_PER_CHECK_MAX: usize = 256;
/// Number of drivers that are read at once: some 400 KB.
const DRIVERS_PER_PAGE: usize = 256;

/// Returns the command that takes a silent driver off duty.
fn off_duty(driver: DriverId, has_left: bool) -> Command {
    if has_left {
        Command::SetDuty { driver, online: false }
    } else {
        Command::EndSilentDuty { driver }
    }
}

impl Drivers {
    /// Takes silent drivers off duty, until the runtime stops.
    pub(crate) async fn end_silent_duties(self: Arc<Self>) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = self.env.clock.mono();
            let silent =
                self.tracker.presence.take_silent(now, SILENCE_TIMEOUT_MS, OFF_DUTY_PER_CHECK_MAX);
            join_all(silent.into_iter().map(|driver| self.end_silent_duty(driver, now))).await;
        }
    }

    async fn end_silent_duty(&self, driver: DriverId, now: MonoMs) {
        let Some(LocalAvailability::Authoritative(availability)) =
            self.tracker.local_availability(driver)
        else {
            return;
        };
        if availability.status == DriverStatus::Offline {
            return;
        }
        // If the driver is on a trip, or if this fails, they are checked again later.
        self.tracker.presence.expect_position(driver, now);
        if availability.status == DriverStatus::Accepted {
            return;
        }
        let has_left = (self.may_have_left)(availability.city);
        match self.change(driver, None, off_duty(driver, has_left)).await {
            Ok(_) => debug!(%driver, "took driver off duty: no position updates"),
            Err(refusal) => debug!(%driver, error = %refusal, "failed to take a driver off duty"),
        }
    }

    /// Begins to wait for the positions of a partition's drivers on duty. This node has just become
    /// its leader.
    pub(crate) async fn expect_positions(self: Arc<Self>, group: GroupId) {
        let ledger = self.store.partitions.ledger();
        let leads = || ledger.leadership().borrow().contains_key(&group);
        let mut before: Option<Vec<u8>> = None;
        loop {
            let read = || {
                ledger.page(
                    group,
                    Key::drivers_prefix(),
                    before.clone(),
                    DRIVERS_PER_PAGE,
                    ledger::Reach::Local,
                )
            };
            // A leader that fails to reach a quorum once gets an error, but stays the leader.
            let Ok(page) = retry(repeat(RETRY_DELAY), read, |_| leads()).await else { return };
            let now = self.env.clock.mono();
            for driver in page.iter().filter_map(|(_, it)| codec::decode::<Driver>(it).ok()) {
                if driver.duty == Duty::Online {
                    self.tracker.presence.expect_position(driver.id, now);
                }
            }
            // The greatest key comes first.
            match page.last() {
                Some((last, _)) if page.len() == DRIVERS_PER_PAGE => before = Some(last.clone()),
                Some(_) | None => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_driver_gets_a_strike_unless_they_may_work_in_another_region() {
        let driver = DriverId::from_raw(9);
        assert_eq!(off_duty(driver, false), Command::EndSilentDuty { driver });
        assert_eq!(off_duty(driver, true), Command::SetDuty { driver, online: false });
    }
}
