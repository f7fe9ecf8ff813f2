//! A client that checks, from both sides of a cut, whether nodes accept and show positions.

use super::{CITY_CENTRE, City, Split, maybe_id, now_ms, place};
use crate::clients::phone::{Party, Phone};
use crate::invariants::located::{self, Probe};
use crate::world::hosts::{name, names};
use crate::world::libc_overrides;
use proto::DriverId;
use serde_json::{Value, json};
use sim_harness::history::{Observation, Operation};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// Interval of the checks during a cut.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How long a started node may take until it serves, whichever nodes it can reach. It searches for
/// leaders for 2 s, and a sync of its disk may take 1.5 s.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of each request of a check.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// After all faults have ended: how often a node's positions of all drivers are read until they are
/// fresh.
const POLLS_MAX: u32 = 12;

/// Runs the checks until the city closes.
pub async fn run(city: Rc<City>) {
    let mut phone = city.phone("scout");
    let vehicle = json!({ "type": "SEDAN" });
    let body = json!({
        "name": "scout", "external_id": "scout", "vehicle": vehicle, "kyc_verified": true,
    });
    city.register(&mut phone, "/v1/drivers", body).await;
    let me = DriverId::of_name("scout");
    phone.sign_in(Party::Driver(me.to_string()));
    while !city.is_closed() {
        let split = city.split.borrow().clone();
        if let Some(split) = split {
            for side in &split.sides {
                probe_side(&city, &mut phone, me, &split, side).await;
            }
        }
        sleep(PROBE_INTERVAL).await;
    }
}

async fn probe_side(city: &City, phone: &mut Phone, me: DriverId, split: &Split, side: &[usize]) {
    let running = city.cluster.running();
    let there: Vec<usize> = side.iter().copied().filter(|node| running.contains(node)).collect();
    // A node that has not joined yet serves no clients. One that was restarted during the cut
    // serves like the others.
    let started_by = libc_overrides::now().saturating_sub(STARTUP_TIMEOUT);
    let cluster = &city.cluster;
    let serves =
        |node: &usize| cluster.is_on_since(*node, started_by) && cluster.is_cluster_member(*node);
    if there.is_empty() || !there.iter().all(serves) {
        return;
    }
    let node = there[phone.rng().one_of(0..there.len())];
    let mut ping = place(phone.rng(), 2_000);
    let around = format!("/v1/nearby?lat={}&lng={}", ping["lat"], ping["lng"]);
    ping["ts"] = json!(now_ms());
    let path = format!("/v1/drivers/{me}/location");
    let began = libc_overrides::now();
    let taken = phone.try_at(node, REQUEST_TIMEOUT, "POST", &path, "scout", Some(&ping)).await;
    let taken = taken.and_then(|counts| match counts["refused"].as_u64() {
        Some(0) => Ok(()),
        _ => Err(format!("{path}: {counts}")),
    });
    // A request that names a driver does not see other drivers.
    let shown = city.phone("viewer").try_at(node, REQUEST_TIMEOUT, "GET", &around, "", None).await;
    // The cut may have ended during the check.
    if city.split.borrow().as_ref() != Some(split)
        || libc_overrides::now() > began + REQUEST_TIMEOUT
    {
        return;
    }
    let refused = taken.err().or(shown.err()).map(|why| format!("{}: {why}", name(node)));
    let after = began.saturating_sub(split.since);
    let side = names(side.iter().copied());
    city.position_probes.borrow_mut().push(Probe { at: began, after, side, refused });
}

/// Checks that every node shows recent positions of all drivers.
pub async fn check_positions_are_fresh(city: &City) {
    let mut phone = city.phone("surveyor");
    for node in city.cluster.running() {
        for tried in 1.. {
            let stale = located::check_position_ages(
                &name(node),
                &fetch_position_ages(city, &mut phone, node).await,
            );
            if stale.is_empty() {
                break;
            }
            if tried == POLLS_MAX {
                city.report_violations(stale);
                break;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }
}

async fn fetch_position_ages(
    city: &City,
    phone: &mut Phone,
    node: usize,
) -> Vec<(String, Option<Duration>)> {
    let (lat, lng) = CITY_CENTRE;
    let around = format!("/v1/nearby?lat={lat}&lng={lng}&radius_m=5000&limit=200");
    let shown =
        phone.try_at(node, REQUEST_TIMEOUT, "GET", &around, "", None).await.unwrap_or_default();
    let seen = shown["drivers"].as_array().cloned().unwrap_or_default();
    let age = |value: &Value| {
        let at = value["seen_at_ms"].as_u64().unwrap_or(0);
        Duration::from_millis(now_ms().saturating_sub(at))
    };
    let seen: BTreeMap<DriverId, Duration> =
        seen.iter().filter_map(|value| Some((maybe_id(value, "driver_id")?, age(value)))).collect();
    let at_work = |Observation { operation, .. }: &Observation| {
        if let Operation::DriverAcked { driver } = operation { Some(*driver) } else { None }
    };
    let drivers: Vec<DriverId> = city.history.read().iter().filter_map(at_work).collect();
    drivers.into_iter().map(|driver| (driver.to_string(), seen.get(&driver).copied())).collect()
}
