//! A rolling upgrade, while clients continue. No acknowledged data is lost, replicas never differ,
//! and the feature level rises only after the last node.
//!
//! `HANSOM_PREVIOUS=/path/to/hansom` names the binary of the previous release. Without it, this
//! build replaces itself. The ledger's tests in `levels.rs` have builds that apply commands
//! differently.

use crate::support::load::Load;
use crate::support::nodes::Cluster;
use proto::machine::Level;
use std::path::{Path, PathBuf};
use testkit::{Ride, SQUARE, booking_body, eventually};

const CURRENT_BINARY: &str = env!("CARGO_BIN_EXE_hansom");

/// Waits until all nodes report this feature level of the cluster.
async fn wait_for_level(cluster: &Cluster, level: u64) {
    for node in cluster.running() {
        eventually(&format!("node {node} reports level {level}"), async || {
            (cluster.get(node, "/v1/cluster").await.json["level"] == level).then_some(())
        })
        .await;
    }
}

/// Replaces the binary of a node, and waits until it leads its partitions again.
async fn replace(cluster: &mut Cluster, load: &Load, node: u64, binary: &Path) {
    cluster.stop(node).await;
    load.wait_for_progress(5).await;
    cluster.install(node, binary);
    cluster.restart(node).await;
    cluster.wait_until_balanced().await;
    load.wait_for_progress(20).await;
    cluster.wait_for_equal_replicas().await;
}

/// Assigns a ride to a driver on one node, whose rider is on another.
async fn assign(cluster: &Cluster, driver_home: u64, rider_home: u64) -> Ride {
    // The bookings of the load are too far away to get this driver.
    let at = (SQUARE.0 + f64::from(u8::try_from(rider_home).unwrap()), SQUARE.1);
    let driver = cluster.free_driver_at(driver_home, &format!("dee {rider_home}"), at).await;
    let rider = cluster.rider_at(rider_home, &format!("ada {rider_home}")).await;
    cluster.at(cluster.any()).ride(&rider, &driver, &booking_body(at)).await
}

async fn finish(cluster: &Cluster, Ride { driver, booking, trip, .. }: Ride) {
    cluster.step(&driver, &trip, &["arrive", "start", "end"]).await;
    cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "COMPLETED").await;
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
}

#[tokio::test]
async fn a_cluster_is_upgraded_node_by_node_under_load() {
    let this = Path::new(CURRENT_BINARY);
    let previous = std::env::var_os("HANSOM_PREVIOUS").map_or_else(|| this.into(), PathBuf::from);
    assert!(previous.is_file(), "HANSOM_PREVIOUS is no file: {}", previous.display());
    let mut cluster = Cluster::unstarted(3, &[]);
    for node in 1..=3 {
        cluster.install(node, &previous);
        cluster.spawn(node);
    }
    cluster.wait_until_converged().await;
    cluster.wait_until_balanced().await;
    let view = cluster.get(1, "/v1/cluster").await.expect(200).json;
    let before = view["members"][0]["level"].as_u64().unwrap();
    wait_for_level(&cluster, before).await;

    let load = Load::during(&mut cluster, async |cluster, load| {
        let old_ride = assign(cluster, 1, 3).await;
        // Until the level has risen, a node can go back.
        for binary in [this, &previous, this] {
            replace(cluster, load, 1, binary).await;
        }
        finish(cluster, assign(cluster, 3, 1).await).await;
        replace(cluster, load, 2, this).await;
        let mixed_ride = assign(cluster, 3, 2).await;
        // Node 3 still has the previous release.
        wait_for_level(cluster, before).await;
        replace(cluster, load, 3, this).await;
        finish(cluster, old_ride).await;
        finish(cluster, mixed_ride).await;
    });
    load.await.is_kept(&cluster).await;
    wait_for_level(&cluster, Level::KNOWN.0.into()).await;
}
