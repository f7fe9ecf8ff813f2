//! Finds the owner of a request. The request is served here, forwarded to the owner, or refused
//! with the id of the likely owner.
//!
//! Any node accepts any request. The owner of a stored record is the Raft leader of its partition.
//! The owner of a map cell follows from the hash ring. The owner of a socket is the node that holds
//! it. A request is forwarded at most twice. A node that only relays it reads the envelope's header
//! and not the payload.

mod decide;
mod detour;
mod frames;
mod service_slot;
mod services;

pub use decide::{Decision, Owner, decide};
pub use services::{Service, Services};

use crate::metrics::{ForwardingMetrics, HopsLabels, OutcomeLabels, RequestLabels, outcome};
use crate::peer::pool::Pool;
use crate::peer::service::Serve;
use futures_util::future::BoxFuture;
use governor::Quota;
use ledger::Partitions;
use ledger::spans::{self, Root, Span, SpanSink, Tags};
use membership::Membership;
use proto::code::{Code, Refusal};
use proto::envelope::{
    Envelope, HOPS_MAX, ResponseEnvelope, Route, Subject, VERSION, decode_response,
};
use proto::limiter::Limiter;
use proto::record::command::{Command, Entity, Idempotency};
use proto::rpc::{Context, Request, Router, Rpc, Submit, ride_tags, scope};
use proto::units::Clock;
use proto::{MonoMs, NodeId, Scope, codec};
use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The upper limit on the timeout that a sender can set for a request, in milliseconds.
pub(crate) const DEADLINE_MAX_MS: u32 = 10_000;
/// The time reserved for a response to travel back one hop, in milliseconds. The next node waits
/// this much less, so that its refusal arrives before the sender gives up.
const HOP_MARGIN_MS: u32 = 1;
/// The pause before a request is sent again to an owner that was starting or stopping, in
/// milliseconds.
const RETRY_INTERVAL_MS: u32 = 50;
/// Rate limit for logging forwarded requests that failed.
const FAILURE_LOGS_PER_SECOND: NonZeroU32 = NonZeroU32::new(5).expect("it is not zero");

/// The router of a node. During startup, it responds with `NOT_READY` if a request needs the
/// partitions before they are known, or a local service before it has started.
pub struct NodeRouter {
    me: NodeId,
    membership: Membership,
    pool: Arc<Pool>,
    clock: Arc<dyn Clock>,
    metrics: Arc<ForwardingMetrics>,
    partitions: OnceLock<Partitions>,
    services: Services,
    /// Set if the node has a collector for traces.
    span_sink: OnceLock<Arc<dyn SpanSink>>,
    failure_log_limiter: Limiter<()>,
}

impl std::fmt::Debug for NodeRouter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeRouter").field("me", &self.me).finish_non_exhaustive()
    }
}

/// A response, the node that gave it, and the number of forwards.
#[derive(Debug)]
pub struct Served<T> {
    pub result: Result<T, Refusal>,
    /// The node that served or refused the request.
    pub by: NodeId,
    /// The number of forwards.
    pub hops: u8,
}

/// A refusal, the node that gave it, and the number of forwards.
#[derive(Debug)]
pub struct Refused {
    pub refusal: Refusal,
    pub by: NodeId,
    pub hops: u8,
}

impl<T> Served<T> {
    /// Returns the response. The error includes the refusing node and the hop count, for the HTTP
    /// headers.
    pub fn value(self) -> Result<T, Refused> {
        let Self { result, by, hops } = self;
        result.map_err(|refusal| Refused { refusal, by, hops })
    }

    /// Applies `then` to the response. A refusal stays as it is.
    pub fn and_then<U>(self, then: impl FnOnce(T) -> Result<U, Refusal>) -> Served<U> {
        let Self { result, by, hops } = self;
        Served { result: result.and_then(then), by, hops }
    }
}

impl NodeRouter {
    /// Creates a router without partitions and actors.
    pub fn new(
        membership: Membership,
        pool: Arc<Pool>,
        clock: Arc<dyn Clock>,
        metrics: Arc<ForwardingMetrics>,
    ) -> Arc<Self> {
        let me = membership.view().me();
        Arc::new(Self {
            me,
            failure_log_limiter: Limiter::new(Quota::per_second(FAILURE_LOGS_PER_SECOND), &clock),
            membership,
            pool,
            clock,
            metrics,
            partitions: OnceLock::new(),
            services: Services::new(me),
            span_sink: OnceLock::new(),
        })
    }
    /// Sets the partitions. Only the first call has an effect.
    pub fn set_partitions(&self, partitions: Partitions) {
        let _ = self.partitions.set(partitions);
    }
    /// Continues the traces of other nodes from now on. Only the first call has an effect.
    pub fn set_span_sink(&self, sink: Arc<dyn SpanSink>) {
        let _ = self.span_sink.set(sink);
    }
    /// Returns the partitions; `None` until they are known.
    pub fn partitions(&self) -> Option<&Partitions> {
        self.partitions.get()
    }
    /// Returns the services that get the requests which this node owns.
    pub const fn services(&self) -> &Services {
        &self.services
    }

    /// Returns true if the partitions are known and the actors have started.
    pub fn is_serving(&self) -> bool {
        self.partitions.get().is_some() && self.services.actors.get().is_ok()
    }

    /// Sends a request to its owner. Returns the typed response, the node that gave it, and the
    /// number of forwards.
    pub async fn send<A: Rpc>(&self, request: A, context: Context) -> Served<A::Response> {
        let served = self.respond(request.wrap(), context).await;
        served.and_then(|bytes| decode_response(&bytes).inspect(|it| spans::tag(|| ride_tags(it))))
    }

    /// Submits a command to the partition of the record that it targets. Returns the updated
    /// record.
    pub async fn submit<T: TryFrom<Entity, Error = Refusal>>(
        &self,
        command: Command,
        idempotency: Option<Idempotency>,
        context: Context,
    ) -> Served<T> {
        let request = Submit { command: Box::new(command), idempotency };
        self.send(request, context).await.and_then(T::try_from)
    }

    /// Returns the context of a request that the node sends on its own behalf.
    pub fn internal_context(&self, deadline_ms: u32) -> Context {
        Context {
            trace: self.pool.new_trace(),
            subject: Subject::Node(self.me),
            deadline_ms,
            scope: Scope::All,
        }
    }

    /// Returns the owner of a route, as far as this node knows.
    pub fn owner(&self, route: Route) -> Owner {
        let view = self.membership.view();
        let id = match route {
            Route::Slot(slot) => match self.partitions.get().map(|all| all.leader(slot)) {
                Some(None) => return Owner::NoLeader,
                known => known.flatten(),
            },
            Route::Cell(key) => view.cell_owner(key),
            Route::Node(node) => Some(node),
        };
        match id {
            None => Owner::Unknown,
            Some(id) if id == self.me => Owner::Me,
            Some(id) => Owner::Other { id, at: view.member(id).map(|member| member.peer) },
        }
    }

    /// Boxes the future of `serve_or_forward`. Nearly every handler awaits that future, and the box
    /// lets rustc check and compile it only once.
    fn respond(&self, request: Request, context: Context) -> BoxFuture<'_, Served<Vec<u8>>> {
        Box::pin(self.serve_or_forward(request, context))
    }

    async fn serve_or_forward(&self, request: Request, context: Context) -> Served<Vec<u8>> {
        if let Err(refusal) = scope::check(context.scope, &request) {
            return Served { result: Err(refusal), by: self.me, hops: 0 };
        }
        let context = context.unscoped().within_ms(context.deadline_ms.min(DEADLINE_MAX_MS));
        let route = request.route();
        let here = |result| Served { result, by: self.me, hops: 0 };
        let deadline = self.clock.mono().plus_ms(context.deadline_ms.into());
        let mut context = context;
        loop {
            let (to, at) = match decide(0, self.owner(route)) {
                Decision::Local => return here(self.serve_locally(request, context, 0).await),
                Decision::Forward { to, at } => (to, at),
                Decision::Refuse(refusal) => {
                    self.count_refusal(&refusal);
                    return here(Err(refusal));
                }
            };
            let payload = codec::encode(&request).into();
            let Context { trace, subject, deadline_ms, .. } = context;
            let reply = match Envelope::seal(route, subject, trace, deadline_ms, payload) {
                Ok(envelope) => self.forward(to, at, envelope).await,
                Err(refusal) => return here(Err(refusal)),
            };
            // If the owner is starting or stopping, retry: it will soon be ready, or be replaced.
            // Callers that address a specific node handle that case themselves.
            let may_retry = is_from_unready_peer(&reply) && !matches!(route, Route::Node(_));
            let left_ms = self.remaining_ms(deadline).saturating_sub(RETRY_INTERVAL_MS);
            if !may_retry || left_ms < RETRY_INTERVAL_MS {
                let ResponseEnvelope { served_by: by, hops, .. } = reply;
                return Served { result: reply.open().map(|bytes| bytes.to_vec()), by, hops };
            }
            tokio::time::sleep(Duration::from_millis(RETRY_INTERVAL_MS.into())).await;
            context = context.within_ms(left_ms);
        }
    }

    fn remaining_ms(&self, deadline: MonoMs) -> u32 {
        u32::try_from(deadline.since(self.clock.mono())).unwrap_or(u32::MAX)
    }

    /// Serves, forwards or refuses a request of a peer.
    async fn relay(&self, envelope: Envelope) -> ResponseEnvelope {
        let arrived = self.clock.mono();
        let hops = envelope.hops;
        if let Err(refusal) = check_header(&envelope) {
            self.count_refusal(&refusal);
            return ResponseEnvelope::seal(self.me, hops, Err(refusal));
        }
        match decide(hops, self.owner(envelope.route)) {
            Decision::Local => {
                let result = self.decode_and_serve(&envelope).await;
                ResponseEnvelope::seal(self.me, hops, result.map(Into::into))
            }
            Decision::Forward { to, at } => {
                let spent = self.clock.mono().since(arrived);
                let spent = u32::try_from(spent).unwrap_or(u32::MAX).saturating_add(HOP_MARGIN_MS);
                let deadline_ms = envelope.deadline_ms.min(DEADLINE_MAX_MS).saturating_sub(spent);
                self.forward(to, at, Envelope { deadline_ms, ..envelope }).await
            }
            Decision::Refuse(refusal) => {
                self.count_refusal(&refusal);
                ResponseEnvelope::seal(self.me, hops, Err(refusal))
            }
        }
    }

    async fn decode_and_serve(&self, envelope: &Envelope) -> Result<Vec<u8>, Refusal> {
        let request: Request = codec::decode(envelope.open()?)
            .map_err(|error| Refusal::new(Code::BadPeer, format!("bad request: {error}")))?;
        let context = Context {
            trace: envelope.trace,
            subject: envelope.subject,
            deadline_ms: envelope.deadline_ms.min(DEADLINE_MAX_MS),
            scope: Scope::All,
        };
        self.serve_locally(request, context, envelope.hops).await
    }

    async fn forward(
        &self,
        to: NodeId,
        at: std::net::SocketAddr,
        envelope: Envelope,
    ) -> ResponseEnvelope {
        let hops = envelope.hops + 1;
        let route = envelope.route;
        let span = Span::begin("forward", || ("hansom.peer", to.to_string()));
        let (trace, parent_span) = span.ids().unzip();
        let trace = trace.unwrap_or(envelope.trace);
        let reply = self.call(to, at, Envelope { hops, trace, parent_span, ..envelope }).await;
        let reply =
            reply.unwrap_or_else(|refusal| ResponseEnvelope::seal(self.me, hops - 1, Err(refusal)));
        span.end(outcome(&reply.result));
        // Update our hint of who leads the partition. Forget it after a retryable error. If the
        // receiver passed the request on, remember the node that served it.
        if let (Route::Slot(slot), Some(partitions)) = (route, self.partitions.get()) {
            match &reply.result {
                // An overloaded leader is still the leader, so keep the hint.
                Err(refusal) if refusal.code == Code::Overloaded => {}
                Err(refusal) if refusal.code.retryable() => {
                    partitions.update_leader_hint(slot, None)
                }
                Ok(_) | Err(_) if reply.served_by != to => {
                    partitions.update_leader_hint(slot, Some(reply.served_by));
                }
                Ok(_) | Err(_) => {}
            }
        }
        let labels = OutcomeLabels { outcome: outcome(&reply.result) };
        self.metrics.forwards.get_or_create(&labels).inc();
        reply
    }

    /// Serves a request on this node, and gives up at the request's deadline.
    async fn serve_locally(
        &self,
        request: Request,
        context: Context,
        hops: u8,
    ) -> Result<Vec<u8>, Refusal> {
        let request_name = request.name();
        // Leave ledger and emergency requests out of the hop metric. They always go straight to
        // their node, and would hide how often other requests are forwarded.
        let is_direct = matches!(request, Request::Ledger(_) | Request::Sos(_));
        let span = Span::begin("serve", || ("hansom.request", request_name.to_owned()));
        let serving = spans::within(span.context(), self.services.serve(request, context));
        let result = with_deadline(context, serving).await;
        span.end(outcome(&result));
        let labels = RequestLabels { request: request_name, outcome: outcome(&result) };
        self.metrics.rpcs.get_or_create(&labels).inc();
        if !is_direct {
            self.metrics.hops.get_or_create(&HopsLabels { hops }).inc();
        }
        result
    }

    /// Counts a request that was refused here, without being sent to its owner.
    pub fn count_refusal(&self, refusal: &Refusal) {
        let labels = OutcomeLabels { outcome: refusal.code.as_str() };
        self.metrics.refusals.get_or_create(&labels).inc();
    }
}

/// Returns true if a peer has refused a request because it is starting or stopping.
fn is_from_unready_peer(reply: &ResponseEnvelope) -> bool {
    matches!(reply.result, Err(Refusal { code: Code::NotReady, owner: Some(_), .. }))
}

/// Waits for the response until the deadline.
async fn with_deadline(
    context: Context,
    serving: impl Future<Output = Result<Vec<u8>, Refusal>>,
) -> Result<Vec<u8>, Refusal> {
    let within = Duration::from_millis(context.deadline_ms.into());
    let served = tokio::time::timeout(within, serving).await;
    served.unwrap_or_else(|_| {
        Err(Refusal::new(Code::Retry, "not served in time; the request may still take effect"))
    })
}

/// Checks an envelope's version and hop count. The owner checks the payload.
fn check_header(envelope: &Envelope) -> Result<(), Refusal> {
    if envelope.version != VERSION || envelope.hops > HOPS_MAX {
        let version = envelope.version;
        let hops = envelope.hops;
        let detail = format!(
            "envelope version {version} after {hops} hops; this node accepts version {VERSION} \
             after at most {HOPS_MAX}"
        );
        return Err(Refusal::new(Code::BadPeer, detail));
    }
    Ok(())
}

impl Router for NodeRouter {
    fn send(
        &self,
        request: Request,
        context: Context,
    ) -> ledger::BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        Box::pin(async move { self.respond(request, context).await.result })
    }
}

impl Serve for NodeRouter {
    fn serve(&self, envelope: Envelope) -> BoxFuture<'_, ResponseEnvelope> {
        tracing::debug!(
            trace_id = format_args!("{:032x}", envelope.trace),
            "received peer request"
        );
        let Envelope { trace, subject, parent_span, .. } = envelope;
        let root = parent_span.zip(self.span_sink.get());
        let root =
            root.map(|(parent, sink)| Root::new(Arc::clone(sink), trace, parent, Tags::new()));
        Box::pin(async move {
            let was_serving = self.is_serving();
            let mut reply =
                spans::within(root.as_ref().map(Root::context), self.relay(envelope)).await;
            // Put our node id in the error message. The peer may relay the message to a client, who
            // would take "this node" to mean the peer.
            if let Err(refusal @ Refusal { code: Code::NotReady, .. }) = &mut reply.result
                && reply.served_by == self.me
                && !(was_serving && self.is_serving())
            {
                let detail = format!("the owner {} is starting or stopping", self.me);
                *refusal = Refusal { owner: Some(self.me), ..Refusal::new(Code::NotReady, detail) };
            }
            // Log only clients' requests. Internal requests fail by the thousand during a failover,
            // and no client will ask about their trace ids.
            if let Err(Refusal { code, .. }) = reply.result
                && matches!(code, Code::NotOwner | Code::Retry | Code::NotReady | Code::BadPeer)
                && !matches!(subject, Subject::Node(_))
                && self.failure_log_limiter.admit_one(&(), "").is_ok()
            {
                let trace_id = format!("{trace:032x}");
                tracing::info!(trace_id, code = code.as_str(), "forwarded request failed");
            }
            reply
        })
    }
}
