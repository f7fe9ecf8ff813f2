//! What each fault of the archive database gives the user, with real nodes and a real PostgreSQL.
//!
//! An eviction needs four restarts, so several faults share a cluster. Each has a function here:
//!
//! | fault | function |
//! |---|---|
//! | The database is down | [`while_down_rides_go_on_and_old_ones_get_retry`] |
//! | It is slow | [`while_frozen_rides_go_on_and_old_ones_get_retry`] |
//! | A node lacks its address | [`a_leader_without_the_address_gives_retry`] |
//! | The address, password or schema version is wrong | [`wrong_settings_evict_nothing`] |
//! | It goes back by less than `local_days` | [`a_short_rollback_is_uploaded_again`] |
//! | It goes back further, or is lost | [`a_newer_copy_ends_a_long_rollback`], [`an_accepted_loss_leaves_the_balances`] |
//! | Somebody changes or deletes rows | [`changed_and_deleted_rows_are_noticed`] |
//! | Somebody reads it | [`a_dump_shows_nothing_personal`] |
//! | It is behind PgBouncer, and fails over | [`a_copy_of_the_cluster_only_reads_the_archive_until_it_adopts_it`] |
//! | A restore is rehearsed | [`a_rehearsal_leaves_the_database_unchanged`] |
//! | The cluster is restored from a backup | [`a_restored_cluster_uploads_after_adopt`] |

mod firm;

use crate::support::archive::{Backup, Database};
use crate::support::emulator::Emulator;
use crate::support::files::files;
use crate::support::nodes::{Cluster, PHONE};
use crate::support::postgres::PASSWORD;
use crate::support::test_lock::ClusterPermit;
use firm::{DRIVER_NAME, Firm, PARTITIONS, REFUND_MINOR, RIDER_NAME, key_is, payment_path};
use proto::record::Key;
use proto::{Point, codec};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use testkit::{Ride, SQUARE, free_address, until};

const RECORDS_MISSING: &str = "lacks records that the nodes have evicted";
const ADOPT: [&str; 3] = ["archive", "adopt", "--yes"];
const ACCEPT_LOSS: [&str; 4] = ["archive", "adopt", "--yes", "--accept-loss"];
/// The idempotency key of the refund that is tried in each outage.
const RETRIED: &str = "retried refund";

/// A ride that has left the nodes, with its responses from before that.
struct Evicted {
    ride: Ride,
    responses: Vec<Value>,
}

/// Takes a ride, and lets days pass until it is in the database. The nodes then still have it, but
/// none of the rides that were uploaded earlier.
async fn upload_a_ride(firm: &mut Firm<'_>) -> Ride {
    let ride = firm.ride("CARD").await;
    firm.pass_days(4).await;
    firm.wait_until_uploaded(&ride).await;
    firm.wait_until_evicted().await;
    ride
}

/// Evicts a ride that has just been uploaded. Also returns a newer one, which is only uploaded.
async fn evict(firm: &mut Firm<'_>, ride: Ride) -> (Evicted, Ride) {
    let responses = firm.read(&ride).await;
    let newer = upload_a_ride(firm).await;
    firm.assert_is_served_from_database(&ride, &responses).await;
    (Evicted { ride, responses }, newer)
}

#[tokio::test]
async fn an_archive_outage_fails_no_ride_hides_no_old_one_and_evicts_nothing() {
    let permit = ClusterPermit::acquire();
    let Some(database) = Database::start() else { return };
    let emulator = Emulator::start(&[]).await;
    let mut firm = Firm::start(permit, &database, &emulator).await;
    let ride = upload_a_ride(&mut firm).await;
    let (Evicted { ride: old, .. }, _) = evict(&mut firm, ride).await;

    while_down_rides_go_on_and_old_ones_get_retry(&firm, &database, &old).await;
    while_frozen_rides_go_on_and_old_ones_get_retry(&firm, &database, &old).await;
    let recent = a_leader_without_the_address_gives_retry(&mut firm, &old).await;
    // One refund came before the outages, and the one that was tried in all three counts once.
    firm.refund(1, &old, RETRIED).send().await.ok();
    firm.cluster.wait_for_field(&payment_path(&old), "refunded_minor", 2 * REFUND_MINOR).await;

    wrong_settings_evict_nothing(&mut firm, &database, &recent).await;
}

/// Reads the events of all partitions as a sink does, until they end or it is told to retry.
async fn read_events(cluster: &Cluster, cursors: &mut [String], events: &mut Vec<Value>) {
    for cursor in cursors {
        loop {
            let request = cluster.request(1, &format!("GET /v1/events?wait_s=0&after={cursor}"));
            let response = request.send_once().await;
            if response.is_retryable() {
                break;
            }
            let page = response.expect(200);
            events.extend_from_slice(page.json["events"].as_array().unwrap());
            if std::mem::replace(cursor, page.text("next")) == *cursor {
                break;
            }
        }
    }
}

async fn while_down_rides_go_on_and_old_ones_get_retry(
    firm: &Firm<'_>,
    database: &Database,
    old: &Ride,
) {
    firm.refund(1, old, "earlier refund").send().await.ok();
    firm.cluster.wait_for_field(&payment_path(old), "refunded_minor", REFUND_MINOR).await;
    let before = firm.read(old).await;
    database.stop();
    firm.assert_retry(1, old, Some(firm.refund(1, old, RETRIED))).await;
    firm.ride("CARD").await;
    // The event of the refund needs the old payment. A reader must wait there, and not skip it.
    let mut cursors = Vec::from_iter((1..=PARTITIONS).map(|it| format!("evt_{it}_0_0")));
    let mut events = Vec::new();
    read_events(&firm.cluster, &mut cursors, &mut events).await;

    database.start_again();
    firm.assert_is_served_from_database(old, &before).await;
    until("the reader gets the event of the refund", async || {
        read_events(&firm.cluster, &mut cursors, &mut events).await;
        events.iter().any(|event| event["event_type"] == "payment.refunded")
    })
    .await;
}

async fn while_frozen_rides_go_on_and_old_ones_get_retry(
    firm: &Firm<'_>,
    database: &Database,
    old: &Ride,
) {
    let frozen = database.freeze();
    // The ride goes on while other requests wait for the database.
    let waiting = firm.assert_retry(1, old, Some(firm.refund(1, old, RETRIED)));
    tokio::join!(Box::pin(waiting), Box::pin(firm.ride("CARD")));
    drop(frozen);
    firm.read(old).await;
}

/// Returns the ride that was taken meanwhile.
async fn a_leader_without_the_address_gives_retry(firm: &mut Firm<'_>, old: &Ride) -> Ride {
    firm.cluster.wait_until_balanced().await;
    let leader = firm.cluster.owner(&firm.rider).await;
    firm.set_has_address(leader, false);
    firm.cluster.skip_days(0).await;
    firm.cluster.wait_until_balanced().await;
    firm.assert_retry(leader, old, Some(firm.refund(leader, old, RETRIED))).await;
    firm.wait_for_problem("not_configured", "has no address").await;
    let recent = firm.ride("CARD").await;
    firm.set_has_address(leader, true);
    firm.cluster.skip_days(0).await;
    recent
}

/// The nodes have segments that were uploaded today, and `recent` is not sealed yet.
async fn wrong_settings_evict_nothing(firm: &mut Firm<'_>, database: &Database, recent: &Ride) {
    // From these days on, the first successful call to the database would evict those segments.
    database.stop();
    firm.pass_days_until_sealed().await;
    firm.wait_for_problem("failed", "refused").await;
    firm.assert_nothing_is_evicted("the database is down").await;
    firm.read(recent).await;

    let (right_port, wrong_port) = (&database.server.port, free_address().port().to_string());
    database.configure(&wrong_port, PASSWORD);
    firm.cluster.skip_days(0).await;
    database.start_again();
    firm.wait_for_problem("failed", "refused").await;
    firm.assert_nothing_is_evicted("the address is wrong").await;

    database.configure(right_port, "mammoth");
    firm.cluster.skip_days(0).await;
    firm.wait_for_problem("failed", "password").await;
    firm.assert_nothing_is_evicted("the password is wrong").await;

    let raise = "UPDATE hansom_archive SET schema_version = schema_version + 1";
    assert_eq!(database.execute(raise), "UPDATE 1");
    database.configure(right_port, PASSWORD);
    firm.cluster.skip_days(0).await;
    firm.wait_for_problem("failed", "schema version").await;
    firm.assert_nothing_is_evicted("the schema version is wrong").await;
    assert_eq!(firm.uploaded_parts(recent), [false; 3]);

    // The nodes recover by themselves, and show that the eviction was due all along.
    database.execute(&raise.replace('+', "-"));
    firm.wait_until_uploaded(recent).await;
    firm.wait_until_evicted().await;
}

#[tokio::test]
async fn a_database_that_goes_back_or_is_lost_is_refilled_restored_or_given_up() {
    let permit = ClusterPermit::acquire();
    let Some(database) = Database::start() else { return };
    let emulator = Emulator::start(&[]).await;
    let mut firm = Firm::start(permit, &database, &emulator).await;
    let ride = upload_a_ride(&mut firm).await;
    firm.refund(1, &ride, "refund").send().await.ok();
    firm.cluster.wait_for_field(&payment_path(&ride), "refunded_minor", REFUND_MINOR).await;
    let older = database.back_up();
    let (first, ride) = evict(&mut firm, ride).await;

    a_short_rollback_is_uploaded_again(&firm, &database, &older, &ride).await;
    let newer = database.back_up();
    let responses = firm.read(&ride).await;
    firm.pass_days(4).await;
    firm.wait_until_evicted().await;
    firm.assert_is_served_from_database(&ride, &responses).await;
    let second = Evicted { ride, responses };

    changed_and_deleted_rows_are_noticed(&firm, &database, &second.ride, &first).await;
    a_newer_copy_ends_a_long_rollback(&mut firm, &database, [&older, &newer], &second).await;
    an_accepted_loss_leaves_the_balances(&mut firm, &database, &newer, &first.ride).await;
}

/// `backup` has all that was evicted, but lacks `ride`.
async fn a_short_rollback_is_uploaded_again(
    firm: &Firm<'_>,
    database: &Database,
    backup: &Backup,
    ride: &Ride,
) {
    database.replace(Some(backup));
    firm.wait_until_uploaded(ride).await;
}

fn has_logged(cluster: &Cluster, text: &str) -> bool {
    cluster.running().into_iter().any(|node| cluster.read_log(node).contains(text))
}

async fn changed_and_deleted_rows_are_noticed(
    firm: &Firm<'_>,
    database: &Database,
    damaged: &Ride,
    intact: &Evicted,
) {
    let row = key_is(Key::Booking(damaged.booking.parse().unwrap()));
    let change = "value = set_byte(value, 30, get_byte(value, 30) # 1)";
    let changed = database.execute(&format!("UPDATE hansom_archive_ride SET {change} WHERE {row}"));
    assert_eq!(changed, "UPDATE 1");
    // A node logs only some of its failed reads.
    until("a node logs why the read fails", async || {
        let booking = firm.cluster.request(1, &format!("GET /v1/bookings/{}", damaged.booking));
        booking.send_once().await.problem(503, "RETRY");
        has_logged(&firm.cluster, "a row has been changed")
    })
    .await;
    firm.assert_is_served_from_database(&intact.ride, &intact.responses).await;

    let query = query_for_missing_rows();
    assert_eq!(database.execute(&query), "", "{query}");
    database.execute(&format!("DELETE FROM hansom_archive_ride WHERE {row}"));
    assert_eq!(database.execute(&query).lines().count(), 1, "{query}");
}

/// Returns the query with which the operators' guide finds segments that have lost rows.
fn query_for_missing_rows() -> String {
    let text = include_str!("../../docs/guides/operators/archive.md");
    let mut blocks = text.split("```").filter_map(|block| block.strip_prefix("sql\n"));
    let query = blocks.find(|it| it.contains("hansom_archive_ride") && it.contains("count(*)"));
    query.expect("the guide has a query that counts the rows of segments").to_owned()
}

/// Of the two backups, only the newer one has `old`.
async fn a_newer_copy_ends_a_long_rollback(
    firm: &mut Firm<'_>,
    database: &Database,
    [older, newer]: [&Backup; 2],
    old: &Evicted,
) {
    database.replace(Some(older));
    firm.assert_retry(1, &old.ride, None).await;
    let recent = firm.ride("CARD").await;
    firm.pass_days_until_sealed().await;
    firm.wait_for_problem("records_missing", RECORDS_MISSING).await;
    assert_eq!(firm.uploaded_parts(&recent), [false; 3], "uploads have stopped");

    // Nor may the nodes take an empty database for a new one.
    database.replace(None);
    firm.cluster.skip_days(0).await;
    firm.wait_for_problem("records_missing", RECORDS_MISSING).await;
    firm.assert_retry(1, &old.ride, None).await;
    assert_eq!(firm.uploaded_parts(&recent), [false; 3], "uploads have stopped");

    database.replace(Some(newer));
    firm.assert_is_served_from_database(&old.ride, &old.responses).await;
    firm.wait_until_uploaded(&recent).await;
}

/// `backup` has the payment of `refunded`, whose refund is still in the live state.
async fn an_accepted_loss_leaves_the_balances(
    firm: &mut Firm<'_>,
    database: &Database,
    backup: &Backup,
    refunded: &Ride,
) {
    // After 120 days, the record of the refund moves to the history, and is lost with this ride.
    let lost = firm.ride("CARD").await;
    firm.pass_days(124).await;
    firm.wait_until_uploaded(&lost).await;
    firm.pass_days(4).await;
    firm.wait_until_evicted().await;
    let balances = firm.balances().await;
    database.replace(Some(backup));
    // Otherwise the leaders would notice it only within half a minute.
    firm.cluster.skip_days(0).await;
    firm.wait_for_problem("records_missing", RECORDS_MISSING).await;

    let (status, printed) = firm.run(&ADOPT).await;
    assert!(status == 1 && printed.contains(RECORDS_MISSING), "{status}: {printed}");
    firm.assert_retry(1, &lost, None).await;
    firm.run_ok(&ACCEPT_LOSS).await;
    let booking = |ride: &Ride| format!("/v1/bookings/{}", ride.booking);
    firm.cluster.get(1, &booking(&lost)).await.problem(404, "BOOKING_NOT_FOUND");
    firm.cluster.get(1, &booking(refunded)).await.expect(200);
    assert_eq!(firm.balances().await, balances);

    // The provider knows a refund that the payment now seems to lack, but the books have it.
    (1..=2).for_each(|node| firm.cluster.allow_error_logs(node));
    let look_up = format!("{}/look-up", payment_path(refunded));
    let audit = firm.cluster.at(1).post(&look_up, &json!({})).await;
    assert_eq!(firm.balances().await, balances, "the audit has posted again: {}", audit.text);
    assert!(has_logged(&firm.cluster, "lost with the archive database"), "{}", audit.text);

    // With no copy at all, the cluster goes on in an empty database.
    database.replace(None);
    firm.cluster.skip_days(0).await;
    firm.wait_for_problem("records_missing", RECORDS_MISSING).await;
    firm.run_ok(&ACCEPT_LOSS).await;
    firm.cluster.get(1, &booking(refunded)).await.problem(404, "BOOKING_NOT_FOUND");
    assert_eq!(firm.balances().await, balances);
    upload_a_ride(firm).await;
}

#[tokio::test]
async fn a_copy_of_the_cluster_only_reads_the_archive_until_it_adopts_it() {
    let permit = ClusterPermit::acquire();
    let Some(database) = Database::start() else { return };
    // Neither a pooler nor a failover may look like a second database, which would stop evictions.
    let Some(pooler) = database.server.start_pooler() else { return };
    database.configure(&pooler.port, PASSWORD);
    let emulator = Emulator::start(&[]).await;
    let mut live = Firm::start(permit, &database, &emulator).await;
    let ride = upload_a_ride(&mut live).await;
    a_dump_shows_nothing_personal(&live, &database, &ride).await;
    database.server.fail_over();
    let (old, newer) = evict(&mut live, ride).await;

    let (mut copy, own) = a_rehearsal_leaves_the_database_unchanged(&live, &database, &old).await;
    (1..=2).for_each(|node| live.cluster.kill(node));
    a_restored_cluster_uploads_after_adopt(&mut copy, &old, [&newer, &own]).await;
}

fn contains(bytes: &[u8], wanted: &[u8]) -> bool {
    bytes.windows(wanted.len()).any(|window| window == wanted)
}

/// Returns a dump in which each value of the type `bytea` is replaced by its bytes.
fn decode_bytea(dump: &str) -> Vec<u8> {
    let mut parts = dump.split("\\\\x");
    let mut bytes = parts.next().unwrap().as_bytes().to_vec();
    for part in parts {
        let digits = part.bytes().take_while(u8::is_ascii_hexdigit).count();
        let byte = |at: usize| u8::from_str_radix(&part[at..at + 2], 16).unwrap();
        bytes.extend((0..digits).step_by(2).map(byte));
        bytes.extend_from_slice(&part.as_bytes()[digits..]);
    }
    bytes
}

async fn a_dump_shows_nothing_personal(firm: &Firm<'_>, database: &Database, ride: &Ride) {
    let dump = decode_bytea(&database.dump());
    let key = Key::Booking(ride.booking.parse().unwrap()).to_bytes();
    assert!(contains(&dump, &key), "the search does not see the rows of the dump");

    let payment = firm.cluster.at(1).read(&payment_path(ride)).await;
    let fare_minor = payment["total_minor"].as_u64().unwrap();
    let pickup = Point::from_degrees(SQUARE.0, SQUARE.1).unwrap();
    // Only a whole record begins with the codec's version.
    let secrets = [
        ("the rider's name", RIDER_NAME.as_bytes().to_vec()),
        ("the driver's name", DRIVER_NAME.as_bytes().to_vec()),
        ("the phone number", PHONE.as_bytes().to_vec()),
        ("the address", b"the square".to_vec()),
        ("the pickup", codec::encode(&pickup).split_off(1)),
        ("the fare", codec::encode(&fare_minor).split_off(1)),
    ];
    // This node has no storage keys, so its files have the records as the codec writes them.
    let plain = files(&firm.cluster.data(1));
    let plain = Vec::from_iter(plain.iter().filter_map(|file| fs::read(file).ok()));
    for (what, bytes) in secrets {
        assert!(plain.iter().any(|file| contains(file, &bytes)), "the search cannot find {what}");
        assert!(!contains(&dump, &bytes), "the dump shows {what}");
    }
}

/// Returns the restored cluster, and the ride that it has taken.
async fn a_rehearsal_leaves_the_database_unchanged<'a>(
    live: &Firm<'a>,
    database: &Database,
    old: &Evicted,
) -> (Firm<'a>, Ride) {
    let before = database.dump();
    let mut copy = live.restore_a_copy().await;
    copy.assert_is_served_from_database(&old.ride, &old.responses).await;
    let own = copy.ride("CASH").await;
    copy.pass_days_until_sealed().await;
    copy.wait_for_problem("other_owner", "another cluster owns the database").await;
    copy.assert_nothing_is_evicted("another cluster owns the database").await;
    copy.assert_is_served_from_database(&old.ride, &old.responses).await;
    // The order of the rows in a dump has no meaning.
    let after = database.dump();
    let [before, after] = [&before, &after].map(|dump| BTreeSet::from_iter(dump.lines()));
    let changed = Vec::from_iter(before.symmetric_difference(&after));
    assert!(changed.is_empty(), "these lines of the dump have changed: {changed:#?}");
    live.assert_is_served_from_database(&old.ride, &old.responses).await;
    (copy, own)
}

/// The restored cluster has already read `old`, and its uploads wait. It has two local rides: one
/// that the lost cluster had uploaded, and one of its own.
async fn a_restored_cluster_uploads_after_adopt(
    restored: &mut Firm<'_>,
    old: &Evicted,
    [inherited, own]: [&Ride; 2],
) {
    let responses = [restored.read(inherited).await, restored.read(own).await];
    assert_eq!(restored.uploaded_parts(own), [false; 3]);
    restored.run_ok(&ADOPT).await;
    restored.wait_until_uploaded(own).await;
    restored.pass_days(4).await;
    restored.wait_until_evicted().await;
    restored.assert_is_served_from_database(&old.ride, &old.responses).await;
    for (ride, responses) in [inherited, own].into_iter().zip(responses) {
        restored.assert_is_served_from_database(ride, &responses).await;
    }
}
