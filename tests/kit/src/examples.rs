//! Places, ids and JSON bodies that many tests need.

use proto::units::METRES_PER_DEGREE;
use proto::{BookingId, DriverId, OfferId, RiderId, Slot, TripId, WallMs};
use serde_json::{Value, json};

/// A latitude and a longitude.
pub type LatLng = (f64, f64);

/// The corner of a busy square.
pub const SQUARE: LatLng = (40.758_0, -73.985_5);

/// Returns a place some metres north of another.
pub fn north_of((lat, lng): LatLng, metres: f64) -> LatLng {
    (lat + metres / METRES_PER_DEGREE, lng)
}

/// Returns a place as the API writes it.
pub fn place((lat, lng): LatLng) -> Value {
    json!({ "lat": lat, "lng": lng })
}

/// Returns an object with further fields, which replace those of the same name.
pub fn merged(mut object: Value, mut fields: Value) -> Value {
    object.as_object_mut().unwrap().append(fields.as_object_mut().unwrap());
    object
}

/// Returns one field of each item of a list.
#[track_caller]
pub fn column(list: &Value, field: &str) -> Value {
    list.as_array().expect("a list").iter().map(|item| item[field].clone()).collect()
}

/// Returns a value that must be a text.
#[track_caller]
pub fn text(value: &Value) -> String {
    let Some(text) = value.as_str() else { panic!("no text: {value}") };
    text.to_owned()
}

/// Returns the body of a booking request.
pub fn booking_body(pickup: LatLng) -> Value {
    let (lat, lng) = north_of(pickup, 2_000.0);
    json!({
        "pickup": { "lat": pickup.0, "lng": pickup.1, "address": "the square" },
        "destination": { "lat": lat, "lng": lng },
    })
}

/// Well-formed ids that do not exist, all in one slot.
pub struct UnknownIds {
    pub booking: String,
    pub trip: String,
    pub offer: String,
    pub driver: String,
    pub rider: String,
}

pub fn unknown(slot: u16) -> UnknownIds {
    let slot = Slot(slot);
    let at = WallMs(1_700_000_000_000);
    let random = 42;
    UnknownIds {
        booking: BookingId::generate(slot, at, random).to_string(),
        trip: TripId::generate(slot, at, random).to_string(),
        offer: OfferId::generate(slot, at, random).to_string(),
        driver: DriverId::from_raw(u64::from(slot.0)).to_string(),
        rider: RiderId::from_raw(u64::from(slot.0)).to_string(),
    }
}
