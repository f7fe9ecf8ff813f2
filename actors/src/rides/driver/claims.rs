//! Claims on a driver: decides which of the claiming bookings gets the driver.

use super::{DriverActor, Message, State, committed_to, is_free, reply};
use crate::registry::Reply;
use domain::matching::claim::{self, Claim};
use domain::rides::itinerary::room_beside;
use proto::BookingId;
use proto::record::Key;
use proto::rpc::ClaimResponse;
use ractor::ActorRef;
use std::time::Duration;

/// Returns true if the driver can take a further shared ride or delivery.
fn has_room(state: &State) -> bool {
    state.driver.as_ref().and_then(room_beside).is_some()
}

impl DriverActor {
    pub(super) fn claim(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        claim: Claim,
        joins: Option<u64>,
        reply: Reply<ClaimResponse>,
    ) {
        state.next_ticket += 1;
        let ticket = state.next_ticket;
        state.claimants.insert(ticket, reply);
        let now = self.runtime.deps().clock.mono();
        if !is_free(state)
            && let Some(driver) = self.runtime.applied(Key::Driver(self.id))
        {
            // A change may be committed after this actor has given up on it.
            self.note(state, driver);
        }
        // A refused offer costs the booking a backoff, so it must learn now if its insertion is out of date.
        let is_current = state.driver.as_ref().is_some_and(|driver| joins == Some(driver.version));
        let free = is_free(state) || is_current && has_room(state);
        let claim = Claim { ticket, ..claim };
        let mut effects = Vec::new();
        state.claims.claim(now, claim, free, &self.runtime.deps().policy.load(), &mut effects);
        self.act_on_claims(myself, state, effects);
    }

    /// Responds to a booking that would wait for the end of the driver's ride. If the driver has
    /// become free since, the waiting bookings have received that, and this one searches again.
    pub(super) fn count_on(
        &self,
        state: &mut State,
        booking: BookingId,
        score_ms: i64,
        to: Reply<ClaimResponse>,
    ) {
        let driver = state.driver.as_ref();
        let response = if driver.is_some_and(|driver| self.runtime.has_aboard(driver)) {
            let now = self.runtime.deps().clock.mono();
            let claim = Claim { ticket: 0, booking, score_ms, contended: false };
            state.claims.count_on(now, claim)
        } else {
            ClaimResponse::Busy(committed_to(state))
        };
        reply(to, Ok(response));
    }

    pub(super) fn close_claims(&self, myself: &ActorRef<Message>, state: &mut State) {
        let now = self.runtime.deps().clock.mono();
        let free = is_free(state) || has_room(state);
        let mut effects = Vec::new();
        state.claims.tick(now, free, &self.runtime.deps().policy.load(), &mut effects);
        self.act_on_claims(myself, state, effects);
    }

    pub(super) fn act_on_claims(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        effects: Vec<claim::Effect>,
    ) {
        let counters = &self.runtime.0.counters;
        for effect in effects {
            match effect {
                claim::Effect::Response(ticket, response) => {
                    let counter = match response {
                        ClaimResponse::Granted => &counters.claims_granted,
                        ClaimResponse::Lost(_) => &counters.claims_lost,
                        ClaimResponse::Busy(_) => &counters.claims_busy,
                    };
                    counter.add(1);
                    if let Some(to) = state.claimants.remove(&ticket) {
                        reply(to, Ok(response.or_busy_with(committed_to(state))));
                    }
                }
                claim::Effect::WakeAt(at) => {
                    let wait_ms = at.since(self.runtime.deps().clock.mono());
                    myself.send_after(Duration::from_millis(wait_ms), || Message::ClaimsDue);
                }
            }
        }
    }
}
