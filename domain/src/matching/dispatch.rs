//! The state machine that finds a driver for one booking. It takes events and returns effects, and
//! the dispatch actor does the I/O.
//!
//! An offer takes three requests. A *claim* asks for a short reservation of the driver, which is
//! kept only in memory. The offer is then *recorded* in the booking. Finally a *hold* stores the
//! offer in the driver's record, and sends it to their phone.
//!
//! ```text
//! search the cells -> rank by estimated pickup time, drop drivers who are too far
//!   -> claim the best -> record the offer -> hold the driver -> wait for the response
//!   lost, busy, declined, expired -> the next candidate; none left -> a wider radius
//!   fewer free drivers than the policy wants to choose from -> a wider radius at once
//!   no driver, or all lost -> wait on the demand boards, and search again with backoff
//!   no new driver in the widest circle -> now and then, a far search of all nodes
//!   no suitable car on duty for a minute, or the rider's wait is over -> expire
//! ```
//!
//! Each cell has a *demand board*, on which searches post the bookings that wait nearby. When a car
//! becomes free, the board notifies those bookings. So a waiting booking needs to search only to
//! renew its posts and to notice cars that drive into range, and backs off to one search in 20 s.
//! [`cost`] says which cars a booking accepts.
//!
//! The policy sets how many offers are pending at once, one by default. The requests for different
//! offers run concurrently, up to [`IN_FLIGHT_MAX`]. The first driver that accepts gets the
//! booking, and the others are released. An operator may offer the booking to further drivers.
//!
//! Each effect that is a request gets exactly one event as its response, even after a timeout. So
//! at most one search is under way, and one claim, record or hold per driver.
//!
//! A booking that may share its ride also gets cars with room as candidates, each with its cheapest
//! [insertion](super::insertion). Such cars are claimed like free cars.
//!
//! Drivers whose trips end soon are candidates too. They get the booking as their next ride.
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
pub use events::{
    DispatchOptions, Effect, Event, Findings, InitialState, Prospect, RankedCandidate,
};
pub use radius::{SEARCH_RADII_M, Step, WHOLE_CITY_M, WIDEST_RADIUS_M, far_radius_m};

use crate::policy::Policy;
use cost::{BookingFactors, Market};
use in_flight::{InFlight, PendingOffer};
use proto::backoff::Backoff;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::record::matching::explain::{CandidateOutcome, SearchRecord};
use proto::record::positions::cell::Demand;
use proto::record::rides::booking::{OFFERS_MAX, Requirements};
use proto::rpc::OfferFailure;
use proto::{BookingId, DriverId, MonoMs, OfferId, Point};
use radius::Steps;
use std::collections::BTreeSet;
use trace::Trace;

/// The first pause between searches of a booking that found no driver, in milliseconds.
pub const SEARCH_BACKOFF_MS: u64 = 1_000;
/// The pause between searches in a booking's first minute, in milliseconds. It also applies later
/// if the booking cannot rely on being notified when a car becomes free.
pub const POLL_INTERVAL_MS: u64 = 2_000;
/// How old a booking must be before its searches back off further, in milliseconds. Most bookings
/// have a driver by then.
pub const BACKOFF_FROM_AGE_MS: u64 = 60_000;
/// The longest pause between searches, in milliseconds. At this rate, 3,000 waiting bookings make
/// 150 searches a second.
pub const SEARCH_BACKOFF_MAX_MS: u64 = 20_000;
/// How long the candidates from a search may be used, in milliseconds. After that, other bookings
/// have probably taken them.
pub const CANDIDATES_TTL_MS: u64 = 1_200;
/// How many candidates a search of the smallest radius asks for, unless the policy needs more for
/// its simultaneous offers.
pub const CANDIDATES_MIN: u16 = 32;
/// Maximum number of candidates that one search returns.
///
/// Searches select drivers by straight-line distance, but few of those may be near by road, so the
/// limit is high. With a limit of 32 and 3,500 cars in Manhattan, some riders got no driver,
/// although a free car was in reach for half of their searches. At some 60 bytes a candidate, a
/// response stays below 8 KB.
pub const CANDIDATES_MAX: u16 = 128;
/// How often a booking may lose a driver to a competing booking before it pauses. The limit is
/// multiplied by the number of simultaneous offers.
pub const CLAIM_ROUNDS: u32 = 8;
/// Maximum number of concurrent requests that one booking sends to make its offers. Even a policy
/// with the most simultaneous offers needs only two batches of this size. Those take some 20 ms on
/// an idle node, and half a second if the driver actors wait for competing claims.
pub const IN_FLIGHT_MAX: usize = 32;
/// Both the booking and the driver actor time an offer out. The booking waits this much longer, in
/// milliseconds, so that even a last-moment response normally arrives first.
pub const OFFER_GRACE_MS: u64 = 2_000;
/// The priority of a claim on a driver whom staff have chosen. A priority is subtracted from the
/// claim's cost in milliseconds, so one day outranks every waiting booking.
pub const MANUAL_PRIORITY_MS: i64 = 24 * 60 * 60 * 1_000;

/// When a booking runs out of nearby drivers, it makes a *far search*, which queries all nodes.
/// That is expensive, so a booking's far searches are at least this many milliseconds apart.
const FAR_SEARCH_INTERVAL_MS: u32 = 5_000;
/// Replaces [`FAR_SEARCH_INTERVAL_MS`] during a shortage of cars, when thousands of bookings may
/// wait.
const SHORTAGE_FAR_SEARCH_INTERVAL_MS: u32 = 60_000;

/// Returns how many candidates a search of this radius returns under a policy. At the smallest
/// radius, that is twice the number of simultaneous offers, but at least [`CANDIDATES_MIN`]. Wider
/// searches return [`CANDIDATES_MAX`].
pub fn candidates_max(policy: &Policy, radius_m: u32) -> u16 {
    if radius_m >= SEARCH_RADII_M[1] {
        return CANDIDATES_MAX;
    }
    policy.max_offers_per_attempt.saturating_mul(2).clamp(CANDIDATES_MIN, CANDIDATES_MAX)
}

/// Whether a new booking would find a car. Quotes show this to the rider.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Outlook {
    /// A car can reach the pickup in this many seconds.
    Pickup(u32),
    /// Suitable cars are on duty, but the booking would have to wait for one.
    AllBusy,
    /// No suitable car is on duty within reach.
    #[default]
    NoCar,
}

impl Outlook {
    /// Filters and ranks a search result as a booking would, so that a quote shows only a car that
    /// the booking would get. `attempt` selects the search radius. Below the widest radius, any
    /// result but `Pickup` means that the booking would search further.
    pub fn of(policy: &Policy, attempt: u16, findings: Findings) -> Self {
        let now = MonoMs(0);
        let start = InitialState { attempt, ..InitialState::default() };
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

/// The request in flight that concerns the whole booking, rather than one offer. There is at most
/// one at a time.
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
    /// When this dispatch began. The booking was then `age_before_ms` old.
    began_at: MonoMs,
    age_before_ms: u64,
    ride_ms: u64,
    options: DispatchOptions,
    /// When the search ends at the latest.
    deadline: MonoMs,
    /// `None` while a suitable car is on duty within reach. Otherwise, the time since which such a
    /// car has been missing.
    no_cars_since: Option<MonoMs>,
    steps: Steps,
    phase: Phase,
    candidates: Vec<RankedCandidate>,
    /// When the oldest of `candidates` was found.
    found_at: MonoMs,
    /// Set when a search returns candidates, and cleared once they have all been tried or dropped.
    found_candidates: bool,
    contended: bool,
    market: Market,
    /// True if the last search took its candidates from a queue of drivers, such as an airport's.
    uses_queue: bool,
    /// True if the search has reached its widest radius, and every suitable free driver in it has
    /// already had an offer.
    nearby_exhausted: bool,
    /// The booking's age when it last searched all nodes, in milliseconds.
    far_search_age_ms: Option<u32>,
    claims_lost: u32,
    /// Counts the searches that were empty or had the widest radius, to determine the backoff. An
    /// offer resets the count.
    failed_searches: u32,
    /// Whether load shedding has deferred the last search.
    was_deferred: bool,
    next_search_at: MonoMs,
    in_flight: InFlight,
    asked: AskedDrivers,
    /// Drivers whose actor did not respond to a claim. Their node is probably down, though searches
    /// still return them. They are skipped as long as there are other candidates.
    unresponsive: BTreeSet<DriverId>,
    /// A booking gets one chance to advise an idle driver to move towards its pickup. True until
    /// that decision is made.
    may_advise: bool,
    trace: Trace,
}

impl Dispatch {
    /// Starts a search from the state in the booking's record. Pending offers are sent to their
    /// drivers again.
    pub fn begin(now: MonoMs, policy: Policy, start: InitialState, out: &mut Vec<Effect>) -> Self {
        let InitialState { age_ms, ride_ms, attempt, asked, pending, options } = start;
        let ttl_ms = u64::from(policy.booking_ttl_ms.max(policy.rider_wait_ms));
        let left_ms = ttl_ms.saturating_sub(age_ms);
        let mut dispatch = Self {
            began_at: now,
            age_before_ms: age_ms,
            ride_ms,
            options,
            deadline: now.plus_ms(left_ms),
            no_cars_since: Some(now),
            steps: Steps::begin(now, &policy, attempt),
            phase: Phase::Idle,
            candidates: Vec::new(),
            found_at: now,
            found_candidates: false,
            contended: false,
            market: Market::default(),
            uses_queue: false,
            nearby_exhausted: false,
            far_search_age_ms: None,
            claims_lost: 0,
            failed_searches: 0,
            was_deferred: false,
            next_search_at: now,
            in_flight: InFlight::default(),
            asked,
            unresponsive: BTreeSet::new(),
            may_advise: attempt == 0 && !options.is_scheduled,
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
            Event::SearchCompleted(findings) => self.on_search_result(now, findings),
            Event::DriverLocated(found) => self.on_located(now, found, out),
            Event::SearchDeferred => self.on_deferred(now),
            Event::ClaimCompleted(driver, response) => {
                self.on_claim_response(now, driver, response, out)
            }
            Event::DriverBusy(driver, with) => self.on_driver_busy(driver, with),
            Event::OfferRecorded(driver, offer) => self.on_record_response(now, driver, offer, out),
            Event::HoldCompleted(offer, response) => {
                self.on_hold_response(now, offer, response, out)
            }
            Event::OfferFound(offer) => self.on_offer_found(now, offer, out),
            Event::OfferEnded(offer, reason) => {
                let cause = match reason {
                    OfferFailure::Declined => OfferEndCause::Declined,
                    OfferFailure::Expired => OfferEndCause::Expired,
                };
                self.end_offer(now, offer, cause, out);
                self.search_again(now);
            }
            Event::DriverFreed(prospect) => self.on_driver_freed(now, &prospect),
            Event::RingChanged => {
                // Cells may have new owners, so search again soon. Wait a little first, so that the
                // other nodes have the new ring too.
                self.next_search_at = self.next_search_at.min(now.plus_ms(POLL_INTERVAL_MS));
            }
            Event::BookingResolved(winner) => {
                self.phase = Phase::Done;
                for (offer, PendingOffer { driver, .. }) in self.in_flight.take_offers() {
                    // Release only the losing offers. Releasing the winning offer would free its
                    // driver in mid-trip.
                    if winner != Some(offer) {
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

    /// Returns this booking's entry for the demand boards, which list the waiting bookings of each
    /// cell.
    pub fn demand(
        &self,
        now: MonoMs,
        booking: BookingId,
        pickup: Point,
        requirements: Requirements,
    ) -> Demand {
        let factors = self.booking_factors(now);
        Demand {
            booking,
            pickup,
            requirements,
            age_ms: factors.age_ms,
            radius_m: self.radius_m(),
            priority_ms: cost::priority_ms(&self.policy, factors),
            reach_ms: cost::reach_ms(&self.policy, factors),
            // Each search renews the entry. Let it live for almost two pauses between searches, so
            // that it survives if the next search is late.
            ttl_ms: 2 * self.backoff_ms(now) - SEARCH_BACKOFF_MS,
        }
    }

    fn booking_factors(&self, now: MonoMs) -> BookingFactors {
        let Self { ride_ms, options, market, .. } = *self;
        BookingFactors { age_ms: self.age_ms(now), ride_ms, options, market }
    }

    /// Returns when the booking gives up: at its deadline, or earlier if no suitable car is on
    /// duty.
    fn expires_at(&self) -> MonoMs {
        let without_cars = self.no_cars_since.filter(|_| self.options.promise.is_none());
        let ends_at = without_cars.map(|since| since.plus_ms(self.policy.booking_ttl_ms.into()));
        ends_at.map_or(self.deadline, |at| at.min(self.deadline))
    }

    /// Returns the current search radius, in metres. The cells within this radius list the booking
    /// as waiting.
    pub fn radius_m(&self) -> u32 {
        self.steps.current().radius_m
    }

    /// Returns one step for each search radius tried so far. The last step is the current one.
    pub fn steps(&self) -> &[Step] {
        self.steps.all()
    }

    /// Returns the searches so far, oldest first, and the number of older ones that were dropped.
    pub fn searches(&self) -> (Vec<SearchRecord>, u32) {
        self.trace.searches()
    }

    /// Asks none of these drivers from now on.
    pub fn exclude(&mut self, drivers: &[DriverId]) {
        self.asked.exclude(drivers);
    }

    /// Returns the drivers to skip in a queue, such as an airport's, because this booking has
    /// already asked them. A driver who let the offer expire gets another turn only if no other
    /// driver is left.
    pub fn passed_over(&self, now: MonoMs) -> Vec<DriverId> {
        let has_turn = |driver| self.nearby_exhausted && self.asked.may_ask(now, driver);
        self.asked.drivers().filter(|driver| !has_turn(*driver)).collect()
    }

    /// Returns true if the rider was promised a car, and still waits after the usual search time.
    /// See [`BookingFactors::is_late`].
    pub fn is_late(&self, now: MonoMs) -> bool {
        self.booking_factors(now).is_late()
    }

    /// Returns true if the booking has a driver, or has ended.
    pub fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// Decides what the booking does next: claim a driver, search, expire or wait.
    fn advance(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        self.expire_offers(now, out);
        if self.phase != Phase::Idle {
            return self.schedule_wake_up(out);
        }
        self.review_promise(now);
        let is_over = now >= self.expires_at() || self.asked.count() >= OFFERS_MAX;
        if is_over && self.in_flight.used_slots() == 0 && self.in_flight.has_no_offers() {
            self.phase = Phase::Expiring;
            out.push(Effect::Expire);
            return;
        }
        if is_over {
            self.next_search_at = self.expires_at(); // no more searches
            return self.schedule_wake_up(out);
        }
        if let Some(promise) = self.options.promise {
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

    /// If a search of all nodes is due, notes its start and returns its radius in metres.
    fn begin_far_search(&mut self, now: MonoMs) -> Option<u32> {
        let age_ms = self.age_ms(now);
        let is_late = self.is_late(now);
        let is_shortage = self.market.lacks_cars() && self.no_cars_since.is_none();
        let interval_ms =
            if is_shortage { SHORTAGE_FAR_SEARCH_INTERVAL_MS } else { FAR_SEARCH_INTERVAL_MS };
        let due_ms = self.far_search_age_ms.map_or(0, |ms| ms.saturating_add(interval_ms));
        if !self.nearby_exhausted || age_ms < due_ms {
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
            && self.claims_lost < self.lost_claims_max()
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
        let left = OFFERS_MAX.saturating_sub(self.asked.count() + self.in_flight.possible_offers());
        at_once.saturating_sub(self.in_flight.used_slots()).min(left)
    }

    fn lost_claims_max(&self) -> u32 {
        CLAIM_ROUNDS * u32::from(self.policy.max_offers_per_attempt.max(1))
    }

    /// Sets a timer for the next deadline. While a request is in flight, only the deadlines of
    /// offers count, because the response advances the dispatch anyway. A timer for an overdue
    /// search would otherwise fire in a loop until the response arrives.
    fn schedule_wake_up(&self, out: &mut Vec<Effect>) {
        let idle = self.is_idle();
        let expires_at = self.expires_at();
        let full = self.claim_capacity() == 0;
        // Once its search time is over, a booking only waits for its pending offers.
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

    /// Returns true if all candidates of the last search have been tried, and their offers have
    /// ended. It does so only once per search.
    fn take_candidates_exhausted(&mut self) -> bool {
        self.in_flight.has_no_offers()
            && self.claims_lost < self.lost_claims_max()
            && std::mem::take(&mut self.found_candidates)
    }

    /// Drops candidates that are older than [`CANDIDATES_TTL_MS`]. Under load, a driver who was
    /// found a second ago usually has another booking's offer by now. At 250 rides a second on two
    /// cores, bookings claimed such drivers 20 times for each ride.
    fn forget_old_candidates(&mut self, now: MonoMs) {
        if !self.uses_queue && now.since(self.found_at) >= CANDIDATES_TTL_MS {
            self.candidates.clear();
            self.found_candidates = false;
        }
    }

    /// Schedules a new search after an offer has ended, because the remaining candidates went stale
    /// while the offer was pending.
    fn search_again(&mut self, now: MonoMs) {
        if self.is_idle() {
            self.candidates.clear();
            self.found_candidates = false;
            self.next_search_at = now;
        }
    }

    /// Returns the time of the next search. The pause doubles with each failed search until an
    /// offer is made.
    fn next_search_time(&self, now: MonoMs, pause_ms: u64) -> MonoMs {
        let backoff = Backoff::new(pause_ms, POLL_INTERVAL_MS.min(4 * pause_ms));
        now.plus_ms(backoff.delay_ms(self.failed_searches.saturating_sub(1)))
    }

    /// Returns the longest pause before the next search, in milliseconds.
    fn backoff_ms(&self, now: MonoMs) -> u64 {
        let waited_ms = u64::from(self.age_ms(now)).saturating_sub(BACKOFF_FROM_AGE_MS);
        let max_ms = if self.options.must_poll { POLL_INTERVAL_MS } else { SEARCH_BACKOFF_MAX_MS };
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
        cause: OfferEndCause,
        out: &mut Vec<Effect>,
    ) {
        if let Some(driver) = self.in_flight.remove_offer(offer) {
            self.asked.offer_ended(now, &self.policy, driver, cause);
            out.push(Effect::EndOffer(offer, cause));
        }
    }

    fn expire_offers(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        for offer in self.in_flight.overdue_offers(now) {
            self.end_offer(now, offer, OfferEndCause::Expired, out);
            self.search_again(now);
        }
    }
}
