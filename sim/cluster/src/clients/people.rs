//! The riders and drivers of a run. They are those of the demo and of chaos
//! ([`sim_harness::clients::population`]), in a town of 600 m where a ride takes a few seconds.

use super::network::ClientNetwork;
use super::office::home_of;
use super::phone::{ClientContext, Party, get_once};
use super::prices::{TOLL, payment_settings};
use super::wallets;
use super::{
    CITY_CENTRE, City, POLL_INTERVAL, Workload, expect_success, id, maybe_id, poll_until, text,
};
use crate::invariants::Violation;
use crate::plan::feature::Feature;
use crate::plan::schedule::Schedule;
use crate::world::clock::TrueClock;
use crate::world::libc_overrides;
use crate::world::nodes::Cluster;
use proto::record::payments::Method;
use proto::{DriverId, Point, RiderId};
use serde_json::{Value, json};
use sim_harness::checker::liveness::RECOVERY_MS;
use sim_harness::city::Request;
use sim_harness::city::clock::CityMs;
use sim_harness::city::travel::Routes;
use sim_harness::clients::context::{Habits, Silences};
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
/// The speed of cars in quiet runs and rush hours, in m/s. A ride then takes about a second.
const FAST_MPS: f64 = 600.0;
/// In an unscaled run, cars drive this many times as fast as nodes estimate. That is 86 km/h, so a
/// driver completes several rides in five minutes.
const UNSCALED_CAR_SPEEDUP: f64 = 4.0;
/// The mean pause between two polls of a rider, in milliseconds.
const POLL_MS: u64 = 400;

/// How long a driver's phone may need to find the next region. The lost one may return after 3 s,
/// so some phones race with it.
const MOVES_WITHIN_MS: u64 = 7_000;

/// How far north of [`CITY_CENTRE`] the outskirts begin and end, in degrees: 1.9 to 2.2 km. By the
/// default policy's estimate, that is 5 to 10 minutes from every place in town.
const OUTSKIRTS: (f64, f64) = (0.017, 0.020);
/// How long the last faults can outlast the start of the heal, because stopped nodes must boot.
const HEAL_DURATION: Duration = Duration::from_secs(2);

/// Creates the riders and drivers for a plan.
pub(super) fn population(
    seed: u64,
    plan: &Schedule,
    workload: Workload,
    lines: &ClientContext,
    cluster: &Cluster,
    history: Arc<History>,
    counters: Arc<ClientCounters>,
) -> Population {
    let setup = Setup {
        seed,
        addresses: lines.addresses.clone(),
        network: Arc::new(ClientNetwork { honest: true, ..lines.network.clone() }),
        clock: Arc::new(TrueClock),
        history,
        counters,
        habits: habits(plan, workload),
        routes: routes(plan, workload),
        poll_ms: POLL_MS * u64::from(plan.slowdown()),
        try_ms: lines.rules.try_ms(),
        provider: cluster
            .provider()
            .map(|provider| Arc::clone(provider) as Arc<dyn PaymentProvider>),
        loses_region: plan.has(Feature::TwoRegions),
    };
    Population::new(setup).expect("it has a transport")
}

/// Returns how riders and drivers behave. Unlike the policy's times, these are not scaled.
fn habits(plan: &Schedule, workload: Workload) -> Habits {
    let slowdown = u64::from(plan.slowdown());
    let pays = plan.has(Feature::Payments);
    let quiet = Habits {
        think_ms: (100, 1_500),
        acceptance: 0.7,
        declines_once: true,
        boarding_ms: 150 * slowdown,
        ping_ms: 500 * slowdown,
        quotes_first: plan.has(Feature::Office),
        reads_price_ms: 2_000,
        payment_trouble_one_in: 4,
        races_for_bills: pays,
        tips: pays,
        extra: (pays && !plan.has(Feature::SharedRides)).then_some(TOLL),
        silence_max: Duration::from_secs(4 * slowdown),
        ..Habits::usual(1.0)
    };
    let silences = Silences {
        gap_max_ms: 60_000 * slowdown,
        duration_max_ms: if plan.has(Feature::Unscaled) { 220_000 } else { 20_000 },
    };
    match workload {
        Workload::Quiet => quiet,
        Workload::Chaotic | Workload::Rush => Habits {
            think_ms: (50, 900 * slowdown),
            acceptance: 0.88,
            declines_once: false,
            ignoring: 0.08,
            sharing: if plan.has(Feature::SharedRides) { 0.7 } else { 0.0 },
            driver_cancels: 0.08,
            rider_cancels: 0.2,
            silences: plan.has(Feature::SilentPhones).then_some(silences),
            desk_bookings: if plan.has(Feature::DeskBookings) { 0.5 } else { 0.0 },
            cancels_at_end: plan.has(Feature::Unscaled),
            moves_within_ms: MOVES_WITHIN_MS,
            ..quiet
        },
    }
}

/// Returns how cars really drive, which need not be what nodes estimate.
fn routes(plan: &Schedule, workload: Workload) -> Routes {
    if workload != Workload::Chaotic {
        return Routes::straight(FAST_MPS, 1.0);
    }
    let policy = plan.policy().policy;
    let mut speed_mps = f64::from(policy.speed_cms) / 100.0;
    if plan.has(Feature::Unscaled) {
        speed_mps *= UNSCALED_CAR_SPEEDUP;
    }
    if plan.has(Feature::SlowCars) {
        speed_mps /= 2.0;
    }
    Routes::straight(speed_mps, f64::from(policy.detour_pct) / 100.0)
}

/// Returns a random place at most 300 m north or south, and east or west, of the middle of the
/// town.
fn random_point(city: &City, rng: &mut SeededRng) -> Point {
    let lng = city.town_lng();
    // A hundred-thousandth of a degree is about a metre.
    let mut near = |degrees: f64| degrees + (rng.below(600) as f64 - 300.0) / 100_000.0;
    Point::from_degrees(near(CITY_CENTRE.0), near(lng)).expect("a place on earth")
}

/// Lets riders pay by card, in cash and from wallets, and waits until all nodes know it.
pub(super) async fn accept_payments(city: &City) {
    let mut phone = city.phone("treasurer");
    let policy = expect_success("reading the policy", phone.get("/v1/policy").await);
    let set = payment_settings(&city.plan);
    let change = json!({ "version": policy["version"], "set": set });
    expect_success("accepting cards", phone.send("PATCH", "/v1/policy", change).await);
    for node in [city.cluster.running(), city.cluster.next_region()].concat() {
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
    if city.plan.has(Feature::SharedRides) {
        // With three seats, the riders often do not fit.
        (body["vehicle"]["seats"], body["vehicle"]["capabilities"]) = (json!(3), json!(["shared"]));
    }
    if city.plan.has(Feature::Office) {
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

/// Hails one car after the other, whatever its driver is doing. A driver's app treats the offer as
/// any other, so the checker sees these trips too, and finds a car that is double-booked.
pub(super) async fn hail(city: Rc<City>) {
    let mut phone = city.phone("street");
    while !city.is_closing() {
        city.pause(phone.rng().ms(200..1_500)).await;
        let drivers = city.drivers();
        let Some(driver) = drivers.get(phone.rng().one_of(0..city.plan.drivers)) else { continue };
        let Ok(hail) = phone.post(&format!("/v1/drivers/{driver}/hails"), json!({})).await else {
            continue;
        };
        let path = format!("/v1/bookings/{}", text(&hail, "booking_id"));
        // The driver's phone may be silent for most of the run.
        let ended = loop {
            city.pause(POLL_INTERVAL).await;
            let booking = expect_success("waiting for a hail to end", phone.get(&path).await);
            if booking["status"] != "PENDING" && booking["status"] != "ASSIGNED" {
                break booking;
            }
        };
        city.hailed_rides.update(|rides| rides + u64::from(ended["trip_id"].is_string()));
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

/// Registers a rider and saves their card. If there is a next region, waits until it has both.
pub(super) async fn register_rider(
    city: &City,
    name: &str,
    body: Value,
    rng: &mut SeededRng,
) -> RiderId {
    let uncopied = &city.regions.uncopied_people;
    uncopied.update(|people| people + 1);
    let me = id(&city.register(&mut city.phone(name), "/v1/riders", body).await, "rider_id");
    city.people.save_card(me, rng).await.expect("a card is saved");
    if let Some(node) = city.cluster.next_region().first()
        && city.plan.has(Feature::Payments)
    {
        poll_until("the next region has the card", async || {
            let (_, rider) = get_once(*node, &format!("/v1/riders/{me}")).await.ok()?;
            rider["card"].is_object().then_some(())
        })
        .await;
    }
    uncopied.update(|people| people - 1);
    me
}

/// Runs a rider who books once from the outskirts, when the cluster has recovered from all faults.
/// All cars are free and far away then, which is the test of [`sim_harness::checker::liveness`].
pub(super) async fn ride_from_outskirts(city: &City, name: &str) {
    let body = json!({ "name": name, "external_id": name });
    let mut rng = SeededRng::of(city.seed, name);
    let me = register_rider(city, name, body, &mut rng).await;
    let recovered = city.plan.heal + HEAL_DURATION + Duration::from_millis(RECOVERY_MS);
    // The checker counts a car as free only a while after its last offer would have expired, even
    // if the ride was over by then.
    let limits = city.plan.policy().limits();
    let idle = Duration::from_millis(limits.offer_ttl_ms + limits.idle_ms);
    sleep(recovered.saturating_sub(libc_overrides::now()).max(idle) + rng.ms(10..200)).await;
    let dropoff = random_point(city, &mut rng);
    let lat = CITY_CENTRE.0 + rng.between(OUTSKIRTS.0, OUTSKIRTS.1);
    let pickup = Point::from_degrees(lat, dropoff.lng()).expect("a place on earth");
    city.people.ride(me, Request { at: CityMs(0), pickup, dropoff }, rng).await;
}

/// Runs a rider until the city closes. In a quiet city, until their last booking ends.
pub(super) async fn ride(city: Rc<City>, n: usize) {
    let name = format!("rider {n}");
    let has_wallet = city.plan.has(Feature::Payments);
    let account = city.plan.has(Feature::Payments) && n % 4 == 3;
    let body = json!({ "name": name, "external_id": name, "account": account });
    let mut rng = SeededRng::of(city.seed, &name);
    let me = register_rider(&city, &name, body, &mut rng).await;
    if account {
        city.people.use_method(me, Method::Account.name());
    }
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
        city.pause(rng.ms(200..2_500)).await;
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
