//! Sends what a caller's phone decides to send, and takes the responses. Many requests may be under
//! way at once.

use super::caller::{Caller, SosResponse, Step};
use crate::clients::addresses::NodeAddresses;
use crate::history::{History, IncidentObservation, Operation};
use api::Problem;
use api::client::SosRequest;
use proto::units::Clock;
use proto::{IncidentId, RiderId};
use reqwest::header::CONTENT_TYPE;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How long a phone waits for a connection, and for a response. Long before, it tries the next
/// node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// What all phones of callers share.
#[derive(Debug)]
pub(super) struct Phones {
    http: reqwest::Client,
    listeners: NodeAddresses,
    history: Arc<History>,
    clock: Arc<dyn Clock>,
}

impl Phones {
    pub(super) fn new(
        listeners: NodeAddresses,
        history: Arc<History>,
        clock: Arc<dyn Clock>,
    ) -> reqwest::Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .tcp_nodelay(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(RESPONSE_TIMEOUT)
            .build()?;
        Ok(Self { http, listeners, history, clock })
    }

    /// Runs a caller until their phone has nothing more to do. `rider` is who they are.
    pub(super) async fn call(
        self: Arc<Self>,
        mut caller: Caller,
        rider: Option<RiderId>,
        winding_down: watch::Receiver<bool>,
    ) {
        let mut responses: JoinSet<(SosRequest, SosResponse)> = JoinSet::new();
        loop {
            if *winding_down.borrow() {
                caller.hurry(self.clock.wall());
            }
            let step = caller.step(self.clock.mono(), self.clock.wall());
            self.note(caller.take_seen());
            match step {
                Step::Done => return,
                Step::Send(request) => {
                    let phones = Arc::clone(&self);
                    let incident = caller.incident();
                    responses.spawn(async move {
                        let response = phones.send(incident, &request, rider).await;
                        (request, response)
                    });
                }
                Step::Wait(ms) => tokio::select! {
                    Some(Ok((request, response))) = responses.join_next() => {
                        caller.handle_response(&request, response);
                        self.note(caller.take_seen());
                    }
                    () = sleep(Duration::from_millis(ms)) => {}
                },
            }
        }
    }

    fn note(&self, seen: Vec<IncidentObservation>) {
        seen.into_iter().for_each(|seen| self.history.note(Operation::Incident(seen)));
    }

    /// Sends a request once.
    async fn send(
        &self,
        incident: IncidentId,
        request: &SosRequest,
        rider: Option<RiderId>,
    ) -> SosResponse {
        let listener = self.listeners.at(request.listener);
        let sent = self.http.post(format!("http://{listener}/v1/sos/{incident}"));
        let sent = match rider {
            Some(rider) => sent.header("x-user-id", rider.to_string()),
            None => sent,
        };
        let Ok(body) = serde_json::to_vec(&request.upload) else { return Err(None) };
        let sent = sent.header(CONTENT_TYPE, "application/json").body(body).send().await;
        let Ok(response) = sent else { return Err(None) };
        let is_accepted = response.status().is_success();
        let Ok(body) = response.bytes().await else { return Err(None) };
        if is_accepted {
            return serde_json::from_slice(&body).map_err(|_| None);
        }
        let problem: Problem = serde_json::from_slice(&body).unwrap_or_default();
        Err(problem.retry_after_ms.map(u64::from))
    }
}
