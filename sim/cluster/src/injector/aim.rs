//! Chooses the nodes that a fault hits, and checks whether the state of the cluster allows the
//! fault.

use super::{FaultInjector, FaultTargets};
use crate::clients::regions;
use crate::plan::fault::{Fault, Kind, NodeSelector};
use crate::world::hosts::MACHINES_MAX;
use crate::world::replicas::Replicas;
use proto::GroupId;
use std::time::Duration;

/// No node joins a cluster that has grown by this many.
const GROWTH_MAX: usize = 2;
/// How long after another fault a clone may boot. By then, gossip shows its original to all.
const CALM_BEFORE_CLONE: Duration = Duration::from_secs(1);

impl FaultInjector {
    /// The node that a fault hits now.
    fn choose_victim(
        &self,
        targets: &FaultTargets<'_, '_>,
        replicas: &Replicas,
        whom: NodeSelector,
    ) -> Result<usize, String> {
        match whom {
            NodeSelector::Leader(group) => {
                let led = replicas.leader(GroupId(group)).map(|(index, _)| index);
                let awake = led.filter(|index| !self.links.is_paused(*index));
                awake.ok_or_else(|| format!("{group} has no leader"))
            }
            NodeSelector::AnyNode(n) => {
                let running = targets.cluster.running();
                let awake: Vec<usize> =
                    running.into_iter().filter(|index| !self.links.is_paused(*index)).collect();
                if awake.is_empty() {
                    Err("no node runs".into())
                } else {
                    Ok(awake[n % awake.len()])
                }
            }
        }
    }

    /// All nodes that a fault hits now.
    pub(in crate::injector) fn victims(
        &self,
        targets: &FaultTargets<'_, '_>,
        replicas: &Replicas,
        what: Fault,
    ) -> Result<Vec<usize>, String> {
        let on = targets.cluster.on();
        match (what, what.target_node()) {
            (_, Some(whom)) => Ok(vec![self.choose_victim(targets, replicas, whom)?]),
            (Fault::PowerLoss(_), None) => Ok(on),
            (Fault::RegionLoss(_), None) => Ok(targets.cluster.surviving_machines()),
            (Fault::MajorityLoss(_), None) => {
                let most = targets.cluster.surviving_machines().len() / 2 + 1;
                Ok(on.into_iter().take(most).collect())
            }
            (Fault::Cut(_), None) => Ok(targets.cluster.running()),
            _ => Ok(Vec::new()),
        }
    }

    /// Checks whether the state of the cluster allows this fault. The error says why not.
    pub(in crate::injector) fn check_preconditions(
        &self,
        targets: &FaultTargets<'_, '_>,
        replicas: &Replicas,
        what: Fault,
        victims: &[usize],
    ) -> Result<(), String> {
        let cluster = targets.cluster;
        if self.active.iter().any(|active| active.what.kind() == Kind::RegionLoss) {
            return Err("no region is in use".into());
        }
        if self.active.iter().any(|active| active.what.kind() == Kind::Clone) {
            return Err("a clone runs".into());
        }
        if what.kind() == Kind::Clone {
            if !self.active.is_empty() || self.last_change + CALM_BEFORE_CLONE > targets.now {
                return Err("the original may not be seen by all".into());
            }
            if cluster.size() + 4 >= MACHINES_MAX {
                return Err("too many machines were lost already".into());
            }
        }
        if what.kind() == Kind::RegionLoss {
            regions::check_ready_for_loss(targets.city)?;
        }
        if let Fault::Crash(_, loss) = what
            && !cluster.is_at(victims[0], loss.disk_state)
        {
            return Err(format!("its disk never reached this state: {:?}", loss.disk_state));
        }
        if what == Fault::Join
            && cluster.surviving_machines().len() >= self.plan.initial_nodes + GROWTH_MAX
        {
            return Err("the cluster has grown enough".into());
        }
        if matches!(what, Fault::Drain(_)) && cluster.running().len() <= 3 {
            return Err("draining needs more than three nodes".into());
        }
        if matches!(what, Fault::Wipe(_)) && cluster.size() + 2 >= MACHINES_MAX {
            return Err("too many machines were lost already".into());
        }
        // Nodes agree on the time by majority, so two wrong clocks of three are outside the
        // guarantee.
        if what.kind().sets_clock() && self.active.iter().any(|it| it.what.kind().sets_clock()) {
            return Err("another clock is wrong".into());
        }
        if loses_a_disk(what) {
            if self.active.iter().any(|active| loses_a_disk(active.what)) {
                return Err("another disk is being replaced".into());
            }
            replicas.check_fully_replicated(&cluster.wanted(), &cluster.on())?;
        }
        Ok(())
    }
}

/// Whether a fault erases a disk. If two of three replicas lost their disks at once, no software
/// could save the data.
const fn loses_a_disk(what: Fault) -> bool {
    matches!(what, Fault::Wipe(_) | Fault::Blank(_))
}
