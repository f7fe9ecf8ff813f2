//! The connection of an edge gateway. It sends positions and searches for nearby drivers, in the
//! frames of [`proto::edge`].
//!
//! [`EdgeClient`] sends one request at a time. After [`EdgeClient::split`], it sends without
//! waiting for responses, as many frames as the node allows. Gateways forward the positions of many
//! drivers this way.
//!
//! A broken connection does not reconnect. After any error except [`EdgeError::Refused`] for one
//! frame, connect again, to this node or another, and send the newest positions.
//!
//! ```no_run
//! use api::client::edge::{EdgeClient, EdgeError};
//! use proto::record::positions::cell::Ping;
//!
//! async fn pass_on(pings: &[Ping]) -> Result<u32, EdgeError> {
//!     let mut edge = EdgeClient::connect("10.0.0.1:7201", None).await?;
//!     Ok(edge.pings(pings).await?.applied)
//! }
//! ```

use proto::edge::{
    self, BadBody, BadFrame, CONNECTION_FRAME_NUMBER, Found, FrameBuffer, Hello, Kind, Near,
    Pinged, Refused, VERSION, Welcome,
};
use proto::record::positions::cell::{Ping, PingCounts};
use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::sync::{Semaphore, TryAcquireError};
use tokio::time::timeout;

/// How long it may take to connect and receive the node's welcome.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one response may take. A node waits up to a second for an owner. It waits for several
/// owners in a row if many frames are ahead of this one. A node that takes or sends nothing for so
/// long is down. The operating system would detect it after a quarter of an hour.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Queued frames are written when they reach this size, in bytes.
const QUEUE_BYTES: usize = 64 << 10;
/// Maximum number of frames in flight, even if a node allows more.
const PENDING_MAX: u32 = 65_536;

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
pub enum EdgeError {
    /// The connection could not be opened, or broke.
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    /// The node refused this frame, or the connection.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The received bytes are not a frame.
    #[error(transparent)]
    BadFrame(#[from] BadFrame),
    /// The received frame has an invalid body.
    #[error(transparent)]
    BadBody(#[from] BadBody),
    /// The node closed the connection.
    #[error("the node closed the connection")]
    Closed,
    /// The node did not respond in time.
    #[error("the node did not respond in time")]
    Timeout,
    /// The caller passed more pings or frames at once than the node accepts; nothing was sent.
    #[error("{0} at once exceed the limit of the node; nothing was sent")]
    TooMany(usize),
}

/// The response of a node to a frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The result of pings.
    Pinged(PingCounts),
    /// The drivers that a search found.
    Found(Found),
    /// A refusal; nothing of that frame was executed.
    Refused(Refused),
}

/// The two directions of a connection, with or without TLS.
trait ReadHalf: AsyncRead + Debug + Send + Sync + Unpin {}
impl<T: AsyncRead + Debug + Send + Sync + Unpin> ReadHalf for T {}
trait WriteHalf: AsyncWrite + Debug + Send + Sync + Unpin {}
impl<T: AsyncWrite + Debug + Send + Sync + Unpin> WriteHalf for T {}

/// A connection that sends one request at a time.
#[derive(Debug)]
pub struct EdgeClient {
    sender: EdgeSender,
    receiver: EdgeReceiver,
    welcome: Welcome,
}

impl EdgeClient {
    /// Connects to the edge port of a node. Pass a token if the cluster requires one.
    pub async fn connect(to: impl ToSocketAddrs, token: Option<&str>) -> Result<Self, EdgeError> {
        let connecting = async {
            let stream = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            let (read, write) = stream.into_split();
            Self::open(Box::new(read), Box::new(write), token.unwrap_or_default()).await
        };
        timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| EdgeError::Timeout)?
    }

    /// Connects over an open stream, such as one of `tokio-rustls` to a node with TLS.
    pub async fn over<S>(stream: S, token: Option<&str>) -> Result<Self, EdgeError>
    where
        S: AsyncRead + AsyncWrite + Debug + Send + Sync + 'static,
    {
        let (read, write) = tokio::io::split(stream);
        let opening = Self::open(Box::new(read), Box::new(write), token.unwrap_or_default());
        timeout(CONNECT_TIMEOUT, opening).await.map_err(|_| EdgeError::Timeout)?
    }

    async fn open(
        read: Box<dyn ReadHalf>,
        mut write: Box<dyn WriteHalf>,
        token: &str,
    ) -> Result<Self, EdgeError> {
        let mut hello = Vec::new();
        Hello { version: u16::from(VERSION), token }.put(0, &mut hello);
        write.write_all(&hello).await?;
        write.flush().await?;
        let room = Arc::new(Semaphore::new(0));
        let mut receiver =
            EdgeReceiver { read, buffer: FrameBuffer::default(), permits: room, permits_max: 0 };
        let welcome = receiver.welcome().await?;
        let pending_max = welcome.pending_max.clamp(1, PENDING_MAX);
        receiver.permits_max = usize::try_from(pending_max).unwrap_or(1);
        receiver.permits.add_permits(receiver.permits_max);
        let room = Arc::clone(&receiver.permits);
        let pings_max = usize::try_from(welcome.pings_max).unwrap_or(0).min(edge::PINGS_MAX);
        let queue = Vec::new();
        let sender = EdgeSender { write, permits: room, queue, next: 1, pings_max, pending_max };
        Ok(Self { sender, receiver, welcome })
    }

    /// Returns the node's welcome, with its limits.
    pub const fn welcome(&self) -> Welcome {
        self.welcome
    }
    /// Splits the connection into sender and receiver, so that many frames can be in flight at
    /// once.
    pub fn split(self) -> (EdgeSender, EdgeReceiver) {
        (self.sender, self.receiver)
    }
    /// Reports positions, and waits until searches can find them.
    pub async fn pings(&mut self, pings: &[Ping]) -> Result<PingCounts, EdgeError> {
        self.make_room().await?;
        let number = self.sender.send(pings).await?;
        match self.await_response(number).await? {
            Response::Pinged(counts) => Ok(counts),
            Response::Found(_) => Err(BadBody::Kind(Kind::Found as u8).into()),
            Response::Refused(refused) => Err(refused.into()),
        }
    }
    /// Searches for nearby drivers.
    pub async fn near(&mut self, near: &Near) -> Result<Found, EdgeError> {
        self.make_room().await?;
        let number = self.sender.near(near).await?;
        match self.await_response(number).await? {
            Response::Found(found) => Ok(found),
            Response::Pinged(_) => Err(BadBody::Kind(Kind::Pinged as u8).into()),
            Response::Refused(refused) => Err(refused.into()),
        }
    }

    /// Receives responses to requests whose callers gave up, if there is no room for another
    /// request. The sender waits for room, and nobody else receives.
    async fn make_room(&mut self) -> Result<(), EdgeError> {
        let receiving = timeout(RESPONSE_TIMEOUT, async {
            self.sender.flush().await?;
            while self.sender.permits.available_permits() == 0 {
                self.receiver.next().await?;
            }
            Ok(())
        });
        receiving.await.map_err(|_| EdgeError::Timeout)?
    }

    async fn await_response(&mut self, number: u32) -> Result<Response, EdgeError> {
        let responding = timeout(RESPONSE_TIMEOUT, async {
            loop {
                let (of, response) = self.receiver.next().await?;
                // A response with another number belongs to a request whose caller gave up.
                if of == number {
                    return Ok(response);
                }
            }
        });
        responding.await.map_err(|_| EdgeError::Timeout)?
    }
}

/// The sending half of a connection.
#[derive(Debug)]
pub struct EdgeSender {
    write: Box<dyn WriteHalf>,
    /// One permit for each frame that may still be sent. The receiver returns permits.
    permits: Arc<Semaphore>,
    /// Frames that were not written yet.
    queue: Vec<u8>,
    next: u32,
    pings_max: usize,
    pending_max: u32,
}

impl EdgeSender {
    /// Sends positions and returns the frame's number. Waits while too many frames are in flight,
    /// so another task must receive meanwhile.
    pub async fn send(&mut self, pings: &[Ping]) -> Result<u32, EdgeError> {
        let number = self.queue(pings).await?;
        self.flush().await?;
        Ok(number)
    }
    /// Queues positions without writing them at once. Several frames are written together, by
    /// [`flush`](Self::flush) or when they reach some 64 KiB.
    pub async fn queue(&mut self, pings: &[Ping]) -> Result<u32, EdgeError> {
        if pings.len() > self.pings_max {
            return Err(EdgeError::TooMany(pings.len()));
        }
        let number = self.number().await?;
        edge::put_pings(number, pings, &mut self.queue);
        if self.queue.len() >= QUEUE_BYTES {
            self.flush().await?;
        }
        Ok(number)
    }
    /// Searches for nearby drivers and returns the frame's number.
    pub async fn near(&mut self, near: &Near) -> Result<u32, EdgeError> {
        let number = self.number().await?;
        near.put(number, &mut self.queue);
        self.flush().await?;
        Ok(number)
    }
    /// Sends `count` encoded frames in one write. The caller chooses their numbers.
    pub async fn send_encoded(&mut self, frames: &[u8], count: u32) -> Result<(), EdgeError> {
        if count > self.pending_max {
            return Err(EdgeError::TooMany(usize::try_from(count).unwrap_or(usize::MAX)));
        }
        self.make_room(count).await?;
        self.queue.extend_from_slice(frames);
        self.flush().await
    }
    /// Writes the queued frames. If the future is dropped, the next write sends the rest. Fails if
    /// the node takes nothing for ten seconds.
    pub async fn flush(&mut self) -> Result<(), EdgeError> {
        while !self.queue.is_empty() {
            let writing = timeout(RESPONSE_TIMEOUT, self.write.write(&self.queue));
            let written = writing.await.map_err(|_| EdgeError::Timeout)??;
            if written == 0 {
                return Err(EdgeError::Closed);
            }
            self.queue.drain(..written);
        }
        Ok(timeout(RESPONSE_TIMEOUT, self.write.flush())
            .await
            .map_err(|_| EdgeError::Timeout)??)
    }

    async fn number(&mut self) -> Result<u32, EdgeError> {
        self.make_room(1).await?;
        let number = self.next;
        self.next = match number.wrapping_add(1) {
            CONNECTION_FRAME_NUMBER => 0,
            next => next,
        };
        Ok(number)
    }

    async fn make_room(&mut self, count: u32) -> Result<(), EdgeError> {
        match self.permits.try_acquire_many(count) {
            Ok(permits) => {
                permits.forget();
                return Ok(());
            }
            Err(TryAcquireError::Closed) => return Err(EdgeError::Closed),
            Err(TryAcquireError::NoPermits) => {}
        }
        // The missing responses may be those to the queued frames.
        self.flush().await?;
        self.permits.acquire_many(count).await.map_err(|_| EdgeError::Closed)?.forget();
        Ok(())
    }
}

/// The receiving half of a connection.
#[derive(Debug)]
pub struct EdgeReceiver {
    read: Box<dyn ReadHalf>,
    buffer: FrameBuffer,
    permits: Arc<Semaphore>,
    /// The number of permits if no frame is in flight.
    permits_max: usize,
}

impl EdgeReceiver {
    /// Returns the next response and the number of its frame. Responses arrive in the order of the
    /// frames. Waits until there is one. Fails if nothing arrives for ten seconds although frames
    /// are in flight, or queued. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<(u32, Response), EdgeError> {
        loop {
            if let Some(frame) = self.buffer.take()? {
                let number = frame.number;
                let response = match frame.kind()? {
                    Kind::Pinged => Response::Pinged(Pinged::get(frame.body)?.0),
                    Kind::Found => Response::Found(Found::get(frame.body)?),
                    Kind::Refused => Response::Refused(Refused::get(frame.body)?),
                    Kind::Hello | Kind::Welcome | Kind::Pings | Kind::Near => {
                        return Err(BadBody::Kind(frame.kind_byte).into());
                    }
                };
                if let Response::Refused(refused) = &response
                    && number == CONNECTION_FRAME_NUMBER
                {
                    return Err(refused.clone().into());
                }
                self.permits.add_permits(1);
                return Ok((number, response));
            }
            let is_owed = self.permits.available_permits() < self.permits_max;
            match timeout(RESPONSE_TIMEOUT, self.read()).await {
                Ok(read) => read?,
                Err(_) if is_owed => return Err(EdgeError::Timeout),
                Err(_) => {} // frames that were sent meanwhile have the same time
            }
        }
    }

    async fn welcome(&mut self) -> Result<Welcome, EdgeError> {
        loop {
            if let Some(frame) = self.buffer.take()? {
                return match frame.kind()? {
                    Kind::Welcome => Ok(Welcome::get(frame.body)?),
                    Kind::Refused => Err(Refused::get(frame.body)?.into()),
                    Kind::Hello | Kind::Pings | Kind::Pinged | Kind::Near | Kind::Found => {
                        Err(BadBody::Kind(frame.kind_byte).into())
                    }
                };
            }
            self.read().await?;
        }
    }

    async fn read(&mut self) -> Result<(), EdgeError> {
        match self.read.read(self.buffer.room()).await? {
            0 => Err(EdgeError::Closed),
            bytes => {
                self.buffer.filled(bytes);
                Ok(())
            }
        }
    }
}

impl Drop for EdgeReceiver {
    fn drop(&mut self) {
        // Without this, a waiting sender would never return.
        self.permits.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::{DriverId, NodeId};
    use proto::units::{Point, WallMs};
    use tokio::net::TcpListener;

    /// Connects a client to a node that has sent its welcome and reads nothing yet.
    async fn connected(pending_max: u32) -> (EdgeClient, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = listener.local_addr().unwrap();
        let welcoming = async {
            let (mut node, _) = listener.accept().await.unwrap();
            let mut welcome = Vec::new();
            Welcome { node: NodeId(1), pings_max: 4_096, pending_max }.put(0, &mut welcome);
            node.write_all(&welcome).await.unwrap();
            node
        };
        let (edge, node) = tokio::join!(EdgeClient::connect(to, None), welcoming);
        (edge.unwrap(), node)
    }

    #[tokio::test]
    async fn the_next_write_continues_one_that_was_given_up() {
        let (client, mut node) = connected(PENDING_MAX).await;
        let (mut sender, receiver) = client.split();
        let ping = Ping {
            driver: DriverId::from_raw(7),
            point: Point::from_e7(407_500_000, -739_800_000).unwrap(),
            heading_deg: 90,
            speed_cms: 1_000,
            accuracy_m: 5,
            at: WallMs(1_700_000_000_000),
            fix_age_ms: 0,
            from_tracker: false,
        };
        let pings = vec![ping; edge::PINGS_MAX];
        // As nobody reads, one of these writes stops in the middle of its frame.
        while let Ok(sent) = timeout(Duration::from_millis(100), sender.send(&pings)).await {
            sent.unwrap();
        }
        let reading = tokio::spawn(async move {
            let mut intake = FrameBuffer::default();
            let mut numbers = Vec::new();
            loop {
                while let Some(frame) = intake.take().unwrap() {
                    numbers.push(frame.number);
                }
                match node.read(intake.room()).await.unwrap() {
                    0 => return numbers,
                    bytes => intake.filled(bytes),
                }
            }
        });
        let last = sender.send(&[]).await.unwrap();
        drop((sender, receiver));
        // The first frame is the HELLO.
        assert_eq!(reading.await.unwrap(), (0..=last).collect::<Vec<_>>());
    }

    /// A machine that loses its power or its network closes no connection.
    #[tokio::test]
    async fn a_gateway_detects_that_its_node_is_down() {
        let minute = Duration::from_secs(60);
        let (client, _node) = connected(PENDING_MAX).await;
        let (mut sender, mut receiver) = client.split();
        tokio::time::pause();
        assert!(timeout(minute, receiver.next()).await.is_err(), "no response is missing");
        sender.send(&[]).await.unwrap();
        let missing = timeout(minute, receiver.next()).await.expect("it gives up");
        assert!(matches!(missing, Err(EdgeError::Timeout)), "{missing:?}");
        // Nobody reads, so the buffers of the operating system fill up.
        let frames = vec![0; 1 << 20];
        let filling = async {
            loop {
                if let Err(error) = sender.send_encoded(&frames, 1).await {
                    return error;
                }
            }
        };
        let full = timeout(minute, filling).await.expect("it gives up");
        assert!(matches!(full, EdgeError::Timeout), "{full}");
    }

    #[tokio::test]
    async fn requests_that_were_given_up_do_not_block_the_next_one() {
        let (mut client, mut node) = connected(1).await;
        let given_up = timeout(Duration::from_millis(10), client.pings(&[])).await;
        assert!(given_up.is_err(), "{given_up:?}");
        let counts = PingCounts { applied: 1, ..PingCounts::default() };
        let mut responses = Vec::new();
        Pinged(PingCounts::default()).put(1, &mut responses);
        Pinged(counts).put(2, &mut responses);
        node.write_all(&responses).await.unwrap();
        let response = timeout(Duration::from_secs(5), client.pings(&[])).await;
        assert_eq!(response.expect("the connection has room again").unwrap(), counts);
    }
}
