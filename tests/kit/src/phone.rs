//! A driver's phone: a WebSocket to one node.

use crate::client::Client;
use crate::wait::{WAIT_TIMEOUT, eventually};
use futures_util::{SinkExt, StreamExt};
use serde_json::Value;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

pub struct Phone {
    socket: WebSocketStream<TcpStream>,
    /// The greeting, if [`Self::open`] has waited for it.
    pub hello: Value,
    /// Messages that came while the test waited for another one.
    pub seen: Vec<Value>,
    /// The code and reason with which the node closed the socket.
    closed: Option<(u16, String)>,
}

impl Phone {
    /// Opens a socket of a driver with a client's credentials, and waits for the greeting.
    pub async fn open(client: &Client, driver: &str) -> Self {
        let mut phone = Self::try_open(client, driver).await.unwrap();
        phone.hello = phone.wait_for("hello").await;
        assert_eq!(phone.hello["driver_id"], driver);
        phone
    }

    /// Opens a socket that continues after a cursor, if there is one.
    pub async fn resume(client: &Client, driver: &str, cursor: Option<&str>) -> Self {
        let cursor = cursor.map_or_else(String::new, |cursor| format!("?cursor={cursor}"));
        Self::dial(client, &format!("/v1/drivers/{driver}/stream{cursor}")).await.unwrap()
    }

    /// Tries to open a socket. Retries as long as the node says to retry.
    pub async fn try_open(client: &Client, driver: &str) -> Result<Self, Box<Error>> {
        Self::dial(client, &format!("/v1/drivers/{driver}/stream")).await
    }

    /// Opens a socket at a path with a query.
    pub async fn dial(client: &Client, path: &str) -> Result<Self, Box<Error>> {
        let address = client.address;
        let mut request = format!("ws://{address}{path}").into_client_request().unwrap();
        request.headers_mut().extend(client.headers.clone());
        let opened = eventually("a phone gets a response", async || {
            let stream = TcpStream::connect(address).await.unwrap();
            match client_async(request.clone(), stream).await {
                Err(Error::Http(response)) if response.status() == 503 => None,
                reply => Some(reply),
            }
        });
        let (socket, _) = opened.await.map_err(Box::new)?;
        Ok(Self { socket, hello: Value::Null, seen: Vec::new(), closed: None })
    }

    /// Sends a message. If the socket is closed, only the next read shows it.
    pub async fn send(&mut self, message: Message) {
        let _closed_already = self.socket.send(message).await;
    }
    pub async fn send_text(&mut self, text: impl Into<String>) {
        self.send(Message::text(text.into())).await;
    }
    /// Returns the connection below the socket, for bytes that are no message.
    pub fn stream(&mut self) -> &mut TcpStream {
        self.socket.get_mut()
    }

    /// Returns the next message of the node; `None` when it has closed the socket.
    pub async fn recv(&mut self) -> Option<Value> {
        self.recv_timeout(WAIT_TIMEOUT).await
    }

    /// Like [`Self::recv`], but with another timeout.
    pub async fn recv_timeout(&mut self, time: Duration) -> Option<Value> {
        timeout(time, self.message()).await.expect("the node sends something")
    }

    /// Returns the next binary message. Texts are kept in `seen`.
    pub async fn frame(&mut self) -> Vec<u8> {
        let waiting = timeout(WAIT_TIMEOUT, async {
            loop {
                match self.socket.next().await {
                    Some(Ok(Message::Binary(frame))) => return frame.to_vec(),
                    Some(Ok(Message::Text(text))) => {
                        self.seen.push(serde_json::from_str(&text).expect("the node sends JSON"));
                    }
                    Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                    other => panic!("{other:?} instead of a frame"),
                }
            }
        });
        waiting.await.expect("a frame comes")
    }

    async fn message(&mut self) -> Option<Value> {
        loop {
            match self.socket.next().await {
                Some(Ok(Message::Text(text))) => {
                    return Some(serde_json::from_str(&text).expect("the node sends JSON"));
                }
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                Some(Ok(Message::Close(with))) => {
                    self.closed = with.map(|with| (with.code.into(), with.reason.to_string()));
                    return None;
                }
                Some(Err(_)) | None => return None,
                Some(Ok(other)) => panic!("unexpected {other:?}"),
            }
        }
    }

    /// Waits for a message of a type. Others are kept in `seen`.
    pub async fn wait_for(&mut self, kind: &str) -> Value {
        loop {
            let Ok(message) = timeout(WAIT_TIMEOUT, self.message()).await else {
                panic!("no message `{kind}` within {WAIT_TIMEOUT:?}, after {:?}", self.seen);
            };
            let message = message.unwrap_or_else(|| panic!("closed before a message `{kind}`"));
            if message["type"] == kind {
                return message;
            }
            self.seen.push(message);
        }
    }

    /// Waits until the node has closed the socket.
    pub async fn closed(&mut self) {
        while self.recv().await.is_some() {}
    }

    /// Waits until the node has closed the socket. Returns the code and reason, if it sent them.
    pub async fn closed_with(&mut self) -> Option<(u16, String)> {
        self.closed().await;
        self.closed.take()
    }
}
