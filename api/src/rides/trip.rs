//! Trips, their steps and their prices.

use super::itinerary::Itinerary;
use crate::BackupOrders;
use crate::delivery::Delivery;
use crate::input::{Line, PinCode, ProofReference};
use crate::payments::{LateTip, PaymentStatus, Raise, ReviewReason};
use crate::people::party::{Initiator, Vehicle};
use crate::place::{LastPosition, LatLng, Place};
use crate::route::TripStop;
use crate::schema::api_enum;
use crate::text;
use proto::ids::{BookingId, DriverId, PaymentId, RegionId, RiderId, TripId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

api_enum! {
    /// The status of a trip.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum TripStatus {
        /// The driver is on the way to the pickup.
        DriverAssigned,
        /// The driver is at the pickup.
        DriverArrived,
        /// The rider is aboard.
        InProgress,
        /// The trip is paused for a stop.
        Paused,
        /// The trip is completed.
        Completed,
        /// The trip was cancelled.
        Cancelled,
    }
}

impl TripStatus {
    /// Returns true if the trip has ended.
    pub const fn is_over(self) -> bool {
        match self {
            Self::Completed | Self::Cancelled => true,
            Self::DriverAssigned | Self::DriverArrived | Self::InProgress | Self::Paused => false,
        }
    }
}

/// The start of a trip.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TripStart {
    /// The four digits that the rider told the driver. Required if the trip has `otp_required`.
    pub otp: Option<PinCode>,
    /// Where the rider got in. The measured way begins there. 0,0 means unknown.
    pub location: Option<LatLng>,
}

/// The end of a trip.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TripEnd {
    /// The length of the trip by the driver's odometer.
    #[schema(minimum = 0, maximum = 4_000_000)]
    pub odometer_km: Option<f64>,
    /// Where the rider got out. The measured way ends there. 0,0 means unknown.
    pub dropoff: Option<LatLng>,
    /// The duration of the trip by the driver's clock, in seconds.
    pub actual_duration_sec: Option<u32>,
    /// The four digits that the recipient told the driver. Required for a delivery with the proof
    /// `CODE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub otp: Option<PinCode>,
    /// A text such as the address of a photo. Required for a delivery with the proof `REFERENCE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<ProofReference>,
    /// The reading of the taximeter, tax included, in minor units. It is the price if the trip has
    /// `taximeter`, and is ignored otherwise. Above ten times both the quote and the measured
    /// price, it is refused as a typing error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub meter_minor: Option<u32>,
    /// Tolls and surcharges, each at most once. `GET /v1/trips/{id}/extras` has those that are
    /// allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 8)]
    pub extras: Vec<Extra>,
    /// True if the ride could not go on, for example after a breakdown. It then costs at most the
    /// measured price, even with a fixed or agreed one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub broken_off: bool,
}

/// A toll or a surcharge on a bill. The driver receives all of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Extra {
    /// The name, as the policy has it.
    pub name: String,
    /// The amount, in minor units.
    pub amount_minor: u32,
}

/// A toll or a surcharge that the driver may add to a bill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AllowedExtra {
    /// The name.
    pub name: String,
    /// The highest amount, in minor units.
    pub max_minor: u32,
}

/// What the driver may add to the bill of a trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AllowedExtras {
    /// The extras. A shared ride or a delivery has none.
    pub extras: Vec<AllowedExtra>,
}

/// The driver's report after a ride that is paid in cash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TripCash {
    /// True if the driver got the whole fare, false if the rider did not pay.
    pub paid: bool,
    /// The number of the slip, if the rider paid at the firm's card terminal instead. `paid` must
    /// then be true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terminal_slip: Option<crate::input::SlipNumber>,
    /// What the rider has added at that terminal, in minor units. It needs `terminal_slip`, and is
    /// cut to the price of the ride.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tip_minor: Option<u32>,
}

/// A ride whose steps arrived after its trip was cancelled. Each field replaces the trip's own.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LateRide {
    /// `IN_PROGRESS` or `PAUSED` until the driver sends `end`, and then `COMPLETED`.
    pub status: TripStatus,
    /// The distance and time that were billed.
    pub trip_summary: Option<TripSummary>,
    /// The price of the ride.
    pub fare: Option<Fare>,
    /// How it is paid, which is as it was booked. `null` if the cluster has no part in that.
    pub payment_method: Option<String>,
    /// `PENDING` while the driver must report the cash. Otherwise the bill is `WAITING` until its
    /// payer or the office confirms it. Only `GET /v1/trips/{id}` has the status after that.
    pub payment_status: Option<PaymentStatus>,
    /// The payment of the ride. A fee for the cancellation has another one.
    #[serde(default, with = "text::maybe")]
    pub payment_id: Option<PaymentId>,
}

/// The cancellation of a trip.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TripCancellation {
    /// The reason, in your words. One that spells a reason of the cluster, such as `NO_SHOW`, is
    /// shown in lower case.
    pub reason: Option<Line>,
    /// The party that cancels. It must agree with the headers.
    pub cancelled_by: Option<Initiator>,
    /// Where the party is. It is checked, but not stored. 0,0 means unknown.
    pub location: Option<LatLng>,
    /// The fee that the rider was shown, in minor units. If cancelling costs them more by now, the
    /// response is `PRICE_NOT_ACCEPTED`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_fee_minor: Option<u64>,
}

/// One step of a trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Transition {
    /// The number of the step, from 1 without gaps.
    #[schema(minimum = 1)]
    pub sequence: u32,
    /// The status before. `null` for the creation of the trip.
    pub from: Option<TripStatus>,
    /// The status after.
    pub to: TripStatus,
    /// The party that made the step.
    pub by: Initiator,
    /// The reason that was given; may be empty.
    pub reason: String,
    /// When the cluster stored the step, in milliseconds since 1970.
    pub at_ms: u64,
    /// How long before `at_ms` the step counts for the bill, in milliseconds. Absent unless it
    /// arrived late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u32>,
    /// The region that made the step.
    #[serde(default = "first_region")]
    pub region: u16,
    /// The `sub` of the member of staff who sent the step. Only staff who read the trip get it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staff: Option<String>,
}

/// Nodes of a cluster with one region did not name it.
const fn first_region() -> u16 {
    RegionId::FIRST.get()
}

/// The rider, as shown to the driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RiderCard {
    /// The rider's id.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The registered name.
    pub name: String,
    /// The phone number, until a day after the ride.
    pub phone: Option<String>,
    /// True if the rider wants a ride without conversation.
    #[serde(default)]
    pub quiet_ride: bool,
    /// The mean of the rider's ratings, 1 to 5. `null` if there are none.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 5)]
    pub rating: Option<f64>,
}

/// The driver and the vehicle, as shown to the rider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DriverCard {
    /// The driver's id.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The registered name.
    pub name: String,
    /// The phone number, until a day after the ride.
    pub phone: Option<String>,
    /// The vehicle.
    pub vehicle: Vehicle,
    /// The mean of the driver's ratings when they accepted, 1 to 5. `null` if there are none.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 5)]
    pub rating: Option<f64>,
}

/// A trip.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Trip {
    /// The trip's id.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The status.
    pub status: TripStatus,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
    /// The rider's name and phone number.
    pub rider: RiderCard,
    /// The driver's name, phone number and vehicle.
    pub driver: DriverCard,
    /// True if the driver needs a code from the rider to start the trip.
    pub otp_required: bool,
    /// That code. Only the rider sees it, and only until the trip is started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub otp: Option<String>,
    /// Estimated fare, tax included, in minor units of the currency.
    pub estimated_fare_minor: u64,
    /// Estimated distance from pickup to destination, in metres.
    pub estimated_distance_m: u32,
    /// Estimated driving time from pickup to destination, in seconds.
    pub estimated_duration_sec: u32,
    /// The currency.
    pub currency: String,
    /// The driver's last position. Only responses to `GET` have it, until the trip has ended, and
    /// if there is a position from the last minute. A waiting rider does not get it while the car
    /// serves other riders.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_location: Option<LastPosition>,
    /// True if the car has sent no position for a minute, so that there is no estimate. The
    /// driver's phone may be dead, or only showing another app. Streams and the responses to steps
    /// do not have it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub car_silent: bool,
    /// Until the start: when the driver has promised to be at the pickup, in milliseconds since
    /// 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promised_at_ms: Option<u64>,
    /// True if this car replaces one that had reached the pickup or was overdue. The rider may be
    /// in that one, so neither a no-show nor a cancellation costs a fee.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_lost_car: bool,
    /// Estimated time from `current_location` to the next place of this trip, in seconds: the
    /// pickup, a stop on the way, or the destination. It includes the stops of other trips that
    /// come first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eta_sec: Option<u32>,
    /// Distance with the rider aboard so far, in metres, from the uploaded trail or live positions.
    /// The distance that is billed is in `trip_summary`.
    pub distance_m: u32,
    /// The length of the trip by the odometer, as the driver reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub odometer_km: Option<f64>,
    /// Where the rider got out, as the driver reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropoff: Option<LatLng>,
    /// Distance and duration, once the trip is completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trip_summary: Option<TripSummary>,
    /// The fare, once the trip is completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fare: Option<Fare>,
    /// What the rider pays for the cancellation, tax included, in minor units. Only in cancelled
    /// trips.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancellation_fee_minor: Option<u64>,
    /// How the rider pays: `CARD`, or `CASH` to the driver. Absent if they pay outside this
    /// cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_method: Option<String>,
    /// The status of the payment, once there is an amount to pay. Drivers see `PROCESSING` until
    /// the rider's card was charged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payment_status: Option<PaymentStatus>,
    /// The payment. Absent if the rider pays outside this cluster, or until the driver has reported
    /// the cash.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub payment_id: Option<PaymentId>,
    /// The booking that searches for another driver, because this one cancelled.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<BookingId>,
    /// True if the rider shares the car with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share: bool,
    /// True if the driver accepted it during another trip, which must end before this one can
    /// begin.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub next_ride: bool,
    /// How many stops of other trips come before the next place of this one. Only responses to
    /// `GET` have it, for shared rides, deliveries and next rides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops_before: Option<u8>,
    /// The deadline of the drop-off of a shared ride or delivery, in milliseconds since 1970. No
    /// further booking delays it beyond that, but traffic may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropoff_by_ms: Option<u64>,
    /// When the ride was last edited since its last transition, for example with a new price or
    /// note, in milliseconds since 1970. When this changes, a driver's app exchanges its backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edited_at_ms: Option<u64>,
    /// The stops between pickup and destination. The first has the number 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stops: Vec<TripStop>,
    /// The version of the stops and the destination. It increases when they change, and when a stop
    /// is reached.
    #[serde(default)]
    pub stops_version: u8,
    /// When the rider wants the car, in milliseconds since 1970. Absent if that is at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// While the driver waits for the rider or the recipient: when they may give up at the
    /// earliest, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_until_ms: Option<u64>,
    /// The goods, if the trip is a delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<Delivery>,
    /// The remaining stops of all trips of the driver. Only responses to the driver's steps have
    /// it, and not for a private ride without stops. It is current also in the response to a
    /// repeated request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub itinerary: Option<Itinerary>,
    /// What the phone must store and delete, in the response to a driver's step with
    /// `X-Backup: true`. If it is missing there, run an exchange with
    /// `POST /v1/drivers/{id}/backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<Box<BackupOrders>>,
    /// The ride that its driver has driven although the trip is cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_ride: Option<Box<LateRide>>,
    /// All steps of the trip, oldest first.
    pub transitions: Vec<Transition>,
    /// When the driver got the trip. This and the next four fields summarise `transitions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub assigned_at: Option<String>,
    /// When the ride began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub started_at: Option<String>,
    /// When it was completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub ended_at: Option<String>,
    /// When it was cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub cancelled_at: Option<String>,
    /// Who cancelled it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancelled_by: Option<Initiator>,
    /// The booking's note for the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// True if the taximeter decides the price. The driver then sends `meter_minor` with `end`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub taximeter: bool,
    /// The fixed or agreed price, tax included, in minor units. Waiting, extras and tip are added
    /// to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed_minor: Option<u32>,
    /// The tip that the rider has promised, in minor units.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tip_minor: Option<u32>,
    /// Who pays a share of the ride. `estimated_fare_minor` and `fixed_minor` include it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor: Option<crate::Sponsor>,
    /// The extras on the bill.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extras: Vec<Extra>,
    /// The prices of a private ride, until it has ended. With them, a phone without a network can
    /// calculate the amount to collect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Box<Rates>>,
    /// True if the passenger has no record: they hailed the car, or called without a number. Nobody
    /// can rate them, and their name is empty unless the desk has entered one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub street_rider: bool,
}

/// The prices that were fixed when a ride was booked, in minor units. Add base, distance, time and
/// pauses, apply the surge, raise the sum to the minimum, and then add waiting and tax.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rates {
    /// The fixed amount for every ride.
    pub base_minor: u32,
    /// The price of one `distance_unit`.
    pub per_distance_minor: u32,
    /// The unit that `per_distance_minor` is for.
    pub distance_unit: DistanceUnit,
    /// The price of a minute on the way.
    pub per_minute_minor: u32,
    /// The price of a minute in a pause, or of waiting at the pickup.
    pub per_paused_minute_minor: u32,
    /// The surge multiplier in basis points: 10,000 is none.
    pub surge_bp: u32,
    /// The lowest price of a ride.
    pub minimum_minor: u32,
    /// The wait at the pickup that the rider pays for, in milliseconds. It is 0 until the start.
    pub waited_ms: u32,
    /// The tax to add, in basis points. It is 0 if the prices include the tax.
    pub added_tax_bp: u32,
    /// Round the price with its tax to a multiple of this, half up but not to 0. Beside a fixed
    /// price, round only the waiting. Missing if the tariff does not round.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_to_minor: Option<u32>,
}

api_enum! {
    /// A unit of distance on roads.
    #[serde(rename_all = "snake_case")]
    pub enum DistanceUnit {
        /// The kilometre.
        Km,
        /// The mile of 1,609.344 m.
        Mi,
    }
}

/// The lines of a fare, in minor units of its currency.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Fare {
    /// The fixed amount for every ride.
    pub base_minor: u64,
    /// The amount for the distance.
    pub distance_minor: u64,
    /// The amount for the time on the way.
    pub time_minor: u64,
    /// The amount for pauses.
    pub paused_minor: u64,
    /// The amount that surge adds.
    pub surge_minor: u64,
    /// What a shared ride costs less. This line is subtracted.
    #[serde(default)]
    pub discount_minor: u64,
    /// The amount that raises the fare to the minimum.
    pub minimum_minor: u64,
    /// A fixed, agreed or taximeter price. The lines above are 0 then.
    #[serde(default)]
    pub agreed_minor: u64,
    /// The amount for waiting at the pickup.
    #[serde(default)]
    pub waiting_minor: u64,
    /// What rounding to the tariff's step has added. It is negative if the price was rounded down.
    #[serde(default)]
    pub rounding_minor: i64,
    /// True if the lines above include the tax. They then add up to subtotal and tax together.
    #[serde(default)]
    pub tax_included: bool,
    /// The sum of the lines above, before tax.
    pub subtotal_minor: u64,
    /// Tax on the subtotal.
    pub tax_minor: u64,
    /// The sum of tolls and surcharges. They carry no tax.
    #[serde(default)]
    pub extras_minor: u64,
    /// The tip. It carries no tax.
    #[serde(default)]
    pub tip_minor: u64,
    /// What a sponsor pays. This line is subtracted.
    #[serde(default)]
    pub sponsor_minor: u64,
    /// The amount that the rider pays: subtotal, tax, extras and tip, less `sponsor_minor`.
    pub total_minor: u64,
    /// The factor on the fare that was fixed when the booking was created.
    pub surge_multiplier: f64,
    /// The currency.
    pub currency: String,
}

/// Distance and duration of a completed trip.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TripSummary {
    /// The distance on which the fare is based.
    pub distance_km: f64,
    /// Where that distance comes from.
    pub distance_by: DistanceSource,
    /// The part of that distance which was only assumed, because the phone was silent, in metres.
    #[serde(default)]
    pub assumed_m: u32,
    /// What the tariff asks for this distance and time, with surge, waiting and tax, in minor
    /// units. A fixed, agreed or taximeter price replaces it on the bill.
    #[serde(default)]
    pub measured_minor: u64,
    /// The price that the bill was compared with before it was charged, in minor units: that of the
    /// booking, or of the payer's own latest change. `null` if the ride had neither a destination
    /// nor an agreed price.
    #[serde(default)]
    pub quoted_minor: Option<u64>,
    /// The distance of that quote, in metres. `null` if the ride had no destination.
    #[serde(default)]
    pub quoted_m: Option<u32>,
    /// True if the ride was ended as broken off.
    #[serde(default)]
    pub broken_off: bool,
    /// Driving time with the rider aboard, without pauses.
    pub duration_sec: u64,
    /// Duration of the pauses.
    pub paused_sec: u64,
    /// Average speed without pauses.
    pub avg_speed_kmh: Option<f64>,
    /// True if the odometer differs from the trail by more than a fifth of the trail and 500 m.
    pub odometer_doubted: bool,
    /// True if there is a `review_reason`.
    pub for_review: bool,
    /// Why the ride is marked for the office. Drivers do not see `ALLOWANCE`, which depends on the
    /// payer's other rides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review_reason: Option<ReviewReason>,
}

api_enum! {
    /// The source of a trip's distance.
    #[serde(rename_all = "snake_case")]
    pub enum DistanceSource {
        /// It was measured, from the uploaded trail or from the driver's live positions. Gaps in
        /// those count by road.
        Trail,
        /// Some or all of it was assumed from the quote, because the phone was silent.
        Quote,
        /// A source that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The receipt of a trip that has ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Receipt {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The rider's name.
    pub rider: String,
    /// The driver's name.
    pub driver: String,
    /// The number plate of the vehicle.
    pub plate: String,
    /// The final status.
    pub status: TripStatus,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
    /// When the rider got in. Absent if the trip was cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at_ms: Option<u64>,
    /// When the trip ended, in milliseconds since 1970.
    pub ended_at_ms: u64,
    /// Distance and duration. Absent if the trip was cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trip_summary: Option<TripSummary>,
    /// The lines of the fare. Absent if the trip was cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fare: Option<Fare>,
    /// What the rider pays for the cancellation, tax included, in minor units. Only in cancelled
    /// trips.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancellation_fee_minor: Option<u64>,
    /// The amount that the rider pays, in minor units: the total of the bill, or else
    /// `settled_minor`.
    pub total_minor: u64,
    /// The amount to which the office has reduced the bill, or `null` if it has not. The tax and
    /// both shares fall with it, while `fare` stays as billed.
    #[serde(default)]
    pub settled_minor: Option<u64>,
    /// The payment of a sponsor's share. Staff refund it like any other.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub sponsor_payment_id: Option<PaymentId>,
    /// The tip that was added after the ride, or `null`. No other amount includes it. Drivers see
    /// it once it is paid.
    #[serde(default)]
    pub late_tip: Option<LateTip>,
    /// The raises of the bill that were not withdrawn. No other amount includes them. Drivers see
    /// one once it is paid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raises: Vec<Raise>,
    /// What the rider has got back of `total_minor`, in minor units. Drivers get 0.
    #[serde(default)]
    pub refunded_minor: u64,
    /// What their bank has taken back of it, in disputes that are open or lost. Drivers get 0.
    #[serde(default)]
    pub disputed_minor: u64,
    /// The tax in what the rider pays in the end, in minor units. Refunds, disputes and a write-off
    /// lower it, but not for the driver, who does not learn of them.
    #[serde(default)]
    pub tax_minor: u64,
    /// The platform's share, in minor units. It falls as `tax_minor` does. Riders do not see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform_fee_minor: Option<u64>,
    /// The driver's share, in minor units. Riders do not see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub driver_minor: Option<u64>,
    /// The currency.
    pub currency: String,
    /// How the rider pays, or has paid in the end. Absent if they pay outside this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_method: Option<String>,
    /// The status of the payment. Drivers see `PROCESSING` until the rider's card was charged.
    pub payment_status: PaymentStatus,
    /// The payment. Absent if the rider pays outside this cluster, or until the driver has reported
    /// the cash.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub payment_id: Option<PaymentId>,
    /// The firm that has sold the ride, as the city named it then. Absent if it names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller: Option<crate::Seller>,
    /// The tax rate in basis points: 600 is 6 %.
    #[serde(default)]
    pub tax_bp: u32,
    /// The time zone of the city, such as `Europe/Lisbon`.
    #[serde(default)]
    pub time_zone: String,
    /// How to write distances, times and dates. `null` if the city names no country.
    #[serde(default)]
    pub country: Option<crate::Country>,
    /// The booking's reference. Drivers do not see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The number of the slip, if the `payment_method` is `TERMINAL`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terminal_slip: Option<String>,
}

/// An ended trip in the driver's history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PastTrip {
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The final status.
    pub status: TripStatus,
    /// The pickup.
    pub pickup: LatLng,
    /// The destination. Null for a ride that had none.
    pub destination: Option<LatLng>,
    /// The address of the pickup. Present for a day after the trip, if the booking had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_address: Option<String>,
    /// The address of the destination, in the same way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination_address: Option<String>,
    /// When the trip ended, in milliseconds since 1970.
    pub ended_at_ms: u64,
    /// The amount that the rider pays, tax included, in minor units. Absent if the trip was
    /// cancelled free of charge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_minor: Option<u64>,
    /// The driver's share, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub driver_minor: Option<u64>,
    /// How the ride was to be paid: in `CASH` or by `CARD`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_method: Option<String>,
    /// For `CASH`: true if the driver got the total, false if the rider did not pay them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cash_paid: Option<bool>,
    /// The currency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
}

/// A page of a driver's trips, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TripsPage {
    /// The trips, at most as many as requested.
    pub bookings: Vec<PastTrip>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}
