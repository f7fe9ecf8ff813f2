//! The fault "a command is committed, but its proposer gets `Unknown`".
//!
//! Slow disks and lost links have the same effect, but rarely for a rare command, and mostly
//! together with a change of leader, whose takeover hides the consequences. So each kind of command
//! has its own timer, and is hit soon after that timer expires.

use crate::random::SeededRng;
use crate::world::libc_overrides;
use ledger::replicated::OutcomeHider;
use parking_lot::Mutex;
use proto::codec;
use proto::record::command::Proposal;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Time between two unknown outcomes of one kind of command, in milliseconds.
const INTERVAL_MS: Range<u64> = 0..6_000;
/// Chance of a hit once the timer has expired. With 100, only the first command of a burst would be
/// hit.
const HIT_PCT: u32 = 50;
/// How long the proposer waits. It gives up before the commit, or just after it.
const WAITS: [Duration; 2] = [Duration::ZERO, Duration::from_secs(1)];

/// Decides which outcomes are hidden, for all nodes of a run.
#[derive(Debug)]
pub struct UnknownOutcomes {
    period: Range<Duration>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rng: SeededRng,
    due_at: BTreeMap<&'static str, Duration>,
    counts: BTreeMap<String, u64>,
}

impl UnknownOutcomes {
    /// Creates the fault for this period of a run.
    pub fn new(seed: u64, period: Range<Duration>) -> Self {
        let rng = SeededRng::of(seed, "unknown outcomes");
        let state = State { rng, due_at: BTreeMap::new(), counts: BTreeMap::new() };
        Self { period, state: Mutex::new(state) }
    }

    /// Returns the callback for one node's ledger.
    pub(super) fn hider(self: Arc<Self>) -> OutcomeHider {
        Box::new(move |command| {
            let proposal: Proposal = codec::decode(command).expect("a node encoded the proposal");
            self.hide(proposal.command.name(), libc_overrides::now())
        })
    }

    /// Returns the number of hidden outcomes so far, by the name of the command.
    pub fn counts(&self) -> BTreeMap<String, u64> {
        self.state.lock().counts.clone()
    }

    fn hide(&self, command: &'static str, now: Duration) -> Option<Duration> {
        let State { rng, due_at, counts } = &mut *self.state.lock();
        let due_at = due_at.entry(command).or_default();
        if !self.period.contains(&now) || now < *due_at || !rng.percent(HIT_PCT) {
            return None;
        }
        *due_at = now + rng.ms(INTERVAL_MS);
        *counts.entry(command.to_owned()).or_default() += 1;
        tracing::info!(target: "sim_cluster::fault", command, "hid the outcome of a command");
        Some(rng.choose(&WAITS))
    }
}
