//! Validates what a ride needs of a vehicle, and reads the states by which rides are filtered.

use http_server::problem::Problem;
use proto::record::admin::list::BookingPhase;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::Requirements;
use proto::record::rides::delivery::BOXES_MAX;
use proto::record::rides::itinerary::{SHARED_SEATS_MAX, SharingMode};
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
pub(crate) fn requirements(
    kind: VehicleType,
    n: u8,
    names: &[String],
) -> Result<Requirements, Problem> {
    let capabilities = capabilities("capabilities", names)?;
    Ok(Requirements { capabilities, seats: seats("seats", n)?, ..Requirements::seat(kind) })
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
    pub(crate) fn add_to(self, requirements: Requirements) -> Result<Requirements, Problem> {
        let Self { share, has_stops, is_scheduled, boxes } = self;
        let is_delivery = boxes.is_some();
        let conflicts = [
            (share && has_stops, "stops", "a shared ride has no stops"),
            (share && is_scheduled, "pickup_at", "a shared ride cannot be booked for later"),
            (share && is_delivery, "delivery", "goods never share a car with riders"),
            (share && requirements.seats > SHARED_SEATS_MAX, "seats", "a shared ride has 1 or 2"),
            (is_delivery && has_stops, "stops", "book a delivery for each recipient"),
            (is_delivery && requirements.seats != 1, "seats", "a delivery has boxes instead"),
        ];
        if let Some((_, field, why)) = conflicts.into_iter().find(|(holds, ..)| *holds) {
            return Err(Problem::bad_request(field, why));
        }
        match boxes {
            Some(seats @ 1..=BOXES_MAX) => {
                Ok(Requirements { seats, sharing: SharingMode::Goods, ..requirements })
            }
            Some(_) => {
                Err(Problem::bad_request("delivery.boxes", format!("must be 1 to {BOXES_MAX}")))
            }
            None if share => {
                let capabilities =
                    Capabilities(requirements.capabilities.0 | Capabilities::SHARED.0);
                Ok(Requirements { capabilities, sharing: SharingMode::Riders, ..requirements })
            }
            None => Ok(requirements),
        }
    }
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
}
