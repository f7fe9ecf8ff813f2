//! Decides between bookings that want the same driver. A booking sends a *claim* to the driver's
//! actor before it makes an offer. Claims are kept only in memory: if they are lost, the bookings
//! claim again.
//!
//! A claim on a free driver is granted at once if no other booking waits nearby. Otherwise claims
//! are collected for a short window, and the lowest score (cost minus priority) wins. The older
//! booking wins a tie. A booking that is outbid gets its response at once, and claims its next
//! candidate, whose window is still open. So a burst of bookings is distributed among its drivers
//! within one window. This is deferred acceptance (Gale and Shapley, College admissions and the
//! stability of marriage, 1962). The driver is reserved for the winner until the offer is stored in
//! the driver's record, or the reservation expires.
//!
//! In a burst of bookings, a driver who accepts none would get one offer after the other, and delay
//! each rider. So claims are refused if the driver has declined or missed `offers_per_minute_max`
//! offers in the last minute.

use crate::policy::Policy;
use proto::rpc::ClaimResponse;
use proto::{BookingId, MonoMs};
use std::collections::VecDeque;

/// Maximum number of pending claims from the booking that is currently winning. A booking repeats
/// its claim when a response was lost. Repeats beyond this limit get `Lost`.
pub const REPEATED_CLAIMS_MAX: usize = 4;

/// How long a booking still waits for the response to its claim after the window for competing
/// claims has closed, in milliseconds. With the default policy, even a grant that arrives this late
/// leaves 200 ms to store the offer before the driver's reservation expires.
const RESPONSE_GRACE_MS: u32 = 300;

/// How long an unaccepted offer counts against `offers_per_minute_max`, in milliseconds.
const UNACCEPTED_OFFER_TTL_MS: u64 = 60_000;

/// Returns how long a booking waits for the response to a claim, in milliseconds. After that it
/// skips the driver as unreachable. The timeout is generous, because a claim that is granted too
/// late reserves the driver for nothing.
pub const fn timeout_ms(policy: &Policy) -> u32 {
    policy.claim_window_ms.saturating_add(RESPONSE_GRACE_MS)
}

/// A booking's request to reserve a driver for an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// Identifies the waiting caller.
    pub ticket: u64,
    pub booking: BookingId,
    /// The cost of sending this driver minus the booking's priority, in milliseconds. The lowest
    /// score wins.
    pub score_ms: i64,
    /// True if other bookings wait nearby.
    pub contended: bool,
}

/// An action that the driver's actor must perform.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Respond to the caller with this [`Claim::ticket`].
    Response(u64, ClaimResponse),
    /// Call [`Claims::tick`] at this time.
    WakeAt(MonoMs),
}

/// The claims on one driver.
#[derive(Debug, Default)]
pub struct Claims {
    /// While competing claims are being collected, the best claim so far and its retries. Otherwise
    /// empty.
    best_claims: Vec<Claim>,
    closes_at: MonoMs,
    reserved: Option<(BookingId, MonoMs)>,
    /// When the driver declined or missed their last offers, oldest first.
    unaccepted: VecDeque<MonoMs>,
}

impl Claims {
    /// Applies a claim. `free` is true if the driver's record allows an offer.
    pub fn claim(
        &mut self,
        now: MonoMs,
        claim: Claim,
        free: bool,
        policy: &Policy,
        out: &mut Vec<Effect>,
    ) {
        let respond = |response| Effect::Response(claim.ticket, response);
        let cap = usize::from(policy.offers_per_minute_max);
        if !free || cap > 0 && self.unaccepted_offer_count(now) >= cap {
            out.push(respond(ClaimResponse::Busy(None)));
        } else if let Some(holder) = self.holder(now) {
            let mine = holder == claim.booking;
            let busy = ClaimResponse::Busy(Some(holder));
            out.push(respond(if mine { ClaimResponse::Granted } else { busy }));
        } else if let Some(best) = self.best_claims.first().copied() {
            self.contend(claim, best, out);
        } else if claim.contended {
            self.best_claims.push(claim);
            self.closes_at = now.plus_ms(policy.claim_window_ms.into());
            out.push(Effect::WakeAt(self.closes_at));
        } else {
            self.grant(now, claim, policy, out);
        }
    }

    /// Responds to the best claim, once the window for competing claims has passed. Early or late
    /// calls are harmless.
    pub fn tick(&mut self, now: MonoMs, free: bool, policy: &Policy, out: &mut Vec<Effect>) {
        if self.best_claims.is_empty() || now < self.closes_at {
            return;
        }
        for claim in std::mem::take(&mut self.best_claims) {
            if free {
                self.grant(now, claim, policy, out);
            } else {
                out.push(Effect::Response(claim.ticket, ClaimResponse::Busy(None)));
            }
        }
    }

    /// Returns the booking that the driver is reserved for.
    pub fn holder(&self, now: MonoMs) -> Option<BookingId> {
        self.reserved.filter(|(_, until)| now < *until).map(|(booking, _)| booking)
    }

    /// Ends the reservation for a booking, because its offer has been stored or will not come.
    pub fn end_reservation(&mut self, booking: BookingId) {
        if self.reserved.is_some_and(|(holder, _)| holder == booking) {
            self.reserved = None;
        }
    }

    /// Counts an offer that the driver has declined or let expire.
    pub fn count_unaccepted(&mut self, now: MonoMs) {
        self.unaccepted.retain(|at| now.since(*at) < UNACCEPTED_OFFER_TTL_MS);
        self.unaccepted.push_back(now);
    }

    /// Returns the number of offers that the driver has declined or let expire in the last minute.
    fn unaccepted_offer_count(&self, now: MonoMs) -> usize {
        self.unaccepted.iter().filter(|at| now.since(**at) < UNACCEPTED_OFFER_TTL_MS).count()
    }

    /// Returns true if this state can be dropped: all claims are answered, any reservation has
    /// ended, and all unaccepted offers are at least a minute old.
    pub fn is_idle(&self, now: MonoMs) -> bool {
        self.best_claims.is_empty()
            && self.holder(now).is_none()
            && self.unaccepted_offer_count(now) == 0
    }

    /// Compares a new claim with the best one so far, and responds to the loser.
    fn contend(&mut self, claim: Claim, best: Claim, out: &mut Vec<Effect>) {
        let lost = |to| ClaimResponse::Lost(Some(to));
        if claim.booking == best.booking {
            if self.best_claims.len() < REPEATED_CLAIMS_MAX {
                self.best_claims.push(claim);
            } else {
                out.push(Effect::Response(claim.ticket, lost(best.booking)));
            }
        } else if (claim.score_ms, claim.booking) < (best.score_ms, best.booking) {
            let outbid = self.best_claims.drain(..);
            out.extend(outbid.map(|it| Effect::Response(it.ticket, lost(claim.booking))));
            self.best_claims.push(claim);
        } else {
            out.push(Effect::Response(claim.ticket, lost(best.booking)));
        }
    }

    fn grant(&mut self, now: MonoMs, claim: Claim, policy: &Policy, out: &mut Vec<Effect>) {
        self.reserved = Some((claim.booking, now.plus_ms(policy.claim_reserve_ms.into())));
        out.push(Effect::Response(claim.ticket, ClaimResponse::Granted));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::{Slot, WallMs};

    fn booking(n: u64) -> BookingId {
        BookingId::generate(Slot(1), WallMs(n), n)
    }

    fn claim(n: u64, score_ms: i64, contended: bool) -> Claim {
        Claim { ticket: n, booking: booking(n), score_ms, contended }
    }

    #[test]
    fn an_uncontended_claim_is_granted_at_once_and_reserves_the_driver() {
        let mut claims = Claims::default();
        let policy = Policy::default();
        let mut out = Vec::new();
        claims.claim(MonoMs(0), claim(1, 50, false), true, &policy, &mut out);
        claims.claim(MonoMs(1), claim(2, 10, false), true, &policy, &mut out);
        claims.claim(MonoMs(2), claim(1, 50, false), true, &policy, &mut out);
        claims.claim(MonoMs(600), claim(2, 10, false), true, &policy, &mut out);
        use ClaimResponse::{Busy, Granted};
        let responses = [(1, Granted), (2, Busy(Some(booking(1)))), (1, Granted), (2, Granted)];
        assert_eq!(out, responses.map(|(ticket, response)| Effect::Response(ticket, response)));
    }

    #[test]
    fn unaccepted_offers_block_claims_for_one_minute() {
        let mut claims = Claims::default();
        (0..6).for_each(|n| claims.count_unaccepted(MonoMs(n * 1_000)));
        assert!(!claims.is_idle(MonoMs(64_999)), "the actor must keep the count");
        let mut out = Vec::new();
        for now in [59_999, 60_000] {
            claims.claim(MonoMs(now), claim(1, 50, false), true, &Policy::default(), &mut out);
        }
        let responses = [ClaimResponse::Busy(None), ClaimResponse::Granted];
        assert_eq!(out, responses.map(|response| Effect::Response(1, response)));
    }

    #[test]
    fn best_claim_in_window_wins_and_losers_are_told_at_once() {
        let policy = Policy { claim_window_ms: 150, ..Policy::default() };
        let mut claims = Claims::default();
        let mut out = Vec::new();
        claims.claim(MonoMs(0), claim(1, 50, true), true, &policy, &mut out);
        claims.claim(MonoMs(10), claim(2, 10, false), true, &policy, &mut out);
        claims.claim(MonoMs(20), claim(3, 10, true), true, &policy, &mut out);
        claims.tick(MonoMs(149), true, &policy, &mut out);
        let lost = |ticket| Effect::Response(ticket, ClaimResponse::Lost(Some(booking(2))));
        assert_eq!(out, [Effect::WakeAt(MonoMs(150)), lost(1), lost(3)]);
        claims.tick(MonoMs(150), true, &policy, &mut out);
        assert_eq!(out[3..], [Effect::Response(2, ClaimResponse::Granted)]);
    }

    #[test]
    fn repeated_claims_get_the_same_response_up_to_a_limit() {
        let mut claims = Claims::default();
        let policy = Policy::default();
        let mut out = Vec::new();
        let bid = |ticket| Claim { ticket, ..claim(1, 50, true) };
        for ticket in 1..=5 {
            claims.claim(MonoMs(0), bid(ticket), true, &policy, &mut out);
        }
        let closes = MonoMs(0).plus_ms(policy.claim_window_ms.into());
        let full = Effect::Response(5, ClaimResponse::Lost(Some(booking(1))));
        assert_eq!(out, [Effect::WakeAt(closes), full]);
        claims.tick(closes, false, &policy, &mut out);
        let busy = [1, 2, 3, 4].map(|ticket| Effect::Response(ticket, ClaimResponse::Busy(None)));
        assert_eq!(out[2..], busy, "another booking has the driver by now");
    }

    proptest! {
        /// For claims in any order, every claim gets one response, and at most one booking is
        /// granted per reservation. The winner has the lowest score in its window.
        #[test]
        fn every_claim_gets_one_response_and_the_best_wins(
            bids in proptest::collection::vec((0u64..400, -100i64..100, any::<bool>()), 1..40),
        ) {
            let mut claims = Claims::default();
            let policy = Policy::default();
            let mut now = MonoMs(0);
            let mut responses = Vec::new();
            let mut out = Vec::new();
            let mut window: Vec<Claim> = Vec::new();
            for (n, (wait, score, contended)) in bids.iter().enumerate() {
                now = now.plus_ms(*wait);
                claims.tick(now, true, &policy, &mut out);
                let bid = claim(n as u64 + 1, *score, *contended);
                claims.claim(now, bid, true, &policy, &mut out);
                window.push(bid);
                for effect in out.drain(..) {
                    if let Effect::Response(ticket, response) = effect { responses.push((ticket, response)); }
                }
            }
            claims.tick(now.plus_ms(1_000), true, &policy, &mut out);
            for effect in out.drain(..) {
                if let Effect::Response(ticket, response) = effect { responses.push((ticket, response)); }
            }
            let mut tickets: Vec<u64> = responses.iter().map(|(ticket, _)| *ticket).collect();
            tickets.sort_unstable();
            prop_assert_eq!(tickets, (1..=bids.len() as u64).collect::<Vec<_>>());
            // A claim loses only to a better claim, and the granted claim has the lowest score in
            // its window.
            let of = |id: BookingId| window.iter().find(|claim| claim.booking == id).copied();
            let mine = |ticket: u64| window.iter().find(|claim| claim.ticket == ticket).copied();
            let mut outbid = Vec::new();
            for (ticket, response) in responses {
                let loser = mine(ticket).unwrap();
                match response {
                    ClaimResponse::Lost(to) => {
                        let to = to.and_then(of).unwrap();
                        prop_assert!((to.score_ms, to.booking) < (loser.score_ms, loser.booking));
                        outbid.push(loser);
                    }
                    ClaimResponse::Granted | ClaimResponse::GrantedAway => {
                        let winner = loser;
                        prop_assert!(outbid.drain(..).all(|it| it.score_ms >= winner.score_ms));
                    }
                    ClaimResponse::Busy(_) => {}
                }
            }
        }
    }
}
