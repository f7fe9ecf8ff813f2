//! What riders' apps need for their first screen.

use super::booking::Booking;
use crate::people::party::Eligibility;
use crate::place::Place;
use crate::policy::flag::EvaluatedFlags;
use crate::pricing::quote::Car;
use crate::problem::Problem;
use crate::text;
use proto::ids::{DriverId, TripId};
use proto::record::VehicleType;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

macro_rules! parts {
    ($($(#[$($doc:tt)*])* $name:ident($($ok:tt)*);)*) => {
        $(
            $(#[$($doc)*])*
            #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
            #[serde(rename_all = "snake_case")]
            pub enum $name {
                /// The part.
                Ok($($ok)*),
                /// Why the part is missing.
                Problem(Box<Problem>),
            }

            impl From<Result<$($ok)*, Box<Problem>>> for $name {
                fn from(part: Result<$($ok)*, Box<Problem>>) -> Self {
                    match part {
                        Ok(part) => Self::Ok(part),
                        Err(problem) => Self::Problem(problem),
                    }
                }
            }
        )*
    };
}

parts! {
    /// The city, or `NOT_SERVED`.
    LaunchCity(Box<City>);
    /// Whether the rider may book.
    LaunchCanBook(Eligibility);
    /// The rider's booking that has not ended yet.
    LaunchCurrent(Option<Box<Booking>>);
    /// The rider's last trip, if they have not rated it yet.
    LaunchToRate(Option<TripToRate>);
    /// The ride types.
    LaunchRides(Vec<RideType>);
    /// Free cars nearby, as `GET /v1/cars` returns them.
    LaunchCars(Vec<Car>);
    /// Pickups and destinations of the rider's last ten bookings, if they are within 5 km.
    LaunchPlaces(Vec<Place>);
    /// All feature flags, as `POST /ofrep/v1/evaluate/flags` returns them.
    LaunchFlags(EvaluatedFlags);
}

/// The first screen of a rider. Each part is either `ok` or a `problem`, so one failed part does
/// not hide the others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Launch {
    /// The city of the place.
    pub city: LaunchCity,
    /// Whether the rider may book.
    pub can_book: LaunchCanBook,
    /// The current booking.
    pub current: LaunchCurrent,
    /// The trip to rate.
    pub to_rate: LaunchToRate,
    /// The ride types.
    pub rides: LaunchRides,
    /// Free cars.
    pub cars: LaunchCars,
    /// Places that the rider knows.
    pub places: LaunchPlaces,
    /// The feature flags.
    pub flags: LaunchFlags,
}

/// A city, as apps show it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct City {
    /// The number of the city.
    pub city_id: u16,
    /// The name. Empty if the cluster has no cities.
    pub name: String,
    /// The currency of all prices (ISO 4217).
    pub currency: String,
    /// Number of decimal places of the currency: 1234 minor units are 12.34 with 2.
    pub decimals: u8,
    /// Languages by their tags, the default first.
    pub languages: Vec<String>,
    /// The time zone in which to show the times of rides, by its IANA name. `null` if the cluster
    /// has no cities.
    #[serde(default)]
    pub time_zone: Option<String>,
    /// The firm, if the city names one.
    #[serde(default)]
    pub seller: Option<crate::Seller>,
    /// How to write distances, times and dates. `null` if the city names no country.
    #[serde(default)]
    pub country: Option<Country>,
    /// The number to dial in an emergency: the one that the operator has configured, or else that
    /// of the country.
    #[serde(default)]
    pub emergency_number: String,
}

/// How a country writes things. The API itself always has metres and milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Country {
    /// Two capital letters (ISO 3166-1).
    #[schema(example = "US")]
    pub code: String,
    /// The unit of distances on roads.
    pub distance_unit: crate::DistanceUnit,
    /// The hours on the clock: 12 or 24.
    pub clock_hours: u8,
    /// The order and the separator of a date in digits, such as `m/d/y` or `d.m.y`.
    pub date_pattern: String,
}

/// A trip that the rider can rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TripToRate {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// Its driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
}

/// A ride type at the rider's place. Its prices depend on the destination: see `POST /v1/quotes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RideType {
    /// The vehicle type.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// Seats for riders.
    pub seats: u8,
    /// The lowest price of any ride, tax included, in minor units of the currency.
    pub from_minor: u64,
    /// The factor on the price because of high demand.
    pub surge: f64,
    /// Time until the car that a booking would get now can be here, in seconds. `null` if there is
    /// none.
    pub pickup_s: Option<u32>,
    /// True if there is none because all fitting cars are busy. A booking would wait for one.
    #[serde(default)]
    pub all_busy: bool,
}

/// The texts of apps in one language.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Texts {
    /// The tag of the language. It is `pt` if there are no texts for the requested `pt-BR`.
    pub locale: String,
    /// The texts by key. Names in braces stand for values, as in `Your driver is {name}`.
    pub texts: BTreeMap<String, String>,
}
