//! One driver's shift with its riders and the office. Each driver works in a town of their own, so
//! that they get the rides of their own riders.

use super::{END, FAULTS_END, Ride, World};
use crate::clients::phone::Phone;
use crate::clients::{expect_success, id, now_ms, text};
use crate::world::libc_overrides;
use http_server::auth::Role;
use proto::units::METRES_PER_DEGREE;
use proto::{DriverId, PaymentId, RiderId, TripId};
use serde_json::{Value, json};
use sim_harness::payments::TestCard;
use std::time::Duration;
use tokio::time::sleep;

/// The length of a ride in a straight line, in metres.
const RIDE_M: u32 = 1_000;
/// An honest ride has this many positions, and this time between two of them.
const POSITIONS: u32 = 8;
const POSITION_INTERVAL: Duration = Duration::from_millis(500);
/// The percentage of riders who press the emergency button.
const SOS_PCT: u32 = 50;

/// What a driver does with a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DriverBehavior {
    Honest,
    /// Sends the end right after the start.
    AtOnce,
    /// Sends live positions of a way that is ten times as long, in half of the time.
    Invented,
    /// Uploads such a way with times that have not come yet, and ends at once.
    FromTheFuture,
}

/// How a rider pays, or does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PaymentBehavior {
    Card,
    /// Has saved a card that is declined.
    Declined,
    /// Removes their card during the ride.
    RemovesCard,
    /// Pays in cash, and the driver says so.
    Cash,
    /// Pays in cash, and the driver says that they did not.
    CashDenied,
}

struct Shift<'w> {
    world: &'w World,
    number: usize,
    me: DriverId,
    phone: Phone,
    operator: Phone,
    support: Phone,
    accountant: Phone,
    paid_out_minor: i64,
}

/// Lets a driver work until the faults end, and checks their money after each ride.
pub(super) async fn work(world: &World, number: usize) {
    let name = format!("driver {number}");
    let mut operator = world.phone(Role::Operator, &format!("operator {number}"));
    let vehicle = json!({ "type": "SEDAN", "plate": plate(number) });
    let new =
        json!({ "name": name, "external_id": name, "kyc_verified": true, "vehicle": vehicle });
    let me =
        id(&expect_success("registering", operator.post("/v1/drivers", new).await), "driver_id");
    let mut shift = Shift {
        world,
        number,
        me,
        phone: world.phone(Role::Driver, &name),
        operator,
        support: world.phone(Role::Support, &format!("support {number}")),
        accountant: world.phone(Role::Accountant, &format!("accountant {number}")),
        paid_out_minor: 0,
    };
    for ride in 0.. {
        shift.ride(ride).await;
        shift.settle().await;
        if libc_overrides::now() >= FAULTS_END {
            return;
        }
    }
}

fn plate(number: usize) -> String {
    format!("HS {number}")
}

fn pick<T: Copy>(phone: &mut Phone, all: &[T]) -> T {
    all[phone.rng().one_of(0..all.len())]
}

impl Shift<'_> {
    /// Returns the place so many metres north of the town's taxi rank.
    fn north(&self, metres: u32) -> Value {
        let town = f64::from(u8::try_from(self.number).expect("a few drivers"));
        json!({ "lat": 40.0 + f64::from(metres) / METRES_PER_DEGREE, "lng": -74.0 + town })
    }

    async fn ping(&mut self, metres: u32) {
        let mut ping = self.north(metres);
        ping["ts"] = json!(now_ms());
        let path = format!("/v1/drivers/{}/location", self.me);
        self.phone.try_once("POST", &path, Some(&ping)).await;
    }

    async fn ride(&mut self, ride: usize) {
        use DriverBehavior::{AtOnce, FromTheFuture, Honest, Invented};
        use PaymentBehavior::{Card, Cash, CashDenied, Declined, RemovesCard};
        let drive = pick(&mut self.phone, &[Honest, Honest, AtOnce, Invented, FromTheFuture]);
        let pay =
            pick(&mut self.phone, &[Card, Card, Card, Declined, RemovesCard, Cash, CashDenied]);
        let name = format!("rider {}.{ride}", self.number);
        let Some((mut rider, who, trip)) = self.book_and_accept_ride(&name, pay).await else {
            return;
        };
        tracing::info!(target: "sim_cluster", %trip, ?drive, ?pay, "ride begins");

        let began = libc_overrides::now();
        expect_success(
            "starting",
            self.phone.post(&format!("/v1/trips/{trip}/start"), json!({})).await,
        );
        if pay == RemovesCard {
            let _maybe_refused =
                rider.send("DELETE", &format!("/v1/riders/{who}/card"), json!({})).await;
        }
        let caller =
            json!({ "name": name, "trip_id": trip.to_string(), "plate": plate(self.number) });
        if rider.rng().percent(SOS_PCT) {
            self.world.call(&mut rider, caller).await;
        }
        self.drive(trip, drive).await;
        let path = format!("/v1/trips/{trip}");
        expect_success("ending", self.phone.post(&format!("{path}/end"), json!({})).await);
        let took = libc_overrides::now().saturating_sub(began);
        if matches!(pay, Cash | CashDenied) {
            let report = json!({ "paid": pay == Cash });
            expect_success(
                "reporting cash",
                self.phone.post(&format!("{path}/cash"), report).await,
            );
        }
        // The rider sees their bill, which begins its notice period.
        let _maybe_none = rider.get(&format!("/v1/payments/{}", PaymentId::of(trip))).await;
        let receipt = expect_success(
            "reading a receipt",
            self.accountant.get(&format!("{path}/receipt")).await,
        );
        let distance_km = receipt["trip_summary"]["distance_km"].as_f64();
        let minor = |field: &str| receipt[field].as_u64().unwrap_or_else(|| panic!("{receipt}"));
        self.world.rides.borrow_mut().push(Ride {
            trip,
            driver: self.me,
            took,
            distance_km: distance_km.expect("an ended trip has a distance"),
            total_minor: minor("total_minor"),
            driver_minor: minor("driver_minor"),
            is_released: false,
        });
    }

    /// Lets a new rider book, and accepts the offer. Returns `None` if the booking has expired.
    async fn book_and_accept_ride(
        &mut self,
        name: &str,
        pay: PaymentBehavior,
    ) -> Option<(Phone, RiderId, TripId)> {
        let new = json!({ "name": name, "external_id": name });
        let who: RiderId = id(
            &expect_success("registering", self.operator.post("/v1/riders", new).await),
            "rider_id",
        );
        let mut rider = self.world.phone(Role::Rider, name);
        let in_cash = matches!(pay, PaymentBehavior::Cash | PaymentBehavior::CashDenied);
        if !in_cash {
            let path = format!("/v1/riders/{who}/card");
            let setup = expect_success("saving a card", rider.post(&path, json!({})).await);
            let card =
                if pay == PaymentBehavior::Declined { TestCard::Declined } else { TestCard::Pays };
            let reference = text(&setup, "setup");
            self.world.provider.save_card(&reference, &text(&setup, "client_secret"), card);
            expect_success("using a card", rider.put(&path, json!({ "setup": reference })).await);
        }
        let mine = format!("/v1/drivers/{}", self.me);
        // The last ride may not have released the driver yet.
        let _maybe_busy = self.phone.post(&format!("{mine}/online"), json!({})).await;
        self.ping(0).await;
        let method = if in_cash { "CASH" } else { "CARD" };
        let (pickup, destination) = (self.north(0), self.north(RIDE_M));
        let new_booking =
            json!({ "pickup": pickup, "destination": destination, "payment_method": method });
        let booking = text(
            &expect_success("booking", rider.post("/v1/bookings", new_booking).await),
            "booking_id",
        );
        while libc_overrides::now() < END {
            let offers = self.phone.try_once("GET", &format!("{mine}/offers"), None).await;
            if let Some(offer) = offers.unwrap_or_default()["offers"].get(0) {
                let yes = json!({ "offer_id": offer["offer_id"] });
                let _seen_below = self.phone.post("/v1/trips/accept", yes).await;
            }
            let now = rider.get(&format!("/v1/bookings/{booking}")).await.ok()?;
            match text(&now, "status").as_str() {
                "PENDING" => self.ping(0).await,
                "ASSIGNED" => return Some((rider, who, id(&now, "trip_id"))),
                _ => return None,
            }
            sleep(POSITION_INTERVAL / 2).await;
        }
        None
    }

    /// Sends the positions between start and end.
    async fn drive(&mut self, trip: TripId, drive: DriverBehavior) {
        let (way_m, every) = match drive {
            DriverBehavior::AtOnce => return,
            DriverBehavior::Honest => (RIDE_M, POSITION_INTERVAL),
            DriverBehavior::Invented => (10 * RIDE_M, POSITION_INTERVAL / 2),
            DriverBehavior::FromTheFuture => (10 * RIDE_M, Duration::ZERO),
        };
        let mut locations = Vec::new();
        for n in 0..=POSITIONS {
            let metres = way_m * n / POSITIONS;
            let mut point = self.north(metres);
            let ahead_ms = if drive == DriverBehavior::FromTheFuture { 6_000 * n } else { 0 };
            point["recorded_at_ms"] = json!(now_ms() + u64::from(ahead_ms));
            locations.push(point);
            if drive != DriverBehavior::FromTheFuture {
                self.ping(metres).await;
            }
            sleep(every).await;
        }
        let upload = json!({ "locations": locations });
        expect_success(
            "uploading",
            self.phone.post(&format!("/v1/trips/{trip}/location"), upload).await,
        );
    }

    /// Lets support decide some holds. Then the driver requests all that they have earned, and the
    /// accountant enters whatever the cluster accepts.
    async fn settle(&mut self) {
        let me = self.me;
        let adjustments = format!("/v1/drivers/{me}/adjustments");
        let holds = expect_success("listing holds", self.support.get("/v1/holds").await);
        let holds = holds["holds"].as_array().into_iter().flatten();
        for hold in holds.filter(|hold| id::<DriverId>(hold, "driver_id") == me) {
            let Some(kind) =
                pick(&mut self.support, &[Some("RELEASE"), Some("WITHHOLD"), None, None, None])
            else {
                continue;
            };
            let trip: TripId = id(hold, "trip_id");
            for ride in self.world.rides.borrow_mut().iter_mut().filter(|ride| ride.trip == trip) {
                ride.is_released |= kind == "RELEASE";
            }
            let decision = json!({ "kind": kind, "trip_id": trip.to_string() });
            let _maybe_over = self.support.post(&adjustments, decision).await;
        }
        let driver =
            expect_success("reading a driver", self.phone.get(&format!("/v1/drivers/{me}")).await);
        let minor = |field: &str| driver["balances"][0][field].as_i64().unwrap_or(0);
        let (balance, held) = (minor("balance_minor"), minor("held_minor"));
        self.world.check_claim(me, self.paid_out_minor + balance);
        for amount in [balance + held, balance].into_iter().filter(|amount| *amount > 0) {
            let payout = json!({ "kind": "PAYOUT", "amount_minor": amount, "currency": "EUR" });
            if self.accountant.post(&adjustments, payout).await.is_ok() {
                self.paid_out_minor += amount;
                return self.world.check_claim(me, self.paid_out_minor);
            }
        }
    }
}
