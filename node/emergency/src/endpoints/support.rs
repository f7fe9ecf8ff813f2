//! What the support team sees and does about emergencies. Each node responds from its own disk, so
//! its response may lack what another node has accepted in the last two seconds.

use super::{Agent, IncidentPath, SosApp, incident_view, json, query};
use crate::ListCursor;
use api::{
    AnonymousClosed, AnonymousClosing, Incident, IncidentClosing, IncidentDetails, IncidentList,
    IncidentNote, IncidentState, IncidentTrail, NewIncidentNote,
};
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, Uri};
use axum::response::IntoResponse;
use domain::sos::incident;
use http_server::access;
use http_server::endpoints;
use http_server::openapi::Operations;
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::{IncidentId, WallMs};
use serde::Deserialize;
use utoipa::IntoParams;

endpoints! {
    ReadIncident: IncidentNotFound;
    CloseIncident: IncidentNotFound IncidentRaisedAgain;
}

/// The default and the highest number of incidents in a page.
const DEFAULT_PAGE_SIZE: usize = 100;
const PAGE_SIZE_MAX: usize = 500;
/// An agent has not seen incidents that are younger than this, in seconds.
const BULK_CLOSE_MIN_AGE_S: u32 = 10;
/// The positions in a page.
const TRAIL_PAGE_SIZE: usize = 1_000;

/// The requested incidents.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// Only incidents in this state. By default all that are not closed.
    state: Option<IncidentState>,
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
    /// Incidents in the page; 100 by default.
    #[param(minimum = 1, maximum = 500)]
    limit: Option<usize>,
}

access!(list: DISPATCHER | SUPPORT, Platform);
/// Returns emergencies, the newest first.
///
/// For support and operators. Until they are closed, those of callers with a valid token come
/// before all others.
#[utoipa::path(
    get,
    path = "/v1/sos",
    operation_id = "incidents",
    tag = "emergencies",
    params(ListQuery),
    responses((status = 200, description = "The incidents", body = IncidentList), Operations),
)]
pub(crate) async fn list(State(app): State<SosApp>, agent: Agent, uri: Uri) -> Reply {
    let ListQuery { state, cursor, limit } = query(&uri)?;
    let state = match state {
        Some(IncidentState::Open) => Some(incident::State::Open),
        Some(IncidentState::Acknowledged) => Some(incident::State::Acknowledged),
        Some(IncidentState::Closed) => Some(incident::State::Closed),
        Some(IncidentState::Unknown) => {
            return Err(Problem::bad_request("state", "must be OPEN, ACKNOWLEDGED or CLOSED"));
        }
        None => None,
    };
    let max = limit.unwrap_or(DEFAULT_PAGE_SIZE);
    if !(1..=PAGE_SIZE_MAX).contains(&max) {
        return Err(Problem::bad_request("limit", format!("must be 1 to {PAGE_SIZE_MAX}")));
    }
    let after = cursor.as_deref().map(parse_cursor).transpose()?;
    let (incidents, next) = app.sos.list(state, after, max);
    let next_cursor =
        next.map(|(is_first, at, id)| format!("{}.{}.{id}", u8::from(is_first), at.0));
    Ok(Json(incident_view(agent.reader, IncidentList { incidents, next_cursor })?).into_response())
}

fn parse_cursor(cursor: &str) -> Result<ListCursor, Problem> {
    let read = || {
        let (group, rest) = cursor.split_once('.')?;
        let (at, id) = rest.split_once('.')?;
        let is_first = match group {
            "0" => false,
            "1" => true,
            _ => return None,
        };
        Some((is_first, WallMs(at.parse().ok()?), id.parse::<IncidentId>().ok()?))
    };
    read().ok_or_else(|| Problem::bad_request("cursor", "must be the next_cursor of a page"))
}

access!(incident: DISPATCHER | SUPPORT, Platform);
/// Returns an emergency: its state, the caller, notes, messages and decisions.
///
/// For support and operators.
#[utoipa::path(
    get,
    path = "/v1/sos/{id}",
    operation_id = "incident",
    tag = "emergencies",
    params(("id" = IncidentId, Path)),
    responses((status = 200, description = "The incident", body = IncidentDetails), ReadIncident),
)]
pub(crate) async fn incident(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
) -> Reply {
    Ok(Json(incident_view(agent.reader, app.sos.details(incident).await?)?).into_response())
}

/// The requested positions.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct TrailQuery {
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
}

access!(trail: DISPATCHER | SUPPORT, Platform);
/// Returns where the caller was, in the order in which the phone recorded it, and where their car
/// was.
///
/// For support and operators.
#[utoipa::path(
    get,
    path = "/v1/sos/{id}/trail",
    operation_id = "incident_trail",
    tag = "emergencies",
    params(("id" = IncidentId, Path), TrailQuery),
    responses((status = 200, description = "Positions", body = IncidentTrail), ReadIncident),
)]
pub(crate) async fn trail(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
    uri: Uri,
) -> Reply {
    let TrailQuery { cursor } = query(&uri)?;
    let first = cursor.map_or(Ok(0), |cursor| cursor.parse());
    let first =
        first.map_err(|_| Problem::bad_request("cursor", "must be the next_cursor of a page"))?;
    let (points, next) = app.sos.trail(incident, first, TRAIL_PAGE_SIZE).await?;
    let next_cursor = next.map(|next| next.to_string());
    let car = if first == 0 { app.sos.car_trail(incident).await? } else { Vec::new() };
    let car = car.iter().map(crate::views::car_position).collect();
    Ok(Json(incident_view(agent.reader, IncidentTrail { points, car, next_cursor })?)
        .into_response())
}

access!(acknowledge: DISPATCHER | SUPPORT, Platform);
/// Takes over an emergency. The cluster informs no further people of the support team.
///
/// For support and operators.
#[utoipa::path(
    post,
    path = "/v1/sos/{id}/acknowledge",
    operation_id = "acknowledge_incident",
    tag = "emergencies",
    params(("id" = IncidentId, Path)),
    responses((status = 201, description = "The incident", body = Incident), ReadIncident),
)]
pub(crate) async fn acknowledge(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
) -> Reply {
    let incident = app.sos.acknowledge(incident, &agent.name).await?;
    Ok((StatusCode::CREATED, Json(incident_view(agent.reader, incident)?)).into_response())
}

access!(note: DISPATCHER | SUPPORT, Platform);
/// Adds a text to an emergency. If the response is lost, the text may be there twice.
///
/// For support and operators.
#[utoipa::path(
    post,
    path = "/v1/sos/{id}/notes",
    operation_id = "note_incident",
    tag = "emergencies",
    params(("id" = IncidentId, Path)),
    request_body = NewIncidentNote,
    responses((status = 201, description = "The note", body = IncidentNote), ReadIncident),
)]
pub(crate) async fn note(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
    request: Request,
) -> Reply {
    let NewIncidentNote { text } = json(request).await?;
    let (is_cut, text) = (text.is_too_long(), text.normalize());
    if text.is_empty() {
        return Err(Problem::bad_request("text", "must not be empty"));
    }
    let note = IncidentNote { is_cut, ..app.sos.add_note(incident, &agent.name, &text).await? };
    Ok((StatusCode::CREATED, Json(incident_view(agent.reader, note)?)).into_response())
}

access!(finish: DISPATCHER | SUPPORT, Platform);
/// Marks a task of an emergency as done.
///
/// For support and operators. The tasks are calls that an agent must make. 1: check a caller
/// without a valid token. 2: find a caller whose phone is silent. 3: call the emergency number,
/// because no dispatch centre has confirmed. 4: call the emergency contacts whose SMS has failed.
/// A task that does not wait any more stays as it is.
#[utoipa::path(
    post,
    path = "/v1/sos/{id}/tasks/{task}",
    operation_id = "finish_incident_task",
    tag = "emergencies",
    params(
        ("id" = IncidentId, Path),
        ("task" = u8, Path, minimum = 1, maximum = 4, description = "The number of the task"),
    ),
    responses((status = 201, description = "The incident", body = Incident), ReadIncident),
)]
pub(crate) async fn finish(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
    Path((_, task)): Path<(String, String)>,
) -> Reply {
    let task = task.parse().ok().filter(|task| (1..=4).contains(task));
    let task = task.ok_or_else(|| Problem::bad_request("task in the path", "must be 1 to 4"))?;
    let incident = app.sos.finish_task(incident, &agent.name, task).await?;
    Ok((StatusCode::CREATED, Json(incident_view(agent.reader, incident)?)).into_response())
}

access!(close: DISPATCHER | SUPPORT, Platform);
/// Closes an emergency.
///
/// For support and operators. `taps` is the number of taps that the agent has seen. If the caller
/// has pressed the button again since, the incident stays open. A tap after the closing opens it
/// again.
#[utoipa::path(
    post,
    path = "/v1/sos/{id}/close",
    operation_id = "close_incident",
    tag = "emergencies",
    params(("id" = IncidentId, Path)),
    request_body = IncidentClosing,
    responses((status = 201, description = "The incident", body = Incident), CloseIncident),
)]
pub(crate) async fn close(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
    request: Request,
) -> Reply {
    let IncidentClosing { taps, reason } = json(request).await?;
    if taps == 0 {
        return Err(Problem::bad_request("taps", "must be 1 or more"));
    }
    let reason = reason.unwrap_or_default().normalize();
    let incident = app.sos.close(incident, &agent.name, taps, &reason).await?;
    Ok((StatusCode::CREATED, Json(incident_view(agent.reader, incident)?)).into_response())
}

access!(revoke_links: DISPATCHER | SUPPORT, Platform);
/// Revokes all tracking links of an emergency.
///
/// For support and operators, if a link has reached the wrong person. Other nodes follow within two
/// seconds. `GET /v1/sos/{id}` then has a new link.
#[utoipa::path(
    delete,
    path = "/v1/sos/{id}/link",
    operation_id = "revoke_incident_links",
    tag = "emergencies",
    params(("id" = IncidentId, Path)),
    responses((status = 204, description = "No earlier link is valid"), ReadIncident),
)]
pub(crate) async fn revoke_links(
    State(app): State<SosApp>,
    agent: Agent,
    IncidentPath(incident): IncidentPath,
) -> Reply {
    app.sos.revoke_links(incident, &agent.name).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

access!(close_anonymous: DISPATCHER | SUPPORT, Platform);
/// Closes all anonymous emergencies that no agent has taken over.
///
/// For support and operators, after a stranger has raised many. Take over those that may be real
/// before. Emergencies with a valid token stay open, and so do the cluster's own alarms.
#[utoipa::path(
    post,
    path = "/v1/sos/anonymous/close",
    operation_id = "close_anonymous_incidents",
    tag = "emergencies",
    request_body = AnonymousClosing,
    responses((status = 200, description = "The result", body = AnonymousClosed), Operations),
)]
pub(crate) async fn close_anonymous(
    State(app): State<SosApp>,
    agent: Agent,
    request: Request,
) -> Reply {
    let AnonymousClosing { reason, older_than_s } = json(request).await?;
    let older_than_ms = u64::from(older_than_s.unwrap_or(BULK_CLOSE_MIN_AGE_S)) * 1_000;
    let closed = app.sos.close_anonymous(&agent.name, &reason.normalize(), older_than_ms).await;
    tracing::info!(
        author = &*agent.name,
        incidents_closed = closed,
        "support agent closed anonymous emergencies"
    );
    Ok(Json(AnonymousClosed { closed }).into_response())
}
