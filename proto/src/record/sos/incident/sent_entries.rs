//! Entries in a message between nodes.

use super::Entry;
use crate::codec;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Entries on their way to another node. Each is encoded for itself, so a node of an older build
/// can skip those that it does not know.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentEntries(Vec<Bytes>);

/// Shows no details of callers.
impl fmt::Debug for SentEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SentEntries({})", self.0.len())
    }
}

impl SentEntries {
    /// Encodes entries.
    pub fn new<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        Self(entries.into_iter().map(|entry| codec::encode(entry).into()).collect())
    }

    /// Returns the entries that this build can read, and how many others there are.
    pub fn read(&self) -> (Vec<Entry>, usize) {
        let known: Vec<Entry> =
            self.0.iter().filter_map(|entry| codec::decode(entry).ok()).collect();
        let others = self.0.len() - known.len();
        (known, others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::IncidentId;
    use crate::record::sos::incident::{EntryKey, EntryKind, PHONE};
    use crate::units::WallMs;

    #[test]
    fn an_unknown_entry_does_not_hide_the_others() {
        let key = |n| EntryKey { incident: IncidentId::from_raw(1), source: PHONE, n };
        let entries = [0, 1].map(|n| Entry { key: key(n), at: WallMs(1), kind: EntryKind::Safe });
        let mut sent = SentEntries::new(&entries);
        assert_eq!(sent.read(), (entries.to_vec(), 0));
        let mut unknown = codec::encode(&entries[0]);
        *unknown.last_mut().unwrap() = 200; // the kind
        sent.0[0] = unknown.into();
        assert_eq!(sent.read(), (entries[1..].to_vec(), 1));
    }
}
