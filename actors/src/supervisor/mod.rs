//! Supervision: every actor of a node is linked to one ractor supervisor, with a one-for-one
//! strategy.
//!
//! When an actor or one of its tasks panics, the supervisor logs and counts the failure, and
//! restarts the actor with exponential backoff. The new actor reads its record from the ledger, as
//! it would after a change of leader. During the backoff its messages are dropped, and callers get
//! `RETRY`.
//!
//! A task that belongs to no actor starts with `Env::spawn`, which counts its panics.

mod faults;
mod mailboxes;

pub(crate) use faults::FailPoints;
pub use faults::{FailPoint, INJECTED_PANIC, PanicInjector};
pub(crate) use mailboxes::context::Context;
pub(crate) use mailboxes::{Mailboxes, OnRepair, ReplySender, response_of};

use ledger::Partitions;
use parking_lot::Mutex;
use proto::units::Clock;
use proto::{BookingId, GroupId};
use ractor::{ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent};
use std::collections::BTreeMap;
use std::fmt;
use std::fmt::Display;
use std::sync::{Arc, Weak};

/// The kinds of actors. The [crate documentation](crate) describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ActorKind {
    Supply,
    Dispatch,
    Trip,
    Driver,
    Reassign,
    Trail,
    Payment,
    Queue,
}

impl ActorKind {
    pub const ALL: [Self; 8] = [
        Self::Supply,
        Self::Dispatch,
        Self::Trip,
        Self::Driver,
        Self::Reassign,
        Self::Trail,
        Self::Payment,
        Self::Queue,
    ];

    /// Returns the name in logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Supply => "supply",
            Self::Dispatch => "dispatch",
            Self::Trip => "trip",
            Self::Driver => "driver",
            Self::Reassign => "reassign",
            Self::Trail => "trail",
            Self::Payment => "payment",
            Self::Queue => "queue",
        }
    }
}

impl Display for ActorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The metrics of one kind of actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActorStats {
    pub kind: ActorKind,
    /// Excludes failed actors that wait for their restart.
    pub running: usize,
    /// Number of panics since the node started.
    pub failures: u64,
}

/// A virtual actor: it starts with the first message for its key, and handles one message at a
/// time.
pub(crate) trait Actor: Sized + Send + 'static {
    type Key: Copy + Ord + Display + Send + Sync + 'static;
    type Message: Send + 'static;
    const KIND: ActorKind;

    fn handle(
        &mut self,
        ctx: &Context<Self>,
        message: Self::Message,
    ) -> impl Future<Output = ()> + Send;

    /// Compares the actor's record with its state, and starts the work that is missing. It runs
    /// after each [wake](Mailboxes::wake), and first of all after a restart. Returns true if it has
    /// started work that a command had caused, and false if there was none or a deadline caused it.
    fn reconcile(&mut self, _: &Context<Self>) -> impl Future<Output = bool> + Send {
        std::future::ready(false)
    }

    /// Sets the first timers. It must not panic, because the actor is not supervised yet.
    fn started(&self, _: &Context<Self>) {}

    /// Cleans up after the last message, also after a panic.
    fn stopped(&mut self) {}

    /// Returns the booking that a message or a wake concerns, for the log.
    fn booking(&self, _: Option<&Self::Message>) -> Option<BookingId> {
        None
    }

    /// Returns the partition that this node must lead to run the actor.
    fn partition(key: Self::Key, partitions: &Partitions) -> Option<GroupId>;
}

/// The [`Mailboxes`] of any kind of actor.
trait Children: Send + Sync {
    fn stats(&self) -> ActorStats;
    fn stop_partitions(&self, partitions: &Partitions, is_lost: &dyn Fn(GroupId) -> bool);
    fn stop_all(&self);
}

/// The error with which an actor exits after a panic.
#[derive(thiserror::Error)]
#[error("{message}")]
struct Failure {
    message: String,
    /// Reports the failure and schedules the restart. It hides the type of the actor.
    restart: Box<dyn FnOnce(&str) + Send + Sync>,
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

struct SupervisorActor;

impl ractor::Actor for SupervisorActor {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    /// Replaces ractor's default, which stops the supervisor when any child stops.
    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<()>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        if let SupervisionEvent::ActorFailed(_, error) = event
            && let Ok(failure) = error.downcast::<Failure>()
        {
            (failure.restart)(&failure.message);
        }
        Ok(())
    }
}

/// The handle of a node's supervisor. The supervisor runs until the last of its actors has stopped.
pub(crate) struct Supervisor {
    actor: ActorRef<()>,
    clock: Arc<dyn Clock>,
    injector: Option<PanicInjector>,
    /// Actors are stopped through these. ractor would stop them in hash order, which no seed
    /// replays.
    children: Mutex<BTreeMap<ActorKind, Weak<dyn Children>>>,
}

impl Supervisor {
    pub(crate) fn start(clock: Arc<dyn Clock>, injector: Option<PanicInjector>) -> Arc<Self> {
        let (actor, _) = ActorRuntime::spawn_instant(None, SupervisorActor, ())
            .expect("only a duplicate name fails a spawn");
        Arc::new(Self { actor, clock, injector, children: Mutex::default() })
    }

    pub(crate) fn fail_points(&self, kind: ActorKind) -> FailPoints {
        FailPoints(self.injector.clone().map(|injector| (kind, injector)))
    }

    pub(crate) fn stats(&self) -> Vec<ActorStats> {
        self.children().iter().map(|kind| kind.stats()).collect()
    }

    /// Stops the actors of partitions in which this node's term has ended.
    pub(crate) fn stop_partitions(
        &self,
        partitions: &Partitions,
        is_lost: impl Fn(GroupId) -> bool,
    ) {
        self.children().iter().for_each(|kind| kind.stop_partitions(partitions, &is_lost));
    }

    pub(crate) fn stop_all(&self) {
        self.children().iter().for_each(|kind| kind.stop_all());
    }

    fn children(&self) -> Vec<Arc<dyn Children>> {
        self.children.lock().values().filter_map(Weak::upgrade).collect()
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.actor.stop(None);
    }
}
