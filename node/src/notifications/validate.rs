//! Checks of mail addresses, emergency contacts and devices. No error repeats the value.

use api::input::Check;
use connectors::notifications::{BadDevice, checked_device};
use http_server::problem::Problem;
use proto::record::notifications::{
    Contact, Device, EMERGENCY_CONTACTS_MAX, EmergencyContact, Private,
};

/// The longest name of a device, in bytes.
const DEVICE_NAME_LEN_MAX: usize = 64;

/// Checks a mail address and emergency contacts.
pub(crate) fn contact(new: api::NewContact) -> Result<Contact, Problem> {
    let api::NewContact { mail, emergency_contacts } = new;
    if emergency_contacts.len() > EMERGENCY_CONTACTS_MAX {
        let what = format!("may have at most {EMERGENCY_CONTACTS_MAX} people");
        return Err(Problem::bad_request("emergency_contacts", what));
    }
    let person = |person: api::NewEmergencyContact| {
        let phone = person.phone.check("emergency_contacts.phone")?;
        Ok(EmergencyContact { name: Private(person.name.check("emergency_contacts.name")?), phone })
    };
    let emergency: Result<Vec<_>, Problem> = emergency_contacts.into_iter().map(person).collect();
    Ok(Contact { mail: mail.check("mail")?.map(Private), emergency: emergency? })
}

/// Checks the name of a device in the path.
pub(crate) fn device_name(text: String) -> Result<Private, Problem> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if (1..=DEVICE_NAME_LEN_MAX).contains(&text.len()) && text.bytes().all(is_plain) {
        Ok(Private(text))
    } else {
        let what = format!("must have 1 to {DEVICE_NAME_LEN_MAX} letters, digits, `_` or `-`");
        Err(Problem::bad_request("device in the path", what))
    }
}

/// Checks the registration of a device.
pub(crate) fn device(id: Private, new: api::NewDevice) -> Result<Device, Problem> {
    checked_device(id, new).map_err(|BadDevice { field, what }| Problem::bad_request(field, what))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_token_fits_its_service() {
        let checked = |body: Value| {
            device(Private("phone".into()), serde_json::from_value(body).unwrap())
                .map_err(|problem| problem.refusal.detail)
        };
        for (body, says) in [
            (json!({ "kind": "apns", "token": "ab01" }), "app: is missing"),
            (json!({ "kind": "apns", "token": "../x", "app": "a.b" }), "token: must be the device"),
            (json!({ "kind": "apns", "token": "ab01", "app": "a b" }), "app: must be a bundle id"),
            (json!({ "kind": "fcm", "token": "" }), "token"),
            (json!({ "kind": "fcm", "token": "a b" }), "token"),
            (json!({ "kind": "web", "token": "{}" }), "token: must be the subscription"),
            (json!({ "kind": "pager", "token": "1" }), "kind: must be apns, fcm or web"),
        ] {
            let problem = checked(body.clone()).unwrap_err();
            assert!(problem.contains(says), "{body}: {problem}");
        }
        let device =
            checked(json!({ "kind": "apns", "token": "ab01", "app": "com.example.rides" }));
        assert_eq!(device.unwrap().app, "com.example.rides");
        assert!(checked(json!({ "kind": "fcm", "token": "c:APA91b_-" })).is_ok());
    }

    #[test]
    fn the_name_of_a_device_is_a_part_of_a_path() {
        for bad in ["", "..", "a b", "é", &"x".repeat(65)] {
            assert!(device_name(bad.to_owned()).is_err(), "{bad}");
        }
        assert!(device_name("dQw4w9WgXcQ_-1".to_owned()).is_ok());
    }
}
