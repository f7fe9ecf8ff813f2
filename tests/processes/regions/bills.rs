//! A wallet ride goes on in the second region, and is paid and earned once.

use super::copies::wait_for_status;
use super::moves::{allow_rides_for_later, opening_in};
use super::{Copies, Regions, assert_redirected};
use serde_json::{Value, json};
use testkit::{Client, SQUARE, booking_body, merged, text, until};

const FUNDS_MINOR: i64 = 5_000;

struct Ride {
    rider: String,
    driver: String,
    trip: String,
    phone: Copies,
}

impl Ride {
    /// Takes these steps of a ride whose rider has money in both regions.
    async fn begin(regions: &Regions, name: &str, steps: &[&str]) -> Self {
        let one = regions.one.at(1);
        let (rider, driver) = (one.rider(name).await, one.free_driver(name, SQUARE).await);
        wait_for_status(&regions.two, &format!("/v1/riders/{rider}"), 200).await;
        let credit = json!({ "kind": "CREDIT", "amount_minor": FUNDS_MINOR, "currency": "EUR" });
        for region in [&one, &regions.two.at(1)] {
            region
                .with_key(name)
                .post(&format!("/v1/riders/{rider}/wallet"), &credit)
                .await
                .expect(201);
        }
        let by_wallet = merged(booking_body(SQUARE), json!({ "payment_method": "WALLET" }));
        one.book_with(&rider, &by_wallet).await;
        let trip = text(&one.accepted_trip(&driver).await["trip_id"]);
        one.step(&driver, &trip, steps).await;
        let mut phone = Copies::default();
        phone.back_up(&regions.one, &driver).await;
        Self { rider, driver, trip, phone }
    }

    /// Returns what has left the rider's wallet in a region, and the driver's balance and holds.
    async fn money(&self, region: &Client) -> [i64; 3] {
        let minor =
            |person: &Value, field: &str| person["balances"][0][field].as_i64().unwrap_or(0);
        let rider = region.read(&format!("/v1/riders/{}", self.rider)).await;
        let driver = region.read(&format!("/v1/drivers/{}", self.driver)).await;
        let spent_minor = FUNDS_MINOR - minor(&rider, "balance_minor");
        [spent_minor, minor(&driver, "balance_minor"), minor(&driver, "held_minor")]
    }

    async fn wait_for_money(&self, region: &Client, expected: [i64; 3]) {
        let what = format!("{} has moved {expected:?}", self.trip);
        until(&what, async || self.money(region).await == expected).await;
    }
}

#[tokio::test]
async fn a_lost_region_pays_its_wallet_rides_once_and_leaves_its_rides_for_later() {
    let mut regions = Regions::start().await;
    allow_rides_for_later(&regions.one).await;
    let (one, two) = (regions.one.at(1), regions.two.at(1));
    let mut tariff = one.read("/v1/policy").await["policy"]["tariff"].take();
    tariff["cancel_free_ms"] = json!(0);
    regions.one.set_policy(json!({ "top_speed_kmh": 0, "tariff": tariff })).await;
    let cleo = one.rider("cleo").await;
    let [kept, cancelled] = [1, 5].map(|hours| opening_in(hours * 3_600_000, "CASH"));
    let [kept, cancelled] =
        [one.book_with(&cleo, &kept).await, one.book_with(&cleo, &cancelled).await]
            .map(|booking| format!("/v1/bookings/{booking}"));
    one.as_rider(&cleo).post(&format!("{cancelled}/cancel"), &json!({})).await.ok();
    let mut twice = Ride::begin(&regions, "ada", &["start"]).await;
    let mut once = Ride::begin(&regions, "bob", &["start"]).await;
    // This rider cancels for a fee. Their driver never hears of it, and they get in after all.
    let mut with_fee = Ride::begin(&regions, "eli", &["arrive"]).await;
    let cancel = format!("/v1/trips/{}/cancel", with_fee.trip);
    one.as_rider(&with_fee.rider).post(&cancel, &json!({})).await.ok();
    with_fee.wait_for_money(&one, [400, 374, 0]).await;
    // The response to this End never reaches the phone.
    one.step(&twice.driver, &twice.trip, &["end"]).await;
    twice.wait_for_money(&one, [642, 480, 0]).await;
    regions.one.kill(1);

    regions.tool(&regions.two, &["take", "1"]).await;
    assert_eq!(wait_for_status(&regions.two, &kept, 200).await["status"], "SCHEDULED");
    assert_redirected(&two.get(&cancelled).await, 1);
    let steps = ["start", "end"];
    for (ride, steps) in
        [(&mut twice, &steps[1..]), (&mut once, &steps[1..]), (&mut with_fee, &steps)]
    {
        ride.phone.back_up(&regions.two, &ride.driver).await;
        two.step(&ride.driver, &ride.trip, steps).await;
        ride.wait_for_money(&two, [0, 0, 480]).await;
    }

    regions.one.restart(1).await;
    let one = regions.one.at(1);
    twice.wait_for_money(&two, [0, 0, 0]).await;
    once.wait_for_money(&two, [0, 480, 0]).await;
    assert_eq!([twice.money(&one).await, once.money(&one).await], [[642, 480, 0], [642, 0, 0]]);
    with_fee.wait_for_money(&two, [0, 480, 0]).await;
    with_fee.wait_for_money(&one, [642, 0, 0]).await;
    assert_redirected(&two.get(&format!("/v1/trips/{}/receipt", twice.trip)).await, 1);
    wait_for_status(&regions.one, &kept, 421).await;
    let later = two.read(&format!("/v1/riders/{cleo}/bookings?scheduled=true")).await;
    assert_eq!(later["bookings"].as_array().map(Vec::len), Some(1), "{later}");
}
