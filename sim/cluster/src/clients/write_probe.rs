//! Clients that write to each partition repeatedly, to record when it serves.

use super::City;
use crate::clients::phone::{Party, Phone};
use crate::plan::schedule::PARTITIONS;
use crate::world::libc_overrides;
use proto::DriverId;
use proto::slot::SlotMap;
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

/// Timeout of one write. It is short because the next write follows anyway.
const WRITE_TIMEOUT: Duration = Duration::from_millis(400);
/// Pause after a write that succeeded, and after one that failed.
const PROBE_INTERVAL: Duration = Duration::from_millis(400);
const RETRY_DELAY: Duration = Duration::from_millis(30);

/// Starts one prober for each partition.
pub fn all(city: &Rc<City>) -> Vec<JoinHandle<()>> {
    let slots = SlotMap::even(PARTITIONS);
    let lives_in = |group| {
        let names = (0..).map(|n| format!("probe {n}"));
        let mut there =
            names.filter(move |name| slots.group(DriverId::of_name(name).slot()) == group);
        there.next().expect("some name falls into each partition")
    };
    let groups = SlotMap::even(PARTITIONS).groups();
    groups
        .map(|group| spawn_local(probe(Rc::clone(city), group.0, lives_in.clone()(group))))
        .collect()
}

/// A driver far from all others who goes online and offline in turn. Each change is one small
/// write.
async fn probe(city: Rc<City>, group: u16, name: String) {
    let mut phone: Phone = city.phone(&name);
    let vehicle = json!({ "type": "SEDAN" });
    let body =
        json!({ "name": name, "external_id": name, "vehicle": vehicle, "kyc_verified": true });
    city.register(&mut phone, "/v1/drivers", body).await;
    let me = DriverId::of_name(&name);
    phone.sign_in(Party::Driver(me.to_string()));
    for n in 0usize.. {
        if city.is_closed() {
            return;
        }
        let duty = if n.is_multiple_of(2) { "online" } else { "offline" };
        let path = format!("/v1/drivers/{me}/{duty}");
        let requested = libc_overrides::now();
        let key = format!("{name} {n}");
        // Tries the nodes in turn: with random choice, one prober once hit a dead node ten times in
        // a row.
        let known_nodes = city.lines.known_nodes();
        let node = known_nodes[n % known_nodes.len()];
        let response =
            phone.try_at(node, WRITE_TIMEOUT, "POST", &path, &key, Some(&json!({}))).await;
        if response.is_ok() {
            let now = libc_overrides::now();
            city.service.borrow_mut().record_ack(now, group);
            city.takeovers.borrow_mut().record_ack(requested, now, group);
            city.pause(PROBE_INTERVAL).await;
        } else {
            sleep(RETRY_DELAY).await;
        }
    }
}
