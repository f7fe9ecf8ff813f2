//! Starts the actors for the *open work* in the ledger, such as bookings without a driver: when
//! this node becomes the leader of a partition, and in a periodic scan.

use crate::dispatch::Dispatcher;
use crate::driver::Drivers;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::payments::Payments;
use crate::queue::Queues;
use crate::requests::phone_backup::PhoneBackups;
use crate::store::Store;
use crate::supervisor::Supervisor;
use crate::trip::Trips;
use crate::{driver, queue};
use futures_util::stream;
use futures_util::stream::StreamExt;
use ledger::Leadership;
use parking_lot::Mutex;
use proto::GroupId;
use proto::record::Key;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tracing::{info, warn};

/// Interval between scans for open work without an actor.
const SCAN_INTERVAL: Duration = Duration::from_secs(5);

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

pub(crate) struct Recovery {
    /// Survives a panic of [`Self::follow_leadership`], as the actors do.
    pub(crate) terms: Mutex<LeaderTerms>,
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

impl Recovery {
    /// Recovers the open work of every partition that this node starts to lead. Until then, nobody
    /// searches drivers for the bookings of the partition.
    pub(crate) async fn follow_leadership(self: Arc<Self>) {
        let this = &self;
        let mut leadership = self.store.partitions.ledger().leadership();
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
        self.supervisor.stop_partitions(partitions, lost);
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
        open.iter().for_each(|key| self.recover(group, key));
        self.env.spawn("expect positions", Arc::clone(&self.drivers).expect_positions(group));
        if count > 0 {
            info!(
                %group, resumed_entities = count,
                "resumed unfinished work as new partition leader"
            );
        }
        true
    }

    fn recover(&self, group: GroupId, key: &[u8]) {
        let clock = &self.env.clock;
        let is_due = |at| clock.doubt().is_none() && at <= clock.wall();
        match Key::from_bytes(key) {
            Ok(Key::Booking(id)) => self.dispatcher.recover(id),
            Ok(Key::Due(at, id)) if is_due(at) => self.dispatcher.open_scheduled(id),
            Ok(Key::PaymentDue(at, id)) if is_due(at) => self.payments.resume(id),
            Ok(Key::Driver(id)) => self.drivers.actors.send(id, driver::Message::Recover),
            Ok(Key::Trip(id)) => self.trips.recover(id),
            Ok(Key::Queue(id)) => self.queues.actors.send(id, queue::Message::Poll),
            Ok(Key::Rider(id)) => self.outbox.flush(id),
            Ok(Key::Payment(id) | Key::Refunds(id)) => self.payments.resume(id),
            Ok(_) => {}
            Err(error) => warn!(%group, %error, "skipped recovery of a record: invalid key"),
        }
    }

    /// Scans every few seconds for open work without an actor. A command may be committed long
    /// after its proposer gave up on it, and then no actor received a message.
    pub(crate) async fn scan(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SCAN_INTERVAL).await;
            let ledger = self.store.partitions.ledger();
            let groups: Vec<GroupId> = ledger.leadership().borrow().keys().copied().collect();
            for group in groups {
                let Ok(open) = ledger.open_work(group).await else { continue };
                let left = open.iter().filter(|key| !self.is_attended(key));
                left.for_each(|key| self.recover(group, key));
            }
        }
    }

    /// Returns true if an entity needs no message to continue its open work.
    fn is_attended(&self, key: &[u8]) -> bool {
        match Key::from_bytes(key) {
            Ok(Key::Booking(id)) => self.dispatcher.has_actor(id),
            // A driver's actor checks by itself whether work is missing, so it always gets the
            // message. It runs while there is work.
            Ok(Key::Driver(_)) => false,
            // Each scan sends again what the rider's outbox still has, and opens the bookings that
            // are due.
            Ok(Key::Rider(_) | Key::Due(..)) => false,
            Ok(Key::Trip(id)) => self.trips.is_attended(id),
            Ok(Key::Queue(id)) => self.queues.actors.contains(id),
            // `Payments::resume` skips those that have an actor.
            Ok(Key::Payment(_) | Key::Refunds(_) | Key::PaymentDue(..)) => false,
            Ok(_) | Err(_) => true,
        }
    }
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
