//! Completes an accept: once the record says *accepted*, the booking is called until it gives a
//! definite response.

use super::{DriverActor, Message, State, holds, recover_later, reply};
use crate::runtime::registry::Reply;
use crate::runtime::{REDRIVE_FIRST_MS, REDRIVE_MAX_MS};
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::OfferEnd;
use proto::record::rides::trip::DriverCard;
use proto::record::{Booking, Offer, OfferState, Trip};
use proto::rpc::{AcceptReply, AssignBooking, GetBooking, PromiseBooking, Push};
use proto::{BookingId, MonoMs, OfferId};
use ractor::ActorRef;
use std::time::Duration;
use tracing::warn;

/// Maximum number of callers that wait for one accept: a phone that retries, through a few nodes.
const WAITERS_MAX: usize = 16;

/// A booking that waits for a driver is called again after this many milliseconds. It may give the
/// driver up, and its message about that may be lost.
const PROMISE_CHECK_MS: u64 = 15_000;

/// What a driver's actor requests from the booking after an accept.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum BookingRequest {
    Trip(DriverCard),
    /// That it waits for the driver, who is on another ride.
    Promise,
    /// Whether it still waits for the driver.
    StillWaits,
}

impl BookingRequest {
    /// Returns what to request from the booking of an accepted next ride. `promised` is the last
    /// promise of a booking, and when it was confirmed. Returns `None` if that is recent.
    pub(super) fn about_next(
        offer: OfferId,
        promised: Option<(OfferId, MonoMs)>,
        now: MonoMs,
    ) -> Option<Self> {
        match promised {
            Some((known, at)) if known == offer => {
                (now.since(at) >= PROMISE_CHECK_MS).then_some(Self::StillWaits)
            }
            Some(_) | None => Some(Self::Promise),
        }
    }
}

/// The booking's response.
#[derive(Clone)]
pub(crate) enum Decision {
    Trip(Box<Trip>),
    Promise(Box<Booking>),
}

impl Decision {
    fn accepted(self, offer: OfferId) -> AcceptReply {
        match self {
            Self::Trip(trip) => AcceptReply::Trip(trip),
            Self::Promise(booking) => AcceptReply::Next { offer, booking: booking.id },
        }
    }
}

impl DriverActor {
    pub(super) async fn accept(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        offer: OfferId,
        idempotency: Option<Idempotency>,
        to: Reply<AcceptReply>,
    ) {
        let driver = self.id;
        let key = idempotency.map(|requested| requested.key);
        let accept = Command::Accept { driver, offer, key };
        // The result contains the booking even if the record has changed since. A repeat of an old
        // accept gets the first result again.
        let accepted: proto::record::Driver = match self.runtime.propose(idempotency, accept).await
        {
            Ok(accepted) => accepted,
            Err(refusal) => {
                self.refresh(state).await;
                if refusal.code.retryable() {
                    recover_later(myself);
                }
                return reply(to, Err(refusal));
            }
        };
        let next = accepted.is_next(offer);
        let request =
            if next { BookingRequest::Promise } else { BookingRequest::Trip(accepted.card()) };
        let first_time =
            state.driver.as_ref().is_some_and(|known| known.version < accepted.version);
        let Some(booking) = accepted.commitment(offer).map(|held| held.offer().booking) else {
            return reply(to, Err(Refusal::new(Code::Retry, "the accepted offer has ended")));
        };
        if first_time {
            self.note(state, accepted);
        }
        match &mut state.deciding {
            Some((deciding, waiters)) if *deciding == offer => {
                if waiters.len() < WAITERS_MAX {
                    waiters.push(to);
                } else {
                    // The driver is bound already, and `OVERLOADED` would deny that.
                    reply(to, Err(Code::Retry.into()));
                }
            }
            Some(_) => {
                recover_later(myself);
                reply(to, Err(Code::Retry.into()));
            }
            None => {
                state.deciding = Some((offer, vec![to]));
                self.decide(myself, booking, offer, request);
            }
        }
    }

    /// Calls the booking until it gives a definite response, in a separate task.
    pub(super) fn decide(
        &self,
        myself: &ActorRef<Message>,
        booking: BookingId,
        offer: OfferId,
        request: BookingRequest,
    ) {
        let runtime = self.runtime.clone();
        let driver = self.id;
        let myself = myself.clone();
        tokio::spawn(async move {
            let mut pause_ms = REDRIVE_FIRST_MS;
            loop {
                let router = &runtime.deps().router;
                let context = runtime.background();
                let decision = match &request {
                    BookingRequest::Trip(card) => {
                        let request = AssignBooking { booking, offer, driver, card: card.clone() };
                        let response = router.request(request, context).await;
                        response.map(|trip| Decision::Trip(Box::new(trip)))
                    }
                    BookingRequest::Promise => {
                        let request = PromiseBooking { booking, offer, driver };
                        let response = router.request(request, context).await;
                        response.map(|booking| Decision::Promise(Box::new(booking)))
                    }
                    BookingRequest::StillWaits => {
                        let response = router.request(GetBooking { booking }, context).await;
                        response.map(|booking| Decision::Promise(Box::new(booking)))
                    }
                };
                let definite = match &decision {
                    Ok(_) => true,
                    // Only these responses of the booking itself free a driver who has accepted.
                    Err(refusal) => matches!(
                        refusal.code,
                        Code::OfferTaken | Code::OfferExpired | Code::BookingNotFound
                    ),
                };
                if definite {
                    let _actor_gone =
                        myself.cast(Message::Decided { offer, decision: Box::new(decision) });
                    return;
                }
                if myself.get_status() > ractor::ActorStatus::Running {
                    return; // The next leader of the partition continues the accept.
                }
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                pause_ms = (pause_ms * 2).min(REDRIVE_MAX_MS);
            }
        });
    }

    /// Stores the booking's response, which keeps or frees the driver, and then sends a push to the
    /// phone.
    pub(super) async fn decided(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        offer: OfferId,
        decision: Result<Decision, Refusal>,
    ) {
        let driver = self.id;
        // The promise may have lapsed since. The driver accepted it all the same, and the caller
        // gets that response.
        let stands = match &decision {
            Ok(Decision::Trip(_)) => true,
            Ok(Decision::Promise(booking)) => !has_lapsed(booking, offer),
            Err(_) => false,
        };
        let command = match &decision {
            Ok(Decision::Trip(trip)) => Some(Command::Confirm { driver, offer, trip: trip.id }),
            Ok(Decision::Promise(_)) if stands => None,
            Ok(_) | Err(_) => {
                Some(Command::Release { driver, offer, ended: None, with_strike: false })
            }
        };
        if let Ok(Decision::Trip(trip)) = &decision {
            self.runtime.note_new_trip(trip);
        }
        // The booking may already have released the driver, with a push to the phone.
        let was_held = holds(state, offer);
        let stored = match command {
            Some(command) => self.propose(state, None, command).await,
            None => Ok(()),
        };
        let waiters = match state.deciding.take() {
            Some((deciding, waiters)) if deciding == offer => waiters,
            other => {
                state.deciding = other;
                Vec::new()
            }
        };
        if let Err(refusal) = stored {
            // The record still says *accepted*, so the booking is called again.
            recover_later(myself);
            warn!(%driver, %offer, %refusal, "failed to store a booking's response, retrying");
            // The driver is bound already.
            let refusal = refusal.after_effect();
            for to in waiters {
                reply(to, Err(refusal.clone()));
            }
            return;
        }
        match &decision {
            Ok(Decision::Trip(trip)) => {
                let created = Push::Trip { trip: trip.id, state: trip.state };
                state.phone.push(&self.runtime, driver, created);
            }
            Ok(Decision::Promise(_)) if stands => {
                state.promised = Some((offer, self.runtime.deps().clock.mono()));
            }
            Ok(_) | Err(_) if was_held => {
                let ended = Push::OfferEnded { offer, how: OfferEnd::Taken };
                state.phone.push(&self.runtime, driver, ended);
            }
            Ok(_) | Err(_) => {}
        }
        for to in waiters {
            reply(to, decision.clone().map(|decision| decision.accepted(offer)));
        }
        if matches!(decision, Ok(Decision::Promise(_))) {
            // The driver's previous ride may have ended while the booking was called.
            self.recover(myself, state);
        }
    }
}

/// Returns true if a booking no longer waits for the driver of an offer.
fn has_lapsed(booking: &Booking, offer: OfferId) -> bool {
    let same = |(known, _): &&(Offer, OfferState)| known.id == offer;
    let state = booking.offers.iter().find(same).map(|(_, state)| *state);
    matches!(state, None | Some(OfferState::Lapsed { .. }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{Slot, WallMs};

    #[test]
    fn a_booking_that_waits_for_a_driver_is_called_again_after_a_while() {
        let offer = |n| OfferId::generate(Slot(1), WallMs(0), n);
        let confirmed = MonoMs(7);
        let request_due = |of, after_ms| {
            BookingRequest::about_next(
                offer(of),
                Some((offer(1), confirmed)),
                confirmed.plus_ms(after_ms),
            )
        };
        assert_eq!(
            BookingRequest::about_next(offer(1), None, confirmed),
            Some(BookingRequest::Promise)
        );
        assert_eq!(request_due(1, PROMISE_CHECK_MS - 1), None);
        assert_eq!(
            request_due(1, PROMISE_CHECK_MS),
            Some(BookingRequest::StillWaits),
            "it may have given up"
        );
        assert_eq!(request_due(2, 0), Some(BookingRequest::Promise), "another ride");
    }
}
