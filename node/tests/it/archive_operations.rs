//! What operators see of the archive database, and how they adopt it.

use crate::support::{Disks, TestNode, environment, solo, solo_in};
use api::sse::Parser;
use forwarding::random::SeededRandom;
use ledger::replicated::OffloadSettings;
use ledger::{ArchiveCondition, MemoryArchive};
use node::NodeDeps;
use proto::WallMs;
use proto::archive::{Adoption, ArchiveDatabase as _, OFFLOADED_CLASSES, Series};
use serde_json::{Value, json};
use std::sync::Arc;
use testkit::{eventually, note_seen};

const ADOPT: &str = "/v1/cluster/archive/adopt";

/// Waits until the node has checked the database, and has this problem. Returns its warnings about
/// the database, as `hansom ring` gets them.
async fn warnings_at(node: &TestNode, problem: Option<&str>) -> String {
    let mut stream = node.request("GET /v1/live?layers=nodes").stream().await;
    let mut parser = Parser::for_live_map();
    let event = eventually(&format!("the problem is {problem:?}"), async || {
        parser.push(&stream.chunk().await.unwrap().unwrap()).unwrap();
        let event: Value = serde_json::from_str(&parser.pop_named("nodes")?.data).unwrap();
        let status = &event["nodes"][0]["archive"];
        note_seen(&status.to_string());
        let is_reached = status["problem"] == json!(problem)
            && (problem.is_some() || status["unchecked_series"] == 0);
        is_reached.then_some(event)
    })
    .await;
    let warnings = event["warnings"].as_array().unwrap().iter();
    warnings.filter(|it| it["kind"] == "ARCHIVE").map(|it| it["text"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn an_operator_sees_why_uploads_are_paused_and_adopts_the_database() {
    let database = MemoryArchive::default();
    database.adopt(77, Adoption::IfUnowned).await.unwrap();
    database.set_condition(ArchiveCondition::Down);
    let archive = Some(OffloadSettings {
        database: Arc::new(database.clone()),
        local_ms: 86_400_000,
        rng: Arc::new(SeededRandom::from_seed(1)),
    });
    let node = solo_in("", NodeDeps { archive, ..environment(&Disks::default(), 1) }).await;

    let warning = warnings_at(&node, Some("failed")).await;
    assert!(warning.contains("archive") && warning.contains("connection refused"), "{warning}");
    let refused = node.request(&format!("POST {ADOPT}")).json(&json!({})).send_once().await;
    assert_eq!(refused.status, 503, "{}", refused.text);

    database.set_condition(ArchiveCondition::Healthy);
    let warning = warnings_at(&node, Some("other_owner")).await;
    assert!(warning.contains("hansom archive adopt"), "{warning}");
    let metrics = node.get("/metrics").await.text;
    for line in [r#"archive_problem{kind="other_owner"} 1"#, r#"archive_problem{kind="failed"} 0"#]
    {
        assert!(metrics.contains(line), "no {line} in {metrics}");
    }

    node.post(ADOPT, &json!({})).await.expect(200);
    assert_eq!(warnings_at(&node, None).await, "");
    let series = Series { group: proto::GroupId(1), class: OFFLOADED_CLASSES[0] };
    let cursor = database.status(series, WallMs(0)).await.unwrap().cursor.unwrap();
    assert_eq!(cursor.owner.cluster, node.inner.ledger().member().cluster_id.0);
    node.stop().await;
}

#[tokio::test]
async fn a_node_without_an_archive_database_cannot_adopt_one() {
    let node = solo("").await;
    node.post(ADOPT, &json!({})).await.refused(404, "table `archive`");
    assert!(!node.get("/metrics").await.text.contains("hansom_archive_problem{"));
    node.stop().await;
}
