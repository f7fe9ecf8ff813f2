//! Handlers for the responses that a dispatch receives: of a search, a claim, a record, a hold or a
//! board.

use super::cost::{self, Market};
use super::{
    CANDIDATES_MAX, Dispatch, Effect, Findings, POLL_INTERVAL_MS, Phase, Prospect, RankedCandidate,
    SEARCH_BACKOFF_MS, WIDEST_RADIUS_M, far_radius_m,
};
use crate::matching::advice;
use crate::positions::index::BUSY_CARS_MAX;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::record::matching::explain::{CandidateOutcome, Dropped, Filter};
use proto::record::positions::cell::Candidate;
use proto::rpc::{ClaimResponse, HoldResponse};
use proto::{BookingId, DriverId, MonoMs, OfferId};
use std::cmp::Reverse;

impl Dispatch {
    pub(super) fn on_search_result(&mut self, now: MonoMs, mut findings: Findings) {
        let Phase::Searching { radius_m } = self.phase else { return };
        self.phase = Phase::Idle;
        self.found_at = now;
        self.claims_lost = 0;
        self.was_deferred = false;
        self.contended = findings.competition.waiting > 0;
        self.uses_queue = findings.queued;
        let is_free_in_reach =
            |it: &&Prospect| it.free_in_ms == 0 && it.eta_ms <= self.policy.pickup_cap_ms.into();
        let free_cars = findings.candidates.iter().filter(is_free_in_reach).count();
        let is_small_fleet =
            radius_m >= WIDEST_RADIUS_M && !findings.partial && findings.busy.len() < BUSY_CARS_MAX;
        self.market = Market::of(findings.competition, free_cars, is_small_fleet);
        if self.has_cars_on_duty(&findings) {
            self.no_cars_since = None;
        } else if findings.partial {
            self.postpone_expiry(now);
        } else if radius_m >= far_radius_m(&self.policy) {
            self.no_cars_since.get_or_insert(now);
        }
        let (ranked, unfit) = self.rank(now, &findings.candidates);
        let is_new = |it: &RankedCandidate| !it.is_next && self.asked.offers_to(it.driver) == 0;
        self.nearby_exhausted = self.steps.is_widest() && !ranked.iter().any(is_new);
        self.steps.set_candidate_count(findings.candidates.len());
        let attempt = self.steps.current().number;
        let age_ms = self.age_ms(now);
        self.trace.record_search(attempt, radius_m, age_ms, &mut findings, &ranked, unfit);
        self.candidates = ranked;
        self.found_candidates = !self.candidates.is_empty();
        // No board tells of a car that this search has found, or has missed.
        let must_poll = self.found_candidates || findings.partial || !self.unresponsive.is_empty();
        if self.candidates.is_empty() {
            self.unresponsive.clear();
        }
        // Widen at once if there are too few drivers to choose from, unless a pending offer may
        // still be accepted. With a wider radius, a free driver may also arrive before a trip here
        // ends.
        let is_next = self.candidates.first().is_some_and(|best| best.is_next);
        let widens = (is_next || self.has_few_candidates())
            && self.in_flight.has_no_offers()
            && self.steps.widen(now);
        if widens || self.needs_far_search() {
            self.candidates.clear();
            self.found_candidates = false;
            self.next_search_at = now;
            return;
        }
        // If there is no driver at any radius, wait for the boards or for the next search.
        let in_vain = !self.found_candidates || self.steps.is_widest();
        self.failed_searches = self.failed_searches.saturating_add(u32::from(in_vain));
        self.next_search_at = match self.backoff_ms(now) {
            pause_ms if pause_ms > POLL_INTERVAL_MS && !must_poll => now.plus_ms(pause_ms),
            _ => self.next_search_time(now, SEARCH_BACKOFF_MS),
        };
    }

    /// Returns true if a search has found a driver who may yet take the booking.
    fn has_cars_on_duty(&self, findings: &Findings) -> bool {
        let cap_ms = u64::from(self.policy.pickup_cap_ms);
        let near = findings.candidates.iter().filter(|it| it.eta_ms <= cap_ms);
        let mut drivers = near.map(|it| it.candidate.driver).chain(findings.busy.iter().copied());
        findings.queued || drivers.any(|driver| self.asked.may_yet_accept(driver))
    }

    /// Restarts the time without cars, because a search could not tell whether any is on duty.
    fn postpone_expiry(&mut self, now: MonoMs) {
        self.no_cars_since = self.no_cars_since.map(|_| now);
    }

    /// Returns true if the booking would repeat an offer before it has looked for new drivers far
    /// away.
    fn needs_far_search(&self) -> bool {
        self.nearby_exhausted
            && self.far_search_age_ms.is_none()
            && self.candidates.first().is_some_and(|best| self.asked.offers_to(best.driver) > 0)
    }

    /// Returns the drivers who may get an offer, the best first, and the others with their reasons.
    /// A driver who has missed an offer comes after all who have had none.
    fn rank(&self, now: MonoMs, prospects: &[Prospect]) -> (Vec<RankedCandidate>, Vec<Dropped>) {
        let mut fitting = Vec::new();
        let mut unfit = Vec::with_capacity(prospects.len());
        for prospect in prospects {
            match self.evaluate(now, prospect) {
                Ok(fit) => fitting.push((fit, prospect.idle_ms)),
                Err(filter) => {
                    let Candidate { driver, distance_m, .. } = prospect.candidate;
                    unfit.push(Dropped { driver, filter, distance_m });
                }
            }
        }
        if !self.uses_queue {
            // Drivers who stand at one place cost the same. The longest waiting one comes first.
            fitting.sort_by_key(|(fit, idle_ms)| {
                (self.asked.offers_to(fit.driver), fit.cost_ms, Reverse(*idle_ms), fit.driver)
            });
        }
        let mut ranked: Vec<RankedCandidate> = fitting.into_iter().map(|(fit, _)| fit).collect();
        ranked.dedup_by_key(|candidate| candidate.driver);
        for (place, candidate) in (1..).zip(&mut ranked) {
            candidate.rank = Some(place);
        }
        (ranked, unfit)
    }

    /// Returns true if the last search found fewer free drivers than the booking wants to choose
    /// from. In a queue zone, only the next driver counts.
    ///
    /// A driver across a river can be near in a straight line, and far by road. A wider circle may
    /// have a better one, so a driver counts only within a quarter of the pickup cap. One who has
    /// missed this booking's offer never does.
    fn has_few_candidates(&self) -> bool {
        let near_ms = i64::from(self.policy.pickup_cap_ms / 4);
        let is_good = |it: &RankedCandidate| {
            !it.is_next && it.cost_ms <= near_ms && self.asked.offers_to(it.driver) == 0
        };
        let free = self.candidates.iter().filter(|it| self.uses_queue || is_good(it)).count();
        let wanted = if self.uses_queue { 1 } else { self.policy.search_drivers };
        free < usize::from(wanted)
    }

    /// Delays the search. The booking still claims drivers that the boards wake it for.
    pub(super) fn on_deferred(&mut self, now: MonoMs) {
        if matches!(self.phase, Phase::Searching { .. }) {
            self.phase = Phase::Idle;
            // The first retry comes before the booking's post on the boards expires.
            let pause_ms = if self.was_deferred { POLL_INTERVAL_MS } else { SEARCH_BACKOFF_MS };
            self.was_deferred = true;
            self.postpone_expiry(now);
            self.next_search_at = now.plus_ms(pause_ms);
        }
    }

    /// Decides once whether to call an idle car: at the first choice, or if the widest circle has
    /// none.
    pub(super) fn decide_advice(&mut self) -> Option<Effect> {
        let first = self.candidates.first();
        let decides =
            (first.is_some() || self.nearby_exhausted) && std::mem::take(&mut self.may_advise);
        (decides && !self.uses_queue && advice::is_due(&self.policy, first.map(|it| it.eta_s)))
            .then(|| Effect::Advise { chosen: first.map(|it| it.driver) })
    }

    /// Returns a driver with their cost, or the reason why they may not be offered this booking.
    fn evaluate(&self, now: MonoMs, prospect: &Prospect) -> Result<RankedCandidate, Filter> {
        let Candidate { driver, distance_m, version, .. } = prospect.candidate;
        if !self.asked.may_ask(now, driver) {
            return Err(Filter::OfferedBefore);
        }
        if self.unresponsive.contains(&driver) {
            return Err(Filter::Silent);
        }
        if !self.uses_queue {
            cost::fits(&self.policy, prospect, self.booking_factors(now))?;
        }
        let arrival_ms = cost::arrival_ms(&self.policy, prospect);
        let eta_s = u32::try_from(arrival_ms.div_ceil(1_000)).unwrap_or(u32::MAX);
        let cost_ms = cost::cost_ms(&self.policy, prospect);
        let insertion = prospect.shared.map(|fit| fit.insertion);
        Ok(RankedCandidate {
            driver,
            rank: Some(1),
            distance_m,
            eta_s,
            cost_ms,
            is_next: prospect.free_in_ms > 0,
            version,
            insertion,
            is_away: false,
        })
    }

    pub(super) fn on_claim_response(
        &mut self,
        now: MonoMs,
        driver: DriverId,
        response: Option<ClaimResponse>,
        out: &mut Vec<Effect>,
    ) {
        let Some(mut candidate) = self.in_flight.complete_claim(driver) else { return };
        candidate.is_away = response == Some(ClaimResponse::GrantedAway);
        let outcome = match response {
            Some(ClaimResponse::Granted | ClaimResponse::GrantedAway) => CandidateOutcome::Granted,
            Some(ClaimResponse::Lost(to)) => CandidateOutcome::Lost(to),
            Some(ClaimResponse::Busy(with)) => CandidateOutcome::Busy(with),
            None => CandidateOutcome::Silent,
        };
        self.trace.set_outcome(driver, outcome);
        if outcome == CandidateOutcome::Granted {
            self.in_flight.start(&candidate);
            out.push(Effect::RecordOffer { candidate, attempt: self.steps.current().number });
            return;
        }
        if outcome == CandidateOutcome::Silent {
            self.unresponsive.insert(driver);
        }
        // A driver who rests after many missed offers looks free in each search, and must not hide
        // the far ones.
        self.nearby_exhausted |= outcome == CandidateOutcome::Busy(None)
            && self.candidates.is_empty()
            && self.steps.is_widest();
        self.claims_lost += 1;
        if self.claims_lost == self.lost_claims_max() {
            self.candidates.clear();
            let pause_ms = u64::from(self.policy.claim_reserve_ms);
            self.next_search_at = self.next_search_time(now, pause_ms.min(SEARCH_BACKOFF_MS));
        }
    }

    /// Skips a driver. It is no lost round, because no driver was asked.
    pub(super) fn on_driver_busy(&mut self, driver: DriverId, with: Option<BookingId>) {
        if self.in_flight.complete_claim(driver).is_some() {
            self.trace.set_outcome(driver, CandidateOutcome::Busy(with));
        }
    }

    pub(super) fn on_record_response(
        &mut self,
        now: MonoMs,
        driver: DriverId,
        offer: Option<Offer>,
        out: &mut Vec<Effect>,
    ) {
        if !self.in_flight.complete_recording(driver) {
            return;
        }
        // A refusal means that the booking was resolved. That event follows.
        let Some(offer) = offer else {
            self.next_search_at = self.next_search_time(now, SEARCH_BACKOFF_MS);
            return;
        };
        self.failed_searches = 0;
        self.in_flight.add_hold(offer.id);
        self.on_offer_recorded(now, &offer);
        out.push(Effect::Hold(Box::new(offer)));
    }

    /// Sends an offer that the booking's record has. If this dispatch is recording an offer to the
    /// same driver, the record settles that request, whose response is then ignored.
    pub(super) fn on_offer_found(&mut self, now: MonoMs, offer: Offer, out: &mut Vec<Effect>) {
        if self.in_flight.is_recording(offer.driver) {
            return self.on_record_response(now, offer.driver, Some(offer), out);
        }
        self.on_offer_recorded(now, &offer);
        out.push(Effect::Hold(Box::new(offer)));
    }

    /// Counts a new offer, and waits for its driver's response. An offer that is sent again counts
    /// once.
    fn on_offer_recorded(&mut self, now: MonoMs, offer: &Offer) {
        if self.in_flight.is_pending(offer.id) {
            return;
        }
        self.candidates.retain(|candidate| candidate.driver != offer.driver);
        self.trace.record_offer(offer.driver, offer.id);
        self.await_response(now, offer);
    }

    pub(super) fn on_hold_response(
        &mut self,
        now: MonoMs,
        offer: OfferId,
        response: Option<HoldResponse>,
        out: &mut Vec<Effect>,
    ) {
        self.in_flight.complete_hold(offer);
        match response {
            Some(HoldResponse::Held) => self.in_flight.restart_timer(offer, now),
            Some(HoldResponse::Busy | HoldResponse::Gone) => {
                self.end_offer(now, offer, OfferEndCause::NotHeld, out);
            }
            // The hold timed out. If the driver has the offer all the same, their own timer frees
            // them.
            None => self.end_offer(now, offer, OfferEndCause::Expired, out),
        }
    }

    pub(super) fn on_driver_freed(&mut self, now: MonoMs, prospect: &Prospect) {
        if self.uses_queue {
            return; // the queue decides which driver is next
        }
        let Ok(ranked) = self.evaluate(now, prospect) else { return };
        self.no_cars_since = None;
        if self.candidates.iter().all(|known| known.driver != ranked.driver) {
            // The same car woke other bookings too.
            self.contended = true;
            self.claims_lost = 0;
            if self.candidates.is_empty() {
                self.found_at = now;
            }
            let place = self.candidates.partition_point(|known| known.cost_ms <= ranked.cost_ms);
            self.candidates.insert(place, ranked);
            self.candidates.truncate(CANDIDATES_MAX.into());
            self.trace.record_freed_driver(&ranked);
        }
    }
}
