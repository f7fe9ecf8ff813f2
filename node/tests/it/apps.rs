//! What a cluster does about apps and staff: lowest versions, experiments, and who took a step.

use crate::firm::Firm;
use crate::tracking::ride;
use serde_json::{Value, json};
use testkit::{Client, column, text, until};

const PHONE: &str = "+358401230001";

#[tokio::test]
async fn an_old_app_finishes_its_trip_but_cannot_launch_book_or_go_online() {
    let firm = Firm::open(r#"--set=policy.app_versions_min=["app/4.2"]"#).await;
    let (ada, dee) = (firm.rider("ada", PHONE).await, firm.driver("dee", 0).await);
    let (of_ada, of_dee) = (firm.user("rider", &ada), firm.user("driver", &dee));
    let send = async |user: &Client, version: &str, what: &str, body: Value| {
        let response =
            user.with_header("x-app-version", version).with_key(what).send(what, &body).await;
        assert_eq!(
            response.status == 422,
            response.json["code"] == "UPDATE_REQUIRED",
            "{response:?}"
        );
        response.status
    };
    let launch = "GET /v1/launch?lat=40.75&lng=-73.98";
    firm.user("rider", &ada).book_with(&ada, &ride(0, 900, json!({}))).await;
    let trip = firm.user("driver", &dee).accept(&dee).await;
    assert_eq!(send(&of_ada, "app/4.1", launch, json!(null)).await, 200, "during the ride");
    let fix = json!({ "lat": 40.75, "lng": -73.98, "ts": firm.now_ms() + 1 });
    let ping = format!("POST /v1/drivers/{dee}/location");
    assert!(send(&of_dee, "app/4.1", &ping, fix).await < 300);
    for step in ["arrive", "start", "end"] {
        let what = format!("POST /v1/trips/{trip}/{step}");
        assert_eq!(send(&of_dee, "app/4.1", &what, json!({})).await, 200, "{step}");
    }

    let online = format!("POST /v1/drivers/{dee}/online");
    for (user, what, body, served) in [
        (&of_ada, launch, json!(null), 200),
        (&of_dee, online.as_str(), json!({}), 200),
        (&of_ada, "POST /v1/bookings", ride(0, 900, json!({})), 201),
    ] {
        assert_eq!(send(user, "app/4.1", what, body.clone()).await, 422, "{what}");
        for version in ["app/4.10", "app/four", "other/1"] {
            assert_eq!(send(user, version, what, body.clone()).await, served, "{version} {what}");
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
    firm.operator().set_document("flags", 0, &flags).await.ok();
    let mut told = Vec::new();
    for n in 0..8 {
        let rider = firm.customer(&format!("rider {n}"), PHONE).await;
        let (user, context) = (firm.user("rider", &rider), json!({ "context": {} }));
        let flag = user.post("/ofrep/v1/evaluate/flags/new-map", &context).await.ok();
        firm.user("rider", &rider).book_with(&rider, &ride(0, 900, json!({}))).await;
        told.push((rider, text(&flag["variant"])));
    }
    assert!(told.iter().any(|(_, variant)| *variant != told[0].1), "both variants occur");
    let created = async || firm.operator().events("&topic=booking.created").await;
    until("all bookings are events", async || created().await.len() == told.len()).await;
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
    firm.user("rider", &ada).book_with(&ada, &ride(0, 900, json!({}))).await;
    let trip = firm.user("driver", &dee).accept(&dee).await;
    firm.user("driver", &dee).step(&dee, &trip, &["arrive"]).await;
    firm.user("dispatcher", "pat").post(&format!("/v1/trips/{trip}/start"), &json!({})).await.ok();
    firm.user("dispatcher", "dora").step(&dee, &trip, &["end"]).await;

    let authors = async |user: Client| {
        let trip = user.read(&format!("/v1/trips/{trip}")).await;
        column(&trip["transitions"], "staff")
    };
    assert_eq!(authors(firm.user("support", "sam")).await, json!([null, null, "pat", "dora"]));
    for user in [firm.user("rider", &ada), firm.user("driver", &dee)] {
        assert_eq!(authors(user).await, json!([null, null, null, null]));
    }
    firm.node.stop().await;
}
