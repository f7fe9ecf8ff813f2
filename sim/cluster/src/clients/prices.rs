//! The payment settings of a run, and the prices that nodes quote.

use super::CITY_CENTRE;
use crate::clients::phone::{ATTEMPT_TIMEOUT, Phone};
use crate::plan::feature::Feature;
use crate::plan::schedule::Schedule;
use crate::world::hosts::name;
use serde_json::{Value, json};
use sim_harness::checker::surge::{Line, latitudes};

/// How far east of the centre a line of prices is, in degrees. With two cities, the area of the
/// riders belongs to the eastern one, so only its table has their surge.
const LINE_EAST: f64 = 0.000_1;

/// The extra that drivers may add where riders pay.
pub(super) const TOLL: &str = "Toll";

/// Returns the values that each version of the policy must have, so that riders can pay.
pub(super) fn payment_settings(plan: &Schedule) -> Value {
    if !plan.has(Feature::Payments) {
        return json!({});
    }
    let extras = json!([{ "name": TOLL, "max_minor": 400 }]);
    json!({ "payment_methods": ["CARD", "CASH", "WALLET"], "extras": extras })
}

/// Asks a node for prices along a line that begins in the centre. The error is its first refusal.
pub async fn surge_line(phone: &mut Phone, node: usize, town_lng: f64) -> Result<Line, String> {
    let south = CITY_CENTRE.0;
    let lng = town_lng + LINE_EAST;
    let mut line = Line { node: name(node), surges: Vec::new() };
    for lat in latitudes(south) {
        let destination = json!({ "lat": lat + 0.01, "lng": lng });
        let ride = json!({ "pickup": { "lat": lat, "lng": lng }, "destination": destination });
        let quotes =
            phone.try_at(node, ATTEMPT_TIMEOUT, "POST", "/v1/quotes", "price", Some(&ride)).await;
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
