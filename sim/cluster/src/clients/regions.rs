//! The operator of two regions. They set the regions file, and take the city when the first region
//! fails. If that region returns, they check what it has done with the searches that it remembers.

use super::phone::{ClientContext, Party, Phone, RetryMode, get_once};
use super::{City, expect_success, maybe_id, poll_until};
use crate::invariants::Violation;
use crate::invariants::regions::has_trip_before_pickup;
use crate::plan::fault::Outage;
use crate::random::SeededRng;
use crate::world::hosts::http;
use proto::{RegionId, TripId};
use serde_json::{Value, json};
use sim_harness::checker::lost_region::split_at_move;
use sim_harness::history::{AtEnd, Observation, Operation, TripAtEnd};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const INVARIANT: &str = "no stale search goes on";
/// How soon the operator notices the failure.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a command that was decided before the fence may take to be applied, in milliseconds.
const FENCE_DELAY_MS: u64 = 2_000;
/// No run is as long as the operator's patience.
const PATIENCE: Duration = Duration::from_mins(10);

/// What has become of the first region.
#[derive(Debug, Default)]
pub struct Regions {
    /// Number of people who are registering, and whom the next region may not have yet.
    pub uncopied_people: Cell<usize>,
    /// Set once clients have lost it.
    pub outage: Cell<Option<Outage>>,
    /// Its machines, once they have returned.
    pub returned: RefCell<Vec<usize>>,
    /// Its records of the trips that the next region lacks. They are read at the end of the run.
    pub trips_left_behind: RefCell<BTreeMap<TripId, TripAtEnd>>,
}

/// Returns the phone of an operator who knows these nodes.
pub fn operator(nodes: Vec<usize>) -> Phone {
    operator_named(nodes, "operator of regions")
}

/// Like [`operator`]. Phones with different names make different idempotency keys.
pub fn operator_named(nodes: Vec<usize>, name: &str) -> Phone {
    let lines = ClientContext::to(nodes, PATIENCE, RetryMode::UntilEndOfRun);
    Phone::new(Party::Nobody, SeededRng::of(0, name), lines)
}

/// Tells two regions, by their machines, of each other. The first one serves city 1.
pub async fn set_file(regions: [Vec<usize>; 2]) {
    let [one, two] = regions.clone().map(|nodes| Vec::from_iter(nodes.into_iter().map(http)));
    let file = json!({
        "regions": { "1": { "nodes": one }, "2": { "nodes": two } },
        "cities": { "1": [1, 2] },
    });
    for nodes in regions {
        let set = operator(nodes).put("/v1/regions", file.clone()).await;
        expect_success("setting the regions file", set);
    }
}

/// Waits until the region of a node has the person at this path.
pub async fn wait_for_copy(node: usize, path: &str) {
    let is_copied = async || matches!(get_once(node, path).await, Ok((200, _))).then_some(());
    poll_until("the next region has the person", is_copied).await;
}

/// Checks that the loss of the first region would prove something now. The error says why not.
pub fn check_ready_for_loss(city: &City) -> Result<(), String> {
    if !city.opened.get() || city.regions.uncopied_people.get() > 0 {
        return Err("the next region does not have all people yet".into());
    }
    if !has_trip_before_pickup(&city.history.read()) {
        return Err("no driver is on the way to a rider".into());
    }
    Ok(())
}

/// Takes the city in the second region as soon as the first one is lost.
pub async fn take_over(city: Rc<City>) {
    while city.regions.outage.get().is_none() {
        if city.is_closed() {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
    let mut operator = operator(city.cluster.first_of(1));
    let fence = city.regions.outage.get() == Some(Outage::Unreachable);
    let path = |fence: bool| format!("/v1/regions/cities/1/take?fence={fence}");
    expect_success("taking the city", operator.post(&path(fence), json!({})).await);
    // If the region was back first, that was a planned move, which leaves it its trips. But these
    // phones never go back.
    if !fence && !city.regions.returned.borrow().is_empty() {
        expect_success("fencing the region", operator.post(&path(true), json!({})).await);
    }
}

/// Takes a lost region that has not returned out of the file, so that no bill waits for it.
pub async fn remove_lost_region(city: &City) {
    if city.regions.outage.get().is_some() && city.regions.returned.borrow().is_empty() {
        let nodes = city.cluster.first_of(1);
        let urls = Vec::from_iter(nodes.iter().copied().map(http));
        let file = json!({ "regions": { "2": { "nodes": urls } }, "cities": { "1": [2] } });
        let set = operator_named(nodes, "last operator").put("/v1/regions", file).await;
        expect_success("removing the lost region", set);
    }
}

/// Waits for the end of the rides for later that were booked too shortly before the loss to be
/// copied, and that their region sends after its return. No rider follows them any more.
pub async fn wait_for_late_rides(city: &City) {
    let Some(&old_node) = city.regions.returned.borrow().first() else { return };
    let mut desk = city.phone("desk of the next region");
    let history = city.history.read();
    for Observation { operation, .. } in split_at_move(&history).0 {
        let Operation::BookingAcked { mut booking, .. } = *operation else { continue };
        let is_in = |read: &Value, states: &[&str]| {
            read["pickup_at_ms"].is_u64() && states.iter().any(|it| read["status"] == *it)
        };
        poll_until("the lost region has sent its rides for later", async || {
            let (status, old) =
                get_once(old_node, &format!("/v1/bookings/{booking}")).await.ok()?;
            (status < 500 && !is_in(&old, &["SCHEDULED", "PENDING"])).then_some(())
        })
        .await;
        poll_until("a ride for later has ended in the next region", async || {
            let Ok(now) = desk.get(&format!("/v1/bookings/{booking}")).await else {
                return Some(());
            };
            if let Some(replacement) = maybe_id(&now, "replaced_by") {
                booking = replacement;
                return None;
            }
            (!is_in(&now, &["SCHEDULED", "PENDING", "ASSIGNED"])).then_some(())
        })
        .await;
    }
}

/// Reads the trips that the next region lacks from the lost one, if that has returned. Those that
/// it has changed after it had read its fence are left out.
pub async fn read_trips_left_behind(city: &City, at_end: &AtEnd) {
    let machines = city.regions.returned.borrow().clone();
    if machines.is_empty() {
        return;
    }
    let mut operator = operator(machines);
    // The fence is the last change of this document.
    let document = expect_success("reading the fence", operator.get("/v1/documents/regions").await);
    let fenced_at_ms = document["set_at_ms"].as_u64().expect("a document has its time");
    for (id, _) in at_end.trips.iter().filter(|(_, copy)| copy.is().is_none()) {
        let Ok(trip) = operator.get(&format!("/v1/trips/{id}")).await else { continue };
        let trip: api::Trip = serde_json::from_value(trip).expect("the response is a trip");
        let trip = TripAtEnd::from(&trip);
        if trip.path.last().is_some_and(|(_, at_ms)| *at_ms <= fenced_at_ms + FENCE_DELAY_MS) {
            city.regions.trips_left_behind.borrow_mut().insert(*id, trip);
        }
    }
}

/// Checks that a region which has returned neither continues its old searches nor has sent them on.
/// Their riders have booked again. Only rides for later go on. `at_end` has the records of the
/// second region.
pub async fn check_return(city: &City, at_end: &AtEnd) -> Vec<Violation> {
    let machines = city.regions.returned.borrow().clone();
    if machines.is_empty() {
        return Vec::new();
    }
    let mut operator = operator(machines);
    let mut desk = city.phone("auditor of the next region");
    let mut violations = Vec::new();
    for (id, copy) in at_end.bookings.iter().filter(|(id, _)| id.region() == RegionId::FIRST) {
        let path = format!("/v1/bookings/{id}");
        if copy.is().is_some_and(|copy| copy.trip.is_none())
            && !desk.get(&path).await.is_ok_and(|booking| booking["pickup_at_ms"].is_u64())
        {
            violations
                .push(Violation::new(INVARIANT, format!("{id} has come to the second region")));
        }
        if let Ok(booking) = operator.get(&path).await
            && booking["status"] == "PENDING"
        {
            violations.push(Violation::new(INVARIANT, format!("{id} still searches: {booking}")));
        }
    }
    violations
}
