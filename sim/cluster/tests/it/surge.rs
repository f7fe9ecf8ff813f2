//! Riders who find no car raise the surge of their area. Every node shows the same one, also after
//! crashes. No rider pays more than they were shown, and a switch ends it.

use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode};
use sim_cluster::clients::prices::{sedan, surge_line, surge_of};
use sim_cluster::clients::{CITY_CENTRE, expect_success, now_ms, open, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::visit_with_crashes;
use sim_cluster::world::libc_overrides;
use sim_harness::checker::surge;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const NODES: [usize; 3] = [0, 1, 2];
/// The longest simulated duration of the test.
const TEST_TIMEOUT: Duration = Duration::from_secs(700);
/// When riders begin to book. The nodes' counts are complete after five minutes.
const BOOKED_AT: Duration = Duration::from_secs(281);
/// Number of riders without a car.
const RIDERS: usize = 8;
/// Number of minutes in which prices are compared.
const MINUTES: usize = 3;
/// When the first node crashes: after those minutes, and two seconds before riders and cars are
/// counted. The others follow a minute apart.
const CRASHED_AT: Duration = Duration::from_secs(503);
/// How long each of them is off, in seconds.
const OFF_S: u64 = 7;
/// How long nodes may show the surge of the last minute.
const SURGE_UPDATE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long after the switch prices may have surge.
const SURGE_OFF_TIMEOUT: Duration = Duration::from_secs(2);

fn ride() -> Value {
    let (lat, lng) = CITY_CENTRE;
    let destination = json!({ "lat": lat + 0.02, "lng": lng });
    json!({ "pickup": { "lat": lat, "lng": lng }, "destination": destination })
}

async fn rider(name: &str, lines: &Rc<ClientContext>) -> Phone {
    let mut phone = Phone::new(Party::Nobody, SeededRng::of(1, name), Rc::clone(lines));
    let body = json!({ "name": name, "external_id": name });
    let known = expect_success("registering", phone.post("/v1/riders", body).await);
    phone.sign_in(Party::Rider(text(&known, "rider_id")));
    phone
}

/// Returns the surge at all places, which must be the same at every node.
async fn surges(rider: &mut Phone) -> Vec<f64> {
    let mut lines = Vec::new();
    for node in NODES {
        lines.push(surge_line(rider, node, CITY_CENTRE.1).await.expect("prices"));
    }
    assert_eq!(surge::check(&lines), Vec::<String>::new());
    lines.swap_remove(0).surges
}

/// Books at a price that the rider was shown. Returns the surge of the booking.
async fn book(rider: &mut Phone, shown: &Value) -> f64 {
    let mut body = ride();
    body["quote"] = shown["quote"].clone();
    let booking = expect_success("booking", rider.post("/v1/bookings", body).await);
    booking["surge_multiplier"].as_f64().expect("a factor")
}

async fn shown(rider: &mut Phone) -> Value {
    sedan(&expect_success("requesting a quote", rider.post("/v1/quotes", ride()).await))
}

/// Returns the node that is off at a time.
fn off(now: Duration) -> Option<usize> {
    let since_s = now.checked_sub(CRASHED_AT)?.as_secs();
    let node = NODES.get(usize::try_from(since_s / 60).ok()?)?;
    (since_s % 60 < OFF_S).then_some(*node)
}

/// Waits until all nodes must have the surge of the next minute.
async fn next_minute() {
    sleep(Duration::from_millis(60_000 - now_ms() % 60_000) + SURGE_UPDATE_TIMEOUT).await;
}

#[test]
fn all_nodes_show_one_surge_and_nobody_pays_more_than_they_were_shown() {
    visit_with_crashes(1, &[], TEST_TIMEOUT, off, || {
        Box::pin(async move {
            open(&NODES).await;
            let lines = ClientContext::to(NODES.into(), TEST_TIMEOUT, RetryMode::UntilEndOfRun);
            let mut operator =
                Phone::new(Party::Nobody, SeededRng::of(1, "ann"), Rc::clone(&lines));
            let policy = json!({ "version": 0, "body": { "base": { "surge_max_bp": 20_000 } } });
            expect_success("allowing surge", operator.put("/v1/documents/policy", policy).await);
            let mut early = rider("early", &lines).await;
            let mut late = rider("late", &lines).await;

            sleep(BOOKED_AT.saturating_sub(libc_overrides::now())).await;
            for n in 0..RIDERS {
                let mut rider = rider(&format!("rider {n}"), &lines).await;
                expect_success("booking", rider.post("/v1/bookings", ride()).await);
            }
            let mut here = Vec::new();
            let mut quote = Value::Null;
            for _ in 0..MINUTES {
                quote = shown(&mut early).await;
                next_minute().await;
                here.push(surges(&mut early).await[0]);
            }
            assert!(here.is_sorted() && here[0] < here[MINUTES - 1], "{here:?}");
            let paid = book(&mut early, &quote).await;
            assert!(paid > 1.0 && paid <= surge_of(&quote), "{paid}, {quote}");

            for _ in NODES {
                next_minute().await;
                here.push(surges(&mut early).await[0]);
            }
            let quote = shown(&mut late).await;
            assert!(surge_of(&quote) > 1.0, "no crash ends the surge at once: {here:?}");

            let off = json!({ "body": true });
            expect_success("turning surge off", operator.put("/v1/documents/off.surge", off).await);
            sleep(SURGE_OFF_TIMEOUT).await;
            let line = surges(&mut late).await;
            assert!(line.iter().all(|surge| *surge == 1.0), "{line:?}");
            assert_eq!(book(&mut late, &quote).await, 1.0);
            Ok(())
        })
    });
}
