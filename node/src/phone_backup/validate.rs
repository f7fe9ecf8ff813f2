//! Checks what a driver's phone sends about its copies of trips. No error repeats a value.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http_server::problem::Problem;
use proto::record::phone_backup::{BackupKey, KEYS_MAX, VALUE_LEN_MAX};
use proto::rpc::BackUp;
use proto::{DriverId, TripId};
use std::collections::BTreeMap;

/// The longest name and version of an app, in characters.
const APP_VERSION_LEN_MAX: usize = 64;

/// Checks the keys and values of a phone.
pub(crate) fn backup(driver: DriverId, new: api::NewBackup) -> Result<BackUp, Problem> {
    let api::NewBackup { app, keys, values } = new;
    if !(1..=APP_VERSION_LEN_MAX).contains(&app.chars().count())
        || app.chars().any(char::is_control)
    {
        return Err(Problem::bad_request(
            "app",
            format!("must have 1 to {APP_VERSION_LEN_MAX} characters"),
        ));
    }
    check_count("keys", keys.len())?;
    check_count("values", values.len())?;
    let keys = keys.iter().map(|text| key("keys", text)).collect::<Result<Vec<_>, _>>()?;
    if let Some(ended) = keys.iter().find(|key| key.over) {
        let what = format!("{ended} has ended; send only keys of trips under way");
        return Err(Problem::bad_request("keys", what));
    }
    let mut sealed = BTreeMap::new();
    for (trip, values) in values {
        let trip: TripId = trip.parse().map_err(|error| Problem::bad_request("values", error))?;
        check_count("values", values.len())?;
        let values = values.iter().map(|(text, value)| self::value(trip, text, value));
        sealed.insert(trip, values.collect::<Result<_, _>>()?);
    }
    Ok(BackUp { driver, app, keys, values: sealed })
}

fn check_count(field: &str, count: usize) -> Result<(), Problem> {
    if count <= KEYS_MAX {
        Ok(())
    } else {
        Err(Problem::bad_request(field, format!("may have at most {KEYS_MAX} entries")))
    }
}

fn key(field: &str, text: &str) -> Result<BackupKey, Problem> {
    text.parse().map_err(|error| Problem::bad_request(field, error))
}

fn value(trip: TripId, text: &str, value: &str) -> Result<(BackupKey, Vec<u8>), Problem> {
    let key = key("values", text)?;
    if key.trip != trip {
        return Err(Problem::bad_request(
            "values",
            format!("{key} belongs to another trip than {trip}"),
        ));
    }
    let bytes = BASE64.decode(value).ok().filter(|bytes| bytes.len() <= VALUE_LEN_MAX);
    // A damaged copy of one trip must not cost the other trips of the request. So it is passed on
    // as a value that does not open.
    Ok((key, bytes.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const TRIP: &str = "trp_0G000000000000000000000000";

    fn checked(body: Value) -> Result<BackUp, String> {
        let new = serde_json::from_value(body).unwrap();
        backup(DriverId::from_raw(1), new).map_err(|problem| problem.refusal.detail)
    }

    #[test]
    fn keys_and_values_of_a_phone_are_read() {
        let key = format!("{TRIP}@1.2");
        let body = json!({ "app": "a/1", "keys": [key], "values": { TRIP: { &key: "AQI" } } });
        let read = checked(body).unwrap();
        let key: BackupKey = key.parse().unwrap();
        assert_eq!(read.keys, std::slice::from_ref(&key));
        assert_eq!(read.values, BTreeMap::from([(key.trip, vec![(key, vec![1, 2])])]));
    }

    #[test]
    fn a_damaged_value_costs_only_itself() {
        let other = "trp_0G000000000000000000000001";
        for damaged in ["AQIDB", "A+/=", "\0\0\0\0", &"A".repeat(VALUE_LEN_MAX * 4 / 3 + 4)] {
            let values = json!({
                TRIP: { format!("{TRIP}@1.1"): damaged },
                other: { format!("{other}@1.3"): "AQI" },
            });
            let read = checked(json!({ "app": "a/1", "keys": [], "values": values })).unwrap();
            let values: Vec<&[u8]> = read.values.values().map(|all| &all[0].1[..]).collect();
            assert_eq!(values, [&[][..], &[1, 2]]);
        }
    }

    #[test]
    fn an_error_names_the_invalid_field() {
        let key = format!("{TRIP}@1.2");
        let other = "trp_0G000000000000000000000001@1.2";
        let many: Vec<String> = (1..=17).map(|step| format!("{TRIP}@1.{step}")).collect();
        let with = |values: Value| json!({ "app": "a/1", "keys": [], "values": values });
        for (body, says) in [
            (json!({ "app": "", "keys": [] }), "app: must have 1 to 64 characters"),
            (json!({ "app": "a\nb", "keys": [] }), "app: "),
            (json!({ "app": "a/1", "keys": many }), "keys: may have at most 16"),
            (json!({ "app": "a/1", "keys": ["x"] }), "keys: must have a trip and its version"),
            (json!({ "app": "a/1", "keys": [format!("{key}+over")] }), "has ended"),
            (with(json!({ "x": {} })), "values: must begin with `trp_`"),
            (with(json!({ TRIP: { other: "AQI" } })), "belongs to another trip"),
        ] {
            let problem = checked(body).unwrap_err();
            assert!(problem.contains(says) && problem.len() < 200, "{says}: {problem}");
        }
    }
}
