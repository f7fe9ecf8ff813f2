//! Tracking links, the SMS that carry them, and what their holders must not get.

use crate::firm::{Firm, PUBLIC_URL, untraced};
use crate::support::{request, text, until};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::time::Duration;

const RIDER: &str = "+358401230001";
const PASSENGER: &str = "+358401230002";
const DRIVER: &str = "+358401230003";

/// Returns the place so many metres north of a corner.
fn north(metres: u32) -> Value {
    json!({ "lat": 40.75 + f64::from(metres) / 100_000.0, "lng": -73.98 })
}

pub(crate) fn ride(from_m: u32, to_m: u32, mut more: Value) -> Value {
    (more["pickup"], more["destination"]) = (north(from_m), north(to_m));
    more
}

/// Returns the token of a link, or of a text that ends with one.
fn token_in(link: &str) -> String {
    link.split_once(&format!("{PUBLIC_URL}/track/#")).unwrap().1.to_owned()
}

impl Firm {
    /// Puts a driver on duty at a place, and returns their id.
    pub(crate) async fn driver(&self, name: &str, at_m: u32) -> String {
        let vehicle = json!({ "type": "SEDAN", "plate": "ABC-123", "capabilities": ["shared"] });
        let new =
            json!({ "name": name, "phone": DRIVER, "vehicle": vehicle, "kyc_verified": true });
        let id = text(&self.operate("POST /v1/drivers", new).await["driver_id"]);
        let token = self.token("driver", &id);
        self.ok(&token, &format!("POST /v1/drivers/{id}/online"), json!(null)).await;
        until("a position is applied", || async {
            let mut fix = north(at_m);
            fix["ts"] = json!(self.now_ms());
            self.operate(&format!("POST /v1/drivers/{id}/location"), fix).await["applied"] == 1
        })
        .await;
        id
    }

    /// Accepts the next offer of a driver, and returns the trip.
    pub(crate) async fn accept(&self, driver: &str) -> String {
        let offers = format!("GET /v1/drivers/{driver}/offers");
        let offer =
            async || self.operate(&offers, json!(null)).await["offers"][0]["offer_id"].clone();
        until("an offer", || async { offer().await.is_string() }).await;
        let (token, body) = (self.token("driver", driver), json!({ "offer_id": offer().await }));
        text(&self.ok(&token, "POST /v1/trips/accept", body).await["trip_id"])
    }

    pub(crate) async fn step(&self, driver: &str, trip: &str, step: &str) {
        self.ok(&self.token("driver", driver), &format!("POST /v1/trips/{trip}/{step}"), json!({}))
            .await;
    }

    pub(crate) async fn book(&self, rider: &str, body: Value) -> String {
        text(&self.ok(&self.token("rider", rider), "POST /v1/bookings", body).await["booking_id"])
    }

    async fn book_at_desk(&self, rider: &str, mut body: Value) -> String {
        body["by_staff"] = json!(true);
        let (pat, named) = (self.token("dispatcher", "pat"), [("x-user-id", rider)]);
        text(&self.send_with(&pat, &named, "POST /v1/bookings", body).await.1["booking_id"])
    }

    async fn link(&self, booking: &str) -> String {
        let link = self.operate(&format!("POST /v1/bookings/{booking}/link"), json!(null)).await;
        token_in(&text(&link["url"]))
    }

    /// Polls a link as fast as it may.
    async fn track(&self, link: &str) -> (u16, Value) {
        loop {
            match self.send(link, "GET /v1/track", json!(null)).await {
                (429, _) => tokio::time::sleep(Duration::from_millis(200)).await,
                response => return response,
            }
        }
    }

    /// Waits until a link shows a car, and returns all that it shows.
    async fn car(&self, link: &str) -> Value {
        until("the car", || async { self.track(link).await.1["position"].is_object() }).await;
        self.track(link).await.1
    }
}

#[tokio::test]
async fn the_passenger_follows_a_ride_and_its_replacement_until_a_while_after_its_end() {
    let firm = Firm::open("").await;
    let (hotel, dee) = (firm.rider("hotel", RIDER).await, firm.driver("Dee Virta", 300).await);
    let more =
        json!({ "passenger": { "name": "Pia Guest", "phone": PASSENGER }, "note": "room 7" });
    let booking = firm.book_at_desk(&hotel, ride(0, 2_000, more)).await;
    let trip = firm.accept(&dee).await;
    let link = token_in(&firm.sms(PASSENGER, "ABC-123").await);
    let seen = firm.car(&link).await;
    assert_eq!([&seen["status"], &seen["driver"], &seen["plate"]], ["COMING", "Dee", "ABC-123"]);
    assert!(seen["eta_sec"].is_u64() && seen["route"][1].is_object(), "{seen}");
    for secret in ["Virta", "Pia", "room", "hotel", "+358", "minor", "bkg_", "trp_", "rdr_", "drv_"]
    {
        assert!(!seen.to_string().contains(secret), "{secret} in {seen}");
    }

    firm.step(&dee, &trip, "cancel").await;
    assert_eq!(firm.track(&link).await.1["status"], "SEARCHING");
    let eve = firm.driver("Eve", 0).await;
    let trip = firm.accept(&eve).await;
    assert_eq!(firm.car(&link).await["driver"], "Eve");
    firm.step(&eve, &trip, "arrive").await;
    assert!(!firm.sms(PASSENGER, "waits").await.contains('#'), "the passenger has the link");
    firm.step(&eve, &trip, "start").await;
    assert_eq!(firm.car(&link).await["stops"].as_array().unwrap().len(), 1);

    firm.step(&eve, &trip, "end").await;
    let (_, seen) = firm.track(&link).await;
    assert_eq!(seen, json!(api::Tracking::of(api::TrackingStatus::Completed)));
    let revoke = format!("DELETE /v1/bookings/{booking}/link");
    assert_eq!(firm.status(&firm.token("rider", &hotel), &revoke, json!(null)).await, 409);
    firm.pass(15 * 60);
    assert_eq!(untraced(firm.track(&link).await), untraced(firm.track("forged").await));
    assert!(firm.sent.lock().iter().all(|(to, _)| to == PASSENGER), "the hotel gets no SMS");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_link_that_went_to_a_mistyped_number_ends_with_its_correction() {
    let firm = Firm::open("").await;
    let (hotel, dee) = (firm.rider("hotel", RIDER).await, firm.driver("Dee", 0).await);
    let passenger = |phone| json!({ "passenger": { "name": "Pia", "phone": phone } });
    let booking = firm.book_at_desk(&hotel, ride(0, 2_000, passenger("+358401230666"))).await;
    firm.accept(&dee).await;
    let astray = token_in(&firm.sms("+358401230666", "ABC-123").await);
    let change = format!("PATCH /v1/bookings/{booking}");
    firm.operate(&change, json!({ "note": "at the side door" })).await;
    assert_eq!(firm.track(&astray).await.0, 200);
    firm.operate(&change, passenger(PASSENGER)).await;
    assert_eq!(firm.track(&astray).await.0, 404);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_caller_learns_that_no_car_was_found() {
    let firm = Firm::open("--set policy.booking_ttl_ms=1000 --set policy.desk_ttl_ms=1500").await;
    let ada = firm.rider("ada", RIDER).await;
    let booking = firm.book_at_desk(&ada, ride(0, 2_000, json!({}))).await;
    firm.sms(RIDER, "No driver").await;
    assert_eq!(firm.track(&firm.link(&booking).await).await.1["status"], "EXPIRED");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_link_opens_nothing_else_and_no_link_survives_a_revocation() {
    let firm = Firm::open("").await;
    let (ada, bob) = (firm.rider("ada", RIDER).await, firm.rider("bob", PASSENGER).await);
    let dee = firm.driver("Dee", 0).await;
    let booking = firm.book(&ada, ride(0, 2_000, json!({}))).await;
    let trip = firm.accept(&dee).await;
    let link = firm.link(&booking).await;
    let path = format!("/v1/bookings/{booking}");
    for what in [format!("GET {path}"), format!("POST {path}/cancel"), format!("POST {path}/link")]
    {
        assert_eq!(firm.status(&link, &what, json!(null)).await, 401, "{what}");
    }
    assert_eq!(firm.status(&link, "GET /v1/sos", json!(null)).await, 401);
    for token in [firm.token("rider", &bob), firm.token("driver", &dee)] {
        for method in ["POST", "DELETE"] {
            assert_eq!(
                firm.status(&token, &format!("{method} {path}/link"), json!(null)).await,
                403
            );
        }
    }

    let refusal = untraced(firm.track("").await);
    assert_eq!(refusal.0, 404);
    let mut forged = vec![firm.token("operator", "root"), booking.clone(), format!("{link}A")];
    for at in 0..link.len() {
        let other = if link[at..].starts_with('A') { 'B' } else { 'A' };
        forged.push(format!("{}{other}{}", &link[..at], &link[at + 1..]));
    }
    for token in forged {
        assert_eq!(untraced(firm.track(&token).await), refusal, "{token}");
    }

    // A replacement must not bring a revoked link back, and its own revocation reaches older links.
    let rider = firm.token("rider", &ada);
    firm.ok(&rider, &format!("DELETE {path}/link"), json!(null)).await;
    let second = firm.link(&booking).await;
    firm.step(&dee, &trip, "cancel").await;
    assert_eq!(untraced(firm.track(&link).await), refusal);
    assert_eq!(firm.track(&second).await.0, 200);
    firm.ok(&rider, &format!("DELETE {path}/link"), json!(null)).await;
    assert_eq!(untraced(firm.track(&second).await), refusal);

    let (flooded, other) = (firm.link(&booking).await, firm.link(&booking).await);
    until("a flood is refused", || async {
        let flood = (0..12).map(|_| firm.status(&flooded, "GET /v1/track", json!(null)));
        join_all(flood).await.contains(&429)
    })
    .await;
    assert_eq!(firm.status(&other, "GET /v1/track", json!(null)).await, 200);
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
        let booking = firm.book(rider, ride(from, to, json!({ "share": true }))).await;
        trips.push(firm.accept(&dee).await);
        links.push(firm.link(&booking).await);
    }
    // Whether each link shows the car and the route, before the pickups and after each.
    for (started, expected) in [
        (None, [(true, true), (false, false)]),
        (Some(0), [(true, false), (true, true)]),
        (Some(1), [(true, false), (true, true)]),
    ] {
        if let Some(n) = started {
            firm.step(&dee, &trips[n], "start").await;
        }
        for (n, link) in links.iter().enumerate() {
            until(&format!("link {n} shows {:?} after {started:?}", expected[n]), || async {
                let (_, seen) = firm.track(link).await;
                for place in places[1 - n] {
                    let lat = format!("{:.4}", north(place)["lat"].as_f64().unwrap());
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
    let (rider, support) = (firm.token("rider", &ada), firm.token("support", "sam"));
    let contact = json!({ "emergency_contacts": [{ "name": "Bo", "phone": PASSENGER }] });
    firm.ok(&rider, &format!("PUT /v1/riders/{ada}/contact"), contact).await;
    let entries = json!([{ "n": 0, "raised": north(0) }, { "n": 1, "position": north(50) }]);
    firm.ok(&rider, "POST /v1/sos/help", json!({ "entries": entries })).await;
    let link = token_in(&firm.sms(PASSENGER, "emergency").await);
    // A stranger who has learned the id cannot lead the contacts astray.
    firm.ok("", "POST /v1/sos/help", json!({ "entries": [{ "n": 2, "position": north(9_000) }] }))
        .await;

    let bearer = format!("Bearer {link}");
    let seen =
        request(firm.node.sos(), "GET", "/v1/track", &[("authorization", &bearer)], "").await;
    let seen: Value = seen.json().await.unwrap();
    assert_eq!([&seen["status"], &seen["trail"][1]], [&json!("EMERGENCY"), &seen["position"]]);
    assert_eq!(seen["trail"].as_array().unwrap().len(), 2);
    assert!(!seen.to_string().contains("+358") && !seen.to_string().contains("sos_"), "{seen}");
    until("the name", || async { firm.track(&link).await.1["caller"] == "ada" }).await;
    assert_eq!(request(firm.node.sos(), "GET", "/track/", &[], "").await.status(), 200);

    let refusal = untraced(firm.track("").await);
    assert_eq!(firm.status(&rider, "DELETE /v1/sos/help/link", json!(null)).await, 403);
    firm.ok(&support, "DELETE /v1/sos/help/link", json!(null)).await;
    assert_eq!(untraced(firm.track(&link).await), refusal);
    let link = token_in(&text(&firm.ok(&support, "GET /v1/sos/help", json!(null)).await["link"]));
    assert_eq!(firm.track(&link).await.0, 200);
    firm.ok(&support, "POST /v1/sos/help/close", json!({ "taps": 1 })).await;
    assert_eq!(untraced(firm.track(&link).await), refusal);
    firm.ok(&rider, "POST /v1/sos/help", json!({ "entries": [{ "n": 2, "raised": {} }] })).await;
    assert_eq!(untraced(firm.track(&link).await), refusal, "a new tap revives no link");
    firm.node.stop().await;
}
