//! Middleware around every request: trace id, load shedding (limits on requests in progress),
//! timeout, error bodies and metrics.

use super::access::{Access, DRIVER, RIDER, Roles};
use super::origin_check;
use super::principal::Principal;
use super::problem::Problem;
use super::state::{CompletedRequest, HttpState};
use crate::auth::Identity;
use crate::extractors::{FILE_MAX_BYTES, read_limited};
use crate::problem::format_trace_id;
use crate::request_trace::{RequestTrace, Sampled, Trace, Untraced};
use actors::{ReadPermit, Runtime};
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use proto::Code;
use proto::code::Refusal;
use proto::quota::{Holder, Permit};
use proto::record::admin::health::DocumentsState;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout of a request, including its body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub const APP_VERSION: HeaderName = HeaderName::from_static("x-app-version");
const NODE: HeaderName = HeaderName::from_static("x-hansom-node");
const SERVED_BY: HeaderName = HeaderName::from_static("x-hansom-served-by");
const HOPS: HeaderName = HeaderName::from_static("x-hansom-hops");
const TRACE_ID: HeaderName = HeaderName::from_static("x-trace-id");
/// With the value `no`, nginx sends each event at once. Otherwise it collects several KiB of them.
const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Wraps every request: assigns a trace id, checks the origin, applies the timeout, renders errors,
/// and records metrics.
pub async fn common_middleware(
    State(http): State<Arc<HttpState>>,
    mut request: Request,
    next: Next,
) -> Response {
    let started = http.clock.mono();
    let method = method_label(request.method());
    let traced = RequestTrace::begin(&*http.rng, &*http.clock, request.headers());
    let trace = traced.id;
    request.extensions_mut().insert(Trace(trace));
    request.extensions_mut().insert(traced);
    let uri = request.uri().clone();
    let version = request.headers().get(APP_VERSION).cloned();
    let languages = request.headers().get(header::ACCEPT_LANGUAGE).cloned();

    let route = request.extensions().get::<MatchedPath>();
    let path = route.map_or("none", MatchedPath::as_str).to_owned();

    let mut response = match origin_check::check(&request, &http.permitted_origins, http.local_only)
    {
        Ok(()) => timeout(REQUEST_TIMEOUT, next.run(request)).await.unwrap_or_else(|_| {
            refusal(Code::Retry, "the request timed out, but may still take effect").into_response()
        }),
        Err(why) => refusal(Code::Forbidden, why).into_response(),
    };

    let caller = response.extensions().get::<Identity>().copied();
    let has_span = response.extensions().get::<Untraced>().is_none();
    let tags = response.extensions_mut().remove().map(|Sampled(tags)| tags);
    let mut outcome = "OK";
    if let Some(mut problem) = response.extensions_mut().remove::<Problem>() {
        outcome = problem.refusal.code.as_str();
        // An overloaded node gives reads a longer retry delay. Writes keep their short delay, so
        // that trips go on.
        if method == "GET" {
            problem.with_min_retry_delay(http.runtime.get().map_or(0, Runtime::retry_after_ms));
        }
        let title = http.host.error_title(languages.as_ref(), problem.refusal.code);
        response = problem.write(&response, trace, title);
        if let Some((by, hops)) = problem.served {
            add_routing_headers(&mut response, by, hops);
        }
    }
    add_node_headers(&mut response, http.node, trace);
    log(&http, trace, method, &path, outcome, response.status());
    http.host.observe(CompletedRequest {
        method,
        route: path,
        outcome,
        took_ms: http.clock.mono().since(started),
        trace: has_span.then_some(traced),
        tags,
        path: uri.path(),
        caller,
        app_version: version,
        response: &response,
    });
    response
}

/// Logs a request with its trace id, at `debug`. Server errors are logged at `info`, up to a rate
/// limit: during an outage every request fails, and those lines would bury the cause.
fn log(http: &HttpState, trace: u128, method: &str, route: &str, code: &str, status: StatusCode) {
    if status.is_server_error() && route != "/readyz" && http.rate_limits.may_log_failure() {
        tracing::info!(trace_id = format_trace_id(trace), method, route, code, "request failed");
    } else {
        tracing::debug!(
            trace_id = format_trace_id(trace),
            method,
            route,
            code,
            "request completed"
        );
    }
}

/// Reads the body, and only then takes a concurrency permit, so that a slow upload cannot block
/// other clients. Hold the permit while serving the request.
pub async fn admit(
    http: &HttpState,
    holder: Holder,
    access: Access,
    request: Request,
) -> Result<(Request, Permit), Problem> {
    let (parts, body) = request.into_parts();
    let max = if access.takes_file { FILE_MAX_BYTES } else { http.body_max_bytes };
    let body = read_limited(&parts.headers, body, max).await?;
    Ok((Request::from_parts(parts, body.into()), begin_request(http, holder)?))
}

/// Takes a permit for a request in progress. Fails with `OVERLOADED` if the client already uses its
/// fair share of the permits.
pub fn begin_request(http: &HttpState, holder: Holder) -> Result<Permit, Problem> {
    let permit = http.in_flight.try_acquire(holder);
    permit.ok_or_else(|| refusal(Code::Overloaded, "this node has too many requests in progress"))
}

/// Admits a read that can wait. Fails with `OVERLOADED` if the node needs its CPU for rides.
pub async fn admit_sheddable(http: &HttpState) -> Result<Option<ReadPermit>, Problem> {
    let Some(runtime) = http.runtime.get() else { return Ok(None) };
    Ok(Some(runtime.admit_read().await?))
}

/// Refuses requests while a starting node still waits for its peers. Once ready, the node passes
/// this check even if it loses contact with them.
pub fn check_serving(http: &HttpState) -> Result<(), Problem> {
    http.host.check_serving().map_err(|why| refusal(Code::NotReady, &why))
}

/// Refuses what needs the current prices or revocations, while this node is known to lack them.
/// Without a leader it cannot know that, and the last ones stay in force.
pub fn check_not_behind(http: &HttpState) -> Result<(), Problem> {
    match http.host.documents_state() {
        DocumentsState::Current | DocumentsState::CutOff => Ok(()),
        DocumentsState::Behind => Err(outdated()),
    }
}

/// Refuses to show staff what this node knows by itself, while it may have missed the revocation of
/// their token.
pub fn check_local_read(http: &HttpState, caller: &Principal) -> Result<(), Problem> {
    let is_in_doubt = caller.is_staff() && http.host.documents_state() != DocumentsState::Current;
    if is_in_doubt { Err(outdated()) } else { Ok(()) }
}

/// Like [`check_local_read`], but operators keep their streams, which they need for repairs.
pub fn check_stream(http: &HttpState, caller: &Principal) -> Result<(), Problem> {
    if caller.identity() == Identity::Operator { Ok(()) } else { check_local_read(http, caller) }
}

fn outdated() -> Problem {
    refusal(
        Code::NotReady,
        "this node may have missed changes of prices and tokens; use another one",
    )
}

/// Redirects riders and drivers if this region has lost its majority, and another region has taken
/// over. Staff are still served, so that they can repair the cluster.
///
/// A request may name no person if it comes from a gateway, or if authentication is off. Such a
/// request is redirected if the endpoint's `roles` include riders or drivers.
pub(crate) fn check_region(
    http: &HttpState,
    caller: &Principal,
    roles: Roles,
) -> Result<(), Refusal> {
    let identity = caller.identity();
    let may_be_app = matches!(identity, Identity::AuthDisabled | Identity::Gateway)
        && (roles.contains(RIDER) || roles.contains(DRIVER));
    if identity.party().is_some() || may_be_app {
        http.host.check_not_standing_down()
    } else {
        Ok(())
    }
}

/// Adds the headers with the node that the client reached, and with the trace id. For an event
/// stream, also turns off buffering in proxies.
pub fn add_node_headers(response: &mut Response, node: proto::NodeId, trace: u128) {
    let kind = response.headers().get(header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind == "text/event-stream") {
        response.headers_mut().insert(ACCEL_BUFFERING, HeaderValue::from_static("no"));
    }
    for (name, value) in [(NODE, node.to_string()), (TRACE_ID, format_trace_id(trace))] {
        if let Ok(value) = HeaderValue::try_from(value) {
            response.headers_mut().insert(name, value);
        }
    }
}

/// Adds the headers with the serving node and the number of forwards.
pub(crate) fn add_routing_headers(response: &mut Response, by: proto::NodeId, hops: u8) {
    if let Ok(by) = HeaderValue::try_from(by.to_string()) {
        response.headers_mut().insert(SERVED_BY, by);
    }
    response.headers_mut().insert(HOPS, HeaderValue::from(u16::from(hops)));
}

fn refusal(code: Code, detail: &str) -> Problem {
    Problem::from(Refusal::new(code, detail))
}

fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::POST => "POST",
        Method::PUT => "PUT",
        _ => "other",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_streams_turn_off_proxy_buffering() {
        let buffering = |kind: &'static str| {
            let mut response = ([(header::CONTENT_TYPE, kind)], "").into_response();
            add_node_headers(&mut response, proto::NodeId(1), 7);
            response.headers().get(ACCEL_BUFFERING).cloned()
        };
        assert_eq!(buffering("text/event-stream"), Some(HeaderValue::from_static("no")));
        assert_eq!(buffering("application/json"), None);
    }
}
