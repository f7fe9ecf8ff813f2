//! Drivers with a locked screen: positions and alarms from Traccar Client, and offers by push.

use crate::firm::Firm;
use crate::logins::secret;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use testkit::{Client, Phone, Response, eventually, text, until};

const HERE: (f64, f64) = (40.75, -73.98);
const PLACE: &str = "lat=40.75&lon=-73.98";

/// A driver who is off duty, and has set the app up on their first device.
struct Tracked {
    firm: Firm,
    driver: String,
    page: Client,
    key: String,
}

impl Tracked {
    async fn new() -> Self {
        let firm = Firm::open("--set policy.fresh_ms=10000").await;
        let driver = firm.operator().register_driver("dee", json!({})).await.text("driver_id");
        let page = firm.sign_in(&driver, 1).await;
        let mut this = Self { firm, driver, page, key: String::new() };
        this.key = this.ask_for_key(json!({ "secret": secret(1) })).await.text("key");
        this
    }

    fn pass(&self, seconds: u64) {
        self.firm.clock.pass(seconds);
        self.firm.clock.by_ms.fetch_add(seconds * 1_000, Ordering::Relaxed);
    }

    fn path(&self, last: &str) -> String {
        format!("/v1/drivers/{}/{last}", self.driver)
    }

    async fn ask_for_key(&self, body: Value) -> Response {
        self.page.post(&self.path("tracker"), &body).await
    }

    async fn post(&self, form: String) -> Response {
        let request = self.firm.node.request("POST /v1/tracker");
        request
            .header("content-type", "application/x-www-form-urlencoded")
            .body(form)
            .send_once()
            .await
    }

    /// Posts a form a second later, so that no rate limit applies. `fields` may have another `id`
    /// or `timestamp`.
    async fn report(&self, fields: &str) -> Response {
        self.pass(1);
        self.post(self.form(fields)).await
    }

    fn form(&self, fields: &str) -> String {
        format!("{fields}&id={}&timestamp={}", self.key, self.firm.now_ms() / 1_000)
    }

    async fn go_online(&self) {
        self.page.post(&self.path("online"), &Value::Null).await.ok();
        until("a position is applied", async || self.report(PLACE).await.ok()["applied"] == 1)
            .await;
    }
}

#[tokio::test]
async fn a_tracker_gets_200_for_all_that_is_unusable_and_nothing_of_it_is_kept() {
    let dee = Tracked::new().await;
    assert_eq!(dee.report(PLACE).await.expect(200).json["refused"], 1, "off duty");
    assert_eq!(dee.page.get(&dee.path("meta")).await.json["code"], "DRIVER_NOT_SEEN");
    dee.go_online().await;
    let old = format!("lat=1&lon=1&timestamp={}", dee.firm.now_ms() / 1_000 - 31);
    for fields in [
        "batt=80",
        "lat=1",
        "lat=NaN&lon=1",
        "lat=91&lon=1",
        "lat=0&lon=0",
        "lat=1&lon=1&timestamp=-1",
        "lat=1&lon=1&timestamp=1e300",
        &old,
    ] {
        assert_eq!(dee.report(fields).await.expect(200).json["refused"], 1, "{fields}");
    }
    dee.page.wait_for_field(&dee.path("meta"), "lat", HERE.0).await;
    let odd =
        format!("{PLACE}&speed=-1.0&bearing=x&accuracy=3.9&charge=true&alarm=lowBattery&new=%ff");
    assert_eq!(dee.report(&odd).await.ok()["applied"], 1);

    dee.pass(2);
    let flood = async {
        for refused in [0, 0, 1] {
            assert_eq!(dee.post(dee.form(PLACE)).await.expect(200).json["refused"], refused);
        }
        assert_eq!(dee.firm.operator().read("/v1/sos").await["incidents"], json!([]));
        dee.post(dee.form("alarm=sos")).await.expect(200);
    };
    dee.firm.clock.stopped_during(flood).await;
    assert_eq!(dee.firm.operator().read("/v1/sos").await["incidents"][0]["taps"], 1);
    dee.firm.node.stop().await;
}

#[tokio::test]
async fn the_key_of_a_tracker_opens_nothing_else_and_ends_with_its_device() {
    let dee = Tracked::new().await;
    let (firm, operator) = (&dee.firm, dee.firm.operator());
    for body in [json!({}), json!({ "secret": secret(2) })] {
        dee.ask_for_key(body).await.refused(400, "secret");
    }
    firm.node.with_token(&dee.key).get(&dee.path("offers")).await.expect(401);
    firm.node.with_token(&dee.key).get("/v1/track").await.expect(404);
    let token = firm.token("driver", &dee.driver);
    for forged in ["", &dee.driver, &token, &dee.key[4..], &dee.key.to_lowercase()] {
        dee.report(&format!("id={forged}&alarm=sos")).await.problem(401, "UNAUTHENTICATED");
    }

    firm.sign_in(&dee.driver, 2).await;
    let second =
        format!("id={}", dee.ask_for_key(json!({ "secret": secret(2) })).await.text("key"));
    let first = json!({ "person": dee.driver, "secret": secret(1) });
    firm.node.post("/v1/tokens/revoke", &first).await.expect(204);
    dee.report(PLACE).await.expect(401);
    dee.report(&second).await.expect(200);
    operator.delete(&format!("/v1/logins/{}", dee.driver)).await.ok();
    dee.report(&second).await.expect(401);
    firm.clock.pass(40 * 24 * 3_600);
    firm.sign_in(&dee.driver, 2).await;
    dee.report(&second).await.expect(401);
    dee.firm.node.stop().await;
}

#[tokio::test]
async fn the_alarm_of_a_tracker_counts_once_even_off_duty_stale_and_without_a_place() {
    let dee = Tracked::new().await;
    let operator = dee.firm.operator();
    let only_open = async || {
        let all = operator.read("/v1/sos").await["incidents"].take();
        let mut open = all.as_array().unwrap().clone();
        open.retain(|it| it["state"] != "CLOSED");
        assert_eq!(open.len(), 1, "{all}");
        open.remove(0)
    };
    for fields in ["alarm=sos&timestamp=5", "alarm=sos", "alarm=sos&lat=1&lon=1", PLACE] {
        dee.report(fields).await.expect(200);
    }
    let incident = only_open().await;
    let seen = json!([
        incident["driver_id"],
        incident["verified"],
        incident["taps"],
        incident["position"]["lat"]
    ]);
    assert_eq!(seen, json!([dee.driver, true, 1, HERE.0]));

    let close = format!("/v1/sos/{}/close", text(&incident["incident_id"]));
    operator.post(&close, &json!({ "taps": 1 })).await.ok();
    dee.report("alarm=sos&timestamp=5&lat=2.5&lon=2").await.expect(200);
    assert_eq!(only_open().await["position"]["lat"], 2.5, "an alarm after the closing is new");
    dee.firm.node.stop().await;
}

#[tokio::test]
async fn a_tracker_keeps_a_driver_in_searches_and_only_a_pushed_offer_lasts_30_seconds() {
    let dee = Tracked::new().await;
    let operator = dee.firm.operator();
    let ada = operator.rider("ada").await;
    dee.go_online().await;
    let next_offer_ms = async |silent_s| {
        dee.report(PLACE).await.ok();
        dee.pass(silent_s);
        let booking = operator.book(&ada, HERE).await;
        let offer = operator.wait_for_offer(&dee.driver).await;
        operator
            .as_rider(&ada)
            .post(&format!("/v1/bookings/{booking}/cancel"), &json!({}))
            .await
            .ok();
        operator.wait_until_free(&dee.driver).await;
        offer["shown_ms"].as_u64().unwrap()
    };
    assert_eq!(next_offer_ms(15).await, 10_000, "no push can reach them");
    dee.page
        .put(&dee.path("devices/phone"), &json!({ "kind": "fcm", "token": "token" }))
        .await
        .ok();
    assert_eq!(next_offer_ms(0).await, 30_000);
    let socket = Phone::open(&dee.page, &dee.driver).await;
    assert_eq!(next_offer_ms(0).await, 10_000, "they are looking");
    drop(socket);
    eventually("the partition knows that the socket has closed", async || {
        operator.get("/metrics").await.text.find("EndSession")
    })
    .await;
    assert_eq!(next_offer_ms(0).await, 30_000);
    dee.firm.node.stop().await;
}

#[tokio::test]
async fn only_the_phone_on_which_a_driver_last_pressed_a_button_is_their_car() {
    let dee = Tracked::new().await;
    let (old, office) = (&dee.page, dee.firm.operator());
    let locate = async |phone: &Client| {
        dee.pass(1);
        let fix = json!({ "lat": HERE.0, "lng": HERE.1, "ts": dee.firm.now_ms() });
        phone.post(&dee.path("location"), &fix).await
    };
    dee.go_online().await;
    assert_eq!(locate(old).await.ok()["applied"], 1, "page and tracker are one source");
    assert_eq!(dee.report(PLACE).await.ok()["applied"], 1);

    let new = dee.firm.sign_in(&dee.driver, 2).await;
    new.post(&dee.path("online"), &Value::Null).await.ok();
    old.post(&dee.path("online"), &json!({ "automatic": true })).await.ok();
    assert_eq!(locate(&new).await.ok()["applied"], 1);
    locate(old).await.problem(409, "OTHER_DEVICE");
    assert_eq!(dee.report("lat=40.8&lon=-73.98").await.ok()["reason"], "OTHER_DEVICE");
    let mut socket = Phone::open(old, &dee.driver).await;
    socket.send_text(json!({ "type": "location", "lat": 40.8, "lng": HERE.1 }).to_string()).await;
    assert_eq!(socket.wait_for("error").await["code"], "OTHER_DEVICE");
    assert_eq!(locate(&office).await.ok()["applied"], 1, "a token without a device");
    dee.report("alarm=sos").await.expect(200);
    assert_eq!(office.read("/v1/sos").await["incidents"][0]["taps"], 1);

    office.book(&office.rider("ada").await, HERE).await;
    let trip = old.accept(&dee.driver).await;
    locate(&new).await.problem(409, "OTHER_DEVICE");
    new.step(&dee.driver, &trip, &["start"]).await;
    assert_eq!(locate(&new).await.ok()["applied"], 1);
    assert_eq!(dee.report(PLACE).await.ok()["reason"], "OTHER_DEVICE");
    let trail = json!({ "locations": [{ "lat": 40.8, "lng": HERE.1, "recorded_at_ms": dee.firm.now_ms() }] });
    old.post(&format!("/v1/trips/{trip}/location"), &trail).await.problem(409, "OTHER_DEVICE");
    dee.firm.node.stop().await;
}
