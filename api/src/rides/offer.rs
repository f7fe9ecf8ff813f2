//! Offers, as their drivers see them.

use super::itinerary::Itinerary;
use crate::place::LatLng;
use crate::text;
use proto::ids::{BookingId, DriverId, OfferId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An offer, as its driver sees it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Offer {
    /// The offer's id.
    #[serde(with = "text")]
    pub offer_id: OfferId,
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The driver who got the offer.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The search attempt of the booking, from 1. Each attempt has a larger radius.
    pub attempt: u16,
    /// Position among the candidates of that attempt, from 1. The best candidate has 1. 0 if an
    /// operator chose the driver.
    pub rank: u16,
    /// The pickup.
    pub pickup: LatLng,
    /// The destination.
    pub destination: LatLng,
    /// Straight-line distance from the driver to the pickup, in metres.
    pub distance_m: u32,
    /// Estimated driving time to the pickup, in seconds.
    pub eta_sec: u32,
    /// The estimated fare that the rider pays, tax included, in minor units of the currency. Absent
    /// if the node could not read the booking in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub estimated_fare_minor: Option<u64>,
    /// The currency of the estimated fare.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The driver's part of the estimated fare, in minor units. This and the next five fields are
    /// absent if the fare is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub estimated_driver_minor: Option<u64>,
    /// The estimated length of the ride, from pickup to destination, in metres.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ride_distance_m: Option<u32>,
    /// The estimated duration of the ride, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ride_duration_sec: Option<u32>,
    /// How the rider pays: `CASH`, `CARD` or `EXTERNAL`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_method: Option<String>,
    /// The address of the pickup, if the booking has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_address: Option<String>,
    /// The address of the destination, if the booking has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination_address: Option<String>,
    /// True if the position of the pickup is only a guess. Absent if the node could not read the
    /// booking in time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pickup_approximate: bool,
    /// True if the position of the destination is only a guess. Absent if the node could not read
    /// the booking in time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub destination_approximate: bool,
    /// When the offer was made, in milliseconds since 1970.
    pub created_at_ms: u64,
    /// Time left to answer, in milliseconds.
    pub expires_in_ms: u64,
    /// How long the app shows the offer, in milliseconds, unless `expires_in_ms` is less.
    pub shown_ms: u32,
    /// True if the rider shares the car with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share: bool,
    /// The boxes, if the booking is a delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boxes: Option<u8>,
    /// The stops between pickup and destination. Absent if the fare is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stops: Vec<LatLng>,
    /// When the rider wants the car, in milliseconds since 1970. Absent if that is at once, or if
    /// the fare is absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// How much later the driver becomes free if they accept, in seconds. Only for a driver who has
    /// trips.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adds_sec: Option<u32>,
    /// The itinerary that the driver has if they accept. Only for a driver who has trips.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub itinerary: Option<Itinerary>,
    /// True if the ride has no destination. That field then repeats the pickup, and there are no
    /// estimates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_destination: bool,
}

/// An offer to a driver of the operator's choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewOffer {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
}

/// The open offers of a driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Offers {
    /// The offers: at most one.
    pub offers: Vec<Offer>,
}

/// The acceptance of an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Acceptance {
    /// The offer to accept.
    #[serde(with = "text")]
    pub offer_id: OfferId,
}
