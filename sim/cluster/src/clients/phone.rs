//! A client for any JSON request, for the operators, probes and adversaries of a run. Its retries
//! are those of the shipped client. It can also send a request to one node once.

use super::network::{ClientNetwork, Traffic};
use crate::invariants::responses::ResponseClass;
use crate::random::SeededRng;
use crate::world::clock::TrueClock;
use crate::world::hosts::{MACHINES_MAX, http, sos};
use crate::world::http::exchange;
use crate::world::libc_overrides;
use api::client::{Client, Config, Failure, Key, RetryPolicy, Routing, Token};
use bytes::Bytes;
use parking_lot::MutexGuard;
use proto::record::people::party;
use serde_json::Value;
use sim_harness::clients::addresses::NodeAddresses;
use sim_harness::node_metrics::Counters;
use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The code of a request that got no final response before the phone gave up. No node sends it.
pub const NO_RESPONSE: &str = "NO_RESPONSE";
/// Timeout of one try. It is longer than a node's own deadline.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

/// For how long all phones of a run retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryMode {
    /// Until the end of the run. The invariants need the outcome of every call.
    UntilEndOfRun,
    /// As the shipped client does by default, and no longer than the call is useful.
    Bounded,
    /// The seeded bug: with short timeouts and for a minute, even if the call is useless by then.
    ForAMinute,
}

impl RetryMode {
    /// Returns the timeout of one try, in milliseconds. In a rush hour, healthy nodes respond
    /// within 0.3 s.
    pub fn try_ms(self) -> u64 {
        match self {
            Self::UntilEndOfRun => 4_000,
            Self::Bounded => RetryPolicy::default().attempt_timeout_ms,
            Self::ForAMinute => 600,
        }
    }
}

/// The user that a request is sent for.
#[derive(Debug, Clone)]
pub enum Party {
    Nobody,
    /// A driver, by the text of their id.
    Driver(String),
    /// A rider, by the text of their id.
    Rider(String),
    /// The holder of this token.
    Bearer(String),
}

/// A final refusal: a retry would get the same response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The stable error code.
    pub code: String,
    pub detail: String,
}

/// What all phones of a run share.
#[derive(Debug)]
pub struct ClientContext {
    /// The nodes that clients know.
    pub addresses: NodeAddresses,
    pub network: ClientNetwork,
    /// When phones stop retrying, at the end of the run.
    pub until: Duration,
    pub rules: RetryMode,
    /// Requests that never got a final response.
    pub unsettled: RefCell<Vec<String>>,
}

impl ClientContext {
    /// Creates the shared state of phones that know these nodes.
    pub fn to(nodes: Vec<usize>, until: Duration, rules: RetryMode) -> Rc<Self> {
        let addresses = NodeAddresses::new(nodes.into_iter().map(http).collect());
        let network = ClientNetwork::default();
        Rc::new(Self { addresses, network, until, rules, unsettled: RefCell::default() })
    }
    /// Returns what clients have sent and received so far.
    pub fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.network.traffic.lock()
    }
    /// Returns the nodes that clients know.
    pub fn known_nodes(&self) -> Vec<usize> {
        let index = |address| (0..MACHINES_MAX).find(|node| http(*node) == address);
        self.addresses.all().into_iter().filter_map(index).collect()
    }
    /// Lets clients use a node from now on, or no more.
    pub fn set_known(&self, node: usize, is_known: bool) {
        let others = self.known_nodes().into_iter().filter(|other| *other != node);
        self.addresses.set(others.chain(is_known.then_some(node)).map(http).collect());
    }
    /// Returns a random node of those that clients know.
    pub fn any(&self, rng: &mut SeededRng) -> usize {
        let nodes = self.known_nodes();
        nodes[rng.one_of(0..nodes.len())]
    }
}

/// A phone, with its own randomness and retry budget.
pub struct Phone {
    party: Party,
    rng: SeededRng,
    lines: Rc<ClientContext>,
    client: Client,
}

impl Phone {
    /// Creates the phone of `party`.
    pub fn new(party: Party, rng: SeededRng, lines: Rc<ClientContext>) -> Self {
        let config = Config {
            routing: Routing::AnySeed,
            retry_policy: RetryPolicy {
                attempt_timeout_ms: lines.rules.try_ms(),
                ..RetryPolicy::default()
            },
            transport: Some(Arc::new(lines.network.clone())),
            ..Config::new(lines.addresses.clone(), 0)
        };
        let client = Client::new(config, Arc::new(TrueClock)).expect("it has a transport");
        let mut phone = Self { party: Party::Nobody, rng, lines, client };
        phone.sign_in(party);
        phone
    }
    /// Sets the user, once their id is known.
    pub fn sign_in(&mut self, party: Party) {
        if let Party::Bearer(token) = &party {
            self.client.set_token(Token::new(token).expect("a token is ASCII"));
        }
        self.party = party;
    }
    /// Returns the user of this phone.
    pub const fn party(&self) -> &Party {
        &self.party
    }
    /// Returns the randomness of this phone, which its user draws from as well.
    pub const fn rng(&mut self) -> &mut SeededRng {
        &mut self.rng
    }
    /// Returns a random node of those that it knows.
    pub fn node(&mut self) -> usize {
        self.lines.any(&mut self.rng)
    }
    /// Sends a GET request, with retries.
    pub async fn get(&mut self, path: &str) -> Result<Value, Refused> {
        self.send("GET", path, Value::Null).await
    }
    /// Sends a POST request, with retries.
    pub async fn post(&mut self, path: &str, body: Value) -> Result<Value, Refused> {
        self.send("POST", path, body).await
    }
    /// Sends a PUT request, with retries.
    pub async fn put(&mut self, path: &str, body: Value) -> Result<Value, Refused> {
        self.send("PUT", path, body).await
    }
    /// Sends a request with any method, with retries.
    pub async fn send(&mut self, method: &str, path: &str, body: Value) -> Result<Value, Refused> {
        self.send_by(self.lines.until, method, path, body).await
    }

    /// Sends a request that is useless after `useful_until`, with retries.
    pub async fn send_by(
        &mut self,
        useful_until: Duration,
        method: &str,
        path: &str,
        body: Value,
    ) -> Result<Value, Refused> {
        let now = libc_overrides::now();
        let until = match self.lines.rules {
            RetryMode::UntilEndOfRun => self.lines.until,
            RetryMode::Bounded => useful_until,
            RetryMode::ForAMinute => now + Duration::from_secs(60),
        };
        let within_ms = until.min(self.lines.until).saturating_sub(now).as_millis();
        let within_ms = within_ms.try_into().unwrap_or(u64::MAX);
        let call = self.client.request(
            method.parse().expect("a method"),
            api::UrlPath::from_encoded(path.to_owned()),
            Some(&body),
        );
        let mut call = call.with_key(Key(self.rng.bits().into()));
        if self.lines.rules != RetryMode::Bounded || within_ms < RetryPolicy::default().timeout_ms {
            call = call.within_ms(within_ms);
        }
        let call = match &self.party {
            Party::Driver(id) => call.by(party::Party::Driver(id.parse().expect("a driver's id"))),
            Party::Rider(id) => call.by(party::Party::Rider(id.parse().expect("a rider's id"))),
            Party::Nobody | Party::Bearer(_) => call,
        };
        call.await.map_err(|failure| match failure {
            Failure::Refused(refused) => {
                Refused { code: refused.code.to_string(), detail: refused.detail }
            }
            Failure::OutcomeUnknown(_) | Failure::Unreadable(_) => {
                let detail = format!("{method} {path}: {failure}");
                self.lines.unsettled.borrow_mut().push(detail.clone());
                Refused { code: NO_RESPONSE.into(), detail }
            }
        })
    }

    /// Sends a request to a random node once. For requests that are not worth a retry.
    pub async fn try_once(
        &mut self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Option<Value> {
        let node = self.node();
        let key = format!("{:016x}", self.rng.bits());
        self.try_at(node, ATTEMPT_TIMEOUT, method, path, &key, body).await.ok()
    }

    /// Sends a request to this node once. The error says whether it was refused, or got no
    /// response.
    pub async fn try_at(
        &mut self,
        node: usize,
        within: Duration,
        method: &str,
        path: &str,
        key: &str,
        body: Option<&Value>,
    ) -> Result<Value, String> {
        let request = request(&self.party, http(node), method, path, body, key);
        let result = match timeout(within, self.lines.network.exchange(request)).await {
            Ok(Ok((response, ResponseClass::Ok))) => Ok(json(response.body())),
            Ok(Ok((response, _))) => {
                Err(format!("{} {}", response.status().as_u16(), json(response.body())))
            }
            Ok(Err(none)) => Err(none.to_string()),
            Err(_) => Err("no response in time".to_owned()),
        };
        result.inspect_err(|why| tracing::debug!(method, path, node, error = why, "request failed"))
    }
}

/// Sends a GET request to one node, without a user and without retries. Returns status and body.
pub async fn get_once(node: usize, path: &str) -> io::Result<(u16, Value)> {
    send_once(ATTEMPT_TIMEOUT, request(&Party::Nobody, http(node), "GET", path, None, "")).await
}

/// Returns the metrics of one node.
pub async fn fetch_metrics(node: usize) -> io::Result<Counters> {
    let request = request(&Party::Nobody, http(node), "GET", "/metrics", None, "");
    let response = exchange(request).await.map_err(io::Error::other)?;
    Ok(Counters::parse(&String::from_utf8_lossy(response.body())))
}

/// Sends a request to a node's listener for emergencies, without a user and without retries.
pub async fn sos_once(
    node: usize,
    within: Duration,
    sent: (&str, &str, Option<&Value>),
) -> io::Result<(u16, Value)> {
    sos_once_as(&Party::Nobody, node, within, sent).await
}

/// Like [`sos_once`], but signed in as `party`.
pub async fn sos_once_as(
    party: &Party,
    node: usize,
    within: Duration,
    sent: (&str, &str, Option<&Value>),
) -> io::Result<(u16, Value)> {
    let (method, path, body) = sent;
    send_once(within, request(party, sos(node), method, path, body, "")).await
}

async fn send_once(within: Duration, request: http::Request<Bytes>) -> io::Result<(u16, Value)> {
    let response = timeout(within, exchange(request)).await?.map_err(io::Error::other)?;
    Ok((response.status().as_u16(), json(response.body())))
}

fn request(
    party: &Party,
    to: SocketAddr,
    method: &str,
    path: &str,
    body: Option<&Value>,
    key: &str,
) -> http::Request<Bytes> {
    let request = http::Request::builder().method(method).uri(format!("http://{to}{path}"));
    let mut request = match party {
        Party::Nobody => request,
        Party::Driver(id) => request.header("x-driver-id", id),
        Party::Rider(id) => request.header("x-user-id", id),
        Party::Bearer(token) => request.header("authorization", format!("Bearer {token}")),
    };
    if method != "GET" {
        request = request.header("idempotency-key", key).header("content-type", "application/json");
    }
    request.body(body.map(Value::to_string).unwrap_or_default().into()).expect("a valid request")
}

fn json(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_default()
}
