//! The driver's side of [advice](domain::matching::advice). It changes only soft state, so it needs
//! no actor, and the driver keeps their waiting time.

use super::tracker::DriverTracker;
use proto::code::Refusal;
use proto::record::{Driver, DriverStatus, Key};
use proto::rpc::{AdviseDriver, Push, PushDown};

impl DriverTracker {
    /// Pushes advice to a driver who is still free and rested. Returns true if their socket has it.
    pub(crate) async fn advise(&self, request: AdviseDriver) -> Result<bool, Refusal> {
        let AdviseDriver { driver: id, advice, rested_before } = request;
        let presence = &self.presence;
        let Some(driver) = self.store.applied_as_leader::<Driver>(Key::Driver(id)) else {
            return Ok(false);
        };
        let is_idle = driver.status() == DriverStatus::Free && driver.idle_since < rested_before;
        // This also counts for a driver without a socket. Otherwise three of them would hide all
        // others.
        if !is_idle || !presence.note_advice(id, rested_before, self.env.clock.wall()) {
            return Ok(false);
        }
        self.publish(&driver);
        let Some(session) = presence.session(id) else { return Ok(false) };
        let request = PushDown { session, push: Push::Advice(advice) };
        self.peers.request(request).await
    }
}
