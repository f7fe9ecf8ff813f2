//! A call: the request, its party and its idempotency key. A call is a value, so it can be repeated
//! unchanged.

use super::Client;
use crate::UrlPath;
use crate::client::error::Failure;
use crate::client::key::Key;
use crate::client::observer::CallObserver;
use bytes::Bytes;
use http::Method;
pub use proto::record::people::party::Party;
use proto::slot::Slot;
use proto::units::MonoMs;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use std::pin::Pin;

/// The kind of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    /// Reads once.
    Read,
    /// Reads a stream until it ends.
    Follow,
    /// Makes a change, once per key.
    Change,
    /// Replaces a value, such as a position. A repeat has the same effect, so it needs no key.
    Report,
}

/// A request, before a node is chosen for it.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) verb: RequestKind,
    pub(super) method: Method,
    pub(super) path: UrlPath,
    pub(super) party: Option<Party>,
    /// The slot of the record that the request is about. `None` if no single partition serves it.
    pub(super) slot: Option<Slot>,
    pub(super) body: Option<Bytes>,
    pub(super) key: Key,
    /// How long the request is tried. `None` for the client's own timeout.
    pub(super) within_ms: Option<u64>,
    /// Only the steps of a trip have an age.
    pub(super) age: Option<StepAge>,
    /// Whether the response to a step is to bring the phone's copy of the trip.
    pub(super) wants_backup: bool,
}

/// How long ago the driver took a step, as of some time.
#[derive(Debug, Clone, Copy)]
pub(super) struct StepAge {
    pub(super) ms: u64,
    pub(super) as_of: MonoMs,
}

impl Request {
    pub(super) fn read(path: impl Into<UrlPath>) -> Self {
        let verb = RequestKind::Read;
        let path = path.into();
        Self {
            verb,
            method: Method::GET,
            path,
            party: None,
            slot: None,
            body: None,
            key: Key(0),
            within_ms: None,
            age: None,
            wants_backup: false,
        }
    }

    pub(super) fn follow(path: impl Into<UrlPath>) -> Self {
        Self { verb: RequestKind::Follow, ..Self::read(path) }
    }

    pub(super) fn change(path: impl Into<UrlPath>, body: &impl Serialize) -> Self {
        let body = serde_json::to_vec(body).expect("request types have only strings as map keys");
        Self {
            verb: RequestKind::Change,
            method: Method::POST,
            body: Some(body.into()),
            ..Self::read(path)
        }
    }

    pub(super) fn report(path: impl Into<UrlPath>, body: &impl Serialize) -> Self {
        Self { verb: RequestKind::Report, method: Method::PUT, ..Self::change(path, body) }
    }

    pub(super) fn of(self, slot: Slot) -> Self {
        Self { slot: Some(slot), ..self }
    }

    pub(super) fn by(self, party: Party) -> Self {
        Self { party: Some(party), ..self }
    }

    /// Returns the request with the age that it has at `now`. `None` if it has no age.
    pub(super) fn aged(&self, now: MonoMs) -> Option<Self> {
        let StepAge { ms, as_of } = self.age?;
        let age = Some(StepAge { ms: ms.saturating_add(now.since(as_of)), as_of: now });
        Some(Self { age, ..self.clone() })
    }

    /// Returns true if the path names a booking, an offer, a trip or a payment. Another region may
    /// have this record, although it does not serve the caller.
    pub(super) fn names_record(&self) -> bool {
        ["/bkg_", "/off_", "/trp_", "/pay_"].iter().any(|id| self.path.as_str().contains(id))
    }
}

/// A request to the cluster that returns a `T`. Nothing is sent before it is awaited or
/// [sent](Self::send). It can be repeated any number of times: under one key, a change is made
/// once.
#[derive(Debug)]
#[must_use = "a call sends nothing until it is awaited"]
pub struct Call<'a, T> {
    client: &'a Client,
    request: Request,
    response: PhantomData<fn() -> T>,
}

impl<'a, T: DeserializeOwned + Send> Call<'a, T> {
    pub(super) const fn new(client: &'a Client, request: Request) -> Self {
        Self { client, request, response: PhantomData }
    }

    /// Returns the idempotency key. It is created with the call.
    pub const fn key(&self) -> Key {
        self.request.key
    }

    /// Names the rider or driver for whom a gateway sends the call. Nodes then show and permit only
    /// what this party may see and do. Without it, a gateway reads the records of all.
    pub fn by(self, party: Party) -> Self {
        Self { request: self.request.by(party), ..self }
    }

    /// Replaces the key, for example with one stored before a crash, or one from an
    /// [`OutcomeUnknown`](super::OutcomeUnknown).
    pub fn with_key(self, key: Key) -> Self {
        Self { request: Request { key, ..self.request }, ..self }
    }

    /// Says that the driver took this step of a trip so many milliseconds before the call was
    /// created, for example before a restart of the app. Each try adds the time since, so the bill
    /// does not depend on when the step arrives. Other calls ignore it.
    pub fn with_age_ms(self, ms: u64) -> Self {
        let age = self.request.age.map(|age| StepAge { ms, ..age });
        Self { request: Request { age, ..self.request }, ..self }
    }

    /// Asks for the phone's copy of the trip in the response to a driver's step or acceptance.
    /// Store it with [`store_copy`](super::store_copy) before the app shows the step as confirmed.
    /// Other calls ignore it.
    pub fn with_backup(self, wants_backup: bool) -> Self {
        Self { request: Request { wants_backup, ..self.request }, ..self }
    }

    /// Sets how long the call is tried, in milliseconds. The default is the client's
    /// [`RetryPolicy`](super::RetryPolicy). The call should end when its purpose ends. An accept is
    /// useless after its offer has expired, and a booking after the rider has put the phone away.
    pub fn within_ms(self, within_ms: u64) -> Self {
        Self { request: Request { within_ms: Some(within_ms), ..self.request }, ..self }
    }

    /// Lets the first node that is tried respond from its own replica, if it has one. The response
    /// may be outdated, but no other node is involved. This affects records only: riders, drivers,
    /// bookings and trips.
    pub fn stale_ok(self) -> Self {
        let path = self.request.path.query("stale_ok", Some(true));
        Self { request: Request { path, slot: None, ..self.request }, ..self }
    }

    /// Returns the response as another type, for example as `serde_json::Value` to see all of it.
    pub fn read_as<U: DeserializeOwned + Send>(self) -> Call<'a, U> {
        Call::new(self.client, self.request)
    }

    /// Returns true if the call changes something. If not, it does not matter whether an earlier
    /// try was executed.
    pub fn is_change(&self) -> bool {
        self.request.verb == RequestKind::Change
    }

    /// Returns method and path, for logs.
    pub fn name(&self) -> String {
        format!("{} {}", self.request.method, self.request.path)
    }

    /// Tries until the response is definite or the timeout of the client has passed.
    pub async fn send(&self) -> Result<T, Failure> {
        self.send_observed(&mut ()).await
    }

    /// Works like [`Self::send`], and reports each try to `watch`.
    pub async fn send_observed(&self, watch: &mut dyn CallObserver) -> Result<T, Failure> {
        self.client.send_with_retries(&self.request, watch).await
    }
}

impl<'a, T: DeserializeOwned + Send + 'a> IntoFuture for Call<'a, T> {
    type Output = Result<T, Failure>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.send().await })
    }
}
