//! Measures what a city does besides rides: sign-ups, the desk's lookups of callers, and quotes.
//!
//! Each kind runs alone, after an equally long period without it, whose CPU time is subtracted.
//! Beside the rides, its cost would be lost in their noise. No request is repeated.

use crate::bench::{idle_riders, raw_http};
use crate::machine::Usage;
use crate::report::progress::print_status;
use api::LatLng;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::RiderId;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim_harness::city::Request;
use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The rate of sign-ups, and of lookups.
const PEOPLE_PER_S: u32 = 5;
/// Quotes need cars, whose positions cost far more than five quotes a second.
const QUOTES_PER_S: u32 = 50;
/// A node's budget for SMS. The default of 120 would last only for some seconds.
const SIGN_UPS_PER_HOUR: u32 = 9_000;

/// The results of one kind of operation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SideCost {
    pub what: String,
    pub sent: u32,
    /// A lookup succeeds only if it finds the caller.
    pub succeeded: u32,
    /// CPU time of all nodes for each operation sent, above the baseline, in milliseconds.
    pub cpu_ms: f64,
    /// CPU time of all nodes in the period before, in percent of a core.
    pub baseline_cpu_pct: f64,
    /// How many operations failed, by reason.
    pub errors: BTreeMap<String, u32>,
}

impl SideCost {
    pub(super) fn line(&self) -> String {
        let Self { what, sent, succeeded, cpu_ms, baseline_cpu_pct, errors } = self;
        format!(
            "a {what} costs {cpu_ms:.2} ms of the nodes' CPU above {baseline_cpu_pct:.1} % of a \
             core; {succeeded} of {sent} succeeded; errors: {errors:?}"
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
    pub(super) nodes: Vec<SocketAddr>,
    pub(super) processes: Vec<u32>,
    pub(super) clock: &'a dyn Clock,
    pub(super) sms: &'a SmsService,
    /// The duration of each measurement.
    pub(super) seconds: u32,
}

impl SideTraffic<'_> {
    pub(super) async fn sign_ups(&self) -> SideCost {
        self.measure("sign-up", PEOPLE_PER_S, async |turn| self.sign_up(turn).await).await
    }

    /// Looks up callers who are spread evenly over the idle riders.
    pub(super) async fn lookups(&self, riders: u32) -> SideCost {
        let step = riders / (self.seconds * PEOPLE_PER_S);
        let look_up =
            async |turn: u32| self.look_up(turn, turn * step.max(1) % riders.max(1)).await;
        self.measure("caller's lookup", PEOPLE_PER_S, look_up).await
    }

    pub(super) async fn quotes(&self, rides: &[Request]) -> SideCost {
        let quote = async |turn: u32| {
            let ride = &rides[turn as usize % rides.len()];
            let (pickup, destination) = (LatLng::from(ride.pickup), LatLng::from(ride.dropoff));
            let body = json!({ "pickup": pickup, "destination": destination });
            self.post(turn, "/v1/quotes", body).await.map(drop)
        };
        self.measure("quote", QUOTES_PER_S, quote).await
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
        let node = self.nodes[turn as usize % self.nodes.len()];
        let headers = format!("x-forwarded-for: 10.0.{}.{}\r\n", turn / 256, turn % 256);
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

    /// Begins operations at a fixed rate, whether or not earlier ones have ended.
    async fn measure(
        &self,
        what: &str,
        per_s: u32,
        operation: impl AsyncFn(u32) -> Result<(), String>,
    ) -> SideCost {
        print_status(&format!("measuring a {what}"));
        let (sent, operation) = (self.seconds * per_s, &operation);
        let period = Duration::from_secs(self.seconds.into());
        let ((), rest_ms, rest_cpu_ms) = self.timed(sleep(period)).await;
        let all = join_all((0..sent).map(|turn| async move {
            sleep(period * (turn + 1) / sent).await;
            operation(turn).await
        }));
        let (results, took_ms, cpu_ms) = self.timed(all).await;
        let mut errors = BTreeMap::<String, u32>::new();
        for error in results.into_iter().filter_map(Result::err) {
            *errors.entry(error).or_default() += 1;
        }
        let baseline = rest_cpu_ms / rest_ms;
        let cost = SideCost {
            what: what.to_owned(),
            sent,
            succeeded: sent - errors.values().sum::<u32>(),
            cpu_ms: (cpu_ms - baseline * took_ms) / f64::from(sent),
            baseline_cpu_pct: 100.0 * baseline,
            errors,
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
        let nodes = vec![listener.local_addr().unwrap()];
        tokio::spawn(async move { axum::serve(listener, router).await });
        let (sms, clock) = (SmsService::start().await.unwrap(), SystemClock::new());
        let side = SideTraffic { nodes, processes: vec![], clock: &clock, sms: &sms, seconds: 1 };
        let cost = side.lookups(1_000).await;
        assert_eq!((cost.sent, cost.succeeded), (5, 1));
        assert_eq!(cost.errors["the caller was not found"], 4);
    }
}
