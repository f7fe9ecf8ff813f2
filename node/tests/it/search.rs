//! Tests of the search for people, bookings and trips, and of what operators see and do.

use crate::support::{complete, insist, new_booking, request, solo, text, until};
use serde_json::{Value, json};
use std::net::SocketAddr;

/// Returns the results of all partitions.
async fn search(at: SocketAddr, text: &str) -> Value {
    complete(at, "POST", "/v1/search", json!({ "text": text })).await["results"].take()
}

async fn register(at: SocketAddr, kind: &str, person: Value) -> String {
    let (status, person) = insist(at, "POST", &format!("/v1/{kind}s"), &[], person).await;
    assert_eq!(status, 201, "{person}");
    text(&person[format!("{kind}_id")])
}

#[tokio::test]
async fn an_operator_finds_people_by_what_they_know_of_them() {
    let node = solo().await;
    let at = node.http();
    let ada = json!({ "name": "Ada Lovelace", "external_id": "18151210", "phone": "+1 555 0142" });
    let ada = register(at, "rider", ada).await;
    let car = json!({ "type": "SEDAN", "plate": "B MW 1234" });
    let dee = json!({ "name": "Dee Lovett", "phone": "+1 815 1210", "vehicle": car });
    let dee = register(at, "driver", dee).await;
    let fang = register(at, "rider", json!({ "name": "王芳" })).await;
    let me = [("x-user-id", ada.as_str())];
    let (status, booking) =
        insist(at, "POST", "/v1/bookings", &me, new_booking(40.75, -73.98)).await;
    assert_eq!(status, 201, "{booking}");
    let booking = text(&booking["booking_id"]);

    let ada =
        |by: &str| json!({ "kind": "rider", "id": ada, "label": "Ada Lovelace", "matched": by });
    let dee =
        |by: &str| json!({ "kind": "driver", "id": dee, "label": "Dee Lovett", "matched": by });
    let fang = json!({ "kind": "rider", "id": fang, "label": "王芳", "matched": "name" });
    let booked = json!({ "kind": "booking", "id": booking, "label": "PENDING", "matched": "id" });
    let id = |person: Value| text(&person["id"]);
    for (text, results) in [
        ("0142", vec![ada("phone")]),
        ("001 5550142", vec![ada("phone")]),
        ("bmw-1234", vec![dee("plate")]),
        (" LOVE ", vec![ada("name"), dee("name")]),
        ("王芳", vec![fang]),
        // An external id may look like a phone number.
        ("18151210", vec![ada("external_id"), dee("phone")]),
        (&*id(ada("id")), vec![ada("id")]),
        (&*id(dee("id")), vec![dee("id")]),
        (&*booking, vec![booked]),
        ("rdr_0000000000000", vec![]),
        ("lace", vec![]),
    ] {
        assert_eq!(search(at, text).await, json!(results), "{text}");
    }

    for (text, part) in [
        ("1", "2 to 256"),
        ("  1  ", "2 to 256"),
        (&*"1".repeat(257), "2 to 256"),
        ("rdr_142", "13 digits"),
        ("trp_142", "26 digits"),
    ] {
        let body = json!({ "text": text }).to_string();
        let response = request(at, "POST", "/v1/search", &[], &body).await;
        assert_eq!(response.status(), 400, "{text}");
        let problem: Value = response.json().await.unwrap();
        assert!(problem["detail"].as_str().unwrap().contains(part), "{text}: {problem}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_search_that_finds_too_many_shows_the_first_ones() {
    let node = solo().await;
    let at = node.http();
    for n in (0..21).rev() {
        register(at, "rider", json!({ "name": format!("Robert {n:02}") })).await;
    }
    let expected: Vec<String> = (0..20).map(|n| format!("Robert {n:02}")).collect();
    let body = json!({ "text": "robert" });
    // The response says that it lacks results, also if a partition was late.
    until("the first ones of all partitions are shown", || async {
        let (status, found) = insist(at, "POST", "/v1/search", &[], body.clone()).await;
        assert_eq!((status, &found["partial"]), (200, &json!(true)), "{found}");
        let results = found["results"].as_array().unwrap().iter();
        results.map(|result| text(&result["label"])).eq(expected.iter().cloned())
    })
    .await;
    node.stop().await;
}

#[tokio::test]
async fn an_operator_sees_why_a_person_is_banned_and_the_person_does_not() {
    let node = solo().await;
    let at = node.http();
    let ada = register(at, "rider", json!({ "name": "ada" })).await;
    let car = json!({ "type": "SEDAN" });
    let dee = register(at, "driver", json!({ "name": "dee", "vehicle": car })).await;
    for (party, may, header, id) in [
        ("riders", "can_book", "x-user-id", &ada),
        ("drivers", "can_accept_bookings", "x-driver-id", &dee),
    ] {
        let ban = json!({ "for_s": 60, "reason": "rude to Bob" });
        let path = format!("/v1/{party}/{id}/ban");
        assert_eq!(insist(at, "PUT", &path, &[], ban).await.0, 200);
        let path = format!("/v1/{party}/{id}/{may}");
        let (_, office) = insist(at, "GET", &path, &[], Value::Null).await;
        assert_eq!(office["ban_reason"], "rude to Bob", "{office}");
        let (_, own) = insist(at, "GET", &path, &[(header, id.as_str())], Value::Null).await;
        assert_eq!((&own["allowed"], &own["ban_reason"]), (&json!(false), &Value::Null), "{own}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_booking_that_an_operator_cancels_is_no_strike_for_its_rider() {
    let node = solo().await;
    let at = node.http();
    let set = json!({ "version": 0, "set": { "strikes_max": 1 } });
    assert_eq!(insist(at, "PATCH", "/v1/policy", &[], set).await.0, 200);
    until("the policy is in force", || async {
        let (_, listed) = insist(at, "GET", "/v1/documents", &[], Value::Null).await;
        let documents = listed["documents"].as_array();
        documents.is_some_and(|all| all.iter().any(|it| it["name"] == "policy"))
    })
    .await;
    let ada = register(at, "rider", json!({ "name": "ada" })).await;
    let me = [("x-user-id", ada.as_str())];
    let nobody: &[(&str, &str)] = &[];
    for (by, headers) in [("SYSTEM", nobody), ("RIDER", &me[..])] {
        // A banned rider could not book again.
        let (status, booking) =
            insist(at, "POST", "/v1/bookings", &me, new_booking(40.75, -73.98)).await;
        assert_eq!(status, 201, "{booking}");
        let path = format!("/v1/bookings/{}/cancel", text(&booking["booking_id"]));
        let reason = json!({ "reason": "no car came" });
        let (status, cancelled) = insist(at, "POST", &path, headers, reason).await;
        assert_eq!((status, &cancelled["cancelled_by"]), (200, &json!(by)), "{cancelled}");
        assert_eq!(cancelled["cancellation_reason"], "no car came", "{cancelled}");
    }
    let may = format!("/v1/riders/{ada}/can_book");
    until("the rider is banned for the booking that they cancelled", || async {
        insist(at, "GET", &may, &[], Value::Null).await.1["code"] == "RIDER_BANNED"
    })
    .await;
    node.stop().await;
}
