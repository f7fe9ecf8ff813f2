//! Two drivers accept one booking at a real cluster: in one order, in the other order, and at once.
//! `sim/cluster/tests/it/races.rs` runs this race and five others many times.

use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{Request, Response, SQUARE, north_of};

/// How the two requests of a race are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    FirstWins,
    SecondWins,
    AtOnce,
}

/// Both orders, and at once twice, since the winner is random then.
const ORDERS: [Order; 4] = [Order::FirstWins, Order::SecondWins, Order::AtOnce, Order::AtOnce];

/// Returns the result of a request: `ok` or an error code.
fn outcome(response: &Response) -> String {
    let code = response.json["code"].as_str().map(str::to_owned);
    code.unwrap_or_else(|| if response.status < 300 { "ok".into() } else { response.text.clone() })
}

/// Sends two requests that exclude each other. Fails unless one is served, and the other is refused
/// with its code in `lost`: `(code of the first, code of the second)`.
async fn race(
    order: Order,
    first: Request,
    second: Request,
    lost: (&str, &str),
) -> (Response, Response) {
    let (first, second) = match order {
        Order::FirstWins => {
            let first = first.send().await;
            (first, second.send().await)
        }
        Order::SecondWins => {
            let second = second.send().await;
            (first.send().await, second)
        }
        Order::AtOnce => tokio::join!(first.send(), second.send()),
    };
    let ended = (outcome(&first), outcome(&second));
    let first_won = ("ok", lost.1);
    let second_won = (lost.0, "ok");
    let legal: &[(&str, &str)] = match order {
        Order::FirstWins => &[first_won],
        Order::SecondWins => &[second_won],
        Order::AtOnce => &[first_won, second_won],
    };
    assert!(legal.contains(&(&ended.0, &ended.1)), "{order:?}: {ended:?}");
    (first, second)
}

async fn go_offline(cluster: &Cluster, driver: &str) {
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "current_trip_id", Value::Null).await;
    let path = format!("/v1/drivers/{driver}/offline");
    cluster.post(&path, Caller::Nobody, &json!({})).await.expect(200);
}

#[tokio::test]
async fn race_d_of_two_drivers_who_accept_one_has_the_ride() {
    let cluster = Cluster::start(3, &["--set=policy.max_offers_per_attempt=2"]).await;
    for (n, order) in ORDERS.into_iter().enumerate() {
        let near = cluster.free_driver_at(1, &format!("dee {n}"), SQUARE).await;
        let far = cluster.free_driver_at(3, &format!("dan {n}"), north_of(SQUARE, 200.0)).await;
        let rider = cluster.rider_at(2, &format!("ada {n}")).await;
        let booking = cluster.book(&rider, SQUARE).await;
        let accept = async |driver: &str| {
            let offer = cluster.wait_for_offer(driver).await;
            let body = json!({ "offer_id": offer["offer_id"] });
            cluster
                .request(cluster.any(), "POST /v1/trips/accept")
                .driver(driver)
                .key("yes")
                .json(&body)
        };
        let one = accept(&near).await;
        let two = accept(&far).await;
        let (one, two) = race(order, one, two, ("OFFER_TAKEN", "OFFER_TAKEN")).await;
        let (winner, trip, loser) =
            if one.status == 201 { (&near, one, &far) } else { (&far, two, &near) };
        let path = format!("/v1/drivers/{loser}");
        cluster.wait_for_field(&path, "can_accept_bookings", true).await;
        let found = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await.json;
        assert_eq!((&found["status"], &found["driver_id"]), (&json!("ASSIGNED"), &json!(winner)));
        let trip = trip.text("trip_id");
        cluster.step(winner, &trip, &["start", "end"]).await;
        go_offline(&cluster, &near).await;
        go_offline(&cluster, &far).await;
    }
}
