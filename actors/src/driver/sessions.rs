//! Registers the sockets of drivers, and returns the offers that a phone may have missed.

use super::Drivers;
use crate::ITEMS_PER_REQUEST_MAX;
use proto::DriverId;
use proto::code::{Code, Refusal};
use proto::record::{Driver, Key};
use proto::rpc::{Push, Session};

impl Drivers {
    /// Stores the socket of a driver who has just connected.
    pub(crate) async fn register_session(
        &self,
        driver: DriverId,
        session: Session,
    ) -> Result<Vec<Push>, Refusal> {
        self.tracker.presence.attach_session(driver, session, self.env.clock.mono());
        let record = self.store.driver(driver).await?;
        Ok(pending_pushes(&self.tracker.with_times_left(record)))
    }

    /// Stores the sockets of a node, and returns the offer that waits for each driver's response.
    pub(crate) fn refresh_sessions(
        &self,
        sessions: Vec<(DriverId, Session)>,
    ) -> Result<Vec<(DriverId, Push)>, Refusal> {
        if sessions.len() > ITEMS_PER_REQUEST_MAX {
            return Err(Code::TooLarge.into());
        }
        let mut pushes = Vec::new();
        let now = self.env.clock.mono();
        for (driver, session) in sessions {
            self.tracker.presence.attach_session(driver, session, now);
            // The driver's actor pushes what this replica applies from now on, so the applied
            // record is enough. If the driver is not registered, or another node leads the
            // partition, there is nothing to push here. A new leader receives the socket as well. A
            // driver without an actor has no offer, or gets it when the actor has recovered.
            if self.actors.contains(driver)
                && let Some(record) = self.store.applied_as_leader::<Driver>(Key::Driver(driver))
            {
                let record = self.tracker.with_times_left(record);
                pushes.extend(pending_pushes(&record).into_iter().map(|push| (driver, push)));
            }
        }
        Ok(pushes)
    }
}

/// Returns what a phone must show when it connects: the offer that waits for a response.
fn pending_pushes(driver: &Driver) -> Vec<Push> {
    driver.offered().cloned().map(Push::Offer).into_iter().collect()
}
