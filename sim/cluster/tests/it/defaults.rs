//! With the default policy, a rider whom a car could serve gets that car. All places are on one
//! meridian, given in metres north of the pickup. Without a road file, a kilometre takes 217 s.

use proto::units::METRES_PER_DEGREE;
use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode};
use sim_cluster::clients::{expect_success, ms, now_ms, open, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::visit;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::sleep;

/// The longest simulated duration of a test.
const TEST_TIMEOUT: Duration = Duration::from_secs(200);
const PING_INTERVAL: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

fn at(north_m: i32) -> Value {
    json!({ "lat": 10.0 + f64::from(north_m) / METRES_PER_DEGREE, "lng": 1.0 })
}

fn ride() -> Value {
    json!({ "pickup": at(0), "destination": at(-2_000) })
}

fn ride_with(field: &str, value: Value) -> Value {
    let mut body = ride();
    body[field] = value;
    body
}

fn in_town(flags: &'static [&'static str], story: impl AsyncFnOnce(Town) + Send + 'static) {
    visit(1, flags, TEST_TIMEOUT, || {
        Box::pin(async move {
            open(&[0, 1, 2]).await;
            story(Town(ClientContext::to(vec![0, 1, 2], TEST_TIMEOUT, RetryMode::UntilEndOfRun)))
                .await;
            Ok(())
        })
    });
}

struct Town(Rc<ClientContext>);

impl Town {
    fn phone(&self, party: Party) -> Phone {
        // Each phone needs idempotency keys of its own.
        Phone::new(party, SeededRng::of(ms(), "phone"), Rc::clone(&self.0))
    }

    async fn post(&self, party: Party, path: &str, body: Value) -> Value {
        expect_success(path, self.phone(party).post(path, body).await)
    }

    async fn get(&self, path: &str) -> Value {
        expect_success(path, self.phone(Party::Nobody).get(path).await)
    }

    /// Returns a new driver who is online, and whose phone keeps sending one position.
    async fn driver(&self, north_m: i32) -> String {
        let body = json!({ "name": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
        let id = text(&self.post(Party::Nobody, "/v1/drivers", body).await, "driver_id");
        self.post(Party::Driver(id.clone()), &format!("/v1/drivers/{id}/online"), json!({})).await;
        let (mut phone, path) =
            (self.phone(Party::Driver(id.clone())), format!("/v1/drivers/{id}/location"));
        spawn_local(async move {
            loop {
                let mut position = at(north_m);
                position["ts"] = now_ms().into();
                expect_success("pinging", phone.post(&path, position).await);
                sleep(PING_INTERVAL).await;
            }
        });
        sleep(PING_INTERVAL).await;
        id
    }

    /// Books for a new rider, and returns the booking's path.
    async fn book(&self, body: Value) -> String {
        let rider = self.post(Party::Nobody, "/v1/riders", json!({ "name": "ada" })).await;
        let booking = self.post(Party::Rider(text(&rider, "rider_id")), "/v1/bookings", body).await;
        format!("/v1/bookings/{}", text(&booking, "booking_id"))
    }

    async fn quoted_pickup_s(&self) -> Option<u64> {
        self.quote().await["pickup_s"].as_u64()
    }

    async fn quote(&self) -> Value {
        let quotes = self.post(Party::Nobody, "/v1/quotes", ride()).await;
        let mut rides = quotes["rides"].as_array().expect("a list").iter();
        rides.find(|ride| ride["vehicle_type"] == "SEDAN").expect("a sedan").clone()
    }

    /// Returns the offer that a driver gets within so many seconds.
    async fn offer(&self, driver: &str, within_s: u64) -> Option<Value> {
        let until_ms = ms() + within_s * 1_000;
        while ms() < until_ms {
            if let Some(offer) =
                self.get(&format!("/v1/drivers/{driver}/offers")).await["offers"].get(0)
            {
                return Some(offer.clone());
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// Accepts that offer, and returns the trip's path.
    async fn accept(&self, driver: &str, within_s: u64) -> String {
        let offer = self.offer(driver, within_s).await.expect("an offer in time");
        let body = json!({ "offer_id": offer["offer_id"] });
        let trip = self.post(Party::Driver(driver.into()), "/v1/trips/accept", body).await;
        format!("/v1/trips/{}", text(&trip, "trip_id"))
    }

    /// Checks that a quote shows a driver, and that the booking then gets them.
    async fn serves_as_quoted(&self, driver: &str) {
        let quoted_s = self.quoted_pickup_s().await.expect("the quote shows a car");
        let booking = self.book(ride()).await;
        self.accept(driver, 3).await;
        let eta_s = self.get(&booking).await["offers"][0]["eta_sec"].as_u64().expect("seconds");
        assert!(quoted_s.abs_diff(eta_s) < 120, "quoted {quoted_s} s for {eta_s} s");
    }
}

#[test]
fn a_lone_car_within_twenty_minutes_is_quoted_and_offered() {
    in_town(&[], async |town| {
        for north_m in [1_500, 3_000, 5_300] {
            town.serves_as_quoted(&town.driver(north_m).await).await;
        }
    });
}

#[test]
fn on_fast_roads_twenty_minutes_reach_beyond_the_widest_circle() {
    in_town(&["--set=policy.speed_cms=2500"], async |town| {
        town.serves_as_quoted(&town.driver(22_000).await).await;
    });
}

#[test]
fn a_car_out_of_reach_is_neither_quoted_nor_blamed() {
    in_town(&[], async |town| {
        let driver = town.driver(6_000).await;
        let quote = town.quote().await;
        assert_eq!([&quote["pickup_s"], &quote["all_busy"]], [&Value::Null, &false.into()]);
        let booking = town.book(ride()).await;
        assert_eq!(town.offer(&driver, 62).await, None);
        let booking = town.get(&booking).await;
        assert_eq!(booking["status"], "REQUEST_EXPIRED");
        let told = booking.to_string();
        assert!(told.contains("NOBODY_FOUND") && !told.contains("NOBODY_ACCEPTED"), "{told}");
    });
}

#[test]
fn a_late_booking_of_the_desk_gets_the_nearest_car_of_its_city() {
    in_town(&[], async |town| {
        let (_farther, far) = (town.driver(-90_000).await, town.driver(60_000).await);
        town.book(ride_with("by_staff", true.into())).await;
        assert_eq!(town.offer(&far, 59).await, None, "a nearer car may still come free");
        town.accept(&far, 11).await;
    });
}

#[test]
fn a_car_that_ends_its_ride_at_the_pickup_in_141_s_beats_an_idle_one_1084_s_away() {
    in_town(&[], async |town| {
        let busy = town.driver(650).await;
        town.book(json!({ "pickup": at(650), "destination": at(0) })).await;
        let trip = town.accept(&busy, 3).await;
        town.post(Party::Driver(busy.clone()), &format!("{trip}/start"), json!({})).await;
        town.driver(5_000).await;
        town.serves_as_quoted(&busy).await;
    });
}

#[test]
fn of_two_villagers_one_gets_the_far_car_at_once_although_the_city_nearby_is_busy() {
    in_town(&[], async |town| {
        for _ in 0..6 {
            town.book(json!({ "pickup": at(-12_000), "destination": at(-14_000) })).await;
        }
        let only = town.driver(5_250).await;
        let bookings = [town.book(ride()).await, town.book(ride()).await];
        town.accept(&only, 3).await;
        sleep(Duration::from_secs(65)).await;
        let mut statuses = Vec::new();
        for booking in bookings {
            statuses.push(text(&town.get(&booking).await, "status"));
        }
        statuses.sort();
        // The car needs 19 minutes to the first rider, so the other would wait in vain.
        assert_eq!(statuses, ["ASSIGNED", "REQUEST_EXPIRED"]);
    });
}

#[test]
fn in_a_shortage_riders_wait_and_a_car_that_comes_free_takes_the_nearest_at_once() {
    in_town(&[], async |town| {
        let from = |north_m, by_staff| json!({ "pickup": at(north_m), "destination": at(-2_000), "by_staff": by_staff });
        // The driver gets their rider first, but is not on the last leg before the others wait.
        let driver = town.driver(0).await;
        town.book(json!({ "pickup": at(0), "destination": at(500) })).await;
        let trip = town.accept(&driver, 3).await;
        for (north_m, by_staff) in [(4_500, true), (3_000, false), (2_500, false), (2_000, false)] {
            town.book(from(north_m, by_staff)).await;
        }
        let nearest = town.book(from(300, false)).await;
        town.post(Party::Driver(driver.clone()), &format!("{trip}/start"), json!({})).await;
        sleep(PING_INTERVAL).await;
        let quote = town.quote().await;
        assert_eq!([&quote["pickup_s"], &quote["all_busy"]], [&Value::Null, &true.into()]);
        sleep(Duration::from_secs(110)).await;
        assert_eq!(town.offer(&driver, 1).await, None, "a shortage binds no busy car");
        town.post(Party::Driver(driver.clone()), &format!("{trip}/end"), json!({})).await;
        let offer = town.offer(&driver, 2).await.expect("the board wakes the bookings");
        assert!(nearest.ends_with(&text(&offer, "booking_id")), "{offer}");
        // In a quiet hour, the call would now take a car from this far away.
        assert_eq!(town.offer(&town.driver(10_500).await, 21).await, None);
    });
}

#[test]
fn drivers_who_have_missed_an_offer_block_no_further_booking_until_they_are_back() {
    in_town(&[], async |town| {
        let mut silent = Vec::new();
        for north_m in [100, 150, 200, 250] {
            silent.push(town.driver(north_m).await);
        }
        let (fifth, sixth) = (town.driver(400).await, town.driver(450).await);
        town.book(ride()).await;
        town.accept(&fifth, 65).await;
        town.book(ride()).await;
        town.accept(&sixth, 2).await;

        let path = format!("/v1/drivers/{}", silent[3]);
        assert!(town.get(&path).await["asked_last_until_ms"].is_u64());
        let back =
            town.post(Party::Driver(silent[3].clone()), &format!("{path}/online"), json!({})).await;
        assert_eq!(back["asked_last_until_ms"], Value::Null);
        town.book(ride()).await;
        town.accept(&silent[3], 2).await;
    });
}

#[test]
fn a_rider_does_not_wait_fifteen_minutes_for_a_driver_who_never_answers() {
    in_town(&[], async |town| {
        town.driver(100).await;
        let booking = town.book(ride()).await;
        sleep(Duration::from_secs(170)).await;
        assert_eq!(town.get(&booking).await["status"], "REQUEST_EXPIRED");
    });
}

#[test]
fn a_car_at_the_pickup_replaces_one_minutes_away() {
    in_town(&[], async |town| {
        let far = town.driver(1_280).await;
        let booking = town.book(ride()).await;
        town.accept(&far, 3).await;
        let near = town.driver(0).await;
        town.accept(&near, 35).await;
        assert_eq!(town.get(&booking).await["driver_id"], near);
    });
}

#[test]
fn a_driver_who_misses_an_offer_is_asked_again_after_the_others() {
    in_town(&[], async |town| {
        let (near, far) = (town.driver(0).await, town.driver(2_400).await);
        let booking = town.book(ride()).await;
        town.offer(&far, 18).await.expect("the first offer has expired");
        town.accept(&near, 18).await;
        let offers = &town.get(&booking).await["offers"];
        assert_eq!([0, 1, 2].map(|n| text(&offers[n], "driver_id")), [&*near, &*far, &*near]);
    });
}

#[test]
fn staff_may_offer_again_at_once_and_their_driver_is_not_replaced() {
    in_town(&[], async |town| {
        let chosen = town.driver(2_400).await;
        let booking = town.book(ride_with("by_staff", true.into())).await;
        town.offer(&chosen, 3).await.expect("an offer to miss");
        sleep(Duration::from_secs(17)).await;
        town.post(Party::Nobody, &format!("{booking}/offers"), json!({ "driver_id": chosen }))
            .await;
        town.accept(&chosen, 1).await;
        assert_eq!(town.offer(&town.driver(0).await, 40).await, None);
    });
}

#[test]
fn a_near_driver_who_has_missed_the_offer_can_still_replace_a_far_one() {
    in_town(&[], async |town| {
        let (near, far) = (town.driver(50).await, town.driver(5_000).await);
        town.book(ride()).await;
        town.accept(&far, 18).await;
        town.accept(&near, 35).await;
    });
}

#[test]
fn a_car_beyond_the_widest_circle_is_asked_before_any_offer_is_repeated() {
    in_town(&["--set=policy.speed_cms=2500"], async |town| {
        let _silent = (town.driver(0).await, town.driver(100).await);
        let far = town.driver(12_000).await;
        town.book(ride()).await;
        town.accept(&far, 33).await;
    });
}
