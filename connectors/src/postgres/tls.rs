//! Encrypted connections to PostgreSQL, for its client library.

use futures_util::future::BoxFuture;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;

/// A byte stream in both directions.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for T {}

type BoxStream = Box<dyn Stream>;

/// The settings of all connections.
pub(super) struct Tls(pub(super) Arc<ClientConfig>);

/// The first messages of one connection.
pub(super) struct Handshake {
    tls: Arc<ClientConfig>,
    host: String,
}

impl<S: Stream> MakeTlsConnect<S> for Tls {
    type Stream = BoxStream;
    type TlsConnect = Handshake;
    type Error = !;

    fn make_tls_connect(&mut self, host: &str) -> Result<Handshake, !> {
        Ok(Handshake { tls: Arc::clone(&self.0), host: host.to_owned() })
    }
}

impl<S: Stream> TlsConnect<S> for Handshake {
    type Stream = BoxStream;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<BoxStream>>;

    fn connect(self, stream: S) -> Self::Future {
        Box::pin(async move {
            let name = ServerName::try_from(self.host).map_err(io::Error::other)?;
            let encrypted = TlsConnector::from(self.tls).connect(name, stream).await?;
            Ok(Box::new(encrypted) as BoxStream)
        })
    }
}

impl TlsStream for BoxStream {
    /// The certificate proves who the server is. So the password need not prove it again.
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}
