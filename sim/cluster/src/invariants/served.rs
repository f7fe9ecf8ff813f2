//! A partition serves whenever it can. If a majority of its replicas runs and exchanges messages,
//! and no fault has begun or ended for a while, its writes are acknowledged.

use super::Violation;
use std::collections::BTreeMap;
use std::time::Duration;

/// The name of the invariant.
pub const INVARIANT: &str = "a majority serves";
/// A partition must acknowledge a write within this time after the last change, and from then on at
/// least once in each such interval.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct PartitionAvailability {
    /// Since when it could have served.
    able: Option<Duration>,
    acked: Duration,
    is_reported: bool,
}

/// The observations of all partitions.
#[derive(Debug, Default)]
pub struct WriteAvailability {
    partitions: BTreeMap<u16, PartitionAvailability>,
    violations: Vec<Violation>,
}

impl WriteAvailability {
    /// Records whether a partition can serve at this moment: it has a majority, and no fault slows
    /// it. `why` describes its state for the report.
    pub fn sample(&mut self, now: Duration, group: u16, able: bool, why: impl Fn() -> String) {
        let partition = self.partitions.entry(group).or_default();
        if !able {
            partition.able = None;
            return;
        }
        let since = *partition.able.get_or_insert(now);
        let late = now.saturating_sub(since.max(partition.acked)) > WRITE_TIMEOUT;
        if late && !std::mem::replace(&mut partition.is_reported, late) {
            let what = format!(
                "partition {group} has had an undisturbed majority since {since:?} and acknowledged no \
                 write until {now:?}, the last at {:?}; {}",
                partition.acked,
                why()
            );
            self.violations.push(Violation::new(INVARIANT, what));
        } else if !late {
            partition.is_reported = false;
        }
    }

    /// Records that a fault began or ended.
    pub fn record_fault_change(&mut self) {
        self.partitions.values_mut().for_each(|partition| partition.able = None);
    }

    /// Records that a write was acknowledged now.
    pub fn record_ack(&mut self, now: Duration, group: u16) {
        self.partitions.entry(group).or_default().acked = now;
    }

    /// Returns the partitions that did not serve.
    pub fn violations(&self) -> Vec<Violation> {
        self.violations.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(acks: &[u64], unable: &[u64], changes: &[u64]) -> usize {
        let mut service = WriteAvailability::default();
        for second in 0..30 {
            let now = Duration::from_secs(second);
            if changes.contains(&second) {
                service.record_fault_change();
            }
            if acks.contains(&second) {
                service.record_ack(now, 1);
            }
            service.sample(now, 1, !unable.contains(&second), String::new);
        }
        service.violations().len()
    }

    #[test]
    fn each_outage_of_an_undisturbed_majority_is_reported_once() {
        assert_eq!(checked(&[3, 7, 11, 15, 19, 23, 27], &[], &[]), 0);
        assert_eq!(checked(&[3, 7], &[], &[]), 1);
        assert_eq!(checked(&[3, 7, 20, 24, 28], &[], &[]), 1);
        assert_eq!(checked(&[3, 7, 20], &[], &[]), 2);
    }

    #[test]
    fn nothing_is_reported_while_faults_change_or_without_a_majority() {
        assert_eq!(checked(&[], &[4, 8, 12, 16, 20, 24, 28], &[]), 0);
        assert_eq!(checked(&[], &[], &[4, 8, 12, 16, 20, 24, 28]), 0);
    }
}
