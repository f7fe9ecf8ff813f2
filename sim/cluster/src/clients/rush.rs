//! A rush hour: riders arrive at a constant rate, even if nodes cannot keep up, and each request
//! costs a node time. A short series of faults delays the nodes. Afterwards, riders must be served as before
//! (`invariants::recovered`).
//!
//! The model of cost: a node serves the requests of clients one after the other, each in
//! [`RUSH_REQUEST_TAKES`](crate::plan::schedule::RUSH_REQUEST_TAKES) (`net`). A request whose
//! client has gone costs as much, so useless retries take time from useful requests. Gossip,
//! consensus, calls between nodes and messages on open sockets cost nothing.
//!
//! The arithmetic: 2 riders arrive each second. Each causes some 9 requests, with those of their
//! driver. That is 18 requests a second, and three nodes serve 30. A phone without a response sends
//! a request about every 1.3 s. So some 40 pending calls overload the nodes for as long as phones repeat
//! them. The shipped client gives up after 5 s. That limit is what ends the overload: its retry budget
//! only restrains a client with many calls, such as a gateway.
//!
//! # Not done
//! The nodes' own admission control (`domain::load_shedding`) measures how long ready tasks wait. In the
//! simulation they never wait, so it has no effect.

use super::{City, id, place, text};
use crate::clients::people::drive;
use crate::clients::phone::Party;
use crate::invariants::recovered::{RIDER_PATIENCE, RiderArrival};
use crate::random::SeededRng;
use crate::world::libc_overrides;
use proto::BookingId;
use serde_json::json;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::sleep;

/// Pause between two riders, in milliseconds.
const GAP_MS: Range<u64> = 300..700;
/// When the last rider arrives.
const LAST_ARRIVAL: Duration = Duration::from_secs(47);
/// How often a rider polls for a driver.
const POLL_INTERVAL: Duration = Duration::from_millis(700);

/// Runs the clients until the last rider has a driver or has left.
pub async fn run_rush_hour(city: &Rc<City>) {
    let mut people = vec![spawn_local(Rc::clone(city).operate())];
    people.extend((0..city.plan.drivers).map(|n| spawn_local(drive(Rc::clone(city), n))));
    city.opened.set(true);
    let mut rng = SeededRng::of(city.seed, "arrivals");
    for n in 0.. {
        if libc_overrides::now() >= LAST_ARRIVAL {
            break;
        }
        people.push(spawn_local(hail(Rc::clone(city), n)));
        sleep(rng.ms(GAP_MS)).await;
    }
    sleep(RIDER_PATIENCE).await;
    people.iter().for_each(tokio::task::JoinHandle::abort);
}

/// A rider who needs a driver now, and leaves after [`RIDER_PATIENCE`].
async fn hail(city: Rc<City>, n: usize) {
    let at = libc_overrides::now();
    let mine = city.arrivals.borrow().len();
    city.arrivals.borrow_mut().push(RiderArrival { at, took: None });
    if find_driver(&city, n, at + RIDER_PATIENCE).await.is_some() {
        city.arrivals.borrow_mut()[mine].took = Some(libc_overrides::now() - at);
    }
}

/// Books until a driver is found. `None` if the rider has left. Their phone may still repeat its
/// last call, as its rules allow.
async fn find_driver(city: &City, n: usize, leaves: Duration) -> Option<()> {
    let mut phone = city.phone(&format!("rider {n}"));
    let name = format!("rider {n}");
    let name = json!({ "name": name, "external_id": name });
    let rider = phone.send_by(leaves, "POST", "/v1/riders", name).await.ok()?;
    phone.sign_in(Party::Rider(text(&rider, "rider_id")));
    while libc_overrides::now() < leaves {
        let pickup = place(phone.rng(), 300);
        let destination = place(phone.rng(), 300);
        let body = json!({ "pickup": pickup, "destination": destination });
        let booking = phone.send_by(leaves, "POST", "/v1/bookings", body).await.ok()?;
        let booking: BookingId = id(&booking, "booking_id");
        let mut searches = true;
        while searches && libc_overrides::now() < leaves {
            sleep(POLL_INTERVAL).await;
            let known = phone
                .send_by(leaves, "GET", &format!("/v1/bookings/{booking}"), json!(null))
                .await
                .ok()?;
            match text(&known, "status").as_str() {
                "PENDING" => {}
                "ASSIGNED" | "COMPLETED" | "PAID" => return Some(()),
                _ => searches = false, // no driver was found in time, or the driver cancelled
            }
        }
    }
    None
}
