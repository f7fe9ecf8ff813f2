//! The operators of a run with faults. They create two cities side by side, change prices, turn
//! surge off and on, and offer bookings to drivers of their choice. `inspector` observes meanwhile.

mod complaint;
mod inspector;

use super::prices::{payment_settings, sedan, surge_line, surge_of};
use super::{CITY_CENTRE, City, expect_success, maybe_id, now_ms, place, poll_until, text};
use crate::clients::phone::{ATTEMPT_TIMEOUT, NO_RESPONSE, Phone, get_once};
use crate::invariants::Violation;
use crate::invariants::covered::Checks;
use crate::plan::feature::Feature;
use crate::world::hosts::name;
use crate::world::libc_overrides;
use futures_util::future::join_all;
use inspector::InspectorFindings;
use proto::BookingId;
use serde_json::{Value, json};
use sim_harness::checker::cities::{self, Ride};
use sim_harness::checker::documents::{self, AckedVersion, Version, VersionsPage};
use sim_harness::checker::surge;
use sim_harness::history::AtEnd;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// The name of the invariant about cities.
pub const CITIES: &str = "a ride and its drivers belong to one city";
/// The name of the invariant about histories.
const HISTORY: &str = "every version once in the history";
/// The name of the invariant about the switch.
const SURGE_SWITCH_INVARIANT: &str = "no surge while it is off";
/// The name of the invariant about changes of documents.
const PROPAGATION: &str = "a change reaches all nodes within two seconds";
/// The name of the invariant about quotes.
const ONE_SURGE: &str = "all nodes quote one surge, close to that of the neighbours";
/// How long after the response to a change a node may lack it.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long after a node has received the switch its prices may still have surge.
const SURGE_OFF_TIMEOUT: Duration = Duration::from_secs(2);

/// Size of each city, in degrees.
const SIZE: f64 = 0.2;
/// Number of offers by operators between two changes of prices.
const OFFERS: usize = 3;
/// Pause after each of these offers, in milliseconds.
const PAUSE_MS: Range<u64> = 100..700;
/// The highest surge that a policy may allow, in basis points.
const SURGE_MAX_BP: usize = 25_000;
/// After so many changes of prices, operators turn surge off and on.
const EDITS_PER_SURGE_TOGGLE: usize = 3;

/// What the operators have achieved.
#[derive(Debug, Default)]
pub struct Office {
    /// Changes of the policy.
    pub edits: Cell<usize>,
    /// What they have checked.
    pub checks: Cell<Checks>,
}

impl Office {
    fn count(&self, add: impl FnOnce(&mut Checks)) {
        let mut checks = self.checks.get();
        add(&mut checks);
        self.checks.set(checks);
    }
}

/// What the operators know when all faults have ended.
#[derive(Debug)]
pub struct Notes {
    /// The versions of the policy that were acknowledged.
    acked: Vec<AckedVersion>,
    observed: InspectorFindings,
}

/// The city in which the driver with this number works.
pub const fn home_of(driver: usize) -> usize {
    driver % 2 + 1
}

/// Returns the meridian between the two cities. No pickup is exactly there.
fn border_lng(city: &City) -> f64 {
    city.town_lng() + 0.000_005
}

/// A booking, from the JSON of the API.
fn as_ride(city: &City, booking: BookingId, value: &Value) -> Ride {
    let west = value["pickup"]["lng"].as_f64().is_some_and(|lng| lng < border_lng(city));
    let offers = value["offers"].as_array().into_iter().flatten();
    Ride {
        booking,
        city: city_of(value),
        pickup: if west { 1 } else { 2 },
        drivers: offers.filter_map(|offer| maybe_id(offer, "driver_id")).collect(),
    }
}

/// The city of a booking or driver. 0 if it has none.
fn city_of(value: &Value) -> u16 {
    value["city_id"].as_u64().and_then(|city| city.try_into().ok()).unwrap_or(0)
}

/// Checks that each booking belongs to the city of its pickup, and that only its drivers got
/// offers.
pub async fn check_cities(city: &City, at_end: &AtEnd) {
    let mut phone = city.phone("reader");
    let mut rides = Vec::new();
    for booking in at_end.bookings.keys() {
        let read = phone.get(&format!("/v1/bookings/{booking}")).await;
        rides.extend(read.ok().map(|value| as_ride(city, *booking, &value)));
    }
    let mut homes = BTreeMap::new();
    for driver in at_end.drivers.keys() {
        let read = phone.get(&format!("/v1/drivers/{driver}")).await;
        homes.extend(read.ok().map(|value| (*driver, city_of(&value))));
    }
    city.report_violations(
        cities::check(&rides, &homes).into_iter().map(|what| Violation::new(CITIES, what)),
    );
}

/// Creates the cities, and waits until all running nodes have them.
pub async fn create_cities(city: &City) {
    let mut phone = city.phone("planner");
    let south = CITY_CENTRE.0 - SIZE / 2.0;
    let north = CITY_CENTRE.0 + SIZE / 2.0;
    for (number, west) in [(1, border_lng(city) - SIZE), (2, border_lng(city))] {
        let east = west + SIZE;
        let body = json!({
            "name": format!("city {number}"), "to": [3 - number], "currency": "EUR",
            "rings": [[[south, west], [south, east], [north, east], [north, west]]],
            "languages": ["en"], "time_zone": "America/New_York",
        });
        let path = format!("/v1/documents/city.{number}");
        let new = json!({ "version": 0, "body": body });
        expect_success("creating a city", phone.put(&path, new).await);
    }
    poll_until("all nodes have the cities", async || {
        for node in city.cluster.running() {
            let (_, last) = get_once(node, "/v1/documents/city.2").await.ok()?;
            (last["version"] == 1).then_some(())?;
        }
        Some(())
    })
    .await;
}

/// Works until all faults have ended.
pub async fn run(city: Rc<City>) -> Notes {
    let (acked, observed, ()) =
        tokio::join!(work(&city), inspector::run(&city), complaint::run(&city));
    Notes { acked, observed }
}

/// Returns the versions of the policy that were acknowledged.
async fn work(city: &City) -> Vec<AckedVersion> {
    let mut phone = city.phone("office");
    let mut acked: Vec<AckedVersion> = Vec::new();
    while !city.is_closing() {
        let surge_min_bp = 1_000 * phone.rng().one_of(11..19);
        if set_surge(city, &mut phone, surge_min_bp, &mut acked).await.is_none() {
            break; // the run reports it
        }
        city.office.edits.set(acked.len());
        for _ in 0..OFFERS {
            offer(&mut phone).await;
            let pause = phone.rng().ms(PAUSE_MS);
            city.pause(pause).await;
        }
        if acked.len().is_multiple_of(EDITS_PER_SURGE_TOGGLE) {
            toggle_surge(city, &mut phone).await;
        }
    }
    acked
}

/// Sets the lowest surge, and allows the highest. Returns the new version of the policy, or `None`
/// without a response.
async fn set_surge(
    city: &City,
    phone: &mut Phone,
    min_bp: usize,
    acked: &mut Vec<AckedVersion>,
) -> Option<u64> {
    let why = format!("change {}", acked.len() + 1);
    let rule = json!({ "set": { "surge_min_bp": min_bp, "surge_max_bp": SURGE_MAX_BP } });
    let body = json!({ "base": payment_settings(&city.plan), "rules": [rule] });
    // Accepting payments was the first change.
    let first = u64::from(city.plan.has(Feature::Payments));
    let version = acked.last().map_or(first, |last| last.version);
    let change = json!({ "version": version, "why": why, "body": body });
    let set = match phone.put("/v1/documents/policy", change).await {
        Err(refused) if refused.code == NO_RESPONSE => return None,
        set => expect_success("changing the policy", set),
    };
    let version = set["version"].as_u64().unwrap_or(0);
    acked.push(AckedVersion { version, why });
    Some(version)
}

/// Offers a waiting booking to some driver, who may be busy or of another city.
async fn offer(phone: &mut Phone) {
    let waiting = list(phone, "bookings", "state=PENDING").await;
    let drivers = list(phone, "drivers", "limit=200").await;
    // The others only probe the cluster.
    let drivers: Vec<Value> =
        drivers.into_iter().filter(|it| text(it, "name").starts_with("driver ")).collect();
    if waiting.is_empty() || drivers.is_empty() {
        return;
    }
    let booking = &waiting[phone.rng().one_of(0..waiting.len())];
    let driver = &drivers[phone.rng().one_of(0..drivers.len())];
    let path = format!("/v1/bookings/{}/offers", text(booking, "booking_id"));
    let body = json!({ "driver_id": driver["driver_id"] });
    // It may be refused for many reasons. Then the search goes on without it.
    phone.try_once("POST", &path, Some(&body)).await;
}

async fn list(phone: &mut Phone, kind: &str, query: &str) -> Vec<Value> {
    let page = phone.try_once("GET", &format!("/v1/{kind}?{query}"), None).await;
    page.and_then(|page| page[kind].as_array().cloned()).unwrap_or_default()
}

/// Turns surge off, checks the prices of a node, and turns surge on again.
async fn toggle_surge(city: &City, phone: &mut Phone) {
    for off in [true, false] {
        // The run reports a request that got no response.
        if phone.put("/v1/documents/off.surge", json!({ "body": off })).await.is_err() {
            return;
        }
        if off {
            surge_ends(city, phone).await;
        }
    }
}

/// Checks that a node shows no surge once it has the switch for a while.
async fn surge_ends(city: &City, phone: &mut Phone) {
    let node = phone.node();
    let since = libc_overrides::now();
    let Some(version) = switched_off(phone, node).await else { return };
    sleep(SURGE_OFF_TIMEOUT).await;
    let pickup = place(phone.rng(), 300);
    let destination = place(phone.rng(), 4_000);
    let ride = json!({ "pickup": pickup, "destination": destination });
    let quotes =
        phone.try_at(node, ATTEMPT_TIMEOUT, "POST", "/v1/quotes", "office", Some(&ride)).await;
    let Ok(quotes) = quotes else { return };
    // A late request may have turned surge on. A node that has restarted may lack the last version.
    let is_off = switched_off(phone, node).await == Some(version);
    let surge = surge_of(&sedan(&quotes));
    if is_off && city.cluster.is_on_since(node, since) && surge > 1.0 {
        let node = name(node);
        let what = format!("{node} quotes {surge} while it has version {version} of the switch");
        city.report_violations([Violation::new(SURGE_SWITCH_INVARIANT, what)]);
    }
}

/// The version of the switch at a node, if surge is off there.
async fn switched_off(phone: &mut Phone, node: usize) -> Option<u64> {
    let path = "/v1/documents/off.surge";
    let switch = phone.try_at(node, ATTEMPT_TIMEOUT, "GET", path, "", None).await.ok()?;
    (switch["body"] == true).then(|| switch["version"].as_u64())?
}

/// Checks the invariants of operators, after the cluster has come to rest.
pub async fn audit(city: &City, notes: Notes) {
    let Notes { mut acked, observed } = notes;
    let mut phone = city.phone("auditor");
    observed.audit(city);
    // Without a lowest surge, quotes show the table that was committed during the faults.
    let Some(version) = set_surge(city, &mut phone, 10_000, &mut acked).await else { return };
    sleep(PROPAGATION_TIMEOUT).await;
    let nodes = city.cluster.running();
    let versions = join_all(nodes.iter().map(|node| get_once(*node, "/v1/documents/policy"))).await;
    for (node, known) in nodes.iter().zip(versions) {
        if !known.as_ref().is_ok_and(|(_, policy)| policy["version"] == version) {
            let what = format!("{} lacks version {version}: {known:?}", name(*node));
            city.report_violations([Violation::new(PROPAGATION, what)]);
        }
    }
    compare_quotes(city, &nodes).await;
    read_history(city, &mut phone, &acked).await;
}

/// Checks the surge that these nodes quote.
async fn compare_quotes(city: &City, nodes: &[usize]) {
    // A new surge table applies with each minute.
    poll_until("no minute begins", async || {
        (5..55).contains(&(now_ms() / 1_000 % 60)).then_some(())
    })
    .await;
    let line =
        async |node: &usize| surge_line(&mut city.phone("passer-by"), *node, city.town_lng()).await;
    let lines: Result<Vec<_>, _> = join_all(nodes.iter().map(line)).await.into_iter().collect();
    let wrong = lines.as_deref().map_or_else(|refused| vec![refused.clone()], surge::check);
    city.report_violations(wrong.into_iter().map(|what| Violation::new(ONE_SURGE, what)));
    let slopes = lines.iter().flatten().filter(|line| line.varies()).count();
    city.office.count(|checks| checks.slopes += slopes);
}

/// Checks the history of the policy.
async fn read_history(city: &City, phone: &mut Phone, acked: &[AckedVersion]) {
    let mut history: Vec<Version> = Vec::new();
    let mut cursor = String::new();
    loop {
        let path = format!("/v1/documents/policy/history?limit=50{cursor}");
        // The run is over, or reports that it got no response.
        let Ok(page) = phone.get(&path).await else { return };
        let page: VersionsPage = serde_json::from_value(page).expect("a page of a history");
        history.extend(page.versions);
        match page.next_cursor {
            Some(next) => cursor = format!("&cursor={next}"),
            None => break,
        }
    }
    let wrong = documents::check(acked, &history);
    city.report_violations(wrong.into_iter().map(|what| Violation::new(HISTORY, what)));
}
