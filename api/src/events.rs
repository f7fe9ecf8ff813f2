//! Messages about bookings, trips and payments, for other systems. All sinks and `GET /v1/events`
//! send the same messages, except that only sinks get `driver.location`.
//!
//! [`Event`] has what every message has. The other types are the content of each topic.

use super::place::LatLng;
use super::text;
use crate::payments::PaymentFailure;
use crate::people::party::Initiator;
use crate::rides::booking::AttemptError;
use crate::rides::trail::TrailPoint;
use crate::rides::trip::Fare;
use crate::schema::api_enum;
use proto::ids::{BookingId, DriverId, EventId, OfferId, PaymentId, RiderId, TripId};
use proto::record::VehicleType;
use proto::schema::Capability;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A message. Its other fields depend on `event_type`: see `/v1/events/schemas/{topic}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Event {
    /// The id: partition, log index, and the number of the event in that entry. Ids of one
    /// partition compare by these numbers. A repeated message has the same id.
    #[serde(with = "text")]
    pub event_id: EventId,
    /// The id of the previous message of this topic and partition, or of a position after it.
    #[serde(with = "text")]
    pub previous_event_id: EventId,
    /// The topic.
    pub event_type: String,
    /// When it happened (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub timestamp: String,
    /// The booking. Every topic has it, except those of drivers, `person.erased` and
    /// `supply.snapshot`. A payment lacks it if its rider was erased.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub booking_id: Option<BookingId>,
    /// The city of the booking, the driver or the snapshot, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub city_id: Option<u16>,
    /// The content.
    #[serde(flatten)]
    pub content: BTreeMap<String, Value>,
}

impl Event {
    /// Returns the content as the type of its topic.
    pub fn read<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        let members = self.content.iter().map(|(name, value)| (name.clone(), value.clone()));
        serde_json::from_value(Value::Object(members.collect()))
    }
}

/// The content of `person.erased`. Erase what you have stored about this person. One of the ids is
/// set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PersonErased {
    /// The rider.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub rider_id: Option<RiderId>,
    /// The driver.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub driver_id: Option<DriverId>,
}

/// The content of `trip.location_updated`. The positions are personal data of the rider and of the
/// driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LocationUpdated {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// Its rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// Its driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The new positions of one upload of the driver's phone.
    pub locations: Vec<TrailPoint>,
}

/// The content of `driver.location`. Only sinks get it, at most once. It is in no log, so its ids
/// give no order and show no gaps. The position is personal data of the driver, and of a rider in
/// the car.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DriverLocated {
    /// The driver, who is on duty.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: f64,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: f64,
    /// The radius of uncertainty in metres. 0 if the phone does not report it.
    pub accuracy_m: u16,
    /// When the position was measured by the phone's clock, in milliseconds since 1970.
    pub recorded_at_ms: u64,
}

/// Messages of one partition, oldest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct EventsPage {
    /// The number of partitions of the cluster. They are numbered from 1.
    pub partitions: u16,
    /// Send it as `after` to get the next messages of this partition.
    #[serde(with = "text")]
    pub next: EventId,
    /// Set if the cluster no longer has the events up to this id. Read the current state from the
    /// API, and then store this id.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub lost_upto: Option<EventId>,
    /// The messages. May be empty.
    pub events: Vec<Event>,
}

/// The content of `booking.created`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BookingCreated {
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The pickup. Its address is left out, because riders write names and door codes there.
    pub pickup: LatLng,
    /// The destination, without its address. Null for a ride that has none.
    pub destination: Option<LatLng>,
    /// The requested vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// The seats needed, or the boxes of a delivery.
    pub seats: u8,
    /// What the vehicle or its driver must have.
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
    /// How the rider pays.
    pub payment_method: String,
    /// The quoted price, tax included. Without a destination, it is the lowest possible fare.
    pub estimated_fare_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The length of the route.
    pub estimated_distance_m: u32,
    /// The driving time of the route.
    pub estimated_duration_sec: u32,
    /// The factor of surge pricing in the quote.
    pub surge_multiplier: f64,
    /// True if the rider shares the car with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share: bool,
    /// True if the booking carries goods. Messages never name their recipient.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delivery: bool,
    /// When the rider wants the car, in milliseconds since 1970. Absent if that is at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// The booking that this one replaces, because its driver cancelled.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub replaces: Option<BookingId>,
    /// The experiments that the booking takes part in: its variant of each flag that a share has
    /// decided, by the flag's key. At most 8.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variants: BTreeMap<String, String>,
    /// Who pays a share of the ride.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor: Option<crate::Sponsor>,
}

/// The content of `booking.cancelled`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BookingCancelled {
    /// The party that cancelled.
    pub cancelled_by: Initiator,
    /// The reason that was given; may be empty.
    pub reason: String,
    /// What the rider pays for it.
    pub cancellation_fee_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The booking that continues the search.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<BookingId>,
}

/// The content of `booking.replaced`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BookingReplaced {
    /// The booking that takes its place.
    #[serde(with = "text")]
    pub replaced_by: BookingId,
}

/// The content of `driver.duty_changed`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DutyChanged {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// True if they have gone online. False if they have gone offline, or were taken offline.
    pub on_duty: bool,
}

/// The content of `driver.adjusted`: an entry of a statement that is no `RIDE`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DriverAdjusted {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// What it records.
    pub kind: crate::StatementKind,
    /// By how much their balance has changed, with held earnings, in minor units.
    pub change_minor: i64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The trip, if it is about one.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
}

/// The content of `rating.created`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RatingCreated {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// Its rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// Its driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The party that has rated the other.
    pub by: Initiator,
    /// The rating.
    #[schema(minimum = 1, maximum = 5)]
    pub stars: u8,
}

/// The content of `offers.created`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OffersCreated {
    /// The number of the search attempt, from 1.
    pub attempt: u16,
    /// The search radius. 0 if a better driver gets the offer after another one has accepted.
    pub search_radius_m: u32,
    /// The drivers whom the search had found. 0 in the same case.
    pub candidates_evaluated: u16,
    /// The offers: one.
    pub offers: Vec<CreatedOffer>,
}

/// An offer to a driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CreatedOffer {
    /// The offer.
    #[serde(with = "text")]
    pub offer_id: OfferId,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The distance to the pickup in a straight line.
    pub distance_m: u32,
    /// The estimated driving time to the pickup.
    pub eta_sec: u32,
    /// The driver's rank in the attempt, from 1. 0 if an operator chose the driver.
    pub rank: u16,
    /// What the search sorted by; less is better.
    pub score: i64,
    /// When the time to answer ends, in milliseconds since 1970.
    pub expires_at_ms: u64,
}

/// The content of `offer.declined`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OfferDeclined {
    /// The offer.
    #[serde(with = "text")]
    pub offer_id: OfferId,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
}

/// The content of `offers.cancelled`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OffersCancelled {
    /// Why the offers ended.
    pub reason: OfferCancelReason,
    /// The offers: one.
    pub cancelled_offers: Vec<CancelledOffer>,
}

/// An offer that ended without an answer of its driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CancelledOffer {
    /// The offer.
    #[serde(with = "text")]
    pub offer_id: OfferId,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The status before.
    pub status_before: OfferStatusBefore,
}

api_enum! {
    /// Why an offer ended without a trip.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum OfferCancelReason {
        /// Another driver has the booking.
        TripAssigned,
        /// The booking was cancelled.
        BookingCancelled,
        /// The driver did not answer in time, or the time of the booking ran out.
        Expired,
        /// The driver was busy and did not see the offer.
        DriverBusy,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

api_enum! {
    /// The status of an offer before it was cancelled.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum OfferStatusBefore {
        /// The driver had not answered.
        Pending,
        /// A status that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The content of `dispatch.retry_scheduled`: the search goes on with a larger radius.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RetryScheduled {
    /// The number of the new search attempt.
    pub attempt: u16,
    /// Its radius.
    pub new_radius_m: u32,
    /// How long the search pauses before: not at all.
    pub retry_after_ms: u32,
    /// Why the attempt before found no driver.
    pub reason: AttemptError,
}

/// The content of all topics about trips. `trip.created`, `trip.arrived`, `trip.started`,
/// `trip.paused`, `trip.resumed` and `trip.rerouted` have none of the optional fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TripStepped {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The accepted offer.
    #[serde(with = "text")]
    pub offer_id: OfferId,
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The step.
    pub trip_event: TripEvent,
    /// The number of the step in its trip, from 1 without gaps.
    pub sequence: u32,
    /// The party that made the step.
    pub by: Initiator,
    /// The distance on which the fare is based. Completed trips have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distance_m: Option<u32>,
    /// Driving time with the rider aboard, without pauses. Completed trips have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_sec: Option<u64>,
    /// What the rider pays, line by line. Completed trips have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fare: Option<Fare>,
    /// The reason that was given; may be empty. Cancelled trips have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What the rider pays for the cancellation. Cancelled trips have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancellation_fee_minor: Option<u64>,
    /// The currency of that fee (ISO 4217).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The booking that continues the search, if the driver cancelled.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<BookingId>,
}

api_enum! {
    /// A step of a trip.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum TripEvent {
        /// A driver has the booking.
        OfferAccepted,
        /// The driver is at the pickup.
        DriverArrived,
        /// The rider is aboard.
        TripStarted,
        /// The trip is paused for a stop.
        TripPaused,
        /// The trip goes on.
        TripResumed,
        /// The rider has changed the stops or the destination.
        StopsChanged,
        /// The trip is completed.
        TripEnded,
        /// The trip was cancelled.
        TripCancelled,
        /// A step that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The content of `payment.waiting`, `payment.processing`, `payment.failed`, `payment.paid`,
/// `payment.written_off`, `payment.refunded` and `payment.corrected`. The last one says that the
/// payment service has other sums than the cluster had: a refund has failed, one was made there, or
/// a dispute began or ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PaymentStepped {
    /// The payment.
    #[serde(with = "text")]
    pub payment_id: PaymentId,
    /// The trip that is paid.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The rider who pays.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// True if the payment is a tip that was added after the ride, and not the trip's bill.
    #[serde(default)]
    pub tip: bool,
    /// True if the payment is a raise of the trip's bill.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub raise: bool,
    /// True if the payment is a sponsor's share of the ride, which the rider does not pay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sponsor: bool,
    /// Why the ride was marked for the office, if it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review_reason: Option<crate::ReviewReason>,
    /// When a waiting bill will be charged, in milliseconds since 1970. Absent unless its payer has
    /// been told already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub charge_at_ms: Option<u64>,
    /// True if `payment.waiting` reports the payer's objection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub objected: bool,
    /// The amount of the payment, tax included, or that of the refund.
    pub amount_minor: u64,
    /// The tax in what the rider pays after this event. It is absent for a payment of release
    /// 0.3.0, until that is corrected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_minor: Option<u64>,
    /// The currency (ISO 4217).
    pub currency: String,
    /// Why the attempt failed. Failed payments have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<PaymentFailure>,
    /// The number of the refund, from 1. Refunds have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refund: Option<u16>,
    /// The sum of all refunds so far. Refunds and corrections have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refunded_minor: Option<u64>,
    /// The sum of the open and lost disputes. Corrections have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disputed_minor: Option<u64>,
}

/// A sink: another system that receives the messages. Each partition sends on its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Sink {
    /// The name in the table `sinks`, or `mail` for receipts.
    pub name: String,
    /// The partitions that have sent to it. One without a leader is missing.
    pub partitions: Vec<SinkPartition>,
}

/// How far a sink has received the messages of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SinkPartition {
    /// The number of the partition.
    pub partition: u16,
    /// The sink has everything up to this position.
    #[serde(with = "text")]
    pub position: EventId,
    /// How long the oldest event after it waits, in milliseconds. 0 if there is none.
    pub lag_ms: u64,
    /// The last messages that the sink refused for ever, oldest first.
    pub dead_letters: Vec<DeadLetter>,
    /// Why the last delivery failed, in the words of the sink if it has responded. Absent if it
    /// succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A message that a sink refused for ever. `GET /v1/events` still has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeadLetter {
    /// The message.
    #[serde(with = "text")]
    pub event_id: EventId,
    /// The HTTP status of the refusal, or the SMTP status of the mail server.
    pub status: u16,
}

/// From when on a sink gets the messages again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCursor {
    /// The time, in milliseconds since 1970.
    pub at_ms: u64,
}
