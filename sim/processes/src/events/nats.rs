//! A client that reads a stream of NATS JetStream. <https://docs.nats.io/reference/nats-protocol>
//! describes the protocol.

use serde_json::{Value, json};
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A message as the server sends it.
struct Frame {
    /// The reply subject of a message from a stream, which has its sequence number.
    reply: Option<String>,
    body: Vec<u8>,
}

/// A connection.
pub(super) struct NatsConnection {
    stream: BufReader<TcpStream>,
    /// The subject of responses. Messages come under `{inbox}.messages`. Each connection has its
    /// own: the server keeps the consumer of a lost one for a while, and would send its messages,
    /// too.
    inbox: String,
}

impl NatsConnection {
    /// Connects to a host and port.
    pub(super) async fn connect(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        let inbox = format!("_INBOX.hansom-demo.{}", stream.local_addr()?.port());
        let options = json!({ "verbose": false, "headers": true, "name": "hansom demo" });
        let hello = format!("CONNECT {options}\r\nSUB {inbox} 1\r\nSUB {inbox}.messages 2\r\n");
        let mut nats = Self { stream: BufReader::new(stream), inbox };
        nats.send(&hello).await?;
        Ok(nats)
    }

    async fn send(&mut self, text: &str) -> io::Result<()> {
        self.stream.write_all(text.as_bytes()).await
    }

    async fn publish(&mut self, what: &str, body: &Value) -> io::Result<()> {
        let body = body.to_string();
        let head = format!("PUB $JS.API.{what} {} {}", self.inbox, body.len());
        self.send(&format!("{head}\r\n{body}\r\n")).await
    }

    /// Sends a request about streams, and returns the response.
    pub(super) async fn request(&mut self, what: &str, body: &Value) -> io::Result<Value> {
        self.publish(what, body).await?;
        Ok(serde_json::from_slice(&self.read_frame().await?.body)?)
    }

    /// Requests the messages of a stream from a sequence number on.
    pub(super) async fn consume(&mut self, stream: &str, from: u64) -> io::Result<()> {
        // A consumer in memory ends with its server.
        let config = json!({
            "deliver_subject": format!("{}.messages", self.inbox), "ack_policy": "none",
            "deliver_policy": "by_start_sequence", "opt_start_seq": from, "mem_storage": true,
        });
        let consumer = json!({ "stream_name": stream, "config": config });
        self.publish(&format!("CONSUMER.CREATE.{stream}"), &consumer).await
    }

    /// Returns the sequence number and the body of the next message.
    pub(super) async fn next(&mut self) -> io::Result<(u64, Vec<u8>)> {
        loop {
            let Frame { reply, body } = self.read_frame().await?;
            if let Some(reply) = reply {
                // $JS.ACK.stream.consumer.deliveries.sequence.and more
                let sequence = reply.split('.').nth(5).and_then(|number| number.parse().ok());
                return Ok((sequence.ok_or_else(|| protocol_error(&reply))?, body));
            }
            let response: Value = serde_json::from_slice(&body)?;
            if let Some(error) = response.get("error") {
                return Err(protocol_error(&error.to_string()));
            }
        }
    }

    async fn read_frame(&mut self) -> io::Result<Frame> {
        loop {
            let mut line = String::new();
            if self.stream.read_line(&mut line).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let words: Vec<&str> = line.split_ascii_whitespace().collect();
            let (reply, headers, length) = match words[..] {
                ["PING"] => {
                    self.send("PONG\r\n").await?;
                    continue;
                }
                ["-ERR", ..] => return Err(protocol_error(&line)),
                ["MSG", _, _, length] => (None, "0", length),
                ["MSG", _, _, reply, length] => (Some(reply), "0", length),
                ["HMSG", _, _, headers, length] => (None, headers, length),
                ["HMSG", _, _, reply, headers, length] => (Some(reply), headers, length),
                _ => continue,
            };
            let number = |text: &str| text.parse::<usize>().map_err(|_| protocol_error(&line));
            let mut body = vec![0; number(length)? + 2];
            self.stream.read_exact(&mut body).await?;
            body.truncate(body.len() - 2);
            body.drain(..number(headers)?.min(body.len()));
            return Ok(Frame { reply: reply.map(str::to_owned), body });
        }
    }
}

fn protocol_error(what: &str) -> io::Error {
    io::Error::other(format!("unexpected message from the NATS server: {}", what.trim()))
}
