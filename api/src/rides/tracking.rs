//! Tracking links, with which people without an account follow a ride or an emergency.

use crate::place::{LatLng, Place};
use crate::rides::itinerary::StopAction;
use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A tracking link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TrackingLink {
    /// The address of the page. The text after `#` is the bearer token for `GET /v1/track`.
    pub url: String,
}

api_enum! {
    /// What a tracking link shows.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum TrackingStatus {
        /// The ride is for later.
        Scheduled,
        /// The ride has no driver yet.
        Searching,
        /// A car is on its way to the pickup.
        Coming,
        /// The car waits at the pickup.
        Arrived,
        /// The passenger is aboard.
        Riding,
        /// The ride is over.
        Completed,
        /// The ride was cancelled.
        Cancelled,
        /// No driver was found.
        Expired,
        /// A person has pressed the emergency button.
        Emergency,
    }
}

/// What the holder of a tracking link may see. It has no id, price or person's phone number, and
/// nothing of another booking. After the end of a ride, it has only the status and the firm.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Tracking {
    /// The status.
    pub status: TrackingStatus,
    /// True if the car carries goods instead of a passenger.
    pub delivery: bool,
    /// When a ride for later begins, in milliseconds since 1970.
    pub pickup_at_ms: Option<u64>,
    /// The estimated time to the first of `stops`, in seconds.
    pub eta_sec: Option<u32>,
    /// The first name of the driver.
    pub driver: Option<String>,
    /// Colour and model of the car.
    pub vehicle: Option<String>,
    /// The number plate.
    pub plate: Option<String>,
    /// The remaining stops of this ride.
    pub stops: Vec<TrackedStop>,
    /// The last position of the car, or of the caller in an emergency. A car is hidden while it
    /// serves others before the pickup.
    pub position: Option<LatLng>,
    /// The time since the car's last ping, or in an emergency since the position was measured, in
    /// seconds.
    pub position_age_sec: Option<u64>,
    /// True if the car of a ride has sent no position for a minute.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub car_silent: bool,
    /// The radius of uncertainty of a caller's position, in metres, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position_accuracy_m: Option<u16>,
    /// The way of the car. Empty unless a stop of this ride is its next one.
    pub route: Vec<LatLng>,
    /// The name of the caller in an emergency.
    pub caller: Option<String>,
    /// The last positions of that caller, at most 500, the oldest first.
    pub trail: Vec<LatLng>,
    /// That caller's car. If a rider has called, it is followed only while their trip is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub car: Option<TrackedCar>,
    /// The city's time zone, in which to show `pickup_at_ms`, by its IANA name.
    #[serde(default)]
    pub time_zone: Option<String>,
    /// The firm, if the ride's city names one.
    #[serde(default)]
    pub seller: Option<crate::Seller>,
    /// How to write distances, times and dates. `null` if the city names no country.
    #[serde(default)]
    pub country: Option<crate::Country>,
}

/// The car of a caller in an emergency. The caller may have left it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TrackedCar {
    /// The last position.
    pub position: LatLng,
    /// The time since that position was measured, in seconds.
    pub position_age_sec: u64,
    /// The last positions, at most 1,000, the oldest first.
    pub trail: Vec<LatLng>,
}

impl Tracking {
    /// Returns a status without any details.
    pub const fn of(status: TrackingStatus) -> Self {
        Self {
            status,
            delivery: false,
            pickup_at_ms: None,
            eta_sec: None,
            driver: None,
            vehicle: None,
            plate: None,
            stops: Vec::new(),
            position: None,
            position_age_sec: None,
            car_silent: false,
            position_accuracy_m: None,
            route: Vec::new(),
            caller: None,
            trail: Vec::new(),
            car: None,
            time_zone: None,
            seller: None,
            country: None,
        }
    }
}

/// A stop of a tracked ride.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TrackedStop {
    /// What happens there.
    pub action: StopAction,
    /// The place.
    #[serde(flatten)]
    pub place: Place,
}

/// The data of the event `position` in the stream of a tracking link.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TrackedPosition {
    /// The last position of the car.
    pub position: LatLng,
    /// The time since the car's last ping, in seconds.
    pub position_age_sec: u64,
    /// Estimated driving time to the next stop, in seconds, without the stops of other riders. Null
    /// during a ride without a destination.
    pub eta_sec: Option<u32>,
}
