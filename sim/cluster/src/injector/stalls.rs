//! Samples the unfinished work of all partitions for [`crate::invariants::progress`].

use super::{FaultInjector, FaultTargets};
use crate::invariants::progress::{self, OpenWork, Records};
use crate::plan::schedule::PARTITIONS;
use crate::world::actor_panics::ActorPanics;
use crate::world::nodes::Cluster;
use crate::world::replicas::Replicas;
use domain::machine::Machine;
use ledger::{Ledger, Replicated};
use proto::machine::StateMachine;
use proto::record::Key;
use proto::slot::SlotMap;
use proto::{GroupId, PaymentId, codec};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// The most advanced replica of each partition.
struct NewestReplicas<'a> {
    cluster: &'a Cluster,
    slots: SlotMap,
    ledgers: BTreeMap<GroupId, Replicated>,
}

impl<'a> NewestReplicas<'a> {
    fn of(cluster: &'a Cluster, replicas: &Replicas) -> Self {
        let slots = SlotMap::even(PARTITIONS);
        let mut ledgers = BTreeMap::new();
        for group in slots.groups() {
            let all = replicas.0.iter();
            let newest =
                all.filter_map(|(node, all)| Some((all.get(&group)?.applied, *node))).max();
            ledgers.extend(newest.and_then(|(_, node)| cluster.ledger(node)).map(|it| (group, it)));
        }
        Self { cluster, slots, ledgers }
    }

    /// Returns the keys that the state machines list as open work.
    fn open_keys(&self) -> BTreeSet<Key> {
        let mut keys = Vec::new();
        for (group, ledger) in &self.ledgers {
            let _no_replica = ledger.inspect(*group, &mut |machine| {
                keys.extend(machine.downcast_ref::<Machine>().expect("a partition").open_work());
            });
        }
        keys.iter().map(|key| Key::from_bytes(key).expect("a key")).collect()
    }
}

impl Records for NewestReplicas<'_> {
    fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        let group = self.slots.group(key.slot());
        let bytes = self.ledgers.get(&group)?.read_stale(group, &key.to_bytes()).ok()??;
        Some(codec::decode(&bytes).expect("the record of this key"))
    }

    fn was_disturbed(&self, payment: PaymentId) -> bool {
        self.cluster.provider().is_none_or(|provider| provider.was_disturbed(payment))
    }
}

impl FaultInjector {
    pub(super) fn check_progress(&mut self, targets: &FaultTargets<'_, '_>, replicas: &Replicas) {
        if targets.now < self.last_progress_check + SAMPLE_INTERVAL {
            return;
        }
        self.last_progress_check = targets.now;
        if self.drivers.len() < self.plan.drivers {
            self.drivers = targets.city.drivers();
        }
        let records = NewestReplicas::of(targets.cluster, replicas);
        // A driver on a trip is no open work, but must become free when the trip ends.
        let mut keys = records.open_keys();
        keys.extend(self.drivers.iter().copied().map(Key::Driver));
        let open: Vec<_> =
            keys.into_iter().flat_map(|key| progress::open_work(&records, key)).collect();

        let healthy = self.healthy(targets);
        let mut leaders = BTreeMap::new();
        for group in records.slots.groups() {
            let has_majority = self.could_have_leader(&healthy, replicas, group);
            // A leader who has lost its majority may keep its term. But it stops its actors, and
            // later resumes their work as a new leader would.
            let outages = self.samples_without_majority.entry(group).or_default();
            *outages += u64::from(!has_majority);
            if let Some((node, status)) = replicas.leader(group)
                && healthy.contains(&node)
                && has_majority
            {
                leaders.insert(group, (node, status.term.0 + *outages));
            }
        }
        let links = &self.links;
        let term = |work: &OpenWork| {
            let [own, other] = work.slots.map(|slot| leaders.get(&records.slots.group(slot)));
            let ((a, term), (b, _)) = (*own?, *other?);
            (links.delivers(a, b) && links.delivers(b, a)).then_some(term)
        };
        let restarts = targets.cluster.actor_panics().map_or(0, ActorPanics::count_in_offer_actors);
        self.progress.credit_restarts(restarts, &open);
        targets.city.report_violations(self.progress.sample(SAMPLE_INTERVAL, &open, term));
    }
}
