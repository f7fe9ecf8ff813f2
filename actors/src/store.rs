//! The actors' typed interface to the ledger, our replicated store. It encodes commands, decodes
//! records, and converts all errors to [`Refusal`].
//!
//! Old records may be in the archive database. Only async reads look there, and they fail with
//! `RETRY` while it is unavailable. Sync reads never wait for it, and are for live work. The
//! module `history` has the reads of lists, and of many records at once.

use crate::deps::{Fencing, Notifications};
use crate::env::Env;
use crate::supervisor::{FailPoint, FailPoints};
use domain::admin::{desk, listing};
use domain::machine::Machine;
use domain::machine::idempotency::{RETENTION_MS, ResponseKeys, replay_response};
use domain::payments::accounts;
use domain::rides::booking::reassign;
use ledger::{Ledger, Partitions, Refused, Selected};
use proto::code::{Code, Refusal};
use proto::machine::StateMachine;
use proto::record::admin::desk::JobPage;
use proto::record::admin::list::{ListPage, ListQuery};
use proto::record::command::{Command, Entity, Idempotency, Outcome, Proposal, StoredResponse};
use proto::record::logins::{Logins, Person};
use proto::record::matching::travel_times::{TravelTimes, TravelTimesId};
use proto::record::notifications::{Contacts, RecipientDetails};
use proto::record::payments::Accounts;
use proto::record::people::notes::Notes;
use proto::record::people::party::{Party, Profile};
use proto::record::rides::trail::TrailPiece;
use proto::record::{Booking, Driver, Key, Payment, Queue, Rider, Trip};
use proto::rpc::ListJobs;
use proto::{
    BookingId, DriverId, GroupId, PaymentId, RiderId, Scope, Slot, TripId, WallMs, ZoneId, codec,
};
use serde::de::DeserializeOwned;
use std::any::Any;
use std::sync::Arc;

/// A type that the ledger stores under a [`Key`].
pub(crate) trait Record: DeserializeOwned + Clone + Any {}

impl<T: DeserializeOwned + Clone + Any> Record for T {}

/// Converts a ledger error to the error that clients get.
pub fn refusal(refused: Refused) -> Refusal {
    let detail = refused.to_string();
    match refused {
        Refused::NotLeader { hint } => {
            Refusal { owner: hint, ..Refusal::new(Code::NotOwner, detail) }
        }
        Refused::Overloaded => Refusal::new(Code::Overloaded, detail),
        Refused::BelowFloor { .. } => Refusal::new(Code::NotReady, detail),
        Refused::TooLarge => Refusal::new(Code::TooLarge, detail),
        Refused::Unknown | Refused::Offloaded | Refused::ArchiveUnavailable => {
            Refusal::new(Code::Retry, detail)
        }
    }
}

pub(crate) fn malformed(error: impl std::fmt::Display) -> Refusal {
    Refusal::new(Code::Retry, format!("unexpected response from the ledger: {error}"))
}

/// Decodes an archived batch of a trip's GPS points.
pub(crate) fn decode_trail_piece(entry: ledger::Pair) -> Result<(WallMs, TrailPiece), Refusal> {
    let (key, piece) = entry;
    let Ok(Key::TripTrail(_, at)) = Key::from_bytes(&key) else {
        return Err(malformed("not a piece of a trail"));
    };
    Ok((at, codec::decode(&piece).map_err(malformed)?))
}

/// Reads from the state machine of the local replica. The result may be stale.
///
/// # Errors
/// If this node has no replica of the partition.
pub fn inspect<T>(
    partitions: &Partitions,
    slot: Slot,
    read: impl Fn(&Machine) -> Option<T>,
) -> Result<Option<T>, Refusal> {
    let mut found = None;
    let mut reader = |machine: &dyn Any| found = read(downcast(machine));
    partitions.ledger().inspect(partitions.group(slot), &mut reader).map_err(refusal)?;
    Ok(found)
}

fn downcast(machine: &dyn Any) -> &Machine {
    machine.downcast_ref().expect("each partition has this state machine")
}

/// Reads a live or archived record from the local replica. The result may be stale. Fails with
/// `RETRY` if the record may be in the archive database.
pub(crate) fn read_applied<T: Record>(
    partitions: &Partitions,
    key: Key,
) -> Result<Option<T>, Refusal> {
    if let Some(record) = inspect(partitions, key.slot(), |machine| machine.cloned(key))? {
        return Ok(Some(record));
    }
    let bytes = partitions.ledger().read_stale(partitions.group(key.slot()), &key.to_bytes());
    bytes.map_err(refusal)?.map(|bytes| codec::decode(&bytes).map_err(malformed)).transpose()
}

/// Returns the live records that `find` selects from a partition's indexes, linearizable.
///
/// # Errors
/// If this node cannot confirm that it leads the partition.
pub async fn select(
    ledger: &dyn Ledger,
    group: GroupId,
    find: impl Fn(&Machine) -> Vec<Key> + Sync,
) -> Result<Selected, Refusal> {
    let selector = |machine: &dyn Any| -> Vec<Vec<u8>> {
        find(downcast(machine)).into_iter().map(Key::to_bytes).collect()
    };
    ledger.select(group, &selector).await.map_err(refusal)
}

/// The stored response for an idempotency key, from either the state machine or the archive.
enum LocatedResponse {
    Live(StoredResponse),
    Archived(StoredResponse),
}

/// Looks up the stored response for an idempotency key in the local replica. The archive is read
/// last, so that a response that is archived between the two reads is still found.
fn stored_response(
    partitions: &Partitions,
    party: Party,
    key: u64,
) -> Result<Option<LocatedResponse>, Refusal> {
    match inspect(partitions, party.slot(), |machine| machine.stored_response(party, key))? {
        Some(response) => Ok(Some(LocatedResponse::Live(response))),
        None => Ok(read_applied(partitions, party.old_key(key))?.map(LocatedResponse::Archived)),
    }
}

/// Returns true if this node's replica has a response to a rider's idempotency key.
///
/// # Errors
/// If this node has no replica of the rider's partition, or cannot read its archive.
pub fn has_responded(partitions: &Partitions, rider: RiderId, key: u64) -> Result<bool, Refusal> {
    Ok(stored_response(partitions, Party::Rider(rider), key)?.is_some())
}

/// Typed reads and proposals. Reads that are named after a record are linearizable, and those whose
/// names begin with `read_` trust the local replica.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) env: Arc<Env>,
    pub(crate) partitions: Partitions,
    pub(crate) notifications: Arc<dyn Notifications>,
    pub(crate) fencing: Arc<dyn Fencing>,
    pub(crate) fail_points: FailPoints,
}

impl Store {
    /// Proposes a command to the partition of the record that it changes. Once the command is
    /// committed, returns that record.
    pub(crate) async fn propose<T: TryFrom<Entity, Error = Refusal>>(
        &self,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<T, Refusal> {
        self.commit(idempotency, command).await?.try_into()
    }

    /// Like [`propose`](Self::propose), but returns the record as an [`Entity`] of any type.
    pub(crate) async fn commit(
        &self,
        idempotency: Option<Idempotency>,
        mut command: Command,
    ) -> Result<Entity, Refusal> {
        // Rides under way come first. On a busy node, all other commands share frames and syncs.
        if !matches!(command, Command::StepTrip { .. }) {
            self.env.pace.next_round(&*self.env.clock).await;
        }
        if let Some(check) = self.fencing.check(&mut command) {
            check.await?;
        }
        let partitions = &self.partitions;
        let group = partitions.group(command.subject().slot());
        let mut proposal = Proposal::new(idempotency, command);
        proposal.secret = proposal.command.needs_secret().then(|| self.env.rng.secret());
        if let Some(idempotency) = idempotency {
            // The state machine detects a repeated request by its stored response, but cannot read
            // the archive, to which old responses move. So look the key up here, and tell the state
            // machine up to which log position there is no response. Read that position first, so
            // that the lookup covers everything up to it.
            let (mut searched_until, _) =
                partitions.ledger().applied_until(group).map_err(refusal)?;
            let party = self.idempotency_owner(proposal.command.subject()).await?;
            let stored = party.map(|party| stored_response(partitions, party, idempotency.key));
            let now = self.env.clock.trusted();
            match stored.transpose()?.flatten() {
                Some(LocatedResponse::Live(response)) if now.since(response.at) <= RETENTION_MS => {
                    searched_until = response.position.saturating_sub(1);
                }
                Some(LocatedResponse::Archived(response)) => {
                    if let Some(outcome) = replay_response(&response, idempotency, now) {
                        return Ok(outcome?);
                    }
                }
                Some(LocatedResponse::Live(_)) | None => {}
            }
            proposal.searched_until = Some(searched_until);
        }
        let bytes = codec::encode(&proposal);
        let committed = partitions.ledger().propose(group, bytes).await.map_err(refusal)?;
        self.fail_points.check(FailPoint::AfterCommit);
        let outcome: Outcome = codec::decode(&committed.outcome).map_err(malformed)?;
        let outcome = match outcome {
            Err(Code::BookingNotFound | Code::TripNotFound) => {
                Box::pin(self.respond_from_history(committed.at, proposal)).await?
            }
            outcome => outcome,
        };
        Ok(outcome?)
    }

    /// Returns the rider or driver under whom the idempotency keys for a record are stored. `None`
    /// if there is no such record.
    ///
    /// An evicted payment must be fetched. Otherwise its payer's archived responses would not be
    /// searched, and a repeated refund would be paid twice.
    #[expect(clippy::wildcard_enum_match_arm, reason = "clients change no other records")]
    async fn idempotency_owner(&self, subject: Key) -> Result<Option<Party>, Refusal> {
        let rider = match subject {
            Key::Driver(id) => return Ok(Some(Party::Driver(id))),
            Key::Rider(id) => Some(id),
            Key::Booking(_) => self.read_one(subject).await?.map(|it: Booking| it.rider),
            Key::Trip(_) => self.read_one(subject).await?.map(|it: Trip| it.rider),
            Key::Payment(_) => self.read_one(subject).await?.map(|it: Payment| it.payer),
            _ => None,
        };
        Ok(rider.map(Party::Rider))
    }

    /// Handles a command for a booking that is already archived, and so can no longer change. A
    /// repeated request gets its stored response. Any other command runs on a temporary copy of the
    /// booking, only to compute its response.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only rides are archived and changed")]
    async fn respond_from_history(
        &self,
        at: WallMs,
        proposal: Proposal,
    ) -> Result<Outcome, Refusal> {
        let Proposal { idempotency, command, .. } = proposal;
        let booking = match command.subject() {
            Key::Booking(id) => id,
            Key::Trip(id) => self.trip(id).await?.booking,
            _ => return Err(malformed("not a booking")),
        };
        let booking = self.booking(booking).await?;
        if let Some(idempotency) = idempotency
            && let Some(outcome) = self.previous_response(booking.rider, idempotency).await?
        {
            return Ok(outcome);
        }
        let mut trips = Vec::new();
        for trip in reassign::trips(&booking) {
            trips.push(self.read_or_refuse(Key::Trip(trip), Code::TripNotFound).await?);
        }
        Ok(Machine::respond_from_history(at, booking, trips, command))
    }

    /// Returns the stored response if a rider has used this idempotency key before. It also
    /// searches the archive.
    pub(crate) async fn previous_response(
        &self,
        rider: RiderId,
        idempotency: Idempotency,
    ) -> Result<Option<Outcome>, Refusal> {
        let at = self.env.clock.trusted();
        let party = Party::Rider(rider);
        let response = match self.find(party.key(idempotency.key)).await? {
            None => read_applied(&self.partitions, party.old_key(idempotency.key))?,
            live => live,
        };
        Ok(response.and_then(|response| replay_response(&response, idempotency, at)))
    }

    /// Returns a page of a partition's live (not yet archived) records.
    pub(crate) async fn list(&self, query: &ListQuery) -> Result<ListPage, Refusal> {
        let (ledger, group) = (self.partitions.ledger(), self.partitions.group(query.slot));
        let now = self.env.clock.wall();
        let page = if Machine::has_index(&query.of) {
            let found = select(ledger, group, |machine| machine.listed(query)).await?;
            listing::page(query, now, found.records(), |key| found.live.get(&key.to_bytes()))
        } else {
            let live = ledger.live(group).await.map_err(refusal)?;
            let records = live.starting_at(listing::first_key(query).to_bytes());
            listing::page(query, now, records, |key| live.get(&key.to_bytes()))
        };
        page.map_err(malformed)
    }

    /// Returns a partition's most urgent bookings, for display to human dispatchers.
    pub(crate) async fn jobs(&self, request: ListJobs) -> Result<JobPage, Refusal> {
        let (query, text) = (request.query, request.text.as_ref());
        let (ledger, group) = (self.partitions.ledger(), self.partitions.group(query.slot));
        let now = self.env.clock.wall();
        let count = desk::jobs_to_read(query, text);
        let found = select(ledger, group, |machine| machine.urgent_jobs(query, now, count)).await?;
        let records = found.records();
        desk::page(query, text, now, records, |key| found.live.get(&key.to_bytes()))
            .map_err(malformed)
    }

    /// Proposes a command for a payment. If the payment has been completed and archived meanwhile,
    /// returns it unchanged.
    pub(crate) async fn propose_payment(
        &self,
        payment: PaymentId,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<Payment, Refusal> {
        match self.propose(idempotency, command).await {
            Err(refusal) if refusal.code == Code::PaymentNotFound => self.payment(payment).await,
            proposed => proposed,
        }
    }

    /// Returns the bookkeeping accounts within `scope`, summed over the partition that contains
    /// `slot`.
    pub(crate) async fn accounts(&self, slot: Slot, scope: Scope) -> Result<Accounts, Refusal> {
        let partitions = &self.partitions;
        let live = partitions.ledger().live(partitions.group(slot)).await.map_err(refusal)?;
        let first = Key::accounts_prefix();
        let mut all = Accounts::default();
        let entries =
            live.starting_at(first.clone()).take_while(|(key, _)| key.starts_with(&first));
        for (key, value) in entries {
            if scope.owns(Key::from_bytes(key).map_err(malformed)?.slot()) {
                accounts::merge(&mut all, &codec::decode(value).map_err(malformed)?);
            }
        }
        Ok(all)
    }

    async fn read<T: DeserializeOwned>(&self, key: Key, missing: Code) -> Result<T, Refusal> {
        self.find(key).await?.ok_or_else(|| missing.into())
    }

    /// Reads a live or recent record from the local replica, without a quorum. The record may be
    /// stale, but it reflects every event that the caller has already read on this node.
    ///
    /// `None` does not prove that a record is absent, because an old one may be in the archive
    /// database. For an id that a client has sent, use [`Self::read_or_refuse`].
    pub(crate) fn read_local<T: Record>(&self, key: Key) -> Option<T> {
        read_applied(&self.partitions, key).ok()?
    }

    /// Reads a booking, trip, driver, payment or refund from the local replica, unless it has moved
    /// to the history. The record is at least as new as the command that has woken the caller.
    pub(crate) fn read_live<T: Record>(&self, key: Key) -> Option<T> {
        inspect(&self.partitions, key.slot(), |machine| machine.cloned(key)).ok()?
    }

    /// Returns [`Machine::unreleased_trips`] from the local replica.
    pub(crate) fn unreleased_trips(
        &self,
        rider: RiderId,
    ) -> Result<Vec<(BookingId, TripId)>, Refusal> {
        let read = |machine: &Machine| Some(machine.unreleased_trips(rider));
        Ok(inspect(&self.partitions, rider.slot(), read)?.unwrap_or_default())
    }

    /// Returns the drivers whom the rider of a booking never gets, from the local replica.
    pub(crate) fn avoided_drivers(&self, booking: BookingId) -> Vec<DriverId> {
        let read = |machine: &Machine| Some(machine.avoided_drivers(booking));
        inspect(&self.partitions, booking.slot(), read).ok().flatten().unwrap_or_default()
    }

    /// Returns the keys with unfinished work in a partition, from the local replica.
    pub(crate) fn read_open_work(&self, group: GroupId) -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        let mut reader = |machine: &dyn Any| keys = downcast(machine).open_work();
        let _no_replica = self.partitions.ledger().inspect(group, &mut reader);
        keys
    }

    /// Returns true if this node leads the partition of a slot, as far as it knows.
    pub(crate) fn leads(&self, slot: Slot) -> bool {
        self.partitions.leader(slot) == Some(self.env.node)
    }

    /// Like [`Self::read_local`], but returns `None` unless this node leads the record's partition.
    /// The record is stale only if this node has lost the leadership without noticing yet.
    pub(crate) fn applied_as_leader<T: Record>(&self, key: Key) -> Option<T> {
        self.leads(key.slot()).then(|| self.read_local(key))?
    }

    async fn find<T: DeserializeOwned>(&self, key: Key) -> Result<Option<T>, Refusal> {
        let partitions = &self.partitions;
        let group = partitions.group(key.slot());
        let bytes = partitions.ledger().read(group, key.to_bytes()).await.map_err(refusal)?;
        bytes.map(|bytes| codec::decode(&bytes).map_err(malformed)).transpose()
    }

    pub(crate) async fn driver(&self, id: DriverId) -> Result<Driver, Refusal> {
        self.read(Key::Driver(id), Code::DriverNotFound).await
    }

    pub(crate) async fn rider(&self, id: RiderId) -> Result<Rider, Refusal> {
        self.read(Key::Rider(id), Code::RiderNotFound).await
    }

    pub(crate) async fn booking(&self, id: BookingId) -> Result<Booking, Refusal> {
        self.read(Key::Booking(id), Code::BookingNotFound).await
    }

    pub(crate) async fn trip(&self, id: TripId) -> Result<Trip, Refusal> {
        self.read(Key::Trip(id), Code::TripNotFound).await
    }

    pub(crate) async fn payment(&self, id: PaymentId) -> Result<Payment, Refusal> {
        self.read(Key::Payment(id), Code::PaymentNotFound).await
    }

    /// Returns the contact details of a rider or driver. `is_connected` is always false, because
    /// connections are not stored in the ledger.
    pub(crate) async fn contacts(&self, party: Party) -> Result<RecipientDetails, Refusal> {
        let Profile { phone, locale, .. } = match party {
            Party::Rider(rider) => self.rider(rider).await?.profile,
            Party::Driver(driver) => self.driver(driver).await?.profile,
        };
        let contacts: Contacts =
            read_applied(&self.partitions, Key::Contacts(party))?.unwrap_or_default();
        Ok(RecipientDetails { contacts, phone, locale, is_connected: false })
    }

    pub(crate) async fn notes(&self, party: Party) -> Result<Notes, Refusal> {
        match party {
            Party::Rider(rider) => drop(self.rider(rider).await?),
            Party::Driver(driver) => drop(self.driver(driver).await?),
        }
        Ok(read_applied(&self.partitions, Key::Notes(party))?.unwrap_or_default())
    }

    pub(crate) async fn logins(&self, person: Person) -> Result<Logins, Refusal> {
        Ok(self.find(Key::Logins(person)).await?.unwrap_or_default())
    }

    pub(crate) async fn travel_times(&self, id: TravelTimesId) -> Result<TravelTimes, Refusal> {
        Ok(self.find(Key::TravelTimes(id)).await?.unwrap_or_default())
    }

    pub(crate) async fn queue(&self, zone: ZoneId) -> Result<Queue, Refusal> {
        Ok(self.find(Key::Queue(zone)).await?.unwrap_or(Queue::empty(zone)))
    }
}
