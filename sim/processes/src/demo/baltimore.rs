//! The town of `hansom demo`: the streets east of Baltimore's harbour, with invented cars and
//! riders. The extract is part of the binary, so the demo needs neither a file nor a network.

use super::output::RunDir;
use super::{DemoError, documents, osm};
use crate::nodes::injector::FaultInjector;
use h3o::{CellIndex, LatLng, Resolution};
use proto::Point;
use roads::Roads;
use serde_json::{Value, json};
use sim_harness::city::City;
use sim_harness::city::synthetic::{self, TownSpec};
use sim_harness::clients::client::Client;
use sim_harness::clients::context::WorkloadError;
use std::collections::BTreeSet;

/// Map data © OpenStreetMap contributors. `baltimore.md` beside the file has its licence.
const EXTRACT: &[u8] = include_bytes!("../../../../docs/tutorials/baltimore.osm.pbf");
/// Cars and riders stay this near to Patterson Park, which keeps them inside the extract.
const RADIUS_MAX_M: f64 = 1_800.0;

/// Builds the streets and the map, which takes seconds.
pub(super) fn build_roads() -> Result<Roads, DemoError> {
    let directory = RunDir::create("hansom-extract-")?;
    let extract = directory.path.join("baltimore.osm.pbf");
    std::fs::write(&extract, EXTRACT).map_err(|source| DemoError::System {
        what: "write the map of Baltimore".into(),
        source,
    })?;
    Ok(osm::build_streets(&extract)?.roads)
}

pub(super) fn city(plan: TownSpec, roads: Roads) -> City {
    let park = Point::from_degrees(39.290, -76.583).expect("valid coordinates");
    City { name: "Baltimore".to_owned(), ..synthetic::district(plan, roads, park, RADIUS_MAX_M) }
}

/// Returns the cells to split, so that all cars start in cells of resolution 8. With the usual
/// resolution 6, one node could own the whole town.
pub(super) fn split_cells(city: &City) -> Vec<CellIndex> {
    let places = city.fleet.iter().filter_map(|car| LatLng::new(car.lat(), car.lng()).ok());
    let cells = places.map(|place| place.to_cell(Resolution::Eight));
    let parents =
        cells.flat_map(|cell| [cell.parent(Resolution::Six), cell.parent(Resolution::Seven)]);
    parents.flatten().collect::<BTreeSet<_>>().into_iter().collect()
}

/// Creates the city in the cluster, with prices in dollars.
pub(super) async fn create(
    injector: &FaultInjector,
    client: &Client,
    city: &City,
    seed: u64,
) -> Result<(), WorkloadError> {
    let locale = json!({ "country": "US", "currency": "USD", "time_zone": "America/New_York" });
    let base = json!({ "payment_methods": ["CARD", "CASH", "WALLET"] });
    documents::create_city(injector, client, city, locale, base, seed).await
}

/// Returns the pickup and the destination that the rider's page suggests to a visitor. The ride
/// crosses the town, which leaves them time to kill a node.
pub(super) fn sample_ride() -> Value {
    json!([
        { "lat": 39.2838, "lng": -76.6016, "address": "Harbor East" },
        { "lat": 39.2905, "lng": -76.5640, "address": "Highlandtown" },
    ])
}
