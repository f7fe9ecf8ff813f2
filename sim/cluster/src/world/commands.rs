//! Counts the commands that partitions commit during a run, across all nodes and their restarts.
//! The counts measure coverage only: no invariant reads them.

use ledger::replicated::CommitObserver;
use parking_lot::Mutex;
use proto::codec;
use proto::record::command::{Outcome, Proposal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How often the state machine accepted or refused one kind of command.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandCounts {
    pub accepted: u64,
    pub refused: u64,
    /// Included in `accepted`.
    pub accepted_during_fault: u64,
}

/// The counts of one run. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct CommandCounter(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    by_name: BTreeMap<&'static str, CommandCounts>,
    is_fault_active: bool,
}

impl CommandCounter {
    /// Returns the callback for one node's ledger.
    pub(super) fn observer(&self) -> CommitObserver {
        let state = Arc::clone(&self.0);
        Box::new(move |command, committed| {
            let proposal: Proposal = codec::decode(command).expect("a node encoded the proposal");
            let outcome: Outcome =
                codec::decode(&committed.outcome).expect("a partition encoded the outcome");
            let State { by_name, is_fault_active } = &mut *state.lock();
            let counts = by_name.entry(proposal.command.name()).or_default();
            if outcome.is_ok() {
                counts.accepted += 1;
                counts.accepted_during_fault += u64::from(*is_fault_active);
            } else {
                counts.refused += 1;
            }
        })
    }

    pub fn set_fault_active(&self, is_active: bool) {
        self.0.lock().is_fault_active = is_active;
    }

    /// Returns the counts by [`proto::record::command::Command::name`], without commands that never
    /// occurred.
    pub fn counts(&self) -> BTreeMap<String, CommandCounts> {
        self.0.lock().by_name.iter().map(|(name, counts)| ((*name).to_owned(), *counts)).collect()
    }
}
