//! The contract between the ledger and the state machine. The ledger orders, stores and
//! acknowledges bytes. The state machine interprets them. `actors` implements it.

use crate::code::{Code, Refusal};
use crate::codec::CodecError;
use crate::time::LogTime;
use crate::units::{Correction, WallMs};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The major and minor version of the oldest release that this build runs beside. That release has
/// [`Level::FLOOR`].
pub const OLDEST_PEER: (u32, u32) = (0, 3);

/// A feature level. During a rolling upgrade, builds of different versions share one log. This
/// works because the effect of a command depends only on the level stored with it. No level is
/// stored before the build of every replica supports it. A new build may change the effect of a
/// command, or write a record that older builds can't read. Then it does so only from a new level
/// on, and raises [`Level::KNOWN`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Level(pub u16);

impl Level {
    /// The level of release 0.1.0.
    pub const FIRST: Self = Self(1);
    /// The level of release 0.2.0.
    pub const SECOND: Self = Self(2);
    /// The level of release 0.3.0.
    pub const THIRD: Self = Self(3);
    /// The level of release 0.4.0.
    pub const FOURTH: Self = Self(4);
    /// The level of the previous release, and the lowest at which this build proposes commands. So
    /// only the replay of old logs needs to know the levels below it. New clusters begin here.
    pub const FLOOR: Self = Self::THIRD;
    /// The highest level that this build supports.
    pub const KNOWN: Self = Self::FOURTH;

    /// Refuses a feature with `NOT_READY` while this level is below the `needed` one.
    pub fn require(self, needed: Self) -> Result<(), Refusal> {
        if self >= needed {
            return Ok(());
        }
        let detail = format!(
            "this needs feature level {needed}, and the cluster has {self}: upgrade all its nodes"
        );
        Err(Refusal::new(Code::NotReady, detail))
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Names a record for its subscribers. It is a hash, and a collision only costs a needless read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Topic(pub u64);

/// What a replica has changed after a log position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentChanges {
    /// The changes up to this position are unknown, so any record may have changed.
    pub unknown_upto: u64,
    /// The later changes with their log positions, newest first.
    pub topics: Vec<(u64, Topic)>,
}

impl RecentChanges {
    /// Returns the log position of the last change, whether known or not.
    pub fn last_position(&self) -> u64 {
        self.topics.first().map_or(self.unknown_upto, |(position, _)| *position)
    }

    /// Returns true if a record may have changed after a log position.
    pub fn may_include(&self, topic: Topic, after: u64) -> bool {
        let mut later = self.topics.iter().take_while(|(position, _)| *position > after);
        after < self.unknown_upto || later.any(|(_, changed)| *changed == topic)
    }
}

/// The result of applying one command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// The response to the proposer.
    pub outcome: Vec<u8>,
    /// Keys whose values changed. The ledger reads these values for its next snapshot.
    pub changed: Vec<Vec<u8>>,
    /// Events for the event log, in order.
    pub events: Vec<Vec<u8>>,
    /// Keys and values that move to the archive, where they never change. The machine deletes them.
    /// The ledger reads them by key and by page, and [`StateMachine::class`] says how long.
    pub archived: Vec<(Vec<u8>, Vec<u8>)>,
    /// The records whose subscribers must read them again.
    pub topics: Vec<Topic>,
    /// The keys of the records whose actors must read them again. It may be left empty if the
    /// outcome is not wanted.
    pub wakes: Vec<Vec<u8>>,
}

/// The encoded values of a state machine at one moment. They never change.
pub trait StoredValues: fmt::Debug + Send + Sync {
    /// Returns the value of a key.
    fn value(&self, key: &[u8]) -> Option<&[u8]>;
    /// Returns all keys with their values, in key order.
    fn entries(&self) -> Box<dyn Iterator<Item = (&[u8], &[u8])> + '_>;
}

impl StoredValues for BTreeMap<Vec<u8>, Vec<u8>> {
    fn value(&self, key: &[u8]) -> Option<&[u8]> {
        self.get(key).map(Vec::as_slice)
    }

    fn entries(&self) -> Box<dyn Iterator<Item = (&[u8], &[u8])> + '_> {
        Box::new(self.iter().map(|(key, value)| (key.as_slice(), value.as_slice())))
    }
}

/// A deterministic state machine over bytes: equal commands in equal order give equal states,
/// outcomes and events on every replica. It must not read a clock, use random numbers or iterate in
/// hash order. It never fails: it refuses invalid commands in their outcome.
pub trait StateMachine: Any + Send {
    /// Applies one committed command. `at` is the command's own time, and `level` the level at
    /// which it is executed. The level never decreases, but the time may.
    fn apply(&mut self, at: WallMs, level: Level, command: &[u8]) -> Applied;

    /// Like [`Self::apply`], with the entry's full [`LogTime`]. The ledger calls this one. Where no
    /// proposer waits, as on a follower, the outcome is not wanted and may be left empty.
    fn execute(
        &mut self,
        time: LogTime,
        level: Level,
        command: &[u8],
        _wants_outcome: bool,
    ) -> Applied {
        self.apply(time.at, level, command)
    }

    /// Moves the times of what is under way, before the first entry with a corrected time. Returns
    /// the changed keys.
    fn correct(&mut self, _: Correction) -> Vec<Vec<u8>> {
        Vec::new()
    }

    /// Returns the value of a key.
    fn read(&self, key: &[u8]) -> Option<Vec<u8>>;

    /// Restores a stored value. Returns an error and changes nothing if the value can't be decoded.
    fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError>;

    /// Restores a snapshot into an empty machine, which may keep `values` as after
    /// [`Self::share_values`]. After an error the machine is incomplete and must not be used.
    fn restore_all(&mut self, values: Arc<dyn StoredValues>) -> Result<(), CodecError> {
        values.entries().try_for_each(|(key, value)| self.restore(key, value))?;
        self.share_values(values);
        Ok(())
    }

    /// Gives the machine the ledger's copy of its values, which is up to date at this moment. The
    /// machine may drop its own copies, and read these instead. Replicas do this at different
    /// moments, so it must not change any result.
    fn share_values(&mut self, _: Arc<dyn StoredValues>) {}

    /// Returns at most `max` keys and values after `after`, in key order. It returns fewer than
    /// `max` only at the end. All of them together are a snapshot.
    fn scan(&self, after: Option<&[u8]>, max: usize) -> Vec<(Vec<u8>, Vec<u8>)>;

    /// Returns the keys of entities with pending work, such as running searches and drivers who
    /// wait for a booking's response. A new leader of the partition starts with these.
    fn open_work(&self) -> Vec<Vec<u8>>;

    /// Returns the log index and the number of the event after which a reader outside the cluster
    /// still needs events. The ledger then keeps them for longer. `None` if there is no such
    /// reader.
    fn events_wanted(&self) -> Option<(u64, u32)> {
        None
    }

    /// Returns for how long the archive keeps the record of a key, or the records whose keys begin
    /// with a prefix.
    fn class(&self, _: &[u8]) -> Class {
        Class::Permanent
    }

    /// Returns the time that a key contains. Each key of a class that
    /// [moves to a database](crate::archive) needs one, because it tells the ledger whether a
    /// missing record may be there. `None` for a key that is never archived in such a class.
    fn key_time(&self, _: &[u8]) -> Option<WallMs> {
        None
    }

    /// Returns the value of an archived record, which the machine may have encrypted. `None` if it
    /// can no longer be read, and so counts as deleted.
    fn open(&self, _key: &[u8], archived: Vec<u8>) -> Option<Vec<u8>> {
        Some(archived)
    }

    /// Panics if the state contradicts itself. It reads all values, so only tests call it. In a
    /// serving node, one bad entry would also stop every replica.
    fn check_invariants(&self) {}

    /// Returns how many records commands and reads have visited so far. Tests find scans with it.
    fn visits(&mut self) -> u64 {
        0
    }

    /// Removes what is too old at the trusted time. The ledger calls this about once an hour, at
    /// the same place in the log on every replica. So a partition without commands forgets too.
    /// The rides that were archived before `rides_from` have expired.
    fn sweep(&mut self, _: LogTime, _: Level, _rides_from: WallMs) -> Applied {
        Applied::default()
    }
}

/// The retention class of an archived record. Each class has segments of its own, which are deleted
/// whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Class {
    /// Kept for a day: responses to idempotency keys.
    Day,
    /// Kept for some weeks: trails and surge tables.
    Trail,
    /// Kept for a year or more: rides and their money.
    Ride,
    /// Never deleted: earlier versions of documents.
    Permanent,
}

impl Class {
    pub const ALL: [Self; 4] = [Self::Day, Self::Trail, Self::Ride, Self::Permanent];

    /// Returns the name in metrics and backups.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Day => "day",
            Self::Trail => "trail",
            Self::Ride => "ride",
            Self::Permanent => "permanent",
        }
    }
}
