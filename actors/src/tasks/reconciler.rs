//! Wakes the actors of a record whenever this node applies a command that edits it. A wake says
//! only "read your record", so it does not matter who proposed the command, or whether they learned
//! its outcome. Kubernetes controllers work like this.
//!
//! A *resync* wakes all open work of a partition, and all its running actors. It follows each
//! takeover, because other leaders have applied the earlier commands. It also comes periodically,
//! as the timer for deadlines such as the start of a ride for later.

use crate::dispatch::Dispatcher;
use crate::driver::Drivers;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::payments::Payments;
use crate::queue::Queues;
use crate::requests::phone_backup::PhoneBackups;
use crate::store::Store;
use crate::supervisor::{OnRepair, Supervisor};
use crate::trip::Trips;
use domain::seeded_bugs::SeededBug;
use futures_util::stream;
use futures_util::stream::StreamExt;
use ledger::{AppliedCommand, Leadership};
use parking_lot::Mutex;
use proto::GroupId;
use proto::record::{Driver, Key, Trip};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

/// A deadline without a timer of its own is noticed at most this late.
const RESYNC_INTERVAL: Duration = Duration::from_secs(5);

/// The warning about work that only the periodic resync has found. The simulation looks for it.
pub const RESYNC_REPAIR: &str = "resync started work that no command had woken";

/// Pause before the open work of a partition is read again after a failed read.
const TAKEOVER_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Number of partitions that are taken over at once. Each waits for a quorum, which takes a quarter
/// of a second on a busy machine, and the death of a node brings dozens of partitions.
const TAKEOVER_CONCURRENCY: usize = 16;

/// The partitions that this node leads, with their terms.
#[derive(Default)]
pub(crate) struct LeaderTerms {
    /// As of the last update. The node serves requests about a partition as soon as it leads it, so
    /// these partitions may have actors.
    seen: Leadership,
    /// The partitions whose open work was recovered.
    recovered: Leadership,
}

impl LeaderTerms {
    /// Stores the current leadership. Before that, `stop` gets the partitions whose former term has
    /// ended since the last update. If it panics, the next update has them again.
    fn update(&mut self, now: &Leadership, stop: impl FnOnce(&BTreeSet<GroupId>)) {
        let lost = self.seen.iter().filter(|(group, term)| now.get(group) != Some(*term));
        let lost: BTreeSet<GroupId> = lost.map(|(group, _)| *group).collect();
        if !lost.is_empty() {
            stop(&lost);
        }
        self.recovered.retain(|group, _| !lost.contains(group));
        self.seen.clone_from(now);
    }
}

pub(crate) struct Reconciler {
    /// Survives a panic of [`Self::follow_leadership`], as the actors do.
    pub(crate) terms: Mutex<LeaderTerms>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) env: Arc<Env>,
    pub(crate) store: Arc<Store>,
    pub(crate) supervisor: Arc<Supervisor>,
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(crate) drivers: Arc<Drivers>,
    pub(crate) trips: Arc<Trips>,
    pub(crate) queues: Arc<Queues>,
    pub(crate) payments: Arc<Payments>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) backups: Arc<PhoneBackups>,
}

impl Reconciler {
    /// Wakes the actors of each applied command, and resyncs periodically.
    pub(crate) async fn follow_log(self: Arc<Self>) {
        let mut commands = self.store.partitions.ledger().applied_commands();
        let mut resyncs = interval(RESYNC_INTERVAL);
        resyncs.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = resyncs.tick() => self.resync(&mut commands).await,
                received = commands.recv() => match received {
                    Ok(command) => self.wake_command(&command),
                    Err(RecvError::Lagged(missed)) => {
                        warn!(missed, "actors fell behind the log, resyncing");
                        resyncs.reset_immediately();
                    }
                    Err(RecvError::Closed) => return,
                },
            }
        }
    }

    fn leads(&self, group: GroupId) -> bool {
        self.leadership.borrow().contains_key(&group)
    }

    fn wake_command(&self, AppliedCommand { group, index, wakes, .. }: &AppliedCommand) {
        let is_lost = self.env.seeded_bugs.has(SeededBug::LostWake) && index % 32 == 0;
        // A former leader may apply its last commands as a follower.
        if self.leads(*group) && !is_lost {
            for key in parse_keys(wakes) {
                self.wake(key, &None);
                self.forget_if_erased(key);
            }
        }
    }

    /// Stops the actor of an erased driver, and drops the soft state about them.
    fn forget_if_erased(&self, key: Key) {
        if let Key::Driver(id) = key
            && self.store.read_live::<Driver>(key).is_none()
        {
            self.drivers.actors.stop_where(|driver| *driver == id);
            self.drivers.tracker.presence.remove_where(|driver| *driver == id);
            self.backups.phones.remove_where(|driver| *driver == id);
        }
    }

    /// Resyncs the partitions that were taken over. Apart from deadlines, that should find nothing
    /// to do. So whatever else it starts is reported as a repair.
    async fn resync(&self, commands: &mut Receiver<AppliedCommand>) {
        // On another thread, a wake may have started an actor just after the end of its term.
        self.supervisor.stop_partitions(&self.store.partitions, |group| !self.leads(group));
        self.trips.remove_where(|trip| !self.leads(self.store.partitions.group(trip.slot())));
        let mut running = self.running_actors();
        let recovered = self.terms.lock().recovered.clone();
        for group in self.store.partitions.groups().filter(|group| recovered.contains_key(group)) {
            let position = self.store.partitions.ledger().applied_until(group);
            // The commands up to that position get their wakes first.
            loop {
                match commands.try_recv() {
                    Ok(command) => self.wake_command(&command),
                    Err(TryRecvError::Lagged(missed)) => {
                        warn!(missed, "actors fell behind the log during a resync");
                    }
                    Err(TryRecvError::Empty | TryRecvError::Closed) => break,
                }
            }
            if !self.leads(group) {
                continue;
            }
            let mut keys = running.remove(&group).unwrap_or_default();
            keys.extend(parse_keys(&self.store.read_open_work(group)));
            for key in keys {
                let (store, position) = (Arc::clone(&self.store), position.clone());
                let report = move || {
                    // After a later command, the actor may just have been faster than its wake.
                    if store.partitions.ledger().applied_until(group) == position {
                        store.env.counters.resync_repairs.add(1);
                        warn!(?key, "{RESYNC_REPAIR}");
                    }
                };
                self.wake(key, &Some(Arc::new(report)));
            }
            tokio::task::yield_now().await;
        }
    }

    /// Returns the keys of the running actors, by partition.
    fn running_actors(&self) -> BTreeMap<GroupId, BTreeSet<Key>> {
        let Dispatcher { actors, reassigns, .. } = &*self.dispatcher;
        let bookings = actors.keys().into_iter().chain(reassigns.keys()).map(Key::Booking);
        let trips = self.trips.actors.keys().into_iter().map(Key::Trip);
        let drivers = self.drivers.actors.keys().into_iter().map(Key::Driver);
        let mut running: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for key in bookings.chain(trips).chain(drivers) {
            running.entry(self.store.partitions.group(key.slot())).or_default().insert(key);
        }
        running
    }

    /// Wakes the actors of a record.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other records have no actors")]
    fn wake(&self, key: Key, on_repair: &OnRepair) {
        match key {
            Key::Booking(id) => self.dispatcher.wake(id, on_repair),
            Key::Trip(id) => {
                let Some(trip) = self.store.read_live::<Trip>(key) else {
                    return self.trips.actors.wake(id, on_repair, || false);
                };
                self.trips.wake(&trip, on_repair);
                self.dispatcher.wake_reassign(&trip, on_repair);
                if trip.state.is_over() && !trip.release_due {
                    self.outbox.wake(trip.rider, on_repair);
                }
            }
            Key::Driver(id) => self.drivers.wake(id, on_repair),
            Key::Rider(id) => self.outbox.wake(id, on_repair),
            Key::Payment(id) | Key::Refunds(id) => self.payments.wake(id, on_repair),
            Key::Queue(id) => self.queues.actors.wake(id, &None, || true),
            Key::Due(at, id) if self.env.has_passed(at) => self.dispatcher.open_scheduled(id),
            Key::PaymentDue(at, id) if self.env.has_passed(at) => self.payments.wake(id, &None),
            _ => {}
        }
    }

    /// Recovers the open work of every partition that this node starts to lead. Until then, nobody
    /// searches drivers for the bookings of the partition.
    pub(crate) async fn follow_leadership(self: Arc<Self>) {
        let this = &self;
        let mut leadership = self.leadership.clone();
        loop {
            let now = leadership.borrow_and_update().clone();
            self.terms.lock().update(&now, |lost| self.stop_lost_groups(lost));
            let recovered = self.terms.lock().recovered.clone();
            let gained = now.iter().filter(|(group, term)| recovered.get(group) != Some(term));
            let gained: Vec<_> = gained.map(|(group, term)| (*group, *term)).collect();
            let mut takeovers =
                stream::iter(gained)
                    .map(|(group, term)| async move {
                        this.take_over(group).await.then_some((group, term))
                    })
                    .buffer_unordered(TAKEOVER_CONCURRENCY);
            while let Some(taken) = takeovers.next().await {
                self.terms.lock().recovered.extend(taken);
            }
            let all = self.terms.lock().recovered.len() == now.len();
            let changed = leadership.changed();
            let changed = if all {
                Ok(changed.await)
            } else {
                tokio::time::timeout(TAKEOVER_RETRY_DELAY, changed).await
            };
            if matches!(changed, Ok(Err(_))) {
                return;
            }
        }
    }

    /// Stops the actors of partitions that this node no longer leads, or leads in a new term. Their
    /// state belongs to a term that has ended.
    fn stop_lost_groups(&self, lost: &BTreeSet<GroupId>) {
        let partitions = &self.store.partitions;
        self.supervisor.stop_partitions(partitions, |group| lost.contains(&group));
        let is_lost = |slot| lost.contains(&partitions.group(slot));
        self.drivers.tracker.presence.remove_where(|driver| is_lost(driver.slot()));
        self.backups.phones.remove_where(|driver| is_lost(driver.slot()));
        self.trips.remove_where(|trip| is_lost(trip.slot()));
        self.payments.in_flight.remove_where(|payment| is_lost(payment.slot()));
    }

    /// Recovers the open work of a partition. Returns false if it could not be read.
    async fn take_over(&self, group: GroupId) -> bool {
        let open = match self.store.partitions.ledger().open_work(group).await {
            Ok(open) => open,
            Err(error) => {
                warn!(%group, %error, "failed to read a partition's unfinished work, retrying");
                return false;
            }
        };
        let count = open.len();
        let mut keys = self.running_actors().remove(&group).unwrap_or_default();
        keys.extend(parse_keys(&open));
        keys.into_iter().for_each(|key| self.wake(key, &None));
        self.env.spawn("expect positions", Arc::clone(&self.drivers).expect_positions(group));
        if count > 0 {
            info!(
                %group, resumed_entities = count,
                "resumed unfinished work as new partition leader"
            );
        }
        true
    }
}

fn parse_keys(keys: &[Vec<u8>]) -> impl Iterator<Item = Key> {
    keys.iter().map(|key| Key::from_bytes(key).expect("the state machine has encoded the key"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Term;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    const GROUP: GroupId = GroupId(1);

    fn leads(term: u64) -> Leadership {
        Leadership::from([(GROUP, Term(term))])
    }

    /// Returns the partitions whose actors are stopped.
    fn stopped(terms: &mut LeaderTerms, now: &Leadership) -> BTreeSet<GroupId> {
        let mut stopped = BTreeSet::new();
        terms.update(now, |lost| stopped.clone_from(lost));
        stopped
    }

    #[test]
    fn the_actors_of_a_short_lead_are_stopped_although_its_open_work_was_never_read() {
        let mut terms = LeaderTerms::default();
        assert_eq!(stopped(&mut terms, &leads(5)), BTreeSet::new());
        assert_eq!(stopped(&mut terms, &Leadership::new()), BTreeSet::from([GROUP]));
        assert_eq!(stopped(&mut terms, &leads(7)), BTreeSet::new());
        terms.recovered = leads(7);
        assert_eq!(stopped(&mut terms, &leads(7)), BTreeSet::new());
        let lost = stopped(&mut terms, &leads(8));
        assert_eq!(lost, BTreeSet::from([GROUP]), "its term has ended");
        assert!(terms.recovered.is_empty(), "the open work must be read again");
    }

    #[test]
    fn a_lost_partition_is_not_forgotten_if_stopping_its_actors_panics() {
        let mut terms = LeaderTerms::default();
        terms.update(&leads(5), |_| {});
        let stopping = AssertUnwindSafe(|| terms.update(&leads(6), |_| panic!("for this test")));
        assert!(catch_unwind(stopping).is_err());
        assert_eq!(stopped(&mut terms, &leads(6)), BTreeSet::from([GROUP]));
    }
}
