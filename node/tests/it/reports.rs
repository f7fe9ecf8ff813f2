//! The daybook through the API: many rows across a change of daylight saving time, and bad
//! requests.

use crate::support::{ClockAhead, Disks, TestNode, environment_with_clock, solo, solo_in};
use domain::machine::system;
use domain::payments::payment;
use domain::pricing::collect::Action;
use futures_util::future::join_all;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use ledger::Ledger;
use proto::record::command::{Command, Outcome};
use proto::record::payments::Collection;
use proto::record::people::party::Party;
use proto::record::pricing::fare::Bill;
use proto::record::{Booking, Initiator, Trip};
use proto::slot::SlotMap;
use proto::units::Clock;
use proto::{BookingId, OfferId, RiderId, TripId, WallMs, codec};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use testkit::{Client, SQUARE, booking_body, merged, text};

const HOUR_MS: u64 = 3_600_000;
const ZONE: &str = "Europe/Lisbon";
/// Each partition then has more rows than it reads for one request.
const PARTITIONS: u16 = 2;
const RIDERS: u64 = 100;
const HOURS: u64 = 50;

/// Time, booking and total of a row.
type Seeded = (u64, String, i64);

/// Applies a command, and returns the time of its log entry.
async fn apply(node: &TestNode, command: Command) -> u64 {
    let group = SlotMap::even(PARTITIONS).group(command.subject().slot());
    let committed = node.inner.ledger().propose(group, system(command)).await.unwrap();
    codec::decode::<Outcome>(&committed.outcome).unwrap().unwrap();
    committed.at.0
}

/// Writes two rows with three commands: a booking is cancelled, and a payment in cash is refunded.
async fn seed(node: &TestNode, rider: RiderId, now: WallMs, n: u64) -> [Seeded; 2] {
    let (slot, minor) = (rider.slot(), n % 977 + 1);
    let id = BookingId::generate(slot, now, n);
    apply(node, samples::create_booking(id, rider, samples::terms())).await;
    let ended_at = apply(node, samples::cancel_booking(id, Initiator::System, "")).await;
    let booking = Booking::new(id, rider, samples::details(), samples::terms(), now);
    let trip = Trip {
        id: TripId::generate(slot, now, n),
        rider,
        collection: Collection::CASH_PAID,
        bill: Some(Bill::Cancellation { fee_minor: 1_000, tax_minor: None }),
        ..samples::trip(&samples::offer(OfferId::generate(slot, now, n), id, samples::dee()))
    };
    let payment = Box::new(payment::open(&trip, &booking, None, Action::ChargeNow, now).unwrap());
    let refunded_at =
        apply(node, Command::StartRefund { payment, minor: Some(minor), extras_minor: None }).await;
    [(ended_at, id.to_string(), 0), (refunded_at, id.to_string(), -minor.cast_signed())]
}

/// Returns the rows of all pages, and the number of pages.
async fn read_all(node: &Client, query: &str) -> (Vec<Seeded>, usize) {
    let (mut rows, mut pages, mut cursor) = (Vec::new(), 0, Some(String::new()));
    while let Some(after) = cursor {
        let page = node.read(&format!("/v1/daybook?{query}&limit=500{after}")).await;
        assert!(page["rows"][0].is_null() || page["rows"][0]["vehicle_type"] == "SEDAN", "{page}");
        let page: api::DaybookPage = serde_json::from_value(page).unwrap();
        rows.extend(
            page.rows
                .iter()
                .map(|it| (it.at_ms, it.booking_id.unwrap().to_string(), it.total_minor)),
        );
        cursor = page.next_cursor.map(|next| format!("&cursor={next}"));
        pages += 1;
    }
    (rows, pages)
}

/// Reads totals in the smallest pages. Returns the cancellations and the amount of each key, and
/// the progress after each page.
async fn add_up_pages(node: &Client, path: &str) -> (BTreeMap<String, (u64, i64)>, Vec<u64>) {
    let mut sums: BTreeMap<String, (u64, i64)> = BTreeMap::new();
    let (mut percents, mut cursor) = (Vec::new(), Some(String::new()));
    while let Some(after) = cursor {
        let page = node.read(&format!("{path}&limit=1{after}")).await;
        let page: api::DaybookTotals = serde_json::from_value(page).unwrap();
        for total in page.totals {
            let sum = sums.entry(total.key).or_default();
            *sum = (sum.0 + u64::from(total.cancelled), sum.1 + total.total_minor);
        }
        percents.push(page.done_percent);
        cursor = page.next_cursor.map(|next| format!("&cursor={next}"));
    }
    (sums, percents)
}

async fn create_city(node: &Client) {
    let rings = [[[38.0, -10.0], [38.0, -8.0], [39.0, -9.0]]];
    let body = json!({ "name": "Seaside", "rings": rings, "currency": "INR", "languages": ["pt"], "time_zone": ZONE });
    node.set_document("city.1", 0, &body).await.expect(200);
    node.wait_for_field("/v1/daybook", "time_zone", ZONE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_and_totals_have_each_of_10_000_rows_once_across_a_change_of_the_clocks() {
    let zone = TimeZone::get(ZONE).unwrap();
    let clock = Arc::new(ClockAhead::default());
    let stamp = |ms: u64| Timestamp::from_millisecond(ms.cast_signed()).unwrap();
    let date = |ms: u64| stamp(ms).to_zoned_datetime(zone.clone()).date().to_string();
    // The clocks go back at 01:00 UTC, so one hour of that day comes twice.
    let mut changes = zone.following(stamp(clock.wall().0 + HOURS * HOUR_MS));
    let change = changes.find(|change| !change.dst().is_dst()).unwrap().timestamp();
    let change_ms = change.as_millisecond().cast_unsigned();
    let first_ms = change_ms - 24 * HOUR_MS + HOUR_MS / 2;
    clock.wall_by_ms.store(first_ms - clock.wall().0, Ordering::Relaxed);
    let flags = format!("--partitions {PARTITIONS}");
    let node = solo_in(&flags, environment_with_clock(&clock, &Disks::default(), 1)).await;
    create_city(&node).await;
    let riders: Vec<RiderId> =
        (0..RIDERS).map(|n| RiderId::of_name(&format!("rider {n}"))).collect();
    let register = |id: &RiderId| apply(&node, samples::register_rider(samples::rider(*id, "Ada")));
    join_all(riders.iter().map(register)).await;
    let mut seeded = Vec::new();
    for hour in 0..HOURS {
        let now = clock.wall();
        let rows = (hour * RIDERS..).zip(&riders).map(|(n, rider)| seed(&node, *rider, now, n));
        seeded.extend(join_all(rows).await.into_iter().flatten());
        clock.pass(3_600);
    }
    seeded.sort_by(|a, b| b.cmp(a));

    let days = format!("from={}&to={}", date(first_ms), date(seeded[0].0));
    let (rows, _) = read_all(&node, &days).await;
    assert!(rows.len() == 10_000 && rows == seeded, "{} rows", rows.len());
    let (long_day, _) = read_all(&node, &format!("from={}", date(change_ms))).await;
    assert!(long_day.iter().eq(seeded.iter().filter(|row| date(row.0) == date(change_ms))));
    assert_eq!(long_day.len() as u64, 25 * 2 * RIDERS, "that day has 25 hours");
    let (none, pages) = read_all(&node, &format!("{days}&outcome=NO_SHOW")).await;
    assert_eq!((none.len(), pages), (0, 2), "a partition stops after 4,096 rows");

    let mut expected: BTreeMap<String, (u64, i64)> = BTreeMap::new();
    for (at_ms, _, minor) in &rows {
        let (cancelled, total) = expected.entry(date(*at_ms)).or_default();
        (*cancelled, *total) = (*cancelled + u64::from(*minor == 0), *total + minor);
    }
    let path = format!("/v1/daybook/totals?{days}");
    let totals = node.read(&path).await;
    let figures =
        |it: &Value| (it["cancelled"].as_u64().unwrap(), it["total_minor"].as_i64().unwrap());
    let found =
        totals["totals"].as_array().unwrap().iter().map(|it| (text(&it["key"]), figures(it)));
    assert_eq!(found.collect::<BTreeMap<_, _>>(), expected);
    let (sums, percents) = add_up_pages(&node, &path).await;
    assert_eq!(sums, expected);
    assert!(matches!(percents[..], [1..100, 100]), "{percents:?}");

    let own = format!("/v1/daybook?from={}&rider_id={}", date(change_ms), riders[0]);
    let named = async || {
        let page: api::DaybookPage = serde_json::from_value(node.read(&own).await).unwrap();
        let with_names =
            page.rows.iter().filter(|it| it.rider.is_some() || it.pickup_address.is_some());
        (page.rows.len(), with_names.count())
    };
    assert_eq!(named().await, (50, 50));
    apply(&node, Command::Erase { party: Party::Rider(riders[0]), repeats: None }).await;
    assert_eq!((named().await, node.read(&path).await), ((50, 0), totals));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hotels_total_has_a_ride_that_2_100_bookings_have_followed() {
    let clock = Arc::new(ClockAhead::default());
    let flags = format!(r#"--partitions {PARTITIONS} --set=policy.payment_methods=["CASH"]"#);
    let node = solo_in(&flags, environment_with_clock(&clock, &Disks::default(), 1)).await;
    let hotel = node.register_rider("hotel", json!({ "account": true })).await.text("rider_id");
    let pickup_at = api::rfc3339(clock.wall().plus_ms(72 * HOUR_MS));
    node.book_with(&hotel, &merged(booking_body(SQUARE), json!({ "pickup_at": pickup_at }))).await;
    let rider: RiderId = hotel.parse().unwrap();
    for batch in 0..70_u64 {
        let book_and_cancel = async |n: u64| {
            let id = BookingId::generate(rider.slot(), clock.wall().plus_ms(1), 30 * batch + n);
            apply(&node, samples::create_booking(id, rider, samples::terms())).await;
            apply(&node, samples::cancel_booking(id, Initiator::System, "")).await;
        };
        join_all((0..30).map(book_and_cancel)).await;
    }

    clock.pass(72 * 3_600 - 120);
    let driver = node.free_driver("dee", SQUARE).await;
    let trip = text(&node.accepted_trip(&driver).await["trip_id"]);
    node.step(&driver, &trip, &["start", "end"]).await;
    let billed = node.read(&format!("/v1/trips/{trip}/receipt")).await["total_minor"].clone();
    assert!(billed.as_u64() > Some(0), "{billed}");
    let has_ride = async || {
        let totals = node.read(&format!("/v1/riders/{hotel}/totals?days=1")).await;
        totals["days"][0]["totals"][0]["total_minor"] == billed
    };
    assert!(has_ride().await, "the daybook lacks a ride until its cash is reported");
    node.try_step(&driver, &trip, "cash", &json!({ "paid": true })).await.ok();
    node.wait_until_free(&driver).await;
    assert!(has_ride().await);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_report_refuses_what_it_cannot_honour() {
    let node = solo("").await;
    let statement = format!("/v1/drivers/{}/statement", samples::dee());
    node.read("/v1/daybook/totals?from=2026-01-01&to=2026-01-31&by=driver").await;
    for (path, says) in [
        ("/v1/daybook?from=2026-01-01&to=2026-02-01", "at most 31 days"),
        ("/v1/daybook/totals?from=1971-01-01&to=9998-12-31", "at most 31 days"),
        ("/v1/daybook?from=2026-01-02&to=2026-01-01", "is before `from`"),
        ("/v1/daybook?from=2026-02-30", "must be a date"),
        ("/v1/daybook?driver=1", "unknown parameter `driver`"),
        ("/v1/daybook/totals?page=1", "unknown parameter `page`"),
        ("/v1/daybook/totals?limit=0", "1 to 1000000"),
        ("/v1/daybook/totals?cursor=1.2", "next_cursor"),
        ("/v1/daybook/totals?by=week", "expected one of `day`, `driver`, `account`"),
        ("/v1/daybook?payment_method=GOLD", "CASH, CARD, WALLET, ACCOUNT, EXTERNAL"),
        ("/v1/daybook?cursor=1.2", "next_cursor"),
        ("/v1/daybook?limit=501", "1 to 500"),
        ("/v1/bookings?from=2026-12-25", "unknown parameter `from`"),
        (&format!("{statement}?month=12"), "unknown parameter `month`"),
    ] {
        node.get(path).await.refused(400, says);
    }
    node.stop().await;
}
