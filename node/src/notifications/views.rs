//! Converts how a party is reached. Tokens of devices stay here.

use api::PushService;
use http_server::reader::{DataKind, Reader};
use proto::code::Refusal;
use proto::record::Phone;
use proto::record::notifications::{Contact, Contacts, Device, DeviceKind, EmergencyContact};
use proto::record::people::party::Party;

pub(crate) fn contacts(
    reader: Reader,
    owner: Party,
    contacts: Contacts,
    web_push_key: Option<String>,
) -> Result<api::Contacts, Refusal> {
    reader.require_owner(DataKind::Dispatch, owner)?;
    let Contacts { contact: Contact { mail, emergency }, devices } = contacts;
    let person = |person: EmergencyContact| {
        let EmergencyContact { name, phone: Phone(phone) } = person;
        api::EmergencyContact { name: name.0, phone }
    };
    let device = |device: Device| api::Device {
        device: device.id.0,
        kind: match device.kind {
            DeviceKind::Apns => PushService::Apns,
            DeviceKind::Fcm => PushService::Fcm,
            DeviceKind::Web => PushService::Web,
        },
    };
    Ok(api::Contacts {
        mail: mail.map(|mail| mail.0),
        emergency_contacts: emergency.into_iter().map(person).collect(),
        devices: devices.into_iter().map(device).collect(),
        web_push_key,
    })
}
