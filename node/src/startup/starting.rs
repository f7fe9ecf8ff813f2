//! How a node responds until it has found its cluster and opened its ledger. Its port is bound
//! before that, so clients can connect. Without these responses, each request would wait until its
//! client gives up.

use api::Readiness;
use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::routing::get;
use emergency::endpoints::{self, SosApp};
use forwarding::peer::discovery::Discovery;
use http_server::problem::Problem;
use http_server::response::Json;
use proto::code::{Code, Refusal};
use std::sync::Arc;

/// Returns the router for all clients of a node that is starting. It serves emergencies, and
/// refuses all other requests with `NOT_READY`.
pub(crate) fn endpoints(emergencies: SosApp, discovery: Arc<Discovery>) -> Router {
    let router = endpoints::routes().into_router();
    let waiting = Arc::clone(&discovery);
    let router = router.route("/healthz", get(healthz));
    let router = router.route("/readyz", get(move || async move { readyz(&waiting) }));
    let router = router.fallback(move |request| refuse(request, discovery));
    endpoints::with_middleware(router, emergencies).layer(from_fn(close))
}

/// The process works. A supervisor must not restart it while it opens its ledger.
async fn healthz() -> &'static str {
    "starting\n"
}

fn readyz(discovery: &Discovery) -> (StatusCode, Json<Readiness>) {
    let mut reasons = discovery.join_problems();
    if reasons.is_empty() {
        reasons.push("is starting".to_owned());
    }
    (StatusCode::SERVICE_UNAVAILABLE, Json(Readiness { ready: false, reasons }))
}

/// Refuses a request after its body was read. A client whose connection is closed while it writes
/// never sees the response.
async fn refuse(request: Request, discovery: Arc<Discovery>) -> Problem {
    let _ignored = endpoints::body(request).await;
    let detail = if discovery.join_problems().is_empty() {
        "this node is starting; the request was not executed"
    } else {
        "this node waits for its cluster, and /readyz says why; the request was not executed"
    };
    Refusal::new(Code::NotReady, detail).into()
}

/// Closes the connection after the response. The next request then reaches the endpoints of the
/// started node.
async fn close(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}
