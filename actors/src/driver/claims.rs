//! Claims on a driver: decides which of the claiming bookings gets the driver.

use super::{DriverActor, Message, reply};
use crate::supervisor::{Context, Reply};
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
        joins: Option<u64>,
        reply: Reply<ClaimResponse>,
    ) {
        self.next_ticket += 1;
        let ticket = self.next_ticket;
        self.claimants.insert(ticket, reply);
        let now = self.env.clock.mono();
        if !self.is_free()
            && let Some(driver) = self.store.applied(Key::Driver(self.id))
        {
            // A change may be committed after this actor has given up on it.
            self.set_record(driver);
        }
        // A refused offer costs the booking a backoff, so it must learn now if its insertion is out of date.
        let is_current = self.record.as_ref().is_some_and(|driver| joins == Some(driver.version));
        let free = self.is_free() || is_current && self.has_room();
        let claim = Claim { ticket, ..claim };
        let mut effects = Vec::new();
        self.claims.claim(now, claim, free, &self.env.policy.load(), &mut effects);
        self.act_on_claims(ctx, effects);
    }

    /// Adds what the claims do not know: the driver's booking, and whether only a push notification reaches them.
    fn complete_response(&self, response: ClaimResponse) -> ClaimResponse {
        let contacts = || self.store.applied::<Contacts>(Key::Contacts(Party::Driver(self.id)));
        if response == ClaimResponse::Granted
            && !self.tracker.presence.has_live_session(self.id, self.env.clock.mono())
            && contacts().is_some_and(|it| self.store.notifications.can_push(self.id, &it.devices))
        {
            return ClaimResponse::GrantedAway;
        }
        response.or_busy_with(self.current_booking())
    }

    pub(super) fn close_claims(&mut self, ctx: &Context<Self>) {
        let now = self.env.clock.mono();
        let free = self.is_free() || self.has_room();
        let mut effects = Vec::new();
        self.claims.tick(now, free, &self.env.policy.load(), &mut effects);
        self.act_on_claims(ctx, effects);
    }

    pub(super) fn act_on_claims(&mut self, ctx: &Context<Self>, effects: Vec<claim::Effect>) {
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
                        reply(to, Ok(self.complete_response(response)));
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
