//! What a cluster does about apps and staff: lowest versions, experiments, and who took a step.

use crate::firm::Firm;
use crate::support::{text, until};
use crate::tracking::ride;
use serde_json::{Value, json};

const PHONE: &str = "+358401230001";

#[tokio::test]
async fn an_old_app_finishes_its_trip_but_cannot_launch_book_or_go_online() {
    let firm = Firm::open(r#"--set=policy.app_versions_min=["app/4.2"]"#).await;
    let (ada, dee) = (firm.rider("ada", PHONE).await, firm.driver("dee", 0).await);
    let (of_ada, of_dee) = (firm.token("rider", &ada), firm.token("driver", &dee));
    let send = async |token: &str, version: &str, what: &str, body: Value| {
        let headers = [("x-app-version", version), ("idempotency-key", what)];
        let (status, response) = firm.send_with(token, &headers, what, body).await;
        assert_eq!(status == 422, response["code"] == "UPDATE_REQUIRED", "{response}");
        status
    };
    let launch = "GET /v1/launch?lat=40.75&lng=-73.98";
    firm.book(&ada, ride(0, 900, json!({}))).await;
    let trip = firm.accept(&dee).await;
    assert_eq!(send(&of_ada, "app/4.1", launch, json!(null)).await, 200, "during the ride");
    let fix = json!({ "lat": 40.75, "lng": -73.98, "ts": firm.now_ms() + 1 });
    let ping = format!("POST /v1/drivers/{dee}/location");
    assert!(send(&of_dee, "app/4.1", &ping, fix).await < 300);
    for step in ["arrive", "start", "end"] {
        let what = format!("POST /v1/trips/{trip}/{step}");
        assert_eq!(send(&of_dee, "app/4.1", &what, json!({})).await, 200, "{step}");
    }

    let online = format!("POST /v1/drivers/{dee}/online");
    for (token, what, body, served) in [
        (&of_ada, launch, json!(null), 200),
        (&of_dee, online.as_str(), json!({}), 200),
        (&of_ada, "POST /v1/bookings", ride(0, 900, json!({})), 201),
    ] {
        assert_eq!(send(token, "app/4.1", what, body.clone()).await, 422, "{what}");
        for version in ["app/4.10", "app/four", "other/1"] {
            assert_eq!(send(token, version, what, body.clone()).await, served, "{version} {what}");
        }
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn events_name_the_variant_that_the_flag_api_returned() {
    let firm = Firm::open("").await;
    let flag = |rule: Value| {
        json!({ "variants": { "on": true, "off": false }, "default": "off", "owner": "apps",
                "expires": "2999-01-01", "rules": [rule] })
    };
    let flags = json!({
        "new-map": flag(json!({ "share_pct": { "on": 50 } })),
        "chat": flag(json!({ "variant": "on" })),
    });
    firm.operate("PUT /v1/documents/flags", json!({ "version": 0, "body": flags })).await;
    let mut told = Vec::new();
    for n in 0..8 {
        let rider = firm.customer(&format!("rider {n}"), PHONE).await;
        let (token, context) = (firm.token("rider", &rider), json!({ "context": {} }));
        let flag = firm.ok(&token, "POST /ofrep/v1/evaluate/flags/new-map", context).await;
        firm.book(&rider, ride(0, 900, json!({}))).await;
        told.push((rider, text(&flag["variant"])));
    }
    assert!(told.iter().any(|(_, variant)| *variant != told[0].1), "both variants occur");
    let page = async |partition: u64| {
        let what =
            format!("GET /v1/events?topic=booking.created&wait_s=0&after=evt_{partition}_0_0");
        firm.operate(&what, json!(null)).await
    };
    let created = async || {
        let mut events = Vec::new();
        for partition in 1..=page(1).await["partitions"].as_u64().unwrap() {
            events.extend_from_slice(page(partition).await["events"].as_array().unwrap());
        }
        events
    };
    until("all bookings are events", || async { created().await.len() == told.len() }).await;
    let events = created().await;
    for (rider, variant) in &told {
        let event = events.iter().find(|event| event["rider_id"] == *rider).unwrap();
        assert_eq!(event["variants"], json!({ "new-map": variant }), "{event}");
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn only_staff_learn_which_of_them_took_a_step() {
    let firm = Firm::open("").await;
    let (ada, dee) = (firm.rider("ada", PHONE).await, firm.driver("dee", 0).await);
    firm.book(&ada, ride(0, 900, json!({}))).await;
    let trip = firm.accept(&dee).await;
    firm.step(&dee, &trip, "arrive").await;
    firm.ok(&firm.token("dispatcher", "pat"), &format!("POST /v1/trips/{trip}/start"), json!({}))
        .await;
    let (dora, for_dee) = (firm.token("dispatcher", "dora"), [("x-driver-id", dee.as_str())]);
    let end = format!("POST /v1/trips/{trip}/end");
    assert_eq!(firm.send_with(&dora, &for_dee, &end, json!({})).await.0, 200);

    let authors = async |token: String| {
        let trip = firm.ok(&token, &format!("GET /v1/trips/{trip}"), json!(null)).await;
        trip["transitions"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["staff"].clone())
            .collect::<Value>()
    };
    assert_eq!(authors(firm.token("support", "sam")).await, json!([null, null, "pat", "dora"]));
    for token in [firm.token("rider", &ada), firm.token("driver", &dee)] {
        assert_eq!(authors(token).await, json!([null, null, null, null]));
    }
    firm.node.stop().await;
}
