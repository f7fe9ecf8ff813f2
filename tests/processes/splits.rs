//! Half of a city's positions are in one place. All nodes split its cell, and no driver is lost.
//! The cell is merged again when the drivers have stopped.

use crate::support::nodes::{Cluster, number};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use testkit::{LatLng, SQUARE, eventually, now_ms};

/// The load is checked often, and a few dozen phones are enough for a split.
const FLAGS: &[&str] = &["--split-every-ms", "300", "--split-above", "100"];
/// Number of drivers, on a grid that lies in several r8 cells.
const DRIVERS: u32 = 24;
/// How often a request has each position. On a slow machine there are few requests a second, and
/// the load of a cell counts each position.
const REPEATS: usize = 10;

/// Returns the place of a driver: 6 to a row, 400 m apart.
fn place(driver: u32) -> LatLng {
    let row = f64::from(driver / 6);
    let column = f64::from(driver % 6);
    (SQUARE.0 + row * 0.0036, SQUARE.1 + column * 0.0047)
}

struct Fleet {
    cluster: Cluster,
    drivers: Vec<String>,
}

impl Fleet {
    async fn register() -> Self {
        let cluster = Cluster::start(3, FLAGS).await;
        let mut drivers = Vec::new();
        for n in 0..DRIVERS {
            drivers.push(cluster.driver_at(1 + u64::from(n) % 3, &format!("crowd {n}")).await);
            let online = format!("POST /v1/drivers/{}/online", drivers[drivers.len() - 1]);
            cluster.request(cluster.any(), &online).send().await.expect(200);
        }
        Self { cluster, drivers }
    }

    /// Sends the positions of all drivers to any node.
    async fn ping(&self) {
        let fix = |(n, driver): (u32, &String)| {
            let (lat, lng) = place(n);
            json!({ "driver_id": driver, "lat": lat, "lng": lng, "ts": now_ms() })
        };
        let positions: Vec<Value> = (0..).zip(&self.drivers).map(fix).collect();
        let all = Value::Array([&positions[..]; REPEATS].concat());
        let request =
            self.cluster.request(self.cluster.any(), "PUT /v1/drivers/location").json(&all);
        request.send().await.expect(202);
    }

    /// Returns how many of the drivers a node finds.
    async fn count_found(&self) -> usize {
        let nearby =
            format!("/v1/nearby?lat={}&lng={}&radius_m=5000&limit=200", SQUARE.0, SQUARE.1);
        let found = self.cluster.get(self.cluster.any(), &nearby).await.expect(200);
        let seen = found.json["drivers"].as_array().map_or(&[][..], Vec::as_slice);
        let ids: BTreeSet<&str> = seen.iter().filter_map(|one| one["driver_id"].as_str()).collect();
        self.drivers.iter().filter(|driver| ids.contains(driver.as_str())).count()
    }

    async fn wait_until_all_found(&self) {
        eventually("every driver who pings is found", async || {
            self.ping().await;
            (self.count_found().await == self.drivers.len()).then_some(())
        })
        .await;
    }

    /// Returns the split cells, if all nodes report the same.
    async fn table(&self) -> Option<(String, Vec<Value>)> {
        let mut all = Vec::new();
        for node in self.cluster.running() {
            let view = self.cluster.get(node, "/v1/cluster").await.expect(200).json;
            all.push((view["split_version"].clone(), view["splits"].as_array()?.clone()));
        }
        let (version, splits) = all.first()?.clone();
        let same = all.iter().all(|one| *one == (version.clone(), splits.clone()));
        same.then(|| (version.as_str().unwrap_or_default().to_owned(), splits))
    }

    /// Returns the ring keys of the drivers' places, and their owners.
    async fn keys(&self) -> (BTreeSet<String>, BTreeSet<u64>) {
        let mut keys = BTreeSet::new();
        let mut owners = BTreeSet::new();
        for n in 0..DRIVERS {
            let (lat, lng) = place(n);
            let path = format!("/v1/cluster/lookup?key={lat},{lng}");
            let found = self.cluster.get(self.cluster.any(), &path).await.expect(200);
            keys.insert(found.text("ring_key"));
            owners.extend(number(&found.json["owner"]));
        }
        (keys, owners)
    }
}

#[tokio::test]
async fn a_crowd_splits_its_cell_on_all_nodes_nobody_is_lost_and_it_is_merged_afterwards() {
    let crowd = Fleet::register().await;
    let unsplit = crowd.table().await.unwrap_or_default();
    assert_eq!(unsplit, ("0000000000000000".to_owned(), Vec::new()));
    let (whole, _) = crowd.keys().await;
    assert!(whole.len() <= 2, "one r6 cell or two: {whole:?}");
    crowd.wait_until_all_found().await;

    let (_, splits) = eventually("the crowd's cell is split twice", async || {
        crowd.ping().await;
        let table = crowd.table().await?;
        table.1.iter().any(|split| split["resolution"] == 7).then_some(table)
    })
    .await;
    for split in &splits {
        let load = split["load"].as_u64().unwrap();
        let limit = split["limit"].as_u64().unwrap();
        assert!(load > limit && limit >= 100, "split for a reason: {split}");
    }
    assert!(whole.iter().any(|cell| splits.iter().any(|split| split["cell"] == **cell)));
    crowd.wait_until_all_found().await;
    let (keys, owners) = crowd.keys().await;
    assert!(keys.len() > 3 && owners.len() > 1, "the load is shared out: {keys:?} {owners:?}");
    let metrics = crowd.cluster.get(crowd.cluster.any(), "/metrics").await.expect(200).text;
    assert!(metrics.contains("hansom_split_cells"), "{metrics}");

    // The drivers stop sending positions. Their cells are merged, and the drivers are still found.
    let emptied = async || crowd.table().await.filter(|(_, splits)| splits.is_empty());
    eventually("the cells are merged", emptied).await;
    assert_eq!(crowd.keys().await.0, whole);
    let all = async || (crowd.count_found().await == crowd.drivers.len()).then_some(());
    eventually("all drivers are handed over", all).await;
    crowd.wait_until_all_found().await;
}

#[tokio::test]
async fn what_an_operator_split_stays_split_and_nothing_else_is_where_nothing_may_be() {
    let coarse = {
        let cluster = Cluster::start(1, &[]).await;
        let path = format!("/v1/cluster/lookup?key={},{}", SQUARE.0, SQUARE.1);
        cluster.get(1, &path).await.expect(200).text("ring_key")
    };
    let flags = [FLAGS, &["--adaptive-cells", "off", "--split-cells", &coarse]].concat();
    let cluster = Cluster::start(1, &flags).await;
    let view = cluster.get(1, "/v1/cluster").await.expect(200).json;
    let configured = json!([{ "cell": coarse, "resolution": 6, "load": null, "limit": null }]);
    assert_eq!(view["splits"], configured);
    let driver = cluster.driver_at(1, "dee").await;
    for _ in 0..60 {
        let fix = json!({ "driver_id": driver, "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() });
        let batch: Value = vec![fix; 100].into();
        cluster.request(1, "PUT /v1/drivers/location").json(&batch).send().await.expect(202);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(cluster.get(1, "/v1/cluster").await.expect(200).json["splits"], configured);
}
