//! Events for other systems, and the sinks that receive them.

use crate::App;
use crate::events::topics;
use crate::http::openapi;
use api::{DeadLetter, Event, EventsPage, NewCursor, Sink, SinkPartition};
use axum::extract::State;
use axum::response::IntoResponse;
use connectors::events::DRIVER_LOCATION;
use futures_util::future::join_all;
use http_server::access;
use http_server::extractors::{Id, JsonBody, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::reader::Reader;
use http_server::response::{Json, JsonSchema, Reply};
use ledger::Partitions;
use proto::code::{Code, Refusal};
use proto::record::events::event::Mark;
use proto::rpc::{Context, EventPage, ForgetSink, GetSink, ReadEvents, RewindSink, Rpc, SinkState};
use proto::{EventId, GroupId, Slot, WallMs};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use utoipa::IntoParams;

/// The default number of messages in a response.
const DEFAULT_PAGE_SIZE: u16 = 100;
/// Maximum number of messages in a response.
const PAGE_SIZE_MAX: u16 = 1_000;
/// The longest time that a request waits for new events, in seconds. The guard ends requests after
/// 10.
const WAIT_MAX_S: u8 = 8;
/// How often the leader is polled for new events. Between two polls, a consumer takes none of its
/// capacity.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Number of partitions that are queried at the same time.
const CONCURRENT_QUERIES_MAX: usize = 64;

/// The requested messages.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct EventsQuery {
    /// The `next` of the last response, or the id of the last message. `evt_17_0_0` is the
    /// beginning of partition 17. The default is the beginning of partition 1.
    after: Option<String>,
    /// Only messages of this topic. `supply.snapshot` and `trip.location_updated` come only if they
    /// are named here. `driver.location` is refused, because only sinks get it.
    topic: Option<String>,
    /// Messages in the response; 100 by default.
    #[param(minimum = 1, maximum = 1000)]
    max: Option<u16>,
    /// How long to wait if there is no message, in seconds; 8 by default.
    #[param(minimum = 0, maximum = 8)]
    wait_s: Option<u8>,
}

access!(events: SERVICE, Filtered);
/// Returns what happened to bookings, trips and payments in one partition, oldest first.
///
/// For services and operators. Store `next` together with the effects of the messages, and send it
/// as `after`. Each message then has its effect once. Read each partition on its own: they are
/// numbered from 1, and `partitions` is their number. A cluster keeps events for a day.
#[utoipa::path(
    get,
    path = "/v1/events",
    tag = "events",
    params(EventsQuery),
    responses((status = 200, description = "The messages", body = EventsPage), openapi::Events),
)]
pub(crate) async fn events(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(wanted): QueryParams<EventsQuery>,
) -> Reply {
    let after: EventId = match &wanted.after {
        Some(text) => text.parse().map_err(|error| Problem::bad_request("after", error))?,
        None => Mark::default().id(GroupId(1)),
    };
    if let Some(wanted) = &wanted.topic
        && !topics::topics().any(|topic| topic == wanted)
    {
        return Err(Problem::bad_request("topic", "there is no such topic"));
    }
    if wanted.topic.as_deref() == Some(DRIVER_LOCATION) {
        return Err(Problem::bad_request("topic", "it is not stored, so only sinks get it"));
    }
    let max = wanted.max.unwrap_or(DEFAULT_PAGE_SIZE);
    if !(1..=PAGE_SIZE_MAX).contains(&max) {
        return Err(Problem::bad_request("max", format!("must be 1 to {PAGE_SIZE_MAX}")));
    }
    let wait_s = wanted.wait_s.unwrap_or(WAIT_MAX_S);
    if wait_s > WAIT_MAX_S {
        return Err(Problem::bad_request("wait_s", format!("must be 0 to {WAIT_MAX_S}")));
    }
    let partitions = known_partitions(&app)?;
    if !partitions.groups().any(|group| group == after.partition) {
        return Err(Problem::bad_request("after", "this cluster has no such partition"));
    }
    let slot = partitions.first_slot(after.partition);
    let until = app.clock.mono().plus_ms(u64::from(wait_s) * 1_000);
    let mut from = Mark::from(after);
    loop {
        let request =
            ReadEvents { slot, scope: call.scope(), after: from, topic: wanted.topic.clone(), max };
        let page = app.router.send(request, call.context()).await.value()?;
        let is_late = app.clock.mono() >= until;
        if !page.messages.is_empty() || page.lost_upto.is_some() || is_late {
            let page = call
                .reader()
                .view(|reader| page_view(reader, after, partitions.groups().count(), page))?;
            return Ok(Json(page).into_response());
        }
        // Many events have no message, so the log may go on after this page.
        if page.upto == from {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        from = page.upto;
    }
}

/// Converts the response of a leader. The first message of each topic names the position from which
/// the caller reads.
fn page_view(
    reader: Reader,
    after: EventId,
    partitions: usize,
    page: EventPage,
) -> Result<EventsPage, Refusal> {
    reader.require_event_consumer()?;
    let EventPage { messages, upto, lost_upto } = page;
    let lost_upto = lost_upto.map(|lost| lost.id(after.partition));
    let parsed: serde_json::Result<Vec<Event>> =
        messages.iter().map(|text| serde_json::from_str(text)).collect();
    let bad = |error: serde_json::Error| Refusal::new(Code::BadPeer, error.to_string());
    let mut events = parsed.map_err(bad)?;
    let mut last: BTreeMap<String, EventId> = BTreeMap::new();
    for event in &mut events {
        let previous = last.insert(event.event_type.clone(), event.event_id);
        event.previous_event_id = previous.unwrap_or(lost_upto.unwrap_or(after));
    }
    let partitions = u16::try_from(partitions).unwrap_or(u16::MAX);
    Ok(EventsPage { partitions, next: upto.id(after.partition), lost_upto, events })
}

access!(event_schema: RIDER | DRIVER | GATEWAY | SERVICE, Shared, any_device);
/// Returns the JSON Schema (2020-12) of the messages of a topic.
///
/// Later versions may add fields and topics. They remove and rename none, so ignore fields that you
/// do not know.
#[utoipa::path(
    get,
    path = "/v1/events/schemas/{topic}",
    tag = "events",
    params(("topic" = String, Path)),
    responses((status = 200, description = "The schema", body = Object), openapi::EventSchema),
)]
pub(crate) async fn event_schema(Id(topic): Id<String>) -> Reply {
    let schema = topics::event_schema(&topic).ok_or_else(|| {
        Refusal::new(Code::NoSuchPath, format!("there is no topic {topic}; see /v1/openapi.json"))
    })?;
    Ok(Json(JsonSchema(schema)).into_response())
}

fn known_partitions(app: &App) -> Result<&Partitions, Refusal> {
    app.router.partitions().ok_or_else(|| Code::NotReady.into())
}

/// The responses of partitions. One without a leader has a problem instead.
type Responses<T> = Vec<(GroupId, Result<T, Problem>)>;

/// Queries the leaders of all partitions.
async fn query_all_partitions<A: Rpc>(
    app: &App,
    context: Context,
    request: impl Fn(Slot) -> A,
) -> Result<Responses<A::Response>, Problem> {
    let partitions = known_partitions(app)?;
    let groups: Vec<GroupId> = partitions.groups().collect();
    let mut responses = Vec::new();
    for some in groups.chunks(CONCURRENT_QUERIES_MAX) {
        let requests = some.iter().map(|group| {
            let request = request(partitions.first_slot(*group));
            app.router.send(request, context)
        });
        for (group, served) in some.iter().zip(join_all(requests).await) {
            responses.push((*group, served.value().map_err(Problem::from)));
        }
    }
    Ok(responses)
}

/// Returns the responses, or the first problem. Repeating the request then does no harm.
fn require_all<T>(responses: Responses<T>) -> Result<Vec<T>, Problem> {
    responses.into_iter().map(|(_, response)| response).collect()
}

fn sink_not_found(name: &str) -> Problem {
    let detail = format!("no partition has sent events to a sink {name}");
    Refusal::new(Code::SinkNotFound, detail).into()
}

/// Returns a sink with the partitions that have responded. If none of them knows it, one that has
/// not responded may.
fn known_sink(name: String, responses: Responses<Option<SinkState>>) -> Result<Sink, Problem> {
    let mut partitions = Vec::new();
    let mut missing = None;
    for (group, response) in responses {
        match response {
            Ok(state) => partitions.extend(state.map(|state| partition(group, state))),
            Err(problem) => missing = missing.or(Some(problem)),
        }
    }
    if partitions.is_empty() {
        Err(missing.unwrap_or_else(|| sink_not_found(&name)))
    } else {
        Ok(Sink { name, partitions })
    }
}

fn partition(group: GroupId, state: SinkState) -> SinkPartition {
    let SinkState { position, lag_ms, dead, error } = state;
    let dead_letters = dead
        .into_iter()
        .map(|letter| DeadLetter { event_id: letter.event.id(group), status: letter.status });
    SinkPartition {
        partition: group.0,
        position: position.id(group),
        lag_ms,
        dead_letters: dead_letters.collect(),
        error,
    }
}

access!(sink: OPERATOR, Platform);
/// Returns how far each partition has sent its events to a sink.
///
/// For operators.
#[utoipa::path(
    get,
    path = "/v1/sinks/{name}",
    tag = "events",
    params(("name" = String, Path)),
    responses((status = 200, description = "The sink", body = Sink), openapi::Sinks),
)]
pub(crate) async fn sink(
    State(app): State<App>,
    call: RequestContext,
    Id(name): Id<String>,
) -> Reply {
    let of = |slot| GetSink { slot, sink: name.clone() };
    let responses = query_all_partitions(&app, call.context(), of).await?;
    Ok(Json(call.reader().show_to_operator(known_sink(name, responses)?)?).into_response())
}

access!(rewind_sink: OPERATOR, Platform);
/// Sends the events from a time on to a sink again, or skips those before it.
///
/// For operators. After an error, repeat the request.
#[utoipa::path(
    put,
    path = "/v1/sinks/{name}/cursor",
    tag = "events",
    params(("name" = String, Path)),
    request_body = NewCursor,
    responses((status = 200, description = "The sink", body = Sink), openapi::Sinks),
)]
pub(crate) async fn rewind_sink(
    State(app): State<App>,
    call: RequestContext,
    Id(name): Id<String>,
    sent: JsonBody<NewCursor>,
) -> Reply {
    let at = WallMs(sent.value.at_ms);
    let by = call.author();
    tracing::info!(sink = name, at_ms = at.0, author = by, "operator is moving event sink cursors");
    let of = |slot| RewindSink { slot, sink: name.clone(), at };
    require_all(query_all_partitions(&app, call.context(), of).await?)?;
    sink(State(app), call, Id(name)).await
}

access!(forget_sink: OPERATOR, Platform);
/// Forgets how far a sink has received the events.
///
/// For operators. Remove the sink from the table `sinks` on all nodes first. Otherwise the
/// cluster sends to it again, from the `start` in the file on. The cluster keeps events for up to 3
/// days for a sink that it has not forgotten.
#[utoipa::path(
    delete,
    path = "/v1/sinks/{name}",
    tag = "events",
    params(("name" = String, Path)),
    responses((status = 200, description = "The sink, without partitions", body = Sink), openapi::Sinks),
)]
pub(crate) async fn forget_sink(
    State(app): State<App>,
    call: RequestContext,
    Id(name): Id<String>,
) -> Reply {
    let by = call.author();
    tracing::info!(sink = name, author = by, "operator is deleting event sink cursors");
    let of = |slot| ForgetSink { slot, sink: name.clone() };
    let known = require_all(query_all_partitions(&app, call.context(), of).await?)?;
    if known.contains(&true) {
        Ok(Json(call.reader().show_to_operator(Sink { name, partitions: Vec::new() })?)
            .into_response())
    } else {
        Err(sink_not_found(&name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_without_a_leader_is_missing() {
        let state =
            || SinkState { position: Mark::default(), lag_ms: 7, dead: Vec::new(), error: None };
        let known = |group| (GroupId(group), Ok(Some(state())));
        let unknown = |group| (GroupId(group), Ok(None));
        let silent = |group| (GroupId(group), Err(Refusal::from(Code::Retry).into()));
        let found = |responses| -> Result<Vec<u16>, Code> {
            let sink = known_sink("bus".to_owned(), responses).map_err(|it| it.refusal.code)?;
            Ok(sink.partitions.iter().map(|one| one.partition).collect())
        };
        assert_eq!(found(vec![silent(1), known(2), unknown(3), known(4)]), Ok(vec![2, 4]));
        assert_eq!(found(vec![unknown(1), unknown(2)]), Err(Code::SinkNotFound));
        assert_eq!(found(vec![unknown(1), silent(2)]), Err(Code::Retry), "it may know the sink");
    }
}
