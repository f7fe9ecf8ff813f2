//! How far each sink has received the events of a partition. A sink is a system outside the
//! cluster, such as a message broker.

use super::event::Mark;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of sinks of a cluster, including those that were removed from the configuration.
pub const SINKS_MAX: usize = 16;
/// Begins the name of the sink for a tenant's own mail server, which does not count against
/// [`SINKS_MAX`]. No other sink has a dot in its name. Needs feature level 4.
pub const TENANT_MAIL: &str = "mail.";
/// The longest name of a sink, in bytes.
pub const NAME_MAX: usize = 32;
/// Maximum number of dead letters that a cursor remembers. A later one replaces the oldest.
pub const DEAD_LETTERS_MAX: usize = 16;

/// The cursors of a partition's sinks, by name of the sink.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursors {
    pub sinks: BTreeMap<String, SinkCursor>,
}

/// How far a sink has received the events of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkCursor {
    /// The sink has everything up to this position.
    pub position: Mark,
    /// The last message of each topic, by name of the topic, or the position from which the sink
    /// gets its messages. The next message names it as its predecessor. Topics that the sink does
    /// not want are missing.
    pub last: BTreeMap<String, Mark>,
    /// The last messages that the sink refused for ever, oldest first.
    pub dead: Vec<DeadLetter>,
    /// How often an operator has moved the cursor. Senders keep the number. It tells them of a
    /// rewind to the position that they stored last.
    pub rewinds: u32,
}

/// A message that a sink refused for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// The position of its event.
    pub event: Mark,
    /// The status with which the sink refused it, as in HTTP or SMTP.
    pub status: u16,
}

/// A move of one cursor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CursorMove {
    pub sink: String,
    /// The position that the cursor must have. `None` creates the cursor.
    pub from: Option<Mark>,
    /// The new cursor. Refused if it has fewer `rewinds` than the stored one.
    pub to: SinkCursor,
}
