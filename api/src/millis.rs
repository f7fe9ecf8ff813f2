//! Reads a time that a client sends, in milliseconds, for `#[serde(deserialize_with)]`. JavaScript
//! and Swift produce times with a fraction on iPhones. The fraction is dropped.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value is within the range"
)]
fn whole(ms: f64) -> Result<u64, &'static str> {
    let fits = (0.0..=2_f64.powi(64)).contains(&ms);
    if fits { Ok(ms as u64) } else { Err("a time must be from 0 to 2^64 milliseconds") }
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    whole(f64::deserialize(from)?).map_err(D::Error::custom)
}

pub(crate) fn maybe<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    Option::deserialize(from)?.map(whole).transpose().map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use crate::{DriverFix, SosEntry, TrailUpload};
    use serde_json::{from_value, json};

    #[test]
    fn each_time_from_a_phone_may_have_a_fraction() {
        let (sent, read) = (1_798_250_459_780.906, 1_798_250_459_780);
        let driver = proto::DriverId::from_raw(1).to_string();
        let fix =
            |ts: f64| from_value(json!({ "driver_id": driver, "lat": 1, "lng": 2, "ts": ts }));
        assert_eq!(fix(sent).map(|it: DriverFix| it.fix.ts).unwrap(), read);
        assert!(fix(-0.5).is_err() && fix(1e30).is_err());
        let locations = json!([{ "lat": 1, "lng": 2, "recorded_at_ms": sent }]);
        let upload = json!({ "locations": locations, "sent_at_ms": sent });
        let upload: TrailUpload = from_value(upload).unwrap();
        assert_eq!((upload.locations[0].recorded_at_ms, upload.sent_at_ms), (read, Some(read)));
        let entry: SosEntry = from_value(json!({ "n": 1, "at_ms": sent })).unwrap();
        assert_eq!(entry.at_ms, read);
    }
}
