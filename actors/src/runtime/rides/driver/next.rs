//! Gives up an accepted next ride that has not started. The booking must release the driver before
//! the driver's record does.

use super::{DriverActor, Message, State, reply};
use crate::rides::driver::is_unfit;
use crate::runtime::registry::Reply;
use proto::OfferId;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::OfferEnd;
use proto::record::{Commitment, Driver};
use proto::rpc::{EndPromise, Push};
use ractor::ActorRef;
use tracing::debug;

/// Returns true if the driver has accepted this offer as their next ride.
pub(super) fn has_next(state: &State, offer: OfferId) -> bool {
    let next = state.driver.as_ref().and_then(|driver| driver.next.as_ref());
    matches!(next, Some(Commitment::Accepted { offer: taken, .. }) if taken.id == offer)
}

impl DriverActor {
    /// Requests that the booking release the driver.
    pub(super) fn call_off(
        &self,
        myself: &ActorRef<Message>,
        state: &State,
        offer: OfferId,
        idempotency: Option<Idempotency>,
        reply: Option<Reply<Driver>>,
    ) {
        let next = state.driver.as_ref().and_then(|driver| driver.commitment(offer));
        let Some(booking) = next.map(|next| next.offer().booking) else { return };
        let runtime = self.runtime.clone();
        let myself = myself.clone();
        tokio::spawn(async move {
            let request = EndPromise { booking, offer };
            let response =
                runtime.deps().router.request(request, runtime.background()).await.map(drop);
            let _actor_gone = myself.cast(Message::LetGo { offer, idempotency, response, reply });
        });
    }

    /// Handles the booking's response: it has released the driver, or the ride is already the
    /// driver's trip.
    pub(super) async fn let_go(
        &self,
        state: &mut State,
        offer: OfferId,
        idempotency: Option<Idempotency>,
        response: Result<(), Refusal>,
        to: Option<Reply<Driver>>,
    ) {
        let driver = self.id;
        let had_next = has_next(state, offer);
        let response = match response {
            Ok(()) => {
                let left = self.propose(state, idempotency, Command::CallOff { driver, offer });
                left.await.map_err(Refusal::after_effect) // the booking has released the driver
            }
            Err(refusal) => Err(refusal),
        };
        match &response {
            Ok(()) if had_next => {
                let ended = Push::OfferEnded { offer, how: OfferEnd::Declined };
                state.phone.push(&self.runtime, driver, ended);
            }
            Ok(()) => {}
            Err(refusal) => debug!(%driver, %offer, %refusal, "failed to cancel a next ride"),
        }
        let Some(to) = to else { return };
        let record = || state.driver.clone().ok_or_else(|| Code::DriverNotFound.into());
        reply(to, response.and_then(|()| record()));
    }

    /// Cancels the next ride of a driver who is banned or not verified, and may only finish the
    /// current trip. If the booking can't be called now, the next scan for open work retries.
    pub(super) fn leave_next_if_unfit(&self, myself: &ActorRef<Message>, state: &State) {
        let Some(driver) = &state.driver else { return };
        if let Some(Commitment::Accepted { offer, .. }) = &driver.next
            && is_unfit(driver, self.runtime.deps().clock.wall())
        {
            self.call_off(myself, state, offer.id, None, None);
        }
    }
}
