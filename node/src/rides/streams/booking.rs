//! A rider's stream: how far its events were sent, and what a response adds. A plain value without
//! I/O.

use crate::rides::car::Car;
use crate::rides::streams::table::{Next, StreamState};
use domain::sos::safety::{self, Sign};
use proto::record::people::party::Party;
use proto::record::{Booking, CityId, Trip, TripState};
use proto::rpc::{
    CurrentRecords, FollowTarget, Followed, FollowedEvent, Following, LastPosition, Mark,
};
use proto::units::Point;
use proto::{BookingId, DriverId, RiderId, TripId, WallMs};

/// A booking and its trip.
pub(crate) type Records = (Booking, Option<Trip>);

/// What the reader of a stream wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The events, until the booking ends.
    Events,
    /// Also the records after each change, until the reader closes the stream.
    State,
    /// The same, for a person with a tracking link.
    Guest,
}

/// A message of a rider's stream. A stream can continue after any message with a mark.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum RiderUpdate {
    /// The current state. Earlier events are not sent.
    Snapshot { mark: Mark, now: Box<Records> },
    /// The current state, after a reconnect or a change without an event.
    Changed { mark: Mark, now: Box<Records> },
    /// An event. If there are several, the newest one includes the current state.
    Event { happened: FollowedEvent, now: Option<Box<Records>> },
    /// The driver's position, the estimated time to the destination in seconds, and whether the
    /// rider may need help.
    Position { mark: Mark, car: Car, eta_s: Option<u32>, sign: Option<Sign> },
    /// The booking has ended, and all events were sent.
    End { mark: Mark, now: Box<Records> },
    /// The booking has ended, and another one replaces it.
    Replaced { mark: Mark, by: BookingId, now: Box<Records> },
}

impl RiderUpdate {
    /// Returns the current state, if this message has it.
    pub(crate) fn records(&self) -> Option<&Records> {
        match self {
            Self::Snapshot { now, .. }
            | Self::Changed { now, .. }
            | Self::End { now, .. }
            | Self::Replaced { now, .. } => Some(now),
            Self::Event { now, .. } => now.as_deref(),
            Self::Position { .. } => None,
        }
    }
}

/// The state of a rider's stream.
#[derive(Debug)]
pub(super) struct BookingStream {
    rider: RiderId,
    audience: Audience,
    booking: BookingId,
    trip: Option<TripId>,
    after: Option<Mark>,
    /// `None` until the first response.
    current: Option<Records>,
    /// The ping whose position was sent last since the records changed, and in which second.
    last_position: Option<(WallMs, u64)>,
}

/// How often an unchanged position is repeated, in seconds, so that the app sees its age.
const POSITION_REPEAT_S: u64 = 5;

impl BookingStream {
    pub(super) fn new(booking: &Booking, after: Option<Mark>) -> Self {
        let rider = booking.rider;
        let trip = booking.trip;
        Self {
            rider,
            audience: Audience::Events,
            booking: booking.id,
            trip,
            after,
            current: None,
            last_position: None,
        }
    }

    pub(super) fn with_audience(self, audience: Audience) -> Self {
        Self { audience, ..self }
    }

    /// Returns true if the stream ends once all events were sent.
    fn is_ending(&self) -> bool {
        self.audience == Audience::Events
            && self.current.as_ref().is_some_and(|now| now.0.state.is_over())
    }

    /// Returns the next query. For a booking that has ended, it only verifies that all events
    /// were sent.
    fn next_query(&self) -> Following {
        let Self { booking, trip, after, .. } = *self;
        let confirm = self.current.is_none() || self.is_ending();
        Following { of: FollowTarget::Booking { booking, trip }, after, confirm }
    }

    /// Returns the messages that follow from the response to the last query.
    fn handle_response(&mut self, response: Followed) -> Vec<RiderUpdate> {
        let Followed { upto: mark, afresh, more, events, now } = response;
        let had_ended = self.is_ending();
        // Each reader needs the first records, because they decide who sees the car.
        let sends_state =
            now.is_some() && (self.audience != Audience::Events || self.current.is_none());
        self.after = Some(mark);
        if let Some(CurrentRecords::Booking(now)) = now {
            self.trip = now.0.trip.or(self.trip);
            self.current = Some(*now);
            self.last_position = None;
        }
        let now = || self.current.clone().map(Box::new);
        let mut updates = Vec::new();
        if afresh {
            updates.extend(now().map(|now| RiderUpdate::Snapshot { mark, now }));
        } else if sends_state && events.is_empty() {
            updates.extend(now().map(|now| RiderUpdate::Changed { mark, now }));
        }
        let all_told = had_ended && !more && !afresh && events.is_empty();
        let newest = events.len();
        for (number, happened) in (1..).zip(events) {
            let now = if number == newest { now() } else { None };
            updates.push(RiderUpdate::Event { happened, now });
        }
        if all_told {
            updates.extend(now().map(|now| match now.0.replaced_by {
                Some(by) => RiderUpdate::Replaced { mark, by, now },
                None => RiderUpdate::End { mark, now },
            }));
        }
        updates
    }

    /// Returns the driver of the trip, until it is over.
    pub(super) fn driver(&self) -> Option<DriverId> {
        let trip = self.current.as_ref()?.1.as_ref()?;
        (!trip.state.is_over()).then_some(trip.driver)
    }

    /// Returns the driver of the trip, and the place to which the driver is heading: the pickup or
    /// the destination. The city is that of the booking.
    pub(super) fn driver_destination(&self) -> Option<(DriverId, Point, CityId)> {
        let (booking, trip) = self.current.as_ref()?;
        let trip = trip.as_ref()?;
        Some((trip.driver, trip.heading()?, booking.requirements.city))
    }

    /// Returns how often the car is located while the node sheds positions, in seconds. A rider who
    /// waits for their car watches it more closely than one who sits in it.
    pub(super) fn shedding_interval_s(&self) -> u64 {
        let trip = self.current.as_ref().and_then(|(_, trip)| trip.as_ref());
        if trip.is_some_and(|trip| trip.state == TripState::Assigned) { 2 } else { 4 }
    }

    /// Returns a message with a position, unless the rider has recently got the same ping.
    pub(super) fn position_if_due(
        &mut self,
        fix: LastPosition,
        eta_s: Option<u32>,
        second: u64,
    ) -> Option<RiderUpdate> {
        if let Some((pinged_at, sent_in)) = self.last_position
            && pinged_at == fix.pinged_at
            && second.abs_diff(sent_in) < POSITION_REPEAT_S
        {
            return None;
        }
        let update = self.position(fix, eta_s)?;
        self.last_position = Some((fix.pinged_at, second));
        Some(update)
    }

    /// Returns a message with a position; `None` before the stream has begun.
    fn position(&self, fix: LastPosition, eta_s: Option<u32>) -> Option<RiderUpdate> {
        let trip = self.current.as_ref()?.1.as_ref()?;
        let sign = eta_s
            .and_then(|eta_s| safety::sign(trip, fix.point, eta_s, fix.pinged_at))
            .filter(|_| safety::is_accurate(&fix));
        Some(RiderUpdate::Position { mark: self.after?, car: Car::new(trip, fix), eta_s, sign })
    }
}

impl StreamState for BookingStream {
    type Update = RiderUpdate;

    fn client(&self) -> Party {
        Party::Rider(self.rider)
    }

    fn is_guest(&self) -> bool {
        self.audience == Audience::Guest
    }

    fn queries(&self) -> Vec<Following> {
        vec![self.next_query()]
    }

    /// The records that were sent may be newer than the last event. They must never go back.
    fn needs_leader(&self, response: &Followed) -> bool {
        let age = |(booking, trip): &Records| {
            (booking.updated_at, trip.as_ref().map(|trip| trip.transitions.len()))
        };
        let sent = self.current.as_ref().map(age);
        matches!(&response.now, Some(CurrentRecords::Booking(now)) if Some(age(now)) < sent)
    }

    fn apply_events(&mut self, query: &Following, response: Followed) -> (Vec<RiderUpdate>, Next) {
        if query.after != self.after {
            return (Vec::new(), Next::Wait); // Another response to this query came first.
        }
        let begins = self.current.is_none();
        let more = response.more;
        let updates = self.handle_response(response);
        let ends = |update: &RiderUpdate| {
            matches!(update, RiderUpdate::End { .. } | RiderUpdate::Replaced { .. })
        };
        let next = if updates.iter().any(ends) {
            Next::End
        } else if begins && more {
            // A client that returns after a while must first read past the events of other
            // bookings.
            Next::PollNow
        } else {
            Next::Wait
        };
        (updates, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::WallMs;
    use proto::record::events::event::EventKind;
    use proto::record::{BookingState, TripState};
    use samples::{booking, nth_offer, trip};

    const fn at(index: u64) -> Mark {
        Mark { index, n: 0 }
    }

    fn response_with(indexes: &[u64], upto: u64, state: Option<BookingState>) -> Followed {
        let happened = |index: &u64| FollowedEvent {
            mark: at(*index),
            at: WallMs(1),
            what: EventKind::BookingExpired,
        };
        Followed {
            upto: at(upto),
            afresh: false,
            more: !indexes.is_empty(),
            events: indexes.iter().map(happened).collect(),
            now: state.map(|state| CurrentRecords::Booking(Box::new((booking(state), None)))),
        }
    }

    impl BookingStream {
        fn updates(&mut self, response: Followed) -> Vec<RiderUpdate> {
            let query = self.next_query();
            self.apply_events(&query, response).0
        }
    }

    /// Returns the log index of each message, and whether it is the end.
    fn log_indexes(updates: &[RiderUpdate]) -> Vec<(u64, bool)> {
        let place = |update: &RiderUpdate| match update {
            RiderUpdate::Snapshot { mark, .. }
            | RiderUpdate::Changed { mark, .. }
            | RiderUpdate::Position { mark, .. } => (mark.index, false),
            RiderUpdate::Event { happened, .. } => (happened.mark.index, false),
            RiderUpdate::End { mark, .. } | RiderUpdate::Replaced { mark, .. } => {
                (mark.index, true)
            }
        };
        updates.iter().map(place).collect()
    }

    #[test]
    fn a_stream_goes_on_from_its_place_and_ends_only_when_all_was_told() {
        let mut stream = BookingStream::new(&booking(BookingState::Open), Some(at(3)));
        let requested = stream.next_query();
        assert_eq!((requested.after, requested.confirm), (Some(at(3)), true));
        // The records are newer than the events: the booking has ended, but that event was not sent
        // yet.
        let updates = stream.updates(response_with(&[4, 6], 8, Some(BookingState::Expired)));
        assert_eq!(log_indexes(&updates), [(4, false), (6, false)]);
        let newest: Vec<bool> =
            updates.iter().map(|d| matches!(d, RiderUpdate::Event { now: Some(_), .. })).collect();
        assert_eq!(newest, [false, true], "the newest event includes the current state");
        assert_eq!((stream.next_query().after, stream.next_query().confirm), (Some(at(8)), true));
        let updates = stream.updates(response_with(&[9], 9, Some(BookingState::Expired)));
        assert_eq!(log_indexes(&updates), [(9, false)]);
        let updates = stream.updates(response_with(&[], 9, Some(BookingState::Expired)));
        assert_eq!(log_indexes(&updates), [(9, true)]);
    }

    #[test]
    fn a_quiet_booking_costs_no_records_and_does_not_end() {
        let mut stream = BookingStream::new(&booking(BookingState::Open), None);
        let first = Followed { afresh: true, ..response_with(&[], 5, Some(BookingState::Open)) };
        assert_eq!(log_indexes(&stream.updates(first)), [(5, false)]);
        assert!(!stream.next_query().confirm);
        assert_eq!(stream.updates(response_with(&[], 7, None)), []);
        assert_eq!(stream.next_query().after, Some(at(7)));
    }

    #[test]
    fn a_position_is_sent_once_for_each_ping_and_repeated_after_five_seconds() {
        let booking = booking(BookingState::Open);
        let mut stream = BookingStream::new(&booking, Some(at(1)));
        stream.current = Some((booking, Some(trip(&nth_offer(1)))));
        let is_sent = |second: &u64| {
            // The phone of a parked car pings every 4 s with the same fix, and then falls silent.
            let pinged_at = WallMs(second.min(&8) / 4);
            let fix = LastPosition {
                driver: samples::dee(),
                point: samples::point(),
                at: WallMs(0),
                pinged_at,
                accuracy_m: 8,
                course: None,
            };
            stream.position_if_due(fix, None, *second).is_some()
        };
        assert_eq!((0..20).filter(is_sent).collect::<Vec<_>>(), [0, 4, 8, 13, 18]);
    }

    #[test]
    fn a_phone_without_gps_gives_no_reason_to_ask_the_rider() {
        let booking = booking(BookingState::Open);
        let offer = nth_offer(1);
        let mut stream = BookingStream::new(&booking, Some(at(1)));
        stream.current = Some((booking, Some(Trip { state: TripState::Arrived, ..trip(&offer) })));
        // A kilometre from the pickup.
        let point = Point::from_degrees(40.76, -73.98).unwrap();
        let sign = |accuracy_m| {
            let fix = LastPosition {
                driver: offer.driver,
                point,
                at: WallMs(1),
                pinged_at: WallMs(1),
                accuracy_m,
                course: None,
            };
            match stream.position(fix, Some(0)) {
                Some(RiderUpdate::Position { sign, .. }) => sign,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!([8, 120].map(sign), [Some(Sign::NotStarted), None]);
    }
}
