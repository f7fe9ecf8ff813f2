//! A rider who avoids the nearest driver, and books again and again during all faults. They ask for
//! a type of vehicle that nobody else does, and cancel each booking once it has an offer.

use crate::clients::phone::{Party, Phone};
use crate::clients::{CITY_CENTRE, City, expect_success, id, maybe_id, now_ms, text};
use crate::invariants::Violation;
use crate::plan::feature::Feature;
use proto::{DriverId, RiderId};
use serde_json::{Value, json};
use std::time::Duration;

/// The name of the invariant.
const INVARIANT: &str = "a rider never gets a driver whom they avoid";
/// Where the rider is, in the first city.
const PICKUP: (f64, f64) = (CITY_CENTRE.0, CITY_CENTRE.1 - 0.004);
/// How long the rider waits for an offer, and then before their next booking.
const PAUSE: Duration = Duration::from_secs(2);

struct Car {
    driver: DriverId,
    phone: Phone,
    /// Its distance from the pickup, in degrees of latitude.
    north: f64,
}

impl Car {
    async fn register(city: &City, name: &str, north: f64) -> Self {
        let mut phone = city.phone(name);
        let body = json!({
            "name": name, "external_id": name, "vehicle": { "type": "AUTO" }, "city_id": 1,
            "kyc_verified": true,
        });
        let driver: DriverId =
            id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
        phone.sign_in(Party::Driver(driver.to_string()));
        Self { driver, phone, north }
    }

    /// Tries to be on duty with a fresh position. If it fails, a booking only finds no car.
    async fn report(&mut self) {
        let ping = json!({ "lat": PICKUP.0 + self.north, "lng": PICKUP.1, "ts": now_ms() });
        for (step, body) in [("online", json!({})), ("location", ping)] {
            let path = format!("/v1/drivers/{}/{step}", self.driver);
            self.phone.try_once("POST", &path, Some(&body)).await;
        }
    }
}

/// Books until all faults have ended.
pub(super) async fn run(city: &City) {
    let mut avoided = Car::register(city, "avoided driver", 0.0).await;
    let mut other = Car::register(city, "other driver", 0.003).await;
    let name = "rider with a complaint";
    let mut phone = city.phone(name);
    let body = json!({ "name": name, "external_id": name });
    let rider: RiderId = id(&city.register(&mut phone, "/v1/riders", body).await, "rider_id");
    phone.sign_in(Party::Rider(rider.to_string()));
    let wish = json!({ "driver_id": avoided.driver.to_string(), "avoid": true });
    let path = format!("/v1/riders/{rider}/avoided-drivers");
    expect_success("avoiding a driver", phone.post(&path, wish).await);

    while !city.is_closing() {
        tokio::join!(avoided.report(), other.report());
        let booking = book_and_cancel(city, &mut phone).await.unwrap_or_default();
        for offer in booking["offers"].as_array().into_iter().flatten() {
            if maybe_id(offer, "driver_id") == Some(avoided.driver) {
                city.report_violations([Violation::new(INVARIANT, booking.to_string())]);
            }
            city.office.count(|checks| checks.avoided += 1);
        }
        city.pause(PAUSE).await;
    }
}

/// Returns the booking after its end, as the office sees it. `None` if it was refused.
async fn book_and_cancel(city: &City, phone: &mut Phone) -> Option<Value> {
    let [pickup, destination] =
        [0.0, 0.01].map(|north| json!({ "lat": PICKUP.0 + north, "lng": PICKUP.1 }));
    let mut ride = json!({ "pickup": pickup, "destination": destination, "vehicle_type": "AUTO" });
    if city.plan.has(Feature::Payments) {
        ride["payment_method"] = "CASH".into();
    }
    let path = format!(
        "/v1/bookings/{}",
        text(&phone.post("/v1/bookings", ride).await.ok()?, "booking_id")
    );
    city.pause(PAUSE).await;
    // It may have expired meanwhile.
    drop(phone.post(&format!("{path}/cancel"), json!({})).await);
    city.phone(&format!("reader of {path}")).get(&path).await.ok()
}
