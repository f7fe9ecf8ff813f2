//! What staff may do to a ride, and who learns of it.

use crate::firm::Firm;
use crate::tracking::ride;
use serde_json::json;

const ADA: &str = "+14105550123";

#[tokio::test]
async fn a_ride_names_who_set_its_price_and_the_rider_hears_of_a_new_passenger() {
    let firm = Firm::open("").await;
    let (ada, desk) = (firm.rider("Ada", ADA).await, firm.user("dispatcher", "pat"));
    let rider = firm.user("rider", &ada);
    let path = format!("/v1/bookings/{}", rider.book_with(&ada, &ride(0, 2_000, json!({}))).await);
    let changed = desk.patch(&path, &json!({ "agreed_minor": 1 })).await.ok();
    assert_eq!(changed["price_author"]["staff"], "pat");
    assert_eq!(rider.read(&path).await.get("price_author"), None);

    let passenger = json!({ "passenger": { "name": "Ada", "phone": "+1 410 555 0166" } });
    let changed = firm.user("dispatcher", "sam").patch(&path, &passenger).await.ok();
    assert_eq!(changed["price_author"]["staff"], "pat");
    firm.sms(ADA, "number ending in 0166").await;

    let (path, tier) = (format!("/v1/riders/{ada}"), json!({ "tier": 3 }));
    for role in ["dispatcher", "support"] {
        firm.user(role, "pat").patch(&path, &tier).await.refused(403, "set tier");
    }
    firm.operator().patch(&path, &tier).await.ok();
    firm.node.stop().await;
}

#[tokio::test]
async fn a_caller_gets_the_start_code_by_sms_and_needs_none_without_one() {
    let firm = Firm::open("--set=policy.start_code=pin").await;
    let (office, dee) = (firm.operator(), firm.driver("Dee", 0).await);
    let call = ride(0, 2_000, json!({ "by_staff": true }));
    let ada = office.register_rider("ada", json!({ "phone": ADA })).await.text("rider_id");
    let trip = office.ride(&ada, &dee, &call).await.trip;
    let sms = firm.sms(ADA, "Your code for the driver: ").await;
    let code = &sms.split_once("driver: ").unwrap().1[..4];
    office.try_step(&dee, &trip, "start", &json!({})).await.expect(400);
    office.try_step(&dee, &trip, "start", &json!({ "otp": code })).await.ok();
    office.step(&dee, &trip, &["end"]).await;

    // No SMS can go to a number without a country, because this firm has set no `country_code`.
    for (name, phone) in [("bob", json!(null)), ("cy", json!("555 0124"))] {
        office.go_online(&dee, (40.75, -73.98)).await;
        let rider = office.register_rider(name, json!({ "phone": phone })).await.text("rider_id");
        let trip = office.ride(&rider, &dee, &call).await;
        testkit::until("no code is needed", async || trip.read().await["otp_required"] != true)
            .await;
        trip.step(&["start", "end"]).await;
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn adding_the_country_code_to_a_number_signs_nobody_out() {
    let firm = Firm::open("--set=channels.sms.country_code='1'").await;
    let ada = firm.rider("Ada", "(410) 555-0123").await;
    firm.sign_in(&ada, 1).await;
    for (phone, status) in [(ADA, 201), ("+44 410 555 0123", 401)] {
        firm.operator().patch(&format!("/v1/riders/{ada}"), &json!({ "phone": phone })).await.ok();
        firm.renew(&ada, 1).await.expect(status);
    }
    firm.node.stop().await;
}
