//! Sign-up by mobile number: who gets which record, and what a flood of requests can cost.

use crate::firm::Firm;
use crate::tracking::ride;
use serde_json::{Value, json};
use testkit::{Response, until};

const ADA: &str = "+14105550123";
const SMS: &str = "--set=channels.sms.countries=['1'] --set=channels.sms.country_code='1' \
                   --trusted-proxies=127.0.0.1/32";

impl Firm {
    async fn request_link(&self, phone: &str, address: &str) -> Response {
        let client = self.node.with_header("x-forwarded-for", address);
        client.request("POST /v1/sign-up").json(&json!({ "phone": phone })).send_once().await
    }

    /// Requests a link for a number, and returns its code. The clock moves on, so that links differ in age.
    async fn sign_up_code(&self, phone: &str) -> String {
        self.clock.pass(1);
        self.sent.lock().clear();
        self.request_link(phone, "192.0.2.1").await.expect(202);
        self.sms(phone, "/ride/#join=").await.split_once("#join=").unwrap().1.to_owned()
    }

    async fn redeem(&self, code: &str, device: u32) -> Response {
        let body = json!({ "code": code, "secret": format!("{device:032x}"), "name": "Noor" });
        self.node.post("/v1/sign-up/redeem", &body).await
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
async fn a_link_signs_in_one_device_within_a_quarter_of_an_hour() {
    let firm = Firm::open(SMS).await;
    let code = firm.sign_up_code(ADA).await;
    let first = firm.redeem(&code, 1).await.expect(201).json;
    assert_eq!(first["has_earlier_record"], false);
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
async fn only_a_recent_rider_without_money_or_another_login_is_opened() {
    let firm = Firm::open(SMS).await;
    let (office, dee) = (firm.operator(), firm.driver("Dee", 0).await);
    let opens = |signed_up: Value, rider: &str| {
        assert_eq!(signed_up["has_earlier_record"], signed_up["person"] != rider);
        signed_up["person"] == rider
    };
    let regular = firm.regular("(410) 555-0123", &dee).await;
    let invitation = firm.reveal(&regular).await;
    assert!(opens(firm.sign_up(ADA).await.ok(), &regular));
    let redeem = crate::logins::redeem_request(&invitation, 2);
    firm.node.post("/v1/tokens", &redeem).await.expect(201);

    let hotel = firm.regular("+14105550124", &dee).await;
    office.patch(&format!("/v1/riders/{hotel}"), &json!({ "account": true })).await.ok();
    assert!(!opens(firm.sign_up("+14105550124").await.ok(), &hotel));
    let robbed = firm.regular("+14105550125", &dee).await;
    office.delete(&format!("/v1/logins/{robbed}")).await.expect(204);
    assert!(!opens(firm.sign_up("+14105550125").await.ok(), &robbed));
    let banned = firm.rider("Bob", "+14105550126").await;
    office.put(&format!("/v1/riders/{banned}/ban"), &json!({ "for_s": 600 })).await.ok();
    firm.sign_up("+14105550126").await.refused(403, "call the office");

    // Support may correct a number, and must not get into the record with their own.
    let mistyped = firm.regular("+14105550128", &dee).await;
    firm.clock.pass(1);
    office.patch(&format!("/v1/riders/{mistyped}"), &json!({ "phone": "+14105550129" })).await.ok();
    assert!(!opens(firm.sign_up("+14105550129").await.ok(), &mistyped));
    let newcomer = firm.sign_up("+14105550130").await.ok();
    let second_phone = firm.redeem(&firm.sign_up_code("+14105550130").await, 2).await.ok();
    assert_eq!(second_phone, newcomer, "before their first ride");

    let former = firm.regular("+14105550127", &dee).await;
    let caller = firm.rider("Cal", "+14105550131").await;
    office.ride(&caller, &dee, &ride(0, 2_000, json!({}))).await;
    assert!(opens(firm.sign_up("+14105550131").await.ok(), &caller), "they wait for their car");
    firm.clock.pass(31 * 24 * 3_600);
    assert!(!opens(firm.sign_up("+14105550127").await.ok(), &former));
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
