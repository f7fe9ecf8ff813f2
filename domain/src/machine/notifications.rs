//! How riders and drivers are reached.

use super::Machine;
use crate::notifications::contact;
use proto::record::command::{Entity, Outcome};
use proto::record::notifications::{Contacts, ContactsChange};
use proto::record::people::party::Party;

impl Machine {
    /// Changes how a party is reached. A party without any contact needs no record.
    pub(super) fn change_contacts(&mut self, party: Party, change: ContactsChange) -> Outcome {
        self.check_exists(party)?;
        let mut contacts = self.contacts.remove(&party).unwrap_or_default();
        contact::change(&mut contacts, change);
        if contacts != Contacts::default() {
            self.contacts.insert(party, contacts.clone());
        }
        Ok(Entity::Contacts(Box::new(contacts)))
    }
}
