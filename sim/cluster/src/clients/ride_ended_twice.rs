//! A driver ends a ride in the first region, and their phone misses the response. After the loss of
//! that region, it brings the ride to the next one, where the driver ends it again. The accountant
//! must find it in the books of only one region. It is paid in cash, or with odd seeds by wallet.
//!
//! Other phones do that only if the loss meets an End, which few runs have.

use super::phone::Party;
use super::unstarted_ride::{Car, Failure};
use super::{CITY_CENTRE, City, POLL_INTERVAL, text, wallets};
use serde_json::{Value, json};
use std::rc::Rc;
use tokio::time::sleep;

/// Beyond the reach of all other cars.
const PICKUP: (f64, f64) = (CITY_CENTRE.0 + 0.3, CITY_CENTRE.1);

pub(super) async fn run(city: Rc<City>) {
    // Faults may keep the ride from beginning before the loss.
    match Box::pin(ride(&city)).await {
        Ok(()) => tracing::info!("ended a ride in both regions"),
        Err(Failure(reason)) => tracing::info!(reason, "ended no ride in both regions"),
    }
}

async fn ride(city: &City) -> Result<(), Failure> {
    let (name, (lat, lng)) = ("rider of both regions", PICKUP);
    let mut rider = city.phone(name);
    let registered = city.register(&mut rider, "/v1/riders", json!({ "name": name })).await;
    let id = text(&registered, "rider_id");
    let is_cash = city.seed.is_multiple_of(2);
    if !is_cash {
        wallets::fund(city, id.parse().expect("the id of a rider")).await;
    }
    rider.sign_in(Party::Rider(id));
    let mut car = Car::go_online(city, "CC-33", PICKUP).await?;
    let [pickup, destination] = [0.0, 0.01].map(|north| json!({ "lat": lat + north, "lng": lng }));
    let method = if is_cash { "CASH" } else { "WALLET" };
    let booking = json!({ "pickup": pickup, "destination": destination, "payment_method": method });
    rider.post("/v1/bookings", booking).await?;
    let trip = car.accept().await?;
    car.step(&trip, "start").await?;
    let copies = exchange(&mut car, json!({ &trip: {} })).await?["set"].take();
    end(&mut car, &trip, is_cash).await?;

    while !city.lines.traffic().have_moved {
        if city.is_closed() {
            return Err(Failure("no region was lost".to_owned()));
        }
        sleep(POLL_INTERVAL).await;
    }
    exchange(&mut car, json!({ &trip: copies })).await?;
    end(&mut car, &trip, is_cash).await
}

/// Sends the copies that the phone has of each trip, and returns the region's orders.
async fn exchange(car: &mut Car, values: Value) -> Result<Value, Failure> {
    let trips = values.as_object().into_iter().flat_map(|trips| trips.values());
    let keys = Vec::from_iter(trips.filter_map(Value::as_object).flat_map(|it| it.keys()));
    let body = json!({ "app": "sim/1", "keys": keys, "values": values });
    Ok(car.phone.post(&format!("{}/backup", car.path), body).await?)
}

async fn end(car: &mut Car, trip: &str, is_cash: bool) -> Result<(), Failure> {
    car.step(trip, "end").await?;
    if is_cash {
        car.phone.post(&format!("/v1/trips/{trip}/cash"), json!({ "paid": true })).await?;
    }
    Ok(())
}
