//! The search of one booking for its driver. It is a value that takes events and returns effects.
//! The actor around it sends the requests to cells, drivers and the ledger.
//!
//! ```text
//! search the cells -> rank by estimated pickup time, drop drivers over the cap
//!   -> claim the best -> record the offer -> hold the driver -> wait for the response
//!   lost, busy, declined, expired -> the next candidate; none left -> a wider radius
//!   fewer free drivers than the policy wants to choose from -> a wider radius at once
//!   no driver, or all lost -> wait on the demand boards, and search again with backoff
//!   no new driver in the widest circle -> now and then, a far search of all nodes
//!   no fitting car on duty for a minute, or the rider's wait is over -> expire
//! ```
//!
//! The boards wake a waiting booking when a car becomes free nearby. Its own searches only renew its
//! posts and notice cars that drive into range, so they slow down to one in 20 s. [`cost`] says which
//! cars a booking accepts.
//!
//! The policy sets how many offers are pending at once, one by default. Their claims, records and
//! holds do not wait for each other, up to [`IN_FLIGHT_MAX`]. The first driver that accepts gets
//! the booking, and the others are released. An operator may offer the booking to further drivers.
//!
//! Each effect that is a request gets exactly one event as its response, even after a timeout. So
//! at most one search is under way, and one claim, record or hold per driver.
//!
//! A booking that may share its ride also gets cars with room as candidates, each with its cheapest
//! [insertion](super::insertion). They are claimed like free ones.
//!
//! So are drivers whose trips end soon. They get the booking as their next ride.
//!
//! # Not done
//! * The fan-out does not adapt to the local acceptance rate.

mod asked;
pub mod cost;
mod events;
mod in_flight;
mod promised;
mod radius;
mod responses;
mod trace;

pub use asked::AskedDrivers;
pub use events::{Effect, Event, Findings, Origin, Prospect, RankedCandidate, Start};
pub use radius::{SEARCH_RADII_M, Step, WHOLE_CITY_M, WIDEST_RADIUS_M, far_radius_m};

use crate::policy::Policy;
use cost::{BookingFactors, Market};
use in_flight::{InFlight, PendingOffer};
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::record::matching::explain::{CandidateOutcome, SearchRecord};
use proto::record::positions::cell::Demand;
use proto::record::rides::booking::{Need, OFFERS_MAX};
use proto::rpc::OfferNews;
use proto::{BookingId, DriverId, MonoMs, OfferId, Point};
use radius::Steps;
use std::collections::BTreeSet;
use trace::Trace;

/// The first pause between searches of a booking that found no driver, in milliseconds.
pub const SEARCH_BACKOFF_MS: u64 = 1_000;
/// The pause in a booking's first minute, and whenever no board would wake it, in milliseconds.
pub const POLL_INTERVAL_MS: u64 = 2_000;
/// The age from which the pause grows, in milliseconds. Most bookings have a driver by then.
pub const BACKOFF_FROM_AGE_MS: u64 = 60_000;
/// The longest pause, in milliseconds. With it, 3,000 waiting bookings make 150 searches a second.
pub const SEARCH_BACKOFF_MAX_MS: u64 = 20_000;
/// How long after their search candidates are claimed, in milliseconds. Eight rounds of claims take
/// as long in a healthy cluster, if each claim waits for its window.
pub const CANDIDATES_TTL_MS: u64 = 1_200;
/// Number of candidates that one search returns if few offers are pending at once.
pub const CANDIDATES: u16 = 32;
/// Maximum number of candidates that one search returns.
///
/// Of the drivers that are near in a straight line, few may be near by road. In Manhattan with
/// 3,500 cars, some riders got no driver. For half of their searches a free car was in reach, but
/// not among the first 32. At some 60 bytes each, a response stays below 8 KB.
pub const CANDIDATES_MAX: u16 = 128;
/// Number of lost claims before the booking pauses, for each offer that may be pending at once.
pub const CLAIM_ROUNDS: u32 = 8;
/// Maximum number of claims, records and holds under way at once. The widest fan-out takes two
/// rounds of them. That is some 20 ms on an idle node, and half a second if each claim waits for
/// its window.
pub const IN_FLIGHT_MAX: usize = 32;
/// How much longer the booking's own timer runs than the driver's, in milliseconds. So the driver's
/// response normally arrives first, even a late one.
pub const OFFER_GRACE_MS: u64 = 2_000;
/// The priority of a claim on a driver whom staff have chosen, in milliseconds. A day exceeds what any waiting
/// booking has.
pub const CHOSEN_PRIORITY_MS: i64 = 24 * 60 * 60 * 1_000;

/// The shortest time between two far searches of a booking, in milliseconds.
const FAR_SEARCH_INTERVAL_MS: u32 = 5_000;
/// The same in a shortage, where thousands of bookings may wait.
const SHORTAGE_FAR_SEARCH_INTERVAL_MS: u32 = 60_000;

/// Returns how many candidates a search of this radius returns under a policy. It is twice the
/// number of simultaneous offers, and the maximum from the second radius on.
pub fn candidates_max(policy: &Policy, radius_m: u32) -> u16 {
    if radius_m >= SEARCH_RADII_M[1] {
        return CANDIDATES_MAX;
    }
    policy.max_offers_per_attempt.saturating_mul(2).clamp(CANDIDATES, CANDIDATES_MAX)
}

/// What a new booking would find.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Outlook {
    /// A car that can be at the pickup in so many seconds.
    Pickup(u32),
    /// Fitting cars are on duty, but the booking would have to wait for one.
    AllBusy,
    /// No fitting car is on duty within reach.
    #[default]
    NoCar,
}

impl Outlook {
    /// Judges the result of a search in step `attempt` by the rules of a booking, so that a quote shows only a car
    /// that the booking would get. Before the widest step, anything but a pickup means that it would search on.
    pub fn of(policy: &Policy, attempt: u16, findings: Findings) -> Self {
        let (now, start) = (MonoMs(0), Start { attempt, ..Start::default() });
        let mut dispatch = Dispatch::begin(now, policy.clone(), start, &mut Vec::new());
        dispatch.on_search_result(now, findings);
        match (dispatch.candidates.first(), dispatch.no_cars_since) {
            (Some(best), _) => Self::Pickup(best.eta_s),
            (None, None) => Self::AllBusy,
            (None, Some(_)) => Self::NoCar,
        }
    }

    /// Returns the time to the pickup, in seconds.
    pub const fn pickup_s(self) -> Option<u32> {
        if let Self::Pickup(seconds) = self { Some(seconds) } else { None }
    }
}

/// The step that is under way for the whole booking. At most one is at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    Searching { radius_m: u32 },
    Locating,
    Expiring,
    Done,
}

/// One booking's search for a driver.
#[derive(Debug)]
pub struct Dispatch {
    policy: Policy,
    /// When the booking was created, on this process's clock. If that was before the process
    /// started, this is the start of the search and `age_before_ms` holds the rest.
    began_at: MonoMs,
    age_before_ms: u64,
    ride_ms: u64,
    origin: Origin,
    /// When the search ends at the latest.
    deadline: MonoMs,
    /// Since when no fitting car is known to be on duty within reach. `None` while one is.
    no_cars_since: Option<MonoMs>,
    steps: Steps,
    phase: Phase,
    candidates: Vec<RankedCandidate>,
    /// When the first of them was found.
    found_at: MonoMs,
    /// True if the last search returned candidates that are not used up.
    found_some: bool,
    contended: bool,
    market: Market,
    /// True if a queue zone responded to the last search.
    queued: bool,
    /// True if the last search had the widest radius, and found no free driver who fits and has not been asked.
    exhausted: bool,
    /// The booking's age at its last far search, in milliseconds.
    far_search_age_ms: Option<u32>,
    rounds_lost: u32,
    /// Number of searches in a row without an offer that found no driver, or had the widest radius.
    failed_searches: u32,
    /// Whether load shedding has deferred the last search.
    was_deferred: bool,
    next_search_at: MonoMs,
    in_flight: InFlight,
    asked: AskedDrivers,
    /// Drivers whose actor did not respond to a claim. Their node is probably down, though the
    /// cells still return them. They are skipped until no other driver is found.
    unresponsive: BTreeSet<DriverId>,
    /// True until the booking has decided whether it calls an idle car to its area.
    may_advise: bool,
    trace: Trace,
}

impl Dispatch {
    /// Starts a search from the state in the booking's record. Pending offers are sent to their
    /// drivers again.
    pub fn begin(now: MonoMs, policy: Policy, start: Start, out: &mut Vec<Effect>) -> Self {
        let Start { age_ms, ride_ms, attempt, asked, pending, origin } = start;
        let ttl_ms = u64::from(policy.booking_ttl_ms.max(policy.rider_wait_ms));
        let left_ms = ttl_ms.saturating_sub(age_ms);
        let mut dispatch = Self {
            began_at: now,
            age_before_ms: age_ms,
            ride_ms,
            origin,
            deadline: now.plus_ms(left_ms),
            no_cars_since: Some(now),
            steps: Steps::begin(now, &policy, attempt),
            phase: Phase::Idle,
            candidates: Vec::new(),
            found_at: now,
            found_some: false,
            contended: false,
            market: Market::default(),
            queued: false,
            exhausted: false,
            far_search_age_ms: None,
            rounds_lost: 0,
            failed_searches: 0,
            was_deferred: false,
            next_search_at: now,
            in_flight: InFlight::default(),
            asked,
            unresponsive: BTreeSet::new(),
            may_advise: attempt == 0 && !origin.is_scheduled,
            trace: Trace::default(),
            policy,
        };
        for offer in pending {
            dispatch.await_response(now, &offer);
            out.push(Effect::Hold(Box::new(offer)));
        }
        dispatch.advance(now, out);
        dispatch
    }

    /// Applies an event. Late and repeated events are harmless.
    pub fn step(&mut self, now: MonoMs, event: Event, out: &mut Vec<Effect>) {
        if self.phase == Phase::Done {
            return;
        }
        self.forget_old_candidates(now);
        match event {
            Event::Found(findings) => self.on_search_result(now, findings),
            Event::Located(found) => self.on_located(now, found, out),
            Event::Deferred => self.on_deferred(now),
            Event::Claimed(driver, response) => self.on_claim_response(now, driver, response, out),
            Event::Taken(driver, with) => self.on_taken(driver, with),
            Event::Started(driver, offer) => self.on_record_response(now, driver, offer, out),
            Event::Held(offer, response) => self.on_hold_response(now, offer, response, out),
            Event::Chosen(offer) => self.on_chosen(now, offer, out),
            Event::News(offer, news) => {
                let fate = match news {
                    OfferNews::Declined => OfferEndCause::Declined,
                    OfferNews::Expired => OfferEndCause::Expired,
                };
                self.end_offer(now, offer, fate, out);
                self.search_again(now);
            }
            Event::Woken(prospect) => self.on_driver_freed(now, &prospect),
            Event::RingChanged => {
                // By then, the other nodes have the new ring too.
                self.next_search_at = self.next_search_at.min(now.plus_ms(POLL_INTERVAL_MS));
            }
            Event::Settled(won) => {
                self.phase = Phase::Done;
                for (offer, PendingOffer { driver, .. }) in self.in_flight.take_offers() {
                    // The winner's driver has the trip, and a release would free them during it.
                    if won != Some(offer) {
                        out.push(Effect::Release(driver, offer));
                    }
                }
                out.push(Effect::Finish);
                return;
            }
            Event::Tick => {}
        }
        let advice = self.decide_advice();
        self.advance(now, out);
        out.extend(advice);
    }

    /// Returns the age of the booking, in milliseconds.
    pub fn age_ms(&self, now: MonoMs) -> u32 {
        let age_ms = self.age_before_ms.saturating_add(now.since(self.began_at));
        u32::try_from(age_ms).unwrap_or(u32::MAX)
    }

    /// Returns the post that a search puts on the demand boards.
    pub fn demand(&self, now: MonoMs, booking: BookingId, pickup: Point, need: Need) -> Demand {
        let factors = self.booking_factors(now);
        Demand {
            booking,
            pickup,
            need,
            age_ms: factors.age_ms,
            radius_m: self.radius_m(),
            priority_ms: cost::priority_ms(&self.policy, factors),
            reach_ms: cost::reach_ms(&self.policy, factors),
            // The post outlasts a next search that is late.
            ttl_ms: 2 * self.backoff_ms(now) - SEARCH_BACKOFF_MS,
        }
    }

    fn booking_factors(&self, now: MonoMs) -> BookingFactors {
        let Self { ride_ms, origin, market, .. } = *self;
        BookingFactors { age_ms: self.age_ms(now), ride_ms, origin, market }
    }

    /// Returns when the search ends, unless a car comes on duty before.
    fn expires_at(&self) -> MonoMs {
        let without_cars = self.no_cars_since.filter(|_| self.origin.promise.is_none());
        let ends_at = without_cars.map(|since| since.plus_ms(self.policy.booking_ttl_ms.into()));
        ends_at.map_or(self.deadline, |at| at.min(self.deadline))
    }

    /// Returns the radius of the current step, in metres. The booking is on the demand boards within it.
    pub fn radius_m(&self) -> u32 {
        self.steps.current().radius_m
    }

    /// Returns the radius steps so far, oldest first. The last one is under way.
    pub fn steps(&self) -> &[Step] {
        self.steps.all()
    }

    /// Returns the searches so far, oldest first, and the number of older ones that were dropped.
    pub fn searches(&self) -> (Vec<SearchRecord>, u32) {
        self.trace.searches()
    }

    /// Returns the drivers that a queue zone must skip. Those who have missed an offer get another turn only if no
    /// other driver is left.
    pub fn passed_over(&self, now: MonoMs) -> Vec<DriverId> {
        let has_turn = |driver| self.exhausted && self.asked.may_ask(now, driver);
        self.asked.drivers().filter(|driver| !has_turn(*driver)).collect()
    }

    /// Returns true if the booking [is late](BookingFactors::is_late).
    pub fn is_late(&self, now: MonoMs) -> bool {
        self.booking_factors(now).is_late()
    }

    /// Returns true if the booking has a driver, or has ended.
    pub fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// Starts the next step, unless the booking must wait for one that is under way.
    fn advance(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        self.expire_offers(now, out);
        if self.phase != Phase::Idle {
            return self.schedule_wake_up(out);
        }
        self.review_promise(now);
        let over = now >= self.expires_at() || self.asked.drivers().len() >= OFFERS_MAX;
        if over && self.in_flight.used_slots() == 0 && self.in_flight.has_no_offers() {
            self.phase = Phase::Expiring;
            out.push(Effect::Expire);
            return;
        }
        if over {
            self.next_search_at = self.expires_at(); // no more searches
            return self.schedule_wake_up(out);
        }
        if let Some(promise) = self.origin.promise {
            self.locate_if_due(now, promise.driver, out);
            return self.schedule_wake_up(out);
        }
        self.claim_next(now, out);
        if self.claim_capacity() == 0 || self.in_flight.pending_requests() > 0 {
            return self.schedule_wake_up(out);
        }
        if self.take_candidates_exhausted() && self.steps.widen(now) {
            self.next_search_at = now;
        }
        if now >= self.next_search_at {
            self.steps.widen_if_due(now);
            let radius_m = self.begin_far_search(now).unwrap_or(self.radius_m());
            self.phase = Phase::Searching { radius_m };
            out.push(Effect::Search { radius_m });
        }
        self.schedule_wake_up(out);
    }

    /// Returns the radius of a far search in metres, if one is due.
    fn begin_far_search(&mut self, now: MonoMs) -> Option<u32> {
        let (age_ms, is_late) = (self.age_ms(now), self.is_late(now));
        let is_shortage = self.market.lacks_cars() && self.no_cars_since.is_none();
        let interval_ms =
            if is_shortage { SHORTAGE_FAR_SEARCH_INTERVAL_MS } else { FAR_SEARCH_INTERVAL_MS };
        let due_ms = self.far_search_age_ms.map_or(0, |ms| ms.saturating_add(interval_ms));
        if !self.exhausted || age_ms < due_ms {
            return None;
        }
        self.far_search_age_ms = Some(age_ms);
        Some(if is_late { WHOLE_CITY_M } else { far_radius_m(&self.policy) })
    }

    /// Claims the best candidates, as many as the policy allows at once.
    fn claim_next(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        let contended = self.contended;
        while self.claim_capacity() > 0
            && self.in_flight.pending_requests() < IN_FLIGHT_MAX
            && self.rounds_lost < self.rounds_max()
            && let Some(next) =
                self.candidates.iter().position(|it| !self.in_flight.has_request_to(it.driver))
        {
            let candidate = self.candidates.remove(next);
            let priority_ms = cost::priority_ms(&self.policy, self.booking_factors(now));
            self.in_flight.add_claim(candidate);
            self.trace.set_outcome(candidate.driver, CandidateOutcome::Asked);
            out.push(Effect::Claim { candidate, priority_ms, contended });
        }
    }

    /// Returns how many more drivers may be claimed now.
    fn claim_capacity(&self) -> usize {
        let at_once = usize::from(self.policy.max_offers_per_attempt);
        let left = OFFERS_MAX
            .saturating_sub(self.asked.drivers().len() + self.in_flight.possible_offers());
        at_once.saturating_sub(self.in_flight.used_slots()).min(left)
    }

    fn rounds_max(&self) -> u32 {
        CLAIM_ROUNDS * u32::from(self.policy.max_offers_per_attempt.max(1))
    }

    /// Requests a wake-up for the next deadline that no response will come before. Each response
    /// leads to a new decision anyway. While requests are under way, a passed deadline must not
    /// cause a wake-up, because the actor would loop until the response arrives.
    fn schedule_wake_up(&self, out: &mut Vec<Effect>) {
        let (idle, expires_at) = (self.is_idle(), self.expires_at());
        let full = self.claim_capacity() == 0;
        // After its end, a booking only waits for its pending offers.
        let search = Some(self.next_search_at).filter(|at| idle && !full && *at < expires_at);
        let end = (idle && self.in_flight.has_no_offers()).then_some(expires_at);
        if let Some(at) = self.in_flight.deadlines().chain(search).chain(end).min() {
            out.push(Effect::WakeAt(at));
        }
    }

    /// Returns true if no search, claim or offer request is waiting for its response.
    pub fn is_idle(&self) -> bool {
        self.phase == Phase::Idle && self.in_flight.pending_requests() == 0
    }

    /// Returns true, once, if a search returned candidates, none of them is left, and no offer is
    /// pending.
    fn take_candidates_exhausted(&mut self) -> bool {
        self.in_flight.has_no_offers()
            && self.rounds_lost < self.rounds_max()
            && std::mem::take(&mut self.found_some)
    }

    /// Drops candidates that are older than [`CANDIDATES_TTL_MS`]. Where claims take long, many
    /// bookings wait, and drivers found a second ago have an offer by now. At 250 rides a second on
    /// two cores, bookings claimed such drivers 20 times for each ride.
    fn forget_old_candidates(&mut self, now: MonoMs) {
        if !self.queued && now.since(self.found_at) >= CANDIDATES_TTL_MS {
            self.candidates.clear();
            self.found_some = false;
        }
    }

    /// Starts a new search, because the candidates are as old as the offer that just ended.
    fn search_again(&mut self, now: MonoMs) {
        if self.is_idle() {
            self.candidates.clear();
            self.found_some = false;
            self.next_search_at = now;
        }
    }

    /// Returns the time of the next search. The pause doubles with each failed search until an
    /// offer is made.
    fn next_search_time(&self, now: MonoMs, pause_ms: u64) -> MonoMs {
        let doubled = pause_ms << self.failed_searches.saturating_sub(1).min(2);
        now.plus_ms(doubled.min(POLL_INTERVAL_MS))
    }

    /// Returns the longest pause before the next search, in milliseconds.
    fn backoff_ms(&self, now: MonoMs) -> u64 {
        let waited_ms = u64::from(self.age_ms(now)).saturating_sub(BACKOFF_FROM_AGE_MS);
        let max_ms = if self.origin.must_poll { POLL_INTERVAL_MS } else { SEARCH_BACKOFF_MAX_MS };
        (waited_ms / 2).clamp(POLL_INTERVAL_MS, max_ms)
    }

    fn await_response(&mut self, now: MonoMs, offer: &Offer) {
        self.asked.offer_started(offer.driver);
        self.in_flight.add_offer(offer, now);
    }

    fn end_offer(
        &mut self,
        now: MonoMs,
        offer: OfferId,
        fate: OfferEndCause,
        out: &mut Vec<Effect>,
    ) {
        if let Some(driver) = self.in_flight.remove_offer(offer) {
            self.asked.offer_ended(now, &self.policy, driver, fate);
            out.push(Effect::EndOffer(offer, fate));
        }
    }

    fn expire_offers(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        for offer in self.in_flight.overdue_offers(now) {
            self.end_offer(now, offer, OfferEndCause::Expired, out);
            self.search_again(now);
        }
    }
}
