//! Bookings, with the search for their drivers.

use crate::delivery::{Delivery, NewDelivery};
use crate::input::{CallSign, Line, Name, Note, PhoneNumber, Reference};
use crate::people::party::Initiator;
use crate::place::{NewPlace, Place};
use crate::schema::api_enum;
use crate::text;
use proto::ids::{BookingId, DriverId, NodeId, OfferId, RiderId, TripId};
use proto::record::VehicleType;
use proto::schema::Capability;
use proto::units::Point;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request for a new booking.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBooking {
    /// The pickup.
    pub pickup: NewPlace,
    /// The destination. A private ride `by_staff` without stops needs none. The tariff or the
    /// taximeter then decides its price, without surge, and no card or wallet may pay it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<NewPlace>,
    /// One of the classes that the city offers. The default is `SEDAN`. If the city lacks that, or
    /// it has too few seats, it is the first class that has enough.
    #[serde(default, with = "text::maybe")]
    pub vehicle_type: Option<VehicleType>,
    /// Seats that the rider needs; 1 by default, and at most those of the vehicle class.
    #[serde(default = "one")]
    #[schema(minimum = 1, maximum = 64)]
    pub seats: u8,
    /// What the vehicle must offer.
    #[serde(default)]
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
    /// The payment method: `CASH`, `CARD`, `WALLET` or `EXTERNAL`, in upper or lower case. The
    /// policy may allow only some of them, and then the first one is the default. For `CARD`, the
    /// cluster charges the rider's saved card. For `CASH`, the driver collects the fare. If the
    /// policy names no method, the cluster collects nothing, and `EXTERNAL` is the default. A rider
    /// with an `account` may also name `ACCOUNT`, and then gets an invoice from the firm.
    #[schema(
        pattern = "^([Aa][Cc][Cc][Oo][Uu][Nn][Tt]|[Cc][Aa][Ss][Hh]|[Cc][Aa][Rr][Dd]|[Ww][Aa][Ll][Ll][Ee][Tt]|[Ee][Xx][Tt][Ee][Rr][Nn][Aa][Ll])?$"
    )]
    pub payment_method: Option<String>,
    /// A quote for this ride, from `POST /v1/quotes`. The bill keeps its prices. It is valid for
    /// the same vehicle type, seats and capabilities, and for places within 200 m. Without a valid
    /// one, the current prices apply, or the response is `PRICE_CHANGED`.
    #[schema(max_length = 1024)]
    pub quote: Option<String>,
    /// True if the rider shares the car with others, for a lower, fixed price. At most 2 seats. It
    /// excludes `stops`, `pickup_at` and `delivery`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share: bool,
    /// Up to three stops between pickup and destination, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 3)]
    pub stops: Vec<NewPlace>,
    /// The time of a ride for later, 15 minutes to 30 days ahead (RFC 3339). Without an offset, as
    /// in `2030-05-17T06:30`, it is the local time of the city. A delivery of `hot_food` may be as
    /// near as now. Staff may name any time in the next 366 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub pickup_at: Option<String>,
    /// The goods, if the booking is a delivery. It excludes `stops` and `seats`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<NewDelivery>,
    /// Who travels, if that is not the rider. The driver sees this person, who also gets the SMS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passenger: Option<NewPassenger>,
    /// A note for the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Note>,
    /// The rider's own reference, such as a room number. Reports have it, and drivers do not see
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<Reference>,
    /// A price that replaces any other, tax included, in minor units. Only staff set it. It is at
    /// most ten times the price by the tariff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed_minor: Option<u32>,
    /// A tip for the driver, in minor units. Only the rider sets it. It is at most the estimated
    /// fare.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tip_minor: Option<u32>,
    /// True if staff take the booking for a caller; only they may say so. It searches for the
    /// policy's `desk_ttl_ms`, may run beside the caller's other rides, and has no cancellation fee
    /// if it is paid in cash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_staff: bool,
    /// A ride for later `by_staff` is confirmed by SMS. To confirm a series with one SMS, send 0
    /// with each ride but the last, and the number of rides with the last. The default is 1. Only
    /// staff set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 50)]
    pub confirm_rides: Option<u8>,
    /// Promises the booking to the driver with this call sign, who may be off duty now. Only they
    /// get its offer, until they decline or the booking is late. Only staff set it, and it implies
    /// `by_staff`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_sign: Option<CallSign>,
    /// How long before `pickup_at` the search begins, in milliseconds. The default is the policy's
    /// `schedule_lead_ms`, plus the ride's own time if the pickup is outside the city. Only staff
    /// set it, and it implies `by_staff`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 14_400_000)]
    pub lead_ms: Option<u32>,
    /// Who pays a share of the ride. It needs a token that also has the role `accountant`. Phones
    /// book with a sponsored `quote` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor: Option<crate::Sponsor>,
}

fn one() -> u8 {
    1
}

impl NewBooking {
    /// Returns a request for one seat in a car.
    pub fn sedan(pickup: Point, destination: Point) -> Self {
        Self {
            pickup: pickup.into(),
            destination: Some(destination.into()),
            vehicle_type: None,
            seats: 1,
            capabilities: Vec::new(),
            payment_method: None,
            quote: None,
            share: false,
            stops: Vec::new(),
            pickup_at: None,
            delivery: None,
            passenger: None,
            note: None,
            reference: None,
            agreed_minor: None,
            tip_minor: None,
            by_staff: false,
            call_sign: None,
            lead_ms: None,
            confirm_rides: None,
            sponsor: None,
        }
    }
}

/// The request of a driver whose car was hailed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewHail {
    /// The destination, if the driver has entered one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<NewPlace>,
}

/// A street hail, whose offer is on its way to the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hail {
    /// The booking, which the offer names too.
    #[serde(with = "text")]
    pub booking_id: BookingId,
}

/// The person who will travel, if that is not the rider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPassenger {
    /// The name that the driver sees.
    pub name: Name,
    /// The phone number.
    pub phone: Option<PhoneNumber>,
}

/// A person for whom a rider books.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Passenger {
    /// The name that the driver sees.
    pub name: String,
    /// The phone number.
    pub phone: Option<String>,
}

/// New values for a booking. A missing field keeps its value, and `null` removes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BookingChanges {
    /// Who travels, if that is not the rider. The driver sees this person, who also gets the SMS.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NewPassenger>)]
    pub passenger: Option<Option<NewPassenger>>,
    /// A note for the driver.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Note>)]
    pub note: Option<Option<Note>>,
    /// The rider's own reference, such as a room number. Reports have it, and drivers do not see
    /// it.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Reference>)]
    pub reference: Option<Option<Reference>>,
    /// A price that replaces any other, tax included, in minor units. Only staff set it. It is at
    /// most ten times the price by the tariff.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u32>)]
    pub agreed_minor: Option<Option<u32>>,
    /// A tip for the driver, in minor units. Only the rider sets it. It is at most the estimated
    /// fare.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u32>)]
    pub tip_minor: Option<Option<u32>>,
}

/// The rides for later that staff have promised to a driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PromisedBookings {
    /// At most 200 rides, the next one first.
    pub bookings: Vec<PromisedBooking>,
    /// The time zone in which to show their times, such as `Europe/Lisbon`.
    pub time_zone: Option<String>,
}

/// A promised ride. The driver learns who travels when they accept its offer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PromisedBooking {
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// When the rider wants the car, in milliseconds since 1970.
    pub pickup_at_ms: u64,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
}

/// The cancellation of a booking.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BookingCancellation {
    /// The reason, in your words. One that spells a reason of the cluster, such as `NO_SHOW`, is
    /// shown in lower case.
    pub reason: Option<Line>,
    /// The fee that the rider was shown, in minor units. If cancelling costs more by now, the
    /// response is `PRICE_NOT_ACCEPTED`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_fee_minor: Option<u64>,
}

api_enum! {
    /// The status of a booking.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum BookingStatus {
        /// The booking is for later, and its search has not begun.
        Scheduled,
        /// The search for a driver is running.
        Pending,
        /// A driver is on the way to the pickup, or the rider is aboard.
        Assigned,
        /// The ride is completed.
        Completed,
        /// The ride is completed and paid.
        Paid,
        /// The booking was cancelled.
        Cancelled,
        /// No driver was found in time.
        RequestExpired,
    }
}

impl BookingStatus {
    /// Returns true if the booking has ended.
    pub const fn is_terminal(self) -> bool {
        match self {
            Self::Scheduled | Self::Pending | Self::Assigned => false,
            Self::Cancelled | Self::RequestExpired | Self::Completed | Self::Paid => true,
        }
    }

    /// Returns true if the ride is completed.
    pub const fn is_served(self) -> bool {
        match self {
            Self::Completed | Self::Paid => true,
            Self::Pending
            | Self::Assigned
            | Self::Cancelled
            | Self::RequestExpired
            | Self::Scheduled => false,
        }
    }
}

/// A booking.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Booking {
    /// The booking's id.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The version of the details that an edit can change, for `If-Match`. Drivers do not see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The status.
    pub status: BookingStatus,
    /// The current search attempt, from 1. 0 before the first.
    pub attempt: u16,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
    /// The requested vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// Seats that the booking needs, or the boxes of a delivery.
    pub seats: u8,
    /// What the vehicle must offer.
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
    /// True if the rider shares the car with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share: bool,
    /// The stops between pickup and destination.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stops: Vec<Place>,
    /// When the rider wants the car, in milliseconds since 1970. Absent if that is at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// The time zone in which to show that time, such as `Asia/Kolkata`. Events of streams do not
    /// have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The goods, if the booking is a delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<Delivery>,
    /// The assigned driver.
    #[serde(default, with = "text::maybe")]
    pub driver_id: Option<DriverId>,
    /// The trip, once a driver is assigned.
    #[serde(default, with = "text::maybe")]
    pub trip_id: Option<TripId>,
    /// The payment method, such as `CASH`. Drivers do not see it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub payment_method: String,
    /// Estimated fare, tax included, in minor units of the currency.
    pub estimated_fare_minor: u64,
    /// What the rider pays for the ride or its cancellation, tax included, in minor units of the
    /// currency. Only `GET /v1/riders/{id}/bookings` has it. Absent if there is no bill, or if the
    /// node could not read it in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_minor: Option<u64>,
    /// Estimated distance from pickup to destination, in metres.
    pub estimated_distance_m: u32,
    /// Estimated driving time from pickup to destination, in seconds.
    pub estimated_duration_sec: u32,
    /// The currency.
    pub currency: String,
    /// Factor on the fare. It is fixed when the booking is created.
    pub surge_multiplier: f64,
    /// The city that serves the ride.
    #[serde(default)]
    pub city_id: u16,
    /// The booking that this one replaces, because its driver cancelled.
    #[serde(default, with = "text::maybe")]
    pub replaces: Option<BookingId>,
    /// The booking that replaces this one.
    #[serde(default, with = "text::maybe")]
    pub replaced_by: Option<BookingId>,
    /// A ride that the office must settle. Only staff see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unbilled_ride: Option<UnbilledRide>,
    /// The search attempts and their results, oldest first.
    pub dispatch_attempts: Vec<Attempt>,
    /// All offers that were made to drivers.
    pub offers: Vec<BookingOffer>,
    /// The party that cancelled the booking.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled_by: Option<Initiator>,
    /// The reason that was given for the cancellation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancellation_reason: Option<String>,
    /// When the booking was created, in milliseconds since 1970.
    pub created_at_ms: u64,
    /// When the booking last changed, in milliseconds since 1970.
    pub updated_at_ms: u64,
    /// Who travels, if that is not the rider. The driver sees this person, who also gets the SMS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passenger: Option<Passenger>,
    /// A note for the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 280)]
    pub note: Option<String>,
    /// The rider's own reference, such as a room number. Reports have it, and drivers do not see
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 40)]
    pub reference: Option<String>,
    /// A price that replaces any other, tax included, in minor units. Only staff set it. It is at
    /// most ten times the price by the tariff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed_minor: Option<u32>,
    /// A tip for the driver, in minor units. Only the rider sets it. It is at most the estimated
    /// fare.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tip_minor: Option<u32>,
    /// Who pays a share of the ride. `estimated_fare_minor` includes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor: Option<crate::Sponsor>,
    /// True if staff took the booking for a caller.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_staff: bool,
    /// The call sign of the car to which staff have promised the booking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_sign: Option<String>,
    /// Who has last set or removed `agreed_minor`. Only staff see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price_author: Option<PriceAuthor>,
    /// How long before the pickup the search begins, in milliseconds, if staff have chosen that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lead_ms: Option<u32>,
}

api_enum! {
    /// The status of an offer.
    #[serde(rename_all = "UPPERCASE")]
    pub enum OfferStatus {
        /// The driver has not answered yet.
        Pending,
        /// The driver accepted and got the booking.
        Accepted,
        /// The driver declined.
        Declined,
        /// The offer's time ran out.
        Expired,
        /// The booking was filled or cancelled first.
        Cancelled,
        /// The driver was on the way, but the booking changed to a better driver.
        Reassigned,
    }
}

/// An offer, as the booking's readers see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BookingOffer {
    /// The offer's id.
    #[serde(with = "text")]
    pub offer_id: OfferId,
    /// The offered driver. Absent for drivers who did not accept, if the caller is a rider or
    /// another driver.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub driver_id: Option<DriverId>,
    /// The search attempt, from 1. Each attempt has a larger radius.
    pub attempt: u16,
    /// Position among the candidates of that attempt, from 1. The best candidate has 1. 0 if an
    /// operator chose the driver.
    pub rank: u16,
    /// The status.
    pub status: OfferStatus,
    /// Straight-line distance from the driver to the pickup, in metres. Riders and other drivers
    /// get neither this nor `eta_sec` and `score`, because three distances reveal where a car is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distance_m: Option<u32>,
    /// Estimated driving time to the pickup, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eta_sec: Option<u32>,
    /// The cost by which candidates are ordered, in milliseconds. The lowest is the best.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub score: Option<i64>,
    /// When the offer was made, in milliseconds since 1970.
    pub created_at_ms: u64,
    /// When its time runs out, in milliseconds since 1970.
    pub expires_at_ms: u64,
}

/// A search at one radius, by one leader of the booking's partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Attempt {
    /// The radius step, from 1. It appears twice if the leader changed during the step.
    pub attempt_number: u16,
    /// The search radius, in metres.
    pub search_radius_m: u32,
    /// The highest number of candidates that one search returned.
    pub candidates_found: u16,
    /// All offers of the attempt.
    pub offers_created: usize,
    /// Offers without an answer yet.
    pub offers_pending: usize,
    /// Offers that drivers declined.
    pub offers_declined: usize,
    /// The status.
    pub status: AttemptStatus,
    /// When the attempt began, in milliseconds since 1970.
    pub started_at_ms: u64,
    /// When the attempt ended. `null` while it continues.
    pub completed_at_ms: Option<u64>,
    /// Why no driver was found.
    pub error_code: Option<AttemptError>,
    /// The node that searched. It keeps the details for a day: see `/v1/bookings/{id}/explain`.
    #[serde(with = "text")]
    pub node: NodeId,
    /// The Raft term in which that node led the partition.
    pub term: u64,
}

api_enum! {
    /// The status of a search attempt.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum AttemptStatus {
        /// The search is running.
        Searching,
        /// Drivers have offers.
        OffersSent,
        /// The attempt's time ran out.
        Expired,
        /// The booking was cancelled.
        Cancelled,
        /// A driver accepted.
        Assigned,
        /// A status that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

api_enum! {
    /// Why a search attempt found no driver.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum AttemptError {
        /// No driver got an offer, because none was free and near enough.
        NobodyFound,
        /// Drivers got offers, but none accepted.
        NobodyAccepted,
        /// Another node continued the search.
        LeaderChanged,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// A page of a rider's bookings, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BookingsPage {
    /// The bookings, at most as many as requested.
    pub bookings: Vec<Booking>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

/// The member of staff who has named the price of a ride.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PriceAuthor {
    /// The subject of their token.
    pub staff: String,
    /// When they did, in milliseconds since 1970.
    pub at_ms: u64,
}

/// A late ride without a payment: its `end` has not arrived, or others collect its fare.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnbilledRide {
    /// The cancelled trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The car's call sign, or else its plate.
    pub car: String,
    /// When the driver's first late step arrived, in milliseconds since 1970.
    pub reported_at_ms: u64,
}
