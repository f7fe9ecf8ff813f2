//! Completes an accept: once the record says *accepted*, the booking is called until it gives a
//! definite response.

use super::{DriverActor, Message, recover_later, reply};
use crate::retry::{BACKOFF_MAX_MS, Backoff, retry};
use crate::supervisor::{Context, Reply};
use proto::OfferId;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::OfferEnd;
use proto::record::{Driver, Job, Trip};
use proto::rpc::{AssignBooking, Push};
use std::sync::Arc;
use tracing::warn;

/// Maximum number of callers that wait for one accept: a phone that retries, through a few nodes.
const ACCEPT_WAITERS_MAX: usize = 16;

impl DriverActor {
    pub(super) async fn accept(
        &mut self,
        ctx: &Context<Self>,
        offer: OfferId,
        idempotency: Option<Idempotency>,
        to: Reply<Trip>,
    ) {
        let driver = self.id;
        let key = idempotency.map(|requested| requested.key);
        let accept = Command::Accept { driver, offer, key };
        // The result contains the booking even if the record has changed since. A repeat of an old
        // accept gets the first result again.
        let accepted: Driver = match self.store.propose(idempotency, accept).await {
            Ok(accepted) => accepted,
            Err(refusal) => {
                self.refresh().await;
                if refusal.code.retryable() {
                    recover_later(ctx);
                }
                return reply(to, Err(refusal));
            }
        };
        let first_time = self.record.as_ref().is_some_and(|known| known.version < accepted.version);
        let Some(job) = accepted.job(offer) else {
            return reply(to, Err(Refusal::new(Code::Retry, "the accepted offer has ended")));
        };
        if first_time {
            self.set_record(accepted.clone());
        }
        match &mut self.assigning {
            Some((assigning, waiters)) if *assigning == offer => {
                if waiters.len() < ACCEPT_WAITERS_MAX {
                    waiters.push(to);
                } else {
                    // The driver is bound already, and `OVERLOADED` would deny that.
                    reply(to, Err(Code::Retry.into()));
                }
            }
            Some(_) => {
                recover_later(ctx);
                reply(to, Err(Code::Retry.into()));
            }
            None => {
                self.assigning = Some((offer, vec![to]));
                self.request_assignment(ctx, &accepted, job);
            }
        }
    }

    /// Calls the booking until it gives a definite response, in a separate task.
    pub(super) fn request_assignment(&self, ctx: &Context<Self>, driver: &Driver, job: &Job) {
        let (booking, offer, after) = (job.offer.booking, job.offer.id, job.after);
        let request = AssignBooking { booking, offer, driver: self.id, card: driver.card(), after };
        let (peers, actor) = (Arc::clone(&self.peers), ctx.clone());
        ctx.spawn(async move {
            let assign = || peers.request(request.clone());
            // If this actor stops, its successor continues the accept.
            let should_retry = |refusal: &Refusal| !is_definite(refusal) && actor.is_running();
            let decision = retry(Backoff::up_to(BACKOFF_MAX_MS), assign, should_retry).await;
            if decision.as_ref().err().is_none_or(is_definite) {
                actor.send(Message::BookingResponded { offer, decision: Box::new(decision) });
            }
        });
    }

    /// Stores the booking's response, which keeps or frees the driver, and then sends a push to the
    /// phone.
    pub(super) async fn complete_assignment(
        &mut self,
        ctx: &Context<Self>,
        offer: OfferId,
        decision: Result<Trip, Refusal>,
    ) {
        let driver = self.id;
        let command = match &decision {
            Ok(trip) => {
                self.record.iter().for_each(|record| self.tracker.track_new_trip(record, trip));
                Command::Confirm { driver, offer, trip: trip.id }
            }
            Err(_) => Command::Release { driver, offer, ended: None, with_strike: false },
        };
        // The booking may already have released the driver, with a push to the phone.
        let was_held = self.has_offer(offer);
        let stored = self.propose(None, command).await;
        let waiters = match self.assigning.take() {
            Some((assigning, waiters)) if assigning == offer => waiters,
            other => {
                self.assigning = other;
                Vec::new()
            }
        };
        if let Err(refusal) = stored {
            // The record still says *accepted*, so the booking is called again.
            recover_later(ctx);
            warn!(
                %driver, %offer, error = %refusal,
                "failed to commit assignment result, retrying"
            );
            // The driver is bound already.
            let refusal = refusal.after_effect();
            for to in waiters {
                reply(to, Err(refusal.clone()));
            }
            return;
        }
        match &decision {
            Ok(trip) => self.phone.push(ctx, Push::Trip { trip: trip.id, state: trip.state }),
            Err(_) if was_held => {
                self.phone.push(ctx, Push::OfferEnded { offer, how: OfferEnd::Taken })
            }
            Err(_) => {}
        }
        for to in waiters {
            reply(to, decision.clone());
        }
    }
}

/// Returns true if the booking itself has refused. Nothing else frees a driver who has accepted.
const fn is_definite(refusal: &Refusal) -> bool {
    matches!(refusal.code, Code::OfferTaken | Code::OfferExpired | Code::BookingNotFound)
}
