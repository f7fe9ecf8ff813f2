//! The emergency service: one living node is enough to accept an emergency, and support handles it
//! at any node.

use crate::support::commands::{BackgroundCommand, run};
use crate::support::follower::Follower;
use crate::support::nodes::{Cluster, PHONE, hansom, table_from};
use crate::support::people::Caller;
use crate::support::tokens::{self, Issuer};
use proto::{IncidentId, RiderId};
use serde_json::{Value, json};
use std::process::Command;
use testkit::{Response, Ride, SQUARE, eventually, north_of};

/// Returns the body of a phone with one tap.
fn tap(n: u32) -> Value {
    let caller = json!({ "name": "ada", "phone": PHONE });
    json!({ "entries": [{ "n": n, "at_ms": 1_700_000_000_000_u64 + u64::from(n),
        "raised": { "lat": 40.758, "lng": -73.985, "caller": caller } }] })
}

fn incident(number: u128) -> String {
    format!("/v1/sos/{}", IncidentId::from_raw(number))
}

impl Cluster {
    /// Sends a request to the emergency service of a node that may still start, until its disk has
    /// the change.
    async fn stored(&self, node: u64, what: &str, body: &Value) -> Response {
        eventually(&format!("node {node} has stored {what}"), async || {
            let response = self.request_sos(node, what).json(body).try_send().await?;
            (!response.is_retryable() && response.json["copies"] != 0).then_some(response)
        })
        .await
    }

    /// Waits until every node that runs shows an incident with these values.
    async fn wait_on_all_nodes(&self, path: &str, wanted: &[(&str, Value)]) {
        for node in self.running() {
            eventually(&format!("node {node} shows {path} with {wanted:?}"), async || {
                let shown = self.get(node, path).await;
                wanted.iter().all(|(field, value)| shown.json[*field] == *value).then_some(())
            })
            .await;
        }
    }
}

#[tokio::test]
async fn one_restarted_node_of_five_accepts_an_emergency_alone() {
    let mut cluster = Cluster::start(5, &[]).await;
    (1..=5).for_each(|node| cluster.kill(node));
    cluster.spawn(4);
    let path = incident(1);
    let response = cluster.stored(4, &format!("POST {path}"), &tap(0)).await;
    assert_eq!((&response.json["state"], &response.json["copies"]), (&json!("OPEN"), &json!(1)));
    assert_eq!(response.json["missing"], json!([]), "{}", response.text);
    let ready = cluster.request(4, "GET /readyz").try_send().await;
    assert!(ready.is_none_or(|ready| ready.status == 503), "a node alone has no quorum");
    let shown = cluster.request_sos(4, &format!("GET {path}")).send().await.expect(200);
    assert_eq!(shown.json["caller"]["name"], "ada", "{}", shown.text);

    // The emergency is on disk, so it survives another kill, and the other nodes fetch it.
    cluster.kill(4);
    (1..=5).for_each(|node| cluster.spawn(node));
    cluster.wait_until_converged().await;
    cluster.wait_on_all_nodes(&path, &[("taps", json!(1)), ("state", json!("OPEN"))]).await;
}

#[tokio::test]
async fn what_two_nodes_accepted_apart_is_merged_and_no_agent_closes_an_unseen_tap() {
    let mut cluster = Cluster::start(3, &[]).await;
    let path = incident(2);
    let raise = format!("POST {path}");
    let acknowledge = format!("POST {path}/acknowledge");
    // Each of two nodes runs while the others are down.
    cluster.kill(2);
    cluster.kill(3);
    cluster.stored(1, &raise, &tap(0)).await;
    let taken = cluster.stored(1, &acknowledge, &json!({})).await.expect(201);
    assert_eq!(taken.json["state"], "ACKNOWLEDGED", "{}", taken.text);
    cluster.kill(1);
    cluster.spawn(2);
    let apart = cluster.stored(2, &raise, &tap(1)).await;
    assert_eq!(apart.json["missing"], json!([0]), "{}", apart.text);

    cluster.spawn(1);
    cluster.spawn(3);
    cluster.wait_until_converged().await;
    cluster.wait_on_all_nodes(&path, &[("taps", json!(2)), ("state", json!("ACKNOWLEDGED"))]).await;
    let close = format!("POST {path}/close");
    let blind = cluster.request(3, &close).json(&json!({ "taps": 1 })).send().await;
    blind.problem(409, "INCIDENT_RAISED_AGAIN");
    let seen = json!({ "taps": 2, "reason": "a false alarm" });
    cluster.request(3, &close).json(&seen).send().await.expect(201);
    cluster.wait_on_all_nodes(&path, &[("state", json!("CLOSED"))]).await;
}

#[tokio::test]
async fn support_takes_over_and_closes_an_emergency_on_the_command_line() {
    let issuer = Issuer::new();
    let cluster = tokens::cluster(&issuer).await;
    let as_role = |role: &str, subject: &str, arguments: &str| -> Command {
        let mut command = hansom();
        command.args(["sos", "--node", &format!("http://{}", cluster.http(cluster.any()))]);
        command.args(arguments.split_whitespace());
        command.env("HANSOM_TOKEN", issuer.token(role, Some(subject)));
        command
    };
    let support = async |arguments: &str| {
        let (status, out, stderr) = run(as_role("support", "eve", arguments)).await;
        assert_eq!(status, 0, "`{arguments}` printed: {out}{stderr}");
        assert!(!out.contains('\u{1b}'), "the name of the caller moves the cursor: {out:?}");
        out
    };
    let ada = RiderId::of_name("ada").to_string();
    let mut watch = BackgroundCommand::start(as_role("support", "eve", "watch"));
    let raise = "raise --at 40.7580,-73.9855 --name ada\u{1b}[2J --plate TAXI-1";
    let mut phone = BackgroundCommand::start(as_role("rider", &ada, raise));
    let said = phone.wait_for_output(&["OPEN, stored on"]).await;
    let id = said.split_whitespace().next().unwrap();
    let shown =
        watch.wait_for_output(&[id, "OPEN", "ada [2J", &format!("hansom sos ack {id}")]).await;
    assert!(!shown.contains('\u{1b}'), "{shown:?}");

    let (status, out, stderr) = run(as_role("rider", &ada, "list")).await;
    assert_eq!((status, out.as_str()), (1, ""), "a rider sees no emergencies");
    assert!(stderr.contains("FORBIDDEN"), "{stderr}");

    cluster.wait_on_all_nodes(&format!("/v1/sos/{id}"), &[("verified", json!(true))]).await;
    assert!(support("list").await.contains(id));
    assert!(support(&format!("ack {id}")).await.contains("ACKNOWLEDGED"));
    support(&format!("note {id} on-the-way")).await;
    let close = format!("hansom sos close {id} --taps 1");
    watch.wait_for_output(&["ACKNOWLEDGED", &close]).await;
    cluster.wait_on_all_nodes(&format!("/v1/sos/{id}"), &[("agent", json!("eve"))]).await;
    eventually("the details have the note and the car", async || {
        let shown = support(&format!("show {id}")).await;
        (shown.contains("on-the-way (eve") && shown.contains("TAXI-1")).then_some(())
    })
    .await;
    assert!(support(&format!("close {id} --taps 1 --reason safe")).await.contains("CLOSED"));
    cluster.wait_on_all_nodes(&format!("/v1/sos/{id}"), &[("state", json!("CLOSED"))]).await;

    let (status, out, _) = phone.ended().await;
    assert!(status == 0 && out.contains(&format!("{id} is closed")), "{out}");
    watch.wait_for_output(&["CLOSED"]).await;
    assert_eq!(watch.interrupt().await.0, 0);
    assert!(!support("list").await.contains(id), "the list has no closed ones");
    assert!(support("list --state closed").await.contains(id));
}

#[tokio::test]
async fn the_command_line_also_lists_the_emergencies_after_the_first_page() {
    let cluster = Cluster::start(1, &[]).await;
    for number in 1..=101 {
        cluster.stored(1, &format!("POST {}", incident(number)), &tap(0)).await;
    }
    let mut command = hansom();
    command.args(["sos", "list", "--node", &format!("http://{}", cluster.http(1))]);
    let (status, out, stderr) = run(command).await;
    assert!(status == 0 && out.ends_with("\n101 shown\n"), "{out}{stderr}");
}

#[tokio::test]
async fn callers_without_a_token_do_not_hide_one_who_has_a_token() {
    let issuer = Issuer::new();
    let cluster = tokens::cluster(&issuer).await;
    let node = cluster.any();
    let ada = RiderId::of_name("ada").to_string();
    let by_ada = format!("Bearer {}", issuer.token("rider", Some(&ada)));
    // A phone can claim any time, also one in the future.
    let late = json!({ "entries": [{ "n": 0, "at_ms": 4_000_000_000_000_u64, "raised": {} }] });
    for (number, bearer, body) in
        [(4, by_ada.as_str(), tap(0)), (5, "", late.clone()), (6, "", late)]
    {
        let raise = format!("POST {}", incident(number));
        let sent = cluster.request_sos(node, &raise).header("authorization", bearer).json(&body);
        sent.send().await.expect(201);
    }
    let mut listed = Vec::new();
    let mut path = "/v1/sos?limit=1".to_owned();
    loop {
        let page = cluster.get(node, &path).await.expect(200).json;
        listed.push(page["incidents"][0]["incident_id"].clone());
        let Some(cursor) = page["next_cursor"].as_str() else { break };
        path = format!("/v1/sos?limit=1&cursor={cursor}");
    }
    assert_eq!(listed, [4, 6, 5].map(|number| json!(IncidentId::from_raw(number).to_string())));
}

#[tokio::test]
async fn a_rider_learns_that_a_driver_who_has_arrived_is_elsewhere() {
    let cluster = Cluster::start(1, &[]).await;
    let far = north_of(SQUARE, 900.0);
    let driver = cluster.free_driver_at(1, "dee", far).await;
    let rider = cluster.rider_at(1, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let trip = cluster.accept(&driver).await;
    let mut stream = Follower::open(&cluster, 1, &booking, None).await;
    let coming = stream.until_near(&cluster, &driver, far).await;
    assert!(coming.data["safety_check"].is_null(), "{}", coming.data);
    cluster.step(&driver, &trip, &["arrive"]).await;
    stream.until("trip DRIVER_ARRIVED").await;
    let there = stream.until_near(&cluster, &driver, far).await;
    assert_eq!(there.data["safety_check"], "NOT_STARTED", "{}", there.data);
}

#[tokio::test]
async fn support_learns_of_a_rider_who_does_not_answer_whether_they_are_safe() {
    let cluster = Cluster::start(3, &[]).await;
    cluster.set_policy(json!({ "safety_answer_ms": 1_000 })).await;
    let Ride { driver, rider, booking, trip, .. } = cluster.assigned_ride(2).await;
    cluster.step(&driver, &trip, &["start"]).await;
    let mut stream = Follower::open(&cluster, 3, &booking, None).await;
    stream.until("booking SNAPSHOT").await;
    // The destination is 2 km to the north.
    cluster.ping(&driver, north_of(SQUARE, -9_000.0)).await;
    let question = stream.until("booking SAFETY_CHECK").await;
    assert_eq!(question.data["safety_check"], "DETOUR", "{}", question.data);

    // Entries replicate in any order. So a node may list the incident because of another node's
    // task for support, before it has the tap.
    let reported = eventually("support sees the rider at another node", async || {
        let list = cluster.get(3, "/v1/sos").await.expect(200);
        list.json["incidents"].get(0).filter(|incident| incident["raised_at_ms"] != 0).cloned()
    })
    .await;
    assert_eq!(reported["verified"], false, "{reported}");
    assert!(reported["name"].as_str().unwrap().starts_with("ada"), "{reported}");
    let incident = format!("/v1/sos/{}", reported["incident_id"].as_str().unwrap());
    let notes = async |text: &str| {
        eventually(&format!("{incident} has a note: {text}"), async || {
            let details = cluster.get(3, &incident).await.expect(200);
            details.json["notes"].to_string().contains(text).then_some(details.json)
        })
        .await
    };
    let details = notes("does not answer").await;
    assert_eq!(details["caller"]["trip_id"], trip, "{details}");

    let response = format!("/v1/trips/{trip}/safety-check");
    let safe = cluster.post(&response, Caller::Rider(&rider), &json!({ "safe": true })).await;
    assert_eq!(safe.expect(200).json, json!({}));
    notes("answers that").await;
    // Later they need help. A repeated request reports it once.
    let help = async || {
        let responded =
            cluster.post(&response, Caller::Rider(&rider), &json!({ "safe": false })).await;
        responded.expect(200).text("incident_id")
    };
    let called = help().await;
    assert_eq!(help().await, called);
    let wanted = [("verified", json!(true)), ("rider_id", json!(rider)), ("taps", json!(1))];
    cluster.wait_on_all_nodes(&format!("/v1/sos/{called}"), &wanted).await;
}

#[tokio::test]
async fn the_settings_are_read_again_at_sighup() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("sos.json");
    std::fs::write(&file, r#"{ "dial": { "caller": "110" } }"#).unwrap();
    let cluster = Cluster::start(1, &[&table_from("emergencies", &file)]).await;
    let dials = async |number: &str| {
        eventually(&format!("apps dial {number}"), async || {
            let settings = cluster.request_sos(1, "GET /v1/sos/settings").send().await.expect(200);
            (settings.json["dial"] == number).then_some(())
        })
        .await;
    };
    dials("110").await;
    std::fs::write(&file, r#"{ "dial": { "caller": "911" } }"#).unwrap();
    cluster.send_sighup(1);
    dials("911").await;
}
