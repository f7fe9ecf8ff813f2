//! What a running actor can do with itself (timers, tasks, stopping), and how it runs on ractor.

use super::{Mail, Mailboxes, OnRepair};
use crate::supervisor::faults::FailPoint;
use crate::supervisor::{Actor, Failure};
use futures_util::FutureExt;
use ledger::spans::{self, SpanContext};
use ractor::{ActorId, ActorProcessingErr, ActorRef, ActorStatus};
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::AbortHandle;
use tracing::{Instrument, Span, debug_span};

/// An actor's handle to itself. It never reaches a successor, so results of old tasks and timers
/// are dropped after a restart.
pub(crate) struct Context<A: Actor> {
    key: A::Key,
    actor: ActorRef<Envelope<A::Message>>,
    mailboxes: Arc<Mailboxes<A>>,
    mail: Arc<Mail>,
    /// The span of the current message. Tasks inherit it.
    span: Span,
}

impl<A: Actor> Clone for Context<A> {
    fn clone(&self) -> Self {
        Self {
            key: self.key,
            actor: self.actor.clone(),
            mailboxes: Arc::clone(&self.mailboxes),
            mail: Arc::clone(&self.mail),
            span: self.span.clone(),
        }
    }
}

impl<A: Actor> Context<A> {
    /// Appends a message to this actor's mailbox, unless the actor has stopped.
    pub(crate) fn send(&self, message: impl Into<A::Message>) {
        let _stopped = self.actor.cast(Envelope::Message(message.into()));
    }

    pub(crate) fn send_after(&self, delay: Duration, message: A::Message) -> AbortHandle {
        self.actor.send_after(delay, || Envelope::Message(message)).abort_handle()
    }

    /// Runs a task beside the actor. If it panics, the actor fails.
    ///
    /// The task is never aborted, because it may have a proposal in flight. A task that retries
    /// checks [`is_running`](Self::is_running) instead.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_then(task, |_, ()| {});
    }

    /// Like [`spawn`](Self::spawn), and sends the task's result to this actor.
    pub(crate) fn pipe_to_self<F>(&self, task: F)
    where
        F: Future<Output: Into<A::Message>> + Send + 'static,
    {
        self.spawn_then(task, |ctx, result| ctx.send(result));
    }

    fn spawn_then<F: Future + Send + 'static>(&self, task: F, then: fn(&Self, F::Output)) {
        let ctx = self.clone();
        let task = AssertUnwindSafe(task).catch_unwind().map(move |result| match result {
            Ok(output) => then(&ctx, output),
            Err(panic) => {
                // Reported here, because the actor may stop before it reads the message.
                ctx.mailboxes.report_failure(ctx.key, &panic_message(&*panic));
                let _stopped = ctx.actor.cast(Envelope::TaskPanicked(panic));
            }
        });
        tokio::spawn(spans::within(spans::current(), task.instrument(self.span.clone())));
    }

    pub(crate) fn is_running(&self) -> bool {
        self.actor.get_status() <= ActorStatus::Running
    }

    /// Stops the actor after the messages that are in its mailbox. Later ones start a new actor.
    ///
    /// If a wake is among them, the actor goes on, because a stopped actor could not do the work
    /// that the wake may find. It must then try again.
    pub(crate) fn stop_when_drained(&self) {
        self.stop_when_drained_if(|| true);
    }

    /// Like [`Self::stop_when_drained`]. If a wake prevents the stop, the actor gets `check` right
    /// after that wake. A timer would not do, because it can coincide with each periodic resync.
    pub(crate) fn stop_or_send(&self, check: A::Message) {
        self.stop_when_drained();
        self.send(check);
    }

    /// Stops the actor unless a request or a wake waits for it. So it never works beside its
    /// successor, as an actor that drains its mailbox may.
    pub(crate) fn stop_if_idle(&self) {
        self.stop_when_drained_if(|| self.mail.requests.load(Ordering::Acquire) == 0);
    }

    /// Like [`Self::stop_when_drained`], if `condition` returns true. The condition runs under the
    /// registry's lock.
    pub(crate) fn stop_when_drained_if(&self, condition: impl FnOnce() -> bool) {
        let mut registry = self.mailboxes.registry.write();
        if !self.mail.is_woken.load(Ordering::Acquire) && condition() {
            registry.remove(self.key, self.actor.get_id());
            drop(registry);
            let _already_stopped = self.actor.drain();
        }
    }
}

pub(super) enum Envelope<M> {
    /// From the actor's own timers and tasks.
    Message(M),
    /// From anyone else, with their span if they serve a sampled request.
    Request(M, Option<SpanContext>),
    Wake(OnRepair),
    TaskPanicked(Box<dyn Any + Send>),
}

/// Runs an [`Actor`] as a ractor actor.
pub(super) struct Adapter<A: Actor> {
    pub(super) key: A::Key,
    pub(super) mailboxes: Arc<Mailboxes<A>>,
    pub(super) mail: Arc<Mail>,
}

impl<A: Actor> Adapter<A> {
    /// The fields are only evaluated if debug logs are on.
    fn span(&self, actor: &A, message: Option<&A::Message>) -> Span {
        let booking = || actor.booking(message).map(tracing::field::display);
        debug_span!("actor", kind = %A::KIND, key = %self.key, booking = booking())
    }

    fn failure(
        &self,
        id: ActorId,
        panic: &(dyn Any + Send),
        is_reported: bool,
    ) -> ActorProcessingErr {
        let key = self.key;
        let mailboxes = Arc::clone(&self.mailboxes);
        let restart = Box::new(move |error: &str| {
            if !is_reported {
                mailboxes.report_failure(key, error);
            }
            mailboxes.schedule_restart(key, id);
        });
        Box::new(Failure { message: panic_message(panic), restart })
    }
}

impl<A: Actor> ractor::Actor for Adapter<A> {
    type Msg = Envelope<A::Message>;
    type State = (Box<A>, Context<A>);
    type Arguments = Box<A>;

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        actor: Box<A>,
    ) -> Result<Self::State, ActorProcessingErr> {
        let mailboxes = Arc::clone(&self.mailboxes);
        let mail = Arc::clone(&self.mail);
        let ctx = Context { key: self.key, actor: myself, mailboxes, mail, span: Span::none() };
        actor.started(&ctx);
        Ok((actor, ctx))
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        envelope: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let (actor, ctx) = state;
        let is_reported = matches!(envelope, Envelope::TaskPanicked(_));
        let mut sender_span = None;
        if let Envelope::Request(_, span) = &envelope {
            self.mail.requests.fetch_sub(1, Ordering::AcqRel);
            sender_span.clone_from(span);
        }
        let handling = async {
            match envelope {
                Envelope::TaskPanicked(panic) => resume_unwind(panic),
                Envelope::Message(message) | Envelope::Request(message, _) => {
                    self.mailboxes.fail_points.check(FailPoint::BeforeMessage);
                    ctx.span = self.span(actor, Some(&message));
                    actor.handle(ctx, message).instrument(ctx.span.clone()).await;
                }
                Envelope::Wake(on_repair) => {
                    self.mailboxes.fail_points.check(FailPoint::BeforeMessage);
                    // Cleared first, so a command that is applied during the read wakes it again.
                    self.mail.is_woken.swap(false, Ordering::AcqRel);
                    ctx.span = self.span(actor, None);
                    let found_work = actor.reconcile(ctx).instrument(ctx.span.clone()).await;
                    if let Some(report) = on_repair.filter(|_| found_work) {
                        report();
                    }
                }
            }
        };
        // Without the box, each of thousands of idle actors would hold the memory for its largest
        // handler.
        let handling = Box::pin(spans::within(sender_span, handling));
        AssertUnwindSafe(handling).catch_unwind().await.map_err(|panic| {
            // ractor skips `post_stop` after a failure.
            let _second_panic = catch_unwind(AssertUnwindSafe(|| actor.stopped()));
            self.failure(myself.get_id(), &*panic, is_reported)
        })
    }

    async fn post_stop(
        &self,
        myself: ActorRef<Self::Msg>,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let (actor, _) = state;
        catch_unwind(AssertUnwindSafe(|| actor.stopped()))
            .map_err(|panic| self.failure(myself.get_id(), &*panic, false))
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("unknown panic").to_owned()
}
