//! The messages of the streams: the WebSocket of a driver, and the server-sent events of a booking.

use super::booking::Booking;
use super::itinerary::Itinerary;
use super::offer::Offer;
use super::trip::{Trip, TripStatus};
use crate::people::party::{Driver, Initiator};
use crate::place::LatLng;
use crate::positions::Fix;
use crate::schema::api_enum;
use crate::text;
use proto::code::Code;
use proto::ids::{BookingId, DriverId, NodeId, OfferId, TripId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A message from a driver's app.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum AppMessage {
    /// One position.
    Ping(Fix),
    /// Up to a hundred positions.
    Pings {
        /// The positions.
        pings: Vec<Fix>,
    },
}

/// A message to a driver's app. The stream can be continued from its `cursor`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum DriverMessage {
    /// The first message.
    Hello {
        /// The driver.
        #[serde(with = "text")]
        driver_id: DriverId,
        /// The node that serves the socket.
        #[serde(with = "text")]
        node: NodeId,
        /// True if the stream begins with the current state. The app sent no cursor, or none that
        /// is still valid.
        afresh: bool,
        /// How often to send a position, in milliseconds. On the way to a pickup, and without this
        /// field, send one at least each second.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ping_interval_ms: Option<u32>,
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// An offer to answer.
    Offer {
        /// The offer.
        #[serde(flatten)]
        offer: Box<Offer>,
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// The driver's remaining stops, whole, after a change.
    Itinerary {
        /// The stops.
        #[serde(flatten)]
        itinerary: Itinerary,
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// An offer that can no longer be answered. The app may not have received it before.
    OfferEnded {
        /// The offer.
        #[serde(with = "text")]
        offer_id: OfferId,
        /// The booking.
        #[serde(with = "text")]
        booking_id: BookingId,
        /// The reason.
        reason: OfferEndReason,
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// A step of one of the driver's trips, made by any party.
    Trip {
        /// The trip.
        #[serde(with = "text")]
        trip_id: TripId,
        /// The booking.
        #[serde(with = "text")]
        booking_id: BookingId,
        /// The number of the step, from 1.
        sequence: u32,
        /// The status before. `null` for the creation of the trip.
        from: Option<TripStatus>,
        /// The status after.
        status: TripStatus,
        /// The party that made the step.
        by: Initiator,
        /// The reason that was given; may be empty.
        reason: String,
        /// When the step was made, in milliseconds since 1970.
        at_ms: u64,
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// The driver is off duty, so the app can stop sending positions. An app that has just put them
    /// on duty again ignores it.
    OffDuty {
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// Advice to an idle driver to wait where cars are lacking. They may ignore it. It ends with an
    /// offer, newer advice, the arrival or the end of duty, and is not repeated after a reconnect.
    Advice {
        /// Where to wait. It is the middle of an area, not the position of a rider.
        place: LatLng,
        /// Estimated driving time there, in seconds.
        eta_sec: u32,
        /// How long the app shows the advice at most, in milliseconds.
        expires_in_ms: u64,
    },
    /// A new cursor, sent while nothing else happens, because old cursors expire.
    Cursor {
        /// As in `hello`. It replaces the earlier value.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ping_interval_ms: Option<u32>,
        /// The position after this message.
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// A message from the app was malformed or refused.
    Error {
        /// The error code.
        #[schema(value_type = Code)]
        code: String,
        /// What was wrong.
        detail: String,
    },
    /// The driver's record, on a socket with `state=true`: after `hello`, and after each change.
    DriverState {
        /// The driver.
        driver: Box<Driver>,
    },
    /// One of the driver's trips, on a socket with `state=true`: after `hello`, and after each
    /// change up to its end. It has neither the car's position nor a driving time.
    TripState {
        /// The trip.
        trip: Box<Trip>,
    },
    /// A message that this version does not know.
    #[serde(other, skip_serializing)]
    Unknown,
}

impl DriverMessage {
    /// Returns the position after this message. An app that reconnects with its last cursor, to any
    /// node, receives what it missed.
    pub fn cursor(&self) -> Option<&str> {
        match self {
            Self::Hello { cursor, .. }
            | Self::Offer { cursor, .. }
            | Self::Itinerary { cursor, .. }
            | Self::OfferEnded { cursor, .. }
            | Self::Trip { cursor, .. }
            | Self::OffDuty { cursor }
            | Self::Cursor { cursor, .. } => cursor.as_deref(),
            Self::Advice { .. }
            | Self::DriverState { .. }
            | Self::TripState { .. }
            | Self::Error { .. }
            | Self::Unknown => None,
        }
    }
}

api_enum! {
    /// Why an offer can no longer be answered.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum OfferEndReason {
        /// Another driver has the booking.
        FilledByAnotherDriver,
        /// Its time ran out.
        Expired,
        /// The driver declined it.
        Declined,
        /// The booking was cancelled.
        Cancelled,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The data of the events `booking`, `trip`, `replaced` and `end`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BookingEvent {
    /// What happened. `SNAPSHOT` means that the stream begins with the current state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub what: Option<EventName>,
    /// When it happened, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<u64>,
    /// The booking that replaces this one.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub booking_id: Option<BookingId>,
    /// The offer that was made, accepted or ended.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub offer_id: Option<OfferId>,
    /// The driver who was assigned.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub driver_id: Option<DriverId>,
    /// The trip of that driver.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// How the offer ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<OfferEnd>,
    /// Why the app asks the rider whether they are safe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub safety_check: Option<SafetyCheck>,
    /// The trip's status before the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<TripStatus>,
    /// The trip's status after the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<TripStatus>,
    /// The party that cancelled the booking or moved the trip.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<Initiator>,
    /// The current booking. Only the newest event has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub booking: Option<Booking>,
    /// The current trip, if there is one. Only the newest event has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trip: Option<Trip>,
}

api_enum! {
    /// What happened to a booking or its trip.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum EventName {
        /// The stream begins with the current state.
        Snapshot,
        /// The booking has ended, and so does the stream.
        End,
        /// The same, and another booking continues the search: `booking_id`.
        Replaced,
        /// The booking was created.
        Created,
        /// A driver got an offer.
        OfferMade,
        /// An offer ended without a trip.
        OfferEnded,
        /// The booking has a driver.
        Assigned,
        /// The booking was cancelled.
        Cancelled,
        /// No driver was found in time.
        Expired,
        /// The ride is completed.
        Completed,
        /// The trip took a step. If its status stays, its stops were changed.
        Moved,
        /// The driver cancelled, and another booking replaces this one.
        ReplacedBy,
        /// A better driver comes.
        Reassigned,
        /// The search of a booking for later has begun.
        Opened,
        /// A booking for later has no driver at the time of its pickup. The search goes on.
        Overdue,
        /// The search for a driver has a larger radius.
        SearchWidened,
        /// The app asks the rider whether they are safe.
        SafetyCheck,
        /// The current state, on a stream with `state=true`: after a reconnect, or after a change
        /// that has no event, such as that of a note, a price or the payment.
        Changed,
        /// An event that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

api_enum! {
    /// How an offer ended.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum OfferEnd {
        /// Its time ran out.
        Expired,
        /// The driver declined it, or was busy.
        Declined,
        /// Another driver has the booking, or it was cancelled.
        Taken,
        /// A way that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

api_enum! {
    /// What may be wrong with a ride.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum SafetyCheck {
        /// The driver has arrived, but is not at the pickup.
        NotStarted,
        /// The car drives away from the destination.
        Detour,
        /// The ride takes much longer than expected.
        Late,
        /// The car stands still on the way.
        Stopped,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The data of the event `position`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DriverPosition {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// Degrees north.
    pub lat: f64,
    /// Degrees east.
    pub lng: f64,
    /// The time of the phone's last ping, in milliseconds since 1970.
    pub seen_at_ms: u64,
    /// Estimated driving time to the next place of this trip, in seconds, without the stops of
    /// other riders. `GET /v1/trips/{id}` has the time with them. Null during a ride without a
    /// destination.
    pub eta_sec: Option<u32>,
    /// Why the rider may need help. The app asks them whether they are safe, and shows the
    /// emergency button. It asks once for each trip, also if the event `SAFETY_CHECK` follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub safety_check: Option<SafetyCheck>,
}

/// The data of the event `approach`: how a car that also serves other riders comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CarApproach {
    /// How many stops of other riders come before the next place of this trip.
    pub stops_before: u8,
    /// Estimated time to that place with these stops, in seconds.
    pub eta_sec: Option<u32>,
    /// True if no positions come, because they would reveal the address of another rider.
    pub hidden: bool,
}
