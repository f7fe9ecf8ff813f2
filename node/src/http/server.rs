//! Client connections: how many there may be, and their timeouts.

use super::security_headers;
use crate::net;
use crate::net::connections::{ConnectionPermit, Connections, EvictionSignal};
use crate::net::tls::{self, Tls};
use axum::Router;
use connectors::stream::BoxStream;
use futures_util::TryFutureExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A connection without data from the client is closed after this time, be it idle or half-open.
/// Phones on a WebSocket send a message every second.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// Timeout from the first byte of a request to the first byte of its reply. A request may take
/// ten seconds, including its body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a client that reads nothing.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest header of a request, in bytes. A longer one gets status 431.
const HEADER_BYTES_MAX: usize = 64 << 10;
/// The pause after the operating system failed to accept a connection, mostly for lack of file
/// handles.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The listener for clients. It has a limited number of connections. A further one replaces one
/// that no valid token protects.
/// Each request has the `Arc<ConnectionPermit>` of its connection as an extension.
pub(crate) struct ClientListener {
    listener: Box<dyn net::Listener>,
    connections: Arc<Connections>,
    tls: Option<Arc<Tls>>,
}

impl ClientListener {
    pub(crate) fn new(
        listener: Box<dyn net::Listener>,
        connections_max: usize,
        tls: Option<Arc<Tls>>,
    ) -> Self {
        Self { listener, connections: Connections::new(connections_max), tls }
    }

    /// Serves clients until the future is dropped. Open connections then continue.
    pub(crate) async fn serve(mut self, endpoints: Router) {
        match self.serve_temporarily(endpoints).await {}
    }

    /// Like [`Self::serve`], but keeps the listener, so that it can serve other endpoints later.
    pub(crate) async fn serve_temporarily(&mut self, endpoints: Router) -> Infallible {
        // The service is made once. A `Router` would build all its routes again for every
        // connection.
        let service = TowerToHyperService::new(endpoints.into_service::<Incoming>());
        loop {
            let (stream, place, mut replaced) = self.accept().await;
            let service = service.clone();
            let tls = self.tls.clone();
            tokio::spawn(async move {
                let stream = tokio::select! {
                    biased;
                    stream = tls::accept(tls.as_deref(), stream) => stream,
                    _ = &mut replaced => return,
                };
                let client = match stream {
                    Ok(stream) => ClientConnection::new(stream, place, replaced),
                    Err(error) => return tracing::debug!(%error, "TLS handshake failed"),
                };
                let place = Arc::clone(&client.permit);
                let service = service_fn(move |mut request: hyper::Request<Incoming>| {
                    request.extensions_mut().insert(Arc::clone(&place));
                    service.call(request).map_ok(security_headers::add_defaults)
                });
                let connection = http1::Builder::new()
                    .max_buf_size(HEADER_BYTES_MAX)
                    .serve_connection(TokioIo::new(client), service);
                if let Err(error) = connection.with_upgrades().await {
                    tracing::trace!(%error, "client connection failed");
                }
            });
        }
    }

    async fn accept(&mut self) -> (BoxStream, ConnectionPermit, EvictionSignal) {
        loop {
            match self.listener.accept().await {
                Ok((stream, from)) => {
                    let (place, replaced) = self.connections.acquire(from.ip());
                    return (stream, place, replaced);
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept client connection; will retry");
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}

/// What a connection waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectionState {
    /// The client's next request, or its next message on a WebSocket.
    Idle,
    /// The reply. The client sent something after the last byte was written.
    AwaitingResponse,
}

/// The connection of one client.
pub(crate) struct ClientConnection {
    stream: BoxStream,
    state: ConnectionState,
    timeout: Pin<Box<Sleep>>,
    /// True if the timeout starts again with the next wait.
    reset_timeout: bool,
    /// The timeout while the client reads nothing.
    write_timeout: Option<Pin<Box<Sleep>>>,
    permit: Arc<ConnectionPermit>,
    /// `None` once this connection was evicted for a new one.
    evicted: Option<EvictionSignal>,
}

impl ClientConnection {
    fn new(stream: BoxStream, place: ConnectionPermit, replaced: EvictionSignal) -> Self {
        let timeout = Box::pin(sleep(IDLE_TIMEOUT));
        let state = ConnectionState::Idle;
        let reset_timeout = false;
        let write_timeout = None;
        Self {
            stream,
            state,
            timeout,
            reset_timeout,
            write_timeout,
            permit: Arc::new(place),
            evicted: Some(replaced),
        }
    }

    /// Updates the timeout after a write. Fails if the client read nothing for [`WRITE_TIMEOUT`].
    fn on_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        wrote: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if wrote.is_ready() {
            self.write_timeout = None;
            return wrote;
        }
        let blocked = self.write_timeout.get_or_insert_with(|| Box::pin(sleep(WRITE_TIMEOUT)));
        ready!(blocked.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for ClientConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.evicted.as_mut().is_none_or(|replaced| Pin::new(replaced).poll(cx).is_ready()) {
            self.evicted = None;
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if let Poll::Ready(result) = Pin::new(&mut self.stream).poll_read(cx, buffer) {
            if self.state == ConnectionState::Idle {
                (self.state, self.reset_timeout) = (ConnectionState::AwaitingResponse, true);
            }
            return Poll::Ready(result);
        }
        if std::mem::take(&mut self.reset_timeout) {
            let timeout =
                if self.state == ConnectionState::Idle { IDLE_TIMEOUT } else { RESPONSE_TIMEOUT };
            self.timeout.set(sleep(timeout));
        }
        ready!(self.timeout.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncWrite for ClientConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.stream).poll_write(cx, bytes);
        if wrote.is_ready() && self.state == ConnectionState::AwaitingResponse {
            (self.state, self.reset_timeout) = (ConnectionState::Idle, true);
        }
        self.on_write(cx, wrote)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let wrote = Pin::new(&mut self.stream).poll_flush(cx);
        self.on_write(cx, wrote)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let wrote = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.on_write(cx, wrote)
    }
}
