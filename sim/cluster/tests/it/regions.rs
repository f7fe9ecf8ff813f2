//! A region fails, another one takes its city, and the first one returns with what it remembers.
//! The first stories show that it does no harm, and the later ones that its fence hurts no honest
//! ride.

mod world;

use crate::{run_checked, seeds};
use futures_util::future::join_all;
use sim_cluster::clients::{ms, poll_until};
use sim_cluster::world::hosts::http;
use std::time::Duration;
use tokio::time::sleep;
use world::{Driver, Node, Ride, World, simulate};

const HOUR: Duration = Duration::from_hours(1);
/// Regions compare their trips once a minute.
const RECONCILED_WITHIN: Duration = Duration::from_secs(62);

/// Fails if a driver who stands at the pickup gets an offer within ten seconds.
async fn expect_no_offer(driver: &Driver, node: Node) {
    for _ in 0..100 {
        assert_eq!(driver.look_for_offer(node).await, None);
        sleep(Duration::from_millis(100)).await;
    }
}

/// Lets a ride begin in region 1, and go on in region 2 until its rider is aboard.
async fn board_after_failover(world: &World) -> Ride {
    let ride = world.assigned_ride().await;
    world.fail_over().await;
    ride.driver.back_up(world.two).await;
    ride.driver.drive(world.two, &ride.trip, &["arrive", "start"]).await;
    ride
}

#[test]
fn rides_of_a_lost_region_go_on_in_another_one_during_random_faults() {
    // The faults of a seed may leave no trip that is certain to be under way at the loss.
    let mut restored = 0;
    for seed in seeds(2) {
        let outcome = run_checked(seed, "--with two-regions,slow-cars --without archive");
        restored += outcome.done.restored;
    }
    assert!(restored > 0);
}

#[test]
fn a_returning_region_sends_no_second_car_to_a_rider_who_rebooked() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let (ada, bob) = tokio::join!(world.rider("ada"), world.rider("bob"));
        let (dee, eve) = tokio::join!(world.driver("dee"), world.driver("eve"));
        eve.go_online(one).await.ok();
        let lost = ada.book(one).await;
        let for_later = bob.book_for_later(one, HOUR).await;
        world.fail_over().await;
        let again = ada.book(two).await;
        let trip = dee.take_ride(two, &again).await;
        dee.drive(two, &trip, &["start", "end"]).await;

        world.restart(one).await;
        tokio::join!(expect_no_offer(&eve, one), expect_no_offer(&dee, two));
        let cancelled = one.booking(&lost).await.ok();
        assert_eq!(
            [&cancelled["status"], &cancelled["cancellation_reason"]],
            ["CANCELLED", "OUTDATED"]
        );
        assert_eq!(two.booking(&lost).await.redirect(), Some(1), "region 2 never got it");
        assert_eq!(two.booking(&for_later).await.ok()["status"], "SCHEDULED");
    });
}

#[test]
fn a_returning_region_neither_shows_nor_ends_a_trip_that_continues_elsewhere() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let Ride { rider, driver, booking, trip } = board_after_failover(&world).await;
        world.restart(one).await;
        for response in [
            rider.get(one, &format!("/v1/bookings/{booking}")).await,
            rider.get(one, &format!("/v1/bookings/{booking}/stream")).await,
            rider.get(one, &format!("/v1/trips/{trip}")).await,
            rider.get(one, "/v1/trips/active").await,
            rider.cancel(one, &booking).await,
            driver.step(one, &trip, "cancel").await,
        ] {
            assert_eq!(response.redirect(), Some(2), "{response:?}");
        }
        sleep(RECONCILED_WITHIN).await;
        driver.drive(two, &trip, &["end"]).await;

        assert_eq!(rider.cancel(one, &booking).await.json["code"], "BOOKING_ENDED");
        assert_eq!([one.has_billed(&trip).await, two.has_billed(&trip).await], [false, true]);
    });
}

#[test]
fn a_region_that_returns_behind_a_cut_link_cannot_cancel_a_rider_out_of_their_car() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let Ride { rider, driver, booking, trip } = board_after_failover(&world).await;
        world.set_link(false);
        world.restart(one).await;
        rider.cancel(one, &booking).await.ok();
        world.set_link(true);
        sleep(RECONCILED_WITHIN).await;
        assert_eq!(two.trip(&trip).await.ok()["status"], "IN_PROGRESS");
        driver.drive(two, &trip, &["end"]).await;
    });
}

#[test]
fn a_survivor_without_a_majority_sends_apps_on_also_after_a_restart() {
    simulate(3, async |world| {
        let World { one, two, .. } = world;
        let Ride { rider, driver, booking, trip } = world.assigned_ride().await;
        let path = format!("/v1/bookings/{booking}");
        let redirect = async || rider.get(one, &path).await.redirect();
        let failed_at_ms = ms();
        join_all([1, 2].map(|node| world.faults.crash(node))).await;
        assert_eq!(two.take_city().await, [1]);
        assert_eq!(poll_until("the survivor stands down", redirect).await, 2);
        assert!(ms() - failed_at_ms < 20_000, "after {} ms", ms() - failed_at_ms);
        assert_eq!(driver.step(one, &trip, "arrive").await.redirect(), Some(2));
        assert_eq!(one.get(&path).await.redirect(), Some(2), "without tokens, apps name nobody");
        one.get("/v1/sos").await.ok();
        one.get("/v1/regions").await.ok();
        driver.back_up(two).await;
        driver.drive(two, &trip, &["start", "end"]).await;

        world.faults.crash(one.0).await;
        world.faults.restart(one.0).await;
        let restarted_at_ms = ms();
        assert_eq!(poll_until("it stands down again", redirect).await, 2);
        assert!(ms() - restarted_at_ms < 20_000, "after {} ms", ms() - restarted_at_ms);

        world.restart(Node(1)).await;
        poll_until("it serves again", async || rider.get(one, &path).await.if_ok()).await;
        assert!(!one.has_billed(&trip).await);
    });
}

#[test]
fn the_standby_reports_an_outage_until_it_has_taken_the_city() {
    simulate(3, async |world| {
        let World { one, two, .. } = world;
        let down_cities = async |nodes: [usize; 3]| -> f64 {
            sleep(Duration::from_secs(9)).await; // a poll interval, and a probe
            let reads = nodes.map(|node| Node(node).metric("hansom_region_down_cities", &[]));
            join_all(reads).await.iter().sum()
        };
        let health =
            async |node: Node| node.get("/v1/regions?probe=true").await.ok()["health"].take();
        assert_eq!((down_cities([3, 4, 5]).await, &health(two).await["1"]), (0.0, &"UP".into()));
        join_all([4, 5].map(|node| world.faults.crash(node))).await;
        assert_eq!(down_cities([0, 1, 2]).await, 0.0, "the standby serves no city");
        assert_eq!(health(one).await["2"], "DOWN");
        join_all([4, 5].map(|node| world.restart(Node(node)))).await;

        join_all([1, 2].map(|node| world.faults.crash(node))).await;
        assert_eq!(down_cities([3, 4, 5]).await, 1.0);
        two.take_city().await;
        assert_eq!(down_cities([3, 4, 5]).await, 0.0);
    });
}

#[test]
fn a_planned_move_fences_nobody_even_during_an_election() {
    simulate(3, async |world| {
        let (one, two) = (Node(1), world.two);
        let Ride { driver, trip, .. } = world.assigned_ride().await;
        let waiting = world.rider("bob").await.book(one).await;
        // The first node falls silent. Its partitions need new leaders, and a probe of it hangs.
        world
            .faults
            .inject(|sim, _| (1..6).for_each(|other| sim.hold("n1", format!("n{}", other + 1))))
            .await;
        assert_eq!(two.take_city().await, [0; 0]);

        two.wait_for_status(&waiting, "PENDING").await;
        poll_until("the booking has left", async || one.booking(&waiting).await.redirect()).await;
        driver.drive(one, &trip, &["start"]).await;
        driver.step(one, &trip, "end").await.ok();
        assert!(one.has_billed(&trip).await);
        assert_eq!(two.trip(&trip).await.redirect(), Some(1), "region 2 never had it");
    });
}

#[test]
fn a_false_alarm_loses_no_trip_and_doubles_no_bill() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let (Ride { rider, driver, booking, trip }, bob) =
            tokio::join!(world.assigned_ride(), world.rider("bob"));
        world.set_link(false);
        assert_eq!(two.take_city().await, [1]);
        driver.drive(one, &trip, &["arrive"]).await;
        let made_after_the_take = bob.book(one).await;
        world.set_link(true);
        two.wait_for_status(&made_after_the_take, "PENDING").await;
        rider.get(one, &format!("/v1/bookings/{booking}")).await.ok();

        // Region 1 now knows its fence, and cannot ask about the trip.
        world.set_link(false);
        assert_eq!(rider.cancel(one, &booking).await.json["code"], "RETRY");
        rider.get(one, &format!("/v1/bookings/{booking}")).await.ok();
        driver.drive(one, &trip, &["start"]).await;
        world.set_link(true);
        driver.step(one, &trip, "end").await.ok();
        assert!(one.has_billed(&trip).await);
        driver.back_up(two).await;
        assert_eq!(two.trip(&trip).await.redirect(), Some(1), "region 2 never had it");
    });
}

#[test]
fn a_phone_that_comes_only_after_the_return_brings_its_trip_and_ends_it_once() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let Ride { rider, driver, booking, trip } = world.assigned_ride().await;
        world.fail_over().await;
        world.restart(one).await;
        driver.back_up(two).await;
        assert_eq!(rider.get(one, &format!("/v1/bookings/{booking}")).await.redirect(), Some(2));
        driver.drive(two, &trip, &["arrive", "start"]).await;
        assert_eq!(driver.step(one, &trip, "start").await.redirect(), Some(2));
        driver.step(two, &trip, "end").await.ok();
        one.wait_for_status(&booking, "COMPLETED").await;
        assert_eq!([one.has_billed(&trip).await, two.has_billed(&trip).await], [false, true]);
    });
}

#[test]
fn a_region_that_only_phones_lose_is_reported_and_is_fenced_only_on_request() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let outages = async || {
            sleep(Duration::from_secs(9)).await; // a poll interval, and a probe
            let names = ["hansom_region_down_cities", "hansom_region_unreachable_cities"];
            join_all(names.map(|name| two.metric(name, &[]))).await
        };
        world.set_url_for_phones(&format!("http://{}", http(one.0))).await;
        assert_eq!(outages().await, [0.0, 0.0]);
        let (Ride { driver, booking, trip, .. }, bob) =
            tokio::join!(world.assigned_ride(), world.rider("bob"));
        driver.drive(one, &trip, &["start"]).await;
        // Nothing listens there: the balancer has failed, or a firewall blocks the probe.
        world.set_url_for_phones(&format!("http://{}:443", http(one.0).ip())).await;
        assert_eq!(outages().await, [0.0, 1.0]);
        assert_eq!(two.get("/v1/regions?probe=true").await.ok()["health"]["1"], "UNREACHABLE");

        let waiting = bob.book(one).await;
        world.faults.inject(|sim, _| sim.partition("n1", "visitor")).await;
        assert_eq!(two.take_city().await, [0; 0], "that probe decides nothing");
        let refused = driver.try_back_up(two).await.unwrap_err().to_string();
        assert!(refused.contains("region 1 still serves"), "{refused}");
        assert_eq!(two.take_city_with("?fence=true").await, [1]);
        driver.back_up(two).await;
        driver.drive(two, &trip, &["end"]).await;
        assert_eq!(outages().await, [0.0, 0.0]);

        world.faults.inject(|sim, _| sim.repair("n1", "visitor")).await;
        one.wait_for_status(&booking, "COMPLETED").await;
        assert_eq!([one.has_billed(&trip).await, two.has_billed(&trip).await], [false, true]);
        assert_eq!(one.booking(&waiting).await.ok()["cancellation_reason"], "OUTDATED");
    });
}

#[test]
fn a_take_with_a_clock_that_was_a_day_ahead_does_not_switch_later_fences_off() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let (ada, eve) = tokio::join!(world.rider("ada"), world.driver("eve"));
        world.restart_with_clock(two, 24).await;
        two.take_city().await;
        one.wait_for_move(2).await; // although the clocks differ
        world.restart_with_clock(two, 0).await;
        one.take_city().await;
        two.wait_for_move(1).await;

        eve.go_online(one).await.ok();
        let lost = ada.book(one).await;
        world.fail_over().await;
        world.restart(one).await;
        expect_no_offer(&eve, one).await;
        assert_eq!(one.booking(&lost).await.ok()["cancellation_reason"], "OUTDATED");
    });
}

#[test]
fn a_stale_trip_costs_no_fee_and_ends_by_itself_only_if_nobody_drives_it() {
    simulate(1, async |world| {
        let one = world.one;
        let cancelled = world.assigned_ride().await;
        let abandoned = world.assigned_ride().await;
        let driven = world.assigned_ride().await;
        let started = world.assigned_ride().await;
        started.driver.drive(one, &started.trip, &["start"]).await;
        world.fail_over().await;
        world.restart(one).await;
        one.take_city().await;
        let drive_for = async |minutes| {
            for _ in 0..minutes * 3 {
                driven.driver.look_for_offer(one).await;
                cancelled.driver.look_for_offer(one).await;
                sleep(Duration::from_secs(20)).await;
            }
        };
        let status = async |ride: &Ride| one.trip(&ride.trip).await.ok()["status"].take();

        drive_for(3).await;
        let path = format!("/v1/policies/cancellation-fee?trip_id={}", cancelled.trip);
        assert_eq!(cancelled.rider.get(one, &path).await.ok()["fee_minor"], 0);
        cancelled.rider.cancel(one, &cancelled.booking).await.ok();
        assert!(!one.has_billed(&cancelled.trip).await);

        drive_for(6).await;
        assert_eq!(status(&abandoned).await, "DRIVER_ASSIGNED");
        drive_for(3).await;
        assert_eq!(status(&abandoned).await, "CANCELLED");
        assert!(!one.has_billed(&abandoned.trip).await);
        abandoned.rider.book(one).await;
        assert_eq!(
            [status(&driven).await, status(&started).await],
            ["DRIVER_ASSIGNED", "IN_PROGRESS"]
        );
    });
}

#[test]
fn a_driver_who_cancels_a_stale_trip_causes_no_new_search() {
    simulate(1, async |world| {
        let Ride { driver, booking, trip, .. } = world.assigned_ride().await;
        world.fail_over().await;
        world.restart(world.one).await;
        driver.step(world.one, &trip, "cancel").await.ok();
        let cancelled = world.one.wait_for_status(&booking, "CANCELLED").await;
        assert!(cancelled["replaced_by"].is_null(), "{cancelled}");
    });
}

#[test]
fn a_region_that_takes_its_city_back_at_once_serves_only_new_rides() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let (bob, cat, eve) =
            tokio::join!(world.rider("bob"), world.rider("cat"), world.driver("eve"));
        let Ride { rider, driver, booking, trip } = world.assigned_ride().await;
        let lost = bob.book(one).await;
        let for_later = cat.book_for_later(one, HOUR).await;
        world.fail_over().await;
        driver.back_up(two).await;

        world.restart(one).await;
        assert_eq!(one.take_city().await, [0; 0]);
        eve.go_online(one).await.ok();
        expect_no_offer(&eve, one).await;
        assert_eq!(one.booking(&lost).await.ok()["status"], "CANCELLED");
        one.wait_for_status(&for_later, "SCHEDULED").await;
        assert_eq!(rider.cancel(one, &booking).await.redirect(), Some(2));
        driver.step(two, &trip, "start").await.ok();
        driver.step(two, &trip, "end").await.ok();
        one.wait_for_status(&booking, "COMPLETED").await;
        assert_eq!([one.has_billed(&trip).await, two.has_billed(&trip).await], [false, true]);

        // A ride from after the fence asks no other region.
        let labels = [("path", "/v1/regions/trips"), ("direction", "sent")];
        let asked = one.metric("hansom_region_bytes_total", &labels).await;
        let new = bob.book(one).await;
        let trip = eve.take_ride(one, &new).await;
        one.trip(&trip).await.ok();
        eve.drive(one, &trip, &["arrive", "start", "end"]).await;
        assert_eq!(one.metric("hansom_region_bytes_total", &labels).await, asked);
    });
}

#[test]
fn phones_bring_their_trips_back_when_the_second_region_fails_in_turn() {
    simulate(1, async |world| {
        let World { one, two, .. } = world;
        let Ride { rider, driver, booking, trip } = board_after_failover(&world).await;
        world.restart(one).await;
        world.faults.crash(two.0).await;
        assert_eq!(one.take_city().await, [2]);
        driver.back_up(one).await;
        assert_eq!(
            rider.get(one, &format!("/v1/trips/{trip}")).await.ok()["status"],
            "IN_PROGRESS"
        );

        world.restart(two).await;
        two.wait_for_move(1).await;
        assert_eq!(two.booking(&booking).await.redirect(), Some(1), "the newer fence yields");
        driver.drive(one, &trip, &["end"]).await;
        two.wait_for_status(&booking, "COMPLETED").await;
        assert_eq!([one.has_billed(&trip).await, two.has_billed(&trip).await], [true, false]);
    });
}

#[test]
fn a_lost_majority_without_a_takeover_cancels_nothing() {
    simulate(3, async |world| {
        let one = world.one;
        let (ada, dee) = tokio::join!(world.rider("ada"), world.driver("dee"));
        let booking = ada.book(one).await;
        join_all([1, 2].map(|node| world.faults.crash(node))).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(ada.get(one, &format!("/v1/bookings/{booking}")).await.json["code"], "RETRY");

        join_all([1, 2].map(|node| world.restart(Node(node)))).await;
        dee.take_ride(one, &booking).await;
    });
}
