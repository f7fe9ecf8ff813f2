//! The two cities of a chaos run, each with a currency and prices of its own.

use crate::demo::documents;
use crate::nodes::injector::FaultInjector;
use serde_json::{Value, json};
use sim_harness::city::synthetic::town_centres;
use sim_harness::clients::client::Client;
use sim_harness::clients::context::WorkloadError;

/// Distance from the middle of a city to its borders, in degrees. All places of a town are nearer.
const BORDER_DISTANCE: f64 = 0.05;

/// A city and its prices, in minor units of the currency.
struct Town {
    name: &'static str,
    currency: &'static str,
    base: u32,
    per_km: u32,
    minimum: u32,
}

const TOWNS: [Town; 2] = [
    Town { name: "Westford", currency: "EUR", base: 250, per_km: 120, minimum: 400 },
    Town { name: "Eastford", currency: "JPY", base: 500, per_km: 320, minimum: 700 },
];

/// Returns the names and contents of the documents. The policy comes last, because its rules name
/// the cities.
fn documents() -> Vec<(String, Value)> {
    let mut documents = Vec::new();
    for ((town, (lat, lng)), id) in TOWNS.iter().zip(town_centres()).zip(1..) {
        let Town { name, currency, .. } = town;
        let corners = [
            (-BORDER_DISTANCE, -BORDER_DISTANCE),
            (-BORDER_DISTANCE, BORDER_DISTANCE),
            (BORDER_DISTANCE, BORDER_DISTANCE),
            (BORDER_DISTANCE, -BORDER_DISTANCE),
        ];
        let ring = corners.map(|(north, east)| [lat + north, lng + east]);
        let city = json!({
            "name": name, "rings": [ring], "currency": currency, "languages": ["en"],
            "time_zone": "Asia/Kolkata",
        });
        documents.push((format!("city.{id}"), city));
    }
    documents.push(("policy".to_owned(), policy(prices())));
    documents
}

/// Returns a policy with these rules, under which riders pay by card, in cash or from a wallet.
fn policy(rules: Vec<Value>) -> Value {
    json!({ "base": { "payment_methods": ["CARD", "CASH", "WALLET"] }, "rules": rules })
}

/// Returns the currency of each city.
pub(super) fn currencies() -> [&'static str; 2] {
    TOWNS.map(|town| town.currency)
}

/// Returns the rules of the policy with the prices of each city.
fn prices() -> Vec<Value> {
    let prices = |(town, id): (&Town, u16)| {
        let Town { base, per_km, minimum, .. } = town;
        let tariff =
            json!({ "base_minor": base, "per_distance_minor": per_km, "minimum_minor": minimum });
        json!({ "where": { "cities": [id] }, "set": { "tariff": tariff } })
    };
    TOWNS.iter().zip(1..).map(prices).collect()
}

/// Creates the cities, and waits until all nodes have their prices. The time is limited: a node
/// without the second city refuses its drivers.
pub(super) async fn open(
    injector: &FaultInjector,
    client: &Client,

    seed: u64,
) -> Result<(), WorkloadError> {
    documents::set(injector, client, documents(), town_centres()[1], seed).await
}
