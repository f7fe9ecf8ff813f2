//! Connections to outside services, with or without TLS.

use std::io;
use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream in both directions.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for T {}

/// A stream of any type.
pub(crate) type BoxStream = Box<dyn Stream>;

/// Opens a stream to a service outside the cluster, by host name and port.
pub(crate) async fn dial(address: &str) -> io::Result<BoxStream> {
    let stream = tokio::net::TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}
