//! What the phones of riders and drivers have in common: requests with a token, retries, and reads.
//! It follows `web/phone/network.js`.

use super::script::{Occasion, Reads};
use super::tally::DEADLINE_MS;
use super::tokens;
use super::worker::Worker;
use crate::bench::raw_http;
use parking_lot::Mutex;
use proto::backoff::Backoff;
use serde::Serialize;
use serde_json::Value;
use sim_harness::random::SeededRng;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub(super) struct Phone {
    pub(super) worker: &'static Worker,
    pub(super) id: String,
    pub(super) token: String,
    /// The offset of its timers.
    pub(super) phase: u64,
    pub(super) rng: Mutex<SeededRng>,
    /// The values for the paths of the script. A path that lacks one is not read.
    pub(super) placeholders: Mutex<BTreeMap<&'static str, String>>,
    reads: &'static Reads,
    node_index: Mutex<usize>,
}

impl Phone {
    pub(super) fn new(worker: &'static Worker, role: &str, id: String, number: usize) -> Arc<Self> {
        let mut rng = SeededRng::of(0, &id);
        Arc::new(Self {
            worker,
            token: tokens::mint(role, &id, worker.now_ms()),
            phase: rng.below(1 << 20) as u64,
            rng: Mutex::new(rng),
            placeholders: Mutex::new([("{me}", id.clone())].into()),
            reads: if role == "driver" { &worker.script.drive } else { &worker.script.ride },
            node_index: Mutex::new(number / worker.spec.workers % worker.spec.nodes.len()),
            id,
        })
    }

    pub(super) fn node(&self) -> SocketAddr {
        self.worker.spec.nodes[*self.node_index.lock()]
    }

    /// Turns to another node, unless another of the phone's tasks has done so.
    pub(super) fn leave_node(&self, node: SocketAddr) {
        let (nodes, mut index) = (&self.worker.spec.nodes, self.node_index.lock());
        if nodes[*index] == node {
            *index = self.rng.lock().other_than(nodes.len(), Some(*index));
        }
    }

    pub(super) async fn back_off(&self, failures: u32) {
        let first_ms = 175 + self.rng.lock().below(350) as u64;
        let pause_ms = Backoff::new(first_ms, 8 * first_ms).delay_ms(failures);
        sleep(Duration::from_millis(pause_ms)).await;
    }

    pub(super) fn forget_ride(&self) {
        self.placeholders.lock().retain(|name, _| *name == "{me}");
    }

    /// Returns the query of a stream. A phone that does not poll asks for the records, too.
    pub(super) fn stream_query(&self, cursor: &str) -> String {
        let state = (!self.worker.spec.polling).then_some(("state", "true"));
        let cursor = (!cursor.is_empty()).then_some(("cursor", cursor));
        let pairs = state.into_iter().chain(cursor);
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    }

    pub(super) fn get_request(&self, path: &str) -> String {
        let token = &self.token;
        format!("GET {path} HTTP/1.1\r\nhost: bench\r\nauthorization: Bearer {token}\r\n\r\n")
    }

    /// Returns the response, or `None` after a final refusal.
    pub(super) async fn post(&self, path: &str, body: impl Serialize) -> Option<Value> {
        let key = self.rng.lock().key();
        let headers = format!("authorization: Bearer {}\r\nidempotency-key: {key}\r\n", self.token);
        let mut request = Vec::new();
        raw_http::write_post(path, &headers, &serde_json::to_string(&body).ok()?, &mut request);
        serde_json::from_slice(&self.send(path, &request).await?).ok()
    }

    /// Begins the reads of an occasion, in the background.
    pub(super) fn read(self: &Arc<Self>, occasion: Occasion) {
        let (phone, paths) = (Arc::clone(self), self.paths(occasion));
        tokio::spawn(async move { phone.get_all(paths).await });
    }

    /// Polls for ever, if the script says so.
    pub(super) async fn poll(self: Arc<Self>) {
        while self.reads.get(&Occasion::Poll).is_some_and(|paths| !paths.is_empty()) {
            let factor = self.worker.order.lock().poll_factor.max(1);
            let period_ms = self.worker.script.every_s.poll * 1_000 / factor;
            self.worker.next_tick(period_ms, self.phase).await;
            self.get_all(self.paths(Occasion::Poll)).await;
        }
    }

    fn paths(&self, occasion: Occasion) -> Vec<String> {
        let values = self.placeholders.lock();
        let fill = |path: &String| {
            values.iter().fold(path.clone(), |path, (name, value)| path.replace(name, value))
        };
        let templates = self.reads.get(&occasion).filter(|_| !self.worker.is_growing());
        templates.into_iter().flatten().map(fill).filter(|path| !path.contains('{')).collect()
    }

    async fn get_all(&self, paths: Vec<String>) {
        for path in paths {
            let response = self.send(&path, self.get_request(&path).as_bytes()).await;
            self.worker.reply.lock().tally.reads += u64::from(response.is_some());
        }
    }

    /// Sends a request until its response is final. It is counted at its deadline at the latest.
    async fn send(&self, path: &str, request: &[u8]) -> Option<Vec<u8>> {
        let mut sending = Box::pin(self.send_with_retries(path, request));
        let early = timeout(Duration::from_millis(DEADLINE_MS), &mut sending).await;
        self.worker.reply.lock().tally.requests.count(matches!(early, Ok(Some(_))));
        match early {
            Ok(response) => response,
            Err(_) => sending.await,
        }
    }

    async fn send_with_retries(&self, path: &str, request: &[u8]) -> Option<Vec<u8>> {
        let worker = self.worker;
        let is_read = request.starts_with(b"GET");
        let pool = if is_read { &worker.read_pool } else { &worker.write_pool };
        for failures in 0.. {
            let (node, sent_ms) = (self.node(), worker.now_ms());
            match pool.send(node, request).await {
                Ok((200..300, body)) => return Some(body),
                Ok((status, body)) => {
                    let problem: Value = serde_json::from_slice(&body).unwrap_or_default();
                    worker.count_error(format!("{} {}", endpoint(path), text(&problem["code"])));
                    if status == 429 {
                        let took_ms = worker.now_ms().saturating_sub(sent_ms);
                        worker.reply.lock().tally.refusals_ms.push(took_ms as f64);
                    }
                    // An app that overloads the cluster does not back off. It just polls on.
                    let is_surplus = is_read && worker.order.lock().poll_factor > 1;
                    if problem["retryable"] != true || is_surplus {
                        break;
                    }
                    let asked_ms = problem["retry_after_ms"].as_u64().unwrap_or(0);
                    sleep(Duration::from_millis(asked_ms)).await;
                }
                Err(error) => {
                    worker.count_error(error.to_string());
                    self.leave_node(node);
                }
            }
            self.back_off(failures).await;
        }
        None
    }
}

/// Returns a JSON string, or nothing. Phones read only the fields that they need, so that they also
/// work with nodes of another build.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns a path without its ids and its query.
fn endpoint(path: &str) -> String {
    path.split(['/', '?']).filter(|part| !part.contains(['_', '='])).collect::<Vec<_>>().join("/")
}
