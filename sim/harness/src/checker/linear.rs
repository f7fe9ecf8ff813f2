//! Checks that each record's history is linearizable, by the responses that clients got.
//!
//! A record only moves forward: a booking from waiting over its driver to its end, and a trip along
//! its list of transitions. So every response that shows a record also shows how many steps it had
//! made. A history is linearizable exactly if two conditions hold. No response shows fewer steps
//! than one that arrived before its request was sent. And two responses with the same number of
//! steps show the same state.
//!
//! Proof: if each response can be given a moment within its interval such that steps never fall,
//! this is the order. If no pair contradicts, `max(steps so far)` gives such moments. So no search
//! is needed, unlike for registers that can take the same value twice.

use super::Violation;
use crate::history::{Observation, ObservedState, Operation};
use std::collections::{BTreeMap, btree_map};

/// A response that shows a record.
#[derive(Debug, Clone, Copy)]
struct RecordRead<'a> {
    sent_ms: u64,
    responded_ms: u64,
    step: u64,
    state: &'a str,
}

pub(super) fn reads_never_go_back(observations: &[Observation], found: &mut Vec<Violation>) {
    let mut of_record: BTreeMap<&str, Vec<RecordRead<'_>>> = BTreeMap::new();
    for Observation { at_ms, operation } in observations {
        if let Operation::Shown(ObservedState { record, sent_ms, step, state }) = operation {
            let sent_ms = *sent_ms;
            let responded_ms = *at_ms;
            let step = *step;
            of_record.entry(record).or_default().push(RecordRead {
                sent_ms,
                responded_ms,
                step,
                state,
            });
        }
    }
    for (record, mut reads) in of_record {
        reads.sort_unstable_by_key(|look| look.responded_ms);
        steps_are_monotonic(record, &reads, found);
        equal_step_counts_have_equal_state(record, &reads, found);
    }
}

fn steps_are_monotonic(record: &str, reads: &[RecordRead<'_>], found: &mut Vec<Violation>) {
    // For each number of responses, the one of these with the most steps.
    let mut furthest: Vec<RecordRead<'_>> = Vec::new();
    for look in reads {
        let before = furthest.last().filter(|before| before.step >= look.step);
        furthest.push(*before.unwrap_or(look));
    }
    for look in reads {
        // A response that arrived in the same millisecond as the request was sent may have been
        // earlier or later.
        let before = reads.partition_point(|other| other.responded_ms < look.sent_ms);
        let Some(before) = before.checked_sub(1).map(|last| furthest[last]) else { continue };
        if look.step < before.step {
            found.push(Violation::WentBack {
                record: record.to_owned(),
                first: before.state.to_owned(),
                first_ms: before.responded_ms,
                then: look.state.to_owned(),
                sent_ms: look.sent_ms,
            });
        }
    }
}

fn equal_step_counts_have_equal_state(
    record: &str,
    reads: &[RecordRead<'_>],
    found: &mut Vec<Violation>,
) {
    let mut known: BTreeMap<u64, RecordRead<'_>> = BTreeMap::new();
    for look in reads {
        match known.entry(look.step) {
            btree_map::Entry::Vacant(new) => {
                new.insert(*look);
            }
            btree_map::Entry::Occupied(first) if first.get().state != look.state => {
                found.push(Violation::WentBack {
                    record: record.to_owned(),
                    first: first.get().state.to_owned(),
                    first_ms: first.get().responded_ms,
                    then: look.state.to_owned(),
                    sent_ms: look.sent_ms,
                });
            }
            btree_map::Entry::Occupied(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violations(reads: &[(u64, u64, u64, &str)]) -> usize {
        let shown = |(sent_ms, at_ms, step, state): &(u64, u64, u64, &str)| Observation {
            at_ms: *at_ms,
            operation: Operation::Shown(ObservedState {
                record: "booking 1".into(),
                sent_ms: *sent_ms,
                step: *step,
                state: (*state).to_owned(),
            }),
        };
        let mut found = Vec::new();
        let seen: Vec<Observation> = reads.iter().map(shown).collect();
        reads_never_go_back(&seen, &mut found);
        found.len()
    }

    #[test]
    fn responses_that_overlap_may_come_in_any_order() {
        assert_eq!(violations(&[(0, 10, 1, "assigned"), (5, 12, 0, "pending")]), 0);
        assert_eq!(
            violations(&[(0, 10, 1, "assigned"), (10, 12, 0, "pending")]),
            0,
            "the same moment"
        );
        assert_eq!(violations(&[(0, 9, 0, "pending"), (10, 12, 1, "assigned")]), 0);
    }

    #[test]
    fn a_request_after_a_response_sees_nothing_older() {
        assert_eq!(violations(&[(0, 10, 1, "assigned"), (11, 12, 0, "pending")]), 1);
        // Also if a later response shows fewer steps: the one with the most counts.
        let chain = [(0, 10, 2, "ended"), (0, 11, 0, "pending"), (12, 13, 1, "assigned")];
        assert_eq!(violations(&chain), 1);
    }

    #[test]
    fn one_step_is_one_state() {
        assert_eq!(violations(&[(0, 10, 1, "driver a"), (5, 12, 1, "driver b")]), 1);
        assert_eq!(violations(&[(0, 10, 1, "driver a"), (5, 12, 1, "driver a")]), 0);
    }
}
