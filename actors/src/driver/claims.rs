//! Before a booking makes an offer, it *claims* the driver: it asks for a short reservation, which
//! is kept only in memory. This module decides between competing claims.

use super::{DriverActor, Message, reply};
use crate::supervisor::{Context, ReplySender};
use domain::matching::claim;
use domain::matching::claim::Claim;
use proto::record::Key;
use proto::record::notifications::Contacts;
use proto::record::people::party::Party;
use proto::rpc::ClaimResponse;
use std::time::Duration;

impl DriverActor {
    pub(super) fn claim(
        &mut self,
        ctx: &Context<Self>,
        claim: Claim,
        itinerary_version: Option<u64>,
        reply: ReplySender<ClaimResponse>,
    ) {
        self.next_ticket += 1;
        let ticket = self.next_ticket;
        self.claimants.insert(ticket, reply);
        let now = self.env.clock.mono();
        // A booking may claim a busy driver, if its ride fits with the driver's remaining stops. If
        // the driver's record has changed since the booking checked that, refuse the claim now.
        // Refusing the offer later would make the booking avoid this driver for a while.
        let is_current =
            self.record.as_ref().is_some_and(|driver| itinerary_version == Some(driver.version));
        let free = self.is_free() || is_current && self.has_room();
        let claim = Claim { ticket, ..claim };
        let mut effects = Vec::new();
        self.claims.claim(now, claim, free, &self.env.policy.load(), &mut effects);
        self.perform_claim_effects(ctx, effects);
    }

    /// Completes the response to a claim. For a busy driver, it adds their current booking. For a
    /// granted claim, it notes if only a push notification can reach the driver.
    fn add_driver_details(&self, response: ClaimResponse) -> ClaimResponse {
        let contacts = || self.store.read_local::<Contacts>(Key::Contacts(Party::Driver(self.id)));
        if response == ClaimResponse::Granted
            && !self.tracker.presence.has_live_session(self.id, self.env.clock.mono())
            && contacts().is_some_and(|it| self.store.notifications.can_push(self.id, &it.devices))
        {
            return ClaimResponse::GrantedAway;
        }
        response.or_busy_with(self.current_booking())
    }

    pub(super) fn close_claim_window(&mut self, ctx: &Context<Self>) {
        let now = self.env.clock.mono();
        let free = self.is_free() || self.has_room();
        let mut effects = Vec::new();
        self.claims.tick(now, free, &self.env.policy.load(), &mut effects);
        self.perform_claim_effects(ctx, effects);
    }

    pub(super) fn perform_claim_effects(
        &mut self,
        ctx: &Context<Self>,
        effects: Vec<claim::Effect>,
    ) {
        let counters = &self.env.counters;
        for effect in effects {
            match effect {
                claim::Effect::Response(ticket, response) => {
                    let counter = match response {
                        ClaimResponse::Granted | ClaimResponse::GrantedAway => {
                            &counters.claims_granted
                        }
                        ClaimResponse::Lost(_) => &counters.claims_lost,
                        ClaimResponse::Busy(_) => &counters.claims_busy,
                    };
                    counter.add(1);
                    if let Some(to) = self.claimants.remove(&ticket) {
                        reply(to, Ok(self.add_driver_details(response)));
                    }
                }
                claim::Effect::WakeAt(at) => {
                    let wait_ms = at.since(self.env.clock.mono());
                    ctx.send_after(Duration::from_millis(wait_ms), Message::ClaimWindowEnded);
                }
            }
        }
    }
}
