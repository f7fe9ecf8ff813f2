//! The search of one booking for a better driver while its own is on the way. It is a value that
//! takes events and returns effects.
//!
//! Every few seconds it checks for a better driver, claims them, offers them the ride and waits for
//! the response. At most one request is under way at a time, and at most one offer is pending.
//!
//! It releases the new driver only after the booking has decided to keep the old one. Until then,
//! an accept that is under way may still succeed.

use super::{better_driver, next_check_in_ms, window_ms};
use crate::matching::dispatch::{OFFER_GRACE_MS, Prospect, RankedCandidate, cost};
use crate::policy::Policy;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::rpc::{ClaimResponse, HoldResponse, OfferNews};
use proto::{DriverId, MonoMs, OfferId};
use std::collections::BTreeSet;

/// The state of the records when the search begins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Start {
    /// Number of driver changes so far.
    pub changes: u16,
    /// The last attempt of the booking.
    pub attempt: u16,
    /// Drivers that get no further offer: they have declined one, or have had the trip.
    pub passed_over: BTreeSet<DriverId>,
    /// The offer that was pending when the last actor stopped.
    pub pending: Option<Offer>,
    /// Time since the offer to the assigned driver, in milliseconds.
    pub driven_ms: u64,
    /// True if that driver [is never replaced](super::is_protected).
    pub is_protected: bool,
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckResult {
    /// Time until the assigned driver arrives, in milliseconds.
    pub left_ms: u64,
    /// Drivers near the pickup.
    pub near: Vec<Prospect>,
}

/// An event for the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The result of a check. `None` if it failed.
    Looked(Option<CheckResult>),
    /// The response to a claim on a driver. `None` after a timeout.
    Claimed(DriverId, Option<ClaimResponse>),
    /// The offer to a driver was recorded. `None` if it was refused.
    Started(DriverId, Option<Offer>),
    /// The driver's response to a hold. `None` after a timeout.
    Held(OfferId, Option<HoldResponse>),
    /// The driver's actor reports the end of an offer.
    News(OfferId, OfferNews),
    /// The booking keeps its driver, because they have arrived or the trip is over.
    Kept,
    /// A timer fired.
    Tick,
}

/// An action for the actor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Get the assigned driver's remaining time, and the free drivers that are nearer. Response: `Looked`.
    Look,
    /// Claim a driver. Response: `Claimed`.
    Claim(RankedCandidate),
    /// Create and record an offer of this attempt. Response: `Started`.
    Start(RankedCandidate, u16),
    /// Hold the driver of a recorded offer. Response: `Held`.
    Hold(Box<Offer>),
    /// Record that an offer ended.
    EndOffer(OfferId, OfferEndCause),
    /// Free the driver of an offer that can no longer become a trip.
    Release(DriverId, OfferId),
    /// Send a `Tick` at this time.
    WakeAt(MonoMs),
    /// Stop.
    Finish,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle(MonoMs),
    Checking,
    Claiming(RankedCandidate),
    RecordingOffer(DriverId),
    /// An offer is pending until this time.
    AwaitingResponse(DriverId, OfferId, MonoMs),
    Done,
}

/// The search of one booking for a better driver. See the module's text.
#[derive(Debug)]
pub struct ReassignSearch {
    policy: Policy,
    changes: u16,
    attempt: u16,
    passed_over: BTreeSet<DriverId>,
    /// From then on, no other driver is asked.
    deadline: MonoMs,
    phase: Phase,
}

impl ReassignSearch {
    /// Starts the search for a booking that has just got its driver, or from the state in its
    /// record.
    pub fn begin(now: MonoMs, policy: Policy, start: Start, out: &mut Vec<Effect>) -> Self {
        let Start { changes, attempt, passed_over, pending, driven_ms, is_protected } = start;
        let deadline = now.plus_ms(if is_protected { 0 } else { window_ms(&policy, driven_ms) });
        let rest_ms = policy.reassign_rest_ms.max(policy.reassign_every_ms);
        let mut watch =
            Self { policy, changes, attempt, passed_over, deadline, phase: Phase::Done };
        match pending {
            Some(offer) => watch.send_offer(now, offer, out),
            None if changes < watch.policy.reassign_max => {
                watch.idle_until(now.plus_ms(rest_ms.into()), out);
            }
            None => out.push(Effect::Finish),
        }
        watch
    }

    /// Applies an event. Late and repeated events are harmless.
    pub fn step(&mut self, now: MonoMs, event: Event, out: &mut Vec<Effect>) {
        match (self.phase, event) {
            (Phase::Done, _) => {}
            (doing, Event::Kept) => {
                if let Phase::AwaitingResponse(driver, offer, _) = doing {
                    out.push(Effect::Release(driver, offer));
                }
                self.finish(out);
            }
            (Phase::Idle(until), Event::Tick) if now >= until => {
                self.phase = Phase::Checking;
                out.push(Effect::Look);
            }
            (Phase::Checking, Event::Looked(seen)) => self.on_check_result(now, seen, out),
            (Phase::Claiming(candidate), Event::Claimed(driver, response))
                if candidate.driver == driver =>
            {
                if response == Some(ClaimResponse::Granted) {
                    self.phase = Phase::RecordingOffer(driver);
                    out.push(Effect::Start(candidate, self.attempt.saturating_add(1)));
                } else {
                    // A driver who must first unlock their phone would use up the time that they gain.
                    if response == Some(ClaimResponse::GrantedAway) {
                        self.passed_over.insert(driver);
                    }
                    self.schedule_check(now, out);
                }
            }
            (Phase::RecordingOffer(expected), Event::Started(driver, offer))
                if expected == driver =>
            {
                match offer {
                    Some(offer) => self.send_offer(now, offer, out),
                    None => self.schedule_check(now, out),
                }
            }
            (Phase::AwaitingResponse(driver, out_now, _), Event::Held(offer, response))
                if out_now == offer =>
            {
                match response {
                    Some(HoldResponse::Held) => {
                        let until = self.offer_deadline(now);
                        self.phase = Phase::AwaitingResponse(driver, offer, until);
                        out.push(Effect::WakeAt(until));
                    }
                    Some(HoldResponse::Busy | HoldResponse::Gone) => {
                        self.end_offer(now, offer, OfferEndCause::NotHeld, out);
                    }
                    None => self.end_offer(now, offer, OfferEndCause::Expired, out),
                }
            }
            (Phase::AwaitingResponse(_, out_now, _), Event::News(offer, news))
                if out_now == offer =>
            {
                let fate = match news {
                    OfferNews::Declined => OfferEndCause::Declined,
                    OfferNews::Expired => OfferEndCause::Expired,
                };
                self.end_offer(now, offer, fate, out);
            }
            (Phase::AwaitingResponse(_, offer, until), Event::Tick) if now >= until => {
                self.end_offer(now, offer, OfferEndCause::Expired, out);
            }
            (_, _) => {}
        }
    }

    fn on_check_result(&mut self, now: MonoMs, seen: Option<CheckResult>, out: &mut Vec<Effect>) {
        if now >= self.deadline {
            return self.finish(out);
        }
        let Some(CheckResult { left_ms, mut near }) = seen else {
            return self.schedule_check(now, out);
        };
        if next_check_in_ms(&self.policy, left_ms, self.changes).is_none() {
            return self.finish(out);
        }
        near.retain(|it| !self.passed_over.contains(&it.candidate.driver));
        match better_driver(&self.policy, (left_ms, self.changes), &near) {
            Some(best) => {
                let candidate = RankedCandidate {
                    driver: best.candidate.driver,
                    rank: Some(1),
                    distance_m: best.candidate.distance_m,
                    eta_s: u32::try_from(best.eta_ms.div_ceil(1_000)).unwrap_or(u32::MAX),
                    cost_ms: cost::cost_ms(&self.policy, best),
                    is_next: false,
                    version: best.candidate.version,
                    insertion: None,
                    is_away: false,
                };
                self.phase = Phase::Claiming(candidate);
                out.push(Effect::Claim(candidate));
            }
            None => self.schedule_check(now, out),
        }
    }

    fn send_offer(&mut self, now: MonoMs, offer: Offer, out: &mut Vec<Effect>) {
        let until = self.offer_deadline(now);
        self.passed_over.insert(offer.driver);
        self.attempt = self.attempt.max(offer.attempt);
        self.phase = Phase::AwaitingResponse(offer.driver, offer.id, until);
        out.extend([Effect::Hold(Box::new(offer)), Effect::WakeAt(until)]);
    }

    /// Returns when to stop waiting for an offer's response. The driver's own timer ends earlier,
    /// so that their response normally arrives first, even a late one.
    fn offer_deadline(&self, now: MonoMs) -> MonoMs {
        now.plus_ms(u64::from(self.policy.offer_ttl_ms) + OFFER_GRACE_MS)
    }

    fn end_offer(
        &mut self,
        now: MonoMs,
        offer: OfferId,
        fate: OfferEndCause,
        out: &mut Vec<Effect>,
    ) {
        out.push(Effect::EndOffer(offer, fate));
        self.schedule_check(now, out);
    }

    /// Waits for the next check, or stops if the booking may not change to a better driver.
    fn schedule_check(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        if self.changes >= self.policy.reassign_max {
            return self.finish(out);
        }
        self.idle_until(now.plus_ms(self.policy.reassign_every_ms.into()), out);
    }

    fn idle_until(&mut self, until: MonoMs, out: &mut Vec<Effect>) {
        if until >= self.deadline {
            return self.finish(out);
        }
        self.phase = Phase::Idle(until);
        out.push(Effect::WakeAt(until));
    }

    fn finish(&mut self, out: &mut Vec<Effect>) {
        self.phase = Phase::Done;
        out.push(Effect::Finish);
    }
}
