//! The replicated state of a partition: its riders, drivers, bookings and trips.
//!
//! This module is the one place where a command becomes a change. Each core evaluates its own
//! guards. This module only finds the entities, and keeps related ones consistent. The maps that
//! hold the entities track which keys have changed, and storage, indexes and streams follow from
//! those keys.
//!
//! A refused command changes nothing, and only its outcome shows the refusal. There are two
//! exceptions: a wrong start code uses up one try, and a late step on a cancelled trip marks the
//! ride as one to settle.

mod avoided;
mod commands;
mod correction;
mod daybook;
mod dormant_rides;
mod earnings;
mod edits;
mod erasure;
mod events;
pub mod idempotency;
mod indexes;
mod invariants;
mod late_rides;
mod logins;
mod notifications;
mod passengers;
mod payments;
mod people;
mod phone_backup;
mod pickups;
mod pricing;
mod refunds;
mod regions;
mod registration;
mod riders;
mod rides;
mod shared_bills;
mod stored;
mod table;
mod tag_index;
mod tenants;
mod time_index;
mod tracked;
mod transfers;
mod travel_times;
mod wallets;

use crate::machine::idempotency::IdempotencyTable;
use crate::machine::indexes::{BookingIndex, DriverIndex, booking_tags, driver_tags};
use crate::machine::riders::Riders;
use crate::machine::table::Table;
use crate::machine::time_index::TimeIndex;
use crate::machine::tracked::{ChangeSet, Tracked};
use crate::payments::payment;
use crate::people::erasure::has_expired;
use crate::people::{rating, strikes};
use crate::pricing::fare;
use crate::replay::{Rules, refusals};
use crate::rides::booking::{self, reassign, schedule};
use crate::rides::trip::{self, pickup};
use crate::rides::{driver, history, rider};
use crate::seeded_bugs::{SeededBug, SeededBugs};
use crate::versions;
use proto::cipher::Secret;
use proto::record::command::{Command, Entity, Outcome, Proposal};
use proto::record::events::event::{Event, EventKind};
use proto::record::events::sink::Cursors;
use proto::record::logins::{Logins, Person};
use proto::record::matching::travel_times::{TravelTimes, TravelTimesId};
use proto::record::notifications::Contacts;
use proto::record::payments::{Accounts, PaymentState, RefundState, SharedBill};
use proto::record::people::notes::Notes;
use proto::record::people::party::{Party, Tombstone};
use proto::record::people::passengers::{PassengerId, PassengerSecret};
use proto::record::pricing::surge::SurgeTable;
use proto::record::regions::{CopyCursors, DormantRides, PersonCopy, Stamps};
use proto::record::rides::trail::TrailPiece;
use proto::record::{Booking, CityId, Driver, Key, Payment, Queue, Refunds, Rider, Trip};
use proto::time::LogTime;
use proto::{
    BookingId, Code, DriverId, PaymentId, RegionId, RiderId, Slot, Tenancy, TripId, WallMs, ZoneId,
    codec,
};
use std::collections::BTreeSet;
use std::iter;

/// The state machine of one partition's log.
#[derive(Debug, Default)]
pub struct Machine {
    riders: Riders,
    drivers: Tracked<DriverId, Driver>,
    bookings: Tracked<BookingId, Booking>,
    trips: Tracked<TripId, Trip>,
    /// The queues that contain at least one driver.
    queues: Tracked<ZoneId, Queue>,
    /// The last two surge tables of each city, by minute.
    surge_tables: Tracked<(CityId, u64), SurgeTable>,
    travel_times: Tracked<TravelTimesId, TravelTimes>,
    /// The payments that are neither paid nor written off.
    payments: Tracked<PaymentId, Payment>,
    refunds: Tracked<PaymentId, Refunds>,
    shared_bills: Tracked<PaymentId, SharedBill>,
    /// The rides for later that other regions have, by their rider and that region.
    dormant: Tracked<(RiderId, RegionId), DormantRides>,
    /// The accounts of each slot in use.
    accounts: Tracked<Slot, Accounts>,
    /// The parties that can be reached by mail or push, or have named people for an emergency.
    contacts: Table<Contacts>,
    notes: Table<Notes>,
    /// The people who were ever invited.
    logins: Table<Logins>,
    /// The cursors of sinks, under the first slot of the partition.
    cursors: Tracked<Slot, Cursors>,
    /// The newest points of each trail, with the arrival of the first one. They move to the archive
    /// when they are many, or with their trip.
    trails: Tracked<(TripId, WallMs), TrailPiece>,
    /// The secret of each person, which seals their archived records.
    secrets: Table<Secret>,
    passengers: Tracked<PassengerId, PassengerSecret>,
    tombstones: Tracked<Party, Tombstone>,
    /// When the parts of each person were changed. Those who were erased are here with their
    /// tombstone.
    stamps: Table<Stamps>,
    /// The change feed: the people of `stamps`, in the order of their last changes.
    changes: BTreeSet<(u64, Person)>,
    /// Copies from other regions that cannot be merged before a ride has ended.
    waiting: Tracked<Person, PersonCopy>,
    /// How far other regions have the feed, under the first slot of the partition.
    copy_cursors: Tracked<Slot, CopyCursors>,
    responses: IdempotencyTable,
    /// Entities that need an action of the leader. The set follows from the other fields. It is
    /// kept so that a takeover need not scan all entities.
    open: BTreeSet<Key>,
    /// Ended bookings in the order in which they move to the archive. This follows from the other
    /// fields too.
    ended: TimeIndex<BookingId>,
    /// Bookings for later, in the order in which the leader must attend to them. This too follows
    /// from the other fields.
    due: TimeIndex<BookingId>,
    /// The payments that have a [deadline](payment::deadline), in its order.
    payments_due: TimeIndex<PaymentId>,
    /// The payments with refunds in the order in which these move to the archive.
    refunds_by_age: TimeIndex<PaymentId>,
    driver_index: DriverIndex,
    booking_index: BookingIndex,
    /// The visits of all maps, up to the last [`Self::collect_changes`]. Replicas differ in it.
    visits: u64,
    tenancy: Tenancy,
    seeded_bugs: SeededBugs,
}

/// The changes that one command has made so far.
#[derive(Debug, Default)]
struct Effects {
    /// The time of the command.
    time: LogTime,
    /// The rules of the feature level with which its log entry is stamped.
    rules: Rules,
    changes: ChangeSet,
    events: Vec<Event>,
    archived: Vec<Archived>,
}

/// A record that moves to the archive.
#[derive(Debug)]
struct Archived {
    /// The person whose secret seals it. `None` if it has no personal data.
    owner: Option<Party>,
    key: Key,
    value: Vec<u8>,
    /// What remains of the value after the owner's erasure.
    anonymous: Option<Vec<u8>>,
}

impl Effects {
    fn archive(&mut self, owner: impl Into<Option<Party>>, key: Key, value: Vec<u8>) {
        self.archived.push(Archived { owner: owner.into(), key, value, anonymous: None });
    }

    /// Notes a change of a derived key, such as `RiderBooking`. It has no record, so no map tracks
    /// it.
    fn touch_derived(&mut self, key: Key) {
        self.changes.edited_quietly.insert(key);
    }

    fn emit(&mut self, subject: Key, events: impl IntoIterator<Item = EventKind>) {
        self.events.extend(events.into_iter().map(|what| Event { subject, what }));
    }
}

impl Machine {
    /// Returns an empty partition that makes the given bugs. Only tests pass any.
    pub fn with_seeded_bugs(seeded_bugs: SeededBugs) -> Self {
        Self { seeded_bugs, ..Self::default() }
    }

    /// Applies one command, or returns the stored response of its idempotency key.
    fn propose(&mut self, proposal: Proposal, effects: &mut Effects) -> Outcome {
        let time @ LogTime { at, trusted, .. } = effects.time;
        let Proposal { idempotency, command, searched_until, secret } = proposal;
        let keyed = idempotency.zip(self.party(&command));
        if let Some((keyed, party)) = keyed
            && let Some(outcome) = self.responses.known(party, keyed, trusted)
        {
            let again = matches!(command, Command::Accept { .. });
            if again && self.seeded_bugs.has(SeededBug::AcceptAgainRefused) {
                return Err(Code::OfferAlreadyAccepted);
            }
            return outcome;
        }
        if searched_until.is_some_and(|position| self.responses.has_evicted_after(position)) {
            return Err(Code::Retry);
        }
        let newcomer = self.party(&command).filter(|_| command.may_add_person());
        let newcomer = newcomer.filter(|party| !self.exists(*party));
        let before = self.before(&command);
        let rides = self.rides_before(&command, effects.rules);
        let (subject, duty) = (command.subject(), self.duty_of(command.subject()));
        let mut outcome = self
            .check_version(command.subject(), idempotency.and_then(|it| it.version))
            .and_then(|()| self.command(at, command, effects));
        if !effects.rules.has_specific_refusals {
            outcome = outcome.map_err(refusals::unspecific);
        }
        self.mark_edited_rides(at, rides, effects.rules);
        self.report_duty(subject, duty, effects);
        if let Some(party) = newcomer.filter(|party| self.exists(*party)) {
            self.init_person(at, party, secret.clone());
        }
        if let Some(before) = before {
            self.stamp(at, before, effects);
        }
        if outcome.is_ok() && effects.rules.copies_rides_for_later {
            self.feed_rides_for_later(effects);
        }
        // A party that does not exist has no table. The refusal of an unauthorized caller is not
        // stored in another party's table, so that only the party itself can fill it. After
        // `RETRY`, the same key is executed again. The same holds for a closed city, an old app
        // and a silent region, because each of them can change.
        let stranger = matches!(outcome, Err(Code::Unauthorized | Code::UnauthorizedDriver));
        let is_temporary = matches!(
            outcome,
            Err(Code::Retry | Code::CityClosed | Code::UpdateRequired | Code::AwaitsRegion)
        );
        let is_final = !stranger && !is_temporary;
        let keeps = |party: Party| self.exists(party) && is_final;
        if let Some((keyed, party)) = keyed.filter(|(_, party)| keeps(*party)) {
            self.responses.keep(party, keyed, time, &outcome);
        }
        if let Some(random) = secret.filter(|_| effects.rules.seals_passengers) {
            self.add_passenger_secrets(&random, effects);
        }
        self.archive_expired(trusted, history::ARCHIVE_BATCH_MAX, effects);
        outcome
    }

    /// Adds the keys that have changed since the last call to `all`, and updates the indexes for
    /// them.
    fn collect_changes(&mut self, all: &mut ChangeSet) {
        // The pattern has no `..`, so a new field does not compile until it is handled here.
        let Self {
            riders,
            drivers,
            bookings,
            trips,
            queues,
            surge_tables,
            travel_times,
            payments,
            refunds,
            shared_bills,
            dormant,
            accounts,
            contacts,
            notes,
            logins,
            cursors,
            trails,
            secrets,
            passengers,
            tombstones,
            stamps,
            waiting,
            copy_cursors,
            responses,
            changes: _,
            open: _,
            ended: _,
            due: _,
            payments_due: _,
            refunds_by_age: _,
            driver_index: _,
            booking_index: _,
            visits,
            tenancy: _,
            seeded_bugs: _,
        } = self;
        let mut new = ChangeSet::default();
        riders.drain_into(&mut new);
        contacts.drain_into(&mut new);
        notes.drain_into(&mut new);
        logins.drain_into(&mut new);
        secrets.drain_into(&mut new);
        stamps.drain_into(&mut new);
        responses.drain_into(&mut new);
        drivers.drain_into(&mut new, Key::Driver);
        bookings.drain_into(&mut new, Key::Booking);
        trips.drain_into(&mut new, Key::Trip);
        queues.drain_into(&mut new, Key::Queue);
        surge_tables.drain_into(&mut new, |(city, minute)| Key::SurgeTable(city, minute));
        travel_times.drain_into(&mut new, Key::TravelTimes);
        payments.drain_into(&mut new, Key::Payment);
        refunds.drain_into(&mut new, Key::Refunds);
        shared_bills.drain_into(&mut new, Key::SharedBill);
        dormant.drain_into(&mut new, |(rider, from)| Key::DormantRides(rider, from));
        accounts.drain_into(&mut new, Key::Accounts);
        cursors.drain_into(&mut new, Key::Cursors);
        trails.drain_into(&mut new, |(trip, since)| Key::TripTrail(trip, since));
        passengers.drain_into(&mut new, Key::Passenger);
        tombstones.drain_into(&mut new, Key::Tombstone);
        waiting.drain_into(&mut new, Key::DeferredPersonCopy);
        copy_cursors.drain_into(&mut new, Key::CopyCursors);
        *visits += new.visits;
        new.edited.iter().for_each(|key| self.update_indexes(*key));
        all.edited.append(&mut new.edited);
        all.edited_quietly.append(&mut new.edited_quietly);
    }

    /// Does what depends on time alone, also in a partition without commands: cancels abandoned
    /// trips, deletes old tombstones, and archives all that is due.
    fn sweep_expired(&mut self, effects: &mut Effects) {
        let LogTime { at, trusted, .. } = effects.time;
        let abandoned = self.trips.values().filter(|trip| trip::is_abandoned(trip, trusted));
        for id in abandoned.map(|trip| trip.id).collect::<Vec<_>>() {
            self.abandon_trip(at, id, effects);
        }
        let expired = self.tombstones.iter().filter(|(_, it)| has_expired(**it, trusted));
        for party in expired.map(|(party, _)| *party).collect::<Vec<_>>() {
            self.tombstones.remove(&party);
            if !self.exists(party) {
                self.forget_stamps(Person::Party(party), effects);
            }
        }
        self.expire_dormant_rides(trusted);
        self.archive_expired(trusted, usize::MAX, effects);
    }

    /// Returns the party whose table stores the response. `None` if the command's entity does not
    /// exist.
    #[expect(clippy::wildcard_enum_match_arm, reason = "clients change no other records")]
    fn party(&self, command: &Command) -> Option<Party> {
        match command.subject() {
            Key::Rider(id) => Some(Party::Rider(id)),
            Key::Driver(id) => Some(Party::Driver(id)),
            Key::Booking(id) => self.bookings.get(&id).map(|booking| Party::Rider(booking.rider)),
            Key::Trip(id) => self.trips.get(&id).map(|trip| Party::Rider(trip.rider)),
            Key::Payment(id) => self.payments.get(&id).map(|payment| Party::Rider(payment.payer)),
            _ => None,
        }
    }

    /// Refuses an edit that has seen another version of its record.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other records have versions")]
    fn check_version(&self, record: Key, seen: Option<u64>) -> Result<(), Code> {
        let Some(seen) = seen else { return Ok(()) };
        let version = match record {
            Key::Booking(id) => self.bookings.get(&id).map(versions::of_booking),
            Key::Rider(id) => self.riders.get(&id).map(|rider| versions::of_rider(&rider)),
            Key::Driver(id) => self.drivers.get(&id).map(versions::of_driver),
            _ => None,
        };
        // The command itself refuses a record that is missing.
        if version.is_none_or(|it| it == seen) { Ok(()) } else { Err(Code::RecordChanged) }
    }

    fn exists(&self, party: Party) -> bool {
        match party {
            Party::Rider(id) => self.riders.contains_key(&id),
            Party::Driver(id) => self.drivers.contains_key(&id),
        }
    }

    /// Changes a rider. If `change` fails, nothing changes.
    fn update_rider(
        &mut self,
        id: RiderId,
        change: impl FnOnce(&mut Rider) -> Result<(), Code>,
    ) -> Outcome {
        let rider = self.riders.edit(&id).ok_or(Code::RiderNotFound)?;
        change(rider)?;
        Ok(Entity::Rider(Box::new(rider.clone())))
    }

    /// Changes a driver. If `change` fails, nothing changes.
    fn update_driver(
        &mut self,
        at: WallMs,
        id: DriverId,
        effects: &mut Effects,
        change: impl FnOnce(&mut Driver, &mut Vec<EventKind>) -> Result<(), Code>,
    ) -> Outcome {
        let driver = self.drivers.edit(&id).ok_or(Code::DriverNotFound)?;
        let mut events = Vec::new();
        let refused = driver.refused;
        driver::with_idle_tracking(driver, at, |driver| change(driver, &mut events))?;
        strikes::count_refusal(driver, refused, at);
        effects.emit(Key::Driver(id), events);
        Ok(Entity::Driver(Box::new(driver.clone())))
    }

    /// Changes a booking, and frees its rider if it has ended. If `change` fails, nothing changes.
    fn update_booking(
        &mut self,
        at: WallMs,
        id: BookingId,
        effects: &mut Effects,
        change: impl FnOnce(&mut Booking, &mut Vec<EventKind>) -> Result<(), Code>,
    ) -> Outcome {
        let was_final = self.final_ride(id).is_some();
        let booking = self.bookings.edit(&id).ok_or(Code::BookingNotFound)?;
        let mut events = Vec::new();
        change(booking, &mut events)?;
        booking::touch(booking, at);
        let booking = booking.clone();
        effects.emit(Key::Booking(id), events);
        self.release_rider(&booking, effects.rules);
        if effects.rules.bills_late_rides {
            self.expect_late_ride(&booking);
        }
        if !was_final {
            self.append_ride_row(at, id, effects);
        }
        Ok(Entity::Booking(Box::new(booking)))
    }

    fn release_rider(&mut self, booking: &Booking, rules: Rules) {
        let remembers_lost = self.remembers_lost_cars(rules);
        let trip = booking.trip.and_then(|id| self.trips.get(&id));
        if booking.state.is_over()
            && let Some(rider) = self.riders.edit(&booking.rider)
            && rider.bookings().any(|id| id == booking.id)
        {
            rider::finish(rider, booking.id);
            rider::promote(rider, |id| self.bookings.get(id));
            // It is no strike to give up a driver who does not come, a booking for later that has
            // none, or the wait for a busy car.
            let has_waited = booking.updated_at.since(booking.opened_at) >= strikes::FREE_AFTER_MS;
            let is_excused = has_waited || schedule::is_booked_ahead(booking);
            if !trip.map_or(is_excused, |trip| fare::is_rider_excused(trip, booking)) {
                strikes::count_booking(rider, &booking.state);
            }
            if let Some(trip) = trip.filter(|trip| trip.handover.is_none()) {
                rating::open(rider, trip);
            }
            if let Some(trip) = trip.filter(|_| remembers_lost) {
                pickup::remember_lost(rider, trip, booking.updated_at);
            }
        }
    }

    /// Returns true if the leader must act for an entity.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other records have no open work")]
    fn is_open(&self, key: Key) -> bool {
        match key {
            Key::Booking(id) => self.bookings.get(&id).is_some_and(|booking| {
                // An assigned booking with a pending offer waits for the response of the other
                // driver.
                let has_pending = booking::pending(booking).next().is_some();
                booking.state.is_searching() || has_pending
            }),
            // The leader watches that the driver comes and waits, and then adds live positions to
            // the way.
            Key::Trip(id) => self.trips.get(&id).is_some_and(|trip| {
                !trip.state.is_over() || trip.release_due && !payment::awaits_cash(trip)
            }),
            Key::Driver(id) => self.drivers.get(&id).is_some_and(driver::has_open_work),
            Key::Queue(id) => self.queues.contains_key(&id),
            Key::Rider(id) => self.riders.get(&id).is_some_and(|it| riders::has_open_work(&it)),
            // The leader charges the card.
            Key::Payment(id) => {
                let payment = self.payments.get(&id);
                payment.is_some_and(|payment| payment.state == PaymentState::Processing)
            }
            Key::Refunds(id) => {
                let refunds = self.refunds.get(&id);
                refunds.is_some_and(|refunds| refunds.state == RefundState::Processing)
            }
            _ => false,
        }
    }

    /// Updates what follows from an entity: `open`, and the other indexes.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other records are in no index")]
    fn update_indexes(&mut self, key: Key) {
        if self.is_open(key) {
            self.open.insert(key)
        } else {
            self.open.remove(&key)
        };
        match key {
            Key::Refunds(id) => {
                self.refunds_by_age.set(id, self.refunds.get(&id).map(|refunds| refunds.paid_at));
            }
            Key::Payment(id) => {
                self.payments_due.set(id, self.payments.get(&id).and_then(payment::deadline))
            }
            Key::Driver(id) => {
                self.driver_index.set(id.to_raw(), self.drivers.get(&id).map(driver_tags));
            }
            Key::Booking(id) => {
                self.booking_index.set(id.to_raw(), self.bookings.get(&id).map(booking_tags));
                self.index_booking(id);
            }
            Key::Trip(id) if self.trips.contains_key(&id) => {
                self.index_booking(self.trips[&id].booking)
            }
            _ => {}
        }
    }

    fn index_booking(&mut self, id: BookingId) {
        let booking = self.bookings.get(&id);
        let ended_at = booking.and_then(|it| history::ended_at(it, |id| self.trips.get(&id)));
        self.due.set(id, booking.and_then(schedule::due));
        self.ended.set(id, ended_at);
    }

    /// Moves to the archive the bookings that ended long ago or are too many, with their trips, and
    /// responses that are too many. Deletes responses that are too old.
    ///
    /// At most `max` of each leave, so that no command takes long.
    fn archive_expired(&mut self, now: WallMs, max: usize, effects: &mut Effects) {
        self.collect_changes(&mut effects.changes); // brings the indexes up to date
        let surplus = self.ended.iter().len().saturating_sub(history::ENDED_BOOKINGS_MAX);
        let expired = self.ended.iter().take(max).enumerate().map_while(|(rank, (at, id))| {
            (rank < surplus || now.since(at) >= history::ARCHIVE_AFTER_MS).then_some(id)
        });
        for id in expired.collect::<Vec<_>>() {
            let Some(booking) = self.remove_booking(id, effects) else { continue };
            let trips = reassign::trips(&booking).filter_map(|id| self.trips.remove(&id));
            let trips = trips.collect();
            for (key, value) in self.seal_passenger(effects.time.at, &booking, trips) {
                effects.archive(Party::Rider(booking.rider), key, value);
            }
            reassign::trips(&booking).for_each(|id| self.archive_trail(id, booking.rider, effects));
        }
        self.archive_refunds(now, max, effects);
        for evicted in iter::from_fn(|| self.responses.evict(now)).take(max) {
            if let Some((key, value)) = evicted.archived {
                effects.archive(evicted.party, key, value);
            }
        }
    }

    /// Returns the outcome of a command about an archived booking. An archived booking never
    /// changes, so the command runs on a copy. If a phone has brought the booking back since the
    /// command was applied, the outcome is `RETRY`.
    pub fn respond_from_history(
        at: WallMs,
        booking: Booking,
        trips: Vec<Trip>,
        command: Command,
    ) -> Outcome {
        if !history::has_ended(&booking, |id| trips.iter().find(|trip| trip.id == id)) {
            return Err(Code::Retry);
        }
        let mut copy = Self::default();
        trips.into_iter().for_each(|trip| copy.trips.insert(trip.id, trip));
        copy.bookings.insert(booking.id, booking);
        copy.command(at, command, &mut Effects::default())
    }
}

/// Encodes a command that the system proposes itself, without an idempotency key.
pub fn system(command: Command) -> Vec<u8> {
    codec::encode(&Proposal::new(None, command))
}
