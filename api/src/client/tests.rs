//! Tests the client against fake nodes. They count requests and return the responses that the test
//! defines.

use super::*;
use axum::Router;
use axum::extract::{Request as Got, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use parking_lot::Mutex;
use proto::ids::{DriverId, RiderId};
use proto::units::{ManualClock, MonoMs, WallMs};
use serde_json::{Value, json};
use std::sync::atomic::AtomicUsize;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;

mod gateway;
mod regions;

/// A request that a node received.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RegionSignal {
    node: usize,
    what: String,
    key: String,
    token: String,
    rider: String,
}

type Responses = dyn Fn(usize, &str) -> Response + Send + Sync;

/// Fake nodes, numbered from 1, whose responses come from one function.
struct Nodes {
    addresses: Vec<String>,
    heard: Mutex<Vec<RegionSignal>>,
    responses: Box<Responses>,
}

type Shared = Arc<Nodes>;

impl Nodes {
    async fn start(
        nodes: usize,
        responses: impl Fn(usize, &str) -> Response + Send + Sync + 'static,
    ) -> Shared {
        let mut listeners = Vec::new();
        for _ in 0..nodes {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let addresses =
            listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
        let shared =
            Arc::new(Self { addresses, heard: Mutex::default(), responses: Box::new(responses) });
        for (listener, node) in listeners.into_iter().zip(1..) {
            let router = Router::new().fallback(take).with_state((Arc::clone(&shared), node));
            tokio::spawn(async move { axum::serve(listener, router).await });
        }
        shared
    }

    /// Returns the received requests, except those for the list of members.
    fn heard(&self) -> Vec<RegionSignal> {
        let heard = self.heard.lock();
        heard.iter().filter(|heard| heard.what != "GET /v1/cluster").cloned().collect()
    }

    /// Returns the list of members as a node sends it.
    fn members(&self) -> Response {
        let member = |(address, node): (&String, usize)| {
            json!({
                "node": format!("n{node}"), "generation": 1, "peer": "127.0.0.1:1",
                "http": address, "zone": "a", "share_of_ring": 0.5, "groups": [],
            })
        };
        let members: Vec<Value> = self.addresses.iter().zip(1..).map(member).collect();
        ok(json!({ "cluster": "test", "node": "n1", "ready": true, "members": members }))
    }
}

async fn take(State((nodes, node)): State<(Shared, usize)>, got: Got) -> Response {
    let what = format!("{} {}", got.method(), got.uri().path());
    let header = |name: &str| -> String {
        got.headers().get(name).map_or("", |value| value.to_str().unwrap()).to_owned()
    };
    let key = header("idempotency-key");
    let token = header("authorization");
    let rider = header("x-user-id");
    nodes.heard.lock().push(RegionSignal { node, what: what.clone(), key, token, rider });
    if what == "GET /v1/cluster" { nodes.members() } else { (nodes.responses)(node, &what) }
}

fn ok(body: Value) -> Response {
    (StatusCode::CREATED, axum::Json(body)).into_response()
}

fn rider(name: &str) -> Value {
    json!({ "rider_id": RiderId::of_name(name).to_string(), "name": name })
}

fn served_by(node: usize, mut response: Response) -> Response {
    response.headers_mut().insert("x-hansom-served-by", format!("n{node}").parse().unwrap());
    response
}

/// Returns an error response. Fields that the body lacks are empty.
fn problem(status: u16, body: Value) -> Response {
    let mut whole = serde_json::to_value(Problem::default()).unwrap();
    whole.as_object_mut().unwrap().extend(body.as_object().unwrap().clone());
    let body = whole;
    (StatusCode::from_u16(status).unwrap(), axum::Json(body)).into_response()
}

fn client_of(seeds: Vec<String>, clock: &Arc<ManualClock>) -> Client {
    let clock: Arc<dyn Clock> = Arc::<ManualClock>::clone(clock);
    Client::new(Config::new(seeds, 7), clock).unwrap()
}

/// Returns an address that refuses connections: its listener is already closed.
async fn nobody() -> String {
    TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().to_string()
}

#[tokio::test]
async fn a_dead_node_is_routed_around_and_left_alone() {
    let clock = Arc::new(ManualClock::default());
    let nodes = Nodes::start(1, |_, _| ok(rider("ada"))).await;
    let dead = nobody().await;
    let client = client_of(vec![dead.clone(), nodes.addresses[0].clone()], &clock);
    // The first node of a call is random. Of twenty calls, some begin with the dead one.
    let mut refused = 0;
    for _ in 0..20 {
        let mut tries = Tries::default();
        client.register_rider("ada").send_observed(&mut tries).await.unwrap();
        refused += tries.0.iter().filter(|(node, _)| *node == dead).count();
    }
    assert_eq!(refused, 1, "the client retried a node that had refused a connection");
    clock.advance_ms(2_000);
    for _ in 0..20 {
        client.register_rider("ada").send().await.unwrap();
    }
    assert_eq!(nodes.heard().len(), 40);
}

/// Records the node and the result of each try.
#[derive(Default)]
struct Tries(Vec<(String, String)>);

impl CallObserver for Tries {
    fn on_result(&mut self, tried: &CallAttempt<'_>) {
        let came = match tried.result {
            AttemptResult::Response { status, code, .. } => format!("{status} {code}"),
            AttemptResult::Nothing(none) => none.to_string(),
        };
        self.0.push((tried.node.to_owned(), came));
    }
}

#[tokio::test]
async fn a_retry_goes_elsewhere_under_the_same_key_and_not_before_its_time() {
    let tries = AtomicU64::new(0);
    let nodes = Nodes::start(3, move |_, _| match tries.fetch_add(1, Ordering::Relaxed) {
        0 => problem(503, json!({ "code": "RETRY", "retry_after_ms": 300 })),
        1 => (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "1")], "busy").into_response(),
        _ => ok(rider("ada")),
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &Arc::default());
    let call = client.register_rider("ada");
    // Two responses ask for pauses of 1.3 seconds in total. A call with a shorter timeout fails,
    // but may be repeated.
    let hasty = tokio::time::timeout(Duration::from_millis(1_250), call.send()).await;
    assert!(hasty.is_err(), "{hasty:?}");
    assert_eq!(call.send().await.unwrap().rider_id, RiderId::of_name("ada"));
    let heard = nodes.heard();
    assert_ne!(heard[0].node, heard[1].node, "{heard:?}");
    let key = call.key().to_string();
    let keys = heard.iter().map(|heard| &heard.key);
    assert!(heard.len() == 3 && keys.clone().all(|heard| *heard == key), "{heard:?}");
    // Another call has another key.
    client.register_rider("ada").send().await.unwrap();
    assert_ne!(nodes.heard()[3].key, key);
}

#[tokio::test]
async fn a_call_is_given_up_after_eight_tries_or_five_seconds_and_says_its_key() {
    let clock = Arc::new(ManualClock::default());
    let again =
        || problem(503, json!({ "code": "RETRY", "detail": "no leader", "retry_after_ms": 1 }));
    let nodes = Nodes::start(2, move |_, _| again()).await;
    let call_of = |client: &Client| {
        let client = client.clone();
        async move {
            let call = client.rider(RiderId::of_name("ada"));
            (call.key(), call.send().await)
        }
    };
    let client = client_of(nodes.addresses.clone(), &clock);
    let (key, given_up) = call_of(&client).await;
    let last = "503 RETRY: no leader".to_owned();
    let unknown = OutcomeUnknown {
        key,
        tries: 8,
        last,
        retry_after_ms: Some(1),
        refused: None,
        not_received: false,
    };
    assert_eq!(given_up, Err(unknown.into()));
    let heard = nodes.heard();
    assert_eq!(heard.len(), 8);
    assert!(heard.windows(2).all(|two| two[0].node != two[1].node), "{heard:?}");

    // Each response takes 1.9 seconds of the client's time. After the third response, 5.7 seconds
    // have passed.
    let slow = Arc::clone(&clock);
    let nodes = Nodes::start(2, move |_, what| {
        if what != "GET /v1/cluster" {
            slow.advance_ms(1_900);
        }
        again()
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &clock);
    let (_, given_up) = call_of(&client).await;
    let Err(Failure::OutcomeUnknown(unsettled)) = given_up else { panic!("{given_up:?}") };
    assert_eq!((unsettled.tries, nodes.heard().len()), (3, 3));
}

#[tokio::test]
async fn a_call_ends_with_its_purpose() {
    let clock = Arc::new(ManualClock::default());
    let slow = Arc::clone(&clock);
    let nodes = Nodes::start(2, move |_, _| {
        slow.advance_ms(300);
        problem(503, json!({ "code": "RETRY", "retry_after_ms": 1 }))
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &clock);
    let driver = DriverId::from_raw(1);
    let offer = proto::ids::OfferId::generate(driver.slot(), WallMs(1), 1);
    let call = client.accept(driver, offer).within_ms(1_000);
    let given_up = call.send().await;
    let Err(Failure::OutcomeUnknown(unsettled)) = given_up else { panic!("{given_up:?}") };
    // Requests for the list of members may run at the same time, and move the clock too.
    assert!((2..=4).contains(&unsettled.tries), "{unsettled:?}");
}

#[tokio::test]
async fn a_call_that_overloaded_nodes_refused_is_not_in_doubt() {
    // The first response has this status and code, the second one is a refusal.
    let given_up = async |status: u16, code: &'static str| {
        let tries = AtomicU64::new(0);
        let nodes = Nodes::start(2, move |_, _| match tries.fetch_add(1, Ordering::Relaxed) {
            0 => problem(status, json!({ "code": code, "retry_after_ms": 1 })),
            _ => problem(429, json!({ "code": "OVERLOADED", "retry_after_ms": 1 })),
        })
        .await;
        let retry_policy = RetryPolicy { tries: 2, ..RetryPolicy::default() };
        let way = Routing::AnySeed;
        let config =
            Config { retry_policy, routing: way, ..Config::new(nodes.addresses.clone(), 7) };
        let client = Client::new(config, Arc::new(ManualClock::default())).unwrap();
        match client.register_rider("ada").send().await {
            Err(Failure::OutcomeUnknown(unknown)) => unknown,
            settled => panic!("{settled:?}"),
        }
    };
    let refused = given_up(503, "NOT_READY").await;
    assert_eq!((refused.refused, refused.not_received), (Some(Code::Overloaded), false));
    assert!(refused.to_string().starts_with("refused after 2 tries"), "{refused}");
    let unknown = given_up(503, "RETRY").await;
    assert_eq!(unknown.refused, None);
    assert!(unknown.to_string().starts_with("outcome unknown after 2 tries"), "{unknown}");
}

/// The call has 140 ms left after the first response. The pause takes 50 to 100 ms of them.
#[tokio::test]
async fn no_try_begins_without_time_for_its_response() {
    let clock = Arc::new(ManualClock::default());
    let slow = Arc::clone(&clock);
    let nodes = Nodes::start(1, move |_, _| {
        slow.advance_ms(860);
        problem(429, json!({ "code": "OVERLOADED" }))
    })
    .await;
    let way = Routing::AnySeed;
    let config = Config { routing: way, ..Config::new(nodes.addresses.clone(), 7) };
    let client = Client::new(config, clock).unwrap();
    client.register_rider("ada").within_ms(1_000).send().await.unwrap_err();
    assert_eq!(nodes.heard().len(), 1);
}

/// Sends as many calls as a gateway, all of which fail.
#[tokio::test]
async fn a_client_whose_calls_all_fail_does_not_double_them() {
    const CALLS: usize = 400;
    let clock = Arc::new(ManualClock::default());
    let again = || problem(503, json!({ "code": "OVERLOADED", "retry_after_ms": 1 }));
    let nodes = Nodes::start(1, move |_, _| again()).await;
    let client = client_of(nodes.addresses.clone(), &clock);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..CALLS {
        let client = client.clone();
        calls.spawn(async move {
            let call = client.rider(RiderId::of_name("ada")).within_ms(1_000);
            call.send().await.unwrap_err()
        });
    }
    while !calls.is_empty() {
        let _one_or_none = calls.try_join_next();
        tokio::time::sleep(Duration::from_millis(1)).await;
        clock.advance_ms(1);
    }
    let retries = nodes.heard().len() - CALLS;
    assert_eq!(retries, CALLS / 2 + 100);
}

/// The node blocks all requests that a client may send at once. The client sends no further request
/// to it, and loses no time that another node could use.
#[tokio::test]
async fn a_request_that_waits_here_was_not_sent() {
    let hangs = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let seeds = vec![hangs.local_addr().unwrap().to_string()];
    let retry_policy = RetryPolicy { tries: 1, attempt_timeout_ms: 500, ..RetryPolicy::default() };
    let clock: Arc<dyn Clock> = Arc::new(ManualClock::default());
    let client = Client::new(Config { retry_policy, ..Config::new(seeds, 7) }, clock).unwrap();
    let fleet = client.0.regions.place(&mut FailoverState::default());
    let node = fleet.choose(None, None, 0, MonoMs(0)).unwrap();
    let all = u32::try_from(node_selector::IN_FLIGHT_PER_NODE).unwrap();
    let _under_way = node.permits.acquire_many(all).await.unwrap();
    let mut tries = Tries::default();
    client.register_rider("ada").send_observed(&mut tries).await.unwrap_err();
    assert_eq!(tries.0[0].1, "not sent");
}

#[tokio::test]
async fn a_node_that_does_not_respond_costs_one_try() {
    let nodes = Nodes::start(2, |_, _| ok(rider("ada"))).await;
    let hangs = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let seeds = vec![hangs.local_addr().unwrap().to_string(), nodes.addresses[0].clone()];
    let retry_policy = RetryPolicy { attempt_timeout_ms: 200, ..RetryPolicy::default() };
    let clock: Arc<dyn Clock> = Arc::new(ManualClock::default());
    let config =
        Config { retry_policy, routing: Routing::AnySeed, ..Config::new(seeds.clone(), 7) };
    let client = Client::new(config, clock).unwrap();
    let until_it_happens = async {
        loop {
            let mut tries = Tries::default();
            client.register_rider("ada").send_observed(&mut tries).await.unwrap();
            if let [(first, came), (second, _)] = &tries.0[..] {
                assert_eq!((first, came.as_str(), second), (&seeds[0], "timeout", &seeds[1]));
                return;
            }
        }
    };
    // This is well below the timeout of the whole call.
    tokio::time::timeout(Duration::from_secs(4), until_it_happens).await.unwrap();
}

/// Reads this rider `times` times. Returns the nodes that received the requests.
async fn asked_for(client: &Client, nodes: &Nodes, name: &str, times: usize) -> Vec<usize> {
    let before = nodes.heard().len();
    for _ in 0..times {
        client.rider(RiderId::of_name(name)).send().await.unwrap();
    }
    nodes.heard()[before..].iter().map(|heard| heard.node).collect()
}

#[tokio::test]
async fn the_node_that_served_a_rider_is_called_directly_until_it_fails_or_another_serves() {
    let clock = Arc::new(ManualClock::default());
    let leader = Arc::new(AtomicUsize::new(3));
    let broken = Arc::new(AtomicUsize::new(0));
    let leads = Arc::clone(&leader);
    let breaks = Arc::clone(&broken);
    let nodes = Nodes::start(3, move |node, _| {
        if node == breaks.load(Ordering::Relaxed) {
            return problem(503, json!({ "code": "RETRY", "retry_after_ms": 1 }));
        }
        match leads.load(Ordering::Relaxed) {
            0 => ok(rider("ada")),
            leader => served_by(leader, ok(rider("ada"))),
        }
    })
    .await;
    // There is one seed; the client gets the other addresses from the cluster.
    let client = client_of(nodes.addresses[..1].to_vec(), &clock);
    let straight = |contacted: &[usize], node| contacted.iter().all(|contacted| *contacted == node);
    for _ in 0..500 {
        if straight(&asked_for(&client, &nodes, "ada", 3).await, 3) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let contacted = asked_for(&client, &nodes, "ada", 20).await;
    assert!(straight(&contacted, 3), "{contacted:?}");
    // Another rider has another slot, so the client does not know which node serves them.
    assert_ne!(RiderId::of_name("ada").slot(), RiderId::of_name("bob").slot());
    let contacted = asked_for(&client, &nodes, "bob", 1).await;
    assert!(straight(&asked_for(&client, &nodes, "bob", 5).await, 3), "{contacted:?}");

    // The leader changes, and the next response names the new one.
    leader.store(2, Ordering::Relaxed);
    assert_eq!(asked_for(&client, &nodes, "ada", 3).await, [3, 2, 2]);
    leader.store(3, Ordering::Relaxed);
    assert_eq!(asked_for(&client, &nodes, "ada", 2).await, [2, 3]);
    // The leader can't respond. The call goes to another node, and so does the next one.
    broken.store(3, Ordering::Relaxed);
    leader.store(2, Ordering::Relaxed);
    let contacted = asked_for(&client, &nodes, "ada", 2).await;
    assert!(contacted[0] == 3 && contacted[1] != 3 && contacted[2] == 2, "{contacted:?}");
    // The client drops the old leader even if the responses do not name a new one.
    assert_eq!(asked_for(&client, &nodes, "ada", 1).await, [2]);
    broken.store(2, Ordering::Relaxed);
    leader.store(0, Ordering::Relaxed);
    assert_eq!(asked_for(&client, &nodes, "ada", 1).await[0], 2);
    let contacted = asked_for(&client, &nodes, "ada", 10).await;
    assert!(contacted.iter().filter(|node| **node == 2).count() < 10, "{contacted:?}");
}

#[tokio::test]
async fn a_refusal_is_final_and_typed() {
    let nodes = Nodes::start(2, |_, what| {
        if what.ends_with("/accept") {
            return problem(409, json!({ "code": "DRIVER_BUSY", "detail": "on another trip" }));
        }
        problem(418, json!({ "code": "TOO_HOT" }))
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &Arc::default());
    let driver = DriverId::from_raw(1);
    let offer = proto::ids::OfferId::generate(driver.slot(), WallMs(1), 1);
    let busy = client.accept(driver, offer).send().await.unwrap_err();
    let code = Reason::Known(proto::Code::DriverBusy);
    let detail = "on another trip".to_owned();
    assert_eq!(busy, Refused { status: 409, code, detail }.into());
    assert!(busy.is(proto::Code::DriverBusy) && !busy.is(proto::Code::DriverOffline));
    let hot = client.go_online(driver).send().await.unwrap_err();
    let code = Reason::Other("TOO_HOT".into());
    let detail = String::new();
    assert_eq!(hot, Refused { status: 418, code, detail }.into());
    assert_eq!(nodes.heard().len(), 2, "the client repeated a refused request");
}

#[tokio::test]
async fn a_response_that_makes_no_sense_is_not_retried() {
    let long = Bytes::from(vec![b'x'; 5 << 20]);
    let nodes = Nodes::start(1, move |_, what| {
        if what.starts_with("POST") {
            ok(json!({ "rider_id": 7 }))
        } else {
            (StatusCode::CREATED, long.clone()).into_response()
        }
    })
    .await;
    let client = client_of(nodes.addresses.clone(), &Arc::default());
    let wrong = client.register_rider("ada").send().await.unwrap_err();
    assert!(matches!(&wrong, Failure::Unreadable(u) if u.status == 201), "{wrong:?}");
    let long = client.rider(RiderId::of_name("ada")).send().await.unwrap_err();
    let detail = "the body is too long".to_owned();
    assert_eq!(long, Unreadable { status: 201, detail }.into());
    assert_eq!(nodes.heard().len(), 2);
    let text = client.text_of(&nodes.addresses[0], "/metrics").await;
    assert_eq!(text, Err(NoResponse::TooLong));
}

#[tokio::test]
async fn a_client_that_knows_nobody_says_so() {
    let client = client_of(Vec::new(), &Arc::default());
    let retry_policy = client.0.retry_policy;
    let nowhere = client.register_rider("ada").send().await.unwrap_err();
    let Failure::OutcomeUnknown(unsettled) = nowhere else { panic!("{nowhere:?}") };
    assert_eq!((unsettled.tries, unsettled.last.as_str()), (retry_policy.tries, "no node known"));
    assert!(unsettled.not_received, "{unsettled}");
}

#[tokio::test]
async fn a_call_has_changed_nothing_only_if_no_node_received_any_try() {
    // Nothing listens at the first address. The second node breaks each connection after a part of
    // the request.
    let breaks = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = ["127.0.0.1:1".to_owned(), breaks.local_addr().unwrap().to_string()];
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = breaks.accept().await {
            let _part = stream.read_u8().await;
        }
    });
    let given_up = async |seeds: &[String]| {
        let retry_policy = RetryPolicy { tries: 2, ..RetryPolicy::default() };
        let way = Routing::AnySeed;
        let config = Config { retry_policy, routing: way, ..Config::new(seeds.to_vec(), 7) };
        let client = Client::new(config, Arc::new(ManualClock::default())).unwrap();
        match client.register_rider("ada").send().await {
            Err(Failure::OutcomeUnknown(unknown)) => unknown,
            settled => panic!("{settled:?}"),
        }
    };
    let unknown = given_up(&addresses[..1]).await;
    assert!(unknown.not_received, "{unknown}");
    assert!(unknown.to_string().starts_with("no node reached after 2 tries"), "{unknown}");
    let unknown = given_up(&addresses[..]).await;
    assert!(!unknown.not_received, "{unknown}");
    assert!(unknown.to_string().starts_with("outcome unknown after 2 tries"), "{unknown}");
}

#[tokio::test]
async fn a_token_that_expires_between_two_tries_leaves_the_outcome_unknown() {
    for (first, is_refused) in [("RETRY", false), ("OVERLOADED", true)] {
        let tries = AtomicU64::new(0);
        let nodes = Nodes::start(1, move |_, _| match tries.fetch_add(1, Ordering::Relaxed) {
            0 => problem(503, json!({ "code": first, "retry_after_ms": 1 })),
            _ => problem(401, json!({ "code": "UNAUTHENTICATED" })),
        })
        .await;
        let config =
            Config { routing: Routing::AnySeed, ..Config::new(nodes.addresses.clone(), 7) };
        let client = Client::new(config, Arc::new(ManualClock::default())).unwrap();
        let failure = client.register_rider("ada").await.unwrap_err();
        assert_eq!(failure.is(Code::Unauthenticated), is_refused, "{failure}");
    }
}

#[tokio::test]
async fn a_token_goes_with_every_try_and_is_shown_nowhere() {
    let tries = AtomicU64::new(0);
    let nodes = Nodes::start(2, move |_, _| match tries.fetch_add(1, Ordering::Relaxed) {
        0 => problem(503, json!({ "code": "RETRY", "retry_after_ms": 1 })),
        _ => problem(401, json!({ "code": "UNAUTHENTICATED", "detail": "it has run out" })),
    })
    .await;
    let token = Some(Token::new("very.secret").unwrap());
    let config = Config { token, ..Config::new(nodes.addresses.clone(), 7) };
    let mut shown = format!("{config:?}");
    let client = Client::new(config, Arc::new(ManualClock::default())).unwrap();
    let call = client.register_rider("ada");
    let refused = call.send().await.unwrap_err();
    shown += &format!("{client:?} {call:?} {refused:?} {refused} {:?}", client.0.transport);
    assert!(!shown.contains("secret"), "{shown}");
    for _ in 0..500 {
        // These are two tries and the request for the list of members.
        let heard = nodes.heard.lock().clone();
        assert!(heard.iter().all(|heard| heard.token == "Bearer very.secret"), "{heard:?}");
        if heard.len() >= 3 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("no request for the list of members arrived");
}

#[test]
fn what_can_be_no_token_is_refused_without_being_repeated() {
    for text in ["", "two words", "line\n", "grün"] {
        assert_eq!(Token::new(text).unwrap_err(), InvalidToken, "{text:?}");
    }
}
