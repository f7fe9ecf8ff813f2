//! What apps read first: flags, texts and the launch screen. Operators change them as documents,
//! and every node has the change.
//!
//! This measures how long the launch screen takes while the owner of the place is silent:
//! `HANSOM_LAUNCHES=100 cargo test --release --features slow-tests --test processes -- --nocapture
//! first_screen_comes`

use crate::support::nodes::Cluster;
use serde_json::{Value, json};
use sim_processes::stats::Distribution;
use testkit::{SQUARE, eventually, now_ms};

/// Number of responses in a run that is no measurement.
const LAUNCHES: usize = 1;
/// Longest time until a response, in milliseconds. A loaded machine needs far longer than the
/// 400 ms of the node.
const LATENCY_MAX_MS: f64 = 5_000.0;

impl Cluster {
    /// Sets a document for the first time. Waits until the response to `what` has a word of it, at
    /// all nodes.
    async fn set_first(&self, name: &str, body: &Value, what: &str, word: &str) {
        let set = self.request(1, &format!("PUT /v1/documents/{name}"));
        let set = set.json(&json!({ "version": 0, "body": body })).send().await;
        // A repeated request is refused if the first one has set the document.
        assert!([200, 409].contains(&set.status), "{}", set.text);
        for node in self.running() {
            eventually(&format!("node {node} uses {name}"), async || {
                let response = self.request(node, what).send().await;
                response.text.contains(word).then_some(())
            })
            .await;
        }
    }

    async fn launch(&self, node: u64, rider: &str) -> Value {
        let what = format!("GET /v1/launch?lat={}&lng={}", SQUARE.0, SQUARE.1);
        self.request(node, &what).rider(rider).send().await.expect(200).json
    }
}

#[tokio::test]
async fn apps_read_flags_texts_and_their_first_screen_at_any_node() {
    // With the longer timers of other tests, a search waits for a silent owner beyond the deadline
    // of its part.
    let mut cluster = Cluster::start_alone(3, &[]).await;
    // The rider's partition must go back to its node at the end of the test.
    cluster.wait_until_balanced().await;
    let rider = cluster.rider_at(3, "ada").await;
    let flag = |rules: Value| {
        json!({
            "variants": { "on": true, "off": false }, "default": "off", "owner": "apps",
            "expires": "2999-12-31", "rules": rules,
        })
    };
    let flags = json!({
        "chat": flag(json!([{ "variant": "on" }])),
        "new-map": flag(json!([{ "share_pct": { "on": 50 } }])),
    });
    let all = "POST /ofrep/v1/evaluate/flags";
    cluster.set_first("flags", &flags, all, "chat").await;
    let texts = json!({ "hello": "Oi, {name}", "problem.BAD_COORDINATE": "Lugar inválido" });
    cluster.set_first("texts.pt", &texts, "GET /v1/texts/pt", "hello").await;

    // All nodes give one person the same values, also if a backend requests them.
    let by_header = cluster.request(1, all).rider(&rider).json(&json!({})).send().await.expect(200);
    let context = json!({ "context": { "targetingKey": rider, "plan": "free" } });
    let by_key = cluster.request(2, all).json(&context).send().await.expect(200);
    assert_eq!(by_header.json, by_key.json);
    let chat =
        json!({ "key": "chat", "value": true, "variant": "on", "reason": "TARGETING_MATCH" });
    assert_eq!(by_key.json["flags"][0], chat);
    assert_eq!(by_key.json["flags"][1]["reason"], "SPLIT");
    let again = cluster.request(3, all).header("if-none-match", by_key.header("etag"));
    again.json(&context).send().await.expect(304);
    let one = |key: &str| cluster.request(1, &format!("{all}/{key}"));
    assert_eq!(one("chat").json(&json!({})).send().await.expect(200).json, chat);
    let unknown = one("chit").json(&json!({})).send().await.expect(404).json;
    assert_eq!(
        (&unknown["key"], &unknown["errorCode"]),
        (&json!("chit"), &json!("FLAG_NOT_FOUND"))
    );
    for body in [json!({}), json!({ "context": { "lat": "north" } })] {
        let code = one("new-map").json(&body).send().await.expect(400).json["errorCode"].clone();
        assert!(["TARGETING_KEY_MISSING", "INVALID_CONTEXT"].contains(&code.as_str().unwrap()));
    }

    let texts = cluster.get(1, "/v1/texts/pt-BR").await.expect(200);
    assert_eq!(
        (&texts.json["locale"], &texts.json["texts"]["hello"]),
        (&json!("pt"), &json!("Oi, {name}"))
    );
    let again =
        cluster.request(2, "GET /v1/texts/pt").header("if-none-match", texts.header("etag"));
    again.send().await.expect(304);
    let nowhere =
        cluster.request(3, "GET /v1/cars?lat=91&lng=0").header("accept-language", "pt-BR");
    let nowhere = nowhere.send().await;
    nowhere.problem(400, "BAD_COORDINATE");
    assert_eq!(nowhere.text("title"), "Lugar inválido");

    cluster.free_driver_at(1, "dee", SQUARE).await;
    let booking = cluster.book(&rider, SQUARE).await;
    // A record that takes longer than 250 ms is missing.
    let launch = eventually("all parts are there in time", async || {
        let launch = cluster.launch(2, &rider).await;
        let is_whole = launch.as_object()?.values().all(|part| part.get("ok").is_some());
        is_whole.then_some(launch)
    })
    .await;
    assert_eq!(launch["can_book"]["ok"]["code"], "RIDER_HAS_ACTIVE_BOOKING", "{launch:#}");
    assert_eq!(launch["current"]["ok"]["booking_id"], booking);
    assert_eq!(launch["to_rate"], json!({ "ok": null }));
    assert_eq!(launch["places"]["ok"].as_array().map(Vec::len), Some(2), "{launch:#}");
    assert_eq!(launch["flags"]["ok"], by_key.json);
    let types = launch["rides"]["ok"].as_array().unwrap();
    assert!(types.len() > 1 && types.iter().all(|ride| ride["from_minor"].as_u64() > Some(0)));

    // While the leader of the rider's partition is silent, the other parts are still there. They
    // also have a deadline, so a busy machine gets several tries.
    eventually("only the parts of the silent leader are missing", async || {
        (cluster.owner(&rider).await == 3).then_some(())?;
        cluster.pause(3);
        let launch = cluster.launch(1, &rider).await;
        cluster.resume(3);
        let has = |part: &str| launch[part].get("ok").is_some();
        let has_others = ["city", "rides", "cars", "flags"].into_iter().all(has);
        (has_others && !has("can_book")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_first_screen_comes_soon_although_the_owner_of_the_place_is_silent() {
    let launches = std::env::var("HANSOM_LAUNCHES").map_or(LAUNCHES, |it| it.parse().unwrap());
    let mut cluster = Cluster::start(3, &[]).await;
    let place = format!("{},{}", SQUARE.0, SQUARE.1);
    let silent = cluster.owner(&place).await;
    let requested = silent % 3 + 1;
    let rider = cluster.rider_at(requested, "ada").await;
    let mut took_ms = Vec::new();
    for _ in 0..launches {
        cluster.pause(silent);
        let began_ms = now_ms();
        let launch = cluster.launch(requested, &rider).await;
        took_ms.push((now_ms() - began_ms) as f64);
        cluster.resume(silent);
        assert!(launch["city"]["ok"].is_object(), "{launch:#}");
        // The others may have taken over its cells, if the pause was long.
        cluster.wait_until_converged().await;
        eventually("the owner is back", async || {
            (cluster.owner(&place).await == silent).then_some(())
        })
        .await;
    }
    let Distribution { p50, p95, max, n, .. } = Distribution::of(took_ms);
    println!("launch screen beside a silent owner: median {p50} ms, p95 {p95} ms of {n}");
    assert!(max < LATENCY_MAX_MS, "{max} ms");
}
