//! Compares the responses of all endpoints that could read the history: before its eviction, after
//! it, and in an outage of the database. The endpoints come from the OpenAPI document. A new one
//! fails the test until one of the three lists below names it.

use super::city::{City, GROUP, History, MINUTE_MS, START_MS, payment_id, payment_path};
use ledger::{ArchiveCondition, Ledger, Reach};
use proto::record::{CityId, Key};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use testkit::document::{DOCUMENT, members};
use testkit::{Client, POLL_INTERVAL, text};
use tokio::time::{sleep, timeout};

/// The operations that need evicted records. In an outage, each must respond with `RETRY` to some
/// request, which also shows that the test's requests reach those records.
const NEED_THE_DATABASE: &str = "booking booking_link booking_route bookings cancellation_fee \
    city_market daybook_totals driven driver_statement driver_totals explain extras follow \
    list_adjustments list_daybook look_up_payment payment raise_bill read_split \
    read_wallet receipt rider_totals trail trip";

/// The other operations that are compared. Most of the commands are refused for an old ride.
const MAY_NEED_THE_DATABASE: &str = "abandon_refund active add_tip another_car \
    answer_safety_check arrive avoid_rider books can_accept \
    can_book cancel_booking cancel_trip change_booking driver end events follow_link itinerary \
    launch list_bookings list_drivers list_holds list_trips list_unpaid_payments locate no_show \
    object_to_bill offer_booking offers pause pay pay_share promised_bookings rate_trip \
    record_cash_payment refund_payment relocate replace_booking report_cash reroute resume \
    revoke_booking_links rider search_again settle_bill split_fare start track undeliverable \
    write_off_payment";

/// The operations that are not compared, by reason.
const NOT_COMPARED: [(&str, &str); 7] = [
    (
        "they describe the cluster",
        "backup_object cluster healthz lookup metrics partitions readyz regions sink",
    ),
    (
        "they read only the configuration",
        "calculate_fare document documents event_schema map_info map_tile policy policy_at \
         read_city sign_up_info texts vehicles versions zones",
    ),
    (
        "they show positions and other state of the present",
        "cars hotspots live meta nearby phone_backup place queue supply travel_times",
    ),
    (
        "their records stay live",
        "driver_contact driver_notes export list_riders logins rider_contact rider_notes",
    ),
    (
        "emergencies have a store of their own",
        "follow_incidents incident incident_trail incidents sos_settings",
    ),
    ("it is a WebSocket for the driver's current work", "open"),
    ("its token comes only by SMS, and it reads like `payment` and `trip`", "linked_bill"),
];

/// The values of query parameters, for each operation that has them. They cover days 0 to 10.
const QUERY: [(&str, &str); 8] = [
    ("from", "2031-01-01"),
    ("to", "2031-01-11"),
    ("days", "31"),
    ("lat", "40.7501"),
    ("lng", "-73.98"),
    ("max", "1000"),
    ("wait_s", "0"),
    ("trip_id", "{id}"),
];

/// The fields that change although the history does not: the id of a request, the random token of a
/// new link, and the details of searches, which a node keeps in memory for a day.
const VOLATILE_FIELDS: [&str; 4] = ["trace_id", "url", "told", "gone"];

/// One request, which is sent in each pass.
struct Probe {
    operation: String,
    /// The method and the path.
    what: String,
    body: Value,
    role: &'static str,
    client: Client,
}

/// The status and the body of a response. The status is 0 if no response came.
#[derive(PartialEq)]
struct Seen(u16, Value);

impl Seen {
    fn is_retry(&self) -> bool {
        self.0 == 503 && self.1["code"] == "RETRY"
    }

    /// Returns true if the client is told that the response, or a part of it, is missing for now.
    fn is_incomplete(&self) -> bool {
        let lacks_part = members(&self.1).any(|(_, part)| part["problem"]["code"] == "RETRY");
        self.is_retry() || self.1["partial"] == true || lacks_part
    }

    /// Returns true for a page of events that ends early, so that the rest comes with a later one.
    fn is_start_of(&self, whole: &Self) -> bool {
        let events = self.1["events"].as_array().zip(whole.1["events"].as_array());
        events.is_some_and(|(some, all)| all.starts_with(some)) && self.1["next"] != whole.1["next"]
    }
}

impl Probe {
    async fn send_once(&self, key: &str) -> Seen {
        let request = self.client.request(&self.what).key(key);
        let request = if self.body.is_null() { request } else { request.json(&self.body) };
        // A node ends a request after ten seconds, but a stream may stay open.
        let Ok(response) = timeout(Duration::from_secs(15), request.send_once()).await else {
            return Seen(0, Value::Null);
        };
        let mut body = response.json;
        if body.is_null() {
            // The other lines of a stream have log positions and a random delay.
            body = response.text.lines().filter(|line| line.starts_with("data:")).collect();
        }
        if let Some(fields) = body.as_object_mut() {
            fields.retain(|name, _| !VOLATILE_FIELDS.contains(&name.as_str()));
        }
        Seen(response.status, body)
    }

    /// Sends the request as a client would, since a busy node may shed it. Unlike the kit, this
    /// gives up soon, so that a reader that always fails does not hide the other differences.
    async fn send(&self, key: &str, may_be_incomplete: bool) -> Seen {
        for _ in 0..5 {
            let seen = self.send_once(key).await;
            if seen.0 != 429 && (may_be_incomplete || !seen.is_incomplete()) {
                return seen;
            }
            sleep(5 * POLL_INTERVAL).await;
        }
        self.send_once(key).await
    }

    fn complaint(&self, pass: &str, before: &Seen, now: &Seen) -> String {
        let Self { operation, what, role, .. } = self;
        let change = first_difference(String::new(), &before.1, &now.1);
        format!("{pass}: {operation}, {what} as {role}: {} became {}, {change}", before.0, now.0)
    }
}

/// Describes the first place at which two values differ.
fn first_difference(place: String, before: &Value, now: &Value) -> String {
    let items = before.as_array().into_iter().flatten().zip(now.as_array().into_iter().flatten());
    let items = items.enumerate().map(|(n, (old, new))| (n.to_string(), old, new));
    let fields =
        members(before).filter_map(|(name, old)| Some((name.clone(), old, now.get(name)?)));
    match items.chain(fields).find(|(_, old, new)| old != new) {
        Some((name, old, new)) => first_difference(format!("{place}/{name}"), old, new),
        None => format!("at `{place}` {:.400} became {:.400}", before.to_string(), now.to_string()),
    }
}

fn is_listed(list: &str, operation: &str) -> bool {
    list.split_whitespace().any(|listed| listed == operation)
}

/// Returns the values for the `{id}` of a path, each with the rider whose record it is.
fn ids<'a>(path: &str, city: &City, history: &'a History) -> Vec<(String, &'a str)> {
    let ada = history.tipped.rider.as_str();
    let of_rides = |id: fn(&testkit::Ride) -> String| {
        Vec::from_iter(history.rides().map(|ride| (id(ride), ride.rider.as_str())))
    };
    let of_ada = |id: &str| vec![(id.to_owned(), ada)];
    match path.split_once("{id}").map(|(collection, _)| collection) {
        Some("/v1/bookings/") => {
            [of_rides(|ride| ride.booking.clone()), of_ada(&history.without_trip)].concat()
        }
        Some("/v1/payments/") => [of_rides(payment_id), of_ada(&history.late_tip)].concat(),
        Some("/v1/riders/") => of_rides(|ride| ride.rider.clone()).split_off(1),
        Some("/v1/drivers/") => of_ada(&city.dee),
        Some("/v1/cities/") => of_ada("1"),
        Some("/v1/trips/") => of_rides(|ride| ride.trip.clone()),
        Some(rest) if rest.ends_with("trip_id=") => of_rides(|ride| ride.trip.clone()),
        Some(_) => panic!("the history has no ids for {path}"),
        None => of_ada(""),
    }
}

/// Returns the requests of an operation: for each record, by its rider, its driver and an operator.
fn probes_of(method: &str, path: &str, spec: &Value, city: &City, history: &History) -> Vec<Probe> {
    let operation = text(&spec["operationId"]);
    let parameters = spec["parameters"].as_array().into_iter().flatten();
    let parameters = BTreeSet::from_iter(parameters.map(|it| text(&it["name"])));
    let query = QUERY.iter().filter(|(name, _)| parameters.contains(*name));
    let query = Vec::from_iter(query.map(|(name, value)| format!("{name}={value}"))).join("&");
    let mut targets = vec![format!("{path}?{query}")];
    if parameters.contains("stale_ok") {
        targets.push(format!("{path}?stale_ok=true"));
    }
    let mut body = spec["requestBody"]["content"]["application/json"]["example"].clone();
    if operation == "refund_payment" {
        // A refund that succeeded would change the next responses.
        body["amount_minor"] = json!(100_000);
    } else if operation == "raise_bill" {
        // So would a raise. This one is refused after its bill and its trip were read.
        body["extras_minor"] = json!(100_000);
    }
    let mut probes = Vec::new();
    for target in targets {
        // A command could change the other rides, such as the one that is not paid.
        let count = if method == "get" { usize::MAX } else { 1 };
        for (id, rider) in ids(&target, city, history).into_iter().take(count) {
            let node = &city.node;
            let mut readers = vec![("link holder", node.with_token(&history.link))];
            if !path.starts_with("/v1/track") {
                let (rider, driver) = (node.as_rider(rider), node.as_driver(&city.dee));
                readers =
                    vec![("rider", rider), ("driver", driver), ("operator", (**node).clone())];
            }
            let what = format!("{} {}", method.to_uppercase(), target.replace("{id}", &id));
            probes.extend(readers.into_iter().map(|(role, client)| {
                let what = what.trim_end_matches('?').to_owned();
                Probe { operation: operation.clone(), what, body: body.clone(), role, client }
            }));
        }
    }
    probes
}

/// Returns the method, the path and the description of each operation that could read the history:
/// all reads, and the commands about a booking, a trip or a payment.
fn possible_readers() -> impl Iterator<Item = (&'static String, &'static String, &'static Value)> {
    let all = members(&DOCUMENT["paths"])
        .flat_map(|(path, methods)| members(methods).map(move |(method, it)| (method, path, it)));
    all.filter(|(method, path, _)| {
        let records = ["/v1/bookings/{", "/v1/trips/{", "/v1/payments/{"];
        *method == "get" || records.iter().any(|it| path.starts_with(it))
    })
}

#[test]
fn each_endpoint_that_could_read_the_history_is_compared_or_has_a_reason() {
    let lists = NOT_COMPARED.map(|(_, list)| list).into_iter();
    let lists = lists.chain([NEED_THE_DATABASE, MAY_NEED_THE_DATABASE]);
    let listed = BTreeSet::from_iter(lists.flat_map(str::split_whitespace).map(str::to_owned));
    let actual = BTreeSet::from_iter(possible_readers().map(|it| text(&it.2["operationId"])));
    let wrong = Vec::from_iter(listed.symmetric_difference(&actual));
    assert!(wrong.is_empty(), "add these to a list in this file, or remove them: {wrong:?}");
}

/// Returns the keys of the trail and of the surge table. They have a watermark of their own.
async fn trail_keys(city: &City) -> [Key; 2] {
    let all = city.node.inner.ledger().page(GROUP, Vec::new(), None, 10_000, Reach::Local);
    let mut keys = all.await.unwrap().into_iter().map(|(key, _)| Key::from_bytes(&key).unwrap());
    let trail = keys.find(|key| matches!(key, Key::TripTrail(..))).unwrap();
    [trail, Key::SurgeTable(CityId(1), START_MS / MINUTE_MS)]
}

/// Changes two old payments, so that the event log has messages that need their records.
async fn refund_and_dispute(city: &City, history: &History) {
    let node = &city.node;
    let refunds = format!("{}/refunds", payment_path(&history.tipped));
    node.post(&refunds, &json!({ "amount_minor": 30 })).await.expect(201);
    let payment = payment_path(&history.plain);
    city.bank.dispute(text(&node.read(&payment).await["provider_reference"]), 200);
    node.post(&format!("{payment}/look-up"), &json!({})).await.expect(200);
    node.wait_for_field(&payment, "disputed_minor", 200).await;
    for topic in ["payment.refunded", "payment.corrected"] {
        assert_eq!(node.events(&format!("&topic={topic}")).await.len(), 1, "{topic}");
    }
}

#[tokio::test]
async fn readers_give_the_same_responses_after_eviction_and_retry_in_an_outage() {
    let (city, history) = Box::pin(City::with_history()).await;
    // Without the database nothing is evicted, so all three passes can be at the same moment. On
    // day 10, the trails, the split and the totals of the last days still show day 0.
    city.database.set_condition(ArchiveCondition::Down);
    city.pass_to_day(10).await;
    refund_and_dispute(&city, &history).await;
    let keys = [history.ride_keys(), trail_keys(&city).await.to_vec()].concat();
    for key in &keys {
        assert!(city.read_locally(*key).is_ok_and(|it| it.is_some()), "{key:?} is not local");
    }

    let (mut compared, mut complaints) = (Vec::new(), Vec::new());
    let readers = possible_readers().filter(|(_, _, spec)| {
        !NOT_COMPARED.iter().any(|(_, list)| is_listed(list, &text(&spec["operationId"])))
    });
    let probes =
        readers.flat_map(|(method, path, it)| probes_of(method, path, it, &city, &history));
    for (n, probe) in probes.enumerate() {
        let before = probe.send(&format!("before {n}"), false).await;
        if !(200..500).contains(&before.0) || before.is_incomplete() {
            complaints.push(probe.complaint("before eviction", &Seen(0, Value::Null), &before));
        } else if before.0 != 403 {
            compared.push((probe, before));
        }
    }

    city.repair_database();
    city.wait_for_eviction(&keys).await;
    for (n, (probe, before)) in compared.iter().enumerate() {
        let now = probe.send(&format!("after {n}"), false).await;
        if now != *before {
            complaints.push(probe.complaint("after eviction", before, &now));
        }
    }

    city.database.set_condition(ArchiveCondition::Down);
    let mut never_retried = BTreeSet::from_iter(NEED_THE_DATABASE.split_whitespace());
    for (n, (probe, before)) in compared.iter().enumerate() {
        let now = probe.send(&format!("outage {n}"), true).await;
        if now.is_retry() {
            never_retried.remove(probe.operation.as_str());
        } else if now != *before && !now.is_incomplete() && !now.is_start_of(before) {
            complaints.push(probe.complaint("in an outage", before, &now));
        }
    }
    complaints.extend(never_retried.iter().map(|it| format!("in an outage: no RETRY from {it}")));
    assert!(complaints.is_empty(), "{} differences:\n{}", complaints.len(), complaints.join("\n"));
    city.node.stop().await;
}
