//! Connects the HTTP server to this node: its readiness, its documents and its telemetry.

use crate::App;
use crate::admin::cluster::ClusterInfo;
use axum::extract::Request;
use axum::http::HeaderValue;
use http_server::endpoint::{Endpoint, Gate, ResponseFuture};
use http_server::gate;
use http_server::request_trace::{RequestTrace, tags_in_path};
use http_server::state::{CompletedRequest, Host, HttpState};
use ledger::spans::SpanSink;
use proto::code::{Code, Refusal};
use proto::record::admin::health::DocumentsState;
use proto::record::logins::{Logins, Person};
use proto::record::{Key, Rider};
use proto::rpc::BOOKING_TAG;
use proto::units::Clock;
use proto::{BookingId, RiderId, Scope, Slot};
use services::documents::Documents;
use services::regions::RegionService;
use services::telemetry::metrics::{HttpLabels, Metrics, PathLabels};
use services::telemetry::stages::dispatch_link;
use services::telemetry::traces::otlp::{KeyValue, SERVER, Status};
use services::telemetry::traces::{Traces, span};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A request that takes this long sends its span even if it is not sampled, in milliseconds.
const SLOW_REQUEST_MS: u64 = 1_000;

impl AsRef<HttpState> for App {
    fn as_ref(&self) -> &HttpState {
        &self.http
    }
}

impl Gate for App {
    fn serve(self, endpoint: Arc<Endpoint<Self>>, request: Request) -> ResponseFuture {
        gate::serve(self, endpoint, request)
    }
}

pub(crate) struct NodeHost {
    pub(crate) cluster_info: ClusterInfo,
    pub(crate) documents: Documents,
    pub(crate) regions: Arc<RegionService>,
    pub(crate) metrics: Arc<Metrics>,
    /// `None` without a collector.
    pub(crate) traces: Option<Arc<Traces>>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl Host for NodeHost {
    fn check_serving(&self) -> Result<(), String> {
        self.cluster_info.check_serving()
    }

    fn documents_state(&self) -> DocumentsState {
        self.cluster_info.ledger.documents_state()
    }

    fn check_not_standing_down(&self) -> Result<(), Refusal> {
        self.regions.check_not_standing_down()
    }

    fn check_tenants_known(&self) -> Result<(), Refusal> {
        self.documents.ready().map(drop)
    }

    fn local_logins(&self, person: Person) -> Option<Logins> {
        self.cluster_info.read_local(Key::Logins(person))
    }

    fn local_rider(&self, rider: RiderId) -> Option<Rider> {
        self.cluster_info.read_local(Key::Rider(rider))
    }

    fn is_in_sync(&self, slot: Slot) -> bool {
        let ClusterInfo { router, ledger, .. } = &self.cluster_info;
        router.partitions().is_some_and(|partitions| ledger.is_in_sync(partitions.group(slot)))
    }

    fn tenant_name(&self, tenant: Scope) -> Option<String> {
        self.documents.current().tenants().name(tenant).map(str::to_owned)
    }

    fn tenant_rate(&self, tenant: Scope) -> Option<u32> {
        self.documents.current().tenants().get(tenant)?.1.requests_per_second
    }

    fn error_title(&self, accepted: Option<&HeaderValue>, code: Code) -> Option<String> {
        let accepted = accepted?.to_str().ok()?;
        let texts = self.documents.current().texts();
        texts.in_accepted_language(accepted, &format!("problem.{code}")).map(str::to_owned)
    }

    fn span_sink(&self, trace: u128, is_forced: bool) -> Option<Arc<dyn SpanSink>> {
        let traces = self.traces.as_ref()?;
        let is_sampled = traces.samples(trace) || is_forced && traces.is_on();
        is_sampled.then(|| Arc::clone(traces) as Arc<dyn SpanSink>)
    }

    fn observe(&self, request: CompletedRequest<'_>) {
        self.send_span(&request);
        let CompletedRequest { method, route: path, outcome, response, .. } = request;
        // There are few labels, so only callers with a valid token get one.
        if let Some((version, caller)) = request.app_version.zip(request.caller) {
            self.metrics.apps.count(version.as_bytes(), caller.party(), outcome, self.clock.mono());
        }
        let seconds = Duration::from_millis(request.took_ms).as_secs_f64();
        self.metrics
            .http_seconds
            .get_or_create(&PathLabels { path: path.clone() })
            .observe(seconds);
        let labels = HttpLabels { method, path, status: response.status().as_u16() };
        self.metrics.http_requests.get_or_create(&labels).inc();
        self.metrics.requests.fetch_add(1, Ordering::Relaxed);
    }
}

impl NodeHost {
    /// Sends the span of a request to the collector, if it is sampled, slow or has failed.
    fn send_span(&self, request: &CompletedRequest<'_>) {
        let CompletedRequest { method, route, response, tags, .. } = request;
        let Some((traces, trace)) = self.traces.as_ref().zip(request.trace) else { return };
        let RequestTrace { id, parent, began_us, .. } = trace;
        let status = response.status();
        let is_outlier = status.is_server_error() || request.took_ms >= SLOW_REQUEST_MS;
        if !(tags.is_some() || traces.samples(id) || is_outlier && traces.admit_outlier()) {
            return;
        }
        let name = format!("{method} {route}");
        let mut span = span(id, trace.span_id(), name, began_us, self.clock.wall_us());
        span.kind = SERVER;
        span.parent_span_id = parent.map_or(Vec::new(), |parent| parent.to_be_bytes().into());
        span.status = status.is_server_error().then_some(Status::ERROR);
        span.attributes = vec![
            KeyValue::text("http.request.method", *method),
            KeyValue::text("http.route", route),
            KeyValue::number("http.response.status_code", status.as_u16()),
            KeyValue::text("hansom.outcome", request.outcome),
        ];
        let served_by = response.headers().get("x-hansom-served-by");
        if let Some(node) = served_by.and_then(|node| node.to_str().ok()) {
            span.attributes.push(KeyValue::text("hansom.served_by", node));
        }
        let tags = tags.clone().unwrap_or_else(|| tags_in_path(request.path));
        let booking = tags.get(BOOKING_TAG).and_then(|id| id.parse::<BookingId>().ok());
        span.links.extend(booking.filter(|id| traces.samples(id.to_raw())).map(dispatch_link));
        span.attributes.extend(tags.into_iter().map(|(name, id)| KeyValue::text(name, id)));
        traces.send(span);
    }
}
