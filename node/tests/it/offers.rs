//! Which of several drivers gets an offer, and how many offers one driver gets.

use crate::firm::Firm;
use crate::tracking::ride;
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::{eventually, text, until};

const PHONE: &str = "+358401230001";

impl Firm {
    async fn has_offer(&self, driver: &str) -> Option<String> {
        let offers = self.operator().read(&format!("/v1/drivers/{driver}/offers")).await;
        offers["offers"][0]["offer_id"].as_str().map(str::to_owned)
    }

    /// Waits until a search finds so many free drivers.
    async fn until_free(&self, count: usize) {
        let nearby = "GET /v1/nearby?lat=40.75&lng=-73.98&free_only=true";
        until("the drivers are free", async || {
            self.operator().send(nearby, &json!(null)).await.ok()["drivers"]
                .as_array()
                .unwrap()
                .len()
                == count
        })
        .await;
    }

    /// Books a ride while all drivers are free, and completes it. Returns the trip.
    async fn ride_with_one_of(&self, rider: &str, drivers: &[String]) -> Value {
        self.until_free(drivers.len()).await;
        self.user("rider", rider).book_with(rider, &ride(0, 900, json!({}))).await;
        let offered = eventually("an offer", async || {
            let offers = join_all(drivers.iter().map(|driver| self.has_offer(driver))).await;
            offers.iter().position(Option::is_some)
        });
        let driver = &drivers[offered.await];
        let trip = self.user("driver", driver).accept(driver).await;
        // While the driver is busy for the cell too, `until_free` cannot see an earlier state.
        self.until_free(drivers.len() - 1).await;
        self.user("driver", driver).step(driver, &trip, &["start", "end"]).await;
        self.operator().read(&format!("/v1/trips/{trip}")).await
    }

    async fn set_duty(&self, driver: &str, duty: &str) {
        until("the driver is released", async || {
            let what = format!("POST /v1/drivers/{driver}/{duty}");
            self.user("driver", driver).send(&what, &json!({})).await.status == 200
        })
        .await;
    }
}

#[tokio::test]
async fn the_better_rated_of_two_equal_drivers_wins_and_ratings_are_shown() {
    let firm = Firm::open("--set=policy.rating_weight_ms=20000").await;
    let ada = firm.rider("ada", PHONE).await;
    let mut drivers = [firm.driver("dee", 0).await, firm.driver("eve", 0).await];
    // The first one would win a tie, and has waited longer too.
    drivers.sort();
    firm.set_duty(&drivers[1], "offline").await;
    for _ in 0..5 {
        let trip = text(&firm.ride_with_one_of(&ada, &drivers[..1]).await["trip_id"]);
        let rate = format!("POST /v1/trips/{trip}/rating");
        firm.user("rider", &ada).send(&rate, &json!({ "stars": 4 })).await.ok();
        firm.user("driver", &drivers[0]).send(&rate, &json!({ "stars": 3 })).await.ok();
    }
    let trip = firm.ride_with_one_of(&ada, &drivers[..1]).await;
    assert_eq!([&trip["driver"]["rating"], &trip["rider"]["rating"]], [4.0, 3.0]);
    let meta = firm.operator().read(&format!("/v1/drivers/{}/meta", drivers[0])).await;
    assert_eq!(meta["rating"], 4.0);

    firm.set_duty(&drivers[1], "online").await;
    assert_eq!(firm.ride_with_one_of(&ada, &drivers).await["driver_id"], drivers[1]);
    firm.node.stop().await;
}

#[tokio::test]
async fn with_fairness_each_of_ten_drivers_at_one_place_gets_a_ride() {
    let firm = Firm::open("--set=policy.fairness_pct=10").await;
    let ada = firm.rider("ada", PHONE).await;
    let mut drivers = Vec::new();
    for n in 0..10 {
        drivers.push(firm.driver(&format!("driver {n}"), 0).await);
    }
    let mut served = Vec::new();
    for _ in &drivers {
        firm.clock.pass(2); // cells know waiting times in whole seconds
        served.push(text(&firm.ride_with_one_of(&ada, &drivers).await["driver_id"]));
    }
    drivers.sort();
    served.sort();
    assert_eq!(served, drivers);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_driver_who_declines_gets_six_offers_in_a_minute() {
    let firm = Firm::open("").await;
    let (ada, dee) = (firm.rider("ada", PHONE).await, firm.driver("dee", 0).await);
    let (of_ada, of_dee) = (firm.user("rider", &ada), firm.user("driver", &dee));
    for _ in 0..6 {
        let booking = firm.user("rider", &ada).book_with(&ada, &ride(0, 900, json!({}))).await;
        let offer = text(&of_dee.wait_for_offer(&dee).await["offer_id"]);
        of_dee.post(&format!("/v1/offers/{offer}/decline"), &json!({})).await.ok();
        of_ada.post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.ok();
    }
    let far = firm.driver("eve", 300).await;
    firm.until_free(2).await;
    firm.user("rider", &ada).book_with(&ada, &ride(0, 900, json!({}))).await;
    firm.user("driver", &far).accept(&far).await;
    assert_eq!(firm.has_offer(&dee).await, None);
    firm.node.stop().await;
}
