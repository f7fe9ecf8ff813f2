//! Clients with tokens. Each can do only what its role allows, at any node.

use crate::support::commands::run;
use crate::support::nodes::{Cluster, HANSOM, hansom, number, previous_release};
use crate::support::test_lock::ClusterPermit;
use crate::support::tokens::{Issuer, authorization, cluster, cluster_with};
use futures_util::future::join_all;
use reqwest::header::AUTHORIZATION;
use serde_json::json;
use std::path::Path;
use testkit::{
    Phone, Request, Response, SQUARE, WAIT_TIMEOUT, booking_body, eventually, free_address, now_ms,
};

async fn send(
    cluster: &Cluster,
    what: &str,
    token: &str,
    with: impl Fn(Request) -> Request,
) -> Response {
    with(cluster.request(cluster.any(), what).token(token)).send().await
}

#[tokio::test]
async fn metrics_at_an_address_of_their_own_are_not_advertised_to_clients() {
    let own = free_address();
    let cluster = Cluster::start(1, &[&format!("--metrics={own}")]).await;
    let response = cluster.get(1, "/metrics").await;
    response.problem(404, "NO_SUCH_PATH");
    let detail = response.json["detail"].as_str().unwrap();
    assert!(!detail.contains(&own.port().to_string()), "{detail}");
    let metrics = testkit::Client::new(own).get("/metrics").await;
    assert!(metrics.text.contains("hansom_"));
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "a table of requests")]
async fn each_role_can_do_only_what_it_is_allowed_to() {
    let issuer = Issuer::new();
    let cluster = cluster(&issuer).await;
    let name = |id: &str| id.to_owned();
    let ada = name(&proto::RiderId::of_name("ada").to_string());
    let bob = name(&proto::RiderId::of_name("bob").to_string());
    let dee = name(&proto::DriverId::of_name("dee").to_string());
    let of_ada = issuer.token("rider", Some(&ada));
    let of_bob = issuer.token("rider", Some(&bob));
    let of_dee = issuer.token("driver", Some(&dee));
    let gateway = issuer.token("gateway", None);
    let operator = issuer.token("operator", Some("olga@example.com"));
    let as_is = |request: Request| request;

    // Without a valid token, only the probes are served.
    for what in ["GET /v1/cluster", "POST /v1/riders", "GET /v1/nearby?lat=1&lng=1"] {
        let none = cluster.request(cluster.any(), what).header("authorization", "").send().await;
        none.problem(401, "UNAUTHENTICATED");
        assert_eq!(none.header("www-authenticate"), "Bearer");
        let bad = send(&cluster, what, "x.y.z", as_is).await;
        bad.problem(401, "UNAUTHENTICATED");
        assert!(!bad.text.contains("x.y.z"), "it repeats the token: {}", bad.text);
    }
    for probe in ["/healthz", "/readyz", "/metrics", "/docs/", "/v1/openapi.json"] {
        cluster.get(cluster.any(), probe).await.expect(200);
    }

    // Riders and drivers can register only themselves.
    let named = |name: &str| json!({ "name": name, "external_id": name });
    let register = "POST /v1/riders";
    send(&cluster, register, &of_ada, |a| a.json(&named("ada"))).await.expect(201);
    send(&cluster, register, &of_ada, |a| a.json(&named("bob"))).await.problem(403, "FORBIDDEN");
    send(&cluster, register, &gateway, |a| a.json(&named("bob"))).await.expect(201);
    let car = |kyc: bool| json!({ "name": "dee", "external_id": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": kyc });
    let register = "POST /v1/drivers";
    let vouched = send(&cluster, register, &of_dee, |a| a.json(&car(true))).await;
    vouched.problem(403, "FORBIDDEN");
    send(&cluster, register, &gateway, |a| a.json(&car(true))).await.expect(201);

    // In a ride, no party needs a header besides the token, and no other party's token works.
    let online = format!("POST /v1/drivers/{dee}/online");
    send(&cluster, &online, &of_ada, as_is).await.problem(403, "FORBIDDEN");
    send(&cluster, &online, &of_dee, as_is).await.expect(200);
    eventually("the ping is applied", async || {
        let fix = json!({ "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() });
        let what = format!("POST /v1/drivers/{dee}/location");
        let counts = send(&cluster, &what, &of_dee, |a| a.json(&fix)).await.expect(202);
        (counts.json["applied"] == 1).then_some(())
    })
    .await;
    let other = json!([{ "driver_id": proto::DriverId::of_name("eve").to_string(),
        "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() }]);
    let pings = "PUT /v1/drivers/location";
    send(&cluster, pings, &of_dee, |a| a.json(&other)).await.problem(403, "FORBIDDEN");
    send(&cluster, pings, &gateway, |a| a.json(&other)).await.expect(202);
    let book = "POST /v1/bookings";
    let body = booking_body(SQUARE);
    let for_bob = |request: Request| request.rider(&bob).json(&body);
    send(&cluster, book, &of_ada, for_bob).await.problem(403, "FORBIDDEN");
    let booking = send(&cluster, book, &of_ada, |a| a.json(&body)).await.expect(201);
    let booking = booking.text("booking_id");
    let read = format!("GET /v1/bookings/{booking}");
    send(&cluster, &read, &of_bob, as_is).await.problem(403, "FORBIDDEN");
    send(&cluster, &format!("{read}?stale_ok=true"), &of_bob, as_is)
        .await
        .problem(403, "FORBIDDEN");
    let explain = format!("{read}/explain");
    for other in [&of_ada, &of_dee] {
        send(&cluster, &explain, other, as_is).await.problem(403, "FORBIDDEN");
    }
    let follow = format!("{read}/stream");
    for other in [&of_bob, &of_dee] {
        send(&cluster, &follow, other, as_is).await.problem(403, "FORBIDDEN");
    }
    send(&cluster, &read, &of_ada, as_is).await.expect(200);
    let offer = eventually("an offer comes", async || {
        let what = format!("GET /v1/drivers/{dee}/offers");
        let offers = send(&cluster, &what, &of_dee, as_is).await.expect(200);
        offers.json["offers"][0]["offer_id"].as_str().map(ToOwned::to_owned)
    })
    .await;
    let accept = |request: Request| request.json(&json!({ "offer_id": offer }));
    let trip = send(&cluster, "POST /v1/trips/accept", &of_dee, accept).await.expect(201);
    let trip = trip.text("trip_id");
    send(&cluster, &read, &of_dee, as_is).await.expect(200);
    let read = format!("GET /v1/trips/{trip}");
    send(&cluster, &read, &of_bob, as_is).await.problem(403, "FORBIDDEN");
    for step in ["start", "end"] {
        let step = format!("POST /v1/trips/{trip}/{step}");
        send(&cluster, &step, &of_dee, as_is).await.expect(200);
    }
    send(&cluster, &read, &of_ada, as_is).await.expect(200);
    let pages = format!("GET /v1/riders/{ada}/bookings");
    send(&cluster, &pages, &of_bob, as_is).await.problem(403, "FORBIDDEN");
    let pages = send(&cluster, &pages, &of_ada, as_is).await.expect(200);
    assert_eq!(pages.json["bookings"][0]["status"], "COMPLETED");

    // Only operators can change the cluster.
    let drain = "POST /v1/cluster/nodes/77/drain";
    send(&cluster, drain, &gateway, as_is).await.problem(403, "FORBIDDEN");
    send(&cluster, drain, &operator, as_is).await.problem(404, "NODE_NOT_FOUND");

    // The audit trail says whose data staff have reached. It has nothing of what riders and drivers
    // do.
    let desk = issuer.token("dispatcher", None);
    let trail = format!("GET /v1/trips/{trip}/trail");
    for _ in 0..3 {
        cluster.request(1, &trail).token(&desk).send().await.expect(200);
    }
    let refund = format!("POST /v1/payments/{}/refunds", trip.replace("trp_", "pay_"));
    cluster.request(1, &refund).token(&desk).send().await.problem(403, "FORBIDDEN");
    let disguised = format!("GET /v1/riders/%72{}/can_book", &ada[1..]);
    cluster.request(1, &disguised).token(&desk).send().await.expect(200);
    let body =
        testkit::merged(booking_body(SQUARE), json!({ "agreed_minor": 777, "note": "side door" }));
    let request = cluster.request(1, "POST /v1/bookings").token(&desk).rider(&ada);
    let booked = request.json(&body).send().await.expect(201).text("booking_id");
    let logs = testkit::eventually("the booking has its record", async || {
        let logs: String =
            cluster.running().into_iter().map(|node| cluster.read_log(node)).collect();
        logs.contains(&booked).then_some(logs)
    })
    .await;
    let records: Vec<&str> =
        logs.lines().filter(|line| line.contains("audit: request by staff")).collect();
    let count = |parts: &[&str]| {
        records.iter().filter(|it| parts.iter().all(|part| it.contains(part))).count()
    };
    assert_eq!(count(&["/trail", "role=\"dispatcher\"", "result=\"OK\"", &ada]), 1, "{records:#?}");
    assert_eq!(count(&["/can_book", "role=\"dispatcher\"", &ada]), 1, "{records:#?}");
    assert_eq!(count(&["/refunds", "result=\"FORBIDDEN\"", &ada]), 1, "{records:#?}");
    assert_eq!(
        count(&[&booked, "agreed_minor=777", "fields=agreed_minor,", &ada]),
        1,
        "{records:#?}"
    );
    assert!(count(&["olga@example.com", "/v1/cluster/nodes/77/drain", "NODE_NOT_FOUND"]) > 0);
    assert_eq!([count(&["side door"]), count(&["/start"]), count(&["role=\"rider"])], [0; 3]);
}

#[tokio::test]
async fn the_audit_trail_names_each_listed_rider_once_and_the_fields_of_a_change() {
    let issuer = Issuer::new();
    let cluster = cluster_with(&issuer, &[]).await;
    let operator = issuer.token("operator", Some("olga"));
    let support = issuer.token("support", Some("sue"));
    let mut riders = Vec::new();
    for count in [24, 1, 0] {
        for _ in 0..count {
            let register = cluster.request(2, "POST /v1/riders").token(&operator);
            let rider = register.json(&json!({ "name": "Ada" })).send().await.text("rider_id");
            let book = cluster.request(2, "POST /v1/bookings").token(&operator).rider(&rider);
            book.json(&booking_body(SQUARE)).send().await.expect(201);
            riders.push(rider);
        }
        testkit::until("the list is complete", async || {
            let list = cluster.request(1, "GET /v1/bookings").token(&support).send().await.ok();
            list["bookings"].as_array().unwrap().len() == riders.len()
        })
        .await;
    }
    let change = cluster.request(1, &format!("PATCH /v1/riders/{}", riders[0])).token(&support);
    change.json(&json!({ "phone": "+12025550100" })).send().await.expect(200);
    let log = testkit::eventually("the change has its record", async || {
        Some(cluster.read_log(1)).filter(|log| log.contains("details=\"fields=phone\""))
    })
    .await;
    let reads: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("audit:") && line.contains("/v1/bookings"))
        .collect();
    for rider in &riders {
        assert_eq!(reads.iter().filter(|line| line.contains(rider)).count(), 1, "{reads:#?}");
    }
    assert!(
        reads.iter().all(|line| (1..=20).contains(&line.matches("rdr_").count())),
        "{reads:#?}"
    );
}

#[tokio::test]
async fn the_rate_limit_gives_a_retry_time_and_affects_no_other_caller() {
    let issuer = Issuer::new();
    let cluster = cluster_with(&issuer, &["--rate-per-subject=40"]).await;
    let ada = proto::RiderId::of_name("ada").to_string();
    let bob = proto::RiderId::of_name("bob").to_string();
    let of_ada = issuer.token("rider", Some(&ada));
    let of_bob = issuer.token("rider", Some(&bob));
    let read = format!("GET /v1/riders/{ada}");
    let request = || {
        let bearer = format!("Bearer {of_ada}");
        cluster.request(1, &read).header("authorization", bearer).send_once()
    };
    // One request after the other may be slower than the limit of 40 a second. More than eight at
    // once would be refused for another reason.
    let refused = eventually("ada is refused", async || {
        let responses = join_all((0..7).map(|_| request())).await;
        responses.into_iter().find(|response| response.status == 429)
    })
    .await;
    refused.problem(429, "RATE_LIMITED");
    let other = format!("GET /v1/riders/{bob}");
    send(&cluster, &other, &of_bob, |request| request).await.problem(404, "RIDER_NOT_FOUND");
    eventually("ada is served again", async || (request().await.status == 404).then_some(())).await;
}

#[tokio::test]
async fn a_revoked_token_fails_on_all_nodes_and_its_socket_closes() {
    let issuer = Issuer::new();
    let mut cluster = cluster(&issuer).await;
    let driver = cluster.driver_at(1, "dee").await;
    let stolen = issuer.token("driver", Some(&driver));
    let mut phone = Phone::open(&cluster.at(2).with_token(&stolen), &driver).await;
    phone.wait_for("off_duty").await;
    let what = format!("GET /v1/drivers/{driver}");
    let read = async |node, token: &str| cluster.request(node, &what).token(token).send().await;
    for node in 1..=3 {
        read(node, &stolen).await.expect(200);
    }

    let revocation = json!({ "role": "driver", "subject": driver });
    cluster.request(1, "POST /v1/revocations").json(&revocation).send().await.expect(204);
    let new = issuer.token("driver", Some(&driver));
    for node in 1..=3 {
        eventually("the token is refused", async || {
            (read(node, &stolen).await.status == 401).then_some(())
        })
        .await;
        read(node, &new).await.expect(200);
    }
    let why = "the token was revoked; sign in again".to_owned();
    assert_eq!(phone.closed_with().await, Some((1008, why)));

    // Without a quorum, a node restarts with what it knew.
    (1..=3).for_each(|node| cluster.kill(node));
    cluster.spawn(3);
    for (token, status) in [(&new, 200), (&stolen, 401)] {
        eventually("the restarted node tells the tokens apart", async || {
            let response = cluster.request(3, "GET /v1/cluster").token(token).try_send().await?;
            (response.status == status).then_some(())
        })
        .await;
    }

    // The token's owner may be the one who is locked out. They can call for help, even without a
    // quorum.
    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    cluster.request_sos(3, "POST /v1/sos/help").token(&stolen).json(&tap).send().await.expect(201);
    let agent = issuer.token("support", Some("sam"));
    let shown =
        cluster.request_sos(3, "GET /v1/sos/help").token(&agent).send().await.expect(200).json;
    assert_eq!((&shown["verified"], &shown["driver_id"]), (&json!(true), &json!(driver)));
}

#[tokio::test]
async fn a_socket_is_closed_when_its_token_has_run_out() {
    let issuer = Issuer::new();
    let cluster = cluster(&issuer).await;
    let driver = cluster.driver_at(1, "dee").await;
    let long = issuer.token("driver", Some(&driver));
    let mut lasting = Phone::open(&cluster.at(3).with_token(&long), &driver).await;
    let signed_s = now_ms() / 1_000;
    let short = issuer.token_for(8, "driver", Some(&driver));
    let mut phone = Phone::open(&cluster.at(2).with_token(&short), &driver).await;
    for phone in [&mut phone, &mut lasting] {
        phone.wait_for("off_duty").await;
    }
    assert_eq!(phone.recv().await, None);
    assert!(now_ms() / 1_000 >= signed_s + 7, "it was closed too early");
    assert_eq!(phone.closed_with().await, Some((1008, "the token has run out".to_owned())));
    lasting.send_text("still there?").await;
    assert_eq!(lasting.wait_for("error").await["code"], "BAD_REQUEST");
}

#[tokio::test]
async fn keys_are_rotated_without_a_restart_and_a_node_that_lags_is_named() {
    const DIFFER: &str = "hansom_settings_differ";
    let issuer = Issuer::new();
    let cluster = cluster(&issuer).await;
    let ring = "GET /v1/cluster";
    let old = issuer.token("operator", None);
    send(&cluster, ring, &old, |request| request).await.expect(200);
    issuer.new_key("second");
    let new = issuer.token("operator", None);
    send(&cluster, ring, &new, |request| request).await.problem(401, "UNAUTHENTICATED");
    let differing = async || {
        let metrics = cluster.get(1, "/metrics").await.expect(200).text;
        Vec::from_iter(metrics.lines().filter(|it| it.starts_with(DIFFER)).map(str::to_owned))
    };
    assert_eq!(differing().await, [""; 0]);
    [1, 2].into_iter().for_each(|node| cluster.send_sighup(node));
    eventually("the node that has missed the new key is named", async || {
        let mut ring = hansom();
        ring.args(["ring", "--node", &format!("http://{}", cluster.http(1))]);
        ring.env("HANSOM_TOKEN", &old);
        let (_, out, messages) = run(ring).await;
        (out + &messages).contains("differ in auth_keys: n1, n2 against n3").then_some(())
    })
    .await;
    assert_eq!(differing().await, [format!("{DIFFER}{{setting=\"auth_keys\"}} 1")]);
    cluster.send_sighup(3);
    eventually("all agree", async || differing().await.is_empty().then_some(())).await;
    for node in cluster.running() {
        for token in [&old, &new] {
            eventually(&format!("node {node} takes both"), async || {
                let bearer = format!("Bearer {token}");
                let request = cluster.request(node, ring).header("authorization", bearer);
                (request.send_once().await.status == 200).then_some(())
            })
            .await;
        }
    }
}

#[tokio::test]
async fn a_stream_ends_when_the_key_of_its_token_is_removed() {
    let issuer = Issuer::new();
    let cluster = cluster(&issuer).await;
    let rider = cluster.rider_at(1, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let first_key = std::fs::read(issuer.keys()).unwrap();
    issuer.new_key("second");
    cluster.send_sighup(2);
    let bearer = format!("Bearer {}", issuer.token("rider", Some(&rider)));
    let url = format!("http://{}/v1/bookings/{booking}/stream", cluster.http(2));
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let stream = eventually("a stream opens with the new key", async || {
        let stream = client.get(&url).header(AUTHORIZATION, &bearer).send().await.unwrap();
        (stream.status() == 200).then_some(stream)
    })
    .await;
    std::fs::write(issuer.keys(), first_key).unwrap();
    cluster.send_sighup(2);
    // After a minute, the stream would end with its booking.
    let rest = tokio::time::timeout(WAIT_TIMEOUT / 2, stream.bytes()).await;
    assert!(rest.is_ok(), "the stream is still open");
}

#[tokio::test]
async fn a_gateway_that_names_a_party_sees_what_that_party_may_see() {
    let issuer = Issuer::new();
    let cluster = cluster(&issuer).await;
    let gateway = issuer.token("gateway", None);
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.rider_at(2, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let offer = cluster.wait_for_offer(&driver).await;
    let read = format!("GET /v1/bookings/{booking}");
    let as_driver = |request: Request| request.driver(&driver);
    let seen = send(&cluster, &read, &gateway, as_driver).await.expect(200).json;
    assert_eq!(seen["offer_id"], offer["offer_id"], "only the offer: {seen}");
    let decline = format!("POST /v1/offers/{}/decline", offer["offer_id"].as_str().unwrap());
    send(&cluster, &decline, &gateway, as_driver).await.expect(200);
    eventually("the driver sees nothing of the booking", async || {
        (send(&cluster, &read, &gateway, as_driver).await.status == 403).then_some(())
    })
    .await;
    send(&cluster, &read, &gateway, |request| request).await.expect(200);
    let other = format!("GET /v1/riders/{rider}");
    send(&cluster, &other, &gateway, as_driver).await.problem(403, "FORBIDDEN");
    send(&cluster, &other, &gateway, |request| request.rider(&rider)).await.expect(200);

    // A banned rider sees no past booking, also not as a stream.
    let cancel = format!("POST /v1/bookings/{booking}/cancel");
    send(&cluster, &cancel, &gateway, |request| request.rider(&rider)).await.expect(200);
    let ban = json!({ "for_s": 60 });
    let operator = issuer.token("operator", None);
    let ban_rider = format!("PUT /v1/riders/{rider}/ban");
    send(&cluster, &ban_rider, &operator, |request| request.json(&ban)).await.expect(200);
    let of_rider = issuer.token("rider", Some(&rider));
    for what in [read.clone(), format!("{read}/stream")] {
        send(&cluster, &what, &of_rider, |request| request).await.problem(403, "FORBIDDEN");
        let as_rider = |request: Request| request.rider(&rider);
        send(&cluster, &what, &gateway, as_rider).await.problem(403, "FORBIDDEN");
    }
}

#[test]
fn a_public_node_without_keys_does_not_start() {
    let refused = hansom()
        .args(["node", "--single", "--http=0.0.0.0:0", "--http-advertised=10.1.2.3:80"])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(2), "{said}");
    assert!(
        said.contains("hansom token new-key") && said.contains("--insecure-dev-auth"),
        "{said}"
    );
    let nowhere = ["node", "--single", "--http=127.0.0.1:0", "--peer=127.0.0.1:0"];
    let data = tempfile::tempdir().unwrap();
    let mut node = hansom();
    node.args(nowhere).arg("--auth-keys=/nowhere/keys.json").arg("--data-dir").arg(data.path());
    let refused = node.output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && said.contains("/nowhere/keys.json"), "{said}");
}

#[tokio::test]
async fn a_port_without_tls_stops_a_new_cluster_but_not_one_that_is_upgraded() {
    let issuer = Issuer::new();
    let keys = format!("--auth-keys={}", issuer.keys().display());
    let headers = authorization(&issuer.token("operator", None));
    let mut cluster = Cluster::prepare(ClusterPermit::acquire(), 1, &[&keys], headers);
    let public = "--sos=0.0.0.0:0";
    cluster.set_own_flags(1, &["--single", public]);
    cluster.spawn(1);
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(status == 2 && log.contains("--sos would take tokens"), "{status}: {log}");

    // `tests/upgrade` brings the previous release, which asks for no TLS.
    let (previous, this) = (previous_release(), Path::new(HANSOM));
    let consent = (previous == this).then_some("--insecure-no-tls");
    cluster.set_own_flags(1, &Vec::from_iter(["--single", public].into_iter().chain(consent)));
    cluster.install(1, &previous);
    cluster.restart(1).await;
    cluster.stop(1).await;
    cluster.set_own_flags(1, &["--single", public]);
    cluster.install(1, this);
    cluster.restart(1).await;
    let mut ring = hansom();
    ring.args(["ring", "--node", &format!("http://{}", cluster.http(1))]);
    ring.env("HANSOM_TOKEN", issuer.token("operator", None));
    let (_, out, stderr) = run(ring).await;
    let words = Vec::from_iter(out.split_whitespace().chain(stderr.split_whitespace())).join(" ");
    assert!(words.contains("--tls-cert, so tokens reach"), "{words}");
}

async fn leader_of_group_0(cluster: &Cluster, node: u64) -> Option<u64> {
    let view = cluster.get(node, "/v1/cluster/partitions").await.json;
    number(&view["partitions"].as_array()?.iter().find(|it| it["group"] == 0)?["leader"])
}

#[tokio::test]
async fn staff_work_through_an_election_but_read_no_replica_of_a_node_that_is_cut_off() {
    let issuer = Issuer::new();
    let mut cluster = cluster(&issuer).await;
    cluster.wait_until_balanced().await;
    let old = leader_of_group_0(&cluster, 1).await.unwrap();
    let (node, other) = (old % 3 + 1, (old + 1) % 3 + 1);
    let ada = cluster.at(node).rider("ada").await;
    let [support, rider] = [("support", "eve"), ("rider", ada.as_str())]
        .map(|(role, subject)| cluster.at(node).with_token(&issuer.token(role, Some(subject))));
    let (read, live) = (format!("GET /v1/riders/{ada}?stale_ok=true"), "GET /v1/live?layers=nodes");
    let is_local =
        async || !support.request(&read).send().await.header("x-hansom-stale").is_empty();
    testkit::until("the replica has the rider", is_local).await;

    cluster.kill(old);
    testkit::until("group 0 has another leader", async || {
        assert_eq!(support.request("GET /v1/vehicles").status().await, 200);
        leader_of_group_0(&cluster, node).await.is_some_and(|new| new != old)
    })
    .await;

    cluster.kill(other);
    let is_refused = async || support.request(live).status().await == 503;
    testkit::until("the node doubts its revocations", is_refused).await;
    assert_eq!(support.request(&read).status().await, 503);
    assert_eq!(rider.request(&read).status().await, 200);
    let mut of_operator = cluster.request(node, live).stream().await;
    let mut events = Vec::new();
    while !String::from_utf8_lossy(&events).contains("event: nodes") {
        events.extend(of_operator.chunk().await.unwrap().expect("the stream stays open"));
    }
}
