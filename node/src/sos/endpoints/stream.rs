//! The changes of all emergencies as server-sent events, for support.

use super::{Agent, SosApp};
use crate::http::openapi;
use crate::http::response::Reply;
use crate::http::sse::{BEAT_EVERY, COME_BACK, json};
use api::Incident;
use axum::extract::State;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::{StreamExt, stream};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a stream stays open. The client then opens the next one.
const LASTS: Duration = Duration::from_mins(1);
/// How often an open stream checks whether its token is still valid.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// The most incidents at the beginning of a stream. More are not closed only if nobody cares.
const FIRST_MAX: usize = 10_000;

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
        openapi::Operations,
    ),
)]
pub(crate) async fn follow(State(app): State<SosApp>, agent: Agent) -> Reply {
    // From here on no change is missed, so one may come twice.
    let changes = app.sos.watch();
    let (open, _) = app.sos.list(None, None, FIRST_MAX);
    let closed = app.sos.just_closed();
    let event = |incident: &Incident| json(Event::default().event("incident"), incident);
    let hello = Event::default().comment("following").retry(COME_BACK);
    let known = open.iter().chain(&closed).map(event);
    let first: Vec<Event> = [hello].into_iter().chain(known).collect();
    let source = app.clone();
    let later = stream::unfold((source, changes), move |(app, mut changes)| async move {
        loop {
            // A client that is too slow begins again.
            let incident = changes.recv().await.ok()?;
            if let Some(incident) = app.sos.incident(incident) {
                return Some((event(&incident), (app, changes)));
            }
        }
    });
    let over = async move {
        let valid = async {
            while agent.is_valid(&app) {
                sleep(CHECK_EVERY).await;
            }
        };
        let _ = timeout(LASTS, valid).await;
    };
    let events = stream::iter(first).chain(later).map(Ok::<_, Infallible>);
    let events = events.take_until(Box::pin(over));
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(BEAT_EVERY)).into_response())
}
