//! A rush hour: riders arrive at a constant rate, even if nodes cannot keep up, and each request
//! costs a node time. A short series of faults delays the nodes. Afterwards, riders must be served
//! as before (`invariants::recovered`).
//!
//! The model of cost: a node serves the requests of clients one after the other, each in
//! [`RUSH_REQUEST_TAKES`](crate::plan::schedule::RUSH_REQUEST_TAKES) (`net`). A request whose
//! client has gone costs as much, so useless retries take time from useful requests. Gossip,
//! consensus, calls between nodes and messages on open sockets cost nothing.
//!
//! The arithmetic: 2 riders arrive each second. Each causes some 9 requests, with those of their
//! driver. That is 18 requests a second, and three nodes serve 30. Once a queue is longer than
//! a phone's timeout, all work is wasted, and the queue shrinks only if retries stay below that
//! rate. The shipped client waits 2.5 s and gives up after 5 s, so it sends a call twice. A client
//! that waits 0.6 s sends it five times, which is enough for a retry storm that never ends. The
//! retry budget does not help here: it only restrains a client with many calls, such as a gateway.
//!
//! # Not done
//! The nodes' own admission control (`domain::load_shedding`) measures how long ready tasks wait.
//! In the simulation they never wait, so it has no effect.

use super::{City, place, text};
use crate::clients::people::drive;
use crate::clients::phone::{Party, Phone};
use crate::invariants::recovered::{RECOVERY_TIMEOUT, RIDER_PATIENCE, Recovery, RiderArrival};
use crate::random::SeededRng;
use crate::world::libc_overrides;
use serde_json::json;
use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::sleep;

/// Pause between two riders, in milliseconds.
const GAP_MS: Range<u64> = 300..700;
/// How often a rider polls for a driver.
const POLL_INTERVAL: Duration = Duration::from_millis(700);

/// Runs the clients until the cluster has recovered from its faults, or has had its time.
pub async fn run_rush_hour(city: &Rc<City>) {
    let mut people = vec![spawn_local(Rc::clone(city).operate())];
    people.extend((0..city.plan.drivers).map(|n| spawn_local(drive(Rc::clone(city), n))));
    city.opened.set(true);
    let mut rng = SeededRng::of(city.seed, "arrivals");
    for n in 0.. {
        if is_over(city) {
            break;
        }
        people.push(spawn_local(hail(Rc::clone(city), n)));
        sleep(rng.ms(GAP_MS)).await;
    }
    people.iter().for_each(tokio::task::JoinHandle::abort);
}

fn is_over(city: &City) -> bool {
    let arrivals = city.arrivals.borrow();
    let is_late = arrivals.last().is_some_and(|it| it.at >= city.plan.heal + RECOVERY_TIMEOUT);
    let has_recovered = Recovery::of(&arrivals, city.plan.heal).has_recovered();
    arrivals.len() >= city.plan.riders && (has_recovered || is_late)
}

/// A rider who needs a driver now. The outcome is recorded when their patience ends, so riders are
/// recorded in the order of their arrival.
async fn hail(city: Rc<City>, n: usize) {
    let at = libc_overrides::now();
    let is_served = Cell::new(false);
    let search =
        async { is_served.set(find_driver(&city, n, at + RIDER_PATIENCE).await.is_some()) };
    let record = async {
        sleep(RIDER_PATIENCE).await;
        tracing::info!(rider = n, ?at, is_served = is_served.get(), "a rider's patience has ended");
        city.arrivals.borrow_mut().push(RiderArrival { at, is_served: is_served.get() });
    };
    tokio::join!(search, record);
}

/// Books until a driver is found. `None` if the rider has left. Their phone may still repeat its
/// last call, as its rules allow.
async fn find_driver(city: &City, n: usize, leaves: Duration) -> Option<()> {
    let name = format!("rider {n}");
    let mut phone = city.phone(&name);
    let name = json!({ "name": name, "external_id": name });
    let rider = phone.send_by(leaves, "POST", "/v1/riders", name).await.ok()?;
    phone.sign_in(Party::Rider(text(&rider, "rider_id")));
    while libc_overrides::now() < leaves {
        let pickup = place(phone.rng(), 300);
        let destination = place(phone.rng(), 300);
        let body = json!({ "pickup": pickup, "destination": destination });
        let booking = phone.send_by(leaves, "POST", "/v1/bookings", body).await.ok()?;
        let path = format!("/v1/bookings/{}", text(&booking, "booking_id"));
        match wait_for_end_of_search(&mut phone, &path, leaves).await.as_deref() {
            Some("ASSIGNED" | "COMPLETED" | "PAID") => return Some(()),
            Some(_) => {} // the driver cancelled
            None => {
                // Otherwise the booking would stay in the pool, and take a car from a later rider.
                phone.post(&format!("{path}/cancel"), json!({})).await.ok()?;
                return None;
            }
        }
    }
    None
}

/// Returns the booking's status after its search. `None` if the rider has left before.
async fn wait_for_end_of_search(phone: &mut Phone, path: &str, leaves: Duration) -> Option<String> {
    while libc_overrides::now() < leaves {
        sleep(POLL_INTERVAL).await;
        let status = text(&phone.send_by(leaves, "GET", path, json!(null)).await.ok()?, "status");
        if status != "PENDING" {
            return Some(status);
        }
    }
    None
}
