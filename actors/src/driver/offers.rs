//! The driver's side of an offer: storing it, and ending it when it expires, is declined, or is
//! released by its booking or trip.

use super::{DriverActor, Message, recover_later};
use crate::retry::RETRY_DELAY;
use crate::supervisor::Context;
use domain::rides::driver;
use domain::seeded_bugs::SeededBug;
use proto::OfferId;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::OfferEnd;
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Offer};
use proto::rpc::{HoldResponse, OfferFailure, Push};
use tracing::warn;

impl DriverActor {
    /// Stores an offer in the driver's record and sends it to their phone, if it fits with the
    /// rides that they already have.
    ///
    /// This succeeds even if another booking has claimed (briefly reserved) the driver meanwhile.
    /// The offer's own claim may have expired during a slow commit, and a refusal would make its
    /// booking avoid this driver for a while.
    pub(super) async fn hold(
        &mut self,
        ctx: &Context<Self>,
        offer: Offer,
    ) -> Result<HoldResponse, Refusal> {
        self.env.counters.holds.add(1);
        let booking = offer.booking;
        let now = self.env.clock.wall();
        let is_unverified = |driver: &Driver| !driver::is_verified(driver, now);
        if !self.has_offer(offer.id) && self.record.as_ref().is_some_and(is_unverified) {
            // The driver's verification expired while they were on duty, so take them off duty. A
            // trip under way continues.
            let off_duty = Command::SetDuty { driver: self.id, online: false };
            let _on_a_trip = self.change(off_duty, None).await;
            self.claims.end_reservation(booking);
            self.env.counters.holds_refused.add(1);
            return Ok(HoldResponse::Busy);
        }
        let held = self.propose(None, Command::Hold { offer: offer.clone() }).await;
        self.claims.end_reservation(booking);
        match held {
            Ok(()) => {
                self.start_offer_timer(ctx, &offer);
                let idle_since = self.record.as_ref().map(|driver| driver.idle_since);
                let free_since = idle_since.unwrap_or_default().max(self.freed_at);
                let matchable_since = self.tracker.matchable_since(&offer, free_since);
                self.phone.offer(ctx, offer, matchable_since);
                Ok(HoldResponse::Held)
            }
            Err(refusal) => {
                let response = if matches!(refusal.code, Code::DriverBusy | Code::DriverOffline) {
                    HoldResponse::Busy
                } else if refusal.code == Code::OfferExpired {
                    HoldResponse::Gone
                } else {
                    recover_later(ctx);
                    return Err(refusal);
                };
                self.env.counters.holds_refused.add(1);
                Ok(response)
            }
        }
    }

    /// Handles an offer whose time limit has passed. An early, late or repeated timer is harmless:
    /// the command frees only a driver who still has this offer.
    pub(super) async fn expire_offer(&mut self, ctx: &Context<Self>, offer: OfferId) {
        let driver = self.id;
        let frees_any = self.env.seeded_bugs.has(SeededBug::TtlFreesTaken);
        let job = self.record.as_ref().and_then(|driver| driver.job(offer));
        let Some(booking) =
            job.filter(|job| job.is_offered() || frees_any).map(|job| job.offer.booking)
        else {
            return;
        };
        if let Err(refusal) = self.propose(None, Command::ExpireHold { driver, offer }).await {
            warn!(%driver, %offer, error = %refusal, "failed to expire an offer, retrying");
            ctx.send_after(RETRY_DELAY, Message::OfferTimeout(offer));
            return;
        }
        if !self.has_offer(offer) {
            self.report_failed_offer(booking, offer, OfferFailure::Expired);
            let ended = Push::OfferEnded { offer, how: OfferEnd::Expired };
            self.phone.push(ctx, ended);
        }
    }

    pub(super) async fn decline(
        &mut self,
        offer: OfferId,
        idempotency: Option<Idempotency>,
    ) -> Result<Driver, Refusal> {
        let driver = self.id;
        let booking =
            self.record.as_ref().and_then(|driver| driver.job(offer)).map(|job| job.offer.booking);
        self.propose(idempotency, Command::Decline { driver, offer }).await?;
        if let Some(booking) = booking {
            self.report_failed_offer(booking, offer, OfferFailure::Declined);
        }
        self.record.clone().ok_or_else(|| Code::DriverNotFound.into())
    }

    pub(super) async fn release(
        &mut self,
        ctx: &Context<Self>,
        offer: OfferId,
        ended: Option<Ended>,
        with_strike: bool,
    ) -> Result<(), Refusal> {
        let driver = self.id;
        let was_held = self.has_offer(offer);
        let known = |known: &Driver| driver::outcome(known, offer).is_some();
        let is_over = !was_held && self.record.as_ref().is_some_and(known);
        if is_over && !self.env.seeded_bugs.has(SeededBug::ReleasePostsAgain) {
            // The cached record shows that the offer has ended, so there is nothing to commit. That
            // holds even if the cache is stale, because an ended offer never reopens.
            return Ok(());
        }
        self.propose(None, Command::Release { driver, offer, ended, with_strike }).await?;
        if was_held {
            // Tell the phone even if the ride has finished normally, because the trip's events may
            // reach the phone late.
            let how = if ended.is_some() { OfferEnd::Done } else { OfferEnd::Taken };
            self.phone.push(ctx, Push::OfferEnded { offer, how });
        }
        Ok(())
    }
}
