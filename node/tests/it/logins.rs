//! Sign-in by invitation, and the attacks of strangers and of dishonest staff on it.

use crate::firm::{Firm, PUBLIC_URL, without_trace_id};
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::{
    Client, Phone, Response, SQUARE, WAIT_TIMEOUT, booking_body, merged, place, text, until,
};
use tokio::time::timeout;

pub(crate) const PHONE: &str = "+358401230001";
pub(crate) const THIEF: &str = "+358401230666";

pub(crate) fn secret(n: u32) -> String {
    format!("{n:032x}")
}

/// Returns the request with which a device redeems a link, or the text that ends with one.
pub(crate) fn redeem_request(link: &str, device: u32) -> Value {
    let (person, code) = link.split_once("#invite=").unwrap().1.rsplit_once('.').unwrap();
    json!({ "person": person, "code": code, "secret": secret(device) })
}

impl Firm {
    pub(crate) async fn reveal(&self, person: &str) -> String {
        let new = json!({ "person": person, "reveal": true });
        self.operator().post("/v1/invitations", &new).await.text("link")
    }

    /// Signs a device in, and returns a client with its token.
    pub(crate) async fn sign_in(&self, person: &str, device: u32) -> Client {
        let body = redeem_request(&self.reveal(person).await, device);
        self.node.with_token(&self.node.post("/v1/tokens", &body).await.text("token"))
    }

    pub(crate) async fn renew(&self, person: &str, device: u32) -> Response {
        self.node.post("/v1/tokens", &json!({ "person": person, "secret": secret(device) })).await
    }

    async fn sign_out(&self, person: &str, device: u32) {
        let device = json!({ "person": person, "secret": secret(device) });
        self.node.post("/v1/tokens/revoke", &device).await.expect(204);
    }

    /// Replaces the staff by members with these ids and roles.
    pub(crate) async fn set_staff(&self, members: &[(&str, &str)]) {
        let version =
            self.operator().get("/v1/documents/staff").await.json["version"].as_u64().unwrap_or(0);
        let member = |(id, role): &(&str, &str)| json!({ "id": id, "name": id, "role": role, "phone": PHONE });
        let body = json!({ "members": members.iter().map(member).collect::<Vec<_>>() });
        self.operator().set_document("staff", version, &body).await.ok();
    }
}

#[tokio::test]
async fn of_many_devices_that_race_for_an_invitation_one_signs_in() {
    let firm = Firm::open("").await;
    let (ada, bob) = (firm.rider("ada", PHONE).await, firm.rider("bob", THIEF).await);
    let dispatcher = firm.user("dispatcher", "pat");
    let invitation = dispatcher.post("/v1/invitations", &json!({ "person": ada })).await.ok();
    assert_eq!(invitation.get("link"), None);
    let sms = firm.sms(PHONE, &format!("{PUBLIC_URL}/ride/#invite={ada}.")).await;

    let tries = (0..16).map(async |n| firm.node.post("/v1/tokens", &redeem_request(&sms, n)).await);
    let mut results: Vec<_> = join_all(tries).await.into_iter().zip(0..).collect();
    results.retain(|(response, _)| response.status != 401);
    let [(Response { status: 201, json: issued, .. }, winner)] = &results[..] else {
        panic!("{results:?}")
    };
    assert_eq!((&issued["role"], &issued["name"]), (&json!("rider"), &json!("ada")));
    let hours = (issued["expires_at_ms"].as_u64().unwrap() - firm.now_ms()).div_ceil(3_600_000);
    assert_eq!(hours, 12);
    assert_eq!(
        firm.node.post("/v1/tokens", &redeem_request(&sms, *winner)).await.status,
        201,
        "a repeat"
    );

    let user = firm.node.with_token(&text(&issued["token"]));
    for (rider, status) in [(&ada, 200), (&bob, 403)] {
        user.get(&format!("/v1/riders/{rider}")).await.expect(status);
    }
    let logins = firm.operator().read(&format!("/v1/logins/{ada}")).await;
    assert_eq!(logins["devices"].as_array().unwrap().len(), 1);
    assert_eq!(logins["invited_until_ms"], json!(null));
    firm.node.stop().await;
}

#[tokio::test]
async fn all_that_does_not_sign_in_gets_the_same_refusal() {
    let firm = Firm::open("").await;
    let (ada, bob) = (firm.rider("ada", PHONE).await, firm.customer("bob", THIEF).await);
    let try_with = async |body| without_trace_id(firm.node.post("/v1/tokens", &body).await);
    let refusal = try_with(redeem_request("#invite=nobody.invented", 1)).await;
    assert_eq!((refusal.0, &refusal.1["code"]), (401, &json!("UNAUTHENTICATED")));

    let replaced = firm.reveal(&ada).await;
    let link = firm.reveal(&ada).await;
    let (_, code) = link.rsplit_once('.').unwrap();
    for (what, body) in [
        ("replaced", redeem_request(&replaced, 1)),
        ("invented", redeem_request(&format!("#invite={ada}.AAAAAAAAAAAAAAAAAAAAAA"), 1)),
        ("empty", redeem_request(&format!("#invite={ada}."), 1)),
        ("another person's", redeem_request(&link.replace(&ada, &bob), 1)),
        ("that of a driver with the same number", redeem_request(&link.replace("rdr_", "drv_"), 1)),
        ("no id", redeem_request(&format!("#invite=../staff.{code}"), 1)),
        ("without a code", json!({ "person": ada, "secret": secret(1) })),
    ] {
        assert_eq!(try_with(body).await, refusal, "{what}");
    }
    let weak = json!({ "person": ada, "code": code, "secret": "1234" });
    assert_eq!(try_with(weak).await.0, 400);
    assert_eq!(try_with(redeem_request(&link, 1)).await.0, 201, "no wrong try has used it up");
    assert_eq!(try_with(redeem_request(&link, 2)).await, refusal, "used");

    let expired = firm.reveal(&ada).await;
    firm.clock.pass(24 * 3_600);
    assert_eq!(try_with(redeem_request(&expired, 2)).await, refusal, "expired");

    firm.sign_in(&ada, 3).await;
    for device in [1, 77] {
        let body = json!({ "person": ada, "secret": secret(device) });
        firm.node.post("/v1/tokens/revoke", &body).await.expect(204);
    }
    assert_eq!(without_trace_id(firm.renew(&ada, 1).await), refusal, "signed out");
    assert_eq!(firm.renew(&ada, 3).await.status, 201, "the other device stays");
    let open = firm.reveal(&ada).await;
    firm.user("support", "sam").delete(&format!("/v1/logins/{ada}")).await.ok();
    assert_eq!(without_trace_id(firm.renew(&ada, 3).await), refusal, "removed");
    assert_eq!(try_with(redeem_request(&open, 4)).await, refusal, "withdrawn");

    firm.sign_in(&bob, 5).await;
    firm.operator().delete(&format!("/v1/riders/{bob}")).await.ok();
    assert_eq!(firm.customer("bob", PHONE).await, bob);
    assert_eq!(
        without_trace_id(firm.renew(&bob, 5).await),
        refusal,
        "erased, and registered again"
    );
    firm.node.stop().await;
}

#[tokio::test]
async fn a_device_that_has_signed_out_neither_changes_nor_reads_with_its_token() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", PHONE).await;
    let dee = firm.operator().register_driver("dee", json!({})).await.text("driver_id");
    for (kind, person, path, body) in [
        ("riders", &ada, "/v1/bookings".to_owned(), booking_body(SQUARE)),
        ("drivers", &dee, format!("/v1/drivers/{dee}/online"), json!({})),
    ] {
        let stays = firm.sign_in(person, 1).await;
        firm.clock.pass(1);
        let leaves = firm.sign_in(person, 2).await;
        firm.sign_out(person, 2).await;
        leaves.post(&path, &body).await.problem(401, "UNAUTHENTICATED");
        leaves.get(&format!("/v1/{kind}/{person}")).await.problem(401, "UNAUTHENTICATED");
        stays.post(&path, &body).await.ok();
    }

    firm.set_staff(&[("pat", "dispatcher")]).await;
    let stays = firm.sign_in("pat", 1).await;
    firm.clock.pass(1);
    let leaves = firm.sign_in("pat", 2).await;
    firm.node.post("/v1/sos/1", &json!({ "entries": [{ "n": 0, "raised": {} }] })).await.ok();
    let jobs = leaves.request("GET /v1/live?layers=jobs").stream().await;
    firm.sign_out("pat", 2).await;
    for (what, body) in [
        (format!("POST /v1/riders/{ada}/notes"), json!({ "text": "Left a bag" })),
        (format!("GET /v1/riders/{ada}"), Value::Null),
        ("POST /v1/sos/1/notes".to_owned(), json!({ "text": "Called back" })),
        ("GET /v1/sos/1".to_owned(), Value::Null),
    ] {
        leaves.send(&what, &body).await.problem(401, "UNAUTHENTICATED");
        stays.send(&what, &body).await.ok();
    }
    timeout(WAIT_TIMEOUT / 2, jobs.text()).await.expect("the stream ends").unwrap();
    firm.node.stop().await;
}

#[tokio::test]
async fn the_socket_of_a_driver_who_has_signed_out_takes_no_position_and_closes() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let dee = office.free_driver("dee", SQUARE).await;
    let phone = firm.sign_in(&dee, 1).await;
    let [mut sends, mut idles] = [Phone::open(&phone, &dee).await, Phone::open(&phone, &dee).await];
    let ping = |at| merged(place(at), json!({ "type": "ping", "ts": firm.now_ms() })).to_string();
    let lat = async || office.read(&format!("/v1/drivers/{dee}/meta")).await["lat"].as_f64();
    let [before, after] = [(SQUARE.0 + 0.000_5, SQUARE.1), (SQUARE.0 + 0.001, SQUARE.1)];
    let is_at = async |at: (f64, f64)| lat().await.is_some_and(|lat| (lat - at.0).abs() < 1e-5);
    firm.clock.pass(4);
    sends.send_text(ping(before)).await;
    until("the socket takes positions", async || is_at(before).await).await;

    firm.sign_out(&dee, 1).await;
    firm.clock.pass(4);
    sends.send_text(ping(after)).await;
    for socket in [&mut sends, &mut idles] {
        assert_eq!(socket.closed_with().await, Some((1008, "this device has signed out".into())));
    }
    assert!(is_at(before).await);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_stolen_phone_loses_its_token_and_its_device_but_can_call_for_help() {
    let firm = Firm::open("").await;
    firm.set_staff(&[("pat", "dispatcher")]).await;
    let (ada, bob) = (firm.customer("ada", PHONE).await, firm.rider("bob", THIEF).await);
    let of_bob = firm.sign_in(&bob, 1).await;
    let reads = async |user: &Client| user.get("/v1/vehicles").await.status;
    let revoke = |role, subject| {
        ("POST /v1/revocations".to_owned(), json!({ "role": role, "subject": subject }))
    };
    let remove = |person| (format!("DELETE /v1/logins/{person}"), json!(null));
    for (person, (what, body)) in [
        (ada.as_str(), revoke("rider", "ada")),
        (ada.as_str(), remove(ada.as_str())),
        ("pat", revoke("dispatcher", "pat")),
        ("pat", remove("pat")),
    ] {
        let stolen = firm.sign_in(person, 2).await;
        assert_eq!(reads(&stolen).await, 200, "a new device works before {what}");
        firm.clock.pass(1);
        firm.operator().send(&what, &body).await.ok();
        assert_eq!([reads(&stolen).await, firm.renew(person, 2).await.status], [401; 2], "{what}");
        firm.clock.pass(1);
    }
    let without_iat = firm.user("rider", "ada");
    assert_eq!([reads(&without_iat).await, reads(&of_bob).await], [401, 200]);
    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    without_iat.post("/v1/sos/help", &tap).await.ok();
    let raised = firm.operator().read("/v1/sos/help").await;
    assert!(raised.to_string().contains(&ada), "the caller is known: {raised}");

    let (what, body) = revoke("operator", "root");
    firm.user("support", "sam").send(&what, &body).await.expect(403);
    firm.node.stop().await;
}

#[tokio::test]
async fn beyond_a_thousand_revocations_the_response_advises_a_new_key() {
    let firm = Firm::open("").await;
    let times = json!([firm.now_ms(), firm.now_ms() + 600_000]);
    let full: serde_json::Map<_, _> =
        (0..1_000).map(|n| (format!("staff.{n:016x}"), times.clone())).collect();
    firm.operator().set_document("revoked", 0, &json!(full)).await.ok();
    let (operator, new) = (firm.operator(), json!({ "role": "rider", "subject": "ada" }));
    let problem = operator.post("/v1/revocations", &new).await.expect(409).json;
    assert_eq!(problem["code"], "TOO_MANY_REVOCATIONS");
    assert!(text(&problem["detail"]).contains("rotate the key"), "{problem}");
    let remove = format!("DELETE /v1/logins/{}", firm.rider("bob", PHONE).await);
    operator.send(&remove, &json!(null)).await.expect(409);
    firm.clock.pass(600);
    firm.operator().post("/v1/revocations", &new).await.ok();
    firm.node.stop().await;
}

#[tokio::test]
async fn a_ban_acts_on_a_token_that_is_still_valid() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", PHONE).await;
    let user = firm.sign_in(&ada, 1).await;
    firm.operator().put(&format!("/v1/riders/{ada}/ban"), &json!({ "for_s": 600 })).await.ok();
    let booking = booking_body((40.75, -73.98));
    assert_eq!(user.post("/v1/bookings", &booking).await.json["code"], "RIDER_BANNED");
    firm.node.stop().await;
}

#[tokio::test]
async fn the_token_of_staff_follows_the_document_at_once() {
    let firm = Firm::open("").await;
    firm.set_staff(&[("pat", "operator")]).await;
    let user = firm.sign_in("pat", 1).await;
    let unused = firm.reveal("pat").await;
    assert!(unused.starts_with(&format!("{PUBLIC_URL}/console/#invite=pat.")), "{unused}");

    let stream = user.request("GET /v1/live?layers=nodes").stream().await;
    assert_eq!(stream.status(), 200);

    firm.set_staff(&[("pat", "dispatcher")]).await;
    user.get("/v1/cluster").await.expect(401);
    user.at(firm.node.sos.address).get("/v1/sos").await.expect(401);
    assert!(tokio::time::timeout(WAIT_TIMEOUT, stream.text()).await.is_ok(), "the stream goes on");
    let renewed = firm.renew("pat", 1).await.json;
    assert_eq!(renewed["role"], "dispatcher");
    let minutes = (renewed["expires_at_ms"].as_u64().unwrap() - firm.now_ms()).div_ceil(60_000);
    assert_eq!(minutes, 15);
    let user = firm.node.with_token(&text(&renewed["token"]));
    user.get("/v1/cluster").await.expect(200);

    firm.set_staff(&[]).await;
    user.get("/v1/cluster").await.expect(401);
    firm.renew("pat", 1).await.expect(401);
    // Long after, another person gets the id.
    for role in ["support", "accountant", "support", "accountant", "operator"] {
        firm.set_staff(&[("pat", role)]).await;
    }
    firm.renew("pat", 1).await.expect(401);
    firm.node.post("/v1/tokens", &redeem_request(&unused, 2)).await.expect(401);
    firm.sign_in("pat", 3).await;
    firm.node.stop().await;
}

#[tokio::test]
async fn the_staff_has_only_the_roles_of_people_and_plain_ids() {
    let firm = Firm::open("").await;
    let member = |id: &str, role: &str| json!({ "id": id, "name": "Pat", "role": role });
    for (members, field) in [
        (json!([member("pat", "gateway")]), "members[0].role"),
        (json!([member("pat", "rider")]), "members[0].role"),
        (json!([member("rdr_0g06nwt0cbszj", "support")]), "members[0].id"),
        (json!([member("pat", "support"), member("pat", "operator")]), "members[1].id"),
        (
            json!([{ "id": "pat", "name": "Pat", "role": "support", "phone": "x" }]),
            "members[0].phone",
        ),
    ] {
        let new = json!({ "version": 0, "body": { "members": members } });
        let operator = firm.operator();
        operator.put("/v1/documents/staff", &new).await.refused(400, field);
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn no_role_below_the_operator_can_sign_in_as_another_person() {
    let firm = Firm::open("").await;
    firm.set_staff(&[("boss", "operator"), ("pat", "dispatcher"), ("sam", "support")]).await;
    let ada = firm.rider("ada", PHONE).await;
    let (pat, sam) = (firm.sign_in("pat", 1).await, firm.sign_in("sam", 2).await);
    let promotion = json!({ "members": [{ "id": "pat", "name": "Pat", "role": "operator" }] });
    for user in [&pat, &sam, &firm.user("gateway", "edge"), &firm.user("rider", &ada)] {
        for (what, body) in [
            ("POST /v1/invitations", json!({ "person": ada, "reveal": true })),
            ("POST /v1/invitations", json!({ "person": "boss", "reveal": true })),
            ("POST /v1/invitations", json!({ "person": "boss" })),
            ("POST /v1/invitations", json!({ "person": "pat" })),
            ("GET /v1/logins/boss", json!(null)),
            ("DELETE /v1/logins/boss", json!(null)),
            ("GET /v1/documents/staff", json!(null)),
            ("GET /v1/documents/st%61ff", json!(null)),
            ("GET /v1/documents/staff/history", json!(null)),
            ("PUT /v1/documents/staff", json!({ "version": 1, "body": promotion })),
        ] {
            user.send(what, &body).await.expect(403);
        }
    }

    // A dispatcher invites, and support changes numbers. Neither does both.
    let change = format!("PATCH /v1/riders/{ada}");
    for user in [&pat, &pat.as_rider(&ada)] {
        for phone in [json!(THIEF), json!(null)] {
            user.send(&change, &json!({ "phone": phone })).await.expect(403);
        }
    }
    pat.send(&change, &json!({ "name": "Ada Lind", "phone": PHONE })).await.ok();
    let foreign =
        pat.with_header("x-forwarded-host", "evil.example").with_header("host", "evil.example");
    foreign.post("/v1/invitations", &json!({ "person": ada })).await;
    firm.sms(PHONE, &format!(" {PUBLIC_URL}/ride/")).await;
    sam.send(&change, &json!({ "phone": THIEF })).await.ok();
    sam.post("/v1/invitations", &json!({ "person": ada })).await.expect(403);
    assert_eq!(firm.sent.lock().len(), 1);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_phone_number_leads_to_no_account_but_that_of_its_owner() {
    let firm = Firm::open("").await;
    // A dispatcher registers the subject of a future customer with their own number.
    let pat = firm.user("dispatcher", "pat");
    let early = json!({ "name": "bob", "external_id": "bob", "phone": THIEF });
    let bob = pat.post("/v1/riders", &early).await.text("rider_id");
    pat.post("/v1/invitations", &json!({ "person": bob })).await.expect(403);
    assert!(firm.sent.lock().is_empty());

    // A rider takes the number of another caller, to get their bookings.
    let eve = firm.rider("eve", THIEF).await;
    let (user, change) = (firm.sign_in(&eve, 1).await, format!("PATCH /v1/riders/{eve}"));
    user.send(&change, &json!({ "phone": PHONE })).await.expect(403);
    user.send(&change, &json!({ "name": "Eve", "phone": THIEF })).await.ok();

    // An invitation has gone to a mistyped number, which the office then corrects.
    let ada = firm.rider("ada", THIEF).await;
    pat.post("/v1/invitations", &json!({ "person": ada })).await.ok();
    let astray = firm.sms(THIEF, &ada).await;
    firm.operator().patch(&format!("/v1/riders/{ada}"), &json!({ "phone": PHONE })).await.ok();
    firm.node.post("/v1/tokens", &redeem_request(&astray, 2)).await.expect(401);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_cluster_without_the_document_has_no_staff() {
    // Both have the same keys, as regions do.
    let (home, other) = tokio::join!(Firm::open(""), Firm::open(""));
    home.set_staff(&[("pat", "operator")]).await;
    let user = home.sign_in("pat", 1).await;
    user.at(other.node.address).get("/v1/cluster").await.expect(401);
    home.operator().put("/v1/documents/off.surge", &json!({ "body": true })).await.ok();
    user.get("/v1/cluster").await.expect(200);
    tokio::join!(home.node.stop(), other.node.stop());
}

#[tokio::test]
async fn invitations_cannot_pump_sms() {
    let firm = Firm::open("").await;
    let pat = firm.user("dispatcher", "pat");
    let invite = async |rider| pat.post("/v1/invitations", &json!({ "person": rider })).await;
    let ada = firm.rider("ada", PHONE).await;
    for _ in 0..5 {
        invite(ada.clone()).await.expect(201);
    }
    firm.operator().delete(&format!("/v1/logins/{ada}")).await.ok();
    let sixth = invite(ada.clone()).await.expect(429).json;
    assert!(sixth["retry_after_ms"].as_u64() > Some(23 * 3_600_000), "{sixth}");
    let satellite = firm.rider("far", "+881612345678").await;
    invite(satellite).await.expect(400);
    assert_eq!(firm.sent.lock().len(), 5);

    // A dispatcher can register any number of riders.
    for n in 0..40 {
        invite(firm.rider(&format!("r{n}"), &format!("+3584012310{n:02}")).await).await;
    }
    let sent = firm.sent.lock().len();
    assert!((28..=30).contains(&sent), "{sent} SMS");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_flood_from_its_address_does_not_lock_a_known_device_out() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", PHONE).await;
    firm.sign_in(&ada, 1).await;
    let link = firm.reveal(&ada).await;
    let post = async |body: Value| {
        firm.node.request("POST /v1/tokens").json(&body).send_once().await.status
    };
    let flood = async {
        for _ in 0..100 {
            post(json!({ "person": ada, "secret": secret(7) })).await;
        }
        assert_eq!(post(json!({ "person": ada, "secret": secret(7) })).await, 429);
        assert_eq!(post(json!({ "person": "nobody", "secret": secret(1) })).await, 429);
        assert_eq!(post(redeem_request(&link, 2)).await, 429, "codes cannot be guessed faster");
        assert_eq!(post(json!({ "person": ada, "secret": secret(1) })).await, 201);
    };
    firm.clock.stopped_during(flood).await;
    firm.node.stop().await;
}

#[tokio::test]
async fn a_riders_browser_gets_a_backup_cookie_that_authorises_nothing() {
    let firm = Firm::open("").await;
    firm.set_staff(&[("sue", "support")]).await;
    let ada = firm.rider("Ada", PHONE).await;
    let browser = firm.node.with_header("origin", PUBLIC_URL);
    let cookie_for = async |client: &Client, person: &str| {
        let mut body = redeem_request(&firm.reveal(person).await, 1);
        body["secret"] = json!(format!("{}; Path=/é", secret(1)));
        let response = client.post("/v1/tokens", &body).await.expect(201);
        response.headers.get("set-cookie").map(|cookie| cookie.to_str().unwrap().to_owned())
    };
    assert_eq!(cookie_for(&firm.node, &ada).await, None, "a native app");
    assert_eq!(cookie_for(&browser, "sue").await, None, "staff");
    let cookie = format!("__Host-hansom-rider={ada}.{}%3B%20Path%3D%2F%C3%A9", secret(1));
    let attributes = "Secure; SameSite=Lax; Path=/; Max-Age=34560000";
    assert_eq!(cookie_for(&browser, &ada).await, Some(format!("{cookie}; {attributes}")));

    let with_cookie = browser.with_header("cookie", &cookie);
    with_cookie.get(&format!("/v1/riders/{ada}")).await.expect(401);
    with_cookie
        .post("/v1/tokens", &json!({ "person": ada, "secret": secret(2) }))
        .await
        .expect(401);
    firm.node.stop().await;
}
