//! The network as a trait: connect and listen. A real node uses TCP, and a simulation uses its own
//! streams. Nothing else in this crate names a socket type.

pub mod connections;

use futures_util::future::BoxFuture;
use membership::Address;
use std::any::Any;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream};

/// Maximum number of connections that the operating system keeps until they are accepted. After a
/// node was killed, all its phones connect to the other nodes within a second. Connections beyond
/// this limit are delayed by seconds. Linux lowers it to `net.core.somaxconn`, 4,096 by default.
const BACKLOG: u32 = 65_535;

/// A byte stream in both directions: TCP, TLS, or simulated.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Any {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for T {}

pub type BoxStream = Box<dyn Stream>;

/// Opens streams and listeners.
pub trait Net: Send + Sync + fmt::Debug + 'static {
    /// Opens a stream to an address.
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>>;
    /// Listens on an address. Port 0 selects any free port.
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>>;
    /// Looks a host name up. The operating system may cache the result; this node never does.
    fn resolve<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move {
            match address {
                Address::Ip(at) => Ok(vec![*at]),
                Address::Name { host, port } => {
                    Ok(tokio::net::lookup_host((host.as_str(), *port)).await?.collect())
                }
            }
        })
    }
}

/// Accepts streams.
pub trait Listener: Send + 'static {
    /// Waits for the next stream. Returns it with the address of the peer.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>>;
    /// Returns the address that was bound.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// TCP of the operating system, without Nagle's delay.
#[derive(Debug, Clone, Copy)]
pub struct Tcp;

impl Net for Tcp {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Box::pin(async move {
            let stream = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as BoxStream)
        })
    }
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let socket = if at.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
            // A restarted node can bind its old port at once.
            socket.set_reuseaddr(true)?;
            // Accepted sockets inherit this. Without it, the connections of a peer that has lost
            // power would count against the limit for ever.
            socket.set_keepalive(true)?;
            socket.bind(at)?;
            Ok(Box::new(socket.listen(BACKLOG)?) as Box<dyn Listener>)
        })
    }
}

/// Makes the current runtime watch a socket that another one has accepted. Otherwise each message
/// would wake the threads of both. A simulated stream stays as it is.
pub fn adopt(stream: BoxStream) -> io::Result<BoxStream> {
    if !(&*stream as &dyn Any).is::<TcpStream>() {
        return Ok(stream);
    }
    let socket = (stream as Box<dyn Any>).downcast::<TcpStream>().expect("checked above");
    Ok(Box::new(TcpStream::from_std(socket.into_std()?)?))
}

/// Returns the address from which this machine would send to another one. Sends nothing.
pub(crate) fn local_ip_towards(to: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}

/// TCP from a fixed address of this host. So peers see a node's connections come from its
/// known address, even if the host has several.
#[derive(Debug, Clone, Copy)]
pub struct BoundTcp(pub SocketAddr);

impl Net for BoundTcp {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        let BoundTcp(mut from) = *self;
        from.set_port(0);
        // A loopback address can't reach other machines, and they can't reach it.
        if from.ip().is_loopback() != to.ip().is_loopback() || from.is_ipv4() != to.is_ipv4() {
            return Tcp.connect(to);
        }
        Box::pin(async move {
            let socket = if from.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
            socket.bind(from)?;
            let stream = socket.connect(to).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as BoxStream)
        })
    }
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Tcp.bind(at)
    }
}

impl Listener for tokio::net::TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = tokio::net::TcpListener::accept(self).await?;
            stream.set_nodelay(true)?;
            Ok((Box::new(stream) as BoxStream, from))
        })
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        tokio::net::TcpListener::local_addr(self)
    }
}
