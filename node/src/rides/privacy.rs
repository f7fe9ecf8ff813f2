//! What rider and driver may see of each other. During a ride and for half an hour after it, they
//! can call each other, for example about a bag on the back seat. Then phone numbers are hidden, and
//! staff pass on messages. After a day, the driver sees only approximate places.

use crate::auth::Identity;
use crate::http::extractors::RequestContext;
use domain::rides::history::coarsen;
use proto::code::{Code, Refusal};
use proto::record::rides::delivery::Delivery;
use proto::record::{Booking, Offer, OfferState, Place, Trip};
use proto::{DriverId, RiderId, WallMs};

/// How long after a ride both sides see phone numbers, in milliseconds.
const PHONE_VISIBLE_MS: u64 = 30 * 60 * 1_000;
/// How long after a ride its driver sees addresses and exact places, in milliseconds.
const PLACES_VISIBLE_MS: u64 = 24 * 60 * 60 * 1_000;

/// The role in which a caller reads data of a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ViewerRole {
    /// The rider of this ride.
    Rider,
    /// The driver of this ride.
    Driver,
    /// A gateway or an operator that names no party.
    Office,
}

impl ViewerRole {
    /// Returns the role of the caller. An earlier check admitted the caller.
    pub(crate) fn of(call: &RequestContext, rider: RiderId, driver: Option<DriverId>) -> Self {
        match (call.driver().ok(), call.rider().ok()) {
            (Some(reader), _) if Some(reader) == driver => Self::Driver,
            (None, Some(reader)) if reader == rider => Self::Rider,
            _ => Self::Office,
        }
    }
}

/// Returns true if the ride ended at least [`PLACES_VISIBLE_MS`] ago.
pub(crate) fn are_places_hidden(ended_at: WallMs, now: WallMs) -> bool {
    now.since(ended_at) >= PLACES_VISIBLE_MS
}

/// When a trip ended. `None` if it has not.
fn ended_at(trip: &Trip) -> Option<WallMs> {
    trip.transitions.last().filter(|_| trip.state.is_over()).map(|last| last.at)
}

/// Checks whether the reader may still see the trail of a trip. A driver may for a day after it.
pub(crate) fn may_see_trail(reader: ViewerRole, trip: &Trip, now: WallMs) -> Result<(), Refusal> {
    let past = ended_at(trip).is_some_and(|at| are_places_hidden(at, now));
    match reader {
        ViewerRole::Driver if past => {
            Err(Refusal::new(Code::Forbidden, "a driver sees the trail for a day after the ride"))
        }
        ViewerRole::Driver | ViewerRole::Rider | ViewerRole::Office => Ok(()),
    }
}

/// Removes what the reader may not see of a trip.
pub(crate) fn redact_trip(reader: ViewerRole, mut trip: Trip, now: WallMs) -> Trip {
    let Some(ended_at) = ended_at(&trip).filter(|at| now.since(*at) >= PHONE_VISIBLE_MS) else {
        return trip;
    };
    match reader {
        ViewerRole::Office => {}
        ViewerRole::Rider => trip.driver_card.phone = None,
        ViewerRole::Driver if !are_places_hidden(ended_at, now) => hide_phones(&mut trip),
        ViewerRole::Driver => {
            hide_phones(&mut trip);
            trip.rider_card.note = None;
            trip.handover.iter_mut().for_each(|handover| hide_recipient(&mut handover.delivery));
            trip.route.stops.iter_mut().for_each(|(place, _)| *place = approximate_place(place));
            trip.pickup = approximate_place(&trip.pickup);
            trip.destination = approximate_place(&trip.destination);
            if let Some(ending) = &mut trip.ending {
                ending.dropoff = ending.dropoff.map(coarsen);
            }
        }
    }
    trip
}

/// The part of a booking that a caller gets.
pub(crate) enum VisibleBooking {
    /// The booking, without the details that the caller may not see.
    Booking(Box<Booking>),
    /// The open offer of a driver, and the booking that describes its ride.
    Offer(Box<(Offer, Booking)>),
}

/// Returns the assigned driver.
pub(crate) fn driver_of(booking: &Booking) -> Option<DriverId> {
    booking
        .offers
        .iter()
        .find(|(_, state)| *state == OfferState::Accepted)
        .map(|(offer, _)| offer.driver)
}

/// Returns the part of a booking that the caller may see. A driver who only got an offer sees that
/// offer while it is open.
pub(crate) fn redact_booking(
    call: &RequestContext,
    mut booking: Booking,
    now: WallMs,
) -> Result<VisibleBooking, Refusal> {
    let driver = driver_of(&booking);
    if let Identity::Driver(own) = call.effective_identity()
        && driver != Some(own)
    {
        let is_mine = |(offer, state): &(Offer, OfferState)| {
            offer.driver == own && *state == OfferState::Pending
        };
        let mine = booking.offers.iter().cloned().rfind(is_mine);
        let other = || Refusal::new(Code::Forbidden, "the booking belongs to another driver");
        return mine
            .map(|(offer, _)| VisibleBooking::Offer(Box::new((offer, booking))))
            .ok_or_else(other);
    }
    if ViewerRole::of(call, booking.rider, driver) == ViewerRole::Driver
        && booking.state.is_over()
        && are_places_hidden(booking.updated_at, now)
    {
        booking.pickup = approximate_place(&booking.pickup);
        booking.destination = approximate_place(&booking.destination);
        booking.stops = booking.stops.iter().map(approximate_place).collect();
        booking.delivery.iter_mut().for_each(|delivery| hide_recipient(delivery));
    }
    Ok(VisibleBooking::Booking(Box::new(booking)))
}

fn hide_phones(trip: &mut Trip) {
    trip.rider_card.phone = None;
    trip.handover.iter_mut().for_each(|handover| handover.delivery.phone = None);
}

/// Senders write door codes into the note.
fn hide_recipient(delivery: &mut Delivery) {
    delivery.name.clear();
    delivery.note.clear();
}

fn approximate_place(place: &Place) -> Place {
    Place { point: coarsen(place.point), address: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RegionId;
    use proto::record::rides::trip::Transition;
    use proto::record::{Initiator, Phone, TripState};

    #[test]
    fn half_an_hour_after_a_ride_neither_side_sees_the_phone_number_of_the_other() {
        let mut ended = samples::trip(&samples::nth_offer(1));
        ended.state = TripState::Completed;
        ended.transitions.push(Transition {
            staff: None,
            sequence: 1,
            from: None,
            to: TripState::Completed,
            by: Initiator::Driver,
            reason: String::new(),
            at: WallMs(1),
            region: RegionId::FIRST,
        });
        ended.rider_card.phone = Some(Phone("+49 30 555 0142".to_owned()));
        ended.driver_card.phone = Some(Phone("+49 30 555 0143".to_owned()));
        // Whether the reader sees the rider's number, and the driver's.
        let numbers = |reader, now| {
            let seen = redact_trip(reader, ended.clone(), WallMs(now));
            (seen.rider_card.phone.is_some(), seen.driver_card.phone.is_some())
        };
        for (reader, later) in [
            (ViewerRole::Rider, (true, false)),
            (ViewerRole::Driver, (false, true)),
            (ViewerRole::Office, (true, true)),
        ] {
            assert_eq!(numbers(reader, PHONE_VISIBLE_MS), (true, true), "{reader:?}");
            assert_eq!(numbers(reader, 1 + PHONE_VISIBLE_MS), later, "{reader:?}");
        }
    }

    #[test]
    fn places_are_rounded_to_a_hundredth_of_a_degree() {
        let at = |lat, lng| proto::Point::from_degrees(lat, lng).unwrap();
        assert_eq!(coarsen(at(40.7512, -73.9881)), at(40.75, -73.99));
        assert_eq!(coarsen(at(-33.8651, 179.999)), at(-33.87, 180.0));
        assert_eq!(coarsen(at(90.0, -180.0)), at(90.0, -180.0));
    }
}
