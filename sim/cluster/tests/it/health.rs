//! A ready node has current prices, and operators learn whether the cluster survives the next
//! failure.

use crate::gray::{expect_warning, is_ready};
use crate::story::{self, Faults};
use futures_util::future::join_all;
use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode, get_once};
use sim_cluster::clients::{expect_success, open, poll_until};
use sim_cluster::random::SeededRng;
use sim_cluster::run::quiet_plan;
use sim_cluster::world::hosts::name;
use sim_cluster::world::nodes::ClusterSpec;
use std::time::Duration;
use tokio::time::sleep;

const LONGEST: Duration = Duration::from_mins(2);
const NEW_FARE: u64 = 5_432;

fn simulate(nodes: usize, flags: &[&str], story: impl AsyncFnOnce(Faults) + Send + 'static) {
    let spec = ClusterSpec { initial_nodes: nodes, partitions: 3, ..quiet_plan(1, flags) };
    story::simulate(spec, LONGEST, story);
}

fn operator(node: usize) -> Phone {
    let context = ClientContext::to(vec![node], LONGEST, RetryMode::UntilEndOfRun);
    Phone::new(Party::Nobody, SeededRng::of(1, "operator"), context)
}

async fn raise_fare(operator: &mut Phone) {
    let mut policy = expect_success("reading the policy", operator.get("/v1/policy").await);
    let tariff = &mut policy["policy"]["tariff"];
    tariff["base_minor"] = NEW_FARE.into();
    let change = json!({ "version": 0, "set": { "tariff": tariff } });
    expect_success("raising the fare", operator.send("PATCH", "/v1/policy", change).await);
}

async fn quotes_new_fare(node: usize) -> bool {
    let ride =
        json!({ "pickup": { "lat": 1, "lng": 1 }, "destination": { "lat": 1.01, "lng": 1 } });
    let quotes = expect_success("a quote", operator(node).post("/v1/quotes", ride).await);
    quotes["rides"][0]["expected_minor"].as_u64().expect("a price") >= NEW_FARE
}

async fn partitions(node: usize) -> Value {
    expect_success("reading the partitions", operator(node).get("/v1/cluster/partitions").await)
}

/// Returns the machines with a vote in group 0, its leader first.
async fn voters_of_group_0() -> [usize; 3] {
    let wanted = partitions(0).await["partitions"][0]["wanted"].take();
    std::array::from_fn(|at| (0..9).find(|node| wanted[at] == name(*node)).expect("a voter"))
}

/// Returns places that do not pass a link that drops large packets.
fn large_document() -> Value {
    let place = |n| json!({ "name": format!("Rank {n}"), "lat": 1.5, "lng": 1.5 });

    json!({ "version": 0, "body": { "places": Vec::from_iter((0..60).map(place)) } })
}

async fn until_ready(node: usize) {
    poll_until("the node is ready", async || is_ready(node).await.then_some(())).await;
}

#[test]
fn a_node_that_restarts_without_a_majority_of_group_0_keeps_its_prices_and_placement() {
    simulate(5, &[], async |faults| {
        let [survivor, others @ ..] = voters_of_group_0().await;
        raise_fare(&mut operator(survivor)).await;
        for node in others {
            faults.crash(node).await;
        }
        let version = partitions(survivor).await["version"].take();
        faults.crash(survivor).await;
        faults.restart(survivor).await;
        until_ready(survivor).await;
        assert!(quotes_new_fare(survivor).await);
        assert_eq!(partitions(survivor).await["version"], version);
    });
}

#[test]
fn no_ready_node_quotes_an_old_fare_behind_a_link_that_drops_large_packets() {
    // The node behind the bad link is first the leader of group 0, and then a follower.
    for victim in [0, 2] {
        simulate(3, &["--election-timeout-ms=1500"], async move |faults| {
            let voters = voters_of_group_0().await;
            let victim = voters[victim];
            faults.inject(move |_, cluster| cluster.black_holes.set(victim, true)).await;
            let places = large_document();
            // A leader behind the link appends the entry, and can never commit it.
            operator(victim).try_once("PUT", "/v1/documents/places", Some(&places)).await;
            let stored = operator(voters[1]).put("/v1/documents/places", places).await;
            expect_success("storing places", stored);
            raise_fare(&mut operator(voters[1])).await;
            sleep(Duration::from_secs(20)).await;
            for _ in 0..20 {
                for node in voters {
                    assert_eq!(is_ready(node).await, node != victim, "{}", name(node));
                    assert!(node == victim || quotes_new_fare(node).await);
                }
                sleep(Duration::from_millis(500)).await;
            }
            faults.inject(move |_, cluster| cluster.black_holes.set(victim, false)).await;
            until_ready(victim).await;
            assert!(quotes_new_fare(victim).await);
        });
    }
}

#[test]
fn a_node_that_returns_from_isolation_is_not_ready_before_it_has_the_new_fare() {
    simulate(3, &[], async |faults| {
        let [leader, follower, victim] = voters_of_group_0().await;
        for other in [leader, follower] {
            faults.inject(move |sim, _| sim.partition(name(victim), name(other))).await;
        }
        let mut operator = operator(leader);
        expect_success(
            "storing places",
            operator.put("/v1/documents/places", large_document()).await,
        );
        raise_fare(&mut operator).await;
        sleep(Duration::from_secs(20)).await;

        // The black hole stretches the moment between the return and the first entry.
        faults.inject(move |_, cluster| cluster.black_holes.set(victim, true)).await;
        for other in [leader, follower] {
            faults.inject(move |sim, _| sim.repair(name(victim), name(other))).await;
        }
        for poll in 0..200 {
            assert!(!is_ready(victim).await || quotes_new_fare(victim).await, "poll {poll}");
            sleep(Duration::from_millis(50)).await;
        }
        faults.inject(move |_, cluster| cluster.black_holes.set(victim, false)).await;
        until_ready(victim).await;
        assert!(quotes_new_fare(victim).await);
    });
}

#[test]
fn the_next_node_may_stop_once_a_wiped_node_is_ready() {
    simulate(3, &[], async |faults| {
        faults.inject(|sim, cluster| cluster.wipe_disks(sim, 0)).await;
        faults.restart(0).await;
        sleep(Duration::from_secs(15)).await;
        let (status, readiness) = get_once(0, "/readyz").await.unwrap();
        assert!(status == 503 && readiness.to_string().contains("node drain n1"), "{readiness}");
        expect_warning(&["Critical nodes: n2, n3."]).await.unwrap();

        let mut operator = operator(2);
        expect_success("the drain", operator.post("/v1/cluster/nodes/n1/drain", json!({})).await);
        until_ready(0).await;
        faults.crash(1).await;
        raise_fare(&mut operator).await;
        for n in 0..12 {
            let rider = json!({ "name": "ada", "external_id": format!("ada {n}") });
            expect_success("registering", operator.post("/v1/riders", rider).await);
        }
    });
}

#[test]
fn two_of_three_nodes_become_ready_after_all_have_stopped() {
    simulate(3, &[], async |faults| {
        join_all([0, 1, 2].map(|node| faults.crash(node))).await;
        join_all([1, 2].map(|node| faults.restart(node))).await;
        sleep(Duration::from_secs(15)).await;
        assert_eq!(join_all([1, 2].map(is_ready)).await, [true; 2]);
    });
}

#[test]
fn each_of_six_nodes_counts_all_votes() {
    simulate(6, &[], async |_| {
        for view in join_all((0..6).map(partitions)).await {
            let nodes = view["nodes"].as_array().unwrap().iter();
            assert_eq!(
                nodes.filter_map(|it| it["votes_in"].as_u64()).sum::<u64>(),
                4 * 3,
                "{view}"
            );
        }
    });
}

#[test]
fn a_stalled_disk_for_emergencies_is_named_and_its_node_stays_ready() {
    simulate(3, &[], async |faults| {
        faults.inject(|_, cluster| cluster.disks(0).incidents.set_stalled(true)).await;
        sleep(Duration::from_secs(10)).await;
        expect_warning(&["n1 stores emergencies is stalled"]).await.unwrap();
        open(&[0, 1, 2]).await;
    });
}
