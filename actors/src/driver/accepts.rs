//! Completes a driver's acceptance of an offer. Once the acceptance is committed, the actor repeats
//! `AssignBooking` until the booking assigns or refuses the driver.

use super::{DriverActor, Message, reply};
use crate::retry::{BACKOFF, RETRY_DELAY, retry};
use crate::supervisor::{Context, ReplySender};
use proto::OfferId;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::{Driver, Job, Trip};
use proto::rpc::{AssignBooking, Push};
use std::sync::Arc;
use tracing::warn;

/// How many duplicate requests to accept one offer may wait for the result. It is enough for a
/// phone that retries through a few nodes.
const ACCEPT_WAITERS_MAX: usize = 16;

impl DriverActor {
    pub(super) async fn accept(
        &mut self,
        ctx: &Context<Self>,
        offer: OfferId,
        idempotency: Option<Idempotency>,
        to: ReplySender<Trip>,
    ) {
        let driver = self.id;
        let key = idempotency.map(|idempotency| idempotency.key);
        let accept = Command::Accept { driver, offer, key };
        // A repeated request gets the stored response to the first request. So `accepted` contains
        // the offer even if the driver's record has changed since.
        let accepted: Driver = match self.store.propose(idempotency, accept).await {
            Ok(accepted) => accepted,
            Err(refusal) => return reply(to, Err(refusal)),
        };
        let Some(job) = accepted.job(offer) else {
            return reply(to, Err(Refusal::new(Code::Retry, "the accepted offer has ended")));
        };
        if self.record.as_ref().is_some_and(|known| known.version < accepted.version) {
            self.set_record(ctx, accepted.clone());
        }
        if !self.assigning.contains_key(&offer) {
            self.request_assignment(ctx, &accepted, job);
        }
        let waiters = self.assigning.entry(offer).or_default();
        if waiters.len() < ACCEPT_WAITERS_MAX {
            waiters.push(to);
        } else {
            // Too many callers are waiting. Reply `RETRY`, because `OVERLOADED` would tell the
            // client that nothing has changed, although the acceptance is committed.
            reply(to, Err(Code::Retry.into()));
        }
    }

    /// Spawns a task that repeats `AssignBooking` until the booking assigns or refuses the driver.
    pub(super) fn request_assignment(&mut self, ctx: &Context<Self>, driver: &Driver, job: &Job) {
        self.assigning.insert(job.offer.id, Vec::new());
        let booking = job.offer.booking;
        let offer = job.offer.id;
        let after = job.after;
        let request =
            AssignBooking { booking, offer, driver: self.id, card: Box::new(driver.card()), after };
        let peers = Arc::clone(&self.peers);
        let actor = ctx.clone();
        ctx.spawn(async move {
            let assign = || peers.request(request.clone());
            // If this actor stops, the driver's next actor repeats the request.
            let should_retry =
                |refusal: &Refusal| !is_final_rejection(refusal) && actor.is_running();
            let decision = retry(BACKOFF, assign, should_retry).await;
            if decision.as_ref().err().is_none_or(is_final_rejection) {
                actor.send(Message::BookingResponded { offer, decision: Box::new(decision) });
            }
        });
    }

    /// Commits the result of `AssignBooking`: the driver either gets the trip or becomes free. Then
    /// tells the driver's phone and the waiting callers.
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
        let stored = self.change(ctx, command, None).await;
        let waiters = self.assigning.remove(&offer).unwrap_or_default();
        if let Err(refusal) = stored {
            if refusal.code != Code::DriverNotFound {
                warn!(
                    %driver, %offer, error = %refusal,
                    "failed to commit assignment result, retrying"
                );
                self.assigning.insert(offer, Vec::new());
                let decision = Box::new(decision);
                ctx.send_after(RETRY_DELAY, Message::BookingResponded { offer, decision });
            }
            // The acceptance is already committed, so the error must not say that nothing has
            // changed.
            let refusal = refusal.after_effect();
            for to in waiters {
                reply(to, Err(refusal.clone()));
            }
            return;
        }
        if let Ok(trip) = &decision
            && self.has_offer(offer)
        {
            self.phone.push(ctx, Push::Trip { trip: trip.id, state: trip.state });
        }
        for to in waiters {
            reply(to, decision.clone());
        }
    }
}

/// Returns true if the error proves that the driver did not get the booking. After any other error,
/// such as a timeout, the trip may exist, so the driver must stay reserved.
const fn is_final_rejection(refusal: &Refusal) -> bool {
    matches!(refusal.code, Code::OfferTaken | Code::OfferExpired | Code::BookingNotFound)
}
