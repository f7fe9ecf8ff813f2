//! Free drivers whose phones fall silent for good. After [`SILENCE_MAX`] they must be off duty,
//! which only an unscaled run is long enough to show.

use super::phone::Party;
use super::{CITY_CENTRE, City, expect_success, id, now_ms};
use crate::invariants::Violation;
use crate::plan::schedule::PARTITIONS;
use futures_util::future::join_all;
use proto::DriverId;
use proto::slot::SlotMap;
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const INVARIANT: &str = "a silent driver goes off duty";
/// With several drivers, some are in a partition that keeps its leader.
const DRIVERS: usize = 4;
/// How long a silent driver may stay on duty.
pub const SILENCE_MAX: Duration = Duration::from_secs(200);
/// A new leader counts anew, and needs this long.
const LEADER_AGE_MIN: Duration = Duration::from_secs(130);

pub async fn run(city: Rc<City>) {
    join_all((0..DRIVERS).map(|n| probe(&city, format!("sleeper {n}")))).await;
}

async fn probe(city: &City, name: String) {
    let mut phone = city.phone(&name);
    let body = json!({
        "name": name, "external_id": name, "vehicle": { "type": "SEDAN" }, "kyc_verified": true,
    });
    let me: DriverId = id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
    phone.sign_in(Party::Driver(me.to_string()));
    let path = format!("/v1/drivers/{me}");
    expect_success("going online", phone.post(&format!("{path}/online"), json!({})).await);
    // Far from all riders.
    let position = json!({ "lat": CITY_CENTRE.0 - 2.0, "lng": CITY_CENTRE.1, "ts": now_ms() });
    phone.try_once("POST", &format!("{path}/location"), Some(&position)).await;

    let group = SlotMap::even(PARTITIONS).group(me.slot());
    let leader = || city.cluster.replicas().leader(group).map(|(node, status)| (node, status.term));
    sleep(SILENCE_MAX - LEADER_AGE_MIN).await;
    let earlier = leader();
    sleep(LEADER_AGE_MIN).await;
    let Some(driver) = phone.try_once("GET", &path, None).await else { return };
    if earlier.is_some() && leader() == earlier && driver["status"] != "offline" {
        let what = format!("driver {me} is {} after {SILENCE_MAX:?} of silence", driver["status"]);
        city.report_violations([Violation::new(INVARIANT, what)]);
    }
}
