//! A queue zone at an airport. Drivers get offers in the order of their arrival, whichever node
//! dies meanwhile.

use crate::support::commands::run;
use crate::support::nodes::{Cluster, hansom};
use crate::support::people::Caller;
use proto::ZoneId;
use serde_json::{Value, json};
use testkit::{LatLng, SQUARE, booking_body, eventually, north_of};

/// Distance from the middle of a zone to its sides, in metres.
const REACH_M: f64 = 200.0;
/// Offers expire soon, but not before the drivers of a slow machine respond to theirs.
const SHORT_OFFER_FLAGS: &[&str] =
    &["--set=policy.offer_ttl_ms=8000", "--set=policy.offer_shown_ms=2500"];

fn zone(name: &str, middle: LatLng, grace_s: u32) -> Value {
    let north = north_of(middle, REACH_M);
    let south = north_of(middle, -REACH_M);
    let east = REACH_M / 84_000.0;
    let corner = |(lat, lng): LatLng, east: f64| json!({ "lat": lat, "lng": lng + east });
    let ring =
        [corner(north, -east), corner(north, east), corner(south, east), corner(south, -east)];
    json!({ "name": name, "ring": ring, "grace_s": grace_s })
}

struct Airport {
    cluster: Cluster,
    middle: LatLng,
    id: String,
    /// The drivers who should wait, in their order.
    order: Vec<String>,
}

impl Airport {
    /// Starts nodes that all have the zone of an airport. `tracker_owns` selects its middle:
    /// whether the node that keeps the queue also owns the cell of the zone.
    async fn open(nodes: u64, grace_s: u32, holder_owns: bool, flags: &[&str]) -> Self {
        let cluster = Cluster::start(nodes, flags).await;
        // Another node would keep the queue after its partition has moved.
        cluster.wait_until_balanced().await;
        let id = ZoneId::of_name("airport").to_string();
        let holder = cluster.owner(&id).await;
        let mut middle = SQUARE;
        for step in 1..200 {
            middle = north_of(SQUARE, f64::from(step) * 5_000.0);
            let owner = cluster.owner(&format!("{},{}", middle.0, middle.1)).await;
            if (owner == holder) == holder_owns {
                break;
            }
        }
        let known = cluster.get(1, "/v1/zones").await.expect(200).json["version"].clone();
        let body = json!({ "version": known, "zones": [zone("airport", middle, grace_s)] });
        let set = cluster.request(nodes, "PUT /v1/zones").json(&body).send().await.expect(200);
        assert_eq!(set.json["zones"][0]["zone_id"], id);
        let airport = Self { cluster, middle, id, order: Vec::new() };
        airport.is_known().await;
        airport
    }

    async fn is_known(&self) {
        for node in self.cluster.running() {
            eventually("the node has the zone", async || {
                let zones = self.cluster.get(node, "/v1/zones").await.expect(200).json;
                (zones["zones"].as_array()?.len() == 1).then_some(())
            })
            .await;
        }
    }

    /// Registers a driver on duty, far away.
    async fn driver(&self, home: u64, name: &str) -> String {
        let driver = self.cluster.driver_at(home, name).await;
        let online = format!("/v1/drivers/{driver}/online");
        self.cluster.post(&online, Caller::Nobody, &json!({})).await.expect(200);
        driver
    }

    /// A driver arrives, and waits at the end of the queue.
    async fn join_queue(&mut self, driver: &str) {
        self.cluster.ping(driver, self.middle).await;
        self.order.push(driver.to_owned());
        self.is_in_order().await;
    }

    async fn queue(&self) -> Vec<String> {
        let path = format!("/v1/zones/{}/queue", self.id);
        let queue = self.cluster.get(self.cluster.any(), &path).await.expect(200);
        let drivers = queue.json["drivers"].as_array().unwrap();
        drivers.iter().map(|one| one["driver_id"].as_str().unwrap().to_owned()).collect()
    }

    /// Waits until exactly the expected drivers wait, in their order. Two of them may never be seen
    /// in another order.
    async fn is_in_order(&self) {
        eventually(&format!("the queue is {:?}", self.order), async || {
            let seen = self.queue().await;
            let place = |driver: &String| self.order.iter().position(|it| it == driver);
            let places: Vec<usize> = seen.iter().filter_map(place).collect();
            assert!(places.is_sorted(), "{seen:?}, and not {:?}", self.order);
            (seen == self.order).then_some(())
        })
        .await;
    }

    /// Waits until the queue has the expected order.
    async fn wait_for_queue_order(&self) {
        eventually(&format!("the queue becomes {:?}", self.order), async || {
            (self.queue().await == self.order).then_some(())
        })
        .await;
    }

    async fn ping_all(&self) {
        for driver in &self.order {
            self.cluster.ping(driver, self.middle).await;
        }
    }

    /// Books a ride there, and checks that the first driver gets the offer.
    async fn goes_to_the_first(&self, rider: &str, at: LatLng) -> (String, String) {
        let booking = self.cluster.book(rider, at).await;
        let first = &self.order[0];
        let offer = self.cluster.wait_for_offer(first).await;
        assert_eq!(offer["booking_id"], booking, "{first} has an offer of another booking");
        let made = self.cluster.get(self.cluster.any(), &format!("/v1/bookings/{booking}")).await;
        assert_eq!(made.json["offers"][0]["driver_id"], **first, "{}", made.text);
        (booking, offer["offer_id"].as_str().unwrap().to_owned())
    }

    /// The first driver accepts a booking, and leaves the queue.
    async fn first_driver_accepts(&mut self, rider: &str) {
        let at = north_of(self.middle, -REACH_M * 0.9);
        self.goes_to_the_first(rider, at).await;
        let driver = self.order.remove(0);
        let trip = self.cluster.accept(&driver).await;
        self.cluster.step(&driver, &trip, &["arrive", "start"]).await;
        self.is_in_order().await;
    }

    async fn restart(&mut self, node: u64) {
        self.cluster.restart(node).await;
        self.cluster.wait_until_balanced().await;
        self.is_known().await;
        self.ping_all().await;
        self.is_in_order().await;
    }
}

#[tokio::test]
async fn the_order_of_a_queue_is_that_of_arrival_whichever_node_dies_and_the_first_is_asked_first()
{
    let mut airport = Airport::open(3, 120, false, &[]).await;
    let mut drivers = Vec::new();
    for n in 0..9 {
        drivers.push(airport.driver(1 + n % 3, &format!("dee {n}")).await);
    }
    let mut riders = Vec::new();
    for n in 0..5 {
        riders.push(airport.cluster.rider_at(1 + n % 3, &format!("ada {n}")).await);
    }
    for driver in &drivers[..3] {
        airport.join_queue(driver).await;
    }

    // The node that keeps the queue dies. One driver arrives before another node keeps it, and two
    // more after the first is listed. If several arrive while their own partitions have no leader,
    // the order is that in which they become known to be on duty.
    let holder = airport.cluster.owner(&airport.id).await;
    airport.cluster.kill(holder);
    for driver in &drivers[3..6] {
        airport.join_queue(driver).await;
    }
    airport.first_driver_accepts(&riders[0]).await;
    airport.restart(holder).await;

    // The owner of the zone's cell dies. No driver is found until the next position is sent. The
    // last driver in the queue sends theirs first.
    let cell = format!("{},{}", airport.middle.0, airport.middle.1);
    let owner = airport.cluster.owner(&cell).await;
    airport.cluster.kill(owner);
    for driver in airport.order.iter().rev() {
        airport.cluster.ping(driver, airport.middle).await;
    }
    airport.first_driver_accepts(&riders[1]).await;
    airport.join_queue(&drivers[6]).await;
    airport.restart(owner).await;

    // A driver declines an offer, and then the node that keeps the queue dies. The decline is not
    // lost.
    let at = airport.middle;
    let (_, offer) = airport.goes_to_the_first(&riders[2], at).await;
    let first = airport.order.remove(0);
    let decline = format!("/v1/offers/{offer}/decline");
    airport.cluster.post(&decline, Caller::Driver(&first), &json!({})).await.expect(200);
    let holder = airport.cluster.owner(&airport.id).await;
    airport.cluster.kill(holder);
    airport.order.push(first);
    let second = airport.order[0].clone();
    let trip = airport.cluster.accept(&second).await;
    airport.order.remove(0);
    airport.wait_for_queue_order().await;
    airport.restart(holder).await;
    airport.join_queue(&drivers[7]).await;
    airport.first_driver_accepts(&riders[3]).await;

    // All nodes die at once.
    airport.cluster.kill_and_restart_all().await;
    airport.is_known().await;
    airport.is_in_order().await;
    airport.join_queue(&drivers[8]).await;
    airport.first_driver_accepts(&riders[4]).await;
    airport.cluster.step(&second, &trip, &["start", "end"]).await;
    airport.cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "one scenario, in the order of its steps")]
async fn a_driver_away_for_a_moment_keeps_the_place_but_not_after_a_refusal_or_a_stop() {
    let grace_s = 15;
    let mut airport = Airport::open(1, grace_s, true, SHORT_OFFER_FLAGS).await;
    let mut drivers = Vec::new();
    for n in 0..4 {
        let driver = airport.driver(1, &format!("dee {n}")).await;
        airport.join_queue(&driver).await;
        drivers.push(driver);
    }
    let [ann, ben, cem, dan] = &drivers[..] else { panic!("four") };
    let place = async |driver: &str| {
        let path = format!("/v1/drivers/{driver}/queue");
        airport.cluster.get(1, &path).await
    };
    let of_ben = place(ben).await.expect(200).json;
    assert_eq!((&of_ben["place"], &of_ben["of"]), (&json!(2), &json!(4)), "{of_ben}");

    // Ann drives around the block. She gets no offer meanwhile, and has her place when she is back.
    let street = north_of(airport.middle, REACH_M * 1.5);
    airport.cluster.ping(ann, street).await;
    let rider = airport.cluster.rider_at(1, "ada").await;
    let booking = eventually("ann is outside, and ben gets the offer", async || {
        let booking = airport.cluster.book(&rider, airport.middle).await;
        let offered = eventually("one of them gets the offer", async || {
            for driver in [ann, ben] {
                let offers = airport.cluster.get(1, &format!("/v1/drivers/{driver}/offers")).await;
                if offers.json["offers"][0]["booking_id"] == *booking {
                    return Some(driver);
                }
            }
            None
        })
        .await;
        if offered == ben {
            return Some(booking);
        }
        let cancel = format!("/v1/bookings/{booking}/cancel");
        airport.cluster.post(&cancel, Caller::Rider(&rider), &json!({})).await.expect(200);
        None
    })
    .await;
    airport.cluster.ping(ann, airport.middle).await;
    airport.is_in_order().await;

    // Ben lets the offer expire, and becomes the last. Ann is back, and gets the offer of the
    // booking.
    airport.order = [ann, cem, dan, ben].map(Clone::clone).into();
    airport.wait_for_queue_order().await;
    let offer = airport.cluster.wait_for_offer(ann).await;
    assert_eq!(offer["booking_id"], booking);
    let cancel = format!("/v1/bookings/{booking}/cancel");
    airport.cluster.post(&cancel, Caller::Rider(&rider), &json!({})).await.expect(200);
    airport.is_in_order().await;

    // A booking from across the street goes to a car on the street, though the queue is near.
    let eve = airport.cluster.free_driver_at(1, "eve", north_of(street, 900.0)).await;
    let booking = airport.cluster.book(&rider, street).await;
    let offer = airport.cluster.wait_for_offer(&eve).await;
    assert_eq!(offer["booking_id"], booking);
    let told = airport.cluster.get(1, &format!("/v1/bookings/{booking}/explain")).await;
    assert!(told.text.contains("\"QUEUE\""), "{}", told.text);
    airport
        .cluster
        .post(&format!("/v1/bookings/{booking}/cancel"), Caller::Rider(&rider), &json!({}))
        .await;

    // Cem goes off duty. Dan leaves for good, and comes back at the end of the queue.
    airport.cluster.post(&format!("/v1/drivers/{cem}/offline"), Caller::Nobody, &json!({})).await;
    airport.order = [ann, dan, ben].map(Clone::clone).into();
    airport.is_in_order().await;
    airport.cluster.ping(dan, street).await;
    airport.order = [ann, ben].map(Clone::clone).into();
    eventually("dan's place is lost", async || {
        airport.ping_all().await;
        (airport.queue().await == airport.order).then_some(())
    })
    .await;
    place(dan).await.problem(404, "NOT_QUEUED");
    airport.join_queue(dan).await;

    // An SUV is needed. No driver in the queue has one, so a car from outside gets the offer.
    let suv = json!({ "name": "sue", "vehicle": { "type": "SUV" }, "kyc_verified": true });
    let sue = airport
        .cluster
        .post("/v1/drivers", Caller::Nobody, &suv)
        .await
        .expect(201)
        .text("driver_id");
    airport.cluster.post(&format!("/v1/drivers/{sue}/online"), Caller::Nobody, &json!({})).await;
    airport.cluster.ping(&sue, north_of(street, 300.0)).await;
    let mut body = booking_body(airport.middle);
    body["vehicle_type"] = json!("SUV");
    let rider = airport.cluster.rider_at(1, "bob").await;
    airport.cluster.post("/v1/bookings", Caller::Rider(&rider), &body).await.expect(201);
    airport.cluster.wait_for_offer(&sue).await;

    // The command for operators shows the queue. Then the zone is deleted.
    let listener = format!("http://{}", airport.cluster.http(1));
    let zones = async |words: &[&str]| {
        let mut command = hansom();
        command.arg("zones").args(words).args(["--json", "--node", &listener]);
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 0, "{stderr}");
        serde_json::from_str::<Value>(&out).unwrap()
    };
    let shown = zones(&["queue", "airport"]).await;
    let shown: Vec<&str> = shown["drivers"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|it| it["driver_id"].as_str())
        .collect();
    assert_eq!(shown, airport.order);
    let mut unknown = hansom();
    unknown.args(["zones", "queue", "harbour", "--node", &listener]);
    let (status, _, stderr) = run(unknown).await;
    assert!(status == 1 && stderr.contains("hansom zones lists all zones"), "{stderr}");
    let metrics = airport.cluster.get(1, "/metrics").await.expect(200).text;
    assert!(metrics.contains("hansom_queued_drivers 3"), "{metrics}");
    let none = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(none.path(), "[]").unwrap();
    let set = zones(&["set", &none.path().to_string_lossy()]).await;
    assert_eq!((&set["version"], &set["zones"]), (&json!(2), &json!([])));
    eventually("no driver waits there any more", async || {
        let metrics = airport.cluster.get(1, "/metrics").await.expect(200).text;
        metrics.contains("hansom_queued_drivers 0").then_some(())
    })
    .await;
    let rider = airport.cluster.rider_at(1, "cat").await;
    airport.cluster.book(&rider, airport.middle).await;
    eventually("drivers nearby get offers again", async || {
        for driver in [ann, ben, dan] {
            let offers = airport.cluster.get(1, &format!("/v1/drivers/{driver}/offers")).await;
            if offers.json["offers"][0].is_object() {
                return Some(());
            }
        }
        None
    })
    .await;
}
