//! Documents are configuration that applies on all nodes. Each version reaches every node soon, and
//! the history has it exactly once. The figures in the documents are from a quiet machine:
//! `HANSOM_EDITS=100 cargo test --release --features slow-tests --test processes -- --nocapture
//! an_edit_applies`

use crate::support::commands::run;
use crate::support::nodes::{Cluster, hansom, now};
use crate::support::tokens::{self, Issuer};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::time::Duration;
use testkit::{Response, eventually};

const VERSIONS: u64 = 8;
/// Number of edits in a run that is no measurement.
const EDITS: u64 = 5;

struct Fixture {
    cluster: Cluster,
    /// The headers of an operator with a name, and of one without.
    ann: String,
    nameless: String,
}

impl Fixture {
    async fn put(&self, node: u64, by: &str, name: &str, body: &Value) -> Response {
        let request = self.cluster.request(node, &format!("PUT /v1/documents/{name}"));
        request.header("authorization", by).json(body).send().await
    }

    /// Fails if a node does not return the version in time.
    async fn is_everywhere(&self, name: &str, version: u64) {
        let path = format!("/v1/documents/{name}");
        for node in self.cluster.running() {
            let what = format!("node {node} has version {version} of {name}");
            eventually(&what, async || {
                let document = self.cluster.get(node, &path).await.json;
                (document["version"] == version).then_some(())
            })
            .await;
        }
    }

    /// Reads the history on one node, page by page, oldest version first.
    async fn history(&self, node: u64, name: &str) -> Vec<Value> {
        let mut versions: Vec<Value> = Vec::new();
        let mut cursor = String::new();
        loop {
            let path = format!("/v1/documents/{name}/history?limit=3{cursor}");
            let page = self.cluster.get(node, &path).await.expect(200).json;
            versions.extend(page["versions"].as_array().unwrap().iter().cloned());
            match page["next_cursor"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => break,
            }
        }
        versions.reverse();
        versions
    }
}

#[tokio::test]
async fn each_version_reaches_all_nodes_and_is_in_the_history_once_with_its_author() {
    let issuer = Issuer::new();
    let bearer = |name| format!("Bearer {}", issuer.token("operator", name));
    let [ann, nameless] = [Some("ann@example.com"), None].map(bearer);
    let mut fixture = Fixture { cluster: tokens::cluster(&issuer).await, ann, nameless };

    let mut expected = Vec::new();
    for version in 1..=VERSIONS {
        let base = json!({ "offer_shown_ms": 5_000 + version });
        let why = format!("try {version}");
        let body = json!({ "version": version - 1, "why": why, "body": { "base": base } });
        let (by, name) = match version % 2 {
            0 => (&fixture.ann, "ann@example.com"),
            _ => (&fixture.nameless, "operator"),
        };
        let set = fixture.put(1 + version % 3, by, "policy", &body).await.expect(200).json;
        assert_eq!((&set["version"], &set["by"]), (&json!(version), &json!(name)));
        fixture.is_everywhere("policy", version).await;
        let policy = fixture.cluster.get(version % 3 + 1, "/v1/policy").await.expect(200).json;
        assert_eq!(policy["policy"]["offer_shown_ms"], 5_000 + version);
        expected.push(set);
    }

    // Of two changes of one version, one wins. A switch needs no version.
    let late =
        |ms: u64| json!({ "version": VERSIONS, "body": { "base": { "offer_shown_ms": ms } } });
    let first = late(8_000);
    let second = late(9_000);
    let (one, other) = tokio::join!(
        fixture.put(1, &fixture.ann, "policy", &first),
        fixture.put(2, &fixture.ann, "policy", &second)
    );
    let (won, lost) = if one.status == 200 { (one, other) } else { (other, one) };
    lost.problem(409, "POLICY_CHANGED");
    expected.push(won.expect(200).json);
    for (node, off) in [(1, true), (2, false), (3, true)] {
        let set = fixture.put(node, &fixture.ann, "off.surge", &json!({ "body": off })).await;
        fixture.is_everywhere("off.surge", set.expect(200).json["version"].as_u64().unwrap()).await;
    }

    for node in 1..=3 {
        assert_eq!(fixture.history(node, "policy").await, expected, "on node {node}");
        let switched = fixture.history(node, "off.surge").await;
        let bodies: Vec<&Value> = switched.iter().map(|version| &version["body"]).collect();
        assert_eq!(bodies, [&json!(true), &json!(false), &json!(true)]);
    }

    // A node that was away has the current version as soon as it is ready.
    fixture.cluster.kill(3);
    let body = json!({ "version": VERSIONS + 1, "body": { "base": {} } });
    expected.push(fixture.put(1, &fixture.ann, "policy", &body).await.expect(200).json);
    fixture.cluster.restart(3).await;
    fixture.is_everywhere("policy", VERSIONS + 2).await;
    assert_eq!(fixture.history(3, "policy").await, expected);
}

#[tokio::test]
async fn documents_are_set_from_a_file_and_restored_and_features_are_switched() {
    let cluster = Cluster::start(1, &["--set=policy.offer_shown_ms=6000"]).await;
    let listener = format!("http://{}", cluster.http(1));
    let tool = async |words: &str| {
        let mut command = hansom();
        command.args(words.split(' ')).args(["--node", &listener]);
        run(command).await
    };
    let json = async |words: &str| {
        let (status, out, stderr) = tool(&format!("{words} --json")).await;
        assert_eq!(status, 0, "{words}: {stderr}");
        serde_json::from_str::<Value>(&out).unwrap()
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let write = |ms: u64| {
        std::fs::write(path, format!(r#"{{ "base": {{ "pickup_cap_ms": {ms} }} }}"#)).unwrap();
    };

    write(100_000);
    let set = format!("documents set policy {path}");
    let checked = json(&format!("{set} --dry-run")).await;
    assert_eq!(checked["body"]["base"]["offer_shown_ms"], 6_000, "as the node was started");
    assert_eq!(json("documents get policy").await["version"], 0, "nothing is stored");
    json(&format!("{set} --why first")).await;
    write(200_000);
    let (status, _, stderr) = tool(&set).await;
    assert!(status == 1 && stderr.contains("--based-on 1"), "{stderr}");
    json(&format!("{set} --based-on 1")).await;
    // The same change again is the same version. Another one comes too late.
    assert_eq!(json(&format!("{set} --based-on 1")).await["version"], 2);
    write(300_000);
    let (status, _, stderr) = tool(&format!("{set} --based-on 1")).await;
    assert!(status == 1 && stderr.contains("has version 2"), "{stderr}");

    let restored = json("documents restore policy 1").await;
    assert_eq!((&restored["version"], &restored["why"]), (&json!(3), &json!("version 1 again")));
    let (_, content, _) = tool("documents get policy").await;
    let content: Value = serde_json::from_str(&content).unwrap();
    assert_eq!(content["base"]["pickup_cap_ms"], 100_000);
    let (_, table, _) = tool("documents history policy").await;
    assert!(table.contains("first") && table.contains("version 1 again"), "{table}");
    assert_eq!(tool("documents restore policy 9").await.0, 1);

    let (status, said, stderr) = tool("off surge --why demo").await;
    assert!(status == 0 && said.starts_with("surge is off"), "{said}{stderr}");
    let off = json!({ "name": "off.surge", "off": true, "why": "demo", "version": 1 });
    eventually("the switch is listed", async || {
        let all = json("documents").await;
        let entry = all["documents"].as_array()?.first()?.clone();
        off.as_object()?.iter().all(|(name, value)| entry[name] == *value).then_some(())
    })
    .await;
    assert_eq!(json("on surge").await["body"], false);
    for (wrong, known) in [
        ("surg", "sign-up, surge"),
        ("bookings.99", "the switches are bookings.1"),
        ("flag.chat", "there are no flags"),
    ] {
        let (status, _, stderr) = tool(&format!("off {wrong}")).await;
        assert!(status == 1 && stderr.contains(known), "{stderr}");
    }
}

fn show(mut took: Vec<Duration>) {
    took.sort();
    let at = |percent: usize| took[(took.len() * percent).div_ceil(100) - 1];
    println!(
        "edit to the last of five nodes: median {:.0?}, p99 {:.0?}, most {:.0?} of {}",
        at(50),
        at(99),
        at(100),
        took.len()
    );
}

/// Waits until a node uses the value of an edit.
async fn wait_until_applied(cluster: &Cluster, node: u64, shown_ms: u64) {
    eventually(&format!("the edit applies on node {node}"), async || {
        let seen = cluster.get(node, "/v1/policy").await.json;
        (seen["policy"]["offer_shown_ms"] == shown_ms).then_some(())
    })
    .await;
}

#[tokio::test]
async fn an_edit_applies_on_the_last_of_five_nodes_soon() {
    let edits = std::env::var("HANSOM_EDITS").map_or(EDITS, |edits| edits.parse().unwrap());
    let cluster = Cluster::start(5, &[]).await;
    cluster.wait_until_serving().await;
    let mut took = Vec::new();
    for edit in 0..edits {
        let shown_ms = 5_000 + edit;
        let body = json!({ "version": edit, "body": { "base": { "offer_shown_ms": shown_ms } } });
        let began = now();
        let set = cluster.request(cluster.any(), "PUT /v1/documents/policy").json(&body);
        set.send().await.expect(200);
        let nodes = cluster.running();
        join_all(nodes.iter().map(|node| wait_until_applied(&cluster, *node, shown_ms))).await;
        took.push(now() - began);
    }
    show(took);
}
