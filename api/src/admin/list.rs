//! Lists of bookings, trips and drivers, for operators. A row has what a table shows.

use super::desk::LiveJob;
use crate::people::party::DriverStatus;
use crate::place::Place;
use crate::rides::booking::BookingStatus;
use crate::rides::trip::TripStatus;
use crate::text;
use proto::ids::{BookingId, DriverId, OfferId, RiderId, TripId};
use proto::record::VehicleType;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A booking in a list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ListedBooking {
    /// When the rider wants the car, in milliseconds since 1970. Absent if that is at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The status.
    pub status: BookingStatus,
    /// When the booking got this status, in milliseconds since 1970. While the search is running,
    /// it is the start of the search.
    pub since_ms: u64,
    /// The city of the pickup.
    pub city_id: u16,
    /// The requested vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The rider's name.
    pub rider_name: Option<String>,
    /// The driver who accepted.
    #[serde(default, with = "text::maybe")]
    pub driver_id: Option<DriverId>,
    /// The trip, once a driver is assigned.
    #[serde(default, with = "text::maybe")]
    pub trip_id: Option<TripId>,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
    /// The booking as the dispatch desk shows it. Absent unless it is `SCHEDULED`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<LiveJob>,
}

/// A trip in a list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ListedTrip {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The status.
    pub status: TripStatus,
    /// When the trip got this status, in milliseconds since 1970.
    pub since_ms: u64,
    /// The city of the pickup.
    pub city_id: u16,
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The rider's name.
    pub rider_name: String,
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The driver's name.
    pub driver_name: String,
    /// The pickup.
    pub pickup: Place,
    /// The destination.
    pub destination: Place,
}

/// A driver in a list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ListedDriver {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The name.
    pub name: String,
    /// The status.
    pub status: DriverStatus,
    /// When the driver began to wait for a ride, or accepted one, in milliseconds since 1970.
    /// `null` for drivers who are offline.
    pub since_ms: Option<u64>,
    /// The city in which the driver works.
    pub city_id: u16,
    /// The vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// The number plate. Empty if the driver has none on record.
    #[serde(default)]
    pub plate: String,
    /// The car's call sign, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_sign: Option<String>,
    /// When the driver's verification ends, in milliseconds since 1970. Absent without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kyc_until_ms: Option<u64>,
    /// The offer that waits for the driver's answer.
    #[serde(default, with = "text::maybe")]
    pub offer_id: Option<OfferId>,
    /// The booking that the driver has accepted.
    #[serde(default, with = "text::maybe")]
    pub booking_id: Option<BookingId>,
    /// The trip of that booking.
    #[serde(default, with = "text::maybe")]
    pub trip_id: Option<TripId>,
    /// The whole record, if the request has `whole` or `external_id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<Box<crate::Driver>>,
}

/// A page of a list of bookings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BookingList {
    /// The bookings, at most as many as requested.
    pub bookings: Vec<ListedBooking>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
    /// True if a part of the cluster did not respond, so that bookings may be missing.
    pub partial: bool,
}

/// A page of a list of trips.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TripList {
    /// The trips, at most as many as requested.
    pub trips: Vec<ListedTrip>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
    /// True if a part of the cluster did not respond, so that trips may be missing.
    pub partial: bool,
}

/// A page of a list of riders.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RiderList {
    /// The riders, at most as many as requested.
    pub riders: Vec<crate::Rider>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
    /// True if a part of the cluster did not respond, so that riders may be missing.
    pub partial: bool,
}

/// A page of a list of drivers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DriverList {
    /// The drivers, at most as many as requested.
    pub drivers: Vec<ListedDriver>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
    /// True if a part of the cluster did not respond, so that drivers may be missing.
    pub partial: bool,
}
