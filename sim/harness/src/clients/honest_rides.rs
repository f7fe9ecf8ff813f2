//! Rides at a real car's speed, for [`crate::checker::bills`]. The other simulated cars are too
//! fast for their bills to mean anything.

use super::client::Client;
use super::register::{sedan, send_expecting_success};
use crate::history::honest_ride::HonestRide;
use crate::random::SeededRng;
use crate::rounding::saturating_u32;
use api::{Fix, NewBooking, NewQuote};
use futures_util::future::join_all;
use proto::record::VehicleType;
use proto::units::{Clock, METRES_PER_DEGREE, Point};
use proto::{DriverId, TripId};
use serde_json::json;
use std::error::Error;
use std::time::Duration;
use tokio::time::sleep;

/// The number of rides. Each has a new rider, so together they reach most partitions.
const RIDES: u32 = 12;
/// The distance between two pickups, in degrees of longitude.
const APART_DEGREES: f64 = 0.003;
/// A car drives north in this many steps, at 108 km/h.
const STEPS: u32 = 4;
const STEP_M: u32 = 30;
const STEP_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A driver waits 20 s for the offer.
const POLLS_MAX: u32 = 40;

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

/// Takes all rides at once, east of a latitude and longitude where no other car is.
pub async fn take(
    client: &Client,
    clock: &dyn Clock,
    lat: f64,
    lng: f64,
    payment_method: Option<&str>,
    seed: u64,
) -> Vec<Result<HonestRide, String>> {
    let rides = (0..RIDES).map(async |number| {
        let name = format!("honest {number}");
        let pickup = (lat, lng + APART_DEGREES * f64::from(number));
        let mut ride = Ride { client, clock, pickup, rng: SeededRng::of(seed, &name) };
        let ridden = async {
            let (driver, trip) = ride.book(&name, payment_method).await?;
            ride.drive(driver, trip).await
        };
        Box::pin(ridden).await.map_err(|error| format!("honest ride {number} failed: {error}"))
    });
    join_all(rides).await
}

struct Ride<'a> {
    client: &'a Client,
    clock: &'a dyn Clock,
    pickup: (f64, f64),
    rng: SeededRng,
}

impl Ride<'_> {
    fn place(&self, step: u32) -> Result<Point> {
        let (lat, lng) = self.pickup;
        Ok(Point::from_degrees(lat + f64::from(step * STEP_M) / METRES_PER_DEGREE, lng)?)
    }

    /// Registers a driver and a rider, books, and accepts the first offer. That may be a
    /// neighbour's booking, and a driver who ignored it would rightly be asked last from then on.
    async fn book(
        &mut self,
        name: &str,
        payment_method: Option<&str>,
    ) -> Result<(DriverId, TripId)> {
        let (pickup, destination) = (self.place(0)?, self.place(STEPS)?);
        let (client, api, rng) = (self.client, &self.client.api, &mut self.rng);
        let driver =
            send_expecting_success(client, api.register_driver(&sedan(name)), rng).await?.driver_id;
        let ping = || api.ping(driver, Fix::at(pickup, self.clock.wall()));
        send_expecting_success(client, api.go_online(driver), rng).await?;
        send_expecting_success(client, ping(), rng).await?;
        let rider = send_expecting_success(client, api.register_rider(name), rng).await?.rider_id;
        sleep(POLL_INTERVAL).await;
        let mut new = NewBooking::sedan(pickup, destination);
        let route = NewQuote::direct(pickup.into(), destination.into());
        let mut quotes =
            send_expecting_success(client, api.quote(rider, &route), rng).await?.rides.into_iter();
        new.quote = quotes.find(|it| it.vehicle_type == VehicleType::SEDAN).map(|it| it.quote);
        new.payment_method = payment_method.map(Into::into);
        let booking = send_expecting_success(client, api.book(rider, &new), rng).await?.booking_id;
        for _ in 0..POLLS_MAX {
            sleep(POLL_INTERVAL).await;
            let offers = send_expecting_success(client, api.offers(driver), rng).await?.offers;
            if let Some(offer) = offers.first()
                && let Ok(trip) = client.send(api.accept(driver, offer.offer_id), rng).await
            {
                let pickup = trip.pickup.at.point()?;
                self.pickup = (pickup.lat(), pickup.lng());
                let arrived = api.ping(driver, Fix::at(pickup, self.clock.wall()));
                send_expecting_success(client, arrived, rng).await?;
                return Ok((driver, trip.trip_id));
            }
            send_expecting_success(client, ping(), rng).await?;
        }
        let now = send_expecting_success(client, api.booking(booking), rng).await?;
        Err(format!("driver {driver} got no offer: {now:?}").into())
    }

    async fn drive(&mut self, driver: DriverId, trip: TripId) -> Result<HonestRide> {
        let (client, api, clock) = (self.client, &self.client.api, self.clock);
        let sent_ms = clock.wall().0;
        send_expecting_success(client, api.start(driver, trip, None), &mut self.rng).await?;
        let started = sent_ms..=clock.wall().0;
        let mut trail = Vec::new();
        for step in 0..=STEPS {
            sleep(STEP_INTERVAL).await;
            let (at, now) = (self.place(step)?, clock.wall());
            let position = json!({ "lat": at.lat(), "lng": at.lng(), "recorded_at_ms": now.0 });
            trail.push(serde_json::from_value(position)?);
            send_expecting_success(client, api.ping(driver, Fix::at(at, now)), &mut self.rng)
                .await?;
        }
        send_expecting_success(client, api.trail(driver, trip, trail), &mut self.rng).await?;
        let sent_ms = clock.wall().0;
        let bill =
            send_expecting_success(client, api.end(driver, trip, None), &mut self.rng).await?;
        let summary = bill.trip_summary.ok_or("the ended trip has no summary")?;
        Ok(HonestRide {
            trip,
            driven_m: STEPS * STEP_M,
            started,
            ended: sent_ms..=clock.wall().0,
            billed_m: saturating_u32(summary.distance_km * 1_000.0),
            billed_ms: summary.duration_sec * 1_000,
            billed_at_ms: bill.transitions.last().map_or(0, |last| last.at_ms),
        })
    }
}
