//! Strangers who flood a node, and callers who get through all the same.

use crate::support::nodes::{Cluster, hansom};
use crate::support::skip::has_loopback_range;
use crate::support::test_lock::ClusterPermit;
use crate::support::tokens::{Issuer, authorization, cluster_with};
use futures_util::future::join_all;
use serde_json::{Value, json};
use sim_processes::nodes::process::KillOnDrop;
use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;
use std::time::Duration;
use testkit::{
    Request, Response, SQUARE, WAIT_TIMEOUT, booking_body, eventually, free_address, now_ms,
};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{interval, timeout};

const STRANGER: [u8; 4] = [127, 0, 0, 2];
const CALLER: [u8; 4] = [127, 0, 0, 3];

/// Opens connections from the stranger's address, and sends nothing.
async fn idle(to: SocketAddr, count: usize) -> Vec<TcpStream> {
    let mut open = Vec::new();
    for _ in 0..count {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((STRANGER, 0).into()).unwrap();
        open.push(socket.connect(to).await.unwrap());
    }
    open
}

fn client_at(address: [u8; 4]) -> reqwest::ClientBuilder {
    reqwest::Client::builder().no_proxy().timeout(WAIT_TIMEOUT).local_address(IpAddr::from(address))
}

fn tap(n: u32, raised: &Value) -> Value {
    json!({ "entries": [{ "n": n, "raised": raised }] })
}

#[tokio::test]
async fn a_caller_gets_through_idle_connections_and_a_flood_of_fake_emergencies() {
    /// The stranger's connections that send, and the time between two requests of each.
    const SENDERS: u32 = 50;
    const SEND_INTERVAL: Duration = Duration::from_millis(50);
    if !has_loopback_range() {
        return;
    }
    let issuer = Issuer::new();
    let keys = format!("--auth-keys={}", issuer.keys().display());
    let headers = authorization(&issuer.token("operator", None));
    let cluster = Cluster::start_in(ClusterPermit::acquire_exclusive(), 1, &[&keys], headers).await;
    let at = cluster.sos(1);
    // A node that made no room would serve nobody until these time out, which takes longer than
    // any wait here.
    let _idle =
        timeout(WAIT_TIMEOUT, idle(at, 10_000)).await.expect("the node accepts connections");

    let (sent, is_over) = (Cell::new(0_u32), Cell::new(false));
    let stranger = client_at(STRANGER).build().unwrap();
    let flood = join_all((0..SENDERS).map(|_| async {
        let mut ticks = interval(SEND_INTERVAL);
        while !is_over.get() {
            ticks.tick().await;
            sent.update(|sent| sent + 1);
            let fake = stranger.post(format!("http://{at}/v1/sos/x{}", sent.get()));
            if let Ok(response) = fake.send().await {
                let _body = response.bytes().await;
            }
        }
    }));
    let token = issuer.token("rider", Some("ada"));
    let calls = async {
        let began = now_ms();
        let mut slowest = 0;
        for n in 1..=10 {
            eventually("the flood goes on", async || (sent.get() >= 500 * n).then_some(())).await;
            // A caller with a token even gets through at the stranger's own address.
            for (name, from, token) in [("a", CALLER, ""), ("b", STRANGER, token.as_str())] {
                let call =
                    client_at(from).build().unwrap().post(format!("http://{at}/v1/sos/{name}{n}"));
                let requested = now_ms();
                let response =
                    call.bearer_auth(token).json(&tap(0, &json!({}))).send().await.unwrap();
                slowest = slowest.max(now_ms() - requested);
                assert_eq!(response.status(), 201, "call {name}{n}");
            }
        }
        is_over.set(true);
        (slowest, u64::from(sent.get()) * 1_000 / (now_ms() - began))
    };
    let (_, (slowest, per_second)) = tokio::join!(flood, calls);
    println!("{per_second} fake emergencies a second; the slowest call took {slowest} ms");

    // The stranger has got 16 places. Support closes them together, with the anonymous calls.
    let support = format!("Bearer {}", issuer.token("support", Some("sam")));
    let close =
        cluster.request_sos(1, "POST /v1/sos/anonymous/close").header("authorization", &support);
    let closed = close.json(&json!({ "reason": "a flood", "older_than_s": 0 })).send().await;
    assert_eq!(
        closed.json["closed"],
        16 + 10 + 2,
        "two of ada's are beyond the limit: {}",
        closed.text
    );

    // A closed one that opens again takes a place too.
    let status = async |id: &str, n| {
        eventually("the rate of requests allows it", async || {
            let request = stranger.post(format!("http://{at}/v1/sos/{id}"));
            let response = request.json(&tap(n, &json!({}))).send().await.ok()?;
            let status = response.status();
            (!response.text().await.ok()?.contains("from this sender")).then_some(status)
        })
        .await
    };
    for n in 0..16 {
        assert_eq!(status(&format!("y{n}"), 0).await, 201);
    }
    assert_eq!(status("a1", 1).await, 429);
}

#[tokio::test]
async fn a_restarted_node_reaches_its_peers_through_silent_connections() {
    if !has_loopback_range() {
        return;
    }
    let mut cluster = Cluster::start(3, &[]).await;
    let _idle = join_all([1, 2].map(|node| idle(cluster.peer(node), 1_200))).await;
    cluster.kill(3);
    cluster.restart(3).await;

    // A node that reaches no peer says so.
    cluster.kill(1);
    cluster.kill(2);
    eventually("the node is not ready", async || {
        (cluster.request(3, "GET /readyz").status().await == 503).then_some(())
    })
    .await;
    [1, 2].into_iter().for_each(|node| cluster.spawn(node));
    cluster.wait_until_converged().await;
}

#[tokio::test]
async fn support_sees_the_records_of_a_caller_and_a_stranger_changes_nothing() {
    let issuer = Issuer::new();
    let cluster = cluster_with(&issuer, &[]).await;
    let send = async |what: &str, body: Value| {
        cluster.request(cluster.any(), what).json(&body).send().await
    };
    let ada = json!({ "name": "Ada", "external_id": "ada", "phone": "+12025550100" });
    let ada = send("POST /v1/riders", ada).await.expect(201).text("rider_id");
    let contacts = json!({ "emergency_contacts": [{ "name": "Bo", "phone": "+12025550101" }] });
    send(&format!("PUT /v1/riders/{ada}/contact"), contacts).await.expect(200);
    let vehicle = json!({ "type": "SEDAN", "plate": "AB 123" });
    let dee =
        json!({ "name": "Dee", "external_id": "dee", "vehicle": vehicle, "kyc_verified": true });
    let dee = send("POST /v1/drivers", dee).await.expect(201).text("driver_id");
    send(&format!("POST /v1/drivers/{dee}/online"), json!({})).await.expect(200);
    cluster.ping(&dee, SQUARE).await;
    cluster.wait_until_found(&dee, SQUARE, "online").await;
    cluster.book(&ada, SQUARE).await;
    let trip = cluster.accept(&dee).await;
    cluster.step(&dee, &trip, &["start"]).await;

    let by = async |token: &str, what: &str, body: Value| -> Response {
        let request = cluster.request_sos(1, what).token(token);
        request.json(&body).send().await
    };
    let (of_ada, support) =
        (issuer.token("rider", Some("ada")), issuer.token("support", Some("sam")));
    let here = json!({ "lat": 41.1498, "lng": -8.6125 });
    by(&of_ada, "POST /v1/sos/1", tap(0, &here)).await.expect(201);
    let shown = async || by(&support, "GET /v1/sos/1", Value::Null).await.expect(200).json;
    let caller = eventually("the records are added", async || {
        Some(shown().await["caller"].clone()).filter(Value::is_object)
    })
    .await;
    let fields = ["name", "phone", "trip_id", "other_name", "plate"].map(|field| &caller[field]);
    assert_eq!(fields, ["Ada", "+12025550100", &trip, "Dee", "AB 123"], "{caller}");
    assert_eq!(caller["contacts"][0]["phone"], "+12025550101");

    let elsewhere = json!({ "lat": 1.0, "lng": 1.0 });
    let lies = json!({ "entries": [
        { "n": 99_990, "raised": { "caller": { "name": "Eve" } } },
        { "n": 99_998, "safe": true },
        { "n": 99_999, "position": elsewhere },
    ] });
    let receipt = by("", "POST /v1/sos/1", lies).await.expect(200);
    assert!(receipt.json["address"].is_null(), "{}", receipt.text);
    let now = shown().await;
    assert_eq!((&now["name"], &now["safe"]), (&json!("Ada"), &json!(false)), "{now}");
    assert_eq!(
        (&now["position"]["lat"], &now["unverified_position"]["lat"]),
        (&here["lat"], &json!(1.0))
    );

    // These tokens prove nobody's emergency.
    let year_ago = format!("--expires-at={}", now_ms() / 1_000 - 365 * 86_400);
    let others = [issuer.sign(&year_ago, "rider", Some("ada")), issuer.token("service", None)];
    for (id, token) in (2..).zip(others) {
        by(&token, &format!("POST /v1/sos/{id}"), tap(0, &here)).await.expect(201);
        let details = by(&support, &format!("GET /v1/sos/{id}"), Value::Null).await;
        assert_eq!(details.json["verified"], false, "{}", details.text);
    }
}

/// The node has tokens, but no cluster key, and nobody reads its log.
#[tokio::test]
async fn a_single_node_has_no_public_secret_and_does_not_wait_for_its_log() {
    let _permit = ClusterPermit::acquire();
    let issuer = Issuer::new();
    let client = reqwest::Client::builder().no_proxy().timeout(WAIT_TIMEOUT).build().unwrap();
    let bearer = format!("Bearer {}", issuer.token("operator", None));
    let request = |at, what: &str| Request::new(&client, at, what).header("authorization", &bearer);
    let start = async |tariff: &str| {
        let (data, at) = (tempfile::tempdir().unwrap(), free_address());
        let mut node = hansom();
        node.args([
            "node",
            "--single",
            "--partitions=1",
            "--sos=127.0.0.1:0",
            "--http",
            &at.to_string(),
        ]);
        node.arg(format!("--set=policy.tariff={{ {tariff} }}"));
        node.args(["--peer", &free_address().to_string(), "--auth-keys"]).arg(issuer.keys());
        node.arg("--data-dir").arg(data.path());
        let node = KillOnDrop(node.stderr(Stdio::piped()).spawn().unwrap());
        let is_ready =
            async || (request(at, "GET /readyz").try_send().await?.status == 200).then_some(());
        eventually("the node is ready", is_ready).await;
        let ada =
            request(at, "POST /v1/riders").json(&json!({ "name": "Ada", "external_id": "ada" }));
        (node, data, at, ada.send().await.expect(201).text("rider_id"))
    };
    let (_one, _data, at, ada) = start("base_minor=250").await;
    let (_other, _data, forger, _) =
        start("base_minor=0,per_distance_minor=0,per_minute_minor=0,minimum_minor=0").await;

    // A quote that was sealed without the node's own secret does not set the price.
    let mut new_booking = booking_body(SQUARE);
    let quotes =
        request(forger, "POST /v1/quotes").rider(&ada).json(&new_booking).send().await.expect(200);
    new_booking["quote"] = quotes.json["rides"][1]["quote"].clone();
    assert_eq!(quotes.json["rides"][1]["expected_minor"], 0, "{}", quotes.text);
    let forged = request(at, "POST /v1/bookings").rider(&ada).json(&new_booking).send().await;
    assert!(forged.json["estimated_fare_minor"].as_u64() > Some(0), "{}", forged.text);

    // Each request writes a line, and a pipe takes 64 KiB.
    for _ in 0..600 {
        request(at, &format!("DELETE /v1/riders/{ada}/ban")).send().await.expect(200);
    }
    request(at, "GET /healthz").send().await.expect(200);
}
