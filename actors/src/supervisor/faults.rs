//! Fault injection: tests and the simulation make actors panic at fail points.

use super::ActorKind;
use std::sync::Arc;

/// The message of an injected panic. Unlike a real panic, it does not run the process's panic hook.
pub const INJECTED_PANIC: &str = "injected panic";

/// Where a panic can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailPoint {
    /// The actor has taken a message from its mailbox, and not handled it yet.
    BeforeMessage,
    /// The actor or one of its tasks has committed a command, and not acted on the outcome yet.
    AfterCommit,
}

/// Returns true if an actor that has reached a fail point must panic.
pub type PanicInjector = Arc<dyn Fn(ActorKind, FailPoint) -> bool + Send + Sync>;

/// The fail points of one kind of actor. They are off by default.
#[derive(Clone, Default)]
pub(crate) struct FailPoints(pub(super) Option<(ActorKind, PanicInjector)>);

impl FailPoints {
    pub(crate) fn check(&self, point: FailPoint) {
        if self.0.as_ref().is_some_and(|(kind, injector)| injector(*kind, point)) {
            std::panic::resume_unwind(Box::new(INJECTED_PANIC));
        }
    }
}
