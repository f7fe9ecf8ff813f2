//! Measures how long a takeover takes: from the fault that hit the leader to the first acknowledged
//! write that was sent after it. This is a figure and not an invariant; [`super::served`] sets the
//! bound. Takeovers that another fault disturbed are counted separately.

use crate::plan::fault::Kind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A partition that lost its leader, and recovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    /// The kind of fault that hit the leader.
    pub kind: Kind,
    /// How long its writes were not acknowledged, in milliseconds.
    pub took_ms: u64,
    /// Whether no other fault happened meanwhile, and some replica could be elected all the time.
    pub clean: bool,
}

#[derive(Debug)]
struct PendingTakeover {
    fault: usize,
    kind: Kind,
    at: Duration,
    clean: bool,
}

/// All takeovers of a run.
#[derive(Debug, Default)]
pub struct Takeovers {
    open: BTreeMap<u16, PendingTakeover>,
    done: Vec<Takeover>,
}

impl Takeovers {
    /// Records that a fault hit the leader of these partitions.
    pub fn begin(&mut self, now: Duration, fault: usize, kind: Kind, groups: &[u16], clean: bool) {
        for group in groups {
            self.open.insert(*group, PendingTakeover { fault, kind, at: now, clean });
        }
    }

    /// Records a change by this fault. Takeovers after other faults are no longer undisturbed.
    pub fn mark_disturbed(&mut self, by: usize) {
        self.open.values_mut().filter(|open| open.fault != by).for_each(|open| open.clean = false);
    }

    /// Records that no replica of this partition can be elected now. The takeover is then not
    /// counted as undisturbed, because it is not slow by its own fault.
    pub fn mark_unable_to_serve(&mut self, group: u16) {
        self.open.entry(group).and_modify(|open| open.clean = false);
    }

    /// Records an acknowledged write, with the time at which it was sent.
    pub fn record_ack(&mut self, requested: Duration, now: Duration, group: u16) {
        if let Some(open) = self.open.get(&group)
            && requested >= open.at
        {
            let took_ms = u64::try_from((now - open.at).as_millis()).unwrap_or(u64::MAX);
            self.done.push(Takeover { kind: open.kind, took_ms, clean: open.clean });
            self.open.remove(&group);
        }
    }

    /// Returns all completed takeovers.
    pub fn done(&self) -> Vec<Takeover> {
        self.done.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_takeover_ends_with_a_write_that_was_sent_after_the_fault() {
        let ms = Duration::from_millis;
        let mut takeovers = Takeovers::default();
        takeovers.begin(ms(100), 1, Kind::Crash, &[1, 2], true);
        takeovers.record_ack(ms(90), ms(110), 1);
        assert_eq!(takeovers.done(), []);
        takeovers.record_ack(ms(120), ms(900), 1);
        takeovers.mark_disturbed(1);
        takeovers.mark_disturbed(2);
        takeovers.record_ack(ms(950), ms(1_100), 2);
        let crash = |took_ms, clean| Takeover { kind: Kind::Crash, took_ms, clean };
        assert_eq!(takeovers.done(), [crash(800, true), crash(1_000, false)]);
    }
}
