//! Two people edit one record, and a rider changes their ride for later.

use crate::firm::Firm;
use serde_json::{Value, json};
use testkit::{Client, Response, SQUARE, booking_body, merged, text};

/// Sends an edit that has seen `record`.
async fn edit(by: &Client, key: &str, record: &Value, what: &str, body: &Value) -> Response {
    let version = format!("\"{}\"", text(&record["version"]));
    by.with_key(key).with_header("if-match", &version).send(what, body).await
}

fn for_later(firm: &Firm, hours: u64) -> Value {
    let at = api::rfc3339(proto::WallMs(firm.now_ms() + hours * 3_600_000));
    merged(booking_body(SQUARE), json!({ "pickup_at": at }))
}

#[tokio::test]
async fn the_second_of_two_edits_of_one_version_is_refused_and_the_first_can_be_repeated() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let (ada, dee) = (office.rider("ada").await, office.free_driver("dee", SQUARE).await);
    let booking = office.book_with(&ada, &for_later(&firm, 2)).await;
    let [rider, driver, booking] = [
        format!("/v1/riders/{ada}"),
        format!("/v1/drivers/{dee}"),
        format!("/v1/bookings/{booking}"),
    ];
    let credit = json!({ "kind": "CREDIT", "amount_minor": 568, "currency": "EUR" });
    for (path, what, body) in [
        (&rider, format!("PATCH {rider}"), json!({ "name": "Ada Berg" })),
        (&driver, format!("PATCH {driver}"), json!({ "name": "Dee Berg" })),
        (&driver, format!("POST {driver}/adjustments"), credit),
        (&booking, format!("PATCH {booking}"), json!({ "note": "Guide dog" })),
    ] {
        let seen = office.read(path).await;
        for _ in 0..2 {
            let first = edit(&office, &what, &seen, &what, &body).await;
            assert!(first.status < 300, "{what}: {}", first.text);
        }
        let second = edit(&office, &format!("other {what}"), &seen, &what, &body).await;
        second.problem(412, "RECORD_CHANGED");
    }
    assert_eq!(office.read(&driver).await["balances"][0]["balance_minor"], 568);

    let (replace, later) = (format!("POST {booking}/replace"), for_later(&firm, 3));
    let seen = office.read(&booking).await;
    office.patch(&booking, &json!({ "agreed_minor": 1_500 })).await.ok();
    edit(&office, "old", &seen, &replace, &later).await.problem(412, "RECORD_CHANGED");
    let unread = json!({ "version": "none" });
    edit(&office, "bad", &unread, &replace, &later).await.problem(400, "BAD_REQUEST");
    edit(&office, "new", &office.read(&booking).await, &replace, &later).await.expect(201);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_rider_changes_their_own_booking_until_it_has_a_driver() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let ada = office.rider("ada").await;
    office.rider("eve").await;
    let replace = async |name: &str, booking: &str, body: &Value| {
        firm.user("rider", name).post(&format!("/v1/bookings/{booking}/replace"), body).await
    };
    let first = office.book_with(&ada, &for_later(&firm, 2)).await;
    replace("eve", &first, &for_later(&firm, 3)).await.problem(403, "UNAUTHORIZED");
    let now = replace("ada", &first, &booking_body(SQUARE)).await.expect(201).json;
    assert!(now["replaces"] == first && now["by_staff"] != true, "{now}");

    let dee = office.free_driver("dee", SQUARE).await;
    office.accept(&dee).await;
    let refused = replace("ada", &text(&now["booking_id"]), &for_later(&firm, 3)).await;
    refused.problem(409, "BOOKING_ALREADY_ASSIGNED");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_driver_whose_devices_are_removed_goes_off_duty() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let dee = office.free_driver("dee", SQUARE).await;
    office.send(&format!("DELETE /v1/logins/{dee}"), &Value::Null).await.expect(204);
    assert_eq!(office.read(&format!("/v1/drivers/{dee}")).await["status"], "offline");
    firm.node.stop().await;
}
