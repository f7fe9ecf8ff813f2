//! A ride, from the moment when its driver has accepted it.

use crate::client::Client;
use crate::examples::text;
use crate::request::Request;
use serde_json::{Value, json};

/// The ids of a ride, and the client for its further steps.
#[derive(Clone)]
pub struct Ride {
    pub client: Client,
    pub rider: String,
    pub driver: String,
    pub booking: String,
    pub offer: String,
    pub trip: String,
}

impl Client {
    /// Books the ride that a body describes, and lets a free driver accept it.
    pub async fn ride(&self, rider: &str, driver: &str, body: &Value) -> Ride {
        let booking = self.book_with(rider, body).await;
        let offer = self.wait_for_offer(driver).await;
        let trip = self.try_accept(driver, &offer).await.expect(201).text("trip_id");
        let (rider, driver, offer) = (rider.into(), driver.into(), text(&offer["offer_id"]));
        Ride { client: self.clone(), rider, driver, booking, offer, trip }
    }
}

impl Ride {
    /// Takes the trip through some of its steps, such as `start` and `end`.
    pub async fn step(&self, steps: &[&str]) {
        self.client.step(&self.driver, &self.trip, steps).await;
    }
    /// Creates the driver's request for a step. Its body is `{}`, unless it is given another.
    pub fn by_driver(&self, step: &str) -> Request {
        self.request(step).driver(&self.driver)
    }
    /// Creates the rider's request for a step.
    pub fn by_rider(&self, step: &str) -> Request {
        self.request(step).rider(&self.rider)
    }
    /// Reads the trip.
    pub async fn read(&self) -> Value {
        self.client.read(&format!("/v1/trips/{}", self.trip)).await
    }

    fn request(&self, step: &str) -> Request {
        self.client.request(&format!("POST /v1/trips/{}/{step}", self.trip)).json(&json!({}))
    }
}
