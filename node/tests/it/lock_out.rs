//! After a lock-out, nothing that a person was given or has issued lets them back in.

use crate::firm::Firm;
use crate::logins::{PHONE, THIEF, redeem_request};
use crate::tracking::{ride, token_in};
use serde_json::json;
use testkit::Client;

impl Firm {
    async fn lock_out(&self, person: &str) {
        self.operator().delete(&format!("/v1/logins/{person}")).await.ok();
    }

    /// Books a ride in three days, and returns its id.
    async fn book_for_later(&self, rider: &str) -> String {
        let at_ms = (self.now_ms() + 3 * 86_400_000).try_into().unwrap();
        let later =
            json!({ "pickup_at": jiff::Timestamp::from_millisecond(at_ms).unwrap().to_string() });
        self.operator().book_with(rider, &ride(0, 2_000, later)).await
    }
}

async fn link_by(user: &Client, booking: &str) -> String {
    token_in(&user.post(&format!("/v1/bookings/{booking}/link"), &json!(null)).await.text("url"))
}

async fn is_signed_in(user: &Client) -> bool {
    let status = user.get("/v1/vehicles").await.status;
    assert!([200, 401].contains(&status), "{status}");
    status == 200
}

#[tokio::test]
async fn a_thief_cannot_redirect_the_next_invitation_or_drive_under_another_name() {
    let firm = Firm::open("").await;
    let (ada, dee) = (firm.customer("ada", PHONE).await, firm.driver("Dee", 0).await);
    for (person, path) in [(&ada, "/v1/riders"), (&dee, "/v1/drivers")] {
        let stolen = firm.sign_in(person, 1).await;
        for phone in [json!(THIEF), json!(null)] {
            stolen.patch(&format!("{path}/{person}"), &json!({ "phone": phone })).await.expect(403);
        }
    }
    let (stolen, path) = (firm.user("driver", &dee), format!("/v1/drivers/{dee}"));
    let renamed = stolen.patch(&path, &json!({ "name": "Max" })).await.ok();
    assert_eq!((&renamed["kyc_verified"], &renamed["status"]), (&json!(false), &json!("offline")));

    // No invitation goes to a rider who only uses an identity provider.
    let bob = firm.customer("bob", PHONE).await;
    let user = firm.user("rider", &bob);
    user.patch(&format!("/v1/riders/{bob}"), &json!({ "phone": THIEF })).await.ok();
    assert!(is_signed_in(&user).await);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_lock_out_ends_the_tracking_links_for_good() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", PHONE).await;
    let (stolen, booking) = (firm.sign_in(&ada, 1).await, firm.book_for_later(&ada).await);
    let links = [link_by(&stolen, &booking).await, firm.link(&booking).await];
    let contact = format!("/v1/riders/{ada}/contact");
    stolen.put(&contact, &json!({ "mail": "thief@example.com" })).await.ok();
    let path = format!("/v1/bookings/{booking}");
    stolen.patch(&path, &json!({ "passenger": { "name": "Ada", "phone": THIEF } })).await.ok();
    firm.track(&links[0]).await.expect(200);

    firm.lock_out(&ada).await;
    let support = firm.user("support", "sam");
    let passenger = &firm.operator().read(&path).await["passenger"];
    assert_eq!(passenger, &json!({ "name": "Ada", "phone": null }), "no new link goes there");
    assert_eq!(support.read(&contact).await["mail"], "thief@example.com");
    assert_eq!(support.delete(&contact).await.ok()["mail"], json!(null));
    let new = link_by(&firm.sign_in(&ada, 2).await, &booking).await;
    // The revocation expires after a day.
    for hours in [0, 25] {
        firm.clock.pass(hours * 3_600);
        for link in &links {
            firm.track(link).await.expect(404);
        }
        firm.track(&new).await.expect(200);
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn what_an_operator_has_issued_ends_with_their_access() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", PHONE).await;
    let booking = firm.book_for_later(&ada).await;
    let both = [("boss", "operator"), ("eve", "operator")];
    for (device, how) in (1..).zip(["demoted", "locked-out", "removed"]) {
        firm.set_staff(&both).await;
        let eve = firm.sign_in("eve", device).await;
        let new = json!({ "person": "boss", "reveal": true });
        let redeem = redeem_request(&eve.post("/v1/invitations", &new).await.text("link"), 9);
        let link = link_by(&eve, &booking).await;
        firm.track(&link).await.expect(200);
        firm.clock.pass(1);
        match how {
            "demoted" => firm.set_staff(&[both[0], ("eve", "support")]).await,
            "removed" => firm.set_staff(&both[..1]).await,
            _ => firm.lock_out("eve").await,
        }
        assert_eq!(firm.node.post("/v1/tokens", &redeem).await.status, 401, "{how}");
        assert_eq!(firm.track(&link).await.status, 404, "{how}");
        let (path, tap) =
            (format!("/v1/sos/{how}"), json!({ "entries": [{ "n": 0, "raised": {} }] }));
        eve.as_rider(&ada).post(&path, &tap).await.ok();
        let raised = firm.operator().read(&path).await;
        assert!(!raised.to_string().contains(&ada), "{how}: {raised}");
        if how == "removed" {
            firm.set_staff(&both).await;
            assert_eq!(firm.node.post("/v1/tokens", &redeem).await.status, 401, "the id is reused");
            assert!(!is_signed_in(&eve).await, "their token does not return with the id");
            firm.track(&link).await.expect(404);
        }
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn a_corrected_number_signs_out_the_owner_of_the_mistyped_one() {
    let firm = Firm::open("").await;
    let (ada, dee) = (firm.rider("ada", THIEF).await, firm.driver("Dee", 0).await);
    for (person, path, by) in [(&ada, "/v1/riders", "support"), (&dee, "/v1/drivers", "operator")] {
        let (staff, path) = (firm.user(by, "sam"), format!("{path}/{person}"));
        let stranger = firm.sign_in(person, 1).await;
        staff.patch(&path, &json!({ "phone": PHONE })).await.ok();
        stranger.get(&path).await.expect(401);
        firm.renew(person, 1).await.expect(401);

        let owner = firm.sign_in(person, 2).await;
        staff.patch(&path, &json!({ "phone": "+358 40 123-0001" })).await.ok();
        assert_eq!(owner.get(&path).await.status, 200, "it is the same number");
    }

    firm.set_staff(&[("boss", "operator"), ("pat", "operator")]).await;
    let (boss, stranger) = (firm.sign_in("boss", 1).await, firm.sign_in("pat", 1).await);
    let members = ["boss", "pat"]
        .map(|id| json!({ "id": id, "name": id, "role": "operator", "phone": "+358401230002" }));
    boss.set_document("staff", 1, &json!({ "members": members })).await.ok();
    assert_eq!([is_signed_in(&boss).await, is_signed_in(&stranger).await], [true, false]);
    firm.renew("pat", 1).await.expect(401);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_riders_new_number_takes_no_revocation_unless_they_have_another_login() {
    let firm = Firm::open("").await;
    let (ada, bob) = (firm.rider("ada", THIEF).await, firm.customer("bob", THIEF).await);
    let (office, of_provider) = (firm.operator(), firm.user("rider", "bob"));
    for rider in [&ada, &bob] {
        firm.sign_in(rider, 1).await;
        office.patch(&format!("/v1/riders/{rider}"), &json!({ "phone": PHONE })).await.ok();
    }
    assert!(!is_signed_in(&of_provider).await);
    assert!(office.read("/v1/documents/revoked").await["body"][&ada].is_null());
    firm.lock_out(&ada).await;
    assert!(office.read("/v1/documents/revoked").await["body"][&ada].is_array());
    firm.node.stop().await;
}

#[tokio::test]
async fn a_lock_out_acts_although_the_previous_one_was_dated_a_year_ahead() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", PHONE).await;
    let entry = [firm.now_ms() + 365 * 86_400_000, firm.now_ms() + 600_000];
    firm.operator().set_document("revoked", 0, &json!({ ada.as_str(): entry })).await.ok();
    // Before the second round, the entry expires, and only the rider's record has their generation.
    for hours in [0, 25] {
        firm.clock.pass(hours * 3_600);
        let user = firm.sign_in(&ada, 1).await;
        assert!(is_signed_in(&user).await);
        firm.lock_out(&ada).await;
        assert!(!is_signed_in(&user).await);
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn support_cannot_block_its_own_revocation() {
    let firm = Firm::open("").await;
    let revoke = async |by: &Client, role: &str, subject: &str| {
        by.post("/v1/revocations", &json!({ "role": role, "subject": subject })).await
    };
    let sam = firm.user("support", "sam");
    for n in 0..100 {
        revoke(&sam, "rider", &format!("invented-{n}")).await.ok();
    }
    revoke(&sam, "rider", "one-more").await.expect(409);
    revoke(&firm.user("support", "kim"), "rider", "lost-phone").await.ok();
    revoke(&firm.operator(), "support", "sam").await.ok();
    assert!(!is_signed_in(&sam).await);
    firm.node.stop().await;
}
