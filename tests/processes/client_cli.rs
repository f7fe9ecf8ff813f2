//! `hansom client`: rides by hand with the built binary, as an engineer tries the system. It also
//! tests commands whose reader has closed the pipe.

use crate::support::commands::{BackgroundCommand, missing, run};
use crate::support::nodes::{Cluster, hansom};
use crate::support::tokens::{self, Issuer};
use proto::{DriverId, RiderId};
use serde_json::Value;
use std::process::{Command, Stdio};
use testkit::{WAIT_TIMEOUT, booking_body, eventually, free_address, merged, text};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::time::timeout;

/// Where the driver waits, and where the ride begins and ends.
const DRIVER_POSITION: &str = "40.7580,-73.9855";
const PICKUP: &str = "40.7585,-73.9850";
const DROPOFF: &str = "40.7128,-74.0060";

/// Returns `hansom client` with the address of one node of a cluster.
fn client(cluster: &Cluster, arguments: &str) -> Command {
    let mut command = hansom();
    command.args(["client", "--node", &format!("http://{}", cluster.http(cluster.any()))]);
    command.args(arguments.split_whitespace());
    command
}

/// Runs a command that must succeed. Returns its output.
async fn run_ok(cluster: &Cluster, arguments: &str) -> String {
    let (status, out, stderr) = run(client(cluster, arguments)).await;
    assert_eq!(status, 0, "`{arguments}` printed: {out}{stderr}");
    assert_eq!(stderr, "", "`{arguments}`");
    out
}

/// Runs a command that must succeed. Returns its output as JSON.
async fn json(cluster: &Cluster, arguments: &str) -> Value {
    let out = run_ok(cluster, &format!("--json {arguments}")).await;
    serde_json::from_str(&out).unwrap_or_else(|error| panic!("`{arguments}`: {error}: {out}"))
}

/// Runs a command that must fail. Returns its error output.
async fn run_failing(cluster: &Cluster, arguments: &str, status: i32) -> String {
    let (got, out, stderr) = run(client(cluster, arguments)).await;
    assert_eq!((got, out.as_str()), (status, ""), "`{arguments}` printed: {stderr}");
    assert!(!stderr.contains("panicked"), "`{arguments}` printed: {stderr}");
    stderr
}

/// Reads the record of the driver dee.
async fn dee(cluster: &Cluster) -> Value {
    cluster.at(cluster.any()).read(&format!("/v1/drivers/{}", DriverId::of_name("dee"))).await
}

/// Fails unless all words are in the text, in this order.
fn assert_in_order(text: &str, words: &[&str]) {
    assert_eq!(missing(text, words), None, "is missing, or too early, in\n{text}");
}

#[tokio::test]
async fn a_ride_is_two_commands() {
    let cluster = Cluster::start(3, &[]).await;
    let drive = format!("drive --name dee --at {DRIVER_POSITION} --accept --step 1");
    let mut drive = BackgroundCommand::start(client(&cluster, &drive));
    let ride = format!("ride --name ada --from {PICKUP} --to {DROPOFF}");
    let ridden = run_ok(&cluster, &ride).await;
    let steps = ["booked bkg_", "offer to drv_", "ASSIGNED", "trp_", "DRIVER_ASSIGNED by DRIVER"];
    assert_in_order(&ridden, &steps);
    let steps = ["DRIVER_ARRIVED by DRIVER", "IN_PROGRESS by DRIVER", "COMPLETED by DRIVER"];
    assert_in_order(&ridden, &steps);
    assert_in_order(
        &ridden,
        &["COMPLETED by", "bkg_", "COMPLETED", "driver found after", "ride took"],
    );
    // Each step is printed once, although the command polls often.
    assert_eq!(ridden.matches("DRIVER_ARRIVED").count(), 1, "{ridden}");
    // The driver returns to the first place, so the same ride works again.
    run_ok(&cluster, &ride).await;

    let steps = ["on duty at 40.75800,-73.98550", "off_", "ASSIGNED", "IN_PROGRESS", "COMPLETED"];
    drive.wait_for_output(&steps).await;
    eventually("the driver is free again", async || {
        let driver = dee(&cluster).await;
        (driver["can_accept_bookings"] == true).then_some(())
    })
    .await;
    let (status, out, stderr) = drive.interrupt().await;
    assert_eq!((status, stderr.as_str()), (0, ""), "{out}");
    assert_in_order(&out, &["COMPLETED", "dee is off duty"]);
    assert_eq!(dee(&cluster).await["status"], "offline");
}

#[tokio::test]
async fn a_ride_goes_on_when_the_only_node_that_both_were_told_of_dies() {
    // The client's retries are made for the default timers.
    let mut cluster = Cluster::start_alone(3, &[]).await;
    let told = |arguments: &str| {
        let mut command = hansom();
        command.args(["client", "--node", &cluster.http(1).to_string()]);
        command.args(arguments.split_whitespace());
        BackgroundCommand::start(command)
    };
    let mut drive = told(&format!("drive --name dee --at {DRIVER_POSITION} --accept --step 1"));
    let mut ride = told(&format!("ride --name ada --from {PICKUP} --to {DROPOFF}"));
    ride.wait_for_output(&["DRIVER_ASSIGNED"]).await;
    cluster.kill(1);
    let (status, out, stderr) = ride.ended().await;
    assert_eq!(status, 0, "{out}{stderr}");
    assert_in_order(&out, &["DRIVER_ARRIVED", "IN_PROGRESS", "COMPLETED"]);
    let (status, out, stderr) = drive.interrupt().await;
    assert_eq!(status, 0, "{out}{stderr}");
}

#[tokio::test]
async fn a_rider_who_stops_waiting_calls_it_off_and_no_ride_is_no_success() {
    let cluster =
        Cluster::start(1, &["--set=policy.booking_ttl_ms=8000", "--set=policy.attempt_ms=1000"])
            .await;
    let ride = format!("--json ride --name ada --from {PICKUP} --to {DROPOFF}");
    let (status, out, stderr) = run(client(&cluster, &ride)).await;
    assert_eq!(status, 1, "{out}{stderr}");
    assert!(stderr.contains("no ride: REQUEST_EXPIRED"), "{stderr}");
    let events: Vec<Value> = out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let last = events.last().unwrap();
    assert!(last["event"] == "ended" && last["status"] == "REQUEST_EXPIRED", "{out}");

    let mut waiting = BackgroundCommand::start(client(&cluster, &ride));
    let booked = waiting.wait_for_output(&["booked", "\n"]).await;
    let booked: Value = serde_json::from_str(booked.lines().next().unwrap()).unwrap();
    let booking = booked["booking_id"].as_str().unwrap();
    let (status, _, stderr) = waiting.interrupt().await;
    assert!(status == 1 && stderr.contains("is called off"), "{stderr}");
    let booking = cluster.at(cluster.any()).read(&format!("/v1/bookings/{booking}")).await;
    assert_eq!(booking["status"], "CANCELLED", "{booking}");
}

#[tokio::test]
async fn single_requests_register_search_quote_cancel_and_show_receipts() {
    let cluster = Cluster::start(1, &[]).await;
    let rider = text(&json(&cluster, "register rider ada").await["rider_id"]);
    let van = "register driver dee --vehicle suv --seats 6 --capability child_seat --plate H7";
    let shown = run_ok(&cluster, van).await;
    assert_in_order(&shown, &["offline", "SUV, 6 seats, child_seat, H7", "can be asked", "no"]);
    let driver = DriverId::of_name("dee").to_string();
    let at = (40.758, -73.985_5);
    cluster.at(cluster.any()).go_online(&driver, at).await;
    eventually("the driver is found", async || {
        cluster.ping(&driver, at).await;
        let near = run_ok(&cluster, &format!("nearby {PICKUP} --vehicle suv --limit 3")).await;
        near.contains(&driver).then_some(())
    })
    .await;
    let places = format!("--from {PICKUP} --to {DROPOFF} --seats 5");
    let quotes = run_ok(&cluster, &format!("quote --rider ada {places}")).await;
    assert_in_order(&quotes, &["SUV", "EUR", "--quote"]);

    let body = merged(booking_body(at), serde_json::json!({ "vehicle_type": "SUV" }));
    cluster.at(cluster.any()).book_with(&rider, &body).await;
    let trip = cluster.accept(&driver).await;
    // An error has its code, and says what to do.
    let busy = run_failing(&cluster, &format!("ride --name ada {places} --vehicle suv"), 1).await;
    assert_in_order(&busy, &["refused with 409 RIDER_HAS_ACTIVE_BOOKING: ", "cancel --rider"]);
    cluster.step(&driver, &trip, &["arrive", "start"]).await;
    let too_late = run_failing(&cluster, "cancel --rider ada", 1).await;
    assert!(too_late.contains("CANNOT_CANCEL_IN_PROGRESS"), "{too_late}");
    cluster.step(&driver, &trip, &["end"]).await;
    let receipt = run_ok(&cluster, "receipt --rider ada").await;
    assert_in_order(
        &receipt,
        &[&trip, "dee, H7", "base price", "2.50 EUR", "tax", "total", "PENDING"],
    );
    assert!(!receipt.contains("driver's share"), "{receipt}");
    assert_in_order(
        &run_ok(&cluster, "receipt --driver dee").await,
        &[&trip, "total", "driver's share"],
    );

    // The rider cancels the second booking. The same key gives the same response, but not to
    // another command.
    let booking = cluster.at(cluster.any()).book_with(&rider, &body).await;
    let cancel = format!("cancel {booking} --rider ada --key {}", "5".repeat(32));
    for _ in 0..2 {
        assert_eq!(json(&cluster, &cancel).await["status"], "CANCELLED");
    }
    let other = run_failing(&cluster, &format!("{cancel} --reason rain"), 1).await;
    assert_in_order(&other, &["422 IDEMPOTENCY_KEY_REUSED", "without --key"]);
    // The command finds the third one by itself, and an operator cancels the fourth.
    let booking = cluster.at(cluster.any()).book_with(&rider, &body).await;
    assert_in_order(&run_ok(&cluster, "cancel --rider ada").await, &[&booking, "CANCELLED"]);
    let booking = cluster.at(cluster.any()).book_with(&rider, &body).await;
    let cancelled = run_ok(&cluster, &format!("cancel {booking} --reason rain")).await;
    assert_in_order(&cancelled, &["CANCELLED", "SYSTEM"]);
}

#[tokio::test]
async fn nonsense_is_refused_with_status_2_and_never_repeats_a_token() {
    let cluster = Cluster::start(1, &[]).await;
    let table = [
        ("", "Usage"),
        ("nearby 91,0", "latitude"),
        ("nearby here", "lat,lng"),
        ("receipt --driver rdr_0000000000000", "begins with drv_"),
        ("cancel --rider ada --driver dee", "--driver"),
        ("cancel off_1 --rider ada", "trp_"),
        ("receipt", "--rider"),
        ("register driver dee --vehicle cable-car", "SEDAN"),
        ("ride --name ada --from 1,2 --to 1,3 --key 12", "32"),
        ("--node https://127.0.0.1:1/v1 register rider ada", "https://host"),
        ("--token gr\u{fc}n register rider ada", "visible ASCII"),
    ];
    for (arguments, word) in table {
        let stderr = run_failing(&cluster, arguments, 2).await;
        assert!(stderr.contains(word), "`{arguments}` does not mention {word}: {stderr}");
        assert!(!stderr.contains("gr\u{fc}n"), "{stderr}");
    }
    let mut help = client(&cluster, "--help");
    help.env("HANSOM_TOKEN", "very.secret");
    let (status, out, _) = run(help).await;
    assert!(status == 0 && out.contains("HANSOM_TOKEN") && !out.contains("very.secret"), "{out}");
}

#[tokio::test]
async fn a_client_with_a_token_acts_as_its_own_rider_or_driver() {
    let issuer = Issuer::new();
    let cluster = tokens::cluster(&issuer).await;
    let as_ = |token: &str, arguments: &str| {
        let mut command = client(&cluster, arguments);
        command.env("HANSOM_TOKEN", token);
        command
    };
    let ada = RiderId::of_name("ada").to_string();
    let dee = DriverId::of_name("dee").to_string();
    let ada = issuer.token("rider", Some(&ada));
    let dee = issuer.token("driver", Some(&dee));
    let gateway = issuer.token("gateway", None);
    let (status, _, stderr) = run(as_(&gateway, "register driver dee")).await;
    assert_eq!(status, 0, "{stderr}");
    let drive = format!("drive --name dee --at {DRIVER_POSITION} --accept --step 1");
    let mut drive = BackgroundCommand::start(as_(&dee, &drive));
    let (status, ridden, stderr) =
        run(as_(&ada, &format!("ride --name ada --from {PICKUP} --to {DROPOFF}"))).await;
    assert!(status == 0 && ridden.contains("ride took"), "{ridden}{stderr}");
    drive.wait_for_output(&["COMPLETED"]).await;
    let (status, out, stderr) = drive.interrupt().await;
    assert_eq!(status, 0, "{out}{stderr}");

    let (status, _, none) = run(as_("", "register rider ada")).await;
    assert_eq!(status, 1, "{none}");
    assert_in_order(&none, &["401 UNAUTHENTICATED", "HANSOM_TOKEN"]);
    let (status, _, stderr) = run(as_(&ada, "receipt --driver dee")).await;
    assert!(status == 1 && stderr.contains("403 FORBIDDEN"), "{stderr}");
    // The commands for operators need a token as well.
    let node = format!("http://{}", cluster.http(1));
    for (token, want, word) in [(gateway.as_str(), 0, "ready"), ("", 1, "HANSOM_TOKEN")] {
        let mut ring = hansom();
        ring.args(["ring", "--node", &node]).env("HANSOM_TOKEN", token);
        let (status, out, stderr) = run(ring).await;
        assert!(status == want && format!("{out}{stderr}").contains(word), "{out}{stderr}");
    }
}

#[tokio::test]
async fn a_proxy_with_tls_gets_no_token_in_plain_text() {
    for arguments in ["client register rider ada", "ring"] {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = proxy.local_addr().unwrap();
        let mut command = hansom();
        command.args(arguments.split_whitespace()).env("HANSOM_TOKEN", "very.secret");
        command.env("HANSOM_NODE", format!("https://{address}"));
        let _command = BackgroundCommand::start(command);
        let (mut stream, _) = timeout(WAIT_TIMEOUT, proxy.accept()).await.unwrap().unwrap();
        let first = timeout(WAIT_TIMEOUT, stream.read_u8()).await.unwrap().unwrap();
        assert_eq!(first, 22, "`{arguments}` begins with a TLS handshake");
    }
}

fn register_ada_at(node: &str) -> Command {
    let mut command = hansom();
    command.args(["client", "--node", node, "register", "rider", "ada"]);
    command
}

#[tokio::test]
async fn a_change_without_a_running_node_has_changed_nothing() {
    let (status, _, stderr) = run(register_ada_at(&free_address().to_string())).await;
    assert_eq!(status, 1, "{stderr}");
    assert_in_order(&stderr, &["gave up", "is --node right", "changed nothing"]);
    assert!(!stderr.contains("nobody knows") && !stderr.contains("--key"), "{stderr}");
}

#[tokio::test]
async fn a_change_without_a_response_is_settled_by_the_same_command_with_its_key() {
    let cluster = Cluster::start(1, &[]).await;
    // This node breaks each connection after a part of the request.
    let breaks = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = breaks.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = breaks.accept().await {
            let _part = stream.read_u8().await;
        }
    });
    let (status, _, stderr) = run(register_ada_at(&address)).await;
    assert_eq!(status, 1, "{stderr}");
    assert_in_order(&stderr, &["gave up", "nobody knows", "--key ", "settles it"]);
    let key = stderr.split_once("--key ").unwrap().1.split('`').next().unwrap();
    assert!(run_ok(&cluster, &format!("register rider ada --key {key}")).await.contains("ada"));
}

#[tokio::test]
async fn a_rider_agrees_to_a_surge_with_the_quote() {
    let cluster = Cluster::start(1, &[]).await;
    run_ok(&cluster, "register rider ada").await;
    let base = serde_json::json!({ "surge_min_bp": 15_000, "surge_max_bp": 15_000 });
    let policy = serde_json::json!({ "version": 0, "body": { "base": base } });
    cluster.request(1, "PUT /v1/documents/policy").json(&policy).send().await.expect(200);
    let ride = format!("--rider ada --from {PICKUP} --to {DROPOFF}");
    let sedan = eventually("the quote has the surge", async || {
        let quotes = json(&cluster, &format!("quote {ride}")).await;
        let mut rides = quotes["rides"].as_array()?.iter();
        rides.find(|ride| ride["vehicle_type"] == "SEDAN" && ride["surge"] == 1.5).cloned()
    })
    .await;
    let ride = format!("ride --name ada --from {PICKUP} --to {DROPOFF}");
    assert_in_order(&run_failing(&cluster, &ride, 1).await, &["PRICE_CHANGED", "--quote"]);
    let agreed = format!("--json {ride} --quote={}", text(&sedan["quote"]));
    let waiting = BackgroundCommand::start(client(&cluster, &agreed));
    let booked = waiting.wait_for_output(&["booked", "\n"]).await;
    let booked: Value = serde_json::from_str(booked.lines().next().unwrap()).unwrap();
    let booked = cluster
        .at(cluster.any())
        .read(&format!("/v1/bookings/{}", text(&booked["booking_id"])))
        .await;
    assert_eq!(booked["surge_multiplier"], 1.5, "{booked}");
}

#[tokio::test]
async fn a_quote_without_a_response_may_be_repeated_without_a_key() {
    let mut quote = hansom();
    quote.args(["client", "--node", &format!("http://{}", free_address()), "quote"]);
    quote.args(["--rider", "ada", "--from", PICKUP, "--to", DROPOFF]);
    let (status, _, stderr) = run(quote).await;
    assert_eq!(status, 1, "{stderr}");
    assert_in_order(&stderr, &["gave up", "is --node right", "does no harm"]);
    assert!(!stderr.contains("--key"), "{stderr}");
}

#[tokio::test]
async fn a_closed_stdout_is_not_an_error() {
    let cluster = Cluster::start(1, &[]).await;
    run_ok(&cluster, "register rider ada").await;
    let node = format!("http://{}", cluster.http(1));
    let commands = [
        format!("ring --node {node}"),
        format!("ring --partitions --node {node}"),
        format!("ring --json --node {node}"),
        format!("lookup --node {} 40.75,-73.98", cluster.http(1)),
        "node --single --print-config".to_owned(),
        format!("client --node {node} register rider ada"),
        format!("client --node {node} drive --name dee --at {DRIVER_POSITION}"),
        format!("client --node {node} ride --name ada --from {PICKUP} --to {DROPOFF}"),
    ];
    for arguments in commands {
        let mut command = hansom();
        command.args(arguments.split_whitespace());
        let mut background = BackgroundCommand::start_with_closed_stdout(command);
        let (status, _, stderr) = background.ended().await;
        assert_eq!((status, stderr.as_str()), (0, ""), "`{arguments}`");
    }
    // The commands that ended have taken the driver off duty and cancelled the booking.
    assert_eq!(dee(&cluster).await["status"], "offline");
    let ada =
        cluster.at(cluster.any()).read(&format!("/v1/riders/{}", RiderId::of_name("ada"))).await;
    assert_eq!(ada["active_booking_id"], Value::Null);
}

#[tokio::test]
async fn a_command_whose_messages_nobody_reads_ends_with_its_own_status() {
    for (arguments, wanted) in [
        ("roads eta /nowhere 40,-73 40,-73", 1),
        ("compare --cars 1000000", 2),
        ("demo --speed 0", 2),
    ] {
        let (reader, stderr) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = hansom();
        command.args(arguments.split_whitespace()).stdout(Stdio::null()).stderr(stderr);
        let mut child = command.spawn().unwrap();
        let ended = eventually("the command ends", async || child.try_wait().unwrap()).await;
        assert_eq!(ended.code(), Some(wanted), "`{arguments}`");
    }
}
