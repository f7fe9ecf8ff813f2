//! The offer to a driver: hold, expiry, decline and release.

use super::{DriverActor, Message, State, holds, recover_later};
use crate::{REDRIVE_MAX_MS, Runtime};
use domain::rides::driver;
use domain::seeded_bugs::SeededBug;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::OfferEnd;
use proto::record::rides::trip::Ended;
use proto::record::{Booking, Driver, Key, Offer, OfferState};
use proto::rpc::{HoldResponse, OfferNews, Push};
use proto::{OfferId, WallMs};
use ractor::ActorRef;
use std::time::Duration;
use tracing::warn;

impl DriverActor {
    /// Stores a recorded offer at the driver, if it fits their jobs.
    ///
    /// A reservation for another booking does not count. Recording an offer may take longer than
    /// its own reservation lasts, and a refusal costs the booking a backoff.
    pub(super) async fn hold(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        offer: Offer,
    ) -> Result<HoldResponse, Refusal> {
        let counters = &self.runtime.0.counters;
        counters.holds.add(1);
        let booking = offer.booking;
        let now = self.runtime.deps().clock.wall();
        let is_unverified = |driver: &Driver| !driver::is_verified(driver, now);
        if !holds(state, offer.id) && state.driver.as_ref().is_some_and(is_unverified) {
            // The verification ended while the driver was on duty. A trip still goes on.
            let off_duty = Command::SetDuty { driver: self.id, online: false };
            let _on_a_trip = self.change(state, off_duty, None).await;
            state.claims.settle(booking);
            counters.holds_refused.add(1);
            return Ok(HoldResponse::Busy);
        }
        let held = self.propose(state, None, Command::Hold { offer: offer.clone() }).await;
        state.claims.settle(booking);
        match held {
            Ok(()) => {
                self.watch(myself, state, &offer);
                let idle_since = state.driver.as_ref().map(|driver| driver.idle_since);
                let free_since = idle_since.unwrap_or_default().max(state.freed_at);
                let decides_since = self.runtime.decides_since(&offer, free_since);
                state.phone.offer(&self.runtime, offer, decides_since);
                Ok(HoldResponse::Held)
            }
            Err(refusal) => {
                let busy = matches!(refusal.code, Code::DriverBusy | Code::DriverOffline);
                let response = match (busy, refusal.code == Code::OfferExpired) {
                    (true, _) => HoldResponse::Busy,
                    (false, true) => HoldResponse::Gone,
                    (false, false) => {
                        recover_later(myself);
                        return Err(refusal);
                    }
                };
                counters.holds_refused.add(1);
                Ok(response)
            }
        }
    }

    /// Handles an offer whose time limit has passed. An early, late or repeated timer is harmless:
    /// the command frees only a driver who still has this offer.
    pub(super) async fn offer_due(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        offer: OfferId,
    ) {
        let driver = self.id;
        let frees_any = self.runtime.deps().seeded_bugs.has(SeededBug::TtlFreesTaken);
        let job = state.driver.as_ref().and_then(|driver| driver.job(offer));
        let Some(booking) =
            job.filter(|job| job.is_offered() || frees_any).map(|job| job.offer.booking)
        else {
            return;
        };
        if let Err(refusal) = self.propose(state, None, Command::ExpireHold { driver, offer }).await
        {
            warn!(%driver, %offer, %refusal, "failed to expire an offer, retrying");
            let pause = Duration::from_millis(REDRIVE_MAX_MS);
            myself.send_after(pause, move || Message::OfferDue(offer));
            return;
        }
        if !holds(state, offer) {
            self.tell_booking(booking, offer, OfferNews::Expired);
            let ended = Push::OfferEnded { offer, how: OfferEnd::Expired };
            state.phone.push(&self.runtime, driver, ended);
        }
    }

    pub(super) async fn decline(
        &self,
        state: &mut State,
        offer: OfferId,
        idempotency: Option<Idempotency>,
    ) -> Result<Driver, Refusal> {
        let driver = self.id;
        let booking =
            state.driver.as_ref().and_then(|driver| driver.job(offer)).map(|job| job.offer.booking);
        self.propose(state, idempotency, Command::Decline { driver, offer }).await?;
        if let Some(booking) = booking {
            self.tell_booking(booking, offer, OfferNews::Declined);
        }
        state.driver.clone().ok_or_else(|| Code::DriverNotFound.into())
    }

    pub(super) async fn release(
        &self,
        state: &mut State,
        offer: OfferId,
        ended: Option<Ended>,
        with_strike: bool,
    ) -> Result<(), Refusal> {
        let driver = self.id;
        let was_held = holds(state, offer);
        let known = |known: &Driver| driver::outcome(known, offer).is_some();
        let is_over = !was_held && state.driver.as_ref().is_some_and(known);
        if is_over && !self.runtime.deps().seeded_bugs.has(SeededBug::ReleasePostsAgain) {
            return Ok(()); // An end is final, so an old record of it is enough.
        }
        self.propose(state, None, Command::Release { driver, offer, ended, with_strike }).await?;
        if was_held {
            // Also sent after a finished ride, so that the phone shows what comes next even if it
            // reads the log late.
            let how = if ended.is_some() { OfferEnd::Done } else { OfferEnd::Taken };
            state.phone.push(&self.runtime, driver, Push::OfferEnded { offer, how });
        }
        Ok(())
    }
}

impl Runtime {
    /// Replaces the time limit of an open offer by the time left, for another node. That node can't
    /// calculate it, because its clock may differ.
    ///
    /// Without a timer, the whole time is left, because a new leader starts the timer again.
    pub(crate) fn set_time_left(&self, offer: &mut Offer) {
        let now = self.deps().clock.mono();
        if let Some(left_ms) = self.0.drivers.presence.left_ms(offer.driver, offer.id, now) {
            offer.ttl_ms = u32::try_from(left_ms).unwrap_or(u32::MAX);
        }
    }

    /// Returns a driver's record for another node, with the time left of open offers.
    pub(crate) fn with_times_left(&self, mut driver: Driver) -> Driver {
        for job in driver.jobs.iter_mut().filter(|job| job.is_offered()) {
            self.set_time_left(&mut job.offer);
        }
        driver
    }

    /// Returns when the cluster had both the booking and the driver of an offer. From then on, the
    /// time until the phone has the offer is the cluster's own.
    ///
    /// Returns `None` if people took a part of that time: an operator who chose the driver, or
    /// another driver who did not accept. Also returns `None` if this node has no replica of the
    /// booking. That happens with more than three nodes, and the other offers are still a fair
    /// sample.
    fn decides_since(&self, offer: &Offer, free_since: WallMs) -> Option<WallMs> {
        let booking: Booking = self.applied(Key::Booking(offer.booking))?;
        let pending = |(known, state): &(Offer, OfferState)| {
            known.id == offer.id || *state == OfferState::Pending
        };
        let is_first = offer.rank > 0 && booking.offers.iter().all(pending);
        is_first.then(|| booking.opened_at.max(free_since))
    }
}
