//! Mostly a driver whose region is lost after it has confirmed a step, and before the phone has a
//! copy of it. The regions are a stub and time is paused, so each race goes the same way in every
//! run.

use super::*;
use crate::city::travel::Routes;
use crate::clients::addresses::NodeAddresses;
use crate::clients::context::Habits;
use crate::clients::counters::ClientCounters;
use crate::clients::network::{Connection, Network};
use crate::clients::population::{Population, Setup};
use crate::history::History;
use api::TripStatus::{self, Completed, DriverArrived, DriverAssigned, InProgress};
use api::client::{NoResponse, Store, Stream, Transport};
use axum::body::Bytes;
use axum::http::{Request, Response};
use forwarding::clock::SystemClock;
use futures_util::future::BoxFuture;
use proto::units::Clock;
use proto::{Slot, WallMs};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::sleep;

/// The response in the API's example of an operation.
fn example(operation: &str) -> Value {
    let all = include_str!("../../../../../node/src/http/openapi/examples.json");
    serde_json::from_str::<Value>(all).unwrap()[operation]["response"].take()
}

/// The trips of the region in use.
#[derive(Debug)]
struct Stub(Mutex<BTreeMap<TripId, Trip>>);

impl Stub {
    /// Returns `None` to refuse the request.
    fn respond(&self, path: &str) -> Option<Value> {
        if path.ends_with("/backup") {
            // The phone keeps its first copies.
            return Some(json!({ "set": {}, "delete": [], "get": [] }));
        }
        let mut trips = self.0.lock();
        let Some(path) = path.strip_prefix("/v1/trips/") else {
            let open = trips.values().find(|trip| !trip.status.is_over());
            let mut driver = example("driver");
            driver["current_trip_id"] = json!(open.map(|trip| trip.trip_id.to_string()));
            return Some(driver);
        };
        let (id, step) = path.split_once('/').unwrap_or((path, ""));
        let trip = trips.get_mut(&id.parse().unwrap())?;
        trip.status = match (trip.status, step) {
            (status, "") => status,
            (DriverAssigned, "arrive") => DriverArrived,
            (DriverAssigned, "start") => panic!("a node accepts this, and the arrival stays lost"),
            (DriverArrived, "start") => InProgress,
            (InProgress, "end") | (Completed, "cash") => Completed,
            _ => return None,
        };
        Some(json!(trip))
    }
}

impl Transport for Stub {
    fn send(&self, request: Request<Bytes>) -> BoxFuture<'_, Result<Response<Stream>, NoResponse>> {
        Box::pin(async move {
            // A report of cash is slow, so that the region can be lost meanwhile.
            if request.uri().path().ends_with("/cash") {
                sleep(Duration::from_secs(5)).await;
            }
            let code = "INVALID_TRANSITION".to_owned();
            let refusal = (409, json!(api::Problem { status: 409, code, ..Default::default() }));
            let (status, body) = self.respond(request.uri().path()).map_or(refusal, |it| (200, it));
            let body = Stream::new(futures_util::stream::iter([Ok(body.to_string().into())]));
            Ok(Response::builder().status(status).body(body).unwrap())
        })
    }
}

impl Network for Stub {
    fn transport(self: Arc<Self>) -> Option<Arc<dyn Transport>> {
        Some(self)
    }
    fn connect(&self, _: SocketAddr) -> BoxFuture<'static, std::io::Result<Box<dyn Connection>>> {
        Box::pin(std::future::pending())
    }
}

fn trip(number: u64, status: TripStatus, method: &str) -> Trip {
    let trip_id = TripId::generate(Slot(1), WallMs(1), number);
    let payment_method = Some(method.to_owned());
    Trip { trip_id, status, payment_method, ..serde_json::from_value(example("end")).unwrap() }
}

/// Lets a car serve trips, and loses the region after the next step of the first one. `meanwhile`
/// runs just before the loss. The next region restores the trips as they were, and all must end
/// there.
async fn all_end_in_the_next_region(trips: &[Trip], meanwhile: impl FnOnce(&DriverState)) {
    let copies: BTreeMap<_, _> = trips.iter().map(|trip| (trip.trip_id, trip.clone())).collect();
    let stub = Arc::new(Stub(Mutex::new(copies.clone())));
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let node = |port| NodeAddresses::new(vec![([127, 0, 0, 1], port).into()]);
    let people = Population::new(Setup {
        seed: 1,
        addresses: node(1),
        network: Arc::<Stub>::clone(&stub),
        history: Arc::new(History::begin(Arc::clone(&clock))),
        clock,
        counters: Arc::new(ClientCounters::new(1)),
        habits: Habits::usual(1.0),
        routes: Routes::straight(10.0, 1.0),
        try_ms: 10_000,
        poll_ms: 400,
        provider: None,
        loses_region: true,
    })
    .unwrap();
    let first = &trips[0];
    let me = Arc::new(DriverState::new(first.driver_id, first.pickup.at.point().unwrap()));
    let (jobs, to_drive) = mpsc::channel(TRIPS_MAX);
    for trip in trips {
        me.copies.store.set(&format!("{}@1.1", trip.trip_id).parse().unwrap(), b"").unwrap();
        jobs.try_send(trip.clone()).unwrap();
    }
    // The last one in is the first one out.
    let dropoffs = trips.iter().rev().map(|trip| (trip.trip_id, StopAction::Dropoff));
    me.order.send_replace(dropoffs.collect());
    let mut rng = SeededRng::of(1, "driver");
    tokio::spawn(trips::serve_trips(
        Arc::clone(&people.context),
        Arc::clone(&me),
        rng.fork(),
        to_drive,
    ));
    while stub.0.lock()[&first.trip_id].status == first.status {
        sleep(Duration::from_secs(1)).await;
    }
    meanwhile(&me);
    *stub.0.lock() = copies;
    people.move_on(&node(2));
    Box::pin(arrival::arrive(&people.context, &me, &mut rng, &jobs)).await;
    sleep(Duration::from_secs(3_600)).await;
    let statuses: Vec<_> = stub.0.lock().values().map(|trip| trip.status).collect();
    assert_eq!(statuses, vec![Completed; trips.len()]);
}

#[tokio::test(start_paused = true)]
async fn an_idle_car_repeats_a_lost_end() {
    all_end_in_the_next_region(&[trip(1, InProgress, "CARD")], |_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn an_end_is_repeated_although_the_lost_region_said_that_the_trip_is_over() {
    let trips = [trip(1, InProgress, "CARD")];
    let told =
        |me: &DriverState| me.cancelled_trip.send_modify(|off| *off = Some(trips[0].trip_id));
    all_end_in_the_next_region(&trips, told).await;
}

#[tokio::test(start_paused = true)]
async fn an_end_is_repeated_although_the_report_of_cash_was_under_way() {
    all_end_in_the_next_region(&[trip(1, InProgress, "CASH")], |_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn an_end_is_repeated_although_the_car_serves_another_trip() {
    let trips = [trip(1, InProgress, "CARD"), trip(2, InProgress, "CARD")];
    all_end_in_the_next_region(&trips, |_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_arrival_is_repeated_before_the_start() {
    all_end_in_the_next_region(&[trip(1, DriverAssigned, "CARD")], |_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn a_start_is_repeated_although_the_car_serves_another_trip() {
    let trips = [trip(1, DriverArrived, "CARD"), trip(2, InProgress, "CARD")];
    all_end_in_the_next_region(&trips, |_| {}).await;
}

#[test]
fn an_offer_sent_again_gets_no_second_response() {
    let me = DriverState::new(DriverId::from_raw(1), Point::from_degrees(0.0, 0.0).unwrap());
    let offer = |n| OfferId::generate(Slot(1), WallMs(1), n);
    assert!(me.is_news(offer(1)));
    assert!(!me.is_news(offer(1)));
    for n in 2..=u64::try_from(OFFERS_MAX).unwrap() + 1 {
        assert!(me.is_news(offer(n)));
    }
    assert!(me.is_news(offer(1)), "only the last {OFFERS_MAX} are remembered");
}
