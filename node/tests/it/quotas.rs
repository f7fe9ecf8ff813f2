//! Tenants and riders who try to use up what all share, or to get into another's emergency.

use crate::firm::Firm;
use proto::{RiderId, Scope, Tenant};
use serde_json::{Value, json};
use testkit::{Client, SQUARE, column, eventually, read_stream_until, until};

const CONTACT: &str = "+358401230002";

impl Firm {
    /// Starts a platform with the tenants amber, which has a rate limit, and birch.
    async fn with_two_tenants() -> Self {
        let firm = Self::open("--tenants").await;
        let tenants = json!({ "amber": { "number": 1, "requests_per_second": 20 }, "birch": { "number": 2 } });
        firm.platform_operator().set_document("tenants", 0, &tenants).await.ok();
        firm
    }

    pub(crate) fn user_in(&self, tenant: &str, role: &str, subject: &str) -> Client {
        let exp = self.now_ms() / 1_000 + 3_600;
        let claims = json!({ "tenant": tenant, "role": role, "sub": subject, "exp": exp });
        self.node.with_token(&self.keys.sign(claims))
    }

    pub(crate) fn platform_operator(&self) -> Client {
        self.user_in("*", "operator", "root")
    }

    /// Lets a rider with a stored contact call for help, and waits for the SMS to that contact.
    async fn assert_call_is_heard(&self, tenant: &str, name: &str) {
        let id = self.user_in(tenant, "operator", "olga").rider(name).await;
        let rider = self.user_in(tenant, "rider", name);
        store_contact(&rider, &id).await;
        rider.post(&format!("/v1/sos/{name}"), &tap(&json!({}))).await.expect(201);
        self.sms(CONTACT, name).await;
    }
}

async fn store_contact(rider: &Client, id: &str) {
    let contacts = json!({ "emergency_contacts": [{ "name": "Bo", "phone": CONTACT }] });
    rider.put(&format!("/v1/riders/{id}/contact"), &contacts).await.ok();
}

fn tap(raised: &Value) -> Value {
    json!({ "entries": [{ "n": 0, "raised": raised }] })
}

/// Raises an emergency that names five contacts.
async fn raise_fake(client: &Client, id: u32) {
    let contacts: Vec<_> = (0..5).map(|n| json!({ "phone": format!("+35840999000{n}") })).collect();
    client
        .post(&format!("/v1/sos/x{id}"), &tap(&json!({ "caller": { "contacts": contacts } })))
        .await;
}

#[tokio::test]
async fn a_tenant_that_floods_the_emergency_service_silences_no_caller() {
    let firm = Firm::with_two_tenants().await;
    let (platform, birch) = (firm.platform_operator(), firm.user_in("birch", "operator", "eve"));
    let count_after_bulk_close = async || {
        let all = json!({ "reason": "a flood", "older_than_s": 0 });
        platform.post("/v1/sos/anonymous/close", &all).await.ok();
        platform.read("/v1/sos?limit=500").await["incidents"].as_array().unwrap().len()
    };
    for id in 0..150 {
        raise_fake(&birch, id).await;
    }
    assert_eq!((count_after_bulk_close().await, firm.sent.lock().len()), (0, 0));

    for id in 150..300 {
        let invented =
            RiderId::of_name_in(Scope::Tenant(Tenant::new(2).unwrap()), &format!("r{id}"));
        raise_fake(&birch.as_rider(&invented.to_string()), id).await;
    }
    firm.assert_call_is_heard("amber", "Adalind").await;
    firm.assert_call_is_heard("birch", "Bobby").await;
    assert_eq!(count_after_bulk_close().await, 50 + 2);
    firm.node.stop().await;
}

#[tokio::test]
async fn riders_who_raise_fake_emergencies_silence_no_caller_of_their_firm() {
    let firm = Firm::with_two_tenants().await;
    for id in 0..33 * 4 {
        raise_fake(&firm.user_in("birch", "rider", &format!("r{}", id / 4)), id).await;
    }
    firm.assert_call_is_heard("birch", "Adalind").await;
    firm.node.stop().await;
}

#[tokio::test]
async fn support_is_asked_to_call_a_contact_who_got_no_sms() {
    let firm = Firm::open("").await;
    let satellite = "+882341234567";
    let raised =
        json!({ "caller": { "contacts": [{ "phone": CONTACT }, { "phone": satellite }] } });
    firm.user("rider", "ada").post("/v1/sos/1", &tap(&raised)).await.expect(201);
    let task = eventually("support has the task", async || {
        let incident = firm.operator().read("/v1/sos/1").await;
        incident["tasks"].as_array()?.iter().find(|it| it["task"] == 4).cloned()
    });
    assert_eq!(task.await["dial"], satellite);
    let done = firm.operator().post("/v1/sos/1/tasks/4", &json!({})).await.ok();
    assert_eq!(column(&done["tasks"], "task"), json!([3]));
    firm.node.stop().await;
}

#[tokio::test]
async fn a_revoked_token_has_only_the_stored_contacts_informed() {
    let firm = Firm::open("").await;
    let (operator, thief) = (firm.operator(), firm.user("rider", "ada"));
    let ada = operator.rider("ada").await;
    store_contact(&thief, &ada).await;
    operator.delete(&format!("/v1/logins/{ada}")).await.ok();
    // The thief names their numbers before they show the token.
    raise_fake(&firm.node, 1).await;
    thief.post("/v1/sos/x1", &json!({ "entries": [] })).await.ok();
    firm.sms(CONTACT, "ada").await;
    let shown = operator.read("/v1/sos/x1").await;
    assert_eq!(column(&shown["caller"]["contacts"], "phone"), json!([CONTACT]));
    assert_eq!(firm.sent.lock().len(), 1);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_tenant_neither_reads_nor_changes_the_emergency_of_another() {
    let firm = Firm::with_two_tenants().await;
    let ada = firm.user_in("amber", "operator", "olga").rider("ada").await;
    let birch = firm.user_in("birch", "operator", "eve");
    let others = [birch.as_rider(&ada), birch, firm.user_in("birch", "rider", "bob")];
    let lies = json!({ "entries": [{ "n": 8, "position": { "lat": 1, "lng": 1 } }, { "n": 9, "safe": true }] });
    let callers = [firm.user_in("amber", "rider", "ada"), firm.user_in("*", "gateway", "edge")];
    for (path, caller) in ["/v1/sos/1", "/v1/sos/2"].into_iter().zip(callers) {
        caller.post(path, &tap(&json!({ "lat": 41, "lng": -8 }))).await.expect(201);
        for other in &others {
            assert_eq!(other.post(path, &lies).await.ok()["address"], Value::Null);
        }
        let shown = firm.platform_operator().read(path).await;
        assert_eq!((&shown["position"]["lat"], &shown["safe"]), (&json!(41.0), &json!(false)));
    }
    firm.node.stop().await;
}

/// The id of the incident is random, so the driver cannot come first. Here they learn it
/// afterwards.
#[tokio::test]
async fn a_driver_cannot_swallow_the_alarm_of_their_rider() {
    let firm = Firm::open("").await;
    let (operator, rider) = (firm.operator(), firm.user("rider", "ada"));
    let (ada, dee) = (operator.rider("ada").await, operator.free_driver("dee", SQUARE).await);
    store_contact(&rider, &ada).await;
    operator.book(&ada, SQUARE).await;
    let check = format!("/v1/trips/{}/safety-check", operator.accept(&dee).await);
    let id = rider.post(&check, &json!({ "safe": false })).await.text("incident_id");
    let path = format!("/v1/sos/{id}");
    firm.user("driver", "dee").post(&path, &tap(&json!({ "lat": 1, "lng": 1 }))).await.expect(200);
    let shown = operator.read(&path).await;
    assert_eq!((&shown["rider_id"], &shown["position"]["lat"]), (&json!(ada), &json!(SQUARE.0)));
    firm.sms(CONTACT, "ada").await;
    firm.node.stop().await;
}

#[tokio::test]
async fn a_dispatcher_with_many_streams_closes_no_other_desk() {
    let firm = Firm::with_two_tenants().await;
    let open = async |tenant, name| {
        firm.user_in(tenant, "dispatcher", name).request("GET /v1/live?layers=jobs").stream().await
    };
    let mut streams = Vec::new();
    for _ in 0..130 {
        streams.push(open("birch", "eve").await);
    }
    assert_eq!(streams.iter().filter(|it| it.status() == 200).count(), 126);
    let others = [open("birch", "pat").await, open("amber", "eve").await, open("*", "sam").await];
    assert_eq!(others.map(|it| it.status().as_u16()), [200; 3]);
    drop(streams);
    until("closed streams make room", async || open("birch", "eve").await.status() == 200).await;
    firm.node.stop().await;
}

#[tokio::test]
async fn fifty_desks_of_one_tenant_have_their_jobs_and_maps_at_one_node() {
    let firm = Firm::with_two_tenants().await;
    let mut streams = Vec::new();
    for (tenant, desk) in (0..50).map(|desk| ("birch", desk)).chain([("amber", 0)]) {
        let dispatcher = firm.user_in(tenant, "dispatcher", &format!("desk-{desk}"));
        // Each desk shows another part of the city, so no two share their queries.
        let map = format!("cars&box=40.70,-74.02,40.8{desk:02},-73.93");
        for (query, event) in [("jobs", "event: jobs"), (map.as_str(), "event: cars")] {
            let stream = dispatcher.request(&format!("GET /v1/live?layers={query}")).stream().await;
            assert_eq!(stream.status(), 200, "{query} of desk {desk} of {tenant}");
            streams.push((stream, event));
        }
    }
    for (stream, event) in &mut streams {
        read_stream_until(stream, event).await;
    }
    drop(streams);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_rider_uses_at_most_half_of_the_rate_of_their_firm() {
    let firm = Firm::with_two_tenants().await;
    let (office, rider) =
        (firm.user_in("amber", "operator", "olga"), firm.user_in("amber", "rider", "ada"));
    let own = format!("GET /v1/riders/{}", office.rider("ada").await);
    let count_admitted = async |client: &Client, what: &str| {
        let mut admitted = 0;
        for _ in 0..24 {
            admitted += u32::from(![403, 429].contains(&client.request(what).status().await));
        }
        admitted
    };
    let requests = async {
        assert_eq!(count_admitted(&rider, "GET /v1/books").await, 0);
        assert_eq!(count_admitted(&rider, &own).await, 10);
        assert_eq!(count_admitted(&office, &own).await, 8);
    };
    firm.clock.stopped_during(requests).await;
    firm.node.stop().await;
}
