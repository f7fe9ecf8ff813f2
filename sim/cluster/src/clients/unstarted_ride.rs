//! A rider sits in a car whose driver has not pressed Start. The ride loses that car and gets a
//! second one. The rider then calls for help, and the second driver finds nobody at the pickup.
//! If the first driver did not know of that, their End makes a bill all the same. On their next
//! ride, they press Start only at the destination.
//!
//! It takes place at the end of a run, far from all other cars, so that the rider's car is known.

use super::phone::{Party, Phone, Refused};
use super::{City, POLL_INTERVAL, now_ms, text};
use crate::invariants::Violation;
use crate::plan::feature::Feature;
use proto::IncidentId;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

const NAMES_THEIR_CAR: &str = "an emergency names the car that its rider is in";
const PAYS_NO_FEE: &str = "a rider aboard pays no no-show fee";
const BILLS_ITS_WAY: &str = "a ride without a Start is billed by its way";
/// The length of the second ride, in degrees to the north and in kilometres, and the time that it
/// takes at the top speed.
const SHORT_RIDE: (f64, f64, Duration) = (0.002_8, 0.311, Duration::from_secs(8));
/// How often a client looks for an offer, or for the records of an emergency: for 20 s.
const POLLS_MAX: u32 = 80;
const FIRST_PLATE: &str = "AA-11";

/// Why the ride ended early. The cluster is at rest, so that is a violation too.
pub(super) struct Failure(pub(super) String);

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Self {
        Self(format!("{refused:?}"))
    }
}

/// Plays the ride, with its pickup at this latitude and longitude.
pub(super) async fn run(city: &City, pickup: (f64, f64)) {
    match Box::pin(ride(city, pickup)).await {
        Ok(()) => city.unstarted_rides.update(|rides| rides + 1),
        Err(Failure(why)) => {
            city.report_violations([Violation::new("a lost car is replaced", why)]);
        }
    }
}

async fn ride(city: &City, (lat, lng): (f64, f64)) -> Result<(), Failure> {
    let mut office = city.phone("office of the unstarted ride");
    let mut rider = city.phone("rider aboard");
    let registered = rider.post("/v1/riders", json!({ "name": "rider aboard" })).await?;
    rider.sign_in(Party::Rider(text(&registered, "rider_id")));
    let mut first = Car::go_online(city, FIRST_PLATE, (lat, lng)).await?;
    rider.post("/v1/bookings", booking(city, (lat, lng), 0.01)).await?;
    let first_trip = first.accept().await?;
    if office.rng().one_of(0..2) == 0 {
        first.step(&first_trip, "arrive").await?;
    }
    // The rider gets in. Their driver cancels, or forgets Start so that the desk sends another car.
    first.at.0 += 0.01;
    first.ping().await?;
    let has_cancelled = office.rng().one_of(0..2) == 0;
    if has_cancelled {
        first.step(&first_trip, "cancel").await?;
    } else {
        office.post(&format!("/v1/trips/{first_trip}/another-car"), json!({})).await?;
    }
    let mut second = Car::go_online(city, "BB-22", (lat + 0.002, lng)).await?;
    let second_trip = second.accept().await?;

    let incident = call_for_help(&mut rider, &mut office, &second_trip).await?;
    let plates = text(&incident["caller"], "plate");
    if !plates.starts_with(FIRST_PLATE) || incident["trip_id"] != first_trip {
        let what = format!("the rider is in {FIRST_PLATE}, and the emergency names {plates}");
        city.report_violations([Violation::new(NAMES_THEIR_CAR, what)]);
    }

    second.step(&second_trip, "arrive").await?;
    // Unlike the driver, the office need not wait for five minutes.
    let ended = office.post(&format!("/v1/trips/{second_trip}/no-show"), json!({})).await?;
    if ended["cancellation_fee_minor"] != 0 {
        let what = format!("trip {second_trip} costs {}", ended["cancellation_fee_minor"]);
        city.report_violations([Violation::new(PAYS_NO_FEE, what)]);
    }
    second.go_offline().await?;
    if !has_cancelled {
        end_late(city, &mut first, &first_trip).await?;
    }
    start_at_destination(city, &mut rider, &mut first).await?;
    first.go_offline().await
}

fn booking(city: &City, (lat, lng): (f64, f64), north_degrees: f64) -> Value {
    let mut booking = json!({
        "pickup": { "lat": lat, "lng": lng },
        "destination": { "lat": lat + north_degrees, "lng": lng },
    });
    if city.plan.has(Feature::Payments) {
        booking["payment_method"] = json!("CASH");
    }
    booking
}

/// Ends a trip that was taken from its driver. The ride took seconds, so the top speed cuts its
/// distance, and only its price is known.
async fn end_late(city: &City, car: &mut Car, trip: &str) -> Result<(), Failure> {
    let path = format!("/v1/trips/{trip}");
    let refused = car.phone.post(&format!("{path}/end"), json!({ "dropoff": car.place() })).await;
    let shown = car.phone.get(&path).await?;
    let is_billed = shown["late_ride"]["fare"]["total_minor"].as_u64().is_some_and(|it| it > 0);
    if refused.is_ok() || shown["status"] != "CANCELLED" || !is_billed {
        city.report_violations([Violation::new(
            BILLS_ITS_WAY,
            format!("after a late End: {shown}"),
        )]);
    }
    Ok(())
}

async fn start_at_destination(
    city: &City,
    rider: &mut Phone,
    car: &mut Car,
) -> Result<(), Failure> {
    let (north_degrees, length_km, takes) = SHORT_RIDE;
    rider.post("/v1/bookings", booking(city, car.at, north_degrees)).await?;
    let path = format!("/v1/trips/{}", car.accept().await?);
    car.at.0 += north_degrees;
    sleep(takes).await;
    car.phone.post(&format!("{path}/start"), json!({ "location": car.place() })).await?;
    let ended = car.phone.post(&format!("{path}/end"), json!({ "dropoff": car.place() })).await?;
    let summary = &ended["trip_summary"];
    if summary["distance_km"].as_f64().is_none_or(|km| (km - length_km).abs() > 0.01) {
        city.report_violations([Violation::new(
            BILLS_ITS_WAY,
            format!("{length_km} km: {summary}"),
        )]);
    }
    if city.plan.has(Feature::Payments) {
        car.phone.post(&format!("{path}/cash"), json!({ "paid": true })).await?;
    }
    Ok(())
}

/// Raises an emergency as the rider's page does, which names the trip that it shows. Returns the
/// emergency once it has the rider's records.
async fn call_for_help(
    rider: &mut Phone,
    office: &mut Phone,
    shown: &str,
) -> Result<Value, Failure> {
    let path = format!("/v1/sos/{}", IncidentId::from_raw(rider.rng().bits().into()));
    let tap = json!({ "n": 0, "at_ms": now_ms(), "raised": { "caller": { "trip_id": shown } } });
    rider.post(&path, json!({ "entries": [tap] })).await?;
    for _ in 0..POLLS_MAX {
        sleep(POLL_INTERVAL).await;
        if let Ok(incident) = office.get(&path).await
            && incident["trip_id"].is_string()
        {
            return Ok(incident);
        }
    }
    Err(Failure("the emergency names no trip".to_owned()))
}

pub(super) struct Car {
    pub(super) phone: Phone,
    pub(super) path: String,
    at: (f64, f64),
}

impl Car {
    pub(super) async fn go_online(
        city: &City,
        plate: &str,
        at: (f64, f64),
    ) -> Result<Self, Failure> {
        let mut phone = city.phone(plate);
        let vehicle = json!({ "type": "SEDAN", "plate": plate });
        let driver = json!({ "name": plate, "kyc_verified": true, "vehicle": vehicle });
        let id = text(&phone.post("/v1/drivers", driver).await?, "driver_id");
        let path = format!("/v1/drivers/{id}");
        phone.sign_in(Party::Driver(id));
        phone.post(&format!("{path}/online"), json!({})).await?;
        let mut car = Self { phone, path, at };
        car.ping().await.map(|()| car)
    }

    fn place(&self) -> Value {
        json!({ "lat": self.at.0, "lng": self.at.1 })
    }

    async fn ping(&mut self) -> Result<(), Failure> {
        let position = json!({ "lat": self.at.0, "lng": self.at.1, "ts": now_ms() });
        self.phone.post(&format!("{}/location", self.path), position).await?;
        Ok(())
    }

    /// Accepts the first offer, and returns the id of its trip.
    pub(super) async fn accept(&mut self) -> Result<String, Failure> {
        for _ in 0..POLLS_MAX {
            self.ping().await?;
            let offers = self.phone.get(&format!("{}/offers", self.path)).await?;
            if let Some(offer) = offers["offers"][0]["offer_id"].as_str()
                && let Ok(trip) =
                    self.phone.post("/v1/trips/accept", json!({ "offer_id": offer })).await
            {
                return Ok(text(&trip, "trip_id"));
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(Failure(format!("{} got no offer", self.path)))
    }

    pub(super) async fn step(&mut self, trip: &str, step: &str) -> Result<(), Failure> {
        self.phone.post(&format!("/v1/trips/{trip}/{step}"), json!({})).await?;
        Ok(())
    }

    /// The driver is released a moment after their trip has ended.
    async fn go_offline(&mut self) -> Result<(), Failure> {
        for _ in 0..POLLS_MAX {
            if self.phone.post(&format!("{}/offline", self.path), json!({})).await.is_ok() {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(Failure(format!("{} is not released", self.path)))
    }
}
