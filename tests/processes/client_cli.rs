//! `hansom client`: rides by hand with the built binary, as an engineer tries the system. It also
//! tests commands whose reader has closed the pipe.

use crate::support::commands::{BackgroundCommand, missing, run};
use crate::support::nodes::{Cluster, hansom};
use crate::support::tokens::{self, Issuer};
use proto::{DriverId, RiderId};
use serde_json::Value;
use std::process::{Command, Stdio};
use testkit::{WAIT_TIMEOUT, eventually, free_address};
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
        let driver = json(&cluster, "driver dee").await;
        (driver["can_accept_bookings"] == true).then_some(())
    })
    .await;
    let (status, out, stderr) = drive.interrupt().await;
    assert_eq!((status, stderr.as_str()), (0, ""), "{out}");
    assert_in_order(&out, &["COMPLETED", "dee is off duty"]);
    assert_eq!(json(&cluster, "driver dee").await["status"], "offline");
    let past = json(&cluster, "history --rider ada").await;
    assert_eq!(past[0]["status"], "COMPLETED", "{past}");
    assert!(run_ok(&cluster, "history --driver dee").await.contains("2 in all"));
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
    let booking = json(&cluster, &format!("booking {booking}")).await;
    assert_eq!(booking["status"], "CANCELLED", "{booking}");
}

#[tokio::test]
async fn every_step_of_a_ride_is_a_command() {
    let cluster = Cluster::start(1, &[]).await;
    assert!(run_ok(&cluster, "register rider ada").await.contains("rdr_"));
    let van = "register driver dee --vehicle suv --seats 6 --capability child_seat --plate H7";
    let driver = json(&cluster, van).await["driver_id"].as_str().unwrap().to_owned();
    let shown = run_ok(&cluster, &format!("driver {driver}")).await;
    assert_in_order(&shown, &["offline", "SUV, 6 seats, child_seat, H7", "can be asked", "no"]);
    assert!(run_ok(&cluster, "offers dee").await.contains("the driver has no open offer"));
    assert!(run_failing(&cluster, "accept dee", 1).await.contains("offers DRIVER --wait"));
    run_ok(&cluster, "online dee").await;
    eventually("the driver is found", async || {
        assert!(run_ok(&cluster, &format!("ping dee {DRIVER_POSITION}")).await.contains("applied"));
        let near = run_ok(&cluster, &format!("nearby {PICKUP} --vehicle suv --limit 3")).await;
        near.contains(&driver).then_some(())
    })
    .await;

    let ride = format!("--rider ada --from {PICKUP} --to {DROPOFF} --seats 5");
    assert_in_order(&run_ok(&cluster, &format!("quote {ride}")).await, &["SUV", "EUR", "--quote"]);
    let quotes = json(&cluster, &format!("quote {ride}")).await;
    let mut rides = quotes["rides"].as_array().unwrap().iter();
    let quote =
        rides.find(|ride| ride["vehicle_type"] == "SUV").unwrap()["quote"].as_str().unwrap();
    let book = format!("book {ride} --vehicle suv");
    let mut wait = BackgroundCommand::start(client(&cluster, "offers dee --wait"));
    let booked = json(&cluster, &format!("{book} --quote={quote}")).await;
    let booking = booked["booking_id"].as_str().unwrap().to_owned();
    // An error has its code, and says what to do.
    let busy = run_failing(&cluster, &book, 1).await;
    assert_in_order(&busy, &["refused with 409 RIDER_HAS_ACTIVE_BOOKING: ", "cancel --rider"]);
    let (status, offers, stderr) = wait.ended().await;
    assert!(status == 0 && offers.contains(&booking), "{offers}{stderr}");
    let trip = json(&cluster, "accept dee").await["trip_id"].as_str().unwrap().to_owned();
    assert!(run_failing(&cluster, "offline dee", 1).await.contains("DRIVER_BUSY"));
    for (step, status) in [
        ("arrive", "DRIVER_ARRIVED"),
        ("start", "IN_PROGRESS"),
        ("pause", "PAUSED"),
        ("resume", "IN_PROGRESS"),
    ] {
        let shown = run_ok(&cluster, &format!("{step} --driver dee")).await;
        assert_in_order(&shown, &[&trip, status]);
    }
    assert!(
        run_failing(&cluster, "cancel --rider ada", 1).await.contains("CANNOT_CANCEL_IN_PROGRESS")
    );
    run_ok(&cluster, &format!("end {trip} --driver {driver} --odometer 3.5")).await;
    let shown = run_ok(&cluster, &format!("trip {trip}")).await;
    assert_in_order(&shown, &["COMPLETED", "3.5 km", "PAUSED by DRIVER", "COMPLETED by DRIVER"]);
    assert!(run_ok(&cluster, &format!("booking {booking} --stale-ok")).await.contains(&trip));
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
    assert_in_order(&run_ok(&cluster, "rate --rider ada --stars 5").await, &[&trip, "5"]);
    assert_in_order(&run_ok(&cluster, "rate --driver dee --stars 4").await, &[&trip, "4"]);
    let again = run_failing(&cluster, &format!("rate {trip} --rider ada --stars 1"), 1).await;
    assert!(again.contains("RATING_CLOSED"), "{again}");

    // The rider cancels the second booking.
    run_ok(&cluster, &book).await;
    let cancelled_in_time = run_ok(&cluster, "cancel --rider ada --reason rain").await;
    assert!(cancelled_in_time.contains("CANCELLED"), "{cancelled_in_time}");
    assert!(!run_ok(&cluster, "rider ada").await.contains("active booking"));
    let past = json(&cluster, "history --rider ada").await;
    assert_eq!(past.as_array().unwrap().len(), 2, "{past}");
    let past = json(&cluster, &format!("history {driver}")).await;
    assert_eq!(past[0]["trip_id"], trip.as_str(), "{past}");

    // An operator cancels the third one.
    let booking = json(&cluster, &book).await["booking_id"].as_str().unwrap().to_owned();
    let cancelled_in_time = run_ok(&cluster, &format!("cancel {booking} --reason rain")).await;
    assert_in_order(&cancelled_in_time, &["CANCELLED", "SYSTEM"]);
}

#[tokio::test]
async fn a_driver_without_a_position_learns_why_no_offer_comes() {
    let cluster = Cluster::start(1, &[]).await;
    run_ok(&cluster, "register driver dee").await;
    run_ok(&cluster, "online dee").await;
    let ping = format!("hansom client ping {} LAT,LNG", DriverId::of_name("dee"));
    let wait = BackgroundCommand::start(client(&cluster, "offers dee --wait"));
    eventually("the command says why it waits", async || {
        let stderr = std::fs::read_to_string(wait.stderr.path()).unwrap();
        stderr.contains(&ping).then_some(())
    })
    .await;
    eventually("the command names the reason without --wait too", async || {
        run_ok(&cluster, "offers dee").await.contains(&ping).then_some(())
    })
    .await;
    eventually("a position removes the reason", async || {
        run_ok(&cluster, &format!("ping dee {DRIVER_POSITION}")).await;
        (!run_ok(&cluster, "offers dee").await.contains(&ping)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn nonsense_is_refused_with_status_2_and_never_repeats_a_token() {
    let cluster = Cluster::start(1, &[]).await;
    let table = [
        ("", "Usage"),
        ("ping dee 91,0", "latitude"),
        ("ping dee here", "lat,lng"),
        ("online rdr_0000000000000", "begins with drv_"),
        ("history ada", "--rider or --driver"),
        ("history", "--rider"),
        ("cancel --rider ada --driver dee", "--driver"),
        ("cancel off_1 --rider ada", "trp_"),
        ("rate --rider ada --stars 6", "1..=5"),
        ("receipt", "--rider"),
        ("register driver dee --vehicle cable-car", "SEDAN"),
        ("book --rider ada --from 1,2 --to 1,3 --key 12", "32"),
        ("--node https://127.0.0.1:1/v1 rider ada", "https://host"),
        ("--token gr\u{fc}n rider ada", "visible ASCII"),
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

    let (status, _, none) = run(as_("", "rider ada")).await;
    assert_eq!(status, 1, "{none}");
    assert_in_order(&none, &["401 UNAUTHENTICATED", "HANSOM_TOKEN"]);
    let (status, _, stderr) = run(as_(&ada, "driver dee")).await;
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
    for arguments in ["client rider ada", "ring"] {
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
    // The same command with the same key books once. Another command with that key is refused.
    let book = format!("book --rider ada --from {PICKUP} --to {DROPOFF} --key {}", "5".repeat(32));
    let booking = &json(&cluster, &book).await["booking_id"];
    assert_eq!(json(&cluster, &book).await["booking_id"], *booking);
    let other = run_failing(&cluster, &format!("{book} --seats 2"), 1).await;
    assert_in_order(&other, &["422 IDEMPOTENCY_KEY_REUSED", "without --key"]);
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
    assert_in_order(
        &run_failing(&cluster, &format!("book {ride}"), 1).await,
        &["PRICE_CHANGED", "--quote"],
    );
    let quote = sedan["quote"].as_str().unwrap();
    let booked = json(&cluster, &format!("book {ride} --quote={quote}")).await;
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
        format!("client --node {node} rider ada"),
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
    assert_eq!(json(&cluster, "driver dee").await["status"], "offline");
    assert_eq!(json(&cluster, "rider ada").await["active_booking_id"], Value::Null);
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
