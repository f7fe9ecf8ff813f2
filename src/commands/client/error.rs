//! Why a command of `hansom client` failed, and what to do next.

use crate::commands::hints::hint;
use api::client::{Failure, NoResponse, OutcomeUnknown};
use node::print::WriteError;
use proto::Code;
use std::fmt;

/// Why a command has no result.
#[derive(Debug)]
pub(in crate::commands) enum CommandError {
    /// The arguments are not valid, beyond what clap can check.
    Usage(String),
    /// There is nothing to send a request about, or no way to send it.
    Sentence(String),
    /// The call failed.
    Failed {
        failure: Failure,
        /// True if the command accepts `--key` to settle an unknown outcome. False if it may be
        /// repeated as it is.
        needs_key: bool,
        /// The id that the command looked up. A repeated command must name it.
        found: Option<String>,
    },
    /// The result can't be printed.
    Unwritten(WriteError),
}

impl CommandError {
    /// Adds the id that the command looked up.
    pub(super) fn with_id(self, id: &impl fmt::Display) -> Self {
        match self {
            Self::Failed { failure, needs_key, found: _ } => {
                Self::Failed { failure, needs_key, found: Some(id.to_string()) }
            }
            other @ (Self::Usage(_) | Self::Sentence(_) | Self::Unwritten(_)) => other,
        }
    }

    /// Marks a step that the command can repeat without a key.
    pub(in crate::commands) fn repeatable(self) -> Self {
        match self {
            Self::Failed { failure, needs_key: _, found } => {
                Self::Failed { failure, needs_key: false, found }
            }
            other @ (Self::Usage(_) | Self::Sentence(_) | Self::Unwritten(_)) => other,
        }
    }

    /// Returns true if the request was refused with this code.
    pub(super) fn is(&self, code: Code) -> bool {
        matches!(self, Self::Failed { failure, .. } if failure.is(code))
    }

    /// Returns true if the arguments are not valid.
    pub(super) fn is_usage(&self) -> bool {
        matches!(self, Self::Usage(_))
    }

    /// Returns true if the reader of the output has closed the pipe.
    pub(super) fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Unwritten(unwritten) if unwritten.is_closed())
    }
}

impl From<WriteError> for CommandError {
    fn from(unwritten: WriteError) -> Self {
        Self::Unwritten(unwritten)
    }
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Usage(sentence) | Self::Sentence(sentence) => f.write_str(sentence),
            Self::Unwritten(unwritten) => unwritten.fmt(f),
            Self::Failed { failure: Failure::Refused(refused), .. } => {
                write!(f, "{refused}{}", hint(refused.code.as_str()))
            }
            Self::Failed { failure: Failure::Unreadable(unreadable), .. } => write!(
                f,
                "{unreadable}\n  does --node run this version of hansom? --json prints any response"
            ),
            Self::Failed { failure: Failure::OutcomeUnknown(unsettled), needs_key, found } => {
                let OutcomeUnknown { key, tries, last, refused, not_received, .. } = unsettled;
                write!(f, "gave up after {tries} tries, the last: {last}")?;
                if *last == NoResponse::NoConnection.to_string() {
                    f.write_str("\n  is a node running, and is --node right?")?;
                }
                if refused.is_some() {
                    return f.write_str("\n  no try has changed anything; repeat it later");
                }
                let found = found.iter().map(|id| format!("{id} ")).collect::<String>();
                match (needs_key, not_received) {
                    (true, true) => f.write_str(
                        "\n  no node has received the command, so it has changed nothing; repeat it later",
                    ),
                    (true, false) => write!(
                        f,
                        "\n  nobody knows whether it was done; the same command with `{found}--key {key}` settles it"
                    ),
                    (false, _) => f.write_str("\n  repeating the command does no harm"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::client::{Key, Reason, Refused};

    fn unknown(last: &str) -> OutcomeUnknown {
        OutcomeUnknown {
            key: Key(0xab),
            tries: 8,
            last: last.to_owned(),
            retry_after_ms: None,
            refused: None,
            not_received: false,
        }
    }

    fn failed(unknown: OutcomeUnknown) -> CommandError {
        CommandError::Failed { failure: unknown.into(), needs_key: true, found: None }
    }

    fn outcome_unknown_error(last: &str) -> CommandError {
        failed(unknown(last))
    }

    #[test]
    fn an_unsettled_change_names_the_key_that_settles_it_and_what_was_looked_up() {
        let text = outcome_unknown_error("503 RETRY: no leader").to_string();
        assert!(text.contains("`--key 000000000000000000000000000000ab` settles it"), "{text}");
        assert!(!text.contains("is a node running"), "{text}");
        let text = outcome_unknown_error("no connection").with_id(&"off_1").to_string();
        assert!(text.contains("`off_1 --key 0000") && text.contains("is a node running"), "{text}");
        let text = outcome_unknown_error("timeout").repeatable().to_string();
        assert!(text.contains("does no harm") && !text.contains("--key"), "{text}");
    }

    #[test]
    fn a_change_that_every_node_refused_needs_no_key() {
        let refused = Some(Code::NotReady);
        let unknown = OutcomeUnknown { refused, ..unknown("503 NOT_READY: is starting") };
        let text = failed(unknown).to_string();
        assert!(text.contains("no try has changed") && !text.contains("--key"), "{text}");
    }

    #[test]
    fn a_change_that_no_node_received_needs_no_key() {
        let unknown = OutcomeUnknown { not_received: true, ..unknown("no connection") };
        let text = failed(unknown.clone()).to_string();
        assert!(text.contains("is a node running") && text.contains("changed nothing"), "{text}");
        assert!(!text.contains("nobody knows") && !text.contains("--key"), "{text}");
        let text = failed(unknown).repeatable().to_string();
        assert!(text.contains("does no harm") && !text.contains("changed nothing"), "{text}");
    }

    #[test]
    fn a_refusal_says_its_code_its_sentence_and_what_to_do() {
        let code = Reason::Known(Code::ZoneNotFound);
        let detail = "no such zone".to_owned();
        let failure = Refused { status: 404, code, detail }.into();
        let text = CommandError::Failed { failure, needs_key: true, found: None }.to_string();
        assert_eq!(
            text,
            "refused with 404 ZONE_NOT_FOUND: no such zone\n  hansom zones lists all zones"
        );
    }
}
