//! Reports each try of a call, for programs that count, log or check them.

use proto::ids::NodeId;
use std::fmt;

/// Receives a report of every try. It runs in the task of the caller, so it must not block.
pub trait CallObserver: Send {
    /// Called when a try is sent to a node.
    fn on_send(&mut self, to: &str) {
        let _ = to;
    }
    /// Called with the result of a try.
    fn on_result(&mut self, tried: &CallAttempt<'_>);
}

/// Ignores all reports.
impl CallObserver for () {
    fn on_result(&mut self, _: &CallAttempt<'_>) {}
}

/// The result of one try.
#[derive(Debug)]
pub struct CallAttempt<'a> {
    /// The address of the node; empty if there was none.
    pub node: &'a str,
    /// The time since the call began, in milliseconds.
    pub after_ms: u64,
    /// The response, or why there is none.
    pub result: AttemptResult<'a>,
}

/// The response to a try, or why there is none.
#[derive(Debug, Clone, Copy)]
pub enum AttemptResult<'a> {
    /// The node responded.
    Response {
        /// The HTTP status.
        status: u16,
        /// The code of a refusal; empty on success.
        code: &'a str,
        /// The detail of a refusal, in a sentence.
        detail: &'a str,
        /// The node that served the request, if the response names it.
        served_by: Option<NodeId>,
        /// How often the request was forwarded.
        hops: Option<u8>,
        /// Whether the response settles the call. If not, the call is tried again.
        is_final: bool,
    },
    /// There was no response. The call is tried again.
    Nothing(NoResponse),
}

/// Why a try got no response. After [`NoResponse::Lost`], [`NoResponse::Timeout`] and
/// [`NoResponse::TooLong`], the request may have been executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum NoResponse {
    /// The connection could not be opened.
    NoConnection,
    /// The connection broke.
    Lost,
    /// The response took too long.
    Timeout,
    /// The request was not sent, because the client had too many others in progress to this node.
    NotSent,
    /// No node's address is known.
    NoAddress,
    /// The response exceeds the size limit. Only [`Client::text_of`](super::Client::text_of)
    /// returns this.
    TooLong,
}

impl NoResponse {
    /// Returns a label for counters.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoConnection => "no connection",
            Self::Lost => "connection lost",
            Self::Timeout => "timeout",
            Self::NotSent => "not sent",
            Self::NoAddress => "no node known",
            Self::TooLong => "response too long",
        }
    }
}

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
