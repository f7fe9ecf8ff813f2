//! NATS JetStream: one acknowledged publish after another.
//!
//! The client protocol of NATS is a short text protocol, so no library is needed:
//!
//! ```text
//! S: INFO {"headers":true,...}
//! C: CONNECT {...}   C: SUB _INBOX.x 1   C: PING   S: PONG
//! C: HPUB hansom.trip.created.17 _INBOX.x 45 345   then headers and message
//! S: MSG _INBOX.x 1 32                             then {"stream":"HANSOM","seq":7}
//! ```
//!
//! Each connection has one publish under way, so a response belongs to the last message. A
//! connection that fails is closed.

mod connection;
mod credentials;

pub use credentials::Credentials;

use super::{Sink, SinkError, failed};
use api::Event;
use connection::Connection;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use proto::units::{Clock, MonoMs};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// An idle connection is closed after this time, in milliseconds. The server checks it every two
/// minutes, and nobody would respond.
const IDLE_TIMEOUT_MS: u64 = 60_000;

/// Where the servers of a NATS cluster are, and how to connect.
pub struct Servers {
    /// Host and port of each server, and the name in its certificate.
    pub hosts: Vec<(String, ServerName<'static>)>,
    /// Whether the connection must be encrypted. If the server demands it, it is in any case.
    pub encrypted: bool,
    pub tls: Arc<ClientConfig>,
    pub credentials: Credentials,
}

/// A stream of NATS JetStream. The subjects are `hansom.<topic>.<partition>`.
pub struct Nats {
    servers: Servers,
    /// The number of connections that were begun. Each goes to the next server, so one that hangs
    /// is not the first again.
    opened: AtomicUsize,
    clock: Arc<dyn Clock>,
    /// Connections that are not in use, with the time of their last use.
    idle: Mutex<Vec<(Connection, MonoMs)>>,
}

impl Nats {
    pub const fn new(servers: Servers, clock: Arc<dyn Clock>) -> Self {
        Self { servers, opened: AtomicUsize::new(0), clock, idle: Mutex::new(Vec::new()) }
    }

    fn take_idle(&self) -> Option<Connection> {
        let now = self.clock.mono();
        let mut idle = self.idle.lock();
        idle.retain(|(_, used)| now.since(*used) < IDLE_TIMEOUT_MS);
        idle.pop().map(|(connection, _)| connection)
    }

    /// Connects to the first server that accepts, in turn.
    async fn open(&self) -> Result<Connection, SinkError> {
        let hosts = &self.servers.hosts;
        let mut last = failed("the address has no server");
        for _ in hosts {
            let (address, name) = &hosts[self.opened.fetch_add(1, Ordering::Relaxed) % hosts.len()];
            match Connection::open(&self.servers, address, name).await {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn publish(&self, message: &Event) -> Result<(), SinkError> {
        let mut connection = match self.take_idle() {
            Some(connection) => connection,
            None => self.open().await?,
        };
        let id = message.event_id;
        let subject = format!("hansom.{}.{}", message.event_type, id.partition.0);
        let body = serde_json::to_vec(message).map_err(failed)?;
        connection.publish(&subject, &id.to_string(), &body).await?;
        self.idle.lock().push((connection, self.clock.mono()));
        Ok(())
    }
}

impl Sink for Nats {
    fn batch_max(&self) -> usize {
        1
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            for message in messages {
                self.publish(message).await?;
            }
            Ok(())
        })
    }
}
