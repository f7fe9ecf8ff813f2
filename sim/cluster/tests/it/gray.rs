//! With default settings, the healthy nodes serve all towns while a node, its disk or some links
//! are broken, and their warnings say what is wrong. Each town has one car, and a ring key of its
//! own.

use futures_util::future::join_all;
use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode, get_once};
use sim_cluster::clients::{expect_success, live_map, now_ms, open, poll_until, text};
use sim_cluster::plan::schedule::{GRAY_DELAY_MS, LONG_FAULT};
use sim_cluster::random::SeededRng;
use sim_cluster::run::{quiet_plan, visit_plan, visit_with};
use sim_cluster::world::libc_overrides::now;
use sim_cluster::world::nodes::Cluster;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

const LONGEST: Duration = Duration::from_secs(90);
const TOWNS: u8 = 8;
const FAULT_AT: Duration = Duration::from_secs(8);
/// Each town books as the fault begins, and then this many times more until it has lasted 40 s.
const LATER_RIDES: u32 = 3;
/// From the booking to the end of its ride.
const RIDE_TIMEOUT: Duration = Duration::from_secs(15);
const PING_INTERVAL: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Clients use the `healthy` nodes. In the end, one warning of `n3` must contain all of `named`.
fn all_towns_ride(healthy: &'static [usize], named: &'static [&str], fault: fn(&turmoil::Sim<'_>)) {
    let mut fault = Some(fault);
    visit_with(
        1,
        &[],
        LONGEST,
        move |sim, _| {
            if let Some(fault) = fault.take_if(|_| sim.elapsed() >= FAULT_AT) {
                fault(sim);
            }
        },
        move || {
            Box::pin(async move {
                open(&[0, 1, 2]).await;
                let lines = ClientContext::to(healthy.to_vec(), LONGEST, RetryMode::UntilEndOfRun);
                join_all((0..TOWNS).map(|town| serve(town, booking_times(LATER_RIDES), &lines)))
                    .await;
                expect_warning(named).await
            })
        },
    );
}

/// Fails unless one warning of `n3` contains all of `named`.
pub(crate) async fn expect_warning(named: &[&str]) -> turmoil::Result {
    let mut stream = live_map::open(2, "nodes").await?;
    let mut warnings = Value::Null;
    // The first event may come before the other nodes have reported.
    for _ in 0..3 {
        warnings = live_map::next_event(&mut stream, "nodes").await?["warnings"].take();
    }
    let mut texts = warnings.as_array().into_iter().flatten().map(|it| text(it, "text"));
    assert!(texts.any(|text| named.iter().all(|node| text.contains(node))), "{warnings}");
    Ok(())
}

/// Returns when a town books: as the fault begins, and then `later_rides` times until it has lasted
/// 40 s.
fn booking_times(later_rides: u32) -> impl Iterator<Item = Duration> {
    (0..=later_rides).map(|number| FAULT_AT + LONG_FAULT * number / LATER_RIDES)
}

async fn serve(town: u8, booking_times: impl Iterator<Item = Duration>, lines: &Rc<ClientContext>) {
    let phone = |party, name| Phone::new(party, SeededRng::of(town.into(), name), Rc::clone(lines));
    let place = move |lat: f64| json!({ "lat": lat, "lng": f64::from(town) });
    let mut office = phone(Party::Nobody, "office");
    let new = json!({ "name": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
    let id =
        text(&expect_success("registering", office.post("/v1/drivers", new).await), "driver_id");
    let path = |last: &str| format!("/v1/drivers/{id}/{last}");
    let mut driver = phone(Party::Driver(id.clone()), "driver");
    expect_success("going online", driver.post(&path("online"), json!({})).await);
    let (mut tracker, location) = (phone(Party::Driver(id.clone()), "tracker"), path("location"));
    spawn_local(async move {
        loop {
            let mut position = place(10.0);
            position["ts"] = now_ms().into();
            tracker.try_once("POST", &location, Some(&position)).await;
            sleep(PING_INTERVAL).await;
        }
    });
    let rider =
        expect_success("registering", office.post("/v1/riders", json!({ "name": "ada" })).await);
    let mut rider = phone(Party::Rider(text(&rider, "rider_id")), "rider");
    for (number, at) in booking_times.enumerate() {
        sleep(at.saturating_sub(now())).await;
        let ride = async {
            let route = json!({ "pickup": place(10.0), "destination": place(10.003) });
            expect_success("booking", rider.post("/v1/bookings", route).await);
            let trip = loop {
                sleep(POLL_INTERVAL).await;
                let offers = expect_success("reading offers", driver.get(&path("offers")).await);
                let Some(offer) = offers["offers"].get(0) else { continue };
                let accept = json!({ "offer_id": offer["offer_id"] });
                if let Ok(trip) = driver.post("/v1/trips/accept", accept).await {
                    break text(&trip, "trip_id");
                }
            };
            for step in ["start", "end"] {
                expect_success(
                    step,
                    driver.post(&format!("/v1/trips/{trip}/{step}"), json!({})).await,
                );
            }
        };
        let ridden = timeout(RIDE_TIMEOUT, Box::pin(ride)).await;
        assert!(ridden.is_ok(), "town {town} did not get ride {number} by {:?}", now());
    }
}

fn delay(sim: &turmoil::Sim<'_>, jitter_ms: u64) {
    for other in ["n2", "n3"] {
        sim.set_link_latency("n1", other, Duration::from_millis(GRAY_DELAY_MS - jitter_ms));
        sim.set_link_max_message_latency(
            "n1",
            other,
            Duration::from_millis(GRAY_DELAY_MS + jitter_ms),
        );
    }
}

#[test]
fn all_towns_ride_while_a_node_has_no_peer_connections() {
    all_towns_ride(&[1, 2], &["n1"], |sim| {
        sim.partition("n1", "n2");
        sim.partition("n1", "n3");
    });
}

#[test]
fn all_towns_ride_while_a_node_receives_nothing() {
    all_towns_ride(&[1, 2], &["n1"], |sim| {
        sim.partition_oneway("n2", "n1");
        sim.partition_oneway("n3", "n1");
    });
}

#[test]
fn all_towns_ride_while_a_node_is_240_ms_away() {
    all_towns_ride(&[1, 2], &["n1"], |sim| delay(sim, 0));
}

#[test]
fn all_towns_ride_while_a_node_is_240_ms_away_with_jitter() {
    all_towns_ride(&[1, 2], &["n1"], |sim| delay(sim, 10));
}

#[test]
fn all_towns_ride_at_all_nodes_while_one_link_is_cut() {
    all_towns_ride(&[0, 1, 2], &["n1", "n2"], |sim| sim.partition("n1", "n2"));
}

/// Some partitions have no replica on `n2`. Where their planned leader is cut off from the other
/// two replicas, Raft tells neither it nor `n2` who leads now.
#[test]
fn all_towns_ride_while_two_pairs_reach_each_other_only_through_the_fifth_node() {
    const NODES: [usize; 5] = [0, 1, 2, 3, 4];
    let mut plan = quiet_plan(1, &[]);
    plan.initial_nodes = NODES.len();
    let mut links = Some([("n1", "n4"), ("n1", "n5"), ("n3", "n4"), ("n3", "n5")]);
    visit_plan(
        plan,
        LONGEST,
        move |sim, _| {
            for (one, other) in links.take_if(|_| sim.elapsed() >= FAULT_AT).into_iter().flatten() {
                sim.partition(one, other);
            }
        },
        || {
            Box::pin(async {
                open(&NODES).await;
                let lines = ClientContext::to(NODES.to_vec(), LONGEST, RetryMode::UntilEndOfRun);
                join_all((0..TOWNS).map(|town| serve(town, booking_times(0), &lines))).await;
                // The towns may miss a partition, and phones avoid a node that fails.
                poll_until("all nodes name the same leaders", async || {
                    let named = join_all(NODES.map(leaders)).await;
                    named.iter().all(|it| it.is_some() && *it == named[0]).then_some(())
                })
                .await;
                Ok(())
            })
        },
    );
}

pub(crate) async fn is_ready(node: usize) -> bool {
    matches!(get_once(node, "/readyz").await, Ok((200, _)))
}

/// With five nodes, some forward to `n1` for partitions of which they have no replica.
#[test]
fn all_towns_ride_while_the_disk_of_one_node_hangs_for_good() {
    const NODES: [usize; 5] = [0, 1, 2, 3, 4];
    let mut plan = quiet_plan(1, &[]);
    plan.initial_nodes = NODES.len();
    visit_plan(
        plan,
        LONGEST,
        |sim, cluster| cluster.with_disks(0, |disk| disk.set_stalled(sim.elapsed() >= FAULT_AT)),
        || {
            Box::pin(async {
                open(&NODES).await;
                // Phones that were connected to `n1` stay there.
                let lines = ClientContext::to(NODES.to_vec(), LONGEST, RetryMode::UntilEndOfRun);
                let towns = join_all((0..TOWNS).map(|town| serve(town, booking_times(1), &lines)));
                let readiness = async {
                    sleep((FAULT_AT + Duration::from_secs(15)).saturating_sub(now())).await;
                    assert_eq!(
                        join_all(NODES.map(is_ready)).await,
                        [false, true, true, true, true]
                    );
                };
                tokio::join!(biased; towns, readiness);
                let named = join_all(NODES.map(leaders)).await;
                assert!(named.iter().all(|it| it.is_some() && *it == named[0]), "{named:?}");
                expect_warning(&["The disk of n1 is stalled"]).await
            })
        },
    );
}

#[test]
fn no_node_exits_while_all_disks_hang_for_two_minutes_and_rides_resume() {
    const ENDS_AT: Duration = FAULT_AT.saturating_add(Duration::from_mins(2));
    const LONGEST: Duration = Duration::from_mins(3);
    let step = |sim: &mut turmoil::Sim<'_>, cluster: &Cluster| {
        let hang = (FAULT_AT..ENDS_AT).contains(&sim.elapsed());
        (0..3).for_each(|node| cluster.with_disks(node, |disk| disk.set_stalled(hang)));
        assert_eq!(cluster.exit_errors(), []);
    };
    visit_with(1, &[], LONGEST, step, || {
        Box::pin(async {
            open(&[0, 1, 2]).await;
            let lines = ClientContext::to(vec![0, 1, 2], LONGEST, RetryMode::UntilEndOfRun);
            let towns = join_all((0..2).map(|town| serve(town, [ENDS_AT].into_iter(), &lines)));
            let warning = async {
                sleep(Duration::from_mins(1)).await;
                expect_warning(&["The disk of n2 is stalled"]).await
            };
            tokio::join!(biased; towns, warning).1?;
            assert_eq!(join_all([0, 1, 2].map(is_ready)).await, [true; 3]);
            Ok(())
        })
    });
}

/// Returns the leaders of all partitions as a node knows them, or `None` if it lacks one.
async fn leaders(node: usize) -> Option<Vec<Value>> {
    let (_, view) = get_once(node, "/v1/cluster/partitions").await.ok()?;
    let leader = |partition: &Value| Some(partition["leader"].clone()).filter(|it| !it.is_null());
    view["partitions"].as_array()?.iter().map(leader).collect()
}
