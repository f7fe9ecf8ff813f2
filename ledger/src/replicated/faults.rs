//! Deliberate bugs, one at a time. Tests and simulations use them to show that they would catch
//! such a bug. Only tests and builds with the feature `plant` contain them; elsewhere every check
//! is a constant `false`.

/// A deliberate bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A leader counts an append as acknowledged before its followers have replied.
    AckBeforeQuorum,
    /// A write is reported as durable before the sync.
    AckBeforeSync,
    /// A vote is granted without being written.
    VoteNotWritten,
    /// A vote is written before the entries that were queued ahead of it, and its sync is taken for
    /// theirs.
    VoteOvertakes,
    /// A node with a replaced disk is accepted under its old id.
    WipedIsKnown,
    /// Empty seeds bootstrap a cluster as soon as a majority of them responds.
    BootstrapWithMajority,
    /// The log is purged below snapshots that were never written.
    PurgeAboveSnapshot,
    /// A snapshot refers to history segments that were never written.
    SegmentNotWritten,
    /// A leader stamps commands with the level of its own build instead of the cluster's level.
    StampOwnLevel,
    /// A leader stamps commands with the time of its own clock, even if that is wrong.
    StampOwnTime,
    /// A node that acts as the leader answers reads without confirmation by a quorum.
    ReadWithoutBarrier,
}

/// The deliberate bug of a ledger, if any.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults(#[cfg(any(test, feature = "plant"))] pub(crate) Option<Fault>);

impl Faults {
    /// The names that select a bug.
    pub const NAMES: &[(&str, Fault)] = &[
        ("ack-before-quorum", Fault::AckBeforeQuorum),
        ("ack-before-sync", Fault::AckBeforeSync),
        ("vote-not-written", Fault::VoteNotWritten),
        ("vote-overtakes", Fault::VoteOvertakes),
        ("wiped-is-known", Fault::WipedIsKnown),
        ("bootstrap-with-majority", Fault::BootstrapWithMajority),
        ("purge-above-snapshot", Fault::PurgeAboveSnapshot),
        ("read-without-barrier", Fault::ReadWithoutBarrier),
    ];

    /// Returns the bug with that name. `None` if the name is unknown or this build contains no
    /// bugs.
    pub fn named(name: &str) -> Option<Self> {
        #[cfg(any(test, feature = "plant"))]
        return Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, it)| Self(Some(*it)));
        #[cfg(not(any(test, feature = "plant")))]
        {
            let _unknown = name;
            None
        }
    }

    /// Returns true if the bug is active.
    #[cfg(any(test, feature = "plant"))]
    pub(crate) fn make(self, fault: Fault) -> bool {
        self.0 == Some(fault)
    }
    /// Returns true if the bug is active.
    #[cfg(not(any(test, feature = "plant")))]
    pub(crate) const fn make(self, _: Fault) -> bool {
        false
    }
}
