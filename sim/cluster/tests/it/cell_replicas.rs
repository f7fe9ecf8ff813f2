//! With default settings, no car goes out of sight when a node dies, or when it returns empty.
//! Nor does a silent car stay in sight for longer.

use futures_util::future::join_all;
use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode, get_once};
use sim_cluster::clients::{expect_success, ms, now_ms, open, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::visit_with_crashes;
use std::ops::Range;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::sleep;

const LONGEST: Duration = Duration::from_secs(120);
const HEALTHY: [usize; 2] = [0, 1];
const VICTIM: usize = 2;
/// When the victim has no power.
const DOWN: Range<Duration> = Duration::from_secs(50)..Duration::from_secs(60);
/// When cars are searched for.
const WATCHED: Range<Duration> = Duration::from_secs(48)..Duration::from_secs(72);
/// Number of towns, 22 km apart and with one car each. Most cells of a search are thus empty.
const TOWNS: u32 = 12;
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);
const SEARCHES_PER_PING: usize = 8;
/// When phones that fall silent send their last position.
const LAST_PING_AT: Duration = Duration::from_secs(10);

fn now() -> Duration {
    Duration::from_millis(ms())
}

fn latitude(town: u32) -> f64 {
    40.0 + 0.2 * f64::from(town)
}

/// Returns the phone and the id of a town's driver.
async fn go_online(town: u32) -> (Phone, String) {
    let lines = ClientContext::to(HEALTHY.to_vec(), LONGEST, RetryMode::UntilEndOfRun);
    let mut phone = Phone::new(Party::Nobody, SeededRng::of(town.into(), "driver"), lines);
    let body = json!({ "name": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
    let id =
        text(&expect_success("registering", phone.post("/v1/drivers", body).await), "driver_id");
    phone.sign_in(Party::Driver(id.clone()));
    expect_success(
        "going online",
        phone.post(&format!("/v1/drivers/{id}/online"), json!({})).await,
    );
    (phone, id)
}

/// Lets the car of a town report its position, and searches for it at all nodes.
async fn watch(town: u32) {
    let (mut phone, id) = go_online(town).await;
    assert!(now() + Duration::from_secs(5) < WATCHED.start, "the cluster started too late");
    // The towns take turns, so that some ping and some search at each moment.
    sleep(Duration::from_millis(170) * town).await;

    let lat = latitude(town);
    let location = format!("/v1/drivers/{id}/location");
    let nearby = format!("/v1/nearby?lat={lat}&lng=-74&radius_m=5000&free_only=true");
    let has_car = |found: &Value| found["drivers"][0]["driver_id"] == id;
    let mut found_by_victim = false;
    while now() < WATCHED.end {
        let fix = json!({ "lat": lat, "lng": -74.0, "ts": now_ms() });
        let counts = phone.try_once("POST", &location, Some(&fix)).await.expect("a response");
        assert_eq!(counts["refused"], 0, "town {town} at {:?}: {counts}", now());
        for _ in 0..SEARCHES_PER_PING {
            sleep(SEARCH_INTERVAL).await;
            if !WATCHED.contains(&now()) {
                continue;
            }
            for node in HEALTHY {
                let (_, found) = get_once(node, &nearby).await.expect("a response");
                let is_complete = has_car(&found) && found["partial"] == false;
                assert!(is_complete, "town {town}, node {node} at {:?}: {found}", now());
            }
            if now() > DOWN.end
                && let Ok((200, found)) = get_once(VICTIM, &nearby).await
                && found["partial"] == false
            {
                assert!(has_car(&found), "town {town} at {:?}, after the restart: {found}", now());
                found_by_victim = true;
            }
        }
    }
    assert!(found_by_victim, "the restarted node never served town {town}");
}

#[test]
fn searches_find_all_cars_right_after_a_node_dies_and_after_it_returns() {
    let off = |now| DOWN.contains(&now).then_some(VICTIM);
    visit_with_crashes(1, &[], LONGEST, off, || {
        Box::pin(async move {
            open(&[0, 1, 2]).await;
            let towns: Vec<_> = (0..TOWNS).map(|town| spawn_local(watch(town))).collect();
            for town in towns {
                town.await?;
            }
            Ok(())
        })
    });
}

/// Lets the car of a town fall silent shortly before the ring changes.
async fn fall_silent(town: u32) {
    let (mut phone, id) = go_online(town).await;
    let lat = latitude(town);
    let nearby = format!("/v1/nearby?lat={lat}&lng=-74&radius_m=5000&free_only=true");
    let is_found =
        async || get_once(0, &nearby).await.expect("a response").1["drivers"] != json!([]);
    sleep(LAST_PING_AT - now()).await;
    let fix = json!({ "lat": lat, "lng": -74.0, "ts": now_ms() });
    expect_success("a ping", phone.post(&format!("/v1/drivers/{id}/location"), fix).await);
    sleep(Duration::from_secs(9)).await;
    assert!(is_found().await, "town {town} has lost a fresh position");
    sleep(Duration::from_secs(2)).await;
    assert!(!is_found().await, "town {town} uses a position that is older than fresh_ms");
}

#[test]
fn a_hand_over_does_not_make_a_silent_phone_look_alive() {
    let off = |now| (now > LAST_PING_AT).then_some(VICTIM);
    visit_with_crashes(1, &[], LONGEST, off, || {
        Box::pin(async move {
            open(&[0, 1, 2]).await;
            join_all((0..TOWNS).map(fall_silent)).await;
            Ok(())
        })
    });
}
