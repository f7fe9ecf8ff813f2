//! The environment of all actors: identity, time, randomness, settings and metrics. Nothing in it
//! reaches the ledger, the network or another actor.

use crate::counters::Counters;
use crate::deps::{ArchiveLostAt, FeatureLevel, RecoveredAt};
use crate::eta::Estimator;
use crate::stages::{DispatchPart, Stage, Stages};
use arc_swap::ArcSwap;
use domain::policy::rulebook::Rulebook;
use domain::seeded_bugs::SeededBugs;
use futures_util::FutureExt;
use ledger::{Pace, spans};
use proto::random::RandomSource;
use proto::units::Clock;
use proto::{BookingId, NodeId, OfferId, RegionId, Scope, Slot, TripId, WallMs};
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

pub(crate) struct Env {
    pub(crate) node: NodeId,
    pub(crate) region: RegionId,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) rng: Arc<dyn RandomSource>,
    pub(crate) eta: Arc<Estimator>,
    pub(crate) policy: Arc<ArcSwap<Rulebook>>,
    /// The features that an operator has turned off.
    pub(crate) off: Arc<ArcSwap<BTreeSet<String>>>,
    pub(crate) recovered_at: RecoveredAt,
    pub(crate) archive_lost_at: ArchiveLostAt,
    pub(crate) level: FeatureLevel,
    pub(crate) seeded_bugs: SeededBugs,
    pub(crate) stages: Arc<dyn Stages>,
    pub(crate) counters: Counters,
    /// How long the node's threads let work collect.
    pub(crate) pace: Pace,
}

impl Env {
    /// Starts a task that belongs to no actor. A panic is logged and counted.
    pub(crate) fn spawn(
        self: &Arc<Self>,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        tokio::spawn(self.catch_panic(name, task));
    }

    /// Wraps a task that belongs to no actor. After a panic, it reports that and returns `None`.
    pub(crate) fn catch_panic<F: Future>(
        self: &Arc<Self>,
        name: &'static str,
        task: F,
    ) -> impl Future<Output = Option<F::Output>> + use<F> {
        let env = Arc::clone(self);
        let caught = AssertUnwindSafe(task).catch_unwind();
        caught.map(move |result| result.inspect_err(|_| env.report_panic(name)).ok())
    }

    pub(crate) fn report_panic(&self, task: &'static str) {
        self.counters.task_panics.add(1);
        tracing::error!(task, "task panicked");
    }

    /// Creates the id of a booking that is made now.
    pub(crate) fn booking_id(&self, slot: Slot) -> BookingId {
        // The id is also that of the dispatch's trace.
        let random = spans::inherit_sampling(self.rng.random());
        BookingId::generate(slot, self.clock.wall(), random).made_in(self.region)
    }

    /// Creates the id of a trip that begins now.
    pub(crate) fn trip_id(&self, slot: Slot) -> TripId {
        TripId::generate(slot, self.clock.wall(), self.rng.random()).made_in(self.region)
    }

    pub(crate) fn offer_id(&self, slot: Slot, at: WallMs) -> OfferId {
        OfferId::generate(slot, at, self.rng.random()).made_in(self.region)
    }

    /// Returns true if a deadline has passed, and the clock is not in doubt.
    pub(crate) fn has_passed(&self, deadline: WallMs) -> bool {
        self.clock.doubt().is_none() && deadline <= self.clock.wall()
    }

    /// Returns true while no card may be charged or refunded, as after a restore.
    pub(crate) fn are_payments_off(&self) -> bool {
        self.off.load().contains("payments")
    }

    /// Returns the tenant of a slot, or [`Scope::All`] in a cluster without tenants.
    pub(crate) fn scope_of(&self, slot: Slot) -> Scope {
        self.policy.load().scope_of(slot)
    }

    /// Returns the time at which a stage begins.
    pub(crate) fn stage_begins(&self) -> u64 {
        self.clock.wall_us()
    }

    /// Reports a stage that ends now.
    pub(crate) fn stage_ended(
        &self,
        booking: BookingId,
        part: DispatchPart,
        began_us: u64,
        outcome: &'static str,
    ) {
        let ended_us = self.clock.wall_us();
        self.stages.ended(Stage { booking, part, began_us, ended_us, outcome });
    }
}
