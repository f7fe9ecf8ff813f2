//! Riders who see the price before they book, while operators change it.

use super::{CORNER, City, id, place};
use crate::clients::phone::{Phone, Refused};
use crate::clients::retries::TRY_WITHIN;
use crate::world::hosts::name;
use serde_json::{Value, json};
use sim_harness::checker::surge::{Line, latitudes};
use sim_harness::history::What;
use std::ops::Range;
use tokio::time::sleep;

/// How long a rider looks at the price, in milliseconds. It may change meanwhile.
const LOOKS_MS: Range<u64> = 0..2_000;
/// How often a rider asks for the price of one ride. Nodes with a wrong clock refuse valid quotes.
const QUOTES_MAX: usize = 20;
/// How far east of the centre a line of prices is, in degrees. With two cities, the area of the
/// riders belongs to the eastern one, so only its table has their surge.
const LINE_EAST: f64 = 0.000_1;
/// Refusals after which the rider asks for the price again. A node that has just started may lack a
/// city.
const AGAIN: &[&str] = &["PRICE_CHANGED", "NOT_SERVED"];

/// Books a random ride at the price that the rider is shown. Returns the booking.
pub async fn book(city: &City, phone: &mut Phone) -> Result<Value, Refused> {
    let pickup = place(phone.dice(), 300);
    let destination = place(phone.dice(), 4_000);
    let ride = json!({ "pickup": pickup, "destination": destination });
    for _ in 1..QUOTES_MAX {
        let booked = at_the_price(city, phone, &ride).await;
        if !booked.as_ref().is_err_and(|refused| AGAIN.contains(&refused.code.as_str())) {
            return booked;
        }
    }
    at_the_price(city, phone, &ride).await
}

async fn at_the_price(city: &City, phone: &mut Phone, ride: &Value) -> Result<Value, Refused> {
    let quotes = phone.post("/v1/quotes", ride.clone()).await?;
    let shown = sedan(&quotes);
    let looks = phone.dice().ms(LOOKS_MS);
    sleep(looks).await;
    let mut body = ride.clone();
    body["quote"] = shown["quote"].clone();
    let booking = phone.post("/v1/bookings", body).await?;
    let surge = booking["surge_multiplier"].as_f64().unwrap_or(f64::MAX);
    city.note(What::priced(id(&booking, "booking_id"), surge_of(&shown), surge));
    Ok(booking)
}

/// Asks a node for prices along a line that begins in the centre. The error is its first refusal.
pub async fn surge_line(phone: &mut Phone, node: usize) -> Result<Line, String> {
    let south = CORNER.0;
    let lng = CORNER.1 + LINE_EAST;
    let mut line = Line { node: name(node), surges: Vec::new() };
    for lat in latitudes(south) {
        let destination = json!({ "lat": lat + 0.01, "lng": lng });
        let ride = json!({ "pickup": { "lat": lat, "lng": lng }, "destination": destination });
        let ask = ("POST", "/v1/quotes", "price", Some(&ride));
        let quotes = phone.try_at(node, TRY_WITHIN, ask).await;
        let quotes = quotes.map_err(|why| format!("{} quotes no price: {why}", line.node))?;
        line.surges.push(surge_of(&sedan(&quotes)));
    }
    Ok(line)
}

/// The price of a ride with an ordinary car.
pub fn sedan(quotes: &Value) -> Value {
    let mut rides = quotes["rides"].as_array().into_iter().flatten();
    let sedan = rides.find(|ride| ride["vehicle_type"] == "SEDAN");
    sedan.unwrap_or_else(|| panic!("no sedan among {quotes}")).clone()
}

/// The surge of a quoted ride.
pub fn surge_of(ride: &Value) -> f64 {
    ride["surge"].as_f64().unwrap_or_else(|| panic!("no surge in {ride}"))
}
