//! Protects a restarted member against recorded gossip. Without it, recorded datagrams of a dead
//! member would make that member look alive to a node that has just started.
//!
//! Each datagram contains its sender's generation and the number of datagrams sent before. The
//! highest of each sender is written to disk once a second, so an attacker can repeat at most the
//! last second before a crash. A running member needs no such protection, because gossip ignores
//! heartbeats that are not newer.
//!
//! A member's own datagrams tell it nothing, but recorded ones contain heartbeats of members that
//! have died since. So it ignores them.

use parking_lot::Mutex;
use proto::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

const FILE: &str = "heard";
const TEMPORARY: &str = "heard.new";
/// Time between two writes.
const EVERY: Duration = Duration::from_secs(1);

/// The position of a datagram among all datagrams of its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) sender: NodeId,
    /// The generation of the sender, and the number of the datagram since that start.
    pub(crate) place: (u64, u64),
}

impl Stamp {
    /// Its size in a datagram, in bytes.
    pub(crate) const LEN: usize = 24;

    pub(crate) fn to_bytes(self) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        let numbers = [self.sender.0, self.place.0, self.place.1];
        for (part, number) in bytes.chunks_exact_mut(8).zip(numbers) {
            part.copy_from_slice(&number.to_be_bytes());
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; Self::LEN]) -> Self {
        let number = |at: usize| {
            bytes[at * 8..][..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
        };
        Self { sender: NodeId(number(0)), place: (number(1), number(2)) }
    }
}

type Places = BTreeMap<NodeId, (u64, u64)>;

/// The newest datagram of each sender.
#[derive(Debug)]
pub(crate) struct Heard {
    me: NodeId,
    /// How often this member has started.
    generation: u64,
    /// As stored on disk when this member started.
    before: Places,
    newest: Mutex<Places>,
}

impl Heard {
    /// Loads the file in `directory`, and keeps it up to date from then on. Without a directory,
    /// everything is only in memory. `me` and `generation` are those of this member.
    pub(crate) fn start(directory: Option<PathBuf>, me: NodeId, generation: u64) -> Arc<Self> {
        let before = directory.as_deref().map(read).unwrap_or_default();
        let newest = Mutex::new(before.clone());
        let heard = Arc::new(Self { me, generation, before, newest });
        if let Some(directory) = directory {
            tokio::spawn(keep(Arc::downgrade(&heard), directory));
        }
        heard
    }

    /// Records a datagram. Returns false if this member received it, or a later one, before its
    /// last start, or if this member sent it. A newer generation is another process with the same
    /// id, which this member must detect.
    pub(crate) fn admits(&self, stamp: Stamp) -> bool {
        let Stamp { sender, place } = stamp;
        if sender == self.me && place.0 <= self.generation {
            return false;
        }
        if self.before.get(&sender).is_some_and(|known| place <= *known) {
            return false;
        }
        let mut newest = self.newest.lock();
        let known = newest.entry(sender).or_insert(place);
        *known = place.max(*known);
        true
    }
}

/// Writes the newest datagrams once a second, until gossip has ended.
async fn keep(heard: Weak<Heard>, directory: PathBuf) {
    let mut written = Places::new();
    loop {
        tokio::time::sleep(EVERY).await;
        let Some(newest) = heard.upgrade().map(|heard| heard.newest.lock().clone()) else { return };
        if newest == written {
            continue;
        }
        let places = newest.clone();
        let to = directory.clone();
        match tokio::task::spawn_blocking(move || write(&places, &to)).await {
            Ok(Ok(())) => written = newest,
            Ok(Err(error)) => tracing::warn!(%error, "cannot write gossip's replay protection"),
            Err(_) => return,
        }
    }
}

/// The file is not synced. After a power cut it may be missing, which costs only the protection.
fn write(places: &Places, directory: &Path) -> io::Result<()> {
    let line =
        |(sender, place): (&NodeId, &(u64, u64))| format!("{} {} {}\n", sender.0, place.0, place.1);
    let text: String = places.iter().map(line).collect();
    std::fs::write(directory.join(TEMPORARY), text)?;
    std::fs::rename(directory.join(TEMPORARY), directory.join(FILE))
}

/// Reads the file. Skips invalid lines.
fn read(directory: &Path) -> Places {
    let text = std::fs::read_to_string(directory.join(FILE)).unwrap_or_default();
    let place = |line: &str| {
        let mut numbers = line.split(' ').map(str::parse::<u64>);
        let mut next = || numbers.next()?.ok();
        Some((NodeId(next()?), (next()?, next()?)))
    };
    text.lines().filter_map(place).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(sender: u64, generation: u64, number: u64) -> Stamp {
        Stamp { sender: NodeId(sender), place: (generation, number) }
    }

    #[test]
    fn a_stamp_comes_back_from_its_bytes() {
        let one = stamp(7, 1 << 40, u64::MAX);
        assert_eq!(Stamp::from_bytes(&one.to_bytes()), one);
    }

    #[test]
    fn a_members_own_recorded_gossip_is_not_heard() {
        let heard = Heard::start(None, NodeId(2), 4);
        for own in [stamp(2, 3, 99), stamp(2, 4, 0), stamp(2, 4, 99)] {
            assert!(!heard.admits(own), "{own:?}");
        }
        for other in [stamp(2, 5, 0), stamp(3, 3, 99)] {
            assert!(heard.admits(other), "{other:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_heard_before_a_restart_is_not_heard_again() {
        let directory = tempfile::tempdir().unwrap();
        let start = || Heard::start(Some(directory.path().to_owned()), NodeId(1), 1);
        let first = start();
        assert!(
            first.admits(stamp(2, 3, 9)) && first.admits(stamp(2, 3, 8)),
            "any order is allowed"
        );
        while !directory.path().join(FILE).exists() {
            tokio::time::sleep(EVERY).await;
        }
        drop(first);
        let again = start();
        for old in [stamp(2, 3, 9), stamp(2, 3, 1), stamp(2, 2, 99)] {
            assert!(!again.admits(old), "{old:?}");
        }
        for new in [stamp(2, 3, 10), stamp(2, 4, 0), stamp(5, 1, 0)] {
            assert!(again.admits(new), "{new:?}");
        }
        std::fs::write(directory.path().join(FILE), "2 3 x\nwhat\n5 1 4\n").unwrap();
        assert_eq!(read(directory.path()), Places::from([(NodeId(5), (1, 4))]));
    }
}
