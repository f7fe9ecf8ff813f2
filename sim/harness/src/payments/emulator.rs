//! The emulator as a plain value: it turns a request into a response and webhooks. Time and chance
//! are given, so a seed repeats everything.

use super::account::{Account, REFUND_FAILS_AFTER_MS};
use super::api::{Request, dispute_json, execute, intent_json, is_for_apps, refusal_json};
use super::faults::{FaultGenerator, Faults, RequestFault, SLOW_MS};
use super::refusal::Refusal;
use super::webhook::{Webhook, deliveries};
use crate::random::SeededRng;
use proto::slot::frozen_hash;
use proto::units::WallMs;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How long responses are kept for their idempotency keys, without and with the fault.
const IDEMPOTENCY_TTL_MS: u64 = 24 * 60 * 60 * 1_000;
const SHORT_IDEMPOTENCY_TTL_MS: u64 = 30_000;
/// Maximum number of responses that are kept, about 200 MB. The oldest are forgotten first.
const RESPONSES_MAX: usize = 200_000;

/// The secrets of the merchant's account.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    /// The API key of the nodes.
    pub secret: String,
    /// The public key of the apps.
    pub publishable: String,
    /// Signs webhooks.
    pub webhook: String,
}

impl Keys {
    /// Creates the keys of a run.
    pub fn of(seed: u64) -> Self {
        let mut rng = SeededRng::of(seed, "keys of the provider");
        Self {
            secret: format!("sk_test_{}", rng.key()),
            publishable: format!("pk_test_{}", rng.key()),
            webhook: format!("whsec_{}", rng.key()),
        }
    }
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("hidden")
    }
}

/// What the caller of a request gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HttpOutcome {
    /// A response.
    Response {
        status: u16,
        /// The JSON.
        body: String,
        /// Whether it repeats the response to an earlier request with the same idempotency key.
        replayed: bool,
        /// When it is sent, in milliseconds from now.
        after_ms: u64,
    },
    /// The connection closes without a response.
    Closed,
    /// The connection stays open without a response.
    Silence,
}

/// The result of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handled {
    /// What the caller gets.
    pub reply: HttpOutcome,
    /// What the merchant gets.
    pub webhooks: Vec<Webhook>,
}

/// A response that is kept for its idempotency key.
#[derive(Debug, Clone)]
struct CachedResponse {
    /// The hash of path and parameters.
    request: u64,
    status: u16,
    body: String,
}

/// The emulator.
#[derive(Debug)]
pub struct Emulator {
    keys: Keys,
    account: Account,
    fault_generator: FaultGenerator,
    /// How long a response takes without a fault.
    response_ms: u64,
    kept: BTreeMap<String, CachedResponse>,
    /// The keys in `kept`, oldest first.
    order: VecDeque<(WallMs, String)>,
    events: u64,
    /// The payments of which some request met a fault, by the merchant's name for them.
    disturbed: BTreeSet<String>,
}

impl Emulator {
    /// Creates an emulator that has no faults and responds at once.
    pub fn new(seed: u64, began: WallMs) -> Self {
        let tag = frozen_hash(&[seed.to_be_bytes(), began.0.to_be_bytes()].concat());
        let [a, b, c, d, ..] = tag.to_be_bytes();
        Self {
            keys: Keys::of(seed),
            account: Account::new(u32::from_be_bytes([a, b, c, d])),
            fault_generator: FaultGenerator::new(SeededRng::of(seed, "provider")),
            response_ms: 0,
            kept: BTreeMap::new(),
            order: VecDeque::new(),
            events: 0,
            disturbed: BTreeSet::new(),
        }
    }

    /// Returns the secrets.
    pub const fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Returns what is stored.
    pub const fn account(&self) -> &Account {
        &self.account
    }

    /// Changes the faults from now on. [`Faults::default`] ends all.
    pub fn set_faults(&mut self, faults: Faults, now: WallMs) {
        self.fault_generator.set(faults, now);
    }

    /// Ends all faults, and forgets the errors that it would replay. The real service forgets them
    /// after a day, for which no run can wait.
    pub fn end_faults(&mut self, now: WallMs) {
        self.set_faults(Faults::default(), now);
        self.kept.retain(|_, response| response.status < 500);
    }

    /// Sets how long a response takes from now on, in milliseconds.
    pub const fn set_response_ms(&mut self, response_ms: u64) {
        self.response_ms = response_ms;
    }

    /// Whether some request for this payment met a fault.
    pub fn was_disturbed(&self, payment: &str) -> bool {
        self.disturbed.contains(payment)
    }

    /// Lets happen what is due without a request. Each request does it too.
    pub fn advance(&mut self, now: WallMs) {
        self.account.advance(now);
    }

    /// Handles a request. Only those of nodes meet faults, not those of apps.
    pub fn handle(&mut self, request: &Request, now: WallMs) -> Handled {
        self.advance(now);
        if is_for_apps(request) && request.api_key.is_none() {
            let (status, body, webhooks) = self.run(request, now);
            let reply = HttpOutcome::Response { status, body, replayed: false, after_ms: 0 };
            return Handled { reply, webhooks };
        }
        if request.api_key.as_ref() != Some(&self.keys.secret) {
            return self.refuse(&Refusal::Unauthorized);
        }
        let fate = self.fault_generator.next(now);
        if fate != RequestFault::NoFault {
            self.disturbed.extend(self.payment_of(request));
        }
        match fate {
            RequestFault::TooMany => self.refuse(&Refusal::TooMany),
            RequestFault::RequestLost { silent } => lost(silent, Vec::new()),
            RequestFault::ResponseLost { silent } => {
                let (.., webhooks) = self.execute_idempotently(request, now);
                lost(silent, webhooks)
            }
            RequestFault::Error { executed } => self.fail(request, executed, now),
            RequestFault::Proxy { status, executed } => {
                let webhooks =
                    if executed { self.execute_idempotently(request, now).3 } else { Vec::new() };
                let body = format!("<html><body><h1>{status}</h1></body></html>");
                let reply = HttpOutcome::Response {
                    status,
                    body,
                    replayed: false,
                    after_ms: self.response_ms,
                };
                Handled { reply, webhooks }
            }
            RequestFault::NoFault | RequestFault::Slow => {
                let (status, body, replayed, webhooks) = self.execute_idempotently(request, now);
                let after_ms = if fate == RequestFault::Slow { SLOW_MS } else { self.response_ms };
                Handled {
                    reply: HttpOutcome::Response { status, body, replayed, after_ms },
                    webhooks,
                }
            }
        }
    }

    fn refuse(&self, refusal: &Refusal) -> Handled {
        let status = refusal.status();
        let body = refusal_json(&self.account, refusal).to_string();
        let after_ms = self.response_ms;
        let reply = HttpOutcome::Response { status, body, replayed: false, after_ms };
        Handled { reply, webhooks: Vec::new() }
    }

    /// Responds with a 500, also to the next requests with the same idempotency key.
    fn fail(&mut self, request: &Request, executed: bool, now: WallMs) -> Handled {
        let key = request.idempotency_key.as_ref();
        if key.is_some_and(|key| self.kept.contains_key(key)) {
            return self.refuse(&Refusal::Internal);
        }
        let webhooks = if executed { self.run(request, now).2 } else { Vec::new() };
        let failed = self.refuse(&Refusal::Internal);
        if let HttpOutcome::Response { status, body, .. } = &failed.reply {
            self.cache_response(request, *status, body, now);
        }
        Handled { webhooks, ..failed }
    }

    /// Executes a request once for each idempotency key. Returns status, body, whether the response
    /// is a repetition, and the webhooks.
    fn execute_idempotently(
        &mut self,
        request: &Request,
        now: WallMs,
    ) -> (u16, String, bool, Vec<Webhook>) {
        self.expire_responses(now);
        let known = request.idempotency_key.as_ref().and_then(|key| self.kept.get(key));
        match known {
            Some(kept) if kept.request == fingerprint(request) => {
                (kept.status, kept.body.clone(), true, Vec::new())
            }
            Some(_) => {
                let refusal = Refusal::KeyReused;
                let body = refusal_json(&self.account, &refusal).to_string();
                (refusal.status(), body, false, Vec::new())
            }
            None => {
                let (status, body, webhooks) = self.run(request, now);
                self.cache_response(request, status, &body, now);
                (status, body, false, webhooks)
            }
        }
    }

    fn cache_response(&mut self, request: &Request, status: u16, body: &str, now: WallMs) {
        // Reads have no effect, so their keys are ignored.
        if let Some(key) = request.idempotency_key.clone()
            && request.method != "GET"
        {
            let kept =
                CachedResponse { request: fingerprint(request), status, body: body.to_owned() };
            self.kept.insert(key.clone(), kept);
            self.order.push_back((now, key));
        }
    }

    fn expire_responses(&mut self, now: WallMs) {
        let kept_ms = if self.fault_generator.faults().forgets_keys {
            SHORT_IDEMPOTENCY_TTL_MS
        } else {
            IDEMPOTENCY_TTL_MS
        };
        while let Some((at, key)) = self.order.front()
            && (now.since(*at) > kept_ms || self.order.len() > RESPONSES_MAX)
        {
            self.kept.remove(key);
            self.order.pop_front();
        }
    }

    /// Executes a request. Returns status, body and webhooks.
    fn run(&mut self, request: &Request, now: WallMs) -> (u16, String, Vec<Webhook>) {
        let (status, body, event) = match execute(&mut self.account, request, now) {
            Ok((body, event)) => (200, body.to_string(), event.map(|event| (event, body))),
            Err(refusal) => {
                let event = self.decline(&refusal);
                (refusal.status(), refusal_json(&self.account, &refusal).to_string(), event)
            }
        };
        let Some((kind, object)) = event else { return (status, body, Vec::new()) };
        let mut webhooks = self.webhooks_for(kind, &object, now);
        if let Some((after_ms, kind, object)) = self.follow_up_event(kind, object) {
            let late = self.webhooks_for(kind, &object, now).into_iter();
            webhooks
                .extend(late.map(|hook| Webhook { after_ms: hook.after_ms + after_ms, ..hook }));
        }
        (status, body, webhooks)
    }

    /// Returns the webhooks of an event.
    fn webhooks_for(&mut self, kind: &str, object: &Value, now: WallMs) -> Vec<Webhook> {
        self.events += 1;
        let faults = *self.fault_generator.faults();
        deliveries(self.events, kind, object, &faults, self.fault_generator.rng(), now)
    }

    /// Returns the event that a test card lets follow another, and after how many milliseconds.
    fn follow_up_event(&self, kind: &str, mut object: Value) -> Option<(u64, &'static str, Value)> {
        if kind == "refund.created"
            && self.account.fails_refunds(object["payment_intent"].as_str()?)
        {
            object["status"] = json!("failed");
            return Some((REFUND_FAILS_AFTER_MS, "refund.failed", object));
        }
        let newest = self.account.disputes().next();
        let dispute =
            newest.filter(|it| kind == "payment_intent.succeeded" && object["id"] == *it.intent)?;
        Some((0, "charge.dispute.created", dispute_json(&self.account, dispute, false)))
    }

    /// The event that reports a declined payment.
    fn decline(&self, refusal: &Refusal) -> Option<(&'static str, Value)> {
        let Refusal::Declined { intent: Some(intent), .. } = refusal else { return None };
        let intent = self.account.intent(intent).ok()?;
        Some(("payment_intent.payment_failed", intent_json(intent)))
    }

    /// The merchant's name for the payment that a request is about.
    fn payment_of(&self, request: &Request) -> Option<String> {
        let mut named = form_urlencoded::parse(request.form.as_bytes());
        if let Some((_, payment)) = named.find(|(name, _)| name == "metadata[payment]") {
            return Some(payment.into_owned());
        }
        let mut parts = request.path.split('/');
        let Some(id) = parts.find(|part| part.starts_with("pi_")) else {
            return request.idempotency_key.clone();
        };
        self.account.intent(id).ok()?.metadata.get("payment").cloned()
    }

    /// Returns the file for the nodes' table `payments`, if they reach the emulator at `url`.
    pub fn settings(&self, url: &str) -> String {
        let Keys { secret, publishable, webhook } = &self.keys;
        let provider = json!({
            "name": PROVIDER, "url": url, "api_key": secret, "publishable_key": publishable,
            "webhook_secrets": [webhook],
        });
        format!("{:#}\n", json!([provider]))
    }
}

/// The name of the provider in the nodes' settings.
pub const PROVIDER: &str = "stripe";

fn lost(silent: bool, webhooks: Vec<Webhook>) -> Handled {
    Handled { reply: if silent { HttpOutcome::Silence } else { HttpOutcome::Closed }, webhooks }
}

fn fingerprint(request: &Request) -> u64 {
    frozen_hash(format!("{} {} {}", request.method, request.path, request.form).as_bytes())
}

#[cfg(test)]
mod tests;
