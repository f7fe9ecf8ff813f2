//! Sign-up by mobile number: who gets which record, and what a flood of requests can cost.

use crate::firm::{FAILS, Firm, LANDLINE, REFUSES_ACCOUNT};
use crate::tracking::ride;
use ledger::Ledger as _;
use proto::RiderId;
use proto::record::command::Command;
use serde_json::{Value, json};
use testkit::{Client, Response, WAIT_TIMEOUT, merged, text, until};
use tokio::time::timeout;

const ADA: &str = "+14105550123";
const SMS: &str = "--set=channels.sms.countries=['1'] --set=channels.sms.country_code='1' \
                   --trusted-proxies=127.0.0.1/32";

impl Firm {
    async fn request_link(&self, phone: &str, address: &str) -> Response {
        let client = self.node.with_header("x-forwarded-for", address);
        client.request("POST /v1/sign-up").json(&json!({ "phone": phone })).send_once().await
    }

    /// Requests a link for a number, and returns its code. The clock moves on, so that links differ
    /// in age.
    async fn sign_up_code(&self, phone: &str) -> String {
        self.clock.pass(1);
        self.sent.lock().clear();
        self.request_link(phone, "192.0.2.1").await.expect(202);
        self.sms(phone, "/ride/#join=").await.split_once("#join=").unwrap().1.to_owned()
    }

    async fn redeem(&self, code: &str, device: u32) -> Response {
        self.answer(code, device, json!({ "name": "Noor" })).await
    }

    async fn answer(&self, code: &str, device: u32, answers: Value) -> Response {
        let body = merged(json!({ "code": code, "secret": format!("{device:032x}") }), answers);
        self.node.post("/v1/sign-up/redeem", &body).await
    }

    /// Gives a rider the card that ends in 4242.
    async fn save_card(&self, rider: &str) {
        let (rider, ledger): (RiderId, _) = (rider.parse().unwrap(), self.node.inner.ledger());
        let command =
            domain::machine::system(Command::SetCard { rider, card: Some(samples::card()) });
        ledger.propose(ledger.partitions().group(rider.slot()), command).await.unwrap();
    }

    /// Signs Noor in on another device, with the digits of that card.
    async fn return_with_card(&self, device: u32) -> Response {
        let answers = json!({ "name": "Ms NOÖR", "card_last4": "4242" });
        self.answer(&self.sign_up_code(ADA).await, device, answers).await
    }

    /// Returns a client with a new token of a device.
    async fn device(&self, person: &str, device: u32) -> Client {
        self.node.with_token(&self.renew(person, device).await.text("token"))
    }

    async fn sign_up(&self, phone: &str) -> Response {
        self.redeem(&self.sign_up_code(phone).await, 1).await
    }

    /// Registers a caller who has completed a ride.
    async fn regular(&self, phone: &str, driver: &str) -> String {
        let (office, rider) = (self.operator(), self.rider("Ada", phone).await);
        office.ride(&rider, driver, &ride(0, 2_000, json!({}))).await.step(&["start", "end"]).await;
        office.wait_until_free(driver).await;
        rider
    }
}

#[tokio::test]
async fn sign_up_is_on_with_sms_and_countries_unless_the_firm_turns_it_off() {
    let no_budget = format!("{SMS} --set=channels.sms.sign_ups_per_hour=0");
    for (flags, is_open) in [("", false), (&*no_budget, false), (SMS, true)] {
        let firm = Firm::open(flags).await;
        assert_eq!(firm.node.read("/v1/sign-up").await["is_open"], is_open);
        if is_open {
            firm.request_link("+44 7400 123456", "192.0.2.1").await.refused(400, "phone");
            firm.operator().set_document("off.sign-up", 0, &json!(true)).await.ok();
            until("it is off", async || firm.node.read("/v1/sign-up").await["is_open"] == false)
                .await;
        }
        firm.request_link(ADA, "192.0.2.1").await.problem(403, "FORBIDDEN");
        firm.node.stop().await;
    }
}

#[tokio::test]
async fn a_new_rider_gets_the_first_language_of_their_phone_that_the_city_has() {
    let firm = Firm::open(SMS).await;
    let city = json!({
        "name": "Sampletown", "rings": [[[10.0, 20.0], [10.0, 21.0], [11.0, 21.0]]],
        "currency": "INR", "languages": ["en", "hi"], "time_zone": "Asia/Kolkata",
    });
    let version = firm.operator().get("/v1/documents/city.1").await.json["version"].as_u64();
    firm.operator().set_document("city.1", version.unwrap_or(0), &city).await.ok();
    let phone = firm.node.with_header("accept-language", "mr-IN,hi-IN;q=0.9,en;q=0.8");
    phone.post("/v1/sign-up", &json!({ "phone": ADA })).await.expect(202);
    let sms = firm.sms(ADA, "/ride/#join=").await;
    assert!(sms.contains(|sign| ('अ'..='ह').contains(&sign)), "{sms}");
    let code = sms.split_once("#join=").unwrap().1;
    let body = json!({ "code": code, "secret": format!("{:032x}", 1), "name": "Noor" });
    let rider = phone.post("/v1/sign-up/redeem", &body).await.text("person");
    assert_eq!(firm.operator().read(&format!("/v1/riders/{rider}")).await["locale"], "hi");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_link_signs_in_one_device_within_a_quarter_of_an_hour() {
    let firm = Firm::open(SMS).await;
    let code = firm.sign_up_code(ADA).await;
    let first = firm.redeem(&code, 1).await.expect(201).json;
    assert_eq!(firm.redeem(&code, 1).await.expect(201).json, first, "a repeat");
    firm.redeem(&code, 2).await.problem(401, "UNAUTHENTICATED");
    firm.redeem(&code[1..], 2).await.problem(401, "UNAUTHENTICATED");
    let token = firm.renew(first["person"].as_str().unwrap(), 1).await.expect(201).json;
    assert_eq!([&token["role"], &token["name"]], ["rider", "Noor"]);

    let late = firm.sign_up_code("+14105550124").await;
    firm.clock.pass(15 * 60);
    firm.redeem(&late, 3).await.problem(401, "UNAUTHENTICATED");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_caller_gets_their_record_unless_they_are_banned_or_staff_entered_the_number() {
    let firm = Firm::open(SMS).await;
    let office = firm.operator();
    let dee = firm.driver("Dee", 0).await;
    let regular = firm.regular("(410) 555-0123", &dee).await;
    assert_eq!(firm.sign_up(ADA).await.text("person"), regular);
    assert_eq!(firm.renew(&regular, 1).await.text("name"), "Noor");

    let banned = firm.rider("Noor", "+14105550126").await;
    office.put(&format!("/v1/riders/{banned}/ban"), &json!({ "for_s": 600 })).await.ok();
    firm.sign_up("+14105550126").await.refused(403, "call the office");

    // Support enters their own number for a caller, and waits for that caller's next ride.
    let victim = firm.rider("Noor", "+14105550128").await;
    office.patch(&format!("/v1/riders/{victim}"), &json!({ "phone": "+14105550129" })).await.ok();
    firm.clock.pass(1);
    office.ride(&victim, &dee, &ride(0, 2_000, json!({}))).await;
    firm.sign_up("+14105550129").await.refused(403, "call the office");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_caller_who_signs_up_sees_the_car_on_its_way_and_no_earlier_ride() {
    let firm = Firm::open(SMS).await;
    let (office, dee) = (firm.operator(), firm.driver("Dee", 0).await);
    let regular = firm.regular("(410) 555-0123", &dee).await;
    let path = |rest: &str| format!("/v1/riders/{regular}/{rest}");
    office.put(&path("contact"), &json!({ "mail": "ada@example.com" })).await.ok();
    let earlier = office.read(&path("bookings")).await["bookings"][0].clone();
    let open = office.book_with(&regular, &ride(0, 2_000, json!({}))).await;
    let coming = office.accept(&dee).await;
    firm.clock.pass(1);
    assert_eq!(firm.sign_up(ADA).await.text("person"), regular);

    let phone = firm.device(&regular, 1).await;
    for query in ["", "?limit=1", "?recent=true"] {
        let page = phone.read(&path(&format!("bookings{query}"))).await;
        assert_eq!(testkit::column(&page["bookings"], "booking_id"), json!([open]), "{query}");
    }
    let rest = phone.read(&path(&format!("bookings?limit=1&cursor={open}"))).await;
    assert_eq!((&rest["bookings"], &rest["next_cursor"]), (&json!([]), &json!(null)));
    assert!(!phone.get(&path("totals")).await.expect(200).text.contains("total_minor"));
    assert!(!phone.get(&path("contact")).await.expect(200).text.contains("example.com"));
    let (booking, trip) = (text(&earlier["booking_id"]), text(&earlier["trip_id"]));
    let by_id = ["", "/trail", "/receipt"].map(|rest| format!("/v1/trips/{trip}{rest}"));
    for hidden in by_id.into_iter().chain([format!("/v1/bookings/{booking}")]) {
        phone.get(&hidden).await.expect(404);
        office.get(&hidden).await.expect(200);
    }
    phone.get(&format!("/v1/bookings/{open}")).await.expect(200);
    phone.get(&format!("/v1/trips/{coming}")).await.expect(200);
    let export = office.request(&format!("GET {}", path("bookings"))).header("x-view-as", &regular);
    assert_eq!(export.send().await.ok()["bookings"].as_array().unwrap().len(), 2);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_new_phone_gets_the_ride_and_the_old_phone_can_neither_read_nor_change_it() {
    let firm = Firm::open(SMS).await;
    let first_code = firm.sign_up_code(ADA).await;
    let noor = firm.redeem(&first_code, 1).await.text("person");
    let old_phone = firm.device(&noor, 1).await;
    let push = format!("/v1/riders/{noor}/devices/old");
    let registration = json!({ "kind": "fcm", "token": "old" });
    old_phone.put(&push, &registration).await.ok();
    let new_ride = ride(0, 2_000, json!({}));
    let booking = old_phone.book_with(&noor, &new_ride).await;
    let path = format!("/v1/bookings/{booking}");
    old_phone.get(&path).await.expect(200);

    firm.redeem(&firm.sign_up_code(ADA).await, 2).await.refused(403, "call the office");
    old_phone.get(&path).await.expect(200);
    firm.save_card(&noor).await;
    assert_eq!(firm.return_with_card(2).await.text("person"), noor);
    firm.redeem(&first_code, 1).await.problem(401, "UNAUTHENTICATED");
    firm.renew(&noor, 1).await.expect(401);
    let new_phone = firm.device(&noor, 2).await;
    new_phone.get(&path).await.expect(200);
    for rest in ["", "?stale_ok=true", "/stream"] {
        assert_eq!(old_phone.request(&format!("GET {path}{rest}")).status().await, 401, "{rest}");
    }
    new_phone.post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.ok();
    old_phone.try_book(&noor, &new_ride).await.problem(401, "UNAUTHENTICATED");
    old_phone.put(&push, &registration).await.problem(401, "UNAUTHENTICATED");
    assert_eq!(new_phone.read(&format!("/v1/riders/{noor}/contact")).await["devices"], json!([]));

    // An invitation adds a device, and removes none.
    firm.sign_in(&noor, 3).await;
    new_phone.book_with(&noor, &new_ride).await;
    firm.node.stop().await;
}

#[tokio::test]
async fn a_removed_device_loses_its_stream_and_can_only_call_for_help() {
    let firm = Firm::open(SMS).await;
    let (noor, dee) = (firm.sign_up(ADA).await.text("person"), firm.driver("Dee", 0).await);
    let old_phone = firm.device(&noor, 1).await;
    let booking = old_phone.book_with(&noor, &ride(0, 2_000, json!({}))).await;
    let trip = firm.operator().accept(&dee).await;
    let stream = old_phone.request(&format!("GET /v1/bookings/{booking}/stream")).stream().await;

    firm.save_card(&noor).await;
    firm.return_with_card(2).await.ok();
    // A stream that is left alone lasts longer than this.
    timeout(WAIT_TIMEOUT / 2, stream.text()).await.expect("the stream ends").unwrap();
    let check = format!("/v1/trips/{trip}/safety-check");
    old_phone.post(&check, &json!({ "safe": true })).await.problem(401, "UNAUTHENTICATED");
    old_phone.post(&check, &json!({ "safe": false })).await.expect(200);

    // A contact gets a link that follows the car, so the old phone must not name itself as one.
    let contact = "+14105550666";
    let raised = json!({ "caller": { "contacts": [{ "phone": contact }] } });
    let tap = json!({ "entries": [{ "n": 0, "raised": raised }] });
    for (phone, may_name) in [(old_phone, false), (firm.device(&noor, 2).await, true)] {
        let path = format!("/v1/sos/help-{may_name}");
        phone.post(&path, &tap).await.ok();
        let raised = firm.operator().read(&path).await;
        assert!(raised.to_string().contains(&noor), "the caller is known: {raised}");
        assert_eq!(raised["caller"].to_string().contains(contact), may_name, "{raised}");
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn the_next_holder_of_a_number_shares_nothing_with_the_previous_one() {
    let firm = Firm::open(SMS).await;
    let noor = firm.sign_up(ADA).await.text("person");
    firm.save_card(&noor).await;
    let newcomer = json!({ "name": "Mia", "is_new": true });
    // As long as Noor is active, Mia may be their partner, who must not sign them out.
    let code = firm.sign_up_code(ADA).await;
    firm.answer(&code, 2, newcomer.clone()).await.refused(403, "call the office");

    firm.clock.pass(45 * 24 * 3_600);
    let old_phone = firm.device(&noor, 1).await;
    let code = firm.sign_up_code(ADA).await;
    firm.answer(&code, 2, json!({ "name": "Mia" })).await.problem(409, "NAME_MISMATCH");
    assert_ne!(firm.answer(&code, 2, newcomer).await.text("person"), noor);
    assert!(firm.operator().read(&format!("/v1/riders/{noor}")).await["phone"].is_null());
    firm.renew(&noor, 1).await.expect(401);
    old_phone.try_book(&noor, &ride(0, 2_000, json!({}))).await.expect(401);
    firm.node.stop().await;
}

#[tokio::test]
async fn after_five_wrong_names_even_a_new_link_and_the_right_answers_open_nothing() {
    let firm = Firm::open(SMS).await;
    firm.save_card(&firm.sign_up(ADA).await.text("person")).await;
    let code = firm.sign_up_code(ADA).await;
    for name in ["Ann", "Bo", "Cy", "Di", "Ed"] {
        firm.answer(&code, 2, json!({ "name": name })).await.problem(409, "NAME_MISMATCH");
    }
    firm.return_with_card(2).await.refused(403, "call the office");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_flood_of_requests_stays_within_its_budget_and_takes_nothing_from_rides() {
    let firm = Firm::open(SMS).await;
    let (ada, dee) = (firm.rider("Ada", ADA).await, firm.driver("Dee", 0).await);
    let accepted = async |requests: Vec<(String, String)>| {
        let mut count = 0;
        for (phone, address) in requests {
            count += usize::from(firm.request_link(&phone, &address).await.status == 202);
        }
        count
    };
    let number = |n: u32| format!("+1410666{n:04}");
    let address = |n: u32| format!("10.0.{}.{}", n / 250, n % 250);
    assert_eq!(accepted((0..20).map(|n| (ADA.to_owned(), address(n))).collect()).await, 3);
    assert_eq!(accepted((0..20).map(|n| (number(n), address(20))).collect()).await, 10);
    assert_eq!(accepted((21..1_000).map(|n| (number(n), address(n))).collect()).await, 107);
    assert_eq!(firm.sent.lock().len(), 120);
    let found = firm.operator().post("/v1/search", &json!({ "text": number(21) })).await.ok();
    assert_eq!(found["results"], json!([]));

    firm.operator().ride(&ada, &dee, &ride(0, 2_000, json!({ "by_staff": true }))).await;
    firm.sms(ADA, "ABC-123").await;
    firm.node.stop().await;
}

#[tokio::test]
async fn an_address_without_budget_cannot_spend_that_of_a_number() {
    let firm = Firm::open(SMS).await;
    for n in 0..10 {
        firm.request_link(&format!("+1410666{n:04}"), "192.0.2.7").await.expect(202);
    }
    for _ in 0..5 {
        firm.request_link(ADA, "192.0.2.7").await.expect(429);
    }
    firm.request_link(ADA, "192.0.2.1").await.expect(202);
    firm.node.stop().await;
}

#[tokio::test]
async fn whoever_sends_a_link_to_a_landline_is_told_that_it_has_not_arrived() {
    let firm = Firm::open(SMS).await;
    firm.request_link(LANDLINE, "192.0.2.1").await.refused(400, "phone");
    let invitation = json!({ "person": firm.rider("Ada", LANDLINE).await });
    firm.operator().post("/v1/invitations", &invitation).await.refused(400, "30006");
    firm.node.stop().await;
}

#[tokio::test]
async fn an_sms_service_that_fails_is_taken_neither_for_success_nor_for_a_wrong_number() {
    let firm = Firm::open(SMS).await;
    for (phone, is_in_doubt) in [(ADA, false), (FAILS, true)] {
        let requested = firm.request_link(phone, "192.0.2.1").await.expect(202);
        let invitation = json!({ "person": firm.rider("Ada", phone).await });
        let invited = firm.operator().post("/v1/invitations", &invitation).await.expect(201);
        for response in [requested, invited] {
            assert_eq!(response.json["is_sms_in_doubt"], is_in_doubt, "{phone}");
        }
    }
    firm.request_link(REFUSES_ACCOUNT, "192.0.2.1").await.refused(403, "SMS service");
    firm.node.stop().await;
}
