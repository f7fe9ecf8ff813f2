//! The stops that a driver has ahead, and the stops on the way of a private ride.

use crate::place::{NewPlace, Place};
use crate::schema::api_enum;
use crate::text;
use proto::ids::{BookingId, TripId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The remaining stops of all trips of a driver.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Itinerary {
    /// The stops in the planned order. The driver may serve them in another one.
    pub stops: Vec<ItineraryStop>,
}

/// A place where a driver must stop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ItineraryStop {
    /// The booking.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// Its trip. Absent for an offer.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// What the driver does there.
    pub action: StopAction,
    /// The place. The stops of an offer have no address here.
    pub place: Place,
    /// The seats or boxes of the booking.
    pub load: u8,
    /// Estimated time from now to the arrival, in seconds, with the time at earlier stops. Absent
    /// if the driver has sent no position for a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eta_sec: Option<u32>,
    /// The deadline of the arrival, in milliseconds since 1970. No later booking delays the stop
    /// beyond it, but traffic may. Stops on the way and returns have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u64>,
}

api_enum! {
    /// What a driver does at a stop.
    #[serde(rename_all = "UPPERCASE")]
    pub enum StopAction {
        /// `arrive`, and then `start`.
        Pickup,
        /// `pause` with the number of the stop on the way, and then `resume`.
        Stop,
        /// `end`.
        Dropoff,
        /// `end`, after giving the goods back to their sender.
        Return,
    }
}

/// A change of the way of a trip.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRoute {
    /// The stops that replace those which are `AHEAD`; none by default.
    #[serde(default)]
    #[schema(max_items = 3)]
    pub stops: Vec<NewPlace>,
    /// The destination, also if it stays.
    pub destination: NewPlace,
    /// The `stops_version` of the trip that the rider saw.
    pub stops_version: u8,
    /// The highest new quote that the rider accepts, in minor units. A higher one changes nothing,
    /// and is the `price_minor` of `PRICE_NOT_ACCEPTED`. So send 0 to learn the price first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_fare_minor: Option<u64>,
}

/// The pause of a trip.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TripPause {
    /// The stop on the way at which the car has arrived: its position in the trip's `stops`,
    /// from 1. Earlier stops then count as skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 6)]
    pub stop: Option<u8>,
    /// The `stops_version` of the trip that the driver saw. With it, the pause is refused if the
    /// rider has changed the stops since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops_version: Option<u8>,
}
