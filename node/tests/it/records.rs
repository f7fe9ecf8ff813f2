//! What a firm keeps for its licence and about complaints.

use crate::firm::Firm;
use crate::support::days_around_now;
use crate::tracking::ride;
use serde_json::{Value, json};

#[tokio::test]
async fn notes_are_for_staff_only_bounded_and_erased_with_their_person() {
    let firm = Firm::open("").await;
    let (office, pat) = (firm.operator(), firm.user("dispatcher", "pat"));
    let ada = office.rider("ada").await;
    let path = format!("/v1/riders/{ada}/notes");
    let booking = office.book_with(&ada, &ride(0, 2_000, json!({}))).await;
    let complaint = json!({ "text": "The car never came", "booking_id": booking });
    for _repeat in 0..2 {
        pat.with_key("once").post(&path, &complaint).await.expect(201);
    }
    let notes = firm.user("support", "sue").read(&path).await["notes"].take();
    let expected =
        testkit::merged(complaint, json!({ "author": "pat", "at_ms": notes[0]["at_ms"] }));
    assert_eq!(notes, json!([expected]));
    firm.user("rider", "ada").get(&path).await.expect(403);
    pat.as_rider(&ada).get(&path).await.expect(403);
    pat.post(&path, &json!({ "text": " " })).await.refused(400, "text");

    let dee = firm.driver("Dee", 50_000).await;
    let about_dee = format!("/v1/drivers/{dee}/notes");
    pat.post(&about_dee, &json!({ "text": "Was rude" })).await.expect(201);
    assert_eq!(pat.read(&about_dee).await["notes"][0]["text"], "Was rude");
    firm.user("driver", &dee).get(&about_dee).await.expect(403);

    for (length, is_cut) in [(280, Value::Null), (281, json!(true))] {
        let added = pat.post(&about_dee, &json!({ "text": "ж".repeat(length) })).await.expect(201);
        assert_eq!(added.json["is_cut"], is_cut);
    }

    for n in 1..400 {
        office.post(&path, &json!({ "text": n.to_string() })).await.expect(201);
    }
    office.post(&path, &json!({ "text": "one more" })).await.refused(400, "400 notes");
    let mut page = pat.read(&path).await;
    for newest in ["399", "299", "199"] {
        assert_eq!(page["notes"][0]["text"], newest);
        page = pat.read(&format!("{path}?cursor={}", testkit::text(&page["next_cursor"]))).await;
    }
    assert_eq!(page["notes"][99]["text"], "The car never came");
    assert_eq!(page["next_cursor"], Value::Null);

    office.post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.ok();
    office.delete(&format!("/v1/riders/{ada}")).await.ok();
    pat.get(&path).await.expect(404);
    assert_eq!(office.rider("ada").await, ada);
    assert_eq!(pat.read(&path).await["notes"], json!([]));
    firm.node.stop().await;
}

#[tokio::test]
async fn the_daybook_has_the_car_and_the_licences_of_each_job_and_riders_see_none() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let (ada, dee) = (firm.rider("Ada", "+358401230001").await, firm.driver("Dee", 0).await);
    let (path, driver) = (format!("/v1/drivers/{dee}"), firm.user("driver", &dee));
    let car = json!({ "type": "SEDAN", "plate": "ABC-123", "licence_number": "PHV 2" });
    for own in [json!({ "licence_number": "PHD 1" }), json!({ "vehicle": car })] {
        driver.patch(&path, &own).await.expect(403);
        office.patch(&path, &own).await.ok();
    }
    let call = ride(0, 2_000, json!({ "by_staff": true }));
    let booking = firm.user("dispatcher", "pat").book_with(&ada, &call).await;
    let trip = driver.accept(&dee).await;
    driver.step(&dee, &trip, &["start", "end"]).await;
    for seen in [format!("/v1/trips/{trip}"), format!("/v1/bookings/{booking}")] {
        let text = firm.user("rider", &ada).get(&seen).await.expect(200).text;
        assert!(!text.contains("PHD ") && !text.contains("PHV "), "{text}");
    }
    office.wait_until_free(&dee).await;
    let new =
        json!({ "vehicle": { "type": "SEDAN", "plate": "NEW-1" }, "licence_number": "PHD 9" });
    office.patch(&path, &new).await.ok();

    let row = async || {
        let daybook = format!("/v1/daybook?{}", days_around_now());
        let row = testkit::eventually("the row is written", async || {
            Some(office.read(&daybook).await["rows"][0].take()).filter(Value::is_object)
        });
        let row = row.await;
        json!(
            ["taken_by", "plate", "driver_licence_number", "vehicle_licence_number"]
                .map(|it| &row[it])
        )
    };
    assert_eq!(row().await, json!(["pat", "ABC-123", "PHD 1", "PHV 2"]));
    assert!(
        office.complete("GET /v1/drivers", &Value::Null).await["drivers"][0]["kyc_until_ms"]
            .is_u64()
    );
    office.delete(&format!("/v1/riders/{ada}")).await.ok();
    assert_eq!(row().await, json!(["pat", "ABC-123", "PHD 1", "PHV 2"]), "not the rider's data");
    driver.post(&format!("{path}/offline"), &Value::Null).await.ok();
    office.delete(&path).await.ok();
    assert_eq!(row().await, json!(["pat", null, null, null]));
    firm.node.stop().await;
}
