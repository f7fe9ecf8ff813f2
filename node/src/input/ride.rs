//! Validates what a ride needs of a vehicle, and reads the states by which rides are filtered.

use crate::http::problem::Problem;
use proto::record::admin::list::BookingPhase;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::Need;
use proto::record::{DriverStatus, TripState, VehicleType};

pub(crate) const fn booking_phase(status: api::BookingStatus) -> BookingPhase {
    match status {
        api::BookingStatus::Pending => BookingPhase::Searching,
        api::BookingStatus::Promised => BookingPhase::Promised,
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

/// The highest number of seats of a vehicle or a booking.
const SEATS_MAX: u8 = 64;

pub(crate) fn seats(field: &str, seats: u8) -> Result<u8, Problem> {
    if (1..=SEATS_MAX).contains(&seats) {
        Ok(seats)
    } else {
        Err(Problem::bad(field, format!("must be 1 to {SEATS_MAX}")))
    }
}

pub(crate) fn capabilities(field: &str, names: &[String]) -> Result<Capabilities, Problem> {
    let mut bits = 0;
    for name in names {
        let known = Capabilities::NAMES.iter().find(|(known, _)| known == name);
        let Some((_, bit)) = known else {
            let names: Vec<&str> = Capabilities::NAMES.iter().map(|(name, _)| *name).collect();
            let what = format!("`{name}` is unknown, use any of {}", names.join(", "));
            return Err(Problem::bad(field, what));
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

/// Checks a rider's tier.
pub(crate) fn tier(tier: u8) -> Result<u8, Problem> {
    if tier <= 9 { Ok(tier) } else { Err(Problem::bad("tier", "must be 0 to 9")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::people::views::driver_status;
    use crate::rides::views::{booking_status, trip_status};
    use api::BookingStatus::{
        Assigned, Cancelled, Completed, Paid, Pending, Promised, RequestExpired,
    };

    #[test]
    fn a_filter_finds_what_rows_show() {
        for status in [Pending, Promised, Assigned, Completed, Paid, Cancelled, RequestExpired] {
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
}
