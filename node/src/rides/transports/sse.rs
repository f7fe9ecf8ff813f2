//! The rider's stream of server-sent events, on any node: changes of the booking and its trip, and
//! the driver's position.
//!
//! The `id` of an event is a position in the log of the booking's partition, which all nodes share.
//! A client that reconnects, to any node, sends it as `Last-Event-ID` or `?cursor=`. It then gets
//! each later event once. Without an id, or with one beyond the log or of another region, the
//! stream begins with the current state.
//!
//! The log keeps events for a day. A client that returns later misses the older ones. The newest
//! event has the complete state.

use crate::App;
use crate::http::openapi;
use crate::payments::charges;
use crate::people::eligibility;
use crate::people::views::initiator;
use crate::rides::streams::{Audience, Records, RiderUpdate};
use crate::rides::transports::car_view::CarView;
use crate::rides::transports::cursor::Cursor;
use crate::rides::views::{self, trip_status};
use api::{BookingEvent, DriverPosition, EventName, OfferEnd, SafetyCheck};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use domain::payments::payment::is_charged;
use domain::sos::safety::Sign;
use futures_util::{StreamExt, stream};
use http_server::access;
use http_server::extractors::{Id, QueryParams, REQUEST_TIMEOUT_MS, RequestContext};
use http_server::problem::Problem;
use http_server::reader::{DataKind, Reader};
use http_server::response::Reply;
use http_server::sse::{HEARTBEAT_INTERVAL, json, random_duration, wait_for_expiry};
use proto::code::{Code, Refusal};
use proto::record::events::event::{EventKind, OfferCloseReason};
use proto::rpc::{GetBooking, Mark};
use proto::{BookingId, RegionId, WallMs};
use serde::Deserialize;
use std::ops::RangeInclusive;
use std::sync::Arc;
use utoipa::IntoParams;

/// How long riders wait before they reconnect, in milliseconds. It is random, because a node can
/// have thousands of them.
const RIDER_RECONNECT_DELAY_MS: RangeInclusive<u64> = 250..=1_000;

/// The position after which a stream continues, and what it sends.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CursorQuery {
    /// The `id` of the last event, or the `cursor` of the last message, from any node. The header
    /// `Last-Event-ID` has precedence.
    cursor: Option<String>,
    /// If true, the stream also sends the current records when it opens, and after every change. An
    /// app then needs no other reads. The default is false.
    state: Option<bool>,
}

impl CursorQuery {
    pub(crate) fn wants_state(&self) -> bool {
        self.state == Some(true)
    }

    /// Returns the client's last position, and the name of the field that has it. An empty value
    /// counts as none: browsers without a previous event send no value or an empty one.
    pub(crate) fn resume_position(
        self,
        headers: &HeaderMap,
    ) -> Result<Option<(&'static str, String)>, Problem> {
        let place = match headers.get("last-event-id") {
            Some(id) => {
                let field = "header Last-Event-ID";
                let text = id.to_str().map_err(|_| Problem::bad_request(field, "is not text"))?;
                Some((field, text.to_owned()))
            }
            None => self.cursor.map(|text| ("cursor", text)),
        };
        Ok(place.filter(|(_, text)| !text.is_empty()))
    }
}

/// The header with which browsers continue a stream.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "the field only describes the header, the handler reads it")]
pub(crate) struct LastEventIdHeader {
    /// The `id` of the last event, or the `cursor` of the last message, that the client received.
    #[param(rename = "Last-Event-ID")]
    id: Option<String>,
}

access!(follow: RIDER | GATEWAY | DISPATCHER | SUPPORT, Booking, unmetered, essential);
/// Streams the changes of a booking until it ends, as server-sent events.
///
/// | event | meaning |
/// |---|---|
/// | `booking` | the booking changed |
/// | `trip` | its trip changed |
/// | `position` | the driver's position and driving time, after each ping and at least every 5 s, but not while the car serves other riders before the pickup |
/// | `end` | the last event |
/// | `replaced` | the last event: the driver cancelled, and `booking_id` replaces this booking |
///
/// After `replaced`, open the stream of the new booking. The field `what` has the details of a
/// change:
///
/// * `REASSIGNED`: a better driver comes, with the trip `trip_id`. The earlier trip has ended.
/// * `OPENED`: the search of a booking for later has begun.
/// * `OVERDUE`: it has no driver at the time of its pickup, and the search continues.
/// * `SAFETY_CHECK`: ask the rider whether they are safe, and send their answer to
///   `/v1/trips/{id}/safety-check`.
///
/// With `state=true`, a `booking` event with `CHANGED` brings the changes that have no event of
/// their own, such as a note, a price or the status of the payment. A shared ride also gets
/// `approach`, with a `CarApproach`. There is no `end` or `replaced`: close the stream when you
/// need no more.
///
/// The node closes a stream after a minute, or when its token is no longer valid. It also closes a
/// rider's oldest stream if the rider opens a ninth one at this node. Reconnect to any node with
/// the last `id`: no event is missed.
#[utoipa::path(
    get,
    path = "/v1/bookings/{id}/stream",
    tag = "bookings",
    params(("id" = BookingId, Path), CursorQuery, LastEventIdHeader, openapi::RiderHeader),
    responses(
        (status = 200, description = "Events", body = BookingEvent, content_type = "text/event-stream"),
        openapi::FollowBooking,
    ),
)]
pub(crate) async fn follow(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
    QueryParams(since): QueryParams<CursorQuery>,
    headers: HeaderMap,
) -> Reply {
    let own = app.documents.current().region();
    let audience = if since.wants_state() { Audience::State } else { Audience::Events };
    let after = match since.resume_position(&headers)? {
        Some((field, text)) => {
            let cursor: Cursor =
                text.parse().map_err(|error| Problem::bad_request(field, error))?;
            cursor.position_in(own)
        }
        None => None,
    };
    let booking = app.router.send(GetBooking { booking }, call.context()).await.value()?;
    // Drivers who only got an offer may read the booking, but not the position of its driver.
    call.reader().relation(DataKind::Dispatch, booking.rider, None)?;
    crate::regions::redirect::check_booking_region(&booking)?;
    if booking.state.is_over() {
        eligibility::check_not_banned(&app, &call).await?;
    }
    let news = app.streams.open_booking_stream(&booking, after, audience).ok_or_else(|| {
        let detail = "your share of this node's connections is in use, try another node";
        Refusal::new(Code::Overloaded, detail)
    })?;
    let come_back = random_duration(RIDER_RECONNECT_DELAY_MS, app.rng.random());
    let hello = Event::default().comment("following").retry(come_back);
    let reader = call.reader();
    let car = CarView::default();
    let follower = Box::new(Follower { app: app.clone(), reader, own, audience, car });
    let events = stream::unfold((news, follower), |(mut news, mut follower)| async move {
        let update = news.recv().await?;
        let events = Box::pin(follower.events_for(*update)).await?;
        Some((stream::iter(events), (news, follower)))
    });
    let events = stream::iter([hello]).chain(events.flatten()).map(Ok::<_, !>);
    let events =
        events.take_until(Box::pin(wait_for_expiry(Arc::clone(&app.http), call.principal())));
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(HEARTBEAT_INTERVAL)).into_response())
}

/// The reader of a stream.
struct Follower {
    app: App,
    reader: Reader,
    own: RegionId,
    audience: Audience,
    car: CarView,
}

impl Follower {
    /// Returns the events for an update. `None` if the payment can't be read. That ends the stream,
    /// and the next one tries again.
    async fn events_for(&mut self, update: RiderUpdate) -> Option<Vec<Event>> {
        let app = &self.app;
        let own = self.own;
        let reader = self.reader.at(app.clock.wall());
        let wants_state = self.audience == Audience::State;
        let event = |name: &str, mark: Mark| {
            Event::default().event(name).id(Cursor::new(own, mark).to_string())
        };
        let mut payment = None;
        if let Some(records @ (_, trip)) = update.records() {
            self.car = CarView::of(records);
            if wants_state && trip.as_ref().is_some_and(is_charged) {
                let context = app.router.internal_context(REQUEST_TIMEOUT_MS);
                payment =
                    Some(Box::pin(charges::status_of(app, context, trip.as_ref())).await.ok()??);
            }
        }
        let state =
            |what, now| reader.view(|reader| Ok(event_of(Some(what), Some(now), reader))).ok();
        let (name, mark, mut shown) = match update {
            RiderUpdate::Snapshot { mark, now } => {
                ("booking", mark, state(EventName::Snapshot, now)?)
            }
            RiderUpdate::Changed { .. } if !wants_state => return Some(Vec::new()),
            RiderUpdate::Changed { mark, now } => {
                ("booking", mark, state(EventName::Changed, now)?)
            }
            RiderUpdate::End { mark, now } => ("end", mark, state(EventName::End, now)?),
            RiderUpdate::Replaced { mark, by, now } => {
                let mut data = state(EventName::Replaced, now)?;
                data.body_mut().booking_id = Some(by);
                ("replaced", mark, data)
            }
            RiderUpdate::Event { happened, now } => {
                let is_step = matches!(happened.what, EventKind::TripMoved { .. });
                let view = |reader| Ok(log_event_view(happened.at, &happened.what, now, reader));
                let data = reader.view(view).ok()?;
                (if is_step { "trip" } else { "booking" }, happened.mark, data)
            }
            RiderUpdate::Position { mark, car, eta_s, sign } => {
                let (approach, fix) = self.car.update(app, reader, car, wants_state).await;
                let position = fix.map(|fix| DriverPosition {
                    driver_id: fix.driver,
                    lat: fix.point.lat(),
                    lng: fix.point.lng(),
                    seen_at_ms: fix.pinged_at.0,
                    eta_sec: eta_s,
                    safety_check: sign.map(safety_check),
                });
                let approach = approach.map(|it| json(event("approach", mark), &it));
                let position = position.map(|it| json(event("position", mark), &it));
                return Some(approach.into_iter().chain(position).collect());
            }
        };
        let data = shown.body_mut();
        // Only the rider and the office may open this stream, and both see the whole status.
        if let Some(trip) = &mut data.trip {
            trip.payment_status = payment.or(trip.payment_status);
        }
        data.booking = data.booking.take().map(|booking| views::with_time_zone(app, booking));
        Some(vec![json(event(name, mark), &shown)])
    }
}

const fn safety_check(sign: Sign) -> SafetyCheck {
    match sign {
        Sign::NotStarted => SafetyCheck::NotStarted,
        Sign::Detour => SafetyCheck::Detour,
        Sign::Late => SafetyCheck::Late,
        Sign::Stopped => SafetyCheck::Stopped,
    }
}

fn event_of(what: Option<EventName>, now: Option<Box<Records>>, reader: Reader) -> BookingEvent {
    let (booking, trip) = now.map(|now| *now).unzip();
    BookingEvent {
        what,
        booking: booking.and_then(|booking| views::booking(reader, booking).ok()),
        trip: trip.flatten().and_then(|trip| views::trip(reader, trip).ok()),
        ..BookingEvent::default()
    }
}

fn log_event_view(
    at: WallMs,
    what: &EventKind,
    now: Option<Box<Records>>,
    reader: Reader,
) -> BookingEvent {
    let told = BookingEvent { at_ms: Some(at.0), ..event_of(name(what), now, reader) };
    match *what {
        // The rider does not see the drivers who only got an offer.
        EventKind::OfferMade { offer, .. } => BookingEvent { offer_id: Some(offer), ..told },
        EventKind::BookingAssigned { driver, trip }
        | EventKind::BookingReassigned { driver, trip } => {
            BookingEvent { driver_id: Some(driver), trip_id: Some(trip), ..told }
        }
        EventKind::BookingCancelled { by } => BookingEvent { by: Some(initiator(by)), ..told },
        EventKind::TripMoved { from, to, by } => BookingEvent {
            from: from.map(trip_status),
            to: Some(trip_status(to)),
            by: Some(initiator(by)),
            ..told
        },
        EventKind::BookingReplaced { by } => BookingEvent { booking_id: Some(by), ..told },
        EventKind::OfferClosed { offer, why, .. } => {
            BookingEvent { offer_id: Some(offer), reason: Some(offer_close(why)), ..told }
        }
        EventKind::SafetyCheck { sign } => {
            BookingEvent { safety_check: Some(safety_check(sign)), ..told }
        }
        EventKind::Registered
        | EventKind::Erased
        | EventKind::BookingConfirmed { .. }
        | EventKind::PaymentMethodChanged { .. }
        | EventKind::PassengerChanged { .. }
        | EventKind::JobChanged { .. }
        | EventKind::DriverOverdue
        | EventKind::ObjectionRejected
        | EventKind::SupplyCounted
        | EventKind::DutyChanged { .. }
        | EventKind::DriverAdjusted { .. }
        | EventKind::Rated { .. }
        | EventKind::TrailExtended { .. }
        | EventKind::Availability(_)
        | EventKind::OfferEnded { .. }
        | EventKind::OfferPut { .. }
        | EventKind::OfferAccepted { .. }
        | EventKind::BookingOpened
        | EventKind::BookingOverdue
        | EventKind::BookingCreated
        | EventKind::BookingExpired
        | EventKind::PaymentChanged { .. }
        | EventKind::PaymentCorrected { .. }
        | EventKind::PaymentRefunded { .. }
        | EventKind::SearchWidened { .. }
        | EventKind::BookingCompleted => told,
    }
}

const fn offer_close(why: OfferCloseReason) -> OfferEnd {
    match why {
        OfferCloseReason::Expired => OfferEnd::Expired,
        OfferCloseReason::Declined | OfferCloseReason::NotHeld => OfferEnd::Declined,
        OfferCloseReason::Assigned | OfferCloseReason::Cancelled => OfferEnd::Taken,
    }
}

/// Returns the name of an event. `None` for the events of riders, drivers and payments, which no
/// stream of a booking has.
const fn name(what: &EventKind) -> Option<EventName> {
    Some(match what {
        EventKind::BookingCreated => EventName::Created,
        EventKind::OfferMade { .. } => EventName::OfferMade,
        EventKind::OfferClosed { .. } => EventName::OfferEnded,
        EventKind::BookingAssigned { .. } => EventName::Assigned,
        EventKind::BookingCancelled { .. } => EventName::Cancelled,
        EventKind::BookingExpired => EventName::Expired,
        EventKind::BookingCompleted => EventName::Completed,
        EventKind::TripMoved { .. } => EventName::Moved,
        EventKind::BookingReplaced { .. } => EventName::ReplacedBy,
        EventKind::BookingReassigned { .. } => EventName::Reassigned,
        EventKind::BookingOpened => EventName::Opened,
        EventKind::BookingOverdue => EventName::Overdue,
        EventKind::SearchWidened { .. } => EventName::SearchWidened,
        EventKind::SafetyCheck { .. } => EventName::SafetyCheck,
        EventKind::Registered
        | EventKind::Erased
        | EventKind::BookingConfirmed { .. }
        | EventKind::PaymentMethodChanged { .. }
        | EventKind::PassengerChanged { .. }
        | EventKind::JobChanged { .. }
        | EventKind::DriverOverdue
        | EventKind::ObjectionRejected
        | EventKind::SupplyCounted
        | EventKind::DutyChanged { .. }
        | EventKind::DriverAdjusted { .. }
        | EventKind::Rated { .. }
        | EventKind::TrailExtended { .. }
        | EventKind::Availability(_)
        | EventKind::OfferPut { .. }
        | EventKind::OfferEnded { .. }
        | EventKind::OfferAccepted { .. }
        | EventKind::PaymentChanged { .. }
        | EventKind::PaymentCorrected { .. }
        | EventKind::PaymentRefunded { .. } => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_server::auth::Identity;
    use http_server::server::IDLE_TIMEOUT;
    use http_server::sse::STREAM_LIFETIME_MS;
    use proto::record::people::party::Pin;
    use proto::record::rides::trip::StartCode;
    use proto::record::{BookingState, Trip};
    use std::collections::BTreeSet;

    #[test]
    fn only_the_riders_own_stream_has_the_code_that_starts_the_trip() {
        let booking = samples::booking(BookingState::Open);
        let code = Some(StartCode { pin: Pin(42), wrong: 0 });
        let trip = Trip { code, ..samples::trip(&samples::nth_offer(1)) };
        let code_for = |identity| {
            let now = Box::new((booking.clone(), Some(trip.clone())));
            event_of(Some(EventName::Snapshot), Some(now), Reader::new(identity, WallMs(1)))
                .trip
                .unwrap()
                .otp
        };
        assert_eq!(code_for(Identity::Rider(trip.rider)), Some("0042".to_owned()));
        assert_eq!(code_for(Identity::Operator), None, "for an operator");
    }

    #[test]
    fn streams_that_opened_together_end_in_different_seconds() {
        let seconds: BTreeSet<u64> = (0..=10_000)
            .map(|random| random_duration(STREAM_LIFETIME_MS, random).as_secs())
            .collect();
        assert_eq!(seconds, (60..=70).collect());
        assert!(random_duration(STREAM_LIFETIME_MS, 10_000) < IDLE_TIMEOUT);
    }
}
