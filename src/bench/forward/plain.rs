//! Plain tarpc: one connection over loopback TCP, one task per request, and only our codec.

use super::{ForwardError, REQUEST_BYTES, RESPONSE_BYTES};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use proto::codec::plain;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use tarpc::context::{self, Context};
use tarpc::server::{BaseChannel, Channel as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio_serde::{Deserializer, Serializer};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

/// A service with one method, from bytes to bytes.
#[tarpc::service]
pub(super) trait Plain {
    /// Responds with a constant.
    async fn call(payload: Bytes) -> Bytes;
}

#[derive(Clone)]
struct Constant;

impl Plain for Constant {
    async fn call(self, _: Context, _: Bytes) -> Bytes {
        Bytes::from(vec![7; RESPONSE_BYTES])
    }
}

/// Encodes the messages of tarpc with our codec.
#[derive(Debug, Clone, Copy)]
struct Through;

impl<T: Serialize> Serializer<T> for Through {
    type Error = io::Error;
    fn serialize(self: Pin<&mut Self>, item: &T) -> Result<Bytes, io::Error> {
        Ok(plain::encode(item).into())
    }
}

impl<T: DeserializeOwned> Deserializer<T> for Through {
    type Error = io::Error;
    fn deserialize(self: Pin<&mut Self>, frame: &BytesMut) -> Result<T, io::Error> {
        plain::decode(frame).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

fn framed(stream: TcpStream) -> io::Result<Framed<TcpStream, LengthDelimitedCodec>> {
    stream.set_nodelay(true)?;
    Ok(Framed::new(stream, LengthDelimitedCodec::new()))
}

/// A server and its client.
pub(super) struct Served {
    pub(super) client: PlainClient,
    server: AbortHandle,
}

impl Drop for Served {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// Starts both.
pub(super) async fn start() -> Result<Served, ForwardError> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let at = listener.local_addr()?;
    let dialled = TcpStream::connect(at).await?;
    let (accepted, _) = listener.accept().await?;
    let up = framed(dialled)?;
    let down = framed(accepted)?;
    let channel = BaseChannel::with_defaults(tarpc::serde_transport::new(down, Through));
    let serving = channel.execute(Constant.serve()).for_each(|responding| async {
        tokio::spawn(responding);
    });
    let server = tokio::spawn(serving).abort_handle();
    let config = tarpc::client::Config::default();
    let client = PlainClient::new(config, tarpc::serde_transport::new(up, Through)).spawn();
    Ok(Served { client, server })
}

/// Sends one request. Returns true if there was a response.
pub(super) async fn request(client: PlainClient) -> bool {
    let payload = Bytes::from(vec![7; REQUEST_BYTES]);
    let response = client.call(context::current(), payload).await;
    response.is_ok_and(|response| response.len() == RESPONSE_BYTES)
}
