//! Watches one booking while its driver is on the way, and searches for a better driver whenever
//! the assigned one may be replaced. It is a value that takes events and returns effects.
//!
//! A *check* locates the assigned car, searches for a better driver, claims them, offers them the
//! ride and waits for the response. At most one request is under way at a time, and at most one
//! offer is pending. A driver who is on time needs no check after their first two minutes.
//!
//! It releases the new driver only after the booking has decided to keep the old one. Until then,
//! an accept that is under way may still succeed.

use super::{better_driver, changes_max, check_interval_ms, may_gain, radius_m};
use crate::matching::dispatch::cost::{self, BookingFactors};
use crate::matching::dispatch::{OFFER_GRACE_MS, Prospect, RankedCandidate};
use crate::policy::Policy;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::rpc::{ClaimResponse, HoldResponse, OfferFailure};
use proto::{DriverId, MonoMs, OfferId};
use std::collections::{BTreeMap, BTreeSet};

/// The priority of a claim for a mere gain, in milliseconds. It is below that of every booking
/// without a driver, however long the ride that counts against that booking.
pub(super) const GAIN_PRIORITY_MS: i64 = -24 * 60 * 60 * 1_000;
/// How much nearer a car must come to make progress, in milliseconds. Less may be noise of the GPS.
const PROGRESS_MIN_MS: u64 = 10_000;
/// How far away a car without a good position counts when it has just stalled, in milliseconds. So
/// at first only a car that is online near the pickup replaces it. That is unlikely in a dead zone,
/// where its driver may have started the ride offline.
const UNSEEN_DRIVE_MS: u64 = 300_000;
/// How many offers a silent driver gets for a ride whose driver has stalled. They may be the only
/// other driver of a village.
const OFFERS_IF_STALLED: u8 = 3;

/// The state of the records when the search begins. Times are in milliseconds from now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitialState {
    /// False if the driver [is never replaced](super::may_replace).
    pub may_replace: bool,
    /// Number of driver changes so far.
    pub changes: u16,
    /// The last attempt of the booking.
    pub attempt: u16,
    /// Drivers that get no further offer: they have declined one, or have had the trip.
    pub passed_over: BTreeSet<DriverId>,
    /// The offer that was pending when the last actor stopped.
    pub pending: Option<Offer>,
    /// What is left of the [time in which a mere gain suffices](super::window_ms).
    pub window_ms: u64,
    /// True if the driver has accepted this as their next ride.
    pub is_next: bool,
    /// When the driver has promised to arrive; 0 if they are overdue.
    pub due_in_ms: u64,
    /// See [`super::grace_ms`].
    pub grace_ms: u64,
    /// They give the booking its priority if the driver stalls.
    pub factors: BookingFactors,
}

/// Where the assigned driver is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sighting {
    /// Their driving time to the pickup, in milliseconds. `None` without a fresh, good position.
    pub drive_ms: Option<u64>,
    pub is_on_earlier_trip: bool,
}

/// An event for the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Where the assigned driver is. `None` if the state of their earlier trip could not be read.
    DriverLocated(Option<Sighting>),
    /// The free drivers near the pickup.
    SearchCompleted(Vec<Prospect>),
    /// The response to a claim on a driver. `None` after a timeout.
    ClaimCompleted(DriverId, Option<ClaimResponse>),
    /// The offer to a driver was recorded. `None` if it was refused.
    OfferRecorded(DriverId, Option<Offer>),
    /// The booking's record has a pending offer that was not sent yet, because its `OfferRecorded`
    /// is late.
    OfferFound(Offer),
    /// The driver's response to a hold. `None` after a timeout.
    HoldCompleted(OfferId, Option<HoldResponse>),
    /// The driver's actor reports the end of an offer.
    OfferEnded(OfferId, OfferFailure),
    /// The booking keeps its driver, because they have reached the pickup or the trip is over.
    Kept,
    /// A timer fired.
    Tick,
}

/// An action for the actor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Locate the assigned driver. Response: `DriverLocated`.
    Locate,
    /// Search for free drivers around the pickup. Response: `SearchCompleted`.
    Search { radius_m: u32 },
    /// Claim a driver. Response: `ClaimCompleted`.
    Claim { candidate: RankedCandidate, priority_ms: i64 },
    /// Create an offer, and record it unless the booking has had `changes_max` drivers before.
    /// Response: `OfferRecorded`.
    RecordOffer { candidate: RankedCandidate, attempt: u16, changes_max: u16 },
    /// Hold the driver of a recorded offer. Response: `HoldCompleted`.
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
    Locating,
    /// The assigned driver counts as this far away, in milliseconds.
    Searching(u64),
    Claiming(RankedCandidate),
    RecordingOffer(DriverId),
    /// An offer is pending, and its driver has `ttl_ms` from when they are held.
    AwaitingResponse {
        driver: DriverId,
        offer: OfferId,
        ttl_ms: u32,
        until: MonoMs,
    },
    Done,
}

/// Whether an overdue driver still comes nearer.
///
/// It counts on the monotonic clock, from the start of this search at the earliest. After an outage
/// of the cluster, every driver would otherwise seem late and silent.
#[derive(Debug, Clone, Copy)]
struct Progress {
    /// How long a driver may make none, in milliseconds.
    patience_ms: u64,
    /// When they last made some, or became overdue.
    at: MonoMs,
    /// Their driving time at that moment, in milliseconds.
    drive_ms: Option<u64>,
}

impl Progress {
    /// Notes where an overdue driver is. Returns true if they have stalled.
    fn observe(&mut self, now: MonoMs, policy: &Policy, seen: Sighting) -> bool {
        // A car at the pickup cannot come nearer. And a car that only passes there, on its earlier
        // trip or on the other carriageway, must be measured anew afterwards.
        let is_near = seen.drive_ms.is_some_and(|drive_ms| !may_gain(policy, drive_ms));
        let is_nearer = |drive_ms| self.drive_ms.is_none_or(|ms| drive_ms + PROGRESS_MIN_MS <= ms);
        if is_near || seen.is_on_earlier_trip {
            (self.at, self.drive_ms) = (now, None);
        } else if seen.drive_ms.is_some_and(is_nearer) {
            (self.at, self.drive_ms) = (now, seen.drive_ms);
        }
        now.since(self.at) >= self.patience_ms
    }

    /// Returns how far away a stalled car counts, in milliseconds. That grows within one more grace
    /// period, until each free car within the pickup cap is better.
    fn stalled_drive_ms(&self, now: MonoMs, policy: &Policy, seen: Sighting) -> u64 {
        let drive_ms = seen.drive_ms.unwrap_or(UNSEEN_DRIVE_MS);
        let farthest_ms = u64::from(policy.pickup_cap_ms) + u64::from(policy.reassign_gain_ms);
        // The last check of that grace period must already see the full value.
        let ramp_ms = (self.patience_ms / 2).saturating_sub(check_interval_ms(policy, false));
        let stalled_ms = now.since(self.at).saturating_sub(self.patience_ms).min(ramp_ms);
        let rise_ms = farthest_ms.saturating_sub(drive_ms);
        drive_ms + (rise_ms * stalled_ms).checked_div(ramp_ms).unwrap_or(rise_ms)
    }
}

/// The search of one booking for a better driver. See the module's text.
#[derive(Debug)]
pub struct ReassignSearch {
    policy: Policy,
    factors: BookingFactors,
    began_at: MonoMs,
    changes: u16,
    attempt: u16,
    passed_over: BTreeSet<DriverId>,
    /// How often this search has asked each driver.
    asked: BTreeMap<DriverId, u8>,
    may_replace: bool,
    /// Until then, a mere gain replaces the driver.
    window_ends_at: MonoMs,
    /// When the driver has promised to arrive.
    due_at: MonoMs,
    is_on_earlier_trip: bool,
    progress: Progress,
    /// As of the last check.
    has_stalled: bool,
    phase: Phase,
}

impl ReassignSearch {
    /// Starts the search for a booking that has just got its driver, or from the state in its
    /// record.
    pub fn begin(now: MonoMs, policy: Policy, start: InitialState, out: &mut Vec<Effect>) -> Self {
        let due_at = now.plus_ms(start.due_in_ms);
        let rest_ms = policy.reassign_rest_ms.max(policy.reassign_every_ms);
        let mut search = Self {
            policy,
            factors: start.factors,
            began_at: now,
            changes: start.changes,
            attempt: start.attempt,
            passed_over: start.passed_over,
            asked: BTreeMap::new(),
            may_replace: start.may_replace,
            window_ends_at: now.plus_ms(start.window_ms),
            due_at,
            is_on_earlier_trip: start.is_next,
            progress: Progress { patience_ms: 2 * start.grace_ms, at: due_at, drive_ms: None },
            has_stalled: false,
            phase: Phase::Done,
        };
        match start.pending {
            Some(offer) => search.send_offer(now, offer, out),
            None if start.due_in_ms == 0 => search.schedule_check(now, 0, out),
            None => search.schedule_check(now, rest_ms.into(), out),
        }
        search
    }

    /// Applies an event. Late and repeated events are harmless.
    pub fn step(&mut self, now: MonoMs, event: Event, out: &mut Vec<Effect>) {
        match (self.phase, event) {
            (Phase::Done, _) => {}
            (phase, Event::Kept) => {
                if let Phase::AwaitingResponse { driver, offer, .. } = phase {
                    out.push(Effect::Release(driver, offer));
                }
                self.finish(out);
            }
            (_, Event::OfferFound(offer)) => self.send_offer(now, offer, out),
            (Phase::Idle(until), Event::Tick) if now >= until => {
                self.phase = Phase::Locating;
                out.push(Effect::Locate);
            }
            (Phase::Locating, Event::DriverLocated(seen)) => self.on_located(now, seen, out),
            (Phase::Searching(left_ms), Event::SearchCompleted(near)) => {
                self.on_found(now, left_ms, &near, out);
            }
            (Phase::Claiming(candidate), Event::ClaimCompleted(driver, response))
                if candidate.driver == driver =>
            {
                self.on_claimed(now, candidate, response, out);
            }
            (Phase::RecordingOffer(expected), Event::OfferRecorded(driver, offer))
                if expected == driver =>
            {
                match offer {
                    Some(offer) => self.send_offer(now, offer, out),
                    None => {
                        // A fenced region refuses each such offer, and must not claim for ever.
                        *self.asked.entry(driver).or_default() += 1;
                        self.end_check(now, out);
                    }
                }
            }
            (
                Phase::AwaitingResponse { driver, offer, ttl_ms, .. },
                Event::HoldCompleted(held, response),
            ) if held == offer => match response {
                Some(HoldResponse::Held) => self.await_response(now, driver, offer, ttl_ms, out),
                Some(HoldResponse::Busy | HoldResponse::Gone) => {
                    self.end_offer(now, offer, OfferEndCause::NotHeld, out);
                }
                None => self.end_offer(now, offer, OfferEndCause::Expired, out),
            },
            (Phase::AwaitingResponse { driver, offer, .. }, Event::OfferEnded(ended, reason))
                if ended == offer =>
            {
                let cause = match reason {
                    OfferFailure::Declined => {
                        self.passed_over.insert(driver);
                        OfferEndCause::Declined
                    }
                    OfferFailure::Expired => OfferEndCause::Expired,
                };
                self.end_offer(now, offer, cause, out);
            }
            (Phase::AwaitingResponse { offer, until, .. }, Event::Tick) if now >= until => {
                self.end_offer(now, offer, OfferEndCause::Expired, out);
            }
            (_, _) => {}
        }
    }

    /// Returns true if the driver can be replaced at this time although they have not stalled.
    fn is_gain_enough(&self, at: MonoMs) -> bool {
        self.changes < changes_max(&self.policy, false)
            && (at < self.window_ends_at || self.is_on_earlier_trip)
    }

    fn on_located(&mut self, now: MonoMs, seen: Option<Sighting>, out: &mut Vec<Effect>) {
        let Some(seen) = seen else { return self.end_check(now, out) };
        self.is_on_earlier_trip = seen.is_on_earlier_trip;
        self.has_stalled = now >= self.due_at && self.progress.observe(now, &self.policy, seen);
        let left_ms = if self.has_stalled {
            Some(self.progress.stalled_drive_ms(now, &self.policy, seen))
        } else if !self.is_gain_enough(now) {
            None
        } else if seen.is_on_earlier_trip {
            seen.drive_ms.max(Some(self.due_at.since(now)))
        } else {
            seen.drive_ms
        };
        match left_ms {
            Some(left_ms) if may_gain(&self.policy, left_ms) => {
                self.phase = Phase::Searching(left_ms);
                out.push(Effect::Search { radius_m: radius_m(&self.policy, left_ms) });
            }
            Some(_) => {
                // The driver has nearly arrived, so further checks are a waste until they are due.
                self.window_ends_at = now;
                self.end_check(now, out);
            }
            None => self.end_check(now, out),
        }
    }

    fn on_found(&mut self, now: MonoMs, left_ms: u64, near: &[Prospect], out: &mut Vec<Effect>) {
        let offers_max = if self.has_stalled { OFFERS_IF_STALLED } else { 1 };
        let may_ask = |prospect: &&Prospect| {
            let driver = &prospect.candidate.driver;
            !self.passed_over.contains(driver)
                && self.asked.get(driver).is_none_or(|offers| *offers < offers_max)
        };
        let Some(best) = better_driver(&self.policy, left_ms, near.iter().filter(may_ask)) else {
            return self.end_check(now, out);
        };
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
        out.push(Effect::Claim { candidate, priority_ms: self.priority_ms(now) });
    }

    /// Returns the priority of a claim. A rider whose driver has stalled waits like any other.
    fn priority_ms(&self, now: MonoMs) -> i64 {
        if !self.has_stalled {
            return GAIN_PRIORITY_MS;
        }
        let age_ms = u64::from(self.factors.age_ms) + now.since(self.began_at);
        let age_ms = u32::try_from(age_ms).unwrap_or(u32::MAX);
        cost::priority_ms(&self.policy, BookingFactors { age_ms, ..self.factors })
    }

    fn on_claimed(
        &mut self,
        now: MonoMs,
        candidate: RankedCandidate,
        response: Option<ClaimResponse>,
        out: &mut Vec<Effect>,
    ) {
        let is_away = match response {
            Some(ClaimResponse::Granted) => false,
            Some(ClaimResponse::GrantedAway) if self.has_stalled => true,
            Some(ClaimResponse::GrantedAway) => {
                // A driver who must first unlock their phone would use up the time that they gain.
                self.asked.insert(candidate.driver, 1);
                return self.end_check(now, out);
            }
            Some(ClaimResponse::Lost(_) | ClaimResponse::Busy(_)) | None => {
                return self.end_check(now, out);
            }
        };
        self.phase = Phase::RecordingOffer(candidate.driver);
        out.push(Effect::RecordOffer {
            candidate: RankedCandidate { is_away, ..candidate },
            attempt: self.attempt.saturating_add(1),
            changes_max: changes_max(&self.policy, self.has_stalled),
        });
    }

    fn send_offer(&mut self, now: MonoMs, offer: Offer, out: &mut Vec<Effect>) {
        let Offer { id, driver, ttl_ms, attempt, .. } = offer;
        *self.asked.entry(driver).or_default() += 1;
        self.attempt = self.attempt.max(attempt);
        out.push(Effect::Hold(Box::new(offer)));
        self.await_response(now, driver, id, ttl_ms, out);
    }

    /// Waits for an offer's response. The driver's own timer ends earlier, so that their response
    /// normally arrives first, even a late one.
    fn await_response(
        &mut self,
        now: MonoMs,
        driver: DriverId,
        offer: OfferId,
        ttl_ms: u32,
        out: &mut Vec<Effect>,
    ) {
        let until = now.plus_ms(u64::from(ttl_ms) + OFFER_GRACE_MS);
        self.phase = Phase::AwaitingResponse { driver, offer, ttl_ms, until };
        out.push(Effect::WakeAt(until));
    }

    fn end_offer(
        &mut self,
        now: MonoMs,
        offer: OfferId,
        cause: OfferEndCause,
        out: &mut Vec<Effect>,
    ) {
        out.push(Effect::EndOffer(offer, cause));
        self.end_check(now, out);
    }

    fn end_check(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        self.schedule_check(now, check_interval_ms(&self.policy, now < self.window_ends_at), out);
    }

    /// Waits for at least `delay_ms`, and further until a check can have any use.
    fn schedule_check(&mut self, now: MonoMs, delay_ms: u64, out: &mut Vec<Effect>) {
        if !self.may_replace {
            return self.finish(out);
        }
        let earliest = now.plus_ms(delay_ms);
        let at = if self.is_gain_enough(earliest) { earliest } else { earliest.max(self.due_at) };
        self.phase = Phase::Idle(at);
        out.push(Effect::WakeAt(at));
    }

    fn finish(&mut self, out: &mut Vec<Effect>) {
        self.phase = Phase::Done;
        out.push(Effect::Finish);
    }
}
