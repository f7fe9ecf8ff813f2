//! Reads a time that a client sends, in milliseconds, for `#[serde(deserialize_with)]`. JavaScript
//! and Swift produce times with a fraction on iPhones. The fraction is dropped. A few fields also
//! use RFC 3339.

use jiff::Timestamp;
use proto::WallMs;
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

/// Reads milliseconds, or an RFC 3339 time.
pub(crate) fn or_rfc3339<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a time must be milliseconds since 1970, or an RFC 3339 text")]
    enum Time {
        Ms(f64),
        Text(String),
    }
    let ms = match Time::deserialize(from)? {
        Time::Ms(ms) => whole(ms),
        Time::Text(text) => {
            let ms =
                text.parse().ok().and_then(|at: Timestamp| at.as_millisecond().try_into().ok());
            ms.ok_or("a time as text must have its offset, as in 2031-05-17T10:05:10Z")
        }
    };
    ms.map_err(D::Error::custom)
}

/// Returns a time in UTC with milliseconds, such as `2031-05-17T10:05:10.000Z`. After the year
/// 9999, it returns 1970.
pub fn rfc3339(at: WallMs) -> String {
    let at = i64::try_from(at.0).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", at.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use crate::{DriverFix, SosEntry, TrailUpload};
    use serde_json::{from_value, json};

    #[test]
    fn a_time_is_rfc3339_in_utc_with_milliseconds() {
        let text = |ms| super::rfc3339(proto::WallMs(ms));
        assert_eq!(text(1_700_000_000_123), "2023-11-14T22:13:20.123Z");
        assert_eq!(text(1_700_000_000_000), "2023-11-14T22:13:20.000Z");
    }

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
