//! PostgreSQL: one transaction for each batch. It adds the rows, and moves the position of their
//! partition.
//!
//! A row that is there stays as it is, so repeats change nothing. A second sender waits until the
//! first one has committed.

use super::{Sink, SinkError, failed};
use crate::postgres::{Pool, PostgresError, Server, Session};
use api::Event;
use futures_util::future::BoxFuture;
use proto::EventId;
use proto::units::Clock;
use std::sync::Arc;
use std::time::Duration;
use tokio_postgres::types::{Json, Type};

/// Maximum number of rows of one transaction.
const MESSAGES_PER_BATCH_MAX: usize = 256;
/// Maximum number of connections of a node. By default, a server accepts 100 in all.
const CONNECTIONS_MAX: usize = 4;
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates tables and views.
const TABLES: &str = include_str!("postgres/tables.sql");
/// Creates the view of requests, which a database of an earlier release lacks.
const REQUESTS: &str = include_str!("postgres/requests.sql");
/// The server ends what a node has begun before the next sender gives up, which is after 10 s.
/// Otherwise a node that vanished could keep the row of a partition locked for hours.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = '8s'; \
     SET LOCAL idle_in_transaction_session_timeout = '8s'";
/// Locks the row of a partition, and creates it if it is missing. Returns the id of the newest
/// message that was stored, and whether it is older than a time.
const LOCK: &str = "INSERT INTO hansom_cursors (partition) VALUES ($1) \
     ON CONFLICT (partition) DO UPDATE SET partition = excluded.partition \
     RETURNING event_id, coalesce(happened_at < $2::timestamptz, false)";
const INSERT: &str = "INSERT INTO hansom_events \
     (partition, log_index, n, topic, happened_at, booking_id, city_id, data) \
     SELECT $1, id[3]::bigint, id[4]::integer, message ->> 'event_type', \
     (message ->> 'timestamp')::timestamptz, message ->> 'booking_id', \
     (message ->> 'city_id')::integer, message \
     FROM unnest($2) AS message, string_to_array(message ->> 'event_id', '_') AS id \
     ON CONFLICT DO NOTHING";
const UPDATE_CURSOR: &str = "UPDATE hansom_cursors SET event_id = $2, happened_at = $3::timestamptz \
     WHERE partition = $1";

/// A database. Its tables are `hansom_events` and `hansom_cursors`.
pub struct Postgres {
    pool: Arc<Pool>,
}

/// Stores the messages that the database lacks.
async fn store(session: Session, messages: Vec<Event>) -> Result<(), PostgresError> {
    let Session { client, is_new } = session;
    if is_new {
        let known = "SELECT to_regclass('hansom_cursors') IS NOT NULL, \
                     to_regclass('hansom_requests') IS NOT NULL";
        let known = client.query_typed_one(known, &[]).await?;
        if !known.try_get::<_, bool>(0)? {
            client.batch_execute(TABLES).await?;
        }
        // A user who may only insert must still get their events.
        if !known.try_get::<_, bool>(1)?
            && let Err(error) = client.batch_execute(REQUESTS).await
        {
            let error = PostgresError::from(error);
            tracing::debug!(%error, "failed to create the view hansom_requests");
        }
    }
    let Some(first) = messages.first() else { return Ok(()) };
    let last = messages.last().unwrap_or(first);
    let partition = i32::from(first.event_id.partition.0);
    client.batch_execute(BEGIN).await?;
    let row = client
        .query_typed_one(LOCK, &[(&partition, Type::INT4), (&first.timestamp, Type::TEXT)])
        .await?;
    let id: Option<String> = row.try_get(0)?;
    let is_older: bool = row.try_get(1)?;
    let stored = id.map(|id| id.parse::<EventId>()).transpose();
    let stored = stored.map_err(|error| PostgresError(format!("hansom_cursors: {error}")))?;
    let advances = advances(&messages, stored, is_older)?;
    let rows: Vec<Json<&Event>> = messages.iter().map(Json).collect();
    client.execute_typed(INSERT, &[(&partition, Type::INT4), (&rows, Type::JSONB_ARRAY)]).await?;
    if advances {
        let id = last.event_id.to_string();
        client
            .execute_typed(
                UPDATE_CURSOR,
                &[(&partition, Type::INT4), (&id, Type::TEXT), (&last.timestamp, Type::TEXT)],
            )
            .await?;
    }
    client.batch_execute("COMMIT").await?;
    Ok(())
}

/// Returns true if the last message is newer than all that the database has. `stored` is the newest
/// of those, and `is_older` says if it happened before the first message.
fn advances(
    messages: &[Event],
    stored: Option<EventId>,
    is_older: bool,
) -> Result<bool, PostgresError> {
    let is_new = |message: &Event| Some(message.event_id) > stored;
    // In the log of a partition, times only rise. But a cluster that was bootstrapped again begins
    // with small ids. Its messages would be taken for repeats.
    if is_older && !messages.first().is_some_and(is_new) {
        let problem = "the tables have events of another cluster; use another database";
        return Err(PostgresError(problem.to_owned()));
    }
    Ok(messages.last().is_some_and(is_new))
}

impl Postgres {
    pub fn new(server: Server, clock: Arc<dyn Clock>) -> Self {
        Self { pool: Pool::new(server, CONNECTIONS_MAX, DELIVERY_TIMEOUT, clock) }
    }
}

impl Sink for Postgres {
    fn batch_max(&self) -> usize {
        MESSAGES_PER_BATCH_MAX
    }

    fn delivery_timeout(&self) -> Duration {
        DELIVERY_TIMEOUT
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        let messages = messages.to_vec();
        let call = Arc::clone(&self.pool).run(move |session| store(session, messages));
        Box::pin(async move { call.await.map_err(failed) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, GroupId, Slot, WallMs};
    use std::collections::BTreeMap;

    fn event(index: u64) -> Event {
        let event_id = EventId { partition: GroupId(7), index, n: 1 };
        Event {
            event_id,
            previous_event_id: event_id,
            event_type: "trip.created".to_owned(),
            timestamp: "2026-12-20T10:20:00.123Z".to_owned(),
            booking_id: Some(BookingId::generate(Slot(7), WallMs(1), 1)),
            city_id: Some(1),
            content: BTreeMap::new(),
        }
    }

    #[test]
    fn repeats_do_not_move_the_position_back_and_another_cluster_is_refused() {
        let batch = [3, 5, 8].map(event);
        let stored = |index| Some(event(index).event_id);
        assert_eq!(advances(&batch, None, false), Ok(true), "a new partition");
        assert_eq!(advances(&batch, stored(2), true), Ok(true), "the usual case");
        assert_eq!(advances(&batch, stored(5), false), Ok(true), "a part is a repeat");
        assert_eq!(advances(&batch, stored(9), false), Ok(false), "all are repeats");
        let refused = advances(&batch, stored(9), true).unwrap_err();
        assert!(refused.to_string().contains("another cluster"), "{refused}");
    }
}
