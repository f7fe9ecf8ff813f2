//! How riders and drivers are reached.

use super::{Effects, Machine};
use crate::notifications::contact;
use proto::Code;
use proto::record::Key;
use proto::record::command::{Entity, Outcome};
use proto::record::notifications::{Contacts, ContactsChange};
use proto::record::people::party::Party;

impl Machine {
    /// Changes how a party is reached. A party without any contact needs no record.
    pub(super) fn change_contacts(
        &mut self,
        party: Party,
        change: ContactsChange,
        effects: &mut Effects,
    ) -> Outcome {
        if !self.exists(party) {
            return Err(match party {
                Party::Rider(_) => Code::RiderNotFound,
                Party::Driver(_) => Code::DriverNotFound,
            });
        }
        let mut contacts = self.contacts.remove(&party).unwrap_or_default();
        contact::change(&mut contacts, change);
        if contacts != Contacts::default() {
            self.contacts.insert(party, contacts.clone());
        }
        effects.changed(Key::Contacts(party), Vec::new());
        Ok(Entity::Contacts(Box::new(contacts)))
    }
}
