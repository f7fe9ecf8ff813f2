//! Most disks of some partitions are lost for good. An operator lets one node continue alone, after
//! a warning about the losses, and adds new nodes.

use super::phone_backup::Copies;
use crate::support::emulator::{Emulator, reconcile};
use crate::support::files::seal_keys;
use crate::support::nodes::{Cluster, hansom, table_from};
use crate::support::people::Caller;
use serde_json::json;
use std::process::Output;
use testkit::{LatLng, Ride, SQUARE, booking_body, eventually, north_of};

fn ledger(command: &str, cluster: &Cluster, flags: &[&str]) -> Output {
    hansom().args(["ledger", command]).args(flags).arg(cluster.data(1)).output().unwrap()
}

fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[tokio::test]
async fn a_cluster_that_lost_a_majority_of_its_disks_goes_on_with_the_last_one() {
    // The booking waits until all replicas have moved, which can take minutes.
    let flags = ["--replace-after-ms=2000", "--set=policy.booking_ttl_ms=600000"];
    let mut cluster = Cluster::start(3, &flags).await;
    let mut riders = Vec::new();
    for home in 1..=3 {
        riders.push(cluster.rider_at(home, "ada").await);
    }
    let booked = cluster.book(&riders[1], SQUARE).await;
    // All replicas have the same data before the disks are lost.
    cluster.wait_for_equal_replicas().await;
    let refused = ledger("unsafe-recover", &cluster, &["--i-accept-losses"]);
    assert!(
        !refused.status.success() && output_text(&refused).contains("in use"),
        "{}",
        output_text(&refused)
    );
    for node in [1, 2, 3] {
        cluster.kill(node);
    }
    cluster.wipe(2);
    cluster.wipe(3);

    let verified = ledger("verify", &cluster, &[]);
    assert!(verified.status.success(), "{}", output_text(&verified));
    let warned = ledger("unsafe-recover", &cluster, &[]);
    assert!(
        warned.status.success() && output_text(&warned).contains("lost"),
        "{}",
        output_text(&warned)
    );
    cluster.spawn(1);
    eventually("one of three nodes is not ready", async || {
        let response = cluster.request(1, "GET /readyz").try_send().await?;
        (response.status == 503).then_some(())
    })
    .await;
    cluster.kill(1);
    let recovered = ledger("unsafe-recover", &cluster, &["--i-accept-losses"]);
    assert!(recovered.status.success(), "{}", output_text(&recovered));
    cluster.spawn(1);

    for rider in &riders {
        let path = format!("GET /v1/riders/{rider}");
        eventually("the last node serves", async || {
            let response = cluster.request(1, &path).try_send().await?;
            (response.status == 200).then_some(())
        })
        .await;
    }
    // Each partition serves as soon as it has a leader. Group 0 has the fact that data may be lost.
    eventually("/healthz reports the loss", async || {
        let health = cluster.request(1, "GET /healthz").try_send().await?;
        health.text.contains("lossy").then_some(())
    })
    .await;
    let url = format!("http://{}", cluster.http(1));
    let told = hansom().args(["node", "acknowledge-loss", "--node", &url]).output().unwrap();
    assert!(told.status.success(), "{}", output_text(&told));
    assert_eq!(cluster.get(1, "/healthz").await.text, "alive\n");
    let found = cluster.get(1, &format!("/v1/bookings/{booked}")).await.expect(200);
    assert_eq!(found.json["rider_id"], riders[1]);

    // New nodes join with new ids, until every partition is on three disks again.
    cluster.join().await;
    cluster.join().await;
    cluster.wait_until_balanced().await;
    let cancel = format!("/v1/bookings/{booked}/cancel");
    cluster.post(&cancel, Caller::Rider(&riders[1]), &json!({})).await.expect(200);
    cluster.kill(1);
    let found = cluster.get(cluster.any(), &format!("/v1/bookings/{booked}")).await.expect(200);
    assert_eq!(found.json["status"], "CANCELLED", "without the node that continued alone");
}

/// A rider and a driver in a town of their own.
struct Pair {
    rider: String,
    driver: String,
    at: LatLng,
}

/// The party in whose partition node 1 has no replica.
#[derive(Clone, Copy, PartialEq)]
enum Stale {
    Rider,
    Driver,
}

impl Pair {
    async fn new(cluster: &Cluster, emulator: &Emulator, town: u8, stale: Stale) -> Self {
        let partitions = cluster.partitions(1).await.unwrap();
        let node = cluster.at(1);
        let is_stale = async |id: &str| {
            let group = node.read(&format!("/v1/cluster/lookup?key={id}")).await["group"].take();
            partitions.iter().any(|it| group == it.group && !it.wanted.contains(&1))
        };
        let mut names = (0..).map(|n| format!("person {town} {n}"));
        let rider = eventually("a rider is in the right partition", async || {
            let id = node.rider(&names.next()?).await;
            (is_stale(&id).await == (stale == Stale::Rider)).then_some(id)
        })
        .await;
        let driver = eventually("a driver is in the right partition", async || {
            let id = node.register_driver(&names.next()?, json!({})).await.text("driver_id");
            (is_stale(&id).await == (stale == Stale::Driver)).then_some(id)
        })
        .await;
        emulator.save_card(cluster, &rider, "pm_card_visa").await;
        let at = north_of(SQUARE, 100_000.0 * f64::from(town));
        node.go_online(&driver, at).await;
        Self { rider, driver, at }
    }

    async fn start_ride(&self, cluster: &Cluster) -> Ride {
        cluster.ping(&self.driver, self.at).await;
        let ride = cluster.at(1).ride(&self.rider, &self.driver, &booking_body(self.at)).await;
        ride.step(&["start"]).await;
        ride
    }
}

async fn end_and_pay(cluster: &Cluster, ride: &Ride) {
    ride.step(&["end"]).await;
    let payment = format!("/v1/payments/{}", ride.trip.replace("trp_", "pay_"));
    cluster.wait_for_field(&payment, "status", "PAID").await;
    cluster.at(1).wait_until_free(&ride.driver).await;
}

/// Waits until the driver of a ride has a balance, and returns it.
async fn balance(cluster: &Cluster, ride: &Ride) -> u64 {
    eventually("the driver is paid", async || {
        let driver = cluster.at(1).read(&format!("/v1/drivers/{}", ride.driver)).await;
        driver["balances"][0]["balance_minor"].as_u64().filter(|minor| *minor > 0)
    })
    .await
}

#[tokio::test]
async fn two_survivors_of_four_recover_all_partitions_although_one_lagged() {
    let emulator = Emulator::start(&[]).await;
    let (_directory, keys) = seal_keys();
    let payments = table_from("payments", emulator.file());
    let mut cluster = Cluster::start(4, &[&keys, &payments, "--replace-after-ms=600000"]).await;
    cluster.enable_card_payments().await;
    let mut pairs = Vec::new();
    for (town, stale) in (0..).zip([Stale::Driver, Stale::Rider, Stale::Rider, Stale::Driver]) {
        pairs.push(Pair::new(&cluster, &emulator, town, stale).await);
    }
    let loses_release = pairs[0].start_ride(&cluster).await;
    let loses_end = pairs[1].start_ride(&cluster).await;
    cluster.wait_for_equal_replicas().await;

    // Node 2 misses all that follows.
    cluster.stop(2).await;
    cluster.wait_until_converged().await;
    let mut balances = Vec::new();
    for ride in [&loses_release, &loses_end] {
        end_and_pay(&cluster, ride).await;
        balances.push((ride, balance(&cluster, ride).await));
    }
    let loses_trip = pairs[2].start_ride(&cluster).await;
    let loses_acceptance = pairs[3].start_ride(&cluster).await;
    let mut phone = Copies::default();
    phone.back_up(&cluster, &loses_trip.driver).await;
    cluster.wait_for_equal_replicas().await;
    for node in [1, 3, 4] {
        cluster.kill(node);
    }

    let alone = ledger("unsafe-recover", &cluster, &[]);
    assert!(!alone.status.success() && output_text(&alone).contains("--from"), "{alone:?}");
    let from = format!("--from={}", cluster.data(2).display());
    let recovered = ledger("unsafe-recover", &cluster, &[&from, "--i-accept-losses"]);
    let report = output_text(&recovered);
    assert!(recovered.status.success(), "{report}");
    for id in [&loses_release.booking, &loses_trip.booking, &loses_end.trip, &loses_acceptance.trip]
    {
        assert!(report.contains(id), "{id} is not in {report}");
    }
    cluster.restart(1).await;

    for ride in [&loses_release, &loses_trip] {
        cluster.at(1).wait_until_free(&ride.driver).await;
    }
    phone.back_up(&cluster, &loses_trip.driver).await;
    for ride in [&loses_trip, &loses_end, &loses_acceptance] {
        end_and_pay(&cluster, ride).await;
    }
    for (ride, before) in balances {
        assert_eq!(balance(&cluster, ride).await, before);
    }
    let (_, said) = reconcile(&cluster, &emulator).await;
    assert!(said.contains("charges: 4, refunds: 0"), "{said}");
}
