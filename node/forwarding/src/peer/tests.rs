//! Tests of the pool, its lanes and the ledger's frames over a network of pipes, in paused time.
//! What takes no virtual time was done at once.

mod detour;
mod gossip;
mod pipe_net;

use super::addresses::Addresses;
use super::pool::{Lane, Pool};
use super::replicas::LedgerPeers;
use super::service::{self, Serve};
use crate::metrics::{ForwardingMetrics, FrameLabels};
use crate::net::Net;
use crate::peer::handshake::Identity;
use crate::random::SeededRandom;
use crate::router::NodeRouter;
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use ledger::{FRAME_BYTES_MAX, Peers, Receive};
use membership::{ClusterKey, KeyRing, Member, Membership, Purpose, View};
use pipe_net::PipeNet;
use prometheus_client::registry::Registry;
use proto::envelope::{Envelope, ResponseEnvelope, Route, Subject};
use proto::rpc::{Consensus, Rpc};
use proto::units::{Clock, ManualClock};
use proto::{Code, NodeId, codec};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);
/// Shorter than any pause between dials.
const SHORT_WAIT: Duration = Duration::from_millis(1);
/// Longer than the longest pause between dials.
const LONG_WAIT: Duration = Duration::from_secs(10);

fn at(node: NodeId) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(node.0).unwrap()], 7_100))
}

fn identity(node: NodeId) -> Arc<Identity> {
    let key = ClusterKey::derive("c", "sixteen bytes or more", Purpose::Hello).unwrap();
    Arc::new(Identity { cluster: "c".into(), node, keys: key.into() })
}

fn rng(node: NodeId) -> Arc<SeededRandom> {
    Arc::new(SeededRandom::from_seed(node.0))
}

fn view(me: NodeId, others: &[(NodeId, u64)]) -> View {
    let member = |&(id, generation)| Member { generation, ..Member::at(id, at(id)) };
    View::of(me, [(me, 1)].iter().chain(others).map(member).collect())
}

/// Node 1, which dials the others.
struct DiallingNode {
    wires: Arc<PipeNet>,
    clock: Arc<ManualClock>,
    pool: Arc<Pool>,
}

impl DiallingNode {
    fn new() -> Self {
        let wires = Arc::<PipeNet>::default();
        let clock = Arc::<ManualClock>::default();
        let net = Arc::clone(&wires) as Arc<dyn Net>;
        let pool = Pool::new(net, identity(ONE), rng(ONE), Arc::clone(&clock) as Arc<dyn Clock>);
        Self { wires, clock, pool }
    }
    async fn listen(&self, node: NodeId, serve: Arc<dyn Serve>) -> JoinHandle<()> {
        let listener = self.wires.bind(at(node)).await.unwrap();
        tokio::spawn(service::listen(
            listener,
            service::Services::calls_only(identity(node), serve),
            rng(node),
        ))
    }
    async fn call(&self, lane: Lane, payload: &'static str) -> Result<Bytes, Code> {
        let payload = Bytes::from(payload);
        let envelope =
            Envelope::seal(Route::Node(TWO), Subject::Anonymous, 1, 60_000, payload).unwrap();
        let reply = self.pool.call_on(lane, TWO, at(TWO), envelope).await;
        reply.and_then(ResponseEnvelope::open).map_err(|refusal| refusal.code)
    }
    /// Starts a node that routes, but has no partitions or actors yet. It also knows node 3.
    async fn router(&self, node: NodeId) -> (Arc<NodeRouter>, Arc<ForwardingMetrics>) {
        let metrics = Arc::new(ForwardingMetrics::default());
        let net = Arc::clone(&self.wires) as Arc<dyn Net>;
        let clock = Arc::clone(&self.clock) as Arc<dyn Clock>;
        let pool = Pool::new(net, identity(node), rng(node), Arc::clone(&clock));
        let membership = Membership::fixed(view(node, &[(THREE, 1)]));
        let router = NodeRouter::new(membership, pool, clock, Arc::clone(&metrics));
        self.listen(node, Arc::clone(&router) as Arc<dyn Serve>).await;
        (router, metrics)
    }
    fn peers(&self) -> (Arc<LedgerPeers>, Arc<ForwardingMetrics>) {
        let metrics = Arc::new(ForwardingMetrics::default());
        let addresses = Addresses::new(watch(view(ONE, &[])).1, [(TWO, at(TWO))].into());
        let pool = Arc::clone(&self.pool);
        (LedgerPeers::new(addresses, pool, Arc::clone(&metrics)), metrics)
    }
}

/// Returns the metrics as Prometheus reads them.
fn text(metrics: &ForwardingMetrics) -> String {
    let (mut registry, mut text) = (Registry::with_prefix("hansom"), String::new());
    metrics.register(&mut registry);
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    text
}

fn watch(view: View) -> (watch::Sender<Arc<View>>, watch::Receiver<Arc<View>>) {
    watch::channel(Arc::new(view))
}

/// Responds with the payload. The payload `sleep` gets no response.
struct Echo;

impl Serve for Echo {
    fn serve(&self, envelope: Envelope) -> BoxFuture<'_, ResponseEnvelope> {
        Box::pin(async move {
            if envelope.payload == "sleep" {
                std::future::pending::<()>().await;
            }
            ResponseEnvelope::seal(TWO, envelope.hops, envelope.open().cloned())
        })
    }
}

/// A ledger that responds with the reversed frame. For an empty frame, it first waits for `go`.
#[derive(Default)]
struct ReversingLedger {
    received: AtomicUsize,
    responded: AtomicUsize,
    go: Notify,
}

impl Receive for ReversingLedger {
    fn receive(&self, mut frame: Vec<u8>) -> ledger::BoxFuture<'_, Vec<u8>> {
        Box::pin(async move {
            self.received.fetch_add(1, Ordering::Relaxed);
            if frame.is_empty() {
                self.go.notified().await;
            }
            self.responded.fetch_add(1, Ordering::Relaxed);
            frame.reverse();
            frame
        })
    }
}

const LANES: [Lane; 3] = [Lane::Calls, Lane::Consensus, Lane::Snapshots];

#[tokio::test(start_paused = true)]
async fn each_lane_is_a_connection_of_its_own() {
    let one = DiallingNode::new();
    let _server = one.listen(TWO, Arc::new(Echo)).await;
    for lane in [LANES, LANES].concat() {
        assert_eq!(one.call(lane, "hello").await, Ok(Bytes::from("hello")), "{lane:?}");
    }
    assert_eq!(one.wires.dials(at(TWO)), 3);
    assert_eq!(one.pool.counts(), (3, 3));
}

/// Responds after a second.
struct SlowService;

impl Serve for SlowService {
    fn serve(&self, envelope: Envelope) -> BoxFuture<'_, ResponseEnvelope> {
        Box::pin(async move {
            sleep(Duration::from_secs(1)).await;
            Echo.serve(envelope).await
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_rotation_breaks_no_call_and_a_removed_key_ends_its_connections() {
    let ring = |names: &[&str]| {
        let secrets: Vec<String> = names.iter().map(|name| name.repeat(8)).collect();
        KeyRing::derive("c", &secrets, Purpose::Hello).unwrap()
    };
    let [mine, theirs] = [(); 2].map(|()| ring(&["old", "new"]));
    let with =
        |node, keys: &KeyRing| Arc::new(Identity { cluster: "c".into(), node, keys: keys.clone() });
    let mut one = DiallingNode::new();
    one.pool = Pool::new(one.wires.clone(), with(ONE, &mine), rng(ONE), one.clock.clone());
    let services = service::Services::calls_only(with(TWO, &theirs), Arc::new(SlowService));
    tokio::spawn(service::listen(one.wires.bind(at(TWO)).await.unwrap(), services, rng(TWO)));
    let call_during = async |keys: &KeyRing, names| {
        let change = async {
            sleep(Duration::from_millis(100)).await;
            keys.replace_by(&ring(names));
        };
        tokio::join!(one.call(Lane::Calls, "x"), change).0
    };
    assert_eq!(call_during(&mine, &["new", "old"]).await, Ok("x".into()));
    assert_eq!(call_during(&theirs, &["new"]).await, Ok("x".into()));
    assert_eq!(one.wires.dials(at(TWO)), 2);
    assert_eq!(call_during(&theirs, &["newest"]).await, Err(Code::Retry));
}

/// Passes health checks, and never responds to `sleep`.
struct BusyService;

impl Serve for BusyService {
    fn serve(&self, envelope: Envelope) -> BoxFuture<'_, ResponseEnvelope> {
        Box::pin(async move {
            if envelope.payload == "sleep" {
                std::future::pending::<()>().await;
            }
            ResponseEnvelope::seal(TWO, envelope.hops, Ok(codec::encode(&()).into()))
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_stays_open_only_while_consensus_reaches_the_peer() {
    for (silence_ms, redials) in [(2_000, 0), (3_000, 1)] {
        let one = DiallingNode::new();
        let _server = one.listen(TWO, Arc::new(BusyService)).await;
        assert!(one.pool.check_health(TWO, at(TWO), 180).await);
        let dials = one.wires.dials(at(TWO));
        timeout(SHORT_WAIT, one.call(Lane::Calls, "sleep")).await.unwrap_err();
        // No further check passes, and the first one vouches for 2.5 s.
        one.clock.advance_ms(silence_ms);
        one.call(Lane::Calls, "x").await.unwrap();
        assert_eq!(one.wires.dials(at(TWO)) - dials, redials);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lane_that_is_full_holds_up_no_other() {
    let one = Arc::new(DiallingNode::new());
    let _server = one.listen(TWO, Arc::new(Echo)).await;
    let stuck: Vec<JoinHandle<_>> = (0..128)
        .map(|_| {
            let one = Arc::clone(&one);
            tokio::spawn(async move { one.call(Lane::Snapshots, "sleep").await })
        })
        .collect();
    sleep(SHORT_WAIT).await;
    assert_eq!(one.call(Lane::Snapshots, "one more").await, Err(Code::Overloaded));
    for lane in [Lane::Calls, Lane::Consensus] {
        let response = timeout(SHORT_WAIT, one.call(lane, "urgent")).await;
        assert_eq!(response, Ok(Ok(Bytes::from("urgent"))), "{lane:?}");
    }
    stuck.iter().for_each(JoinHandle::abort);
    drop(join_all(stuck).await);
    assert!(one.call(Lane::Snapshots, "after").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn the_consensus_lane_dials_a_dead_peer_five_times_a_second_and_more() {
    let dials = async |lane| {
        let one = DiallingNode::new();
        assert_eq!(one.call(lane, "nobody there").await, Err(Code::Retry));
        sleep(LONG_WAIT).await;
        one.wires.dials(at(TWO))
    };
    let calls = dials(Lane::Calls).await;
    let consensus = dials(Lane::Consensus).await;
    assert!((10..30).contains(&calls), "{calls}");
    assert!((50..110).contains(&consensus), "{consensus}");
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_comes_back_is_dialled_at_once_when_woken() {
    for lane in LANES {
        let one = DiallingNode::new();
        assert_eq!(one.call(lane, "nobody there").await, Err(Code::Retry));
        sleep(LONG_WAIT).await;
        let _server = one.listen(TWO, Arc::new(Echo)).await;
        assert_eq!(
            timeout(SHORT_WAIT, one.call(lane, "x")).await,
            Ok(Err(Code::Retry)),
            "{lane:?}"
        );
        one.pool.redial(THREE);
        tokio::task::yield_now().await;
        assert_eq!(
            timeout(SHORT_WAIT, one.call(lane, "x")).await,
            Ok(Err(Code::Retry)),
            "{lane:?}"
        );
        one.pool.redial(TWO);
        tokio::task::yield_now().await;
        assert_eq!(timeout(SHORT_WAIT, one.call(lane, "x")).await, Ok(Ok("x".into())), "{lane:?}");
        // Waking a peer has no effect while its connection works.
        let dials = one.wires.dials(at(TWO));
        one.pool.redial(TWO);
        tokio::task::yield_now().await;
        assert_eq!(timeout(SHORT_WAIT, one.call(lane, "x")).await, Ok(Ok("x".into())), "{lane:?}");
        assert_eq!(one.wires.dials(at(TWO)), dials);
    }
}

#[tokio::test(start_paused = true)]
async fn a_dial_without_a_response_is_begun_anew_when_woken() {
    let one = Arc::new(DiallingNode::new());
    one.wires.drop_dials(at(TWO));
    let calling = tokio::spawn({
        let one = Arc::clone(&one);
        async move { one.call(Lane::Calls, "x").await }
    });
    sleep(Duration::from_millis(100)).await;
    let _server = one.listen(TWO, Arc::new(Echo)).await;
    one.pool.redial(TWO);
    assert_eq!(timeout(SHORT_WAIT, calling).await.unwrap().unwrap(), Ok("x".into()));
}

#[tokio::test(start_paused = true)]
async fn a_link_works_again_after_a_panic_of_its_task() {
    let one = DiallingNode::new();
    let _server = one.listen(TWO, Arc::new(Echo)).await;
    one.wires.panic_once(at(TWO));
    assert_eq!(one.call(Lane::Calls, "x").await, Ok("x".into()));
    assert_eq!(one.wires.dials(at(TWO)), 2);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_starts_again_or_is_seen_again_is_dialled_at_once() {
    let one = DiallingNode::new();
    let (views, watched) = watch(view(ONE, &[(TWO, 1)]));
    let addresses = Addresses::new(watched, BTreeMap::new());
    tokio::spawn(Arc::clone(&addresses).follow(Arc::clone(&one.pool)));
    assert_eq!(one.call(Lane::Calls, "nobody there").await, Err(Code::Retry));

    // A new start of the node, then no change, then the node disappears and returns.
    for (seen, dialled) in [
        (vec![view(ONE, &[(TWO, 2)])], true),
        (vec![view(ONE, &[(TWO, 2), (THREE, 1)])], false),
        (vec![view(ONE, &[(THREE, 1)]), view(ONE, &[(TWO, 2)])], true),
    ] {
        sleep(LONG_WAIT).await;
        let shown = format!("{seen:?}");
        let dials = one.wires.dials(at(TWO));
        for view in seen {
            views.send_replace(Arc::new(view));
            // The task that follows the membership, then the task that keeps the link.
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
        }
        assert_eq!(one.wires.dials(at(TWO)) - dials, usize::from(dialled), "{shown}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_address_is_the_live_one_then_the_last_seen_then_the_stored() {
    let one = DiallingNode::new();
    let (views, watched) = watch(view(ONE, &[]));
    let said: SocketAddr = "10.9.9.9:1".parse().unwrap();
    let addresses = Addresses::new(watched, [(TWO, said)].into());
    tokio::spawn(Arc::clone(&addresses).follow(Arc::clone(&one.pool)));
    assert_eq!((addresses.of(TWO), addresses.of(THREE)), (Some(said), None));
    views.send_replace(Arc::new(view(ONE, &[(TWO, 1), (THREE, 1)])));
    assert_eq!((addresses.of(TWO), addresses.of(THREE)), (Some(at(TWO)), Some(at(THREE))));
    tokio::task::yield_now().await;
    views.send_replace(Arc::new(view(ONE, &[])));
    assert_eq!((addresses.of(TWO), addresses.of(THREE)), (Some(at(TWO)), Some(at(THREE))));
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_dropped_although_its_callers_wait_for_less() {
    // This listener completes the handshake, then reads and sends nothing, like a network that has
    // lost the connection's state.
    let one = DiallingNode::new();
    let mut listener = one.wires.bind(at(TWO)).await.unwrap();
    let swallowing = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let me = identity(TWO);
        crate::peer::handshake::respond(&mut stream, |_| Some(&*me), &rng(TWO)).await.unwrap();
        let mut sink = vec![0; 1024];
        while stream.read(&mut sink).await.is_ok_and(|n| n > 0) {}
    });
    for _ in 0..10 {
        let call = timeout(Duration::from_millis(100), one.call(Lane::Consensus, "x"));
        let time_passes = async {
            sleep(SHORT_WAIT).await;
            one.clock.advance_ms(100);
        };
        assert!(tokio::join!(call, time_passes).0.is_err() && !swallowing.is_finished());
    }
    assert!(timeout(SHORT_WAIT, swallowing).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn every_lane_works_two_seconds_after_a_black_hole_however_often_it_was_called() {
    for lane in LANES.into_iter().chain([Lane::Incidents]) {
        for calls in [1, 40] {
            let one = DiallingNode::new();
            let _server = one.listen(TWO, Arc::new(Echo)).await;
            let works =
                async || timeout(SHORT_WAIT, one.call(lane, "x")).await == Ok(Ok("x".into()));
            assert!(works().await);
            one.wires.black_hole(at(TWO));
            for second in 0..40 {
                assert!(second >= calls || !works().await);
                sleep(Duration::from_secs(1)).await;
                one.clock.advance_ms(1_000);
            }
            one.wires.heal(at(TWO));
            sleep(Duration::from_secs(2)).await;
            assert!(works().await, "{lane:?} after {calls} calls");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_frame_goes_there_and_back_before_there_are_actors() {
    let one = DiallingNode::new();
    let (router, at_two) = one.router(TWO).await;
    let (peers, at_one) = one.peers();
    let frame = || b"frame".to_vec();
    let early = peers.call(TWO, ledger::Lane::Consensus, frame()).await.unwrap_err();
    assert!(early.to == TWO && early.why.starts_with("NOT_READY"), "{early}");

    router.services().ledger.attach(Arc::new(ReversingLedger::default()));
    assert!(!router.is_serving());
    for lane in [ledger::Lane::Consensus, ledger::Lane::Snapshots] {
        assert_eq!(peers.call(TWO, lane, frame()).await, Ok(b"emarf".to_vec()), "{lane:?}");
        let mut largest = vec![7; FRAME_BYTES_MAX];
        largest[0] = 8;
        let response = peers.call(TWO, lane, largest).await.unwrap();
        assert!(response.len() == FRAME_BYTES_MAX && response.last() == Some(&8), "{lane:?}");
        let refused = peers.call(TWO, lane, vec![7; FRAME_BYTES_MAX + 1]).await.unwrap_err();
        assert!(refused.why.starts_with("TOO_LARGE"), "{refused}");
    }
    let nowhere = peers.call(THREE, ledger::Lane::Consensus, frame()).await.unwrap_err();
    assert!(nowhere.why.starts_with("RETRY"), "{nowhere}");
    assert_eq!(one.pool.counts(), (2, 2));

    router.services().stop_serving();
    let late = peers.call(TWO, ledger::Lane::Consensus, frame()).await.unwrap_err();
    assert!(late.why.starts_with("NOT_READY"), "{late}");

    let sent = text(&at_one);
    let served = text(&at_two);
    for (text, line) in [
        (&sent, "hansom_ledger_frames_total{lane=\"consensus\",outcome=\"OK\"} 2"),
        (&sent, "hansom_ledger_frames_total{lane=\"consensus\",outcome=\"NOT_READY\"} 2"),
        (&sent, "hansom_ledger_frames_total{lane=\"snapshots\",outcome=\"TOO_LARGE\"} 1"),
        (&served, "hansom_actor_requests_total{request=\"Consensus\",outcome=\"OK\"} 4"),
    ] {
        assert!(text.contains(line), "{line} is not in {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_frame_for_another_node_is_refused_and_goes_no_farther() {
    let one = DiallingNode::new();
    let (router, _) = one.router(TWO).await;
    let ledger = Arc::new(ReversingLedger::default());
    router.services().ledger.attach(Arc::clone(&ledger) as Arc<dyn Receive>);
    let send = async |route, node| {
        let payload = codec::encode(&Consensus { node, frame: Bytes::new() }.wrap()).into();
        let envelope = Envelope::seal(route, Subject::Node(ONE), 1, 1_000, payload).unwrap();
        let reply = one.pool.call_on(Lane::Consensus, TWO, at(TWO), envelope).await.unwrap();
        reply.open().map_err(|refusal| refusal.code)
    };
    assert_eq!(send(Route::Node(TWO), THREE).await, Err(Code::BadPeer));
    assert_eq!(one.wires.dials(at(THREE)), 0);
    assert_eq!(ledger.received.load(Ordering::Relaxed), 0);
}

#[tokio::test(start_paused = true)]
async fn the_ledger_finishes_a_frame_after_its_caller_gives_up() {
    let one = DiallingNode::new();
    let (router, _) = one.router(TWO).await;
    let ledger = Arc::new(ReversingLedger::default());
    router.services().ledger.attach(Arc::clone(&ledger) as Arc<dyn Receive>);
    let (peers, metrics) = one.peers();
    let given_up =
        timeout(Duration::from_millis(50), peers.call(TWO, ledger::Lane::Consensus, vec![])).await;
    assert!(given_up.is_err());
    let in_time = peers.call(TWO, ledger::Lane::Consensus, vec![]).await.unwrap_err();
    assert!(in_time.why.starts_with("RETRY"), "{in_time}");
    assert_eq!(ledger.received.load(Ordering::Relaxed), 2);
    ledger.go.notify_waiters();
    sleep(SHORT_WAIT).await;
    assert_eq!(ledger.responded.load(Ordering::Relaxed), 2);
    let given_up = FrameLabels { lane: "consensus", outcome: "GIVEN_UP" };
    assert_eq!(metrics.ledger_frames.get_or_create(&given_up).get(), 1);
}
