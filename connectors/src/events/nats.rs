//! NATS JetStream: one acknowledged publish after another, on a connection that all partitions
//! share.
//!
//! `async-nats` reconnects by itself, and then sends what was queued in the meantime. By then,
//! another node may lead the partition, and have sent later events. So each client here connects
//! only once, and its messages fail with its connection. The next delivery creates a new client.

mod credentials;

pub use credentials::Credentials;

use super::{Sink, SinkError, failed};
use api::Event;
use async_nats::connection::State;
use async_nats::jetstream::context::PublishErrorKind;
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::{Context, ContextBuilder};
use async_nats::{AuthError, ConnectOptions, ServerError};
use futures_util::future::BoxFuture;
use rustls::ClientConfig;
use std::future::ready;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Shorter than [`Sink::delivery_timeout`], so that a publish sees its own timeout, and gives up a
/// connection that hangs.
const ACK_TIMEOUT: Duration = Duration::from_secs(8);

/// Where the servers of a NATS cluster are, and how to connect.
pub struct Servers {
    /// The URL of each server. `tls://` is always encrypted, and `nats://` if the server demands
    /// it.
    pub urls: Vec<String>,
    pub tls: Arc<ClientConfig>,
    pub credentials: Credentials,
}

/// A stream of NATS JetStream. The subjects are `hansom.<topic>.<partition>`.
pub struct Nats {
    servers: Servers,
    /// The number of connections that were begun. Each goes to the next server, so one that hangs
    /// is not the first again.
    opened: AtomicUsize,
    /// Locked while it connects, so that the partitions do not open one each.
    connection: tokio::sync::Mutex<Option<Arc<Connection>>>,
}

/// A client that connects only once.
struct Connection {
    jetstream: Context,
    /// A server reports a missing permission apart from the publish, which then only times out.
    server_error: Arc<OnceLock<ServerError>>,
    has_timed_out: AtomicBool,
}

impl Connection {
    async fn open(servers: &Servers, url: &str) -> Result<Self, SinkError> {
        // No option turns reconnecting off, but each handshake needs the credentials. The client
        // gets only a weak reference to them, so its one reconnect fails, and that closes it.
        let credentials = Arc::new(servers.credentials.clone());
        let lent = Arc::downgrade(&credentials);
        let authenticate = move |nonce: Vec<u8>| {
            let credentials = lent.upgrade().ok_or_else(|| AuthError::new("disconnected"));
            ready(credentials.and_then(|credentials| credentials.authenticate(&nonce)))
        };
        let server_error = Arc::<OnceLock<_>>::default();
        let first_error = Arc::clone(&server_error);
        let options = ConnectOptions::with_auth_callback(authenticate)
            .max_reconnects(1)
            .ignore_discovered_servers()
            .tls_client_config((*servers.tls).clone())
            .tls_optional()
            .name("hansom")
            .custom_inbox_prefix("_INBOX.hansom")
            .event_callback(move |event| {
                if let async_nats::Event::ServerError(error) = event {
                    first_error.get_or_init(|| error);
                }
                ready(())
            });
        let client = Box::pin(options.connect(url)).await.map_err(failed)?;
        drop(credentials);
        let jetstream = ContextBuilder::new().timeout(ACK_TIMEOUT).build(client);
        Ok(Self { jetstream, server_error, has_timed_out: false.into() })
    }

    fn is_usable(&self) -> bool {
        self.jetstream.client().connection_state() == State::Connected
            && !self.has_timed_out.load(Ordering::Relaxed)
    }

    /// Publishes a message, and waits until a stream has stored it. The stream drops a message with
    /// the id of an earlier one, for two minutes by default.
    async fn publish(&self, subject: String, id: &str, body: Vec<u8>) -> Result<(), SinkError> {
        let message = PublishMessage::build().message_id(id).payload(body.into());
        let stored = async { self.jetstream.send_publish(subject, message).await?.await };
        let Err(error) = stored.await else { return Ok(()) };
        if error.kind() == PublishErrorKind::StreamNotFound {
            return Err(failed("no stream takes the subject hansom.>"));
        }
        self.has_timed_out.fetch_or(error.kind() == PublishErrorKind::TimedOut, Ordering::Relaxed);
        Err(self.server_error.get().map_or_else(|| failed(error), failed))
    }
}

impl Nats {
    pub fn new(servers: Servers) -> Self {
        Self { servers, opened: 0.into(), connection: None.into() }
    }

    /// Returns the open connection, or else connects to the first server that accepts, in turn.
    async fn connect(&self) -> Result<Arc<Connection>, SinkError> {
        let mut connection = self.connection.lock().await;
        connection.take_if(|open| !open.is_usable());
        if let Some(open) = &*connection {
            return Ok(Arc::clone(open));
        }
        let urls = &self.servers.urls;
        let mut last = failed("the address has no server");
        for _ in urls {
            let url = &urls[self.opened.fetch_add(1, Ordering::Relaxed) % urls.len()];
            match Connection::open(&self.servers, url).await {
                Ok(opened) => return Ok(Arc::clone(connection.insert(Arc::new(opened)))),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

impl Sink for Nats {
    fn batch_max(&self) -> usize {
        1
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            for message in messages {
                let id = message.event_id;
                let subject = format!("hansom.{}.{}", message.event_type, id.partition.0);
                let body = serde_json::to_vec(message).map_err(failed)?;
                self.connect().await?.publish(subject, &id.to_string(), body).await?;
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    /// Plays a server that responds to one publish with these headers and this body, or without a
    /// response disconnects after the handshake. Returns false if the client gives up before that.
    async fn serve(listener: &TcpListener, response: Option<(&str, &str)>) -> bool {
        let (read, mut write) = listener.accept().await.unwrap().0.into_split();
        write.write_all(b"INFO {\"headers\":true,\"max_payload\":1024}\r\n").await.unwrap();
        let mut lines = BufReader::new(read).lines();
        while let Some(line) = lines.next_line().await.unwrap() {
            if line == "PING" {
                write.write_all(b"PONG\r\n").await.unwrap();
            }
            match (&line.split(' ').collect::<Vec<_>>()[..], response) {
                (["PING"], None) => return true,
                (["HPUB", _, inbox, ..], Some((head, body))) => {
                    let lengths = format!("{} {}", head.len(), head.len() + body.len());
                    let frame = format!("HMSG {inbox} 0 {lengths}\r\n{head}{body}\r\n");
                    write.write_all(frame.as_bytes()).await.unwrap();
                }
                (["{}"], _) => return true,
                _ => {}
            }
        }
        false
    }

    async fn sink() -> (Nats, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let urls = vec![format!("nats://{}", listener.local_addr().unwrap())];
        let tls = crate::tls::client(None).unwrap();
        (Nats::new(Servers { urls, tls, credentials: Credentials::None }), listener)
    }

    #[tokio::test]
    async fn only_a_stream_acknowledges_a_message() {
        let (ok, no_stream) = ("NATS/1.0\r\n\r\n", "NATS/1.0 503\r\n\r\n");
        let full = r#"{"error":{"code":503,"err_code":10023,"description":"insufficient"}}"#;
        for (head, body, expected) in [
            (ok, r#"{"stream":"HANSOM","seq":1}"#, "Ok"),
            (ok, r#"{"stream":"HANSOM","seq":1,"duplicate":true}"#, "Ok"),
            (ok, full, "insufficient"),
            (no_stream, "", "no stream"),
            (ok, "", "Err"),
        ] {
            let (nats, listener) = sink().await;
            let publish =
                async { nats.connect().await?.publish("a".into(), "1", "{}".into()).await };
            let (stored, _) = tokio::join!(publish, serve(&listener, Some((head, body))));
            assert!(format!("{stored:?}").contains(expected), "{body}: {stored:?}");
        }
    }

    #[tokio::test]
    async fn a_message_is_not_sent_after_a_reconnect() {
        let (nats, listener) = sink().await;
        let (connection, _) = tokio::join!(nats.connect(), serve(&listener, None));

        let queued = connection.unwrap().jetstream.publish("a", "{}".into()).await.unwrap();
        assert!(!serve(&listener, None).await, "the client has reconnected");
        assert_eq!(queued.await.unwrap_err().kind(), PublishErrorKind::BrokenPipe);

        let (_, is_new) = tokio::join!(nats.connect(), serve(&listener, None));
        assert!(is_new, "the next delivery has a new client");
    }
}
