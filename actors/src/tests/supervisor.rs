//! The supervisor's rules, with an actor that fails on request.

use super::advance;
use super::fakes::START;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, OnRepair, ReplySender, Supervisor};
use ledger::Partitions;
use proto::{Code, GroupId};
use samples::clock::TokioClock;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The key of an actor that panics whenever it is woken.
const POISONED: u8 = 0;

enum Message {
    Ping(ReplySender<()>),
    Panic,
    PanicInTask,
    PanicInTaskWhileBusy,
    PanicWhileDraining,
    Stop,
    StopIfIdle,
}

struct Fragile(u8);

impl Actor for Fragile {
    type Key = u8;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Trip;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Ping(reply) => reply.send(Ok(())).unwrap(),
            Message::Stop => ctx.stop_when_drained(),
            Message::StopIfIdle => ctx.stop_if_idle(),
            Message::Panic => panic!("on request"),
            Message::PanicInTask => ctx.spawn(async { panic!("on request") }),
            Message::PanicInTaskWhileBusy => {
                ctx.spawn(async { panic!("on request") });
                advance(10).await;
            }
            Message::PanicWhileDraining => {
                ctx.stop_when_drained();
                advance(10).await;
                panic!("on request");
            }
        }
    }

    async fn reconcile(&mut self, _: &Context<Self>) -> bool {
        assert_ne!(self.0, POISONED);
        advance(1).await;
        true
    }

    fn partition(_: u8, _: &Partitions) -> Option<GroupId> {
        None
    }
}

/// Also returns a function that reads the numbers of running actors and of failures.
fn start() -> (Arc<Mailboxes<Fragile>>, impl Fn() -> (usize, u64)) {
    let supervisor = Supervisor::start(Arc::new(TokioClock::starting_at(START)), None);
    (Mailboxes::new(&supervisor, Fragile), move || {
        let stats = supervisor.stats()[0];
        (stats.running, stats.failures)
    })
}

#[tokio::test(start_paused = true)]
async fn failed_actors_are_not_counted_as_running_until_they_restart() {
    let (actors, stats) = start();
    (1..=50).for_each(|key| actors.send(key, Message::Panic));
    (51..=100).for_each(|key| actors.send(key, Message::PanicInTask));
    advance(10).await;
    assert_eq!(stats(), (0, 100));
    advance(50).await;
    assert_eq!(stats(), (100, 100));
}

#[tokio::test(start_paused = true)]
async fn messages_do_not_bypass_the_backoff_of_an_actor_that_always_panics() {
    let (actors, stats) = start();
    actors.wake(POISONED, &None, || true);
    for _ in 0..1_200 {
        assert_eq!(actors.call(POISONED, Message::Ping).await.unwrap_err().code, Code::Retry);
        advance(100).await;
    }
    assert_eq!(stats(), (0, 13), "11 failures in 51 s, and then one every 30 s");
    actors.call(1, Message::Ping).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_backoff_is_reset_once_an_actor_has_been_healthy() {
    let (actors, stats) = start();
    for failures in 1..5 {
        actors.send(1, Message::Panic);
        advance(60).await;
        assert_eq!(stats(), (1, failures));
        advance(10_000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_panic_of_a_task_is_counted_even_if_its_actor_stops_before_it_notices() {
    let (actors, stats) = start();
    actors.send(1, Message::PanicInTaskWhileBusy);
    advance(1).await;
    actors.stop_where(|_| true);
    advance(100).await;
    assert_eq!(stats(), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_late_failure_does_not_evict_the_successor() {
    let (actors, stats) = start();
    actors.send(1, Message::PanicWhileDraining);
    advance(1).await;
    actors.call(1, Message::Ping).await.unwrap();
    advance(20).await;
    assert_eq!(stats(), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_is_stopped_during_its_backoff_does_not_restart() {
    let (actors, stats) = start();
    actors.send(1, Message::Panic);
    advance(10).await;
    actors.stop_where(|_| true);
    advance(1_000).await;
    assert_eq!(stats(), (0, 1));
}

/// Returns a wake that counts how often it is handled.
fn counted_wake() -> (OnRepair, Arc<AtomicU64>) {
    let count = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&count);
    (Some(Arc::new(move || _ = counted.fetch_add(1, Relaxed))), count)
}

#[tokio::test(start_paused = true)]
async fn wakes_coalesce_in_the_mailbox_but_not_with_one_that_is_being_handled() {
    let ((actors, stats), (wake, handled)) = (start(), counted_wake());
    actors.wake(1, &wake, || false);
    assert_eq!(stats(), (0, 0), "it needs no actor");
    (0..100).for_each(|_| actors.wake(1, &wake, || true));
    tokio::time::sleep(std::time::Duration::from_micros(100)).await;
    actors.wake(1, &wake, || false);
    advance(10).await;
    assert_eq!(handled.load(Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn an_actor_does_not_stop_while_a_wake_is_in_its_mailbox() {
    let (actors, stats) = start();
    actors.send(1, Message::Stop);
    actors.wake(1, &None, || false);
    advance(10).await;
    assert_eq!(stats(), (1, 0));
    actors.send(1, Message::Stop);
    advance(10).await;
    assert_eq!(stats(), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn an_actor_is_not_idle_while_a_request_waits() {
    let (actors, stats) = start();
    actors.send(1, Message::StopIfIdle);
    actors.call(1, Message::Ping).await.unwrap();
    assert_eq!(stats(), (1, 0));
    actors.send(1, Message::StopIfIdle);
    advance(1).await;
    assert_eq!(stats(), (0, 0));
}
