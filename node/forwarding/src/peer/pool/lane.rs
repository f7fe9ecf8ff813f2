//! The purposes of connections, and the limits and timeouts that follow from them.

use crate::peer::handshake::Priority;
use proto::backoff::{Backoff, jitter_ms};
use std::time::Duration;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Requests of clients and actors.
    Calls,
    /// The ledger's votes, heartbeats and entries.
    Consensus,
    /// Chunks of the ledger's snapshots.
    Snapshots,
    /// Entries of the emergency service.
    Incidents,
}

/// Maximum number of outstanding calls to one peer, on one lane. At a peer's usual 1 ms, this is a
/// million calls per second. A peer with so many outstanding calls is stuck.
pub const IN_FLIGHT_MAX: usize = 1024;
/// Maximum number of snapshot chunks in flight. They are large: two for each of 64 partitions are
/// 96 MiB.
const CHUNKS_IN_FLIGHT_MAX: usize = 128;
/// The backoff after the first failed dial, in milliseconds. It doubles with each failure.
const BACKOFF_MIN_MS: u64 = 50;

impl From<ledger::Lane> for Lane {
    fn from(lane: ledger::Lane) -> Self {
        match lane {
            ledger::Lane::Consensus => Self::Consensus,
            ledger::Lane::Snapshots => Self::Snapshots,
        }
    }
}

impl Lane {
    /// Returns the name of the lane in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Calls => "calls",
            Self::Consensus => "consensus",
            Self::Snapshots => "snapshots",
            Self::Incidents => "incidents",
        }
    }

    /// Returns which threads serve this lane.
    pub(super) const fn priority(self) -> Priority {
        match self {
            Self::Calls => Priority::Normal,
            Self::Consensus | Self::Snapshots => Priority::Urgent,
            Self::Incidents => Priority::Emergency,
        }
    }

    /// Returns the most outstanding calls to one peer.
    pub(super) const fn in_flight_max(self) -> usize {
        match self {
            Self::Calls | Self::Consensus | Self::Incidents => IN_FLIGHT_MAX,
            Self::Snapshots => CHUNKS_IN_FLIGHT_MAX,
        }
    }

    /// Returns how long each round trip of a dial may take: connecting, and the handshake. A dial
    /// whose packets were lost stays without effect even when the network recovers, so consensus
    /// gives up sooner.
    pub(super) const fn dial_timeout(self) -> Duration {
        Duration::from_millis(match self {
            Self::Calls | Self::Snapshots | Self::Incidents => 1_000,
            Self::Consensus => 500,
        })
    }

    /// Returns the longest pause between dials, in milliseconds. A peer that has returned is found
    /// within this time. For consensus it is short, because a partition whose leader can't reach a
    /// majority serves no request. An emergency must have its second copy soon.
    const fn backoff_max_ms(self) -> u64 {
        match self {
            Self::Calls | Self::Snapshots => 1_000,
            Self::Consensus | Self::Incidents => 200,
        }
    }

    /// Returns how long a connection may be silent while calls wait on it, in milliseconds. Then it
    /// is dropped, because the network may have lost it without an error. A chunk of a snapshot may
    /// wait for a disk.
    pub(super) const fn stall_timeout_ms(self) -> u64 {
        match self {
            Self::Calls | Self::Consensus | Self::Incidents => 1_000,
            Self::Snapshots => 5_000,
        }
    }

    /// Returns the pause before the next dial (exponential backoff with jitter). It doubles with
    /// each failure, and half of it is random, so that peers do not dial a returning node all at
    /// once.
    pub(super) fn backoff(self, failures: u32, random: u64) -> Duration {
        let delay_ms = Backoff::new(BACKOFF_MIN_MS, self.backoff_max_ms()).delay_ms(failures);
        Duration::from_millis(jitter_ms(delay_ms, 0, random))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_up_to_the_lanes_maximum() {
        for (lane, longest_ms) in [
            (Lane::Calls, 1_000),
            (Lane::Consensus, 200),
            (Lane::Snapshots, 1_000),
            (Lane::Incidents, 200),
        ] {
            for failures in [0, 1, 2, 9, 10, 11, 63, 64, u32::MAX] {
                let least = lane.backoff(failures, 0);
                let most = lane.backoff(failures, longest_ms / 2);
                assert!(least >= Duration::from_millis(25), "{lane:?} {failures}: {least:?}");
                for random in [0, 1, 99, u64::MAX] {
                    let pause = lane.backoff(failures, random);
                    assert!(pause <= Duration::from_millis(longest_ms), "{lane:?}: {pause:?}");
                }
                if failures >= 10 {
                    assert_eq!(least, Duration::from_millis(longest_ms / 2));
                    assert_eq!(most, Duration::from_millis(longest_ms));
                }
            }
        }
    }
}
