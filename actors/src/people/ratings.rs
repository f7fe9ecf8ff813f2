//! Ratings of trips. The rider's partition stores them. The rating of the driver goes through the
//! rider's outbox.

use crate::Runtime;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::people::party::Party;
use proto::rpc::RateTrip;

impl Runtime {
    /// Stores the rating of a trip by one of its parties.
    pub(crate) async fn rate(&self, request: RateTrip) -> Result<(), Refusal> {
        let RateTrip { trip: id, by, stars, idempotency } = request;
        let trip = self.trip(id).await?;
        // A trip never changes its parties, so they can be checked before the command.
        let by_driver = match by {
            Party::Rider(rider) if rider == trip.rider => false,
            Party::Driver(driver) if driver == trip.driver => true,
            Party::Rider(_) => return Err(Code::Unauthorized.into()),
            Party::Driver(_) => return Err(Code::UnauthorizedDriver.into()),
        };
        let command = Command::Rate { rider: trip.rider, trip: id, by_driver, stars };
        let rider: proto::record::Rider = self.propose(idempotency, command).await?;
        if rider.owed.is_some() {
            self.send_outbox(rider.id);
        }
        Ok(())
    }
}
