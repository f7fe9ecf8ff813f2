//! Edge gateways, with the Rust client and with raw bytes, and phones that send the same frames.

mod listener;

use crate::support::nodes::Cluster;
use api::client::edge::{EdgeClient, EdgeError, Response};
use proto::edge::{
    self, CONNECTION_FRAME_NUMBER, FoundDriver, Frame, HEADER_BYTES, Hello, Kind, Near, PINGS_MAX,
    Pinged, Refused, Welcome,
};
use proto::record::people::vehicle::{Capabilities, VehicleType};
use proto::record::positions::cell::{Ping, PingCounts};
use proto::record::positions::pings::PING_BYTES;
use proto::{Code, DriverId, Point, WallMs};
use std::net::SocketAddr;
use std::time::Duration;
use testkit::{LatLng, Phone, SQUARE, WAIT_TIMEOUT, eventually, north_of, now_ms};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

/// Longest time until a node closes a connection that it closes at once.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

fn place((lat, lng): LatLng) -> Point {
    Point::from_degrees(lat, lng).unwrap()
}

fn ping(driver: DriverId, at: LatLng) -> Ping {
    // One millisecond later, so that it is newer than a position just sent over HTTP.
    let speed_cms = 800;
    let accuracy_m = 5;
    let at_ms = WallMs(now_ms() + 1);
    Ping {
        driver,
        point: place(at),
        heading_deg: 10,
        speed_cms,
        accuracy_m,
        at: at_ms,
        fix_age_ms: 0,
        from_tracker: false,
    }
}

/// Returns a search for all drivers within 100 m.
fn near(at: LatLng) -> Near {
    Near {
        center: place(at),
        radius_m: 100,
        max: 200,
        free_only: false,
        kind: None,
        seats: 0,
        capabilities: Capabilities::default(),
        fresh_ms: 0,
    }
}

/// Waits until exactly one driver is found at a place. The availability of a new driver arrives a
/// moment after the position.
async fn wait_for_single_driver(edge: &mut EdgeClient, at: LatLng) -> FoundDriver {
    eventually("one driver is found", async || {
        let found = edge.near(&near(at)).await.unwrap();
        assert!(found.drivers.len() <= 1, "{found:?}");
        // An owner that took longer than 200 ms is missing.
        found.drivers.first().copied().filter(|_| !found.partial)
    })
    .await
}

fn frame_of(number: u32, pings: &[Ping]) -> Vec<u8> {
    let mut frame = Vec::new();
    edge::put_pings(number, pings, &mut frame);
    frame
}

fn code_of(error: &EdgeError) -> Code {
    let EdgeError::Refused(refused) = error else { panic!("{error}") };
    assert!(!refused.detail.is_empty());
    refused.code().unwrap()
}

/// A raw connection, on which a test can send anything.
struct RawConnection(TcpStream);

impl RawConnection {
    async fn open(to: SocketAddr) -> Self {
        Self(TcpStream::connect(to).await.unwrap())
    }
    /// Opens a connection and waits for the welcome.
    async fn open_with_handshake(to: SocketAddr, token: &str) -> Self {
        let mut raw = Self::open(to).await;
        let mut hello = Vec::new();
        Hello { version: 1, token }.put(77, &mut hello);
        raw.0.write_all(&hello).await.unwrap();
        let mut welcome = [0; HEADER_BYTES + 16];
        raw.0.read_exact(&mut welcome).await.unwrap();
        let frame = Frame::first(&welcome).unwrap().unwrap();
        assert_eq!((frame.kind(), frame.number), (Ok(Kind::Welcome), 77));
        assert_eq!(Welcome::get(frame.body).unwrap().pings_max, 4_096);
        raw
    }
    /// Sends bytes. Returns everything that comes until the node closes the connection.
    async fn end(mut self, bytes: &[u8], within: Duration) -> Vec<u8> {
        // The node may close the connection before all is written.
        let _ = self.0.write_all(bytes).await;
        let mut all = Vec::new();
        let end = timeout(within, self.0.read_to_end(&mut all)).await;
        end.expect("the node closes the connection").unwrap();
        all
    }
}

/// Returns the number of each response, with its counts or the code of the refusal.
fn responses(mut bytes: &[u8]) -> Vec<(u32, Result<PingCounts, Code>)> {
    let mut all = Vec::new();
    while let Some(frame) = Frame::first(bytes).unwrap() {
        bytes = &bytes[frame.size()..];
        all.push((frame.number, decode_response(&frame)));
    }
    assert!(bytes.is_empty());
    all
}

fn decode_response(frame: &Frame<'_>) -> Result<PingCounts, Code> {
    match frame.kind().unwrap() {
        Kind::Pinged => Ok(Pinged::get(frame.body).unwrap().0),
        Kind::Refused => Err(Refused::get(frame.body).unwrap().code().unwrap()),
        other @ (Kind::Hello | Kind::Welcome | Kind::Pings | Kind::Near | Kind::Found) => {
            panic!("unexpected {other:?}")
        }
    }
}

const fn applied(applied: u32) -> PingCounts {
    PingCounts { applied, stale: 0, refused: 0, lost: 0 }
}

#[tokio::test]
async fn what_a_gateway_reports_is_found_at_every_node_once_it_is_acknowledged() {
    let cluster = Cluster::start(3, &[]).await;
    let dee = cluster.free_driver_at(1, "dee", SQUARE).await;
    let dee: DriverId = dee.parse().unwrap();
    let elsewhere = north_of(SQUARE, 20_000.0);
    for node in 1..=3_u32 {
        let mut edge = EdgeClient::connect(cluster.edge(node.into()), None).await.unwrap();
        assert_eq!(edge.welcome().node.0, u64::from(node));
        let at = north_of(elsewhere, 3_000.0 * f64::from(node));
        // The owner of the new cell may not know yet that the driver is on duty. So the driver is
        // found there a little later.
        let moved = eventually("the ping is applied", async || {
            let counts = edge.pings(&[ping(dee, at)]).await.unwrap();
            (counts == applied(1)).then(now_ms)
        });
        let moved = moved.await;
        for other in 1..=3 {
            let mut other = EdgeClient::connect(cluster.edge(other), None).await.unwrap();
            let seen = wait_for_single_driver(&mut other, at).await;
            assert_eq!((seen.driver, seen.point), (dee, place(at)));
            assert!(seen.at.0 <= moved + 1 && seen.distance_m == 0, "{seen:?}");
        }
        eventually("the driver can be matched there", async || {
            let wanted = Near { free_only: true, kind: Some(VehicleType::SEDAN), ..near(at) };
            let found = edge.near(&wanted).await.unwrap();
            (found.drivers.len() == 1).then_some(())
        })
        .await;
        let wrong = Near { kind: Some(VehicleType::BIKE), ..near(at) };
        assert_eq!(edge.near(&wrong).await.unwrap().drivers, []);
        let wrong = Near { radius_m: 0, ..near(at) };
        assert_eq!(code_of(&edge.near(&wrong).await.unwrap_err()), Code::BadRequest);
    }
    let metrics = cluster.get(1, "/metrics").await.text;
    for line in ["hansom_edge_frames_total{kind=\"pings\"}", "hansom_edge_connections"] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
}

#[tokio::test]
async fn many_frames_are_under_way_and_every_ping_is_accounted_for() {
    const FRAMES: u64 = 1_500;
    const EACH: u64 = 64;
    let cluster = Cluster::start(3, &[]).await;
    let edge = EdgeClient::connect(cluster.edge(2), None).await.unwrap();
    let (mut sender, mut receiver) = edge.split();
    let sending = tokio::spawn(async move {
        let mut numbers = Vec::new();
        for frame in 0..FRAMES {
            let metres = |driver: u64| f64::from(u32::try_from(driver % 40_000).unwrap());
            let drivers = (frame * EACH..(frame + 1) * EACH)
                .map(|driver| ping(DriverId::from_raw(driver), north_of(SQUARE, metres(driver))));
            let mut pings: Vec<Ping> = drivers.collect();
            pings.push(pings[0]); // a repetition
            numbers.push(sender.queue(&pings).await.unwrap());
        }
        sender.flush().await.unwrap();
        (sender, numbers)
    });
    let mut heard = Vec::new();
    let mut sum = PingCounts::default();
    for _ in 0..FRAMES {
        let next = timeout(WAIT_TIMEOUT, receiver.next()).await;
        let (number, response) = next.expect("a response in time").unwrap();
        let Response::Pinged(counts) = response else { panic!("{response:?}") };
        let PingCounts { applied, stale, refused, lost } = counts;
        assert_eq!(u64::from(applied + stale + refused + lost), EACH + 1);
        sum.applied += applied;
        sum.stale += stale;
        heard.push(number);
    }
    let (mut sender, sent) = sending.await.unwrap();
    assert_eq!(heard, sent, "responses come in the order of the frames");
    assert_eq!((u64::from(sum.applied), u64::from(sum.stale)), (FRAMES * EACH, FRAMES));

    // The client itself refuses more pings than WELCOME allows.
    let many = [ping(DriverId::from_raw(1), SQUARE)].repeat(PINGS_MAX + 1);
    assert!(matches!(sender.send(&many).await, Err(EdgeError::TooMany(4_097))));
    drop(receiver);
    assert!(matches!(sender.send(&[]).await, Err(EdgeError::Closed)));
}

#[tokio::test]
async fn bytes_that_no_good_gateway_sends_end_the_connection_or_just_the_frame() {
    let cluster = Cluster::start(1, &[]).await;
    let to = cluster.edge(1);
    let here = cluster.free_driver_at(1, "dee", north_of(SQUARE, 50.0)).await;
    let (a, b): (DriverId, DriverId) = (here.parse().unwrap(), DriverId::from_raw(2));
    let good = |number, driver| frame_of(number, &[ping(driver, SQUARE)]);
    let hung_up = |code| (CONNECTION_FRAME_NUMBER, Err(code));

    // One bit is flipped. The frame before is applied, but not the damaged frame and those after
    // it.
    let mut flipped = good(2, b);
    flipped[HEADER_BYTES] ^= 1;
    let from_before = ping(b, SQUARE);
    let bytes = [good(1, a), flipped, frame_of(3, &[from_before])].concat();
    let heard = RawConnection::open_with_handshake(to, "").await.end(&bytes, CLOSE_TIMEOUT).await;
    assert_eq!(responses(&heard), [(1, Ok(applied(1))), hung_up(Code::BadPeer)]);
    let mut edge = EdgeClient::connect(to, None).await.unwrap();
    let seen = wait_for_single_driver(&mut edge, SQUARE).await;
    assert_eq!((seen.driver, seen.distance_m), (a, 0));
    // If it had been applied, this would be a repetition.
    assert_eq!(edge.pings(&[from_before]).await.unwrap(), applied(1));

    let mut other_version = good(1, b);
    other_version[4] = 2;
    let mut too_long = good(1, b);
    too_long[..4].copy_from_slice(&(1_u32 << 30).to_le_bytes());
    for (bytes, code) in [(&other_version, Code::BadPeer), (&too_long, Code::TooLarge)] {
        let heard =
            RawConnection::open_with_handshake(to, "").await.end(bytes, CLOSE_TIMEOUT).await;
        assert_eq!(responses(&heard), [hung_up(code)]);
    }
    // Before HELLO, the node refuses a frame by its header, if it is longer than any HELLO.
    let longer = frame_of(1, &[ping(b, SQUARE)].repeat(147));
    let heard = RawConnection::open(to).await.end(&longer[..HEADER_BYTES], CLOSE_TIMEOUT).await;
    assert_eq!(responses(&heard), [hung_up(Code::TooLarge)]);

    // The node does not wait for a client that sends something else than HELLO, or only half of it.
    let heard = RawConnection::open(to).await.end(&good(1, b), CLOSE_TIMEOUT).await;
    assert_eq!(responses(&heard), [hung_up(Code::BadRequest)]);
    let heard = RawConnection::open(to).await.end(&good(1, b)[..20], CLOSE_TIMEOUT).await;
    assert_eq!(responses(&heard), [hung_up(Code::BadRequest)]);

    // Whole frames with invalid contents are refused, and the connection stays open.
    let mut strange = Vec::new();
    edge::put(Kind::Found, 5, &mut strange, |_| {});
    edge::put(Kind::Pings, 6, &mut strange, |to| to.resize(to.len() + PING_BYTES - 1, 0));
    let many = PING_BYTES * (PINGS_MAX + 1);
    edge::put(Kind::Pings, 7, &mut strange, |to| to.resize(to.len() + many, 0));
    edge::put(Kind::Pings, 8, &mut strange, |to| {
        let now_here = frame_of(0, &[ping(b, SQUARE), ping(b, north_of(SQUARE, 1.0))]);
        to.extend_from_slice(&now_here[HEADER_BYTES..]);
        let second = to.len() - PING_BYTES;
        to[second + 8..second + 12].copy_from_slice(&i32::MAX.to_le_bytes()); // an invalid place
    });
    let mut raw = RawConnection::open_with_handshake(to, "").await;
    raw.0.write_all(&[strange, good(9, a)].concat()).await.unwrap();
    raw.0.shutdown().await.unwrap();
    let heard = responses(&raw.end(&[], CLOSE_TIMEOUT).await);
    let bad = |number, code| (number, Err(code));
    assert_eq!(heard[..2], [bad(5, Code::BadRequest), bad(6, Code::BadRequest)]);
    assert_eq!(heard[2], bad(7, Code::TooLarge));
    assert_eq!(heard[3], (8, Ok(PingCounts { refused: 1, ..applied(1) })));
    assert_eq!(heard[4], (9, Ok(applied(1))));
    assert_eq!(heard.len(), 5, "{heard:?}");
}

#[tokio::test]
async fn a_phone_sends_the_same_frames_on_its_socket() {
    let (cluster, _) = Cluster::with_riders().await;
    let driver = cluster.driver_at(1, "dee").await;
    let dee: DriverId = driver.parse().unwrap();
    let mut phone = cluster.phone(2, &driver).await;
    let at = north_of(SQUARE, 50_000.0);
    let pinged = async |phone: &mut Phone, number: u32, pings: &[Ping]| {
        phone.send(Message::binary(frame_of(number, pings))).await;
        let message = phone.frame().await;
        let frame = Frame::first(&message).unwrap().unwrap();
        assert_eq!((frame.number, frame.size()), (number, message.len()));
        decode_response(&frame)
    };
    let own = ping(dee, at);
    assert_eq!(pinged(&mut phone, 7, &[own, own]).await, Ok(PingCounts { stale: 1, ..applied(1) }));
    let mut edge = EdgeClient::connect(cluster.edge(3), None).await.unwrap();
    assert_eq!(wait_for_single_driver(&mut edge, at).await.driver, dee);

    let foreign = ping(DriverId::from_raw(1), at);
    assert_eq!(pinged(&mut phone, 8, &[own, foreign]).await, Err(Code::Forbidden));
    assert_eq!(pinged(&mut phone, 9, &[own; 101]).await, Err(Code::TooLarge));
    // A phone may send four frames of a hundred pings at once. Then it has to wait.
    let mut refused = None;
    for number in 10..20 {
        if let Err(code) = pinged(&mut phone, number, &[own; 100]).await {
            refused = Some(code);
            break;
        }
    }
    assert_eq!(refused, Some(Code::RateLimited));
    // Binary data that is no frame gets the same response as an invalid text.
    for message in [frame_of(1, &[own])[..40].to_vec(), frame_of(1, &[own]).repeat(2)] {
        phone.send(Message::binary(message)).await;
        assert_eq!(phone.wait_for("error").await["code"], "BAD_REQUEST");
    }
}
