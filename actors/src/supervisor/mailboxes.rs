//! The registry of one kind of actor: it starts actors on demand, and restarts those that fail.
//! ractor's own registry is global, so two nodes in one simulation would collide there.

pub(super) mod context;

use super::faults::FailPoints;
use super::{Actor, ActorStats, Children, Supervisor};
use crate::counters::Counter;
use crate::retry::BACKOFF_MIN_MS;
use context::{Adapter, Envelope};
use ledger::{Partitions, spans};
use parking_lot::RwLock;
use proto::backoff::Backoff;
use proto::code::{Code, Refusal};
use proto::{GroupId, MonoMs};
use ractor::{ActorId, ActorRef, ActorRuntime};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{debug, error};

/// The delays before restarts. The eleventh failure in a row reaches the longest.
const RESTART_BACKOFF: Backoff = Backoff::new(BACKOFF_MIN_MS, 30_000);
/// The backoff is reset once a restarted actor has run for this many milliseconds.
const BACKOFF_RESET_MS: u64 = 10_000;

/// The channel for a response. It is no error if the caller has gone.
pub(crate) type ReplySender<T> = oneshot::Sender<Result<T, Refusal>>;

/// Comes with a wake that should find nothing to do, and is called if it does find work.
pub(crate) type OnRepair = Option<Arc<dyn Fn() + Send + Sync>>;

/// Waits for the response of an actor or task. Without one, the request may have taken effect, so
/// the result is `RETRY`.
pub(crate) async fn response_of<T>(
    handler: &'static str,
    response: oneshot::Receiver<Result<T, Refusal>>,
) -> Result<T, Refusal> {
    response.await.unwrap_or_else(|_| {
        let detail = format!("the {handler} handler stopped; the outcome is unknown");
        Err(Refusal::new(Code::Retry, detail))
    })
}

/// The actors of one kind on this node, by key.
pub(crate) struct Mailboxes<A: Actor> {
    supervisor: Arc<Supervisor>,
    factory: Box<dyn Fn(A::Key) -> A + Send + Sync>,
    registry: RwLock<Registry<A>>,
    fail_points: FailPoints,
    failures: Counter,
}

/// A key is in at most one of the two maps.
struct Registry<A: Actor> {
    running: BTreeMap<A::Key, Entry<A>>,
    /// The failed actors that wait for their restart. Nothing else may start an actor for their
    /// keys.
    failed: BTreeMap<A::Key, ActorId>,
}

struct Entry<A: Actor> {
    actor: ActorRef<Envelope<A::Message>>,
    /// When the actor replaced a failed one, and the backoff for the next failure.
    restarted: Option<(MonoMs, Backoff)>,
    mail: Arc<Mail>,
}

/// What waits in an actor's mailbox, besides its own timers and results.
#[derive(Default)]
struct Mail {
    /// True while a wake waits. The actor clears it before it reads its record.
    is_woken: AtomicBool,
    requests: AtomicUsize,
}

impl<A: Actor> Entry<A> {
    fn send(&self, message: A::Message) -> bool {
        self.mail.requests.fetch_add(1, Ordering::AcqRel);
        self.actor.cast(Envelope::Request(message, spans::current())).is_ok()
    }

    fn wake(&self, on_repair: &OnRepair) {
        if !self.mail.is_woken.swap(true, Ordering::AcqRel) {
            let _has_failed = self.actor.cast(Envelope::Wake(on_repair.clone()));
        }
    }
}

impl<A: Actor> Registry<A> {
    fn contains(&self, key: A::Key) -> bool {
        self.running.contains_key(&key) || self.failed.contains_key(&key)
    }

    /// Removes an actor, but never its successor: the key would then get a second actor.
    fn remove(&mut self, key: A::Key, id: ActorId) -> Option<Entry<A>> {
        self.running.get(&key).filter(|entry| entry.actor.get_id() == id)?;
        self.running.remove(&key)
    }
}

impl<A: Actor> Mailboxes<A> {
    /// Registers a kind of actor. `factory` runs under the registry's lock, so it must not send
    /// messages.
    pub(crate) fn new(
        supervisor: &Arc<Supervisor>,
        factory: impl Fn(A::Key) -> A + Send + Sync + 'static,
    ) -> Arc<Self> {
        let mailboxes = Arc::new(Self {
            supervisor: Arc::clone(supervisor),
            factory: Box::new(factory),
            registry: RwLock::new(Registry { running: BTreeMap::new(), failed: BTreeMap::new() }),
            fail_points: supervisor.fail_points(A::KIND),
            failures: Counter::default(),
        });
        supervisor.children.lock().insert(A::KIND, Arc::<Self>::downgrade(&mailboxes));
        mailboxes
    }

    /// Sends a message, and starts the actor if there is none. A failed actor's messages are
    /// dropped.
    pub(crate) fn send(self: &Arc<Self>, key: A::Key, message: A::Message) {
        if let Some(entry) = self.get_or_spawn(&mut self.registry.write(), key) {
            entry.send(message);
        }
    }

    /// Makes the actor of a key [reconcile](Actor::reconcile). Wakes coalesce while they wait in
    /// the mailbox. If there is no actor, one is started only if `needs_actor` returns true.
    pub(crate) fn wake(
        self: &Arc<Self>,
        key: A::Key,
        on_repair: &OnRepair,
        needs_actor: impl FnOnce() -> bool,
    ) {
        if let Some(entry) = self.registry.read().running.get(&key) {
            return entry.wake(on_repair);
        }
        if needs_actor()
            && let Some(entry) = self.get_or_spawn(&mut self.registry.write(), key)
        {
            entry.wake(on_repair);
        }
    }

    /// Returns the keys of the running actors.
    pub(crate) fn keys(&self) -> Vec<A::Key> {
        self.registry.read().running.keys().copied().collect()
    }

    /// Sends a message with a reply channel, and waits for the response.
    pub(crate) async fn call<T>(
        self: &Arc<Self>,
        key: A::Key,
        message: impl FnOnce(ReplySender<T>) -> A::Message,
    ) -> Result<T, Refusal> {
        let (reply, response) = oneshot::channel();
        self.send(key, message(reply));
        response_of(A::KIND.as_str(), response).await
    }

    /// Sends a message without starting an actor. Returns false if none is running.
    pub(crate) fn send_if_running(&self, key: A::Key, message: A::Message) -> bool {
        self.registry.read().running.get(&key).is_some_and(|entry| entry.send(message))
    }

    pub(crate) fn broadcast(&self, message: impl Fn() -> A::Message) {
        for entry in self.registry.read().running.values() {
            entry.send(message());
        }
    }

    /// Runs `then` under the registry's lock, while the key has an actor that runs or will be
    /// restarted. Starts one if needed. Returns `None` if that would exceed `limit`.
    pub(crate) fn with_actor<T>(
        self: &Arc<Self>,
        key: A::Key,
        limit: usize,
        then: impl FnOnce() -> T,
    ) -> Option<T> {
        let mut registry = self.registry.write();
        if !registry.contains(key) && registry.running.len() + registry.failed.len() >= limit {
            return None;
        }
        self.get_or_spawn(&mut registry, key);
        Some(then())
    }

    /// Returns true if the actor of a key is running, or will be restarted.
    pub(crate) fn contains(&self, key: A::Key) -> bool {
        self.registry.read().contains(key)
    }

    pub(crate) fn running(&self) -> usize {
        self.registry.read().running.len()
    }

    /// Stops some actors after their current message, and cancels their restarts.
    pub(crate) fn stop_where(&self, matches: impl Fn(&A::Key) -> bool) {
        let mut registry = self.registry.write();
        registry.failed.retain(|key, _| !matches(key));
        for (_, entry) in registry.running.extract_if(.., |key, _| matches(key)) {
            entry.actor.stop(None);
        }
    }

    fn get_or_spawn<'a>(
        self: &Arc<Self>,
        registry: &'a mut Registry<A>,
        key: A::Key,
    ) -> Option<&'a mut Entry<A>> {
        if registry.failed.contains_key(&key) {
            return None;
        }
        Some(registry.running.entry(key).or_insert_with(|| {
            let mail = Arc::<Mail>::default();
            let adapter = Adapter { key, mailboxes: Arc::clone(self), mail: Arc::clone(&mail) };
            let state = Box::new((self.factory)(key));
            let supervisor = self.supervisor.actor.get_cell();
            let (actor, _) = ActorRuntime::spawn_linked_instant(None, adapter, state, supervisor)
                .expect("only a duplicate name fails a spawn");
            Entry { actor, restarted: None, mail }
        }))
    }

    fn report_failure(&self, key: A::Key, error: &str) {
        self.failures.add(1);
        error!(kind = %A::KIND, %key, error, "actor failed");
    }

    /// Replaces a failed actor after its backoff. One that was stopping anyway is not replaced.
    fn schedule_restart(self: Arc<Self>, key: A::Key, failed: ActorId) {
        let mut registry = self.registry.write();
        let Some(entry) = registry.remove(key, failed) else { return };
        registry.failed.insert(key, failed);
        drop(registry);
        let mut backoff = match entry.restarted {
            Some((at, backoff)) if self.supervisor.clock.mono().since(at) < BACKOFF_RESET_MS => {
                backoff
            }
            Some(_) | None => RESTART_BACKOFF,
        };
        tokio::spawn(async move {
            sleep(backoff.next_delay()).await;
            self.restart(key, failed, backoff);
        });
    }

    fn restart(self: &Arc<Self>, key: A::Key, failed: ActorId, backoff: Backoff) {
        let mut registry = self.registry.write();
        if registry.failed.get(&key) != Some(&failed) {
            return; // It was stopped during the backoff.
        }
        registry.failed.remove(&key);
        let Some(entry) = self.get_or_spawn(&mut registry, key) else { return };
        debug!(kind = %A::KIND, %key, "restarted actor");
        entry.restarted = Some((self.supervisor.clock.mono(), backoff));
        entry.wake(&None);
    }
}

impl<A: Actor> Children for Mailboxes<A> {
    fn stats(&self) -> ActorStats {
        ActorStats { kind: A::KIND, running: self.running(), failures: self.failures.get() }
    }

    fn stop_partitions(&self, partitions: &Partitions, is_lost: &dyn Fn(GroupId) -> bool) {
        self.stop_where(|key| A::partition(*key, partitions).is_some_and(is_lost));
    }

    fn stop_all(&self) {
        self.stop_where(|_| true);
    }
}
