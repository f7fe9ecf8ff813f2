//! Serves the requests of one connection, and frees hyper's buffers whenever the connection only
//! waits.
//!
//! hyper keeps two buffers of 8 KiB for as long as it has a connection. A phone's connection nearly
//! always waits: for its next request, or for the next server-sent event. So hyper gets the stream
//! when a request arrives, and loses it when the response is flushed. For server-sent events it
//! writes only the head, and this module writes the chunks.
//!
//! With `hansom bench city --drivers 6000`, this saves 11 % of the memory that the fleet adds to
//! three nodes: 630 MiB against 711, in medians of four and three runs. It saves no CPU.
//!
//! Taking the stream in the middle of a message would let a body pass for a request. So in every
//! unusual case, such as HTTP/1.0, an upgrade or a body that was not read to its end, hyper keeps
//! the connection.

use super::stream::{ClientStream, Progress};
use crate::security_headers;
use axum::Router;
use axum::body::Body;
use axum::http::header::{CONNECTION, CONTENT_TYPE, UPGRADE};
use axum::http::{HeaderValue, Method, Request, Response, Version};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryFutureExt as _, stream};
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::io::{self, Write as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::AsyncWriteExt as _;

/// The longest header of a request, in bytes. A longer one gets status 431.
const HEADER_BYTES_MAX: usize = 64 << 10;
/// Room for the length of a chunk and its two line breaks, in bytes.
const CHUNK_FRAMING_BYTES: usize = 12;

/// Serves requests until the connection ends or becomes a WebSocket.
pub(super) async fn serve(mut client: Box<ClientStream>, endpoints: Router) -> io::Result<()> {
    loop {
        client.read_ahead().await?;
        // On the heap, because the task would keep the room for it while it waits.
        let idle = Box::pin(serve_until_idle(client, endpoints.clone())).await;
        let Some(idle) = idle.map_err(io::Error::other)? else { return Ok(()) };
        client = idle;
        let events = std::mem::take(&mut *client.progress.lock()).events;
        if let Some(events) = events {
            send_events(&mut client, events).await?;
        }
    }
}

/// Lets hyper serve at least one request. Returns the stream, unless it was closed or upgraded.
async fn serve_until_idle(
    client: Box<ClientStream>,
    endpoints: Router,
) -> hyper::Result<Option<Box<ClientStream>>> {
    let permit = Arc::clone(&client.permit);
    let progress = Arc::clone(&client.progress);
    let endpoints = TowerToHyperService::new(endpoints);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(Arc::clone(&permit));
        let is_get = request.method() == Method::GET;
        let request = track_request(request, &progress);
        let progress = Arc::clone(&progress);
        let is_crowded = permit.is_listener_crowded();
        endpoints.call(request).map_ok(move |response| {
            let mut response = security_headers::add_defaults(response);
            let kind = response.headers().get(CONTENT_TYPE);
            let has_events = is_get && kind.is_some_and(|kind| kind == "text/event-stream");
            if is_crowded && !has_events {
                // Idle connections give way to streams. The response to an upgrade has this header
                // already.
                let close = HeaderValue::from_static("close");
                response.headers_mut().entry(CONNECTION).or_insert(close);
            }
            track_response(response, has_events, progress)
        })
    });
    let progress = Arc::clone(&client.progress);
    let mut connection = http1::Builder::new()
        .max_buf_size(HEADER_BYTES_MAX)
        .serve_connection(TokioIo::new(client), service)
        .with_upgrades();
    let is_idle = poll_fn(|cx| match Pin::new(&mut connection).poll(cx) {
        Poll::Pending if progress.lock().is_idle() => Poll::Ready(Ok(true)),
        Poll::Pending => Poll::Pending,
        Poll::Ready(ended) => Poll::Ready(ended.map(|()| false)),
    });
    let is_idle = is_idle.await?;
    Ok(connection.into_parts().filter(|_| is_idle).map(|parts| {
        let mut client = parts.io.into_inner();
        client.put_back(&parts.read_buf);
        client
    }))
}

fn track_request(
    request: Request<Incoming>,
    progress: &Arc<Mutex<Progress>>,
) -> Request<TrackedBody<Incoming>> {
    let mut options = request.headers().get_all(CONNECTION).iter();
    let is_usual = request.version() == Version::HTTP_11
        && request.method() != Method::CONNECT
        && !request.headers().contains_key(UPGRADE)
        && options.all(|option| option.as_bytes().eq_ignore_ascii_case(b"keep-alive"));
    let mut state = progress.lock();
    state.has_request = true;
    state.is_flushed = false;
    state.stays_with_hyper |= !is_usual;
    state.open_bodies += 2; // that of the request, and that of its response
    request.map(|body| TrackedBody { body, progress: Some(Arc::clone(progress)), is_request: true })
}

fn track_response(
    response: Response<Body>,
    has_events: bool,
    progress: Arc<Mutex<Progress>>,
) -> Response<TrackedBody<Body>> {
    let mut state = progress.lock();
    state.stays_with_hyper |= response.headers().contains_key(CONNECTION);
    if has_events && !state.stays_with_hyper && state.open_bodies == 1 {
        state.open_bodies = 0;
        // For a body of unknown length, hyper announces chunks.
        let body = Body::from_stream(stream::pending::<io::Result<Bytes>>());
        return response.map(|events| {
            state.events = Some(events);
            TrackedBody { body, progress: None, is_request: false }
        });
    }
    drop(state);
    response.map(|body| TrackedBody { body, progress: Some(progress), is_request: false })
}

/// Writes a body in the chunked transfer coding (RFC 9112, 7.1). Fails as soon as the client is
/// gone.
async fn send_events(client: &mut ClientStream, events: Body) -> io::Result<()> {
    let mut events = events.into_data_stream();
    loop {
        let event = tokio::select! {
            biased;
            // If the next request has arrived early, only a failed write ends the connection.
            Err(error) = client.read_ahead() => return Err(error),
            event = events.next() => event.transpose().map_err(io::Error::other)?,
        };
        match event {
            Some(event) if event.is_empty() => {}
            Some(event) => write_chunk(client, &event).await?,
            None => return write_chunk(client, &[]).await,
        }
    }
}

/// Writes one chunk. An empty one ends the body.
async fn write_chunk(client: &mut ClientStream, data: &[u8]) -> io::Result<()> {
    let mut chunk = Vec::with_capacity(data.len() + CHUNK_FRAMING_BYTES);
    write!(chunk, "{:X}\r\n", data.len())?;
    chunk.extend_from_slice(data);
    chunk.extend_from_slice(b"\r\n");
    client.write_all(&chunk).await?;
    client.flush().await
}

/// A body that counts in [`Progress::open_bodies`] until it is dropped.
struct TrackedBody<B: HttpBody> {
    body: B,
    progress: Option<Arc<Mutex<Progress>>>,
    is_request: bool,
}

impl<B: HttpBody + Unpin> HttpBody for TrackedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }
    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<B: HttpBody> Drop for TrackedBody<B> {
    fn drop(&mut self) {
        if let Some(progress) = &self.progress {
            let mut state = progress.lock();
            state.open_bodies -= 1;
            state.stays_with_hyper |= self.is_request && !self.body.is_end_stream();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::routing::{get, post};
    use forwarding::net::connections::Connections;
    use proto::quota::Holder;
    use std::net::Ipv4Addr;
    use std::sync::Weak;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
    use tokio::time::{sleep, timeout};

    const ECHO: &str = "POST /echo HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello";
    const EVENTS: &str = "GET /events HTTP/1.1\r\n\r\n";

    struct Client {
        pipe: DuplexStream,
        progress: Weak<Mutex<Progress>>,
    }

    impl Client {
        fn connect(listener: &Arc<Connections>) -> Self {
            let events = async || {
                let events = stream::iter([0, 5]).then(|seconds| async move {
                    sleep(Duration::from_secs(seconds)).await;
                    io::Result::Ok("data: event\n\n")
                });
                ([(CONTENT_TYPE, "text/event-stream")], Body::from_stream(events))
            };
            let endpoints = Router::new()
                .route("/echo", post(async |body: String| body))
                .route("/events", get(events));
            // A response does not fit, so each one is flushed in parts.
            let (pipe, far_end) = duplex(128);
            let (permit, evicted) = listener.acquire(Ipv4Addr::LOCALHOST.into());
            let stream = Box::new(ClientStream::new(Box::new(far_end), permit, evicted));
            let progress = Arc::downgrade(&stream.progress);
            let task = serve(stream, endpoints);
            assert!(size_of_val(&task) <= 512, "{} bytes", size_of_val(&task));
            tokio::spawn(task);
            Self { pipe, progress }
        }

        /// Sends bytes, and returns all that arrives within a second.
        async fn exchange(&mut self, sent: &str) -> String {
            let _closed = self.pipe.write_all(sent.as_bytes()).await;
            let mut received = Vec::new();
            let _open = timeout(Duration::from_secs(1), self.pipe.read_to_end(&mut received)).await;
            String::from_utf8(received).unwrap()
        }

        fn is_open_without_buffers(&self) -> bool {
            self.progress.strong_count() == 1
        }

        fn is_closed(&self) -> bool {
            self.progress.strong_count() == 0
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pipelined_requests_are_served_wherever_they_are_split_and_leave_no_buffers() {
        let mut client = Client::connect(&Connections::new(8));
        let requests = ECHO.repeat(2);
        for at in 0..requests.len() {
            let (first, rest) = requests.split_at(at);
            let responses = client.exchange(first).await + &client.exchange(rest).await;
            assert_eq!(responses.matches("\r\n\r\nhello").count(), 2, "{at}: {responses}");
            assert!(client.is_open_without_buffers(), "{at}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn events_need_no_buffers_and_their_connection_serves_the_next_request() {
        let mut client = Client::connect(&Connections::new(8));
        let begin = client.exchange(EVENTS).await;
        assert!(begin.contains("transfer-encoding: chunked"), "{begin}");
        assert!(begin.ends_with("\r\n\r\nD\r\ndata: event\n\n\r\n"), "{begin}");
        assert!(client.is_open_without_buffers());
        assert_eq!(client.exchange(ECHO).await, "");
        sleep(Duration::from_secs(5)).await;
        let rest = client.exchange("").await;
        assert!(rest.starts_with("D\r\ndata: event\n\n\r\n0\r\n\r\nHTTP/1.1 200"), "{rest}");

        client.exchange(EVENTS).await;
        client.pipe.shutdown().await.unwrap();
        client.exchange("").await;
        assert!(client.is_closed(), "the node does not wait for the next event");
    }

    #[tokio::test(start_paused = true)]
    async fn an_unread_body_or_what_follows_the_last_request_is_never_served() {
        for head in [
            format!("POST /nowhere HTTP/1.1\r\ncontent-length: {}\r\n\r\n", ECHO.len()),
            format!("GET /events HTTP/1.1\r\ncontent-length: {}\r\n\r\n", ECHO.len()),
            "POST /nowhere HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\nFF\r\n".to_owned(),
            "GET /events HTTP/1.1\r\nconnection: close\r\n\r\n".to_owned(),
            "GET /events HTTP/1.0\r\n\r\n".to_owned(),
        ] {
            let mut client = Client::connect(&Connections::new(8));
            assert!(client.exchange(&head).await.starts_with("HTTP/1."), "{head}");
            sleep(Duration::from_secs(5)).await;
            assert!(!client.exchange(ECHO).await.contains("hello"), "{head}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowded_listener_keeps_streams_but_no_idle_connections() {
        let listener = Connections::new(256);
        let others: Vec<_> =
            (0..230).map(|_| listener.acquire(Ipv4Addr::LOCALHOST.into())).collect();
        for (id, (permit, _)) in (1..).zip(&others) {
            let rider = proto::record::people::party::Party::Rider(proto::RiderId::from_raw(id));
            permit.mark_authenticated(Holder::person(rider));
        }
        let (mut poller, mut follower) = (Client::connect(&listener), Client::connect(&listener));
        assert!(poller.exchange(ECHO).await.ends_with("hello") && poller.is_closed());
        follower.exchange(EVENTS).await;
        assert!(follower.is_open_without_buffers());
    }
}
