//! The Rust client of a cluster, for the programs of riders, drivers, operators and gateways
//! (feature `client`). It can retry each call safely, and uses exponential backoff with jitter.
//!
//! The client starts with the addresses of some nodes and gets the others from them. It stores
//! which node served each rider and driver last. So most requests go directly to the node that
//! decides them.
//!
//! If a response asks for a retry, or there is no response, the client tries another node **under
//! the same idempotency key**. It tries at most eight times in five seconds. The pauses double, and
//! are never shorter than the response asked for. So a call ends in one of four ways:
//!
//! * It returns its value.
//! * [`Refused`]: the refusal is final.
//! * [`Unreadable`]: this client can't read the response.
//! * [`OutcomeUnknown`]: the outcome is unknown, or nodes refused the call until its time was over,
//!   or none received it. The error says which, and contains the key for repeating the call.
//!
//! Retries must not keep an overloaded cluster overloaded. So each client has a retry budget: half
//! the number of its calls in the last ten seconds, plus ten per second. Only retries without a
//! final response count. A call should end when its purpose ends. Set that time with
//! [`Call::within_ms`], for example to the remaining time of an offer when accepting it.
//!
//! After [`Client::with_regions`], each call also changes the region if the one in use is silent or
//! names another one. [`Client::back_up`] is the phone's part of backups of trips.
//!
//! A gateway names the rider or driver for whom it sends a call with [`Call::by`] and
//! [`Follow::by`]. Otherwise it reads the records of all, also if the id comes from a phone.
//!
//! # Example
//!
//! ```no_run
//! use api::client::{Client, Config, Failure};
//! use api::{BookingStatus, Fix, NewBooking, NewDriver, NewVehicle};
//! use proto::Point;
//! use proto::record::VehicleType;
//! use proto::units::Clock;
//! use std::sync::Arc;
//!
//! /// One ride. `random` comes from the system's random generator and is unique per client.
//! async fn ride(clock: Arc<dyn Clock>, chance: u128) -> Result<(), Box<dyn std::error::Error>> {
//!     let seeds = vec!["10.0.0.1:8001".to_owned(), "10.0.0.2:8001".to_owned()];
//!     let client = Client::new(Config::new(seeds, chance), Arc::clone(&clock))?;
//!
//!     let plate = Some("H 1".into());
//!     let vehicle = NewVehicle { plate, ..NewVehicle::new(VehicleType::SEDAN) };
//!     let grace = NewDriver::new("grace", vehicle);
//!     let grace = client.register_driver(&grace).await?.driver_id;
//!     let ada = client.register_rider("ada").await?.rider_id;
//!
//!     let here = Point::from_degrees(40.75, -73.98)?;
//!     let there = Point::from_degrees(40.76, -73.97)?;
//!     client.go_online(grace).await?;
//!     client.ping(grace, Fix::at(here, clock.wall())).await?;
//!
//!     // The key is created with the call, so sending the same call again is always safe.
//!     let request = NewBooking::sedan(here, there);
//!     let call = client.book(ada, &request);
//!     let booking = match call.send().await {
//!         Err(Failure::OutcomeUnknown(unknown)) => {
//!             eprintln!("{unknown}");
//!             call.send().await?
//!         }
//!         definite => definite?,
//!     };
//!
//!     // A phone receives offers on its socket. A program can also poll for them.
//!     while client.booking(booking.booking_id).await?.status == BookingStatus::Pending {
//!         for offer in client.offers(grace).await?.offers {
//!             let accept = client.accept(grace, offer.offer_id).within_ms(offer.expires_in_ms);
//!             let trip = accept.await?.trip_id;
//!             client.arrive(grace, trip).await?;
//!             client.start(grace, trip, None).await?;
//!             client.end(grace, trip, None).await?;
//!         }
//!         tokio::time::sleep(std::time::Duration::from_millis(500)).await;
//!     }
//!     Ok(())
//! }
//! ```
//!
//! # Not done
//! * With seeds such as `https://host`, the client uses only its seeds and learns no further nodes,
//!   because those may be behind a proxy. Seeds without a scheme get the token unencrypted.
//! * No sockets: the program opens a driver's WebSocket itself, and [`DriverMessage`] parses its
//!   frames. A rider's stream is [`Client::follow`].
//! * The cluster lists which partitions each member leads, but this client does not use it. So the
//!   first request of each slot may be forwarded once.
//!
//! [`DriverMessage`]: crate::DriverMessage

mod backoff;
mod call;
pub mod edge;
mod endpoints;
mod error;
mod event_stream;
mod events;
mod follow;
mod http_transport;
mod key;
mod nearby_query;
mod node_selector;
mod observer;
mod payments;
mod phone_backup;
mod regions;
mod retry_budget;
mod sos;

pub use backoff::RetryPolicy;
pub use call::{Call, Party};
pub use error::{Failure, OutcomeUnknown, Reason, Refused, Unreadable};
pub use follow::{Follow, RideEvent, RideEventData};
pub use http::Method;
pub use http_transport::{BuildError, InvalidToken, Stream, Token, Transport, connections};
pub use key::Key;
pub use nearby_query::NearbyQuery;
pub use node_selector::{Routing, Seeds};
pub use observer::{AttemptResult, CallAttempt, CallObserver, NoResponse};
pub use phone_backup::{
    BackedUp, BackupError, Exchange, Files, InMemory, Store, StoreError, store_copy,
};
pub use regions::RegionPolicy;
pub use sos::support::IncidentWatch;
pub use sos::{SosLog, SosRequest, SosSender};

use crate::{Problem, UrlPath};
use call::Request;
use error::Effect;
use http_transport::{HttpResponse, HttpTransport};
use node_selector::{Node, NodeSelector};
use parking_lot::Mutex;
use proto::code::Code;
use proto::units::{Clock, MonoMs};
use regions::{FailoverState, NextAttempt, RegionSelector, RegionSignal};
use retry_budget::RetryBudget;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The first pause before a retry if the response asks for none.
const BACKOFF_BASE_MS: u64 = 100;
/// The first pause after a failed or broken connection. It is short, because another node is
/// probably alive.
const NO_RESPONSE_BACKOFF_MS: u64 = 20;
/// The shortest pause while the retry budget is used up. Thousands of calls may be waiting for it.
const NO_BUDGET_BACKOFF_MS: u64 = 200;
/// The shortest time for a try. With less, the client would leave before the response, and the node
/// might execute what nobody waits for.
const ATTEMPT_TIMEOUT_MIN_MS: u64 = 100;
/// How long a node may take to return the list of members.
const DISCOVERY_TIMEOUT_MS: u64 = 1_000;

/// The settings of a client.
#[derive(Debug)]
pub struct Config {
    /// The addresses of some nodes.
    pub seeds: Box<dyn Seeds>,
    /// How a node is chosen for a request.
    pub routing: Routing,
    /// How often and how long a call is tried.
    pub retry_policy: RetryPolicy,
    /// The random number from which idempotency keys are derived. Take it from the system's
    /// generator. If two clients use the same number, the cluster confuses their calls.
    pub rng_seed: u128,
    /// The token that the client sends, if the cluster requires one. [`Client::set_token`] replaces
    /// it.
    pub token: Option<Token>,
    /// Carries the requests. `None` opens real connections.
    pub transport: Option<Arc<dyn Transport>>,
}

impl Config {
    /// Returns the settings that suit most programs.
    pub fn new(seeds: impl Seeds + 'static, random: u128) -> Self {
        let retry_policy = RetryPolicy::default();
        Self {
            seeds: Box::new(seeds),
            routing: Routing::LastOwner,
            retry_policy,
            rng_seed: random,
            token: None,
            transport: None,
        }
    }
}

/// A client. Clones are cheap and share connections and all stored data. It needs a tokio runtime.
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    transport: HttpTransport,
    regions: RegionSelector,
    retry_policy: RetryPolicy,
    clock: Arc<dyn Clock>,
    rng_seed: u128,
    calls: AtomicU64,
    budget: Mutex<RetryBudget>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("regions", &self.0.regions).finish_non_exhaustive()
    }
}

/// What a response means for the call.
enum Verdict<T> {
    Final(Result<T, Failure>),
    Retry { base_ms: u64, retry_after_ms: Option<u64>, why: String, effect: Effect },
}

impl Client {
    /// Creates a client of the cluster with these seeds. It does not connect yet.
    pub fn new(config: Config, clock: Arc<dyn Clock>) -> Result<Self, BuildError> {
        let Config { seeds, routing: way, retry_policy, rng_seed: random, token, transport } =
            config;
        let carrier = HttpTransport::new(transport, token)?;
        let regions = RegionSelector::new(seeds, way);
        let calls = AtomicU64::new(0);
        let budget = Mutex::default();
        Ok(Self(Arc::new(Inner {
            transport: carrier,
            regions,
            retry_policy,
            clock,
            rng_seed: random,
            calls,
            budget,
        })))
    }

    /// Replaces the token, also for clones of this client, open streams and calls in progress. Call
    /// this before the old token expires.
    pub fn set_token(&self, token: Token) {
        self.0.transport.set_token(token);
    }

    /// Reads a path of this node, such as `/metrics` or `/readyz`. Returns status and text. Tries
    /// only once.
    pub async fn text_of(
        &self,
        node: &str,
        path: impl Into<UrlPath>,
    ) -> Result<(u16, String), NoResponse> {
        let request = Request::read(path);
        let within = Duration::from_millis(self.0.retry_policy.attempt_timeout_ms);
        let sent = tokio::time::timeout(within, self.0.transport.send(node, &request)).await;
        let HttpResponse { status, body, .. } = sent.unwrap_or(Err(NoResponse::Timeout))?;
        let body = body.ok_or(NoResponse::TooLong)?;
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }

    /// Calls any endpoint, for those that have no method here. `path` includes the query. Each
    /// method but `GET` gets an idempotency key.
    pub fn request(
        &self,
        method: Method,
        path: impl Into<UrlPath>,
        body: Option<&Value>,
    ) -> Call<'_, Value> {
        let request = match method {
            Method::GET => Request::read(path),
            method => Request { method, ..Request::change(path, body.unwrap_or(&json!({}))) },
        };
        self.call(request)
    }

    fn call<T: DeserializeOwned + Send>(&self, request: Request) -> Call<'_, T> {
        Call::new(self, Request { key: self.new_key(), ..request })
    }

    fn new_key(&self) -> Key {
        let n = self.0.calls.fetch_add(1, Ordering::Relaxed);
        Key::derive(self.0.rng_seed, n)
    }

    /// Tries until the response is definite or the timeout of the client has passed.
    async fn send_with_retries<T: DeserializeOwned>(
        &self,
        request: &Request,
        watch: &mut dyn CallObserver,
    ) -> Result<T, Failure> {
        self.retry_loop(request, watch, |response| read(response)).await
    }

    /// Works like [`Self::send_with_retries`], but `read` converts the response.
    async fn retry_loop<T>(
        &self,
        request: &Request,
        watch: &mut dyn CallObserver,
        read: impl Fn(&mut HttpResponse) -> (Problem, Verdict<T>),
    ) -> Result<T, Failure> {
        let Inner { regions, clock, retry_policy, .. } = &*self.0;
        let began = clock.mono();
        let within_ms = request.within_ms.unwrap_or(retry_policy.timeout_ms);
        // The bounds of a call with its own timeout are that timeout and the pauses, which grow to
        // a second.
        let tries_max = if request.within_ms.is_some() { u32::MAX } else { retry_policy.tries };
        self.0.budget.lock().call(began);
        let mut last: Option<Arc<Node>> = None;
        let mut turn = FailoverState::of(request);
        let mut tries: u32 = 0;
        let mut refused = None;
        let mut may_have_run = false;
        loop {
            let now = clock.mono();
            let fleet = regions.place(&mut turn);
            if fleet.begin_refresh(tries > 0, now) {
                let client = self.clone();
                let fleet = Arc::clone(&fleet);
                tokio::spawn(async move { client.refresh_members(&fleet).await });
            }
            if regions.begin_refresh(now) {
                let client = self.clone();
                tokio::spawn(async move { client.refresh_regions().await });
            }
            let left_ms = within_ms.saturating_sub(now.since(began));
            let not = last.as_ref().map(|node| node.address.as_str());
            let node = fleet.choose(request.slot, not, request.key.random(2 * tries), now);
            let mut came = match &node {
                Some(node) => self.send_once(node, request, left_ms, watch).await,
                None => Err(NoResponse::NoAddress),
            };
            tries += 1;
            let now = clock.mono();
            let after_ms = now.since(began);
            let address = node.as_ref().map_or("", |node| node.address.as_str());
            let tell = |came: AttemptResult<'_>| {
                watch.on_result(&CallAttempt { node: address, after_ms, result: came });
            };
            let at = node.as_deref();
            let (verdict, signal) = self.classify(&fleet, request, at, &mut came, &read, tell);
            let next = regions.tried(&mut turn, signal, now);
            let (base_ms, retry_after_ms, why, effect) = match verdict {
                // A node checks the token before the idempotency key. So this refusal does not say
                // what an earlier try has done.
                Verdict::Final(Err(failure))
                    if may_have_run
                        && !request.method.is_safe()
                        && failure.is(Code::Unauthenticated) =>
                {
                    return Err(Failure::OutcomeUnknown(OutcomeUnknown {
                        key: request.key,
                        tries,
                        last: failure.to_string(),
                        retry_after_ms: None,
                        refused: None,
                        not_received: false,
                    }));
                }
                Verdict::Final(result) => {
                    if tries > 1 {
                        self.0.budget.lock().settled(now);
                    }
                    return result;
                }
                Verdict::Retry { base_ms, retry_after_ms, why, effect } => {
                    (base_ms, retry_after_ms, why, effect)
                }
            };
            let (base_ms, retry_after_ms) = match next {
                NextAttempt::SameRegion => (base_ms, retry_after_ms),
                NextAttempt::OtherRegion => (0, None),
                NextAttempt::Later(ms) => (base_ms, Some(ms)),
            };
            match effect {
                Effect::NotReceived => {}
                Effect::Refused(code) => refused = Some(code),
                Effect::Unknown => may_have_run = true,
            }
            let random = request.key.random(2 * tries - 1);
            let pause_ms = backoff::backoff_ms(tries, base_ms, retry_after_ms, random);
            if tries >= tries_max || !self.may_retry(pause_ms, began, within_ms).await {
                let key = request.key;
                let unknown = OutcomeUnknown {
                    key,
                    tries,
                    last: why,
                    retry_after_ms,
                    refused: refused.filter(|_| !may_have_run),
                    not_received: refused.is_none() && !may_have_run,
                };
                return Err(unknown.into());
            }
            last = node;
        }
    }

    /// Sleeps for the pause before a retry, and again while the budget has no retry left. Returns
    /// false at once if the call's timeout would then leave no time for a try.
    async fn may_retry(&self, mut pause_ms: u64, began: MonoMs, within_ms: u64) -> bool {
        loop {
            let after_ms = self.0.clock.mono().since(began);
            if after_ms.saturating_add(pause_ms).saturating_add(ATTEMPT_TIMEOUT_MIN_MS) >= within_ms
            {
                return false;
            }
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            if self.0.budget.lock().retry(self.0.clock.mono()) {
                return true;
            }
            pause_ms = pause_ms.max(NO_BUDGET_BACKOFF_MS);
        }
    }

    /// Tries once. The timeout of the try starts when the request is sent, because a request that
    /// waits here does not load the node.
    async fn send_once(
        &self,
        node: &Node,
        request: &Request,
        left_ms: u64,
        watch: &mut dyn CallObserver,
    ) -> Result<HttpResponse, NoResponse> {
        let Inner { clock, retry_policy, transport: carrier, .. } = &*self.0;
        let began = clock.mono();
        let longest = Duration::from_millis(left_ms.min(retry_policy.attempt_timeout_ms));
        // The semaphore is never closed, so this returns a permit or the time runs out.
        let Ok(_room) = tokio::time::timeout(longest, node.permits.acquire()).await else {
            return Err(NoResponse::NotSent);
        };
        let left_ms = left_ms.saturating_sub(clock.mono().since(began));
        let within = Duration::from_millis(left_ms.min(retry_policy.attempt_timeout_ms));
        watch.on_send(&node.address);
        let aged = request.aged(clock.mono());
        let request = aged.as_ref().unwrap_or(request);
        let sent = tokio::time::timeout(within, carrier.send(&node.address, request)).await;
        sent.unwrap_or(Err(NoResponse::Timeout)).inspect(|_| node.responded())
    }

    /// Decides what the result of a try means for the call and for its region, and updates which
    /// node of the region to try next.
    fn classify<T>(
        &self,
        fleet: &NodeSelector,
        request: &Request,
        node: Option<&Node>,
        came: &mut Result<HttpResponse, NoResponse>,
        read: impl Fn(&mut HttpResponse) -> (Problem, Verdict<T>),
        tell: impl FnOnce(AttemptResult<'_>),
    ) -> (Verdict<T>, RegionSignal) {
        let failed = |why| {
            if let Some(node) = node {
                fleet.failed(request.slot, node, why, self.0.clock.mono());
            }
        };
        let response = match came {
            Ok(response) => response,
            Err(why) => {
                tell(AttemptResult::Nothing(*why));
                failed(Some(*why));
                let base_ms = match why {
                    NoResponse::NoConnection | NoResponse::Lost => NO_RESPONSE_BACKOFF_MS,
                    NoResponse::Timeout
                    | NoResponse::NotSent
                    | NoResponse::NoAddress
                    | NoResponse::TooLong => BACKOFF_BASE_MS,
                };
                let signal = RegionSignal::from_no_response(*why);
                let effect = Effect::without_response(*why);
                let why = why.to_string();
                return (Verdict::Retry { base_ms, retry_after_ms: None, why, effect }, signal);
            }
        };
        let (problem, mut verdict) = read(response);
        let is_final = matches!(verdict, Verdict::Final(_));
        let signal = RegionSignal::from_response(response.status, &problem, is_final);
        if matches!(signal, RegionSignal::Elsewhere(_)) && self.0.regions.follows() {
            let why = format!("{} {}: {}", response.status, problem.code, problem.detail);
            let effect = Effect::of(&problem.code);
            verdict =
                Verdict::Retry { base_ms: BACKOFF_BASE_MS, retry_after_ms: None, why, effect };
        }
        tell(AttemptResult::Response {
            status: response.status,
            code: &problem.code,
            detail: &problem.detail,
            served_by: response.served_by,
            hops: response.hops,
            is_final: matches!(verdict, Verdict::Final(_)),
        });
        match &verdict {
            Verdict::Final(_) => fleet.settled(request.slot, response.served_by),
            Verdict::Retry { .. } => failed(None),
        }
        (verdict, signal)
    }

    /// Gets the list of members from some node of a region.
    async fn refresh_members(&self, fleet: &NodeSelector) {
        let key = self.new_key();
        let now = self.0.clock.mono();
        let mut cluster = None;
        if let Some(node) = fleet.choose(None, None, key.random(0), now) {
            let request = Request { key, ..Request::read("/v1/cluster") };
            let mut came = self.send_once(&node, &request, DISCOVERY_TIMEOUT_MS, &mut ()).await;
            let read = |response: &mut HttpResponse| read(response);
            let (verdict, _) = self.classify(fleet, &request, Some(&node), &mut came, read, |_| {});
            if let Verdict::Final(Ok(said)) = verdict {
                cluster = Some(said);
            }
        }
        fleet.finish_refresh(cluster);
    }
}

/// Parses a response. Returns the problem, if any, and what it means for the call. A retry may
/// solve problems of the cluster: status 429, and everything from 500 on. It does not solve
/// problems of the request.
fn read<T: DeserializeOwned>(response: &HttpResponse) -> (Problem, Verdict<T>) {
    let status = response.status;
    let body = response.body.as_deref();
    if (200..300).contains(&status) {
        let read = body.ok_or_else(|| "the body is too long".to_owned());
        let read =
            read.and_then(|body| serde_json::from_slice(body).map_err(|error| error.to_string()));
        let result = read.map_err(|detail| Unreadable { status, detail }.into());
        return (Problem::default(), Verdict::Final(result));
    }
    // A response without a problem body, perhaps from a proxy, is classified by its status alone.
    let problem: Problem =
        body.and_then(|body| serde_json::from_slice(body).ok()).unwrap_or_default();
    let Problem { code, detail, retry_after_ms, .. } = &problem;
    let verdict = if status == 429 || status >= 500 {
        let retry_after_ms = retry_after_ms.map(u64::from).or(response.retry_after_ms);
        let why = format!("{status} {code}: {detail}");
        let effect = Effect::of(code);
        Verdict::Retry { base_ms: BACKOFF_BASE_MS, retry_after_ms, why, effect }
    } else {
        let code = Reason::of(code.clone());
        let detail = detail.clone();
        Verdict::Final(Err(Refused { status, code, detail }.into()))
    };
    (problem, verdict)
}

#[cfg(test)]
mod tests;
