//! How clients reach nodes: over TCP, or over the network of the deterministic simulation.

use api::client::Transport;
use futures_util::future::BoxFuture;
use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A byte stream in both directions.
pub trait Connection: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Connection for T {}

/// A network between clients and nodes.
pub trait Network: fmt::Debug + Send + Sync {
    /// Returns what carries HTTP requests. `None` leaves that to the client's own connections.
    fn transport(self: Arc<Self>) -> Option<Arc<dyn Transport>>;
    /// Opens a connection, for a WebSocket.
    fn connect(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Connection>>>;
}

/// The network of this machine.
#[derive(Debug)]
pub(crate) struct Tcp;

impl Network for Tcp {
    fn transport(self: Arc<Self>) -> Option<Arc<dyn Transport>> {
        None
    }
    fn connect(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Connection>>> {
        Box::pin(async move {
            let stream = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn Connection>)
        })
    }
}
