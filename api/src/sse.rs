//! A parser of [server-sent events], the format of the streams of bookings, incidents and the live
//! map.
//!
//! It differs from a browser's in three ways. A line ends with LF or CRLF, but not with CR alone.
//! An event has only its own `id`, and not that of an earlier one. An event with a name or an id
//! counts even if it has no data.
//!
//! [server-sent events]: https://html.spec.whatwg.org/multipage/server-sent-events.html

use std::collections::VecDeque;
use std::mem;

/// The longest accepted event, in bytes. A booking with 64 offers and its trip take some 40 KB, and
/// an incident some 2 KB.
const EVENT_MAX: usize = 1 << 20;
/// The same for the live map, whose events grow with the fleet and the cluster. One about a hundred
/// nodes has some 100 KB.
const LIVE_MAP_EVENT_MAX: usize = 1 << 24;

/// A server-sent event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Event {
    /// The field `event`. Empty if there is none.
    pub name: String,
    /// The field `id`: the cursor from which another stream can continue.
    pub id: Option<String>,
    /// The fields `data`, joined with line breaks.
    pub data: String,
}

/// An event exceeds the limit of its [`Parser`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a server-sent event is too long, so the rest of its stream cannot be read")]
pub struct TooLong;

/// Parses one stream incrementally: [`push`](Self::push) each chunk, and then [`pop`](Self::pop)
/// until no event is left. Used like this, it holds at most one chunk and one event.
///
/// Comments and unknown fields are skipped. Invalid UTF-8 becomes U+FFFD.
#[derive(Debug)]
pub struct Parser {
    event_max: usize,
    /// The incomplete line.
    line: Vec<u8>,
    /// The incomplete event, and how many bytes of the stream it has taken so far.
    event: Event,
    event_bytes: usize,
    complete: VecDeque<Event>,
}

impl Default for Parser {
    /// Creates a parser for events of up to 1 MiB.
    fn default() -> Self {
        Self {
            event_max: EVENT_MAX,
            line: Vec::new(),
            event: Event::default(),
            event_bytes: 0,
            complete: VecDeque::new(),
        }
    }
}

impl Parser {
    /// Creates a parser for `/v1/live`, which accepts events of up to 16 MiB.
    pub fn for_live_map() -> Self {
        Self { event_max: LIVE_MAP_EVENT_MAX, ..Self::default() }
    }

    /// Parses the next chunk of the stream. It may end anywhere, even within a character.
    ///
    /// After an error, close the stream. The events before the long one can still be popped.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), TooLong> {
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.event_bytes = self.event_bytes.saturating_add(piece.len());
            if self.event_bytes > self.event_max {
                return Err(TooLong);
            }
            self.line.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                self.parse_line();
                self.line.clear();
            }
        }
        Ok(())
    }

    /// Removes and returns the oldest complete event.
    pub fn pop(&mut self) -> Option<Event> {
        self.complete.pop_front()
    }

    /// Removes and returns the oldest complete event with this name. Drops the events before it, or
    /// all complete ones if none has the name.
    pub fn pop_named(&mut self, name: &str) -> Option<Event> {
        std::iter::from_fn(|| self.pop()).find(|event| event.name == name)
    }

    fn parse_line(&mut self) {
        let text = String::from_utf8_lossy(&self.line);
        let line = text.trim_end_matches(['\r', '\n']);
        if line.is_empty() {
            self.event_bytes = 0;
            let mut event = mem::take(&mut self.event);
            // A heartbeat has only a comment, and is no event.
            if event != Event::default() {
                event.data.pop(); // the line break after the last `data`
                self.complete.push_back(event);
            }
            return;
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => value.clone_into(&mut self.event.name),
            "id" => self.event.id = Some(value.to_owned()),
            "data" => {
                self.event.data.reserve(value.len() + 1);
                self.event.data.extend([value, "\n"]);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, id: Option<&str>, data: &str) -> Event {
        Event { name: name.to_owned(), id: id.map(str::to_owned), data: data.to_owned() }
    }

    #[test]
    fn chunk_boundaries_do_not_change_the_events() {
        let stream = ": hello\nretry: 7\n\nevent: trip\r\nid: 4.0\r\ndata: São: João\r\n\r\n\
                      data:x\ndata:  y\n\nevent: rain\n\nevent: incomplete\ndata: 1\n";
        let expected = [
            event("trip", Some("4.0"), "São: João"),
            event("", None, "x\n y"),
            event("rain", None, ""),
        ];
        for size in 1..=stream.len() {
            let mut parser = Parser::default();
            for chunk in stream.as_bytes().chunks(size) {
                parser.push(chunk).unwrap();
            }
            let events: Vec<Event> = std::iter::from_fn(|| parser.pop()).collect();
            assert_eq!(events, expected, "chunks of {size}");
        }
    }

    /// The benchmark and the simulation read from the socket, without an HTTP client.
    #[test]
    fn http_framing_between_events_is_skipped() {
        let mut parser = Parser::default();
        parser.push(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").unwrap();
        parser.push(b"12\r\nevent: a\ndata: 1\n\n\r\n12\r\nevent: b\ndata: 2\n\n\r\n").unwrap();
        assert_eq!(parser.pop_named("b"), Some(event("b", None, "2")));
        assert_eq!(parser.pop(), None);
    }

    #[test]
    fn the_limit_applies_to_each_event() {
        let half = format!("data: {}\n", "x".repeat(EVENT_MAX / 2));
        let mut parser = Parser::default();
        assert_eq!(parser.push(format!("{half}\n{half}\n{half}").as_bytes()), Ok(()));
        assert_eq!(parser.push(half.as_bytes()), Err(TooLong));
        assert_eq!(std::iter::from_fn(|| parser.pop()).count(), 2);
        assert_eq!(Parser::for_live_map().push(half.repeat(2).as_bytes()), Ok(()));
    }
}
