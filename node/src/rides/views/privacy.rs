//! What rider and driver may see of each other. During a ride and for half an hour after it, they
//! can call each other, for example about a bag on the back seat. Then phone numbers are hidden,
//! and staff pass on messages. After a day, the driver sees only approximate places.

use domain::rides::history::coarsen;
use http_server::reader::Relation;
use proto::WallMs;
use proto::code::{Code, Refusal};
use proto::record::rides::delivery::Delivery;
use proto::record::{Booking, Place, Trip};

/// How long after a ride both sides see phone numbers, in milliseconds.
const PHONE_VISIBLE_MS: u64 = 30 * 60 * 1_000;
/// How long after a ride its driver sees addresses and exact places, in milliseconds.
const PLACES_VISIBLE_MS: u64 = 24 * 60 * 60 * 1_000;

/// Returns true if the ride ended at least [`PLACES_VISIBLE_MS`] ago.
pub(crate) fn are_places_hidden(ended_at: WallMs, now: WallMs) -> bool {
    now.since(ended_at) >= PLACES_VISIBLE_MS
}

/// When a trip ended. `None` if it has not.
fn ended_at(trip: &Trip) -> Option<WallMs> {
    trip.transitions.last().filter(|_| trip.state.is_over()).map(|last| last.at)
}

/// Checks whether the reader may still see the trail of a trip. A driver may for a day after it.
pub(super) fn check_trail_visible(
    reader: Relation,
    trip: &Trip,
    now: WallMs,
) -> Result<(), Refusal> {
    let past = ended_at(trip).is_some_and(|at| are_places_hidden(at, now));
    match reader {
        Relation::Driver if past => {
            Err(Refusal::new(Code::Forbidden, "a driver sees the trail for a day after the ride"))
        }
        Relation::Driver | Relation::Rider | Relation::Office => Ok(()),
    }
}

/// Removes what the reader may not see of a trip.
pub(super) fn redact_trip(reader: Relation, mut trip: Trip, now: WallMs) -> Trip {
    let Some(ended_at) = ended_at(&trip).filter(|at| now.since(*at) >= PHONE_VISIBLE_MS) else {
        return trip;
    };
    match reader {
        Relation::Office => {}
        Relation::Rider => trip.driver_card.phone = None,
        Relation::Driver if !are_places_hidden(ended_at, now) => hide_phones(&mut trip),
        Relation::Driver => {
            hide_phones(&mut trip);
            trip.rider_card.note = None;
            trip.handover.iter_mut().for_each(|handover| hide_recipient(&mut handover.delivery));
            trip.route.stops.iter_mut().for_each(|(place, _)| *place = approximate_place(place));
            trip.pickup = approximate_place(&trip.pickup);
            trip.destination = trip.destination.as_ref().map(approximate_place);
            if let Some(ending) = &mut trip.ending {
                ending.dropoff = ending.dropoff.map(coarsen);
            }
        }
    }
    trip
}

/// Removes what the reader may not see of a booking.
pub(super) fn redact_booking(reader: Relation, mut booking: Booking, now: WallMs) -> Booking {
    if reader != Relation::Driver {
        return booking;
    }
    // The driver finds passenger, note and phone numbers in the trip, for as long as they need
    // them.
    (booking.desk, booking.preassigned) = (None, None);
    booking.delivery.iter_mut().for_each(|delivery| delivery.phone = None);
    if booking.state.is_over() && are_places_hidden(booking.updated_at, now) {
        booking.pickup = approximate_place(&booking.pickup);
        booking.destination = booking.destination.as_ref().map(approximate_place);
        booking.stops = booking.stops.iter().map(approximate_place).collect();
        booking.delivery.iter_mut().for_each(|delivery| hide_recipient(delivery));
    }
    booking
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
    Place { point: coarsen(place.point), address: String::new(), is_approximate: false }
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
            age_ms: None,
            staff: None,
            sequence: 1,
            from: None,
            to: TripState::Completed,
            by: Initiator::Driver,
            reason: None,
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
            (Relation::Rider, (true, false)),
            (Relation::Driver, (false, true)),
            (Relation::Office, (true, true)),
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
