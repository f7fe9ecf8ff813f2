//! Completes an accept: once the record says *accepted*, the booking is called until it gives a
//! definite response.

use super::{DriverActor, Message, State, holds, recover_later, reply};
use crate::registry::Reply;
use crate::{REDRIVE_FIRST_MS, REDRIVE_MAX_MS};
use proto::OfferId;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::OfferEnd;
use proto::record::{Driver, Job, Trip};
use proto::rpc::{AssignBooking, Push};
use ractor::ActorRef;
use std::time::Duration;
use tracing::warn;

/// Maximum number of callers that wait for one accept: a phone that retries, through a few nodes.
const WAITERS_MAX: usize = 16;

impl DriverActor {
    pub(super) async fn accept(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        offer: OfferId,
        idempotency: Option<Idempotency>,
        to: Reply<Trip>,
    ) {
        let driver = self.id;
        let key = idempotency.map(|requested| requested.key);
        let accept = Command::Accept { driver, offer, key };
        // The result contains the booking even if the record has changed since. A repeat of an old
        // accept gets the first result again.
        let accepted: Driver = match self.runtime.propose(idempotency, accept).await {
            Ok(accepted) => accepted,
            Err(refusal) => {
                self.refresh(state).await;
                if refusal.code.retryable() {
                    recover_later(myself);
                }
                return reply(to, Err(refusal));
            }
        };
        let first_time =
            state.driver.as_ref().is_some_and(|known| known.version < accepted.version);
        let Some(job) = accepted.job(offer) else {
            return reply(to, Err(Refusal::new(Code::Retry, "the accepted offer has ended")));
        };
        if first_time {
            self.note(state, accepted.clone());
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
                self.decide(myself, &accepted, job);
            }
        }
    }

    /// Calls the booking until it gives a definite response, in a separate task.
    pub(super) fn decide(&self, myself: &ActorRef<Message>, driver: &Driver, job: &Job) {
        let runtime = self.runtime.clone();
        let (booking, offer, after) = (job.offer.booking, job.offer.id, job.after);
        let request = AssignBooking { booking, offer, driver: self.id, card: driver.card(), after };
        let myself = myself.clone();
        tokio::spawn(async move {
            let mut pause_ms = REDRIVE_FIRST_MS;
            loop {
                let decision =
                    runtime.deps().router.request(request.clone(), runtime.background()).await;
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
        decision: Result<Trip, Refusal>,
    ) {
        let driver = self.id;
        let command = match &decision {
            Ok(trip) => {
                state.driver.iter().for_each(|record| self.runtime.note_new_trip(record, trip));
                Command::Confirm { driver, offer, trip: trip.id }
            }
            Err(_) => Command::Release { driver, offer, ended: None, with_strike: false },
        };
        // The booking may already have released the driver, with a push to the phone.
        let was_held = holds(state, offer);
        let stored = self.propose(state, None, command).await;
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
            Ok(trip) => state.phone.push(
                &self.runtime,
                driver,
                Push::Trip { trip: trip.id, state: trip.state },
            ),
            Err(_) if was_held => state.phone.push(
                &self.runtime,
                driver,
                Push::OfferEnded { offer, how: OfferEnd::Taken },
            ),
            Err(_) => {}
        }
        for to in waiters {
            reply(to, decision.clone());
        }
    }
}
