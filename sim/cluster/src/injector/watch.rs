//! Checks during a simulation run: whether replicas are equal, which partitions could serve, the
//! sides of a network partition, and whether a node detects that its disk fails.

use super::{ActiveFault, FaultInjector, FaultTargets, POLL_INTERVAL};
use crate::clients::Split;
use crate::invariants::{Violation, able};
use crate::plan::fault::{CutShape, Fault};
use crate::plan::schedule::PARTITIONS;
use crate::world::hosts::{http, name, names};
use crate::world::links;
use crate::world::replicas::Replicas;
use proto::GroupId;
use sim_harness::checker::liveness::availability::FaultPeriod;
use std::time::Duration;

/// A node must stop itself when its disk has failed for this long.
pub(in crate::injector) const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a clone may run. It asks for 3 s before it gives up.
const CLONE_STOP_TIMEOUT: Duration = Duration::from_millis(4_500);

impl FaultInjector {
    /// Checks that a node with a failing disk has stopped itself. A node that votes must have
    /// written something, and so noticed the failure. But if its peers are down or behind a slow
    /// link, it may have nothing to write. So the check applies only if nothing else happened for
    /// long enough.
    pub(in crate::injector) fn check_failing(
        &self,
        targets: &FaultTargets<'_, '_>,
        victim: usize,
        stopped: bool,
        began: Duration,
    ) {
        let cluster = targets.cluster;
        let lasted = targets.now.saturating_sub(began);
        let since = u64::try_from(began.as_millis()).unwrap_or(u64::MAX);
        let later = self.happened.values().any(|other| other.at_ms.is_some_and(|at| at > since));
        let alone = self.active.is_empty() && !later && cluster.on().contains(&victim);
        let calm = targets.now.saturating_sub(self.last_change.max(began));
        if stopped || !alone || calm < STOP_TIMEOUT {
            return;
        }
        let replicas = cluster.replicas();
        if (1..=PARTITIONS).map(GroupId).any(|group| replicas.voters(group).contains(&victim)) {
            let what = format!("{} ran on for {lasted:?} with a failing disk", name(victim));
            targets.city.report_violations([Violation::new("a node whose disk fails stops", what)]);
        }
    }

    /// Checks that a clone has stopped by itself, if it had the time, and takes it away.
    pub(in crate::injector) fn remove_clone(
        &mut self,
        targets: &mut FaultTargets<'_, '_>,
        fault: usize,
        clone: usize,
        began: Duration,
    ) {
        let mut errors = targets.cluster.exit_errors().into_iter();
        match errors.find(|(machine, _)| *machine == clone) {
            Some((_, error)) => self.append_note(fault, &error),
            None if targets.now < began + CLONE_STOP_TIMEOUT => {}
            None => {
                let what = format!("{} still runs beside its original", name(clone));
                targets.city.report_violations([Violation::new("a clone stops", what)]);
            }
        }
        targets.cluster.lose(targets.sim, clone);
    }

    /// The two sides of a cut, if they are fully separate and no other fault disturbs the links.
    pub(in crate::injector) fn split(&self, targets: &FaultTargets<'_, '_>) -> Option<Split> {
        let disturbs = |active: &&ActiveFault| {
            !matches!(active.what, Fault::Crash(..) | Fault::ClockJump(..) | Fault::Drain(_))
        };
        let mut disturbing = self.active.iter().filter(disturbs);
        let (cut, None) = (disturbing.next()?, disturbing.next()) else { return None };
        let Fault::Cut(shape) = cut.what else { return None };
        if !links::is_clean(shape) {
            return None;
        }
        let middle = cut.victims[0];
        let (few, many): (Vec<usize>, Vec<usize>) = targets
            .cluster
            .surviving_machines()
            .into_iter()
            .partition(|node| *node == middle || self.links.delivers(middle, *node));
        // A node that joined during the cut can reach both sides. The cut is then a bridge.
        let delivers = |a: usize, b: usize| self.links.delivers(a, b) || self.links.delivers(b, a);
        if few.iter().any(|a| many.iter().any(|b| delivers(*a, *b))) {
            return None;
        }
        Some(Split { since: targets.now, sides: [few, many] })
    }

    /// Compares replicas, and checks which partitions could serve.
    pub(in crate::injector) fn look(&mut self, targets: &FaultTargets<'_, '_>) {
        let replicas = targets.cluster.replicas();
        self.equality.compare_replicas(&replicas);
        targets.city.report_violations(self.versions.check(targets.cluster));
        // No fault of a run sets a disk back, so this is always a false alarm.
        for node in targets.cluster.running() {
            if targets.cluster.ledger(node).is_some_and(|ledger| ledger.losses() > 0) {
                let what = format!("{} reports lost writes", name(node));
                targets.city.report_violations([Violation::new("no write is lost", what)]);
            }
        }
        if !targets.city.opened.get() || targets.city.is_closed() {
            return;
        }
        self.record_period(targets, &replicas);
        self.check_progress(targets, &replicas);
        let running = targets.cluster.running();
        let quiet = self.active.iter().all(|active| {
            !matches!(
                active.what,
                Fault::Cut(CutShape::Flap(_))
                    | Fault::SlowLink(..)
                    | Fault::JitteryLink(..)
                    | Fault::LossyLink(..)
                    | Fault::MtuBlackHole(_)
                    | Fault::SlowDisk(..)
                    | Fault::HungDisk(_)
                    | Fault::FailingDisk(_)
                    | Fault::Clone { is_cut_off: true, .. }
            )
        });
        let mut service = targets.city.service.borrow_mut();
        for group in 1..=PARTITIONS {
            let able = self.could_have_leader(&running, &replicas, GroupId(group));
            if !able {
                targets.city.takeovers.borrow_mut().mark_unable_to_serve(group);
            }
            let why = || {
                let leader = replicas.leader(GroupId(group)).map(|(index, _)| name(index));
                let active: Vec<&Fault> = self.active.iter().map(|active| &active.what).collect();
                let electability = replicas.electability(GroupId(group));
                format!("led by {leader:?}, during {active:?}, {electability:?}")
            };
            service.sample(targets.now, group, quiet && able, why);
        }
    }

    /// Returns the running nodes that no fault slows down or gives a wrong time, and that exchange
    /// messages with a majority of such nodes.
    pub(in crate::injector) fn healthy(&self, targets: &FaultTargets<'_, '_>) -> Vec<usize> {
        let impairs = |active: &&ActiveFault| {
            matches!(active.what, Fault::Cut(CutShape::Flap(_)))
                || !matches!(
                    active.what,
                    Fault::Cut(_)
                        | Fault::Drain(_)
                        | Fault::ClockJump(..)
                        | Fault::Clone { is_cut_off: false, .. }
                )
        };
        let mut sound = targets.cluster.running();
        sound
            .retain(|node| !self.active.iter().filter(impairs).any(|it| it.victims.contains(node)));
        let members = targets.cluster.surviving_machines().len();
        let reached = |a: usize| {
            sound
                .iter()
                .filter(|b| self.links.delivers(a, **b) && self.links.delivers(**b, a))
                .count()
        };
        sound.iter().copied().filter(|node| 2 * reached(*node) > members).collect()
    }

    /// Records the state until the next look, for the liveness invariant.
    fn record_period(&mut self, targets: &FaultTargets<'_, '_>, replicas: &Replicas) {
        let healthy = self.healthy(targets);
        let has_majority = (1..=PARTITIONS)
            .all(|group| self.could_have_leader(&healthy, replicas, GroupId(group)));
        if self.active.is_empty() && has_majority {
            return;
        }
        let unhealthy =
            (0..targets.cluster.size()).filter(|node| !healthy.contains(node)).map(http).collect();
        let describe = |it: &ActiveFault| {
            format!("{} of {}", it.what.kind(), names(it.victims.iter().copied()))
        };
        let what = self.active.iter().map(describe).collect::<Vec<_>>().join(" + ");
        let [start, end] = [targets.now, targets.now + POLL_INTERVAL]
            .map(|at| u64::try_from(at.as_millis()).unwrap_or(u64::MAX));
        match self.periods.last_mut() {
            Some(last)
                if last.period.end >= start
                    && (&last.what, &last.unhealthy, last.has_majority)
                        == (&what, &unhealthy, has_majority) =>
            {
                last.period.end = end
            }
            Some(_) | None => {
                self.periods.push(FaultPeriod { period: start..end, what, unhealthy, has_majority })
            }
        }
    }

    /// Whether a partition's replica on one of these nodes could be elected by those on the others
    /// that it can reach.
    pub(in crate::injector) fn could_have_leader(
        &self,
        running: &[usize],
        replicas: &Replicas,
        group: GroupId,
    ) -> bool {
        let mut electability = replicas.electability(group);
        electability.retain(|node, _| running.contains(node) && !self.links.is_paused(*node));
        let connected = |a, b| self.links.delivers(a, b) && self.links.delivers(b, a);
        able::could_have_leader(&electability, connected)
    }
}
