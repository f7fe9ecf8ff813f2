//! Two of three disks are lost for good. An operator lets the third node continue alone, after a
//! warning about the losses, and adds new nodes.

use crate::support::nodes::{Cluster, hansom};
use crate::support::people::Caller;
use serde_json::json;
use std::process::Output;
use testkit::{SQUARE, eventually};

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
