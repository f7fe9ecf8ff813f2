//! Requests about riders and drivers: ratings, contact details, and copies from other regions.

use super::Handlers;
use crate::store::{malformed, read_applied};
use domain::machine::Machine;
use domain::regions;
use domain::rides::history;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Entity};
use proto::record::logins::Person;
use proto::record::notifications::RecipientDetails;
use proto::record::people::party::Party;
use proto::record::regions::PersonCopy;
use proto::record::{Booking, Driver, Key, Trip};
use proto::rpc::{GetDriver, GetRide, HasSocket, RateTrip};
use proto::{DriverId, TripId};

/// Timeout for the node that has the driver's socket, in milliseconds. If it does not respond, the
/// driver gets nothing through that socket either.
const SOCKET_TIMEOUT_MS: u32 = 500;

impl Handlers {
    /// Stores the rating of a trip by one of its parties.
    pub(crate) async fn rate(&self, request: RateTrip) -> Result<(), Refusal> {
        let RateTrip { trip: id, by, stars, idempotency } = request;
        let trip = self.store.trip(id).await?;
        // A trip never changes its parties, so they can be checked before the command.
        let by_driver = match by {
            Party::Rider(rider) if rider == trip.rider => false,
            Party::Driver(driver) if driver == trip.driver => true,
            Party::Rider(_) => return Err(Code::Unauthorized.into()),
            Party::Driver(_) => return Err(Code::UnauthorizedDriver.into()),
        };
        let command = Command::Rate { rider: trip.rider, trip: id, by_driver, stars };
        self.store.commit(idempotency, command).await.map(drop)
    }

    /// Merges a copy into its person. One that changes nothing costs no log entry, which matters
    /// because each change comes back once, and all people come again each day.
    pub(crate) async fn merge_person(&self, copy: Box<PersonCopy>) -> Result<Entity, Refusal> {
        let person = copy.person;
        let group = self.store.partitions.group(person.slot());
        // A record that cannot be read counts as missing, so the copy is proposed.
        let read =
            |key: &[u8]| self.store.partitions.ledger().read_stale(group, key).ok().flatten();
        let ours = Machine::read_copy(person, read).map_err(malformed)?;
        let is_waiting =
            read_applied::<PersonCopy>(&self.store.partitions, Key::DeferredPersonCopy(person))?;
        if is_waiting.is_none()
            && !regions::has_updates(ours.as_ref(), &copy, self.env.clock.wall())
        {
            return Ok(Entity::Nothing);
        }
        let command = Command::MergePerson { copy };
        let is_registered = ours.is_some_and(|ours| !ours.parts.is_empty());
        let (Person::Party(Party::Driver(id)), true) = (person, is_registered) else {
            return self.store.commit(None, command).await;
        };
        self.drivers.change(id, None, command).await.map(|_| Entity::Nothing)
    }

    /// Returns how a party can be reached now.
    pub(super) async fn recipient_details(
        &self,
        party: Party,
    ) -> Result<RecipientDetails, Refusal> {
        let mut reach = self.store.contacts(party).await?;
        if let Party::Driver(driver) = party {
            reach.is_connected = self.is_connected(driver).await;
        }
        Ok(reach)
    }

    /// Returns true if the app of a driver has an open socket. The session that this node knows may
    /// have ended.
    async fn is_connected(&self, driver: DriverId) -> bool {
        let Some(session) = self.drivers.tracker.presence.session(driver) else { return false };
        self.peers.request_within(HasSocket { session }, SOCKET_TIMEOUT_MS).await.unwrap_or(false)
    }

    /// Returns a booking and its trip, after at most one read barrier.
    pub(crate) async fn ride(&self, request: GetRide) -> Result<(Booking, Option<Trip>), Refusal> {
        let GetRide { booking: id, linearizable } = request;
        let applied =
            if linearizable { None } else { self.store.applied_as_leader(Key::Booking(id)) };
        let booking = match applied {
            Some(booking) => booking,
            None => self.store.booking(id).await?,
        };
        let Some(trip) = booking.trip else { return Ok((booking, None)) };
        let trip = self.store.read_or_refuse(Key::Trip(trip), Code::TripNotFound).await?;
        Ok((booking, Some(self.add_driver_details(trip).await?)))
    }

    /// Returns a trip with the name and number of its driver.
    pub(crate) async fn trip_with_driver(&self, id: TripId) -> Result<Trip, Refusal> {
        self.add_driver_details(self.store.trip(id).await?).await
    }

    /// Adds the name and number of the driver to an archived trip. They stay empty if the driver
    /// was erased.
    async fn add_driver_details(&self, mut trip: Trip) -> Result<Trip, Refusal> {
        if history::lacks_driver(&trip) {
            let read = GetDriver { driver: trip.driver };
            match self.peers.request(read).await {
                Ok(Driver { name, profile, .. }) => {
                    (trip.driver_card.name, trip.driver_card.phone) = (name, profile.phone);
                }
                Err(refusal) if refusal.code == Code::DriverNotFound => {}
                // The refusal may name the owner of the driver, who is not that of the trip.
                Err(refusal) => return Err(Refusal::new(Code::Retry, refusal.detail)),
            }
        }
        Ok(trip)
    }
}
