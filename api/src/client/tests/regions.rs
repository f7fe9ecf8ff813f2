//! Tests the choice of the region, and backups, against fake nodes of two regions.

use super::*;
use crate::{RegionPlace, Regions};
use proto::ids::{RegionId, TripId};
use proto::record::phone_backup::BackupKey;
use proto::slot::Slot;

/// Returns the list of two regions, as the region `this` sends it.
fn list(this: u16, first: &[String], second: &[String]) -> Regions {
    let place = |nodes: &[String]| RegionPlace { nodes: nodes.to_vec(), ..RegionPlace::default() };
    Regions { this, regions: [(1, place(first)), (2, place(second))].into(), ..Regions::default() }
}

/// Returns a client that knows both regions and begins in the region `this` of the list.
fn phone(list: Regions, clock: &Arc<ManualClock>) -> Client {
    let seeds = list.regions[&1].nodes.clone();
    let policy = RegionPolicy { known: Some(list), ..RegionPolicy::default() };
    let retry_policy = RetryPolicy { tries: 6, ..RetryPolicy::default() };
    let clock: Arc<dyn Clock> = Arc::<ManualClock>::clone(clock);
    let config = Config { retry_policy, ..Config::new(seeds, 7) };
    Client::new(config, clock).unwrap().with_regions(policy)
}

fn wrong_region(region: u16) -> Response {
    problem(421, json!({ "code": "WRONG_REGION", "detail": "elsewhere", "region": region }))
}

fn trip() -> TripId {
    TripId::generate(Slot(1), WallMs(1), 1)
}

/// Sends a call. Returns the nodes that were tried, and whether there was a value.
async fn tried(call: Call<'_, Value>) -> (Vec<String>, Result<Value, Failure>) {
    let mut tries = Tries::default();
    let response = call.send_observed(&mut tries).await;
    (tries.0.into_iter().map(|(node, _)| node).collect(), response)
}

#[tokio::test]
async fn calls_leave_a_region_after_ten_seconds_without_a_response() {
    let clock = Arc::new(ManualClock::default());
    let second = Nodes::start(1, |_, _| ok(rider("ada"))).await;
    let dead = nobody().await;
    let alive = second.addresses[0].clone();
    let client = phone(list(1, std::slice::from_ref(&dead), &second.addresses), &clock);
    let read = || client.rider(RiderId::of_name("ada")).read_as::<Value>();
    let (nodes, response) = tried(read()).await;
    assert!(response.is_err() && nodes.iter().all(|node| *node == dead), "{nodes:?}");
    clock.advance_ms(9_999);
    let (nodes, _) = tried(read()).await;
    assert!(nodes.iter().all(|node| *node == dead), "{nodes:?}");
    assert_eq!(client.region(), RegionId::new(1));

    clock.advance_ms(1);
    let (nodes, response) = tried(read()).await;
    assert_eq!((nodes, response.is_ok()), (vec![dead, alive.clone()], true));
    assert_eq!(client.region(), RegionId::new(2));
    assert_eq!(client.regions().unwrap().this, 2);
    assert_eq!(tried(read()).await.0, [alive]);
}

#[tokio::test]
async fn a_call_follows_the_named_region_and_the_phone_moves_if_it_is_about_the_phone() {
    let clock = Arc::new(ManualClock::default());
    let first = Nodes::start(1, |_, _| wrong_region(2)).await;
    let second = Nodes::start(1, |_, _| ok(json!({}))).await;
    let client = phone(list(1, &first.addresses, &second.addresses), &clock);
    let both = [first.addresses[0].clone(), second.addresses[0].clone()];
    let (nodes, response) = tried(client.trip(trip()).read_as()).await;
    assert_eq!(
        (&nodes[..], response.is_ok(), client.region()),
        (&both[..], true, RegionId::new(1))
    );
    let (nodes, response) = tried(client.go_online(DriverId::from_raw(1)).read_as()).await;
    assert_eq!(
        (&nodes[..], response.is_ok(), client.region()),
        (&both[..], true, RegionId::new(2))
    );
    // All tries have one key.
    let keys: Vec<String> = [&first, &second]
        .iter()
        .flat_map(|nodes| nodes.heard())
        .filter(|heard| heard.what.starts_with("POST"))
        .map(|heard| heard.key)
        .collect();
    assert!(keys.len() == 2 && keys[0] == keys[1], "{keys:?}");
}

#[tokio::test]
async fn the_list_of_regions_comes_from_the_seeds() {
    let second = Nodes::start(1, |_, _| ok(json!({}))).await;
    let listed = serde_json::to_value(list(1, &["127.0.0.1:1".into()], &second.addresses)).unwrap();
    let first = Nodes::start(1, move |_, what| match what {
        "GET /v1/regions" => ok(listed.clone()),
        _ => wrong_region(2),
    })
    .await;
    let client = client_of(first.addresses.clone(), &Arc::default());
    let refused = client.go_online(DriverId::from_raw(1)).send().await.unwrap_err();
    assert!(refused.is(proto::Code::WrongRegion), "without regions, a refusal is final: {refused}");
    assert_eq!((first.heard().len(), client.region()), (1, None));

    let client = client.with_regions(RegionPolicy::default());
    let (_, response) = tried(client.go_online(DriverId::from_raw(1)).read_as()).await;
    response.unwrap();
    assert_eq!(client.region(), RegionId::new(2));
}

#[tokio::test]
async fn a_call_that_no_region_accepts_ends_after_one_round() {
    let second = Nodes::start(1, |_, _| wrong_region(1)).await;
    let dead = nobody().await;
    let client = phone(list(2, &[dead], &second.addresses), &Arc::default());
    let (nodes, response) = tried(client.go_online(DriverId::from_raw(1)).read_as()).await;
    assert!(matches!(response, Err(Failure::OutcomeUnknown(_))), "{response:?}");
    let requested = nodes.iter().filter(|node| **node == second.addresses[0]).count();
    assert_eq!((requested, client.region()), (1, RegionId::new(2)), "{nodes:?}");
}

#[tokio::test]
async fn a_phone_gives_its_copies_to_the_region_until_nothing_is_left_to_do() {
    let key = format!("{}@1.2", trip());
    let requests = AtomicU64::new(0);
    let set = json!({ "set": { &key: "AZ3k" }, "delete": [], "get": [] });
    let nodes = Nodes::start(1, move |_, _| match requests.fetch_add(1, Ordering::Relaxed) {
        0 => ok(json!({ "set": {}, "delete": [], "get": [trip().to_string()] })),
        2 => ok(json!({ "set": {}, "delete": [], "get": [] })),
        _ => ok(set.clone()),
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &Arc::default());
    let store = InMemory::default();
    let driver = DriverId::from_raw(1);
    let done = client.back_up(driver, "test/1", &store).await.unwrap();
    let stored = vec![key.parse::<BackupKey>().unwrap()];
    assert_eq!(store.get(&stored[0]).unwrap(), Some(b"AZ3k".to_vec()));
    assert_eq!(done, BackedUp { exchanges: 3, stored, complete: true });
    // A region that always has an order does not keep the phone busy for ever.
    let done = client.back_up(driver, "test/1", &store).await.unwrap();
    assert_eq!((done.exchanges, done.complete, nodes.heard().len()), (8, false, 11));
}

#[tokio::test]
async fn a_phone_that_a_region_refuses_for_long_learns_when_to_come_back() {
    let later = || problem(429, json!({ "code": "RATE_LIMITED", "retry_after_ms": 10_000 }));
    let nodes = Nodes::start(1, move |_, _| later()).await;
    let client = client_of(nodes.addresses.clone(), &Arc::default());
    let store = InMemory::default();
    let refused = client.back_up(DriverId::from_raw(1), "test/1", &store).await.unwrap_err();
    assert_eq!((refused.retry_after_ms(), nodes.heard().len()), (Some(10_000), 1));
}
