//! The invariants of events. A consumer takes each step of each booking and trip once and in order.
//! No message is missing, and a repeated one says the same.

use super::Violation;
use crate::history::AtEnd;
use crate::history::events::Received;
use api::{BookingStatus, TripEvent, TripStatus, TripStepped};
use proto::{BookingId, TripId};
use std::collections::BTreeMap;

/// Returns the steps that lead through the states of a trip.
fn steps(path: &[(TripStatus, u64)]) -> Vec<TripEvent> {
    let mut steps: Vec<TripEvent> = Vec::new();
    for (status, _) in path {
        steps.push(match status {
            TripStatus::DriverAssigned => TripEvent::OfferAccepted,
            TripStatus::DriverArrived => TripEvent::DriverArrived,
            TripStatus::InProgress if steps.last() == Some(&TripEvent::TripPaused) => {
                TripEvent::TripResumed
            }
            TripStatus::InProgress => TripEvent::TripStarted,
            TripStatus::Paused => TripEvent::TripPaused,
            TripStatus::Completed => TripEvent::TripEnded,
            TripStatus::Cancelled => TripEvent::TripCancelled,
        });
    }
    steps
}

/// Compares what a consumer has taken with the records at the end.
pub fn check_events(received: &Received, at_end: &AtEnd) -> Vec<Violation> {
    let gaps = received.gaps.iter().map(|id| format!("messages before {id} are missing"));
    let changed = received.changed.iter();
    let changed = changed.map(|[first, repeat]| format!("{first:?} came again as {repeat:?}"));
    let all = gaps.chain(changed).chain(bookings(received, at_end)).chain(trips(received, at_end));
    all.map(|what| Violation::Event { what }).collect()
}

/// Describes each booking whose beginning or end the consumer does not have exactly once.
fn bookings(received: &Received, at_end: &AtEnd) -> Vec<String> {
    let mut taken: BTreeMap<BookingId, Vec<&str>> = BTreeMap::new();
    for message in received.taken.iter().filter(|it| it.event.event_type.starts_with("booking.")) {
        let Some(booking) = message.event.booking_id else { continue };
        taken.entry(booking).or_default().push(&message.event.event_type);
    }
    let mut found = Vec::new();
    for (booking, record) in at_end.bookings.iter().filter_map(|(id, read)| Some((id, read.is()?)))
    {
        let status = record.status;
        let mut got = taken.remove(booking).unwrap_or_default();
        // A booking for later opens once, unless it was due when it was made.
        if got.get(1) == Some(&"booking.opened") {
            got.remove(1);
        }
        let replaced = got.extract_if(.., |topic| *topic == "booking.replaced").count();
        if replaced != usize::from(record.is_replaced) {
            found.push(format!("the consumer has {replaced} replacements of booking {booking}"));
        }
        let fits = match status {
            BookingStatus::Cancelled => got == ["booking.created", "booking.cancelled"],
            BookingStatus::RequestExpired => got == ["booking.created", "booking.expired"],
            BookingStatus::Completed | BookingStatus::Paid => got == ["booking.created"],
            // It may have ended since its record was read.
            BookingStatus::Pending | BookingStatus::Scheduled | BookingStatus::Assigned => {
                got.first() == Some(&"booking.created")
            }
        };
        if !fits {
            found.push(format!("booking {booking} is {status:?}, the consumer has {got:?}"));
        }
    }
    found
}

/// Describes each trip whose steps differ from those that the consumer has.
fn trips(received: &Received, at_end: &AtEnd) -> Vec<String> {
    let mut taken: BTreeMap<TripId, Vec<TripEvent>> = BTreeMap::new();
    for message in received.taken.iter().filter(|it| it.event.event_type.starts_with("trip.")) {
        if let Ok(step) = message.event.read::<TripStepped>() {
            taken.entry(step.trip_id).or_default().push(step.trip_event);
        }
    }
    let mut found = Vec::new();
    for (trip, record) in at_end.trips.iter().filter_map(|(id, read)| Some((id, read.is()?))) {
        let expected = steps(&record.path);
        let got = taken.remove(trip).unwrap_or_default();
        if got != expected {
            found.push(format!("trip {trip} took {expected:?}, the consumer has {got:?}"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{BookingAtEnd, Read};
    use api::Event;
    use proto::{EventId, GroupId, Slot, WallMs};

    /// Returns the first message of a topic, about one booking.
    fn message(index: u64, topic: &str) -> Event {
        let id = |index| EventId { partition: GroupId(1), index, n: 0 };
        Event {
            event_id: id(index),
            previous_event_id: id(0),
            event_type: topic.to_owned(),
            timestamp: String::new(),
            booking_id: Some(BookingId::generate(Slot(1), WallMs(1), 1)),
            city_id: Some(1),
            content: BTreeMap::new(),
        }
    }

    #[test]
    fn the_last_message_of_a_booking_is_missed_although_it_leaves_no_gap() {
        let created = message(1, "booking.created");
        let status = BookingStatus::RequestExpired;
        let record = BookingAtEnd {
            status,
            driver: None,
            trip: None,
            changes: 0,
            shared_seats: None,
            is_replaced: false,
        };
        let at_end = AtEnd {
            bookings: [(created.booking_id.unwrap(), Read::Is(record))].into(),
            ..AtEnd::default()
        };
        let mut received = Received::default();
        received.take(created, 0);
        assert_eq!(check_events(&received, &at_end).len(), 1);
        received.take(message(2, "booking.expired"), 0);
        assert_eq!(check_events(&received, &at_end), []);
    }

    #[test]
    fn a_repeat_may_only_name_another_message_before_it() {
        let first = message(5, "booking.created");
        let mut received = Received::default();
        received.take(first.clone(), 0);
        let previous_event_id = EventId { index: 3, ..first.event_id };
        received.take(Event { previous_event_id, ..first.clone() }, 0);
        assert_eq!(check_events(&received, &AtEnd::default()), []);
        received.take(Event { city_id: Some(2), ..first }, 0);
        assert_eq!(check_events(&received, &AtEnd::default()).len(), 1);
    }

    #[test]
    fn the_second_start_of_a_trip_is_a_resume() {
        let path = [
            TripStatus::DriverAssigned,
            TripStatus::DriverArrived,
            TripStatus::InProgress,
            TripStatus::Paused,
            TripStatus::InProgress,
            TripStatus::Completed,
        ];
        let expected = [
            TripEvent::OfferAccepted,
            TripEvent::DriverArrived,
            TripEvent::TripStarted,
            TripEvent::TripPaused,
            TripEvent::TripResumed,
            TripEvent::TripEnded,
        ];
        assert_eq!(steps(&path.map(|status| (status, 0))), expected);
    }
}
