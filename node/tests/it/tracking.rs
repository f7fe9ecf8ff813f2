//! Tracking links, the SMS that carry them, and what their holders must not get.

use crate::firm::{Firm, PUBLIC_URL, without_trace_id};
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::{LatLng, Response, eventually, place, read_stream_until, text, until};

const RIDER: &str = "+358401230001";
const PASSENGER: &str = "+358401230002";
pub(crate) const DRIVER: &str = "+358401230003";

/// Returns the place so many metres north of a corner.
pub(crate) fn north(metres: u32) -> LatLng {
    (40.75 + f64::from(metres) / 100_000.0, -73.98)
}

pub(crate) fn ride(from_m: u32, to_m: u32, mut more: Value) -> Value {
    (more["pickup"], more["destination"]) = (place(north(from_m)), place(north(to_m)));
    more
}

/// Returns the token of a link, or of a text that ends with one.
pub(crate) fn token_in(link: &str) -> String {
    link.split_once(&format!("{PUBLIC_URL}/track/#")).unwrap().1.to_owned()
}

impl Firm {
    /// Puts a driver on duty at a place, and returns their id.
    pub(crate) async fn driver(&self, name: &str, at_m: u32) -> String {
        let vehicle = json!({ "type": "SEDAN", "plate": "ABC-123", "capabilities": ["shared"] });
        let new =
            json!({ "name": name, "phone": DRIVER, "vehicle": vehicle, "kyc_verified": true });
        let id = self.operator().post("/v1/drivers", &new).await.text("driver_id");
        self.user("driver", &id).go_online(&id, north(at_m)).await;
        id
    }

    async fn book_at_desk(&self, rider: &str, mut body: Value) -> String {
        body["by_staff"] = json!(true);
        self.user("dispatcher", "pat").book_with(rider, &body).await
    }

    pub(crate) async fn link(&self, booking: &str) -> String {
        let link =
            self.operator().post(&format!("/v1/bookings/{booking}/link"), &json!(null)).await.ok();
        token_in(&text(&link["url"]))
    }

    /// Polls a link as fast as it may.
    pub(crate) async fn track(&self, link: &str) -> Response {
        let holder = if link.is_empty() { self.node.clone() } else { self.node.with_token(link) };
        let poll = async || Some(holder.get("/v1/track").await).filter(|seen| seen.status != 429);
        eventually("the link may be polled", poll).await
    }

    /// Waits until a link shows a car, and returns all that it shows.
    async fn car(&self, link: &str) -> Value {
        let seen =
            async || Some(self.track(link).await.json).filter(|it| it["position"].is_object());
        eventually("the car", seen).await
    }
}

#[tokio::test]
async fn the_streams_of_a_link_have_no_ids_spare_the_riders_stream_and_end_with_the_link() {
    let firm = Firm::open("").await;
    let (ada, dee) = (firm.rider("ada", RIDER).await, firm.driver("Dee", 300).await);
    let rider = firm.user("rider", &ada);
    let booking = rider.book_with(&ada, &ride(0, 2_000, json!({}))).await;
    let trip = firm.user("driver", &dee).accept(&dee).await;
    let mut own = rider.request(&format!("GET /v1/bookings/{booking}/stream")).stream().await;
    let guest = async || firm.node.with_token(&firm.link(&booking).await);
    let mut streams = Vec::new();
    for _ in 0..8 {
        streams.push(guest().await.request("GET /v1/track/stream").stream().await);
    }
    let ninth = guest().await;
    assert_eq!(ninth.request("GET /v1/track/stream").status().await, 429);
    let seen = read_stream_until(&mut streams[0], "eta_sec").await;
    assert!(seen.contains("event: changed") && !seen.contains("drv_"), "{seen}");

    rider.send(&format!("DELETE /v1/bookings/{booking}/link"), &json!(null)).await.expect(204);
    for stream in streams {
        stream.text().await.unwrap();
    }
    ninth.get("/v1/track/stream").await.expect(404);
    firm.user("driver", &dee).step(&dee, &trip, &["arrive"]).await;
    read_stream_until(&mut own, "DRIVER_ARRIVED").await;
    drop(own);
    firm.node.stop().await;
}

#[tokio::test]
async fn the_passenger_follows_a_ride_and_its_replacement_until_a_while_after_its_end() {
    let firm = Firm::open("").await;
    let (hotel, dee) = (firm.rider("hotel", RIDER).await, firm.driver("Dee Virta", 300).await);
    let more =
        json!({ "passenger": { "name": "Pia Guest", "phone": PASSENGER }, "note": "room 7" });
    let booking = firm.book_at_desk(&hotel, ride(0, 2_000, more)).await;
    let trip = firm.user("driver", &dee).accept(&dee).await;
    let link = token_in(&firm.sms(PASSENGER, "ABC-123").await);
    let seen = firm.car(&link).await;
    assert_eq!([&seen["status"], &seen["driver"], &seen["plate"]], ["COMING", "Dee", "ABC-123"]);
    assert!(seen["eta_sec"].is_u64() && seen["route"][1].is_object(), "{seen}");
    for secret in ["Virta", "Pia", "room", "hotel", "+358", "minor", "bkg_", "trp_", "rdr_", "drv_"]
    {
        assert!(!seen.to_string().contains(secret), "{secret} in {seen}");
    }

    firm.user("driver", &dee).step(&dee, &trip, &["cancel"]).await;
    assert_eq!(firm.track(&link).await.json["status"], "SEARCHING");
    let eve = firm.driver("Eve", 0).await;
    let trip = firm.user("driver", &eve).accept(&eve).await;
    assert_eq!(firm.car(&link).await["driver"], "Eve");
    firm.user("driver", &eve).step(&eve, &trip, &["arrive"]).await;
    assert!(!firm.sms(PASSENGER, "waits").await.contains('#'), "the passenger has the link");
    firm.user("driver", &eve).step(&eve, &trip, &["start"]).await;
    assert_eq!(firm.car(&link).await["stops"].as_array().unwrap().len(), 1);

    firm.user("driver", &eve).step(&eve, &trip, &["end"]).await;
    let seen = firm.track(&link).await.json;
    assert_eq!(seen, json!(api::Tracking::of(api::TrackingStatus::Completed)));
    let revoke = format!("DELETE /v1/bookings/{booking}/link");
    firm.user("rider", &hotel).send(&revoke, &json!(null)).await.expect(409);
    firm.clock.pass(15 * 60);
    assert_eq!(
        without_trace_id(firm.track(&link).await),
        without_trace_id(firm.track("forged").await)
    );
    assert!(firm.sent.lock().iter().all(|(to, _)| to == PASSENGER), "the hotel gets no SMS");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_link_that_went_to_a_mistyped_number_ends_with_its_correction() {
    let firm = Firm::open("").await;
    let (hotel, dee) = (firm.rider("hotel", RIDER).await, firm.driver("Dee", 0).await);
    let passenger = |phone| json!({ "passenger": { "name": "Pia", "phone": phone } });
    let booking = firm.book_at_desk(&hotel, ride(0, 2_000, passenger("+358401230666"))).await;
    firm.user("driver", &dee).accept(&dee).await;
    let astray = token_in(&firm.sms("+358401230666", "ABC-123").await);
    let change = format!("PATCH /v1/bookings/{booking}");
    firm.operator().send(&change, &json!({ "note": "at the side door" })).await.ok();
    firm.track(&astray).await.expect(200);
    firm.operator().send(&change, &passenger(PASSENGER)).await.ok();
    firm.track(&astray).await.expect(404);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_caller_learns_that_no_car_was_found() {
    let firm = Firm::open("--set policy.booking_ttl_ms=1000 --set policy.desk_ttl_ms=1500").await;
    let ada = firm.rider("ada", RIDER).await;
    let booking = firm.book_at_desk(&ada, ride(0, 2_000, json!({}))).await;
    firm.sms(RIDER, "No driver").await;
    assert_eq!(firm.track(&firm.link(&booking).await).await.json["status"], "EXPIRED");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_link_opens_nothing_else_and_no_link_survives_a_revocation() {
    let firm = Firm::open("").await;
    let (ada, bob) = (firm.rider("ada", RIDER).await, firm.rider("bob", PASSENGER).await);
    let dee = firm.driver("Dee", 0).await;
    let booking = firm.user("rider", &ada).book_with(&ada, &ride(0, 2_000, json!({}))).await;
    let trip = firm.user("driver", &dee).accept(&dee).await;
    let link = firm.link(&booking).await;
    let path = format!("/v1/bookings/{booking}");
    for what in [format!("GET {path}"), format!("POST {path}/cancel"), format!("POST {path}/link")]
    {
        firm.node.with_token(&link).send(&what, &json!(null)).await.expect(401);
    }
    firm.node.with_token(&link).get("/v1/sos").await.expect(401);
    for other in [firm.user("rider", &bob), firm.user("driver", &dee)] {
        for method in ["POST", "DELETE"] {
            other.send(&format!("{method} {path}/link"), &json!(null)).await.expect(403);
        }
    }

    let refusal = without_trace_id(firm.track("").await);
    assert_eq!(refusal.0, 404);
    let mut forged = vec![firm.token("operator", "root"), booking.clone(), format!("{link}A")];
    for at in 0..link.len() {
        let other = if link[at..].starts_with('A') { 'B' } else { 'A' };
        forged.push(format!("{}{other}{}", &link[..at], &link[at + 1..]));
    }
    for token in forged {
        assert_eq!(without_trace_id(firm.track(&token).await), refusal, "{token}");
    }

    // A replacement must not bring a revoked link back, and its own revocation reaches older links.
    let rider = firm.user("rider", &ada);
    rider.delete(&format!("{path}/link")).await.ok();
    let second = firm.link(&booking).await;
    firm.user("driver", &dee).step(&dee, &trip, &["cancel"]).await;
    assert_eq!(without_trace_id(firm.track(&link).await), refusal);
    firm.track(&second).await.expect(200);
    rider.delete(&format!("{path}/link")).await.ok();
    assert_eq!(without_trace_id(firm.track(&second).await), refusal);

    let (flooded, other) = (firm.link(&booking).await, firm.link(&booking).await);
    until("a flood is refused", async || {
        let holder = firm.node.with_token(&flooded);
        join_all((0..12).map(|_| holder.get("/v1/track"))).await.iter().any(|it| it.status == 429)
    })
    .await;
    firm.node.with_token(&other).get("/v1/track").await.expect(200);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_link_of_a_shared_ride_has_no_place_of_the_other_rider() {
    let firm = Firm::open("").await;
    let (ada, bob) = (firm.rider("ada", RIDER).await, firm.rider("bob", PASSENGER).await);
    let dee = firm.driver("Dee", 0).await;
    // The car serves the places in their order from south to north.
    let places = [[110, 6_000], [520, 4_000]];
    let (mut links, mut trips) = (Vec::new(), Vec::new());
    for (rider, [from, to]) in [&ada, &bob].into_iter().zip(places) {
        let booking = firm
            .user("rider", rider)
            .book_with(rider, &ride(from, to, json!({ "share": true })))
            .await;
        trips.push(firm.user("driver", &dee).accept(&dee).await);
        links.push(firm.link(&booking).await);
    }
    // Whether each link shows the car and the route, before the pickups and after each.
    for (started, expected) in [
        (None, [(true, true), (false, false)]),
        (Some(0), [(true, false), (true, true)]),
        (Some(1), [(true, false), (true, true)]),
    ] {
        if let Some(n) = started {
            firm.user("driver", &dee).step(&dee, &trips[n], &["start"]).await;
            firm.user("driver", &dee).ping(&dee, north(470)).await;
        }
        for (n, link) in links.iter().enumerate() {
            until(&format!("link {n} shows {:?} after {started:?}", expected[n]), async || {
                let seen = firm.track(link).await.json;
                for place in places[1 - n] {
                    let lat = format!("{:.4}", north(place).0);
                    assert!(
                        !seen.to_string().contains(lat.trim_end_matches('0')),
                        "{lat} in {seen}"
                    );
                }
                (seen["position"].is_object(), seen["route"][0].is_object()) == expected[n]
            })
            .await;
        }
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn contacts_follow_an_emergency_until_support_revokes_the_link_or_closes_it() {
    let firm = Firm::open("").await;
    let ada = firm.rider("ada", RIDER).await;
    let (rider, support) = (firm.user("rider", &ada), firm.user("support", "sam"));
    let contact = json!({ "emergency_contacts": [{ "name": "Bo", "phone": PASSENGER }] });
    rider.put(&format!("/v1/riders/{ada}/contact"), &contact).await.ok();
    let entries =
        json!([{ "n": 0, "raised": place(north(0)) }, { "n": 1, "position": place(north(50)) }]);
    rider.post("/v1/sos/help", &json!({ "entries": entries })).await.ok();
    let link = token_in(&firm.sms(PASSENGER, "emergency").await);
    // A stranger who has learned the id cannot lead the contacts astray.
    firm.node
        .post("/v1/sos/help", &json!({ "entries": [{ "n": 2, "position": place(north(9_000)) }] }))
        .await
        .ok();

    let seen = firm.node.sos.with_token(&link).read("/v1/track").await;
    assert_eq!([&seen["status"], &seen["trail"][1]], [&json!("EMERGENCY"), &seen["position"]]);
    assert_eq!(seen["trail"].as_array().unwrap().len(), 2);
    assert!(!seen.to_string().contains("+358") && !seen.to_string().contains("sos_"), "{seen}");
    until("the name", async || firm.track(&link).await.json["caller"] == "ada").await;
    firm.node.sos.get("/track/").await.expect(200);

    let refusal = without_trace_id(firm.track("").await);
    rider.delete("/v1/sos/help/link").await.expect(403);
    support.delete("/v1/sos/help/link").await.ok();
    assert_eq!(without_trace_id(firm.track(&link).await), refusal);
    let link = token_in(&text(&support.read("/v1/sos/help").await["link"]));
    firm.track(&link).await.expect(200);
    support.post("/v1/sos/help/close", &json!({ "taps": 1 })).await.ok();
    assert_eq!(without_trace_id(firm.track(&link).await), refusal);
    rider.post("/v1/sos/help", &json!({ "entries": [{ "n": 2, "raised": {} }] })).await.ok();
    assert_eq!(without_trace_id(firm.track(&link).await), refusal, "a new tap revives no link");
    firm.node.stop().await;
}
