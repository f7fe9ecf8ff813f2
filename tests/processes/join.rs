//! Nodes find each other, and each of them serves all data.

use crate::support::commands::run;
use crate::support::nodes::{Cluster, hansom, number};
use samples::tiers::count_for_tier;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use testkit::{LatLng, SQUARE, eventually, north_of};

/// Returns coordinates so far apart that each is in its own cell.
fn places() -> Vec<LatLng> {
    let steps =
        (0..12).flat_map(|row| (0..12).map(move |column| (f64::from(row), f64::from(column))));
    steps.map(|(row, column)| (40.0 + row / 4.0, -75.0 + column / 4.0)).collect()
}

/// Returns the owner of each place, as one node reports it.
async fn owners_at(cluster: &Cluster, node: u64) -> Vec<u64> {
    let mut owners = Vec::new();
    for (lat, lng) in places() {
        let path = format!("/v1/cluster/lookup?key={lat},{lng}");
        let found = cluster.get(node, &path).await.expect(200);
        assert_eq!((&found.json["kind"], &found.json["alive"]), (&json!("cell"), &json!(true)));
        owners.push(number(&found.json["owner"]).unwrap());
    }
    owners
}

/// Returns the owner of each place. Waits until all nodes report the same, and each of them owns
/// some places. A node that the machine pauses for half a second owns none for a moment.
async fn owners(cluster: &Cluster) -> Vec<u64> {
    let running = cluster.running();
    eventually("all nodes report the same owners", async || {
        let owners = owners_at(cluster, running[0]).await;
        for node in &running[1..] {
            (owners_at(cluster, *node).await == owners).then_some(())?;
        }
        let each: BTreeSet<u64> = owners.iter().copied().collect();
        each.iter().eq(&running).then_some(owners)
    })
    .await
}

/// Waits until all nodes have the same ring. Returns its version.
async fn wait_for_same_ring(cluster: &Cluster) -> String {
    eventually("all nodes have one ring", async || {
        let mut versions = BTreeSet::new();
        for node in cluster.running() {
            let view = cluster.get(node, "/v1/cluster").await.expect(200);
            (view.json["ready"] == true).then_some(())?;
            versions.insert(view.text("ring_version"));
        }
        let one = versions.len() == 1;
        versions.pop_first().filter(|_| one)
    })
    .await
}

#[tokio::test]
async fn three_nodes_form_a_cluster_and_a_fourth_takes_its_share_of_the_cells() {
    let partitions = count_for_tier(16, 64);
    let mut cluster = Cluster::start(3, &[&format!("--partitions={partitions}")]).await;
    let before = owners(&cluster).await;
    let three = wait_for_same_ring(&cluster).await;

    let riders = [
        cluster.rider_at(1, "ada").await,
        cluster.rider_at(2, "ben").await,
        cluster.rider_at(3, "cyd").await,
    ];
    let fourth = cluster.join().await;
    assert_ne!(wait_for_same_ring(&cluster).await, three);
    let after = owners(&cluster).await;
    for (was, is) in before.iter().zip(&after) {
        assert!(was == is || *is == fourth, "a cell moved from {was} to {is}");
    }
    let mut shares: BTreeMap<u64, usize> = BTreeMap::new();
    for owner in after {
        *shares.entry(owner).or_default() += 1;
    }
    // A quarter of 144 cells is 36.
    assert!((10..=80).contains(&shares[&fourth]), "{shares:?}");

    // The new node serves all data at once, and leads its share after it has caught up.
    cluster.assert_all_nodes_serve(&riders).await;
    cluster.wait_until_balanced().await;
    let leads = cluster.leader_counts().await;
    assert!(leads[&fourth] >= partitions / 6, "{leads:?}");
    let late = cluster.rider_at(fourth, "dot").await;
    cluster.assert_all_nodes_serve(&riders).await;
    cluster.assert_all_nodes_serve(&[late]).await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_cluster_whose_seeds_are_all_gone_comes_back_after_all_its_nodes_died() {
    let mut cluster = Cluster::start(3, &[]).await;
    let rider = cluster.rider_at(1, "ada").await;
    for seed in 1..=3 {
        cluster.join().await;
        let drain = format!("POST /v1/cluster/nodes/{seed}/drain");
        cluster.request(cluster.any(), &drain).send().await.expect(200);
        cluster.wait_until_balanced().await;
        cluster.stop(seed).await;
    }
    for node in 4..=6 {
        cluster.kill(node);
    }
    // All their seeds are gone, and one of them has moved. It remembers where the others were.
    cluster.move_peer(4);
    for node in [4, 5] {
        cluster.spawn(node);
    }
    cluster.wait_until_converged().await;
    cluster.assert_all_nodes_serve(&[rider]).await;
}

#[tokio::test]
async fn a_node_is_drained_through_any_node_then_stopped_and_removed_for_good() {
    let mut cluster = Cluster::start(3, &[]).await;
    let fourth = cluster.join().await;
    cluster.wait_until_balanced().await;
    let mut command = hansom();
    command.args(["node", "drain", "1", "--node", &format!("http://{}", cluster.http(fourth))]);
    let (status, out, stderr) = run(command).await;
    assert!(status == 0 && out.contains("n1 holds no replica any more"), "{out}{stderr}");
    let there = cluster.get(1, "/v1/cluster/partitions").await.expect(200);
    for partition in there.json["partitions"].as_array().unwrap() {
        let voters = partition["voters"].as_array().into_iter().flatten();
        assert!(voters.into_iter().all(|voter| voter != "n1"), "{partition}");
    }

    let url = format!("http://{}", cluster.http(fourth));
    let remove = async || {
        let mut command = hansom();
        command.args(["node", "remove", "n1", "--node", &url]);
        run(command).await
    };
    let (status, _, stderr) = remove().await;
    assert!(status == 1 && stderr.contains("n1 is running"), "{stderr}");
    cluster.stop(1).await;
    eventually("the node is removed", async || (remove().await.0 == 0).then_some(())).await;
    let listed = cluster.get(fourth, "/v1/cluster/partitions").await.expect(200).json;
    assert_eq!(listed["nodes"].as_array().unwrap().len(), 3, "{listed}");
    cluster.spawn(1);
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(status == 2 && log.contains("n1 was removed from its cluster"), "{log}");
}

#[tokio::test]
async fn any_node_serves_any_request_with_at_most_one_forward() {
    let cluster = Cluster::start(3, &[]).await;
    cluster.wait_until_balanced().await;
    let mut paths = Vec::new();
    for (home, other) in [(1, 2), (2, 3), (3, 1)] {
        let at = north_of(SQUARE, 5_000.0 * f64::from(u32::try_from(home).unwrap()));
        let driver = cluster.free_driver_at(other, "dee", at).await;
        let rider = cluster.rider_at(home, "ada").await;
        let booking = cluster.book(&rider, at).await;
        let trip = cluster.accept(&driver).await;
        for (kind, id) in [("riders", &rider), ("bookings", &booking), ("trips", &trip)] {
            eventually(&format!("node {home} owns {id}"), async || {
                (cluster.owner(id).await == home).then_some(())
            })
            .await;
            paths.push((format!("/v1/{kind}/{id}"), home));
        }
        paths.push((format!("/v1/drivers/{driver}"), other));
        paths.push((format!("/v1/drivers/{driver}/offers"), other));

        let nearby = format!("/v1/nearby?lat={}&lng={}&radius_m=500", at.0, at.1);
        for node in cluster.running() {
            eventually(&format!("node {node} finds {driver} in all cells"), async || {
                let found = cluster.get(node, &nearby).await.expect(200).json;
                let nearest = &found["drivers"][0]["driver_id"];
                (found["partial"] == false && *nearest == driver).then_some(())
            })
            .await;
        }
    }
    for node in cluster.running() {
        for (path, home) in &paths {
            // On a busy machine, a node can stall and briefly lose its leadership, so the check is
            // retried.
            eventually(&format!("node {node} queries only node {home} for {path}"), async || {
                let response = cluster.get(node, path).await.expect(200);
                assert_eq!(response.header("x-hansom-node"), format!("n{node}"));
                let served = (response.hops(), response.header("x-hansom-served-by"));
                (served == (u8::from(node != *home), &*format!("n{home}"))).then_some(())
            })
            .await;
        }
    }
}

#[tokio::test]
async fn an_operator_sees_members_and_owners_from_the_command_line() {
    let cluster = Cluster::start(3, &[]).await;
    // A partition that still moves would get another owner.
    cluster.wait_until_balanced().await;
    let rider = cluster.rider_at(3, "ada").await;
    let node = format!("http://{}", cluster.http(2));
    let run = |arguments: &[&str]| {
        let output = hansom().args(arguments).args(["--node", &node]).output().unwrap();
        let out = String::from_utf8(output.stdout).unwrap();
        let stderr = output.stderr;
        (output.status.code().unwrap(), out, String::from_utf8(stderr).unwrap())
    };

    // A node that the machine pauses for half a second is missing for a moment, and leads nothing.
    eventually("the command lists all members", async || {
        let (status, out, stderr) = run(&["ring", "--json"]);
        assert_eq!(status, 0, "{stderr}");
        let view: Value = serde_json::from_str(&out).unwrap();
        assert!(view["warnings"].is_array(), "{out}");
        let members = view["members"].as_array()?.iter().filter_map(|m| m["node"].as_str());
        members.eq(["n1", "n2", "n3"]).then_some(())
    })
    .await;
    eventually("the table has all members", async || {
        let (status, table, stderr) = run(&["ring"]);
        assert!(status == 0 && table.contains("partitions 8"), "{table}{stderr}");
        table.contains("n3").then_some(())
    })
    .await;
    eventually("the command shows the owner of the rider", async || {
        let (status, out, stderr) = run(&["lookup", &rider, "--json"]);
        assert_eq!(status, 0, "{stderr}");
        let found: Value = serde_json::from_str(&out).unwrap();
        assert_eq!(found["kind"], "rider", "{out}");
        (found["owner"] == "n3").then_some(())
    })
    .await;
    let (status, table, _) = run(&["lookup", "-33.8688,151.2093"]);
    assert!(status == 0 && table.contains("cell"), "{table}");
    let (status, out, stderr) = run(&["lookup", "nonsense"]);
    assert!(status == 1 && out.is_empty() && stderr.contains("must be an id"), "{stderr}");

    eventually("all members are counted", async || {
        let metrics = cluster.get(1, "/metrics").await.expect(200);
        metrics.text.contains("hansom_members_live 3\n").then_some(())
    })
    .await;
    cluster.get(1, "/healthz").await.expect(200);
}
