//! The settings of dispatch are changed on a running cluster, and the change survives a restart.

use crate::support::commands::run;
use crate::support::nodes::{Cluster, hansom};
use serde_json::{Value, json};
use testkit::{SQUARE, eventually, north_of};

impl Cluster {
    async fn has_policy(&self, version: u64, name: &str, value: Value) {
        for node in 1..=3 {
            eventually("the node has the policy", async || {
                let seen = self.get(node, "/v1/policy").await.expect(200).json;
                (seen["version"] == version && seen["policy"][name] == value).then_some(())
            })
            .await;
        }
    }
}

#[tokio::test]
async fn a_policy_is_set_on_all_nodes_at_once_and_survives_their_restart() {
    let mut cluster = Cluster::start(3, &[]).await;
    let listener = format!("http://{}", cluster.http(2));
    let policy = async |values: &[&str]| {
        let mut command = hansom();
        command.args(["policy", "--json", "--node", &listener]).args(values);
        let (status, out, stderr) = run(command).await;
        (status, serde_json::from_str::<Value>(&out).unwrap_or_default(), stderr)
    };
    let (_, before, _) = policy(&[]).await;
    assert_eq!(
        (&before["version"], &before["policy"]["offer_shown_ms"]),
        (&json!(0), &json!(10_000))
    );

    let (status, after, stderr) =
        policy(&["offer-shown-ms=7000", r#"also_vehicles=["SUV"]"#]).await;
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(after["version"], 1);
    assert_eq!(after["policy"]["claim_window_ms"], before["policy"]["claim_window_ms"]);
    cluster.has_policy(1, "offer_shown_ms", json!(7_000)).await;

    // Dispatch uses the new value, whichever node decides.
    for home in 1..=3 {
        let at = north_of(SQUARE, 20_000.0 * f64::from(u32::try_from(home).unwrap()));
        let driver = cluster.free_driver_at(home, "dee", at).await;
        let rider = cluster.rider_at(home, "ada").await;
        cluster.book(&rider, at).await;
        let offer = cluster.wait_for_offer(&driver).await;
        assert_eq!(offer["shown_ms"], 7_000, "{offer}");
    }

    let (status, _, stderr) = policy(&["offer_ttl_ms=6000"]).await;
    assert_eq!(status, 1, "an offer must not be shown after its end");
    assert!(stderr.contains("offer_shown_ms"), "{stderr}");
    let (status, _, stderr) = policy(&[r#"tariff={"per_distance_minor":95}"#]).await;
    assert_eq!(status, 1, "a tariff needs all prices");
    assert!(stderr.contains("currency") && stderr.contains("`hansom policy` shows"), "{stderr}");
    let late = json!({ "version": 0, "set": { "offer_ttl_ms": 12_000 } });
    let late = cluster.request(3, "PATCH /v1/policy").json(&late).send().await;
    late.problem(409, "POLICY_CHANGED");

    cluster.kill_and_restart_all().await;
    cluster.has_policy(1, "offer_shown_ms", json!(7_000)).await;

    // The response to a change can get lost. The same request then succeeds at every node, also at
    // one that does not have the new version yet.
    let change = json!({ "version": 1, "set": { "offer_shown_ms": 6_000 } });
    for node in 1..=3 {
        let changed = cluster.request(node, "PATCH /v1/policy").json(&change).send().await;
        let changed = changed.expect(200).json;
        assert_eq!(
            (&changed["version"], &changed["policy"]["offer_shown_ms"]),
            (&json!(2), &json!(6_000))
        );
    }
}
