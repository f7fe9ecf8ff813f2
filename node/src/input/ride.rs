//! Validates what a ride needs of a vehicle, and reads the states by which rides are filtered.

use crate::http::problem::Problem;
use domain::rides::booking::schedule::{AHEAD_MAX_MS, AHEAD_MIN_MS, DESK_AHEAD_MAX_MS};
use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};
use proto::WallMs;
use proto::record::admin::list::BookingPhase;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::Need;
use proto::record::rides::delivery::BOXES_MAX;
use proto::record::rides::itinerary::{Company, SHARED_SEATS_MAX};
use proto::record::{DriverStatus, TripState, VehicleType};

pub(crate) const fn booking_phase(status: api::BookingStatus) -> BookingPhase {
    match status {
        api::BookingStatus::Pending => BookingPhase::Searching,
        api::BookingStatus::Scheduled => BookingPhase::Scheduled,
        api::BookingStatus::Assigned => BookingPhase::Assigned,
        api::BookingStatus::Completed => BookingPhase::Completed,
        api::BookingStatus::Paid => BookingPhase::Paid,
        api::BookingStatus::Cancelled => BookingPhase::Cancelled,
        api::BookingStatus::RequestExpired => BookingPhase::Expired,
    }
}

pub(crate) const fn trip_state(status: api::TripStatus) -> TripState {
    match status {
        api::TripStatus::DriverAssigned => TripState::Assigned,
        api::TripStatus::DriverArrived => TripState::Arrived,
        api::TripStatus::InProgress => TripState::InProgress,
        api::TripStatus::Paused => TripState::Paused,
        api::TripStatus::Completed => TripState::Completed,
        api::TripStatus::Cancelled => TripState::Cancelled,
    }
}

/// Returns all statuses that clients see as this one.
pub(crate) fn driver_statuses(status: api::DriverStatus) -> Vec<DriverStatus> {
    match status {
        api::DriverStatus::Offline => vec![DriverStatus::Offline],
        api::DriverStatus::Online => vec![DriverStatus::Free, DriverStatus::Offered],
        api::DriverStatus::OnTrip => vec![DriverStatus::Accepted],
    }
}

/// Maximum number of seats of a vehicle or a booking.
const SEATS_MAX: u8 = 64;

pub(crate) fn seats(field: &str, seats: u8) -> Result<u8, Problem> {
    if (1..=SEATS_MAX).contains(&seats) {
        Ok(seats)
    } else {
        Err(Problem::bad_request(field, format!("must be 1 to {SEATS_MAX}")))
    }
}

/// Refuses more seats than the `most` that a class has.
pub(crate) fn check_seats_fit_class(
    field: &str,
    seats: u8,
    kind: VehicleType,
    most: u8,
) -> Result<(), Problem> {
    if seats > most {
        return Err(Problem::bad_request(
            field,
            format!("must be at most {most} in the class {kind}"),
        ));
    }
    Ok(())
}

pub(crate) fn capabilities(field: &str, names: &[String]) -> Result<Capabilities, Problem> {
    let mut bits = 0;
    for name in names {
        let known = Capabilities::NAMES.iter().find(|(known, _)| known == name);
        let Some((_, bit)) = known else {
            let names: Vec<&str> = Capabilities::NAMES.iter().map(|(name, _)| *name).collect();
            let what = format!("`{name}` is unknown, use any of {}", names.join(", "));
            return Err(Problem::bad_request(field, what));
        };
        bits |= bit;
    }
    Ok(Capabilities(bits))
}

/// Checks what a booking needs.
pub(crate) fn need(kind: VehicleType, n: u8, names: &[String]) -> Result<Need, Problem> {
    let capabilities = capabilities("capabilities", names)?;
    Ok(Need { capabilities, seats: seats("seats", n)?, ..Need::seat(kind) })
}

/// What a quote or a booking asks for besides a private ride that begins at once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RideOptions {
    pub(crate) share: bool,
    pub(crate) has_stops: bool,
    pub(crate) is_scheduled: bool,
    /// The boxes of a delivery.
    pub(crate) boxes: Option<u8>,
}

impl RideOptions {
    /// Checks that they go together, and returns what the ride then needs.
    pub(crate) fn add_to(self, need: Need) -> Result<Need, Problem> {
        let Self { share, has_stops, is_scheduled, boxes } = self;
        let is_delivery = boxes.is_some();
        let conflicts = [
            (share && has_stops, "stops", "a shared ride has no stops"),
            (share && is_scheduled, "pickup_at", "a shared ride cannot be booked for later"),
            (share && is_delivery, "delivery", "goods never share a car with riders"),
            (share && need.seats > SHARED_SEATS_MAX, "seats", "a shared ride has 1 or 2"),
            (is_delivery && has_stops, "stops", "book a delivery for each recipient"),
            (is_delivery && need.seats != 1, "seats", "a delivery has boxes instead"),
        ];
        if let Some((_, field, why)) = conflicts.into_iter().find(|(holds, ..)| *holds) {
            return Err(Problem::bad_request(field, why));
        }
        match boxes {
            Some(seats @ 1..=BOXES_MAX) => Ok(Need { seats, company: Company::Goods, ..need }),
            Some(_) => {
                Err(Problem::bad_request("delivery.boxes", format!("must be 1 to {BOXES_MAX}")))
            }
            None if share => {
                let capabilities = Capabilities(need.capabilities.0 | Capabilities::SHARED.0);
                Ok(Need { capabilities, company: Company::Riders, ..need })
            }
            None => Ok(need),
        }
    }
}

/// How far in the past "now" may be, in milliseconds. Forms have whole minutes, and clocks differ.
const PICKUP_IN_PAST_MAX_MS: u64 = 120_000;

/// Reads the time of a ride for later, which must be within the allowed range from `now`. A time without an offset
/// is one of `zone`.
pub(crate) fn pickup_at(
    text: &str,
    zone: &TimeZone,
    need: &Need,
    now: WallMs,
    is_staff: bool,
) -> Result<WallMs, Problem> {
    let at = instant(text.trim(), zone).map_err(|why| Problem::bad_request("pickup_at", why))?;
    let is_hot =
        need.company == Company::Goods && need.capabilities.0 & Capabilities::HOT_FOOD.0 != 0;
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
        Problem::bad_request("pickup_at", format!("must be from {first} to {last}"))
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

/// Checks a rider's tier.
pub(crate) fn tier(tier: u8) -> Result<u8, Problem> {
    if tier <= 9 { Ok(tier) } else { Err(Problem::bad_request("tier", "must be 0 to 9")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::people::views::driver_status;
    use crate::rides::views::{booking_status, trip_status};
    use api::BookingStatus::{
        Assigned, Cancelled, Completed, Paid, Pending, RequestExpired, Scheduled,
    };

    #[test]
    fn a_filter_finds_what_rows_show() {
        for status in [Pending, Scheduled, Assigned, Completed, Paid, Cancelled, RequestExpired] {
            assert_eq!(booking_status(booking_phase(status)), status);
        }
        for state in TripState::ALL {
            assert_eq!(trip_state(trip_status(state)), state);
        }
        let all =
            [api::DriverStatus::Offline, api::DriverStatus::Online, api::DriverStatus::OnTrip];
        for status in all {
            assert!(driver_statuses(status).into_iter().all(|it| driver_status(it) == status));
        }
    }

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
        let ride = Need { capabilities: Capabilities::HOT_FOOD, ..Need::seat(VehicleType::SEDAN) };
        let food = Need { company: Company::Goods, ..ride };
        let read = |text, need| {
            pickup_at(text, &TimeZone::UTC, need, now, false).map_err(|it| it.refusal.detail)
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
