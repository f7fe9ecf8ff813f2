//! Serves the dispatch centre over HTTP. It runs in this process, so no fault of a node stops it.

use super::dispatch_centre::{CentreReply, DispatchCentre};
use crate::http_server::{HANG_DURATION, ResponseDropped, serve};
use api::IncidentDetails;
use axum::body::{Body, to_bytes};
use axum::http::{Response, StatusCode};
use hyper::body::Incoming;
use parking_lot::{Mutex, MutexGuard};
use proto::units::Clock;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// The longest body of a request, in bytes.
const BODY_MAX: usize = 64 << 10;

/// The dispatch centre at an address, until it is dropped.
#[derive(Debug)]
pub struct CentreServer {
    shared: Arc<ServerState>,
    address: SocketAddr,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct ServerState {
    centre: Mutex<DispatchCentre>,
    clock: Arc<dyn Clock>,
    /// Called with each request that can be read.
    log_request: fn(&IncidentDetails),
}

/// The address is not available.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen at {address}: {source}")]
pub struct ListenError {
    address: SocketAddr,
    /// The error of the operating system.
    source: std::io::Error,
}

impl CentreServer {
    /// Starts to serve at an address. Port 0 chooses a free one. Calls `tell` with each request.
    pub async fn start(
        centre: DispatchCentre,
        address: SocketAddr,
        clock: Arc<dyn Clock>,
        log_request: fn(&IncidentDetails),
    ) -> Result<Self, ListenError> {
        let listen = |source| ListenError { address, source };
        let listener = TcpListener::bind(address).await.map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;
        let shared = Arc::new(ServerState { centre: Mutex::new(centre), clock, log_request });
        let mut task = JoinSet::new();
        let responding = Arc::clone(&shared);
        task.spawn(serve(listener, move |request| Arc::clone(&responding).respond(request)));
        Ok(Self { shared, address, _task: task })
    }

    /// Returns the file for the nodes' table `emergencies`.
    pub fn settings(&self) -> String {
        let url = format!("http://{}/incidents", self.address);
        let centre = json!({ "name": "city", "adapter": "http", "url": url });
        format!("{:#}\n", json!({ "centres": [centre] }))
    }

    /// Returns the centre. Requests wait while the guard lives.
    pub fn centre(&self) -> MutexGuard<'_, DispatchCentre> {
        self.shared.centre.lock()
    }
}

impl ServerState {
    async fn respond(
        self: Arc<Self>,
        request: hyper::Request<Incoming>,
    ) -> Result<Response<Body>, ResponseDropped> {
        let arrived = self.clock.mono();
        let (parts, body) = request.into_parts();
        let body = to_bytes(Body::new(body), BODY_MAX).await.map_err(|_| ResponseDropped)?;
        let key = parts.headers.get("idempotency-key").and_then(|key| key.to_str().ok());
        let reply = match serde_json::from_slice::<IncidentDetails>(&body) {
            Ok(details) => {
                (self.log_request)(&details);
                let incident = details.incident.incident_id;
                self.centre.lock().receive(key.unwrap_or_default(), incident, arrived)
            }
            Err(_) => CentreReply::Response { status: 400, after_ms: 0 },
        };
        let CentreReply::Response { status, after_ms } = reply else {
            tokio::time::sleep(HANG_DURATION).await;
            return Err(ResponseDropped);
        };
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
        let status = StatusCode::from_u16(status).map_err(|_| ResponseDropped)?;
        Response::builder().status(status).body(Body::empty()).map_err(|_| ResponseDropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use serde_json::Value;

    #[tokio::test]
    async fn a_report_of_a_node_is_taken_over_and_anything_else_is_refused() {
        let address = ([127, 0, 0, 1], 0).into();
        let clock = Arc::new(SystemClock::new());
        let server = CentreServer::start(DispatchCentre::new(1), address, clock, |_| {});
        let server = server.await.unwrap();
        let settings: Value = serde_json::from_str(&server.settings()).unwrap();
        let url = settings["centres"][0]["url"].as_str().unwrap().to_owned();
        let id = "sos_0000000000000000000000000A";
        let incident = json!({
            "incident_id": id, "state": "OPEN", "taps": 1, "raised_at_ms": 5, "verified": true,
            "silent": false, "safe": false, "name": "ada", "position": null, "address": null,
            "tasks": [], "caller": null, "battery_pct": null, "notes": [], "deliveries": [],
            "decisions": [],
        });
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        for (body, key, status) in [
            (incident.to_string(), format!("{id}/inform_centre/city/0"), 200),
            (incident.to_string(), "another".to_owned(), 400),
            ("help".to_owned(), format!("{id}/inform_centre/city/0"), 400),
        ] {
            let request = http.post(&url).header("Idempotency-Key", &key).body(body);
            assert_eq!(request.send().await.unwrap().status(), status, "{key}");
        }
        let incidents: Vec<_> = server.centre().alarms().map(|alarm| alarm.incident).collect();
        assert_eq!(incidents, [id.parse().unwrap()]);
    }
}
