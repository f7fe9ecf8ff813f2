//! The riders and drivers of a run. They are those of the demo and of chaos
//! ([`sim_harness::clients::population`]), in a town of 600 m where a ride takes a few seconds.

use super::network::ClientNetwork;
use super::office::home_of;
use super::phone::{ClientContext, Party, get_once};
use super::wallets;
use super::{CITY_CENTRE, City, Workload, expect_success, id, maybe_id, poll_until, text};
use crate::invariants::Violation;
use crate::plan::schedule::Schedule;
use crate::world::clock::TrueClock;
use crate::world::libc_overrides;
use crate::world::nodes::Cluster;
use proto::record::payments::Method;
use proto::{DriverId, Point, RiderId};
use serde_json::json;
use sim_harness::checker::liveness::RECOVERY_MS;
use sim_harness::city::Request;
use sim_harness::city::clock::CityMs;
use sim_harness::city::travel::Routes;
use sim_harness::clients::context::Habits;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::payments::PaymentProvider;
use sim_harness::clients::population::{Population, Setup};
use sim_harness::history::{History, Operation};
use sim_harness::random::SeededRng;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Bookings of each rider in a quiet city, one after the other.
pub const RIDES: usize = 2;
/// In one of this many runs with faults, drivers are slow. A cluster that takes busy drivers for free
/// ones then has time to show it.
const SLOW_ONE_IN: u64 = 5;

/// How far north of [`CITY_CENTRE`] the outskirts begin and end, in degrees: 2.0 to 3.9 km. By the default
/// policy's estimate, that is 6 to 16 minutes from every place in town.
const OUTSKIRTS: (f64, f64) = (0.018, 0.035);

/// The extra that drivers may add where riders pay.
const TOLL: &str = "Toll";

/// Creates the riders and drivers for a plan.
pub(super) fn population(
    (seed, plan, workload): (u64, &Schedule, Workload),
    (lines, cluster): (&ClientContext, &Cluster),
    history: Arc<History>,
    counters: Arc<ClientCounters>,
) -> Population {
    let quiet = Habits {
        think_ms: (100, 1_500),
        acceptance: 0.7,
        declines_once: true,
        boarding_ms: 150,
        ping_ms: 500,
        quotes_first: plan.office,
        reads_price_ms: 2_000,
        payment_trouble_one_in: 4,
        races_for_bills: plan.pays,
        tips: cluster.provider().is_some(),
        // Another region, and the policies that the office sets, have no extras.
        extra: cluster
            .provider()
            .and(Some(TOLL))
            .filter(|_| plan.regions == 1 && !plan.office && !plan.shares),
        silence_max: Duration::from_secs(4),
        ..Habits::usual(1.0)
    };
    let habits = match workload {
        Workload::Quiet => quiet,
        Workload::Chaotic | Workload::Rush => Habits {
            think_ms: (50, 900),
            acceptance: 0.88,
            declines_once: false,
            ignoring: 0.08,
            sharing: if plan.shares { 0.7 } else { 0.0 },
            driver_cancels: 0.08,
            rider_cancels: 0.2,
            ..quiet
        },
    };
    // Slow cars leave time for a change of the driver, for a next ride, for company, or for the loss of a region.
    let is_slow = plan.changes
        || plan.nexts
        || plan.shares
        || plan.regions > 1
        || seed.is_multiple_of(SLOW_ONE_IN);
    let slow_mps = if plan.shares { 70.0 } else { 170.0 };
    let speed_mps = if is_slow && workload == Workload::Chaotic { slow_mps } else { 600.0 };
    let setup = Setup {
        seed,
        addresses: lines.addresses.clone(),
        network: Arc::new(ClientNetwork { honest: true, ..lines.network.clone() }),
        clock: Arc::new(TrueClock),
        history,
        counters,
        habits,
        routes: Routes::straight(speed_mps, 1.0),
        try_ms: lines.rules.try_ms(),
        provider: cluster
            .provider()
            .map(|provider| Arc::clone(provider) as Arc<dyn PaymentProvider>),
        loses_region: plan.regions > 1,
    };
    Population::new(setup).expect("it has a transport")
}

/// Returns a random place at most 300 m north or south, and east or west, of [`CITY_CENTRE`].
///
/// That square spans two ring keys, so the cars of one would hide an owner that cannot serve the other. Runs that
/// check availability therefore move it 700 m east, into one key.
fn random_point(city: &City, rng: &mut SeededRng) -> Point {
    let lng = CITY_CENTRE.1 + if city.plan.is_patient { 0.008 } else { 0.0 };
    // A hundred-thousandth of a degree is about a metre.
    let mut near = |degrees: f64| degrees + (rng.below(600) as f64 - 300.0) / 100_000.0;
    Point::from_degrees(near(CITY_CENTRE.0), near(lng)).expect("a place on earth")
}

/// Lets riders pay by card, in cash and from wallets, and waits until all nodes know it.
pub(super) async fn accept_payments(city: &City) {
    let mut phone = city.phone("treasurer");
    let policy = expect_success("reading the policy", phone.get("/v1/policy").await);
    let set = json!({ "payment_methods": ["CARD", "CASH", "WALLET"], "extras": [{ "name": TOLL, "max_minor": 400 }] });
    let change = json!({ "version": policy["version"], "set": set });
    expect_success("accepting cards", phone.send("PATCH", "/v1/policy", change).await);
    for node in city.cluster.running() {
        poll_until("a node accepts cards", async || {
            let (_, view) = get_once(node, "/v1/policy").await.ok()?;
            (view["policy"]["payment_methods"] == set["payment_methods"]).then_some(())
        })
        .await;
    }
}

/// Registers a driver and lets them work until this task is aborted. Every other one has no
/// WebSocket, except in a rush hour.
pub(super) async fn drive(city: Rc<City>, n: usize) {
    let name = format!("driver {n}");
    let mut phone = city.phone(&name);
    let mut body = json!({
        "name": name, "external_id": name, "kyc_verified": true,
        "vehicle": { "type": "SEDAN", "seats": 4, "capabilities": [], "plate": format!("{n}") },
    });
    if city.plan.shares {
        // With three seats, the riders often do not fit.
        (body["vehicle"]["seats"], body["vehicle"]["capabilities"]) = (json!(3), json!(["shared"]));
    }
    if city.plan.office {
        body["city_id"] = json!(home_of(n));
    }
    let me: DriverId = id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
    phone.sign_in(Party::Driver(me.to_string()));
    city.history.note(Operation::DriverAcked { driver: me });
    expect_success(
        "going online",
        phone.post(&format!("/v1/drivers/{me}/online"), json!({})).await,
    );
    let polls = n % 2 == 1 && city.workload != Workload::Rush;
    let mut tasks = JoinSet::new();
    city.people.drive(
        me,
        random_point(&city, &mut SeededRng::of(city.seed, &name)),
        polls,
        &mut tasks,
    );
    while let Some(ended) = tasks.join_next().await {
        ended.expect("no task of a driver panics");
    }
}

/// Hails one car after the other, whatever its driver is doing. A driver's app treats the offer as any other, so the
/// checker sees these trips too, and finds a car that is double-booked.
pub(super) async fn hail(city: Rc<City>) {
    let mut phone = city.phone("street");
    while !city.is_closing() {
        sleep(phone.rng().ms(200..1_500)).await;
        let drivers = city.drivers();
        let Some(driver) = drivers.get(phone.rng().one_of(0..city.plan.drivers)) else { continue };
        let Ok(hail) = phone.post(&format!("/v1/drivers/{driver}/hails"), json!({})).await else {
            continue;
        };
        let path = format!("/v1/bookings/{}", text(&hail, "booking_id"));
        let ended = poll_until("a hail ends", async || {
            let booking = phone.try_once("GET", &path, None).await?;
            (booking["status"] != "PENDING" && booking["status"] != "ASSIGNED").then_some(booking)
        })
        .await;
        let has_other_car =
            maybe_id::<DriverId>(&ended, "driver_id").is_some_and(|it| it != *driver);
        if has_other_car || ended["replaced_by"].is_string() {
            city.report_violations([Violation::new(
                "a hail stays with its car",
                ended.to_string(),
            )]);
        }
        tracing::info!(target: "sim_cluster", %driver, status = %ended["status"], "hail ended");
    }
}

/// Runs a rider who books once from the outskirts, when the cluster has recovered from all faults. All
/// cars are free and far away then, which is the test of [`sim_harness::checker::liveness`].
pub(super) async fn ride_from_outskirts(city: &City, name: &str) {
    let body = json!({ "name": name, "external_id": name });
    let me: RiderId =
        id(&city.register(&mut city.phone(name), "/v1/riders", body).await, "rider_id");
    let mut rng = SeededRng::of(city.seed, name);
    city.people.save_card(me, &mut rng).await.expect("a card is saved");
    let recovered = city.plan.heal + Duration::from_millis(RECOVERY_MS);
    sleep(recovered.saturating_sub(libc_overrides::now()) + rng.ms(10..200)).await;
    let dropoff = random_point(city, &mut rng);
    let lat = CITY_CENTRE.0 + rng.between(OUTSKIRTS.0, OUTSKIRTS.1);
    let pickup = Point::from_degrees(lat, dropoff.lng()).expect("a place on earth");
    city.people.ride(me, Request { at: CityMs(0), pickup, dropoff }, rng).await;
}

/// Runs a rider until the city closes. In a quiet city, until their last booking ends.
pub(super) async fn ride(city: Rc<City>, n: usize) {
    let name = format!("rider {n}");
    // After the loss of a region, an account's app could not tell its restored ride from a new one.
    let account = n % 4 == 3 && city.cluster.provider().is_some() && city.plan.regions == 1;
    let body = json!({ "name": name, "external_id": name, "account": account });
    let me: RiderId =
        id(&city.register(&mut city.phone(&name), "/v1/riders", body).await, "rider_id");
    let mut rng = SeededRng::of(city.seed, &name);
    city.people.save_card(me, &mut rng).await.expect("a card is saved");
    if account {
        city.people.use_method(me, Method::Account.name());
    }
    let has_wallet = wallets::are_used(&city);
    if has_wallet {
        wallets::fund(&city, me).await;
    }
    if has_wallet && n % 4 == 1 {
        city.people.use_method(me, Method::Wallet.name());
    }
    let mut phone = city.phone(&format!("{name} splits"));
    phone.sign_in(Party::Rider(me.to_string()));
    for rides in 0.. {
        let is_over = match city.workload {
            Workload::Quiet => rides == RIDES,
            Workload::Chaotic | Workload::Rush => city.is_closing(),
        };
        if is_over {
            return;
        }
        sleep(rng.ms(200..2_500)).await;
        let request = Request {
            at: CityMs(0),
            pickup: random_point(&city, &mut rng),
            dropoff: random_point(&city, &mut rng),
        };
        city.people.ride(me, request, rng.fork()).await;
        if has_wallet && n % 4 <= 1 {
            wallets::split_last_fare(&city, &mut phone, n).await;
        }
    }
}
