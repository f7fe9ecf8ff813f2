//! Takes drivers off duty whose phones send no positions.
//!
//! Each cell reports its drivers every 15 s, and forgets a driver a minute after the last position.
//! So a driver whom no cell has reported for two minutes has sent no position for about three. A
//! new leader waits for two minutes before it takes drivers off duty.
//!
//! That is a strike, unless the driver may work in another region.

use crate::Runtime;
use crate::retry::retry;
use crate::store::LocalAvailability;
use futures_util::future::join_all;
use proto::record::command::Command;
use proto::record::{Driver, DriverStatus, Duty, Key};
use proto::{DriverId, GroupId, MonoMs, codec};
use std::iter::repeat;
use std::time::Duration;
use tracing::debug;

/// How long a driver on duty may be without a report by a cell, in milliseconds.
const SILENT_MS: u64 = 120_000;
/// Interval between checks.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Maximum number of drivers who are taken off duty in one check. The others follow in the next.
const AT_ONCE_MAX: usize = 256;
/// Number of drivers that are read at once: some 400 KB.
const PAGE: usize = 256;
/// Pause before a page is read again after an error.
const READ_AGAIN: Duration = Duration::from_secs(1);

/// Returns the command that takes a silent driver off duty.
fn off_duty(driver: DriverId, has_left: bool) -> Command {
    match has_left {
        true => Command::SetDuty { driver, online: false },
        false => Command::EndSilentDuty { driver },
    }
}

impl Runtime {
    /// Takes silent drivers off duty, until the runtime stops.
    pub(crate) async fn end_silent_duties(self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let now = self.deps().clock.mono();
            let silent = self.0.drivers.presence.take_silent(now, SILENT_MS, AT_ONCE_MAX);
            join_all(silent.into_iter().map(|driver| self.end_silent_duty(driver, now))).await;
        }
    }

    async fn end_silent_duty(&self, driver: DriverId, now: MonoMs) {
        let Some(LocalAvailability::Authoritative(availability)) = self.availability(driver) else {
            return;
        };
        if availability.status == DriverStatus::Offline {
            return;
        }
        // If the driver is on a trip, or if this fails, they are checked again later.
        self.0.drivers.presence.expect_position(driver, now);
        if availability.status == DriverStatus::Accepted {
            return;
        }
        let has_left = (self.deps().may_have_left)(availability.city);
        match self.change_driver(driver, None, off_duty(driver, has_left)).await {
            Ok(_) => debug!(%driver, "a driver without positions is off duty"),
            Err(refusal) => debug!(%driver, %refusal, "failed to take a driver off duty"),
        }
    }

    /// Begins to wait for the positions of a partition's drivers on duty. This node has just become
    /// its leader.
    pub(crate) async fn expect_positions(self, group: GroupId) {
        let ledger = self.deps().partitions.ledger();
        let leads = || ledger.leadership().borrow().contains_key(&group);
        let mut before: Option<Vec<u8>> = None;
        loop {
            let read = || ledger.page(group, Key::of_drivers(), before.clone(), PAGE);
            // A leader that fails to reach a quorum once gets an error, but stays the leader.
            let Ok(page) = retry(repeat(READ_AGAIN), read, |_| leads()).await else { return };
            let now = self.deps().clock.mono();
            for driver in page.iter().filter_map(|(_, it)| codec::decode::<Driver>(it).ok()) {
                if driver.duty == Duty::Online {
                    self.0.drivers.presence.expect_position(driver.id, now);
                }
            }
            // The greatest key comes first.
            match page.last() {
                Some((last, _)) if page.len() == PAGE => before = Some(last.clone()),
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
