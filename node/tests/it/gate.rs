//! The gate: what a request may do for another person, and the headers of all responses.

use crate::firm::Firm;
use serde_json::json;
use testkit::{booking_body, merged};

const PHONE: &str = "+12025550142";

#[tokio::test]
async fn a_forwarded_request_may_do_no_more_than_the_phone() {
    let firm = Firm::open("").await;
    let ada = firm.rider("Ada", PHONE).await;
    let (path, gateway) = (format!("/v1/riders/{ada}"), firm.user("gateway", "backend"));
    let new_number = json!({ "phone": "+12025550166" });
    for client in [firm.user("rider", &ada), gateway.as_rider(&ada), firm.operator().as_rider(&ada)]
    {
        for change in [&new_number, &json!({ "tier": 3 }), &json!({ "account": true })] {
            client.patch(&path, change).await.problem(403, "FORBIDDEN");
        }
        client.delete(&path).await.problem(403, "FORBIDDEN");
        client.patch(&path, &json!({ "quiet_ride": true, "phone": PHONE })).await.expect(200);
    }
    gateway.patch(&path, &new_number).await.expect(200);
    gateway.delete(&path).await.expect(200);
    firm.node.stop().await;
}

#[tokio::test]
async fn naming_a_rider_gives_the_sender_no_further_right() {
    let firm = Firm::open("").await;
    let ada = firm.customer("ada", PHONE).await;
    let path = format!("/v1/riders/{ada}");
    let for_ada = |role| firm.user(role, "pat").as_rider(&ada);
    for role in ["rider", "driver", "support", "accountant", "service"] {
        for_ada(role).get("/v1/cluster").await.refused(403, "acts for nobody else");
    }
    // The rider may do these three, but a dispatcher may not.
    let desk = for_ada("dispatcher");
    let ride = |fields| merged(booking_body((40.75, -73.98)), fields);
    desk.get(&format!("{path}/wallet")).await.refused(403, "the role dispatcher");
    desk.patch(&path, &json!({ "phone": "+12025550166" })).await.refused(403, "phone number");
    desk.post("/v1/bookings", &ride(json!({ "tip_minor": 100 }))).await.refused(403, "tip_minor");

    let by_staff = ride(json!({ "by_staff": true }));
    for client in [for_ada("gateway"), firm.user("rider", &ada).as_rider(&ada)] {
        client.post("/v1/bookings", &by_staff).await.refused(403, "by_staff");
    }
    desk.post("/v1/bookings", &by_staff).await.expect(201);
    firm.node.stop().await;
}

#[tokio::test]
async fn no_response_is_cached_or_runs_scripts_unless_its_route_says_so() {
    let firm = Firm::open("").await;
    let record = format!("/v1/riders/{}", firm.rider("Ada", PHONE).await);
    for response in [
        firm.operator().get(&record).await.expect(200),
        firm.node.get(&record).await.expect(401),
        firm.node.get("/nowhere").await.expect(404),
        firm.node.sos.get("/v1/sos/settings").await.expect(200),
    ] {
        assert_eq!(response.header("cache-control"), "no-store");
        assert_eq!(response.header("x-content-type-options"), "nosniff");
        let policy = response.header("content-security-policy");
        assert_eq!(policy, "default-src 'none'; frame-ancestors 'none'");
    }
    let docs = firm.node.get("/docs/").await.expect(200);
    for rule in ["default-src 'none';", "script-src 'self';", "connect-src 'self';"] {
        assert!(docs.header("content-security-policy").contains(rule), "{rule}");
    }
    assert!(docs.header("content-security-policy").ends_with("; sandbox allow-scripts"));
    let script = firm.node.get("/docs/swagger-initializer.js").await.expect(200);
    assert!(script.text.contains("/v1/bookings"), "a sandboxed page cannot fetch the document");
    firm.node.stop().await;
}
