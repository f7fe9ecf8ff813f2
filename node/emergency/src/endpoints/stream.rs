//! The changes of all emergencies as server-sent events, for support.

use super::{Agent, SosApp, incident_view};
use api::Incident;
use axum::extract::State;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::{StreamExt, stream};
use http_server::access;
use http_server::openapi::Operations;
use http_server::response::Reply;
use http_server::sse::{HEARTBEAT_INTERVAL, RECONNECT_DELAY, json};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a stream stays open. The client then opens the next one.
const STREAM_LIFETIME: Duration = Duration::from_mins(1);
/// How often an open stream checks whether its token is still valid.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of incidents at the beginning of a stream. More are not closed only if nobody
/// cares.
const INITIAL_INCIDENTS_MAX: usize = 10_000;

access!(follow: DISPATCHER | SUPPORT, Platform);
/// Streams emergencies as server-sent events.
///
/// For support and operators. Each event `incident` has an `Incident`. The stream begins with all
/// that are not closed, and those that were closed in the last five minutes. Then each change
/// follows. The node closes a stream after a minute, when its token is no longer valid, or if the
/// client reads too slowly. Connect again, to any node.
#[utoipa::path(
    get,
    path = "/v1/sos/stream",
    operation_id = "follow_incidents",
    tag = "emergencies",
    responses(
        (status = 200, description = "Events", body = Incident, content_type = "text/event-stream"),
        Operations,
    ),
)]
pub(crate) async fn follow(State(app): State<SosApp>, agent: Agent) -> Reply {
    // From here on no change is missed, so one may come twice.
    let changes = app.sos.watch();
    let (open, _) = app.sos.list(None, None, INITIAL_INCIDENTS_MAX);
    let closed = app.sos.recently_closed();
    let reader = agent.reader;
    let event = move |incident: Incident| {
        Some(json(Event::default().event("incident"), &incident_view(reader, incident).ok()?))
    };
    let hello = Event::default().comment("following").retry(RECONNECT_DELAY);
    let known = open.into_iter().chain(closed).filter_map(event);
    let first: Vec<Event> = [hello].into_iter().chain(known).collect();
    let source = app.clone();
    let later = stream::unfold((source, changes), move |(app, mut changes)| async move {
        loop {
            // A client that is too slow begins again.
            let incident = changes.recv().await.ok()?;
            if let Some(incident) = app.sos.incident(incident) {
                return Some((event(incident)?, (app, changes)));
            }
        }
    });
    let over = async move {
        let valid = async {
            while agent.is_valid(&app).await {
                sleep(TOKEN_CHECK_INTERVAL).await;
            }
        };
        let _ = timeout(STREAM_LIFETIME, valid).await;
    };
    let events = stream::iter(first).chain(later).map(Ok::<_, !>);
    let events = events.take_until(Box::pin(over));
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(HEARTBEAT_INTERVAL)).into_response())
}
