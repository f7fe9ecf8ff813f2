//! The listener for clients. `connection` serves the requests of each, and `stream` has their
//! timeouts.

mod connection;
mod stream;

use crate::tls::{self, Tls};
use axum::Router;
use forwarding::net;
use forwarding::net::BoxStream;
use forwarding::net::connections::{ConnectionPermit, Connections, EvictionSignal};
use std::sync::Arc;
use std::time::Duration;
use stream::ClientStream;
pub use stream::IDLE_TIMEOUT;
use tokio::time::sleep;

/// The pause after the operating system failed to accept a connection, mostly for lack of file
/// handles.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The listener for clients. It has a limited number of connections. A further one replaces one
/// that no valid token protects.
/// Each request has the `Arc<ConnectionPermit>` of its connection as an extension.
pub struct ClientListener {
    listener: Box<dyn net::Listener>,
    connections: Arc<Connections>,
    tls: Option<Arc<Tls>>,
}

impl ClientListener {
    pub fn new(
        listener: Box<dyn net::Listener>,
        connections_max: usize,
        tls: Option<Arc<Tls>>,
    ) -> Self {
        Self { listener, connections: Connections::new(connections_max), tls }
    }

    /// Serves clients until the future is dropped. Open connections then continue.
    pub async fn serve(mut self, endpoints: Router) {
        match self.serve_temporarily(endpoints).await {}
    }

    /// Like [`Self::serve`], but keeps the listener, so that it can serve other endpoints later.
    pub async fn serve_temporarily(&mut self, endpoints: Router) -> ! {
        loop {
            let (stream, permit, mut evicted) = self.accept().await;
            let endpoints = endpoints.clone();
            let tls = self.tls.clone();
            tokio::spawn(async move {
                let stream = tokio::select! {
                    biased;
                    stream = tls::accept(tls.as_deref(), stream) => stream,
                    _ = &mut evicted => return,
                };
                let client = match stream {
                    Ok(stream) => Box::new(ClientStream::new(stream, permit, evicted)),
                    Err(error) => return tracing::debug!(%error, "TLS handshake failed"),
                };
                if let Err(error) = connection::serve(client, endpoints).await {
                    tracing::trace!(%error, "client connection ended");
                }
            });
        }
    }

    async fn accept(&mut self) -> (BoxStream, ConnectionPermit, EvictionSignal) {
        loop {
            match self.listener.accept().await {
                Ok((stream, from)) => {
                    let (permit, evicted) = self.connections.acquire(from.ip());
                    return (stream, permit, evicted);
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept client connection; will retry");
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}
