//! Prices before booking.

use crate::delivery::NewDelivery;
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
    /// True for the price of a booking `by_staff`; only staff may say so. Such a ride may exceed
    /// the city's `ride_max_km`, and may begin outside a city with `to_anywhere` if it ends there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_staff: bool,
    /// True adds the `route` to the response, for a map.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub with_route: bool,
    /// Who pays a share of the ride. It needs `X-User-ID`, and a token that also has the role
    /// `accountant`. The prices are then what the rider pays, and they can book one ride with them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor: Option<crate::Sponsor>,
    /// Your name for what the sponsor grants, such as `first-ride`. Of the quotes with one key, a
    /// rider can book only one within 15 minutes. By default, each request has a key of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor_key: Option<crate::input::Reference>,
}

fn one() -> u8 {
    1
}

impl NewQuote {
    /// Returns a request for one seat in a private ride that begins at once.
    pub fn direct(pickup: NewPlace, destination: NewPlace) -> Self {
        Self {
            pickup,
            destination,
            seats: 1,
            capabilities: Vec::new(),
            share: false,
            stops: Vec::new(),
            pickup_at: None,
            delivery: None,
            by_staff: false,
            with_route: false,
            sponsor: None,
            sponsor_key: None,
        }
    }
}

/// The prices of a ride.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Quotes {
    /// The city that serves the ride.
    pub city_id: u16,
    /// The currency of all prices (ISO 4217).
    pub currency: String,
    /// Number of decimal places of the currency: 1234 minor units are 12.34 with 2.
    pub decimals: u8,
    /// Estimated distance, in metres.
    pub distance_m: u32,
    /// Estimated driving time, in seconds.
    pub duration_s: u32,
    /// True if distance and time are guessed from a straight line, because the node has no roads
    /// for a part of the way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guessed: bool,
    /// The time of a ride for later, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_at_ms: Option<u64>,
    /// The city's time zone, in which to enter and show that time, such as `Asia/Kolkata`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// One ride for each vehicle type.
    pub rides: Vec<RideQuote>,
    /// The fastest way through the places, if the request has `with_route`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<crate::RouteLine>,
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
    /// Time until the car that a booking would get now can be at the pickup, in seconds. `null` if
    /// the booking would find none at once.
    pub pickup_s: Option<u32>,
    /// True if it would find none because all fitting cars are busy. The booking would then wait
    /// for one. If neither this nor `pickup_s` is set, no such car is on duty within reach.
    #[serde(default)]
    pub all_busy: bool,
    /// For how long a rider's booking for now waits for a busy car at most, in seconds.
    #[serde(default)]
    pub wait_max_s: u32,
    /// The payment methods that a booking of this ride can name, the default first. Empty if the
    /// cluster collects nothing: a booking can then name any, and the default is `EXTERNAL`.
    #[serde(default)]
    pub payment_methods: Vec<String>,
    /// Send this text with the booking. It fixes the prices.
    pub quote: String,
    /// How long the quote is valid, in seconds.
    pub valid_s: u32,
    /// True if the price does not depend on the way and the time that the ride takes.
    #[serde(default)]
    pub fixed: bool,
    /// True if the price is an estimate of what the taximeter will show.
    #[serde(default)]
    pub taximeter: bool,
    /// What a sponsor pays beside `expected_minor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor_minor: Option<u64>,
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
