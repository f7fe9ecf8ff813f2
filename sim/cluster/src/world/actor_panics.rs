//! The fault "an actor panics". Nodes ask at each fail point whether the actor should panic there:
//! before it handles a message, and after a commit but before the commit's effects.
//!
//! A fixed probability would mostly hit supply actors, which get the most messages. So each pair of
//! actor kind and fail point has its own timer, and is hit soon after that timer expires.

use crate::random::SeededRng;
use crate::world::libc_overrides;
use actors::{ActorKind, FailPoint, PanicInjector};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Time between two panics of one actor kind at one fail point, in milliseconds.
const INTERVAL_MS: Range<u64> = 0..20_000;
/// Chance of a panic once the timer has expired. With 100, only the first message of a burst would
/// be hit.
const HIT_PCT: u32 = 50;

/// How often actors of one kind were made to panic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PanicCounts {
    pub before_message: usize,
    /// Always 0 for supply actors, which commit nothing.
    pub after_commit: usize,
}

/// Decides which actors panic, for all nodes of a run.
#[derive(Debug)]
pub struct ActorPanics {
    period: Range<Duration>,
    state: Mutex<PanicSchedule>,
}

#[derive(Debug)]
struct PanicSchedule {
    rng: SeededRng,
    due_at: BTreeMap<(ActorKind, FailPoint), Duration>,
    counts: BTreeMap<ActorKind, PanicCounts>,
}

impl ActorPanics {
    /// Creates the fault for this period of a run.
    pub fn new(seed: u64, period: Range<Duration>) -> Self {
        let rng = SeededRng::of(seed, "actor panics");
        let counts = ActorKind::ALL.iter().map(|kind| (*kind, PanicCounts::default())).collect();
        Self { period, state: Mutex::new(PanicSchedule { rng, due_at: BTreeMap::new(), counts }) }
    }

    /// Returns the callback for a node.
    pub fn injector(self: Arc<Self>) -> PanicInjector {
        Arc::new(move |kind, point| self.should_panic(kind, point, libc_overrides::now()))
    }

    /// Returns the panics so far by actor kind, including the kinds that had none.
    pub fn counts(&self) -> BTreeMap<String, PanicCounts> {
        self.state.lock().counts.iter().map(|(kind, counts)| (kind.to_string(), *counts)).collect()
    }

    /// Returns the panics so far of the actors that time an offer.
    pub fn count_in_offer_actors(&self) -> usize {
        let state = self.state.lock();
        let counts = [ActorKind::Dispatch, ActorKind::Reassign, ActorKind::Driver]
            .map(|it| state.counts[&it]);
        counts.iter().map(|it| it.before_message + it.after_commit).sum()
    }

    fn should_panic(&self, kind: ActorKind, point: FailPoint, now: Duration) -> bool {
        if !self.period.contains(&now) {
            return false;
        }
        let PanicSchedule { rng, due_at, counts } = &mut *self.state.lock();
        let due_at =
            due_at.entry((kind, point)).or_insert_with(|| self.period.start + rng.ms(INTERVAL_MS));
        if now < *due_at || !rng.percent(HIT_PCT) {
            return false;
        }
        *due_at = now + rng.ms(INTERVAL_MS);
        let counts = counts.entry(kind).or_default();
        match point {
            FailPoint::BeforeMessage => counts.before_message += 1,
            FailPoint::AfterCommit => counts.after_commit += 1,
        }
        tracing::info!(target: "sim_cluster::fault", %kind, ?point, "injected an actor panic");
        true
    }
}
