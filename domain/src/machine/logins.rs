//! Who may sign in, and who may follow a booking by its tracking link.

use super::{Effects, Machine};
use crate::logins;
use proto::record::Key;
use proto::record::command::{Entity, Outcome};
use proto::record::logins::{Logins, LoginsChange, Person};
use proto::record::notifications::ContactsChange;
use proto::record::people::party::Party;
use proto::{BookingId, Code, WallMs};

impl Machine {
    /// Changes the logins of a person. A member of staff has no other record, so the proposer checks
    /// that they exist.
    pub(super) fn change_logins(
        &mut self,
        at: WallMs,
        person: Person,
        change: LoginsChange,
        effects: &mut Effects,
    ) -> Outcome {
        if let Person::Party(party) = person
            && !self.exists(party)
        {
            return Err(match party {
                Party::Rider(_) => Code::RiderNotFound,
                Party::Driver(_) => Code::DriverNotFound,
            });
        }
        // A stolen phone must not get the pushes about its owner's rides either.
        if let (Person::Party(party), LoginsChange::RemoveAll) = (person, &change) {
            let devices = self.contacts.get(&party).map(|it| it.devices.clone());
            for device in devices.unwrap_or_default() {
                let gone = ContactsChange::RemoveDevice { id: device.id, token: None };
                self.change_contacts(party, gone, effects)?;
            }
        }
        let mut changed = self.logins.get(&person).cloned().unwrap_or_default();
        logins::change(&mut changed, change, at)?;
        if changed != Logins::default() {
            self.logins.insert(person, changed);
            effects.changed.insert(Key::Logins(person));
        }
        Ok(Entity::Nothing)
    }

    /// Ends the open invitation of a person who gets a new phone number. It went to the old one, which may
    /// have been a stranger's.
    pub(super) fn end_invitation(&mut self, party: Party, effects: &mut Effects) {
        let person = Person::Party(party);
        if self.logins.get_mut(&person).and_then(|logins| logins.code.take()).is_some() {
            effects.changed.insert(Key::Logins(person));
        }
    }

    /// Ends all tracking links that were made so far. An ended booking may be in the archive, where
    /// nothing changes, so it is refused. Its links show nothing but its end.
    pub(super) fn revoke_links(&mut self, id: BookingId, effects: &mut Effects) -> Outcome {
        let booking = self.bookings.get_mut(&id).ok_or(Code::BookingNotFound)?;
        if booking.replaced_by.is_some() {
            return Err(Code::Retry); // the next try finds the replacement
        }
        if booking.state.is_over() {
            return Err(Code::BookingEnded);
        }
        booking.link_generation = Some(booking.link_generation.unwrap_or(0).saturating_add(1));
        effects.changed.insert(Key::Booking(id));
        Ok(Entity::Nothing)
    }
}
