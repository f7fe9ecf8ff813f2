//! The protocol of edge gateways for benchmarks: the handshake, and the checks of responses.
//! `proto` defines the frames.

use super::BenchError;
use proto::edge::{CONNECTION_FRAME_NUMBER, Frame, Hello, Kind, Refused, VERSION, Welcome};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Timeout for the WELCOME of a node.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a connection and does the handshake. Also returns how many frames may be in flight.
pub(super) async fn open(at: SocketAddr) -> Result<(TcpStream, usize), BenchError> {
    let broken = |source| BenchError::System { what: format!("reach {at}"), source };
    let mut stream = TcpStream::connect(at).await.map_err(broken)?;
    stream.set_nodelay(true).map_err(broken)?;
    let mut hello = Vec::new();
    Hello { version: VERSION.into(), token: "" }.put(0, &mut hello);
    stream.write_all(&hello).await.map_err(broken)?;
    let welcomed = async {
        let mut received = Vec::new();
        loop {
            if stream.read_buf(&mut received).await.map_err(broken)? == 0 {
                return Err(BenchError::Protocol(format!("{at} closed the connection")));
            }
            if let Some(frame) = parse_frame(&received)? {
                let (_, body) = read_response(&frame, Kind::Welcome)?;
                let welcome = Welcome::get(body).map_err(protocol_error)?;
                return Ok(usize::try_from(welcome.pending_max).unwrap_or(usize::MAX));
            }
        }
    };
    let welcomed = tokio::time::timeout(HANDSHAKE_TIMEOUT, welcomed).await;
    let pending = welcomed.map_err(|_| BenchError::Protocol(format!("{at} sent no WELCOME")))??;
    Ok((stream, pending))
}

/// Returns the first frame in `heard`. `None` if it is incomplete.
pub(super) fn parse_frame(received: &[u8]) -> Result<Option<Frame<'_>>, BenchError> {
    Frame::first(received).map_err(|error| BenchError::Protocol(error.to_string()))
}

/// Returns the number and the body of a response of the expected kind. Any other response ends the
/// benchmark.
pub(super) fn read_response<'a>(
    frame: &Frame<'a>,
    kind: Kind,
) -> Result<(u32, &'a [u8]), BenchError> {
    let came = frame.kind().map_err(protocol_error)?;
    if came == kind {
        return Ok((frame.number, frame.body));
    }
    if came != Kind::Refused {
        return Err(BenchError::Protocol(format!(
            "expected a frame of kind {kind:?}, got {came:?}"
        )));
    }
    let refused = Refused::get(frame.body).map_err(protocol_error)?;
    let about = if frame.number == CONNECTION_FRAME_NUMBER { "the connection" } else { "a frame" };
    Err(BenchError::Protocol(format!("{about} was {refused}")))
}

pub(super) fn protocol_error(error: impl std::fmt::Display) -> BenchError {
    BenchError::Protocol(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::code::Refusal;
    use proto::edge::Pinged;
    use proto::record::positions::cell::PingCounts;
    use proto::{Code, NodeId};
    use tokio::net::TcpListener;

    /// Opens a connection to a node that sends these bytes.
    async fn connect_to_stub(response: Vec<u8>) -> Result<usize, BenchError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let node = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(&response).await.unwrap();
            stream
        });
        let opened = open(at).await.map(|(_, pending)| pending);
        drop(node.await);
        opened
    }

    #[tokio::test]
    async fn the_handshake_returns_the_window_or_the_refusal() {
        let mut welcome = Vec::new();
        Welcome { node: NodeId(1), pings_max: 9, pending_max: 7 }.put(0, &mut welcome);
        assert_eq!(connect_to_stub(welcome).await.unwrap(), 7);
        let mut refused = Vec::new();
        let refusal = Refusal::new(Code::Overloaded, "no room");
        Refused::of(&refusal).put(CONNECTION_FRAME_NUMBER, &mut refused);
        assert!(connect_to_stub(refused).await.unwrap_err().to_string().contains("no room"));
        let mut other = Vec::new();
        Pinged(PingCounts::default()).put(0, &mut other);
        assert!(connect_to_stub(other).await.unwrap_err().to_string().contains("Pinged"));
    }
}
