//! Middleware around every request: trace id, load shedding (limits on requests in progress),
//! timeout, error bodies and metrics.

use super::app_version::APP_VERSION;
use super::origin_check;
use super::problem::{Problem, title};
use crate::App;
use crate::auth::Identity;
use crate::http::extractors::{Trace, read_limited};
use crate::http::problem::format_trace_id;
use crate::http::request_trace::{RequestTrace, Untraced};
use crate::telemetry::metrics::{HttpLabels, PathLabels};
use actors::{ReadPermit, Runtime};
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use domain::quota::{Holder, Permit};
use proto::Code;
use proto::code::Refusal;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout of a request, including its body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

const NODE: HeaderName = HeaderName::from_static("x-hansom-node");
const SERVED_BY: HeaderName = HeaderName::from_static("x-hansom-served-by");
const HOPS: HeaderName = HeaderName::from_static("x-hansom-hops");
const TRACE_ID: HeaderName = HeaderName::from_static("x-trace-id");
/// With the value `no`, nginx sends each event at once. Otherwise it collects several KiB of them.
const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Does the work that is common to all requests.
pub(crate) async fn common_middleware(
    State(app): State<App>,
    mut request: Request,
    next: Next,
) -> Response {
    let started = app.clock.mono();
    let method = method_label(request.method());
    let traced = RequestTrace::begin(&app, request.headers());
    let trace = traced.id;
    request.extensions_mut().insert(Trace(trace));
    let version = request.headers().get(APP_VERSION).cloned();
    let languages = request.headers().get(header::ACCEPT_LANGUAGE).cloned();

    let route = request.extensions().get::<MatchedPath>();
    let path = route.map_or("none", MatchedPath::as_str).to_owned();

    let mut response = match origin_check::check(&request, &app.permitted_origins, app.local_only) {
        Ok(()) => timeout(REQUEST_TIMEOUT, next.run(request)).await.unwrap_or_else(|_| {
            refusal(Code::Retry, "the request timed out, but may still take effect").into_response()
        }),
        Err(why) => refusal(Code::Forbidden, why).into_response(),
    };

    let caller = response.extensions().get::<Identity>().copied();
    let has_span = response.extensions().get::<Untraced>().is_none();
    let mut outcome = "OK";
    if let Some(mut problem) = response.extensions_mut().remove::<Problem>() {
        outcome = problem.refusal.code.as_str();
        // While the node is overloaded, only reads get a longer retry delay. Steps of a trip do
        // not.
        if method == "GET" {
            problem.with_min_retry_delay(app.runtime.get().map_or(0, Runtime::retry_after_ms));
        }
        let title = title(&app, languages.as_ref(), problem.refusal.code);
        response = problem.write(&response, trace, title);
        if let Some((by, hops)) = problem.served {
            add_routing_headers(&mut response, by, hops);
        }
    }
    add_node_headers(&mut response, app.node, trace);
    if has_span {
        traced.end(&app, (method, path.as_str()), &response);
    }
    // There are few labels, so only callers with a valid token get one.
    if let Some((version, caller)) = version.zip(caller) {
        app.metrics.apps.count(version.as_bytes(), caller.party(), outcome, app.clock.mono());
    }
    log(&app, trace, (method, &path), outcome, response.status());
    record_metrics(&app, method, path, &response, app.clock.mono().since(started));
    response
}

/// Logs a request with its trace id: each one at the level `debug`, and some of those that the
/// cluster has failed at `info`. In an outage all fail, and their lines would bury its cause.
fn log(app: &App, trace: u128, (method, route): (&str, &str), code: &str, status: StatusCode) {
    if status.is_server_error() && route != "/readyz" && app.rate_limits.may_log_failure() {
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

/// Reads the body, and then takes a permit for a request in progress. So a slow upload does not
/// block other clients. The request is served while the permit is held.
pub(crate) async fn admit(
    app: &App,
    holder: Holder,
    request: Request,
) -> Result<(Request, Permit), Problem> {
    let (parts, body) = request.into_parts();
    let body = read_limited(&parts.headers, body, app).await?;
    Ok((Request::from_parts(parts, body.into()), begin_request(app, holder)?))
}

/// Takes a permit for a request in progress. Fails with `OVERLOADED` beyond the holder's share.
pub(crate) fn begin_request(app: &App, holder: Holder) -> Result<Permit, Problem> {
    let permit = app.in_flight.try_acquire(holder);
    permit.ok_or_else(|| refusal(Code::Overloaded, "this node has too many requests in progress"))
}

/// Admits a read that can wait. Fails with `OVERLOADED` if the node needs its CPU for rides.
pub(crate) async fn admit_sheddable(app: &App) -> Result<Option<ReadPermit>, Problem> {
    let Some(runtime) = app.runtime.get() else { return Ok(None) };
    Ok(Some(runtime.admit_read().await?))
}

/// Refuses requests until this node has seen enough of its cluster. A node that is cut off later
/// still serves.
pub(crate) fn check_serving(app: &App) -> Result<(), Problem> {
    app.cluster_info.check_serving().map_err(|why| refusal(Code::NotReady, &why))
}

/// Adds the headers with the node that the client reached, and with the trace id. Proxies must not
/// hold back events.
pub(crate) fn add_node_headers(response: &mut Response, node: proto::NodeId, trace: u128) {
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

fn record_metrics(
    app: &App,
    method: &'static str,
    path: String,
    response: &Response,
    took_ms: u64,
) {
    let seconds = std::time::Duration::from_millis(took_ms).as_secs_f64();
    app.metrics.http_seconds.get_or_create(&PathLabels { path: path.clone() }).observe(seconds);
    let labels = HttpLabels { method, path, status: response.status().as_u16() };
    app.metrics.http_requests.get_or_create(&labels).inc();
    app.metrics.requests.fetch_add(1, Ordering::Relaxed);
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
    fn a_proxy_learns_that_it_must_not_buffer_events() {
        let buffering = |kind: &'static str| {
            let mut response = ([(header::CONTENT_TYPE, kind)], "").into_response();
            add_node_headers(&mut response, proto::NodeId(1), 7);
            response.headers().get(ACCEL_BUFFERING).cloned()
        };
        assert_eq!(buffering("text/event-stream"), Some(HeaderValue::from_static("no")));
        assert_eq!(buffering("application/json"), None);
    }
}
