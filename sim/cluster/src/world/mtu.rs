//! A path MTU black hole: the peer links of some machines lose large packets, and carry small ones.
//! Heartbeats and health checks then succeed, but a large log entry never arrives.

use forwarding::net::BoxStream;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::TcpStream;

const MTU_BYTES: usize = 1_400;

/// The machines behind a black hole. Clones share the same set.
#[derive(Debug, Clone, Default)]
pub struct MtuBlackHoles(Arc<Mutex<BTreeSet<IpAddr>>>);

impl MtuBlackHoles {
    /// Begins or ends the fault for a machine.
    pub fn set(&self, machine: usize, is_active: bool) {
        let address = super::hosts::http(machine).ip();
        if is_active {
            self.0.lock().insert(address);
        } else {
            self.0.lock().remove(&address);
        }
    }

    /// Exposes one end of a connection between nodes to the fault.
    pub(super) fn wrap(&self, stream: TcpStream) -> io::Result<BoxStream> {
        let ends = [stream.local_addr()?.ip(), stream.peer_addr()?.ip()];
        Ok(Box::new(PeerConnection { stream, ends, black_holes: self.clone(), is_stalled: false }))
    }
}

struct PeerConnection {
    stream: TcpStream,
    ends: [IpAddr; 2],
    black_holes: MtuBlackHoles,
    /// TCP delivers in order, so nothing arrives after a lost write.
    is_stalled: bool,
}

impl AsyncRead for PeerConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for PeerConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let is_lost = bytes.len() > MTU_BYTES
            && self.ends.iter().any(|end| self.black_holes.0.lock().contains(end));
        self.is_stalled |= is_lost;
        if self.is_stalled {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
