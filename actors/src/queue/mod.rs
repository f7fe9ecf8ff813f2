//! The actor of a queue zone. Twice a second it checks who is in the zone and updates the recorded
//! queue. It also returns whose turn it is. It runs on the node that leads the partition of the
//! zone's id. The next leader begins with the recorded order.

mod scan;
mod turn;

pub(crate) use turn::{apply_queue_order, likely_turn, request_turn, search_limit};

use crate::env::Env;
use crate::infra::Infra;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, ReplySender};
use crate::supply::search::Searcher;
use domain::matching::queue::tracker::{
    DriverRecord, QueueTracker, Rules, STEPS_PER_COMMAND_MAX, SeenDriver,
};
use domain::policy::Policy;
use domain::policy::zone::QueueZone;
use ledger::Partitions;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::Queue;
use proto::record::command::Command;
use proto::record::matching::queue::QueueStep;
use proto::record::rides::driver::DriverStatus;
use proto::rpc::{NextInQueue, QueueHead};
use proto::{BookingId, Code, DriverId, GroupId, MonoMs, ZoneId};
use scan::ZoneReader;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;
use turn::TURN_TIMEOUT_MS;

/// Interval between checks of a zone. Drivers who come between two checks are ordered by their
/// phones' clocks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A check without a result is given up after this many milliseconds.
const POLL_TIMEOUT_MS: u64 = 3_000;
/// A queue is emptied this many milliseconds after its zone was removed. A node that starts
/// receives all former policies, one after the other, before the current one.
const REMOVAL_DELAY_MS: u64 = 10_000;

pub(crate) enum Message {
    /// Check the zone.
    Poll,
    /// The drivers that the cells returned, and whether all cells responded.
    Polled(Vec<SeenDriver>, bool),
    /// What the drivers' records contain. `None` for a record that was not received.
    Read(Vec<(DriverId, Option<DriverRecord>)>),
    /// Return whose turn it is. After `until`, the caller no longer waits for the response.
    Next { request: Box<NextInQueue>, until: MonoMs, reply: ReplySender<QueueHead> },
}

pub(crate) struct QueueActor {
    zone: ZoneId,
    /// The queue as last committed. `None` until it was read, or if it may have changed.
    queue: Option<Queue>,
    tracker: QueueTracker,
    polling_since: Option<MonoMs>,
    /// When the zone was first found to be removed.
    removed_since: Option<MonoMs>,
    lengths: QueueLengths,
    env: Arc<Env>,
    store: Arc<Store>,
    reader: Arc<ZoneReader>,
}

impl Actor for QueueActor {
    type Key = ZoneId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Queue;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Poll => self.poll(ctx).await,
            Message::Polled(seen, is_complete) => {
                self.polling_since = None;
                self.tracker.apply_poll(self.now(), &seen, is_complete);
                self.update_queue().await;
                self.read(ctx);
            }
            Message::Read(records) => {
                let now = self.now();
                for (driver, record) in records {
                    self.tracker.read(now, driver, record);
                }
                self.update_queue().await;
            }
            Message::Next { request, until, reply } => {
                let turn = self.next(&request, until).await;
                let _caller_gone = reply.send(Ok(turn));
            }
        }
    }

    /// Only this actor changes the queue, and it has a timer. So a wake only has to start it.
    async fn reconcile(&mut self, ctx: &Context<Self>) -> bool {
        if self.queue.is_none() {
            self.poll(ctx).await;
        }
        false
    }

    fn stopped(&mut self) {
        self.lengths.lock().remove(&self.zone);
    }

    fn booking(&self, message: Option<&Message>) -> Option<BookingId> {
        if let Message::Next { request, .. } = message? { Some(request.booking) } else { None }
    }

    fn partition(id: ZoneId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

impl QueueActor {
    fn now(&self) -> MonoMs {
        self.env.clock.mono()
    }

    /// Returns the zone in the policy, and the rules for its queue.
    fn zone(&self, policy: &Policy) -> Option<(QueueZone, Rules)> {
        let zone = policy.queue_zones.get(self.zone)?;
        let grace_ms = zone.grace_ms.into();
        let fresh_ms = policy.fresh_ms.into();
        Some((zone.clone(), Rules { grace_ms, refusals: zone.refusals, fresh_ms }))
    }

    /// Reads the queue if the actor does not have it. Returns false if that fails.
    async fn load(&mut self, ctx: Option<&Context<Self>>) -> bool {
        if let Some(queue) = &self.queue {
            self.lengths.lock().insert(self.zone, queue.places.len());
            return true;
        }
        match self.store.queue(self.zone).await {
            Ok(queue) => {
                self.set_queue(queue);
                true
            }
            Err(refusal) => {
                debug!(zone = %self.zone, error = %refusal, "failed to load a zone's driver queue");
                if let Some(ctx) = ctx.filter(|_| refusal.code == Code::NotOwner) {
                    // The current leader of the partition manages the queue.
                    ctx.stop_when_drained();
                }
                false
            }
        }
    }

    fn set_queue(&mut self, queue: Queue) {
        self.tracker.follow(&queue, self.now());
        self.lengths.lock().insert(self.zone, queue.places.len());
        debug!(queued_drivers = queue.places.len(), "zone's driver queue updated");
        self.queue = Some(queue);
    }

    /// Checks the zone in a task. Empties the queue if the zone was removed.
    async fn poll(&mut self, ctx: &Context<Self>) {
        let now = self.now();
        let under_way = |since: MonoMs| now.since(since) < POLL_TIMEOUT_MS;
        if self.polling_since.is_some_and(under_way) || !self.load(Some(ctx)).await {
            return;
        }
        let policy = self.env.policy.load_full();
        if self.zone(&policy).is_none() {
            let gone = policy.queue_zones.is_none(self.zone);
            self.removed_since = gone.then(|| self.removed_since.unwrap_or(now));
            if self.removed_since.is_some_and(|since| now.since(since) >= REMOVAL_DELAY_MS) {
                self.close(ctx).await;
            }
            return;
        }
        self.removed_since = None;
        self.polling_since = Some(now);
        let reader = Arc::clone(&self.reader);
        let zone = self.zone;
        ctx.pipe_to_self(async move {
            let (seen, is_complete) = reader.seen_drivers(&policy, zone).await;
            Message::Polled(seen, is_complete)
        });
    }

    /// Empties the queue of a removed zone, some places at a time, and then stops the actor.
    async fn close(&mut self, ctx: &Context<Self>) {
        let places = self.queue.as_ref().map_or(&[][..], |queue| &queue.places);
        let steps: Vec<QueueStep> = places
            .iter()
            .take(STEPS_PER_COMMAND_MAX)
            .map(|place| QueueStep::Leave(place.driver))
            .collect();
        if steps.is_empty() {
            ctx.stop_when_drained();
        } else {
            self.propose(steps).await;
        }
    }

    /// Updates the recorded queue to what this actor has received.
    async fn update_queue(&mut self) {
        let policy = self.env.policy.load_full();
        let Some((_, rules)) = self.zone(&policy) else { return };
        let Some(queue) = &self.queue else { return };
        let steps = self.tracker.steps(queue, &rules);
        if !steps.is_empty() {
            self.propose(steps).await;
        }
    }

    async fn propose(&mut self, steps: Vec<QueueStep>) {
        self.count_trips(&steps);
        let zone = self.zone;
        match self.store.propose::<Queue>(None, Command::MoveQueue { zone, steps }).await {
            Ok(queue) => self.set_queue(queue),
            Err(refusal) => {
                debug!(%zone, error = %refusal, "failed to update a queue, reloading it");
                self.queue = None;
            }
        }
    }

    /// Counts the drivers who leave with a trip, and how long they waited.
    fn count_trips(&self, steps: &[QueueStep]) {
        let now = self.env.clock.wall();
        let counters = &self.env.counters;
        for step in steps {
            let QueueStep::Leave(driver) = step else { continue };
            let taken = |(_, status)| status == DriverStatus::Accepted;
            let queue =
                self.queue.as_ref().filter(|_| self.tracker.status(*driver).is_some_and(taken));
            let place = queue.and_then(|queue| queue.places.get(queue.position(*driver)?));
            if let Some(place) = place {
                let waited_ms = now.since(place.since);
                counters.queue_trips.add(1);
                counters.queue_waited_seconds.add(waited_ms);
            }
        }
    }

    /// Reads the records of drivers that may contain something new, in a task.
    fn read(&mut self, ctx: &Context<Self>) {
        let drivers = self.tracker.to_read(self.now());
        if drivers.is_empty() {
            return;
        }
        let reader = Arc::clone(&self.reader);
        ctx.pipe_to_self(async move { Message::Read(reader.driver_records(drivers).await) });
    }
}

/// The number of drivers in each queue.
type QueueLengths = Arc<Mutex<BTreeMap<ZoneId, usize>>>;

/// The queues that this node manages.
pub(crate) struct Queues {
    pub(crate) actors: Arc<Mailboxes<QueueActor>>,
    lengths: QueueLengths,
    env: Arc<Env>,
    store: Arc<Store>,
}

impl Queues {
    pub(crate) fn new(infra: &Infra, searcher: &Arc<Searcher>) -> Arc<Self> {
        let reader =
            Arc::new(ZoneReader { peers: infra.peers.clone(), searcher: searcher.clone() });
        let lengths = QueueLengths::default();
        let actors = infra.mailboxes({
            let lengths = lengths.clone();
            move |infra, zone| QueueActor {
                zone,
                queue: None,
                tracker: QueueTracker::default(),
                polling_since: None,
                removed_since: None,
                lengths: lengths.clone(),
                env: infra.env.clone(),
                store: infra.store.clone(),
                reader: reader.clone(),
            }
        });
        Arc::new(Self { actors, lengths, env: infra.env.clone(), store: infra.store.clone() })
    }

    /// Returns the number of drivers in the queues that this node manages.
    pub(crate) fn queued_driver_count(&self) -> u64 {
        self.lengths.lock().values().map(|length| *length as u64).sum()
    }

    /// Sends a check to the actors of all queues whose partitions this node leads, at regular
    /// intervals.
    pub(crate) async fn run_queues(self: Arc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let policy = self.env.policy.load_full();
            let led = |zone: &ZoneId| self.store.leads(zone.slot());
            let mut zones: BTreeSet<ZoneId> =
                policy.queue_zones.queues().map(QueueZone::id).filter(led).collect();
            // The queue of a removed zone must still be emptied.
            zones.extend(self.lengths.lock().keys());
            zones.into_iter().for_each(|zone| self.actors.send(zone, Message::Poll));
        }
    }

    /// Queries the queue's actor for whose turn it is.
    pub(crate) async fn next_in_queue(&self, request: NextInQueue) -> Result<QueueHead, Refusal> {
        let until = self.env.clock.mono().plus_ms(TURN_TIMEOUT_MS.into());
        let request = Box::new(request);
        self.actors.call(request.zone, |reply| Message::Next { request, until, reply }).await
    }
}
