//! Staff do their daily work with tokens that allow little else.

use crate::support::tokens::{Issuer, cluster_with};
use serde_json::{Value, json};
use testkit::{SQUARE, booking_body, eventually};

#[tokio::test]
async fn a_dispatcher_support_and_an_accountant_need_no_rights_of_an_operator() {
    let issuer = Issuer::new();
    let cluster = cluster_with(&issuer, &[]).await;
    cluster.enable_card_payments().await;
    let dee = cluster.free_driver_at(1, "dee", SQUARE).await;
    let bearer =
        |role: &str| format!("Bearer {}", issuer.token(role, Some(&format!("{role}@example.com"))));
    let [dispatcher, support, accountant] = ["dispatcher", "support", "accountant"].map(bearer);
    let by = |who: &str, what: &str, body: Value| {
        cluster.request(1, what).header("authorization", who).json(&body)
    };

    // A dispatcher takes a call, and ends the ride of a driver whose phone is dead.
    let ada = by(&dispatcher, "POST /v1/riders", json!({ "name": "Ada" })).send().await;
    let ada = ada.expect(201).text("rider_id");
    let mut new_booking = booking_body(SQUARE);
    new_booking["payment_method"] = "CASH".into();
    let booking =
        by(&dispatcher, "POST /v1/bookings", new_booking).rider(&ada).send().await.expect(201);
    let trip = cluster.accept(&dee).await;
    for (step, body) in
        [("start", json!({})), ("end", json!({})), ("cash", json!({ "paid": false }))]
    {
        by(&dispatcher, &format!("POST /v1/trips/{trip}/{step}"), body)
            .driver(&dee)
            .send()
            .await
            .expect(200);
    }

    // Support looks at it, and releases the earnings. The accountant pays them out.
    for path in [
        format!("riders/{ada}"),
        format!("bookings/{}", booking.text("booking_id")),
        format!("trips/{trip}"),
    ] {
        by(&support, &format!("GET /v1/{path}"), Value::Null).send().await.expect(200);
    }
    let hold = eventually("the earnings are held", async || {
        by(&support, "GET /v1/holds", Value::Null).send().await.expect(200).json["holds"]
            .get(0)
            .cloned()
    })
    .await;
    let adjust = format!("POST /v1/drivers/{dee}/adjustments");
    let release = json!({ "kind": "RELEASE", "trip_id": trip });
    let payout =
        json!({ "kind": "PAYOUT", "amount_minor": hold["amount_minor"], "currency": "EUR" });
    by(&dispatcher, &adjust, release.clone()).send().await.expect(403);
    by(&support, &adjust, release).send().await.expect(201);
    by(&support, &adjust, payout.clone()).send().await.expect(403);
    let paid = by(&accountant, &adjust, payout).send().await.expect(201);
    let list =
        by(&accountant, &adjust.replace("POST", "GET"), Value::Null).send().await.expect(200);
    assert_eq!(list.json["adjustments"][1]["by"], "support@example.com", "{}", list.text);

    // The log says who has changed what, under the trace id of the response.
    let is_it =
        |line: &&str| line.contains(paid.header("x-trace-id")) && line.contains("accountant@");
    eventually("the change is logged", async || cluster.read_log(1).lines().find(is_it).map(drop))
        .await;

    let change = json!({ "version": 1, "set": { "offer_ttl_ms": 9_000 } });
    for who in [&dispatcher, &support, &accountant] {
        for what in [
            "PATCH /v1/policy",
            "POST /v1/cluster/nodes/n1/drain",
            "PUT /v1/documents/flags",
            "GET /v1/events",
        ] {
            by(who, what, change.clone()).send().await.expect(403);
        }
    }
    by(&accountant, "GET /v1/sos", Value::Null).send().await.expect(403);
    by(&dispatcher, "GET /v1/sos", Value::Null).send().await.expect(200);
}
