//! Claims of several bookings on one driver. This is soft state of the driver's actor: losing it
//! costs a claim, never a ride.
//!
//! A claim on a free driver is granted at once if no other booking waits nearby. Otherwise the best
//! claim of a short window wins: the least cost minus priority, then the older booking id. A
//! booking that is outbid gets its response at once, and claims its next candidate, whose window is
//! still open. So a burst of bookings is distributed among its drivers within one window. This is
//! deferred acceptance (Gale and Shapley, College admissions and the stability of marriage, 1962).
//! The driver is reserved for the winner until the offer is held, or the reservation expires.
//!
//! In a burst of bookings, a driver who accepts none would get one offer after the other, and delay each
//! rider. So claims are refused while `offers_per_minute_max` offers of the last minute went unaccepted.

use crate::policy::Policy;
use proto::rpc::ClaimResponse;
use proto::{BookingId, MonoMs};
use std::collections::VecDeque;

/// Maximum number of pending claims of the leading booking. It repeats a claim when a response was
/// lost. Further ones get the response that they lost.
pub const REPEATED_CLAIMS_MAX: usize = 4;

/// How long a response may take beyond the window, in milliseconds. That leaves 200 ms of the usual
/// reservation to hold the offer.
const GRACE_MS: u32 = 300;

/// How long an unaccepted offer counts against the cap, in milliseconds.
const CAP_WINDOW_MS: u64 = 60_000;

/// Returns how long a booking waits for the response to a claim, in milliseconds. After that it
/// skips the driver as unreachable. The driver may be reserved for it all the same, so a short
/// timeout costs more than waiting.
pub const fn timeout_ms(policy: &Policy) -> u32 {
    policy.claim_window_ms.saturating_add(GRACE_MS)
}

/// The claim of one booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// Identifies the waiting caller.
    pub ticket: u64,
    pub booking: BookingId,
    /// Cost minus priority, in milliseconds. The lowest wins.
    pub score_ms: i64,
    /// True if other bookings wait nearby.
    pub contended: bool,
}

/// An action for the actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Respond to a caller.
    Response(u64, ClaimResponse),
    /// Call [`Claims::tick`] at this time.
    WakeAt(MonoMs),
}

/// The claims on one driver.
#[derive(Debug, Default)]
pub struct Claims {
    /// The claims of the leading booking in the open window. Empty if no window is open.
    leading: Vec<Claim>,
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
        } else if let Some(leader) = self.leading.first().copied() {
            self.contend(claim, leader, out);
        } else if claim.contended {
            self.leading.push(claim);
            self.closes_at = now.plus_ms(policy.claim_window_ms.into());
            out.push(Effect::WakeAt(self.closes_at));
        } else {
            self.grant(now, claim, policy, out);
        }
    }

    /// Closes the window if it is over. Early or late calls are harmless.
    pub fn tick(&mut self, now: MonoMs, free: bool, policy: &Policy, out: &mut Vec<Effect>) {
        if self.leading.is_empty() || now < self.closes_at {
            return;
        }
        for claim in std::mem::take(&mut self.leading) {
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

    /// Ends a reservation, because the offer is held or will not come.
    pub fn settle(&mut self, booking: BookingId) {
        if self.reserved.is_some_and(|(holder, _)| holder == booking) {
            self.reserved = None;
        }
    }

    /// Counts an offer that the driver has declined or let expire.
    pub fn count_unaccepted(&mut self, now: MonoMs) {
        self.unaccepted.retain(|at| now.since(*at) < CAP_WINDOW_MS);
        self.unaccepted.push_back(now);
    }

    /// Returns the number of such offers in the last minute.
    fn unaccepted_offer_count(&self, now: MonoMs) -> usize {
        self.unaccepted.iter().filter(|at| now.since(**at) < CAP_WINDOW_MS).count()
    }

    /// Returns true if no claim is waiting, the driver is not reserved, and no offer counts against the cap.
    pub fn is_idle(&self, now: MonoMs) -> bool {
        self.leading.is_empty()
            && self.holder(now).is_none()
            && self.unaccepted_offer_count(now) == 0
    }

    /// Compares a claim with the leading one of the open window.
    fn contend(&mut self, claim: Claim, leader: Claim, out: &mut Vec<Effect>) {
        let lost = |to| ClaimResponse::Lost(Some(to));
        if claim.booking == leader.booking {
            if self.leading.len() < REPEATED_CLAIMS_MAX {
                self.leading.push(claim);
            } else {
                out.push(Effect::Response(claim.ticket, lost(leader.booking)));
            }
        } else if (claim.score_ms, claim.booking) < (leader.score_ms, leader.booking) {
            let outbid = self.leading.drain(..);
            out.extend(outbid.map(|it| Effect::Response(it.ticket, lost(claim.booking))));
            self.leading.push(claim);
        } else {
            out.push(Effect::Response(claim.ticket, lost(leader.booking)));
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
    fn an_uncontended_claim_is_granted_at_once_and_reserves() {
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
    fn the_cap_on_offers_ends_a_minute_after_the_first_unaccepted_one() {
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
    fn the_best_of_a_window_wins_and_an_outbid_booking_is_told_at_once() {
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
    fn a_claim_that_is_repeated_gets_the_same_response_and_is_bounded() {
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
        /// granted per reservation. It has the least score of its window.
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
            // A loser lost to a claim that is no worse. The leading claim at the end of the window
            // is granted, and no claim that it outbid is better.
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
