//! What a city does besides rides: sign-ups, the desk's lookups of callers, and quotes.
//!
//! To be measured, each kind runs alone, after an equally long period without it, whose CPU time is
//! subtracted. Beside the rides, its cost would be lost in their noise. No request is repeated.

use crate::bench::{idle_riders, raw_http};
use crate::machine::Usage;
use crate::report::progress::print_status;
use api::LatLng;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use proto::RiderId;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim_harness::city::Request;
use sim_harness::clients::addresses::NodeAddresses;
use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

/// The rate of sign-ups, and of lookups.
const PEOPLE_PER_S: u32 = 5;
/// Quotes need cars, whose positions cost far more than five quotes a second.
const QUOTES_PER_S: u32 = 50;
/// The most operations of one kind that await a response. Each ends within 15 s.
const IN_FLIGHT_MAX: usize = 1_000;
/// A node's budget for SMS. The default of 120 would last only for some seconds.
const SIGN_UPS_PER_HOUR: u32 = 9_000;
/// A mixed run numbers its requests from here, so that its strangers are not those of a
/// measurement.
const FIRST_MIXED_TURN: u32 = 10_000;

/// How the operations of one kind have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub what: String,
    pub sent: u32,
    /// A lookup succeeds only if it finds the caller.
    pub succeeded: u32,
    /// How many operations failed, by reason.
    pub errors: BTreeMap<String, u32>,
}

impl Tally {
    fn new(what: &str) -> Self {
        Self { what: what.to_owned(), ..Self::default() }
    }

    fn add(mut self, result: Result<(), String>) -> Self {
        self.sent += 1;
        match result {
            Ok(()) => self.succeeded += 1,
            Err(error) => *self.errors.entry(error).or_default() += 1,
        }
        self
    }

    pub(super) fn line(&self) -> String {
        let Self { what, sent, succeeded, errors } = self;
        format!("{what}: {succeeded} of {sent} succeeded; errors: {errors:?}")
    }
}

/// The cost of one kind of operation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SideCost {
    #[serde(flatten)]
    pub tally: Tally,
    /// CPU time of all nodes for each operation sent, above the baseline, in milliseconds.
    pub cpu_ms: f64,
    /// CPU time of all nodes in the period before, in percent of a core.
    pub baseline_cpu_pct: f64,
}

impl SideCost {
    pub(super) fn line(&self) -> String {
        let Self { tally, cpu_ms, baseline_cpu_pct } = self;
        format!(
            "{}; each costs {cpu_ms:.2} ms of the nodes' CPU above {baseline_cpu_pct:.1} % of a core",
            tally.line()
        )
    }
}

/// The code of the last sign-up link, by phone number.
type Codes = Arc<Mutex<BTreeMap<String, String>>>;

/// Stands in for the SMS provider, until it is dropped.
pub(super) struct SmsService {
    codes: Codes,
    /// Only its owner may read this file, which nodes require of a file with a secret.
    config: NamedTempFile,
    _server: JoinSet<io::Result<()>>,
}

impl SmsService {
    pub(super) async fn start() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut config = NamedTempFile::new()?;
        // An address may request only ten links in an hour. So the benchmark poses as a proxy, and
        // names another address for each stranger. Without tokens, a node must be told to trust it.
        write!(
            config,
            "public_url = 'https://taxi.example.com'\n\
             insecure_dev_auth = true\n\
             trusted_proxies = ['127.0.0.1/32']\n\
             [channels.sms]\n\
             account = 'AC1'\n\
             auth_token = 'bench'\n\
             from = '+15550100'\n\
             country_code = '351'\n\
             countries = ['351']\n\
             sign_ups_per_hour = {SIGN_UPS_PER_HOUR}\n\
             url = 'http://{}'\n",
            listener.local_addr()?
        )?;
        let codes = Codes::default();
        let router = Router::new().fallback(receive_sms).with_state(Arc::clone(&codes));
        let mut server = JoinSet::new();
        server.spawn(async move { axum::serve(listener, router).await });
        Ok(Self { codes, config, _server: server })
    }

    /// Returns the flag with which a node takes sign-ups.
    pub(super) fn node_flag(&self) -> String {
        format!("--config={}", self.config.path().display())
    }
}

async fn receive_sms(State(codes): State<Codes>, form: String) -> (StatusCode, &'static str) {
    let form: BTreeMap<_, _> = form_urlencoded::parse(form.as_bytes()).collect();
    if let Some(to) = form.get("To")
        && let Some((_, code)) = form.get("Body").and_then(|text| text.split_once("#join="))
    {
        codes.lock().insert(to.to_string(), code.to_owned());
    }
    (StatusCode::CREATED, "{}")
}

pub(super) struct SideTraffic<'a> {
    pub(super) nodes: NodeAddresses,
    pub(super) processes: Vec<u32>,
    pub(super) clock: &'a dyn Clock,
    pub(super) sms: &'a SmsService,
}

impl SideTraffic<'_> {
    pub(super) async fn sign_ups(&self, seconds: u32) -> SideCost {
        self.measure("sign-up", seconds, PEOPLE_PER_S, async |turn| self.sign_up(turn).await).await
    }

    /// Looks up callers who are spread evenly over the idle riders.
    pub(super) async fn lookups(&self, seconds: u32, riders: u32) -> SideCost {
        let step = riders / (seconds * PEOPLE_PER_S);
        let look_up =
            async |turn: u32| self.look_up(turn, turn * step.max(1) % riders.max(1)).await;
        self.measure("caller's lookup", seconds, PEOPLE_PER_S, look_up).await
    }

    pub(super) async fn quotes(&self, seconds: u32, rides: &[Request]) -> SideCost {
        self.measure("quote", seconds, QUOTES_PER_S, async |turn| self.quote(turn, rides).await)
            .await
    }

    /// Sends sign-ups and quotes until the city closes.
    pub(super) async fn beside_rides(
        &self,
        rides: &[Request],
        closing: Receiver<bool>,
    ) -> Vec<Tally> {
        let turns = || (FIRST_MIXED_TURN..).take_while(|_| !*closing.borrow());
        let tallies = tokio::join!(
            repeat("sign-up", turns(), PEOPLE_PER_S, async |turn| self.sign_up(turn).await),
            repeat("quote", turns(), QUOTES_PER_S, async |turn| self.quote(turn, rides).await),
        );
        <[Tally; 2]>::from(tallies).into()
    }

    async fn quote(&self, turn: u32, rides: &[Request]) -> Result<(), String> {
        let ride = &rides[turn as usize % rides.len()];
        let (pickup, destination) = (LatLng::from(ride.pickup), LatLng::from(ride.dropoff));
        let body = json!({ "pickup": pickup, "destination": destination });
        self.post(turn, "/v1/quotes", body).await.map(drop)
    }

    /// Signs a stranger up with the three requests of `web/session.js`.
    async fn sign_up(&self, turn: u32) -> Result<(), String> {
        let (phone, secret) = (format!("+35193{turn:07}"), format!("{turn:032}"));
        self.post(turn, "/v1/sign-up", json!({ "phone": phone })).await?;
        let code = self.sms.codes.lock().remove(&phone).ok_or("no SMS has arrived")?;
        let answers = json!({ "code": code, "secret": secret, "name": "Ann" });
        let rider = self.post(turn, "/v1/sign-up/redeem", answers).await?;
        let device = json!({ "person": rider["person"], "secret": secret });
        self.post(turn, "/v1/tokens", device).await.map(drop)
    }

    async fn look_up(&self, turn: u32, rider: u32) -> Result<(), String> {
        let search = json!({ "text": idle_riders::phone(rider) });
        let found = self.post(turn, "/v1/search", search).await?;
        let id = RiderId::of_name(&idle_riders::name(rider)).to_string();
        let is_found = found["results"].as_array().into_iter().flatten().any(|it| it["id"] == id);
        if is_found { Ok(()) } else { Err("the caller was not found".into()) }
    }

    /// Sends a request on a new connection. Each turn has its own client address.
    async fn post(&self, turn: u32, path: &str, body: Value) -> Result<Value, String> {
        let node = self.nodes.at(turn as usize % self.nodes.node_count());
        let [_, b, c, d] = turn.to_be_bytes();
        let headers = format!("x-forwarded-for: 10.{b}.{c}.{d}\r\n");
        let mut request = Vec::new();
        raw_http::write_post(path, &headers, &body.to_string(), &mut request);
        let response = idle_riders::send(&mut None, node, &request).await;
        let (status, body) = response.map_err(|error| format!("{path}: {error}"))?;
        let body: Value = serde_json::from_str(&body).unwrap_or_default();
        match status {
            200..300 => Ok(body),
            _ => Err(format!("{path}: {status} {}", body["code"].as_str().unwrap_or_default())),
        }
    }

    async fn measure(
        &self,
        what: &str,
        seconds: u32,
        per_s: u32,
        operation: impl AsyncFn(u32) -> Result<(), String>,
    ) -> SideCost {
        print_status(&format!("measuring a {what}"));
        let ((), rest_ms, rest_cpu_ms) =
            self.timed(sleep(Duration::from_secs(seconds.into()))).await;
        let (tally, took_ms, cpu_ms) =
            self.timed(repeat(what, 0..seconds * per_s, per_s, operation)).await;
        let baseline = rest_cpu_ms / rest_ms;
        let cost = SideCost {
            cpu_ms: (cpu_ms - baseline * took_ms) / f64::from(tally.sent),
            baseline_cpu_pct: 100.0 * baseline,
            tally,
        };
        print_status(&cost.line());
        cost
    }

    /// Returns the result of some work, its duration, and the nodes' CPU time, in milliseconds.
    async fn timed<T>(&self, work: impl Future<Output = T>) -> (T, f64, f64) {
        let (began, before) = (self.clock.mono(), Usage::of_all(&self.processes));
        let result = work.await;
        let cpu_us = Usage::of_all(&self.processes).cpu_us.saturating_sub(before.cpu_us);
        (result, self.clock.mono().since(began).max(1) as f64, cpu_us as f64 / 1_000.0)
    }
}

/// Begins an operation for each turn at a fixed rate, whether or not earlier ones have ended.
async fn repeat(
    what: &str,
    turns: impl Iterator<Item = u32>,
    per_s: u32,
    operation: impl AsyncFn(u32) -> Result<(), String>,
) -> Tally {
    let ticks = stream::unfold(interval(Duration::from_secs(1) / per_s), async |mut ticks| {
        Some((ticks.tick().await, ticks))
    });
    let operations = stream::iter(turns).zip(ticks).map(|(turn, _)| operation(turn));
    let results = operations.buffer_unordered(IN_FLIGHT_MAX);
    results.fold(Tally::new(what), async |tally, result| tally.add(result)).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;

    #[tokio::test]
    async fn a_lookup_succeeds_only_if_it_finds_its_caller() {
        let id = RiderId::of_name(&idle_riders::name(0)).to_string();
        let found = json!({ "results": [{ "id": id }] }).to_string();
        let router = Router::new().fallback(move || std::future::ready(found.clone()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let nodes = NodeAddresses::new(vec![listener.local_addr().unwrap()]);
        tokio::spawn(async move { axum::serve(listener, router).await });
        let (sms, clock) = (SmsService::start().await.unwrap(), SystemClock::new());
        let side = SideTraffic { nodes, processes: vec![], clock: &clock, sms: &sms };
        let cost = side.lookups(1, 1_000).await.tally;
        assert_eq!((cost.sent, cost.succeeded), (5, 1));
        assert_eq!(cost.errors["the caller was not found"], 4);
    }
}
