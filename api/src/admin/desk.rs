//! The jobs of the dispatch desk: the event `jobs` of `GET /v1/live`.

use crate::payments::PaymentStatus;
use crate::place::Place;
use crate::rides::booking::UnbilledRide;
use crate::schema::api_enum;
use crate::text;
use proto::ids::{BookingId, DriverId, RiderId, TripId};
use proto::record::VehicleType;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Data of the event `jobs`: the bookings that are open, are due within a day, or ended within ten
/// minutes. A booking that was replaced is left out, because it goes on in its replacement.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LiveJobs {
    /// The time at the responding node, in milliseconds since 1970.
    pub at_ms: u64,
    /// True if a partition did not respond in time, so that jobs of any urgency may be missing.
    pub partial: bool,
    /// True if the least urgent jobs were left out.
    pub more: bool,
    /// At most 500 jobs, the most urgent first: those that search, those that found no car, those
    /// whose car is coming, those under way, those for later, and those that have ended.
    pub jobs: Vec<LiveJob>,
}

api_enum! {
    /// How far a job has come. It combines the statuses of the booking and of its trip.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum JobStatus {
        /// The booking is for later, and its search has not begun.
        Scheduled,
        /// The search for a driver is running.
        Searching,
        /// The driver is on the way to the pickup.
        Assigned,
        /// The driver waits at the pickup.
        Arrived,
        /// The passenger is aboard, also during a pause.
        InProgress,
        /// The ride is completed.
        Completed,
        /// The booking was cancelled, or the passenger did not come.
        Cancelled,
        /// No driver was found in time.
        Expired,
    }
}

/// A booking, as a dispatcher needs it. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LiveJob {
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The booking that this one replaces.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub replaces: Option<BookingId>,
    /// How far the job has come.
    pub status: JobStatus,
    /// When the job got this status.
    pub since_ms: u64,
    /// When a job that waits for a car becomes late: `booking_ttl_ms` after the start of its
    /// search, and at the latest at the time of its pickup. A job is late at once if its promised
    /// driver refuses it. An `ASSIGNED` job is late some minutes after the arrival that its driver
    /// has promised. Absent in all later states.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_at_ms: Option<u64>,
    /// When the rider booked.
    pub created_at_ms: u64,
    /// When the rider wants the car. Absent if that is at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// The city of the pickup.
    pub city_id: u16,
    /// The rider who has booked, and who pays.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The rider's name. Empty if the rider was erased.
    pub rider_name: String,
    /// The name of the passenger, if the rider has booked for another person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passenger_name: Option<String>,
    /// The number to call: the passenger's, or else the rider's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// True if the last SMS to the caller or passenger has failed, so that they may not know of
    /// their car.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sms_failed: bool,
    /// A ride that the office must settle. The job then stays for two hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unbilled_ride: Option<UnbilledRide>,
    /// The rider's own reference, such as the number of a room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
    /// The number of stops between them.
    pub stops: usize,
    /// The requested vehicle class.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// True if the rider shares the car with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share: bool,
    /// True if the booking carries goods.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delivery: bool,
    /// The number of drivers who have an offer and have not answered yet.
    pub offers: usize,
    /// The car, once a driver has accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub car: Option<JobCar>,
    /// The bill, or else the agreed or estimated price, in minor units of the currency. 0 if the
    /// job has ended without a bill.
    pub price_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The payment method, such as `CASH`.
    pub payment_method: String,
    /// The status of the payment, once there is a bill. A payment that staff have written off is
    /// `PAID` here: only `GET /v1/payments/{id}` tells the two apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_status: Option<PaymentStatus>,
    /// The call sign of the car to which staff have promised the booking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_sign: Option<String>,
    /// True if the car with that `call_sign` has refused the ride, or may no longer work. Any car
    /// may then get it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub promise_ended: bool,
    /// True if the passenger hailed the car in the street.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hail: bool,
}

/// The car of a job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct JobCar {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The driver's name.
    pub driver_name: String,
    /// The car's last known position, also if it is silent. Absent if it has none, and after the
    /// trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<crate::place::LatLng>,
    /// The age of that position, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position_age_sec: Option<u64>,
    /// True if the car of a trip under way has sent no position for a minute.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub silent: bool,
    /// True if the car has reached the pickup and is now elsewhere, although the trip has not
    /// started. The passenger may be aboard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub left_without_start: bool,
    /// The number plate. Empty if the driver has none on record.
    pub plate: String,
    /// The car's call sign, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_sign: Option<String>,
}
