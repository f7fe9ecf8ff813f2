//! How riders and drivers are reached outside the app's connection.

use super::Runtime;
use proto::DriverId;
use proto::code::Refusal;
use proto::record::notifications::Reach;
use proto::record::people::party::{Party, Profile};
use proto::rpc::HasSocket;

/// Timeout for the node that has the driver's socket, in milliseconds. If it does not respond, the
/// driver gets nothing through that socket either.
const SOCKET_MS: u32 = 500;

impl Runtime {
    /// Returns how a party can be reached now.
    pub(crate) async fn reach(&self, party: Party) -> Result<Reach, Refusal> {
        let contacts = self.contacts(party).await?;
        let Profile { phone, locale, .. } = match party {
            Party::Rider(rider) => self.rider(rider).await?.profile,
            Party::Driver(driver) => self.driver(driver).await?.profile,
        };
        let is_connected = match party {
            Party::Rider(_) => false,
            Party::Driver(driver) => self.is_connected(driver).await,
        };
        Ok(Reach { contacts, phone, locale, is_connected })
    }

    /// Returns true if the app of a driver has an open socket. The session that this node knows may
    /// have ended.
    async fn is_connected(&self, driver: DriverId) -> bool {
        let Some(session) = self.0.drivers.session(driver) else { return false };
        let context = self.background().within_ms(SOCKET_MS);
        self.deps().router.request(HasSocket { session }, context).await.unwrap_or(false)
    }
}
