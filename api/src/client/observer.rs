//! Reports each try of a call, for programs that count, log or check them.

use proto::ids::NodeId;
use std::fmt;

/// Receives a report of every try. It runs in the task of the caller, so it must not block.
pub trait CallObserver: Send {
    /// Called when a try is sent to a node.
    fn leaves(&mut self, to: &str) {
        let _ = to;
    }
    /// Called with the result of a try.
    fn tried(&mut self, tried: &CallAttempt<'_>);
}

/// Ignores all reports.
impl CallObserver for () {
    fn tried(&mut self, _: &CallAttempt<'_>) {}
}

/// The result of one try.
#[derive(Debug)]
pub struct CallAttempt<'a> {
    /// The address of the node; empty if there was none.
    pub node: &'a str,
    /// The time since the call began, in milliseconds.
    pub after_ms: u64,
    /// The answer, or why there is none.
    pub came: AttemptResult<'a>,
}

/// The answer to a try, or why there is none.
#[derive(Debug, Clone, Copy)]
pub enum AttemptResult<'a> {
    /// The node answered.
    Answer {
        /// The HTTP status.
        status: u16,
        /// The code of a refusal; empty on success.
        code: &'a str,
        /// The detail of a refusal, in a sentence.
        detail: &'a str,
        /// The node that served the request, if the answer names it.
        served_by: Option<NodeId>,
        /// How often the request was forwarded.
        hops: Option<u8>,
        /// Whether the answer settles the call. If not, the call is tried again.
        settles: bool,
    },
    /// There was no answer. The call is tried again.
    Nothing(NoAnswer),
}

/// Why a try got no answer. After [`NoAnswer::Lost`], [`NoAnswer::Timeout`] and
/// [`NoAnswer::TooLong`], the request may have been executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum NoAnswer {
    /// The connection could not be opened.
    NoConnection,
    /// The connection broke.
    Lost,
    /// The answer took too long.
    Timeout,
    /// The request was not sent, because the client had too many others in progress to this node.
    NotSent,
    /// No node's address is known.
    Nowhere,
    /// The answer exceeds the size limit. Only [`Client::text_of`](super::Client::text_of) returns
    /// this.
    TooLong,
}

impl NoAnswer {
    /// Returns a label for counters.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoConnection => "no connection",
            Self::Lost => "connection lost",
            Self::Timeout => "timeout",
            Self::NotSent => "not sent",
            Self::Nowhere => "no node known",
            Self::TooLong => "answer too long",
        }
    }
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
