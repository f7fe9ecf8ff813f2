//! Byte streams of any kind: TCP, TLS, or simulated.

use std::any::Any;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Any {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for T {}

/// A stream of any type.
pub type BoxStream = Box<dyn Stream>;

/// Opens a stream to a service outside the cluster, by host name and port.
pub async fn dial(address: &str) -> io::Result<BoxStream> {
    let stream = tokio::net::TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}
