//! The contacts of a rider or driver: mail address, emergency contacts, and devices for pushes.

use proto::record::notifications::{Contacts, ContactsChange, DEVICES_MAX, Device};

/// Changes how a party is reached.
///
/// A device that registers again becomes the newest one. An app that was installed again may have
/// another id and the same token, and then replaces its former self.
pub fn change(contacts: &mut Contacts, change: ContactsChange) {
    let Contacts { contact, devices } = contacts;
    match change {
        ContactsChange::SetContact(new) => *contact = new,
        ContactsChange::SetDevice(new) => {
            devices.retain(|known| known.id != new.id && known.token != new.token);
            if devices.len() >= DEVICES_MAX {
                devices.remove(0);
            }
            devices.push(new);
        }
        ContactsChange::RemoveDevice { id, token } => {
            let is_meant = |known: &Device| {
                known.id == id && token.as_ref().is_none_or(|token| *token == known.token)
            };
            devices.retain(|known| !is_meant(known));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::notifications::{Contact, DeviceKind, Private};

    fn private(text: &str) -> Private {
        Private(text.to_owned())
    }

    fn set(contacts: &mut Contacts, id: &str, token: &str) {
        let kind = DeviceKind::Fcm;
        let app = String::new();
        let device = Device { id: private(id), kind, token: private(token), app };
        change(contacts, ContactsChange::SetDevice(device));
    }

    fn ids(contacts: &Contacts) -> Vec<&str> {
        contacts.devices.iter().map(|device| device.id.0.as_str()).collect()
    }

    #[test]
    fn the_device_that_registered_longest_ago_gives_way_to_a_ninth() {
        let mut contacts = Contacts::default();
        for n in 0..8 {
            set(&mut contacts, &format!("d{n}"), &format!("t{n}"));
        }
        set(&mut contacts, "d0", "new");
        set(&mut contacts, "d8", "t8");
        assert_eq!(ids(&contacts), ["d2", "d3", "d4", "d5", "d6", "d7", "d0", "d8"]);
        set(&mut contacts, "again", "t8");
        assert_eq!(ids(&contacts).last(), Some(&"again"), "one token is one device");
        assert_eq!(contacts.devices.len(), 8);
    }

    #[test]
    fn a_dead_token_does_not_remove_a_device_that_has_a_new_one() {
        let mut contacts = Contacts::default();
        set(&mut contacts, "phone", "new");
        let remove = |token: Option<&str>| ContactsChange::RemoveDevice {
            id: private("phone"),
            token: token.map(private),
        };
        change(&mut contacts, remove(Some("old")));
        assert_eq!(ids(&contacts), ["phone"]);
        change(&mut contacts, remove(None));
        assert_eq!(contacts, Contacts::default());
    }

    #[test]
    fn a_new_mail_address_leaves_the_devices() {
        let mut contacts = Contacts::default();
        set(&mut contacts, "phone", "t");
        let contact = Contact { mail: Some(private("ada@example.com")), emergency: Vec::new() };
        change(&mut contacts, ContactsChange::SetContact(contact.clone()));
        assert_eq!((ids(&contacts), &contacts.contact), (vec!["phone"], &contact));
    }
}
