//! The promise actor: waits for a driver who is on another ride and has accepted this booking as
//! the next one. If the driver does not come in time, or can't come any more, the booking searches
//! again.

use crate::runtime::rides::booking;
use crate::runtime::{REDRIVE_MAX_MS, Runtime, RuntimeDeps};
use proto::code::Refusal;
use proto::record::command::Command;
use proto::record::{Booking, BookingState};
use proto::rpc::{EndPromise, OfferNews};
use proto::{BookingId, Code, MonoMs, OfferId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::time::Duration;
use tracing::debug;

/// Interval between checks whether the booking has its driver, in milliseconds. The actor normally
/// receives a message about it, and the interval covers a lost one.
const LOOK_MS: u64 = 5_000;

pub(super) enum Message {
    /// Check the booking, which may have changed.
    Look,
    /// The timer for this time fired.
    Due(MonoMs),
}

pub(super) struct PromiseActor {
    runtime: Runtime,
    id: BookingId,
}

pub(super) struct Waits {
    /// When this actor began to wait.
    since: MonoMs,
    /// The time of the next check, so that each check sets one timer.
    due: MonoMs,
}

impl Actor for PromiseActor {
    type Msg = Message;
    type State = Waits;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<Waits, ActorProcessingErr> {
        Ok(Waits { since: self.runtime.deps().clock.mono(), due: MonoMs(0) })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        waits: &mut Waits,
    ) -> Result<(), ActorProcessingErr> {
        if matches!(message, Message::Due(at) if at != waits.due) {
            return Ok(());
        }
        match self.look(waits.since).await {
            Ok(Some(wait_ms)) => {
                let at = self.runtime.deps().clock.mono().plus_ms(wait_ms);
                waits.due = at;
                myself.send_after(Duration::from_millis(wait_ms), move || Message::Due(at));
            }
            Ok(None) => self.runtime.0.bookings.promises.retire(self.id, &myself),
            Err(refusal) if refusal.code.retryable() && refusal.code != Code::NotOwner => {
                myself.send_after(Duration::from_millis(REDRIVE_MAX_MS), || Message::Look);
            }
            Err(refusal) => {
                debug!(booking = %self.id, %refusal, "stopped watching a promise");
                self.runtime.0.bookings.promises.retire(self.id, &myself);
            }
        }
        Ok(())
    }
}

impl PromiseActor {
    /// Ends the promise if its time is up. Otherwise returns the milliseconds until the next check.
    /// Returns `None` if there is no promise to watch any more.
    async fn look(&self, here_since: MonoMs) -> Result<Option<u64>, Refusal> {
        let booking = self.runtime.booking(self.id).await?;
        let BookingState::Promised { offer, driver, since } = booking.state else {
            return Ok(None);
        };
        let RuntimeDeps { clock, policy, .. } = self.runtime.deps();
        let timeout_ms = u64::from(policy.load().of(&booking).next_patience_ms);
        // If a clock ahead of this one stamped the promise, only the time in this actor counts.
        let waited_ms = clock.wall().since(since).max(clock.mono().since(here_since));
        let left_ms = timeout_ms.saturating_sub(waited_ms);
        if left_ms > 0 {
            return Ok(Some(left_ms.min(LOOK_MS)));
        }
        self.runtime.end_promise(EndPromise { booking: self.id, offer }).await?;
        // If the release is lost, the driver's actor finds out when it calls the booking again.
        self.runtime.release_in_task(driver, offer);
        Ok(None)
    }
}

impl Runtime {
    /// Spawns the promise actor if a booking waits for a driver on another ride.
    pub(super) fn run_promise(&self, booking: &Booking) {
        if matches!(booking.state, BookingState::Promised { .. }) {
            let id = booking.id;
            let actor = || (PromiseActor { runtime: self.clone(), id }, ());
            self.0.bookings.promises.tell(id, Message::Look, actor);
        }
    }

    /// Records that a driver takes a booking as their next ride.
    pub(crate) async fn promise(
        &self,
        command: Command,
        id: BookingId,
        offer: OfferId,
    ) -> Result<Booking, Refusal> {
        let promised = self.propose::<Booking>(None, command).await?;
        if matches!(promised.state, BookingState::Promised { .. }) {
            let settled = booking::Message::Settled(Some(offer));
            self.0.bookings.actors.send_if_running(id, settled);
            self.run_promise(&promised);
        }
        Ok(promised)
    }

    /// Ends a promise, and the booking searches again.
    pub(crate) async fn end_promise(&self, request: EndPromise) -> Result<Booking, Refusal> {
        let EndPromise { booking: id, offer } = request;
        let command = Command::EndPromise { booking: id, offer };
        let ended = self.propose::<Booking>(None, command).await?;
        if ended.state.is_searching() {
            // If the booking's actor still searches, it did not receive that the driver had
            // accepted.
            let news = booking::Message::News(offer, OfferNews::Declined);
            self.0.bookings.actors.send_if_running(id, news);
            self.recover_booking(id);
            self.0.bookings.promises.send_if_running(id, Message::Look);
        }
        Ok(ended)
    }
}
