//! The HTTP client of a simulated phone. It sends a request to a random node. Without a final
//! answer it repeats the request at another node, with the same idempotency key. `retries` says for
//! how long. HTTP/1.1 is written by hand, because no client library connects through turmoil's
//! streams.

use crate::clients::retries::{Budget, Rules, TRY_WITHIN};
use crate::invariants::Broken;
use crate::invariants::responses;
use crate::invariants::responses::Said;
use crate::random::SeededRng;
use crate::world::hosts::sos;
use crate::world::{libc_overrides, nodes};
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

/// The code of a request that got no final answer before the phone gave up. No node sends it.
pub const NO_ANSWER: &str = "NO_ANSWER";
/// The code of a refusal because the record is unknown, after the loss of a region. The record may
/// be lost with it. No node sends this code.
pub const LOST: &str = "LOST";
/// The codes of nodes that mean this.
const UNKNOWN: &[&str] = &["BOOKING_NOT_FOUND", "OFFER_NOT_FOUND", "TRIP_NOT_FOUND"];

/// The user that a request is sent for.
#[derive(Debug, Clone)]
pub enum Party {
    /// No user.
    Nobody,
    /// A driver, by the text of their id.
    Driver(String),
    /// A rider, by the text of their id.
    Rider(String),
    /// The holder of this token.
    Bearer(String),
}

/// A final refusal: a retry would get the same answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The stable error code.
    pub code: String,
    /// The explanation.
    pub detail: String,
}

/// What all phones of a run share: the known nodes, the retry rules, and counters.
#[derive(Debug)]
pub struct Lines {
    /// The nodes that clients know.
    pub doors: RefCell<Vec<usize>>,
    /// Whether these are the nodes of another region than at first.
    pub have_moved: Cell<bool>,
    /// When phones stop retrying, at the end of the run.
    pub until: Duration,
    /// The retry rules.
    pub rules: Rules,
    /// Number of successful requests.
    pub ok: Cell<u64>,
    /// Number of requests that were finally refused.
    pub rejected: Cell<u64>,
    /// Number of retries, for any reason.
    pub asked_again: Cell<u64>,
    /// Requests that never got a final answer.
    pub unsettled: RefCell<Vec<String>>,
    /// Answers of nodes that asked for a retry, with their times.
    pub told_to: RefCell<Vec<(Duration, String)>>,
    /// Answers that no node may give.
    pub odd: RefCell<Vec<Broken>>,
}

impl Lines {
    /// Creates the shared state of phones that know these nodes, and retry by these rules until
    /// `until`.
    pub fn to(doors: Vec<usize>, until: Duration, rules: Rules) -> Rc<Self> {
        Rc::new(Self {
            doors: RefCell::new(doors),
            have_moved: Cell::default(),
            until,
            rules,
            ok: Cell::default(),
            rejected: Cell::default(),
            asked_again: Cell::default(),
            unsettled: RefCell::default(),
            told_to: RefCell::default(),
            odd: RefCell::default(),
        })
    }
    /// A random node of those that clients know.
    pub fn any(&self, dice: &mut SeededRng) -> usize {
        let doors = self.doors.borrow();
        doors[dice.one_of(0..doors.len())]
    }
}

fn count(what: &Cell<u64>) {
    what.set(what.get() + 1);
}

/// A phone, with its own randomness and retry budget.
pub struct Phone {
    party: Party,
    dice: SeededRng,
    lines: Rc<Lines>,
    budget: Budget,
}

/// One HTTP request.
#[derive(Debug, Clone, Copy)]
struct Request<'a> {
    method: &'a str,
    path: &'a str,
    party: &'a Party,
    key: &'a str,
    body: Option<&'a Value>,
}

struct Response {
    status: u16,
    body: Value,
}

/// Why a single try failed.
struct Failed {
    /// The refusal, or why there was no answer.
    why: String,
    /// The pause that the answer asked for. Zero if it asked for none.
    retry_after: Duration,
}

impl Failed {
    /// The answer asked for no pause, or there was none.
    fn without_pause(why: impl ToString) -> Self {
        Self { why: why.to_string(), retry_after: Duration::ZERO }
    }
}

impl Phone {
    /// Creates the phone of `party`.
    pub fn new(party: Party, dice: SeededRng, lines: Rc<Lines>) -> Self {
        let budget = Budget::full(libc_overrides::now());
        Self { party, dice, lines, budget }
    }
    /// Sets the user, once their id is known.
    pub fn sign_in(&mut self, party: Party) {
        self.party = party;
    }
    /// The user of this phone.
    pub const fn party(&self) -> &Party {
        &self.party
    }
    /// The randomness of this phone, which its user draws from as well.
    pub const fn dice(&mut self) -> &mut SeededRng {
        &mut self.dice
    }
    /// A random node of those that it knows.
    pub fn door(&mut self) -> usize {
        self.lines.any(&mut self.dice)
    }
    /// Sends a GET request, with retries.
    pub async fn get(&mut self, path: &str) -> Result<Value, Refused> {
        self.ask("GET", path, None, self.lines.until).await
    }
    /// Sends a POST request, with retries.
    pub async fn post(&mut self, path: &str, body: Value) -> Result<Value, Refused> {
        self.ask("POST", path, Some(body), self.lines.until).await
    }
    /// Sends a request with another method, with retries.
    pub async fn send(&mut self, method: &str, path: &str, body: Value) -> Result<Value, Refused> {
        self.ask(method, path, Some(body), self.lines.until).await
    }
    /// Sends a PUT request, with retries.
    pub async fn put(&mut self, path: &str, body: Value) -> Result<Value, Refused> {
        self.ask("PUT", path, Some(body), self.lines.until).await
    }
    /// Sends a GET request whose answer is useless after `until`.
    pub async fn get_by(&mut self, until: Duration, path: &str) -> Result<Value, Refused> {
        self.ask("GET", path, None, until).await
    }
    /// Sends a POST request whose effect is useless after `until`.
    pub async fn post_by(
        &mut self,
        until: Duration,
        path: &str,
        body: Value,
    ) -> Result<Value, Refused> {
        self.ask("POST", path, Some(body), until).await
    }

    async fn ask(
        &mut self,
        method: &str,
        path: &str,
        body: Option<Value>,
        useful_until: Duration,
    ) -> Result<Value, Refused> {
        let key = format!("{:016x}", self.dice.bits());
        let mut last = String::new();
        let rules = self.lines.rules;
        let until = rules.until(libc_overrides::now(), useful_until, self.lines.until);
        while libc_overrides::now() < until {
            let node = self.door();
            let request =
                Request { method, path, party: &self.party, key: &key, body: body.as_ref() };
            match timeout(rules.try_within(), exchange(node, request)).await {
                Ok(Ok(Response { status, body })) => {
                    let name = format!("{method} {path} at {}", nodes::name(node));
                    match responses::said(&name, status, &body) {
                        Ok(Said::Ok) => {
                            count(&self.lines.ok);
                            return Ok(body);
                        }
                        Ok(Said::Rejected) => {
                            count(&self.lines.rejected);
                            let text =
                                |field: &str| body[field].as_str().unwrap_or_default().to_owned();
                            let code = text("code");
                            let is_lost =
                                self.lines.have_moved.get() && UNKNOWN.contains(&code.as_str());
                            let code = if is_lost { LOST.into() } else { code };
                            return Err(Refused { code, detail: text("detail") });
                        }
                        Ok(Said::Retry) => {
                            last = format!("{name}: {body}");
                            let told = (libc_overrides::now(), last.clone());
                            self.lines.told_to.borrow_mut().push(told);
                        }
                        Err(odd) => {
                            last = odd.to_string();
                            self.lines.odd.borrow_mut().push(odd);
                        }
                    }
                }
                Ok(Err(error)) => last = error.to_string(),
                Err(_) => last = format!("{} did not answer in time", nodes::name(node)),
            }
            tracing::debug!(target: "sim_cluster::phone", last, "retrying");
            count(&self.lines.asked_again);
            let pause = self.dice.ms(rules.pause_ms());
            sleep(pause + rules.wait(&mut self.budget, libc_overrides::now() + pause)).await;
        }
        let detail = format!("{method} {path} got no final answer, the last was: {last}");
        self.lines.unsettled.borrow_mut().push(detail.clone());
        Err(Refused { code: NO_ANSWER.into(), detail })
    }

    /// Sends a request to a random node once. For requests that are not worth a retry.
    pub async fn try_once(
        &mut self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Option<Value> {
        self.try_or_wait(method, path, body).await.ok()
    }

    /// Sends a request to a random node once. The error is the pause that the answer asked for. It
    /// is zero if the answer asked for none, or if there was none.
    pub async fn try_or_wait(
        &mut self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Duration> {
        let node = self.door();
        let key = format!("{:016x}", self.dice.bits());
        let answer = self.once(node, TRY_WITHIN, (method, path, &key, body)).await;
        answer.map_err(|failed| failed.retry_after)
    }

    /// Sends a request to this node once. The error says whether it was refused, or not answered in
    /// time.
    pub async fn try_at(
        &mut self,
        node: usize,
        within: Duration,
        request: (&str, &str, &str, Option<&Value>),
    ) -> Result<Value, String> {
        self.once(node, within, request).await.map_err(|failed| failed.why)
    }

    async fn once(
        &self,
        node: usize,
        within: Duration,
        (method, path, key, body): (&str, &str, &str, Option<&Value>),
    ) -> Result<Value, Failed> {
        let request = Request { method, path, party: &self.party, key, body };
        let answer = self.answer(node, within, request).await;
        if let Err(Failed { why, .. }) = &answer {
            let at = nodes::name(node);
            tracing::debug!(target: "sim_cluster::phone", method, path, at, why, "request failed");
        }
        answer
    }

    async fn answer(
        &self,
        node: usize,
        within: Duration,
        request: Request<'_>,
    ) -> Result<Value, Failed> {
        let Request { method, path, .. } = request;
        let answer = timeout(within, exchange(node, request)).await;
        let answer = answer.map_err(|_| Failed::without_pause("no answer in time"))?;
        let Response { status, body } = answer.map_err(Failed::without_pause)?;
        let name = format!("{method} {path} at {}", nodes::name(node));
        match responses::said(&name, status, &body) {
            Ok(Said::Ok) => {
                count(&self.lines.ok);
                Ok(body)
            }
            Ok(Said::Rejected | Said::Retry) => {
                let why = format!("{status} {body}");
                let retry_after_ms = body["retry_after_ms"].as_u64().unwrap_or(0);
                Err(Failed { why, retry_after: Duration::from_millis(retry_after_ms) })
            }
            Err(odd) => {
                let failed = Failed::without_pause(&odd);
                self.lines.odd.borrow_mut().push(odd);
                Err(failed)
            }
        }
    }
}

/// Sends a GET request to one node, without a user and without retries.
pub async fn get_once(node: usize, path: &str) -> io::Result<(u16, Value)> {
    let request = Request { method: "GET", path, party: &Party::Nobody, key: "", body: None };
    let answer = timeout(TRY_WITHIN, exchange(node, request)).await;
    let Response { status, body, .. } = answer.map_err(io::Error::other)??;
    Ok((status, body))
}

/// Sends a request to a node's listener for emergencies, without a user and without retries.
/// Returns status and body.
pub async fn sos_once(
    node: usize,
    within: Duration,
    request: (&str, &str, Option<&Value>),
) -> io::Result<(u16, Value)> {
    sos_once_as(&Party::Nobody, node, within, request).await
}

/// The same for a user.
pub async fn sos_once_as(
    party: &Party,
    node: usize,
    within: Duration,
    (method, path, body): (&str, &str, Option<&Value>),
) -> io::Result<(u16, Value)> {
    let request = Request { method, path, party, key: "", body };
    let answer = timeout(within, exchange_at(sos(node), request)).await;
    let Response { status, body } = answer.map_err(io::Error::other)??;
    Ok((status, body))
}

async fn exchange(node: usize, request: Request<'_>) -> io::Result<Response> {
    exchange_at(nodes::http(node), request).await
}

async fn exchange_at(at: SocketAddr, request: Request<'_>) -> io::Result<Response> {
    let Request { method, path, party, key, body } = request;
    let body = body.map(Value::to_string).unwrap_or_default();
    let mut head = format!("{method} {path} HTTP/1.1\r\nhost: {at}\r\nconnection: close\r\n");
    match party {
        Party::Nobody => {}
        Party::Driver(id) => head += &format!("x-driver-id: {id}\r\n"),
        Party::Rider(id) => head += &format!("x-user-id: {id}\r\n"),
        Party::Bearer(token) => head += &format!("authorization: Bearer {token}\r\n"),
    }
    if method != "GET" {
        head += &format!("idempotency-key: {key}\r\ncontent-type: application/json\r\n");
        head += &format!("content-length: {}\r\n", body.len());
    }
    let mut stream = turmoil::net::TcpStream::connect(at).await?;
    stream.write_all(format!("{head}\r\n{body}").as_bytes()).await?;
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await?;
    read(&bytes).ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "incomplete answer"))
}

/// Parses an answer. `None` if it is incomplete.
fn read(bytes: &[u8]) -> Option<Response> {
    let text = std::str::from_utf8(bytes).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    let header = |name| head.lines().find_map(|line| line.strip_prefix(name));
    if header("content-length: ")?.parse() != Ok(body.len()) {
        return None;
    }
    Some(Response { status, body: serde_json::from_str(body).unwrap_or_default() })
}
