//! The two cities of the demo and of chaos, each with a currency and prices of its own. They are
//! set as documents through the API, as an operator does.

use crate::nodes::injector::{FaultInjector, READY_TIMEOUT_S};
use crate::report::CityRides;
use api::{PastTrip, PolicyAt, TripStatus};
use futures_util::stream::{self, StreamExt};
use proto::DriverId;
use proto::units::Point;
use serde_json::{Value, json};
use sim_harness::city::synthetic::{town_centres, town_of};
use sim_harness::clients::client::Client;
use sim_harness::clients::context::WorkloadError;
use sim_harness::clients::past_trips::past_trips;
use sim_harness::clients::register::send_expecting_success;
use sim_harness::random::SeededRng;
use std::time::Duration;

/// Distance from the middle of a city to its borders, in degrees. All places of a town are nearer.
const BORDER_DISTANCE: f64 = 0.05;
/// Maximum number of drivers whose trips are read at the same time.
const READ_CONCURRENCY: usize = 48;
/// How often a node is queried for its configuration.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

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
fn documents(classes: &[&str]) -> Vec<(String, Value)> {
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
            "time_zone": "Asia/Kolkata", "classes": classes,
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
pub(crate) fn currencies() -> [&'static str; 2] {
    TOWNS.map(|town| town.currency)
}

/// Returns the rules of the policy with the prices of each city.
pub(crate) fn prices() -> Vec<Value> {
    let prices = |(town, id): (&Town, u16)| {
        let Town { base, per_km, minimum, .. } = town;
        let tariff =
            json!({ "base_minor": base, "per_distance_minor": per_km, "minimum_minor": minimum });
        json!({ "where": { "cities": [id] }, "set": { "tariff": tariff } })
    };
    TOWNS.iter().zip(1..).map(prices).collect()
}

/// Creates the cities, and waits until all nodes have their prices. The time is limited: a node
/// without the second city refuses its drivers. The cities offer these vehicle classes, or all if there
/// are none.
pub(crate) async fn open(
    injector: &FaultInjector,
    client: &Client,
    classes: &[&str],
    seed: u64,
) -> Result<(), WorkloadError> {
    set(injector, client, documents(classes), town_centres()[1], seed).await
}

/// Sets documents, and waits until all nodes have a rule of the policy for the place `(lat, lng)`.
pub(super) async fn set(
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

/// Returns the rides and the revenue of each city, from the records of its drivers. `fleet` has the
/// first position of each driver.
pub(super) async fn rides(
    client: &Client,
    drivers: &[DriverId],
    fleet: &[Point],
    seed: u64,
) -> Vec<CityRides> {
    let homes = drivers.iter().zip(fleet).map(|(driver, place)| (*driver, town_of(*place)));
    let homes: Vec<(DriverId, u16)> = homes.collect();
    let read = |(driver, town): (DriverId, u16)| async move {
        (town, past_trips(client, driver, seed).await)
    };
    let all: Vec<(u16, Vec<PastTrip>)> =
        stream::iter(homes).map(read).buffer_unordered(READ_CONCURRENCY).collect().await;
    let of_town = |(town, id): (&Town, u16)| {
        let trips = all.iter().filter(|(run_dir, _)| *run_dir == id).flat_map(|(_, trips)| trips);
        let billed: Vec<u64> = trips
            .filter(|trip| trip.status == TripStatus::Completed)
            .filter(|trip| trip.currency.as_deref() == Some(town.currency))
            .filter_map(|trip| trip.total_minor)
            .collect();
        CityRides {
            city: town.name.to_owned(),
            rides: billed.len(),
            total_minor: billed.into_iter().sum(),
            currency: town.currency.to_owned(),
        }
    };
    TOWNS.iter().zip(1..).map(of_town).collect()
}
