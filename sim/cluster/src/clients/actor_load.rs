//! Work for the queue and trail actors, so that injected panics can hit them. The riders and
//! drivers of a run use neither.
//!
//! # Not done
//! No invariant checks the order of the queue or the contents of trails.

use super::{CITY_CENTRE, City, id, now_ms};
use crate::clients::phone::Party;
use proto::DriverId;
use serde_json::json;
use sim_harness::history::{Observation, Operation};
use std::rc::Rc;
use std::time::Duration;

/// The node flag that creates a queue zone, 140 km north of all riders.
pub const QUEUE_ZONE_FLAG: &str = "--set=policy.queue_zones=[{ name = 'rank', ring = [\
    { lat_e7 = 419990000, lng_e7 = -740010000 }, { lat_e7 = 419990000, lng_e7 = -739990000 }, \
    { lat_e7 = 420010000, lng_e7 = -740000000 }] }]";
/// A place in that zone.
const IN_ZONE: (f64, f64) = (42.0, -74.0);
const DUTY_CHANGE_INTERVAL: Duration = Duration::from_millis(1_500);
const UPLOAD_INTERVAL: Duration = Duration::from_millis(500);
/// Uploaded points are older than any trip, so they change neither a bill nor a car's position.
const POINT_AGE_MS: u64 = 600_000;

/// Lets a driver join and leave the queue until all faults have ended.
pub async fn cycle_queue(city: Rc<City>) {
    let mut phone = city.phone("queuer");
    let body = json!({
        "name": "queuer", "external_id": "queuer", "vehicle": { "type": "SUV" }, "kyc_verified": true,
    });
    let me: DriverId = id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
    phone.sign_in(Party::Driver(me.to_string()));
    for duty in ["online", "offline"].into_iter().cycle().take_while(|_| !city.is_closing()) {
        phone.try_once("POST", &format!("/v1/drivers/{me}/{duty}"), Some(&json!({}))).await;
        let ping = json!({ "lat": IN_ZONE.0, "lng": IN_ZONE.1, "ts": now_ms() });
        phone.try_once("POST", &format!("/v1/drivers/{me}/location"), Some(&ping)).await;
        city.pause(DUTY_CHANGE_INTERVAL).await;
    }
}

/// Uploads points to the newest trip until all faults have ended.
pub async fn upload_trails(city: Rc<City>) {
    let mut phone = city.phone("trail uploader");
    while !city.is_closing() {
        city.pause(UPLOAD_INTERVAL).await;
        let newest =
            city.history.read().into_iter().rev().find_map(|Observation { operation, .. }| {
                let Operation::AcceptAcked { trip, driver, .. } = operation else { return None };
                Some((trip, driver))
            });
        let Some((trip, driver)) = newest else { continue };
        let point = json!({ "lat": CITY_CENTRE.0, "lng": CITY_CENTRE.1, "recorded_at_ms": now_ms() - POINT_AGE_MS });
        let upload = json!({ "locations": [point], "sent_at_ms": now_ms() });
        phone.sign_in(Party::Driver(driver.to_string()));
        phone.try_once("POST", &format!("/v1/trips/{trip}/location"), Some(&upload)).await;
    }
}
