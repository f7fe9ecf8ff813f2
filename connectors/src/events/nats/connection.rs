//! One connection to a NATS server.

use super::Servers;
use crate::events::{SinkError, failed};
use crate::stream::{self, BoxStream};
use rustls::pki_types::ServerName;
use serde::Deserialize;
use serde_json::{Value, json};
use std::io;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio_rustls::TlsConnector;

/// The longest line of the server. INFO may list many servers.
const LINE_MAX: u64 = 64 << 10;
/// The longest response to a publish.
const RESPONSE_MAX: usize = 64 << 10;
/// The beginning of the subject of responses. The numbers of server and connection make it unique.
const INBOX: &str = "_INBOX.hansom";

/// What a server says about itself.
#[derive(Debug, Deserialize)]
struct Info {
    #[serde(default)]
    tls_required: bool,
    #[serde(default)]
    nonce: String,
    /// The number of this connection.
    client_id: u64,
    server_id: String,
}

/// The response to a publish.
#[derive(Debug, Deserialize)]
struct Response {
    #[serde(default)]
    error: Option<Value>,
}

/// What the server sends.
enum Line {
    Ping,
    Pong,
    /// A response, with the length of its headers.
    Response {
        headers: usize,
        bytes: Vec<u8>,
    },
    /// Something that needs no reaction.
    Other,
}

/// A connection that is ready to publish.
pub(super) struct Connection {
    stream: BufReader<BoxStream>,
    inbox: String,
}

impl Connection {
    pub(super) async fn open(
        servers: &Servers,
        address: &str,
        name: &ServerName<'static>,
    ) -> Result<Self, SinkError> {
        let stream = stream::dial(address).await.map_err(failed)?;
        let mut stream = BufReader::new(stream);
        let line = read_line(&mut stream).await.map_err(failed)?;
        let info = line.strip_prefix("INFO ").ok_or_else(|| failed("this is no NATS server"))?;
        let info: Info = serde_json::from_str(info).map_err(failed)?;
        if servers.encrypted || info.tls_required {
            let connector = TlsConnector::from(servers.tls.clone());
            let encrypted = connector.connect(name.clone(), stream.into_inner()).await;
            let encrypted: BoxStream = Box::new(encrypted.map_err(failed)?);
            stream = BufReader::new(encrypted);
        }
        let inbox = format!("{INBOX}.{}.{}", info.server_id, info.client_id);
        let mut connection = Self { stream, inbox };
        connection.hello(servers, &info.nonce).await?;
        Ok(connection)
    }

    async fn hello(&mut self, servers: &Servers, nonce: &str) -> Result<(), SinkError> {
        let mut fields = servers.credentials.fields(nonce);
        let about = json!({
            "verbose": false, "pedantic": false, "headers": true, "no_responders": true,
            "protocol": 1, "name": "hansom", "lang": "rust", "version": env!("CARGO_PKG_VERSION"),
        });
        fields.extend(about.as_object().cloned().unwrap_or_default());
        let hello =
            format!("CONNECT {}\r\nSUB {} 1\r\nPING\r\n", Value::Object(fields), self.inbox);
        self.send(hello.as_bytes()).await?;
        loop {
            match self.next().await? {
                Line::Pong => return Ok(()),
                Line::Ping => self.send(b"PONG\r\n").await?,
                Line::Response { .. } | Line::Other => {}
            }
        }
    }

    /// Publishes a message, and waits until a stream has stored it. The stream drops a message with
    /// the id of an earlier one, for two minutes by default.
    pub(super) async fn publish(
        &mut self,
        subject: &str,
        id: &str,
        body: &[u8],
    ) -> Result<(), SinkError> {
        let headers = format!("NATS/1.0\r\nNats-Msg-Id: {id}\r\n\r\n");
        let length = headers.len() + body.len();
        let command = format!("HPUB {subject} {} {} {length}\r\n", self.inbox, headers.len());
        let frame = [command.as_bytes(), headers.as_bytes(), body, b"\r\n"].concat();
        self.send(&frame).await?;
        loop {
            match self.next().await? {
                Line::Response { headers, bytes } => return classify(headers, &bytes),
                Line::Ping => self.send(b"PONG\r\n").await?,
                Line::Pong | Line::Other => {}
            }
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), SinkError> {
        self.stream.write_all(bytes).await.map_err(failed)?;
        self.stream.flush().await.map_err(failed)
    }

    async fn next(&mut self) -> Result<Line, SinkError> {
        let line = read_line(&mut self.stream).await.map_err(failed)?;
        let mut words = line.split_ascii_whitespace();
        Ok(match words.next() {
            Some("PING") => Line::Ping,
            Some("PONG") => Line::Pong,
            Some("-ERR") => return Err(failed(line.trim())),
            // MSG subject sid [reply] length, and HMSG subject sid [reply] headers length.
            Some(kind @ ("MSG" | "HMSG")) => {
                let numbers: Vec<usize> =
                    words.skip(2).filter_map(|word| word.parse().ok()).collect();
                let (headers, length) = match (kind, &numbers[..]) {
                    ("HMSG", [.., headers, length]) => (*headers, *length),
                    (_, [.., length]) => (0, *length),
                    _ => return Err(failed("a response without a length")),
                };
                if length > RESPONSE_MAX {
                    return Err(failed("the response is too long"));
                }
                let mut bytes = vec![0; length + 2];
                self.stream.read_exact(&mut bytes).await.map_err(failed)?;
                bytes.truncate(length);
                Line::Response { headers, bytes }
            }
            Some(_) | None => Line::Other,
        })
    }
}

async fn read_line(stream: &mut BufReader<BoxStream>) -> io::Result<String> {
    let mut line = String::new();
    stream.take(LINE_MAX).read_line(&mut line).await?;
    if line.ends_with('\n') { Ok(line) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Returns whether a stream has stored the message.
fn classify(headers: usize, response: &[u8]) -> Result<(), SinkError> {
    // A response with a status comes from the server, because no stream takes the subject.
    if headers > 0 {
        return Err(failed("no stream takes the subject hansom.>"));
    }
    let response: Response = serde_json::from_slice(response).map_err(failed)?;
    match response.error {
        None => Ok(()),
        Some(error) => Err(failed(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stream_acknowledges_a_message() {
        assert_eq!(classify(0, br#"{"stream":"HANSOM","seq":1}"#), Ok(()));
        assert_eq!(classify(0, br#"{"stream":"HANSOM","seq":1,"duplicate":true}"#), Ok(()));
        let full = br#"{"error":{"code":503,"description":"insufficient resources"},"seq":0}"#;
        assert!(classify(0, full).unwrap_err().to_string().contains("insufficient"));
        assert!(
            classify(16, b"NATS/1.0 503\r\n\r\n").unwrap_err().to_string().contains("no stream")
        );
        assert!(classify(0, b"").is_err());
    }
}
