//! A client that checks that reads are linearizable. A leader that is cut off believes for a moment
//! that it still leads, although it has a successor. Riders and drivers rarely read from it just
//! then, so this client waits for such moments.

use super::City;
use crate::clients::phone::get_once;
use crate::invariants::Violation;
use crate::plan::schedule::PARTITIONS;
use crate::world::hosts::name;
use futures_util::future::join_all;
use proto::slot::SlotMap;
use proto::{GroupId, RiderId};
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const INVARIANT: &str = "no stale read";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of each request. The former leader resigns soon after.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(400);

/// Probes each partition while two nodes claim to lead it, until all faults have ended.
pub async fn run(city: Rc<City>) {
    let slots = SlotMap::even(PARTITIONS);
    let mut riders = (0..).map(|n| format!("reader {n}"));
    while !city.is_closing() {
        let replicas = city.cluster.replicas();
        let probes = (1..=PARTITIONS).map(GroupId).filter_map(|group| {
            let (leader, former) = replicas.rival_leaders(group)?;
            let rider =
                riders.find(|rider| slots.group(RiderId::of_name(rider).slot()) == group)?;
            Some(probe(&city, rider, leader, former))
        });
        join_all(probes).await;
        sleep(POLL_INTERVAL).await;
    }
}

/// Registers a rider at the new leader. From then on, the former one must not deny that they exist.
async fn probe(city: &City, rider: String, leader: usize, former: usize) {
    let body = json!({ "name": rider, "external_id": rider });
    if city
        .phone(&rider)
        .try_at(leader, REQUEST_TIMEOUT, "POST", "/v1/riders", rider.as_str(), Some(&body))
        .await
        .is_err()
    {
        return;
    }
    let path = format!("/v1/riders/{}", RiderId::of_name(&rider));
    if let Ok(Ok((404, _))) = timeout(REQUEST_TIMEOUT, get_once(former, &path)).await {
        let what =
            format!("{} does not know {rider}, whom {} had confirmed", name(former), name(leader));
        city.report_violations([Violation::new(INVARIANT, what)]);
    }
}
