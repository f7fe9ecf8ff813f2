//! The errors of a call.

use crate::client::key::Key;
use crate::client::observer::NoResponse;
use proto::code::Code;
use std::fmt;

/// Why a call returned no value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The request was refused. A retry does not help, and nothing was changed.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The request was executed, but this client can't read the response.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    /// The outcome is unknown.
    #[error(transparent)]
    OutcomeUnknown(#[from] OutcomeUnknown),
}

impl Failure {
    /// Returns true if the request was refused for this reason.
    pub fn is(&self, code: Code) -> bool {
        match self {
            Self::Refused(refused) => refused.code == Reason::Known(code),
            Self::Unreadable(_) | Self::OutcomeUnknown(_) => false,
        }
    }
}

/// A final refusal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("refused with {status} {code}: {detail}")]
pub struct Refused {
    /// The HTTP status.
    pub status: u16,
    /// The stable error code.
    pub code: Reason,
    /// A sentence about this particular request.
    pub detail: String,
}

/// The code of a refusal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// A code that this version of the client contains.
    Known(Code),
    /// An unknown code: the cluster is newer, or another server responded. May be empty.
    Other(String),
}

impl Reason {
    pub(super) fn of(code: String) -> Self {
        let known = Code::ALL.iter().find(|known| known.as_str() == code);
        known.map_or(Self::Other(code), |known| Self::Known(*known))
    }
    /// Returns the code as sent by the cluster.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Known(code) => code.as_str(),
            Self::Other(code) => code,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A response that this client can't read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the response with status {status} cannot be read: {detail}")]
pub struct Unreadable {
    /// The HTTP status.
    pub status: u16,
    /// What is wrong with the body.
    pub detail: String,
}

/// The timeout of the client passed, or its token expired, before the response was definite. Unless
/// nodes [refused](Self::refused) all tries or [received](Self::not_received) none, a change may
/// have been made, or may still be made. To find out, repeat the same call under the same key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} after {tries} tries, the last: {last}; repeat the call with key {key}",
    outcome(*refused, *not_received)
)]
pub struct OutcomeUnknown {
    /// The key for repeating the call; see [`Call::with_key`](super::Call::with_key).
    pub key: Key,
    /// The number of tries.
    pub tries: u32,
    /// The result of the last try.
    pub last: String,
    /// The least pause before the call is repeated, in milliseconds. `None` if the last response
    /// asked for none, or if there was none.
    pub retry_after_ms: Option<u64>,
    /// The last refusal, if no node has executed any of these tries. A busy cluster refuses with
    /// [`Code::Overloaded`]. `None` if a try may have been executed, or if no node responded.
    pub refused: Option<Code>,
    /// True if no node has received any of these tries. Then they have changed nothing.
    pub not_received: bool,
}

const fn outcome(refused: Option<Code>, not_received: bool) -> &'static str {
    match (refused, not_received) {
        (Some(_), _) => "refused",
        (None, true) => "no node reached",
        (None, false) => "outcome unknown",
    }
}

/// What a try that did not settle its call can have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// Nothing, because no node has received the request.
    NotReceived,
    /// Nothing, because a node refused the request.
    Refused(Code),
    /// Maybe what the request asks for.
    Unknown,
}

impl Effect {
    /// Returns what a missing response means.
    pub(super) const fn without_response(why: NoResponse) -> Self {
        match why {
            NoResponse::NoConnection | NoResponse::NotSent | NoResponse::NoAddress => {
                Self::NotReceived
            }
            NoResponse::Lost | NoResponse::Timeout | NoResponse::TooLong => Self::Unknown,
        }
    }

    /// Returns what a refusal with this code means. Other codes than these may follow a part of the
    /// work.
    pub(super) fn of(code: &str) -> Self {
        let before = [Code::Overloaded, Code::RateLimited, Code::NotReady, Code::WrongRegion];
        let refused = before.into_iter().find(|known| known.as_str() == code);
        refused.map_or(Self::Unknown, Self::Refused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_is_known_by_its_name_and_a_new_one_keeps_it() {
        for code in Code::ALL {
            assert_eq!(Reason::of(code.as_str().into()), Reason::Known(*code));
        }
        assert_eq!(Reason::of("TOO_HOT".into()).as_str(), "TOO_HOT");
    }
}
