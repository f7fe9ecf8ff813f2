//! Tests of changes that are committed late, most of them after their node has given up on them.

use crate::firm::Firm;
use crate::support::{Disks, environment, peer_pool, single_node_config, solo_in, start};
use forwarding::peer::pool::Pool;
use proto::envelope::{Envelope, Subject, decode_response};
use proto::record::command::Proposal;
use proto::rpc::{Claim, ClaimResponse, HoldDriver, HoldResponse, Rpc};
use proto::{BookingId, NodeId, OfferId, Slot, WallMs, codec};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use testkit::{Client, booking_body, merged, until};
use tokio::time::sleep;

/// How long the disk still hangs after the response. The time limits of a request and of its
/// command are equal, and that of the command begins a moment later.
const SHORT_STALL: Duration = Duration::from_millis(300);
/// How long the disk hangs until the node has given up on an offer. It waits a second for the
/// commit, and three more for the log. A search may begin two seconds later.
const LONG_STALL: Duration = Duration::from_secs(8);

/// Books a ride for a new rider, and returns the id of the booking.
async fn book(node: &Client) -> String {
    node.book(&node.rider("ada").await, (40.75, -73.98)).await
}

/// Waits until a driver at a place has an offer.
async fn wait_for_offer(node: &Client, driver: &str, lat: f64) {
    let offers = format!("/v1/drivers/{driver}/offers");
    until("an offer", async || {
        node.ping(driver, (lat, -73.98)).await;
        let found = node.get(&offers).await.json;
        found["offers"][0].is_object()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_booking_that_is_committed_late_gets_its_search_when_the_rider_repeats_it() {
    let disks = Disks::default();
    let node = solo_in("", environment(&disks, 1)).await;
    let rider = node.rider("ada").await;
    let driver = node.free_driver("dee", (40.75, -73.98)).await;
    let keyed = node.as_rider(&rider).with_key("late");
    let body = booking_body((40.75, -73.98));
    disks.set_stalled(true);
    let late = keyed.request("POST /v1/bookings").body(body.to_string()).send_once().await;
    assert_eq!(late.status, 503);
    sleep(SHORT_STALL).await;
    disks.set_stalled(false);
    keyed.post("/v1/bookings", &body).await.expect(201);
    wait_for_offer(&node, &driver, 40.75).await;
    node.stop().await;
}

/// The map showed the driver, but their actor refused each booking. Searches find them within 15 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_driver_who_went_online_late_gets_offers_without_a_repeat() {
    let disks = Disks::default();
    let node = solo_in("", environment(&disks, 1)).await;
    let driver = node.free_driver("dee", (40.75, -73.98)).await;
    let offline = format!("/v1/drivers/{driver}/offline");
    node.post(&offline, &Value::Null).await.expect(200);
    disks.set_stalled(true);
    let late = node.request(&format!("POST /v1/drivers/{driver}/online")).send_once().await;
    assert_eq!(late.status, 503);
    sleep(SHORT_STALL).await;
    disks.set_stalled(false);
    book(&node).await;
    wait_for_offer(&node, &driver, 40.75).await;
    node.stop().await;
}

/// The search found the driver again and again, and was refused each time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offer_that_is_committed_after_its_search_has_given_up_reaches_the_driver() {
    let disks = Disks::default();
    let node = solo_in("", environment(&disks, 1)).await;
    let driver = node.free_driver("dee", (40.95, -73.98)).await;
    book(&node).await;
    disks.set_stalled(true);
    node.ping(&driver, (40.75, -73.98)).await;
    sleep(LONG_STALL).await;
    disks.set_stalled(false);
    wait_for_offer(&node, &driver, 40.75).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operators_offer_that_is_committed_late_is_sent_without_a_repeat() {
    let disks = Disks::default();
    let node = solo_in("", environment(&disks, 1)).await;
    // No search goes that far.
    let driver = node.free_driver("dee", (40.95, -73.98)).await;
    until("the driver's position is known", async || {
        node.get(&format!("/v1/drivers/{driver}/meta")).await.status == 200
    })
    .await;
    let path = format!("/v1/bookings/{}/offers", book(&node).await);
    let keyed = node.with_key("late");
    let body = json!({ "driver_id": driver });
    disks.set_stalled(true);
    let (late, ()) = tokio::join!(
        keyed.request(&format!("POST {path}")).body(body.to_string()).send_once(),
        sleep(LONG_STALL)
    );
    assert_eq!(late.status, 503);
    disks.set_stalled(false);
    wait_for_offer(&node, &driver, 40.95).await;
    let repeated = keyed.post(&path, &body).await.expect(201).json;
    assert_eq!(repeated["offers"].as_array().map(Vec::len), Some(1), "{repeated}");
    node.stop().await;
}

/// Sends a request to node 1, as another node does.
async fn call<A: Rpc>(pool: &Arc<Pool>, peer: SocketAddr, request: A) -> A::Response {
    let route = request.route();
    let payload = codec::encode(&request.wrap()).into();
    let envelope = Envelope::seal(route, Subject::Anonymous, 1, 10_000, payload).unwrap();
    let reply = pool.call(NodeId(1), peer, envelope).await.unwrap();
    decode_response(&reply.open().unwrap()).unwrap()
}

/// Recording the offer has taken longer than its own reservation lasted. The driver was refused. If
/// it took as long for the next booking, nobody got the driver.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recorded_offer_reaches_a_driver_who_is_reserved_for_another_booking() {
    let config = single_node_config("--set policy.claim_reserve_ms=60000");
    let peer = config.peer;
    let node = start(config.clone(), &Disks::default(), 1).await;
    let pool = peer_pool(&config, &node);
    let driver = node.free_driver("dee", (40.75, -73.98)).await.parse().unwrap();
    let [first, next] = [1, 2].map(|n| BookingId::generate(Slot(1), WallMs(1), n));
    let claim =
        Claim { driver, booking: next, cost_ms: 0, priority_ms: 0, contended: false, joins: None };
    assert_eq!(call(&pool, peer, claim).await, ClaimResponse::Granted);
    let offer = samples::offer(OfferId::generate(Slot(1), WallMs(1), 1), first, driver);
    assert_eq!(call(&pool, peer, HoldDriver { offer }).await, HoldResponse::Held);
    node.stop().await;
}

/// The proposer used to report its command, so a late commit lost its push and its SMS.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_whose_proposer_has_given_up_sends_its_sms_once() {
    const PHONE: &str = "+12025550142";
    let firm = Firm::open(r#"--set=policy.payment_methods=["CASH"]"#).await;
    let desk = firm.operator();
    let driver = desk.free_driver("dee", (40.75, -73.98)).await;
    let rider = firm.rider("Ada", PHONE).await;
    let hidden = Arc::new(AtomicU64::new(0));
    let count = Arc::clone(&hidden);
    firm.node.inner.ledger().hide_outcomes(Box::new(move |command| {
        let name = codec::decode::<Proposal>(command).unwrap().command.name();
        (name == "Assign" && count.fetch_add(1, Relaxed) == 0).then_some(Duration::ZERO)
    }));
    let body = merged(booking_body((40.75, -73.98)), json!({ "by_staff": true }));
    desk.book_with(&rider, &body).await;
    let trip = desk.accept(&driver).await;
    desk.step(&driver, &trip, &["arrive"]).await;
    // The SMS of the arrival comes last, so a second one about the car would be there by now.
    until("both SMS", async || firm.sent.lock().len() >= 2).await;
    let sent = firm.sent.lock().clone();
    assert_eq!((sent.len(), hidden.load(Relaxed)), (2, 2), "{sent:?}");
    assert_ne!(sent[0], sent[1]);
    firm.node.stop().await;
}
