//! The machine's interface to the ledger: encoded commands and outcomes, and the value stored under
//! each key.

use super::tracked::ChangeSet;
use super::{Effects, Machine, riders};
use crate::events;
use crate::people::{erasure, passengers};
use crate::replay::Rules;
use proto::cipher::Secret;
use proto::codec::{self, CodecError};
use proto::machine::{Applied, Class, Level, StateMachine, StoredValues};
use proto::record::command::{Proposal, StoredResponse};
use proto::record::logins::Logins;
use proto::record::notifications::Contacts;
use proto::record::people::notes::Notes;
use proto::record::people::party::Party;
use proto::record::regions::Stamps;
use proto::record::{Key, Rider};
use proto::time::LogTime;
use proto::units::Correction;
use proto::{Code, WallMs};
use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How many bookings for later, and how many payments with a deadline, are among the open work: the
/// first ones. The machine has no clock, so the leader decides which of them are due.
const DUE_MAX: usize = 256;

impl Machine {
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        let riders = self.riders.ids().map(Key::Rider);
        let drivers = self.drivers.keys().map(|id| Key::Driver(*id));
        let bookings = self.bookings.keys().map(|id| Key::Booking(*id));
        let trips = self.trips.keys().map(|id| Key::Trip(*id));
        let queues = self.queues.keys().map(|id| Key::Queue(*id));
        let of_riders = self.bookings.values().map(|it| Key::RiderBooking(it.rider, it.id));
        let entities = riders.chain(drivers).chain(bookings).chain(trips);
        let surge_tables =
            self.surge_tables.keys().map(|(city, minute)| Key::SurgeTable(*city, *minute));
        let payments = self.payments.keys().map(|id| Key::Payment(*id));
        let refunds = self.refunds.keys().map(|id| Key::Refunds(*id));
        let accounts = self.accounts.keys().map(|slot| Key::Accounts(*slot));
        let contacts = self.contacts.ids().map(Key::Contacts);
        let cursors = self.cursors.keys().map(|slot| Key::Cursors(*slot));
        let others = queues.chain(surge_tables).chain(payments).chain(refunds).chain(accounts);
        let others = others.chain(contacts).chain(self.notes.ids().map(Key::Notes));
        let others = others.chain(cursors);
        let others = others.chain(self.shared_bills.keys().map(|id| Key::SharedBill(*id)));
        let dormant = self.dormant.keys().map(|(rider, from)| Key::DormantRides(*rider, *from));
        let others = others.chain(dormant);
        let others = others.chain(self.logins.ids().map(Key::Logins));
        let others = others.chain(self.secrets.ids().map(Key::Secret));
        let others = others.chain(self.passengers.keys().map(|id| Key::Passenger(*id)));
        let others = others.chain(self.tombstones.keys().map(|party| Key::Tombstone(*party)));
        let others = others.chain(self.travel_times.keys().map(|id| Key::TravelTimes(*id)));
        let others = others.chain(self.copy_keys());
        let trails = self.trails.keys().map(|(trip, since)| Key::TripTrail(*trip, *since));
        entities.chain(self.responses.keys()).chain(of_riders).chain(trails).chain(others)
    }

    /// Returns a copy of a live record that changes often. That is cheaper than encoding it for
    /// [`StateMachine::read`] and decoding it again. `None` for any other record or type.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others are encoded, or are rarely read")]
    pub fn cloned<T: Any + Clone>(&self, key: Key) -> Option<T> {
        let record: &dyn Any = match key {
            Key::Driver(id) => self.drivers.get(&id)?,
            Key::Booking(id) => self.bookings.get(&id)?,
            Key::Trip(id) => self.trips.get(&id)?,
            Key::Payment(id) => self.payments.get(&id)?,
            Key::Refunds(id) => self.refunds.get(&id)?,
            _ => return None,
        };
        record.downcast_ref().cloned()
    }

    /// Returns the response to an idempotency key, unless it has moved to the archive.
    pub fn stored_response(&self, party: Party, key: u64) -> Option<StoredResponse> {
        self.responses.get(party, key)
    }

    /// Returns true if the actors of an edited record must read it again.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other records have no actors")]
    fn wakes_actors(&self, key: Key) -> bool {
        match key {
            // Their actors also act on the end of their work.
            Key::Booking(_) | Key::Trip(_) | Key::Driver(_) => true,
            Key::Rider(_) | Key::Payment(_) | Key::Refunds(_) => self.open.contains(&key),
            _ => false,
        }
    }

    /// `outcome` is `None` on a replica that has not proposed the command.
    fn applied(&mut self, outcome: Option<Vec<u8>>, mut effects: Effects) -> Applied {
        self.collect_changes(&mut effects.changes);
        let ChangeSet { edited, edited_quietly, .. } = &effects.changes;
        let subjects = effects.events.iter().map(|event| &event.subject);
        let woken: BTreeSet<&Key> = edited.iter().chain(subjects).collect();
        let wakes = edited.iter().filter(|key| outcome.is_some() && self.wakes_actors(**key));
        Applied {
            wakes: wakes.map(|key| key.to_bytes()).collect(),
            outcome: outcome.unwrap_or_default(),
            topics: woken.into_iter().filter_map(|key| key.topic()).collect(),
            changed: edited.union(edited_quietly).map(|key| key.to_bytes()).collect(),
            events: effects.events.iter().map(codec::encode).collect(),
            archived: effects.archived.into_iter().filter_map(|it| self.sealed(it)).collect(),
        }
    }
}

impl StateMachine for Machine {
    fn apply(&mut self, at: WallMs, level: Level, command: &[u8]) -> Applied {
        self.execute(at.into(), level, command, true)
    }

    fn check_invariants(&self) {
        Self::check_invariants(self);
    }

    fn visits(&mut self) -> u64 {
        // No change is pending between two commands, so this collects only the visits of reads.
        self.collect_changes(&mut ChangeSet::default());
        self.visits
    }

    fn execute(
        &mut self,
        time: LogTime,
        level: Level,
        command: &[u8],
        wants_outcome: bool,
    ) -> Applied {
        let mut effects = Effects { time, rules: Rules::at(level), ..Effects::default() };
        let outcome = match codec::decode::<Proposal>(command) {
            Ok(proposal) => self.propose(proposal, &mut effects),
            Err(_) => Err(Code::BadRequest),
        };
        self.applied(wants_outcome.then(|| codec::encode(&outcome)), effects)
    }

    fn correct(&mut self, correction: Correction) -> Vec<Vec<u8>> {
        self.correct_times(correction);
        self.applied(None, Effects::default()).changed
    }

    fn read(&self, key: &[u8]) -> Option<Vec<u8>> {
        match Key::from_bytes(key).ok()? {
            Key::Rider(id) => self.riders.encoded(&id),
            Key::Driver(id) => self.drivers.get(&id).map(codec::encode),
            Key::Booking(id) => self.bookings.get(&id).map(codec::encode),
            Key::Trip(id) => self.trips.get(&id).map(codec::encode),
            Key::Queue(id) => self.queues.get(&id).map(codec::encode),
            Key::SurgeTable(city, minute) => {
                self.surge_tables.get(&(city, minute)).map(codec::encode)
            }
            Key::TravelTimes(id) => self.travel_times.get(&id).map(codec::encode),
            Key::Payment(id) => self.payments.get(&id).map(codec::encode),
            Key::Refunds(id) => self.refunds.get(&id).map(codec::encode),
            Key::SharedBill(id) => self.shared_bills.get(&id).map(codec::encode),
            Key::DormantRides(rider, from) => self.dormant.get(&(rider, from)).map(codec::encode),
            Key::Accounts(slot) => self.accounts.get(&slot).map(codec::encode),
            Key::Contacts(party) => self.contacts.encoded(&party),
            Key::Notes(party) => self.notes.encoded(&party),
            Key::Logins(person) => self.logins.encoded(&person),
            Key::Cursors(slot) => self.cursors.get(&slot).map(codec::encode),
            Key::RiderResponse(id, key) => self.responses.encoded(Party::Rider(id), key),
            Key::DriverResponse(id, key) => self.responses.encoded(Party::Driver(id), key),
            Key::RiderBooking(rider, id) => {
                let own = self.bookings.get(&id).is_some_and(|booking| booking.rider == rider);
                own.then(Vec::new)
            }
            Key::TripTrail(trip, at) => self.trails.get(&(trip, at)).map(codec::encode),
            Key::Stamps(person) => self.stamps.encoded(&person),
            Key::Change(position, person) => {
                self.changes.contains(&(position, person)).then(Vec::new)
            }
            Key::DeferredPersonCopy(person) => self.waiting.get(&person).map(codec::encode),
            Key::CopyCursors(slot) => self.copy_cursors.get(&slot).map(codec::encode),
            Key::Secret(party) => self.secrets.encoded(&party),
            Key::Passenger(id) => self.passengers.get(&id).map(codec::encode),
            Key::Tombstone(party) => self.tombstones.get(&party).map(codec::encode),
            Key::DriverTrip(..)
            | Key::Adjustment(..)
            | Key::WalletEntry(..)
            | Key::Daybook(..)
            | Key::OldRiderResponse(..)
            | Key::OldDriverResponse(..)
            | Key::Due(..)
            | Key::PaymentDue(..) => None,
        }
    }

    fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError> {
        let key = Key::from_bytes(key)?;
        match key {
            Key::Rider(id) => _ = self.riders.insert(id, codec::decode(value)?),
            Key::Driver(id) => self.drivers.insert(id, codec::decode(value)?),
            Key::Booking(id) => self.bookings.insert(id, codec::decode(value)?),
            Key::Trip(id) => self.trips.insert(id, codec::decode(value)?),
            Key::Queue(id) => self.queues.insert(id, codec::decode(value)?),
            Key::SurgeTable(city, minute) => {
                self.surge_tables.insert((city, minute), codec::decode(value)?);
            }
            Key::TravelTimes(id) => self.travel_times.insert(id, codec::decode(value)?),
            Key::Payment(id) => self.payments.insert(id, codec::decode(value)?),
            Key::Refunds(id) => self.refunds.insert(id, codec::decode(value)?),
            Key::SharedBill(id) => self.shared_bills.insert(id, codec::decode(value)?),
            Key::DormantRides(rider, from) => {
                self.dormant.insert((rider, from), codec::decode(value)?);
            }
            Key::Accounts(slot) => self.accounts.insert(slot, codec::decode(value)?),
            Key::Contacts(party) => _ = self.contacts.insert(party, codec::decode(value)?),
            Key::Notes(party) => _ = self.notes.insert(party, codec::decode(value)?),
            Key::Logins(person) => _ = self.logins.insert(person, codec::decode(value)?),
            Key::Cursors(slot) => self.cursors.insert(slot, codec::decode(value)?),
            Key::TripTrail(trip, at) => self.trails.insert((trip, at), codec::decode(value)?),
            Key::Stamps(person) => _ = self.stamps.insert(person, codec::decode(value)?),
            Key::Change(position, person) => _ = self.changes.replace((position, person)),
            Key::DeferredPersonCopy(person) => {
                self.waiting.insert(person, codec::decode(value)?);
            }
            Key::CopyCursors(slot) => {
                self.copy_cursors.insert(slot, codec::decode(value)?);
            }
            Key::Secret(party) => _ = self.secrets.insert(party, codec::decode(value)?),
            Key::Passenger(id) => self.passengers.insert(id, codec::decode(value)?),
            Key::Tombstone(party) => self.tombstones.insert(party, codec::decode(value)?),
            Key::RiderResponse(id, key) => {
                let response: StoredResponse = codec::decode(value)?;
                self.responses.restore(Party::Rider(id), key, &response);
            }
            Key::DriverResponse(id, key) => {
                let response: StoredResponse = codec::decode(value)?;
                self.responses.restore(Party::Driver(id), key, &response);
            }
            // `RiderBooking` follows from the bookings. The others are stored in the archive only.
            Key::RiderBooking(..)
            | Key::DriverTrip(..)
            | Key::Adjustment(..)
            | Key::WalletEntry(..)
            | Key::Daybook(..)
            | Key::OldRiderResponse(..)
            | Key::OldDriverResponse(..)
            | Key::Due(..)
            | Key::PaymentDue(..) => {}
        }
        // A restored record is indexed, but it is no change of the next command.
        self.collect_changes(&mut ChangeSet::default());
        Ok(())
    }

    /// The records that each person has stay in `values`. They are decoded once, for the indexes
    /// and because a `Table` must be able to decode all that it reads.
    #[expect(clippy::wildcard_enum_match_arm, reason = "`restore` handles every kind")]
    fn restore_all(&mut self, values: Arc<dyn StoredValues>) -> Result<(), CodecError> {
        self.share_values(Arc::clone(&values));
        let mut phones = Vec::new();
        let mut changes = Vec::new();
        for (bytes, value) in values.entries() {
            match Key::from_bytes(bytes)? {
                key @ Key::Rider(_) => {
                    let rider: Rider = codec::decode(value)?;
                    phones.extend(riders::phone_entry(&rider));
                    if riders::has_open_work(&rider) {
                        self.open.insert(key);
                    }
                }
                Key::Secret(_) => _ = codec::decode::<Secret>(value)?,
                Key::Stamps(_) => _ = codec::decode::<Stamps>(value)?,
                Key::Logins(_) => _ = codec::decode::<Logins>(value)?,
                Key::Contacts(_) => _ = codec::decode::<Contacts>(value)?,
                Key::Notes(_) => _ = codec::decode::<Notes>(value)?,
                Key::Change(position, person) => changes.push((position, person)),
                _ => self.restore(bytes, value)?,
            }
        }
        // A set that is built at once has full nodes, and needs no search for each entry.
        self.riders.restore_index(phones);
        self.changes = changes.into_iter().collect();
        Ok(())
    }

    fn share_values(&mut self, values: Arc<dyn StoredValues>) {
        self.riders.evict_stored(&values);
        self.secrets.evict_stored(&values);
        self.stamps.evict_stored(&values);
        self.logins.evict_stored(&values);
        self.contacts.evict_stored(&values);
        self.notes.evict_stored(&values);
    }

    fn scan(&self, after: Option<&[u8]>, max: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let keys = self.keys().map(Key::to_bytes);
        keys.skip_while(|key| after.is_some_and(|after| key.as_slice() <= after))
            .take(max)
            .filter_map(|key| self.read(&key).map(|value| (key, value)))
            .collect()
    }

    fn open_work(&self) -> Vec<Vec<u8>> {
        let due = self.due.iter().take(DUE_MAX).map(|(at, id)| Key::Due(at, id));
        let payments =
            self.payments_due.iter().take(DUE_MAX).map(|(at, id)| Key::PaymentDue(at, id));
        self.open.iter().copied().chain(due).chain(payments).map(Key::to_bytes).collect()
    }

    fn events_wanted(&self) -> Option<(u64, u32)> {
        events::oldest_needed_position(self.cursors.values()).map(|mark| (mark.index, mark.n))
    }

    fn class(&self, key: &[u8]) -> Class {
        Key::class(key)
    }

    fn key_time(&self, key: &[u8]) -> Option<WallMs> {
        Key::from_bytes(key).ok()?.time()
    }

    fn open(&self, key: &[u8], archived: Vec<u8>) -> Option<Vec<u8>> {
        let value = erasure::open(key, archived, |party| self.secrets.cloned(&party))?;
        passengers::open(key, value, |id| self.passengers.get(&id).map(|it| it.secret.clone()))
    }

    fn sweep(&mut self, time: LogTime, level: Level, rides_from: WallMs) -> Applied {
        let mut effects = Effects { time, rules: Rules::at(level), ..Effects::default() };
        self.sweep_expired(&mut effects);
        self.expire_passengers(rides_from);
        self.applied(Some(Vec::new()), effects)
    }
}
