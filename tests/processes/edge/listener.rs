//! Access to the edge listener: which clients may connect, for how long, and what each may send.

use super::{CLOSE_TIMEOUT, RawConnection, applied, code_of, frame_of, near, ping, responses};
use crate::support::nodes::Cluster;
use crate::support::tokens::{self, Issuer};
use api::client::edge::{EdgeClient, EdgeError, Response};
use proto::edge::{self, CONNECTION_FRAME_NUMBER, HEADER_BYTES, Hello, Kind, Refused};
use proto::{Code, DriverId, RiderId};
use std::time::Duration;
use testkit::{SQUARE, WAIT_TIMEOUT, eventually};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

#[tokio::test]
async fn the_token_decides_which_drivers_a_connection_may_report() {
    let issuer = Issuer::new();
    let cluster = tokens::cluster(&issuer).await;
    let to = cluster.edge(cluster.any());
    let dee = DriverId::of_name("dee");
    let eve = DriverId::of_name("eve");
    let of_dee = issuer.token("driver", Some(&dee.to_string()));
    let of_ada = issuer.token("rider", Some(&RiderId::of_name("ada").to_string()));
    let gateway = issuer.token("gateway", None);

    for bad in [None, Some("nonsense"), Some(&of_dee[..of_dee.len() - 2])] {
        let refused = EdgeClient::connect(to, bad).await.unwrap_err();
        assert_eq!(code_of(&refused), Code::Unauthenticated, "{bad:?}");
    }
    let mut edge = EdgeClient::connect(to, Some(&of_dee)).await.unwrap();
    let both = [ping(dee, SQUARE), ping(eve, SQUARE)];
    assert_eq!(code_of(&edge.pings(&both).await.unwrap_err()), Code::Forbidden);
    // If any part had been applied, this would be a repetition.
    assert_eq!(edge.pings(&both[..1]).await.unwrap(), applied(1));
    assert_eq!(code_of(&edge.near(&near(SQUARE)).await.unwrap_err()), Code::Forbidden);
    let refused = EdgeClient::connect(to, Some(&of_ada)).await.unwrap_err();
    assert_eq!(code_of(&refused), Code::Forbidden);
    let mut edge = EdgeClient::connect(to, Some(&gateway)).await.unwrap();
    assert_eq!(edge.pings(&both[1..]).await.unwrap(), applied(1));
    edge.near(&near(SQUARE)).await.unwrap();
}

#[tokio::test]
async fn a_driver_has_two_connections_and_sends_what_a_phone_sends() {
    let issuer = Issuer::new();
    let cluster = tokens::cluster(&issuer).await;
    let to = cluster.edge(cluster.any());
    let dee = DriverId::of_name("dee");
    let of_dee = issuer.token("driver", Some(&dee.to_string()));
    let edge = EdgeClient::connect(to, Some(&of_dee)).await.unwrap();
    assert_eq!(edge.welcome().pings_max, 100);
    let mut second = EdgeClient::connect(to, Some(&of_dee)).await.unwrap();
    let third = EdgeClient::connect(to, Some(&of_dee)).await.unwrap_err();
    assert_eq!(code_of(&third), Code::Overloaded);

    // The rate limit of a driver counts pings, over both connections.
    let (mut sender, mut receiver) = edge.split();
    let many = |count| frame_of(9, &[ping(dee, SQUARE)].repeat(count));
    sender.send_encoded(&many(101), 1).await.unwrap();
    let (_, response) = receiver.next().await.unwrap();
    let Response::Refused(refused) = response else { panic!("{response:?}") };
    assert_eq!(refused.code(), Some(Code::TooLarge));
    let mut taken = 0;
    let refused = loop {
        sender.send_encoded(&many(100), 1).await.unwrap();
        match receiver.next().await.unwrap() {
            (9, Response::Pinged(_)) if taken < 8 => taken += 1,
            (9, Response::Refused(refused)) => break refused,
            other => panic!("{other:?} after {taken}"),
        }
    };
    assert!(taken >= 4, "{taken}");
    assert_eq!(refused.code(), Some(Code::RateLimited));
    assert!(refused.retry_after_ms > 0, "{refused:?}");
    let full = [ping(dee, SQUARE)].repeat(100);
    assert_eq!(code_of(&second.pings(&full).await.unwrap_err()), Code::RateLimited);

    // A closed connection makes room for another.
    drop((sender, receiver));
    eventually("dee can connect again", async || EdgeClient::connect(to, Some(&of_dee)).await.ok())
        .await;
}

#[tokio::test]
async fn unauthenticated_connections_evict_no_gateway_and_a_full_listener_refuses() {
    /// One client's share of the 256 connections.
    const PLACES: usize = 224;
    let cluster = Cluster::start(1, &[]).await;
    let to = cluster.edge(1);
    let open = async |count: usize| {
        let line = format!("hansom_edge_connections {count}");
        cluster.get(1, "/metrics").await.text.lines().any(|each| each == line).then_some(())
    };
    // Three times as many handshakes as the node accepts at once. A silent one may last two
    // seconds.
    let mut strangers = Vec::new();
    for _ in 0..200 {
        let mut raw = RawConnection::open(to).await;
        raw.0.write_all(&frame_of(1, &[])[..HEADER_BYTES / 2]).await.unwrap();
        strangers.push(raw);
    }
    let first = EdgeClient::connect(to, None).await.expect("silent connections give way");
    eventually("there is one place taken", async || open(1).await).await;
    let mut guests = Vec::new();
    for _ in 1..PLACES {
        guests.push(RawConnection::open_with_handshake(to, "").await);
    }
    let late = EdgeClient::connect(to, None).await.unwrap_err();
    assert_eq!(code_of(&late), Code::Overloaded);
    let EdgeError::Refused(Refused { retry_after_ms: 1.., .. }) = late else { panic!("{late}") };
    drop(first);
    let again = eventually("a place is free", async || EdgeClient::connect(to, None).await.ok());
    let again = again.await;
    drop((guests, strangers, again));
    eventually("all places are free", async || open(0).await).await;
}

#[tokio::test]
async fn what_comes_with_hello_gets_a_response_at_once() {
    let cluster = Cluster::start(1, &[]).await;
    let mut attempt = 0;
    // A node that reads again before it responds would always wait a second, since no more bytes
    // come.
    eventually("a response comes within 800 ms", async || {
        attempt += 1;
        let mut bytes = Vec::new();
        Hello { version: 1, token: "" }.put(1, &mut bytes);
        bytes.extend(frame_of(2, &[ping(DriverId::from_raw(attempt), SQUARE)]));
        let mut raw = RawConnection::open(cluster.edge(1)).await;
        raw.0.write_all(&bytes).await.unwrap();
        let mut heard = [0; 2 * (HEADER_BYTES + 16)];
        let quick = timeout(Duration::from_millis(800), raw.0.read_exact(&mut heard)).await;
        quick.ok()?.unwrap();
        assert_eq!(responses(&heard[HEADER_BYTES + 16..]), [(2, Ok(applied(1)))]);
        Some(())
    })
    .await;
}

#[tokio::test]
async fn a_connection_ends_with_its_token() {
    let issuer = Issuer::new();
    let cluster = tokens::cluster(&issuer).await;
    let frame = frame_of(1, &[ping(DriverId::from_raw(1), SQUARE)]);
    let raw =
        RawConnection::open_with_handshake(cluster.edge(1), &issuer.token_for(5, "gateway", None))
            .await;
    let heard = raw.end(&frame, WAIT_TIMEOUT).await;
    let end = (CONNECTION_FRAME_NUMBER, Err(Code::Unauthenticated));
    assert_eq!(responses(&heard), [(1, Ok(applied(1))), end]);
}

#[tokio::test]
async fn a_connection_of_which_nothing_is_taken_ends_also_if_it_is_not_silent() {
    // The machine may pause for two seconds. A good connection is then silent for as long.
    let cluster = Cluster::start(1, &["--edge-idle-ms=4000"]).await;
    let to = cluster.edge(1);
    let mut strange = Vec::new();
    edge::put(Kind::Found, 5, &mut strange, |_| {});
    let silent = async {
        let half = &frame_of(1, &[])[..HEADER_BYTES - 1];
        RawConnection::open_with_handshake(to, "").await.end(half, CLOSE_TIMEOUT).await
    };
    let refused = async {
        let RawConnection(stream) = RawConnection::open_with_handshake(to, "").await;
        let (read, mut write) = stream.into_split();
        let speaking = tokio::spawn(async move {
            while write.write_all(&strange).await.is_ok() {
                sleep(Duration::from_millis(200)).await;
            }
        });
        let mut heard = Vec::new();
        let end = timeout(CLOSE_TIMEOUT, { read }.read_to_end(&mut heard)).await;
        end.expect("the node closes the connection").unwrap();
        speaking.abort();
        heard
    };
    // Frames without pings keep a connection open.
    let alive = async {
        let mut edge = EdgeClient::connect(to, None).await.unwrap();
        for _ in 0..30 {
            assert_eq!(edge.pings(&[]).await.unwrap(), applied(0));
            sleep(Duration::from_millis(200)).await;
        }
    };
    let (silent, refused, ()) = tokio::join!(silent, refused, alive);
    let end = (CONNECTION_FRAME_NUMBER, Err(Code::BadRequest));
    assert_eq!(responses(&silent), [end]);
    let refused = responses(&refused);
    assert_eq!((refused.first(), refused.last()), (Some(&(5, end.1)), Some(&end)));
}
