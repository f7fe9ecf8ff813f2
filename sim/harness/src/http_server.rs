//! A small HTTP/1 server for services outside the cluster that a run emulates, such as the payment
//! provider. A handler may lose its response. Then the connection is closed.

use axum::body::Body;
use axum::http::Response;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Maximum number of connections. Each node has at most 64 for pushes, 64 for SMS, and some dozens
/// for other services.
const CONNECTIONS_MAX: usize = 1_024;
/// The pause after the system could not accept a connection.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// How long a connection without a response stays open. Clients give up earlier.
pub(crate) const HANG_DURATION: Duration = Duration::from_secs(60);

/// The caller gets no response.
#[derive(Debug, thiserror::Error)]
#[error("the response is lost")]
pub struct ResponseDropped;

/// Serves requests until it is dropped. All connections end with it.
pub async fn serve<H, A>(listener: TcpListener, handle: H)
where
    H: Fn(hyper::Request<Incoming>) -> A + Clone + Send + 'static,
    A: Future<Output = Result<Response<Body>, ResponseDropped>> + Send + 'static,
{
    let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    // The semaphore is never closed.
    while let Ok(permit) = Arc::clone(&room).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let service = service_fn(handle.clone());
        connections.spawn(async move {
            let http = http1::Builder::new();
            // An error is a lost response, or a client that has gone.
            let _ended = http.serve_connection(TokioIo::new(stream), service).await;
            drop(permit);
        });
        while connections.try_join_next().is_some() {}
    }
}
