//! Reads the pickup time of a ride for later.

use crate::rides::booking::schedule::{AHEAD_MAX_MS, AHEAD_MIN_MS, DESK_AHEAD_MAX_MS};
use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};
use proto::WallMs;
use proto::code::Refusal;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::SharingMode;

/// How far in the past "now" may be, in milliseconds. Forms have whole minutes, and clocks differ.
const PICKUP_IN_PAST_MAX_MS: u64 = 120_000;

/// Reads the time of a ride for later, which must be within the allowed range from `now`. A time
/// without an offset is one of `zone`.
pub(super) fn parse(
    text: &str,
    zone: &TimeZone,
    requirements: &Requirements,
    now: WallMs,
    is_staff: bool,
) -> Result<WallMs, Refusal> {
    let at = instant(text.trim(), zone).map_err(|why| Refusal::bad_request("pickup_at", why))?;
    let is_hot = requirements.sharing == SharingMode::Goods
        && requirements.capabilities.0 & Capabilities::HOT_FOOD.0 != 0;
    let (min_ms, max_ms) =
        if is_staff { (0, DESK_AHEAD_MAX_MS) } else { (AHEAD_MIN_MS, AHEAD_MAX_MS) };
    let first_ms =
        if is_hot { now.0.saturating_sub(PICKUP_IN_PAST_MAX_MS) } else { now.0 + min_ms };
    let allowed = first_ms..=now.0 + max_ms;
    let at = u64::try_from(at.as_millisecond()).ok().filter(|ms| allowed.contains(ms));
    at.map(WallMs).ok_or_else(|| {
        let [first, last] = [allowed.start().div_ceil(1_000), allowed.end() / 1_000].map(|s| {
            let at = i64::try_from(s)
                .ok()
                .and_then(|s| Timestamp::from_second(s).ok())
                .unwrap_or_default();
            at.display_with_offset(zone.to_offset(at))
        });
        Refusal::bad_request("pickup_at", format!("must be from {first} to {last}"))
    })
}

fn instant(text: &str, zone: &TimeZone) -> Result<Timestamp, &'static str> {
    if let Ok(at) = text.parse() {
        return Ok(at);
    }
    // The library would take a bare date as midnight, and ignore the name of a zone in brackets.
    let local =
        text.parse::<civil::DateTime>().ok().filter(|_| text.contains(':') && !text.contains('['));
    let local = local
        .ok_or("must be like 2030-05-17T06:30 in the city's time, or 2030-05-17T06:30:00+05:30")?;
    zone.to_ambiguous_timestamp(local).unambiguous().map_err(
        |_| "the city's clocks skip or repeat this time; add the offset from UTC, such as +01:00",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::VehicleType;

    #[test]
    fn a_local_time_is_refused_where_the_clocks_skip_or_repeat_it() {
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        let read = |text| instant(text, &berlin).map(|at| at.to_string());
        for (text, utc) in [
            ("2030-03-31T01:59", "2030-03-31T00:59:00Z"),
            ("2030-03-31 03:00", "2030-03-31T01:00:00Z"),
            ("2030-10-27T01:59:30", "2030-10-26T23:59:30Z"),
            ("2030-10-27T03:00", "2030-10-27T02:00:00Z"),
            ("2030-10-27T02:30:00+02:00", "2030-10-27T00:30:00Z"),
            ("2030-10-27T02:30:00+01:00", "2030-10-27T01:30:00Z"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(utc));
        }
        for text in ["2030-03-31T02:30", "2030-10-27T02:30"] {
            assert!(read(text).unwrap_err().contains("add the offset"), "{text}");
        }
        for text in ["", "tomorrow", "2030-05-17", "06:30", "2030-05-17T06:30[Asia/Tokyo]"] {
            assert!(read(text).unwrap_err().contains("must be like"), "{text}");
        }
    }

    #[test]
    fn only_hot_food_may_be_booked_for_less_than_a_quarter_of_an_hour_ahead() {
        let now = WallMs(1_893_456_000_000); // the first moment of 2030
        let ride = Requirements {
            capabilities: Capabilities::HOT_FOOD,
            ..Requirements::seat(VehicleType::SEDAN)
        };
        let food = Requirements { sharing: SharingMode::Goods, ..ride };
        let read = |text, requirements| {
            parse(text, &TimeZone::UTC, requirements, now, false).map_err(|it| it.detail)
        };
        assert_eq!(read("2030-01-01T00:00", &food), Ok(now));
        assert_eq!(read("2030-01-01T00:15", &ride), Ok(now.plus_ms(AHEAD_MIN_MS)));
        let range =
            "pickup_at: must be from 2030-01-01T00:15:00+00:00 to 2030-01-31T00:00:00+00:00";
        for text in ["1960-01-01T00:00", "2030-01-01T00:14", "2030-01-31T00:01"] {
            assert_eq!(read(text, &ride), Err(range.to_owned()));
        }
    }
}
