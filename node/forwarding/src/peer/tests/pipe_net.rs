//! A network of pipes within the process.

use crate::net::BoxStream;
use crate::net::{Listener, Net};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{Notify, mpsc};

/// The capacity of a pipe, in bytes.
const PIPE_BYTES: usize = 64 << 10;

/// The listeners by address. Dials to other addresses are refused.
#[derive(Debug, Default)]
pub(super) struct PipeNet(Mutex<BTreeMap<SocketAddr, Port>>);

#[derive(Debug, Default)]
struct Port {
    dials: usize,
    drops_dials: bool,
    panics: bool,
    /// Stalls the open connections.
    stall: Arc<Notify>,
    listener: Option<mpsc::Sender<BoxStream>>,
}

struct PipeListener {
    at: SocketAddr,
    streams: mpsc::Receiver<BoxStream>,
}

impl PipeNet {
    /// Returns how often an address was dialled.
    pub(super) fn dials(&self, at: SocketAddr) -> usize {
        self.0.lock().get(&at).map_or(0, |port| port.dials)
    }
    /// Leaves dials to this address without a response until a listener is bound there.
    pub(super) fn drop_dials(&self, at: SocketAddr) {
        self.0.lock().entry(at).or_default().drops_dials = true;
    }
    /// Loses all packets to this address, until [`Self::heal`]. Open connections stay silent even
    /// then, as if TCP's next retransmission never came.
    pub(super) fn black_hole(&self, at: SocketAddr) {
        self.drop_dials(at);
        self.0.lock()[&at].stall.notify_waiters();
    }
    /// Lets new connections to this address work again.
    pub(super) fn heal(&self, at: SocketAddr) {
        self.0.lock().entry(at).or_default().drops_dials = false;
    }
    /// Lets the next dial to this address panic.
    pub(super) fn panic_once(&self, at: SocketAddr) {
        self.0.lock().entry(at).or_default().panics = true;
    }
}

impl Net for PipeNet {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Box::pin(async move {
            let (swallows, panics, listener) = {
                let mut ports = self.0.lock();
                let port = ports.entry(to).or_default();
                port.dials += 1;
                (port.drops_dials, std::mem::take(&mut port.panics), port.listener.clone())
            };
            assert!(!panics, "for this test");
            if swallows {
                std::future::pending::<()>().await;
            }
            let refused = || io::Error::from(ErrorKind::ConnectionRefused);
            let listener = listener.ok_or_else(refused)?;
            let (near, mut left) = tokio::io::duplex(PIPE_BYTES);
            let (mut right, far) = tokio::io::duplex(PIPE_BYTES);
            let stall = Arc::clone(&self.0.lock()[&to].stall);
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    () = stall.notified() => std::future::pending().await,
                    _ = tokio::io::copy_bidirectional(&mut left, &mut right) => {}
                }
            });
            listener.send(Box::new(far)).await.map_err(|_| refused())?;
            Ok(Box::new(near) as BoxStream)
        })
    }
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let (sender, streams) = mpsc::channel(16);
            let mut ports = self.0.lock();
            let port = ports.entry(at).or_default();
            (port.drops_dials, port.listener) = (false, Some(sender));
            Ok(Box::new(PipeListener { at, streams }) as Box<dyn Listener>)
        })
    }
}

impl Listener for PipeListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async {
            let stream = self.streams.recv().await.ok_or(ErrorKind::NotConnected)?;
            Ok((stream, self.at))
        })
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.at)
    }
}
