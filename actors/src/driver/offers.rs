//! The driver's side of an offer: storing it, and ending it when it expires, is declined, or is
//! released by its booking or trip.

use super::{DriverActor, Message};
use crate::retry::RETRY_DELAY;
use crate::supervisor::Context;
use domain::rides::driver;
use domain::seeded_bugs::SeededBug;
use proto::OfferId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Offer};
use proto::rpc::HoldResponse;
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
        let is_repeat = self.has_offer(offer.id);
        if !is_repeat && self.record.as_ref().is_some_and(is_unverified) {
            // The driver's verification expired while they were on duty, so take them off duty. A
            // trip under way continues.
            let off_duty = Command::SetDuty { driver: self.id, online: false };
            let _on_a_trip = self.change(ctx, off_duty, None).await;
            self.claims.end_reservation(booking);
            self.env.counters.holds_refused.add(1);
            return Ok(HoldResponse::Busy);
        }
        let held = self.change(ctx, Command::Hold { offer: offer.clone() }, None).await;
        self.claims.end_reservation(booking);
        match held {
            // The phone has this offer. The booking has repeated it after a lost response.
            Ok(_) if self.timed_offer == Some(offer.id) => Ok(HoldResponse::Held),
            Ok(driver) => {
                // Under a new leader, a repeat can arrive before this actor has resumed the offer.
                let left_ms = if is_repeat {
                    driver::resumed_offer_ms(&offer, self.env.clock.wall())
                } else {
                    offer.ttl_ms.into()
                };
                self.start_offer_timer(ctx, offer.id, left_ms);
                let free_since = driver.idle_since.max(self.freed_at);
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
        if job.is_some_and(|job| job.is_offered() || frees_any)
            && let Err(refusal) =
                self.change(ctx, Command::ExpireHold { driver, offer }, None).await
        {
            warn!(%driver, %offer, error = %refusal, "failed to expire an offer, retrying");
            ctx.send_after(RETRY_DELAY, Message::OfferTimeout(offer));
        }
    }

    pub(super) async fn release(
        &mut self,
        ctx: &Context<Self>,
        offer: OfferId,
        ended: Option<Ended>,
        with_strike: bool,
    ) -> Result<(), Refusal> {
        let driver = self.id;
        let known = |known: &Driver| driver::outcome(known, offer).is_some();
        let is_over = !self.has_offer(offer) && self.record.as_ref().is_some_and(known);
        if is_over && !self.env.seeded_bugs.has(SeededBug::ReleasePostsAgain) {
            // The cached record shows that the offer has ended, so there is nothing to commit. That
            // holds even if the cache is stale, because an ended offer never reopens.
            return Ok(());
        }
        self.change(ctx, Command::Release { driver, offer, ended, with_strike }, None)
            .await
            .map(drop)
    }
}
