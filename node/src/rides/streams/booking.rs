//! A rider's stream: how far its events were sent, and what a response adds. A plain value without
//! I/O.

use crate::rides::streams::table::{Next, StreamState};
use domain::sos::safety::{self, Sign};
use proto::record::{Booking, CityId, Trip};
use proto::rpc::{Followed, Followee, Following, Happened, LastPosition, Mark, Now};
use proto::units::Point;
use proto::{BookingId, DriverId, RiderId, TripId};

/// A booking and its trip.
pub(crate) type Records = (Booking, Option<Trip>);

/// A message of a rider's stream. A stream can continue after any message with a mark.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Down {
    /// The current state. Earlier events are not sent.
    Afresh { mark: Mark, now: Box<Records> },
    /// An event. If there are several, the newest one includes the current state.
    Happened { happened: Happened, now: Option<Box<Records>> },
    /// The driver's position, the estimated time to the destination in seconds, and whether the
    /// rider may need help.
    Position { mark: Mark, fix: LastPosition, eta_s: u32, sign: Option<Sign> },
    /// The booking has ended, and all events were sent.
    End { mark: Mark, now: Box<Records> },
    /// The same, and another booking replaces this one.
    Replaced { mark: Mark, by: BookingId, now: Box<Records> },
}

/// The state of a rider's stream.
#[derive(Debug)]
pub(super) struct BookingStream {
    rider: RiderId,
    booking: BookingId,
    trip: Option<TripId>,
    after: Option<Mark>,
    /// `None` until the first response.
    now: Option<Records>,
}

impl BookingStream {
    pub(super) fn new(booking: &Booking, after: Option<Mark>) -> Self {
        let rider = booking.rider;
        let trip = booking.trip;
        Self { rider, booking: booking.id, trip, after, now: None }
    }

    /// Returns the next query. For a booking that has ended, it only verifies that all events
    /// were sent.
    fn question(&self) -> Following {
        let Self { booking, trip, after, .. } = *self;
        let confirm = self.now.as_ref().is_none_or(has_ended);
        Following { of: Followee::Booking { booking, trip }, after, confirm }
    }

    /// Returns the messages that follow from the response to the last query.
    fn news(&mut self, response: Followed) -> Vec<Down> {
        let Followed { upto: mark, afresh, more, events, now } = response;
        let had_ended = self.now.as_ref().is_some_and(has_ended);
        self.after = Some(mark);
        if let Some(Now::Booking(now)) = now {
            self.trip = now.0.trip.or(self.trip);
            self.now = Some(*now);
        }
        let now = || self.now.clone().map(Box::new);
        let mut downs = Vec::new();
        if afresh {
            downs.extend(now().map(|now| Down::Afresh { mark, now }));
        }
        let all_told = had_ended && !more && !afresh && events.is_empty();
        let newest = events.len();
        for (number, happened) in (1..).zip(events) {
            let now = if number == newest { now() } else { None };
            downs.push(Down::Happened { happened, now });
        }
        if all_told {
            downs.extend(now().map(|now| match now.0.replaced_by {
                Some(by) => Down::Replaced { mark, by, now },
                None => Down::End { mark, now },
            }));
        }
        downs
    }

    /// Returns the driver of the trip, and the place to which the driver is heading: the pickup or
    /// the destination. The city is that of the booking.
    pub(super) fn way(&self) -> Option<(DriverId, Point, CityId)> {
        let (booking, trip) = self.now.as_ref()?;
        let trip = trip.as_ref()?;
        Some((trip.driver, trip.heading()?, booking.need.city))
    }

    /// Returns a message with a position; `None` before the stream has begun.
    pub(super) fn position(&self, fix: LastPosition, eta_s: u32) -> Option<Down> {
        let trip = self.now.as_ref().and_then(|(_, trip)| trip.as_ref());
        let trip = trip.filter(|_| safety::is_accurate(&fix));
        let sign = trip.and_then(|trip| safety::sign(trip, fix.point, eta_s, fix.at));
        Some(Down::Position { mark: self.after?, fix, eta_s, sign })
    }
}

impl StreamState for BookingStream {
    type Down = Down;

    fn whose(&self) -> u64 {
        self.rider.to_raw()
    }

    fn questions(&self) -> Vec<Following> {
        vec![self.question()]
    }

    /// The records that were sent may be newer than the last event. They must never go back.
    fn needs_leader(&self, response: &Followed) -> bool {
        let age = |(booking, trip): &Records| {
            (booking.updated_at, trip.as_ref().map(|trip| trip.transitions.len()))
        };
        let sent = self.now.as_ref().map(age);
        matches!(&response.now, Some(Now::Booking(now)) if Some(age(now)) < sent)
    }

    fn apply_events(&mut self, question: &Following, response: Followed) -> (Vec<Down>, Next) {
        if question.after != self.after {
            return (Vec::new(), Next::Wait); // Another response to this query came first.
        }
        let begins = self.now.is_none();
        let more = response.more;
        let downs = self.news(response);
        let ends = |down: &Down| matches!(down, Down::End { .. } | Down::Replaced { .. });
        let next = match downs.iter().any(ends) {
            true => Next::End,
            // A client that returns after a while must first read past the events of other
            // bookings.
            false if begins && more => Next::Hurry,
            false => Next::Wait,
        };
        (downs, next)
    }
}

fn has_ended((booking, _): &Records) -> bool {
    booking.state.is_over()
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

    fn news(indexes: &[u64], upto: u64, state: Option<BookingState>) -> Followed {
        let happened = |index: &u64| Happened {
            mark: at(*index),
            at: WallMs(1),
            what: EventKind::BookingExpired,
        };
        Followed {
            upto: at(upto),
            afresh: false,
            more: !indexes.is_empty(),
            events: indexes.iter().map(happened).collect(),
            now: state.map(|state| Now::Booking(Box::new((booking(state), None)))),
        }
    }

    impl BookingStream {
        fn told(&mut self, response: Followed) -> Vec<Down> {
            let question = self.question();
            self.apply_events(&question, response).0
        }
    }

    /// Returns the log index of each message, and whether it is the end.
    fn places(downs: &[Down]) -> Vec<(u64, bool)> {
        let place = |down: &Down| match down {
            Down::Afresh { mark, .. } | Down::Position { mark, .. } => (mark.index, false),
            Down::Happened { happened, .. } => (happened.mark.index, false),
            Down::End { mark, .. } | Down::Replaced { mark, .. } => (mark.index, true),
        };
        downs.iter().map(place).collect()
    }

    #[test]
    fn a_stream_goes_on_from_its_place_and_ends_only_when_all_was_told() {
        let mut follower = BookingStream::new(&booking(BookingState::Open), Some(at(3)));
        let requested = follower.question();
        assert_eq!((requested.after, requested.confirm), (Some(at(3)), true));
        // The records are newer than the events: the booking has ended, but that event was not sent
        // yet.
        let downs = follower.told(news(&[4, 6], 8, Some(BookingState::Expired)));
        assert_eq!(places(&downs), [(4, false), (6, false)]);
        let newest: Vec<bool> =
            downs.iter().map(|d| matches!(d, Down::Happened { now: Some(_), .. })).collect();
        assert_eq!(newest, [false, true], "the newest event includes the current state");
        assert_eq!((follower.question().after, follower.question().confirm), (Some(at(8)), true));
        let downs = follower.told(news(&[9], 9, Some(BookingState::Expired)));
        assert_eq!(places(&downs), [(9, false)]);
        let downs = follower.told(news(&[], 9, Some(BookingState::Expired)));
        assert_eq!(places(&downs), [(9, true)]);
    }

    #[test]
    fn a_quiet_booking_costs_no_records_and_does_not_end() {
        let mut follower = BookingStream::new(&booking(BookingState::Open), None);
        let first = Followed { afresh: true, ..news(&[], 5, Some(BookingState::Open)) };
        assert_eq!(places(&follower.told(first)), [(5, false)]);
        assert!(!follower.question().confirm);
        assert_eq!(follower.told(news(&[], 7, None)), []);
        assert_eq!(follower.question().after, Some(at(7)));
    }

    #[test]
    fn a_phone_without_gps_gives_no_reason_to_ask_the_rider() {
        let booking = booking(BookingState::Open);
        let offer = nth_offer(1);
        let mut follower = BookingStream::new(&booking, Some(at(1)));
        follower.now = Some((booking, Some(Trip { state: TripState::Arrived, ..trip(&offer) })));
        // A kilometre from the pickup.
        let point = Point::from_degrees(40.76, -73.98).unwrap();
        let sign = |accuracy_m| {
            let fix = LastPosition { driver: offer.driver, point, at: WallMs(1), accuracy_m };
            match follower.position(fix, 0) {
                Some(Down::Position { sign, .. }) => sign,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!([8, 120].map(sign), [Some(Sign::NotStarted), None]);
    }
}
