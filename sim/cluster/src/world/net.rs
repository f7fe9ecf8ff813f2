//! Implements the node's network with turmoil's sockets.

use super::mtu::MtuBlackHoles;
use super::{hosts, libc_overrides};
use forwarding::net::BoxStream;
use forwarding::net::{Listener, Net};
use futures_util::future::BoxFuture;
use membership::Address;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::{TcpListener, TcpStream};

/// Length of a busy node's request queue. Further connections are closed at once. In a rush hour
/// the full queue is 4 s of work, while a phone waits 2.5 s for a response: with a full queue,
/// all responses are too late.
const WAITING_MAX: u32 = 40;

/// The simulated network of one host.
#[derive(Debug)]
pub struct SimulatedNetwork {
    /// The index of the machine.
    pub machine: usize,
    /// How long a client request keeps the node busy. Zero means no time.
    pub request_takes: Duration,
    pub black_holes: MtuBlackHoles,
}

/// turmoil only binds unspecified addresses, because a host has one interface.
fn here(at: SocketAddr) -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, at.port()).into()
}

impl Net for SimulatedNetwork {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Box::pin(async move { self.black_holes.wrap(TcpStream::connect(to).await?) })
    }
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpListener::bind(here(at)).await?;
            if at == hosts::http(self.machine) && !self.request_takes.is_zero() {
                let node = BusyListener {
                    listener,
                    takes: self.request_takes,
                    free_at: libc_overrides::now(),
                };
                return Ok(Box::new(node) as Box<dyn Listener>);
            }
            let black_holes = (at.port() == hosts::PEER_PORT).then(|| self.black_holes.clone());
            Ok(Box::new(SimListener { listener, black_holes }) as Box<dyn Listener>)
        })
    }
    fn resolve<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move {
            Ok(vec![match address {
                Address::Ip(at) => *at,
                Address::Name { host, port } => (turmoil::lookup(host.as_str()), *port).into(),
            }])
        })
    }
}

struct SimListener {
    listener: TcpListener,
    /// `None` on the ports for clients.
    black_holes: Option<MtuBlackHoles>,
}

impl Listener for SimListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.listener.accept().await?;
            let stream = match &self.black_holes {
                Some(black_holes) => black_holes.wrap(stream)?,
                None => Box::new(stream),
            };
            Ok((stream, from))
        })
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The listener of a node that serves one request after the other, each for the same time. Virtual
/// time passes only while something waits, so the cost of work must be added. Phones open a
/// connection for each request. A connection whose client is gone costs as much as any other.
struct BusyListener {
    listener: TcpListener,
    takes: Duration,
    /// When all accepted requests are served.
    free_at: Duration,
}

impl Listener for BusyListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            loop {
                let (stream, from) = self.listener.accept().await?;
                let now = libc_overrides::now();
                let served_at = self.free_at.max(now) + self.takes;
                tracing::debug!(queue = ?(served_at - now), "connection accepted");
                if served_at > now + self.takes * WAITING_MAX {
                    continue; // the stream is closed
                }
                self.free_at = served_at;
                let turn = Box::pin(sleep(served_at - now));
                return Ok((
                    Box::new(QueuedConnection { stream, turn: Some(turn) }) as BoxStream,
                    from,
                ));
            }
        })
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A connection that can be read only when its request's turn has come.
struct QueuedConnection {
    stream: TcpStream,
    turn: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for QueuedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(turn) = &mut self.turn {
            ready!(turn.as_mut().poll(context));
            self.turn = None;
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for QueuedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
