//! PostgreSQL: one transaction for each batch. It adds the rows, and moves the position of their
//! partition.
//!
//! A row that is there stays as it is, so repeats change nothing. A second sender waits until the
//! first one has committed.

mod address;
mod tls;

pub use address::config;

use super::{Sink, SinkError, failed};
use crate::http_client::cause;
use api::Event;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use proto::EventId;
use proto::units::{Clock, MonoMs};
use rustls::ClientConfig;
use std::sync::Arc;
use tls::Tls;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_postgres::types::{Json, Type};
use tokio_postgres::{Client, Config};

/// Maximum number of rows of one transaction.
const MESSAGES_PER_BATCH_MAX: usize = 256;
/// Maximum number of connections of a node. By default, a server accepts 100 in all.
const CONNECTIONS_MAX: usize = 4;
/// An idle connection is closed after this time, in milliseconds. A firewall may have forgotten it.
const IDLE_TIMEOUT_MS: u64 = 60_000;

/// Creates tables and views.
const TABLES: &str = include_str!("postgres/tables.sql");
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
    config: Config,
    tls: Arc<ClientConfig>,
    clock: Arc<dyn Clock>,
    permits: Semaphore,
    /// Connections that are not in use, with the time of their last use.
    idle: Mutex<Vec<(Connection, MonoMs)>>,
}

/// A connection that is not in a transaction.
struct Connection {
    client: Client,
    /// Reads and writes the stream. Dropping it closes the connection. The server then undoes an
    /// open transaction.
    _stream: JoinSet<()>,
}

impl From<tokio_postgres::Error> for SinkError {
    fn from(error: tokio_postgres::Error) -> Self {
        // The other texts of a refusal have several lines.
        let refusal = error.as_db_error().map(|refusal| refusal.message().to_owned());
        Self::Failed(refusal.unwrap_or_else(|| cause(&error)))
    }
}

impl Connection {
    async fn open(config: &Config, tls: &Arc<ClientConfig>) -> Result<Self, SinkError> {
        let (client, stream) = config.connect(Tls(Arc::clone(tls))).await?;
        let mut task = JoinSet::new();
        task.spawn(async move {
            // The next statement returns the error.
            let _closed = stream.await;
        });
        let known = "SELECT to_regclass('hansom_cursors') IS NOT NULL";
        let is_known: bool = client.query_typed_one(known, &[]).await?.try_get(0)?;
        if !is_known {
            client.batch_execute(TABLES).await?;
        }
        Ok(Self { client, _stream: task })
    }

    /// Stores the messages that the database lacks. After an error, the connection must be dropped.
    async fn store(&self, messages: &[Event]) -> Result<(), SinkError> {
        let Some(first) = messages.first() else { return Ok(()) };
        let last = messages.last().unwrap_or(first);
        let client = &self.client;
        let partition = i32::from(first.event_id.partition.0);
        client.batch_execute(BEGIN).await?;
        let row = client
            .query_typed_one(LOCK, &[(&partition, Type::INT4), (&first.timestamp, Type::TEXT)])
            .await?;
        let id: Option<String> = row.try_get(0)?;
        let is_older: bool = row.try_get(1)?;
        let stored = id.map(|id| id.parse::<EventId>()).transpose();
        let stored = stored.map_err(|error| failed(format!("hansom_cursors: {error}")))?;
        let advances = advances(messages, stored, is_older)?;
        let rows: Vec<Json<&Event>> = messages.iter().map(Json).collect();
        client
            .execute_typed(INSERT, &[(&partition, Type::INT4), (&rows, Type::JSONB_ARRAY)])
            .await?;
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
}

/// Returns true if the last message is newer than all that the database has. `stored` is the newest
/// of those, and `is_older` says if it happened before the first message.
fn advances(
    messages: &[Event],
    stored: Option<EventId>,
    is_older: bool,
) -> Result<bool, SinkError> {
    let is_new = |message: &Event| Some(message.event_id) > stored;
    // In the log of a partition, times only rise. But a cluster that was bootstrapped again begins
    // with small ids. Its messages would be taken for repeats.
    if is_older && !messages.first().is_some_and(is_new) {
        return Err(failed("the tables have events of another cluster; use another database"));
    }
    Ok(messages.last().is_some_and(is_new))
}

impl Postgres {
    pub fn new(config: Config, tls: Arc<ClientConfig>, clock: Arc<dyn Clock>) -> Self {
        let room = Semaphore::new(CONNECTIONS_MAX);
        Self { config, tls, clock, permits: room, idle: Mutex::new(Vec::new()) }
    }

    fn take_idle(&self) -> Option<Connection> {
        let now = self.clock.mono();
        let mut idle = self.idle.lock();
        idle.retain(|(connection, used)| {
            now.since(*used) < IDLE_TIMEOUT_MS && !connection.client.is_closed()
        });
        idle.pop().map(|(connection, _)| connection)
    }

    async fn store(&self, messages: &[Event]) -> Result<(), SinkError> {
        let _room = self.permits.acquire().await.map_err(failed)?;
        let connection = match self.take_idle() {
            Some(connection) => connection,
            None => Connection::open(&self.config, &self.tls).await?,
        };
        connection.store(messages).await?;
        self.idle.lock().push((connection, self.clock.mono()));
        Ok(())
    }
}

impl Sink for Postgres {
    fn batch_max(&self) -> usize {
        MESSAGES_PER_BATCH_MAX
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(self.store(messages))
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
