//! The byte stream of one client, with its timeouts and its eviction.

use axum::body::Body;
use bytes::{Buf as _, Bytes};
use forwarding::net::BoxStream;
use forwarding::net::connections::{ConnectionPermit, EvictionSignal};
use parking_lot::Mutex;
use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A connection without data from the client is closed after this time, be it idle or half-open.
/// Phones on a WebSocket send a message every second.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// Timeout from the first byte of a request to the first byte of its reply. A request may take
/// ten seconds, including its body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a client that reads nothing.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The most bytes that are read ahead. Most requests fit, and so take one system call.
const READ_AHEAD_BYTES: usize = 8 << 10;

/// How far hyper is with the requests that it has read since it got the stream.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) has_request: bool,
    /// The bodies of requests and responses that are not finished, or not yet begun.
    pub(super) open_bodies: usize,
    /// True if the stream was flushed after the last body, and nothing was written since.
    pub(super) is_flushed: bool,
    /// True if only hyper knows where the next request begins, or whether there may be one.
    pub(super) stays_with_hyper: bool,
    /// The server-sent events that must follow the head that hyper writes.
    pub(super) events: Option<Body>,
}

impl Progress {
    /// Returns true if the stream can be taken from hyper.
    pub(super) const fn is_idle(&self) -> bool {
        self.has_request && self.is_flushed && !self.stays_with_hyper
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

/// The stream of one client.
pub(super) struct ClientStream {
    stream: BoxStream,
    state: ConnectionState,
    timeout: Pin<Box<Sleep>>,
    /// True if the timeout starts again with the next wait.
    reset_timeout: bool,
    /// The timeout while the client reads nothing.
    write_timeout: Option<Pin<Box<Sleep>>>,
    /// Bytes that were read ahead. The next read returns them first.
    unread: Bytes,
    pub(super) progress: Arc<Mutex<Progress>>,
    pub(super) permit: Arc<ConnectionPermit>,
    /// `None` once this connection was evicted for a new one.
    evicted: Option<EvictionSignal>,
}

impl ClientStream {
    pub(super) fn new(
        stream: BoxStream,
        permit: ConnectionPermit,
        evicted: EvictionSignal,
    ) -> Self {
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
            unread: Bytes::new(),
            progress: Arc::default(),
            permit: Arc::new(permit),
            evicted: Some(evicted),
        }
    }

    /// Waits until there are bytes to read, and holds no buffer meanwhile. Fails at the end of the
    /// stream. The future may be dropped at its await.
    pub(super) async fn read_ahead(&mut self) -> io::Result<()> {
        poll_fn(|cx| {
            if self.unread.is_empty() {
                let mut space = [MaybeUninit::uninit(); READ_AHEAD_BYTES];
                let mut buffer = ReadBuf::uninit(&mut space);
                ready!(Pin::new(&mut *self).poll_read(cx, &mut buffer))?;
                if buffer.filled().is_empty() {
                    return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
                }
                self.put_back(buffer.filled());
            }
            Poll::Ready(Ok(()))
        })
        .await
    }

    /// Makes the next read begin with these bytes.
    pub(super) fn put_back(&mut self, bytes: &[u8]) {
        self.unread = [bytes, &self.unread].concat().into();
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

impl AsyncRead for ClientStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.evicted.as_mut().is_none_or(|evicted| Pin::new(evicted).poll(cx).is_ready()) {
            self.evicted = None;
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if !self.unread.is_empty() {
            let count = self.unread.len().min(buffer.remaining());
            buffer.put_slice(&self.unread[..count]);
            self.unread.advance(count);
            if self.unread.is_empty() {
                self.unread = Bytes::new(); // frees the allocation
            }
            return Poll::Ready(Ok(()));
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

impl AsyncWrite for ClientStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.progress.lock().is_flushed = false;
        let wrote = Pin::new(&mut self.stream).poll_write(cx, bytes);
        if wrote.is_ready() && self.state == ConnectionState::AwaitingResponse {
            (self.state, self.reset_timeout) = (ConnectionState::Idle, true);
        }
        self.on_write(cx, wrote)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let wrote = Pin::new(&mut self.stream).poll_flush(cx);
        // hyper flushes the stream only after it has written all of its own buffer.
        let mut progress = self.progress.lock();
        progress.is_flushed = wrote.is_ready() && progress.open_bodies == 0;
        drop(progress);
        self.on_write(cx, wrote)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.progress.lock().stays_with_hyper = true;
        let wrote = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.on_write(cx, wrote)
    }
}
