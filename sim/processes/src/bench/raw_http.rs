//! A minimal HTTP/1.1 client for load generators, written by hand. A request is bytes, and an
//! response is a status and a body of a given length. A client library would cost more CPU than the
//! node that it measures.

use super::BenchError;
use super::connection::Protocol;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The longest response. A route takes about 35 bytes for each point.
const RESPONSE_MAX: usize = 256 << 10;

/// The position of a response in a buffer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Range<usize>,
}

/// Returns the first response in `heard`. `None` if it is incomplete.
pub(super) fn parse_response(received: &[u8]) -> io::Result<Option<Response>> {
    let bad = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what.to_owned());
    let Some(end) = received.windows(4).position(|four| four == b"\r\n\r\n") else {
        let endless = received.len() > RESPONSE_MAX;
        return if endless { Err(bad("the headers have no end")) } else { Ok(None) };
    };
    let head =
        std::str::from_utf8(&received[..end]).map_err(|_| bad("the headers are not text"))?;
    let mut lines = head.split("\r\n");
    let status = lines.next().and_then(|line| line.split(' ').nth(1)?.parse().ok());
    let status = status.ok_or_else(|| bad("the response has no status"))?;
    let length = lines.find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse::<usize>().ok())?
    });
    let length = length.filter(|length| *length <= RESPONSE_MAX);
    let length = length.ok_or_else(|| bad("the response has no length, or is too long"))?;
    let body = end + 4..end + 4 + length;
    Ok((received.len() >= body.end).then_some(Response { status, body }))
}

/// Appends a GET request.
pub(super) fn write_get(path: &str, to: &mut Vec<u8>) {
    let parts = ["GET ", path, " HTTP/1.1\r\nhost: bench\r\n\r\n"];
    parts.iter().for_each(|part| to.extend_from_slice(part.as_bytes()));
}

/// Appends a POST request with a JSON body.
pub(super) fn write_post(path: &str, headers: &str, body: &str, to: &mut Vec<u8>) {
    let length = body.len().to_string();
    let parts = [
        "POST ",
        path,
        " HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\n",
        headers,
        "content-length: ",
        &length,
        "\r\n\r\n",
        body,
    ];
    parts.iter().for_each(|part| to.extend_from_slice(part.as_bytes()));
}

/// A connection with one request at a time.
pub(super) struct RawConnection {
    stream: TcpStream,
    received: Vec<u8>,
}

impl RawConnection {
    pub(super) async fn open(at: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(at).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, received: Vec::new() })
    }

    /// Sends a request, and returns the status and the body of the response.
    pub(super) async fn request(&mut self, request: &[u8]) -> io::Result<(u16, &[u8])> {
        self.stream.write_all(request).await?;
        self.received.clear();
        loop {
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some(Response { status, body }) = parse_response(&self.received)? {
                return Ok((status, &self.received[body]));
            }
        }
    }

    /// Returns the connection itself, for [`super::connection`].
    pub(super) fn stream(self) -> TcpStream {
        self.stream
    }
}

/// Returns the length and the body of the first response, which must be a success. `None` if it is
/// incomplete.
pub(super) fn expect_success(received: &[u8]) -> Result<Option<(usize, &[u8])>, BenchError> {
    let broken = |source| BenchError::System { what: "read a response".into(), source };
    let Some(Response { status, body }) = parse_response(received).map_err(broken)? else {
        return Ok(None);
    };
    let end = body.end;
    let body = &received[body];
    if !(200..300).contains(&status) {
        let body = String::from_utf8_lossy(body);
        return Err(BenchError::Protocol(format!("{status} {body}")));
    }
    Ok(Some((end, body)))
}

/// Handles a response, which must be a success. Returns its length, and whether the node applied
/// one position.
pub(super) fn applied(received: &[u8]) -> Result<Option<(usize, bool)>, BenchError> {
    // This is cheaper than parsing. It is sufficient, because both servers write the field in this
    // way.
    let one = |body: &[u8]| body.windows(11).any(|part| part == b"\"applied\":1");
    Ok(expect_success(received)?.map(|(bytes, body)| (bytes, one(body))))
}

/// Requests with one ping each.
pub(super) struct PingRequests<F> {
    /// Appends the next request.
    pub(super) next: F,
    /// Of the responses that count: the number that report an applied position, and the number of
    /// others.
    pub(super) applied: u64,
    pub(super) other: u64,
}

impl<F: FnMut(&mut Vec<u8>) + Send + 'static> Protocol for PingRequests<F> {
    fn request(&mut self, to: &mut Vec<u8>) -> bool {
        (self.next)(to);
        true
    }
    fn handle_response(
        &mut self,
        received: &[u8],
        counts: bool,
    ) -> Result<Option<(usize, u32)>, BenchError> {
        let Some((bytes, applied)) = applied(received)? else { return Ok(None) };
        if counts && applied {
            self.applied += 1;
        } else if counts {
            self.other += 1;
        }
        Ok(Some((bytes, u32::from(applied))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESPONSE: &[u8] =
        b"HTTP/1.1 202 Accepted\r\nContent-Length: 13\r\nx: y\r\n\r\n{\"applied\":1}HTTP/1.1 503";

    #[test]
    fn a_response_is_found_when_it_is_all_there() {
        let whole = RESPONSE.len() - b"HTTP/1.1 503".len();
        for cut in 0..whole {
            assert_eq!(parse_response(&RESPONSE[..cut]).unwrap(), None, "{cut}");
        }
        let response = parse_response(RESPONSE).unwrap().unwrap();
        assert_eq!((response.status, &RESPONSE[response.body]), (202, &b"{\"applied\":1}"[..]));
        assert_eq!(applied(RESPONSE).unwrap(), Some((whole, true)));
        let stale = b"HTTP/1.1 202 Accepted\r\ncontent-length: 13\r\n\r\n{\"applied\":0}";
        assert_eq!(applied(stale).unwrap(), Some((stale.len(), false)));
    }

    #[test]
    fn what_is_no_response_or_no_success_is_an_error() {
        let bad: [&[u8]; 4] = [
            b"HTTP/1.1 200 OK\r\n\r\n",
            b"HTTP/1.1 OK\r\ncontent-length: 0\r\n\r\n",
            b"HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n",
            b"\xff\xff\r\n\r\n",
        ];
        for bytes in bad {
            assert!(parse_response(bytes).is_err(), "{bytes:?}");
        }
        assert!(parse_response(&[b'x'; RESPONSE_MAX + 1]).is_err());
        let refused = b"HTTP/1.1 503 no\r\ncontent-length: 4\r\n\r\nBUSY";
        assert!(applied(refused).unwrap_err().to_string().contains("503 BUSY"));
    }

    #[test]
    fn a_request_is_what_it_should_be() {
        let mut bytes = Vec::new();
        write_post("/v1/x", "a: b\r\n", "{}", &mut bytes);
        let text = String::from_utf8(bytes).unwrap();
        assert_eq!(
            text,
            "POST /v1/x HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\na: b\r\n\
             content-length: 2\r\n\r\n{}"
        );
        let mut bytes = Vec::new();
        write_get("/v1/x?y=1", &mut bytes);
        assert_eq!(bytes, b"GET /v1/x?y=1 HTTP/1.1\r\nhost: bench\r\n\r\n");
    }
}
