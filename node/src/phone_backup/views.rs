//! Converts the orders for a driver's phone, and what the phone said last.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http_server::reader::{DataKind, Reader};
use proto::DriverId;
use proto::code::Refusal;
use proto::record::people::party::Party;
use proto::record::phone_backup::{BackupKey, BackupOrders, PhoneState};

fn texts(keys: &[BackupKey]) -> Vec<String> {
    keys.iter().map(ToString::to_string).collect()
}

pub(crate) fn backup_orders(
    reader: Reader,
    driver: DriverId,
    orders: BackupOrders,
) -> Result<api::BackupOrders, Refusal> {
    reader.require_owner(DataKind::Dispatch, Party::Driver(driver))?;
    let BackupOrders { set, delete, get } = orders;
    let set = set.iter().map(|(key, value)| (key.to_string(), BASE64.encode(value)));
    Ok(api::BackupOrders {
        set: set.collect(),
        delete: texts(&delete),
        get: get.iter().map(ToString::to_string).collect(),
    })
}

pub(crate) fn phone_backup(
    reader: Reader,
    driver: DriverId,
    phone: Option<PhoneState>,
) -> Result<api::PhoneBackup, Refusal> {
    reader.require_owner(DataKind::Dispatch, Party::Driver(driver))?;
    Ok(api::PhoneBackup {
        driver_id: driver,
        app: phone.as_ref().map(|phone| phone.app.clone()),
        keys: phone.as_ref().map(|phone| texts(&phone.keys)).unwrap_or_default(),
        at_ms: phone.map(|phone| phone.at.0),
    })
}
