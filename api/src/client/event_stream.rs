//! A stream of server-sent events that another node continues when one fails.

use super::call::Request;
use super::{Client, Verdict, read};
use crate::Problem;
use crate::client::error::{Failure, Unreadable};
use crate::client::http_transport::{HttpResponse, Stream};
use crate::client::observer::NoResponse;
use crate::sse::{Event, Parser, TooLong};
use serde::de::{DeserializeOwned, IgnoredAny};
use std::pin::Pin;
use std::time::Duration;
use tokio::time::{Sleep, sleep};

/// After this silence, the client changes to another node. A live node sends something every ten
/// seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// A connection, and the time until it counts as silent. Callers may stop waiting and begin again,
/// so the time does not begin with each wait.
#[derive(Debug)]
struct Connection {
    stream: Stream,
    idle_timer: Pin<Box<Sleep>>,
}

/// The received part of a stream, and the connection that it comes from.
#[derive(Debug, Default)]
pub(super) struct EventStream {
    open: Option<Connection>,
    parser: Parser,
    /// Whether there is a pause before the next connection.
    pauses: bool,
    /// Whether the last connection was lost.
    was_lost: bool,
}

/// Returns a random fraction of a delay. A dead node had the streams of thousands of phones, and
/// they must not connect to the others at the same moment.
fn jitter(pause: Duration, random: u64) -> Duration {
    pause * u32::try_from(random % 1_000).unwrap_or(0) / 1_000
}

impl EventStream {
    /// Removes and returns the first complete event of the received text.
    pub(super) fn take(&mut self) -> Option<Event> {
        self.parser.pop()
    }

    /// Receives more text, or closes a connection that brings none. If none is open, opens one with
    /// `request`, after a pause unless it is the first. After a lost connection, there is always at
    /// least a part of the pause. Returns an error if no node responds within the client's timeout.
    pub(super) async fn receive(
        &mut self,
        client: &Client,
        pause: Duration,
        request: impl FnOnce() -> Request,
    ) -> Result<(), Failure> {
        let open = match &mut self.open {
            Some(open) => open,
            None => {
                self.parser = Parser::default();
                let request = request();
                let was_lost = std::mem::take(&mut self.was_lost);
                if std::mem::replace(&mut self.pauses, true) {
                    sleep(pause).await;
                } else if was_lost {
                    sleep(jitter(pause, request.key.random(u32::MAX))).await;
                }
                let stream = client.open(&request).await?;
                self.open.insert(Connection { stream, idle_timer: Box::pin(sleep(IDLE_TIMEOUT)) })
            }
        };
        let received = tokio::select! {
            biased; // a caller may have been busy while the text arrived
            received = open.stream.next() => received,
            () = &mut open.idle_timer => Err(NoResponse::Timeout),
        };
        match received {
            Ok(Some(piece)) => match self.parser.push(&piece) {
                Ok(()) => open.idle_timer.set(sleep(IDLE_TIMEOUT)),
                Err(TooLong) => self.open = None,
            },
            // The stream ended. Another node continues, as it does after too long an event.
            Ok(None) => self.open = None,
            // It broke, or is silent.
            Err(_) => {
                self.open = None;
                self.was_lost = true;
            }
        }
        Ok(())
    }

    /// Leaves out the pause before the next connection.
    pub(super) const fn skip_backoff(&mut self) {
        self.pauses = false;
    }
}

impl Client {
    /// Opens a stream at some node.
    async fn open(&self, request: &Request) -> Result<Stream, Failure> {
        let opened = |response: &mut HttpResponse| match response.stream.take() {
            Some(stream) => (Problem::default(), Verdict::Final(Ok(stream))),
            None => {
                let (problem, verdict) = read::<IgnoredAny>(response);
                let verdict = match verdict {
                    Verdict::Final(Err(failure)) => Verdict::Final(Err(failure)),
                    Verdict::Final(Ok(_)) => Verdict::Final(Err(Unreadable {
                        status: response.status,
                        detail: "the response is not an event stream".to_owned(),
                    }
                    .into())),
                    Verdict::Retry { base_ms, retry_after_ms, why, effect } => {
                        Verdict::Retry { base_ms, retry_after_ms, why, effect }
                    }
                };
                (problem, verdict)
            }
        };
        self.retry_loop(request, &mut (), opened).await
    }
}

/// Parses the data of an event.
pub(super) fn parse_data<T: DeserializeOwned>(data: &str) -> Result<T, Failure> {
    serde_json::from_str(data)
        .map_err(|error| Unreadable { status: 200, detail: error.to_string() }.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phones_that_lost_one_node_connect_at_different_times() {
        let pause = Duration::from_millis(500);
        let parts = (0..1_000).map(|random| jitter(pause, random));
        let mean = parts.clone().sum::<Duration>() / 1_000;
        assert!((240..260).contains(&mean.as_millis()), "{mean:?}");
        assert!(parts.min() == Some(Duration::ZERO) && jitter(pause, u64::MAX) < pause);
    }
}
