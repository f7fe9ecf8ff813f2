//! Stamps the changes of people, and merges those of other regions by the rules of
//! [`crate::regions`].
//!
//! No command stamps for itself. The parts of its subject are compared before and after it, so a
//! new command cannot forget to. Each changed person moves to the end of the partition's *change
//! feed*, from which the leader sends them. The feed has each person once, so it also is the list
//! of all of them.

use super::{Effects, Machine};
use crate::people::profile::replaces_phone;
use crate::regions::{self, is_forgotten, join};
use crate::rides::{driver, rider};
use proto::codec::CodecError;
use proto::machine::StateMachine as _;
use proto::record::command::{Command, Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::logins::Person;
use proto::record::notifications::Contacts;
use proto::record::people::party::Party;
use proto::record::regions::{CopyCursor, Part, PersonCopy, Stamps};
use proto::record::{BookingState, Key, Profile};
use proto::{Code, PaymentId, RegionId, Slot, WallMs};
use std::iter::{repeat, zip};

/// The subject of a command, before that is applied.
pub(super) struct PersonBefore {
    person: Person,
    parts: Vec<Part>,
    /// Whether a client asks for the change, and no rule makes it, such as the ban for strikes.
    is_requested: bool,
}

impl Machine {
    /// Returns the copy of a person, from a function that reads the records of their partition.
    /// `None` if there is nothing to copy.
    ///
    /// # Errors
    /// If a record cannot be decoded.
    pub fn read_copy(
        person: Person,
        mut read: impl FnMut(&[u8]) -> Option<Vec<u8>>,
    ) -> Result<Option<PersonCopy>, CodecError> {
        let mut keys = vec![Key::Stamps(person), Key::Logins(person)];
        if let Person::Party(party) = person {
            keys.extend([Key::of_party(party), Key::Contacts(party)]);
        }
        let mut records = Self::default();
        for key in keys.into_iter().map(Key::to_bytes) {
            read(&key).map(|value| records.restore(&key, &value)).transpose()?;
        }
        Ok(records.copy_of(person))
    }

    fn copy_of(&self, person: Person) -> Option<PersonCopy> {
        let Stamps { parts, home, erasure, .. } = self.stamps.cloned(&person)?;
        Some(PersonCopy { person, home, erasure, parts: zip(parts, self.parts(person)).collect() })
    }

    /// Returns the parts of a person. A rider or driver who is not registered has none.
    fn parts(&self, person: Person) -> Vec<Part> {
        let logins = regions::login_part(self.logins.get(&person).as_deref());
        let Person::Party(party) = person else { return vec![logins] };
        let own = match party {
            Party::Rider(id) => self.riders.get(&id).as_deref().map(regions::rider_parts),
            Party::Driver(id) => self.drivers.get(&id).map(regions::driver_parts),
        };
        let Some(own) = own else { return Vec::new() };
        let contacts = regions::contact_parts(self.contacts.get(&party).as_deref());
        own.into_iter().chain(contacts).chain([logins]).collect()
    }

    /// Returns what [`Self::stamp`] needs after a command. `None` if it has nothing to stamp.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other record has a part")]
    pub(super) fn before(&self, command: &Command) -> Option<PersonBefore> {
        let person = match command.subject() {
            _ if matches!(command, Command::MergePerson { .. }) => return None,
            Key::Rider(id) => Person::Party(Party::Rider(id)),
            Key::Driver(id) => Person::Party(Party::Driver(id)),
            Key::Logins(person) => person,
            _ => return None,
        };
        let is_requested = command.is_edit();
        Some(PersonBefore { person, parts: self.parts(person), is_requested })
    }

    /// Stamps the parts that a command has changed, each above its previous stamp.
    ///
    /// A registration gets the stamp 0, and a change by a rule the least stamp that is new. So
    /// neither undoes what staff have decided in a region that is cut off, such as a long ban.
    pub(super) fn stamp(&mut self, at: WallMs, before: PersonBefore, effects: &mut Effects) {
        let PersonBefore { person, parts: old, is_requested } = before;
        let new = self.parts(person);
        if new == old && !new.is_empty() {
            return;
        }
        let known = self.stamps.get(&person);
        let known = known.as_deref();
        let tombstone = match person {
            Person::Party(party) if new.is_empty() => self.tombstones.get(&party).copied(),
            Person::Party(_) | Person::Staff(_) => None,
        };
        let known_erasure = known.and_then(|known| known.erasure);
        let erasure = tombstone.max(known_erasure);
        if new.is_empty() && old.is_empty() && erasure == known_erasure {
            return;
        }
        let Stamps { parts, home, has_booked_ahead, .. } =
            known.filter(|_| !old.is_empty()).cloned().unwrap_or_default();
        let least = if is_requested { at } else { WallMs(0) };
        let stamps = zip(&new, parts.into_iter().chain(repeat(WallMs(0)))).enumerate();
        let parts = stamps.map(|(index, (part, stamp))| match old.get(index) {
            Some(old) if old != part => stamp.plus_ms(1).max(least),
            Some(_) | None => stamp,
        });
        let stamps =
            Stamps { parts: parts.collect(), home, erasure, has_booked_ahead, ..Stamps::default() };
        self.append_to_feed(person, stamps, effects);
        if self.waiting.get(&person).is_some_and(|waiting| waiting.erasure < erasure) {
            self.waiting.remove(&person);
        }
    }

    /// Stores the stamps of a person, and moves them to the end of the feed.
    pub(super) fn append_to_feed(
        &mut self,
        person: Person,
        mut stamps: Stamps,
        effects: &mut Effects,
    ) {
        let end = self.changes.last().map_or(0, |(last, _)| last.saturating_add(1));
        (stamps.changed_at, stamps.position) = (effects.time.at, effects.time.position.max(end));
        self.forget_stamps(person, effects);
        self.changes.insert((stamps.position, person));
        effects.touch_derived(Key::Change(stamps.position, person));
        self.stamps.insert(person, stamps);
    }

    /// Removes a person from the feed.
    pub(super) fn forget_stamps(&mut self, person: Person, effects: &mut Effects) {
        if let Some(Stamps { position, .. }) = self.stamps.remove(&person) {
            self.changes.remove(&(position, person));
            effects.touch_derived(Key::Change(position, person));
        }
    }

    /// Returns true if a person has parts with stamps. During their registration they have none
    /// yet.
    pub(super) fn has_stamps(&self, party: Party) -> bool {
        self.stamps.get(&Person::Party(party)).is_some_and(|stamps| !stamps.parts.is_empty())
    }

    /// Merges the copy of another region. What a ride prevents is stored as *waiting*, and the
    /// leader proposes it again. The outcome for a driver is their record, also if this has erased
    /// it, because their actor must take them off the map.
    pub(super) fn merge_person(
        &mut self,
        at: WallMs,
        theirs: PersonCopy,
        effects: &mut Effects,
    ) -> Outcome {
        if !regions::is_complete(&theirs) {
            return Err(Code::BadRequest);
        }
        let person = theirs.person;
        let waiting = self.waiting.remove(&person);
        let ours = self.copy_of(person).filter(|ours| !is_forgotten(ours, at));
        let theirs = Some(theirs).filter(|theirs| !is_forgotten(theirs, at));
        let mut erased = None;
        if let Some(goal) = ours.clone().into_iter().chain(waiting).chain(theirs).reduce(join) {
            let is_erasure = goal.erasure > ours.as_ref().and_then(|ours| ours.erasure);
            match person {
                Person::Party(party) if is_erasure && self.exists(party) => {
                    erased = self.apply_erasure(at, party, &goal, effects);
                }
                _ if ours.as_ref() == Some(&goal) => {}
                Person::Party(party) if is_erasure => {
                    self.erase(at, party, goal.erasure, effects)?;
                    self.apply_parts(at, goal.clone(), effects);
                }
                Person::Party(_) | Person::Staff(_) => self.apply_parts(at, goal.clone(), effects),
            }
            if regions::has_updates(self.copy_of(person).as_ref(), &goal, at) {
                self.waiting.insert(person, goal);
            }
        }
        let Person::Party(Party::Driver(id)) = person else { return Ok(Entity::Nothing) };
        let driver = self.drivers.get(&id).map(|driver| Entity::Driver(Box::new(driver.clone())));
        Ok(driver.or(erased).unwrap_or(Entity::Nothing))
    }

    /// Erases a person, unless they are on a ride. A driver loses their verification first, so that
    /// they get no further one. Returns the last record of a driver.
    ///
    /// A new registration in `goal` waits for the next command, which brings a new secret.
    fn apply_erasure(
        &mut self,
        at: WallMs,
        party: Party,
        goal: &PersonCopy,
        effects: &mut Effects,
    ) -> Option<Entity> {
        let last = match party {
            Party::Rider(_) => None,
            Party::Driver(id) => {
                let unverified = self.update_driver(at, id, effects, |driver, events| {
                    driver::set_kyc(driver, None, at, events);
                    Ok(())
                });
                unverified.ok()
            }
        };
        if !self.is_riding(party) && self.erase(at, party, goal.erasure, effects).is_ok() {
            let PersonCopy { person, home, erasure, .. } = *goal;
            self.append_to_feed(person, Stamps { home, erasure, ..Stamps::default() }, effects);
        }
        last
    }

    /// Returns true until the rides of a person have ended, and their charges and refunds have
    /// results.
    fn is_riding(&self, party: Party) -> bool {
        let id = match party {
            Party::Rider(id) => id,
            Party::Driver(id) => {
                return self.drivers.get(&id).is_some_and(|it| !it.jobs.is_empty());
            }
        };
        let rider = self.riders.get(&id);
        let unpaid = rider.iter().flat_map(|rider| &rider.unpaid);
        // A refund does not name its payer, but it has their slot.
        let is_own = |payment: &&PaymentId| payment.slot() == id.slot();
        let refunds = self.refunds.keys().filter(is_own).map(|payment| Key::Refunds(*payment));
        let mut work = unpaid.map(|it| Key::Payment(it.payment)).chain(refunds);
        let mut bookings = self.bookings_of(id);
        self.is_open(Key::Rider(id))
            || work.any(|key| self.is_open(key))
            || bookings.any(|it| it.state != BookingState::Scheduled && !self.has_ended(it))
    }

    /// Registers the person of a copy if they are new, and sets their parts.
    fn apply_parts(&mut self, at: WallMs, goal: PersonCopy, effects: &mut Effects) {
        let PersonCopy { person, home, erasure, parts } = goal;
        let is_new = matches!(person, Person::Party(party) if !self.exists(party));
        if is_new && let Person::Party(party) = person {
            self.add_placeholder_person(party, &parts, effects);
        }
        let old = self.parts(person);
        // Staff in another region may have entered their own number, to sign up with it here.
        if effects.rules.notes_merged_phones
            && let Person::Party(Party::Rider(rider)) = person
            && let Some(Part::Details { phone: before, .. }) = old.first()
            && let Some((_, Part::Details { phone: after, .. })) = parts.first()
            && !is_new
            && (before.is_none() && after.is_some()
                || replaces_phone(before.as_ref(), after.as_ref(), None))
        {
            self.note_phone_change(at, rider);
        }
        let known = self.stamps.cloned(&person).unwrap_or_default();
        let mut stamps = Vec::new();
        for (index, (stamp, part)) in parts.into_iter().enumerate() {
            let is_set = old.get(index) == Some(&part) || self.set_part(at, person, part, effects);
            stamps.push(if is_set {
                stamp
            } else {
                known.parts.get(index).copied().unwrap_or_default()
            });
        }
        let stamps = Stamps { parts: stamps, home, erasure, ..known };
        if stamps != known || self.parts(person) != old {
            self.append_to_feed(person, stamps, effects);
        }
    }

    /// Adds a rider or driver whose parts are yet to be set. Without parts, it adds none.
    fn add_placeholder_person(
        &mut self,
        party: Party,
        parts: &[(WallMs, Part)],
        effects: &mut Effects,
    ) {
        let name = String::new();
        let profile = Profile::default();
        match (party, parts) {
            (Party::Rider(id), [_, ..]) => {
                self.riders.insert(id, rider::new_rider(id, None, name, profile));
            }
            (Party::Driver(id), [_, (_, Part::Vehicle(city, vehicle)), ..]) => {
                let external_id = None;
                let city = *city;
                let vehicle = vehicle.clone();
                let kyc = None;
                let blank =
                    driver::Registration { id, external_id, name, city, vehicle, kyc, profile };
                self.drivers.insert(id, driver::new_driver(blank));
            }
            _ => return,
        }
        effects.emit(Key::of_party(party), [EventKind::Registered]);
    }

    /// Sets a part as a local change would. Returns false for the vehicle of a driver who has a
    /// job.
    fn set_part(&mut self, at: WallMs, person: Person, part: Part, effects: &mut Effects) -> bool {
        let party = match (person, &part) {
            (_, Part::Logins { generation, devices }) => {
                self.merge_logins(person, *generation, devices, effects);
                return true;
            }
            (Person::Staff(_), _) => return false,
            (Person::Party(party), _) => party,
        };
        if let Part::Contact(_) | Part::Devices(_) = part {
            let mut contacts = self.contacts.remove(&party).unwrap_or_default();
            regions::set_in_contacts(&mut contacts, part);
            if contacts != Contacts::default() {
                self.contacts.insert(party, contacts);
            }
            return true;
        }
        if let Part::Details { phone, .. } = &part
            && !matches!(self.parts(person).first(), Some(Part::Details { phone: old, .. }) if old == phone)
        {
            self.end_invitation(party);
        }
        let set = match party {
            Party::Rider(id) => self.update_rider(id, |rider| {
                regions::set_in_rider(rider, part);
                Ok(())
            }),
            Party::Driver(id) => self.update_driver(at, id, effects, |driver, events| {
                regions::set_in_driver(driver, part, at, events)
            }),
        };
        set.is_ok()
    }

    pub(super) fn set_copy_cursor(
        &mut self,
        slot: Slot,
        region: RegionId,
        cursor: CopyCursor,
    ) -> Entity {
        self.copy_cursors.edit_or_default(slot).insert(region, cursor);
        Entity::Nothing
    }

    /// Returns the keys of the records of this module.
    pub(super) fn copy_keys(&self) -> impl Iterator<Item = Key> {
        let stamps = self.stamps.ids().map(Key::Stamps);
        let changes = self.changes.iter().map(|(position, person)| Key::Change(*position, *person));
        let waiting = self.waiting.keys().map(|person| Key::DeferredPersonCopy(*person));
        let cursors = self.copy_cursors.keys().map(|slot| Key::CopyCursors(*slot));
        stamps.chain(changes).chain(waiting).chain(cursors)
    }
}
