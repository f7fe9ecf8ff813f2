//! The connection of one gateway, from HELLO to its end.

use super::EdgeDeps;
use crate::positions::edge::frames::FrameHandler;
use crate::positions::edge::limits::{ConnectionLimits, EdgePermit};
use crate::positions::frames::refusal;
use forwarding::net::BoxStream;
use http_server::auth::Identity;
use http_server::{Principal, gate};
use proto::code::Refusal;
use proto::edge::{
    self, BadFrame, CONNECTION_FRAME_NUMBER, Frame, FrameBuffer, HELLO_MAX, Hello, Kind, Refused,
    Welcome,
};
use proto::{Code, NodeId};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// How long a client may take to send HELLO.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// How many frames a client should have outstanding. With 64 pings each, half a million pings per
/// second fill this many in 30 ms. A client that exceeds it is read more slowly, without other
/// consequences.
const FRAMES_IN_FLIGHT_MAX: u32 = 256;
/// The shortest interval between checks that the token is still valid and that this node still
/// serves.
const TOKEN_CHECK_INTERVAL_MS: u64 = 1_000;
/// Responses are written when they reach this many bytes, even if more frames are available.
const FLUSH_THRESHOLD_BYTES: usize = 64 << 10;
/// How long writing the responses may take.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a refused client may take to read the refusal. If the connection was closed at once,
/// the operating system could discard the refusal because of data that the client still sends.
const CLOSE_LINGER: Duration = Duration::from_secs(1);

/// Why a connection ends.
#[derive(Debug)]
enum CloseReason {
    /// The client has disconnected, or does not read.
    Disconnected,
    /// This node closes the connection.
    Refused(Refusal),
}

impl From<Refusal> for CloseReason {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<BadFrame> for CloseReason {
    fn from(bad: BadFrame) -> Self {
        Self::Refused(Refusal::new(bad.code(), bad.to_string()))
    }
}

struct Connection {
    stream: BoxStream,
    from: SocketAddr,
    intake: FrameBuffer,
}

pub(super) struct ClientConnection {
    connection: Connection,
    caller: Principal,
    _permit: EdgePermit,
}

/// Performs the handshake: accepts or refuses the client. The error is the outcome for the metrics.
pub(super) async fn handshake(
    stream: BoxStream,
    from: SocketAddr,
    deps: &Arc<EdgeDeps>,
    limits: &Arc<ConnectionLimits>,
) -> Result<ClientConnection, &'static str> {
    let mut connection = Connection { stream, from, intake: FrameBuffer::up_to(HELLO_MAX) };
    match connection.welcome(deps, limits).await {
        Ok((caller, permit)) => Ok(ClientConnection { connection, caller, _permit: permit }),
        Err(CloseReason::Disconnected) => Err("GONE"),
        Err(CloseReason::Refused(refusal)) => {
            connection.reject(&refusal).await;
            Err(refusal.code.as_str())
        }
    }
}

impl ClientConnection {
    /// Serves the client until the connection ends.
    pub(super) async fn serve(mut self, deps: &Arc<EdgeDeps>) {
        self.connection.intake.raise_limit();
        let mut handler = FrameHandler::new(deps, self.caller);
        if let Err(CloseReason::Refused(refusal)) = self.connection.serve_frames(&mut handler).await
        {
            self.connection.reject(&refusal).await;
        }
    }
}

impl Connection {
    /// Waits for HELLO and responds to it.
    async fn welcome(
        &mut self,
        deps: &Arc<EdgeDeps>,
        limits: &Arc<ConnectionLimits>,
    ) -> Result<(Principal, EdgePermit), CloseReason> {
        let late =
            || Refusal::new(Code::BadRequest, format!("no HELLO within {HELLO_TIMEOUT:?}")).into();
        let (number, caller) =
            timeout(HELLO_TIMEOUT, self.hello(deps)).await.unwrap_or_else(|_| Err(late()))?;
        let permit = limits.try_acquire(caller.identity(), caller.holder())?;
        let mut response = Vec::new();
        welcome(deps.node, caller.identity()).put(number, &mut response);
        self.write(&mut response).await?;
        Ok((caller, permit))
    }

    async fn hello(&mut self, deps: &Arc<EdgeDeps>) -> Result<(u32, Principal), CloseReason> {
        loop {
            if let Some(frame) = self.intake.take()? {
                return Ok((frame.number, admit(deps, &frame).await?));
            }
            self.read().await?;
        }
    }

    async fn serve_frames(&mut self, handler: &mut FrameHandler) -> Result<(), CloseReason> {
        let idle_ms = handler.deps.idle_timeout_ms;
        let mut now = handler.deps.clock.mono();
        let mut heard = now;
        let mut checked = now;
        loop {
            // Respond before the first read, because frames may have arrived together with HELLO.
            if self.respond(handler).await? {
                heard = now;
            } else if now.since(heard) >= idle_ms {
                let detail = format!("no frame was accepted for {idle_ms} ms");
                return Err(Refusal::new(Code::BadRequest, detail).into());
            }
            let reading =
                timeout(Duration::from_millis(TOKEN_CHECK_INTERVAL_MS), self.read()).await;
            if let Ok(read) = reading {
                read?;
            }
            now = handler.deps.clock.mono();
            if now.since(checked) >= TOKEN_CHECK_INTERVAL_MS {
                handler.check()?;
                checked = now;
            }
        }
    }

    /// Responds to all complete frames. Returns true if at least one was accepted. A refused frame
    /// does not count as activity.
    async fn respond(&mut self, handler: &mut FrameHandler) -> Result<bool, CloseReason> {
        let now = handler.deps.clock.wall();
        let mut any = false;
        loop {
            let end = match self.intake.take() {
                Ok(Some(frame)) => {
                    any |= handler.handle_frame(&frame, now).await;
                    None
                }
                Ok(None) => Some(Ok(any)),
                Err(bad) => Some(Err(bad.into())),
            };
            if end.is_some() {
                // Frames before a bad one get their responses in any case.
                handler.flush_batch().await;
            }
            if handler.responses.len() >= FLUSH_THRESHOLD_BYTES || end.is_some() {
                self.write(&mut handler.responses).await?;
            }
            if let Some(end) = end {
                return end;
            }
        }
    }

    async fn read(&mut self) -> Result<(), CloseReason> {
        match self.stream.read(self.intake.room()).await {
            Ok(0) | Err(_) => Err(CloseReason::Disconnected),
            Ok(bytes) => {
                self.intake.filled(bytes);
                Ok(())
            }
        }
    }

    /// Writes the bytes and clears the buffer.
    async fn write(&mut self, bytes: &mut Vec<u8>) -> Result<(), CloseReason> {
        if bytes.is_empty() {
            return Ok(());
        }
        let writing = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await // TLS has a buffer
        };
        let written = timeout(WRITE_TIMEOUT, writing).await;
        bytes.clear();
        match written {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(CloseReason::Disconnected),
        }
    }

    /// Sends the reason for closing the connection, and gives the client time to read it.
    async fn reject(&mut self, refusal: &Refusal) {
        let Refusal { code, detail, .. } = refusal;
        tracing::debug!(
            remote_address = %self.from, %code, detail,
            "rejected edge gateway connection"
        );
        let mut last = Vec::new();
        Refused::of(refusal).put(CONNECTION_FRAME_NUMBER, &mut last);
        let _ = timeout(CLOSE_LINGER, async {
            if self.write(&mut last).await.is_ok() && self.stream.shutdown().await.is_ok() {
                let mut ignored = [0; 4_096];
                while matches!(self.stream.read(&mut ignored).await, Ok(1..)) {}
            }
        })
        .await;
    }
}

fn welcome(node: NodeId, identity: Identity) -> Welcome {
    let pings_max = if identity.acts_for_others() {
        u32::try_from(edge::PINGS_MAX).unwrap_or(u32::MAX)
    } else {
        http_server::PINGS_MAX
    };
    Welcome { node, pings_max, pending_max: FRAMES_IN_FLIGHT_MAX }
}

/// Authenticates the client that sent HELLO.
async fn admit(deps: &Arc<EdgeDeps>, frame: &Frame<'_>) -> Result<Principal, Refusal> {
    if frame.kind().map_err(refusal)? != Kind::Hello {
        return Err(Refusal::new(Code::BadRequest, "the first frame must be HELLO"));
    }
    let Hello { version, token } = Hello::get(frame.body).map_err(refusal)?;
    if version == 0 {
        return Err(Refusal::new(Code::BadPeer, "there is no version 0"));
    }
    deps.http.host.check_serving().map_err(|why| Refusal::new(Code::NotReady, why))?;
    let token = (!token.is_empty()).then_some(token);
    gate::authenticate(&deps.http, token).await.map_err(|problem| problem.refusal)
}
