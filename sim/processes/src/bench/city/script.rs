//! What the phones read, and how often they upload. `pages.json` describes the pages in `web`, and
//! a browser test fails if they send more. `polling.json` describes an app that reads everything
//! again after each event, and every 10 s.

use serde::Deserialize;
use std::collections::BTreeMap;

/// A moment at which a phone reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Occasion {
    /// The driver's stream begins with the current state.
    Connect,
    /// A stream continues from its cursor.
    Reconnect,
    Quote,
    Book,
    Accept,
    Arrive,
    Start,
    End,
    Poll,
}

/// The paths of GET requests, with placeholders such as `{trip}`.
pub(super) type Reads = BTreeMap<Occasion, Vec<String>>;

#[derive(Debug, Deserialize)]
pub(super) struct Intervals {
    pub(super) trail_point: u64,
    pub(super) trail_upload: u64,
    pub(super) backup: u64,
    pub(super) poll: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Script {
    pub(super) every_s: Intervals,
    pub(super) drive: Reads,
    pub(super) ride: Reads,
}

impl Script {
    pub(super) fn load(polling: bool) -> Self {
        let text = if polling { include_str!("polling.json") } else { include_str!("pages.json") };
        serde_json::from_str(text).expect("a test parses both files")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_read_less_than_an_app_that_polls() {
        let count = |it: Script| it.drive.values().chain(it.ride.values()).flatten().count();
        assert!(count(Script::load(false)) < count(Script::load(true)));
    }
}
