//! The actors that run on this node. This is not ractor's own table, which is one per process: two
//! nodes in one simulation would collide there.

use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use ractor::{Actor, ActorProcessingErr, ActorRef, ActorRuntime, ActorStatus};
use std::collections::BTreeMap;
use tokio::sync::oneshot;
use tracing::error;

/// An actor that allocates memory for each message separately. An actor's task has room for the
/// largest future of its `handle` for as long as it lives. Thousands of actors are alive, and few
/// of them are working.
struct Lean<A>(A);

impl<A: Actor> Actor for Lean<A> {
    type Msg = A::Msg;
    type State = A::State;
    type Arguments = A::Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<A::Msg>,
        arguments: A::Arguments,
    ) -> Result<A::State, ActorProcessingErr> {
        self.0.pre_start(myself, arguments).await
    }

    async fn handle(
        &self,
        myself: ActorRef<A::Msg>,
        message: A::Msg,
        state: &mut A::State,
    ) -> Result<(), ActorProcessingErr> {
        Box::pin(self.0.handle(myself, message, state)).await
    }

    async fn post_stop(
        &self,
        myself: ActorRef<A::Msg>,
        state: &mut A::State,
    ) -> Result<(), ActorProcessingErr> {
        self.0.post_stop(myself, state).await
    }
}

/// Waits for the response of an actor or task. If `who` stops without one, the request may have
/// happened, so the result is `RETRY`.
pub(crate) async fn response_of<T>(
    who: &'static str,
    response: oneshot::Receiver<Result<T, Refusal>>,
) -> Result<T, Refusal> {
    response.await.unwrap_or_else(|_| {
        let detail = format!("{who} stopped; the outcome is unknown");
        Err(Refusal::new(Code::Retry, detail))
    })
}

/// The actors of one kind, by key.
pub(crate) struct Registry<K, M: Send + 'static> {
    actors: Mutex<BTreeMap<K, ActorRef<M>>>,
}

impl<K, M: Send + 'static> Default for Registry<K, M> {
    fn default() -> Self {
        Self { actors: Mutex::default() }
    }
}

impl<K: Ord + Copy, M: Send + 'static> Registry<K, M> {
    /// Sends a message to the actor of `key`, and spawns the actor if there is none. The message is
    /// dropped, with any reply channel in it, only if the runtime shuts down.
    pub(crate) fn tell<A: Actor<Msg = M>>(
        &self,
        key: K,
        message: M,
        spawn: impl FnOnce() -> (A, A::Arguments),
    ) {
        let mut actors = self.actors.lock();
        let message = match actors.get(&key) {
            Some(handle) => match handle.cast(message) {
                Ok(()) => return,
                Err(ractor::MessagingErr::SendErr(message)) => message,
                Err(
                    ractor::MessagingErr::ChannelClosed | ractor::MessagingErr::InvalidActorType,
                ) => {
                    return;
                }
            },
            None => message,
        };
        let (actor, arguments) = spawn();
        match ActorRuntime::spawn_instant(None, Lean(actor), arguments) {
            Ok((handle, _join)) => {
                if handle.cast(message).is_ok() {
                    actors.insert(key, handle);
                }
            }
            Err(error) => error!(%error, "failed to spawn an actor"),
        }
    }

    /// Sends a message to the actor of `key`. Returns false if none is running.
    pub(crate) fn send_if_running(&self, key: K, message: M) -> bool {
        self.actors.lock().get(&key).is_some_and(|handle| handle.cast(message).is_ok())
    }

    /// Returns true if an actor of `key` is running.
    pub(crate) fn has(&self, key: K) -> bool {
        let running = |handle: &ActorRef<M>| handle.get_status() <= ActorStatus::Running;
        self.actors.lock().get(&key).is_some_and(running)
    }

    /// Removes an actor from the table. It still handles the messages that were sent before.
    pub(crate) fn retire(&self, key: K, handle: &ActorRef<M>) {
        let mut actors = self.actors.lock();
        if actors.get(&key).is_some_and(|known| known.get_id() == handle.get_id()) {
            actors.remove(&key);
        }
        drop(actors);
        // An error means that the actor has already stopped.
        let _stopped = handle.drain();
    }

    /// Stops some actors at once and drops their queued messages. Callers that wait for them get an
    /// error.
    pub(crate) fn stop_those(&self, which: impl Fn(&K) -> bool) {
        self.actors.lock().retain(|key, handle| {
            let stays = !which(key);
            if !stays {
                handle.stop(None);
            }
            stays
        });
    }

    pub(crate) fn len(&self) -> u64 {
        self.actors.lock().len() as u64
    }

    /// Stops all actors and drops their queued messages.
    pub(crate) fn stop(&self) {
        self.stop_those(|_| true);
    }
}

/// Where a response goes. It is no error if the caller has gone.
pub(crate) type Reply<T> = oneshot::Sender<Result<T, Refusal>>;
