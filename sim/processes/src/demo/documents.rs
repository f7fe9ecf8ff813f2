//! Sets the cities and prices of a run through the API, as an operator does.

use crate::nodes::injector::{FaultInjector, READY_TIMEOUT_S};
use api::PolicyAt;
use proto::record::admin::map::MapBox;
use roads::Roads;
use serde_json::{Value, json};
use sim_harness::city::City;
use sim_harness::clients::client::Client;
use sim_harness::clients::context::WorkloadError;
use sim_harness::clients::register::send_expecting_success;
use sim_harness::random::SeededRng;
use std::time::Duration;

/// Distance from the outermost streets to the border of a city, in degrees.
const MARGIN: f64 = 0.002;
/// How often a node is queried for its configuration.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Creates city 1 around the streets of `city`. `locale` has the currency and the time zone for its
/// document, and `base` has the settings of the policy apart from the prices.
pub(super) async fn create_city(
    injector: &FaultInjector,
    client: &Client,
    city: &City,
    locale: Value,
    base: Value,
    seed: u64,
) -> Result<(), WorkloadError> {
    let mut document = locale;
    document["name"] = json!(city.name);
    document["rings"] = json!([city.roads.roads().map(border)]);
    document["languages"] = json!(["en"]);
    document["classes"] = json!(["SEDAN"]);
    let tariff = json!({ "base_minor": 250, "per_distance_minor": 180, "minimum_minor": 400 });
    let prices = json!({ "where": { "cities": [1] }, "set": { "tariff": tariff } });
    let policy = json!({ "base": base, "rules": [prices] });
    let documents = vec![("city.1".to_owned(), document), ("policy".to_owned(), policy)];
    let inside = (city.fleet[0].lat(), city.fleet[0].lng());
    set(injector, client, documents, inside, seed).await
}

/// Returns the corners of a rectangle around all streets, as latitude and longitude.
fn border(roads: &Roads) -> [[f64; 2]; 4] {
    let MapBox { south_west, north_east } = roads.bounds();
    let south = south_west.lat() - MARGIN;
    let west = south_west.lng() - MARGIN;
    let north = north_east.lat() + MARGIN;
    let east = north_east.lng() + MARGIN;
    [[south, west], [south, east], [north, east], [north, west]]
}

/// Sets documents, and waits until all nodes have a rule of the policy for the place `(lat, lng)`.
pub(crate) async fn set(
    injector: &FaultInjector,
    client: &Client,
    documents: Vec<(String, Value)>,
    (lat, lng): (f64, f64),
    seed: u64,
) -> Result<(), WorkloadError> {
    let mut rng = SeededRng::of(seed, "cities");
    for (name, body) in documents {
        send_expecting_success(client, client.api.set_document(&name, 0, "", &body), &mut rng)
            .await?;
    }
    let path = format!("/v1/policy/at?lat={lat}&lng={lng}");
    let began = injector.clock.mono();
    for node_index in 0..injector.node_count() {
        while !has_prices(client, node_index, &path).await
            && injector.clock.mono().since(began) < READY_TIMEOUT_S * 1000
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Whether a rule sets some value of the policy at this path.
async fn has_prices(client: &Client, node_index: usize, path: &str) -> bool {
    let text = client.get_text(node_index, path).await;
    let policy = text.ok().and_then(|text| serde_json::from_str::<PolicyAt>(&text).ok());
    policy.is_some_and(|policy| policy.settings.iter().any(|setting| setting.rule.is_some()))
}
