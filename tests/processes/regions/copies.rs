//! Regions copy their people and documents to each other.

use super::{Regions, book};
use crate::support::nodes::{Cluster, now};
use futures_util::{StreamExt as _, stream};
use proto::RiderId;
use serde_json::{Value, json};
use testkit::{Ride, SQUARE, eventually, north_of};

/// Nothing listens at this address.
const UNREACHABLE_ADDRESS: &str = "127.0.0.1:1";

impl Regions {
    /// Gives both regions a file with these two entries.
    async fn set_places(&self, [one, two]: [Value; 2]) {
        let file = json!({ "regions": { "1": one, "2": two }, "cities": { "1": [1, 2] } });
        for region in [&self.one, &self.two] {
            region.request(1, "PUT /v1/regions").json(&file).send().await.expect(200);
        }
    }

    pub(super) async fn keep_people_in_region_one(&self) {
        let [mut first, second] = self.places();
        first["copies_to"] = json!([]);
        self.set_places([first, second]).await;
    }

    fn places(&self) -> [Value; 2] {
        [&self.one, &self.two].map(|region| json!({ "nodes": [region.http(1)] }))
    }
}

async fn send(region: &Cluster, what: &str, body: Value) {
    region.at(1).send(what, &body).await.ok();
}

/// Waits until a region responds to a read with this status.
pub(super) async fn wait_for_status(region: &Cluster, path: &str, status: u16) -> Value {
    eventually(&format!("{path} has the status {status}"), async || {
        let response = region.get(1, path).await;
        (response.status == status).then_some(response.json)
    })
    .await
}

/// Waits until both regions show the same, and returns that.
async fn wait_until_equal(regions: &Regions, path: &str, fields: &[&str]) -> Value {
    eventually(&format!("the regions agree on {path}"), async || {
        let (one, two) = (regions.one.get(1, path).await.json, regions.two.get(1, path).await.json);
        fields.iter().all(|field| !one[field].is_null() && one[field] == two[field]).then_some(one)
    })
    .await
}

#[tokio::test]
async fn a_region_serves_the_people_and_prices_of_another_and_both_keep_changes_of_a_cut_link() {
    let mut regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let (bob, eve) = (one.rider_at(1, "bob").await, one.rider_at(1, "eve").await);
    let (max, moe) = (one.driver_at(1, "max").await, one.driver_at(1, "moe").await);
    let [bob_path, eve_path] = [&bob, &eve].map(|id| format!("/v1/riders/{id}"));
    let [max_path, moe_path] = [&max, &moe].map(|id| format!("/v1/drivers/{id}"));
    wait_for_status(two, &eve_path, 200).await;

    let began = now();
    send(one, &format!("PUT {max_path}/ban"), json!({ "for_s": 3_600 })).await;
    one.request(1, &format!("DELETE {moe_path}/kyc")).send().await.expect(200);
    assert!(one.request(1, &format!("DELETE {eve_path}")).send().await.status < 300);
    send(one, "PUT /v1/documents/off.surge", json!({ "body": true })).await;
    let mut policy = one.get(1, "/v1/documents/policy").await.expect(200).json["body"].clone();
    policy["base"]["tariff"]["base_minor"] = json!(4_711);
    send(one, "PUT /v1/documents/policy", json!({ "version": 0, "why": "fuel", "body": policy }))
        .await;
    send(one, "POST /v1/revocations", json!({ "role": "rider", "subject": eve })).await;
    wait_until_equal(&regions, "/v1/documents/policy", &["body", "by", "why", "set_at_ms"]).await;
    wait_until_equal(&regions, &max_path, &["banned_until_ms"]).await;
    wait_until_equal(&regions, &moe_path, &["kyc_verified"]).await;
    wait_for_status(two, &eve_path, 404).await;
    wait_for_status(two, "/v1/documents/revoked", 200).await;
    eprintln!("region 2 had all changes after {:?}", now() - began);
    wait_for_status(two, "/v1/documents/off.surge", 404).await;

    // The link is cut, and each region believes that it serves the city.
    regions.set_places([(); 2].map(|()| json!({ "nodes": [UNREACHABLE_ADDRESS] }))).await;
    regions.tool(two, &["take", "1"]).await;
    let online = async |path: &str| two.request(1, &format!("POST {path}/online")).send().await;
    assert_eq!(online(&max_path).await.json["code"], "DRIVER_BANNED");
    assert_eq!(online(&moe_path).await.json["code"], "KYC_REQUIRED");
    for region in [one, two] {
        let Ride { driver, trip, .. } = region.assigned_ride(1).await;
        region.step(&driver, &trip, &["start", "end"]).await;
    }
    send(one, &format!("PUT {bob_path}/ban"), json!({ "for_s": 3_600 })).await;
    send(two, &format!("PATCH {bob_path}"), json!({ "name": "Robin" })).await;
    send(one, "POST /v1/revocations", json!({ "role": "driver", "subject": max })).await;
    send(two, "POST /v1/revocations", json!({ "role": "driver", "subject": moe })).await;
    eventually("the lag shows", async || {
        let metrics = one.get(1, "/metrics").await.text;
        let series = r#"hansom_region_lag_seconds{other="2",of="people"} "#;
        let lag = metrics.lines().find_map(|line| line.strip_prefix(series))?;
        (lag.parse::<f64>().unwrap() > 0.0).then_some(())
    })
    .await;

    regions.set_places(regions.places()).await;
    assert_eq!(
        wait_until_equal(&regions, &bob_path, &["name", "banned_until_ms"]).await["name"],
        "Robin"
    );
    assert_eq!(book(two, &bob, "banned").await.json["code"], "RIDER_BANNED");
    let revoked = wait_until_equal(&regions, "/v1/documents/revoked", &["body"]).await;
    assert_eq!(revoked["body"].as_object().unwrap().len(), 3, "{revoked}");

    // A driver is erased in region 1 while they drive in region 2.
    send(two, &format!("PUT {moe_path}/kyc"), json!({})).await;
    online(&moe_path).await.expect(200);
    let far = north_of(SQUARE, 20_000.0);
    two.ping(&moe, far).await;
    two.wait_until_found(&moe, far, "online").await;
    two.book(&two.rider_at(1, "ida").await, far).await;
    let trip = two.accept(&moe).await;
    assert!(one.request(1, &format!("DELETE {moe_path}")).send().await.status < 300);
    two.wait_for_field(&moe_path, "kyc_verified", false).await;
    two.step(&moe, &trip, &["start", "end"]).await;
    wait_for_status(two, &moe_path, 404).await;
    wait_for_status(one, &moe_path, 404).await;

    // Region 1 loses its disk, and gets its own people and prices back.
    let keys = regions.issuer.keys();
    let flags = ["auth", "seal"].map(|kind| format!("--{kind}-keys={}", keys.display()));
    regions.one.bootstrap_again(&["--region=1", &flags[0], &flags[1]]).await;
    regions.set_places(regions.places()).await;
    wait_until_equal(&regions, &max_path, &["name", "banned_until_ms"]).await;
    wait_until_equal(&regions, "/v1/documents/policy", &["body", "by", "set_at_ms"]).await;
    wait_for_status(&regions.one, &eve_path, 404).await;
}

#[tokio::test]
async fn an_empty_region_gets_all_people_once_the_file_allows_it() {
    /// Each of the 8 partitions has more than the 128 people of one request.
    const PEOPLE: usize = 1_500;
    const CONCURRENCY: usize = 64;
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    regions.keep_people_in_region_one().await;
    let name = |n: usize| format!("rider {n}");
    let register =
        |n| send(one, "POST /v1/riders", json!({ "name": "Ada", "external_id": name(n) }));
    stream::iter(0..PEOPLE).for_each_concurrent(CONCURRENCY, register).await;

    // The other direction stays open, and region 1 has read its own feeds meanwhile.
    wait_for_status(one, &format!("/v1/riders/{}", two.rider_at(1, "bob").await), 200).await;
    let path = |n| format!("/v1/riders/{}", RiderId::of_name(&name(n)));
    two.get(1, &path(0)).await.problem(404, "RIDER_NOT_FOUND");

    let began = now();
    regions.set_places(regions.places()).await;
    let has = async |n| (two.get(1, &path(n)).await.status == 200).then_some(());
    eventually("the last rider has arrived", async || has(PEOPLE - 1).await).await;
    eprintln!("region 2 had the last of {PEOPLE} people after {:?}", now() - began);
    let arrived = async |n| eventually("a rider has arrived", async || has(n).await).await;
    stream::iter(0..PEOPLE).for_each_concurrent(CONCURRENCY, arrived).await;
}
