//! The actor of a queue zone. Twice a second it checks who is in the zone and updates the recorded
//! queue. It also returns whose turn it is. It runs on the node that leads the partition of the
//! zone's id. The next leader begins with the recorded order.

mod scan;
mod turn;

pub(crate) use turn::{keep_order, likely_turn, more_than_wait};

use self::turn::TURN_MS;
use crate::Runtime;
use crate::registry::{Registry, Reply};
use domain::matching::queue::tracker::{DriverRecord, QueueTracker, Rules, STEPS_MAX, SeenDriver};
use domain::policy::Policy;
use domain::policy::zone::QueueZone;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::Queue;
use proto::record::command::Command;
use proto::record::matching::queue::QueueStep;
use proto::record::rides::driver::DriverStatus;
use proto::rpc::{NextInQueue, Turn};
use proto::{Code, DriverId, MonoMs, ZoneId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::oneshot;
use tracing::debug;

/// Interval between checks of a zone. Drivers who come between two checks are ordered by their
/// phones' clocks.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A check without a result is given up after this many milliseconds.
const LOOK_LATE_MS: u64 = 3_000;
/// A queue is emptied this many milliseconds after its zone was removed. A node that starts
/// receives all former policies, one after the other, before the current one.
const GONE_MS: u64 = 10_000;

pub(crate) enum Message {
    /// Check the zone.
    Look,
    /// The drivers that the cells returned, and whether all cells responded.
    Seen(Vec<SeenDriver>, bool),
    /// What the drivers' records contain. `None` for a record that was not received.
    Read(Vec<(DriverId, Option<DriverRecord>)>),
    /// Return whose turn it is. After `until`, the caller no longer waits for the response.
    Next { request: Box<NextInQueue>, until: MonoMs, reply: Reply<Turn> },
}

struct QueueActor {
    runtime: Runtime,
    zone: ZoneId,
}

#[derive(Default)]
struct State {
    /// The queue as last committed. `None` until it was read, or if it may have changed.
    queue: Option<Queue>,
    watch: QueueTracker,
    looking_since: Option<MonoMs>,
    /// When the zone was first found to be removed.
    gone_since: Option<MonoMs>,
}

/// The queues that this node manages.
#[derive(Default)]
pub(crate) struct Queues {
    actors: Registry<ZoneId, Message>,
    /// Number of drivers in each queue.
    lengths: Mutex<BTreeMap<ZoneId, usize>>,
}

impl Queues {
    /// Returns the number of drivers in the queues that this node manages.
    pub(crate) fn drivers(&self) -> u64 {
        self.lengths.lock().values().map(|length| *length as u64).sum()
    }

    /// Returns true if the queue's actor runs on this node.
    pub(crate) fn has(&self, zone: ZoneId) -> bool {
        self.actors.has(zone)
    }

    pub(crate) fn stop_those(&self, which: impl Fn(&ZoneId) -> bool) {
        self.actors.stop_those(which);
    }

    pub(crate) fn stop(&self) {
        self.actors.stop();
    }
}

impl Actor for QueueActor {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<State, ActorProcessingErr> {
        Ok(State::default())
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Look => self.look(&myself, state).await,
            Message::Seen(seen, whole) => {
                state.looking_since = None;
                state.watch.looked(self.now(), &seen, whole);
                self.move_on(state).await;
                self.read(&myself, state);
            }
            Message::Read(records) => {
                let now = self.now();
                for (driver, record) in records {
                    state.watch.read(now, driver, record);
                }
                self.move_on(state).await;
            }
            Message::Next { request, until, reply } => {
                let turn = self.next(state, &request, until).await;
                let _caller_gone = reply.send(Ok(turn));
            }
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _: ActorRef<Message>,
        _: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        self.runtime.0.queues.lengths.lock().remove(&self.zone);
        Ok(())
    }
}

impl QueueActor {
    fn now(&self) -> MonoMs {
        self.runtime.deps().clock.mono()
    }

    /// Returns the zone in the policy, and the rules for its queue.
    fn zone(&self, policy: &Policy) -> Option<(QueueZone, Rules)> {
        let zone = policy.queue_zones.get(self.zone)?;
        let grace_ms = zone.grace_ms.into();
        let fresh_ms = policy.fresh_ms.into();
        Some((zone.clone(), Rules { grace_ms, refusals: zone.refusals, fresh_ms }))
    }

    /// Reads the queue if the actor does not have it. Returns false if that fails.
    async fn load(&self, myself: Option<&ActorRef<Message>>, state: &mut State) -> bool {
        if let Some(queue) = &state.queue {
            self.runtime.0.queues.lengths.lock().insert(self.zone, queue.places.len());
            return true;
        }
        match self.runtime.queue(self.zone).await {
            Ok(queue) => {
                self.note(state, queue);
                true
            }
            Err(refusal) => {
                debug!(zone = %self.zone, %refusal, "failed to read a queue");
                if let Some(myself) = myself.filter(|_| refusal.code == Code::NotOwner) {
                    // The current leader of the partition manages the queue.
                    self.runtime.0.queues.actors.retire(self.zone, myself);
                }
                false
            }
        }
    }

    fn note(&self, state: &mut State, queue: Queue) {
        state.watch.follow(&queue, self.now());
        self.runtime.0.queues.lengths.lock().insert(self.zone, queue.places.len());
        state.queue = Some(queue);
    }

    /// Checks the zone in a task. Empties the queue if the zone was removed.
    async fn look(&self, myself: &ActorRef<Message>, state: &mut State) {
        let now = self.now();
        let under_way = |since: MonoMs| now.since(since) < LOOK_LATE_MS;
        if state.looking_since.is_some_and(under_way) || !self.load(Some(myself), state).await {
            return;
        }
        let policy = self.runtime.deps().policy.load_full();
        if self.zone(&policy).is_none() {
            let gone = policy.queue_zones.is_none(self.zone);
            state.gone_since = gone.then(|| state.gone_since.unwrap_or(now));
            if state.gone_since.is_some_and(|since| now.since(since) >= GONE_MS) {
                self.close(myself, state).await;
            }
            return;
        }
        state.gone_since = None;
        state.looking_since = Some(now);
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        let zone = self.zone;
        tokio::spawn(async move {
            let (seen, whole) = runtime.seen_drivers(&policy, zone).await;
            let _actor_gone = myself.cast(Message::Seen(seen, whole));
        });
    }

    /// Empties the queue of a removed zone, some places at a time, and then stops the actor.
    async fn close(&self, myself: &ActorRef<Message>, state: &mut State) {
        let places = state.queue.as_ref().map_or(&[][..], |queue| &queue.places);
        let steps: Vec<QueueStep> =
            places.iter().take(STEPS_MAX).map(|place| QueueStep::Leave(place.driver)).collect();
        if steps.is_empty() {
            self.runtime.0.queues.actors.retire(self.zone, myself);
        } else {
            self.propose(state, steps).await;
        }
    }

    /// Updates the recorded queue to what this actor has received.
    async fn move_on(&self, state: &mut State) {
        let policy = self.runtime.deps().policy.load_full();
        let Some((_, rules)) = self.zone(&policy) else { return };
        let Some(queue) = &state.queue else { return };
        let steps = state.watch.steps(queue, &rules);
        if !steps.is_empty() {
            self.propose(state, steps).await;
        }
    }

    async fn propose(&self, state: &mut State, steps: Vec<QueueStep>) {
        self.count_trips(state, &steps);
        let zone = self.zone;
        match self.runtime.propose::<Queue>(None, Command::MoveQueue { zone, steps }).await {
            Ok(queue) => self.note(state, queue),
            Err(refusal) => {
                debug!(%zone, %refusal, "no confirmation of a queue update, reading it again");
                state.queue = None;
            }
        }
    }

    /// Counts the drivers who leave with a trip, and how long they waited.
    fn count_trips(&self, state: &State, steps: &[QueueStep]) {
        let now = self.runtime.deps().clock.wall();
        let counters = &self.runtime.0.counters;
        for step in steps {
            let QueueStep::Leave(driver) = step else { continue };
            let taken = |(_, status)| status == DriverStatus::Accepted;
            let queue =
                state.queue.as_ref().filter(|_| state.watch.status(*driver).is_some_and(taken));
            let place = queue.and_then(|queue| queue.places.get(queue.position(*driver)?));
            if let Some(place) = place {
                let waited_ms = now.since(place.since);
                counters.queue_trips.add(1);
                counters.queue_waited_seconds.add(waited_ms);
            }
        }
    }

    /// Reads the records of drivers that may contain something new, in a task.
    fn read(&self, myself: &ActorRef<Message>, state: &mut State) {
        let drivers = state.watch.to_read(self.now());
        if drivers.is_empty() {
            return;
        }
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        tokio::spawn(async move {
            let records = runtime.driver_records(drivers).await;
            let _actor_gone = myself.cast(Message::Read(records));
        });
    }
}

impl Runtime {
    /// Sends a check to the actors of all queues whose partitions this node leads, at regular
    /// intervals.
    pub(crate) async fn run_queues(self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let deps = self.deps();
            let policy = deps.policy.load_full();
            let led = |zone: &ZoneId| deps.partitions.leader(zone.slot()) == Some(deps.node);
            let mut zones: BTreeSet<ZoneId> =
                policy.queue_zones.queues().map(QueueZone::id).filter(led).collect();
            // The queue of a removed zone must still be emptied.
            zones.extend(self.0.queues.lengths.lock().keys());
            zones.into_iter().for_each(|zone| self.tell_queue(zone, Message::Look));
        }
    }

    /// Sends a message to a queue's actor, and spawns the actor if needed.
    pub(crate) fn tell_queue(&self, zone: ZoneId, message: Message) {
        let actor = || (QueueActor { runtime: self.clone(), zone }, ());
        self.0.queues.actors.tell(zone, message, actor);
    }

    /// Queries the queue's actor for whose turn it is.
    pub(crate) async fn next_in_queue(&self, request: NextInQueue) -> Result<Turn, Refusal> {
        let (reply, response) = oneshot::channel();
        let until = self.deps().clock.mono().plus_ms(TURN_MS.into());
        self.tell_queue(request.zone, Message::Next { request: Box::new(request), until, reply });
        let detail = "the queue's actor stopped without a response";
        response.await.unwrap_or_else(|_| Err(Refusal::new(Code::Retry, detail)))
    }
}
