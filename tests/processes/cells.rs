//! Cells that lose their owner, cells with copies, and counts by area.

use crate::support::nodes::Cluster;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use testkit::{SQUARE, eventually, north_of};
use tokio::time::sleep;

/// Number of cars around the square, all within reach of one r8 cell.
const CARS: usize = 8;
/// Interval between two positions of a car.
const PING_INTERVAL: Duration = Duration::from_millis(200);

struct ParkedFleet {
    cluster: Cluster,
    cars: Vec<String>,
}

impl ParkedFleet {
    async fn of(flags: &[&str]) -> Self {
        Self::in_cluster(Cluster::start(3, flags).await).await
    }

    async fn in_cluster(cluster: Cluster) -> Self {
        let mut cars = Vec::new();
        for n in 0..CARS {
            let at = north_of(SQUARE, n as f64 * 10.0);
            cars.push(cluster.free_driver_at(1 + n as u64 % 3, &format!("rank {n}"), at).await);
        }
        Self { cluster, cars }
    }

    async fn owner(&self) -> u64 {
        self.cluster.owner(&format!("{},{}", SQUARE.0, SQUARE.1)).await
    }

    async fn ping(&self) {
        for (n, car) in self.cars.iter().enumerate() {
            self.cluster.ping(car, north_of(SQUARE, n as f64 * 10.0)).await;
        }
    }

    /// Returns how many cars a node finds, and whether its response is complete.
    async fn count_found(&self, node: u64) -> (usize, bool) {
        let path = format!("/v1/nearby?lat={}&lng={}&radius_m=500&limit=50", SQUARE.0, SQUARE.1);
        let found = self.cluster.get(node, &path).await.expect(200).json;
        let seen = found["drivers"].as_array().map_or(&[][..], Vec::as_slice);
        let ids: BTreeSet<&str> = seen.iter().filter_map(|one| one["driver_id"].as_str()).collect();
        let known = self.cars.iter().filter(|car| ids.contains(car.as_str())).count();
        (known, found["partial"] == Value::Bool(false))
    }
}

#[tokio::test]
async fn without_copies_cars_are_found_and_matched_one_ping_after_their_cells_owner_died() {
    let mut rank = ParkedFleet::of(&["--cell-replicas", "1"]).await;
    let owner = rank.owner().await;
    let other = 1 + owner % 3;
    let rider = rank.cluster.rider_at(other, "ada").await;
    rank.cluster.kill(owner);
    // The booking does not wait for the cell. It is made now, and gets a car when there is one.
    let booking = rank.cluster.book(&rider, SQUARE).await;
    eventually("all cars are found again", async || {
        rank.ping().await;
        sleep(PING_INTERVAL).await;
        (rank.count_found(other).await == (CARS, true)).then_some(())
    })
    .await;
    eventually("the booking is offered to a driver", async || {
        rank.ping().await;
        let path = format!("/v1/bookings/{booking}/explain");
        let told = rank.cluster.get(other, &path).await;
        let attempts = told.json["dispatch_attempts"].as_array().cloned().unwrap_or_default();
        (told.status == 200 && attempts.iter().any(|one| one["offers_created"].as_u64() > Some(0)))
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn with_copies_nobody_is_out_of_sight_while_the_owner_stands_still() {
    // A search waits 200 ms for an owner. If a node has no CPU core for longer, the response is
    // partial.
    let cluster = Cluster::start_alone(3, &[]).await;
    let mut rank = ParkedFleet::in_cluster(cluster).await;
    let owner = rank.owner().await;
    let others = [1 + owner % 3, 1 + (owner + 1) % 3];
    // Copies are used only after they have existed for five seconds.
    for _ in 0..30 {
        rank.ping().await;
        sleep(PING_INTERVAL).await;
    }
    // One node reads its own copy. The other one sends backup requests: early if its searches have
    // earned that, and else after the owner's timeout.
    for _ in 0..220 {
        assert_eq!(rank.count_found(others[0]).await.0, CARS);
    }
    rank.ping().await;
    rank.cluster.pause(owner);
    let mut looks = Vec::new();
    for look in 0..12 {
        looks.push(rank.count_found(others[look % 2]).await);
        sleep(Duration::from_millis(80)).await;
    }
    rank.cluster.resume(owner);
    assert_eq!(looks, [(CARS, true); 12], "before and after the failure was detected");
    let mut won = 0;
    for node in others {
        won += rank.cluster.metric(node, "hansom_hedges_won_total").await;
    }
    assert!(won >= 1, "{won} responses came from copies");
}

#[tokio::test]
async fn drivers_and_bookings_are_counted_by_area() {
    let rank = ParkedFleet::of(&[]).await;
    let rider = rank.cluster.rider_at(1, "ada").await;
    rank.cluster.book(&rider, SQUARE).await;
    let path = format!("/v1/supply?lat={}&lng={}&rings=1", SQUARE.0, SQUARE.1);
    eventually("the booking's driver is busy", async || {
        let found = rank.cluster.get(rank.cluster.any(), &path).await.expect(200).json;
        // An owner that took longer than 200 ms is missing.
        (found["partial"] == false).then_some(())?;
        let areas = found["areas"].as_array().unwrap().clone();
        assert!(areas.iter().all(|area| area["vehicle_type"] == "SEDAN"), "{areas:?}");
        let sum = |field: &str| areas.iter().filter_map(|area| area[field].as_u64()).sum::<u64>();
        // A cell with a new owner first queries the partitions of its drivers for their
        // availability.
        let all = sum("active_drivers") == CARS as u64;
        let busy: f64 = areas
            .iter()
            .filter_map(|area| {
                Some(area["busy_ratio"].as_f64()? * area["active_drivers"].as_f64()?)
            })
            .sum();
        (all && sum("bookings_5m") == 1 && (busy - 1.0).abs() < 1e-6).then_some(())
    })
    .await;
    let path = format!("/v1/supply?lat={}&lng={}&rings=6", SQUARE.0, SQUARE.1);
    assert_eq!(rank.cluster.get(1, &path).await.status, 400);
}
