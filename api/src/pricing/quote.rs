//! Prices before booking.

use crate::place::{LatLng, NewPlace};
use crate::text;
use proto::record::VehicleType;
use proto::schema::Capability;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request for prices of a ride.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewQuote {
    /// The pickup.
    pub pickup: NewPlace,
    /// The destination.
    pub destination: NewPlace,
    /// Seats that the rider needs; 1 by default.
    #[serde(default = "one")]
    #[schema(minimum = 1, maximum = 64)]
    pub seats: u8,
    /// What the vehicle must offer.
    #[serde(default)]
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
}

fn one() -> u8 {
    1
}

/// The prices of a ride.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Quotes {
    /// The city of the pickup.
    pub city_id: u16,
    /// The currency of all prices (ISO 4217).
    pub currency: String,
    /// Number of decimal places of the currency: 1234 minor units are 12.34 with 2.
    pub decimals: u8,
    /// Estimated distance, in metres.
    pub distance_m: u32,
    /// Estimated driving time, in seconds.
    pub duration_s: u32,
    /// One ride for each vehicle type.
    pub rides: Vec<RideQuote>,
}

/// The price of a ride with one vehicle type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RideQuote {
    /// The vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// Seats for riders.
    pub seats: u8,
    /// The price if the ride takes the estimated way and time, tax included, in minor units.
    #[serde(default)]
    pub expected_minor: u64,
    /// The lowest price to expect, tax included, in minor units of the currency.
    pub low_minor: u64,
    /// The highest price to expect.
    pub high_minor: u64,
    /// The factor on the price because of high demand.
    pub surge: f64,
    /// Time until the nearest free car can be at the pickup, in seconds. `null` if there is none
    /// nearby.
    pub pickup_s: Option<u32>,
    /// The payment methods that a booking of this ride can name, the default first. Empty if the
    /// cluster collects nothing: a booking can then name any, and the default is `EXTERNAL`.
    #[serde(default)]
    pub payment_methods: Vec<String>,
    /// Send this text with the booking. It fixes the prices.
    pub quote: String,
    /// How long the quote is valid, in seconds.
    pub valid_s: u32,
}

/// Free cars around a point.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Cars {
    /// Cars, nearest first, at most eight of each vehicle type.
    pub cars: Vec<Car>,
}

/// A free car. Its position is only right within 200 m, and nothing identifies it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Car {
    /// The vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// A place near the car.
    #[serde(flatten)]
    pub at: LatLng,
}
