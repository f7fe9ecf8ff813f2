//! The sink of events with a real PostgreSQL server. It has each message once, although the server
//! and a node die during rides.

use crate::support::events::wait_for_sink_cursors;
use crate::support::nodes::{Cluster, table_from};
use crate::support::postgres::{PASSWORD, Server};
use crate::support::test_lock::ClusterPermit;
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use std::fs;
use tempfile::NamedTempFile;
use testkit::{SQUARE, eventually};

impl Server {
    /// Returns the stored messages in the order of their partitions.
    fn messages(&self) -> Option<Vec<Value>> {
        let sql = "SELECT json_agg(data ORDER BY partition, log_index, n) FROM hansom_events";
        serde_json::from_str(&self.query(sql)).ok().map(comparable)
    }
}

/// Removes the ids of the predecessors. Each reader may get another one for its first messages.
fn comparable(mut messages: Vec<Value>) -> Vec<Value> {
    for message in &mut messages {
        message.as_object_mut().unwrap().remove("previous_event_id").unwrap();
    }
    messages
}

/// Returns the messages of all three partitions, as the cluster has them.
async fn messages(cluster: &Cluster) -> Vec<Value> {
    let mut all = Vec::new();
    for partition in 1..=3 {
        let path = format!("/v1/events?after=evt_{partition}_0_0&wait_s=0");
        let page = cluster.get(cluster.any(), &path).await.expect(200).json;
        all.extend(comparable(page["events"].as_array().unwrap().clone()));
    }
    all
}

#[tokio::test]
async fn postgresql_has_each_message_once_although_it_dies_and_a_node_too() {
    let turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let credentials = NamedTempFile::new().unwrap();
    fs::write(&credentials, format!("hansom:{PASSWORD}")).unwrap();
    let sinks = NamedTempFile::new().unwrap();
    let certificate = server.directory.path().join("data/server.crt");
    let (port, certificate) = (&server.port, certificate.display());
    let sink = json!([{
        "name": "db", "kind": "postgresql", "credentials": { "file": credentials.path() }, "start": "oldest",
        "address": format!("postgresql://127.0.0.1:{port}/postgres?sslrootcert={certificate}"),
    }]);
    fs::write(&sinks, sink.to_string()).unwrap();
    let flags = [&table_from("sinks", sinks.path()), "--partitions=3"];
    let mut cluster = Cluster::start_in(turn, 3, &flags, HeaderMap::new()).await;
    wait_for_sink_cursors(&cluster, "db").await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    for name in ["ada", "bob"] {
        cluster.ping(&driver, SQUARE).await;
        let rider = cluster.rider_at(2, name).await;
        cluster.book(&rider, SQUARE).await;
        let trip = cluster.accept(&driver).await;
        if name == "ada" {
            server.run("pg_ctl stop -D data -m immediate");
        } else {
            // It may have sent messages whose cursor is not stored yet.
            cluster.kill(2);
        }
        cluster.step(&driver, &trip, &["start", "end"]).await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
        if name == "ada" {
            server.run("pg_ctl start -D data -l log");
        }
    }
    let expected = messages(&cluster).await;
    let stored = eventually("the database has all messages", async || {
        server.messages().filter(|stored| stored.len() >= expected.len())
    })
    .await;
    assert_eq!(stored, expected);
    let completed = "SELECT count(*), count(completed_at), count(total_minor) FROM hansom_trips";
    assert_eq!(server.query(completed), "2|2|2");
    let assigned = "SELECT count(*), count(assigned_at), count(cancelled_at) FROM hansom_bookings";
    assert_eq!(server.query(assigned), "2|2|0");
    let requests = "SELECT count(*), count(wait), min(outcome) FROM hansom_requests";
    assert_eq!(server.query(requests), "2|2|COMPLETED");
    // The sizing guide reads the bills of expired rides in this way.
    let bills = "SELECT count(data -> 'fare'), count(DISTINCT booking_id) FROM hansom_events \
                 WHERE topic = 'trip.completed'";
    assert_eq!(server.query(bills), "2|2");

    // As after a backup was restored.
    server.query("DELETE FROM hansom_events WHERE topic = 'trip.started'");
    assert_eq!(server.messages().map(|left| left.len()), Some(expected.len() - 2));
    let again =
        cluster.request(cluster.any(), "PUT /v1/sinks/db/cursor").json(&json!({ "at_ms": 0 }));
    again.send().await.expect(200);
    eventually("all was sent again", async || {
        let sink = cluster.get(cluster.any(), "/v1/sinks/db").await.expect(200).json;
        let partitions = sink["partitions"].as_array()?;
        let is_sent = partitions.len() == 3 && partitions.iter().all(|one| one["lag_ms"] == 0);
        is_sent.then_some(())
    })
    .await;
    assert_eq!(server.messages(), Some(expected), "missing rows are added, and no others");
    requests_count_once_and_a_day_reads_only_its_rows(&server);
}

/// Adds 60 days of events to the database of a sink. In each variant, a rider asks every quarter of
/// an hour, and their first driver cancels. In `on`, a quarter of the replacements find no car.
/// Each rider in `off` also books a ride for later, which they cancel.
fn requests_count_once_and_a_day_reads_only_its_rows(server: &Server) {
    server.query(
        "TRUNCATE hansom_events;
        INSERT INTO hansom_events
        SELECT 1, i, row_number() OVER (PARTITION BY i), topic,
            timestamptz '2030-01-01 00:00Z' + i * interval '450 s' + after_s * interval '1 s',
            prefix || i, 1, data || jsonb_build_object('variants', jsonb_build_object('wide-search', variant))
        FROM generate_series(0, 11519) AS i,
        LATERAL (SELECT CASE i % 2 WHEN 0 THEN 'on' ELSE 'off' END AS variant) AS flag,
        LATERAL (VALUES
            (true, 0, 'a', 'booking.created', '{}'::jsonb),
            (true, 9, 'a', 'booking.cancelled', jsonb_build_object('cancelled_by', 'DRIVER', 'replaced_by', 'b' || i)),
            (true, 9, 'a', 'booking.replaced', jsonb_build_object('replaced_by', 'b' || i)),
            (true, 9, 'b', 'booking.created', jsonb_build_object('replaces', 'a' || i)),
            (i % 8 = 0, 90, 'b', 'booking.expired', '{}'),
            (i % 8 > 0, 120, 'b', 'trip.arrived', '{}'),
            (i % 8 > 0, 400, 'b', 'trip.completed', '{}'),
            (i % 2 = 1, 0, 'c', 'booking.created', jsonb_build_object('pickup_at_ms', 1900000000000)),
            (i % 2 = 1, 5, 'c', 'booking.cancelled', jsonb_build_object('cancelled_by', 'RIDER'))
        ) AS event (happens, after_s, prefix, topic, data)
        WHERE happens ORDER BY i",
    );
    server.query("VACUUM ANALYZE hansom_events");
    let documented = include_str!("../../docs/reference/policy.md")
        .split("```")
        .find(|it| it.contains("hansom_requests"));
    let results = server.query(documented.unwrap().trim_start_matches("sql"));
    assert_eq!(results, "off|5760|0|00:02:00\non|5760|25|00:02:00");

    let day = "FROM hansom_requests WHERE created_at >= '2030-01-09 00:00Z' AND created_at < '2030-01-10 00:00Z'";
    let cancellations = format!("SELECT count(*), count(cancelled_by), sum(replacements) {day}");
    assert_eq!(server.query(&cancellations), "288|96|192");
    let plan = server.query(&format!("EXPLAIN SELECT * {day}"));
    assert!(plan.contains("hansom_events_time") && !plan.contains("Seq Scan"), "{plan}");
}
